"""QUIC passthrough, in front of Caddy and of a bare UDP socket."""

import os
import re
import signal
import socket
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness import lab
from harness.actors import AEGISLB
from harness.lab import BALANCER, BALANCER6, inside, ip, wait_until
from harness.labs.quic_lab import (V1, V2, Connection, Download, UdpServer, checksum, client_hello, crypto_frame,
                                   initial, long_header, needs_caddy, needs_client, start_caddy, udp_socket, varint)

QUIC = dict(listener="quic = true;", proxy_protocol="off", health='type = "none";', timeouts='hello = "60s";')
ONE_SERVER = dict(QUIC, servers='{ name = "aegis-01"; address = "10.10.10.103:443"; }')


def start(site: Any, **changes: Any) -> tuple[Any, UdpServer]:
    return site.start_balancer(**{**ONE_SERVER, **changes}), UdpServer(site)


def hello_packet(name: str = "aegisagent.ai", **options: Any) -> bytes:
    return initial(os.urandom(8), crypto_frame(0, client_hello(name)), **options)


def reload(balancer: Any, **changes: Any) -> None:
    balancer.write_conf(balancer.folder, **{**ONE_SERVER, **changes})
    assert balancer.ask("reload").strip() == ""


@needs_caddy
@needs_client
def test_http3_reaches_caddy(site: Any, tmp_path: Path) -> None:
    (tmp_path / "big").write_bytes(os.urandom(8 << 20))
    for name in ("aegis-01", "aegis-02"):
        start_caddy(site, name, tmp_path)
    balancer = site.start_balancer(**QUIC)
    names = {Download(tmp_path / "got", "/name", address=a).wait().read_text() for a in (BALANCER, BALANCER6) * 2}
    assert names == {"aegis-01", "aegis-02"}
    assert checksum(Download(tmp_path / "got", "/big").wait()) == checksum(tmp_path / "big")
    assert int(balancer.stat("BACKEND", "bout")) > 8 << 20
    balancer.ask("set server aegis/aegis-01 state maint")
    assert {Download(tmp_path / "got", "/name").wait().read_text() for _ in range(2)} == {"aegis-02"}


@pytest.mark.parametrize("version", [V1, V2])
def test_hello_in_reordered_and_coalesced_packets(site: Any, version: int) -> None:
    _, server = start(site)
    hello, dcid = client_hello("aegisagent.ai"), os.urandom(8)
    datagrams = [
        initial(dcid, crypto_frame(200, hello[200:]) + b"\1" + crypto_frame(150, hello[150:210]), 2, version),
        initial(dcid, crypto_frame(100, hello[100:150]), 1, version, 600)
        + initial(dcid, crypto_frame(0, hello[:100]), 0, version, 600),
    ]
    with udp_socket() as client:
        for datagram in datagrams:
            client.send(datagram)
        server.expect(datagrams)


def test_refused_datagrams_do_not_reach_the_server(site: Any) -> None:
    balancer, server = start(site, workers=1)
    good = hello_packet()
    with udp_socket() as client:
        for datagram in (b"", b"\x40" + os.urandom(50), hello_packet(size=1199), good[:-1] + bytes([good[-1] ^ 1]),
                         hello_packet("other.example"), initial(os.urandom(8), crypto_frame(20000, b"x")), good):
            client.send(datagram)
        server.expect([good])
    assert balancer.stat("FRONTEND", "ereq", "https") == "2"
    wait_until(lambda: any("other.example" in line for line in balancer.access_log()), what="the refusal in the log")


def test_unknown_version_gets_version_negotiation(site: Any) -> None:
    _, server = start(site, workers=1)
    dcid, scid, good = os.urandom(255), os.urandom(255), hello_packet()
    with udp_socket() as client:
        client.send(long_header(0, b"too", b"small", 0x1A2A3A4A).ljust(1199, b"\0"))
        client.send(long_header(0, b"version", b"zero", 0).ljust(1200, b"\0"))
        client.send(long_header(0, dcid, scid, 0x1A2A3A4A).ljust(1200, b"\0"))
        assert client.recv(2000) == long_header(0, scid, dcid, 0).replace(b"\xc3", b"\xc0", 1) + b"".join(
            version.to_bytes(4, "big") for version in (V1, V2))
        client.send(good)
        server.expect([good])


