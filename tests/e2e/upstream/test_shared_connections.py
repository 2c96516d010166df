"""Workers share their idle HTTP/1.1 connections to a server. Each new client reaches a random one of 16 workers."""

import concurrent.futures
import contextlib
import http.client
import http.server
import socket
import subprocess
import threading
import time

import pytest

from harness.clock import Clock
from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.upgrade_lab import upgraded  # noqa: F401, a fixture
from harness.peers import h2peer
from harness.peers.admin_applications import MODULES
from harness.peers.packaged_servers import output, program, server
from harness.peers.threaded_server import ThreadedServer, tls_context

SERVER = "10.10.10.103"
CLIENTS = 12  # the chance that they all reach the same worker is negligible
HOST = "aegisagent.ai"
APACHE = f"""
LoadModule mpm_prefork_module {MODULES}/mod_mpm_prefork.so
LoadModule authz_core_module {MODULES}/mod_authz_core.so
ServerName localhost
PidFile pid
ErrorLog /dev/stderr
DocumentRoot .
Listen 80
StartServers 35
MaxSpareServers 150
MaxRequestWorkers 150
KeepAliveTimeout 60
"""

both_schemes = pytest.mark.parametrize("scheme", ["http", "https"])


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds with the number of the connection. The request chooses the status and the Keep-Alive header."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        super().setup()
        self.server.connections.append(self.connection)

    def serve(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/together":
            self.server.barrier.wait(60 * SLOW)
        number = str(self.server.connections.index(self.connection))
        self.wfile.write(f"HTTP/1.1 {self.headers.get('X-Status', 200)} Status\r\nContent-Length: {len(number)}\r\n"
                         f"Keep-Alive: timeout={self.headers.get('X-Timeout', 600)}\r\n\r\n{number}".encode())

    do_GET = do_POST = serve


@pytest.fixture(autouse=True)
def clock(site):
    site.clock = Clock(site.folder)
    return site.clock


def settings(site, port=80, scheme="http", name=HOST, backend="", workers=16, prefix=()):
    pem = site.authority.folder / "aegis-01"
    tls = f'tls = {{ ca = "{site.authority.pem}"; server_name = "{name}"; }};' if scheme == "https" else ""
    return dict(
        prefix=(*prefix, *site.clock.prefix()), workers=workers, health='type = "none";',
        backend=f'}}, {{ name = "app"; health = "off"; {tls} {backend}'
                f'servers = ( {{ name = "one"; address = "{SERVER}:{port}"; }} );',
        listeners=f""",
            {{ name = "web"; mode = "http"; bind = ["*:80"]; routes = ( {{ backend = "app"; }} ); }},
            {{ name = "h2"; mode = "http"; bind = ["*:8443"]; routes = ( {{ backend = "app"; }} );
               tls = {{ certificates = ( {{ certificate = "{pem}.pem"; key = "{pem}.key"; }} ); }}; }}""")


def start_server(site, scheme="http", port=80):
    pem = site.authority.folder / "aegis-01"
    tls = tls_context(f"{pem}.pem", f"{pem}.key") if scheme == "https" else None
    site.others.append(ThreadedServer((SERVER, port), Handler, tls, site.machine("aegis-01"), connections=[]))
    return site.others[-1]


def start(site, scheme="http", **changes):
    app = start_server(site, scheme)
    site.start_balancer(**settings(site, scheme=scheme, **changes))
    return app


def settle(site, skipped_s=1):
    """Waits until the workers have shared their idle connections. `show sess` takes each through its loop.

    With skipped_s=0, each worker may still have its spare connection.
    """
    site.balancer.ask("show sess")
    site.clock.skip(skipped_s)
    time.sleep(0.03)
    site.balancer.ask("show sess; show sess")


def connect():
    return contextlib.closing(http.client.HTTPConnection(BALANCER, 80, timeout=60 * SLOW))


def send(client, method="GET", path="/", headers=()):
    """Returns the number of the server connection that carried the request."""
    headers = {"Host": HOST, **dict(headers)}
    client.request(method, path, b"form" if method == "POST" else None, headers)
    response = client.getresponse()
    assert response.status == int(headers.get("X-Status", 200))
    return int(response.read())


def visit(site, **request):
    with connect() as client:
        number = send(client, **request)
    settle(site)
    return number


def visits(site, **request):
    return [visit(site, **request) for _ in range(CLIENTS)]


def visit_together(site, app, count):
    def one(_):
        with connect() as client:
            return send(client, path="/together")

    app.barrier = threading.Barrier(count)
    with concurrent.futures.ThreadPoolExecutor(count) as threads:
        numbers = set(threads.map(one, range(count)))
    settle(site)
    return numbers


def held(site, port=80):
    """Returns the number of sockets to the server that aegislb has not closed."""
    with inside(site.machine("balancer")):
        return len(output("ss", "-Htn", "state", "established", "state", "close-wait",
                          f"dst {SERVER}:{port}").splitlines())


def wait_held(site, count, port=80):
    wait_until(lambda: held(site, port) == count, what=f"{count} connections to the server")


def test_one_visitor_does_not_take_all_of_apaches_processes(site):
    folder = site.folder / "apache"
    folder.mkdir()
    (folder / "apache.conf").write_text(APACHE)
    (folder / "script.js").write_text("script")
    # The PID namespace ends the processes with their master.
    with server(site.machine("aegis-01"), folder, 80, "unshare", "--pid", "--kill-child",
                program("apache2", "apache2-bin"), "-d", folder, "-f", "apache.conf", "-DFOREGROUND"):
        site.start_balancer(**settings(site, workers=8))
        for _ in range(CLIENTS):
            with h2peer.Client(site, name=HOST) as browser:
                for _ in range(30):  # in one segment, so that all are needed at once
                    browser.h2.send_headers(browser.h2.get_next_available_stream_id(), [
                        (":method", "GET"), (":scheme", "https"), (":authority", HOST), (":path", "/script.js")], True)
                browser.flush()
                browser.until(lambda: sum(m.ended for m in browser.streams.values()) == 30)
                assert {(m.status, bytes(m.body)) for m in browser.streams.values()} == {("200", b"script")}
            settle(site, skipped_s=0)
            assert 1 <= held(site) <= 30 + 7  # each other worker may have a spare


@both_schemes
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_clients_of_all_workers_use_one_connection(site, scheme, method):
    start(site, scheme)
    assert visits(site, method=method) == [0] * CLIENTS


@both_schemes
def test_connections_that_move_under_load_carry_every_request(site, scheme):
    def browse(number):
        for turn in range(20):
            with connect() as client:
                send(client, "POST" if turn % 2 else "GET")
            time.sleep(0.005 * ((number + turn) % 8))

    start(site, scheme)
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(browse, range(8)))
    assert site.balancer.stat("one", "wretr", "app") == "0"


