"""The keeper makes the connections to UNIX sockets. The wait for it never counts against the server."""

import contextlib
import json
import os
import signal
import socket
import time

import pytest

from harness.lab import SLOW, send_signal, wait_until
from harness.labs.discovery_lab import Page
from harness.labs.sandbox_lab import probed_node  # noqa: F401
from harness.peers.threaded_server import ThreadedServer
from harness.processes import keeper_of

PORT = 8082
TLS = "tls = { verify = false; };"
KINDS = {"http": ("http", ""), "h2c": ("http", 'protocol = "h2c";'), "https": ("http", TLS),
         "tcp": ("tcp", ""), "tcp-tls": ("tcp", TLS)}


class UnixServer(ThreadedServer):
    address_family = socket.AF_UNIX
    request_queue_size = 4096


@contextlib.contextmanager
def stopped_keeper(node):
    keeper = keeper_of(node.pid)
    send_signal(keeper, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(keeper, signal.SIGCONT)


def start(node, kind, address, connect="200ms", health='type = "tcp"; interval = "1h";', more=""):
    mode, keys = KINDS[kind]
    target = 'routes = ( { backend = "late"; } );' if mode == "http" else 'default_backend = "late";'
    node.start(listeners=f""", {{ name = "late"; mode = "{mode}"; bind = "*:{PORT}"; {target}
                                  timeouts = {{ connect = "{connect}"; }}; }}""",
               backends=f""", {{ name = "late"; retries = 0; health = {{ {health} }}; {keys} {more}
                                 servers = ( {{ name = "a"; address = "{address}"; }} ); }}""")


def visit(node):
    client = socket.create_connection((node.address, PORT), 10 * SLOW)
    client.sendall(b"GET / HTTP/1.0\r\nHost: app.example\r\n\r\n")
    return client


def outcome(client):
    with client, contextlib.suppress(ConnectionResetError):
        return client.makefile("rb").read()
    return b""


def causes(node):
    return {row["cause"] for row in json.loads(node.ask("show failures json"))["failures"]}


@pytest.mark.parametrize("kind", ["http", "h2c", "tcp"])
def test_a_burst_fails_with_the_true_cause_and_the_server_stays_up(node, tmp_path, kind):
    with UnixServer(str(tmp_path / "app.sock"), Page, word=b"unix"):
        start(node, kind, f"unix:{tmp_path}/app.sock")
        with stopped_keeper(node):
            responses = [outcome(client) for client in [visit(node) for _ in range(20)]]
        assert {response[9:12] for response in responses} == {b"" if kind == "tcp" else b"504"}
        found = wait_until(lambda: causes(node), what="the failures")
        assert not node.lines("late/a.*DOWN")
        assert found == {"keeper_busy"} and "aegislb-keeper" in node.ask("show failures")
        assert kind == "h2c" or outcome(visit(node)).endswith(b"unix")


def test_clients_that_do_not_fit_in_the_keepers_queue_get_the_same_cause(node, tmp_path):
    with UnixServer(str(tmp_path / "app.sock"), Page, word=b"unix"):
        start(node, "http", f"unix:{tmp_path}/app.sock", health='type = "tcp"; interval = "100ms";')
        with stopped_keeper(node):
            statuses = {outcome(client)[9:12] for _ in range(3) for client in [visit(node) for _ in range(300)]}
        assert statuses == {b"503", b"504"}
        wait_until(lambda: outcome(visit(node)).endswith(b"unix"), what="the recovery")
        assert wait_until(lambda: causes(node), what="the failures") == {"keeper_busy"}
        assert not node.lines("late/a.*DOWN")


@pytest.mark.parametrize("kind", ["h2c", "https", "tcp-tls"])
def test_the_server_has_the_whole_timeout_for_its_handshake(node, tmp_path, kind):
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "app.sock"))
        silent.listen()
        start(node, kind, f"unix:{tmp_path}/app.sock", connect="2s", health='type = "none";')
        with stopped_keeper(node):
            client = visit(node)
            time.sleep(1)
            resumed = time.monotonic()
        outcome(client)
        assert time.monotonic() - resumed > 1.9
        assert wait_until(lambda: causes(node), what="the failure") == {"connect_timeout"}


def test_the_keeper_makes_no_connections_for_clients_that_have_given_up(node, tmp_path):
    """They would fill the server's listen backlog, and the next health check would fail."""
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "app.sock"))
        server.listen()
        server.settimeout(1)
        start(node, "http", f"unix:{tmp_path}/app.sock", health='type = "none";')
        with stopped_keeper(node):
            for client in [visit(node) for _ in range(5)]:
                outcome(client)
        with pytest.raises(socket.timeout):
            server.accept()
