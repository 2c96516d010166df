"""Any node lists and diagnoses the failures of the whole cluster."""

import json

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs.cluster.forward_lab import A, B, C, CLIENT, Handler, applications, forward_labs, route, routes
from harness.labs.discovery_lab import HASH


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


class Closing(Handler):
    def handle(self):
        self.request.recv(65536)


def report_with(node, host, words, option="--check"):
    """A member that stalls is left out of one report."""
    return wait_until(lambda: words in (text := node.ask(f"diagnose {option} {host}")) and text, 30, words)


def test_a_site_that_was_added_only_on_the_standby(labs):
    lab = labs("pair", cluster="forward = false;")
    owner, standby = lab.nodes
    standby.changes["routes"] = routes(A, B, C)
    lab.start()
    report = report_with(owner, C, "only other nodes have a route for it, so clients that reach lb-01 fail")
    assert "faults: 0" not in report
    report_with(standby, C, "fix: add the site on lb-01 too", option="")
    assert lab.get(C).status == 404

    owner.reload(routes=routes(A, B, C))
    lab.settle()
    assert lab.get(C).status == 200
    for node in lab.nodes:
        report_with(node, C, "faults: 0")


def test_the_balancer_knows_the_failures_of_the_backend_nodes(labs):
    def failures(host=""):
        return json.loads(lab.balancer.ask(f"show failures {host} json"))

    lab = labs("tiers")
    first, second = lab.nodes
    first.changes["routes"], second.changes["routes"] = routes(A), routes(B)
    lab.start_application(second, B, Closing)
    lab.start()
    assert lab.get(A, host=B, body=b"x").status == 502  # forwarded by the first node
    [failure] = wait_until(lambda: failures(B)["failures"], 30, "the failure")
    assert (failure["node"], failure["cause"], failure["count"], failure["client"]) == (
        second.name, "server_reset", 1, "10.10.10.50")
    for node in lab.balancer, first, second:
        assert "faults: 0" in report_with(node, B, f"got 502 (server_reset) on {second.name}")
    assert {lab.get(B, body=b"x").status for _ in range(4)} == {502}
    assert "faults: 0" not in report_with(lab.balancer, B, f"5 requests got 502 (server_reset) on {second.name}")

    names = {f"{'long' * 12}-{i}.aegisagent.ai" for i in range(25)}  # more than one datagram holds
    assert {lab.get(name).status for name in names} == {404}
    wait_until(lambda: names <= {f["host"] for f in failures()["failures"]}, 30, "all failures")


@pytest.mark.parametrize("released", [None, "lb-01", "lb-02"])
def test_a_refused_preflight_is_listed_on_every_member(labs, released):
    def keys(node):
        report = json.loads(node.ask("show failures json"))
        return None if report["missing"] else [failure["key"] for failure in report["failures"]]

    lab = labs("pair", quic="", routes=routes(route(A, 'cors = { origins = ["https://app.example"]; };'), B))
    first, other = lab.nodes
    if released:
        lab.town.nodes[released].program = str(release.built_tree() / "aegislb")
    lab.start()
    with lab.connect_to(first, A) as connection:
        asked = [("Origin", "https://app.example"), ("Access-Control-Request-Method", "PUT")]
        assert connection.ask_1("OPTIONS", A, "/", None, asked).status == 200
    wait_until(lambda: keys(first) == ["cors.methods"], 30, "the preflight")
    wait_until(lambda: keys(other) == ["cors.methods"], 30, "the other node's list")


@pytest.mark.parametrize("layout", ["pair", "tiers"])
def test_another_nodes_allow_refuses_the_test_request(labs, layout):
    def refused():
        last.ask(f"diagnose --check {B}")  # collects the workers' pending failures
        return [(f["client"], f["count"]) for f in json.loads(last.ask(f"show failures {A} json"))["failures"]
                if f["cause"] == "source_refused"]

    lab = labs(layout, routes=routes(route(A, 'allow = ["10.10.10.99"];'), B))
    first, last = lab.members[0], lab.nodes[1]
    lab.start()
    lab.stop_application(lab.nodes[0], A)
    lab.await_serving(A, last)
    report = report_with(first, A, "through another node, where allow or deny may refuse", option="")
    assert "from the application" not in report and refused() == []
    assert lab.get(A, headers=[("User-Agent", "aegislb-diagnose/1")]).status == 403
    assert wait_until(refused, 30, "the client's failure") == [(CLIENT, 1)]


