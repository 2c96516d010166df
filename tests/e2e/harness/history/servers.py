"""The mocks on a node's loopback: applications, an authentication service, Redis and DNS."""

import collections
import contextlib
import json
import socket
import socketserver
import ssl
import threading
import time
import zlib

import h2.config
import h2.connection
import h2.events
import h2.exceptions

from harness.lab import inside
from harness.peers.threaded_server import ThreadedServer, tls_context
from harness.wire import read_exactly


def read_headers(file):
    headers = []
    while line := file.readline().decode("latin-1").strip():
        name, _, value = line.partition(":")
        headers.append((name.lower(), value.strip()))
    return headers


class SeenHandler(socketserver.BaseRequestHandler):
    """Accepts PROXY headers, TLS, HTTP/1 and HTTP/2 on one port. The header X-Seen describes what has arrived."""

    def handle(self):
        self.mocks, self.is_used, s = self.server.mocks, False, self.request
        self.address, self.transport = "%s:%d" % s.getsockname(), [self.client_address[0]]
        self.began = time.monotonic()
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError, h2.exceptions.H2Error), self.unwrap(s) as s, s.makefile("rb") as file:
            self.serve(s, file)
        if not self.is_used:
            self.record("connect")

    def record(self, what):
        self.is_used = True
        if self.server.port != 8002:
            self.mocks.checks[self.address, f"{self.transport} {what}"] = self.began

    def unwrap(self, s):
        start = s.recv(200, socket.MSG_PEEK)
        if start.startswith(b"PROXY "):
            read_exactly(s, start.index(b"\n") + 1)
            self.transport.append("PROXY v1")
        elif start.startswith(b"\r\n\r\n\0"):
            read_exactly(s, 16 + int.from_bytes(start[14:16], "big"))
            self.transport.append("PROXY v2")
        if s.recv(1, socket.MSG_PEEK) == b"\x16":
            s = self.mocks.tls.wrap_socket(s, server_side=True)
            self.transport += [s.version(), getattr(s, "name", None), (s.getpeercert() or {}).get("subject")]
        return s

    def serve(self, s, file):
        while start := file.peek():
            if start.startswith(b"PRI * "):
                return self.serve_http2(s, file)
            if b" HTTP/1." not in start:
                self.record(start)
                return s.sendall(b"+PONG\r\n")
            line, request = file.readline().decode().strip(), read_headers(file)
            status, headers, body = self.respond(line, request, file.read(int(dict(request).get("content-length", 0))))
            head = "".join(f"{name}: {value}\r\n" for name, value in headers)
            s.sendall(f"HTTP/1.1 {status} OK\r\n{head}\r\n".encode() + body * (not line.startswith("HEAD")))
            if dict(request).get("connection") == "close":
                return

    def serve_http2(self, s, file):
        connection, requests = h2.connection.H2Connection(h2.config.H2Configuration(False, "latin-1")), {}
        connection.initiate_connection()
        while data := file.read1():
            for event in connection.receive_data(data):
                if isinstance(event, h2.events.RequestReceived):
                    requests[event.stream_id] = event.headers
                elif isinstance(event, h2.events.StreamEnded):
                    status, headers, body = self.respond("HTTP/2", requests.pop(event.stream_id), b"")
                    connection.send_headers(event.stream_id, [(":status", str(status)), *headers])
                    connection.send_data(event.stream_id, body, end_stream=True)
            s.sendall(connection.data_to_send())

    def respond(self, line, headers, body):
        self.is_used, fields = True, dict(headers)
        seen = [line, *(f"{name}: {value * (name != 'x-request-id')}" for name, value in headers), body.decode()]
        if "x-fail" in fields:
            self.mocks.attempts[fields["x-fail"]] += 1
            seen.append(f"attempt {self.mocks.attempts[fields['x-fail']]}")
        if fields.keys().isdisjoint(["x-key", "x-forwarded-for", "x-forwarded-uri"]):
            self.record(seen)
        is_refused = "x-forwarded-uri" in fields and fields.get("x-one") == "2"
        content = b"padding " * 200
        return 403 if is_refused else 418 if "x-fail" in fields and "x-forwarded-uri" not in fields else 200, [
            ("x-server", f"{self.mocks.name} {self.address}"), ("x-seen", json.dumps(self.transport + seen)[:3000]),
            ("x-one", "1"), ("x-two", "1, 1"), ("set-cookie", "app=1"), ("content-type", "text/plain"),
            ("content-length", str(len(content)))], content


class Redis(SeenHandler):
    """Keeps the login of each open connection, and fails every count."""

    def serve(self, s, file):
        self.is_used = True
        login = self.mocks.logins[self] = [self.address, *self.transport]
        try:
            while line := file.readline():
                words = [file.read(int(file.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]
                login += words * (words[0] in (b"AUTH", b"SELECT"))
                s.sendall(b"-ERR mock\r\n" if words[0].startswith(b"EVAL") else b"+OK\r\n")
        finally:
            del self.mocks.logins[self]


class Nameserver(socketserver.BaseRequestHandler):
    """Gives each name an IPv4 address that also depends on the nameserver."""

    def handle(self):
        query, s = self.request
        question = query[12:query.index(b"\0", 12) + 5]
        count = question[-3] == 1
        address = bytes([127, 2, s.getsockname()[1] % 100, zlib.crc32(question.lower()) % 250 + 1])
        s.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([count, 0, 0, 0, 0]) + question +
                 (b"\xc0\x0c\0\1\0\1\0\0\0\3\0\4" + address) * count, self.client_address)


class Mocks(contextlib.ExitStack):
    """`checks` has the last time at which each server received each kind of health check."""

    def __init__(self, name, machine, files):
        super().__init__()
        self.name, self.checks, self.logins, self.attempts = name, {}, {}, collections.Counter()
        self.tls = tls_context(files / "server.pem", files / "server.key")
        self.tls.load_verify_locations(files / "two.ca")
        self.tls.verify_mode, self.tls.num_tickets = ssl.CERT_OPTIONAL, 0
        self.tls.set_alpn_protocols(["http/1.1", "h2"])
        self.tls.sni_callback = lambda s, name, _: setattr(s, "name", name)
        for port, handler in (8000, SeenHandler), (8001, SeenHandler), (8002, SeenHandler), (8004, Redis):
            self.enter_context(ThreadedServer(("0.0.0.0", port), handler, machine=machine, mocks=self))
        for port in 5301, 5302:
            with inside(machine):
                server = self.enter_context(socketserver.UDPServer(("127.0.0.1", port), Nameserver))
            threading.Thread(target=server.serve_forever, args=(0.2,), daemon=True).start()
            self.callback(server.shutdown)
