"""While one reachable node can serve a request, the request succeeds, and it never reaches another application.

Clients send requests on new and on open connections, while a seeded schedule stops, starts, drains and moves the
applications. Other seeds give the nodes different files, and a model judges each response. AEGISLB_SEEDS=N runs more
of both with --long.
"""

import collections
import os
import random
import threading
import time

import pytest

from harness.cases import forward_model as model
from harness.lab import wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import A, B, CHECKED, applications, forward_labs, route, routes

HOSTS = (A, B)
STEPS = 14
ROUNDS = 4
SEEDS = int(os.environ.get("AEGISLB_SEEDS", "6"))


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


class Visitor(threading.Thread):
    """Alternates between GET and POST. An HTTP/2 or HTTP/3 connection carries both hosts, as a browser's does."""

    def __init__(self, lab, version, keeps_open, host):
        super().__init__(daemon=True)
        self.lab, self.version, self.keeps_open, self.host = lab, version, keeps_open, host
        self.results, self.is_done, self.connection = [], False, None
        self.goal, self.woken = 0, threading.Event()

    def ask(self, number):
        host = self.host if self.version == 1 else HOSTS[number // 8 % 2]
        body = b"x" * (number % 3 * 20000 + 10) if number % 2 and self.version < 3 else None
        started = time.monotonic()
        try:
            self.connection = self.connection or self.lab.connect(host, self.version)
            reply = self.connection.ask(f"/{self.name}/{number}", host, body)
            outcome = "ok" if reply.seen.get("body") == (body or b"").decode() else reply.status
        except Exception as error:
            outcome = repr(error)
        if self.connection and (outcome != "ok" or self.connection.is_retired or not self.keeps_open):
            self.connection = self.connection.__exit__()
        self.results.append((started, time.monotonic(), host, body is not None, outcome))

    def hurry_until(self, goal):
        """The visitor sends requests quickly until it has this many results, and then slowly."""
        self.goal = goal
        self.woken.set()

    def run(self):
        while not self.is_done:
            self.ask(len(self.results))
            self.woken.clear()
            self.woken.wait(0.01 if len(self.results) < self.goal else 0.25)
        if self.connection:
            self.connection.__exit__()


class Schedule:
    """Changes one application at a time, and always leaves a node that can serve each host."""

    def __init__(self, lab, visitors, seed):
        self.lab, self.visitors, self.random = lab, visitors, random.Random(seed)
        self.states = {(node, host): "serving" for node in lab.nodes for host in HOSTS}
        self.deaths, self.story = [], []

    def let_requests_pass(self, count):
        for visitor in self.visitors:
            visitor.hurry_until(len(visitor.results) + count)
        wait_until(lambda: all(len(visitor.results) >= visitor.goal for visitor in self.visitors), 120, "more requests")

    def begin_change(self):
        """Returns while all visitors are busy, so that the change hits requests in flight."""
        before = sum(len(visitor.results) for visitor in self.visitors)
        for visitor in self.visitors:
            visitor.hurry_until(len(visitor.results) + 8)
        wait_until(lambda: sum(len(visitor.results) for visitor in self.visitors) > before, 120, "a request")

    def reload(self, node):
        node.reload(routes=routes(*(host for host in HOSTS if self.states[node, host] != "moved"),
                                  '{ path = "/health"; respond = { body = "ok"; }; }'))

    def take_away(self, node, host, state):
        self.states[node, host] = state
        self.begin_change()
        if state == "stopped":
            started = time.monotonic()
            self.lab.stop_application(node, host)
            self.deaths.append((started, time.monotonic(), host))
        elif state == "moved":
            self.reload(node)
        else:
            node.ask(f"set server {host[0]}/local state {state} local")

    def bring_back(self, node, host):
        state, self.states[node, host] = self.states[node, host], "serving"
        self.begin_change()
        if state == "stopped":
            self.lab.start_application(node, host)
        elif state == "moved":
            self.reload(node)
            for member in self.lab.members:
                wait_until(lambda: node.name in member.serving(host), 30, "the announcement of the new route")
            self.lab.settle()
        else:
            node.ask(f"set server {host[0]}/local state ready local")

    def step(self):
        node, host = self.random.choice(list(self.states))
        if self.states[node, host] == "serving":
            others = [other for other in self.lab.nodes if other is not node]
            if all(self.states[other, host] != "serving" for other in others):
                self.bring_back(self.random.choice(others), host)
                self.let_requests_pass(1)
            self.take_away(node, host, self.random.choice(["stopped", "stopped", "drain", "maint", "moved"]))
        else:
            self.bring_back(node, host)
        self.story.append((round(time.monotonic(), 3), node.name, host, self.states[node, host]))
        self.let_requests_pass(self.random.choice([2, 6, 12]))

    def is_excused(self, started, ended, host, is_post, outcome):
        """A request in a dying application cannot be repeated if it is a POST or its response has begun."""
        return any(host == dead and started <= end and ended >= begin for begin, end, dead in self.deaths) and (
            outcome == 502 and is_post or outcome in (0, 200) or "IncompleteRead" in str(outcome))


def check_promise(lab, seed):
    lab.start()
    versions = (1, 2, 3) if h3_lab.is_built_in() else (1, 2)
    visitors = [Visitor(lab, 1, False, A), Visitor(lab, 2, False, B), Visitor(lab, 1, True, B),
                *(Visitor(lab, version, True, A) for version in versions)]
    schedule = Schedule(lab, visitors, seed)
    for visitor in visitors:
        visitor.start()
    try:
        schedule.let_requests_pass(3)
        for _ in range(STEPS):
            schedule.step()
    finally:
        for visitor in visitors:
            visitor.is_done = True
        for visitor in visitors:
            visitor.join()
    results = [(visitor.version, *result) for visitor in visitors for result in visitor.results]
    lost = [result for result in results if result[-1] != "ok"]
    failed = [result for result in lost if not schedule.is_excused(*result[1:])]
    print(f"{len(results)} requests, {len(failed)} failed, {len(lost) - len(failed)} lost in a dying application")
    assert not failed, (collections.Counter(result[-1] for result in failed), failed[:5], schedule.story)


def make_lab(labs, layout, seed):
    """Some seeds have no health checks, so that only a failed connect reveals a stopped application."""
    return labs(layout, nodes=3 if layout == "tiers" and seed % 2 else 2,
                applications=applications('health = { type = "none"; };' if seed % 3 == 2 else CHECKED))


@pytest.mark.parametrize("layout, seed", [("pair", 0), ("pair", 2), ("tiers", 1)])
def test_no_request_fails_while_a_node_can_serve_it(labs, layout, seed):
    check_promise(make_lab(labs, layout, seed), seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3, 3 + SEEDS))
