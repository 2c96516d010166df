"""An upgrade: the program on disk takes over from the one that runs, and no client notices. One that fails changes
nothing."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import actors
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import http1_lab, process_lab, tls_lab
from harness.labs.process_lab import ONE_SERVER, echo
from harness.labs.tls_lab import certificates  # noqa: F401, a fixture
from harness.labs.upgrade_lab import upgraded  # noqa: F401, a fixture
from harness.labs.upgrade_lab import PIECE, Load, Upgraded
from harness.processes import has_exited, held, is_running, successors
from harness.town import VIP, genkey
from harness.wire import client_hello, connect, read_exactly


def changes_under_load(u, upgrades, reloads_each):
    """Upgrades with reloads in between, each of another configuration than the one before; returns what was served."""
    first = u.balancer.conf.read_text()
    second = first.replace('bind     = ["*:443"', 'bind     = ["*:443", "*:8443"').replace("retries", "retries ")
    assert second != first
    load = Load()
    try:
        for i in range(upgrades):
            before = load.served
            for k in range(reloads_each):
                u.balancer.conf.write_text((second, first)[(i + k) % 2])
                answer = u.balancer.ask("reload")
                assert answer.strip() == "", answer
            u.balancer.conf.write_text((first, second)[i % 2])
            u.upgrade()
            wait_until(lambda: load.served > before + 20, 60, "clients to be served")
    finally:
        load.stop()
    assert not load.failed and load.streamed == [True, True]
    assert len(set(u.pids)) == upgrades + 1
    return load.served


@pytest.mark.many_workers
def test_nothing_fails_over_upgrades_and_reloads_under_load(upgraded):
    changes_under_load(upgraded(), 6, 2)


@pytest.mark.long
def test_nothing_fails_over_50_upgrades_and_200_reloads_under_load(upgraded):
    print(changes_under_load(upgraded(), 50, 4), "connections served")


def test_usr2_upgrades_and_what_is_known_is_carried_over(upgraded):
    u = upgraded(health='type = "tcp"; interval = "60s"; fall = 1;',
                 servers='{ name = "aegis-01"; address = "10.10.10.103:443"; }, { name = "dead"; address = "10.10.10.103:9"; }')
    b = u.balancer
    b.wait_status("dead", "DOWN")
    b.wait_status("aegis-01", "UP")
    with connect() as s:
        s.sendall(client_hello())
        read_exactly(s, 1)
    assert "New server registered." in b.ask("set weight aegis/aegis-01 7;ban 192.0.2.1 for 1h;add server aegis/new 10.10.10.103:443")
    wait_until(lambda: b.stat("FRONTEND", "scur", "https") == "0", what="the connection to end")
    counted = [b.stat("FRONTEND", column, "https") for column in ("stot", "bin")]
    failed, chosen = b.stat("dead", "chkfail"), b.stat("dead", "lbtot")
    os.kill(u.pids[0], signal.SIGUSR2)
    wait_until(lambda: b.answers() and u.pid() != u.pids[0], what="another process")
    u.pids.append(u.pid())
    assert b.stat("dead", "status") == "DOWN" and b.stat("dead", "chkfail") >= failed
    assert b.ask("get weight aegis/aegis-01").startswith("7 ") and "192.0.2.1" in b.ask("show bans")
    assert b.stat("new", "status") == "MAINT"
    assert int(b.stat("FRONTEND", "rate_max", "https")) == 0  # what was counted before is no rate of now
    assert [b.stat("FRONTEND", column, "https") for column in ("stot", "bin")] == counted
    for _ in range(4):
        with connect() as s:
            s.sendall(client_hello())
            assert read_exactly(s, 1)
    assert b.stat("dead", "lbtot") == chosen
    wait_until(lambda: not is_running(u.pids[0]), what="the old process to end")


def test_what_is_served_while_the_next_program_starts_is_counted(upgraded):
    u = upgraded()
    load = Load(streams=0)
    for _ in range(5):
        u.upgrade()
    load.stop()
    assert not load.failed
    assert int(u.balancer.stat("FRONTEND", "stot", "https")) > load.served * 3 / 4  # all but what it had taken at the end


def test_who_goes_on_writes_to_the_new_access_log_too(upgraded):
    """Only the main process is told of a rotation; here two upgrades on."""
    u = upgraded()
    log = u.balancer.folder / "access.log"
    with connect() as s:
        s.sendall(client_hello())
        assert read_exactly(s, 1)
        u.upgrade()
        u.upgrade()
        log.rename(log.with_name("access.log.1"))
        os.kill(u.pids[-1], signal.SIGUSR1)
        wait_until(lambda: str(log) in subprocess.getoutput(f"readlink /proc/{u.pids[0]}/task/*/fd/*").splitlines(),
                   what="the first process to see the new file")
    wait_until(lambda: len(u.balancer.access_log()) == 1, what="the client's line in the new access log")


def test_a_change_is_told_once_while_two_processes_watch(upgraded, site):
    """By the program of `notify`: the process before still checks servers for its last client."""
    told, program, keys = (site.folder / name for name in ("told", "notify", "cluster.key"))
    program.write_text(f"#!/bin/sh\necho $AEGISLB_SERVER $AEGISLB_STATE >> {told}\n")
    program.chmod(0o755)
    keys.write_text(genkey())
    keys.chmod(0o600)
    sick = site.start_recorder("aegis-02", serve=echo)
    u = upgraded(health='type = "tcp"; interval = "100ms"; fall = 1;',
                 servers=", ".join(f'{{ name = "aegis-0{n}"; address = "10.10.10.10{n + 2}:443"; }}' for n in (1, 2)),
                 more=f'cluster = {{ name = "aegis"; bind = "127.0.0.1:7946"; keys = "{keys}"; notify = "{program}"; }};')
    with connect() as s:
        s.sendall(client_hello())
        assert read_exactly(s, 1)
        u.upgrade()
        sick.end()
        u.balancer.wait_log("(?s)(aegis/aegis-02 is DOWN.*){2}")
    wait_until(lambda: not is_running(u.pids[0]), what="the process before to end")
    wait_until(lambda: told.exists() and told.read_text(), what="the program to tell it")
    assert told.read_text() == "aegis-02 DOWN\n"


def fails(u, reason):
    answer = u.balancer.ask("upgrade")
    assert re.search(reason, answer), answer
    u.balancer.wait_log(rf"error upgrade: requested by uid \d+ pid \d+: .*{reason}")
    assert u.pid() == u.pids[0]
    assert u.balancer.ask("set weight aegis/aegis-01 9").strip() == ""
    with connect() as s:
        s.sendall(client_hello())
        read_exactly(s, 1)


def test_a_program_that_fails_at_its_start_changes_nothing(upgraded):
    u = upgraded()
    good = shutil.copy(u.program, u.program.with_name("good"))
    u.put_script("kill -SEGV $$\n")
    fails(u, "killed by signal 11")
    u.put_script("exit 71\n")
    fails(u, "exited with status 71")
    u.program.chmod(0o644)
    fails(u, "cannot be started: Permission denied")
    u.program.unlink()
    fails(u, "cannot be started: No such file")
    u.put(good)
    u.upgrade()


def test_a_refused_configuration_changes_nothing(upgraded):
    u = upgraded()
    good = u.balancer.conf.read_text()
    u.balancer.conf.write_text(good.replace("backends = (", "backend = ("))
    fails(u, "backends: missing")
    u.balancer.conf.write_text(good)
    u.upgrade()


def test_what_cannot_be_kept_is_not_given_up_for_an_upgrade(upgraded):
    """A full disk, as far as state.json can tell: it cannot be appended to, and no next one can be made."""
    u = upgraded()
    assert u.balancer.ask("set server aegis/aegis-01 state drain").strip() == ""
    (state,) = u.balancer.folder.rglob("state.json")
    blocked = state.with_name("state.json.new")
    blocked.mkdir()
    state.unlink()
    assert "a restart would lose it" in u.balancer.ask("set weight aegis/aegis-01 9")
    answer = u.balancer.ask("upgrade")
    assert "state.json cannot be written" in answer and "try again" in answer
    assert u.pid() == u.pids[0]
    blocked.rmdir()
    u.upgrade()
    health = json.loads(u.balancer.ask("show health json"))
    assert health[0]["admin"] == "drain" and u.balancer.ask("get weight aegis/aegis-01").startswith("9 ")


def test_where_nothing_was_set_no_file_is_needed(upgraded, site):
    (site.folder / "balancer").mkdir()
    (site.folder / "balancer" / "state").write_text("no folder")
    u = upgraded()
    u.upgrade()
    assert "a restart would lose it" in u.balancer.ask("set weight aegis/aegis-01 9")
    assert "state.json cannot be written" in u.balancer.ask("upgrade")


def hello(u):
    """The first message of a program that takes over."""
    return json.dumps({"type": "hello", "protocol": 1, "version": "9", "node": u.info("node"), "workers": int(u.info("Nbthread"))}).encode()


WRITES_AND_FAILS = """
import os, socket
s = socket.socket(fileno=int(os.environ["AEGISLB_TAKEOVER_FD"]))
s.send({hello!r})
while b'"end"' not in s.recv(65536):
    pass
