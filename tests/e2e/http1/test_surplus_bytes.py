"""Bytes that a server sends beyond its Content-Length reach no client."""

import random

import pytest

from harness.labs import tls_lab
from harness.labs.http1_lab import ONE

certificates = tls_lab.certificates  # a fixture
LISTENER = """, {{ name = "websecure"; mode = "http"; bind = ["*:8443"]; tls = {{ certificates = ["{folder}"]; }};
                   routes = ( {{ backend = "aegis"; }} ); }}"""


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
@pytest.mark.parametrize("surplus", [b"", b"H", b"HTTP/1.1 418 Teapot\r\nContent-Length: 0\r\n\r\n"],
                         ids=["none", "byte", "response"])
def test_body_ends_at_its_length(site, certificates, version, surplus):
    bodies = [random.Random(size).randbytes(size) for size in (100, 10_000, 30_000, 50_000, 200_000)]
    connections = []

    def serve(s):
        connections.append(s)
        with s:
            while request := s.recv(65536):
                body = bodies[int(request.split()[1][1:])]
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body + surplus)

    site.start_recorder(port=80, serve=serve)
    site.start_balancer(listeners=LISTENER.format(folder=certificates.folder), proxy_protocol="off",
                        health='type = "none";', servers=ONE)
    statuses = site.curl("-k", version, "--connect-to", "::10.10.10.10:", "-w", "%{http_code} ", "-o",
                         str(site.folder / "body-#1"), f"https://one.example:{tls_lab.PORT}/[0-{len(bodies) - 1}]")
    assert statuses.split() == ["200"] * len(bodies)
    assert [(site.folder / f"body-{i}").read_bytes() for i in range(len(bodies))] == bodies
    assert len(connections) == (len(bodies) if surplus else 1)
