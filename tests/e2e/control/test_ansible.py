"""Tools that choose their commands by the HAProxy version in `show info`."""

import json
import subprocess
import sys

import pytest

from harness.labs.process_lab import ONE_SERVER, run
from harness.peers.status_clients import aegisctl

MODULE = "ansible_collections.community.general.plugins.modules.haproxy"


def test_version_names_the_haproxy_api_and_our_release(site):
    balancer = site.start_balancer(**ONE_SERVER)
    release = run("--version").stdout.split()[1]
    info = balancer.ask("show info").splitlines()
    assert f"Version: 2.6.0-aegislb-{release}" in info
    assert f"Build info: {release}" in info
    assert f"aegislb {release}" in aegisctl(balancer, "status").stdout


def test_ansible_changes_server_states(site):
    pytest.importorskip(MODULE, reason="ansible is not installed")
    balancer = site.start()
    for task, status in [
        (dict(state="drain"), "DRAIN"),
        (dict(state="enabled", weight="7"), "UP"),
        (dict(state="disabled", drain=True, shutdown_sessions=True), "MAINT"),
    ]:
        task.update(socket=str(balancer.socket), host="aegis-01", wait=True, wait_interval=1)
        done = subprocess.run([sys.executable, "-m", MODULE], input=json.dumps({"ANSIBLE_MODULE_ARGS": task}),
                              capture_output=True, text=True, timeout=60, check=True)
        assert json.loads(done.stdout)["changed"], task
        assert balancer.stat("aegis-01", "status").startswith(status), task
    assert balancer.ask("get weight aegis/aegis-01").startswith("7 ")
