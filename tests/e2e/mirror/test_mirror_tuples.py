"""A mirrored connection keeps its addresses and ports while it lives, and frees them when it ends."""

import random
import socket
import struct

import pytest

from harness.lab import inside, wait_until
from harness.labs.cluster.mirror_lab import Bed, Link, forget, is_closed, reset, sysctl

FIN, SYN, RST, ACK = 0x01, 0x02, 0x04, 0x10
TCP_REPAIR, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ = 19, 20, 21
FAR = [-100_000_000, 1 << 30, 1 << 31]


def sequence_numbers(s):
    """Returns the socket's next sequence number and its acknowledgment number."""
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    numbers = []
    for queue in (2, 1):
        s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR_QUEUE, queue)
        numbers.append(s.getsockopt(socket.IPPROTO_TCP, TCP_QUEUE_SEQ))
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR_QUEUE, 0)
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, -1)
    return numbers


def send_stray(machine, s, flags, seq_error, ack_error=0):
    """Sends a segment of the IPv4 connection of `s` whose numbers are wrong by these amounts."""
    (source, source_port), (target, target_port) = (
        (host.removeprefix("::ffff:"), port) for host, port, *_ in (s.getsockname(), s.getpeername()))
    seq, ack = sequence_numbers(s)
    header = struct.pack("!HHIIBBH", source_port, target_port, (seq + seq_error) % 2**32, (ack + ack_error) % 2**32,
                         5 << 4, flags, 500)
    words = socket.inet_aton(source) + socket.inet_aton(target) + struct.pack("!HH", 6, 20) + header
    checksum = -int.from_bytes(words, "big") % 0xffff
    with inside(machine), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.sendto(header + struct.pack("!HH", checksum, 0), (target, 0))


def test_wrong_sequence_numbers_end_nothing(tmp_path):
    strays = [(RST, error, 0) for error in [-1, 1, 1000, *FAR]] + [(SYN, error, 0) for error in [0, *FAR]]
    strays += [(flags | ACK, seq, ack) for flags in (0, FIN, RST) for seq in FAR for ack in (0, 1 << 30)]
    with Bed(tmp_path, listener='timeouts = { half_close = "1s"; };') as bed:
        links = {(stray, side): bed.open() for stray in strays for side in ("client", "server", "both")
                 if side != "both" or not stray[2]}  # two strays that confirm each other look like a transfer
        bed.wait_mirrored(*links.values())
        for (stray, side), link in links.items():
            for name in ("client", "server") if side == "both" else (side,):
                send_stray(bed.machine(name), getattr(link, name), *stray)
        for _ in range(2):  # any timer that a stray has started expires before these do
            clock = bed.open()
            bed.wait_mirrored(clock)
            clock.client.shutdown(socket.SHUT_WR)
            assert bed.wait_logged(clock)["cause"] == "half_close_timeout"
        alive = bed.first.mirrored()
        assert [key for key, link in links.items() if link.name not in alive] == []
        for link in links.values():
            link.exchange(10_000)
            link.close()
        wrong = [f"{key}: {name}={line[name]}" for key, link in links.items() for line in [bed.wait_logged(link)]
                 for name, value in {**link.counts(), "cause": "client_closed"}.items() if line[name] != value]
        assert not wrong, "\n".join(wrong)
        bed.wait_empty()


def test_a_correct_reset_ends_the_connection(tmp_path):
    """Shows that send_stray() builds valid segments."""
    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        send_stray(bed.machine("client"), link.client, RST, 0)
        assert bed.wait_logged(link)["cause"] == "client_reset"


def test_a_reset_that_overtakes_an_acknowledgment_names_its_sender(tmp_path):
    """The other peer has closed by then, so it answers the acknowledgment with a RST of its own."""
    with Bed(tmp_path) as bed:
        links = {side: bed.open() for side in ("client", "server")}
        bed.wait_mirrored(*links.values())
        for side, link in links.items():
            for flags in (RST, ACK):
                send_stray(bed.machine(side), getattr(link, side), flags, 0)
        assert [bed.wait_logged(link)["cause"] for link in links.values()] == ["client_reset", "server_reset"]


def server_closes(link):
    link.server.close()
    assert link.client.recv(1) == b""
    link.client.shutdown(socket.SHUT_WR)
    wait_until(lambda: is_closed(link.client), what="the last acknowledgment")
    link.client.close()


ENDINGS = {"fin": server_closes, "reset": lambda link: reset(link.client), "crash": lambda link: forget(link.client)}


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("firewall", [False, True], ids=["open", "firewall"])
def test_a_client_reuses_its_port(tmp_path, firewall, ending):
    with Bed(tmp_path) as bed:
        if firewall:
            bed.load_firewall(bed.first)
        for number in range(3):
            link = bed.open(source=("", 20000))
            wait_until(lambda: len(bed.logged(link)) == number, what="the end of the previous connection")
            bed.wait_mirrored(link)
            link.exchange()
            ENDINGS[ending](link)


def test_new_connections_avoid_the_ports_of_mirrored_ones(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        for name in bed.names:
            sysctl(bed.machine(name), ip_local_port_range="40000 40063")
        links = []
        for _ in range(3):
            links += [bed.open() for _ in range(12)]
            bed.wait_mirrored(*links)
            bed.wait_replicated(len(links))
            bed.restore(bed.disrupt("kill"))
        for link in links:
            link.exchange(1000)
        assert len({link.server.getpeername() for link in links}) == len(links)


@pytest.mark.parametrize("close", [Link.close, server_closes], ids=["client", "server"])
def test_the_balancer_reuses_its_ports(tmp_path, close):
    """If the server closes first, it has the port in TIME_WAIT when the next connection arrives."""
    with Bed(tmp_path) as bed:
        sysctl(bed.machine("lb-01"), ip_local_port_range="40000 40015")
        for _ in range(2):
            links = [bed.open() for _ in range(12)]
            bed.wait_mirrored(*links)
            for link in links:
                link.exchange(1_000_000)
                close(link)
            bed.wait_empty()


def test_a_reused_server_socket_takes_the_source_and_mss_of_its_new_client(tmp_path):
    with Bed(tmp_path, cluster=True, workers=1, mirror='mirror = true; mirror_after = "1h";') as bed:
        kinds = [(address, mss) for address in (bed.address, bed.first.address) for mss in (0, 700, 900)]
        for address, mss in random.Random(1).choices(kinds, k=100):
            link = bed.open(address=address, mss=mss)
            assert link.server.getpeername()[0] == f"::ffff:{address}"
            sizes = [s.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) for s in (link.client, link.server)]
            assert 0 <= sizes[0] - sizes[1] <= 12, "only the room for timestamps may differ"
            link.close()
            wait_until(lambda: not bed.first.sessions(), what="the socket to become spare")
