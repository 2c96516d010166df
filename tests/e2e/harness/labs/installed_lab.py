"""Machines that look as if the package were installed, each with its own network, host name, processes, /etc, /root,
/run and /var. They run neither sshd nor systemd, so small scripts replace ssh and systemctl."""

import contextlib
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.lab import SLOW, Network, Process, inside, wait_until

TOP = Path(__file__).resolve().parents[4]

# Arguments: the host name, and the folder of the systemd files. Creates what the package's installation would.
BOOT = """
mount -n -t tmpfs -o mode=755 tmpfs /run
mkdir /run/etc /run/work /run/bin
mount -n -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
mkdir /run/root /run/root.work
chmod --reference=/root /run/root
cp "$2/aegislb.sysusers" "$2/aegislb.tmpfiles" /run
mount -n --bind "$SITE/bin" /run/bin
mount -n -t overlay -o lowerdir=/root,upperdir=/run/root,workdir=/run/root.work overlay /root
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
exec nsenter --target "$init" --mount --uts --net --pid env PATH="/run/bin:$PATH" sh -ec "$*"
"""

# A killed node is not restarted, so only its peer can serve.
SYSTEMCTL = """#!/bin/sh -e
case $* in
'restart aegislb')
    if [ -f /run/main.pid ] && kill "$(cat /run/main.pid)" 2>/dev/null; then
        while grep -qs 'State:.[^Z]' "/proc/$(cat /run/main.pid)/status"; do sleep 0.1; done
    fi
    setsid aegislb -f /etc/aegislb.conf >>"$SITE/$(uname -n)/output.log" 2>&1 &
    echo $! >/run/main.pid
    until aegisctl show version >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done ;;
'reload aegislb') aegisctl reload ;;
'kill --signal=KILL aegislb') kill -KILL "$(cat /run/main.pid)" ;;
*) echo "unsupported: systemctl $*" >&2; exit 64 ;;
esac
"""


class Machines:
    """A machine boots when it first runs a command. The name "client" runs it in `folder`, without booting."""

    def __init__(self, network, folder):
        self.network, self.folder, self.nodes = network, folder, {}
        programs = folder / "bin"
        programs.mkdir()
        for name, script in (("ssh", SSH), ("systemctl", SYSTEMCTL)):
            (programs / name).write_text(script)
        for program in (os.environ["AEGISLB"], os.environ["AEGISCTL"], os.environ["AEGISLB"] + "-acme"):
            shutil.copy(program, programs)
        for path in (programs, *programs.iterdir()):
            path.chmod(0o755)
        self.env = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "SITE": str(folder), "HOME": str(folder)}

    def address(self, name):
        return f"10.10.10.{self.network.addresses[name]}"

    def boot(self, name):
        node = self.nodes[name] = Process(
            self.network.machines[name], self.folder / name, "unshare", "--mount", "--uts", "--pid", "--mount-proc",
            "--kill-child", "sh", "-ec", BOOT, "boot", name, TOP / "contrib/systemd", env=self.env, umask=0o022)
        wait_until(lambda: "booted" in node.log() or not node.running(), 30, f"{name} to boot")
        assert node.running(), node.log()
        init = subprocess.check_output(["pgrep", "--parent", str(node.pid)])
        (self.folder / f"{self.address(name)}.pid").write_bytes(init)

    def run(self, name, script, stdin=""):
        if name != "client" and name not in self.nodes:
            self.boot(name)
        shell = ["sh", "-ec"] if name == "client" else ["ssh", f"root@{self.address(name)}"]
        with inside(self.network.machines["client"]):
            result = subprocess.run([*shell, script], input=stdin, env=self.env, cwd=self.folder, umask=0o022,
                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60 * SLOW)
        print(f"{name}$ {script}\n{result.stdout[:2000]}")
        return result

    def output(self, name, script, stdin=""):
        """Runs a script that must succeed."""
        result = self.run(name, script, stdin)
        result.check_returncode()
        return result.stdout

    def show(self, name, subject):
        return json.loads(self.output(name, f"aegisctl show {subject} json"))

    def close(self):
        for name, node in self.nodes.items():
            node.kill()
            print(f"log of {name}:\n{node.log()}")


@contextlib.contextmanager
def installed_machines(folder, addresses):
    """`addresses` maps each machine's name to the last byte of its address."""
    if not (shutil.which("systemd-sysusers") and shutil.which("systemd-tmpfiles")):
        pytest.skip("systemd-sysusers or systemd-tmpfiles is not installed")
    with Network({"gateway": 1, "client": 50, **addresses}) as network:
        with contextlib.closing(Machines(network, folder)) as machines:
            yield machines


def join_tokens(output):
    """Returns the tokens that `aegisctl cluster init` or `cluster token` printed, by role."""
    lines = (line.split() for line in output.splitlines() if line.startswith("aegisctl cluster join "))
    return {words[-1]: words[3] for words in lines}
