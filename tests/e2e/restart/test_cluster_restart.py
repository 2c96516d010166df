"""restart_wait in a pair and in two tiers. Docker is a mock."""

import concurrent.futures
import contextlib
import json
import os
import random
import time

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs import h3_lab
from harness.labs.cluster import shared_lab
from harness.labs.cluster.forward_lab import A, B, C, CHECKED, PORTS, Handler, applications, forward_labs, route, routes
from harness.labs.cluster.layouts_lab import repeating
from harness.labs.discovery_lab import login, router
from harness.peers.docker_mock import Docker
from harness.restart.forwarder import Forwarder

WAIT = 'restart_wait = "5m";'
VERSIONS = (1, 2, 3) if h3_lab.is_built_in() else (1, 2)
UPGRADE = [("Connection", "Upgrade"), ("Upgrade", "websocket")]
API = router("api", f"Host(`{A}`) && PathPrefix(`/api`)")


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


class Upgrading(Handler):
    def do_GET(self):
        if "Upgrade" not in self.headers:
            return self.serve()
        self.server.requests.append(self.path)
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        self.wfile.write(self.rfile.read(4).upper())
        self.close_connection = True


class Closing(Handler):
    protocol_version = "HTTP/1.0"


@pytest.fixture
def labs(towns, authority, tmp_path):
    def make(layout="pair", has_docker=False, **options):
        lab = make_lab(layout, **dict(applications=applications(CHECKED + WAIT)) | options)
        lab.later = pool.submit
        for node in lab.nodes * has_docker:
            node.engine = Docker(tmp_path / f"{node.name}.sock")
            node.changes["top"] = f"""dns = {{ nameservers = ["127.0.0.1:9"]; }}; discovery = {{ docker = {{
                socket = "{node.engine.path}"; entrypoint = "web"; entrypoint_tls = true; {WAIT} }}; }};"""
        return lab

    pool = concurrent.futures.ThreadPoolExecutor(20)
    with forward_labs(towns, authority) as make_lab:
        yield make
    pool.shutdown(wait=False)


def on(*nodes):
    return f"nodes = {json.dumps([node.name for node in nodes])};"


def give_routes(nodes, *entries):
    for node in nodes:
        node.changes["routes"] = routes(*entries)


def await_queue(nodes, length, futures=()):
    def has_length():
        assert not [getattr(f.result(), "result", f.result()) for f in futures if f.done()]
        rows = [row.split(",") for node in nodes for row in node.ask("show stat").splitlines() if ",BACKEND," in row]
        return sum(int(row[2]) for row in rows) == length
    wait_until(has_length, 30, f"{length} waiting requests")


def hold(lab, nodes, path="/", n=1, **options):
    """Sends POSTs, and returns their futures once they wait on these nodes."""
    futures = [lab.later(lab.get, A, path, body=b"x", **options) for _ in range(n)]
    await_queue(nodes, n, futures)
    return futures


def results(futures):
    return {future.result().result for future in futures}


def await_restart(lab, n=1):
    for member in lab.members:
        wait_until(lambda: member.ask(f"show services {A}").count("restart") >= n, 30, "the announcement")
    time.sleep(0.1)


def check_all_kinds(lab, home, restart, versions=(1, 2), pause=0):
    """Checks that each kind of request waits on `home`, and arrives once unless its client has left."""
    def tunnel():
        with lab.connect() as client:
            status = client.ask("/api/ws", headers=UPGRADE).status
            client.socket.sendall(b"ping")
            return status, client.socket.recv(4)

    upload = os.urandom(1 << 19).hex()
    futures = [lab.later(tunnel), lab.later(lab.get, A, "/api/upload", body=upload.encode()),
               lab.later(lab.get, A if lab.balancer else B, "/api/post", 2, A, b"x"),  # coalesced in a pair
               *(lab.later(lab.get, A, f"/api/{version}", version) for version in versions)]
    with lab.connect() as leaving:
        leaving.peer.request("POST", "/api/left", b"x")
        await_queue([home], len(futures) + 1, futures)
    await_queue([home], len(futures), futures)
    time.sleep(pause)
    application = lab.start_application(home, A, Upgrading)
    restart()
    assert futures[0].result() == (101, b"PING") and results(futures[1:]) == {home.name}
    assert futures[1].result().seen["body"] == upload
    assert sorted(application.requests) == [f"/api/{name}" for name in (*versions, "post", "upload", "ws")]