@needs_caddy
@needs_client
def test_client_retries_with_a_negotiated_version(site: Any, tmp_path: Path) -> None:
    start_caddy(site, "aegis-01", tmp_path)
    site.start_balancer(**ONE_SERVER)
    download = Download(tmp_path / "got", "/name", "--version=0x1a2a3a4a", "--preferred-versions=v1")
    assert download.wait().read_text() == "aegis-01"


def test_unvalidated_client_gets_at_most_three_times_its_bytes(site: Any) -> None:
    _, server = start(site)
    first, cid = hello_packet(), os.urandom(8)
    reply = (long_header(0, b"client", cid) + b"\0" + varint(100)).ljust(1100, b"\0")
    with udp_socket() as client:
        client.send(first)
        peer = server.expect([first])
        for datagram in [reply] * 10 + [b"\x40last"]:
            server.socket.sendto(datagram, peer)
        assert [client.recv(2000) for _ in range(4)] == [reply] * 3 + [b"\x40last"]


def test_replies_come_from_the_address_that_the_client_used(site: Any) -> None:
    _, server = start(site)
    with inside(site.machine("balancer")):
        ip("address add 10.10.10.77/32 dev eth0")
    try:
        for address in ("10.10.10.77", BALANCER6):
            Connection(server, address).round_trip()
    finally:
        with inside(site.machine("balancer")):
            ip("address del 10.10.10.77/32 dev eth0")


def test_nat_rebinding_keeps_the_server(site: Any) -> None:
    _, server = start(site, workers=4)
    connection = Connection(server)
    connection.round_trip()
    peers, sockets = {connection.peer}, []
    for _ in range(8):
        sockets.append(connection.client)
        connection.client = udp_socket()
        connection.round_trip()
        peers.add(connection.peer)
    assert len(peers) == 9, "the server must see each change of address"


def test_client_may_change_the_connection_id_during_the_handshake(site: Any) -> None:
    balancer, server = start(site)
    connection = Connection(server)
    connection.cid = os.urandom(8)
    second_flight = (long_header(0, connection.cid, b"client") + b"\0" + varint(100)).ljust(1200, b"\0")
    connection.client.send(second_flight)
    server.expect([second_flight])
    connection.reply(b"\x40client" + os.urandom(50))
    connection.round_trip()
    assert re.findall(r"proto=(\S+).* state=(\S+)", balancer.ask("show sess")) == [("quic4", "quic")]


def test_response_to_either_retry_keeps_the_flow(site: Any) -> None:
    _, server = start(site)
    first, ids = hello_packet(), [os.urandom(8), os.urandom(8)]
    with udp_socket() as client:
        client.send(first)
        peer = server.expect([first])
        for cid in ids:
            server.socket.sendto(long_header(3, b"client", cid) + bytes(40), peer)
            client.recv(2000)
        second = initial(ids[0], crypto_frame(0, client_hello("aegisagent.ai")), 1, token=b"token")
        client.send(second)
        assert server.expect([second]) == peer


def test_limits_and_bans_apply(site: Any) -> None:
    balancer, server = start(site, workers=1, limits="connections_per_source = 1;")
    first, second = Connection(server), Connection(server)
    first.round_trip()
    second.send()
    first.round_trip()
    assert balancer.stat("FRONTEND", "dcon", "https") == "1"
    assert balancer.stat("aegis-01", "scur") == "1"
    assert "aegisagent.ai" in balancer.ask("show sess")
    balancer.ask("ban 10.10.10.50")
    wait_until(lambda: balancer.stat("aegis-01", "scur") == "0", what="the ban to end the flow")
    first.send()
    second.client.send(hello_packet())
    Connection(server, BALANCER6).round_trip()


