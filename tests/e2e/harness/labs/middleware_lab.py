"""An application, an auth service and a client for the middleware tests."""

import contextlib
import http.client
import http.server
import ssl
import threading
from email.message import Message
from pathlib import Path
from typing import Any

from harness import actors
from harness.lab import BALANCER, SLOW, workers
from harness.peers.threaded_server import ThreadedServer

APP, AUTH, AUTH_TLS = 9000, 9091, 9092
LARGE = b"0123456789" * 30000
BROKEN = {
    "closed": b"",
    "garbage": b"SSH-2.0-OpenSSH\r\n\r\n",
    "truncated": b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc",
    "interim": b"HTTP/1.1 103 Early Hints\r\n\r\n",
    "upgrade": b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
    "oversized": b"HTTP/1.1 200 OK\r\n\r\n" + LARGE * 4,
}


def joined(headers: Message) -> dict[str, str]:
    return {name.lower(): ",".join(headers.get_all(name)) for name in headers}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: Any) -> None:
        pass

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            super().handle()

    def respond(self, status: int, body: bytes = b"", *headers: str) -> None:
        head = "\r\n".join([f"HTTP/1.1 {status} X", *headers, f"Content-Length: {len(body)}", "", ""])
        self.wfile.write(head.encode() + (b"" if self.command == "HEAD" else body))

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.last = {**joined(self.headers), "method": self.command, "target": self.path,
                            "body": body.decode(), "port": self.client_address[1]}
        self.serve()

    do_POST = do_HEAD = do_OPTIONS = do_GET


class EchoHandler(Handler):
    def serve(self) -> None:
        if self.path.startswith("/status/"):
            self.respond(int(self.path[8:11]), b"original", "Retry-After: 7", "X-Debug: trace")
        elif self.path.startswith("/page/"):
            self.respond(200, self.path.encode(), "Content-Type: text/x-page")
        else:
            self.respond(200, b"app", "Set-Cookie: app=1")


class AuthService(Handler):
    """The Cookie header selects the response."""

    def serve(self) -> None:
        session = self.headers.get("Cookie", "").removeprefix("session=")
        if session == "held":
            self.server.release.wait(60 * SLOW)
        if session in ("alice", "bob", "held"):
            self.respond(200, b"OK", f"Remote-User: {session}", "Remote-Groups: dev", "Remote-Groups: ops",
                         "X-Private: 1", "Set-Cookie: session=renewed", "Set-Cookie: other=1")
        elif session in BROKEN:
            self.close_connection = True
            self.wfile.write(BROKEN[session])
        elif session == "chunked":
            self.wfile.write(BROKEN["interim"] + b"HTTP/1.1 403 X\r\nTransfer-Encoding: chunked\r\n\r\n"
                             b"%x\r\n%s\r\n0\r\n\r\n" % (len(LARGE), LARGE))
        elif session:
            self.respond(int(session), b"verdict", "WWW-Authenticate: Bearer")
        else:
            self.respond(302, b"log in", "Location: https://auth.example/", "Set-Cookie: a=1", "Set-Cookie: b=2")


class LoopbackServer(ThreadedServer):
    """Listens on the balancer's loopback interface. `last` describes the latest request."""

    def __init__(self, site: actors.Site, port: int, handler: type, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", port), handler, tls, site.machine("balancer"), last={},
                         release=threading.Event())
        site.others.append(self)

    def end(self) -> None:
        self.release.set()
        super().end()


class Balancer(actors.Balancer):
    def write_conf(self, folder: Path, text: str) -> None:
        self.conf.write_text(f"""workers = {workers(1)}; state_dir = "{folder}/state";
            status = {{ socket = "{self.socket}"; }};
            log = {{ access = "{folder}/access.log"; format = "json"; }}; limits = {{ graceful_stop = "5s"; }};
            dns = {{ nameservers = ["127.0.0.1:5353"]; }};
            {text}""")


class Site(actors.Site):
    def start(self, text: str) -> None:
        self.app, self.auth = LoopbackServer(self, APP, EchoHandler), LoopbackServer(self, AUTH, AuthService)
        self.balancer = Balancer(self, text=text)

    def request(self, host: str, line: str = "GET /", headers: dict[str, str] | None = None, body: str | None = None,
                port: int = 80) -> dict[str, Any]:
        """Returns the response, and under "app.*" and "auth.*" what those servers received."""
        self.app.last, self.auth.last = {}, {}
        with contextlib.closing(http.client.HTTPConnection(BALANCER, port, timeout=20 * SLOW)) as client:
            client.request(*line.split(), body, {"Host": host, **(headers or {})})
            response = client.getresponse()
            result = {**joined(response.headers), "status": response.status, "body": response.read().decode()}
        for name, server in ("app", self.app), ("auth", self.auth):
            result |= {f"{name}.{key}": value for key, value in server.last.items()}
        return result


def check(result: dict[str, Any], expected: dict[str, Any]) -> None:
    """None stands for an absent key."""
    actual = {key: result.get(key) for key in expected}
    assert actual == expected, f"got {actual}, expected {expected}"
