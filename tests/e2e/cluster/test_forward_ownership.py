"""A request is served by the route that owns it, on a node that may serve it, or it is refused."""

import contextlib
import http.client
import json
import subprocess
import threading
import time

import pytest

from harness import release
from harness.lab import assert_within, inside, wait_until
from harness.labs.access.guards_lab import Client, Sites
from harness.labs.cluster.forward_lab import A, B, C, CHECKED, Handler, applications, forward_labs, route, routes
from harness.town import VIP

UNCHECKED = 'health = { type = "none"; };'
API = route(A, 'path = "/api";', to=B)


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def start_with(lab, *files):
    for node, entries in zip(lab.nodes, files):
        node.changes["routes"] = routes(*entries)
    return lab.start()


def drain(lab, node, host=A):
    node.ask(f"set server {host[0]}/local state drain local")
    lab.settle()


def result_of(lab, path="/", host=A):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return lab.get(host, path).result


def await_explanation(node, url, text):
    wait_until(lambda: text in node.ask(f"explain {url}"), 30, text)


# --- nodes that may not serve ---

@pytest.mark.parametrize("sender", ["current", "released"])
def test_replica_gets_no_requests_until_it_may_take_the_vip(labs, tmp_path, sender):
    lab = labs(quic="")
    owner, replica = lab.nodes
    if sender == "released":
        owner.program = str(release.built_tree() / "aegislb")
    replica.changes["cluster"] = f"""track = ( {{ name = "optional"; command = "false"; required = false; }},
        {{ name = "primary"; command = "test -e {tmp_path}/primary"; interval = "200ms"; timeout = "20s"; }} );"""
    drain(lab.start(), owner)
    assert [lab.get(body=b"x").status for _ in range(8)] == [503] * 8
    assert not lab.applications[replica.name, A].requests
    assert lab.get(address=owner.address).status == 503
    assert "cluster.track" in owner.ask(f"explain {A}")
    (tmp_path / "primary").touch()
    wait_until(lambda: lab.get(body=b"x").result == replica.name, 30, "the promotion")
    (tmp_path / "primary").unlink()
    wait_until(lambda: lab.get(body=b"x").status == 503, 30, "the demotion")


def test_front_end_does_not_stand_in_for_the_api(labs):
    lab = start_with(labs("tiers"), [API], [A])
    api, front = lab.nodes
    for command in ("state drain", "state maint", "weight 0"):
        assert {lab.get(A, "/api", body=b"x").result for _ in range(4)} == {api.name}
        lab.balancer.ask(f"set server nodes/{api.name} {command}")
        await_explanation(front, f"{A}/api", f"not to {api.name}")
        assert {lab.get(A, path, body=b"x").status for path in ("/api", "/api/a%20b", "/%61pi")} == {503}
        assert lab.get(A).result == front.name
        assert "no node with the route is available" in front.ask(f"diagnose {A}/api", 30)
        lab.balancer.ask(f"set server nodes/{api.name} state ready; set server nodes/{api.name} weight 1")
        await_explanation(front, f"{A}/api", f"forward  to {api.name}")
    assert set(lab.applications[front.name, A].requests) == {"/"}


def test_front_end_does_not_stand_in_while_the_node_of_the_api_restarts(labs):
    lab = start_with(labs("tiers", quic=""), [API], [A])
    member = lab.nodes[0]
    done = threading.Event()

    def post():
        while not done.wait(0.001):
            with contextlib.suppress(OSError, http.client.HTTPException):
                lab.get(A, "/api", body=b"x")
    thread = threading.Thread(target=post)
    thread.start()
    try:
        for stop in member.end, member.kill:
            stop()
            member.start()
            lab.town.wait_together(*lab.town.nodes, seconds=60)
            lab.settle()
    finally:
        done.set()
        thread.join()
    assert lab.applications[lab.nodes[0].name, B].requests
    assert len(lab.applications[lab.nodes[1].name, A].requests) == 0


