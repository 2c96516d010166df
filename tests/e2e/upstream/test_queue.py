"""Servers that hold so much and no more: who waits, who is refused, and what is told of it."""

import socket
import subprocess
import threading
import time

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.http1_lab import LISTENER, start, url
from harness.labs.http2_lab import start as start_tls  # a fixture
from harness.peers import frames
from harness.peers.frames import Client, frame, request

FULL = '{ name = "aegis-01"; address = "10.10.10.103:80"; max_connections = 1; }'
QUEUE = 'queue = { length = 2; timeout = "1h"; };'


class Slow:
    """A server that answers when it is told to."""

    def __init__(self, site):
        self.gate, self.paths = threading.Semaphore(0), []
        site.start_recorder(port=80, serve=self.serve)

    def serve(self, s):
        with s, s.makefile("rb") as f:
            while line := f.readline():
                if b"User-Agent: aegislb-outlier-detection" in list(iter(lambda: f.readline().strip(), b"")):
                    s.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
                    return
                self.paths.append(line.split()[1].decode())
                self.gate.acquire(timeout=30 * SLOW)
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok\n")

    def wait(self, number):
        wait_until(lambda: len(self.paths) == number, what=f"{number} requests at the server")


class Curl:
    """One request in the background."""

    def __init__(self, path, *arguments):
        self.popen = subprocess.Popen(["curl", "-s", "-m", "60", "-o", "/dev/null", "-w", "%{http_code}", *arguments, url(path)],
                                      stdout=subprocess.PIPE, text=True)

    def status(self):
        return self.popen.communicate(timeout=60 * SLOW)[0]

    def kill(self):
        self.popen.kill()
        self.popen.communicate()


@pytest.fixture
def slow(site):
    return Slow(site)


def wait_queue(balancer, number):
    wait_until(lambda: balancer.stat("BACKEND", "qcur") == str(number), what=f"{number} in the queue")


def test_queue_is_bounded_in_order_and_told_of(site, slow):
    balancer = start(site, servers=FULL, backend=QUEUE)
    clients = [Curl("/1")]
    slow.wait(1)
    for number in (2, 3):
        clients.append(Curl(f"/{number}"))
        wait_queue(balancer, number - 1)
    head = site.curl("-i", url("/4"))
    assert head.startswith("HTTP/1.1 503 ") and "\nRetry-After: " in head
    wait_until(lambda: any("status=503" in line and "cause=queue_full" in line for line in balancer.access_log()), what="a record")
    wait_until(lambda: balancer.stat("BACKEND", "qmax") == "2", what="qmax")
    for _ in clients:
        slow.gate.release()
    assert [client.status() for client in clients] == ["200"] * 3
    wait_queue(balancer, 0)
    wait_until(lambda: int(balancer.stat("BACKEND", "qtime")) > 0, what="qtime")
    metrics = site.curl("-H", "Host: status.example", url("/metrics"))
    assert 'aegislb_backend_queue_full_total{backend="aegis"} 1' in metrics
    assert 'aegislb_backend_queue_seconds_count{backend="aegis"} 2' in metrics
    assert slow.paths[0] == "/1" and sorted(slow.paths) == ["/1", "/2", "/3"]


def test_who_failed_at_a_server_tries_it_again_while_the_others_are_full(site, slow):
    """Or it would wait for the full one alone, and all who come after it behind it."""
    def answer(s):
        with s:
            s.recv(10000)
            s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    balancer = start(site, workers=1, backend=QUEUE, servers=f'{FULL}, {{ name = "aegis-02"; address = "10.10.10.103:81"; }}')
    first = Curl("/1")
    slow.wait(1)
    second = Curl("/2")
    wait_queue(balancer, 1)
    site.start_recorder(port=81, serve=answer)
    assert second.status() == "200"
    slow.gate.release()
    assert first.status() == "200"


def test_tcp_and_http_clients_share_one_arrival_order(site, slow):
    tcp = ', { name = "tcp"; mode = "tcp"; bind = ["*:7000"]; default_backend = "aegis"; }'
    balancer = start(site, workers=1, servers=FULL, backend=QUEUE, listeners=LISTENER + tcp)
    clients = [Curl("/1")]
    slow.wait(1)
    clients.append(Curl("/2"))
    wait_queue(balancer, 1)
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        s.sendall(b"GET /3 HTTP/1.1\r\n\r\n")
        wait_queue(balancer, 2)
        slow.gate.release(3)
        assert s.recv(100).startswith(b"HTTP/1.1 200 ")
    assert slow.paths == ["/1", "/2", "/3"]
    assert [client.status() for client in clients] == ["200"] * 2


@pytest.mark.many_workers
def test_who_waits_too_long_gets_503(site, slow):
    balancer = start(site, servers=FULL, backend='queue = { timeout = "200ms"; };')
    first = Curl("/1")
    slow.wait(1)
    assert Curl("/2").status() == "503"
    wait_until(lambda: any("cause=servers_full" in line for line in balancer.access_log()), what="a record")
    slow.gate.release()
    assert first.status() == "200"


@pytest.mark.many_workers
def test_client_that_goes_away_leaves_the_queue(site, slow):
    balancer = start(site, servers=FULL, backend=QUEUE)
    first = Curl("/1")
    slow.wait(1)
    gone = [Curl("/gone"), Curl("/gone")]
    wait_queue(balancer, 2)
    for client in gone:
        client.kill()
    wait_queue(balancer, 0)
    last = Curl("/last")
    wait_queue(balancer, 1)
    slow.gate.release()
    slow.gate.release()
    assert (first.status(), last.status()) == ("200", "200")
    assert slow.paths == ["/1", "/last"]


def test_stream_that_is_reset_leaves_the_queue(site, slow, start_tls):
    balancer = start_tls(servers=FULL, backend=QUEUE)
    with Client(site) as c:
        for stream in (1, 3):
            c.send(frame(frames.HEADERS, 5, stream, request()))
        slow.wait(1)
        wait_queue(balancer, 1)
        c.send(frame(frames.RST_STREAM, 0, 3, b"\0\0\0\x08"))
        wait_queue(balancer, 0)
        slow.gate.release()
    assert len(slow.paths) == 1


def test_workers_take_turns_at_a_full_server(site, slow):
    """Else who frees a place fills it again, and the clients of other workers wait until they are refused."""
    start(site, FULL, backend='queue = { length = 10; timeout = "4s"; };')
    clients = [Curl("/", *["-o", "/dev/null", url("/")] * 60) for _ in range(8)]
    while any(client.popen.poll() is None for client in clients):
        slow.gate.release()
        time.sleep(0.02)  # the pace of the server
    assert {client.status() for client in clients} == {"200" * 61}
