"""Ordinary traffic is delivered unchanged: compared with HAProxy, nginx and Caddy, and case by case."""

import functools
import http.client
import os
import posixpath
import random
import re
import shutil
import socket
import ssl
from urllib.parse import unquote, urljoin, urlsplit

import pytest

from harness import actors
from harness.cases import ordinary
from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs import http1_lab
from harness.labs.tls_lab import Certificates
from harness.peers import h2peer, other_proxies

SEED = int(os.environ.get("SEED", "1"))
PLAIN, TLS, CDN, RFC7239, UNTRUSTED, SMALL = 8080, 8443, 8090, 8091, 8092, 8444
PEERS = {"nginx": other_proxies.PORTS["nginx"], "haproxy": other_proxies.PORTS["haproxy"], "caddy": 8084}
CERTIFICATES = 'tls = { certificates = ["FOLDER"]; };'
TRUSTED = 'trusted_proxies = ["10.10.10.0/24"];'
SETTINGS = {
    PLAIN: "",
    TLS: CERTIFICATES,
    CDN: TRUSTED + 'client_address = "header:X-Forwarded-For"; via = true; max_headers = 1024;',
    RFC7239: TRUSTED + 'client_address = "header:Forwarded";',
    UNTRUSTED: 'trusted_proxies = ["192.0.2.1"]; client_address = "header:X-Forwarded-For";',
    SMALL: CERTIFICATES + "max_head = 2048; max_headers = 16; via = true;",
}
ROUTES = """routes = (
    { backend = "aegis"; },
    { path = "/admin"; backend = "aegis"; allow = ["192.0.2.7"]; },
    { path = "/limited"; backend = "aegis"; rate_limit = { requests = 1; per = "1h"; }; }
);"""
CADDYFILE = """{
    admin off
    auto_https off
}
:8084 {
    reverse_proxy 10.10.10.103:80
}
"""


@pytest.fixture(scope="module")
def site(network, authority, tmp_path_factory):
    """One daemon and one server for all tests of this module."""
    certificates = Certificates(authority, tmp_path_factory.mktemp("tls") / "live")
    certificates.put("first", ["one.example", "a_b.one.example"])
    certificates.put("second", ["two.example"])
    listeners = "".join(f', {{ name = "l{port}"; mode = "http"; bind = ["*:{port}"]; {keys} {ROUTES} }}'
                        for port, keys in SETTINGS.items())
    with actors.Site(network, authority, tmp_path_factory.mktemp("ordinary")) as site:
        site.server = ordinary.RecordingServer()
        site.start_recorder(port=80, serve=site.server.serve)
        http1_lab.start(site, workers=1, listeners=listeners.replace("FOLDER", str(certificates.folder)))
        yield site


@pytest.fixture(autouse=True)
def server(site, monkeypatch):
    monkeypatch.setattr(http.client, "_MAXHEADERS", 2000)
    site.server.last, site.server.response = None, ordinary.OK
    return site.server


def connect(port=PLAIN):
    return socket.create_connection((BALANCER, port), 10 * SLOW)


def head(*headers, target="/", method="GET", host="a"):
    return "\r\n".join([f"{method} {target} HTTP/1.1", f"Host: {host}", *headers, "", ""]).encode()


def fetch(*headers, port=PLAIN, **line):
    with connect(port) as s:
        return ordinary.send(s, head(*headers, **line))


def start_peers(site):
    def listens():
        with socket.socket() as s:
            return s.connect_ex((BALANCER, PEERS["caddy"])) == 0

    folder = site.folder / "caddy"
    folder.mkdir()
    (folder / "Caddyfile").write_text(CADDYFILE)
    site.backends["caddy"] = Process(site.machine("balancer"), folder, "caddy", "run", cwd=folder,
                                     env={"PATH": os.environ["PATH"], "HOME": str(folder)})
    other_proxies.start_other(site, "nginx")
    other_proxies.start_other(site, "haproxy")
    wait_until(listens, what="caddy")


