"""When the wait for a restart begins and ends. Ordinary checks are an hour apart, unless a test needs them."""

import contextlib
import http.server
import shutil
import signal
import socket
import time

import pytest

from harness.lab import SLOW, assert_within, inside, wait_until
from harness.labs.upgrade_lab import Upgraded
from harness.peers.dnsmasq import Dnsmasq
from harness.peers.threaded_server import CallbackServer, ThreadedServer
from harness.restart.node import BEGINS, ENDS, EXPIRES, HTTP, OFF, ONE, TWO, Node, send, status_of


@pytest.fixture
def node(site):
    return Node(site)


@pytest.mark.parametrize("kind", ["unchecked", "refuse", "unix", "localhost", "health_port"])
def test_one_failed_connect_begins_the_wait_and_one_test_ends_it(node, tmp_path, kind):
    path = str(tmp_path / "s")
    address, settings = {
        "unchecked": (ONE, dict(health=OFF)),
        "refuse": (ONE, dict(health=HTTP, backend='on_all_down = "refuse";')),
        "unix": (path, dict(health=OFF, servers={"a": f"unix:{path}"})),
        "localhost": (("::1", 7001), dict(servers={"a": "localhost:7001"})),
        "health_port": (ONE, dict(health='{ port = 7002; interval = "20ms"; }')),
    }[kind]
    node.application(("127.0.0.1", 7002))
    node.start(**settings)
    client = node.send_and_wait()
    if kind == "health_port":
        node.wait_count("app/a: ", node.checks() + 15)
    assert not node.count(ENDS)
    application = node.application(address)
    assert status_of(client) == 200
    assert application.paths.count("/") == 1
    assert not node.count("clients are refused")


def test_requests_reach_only_a_server_that_has_passed_its_check(node):
    node.start(health=HTTP, servers={"old": "127.0.0.3:7001"})
    first, second = node.application(ONE), node.application(TWO)
    first.is_quick.clear()
    second.is_quick.clear()
    client = node.send_and_wait()
    node.reload(health=HTTP, servers={"a": "127.0.0.1:7001", "b": "127.0.0.2:7001"})
    wait_until(lambda: first.paths and second.paths, what="the checks")
    second.is_quick.set()
    assert [status_of(c) for c in (client, send(), send())] == [200] * 3
    assert "/" not in first.paths and len(first.paths) <= 2
    first.is_quick.set()
    wait_until(lambda: status_of(send()) == 200 and "/" in first.paths, what="the other server's return")


@pytest.mark.parametrize("state", ["drain", "maint"])
def test_last_server_is_taken_out_and_restarted(node, state):
    application = node.application()
    node.start(health=HTTP)
    assert status_of(send()) == 200 and not node.count(BEGINS)
    node.lb.ask(f"set server app/a state {state}")
    client = node.send_and_wait()
    application.status, application.paths = 503, []
    node.lb.ask("set server app/a state ready")
    wait_until(lambda: len(application.paths) >= 3, what="failed tests")
    application.status = 200
    assert status_of(client) == 200


def test_slow_check_or_bad_request_begins_no_wait(node):
    application = node.application()
    application.is_quick.clear()
    node.start(health=HTTP.replace("20s", "500ms"))
    node.wait_count("app/a is DOWN: HTTP response timeout")
    assert [status_of(send(path)) for path in ("/crash", "/")] == [502, 200]
    assert not node.count(BEGINS) and application.paths.count("/health") <= 2, "only the crash adds a check"


def test_server_that_never_refused_a_connect_may_be_slow(node):
    application = node.application(status=500)
    node.start(health='{ type = "http"; path = "/health"; interval = "100ms"; timeout = "500ms"; }')
    node.wait_count(BEGINS)
    application.is_quick.clear()
    assert status_of(send()) == 500


@contextlib.contextmanager
def full_backlog(node, family, address):
    with inside(node.machine):
        listener, filler = socket.socket(family), socket.socket(family)
    with listener, filler:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(address)
        listener.listen(0)
        filler.connect(address)
        yield


