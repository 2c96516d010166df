"""A node listens before its first takeover, and reports a VIP that another host answers for."""

import shutil
import time

import pytest

from harness.lab import inside, ip, wait_until
from harness.labs.network_lab import await_problem, nft, problems
from harness.town import VIP, VIP6

BOTH = f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }}, {{ address = "{VIP6}/64"; interface = "eth0"; }} );'


def alone(node):
    """The settings of the machine that ran `cluster init`, which knows no peer."""
    return {"peers": [f"{node.address}:7946"], "profile": "slow"}


def set_on_other_host(town, verb):
    with inside(town.machine("gateway")):
        ip(f"address {verb} {VIP}/24 dev eth0")
        ip(f"address {verb} {VIP6}/64 dev eth0" + " nodad" * (verb == "add"))


@pytest.mark.parametrize("link", ["layer 2", "no ARP for the VIP"])
def test_the_reinstalled_first_machine_leaves_the_vip_with_its_owner(towns, link):
    town = towns.make(3, profile="slow")
    first, second, _ = town.nodes.values()
    if link != "layer 2":  # as with a provider's floating IP
        nft(town.machine("switch"), f"table bridge cloud {{ chain f {{ type filter hook forward priority 0; "
                                    f"arp daddr ip {VIP} drop; arp saddr ip {VIP} drop; }}; }}")
    town.start()
    town.wait_owner()
    first.move(VIP, second.name)
    first.kill()
    town.wait_state(first.name, "dead")
    shutil.rmtree(first.folder / "state")
    mark = time.time()
    first.start(**alone(first))
    wait_until(lambda: first.owner() == second.name and first.cluster()["quorum"]["voters"] == 3, 30, "it to rejoin")
    assert [line for at, line in first.lines("is taken") if at >= mark] == []
    assert town.owners() == [second.name]
    wait_until(lambda: not any(problems(node) for node in town.running()), what="no problem")


def test_another_hosts_address_is_not_taken_until_it_is_free(towns):
    town = towns.make(2, profile="slow", vips=BOTH)
    set_on_other_host(town, "add")
    town.start()
    for node in town.running():
        for vip in (VIP, VIP6):
            await_problem(node, "vip_conflict", f"^{vip}: ", town.weather.mac("gateway"), f"{node.name} does not take")
        assert "critical" in next(line for line in node.ask("show problems").splitlines() if "does not take" in line)
    for node in town.running():
        assert not node.lines("is taken")
    set_on_other_host(town, "del")
    for vip in (VIP, VIP6):
        town.wait_owner(vip)
    wait_until(lambda: not any(problems(node) for node in town.running()), what="no problem")


def test_a_host_that_silently_gets_the_address_later_is_reported(towns):
    town = towns.make(1, vips=BOTH)
    node = town.nodes["lb-01"]
    with inside(town.machine(node.name)):  # a second interface on the same switch answers for the VIP too
        ip(f"link add eth1 up type veth peer name second netns {town.machine('switch').holder.pid}")
    with inside(town.machine("switch")):
        ip("link set second up master wire")
    node.start(**alone(node))
    wait_until(lambda: node.holds(VIP) and node.holds(VIP6), what="both VIPs")
    set_on_other_host(town, "add")
    for vip in (VIP, VIP6):
        await_problem(node, "vip_conflict", f"^{vip}: ", town.weather.mac("gateway"), "lb-01 holds")
    set_on_other_host(town, "del")
    wait_until(lambda: not problems(node), what="no problem")
    assert town.wait_owner() is node


def test_two_clusters_claim_one_vip(towns):
    town = towns.make(2)
    one, other = town.nodes.values()
    town.weather.split([one.name], [other.name])
    one.start(**alone(one))
    other.start(cluster="other", **alone(other))
    wait_until(lambda: one.holds() and other.holds(), what="both to take the VIP")
    town.weather.heal()
    await_problem(one, "vip_conflict", town.weather.mac(other.name), "lb-01 holds")
    await_problem(other, "vip_conflict", town.weather.mac(one.name), "lb-02 holds")
    other.end()
    other.start()
    await_problem(other, "vip_conflict", "lb-02 does not take")
    wait_until(lambda: not problems(one), what="no problem on the owner")
    assert town.wait_owner() is one


def test_a_notify_program_may_fetch_the_address_after_the_first_start(towns):
    """A provider's network may answer for the address until the program has moved it."""
    town = towns.make(1, cluster_more='notify_command = "true";')
    node = town.nodes["lb-01"]
    set_on_other_host(town, "add")
    node.start(**alone(node))
    await_problem(node, "vip_conflict", "does not take")
    node.end()
    node.start()
    wait_until(node.holds, what="the VIP")
