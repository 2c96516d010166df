"""A node with an HTTP backend and a TCP backend, for the monitoring and traffic tests."""

import contextlib
import json
import socket
import subprocess
from pathlib import Path
from typing import Any, Iterator

from harness.actors import AEGISCTL, AEGISLB, Balancer, Site
from harness.lab import BALANCER, SLOW
from harness.labs.upgrade_lab import Upgraded
from harness.wire import read_all

LISTENERS = """,
    { name = "web"; mode = "http"; bind = ["*:8080"]; routes = ( { backend = "app"; } ); },
    { name = "tcp"; mode = "tcp"; bind = ["*:7000"]; default_backend = "echo"; }"""
BACKENDS = """},
    { name = "app"; health = { type = "none"; }; servers = ( { name = "s"; address = "10.10.10.103:8000"; } ); },
    { name = "echo"; health = { type = "none"; }; servers = ( { name = "s"; address = "10.10.10.103:7000"; } );"""
SETTINGS = dict(health='type = "none";', listeners=LISTENERS, backend=BACKENDS, graceful_stop="60s",
                status='http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; };')


def respond_with_status(s: socket.socket) -> None:
    """Respond to `GET /NNN` with the status NNN."""
    with s:
        s.sendall(b"HTTP/1.1 %s X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % s.recv(65536)[5:8])


def echo_twice(s: socket.socket) -> None:
    with s:
        while data := s.recv(65536):
            s.sendall(data * 2)


def start(site: Site, **changes: Any) -> Balancer:
    if not site.others:
        site.start_recorder(port=8000, serve=respond_with_status)
        site.start_recorder(port=7000, serve=echo_twice)
    return site.start_balancer(**{**SETTINGS, **changes})


@contextlib.contextmanager
def upgraded(node: Balancer) -> Iterator[None]:
    """Run the block after a hot upgrade, then stop both processes."""
    processes = Upgraded(Path(AEGISLB), node)
    try:
        processes.upgrade()
        yield
    finally:
        processes.end()


def request(status: int) -> None:
    with socket.create_connection((BALANCER, 8080), 10 * SLOW) as s:
        s.sendall(b"GET /%d HTTP/1.0\r\nHost: a.test\r\n\r\n" % status)
        assert read_all(s).split()[1] == b"%d" % status


def exchange(s: socket.socket, size: int) -> None:
    """Send `size` bytes to the echo server and receive twice as many."""
    s.sendall(b"x" * size)
    left = 2 * size
    while left:
        data = s.recv(left)
        assert data, "the connection closed early"
        left -= len(data)


def transfer(size: int) -> None:
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        exchange(s, size)


def show(node: Any, name: str) -> Any:
    return json.loads(node.ask(f"show {name} json"))


def faults(node: Any) -> "dict[str, str]":
    """Return "subject: text" of the critical problems and warnings, by kind.

    Late heartbeats are left out, because a busy test machine causes them at any time.
    """
    listed = [p for p in show(node, "problems")["problems"] if "sends heartbeats late" not in p["text"]]
    return {p["kind"]: f"{p['subject']}: {p['text']}" for p in listed if p["severity"] != "notice"}


def ctl(node: Balancer, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([AEGISCTL, "-s", node.socket, *arguments], capture_output=True, text=True, timeout=60 * SLOW)