def delivers(port, exchange):
    try:
        with connect(port) as s:
            return ordinary.send(s, exchange.request).body == b"hello"
    except (ConnectionError, http.client.HTTPException):
        return False


def delivers_over_http2(client, exchange):
    parts = exchange.parts
    client.name = parts["host"]
    response = client.ask(*parts["headers"], method=parts["method"], path=exchange.target, body=exchange.body or None)
    return response.ended and response.body == b"hello"


def is_unchanged(request, exchange):
    parts = exchange.parts
    return ((request.method, request.target, request.body) == (parts["method"], exchange.target, exchange.body)
            and all(value in request.values(name) for name, value in [(b"Host", parts["host"]), *parts["headers"]]))


@pytest.mark.skipif(not all(map(shutil.which, PEERS)), reason="needs nginx, haproxy and caddy")
def test_delivers_the_requests_that_two_other_proxies_deliver(site, server, monkeypatch):
    monkeypatch.setattr(h2peer, "fields", dict)  # header values need not be UTF-8
    start_peers(site)
    failures, delivered = [], dict.fromkeys(PEERS, 0)
    exchanges = list(ordinary.exchanges(SEED, 60))
    with h2peer.Client(site) as client:
        client.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for exchange in exchanges:
            server.response = exchange.response
            peers = [name for name, port in PEERS.items() if delivers(port, exchange)]
            for name in peers:
                delivered[name] += 1
            for version, attempt, way in ("HTTP/1.1", delivers, PLAIN), ("HTTP/2", delivers_over_http2, client):
                if attempt(way, exchange):
                    assert is_unchanged(server.last, exchange), (version, exchange)
                elif len(peers) >= 2:
                    failures.append(f"{version}: {exchange} is delivered by {peers}")
    assert not failures, "\n".join([f"SEED={SEED}", *failures])
    assert min(delivered.values()) > len(exchanges) / 3, "a peer is not working"


def test_harmless_targets_are_forwarded_unchanged(server):
    for target in "/?q=café", "/café", "/login;next=%2Fhome", "/a/;jsessionid=1/b", "/100%", "/a\\b", "/a/b/..%2Fadmin":
        assert fetch(target=target).status == 200, target
        assert server.last.target == target.encode()


def server_readings(path):
    """Returns the path as chains of up to four common library calls read it."""
    steps = [unquote, posixpath.normpath, lambda p: re.sub(";[^/]*", "", p), lambda p: p.replace("\\", "/"),
             lambda p: re.sub("/+", "/", p), lambda p: urlsplit(urljoin("http://a/", p)).path or "/"]
    found = {path}
    for _ in range(4):
        found |= {step(p) for p in found for step in steps}
    return found


def test_no_spelling_bypasses_a_protected_route(server):
    rng = random.Random(SEED)
    words = ["admin", "%61dmin", "x", "x", "y", "..", "%2e%2E", ".", "", "..;", ";a", "x;a"]
    separators = ["/"] * 6 + ["%2F", "\\", "%5c"]
    targets = ["/admin/../x", "/admin/%2e%2e/x", "/x%2Fy/../a/..%2Fadmin", "/\\x/admin", "//x/admin"]
    targets += ["/" + "".join(rng.choice(words) + rng.choice(separators) for _ in range(rng.randint(1, 5)))
                for _ in range(1500)]
    forwarded = 0
    with connect() as s:
        for target in targets:
            if ordinary.send(s, head(target=target)).status == 200:
                forwarded += 1
                readings = server_readings(server.last.target.decode())
                assert not [p for p in readings if re.match("/admin(/|$)", p)], target
    assert forwarded > 300


def test_default_head_limits(site, server):
    target = "/?" + "q" * (65536 - len(head(target="/?")))
    assert fetch(target=target).status == 200 and server.last.target == target.encode()
    assert fetch(target=target + "q").status == 431
    assert fetch(target=target + "q" * 100).status == 414
    assert [fetch(*["X:y"] * n).status for n in (255, 256)] == [200, 431]
    with h2peer.Client(site) as client:
        # Python's Huffman encoder takes quadratic time.
        client.h2.encoder.encode = functools.partial(client.h2.encoder.encode, huffman=False)
        assert client.ask(path=target[:65000]).status == "200"


