"""Large chunked responses and uploads arrive unchanged however they are split, and hold little memory in a pause."""

import contextlib
import gzip
import random
import socket
import ssl
import time

import pytest

pytest.importorskip("h2")

from harness.lab import BALANCER, SLOW, wait_until  # noqa: E402
from harness.labs import tls_lab  # noqa: E402
from harness.labs.http1_lab import ONE  # noqa: E402
from harness.peers.h2peer import Client  # noqa: E402

certificates = tls_lab.certificates  # a fixture
PLAIN, TLS = 8080, 8443
LISTENERS = """,
    {{ name = "web"; mode = "http"; bind = ["*:8080"]; compress = true; routes = ( {{ backend = "aegis"; }} ); }},
    {{ name = "websecure"; mode = "http"; bind = ["*:8443"]; tls = {{ certificates = ["{folder}"]; }};
       compress = true; routes = ( {{ backend = "aegis"; }} ); }}"""
BODY = random.Random(1).randbytes(1_000_003).hex().encode()
CHUNKED = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n"
TRAILERS = [b"X-Sum: 17\r\n", b"X-Long: " + b"t" * 4000 + b"\r\n"]
# The sizes lie around those of the buffers, and around a change in the number of hex digits.
CHUNK_SIZES = {"small": [1, 2, 15, 16, 17, 255, 256, 701],
               "large": [4095, 4096, 16383, 16385, 20459, 32737, 65247, 65281, 65536, 300_001],
               "mixed": [1, 3, 100, 4097, 65279]}


def start(site, certificates, serve):
    site.start_recorder(port=80, serve=serve)
    return site.start_balancer(listeners=LISTENERS.format(folder=certificates.folder), proxy_protocol="off",
                               health='type = "none";', servers=ONE)


def in_chunks(sizes, line_end=b"\r\n"):
    chance, parts, at = random.Random(2), [], 0
    while data := BODY[at:at + chance.choice(sizes)]:
        parts += [b"%x" % len(data), chance.choice([b"", b"", b";a=b"]), line_end, data, line_end]
        at += len(data)
    return b"".join([*parts, b"0\r\n", *TRAILERS, b"\r\n"])


def send_in_pieces(s, data):
    """Pauses now and then, so that the balancer's reads are sometimes full and sometimes short."""
    chance, at = random.Random(3), 0
    while piece := data[at:at + chance.choice([1, 5000, 70_000, 400_000])]:
        s.sendall(piece)
        at += len(piece)
        time.sleep(chance.choice([0, 0.002]))


def read_head(f):
    lines = []
    while (line := f.readline()) not in (b"\r\n", b""):
        lines.append(line)
    return b"".join(lines).lower()


def read_chunks(f, pause_s=0.0):
    """Returns the data and the trailers. Accepts only exact framing."""
    data = bytearray()
    while size := int(line := f.readline(), 16):
        assert line.lstrip(b"0") == b"%x\r\n" % size
        if (len(data) + size) // 100_000 > len(data) // 100_000:
            time.sleep(pause_s)
        data += f.read(size)
        assert f.read(2) == b"\r\n"
    return bytes(data), list(iter(f.readline, b"\r\n"))


def responding(response):
    def serve(s):
        with s, s.makefile("rb") as f:
            while read_head(f):
                send_in_pieces(s, response)
    return serve


def connect(site, port, receive_buffer=None):
    s = socket.socket()
    s.settimeout(20 * SLOW)
    if receive_buffer:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    s.connect((BALANCER, port))
    if port == PLAIN:
        return s
    return ssl.create_default_context(cafile=site.authority.pem).wrap_socket(s, server_hostname="one.example")


@pytest.mark.parametrize("sizes, line_end", [*((name, b"\r\n") for name in CHUNK_SIZES), ("small", b"\n")],
                         ids=[*CHUNK_SIZES, "without-cr"])
