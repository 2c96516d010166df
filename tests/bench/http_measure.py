"""One measurement of an HTTP workload, with a new server and a new balancer."""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, Callable, Iterator

from browser import HOST, PATH, script
from features import with_feature
from http_clients import TIMEOUT_S, Web, check_script, run_client, warm_up
from peers import Peer
from process import Failure, Process

if TYPE_CHECKING:
    from measure import Bench

KEYS = {"p256": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], "rsa": ["rsa:2048"]}
IDLE_WARM_UP = 200  # connections that stay open, so that the measured ones cannot reuse their memory
IDLE_SETTLE_S = 0.5
LOG_FLUSH_S = 5
MIN_LENGTH = 1024  # the default of aegislb's compress.min_length


def make_certificates(folder: Path) -> None:
    """Write KIND.pem, a self-signed certificate and its key, for each kind of key."""
    for kind, key in KEYS.items():
        pem = folder / f"{kind}.pem"
        subprocess.run(["openssl", "req", "-x509", "-nodes", "-days", "30", "-subj", f"/CN={HOST}", "-addext",
                        f"subjectAltName=DNS:{HOST}", "-newkey", *key, "-keyout", folder / "key", "-out", pem],
                       check=True, capture_output=True)
        pem.write_text(pem.read_text() + (folder / "key").read_text())


def start_server(bench: Bench, workload: Web) -> Process:
    argv = [str(bench.programs / "answer"), f"--size={workload.size}", f"--seconds={3 * TIMEOUT_S}"]
    if workload.feature == "server_tls":
        argv.append(f"--certificate={bench.folder}/{workload.certificate}.pem")
    if workload.feature == "websocket":
        argv.append("--websocket")
    if workload.is_public:
        argv.append("--public")
    if "body" in workload.changes:
        argv.append("--changing")
    if workload.client == "browser":
        (bench.folder / "script.js").write_bytes(script(workload.size))
        argv.append(f"--script={bench.folder}/script.js")
    return Process(argv, bench.load_core, bench.folder / "answer.log", stdin=subprocess.PIPE)


@contextlib.contextmanager
def start_tiers(bench: Bench, peer: Peer, workload: Web, server_port: int) -> Iterator[tuple[Process, int]]:
    """Start the balancer, or both tiers on the same core. Yield the process to account and the clients' port."""
    certificate = bench.folder / f"{workload.certificate}.pem"
    with contextlib.ExitStack() as stack:
        proxy, port = stack.enter_context(
            bench.start(with_feature(peer, workload.feature), server_port, certificate=certificate))
        if workload.feature == "two_tiers":
            front, port = stack.enter_context(
                bench.start(with_feature(bench.front_peers[peer.name], "first_tier"), port))
            proxy.companions.append(front)
        yield proxy, port


def idle_bytes(bench: Bench, workload: Web, proxy: Process, port: int) -> float:
    """Return the growth of anonymous resident memory per idle connection."""
    script = Path(__file__).with_name("idle_clients.py").resolve()
    argv = [sys.executable, "-B", str(script), workload.client.removeprefix("idle-"), str(port)]
    resident = []
    with Process(argv, bench.load_core, bench.folder / "client.log", stdin=subprocess.PIPE) as clients:
        for count in (IDLE_WARM_UP, workload.connections):
            print(count, file=clients.popen.stdin, flush=True)
            if not clients.popen.stdout.readline():
                raise Failure(f"the idle clients failed: {clients.last_words()}")
            time.sleep(IDLE_SETTLE_S)
            resident.append(proxy.memory_bytes("Anonymous"))
        if sum(len(list(Path(f"/proc/{pid}/fd").iterdir())) for pid in proxy.tree()) < workload.connections:
            raise Failure("the balancer closed idle connections")
    return float(resident[1] - resident[0]) / workload.connections


def expected_encoding(peer: Peer, workload: Web) -> str:
    encoding = workload.feature.partition("_")[2] if workload.size >= MIN_LENGTH else ""
    return "gzip" if encoding and peer.name != "aegislb" else encoding


def check_access_log(bench: Bench, peer: Peer, requests: int) -> None:
    """Wait for a line per request, because dropping lines would save CPU time. HAProxy logs to its stderr."""
    (log,) = bench.folder.glob("*/stderr" if peer.name == "haproxy" else "*/access.log")
    deadline = time.monotonic() + LOG_FLUSH_S
    while (lines := log.read_bytes().count(PATH.encode())) < requests and time.monotonic() < deadline:
        time.sleep(0.1)
    if lines < requests:
        raise Failure(f"the access log has {lines} lines for {requests} requests")


def measure_http(bench: Bench, peer: Peer, workload: Web, watch: Callable[..., Any] | None = None) -> dict[str, Any]:
    """Return the figures of one run. Raise Failure unless client and server counted the same requests."""
    with start_server(bench, workload) as server:
        with start_tiers(bench, peer, workload, int(server.popen.stdout.readline() or 0)) as (proxy, port):
            if workload.hold:
                return {"idle": idle_bytes(bench, workload, proxy, port)}
            warmed = warm_up(bench, workload, port).responses if workload.warm and workload.grows != "size" else 0
            with bench.accounted(proxy, workload, watch) as figures:
                outcome = run_client(bench, workload, port)
                if workload.requests:
                    figures["units"] = outcome.responses
            if outcome.body is not None:
                figures["body"] = outcome.body
                check_script(bench, workload, port, expected_encoding(peer, workload), outcome.body)
                warmed += 1
                check_access_log(bench, peer, warmed + outcome.responses)
        server.popen.stdin.close()
        served = json.loads(server.popen.stdout.readline() or "{}").get("requests", 0) - warmed
    if not 0 <= served - outcome.responses <= outcome.unfinished:
        raise Failure(f"the client got {outcome.responses} responses, but the server got {served} requests")
    return dict(figures) | ({} if outcome.resumed is None else {"resumed": outcome.resumed})
