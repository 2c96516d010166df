"""A machine that replaces a member at its address is reached at once, although its MAC address is new."""

import shutil
import subprocess
import time

import pytest

from harness.lab import Machine, assert_within, inside, ip, wait_until


def is_cached(node, neighbor):
    """The kernel trusts such an entry for 15 to 45 s."""
    with inside(node.town.machine(node.name)):
        return b"REACHABLE" in subprocess.check_output(["ip", "neighbor", "show", neighbor.address.strip("[]")])


@pytest.mark.parametrize("address, role", [
    ("10.10.10.{}", "balancer"), ("[2001:db8:10::{}]", "balancer"), ("10.10.10.{}", "backend node")])
def test_the_first_machine_rejoins_with_a_new_mac_address(towns, address, role):
    """Like the machine that ran `init`, it has no peers, so the others must reach it."""
    town = towns.make(2)
    first, other = town.nodes.values()
    for node in (first, other):
        node.address = address.format(node.number)
    first.changes.update(peers=[f"{first.address}:7946"])
    if role == "backend node":
        first.changes.update(vips="")
    town.start()
    wait_until(lambda: is_cached(other, first), what="a confirmed neighbor entry")

    with inside(old := town.machine(first.name)):
        ip("link del eth0")
    first.kill()
    shutil.rmtree(first.folder / "state")
    town.network.machines[first.name] = Machine()
    old.end()
    town.wait_state(first.name, "dead")
    town.network.connect(first.name, first.number)
    start = time.monotonic()
    first.start()
    town.wait_together(seconds=15)
    assert_within(time.monotonic() - start, 10, "the return in s")
