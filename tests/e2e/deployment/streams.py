"""Clients that notice an interruption."""

import contextlib
import socket
import ssl
import threading
import time
import uuid

from deployment.cluster import VIP
from harness.lab import wait_until


def connect(deployment, host="aegisagent.ai"):
    context = ssl.create_default_context(cafile=deployment.root)
    return context.wrap_socket(socket.create_connection((VIP, 443), 10), server_hostname=host)


class Receiver(threading.Thread):
    """Follows the dashboard's event stream and never sends again, so only a FIN or a reset can end its wait."""

    def __init__(self, deployment):
        super().__init__(daemon=True)
        self.deployment, self.id, self.socket = deployment, uuid.uuid4().hex, connect(deployment)
        self.last_event = self.ended = None
        self.longest_pause = 0.0
        self.socket.settimeout(None)
        self.socket.sendall(f"GET /events?{self.id} HTTP/1.1\r\nHost: aegisagent.ai\r\n\r\n".encode())
        self.start()
        wait_until(lambda: self.last_event, 10, "the first event")

    def run(self):
        with contextlib.suppress(OSError), self.socket:
            while self.socket.recv(65536):
                now = time.time()
                self.longest_pause = max(self.longest_pause, now - (self.last_event or now))
                self.last_event = now
        self.ended = time.time()

    def await_events(self, seconds):
        """Waits until events have continued for this long."""
        goal = time.time() + seconds
        wait_until(lambda: self.ended or self.last_event > goal, 30, "further events")
        assert not self.ended, "the event stream has ended"

    def stop(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)

    def server_ended(self):
        for node in self.deployment.nodes:
            with contextlib.suppress(FileNotFoundError, ValueError):
                return float(node.path(f"/run/streams/{self.id}").read_text())

    def waits(self):
        """Returns how long the client and the server waited after the last event until they saw the end."""
        return (wait_until(lambda: self.ended, 10, "the client to see the end") - self.last_event,
                wait_until(self.server_ended, 10, "the server to see the end") - self.last_event)


@contextlib.contextmanager
def requests_never_fail(deployment):
    """Sends requests on new connections during the block."""
    results, done = [], threading.Event()

    def send():
        while not done.wait(0.05):
            results.append(deployment.curl("https://aegisagent.ai/echo"))
    thread = threading.Thread(target=send)
    thread.start()
    try:
        wait_until(lambda: results, what="the first request")
        yield
        sent = len(results)
        wait_until(lambda: len(results) > sent + 1, what="further requests")
    finally:
        done.set()
        thread.join()
    assert [result for result in results if result[0] != 200] == []
