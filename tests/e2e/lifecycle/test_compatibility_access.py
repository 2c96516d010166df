"""An upgrade admits no further request without credentials.

Two versions run one after the other, with the same generated sites, Docker labels and state directory.
NEWS announces one exception: a route that the release lists as `route_left_out` is now served.
"""

import json
import os
import random
import re
import subprocess
from unittest import mock

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.cases.labels_generator import OTHER, generate_containers, generate_discovery
from harness.cases.sites_generator import ADMINS, REQUESTS, A, B, generate, sites_of, visitor
from harness.lab import wait_until
from harness.labs.access.doors_lab import INSIDER, STRANGER, DoorsLab, doors_in, paths
from harness.labs.dashboard_lab import write_users
from harness.labs.discovery_lab import NO_DNS
from harness.labs.mtls_lab import Daemon
from harness.peers.docker_mock import Docker

CASES = 6


def generate_file(rng, lab, docker, program, stars):
    """Returns a configuration that `program` accepts, its routes, and those that it leaves out.

    `docker` may be None.
    """
    for _ in range(200):
        routes = generate(rng, stars)
        if stars and not any(route.path.endswith("*") for route in routes):
            continue
        discovery = generate_discovery(rng, docker) if docker else ""
        text = lab.text(*(site.removesuffix(paths()) for site in sites_of(routes)), top=f"""{NO_DNS} {discovery}
            backends = ({{ name = "app"; APP }}); middleware = ({{ name = "staff"; PASSWORD }});""")
        lab.daemon.write(text)
        checked = subprocess.run([program, "-c", "-f", lab.daemon.conf], capture_output=True, text=True)
        if checked.returncode == 0:
            lines = re.findall(r":(\d+): .*this route is left out, because it would be unprotected", checked.stderr)
            return text, routes, [route for route in routes if str(route.line) in lines]
    pytest.fail(checked.stderr)


def observe(lab, program, text, requests):
    def has_containers():
        discovery = json.loads(lab.daemon.ask("show discovery json"))
        return discovery["state"] == "connected" and not discovery["pending"]

    with mock.patch("harness.labs.mtls_lab.AEGISLB", str(program)), lab.daemon.running(text):
        if "discovery" in text:
            wait_until(has_containers, 30, "the containers")
        return [lab.visit(**request) for request in requests]


def is_announced(routes, left_out, before, after):
    """A route that was left out may get past a block or another host's rule, but not past a rule of its own host."""
    route = next((route for route in left_out if str(route.line) == after.seen.get("x-line")), None)
    if not route:
        return False
    return before.status not in (401, 403) or any(
        other.guard == "BLOCK" or (other.guard and other.hosts != route.hosts) for other in routes)


def newly_admitted(folder, seed, old, new, stars):
    """Describes each case in which a request reaches a server only with the program `new`."""
    rng, reached, found = random.Random(seed), set(), []
    with DoorsLab(folder, start=False) as lab:
        docker = Docker()
        lab.callback(docker.end)
        for case in range(CASES):
            lab.daemon = Daemon(folder, str(case))
            generate_containers(rng, docker, lab.api.port)
            text, routes, left_out = generate_file(rng, lab, None if stars and case % 2 else docker, old, stars)
            requests = [request | {"host": rng.choice([A, B, OTHER]), "tls": rng.random() < 0.7}
                        for request in rng.sample(REQUESTS, 60)]
            if stars:
                requests = [request | {"client": rng.choice([STRANGER, INSIDER])} for request in requests]
            before, after = (observe(lab, program, text, requests) for program in (old, new))
            reached |= {response.seen.get("application") for response in after}
            if admitted := [f"{a.status}, then {b.seen['application']}: {request}"
                            for request, a, b in zip(requests, before, after)
                            if b.seen and not a.seen and not is_announced(routes, left_out, a, b)]:
                labels = [f"{c['Status']}: {c['Labels']}" for c in docker.containers.values()]
                found.append("\n".join([*admitted[:3], *labels, text]))
    assert None in reached and len(reached) > 1
    return found


@pytest.mark.parametrize("stars", [False, True], ids=["plain", "starred"])
@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 2))))
def test_an_upgrade_admits_no_further_request(network, tmp_path, seed, stars):
    found = newly_admitted(tmp_path, seed, release.built_tree() / "aegislb", AEGISLB, stars)
    assert not found, "\n\n".join(found)


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 1))))
def test_a_file_with_starred_paths_still_loads(tmp_path, seed):
    rng = random.Random(seed)
    with DoorsLab(tmp_path, start=False) as lab:
        for _ in range(20):
            text, *_ = generate_file(rng, lab, None, release.built_tree() / "aegislb", stars=True)
            checked = lab.run("-c")
            assert checked.returncode == 0, checked.stderr + text


@pytest.mark.parametrize("seed, files", [(0, 2), *(
    pytest.param(seed, 10, marks=pytest.mark.long) for seed in range(1, int(os.environ.get("AEGISLB_SEEDS", 4)) + 1))])
def test_inheritance_changes_no_file_that_loaded_without_a_warning(network, tmp_path, seed, files):
    """A file that the release refuses must be refused, or must let no stranger past a rule of its host."""
    rng, old, compared = random.Random(seed), release.built_tree() / "aegislb", 0
    (tmp_path / "admins").mkdir()
    write_users(tmp_path / "admins", "ann", password="secret")
    with DoorsLab(tmp_path, start=False) as lab:
        while compared < files:
            routes = generate(rng, guards=[ADMINS, 'allow = "198.51.100.0/24";'])
            for route in routes:
                route.action = rng.choice(["", "", 'backend = "api";'])
            uses_staff = any("staff" in route.guard for route in routes)
            text = lab.text(*(site.removesuffix(paths()) for site in sites_of(routes)), top="""
                backends = ({ name = "app"; APP }, { name = "api"; API });
                """ + 'middleware = ({ name = "staff"; PASSWORD });' * uses_staff)
            lab.daemon.write(text)
            checked = subprocess.run([old, "-c", "-f", lab.daemon.conf], capture_output=True, text=True)
            requests = [request | visitor(rng, request) for request in rng.sample(REQUESTS, 80)]
            if checked.returncode == 0:
                assert lab.run("-c").returncode == 0, text
            if checked.returncode == 0 and "unprotected route" not in checked.stderr:
                compared += 1
                before, after = ([(r.seen.get("application"), r.seen.get("x-line"))
                                  for r in observe(lab, program, text, requests)] for program in (old, AEGISLB))
                assert [(q, a, b) for q, a, b in zip(requests, before, after) if a != b] == [], text
            elif checked.returncode != 0 and lab.run("-c").returncode == 0:
                examples = doors_in(checked.stderr, "")
                with lab.daemon.running(text):
                    assert not [door for door in examples if lab.replay(door).seen], text
