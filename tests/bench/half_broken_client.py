"""The loads on half-broken servers. Usage: half_broken_client.py LOAD ADDRESS PORT SEED SIGNAL PID...

After the warm-up, the client starts the fault by sending the signal. It prints one line of JSON per request.
"""

import asyncio
import json
import os
import random
import re
import socket
import ssl
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from half_broken_server import STATIC_FILE

HOST, SOURCES = "app.test", "100.64.0.0/16"
POST_SHARE, PAGES = 0.2, 10


@dataclass
class Request:
    due_s: float  # from the start of the fault
    source: str
    method: str
    path: str
    late_s: float = 0
    took_s: float = 0
    outcome: str = ""  # the status, or the name of an error
    copy: int = 0  # the process of the server that responded

    def encode(self, cookie: str) -> bytes:
        """The body of a POST identifies it."""
        body = repr(self.due_s) if self.method == "POST" else ""
        length = f"Content-Length: {len(body)}\r\n" if body else ""
        cookie = f"Cookie: {cookie}\r\n" if cookie else ""
        return f"{self.method} {self.path} HTTP/1.1\r\nHost: {HOST}\r\n{cookie}{length}\r\n{body}".encode()


@dataclass(frozen=True)
class Load:
    schedule: Callable[["Load", random.Random], Iterator[Request]]
    clients: int
    requests_per_s: int
    warm_up_s: int
    fault_s: int
    patience_s: int


def crowd(load: Load, dice: random.Random) -> Iterator[Request]:
    """Clients request pages at random times."""
    due_s = float(-load.warm_up_s)
    while (due_s := due_s + dice.expovariate(load.requests_per_s)) < load.fault_s:
        yield Request(due_s, f"100.64.{dice.randrange(load.clients)}.50",
                      "POST" if dice.random() < POST_SHARE else "GET", f"/page/{dice.randrange(PAGES)}")


def visitors(load: Load, dice: random.Random) -> Iterator[Request]:
    """Clients take turns at a steady rate, and one of them gets the static file in each round.

    That one is drawn at random, or round robin would send every request for the file to the same server.
    """
    for first in range(-load.warm_up_s * load.requests_per_s, load.fault_s * load.requests_per_s, load.clients):
        static = dice.randrange(load.clients)
        for client in range(load.clients):
            page = dice.randrange(PAGES)
            path = STATIC_FILE if client == static else f"/page/{page}" if page else "/"
            yield Request((first + client + 0.5) / load.requests_per_s, f"100.64.{client}.50",
                          "POST" if path.startswith("/page") and dice.random() < POST_SHARE else "GET", path)


LOADS = {"crowd": Load(crowd, clients=250, requests_per_s=100, warm_up_s=5, fault_s=30, patience_s=5),
         "visitors": Load(visitors, clients=4, requests_per_s=12, warm_up_s=15, fault_s=45, patience_s=10)}


class Tls:
    """Resumes one TLS 1.2 session. Full handshakes would take most of the benchmark's CPU time."""

    def __init__(self, address: tuple[str, int], patience_s: int) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        self.context.maximum_version = ssl.TLSVersion.TLSv1_2
        with self.context.wrap_socket(socket.create_connection(address, patience_s), server_hostname=HOST) as first:
            self.session = first.session

    def wrap(self, plain: socket.socket) -> ssl.SSLSocket:
        return self.context.wrap_socket(plain, server_hostname=HOST, session=self.session,
                                        do_handshake_on_connect=False)


@dataclass(frozen=True)
class Run:
    address: tuple[str, int]
    tls: Tls | None
    fault_at: float
    patience_s: int
    cookies: dict[str, str]  # by client address


class Exchange:
    """One request on a new connection. It uses the socket directly, because asyncio's streams cost much more CPU."""

    def __init__(self, request: Request, run: Run) -> None:
        self.loop, self.request, self.began = asyncio.get_running_loop(), request, time.monotonic()
        request.late_s = round(self.began - run.fault_at - request.due_s, 4)
        self.unsent, self.received = request.encode(run.cookies.get(request.source, "")), b""
        self.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.bind((request.source, 0))
        self.socket.connect_ex(run.address)
        self.fd, self.tls, self.cookies = self.socket.fileno(), run.tls, run.cookies
        self.timer = self.loop.call_later(run.patience_s, self.finish, "timeout")
        self.loop.add_writer(self.fd, self.on_connected)

    def on_connected(self) -> None:
        self.loop.remove_writer(self.fd)
        if error := self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self.finish(os.strerror(error))
            return
        if self.tls:
            self.socket = self.tls.wrap(self.socket)
        self.loop.add_reader(self.fd, self.advance)
        self.advance()

    def advance(self) -> None:
        try:
            if self.unsent:
                self.socket.sendall(self.unsent)
                self.unsent = b""
            while data := self.socket.recv(4096):
                self.received += data
                status = self.received[9:12].decode()
                if self.received.endswith(b"\r\n\r\nhello") or (len(status) == 3 and status != "200"):
                    self.finish(status)
                    return
            self.finish("closed")
        except (BlockingIOError, ssl.SSLWantReadError):
            pass
        except OSError as error:
            self.finish(type(error).__name__)

    def finish(self, outcome: str) -> None:
        self.request.outcome, self.request.took_s = outcome, round(time.monotonic() - self.began, 4)
        if copy := re.search(rb"(?i)\nx-copy: (\d+)", self.received):
            self.request.copy = int(copy[1])
        if cookie := re.search(rb"(?i)\nset-cookie: ([^;\r]+)", self.received):
            self.cookies[self.request.source] = cookie[1].decode()
        self.timer.cancel()
        self.loop.remove_writer(self.fd)
        self.loop.remove_reader(self.fd)
        self.socket.close()


async def send(load: Load, address: str, port: int, seed: int, signal: int, *pids: int) -> None:
    tls = Tls((address, port), load.patience_s) if port == 443 else None
    loop, requests = asyncio.get_running_loop(), list(load.schedule(load, random.Random(seed)))
    run = Run((address, port), tls, loop.time() + load.warm_up_s, load.patience_s, {})
    for pid in pids:
        loop.call_at(run.fault_at, os.kill, pid, signal)
    for request in requests:
        loop.call_at(run.fault_at + request.due_s, Exchange, request, run)
    await asyncio.sleep(load.warm_up_s + load.fault_s)
    while not all(request.outcome for request in requests):
        await asyncio.sleep(0.1)
    for request in requests:
        print(json.dumps(vars(request)))


if __name__ == "__main__":
    asyncio.run(send(LOADS[sys.argv[1]], sys.argv[2], *map(int, sys.argv[3:])))
