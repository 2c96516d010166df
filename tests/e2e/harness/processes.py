"""Finds the processes and threads of a daemon, and suspends a single thread."""

import contextlib
import ctypes
import os
import re
import signal
from pathlib import Path

import pytest

from harness.lab import SANITIZED, libc, wait_until


def has_exited(pid):
    """Tells whether the main thread has ended. The kernel may still be ending other threads, such as a sanitizer's."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return open(f"/proc/{pid}/stat").read().rsplit(")", 1)[1].split()[0] == "Z"
    return True


def is_running(pid):
    """A killed process holds its sockets until its last thread has ended, which need not be the first one."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return not has_exited(pid) or len(os.listdir(f"/proc/{pid}/task")) > 1
    return False


def is_stopped(pid):
    """Tells whether a signal has stopped the process. A tracer's stop does not count."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return any(thread["State"].startswith("T") for thread in statuses(Path(f"/proc/{pid}/task")))
    return False


def runs_program(node, program, root=Path("/")):
    """Tells whether the daemon runs this program or a copy of it. `root` has the /proc of its PID namespace."""
    pid = re.search(r"(?m)^Pid: (\d+)$", node.ask("show info"))[1]
    return (root / "proc" / pid / "exe").read_bytes() == program.read_bytes()


def statuses(folder):
    """Yields the fields of `status` for each process in a /proc, or for each thread in a `task` folder."""
    for name in filter(str.isdigit, os.listdir(folder)):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            yield dict(re.findall(r"(?m)^(\w+):\t(.*)", (folder / name / "status").read_text(errors="replace")))


def keeper_of(pid, root=Path("/")):
    """Returns the keeper, which must be the serving process's only child."""
    children = [status for status in statuses(root / "proc") if status["PPid"] == str(pid)]
    names = [child["Name"] for child in children]
    assert names == ["aegislb-keeper"], f"expected a keeper, but the children of process {pid} are {names}"
    return int(children[0]["Pid"])


def is_confined(pid, root=Path("/")):
    """Tells whether each thread has more seccomp filters than the keeper. Both inherit those of systemd or Docker."""
    inherited = min(int(thread["Seccomp_filters"]) for thread in statuses(root / f"proc/{keeper_of(pid, root)}/task"))
    free = [thread["Pid"] for thread in statuses(root / f"proc/{pid}/task")
            if int(thread["Seccomp_filters"]) <= inherited and "VmSize" in thread]  # an ended thread has no memory
    return str(pid) not in free and len(free) <= SANITIZED  # TSan may start a thread before main()


@contextlib.contextmanager
def successors(nodes):
    """The processes that took over: what the town started has ended long before."""
    pids = []
    try:
        yield pids
    finally:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not any(is_running(pid) for pid in pids), 30, "the processes to end")


PTRACE_SYSCALL = 24
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WALL = 0x40000000


@contextlib.contextmanager
def held(thread, at_next_call=False):
    """One thread of another process does not run in this block.

    The stop interrupts an idle worker's wait. With `at_next_call`, the worker stops as it begins to wait again.
    """
    def ptrace(request):
        if libc.ptrace(request, thread, None, None) < 0:
            raise OSError(ctypes.get_errno(), "ptrace")

    libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]
    libc.ptrace.restype = ctypes.c_long
    if at_next_call:
        wait_until(lambda: ") S " in Path(f"/proc/{thread}/stat").read_text(), what="the thread to wait")
    try:
        ptrace(PTRACE_SEIZE)
    except PermissionError:
        pytest.skip("ptrace is not allowed here")
    ptrace(PTRACE_INTERRUPT)
    os.waitpid(thread, WALL)
    if at_next_call:
        ptrace(PTRACE_SYSCALL)
        os.waitpid(thread, WALL)
    try:
        yield
    finally:
        ptrace(PTRACE_DETACH)


def worker_threads(balancer):
    """Those that run workers; one at least."""
    def name(thread):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a background thread has just ended
            return open(f"/proc/{balancer.pid}/task/{thread}/comm").read()
        return ""

    threads = wait_until(lambda: [t for t in os.listdir(f"/proc/{balancer.pid}/task") if name(t).startswith("worker ")],
                         what="a thread with the name of a worker")
    return [int(t) for t in threads]
