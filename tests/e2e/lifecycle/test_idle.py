"""A node without clients sleeps, and still notices a request or a changed file."""

import contextlib
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from harness.lab import BALANCER, SANITIZED, Process, wait_until
from harness.labs.process_lab import ONE_SERVER, PLAIN
from harness.processes import keeper_of, statuses
from harness.storage import Storage
from harness.wire import read_all

WINDOW_S = 4


def write_users(folder, *names):
    hashed = subprocess.check_output(["openssl", "passwd", "-6", "secret"], text=True)
    (folder / "users").write_text("".join(f"{name}:{hashed}" for name in names))


def write_certificate(site):
    parts = [(site.authority.folder / f"aegis-01.{kind}").read_bytes() for kind in ("pem", "key")]
    (site.folder / "site.pem").write_bytes(b"".join(parts))


def start(site, **changes):
    """Starts a node with two workers, an access log, a certificate file and a user file."""
    write_users(site.folder, "alice")
    write_certificate(site)
    secure = f""", {{ name = "secure"; mode = "http"; bind = ["*:8443"];
        tls = {{ certificates = ["{site.folder}/site.pem"]; }};
        routes = ( {{ respond = {{ body = "here"; }}; auth = {{ users = "{site.folder}/users"; }}; }} ); }}"""
    return site.start_balancer(listeners=PLAIN + secure, **ONE_SERVER, **changes)


def assert_quiet(count_in_window, most):
    """The start and a busy machine add to a count, so one quiet window is enough."""
    counts = []
    for _ in range(6):
        counts.append(count_in_window())
        if counts[-1] <= most:
            return
    raise AssertionError(f"expected at most {most} in {WINDOW_S} s, but counted {counts}")


def test_an_idle_node_wakes_about_ten_times_a_second(site):
    balancer = start(site)
    if "libtsan" in Path(f"/proc/{balancer.pid}/maps").read_text():
        pytest.skip("TSan's own threads wake every 100 ms")
    folders = [Path(f"/proc/{pid}/task") for pid in (balancer.pid, keeper_of(balancer.pid))]

    def sleeps():
        return {t["Pid"]: int(t["voluntary_ctxt_switches"]) for folder in folders for t in statuses(folder)}

    def wake_ups():
        before = sleeps()
        time.sleep(WINDOW_S)
        return sum(n - before.get(thread, 0) for thread, n in sleeps().items())

    assert_quiet(wake_ups, (20 if SANITIZED else 14) * WINDOW_S)


def test_an_idle_node_polls_its_files_without_starting_threads(site):
    balancer = start(site)
    strace = Process(site.machine("balancer"), site.folder / "strace", "strace", "-e", "trace=clone,clone3",
                     "--successful-only", "-p", str(balancer.pid))

    def threads_started():
        before = strace.log().count("CLONE_THREAD")
        time.sleep(WINDOW_S)
        return strace.log().count("CLONE_THREAD") - before

    try:
        wait_until(lambda: "attached" in strace.log(), what="strace")
        assert_quiet(threads_started, 1)  # the traffic totals are saved every 15 s
        assert strace.running()
    finally:
        strace.send(signal.SIGINT)
        strace.exit_status()


def test_each_lone_request_is_logged_without_another_one(site):
    balancer = start(site)
    for number, pause in enumerate([0, 0.01, 0.04, 0.05, 0.06, 0.2, 1.5], 1):
        time.sleep(pause)
        with socket.create_connection((BALANCER, 8080)) as s:
            s.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert read_all(s).endswith(b"here\n")
        wait_until(lambda: len(balancer.access_log()) == number, what=f"line {number}")


def test_changed_files_are_loaded_while_the_state_directory_is_stalled(site):
    state = site.folder / "balancer/state"
    state.mkdir(parents=True)
    storage = Storage(site.machine("balancer"), site.folder / "storage", state)
    with contextlib.ExitStack() as stack:
        stack.callback(storage.end)
        balancer = start(site, prefix=storage.enter)
        with storage.stalled():
            balancer.wait_log("storage: .*state has not responded", 20)
            write_users(site.folder, "alice", "bob")
            write_certificate(site)
            balancer.wait_log("reloaded: 2 users")
            balancer.wait_log("reloaded 1 certificate")
        balancer.wait_log("storage responds again")
        balancer.send(signal.SIGTERM)
        assert balancer.exit_status() == 0