def test_a_host_that_differs_between_nodes_is_a_finding(labs):
    lab = labs("pair")
    lab.nodes[1].changes["routes"] = routes(route(A, 'rewrite = { add_prefix = "/x"; };'), B)
    lab.start()
    assert "no problem found" not in report_with(lab.nodes[0], A, f"they differ in host {A}; compare")
    assert "; compare" not in report_with(lab.nodes[0], B, "they differ in")


def test_a_client_that_the_backend_nodes_deny_is_no_fault_of_the_balancer(labs):
    lab = labs("tiers", quic="")
    for node in lab.nodes:
        node.changes["listener"] = f'deny = ["{CLIENT}"];'
    lab.start()
    for _ in range(6):
        with pytest.raises(OSError):
            lab.get(A)
    assert "connect_failed" not in report_with(lab.balancer, A, "source_refused")
    assert "_errors" not in lab.balancer.ask("show problems json")


# --- a test request proves something only for its own listener and route ---

REDIRECT = f""", {{ name = "plain"; mode = "http"; bind = ["*:80"];
                   routes = ( {{ host = ["{A}"]; redirect = {{ scheme = "https"; }}; }} ); }}"""
UNCHECKED = applications('health = "off";')


def fail_on(lab, node, path="/"):
    """Sends requests until one has failed on this node."""
    def has_failed():
        assert lab.get(A, path).status in (502, 503)
        return any(f["node"] == node.name for f in json.loads(node.ask(f"show failures {A} json"))["failures"])
    wait_until(has_failed, 30, f"a failure on {node.name}")


def test_the_redirect_on_port_80_does_not_end_a_503(labs):
    lab = labs("tiers", quic="", listeners=REDIRECT, cluster="forward = false;")
    lab.start()
    for node in lab.nodes:
        lab.stop_application(node, A)
    for node in lab.nodes:
        wait_until(lambda: "a/local" in node.ask("show problems"), 30, "the health check")
    lab.settle()
    for node in lab.nodes:
        fail_on(lab, node)
    for member in lab.members:
        report = report_with(member, A, "got 503", option="")
        print(report)
        assert "works now" not in report and "2 of 2 nodes with a route cannot serve the name" in report
        assert "faults: 0" not in member.ask(f"diagnose --check {A}")

    for node in lab.nodes:
        lab.start_application(node, A)
    lab.await_serving(A, *lab.nodes)
    for member in lab.members:
        report_with(member, A, "the test request works now", option="")
        report_with(member, A, "faults: 0")


def test_a_page_that_works_does_not_end_the_502_of_another_route(labs):
    lab = labs("tiers", nodes=1, quic="", routes=routes(A, route(A, 'path = "/api";', to=B)), applications=UNCHECKED)
    lab.start()
    lab.stop_application(lab.nodes[0], B)
    fail_on(lab, lab.nodes[0], "/api")
    assert "works now" not in report_with(lab.balancer, A, "/api: 1 request got 502", option="")
    lab.start_application(lab.nodes[0], B)
    report_with(lab.balancer, f"{A}/api/users", "the test request works now", option="")


def test_a_request_for_a_password_does_not_end_a_502(labs):
    lab = labs("tiers", nodes=1, quic="", applications=UNCHECKED)
    [node] = lab.start().nodes
    lab.stop_application(node, A)
    fail_on(lab, node)
    node.reload(routes=routes(route(A, f'auth = {{ entries = ["ann:{HASH}"]; }};')))
    report = report_with(lab.balancer, A, "got 502", option="")
    assert "works now" not in report and "the test request now gets 401" in report
