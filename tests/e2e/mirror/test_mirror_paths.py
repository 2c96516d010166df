"""A mirrored connection carries every byte, on each kind of network."""

import socket

import pytest

from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import PASSTHROUGH, PORT, PORT_TO_IPV6, REMOTE, REMOTE6, Bed, Link, sysctl
from harness.nftables import has_synproxy
from harness.peers.sessions import program

KINDS = [dict(port=PORT), dict(port=PASSTHROUGH), dict(port=PORT_TO_IPV6, ipv6=True), dict(port=PORT, ipv6=True),
         dict(port=PORT, client="remote"), dict(port=PORT_TO_IPV6, ipv6=True, client="remote")]


@pytest.mark.parametrize("two_armed, cluster", [
    pytest.param(False, False, id="one-armed-standalone"), pytest.param(False, True, id="one-armed-vip"),
    pytest.param(True, False, id="two-armed-standalone", marks=pytest.mark.long),
    pytest.param(True, True, id="two-armed-vip")])
def test_bytes_pass_and_are_counted(tmp_path, two_armed, cluster):
    with Bed(tmp_path, two_armed=two_armed, cluster=cluster) as bed:
        links = [bed.open(**kind) for kind in KINDS]
        for link in links:
            link.exchange()
        bed.wait_mirrored(*links)
        assert bed.first.entries() == len(links)
        for link in links:
            link.exchange(3_000_000)
            link.close()
        for link in links:
            assert bed.wait_logged(link).items() >= {**link.counts(), "cause": "client_closed"}.items()
        bed.wait_empty()


def checksum_errors(bed, name):
    names, values = (line.split() for line in bed.run(name, "grep", "^Tcp:", "/proc/net/snmp").splitlines())
    return int(values[names.index("InCsumErrors")])


@pytest.mark.parametrize("software", [("client", "remote", "server", "lb-01"), ("lb-01",), ()],
                         ids=["no offload", "offload at the peers", "offload"])
def test_bulk_in_both_directions_during_the_switch(tmp_path, software):
    """With offload, a veth never computes or verifies a checksum."""
    with Bed(tmp_path) as bed:
        sysctl(bed.machine("lb-01"), tcp_rmem="4096 65536 524288", tcp_wmem="4096 65536 524288")  # quick to drain
        for name in software:
            bed.run(name, program("ethtool", "ethtool"), "-K", "eth0", "tx", "off", "rx", "off", "gro", "on")
        for kind in KINDS:
            link = bed.open(**kind)
            streams = [link.upload(), link.download()]
            bed.wait_mirrored(link)
            for stream in streams:
                stream.wait_progress(1_000_000)
            for stream in streams:
                stream.finish()
            link.close()
            assert bed.wait_logged(link).items() >= link.counts().items()
        assert [checksum_errors(bed, name) for name in ("client", "remote", "server")] == [0, 0, 0]


@pytest.mark.parametrize("direction", [Link.upload, Link.download])
def test_a_receiver_stops_reading(tmp_path, direction):
    with Bed(tmp_path, mirror='mirror = true; mirror_after = "500ms";') as bed:
        link = bed.open()
        stream = direction(link, reading=False)
        bed.wait_mirrored(bed.open())  # the first connection has now had its turn
        stream.reading.set()
        bed.wait_mirrored(link, seconds=60)
        stream.reading.clear()
        bed.wait_mirrored(bed.open())
        stream.reading.set()
        stream.wait_progress()
        stream.finish()
        link.close()
        assert bed.wait_logged(link).items() >= link.counts().items()


@pytest.mark.parametrize("port, ipv6", [(PORT, False), (PORT_TO_IPV6, True), (PORT, True), (PORT_TO_IPV6, False)])
def test_the_path_mtu_shrinks_after_the_switch(tmp_path, port, ipv6):
    with Bed(tmp_path) as bed:
        link = bed.open(port, ipv6=ipv6, client="remote")
        if (port, ipv6) == (PORT_TO_IPV6, False):  # this pair may stay on sockets, but must not break
            bed.wait_mirrored(bed.open())
        else:
            bed.wait_mirrored(link)
        bed.ip("gateway", f"route add {REMOTE} dev eth1 mtu lock 1300", f"route add {REMOTE6} dev eth1 mtu lock 1300")
        link.exchange(1_000_000)


@pytest.mark.parametrize("port, ipv6", [(PORT, False), (PORT_TO_IPV6, True)])
def test_one_clients_path_mtu_does_not_keep_others_on_sockets(tmp_path, port, ipv6):
    """The server records the MTU for the balancer's address, and then announces a smaller MSS to all clients."""
    with Bed(tmp_path) as bed:
        link = bed.open(port, ipv6=ipv6, client="remote")
        bed.wait_mirrored(link)
        bed.ip("gateway", f"route add {REMOTE} dev eth1 mtu lock 1300", f"route add {REMOTE6} dev eth1 mtu lock 1300")
        link.exchange()
        link = bed.open(port, ipv6=ipv6)
        bed.wait_mirrored(link)
        link.exchange()


def test_the_balancers_address_is_on_a_bridge(tmp_path):
    with Bed(tmp_path, start=False) as bed:
        bed.ip("lb-01", "address flush dev eth0", "link add br0 up type bridge", "link set eth0 master br0",
               "address add 10.10.10.10/24 dev br0", "route add default via 10.10.10.1")
        bed.start()
        for client in ("client", "remote"):
            link = bed.open(client=client)
            bed.wait_mirrored(link)
            link.exchange(1_000_000)


@pytest.mark.parametrize("mss", [536, 1220, 1412])
def test_the_server_learns_the_clients_mss(tmp_path, mss):
    with Bed(tmp_path) as bed:
        for kind in KINDS:
            link = bed.open(**kind, mss=mss)
            bed.wait_mirrored(link)
            link.exchange()
            assert link.server.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) <= mss


def test_a_proxy_header_is_not_counted(tmp_path):
    with Bed(tmp_path, backend='proxy_protocol = "v2";') as bed:
        link = bed.open(PASSTHROUGH)
        bed.wait_mirrored(link)
        link.exchange()
        link.close()
        assert bed.wait_logged(link).items() >= link.counts().items()


@pytest.mark.skipif(not has_synproxy(), reason="no nft, or no synproxy")
@pytest.mark.parametrize("timestamps", [0, 1])
def test_the_printed_firewall(tmp_path, timestamps):
    """Its SYN proxy shifts the sequence numbers and timestamps between the wire and the socket."""
    with Bed(tmp_path, cluster=True) as bed:
        bed.load_firewall(bed.first)
        assert "synproxy" in bed.run("lb-01", "nft", "list", "ruleset")
        sysctl(bed.machine("lb-01"), **{"../netfilter/nf_conntrack_tcp_timeout_close": 1})
        for name in ("client", "remote"):
            sysctl(bed.machine(name), tcp_timestamps=timestamps)
        links = [bed.open(**kind) for kind in KINDS]
        streams = [link.download(rate=1_000_000) for link in links]
        bed.wait_mirrored(*links)
        wait_until(lambda: "tcp" not in bed.run("lb-01", program("conntrack", "conntrack"), "-L"), 20,
                   "conntrack to forget the connections")
        for link, stream in zip(links, streams):
            stream.finish()
            link.exchange()
        links[0].close()
        bed.first.ask("shutdown sessions server app/s;shutdown sessions server app6/s")
        for link in links[1:]:
            link.wait_reset()
        bed.wait_empty()
