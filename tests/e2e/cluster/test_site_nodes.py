"""`nodes` keeps a site's application on its machines. A copy on any other gets not even a connection."""

import contextlib
import http.client
import json
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.labs import dashboard_lab, h3_lab
from harness.labs.cluster.forward_lab import A, B, C, CHECKED, Reply, applications, forward_labs, route, routes
from harness.peers.docker_mock import Docker, container

ENVIRONMENT = {"running_as_root", "descriptors_low", "memory_lock_limit", "cluster", "certificate",
               "config_warning"}  # the lab defines backends that a test may not use
PAGE = 'error_pages = ( { statuses = [503]; body = "away"; } );'


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield lambda *arguments, **options: make(*arguments, **dict(quic="") | options)


def on(*names):
    return f"nodes = {json.dumps(names)};"


def problems(node):
    return [(p["kind"], p["text"]) for p in json.loads(node.ask("show problems json"))["problems"]
            if p["kind"] not in ENVIRONMENT and not p["kind"].startswith("member_")]


def await_only_problem(node, kind, text):
    def is_listed():
        print(found := problems(node))
        return len(found) == 1 and found[0][0] == kind and text in found[0][1]
    wait_until(is_listed, 30, f"{kind}: {text}")


def status_of(node, path):
    with contextlib.closing(http.client.HTTPConnection(node.address, 8081, timeout=10 * SLOW)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def backend_state(node):
    return next(row.split(",")[17] for row in node.ask("show stat").splitlines() if row.startswith("a,BACKEND,"))


def is_untouched(lab, node, host=A):
    return not lab.applications[node.name, host].sockets


@pytest.mark.parametrize("layout, name", [("pair", "lb-02"), ("tiers", "aegis-02")])
def test_one_copy_is_healthy_and_the_other_gets_nothing(labs, layout, name):
    health = f'{{ host = "{B}"; path = "/health"; respond = {{ healthy_if = ["a"]; }}; }}'
    lab = labs(layout, routes=routes(route(A, on(name) + PAGE), route(A, on(name) + 'path = "/api";'), B, health),
               applications=applications(CHECKED + 'sticky = { cookie = "s"; };')).start()
    other, home = lab.nodes
    cookie = [("Cookie", lab.get().headers["set-cookie"].split(";")[0])]
    assert {lab.get(version=v, body=b"x", headers=h).result for v in (1, 2) for h in ([], cookie)} == {name}
    assert lab.get(address=other.address).result == name
    assert lab.get(B, "/health", address=other.address).status == 200
    for node in lab.members:
        assert not problems(node) and status_of(node, "/health") == status_of(node, "/ready") == 200
        assert "faults: 0" in (report := node.ask(f"diagnose --check {A}")), report
        assert "cannot serve" not in node.ask(f"diagnose {A}")
        entry, = (entry for entry in node.services()["hosts"] if entry["host"] == A)
        assert [(row["node"], row["state"]) for row in entry["nodes"]] == [(name, "serving")]
    assert f"forward  to {name} (web), because nodes" in other.ask(f"explain {A}")
    assert f"forwards the requests to {name}" in other.ask(f"diagnose {A}")
    assert backend_state(other) == "UP" and lab.metric(other, 'aegislb_backend_servers_usable{backend="a"}') == 1
    assert "no server left" not in other.log()

    lab.stop_application(home, A)
    await_only_problem(other, "nodes_unavailable", f"{name}: it has no usable server")
    assert lab.get().content == lab.get(address=other.address).content == b"away"
    home.end()
    await_only_problem(other, "nodes_unavailable", f"{name}: it is down")
    assert {(reply.status, reply.content) for reply in (lab.get(body=b"x") for _ in range(12))} == {(503, b"away")}
    assert backend_state(other) == "DOWN" and lab.get(B, "/health").status == 503
    assert "faults: 0" not in other.ask(f"diagnose --check {A}")
    await_only_problem(other, "nodes_unavailable", name)
    other.end()
    other.start()
    assert lab.get(address=other.address).status == 503

    lab.start_application(home, A)
    home.start()
    wait_until(lambda: not problems(other) and lab.get(address=other.address).result == name, 30, "the return")
    assert is_untouched(lab, other)


def test_the_vip_stays_when_the_only_copy_stops(labs):
    lab = labs(routes=route(A, on("lb-01")), applications=applications().split(', { name = "b"')[0]).start()
    home, other = lab.nodes
    lab.stop_application(home, A)
    await_only_problem(other, "nodes_unavailable", "no usable server")
    assert lab.get().status == 503
    lab.start_application(home, A)
    wait_until(lambda: not problems(other), 30, "the recovery")
    assert lab.town.owners() == ["lb-01"] and is_untouched(lab, other)


def test_a_balancer_turns_to_the_error_page_after_a_crash(labs):
    lab = labs("tiers", routes=routes(route(A, on("aegis-02") + PAGE), B)).start()
    other, home = lab.nodes
    home.kill()
    wait_until(lambda: lab.metric(lab.balancer, 'aegislb_backend_servers_usable{backend="nodes"}') == 1, 30, "the loss")
    assert [lab.settle().get().content for _ in range(2)] == [b"away"] * 2 and is_untouched(lab, other)


def test_a_partition_does_not_turn_to_the_copy(labs):
    lab = labs(routes=routes(route(A, on("lb-02")), B)).start()
    other, home = lab.nodes
    assert lab.get().result == home.name
    lab.town.weather.cut((other.name, home.name), (home.name, other.name))
    assert lab.get(address=other.address).status == 503
    await_only_problem(other, "nodes_unavailable", "it is down")
    assert [lab.get(address=node.address).result for node in lab.nodes] == [503, home.name]
    assert is_untouched(lab, other)


def test_listed_nodes_stand_in_for_each_other(labs):
    split = f'{{ host = "{A}"; split = ( {{ backend = "a"; }}, {{ backend = "c"; }} ); {on("aegis-02", "aegis-03")} }}'
    lab = labs("tiers", nodes=3, routes=routes(split, B)).start()
    other, first, second = lab.nodes
    assert {lab.get().result for _ in range(6)} == {first.name, second.name}
    for host in (A, C):
        lab.stop_application(first, host)
    assert {lab.get(address=node.address).result for node in lab.members} == {second.name}
    assert not problems(other) and is_untouched(lab, other) and is_untouched(lab, other, C)


def test_paths_on_different_nodes_keep_their_guards(labs):
    limit = 'rate_limit = { requests = 2; per = "1h"; };'
    lab = labs(routes=routes(route(A, on("lb-01")), route(A, f'path = "/api"; {on("lb-02")} {limit}', B),
                             route(A, f'path = "/vpn"; {on("lb-02")} allow = ["100.64.0.0/10"];', B))).start()
    for node in lab.nodes:
        assert [lab.get(A, path, address=node.address).result for path in ("/", "/api", "/vpn")] == [
            "lb-01", "lb-02", 403]
        assert not problems(node) and "partly" not in node.ask("show services")
    assert lab.get(A, "/api").status == 429
    assert is_untouched(lab, lab.nodes[0], B) and is_untouched(lab, lab.nodes[1], A)


@pytest.mark.parametrize("kind", ["no list", "lists itself"])
def test_a_member_that_disagrees_gets_no_request(labs, kind):
    lab = labs(routes=routes(route(A, on("lb-01")), B))
    home, other = lab.nodes
    other.changes["routes"] = routes(route(A, on("lb-02") * (kind == "lists itself")), B)
    lab.start()
    await_only_problem(home, "nodes_differ", "lb-02")
    if kind == "no list":
        assert lab.get(address=other.address).result == "lb-01"
    lab.stop_application(home, A)
    assert [lab.get().status for _ in range(4)] == [503] * 4
    assert not lab.applications[other.name, A].requests


def test_a_backend_node_without_the_list_follows_the_others(labs):
    lab = labs("tiers")
    lab.nodes[0].changes["routes"] = routes(route(A, on("aegis-01")), B)
    lab.start()
    assert {lab.get().result for _ in range(6)} == {"aegis-01"}


def test_servers_from_commands_dns_and_forward_auth_stay_on_the_listed_node(labs):
    login = 'forward_auth = { url = "http://127.0.0.1:8001/login"; };'
    missing = f'{{ host = "{C}"; servers = ["/run/missing.sock", "localhost:8003"]; {on("lb-02")} }}'
    lab = labs(routes=routes(route(A, on("lb-02") + login), missing),
               applications=applications().split(', { name = "b"')[0]).start()
    other, home = lab.nodes
    assert lab.get().result == lab.get(C).result == "lb-02"
    assert "nodes" in other.ask("add server a/second 127.0.0.1:8001")
    assert "lb-02" in other.ask("set server a/local state drain")
    home.ask("add server a/second 127.0.0.1:8001; set server a/second state ready; set server a/local state drain")
    wait_until(lambda: "a/second" in other.ask("show services"), 30, "the new server")
    other.ask("reload")
    assert lab.settle().get().result == "lb-02" and not problems(other)
    assert json.loads(other.ask("show health json")) == [] and "DRAIN" in home.ask("show stat")
    home.end()
    assert lab.get().status == 503
    assert is_untouched(lab, other) and is_untouched(lab, other, C)


@pytest.mark.parametrize("backend", ["a", "docker:notes"])
def test_neither_a_container_nor_a_wildcard_stands_in(labs, tmp_path, request, backend):
    docker = Docker(tmp_path / "docker.sock", [container("notes", {
        "traefik.enable": "true", "traefik.http.routers.notes.rule": f"Host(`{A}`)",
        "traefik.http.routers.notes.tls": "true", "traefik.http.services.notes.loadbalancer.server.port": "8001"})])
    request.addfinalizer(docker.end)
    lab = labs(top=f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "web"; }}; }};', routes=routes(
        f'{{ host = "{A}"; backend = "{backend}"; {on("lb-02")} }}', route("*.aegisagent.ai", to=B))).start()
    other, home = lab.nodes
    for node in lab.nodes:
        wait_until(lambda: "notes" in node.ask("show discovery"), 30, "the container")
    wait_until(lambda: lab.get().result == home.name, 30, "the site")
    assert not problems(other)
    home.end()
    assert lab.get().status == 503
    assert not lab.applications[other.name, A].requests and not lab.applications[other.name, B].requests


