"""The clients of the fault test, which send requests and keep mirrored connections."""

import collections
import contextlib
import itertools
import math
import os
import socket
import threading
import time

from harness.faults.bounds import LATE_S
from harness.faults.hosts import DATABASE_PORT, SITE
from harness.faults.observer import clock_time
from harness.lab import SLOW, inside
from harness.labs.cluster.forward_lab import CLIENT, Connection
from harness.labs.cluster.mirror_lab import reset
from harness.peers.checked_stream import PATTERN, PERIOD

PAUSE_S = 0.15
GIVE_UP_S = LATE_S + 1.5
STREAK = 3  # successes of each visitor in a row

Result = collections.namedtuple("Result", "started ended vip visitor error was_abandoned")


class Visitor(threading.Thread):
    """Starts requests to one VIP at a fixed rate, so that a request that hangs does not hide the length of an outage.

    Every other request on an open connection is a POST. While that connection is busy, the visitor opens another.
    """

    def __init__(self, requests, vip, version, keeps_open):
        super().__init__(daemon=True)
        self.requests, self.vip, self.version, self.keeps_open = requests, vip, version, keeps_open
        self.idle, self.under_way, self.recent = [], set(), collections.deque(maxlen=100)
        self.start()

    def __str__(self):
        return f"HTTP/{self.version} to {self.vip} on {'an open' if self.keeps_open else 'a new'} connection"

    def ask(self, connection, body):
        """Returns the error, or None."""
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(
                connection or Connection(self.requests.rig, SITE, self.version, self.vip, timeout=GIVE_UP_S))
            reply = connection.ask("/", SITE, body)
            if not reply.seen:
                return f"status {reply.status}" + (" of a POST" if body else "")
            if reply.sent["x-forwarded-for"] != CLIENT:
                self.requests.rig.violations.append(f"the application saw {reply.sent} of {self}")
            if self.keeps_open and not connection.is_retired and not self.requests.is_done.is_set():
                self.idle.append(connection)
                stack.pop_all()
        return None

    def request(self, started, connection, body):
        try:
            error = self.ask(connection, body)
        except Exception as exception:
            error = repr(exception)[:200]
        ended = time.monotonic()
        result = Result(started, ended, self.vip, str(self), error, bool(error) and ended - started >= GIVE_UP_S)
        self.requests.results.append(result)
        self.recent.append(result)
        self.under_way.remove(started)

    def run(self):
        for count in itertools.count():
            is_done = self.requests.is_done.wait(PAUSE_S)
            while len(self.idle) > (0 if is_done else 1):
                self.idle.pop(0).__exit__()
            if is_done:
                return
            self.under_way.add(started := time.monotonic())
            body = b"x" * 3000 if self.keeps_open and count % 2 else None
            threading.Thread(target=self.request, args=(started, self.idle.pop() if self.idle else None, body),
                             daemon=True).start()

    def has_streak(self, since):
        """Tells whether all earlier requests have ended, and the latest ones have succeeded."""
        if min(self.under_way.copy(), default=since) < since:
            return False
        latest = sorted(result for result in self.recent.copy() if result.started >= since)[-STREAK:]
        return len(latest) == STREAK and not any(result.error for result in latest)


class Requests:
    """Four visitors, and the results that have not been judged yet."""

    def __init__(self, rig):
        self.rig, self.results, self.is_done = rig, [], threading.Event()
        first, second = rig.vips
        self.visitors = [Visitor(self, *kind) for kind in
                         [(first, 1, False), (second, 2, False), (first, 2, True), (second, 1, True)]]

    def take_results(self):
        return sorted(self.results.pop(0) for _ in range(len(self.results)))

    def close(self):
        self.is_done.set()
        for visitor in self.visitors:
            visitor.join()


class Flow:
    """One direction of a connection. The receiver checks every byte."""

    def __init__(self, source, sink):
        self.source, self.sink, self.sent, self.received = source, sink, 0, 0

    def advance(self, limit):
        """Sends up to `limit` bytes in all, in segments of full size, and receives what has arrived."""
        with contextlib.suppress(BlockingIOError):
            if size := min(3000, limit - self.sent):
                self.sent += self.source.send(PATTERN[self.sent % PERIOD:self.sent % PERIOD + size])
        with contextlib.suppress(BlockingIOError):
            assert (data := self.sink.recv(1 << 18)), f"the stream ended after {self.received} bytes"
            assert PATTERN.startswith(data, self.received % PERIOD), f"wrong byte after {self.received}"
            self.received += len(data)


class Session(threading.Thread):
    """A mirrored TCP connection. A busy one always carries data in both directions, and an idle one on request."""

    def __init__(self, rig, vip, is_busy):
        super().__init__(daemon=True)
        self.vip, self.is_busy, self.error, self.done, self.goal = vip, is_busy, None, threading.Event(), 0
        self.may_be_reset = False
        with contextlib.ExitStack() as stack:
            with inside(rig.machine("client")):
                client = stack.enter_context(socket.create_connection((vip, DATABASE_PORT), 10 * SLOW))
            client.sendall(greeting := os.urandom(8))
            while stack.enter_context(server := rig.database.accept()[0]).recv(8) != greeting:
                server.close()  # of an attempt that a stall has interrupted
            stack.pop_all()
        client.setblocking(False)
        server.setblocking(False)
        self.client, self.flows = "%s:%d" % client.getsockname(), [Flow(client, server), Flow(server, client)]
        self.request_exchange()
        self.start()

    def __str__(self):
        return f"the {'busy' if self.is_busy else 'idle'} connection from {self.client} to {self.vip}"

    def run(self):
        try:
            while not self.done.wait(PAUSE_S):
                for flow in self.flows:
                    flow.advance(math.inf if self.is_busy else self.goal)
        except (OSError, AssertionError) as error:
            self.error = f"{error} at {clock_time(time.monotonic())}"

    def request_exchange(self):
        self.goal = max(flow.sent for flow in self.flows) + 3000

    def has_exchanged(self):
        return all(flow.received >= self.goal for flow in self.flows)

    def close(self):
        self.done.set()
        self.join()
        for flow in self.flows:
            reset(flow.source)