def test_reload_keeps_flows_and_adds_and_removes_the_socket(site: Any) -> None:
    def listens() -> bool:
        return ":01BB " in Path(f"/proc/{balancer.pid}/net/udp6").read_text()

    balancer, server = start(site, listener="")
    assert not listens()
    reload(balancer)
    connection = Connection(server)
    connection.round_trip()
    peer = connection.peer
    reload(balancer, balance="leastconn")
    connection.round_trip()
    assert connection.peer == peer
    reload(balancer, listener="")
    wait_until(lambda: not listens(), what="the UDP socket to close")
    assert balancer.stat("aegis-01", "scur") == "0"


def test_flows_survive_two_upgrades(site: Any) -> None:
    balancer, server = start(site)
    connections, successors = [], []
    try:
        for count in (1, 2):
            connections.append(Connection(server))
            connections[-1].round_trip()
            balancer.ask("upgrade")
            wait_until(lambda: balancer.log().count("stopped accepting, draining") == count, what="the handover")
            successors = [int(pid) for pid in re.findall(r"process (\d+) is now serving", balancer.log())]
            wait_until(lambda: f"Pid: {successors[-1]}\n" in balancer.ask("show info"), what="the new process")
            for connection in connections * 3:
                peer = connection.peer
                connection.round_trip()
                assert connection.peer == peer
    finally:
        for pid in successors:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(Path(f"/proc/{pid}/fd/0").exists() for pid in successors),
                   what="the new processes to end")


def test_flood_of_initials_is_bounded(site: Any) -> None:
    def flood(count: int) -> None:
        for i in range(count):
            with udp_socket() as client:
                client.send(initial(os.urandom(8), crypto_frame(0, hello) if i % 2 else crypto_frame(16000, b"x")))
            if i % 50 == 0:
                established.round_trip()

    established_server, sink = UdpServer(site), UdpServer(site, "aegis-02")
    balancer = site.start_balancer(**ONE_SERVER, workers=1)
    established = Connection(established_server)
    established.round_trip()
    reload(balancer, workers=1, servers='{ name = "aegis-01"; address = "10.10.10.103:443"; weight = 0; },'
                                        '{ name = "aegis-02"; address = "10.10.10.104:443"; }')
    hello = client_hello("aegisagent.ai")
    flood(4500)
    before = balancer.resident_bytes()
    flood(4500)
    assert sink.socket.recv(2000)
    assert int(balancer.stat("FRONTEND", "stot", "https")) > 8000
    assert int(balancer.stat("FRONTEND", "scur", "https")) <= 1 + 128 + 2048
    assert lab.SANITIZED or balancer.resident_bytes() - before < 4 << 20


def test_udp_port_in_use_is_reported(site: Any) -> None:
    with inside(site.machine("balancer")), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("", 443))
        balancer = site.start_balancer(**ONE_SERVER, wait=False)
        assert balancer.exit_status() != 0
    assert "UDP bind: Address already in use" in balancer.log()


@pytest.mark.parametrize("listener, message", [
    ('mode = "tcp"; default_backend = "b";', 'requires mode = "passthrough" or "http"'),
    ('mode = "http"; routes = ( { backend = "b"; } );', "requires tls"),
])
def test_quic_is_refused_where_it_cannot_work(tmp_path: Path, listener: str, message: str) -> None:
    conf = tmp_path / "aegislb.conf"
    conf.write_text(f'listeners = ( {{ name = "l"; bind = ["127.0.0.1:8443"]; quic = true; {listener} }} );\n'
                    'backends = ( { name = "b"; servers = ( { name = "s"; address = "127.0.0.1:1"; } ); } );\n')
    result = subprocess.run([AEGISLB, "-c", "-f", str(conf)], capture_output=True, text=True)
    assert result.returncode != 0 and message in result.stderr