def test_paths_inherit_the_nodes_or_have_their_own(labs):
    lab = labs(routes=route(A, on("lb-02") + f"""allow = ["100.64.0.0/10"]; paths = (
        {{ path = "/hook"; public = true; }}, {{ path = "/ping"; public = true; respond = {{ body = "pong"; }}; }},
        {{ path = "/lan"; public = true; allow = ["10.10.10.0/24"]; }}, {{ path = "/api"; backend = "c"; }},
        {{ path = "/here"; public = true; backend = "b"; {on("lb-01")} }} );""")).start()
    other, home = lab.nodes
    expected = {"/": 403, "/api": 403, "/hook": "lb-02", "/lan": "lb-02", "/ping": 200, "/here": "lb-01"}
    for node in lab.nodes:
        assert {path: lab.get(A, path, address=node.address).result for path in expected} == expected
        assert not problems(node) and ".nodes" not in node.log()
    home.end()
    await_only_problem(other, "nodes_unavailable", "lb-02: it is down")
    assert is_untouched(lab, other) and is_untouched(lab, other, C) and is_untouched(lab, home, B)


def test_secret_and_unusual_paths_are_forwarded_too(labs, monkeypatch):
    monkeypatch.setenv("HOOK", "/hook-123")
    lab = labs(routes=routes(route(A, on("lb-02") + 'allow = ["10.10.10.0/24"];'),
                             route(A, on("lb-02") + 'path = ${HOOK};'), route(B, on("lb-02")))).start()
    assert [lab.get(*url).result for url in ((A, "/"), (A, "/hook-123"), (B, "/a//../b"))] == ["lb-02"] * 3


