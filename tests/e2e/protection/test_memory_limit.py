"""limits.memory, judged by the kernel's record of the process's peak memory and by the clients of another site."""

import contextlib
import http.server
import json
import pathlib
import re
import resource
import signal
import socket
import ssl
import subprocess
import threading

import h2.config
import h2.connection
import h2.events
import pytest

from harness import actors, lab, wire
from harness.labs import h3_lab, quic_lab
from harness.labs.endpoints import HOST, loopback_namespace
from harness.peers import swarm
from harness.peers.threaded_server import ThreadedServer
from harness.peers.udp_delay import UdpDelay

MIB = 1 << 20
LARGE = bytes(6 * MIB)
needs_real_memory = pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
CONFIG = """
node = "lb"; workers = {workers}; state_dir = "{folder}/state";
log = {{ target = "stderr"; access = "{folder}/access.log"; }};
limits = {{ graceful_stop = "0s"; {memory} }};
status = {{ socket = "{socket}"; http = {{ bind = ["127.0.0.1:8081"]; }}; }};
listeners = (
    {{ name = "web"; mode = "http"; bind = ["127.0.0.1:8443"]; quic = {quic}; tls = {{ certificates = ["{pem}"]; }};
       timeouts = {{ request = "1h"; idle = "1h"; connect = "1h"; response = "1h"; }};
       routes = ( {{ host = "{stuck}"; backend = "stuck"; }}, {{ host = "{other}"; backend = "other"; }} ); }},
    {{ name = "passthrough"; mode = "passthrough"; bind = ["127.0.0.1:9443"]; timeouts = {{ connect = "1h"; }};
       routes = ( {{ sni = ["{stuck}"]; backend = "stuck"; }} ); }} );
backends = (
    {{ name = "stuck"; health = {{ type = "none"; }}; servers = ["127.0.0.1:9001"]; }},
    {{ name = "other"; health = {{ type = "http"; path = "/health"; interval = "100ms"; timeout = "1m"; }};
       servers = ["127.0.0.1:9002"]; }} );
"""
CASES = [(protocol, case) for protocol in ("http/1.1", "h2", "h3")
         for case in ("heads", "responses", "uploads", "handshakes")]
QUICK_CASES = [("http/1.1", "heads"), ("h2", "heads"), ("h2", "responses"), ("h3", "heads"), ("h3", "uploads"),
               ("h3", "handshakes"), ("tcp", "uploads")]


class OtherSite(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.paths.append(self.path)
        if self.path == "/tunnel":
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
            while data := self.rfile.read1():
                self.wfile.write(data)
            return
        if self.path == "/large":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(LARGE) + LARGE)
            return
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
        if self.path == "/events":
            self.server.event.wait()
        self.wfile.write(b"ok")


