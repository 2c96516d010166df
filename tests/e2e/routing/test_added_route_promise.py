"""Adding a route without `public` to generated sites lets no client into a page that refused that client before.

The oracle knows what each rule covers and whom it refuses, and nothing about precedence. It excuses a rule that the new
route replaces within that rule's path, a block, and the rule of a less specific host.
"""

import collections
import os
import random

import pytest

from harness.cases.sites_generator import (ADMINS, KINDS, REQUESTS, A, B, add_route, generate, refuses, sites_of,
                                           visitor)
from harness.labs.access.doors_lab import DoorsLab, paths
from harness.labs.dashboard_lab import write_users

TOP = 'backends = ({ name = "app"; APP }, { name = "api"; API }); middleware = ({ name = "staff"; PASSWORD });'


def observe(lab, routes, requests):
    """Returns the responses, or None if the file is refused."""
    lab.daemon.write(lab.text(*(site.removesuffix(paths()) for site in sites_of(routes)), top=TOP))
    if lab.daemon.ask("reload").strip():
        return None
    return lab.visit_all(requests)


def replaces(route, rule):
    return route is not rule and KINDS.get(route.guard) == KINDS.get(rule.guard) != "deny" and (
        route.guard != "BLOCK" and route.path.startswith(rule.path))


def is_excused(routes, new, request, response):
    taker = next(route for route in routes if route.line == int(response.seen["x-line"]))
    refusing = [route for route in routes if refuses(route.guard, request)]
    spelled = request | {"target": request["target"].lower()}
    on_host = [route for route in routes if request["host"] in route.hosts and route.covers(request, taker)]
    is_public = taker.is_public or (taker.site and taker.site.is_public)
    has_reason = any(rule.covers(spelled, taker) and (
        rule.guard == "BLOCK" or replaces(new, rule) or (request["host"] not in rule.hosts and len(new.hosts) > 0 and (
            not rule.hosts or "*" in rule.hosts[0]))) for rule in refusing)
    return has_reason and (is_public or all(
        rule.guard == "BLOCK" or any(replaces(route, rule) for route in routes if route.covers(request, taker))
        for rule in refusing if rule in on_host))


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 2))))
def test_an_added_route_admits_no_further_client(network, tmp_path, seed):
    rng, counts = random.Random(seed), collections.Counter()
    (tmp_path / "admins").mkdir()
    write_users(tmp_path / "admins", "ann", password="secret")
    with DoorsLab(tmp_path) as lab:
        while counts["files"] < 12:
            routes = generate(rng, guards=[ADMINS, 'allow = "198.51.100.0/24";'])
            more, new = add_route(rng, routes)
            requests = [request | visitor(rng, request) for request in rng.choices(
                [r for r in REQUESTS if r["host"] in (A, B) and new.covers(r | {"target": r["target"].lower()}, new)]
                or REQUESTS, k=30)]
            before = observe(lab, routes, requests)
            after = before and observe(lab, more, requests)
            if not after:
                continue
            counts["files"] += 1
            for request, old, response in zip(requests, before, after):
                if old.status in (401, 403):
                    counts["gained" if response.seen else "kept"] += 1
                    assert not response.seen or is_excused(more, new, request, response), (
                        f"{request} through line {new.line} of\n{lab.daemon.conf.read_text()}")
    print("counts", counts)
    assert counts["kept"]