def test_chunked_response_arrives_unchanged(site, certificates, sizes, line_end):
    start(site, certificates, responding(CHUNKED + in_chunks(CHUNK_SIZES[sizes], line_end)))
    for port, is_slow in (PLAIN, False), (PLAIN, True), (TLS, False), (TLS, True):
        with connect(site, port, 16384 if is_slow else None) as s, s.makefile("rb") as f:
            for encoding, decode in (b"identity", bytes), (b"gzip", gzip.decompress):
                s.sendall(b"GET / HTTP/1.1\r\nHost: one.example\r\nAccept-Encoding: %b\r\n\r\n" % encoding)
                assert read_head(f).startswith(b"http/1.1 200")
                data, trailers = read_chunks(f, 0.005 if is_slow else 0)
                assert (decode(data) == BODY, trailers) == (True, TRAILERS), (port, is_slow, encoding)
    with Client(site) as c:
        for encoding, decode in ("identity", bytes), ("gzip", gzip.decompress):
            m = c.ask(("te", "trailers"), ("accept-encoding", encoding))
            assert (decode(m.body) == BODY, m.trailers) == (True, {"x-sum": "17", "x-long": "t" * 4000}), encoding


@pytest.mark.parametrize("framing", ["length", *CHUNK_SIZES])
def test_upload_arrives_unchanged_and_ends_before_the_next_request(site, certificates, framing):
    received = []

    def serve(s):
        with s, s.makefile("rb") as f:
            while head := read_head(f):
                pause_s = 0.005 if head.startswith(b"put /slow") else 0
                if b"chunked" in head:
                    received.append(read_chunks(f, pause_s))
                elif head.startswith(b"put"):
                    time.sleep(10 * pause_s)
                    received.append((f.read(len(BODY)), []))
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n" + head[:3])

    start(site, certificates, serve)
    if framing == "length":
        rest, trailers = b"Content-Length: %d\r\n\r\n" % len(BODY) + BODY, []
    else:
        rest, trailers = b"Transfer-Encoding: chunked\r\n\r\n" + in_chunks(CHUNK_SIZES[framing]), TRAILERS
    for port, path in (PLAIN, b"/"), (PLAIN, b"/slow"), (TLS, b"/"), (TLS, b"/slow"):
        with connect(site, port) as s, s.makefile("rb") as f:
            send_in_pieces(s, b"PUT %b HTTP/1.1\r\nHost: one.example\r\n%b" % (path, rest) +
                           b"GET / HTTP/1.1\r\nHost: one.example\r\n\r\n")
            assert [(read_head(f)[:12], f.read(3)) for _ in range(2)] == [
                (b"http/1.1 200", b"put"), (b"http/1.1 200", b"get")]
        assert [(data == BODY, lines) for data, lines in received] == [(True, trailers)], (port, path)
        received.clear()


@pytest.mark.unsanitized("a sanitizer keeps freed memory")
@pytest.mark.parametrize("direction", ["response", "upload"])
def test_transfer_that_pauses_after_a_burst_holds_no_large_buffer(site, certificates, direction):
    """The burst stops inside the framing, so the balancer must keep a byte of it."""
    transfers, data = 100, BODY[:80_000] + b"!"
    burst, arrived = b"%x\r\n%b\r" % (len(data), data), []

    def read_burst(s):
        while b"!" not in (part := s.recv(1 << 20)):
            assert part
        arrived.append(True)

    def serve(s):
        with s, contextlib.suppress(OSError):
            if direction == "upload":
                read_burst(s)
            else:
                s.recv(65536)
                s.sendall(CHUNKED + burst)
            s.recv(1)

    balancer = start(site, certificates, serve)
    before = balancer.resident_bytes()
    with contextlib.ExitStack() as stack:
        for number in range(transfers):
            s = stack.enter_context(connect(site, PLAIN))
            if direction == "upload":
                s.sendall(b"PUT / HTTP/1.1\r\nHost: one.example\r\nTransfer-Encoding: chunked\r\n\r\n" + burst)
                wait_until(lambda: len(arrived) > number, what="the burst")
            else:
                s.sendall(b"GET / HTTP/1.1\r\nHost: one.example\r\n\r\n")
                read_burst(s)
        assert balancer.resident_bytes() - before < transfers * 40_000
