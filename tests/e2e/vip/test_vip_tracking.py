"""Tracked commands, on nodes that have VIPs but no listeners or backends."""

import re
from pathlib import Path
from string import Template

import pytest

from harness import town as cluster
from harness.lab import wait_until
from harness.processes import successors


@pytest.fixture(autouse=True)
def vip_only(monkeypatch):
    text = re.sub(r"listeners = .*(?=^cluster = )", "", cluster.CONF.template, flags=re.S | re.M)
    monkeypatch.setattr(cluster, "CONF", Template(text))


def track(node, command, settings='timeout = "1m";'):
    node.write(cluster_more=f'track = ( {{ name = "app"; command = "cd {node.folder}; {command}"; '
                            f'interval = "100ms"; {settings} }} );')


def test_vip_follows_the_command_across_reload_and_upgrade(towns):
    town = towns.make(balancers=2, profile="slow")
    first, second = town.nodes.values()
    for node in (first, second):
        track(node, "test -e ok")
    (first.folder / "ok").touch()
    town.start()
    assert town.wait_owner() is first
    assert "tracked command app exited with status 1" in second.ask("show cluster")
    with successors(town.nodes.values()) as pids:
        for node in (first, second):
            assert not node.ask("reload").strip()
            pids.append(int(re.search(r"Process (\d+) has taken over", node.ask("upgrade", timeout=60))[1]))
        assert not first.lines("is released") and not second.lines("is taken")
        (first.folder / "ok").rename(second.folder / "ok")
        assert town.wait_owner(but=first.name) is second
        first.wait_line("is released: a tracked command failed")


def test_rise_fall_and_timeout(towns):
    town = towns.make(balancers=1, profile="slow")
    node, = town.start()
    town.wait_owner()
    # Only the run of three failures and the run of two successes change the state.
    (node.folder / "statuses").write_text("\n".join("1101101110101000") + "\n")
    track(node, "read s < statuses; sed -i 1d statuses; exit $s", 'timeout = "1m"; fall = 3; rise = 2;')
    node.ask("reload")
    wait_until(lambda: not (node.folder / "statuses").read_text(), 30, "all runs")
    node.wait_line("app passes")
    assert re.findall(r"tracked command app (\w+)", node.log()) == ["exited", "passes"]

    town.wait_owner()
    track(node, "sleep 100 & echo $! >> children; wait", 'timeout = "500ms";')
    node.ask("reload")
    node.wait_line("app timed out")
    wait_until(lambda: not node.holds(), what="the release")
    child = (node.folder / "children").read_text().split()[0]
    wait_until(lambda: not Path(f"/proc/{child}/cwd").exists(), what="the end of the command's child")

    node.write(cluster_more="")
    node.ask("reload")
    assert town.wait_owner() is node
