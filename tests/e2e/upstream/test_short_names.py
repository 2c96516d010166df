"""A name without a dot may be a container's, whose address goes to another container when it stops."""

import concurrent.futures
import contextlib
import json
import socket
import socketserver
import struct
import tempfile
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, assert_within, inside, wait_until
from harness.labs.discovery_lab import Discovering, Page
from harness.labs.endpoints import loopback_namespace
from harness.peers.engines import Dockerd
from harness.peers.threaded_server import ThreadedServer

DOCKER, LAN, ONE, TWO = "127.0.0.11", "127.0.0.2", "127.0.1.1", "127.0.1.2"
A, PTR = 1, 12
DOCKER_TTL = 600
RCODES = {"servfail": 2, "nxdomain": 3, "refused": 5, "timeout": None}
LONG_CONNECT = 'timeouts = { connect = "5m"; };'


class Nameserver(socketserver.BaseRequestHandler):
    """Responds from `server.names` with `server.ttl`, and otherwise with `server.failure`."""

    def handle(self):
        query, sock = self.request
        labels, at, names = [], 12, self.server.names
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        kind, ips = query[at + 2], names.get(".".join(labels), [])
        values = [socket.inet_aton(ip) for ip in ips if kind == A]
        self.server.queries.append(time.monotonic())
        if kind == PTR:
            owners = [self.server.owner or name for name in names if ".".join(labels[3::-1]) in names[name]]
            values = [bytes([len(owner)]) + owner.encode() + b"\3net\0" for owner in owners]
        rcode = 0 if ips or values else RCODES[self.server.failure]
        if rcode is None:
            return
        records = b"".join(struct.pack("!HHHIH", 0xc00c, kind, 1, self.server.ttl, len(v)) + v for v in values)
        header = query[:2] + struct.pack("!5H", 0x8180 | rcode, 1, len(values), 0, 0)
        sock.sendto(header + query[12:at + 5] + records, self.client_address)


class Node(Discovering):
    def launch(self, nameserver, health='health = "off";', servers='"app:80"', search="lan", max_ttl="10m",
               min_ttl="1s", workers=1, timeouts=""):
        self.conf.write_text(f"""
            workers = {workers}; state_dir = "{self.folder}/state"; status = {{ socket = "{self.folder}/socket"; }};
            dns = {{ nameservers = ["{nameserver}"]; search = ["{search}"]; max_ttl = "{max_ttl}";
                     min_ttl = "{min_ttl}"; }};
            listeners = ( {{ mode = "http"; bind = "127.0.0.1:{self.port}"; {timeouts}
                             routes = ( {{ backend = "app"; }} ); }} );
            backends = ( {{ name = "app"; servers = [{servers}]; {health} }} );""")
        self.begin()
        self.expect("app")

    def expect(self, result):
        wait_until(lambda: self.get("public.test") == result, 40, str(result))

    def serve(self, ip, word):
        self.pages.append(ThreadedServer((ip, 80), Page, word=word.encode()))
        return self.pages[-1]

    def hot_upgrade(self):
        assert self.ctl("upgrade").returncode == 0
        wait_until(lambda: self.process.poll() is not None, 40, "the old process to end")


@pytest.fixture(autouse=True)
def resolver_options(monkeypatch):
    """Docker sets this in a container's resolv.conf."""
    monkeypatch.setenv("RES_OPTIONS", "ndots:0")


@pytest.fixture
def dns():
    with loopback_namespace(), contextlib.ExitStack() as stack:
        state = SimpleNamespace(names={"app": [ONE]}, failure="refused", queries=[], ttl=DOCKER_TTL, owner=None)
        for ip in DOCKER, LAN:
            server = stack.enter_context(
                socketserver.UDPServer((ip, 53), lambda request, client, _: Nameserver(request, client, state)))
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            stack.callback(server.shutdown)
        yield state


@pytest.fixture
def node(dns, tmp_path):
    node = Node(tmp_path)
    node.app = node.serve(ONE, "app")
    yield node
    node.end()


def confine(node, monkeypatch, resolv_conf, is_in_podman=False):
    """Gives the daemon its own /etc/resolv.conf and /run."""
    resolv, program = node.folder / "resolv.conf", node.folder / "confined"
    resolv.write_text(resolv_conf + "\n")
    program.write_text(f"""#!/usr/bin/env -S unshare --mount sh -e
        mount --bind {resolv} /etc/resolv.conf
        mount -t tmpfs tmpfs /run
        {"touch /run/.containerenv" * is_in_podman}
        exec {AEGISLB} "$@"
        """)
    program.chmod(0o755)
    monkeypatch.setattr("harness.labs.discovery_lab.AEGISLB", program)