def run_released(node):
    node.program = str(release.built_tree() / "aegislb")


# --- sites ---

@pytest.mark.parametrize("layout, other_has", [
    ("pair", "a copy"), long("tiers", "a wider route"), long("pair", "a wider route"), long("pair", "no route"),
    long("tiers", "a copy"), long("tiers", "no route")])
def test_a_site_waits_on_its_node(labs, layout, other_has):
    lab = labs(layout)
    other, home = lab.nodes
    give_routes(lab.nodes, route(A, 'path = "/api";' + on(home) * (other_has == "a copy")), B)
    if other_has != "a copy":
        give_routes([other], B if other_has == "no route" else route(A, to=B))
    other.changes["listener"] = 'timeouts = { response = "1s"; };'
    lab.start().stop_application(home, A)
    check_all_kinds(lab, home, lambda: None, pause=2.5)
    assert not any(lab.applications[other.name, host].requests for host in PORTS)


@pytest.mark.parametrize("layout", ["pair", long("tiers")])
def test_a_site_behind_a_published_port_waits_on_its_node(labs, layout):
    lab = labs(layout)
    other, home = lab.nodes
    give_routes(lab.nodes, route(A, on(home)), B)
    home.changes["applications"] = applications(CHECKED + WAIT).replace(f":{PORTS[A]}", ":8080")
    with Forwarder(("127.0.0.1", 8080), ("127.0.0.1", PORTS[A]), lab.town.machine(home.name)):
        lab.start().stop_application(home, A)
        futures = [lab.later(lab.get, A, address=other.address if layout == "pair" else None)]
        await_queue([home], 1, futures)
        futures.append(lab.later(lab.get, A, "/post", body=b"x"))
        await_queue([home], 2, futures)
        application = lab.start_application(home, A)
        assert results(futures) == {home.name} and sorted(application.requests) == ["/", "/post"]


def test_guards_and_expiry_apply_to_forwarded_requests(labs):
    lab = labs()
    other, home = lab.nodes
    give_routes(lab.nodes, route(A, on(home)), B)
    lab.start().stop_application(home, A)
    await_restart(lab)
    futures = hold(lab, [home], version=VERSIONS[-1])
    assert "clients get 503" not in other.ask("show problems") and not other.serving(A)
    home.reload(routes=routes(route(A, on(home) + 'allow = ["192.0.2.1"];'), B))
    application = lab.start_application(home, A)
    assert results(futures) == {403} and not application.requests

    home.reload(routes=routes(route(A, on(home)), B), applications=applications(CHECKED + 'restart_wait = "1s";'))
    lab.stop_application(home, A)
    assert lab.get().status == 503
    wait_until(lambda: "clients get 503" in other.ask("show problems"), 30, "the problem")
    assert not lab.applications[other.name, A].sockets


@pytest.mark.parametrize("layout, n", [("pair", 2), ("tiers", 3), long("tiers", 2)])
def test_the_first_copy_to_return_serves(labs, layout, n):
    """With three nodes, the clients connect to the one that has no copy."""
    lab = labs(layout, nodes=n)
    copies, options = lab.nodes[-2:], dict(address=lab.nodes[0].address) if n == 3 else {}
    give_routes(lab.nodes, route(A, on(*copies) * (n == 3)), B)
    lab.start().stop_application(copies[0], A)
    assert {lab.get(body=b"x", **options).result for _ in range(4)} == {copies[1].name}
    for first, last in (copies, reversed(copies)):
        lab.stop_application(last, A)
        await_restart(lab, 2)
        futures = hold(lab, copies, n=4, **options)
        application = lab.start_application(first, A)
        assert results(futures) == {first.name} and len(application.requests) == 4
        lab.await_serving(A, first)


def test_a_node_with_a_dead_copy_lets_the_other_wait(labs):
    lab = labs()
    dead, home = lab.nodes
    dead.changes["applications"] = applications(CHECKED + 'restart_wait = "100ms";')
    lab.start().stop_application(dead, A)
    wait_until(lambda: "refused" in home.ask(f"show services {A}"), 30, "the expiry")
    for node in (home, dead):
        lab.stop_application(home, A)
        futures = hold(lab, [home])
        lab.start_application(node, A)
        assert results(futures) == {node.name}