def test_full_unix_backlog_begins_no_wait(node, tmp_path):
    with full_backlog(node, socket.AF_UNIX, str(tmp_path / "s")):
        node.start(servers={"a": f"unix:{tmp_path}/s"})
        node.wait_count("app has no server left: trying all")
        assert not node.count(BEGINS)


def test_wait_ends_without_a_syn_retransmission(node):
    with full_backlog(node, socket.AF_INET, ONE):
        node.start(health='{ interval = "1h"; timeout = "300ms"; }')
        node.wait_count(BEGINS)
        client = node.send_and_wait()
    node.application()
    started = time.monotonic()
    assert status_of(client) == 200
    assert_within(time.monotonic() - started, 0.5 * SLOW, "the release")


@pytest.mark.skipif(not shutil.which("dnsmasq"), reason="needs dnsmasq (dnsmasq-base)")
def test_name_is_looked_up_while_requests_wait(node):
    dns = Dnsmasq(node.site, "balancer", app=[ONE[0]])
    node.start(servers={"a": "app.test:7001"},
               more='dns = { nameservers = ["127.0.0.1:5353"]; min_ttl = "5m"; max_ttl = "5m"; };')
    client = node.send_and_wait()
    node.application(TWO)
    dns.set(app=[TWO[0]])
    assert status_of(client) == 200


def test_only_a_response_renews_the_wait(node):
    settings = dict(wait="500ms", health='{ interval = "50ms"; timeout = "20s"; }')
    node.start(**settings)
    node.wait_count(EXPIRES)
    node.reload(servers={"b": "127.0.0.1:7001"}, **settings)
    with ThreadedServer(ONE, http.server.BaseHTTPRequestHandler, machine=node.machine):
        node.wait_count(ENDS)
    node.wait_count(EXPIRES, 2)
    assert status_of(send()) == 503 and node.count(BEGINS) == 1
    with node.application():
        node.wait_count(ENDS, 2)
        assert status_of(send()) == 200
    node.wait_count(BEGINS, 2)


def test_crash_loop_that_serves_every_request_raises_the_alert(node):
    node.site.others.append(CallbackServer(node.machine, "127.0.0.1", 7009, lambda *_: (200, {}, b"")))
    node.start(health=OFF, more="""alerts = { down_for = "2s";
        targets = ( { type = "webhook"; url = "http://127.0.0.1:7009/"; } ); };""")

    def crash():
        client = node.send_and_wait(node.count(BEGINS) + 1)
        time.sleep(1.1)
        with node.application():
            assert status_of(client) == 200
            time.sleep(1.1)  # the alerts see it as up
        return node.count("firing: backend app is down")

    assert any(crash() for _ in range(8))


def test_stop_ends_the_wait(node):
    node.start()
    client = node.send_and_wait()
    node.lb.send(signal.SIGTERM)
    assert status_of(client) == 503
    assert node.lb.exit_status() == 0


def test_old_process_serves_its_waiting_request(node):
    node.start(health=OFF)
    process = Upgraded(None, node.lb)
    try:
        before = node.send_and_wait()
        process.upgrade()
        after = node.send_and_wait()
        node.application()
        assert [status_of(before), status_of(after)] == [200, 200]
        assert node.count(BEGINS) == 1, "the new process continues the outage"
    finally:
        process.end()


def test_expired_wait_without_checks_is_a_problem(node):
    node.start(health=OFF, wait="200ms")
    assert status_of(send()) == 502
    wait_until(lambda: "restart_wait has expired" in node.lb.ask("show problems"), what="backend_down")


def test_ejected_server_with_slow_start_gets_the_waiting_request(node):
    with node.application(ONE, 503), node.application(TWO):
        node.start(servers={"a": '127.0.0.1:7001"; slow_start = "5m', "b": "127.0.0.2:7001"})
        wait_until(lambda: status_of(send()) and node.count("app/a is ejected"), 30, "the ejection")
    client = node.send_and_wait()
    node.application(ONE)
    assert status_of(client) == 200
