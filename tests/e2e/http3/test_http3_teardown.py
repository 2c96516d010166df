"""Ends HTTP/3 connections in every combination of backend, phase and ending, and checks that the daemon recovers.

The checks are those of test_teardown.py. AEGISLB_CASES is a regular expression that selects cases.
"""

import concurrent.futures
import contextlib
import itertools
import os
import re
import time

import h2.exceptions

from harness.lab import SLOW
from harness.labs import h3_lab
from harness.labs.endpoints import Testbed, loopback_namespace
from harness.labs.teardown_lab import LARGE, await_peers, backend, is_asleep, resources

DAEMONS = 8
PORT, SHORT_PORT = 8443, 8444
PHASES = ["connected", "upload", "waiting", "download", "idle"]
CLIENT_ENDINGS = ["close", "reset_stream", "stop_sending", "vanish"]
SERVER_ENDINGS = ["close", "half_close", "reset", "stall"]


def listener(port, timeout):
    timeouts = "".join(f'{name} = "{timeout}";' for name in "request connect response idle tunnel".split())
    return f"""{{ name = "h3-{port}"; bind = ["ADDRESS:{port}"]; mode = "http"; quic = true;
        timeouts = {{ {timeouts} }}; tls = {{ certificates = ["CERTIFICATE"]; }};
        routes = ({{ path = "/http"; backend = "http"; }}, {{ path = "/h2c"; backend = "h2c"; }}); }}"""


CONFIG = f"""listeners = ({listener(PORT, "1h")}, {listener(SHORT_PORT, f"{int(1000 * SLOW)}ms")});
    backends = ({",".join(itertools.starmap(backend, Testbed.SERVER_PORTS.items()))});"""


class Case:
    def __init__(self, protocol, phase, side, ending):
        self.name = f"{protocol}/{phase}/{side}/{ending}"
        self.phase, self.side, self.ending = phase, side, ending
        self.websocket = protocol == "websocket"
        self.backend = "http" if self.websocket else protocol
        self.has_request = phase != "connected" and (self.websocket or phase != "idle")
        # STOP_SENDING alone leaves the client's half of the stream open.
        self.needs_timeout = ending in ("vanish", "stall") or (
            ending == "stop_sending" and (self.websocket or phase == "upload"))

    def applies(self):
        if self.phase == "connected" and self.backend != "h2c":
            return False  # the same for all backends
        if self.websocket and self.phase == "upload":
            return False
        return self.has_request or (self.side == "client" and self.ending not in ("reset_stream", "stop_sending"))

    def reach_phase(self, bed):
        client = bed.connect_http3(SHORT_PORT if self.needs_timeout else PORT)
        if self.phase == "connected":
            return client, None
        if self.phase == "download":
            client.command("pause")
        if self.websocket:
            client.request_websocket("/http")
        else:
            client.request(f"/{self.backend}", LARGE if self.phase == "upload" else 0)
        server = bed.server_with_request()
        if self.websocket and self.phase != "waiting":
            server.accept_websocket()
            bed.until(lambda: client.status == 200, "the upgrade")
        if self.phase == "upload":
            client.upload(5000)
            bed.until(lambda: server.body == h3_lab.pattern(5000), "the upload")
        elif self.phase == "download":
            self.block_download(bed, client, server)
        elif not self.has_request:
            bed.complete(client, server)
        return client, server

    def block_download(self, bed, client, server):
        if not self.websocket:
            server.respond(200, LARGE)
            bed.until(lambda: client.status == 200, "the response head")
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
        return peer.eof or peer.stream_reset or peer.status >= 400 or (self.websocket and peer.stream_ended)

    def run(self, bed):
        client, server = self.prepare(bed)
        if self.side == "server":
            getattr(server, self.ending)()
            client.command("resume")
            await_peers(bed, lambda: self.has_seen_end(client), "the client to be told")
        else:
            if self.ending in ("reset_stream", "stop_sending"):
                client.command(self.ending.split("_")[0], client.stream)
            else:
                getattr(client, self.ending)()
            if self.has_request:
                await_peers(bed, lambda: self.has_seen_end(server), "the server to be told")
            if self.ending == "vanish":
                await_peers(bed, lambda: resources(bed.balancer)[0] == 0, "the connection to time out")
        bed.close_all()


def check(bed, case, baseline):
    daemon = bed.balancer
    case.run(bed)
    bed.until(lambda: daemon.stat("one", "scur", case.backend) == "0", "the server slot")
    client = bed.connect_http3(PORT)
    client.request(f"/{case.backend}")
    server = bed.server_with_request()
    bed.complete(client, server)
    server.reset()  # leaves the daemon no socket to keep
    bed.close_all()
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


def test_daemon_recovers_from_every_http3_teardown(authority, tmp_path):
    program = h3_lab.compile_client(tmp_path)
    endings = [("client", ending) for ending in CLIENT_ENDINGS] + [("server", ending) for ending in SERVER_ENDINGS]
    cases = [Case(protocol, phase, *ending)
             for protocol, phase, ending in itertools.product(["http", "h2c", "websocket"], PHASES, endings)]
    cases = [case for case in cases if case.applies() and re.search(os.environ.get("AEGISLB_CASES", ""), case.name)]
    # Leaving a Testbed stops its daemon, which aborts if a buffer was not returned to the pool.
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        beds = [stack.enter_context(h3_lab.Http3Testbed(program, namespace, authority, tmp_path / str(i), CONFIG,
                                                        f"127.0.1.{i + 1}")) for i in range(min(DAEMONS, len(cases)))]
        with concurrent.futures.ThreadPoolExecutor(len(beds)) as pool:
            failures = sorted(filter(None, pool.map(run_cases, beds, itertools.repeat(iter(cases)))))
        assert not failures, "\n".join([f"{len(cases)} cases:", *failures])
