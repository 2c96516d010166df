"""Which servers a TCP listener uses while checks fail or have not finished, with real Redis."""

import contextlib
import http.client
import shutil
import socket
import threading

import pytest

from harness import actors, release
from harness.lab import SLOW, wait_until
from harness.labs import endpoints
from harness.labs.redis_lab import Redis
from harness.labs.tcp_lab import TcpBed, backend, config, listener
from harness.peers.threaded_server import CallbackServer, tls_context

ONE, TWO = 7001, 7002
# Without QUIT, Redis keeps the connection open, and the check of a replica fails only at its timeout.
SLOW_ROLE = r'send = "INFO replication\r\n"; expect_reply = "role:master"; interval = "50ms"; timeout = "60s";'
ROLE = SLOW_ROLE.replace(r'\r\n"', r'\r\nQUIT\r\n"')
RARE_ROLE = ROLE.replace("50ms", "1h")
REPLICA = ("--replicaof", "127.0.0.1", "1")


class Daemon(endpoints.Daemon):
    """Has many workers, and its old process keeps its connections after an upgrade."""

    def write_conf(self, folder, text):
        super().write_conf(folder, text)
        self.conf.write_text(self.conf.read_text().replace("workers = 1;", "workers = 16;")
                             .replace('graceful_stop = "1s"', 'graceful_stop = "10m"')
                             .replace("status = {", 'status = { http = { bind = ["127.0.0.1:8081"]; };'))


class Bed:
    """Redis servers on the ports ONE and TWO, and a balancer on port 8000."""

    def __init__(self, stack, authority, folder):
        self.stack, self.authority, self.folder = stack, authority, folder
        self.namespace = stack.enter_context(endpoints.loopback_namespace())
        self.backends, self.redis, self.site = {}, {}, None

    def machine(self, _):
        return self.namespace

    def run(self, port, *options):
        self.redis[port] = Redis(self, port, *options)
        self.stack.callback(self.redis[port].kill)

    def start(self, health=ROLE, more="", front=listener("db", 8000, "db"), ports=(ONE, TWO)):
        text = config([front], [backend("db", *ports, health=health, more=more)])
        self.site = self.stack.enter_context(TcpBed(self.namespace, self.authority, self.folder, text))

    def wait(self, port, status):
        wait_until(lambda: self.site.balancer.stat(f"s{port}", "status", "db") == status, what=f"{port} {status}")

    def checks(self, port):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8081, 10 * SLOW)) as status:
            status.request("GET", "/metrics")
            lines = status.getresponse().read().decode().splitlines()
        return sum(int(line.split()[-1]) for line in lines if "checks_total{" in line and f'"s{port}"' in line)

    def let_checks_run(self, port):
        before = self.checks(port)
        wait_until(lambda: self.checks(port) >= before + 4, what="more checks")

    @contextlib.contextmanager
    def upgraded(self):
        with self.site.upgraded():
            try:
                yield
            finally:
                self.site.close_all()

    def connect(self, n=4):
        return [self.site.dial(8000) for _ in range(n)]

    def reached(self):
        return ports_of(self.connect())


def port_of(client):
    """Returns the port of the connection's server, or None if it is closed."""
    reply = b""
    with contextlib.suppress(ConnectionError):
        client.sendall(b"CONFIG GET port\r\n")
        while reply.count(b"\n") < 5 and (more := client.recv(100)):
            reply += more
    return int(reply.split()[-1]) if reply else None


def ports_of(clients):
    return {port_of(client) for client in clients}


@pytest.fixture
def bed(authority, tmp_path, monkeypatch):
    monkeypatch.setattr(endpoints, "Daemon", Daemon)
    with contextlib.ExitStack() as stack:
        yield Bed(stack, authority, tmp_path)


def start_pair(bed, **settings):
    bed.run(ONE)
    bed.run(TWO, *REPLICA)
    bed.start(**settings)
    bed.wait(TWO, "DOWN")
    bed.let_checks_run(ONE)


