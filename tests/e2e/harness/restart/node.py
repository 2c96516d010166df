"""One balancer whose backend `app` has restart_wait, and its servers. Ordinary checks are an hour apart."""

import contextlib
import http.client
import socket
import threading

from harness.lab import BALANCER, SLOW, wait_until
from harness.peers.threaded_server import CallbackHandler, ThreadedServer

ONE, TWO = ("127.0.0.1", 7001), ("127.0.0.2", 7001)
OFF, TCP = '"off"', '{ interval = "1h"; }'
HTTP = '{ type = "http"; path = "/health"; interval = "1h"; timeout = "20s"; }'
BEGINS, ENDS, EXPIRES = "app has no ready server", "app has a ready server", "app has not recovered within"


class StatusServer(ThreadedServer):
    """Responds with `status`. Its /health blocks while `is_quick` is clear, and /crash closes the connection."""

    def __init__(self, machine, address, status, handler=CallbackHandler):
        self.address_family = (socket.AF_UNIX if isinstance(address, str) else
                               socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
        self.status, self.paths, self.is_quick = status, [], threading.Event()
        self.is_quick.set()
        super().__init__(address, handler, machine=machine)

    def response_to(self, handler, _):
        self.paths.append(handler.path)
        if handler.path == "/crash":
            raise ConnectionAbortedError
        if handler.path == "/health":
            self.is_quick.wait(60)
        return self.status, {}, b""


class Node:
    def __init__(self, site):
        self.site, self.machine, self.lb = site, site.machine("balancer"), None

    def start(self, **settings):
        self.lb = self.site.start_balancer(**self.changes(**settings))

    def reload(self, **settings):
        before = self.count("reloaded, requested")
        self.lb.write_conf(self.lb.folder, **self.changes(**settings))
        self.lb.ask("reload")
        self.wait_count("reloaded, requested", before + 1)

    @staticmethod
    def changes(health=TCP, wait="5m", servers=None, backend="", more=""):
        listed = ", ".join(f'{{ name = "{name}"; address = "{address}"; }}'
                           for name, address in (servers or {"a": "127.0.0.1:7001"}).items())
        return dict(
            listeners=', { name = "web"; mode = "http"; bind = ["*:80"]; routes = ( { backend = "app"; } ); }',
            backend=f'}}, {{ name = "app"; restart_wait = "{wait}"; health = {health}; servers = ({listed}); {backend}',
            health='interval = "1h";', graceful_stop="5m", more=more)

    def application(self, address=ONE, status=200, handler=CallbackHandler):
        self.site.others.append(StatusServer(self.machine, address, status, handler))
        return self.site.others[-1]

    def count(self, text):
        return self.lb.log().count(text)

    def wait_count(self, text, n=1):
        wait_until(lambda: self.count(text) >= n, what=f"{n} times '{text}'")

    def checks(self, server="a"):
        return self.count(f"app/{server}: ")

    def send_and_wait(self, n=1, method="POST"):
        """Sends a request, and returns its client once the nth wait has begun."""
        client = send(method=method)
        self.wait_count(BEGINS, n)
        wait_until(lambda: self.lb.stat("BACKEND", "qcur", "app") == "1", what="the waiting request")
        return client


def send(path="/", method="POST"):
    client = http.client.HTTPConnection(BALANCER, 80, timeout=10 * SLOW)
    client.request(method, path)
    return client


def status_of(client):
    with contextlib.closing(client):
        return client.getresponse().status
