"""Named middleware, computed headers, error pages, and forward auth when something goes wrong."""

import contextlib
import socket
import ssl
import struct
import subprocess
from string import Template

import pytest

from harness.actors import AEGISLB, read_all
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.middleware_lab import AUTH_TLS, BROKEN, LARGE, AuthService, LoopbackServer, Site, check

CONF = Template("""
middleware = (
  { name = "sso"; forward_auth = { url = "http://127.0.0.1:9091/"; copy_headers = "Remote-User"; }; },
  { name = "per-user"; middleware = "sso"; rate_limit = { requests = 2; per = "24h"; by = "header:Remote-User"; }; },
  { name = "basic"; auth = { users = "$folder/users"; }; },
  { name = "vpn"; allow = "100.64.0.0/10"; },
  { name = "tag"; headers = { response_set = { name = "X-Uri"; template = "{uri}"; }; }; },
  { name = "fetch"; error_pages = { statuses = "5xx"; backend = "app"; path = "/page/{status}?{uri|urlencode}"; }; }
);
listeners = (
  { name = "web"; mode = "http"; bind = "*:80"; middleware = "tag";
    error_pages = { statuses = ["401", "404", "418"]; file = "$folder/page.html"; };
    routes = (
      { host = "open"; backend = "app"; },
      { host = "open"; path = "/sso"; middleware = "sso"; backend = "app"; },
      { host = "open"; path = "/nested"; middleware = "per-user"; backend = "app"; },
      { host = "open"; path = "/basic"; middleware = "basic"; backend = "app"; },
      { host = "open"; path = "/vpn"; middleware = "vpn"; backend = "app"; },
      { host = "sso"; middleware = "sso"; backend = "app";
        headers = { request_set = { name = "X-User"; template = "{header:Remote-User}"; }; }; },
      { host = "limited"; middleware = ["per-user", "per-user"]; backend = "app"; },
      { host = "impatient"; forward_auth = { url = "http://127.0.0.1:9091/"; timeout = "50ms"; }; backend = "app"; },
      { host = "tls"; backend = "app";
        forward_auth = { url = "https://localhost:9092"; tls = { ca = "$ca"; server_name = "aegisagent.ai"; }; }; },
      { host = "untrusted"; forward_auth = { url = "https://localhost:9092"; }; backend = "app"; },
      { host = "unresolved"; forward_auth = { url = "http://auth.invalid"; }; backend = "app"; },
      { host = "localhost"; forward_auth = { url = "http://localhost/verify"; }; backend = "app"; },
      { host = "balanced"; forward_auth = { url = "http://auth.internal/v"; backend = "auth"; }; backend = "app"; },
      { host = "oauth"; forward_auth = { url = "http://127.0.0.1:9091/"; }; backend = "app";
        error_pages = { statuses = 401; redirect = "/sign_in?rd={url|urlencode}"; }; },
      { host = "own"; error_pages = { statuses = 404; body = "{}"; type = "application/json"; }; backend = "app"; },
      { host = "dead"; middleware = "fetch"; backend = "dead"; },
      { host = "no-page"; error_pages = { statuses = 500; backend = "dead"; path = "/"; }; backend = "app"; },
      { host = "jail"; rewrite = { strip_prefix = "/api"; add_prefix = "/public"; }; backend = "app"; },
      { host = "computed"; rewrite = { path = "/new"; }; backend = "app"; headers = { request_set = (
          { name = "X-A"; template = "{method} {url} {hostname} {port} {path} {query} {{a}"; },
          { name = "X-B"; template = "{query:b}{cookie:b}{header:X-In}"; },
          { name = "X-Client"; template = "{client_ip}"; },
          { name = "X-Literal"; value = "{host}"; } ); }; }
    ); },
  { name = "h2"; mode = "http"; bind = "*:443"; tls = { certificates = ["$folder/site.pem"]; };
    middleware = ["fetch", "sso"]; routes = ( { backend = "app"; } ); }
);
discovery = { docker = { socket = "$socket"; entrypoint = "web"; }; };
backends = (
  { name = "app"; servers = ( { name = "a"; address = "127.0.0.1:9000"; } ); },
  { name = "auth"; servers = ( { name = "a"; address = "127.0.0.1:9"; },
                               { name = "b"; address = "127.0.0.1:9091"; } ); },
  { name = "dead"; retries = 0; servers = ( { name = "a"; address = "127.0.0.1:9"; } ); }
);
""")
SERVICE = "auth:127.0.0.1:9091"


def session(name):
    return {"Cookie": f"session={name}"}


@pytest.fixture(scope="module")
def site(network, authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("middleware")
    (folder / "page.html").write_text("page")
    (folder / "users").write_bytes(b"a:" + subprocess.check_output(["openssl", "passwd", "-6", "b"]))
    (folder / "site.pem").write_text("".join((authority.folder / f"aegis-01.{x}").read_text() for x in ("pem", "key")))
    (folder / "balancer/state").mkdir(parents=True)
    (folder / "balancer/state/discovered.conf").write_text(
        'entrypoint = "web"; routes = ( { host = ["discovered"]; backend = "app"; } );')
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "site.pem")
    with Site(network, authority, folder) as site:
        LoopbackServer(site, AUTH_TLS, AuthService, tls)
        site.start(CONF.substitute(folder=folder, ca=authority.pem, socket=folder / "none.sock"))
        yield site


