"""The link between two providers loses packets, and at times all of them."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import signal
import subprocess
import time

import pytest

from harness.lab import SLOW, assert_within, inside, wait_until
from harness.labs.cluster.forward_lab import A, B, C, Handler
from harness.labs.cluster.places_lab import places_labs, problems, public
from harness.peers.api_mocks import Api, webhook
from harness.peers.cloudflare import Cloudflare

ZONE = "aegisagent.ai"
SITES = {A: "spread = true; sticky = true;", B: 'nodes = ["lb-02"];', C: ""}
INTERNET_S = float(os.environ.get("AEGISLB_INTERNET_S", "900"))  # for each of four pairs
ENVIRONMENT = ("running_as_root", "descriptors_low", "memory_lock_limit", "certificate")


@pytest.fixture
def labs(towns, authority):
    with places_labs(towns, authority) as make:
        yield make


class Leisurely(Handler):
    """Takes so long for /slow that each further request needs a new connection."""

    def do_POST(self):
        time.sleep(0.4 * self.path.startswith("/slow"))
        self.serve()


def test_gap_of_two_seconds_costs_no_request(labs):
    lab = labs(SITES, round_trip_ms=30).start(Leisurely)
    first, second = lab.nodes
    lab.stop_application(first, C)
    cookie = lab.cookie(first, second)
    kinds = [(A, cookie, b"x"), (B, (), b"x"), (C, (), b"x"), (A, (), b"x"), (A, cookie, None), (B, (), None)]
    # Requests begin every 7 ms, so the gap meets them in every phase. In the second round, the pool has connections.
    for prefix in ("/slow", "/pooled"):
        plan = [(lab.connect(first, host), f"{prefix}/{n}", headers, body)
                for n, (host, headers, body) in enumerate(kinds * 8)]
        with concurrent.futures.ThreadPoolExecutor(len(plan)) as pool:
            replies = []
            for n, (connection, path, headers, body) in enumerate(plan):
                if n == 30:
                    lab.gap(2)
                replies.append(pool.submit(connection.ask, path, None, body, headers))
                time.sleep(0.007)
        for (connection, path, headers, body), reply in zip(plan, replies):
            connection.__exit__()
            is_free = connection.name == A and not headers
            assert reply.result().result in ({"lb-01", "lb-02"} if is_free else {"lb-02"}), (connection.name, path)
        assert lab.deliveries(prefix) == {path: 1 for _, path, _, _ in plan}
    assert not first.lines("dead|eject") + second.lines("dead|eject")


def test_advice_after_a_longer_loss_names_the_member(labs):
    lab = labs(SITES, round_trip_ms=30)
    first, second = lab.nodes
    first.changes["sites"] = lab.sites({host: SITES[host] for host in (A, B)})
    lab.start()
    assert lab.get(first, B).result == "lb-02"
    lab.gap(60 * SLOW)
    began = time.monotonic()
    assert lab.get(first, B, body=b"x").status == 504
    assert_within(time.monotonic() - began, 8, "the wait for a dead member")
    assert lab.get(first, B).status == lab.get(first, C).status == 503
    wait_until(lambda: first.ask("show failures").count("forwarded to member lb-02") == 3, 10, "the three failures")
    for text in first.ask("show failures"), first.ask(f"diagnose {B}", 30), first.ask(f"diagnose {C}", 30):
        assert "forwarded to member lb-02" in text and "application's log" not in text, text
    assert "lb-02: it is down" in problems(first, "nodes_unavailable")[0]


@contextlib.contextmanager
def blocked_tcp(node):
    """The node's heartbeats continue, but its cluster port accepts nothing."""
    def nft(command):
        with inside(node.town.machine(node.name)):
            subprocess.run(["nft", command], check=True)
    nft("table inet block { chain in { type filter hook input priority 0; tcp dport 7946 drop; }; }")
    yield
    nft("delete table inet block")


def test_late_connection_moves_no_visitor(labs):
    lab = labs(SITES).start()
    first, second = lab.nodes
    cookie = lab.cookie(second, second)
    with lab.connect(first) as connection, concurrent.futures.ThreadPoolExecutor() as pool, blocked_tcp(second):
        reply = pool.submit(connection.ask, headers=cookie)
        time.sleep(2.6)
    assert reply.result().result == "lb-02"


@pytest.mark.parametrize("profile", ["default", "slow"])
def test_blocked_cluster_port_holds_no_request_that_another_copy_can_serve(labs, profile):
    lab = labs(SITES, profile=profile).start()
    first, second = lab.nodes
    cookie = lab.cookie(second, second) if profile == "default" else ()
    with blocked_tcp(second):
        began = time.monotonic()
        assert {lab.get(first, A, body=b"x", headers=cookie).result for _ in range(2)} == {"lb-01"}
    assert time.monotonic() - began > 1.9, "no request has tried the member"
    assert_within(time.monotonic() - began, 8, "two requests")