@pytest.mark.long
def test_the_queue_limit_applies_to_forwarded_requests(labs):
    lab = labs(applications=applications(CHECKED + WAIT + "queue = { length = 100; };"))
    home = lab.nodes[1]
    give_routes(lab.nodes, route(A, on(home)), B)
    lab.start().stop_application(home, A)
    await_restart(lab)
    with contextlib.ExitStack() as stack:
        for _ in range(100):
            stack.enter_context(lab.connect()).peer.request("GET", "/")
        await_queue([home], 100)
        reply = lab.get()
        assert reply.status == 503 and "retry-after" in reply.headers
    await_queue([home], 0)


# --- the balancer ---

@pytest.mark.parametrize("balancer", ["current", long("released")])
def test_the_balancer_prefers_a_serving_node_and_then_a_waiting_one(labs, balancer):
    lab = labs("tiers", nodes=3, cluster="forward = false;")
    wide, home, second = lab.nodes
    give_routes([wide], route("*.aegisagent.ai", to=B))
    second.changes["applications"] = applications()
    if balancer == "released":
        run_released(lab.balancer)
    lab.start().stop_application(home, A)
    await_restart(lab)
    assert {lab.get(version=version).result for version in VERSIONS * 2} == {second.name}
    lab.stop_application(second, A)
    wait_until(lambda: second.name not in lab.balancer.serving(A), 30, "the outage")
    await_restart(lab)
    check_all_kinds(lab, home, lambda: None, VERSIONS)


@pytest.mark.parametrize("has_proxy, has_healthy_if", [
    (True, False), (False, True), long(True, True), long(False, False)])
def test_a_restart_passes_the_check_of_the_balancer(labs, has_proxy, has_healthy_if):
    lab = labs("tiers")
    home = lab.nodes[1]
    health = f'{{ host = "{A}"; path = "/health"; respond = {{ healthy_if = ["a"]; }}; }}'
    give_routes(lab.nodes, route(A, on(home)), B, *[health] * has_healthy_if)
    lab.balancer.template = lab.balancer.template.replace(
        'type = "none";', f'type = "https"; host = "{A}"; path = "/health"; interval = "200ms"; timeout = "20s";')
    if not has_proxy:
        lab.balancer.template = lab.balancer.template.replace('proxy_protocol = "v2";', "")
        for node in lab.nodes:
            node.changes["proxies"] = ""
    lab.start()
    wait_until(lambda: lab.balancer.ask("show stat").count(",UP,") == 3, 30, "both nodes")
    lab.stop_application(home, A)
    futures = hold(lab, [home])
    time.sleep(1.5)
    assert lab.balancer.ask("show stat").count("L7OK") == 2
    assert {lab.get(B).result for _ in range(4)} == {node.name for node in lab.nodes}
    assert not has_healthy_if or lab.get(A, "/health").status == 503
    lab.start_application(home, A)
    assert results(futures) == {home.name}


# --- VIPs and shared configurations ---

def test_a_wait_with_nodes_moves_no_vip(labs):
    """The site has the owner's last working server, and the other sites cannot be forwarded."""
    lab = labs(applications=applications(CHECKED.replace("20s", "2s") + WAIT))  # the timeout delays a move
    home = lab.nodes[0]
    give_routes(lab.nodes, route(A, on(home)), route(B, "forward = false;"))
    lab.start()
    before = [node.ask("show events").count("vip:") for node in lab.nodes]
    for host in (B, C, A):
        lab.stop_application(home, host)
    check_all_kinds(lab, home, lambda: None, pause=9)
    time.sleep(1)
    assert [node.ask("show events").count("vip:") for node in lab.nodes] == before != [0, 0]
    assert lab.town.owners() == [home.name]


@pytest.mark.real_root
def test_apply_rolls_back_a_wrong_port(tmp_path):
    with shared_lab.Cluster(tmp_path, balancers=2) as cluster:
        first, _ = cluster.start(2)
        cluster.must_apply(shared_lab.web(shared_lab.site("wiki", WAIT + 'nodes = ["lb-02"];')))
        with cluster.traffic(shared_lab.VIP, name="wiki"):
            status, output = first.apply(shared_lab.web(
                shared_lab.site("wiki", WAIT + 'nodes = ["lb-02"];', shared_lab.CLOSED_PORT)))
        assert status != 0 and "Rolled back" in output and "refused" in output, output


