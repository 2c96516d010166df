"""Segments, windows and buffers fit both peers, and a connection whose data gets lost on the way does not hang."""

import contextlib
import re
import socket
import subprocess
import time

import pytest

from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import PORT, PORT_TO_IPV6, REMOTE, Bed, Link, sysctl
from harness.nftables import has_synproxy

TIMESTAMP_BYTES = 12


def send_single_segments(bed, *names):
    """A veth pair passes a merged packet whatever its MTU."""
    for name in names:
        bed.ip(name, "link set eth0 gso_max_segs 1")


def nft(bed, name, hook, rule):
    bed.run(name, "nft", "table inet t { chain c { type filter hook %s priority 0; %s; }; }" % (hook, rule))


def mss_of(s):
    return s.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) + TIMESTAMP_BYTES


def on_sockets(bed, reason):
    return bed.first.cluster()["mirroring"]["on_sockets"][reason]


def wait_offer(bed, mss, **options):
    """Returns a Link whose client was offered at most this MSS."""
    def attempt():
        link = bed.open(**options)
        return link if mss_of(link.client) <= mss else link.close()

    return wait_until(attempt, 20, f"an MSS of {mss}")


@pytest.mark.parametrize("firewall", [False, pytest.param(True, marks=pytest.mark.skipif(
    not has_synproxy(), reason="no nft, or no synproxy"))], ids=["listener", "SYN proxy"])
def test_clients_are_offered_an_mss_that_fits_the_private_network(tmp_path, firewall):
    with Bed(tmp_path, two_armed=True) as bed:
        bed.first.end()
        for name in ("lb-01", "server"):
            bed.ip(name, "link set eth1 mtu 1450")
        if firewall:
            bed.load_firewall(bed.first)
        bed.start()
        for port, mss in ((PORT, 1410), (PORT_TO_IPV6, 1390)):
            for ipv6 in (False, True):
                link = bed.open(port, ipv6=ipv6, client="remote")
                assert mss_of(link.client) == mss
                bed.wait_mirrored(link)
                link.exchange()


def test_an_ipv4_client_reaches_an_ipv6_server_until_a_reload_ends_mirroring(tmp_path):
    with Bed(tmp_path) as bed:
        send_single_segments(bed, "client", "server")
        link = bed.open(PORT_TO_IPV6)
        bed.wait_mirrored(link)
        link.exchange()
        assert (mss_of(link.client), mss_of(bed.open(PORT).client)) == (1440, 1460)
        bed.first.write(mirror="")
        bed.first.ask("reload")
        wait_until(lambda: mss_of(bed.open(PORT_TO_IPV6).client) == 1460, what="the kernel's MSS")


@pytest.mark.parametrize("clamps", [False, True], ids=["plain", "a router clamps the SYN"])
def test_a_servers_smaller_mss_is_learned(tmp_path, clamps):
    with Bed(tmp_path) as bed:
        send_single_segments(bed, "remote", "lb-01", "server")
        bed.ip("server", "link set eth0 mtu 1400")
        if clamps:
            nft(bed, "gateway", "prerouting", 'iifname "eth1" tcp flags syn tcp option maxseg size set 1340')
        first = bed.open(client="remote")
        wait_until(lambda: on_sockets(bed, "tcp_options"), what="the first connection to stay on sockets")
        assert "low path MTU" in bed.first.ask("show problems")
        first.exchange()
        link = wait_offer(bed, 1360, client="remote")
        bed.wait_mirrored(link)
        link.exchange()
        assert mss_of(link.server) <= (1340 if clamps else 1360)


def test_a_health_check_learns_the_servers_mss_without_a_switch(tmp_path):
    with Bed(tmp_path, start=False, health='type = "tcp"; port = 9001;') as bed:
        bed.listen(9001)
        bed.ip("server", "link set eth0 mtu 1400")
        bed.start(mirror='mirror = true; mirror_after = "1h";')
        wait_offer(bed, 1360)


def test_the_balancers_mtu_shrinks_after_the_switch(tmp_path):
    with Bed(tmp_path, two_armed=True) as bed:
        links = [bed.open(port, ipv6=ipv6) for port in (PORT, PORT_TO_IPV6) for ipv6 in (False, True)]
        bed.wait_mirrored(*links)
        send_single_segments(bed, "client")
        bed.ip("lb-01", "link set eth1 mtu 1320")
        bed.ip("server", "link set eth1 mtu 1320")
        for link in links:
            link.exchange()


def test_a_path_mtu_below_the_minimum_for_servers(tmp_path):
    with Bed(tmp_path) as bed:
        link = bed.open(client="remote")
        bed.wait_mirrored(link)
        bed.ip("gateway", f"route add {REMOTE} dev eth1 mtu lock 900")
        link.exchange()
        assert mss_of(link.server) == 1160