@pytest.mark.parametrize("nameserver, search, is_in_podman", [
    (DOCKER, "lan", False), (LAN, "dns.podman", False), (LAN, "lan", True)])
def test_a_container_is_followed_whatever_the_ttl(dns, node, monkeypatch, nameserver, search, is_in_podman):
    """Podman omits dns.podman if the container has search domains of its own."""
    confine(node, monkeypatch, f"search {search}", is_in_podman)
    node.launch(nameserver)
    node.serve(TWO, "moved")
    dns.names = {"app": [TWO]}
    node.expect("moved")


def test_a_lan_name_is_looked_up_by_its_ttl_and_after_a_failed_connect(dns, node, monkeypatch):
    confine(node, monkeypatch, "search lan")
    node.launch(LAN)
    lookups = len(dns.queries)
    time.sleep(3)  # longer than the interval for containers
    assert len(dns.queries) == lookups
    node.serve(TWO, "moved")
    dns.names = {"app": [TWO]}
    node.app.end()
    node.expect("moved")


def test_failed_lookups_of_a_lan_name_back_off_at_once(dns, node, monkeypatch):
    confine(node, monkeypatch, "search lan")
    node.launch(LAN, max_ttl="3s")
    dns.failure, dns.names, dns.queries = "nxdomain", {}, []
    wait_until(lambda: dns.queries and time.monotonic() - dns.queries[-1] > 1.5, 20, "a pause")
    assert node.get("public.test") == "app"


@pytest.mark.parametrize("failure", RCODES)
def test_an_address_that_is_taken_over_at_once_is_dropped(dns, node, failure):
    node.launch(DOCKER)
    dns.failure, dns.names, node.app.word = failure, {"admin": [ONE]}, b"admin"
    node.expect(503)
    node.serve(TWO, "app")
    dns.names = {"admin": [ONE], "app": [TWO]}
    node.expect("app")


@pytest.mark.parametrize("has_checks", [False, True])
def test_a_failed_connect_and_a_failed_lookup_drop_the_address(dns, node, has_checks):
    node.launch(LAN, 'health = { interval = "200ms"; timeout = "20s"; };' if has_checks else 'health = "off";')
    dns.names = {}
    node.app.end()
    assert has_checks or node.get("public.test") in (502, 503)
    wait_until(lambda: ONE not in node.ctl("show", "stat").stdout, 40, "the address to go")
    successor = node.serve(ONE, "admin")
    assert node.get("public.test") == 503
    assert "using its last addresses" not in json.dumps(node.problems("dns_failing"))
    node.hot_upgrade()
    assert node.get("public.test") == 503
    successor.word, dns.names = b"app", {"app": [ONE]}
    node.expect("app")


@pytest.mark.parametrize("nameserver, search, restarted", [
    (LAN, "lan", "app"), (DOCKER, "lan", 503), (LAN, "dns.podman", 503)])
def test_a_working_server_outlives_dns_but_a_saved_container_needs_a_lookup(dns, node, nameserver, search, restarted):
    """Nothing listens at the name's other address or other port."""
    dns.names = {"app": [ONE, TWO]}
    node.launch(nameserver, 'health = { interval = "200ms"; timeout = "20s"; };', '"app:80", "app:81"', search, "2s")
    saved = node.folder / "state/dns.json"
    wait_until(lambda: saved.exists() and ONE in saved.read_text(), what="the saved address")
    dns.names = {}
    wait_until(lambda: TWO not in node.ctl("show", "stat").stdout, 40, "the dead address to go")
    assert node.get("public.test") == "app"
    node.hot_upgrade()
    assert node.get("public.test") == "app"
    node.end()
    wait_until(lambda: node.ctl("show", "info").returncode != 0, what="the node to end")
    node.serve(ONE, "app")
    node.begin()
    assert node.get("public.test") == restarted
    dns.names = {"app": [ONE]}
    node.expect("app")


