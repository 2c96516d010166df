"""What the operator of a pair hears when a site fails, restarts, or has its containers on only one node."""

import json
import os
import re
import signal
import subprocess
import time

import pytest

from harness import release
from harness.actors import AEGISCTL
from harness.lab import ip, wait_until
from harness.labs.cluster.forward_lab import (A, B, CHECKED, CLIENT, PORTS, Handler, applications, forward_labs, route,
                                              routes)
from harness.labs.discovery_lab import router
from harness.peers import api_mocks
from harness.peers.docker_mock import Docker

OTHER_CLIENT = "10.10.10.51"


class Breakable(Handler):
    """Fails on the paths that start with one of server.broken."""

    def do_GET(self):
        if not self.path.startswith(getattr(self.server, "broken", ())):
            return self.serve()
        self.send_response(503 if self.server.error_headers else 500)
        for header in self.server.error_headers:
            self.send_header(*header)
        self.send_header("Content-Length", 0)
        self.end_headers()


@pytest.fixture
def pair(towns, authority):
    """Makes a pair with a webhook. Its first node owns the VIP."""
    def make(**options):
        lab = make_lab("pair", **options)
        lab.hook = api_mocks.Api(api_mocks.webhook, CLIENT)
        hooks.append(lab.hook)
        for node in lab.nodes:
            node.changes["top"] = f"""alerts = {{ down_for = "2s"; up_for = "2s";
                targets = ( {{ type = "webhook"; url = "{lab.hook.url}/hook/{api_mocks.TOKEN}"; }} ); }};"""
            for host in (A, B):
                lab.start_application(node, host, Breakable)
        return lab

    hooks = []
    with forward_labs(towns, authority) as make_lab:
        yield make
    for hook in hooks:
        hook.end()


def set_broken(lab, host, *paths, nodes=None, headers=()):
    """With headers, the error is a 503."""
    for node in nodes or lab.nodes:
        lab.applications[node.name, host].error_headers = headers
        lab.applications[node.name, host].broken = paths


def alerts(lab, kind="backend_failing"):
    return [(r.body["status"], r.body["subject"]) for r in lab.hook.accepted if r.body["kind"] == kind]


def problems(node):
    return {p["kind"]: p for p in json.loads(node.ask("show problems json"))["problems"]}


def ctl(node, *words):
    return subprocess.run([AEGISCTL, "-s", node.socket, *words], capture_output=True, text=True)


def check(node, *words):
    return ctl(node, "diagnose", "--check", *words)


