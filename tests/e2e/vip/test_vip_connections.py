"""When a VIP leaves a node, its clients and servers learn it at once. The clients here only receive."""

import contextlib
import os
import re
import select
import shutil
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from string import Template
from typing import Any

import h2.connection
import pytest

from harness import release, town as cluster
from harness.lab import SLOW, inside, wait_until
from harness.labs import h3_lab
from harness.town import VIP, VIP6, Node
from harness.wire import client_hello

LISTENERS = """
listeners = (
    { name = "pass"; mode = "passthrough"; bind = ["*:443"]; default_backend = "app"; },
    { name = "tcp"; mode = "tcp"; bind = ["*:5432", "0.0.0.0:5433"]; default_backend = "app"; },
    { name = "http"; mode = "http"; bind = ["*:80"]; accept_proxy = ["10.10.10.1/32"];
      routes = ( { backend = "app"; } ); },
    { name = "https"; mode = "http"; bind = ["*:8443"]; routes = ( { backend = "app"; } ); QUIC
      tls = { certificates = ( { certificate = "CA/aegis-01.pem"; key = "CA/aegis-01.key"; } ); }; }
);
backends = ( { name = "app"; health = { type = "none"; };
               servers = ( { name = "app"; address = "10.10.10.50:9000"; } ); } );
"""
VIPS = (f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; prefer = "lb-01"; preempt_delay = "DELAY"; }},'
        f'{{ address = "{VIP6}/64"; interface = "eth0"; prefer = "lb-01"; preempt_delay = "DELAY"; }} );')
GET = b"GET / HTTP/1.1\r\nHost: aegisagent.ai\r\n"
UPGRADE = b"Connection: Upgrade\r\nUpgrade: websocket\r\n"
SWITCH = b"HTTP/1.1 101 Switching Protocols\r\n" + UPGRADE + b"\r\n"
STREAM = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nevent\r\n"


class Pair:
    """Two or more balancers, of which lb-01 owns the VIPs, and a server that the test drives by hand."""

    def __init__(self, town: Any, stack: contextlib.ExitStack):
        self.town, self.stack = town, stack
        self.first, self.second, *_ = town.nodes.values()
        self.server = stack.enter_context(socket.create_server(("10.10.10.50", 9000)))
        self.server.settimeout(10 * SLOW)
        town.start()
        self.give_to(self.first)

    def give_to(self, node: Node) -> None:
        for vip in (VIP, VIP6):
            if self.town.wait_owner(vip) is not node:
                node.move(vip, node.name)
            self.town.wait_owner(vip, but=self.town.others_than(node)[0].name)

    def accept(self, response: bytes) -> socket.socket:
        server = self.stack.enter_context(self.server.accept()[0])
        server.settimeout(10 * SLOW)
        assert server.recv(65536)
        server.sendall(response)
        return server

    def open(self, port: int, request: bytes, response: bytes, address: str = VIP) -> list[socket.socket]:
        client = self.stack.enter_context(socket.create_connection((address, port), 10 * SLOW))
        client.sendall(request)
        server = self.accept(response)
        assert not response or client.recv(65536)
        return [client, server]

    def open_http2(self) -> list[socket.socket]:
        context = ssl.create_default_context(cafile=self.town.authority.pem)
        context.set_alpn_protocols(["h2"])
        client = self.stack.enter_context(
            context.wrap_socket(socket.create_connection((VIP, 8443), 10 * SLOW), server_hostname="aegisagent.ai"))
        session = h2.connection.H2Connection()
        session.initiate_connection()
        session.send_headers(1, [(":method", "GET"), (":scheme", "https"), (":authority", "aegisagent.ai"),
                                 (":path", "/")], end_stream=True)
        client.sendall(session.data_to_send())
        server = self.accept(STREAM)
        while b"event" not in client.recv(65536):
            pass
        return [client, server]

    def open_http3(self, program: Path, address: str) -> tuple[h3_lab.Http3, socket.socket]:
        client = h3_lab.Http3(program, address, 8443)
        self.stack.callback(client.vanish)
        wait_until(lambda: client.poll() or client.ready, what="the handshake")
        client.request("/")
        server = self.accept(STREAM)
        wait_until(lambda: client.poll() or client.body, what="the first event")
        return client, server

    def open_all(self) -> list[socket.socket]:
        sockets = [*self.open(443, client_hello(), b"hello"), *self.open(5432, b"lock", b"held"),
                   *self.open(5433, b"lock", b"held"), *self.open(5432, b"lock", b"held", VIP6),
                   *self.open(80, GET + b"\r\n", STREAM), *self.open_http2(),
                   *self.open(80, GET + UPGRADE + b"\r\n", SWITCH)]
        time.sleep(0.3)  # a delayed acknowledgement would reach the new owner, which resets the client
        return sockets

    def upgrade(self) -> int:
        pid = int(re.findall(r"Process (\d+) has taken over", self.first.ask("upgrade", timeout=60))[0])
        self.stack.callback(stop, pid)
        return pid


