"""Runs the cases of test_teardown.py with TLS between the daemon and its servers."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import re
import ssl

from harness.labs import teardown_lab
from harness.labs.endpoints import HOST, Http1, Http2, Testbed, loopback_namespace

DAEMONS = 8
PROTOCOLS = ["http", "ws", "http-to-h2c"]


class TlsTestbed(Testbed):
    def accept(self, listener):
        self.server_context.set_alpn_protocols(["h2", "http/1.1"])
        kind = Http2 if self.listeners[listener] == "h2c" else Http1
        self.servers.append(kind(listener.accept()[0], self.server_context, server_side=True))
        self.servers[-1].reading = self.servers_read


class TlsCase(teardown_lab.Case):
    def applies(self):
        if self.side == "client":
            return self.ending == "reset" and super().applies()
        if self.ending.startswith("close_notify"):
            return self.phase != "handshake" and not (self.protocol.websocket and self.phase == "head")
        return super().applies()

    def prepare(self, bed):
        bed.server_context.maximum_version = self.random.choice([ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
        return super().prepare(bed)


def test_daemon_recovers_when_a_tls_server_leaves(authority, tmp_path):
    config = re.sub('name = "(http|h2c)";', rf'\g<0> tls = {{ ca = "{authority.pem}"; server_name = "{HOST}"; }};',
                    teardown_lab.CONFIG).replace('protocol = "h2c"', 'protocol = "h2"')
    cases = itertools.starmap(
        TlsCase, itertools.product(PROTOCOLS, teardown_lab.PHASES, ["client", "server"], teardown_lab.ENDINGS))
    cases = [case for case in cases if case.applies() and re.search(os.environ.get("AEGISLB_CASES", ""), case.name)]
    random.Random(teardown_lab.SEED).shuffle(cases)
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        beds = [stack.enter_context(TlsTestbed(namespace, authority, tmp_path / str(i), config, f"127.0.1.{i + 1}"))
                for i in range(DAEMONS)]
        with concurrent.futures.ThreadPoolExecutor(DAEMONS) as pool:
            failures = sorted(filter(None, pool.map(teardown_lab.run_cases, beds, itertools.repeat(iter(cases)))))
        assert not failures, "\n".join([f"seed {teardown_lab.SEED}, {len(cases)} cases:", *failures])
