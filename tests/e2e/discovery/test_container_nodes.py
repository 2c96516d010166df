"""Containers in a cluster: the labels aegislb.nodes and aegislb.spread, and stopped services. Docker is a mock."""

import json

import pytest

from harness.lab import inside, ip, wait_until
from harness.labs.cluster.forward_lab import A, B, C, PORTS, forward_labs, route, routes
from harness.labs.discovery_lab import login, router
from harness.peers.docker_mock import Docker

ENVIRONMENT = {"running_as_root", "descriptors_low", "memory_lock_limit", "cluster", "certificate"}
HOST, ADMIN, API = f"Host(`{A}`)", f"Host(`{A}`) && PathPrefix(`/admin`)", f"Host(`{A}`) && PathPrefix(`/api`)"
layouts = pytest.mark.parametrize("layout", ["pair", "tiers"])


@pytest.fixture
def labs(towns, authority, tmp_path):
    def start(layout="pair", file=C):
        lab = make(layout, quic="", routes=routes(file))
        for node in lab.nodes:
            node.engine = Docker(tmp_path / f"{node.name}.sock")
            node.changes["top"] = f"""dns = {{ nameservers = ["127.0.0.1:9"]; }}; discovery = {{ docker = {{
                socket = "{node.engine.path}"; entrypoint = "web"; entrypoint_tls = true; }}; }};"""
        return lab.start()

    with forward_labs(towns, authority) as make:
        yield start


def run(node, name, labels, application=A, nodes=None):
    node.engine.come(name, PORTS[application], others={} if nodes is None else {"aegislb.nodes": nodes}, **labels)
    wait_until(lambda: f"docker:{name}" in node.ask("show backend") or f"{name}:" in node.ask("show discovery"),
               what=name)


def stop(node, name):
    node.engine.crash(name)
    wait_until(lambda: "closed: no container" in node.ask("show discovery"), what="the next list")


def problems(node):
    return {p["kind"]: p["text"] for p in json.loads(node.ask("show problems json"))["problems"]
            if p["kind"] not in ENVIRONMENT and not p["kind"].startswith("member_")}


def results(lab, path="/", host=A):
    """Sends the request through every running node. A pair's VIP ends on the first."""
    if lab.balancer:
        return {lab.get(host, path).result for _ in range(4)}
    seen = set()
    for node in filter(lambda n: n.running(), reversed(lab.nodes)):
        if lab.town.wait_owner() is not node:
            lab.town.wait_owner().move(lab.address, node.name)
            wait_until(lambda: lab.town.owners() == [node.name], 30, "the VIP")
        with inside(lab.town.machine("client")):
            ip("neighbor flush all")
        seen.add(lab.get(host, path).result)
    return seen


def await_results(lab, expected, path="/", host=A):
    wait_until(lambda: results(lab, path, host) == expected, 30, f"{expected} for {host}{path}")
    assert results(lab.settle(), path, host) == expected


@layouts
def test_copy_gets_no_request(labs, layout):
    lab = labs(layout)
    other, home = lab.nodes
    for node in lab.nodes:
        run(node, "notes", router("notes", HOST) | router("admin", ADMIN) | login("admin"), nodes=f" {home.name}, ")
    await_results(lab, {home.name})
    assert results(lab, "/admin") == {401}
    assert not problems(other) and not problems(home)
    stop(other, "notes")
    await_results(lab, {home.name})
    assert not problems(other), "a stopped copy is no fault"
    run(other, "notes", router("notes", HOST), nodes=home.name)
    stop(home, "notes")
    await_results(lab, {503})
    wait_until(lambda: "not running" in problems(other).get("nodes_unavailable", ""), 30, "the problem")
    run(home, "notes", router("notes", HOST), nodes=home.name)
    await_results(lab, {home.name})
    home.end()
    await_results(lab, {503})
    wait_until(lambda: "is down" in problems(other).get("nodes_unavailable", ""), 30, "the problem")
    assert not lab.applications[other.name, A].sockets


def test_label_does_not_affect_other_containers(labs):
    lab = labs()
    first, second = lab.nodes
    run(first, "web", router("web", f"Host(`{B}`)"), B)
    run(first, "notes", router("notes", HOST, service="web") | router("c", API, service="c@file"), nodes="nobody")
    run(second, "notes", router("b", f"Host(`{B}`) || Host(`{C}`)"), nodes=second.name)
    await_results(lab, {503})
    assert results(lab, "/api") == {503}
    assert lab.get(B).result == lab.get(C).result == first.name
    assert first.name in problems(second)["nodes_differ"]


@pytest.mark.parametrize("backend", ["docker:notes", "a"])
def test_site_that_ignores_the_label_is_reported(labs, backend):
    lab = labs(file=f'{{ host = "{A}"; backend = "{backend}"; }}')
    run(lab.nodes[0], "notes", router("notes", HOST), nodes="lb-02")
    wait_until(lambda: "aegislb.nodes" in problems(lab.nodes[0]).get("nodes_differ", ""), what="the problem")