class Daemon(actors.Balancer):
    def write_conf(self, folder, memory, **values):
        self.values = values or self.values
        self.conf.write_text(CONFIG.format(folder=folder, socket=self.socket, stuck=swarm.HOST, other=HOST,
                                           memory=f'memory = "{memory}";' if memory else "", **self.values))

    def set_memory(self, memory):
        self.write_conf(self.folder, memory)
        assert "rror" not in self.ask("reload")

    def peak_bytes(self):
        return int(re.search(r"VmHWM:\s+(\d+) kB", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024

    @contextlib.contextmanager
    def suspended(self):
        self.send(signal.SIGSTOP)
        try:
            yield
        finally:
            self.send(signal.SIGCONT)

    def problems(self):
        return [p["kind"] for p in json.loads(self.ask("show problems json"))["problems"]]


class Node(actors.Site):
    """A daemon with two sites: a stuck one for the swarm, and another one that must be served."""

    def __init__(self, namespace, authority, folder, programs):
        super().__init__(None, authority, folder)
        self.namespace, self.programs = namespace, programs
        self.other = ThreadedServer(("127.0.0.1", 9002), OtherSite, paths=[], event=threading.Event())
        self.others.append(self.other)

    def machine(self, name):
        return self.namespace

    def start(self, memory, workers=2, prefix=()):
        pem = self.folder / "site.pem"
        pem.write_text("".join((self.authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
        self.balancer = Daemon(self, prefix=prefix, memory=memory, workers=workers, pem=pem,
                               quic=str(bool(self.programs)).lower())
        return self.balancer

    @contextlib.contextmanager
    def swarm(self, protocol, case):
        if protocol == "h3" and not self.programs:
            pytest.skip("built without HTTP/3: sh contrib/packages http3")
        with contextlib.ExitStack() as stack:
            stack.callback(swarm.StuckApplication(9001, responds=case == "responses").end)
            clients = (swarm.QuicSwarm(self.programs["h3swarm"], self.folder, 8443, case) if protocol == "h3" else
                       swarm.TcpSwarm(9443 if protocol == "tcp" else 8443, protocol, case))
            stack.callback(clients.end)
            yield clients

    def metric(self, name):
        with socket.create_connection(("127.0.0.1", 8081), 60 * lab.SLOW) as sock:
            sock.sendall(b"GET /metrics HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n")
            text = wire.read_all(sock).decode()
        values = re.findall(rf"^aegislb_{name} (\S+)$", text, re.M)
        assert values, f"no metric {name}"
        return sum(map(float, values))

    def shed(self):
        return self.metric(r'\w+\{cause="limit_memory"\}')

    def open_tunnel(self):
        sock = socket.create_connection(("127.0.0.1", 8443), 60 * lab.SLOW)
        tunnel = self.authority.trust.wrap_socket(sock, server_hostname=HOST)
        tunnel.sendall(f"GET /tunnel HTTP/1.1\r\nHost: {HOST}\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n".encode())
        if not tunnel.recv(4096).startswith(b"HTTP/1.1 101"):
            tunnel.close()
            raise ConnectionRefusedError
        return tunnel

    def visit_http3(self):
        client = h3_lab.Http3(self.programs["h3client"], "127.0.0.1", 8443)
        try:
            lab.wait_until(lambda: client.poll() or client.ready or client.eof, 60, "the QUIC handshake")
            response = client.request("/")
            lab.wait_until(lambda: client.poll() or response.ended or client.eof, 60, "the HTTP/3 response")
            return response.body.decode()
        finally:
            client.close()

    def visit(self):
        """Returns the other site's failures on a new connection of each HTTP version."""
        results = {}
        for version in ("--http1.1", "--http2"):
            try:
                results[version] = self.curl(version, "--resolve", f"{HOST}:8443:127.0.0.1", f"https://{HOST}:8443/")
            except subprocess.CalledProcessError as error:
                results[version] = error.stderr
        if self.programs:
            results["--http3"] = self.visit_http3()
        return [result for result in results.items() if result[1] != "ok"]

    def visit_during(self, action):
        """Visits the other site for as long as action() runs, and returns the failures."""
        thread = threading.Thread(target=action)
        thread.start()
        try:
            failures = self.visit()
            while thread.join(0.5) or thread.is_alive():
                failures += self.visit()
            return failures
        finally:
            thread.join()

    def settled_bytes(self):
        """Returns the resident memory once the workers have nothing left to do."""
        samples = []

        def is_idle():
            samples.append((self.balancer.resident_bytes() // MIB, self.metric(r"\w*bytes_in\w*\{.*\}")))
            return samples[-3:] == samples[-1:] * 3

        lab.wait_until(is_idle, 60, "the node to settle")
        return self.balancer.resident_bytes()


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    if not h3_lab.is_built_in():
        return {}
    folder = tmp_path_factory.mktemp("programs")
    return {"h3client": h3_lab.compile_client(folder),
            "h3swarm": h3_lab.compile_client(folder, pathlib.Path(swarm.__file__).with_name("h3swarm.c"))}


@pytest.fixture
def node(authority, tmp_path, programs):
    """Send buffers are small, so that the daemon holds the data and the kernel does not."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with loopback_namespace() as namespace:
        lab.ip("link set lo mtu 1500")
        pathlib.Path("/proc/sys/net/ipv4/tcp_wmem").write_text("4096 4096 4096")
        with Node(namespace, authority, tmp_path, programs) as node:
            yield node
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def bytes_per_client(node, clients):
    """Measures what one client makes the node hold, while there is room."""
    before, count = node.settled_bytes(), 0
    while (grown := node.settled_bytes() - before) < 8 * MIB:
        assert count < 10_000, "the clients make the node hold nothing"
        count += clients.add(count or 1)
    return grown / count


def overload(node, protocol, case, limit_mib, factor, workers):
    daemon = node.start("off", workers)
    assert node.visit() == []
    tunnel, answered = node.open_tunnel(), []
    with tunnel, node.swarm(protocol, case) as clients:
        each = bytes_per_client(node, clients)
        needed = factor * limit_mib * MIB / each
        # Requests on one connection are cheap for the client, so they come in bursts that are larger than the limit.
        wave = int(needed / factor * (3 if each > 2 * MIB else 0.125)) + 1
        if (protocol, case) == ("h2", "responses"):
            wave = min(wave, 150)  # each client's 100 requests take descriptors, and this process may have only 20,000
        daemon.set_memory(f"{limit_mib}M")
        failures, checks = [], node.other.paths.count("/health")
        while sum(answered) < needed:
            waves = len(answered)
            failures += node.visit_during(lambda: answered.append(clients.add(wave)))
            assert len(answered) > waves, "the swarm failed"
            assert waves < 100 * factor, "the node refuses nearly all clients"
        node.settled_bytes()
        assert node.visit() == []
        print(f"{protocol} {case}: {sum(answered)} clients of {each / 1024:.0f} KiB, "
              f"peak {daemon.peak_bytes() / MIB:.0f} MiB")
        lab.wait_until(lambda: node.other.paths.count("/health") > checks, what="a health check")
        assert "memory_limit" in daemon.problems()
        if lab.SANITIZED:  # the sanitizer's own memory exceeds the limit, and inflates the estimate per client
            return
        assert node.shed() > 0
        lab.wait_until(lambda: any("cause=limit_memory" in line for line in daemon.access_log()), what="the access log")
        assert daemon.peak_bytes() < limit_mib * MIB * 300 / 256
        assert failures == []
        tunnel.sendall(b"still here")
        assert tunnel.recv(100) == b"still here"


@pytest.mark.parametrize("protocol, case", QUICK_CASES)
def test_node_stays_within_a_small_limit_and_serves_another_site(node, protocol, case):
    overload(node, protocol, case, limit_mib=40, factor=1, workers=2)


@pytest.mark.long
@pytest.mark.parametrize("protocol, case", CASES)
def test_node_stays_within_256_mib_under_ten_times_that_load(node, protocol, case):
    overload(node, protocol, case, limit_mib=256, factor=10, workers=4)


@pytest.mark.long
def test_passthrough_stays_within_64_mib_under_ten_times_that_load(node):
    """These connections are so small that 256 MiB of them would need 28,000 descriptors."""
    overload(node, "tcp", "uploads", limit_mib=64, factor=10, workers=4)


@needs_real_memory
def test_small_requests_that_arrive_at_once_are_refused_at_the_limit(node):
    """Each worker finds about 1,000 requests in one batch of events, and cannot end any client until the batch is over.
    At the limit, a connection gets new streams only until it holds 256 KiB."""
    daemon = node.start("32M", workers=4)
    with node.swarm("h2", "responses") as clients:
        assert clients.add(40, while_sending=daemon.suspended) == 40
        lab.wait_until(lambda: node.shed() > 0, what="the limit to apply")
        node.settled_bytes()
        assert daemon.peak_bytes() < 32 * MIB + 40 * 256 * 1024


@needs_real_memory
def test_reload_frees_memory_without_any_traffic(node):
    daemon = node.start("off", workers=4)
    with node.swarm("h2", "heads") as clients:
        clients.add(40)
        assert node.settled_bytes() > 100 * MIB and "memory_limit" not in daemon.problems()
        daemon.set_memory("48M")
        lab.wait_until(lambda: daemon.resident_bytes() < 48 * MIB, what="the memory to be freed")
    assert node.metric("memory_limit_bytes") == 48 * MIB
    lab.wait_until(lambda: node.metric("memory_used_bytes") == pytest.approx(daemon.resident_bytes(), rel=0.25),
                   what="the metric to match the resident memory")  # which is still falling
    assert json.loads(daemon.ask("show usage json"))["memory_kib"]["limit"] == 48 * 1024
    daemon.wait_log("limits.memory of 48 MiB reached")


def test_default_is_half_of_the_memory_that_a_container_shows(node, tmp_path):
    meminfo = tmp_path / "meminfo"
    meminfo.write_text("MemTotal:         524288 kB\n")
    script = f'mount --bind {meminfo} /proc/meminfo && exec "$@"'
    daemon = node.start(None, prefix=["unshare", "--mount", "sh", "-c", script, "sh"])
    assert node.metric("memory_limit_bytes") == 256 * MIB
    meminfo.write_text("MemTotal:         262144 kB\n")
    daemon.set_memory(None)
    assert node.metric("memory_limit_bytes") == 128 * MIB
    daemon.set_memory("off")
    assert node.metric("memory_limit_bytes") == 0


@needs_real_memory
def test_stalled_streams_are_reset_and_their_connection_serves_on(node):
    """A browser or a CDN sends requests for both sites over one connection."""
    daemon = node.start("off", workers=1)
    context = ssl.create_default_context(cafile=node.authority.pem)
    context.set_alpn_protocols(["h2"])
    client, events = h2.connection.H2Connection(h2.config.H2Configuration()), []

    def request(stream, host, path, *more):
        fields = [(":method", "GET"), (":scheme", "https"), (":authority", host), (":path", path), *more]
        client.send_headers(stream, fields, end_stream=True)

    def streams(kind):
        return [event.stream_id for event in events if isinstance(event, kind)]

    def run_until(condition):
        while not condition():
            sock.sendall(client.data_to_send())
            data = sock.recv(65536)
            assert data, "the node closed the connection"
            events.extend(client.receive_data(data))

    with node.swarm("h2", "uploads") as others, context.wrap_socket(
            socket.create_connection(("127.0.0.1", 8443), 60), server_hostname=HOST) as sock:
        client.initiate_connection()
        for stream in range(1, 181, 2):
            request(stream, swarm.HOST, "/", *[("x-large", swarm.HEADER)] * 9)
        request(181, HOST, "/events")
        run_until(lambda: streams(h2.events.ResponseReceived) == [181])
        others.add(40)
        daemon.set_memory("32M")
        run_until(lambda: streams(h2.events.StreamReset))
        node.other.event.set()
        run_until(lambda: streams(h2.events.StreamEnded) == [181])


@pytest.mark.long
@needs_real_memory
def test_node_that_is_full_of_tunnels_keeps_them_and_refuses_new_clients(node):
    daemon = node.start("32M", workers=1)
    with contextlib.ExitStack() as stack:
        tunnels = []
        with pytest.raises(OSError):
            while len(tunnels) < 3000:
                tunnels.append(stack.enter_context(node.open_tunnel()))
        assert daemon.peak_bytes() > 28 * MIB
        for tunnel in tunnels:
            tunnel.sendall(b"x")
            assert tunnel.recv(1) == b"x"
        lab.wait_until(lambda: "memory_limit" in daemon.problems() and node.shed() > 0, what="the report")
    lab.wait_until(lambda: node.visit() == [], 30, "the node to accept clients again")


@pytest.mark.long
def test_unfinished_quic_handshakes_do_not_block_other_clients(node):
    node.start("off", workers=1)
    with node.swarm("h3", "handshakes") as clients:
        assert clients.add(2400) == 2400
        assert node.visit() == []


@needs_real_memory
@quic_lab.needs_client
def test_distant_http3_downloads_slow_down_and_are_not_ended(node, tmp_path):
    if not node.programs:
        pytest.skip("built without HTTP/3: sh contrib/packages http3")
    node.start("32M", workers=1)
    clients = []
    for folder in (tmp_path / f"client-{n}" for n in range(12)):
        folder.mkdir()
        node.others.append(relay := UdpDelay(("127.0.0.1", 8443), 0.4))
        clients.append(subprocess.Popen(
            [*quic_lab.with_hosts(folder, "127.0.0.1", HOST), "gtlsclient", "--quiet", "--exit-on-all-streams-close",
             f"--download={folder}", HOST, str(relay.port), f"https://{HOST}/large"], stdin=subprocess.DEVNULL))
    for client in clients:
        client.wait(180)
    assert [file.stat().st_size for file in tmp_path.glob("client-*/large")] == [len(LARGE)] * len(clients)
