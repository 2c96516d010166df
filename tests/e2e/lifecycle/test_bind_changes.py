"""A reload replaces a specific address by the wildcard of its port, or the reverse, and no client notices."""

import contextlib
import http.client
import os
import re
import signal
import socket
import subprocess
import threading

import pytest

from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs import h3_lab
from harness.labs.endpoints import Daemon, loopback_namespace
from harness.labs.quic_lab import Connection, UdpServer
from harness.processes import is_running

LISTENER, STATUS = 8080, 8081
OTHER = "127.0.0.2"


def settings(address):
    return dict(listeners=f""", {{ name = "web"; mode = "http"; bind = ["{address}:{LISTENER}"];
                                   routes = ( {{ respond = {{ body = "hello"; }}; }} ); }}""",
                status=f'http = {{ bind = ["{address}:{STATUS}"]; }};', health='type = "none";')


def reload(balancer, address):
    balancer.write_conf(balancer.folder, **settings(address))
    return balancer.ask("reload").strip()


def get(connection):
    connection.request("GET", "/metrics")
    with connection.getresponse() as response:
        return response.read() and response.status


def connect(site, port, address="127.0.0.1"):
    connection = http.client.HTTPConnection(address, port, timeout=10 * SLOW)
    with inside(site.machine("balancer")):
        connection.connect()
    return connection


def is_open(site, port, address):
    with contextlib.suppress(ConnectionError), contextlib.closing(connect(site, port, address)) as connection:
        return get(connection) == 200
    return False


@contextlib.contextmanager
def clients(site):
    """No connection to 127.0.0.1 fails during the block, whether it is new or was open before."""
    results, done = set(), threading.Event()

    def send(port):
        while not done.is_set():
            try:
                with contextlib.closing(connect(site, port)) as connection:
                    results.add(get(connection))
            except (OSError, http.client.HTTPException) as error:
                results.add(f"port {port}: {error!r}")
    threads = [threading.Thread(target=send, args=(port,)) for port in (LISTENER, STATUS)]
    with contextlib.closing(connect(site, LISTENER)) as old:
        assert get(old) == 200
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()
        assert get(old) == 200
    assert results == {200}


def test_a_bind_moves_between_one_address_and_all(site):
    balancer = site.start_balancer(**settings("127.0.0.1"))
    with clients(site):
        for address in ("*", "127.0.0.1", "0.0.0.0", "*", "0.0.0.0", "127.0.0.1"):
            assert reload(balancer, address) == ""
            for port in (LISTENER, STATUS):
                wait_until(lambda: is_open(site, port, OTHER) == (address != "127.0.0.1"), what=f"{address}:{port}")


@pytest.mark.parametrize("port", [LISTENER, STATUS])
def test_a_wildcard_is_refused_while_another_program_has_one_of_its_addresses(site, port):
    """The kernel would allow it, because the other socket has SO_REUSEPORT and the same owner."""
    balancer = site.start_balancer(**settings("127.0.0.1"))
    with inside(site.machine("balancer")):
        other = socket.create_server((OTHER, port), reuse_port=True)
    with other, clients(site):
        error = reload(balancer, "*")
        assert "Address already in use" in error and f"pid {os.getpid()}" in error
        assert not is_open(site, LISTENER, "127.0.0.3") and not is_open(site, STATUS, "127.0.0.3")


def start_quic(site, address, graceful_stop="1s"):
    """Returns the balancer, its server, and a function that changes the bind and waits until the old one is closed."""
    def move(to):
        balancer.conf.write_text(text.replace('"*:443"', f'"{to}:443"'))
        for _ in range(2):  # the second reload waits until the old sockets are closed
            assert balancer.ask("reload").strip() == ""

    balancer = site.start_balancer(listener="quic = true;", proxy_protocol="off", health='type = "none";', workers=4,
                                   servers='{ name = "aegis-01"; address = "10.10.10.103:443"; }',
                                   graceful_stop=graceful_stop, timeouts='hello = "60s";')
    text = balancer.conf.read_text()
    move(address)
    return balancer, UdpServer(site), move


def test_a_quic_passthrough_connection_follows_the_bind(site):
    balancer, server, move = start_quic(site, "*")
    connections = [Connection(server) for _ in range(4)]
    for connection in connections:
        connection.round_trip()
    for address in (BALANCER, "*"):
        move(address)
        for connection in connections:
            connection.reply(b"\x40client" + os.urandom(100))
            connection.round_trip()


def listens_on_tcp(site, pid):
    with inside(site.machine("balancer")):
        return f"pid={pid}," in subprocess.check_output(["ss", "-ltnp", "sport = 443"], text=True)


def test_the_process_before_an_upgrade_takes_no_datagrams_from_a_changed_bind(site):
    balancer, server, move = start_quic(site, BALANCER, "5m")
    with socket.create_connection((BALANCER, 443)) as waiting:  # keeps the old process
        waiting.sendall(b"\x16")
        wait_until(lambda: balancer.stat("FRONTEND", "scur", "https") == "1", what="the connection")
        for _ in range(8):  # a worker keeps its UDP socket only while it has a flow
            Connection(server).round_trip()
        pid = int(re.search(r"Process (\d+) has taken over", balancer.ask("upgrade"))[1])
        try:
            wait_until(lambda: not listens_on_tcp(site, balancer.pid), what="the old process to close its listeners")
            # The flows must not expire. When their sockets close, Linux sends a running handshake to another worker.
            balancer.send(signal.SIGSTOP)
            for address in ("*", BALANCER, "*"):
                move(address)
                for _ in range(4):
                    Connection(server).round_trip()
            assert balancer.running()
        finally:
            balancer.send(signal.SIGCONT)
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: not is_running(pid), what="the new process to end")


def test_an_http3_connection_follows_the_bind(authority, tmp_path, monkeypatch):
    def write_conf(daemon, folder, text):
        daemon.conf.write_text(f"""node = "lb"; state_dir = "{folder}/state"; workers = 4;
            status = {{ socket = "{daemon.socket}"; }}; log = {{ target = "stderr"; }}; {text}""")

    monkeypatch.setattr(Daemon, "write_conf", write_conf)
    text = """limits = { graceful_stop = "1s"; };
        listeners = ( { name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = true;
            tls = { certificates = ["CERTIFICATE"]; }; routes = ( { respond = { body = "hello"; }; } ); } );"""
    program = h3_lab.compile_client(tmp_path)
    with loopback_namespace() as namespace, h3_lab.Http3Testbed(program, namespace, authority, tmp_path, text) as bed:
        connections, text = [], bed.balancer.conf.read_text()
        for address in ("*", bed.address, "*"):
            connections += [bed.connect_http3(), bed.connect_http3()]
            bed.balancer.conf.write_text(text.replace(f"{bed.address}:8443", f"{address}:8443"))
            for _ in range(2):  # the second reload waits until the old sockets are closed
                assert bed.balancer.ask("reload").strip() == ""
                assert {bed.fetch(connection).status for connection in connections} == {200}
