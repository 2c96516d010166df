"""After most balancers are lost for good, `aegisctl` names the commands that bring the VIP back."""

import re

import pytest

from harness.lab import inside, ip, wait_until
from harness.labs.monitoring_lab import ctl
from harness.town import genkey


def advice(node):
    """Returns the words of each `forget` command that the plain `aegisctl` shows."""
    return sorted(command.split() for command in re.findall(r"`aegisctl (forget [^`]+)`", ctl(node).stdout))


def follow_advice(town, node, lost):
    wait_until(lambda: advice(node) == [["forget", name] for name in lost], 30, "the advice")
    print(ctl(node).stdout)
    assert "will not return" in ctl(node).stdout and not node.holds()
    for words in advice(node):
        result = ctl(node, *words)
        assert result.returncode == 0, result.stderr
    town.wait_answer()
    wait_until(lambda: "forget" not in ctl(node).stdout, 30, "the end of the advice")


@pytest.mark.parametrize("case", ["crash", "power_failure", "restart"])
def test_two_of_three_are_lost(towns, case):
    town = towns.make(3)
    survivor, *lost = town.start()
    town.wait_owner()
    wait_until(lambda: survivor.cluster()["quorum"]["voters"] == 3, 30, "three voters")
    assert advice(survivor) == []
    for node in lost:
        if case == "power_failure":
            with inside(town.machine(node.name)):
                ip("link set eth0 down")
        node.kill()
        town.drop_address(node.name)
    if case == "restart":
        survivor.end()
        survivor.start()
    follow_advice(town, survivor, [node.name for node in lost])
    assert town.wait_owner() is survivor

    survivor.end()
    if case == "restart":  # it no longer knew which addresses they had
        survivor.write(peers=[f"{survivor.address}:7946"])
    survivor.start()
    assert town.wait_owner() is survivor
    assert "no peer is reachable" not in ctl(survivor).stdout


def test_three_of_five_are_lost(towns):
    town = towns.make(5)
    first, second, *lost = town.start()
    town.wait_owner()
    wait_until(lambda: all(node.cluster()["quorum"]["voters"] == 5 for node in (first, second)), 30, "five voters")
    for node in lost:
        node.kill()
        town.drop_address(node.name)
    follow_advice(town, first, [node.name for node in lost])
    wait_until(lambda: second.cluster()["quorum"]["voters"] == 2, 30, "the other survivor")


def test_peers_with_another_key_are_running(towns):
    town = towns.make(3)
    node = town.start()[0]
    town.wait_owner()
    node.end()
    node.write_keys(genkey())
    node.start()
    wait_until(lambda: "same keys" in node.ask("show problems"), 30, "the refusal")
    assert "forget" not in ctl(node).stdout
