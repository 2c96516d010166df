"""1,000 sites become active on 20 nodes. With `pytest -s --long`, the test prints how long that took.

The sites have no health checks, because one machine would have to run and answer those of all 20 nodes."""

import os
import time

import pytest

from harness import town
from harness.labs.cluster.shared_lab import Cluster, site, web

pytestmark = [pytest.mark.long, pytest.mark.real_root]
NODES, SITES = int(os.environ.get("AEGISLB_NODES", "20")), 1000


def timed_apply(cluster, text, what):
    """All nodes run the revision once the last one has logged its activation. The watch for a rollback follows."""
    offsets = {node: len(node.log()) for node in cluster.nodes}
    load, started = os.getloadavg()[0], time.time()
    status, output = cluster.nodes[0].begin_apply(text).result()
    ended = time.time()
    assert status == 0, output[-3000:]
    activated = max(next(town.log_time(line) for line in node.log()[offset:].splitlines()
                         if "trying revision" in line)
                    for node, offset in offsets.items())
    return (f"{what} on {NODES} nodes: active after {activated - started:.1f} s, "
            f"committed after {ended - started:.1f} s ({len(os.sched_getaffinity(0))} CPUs, load {load:.1f} before)")


def test_a_thousand_sites_become_active_on_twenty_nodes(tmp_path):
    sites = [site(f"site{number}", 'health = { type = "none"; };') for number in range(SITES)]
    with Cluster(tmp_path, balancers=2, backends=NODES - 2) as cluster:
        for name in cluster.addresses:
            cluster.add(name, "both" if name.startswith("lb-") else "backend", more="workers = 1;\n")
        cluster.await_members()
        cluster.must_apply(web())
        cluster.owner()
        figures = [timed_apply(cluster, web(*sites), f"{SITES} new sites"),
                   timed_apply(cluster, web(*sites, site("more")), "one more site")]
        for node in cluster.nodes:
            assert [node.get(name) for name in ("site0", f"site{SITES - 1}", "more")] == [(200, node.name)] * 3
    print("", *figures, sep="\n")