def test_only_the_first_request_waits_long_for_a_blocked_cluster_port(labs):
    lab = labs(SITES).start()
    first, second = lab.nodes
    cookie = lab.cookie(second, second)
    with blocked_tcp(second):
        assert lab.get(first, B, timeout=60).result == 503
        began = time.monotonic()
        assert lab.get(first, B, timeout=60).result == 503
        assert lab.get(first, headers=cookie, timeout=60).result == "lb-01"
        elapsed = time.monotonic() - began
    wait_until(lambda: lab.get(first, B).result == "lb-02", what="the member")
    with concurrent.futures.ThreadPoolExecutor() as pool, lab.connect(first) as connection, blocked_tcp(second):
        reply = pool.submit(connection.ask, headers=cookie)
        time.sleep(2.6)
    assert reply.result().result == "lb-02"
    assert_within(elapsed, 10, "two further requests")


def visit(lab, at, host, headers, expected, ends):
    """Sends numbered POSTs. Returns their paths, and those that did not get the response of the expected node."""
    sent, failed, rng = [], [], random.Random(f"{at.name}{host}{expected.name}")
    for n in itertools.takewhile(lambda _: time.monotonic() < ends, itertools.count()):
        sent.append(f"/post/{at.name}/{host}/{expected.name}/{n}")
        reply = lab.get(at, host, sent[-1], b"x" * rng.choice([1, 5000]), headers, timeout=60)
        if reply.result != expected.name:
            failed.append((sent[-1], reply.result))
        time.sleep(rng.uniform(0, 1) if rng.random() < 0.98 else 20)  # a pause lets pooled connections idle
    return sent, failed


def make_gaps(lab, seed, ends):
    rng, n = random.Random(seed), 0
    while time.monotonic() < ends:
        lab.gap(seconds := rng.choice([2, rng.uniform(0.1, 2)]))
        time.sleep(seconds + rng.uniform(5, 25))
        n += 1
    return n


@pytest.mark.long
def test_hour_of_internet(labs):
    """Four pairs share the hour. The link has 1 % loss, and gaps of up to 2 s."""
    pairs = [labs(SITES, round_trip_ms=30, loss=0.01) for _ in range(4)]
    hooks, providers = [], [Cloudflare(None, None, [ZONE]) for _ in pairs]
    for lab, provider in zip(pairs, providers):
        token = lab.secret("token", Cloudflare.TOKEN)
        for node in lab.nodes:
            provider.listen(lab.town.machine(node.name))
            provider.add_address(ZONE, node.changes["link"])
            node.changes["public"] = public(node.changes["link"], node.address)
            provider.add_address(ZONE, node.address)
            node.changes["top"] += (f'dns_failover = {{ names = ["{ZONE}"]; token_file = "{token}";'
                                    f' api_url = "{provider.url}"; }};')
            with inside(lab.town.machine(node.name)):
                hooks.append(Api(webhook))
            node.changes["top"] += f'alerts = {{ targets = ( {{ type = "webhook"; url = "{hooks[-1].url}"; }} ); }};'
        lab.start()
    plans = [[(at, *visitor) for at in lab.nodes for visitor in [
        (B, (), lab.nodes[1]), *((A, lab.cookie(at, of), of) for of in lab.nodes)]] for lab in pairs]
    wait_until(lambda: all(record["comment"] for each in providers for record in each.records), 30, "the marks")
    marked, ends = time.monotonic(), time.monotonic() + INTERNET_S
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        gaps = [pool.submit(make_gaps, lab, seed, ends) for seed, lab in enumerate(pairs)]
        visits = [[pool.submit(visit, lab, *visitor, ends) for visitor in plan] for lab, plan in zip(pairs, plans)]
    print(f"{sum(len(v.result()[0]) for v in itertools.chain(*visits))} POSTs, {sum(g.result() for g in gaps)} gaps")
    for lab, of_pair in zip(pairs, visits):
        assert [failure for v in of_pair for failure in v.result()[1]] == []
        assert lab.deliveries("/post") == {path: 1 for v in of_pair for path in v.result()[0]}
        assert [line for node in lab.nodes for _, line in node.lines("dead|eject")] == []
    assert [change for provider in providers for change in provider.changes if change.time > marked] == []
    print("reads of each zone:", [sum(call.time > marked for call in provider.calls) for provider in providers])

    def alerts():
        return [r.body for hook in hooks for r in hook.requests if not r.body["kind"].startswith(ENVIRONMENT)]
    assert alerts() == []
    pairs[0].nodes[1].send(signal.SIGKILL)
    wait_until(alerts, 60, "an alert, which shows that the webhook works")
    for server in hooks + providers:
        server.end()
