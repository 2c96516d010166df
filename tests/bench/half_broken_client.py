"""The load of half_broken.py. Usage: half_broken_client.py ADDRESS PORT SEED SIGNAL PID...

After the warm-up, the client starts the fault by sending the signal. It prints one line of JSON per request.
"""

import asyncio
import json
import os
import random
import socket
import ssl
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

HOST, SOURCES = "app.test", "100.64.0.0/16"
REQUESTS_PER_S, POST_SHARE, PAGES, CLIENTS = 100, 0.2, 10, 250
WARM_UP_S, FAULT_S, PATIENCE_S = 5, 30, 5


@dataclass
class Request:
    due_s: float  # from the start of the fault
    source: str
    method: str
    path: str
    late_s: float = 0
    took_s: float = 0
    outcome: str = ""  # the status, or the name of an error

    def encode(self) -> bytes:
        """The body of a POST identifies it."""
        body = repr(self.due_s) if self.method == "POST" else ""
        length = f"Content-Length: {len(body)}\r\n" if body else ""
        return f"{self.method} {self.path} HTTP/1.1\r\nHost: {HOST}\r\n{length}\r\n{body}".encode()


def schedule(seed: int) -> Iterator[Request]:
    dice, due_s = random.Random(seed), float(-WARM_UP_S)
    while (due_s := due_s + dice.expovariate(REQUESTS_PER_S)) < FAULT_S:
        yield Request(due_s, f"100.64.{dice.randrange(CLIENTS)}.50", "POST" if dice.random() < POST_SHARE else "GET",
                      f"/page/{dice.randrange(PAGES)}")


class Tls:
    """Resumes one TLS 1.2 session. Full handshakes would take most of the benchmark's CPU time."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        self.context.maximum_version = ssl.TLSVersion.TLSv1_2
        with self.context.wrap_socket(socket.create_connection(address, PATIENCE_S), server_hostname=HOST) as first:
            self.session = first.session

    def wrap(self, plain: socket.socket) -> ssl.SSLSocket:
        return self.context.wrap_socket(plain, server_hostname=HOST, session=self.session,
                                        do_handshake_on_connect=False)


class Exchange:
    """One request on a new connection. It uses the socket directly, because asyncio's streams cost much more CPU."""

    def __init__(self, request: Request, address: tuple[str, int], tls: Tls | None, fault_at: float) -> None:
        self.loop, self.request, self.began = asyncio.get_running_loop(), request, time.monotonic()
        request.late_s = round(self.began - fault_at - request.due_s, 4)
        self.unsent, self.received = request.encode(), b""
        self.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.bind((request.source, 0))
        self.socket.connect_ex(address)
        self.fd, self.tls = self.socket.fileno(), tls
        self.timer = self.loop.call_later(PATIENCE_S, self.finish, "timeout")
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
        self.timer.cancel()
        self.loop.remove_writer(self.fd)
        self.loop.remove_reader(self.fd)
        self.socket.close()


async def run(address: str, port: int, seed: int, signal: int, *pids: int) -> None:
    tls = Tls((address, port)) if port == 443 else None
    loop, requests = asyncio.get_running_loop(), list(schedule(seed))
    fault_at = loop.time() + WARM_UP_S
    for pid in pids:
        loop.call_at(fault_at, os.kill, pid, signal)
    for request in requests:
        loop.call_at(fault_at + request.due_s, Exchange, request, (address, port), tls, fault_at)
    await asyncio.sleep(WARM_UP_S + FAULT_S)
    while not all(request.outcome for request in requests):
        await asyncio.sleep(0.1)
    for request in requests:
        print(json.dumps(vars(request)))


if __name__ == "__main__":
    asyncio.run(run(sys.argv[1], *map(int, sys.argv[2:])))