@pytest.mark.parametrize("layout", ["pair", "tiers"])
def test_restarted_node_remembers_the_routes_of_a_stopped_one(labs, layout):
    lab = start_with(labs(layout), [A], [API])
    front, api = lab.nodes
    for node in api, front:
        node.end()
    front.start()
    await_explanation(front, f"{A}/api", f"not to {api.name} (web): it is down")
    wait_until(lambda: result_of(lab) == front.name, 60, "the front end")
    assert lab.get(A, "/api", body=b"x").status == 503
    front.ask(f"forget {api.name}")
    wait_until(lambda: result_of(lab, "/api") == front.name, 30, "the route to go")


def test_wildcard_does_not_get_the_host_of_a_stopped_node_after_all_others_restart(labs):
    lab = start_with(labs("tiers", quic=""), [route("*.aegisagent.ai", to=B)], [route(A, 'allow = ["192.0.2.0/24"];')])
    wildcard, protecting = lab.nodes

    def runs_alone():
        return wildcard.serving("*.aegisagent.ai") and [
            member["name"] for member in wildcard.cluster()["members"] if member["state"] == "alive"] == [wildcard.name]

    assert result_of(lab) == 403
    protecting.end()
    # The node first outlives its balancer, and then runs without having heard from it.
    lab.balancer.end()
    wait_until(runs_alone, 30, "the node to run alone")
    for _ in range(2):
        wildcard.end()
        wildcard.start()
        wait_until(runs_alone, 30, "the node to run alone")
    lab.balancer.start()
    await_explanation(wildcard, A, f"not to {protecting.name} (web): it is down")
    wait_until(lambda: result_of(lab, host=B) == wildcard.name, 60, "the wildcard's other hosts")
    assert wait_until(lambda: result_of(lab), 60, "a response") == 503
    wildcard.ask(f"forget {protecting.name}")
    wait_until(lambda: result_of(lab) == wildcard.name, 30, "the route to go")


def test_route_that_both_nodes_had_can_be_removed_while_both_are_stopped(labs):
    lab = start_with(labs(), [A, API], [A, API])
    for node in reversed(lab.nodes):
        node.end()
    lab.nodes[0].start(routes=routes(A))
    wait_until(lambda: result_of(lab) == "lb-01", 60, "the VIP")
    assert lab.get(A, "/api").result == "lb-01"


def test_node_that_has_left_the_cluster_owns_no_route(labs):
    lab = start_with(labs(), [A], [API])
    assert lab.get(A, "/api").result == "lb-02"
    lab.nodes[1].ask("leave", 60)
    wait_until(lambda: lab.get(A, "/api").result == "lb-01", 30, "the route to go")


# --- routes that may not serve ---

def test_every_condition_of_this_node_excludes(labs):
    cases = {"query": 'query = { name = "k"; };', "method": 'method = "POST";', "regex": 'path_regex = "^/open";',
             "cookie": 'cookie = { name = "k"; };', "secret": 'header = { name = "X-Api-Key"; value = "k"; };',
             "negated": 'not = { path = "/admin"; };'}
    hosts = [f"{name}.aegisagent.ai" for name in cases]
    lab = start_with(labs(), [
        *(route(host, f"match = {{ {keys} }};", to=A) for host, keys in zip(hosts, cases.values())),
        f'{{ match = {{ host = "{C}"; method = "POST"; }}; backend = "a"; }}'],
        [B, C, *(route(host, to=A) for host in hosts)])
    assert {host: lab.get(host, "/admin").result for host in [*hosts, C]} == dict.fromkeys([*hosts, C], 404)
    assert "match condition" in lab.nodes[0].ask(f"explain {hosts[0]}")
    assert lab.get(B).result == "lb-02", "no condition concerns this host"


def test_receiver_declines_if_only_a_less_specific_route_matches(labs):
    """The sender cannot know that, because the two conditions differ only in their secrets."""
    def with_key(host, key):
        return route(host, f'match = {{ header = {{ name = "X-Api-Key"; value = "{key}"; }}; }};', to=A)
    lab = start_with(labs(), [with_key(A, "one"), with_key(B, "one")],
                     [with_key(A, "other"), with_key(B, "one"), route(A, to=C), route(B, to=C)])
    drain(lab, lab.nodes[0])
    assert [lab.get(host, headers=[("X-Api-Key", "one")]).result for host in (A, B)] == [503, "lb-02"]
    assert not lab.applications["lb-02", C].requests


