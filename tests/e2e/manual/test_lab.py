"""contrib/lab: a cluster to play with comes up by one command, does what it says, and leaves nothing behind."""

import os
import pathlib
import re
import subprocess
import urllib.request

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.cluster.mirror_lab import libbpf

LAB = pathlib.Path(__file__).resolve().parents[3] / "contrib" / "lab" / "lab"


def test_the_lab_comes_up_obeys_and_leaves_nothing(tmp_path):
    folder = tmp_path / "lab"
    environment = {**os.environ, "AEGISLB_LAB": str(folder)}

    def lab(*words, status=0):
        done = subprocess.run(["sh", str(LAB), *words], env=environment, capture_output=True, text=True,
                              timeout=60 * SLOW, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    assert "not running" in lab("status", status=1)
    try:
        assert "lab kill lb-0" in lab("up", "2", "1")
        assert "already running" in lab("up", status=1)
        assert lab("curl").split()[:2] == ["aegis-01", "aegisagent.ai"]
        dashboard = re.search(r"Dashboard of lb-02: (\S+)", lab("status"))[1]
        with urllib.request.urlopen(dashboard, timeout=10 * SLOW) as page:
            assert b"<title>aegislb" in page.read()
        owner = next(line.split()[0] for line in lab("status").splitlines() if "HERE" in line)
        other = {"lb-01": "lb-02", "lb-02": "lb-01"}[owner]
        lab("kill", owner)
        wait_until(lambda: any(line.startswith(other) and "HERE" in line for line in lab("status").splitlines()),
                   what="the other one to have the address")
        lab("start", owner)
        assert "10.10.10.10/24" in subprocess.run(["sh", str(LAB), "sh", "lb-01"], env=environment, input="ip address\n",
                                                  capture_output=True, text=True, timeout=60 * SLOW, check=True).stdout
        assert "lb-01" in lab("ctl", other, "show", "cluster")
        assert "pulled" in lab("cut", "aegis-01") and "cable pulled: aegis-01" in lab("status")
        assert "removed all network faults" in lab("heal")
        assert "there is no balancer lb-77" in lab("kill", "lb-77", status=1)
    finally:
        assert "stopped and removed" in lab("down")
    assert not folder.exists()


def test_the_mirror_scene():
    if not libbpf():
        pytest.skip("mirroring is unavailable")
    done = subprocess.run(["sh", str(LAB), "mirror"], capture_output=True, text=True, timeout=200 * SLOW)
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(re.findall(r" lost +continues after ", done.stdout)) == 4, done.stdout
    assert "state=mirrored" in done.stdout
