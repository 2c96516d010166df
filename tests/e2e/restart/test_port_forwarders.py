"""A forwarder's port stays open while its application restarts. Other servers that close must not look like one."""

import contextlib
import select
import socket
import time
from unittest import mock

import pytest

from harness import release
from harness.lab import wait_until
from harness.peers.threaded_server import CallbackHandler
from harness.restart.forwarder import Forwarder, socat
from harness.restart.node import BEGINS, ENDS, HTTP, OFF, ONE, TCP, TWO, Node, send, status_of
from harness.restart.service import Gunicorn

BEHIND = ("127.0.0.1", 7005)
PROBE = "/robots.txt"


@pytest.fixture
def node(site):
    return Node(site)


def forward(node, delay=0):
    node.site.others.append(Forwarder(ONE, BEHIND, node.machine, delay))
    return node.site.others[-1]


def get(path="/"):
    return status_of(send(path, "GET"))


@pytest.mark.parametrize("health", [TCP, OFF, HTTP], ids=["tcp", "off", "http"])
def test_first_visitor_begins_the_wait(node, tmp_path, health):
    with socat(node.machine, tmp_path / "socat", ONE[1], BEHIND[1]):
        with node.application(BEHIND) as application:
            node.start(health=health)
            wait_until(lambda: health != HTTP or node.checks(), what="the first check")
            assert get() == 200
        clients = [node.send_and_wait(method="GET"), send("/post")]
        wait_until(lambda: node.lb.stat("BACKEND", "qcur", "app") == "2", what="the POST")
        application = node.application(BEHIND)
        assert [status_of(client) for client in clients] == [200, 200]
        assert application.paths.count("/post") == 1 and node.count(ENDS) == 1


def test_only_retry_is_saved_until_a_slow_forwarder_has_been_tested(node):
    forward(node, delay=0.3)
    node.start(backend="retries = 1;")
    client = node.send_and_wait(method="GET")
    node.application(BEHIND)
    assert status_of(client) == 200


def test_failed_post_begins_the_wait(node):
    forward(node, delay=0.2)
    node.start()
    assert status_of(send()) == 502
    node.wait_count(BEGINS)


def test_closed_check_begins_the_wait(node):
    forward(node)
    with node.application(BEHIND):
        node.start(health='{ type = "http"; path = "/health"; interval = "100ms"; timeout = "20s"; fall = 100; }')
        node.wait_count("app/a: ")
    node.wait_count(BEGINS)
    assert not node.count("app/a is DOWN")


@pytest.mark.parametrize("delay", [0, pytest.param(1.5, marks=pytest.mark.long)])
def test_open_port_does_not_end_the_wait(node, delay):
    node.start()
    client = node.send_and_wait()
    forwarder = forward(node, delay)
    wait_until(lambda: forwarder.failures >= 4 or node.count(ENDS), 30, "two tests")
    application = node.application(BEHIND)
    assert status_of(client) == 200
    assert application.paths == [PROBE, "/"]


def test_sibling_takes_the_posts_until_the_application_is_back(node):
    forward(node)
    node.application(TWO)
    node.start(servers={"a": "127.0.0.1:7001", "b": "127.0.0.2:7001"})
    wait_until(lambda: get() == 200 and node.count("app/a is not ready"), what="the test")
    assert [status_of(send()) for _ in range(6)] == [200] * 6
    application = node.application(BEHIND)
    wait_until(lambda: status_of(send()) == 200 and "/" in application.paths, what="the server's return")
    assert not node.count(BEGINS)


class Switched(CallbackHandler):
    """Closes every connection while `closes` is set, and otherwise those of the probe."""

    def handle(self):
        if self.server.closes:
            self.server.paths.append("closed")
        elif select.select([self.request], [], [], 0.5)[0] and self.request.recv(64, socket.MSG_PEEK).startswith(
                (b"GET /health", b"GET / ", b"POST ")):
            super().handle()
        else:
            self.server.paths.append(PROBE)


def switched(node, closes):
    application = node.application(handler=Switched)
    application.closes = closes
    return application


def test_http_check_replaces_the_probe_in_doubt_and_afterwards(node):
    application = switched(node, False)
    node.start(health=HTTP)
    node.wait_count("app/a: ")
    assert status_of(send("/crash")) == 502
    wait_until(lambda: application.paths.count("/health") == 2, what="the check in doubt")
    application.closes = True
    client = node.send_and_wait(method="GET")
    application.closes = False
    assert status_of(client) == 200
    assert PROBE not in application.paths and node.count(BEGINS) == 1


def test_passing_check_brings_a_server_back_beside_another(node):
    application = switched(node, True)
    node.application(TWO)
    node.start(servers={"a": "127.0.0.1:7001", "b": "127.0.0.2:7001"},
               health='{ type = "http"; path = "/health"; interval = "100ms"; timeout = "20s"; }')
    node.wait_count("app/a is DOWN")
    node.lb.ask("set server app/a state drain")
    node.lb.ask("set server app/a state ready")
    application.paths = []
    wait_until(lambda: len(application.paths) >= 2, what="closed checks")
    application.closes = False
    wait_until(lambda: status_of(send()) == 200 and "/" in application.paths, what="the server's return")
    assert PROBE not in application.paths


