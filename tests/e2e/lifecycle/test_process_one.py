"""aegislb as process 1 of a PID namespace, as in a container."""

import os
import re
import signal
import socket
from pathlib import Path

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.monitoring_lab import ctl, exchange, request, start


@pytest.fixture
def node(site):
    node = start(site, prefix=("unshare", "--pid", "--fork", "--mount-proc", "--kill-child"), graceful_stop="500ms")
    node.init = int(Path(f"/proc/{node.pid}/task/{node.pid}/children").read_text())
    yield node
    node.kill()
    site.balancer = None  # the tests check the exit status themselves


def processes(node):
    """Maps the IDs inside the namespace to those outside it."""
    found, namespace = {}, os.readlink(f"/proc/{node.init}/ns/pid")
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            if os.readlink(folder / "ns/pid") == namespace:
                found[int(re.search(r"NSpid:.*\t(\d+)", (folder / "status").read_text())[1])] = int(folder.name)
        except OSError:
            pass
    return found


def serving(node):
    return int(re.search(r"^Pid: (\d+)", node.ask("show info"), re.M)[1])


def test_upgrades_keep_the_container_and_its_signals(node):
    assert ctl(node, "upgrade").returncode == 0
    second = serving(node)
    os.kill(node.init, signal.SIGUSR2)
    node.wait_log("by SIGUSR2: process")
    # Process 1, the third serving process and its keeper remain.
    wait_until(lambda: len(processes(node)) == 3 and second not in processes(node), 30, "the old processes to end")
    os.kill(node.init, signal.SIGHUP)
    node.wait_log("by SIGHUP")
    request(200)
    os.kill(node.init, signal.SIGTERM)
    assert node.exit_status(30) == 0


@pytest.mark.parametrize("upgraded", [False, True])
def test_a_crash_ends_the_container(node, upgraded):
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        exchange(s, 1)  # keeps the first process draining
        assert not upgraded or ctl(node, "upgrade").returncode == 0
        os.kill(processes(node)[serving(node)], signal.SIGKILL)
        assert node.exit_status(30) == (1 if upgraded else 128 + signal.SIGKILL)


def test_a_stop_also_ends_a_draining_process(node):
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        exchange(s, 1)
        assert ctl(node, "upgrade").returncode == 0
        exchange(s, 1)
        os.kill(node.init, signal.SIGTERM)
        assert node.exit_status(30) == 0