def test_other_node_evaluates_a_condition_with_a_secret(labs):
    secret = 'path = "/api"; match = { header = { name = "X-Api-Key"; value = "k"; }; };'
    lab = start_with(labs(), [A, B], [route(A, secret, to=C), route(B, secret, to=C), B])
    for host in (A, B):
        assert [lab.get(host, "/api", body=b"x", headers=[("X-Api-Key", key)]).result for key in ("k", "wrong")] == [
            "lb-02", "lb-01"]


def test_container_of_the_front_end_yields_to_the_api_on_another_node(network, tmp_path):
    with Sites(tmp_path) as lab:
        lab.start([], [])
        front, api = lab.nodes
        front.container("shop", {"": []})
        api.container("shop", {"/api": ["strip"]})
        lab.await_containers()
        client = Client("h1", lab.balancer.port, lab.folder)
        for path, target in ("/api/x", "/x"), ("/y", "/y"):  # only the API's route strips the prefix
            assert {json.loads(client.request("shop", path)["body"])["target"] for _ in range(4)} == {target}


@pytest.mark.parametrize("sender", ["current", "released"])
def test_forward_false_keeps_a_route_on_its_node(labs, sender):
    lab = labs(quic="")
    owner, standby = lab.nodes
    off = "forward = false;"
    if sender == "released":
        owner.program = str(release.built_tree() / "aegislb")
    start_with(lab, [A], [route(A, off), route(B, off), C])
    drain(lab, owner)
    assert [lab.get(host).result for host in (A, B, C)] == [503, 404, standby.name]
    assert not lab.applications[standby.name, A].requests + lab.applications[standby.name, B].requests
    assert lab.get(B, address=standby.address).result == standby.name
    owner.reload(routes=routes(route(C, off, to=A)))
    await_explanation(owner, C, "forward = false on this node")
    assert lab.get(C).status == 503


def test_forward_false_on_a_part_of_a_host_is_a_problem(labs):
    off = "forward = false;"
    lab = start_with(labs(), [route(A, off)], [route(A, off), route(B, off)])
    owner, standby = lab.nodes
    assert "route_not_forwarded" not in owner.ask("show problems json")
    standby.reload(routes=routes(route(A, 'path = "/api";' + off)))
    wait_until(lambda: "route_not_forwarded" in owner.ask("show problems json"), 30, "the problem")
    assert lab.get(A, "/api").status == 503


@pytest.mark.parametrize("old", [0, 1])
def test_forwarding_works_with_a_released_node(labs, old):
    lab = labs(quic="", routes=routes(route(A, 'match = { method = "POST"; };')))
    lab.nodes[old].program = str(release.built_tree() / "aegislb")
    drain(lab.start(), lab.nodes[0])
    assert lab.get(body=b"x").result == "lb-02"


# --- retries ---

class DiesOnDelete(Handler):
    def do_DELETE(self):
        self.server.requests.append("DELETE")
        self.close_connection = True


def delete(connection):
    connection.peer.request("DELETE", "/")
    with connection.peer.getresponse() as response:
        return response.status


@pytest.mark.parametrize("retries, is_drained, is_pooled, expected", [
    ((0, 0), False, False, [1, 0]), ((0, 2), False, True, [1, 0]), ((0, 2), True, False, [0, 1]),
    ((2, 0), False, False, [3, 0]), ((1, 2), False, False, [1, 1]), ((2, 2), False, False, [2, 1])])
def test_retries_limit_the_deliveries_on_all_nodes_together(labs, retries, is_drained, is_pooled, expected):
    lab = labs()
    for node, count in zip(lab.nodes, retries):
        node.changes["applications"] = applications(f"{UNCHECKED} retries = {count};")
        lab.start_application(node, A, DiesOnDelete)
    lab.start()
    if is_drained:
        drain(lab, lab.nodes[0])
    with lab.connect() as connection:
        if is_pooled:
            assert connection.ask().status == 200
        assert delete(connection) == 502
    assert [lab.applications[node.name, A].requests.count("DELETE") for node in lab.nodes] == expected


