"""Generated sites, paths, rules and labels, once with starred paths and once without the stars.

The two files respond alike.
"""

import collections
import json
import os
import random

import pytest

from harness.cases.labels_generator import OTHER, generate_containers, generate_discovery
from harness.cases.sites_generator import REQUESTS, A, B, generate, sites_of
from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, DoorsLab, paths
from harness.labs.discovery_lab import NO_DNS
from harness.labs.mtls_lab import Daemon
from harness.peers.docker_mock import Docker

TOP = NO_DNS + """backends = ({ name = "app"; APP }, { name = "api"; API });
                  middleware = ({ name = "staff"; PASSWORD });"""
ACTIONS = ["", "", "", 'backend = "api";', 'backend = "api";',
           'backend = "app"; rewrite = { strip_prefix = "/api/*"; };']


def without_stars(sites):
    return [site.replace('"/*"', '"/"').replace('/*"', '"') for site in sites]


def generate_sites(rng, lab, top):
    """Returns starred sites that also load without their stars."""
    while True:
        routes = generate(rng, stars=True)
        for route in routes:
            route.action = rng.choice(ACTIONS)
            if route.site and route.site.guard:  # entries that inherit a rule, beside those that drop it
                route.guard = rng.choice([route.guard, ""])
                route.is_public = not route.guard and rng.random() < 0.4
        sites = [site.removesuffix(paths()) for site in sites_of(routes)]
        if sites != without_stars(sites) and lab.check(*without_stars(sites), top=top).returncode == 0:
            return sites


def generate_request(rng):
    """Clients have many addresses, because the containers throttle one that keeps sending Bob's password."""
    request = rng.choice(REQUESTS)
    return request | {"host": rng.choice([A, A, B, "x.example.test", OTHER]), "tls": rng.random() < 0.9,
                      "client": f"{rng.choice(['198.51.100', '100.64.0'])}.{rng.randrange(1, 255)}",
                      "headers": request["headers"] | (BOB if rng.random() < 0.2 else {})}


def observe(lab, sites, top, requests):
    """Returns each request's status, and the application and the line of the route that served it."""
    def has_containers():
        discovery = json.loads(lab.daemon.ask("show discovery json"))
        return discovery["state"] == "connected" and not discovery["pending"]

    lab.load(*sites, top=top)
    if "discovery" in top:
        wait_until(has_containers, 30, "the containers")
    return [(r.status, r.seen.get("application"), r.seen.get("x-line")) for r in lab.visit_all(requests)]


def compare(rng, lab, top, counts):
    sites = generate_sites(rng, lab, top)
    requests = [generate_request(rng) for _ in range(40)]
    plain, starred = (observe(lab, version, top, requests) for version in (without_stars(sites), sites))
    for request, without, result in zip(requests, plain, starred):
        assert result == without, request
        counts[result[1]] += 1


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 2))))
def test_a_star_admits_no_further_request(network, tmp_path, seed):
    rng, counts = random.Random(seed), collections.Counter()
    with DoorsLab(tmp_path, start=False) as lab:
        docker = Docker()
        lab.callback(docker.end)
        for case in range(4):
            generate_containers(rng, docker, lab.api.port)
            top = TOP + (generate_discovery(rng, docker) if case > 0 else "")
            lab.daemon = Daemon(tmp_path, str(case))
            with lab.daemon.running(lab.text("SITE APP", top=top)):
                for _ in range(5):
                    compare(rng, lab, top, counts)
    print("counts", counts)
    assert counts["APP"] and counts[None]
