"""DNS names, TLS in both directions, routing rules and middleware, used together."""

import contextlib
import http.client
import shutil
import socket
import ssl

import pytest

from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs.middleware_lab import AuthService, EchoHandler, LoopbackServer, Site, check
from harness.labs.mtls_lab import Ca
from harness.labs.upgrade_lab import Upgraded
from harness.peers.dnsmasq import Dnsmasq

CONF = """
redis = { address = "rediss://redis.example.test:6379"; tls = { ca = "@/ca.crt"; }; on_failure = "deny";
          timeout = "10s"; };
middleware = ({ name = "sso"; forward_auth = { url = "https://auth.example.test:9092/verify";
                tls = { ca = "@/ca.crt"; }; copy_headers = ["Remote-User"]; }; });
listeners = ({ name = "web"; mode = "http"; bind = "*:443";
    tls = { certificates = ["@/server.pem"]; client_ca = "@/ca.crt"; };
    routes = (
        { path = "/api"; middleware = ["sso"]; rewrite = { strip_prefix = "/api"; };
          split = ({ backend = "secure"; weight = 1; }, { backend = "plain"; weight = 1; }); },
        { path = "/misnamed"; backend = "misnamed"; },
        { path = "/ready"; rate_limit = { requests = 1000; store = "redis"; }; respond = { body = "ok"; }; },
        { match = { method = "GET"; }; LIMIT }, { match = { method = "POST"; }; LIMIT }); });
backends = (
    { name = "secure"; tls = { ca = "@/ca.crt"; }; health = { type = "https"; };
      servers = ({ name = "a"; address = "app.example.test:9443"; }); },
    { name = "misnamed"; tls = { ca = "@/ca.crt"; }; servers = ({ name = "a"; address = "other.test:9443"; }); },
    { name = "plain"; servers = ({ name = "a"; address = "app.example.test:9000"; }); });
""".replace("LIMIT", """respond = { body = "ok"; };
    rate_limit = { requests = 1; per = "1h"; store = "redis"; by = "header:X-Forwarded-Client-Subject"; };""")
FORGED = {"Remote-User": "root", "X-Forwarded-Client-Subject": "CN=root",
          "Connection": "Remote-User, X-Forwarded-Client-Subject"}


@pytest.fixture
def site(network, authority, tmp_path):
    with Site(network, authority, tmp_path) as site:
        yield site


def status(site, user, line, headers=FORGED):
    context = ssl.create_default_context(cafile=site.folder / "ca.crt")
    if user:
        context.load_cert_chain(site.folder / f"{user}.pem")
    with contextlib.closing(http.client.HTTPConnection("www.example.test")) as client:
        plain = socket.create_connection((BALANCER, 443), 20 * SLOW)
        client.sock = context.wrap_socket(plain, server_hostname=client.host)
        client.request(*line.split(), headers=headers)
        return client.getresponse().status


def start_tls_servers(site):
    """Starts Redis, the auth service and the application, and returns the last."""
    ca, pem = Ca(site.folder, "ca"), str(site.folder / "server.pem")
    for name, use in ("server", "server"), ("alice", "client"), ("bob", "client"):
        ca.issue(name, use)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    site.backends["redis"] = Process(
        site.machine("balancer"), site.folder / "redis", "redis-server", "--bind", "127.0.0.1", "--port", "0",
        "--tls-port", "6379", "--tls-cert-file", pem, "--tls-key-file", pem, "--tls-auth-clients", "no",
        "--save", "", "--dir", str(site.folder))
    LoopbackServer(site, 9092, AuthService, context)
    return LoopbackServer(site, 9443, EchoHandler, context)


def check_protection(site, secure):
    wait_until(lambda: status(site, "alice", "GET /ready") == 200, what="Redis")
    secure.last, site.app.last = {}, {}
    assert [status(site, "alice", "GET /api/x", {**FORGED, "Cookie": "session=bob"}) for _ in range(2)] == [200] * 2
    for server in secure, site.app:
        check(server.last, {"target": "/x", "remote-user": "bob", "x-forwarded-client-subject": "CN=alice"})
    assert status(site, "alice", "GET /api/x") == 302
    assert status(site, "alice", "GET /misnamed") in (502, 503)
    with pytest.raises(OSError):
        status(site, None, "GET /ready")


@pytest.mark.skipif(not (shutil.which("dnsmasq") and shutil.which("redis-server")), reason="needs dnsmasq and Redis")
def test_protection_and_limits_survive_an_upgrade_without_dns(site):
    names = ("app.example", "auth.example", "redis.example", "other")
    dns = Dnsmasq(site, "balancer", **dict.fromkeys(names, ["127.0.0.1"]))
    secure = start_tls_servers(site)
    site.start(CONF.replace("@", str(site.folder)))
    process = Upgraded(None, site.balancer)
    try:
        check_protection(site, secure)
        assert status(site, "alice", "GET /") == 200
        dns.kill()
        process.upgrade()
        check_protection(site, secure)
        assert [status(site, "alice", f"{method} /") for method in ("GET", "POST", "POST")] == [429, 200, 429]
        assert status(site, "bob", "GET /") == 200
    finally:
        process.end()


def test_command_with_too_many_words_is_refused(site):
    site.start('listeners = ({ name = "web"; mode = "http"; bind = "*:80"; routes = ({ respond = {}; }); });')
    assert "Too many words" not in site.balancer.ask("help" + " x" * 63 + " ")
    assert "Too many words" in site.balancer.ask("help" + " x" * 64)


def test_listener_deny_applies_to_the_client_behind_a_proxy(site):
    site.start("""listeners = ({ name = "web"; mode = "http"; bind = "*:80"; routes = ({ respond = {}; });
        client_address = "header:X-Forwarded-For"; trusted_proxies = ["10.0.0.0/8"]; deny = ["192.0.2.1"]; });""")
    check(site.request("a", headers={"X-Forwarded-For": "192.0.2.2"}), {"status": 200})
    check(site.request("a", headers={"X-Forwarded-For": "192.0.2.1"}), {"status": 403})