class TimesOut(Handler):
    def do_DELETE(self):
        self.server.requests.append(self.command)
        time.sleep(2.3)
        self.close_connection = True

    do_OPTIONS = do_DELETE


@pytest.mark.parametrize("keys", ["", 'restart_wait = "1m";'])
def test_no_server_gets_a_request_again_that_it_has_cut_off(labs, keys):
    lab = labs(applications=applications(UNCHECKED + keys))
    for node in lab.nodes:
        lab.start_application(node, A, TimesOut)
    lab.start()

    def runs(method):
        for node in lab.nodes:
            lab.applications[node.name, A].requests.clear()
        with lab.connect() as connection:
            connection.peer.request(method, "/")
            assert connection.peer.getresponse().status == 502
        return [lab.applications[node.name, A].requests.count(method) for node in lab.nodes]

    assert [runs("DELETE"), runs("OPTIONS")] == [[1, 0], [1, 1]]
    drain(lab, lab.nodes[0])
    assert runs("OPTIONS") == [0, 1]


def test_request_that_no_server_got_is_forwarded_without_retries(labs):
    lab = labs(applications=applications(f"{UNCHECKED} retries = 0;")).start()
    lab.stop_application(lab.nodes[0], A)
    assert lab.get(body=b"x").result == "lb-02"


# --- the VIP of an owner without servers ---

def pair_without_servers_on_the_owner(lab):
    for node in lab.nodes:  # the handover waits for one check timeout
        node.changes["applications"] = applications(CHECKED.replace("20s", "3s"))
    lab.start()
    for host in (A, B, C):
        lab.stop_application(lab.nodes[0], host)
    lab.await_serving(A, lab.nodes[1])
    return lab


def break_forwarding(lab):
    with inside(lab.town.machine("lb-02")):
        subprocess.run(["nft", "add table inet t; add chain inet t c { type filter hook input priority 0; }; "
                        "add rule inet t c tcp dport 7946 meta length > 100 reject with tcp reset"], check=True)
    wait_until(lambda: result_of(lab) == "lb-02" and lab.town.owners() == ["lb-02"], 60, "the handover")


def test_owner_that_forwards_keeps_the_vip_until_forwarding_fails(labs):
    lab = pair_without_servers_on_the_owner(labs(routes=routes(A)))
    with lab.connect() as connection:
        for _ in range(60):  # twice the time after which an owner without servers hands over
            assert connection.ask(body=b"x").result == "lb-02"
            time.sleep(0.25)
    assert lab.town.owners() == ["lb-01"]

    break_forwarding(lab)


def test_owner_without_its_router_hands_over_to_a_standby_that_can_only_forward(labs):
    lab = pair_without_servers_on_the_owner(labs(routes=routes(A)))
    lab.nodes[0].move(VIP, "lb-02")
    wait_until(lambda: lab.nodes[0].cluster()["vips"][0]["decided_by"] == "serving", 30, "the standby's rank")
    lab.town.weather.split(["lb-02"], ["gateway"])
    began = time.monotonic()
    lab.town.wait_owner(but="lb-02", seconds=30)
    assert_within(time.monotonic() - began, 8, "failover in s")
    time.sleep(5)
    assert result_of(lab) == "lb-02" and lab.town.owners() == ["lb-01"]

    break_forwarding(lab)
    time.sleep(6)
    assert lab.town.owners() == ["lb-02"]


@pytest.mark.parametrize("changes", [
    dict(routes=routes(A, route(B, "forward = false;"))), dict(cluster="forward = false;"),
    dict(listeners=', { name = "db"; mode = "tcp"; bind = ["*:5432"]; default_backend = "c"; }')],
    ids=["route", "cluster", "tcp"])
def test_owner_hands_over_if_some_traffic_cannot_be_forwarded(labs, changes):
    lab = pair_without_servers_on_the_owner(labs(**changes))
    assert lab.town.wait_owner(but="lb-01", seconds=60).name == "lb-02"
