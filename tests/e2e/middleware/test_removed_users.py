"""A removed user's WebSockets and streams are closed, and nobody else's."""

import base64
import contextlib
import json
import subprocess
import time

import pytest

from harness.actors import AEGISCTL
from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import A, B, Handler, forward_labs, route, routes
from harness.labs.cluster.shared_lab import USERS, Cluster, site, web
from harness.labs.discovery_lab import HASH, PASSWORD

OTHER_HASH = USERS.strip().split(":")[1]
DECIDED_S = 4  # after one scan of the file: the next scan, and the request's next check


class Streaming(Handler):
    """Accepts a WebSocket or starts server-sent events, and stays silent until the client has gone."""

    def do_GET(self):
        if not self.path.startswith("/stream/"):
            return self.serve()
        self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"
                         if "Upgrade" in self.headers else
                         b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        with contextlib.suppress(OSError):
            self.rfile.read()
        self.close_connection = True
        self.server.requests.append(f"ended {self.path}")


def basic(user):
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


def upgrade(s, host, path, user):
    s.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\nAuthorization: {basic(user)}\r\n"
              "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n".encode())
    assert s.recv(4096).startswith(b"HTTP/1.1 101 ")


def wait_closed(s):
    with contextlib.suppress(ConnectionError):
        assert s.recv(1) == b""


class Streams(contextlib.ExitStack):
    """A pair in which only the standby serves B, so that the VIP's owner forwards those requests."""

    def __init__(self, make, keys):
        super().__init__()
        self.lab = make("pair")
        self.configure(keys)
        self.servers = [self.lab.start_application(node, host, Streaming) for node in self.lab.nodes for host in (A, B)]

    def configure(self, keys):
        for node, hosts in zip(self.lab.nodes, ([A], [A, B])):
            node.changes["routes"] = routes(*(route(host, keys) for host in hosts))

    def open(self, user, host, version):
        """Opens a WebSocket over HTTP/1.1, or else server-sent events. Returns a function that waits for the end."""
        c = self.enter_context(self.lab.connect(host, version))
        path, login = f"/stream/{user}", ("authorization", basic(user))
        if version == 1:
            upgrade(c.socket, host, path, user)
            return lambda: wait_closed(c.socket)
        if version == 2:
            message = c.peer.streams[c.peer.begin(login, path=path, end=True)]
            until = c.peer.until
        else:
            message, until = c.peer.request(path, headers=[login]), c.until
        until(lambda: message.status)
        assert int(message.status) == 200

        def wait_reset():
            until(lambda: message.reset is not None)
            assert c.ask(headers=[("authorization", basic("eve"))]).status == 200  # the connection stays
        return wait_reset

    def ended(self):
        return sorted(line.split("/")[-1] for server in self.servers for line in server.requests if "ended" in line)


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def test_only_a_lasting_removal_from_a_valid_file_closes_streams(labs, tmp_path):
    def write(text, count):
        """Returns once both nodes have read the file."""
        before = [len(node.lines(f"reloaded: {count} user")) for node in nodes]
        file.write_text(text)
        wait_until(lambda: all(len(node.lines(f"reloaded: {count} user")) > n for node, n in zip(nodes, before)), 30,
                   "the nodes to read the file")

    file = tmp_path / "users"
    ann, bob, eve = (f"{user}:{HASH}\n" for user in ("ann", "bob", "eve"))
    file.write_text(ann + bob + eve)
    with Streams(labs, f'auth = {{ users = "{file}"; }};') as streams:
        nodes = streams.lab.start().nodes
        kinds = [(host, version) for host in (A, B) for version in (1, 2, 3)[:2 + h3_lab.is_built_in()]]
        bobs = [streams.open("bob", *kind) for kind in kinds]
        streams.open("ann", A, 1)
        streams.open("ann", B, 2)
        for node in nodes:
            node.reload()

        for text, count in ("", 0), (eve + "bob:$apr1$cut", 1):  # empty, then invalid
            write(text, count)
            time.sleep(DECIDED_S)
        assert streams.ended() == []

        write(f"ann:{OTHER_HASH}\n" + eve, 2)
        for wait_for_end in bobs:
            wait_for_end()
        wait_until(lambda: len(streams.ended()) >= len(kinds), 30, "the servers to see the end")
        time.sleep(1.5)
        assert streams.ended() == ["bob"] * len(kinds)
        assert [problem["kind"] for node in nodes for problem in json.loads(node.ask("show problems json"))["problems"]
                if problem["severity"] != "notice" and problem["subject"] != "aegis"] == []