@pytest.mark.parametrize("value", ["", 'lb-01"]; x = ["', "lb-01 lb-02", ",".join(f"n{i}" for i in range(17))],
                         ids=["empty", "quotes", "spaces", "long"])
def test_invalid_label_closes_the_routers(labs, value):
    lab = labs()
    run(lab.nodes[0], "notes", router("notes", HOST), nodes=value)
    wait_until(lambda: "aegislb.nodes: found" in problems(lab.nodes[0]).get("route_closed", ""), what="the problem")
    assert lab.get().status == 503


def test_the_label_spread(labs):
    lab = labs()
    owner, standby = lab.nodes
    for node in lab.nodes:
        for name, host, value in (("shop", A, "true"), ("wiki", B, "yes")):
            node.engine.come(name, PORTS[host], others={"aegislb.spread": value}, **router(name, f"Host(`{host}`)"))
    wait_until(lambda: "now over lb-01, lb-02" in owner.ask(f"explain {A}"), 30, "both copies")
    wait_until(lambda: "aegislb.spread: found" in owner.ask("show discovery"), 30, "the note")
    assert sorted(lab.get().result for _ in range(4)) == ["lb-01", "lb-01", "lb-02", "lb-02"]
    assert {lab.get(B).result for _ in range(4)} == {"lb-01"}
    stop(owner, "shop")
    assert {lab.get().result for _ in range(4)} == {"lb-02"}
    standby.reload(cluster="forward = false;")
    wait_until(lambda: "aegislb.spread of container shop has no effect" in str(problems(standby)), 30, "the warning")


@layouts
def test_stopped_service_gets_503_on_every_node(labs, layout):
    lab = labs(layout)
    run(lab.nodes[1], "web", router("web", HOST))
    await_results(lab, {lab.nodes[1].name})
    stop(lab.nodes[1], "web")
    await_results(lab, {503})
    assert results(lab, host=B) == {404}


@pytest.mark.parametrize("wider", ["container", "file"])
def test_wider_route_of_another_node_takes_over_unless_that_skips_a_guard(labs, wider):
    lab = labs(file=route(A, to=B) if wider == "file" else C)
    first, second = lab.nodes
    if wider == "container":
        run(first, "wide", router("wide", HOST), B)
    run(second, "web", router("api", API) | router("admin", ADMIN) | login("admin"))
    await_results(lab, {401}, "/admin")
    stop(second, "web")
    await_results(lab, {first.name} if wider == "container" else {first.name, second.name}, "/api")
    assert results(lab, "/admin") == {401, 503}
    assert results(lab, "//admin") | results(lab, "/%61dmin") <= {400, 401, 503}
    assert second.name in problems(first)["route_protected"]
    lab.town.wait_owner().move(lab.address, second.name)
    lab.town.wait_owner(but=first.name)
    assert lab.get(A, "/admin/../x").status in (400, 404)


@pytest.mark.parametrize("old", [{}, login("web"), {"http.routers.web.middlewares": "unknown"}],
                         ids=["open", "login", "unusable"])
def test_container_that_was_left_behind_does_not_block_its_successor(labs, old):
    lab = labs()
    first, second = lab.nodes
    run(first, "web", router("web", HOST) | old)
    stop(first, "web")
    run(second, "web", router("web", HOST, middlewares="lan") | router("api", API)
        | {"http.middlewares.lan.ipallowlist.sourcerange": "10.0.0.0/8"})
    await_results(lab, {second.name})
    assert results(lab, "/api") == {second.name} and not problems(second)
    assert "for container web" not in first.ask("show routes")


def test_stopped_container_that_keeps_a_host_from_another_node_s_wildcard_is_reported(labs):
    lab = labs()
    first, second = lab.nodes
    run(first, "wide", router("wide", f"Host(`*.{A.partition('.')[2]}`)"), B)
    run(second, "web", router("web", HOST) | login("web"))
    stop(second, "web")
    await_results(lab, {401, 503})
    assert second.name in problems(first)["route_protected"]


def test_open_copy_is_not_published_while_the_guarded_container_is_away(labs):
    lab = labs()
    first, second = lab.nodes
    run(first, "web", router("web", HOST) | login("web"))
    await_results(lab, {401})
    run(second, "web", router("web", HOST))
    first.engine.crash("web")
    wait_until(lambda: lab.get(address=second.address) and "closed: no container" in first.ask("show discovery"),
               what="the next list")
    await_results(lab, {401, 503})
    assert first.name in problems(second)["route_protected"]
    assert not lab.applications[second.name, A].requests


def test_replica_on_another_node_gets_every_request(labs):
    lab = labs()
    first, second = lab.nodes
    for node in lab.nodes:
        run(node, "web", router("web", HOST) | router("api", API) | login("api")
            | router("lan", HOST + " && ClientIP(`10.0.0.0/8`)", priority="999"))
    stop(first, "web")
    for path in ("/api", "/api/a%2Fb", "/a%2Fb"):
        await_results(lab, {second.name}, path)
    assert not problems(second)
