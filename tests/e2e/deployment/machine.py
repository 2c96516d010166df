"""A machine that boots systemd in a container, in a network namespace of the test network."""

import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

from deployment import image
from harness import denials, lab, processes
from harness.lab import SLOW, wait_until
from harness.storage import CACHED, Storage


def cgroup2_mount():
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    return next(Path(fields[1]) for fields in mounts if fields[2] == "cgroup2")


class Machine:
    """The disk survives a reboot. The network namespace does not, so no address or firewall rule stays behind."""

    def __init__(self, name, network, base, folder, shared, can_stall=False):
        """`shared` lists folders of the host that the machine can read at the same paths. With `can_stall`, the root
        file system is on `storage`."""
        self.name, self.network, self.base, self.folder, self.shared = name, network, base, folder, shared
        self.address = f"10.10.10.{network.addresses[name]}"
        self.cgroup = cgroup2_mount() / f"aegislb-deployment-{network.machines[name].holder.pid}-{name}"
        self.can_stall, self.container, self.init, self.storage = can_stall, None, None, None
        self.denials = set()

    def router(self):
        return f"10.10.10.{self.network.addresses['gateway']}"

    def power_on(self):
        """Starts the boot. await_boot() waits for its end."""
        with lab.inside(self.network.machines[self.name]):
            lab.ip(f"route replace default via {self.router()}")
        self.cgroup.mkdir()
        mount, enter = image.overlay_mount(self.base, self.folder), []
        if self.can_stall:
            parent = ["unshare", "--mount", "sh", "-c", f'{mount} && exec "$@"', "sh"]
            self.storage = Storage(self.network.machines[self.name], self.folder / "storage", self.folder / "root",
                                   parent, CACHED)
            mount, enter = "", self.storage.enter
        # The container gets a cgroup tree and a /run of its own, whatever the host's init system is.
        setup = f"""set -e
            mount -t tmpfs tmpfs /run && mount -t cgroup2 cgroup2 /sys/fs/cgroup
            {mount}
            exec "$@" """
        self.container = lab.Process(
            self.network.machines[self.name], self.folder, *enter,
            "sh", "-c", f'echo $$ >{self.cgroup}/cgroup.procs && exec "$@"', "sh",
            "unshare", "--mount", "--cgroup", "--pid", "--fork", "--kill-child", "--mount-proc",
            "sh", "-c", setup, "sh",
            "systemd-nspawn", "--boot", "--quiet", "--register=no", "--keep-unit", "--console=read-only",
            f"--directory={self.folder}/root", f"--machine={self.name}", "--resolv-conf=off", "--link-journal=no",
            "--network-namespace-path=/proc/self/ns/net", "--capability=CAP_NET_ADMIN,CAP_BPF,CAP_PERFMON",
            *["--capability=CAP_IPC_LOCK"] * self.can_stall,  # without it, nspawn also filters out mlock2()
            "--system-call-filter=add_key keyctl bpf",
            "--system-call-filter=landlock_create_ruleset landlock_add_rule landlock_restrict_self",
            *(f"--bind-ro={path}" for path in self.shared),
            env={"PATH": os.environ["PATH"], "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1",
                 "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"})

    def find_init(self):
        assert self.container.running(), self.container.log()
        with contextlib.suppress(OSError, ValueError):
            return int((self.cgroup / "payload/init.scope/cgroup.procs").read_text().split("\n")[0])

    def await_boot(self):
        self.init = wait_until(self.find_init, 60, f"systemd on {self.name}")
        wait_until(lambda: self.run("systemctl is-system-running --wait", check=False).strip() in (
            "running", "degraded"), 120, f"the boot of {self.name}")

    def power_off(self):
        """Ends all processes at once."""
        if self.container:
            (self.cgroup / "cgroup.kill").write_text("1")
            self.container.kill()
            wait_until(lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), 30, "all processes")
            for folder, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(folder)
        if self.storage:
            self.storage.end()
        self.container = self.init = self.storage = None

    def reboot(self):
        """Shuts down in order, if the machine is running, and boots again."""
        if self.container:
            os.kill(self.init, signal.SIGRTMIN + 4)  # as `systemctl poweroff` does
            self.container.exit_status(120)
        self.power_off()
        with lab.inside(self.network.machines["switch"]):
            lab.ip(f"link del {self.name}")
        self.network.machines[self.name].end()
        self.network.machines[self.name] = lab.Machine()
        self.network.connect(self.name, self.network.addresses[self.name])
        self.power_on()
        self.await_boot()

    def set_link(self, state):
        """Sets the machine's switch port "up" or "down"."""
        with lab.inside(self.network.machines["switch"]):
            lab.ip(f"link set {self.name} {state}")

    def run(self, script, check=True, seconds=120):
        """Runs a shell script as root. Returns its output, including errors."""
        result = subprocess.run(["nsenter", "--target", str(self.init), "--all", "sh", "-ec", script],
                                env={"PATH": "/usr/sbin:/usr/bin", "HOME": "/root"}, stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                                timeout=seconds * SLOW)
        assert result.returncode == 0 or not check, f"{self.name}: {script}\n{result.stdout}"
        return result.stdout

    def path(self, name):
        return Path(f"/proc/{self.init}/root{name}")

    def write(self, name, text, mode=0o644, owner=None):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)
        self.path(name).chmod(mode)
        if owner:
            self.run(f"chown {owner} {name}")

    def add_service(self, name, command, **environment):
        """Runs a command as a service, now and at every boot."""
        variables = " ".join(f'"{key}={value}"' for key, value in {"HOME": "/root", **environment}.items())
        self.write(f"/etc/systemd/system/{name}.service",
                   f"[Service]\nExecStart={' '.join(command.split())}\nEnvironment={variables}\nTimeoutStopSec=2\n"
                   "[Install]\nWantedBy=multi-user.target\n")
        self.run(f"systemctl enable --no-reload {name} && systemctl start {name}")

    def show(self, subject):
        """Returns the result of `aegisctl show SUBJECT json`."""
        return json.loads(self.run(f"aegisctl show {subject} json"))

    def main_pid(self):
        return int(self.run("systemctl show --property MainPID --value aegislb"))

    def is_confined(self):
        """Tells whether the daemon has a keeper, and its own seccomp filter in addition to the unit's."""
        return processes.is_confined(self.main_pid(), self.path("/"))

    def report_denials(self):
        """Prints the sandbox's new denials in the journal, for which harness.denials fails the current test."""
        for line in denials.lines_in(self.journal("--unit aegislb")) if self.init else []:
            if line not in self.denials:
                self.denials.add(line)
                print(line)

    def has_address(self, address):
        with lab.inside(self.network.machines[self.name]):
            return f" {address}/" in image.run("ip", "-oneline", "address")

    def journal(self, *options):
        return self.run(f"journalctl --no-pager --output short-precise {' '.join(options)}", check=False)
