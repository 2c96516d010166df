"""The workloads of scenarios.py, with their goals and their checks. README explains them."""

import base64
import contextlib
import gzip
import itertools
import json
import random
import socket
import ssl
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from h2.settings import SettingCodes

import scenarios_configs as configs
from browser import HEADERS, HOST
from features import Edits
from harness.peers.h2peer import Client
from harness.wire import read_all
from http_clients import Web, h2load_bytes, header_options, output_of
from measure import Bench, is_listening
from page_load import SIZES_KB
from process import Failure, Process, wait_until

ROUND_S = 0.5  # of one balancer's turn
STALL_S = 2
COMPRESSION_S_PER_MB = {"gzip": 2, "zstd": 6}  # more than aegislb takes to compress a body in the background
PAGE = {f"page-{i}.js": 1000 * size for i, size in enumerate(SIZES_KB[1:])}
HEAVY_PAGE = {f"heavy-{i}.js": 100_000 for i in range(30)}
SCRIPTS = {"1mb.js": 1_000_000, "100kb.js": 100_000, "20kb.js": 20_000, "1kb.js": 1000}
UPLOAD, UPLOAD_BYTES = "upload.bin", 10_000_000
CPU, SIZE, CONNECTIONS = "CPU", "size", "connections"

Figures = dict[str, float]


@dataclass
class Column:
    """A running balancer, with a server of its own."""
    name: str
    proxy: Process
    port: int
    server_port: int
    status_port: int
    socket: Path
    units: int = 0  # of work in one round


def root_of(bench: Bench) -> Path:
    return Path(bench.folder) / "www"


def make_files(bench: Bench, scripts: Path) -> None:
    """Cuts the assets out of real scripts, because a repeated pattern would compress far too easily."""
    sources = [path for path in scripts.glob("*.min.js") if path.name != "date.min.js"]  # a table of time zones
    code = b"".join(path.read_bytes() for path in sorted(sources, key=lambda path: (-path.stat().st_size, path)))
    if len(code) < sum(HEAVY_PAGE.values()):
        raise Failure(f"{scripts} has less than 3 MB of *.min.js files: install wordpress, or use --scripts")
    bodies = {UPLOAD: random.Random(1).randbytes(UPLOAD_BYTES)}
    for group in SCRIPTS, PAGE, HEAVY_PAGE:
        for (name, size), end in zip(group.items(), itertools.accumulate(group.values())):
            bodies[name] = code[end - size:end]
    bodies |= {f"{name}.gz": gzip.compress(bodies[name], 9) for name in SCRIPTS}
    root = root_of(bench)
    root.mkdir()
    root.chmod(0o755)
    for name, body in bodies.items():
        (root / name).write_bytes(body)
        (root / name).chmod(0o644)