@pytest.mark.parametrize("was_down", [False, True], ids=["up", "down"])
def test_overloaded_server_returns_when_its_check_is_only_slow(node, was_down):
    application = switched(node, False)
    application.status = 500 if was_down else 200
    node.start(health='{ type = "http"; path = "/health"; interval = "100ms"; timeout = "500ms"; }')
    node.wait_count(BEGINS if was_down else "app/a: ")
    application.closes = True
    wait_until(lambda: application.paths.count("closed") >= 4, what="closed checks")
    node.wait_count(BEGINS)
    application.is_quick.clear()
    application.closes = False
    assert status_of(send()) == application.status


def test_slow_check_of_a_restarted_server_releases_no_request(node):
    node.start(health='{ type = "http"; path = "/health"; interval = "100ms"; timeout = "300ms"; }')
    client = node.send_and_wait()
    forwarder = forward(node)
    wait_until(lambda: forwarder.failures >= 2, what="closed checks")
    forwarder.delay, before = 1, forwarder.failures
    wait_until(lambda: forwarder.failures >= before + 4 or node.count(ENDS), what="checks that time out")
    assert not node.count(ENDS)
    node.application(BEHIND)
    assert status_of(client) == 200


class Plain(CallbackHandler):
    """Notes a connection on which nothing was sent. That would block a server with one thread."""

    def handle(self):
        super().handle()
        if not self.raw_requestline:
            self.server.paths.append("silence")


class Impatient(Plain):
    def handle(self):
        if select.select([self.request], [], [], 0.2)[0]:
            super().handle()


class SpeaksFirst(Plain):
    def handle(self):
        self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        super().handle()


class DropsProbe(Plain):
    """Like nginx with `return 444`."""

    def do_GET(self):
        if self.path != PROBE:
            return self.serve()
        self.server.paths.append(self.path)


class Slow(Plain):
    def do_GET(self):
        if self.path != PROBE:
            return self.serve()
        self.server.paths.append(self.path)
        self.rfile.read()


@pytest.mark.parametrize("handler", [Plain, Impatient, SpeaksFirst, DropsProbe,
                                     pytest.param(Slow, marks=pytest.mark.long)])
def test_unusual_server_becomes_ready_and_stays_so_after_a_crashed_page(node, handler):
    node.start(health=OFF)
    client = node.send_and_wait()
    application = node.application(handler=handler)
    assert status_of(client) == 200
    assert status_of(send("/crash")) == 502
    wait_until(lambda: application.paths.count(PROBE) >= 2, what="the second probe")
    assert get() == 200
    if handler is DropsProbe:
        wait_until(lambda: application.paths.count("silence") == 2, what="the end of the probe")
    else:
        assert "silence" not in application.paths
    assert get() == 200 and node.count(BEGINS) == 1


class StallsOnce(DropsProbe):
    """Like a container whose network is still being set up when the first request is sent."""

    def do_GET(self):
        if not self.server.paths:
            time.sleep(0.5)
        super().do_GET()


def test_stalled_request_does_not_set_the_length_of_the_silence(node):
    node.start(health=OFF)
    client = node.send_and_wait()
    application = node.application(handler=StallsOnce)
    assert status_of(client) == 200
    assert [path for path in application.paths if path != "silence"] == [PROBE, PROBE, "/"]


class ClosesIdle(Plain):
    def handle(self):
        if select.select([self.request], [], [], 2)[0]:
            super().handle()


def test_server_that_closes_idle_connections_returns_behind_a_slow_forwarder(node):
    forwarder = forward(node, delay=1.1)
    node.start()
    client = node.send_and_wait(method="GET")
    wait_until(lambda: forwarder.failures >= 3, what="the tests")
    application = node.application(BEHIND, handler=ClosesIdle)
    wait_until(lambda: PROBE in application.paths, what="the request")
    assert status_of(client) == 200


@contextlib.contextmanager
def running(node, program):
    with mock.patch("harness.actors.AEGISLB", str(program)) if program else contextlib.nullcontext():
        node.start()
    yield
    node.lb.kill()


@pytest.mark.parametrize("server", ["threads", pytest.param("gunicorn", marks=pytest.mark.long)])
@pytest.mark.parametrize("is_forwarded", [False, True], ids=["direct", "forwarded"])
def test_crashing_page_is_repeated_as_in_the_release_and_delays_nobody(node, tmp_path, server, is_forwarded):
    """With its one worker, gunicorn has nobody to accept connections after each crash."""
    def visit(program):
        counts = []
        with running(node, program):
            for method in ("GET", "POST", "GET"):
                before = crashes()
                assert [status_of(send("/crash", method)), get()] == [502, 200]
                counts.append(crashes() - before)
            assert get() == 200 and not node.count(BEGINS) and not node.count("is not ready")
        return counts

    def crashes():
        return len(record.read_text().split()) if server == "gunicorn" else application.paths.count("/crash")

    old = release.built_tree() / "aegislb"
    address, record = BEHIND if is_forwarded else ONE, tmp_path / "app/crashes"
    with contextlib.ExitStack() as stack:
        if server == "gunicorn":
            stack.enter_context(Gunicorn(node.machine, record.parent, address[1]))
            record.touch()
        else:
            application = node.application(address)
        if is_forwarded:
            stack.enter_context(socat(node.machine, tmp_path / "socat", ONE[1], BEHIND[1]))
        before, now = visit(old), visit(None)
    print(f"deliveries of a GET, a POST and a GET: {before} in the latest release, and {now} now")
    assert now == before and now[1] == 1
