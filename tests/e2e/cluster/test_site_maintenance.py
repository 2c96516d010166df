"""`aegisctl maint HOST` answers a host's requests with a maintenance page on every node."""

import json
import signal
import subprocess

import pytest

from harness import release
from harness.actors import AEGISCTL
from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import A, B, C, Handler, forward_labs, route, routes

VERSIONS = (1, 2, 3) if h3_lab.is_built_in() else (1, 2)


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def ctl(node, *words):
    return subprocess.run([AEGISCTL, "-s", str(node.folder / "aegislb.sock"), *words], capture_output=True, text=True,
                          timeout=60 * SLOW)


def change(node, *words):
    result = ctl(node, *words)
    assert result.returncode == 0, result.stderr
    return result.stdout


def problems(node, kind):
    listed = json.loads(node.ask("show problems json"))["problems"]
    return {problem["subject"]: problem["text"] for problem in listed if problem["kind"] == kind}


def shows_page(lab, host=A, **options):
    reply = lab.get(host, **options)
    return reply.status == 503 and b"maintenance" in reply.content


def await_page(lab, host, *nodes):
    for node in nodes:
        wait_until(lambda: shows_page(lab, host, address=node.address), 30, f"the page on {node.name}")


def await_service(lab, host, *nodes):
    for node in nodes:
        wait_until(lambda: lab.get(host, address=node.address).status == 200, 30, f"{host} on {node.name}")


def test_every_node_shows_the_page_until_ready(labs):
    lab = labs().start()
    first, second = lab.nodes
    with lab.connect(A, 2) as kept:
        assert kept.ask().status == 200
        assert change(second, "maint", f"https://{A.upper()}/") == ""
        await_page(lab, A, first, second)
        assert kept.ask().status == 503
    seen = sum(len(application.requests) for application in lab.applications.values())
    for version in VERSIONS:
        reply = lab.get(A, "/any/path", version)
        assert (reply.status, reply.headers["content-type"], reply.headers["cache-control"]) == (
            503, "text/html; charset=utf-8", "no-store")
        assert int(reply.headers["retry-after"]) >= 10
    assert shows_page(lab, body=b"a form") and shows_page(lab, headers=[("User-Agent", "aegislb/1")])
    assert sum(len(application.requests) for application in lab.applications.values()) == seen
    assert lab.get(B).status == 200
    wait_until(lambda: "cause=maintenance" in (first.folder / "access.log").read_text(), 20, "the access log")
    assert f"aegisctl ready {A}" in problems(first, "host_maintenance")[A]
    assert f"aegisctl ready {A}" in first.ask(f"diagnose {A}")
    assert "maintenance" not in first.ask(f"diagnose {B}")
    assert json.loads(first.ask("show problems json"))["critical"] == 0

    # A node without a server would forward the request.
    lab.stop_application(first, A)
    lab.await_serving(A, second)
    assert shows_page(lab) and lab.metric(first, "aegislb_forward_sent_total") == 0

    change(first, "ready", A)
    await_service(lab, A, first, second)
    assert not problems(second, "host_maintenance")


def test_maintenance_survives_reload_upgrade_and_restart(labs):
    lab = labs().start()
    first, second = lab.nodes
    second.end()
    change(first, "maint", A)
    first.reload(top="# changed")
    assert shows_page(lab, address=first.address)
    second.start()
    await_page(lab, A, second)

    for node in lab.nodes:
        node.end()
    second.start()
    assert shows_page(lab, address=second.address)

    # The first node has missed the end of the maintenance.
    change(second, "ready", A)
    first.start()
    await_service(lab, A, first, second)

    change(first, "maint", A)
    assert "rror" not in first.ask("upgrade", 60)
    pid = int(next(line for line in first.ask("show info").splitlines() if line.startswith("Pid:")).split()[1])
    try:
        assert pid != first.pid and shows_page(lab, address=first.address)
    finally:
        subprocess.run(["kill", f"-{signal.SIGKILL}", str(pid)], check=True)