def test_a_user_who_is_missing_for_one_scan_keeps_his_stream(labs, tmp_path):
    file = tmp_path / "users"
    both = f"ann:{HASH}\nbob:{HASH}\n"
    file.write_text(both)
    with Streams(labs, f'auth = {{ users = "{file}"; }};') as streams:
        node = streams.lab.start().nodes[0]
        streams.open("bob", A, 1)
        file.write_text(f"ann:{HASH}\n")
        seen = node.wait_line("reloaded: 1 user", seconds=30)
        file.write_text(both)
        if time.time() - seen > 1:
            pytest.skip("the machine is too busy to restore the file before the next scan")
        time.sleep(DECIDED_S)
        assert streams.ended() == []


def test_a_reload_that_removes_an_entry_closes_his_stream(labs):
    with Streams(labs, f'auth = {{ entries = ["ann:{HASH}", "bob:{HASH}"]; }};') as streams:
        node = streams.lab.start().nodes[0]
        streams.open("ann", A, 1)
        wait_for_end = streams.open("bob", A, 1)
        streams.configure(f'auth = {{ entries = ["ann:{OTHER_HASH}"]; }};')
        node.reload()
        wait_for_end()
        time.sleep(1.5)
        assert streams.ended() == ["bob"]


def test_each_of_two_logins_with_entries_closes_its_removed_user(labs):
    def login(*users):
        return "auth = { entries = %s; };" % json.dumps([f"{user}:{HASH}" for user in users])

    everyone = "ann", "bob", "cy"
    with Streams(labs, login(*everyone)) as streams:
        node = streams.lab.nodes[0]
        node.changes["listener"] = login(*everyone)
        streams.lab.start()
        _, *removed = (streams.open(user, A, 1) for user in everyone)
        node.changes["listener"] = login("ann", "bob")
        streams.configure(login("ann", "cy"))
        node.reload()
        for wait_for_end in removed:
            wait_for_end()
        wait_until(lambda: len(streams.ended()) >= 2, 30, "the servers to see the end")
        assert streams.ended() == ["bob", "cy"]


@pytest.mark.real_root
def test_an_apply_that_removes_a_user_closes_his_websocket(tmp_path):
    text, host = web(site("wiki", 'auth = { users = "users"; };')), "wiki.example.org"
    with Cluster(tmp_path, balancers=1) as cluster:
        cluster.start(1)
        cluster.must_apply(text, files={"users": USERS + USERS.replace("alice", "bob")})
        address = cluster.nodes[0].address
        with cluster.connect("wiki", address) as alice, cluster.connect("wiki", address) as bob:
            upgrade(alice, host, "/echo", "alice")
            upgrade(bob, host, "/echo", "bob")
            cluster.must_apply(text, files={"users": USERS})
            wait_closed(bob)
            time.sleep(1.5)
            alice.sendall(b"still open\n")
            assert alice.recv(100) == b"still open\n"


def test_removing_the_last_user_by_command_closes_his_stream(labs, tmp_path):
    file = tmp_path / "users"
    file.write_text(f"bob:{HASH}\n")
    with Streams(labs, f'auth = {{ users = "{file}"; }};') as streams:
        node = streams.lab.start().nodes[0]
        wait_for_end = streams.open("bob", A, 1)
        subprocess.run([AEGISCTL, "-s", node.socket, "users", "remove", "bob"], check=True, timeout=60 * SLOW)
        wait_for_end()
