"""Continuous GETs and POSTs over HTTP/1.1, 2 and 3, for the application in recording_app.py.

    with Traffic(lambda version: lab.connect(host, version)) as traffic:
        restart()
        traffic.await_responses()
    traffic.check(folder / "posts")
"""

import collections
import concurrent.futures
import itertools
import random
import ssl
import threading
import time
import types

from harness.lab import wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import Connection

BODY_SIZES = (100, 100, 40_000)  # the last is too large for the proxy's replay buffer


def all_versions():
    return (1, 2, 3) if h3_lab.is_built_in() else (1, 2)


def connector(machine, folder, host, address="127.0.0.1", port=443):
    """Returns `connect` for a proxy outside a ForwardLab. The calling thread must be inside `machine`."""
    contexts = {version: ssl._create_unverified_context() for version in (1, 2)}
    contexts[2].set_alpn_protocols(["h2"])
    program = h3_lab.is_built_in() and h3_lab.compile_client(folder)
    lab = types.SimpleNamespace(contexts=contexts, h3_program=lambda: program,
                                town=types.SimpleNamespace(machine=lambda _: machine))
    return lambda version: Connection(lab, host, version, address, "0.0.0.0", port)


def was_never_sent(client):
    """Tests whether nghttp3 refused to open the stream, because a GOAWAY had just arrived."""
    return client.goaway and client.eof and client.process.wait() == 1


class Request:
    """`outcome` is None while the request runs, and then its status or an exception."""

    def __init__(self, number, version, method, work):
        self.id, self.version, self.method, self.work = str(number), version, method, work
        self.size = random.choice(BODY_SIZES) if method == "POST" else 0
        self.started, self.ended, self.outcome = time.monotonic(), None, None

    def __repr__(self):
        return f"{self.method} {self.id} of {self.size} bytes over HTTP/{self.version}: {self.outcome!r}"


class Traffic:
    """Starts `rate` requests per second without waiting for responses, up to `limit` at a time. Nothing is retried.

    connect(version) returns a forward_lab.Connection. The application spends up to `work` seconds on a request."""

    def __init__(self, connect, versions=None, rate=40, work=0.03, limit=120):
        self.connect, self.rate, self.work, self.limit = connect, rate, work, limit
        self.kinds = list(itertools.product(versions or all_versions(), ("GET", "POST")))
        self.requests, self.idle = [], collections.defaultdict(list)
        self.slots, self.is_done = threading.Semaphore(limit), threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self):
        with concurrent.futures.ThreadPoolExecutor(self.limit) as pool:
            kinds = itertools.cycle(self.kinds)
            while not self.is_done.wait(random.expovariate(self.rate)):
                if self.slots.acquire(blocking=False):
                    self.requests.append(Request(len(self.requests), *next(kinds), random.uniform(0, self.work)))
                    pool.submit(self.send, self.requests[-1])
        for connection, _ in itertools.chain(*self.idle.values()):
            connection.__exit__()

    def take_connection(self, version):
        """Skips a connection that has received GOAWAY, or that the proxy may be about to close as idle."""
        while True:
            try:
                connection, since = self.idle[version].pop()
            except IndexError:
                return self.connect(version)
            if version == 3:
                connection.peer.poll()
                connection.is_retired = connection.peer.goaway
            if time.monotonic() - since < 8 and not connection.is_retired:
                return connection
            connection.__exit__()

    def send(self, request):
        connection = None
        try:
            connection = self.take_connection(request.version)
            length = [("content-length", str(request.size))] if request.size and request.version == 2 else []
            reply = connection.ask(f"/?id={request.id}&work={request.work:.3f}",
                                   body=h3_lab.pattern(request.size) or None, headers=length)
            if not reply.status and request.version == 3 and was_never_sent(connection.peer):
                connection.__exit__()
                return self.send(request)
            assert reply.status, f"no response; GOAWAY: {connection.is_retired}"
            assert reply.status != 200 or reply.content == request.id.encode(), f"wrong body {reply.content[:40]}"
            self.idle[request.version].append((connection, time.monotonic()))
            outcome = reply.status
        except Exception as error:
            outcome = error
            if connection:
                connection.__exit__()
        request.ended, request.outcome = time.monotonic(), outcome
        self.slots.release()

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_done.set()
        self.thread.join()

    def await_responses(self):
        """Waits until a new request of each method and version has succeeded."""
        first = len(self.requests)
        wait_until(lambda: {(r.version, r.method) for r in self.requests[first:] if r.outcome == 200}
                   == set(self.kinds), 60, "responses to all kinds of requests")

    def failures(self):
        return [request for request in self.requests if request.outcome != 200]

    def check(self, *records):
        """Asserts that no request failed, and that these files of the application list each POST once and whole."""
        arrived = collections.Counter(line for path in records for line in path.read_text().splitlines())
        sent = collections.Counter(f"{r.id} {r.size}" for r in self.requests if r.method == "POST")
        assert not arrived - sent, f"repeated or truncated POSTs: {arrived - sent}"
        assert not self.failures(), f"{len(self.failures())} of {len(self.requests)} failed: {self.failures()[:8]}"
        assert sent and arrived == sent, f"lost POSTs: {sent - arrived}"