@pytest.mark.parametrize("backend, request_", [
    ('reuse = "client";', {}), ("", {"headers": {"Authorization": "NTLM abcd"}}),
    ("", {"method": "POST", "headers": {"X-Status": "403"}})], ids=["reuse", "login", "refused_body"])
def test_connection_of_one_client_serves_no_other(site, backend, request_):
    start(site, backend=backend)
    with connect() as owner:
        assert send(owner, **request_) == 0
        settle(site)
        assert send(owner, **request_) == 0
        settle(site)
        assert 0 not in visits(site)


def test_login_does_not_take_a_shared_connection(site):
    start(site)
    assert visit(site) == 0
    assert visit(site, headers={"Authorization": "Negotiate abcd"}) == 1
    assert visits(site) == [0] * CLIENTS


def test_connection_serves_only_the_name_of_its_handshake(site):
    start(site, "https", name="{hostname}")
    assert [visit(site, headers={"Host": f"{name}.{HOST}"}) for name in "abc" * 4] == [0, 1, 2] * 4


def test_keep_alive_timeout_and_idle_timeout_apply(site, clock):
    app = start(site)
    assert visit(site, headers={"X-Timeout": "10"}) == 0
    clock.skip(10)
    assert visit(site) == 1
    wait_held(site, 1)
    visit_together(site, app, 8)
    clock.skip(31)
    wait_held(site, 0)


