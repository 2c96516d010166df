"""Ends a connection in a given phase and checks that the daemon recovers.

AEGISLB_SEED chooses the TLS versions and where messages are cut.
"""

import collections
import contextlib
import itertools
import os
import random
import re
import ssl
import time

import h2.exceptions

from harness.lab import SLOW
from harness.labs.endpoints import HOST, Testbed
from harness.wire import client_hello

SEED = os.environ.get("AEGISLB_SEED", "1")
LARGE = 1 << 30
Protocol = collections.namedtuple("Protocol", "client port backend websocket", defaults=[False])
PROTOCOLS = {
    "passthrough": Protocol("https", 8003, "https"),
    "http": Protocol("http", 8001, "http"),
    "https": Protocol("https", 8002, "http"),
    "h2": Protocol("h2", 8002, "http"),
    "ws": Protocol("http", 8001, "http", True),
    "wss": Protocol("https", 8002, "http", True),
    "ws-over-h2": Protocol("h2", 8002, "http", True),
    "http-to-h2c": Protocol("http", 8001, "h2c"),
    "https-to-h2c": Protocol("https", 8002, "h2c"),
    "h2-to-h2c": Protocol("h2", 8002, "h2c"),
}
PHASES = ["handshake", "head", "upload", "waiting", "download", "idle"]
ENDINGS = ["close", "half_close", "reset", "close_notify", "close_notify_and_close", "stall"]
SHORT_TIMEOUTS = 100  # added to a port


def listeners(offset, timeout):
    def timeouts(names):
        return "timeouts = {" + "".join(f'{name} = "{timeout}";' for name in names.split()) + "};"

    http = f"""mode = "http"; {timeouts("request connect response idle tunnel")}
        routes = ({{ path = "/http"; backend = "http"; }}, {{ path = "/h2c"; backend = "h2c"; }});"""
    return f"""
        {{ name = "plain{offset}"; bind = ["ADDRESS:{8001 + offset}"]; {http} }},
        {{ name = "tls{offset}"; bind = ["ADDRESS:{8002 + offset}"]; {http}
           tls = {{ certificates = ["CERTIFICATE"]; }}; }},
        {{ name = "pass{offset}"; bind = ["ADDRESS:{8003 + offset}"]; mode = "passthrough";
           {timeouts("hello connect idle half_close")} routes = ({{ sni = ["{HOST}"]; backend = "https"; }}); }}"""


def backend(name, port):
    """Has one connection slot, so that a leaked slot blocks the next client."""
    return f"""{{ name = "{name}"; retries = 0; proxy_protocol = "off"; health = {{ type = "none"; }};
        {'protocol = "h2c";' if name == "h2c" else ""}
        servers = ({{ name = "one"; address = "ADDRESS:{port}"; max_connections = 1; }}); }}"""


CONFIG = f"""listeners = ({listeners(0, "1h")}, {listeners(SHORT_TIMEOUTS, f"{int(1000 * SLOW)}ms")});
    backends = ({",".join(itertools.starmap(backend, Testbed.SERVER_PORTS.items()))});"""


