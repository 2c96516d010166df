"""Plain aegisctl prints the same summary as that of the latest release, from the daemon of either version."""

import re
import subprocess

import pytest

from harness import release
from harness.actors import AEGISCTL
from harness.lab import wait_until
from harness.labs.monitoring_lab import request, start


@pytest.mark.parametrize("daemon", ["current", "released"])
def test_summary_is_the_same_as_from_the_released_client(site, monkeypatch, daemon):
    def summary(program):
        text = subprocess.check_output([program, "-s", node.socket, "status", "all"], text=True)
        return re.sub(r"\d+ % idle|\b(\d+m ?)?\d+s\b", "", text).split()

    tree = release.built_tree()
    if daemon == "released":
        monkeypatch.setattr("harness.actors.AEGISLB", str(tree / "aegislb"))
    node = start(site, health='type = "tcp"; interval = "1h";')
    for status in (200, 302, 404, 500):
        request(status)
    node.ask("set server echo/s state drain")
    wait_until(lambda: summary(AEGISCTL) == summary(tree / "aegisctl"), what="equal summaries")
    assert {"DRAIN", "RESPONSES", "roundrobin"} <= set(summary(AEGISCTL))
