"""The lab: a client, a balancer and two backends on one wire, and processes on them.

A machine is a network namespace held by a sleeping process. It has no name, so that runs never meet, and the kernel
removes it when its process ends: and that, as everything started here, ends with this process even if it is killed.
The test itself stands on the client. Conditions are waited for (`wait_until`), never slept for.
"""

import contextlib
import ctypes
import os
import random
import signal
import socket
import subprocess
import time

SANITIZED = bool(os.environ.get("AEGISLB_SANITIZED"))  # its memory and speed say nothing then
SLOW = float(os.environ.get("AEGISLB_SLOW", "4" if SANITIZED else "1"))  # stretches what is waited for at most
ADDRESSES = {"client": 50, "balancer": 10, "aegis-01": 103, "aegis-02": 104}
BALANCER, BALANCER6 = "10.10.10.10", "2001:db8:10::10"

# A command prefix with the effect of die_with_parent(). Unlike preexec_fn, it lets Python use vfork.
DIE_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")

libc = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET = 0x40000000


forced_workers = None  # set by the marker `many_workers` and the option --workers


def workers(usual):
    """Returns the value for a configuration's `workers`."""
    return forced_workers or usual


def die_with_parent():
    libc.prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG


def wait_until(condition, seconds=10, what="the condition"):
    """The first true value of condition(); fails if it is not true after some seconds, looked at then once more."""
    deadline, late = time.monotonic() + seconds * SLOW, False
    began = polled = time.monotonic()
    while not (value := condition()):
        assert not late, f"waited {seconds * SLOW:.0f} s in vain for {what}"
        cost, waited = time.monotonic() - polled, polled - began
        time.sleep(max(min(4 * cost, 0.2), min(0.01 + waited / 50, 0.05)))  # poll a costly or slow condition less often
        polled = time.monotonic()
        late = polled >= deadline
    return value


class TooSlow(AssertionError):
    """A missed upper time bound. It is the only failure after which a test is retried."""


missed_bounds = []


def assert_within(elapsed, bound, what):
    """Checks an upper bound on a measured time. A miss raises TooSlow only when the test has ended, so that it cannot
    hide a later assertion."""
    if elapsed > bound:
        missed_bounds.append(f"{what}: {elapsed:.4g}, above the bound of {bound:.4g}")


class Machine:
    """One network namespace."""

    def __init__(self):
        with excursion():
            if libc.unshare(CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "unshare")
            self.fd = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            self.holder = subprocess.Popen([*DIE_WITH_PARENT, "sleep", "infinity"])

    def end(self):
        os.close(self.fd)
        self.holder.kill()
        self.holder.wait()


def enter(fd):
    if libc.setns(fd, CLONE_NEWNET) != 0:  # of this thread alone
        raise OSError(ctypes.get_errno(), "setns")


@contextlib.contextmanager
def excursion():
    """After this block, the thread is back in its network namespace."""
    back = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    try:
        yield
    finally:
        enter(back)
        os.close(back)


@contextlib.contextmanager
def inside(machine):
    """What is opened or started in this block belongs to that machine."""
    with excursion():
        enter(machine.fd)
        yield


def ip(command):
    subprocess.run(["ip", *command.split()], check=True)


def ip_batch(*commands):
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


def pace_by_acknowledgements():
    """Where the machine's default is BBR, its estimate of a link with segments of 64 KiB and a receiver that rests can
    fall to some kbit/s: the sender's kernel then stands still for seconds, with an open window and full buffers."""
    with open("/proc/sys/net/ipv4/tcp_congestion_control", "w") as setting:
        setting.write("reno")


def switch_only():
    """A switch does not take IP packets through a firewall, as a bridge does where br_netfilter is loaded: at their senders' cost."""
    for table in ("arptables", "iptables", "ip6tables"):
        with contextlib.suppress(OSError), open(f"/proc/sys/net/bridge/bridge-nf-call-{table}", "w") as setting:
            setting.write("0")