def test_post_replaces_a_connection_that_the_server_may_be_closing(site, clock):
    start(site)
    unannounced = {"X-Timeout": "unknown"}
    assert visit(site, headers=unannounced) == 0
    clock.skip(2)
    assert visit(site, headers=unannounced) == 0
    clock.skip(2)
    assert visit(site, method="POST") == 1
    wait_held(site, 1)


@both_schemes
@pytest.mark.parametrize("ending", ["close", "stray_response"])
def test_connection_that_the_server_ends_is_closed_and_not_used(site, scheme, ending):
    app = start(site, scheme)
    before = visit_together(site, app, 8)
    assert held(site) == 8
    for connection in app.connections:
        if ending == "close":
            socket.socket.shutdown(connection, socket.SHUT_WR)
        else:
            connection.sendall(b"HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n")
    wait_held(site, 0)
    assert visit(site, method="POST") not in before


def test_key_update_does_not_close_a_connection(site):
    """s_server sends its input to the client, except that the line "k" makes it update its key."""
    def respond(requests):
        wait_until(lambda: log.read_text().count("GET / ") == requests, what="the request")
        app.stdin.write(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n0")

    pem, log = site.authority.folder / "aegis-01", site.folder / "s_server"
    with inside(site.machine("aegis-01")), open(log, "wb") as file:
        app = subprocess.Popen(["stdbuf", "-oL", "openssl", "s_server", "-accept", "80", "-naccept", "1", "-msg",
                                "-cert", f"{pem}.pem", "-key", f"{pem}.key"], 0, stdin=subprocess.PIPE, stdout=file)
    with app, contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as threads:
        stack.callback(app.kill)
        wait_until(lambda: "ACCEPT" in log.read_text(), what="s_server")
        site.start_balancer(**settings(site, scheme="https"))
        for turn in 1, 2, 3:
            responding = threads.submit(respond, turn)
            assert visit(site) == 0
            responding.result()
            app.stdin.write(b"k\n")
            wait_until(lambda: log.read_text().count("KeyUpdate") == turn, what="the key update")
            settle(site)


def test_idle_connections_take_at_most_a_sixteenth_of_the_descriptors(site):
    app = start(site, prefix=("prlimit", "--nofile=512:512"))
    for _ in range(3):
        visit_together(site, app, 60)
        assert 1 <= held(site) <= 32


@both_schemes
def test_reload_keeps_connections_unless_the_server_has_changed(site, scheme):
    def reload(**changes):
        site.balancer.write_conf(site.balancer.folder, **settings(site, scheme=scheme, **changes))
        before = site.balancer.log().count("reloaded, requested")
        site.balancer.ask("reload")
        wait_until(lambda: site.balancer.log().count("reloaded, requested") > before, what="the reload")

    first, second = start(site, scheme), start_server(site, scheme, 81)
    visit_together(site, first, 4)
    reload(backend="retries = 1;")
    visits(site)
    assert len(first.connections) == 4
    reload(port=81)
    visits(site)
    assert (len(first.connections), len(second.connections)) == (4, 1)
    wait_held(site, 0)


def test_shutdown_of_a_servers_sessions_closes_its_connections(site):
    visit_together(site, start(site), 8)
    site.balancer.ask("shutdown sessions server app/one")
    wait_held(site, 0)


def test_old_process_closes_its_connections_at_a_hot_upgrade(site, upgraded):  # noqa: F811
    app = start_server(site, "https")
    daemon = upgraded(graceful_stop="5m", **settings(site, scheme="https"))
    with connect() as staying:  # its unfinished request keeps the old process running
        staying.request("POST", "/", b"x", {"Host": HOST, "Content-Length": "2"})
        wait_held(site, 1)
        visit_together(site, app, 8)
        daemon.upgrade()
        wait_held(site, 1)
        staying.send(b"x")
        assert staying.getresponse().status == 200
    assert visits(site) == [9] * CLIENTS