def test_configured_head_limits(site):
    assert [fetch(*["X:" + "y" * 59] * n, port=CDN).status for n in (1023, 1024)] == [200, 431]
    with h2peer.Client(site, SMALL) as client:
        assert [client.ask(path="/" + "p" * n).status for n in (1900, 2100)] == ["200", "414"]
        assert [client.ask(*[("x", "y")] * n).status for n in (15, 16)] == ["200", "431"]


@pytest.mark.parametrize("response", [
    b"HTTP/1.1 200 OK\r\nX: a b\r\nContent-Length: 2\r\n" + ordinary.CHUNKED + ordinary.CHUNKS,
    b"HTTP/1.1 200 OK\r\nX: a\r\n\t b\r\nContent-Length: 5\r\n\r\nhello",
    b"HTTP/1.1 200 OK\r\nX : a\x01b\r\nContent-Length: 5\r\n\r\nhello",
    b"HTTP/1.1  200 OK\r\nX: a b\r\nContent-Length: 5\r\n\r\nhello",
], ids=["length and chunks", "fold", "control byte", "two spaces"])
def test_sloppy_response_is_normalised_and_its_connection_not_reused(site, server, response):
    server.response = response
    got, first = fetch(), server.last.connection
    assert (got.status, got.headers["X"], got.body) == (200, "a b", b"hello")
    assert ("Content-Length" in got.headers) != ("Transfer-Encoding" in got.headers)
    with h2peer.Client(site) as client:
        got = client.ask()
    assert (got.headers["x"], got.body) == ("a b", b"hello")
    assert server.last.connection is not first


@pytest.mark.parametrize("framing, early, late", [
    ("Content-Length: 5", b"hello", b""),
    ("Content-Length: 5", b"he", b"llo"),
    ("Transfer-Encoding: chunked", b"5\r\nhe", b"llo\r\n0\r\n\r\n"),
])
def test_upgrade_with_a_body_opens_a_tunnel(server, framing, early, late):
    server.response = b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"
    with connect() as s, s.makefile("rb") as f:
        request = head("Connection: Upgrade", "Upgrade: tcp", framing, method="POST")
        assert ordinary.send(s, request + early).status == 101
        s.sendall(late + b"ping\n")
        assert f.readline() == b"ping\n"
    assert (server.last.values(b"Upgrade"), server.last.body) == ([b"tcp"], b"hello")


def test_headers_that_a_server_checks_survive(site, server):
    fetch("Expect: 100-continue", "Content-Length: 0", "x-aMZ: 1", method="PUT")
    assert {(b"Expect", b"100-continue"), (b"Content-Length", b"0"), (b"x-aMZ", b"1")} <= set(server.last.headers)
    headers = {(name, b"1") for name in (b"Authorization", b"X-Api-Key", b"Sec-WebSocket-Version", b"Content-MD5")}
    with h2peer.Client(site) as client:
        client.ask(*headers)
    assert headers <= set(server.last.headers)


def test_request_without_host_gets_the_listener_address(server):
    with connect() as s:
        assert ordinary.send(s, b"GET /health HTTP/1.0\r\n\r\n").status == 200
    assert server.last.values(b"Host") == [f"{BALANCER}:{PLAIN}".encode()]
    assert all(value for _, value in server.last.headers)


@pytest.mark.parametrize("headers, host, port", [
    (["X-Forwarded-Proto: https"], b"a", b"443"),
    (["X-Forwarded-Proto: https", "X-Forwarded-Port: 444"], b"a", b"444"),
    (["X-Forwarded-Proto: https", "X-Forwarded-Host: b:8443"], b"b:8443", b"8443"),
    (['Forwarded: for=192.0.2.1;proto=https;host="b"'], b"b", b"443"),
])
def test_added_headers_agree_with_a_trusted_proxy(server, headers, host, port):
    fetch(*headers, port=CDN)
    found = [server.last.values(b"X-Forwarded-" + name) for name in (b"Proto", b"Host", b"Port")]
    assert found == [[b"https"], [host], [port]]
    quoted = b'"%s"' % host if b":" in host else host
    assert server.last.values(b"Forwarded")[0].endswith(b";host=%s;proto=https" % quoted)