class Network:
    """The machines, on one switch, each with 10.10.10.N and 2001:db8:10::N."""

    def __init__(self, addresses=None):
        self.addresses = dict(addresses or ADDRESSES)
        self.machines = {}

    def __enter__(self):
        self.home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.machines = {name: Machine() for name in ["switch", *self.addresses]}
        with inside(self.machines["switch"]):
            ip("link add wire up type bridge")
            switch_only()
            for name, number in self.addresses.items():
                self.add_interface(name, number)
            ip_batch(*(f"link set {name} up master wire" for name in self.addresses))
        enter(self.machines["client"].fd)
        return self

    def connect(self, name, number):
        self.add_interface(name, number)
        with inside(self.machines["switch"]):
            ip(f"link set {name} up master wire")

    def add_interface(self, name, number):
        switch = self.machines["switch"]
        with inside(self.machines[name]):
            pace_by_acknowledgements()
            ip_batch("link set lo up",
                     f"link add eth0 type veth peer name {name} netns {switch.holder.pid}",
                     f"address add 10.10.10.{number}/24 dev eth0",
                     f"address add 2001:db8:10::{number}/64 dev eth0 nodad",
                     "link set eth0 up")

    def __exit__(self, *_):
        enter(self.home)
        os.close(self.home)
        for machine in self.machines.values():
            machine.end()


def send_signal(pid, number):
    """Sends a signal. Waits for SIGSTOP to take effect: all threads keep running until its receiver gets a CPU."""
    def is_stopped(thread):
        try:
            with open(f"/proc/{pid}/task/{thread}/stat") as stat:
                return stat.read().rpartition(") ")[2][0] in "TtZX"
        except (FileNotFoundError, ProcessLookupError):
            return True
    os.kill(pid, number)
    if number == signal.SIGSTOP:
        wait_until(lambda: all(map(is_stopped, os.listdir(f"/proc/{pid}/task"))), what=f"process {pid} to stop")


def await_log_threads(pid):
    """aegislb writes its log on a thread. Waits until that is idle, so that the file has every line logged so far."""
    def is_writing(thread):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/stat") as stat:
            return stat.read().partition(" ")[2].startswith(("(log) R", "(log) D"))
    deadline = time.monotonic() + 1  # a test may have stalled its storage
    with contextlib.suppress(OSError):
        while any(map(is_writing, os.listdir(f"/proc/{pid}/task"))) and time.monotonic() < deadline:
            time.sleep(0.001)


class Process:
    """A program on a machine; what it prints is in `log()`. Like a systemd service, it has its own session."""

    def __init__(self, machine, folder, *command, **options):
        folder.mkdir(exist_ok=True)
        self.folder = folder
        self.path = folder / "output.log"
        with inside(machine), open(self.path, "ab") as output:
            self.popen = subprocess.Popen([*DIE_WITH_PARENT, *command], stdin=subprocess.DEVNULL, stdout=output,
                                          stderr=output, start_new_session=True, **options)
        self.pid = self.popen.pid

    def log(self):
        await_log_threads(self.pid)
        return self.path.read_text(errors="replace")

    def running(self):
        return self.popen.poll() is None

    def send(self, number):
        if self.popen.poll() is None:
            send_signal(self.popen.pid, number)

    def exit_status(self, seconds=10):
        return self.popen.wait(seconds * SLOW)

    def kill(self):
        self.popen.kill()
        self.popen.wait()


def without_installed_folders():
    """Returns a command prefix that hides an installed package's default folders, which another user owns."""
    folders = [folder for folder in ("/run/aegislb", "/var/lib/aegislb") if os.path.exists(folder)]
    mounts = "".join(f"mount -t tmpfs tmpfs {folder} && " for folder in folders)
    return ["unshare", "--mount", "sh", "-c", mounts + 'exec "$@"', "sh"] if folders else []


def free_port():
    """Below those that the kernel gives to connections: no other test's may have it before the balancer does."""
    while True:
        port = random.randrange(10_000, 32_768)
        with socket.socket() as s, contextlib.suppress(OSError):
            s.bind(("127.0.0.1", port))
            return port