class Case:
    def __init__(self, protocol, phase, side, ending):
        self.name = f"{protocol}/{phase}/{side}/{ending}"
        self.protocol, self.phase, self.side, self.ending = PROTOCOLS[protocol], phase, side, ending
        self.path = f"/{self.protocol.backend}"
        self.random = random.Random(f"{SEED} {self.name}")
        self.is_tunnel = protocol == "passthrough" or self.protocol.websocket
        # Between two requests, the client's connection and the server's are independent.
        self.affects_other_side = self.is_tunnel or phase != "idle"
        # A client that neither reads nor closes its socket looks like a slow reader.
        self.needs_timeout = ending == "stall" or (
            (phase, side) == ("download", "client") and ending in ("half_close", "close_notify"))

    def applies(self):
        has_tls = (self.protocol.client if self.side == "client" else self.protocol.backend) in ("https", "h2")
        if self.ending.startswith("close_notify") and (not has_tls or self.phase == "handshake"):
            return False
        if self.protocol.websocket and self.phase in ("handshake", "head"):
            return False  # the same as without WebSocket
        if self.side == "client":
            return has_tls or self.phase != "handshake"
        return self.affects_other_side or self.ending != "stall"  # a pooled connection is silent anyway

    def reach_phase(self, bed):
        """Returns the client, and the server if the daemon has connected to it."""
        port = self.protocol.port + SHORT_TIMEOUTS * self.needs_timeout
        fraction = self.random.uniform(0.1, 0.9)
        if (self.phase, self.side) == ("handshake", "client"):
            client, hello = bed.connect("http", port), client_hello()
            client.write(hello[:int(len(hello) * fraction)])
            return client, None
        version = self.random.choice([ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
        client = bed.connect(self.protocol.client, port, version)
        if self.phase == "handshake":
            return client, self.reach_server_handshake(bed, client)
        bed.until(lambda: client.ready, "the handshake")
        if (self.phase, self.side) == ("head", "client"):
            client.request(self.path, fraction=fraction)
            return client, next(iter(bed.servers), None)
        server = self.send_request(bed, client)
        if self.phase == "head":
            server.respond(200, LARGE, fraction=fraction)
        elif self.phase == "upload":
            data = self.random.randbytes(int(16000 * fraction))
            client.send_body(data)
            bed.until(lambda: server.body == data, "the upload")
        elif self.phase == "download":
            self.block_download(bed, client, server)
        elif self.phase == "idle" and not self.protocol.websocket:
            bed.complete(client, server)
        return client, server

    def reach_server_handshake(self, bed, client):
        bed.servers_read = False
        if not self.is_tunnel:
            bed.until(lambda: client.ready, "the handshake")
            client.request(self.path)
        return bed.until(lambda: bed.servers, "a server connection")[0]

    def send_request(self, bed, client):
        if self.protocol.websocket:
            client.request_websocket(self.path)
        else:
            client.request(self.path, LARGE if self.phase == "upload" else 0)
        server = bed.server_with_request()
        if self.protocol.websocket and self.phase != "waiting":
            server.accept_websocket()
            bed.until(lambda: client.status in (101, 200), "the upgrade")
        return server

    def block_download(self, bed, client, server):
        if not self.protocol.websocket:
            server.respond(200, LARGE)
            bed.until(lambda: client.status == 200, "the response head")
        client.reading = False
        polls_without_room = 0
        while polls_without_room < 5:
            while room := server.room():
                server.send_body(bytes(room))
                polls_without_room = 0
            bed.poll()
            polls_without_room += 1

    def prepare(self, bed):
        """On a loaded machine a short timeout may end the connection too early. Only then is a retry allowed."""
        for _ in range(3 if self.needs_timeout else 0):
            with contextlib.suppress(AssertionError, OSError, h2.exceptions.ProtocolError):
                return self.reach_phase(bed)
            bed.close_all()
        return self.reach_phase(bed)

    def has_seen_end(self, peer):
        return peer.eof or peer.stream_reset or peer.status >= 400 or (self.protocol.websocket and peer.stream_ended)

    def run(self, bed):
        client, server = self.prepare(bed)
        leaver, other = (client, server) if self.side == "client" else (server, client)
        getattr(leaver, self.ending)()
        bed.until(lambda: is_asleep(bed.balancer), "the worker to sleep after the ending")
        if other and self.affects_other_side:
            other.reading = True
            await_peers(bed, lambda: self.has_seen_end(other), "the other side to be told")
            if self.is_tunnel:
                other.close()
        if leaver.is_open:
            leaver.reading = True
            await_peers(bed, lambda: self.has_seen_end(leaver), "the daemon to end its side")
        bed.close_all()

    def serve_next_client(self, bed):
        client = bed.connect(self.protocol.client, self.protocol.port)
        bed.until(lambda: client.ready, "the next client's handshake")
        client.request(self.path)
        server = bed.server_with_request()
        bed.complete(client, server)
        server.reset()  # leaves the daemon no socket to keep
        bed.close_all()


def await_peers(bed, condition, what):
    """Like bed.until(), for a condition that may take a whole timeout. It sleeps longer while no peer gets data."""
    deadline = time.monotonic() + 10 * SLOW
    bed.poll(0)
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        bed.poll(0.25)


def is_asleep(daemon):
    def state(thread):
        with open(f"/proc/{daemon.pid}/task/{thread}/stat", "rb", buffering=0) as stat:
            return stat.read(256).rsplit(b") ", 1)[1][:1]

    with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a background thread has just ended
        return all(state(thread) == b"S" for thread in os.listdir(f"/proc/{daemon.pid}/task"))
    return False


def resources(daemon):
    """Counts connections, and descriptors other than pooled pipes."""
    descriptors = len(os.listdir(f"/proc/{daemon.pid}/fd"))
    info = dict(re.findall(r"(\w+): (\d+)", daemon.ask("show info")))
    return int(info["CurrConns"]), descriptors - 2 * int(info["PipesFree"])


def check(bed, case, baseline):
    daemon = bed.balancer
    case.run(bed)
    bed.until(lambda: daemon.stat("one", "scur", case.protocol.backend) == "0", "the server slot")
    case.serve_next_client(bed)
    bed.until(lambda: resources(daemon) == baseline, "connections and descriptors to be released")
    bed.until(lambda: is_asleep(daemon), "the worker to sleep")


def run_cases(bed, pending):
    """Runs cases until none is left. Returns the first failure, after which this daemon is of no use."""
    time.sleep(0.1)
    bed.until(lambda: is_asleep(bed.balancer), "the daemon to start")
    baseline = resources(bed.balancer)
    for case in pending:
        try:
            check(bed, case, baseline)
        except (AssertionError, OSError, h2.exceptions.ProtocolError) as error:
            bed.balancer.kill()
            return f"{case.name}: {error!r}"
    return None
