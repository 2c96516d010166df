"""The retry budget, and the order and sharing of a queue that stays full."""

import concurrent.futures
import contextlib
import re
import socket
import threading
import time

import pytest

from harness.lab import BALANCER, BALANCER6, SLOW, wait_until
from harness.labs import http1_lab, http2_lab
from harness.peers import frames
from harness.wire import read_all

HTTP, TCP = 8080, 7000
LISTENERS = """,
    { name = "web"; mode = "http"; bind = ["*:8080"]; routes = ( { backend = "aegis"; } ); },
    { name = "tcp"; mode = "tcp"; bind = ["*:7000"]; default_backend = "aegis"; }"""
ONE_SLOT = '{ name = "a"; address = "10.10.10.103:80"; max_connections = 1; }'
BURST_S = 0.6  # a queue that is older is no longer first in, first out

start_tls = http2_lab.start  # a fixture


class Server:
    """Responds with `status`, or closes if that is None. Beyond `permits`, each request waits for the gate."""

    def __init__(self, site, port=80, status=200, permits=10000):
        self.status, self.paths, self.gate = status, [], threading.Semaphore(permits)
        self.recorder = site.start_recorder(port=port, serve=self.serve)

    def serve(self, s):
        with s, contextlib.suppress(OSError):
            request = s.recv(4096)
            if b"aegislb-outlier-detection" in request:  # a test request must not take a client's turn
                s.sendall(b"HTTP/1.0 204 X\r\n\r\n")
            elif request:
                self.paths.append(request.split()[1].decode())
                if self.gate.acquire(timeout=60 * SLOW) and self.status:
                    s.sendall(b"HTTP/1.0 %d X\r\nContent-Length: 0\r\n\r\n" % self.status)

    def wait(self, number):
        wait_until(lambda: len(self.paths) >= number, what=f"{number} requests at the server")

    def step(self):
        """Finishes one request, and returns the path of the next."""
        seen = len(self.paths)
        self.gate.release()
        self.wait(seen + 1)
        return self.paths[seen]


@pytest.fixture
def send():
    with contextlib.ExitStack() as stack:
        def run(path="/", port=HTTP, to=BALANCER, cookie="a=b"):
            s = stack.enter_context(socket.create_connection((to, port), 60 * SLOW))
            s.sendall(f"GET {path} HTTP/1.0\r\nHost: a\r\nCookie: {cookie}\r\n\r\n".encode())
            return s

        yield run


def status(s):
    with s:
        return int(read_all(s).split()[1])


def statuses(send, number):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return set(pool.map(lambda _: status(send()), range(number)))


def start_servers(site, *responses):
    servers = [Server(site, 80 + i, response) for i, response in enumerate(responses)]
    text = ", ".join(f'{{ name = "s{i}"; address = "10.10.10.103:{80 + i}"; }}' for i in range(len(servers)))
    http1_lab.start(site, text, listeners=LISTENERS, backend="retry_on = [503];")
    return servers


def wait_queue(balancer, number):
    wait_until(lambda: balancer.stat("BACKEND", "qcur") == str(number), what=f"{number} in the queue")


@pytest.mark.parametrize("response", [503, None])
@pytest.mark.many_workers
def test_servers_that_all_fail_get_few_retries(site, send, response):
    servers = start_servers(site, *[response] * 4)
    started = time.monotonic()
    assert statuses(send, 300) == {response or 502}
    assert 300 < sum(len(server.paths) for server in servers) <= 375 + time.monotonic() - started


def test_spent_budget_does_not_prevent_the_retry_of_a_connect(site, send):
    servers = start_servers(site, 503, 503, 503)
    assert statuses(send, 40) == {503}
    servers[0].recorder.end()
    clients = [socket.create_connection((BALANCER, HTTP), 60 * SLOW) for _ in range(30)]
    for s in clients:
        s.sendall(b"POST / HTTP/1.0\r\nHost: a\r\n\r\n")
    assert {status(s) for s in clients} == {503}, "a failed connect gives 502"


@pytest.mark.parametrize("healthy", [1, 3])
def test_retries_hide_one_failing_server(site, send, healthy):
    start_servers(site, 503, *[200] * healthy)
    assert statuses(send, 200) == {200}


@pytest.mark.many_workers
def test_retries_hide_a_crash_with_many_requests_in_flight(site, send):
    servers = start_servers(site, None, 200)
    for server in servers:
        server.gate = threading.Semaphore(0)
    clients = [send() for _ in range(100)]
    wait_until(lambda: sum(len(server.paths) for server in servers) >= 100, what="all requests")
    servers[0].gate.release(200)
    servers[1].wait(100)
    servers[1].gate.release(200)
    assert {status(s) for s in clients} == {200}


@pytest.mark.parametrize("port", [HTTP, TCP])
def test_newest_client_is_served_once_clients_give_up(site, send, port):
    server = Server(site, permits=0)
    balancer = http1_lab.start(site, ONE_SLOT, workers=1, listeners=LISTENERS, backend='queue = { timeout = "1h"; };')
    send()
    server.wait(1)
    send("/oldest")
    wait_queue(balancer, 1)
    leaving = [send("/old", port) for _ in range(6)]
    send("/old", port)
    wait_queue(balancer, 8)
    send("/newest", port)
    wait_queue(balancer, 9)
    time.sleep(3 * SLOW)  # the order then changes for half as long
    assert server.step() == "/oldest"
    for s in leaving:
        s.close()
    assert server.step() == "/newest"


@pytest.mark.parametrize("length", ["30", '"off"'], ids=["limited", "unlimited"])
@pytest.mark.parametrize("flood, visitor", [
    ("http1", "http1"), ("tcp", "tcp"), ("http2", "http1"), ("http2", "sticky"),
    ("sticky", "http1"), ("sticky", "sticky")])
def test_one_address_cannot_fill_the_queue_for_others(site, send, start_tls, tmp_path, length, flood, visitor):
    """The visitor uses IPv6. An HTTP/2 or sticky flood has one connection, and so is on one of the workers."""
    server = Server(site, permits=1)
    balancer = start_tls(servers=ONE_SLOT, workers=3,
                         listeners=LISTENERS + http2_lab.LISTENER.format(folder=tmp_path / "certs" / "live"),
                         backend=f'queue = {{ length = {length}; timeout = "1h"; }}; {http1_lab.STICKY}')
    cookie = re.search(rb"sid=[^;]+", read_all(send()))[0]
    send()
    server.wait(2)
    with frames.Client(site) as client:
        head = frames.request(b"GET", b"/", b"one.example", (b"cookie", cookie if flood == "sticky" else b"a=b"))
        for i in range(30):
            if flood in ("http2", "sticky"):
                client.send(frames.frame(frames.HEADERS, 5, 2 * i + 1, head))
            elif flood == "tcp":
                send(port=TCP).shutdown(socket.SHUT_WR)
            else:
                send()
        wait_queue(balancer, 30)
        for _ in range(2):
            s = send("/visitor", TCP if visitor == "tcp" else HTTP, BALANCER6,
                     cookie.decode() if visitor == "sticky" else "a=b")
            if visitor == "tcp":
                s.shutdown(socket.SHUT_WR)
        time.sleep(BURST_S)
        wait_queue(balancer, 30 if length == "30" else 32)
        while server.paths.count("/visitor") < 2:
            assert len(server.paths) < 20
            time.sleep(0.12)  # a request outlasts a worker's turn
            server.step()
