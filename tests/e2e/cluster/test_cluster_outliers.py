"""A node whose application is half-broken steps aside for the same application on another node."""

import os
import re
import signal
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.labs.cluster.forward_lab import A, B, C, PORTS, applications, forward_labs, route
from harness.peers.moody_server import PATIENCE_S, Mood, traffic


@pytest.fixture
def labs(towns, authority):
    moods = []
    with forward_labs(towns, authority) as make:
        def prepare(layout, keys="", **options):
            lab = make(layout, applications=applications(keys), **options)
            for node in lab.nodes:
                node.mood = Mood(node.name)
                moods.append(node.mood)
                lab.start_application(node, A, node.mood.handler)
            return lab
        yield prepare
        for mood in moods:
            mood.fault = None


def await_log(node, pattern):
    wait_until(lambda: re.search(pattern, node.log()), 100, pattern)


def visitors(lab, **options):
    return traffic(lambda n: lab.get(A, f"/page?{n}", timeout=PATIENCE_S, **options).result, 0.15)


def warm_up(lab):
    for _ in range(20):
        lab.get()


@pytest.mark.parametrize("layout, fault", [("tiers", "errors"), ("tiers", "hang"), ("tiers", "slow"),
                                           ("pair", "errors"), ("pair", "hang")])
def test_node_steps_aside_and_returns(labs, layout, fault):
    lab = labs(layout).start()
    bad, good = lab.nodes
    warm_up(lab)
    bad.mood.fault = fault
    began = time.monotonic()
    with visitors(lab):
        if layout == "pair":
            wait_until(lambda: good.mood.requests, 100, "a request at the standby")
            assert time.monotonic() - began >= (5 if fault == "errors" else 60)
        await_log(bad, "a/local is ejected")
    if fault != "slow":  # a slow server soon gets trial requests, for which the node announces it again
        lab.await_serving(A, good)
        lab.await_serving(B, bad, good)
        forwarded = lab.metric(bad, "aegislb_forward_sent_total")
        assert {lab.get(body=b"x").result for _ in range(6)} == {good.name}
        forwarded = lab.metric(bad, "aegislb_forward_sent_total") - forwarded
        assert forwarded == (6 if layout == "pair" else 0)
    bad.mood.fault = None
    with traffic(lambda n: lab.get().result, 0.15) as results:
        await_log(bad, "a/local is back in service")
    assert set(results) <= {bad.name, good.name}
    lab.await_serving(A, bad, good)
    assert bad.name in {lab.get().result for _ in range(4)}


@pytest.mark.parametrize("version", [1, 2])
def test_open_connection_is_forwarded_from_an_ejected_server(labs, version):
    lab = labs("tiers").start()
    bad, good = lab.nodes
    with lab.connect_to(bad, version=version) as connection:
        bad.mood.fault = "errors"
        assert connection.ask("/page").result == 500
        await_log(bad, "a/local is ejected")
        assert connection.ask("/page").result == good.name


@pytest.mark.parametrize("released", [0, 1], ids=["failing", "partner"])
def test_the_outlier_record_is_exchanged_with_the_latest_release(labs, released):
    """A node steps aside only if its partner has read the suspicion, and has reported a passed test."""
    lab = labs("tiers")
    bad, good = lab.nodes
    lab.nodes[released].program = str(release.built_tree() / "aegislb")
    with lab.start().connect_to(bad) as connection:
        bad.mood.fault = "errors"
        assert connection.ask("/page").result == 500
        await_log(bad, "a/local is ejected")
        assert good.mood.tests and connection.ask("/page").result == good.name


def test_errors_behind_a_working_start_page_are_found(labs):
    lab = labs("tiers").start()
    bad, good = lab.nodes
    bad.mood.spared, bad.mood.fault = ("/",), "errors"
    with visitors(lab):
        await_log(bad, "a/local is ejected: .* requests failed, against 0 of")
    assert "is ejected" not in good.log()


def test_client_of_a_nodes_own_address_is_bound_to_it(labs):
    lab = labs("tiers").start()
    bad, good = lab.nodes
    warm_up(lab)
    bad.mood.fault = "slow"
    with visitors(lab):
        await_log(bad, "a/local is ejected")
        assert {lab.get(address=bad.address).result for _ in range(3)} == {bad.name}


def test_two_nodes_never_both_step_aside(labs):
    lab = labs("tiers").start()
    first, second = lab.nodes
    first.mood.fault = "errors"
    with visitors(lab):
        await_log(first, "a/local is ejected")
        second.mood.fault = "errors"
        await_log(first, "a/local is back in service")
        lab.await_serving(A, first, second)
        assert "is ejected" not in second.log()
        first.mood.fault = None
        await_log(second, "a/local is ejected")
    lab.await_serving(A, first)


def test_ejection_ends_when_the_other_node_dies(labs):
    lab = labs("tiers").start()
    bad, good = lab.nodes
    warm_up(lab)
    bad.mood.fault = "slow"
    with visitors(lab):
        await_log(bad, "a/local is ejected")
    good.kill()
    await_log(bad, "a/local is back in service: too few other servers are left")
    wait_until(lambda: bad.name in lab.balancer.serving(A), 30, "the announcement")


