"""Settings that keep a database's clients on one server, and retry_on."""

import contextlib
import http.client
import shutil
import socketserver
import threading

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.tcp_lab import backend, config, listener, running
from harness.peers.dnsmasq import Dnsmasq
from harness.peers.threaded_server import CallbackServer, ThreadedServer


class Named(socketserver.BaseRequestHandler):
    """Sends its address, and then waits for the client to close."""

    def handle(self):
        self.request.sendall("{}:{}".format(*self.server.server_address).encode())
        while self.request.recv(99):
            pass


def database(more, second="", health='type = "none";', first=""):
    return config([listener("db", 8000, "db")], [f"""{{ name = "db"; {more} health = {{ {health} }};
        servers = ( {{ name = "a"; address = "ADDRESS:7001"; {first} }},
                    {{ name = "b"; address = "ADDRESS:7002"; {second} }} ); }}"""])


def connect(bed):
    client = bed.dial(8000)
    return client, client.recv(99).decode()


def is_closed(client):
    with contextlib.suppress(ConnectionResetError):
        return client.recv(1) == b""
    return True


def test_first_fills_servers_in_order(authority, tmp_path):
    with running(authority, tmp_path, database('balance = "first";', first="max_connections = 2;")) as bed, \
            ThreadedServer(("127.0.0.1", 7001), Named), ThreadedServer(("127.0.0.1", 7002), Named):
        assert [connect(bed)[1][-1] for _ in range(4)] == ["1", "1", "2", "2"]


@pytest.mark.parametrize(("more", "second"), [("", "backup = true;"), ('balance = "first";', "")],
                         ids=["backup", "first"])
def test_sessions_on_the_backup_close_when_the_primary_returns(authority, tmp_path, more, second):
    text = database(more + 'on_primary_up = "close_backups";', second, 'interval = "100ms"; timeout = "20s"; rise = 1;')
    with running(authority, tmp_path, text) as bed, ThreadedServer(("127.0.0.1", 7002), Named):
        wait_until(lambda: [bed.balancer.stat(name, "status", "db") for name in "ab"] == ["DOWN", "UP"])
        on_backup, address = connect(bed)
        assert address.endswith(":7002")
        with ThreadedServer(("127.0.0.1", 7001), Named):
            assert is_closed(on_backup)
            assert connect(bed)[1].endswith(":7001")
            bed.balancer.ask("set server db/a state drain")
            on_backup, _ = connect(bed)
            bed.balancer.ask("set server db/a state ready")
            assert is_closed(on_backup)


def test_client_retried_on_the_backup_closes_when_the_primary_recovers(authority, tmp_path):
    text = database('on_primary_up = "close_backups";', "backup = true;",
                    'interval = "100ms"; timeout = "20s"; rise = 1; fall = 1000;')
    with running(authority, tmp_path, text) as bed, ThreadedServer(("127.0.0.1", 7002), Named):
        with ThreadedServer(("127.0.0.1", 7001), Named):
            wait_until(lambda: [bed.balancer.stat(name, "status", "db") for name in "ab"] == ["UP", "UP"])
        on_backup, address = connect(bed)
        assert address.endswith(":7002") and bed.balancer.stat("a", "status", "db").startswith("UP")
        with ThreadedServer(("127.0.0.1", 7001), Named):
            assert is_closed(on_backup)


def test_check_on_another_port_has_no_proxy_header(authority, tmp_path):
    health = 'type = "http"; port = 9002; proxy_protocol = "off"; timeout = "20s";'
    text = config([listener("db", 8000, "db")], [backend("db", 9001, more='proxy_protocol = "v1";', health=health)])
    with running(authority, tmp_path, text) as bed:
        assert bed.answer(9002).recv(99).startswith(b"GET / ")
        bed.dial(8000)
        assert bed.answer(9001).recv(99).startswith(b"PROXY TCP4 ")


@pytest.mark.skipif(not shutil.which("dnsmasq"), reason="needs dnsmasq (dnsmasq-base)")
def test_new_address_waits_for_its_first_check(authority, tmp_path):
    text = config([listener("db", 8000, "db")], ["""{ name = "db";
        servers = ( { name = "a"; address = "db.test:7001"; } );
        health = { type = "http"; port = 7008; interval = "1h"; timeout = "1m"; rise = 5; }; }"""])
    text += 'dns = { nameservers = ["127.0.0.1:5353"]; min_ttl = "100ms"; max_ttl = "100ms"; };'
    asked, may_respond = threading.Event(), threading.Event()

    def respond_late(*_):
        asked.set()
        may_respond.wait(60)
        return 200, {}, b""

    with running(authority, tmp_path, text) as bed, contextlib.ExitStack() as stack:
        for ip, respond in ("127.0.1.1", lambda *_: (200, {}, b"")), ("127.0.1.2", respond_late):
            stack.enter_context(ThreadedServer((ip, 7001), Named))
            stack.enter_context(CallbackServer(None, ip, 7008, respond))
        dns = Dnsmasq(bed, "balancer", db=["127.0.1.1"])
        bed.balancer.wait_log("db/a is UP", 30)
        dns.set(db=["127.0.1.1", "127.0.1.2"])
        assert asked.wait(10 * SLOW)
        assert {connect(bed)[1] for _ in range(4)} == {"127.0.1.1:7001"}
        may_respond.set()
        wait_until(lambda: connect(bed)[1] == "127.0.1.2:7001", what="the new address to get a client")


def test_retry_on_repeats_only_idempotent_requests(authority, tmp_path):
    text = config(['{ name = "web"; mode = "http"; bind = ["ADDRESS:8000"]; routes = ( { backend = "app"; } ); }'],
                  [backend("app", 7001, 7002, more='balance = "first"; retries = 1; retry_on = [502, "503-504"];')])

    def first(method, target, headers, body):
        return int(target[1:4]), {}, b"first"

    def second(method, target, headers, body):
        return int(target[5:] or 200), {}, b"second" + body

    with running(authority, tmp_path, text), CallbackServer(None, "127.0.0.1", 7001, first), \
            CallbackServer(None, "127.0.0.1", 7002, second), \
            contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8000, timeout=10 * SLOW)) as client:
        for method, target, body, expected in [
            ("GET", "/502", None, (200, b"second")), ("DELETE", "/504", b"+body", (200, b"second+body")),
            ("GET", "/500", None, (500, b"first")), ("POST", "/503", b"+body", (503, b"first")),
            ("GET", "/503/502", None, (502, b"second")),
        ]:
            client.request(method, target, body)
            response = client.getresponse()
            assert (response.status, response.read()) == expected, (method, target)
