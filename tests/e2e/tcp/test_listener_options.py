"""Routing by ALPN, strict SNI and TCP keepalive."""

import re
import ssl
import subprocess

import pytest

from harness.lab import wait_until
from harness.labs.endpoints import HOST
from harness.labs.tcp_lab import backend, config, listener, running
from harness.wire import client_hello, read_exactly

ROUTES = f"""routes = ( {{ sni = "{HOST}"; backend = "web"; }},
    {{ sni = "{HOST}"; alpn = ["xmpp-client", "xmpp-server"]; backend = "chat"; }},
    {{ alpn = ["acme-tls/1"]; backend = "acme"; }} );"""
CERTIFICATE = 'certificates = ["CERTIFICATE"];'
CONFIG = config([
    f'{{ name = "pass"; bind = ["ADDRESS:8000"]; {ROUTES} }}',
    listener("offers", 8001, "web", f"tls = {{ {CERTIFICATE} }}; {ROUTES}"),
    listener("selects", 8002, "web", f'tls = {{ {CERTIFICATE} alpn = ["h2", "xmpp-client"]; }}; {ROUTES}'),
    listener("strict", 8003, "web", f"tls = {{ {CERTIFICATE} strict_sni = true; }};"),
    f"""{{ name = "http"; mode = "http"; bind = ["ADDRESS:8006"]; tls = {{ {CERTIFICATE} strict_sni = true; }};
        routes = ( {{ host = "{HOST}"; respond = {{}}; }} ); }}""",
    listener("default", 8004, "web"),
    listener("custom", 8005, "chat", 'tcp_keepalive = { idle = "20s"; };'),
], [backend("web", 9001), backend("chat", 9002, more='tcp_keepalive = { idle = "10m"; };'), backend("acme", 9003)])


@pytest.fixture
def bed(authority, tmp_path):
    with running(authority, tmp_path, CONFIG) as bed:
        yield bed


def context_for(*protocols):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if protocols:
        context.set_alpn_protocols(protocols)
    return context


def test_passthrough_routes_by_any_offered_protocol(bed):
    for name, offered, port in [(HOST, [], 9001), (HOST, ["h2"], 9001), (HOST, ["h2", "xmpp-server"], 9002),
                                (HOST, ["acme-tls/1"], 9003), ("other.example", ["xmpp-client", "acme-tls/1"], 9003)]:
        hello = client_hello(name, offered)
        bed.dial(8000).sendall(hello)
        assert read_exactly(bed.answer(port), len(hello)) == hello
    assert f"pass {HOST} -> chat (1 of 1 servers usable) if alpn xmpp-client,xmpp-server" in bed.balancer.ask(
        "show routes")


def test_termination_routes_by_the_negotiated_protocol(bed):
    for listening, offered, port in [(8001, ["xmpp-client"], 9002), (8002, ["xmpp-client"], 9002),
                                     (8002, ["xmpp-client", "h2"], 9001)]:
        bed.dial_tls(listening, context_for(*offered)).sendall(b"x")
        assert bed.answer(port).recv(1) == b"x"


def test_strict_sni_refuses_names_without_a_certificate(bed):
    for name in "other.example", None:
        bed.dial_tls(8001, context_for(), name)
        with pytest.raises(ssl.SSLError, match="(?i)unrecognized.name"):
            bed.dial_tls(8003, context_for(), name)
    bed.dial_tls(8003, context_for(), HOST.upper())
    report = bed.balancer.ask("diagnose other.example")
    assert "with strict_sni, clients get the TLS alert unrecognized_name" in report and "get 404" not in report


def test_keepalive_timers(bed):
    def timer(selector):
        command = ["ss", "-tnoH", "state", "established", selector]
        number, unit = wait_until(lambda: re.search(r"keepalive,(\d+)(min|sec|\.)",
                                                    subprocess.check_output(command, text=True))).groups()
        return int(number) * (60 if unit == "min" else 1)

    for listening, port in (8004, 9001), (8005, 9002):
        bed.dial(listening).sendall(b"x")
        assert bed.answer(port).recv(1) == b"x"
    assert timer("sport = 8005") <= 20 < timer("sport = 8004") <= 60
    assert 20 < timer("dport = 9001") <= 60 < timer("dport = 9002")
