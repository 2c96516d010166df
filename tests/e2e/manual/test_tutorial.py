"""Follows doc/tutorial.md on machines that have their own network, host name, processes, /etc, /run and /var.

The paragraph before each `sh` or `conf` block names its machines in bold: **On lb-01 and lb-02**. For a `conf` block it
also names the file. A `text` block directly after a command is its output. The command is repeated until it matches.
Each `##` heading starts a stage, and a machine boots when a step first needs it.
The machines run neither sshd nor systemd, so small scripts replace ssh and systemctl.
"""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.lab import SLOW, Network, Process, inside, wait_until

TOP = Path(__file__).resolve().parents[3]
TUTORIAL = TOP / "doc/tutorial.md"
NODES = {"lb-01": 10, "lb-02": 11, "app-01": 103, "app-02": 104}
STEP = re.compile(r"((?:^.+\n)+)\n```(sh|conf)\n([^`]*)```\n(?:\n```text\n([^`]*)```)?", re.M)

# Arguments: the host name, and the folder of the systemd files. Creates what the package's installation would.
BOOT = """
mount -n -t tmpfs -o mode=755 tmpfs /run
mkdir /run/etc /run/work
mount -n -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
cp "$2/aegislb.sysusers" "$2/aegislb.tmpfiles" /run
mount -n -t tmpfs -o mode=755 tmpfs /var
rm -rf /etc/aegislb /etc/aegislb.conf
hostname "$1"
systemd-sysusers /run/aegislb.sysusers
systemd-tmpfiles --create /run/aegislb.tmpfiles
ip route add default via 10.10.10.1
echo booted
exec sleep infinity
"""

SSH = """#!/bin/sh -e
init=$(cat "$SITE/${1#root@}.pid")
shift
exec nsenter --target "$init" --mount --uts --net --pid sh -ec "$*"
"""

# A killed node is not restarted until its stage ends, so only its peer can serve.
SYSTEMCTL = """#!/bin/sh -e
case $* in
'restart aegislb')
    if [ -f /run/main.pid ] && kill "$(cat /run/main.pid)" 2>/dev/null; then
        while grep -qs 'State:.[^Z]' "/proc/$(cat /run/main.pid)/status"; do sleep 0.1; done
    fi
    aegislb -f /etc/aegislb.conf >>"$SITE/$(uname -n)/output.log" 2>&1 &
    echo $! >/run/main.pid
    until aegisctl show version >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done ;;
'reload aegislb') aegisctl reload ;;
'kill --signal=KILL aegislb') kill -KILL "$(cat /run/main.pid)" ;;
*) echo "unsupported: systemctl $*" >&2; exit 64 ;;
esac
"""


class Machines:
    def __init__(self, network, folder):
        self.network, self.folder, self.nodes = network, folder, {}
        programs = folder / "bin"
        programs.mkdir()
        for name, script in (("ssh", SSH), ("systemctl", SYSTEMCTL)):
            (programs / name).write_text(script)
            (programs / name).chmod(0o755)
        for name in ("aegislb", "aegisctl"):
            shutil.copy(os.environ[name.upper()], programs / name)
        self.env = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "SITE": str(folder), "HOME": str(folder)}

    def boot(self, name):
        node = self.nodes[name] = Process(
            self.network.machines[name], self.folder / name, "unshare", "--mount", "--uts", "--pid", "--mount-proc",
            "--kill-child", "sh", "-ec", BOOT, "boot", name, TOP / "contrib/systemd", env=self.env, umask=0o022)
        wait_until(lambda: "booted" in node.log() or not node.running(), 30, f"{name} to boot")
        assert node.running(), node.log()
        init = subprocess.check_output(["pgrep", "--parent", str(node.pid)])
        (self.folder / f"10.10.10.{NODES[name]}.pid").write_bytes(init)

    def run(self, name, script, stdin=""):
        shell = ["sh", "-ec"] if name == "client" else ["ssh", f"root@10.10.10.{NODES[name]}"]
        with inside(self.network.machines["client"]):
            result = subprocess.run([*shell, script], input=stdin, env=self.env, cwd=self.folder, umask=0o022,
                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60 * SLOW)
        print(f"{name}$ {script}\n{result.stdout}")
        return result

    def follow(self, paragraph, kind, body, output):
        names = re.search(r"\*\*[Oo]n\s+(?:the\s+)?([^*]+)\*\*", paragraph)[1]
        for name in re.split(r",\s+|\s+and\s+", names):
            if name in NODES and name not in self.nodes:
                self.boot(name)
            if kind == "conf":
                path = re.search(r"write\s+`(.+?)`", paragraph)[1]
                self.run(name, f"cat >{path}", body).check_returncode()
            elif output:
                wait_until(lambda: self.run(name, body).stdout.split() == output.split(), 40, f"{output!r} on {name}")
            else:
                self.run(name, body).check_returncode()

    def follow_stage(self, title):
        text = re.search(rf"(?ms)^## {title}\n.*?(?=^## )", TUTORIAL.read_text())[0]
        steps = STEP.findall(text)
        assert len(steps) == text.count("```sh") + text.count("```conf")
        for step in steps:
            self.follow(*step)
        return len(steps)

    def close(self):
        for name, node in self.nodes.items():
            node.kill()
            print(f"log of {name}:\n{node.log()}")


@pytest.fixture
def machines(tmp_path):
    if not (shutil.which("systemd-sysusers") and shutil.which("systemd-tmpfiles")):
        pytest.skip("systemd-sysusers or systemd-tmpfiles is not installed")
    with Network({"gateway": 1, "client": 50, **NODES}) as network:
        with contextlib.closing(Machines(network, tmp_path)) as machines:
            yield machines


@pytest.mark.real_root
@pytest.mark.timing
def test_each_stage_of_the_tutorial_ends_with_a_working_site(machines):
    steps = machines.follow_stage("One machine")
    assert list(machines.nodes) == ["lb-01"]
    wait_until(lambda: "app/two is DOWN" in machines.run("lb-01", "aegisctl events").stdout, 30, "app/two to go down")
    machines.run("lb-01", "curl -fsS -o /dev/null http://127.0.0.1:8081/").check_returncode()

    steps += machines.follow_stage("Two machines")
    assert list(machines.nodes) == ["lb-01", "lb-02"]
    assert machines.run("lb-01", "aegisctl").returncode == 1
    wait_until(lambda: "10.10.10.100" not in machines.run("lb-01", "ip address").stdout, what="the old lease to expire")
    machines.run("lb-01", "systemctl restart aegislb").check_returncode()

    steps += machines.follow_stage("The whole deployment")
    assert steps == len(STEP.findall(TUTORIAL.read_text()))
    assert "client=10.10.10.50:" in machines.run("app-01", "cat /var/log/aegislb/access.log").stdout
    for name in ("lb-02", "app-02"):
        machines.run(name, "systemctl kill --signal=KILL aegislb").check_returncode()
    request = "curl -K vip.curl https://code.example.org/"
    wait_until(lambda: machines.run("client", request).stdout == "app-01\n", 40, "the other two nodes to serve")
    for node in machines.nodes.values():
        assert not re.search("Sanitizer|runtime error:", node.log())
