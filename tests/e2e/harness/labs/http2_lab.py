"""An HTTP/2 listener, and fixtures for servers and socket buffer sizes."""

import pathlib

import pytest

from harness.lab import BALANCER, inside
from harness.labs.http1_lab import ONE
from harness.labs.tls_lab import Certificates

LISTENER = """, {{
    name = "websecure"; mode = "http"; bind = ["*:8443"];
    tls = {{ certificates = ["{folder}"]; hsts = "365d"; }};
    timeouts = {{ request = "20s"; idle = "20s"; connect = "5s"; response = "20s"; tunnel = "1h"; }};
    routes = ( {{ backend = "aegis"; }}, {{ path = "/robots.txt"; respond = {{ body = "nobody\\n"; }}; }} );
}}"""
URL = "https://one.example:8443"


@pytest.fixture
def start(site, authority, tmp_path):
    (tmp_path / "certs").mkdir()
    certificates = Certificates(authority, tmp_path / "certs" / "live")
    certificates.put("first", ["one.example"])

    def run(**changes):
        return site.start_balancer(**{
            "proxy_protocol": "off", "health": 'type = "none";', "servers": ONE,
            "listeners": LISTENER.format(folder=certificates.folder), **changes})

    return run


def curl(site, *arguments):
    return site.curl("--http2", "--resolve", f"one.example:8443:{BALANCER}", *arguments)


@pytest.fixture
def heads(site):
    """What a server gets, which answers each request with nothing."""
    seen = []

    def serve(s):
        with s, s.makefile("rb") as f:
            head = b"".join(iter(f.readline, b"\r\n"))
            seen.append(head)
            s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    site.start_recorder(port=80, serve=serve)
    return seen


@pytest.fixture
def small_buffers(site):
    """Between the balancer and a server: of what that one does not read the balancer keeps the most."""
    settings = [(site.machine(name), pathlib.Path(f"/proc/sys/net/ipv4/tcp_{what}")) for name, what in (("balancer", "wmem"), ("aegis-01", "rmem"))]
    before = []
    for machine, setting in settings:
        with inside(machine):
            before.append(setting.read_text())
            setting.write_text("4096 4096 4096")
    yield
    for (machine, setting), text in zip(settings, before):
        with inside(machine):
            setting.write_text(text)


@pytest.fixture
def large_buffers(site):
    """The balancer's kernel takes a megabyte of an answer at once, and tells of room when a third of that is free."""
    setting = pathlib.Path("/proc/sys/net/ipv4/tcp_wmem")
    with inside(site.machine("balancer")):
        before = setting.read_text()
        setting.write_text("4096 1048576 1048576")
    yield
    with inside(site.machine("balancer")):
        setting.write_text(before)


def answers(head):
    """A server that says this to each request."""
    def serve(s):
        with s, s.makefile("rb") as f:
            while f.readline() not in (b"\r\n", b""):
                pass
            s.sendall(head)
            s.recv(1)
    return serve
