"""A large traffic.json: the bytes that a save writes, and sharing the file with the latest release."""

import json
import re
import signal
import socket
from pathlib import Path

import pytest

from harness import actors, release
from harness.actors import AEGISLB
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.monitoring_lab import exchange, show, start, transfer
from harness.labs.upgrade_lab import Upgraded

MONTHS = {f"{2020 + i // 12}-{i % 12 + 1:02}": [10**9, 10**10] for i in range(24)}
HISTORY = {f"site{i}": 24 * 10**9 for i in range(200)}


@pytest.fixture
def saved(site):
    path = site.folder / "balancer/state/traffic.json"
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"version": 1, "series": [{"service": name, "bytes": MONTHS} for name in HISTORY]}))
    return path


def ingress(node):
    services = show(node, "traffic")["node"]["services"]
    return {name: sum(month["ingress"] for month in s["months"].values()) for name, s in services.items()}


def written(node):
    return int(re.search(r"wchar: (\d+)", Path(f"/proc/{node.pid}/io").read_text())[1])


def visit_and_stop(site, size):
    node = start(site)
    transfer(size)
    totals = ingress(node)
    node.send(signal.SIGTERM)
    assert node.exit_status() == 0
    return totals


def test_a_periodic_save_writes_only_the_new_bytes(site, saved):
    size = saved.stat().st_size
    visit_and_stop(site, 1)
    node = start(site)
    text, before = saved.read_text(), written(node)
    transfer(20)
    wait_until(lambda: saved.read_text() != text, 60, "the periodic save")
    assert written(node) - before < size / 10  # includes the logs
    node.kill()
    assert json.loads(saved.read_text())["version"] == 1
    assert ingress(start(site)) == {**HISTORY, "echo": 21}


def test_the_latest_release_and_this_version_read_each_others_totals(site, saved, monkeypatch):
    old = str(release.built_tree() / "aegislb")
    for visits, program in enumerate([old, AEGISLB, AEGISLB, old, AEGISLB], 1):
        monkeypatch.setattr(actors, "AEGISLB", program)
        assert visit_and_stop(site, 1) == {**HISTORY, "echo": visits}


@pytest.mark.parametrize("first, second", [("release", "this"), ("this", "this"), ("this", "release")])
def test_a_draining_process_shares_the_file(site, saved, monkeypatch, first, second):
    trees = {"release": release.built_tree(), "this": Path(AEGISLB).parent}
    visit_and_stop(site, 4000)
    program = release.install(trees[first], site.folder)
    monkeypatch.setattr(actors, "AEGISLB", str(program))
    node = start(site)
    processes = Upgraded(program, node)
    try:
        with socket.create_connection((BALANCER, 7000), 10 * SLOW) as draining:
            exchange(draining, 100)
            release.install(trees[second], site.folder)
            processes.upgrade()
            exchange(draining, 20)
            transfer(3)
        wait_until(lambda: ingress(node)["echo"] == 4123, 60, "the bytes of both processes")
    finally:
        processes.end()
    assert ingress(start(site)) == {**HISTORY, "echo": 4123}
