"""What is measured: the workloads of the benchmark, and the rows of its table with their goals."""

from dataclasses import dataclass, replace

from http_clients import Web
from large_sites import Sites

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30


@dataclass(frozen=True)
class Workload:
    """A number of connections that each go through one exchange (see exchange.h), a few at once."""
    name: str
    exchange: dict
    connections: int
    parallel: int = 64
    rate: int = 0  # new connections a second; 0: as fast as they end
    split: bool = False  # the hello in two segments
    hold: bool = False  # stay open; what counts is memory
    warm: int = 0  # connections made before the measured ones
    grows: str = "connections"  # what is made smaller for a quick run: connections, or a key of the exchange
    feature: str = ""  # see features.py

    def sized(self, fraction):
        """The same with less work; memory is compared at full size."""
        if self.hold:
            return self
        if self.grows == "connections":
            return replace(self, connections=max(1, int(self.connections * fraction)))
        return replace(self, exchange=self.exchange | {self.grows: max(1, int(self.exchange[self.grows] * fraction))})

    def units(self):
        """How often the thing was done that the table's unit speaks of."""
        x = self.exchange
        if self.grows == "connections":
            return self.connections
        if self.grows == "rounds":
            return self.connections * x["rounds"]
        return self.connections * x[self.grows] / GIB


@dataclass(frozen=True)
class Row:
    """One line of the table: a figure of a workload. Goals are the highest ratios allowed, or an absolute figure."""
    workload: str
    figure: str  # cpu, wall, p50, p99, idle, rest, after, resumed, body
    label: str
    unit: str
    of_best: float | None = None
    at_most: float | None = None
    at_least: float | None = None


