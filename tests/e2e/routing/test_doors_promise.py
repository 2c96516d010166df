"""Generated sites, flat and nested, and a stranger's requests. A request that gets past a guard of its site was
marked public or was reported. If the site has paths, a report is not enough. The oracle knows what each guard
covers, and nothing about precedence."""

import os
import random
import re

import pytest

from harness.cases.sites_generator import REQUESTS, generate, sites_of
from harness.labs.access.doors_lab import BOB, DoorsLab


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 2))))
def test_no_silent_door(network, tmp_path, seed):
    rng, counts = random.Random(seed), {"stopped": 0, "public": 0, "reported": 0, "examples": 0, "refused": 0}
    with DoorsLab(tmp_path) as lab:
        for _ in range(15):
            routes = generate(rng)
            top = 'backends = ({ name = "app"; APP });' + 'middleware = ({ name = "staff"; PASSWORD });' * any(
                "staff" in route.guard for route in routes)
            while refusals := lab.refusals(*sites_of(routes), top=top):
                route = routes[refusals[0].line - 3]
                assert not route.is_public
                route.is_public = True
                counts["refused"] += 1
            doors = lab.load(*sites_of(routes), top=top)
            reported = {(door.line, int(re.search(r"at line (\d+)", door.text)[1])) for door in doors}
            for door in doors:
                assert lab.replay(door, BOB).seen.get("x-line") == str(door.line), door
                counts["examples"] += 1
            requests = rng.sample(REQUESTS, 60)
            for request, (_, _, seen) in zip(requests, lab.visit_all(requests)):
                counts["stopped"] += not seen
                taken = seen and routes[int(seen["x-line"]) - 3]
                for guard in (r for r in routes if taken and r.guard and r.covers(request, taken)):
                    has_paths = guard.site or any(r.site is guard for r in routes)
                    is_public = taken.is_public or (
                        taken.site and taken.site.is_public and guard.site is not taken.site)
                    assert is_public or (not has_paths and (taken.line, guard.line) in reported), (request, guard)
                    counts["public" if is_public else "reported"] += 1
    print("counts", counts)
    assert counts["stopped"] and counts["examples"]