def test_a_request_whose_tls_has_ended_at_a_trusted_proxy_is_forwarded(labs):
    lab = labs(routes=routes(route(A, on("lb-02") + 'allow = ["192.0.2.7"];')), listeners=""", {
        name = "http"; mode = "http"; bind = "*:80"; trusted_proxies = ["10.10.10.0/24"];
        client_address = "header:X-Forwarded-For"; routes = ( { redirect = { scheme = "https"; }; } ); }""").start()

    def get(visitor, scheme="https"):
        with contextlib.closing(http.client.HTTPConnection(lab.address, timeout=30 * SLOW)) as connection:
            connection.request("GET", "/", headers={"Host": A, "X-Forwarded-For": visitor, "X-Forwarded-Proto": scheme})
            response = connection.getresponse()
            return Reply(response.status, [], response.read()).result

    assert [get("192.0.2.7"), get("192.0.2.8"), get("192.0.2.7", "http"), get("192.0.2.7")] == [
        "lb-02", 403, 301, "lb-02"]
    lab.nodes[1].kill()
    assert get("192.0.2.7") == 503 and is_untouched(lab, lab.nodes[0])


def test_a_balancer_that_checks_the_site_keeps_the_unlisted_node(labs):
    lab = labs("tiers", routes=routes(route(A, on("aegis-02")), B))
    lab.balancer.template = lab.balancer.template.replace(
        'type = "none";', f'type = "https"; host = "{A}"; interval = "200ms"; timeout = "20s";')
    lab.start()
    wait_until(lambda: lab.balancer.ask("show stat").count("L7OK") == 2, 30, "two passed checks")
    assert is_untouched(lab, lab.nodes[0])


def test_guards_that_differ_are_one_problem(labs):
    lab = labs(routes=routes(route(A, on("lb-02") + 'allow = ["10.0.0.0/8"];'), B))
    other, home = lab.nodes
    other.changes["routes"] = routes(route(A, on("lb-02") + 'allow = ["10.10.0.0/16"];'), B)
    lab.start()
    await_only_problem(other, "nodes_unavailable", "lb-02: its access rules or limits differ")
    assert lab.get().status == 503 and is_untouched(lab, other)