@pytest.mark.parametrize("port, header, address", [
    (CDN, "X-Forwarded-For: 192.0.2.7, 192.0.2.8, 10.10.10.3", "192.0.2.8"),
    (CDN, "X-Forwarded-For: 192.0.2.8\r\nx-forwarded-for: 192.0.2.7:4711", "192.0.2.7"),
    (CDN, "X-Forwarded-For: junk, 2001:db8::1", "2001:db8::1"),
    (CDN, "X-Forwarded-For: 10.10.10.3, 10.10.10.4", "10.10.10.3"),
    (CDN, "X-Forwarded-For: 192.0.2.7, unknown", "10.10.10.50"),
    (CDN, "X-Real-IP: 192.0.2.7", "10.10.10.50"),
    (RFC7239, 'Forwarded: for=192.0.2.7, proto=http;For="[2001:db8::1]:1"', "2001:db8::1"),
    (UNTRUSTED, "X-Forwarded-For: 192.0.2.7", "10.10.10.50"),
])
def test_client_address_is_the_rightmost_untrusted_entry(server, port, header, address):
    fetch(header, port=port)
    assert server.last.values(b"X-Real-IP") == [address.encode()]
    assert fetch(header, port=port, target="/admin").status == (200 if address == "192.0.2.7" else 403)


def test_limits_bans_and_logs_use_the_visitor_address(site):
    with connect(CDN) as s:
        def status(visitor, target="/"):
            return ordinary.send(s, head(f"X-Forwarded-For: 198.51.100.{visitor}", target=target)).status

        assert [status(visitor, "/limited") for visitor in (1, 2, 1)] == [200, 200, 429]
        site.balancer.ask("ban 198.51.100.3 for 1h")
        wait_until(lambda: fetch("X-Forwarded-For: 198.51.100.3", port=CDN).status == 403, what="the ban")
        assert [status(3), status(2)] == [403, 200]
    wait_until(lambda: any("198.51.100.1" in line and "status=429" in line for line in site.balancer.access_log()),
               what="the visitor in the access log")


def test_any_host_is_served_without_sni(site):
    context = ssl.create_default_context(cafile=site.authority.pem)
    context.check_hostname = False
    with context.wrap_socket(connect(TLS)) as s:
        assert [ordinary.send(s, head(host=host)).status for host in ("one.example", "two.example")] == [200, 200]


def test_trace_gets_405_with_the_allowed_methods(site, server):
    response = fetch(method="TRACE")
    assert (response.status, response.headers["Allow"]) == (405, "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS")
    assert server.last is None


def test_max_forwards_applies_to_options(site, server):
    response = fetch("Max-Forwards: 0", method="OPTIONS")
    assert response.status == 200 and "GET" in response.headers["Allow"]
    with h2peer.Client(site) as client:
        assert client.ask(("max-forwards", "0"), method="OPTIONS").status == "200"
    assert server.last is None
    for method, sent, forwarded in ("OPTIONS", 10, b"9"), ("GET", 0, b"0"):
        fetch(f"Max-Forwards: {sent}", method=method)
        assert server.last.values(b"Max-Forwards") == [forwarded]


def test_via_is_added_when_enabled(site, server):
    assert "Via" not in fetch().headers and not server.last.values(b"Via")
    assert fetch("Via: 1.0 cache", port=CDN).headers["Via"] == "1.1 aegislb"
    assert server.last.values(b"Via") == [b"1.0 cache", b"1.1 aegislb"]
    with h2peer.Client(site, SMALL) as client:
        assert client.ask().headers["via"] == "1.1 aegislb"
    assert server.last.values(b"Via") == [b"2 aegislb"]