def stop(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError), open(os.pidfd_open(pid)) as process:
        os.kill(pid, signal.SIGTERM)
        assert select.select([process], [], [], 20 * SLOW)[0], "the process still runs"


def is_reset(s: socket.socket) -> bool:
    return s.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\7"  # TCP_CLOSE; a FIN gives CLOSE_WAIT


def wait_reset(sockets: list[socket.socket]) -> None:
    for i, s in enumerate(sockets):
        wait_until(lambda: is_reset(s), 5, f"the reset of socket {i}")


@pytest.fixture
def pair(towns: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    listeners = LISTENERS.replace("CA", str(towns.authority.folder)).replace("QUIC", "$quic")
    text = re.sub(r"listeners = .*(?=^cluster = )", listeners, cluster.CONF.template, flags=re.S | re.M)
    monkeypatch.setattr(cluster, "CONF", Template(text.replace('format = "text";', 'access = "$dir/access.log";')))
    with contextlib.ExitStack() as stack:
        def make(delay: str = "off", quic: bool = True, count: int = 2, **changes: str) -> Pair:
            return Pair(towns.make(count, graceful_stop="10m", profile="default", vips=VIPS.replace("DELAY", delay),
                                   quic="quic = true;" if quic and h3_lab.is_built_in() else "", **changes), stack)
        yield make


def wait_logged(node: Node, count: int) -> None:
    wait_until(lambda: (node.folder / "access.log").read_text().count("cause=vip_moved") == count,
               what="the access log")


@pytest.mark.parametrize("event", ["stop", "last stop", "move", "leave", "track"])
def test_a_planned_move_resets_both_sides(pair: Any, event: str) -> None:
    p = pair()
    sockets = p.open_all()
    if event == "last stop":
        p.second.end()
    if event.endswith("stop"):
        p.first.end()  # without waiting for graceful_stop
    elif event == "move":
        p.give_to(p.second)
    elif event == "leave":
        p.first.ask("leave")
    else:
        p.first.write(cluster_more='track = ( { command = "false"; fall = 1; } );')
        p.first.ask("reload")
    wait_reset(sockets)
    p.first.wait_line(f"{VIP} left this node: reset 6 connections")
    wait_logged(p.first, 7)


def test_preemption_resets_both_sides(pair: Any) -> None:
    p = pair(delay="2s")
    p.first.end()
    p.give_to(p.second)
    sockets = p.open_all()
    p.first.start()
    p.town.wait_owner(but=p.second.name)
    wait_reset(sockets)


@pytest.mark.parametrize("event", ["stop", "last stop", "move", "track"])
def test_a_request_in_flight_finishes_first(pair: Any, event: str) -> None:
    p = pair()
    if event == "last stop":
        p.second.end()
    client, server = p.open(80, GET + b"\r\n", b"")
    if event == "move":
        command = p.stack.enter_context(socket.socket(socket.AF_UNIX))
        command.connect(p.second.socket)
        command.sendall(f"move vip {VIP} to lb-02\n".encode())
    elif event == "track":
        p.first.write(cluster_more='track = ( { command = "false"; fall = 1; } );')
        p.first.ask("reload")
        p.first.wait_line("exited with status 1")
    else:
        p.first.send(signal.SIGTERM)
    time.sleep(0.25)
    server.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone")
    assert client.recv(65536).endswith(b"done")
    wait_until(lambda: not p.first.holds(), what="the release")


def test_connections_to_other_addresses_keep_their_graceful_stop(pair: Any) -> None:
    p = pair()
    moved, (client, server) = p.open(5432, b"lock", b"held"), p.open(5432, b"lock", b"held", p.first.address)
    with inside(p.town.machine("gateway")):  # the PROXY header names the VIP, but the connection does not use it
        proxied = p.open(80, f"PROXY TCP4 192.0.2.1 {VIP} 1024 80\r\n".encode() + GET + b"\r\n", STREAM,
                         p.first.address)
    p.first.send(signal.SIGTERM)
    wait_reset(moved)
    p.first.wait_line("connections still open: 2")
    server.sendall(b"more")
    assert client.recv(10) == b"more" and not any(map(is_reset, proxied))
    p.first.send(signal.SIGTERM)
    assert p.first.exit_status() == 0


def test_connections_of_an_old_process_are_reset(pair: Any) -> None:
    p = pair()
    sockets = p.open_all()
    pid = p.upgrade()
    assert not any(map(is_reset, sockets))
    stop(pid)
    wait_reset(sockets[::2])
    for server in sockets[1::2]:
        assert select.select([server], [], [], 5 * SLOW)[0], "the server still waits"
    assert p.first.exit_status() == 0


def test_connections_of_the_latest_release_are_reset(pair: Any, tmp_path: Path, monkeypatch: Any) -> None:
    program, current = tmp_path / "aegislb", cluster.AEGISLB
    shutil.copy(release.built_tree() / "aegislb", program)
    monkeypatch.setattr(cluster, "AEGISLB", str(program))
    p = pair(quic=False)
    sockets = p.open_all()
    program.unlink()
    shutil.copy(current, program)
    stop(p.upgrade())
    wait_reset(sockets[::2])
    for server in sockets[1::2]:
        assert select.select([server], [], [], 5 * SLOW)[0], "the server still waits"
    assert p.first.exit_status() == 0 and p.second.holds()


def test_connections_of_another_program_are_reset(pair: Any) -> None:
    p = pair()
    with inside(p.town.machine(p.first.name)):
        listener = p.stack.enter_context(socket.create_server(("", 22)))
    sockets = [p.stack.enter_context(socket.create_connection((VIP, 22))) for _ in range(100)]
    kept = p.stack.enter_context(socket.create_connection((p.first.address, 22)))
    sockets += [p.stack.enter_context(listener.accept()[0]) for _ in range(50)]
    p.give_to(p.second)
    wait_reset(sockets)
    assert not is_reset(kept)


@pytest.mark.parametrize("upgrade", [False, True])
def test_http3_clients_get_a_connection_close(pair: Any, tmp_path: Path, upgrade: bool) -> None:
    program = h3_lab.compile_client(tmp_path)
    p = pair()
    client, server = p.open_http3(program, VIP)
    if upgrade:
        p.upgrade()
    p.give_to(p.second)
    wait_until(lambda: client.poll() or client.close_code is not None, 5, "CONNECTION_CLOSE")
    wait_reset([server])


def test_a_paused_owner_resets_its_connections_once_it_knows_the_new_owner(pair: Any) -> None:
    p = pair()
    sockets = p.open_all()
    p.first.send(signal.SIGSTOP)
    for vip in (VIP, VIP6):
        p.town.wait_owner(vip, but=p.first.name)
    time.sleep(1)
    p.first.send(signal.SIGCONT)
    wait_reset(sockets)


def test_connections_outlast_a_loss_of_quorum_without_a_new_owner(pair: Any) -> None:
    p = pair()
    client, server = p.open(5432, b"lock", b"held")
    p.town.weather.split(["lb-01"], ["lb-02"], ["gateway"])
    wait_until(lambda: not p.first.holds(), what="the release")
    p.town.weather.cuts -= {("lb-01", "lb-02"), ("lb-02", "lb-01")}  # with the gateway first, lb-02 could take over
    p.town.weather.apply()
    assert p.town.wait_owner() is p.first
    server.sendall(b"more")
    assert client.recv(10) == b"more"


@pytest.mark.parametrize("others", ["wait", "take over", "restart and take over"])
def test_a_claim_with_an_earlier_term_counts_only_if_it_lasts(pair: Any, others: str) -> None:
    p = pair(count=3)
    first, second, third = p.town.nodes.values()
    p.give_to(second)
    p.town.weather.split([second.name], [first.name, third.name])
    wait_until(lambda: first.holds() or third.holds(), what="the takeover")
    wait_until(lambda: not second.holds(), what="the release")
    first.move(VIP, first.name)
    client, server = p.open(5432, b"lock", b"held")
    time.sleep(0.3)  # as in open_all()
    p.town.weather.split([first.name], [third.name])
    wait_until(lambda: not first.holds(), what="the release")
    if "restart" in others:
        for node in (second, third):
            node.kill()
            node.start()
    if "take over" in others:
        p.town.weather.cuts -= {(second.name, third.name), (third.name, second.name)}
        p.town.weather.apply()
        second.move(VIP, second.name)
        p.town.weather.heal()
        wait_until(lambda: is_reset(server), 20, "the reset")
        return
    for node in (second, third):
        node.write(cluster_more='track = ( { command = "false"; fall = 1; } );')
        node.ask("reload")
        node.wait_line("tracked command")
    p.town.weather.heal()
    assert p.town.wait_owner() is first
    server.sendall(b"more")
    assert client.recv(10) == b"more"


@pytest.mark.parametrize("upgrades, http3", [(1, False), (1, True), (2, False), (2, True)])
def test_an_old_process_blocks_no_start(pair: Any, tmp_path: Path, upgrades: int, http3: bool) -> None:
    program = h3_lab.compile_client(tmp_path) if http3 else None
    p = pair(http='http = { bind = ["127.0.0.1:8081"]; };')
    client, server = p.open(80, GET + UPGRADE + b"\r\n", SWITCH, p.first.address)
    if program:
        p.open_http3(program, p.first.address)
    p.stack.callback(p.first.popen.wait)
    p.stack.callback(p.first.popen.kill)
    stop([p.upgrade() for _ in range(upgrades)][-1])

    def ports() -> str:
        with inside(p.town.machine(p.first.name)):
            return subprocess.run(["ss", "-Hltun"], capture_output=True, text=True, check=True).stdout
    wait_until(lambda: not ports(), 5, "the old process to close its ports")
    p.first.start()
    p.town.wait_together()
    server.sendall(b"more")
    assert client.recv(10) == b"more"