@pytest.mark.parametrize("balancer", ["proxy protocol", "plain", "released"])
def test_two_tiers_keep_their_other_hosts(labs, balancer):
    """The balancer's health check asks for the host that is in maintenance."""
    lab = labs("tiers", routes=routes(A, B, route("*.rbnk.uk", to=C)))
    lab.balancer.template = lab.balancer.template.replace(
        'type = "none";', f'type = "https"; host = "{A}"; path = "/c?k=1"; interval = "200ms"; timeout = "20s";')
    if balancer != "proxy protocol":  # visitors then have the balancer's address, as its checks do
        lab.balancer.template = lab.balancer.template.replace('proxy_protocol = "v2";', "")
        for member in lab.members:
            member.changes.update(proxies="", quic="")
    if balancer == "released":
        lab.balancer.program = str(release.built_tree() / "aegislb")
    marks = {"0" * 32}

    class Logs(Handler):
        def do_GET(self):
            marks.update(self.headers.get_all("Aegislb-Check", []))
            self.serve()
    lab.start_application(lab.nodes[0], A, Logs)
    lab.start()
    change(lab.balancer, "maint", A)
    for node in lab.nodes:
        wait_until(lambda: problems(node, "host_maintenance"), 30, "the maintenance")
    for node in lab.nodes:
        requests = lab.applications[node.name, A].requests
        count = len(requests)
        wait_until(lambda: len(requests) > count + 4, 60, "more health checks")
    assert not problems(lab.balancer, "server_down")
    assert all(shows_page(lab) for _ in range(4)) and lab.get(B).status == 200
    assert all(shows_page(lab, headers=[("Aegislb-Check", mark)]) for mark in marks), "valid for the check alone"
    assert shows_page(lab, headers=[("User-Agent", "aegislb/1")])

    for node in lab.nodes:
        lab.stop_application(node, B)
    lab.await_serving(B)
    change(lab.balancer, "maint", B)
    change(lab.balancer, "maint", "*.rbnk.uk")
    for host in (B, "x.rbnk.uk"):
        wait_until(lambda: all(shows_page(lab, host) for _ in range(4)), 30, f"the page of {host}")
    assert "*.rbnk.uk" in ctl(lab.balancer, "ready", "x.rbnk.uk").stderr


def test_routes_and_arguments(labs):
    own_page = 'error_pages = ( { statuses = ["503"]; body = "back at noon"; } );'
    lab = labs(routes=routes(
        f'{{ host = ["{A}"]; path = "/health"; respond = {{ healthy_if = ["a"]; }}; }}',
        route(A, 'path = "/admin"; allow = ["192.0.2.0/24"];'),
        f'{{ host = ["{A}", "www.aegisagent.ai"]; backend = "a"; }}', route(B, own_page)),
        listeners=', { name = "pass"; bind = ["*:8443"]; routes = ( { sni = ["passed.test"]; backend = "c"; } ); }')
    lab.start()
    node = lab.nodes[0]
    assert "www.aegisagent.ai" in change(node, "maint", A)
    change(node, "maint", B)
    await_page(lab, A, node)
    assert [lab.get(A, "/health").status, lab.get(A, "/admin").status] == [200, 403]
    assert lab.get("www.aegisagent.ai").status == 200
    wait_until(lambda: lab.get(B).content == b"back at noon", 30, "the operator's page")

    for words, error in [(["maint", "a.aegisagent.io"], f'did you mean "{A}"'),
                         (["maint", "passed.test"], "passed through"),
                         (["maint", f"https://{A}/path"], "whole host"), (["maint", A, "local"], "every node"),
                         (["ready", "nothing.test"], "No HTTP route"), (["maint", "a..b"], "not a host name"),
                         (["maint", f"{A}/api"], "whole host"), (["maint", "c"], "c/local")]:
        result = ctl(node, *words)
        assert result.returncode != 0 and error in result.stderr, (words, result.stderr)
    assert set(problems(node, "host_maintenance")) == {A, B}
    assert "in maintenance" in node.ask(f"explain {A}") and "in maintenance" not in node.ask(f"explain {A}/health")

    change(node, "maint", "c/local")
    assert "c/local" in problems(node, "server_disabled")
    change(node, "ready", "c/local")
    assert not problems(node, "server_disabled")
