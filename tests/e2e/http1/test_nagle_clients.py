"""Clients that use Nagle's algorithm send nothing small until their last bytes are acknowledged.

Linux delays an ACK by at least 40 ms, so an attempt that is faster has not waited for one."""

import select
import socket
import ssl
import subprocess
import time

import pytest

from harness.lab import BALANCER, SLOW, assert_within
from harness.labs import tls_lab
from harness.labs.tls_lab import PORT
from harness.peers.h2peer import Client
from harness.wire import read_exactly

pytestmark = pytest.mark.exclusive
certificates = tls_lab.certificates  # a fixture
HOST = "one.example"
LISTENERS = """, {{ name = "websecure"; mode = "http"; bind = ["*:8443"]; routes = ( {{ backend = "aegis"; }} );
                    tls = {{ certificates = ["{folder}"]; {tls} }}; }},
                 {{ name = "web"; mode = "http"; bind = ["*:8080"]; routes = ( {{ backend = "aegis"; }} ); }}"""
GET, POST = (b"%s / HTTP/1.1\r\nHost: one.example\r\n" % method for method in (b"GET", b"POST"))
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"


def serve(s):
    """Responds when the whole request is there. Each body is the word "end", in any framing."""
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with s:
        request = b""
        while data := s.recv(65536):
            request += data
            if b"100-continue" in data:
                s.sendall(CONTINUE)
            if request.endswith((b"\r\n\r\n" if request.startswith(b"GET") else b"end", b"\r\n0\r\n\r\n")):
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhere")
                request = b""


def start(site, certificates, tls=""):
    site.start_recorder(port=80, serve=serve)
    site.start_balancer(listeners=LISTENERS.format(folder=certificates.folder, tls=tls), proxy_protocol="off",
                        health='type = "none";', servers='{ name = "aegis-01"; address = "10.10.10.103:80"; }')


def assert_no_delayed_ack(attempt):
    """`attempt` returns its seconds. A new connection's first segments are acknowledged at once in any case."""
    seconds = [attempt() for _ in range(30)][20:]
    assert_within(sorted(seconds)[2], 0.035, "seconds of the third fastest request")


def request(s, *pieces):
    began, response = time.monotonic(), b""
    for piece in pieces:
        if piece is CONTINUE:
            assert read_exactly(s, len(CONTINUE)) == CONTINUE
        else:
            s.sendall(piece)
    while not response.endswith(b"here"):
        response += (data := s.recv(65536))
        assert data, response
    return time.monotonic() - began


@pytest.mark.parametrize("version, tls, resumes", [
    (ssl.TLSVersion.TLSv1_3, "", False), (ssl.TLSVersion.TLSv1_3, "", True),
    (ssl.TLSVersion.TLSv1_3, 'session_tickets = "off";', False),
    (ssl.TLSVersion.TLSv1_2, "", False), (ssl.TLSVersion.TLSv1_2, "", True),
], ids=["1.3", "1.3-resumed", "1.3-no-tickets", "1.2", "1.2-resumed"])
def test_first_request_after_the_handshake(site, certificates, version, tls, resumes):
    start(site, certificates, tls)
    context = ssl.create_default_context(cafile=site.authority.pem)
    context.maximum_version = version
    sessions = [None]

    def attempt():
        raw = socket.create_connection((BALANCER, PORT), 10 * SLOW)
        with context.wrap_socket(raw, server_hostname=HOST, session=sessions[-1] if resumes else None) as s:
            seconds = request(s, GET + b"\r\n")
            assert s.session_reused == (resumes and len(sessions) > 1)
            sessions.append(s.session)
            return seconds

    assert_no_delayed_ack(attempt)


@pytest.mark.parametrize("is_secure", [False, True], ids=["plain", "tls"])
@pytest.mark.parametrize("pieces", [
    (POST + b"Content-Length: 3\r\n\r\n", b"end"),
    (POST + b"Content-Length: 3\r\n\r\ne", b"n", b"d"),
    (POST + b"Transfer-Encoding: chunked\r\n\r\n", b"1\r\ne\r\n", b"2\r\nnd\r\n", b"0\r\n\r\n"),
    (POST + b"Content-Length: 3\r\nExpect: 100-continue\r\n\r\n", CONTINUE, b"e", b"nd"),
    (GET, b"Accept: */*\r\n", b"\r\n"),
], ids=["head-and-body", "part-of-the-body", "chunks", "continue", "header-lines"])
def test_request_in_pieces(site, certificates, pieces, is_secure):
    start(site, certificates)
    s = socket.create_connection((BALANCER, PORT if is_secure else 8080), 10 * SLOW)
    with site.authority.trust.wrap_socket(s, server_hostname=HOST) if is_secure else s as s:
        assert_no_delayed_ack(lambda: request(s, *pieces))


@pytest.mark.parametrize("first", ["head", "window update"])
def test_http2_request_in_pieces(site, certificates, first):
    start(site, certificates)

    def attempt():
        began = time.monotonic()
        if first == "head":
            response = client.ask(("content-length", "3"), method="POST", body=b"end")
        else:
            client.h2.increment_flow_control_window(1)
            client.flush()
            response = client.ask()
        assert response.body == b"here"
        return time.monotonic() - began

    with Client(site) as client:
        client.acknowledge = False
        assert_no_delayed_ack(attempt)


def test_php(site, certificates):
    start(site, certificates)
    script = f"""$options = ["ssl" => ["cafile" => "{site.authority.pem}", "peer_name" => "{HOST}"]];
        $s = stream_socket_client("tls://{BALANCER}:{PORT}", context: stream_context_create($options));
        $began = microtime(true);
        fwrite($s, "GET / HTTP/1.1\\r\\nHost: {HOST}\\r\\n\\r\\n");
        echo fgets($s), microtime(true) - $began;"""

    def attempt():
        output = subprocess.check_output(["php", "-n", "-r", script], text=True, timeout=20 * SLOW)
        status, seconds = output.splitlines()
        assert status == "HTTP/1.1 200 OK"
        return float(seconds)

    assert_no_delayed_ack(attempt)


def test_ticket_does_not_wait_for_a_request(site, certificates):
    """wget waits up to 50 ms for a ticket before it sends its request."""
    start(site, certificates)

    def attempt():
        with tls_lab.connect(site) as s:
            began = time.monotonic()
            assert select.select([s], [], [], 10 * SLOW)[0]
            return time.monotonic() - began

    assert_no_delayed_ack(attempt)