def tls_context(protocol: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    context.set_ecdh_curve("prime256v1")  # whatever openssl.cnf says; Debian 12's Python cannot select X25519
    return context


def connect(context: ssl.SSLContext, port: int, source: str = "127.0.0.1") -> ssl.SSLSocket:
    s = socket.create_connection(("127.0.0.1", port), 20, (source, 0))
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return context.wrap_socket(s, server_hostname=HOST)


@dataclass
class Scenario:
    name: str
    edits: Edits
    unit: str = "request"
    against: str = ""  # the peer to compare CPU time with; empty: the one with the lowest figure
    goals: Figures = field(default_factory=dict)  # the highest ratio of each figure
    workers: int = 1
    has_rounds = True  # a count needs only one

    def warm_up(self, bench: Bench, columns: list[Column], seconds: float) -> None:
        """Waits for what the balancers do in the background."""

    def prepare(self, bench: Bench, column: Column) -> None:
        """Runs once before the rounds."""

    def measure(self, bench: Bench, column: Column) -> Figures:
        raise NotImplementedError


@dataclass
class Timed(Scenario):
    """Measures CPU time. Each balancer gets as much work as it does in ROUND_S, because they differ a hundredfold."""
    connections: int = 1

    def load(self, bench: Bench, column: Column, units: int) -> Figures:
        """Does and checks the work. Returns further figures."""
        raise NotImplementedError

    def prepare(self, bench: Bench, column: Column) -> None:
        units = self.connections
        while True:
            began = time.monotonic()
            self.load(bench, column, units)
            if (seconds := time.monotonic() - began) > ROUND_S / 4 and units > self.connections:
                break
            units *= 3
        column.units = self.connections * max(2, round(units * ROUND_S / seconds / self.connections))

    def measure(self, bench: Bench, column: Column) -> Figures:
        before, tree = column.proxy.settled_cpu_ns(), column.proxy.tree()
        figures = self.load(bench, column, column.units)
        spent = column.proxy.settled_cpu_ns() - before
        if set(tree) != set(column.proxy.tree()):
            raise Failure("a process started or ended during the measurement")
        return {CPU: spent / 1000 / column.units} | figures


@dataclass
class Download(Timed):
    """One unit is a request for each of the files."""
    connections: int = 4
    files: tuple[str, ...] = ()
    folder: str = ""  # tells the server how to send them
    encoding: str = "identity"  # the Accept-Encoding header
    is_http1: bool = False

    def headers(self) -> dict[str, str]:
        return HEADERS | {"accept-encoding": self.encoding}

    def paths(self) -> list[str]:
        return [f"{self.folder}/{name}" for name in self.files]

    def sample(self, bench: Bench, column: Column) -> int:
        """Decodes and compares each file. Returns their size as sent."""
        targets = [word for name, path in zip(self.files, self.paths())
                   for word in ("-o", str(bench.folder / f"got-{name}"), f"https://{HOST}{path}")]
        text = output_of(bench, ["curl", "-sSkf", "--compressed", "--noproxy", "*", "--connect-to",
                                 f"::127.0.0.1:{column.port}", "--http1.1" if self.is_http1 else "--http2",
                                 "-w", "%{size_download} ", *header_options(self.headers()), *targets])
        bodies = [(root_of(bench) / name).read_bytes() for name in self.files]
        if [(bench.folder / f"got-{name}").read_bytes() for name in self.files] != bodies:
            raise Failure("a response differs from its file")
        size = sum(map(int, text.split()))
        if self.encoding != "identity" and size > sum(map(len, bodies)) * 0.7:
            raise Failure(f"the responses have {size} bytes, so they were not compressed")
        return size

    def warm_up(self, bench: Bench, columns: list[Column], seconds: float) -> None:
        """Repeats the requests until aegislb's responses have not shrunk for as long as compressing them takes."""
        if self.encoding == "identity":
            return
        megabytes = sum((root_of(bench) / name).stat().st_size for name in self.files) / 1e6
        quiet_s = 1 + megabytes * COMPRESSION_S_PER_MB["zstd" if "zstd" in self.encoding else "gzip"]
        began = shrunk = time.monotonic()
        smallest = float("inf")
        while time.monotonic() < shrunk + quiet_s:
            if time.monotonic() > began + seconds:
                print(f"{self.name}: --warm-up ended before the size had settled", flush=True)
                return
            size = sum(self.sample(bench, column) for column in columns if column.name in ("aegislb", "old"))
            if size < 0.998 * smallest:  # the size varies a little with the server's pauses
                smallest, shrunk = size, time.monotonic()
            time.sleep(0.1)

    def load(self, bench: Bench, column: Column, units: int) -> Figures:
        workload = Web(self.name, "h2load", self.connections, requests=units * len(self.files))
        protocol = "--h1" if self.is_http1 else f"-m{len(self.files)}"
        return {SIZE: h2load_bytes(bench, workload, column.port, protocol, self.headers(), self.paths()) / units}

    def measure(self, bench: Bench, column: Column) -> Figures:
        figures, size = super().measure(bench, column), self.sample(bench, column)
        if abs(figures[SIZE] / size - 1) > (0 if self.encoding == "identity" else 0.05):
            raise Failure(f"a sample has {size} bytes, but the mean under load was {figures[SIZE]:.0f}")
        return {CPU: figures[CPU]} if self.encoding == "identity" else figures


@dataclass
class Upload(Timed):
    """Uploads over one HTTP/1.1 connection. The server compares each body."""

    def load(self, bench: Bench, column: Column, units: int) -> Figures:
        request = f"POST /{UPLOAD} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {UPLOAD_BYTES}\r\n\r\n".encode()
        request += (root_of(bench) / UPLOAD).read_bytes()
        with connect(tls_context("http/1.1"), column.port) as s, s.makefile("rb") as f:
            for _ in range(units):
                s.sendall(request)
                if b" 200 " not in (status := f.readline()):
                    raise Failure(f"an upload got {status!r}")
                while f.readline().strip():
                    pass
        return {}


@dataclass
class KnownPassword(Timed):
    """Each request has a new connection from an address that the balancer has not seen."""
    visits: int = 0

    def status(self, context: ssl.SSLContext, column: Column, password: str) -> int:
        self.visits += 1
        login = base64.b64encode(f"{configs.USER}:{password}".encode()).decode()
        with connect(context, column.port, socket.inet_ntoa(((127 << 24) + 256 + self.visits).to_bytes(4, "big"))) as s:
            s.sendall(f"GET /1kb.js HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: Basic {login}\r\n"
                      "Connection: close\r\n\r\n".encode())
            return int(read_all(s)[9:12] or 0)

    def prepare(self, bench: Bench, column: Column) -> None:
        super().prepare(bench, column)
        if (status := self.status(tls_context("http/1.1"), column, "wrong")) != 401:
            raise Failure(f"a wrong password got status {status}")

    def load(self, bench: Bench, column: Column, units: int) -> Figures:
        context = tls_context("http/1.1")
        for _ in range(units):
            if (status := self.status(context, column, configs.PASSWORD)) != 200:
                raise Failure(f"the right password got status {status}")
        return {}


@dataclass
class ServerConnections(Scenario):
    """Each page load has a new connection, which any worker may accept."""
    has_rounds = False

    def measure(self, bench: Bench, column: Column) -> Figures:
        workload, paths = Web(self.name, "h2load", 1, requests=len(PAGE)), [f"/slow/{name}" for name in PAGE]
        for _ in range(3 * self.workers):
            if h2load_bytes(bench, workload, column.port, f"-m{len(PAGE)}", HEADERS, paths) != sum(PAGE.values()):
                raise Failure("the page has the wrong size")
        with socket.create_connection(("127.0.0.1", column.server_port), 10) as s:
            s.sendall(b"GET /connections HTTP/1.1\r\n\r\n")
            s.shutdown(socket.SHUT_WR)
            return {CONNECTIONS: int(read_all(s).split()[-1])}


@dataclass
class SlowVisitors(Scenario):
    """No visitor reads or opens its flow control windows at first, so all responses are under way at once."""
    has_rounds = False

    def measure(self, bench: Bench, column: Column) -> Figures:
        headers = (HEADERS | {"accept-encoding": "gzip"}).items()
        with contextlib.ExitStack() as stack:
            visitors = [stack.enter_context(Client.over(connect(tls_context("h2"), column.port), HOST))
                        for _ in range(4)]
            for visitor in visitors:
                visitor.acknowledge = False
                for name in HEAVY_PAGE:
                    visitor.begin(*headers, path=f"/{name}", end=True)
            time.sleep(STALL_S)
            return {SIZE: sum(self.finish(bench, visitor) for visitor in visitors)}

    @staticmethod
    def finish(bench: Bench, visitor: Any) -> int:
        visitor.h2.increment_flow_control_window(1 << 24)
        visitor.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 1 << 20})
        visitor.flush()
        responses = [visitor.finish(stream) for stream in list(visitor.streams)]
        for name, response in zip(HEAVY_PAGE, responses):
            decode = gzip.decompress if response.headers.get("content-encoding") == "gzip" else bytes
            if not response.ended or decode(response.body) != (root_of(bench) / name).read_bytes():
                raise Failure(f"{name} differs from its file")
        return sum(len(response.body) for response in responses)