def test_ejection_survives_the_drain_of_one_of_two_siblings(labs):
    """Either sibling may be the one that has promised to keep serving."""
    lab = labs("tiers", nodes=3).start()
    bad, *siblings = lab.nodes
    bad.mood.fault = "errors"
    with visitors(lab):
        await_log(bad, "a/local is ejected")
    for node in siblings:
        assert "error" not in lab.balancer.ask(f"set severity-output string; set server nodes/{node.name} state drain")
        time.sleep(3)  # longer than the promise lasts
        assert "is back in service" not in bad.log()
        lab.balancer.ask(f"set server nodes/{node.name} state ready")
        time.sleep(0.5)


@pytest.mark.parametrize("layout, starts_released", [("pair", True), ("tiers", False)])
def test_ejection_survives_a_hot_upgrade(labs, layout, starts_released):
    lab, current = labs(layout), Path(AEGISLB).parent
    bad, good = lab.nodes
    bad.program = str(release.install(release.built_tree() if starts_released else current, bad.folder))
    lab.start()
    release.install(current, bad.folder)
    bad.mood.fault = "errors"
    with visitors(lab):
        await_log(bad, "a/local is ejected")
    pid = int(re.search(r"Process (\d+) has taken over", bad.ask("upgrade", 60))[1])
    try:
        with traffic(lambda n: lab.get(body=b"x").result, 0.15) as results:
            time.sleep(4)  # longer than the old process's lease
        assert set(results) == {good.name}
        bad.mood.fault = None
        await_log(bad, "a/local is back in service: it (passed its trial|responds again)")
    finally:
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("pin", ["source", "cookie"])
def test_bound_client_leaves_its_node_that_gives_it_errors(labs, pin):
    lab = labs("tiers", 'sticky = { cookie = "sid"; };' if pin == "cookie" else "")
    if pin == "source":
        lab.balancer.changes["listener"] = f'routes = ( {{ sni = ["{A}"]; backend = "nodes"; balance = "source"; }} );'
    warm_up(lab.start())
    reply = lab.get()
    headers = [("Cookie", reply.headers.get("set-cookie", "a=b").split(";")[0])]
    own, other = sorted(lab.nodes, key=lambda node: node.name != reply.result)
    own.mood.fault = "errors"
    began = time.monotonic()
    wait_until(lambda: time.sleep(0.2) or lab.get(headers=headers).result != 500, 60, "the move")
    assert time.monotonic() - began >= 5
    assert lab.get(body=b"x", headers=headers).result == other.name


@pytest.mark.parametrize("layout", ["pair", "tiers"])
def test_client_of_a_drained_server_stays_when_the_active_one_fails(labs, layout):
    lab = labs(layout, 'sticky = { cookie = "sid"; };')
    own, other = lab.nodes
    own.changes["applications"] = own.changes["applications"].replace(
        "servers = (", f'servers = ( {{ name = "blue"; address = "127.0.0.1:{PORTS[C]}"; }}, ', 1)
    lab.start()
    reply = wait_until(lambda: (reply := lab.get()).seen.get("port") == PORTS[C] and reply, 30, "a client of blue")
    headers = [("Cookie", reply.headers["set-cookie"].split(";")[0])]
    own.ask("set server a/blue state drain local")
    own.mood.fault = "errors"
    with visitors(lab):
        await_log(own, "a/local fails its visitors")
    lab.await_serving(A, other)
    assert lab.get().result == other.name
    assert {lab.get(headers=headers).seen.get("port") for _ in range(4)} == {PORTS[C]}


@pytest.mark.parametrize("broken", [1, 2])
def test_bound_clients_move_only_to_the_node_that_has_passed_a_test(labs, broken):
    """The other broken node has no clients, so nothing but a test request shows its fault."""
    lab = labs("tiers", nodes=3)
    lab.balancer.changes["listener"] = f'routes = ( {{ sni = ["{A}"]; backend = "nodes"; balance = "source"; }} );'
    name = lab.start().get().result
    nodes = sorted(lab.nodes, key=lambda node: node.name != name)
    nodes[0].mood.fault = nodes[broken].mood.fault = "errors"
    with visitors(lab):
        await_log(nodes[0], "a/local fails its visitors")
    assert {lab.settle().get().result for _ in range(3)} == {nodes[3 - broken].name}
    assert not nodes[broken].mood.requests


@pytest.mark.long
@pytest.mark.parametrize("peer", ["guarded", "not_forwarding"])
def test_node_without_an_equal_partner_keeps_serving(labs, peer):
    lab = labs("pair", quic="")
    owner, standby = lab.nodes
    owner.changes["routes"] = route(A, 'allow = ["10.0.0.0/8"];' if peer == "guarded" else "forward = false;")
    lab.start()
    owner.mood.fault = "hang"
    with traffic(lambda n: lab.get(timeout=120 * SLOW).result, 1) as results:
        await_log(owner, "a/local is hung")
        wait_until(lambda: "a server is hung" in standby.ask("show services"), 30, "the announcement")
        owner.mood.fault = None
    assert set(results) == {owner.name} and not standby.mood.tests


def test_long_polls_stay_on_their_node(labs):
    lab = labs("pair").start()
    owner, standby = lab.nodes
    warm_up(lab)
    with traffic(lambda n: lab.get(A, "/poll?sleep=5").result, 0.2) as results:
        time.sleep(5)
    assert set(results) == {owner.name} and not standby.mood.requests and not owner.mood.tests + standby.mood.tests
