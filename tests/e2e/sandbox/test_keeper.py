"""Reloads, signals, upgrades and failover with a keeper beside the serving process."""

import contextlib
import http.client
import os
import re
import signal
import socket
import struct
import subprocess
import time
import urllib.request
from pathlib import Path

import pytest

from harness import actors, release
from harness.lab import SLOW, send_signal, wait_until
from harness.labs.discovery_lab import Page
from harness.labs.sandbox_lab import PORT, probed_node, write_file  # noqa: F401
from harness.labs.upgrade_lab import Load, upgraded  # noqa: F401
from harness.peers.threaded_server import ThreadedServer
from harness.processes import is_confined, is_running, keeper_of
from harness.town import GATEWAY


class UnixServer(ThreadedServer):
    address_family = socket.AF_UNIX
    request_queue_size = 128


@contextlib.contextmanager
def stopped(pid):
    send_signal(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


def visit(node, port=PORT):
    """Sends a request to the application. Returns the file of its response."""
    with socket.create_connection((node.address, port), 30 * SLOW) as client:
        client.sendall(b"GET / HTTP/1.0\r\nHost: app.example\r\n\r\n")
        return client.makefile("rb")


def tls_listener(certificate):
    return f""", {{ name = "secure"; mode = "http"; bind = "*:443"; tls = {{ certificates = ["{certificate}"]; }};
                    routes = ( {{ respond = {{}}; }} ); }}"""


def test_a_reload_may_name_new_files_variables_commands_and_sockets(node, authority, tmp_path):
    node.start(prefix=("env", "GREETING=from the environment"))
    include = write_file(tmp_path / "new.conf", f'log = {{ access = "{tmp_path}/access.log"; }};\n')
    with UnixServer(str(tmp_path / "app.sock"), Page, word=b"unix"):
        response = node.reload(top=f'@include "{include}"', body="${GREETING}", server=f"unix:{tmp_path}/app.sock",
                               listeners=tls_listener(node.write_certificate(tmp_path / "new.pem")),
                               health=f'type = "command"; command = "touch {tmp_path}/checked"; timeout = "20s";')
        assert node.get() == "from the environment", response
        assert node.served(trust=authority.trust)
        wait_until((tmp_path / "checked").exists, what="the health command")
        wait_until(lambda: node.get("app.example") == "unix", what="the UNIX server")
    wait_until(lambda: "app.example" in (tmp_path / "access.log").read_text(), what="the access log")
    assert is_confined(node.pid)


@pytest.mark.sandbox_denials
def test_a_file_is_readable_only_while_the_configuration_names_it(node, tmp_path):
    certificate = node.write_certificate(tmp_path / "new.pem")
    assert node.start().attempt("read", certificate) == "EPERM"
    node.reload(listeners=tls_listener(certificate))
    assert node.attempt("read", certificate) == "ok"
    node.reload(listeners="")
    wait_until(lambda: node.attempt("read", certificate) == "EPERM", 30, "the denial")


def test_only_an_upgrade_changes_the_setting(node):
    node.start()
    for setting, was_confined in (("sandbox = false;", True), ("", False)):
        assert "sandbox" in node.reload(top=setting).replace(str(node.folder), "")
        assert is_confined(node.pid) == was_confined
        node.upgrade()
        assert is_confined(node.pid) != was_confined
        assert node.run_hook() == keeper_of(node.pid)


@pytest.mark.parametrize("command", ["pidof aegislb", "pgrep -x aegislb"])
def test_the_name_finds_only_the_serving_process(node, command):
    keeper = keeper_of(node.start().pid)
    assert Path(f"/proc/{keeper}/cmdline").read_text().split("\0")[0] == "aegislb-keeper"
    assert set(map(int, subprocess.check_output(command.split()).split())) & {node.pid, keeper} == {node.pid}


@pytest.mark.parametrize("receivers", ["keeper", "keeper serving", "serving keeper"])
def test_a_signal_to_the_keeper_or_to_both_processes_counts_once(node, receivers):
    pids = {"keeper": keeper_of(node.start().pid), "serving": node.pid}
    for number, line in ((signal.SIGHUP, "SIGHUP"), (signal.SIGUSR1, "reopened"), (signal.SIGTERM, "SIGTERM")):
        for receiver in receivers.split():
            os.kill(pids[receiver], number)
        wait_until(lambda: node.lines(line), what=number.name)
    assert node.exit_status() == 0 and not is_running(pids["keeper"])
    assert [len(node.lines(line)) for line in ("SIGHUP", "reopened", "SIGTERM")] == [1, 1, 1]


def test_a_stopped_keeper_delays_only_the_clients_of_unix_sockets(node, tmp_path):
    with UnixServer(str(tmp_path / "app.sock"), Page, word=b"unix"):
        node.start(server=f"unix:{tmp_path}/app.sock", health='type = "tcp"; interval = "100ms";',
                   listeners=', { name = "raw"; mode = "tcp"; bind = "*:8082"; default_backend = "app"; }')
        assert node.get("app.example") == "unix"
        with stopped(keeper_of(node.pid)):
            responses = [visit(node, port) for port in (PORT, 8082) * 3]
            time.sleep(0.5)  # enough for three failed checks
            assert node.get() == "hello"
            with urllib.request.urlopen(f"http://{node.address}:8081/metrics", timeout=10 * SLOW) as scrape:
                assert b'interface="eth0"' in scrape.read()
        assert [response.read()[-4:] for response in responses] == [b"unix"] * 6
        assert not node.lines("DOWN")


def test_a_busy_keeper_leaves_the_idle_connections_of_other_backends_open(node, tmp_path):
    class PortPage(Page):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n%5d" % self.client_address[1])

    def source_port():
        client.request("GET", "/")
        return int(client.getresponse().read())

    node.start(server=f"unix:{tmp_path}/app.sock",
               backends=', { name = "other"; health = { type = "none"; }; servers = ["127.0.0.1:90"]; }',
               listeners=', { name = "other"; mode = "http"; bind = "*:8082"; routes = ( { backend = "other"; } ); }')
    with ThreadedServer(("127.0.0.1", 90), PortPage, machine=node.machine), contextlib.ExitStack() as stack:
        client = stack.enter_context(contextlib.closing(http.client.HTTPConnection(node.address, 8082, 10 * SLOW)))
        before = source_port()
        with stopped(keeper_of(node.pid)):
            for _ in range(18):
                for _ in range(50):
                    stack.enter_context(visit(node))
                assert source_port() == before


def test_a_keeper_that_stays_stopped_ends_its_node_but_a_pause_of_both_processes_does_not(towns):
    town = towns.make(3)
    town.start()
    owner = town.wait_owner()
    paused, stopping = town.others_than(owner)
    keepers = [keeper_of(node.pid) for node in (owner, stopping)]
    with stopped(keeper_of(paused.pid)):
        with stopped(paused.pid), stopped(keepers[0]), stopped(keepers[1]):
            os.kill(stopping.pid, signal.SIGTERM)
            wait_until(lambda: not any(map(is_running, keepers)), 30, "the keepers to end")
        time.sleep(1.5)  # the serving process resumes first
    for node in (owner, stopping):
        assert node.exit_status() == 71 and not node.holds()
        assert node.lines("error.*keeper process has been stopped") and not node.lines("storage:")
    assert paused.answers() and not paused.lines("keeper process")
    stopping.start()
    town.wait_owner(but=owner.name)


def test_a_stopped_keeper_ends_with_a_killed_serving_process(node):
    keeper = keeper_of(node.start().pid)
    with stopped(keeper):
        node.kill()
        wait_until(lambda: not is_running(keeper), what="the keeper to end")


def with_own_syslog(folder):
    """Returns a command prefix under which /dev/log leads to syslog_daemon()."""
    (folder / "dev").mkdir()
    (folder / "dev/log").symlink_to(folder / "syslog")
    return ("unshare", "--mount", "sh", "-ec", """
        for name in null urandom; do touch "$0/$name"; mount --bind "/dev/$name" "$0/$name"; done
        mount --rbind "$0" /dev; exec "$@" """, str(folder / "dev"))


@contextlib.contextmanager
def syslog_daemon(folder):
    """Yields a function that waits for a matching line."""
    def expect(pattern):
        while not (found := re.search(pattern, daemon.recv(4096).decode())):
            continue
        return found

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as daemon:
        daemon.bind(str(folder / "syslog"))
        daemon.settimeout(10 * SLOW)
        yield expect
    (folder / "syslog").unlink()


def test_syslog_gets_lines_without_the_keeper_and_the_cause_of_the_exit(node):
    with syslog_daemon(node.folder) as expect:
        keeper = keeper_of(node.start(prefix=with_own_syslog(node.folder)).pid)
        node.reload(top='log = { target = "syslog"; access = "syslog"; };')
        expect("reload")
        assert is_confined(node.pid)
        with stopped(keeper):
            node.get()
            expect("file.example")
            os.kill(keeper, signal.SIGKILL)
        expect(rf"^<27>.* aegislb\[{node.pid}\]: stop: the keeper process has exited")
        expect("stop: stopped$")
        assert node.exit_status() == 71


def test_lines_that_syslog_misses_are_counted_without_a_further_line(node):
    with syslog_daemon(node.folder) as expect:
        node.start(prefix=with_own_syslog(node.folder), top='log = { access = "syslog"; };').get()
        expect("file.example")
    node.get()
    wait_until(lambda: "DroppedLogs: 1\n" in node.ask("show info"), what="the count")
    wait_until(lambda: node.lines("1 lines dropped so far: No such file"), what="the report")
    with syslog_daemon(node.folder) as expect:
        node.get()
        expect("file.example")
        wait_until(lambda: node.lines("writable again; 1 lines"), what="the recovery")


def test_programs_do_not_inherit_the_ignored_signals(node):
    node.hook.write_text(f"#!/bin/sh\nexec grep SigIgn /proc/self/status >>{node.events}\n")
    node.start().ask("set server app/a state drain")
    ignored = int(wait_until(node.events.read_text, what="the hook").split()[1], 16)
    assert not [number for number in (signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2) if ignored >> number - 1 & 1]


def test_the_serving_process_notifies_systemd(node):
    def sender_of(text):
        while True:
            message, ((_, _, credentials),), _, _ = manager.recvmsg(4096, 64)
            if text in message:
                return struct.unpack("3i", credentials)[0]

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        manager.bind(str(node.folder / "notify"))
        manager.settimeout(30 * SLOW)
        node.start(prefix=("env", f"NOTIFY_SOCKET={node.folder}/notify"))
        assert sender_of(b"READY=1") == node.pid and is_confined(node.pid)
        node.upgrade()
        assert sender_of(b"MAINPID=%d" % node.pid) == node.popen.pid
        os.kill(node.pid, signal.SIGTERM)
        assert sender_of(b"STOPPING=1") == node.pid


def test_upgrade_from_the_latest_release_and_downgrade_under_traffic(upgraded, monkeypatch):  # noqa: F811
    current, released = actors.AEGISLB, release.built_tree() / "aegislb"
    monkeypatch.setattr(actors, "AEGISLB", str(released))
    daemon, keepers = upgraded(graceful_stop="10m"), []
    load = Load(clients=2, streams=1)
    try:
        for program in (current, released, current):
            served = load.served
            wait_until(lambda: load.served > served + 10, what="traffic")
            daemon.put(program)
            daemon.upgrade()
            if program == current:
                assert is_confined(daemon.pid())
                keepers.append(keeper_of(daemon.pid()))
    finally:
        load.stop()
    assert not load.failed and load.streamed == [True]
    wait_until(lambda: not is_running(keepers[0]), 30, "the first keeper to end")


@pytest.mark.parametrize("victim", ["keeper", "serving"])
def test_killing_either_process_leaves_one_node_with_the_vip(towns, victim):
    town = towns.make(2, cluster_more=f'gateway = "{GATEWAY}";')
    town.start()
    owner = town.wait_owner()
    keeper = keeper_of(owner.pid)
    os.kill(keeper if victim == "keeper" else owner.pid, signal.SIGKILL)
    assert owner.exit_status() == (71 if victim == "keeper" else -signal.SIGKILL)
    if victim == "keeper":
        assert owner.lines("error.*keeper") and not owner.holds()
    wait_until(lambda: not is_running(keeper), what="the keeper to end")
    town.wait_owner(but=owner.name)
    town.wait_answer()
    wait_until(lambda: len(town.arp_answerers()) == 1, what="one response to ARP")


@pytest.fixture
def outer_filter(tmp_path):
    subprocess.run(["cc", "-o", tmp_path / "outer", Path(__file__).with_name("outer_filter.c")], check=True)
    return tmp_path / "outer"


def test_a_node_without_seccomp_serves_and_lists_a_notice(node, outer_filter):
    node.start(prefix=(outer_filter, "refuse"))
    assert wait_until(node.sandbox_problems, what="the notice") == {"sandbox_unavailable": "notice"}
    node.reload(body='"reloaded"')
    assert node.get() == "reloaded" and node.run_hook() == keeper_of(node.pid)
    node.upgrade()
    assert not is_confined(node.pid)


@pytest.mark.parametrize("at_start", ["syslog", "off"])
def test_syslog_and_the_filter_work_without_close_range(node, outer_filter, at_start):
    node.start(prefix=(*with_own_syslog(node.folder), outer_filter, "old"), top=f'log = {{ access = "{at_start}"; }};')
    assert is_confined(node.pid)
    node.reload(top='log = { access = "syslog"; };')
    for _ in range(2):
        with syslog_daemon(node.folder) as expect:
            node.get()
            expect("file.example")


def test_a_shortage_gives_no_successor_without_a_filter(node, outer_filter):
    node.start(prefix=(outer_filter, "short"))
    assert "cannot install the system call filter" in node.ask("upgrade", 60)
    assert node.get() == "hello"


def test_the_filter_is_installed_without_the_seccomp_call(node, outer_filter):
    assert is_confined(node.start(prefix=(outer_filter, "allow")).pid)
    node.upgrade()
    assert is_confined(node.pid) and node.get() == "hello" and not node.sandbox_problems()