def stop(bed, port):
    bed.redis[port].kill()
    bed.wait(port, "DOWN")


def check_rarely(bed):
    """Changes the interval to an hour, and waits for the checks that the reload starts."""
    before = {port: bed.checks(port) for port in (ONE, TWO)}
    bed.site.reload(ROLE, RARE_ROLE)
    wait_until(lambda: all(bed.checks(port) > n for port, n in before.items()), what="the last checks")


def set_check_user(bed, port, state):
    assert bed.redis[port].ask("acl", "setuser", "default", "+info" if state else "-info") == "OK"


# --- ordinary users ---


@pytest.mark.parametrize("from_the_start", [False, True])
def test_check_that_breaks_everywhere_refuses_nobody_and_closes_nothing(bed, from_the_start):
    def set_password(password):
        for redis in bed.redis.values():
            assert redis.ask("acl", "setuser", "check", "reset", "on", "+info", f">{password}") == "OK"

    for port in ONE, TWO:
        bed.run(port, "--user", "default", "on", "nopass", "+@all", "-info")
    set_password("new" if from_the_start else "old")
    bed.start(ROLE.replace('"INFO', r'"AUTH check old\r\nINFO').replace("50ms", "200ms"))
    bed.let_checks_run(TWO)
    clients = bed.connect()
    set_password("new")
    bed.wait(ONE, "DOWN")
    bed.wait(TWO, "DOWN")
    clients += bed.connect()
    assert ports_of(clients) <= {ONE, TWO} and bed.reached() == {ONE, TWO}
    bed.site.reload("check old", "check new")
    bed.wait(ONE, "UP")
    bed.wait(TWO, "UP")
    assert ports_of(clients) == {ONE, TWO}


def test_check_that_breaks_on_one_server_after_the_other_refuses_nobody_and_closes_nothing(bed):
    bed.run(ONE)
    bed.run(TWO)
    bed.start()
    bed.let_checks_run(TWO)
    clients = bed.connect()
    for port in ONE, TWO:
        set_check_user(bed, port, False)
        bed.wait(port, "DOWN")
        bed.let_checks_run(port)
        clients += bed.connect()
    for port in ONE, TWO:
        set_check_user(bed, port, True)
        bed.wait(port, "UP")
        bed.let_checks_run(TWO)
    assert ports_of(clients) == {ONE, TWO}


@pytest.mark.parametrize("how", ["stop", "maint"])
def test_rolling_restart_does_not_wait_for_the_next_check(bed, how):
    bed.run(ONE)
    bed.run(TWO)
    bed.start()
    bed.let_checks_run(ONE)
    stop(bed, ONE)
    bed.let_checks_run(TWO)
    check_rarely(bed)
    bed.run(ONE)
    if how == "stop":
        bed.redis[TWO].kill()
    else:
        bed.site.balancer.ask(f"set server db/s{TWO} state maint")
    wait_until(lambda: bed.reached() == {ONE}, what="clients to reach the restarted server")


def test_server_that_never_passed_is_tried_once_the_other_is_removed(bed):
    start_pair(bed)
    bed.site.reload(f'{{ name = "s{ONE}"; address = "127.0.0.1:{ONE}";  }},', "")
    assert bed.reached() == {TWO}


def test_sessions_from_before_a_failure_stay_when_another_server_recovers(bed):
    """The check fails to connect, so that the servers seem to have restarted."""
    bed.run(ONE)
    bed.run(TWO)
    bed.start()
    bed.let_checks_run(TWO)
    clients = bed.connect()
    assert ports_of(clients) == {ONE, TWO}
    bed.site.reload("health = {", "health = { port = 1;")
    bed.wait(ONE, "DOWN")
    bed.wait(TWO, "DOWN")
    set_check_user(bed, TWO, False)
    bed.site.reload("health = { port = 1;", "health = {")
    bed.wait(ONE, "UP")
    bed.let_checks_run(TWO)
    assert ports_of(clients) == {ONE, TWO}


