"""Status codes, latency, problems and `diagnose --check`."""

import json
import re
import socket
import struct

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.monitoring_lab import ctl, faults, request, show, start, upgraded
from harness.peers.status_clients import ask
from harness.wire import client_hello


def test_5xx_responses_are_errors_everywhere(site):
    node = start(site)
    for status in [200] * 9 + [404]:
        request(status)
    assert ctl(node, "diagnose", "--check").returncode == 0
    assert ctl(node, "diagnose", "--check", "a.test").returncode == 0
    for _ in range(30):
        request(500)
    wait_until(lambda: show(node, "responses")[3]["finished"] == 40, what="the last request to be counted")

    for row in json.loads(ask("/api/v1/responses")[2])[3:5]:
        assert (row["backend"], row["failed"], row["codes"]) == ("app", 30, {"200": 9, "404": 1, "500": 30})
        assert 0 < row["first_byte_ms"]["p50"] <= row["first_byte_ms"]["p99"]
    metrics = ask("/metrics")[2]
    for line in ('backend_responses_total{backend="app",code="5xx"} 30',
                 'server_status_codes_total{backend="app",server="s",code="404"} 1',
                 'server_first_byte_seconds_count{backend="app",server="s"} 40'):
        assert f"aegislb_{line}\n" in metrics
    screen = ctl(node).stdout
    assert re.search(r"^app +roundrobin .* 40 +30$", screen, re.M), screen
    assert re.search(r"^  s +9 +0 +1 +30 +\d+ ms$", screen, re.M), screen
    assert re.search(r"app +critical +30 of 40 requests failed", screen), screen
    for arguments in (["--check"], ["--check", "a.test"], ["a.test", "--check"]):
        result = ctl(node, "diagnose", *arguments)
        assert result.returncode == 2 and "app/s: 30 of 40 requests failed" in result.stdout
    assert ctl(node, "diagnose", "a.test").returncode == 0
    problems = json.loads(ask("/api/v1/problems")[2])
    assert problems["state"] == "critical"
    assert list(faults(node)) == ["backend_errors", "server_errors"]

    node.ask("clear counters all")
    assert ctl(node, "diagnose", "--check").stdout.endswith("\nfaults: 0\n")


def test_a_drained_server_is_a_notice_and_a_down_server_is_a_fault(site):
    node = start(site)
    node.ask("set server aegis/aegis-01 state drain")
    result = ctl(node, "diagnose", "--check")
    assert result.returncode == 0 and "notice   aegis/aegis-01" in result.stdout
    node.ask("set server aegis/aegis-02 health down")
    assert list(faults(node)) == ["backend_down", "server_down"]
    assert ctl(node, "diagnose", "--check").returncode == 2


@pytest.mark.parametrize("port, backend, errors", [(443, "aegis", "0"), (7000, "echo", "1")])
def test_a_reset_after_the_response_is_no_error_in_passthrough(site, port, backend, errors):
    def respond_and_reset(s):
        with s:
            s.recv(65536)
            s.sendall(b"response")
            s.recv(1, socket.MSG_PEEK)  # like a close_notify that the server never reads
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    site.start_recorder(port=port, serve=respond_and_reset)
    node = start(site, proxy_protocol="off", servers='{ name = "s"; address = "10.10.10.103:443"; }')
    with socket.create_connection((BALANCER, port), 10 * SLOW) as s:
        s.sendall(client_hello("aegisagent.ai"))
        assert s.recv(100) == b"response"
        s.sendall(b"bye")
        wait_until(lambda: node.stat("s", "srv_abrt", backend) == "1", what="the reset")
    assert node.stat("s", "eresp", backend) == errors


def test_history_survives_a_hot_upgrade(site):
    node = start(site)
    request(200)
    wait_until(lambda: sum(show(node, "history")["2xx"]) == 1, 30, "the first point")
    with upgraded(node):
        assert node.exit_status() == 0
        assert sum(json.loads(ask("/api/v1/history")[2])["2xx"]) == 1
