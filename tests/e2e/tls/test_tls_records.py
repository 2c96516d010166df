"""How responses are divided into TLS records. A client can use no part of a record before it has all of it."""

import contextlib
import gzip
import socket
import ssl

import h2.connection
import pytest

from harness.lab import BALANCER, SLOW
from harness.labs import tls_lab
from harness.labs.http1_lab import ONE
from harness.wire import read_exactly

certificates = tls_lab.certificates  # a fixture
LISTENER = """, {{ name = "websecure"; mode = "http"; bind = ["*:8443"]; tls = {{ certificates = ["{folder}"]; }};
                   routes = ( {{ backend = "aegis"; compress = true; }} ); }}"""
SEGMENT = 1280 - 40 - 32  # at IPv6's smallest MTU, with timestamps


def start(site, certificates, body):
    head = b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: %d\r\n\r\n" % len(body)

    def serve(s):
        with s:
            while s.recv(65536):
                s.sendall(head + body)

    site.start_recorder(port=80, serve=serve)
    site.start_balancer(listeners=LISTENER.format(folder=certificates.folder), proxy_protocol="off",
                        health='type = "none";', servers=ONE)


def records(site, protocol, request, is_complete):
    """Returns the data of each record that follows the request."""
    context = ssl.create_default_context(cafile=site.authority.pem)
    context.set_alpn_protocols([protocol])
    incoming, outgoing, received = ssl.MemoryBIO(), ssl.MemoryBIO(), []
    tls = context.wrap_bio(incoming, outgoing, server_hostname="one.example")
    with socket.create_connection((BALANCER, tls_lab.PORT), 10 * SLOW) as s:
        def complete(call):
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    return call()
                s.sendall(outgoing.read())
                header = read_exactly(s, 5)
                incoming.write(header + read_exactly(s, int.from_bytes(header[3:], "big")))

        complete(tls.do_handshake)
        tls.write(request)
        while not is_complete(b"".join(received)):
            received.append(complete(lambda: tls.read(65536)))
    return received


def get(protocol, encoding="identity"):
    if protocol != "h2":
        return f"GET / HTTP/1.1\r\nHost: one.example\r\nAccept-Encoding: {encoding}\r\n\r\n".encode()
    client = h2.connection.H2Connection()
    client.initiate_connection()
    client.send_headers(1, {":method": "GET", ":scheme": "https", ":authority": "one.example", ":path": "/"}.items(),
                        end_stream=True)
    return client.data_to_send()


@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
def test_start_of_a_page_is_usable_after_the_first_round_trip(site, certificates, protocol):
    start(site, certificates, b"<html>" + b"x" * 60_000 + b"</html>")
    received = records(site, protocol, get(protocol), lambda data: b"</html>" in data)
    first = next(i for i, record in enumerate(received) if b"<html>" in record)
    assert len(received[first]) + 22 <= SEGMENT
    ends = [sum(len(record) + 22 for record in received[:i + 1]) for i in range(len(received))]
    assert any(8 * SEGMENT <= end <= 10 * SEGMENT for end in ends), ends


def test_short_response_is_one_record(site, certificates):
    start(site, certificates, b"x" * 8000 + b"</html>")
    assert len(records(site, "http/1.1", get("http/1.1"), lambda data: b"</html>" in data)) == 1


def test_short_compressed_response_is_one_record(site, certificates):
    body = b"<p>hello</p>" * 600
    start(site, certificates, body)
    (response,) = records(site, "http/1.1", get("http/1.1", "gzip"), lambda data: data.endswith(b"\r\n0\r\n\r\n"))
    size, _, rest = response.partition(b"\r\n\r\n")[2].partition(b"\r\n")
    assert gzip.decompress(rest[:int(size, 16)]) == body
