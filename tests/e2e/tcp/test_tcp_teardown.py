"""Runs the teardown cases of test_teardown.py through TCP mode, with and without TLS on each side."""

import concurrent.futures
import contextlib
import itertools
import random

from harness.lab import SLOW
from harness.labs import teardown_lab
from harness.labs.endpoints import HOST, Testbed, loopback_namespace
from harness.labs.tcp_lab import backend, config, listener

DAEMONS = 8
PROTOCOLS = {
    "tcp": teardown_lab.Protocol("http", 8001, "http"),
    "tls-to-tcp": teardown_lab.Protocol("https", 8002, "http"),
    "tcp-to-tls": teardown_lab.Protocol("http", 8003, "https"),
    "tls-to-tls": teardown_lab.Protocol("https", 8004, "https"),
}
PHASES = ["handshake", "upload", "download", "idle"]


class Case(teardown_lab.Case):
    def __init__(self, protocol, *rest):
        super().__init__("passthrough", *rest)
        self.name, self.protocol = "/".join([protocol, *rest]), PROTOCOLS[protocol]


def listeners():
    for offset, timeout in (0, "1h"), (teardown_lab.SHORT_TIMEOUTS, f"{int(1000 * SLOW)}ms"):
        timeouts = "".join(f'{key} = "{timeout}";' for key in ("hello", "connect", "idle", "half_close"))
        for name, protocol in PROTOCOLS.items():
            tls = 'tls = { certificates = ["CERTIFICATE"]; };' if protocol.client == "https" else ""
            yield listener(f"{name}{offset}", protocol.port + offset, protocol.backend,
                           f"timeouts = {{ {timeouts} }}; {tls}")


def backends(authority):
    for name, tls in ("http", ""), ("https", f'tls = {{ ca = "{authority.pem}"; server_name = "{HOST}"; }};'):
        port = Testbed.SERVER_PORTS[name]
        yield backend(name, port, more=f"retries = 0; {tls}", server="max_connections = 1;").replace(f"s{port}", "one")


def test_tcp_mode_recovers_from_every_teardown(authority, tmp_path):
    cases = itertools.starmap(Case, itertools.product(PROTOCOLS, PHASES, ["client", "server"], teardown_lab.ENDINGS))
    cases = [case for case in cases if case.applies()]
    random.Random(teardown_lab.SEED).shuffle(cases)
    text = config(list(listeners()), list(backends(authority)))
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        beds = [stack.enter_context(Testbed(namespace, authority, tmp_path / str(i), text, f"127.0.1.{i + 1}"))
                for i in range(DAEMONS)]
        with concurrent.futures.ThreadPoolExecutor(DAEMONS) as pool:
            failures = sorted(filter(None, pool.map(teardown_lab.run_cases, beds, itertools.repeat(iter(cases)))))
        assert not failures, "\n".join([f"seed {teardown_lab.SEED}, {len(cases)} cases:", *failures])
