"""The application of half_broken.py and half_broken_pair.py. Usage: half_broken_server.py PORT FAULT

SIGUSR1 starts the fault. The server prints "ready", and then the body of each POST as it arrives. A response names
the server's process in X-Copy.
"""

import asyncio
import collections
import os
import re
import signal
import sys

WORKERS, WORK_S = 8, 0.05
BROKEN_PAGE = "/page/0"
CHECKED_PAGES = ("/", "/health")
STATIC_FILE = "/logo.png"
OK, ERROR, UNAVAILABLE = b"200 OK", b"500 Internal Server Error", b"503 Service Unavailable"
# The workers, the time per page and the status, under the faults that change them
WORK = {"slow": (WORKERS, 20 * WORK_S, OK), "weak": (1, 10 * WORK_S / WORKERS, OK), "in-turn": (1, 4, OK),
        "db-refuses": (WORKERS, 0.3, UNAVAILABLE), "db-silent": (WORKERS, 30, ERROR)}
BACKLOG = 4096  # holds all connections of a run, so that a stopped server keeps passing a TCP check
LAST_READ_S = 1


class Application:
    """Workers take requests first in, first out, and do not notice that a client has left.

    The static file needs no worker, as if a web server stood in front of them.
    """

    def __init__(self) -> None:
        self.fault, self.busy = "", 0
        self.workers, self.work_s, self.status = WORKERS, WORK_S, OK
        self.queue: collections.deque[Connection] = collections.deque()

    def start_fault(self, fault: str) -> None:
        self.fault = fault
        if fault in WORK:
            self.workers, self.work_s, self.status = WORK[fault]

    def handle(self, connection: "Connection", path: str) -> None:
        fault = self.fault if path in CHECKED_PAGES else self.fault.removesuffix("-hidden")
        if path == STATIC_FILE:
            connection.respond(OK)
        elif fault == "500" or (fault == "page" and path == BROKEN_PAGE):
            connection.respond(ERROR)
        elif fault not in ("hang", "pages-hang"):
            self.queue.append(connection)
            self.start_work()

    def start_work(self) -> None:
        if self.queue and self.busy < self.workers:
            self.busy += 1
            asyncio.get_running_loop().call_later(self.work_s, self.finish_work, self.queue.popleft(), self.status)

    def finish_work(self, connection: "Connection", status: bytes) -> None:
        self.busy -= 1
        connection.respond(status)
        self.start_work()


class Connection(asyncio.Protocol):
    """HTTP/1 with keep-alive, without pipelining or chunked requests."""

    def __init__(self, application: Application) -> None:
        self.application, self.received, self.head = application, b"", b""

    def connection_made(self, transport) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.received += data
        head, separator, body = self.received.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
        if not separator or (length and len(body) < int(length[1])):
            return
        self.received, self.head = b"", head
        if head.startswith(b"POST "):
            print("POST", body.decode())
        self.application.handle(self, head.split(maxsplit=2)[1].decode())

    def respond(self, status: bytes) -> None:
        if self.transport.is_closing():
            return
        is_last = bool(re.search(rb"(?i) HTTP/1\.0|\nconnection: *close", self.head))
        self.transport.write(b"HTTP/1.1 %b\r\nContent-Length: 5\r\nX-Copy: %d\r\n%b\r\n%b" % (
            status, os.getpid(), b"Connection: close\r\n" * is_last,
            b"" if self.head.startswith(b"HEAD ") else b"hello"))
        if is_last:
            self.transport.close()


async def serve(port: int, fault: str) -> None:
    loop, application, terminated = asyncio.get_running_loop(), Application(), asyncio.Event()
    loop.add_signal_handler(signal.SIGUSR1, application.start_fault, fault)
    loop.add_signal_handler(signal.SIGTERM, terminated.set)
    await loop.create_server(lambda: Connection(application), "127.0.0.1", port, backlog=BACKLOG)
    print("ready", flush=True)
    await terminated.wait()
    # A server that was stopped still has POSTs in its sockets. Reading them takes several loop iterations.
    for _ in range(20):
        await asyncio.sleep(LAST_READ_S / 20)


if __name__ == "__main__":
    asyncio.run(serve(int(sys.argv[1]), sys.argv[2]))