def repeat(visit, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        visit()
        time.sleep(0.05)


def visit_until(visit, condition, what):
    wait_until(lambda: [visit(), condition()][1], 30, what)


def test_a_failing_site_raises_one_alert_and_fails_the_check_on_the_standby(pair, request):
    lab = pair().start()
    owner, standby = lab.nodes
    assert check(standby).returncode == 0
    set_broken(lab, A, "/")
    set_broken(lab, B, "/odd")

    def visit():
        lab.get(A)
        assert lab.get(B, "/odd").status == 500  # one client, and not on "/"

    visit_until(visit, lambda: alerts(lab), "the alert")
    for words in ([], [A]):
        result = check(standby, *words)
        assert result.returncode == 2 and f"{A}: requests keep failing on {owner.name}" in result.stdout, result.stdout
    summary = next(r.body["summary"] for r in lab.hook.accepted if r.body["kind"] == "backend_failing")
    assert "with 500" in summary and f"diagnose {A}" in summary

    successor = int(re.search(r"Process (\d+) has taken over", owner.ask("upgrade"))[1])
    request.addfinalizer(lambda: os.kill(successor, signal.SIGKILL))
    repeat(visit, 9)
    assert alerts(lab) == [("firing", "a")]

    set_broken(lab, A)
    visit_until(visit, lambda: len(alerts(lab)) > 1, "the recovery")
    assert alerts(lab) == [("firing", "a"), ("resolved", "a")]
    assert [r.body["kind"] for r in lab.hook.accepted if "a" in r.body["subject"].replace("/", " ").split()] == [
        "backend_failing"] * 2
    assert check(standby).returncode == 0


def test_two_clients_raise_the_alert_on_any_path_and_it_ends_with_the_broken_node(pair):
    lab = pair(applications=applications(CHECKED + "outlier_detection = false;")).start()
    owner, standby = lab.nodes
    set_broken(lab, A, "/api", nodes=[owner])
    ip(f"address add {OTHER_CLIENT}/24 dev eth0")
    visit_until(lambda: [lab.get(A, "/api", source=source) for source in (CLIENT, OTHER_CLIENT)],
                lambda: alerts(lab), "the alert")
    owner.kill()
    wait_until(lambda: ("resolved", "a") in alerts(lab), 40, "the recovery")


def test_a_backend_that_is_down_and_maintenance_raise_no_second_alert(pair):
    lab = pair().start()
    for node in lab.nodes:
        lab.stop_application(node, A)
    assert ctl(lab.nodes[0], "maint", B).returncode == 0

    def visit():
        assert lab.get(A).status >= 500 and lab.get(B).status == 503

    wait_until(lambda: lab.get(B).status == 503, 10, "the maintenance")
    visit_until(visit, lambda: alerts(lab, "backend_down"), "the alert")
    repeat(visit, 5)
    for node in lab.nodes:
        lab.start_application(node, A)
    visit_until(lambda: lab.get(A), lambda: "resolved" in dict(alerts(lab, "backend_down")), "the recovery")
    assert not alerts(lab)


def test_a_503_with_retry_after_is_maintenance_and_raises_no_alert(pair):
    lab = pair().start()
    set_broken(lab, A, "/", headers=[("Retry-After", "600")])
    set_broken(lab, B, "/", headers=[("Cache-Control", "no-store")])

    def visit():
        assert lab.get(A).status == 503 and lab.get(B).status == 503

    visit_until(visit, lambda: alerts(lab), "the alert")
    repeat(visit, 4)
    assert alerts(lab) == [("firing", "b")]


def test_a_path_that_only_a_stopped_node_has_does_not_count_for_the_rest_of_its_host(pair):
    lab = pair(routes=routes(A))
    lab.nodes[1].changes["routes"] = routes(A, route(A, 'path = "/api";', B))
    lab.start().nodes[1].end()
    ip(f"address add {OTHER_CLIENT}/24 dev eth0")
    repeat(lambda: [lab.get(A, "/api", source=source) for source in (CLIENT, OTHER_CLIENT)], 8)
    assert lab.get(A, "/api").status == 503 and "backend_failing" not in problems(lab.nodes[0])


def test_a_failing_login_service_is_one_alert_for_all_its_sites(pair):
    login = f'forward_auth = {{ url = "http://127.0.0.1:{PORTS[B]}/auth"; }};'
    lab = pair(routes=routes(route(A, login), route(B, login + 'match = { client = ["10.0.0.0/8"]; };', to=A), B))
    lab.start()
    set_broken(lab, B, "/auth")
    visit_until(lambda: (lab.get(A), lab.get(B)), lambda: alerts(lab), "the alert")
    repeat(lambda: (lab.get(A), lab.get(B)), 2)
    assert len(alerts(lab)) == 1 and "auth_unavailable" in problems(lab.nodes[0])["backend_failing"]["text"]


@pytest.mark.long
def test_a_monitor_that_asks_once_a_minute_raises_the_alert_with_the_default_delay(pair):
    lab = pair()
    for node in lab.nodes:
        node.changes["top"] = node.changes["top"].replace('down_for = "2s"; up_for = "2s";', "")
    lab.start()
    set_broken(lab, A, "/")
    for pause in (60, 60, 0):
        assert not alerts(lab) and lab.get(A).status == 500
        time.sleep(pause)
    wait_until(lambda: alerts(lab), 10, "the alert")


@pytest.mark.long
def test_the_latest_release_delivers_the_alert_and_does_not_end_it(pair):
    lab = pair()
    owner, standby = lab.nodes
    standby.program, owner.changes["top"] = str(release.built_tree() / "aegislb"), ""
    lab.start()
    set_broken(lab, A, "/")
    visit_until(lambda: lab.get(A), lambda: alerts(lab), "the alert")
    repeat(lambda: lab.get(A), 5)
    assert alerts(lab) == [("firing", "a")] and "backend_failing" in problems(standby)
    set_broken(lab, A)
    visit_until(lambda: lab.get(A), lambda: alerts(lab) == [("firing", "a"), ("resolved", "a")], "the recovery")


# --- events ---

def wait_event(node, text):
    wait_until(lambda: text in node.ask("show events"), 30, f'the event "{text}"')


def add_discovery(lab, folder, keys=""):
    for node in lab.nodes:
        node.changes["top"] += f"""dns = {{ nameservers = ["127.0.0.1:9"]; }}; discovery = {{ docker = {{
            socket = "{folder}/{node.name}.sock"; entrypoint = "web"; entrypoint_tls = true; {keys} }}; }};"""


@pytest.mark.parametrize("wait", ['restart_wait = "2s";', ""])
def test_events_say_that_the_other_node_serves_the_visitors(pair, wait):
    lab = pair(applications=applications(CHECKED + wait)).start()
    owner, standby = lab.nodes
    lab.stop_application(owner, A)
    assert lab.get().result == standby.name
    wait_event(owner, f"a has no server left: HTTP requests go to {standby.name}")
    if wait:
        wait_event(owner, f"a has no ready server: HTTP requests go to {standby.name}")
        wait_event(owner, f"a has no ready server after restart_wait: HTTP requests go to {standby.name}")
    assert not [text for text in ("requests wait", "not recovered", "trying all") if text in owner.ask("show events")]
    lab.stop_application(standby, A)
    wait_event(owner, "a has not recovered within restart_wait" if wait else "a has no server left: trying all")


def test_events_say_that_the_other_node_serves_the_visitors_of_a_container(pair, tmp_path):
    lab = pair(routes=routes(B))
    owner, standby = lab.nodes
    add_discovery(lab, tmp_path, 'restart_wait = "5m";')
    engines = [Docker(tmp_path / f"{node.name}.sock") for node in lab.nodes]
    for engine in engines:
        engine.come("api", PORTS[A], **router("api", f"Host(`{A}`)"))
    lab.start().await_serving(A, *lab.nodes)
    before = owner.ask("show events").count("requests wait")
    engines[0].go("api")
    wait_event(owner, f"docker:api has no ready server: HTTP requests go to {standby.name}")
    assert lab.get().result == standby.name and owner.ask("show events").count("requests wait") == before
    engines[1].go("api")
    wait_until(lambda: owner.ask("show events").count("requests wait") > before, 30, "the event of the wait")


# --- a node without Docker ---

@pytest.mark.parametrize("site", [f'{{ host = ["{B}"]; backend = "docker:api"; }}', B], ids=["named", "labels"])
def test_a_node_without_docker_is_critical_only_if_visitors_are_affected(pair, tmp_path, site):
    lab = pair(routes=routes(site))
    bare, home = lab.nodes
    add_discovery(lab, tmp_path)
    engine = Docker(tmp_path / f"{home.name}.sock")
    engine.come("api", PORTS[A], **router("api", f"Host(`{A}`)"))
    lab.start()
    for host in [A] if site == B else [A, B]:
        wait_until(lambda: lab.get(host).result == home.name, 30, host)
    assert problems(bare)["discovery_failed"]["severity"] == "notice"
    for words in ([], [A], [B]):
        result = check(bare, *words)
        assert result.returncode == 0, result.stdout
    repeat(lambda: lab.get(B), 8)  # a node sends nothing in its first 5 s
    assert not json.loads(bare.ask("show alerts json"))["firing"]
    home.kill()
    wait_until(lambda: problems(bare)["discovery_failed"]["severity"] == "critical", 30, "the fault")


def test_it_is_a_fault_if_no_node_reaches_docker(pair, tmp_path):
    lab = pair(routes=routes(B))
    add_discovery(lab, tmp_path)
    for node in lab.start().nodes:
        assert problems(node)["discovery_failed"]["severity"] == "critical" and check(node).returncode == 2