@pytest.mark.parametrize("search", ["lan", "dns.podman"])
def test_only_an_engine_takes_a_working_server_down_within_30_seconds(dns, node, search, monkeypatch):
    confine(node, monkeypatch, f"search home {search}")
    node.launch(LAN, max_ttl="2s")
    start, dns.failure, dns.names = time.monotonic(), "nxdomain", {}
    node.expect(503)
    assert (time.monotonic() - start >= 30) == (search == "lan")


def test_lookups_of_a_container_back_off_after_30_failures(dns, node):
    node.launch(DOCKER)
    dns.failure, dns.names, dns.queries = "nxdomain", {}, []
    wait_until(lambda: dns.queries and time.monotonic() - dns.queries[-1] > 4, 60, "a pause")
    assert dns.queries[-1] - dns.queries[0] > 25
    dns.names = {"app": [ONE]}
    node.expect("app")


# --- checking the address of a new connection ---

def visit(node, seconds):
    """Returns the responses to requests that do not wait for each other."""
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        sent = [time.sleep(0.02) or pool.submit(node.get, "public.test") for _ in range(int(seconds * 50))]
    return [request.result() for request in sent]


@pytest.mark.parametrize("failure", RCODES)
def test_failing_nameserver_costs_a_running_container_no_request(dns, node, failure):
    node.launch(DOCKER, min_ttl="10m")
    dns.failure, dns.names, dns.queries = failure, {}, []
    started = time.monotonic()
    assert {time.sleep(0.05) or node.get("public.test") for _ in range(30)} == {"app"}
    assert_within(time.monotonic() - started, 1.5 + 1 * SLOW, "30 requests")
    assert len(dns.queries) <= 8 * (1 + (time.monotonic() - started) // 5)


@pytest.mark.parametrize("nameserver, name, ttl", [
    (LAN, "app", DOCKER_TTL), (DOCKER, "app", 300), (DOCKER, "app.lan", DOCKER_TTL)],
    ids=["lan", "forwarded", "forwarded_with_search_domain"])
def test_visitors_cause_no_queries_for_a_name_that_is_no_container(dns, node, nameserver, name, ttl):
    dns.names, dns.ttl, dns.owner, dns.failure = {name: [ONE]}, ttl, "nas", "nxdomain"
    node.launch(nameserver, min_ttl="10m")
    dns.queries = []
    assert set(visit(node, 0.6)) == {"app"} and not dns.queries


def test_only_containers_with_new_connections_cause_queries(dns, node):
    """All workers share one answer, and the 100 backups get no connection."""
    dns.names |= {f"idle{i}": [TWO] for i in range(100)}
    backups = (f'{{ address = "idle{i}:80"; backup = true; }}' for i in range(100))
    node.launch(DOCKER, servers=", ".join(['{ address = "app:80"; }', *backups]), min_ttl="10m", workers=16)
    wait_until(lambda: node.ctl("show", "dns").stdout.count(TWO) == 100, what="all names")
    dns.queries = []
    time.sleep(0.6)
    assert not dns.queries
    started = time.monotonic()
    assert set(visit(node, 1)) == {"app"}
    assert 0 < len(dns.queries) <= 2 * (1 + (time.monotonic() - started) / 0.2)


def test_replicas_with_an_alias_keep_their_turns(dns, node):
    """Compose's containers have other names than their service."""
    node.serve(TWO, "second")
    dns.names, dns.owner = {"app": [ONE, TWO]}, "p-app-1"
    node.launch(DOCKER)
    assert sorted(time.sleep(0.25) or node.get("public.test") for _ in range(4)) == ["app", "app", "second", "second"]


@pytest.mark.parametrize("step", ["start", "reload", "hot_upgrade"])
def test_request_follows_a_container_whose_address_was_taken_since_the_last_lookup(dns, node, step):
    node.launch(DOCKER, min_ttl="10m", workers=16)
    if step == "reload":
        assert node.ctl("reload").returncode == 0
    elif step == "hot_upgrade":
        node.hot_upgrade()
    node.serve(TWO, "app")
    time.sleep(0.3 * SLOW)  # the last answer expires, and the lookup that follows a reload ends
    dns.names, node.app.word = {"admin": [ONE], "app": [TWO]}, b"admin"
    assert set(visit(node, 0.2)) == {"app"}


@pytest.mark.parametrize("failure", ["nxdomain", "timeout"])
def test_no_request_reaches_the_successor_of_a_stopped_container(dns, node, failure):
    node.launch(DOCKER, min_ttl="10m")
    time.sleep(0.3)
    dns.failure, dns.names, node.app.word = failure, {"admin": [ONE]}, b"admin"
    assert set(visit(node, 0.2)) <= {502, 503}


@contextlib.contextmanager
def stalled_connect(node, address):
    """Yields a request whose connect to a full listen queue completes after the block, when its SYN is repeated.

    The node needs LONG_CONNECT. With the default timeout, it gives up if the block takes more than a second.
    """
    def is_connecting():
        rows = [line.split() for line in Path("/proc/thread-self/net/tcp").read_text().splitlines()]
        return any(row[2].endswith(":0050") and row[3] == "02" for row in rows)

    with (socket.create_server((address, 80), backlog=0) as listener, socket.create_connection((address, 80)),
          concurrent.futures.ThreadPoolExecutor() as pool):
        request = pool.submit(node.get, "public.test")
        wait_until(is_connecting, what="the connect")
        yield request
        listener.settimeout(10 * SLOW)
        listener.accept()[0].close()
        with listener.accept()[0] as connection, contextlib.suppress(ConnectionResetError):
            if connection.recv(9999):
                connection.sendall(b"HTTP/1.0 200 OK\r\n\r\nstalled")


def test_reload_that_renames_the_backend_drops_no_connecting_request(dns, node):
    node.launch(DOCKER, min_ttl="10m", timeouts=LONG_CONNECT)
    node.app.end()
    with stalled_connect(node, ONE) as request:
        node.conf.write_text(node.conf.read_text().replace('"app"', '"web"'))
        assert node.ctl("reload").returncode == 0
    assert request.result() == "stalled"


def test_connecting_request_does_not_reach_the_successor_of_a_removed_replica(dns, node):
    node.serve(TWO, "second")
    dns.names = {"app": [ONE, TWO]}
    node.launch(DOCKER, max_ttl="1s", timeouts=LONG_CONNECT)
    node.expect("second")  # so the first replica is next
    node.app.end()
    with stalled_connect(node, ONE) as request:
        dns.names = {"admin": [ONE], "app": [TWO]}
        wait_until(lambda: ONE not in node.ctl("show", "stat").stdout, what="the replica to go")
    assert request.result() == "second"


@pytest.fixture
def dockerd(tmp_path):
    """Yields the engine, and a node on its network. The nameserver to which Docker forwards never responds."""
    with contextlib.ExitStack() as stack:
        machine = stack.enter_context(loopback_namespace())
        engine = stack.enter_context(Dockerd(machine, Path(stack.enter_context(tempfile.TemporaryDirectory()))))
        engine.cli("network", "create", "--internal", "net")
        namespace = f"/proc/{engine.process.pid}/root" + run(engine, "proxy")["SandboxKey"].removeprefix("/var")
        stack.enter_context(inside(SimpleNamespace(fd=stack.enter_context(open(namespace)).fileno())))
        node = Node(tmp_path)
        stack.callback(node.end)
        yield engine, node


def run(engine, name):
    engine.run(name, {}, "--network=net", "--dns=127.0.0.1")
    return engine.get(f"/containers/{name}/json")["NetworkSettings"]


def test_dockerd_gives_the_address_to_another_container(dockerd):
    engine, node = dockerd
    address = run(engine, "app")["Networks"]["net"]["IPAddress"]
    node.launch(DOCKER)
    engine.cli("kill", "app")
    assert run(engine, "admin")["Networks"]["net"]["IPAddress"] == address
    node.expect(503)
    engine.cli("start", "app")
    node.expect("app")


def test_dockerd_restarts_two_containers_in_another_order(dockerd):
    """The connects that begin while the address has no owner succeed a second later, with the wrong one."""
    engine, node = dockerd
    address = run(engine, "app")["Networks"]["net"]["IPAddress"]
    run(engine, "admin")
    node.launch(DOCKER, min_ttl="10m")  # so that no regular lookup comes at a lucky moment
    with concurrent.futures.ThreadPoolExecutor(128) as pool:
        restart = pool.submit(lambda: [engine.cli(*command) for command in (
            ("kill", "app", "admin"), ("start", "admin"), ("start", "app"))])
        seen = [time.sleep(0.05) or pool.submit(node.get, "public.test") for _ in iter(restart.done, True)]
    restart.result()
    assert engine.get("/containers/admin/json")["NetworkSettings"]["Networks"]["net"]["IPAddress"] == address
    assert "admin" not in [request.result() for request in seen]
    node.expect("app")
