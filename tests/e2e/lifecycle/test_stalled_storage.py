"""Storage that stalls costs no request, no session and no VIP."""

import concurrent.futures
import contextlib
import ctypes
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from harness.lab import SLOW, Process, libc, wait_until
from harness.labs.network_lab import problems
from harness.labs.storage_lab import StorageLab
from harness.processes import worker_threads
from harness.storage import CACHED, Storage
from harness.town import GATEWAY, VIP, genkey

READING_COMMANDS = ["show info", "show problems", "show failures", "show cluster", "show certs", "show usage",
                    "show traffic", "diagnose aegisagent.ai"]
SYS_PROCESS_MADVISE, MADV_PAGEOUT = 440, 21
ACME = 'acme = { email = "a@example.org"; agree_tos = true; directory = "https://127.0.0.1:14000/dir"; };'


@pytest.fixture
def lab(towns):
    with StorageLab(towns.make(2)) as made:
        yield made


@pytest.fixture
def background():
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield pool.submit


def moves(town):
    return [line for node in town.nodes.values() for _, line in node.lines("is taken|is released|is dead")]


def serve_until(lab, session, condition, what):
    def serve():
        assert (lab.get(session), lab.get()) == (200, 200)
        return condition()
    return wait_until(serve, 20, what)


def test_a_stall_under_both_nodes_costs_clients_nothing(lab, background):
    node, session, before = lab.owner, lab.connect(), moves(lab.town)
    with lab.stalled():
        (node.disk / "access.log").rename(node.disk / "rotated.log")
        node.send(signal.SIGUSR1)
        reload, drain = (background(node.ask, command, 60) for command in ("reload", "set server spare/a state drain"))
        problem, = serve_until(lab, session, lambda: problems(node, "storage_stalled"), "the problem")
        assert str(node.disk) in problem
        assert all(node.ask(command).strip() for command in READING_COMMANDS)
        serve_until(lab, session, lambda: problems(lab.standby, "storage_stalled"), "the standby's problem")
        serve_until(lab, session, lambda: "does not respond" in node.ask("show events"), "the event")
        assert not reload.done() and not drain.done(), "a change is acknowledged only once it is saved"
        assert ",DRAIN," in lab.standby.ask("show stat")
    assert (reload.result().strip(), drain.result().strip()) == ("", "")
    assert "spare" in (node.disk / "state/state.json").read_text()
    serve_until(lab, session, lambda: not problems(node, "storage_stalled"), "the end of the problem")
    node.wait_line("log files were reopened")
    node.wait_line(f"warning storage: {node.disk}.* has not responded for")
    node.wait_line("notice storage: .*responds again")
    assert moves(lab.town) == before and not node.lines("tracked command .* timed out|is DOWN")
    lines = (node.disk / "rotated.log").read_text().splitlines
    wait_until(lambda: sum("/counted" in line for line in lines() + node.access_lines()) == lab.sent, what="all lines")


def test_an_upgrade_waits_for_its_program_and_keeps_no_connection_open(lab):
    node, session, before = lab.owner, lab.connect(), moves(lab.town)
    status = socket.socket(socket.AF_UNIX)
    status.settimeout(10 * SLOW)
    status.connect(node.socket)
    with status, node.storage.stalled():
        node.send(signal.SIGUSR2)
        serve_until(lab, session, lambda: "in progress" in node.ask("upgrade"), "the upgrade to begin")
        status.sendall(b"quit\n")
        assert status.recv(1) == b"", "the starting process must not hold a copy of the socket"
        serve_until(lab, session, lambda: problems(node, "storage_stalled"), "the problem")
    node.wait_line("is now serving")
    successor = int(re.search(r"Pid: (\d+)", node.ask("show info"))[1])
    try:
        assert successor != node.pid and lab.get() == 200
        session.close()
        assert node.exit_status(20) == 0 and moves(lab.town) == before
    finally:
        subprocess.run(["sh", "-c", f'kill {successor}; while grep -qs "State:.[^Z]" /proc/{successor}/status; do '
                                    "sleep 0.1; done"], timeout=30 * SLOW)