open({state!r}, "w").write("of another version")
os._exit(3)
"""


def test_a_program_that_asks_and_does_not_listen_holds_nothing_up(upgraded):
    """More sockets than the way to it holds: whoever serves waits half a second for it, and no longer."""
    u = upgraded()
    conf = u.balancer.conf
    more = ""
    for first in range(10000, 10600, 60):
        bind = ", ".join(f'"127.0.0.1:{port}"' for port in range(first, first + 60))
        more += f'{{ name = "of-{first}"; mode = "passthrough"; bind = [{bind}]; default_backend = "aegis"; }},\n'
    conf.write_text(conf.read_text().replace("listeners = (", f"listeners = (\n{more}"))
    assert u.balancer.ask("reload").strip() == ""
    says = f"import os, time; os.write(int(os.environ['AEGISLB_TAKEOVER_FD']), {hello(u)!r}); time.sleep(600)"
    u.put_script(f"exec {sys.executable} -c {shlex.quote(says)}\n")
    fails(u, "cannot send state to the new process: Connection timed out")


def test_what_a_program_wrote_that_failed_late_is_written_anew(upgraded):
    """It has state.json from "end" on, in its own format if need be."""
    u = upgraded()
    good = shutil.copy(u.program, u.program.with_name("good"))
    assert u.balancer.ask("set weight aegis/aegis-01 9").strip() == ""
    (state,) = u.balancer.folder.rglob("state.json")
    u.put_script(f"exec {sys.executable} -c {shlex.quote(WRITES_AND_FAILS.format(hello=hello(u), state=str(state)))}\n")
    assert "exited with status 3" in u.balancer.ask("upgrade")
    u.put(good)
    u.upgrade()
    assert u.balancer.ask("get weight aegis/aegis-01").startswith("9 ")


def test_a_stop_ends_who_is_about_to_take_over(upgraded):
    """Else the service would serve on that its operator has stopped."""
    u = upgraded()
    good, go = shutil.copy(u.program, u.program.with_name("good")), u.program.with_name("go")
    u.put_script(f'until [ -e {go} ]; do sleep 0.05; done; exec {good} "$@"\n')
    with connect() as s:
        s.sendall(client_hello())
        assert read_exactly(s, 1)
        os.kill(u.pids[0], signal.SIGUSR2)
        u.pids.append(int(u.balancer.wait_log(r"started .* as process (\d+)")[1]))
        os.kill(u.pids[0], signal.SIGTERM)
        u.balancer.wait_log("SIGTERM: stopped accepting, draining 1 connections")
        go.touch()
        wait_until(lambda: not is_running(u.pids[1]), what="the new program to end")
        assert is_running(u.pids[0])
    wait_until(lambda: not is_running(u.pids[0]), what="the old one to end")


@pytest.mark.long
def test_a_program_that_hangs_is_ended(upgraded):
    u = upgraded()
    u.put_script("exec sleep 600\n")
    os.kill(u.pids[0], signal.SIGUSR2)
    u.balancer.wait_log("was not ready after 15 s and was killed", 40)
    assert u.pid() == u.pids[0]
    assert u.balancer.ask("set weight aegis/aegis-01 9").strip() == ""


@pytest.mark.skipif(open("/proc/self/uid_map").read().split()[2] == "1", reason="a user namespace with one user")
def test_the_service_manager_is_told_that_who_took_over_died(site, program):
    """It is the child of the process before, which still serves a client: to the manager its death would not show."""
    path, started = program
    notify_path = str(site.folder / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(notify_path)
        notify.settimeout(30)
        site.start_recorder(serve=echo)
        u = Upgraded(path, site.start_balancer(prefix=("env", f"NOTIFY_SOCKET={notify_path}"), graceful_stop="20s", **ONE_SERVER))
        started.append(u)
        with connect() as s:
            s.sendall(client_hello())
            assert read_exactly(s, 1)
            u.upgrade()
            os.kill(u.pids[-1], signal.SIGKILL)
            while b"WATCHDOG=trigger" not in notify.recv(4096):
                pass
        assert re.search(rf"process {u.pids[-1]}, which had taken over, has exited: .*signal 9", u.balancer.log())


def stop_of_the_unit():
    """What the systemd unit runs for a stop; systemd takes the line apart as a shell does."""
    unit = pathlib.Path(__file__).parents[3] / "contrib/systemd/aegislb.service.in"
    return shlex.split(re.search(r"^ExecStop=\+(.*)$", unit.read_text(), re.M)[1])


def test_the_unit_stops_who_took_over_and_waits_for_it(upgraded):
    """systemd itself would kill it right after TERM, for it is not the one that systemd has started."""
    u = upgraded()
    with connect() as s:
        s.sendall(client_hello())
        assert read_exactly(s, 1)
        u.upgrade()
        stop = {"args": stop_of_the_unit(), "env": {**os.environ, "MAINPID": str(u.pids[-1])}}
        subprocess.run(**stop, check=True, timeout=10)  # the process before is there: systemd waits for that one
    wait_until(lambda: not is_running(u.pids[0]), what="the process before to end")
    with connect() as s:
        hello = client_hello()
        s.sendall(hello)
        assert read_exactly(s, len(hello)) == hello
        with subprocess.Popen(**stop) as stopping:
            u.balancer.wait_log("SIGTERM: stopped accepting, draining 1 connections")
            s.sendall(PIECE[:100])
            assert read_exactly(s, 100) == PIECE[:100] and stopping.poll() is None
            s.close()
    assert stopping.returncode == 0 and has_exited(u.pids[-1])


def received(notify):
    """What waits there."""
    with contextlib.suppress(BlockingIOError):
        while True:
            yield notify.recv(4096)


def test_who_had_a_successor_of_its_own_is_not_missed(site, program):
    """The service is not started anew because an old process, which still serves a client, is killed."""
    path, started = program
    notify_path = str(site.folder / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, contextlib.ExitStack() as clients:
        notify.bind(notify_path)
        notify.setblocking(False)
        site.start_recorder(serve=echo)
        u = Upgraded(path, site.start_balancer(prefix=("env", f"NOTIFY_SOCKET={notify_path}"), graceful_stop="20s", **ONE_SERVER))
        started.append(u)
        for _ in range(2):
            s = clients.enter_context(connect())
            s.sendall(client_hello())
            assert read_exactly(s, 1)
            u.upgrade()
        assert list(received(notify))
        os.kill(u.pids[1], signal.SIGKILL)
        u.balancer.wait_log(rf"process {u.pids[1]}, which had taken over, has exited: .*")
        assert not [told for told in received(notify) if b"WATCHDOG=trigger" in told]


@pytest.mark.real_root
def test_rights_last_for_the_next_program_and_no_longer(upgraded, site):
    """As a user without rights of its own: a port below 1024 that is new with the upgrade is opened all the same."""
    os.chmod(site.folder, 0o755)
    for parent in site.folder.parents[:3]:
        os.chmod(parent, parent.stat().st_mode | 0o011)
    (site.folder / "balancer").mkdir()
    os.chmod(site.folder / "balancer", 0o777)
    u = upgraded(more='user = "nobody"; group = "nogroup";')
    conf = u.balancer.conf
    for port in (444, 445):
        conf.write_text(conf.read_text().replace('bind     = ["*:443"', f'bind     = ["*:443", "*:{port}"'))
        u.upgrade()
        with connect(port=port) as s:
            s.sendall(client_hello())
            assert read_exactly(s, 1)
        status = dict(line.split(":\t", 1) for line in open(f"/proc/{u.pids[-1]}/status").read().splitlines() if ":\t" in line)
        assert int(status["CapAmb"], 16) == 0 and int(status["CapEff"], 16) == int(status["CapPrm"], 16) == 1 << 10
        # The kernel gives these files to root while a process is not dumpable.
        assert os.stat(f"/proc/{u.pids[-1]}/status").st_uid == 0 != int(status["Uid"].split()[0])


def test_an_address_that_is_served_no_more_goes_with_the_old_process(upgraded):
    u = upgraded(listeners=', { name = "other"; mode = "passthrough"; bind = ["*:8443"]; routes = ( { backend = "aegis"; } ); }')
    connect(port=8443).close()
    conf = u.balancer.conf
    conf.write_text(re.sub(r', \{ name = "other".*?\}', "", conf.read_text(), count=1).replace(" ); }\n);", "\n);"))
    u.upgrade()

    def refused():
        try:
            connect(port=8443).close()
        except ConnectionRefusedError:
            return True

    wait_until(refused, 20, "the address to be closed")
    with connect() as s:
        s.sendall(client_hello())
        assert read_exactly(s, 1)


@pytest.fixture
def program(site, monkeypatch):
    """A copy of the program; what takes over from it is told to the list, and ends with the test."""
    path = site.folder / "aegislb"
    shutil.copy(actors.AEGISLB, path)
    monkeypatch.setattr(actors, "AEGISLB", str(path))
    started = []
    yield path, started
    for u in started:
        u.end()


def test_session_tickets_of_before_are_good(site, program, certificates):  # noqa: F811
    """They are sealed by a secret that is in no file, without a cluster; so are sticky cookies."""
    path, started = program
    balancer = tls_lab.start(site, certificates, tls='session_tickets = "local";')
    started.append(Upgraded(path, balancer))
    with tls_lab.connect(site) as s:
        tls_lab.get(s)
        session = s.session
    for _ in range(2):
        started[0].upgrade()
        with tls_lab.connect(site, session=session) as s:
            assert s.session_reused
            tls_lab.get(s)


def test_sticky_cookies_of_before_are_good(site, program):
    path, started = program
    for name in ("aegis-01", "aegis-02"):
        http1_lab.Web(site, name)
    started.append(Upgraded(path, http1_lab.start(site, servers=http1_lab.TWO, backend=http1_lab.STICKY)))
    client = http1_lab.Client(site, "one")
    first = client.server()
    started[0].upgrade()
    assert client.servers(6) == {first}


def test_a_request_that_is_on_its_way_to_the_old_process_is_answered(upgraded, site):
    """An idle connection of HTTP/1 is closed behind that one, or when the old process is asked to stop."""
    u = upgraded(listeners=process_lab.PLAIN)
    first, second = (http.client.HTTPConnection(BALANCER, 8080, timeout=20 * SLOW) for _ in range(2))
    for client in (first, second):
        client.request("GET", "/")
        assert client.getresponse().read() == b"here\n"
    u.upgrade()
    u.balancer.wait_log(r"stopped accepting, draining \d+ connections\n")
    time.sleep(0.2)
    first.request("POST", "/")
    answer = first.getresponse()
    assert (answer.read(), answer.headers["Connection"]) == (b"here\n", "close")
    os.kill(u.pids[0], signal.SIGTERM)
    assert second.sock.recv(1) == b""


def test_an_address_and_a_membership_outlast_upgrades(towns):
    """Of the owner and of others: nobody calls anybody dead or left, the address stays, and no connection to it fails."""
    town = towns.make(balancers=3, profile="slow")
    town.start(*town.names)
    owner = town.wait_owner()
    term = owner.cluster()["vips"][0]["term"]
    epochs = {m["name"]: m["incarnation"] for m in owner.cluster()["members"]}
    knocking = town.knock(timeout_ms=10000)
    with successors(town.nodes.values()) as pids:
        for node in [owner, *town.others_than(owner), owner, owner]:
            answer = node.ask("upgrade", timeout=60)
            taken = re.search(r"Process (\d+) has taken over", answer)
            assert taken, answer + node.log()
            pids.append(int(taken[1]))
            town.wait_together()
            assert town.owners() == [owner.name]
        time.sleep(5)  # longer than a lease and the longest silence: what nobody renews would be gone
        knocks = knocking.end()
        for node in town.nodes.values():
            assert not node.lines(r"is (dead|suspect)|has left|is released|is taken over|peers know a newer epoch"), node.log()
            vip = node.cluster()["vips"][0]
            assert vip["owner"] == owner.name and vip["term"] == term
            assert {m["name"]: m["incarnation"] for m in node.cluster()["members"]} == epochs
        assert owner.holds()
        assert knocks["refused"] == knocks["timed_out"] == knocks["closed"] == knocks["failed"] == 0, knocks
        # and it is a member like any other: whoever holds the address hands it over at a stop
        os.kill(pids[-1], signal.SIGTERM)
        wait_until(lambda: [n for n in town.others_than(owner) if n.holds()], 20, "another owner")


def test_the_exit_of_the_old_process_is_not_taken_for_a_crash(towns):
    """The exit closes the liveness connections. The new process is late just then, by less than the failure timeout."""
    town = towns.make(balancers=2, profile="slow")
    town.start(*town.names)
    owner = town.wait_owner()
    other, = town.others_than(owner)
    wait_until(lambda: all(n.cluster()["quorum"]["in_sync"] for n in town.running()), what="both to be in sync")
    with successors(town.nodes.values()) as pids:
        pids.append(int(re.search(r"Process (\d+) has taken over", owner.ask("upgrade", timeout=60))[1]))
        with held(pids[0]):
            time.sleep(1)
        assert owner.exit_status() == 0
        town.wait_together()
        assert not other.lines("liveness connection closed|is taken over") and town.wait_owner() is owner


def test_who_waits_for_a_move_is_told_that_another_process_took_over(towns):
    town = towns.make(balancers=2, profile="slow")
    town.start(*town.names)
    owner = town.wait_owner()
    other, = town.others_than(owner)
    wait_until(lambda: all(n.cluster()["quorum"]["in_sync"] for n in town.running()), what="both to be in sync")
    line = f"move vip {VIP} to {other.name}"
    other.send(signal.SIGSTOP)
    with successors(town.nodes.values()) as pids, ThreadPoolExecutor() as pool:
        answer = pool.submit(owner.ask, line, timeout=60)
        owner.wait_line(f'admin: "{line}"')
        taken = re.search(r"Process (\d+) has taken over", owner.ask("upgrade", timeout=60))
        pids.append(int(taken[1]))
        assert "upgrade interrupted the command" in answer.result()
        other.send(signal.SIGCONT)


def test_what_the_cluster_is_cannot_change_with_an_upgrade(towns):
    town = towns.make(balancers=2)
    town.start(*town.names)
    owner = town.wait_owner()
    good = owner.conf.read_text()
    owner.conf.write_text(good.replace("cluster = {", 'cluster = { gateway = "10.10.10.51";', 1))
    assert "`cluster` settings" in owner.ask("upgrade", timeout=60)
    owner.conf.write_text(good)
    assert owner.holds() and owner.ask("show info").startswith("Name:")
