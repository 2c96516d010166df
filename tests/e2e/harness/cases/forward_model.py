"""A model of the rule for forwarding (doc/internals/forwarding.md), and generated nodes for it to judge.

The model first finds the route that owns a request, without looking at any state. Only then does it ask which nodes
may serve that route.
"""

import itertools
from collections import namedtuple

from harness.labs.cluster.forward_lab import A, B

WILDCARD = "*.aegisagent.ai"
NOT_FOUND, UNAVAILABLE = "not found", "unavailable"
# The backends: a has a running application, b refuses connections, and c is drained.
RUNNING = "a"
CONDITIONS = {
    "": ("", lambda request: True),
    "post": ('match = { method = "POST"; };', lambda request: request.is_post),
    "query": ('match = { query = { name = "k"; value = "1"; }; };', lambda request: request.is_marked),
    "header": ('match = { not = { header = { name = "X-K"; }; }; };', lambda request: not request.is_marked),
    "regex": ('match = { path_regex = "/x$"; };', lambda request: request.path.endswith("/x")),
}

Request = namedtuple("Request", "host path is_post is_marked")
REQUESTS = [Request(*values) for values in itertools.product(
    (A, B), ("/", "/x", "/api", "/api/x", "/api/v2/y"), (False, True), (False, True))]
# The state is "ready", "out of use" (drained, or barred from the VIP) or "stopped".
Node = namedtuple("Node", "name routes state")


class Route(namedtuple("Route", "host path condition backend has_guard forwards")):
    @property
    def key(self):
        """Identifies the application: routes with one key are the same route on different nodes."""
        return f"{self.host}{self.path}?{self.condition}"

    @property
    def url_rank(self):
        return self.host != WILDCARD, len(self.path)

    @property
    def rank(self):
        return self.url_rank, bool(self.condition)

    def covers(self, request):
        return self.host in (WILDCARD, request.host) and (request.path + "/").startswith(self.path + "/")

    def admits(self, request):
        return CONDITIONS[self.condition][1](request)

    def text(self):
        return " ".join([
            f'{{ host = ["{self.host}"]; path = "{self.path or "/"}"; backend = "{self.backend}";',
            CONDITIONS[self.condition][0], 'allow = ["10.0.0.0/8"];' * self.has_guard,
            "forward = false;" * (not self.forwards),
            f'headers = {{ request_set = {{ name = "X-Route"; value = "{self.key}"; }}; }}; }}'])


def generate(random, count, uses_forward_key):
    """Returns the routes of `count` nodes. Each has a part of one list, so that they overlap."""
    keys = dict.fromkeys((random.choice([A, A, B, WILDCARD]), random.choice(["", "", "/api", "/api/v2"]),
                          random.choice([""] * 4 + list(CONDITIONS))) for _ in range(7))
    return [[Route(*key, random.choice("aaaabc"), random.random() < 0.12,
                   random.random() < 0.85 or not uses_forward_key) for key in keys if random.random() < 0.55]
            for _ in range(count)]


def chosen_route(node, request):
    matching = [route for route in node.routes if route.covers(request) and route.admits(request)]
    return max(matching, key=lambda route: route.rank, default=None)


def is_excluded(entry, own, peer, theirs, request):
    """Tests whether a condition on the entry node keeps the request from a peer's route."""
    return any(route.covers(request) and not route.admits(request) and (not own or route.url_rank > own.url_rank)
               and not (theirs.url_rank > route.url_rank and route.key in [other.key for other in peer.routes])
               for route in entry.routes)


def offers(entry, peers, request, is_pair):
    """Yields each node and its route for the request, if that route could own it."""
    own = chosen_route(entry, request)
    if own:
        yield entry, own
    for peer in peers:
        theirs = chosen_route(peer, request)
        if theirs and own and theirs.key == own.key:
            yield peer, theirs
        elif theirs and not is_excluded(entry, own, peer, theirs, request):
            has_failed_over = (own and is_pair and peer.state == "stopped" and theirs.url_rank == own.url_rank
                               and theirs.condition != "regex")
            if not own or theirs.rank > own.rank and own.condition != "regex" and not has_failed_over:
                yield peer, theirs


def served_by(entry, own, holders):
    """Returns the results for a request whose owner is the route that the holders have."""
    is_local = (entry, own) in holders
    if is_local and own.backend == RUNNING:
        return {(entry.name, own.key)}
    allowed = [(node, route) for node, route in holders if node != entry and route.forwards
               and (own.forwards if is_local else True) and (route.has_guard or not (own and own.has_guard))]
    able = {(node.name, route.key) for node, route in allowed if node.state == "ready" and route.backend == RUNNING}
    return able or {UNAVAILABLE if own or allowed else NOT_FOUND}


def right_results(entry, peers, request, is_pair):
    """Returns the acceptable results: NOT_FOUND, UNAVAILABLE, or a node's name with the key of its route."""
    found = list(offers(entry, peers, request, is_pair))
    if not found:
        return {NOT_FOUND}
    best = max(route.rank for _, route in found)
    owners = {route.key for _, route in found if route.rank == best}  # two conditions can both hold
    return set().union(*(served_by(entry, chosen_route(entry, request), [pair for pair in found if pair[1].key == key])
                         for key in owners))