NEW = {"hello": 517, "first": KIB}
WORKLOADS = [
    Workload("W1", NEW, 16000, warm=500),
    Workload("W1c", NEW | {"server_closes": 1}, 16000, warm=500),
    Workload("W1s", NEW | {"hello": 1800}, 16000, warm=500, split=True),
    Workload("W1r", NEW, 8000, warm=500, rate=4000, parallel=1000),
    Workload("W2down1", {"hello": 517, "first": 4 * GIB}, 1, grows="first"),
    Workload("W2down16", {"hello": 517, "first": GIB // 4}, 16, grows="first"),
    Workload("W2up1", {"hello": 517, "rounds": 1, "message": 4 * GIB, "answer": 1}, 1, grows="message"),
    Workload("W2up16", {"hello": 517, "rounds": 1, "message": GIB // 4, "answer": 1}, 16, grows="message"),
    Workload("W3", {"hello": 517, "rounds": 1000, "message": KIB, "answer": KIB}, 64, grows="rounds"),
    Workload("W4", {"hello": 517, "first": 1}, 5000, warm=500, hold=True),
    Workload("W4b", {"hello": 517, "first": 1}, 8000, hold=True),
    Web("W5r", "ask", 3000, certificate="rsa"),
    Web("W5e", "ask", 5000),
    Web("W5R", "ask", 5000, resume=True),
    Web("W6", "wrk", 64, requests=128000, grows="requests"),
    Web("W7", "h2load", 16, requests=160000, grows="requests"),
    Web("W8", "ask", 4, size=GIB // 2, grows="size"),
    Web("B1", "browser", 16, requests=48000, size=20000, grows="requests", feature="browser"),
    Web("B2", "browser", 16, requests=8000, size=20000, grows="requests", feature="browser_gzip"),
    Web("B3", "browser", 16, requests=8000, size=20000, grows="requests", feature="browser_zstd"),
    Web("I1", "idle-http1", 5000),
    Web("I2", "idle-http2", 5000),
    Web("I3", "idle-websocket", 5000, feature="websocket"),
    Web("P1", "ask", 4000, feature="two_tiers"),
    Web("P2", "h2load", 16, requests=160000, grows="requests", feature="two_tiers"),
    Web("Q1", "gtlsclient", 1, size=GIB // 2, grows="size", feature="http3"),
    Web("Q2", "gtlsclient", 1, size=GIB // 2, grows="size", feature="quic"),
    Workload("T1", NEW, 16000, warm=500, feature="tcp"),
    Workload("T2", {"hello": 517, "first": GIB // 4}, 16, grows="first", feature="tcp"),
    Workload("T3", {"hello": 517, "rounds": 1000, "message": KIB, "answer": KIB}, 64, grows="rounds", feature="tcp"),
    Workload("T4", {"hello": 517, "first": 1}, 5000, warm=500, hold=True, feature="tcp"),
    Web("S1", "wrk", 64, requests=128000, grows="requests", feature="server_tls"),
    Web("M1", "wrk", 64, requests=128000, grows="requests", feature="middleware"),
    Sites("C1", "start", 0, sites=10000),
    Sites("C2", "reload", 0, sites=1000),
    Sites("L1", "probe-burst", 5000, certificate="rsa"),
    Sites("L2", "probe-reload", 0, sites=1000),
]
QUICK = ["W1", "W1c", "W1s", "W2down1", "W2up16", "W3", "W4"]

ROWS = [
    Row("W1", "cpu", "W1   new connection, client closes", "us", of_best=0.92),
    Row("W1c", "cpu", "W1c  new connection, server closes", "us", of_best=0.95),
    Row("W1s", "cpu", "W1s  1800 B hello in two segments", "us", of_best=1.00),
    Row("W1r", "cpu", "W1r  new connections, 4000 a second", "us", of_best=1.00),
    Row("W1r", "p50", "W1r  added latency, median", "us", of_best=1.00),
    Row("W1r", "p99", "W1r  added latency, 99 %", "us", of_best=1.00),
    Row("W2down1", "cpu", "W2   bulk to the client, 1 stream", "ms/GiB", of_best=1.00),
    Row("W2down16", "cpu", "W2   bulk to the client, 16 streams", "ms/GiB", of_best=1.00),
    Row("W2up1", "cpu", "W2   bulk to the server, 1 stream", "ms/GiB", of_best=1.00),
    Row("W2up16", "cpu", "W2   bulk to the server, 16 streams", "ms/GiB", of_best=1.00),
    Row("W3", "cpu", "W3   1 KiB ping-pong, 64 connections", "us", of_best=0.95),
    Row("W4", "idle", "W4   an idle connection", "bytes", at_most=512),
    Row("W4", "rest", "W4   the process at rest", "KiB", at_most=6000),
    Row("W4b", "after", "W4b  CPU in the second after opening 8,000 tunnels", "ms", at_most=1),
    Row("W5r", "cpu", "W5r  TLS handshake, RSA-2048, one GET", "us", of_best=0.90),
    Row("W5e", "cpu", "W5e  TLS handshake, P-256, one GET", "us", of_best=0.85),
    Row("W5R", "cpu", "W5R  TLS handshake resumed, one GET", "us", of_best=0.90),
    Row("W5R", "resumed", "W5R  share resumed", "%", at_least=100),
    Row("W6", "cpu", "W6   HTTP/1.1 GET over TLS, wrk", "us", of_best=0.75),
    Row("W7", "cpu", "W7   HTTP/2 GET, h2load, 16 x 16 streams", "us", of_best=0.75),
    Row("W8", "cpu", "W8   download through TLS, 4 streams", "ms/GiB", of_best=0.85),
    Row("B1", "cpu", "B1   browser's request, 20 KB, access log", "us", of_best=0.70),
    Row("B2", "cpu", "B2   B1 with gzip", "us", of_best=0.80),
    Row("B2", "body", "B2   compressed body", "bytes", of_best=1.00),
    Row("B3", "cpu", "B3   B1 with zstd; the peers use gzip", "us", of_best=1.00),
    Row("B3", "body", "B3   compressed body", "bytes", of_best=1.00),
    Row("I1", "idle", "I1   idle HTTP/1.1 TLS connection", "KiB", of_best=1.00),
    Row("I2", "idle", "I2   idle HTTP/2 connection", "KiB", of_best=1.00),
    Row("I3", "idle", "I3   idle WebSocket over TLS", "KiB", of_best=0.80),
    Row("P1", "cpu", "P1   W5e through both tiers", "us", of_best=0.90),
    Row("P2", "cpu", "P2   W7 through both tiers", "us", of_best=0.90),
    Row("Q1", "cpu", "Q1   HTTP/3 download", "ms/GiB", of_best=0.90),
    Row("Q2", "cpu", "Q2   QUIC passthrough, download", "ms/GiB", of_best=1.00),
    Row("T1", "cpu", "T1   TCP mode, new connection", "us", of_best=0.90),
    Row("T2", "cpu", "T2   TCP mode, download, 16 streams", "ms/GiB", of_best=0.90),
    Row("T3", "cpu", "T3   TCP mode, 1 KiB ping-pong", "us", of_best=0.90),
    Row("T4", "idle", "T4   TCP mode, an idle connection", "bytes", at_most=512),
    Row("S1", "cpu", "S1   W6 with TLS to the server", "us", of_best=0.90),
    Row("M1", "cpu", "M1   W6 with five middleware", "us", of_best=0.90),
    Row("C1", "wall", "C1   start with 10,000 certificates", "ms", at_most=3000),
    Row("C1", "rest", "C1   memory after that start", "KiB", at_most=78125),  # 80 MB
    Row("C2", "wall", "C2   reload with 1,000 unchanged certificates", "ms", at_most=200),
    Row("L1", "p99", "L1   latency in a burst of handshakes, 99 %", "us", of_best=1.00),
    Row("L2", "p99", "L2   latency in a reload, 99 %", "us", of_best=1.00),
]


def is_bulk(workload):
    return workload.name.startswith("W2")


def is_web(workload):
    return isinstance(workload, Web)