@dataclass
class Statistics(Timed):
    command: str = ""  # for the status socket; empty: GET /metrics

    def ask(self, column: Column) -> bytes:
        with socket.socket(socket.AF_UNIX if self.command else socket.AF_INET) as s:
            s.settimeout(20)
            s.connect(str(column.socket) if self.command else ("127.0.0.1", column.status_port))
            s.sendall(f"{self.command}\n".encode() if self.command else b"GET /metrics HTTP/1.0\r\n\r\n")
            text: bytes = read_all(s)
        if f"aegis-{configs.SERVERS}".encode() not in text:
            raise Failure(f"the last server is missing from {len(text)} bytes")
        return text

    def prepare(self, bench: Bench, column: Column) -> None:
        wait_until(lambda: column.socket.exists() and is_listening(column.status_port), "the status listeners")
        if self.command.endswith("json") and len(json.loads(self.ask(column))) < configs.SERVERS:
            raise Failure("the JSON has too few rows")
        super().prepare(bench, column)

    def load(self, bench: Bench, column: Column, units: int) -> Figures:
        return {SIZE: sum(len(self.ask(column)) for _ in range(units)) / units}


BROWSER_ENCODINGS = HEADERS["accept-encoding"]
SCENARIOS: list[Scenario] = [
    *(Download(f"script-{size}{variant}", configs.COMPRESS, against="haproxy", goals={CPU: goal, SIZE: 1.0},
               files=(f"{size}.js",), encoding=encoding)
      for size, goal in (("1mb", 0.25), ("100kb", 0.5))
      for variant, encoding in (("", "gzip"), ("-zstd", BROWSER_ENCODINGS))),
    *(Download(f"files-{size}", configs.FILES, against="nginx", files=(f"{size}.js",), encoding="gzip")
      for size in ("1mb", "20kb")),
    Download("page-of-30", configs.COMPRESS, "page", goals={CPU: 0.5}, connections=2, files=tuple(PAGE),
             encoding="gzip"),
    *(Download(f"chunked-{name}-http{version}", configs.PROXY, goals={CPU: 1.05}, files=("1mb.js",),
               folder=f"/chunks/{size}", is_http1=version == 1)
      for name, size in (("small", 1000), ("large", 32768)) for version in (1, 2)),
    Upload("upload-10mb", configs.PROXY, goals={CPU: 1.05}),
    KnownPassword("known-password", configs.LOGIN),
    *(ServerConnections(f"server-connections-{n}-workers", configs.PROXY, "", workers=n) for n in (8, 16)),
    SlowVisitors("slow-visitors", configs.COMPRESS, ""),
    Statistics("show-stat-json", configs.STATISTICS, command="show stat json"),
    Statistics("show-stat", configs.STATISTICS, command="show stat"),
    Statistics("metrics", configs.STATISTICS),
]
