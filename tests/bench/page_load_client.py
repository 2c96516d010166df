"""Loads a page over HTTP/2 as a browser does: first the document, then all its assets at once.

The requests are encoded before the clock starts, and the responses are decoded and checked after it stops."""

import socket
import ssl
import struct
import time
from dataclasses import dataclass

import hpack

from browser import HEADERS, HOST
from process import Failure

KEY_EXCHANGE = "X25519"  # some systems' openssl.cnf makes clients offer P-384, which costs twelve times as much
DATA, HEAD, RESET, SETTINGS, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack("!BBI", kind, flags, stream) + payload


# Chromium's table size and windows.
PREFACE = (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
           + frame(SETTINGS, 0, 0, struct.pack("!HIHIHI", 1, 65536, 2, 0, 4, 6 << 20))
           + frame(WINDOW_UPDATE, 0, 0, struct.pack("!I", 15663105)))


@dataclass(frozen=True)
class Times:
    """Milliseconds from the start of the connection until the document's first byte and the last asset's last."""
    first_byte: float
    last_byte: float


class Visit:
    """One connection, which stays open until the `with` block ends. The first of `files` is the document."""

    def __init__(self, address: tuple[str, int], files: dict[str, bytes]):
        encoder = hpack.Encoder()
        common = [(":method", "GET"), (":authority", HOST), (":scheme", "https")]
        self.address, self.bodies = address, {2 * i + 1: body for i, body in enumerate(files.values())}
        self.requests = [
            frame(HEAD, END_STREAM | END_HEADERS, stream, encoder.encode([*common, (":path", path), *HEADERS.items()]))
            for stream, path in zip(self.bodies, files)]
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        self.context.set_alpn_protocols(["h2"])
        self.context.set_ecdh_curve(KEY_EXCHANGE)
        self.frames: list[tuple[int, int, bytes]] = []
        self.unread = b""

    def __enter__(self) -> "Visit":
        self.socket = self.context.wrap_socket(socket.socket(), server_hostname=HOST)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(10)
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def read(self, size: int) -> bytes:
        while len(self.unread) < size:
            if not (more := self.socket.recv(65536)):
                raise Failure("the balancer closed the connection")
            self.unread += more
        wanted, self.unread = self.unread[:size], self.unread[size:]
        return wanted

    def load(self) -> Times:
        began, first_byte, ended = time.monotonic(), 0.0, 0
        self.socket.connect(self.address)
        self.socket.sendall(PREFACE + self.requests[0])
        while ended < len(self.requests):
            high, low, kind, flags, stream = struct.unpack("!BHBBI", self.read(9))
            if kind == DATA and not first_byte:
                first_byte = time.monotonic()
                self.socket.sendall(b"".join(self.requests[1:]))  # a browser finds the links at the top of the document
            self.frames.append((kind, stream, self.read(high << 16 | low)))
            if kind in (RESET, GOAWAY):
                raise Failure(f"the balancer sent a frame of type {kind}")
            if kind == SETTINGS and not flags & ACK:
                self.socket.sendall(frame(SETTINGS, ACK, 0))
            ended += kind in (DATA, HEAD) and flags & END_STREAM
        times = Times(1000 * (first_byte - began), 1000 * (time.monotonic() - began))
        self.check()
        return times

    def check(self) -> None:
        decoder = hpack.Decoder()
        decoder.max_allowed_table_size = 65536
        statuses = [dict(decoder.decode(payload))[":status"] for kind, _, payload in self.frames if kind == HEAD]
        if statuses != ["200"] * len(self.requests):
            raise Failure(f"the statuses were {statuses}")
        for number, body in self.bodies.items():
            if b"".join(payload for kind, stream, payload in self.frames if (kind, stream) == (DATA, number)) != body:
                raise Failure(f"the body of stream {number} differs")