def test_http3_is_forwarded(labs):
    if not h3_lab.is_built_in():
        pytest.skip("built without HTTP/3")
    lab = labs(routes=routes(route(A, on("lb-02")), B), quic="quic = true;").start()
    other, home = lab.nodes
    with lab.connect(version=3) as connection:
        assert connection.ask().result == home.name
        home.kill()
        assert connection.ask().status == 503
    assert is_untouched(lab, other)


def test_a_host_with_client_certificates_is_reported(labs, authority):
    lab = labs(routes=routes(route(A, on("lb-02")), route(B, on("lb-02"))), tls=f"""client_hosts = (
        {{ host = "{A}"; client_ca = "{authority.pem}"; client_auth = "optional"; }} );""").start()
    other, home = lab.nodes
    await_only_problem(other, "nodes_unavailable", "client certificate")
    assert "cannot forward the requests, because the host asks for a client certificate" in home.log()
    assert [lab.get().result, lab.get(address=home.address).result, lab.get(B).result] == [503, home.name, home.name]
    assert is_untouched(lab, other)


def test_the_dashboard_of_an_unlisted_node(labs, tmp_path):
    lab = labs(routes=routes(route(A, on("lb-02")), B)).start()
    other, home = lab.nodes
    assert f"web {A} -> a nodes lb-02\n" in other.ask("show routes")
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open(f"http://{other.address}:8081/")
        browser.wait("main", "forwarded to lb-02")
        browser.wait("main", "on 1 other node")
        home.end()
        browser.wait("#problems", "lb-02: it is down")
        assert browser.errors() == []


@pytest.mark.parametrize("keys, cluster, kind, text", [
    (on("lb-2"), "", "nodes_unavailable", "lb-2: no member has this name"),
    (on("lb-02", "lb-3"), "", "nodes_unknown", "lb-3"),
    (on("lb-02") + "forward = false;", "", "nodes_unavailable", "forward = false"),
    (on("lb-02"), "forward = false;", "nodes_unavailable", "cluster.forward"),
], ids=["typo", "second typo", "route", "cluster"])
def test_a_mistake_is_one_problem(labs, keys, cluster, kind, text):
    lab = labs(routes=routes(route(A, keys), B), cluster=cluster).start()
    await_only_problem(lab.nodes[0], kind, text)
    assert lab.get().result == ("lb-02" if kind == "nodes_unknown" else 503)
    assert is_untouched(lab, lab.nodes[0])


def check(tmp_path, entries, *arguments):
    (tmp_path / "a.conf").write_text(f"""node = "here"; backends = ( {{ name = "a"; servers = ["127.0.0.1:8001"]; }} );
        listeners = ( {{ mode = "http"; bind = "127.0.0.1:8000"; routes = ( {routes(*entries)} ); }} );""")
    return subprocess.run([AEGISLB, "-f", tmp_path / "a.conf", *arguments], text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)


HERE = route(A, on("here"))
CHECKS = {
    "itself": ([HERE], True, None),
    "order": ([route(A, on("here", "here")), route(B, on("here"), A)], True, None),
    "no cluster": ([route(A, on("there"))], True, 'this node is "here" and is in no cluster'),
    "empty": ([route(A, on())], False, "node names"),
    "no backend": ([A, f'{{ host = "{B}"; respond = {{ body = "b"; }}; {on("here")} }}'], True, "has no effect"),
    "shared backend": ([route(B, to=A), HERE], False, 'backend "a" is also used'),
    "shared by a path": ([route(A, on("here") + f'paths = ( {{ path = "/x"; {on("there")} }} );')], False, "also used"),
    "shared login": ([HERE, f'{{ host = "{B}"; servers = ["127.0.0.1:8002"]; '
                      'forward_auth = { url = "http://a/"; backend = "a"; }; }'], False, 'backend "a" is also used'),
    "shared address": ([HERE, f'{{ host = "{B}"; servers = ["127.0.0.1:8001"]; }}'], True, "also has the server"),
    "condition": ([route(A, on("here") + 'match = { up = { backend = "a"; }; };')], True, "no server up"),
}


@pytest.mark.parametrize("name", CHECKS)
def test_the_check(tmp_path, name):
    entries, is_valid, text = CHECKS[name]
    done = check(tmp_path, entries, "-c")
    assert (done.returncode == 0) == is_valid, done.stdout
    assert text in done.stdout if text else ".nodes" not in done.stdout


def test_explain_names_the_nodes(tmp_path):
    assert "  nodes    here\n" in check(tmp_path, [HERE], "--explain", A).stdout
    assert "x, y, and not this node (here)" in check(tmp_path, [route(A, on("x", "y"))], "--explain", A).stdout
