"""What a node does must not depend on how it was started, or on the configurations that it had before."""

import contextlib
import csv
import http.server
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import urllib.request
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, free_port, wait_until
from harness.processes import is_running
from harness.wire import read_all


class AddressHandler(http.server.BaseHTTPRequestHandler):
    """Responds with its own address, and the client's address and port."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = "{} {} {}".format(self.connection.getsockname()[0], *self.client_address).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class Node:
    """A node on loopback with one listener and one backend, which have the same name."""

    def __init__(self, folder, servers):
        self.folder, self.servers = folder, servers
        self.port, self.status_port = free_port(), free_port()
        self.settings, self.pids, self.process = "", [], None

    def write_sections(self, listeners, backends):
        (self.folder / "conf").write_text(
            f'workers = 1; state_dir = "{self.folder}/state"; {self.settings}\n'
            f'status = {{ socket = "{self.folder}/socket"; http = {{ bind = "127.0.0.1:{self.status_port}"; }}; }};\n'
            f"listeners = ({listeners});\nbackends = ({backends});\n")

    def listener(self, name, address="127.0.0.1"):
        return (f'{{ name = "{name}"; mode = "http"; bind = "{address}:{self.port}"; '
                f'routes = ({{ backend = "{name}"; }}); }}')

    def backend(self, name, n_servers=1, settings=""):
        servers = ", ".join(f'{{ name = "s{i}"; address = "{self.servers[i]}"; }}' for i in range(n_servers))
        return f'{{ name = "{name}"; health = {{ type = "none"; }}; servers = ({servers}); {settings} }}'

    def write(self, name="web", **backend):
        self.write_sections(self.listener(name), self.backend(name, **backend))

    def start(self, settings="", stdout=None, **changes):
        self.settings = settings
        self.write(**changes)
        program = shutil.copy(AEGISLB, self.folder)  # `user` must be able to run it
        with open(self.folder / "log", "a") as log:
            self.process = subprocess.Popen([program, "-f", self.folder / "conf"], stdout=stdout, stderr=log)
        self.pids.append(self.process.pid)
        wait_until(lambda: self.process.poll() is not None or self.is_up(), 30, "the start")
        assert self.process.poll() is None

    def is_up(self):
        with contextlib.suppress(OSError):
            return self.ask("show info")

    def ask(self, command):
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60 * SLOW)
            s.connect(str(self.folder / "socket"))
            s.sendall(command.encode() + b"\n")
            return read_all(s).decode()

    def reloads(self):
        return self.ask("reload").strip() == ""

    def upgrade(self):
        response = self.ask("upgrade")
        assert "has taken over" in response
        self.pids.append(int(re.search(r"Process (\d+)", response)[1]))

    def get(self, path="/", port=None):
        with urllib.request.urlopen(f"http://127.0.0.1:{port or self.port}{path}", timeout=30 * SLOW) as response:
            return response.read().decode()

    def log(self):
        return (self.folder / "log").read_text()

    def end(self):
        for pid in filter(is_running, self.pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not any(map(is_running, self.pids)), 60, "the stop")
        print(self.log()[-5000:])
        assert self.process.wait() == 0 and "Sanitizer:" not in self.log()


@pytest.fixture
def node():
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        servers = []
        for address in ("127.0.0.2", "127.0.0.3"):
            server = stack.enter_context(http.server.ThreadingHTTPServer((address, 0), AddressHandler))
            threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
            stack.callback(server.shutdown)
            servers.append(f"{address}:{server.server_port}")
        n = Node(folder, servers)
        yield n
        n.end()


def socket_pair():
    return [s.detach() for s in socket.socketpair()]


@pytest.mark.real_root
@pytest.mark.parametrize("open_stream", [os.pipe, socket_pair, os.openpty])
def test_logs_on_roots_standard_output_survive_reload_rotation_and_upgrade(node, open_stream):
    reader, writer = open_stream()
    os.set_blocking(reader, False)
    output = bytearray()

    def has_written(text):
        with contextlib.suppress(BlockingIOError):
            output.extend(os.read(reader, 65536))
        return text.encode() in output

    shutil.chown(node.folder, "nobody")
    with open(reader, "rb"), open(writer, "wb"):
        node.start('user = "nobody"; log = { target = "/dev/fd/1"; access = "/dev/stdout"; };', stdout=writer)
        assert node.reloads()
        node.process.send_signal(signal.SIGUSR1)
        wait_until(lambda: has_written("log files were reopened"), what="the rotation")
        node.get("/before")
        wait_until(lambda: has_written("/before"), what="the first request's line")
        node.upgrade()
        node.process.wait(30 * SLOW)
        assert node.reloads()
        node.get("/after")
        wait_until(lambda: has_written("/after"), what="the second request's line")
        assert "cannot write" not in node.ask("show problems")


@pytest.mark.real_root
@pytest.mark.parametrize("key, line", [("target", "reloaded, requested"), ("access", "/after")])
def test_unchanged_log_that_only_root_can_open_does_not_block_a_reload(node, key, line):
    shutil.chown(node.folder, "nobody")
    with tempfile.TemporaryDirectory(dir="/tmp") as private:
        node.start(f'user = "nobody"; log = {{ {key} = "{private}/first.log"; }};')
        assert node.reloads()
        node.get("/after")
        wait_until(lambda: line in Path(private, "first.log").read_text(), what="a line in the open file")
        assert "cannot write" in node.ask("show problems")
        node.settings = node.settings.replace("first.log", "second.log")
        node.write()
        assert not node.reloads()


@pytest.mark.real_root
@pytest.mark.parametrize("account", ['user = "root";', 'group = "nogroup";'], ids=["user", "only group"])
def test_hot_upgrade_as_root_keeps_the_reduced_capabilities(node, account):
    def privileges():
        return re.findall(r"^(?:Cap|Uid|Gid|NoNewPrivs).*", Path(f"/proc/{node.pids[-1]}/status").read_text(), re.M)

    node.start(account)
    before = privileges()
    assert "CapEff:\t0000000000000400" in before  # CAP_NET_BIND_SERVICE
    for _ in range(2):
        node.upgrade()
        assert privileges() == before
        assert node.get().startswith("127.0.0.2 ")


def counters(node, name):
    """Returns the statistics and metrics of the listener and backend `name`, without that name."""
    rows = [row for row in csv.DictReader(node.ask("show stat").lstrip("# ").splitlines()) if row["pxname"] == name]
    found = {(row["svname"], column): value for row in rows for column, value in row.items()
             if column not in ("pxname", "lastchg")}
    for line in node.get("/metrics", node.status_port).splitlines():
        if f'"{name}"' in line and "change" not in line:
            series, value = line.replace(f'"{name}"', "NAME").rsplit(" ", 1)
            found[series] = value
    return found


def test_reused_slots_start_at_zero(node):
    node.start(name="old", n_servers=2)
    fresh = counters(node, "old")
    first = node.get().split()[0]
    wait_until(lambda: counters(node, "old")["FRONTEND", "scur"] == "0", what="the end of the request")
    node.ask("clear counters all")
    node.get()
    node.get()
    wait_until(lambda: counters(node, "old")["BACKEND", "rate_max"] != "0", what="a sample")

    # These take all remaining slots of listeners, backends and servers.
    node.write_sections(",\n".join(node.listener(f"b{i}", f"127.1.{i}.1") for i in range(256)),
                        ",\n".join(node.backend(f"b{i}") for i in range(4096)))
    assert node.reloads()
    node.write("new", n_servers=2)
    wait_until(node.reloads, 30, "the release of the first slots")

    assert counters(node, "new") == fresh
    assert "CumReq: 2\n" in node.ask("show info")
    assert node.get().split()[0] == first
    node.upgrade()
    assert [counters(node, "new")[row, "stot"] for row in ("FRONTEND", "BACKEND", "s0", "s1")] == ["1", "1", "1", "0"]


def test_pooled_connections_follow_source_and_keepalive(node):
    def client_with(settings):
        node.write(settings=settings)
        assert node.reloads()
        return node.get().split()[1:]

    node.start()
    default = client_with("")
    assert client_with('source = "127.0.0.8";')[0] == "127.0.0.8"
    pooled = client_with('source = "127.0.0.9";')
    assert pooled[0] == "127.0.0.9"
    assert client_with('source = "127.0.0.9";') == pooled
    assert client_with('source = "127.0.0.9"; tcp_keepalive = { idle = "7s"; };') != pooled
    assert client_with("")[0] == default[0]