@pytest.mark.parametrize("layout", ["pair", "tiers"])
def test_more_schedules(labs, layout, seed):
    check_promise(make_lab(labs, layout, seed), seed)


# --- nodes whose files differ ---

class Round:
    """One set of files and node states. Each node also has a host of its own, whose SNI name leads to that node."""

    def __init__(self, lab, number, nodes):
        self.lab, self.nodes, self.is_pair = lab, nodes, lab.layout == "pair"
        self.hosts = {node.name: f"{node.name}-{number}.rbnk.uk" for node in nodes}
        self.entries = nodes[:1] if self.is_pair else [node for node in nodes if node.state == "ready"]

    def apply(self):
        lab = self.lab
        for member, node in zip(lab.nodes, self.nodes):
            is_out = node.state == "out of use"
            member.reload(routes=routes(route(self.hosts[node.name], to=A), *(each.text() for each in node.routes)),
                          cluster='track = ( { command = "false"; } );' * (is_out and self.is_pair))
            if lab.balancer:
                lab.balancer.ask(f"set server nodes/{node.name} state {'drain' if is_out else 'ready'}")
        wait_until(lambda: all(member.serving(host) for member in lab.members for host in self.hosts.values()), 30,
                   "the announcements")
        lab.settle()
        for member, node in zip(lab.nodes, self.nodes):
            if node.state == "stopped":
                member.end()
        wait_until(lambda: all(self.has_learned(entry, node) for entry in self.entries for node in self.nodes
                               if node != entry), 30, "the states of the nodes")

    def has_learned(self, entry, node):
        text = self.lab.town.nodes[entry.name].ask(f"explain {self.hosts[node.name]}")
        if self.is_pair and node.state == "out of use":  # announced together with its routes
            return f"to {node.name} " in text
        return f"forward  {'to' if node.state == 'ready' else 'not to'} {node.name} " in text

    def results(self, entry, requests):
        while requests:
            with self.lab.connect(self.hosts[entry.name]) as connection:
                while requests and not connection.is_retired:
                    request = requests.pop()
                    reply = connection.ask(request.path + "?k=1" * request.is_marked, request.host,
                                           b"" if request.is_post else None, [("X-K", "1")] * request.is_marked)
                    yield request, {
                        200: (reply.result, reply.sent.get("x-route")), 404: model.NOT_FOUND, 421: model.NOT_FOUND,
                        502: model.UNAVAILABLE, 503: model.UNAVAILABLE}.get(reply.status, reply.status)


def check_ownership(labs, seed):
    """A third of the seeds use `forward = false`, so the others also run on a release without that key."""
    chance, counts = random.Random(seed), collections.Counter()
    lab = labs("tiers" if seed % 2 else "pair", nodes=2 + seed % 2, quic="",
               applications=applications('health = { type = "none"; }; retries = 0;')).start()
    for member in lab.nodes:
        lab.stop_application(member, B)
        member.ask("set server c/local state drain local")
    for number in range(ROUNDS):
        states = ["ready"] * 3 + ["out of use"] + ["stopped"] * 2 * (number == ROUNDS - 1)
        files = model.generate(chance, len(lab.nodes), seed % 3 == 0)
        current = Round(lab, number, [model.Node(member.name, file, chance.choice(states) if i else "ready")
                                      for i, (member, file) in enumerate(zip(lab.nodes, files))])
        current.apply()
        for entry in current.entries:
            peers = [node for node in current.nodes if node != entry]
            for request, result in current.results(entry, list(model.REQUESTS)):
                right = model.right_results(entry, peers, request, current.is_pair)
                assert result in right, f"{request} at {entry.name}\n" + "\n".join(map(str, current.nodes))
                counts[result if isinstance(result, str) else "local" if result[0] == entry.name else "forwarded"] += 1
    print(dict(counts))


@pytest.mark.parametrize("seed", range(4))
def test_only_the_route_that_owns_a_request_serves_it(labs, seed):
    check_ownership(labs, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4, 4 + SEEDS))
def test_more_files(labs, seed):
    check_ownership(labs, seed)