def test_fragments_appear_after_the_switch(tmp_path):
    with Bed(tmp_path) as bed:
        link = bed.open(client="remote")
        bed.wait_mirrored(link)
        link.client.setsockopt(socket.IPPROTO_IP, 10, 0)  # IP_MTU_DISCOVER, IP_PMTUDISC_DONT
        bed.ip("gateway", "route replace 10.10.10.0/24 dev eth0 mtu lock 1400")
        link.exchange()


@pytest.mark.parametrize("maximum", [6 << 20, 128 << 20])
def test_a_tiny_window_stays_open(tmp_path, maximum):
    with Bed(tmp_path, start=False) as bed:
        sysctl(bed.machine("lb-01"), tcp_rmem=f"4096 131072 {maximum}")
        bed.start()
        link = bed.open(buffer=2920)
        wait_until(lambda: bed.first.mirrored() or on_sockets(bed, "window"), what="the switch")
        link.exchange()
        assert on_sockets(bed, "window") or maximum < 128 << 20


def segments_received(bed):
    return re.search(r"TcpInSegs +(\d+)", bed.run("lb-01", "nstat", "-asz"))[1]


@pytest.mark.parametrize("ipv6", [True, False])
def test_big_tcp_packets_are_forwarded(tmp_path, ipv6):
    with Bed(tmp_path) as bed:
        try:
            for name in ("client", "lb-01", "server"):
                bed.ip(name, "link set eth0 gso_max_size 185000")
            for name in ("client", "lb-01", "server"):
                bed.ip("switch", f"link set {name} gso_max_size 185000")
            bed.ip("switch", "link set wire gso_max_size 185000")
        except subprocess.CalledProcessError:
            pytest.skip("needs Linux 5.19")
        link = bed.open(PORT_TO_IPV6 if ipv6 else PORT, ipv6=True)
        bed.wait_mirrored(link)
        link.exchange(1_000_000)
        before = segments_received(bed)
        link.exchange(20_000_000)
        assert segments_received(bed) == before  # the balancer's own TCP gets what the packet path misses


def queued(bed):
    """Returns the bytes in the queues of the balancer's sockets."""
    return sum(map(int, sum(re.findall(r"(?m)^ESTAB +(\d+) +(\d+)", bed.run("lb-01", "ss", "-Htn")), ())))


@pytest.mark.parametrize("direction, port", [(Link.download, "client"), (Link.upload, "server")])
def test_a_fast_sender_queues_little_before_the_switch(tmp_path, direction, port):
    with Bed(tmp_path, mirror='mirror = true; mirror_after = "1h";') as bed:
        bed.run("switch", "tc", "qdisc", "add", "dev", port, "root", "tbf", "rate", "2mbit", "burst", "32k",
                "latency", "50ms")
        link = bed.open()
        stream = direction(link)
        while stream.received < 400_000:
            assert queued(bed) < 1_000_000
            stream.check()
            time.sleep(0.05)  # the link drains only 12 kB in this time
        bed.run("switch", "tc", "qdisc", "del", "dev", port, "root")
        stream.wait_progress(20_000_000)  # the limit follows the rate
        stream.finish()


@pytest.mark.long
def test_a_stall_is_reported_and_ends_the_connection_and_further_switches(tmp_path):
    with Bed(tmp_path) as bed:
        link, other = bed.open(), bed.open(client="remote")
        bed.wait_mirrored(link, other)
        nft(bed, "client", "input", f"tcp dport {link.client.getsockname()[1]} ip length > 1000 drop")
        link.server.send(bytes(5000))
        link.wait_reset(60)
        assert bed.wait_logged(link)["cause"] == "mirror_stalled"
        bed.first.wait_problem(f"{link.client.getsockname()[0]}.*answers probes but receives no data")
        again = bed.open()
        wait_until(lambda: on_sockets(bed, "stalled"), what="the next connection to stay on sockets")
        again.exchange()
        other.exchange()
        bed.wait_mirrored(bed.open(client="remote"))


@pytest.mark.long
def test_an_outage_or_a_full_receiver_is_no_stall(tmp_path):
    """As on sockets, keepalive does not end a connection while data is being retransmitted."""
    keepalive = 'tcp_keepalive = { idle = "3s"; interval = "2s"; count = 3; };'
    with Bed(tmp_path, listener=keepalive) as bed, contextlib.ExitStack() as stack:
        cut, full = bed.open(client="remote"), bed.open()
        bed.wait_mirrored(cut, full)
        nft(bed, "gateway", "forward", "drop")
        streams = [cut.download(100_000), full.download(reading=False)]
        stack.callback(streams[1].reading.set)
        wait_until(lambda: cut.server.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 3)[2] >= 6, 60,
                   "six retransmissions")
        bed.run("gateway", "nft", "delete table inet t")
        for stream in streams:
            stream.finish()
        assert bed.first.mirrored() == {cut.name, full.name}
