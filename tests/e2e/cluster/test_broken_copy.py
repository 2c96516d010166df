"""The visitors of a pair leave a copy that gives them errors or makes them give up, if the other would serve them."""

import contextlib
import os
import re
import signal
import subprocess
import time

import pytest

from harness import release
from harness.lab import SLOW, inside, wait_until
from harness.labs.cluster.forward_lab import A, B, applications, forward_labs, route, routes
from harness.peers.moody_server import PATIENCE_S, Mood, traffic

VISITORS = [f"10.10.10.{n}" for n in range(71, 75)]
STAYS_S = 10  # twice as long as errors take to move visitors


@pytest.fixture
def pair(towns, authority):
    with forward_labs(towns, authority) as make:
        lab = make("pair", applications=applications(""))
        for node in lab.nodes:
            node.mood = Mood(node.name)
            node.mood.spared = ("/logo.png",)
            lab.start_application(node, A, node.mood.handler)
        with inside(lab.town.machine("client")):
            for address in VISITORS:
                subprocess.run(["ip", "address", "add", f"{address}/24", "dev", "eth0"], check=True)
        yield lab
        for node in lab.nodes:
            node.mood.fault = None


def warm_up(lab):
    lab.start()
    assert {lab.get(A, path).result for path in ("/", "/page", "/cart", "/logo.png")} == {"lb-01"}
    return lab.nodes


