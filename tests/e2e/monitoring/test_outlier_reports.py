"""Ejected and hung servers in the status, the problems, the alerts, the metrics and the dashboard."""

import contextlib
import json
import re
import socket
import threading
import time

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import dashboard_lab
from harness.labs.monitoring_lab import SETTINGS, ctl, faults, show, upgraded
from harness.peers import api_mocks
from harness.peers.status_clients import ask
from harness.peers.threaded_server import CallbackServer
from harness.town import genkey
from harness.wire import read_all


class Shop:
    """A cluster of one node. Its server "a" returns `status`, and hangs while `running` is clear."""

    def __init__(self, site, stack):
        self.site, self.status, self.running = site, 200, threading.Event()
        self.running.set()
        self.hook = api_mocks.Api(api_mocks.webhook, "10.10.10.50")
        stack.callback(self.hook.end)
        for port, respond in (8001, self.respond), (8002, lambda *_: (200, {}, b"b")):
            stack.enter_context(CallbackServer(site.machine("balancer"), "127.0.0.1", port, respond))
        stack.callback(self.running.set)

    def respond(self, *_):
        self.running.wait()
        return self.status, {}, b"a"

    def start(self, *names):
        servers = ", ".join(f'{{ name = "{name}"; address = "127.0.0.1:{port}"; }}'
                            for port, name in enumerate(names, 8001))
        keys = self.site.folder / "cluster.key"
        keys.touch(0o600)
        keys.write_text(genkey())
        return self.site.start_balancer(**SETTINGS | dict(
            listeners=""", { name = "web"; mode = "http"; bind = ["*:8080"];
                routes = ( { host = ["shop.test"]; backend = "shop"; } ); }""",
            backend=f'}}, {{ name = "shop"; servers = ( {servers} );',
            more=f"""cluster = {{ name = "c"; bind = "{BALANCER}:7946"; keys = "{keys}"; }};
                alerts = {{ down_for = "1s"; up_for = "1s";
                targets = ( {{ type = "webhook"; url = "{self.hook.url}/hook/{api_mocks.TOKEN}"; }} ); }};"""))

    def alerts(self, kind):
        return [request.body for request in self.hook.accepted if request.body["kind"] == kind]


@pytest.fixture
def shop(site):
    with contextlib.ExitStack() as stack:
        yield Shop(site, stack)


def send():
    s = socket.create_connection((BALANCER, 8080), 20 * SLOW)
    s.sendall(b"GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n")
    return s


def visit_until(condition, what):
    def visit():
        with send() as s:
            read_all(s)
        return condition()
    wait_until(visit, 90, what)


def metric(name, labels=""):
    return int(re.search(rf'^aegislb_server_{name}{{backend="shop",server="a"{labels}}} (\d+)$',
                         ask("/metrics")[2], re.M)[1])


def await_state(state):
    """This takes up to a minute, so it polls slowly. Clock.skip() would restart the silence, as a stall does."""
    wait_until(lambda: metric(state) or time.sleep(0.5), 100, f"the server to be {state}")


def health(node):
    return next(entry for entry in json.loads(ctl(node, "--json", "status").stdout)["health"] if entry["server"] == "a")


def expect_everywhere(shop, node, state, cause):
    outlier = health(node)["outlier"]
    assert (outlier["state"], outlier["cause"]) == (state, cause) and outlier["evidence"]
    evidence = re.sub(r"\d+", r"\\d+", re.escape(outlier["evidence"]))
    assert [p["kind"] for p in show(node, "problems")["problems"] if p["subject"] == "shop/a"] == [f"server_{state}"]
    screen = ctl(node).stdout
    assert re.search(rf"^  a +127.0.0.1:8001 +UP \({state}\) ", screen, re.M), screen
    assert re.search(rf"{state} on lb-01: {evidence}; check the service's log", screen), screen
    assert re.search(rf"^  {state} since .*: {evidence}$", node.ask("show health"), re.M)
    assert f"shop/a is {state}: " in node.ask("show events")
    assert (node.stat("a", "status", "shop"), metric("up"), metric("usable")) == ("UP", 1, 1)
    assert (metric("ejected"), metric("hung")) == (state == "ejected", state == "hung")
    check = ctl(node, "diagnose", "--check", "shop.test")
    assert check.returncode == 2 and check.stdout.count(f"shop/a is {state}") == 1, check.stdout
    wait_until(lambda: shop.alerts(f"server_{state}"), 30, "the alert")
    assert shop.alerts(f"server_{state}")[0]["subject"] == "shop/a on lb-01"


def test_an_ejection_is_reported_until_the_server_is_back(shop):
    node = shop.start("a", "b")
    visit_until(lambda: metric("sessions_total") > 5, "healthy requests")
    assert not faults(node) and health(node)["outlier"] is None and "ABANDONED" not in ctl(node).stdout
    shop.status = 500
    visit_until(lambda: metric("ejected"), "the ejection")
    expect_everywhere(shop, node, "ejected", "errors")

    shop.status = 200
    visit_until(lambda: "returning with" in node.ask("show health"), "the trials")
    shop.status = 500
    visit_until(lambda: metric("ejected") and "returning with" not in node.ask("show health"), "a failed trial")
    shop.status = 200
    visit_until(lambda: len(shop.alerts("server_ejected")) > 1, "the recovery")
    assert [alert["status"] for alert in shop.alerts("server_ejected")] == ["firing", "resolved"]
    assert "shop/a is back in service" in node.ask("show events")

    ejections = metric("ejections_total", ',cause="errors"')
    with upgraded(node):
        assert node.exit_status() == 0
        visit_until(lambda: True, "a request")
        assert metric("ejections_total", ',cause="errors"') == ejections > 0


def test_a_hung_server_without_sibling_and_its_abandoned_requests(shop):
    node = shop.start("a")
    visit_until(lambda: metric("sessions_total") > 5, "healthy requests")
    shop.running.clear()
    with send(), send(), send():
        await_state("hung")
    wait_until(lambda: metric("abandoned_total") == 3, 20, "the abandoned requests")
    assert health(node)["abandoned"] == 3 and node.stat("a", "eresp", "shop") == "0"
    assert re.search(r"ABANDONED\nshop .* ms +3\n  a .* ms +3\n", ctl(node).stdout)
    assert list(faults(node)) == ["server_hung"]
    assert "3 abandoned by clients" in node.ask("show responses")
    expect_everywhere(shop, node, "hung", "silent")
    shop.running.set()
    visit_until(lambda: shop.alerts("server_hung")[-1]["status"] == "resolved", "the recovery")


@pytest.mark.parametrize("servers, state, tone", [("ab", "ejected", "warn"), ("a", "hung", "bad")])
def test_the_dashboard_shows_a_silent_server(shop, tmp_path, servers, state, tone):
    shop.start(*servers)
    visit_until(lambda: metric("sessions_total") > 5, "healthy requests")
    shop.running.clear()
    with send(), send():
        time.sleep(2)
    await_state(state)
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open()
        browser.wait(f'.edge-{tone}[data-key="backend shop"]', f"a {state}")
        browser.wait(f'.edge-{tone}[data-key="host shop.test"]', f"1 server {state}")
        browser.open(dashboard_lab.URL + "#servers")
        browser.wait('[aria-label="Ejected and hung servers"]', "no response")
        browser.wait(f'[aria-label="Servers"] .pill.{tone}', state)
        assert browser.errors() == []