def evict(pid, library):
    """Frees the pages of the library that are not locked, as the kernel does when it needs memory."""
    with open(os.pidfd_open(pid)) as process:
        for bounds in re.findall(rf"(?m)^(\w+)-(\w+) .* {library}$", Path(f"/proc/{pid}/maps").read_text()):
            start, end = (int(address, 16) for address in bounds)
            libc.syscall(SYS_PROCESS_MADVISE, process.fileno(), (ctypes.c_size_t * 2)(start, end - start), 1,
                         MADV_PAGEOUT, 0)
    with open(f"/proc/{pid}/root{library}") as cached:
        os.posix_fadvise(cached.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.mark.real_root
def test_the_c_library_stays_in_memory_under_the_lock_limit_of_a_container(towns, tmp_path):
    """LXC's 8 MiB do not suffice for all libraries."""
    town, disk = towns.make(1, backends=1), tmp_path / "libraries"
    node, = town.nodes.values()
    disk.mkdir()
    library = shutil.copy(re.search(r"/\S+/libc\.so\S*", Path("/proc/self/maps").read_text())[0], disk)
    storage = Storage(town.machine(node.name), tmp_path / "storage", disk, options=CACHED)
    town.others.append(storage.server)
    node.start(prefix=[*storage.enter, "prlimit", f"--memlock={8 << 20}", "setpriv", "--bounding-set=-ipc_lock",
                       "env", f"LD_LIBRARY_PATH={disk}"])
    town.wait_answer()
    assert library in Path(f"/proc/{node.pid}/maps").read_text()
    evict(node.pid, library)
    with storage.stalled():
        assert all(node.ask(command).strip() for command in READING_COMMANDS)
        assert town.answers(timeout=2 * SLOW)


def test_a_tracked_command_that_hangs_on_working_storage_still_moves_the_vip(lab):
    (lab.owner.disk / "pass").write_text("#!/bin/sh\nexec sleep 600\n")
    assert lab.town.wait_owner(but=lab.owner.name) is lab.standby
    lab.owner.wait_line("tracked command .* timed out")
    (lab.owner.disk / "pass").write_text("#!/bin/sh\n")


@contextlib.contextmanager
def traced(node):
    """Yields a list that receives the system calls in which the control thread and the workers can wait for a file."""
    threads = list(map(str, [node.pid, *worker_threads(node)]))
    strace = Process(node.town.machine(node.name), node.folder / "strace", "strace", "-y", "-s0",
                     "-e", "trace=%file,%fstat,write,writev,pwrite64,fsync,fdatasync,vfork,clone,clone3",
                     "-p", ",".join(threads))
    node.town.others.append(strace)
    wait_until(lambda: strace.log().count("attached") == len(threads) == 2, what="strace")
    calls = []
    yield calls
    strace.send(signal.SIGINT)
    strace.exit_status()
    assert "write(" in strace.log()
    in_memory = r'["<](/proc/|/sys/|/dev/|/memfd:|socket:|pipe:|anon_inode:)|CLONE_THREAD'
    calls += [line for line in strace.log().splitlines() if re.search(r"\b\w+\(", line) and "resumed>" not in line
              and not re.search(in_memory, line)]


def test_no_thread_that_serves_or_keeps_time_touches_a_file(lab):
    node = lab.owner
    with traced(node) as calls:
        assert lab.get() == 200
        node.send(signal.SIGUSR1)
        node.set_password("other")
        wait_until(lambda: lab.get(password="other") == 200, what="the new password")
        (node.disk / "site.pem").write_text((node.disk / "site.pem").read_text())
        node.wait_line("reloaded 1 certificate")
        lab.town.keys += genkey().replace("active", "standby")
        for more in (ACME, ""):
            node.write(more)
            assert node.ask("reload").strip() == ""
        node.wait_line("key .* is accepted")
        for command in [*READING_COMMANDS, "purge certs", "alert test", "set server spare/a state drain", "leave"]:
            assert "Unknown command" not in node.ask(command, 30)
        assert json.loads(node.ask("show problems json"))
    assert calls == []


@pytest.mark.real_root
@pytest.mark.parametrize("writer", ["access log", "tracked command"])
def test_a_frozen_file_system_as_in_a_backup_moves_nothing(towns, tmp_path, writer):
    """A freeze blocks only writes. In the second case, the daemon itself has nothing to write."""
    town = towns.make(2, backends=1, profile="default", cluster_more=f'gateway = "{GATEWAY}";')
    owner, standby = town.nodes.values()
    image, disk = tmp_path / "image", owner.folder / "state"
    disk.mkdir()
    subprocess.run(["mkfs.ext4", "-q", image, "8M"], check=True, capture_output=True)
    mounts = Process(town.machine("switch"), tmp_path / "mounts", "unshare", "--mount", "sh", "-ec",
                     f"mount -o loop {image} {disk}; echo mounted; exec sleep infinity")
    town.others.append(mounts)
    if "mounted" not in wait_until(mounts.log, 30, "the mount"):
        pytest.skip("needs loop devices")
    enter = ["nsenter", f"--mount=/proc/{mounts.pid}/ns/mnt"]
    owner.start(prefix=enter)
    old, new = {"access log": ('format = "text";', f'access = "{disk}/access.log";'),
                "tracked command": ("quorum =", f'track = ( {{ command = "date >{disk}/t"; timeout = "2s"; }} ); '
                                                "quorum =")}[writer]
    owner.conf.write_text(owner.conf.read_text().replace(old, new))
    assert owner.ask("reload").strip() == ""
    standby.start()
    town.wait_together()
    owner.move(VIP, owner.name)
    town.wait_answer()
    time.sleep(2)  # for the last writes of the start
    since = time.time()
    # A shell thaws it, because a frozen file system would outlive a killed test.
    with subprocess.Popen([*enter, "sh", "-c", f"fsfreeze -f {disk} && sleep 5 && fsfreeze -u {disk}"],
                          start_new_session=True) as backup:
        while backup.poll() is None:
            assert town.answers(timeout=2 * SLOW)
            time.sleep(0.05)
    assert backup.returncode == 0
    assert [line for at, line in standby.lines("is dead|is taken") if at > since] == []
