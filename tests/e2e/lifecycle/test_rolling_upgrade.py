"""A live cluster of the latest release is upgraded node by node, and rolled back in the same way."""

import contextlib
import json
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.labs.upgrade_lab import Upgraded
from harness.processes import runs_program
from harness.town import VIP

BANS = {"192.0.2.0/24", "2001:db8:bad::/64"}


def shown(node, what):
    return json.loads(node.ask(f"show {what} json"))


def check(lab, certificate):
    """Wait for the cluster to be whole, and check everything that it must have kept."""
    nodes = [*lab.balancers, *lab.nodes]
    lab.town.wait_together(*(node.name for node in nodes), seconds=40)
    for node in nodes:
        assert {ban["address"] for ban in shown(node, "bans")} == BANS, node.name
    for balancer in lab.balancers:
        drained = [(s["backend"], s["server"]) for s in shown(balancer, "health") if s["admin"] == "drain"]
        assert drained == [("https", "aegis-01")], balancer.name
        wait_until(lambda: balancer.cluster()["quorum"]["in_sync"] and [balancer.owner()] == lab.town.owners(), 40,
                   f"{balancer.name} to know the only owner")
        assert balancer.cluster()["quorum"]["voters"] == len(lab.balancers)
    assert [node.served(trust=lab.trust()) for node in lab.nodes] == [certificate] * 2 and lab.ca.orders() == 1
    assert lab.curl(VIP, *["aegisagent.ai"] * 2) == ["aegis-02"] * 2


@pytest.mark.parametrize("how", ["upgrade", pytest.param("restart", marks=pytest.mark.long)])
def test_the_vip_bans_drains_and_certificates_survive_an_upgrade_and_a_rollback(towns, how):
    released, current = release.built_tree(), Path(AEGISLB).parent
    lab = AcmeCluster(towns, balancers=3, backends=2)
    nodes = [*lab.balancers, *lab.nodes]
    with contextlib.ExitStack() as stack:
        stack.callback(lab.end)
        for node in nodes:
            node.program = str(release.install(released, node.folder))
        certificate = lab.start().wait_shared()
        nodes[0].ask("set server https/aegis-01 state drain; " + "; ".join(f"ban {ban} for 2h" for ban in BANS))
        wait_until(lambda: all(len(shown(node, "bans")) == len(BANS) for node in nodes), 40, "the bans")
        check(lab, certificate)
        vip = lab.balancers[0].cluster()["vips"][0]
        daemons = {node: Upgraded(Path(node.program), node) for node in nodes if how == "upgrade"}
        for daemon in daemons.values():
            stack.callback(daemon.end)

        ids = {node.cluster()["cluster_id"] for node in nodes}
        for tree in (current, released, current):
            for node in nodes:
                release.install(tree, node.folder)
                if how == "upgrade":
                    daemons[node].upgrade()
                else:
                    node.end()
                    node.start()
                assert runs_program(node, tree / "aegislb")
                check(lab, certificate)
            ids |= {node.cluster()["cluster_id"] for node in nodes}
        assert len(ids) == 1
        if how == "upgrade":
            now = lab.balancers[0].cluster()["vips"][0]
            assert (now["owner"], now["term"]) == (vip["owner"], vip["term"]), "the VIP has never moved"
        assert not [path for node in nodes for path in (node.folder / "state").iterdir()
                    if path.suffix == ".bad" or path.suffix.startswith((".cluster-", ".unread-"))]