def test_connect_check_still_tries_every_server(bed):
    bed.run(ONE)
    bed.start('interval = "50ms"; rise = 100;')
    bed.wait(TWO, "DOWN")
    bed.let_checks_run(ONE)
    bed.site.reload('rise = 100;', 'rise = 100; port = 1;')
    stop(bed, ONE)
    bed.run(TWO)
    assert bed.reached() == {TWO}


def test_first_server_gets_the_clients_of_a_start_although_the_second_passes_sooner(bed):
    bed.run(ONE)
    bed.run(TWO)
    bed.start(f'type = "command"; command = "[ $2 = {TWO} ] || sleep 0.4";', more='balance = "first";')
    assert bed.reached() == {ONE}


@pytest.mark.parametrize("mode", ["http", "passthrough", "tcp"])
def test_web_servers_with_a_health_page_lose_no_client(bed, mode):
    """The first check of the second server lasts as long as the test."""
    done, is_tls = threading.Event(), mode == "passthrough"
    tls = tls_context(*(bed.authority.folder / f"aegis-01.{part}" for part in ("pem", "key"))) if is_tls else None

    def serve(port):
        def respond(_method, target, *_):
            if target == "/health" and port == TWO:
                done.wait(60)
            return 200, {}, b"%d" % port
        return bed.stack.enter_context(CallbackServer(None, "127.0.0.1", port, respond, tls))

    def reached():
        found = set()
        for _ in range(4):
            client = bed.site.dial_tls(8000) if is_tls else bed.site.dial(8000)
            client.sendall(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
            with http.client.HTTPResponse(client) as response:
                response.begin()
                found.add(int(response.read()))
        return found

    first = serve(ONE)
    serve(TWO)
    bed.stack.callback(done.set)
    to = 'routes = ({ backend = "db"; });' if mode == "http" else 'default_backend = "db";'
    bed.start(f'type = "{"https" if is_tls else "http"}"; path = "/health"; interval = "50ms"; timeout = "60s";',
              front=f'{{ name = "web"; mode = "{mode}"; bind = ["ADDRESS:8000"]; {to} }}')
    expected = {ONE} if mode == "tcp" else {ONE, TWO}
    assert reached()
    bed.let_checks_run(ONE)
    assert reached() == expected
    bed.site.reload('path = "/health";', 'path = "/health"; rise = 3;')
    assert reached() == expected
    with bed.upgraded():
        assert reached() == expected
        first.end()
        bed.wait(ONE, "DOWN")
        assert reached() == {TWO}


# --- a primary and a replica ---


def test_no_client_of_a_start_reaches_the_replica(bed):
    bed.run(ONE, *REPLICA)
    bed.run(TWO)
    clients, done = [], threading.Event()

    def connect_early():
        while len(clients) < 8 and not done.wait(0.0005):
            with contextlib.suppress(ConnectionRefusedError):
                clients.append(socket.create_connection(("127.0.0.1", 8000), 10 * SLOW))

    thread = threading.Thread(target=connect_early)
    bed.stack.callback(done.set)
    thread.start()
    bed.start(SLOW_ROLE)
    thread.join()
    bed.site.clients += clients
    assert ports_of(clients) == bed.reached() == {TWO}


def test_replica_that_a_reload_adds_gets_no_client(bed):
    bed.run(ONE)
    bed.run(TWO, *REPLICA)
    bed.start(SLOW_ROLE, ports=[ONE])
    bed.let_checks_run(ONE)
    bed.site.reload("servers = (", f'servers = ("127.0.0.1:{TWO}", ')
    assert bed.reached() == {ONE}


def test_no_client_reaches_the_replica_while_the_primary_is_down(bed):
    start_pair(bed)
    stop(bed, ONE)
    assert bed.reached() == {None}
    bed.site.balancer.wait_log("db has no server left: trying only the servers that passed their check last")
    bed.site.reload('name = "db"; health', 'name = "db"; retries = 1; health')
    assert bed.reached() == {None}
    with bed.upgraded():
        assert bed.reached() == {None}
        bed.run(ONE)
        assert bed.reached() == {ONE}


def test_no_client_reaches_the_replica_while_the_primary_is_in_maintenance(bed):
    start_pair(bed)
    bed.site.balancer.ask(f"set server db/s{ONE} state maint")
    assert bed.reached() == {None}
    bed.site.balancer.wait_log("db has no server left: its clients are refused; the ready servers failed")


def test_upgrade_from_the_latest_release_while_the_primary_is_down(bed, monkeypatch):
    program, current = bed.folder / "aegislb", actors.AEGISLB
    shutil.copy(release.built_tree() / "aegislb", program)
    monkeypatch.setattr(actors, "AEGISLB", str(program))
    start_pair(bed)
    stop(bed, ONE)
    program.unlink()
    program.symlink_to(current)
    with bed.upgraded():
        assert bed.site.balancer.exit_status() == 0  # until then, the old process may accept a client
        assert bed.reached() == {None}


def test_primary_keeps_all_clients_when_the_check_breaks(bed):
    start_pair(bed)
    set_check_user(bed, ONE, False)
    bed.wait(ONE, "DOWN")
    clients = bed.connect()
    set_check_user(bed, ONE, True)
    bed.wait(ONE, "UP")
    bed.let_checks_run(TWO)
    assert ports_of(clients) == {ONE}


@pytest.mark.parametrize("upgrade", [False, True])
def test_clients_of_a_start_without_the_primary_leave_the_replica_when_it_returns(bed, upgrade):
    bed.run(TWO, *REPLICA)
    bed.start()
    clients = bed.connect()
    assert ports_of(clients) == {TWO}  # nothing tells this from a broken check
    with bed.upgraded() if upgrade else contextlib.nullcontext():
        bed.run(ONE)
        wait_until(lambda: ports_of(clients) == {None}, what="the replica's connections to close")
        assert bed.reached() == {ONE}


def test_on_down_keep_closes_nothing(bed):
    bed.run(TWO, *REPLICA)
    bed.start(more='on_down = "keep";')
    clients = bed.connect()
    assert ports_of(clients) == {TWO}
    bed.run(ONE)
    bed.wait(ONE, "UP")
    bed.let_checks_run(TWO)
    assert ports_of(clients) == {TWO}


def test_on_down_close_also_closes_the_connections_to_a_demoted_primary_that_was_tried(bed):
    start_pair(bed, more='on_down = "close";')
    assert bed.redis[ONE].ask("replicaof", "127.0.0.1", "1") == "OK"
    bed.wait(ONE, "DOWN")
    bed.let_checks_run(ONE)
    clients = bed.connect()
    assert ports_of(clients) == {ONE}
    assert bed.redis[TWO].ask("replicaof", "no", "one") == "OK"
    wait_until(lambda: ports_of(clients) == {None}, what="the old primary's connections to close")


def test_promoted_replica_does_not_wait_for_the_next_check(bed):
    start_pair(bed)
    stop(bed, ONE)
    check_rarely(bed)
    assert bed.reached() == {None}
    assert bed.redis[TWO].ask("replicaof", "no", "one") == "OK"
    wait_until(lambda: bed.reached() == {TWO}, what="clients to reach the new primary")


def test_failover(bed):
    start_pair(bed)
    stop(bed, ONE)
    bed.run(ONE, *REPLICA)
    early = bed.connect()
    assert ports_of(early) == {ONE}  # it was the primary, and its check may be broken
    assert bed.redis[TWO].ask("replicaof", "no", "one") == "OK"
    wait_until(lambda: ports_of(early) == {None}, what="the old primary's connections to close")
    assert bed.reached() == {TWO}
    stop(bed, TWO)
    assert bed.reached() == {None}
