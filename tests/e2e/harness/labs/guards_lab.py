"""Clients for HTTP/1.1, /2 and /3 that send a target and headers unchanged, and the servers behind the guards."""

import contextlib
import http.client
import http.server
import json
import select
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import h2.config
import h2.connection
import h2.events
import pytest

from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.middleware_lab import Handler, joined
from harness.peers.threaded_server import ThreadedServer

DOMAIN = "example.test"
TIMEOUT = 30 * SLOW
Headers = Sequence[tuple[str, str]]


class Client:
    """Each request uses a new connection, because some refusals close it."""

    def __init__(self, protocol: str, port: int, folder: Path) -> None:
        self.protocol, self.port, self.folder = protocol, port, folder
        self.program = h3_lab.compile_client(folder) if protocol == "h3" else None

    def request(self, name: str, target: str, headers: Headers = (), length: int = 0,
                user: str | None = None) -> dict[str, Any]:
        """Returns the response's headers, "status" and "body". `user` names a client certificate."""
        pem = user and str(self.folder / f"{user}.pem")
        status, fields, body = getattr(self, self.protocol)(f"{name}.{DOMAIN}", target, headers, length, pem)
        return {**fields, "status": int(status), "body": body.decode()}

    def connect(self, host: str, alpn: str, pem: str | None) -> ssl.SSLSocket:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols([alpn])
        if pem:
            context.load_cert_chain(pem)
        return context.wrap_socket(socket.create_connection(("127.0.0.1", self.port), TIMEOUT), server_hostname=host)

    def h1(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        lines = [f"{'POST' if length else 'GET'} {target} HTTP/1.1", f"Host: {host}", f"Content-Length: {length}",
                 *(f"{name}: {value}" for name, value in headers), "", "x" * length]
        with self.connect(host, "http/1.1", pem) as sock, http.client.HTTPResponse(sock) as response:
            sock.sendall("\r\n".join(lines).encode())
            response.begin()
            return response.status, joined(response.headers), response.read()

    def h2(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        peer = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="utf-8"))
        peer.initiate_connection()
        peer.send_headers(1, [(":method", "POST" if length else "GET"), (":scheme", "https"), (":authority", host),
                              (":path", target), ("content-length", str(length)), *headers])
        peer.send_data(1, b"x" * length, end_stream=True)
        fields, body = {}, b""
        with self.connect(host, "h2", pem) as sock:
            sock.sendall(peer.data_to_send())
            while data := sock.recv(9):
                for event in peer.receive_data(data):
                    if isinstance(event, h2.events.ResponseReceived):
                        fields = dict(event.headers)
                    elif isinstance(event, h2.events.DataReceived):
                        body += event.data
                    elif isinstance(event, h2.events.StreamEnded):
                        return fields[":status"], fields, body
        raise ConnectionError("the connection ended before the response")

    def h3(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        client = h3_lab.Http3(self.program, "127.0.0.1", self.port, host, pem)

        def poll_until(condition: Any) -> None:
            while not condition():
                assert not client.eof and select.select([client.sock], [], [], TIMEOUT)[0], "no response"
                client.poll()

        with contextlib.closing(client):
            poll_until(lambda: client.ready)
            response = client.request(target, length, [(name.lower(), value) for name, value in headers])
            if length:
                client.upload(length, last=True)
            poll_until(lambda: response.ended)
        return response.status, response.headers, bytes(response.body)


class Echo(Handler):
    """Responds with the request as JSON. /admin/hold never responds."""

    def serve(self) -> None:
        if self.path == "/admin/hold":
            self.server.holding.set()
            self.server.release.wait()
        # self.path lacks repeated leading slashes.
        self.respond(200, json.dumps({**joined(self.headers), "target": self.requestline.split()[1]}).encode())


class Policy(Handler):
    """An auth service that compares the path as it gets it. Only alice may enter /admin and /private."""

    def serve(self) -> None:
        uri, is_alice = self.headers["X-Forwarded-Uri"], self.headers["Authorization"] == "Bearer alice"
        self.server.asked.append({**joined(self.headers), "uri": uri})
        if is_alice:
            self.respond(200, b"", "Remote-User: alice", "Authorization: Bearer verified")
        else:
            self.respond(401 if uri.startswith(("/admin", "/private")) else 200)


@contextlib.contextmanager
def serving(handler: type) -> Iterator[Any]:
    with ThreadedServer(("127.0.0.1", 0), handler, asked=[], holding=threading.Event(),
                        release=threading.Event()) as server:
        try:
            yield server
        finally:
            server.release.set()


def is_listening(port: int) -> bool:
    with socket.socket() as sock:
        return sock.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def program(folder: Path, port: int, *command: str) -> Iterator[None]:
    """Runs a server until the block ends, or skips the test if it is not installed."""
    if not shutil.which(command[0]):
        pytest.skip(f"needs {command[0]}")
    path = folder / f"{command[0]}.log"
    with open(path, "w") as log, subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as process:
        try:
            wait_until(lambda: process.poll() is not None or is_listening(port), 60, command[0])
            assert process.poll() is None, path.read_text()
            yield
        finally:
            process.terminate()
