"""The test for a published port must not harm a real server that has no forwarder in front of it."""

import contextlib
import sys
import time

import pytest

from harness.lab import SLOW, Process, assert_within, wait_until
from harness.peers.packaged_applications import find
from harness.peers.packaged_servers import server
from harness.restart.forwarder import socat
from harness.restart.node import BEGINS, ENDS, OFF, ONE, Node, send, status_of

LIMITED = """
const server = require("http").createServer((req, res) => setTimeout(() => res.end(), req.url == "/slow" ? 400 : 0));
server.maxConnections = 10;
server.keepAliveTimeout = 120000;
server.listen(7001, "127.0.0.1");
"""
# Its arguments are the port, and the expression that selects a handler.
ROUTED = """
const ok = (req, res) => res.end(), routes = { GET: ok, POST: ok, "/": ok };
require("http").createServer((req, res) => {
    console.log("got", req.method, req.url);
    eval(process.argv[2])(req, res);
}).listen(+process.argv[1], "127.0.0.1");
"""
ONE_THREAD = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response({"/": 200}[self.path])
        self.end_headers()
    do_OPTIONS = do_GET
http.server.HTTPServer(("127.0.0.1", 7001), Handler).serve_forever()
"""
NGINX = """
daemon off; master_process off; pid pid; events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server { listen 127.0.0.1:7001; location = / { return 200; } location / { return 444; } }
}
"""


@pytest.fixture
def node(site):
    return Node(site)


def get(path="/"):
    return status_of(send(path, "GET"))


@contextlib.contextmanager
def within(seconds, what):
    started = time.monotonic()
    yield
    print(f"{what} took {time.monotonic() - started:.2f} s")
    assert_within(time.monotonic() - started, seconds * SLOW, what)


def test_idle_connections_do_not_keep_a_full_server_out(node, tmp_path):
    with server(node.machine, tmp_path / "app", ONE[1], find("node"), "-e", LIMITED):
        node.start(health=OFF)
        clients = [send("/slow", "GET") for _ in range(12)]
        assert [status_of(client) for client in clients].count(200) >= 10
        assert get() == 200


def test_application_that_throws_on_an_unknown_method_survives(node, tmp_path):
    node.start(health=OFF)
    client = node.send_and_wait()
    command = find("node"), "-e", ROUTED, "7001", "routes[req.method]"
    with server(node.machine, tmp_path / "app", ONE[1], *command) as app:
        assert status_of(client) == 200
        assert "got GET /robots.txt" in app.log()


@pytest.mark.parametrize("unknown", ["null", "() => setTimeout(process.exit, 400, 1)"],
                         ids=["at_once", "slowly"])
@pytest.mark.parametrize("port", [7001, 7005], ids=["direct", "forwarded"])
def test_probe_keeps_no_application_in_a_crash_loop(node, tmp_path, port, unknown):
    def start(name):
        command = find("node"), "-e", ROUTED, str(port), f"routes[req.url] || ({unknown})"
        stack.callback((app := Process(node.machine, tmp_path / name, *command)).kill)
        return app

    with contextlib.ExitStack() as stack:
        if port != ONE[1]:
            stack.enter_context(socat(node.machine, tmp_path / "socat", ONE[1], port))
        node.start(health=OFF)
        client = node.send_and_wait(method="GET")
        assert start("first").exit_status() == 1
        second = start("second")
        wait_until(lambda: node.count(ENDS) or not second.running(), what="the return")
        assert second.running() and status_of(client) == 200
        assert node.count("app/a may have stopped right after the readiness request GET /robots.txt") == 1


def test_nginx_that_drops_the_probe_delays_no_request(node, tmp_path):
    node.start(health=OFF)
    client = node.send_and_wait()
    (tmp_path / "conf").write_text(NGINX)
    command = find("nginx"), "-e", "stderr", "-p", str(tmp_path), "-c", "conf"
    with server(node.machine, tmp_path / "app", ONE[1], *command):
        with within(0.8, "the release"):
            assert status_of(client) == 200
        with within(1.2, "a dropped GET"):
            assert get("/wp-login.php") == 502
        assert node.count(BEGINS) == 1


@pytest.mark.long
def test_ignored_probe_delays_only_the_first_return(node, tmp_path):
    node.start(health=OFF)
    for n, seconds in enumerate((6, 2, 2), 1):
        client = node.send_and_wait(n)
        with server(node.machine, tmp_path / f"app{n}", ONE[1], find("node"), "-e", ROUTED, "7001",
                    "routes[req.url] || (() => {})") as app:
            with within(seconds, f"release {n}"):
                assert status_of(client) == 200
            assert ("robots.txt" in app.log()) == (n == 1)


def test_crashed_page_does_not_block_a_server_with_one_thread(node, tmp_path):
    with server(node.machine, tmp_path / "app", ONE[1], sys.executable, "-c", ONE_THREAD) as app:
        node.start(health=OFF)
        crashing = send("/favicon.ico", "GET")
        wait_until(lambda: app.log().count("KeyError") >= 2, what="the probe")
        with within(0.5, "the next visitors"):
            assert [get() for _ in range(5)] == [200] * 5
        assert status_of(crashing) == 502 and not node.count(BEGINS)