def visitors(lab, paths=("/", "/page", "/page", "/logo.png"), sources=VISITORS, **options):
    return traffic(lambda n: lab.get(A, paths[n % len(paths)], source=sources[n // 4 % len(sources)],
                                     timeout=PATIENCE_S, **options).result, 0.12)


@contextlib.contextmanager
def moving(standby, at_least_s, at_most_s):
    began = time.monotonic()
    yield lambda: wait_until(lambda: standby.mood.requests, at_most_s, "a visitor at the other copy")
    assert standby.mood.requests and time.monotonic() - began >= at_least_s


def assert_visitors_stay(lab, seconds=STAYS_S, **options):
    with visitors(lab, **options):
        time.sleep(seconds)
    assert not lab.nodes[1].mood.requests


@pytest.mark.parametrize("fault, at_least_s, at_most_s", [("errors", 5, 8), ("hang", 20, 25)])
def test_static_files_do_not_hold_visitors(pair, fault, at_least_s, at_most_s):
    owner, standby = warm_up(pair)
    owner.mood.fault = fault
    with moving(standby, at_least_s, at_most_s) as wait, visitors(pair):
        wait()
    assert {pair.get(A, path, body=b"x").result for path in ("/page", "/logo.png")} == {standby.name}
    owner.mood.fault = None
    results = []
    wait_until(lambda: results.append(pair.get().result) or results[-5:] == [owner.name] * 5, 30, "the return")
    assert results == sorted(results, reverse=True), "visitors return all at once"


@pytest.mark.parametrize("released", [0, 1], ids=["owner", "standby"])
def test_visitors_move_in_a_pair_with_the_latest_release(pair, released):
    pair.nodes[released].program = str(release.built_tree() / "aegislb")
    owner, standby = warm_up(pair)
    owner.mood.fault = "errors"
    with visitors(pair, paths=("/", "/page", "/logo.png")):
        wait_until(lambda: standby.mood.requests, 30, "a visitor at the other copy")
    owner.mood.fault = None
    wait_until(lambda: pair.get().result == owner.name, 30, "the return")


def test_path_that_fails_on_one_copy_is_tested_without_the_visitors_data(pair):
    owner, standby = warm_up(pair)
    owner.mood.spared, owner.mood.fault = ("/", "/page", "/logo.png"), "errors"
    headers = [("Cookie", "session=secret"), ("Authorization", "Bearer secret")]
    with moving(standby, 5, 15) as wait, visitors(pair, ("/", "/page", "/cart?secret", "/logo.png"), headers=headers):
        wait()
    assert "/cart" in {path for _, path, _ in standby.mood.tests}
    assert "secret" not in str(owner.mood.tests + standby.mood.tests)
    assert {headers["X-Forwarded-Proto"] for *_, headers in standby.mood.tests} == {"https"}
    pid = int(re.search(r"Process (\d+) has taken over", owner.ask("upgrade", 60))[1])
    try:
        with visitors(pair) as results:
            time.sleep(4)
        assert set(results) == {standby.name}
        owner.mood.fault = None
        wait_until(lambda: pair.get().result == owner.name, 30, "the return")
    finally:
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("paths", [("/", "/page", "/never-worked"), ("/cart", *["/page"] * 14)], ids=["new", "rare"])
def test_visitors_stay_for_a_path_that_never_worked_or_that_few_need(pair, paths):
    owner, _ = warm_up(pair)
    owner.mood.spared, owner.mood.fault = ("/", "/page"), "errors"
    assert_visitors_stay(pair, 15, paths=paths)
    assert {path for _, path, _ in owner.mood.tests} == {"/"}


@pytest.mark.parametrize("spared", [("/", "/logo.png"), ("/logo.png",)], ids=["one_path", "all_pages"])
def test_visitors_stay_if_the_page_fails_on_every_copy(pair, spared):
    for node in warm_up(pair):
        node.mood.spared, node.mood.fault = spared, "errors"
    assert_visitors_stay(pair)
    assert 0 < len(pair.nodes[1].mood.tests) <= STAYS_S * SLOW


def test_visitors_stay_if_both_copies_recover_a_moment_apart(pair):
    """Their database was down, and one copy takes longer to reconnect."""
    owner, standby = warm_up(pair)
    owner.mood.fault = standby.mood.fault = "errors"
    with visitors(pair):
        time.sleep(7)
        standby.mood.fault = None
        time.sleep(2)
        owner.mood.fault = None
        time.sleep(3)
    assert not standby.mood.requests


def test_visitors_stay_if_the_other_copy_is_not_deployed(pair):
    owner, standby = warm_up(pair)
    owner.mood.fault, standby.mood.fault = "errors", "undeployed"
    assert_visitors_stay(pair)
    assert standby.mood.tests
    standby.mood.fault = None
    wait_until(lambda: pair.get().result == standby.name, 30, "the move")


def test_visitors_stay_while_only_two_of_them_give_up(pair):
    owner, _ = warm_up(pair)
    owner.mood.fault = "hang"
    assert_visitors_stay(pair, 25, sources=VISITORS[:2])


def test_visitors_move_if_all_pages_fail_behind_a_cached_front_page(pair):
    owner, standby = warm_up(pair)
    pages = [f"/product/{n}" for n in range(23)]
    assert {pair.get(A, path).result for path in pages} == {owner.name}
    owner.mood.spared, owner.mood.fault = ("/",), "errors"
    with moving(standby, 5, 30) as wait, visitors(pair, pages):
        wait()


def test_a_restart_during_maintenance_moves_nobody(pair):
    owner, standby = warm_up(pair)
    with visitors(pair):
        for fault, seconds in (("maintenance", 7), ("errors", 2), ("maintenance", 2)):
            owner.mood.fault = fault
            time.sleep(seconds)
    assert not standby.mood.requests


def test_a_job_that_fails_a_few_times_is_not_run_by_tests(pair):
    owner, standby = warm_up(pair)
    owner.mood.spared, owner.mood.fault = ("/",), "errors"
    for _ in range(8):
        assert pair.get(A, "/cart").result == 500
        time.sleep(1)
    assert {path for _, path, _ in owner.mood.tests + standby.mood.tests} == {"/"}


def test_a_path_is_rarely_tested_once_its_visitors_have_left(pair):
    owner, standby = warm_up(pair)
    owner.mood.spared, owner.mood.fault = ("/",), "errors"
    with visitors(pair, ("/", "/cart")):
        wait_until(lambda: standby.mood.requests, 30, "the move")
        before = len(owner.mood.tests), len(standby.mood.tests)
        time.sleep(15)
    assert len(owner.mood.tests) <= before[0] + 6 and len(standby.mood.tests) == before[1]


def override(lab, node, change):
    """Lets change(handler, status) decide the status of a node's copy."""
    class Changed(node.mood.handler):
        def respond(self, status, seconds):
            super().respond(change(self, status), seconds)
    lab.stop_application(node, A)
    lab.start_application(node, A, Changed)


def test_clients_with_an_api_key_move_although_a_test_request_is_refused(pair):
    for node in pair.nodes:
        override(pair, node, lambda h, status: 401 if status == 200 and "X-Api-Key" not in h.headers else status)
    owner, standby = pair.start().nodes
    key = [("X-Api-Key", "secret")]
    assert pair.get(headers=key).result == owner.name
    owner.mood.fault = "errors"
    with moving(standby, 15, 25) as wait, visitors(pair, ("/", "/page"), headers=key):
        wait()


def test_a_front_page_that_never_worked_moves_nobody_to_a_copy_that_is_not_deployed(pair):
    owner, standby = pair.start().nodes
    owner.mood.spared, owner.mood.fault, standby.mood.fault = ("/api",), "errors", "undeployed"
    assert pair.get().result == 500
    assert_visitors_stay(pair, paths=("/api",))


def test_visitors_of_a_second_host_move_before_one_of_them_fails(pair):
    for node in pair.nodes:
        node.changes["routes"] = routes(A, route(B, to=A))
    owner, standby = warm_up(pair)
    assert pair.get(A, host=B).result == owner.name
    owner.mood.fault = "errors"
    with visitors(pair):
        wait_until(lambda: standby.mood.requests, 30, "the move")
    assert pair.get(A, "/hook", host=B, body=b"x").result == standby.name


def test_visitors_of_many_hosts_move_although_a_default_page_works(pair):
    hosts = [f"tenant-{n}.aegisagent.ai" for n in range(30)]
    for node in pair.nodes:
        node.changes["routes"] = '{ backend = "a"; }'
    owner, standby = pair.start().nodes
    assert {pair.get(A, host=host).result for host in (pair.address, *hosts)} == {owner.name}
    owner.mood.spared, owner.mood.fault = (pair.address,), "errors"
    with traffic(lambda n: pair.get(A, host=hosts[n % len(hosts)]).result, 0.06) as results:
        wait_until(lambda: results[-len(hosts):] == [standby.name] * len(hosts), 20, "all hosts to move")