@contextlib.contextmanager
def held_request(site):
    """Yields a client whose request waits for the auth service."""
    site.auth.release.clear()
    with socket.create_connection((BALANCER, 80), 20 * SLOW) as client:
        marker = str(client.getsockname()[1])
        client.sendall(f"GET / HTTP/1.0\r\nHost: sso\r\nCookie: session=held\r\nX-Id: {marker}\r\n\r\n".encode())
        wait_until(lambda: site.auth.last.get("x-id") == marker)
        yield client
    site.auth.release.set()


def reload(site):
    assert site.balancer.ask("reload") == "\n"


@pytest.mark.parametrize("fault", BROKEN)
def test_broken_auth_response_fails_closed(site, fault):
    check(site.request("sso", f"GET /{fault}", session(fault)), {"status": 500, "app.method": None})
    wait_until(lambda: any(f"/{fault}" in line and "auth_unavailable" in line for line in site.balancer.access_log()))
    assert site.request("sso", headers=session("alice"))["status"] == 200


@pytest.mark.parametrize("host, name", [("impatient", "held"), ("untrusted", "alice"), ("unresolved", "alice")])
def test_unavailable_auth_service_fails_closed(site, host, name):
    site.auth.release.clear()
    check(site.request(host, headers=session(name)), {"status": 500, "app.method": None})


def test_auth_url_that_loops_is_reported(site):
    assert "itself requires forward authentication" in site.request("localhost")["body"]


def test_auth_service_over_tls(site):
    assert [site.request("tls", headers=session(name))["status"] for name in ("alice", "403")] == [200, 403]


def test_auth_backend_skips_a_dead_server(site):
    for _ in range(3):
        check(site.request("balanced", headers=session("alice")), {"status": 200, "auth.host": "auth.internal"})


def test_auth_connection_is_reused(site):
    assert len({site.request("sso", headers=session(name))["auth.port"] for name in ("alice", "403", "bob")}) == 1


def test_large_chunked_denial_reaches_the_client(site):
    check(site.request("sso", headers=session("chunked")), {"status": 403, "body": LARGE.decode()})


@pytest.mark.parametrize("name, user", [("alice", "alice"), ("202", None)])
@pytest.mark.parametrize("connection", ["close", "Remote-User, X-Forwarded-Uri"])
def test_client_cannot_forge_or_remove_its_identity(site, name, user, connection):
    forged = {"remote-USER": "root", "Remote_User": "root", "X-User": "root", "X-Original-URL": "http://open/"}
    check(site.request("sso", headers=session(name) | forged | {"Connection": connection}),
          {"status": 200, "app.remote-user": user, "app.x-user": user, "app.remote_user": None,
           "auth.x-original-url": None, "auth.x-forwarded-uri": "/"})


def test_request_waiting_for_auth_survives_reloads(site):
    with held_request(site) as client:
        reload(site)
        reload(site)
        site.auth.release.set()
        assert read_all(client).endswith(b"app")


def test_client_reset_cancels_the_auth_request(site):
    before = int(site.balancer.stat("service", "cli_abrt", SERVICE))
    with held_request(site) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()
        wait_until(lambda: int(site.balancer.stat("service", "cli_abrt", SERVICE)) == before + 1)
        wait_until(lambda: site.balancer.stat("service", "scur", SERVICE) == "0")


@pytest.mark.parametrize("name, path, expected", [
    ("alice", "/", "app 200"), ("403", "/", "verdict 403"), ("garbage", "/", "/page/500?%2F 500"),
    ("alice", "/status/503", "/page/503?%2Fstatus%2F503 503")])
def test_http2_client(site, name, path, expected):
    upload = ["--data", "x" * 100000] if name == "alice" else []
    assert site.curl("--http2", "--resolve", f"aegisagent.ai:443:{BALANCER}", "--cookie", f"session={name}", *upload,
                     "--write-out", " %{http_code} %{http_version}", f"https://aegisagent.ai{path}") == expected + " 2"


@pytest.mark.parametrize("path, status", [("/sso", 302), ("/nested", 302), ("/basic", 401), ("/vpn", 403)])
def test_ambiguous_path_cannot_bypass_named_middleware(site, path, status):
    assert site.request("open", f"GET {path}")["status"] == status
    check(site.request("open", f"GET {path}/../x"), {"status": 400, "app.method": None})


def test_named_basic_auth_keeps_its_challenge_on_an_error_page(site):
    denied = site.request("open", "GET /basic")
    assert denied["body"] == "page" and denied["www-authenticate"].startswith("Basic ")
    assert site.request("open", "GET /basic", {"Authorization": "Basic YTpi"})["body"] == "app"


