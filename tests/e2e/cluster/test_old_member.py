"""A member whose release is too old is a critical problem, but it stays a member."""

import contextlib
import json

from harness.lab import wait_until
from harness.peers.stranger import Stranger, pack
from harness.processes import successors


class Peer(Stranger):
    """Takes the place of a node that does not run, and announces any version."""

    def __init__(self, node, version, joins):
        self.version = version.encode()
        super().__init__(node.town.machine(node.name), node.name, node.address, joins.address, node.town.keys)

    def about_me(self):
        return super().about_me().removesuffix(b"\x08stranger") + pack("1", len(self.version)) + self.version


@contextlib.contextmanager
def member(node, version, joins):
    peer = Peer(node, version, joins)
    try:
        wait_until(lambda: (node.name, version, "alive") in {
            (m["name"], m["version"], m["state"]) for m in joins.cluster()["members"]}, 30, f"{node.name} to join")
        yield
    finally:
        peer.end()


def too_old(node):
    return [(p["severity"], p["subject"], p["text"]) for p in json.loads(node.ask("show problems json"))["problems"]
            if p["kind"] == "member_too_old"]


def test_an_old_member_is_a_problem_until_it_is_upgraded_and_blocks_no_upgrade(towns):
    node, old, later = towns.make(3, profile="slow", vips="").nodes.values()
    expected = [("critical", "lb-02", "runs 0.7.0, but this release works only with 0.8.0 or later: upgrade lb-02")]
    node.start()
    with successors([]) as pids, member(later, "0.10.0+g1a2b3c4d", node):
        with member(old, "0.7.0+g1a2b3c4d", node):
            assert too_old(node) == expected
            reply = node.ask("upgrade", timeout=60)
            assert "has taken over" in reply
            pids.append(int(reply.split()[1]))
            assert too_old(node) == expected and node.states()["lb-02"] == "alive"
        with member(old, "0.8.0+g1a2b3c4d", node):
            assert too_old(node) == []


def test_an_old_member_that_is_dead_is_not_reported_as_too_old(towns):
    node, old = towns.make(2, profile="slow", vips="").nodes.values()
    node.start()
    with member(old, "0.1.0", node):
        assert [subject for _, subject, _ in too_old(node)] == ["lb-02"]
    node.town.wait_state("lb-02", "dead", seconds=30)
    assert too_old(node) == []
