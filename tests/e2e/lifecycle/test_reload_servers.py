"""A reload gives a backend the servers, order and checks that a start gives it, and keeps its sessions."""

import contextlib
import http.client
import socketserver
import threading

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.discovery_lab import NO_DNS, node, router  # noqa: F401
from harness.labs.tcp_lab import config, listener, running
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import CallbackServer, ThreadedServer

PORTS = {"a": 7001, "b": 7002, "c": 7003, "dead": 7004}
UNCHECKED, FIRST, ONE_WRITER = 'health = "off";', 'balance = "first";', 'on_primary_up = "close_backups";'


class Named(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            while self.request.recv(1):
                self.request.sendall(self.server.name.encode())


def servers(names):
    """A name in upper case is a backup."""
    return "servers = (" + ", ".join(
        f'{{ name = "{name.lower()}"; address = "127.0.0.1:{PORTS[name.lower()]}"; backup = {name.isupper()}; }}'
        for name in names.split()) + ");"


@pytest.fixture
def database(authority, tmp_path):
    with contextlib.ExitStack() as stack:
        def start(keys):
            text = config([listener("db", 8000, "db")], [f'{{ name = "db"; {keys} }}'])
            bed = stack.enter_context(running(authority, tmp_path, text))
            for name in "abc":
                stack.enter_context(ThreadedServer(("127.0.0.1", PORTS[name]), Named, name=name))
            return bed
        yield start


def name_of(client):
    """Returns the name of the client's server, or "" if the connection is closed."""
    with contextlib.suppress(ConnectionError):
        client.sendall(b"?")
        return client.recv(1).decode()
    return ""


def status(bed, server):
    return bed.balancer.stat(server, "status", "db")


@pytest.mark.parametrize("keys, before, after, writer", [
    (FIRST, "a b", "b a", "b"), (FIRST, "a b", "c b", "c"), (FIRST, "a b", "c a b", "c"),
    ('backups = "first";', "A B", "B A", "b"), ('backups = "first";', "A B", "C B", "c"), ("", "a B", "A b", "b"),
], ids=["swapped", "replaced", "inserted", "backups-swapped", "backup-replaced", "flags-swapped"])
def test_the_file_decides_the_writer(database, keys, before, after, writer):
    bed = database(keys + ONE_WRITER + UNCHECKED + servers(before))
    session = bed.dial(8000)
    assert name_of(session) == "a"
    bed.reload(servers(before), servers(after))
    assert name_of(bed.dial(8000)) == writer
    names = after.lower().split()
    assert [int(bed.balancer.stat(name, "sid", "db")) for name in names] == list(range(1, len(names) + 1))
    if "a" in names:
        wait_until(lambda: name_of(session) == "", what="the end of the session on the former writer")


def test_sessions_close_only_for_a_writer_that_works(database):
    bed = database(FIRST + ONE_WRITER + 'health = { interval = "100ms"; timeout = "20s"; fall = 1; };' + servers("a"))
    wait_until(lambda: status(bed, "a") == "UP")
    session = bed.dial(8000)
    assert name_of(session) == "a"
    bed.reload(servers("a"), servers("dead a b"))
    wait_until(lambda: (status(bed, "dead"), status(bed, "b")) == ("DOWN", "UP"))
    assert name_of(session) == "a"
    bed.reload(servers("dead a b"), servers("c a b"))
    wait_until(lambda: name_of(session) == "", what="the end of the session on the former writer")


def test_added_servers_follow_the_file_in_the_order_of_their_addition(database):
    bed = database(FIRST + UNCHECKED + servers("a"))
    added = "zyxwvutsrqponmlkjihgfedc"
    bed.balancer.ask("; ".join(  # several of these commands run within one millisecond
        f"add server db/{name} 127.0.0.1:7003; set server db/{name} state ready" for name in added))
    bed.reload(servers("a"), servers("b"))

    def order():
        return [line.split()[3] for line in bed.balancer.ask("show servers state db").splitlines()[2:] if line]

    assert order() == ["b", *added] and name_of(bed.dial(8000)) == "b"
    with bed.upgraded():
        assert order() == ["b", *added]


def test_unchanged_reload_moves_no_session_and_resets_no_health(database):
    bed = database(FIRST + ONE_WRITER + 'health = { interval = "1h"; }; on_removed = "close";' + servers("dead a b"))
    bed.balancer.ask("set server db/a state maint; del server db/a; add server db/a 127.0.0.1:7003")
    bed.balancer.ask("set server db/a state ready; set server db/b state drain")
    wait_until(lambda: (status(bed, "dead"), status(bed, "a")) == ("DOWN", "UP"))
    session = bed.dial(8000)
    assert name_of(session) == "c"

    def health():
        return [bed.balancer.stat(name, column, "db") for name in ("dead", "a")
                for column in ("status", "chkfail", "chkdown", "sid", "addr")]

    before = health()
    for _ in range(3):
        bed.reload(FIRST, FIRST)
        assert health() == before
        assert name_of(bed.dial(8000)) == name_of(session) == "c"


def test_added_server_gets_the_new_checks(database):
    bed = database(UNCHECKED + servers("a"))
    bed.reload(UNCHECKED + servers("a"), servers("a dead"))
    wait_until(lambda: (status(bed, "a"), status(bed, "dead")) == ("UP", "DOWN"))
    bed.reload(servers("a dead"), UNCHECKED + servers("a dead b"))
    assert {status(bed, name) for name in ("a", "dead", "b")} == {"no check"}


def test_corrected_address_needs_one_check(database):
    bed = database('health = { interval = "1h"; };' + servers("dead"))
    wait_until(lambda: status(bed, "dead") == "DOWN")
    bed.reload(":7004", ":7001")
    wait_until(lambda: status(bed, "dead") == "UP")


def test_restarted_container_is_checked(node, tmp_path):  # noqa: F811
    engine, port = Docker(tmp_path / "docker.sock"), node.page("web")
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    engine.come("web", port, **router("web", "Host(`a.test`)"))
    node.begin()
    node.wait("a.test", "web")
    engine.crash("web")
    wait_until(lambda: node.get("a.test") in (404, 503), what="the container to leave")
    engine.come("web", port, **router("web", "Host(`a.test`)"))
    node.wait("a.test", "web")
    wait_until(lambda: any(line.startswith("docker") and "L4OK" in line
                           for line in node.ctl("show", "stat").stdout.splitlines()), what="a passed check")


def test_container_that_boots_slowly_does_not_wait_for_the_interval(node, tmp_path):  # noqa: F811
    engine, booted = Docker(tmp_path / "docker.sock"), threading.Event()
    check = "http.services.web.loadbalancer.healthcheck"
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    node.begin()
    with CallbackServer(None, "127.0.0.1", 0, lambda *_: (200 if booted.is_set() else 503, {}, b"web")) as server:
        engine.come("web", server.port, **router("web", "Host(`a.test`)"),
                    **{f"{check}.path": "/", f"{check}.interval": "1h"})
        wait_until(lambda: "is DOWN" in node.said(), what="the first check")
        booted.set()
        node.wait("a.test", "web")


# --- another first host renames a site's backend ---

HOSTS, ALIASED = '["a.test"]', '["alias.test", "a.test"]'
LIMITED = "servers = (" + ", ".join(
    f'{{ address = "127.0.0.1:{port}"; max_connections = 1; }}' for port in (7001, 7002, 7003)) + ");"
SITE = f"""listeners = ( {{ name = "web"; mode = "http"; bind = "ADDRESS:8000"; routes = (
    {{ host = {HOSTS}; {UNCHECKED} {LIMITED} sticky = {{ cookie = "sid"; }}; queue = {{ timeout = "2m"; }};
       paths = ( {{ path = "/api"; {LIMITED} }} ); }} ); }} );"""


@pytest.fixture
def web(authority, tmp_path):
    with running(authority, tmp_path, SITE) as bed, contextlib.ExitStack() as stack:
        bed.release = threading.Event()
        for name in "abc":
            def respond(method, target, headers, body, name=name):
                if target == "/slow":
                    bed.release.wait(120)
                return 200, {}, name.encode()
            stack.enter_context(CallbackServer(None, "127.0.0.1", PORTS[name], respond))
        yield bed
        bed.release.set()


def send(path, cookie="", host="a.test"):
    connection = http.client.HTTPConnection("127.0.0.1", 8000, timeout=20 * SLOW)
    connection.request("GET", path, headers={"Host": host, "Cookie": cookie})
    return connection


def receive(connection):
    """Returns the server's name, and the cookie that was set."""
    with contextlib.closing(connection):
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode(), response.getheader("Set-Cookie", "").split(";")[0]


@pytest.mark.parametrize("path", ["/", "/api"])
def test_alias_in_first_place_moves_no_session(web, path):
    sessions = [receive(send(path)) for _ in range(10)]

    def assert_all_stay():
        assert [receive(send(path, cookie)) for _, cookie in sessions] == [(name, "") for name, _ in sessions]

    web.reload(HOSTS, ALIASED)
    assert_all_stay()
    with web.upgraded():
        assert_all_stay()


def test_new_cookie_of_a_path_outranks_the_one_with_the_former_name(web):
    name, former = receive(send("/api"))
    web.reload(HOSTS, ALIASED)
    web.balancer.ask(f"set server web:alias.test_api/127.0.0.1:{PORTS[name]} state maint")
    other, new = receive(send("/api", former))
    assert other != name
    assert {receive(send("/api", f"{former}; {new}")) for _ in range(4)} == {(other, "")}


def test_alias_in_first_place_closes_no_request(web):
    web.reload("queue =", 'on_removed = "close"; queue =')
    name, cookie = receive(send("/"))
    waiting = [send("/slow", cookie) for _ in range(2)]
    wait_until(lambda: web.balancer.stat("BACKEND", "qcur", "web:a.test") == "1")
    web.reload(HOSTS, ALIASED)
    receive(send("/"))
    web.release.set()
    assert [receive(connection)[0] for connection in waiting] == [name] * 2


def test_request_of_a_removed_site_is_not_counted_for_the_site_that_takes_its_host(web):
    other = '{ host = "alias.test"; health = "off"; servers = ["127.0.0.1:7002"]; },'
    web.reload("routes = (", "routes = (" + other)
    request = send("/slow", host="alias.test")
    wait_until(lambda: web.balancer.stat("BACKEND", "scur", "web:alias.test") == "1")
    web.reload(other, "")
    web.reload(HOSTS, ALIASED)
    web.release.set()
    assert receive(request)[0] == "b"
    web.wait_access("backend=web:alias.test .* path=/slow")


def test_alias_in_first_place_keeps_the_queue(web):
    name, cookie = receive(send("/"))
    waiting = [send("/slow", cookie) for _ in range(4)]
    wait_until(lambda: web.balancer.stat("BACKEND", "qcur", "web:a.test") == "3")
    for before, after, backend in ((HOSTS, ALIASED, "alias"), (ALIASED, HOSTS, "a"), (HOSTS, ALIASED, "alias")):
        web.reload(before, after)
        assert web.balancer.stat("BACKEND", "qcur", f"web:{backend}.test") == "3"
    web.release.set()
    assert [receive(connection)[0] for connection in waiting] == [name] * 4


def test_renamed_backend_loses_its_overrides_as_at_a_start(web):
    web.balancer.ask("set server web:a.test/127.0.0.1:7001 state drain; set weight web:a.test/127.0.0.1:7002 0")
    web.reload(HOSTS, ALIASED)
    wait_until(lambda: web.balancer.log().count("set at run time is discarded") == 2, what="the notices")
    assert {receive(send("/"))[0] for _ in range(12)} == set("abc")
