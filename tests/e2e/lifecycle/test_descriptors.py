"""The daemon's descriptor table, and the connection limit that follows from its size."""

import contextlib
import re
import resource
import socket
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.discovery_lab import NO_DNS, node  # noqa: F401


def test_table_has_its_full_size_at_the_start(site):
    """Growing it later stops every thread that needs a descriptor, including the one that sends heartbeats."""
    status = Path(f"/proc/{site.start_balancer().pid}/status").read_text()
    size = int(re.search(r"^FDSize:\s*(\d+)", status, re.M)[1])
    assert size >= min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 8192)


def begin(lb, descriptors, limits="", workers=16):
    lb.prefix = ("prlimit", f"--nofile=256:{descriptors}")
    text = re.sub("discovery = .*", NO_DNS, lb.conf.read_text()).replace("workers = 2", f"workers = {workers}")
    lb.conf.write_text(text + f"limits = {{ {limits} }};")
    lb.begin()


@contextlib.contextmanager
def crowd(lb, count, request):
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (before[1], before[1]))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, before)
        for _ in range(count):
            stack.enter_context(socket.create_connection(("127.0.0.1", lb.port))).sendall(request)
        yield


def connection_limit(lb):
    return int(re.search(r"^Maxconn: (\d+)", lb.ctl("show", "info").stdout, re.M)[1])


def test_default_connection_limit_follows_the_hard_limit_without_a_warning(node):  # noqa: F811
    begin(node, 4096)
    for command in ("reload", "upgrade"):
        assert connection_limit(node) == 3840
        assert node.ctl(command).returncode == 0
    assert connection_limit(node) == 3840 and node.get("file.example") == "file"
    assert "descriptors" not in node.said() and not node.problems("descriptors_low")


@pytest.mark.parametrize("descriptors, limits, expected", [(4096, "connections = 5000;", 5000), (1024, "", 1000)])
def test_too_few_descriptors_are_reported(node, descriptors, limits, expected):  # noqa: F811
    begin(node, descriptors, limits)
    assert f"{descriptors} file descriptors are too few" in node.said() and node.problems("descriptors_low")
    assert connection_limit(node) == expected


@pytest.mark.parametrize("descriptors, limits, cause", [
    (2456, "", "Too many open files; raise LimitNOFILE="),
    (1256, "", "the file descriptor limit allows only 1000 connections"),
    (2456, "connections = 1100;", "limits.connections = 1100 reached")])
def test_full_node_names_the_limit_to_raise(node, descriptors, limits, cause):  # noqa: F811
    begin(node, descriptors, limits, workers=2)
    with crowd(node, descriptors, b"GET /"):
        wait_until(lambda: cause in str(node.problems("accept_paused")), what="the problem")
    wait_until(lambda: f"accepting paused: {cause}" in node.said(), what="the warning")
    node.wait("file.example", "file")


def test_idle_visitors_may_use_more_than_half_of_the_descriptors(node):  # noqa: F811
    begin(node, 2456)
    with crowd(node, 1500, b"GET / HTTP/1.1\r\nHost: file.example\r\n\r\n"):
        assert node.get("file.example") == "file"
