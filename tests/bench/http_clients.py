"""HTTP workloads, and the load generators that run them: wrk, h2load and ask.c."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from browser import HEADERS, HOST, PATH, REVALIDATING, http1_request, script
from process import Failure, Process

if TYPE_CHECKING:
    from measure import Bench

TIMEOUT_S = 120
STREAMS = 16  # per HTTP/2 connection
BROWSER_STREAMS = 4  # 64 on 16 connections, which is the most that a worker of aegislb 0.7.0 compresses at once
ASK_PARALLEL = 16
STAMP_BYTES = 16  # the end of the body that `answer --changing` replaces
WRK_REQUESTS_PER_S = 40000  # wrk runs for whole seconds, so its request count becomes a duration


@dataclass(frozen=True)
class Web:
    """Requests over TLS 1.3, through a balancer to one server."""
    name: str
    client: str  # a key of CLIENTS, or "idle-" and a protocol of idle_clients.py
    connections: int
    requests: int = 0  # in total; ask sends one per connection
    size: int = 1024  # of the response body
    certificate: str = "p256"  # or rsa
    resume: bool = False
    warm: bool = True
    grows: str = "connections"  # the field that sized() scales
    feature: str = ""  # see features.py
    is_public: bool = False  # otherwise the response has `Cache-Control: private`
    changes: tuple[str, ...] = ()  # what is new in each request: "url", "body" or both
    rate = 0

    @property
    def hold(self) -> bool:
        return self.client.startswith("idle-")

    def sized(self, fraction: float) -> Web:
        return self if self.hold else replace(self, **{self.grows: max(1, int(getattr(self, self.grows) * fraction))})

    def counted(self) -> Web:
        """Return the workload with a fixed number of requests, which wrk cannot send."""
        return replace(self, client="h2load-http1") if self.client == "wrk" else self

    def units(self) -> float:
        return self.connections * self.size / (1 << 30) if self.grows == "size" else self.requests or self.connections


@dataclass(frozen=True)
class Outcome:
    responses: int
    unfinished: int = 0  # at most this many more requests may have reached the server
    resumed: float | None = None  # share of the connections that could have resumed
    body: float | None = None  # mean size as received


def output_of(bench: Bench, argv: list[str]) -> str:
    with Process(["timeout", str(TIMEOUT_S), *argv], bench.load_core, bench.folder / "client.log") as process:
        text: str = process.popen.stdout.read()
        if process.popen.wait() != 0:
            raise Failure(f"{argv[0]} failed: {process.last_words()}")
    return text


def header_options(headers: dict[str, str]) -> list[str]:
    return [word for name, value in headers.items() for word in ("-H", f"{name.title()}: {value}")]


def wrk(bench: Bench, workload: Web, port: int) -> Outcome:
    text = output_of(bench, ["wrk", "-t1", f"-c{workload.connections}", "--timeout=30s",
                             f"-d{math.ceil(workload.requests / WRK_REQUESTS_PER_S)}s",
                             *header_options({"host": HOST} | HEADERS), f"https://127.0.0.1:{port}{PATH}"])
    done = re.search(r"([1-9]\d*) requests in", text)
    if not done or "Non-2xx" in text or "Socket errors" in text:
        raise Failure(f"wrk: {' '.join(text.split())}")
    return Outcome(int(done[1]), unfinished=workload.connections)


def h2load_bytes(bench: Bench, workload: Web, port: int, protocol: str, headers: dict[str, str],
                 paths: Sequence[str] = (PATH,)) -> int:
    """Run h2load, and return the total size of the bodies. Each connection asks for the paths in turn."""
    urls = bench.folder / "urls"
    urls.write_text("".join(f"https://{HOST}{path}\n" for path in paths))
    text = output_of(bench, ["h2load", protocol, f"-n{workload.requests}", f"-c{workload.connections}",
                             "--tls13-ciphers=TLS_AES_128_GCM_SHA256", f"--connect-to=127.0.0.1:{port}",
                             *header_options(headers), f"--input-file={urls}"])
    expected = [f"status codes: {workload.requests} 2xx", f" {workload.requests} succeeded",
                "Application protocol: " + ("http/1.1" if protocol == "--h1" else "h2")]
    data = re.search(r"\((\d+)\) data", text)
    if not data or not all(part in text for part in expected):
        raise Failure(f"h2load: {' '.join(line for line in text.splitlines() if re.match('requests|status', line))}")
    return int(data[1])


def h2load(bench: Bench, workload: Web, port: int) -> Outcome:
    protocol = "--h1" if workload.client == "h2load-http1" else f"-m{STREAMS}"
    if h2load_bytes(bench, workload, port, protocol, HEADERS) != workload.requests * workload.size:
        raise Failure("h2load: the bodies have the wrong size")
    return Outcome(workload.requests)


def browser(bench: Bench, workload: Web, port: int) -> Outcome:
    paths = [f"{PATH}/{i}" for i in range(workload.requests)] if "url" in workload.changes else [PATH]
    total = h2load_bytes(bench, workload, port, f"-m{BROWSER_STREAMS}", REVALIDATING, paths)
    return Outcome(workload.requests, body=total / workload.requests)


def check_script(bench: Bench, workload: Web, port: int, encoding: str, mean_size: float) -> None:
    """Decode one more response. Its size shows whether the balancer skipped compression under load."""
    file = bench.folder / "decoded"
    text = output_of(bench, ["curl", "-sSk", "--compressed", "--noproxy", "*", "--connect-to", f"::127.0.0.1:{port}",
                             "-o", str(file), "-w", "%{size_download},%header{content-encoding}",
                             *header_options(REVALIDATING), f"https://{HOST}{PATH}"])
    size, received = text.split(",")
    end = -STAMP_BYTES if "body" in workload.changes else None
    if received != encoding or file.read_bytes()[:end] != script(workload.size)[:end]:
        raise Failure(f"expected the script with the encoding {encoding!r}, and got {size} bytes with {received!r}")
    if abs(mean_size / int(size) - 1) > 0.02:
        raise Failure(f"a body has {size} bytes, but the mean under load was {mean_size:.0f}")


def ask(bench: Bench, workload: Web, port: int) -> Outcome:
    request = bench.folder / "request"
    request.write_bytes(http1_request(HEADERS))
    result = json.loads(output_of(bench, [
        str(bench.programs / "ask"), f"--port={port}", f"--connections={workload.connections}", f"--request={request}",
        f"--parallel={ASK_PARALLEL}", f"--size={workload.size}", *(["--resume"] if workload.resume else [])]))
    returning = max(1, workload.connections - ASK_PARALLEL)  # the first connection of each client has no ticket
    return Outcome(result["connections"], resumed=result["resumed"] / returning if workload.resume else None)


CLIENTS = {"wrk": wrk, "h2load": h2load, "h2load-http1": h2load, "browser": browser, "ask": ask}


def run_client(bench: Bench, workload: Web, port: int) -> Outcome:
    return CLIENTS[workload.client](bench, workload, port)


def warm_up(bench: Bench, workload: Web, port: int) -> Outcome:
    """Fill the balancer's caches and its pool of server connections."""
    if workload.client == "ask":
        return ask(bench, replace(workload, connections=min(workload.connections, 64)), port)
    if workload.client == "browser":
        return browser(bench, replace(workload, requests=256), port)
    return h2load(bench, replace(workload.counted(), requests=2048), port)
