"""An HTTP application that can fail, hang or slow down while its port stays open."""

import contextlib
import http.server
import json
import math
import threading
import time
import urllib.parse

from harness.lab import SLOW

PATIENCE_S = 2 + SLOW  # of a client that gives up on a hung server, but waits for a slow one
STATUSES = dict(errors=500, slow_errors=500, maintenance=503, undeployed=404)


class Mood:
    """The state of one server. `fault` is None, "hang", "slow", "close" or a key of STATUSES, and spares the paths
    and hosts in `spared`.

    On any server, the query `status=N` sets the status, `sleep=S` delays the response, and `stream=S` its body.
    """

    def __init__(self, name, workers=1000):
        self.changed = threading.Condition()
        self.name, self.fault, self.spared = name, None, ()
        self.requests, self.tests = [], []
        self.workers = threading.Semaphore(workers)
        self.handler = type("Handler", (Handler,), dict(mood=self))

    @property
    def fault(self):
        return self._fault

    @fault.setter
    def fault(self, fault):
        with self.changed:
            self._fault = fault
            self.changed.notify_all()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        mood, url = self.mood, urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        if "outlier" in self.headers.get("User-Agent", ""):
            mood.tests.append((self.command, self.path, dict(self.headers)))
        else:
            mood.requests.append((self.command, self.path))
        fault = None if url.path in mood.spared or self.headers["Host"] in mood.spared else mood.fault
        if fault == "hang":
            with mood.changed:
                mood.changed.wait_for(lambda: mood.fault != "hang", 240)
        with mood.workers:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            time.sleep(float(query.get("sleep", dict(slow=1.5, slow_errors=25).get(fault, 0))))
            if fault == "close":
                self.close_connection = True
            else:
                status = STATUSES.get(fault, int(query.get("status", 200)))
                self.respond(status, int(query.get("stream", 0)))

    def respond(self, status, seconds):
        content = json.dumps(dict(node=self.mood.name)).encode() if status == 200 else b"failed"
        self.send_response(status)
        self.send_header("Content-Length", len(content) + 5 * seconds)
        if self.mood.fault == "maintenance":
            self.send_header("Retry-After", 60)
        self.end_headers()
        self.wfile.write(content)
        for _ in range(5 * seconds):
            time.sleep(0.2)
            self.wfile.write(b" ")

    do_GET = do_POST = serve

    def handle_expect_100(self):
        return True  # without 100 Continue, like many small servers

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def traffic(request, gap=0.1, at_once=math.inf):
    """Calls request(number) in a new thread every `gap` seconds, unless `at_once` calls are running. Yields the list
    of results."""
    results, threads, stop = [], [], threading.Event()

    def call(number):
        try:
            results.append(request(number))
        except OSError as error:
            results.append(type(error).__name__)

    def run():
        while not stop.wait(gap):
            if len(threads) - len(results) < at_once:
                threads.append(threading.Thread(target=call, args=(len(threads),), daemon=True))
                threads[-1].start()

    runner = threading.Thread(target=run, daemon=True)
    runner.start()
    try:
        yield results
    finally:
        stop.set()
        runner.join()
    for thread in threads:
        thread.join()