# --- containers ---

def run(node, name="api", labels=API, host=A, home=None):
    node.engine.come(name, PORTS[host], others={"aegislb.nodes": home.name} if home else {}, **labels)
    wait_until(lambda: f"docker:{name}" in node.ask("show backend"), 30, name)


def remove(lab, node):
    node.engine.go("api")
    lab.stop_application(node, A)


@pytest.mark.parametrize("layout, other_has", [
    ("pair", "a stopped copy"), ("tiers", "a wider route"), ("pair", "the latest release"),
    *(long("pair", kind) for kind in ("a copy", "an unlabelled copy", "no route", "a wider route")),
    *(long("tiers", kind) for kind in ("a copy", "a stopped copy", "no route"))])
def test_a_container_waits_on_its_node(labs, layout, other_has):
    lab = labs(layout, True, routes=routes(C))
    other, home = lab.nodes[::-1] if "unlabelled" in other_has else lab.nodes
    label = home if "copy" in other_has else None
    if other_has == "the latest release":
        run_released(other)
    lab.start()
    run(home, home=label)
    if label:
        run(other, home=None if "unlabelled" in other_has else home)
    if other_has != "no route":
        run(other, "rest", router("rest", f"Host(`{A}`)"), B)
    if other_has == "a stopped copy":
        other.engine.crash("api")
    wait_until(lambda: lab.settle().get(A, "/api").result == home.name, 30, "the container")
    remove(lab, home)
    await_restart(lab)
    check_all_kinds(lab, home, lambda: run(home, home=label))
    assert not any(lab.applications[other.name, host].requests for host in PORTS)


def test_containers_on_both_nodes_and_their_guards(labs):
    lab = labs("pair", True, routes=routes(C)).start()
    owner, standby = lab.nodes
    run(standby, "rest", router("rest", f"Host(`{A}`)"), B)
    for node in lab.nodes:
        run(node)
    lab.await_serving(A, *lab.nodes)
    remove(lab, owner)
    assert lab.get(A, "/api", body=b"x").result == standby.name
    for labels, result, arrivals in ((API, standby.name, ["/api"]), (API | login("api"), 401, [])):
        remove(lab, standby)
        await_restart(lab, 2)
        futures = hold(lab, lab.nodes, "/api")
        application = lab.start_application(standby, A)
        run(standby, labels=labels)
        assert results(futures) == {result} and application.requests == arrivals
    remove(lab, standby)
    await_restart(lab)
    assert lab.get(A, "/api").status == 401 and not lab.applications[standby.name, B].requests


@pytest.mark.long
@pytest.mark.parametrize("has_docker", [False, True])
@pytest.mark.parametrize("layout, n", [("pair", 2), ("tiers", 3)])
def test_overlapping_restarts_lose_no_request(labs, layout, n, has_docker):
    lab = labs(layout, has_docker, nodes=n, routes=route(A, to=B))
    copies, seen, draw = lab.nodes[-2:], [], random.Random(1)
    if not has_docker:
        give_routes(copies, route(A, 'path = "/api";'), route(A, to=B))
    for node in copies:
        lab.start_application(node, A, Closing)
    lab.start()
    for node in copies * has_docker:
        run(node)
    lab.settle()

    def toggle(node):
        if application := lab.applications.pop((node.name, A), None):
            if has_docker:
                node.engine.go("api")
            application.shutdown()
            application.timeout = 0
            for _ in range(10):  # the connections in its accept queue
                application.handle_request()
            application.server_close()
        else:
            lab.start_application(node, A, Closing)
            if has_docker:
                run(node)

    with repeating([lambda: seen.append(lab.get(A, "/api"))], 0.1):
        for _ in range(30):
            toggle(draw.choice(copies))
            time.sleep(draw.choice([0.1, 0.2, 0.5]))
        if (copies[0].name, A) not in lab.applications:
            toggle(copies[0])
    assert {reply.seen.get("port", reply.status) for reply in seen} == {PORTS[A]}