def test_named_limit_counts_the_verified_user_across_routes_and_reloads(site):
    def status(host, name, forged):
        return site.request(host, "GET /nested", session(name) | {"Remote-User": forged})["status"]

    assert [status("limited", "alice", "a"), status("open", "alice", "b")] == [200, 200]
    reload(site)
    assert [status("limited", "alice", "c"), status("limited", "bob", "alice")] == [429, 200]


@pytest.mark.parametrize("path", ["/api../secret", "/api%2e%2e/secret", "/api/..%2Fsecret", "/api/..;/secret"])
def test_rewritten_path_cannot_leave_its_prefix(site, path):
    check(site.request("jail", f"GET {path}"), {"status": 400, "app.method": None})


def test_computed_headers(site):
    result = site.request("computed:80", "GET /p?ab=0&b=1", {"Cookie": "a=0; b=2", "X-In": "{host}"})
    check(result, {"app.x-a": "GET http://computed:80/p?ab=0&b=1 computed 80 /p ab=0&b=1 {a}", "app.x-b": "12{host}",
                   "app.x-client": result["app.x-real-ip"], "app.x-literal": "{host}", "x-uri": "/p?ab=0&b=1"})


def test_request_text_cannot_inject_a_header(site):
    check(site.request("computed", "GET /?b=%0D%0AX-Evil:1"),
          {"app.x-b": "%0D%0AX-Evil:1", "app.x-evil": None, "x-evil": None})


def test_oversized_computed_header_is_refused(site):
    assert site.request("computed", headers={"X-In": "a" * 17000})["status"] == 431


@pytest.mark.parametrize("host, line, expected", [
    ("open", "GET /status/418", {"status": 418, "body": "page", "retry-after": "7", "x-debug": None}),
    ("open", "HEAD /status/418", {"status": 418, "content-length": "4"}),
    ("unrouted", "GET /a", {"status": 404, "body": "page", "x-uri": "/a"}),
    ("discovered", "GET /status/418", {"status": 418, "body": "page", "x-uri": "/status/418"}),
    ("own", "GET /status/404", {"status": 404, "body": "{}", "content-type": "application/json"}),
    ("dead", "GET /", {"content-type": "text/x-page", "x-uri": "/"}),
    ("no-page", "GET /status/500", {"status": 500, "body": "500 Internal Server Error\n"}),
    ("oauth", "GET /a?b&c", {"status": 302, "location": "/sign_in?rd=http%3A%2F%2Foauth%2Fa%3Fb%26c"}),
])
def test_error_page(site, host, line, expected):
    check(site.request(host, line, session("401")), expected)


def test_explain_lists_middleware_in_order(site):
    output = subprocess.check_output([AEGISLB, "-f", site.balancer.conf, "--explain", "http://limited/"], text=True)
    positions = [output.index(text) for text in ("middleware tag", "page.html", SERVICE, "middleware per-user")]
    assert positions == sorted(positions)


@pytest.mark.parametrize("keys, cause", [
    ('middleware = "frist"', 'did you mean "first"'),
    ('middleware = "second"', "an earlier one"),
    ('}, { name = "first"', "another middleware has this name"),
    ('rate_limit = { requests = 1; store = "cluster"; }', "no cluster is configured"),
    ('rewrite = {}', "is empty"),
    ('rewrite = { add_prefix = "/a/.."; }', "a percent-encoded path"),
    ('rewrite = { regex = "("; replacement = "/"; }', "missing closing parenthesis"),
    ('rewrite = { regex = "(a)"; replacement = "/$2"; }', "rewrite.replacement"),
    ('redirect_regex = { regex = "a"; }', "replacement: missing"),
    ('headers = { request_set = { name = "A"; template = "{hots}"; }; }', "unknown variable {hots}"),
    (r'headers = { request_set = { name = "A"; template = "a\r\nB: c"; }; }', "without line breaks"),
    ('cors = { origins = "https://a.example/app"; }', "without a path"),
    ('cors = { origins = "*"; credentials = true; }', "browsers refuse"),
    ('forward_auth = "http://a"', "a group"),
    ('forward_auth = { url = "ftp://a"; }', "expected a URL"),
    ('forward_auth = { url = "https://a"; tls = false; }', "contradicts"),
    ('forward_auth = { url = "http://a"; copy_headers = "Content-Length"; }', "manages this header"),
    ('forward_auth = { url = "http://a"; copy_headers = "Remote-*"; }', "wildcards"),
    ('error_pages = { statuses = 200; body = ""; }', "400 to 599"),
    ('error_pages = { statuses = 500; }', "exactly one of"),
    ('error_pages = { statuses = 500; file = "absent.html"; }', "No such file"),
])
def test_bad_setting_is_reported_with_its_line(tmp_path, keys, cause):
    conf = tmp_path / "bad.conf"
    conf.write_text(f'''listeners = ({{ name = "l"; mode = "http"; bind = "*:80"; routes = ({{ respond = {{}}; }}); }});
        middleware = ({{ name = "first"; }}, {{ name = "second"; {keys}; }});''')
    result = subprocess.run([AEGISLB, "-c", "-f", conf], capture_output=True, text=True)
    assert result.returncode == 78 and "bad.conf:2: " in result.stderr and cause in result.stderr, result.stderr
