"""Forward auth, rewriting, CORS and error pages give the expected results, and the same results as Traefik 3."""

import contextlib
import json
import shutil

import pytest

from harness.lab import Process, wait_until
from harness.labs.middleware_lab import APP, AUTH, Site, check

URL = f"http://127.0.0.1:{AUTH}/verify?realm=a"
ORIGIN = "https://app.example"

# Each middleware in aegislb's and in Traefik's notation.
MIDDLEWARE = {
    "strip": ('rewrite = { strip_prefix = ["/api", "/v1/"]; }', {"stripPrefix": {"prefixes": ["/api", "/v1/"]}}),
    "stripre": ('rewrite = { strip_prefix_regex = "/v[0-9]+"; }', {"stripPrefixRegex": {"regex": ["/v[0-9]+"]}}),
    "add": ('rewrite = { add_prefix = "/app"; }', {"addPrefix": {"prefix": "/app"}}),
    "path": ('rewrite = { path = "/index.php"; }', {"replacePath": {"path": "/index.php"}}),
    "regex": ('rewrite = { regex = "^/old/(.*)"; replacement = "/new/${1}"; }',
              {"replacePathRegex": {"regex": "^/old/(.*)", "replacement": "/new/${1}"}}),
    "host": ('rewrite = { host = "inner:81"; }', {"headers": {"customRequestHeaders": {"Host": "inner:81"}}}),
    "moved": ('redirect_regex = { regex = "^http://moved/a/(.*)"; replacement = "https://b/$1"; status = 301; }',
              {"redirectRegex": {"regex": "^http://moved/a/(.*)", "replacement": "https://b/$1", "permanent": True}}),
    "cors": (f'''cors = {{ origins = ["{ORIGIN}"]; origin_regex = "https://[a-z]+[.]dev"; methods = ["GET", "PUT"];
                 headers = ["X-A", "X-B"]; expose_headers = ["ETag"]; credentials = true; max_age = "10m"; }}''',
             {"headers": {"accessControlAllowOriginList": [ORIGIN], "accessControlAllowMethods": ["GET", "PUT"],
                          "accessControlAllowOriginListRegex": ["^https://[a-z]+[.]dev$"], "addVaryHeader": True,
                          "accessControlAllowHeaders": ["X-A", "X-B"], "accessControlExposeHeaders": ["ETag"],
                          "accessControlAllowCredentials": True, "accessControlMaxAge": 600}}),
    "public": ('cors = { origins = "*"; }', {"headers": {"accessControlAllowOriginList": ["*"]}}),
    "auth": (f'''forward_auth = {{ url = "{URL}"; copy_headers = ["Remote-User", "Remote-Groups"];
                                   copy_cookies = ["session"]; }}''',
             {"forwardAuth": {"address": URL, "authResponseHeaders": ["Remote-User", "Remote-Groups"],
                              "addAuthCookiesToResponse": ["session"]}}),
    "filtered": (f'forward_auth = {{ url = "{URL}"; request_headers = ["Cookie"]; }}',
                 {"forwardAuth": {"address": URL, "authRequestHeaders": ["Cookie"]}}),
    "down": ('forward_auth = { url = "http://127.0.0.1:9"; }', {"forwardAuth": {"address": "http://127.0.0.1:9"}}),
    "errors": ('error_pages = { statuses = ["401", "5xx"]; backend = "app"; path = "/page/{status}"; }',
               {"errors": {"status": ["401", "500-599"], "service": "app", "query": "/page/{status}"}}),
}

ALICE = {"Cookie": "session=alice"}
PREFLIGHT = {"Origin": ORIGIN, "Access-Control-Request-Method": "PUT"}
FORGED = {"Remote-User": "root", "X-Forwarded-Uri": "/public", "X-Forwarded-Host": "public",
          "X-Forwarded-Method": "OPTIONS", "X-Forwarded-Proto": "https", "X-Forwarded-For": "192.0.2.1"}
ALLOWED = "access-control-allow-origin"

# The host, which lists the middleware in order; the request; its headers; the expected result.
CASES = [
    ("strip", "GET /api/a?b=/api", {}, {"app.target": "/a?b=/api", "app.x-forwarded-prefix": "/api"}),
    ("strip", "GET /api", {"X-Forwarded-Prefix": "/forged"}, {"app.target": "/", "app.x-forwarded-prefix": "/api"}),
    ("strip", "GET /api?a", {}, {"app.target": "/?a"}),
    ("strip", "GET /apiary", {}, {"app.target": "/ary"}),
    ("strip", "GET /v1/api/a", {}, {"app.target": "/api/a"}),
    ("strip", "GET /other/api", {}, {"app.target": "/other/api", "app.x-forwarded-prefix": None}),
    ("strip", "GET /api/a%20b%2Fc", {}, {"app.target": "/a%20b%2Fc"}),
    ("strip", "GET /%61pi/a", {}, {"app.target": "/a"}),
    ("strip", "GET /x/../api/./a/", {}, {"app.target": "/a/"}),
    ("strip", "GET /api//a", {}, {"app.target": "/a"}),
    ("stripre", "GET /v12/v3/a", {}, {"app.target": "/v3/a", "app.x-forwarded-prefix": "/v12"}),
    ("stripre", "GET /a/v12", {}, {"app.target": "/a/v12"}),
    ("add", "GET /", {}, {"app.target": "/app/"}),
    ("add", "POST /caf%C3%A9?a", {}, {"app.target": "/app/caf%C3%A9?a", "app.body": "data"}),
    ("strip.add", "GET /api/a", {}, {"app.target": "/app/a"}),
    ("add.strip", "GET /api/a", {}, {"app.target": "/app/api/a"}),
    ("path", "GET /a/b?c", {}, {"app.target": "/index.php?c", "app.x-replaced-path": "/a/b"}),
    ("regex", "GET /old/a/b?c", {}, {"app.target": "/new/a/b?c", "app.x-replaced-path": "/old/a/b"}),
    ("regex", "GET /older", {}, {"app.target": "/older", "app.x-replaced-path": None}),
    ("host", "GET /", {}, {"app.host": "inner:81", "app.x-forwarded-host": "host"}),
    ("moved", "GET /a/b%20c?d=e", {}, {"status": 301, "location": "https://b/b%20c?d=e"}),
    ("moved", "POST /a/", {}, {"status": 308, "location": "https://b/"}),
    ("moved", "GET /b", {}, {"app.target": "/b"}),
    ("cors", "GET /", {"Origin": ORIGIN}, {ALLOWED: ORIGIN, "vary": "Origin", "access-control-expose-headers": "ETag"}),
    ("cors", "GET /", {"Origin": "https://a.dev"}, {ALLOWED: "https://a.dev"}),
    ("cors", "GET /", {"Origin": "https://a.dev.example"}, {ALLOWED: None, "body": "app"}),
    ("cors", "GET /", {}, {ALLOWED: None, "vary": "Origin"}),
    ("cors", "OPTIONS /", PREFLIGHT,
     {"status": 200, ALLOWED: ORIGIN, "access-control-allow-methods": "GET,PUT", "access-control-max-age": "600",
      "access-control-allow-headers": "X-A,X-B", "access-control-allow-credentials": "true", "app.method": None}),
    ("cors", "OPTIONS /", {**PREFLIGHT, "Origin": "null"}, {ALLOWED: None, "app.method": None}),
    ("cors", "OPTIONS /", {"Origin": ORIGIN}, {"app.method": "OPTIONS"}),
    ("public", "GET /", {}, {ALLOWED: "*", "vary": None}),
    ("public", "OPTIONS /", PREFLIGHT, {ALLOWED: "*"}),
    ("cors.auth", "OPTIONS /", PREFLIGHT, {"status": 200, "auth.method": None}),
    ("cors.auth", "GET /", {"Origin": ORIGIN}, {"status": 302, ALLOWED: ORIGIN}),
    ("auth", "POST /a%20b?c", ALICE | FORGED,
     {"auth.method": "GET", "auth.target": "/verify?realm=a", "auth.host": f"127.0.0.1:{AUTH}", "auth.body": "",
      "auth.x-forwarded-method": "POST", "auth.x-forwarded-proto": "http", "auth.x-forwarded-host": "auth",
      "auth.x-forwarded-uri": "/a%20b?c", "app.remote-user": "alice", "app.remote-groups": "dev,ops",
      "app.x-private": None, "app.body": "data", "set-cookie": "app=1,session=renewed"}),
    ("auth", "GET /", {"Cookie": "session=202"} | FORGED, {"body": "app", "app.remote-user": None}),
    ("auth", "GET /", FORGED, {"status": 302, "location": "https://auth.example/", "set-cookie": "a=1,b=2",
                               "body": "log in", "app.method": None}),
    ("auth", "POST /", {"Cookie": "session=401"}, {"status": 401, "www-authenticate": "Bearer", "body": "verdict"}),
    ("auth", "HEAD /", {"Cookie": "session=403"}, {"status": 403, "app.method": None}),
    ("auth", "GET /", {"Cookie": "session=503"}, {"status": 503, "app.method": None}),
    ("auth", "GET /", {"Cookie": "session=truncated"}, {"status": 500, "app.method": None}),
    ("auth.strip", "GET /api/a", ALICE, {"auth.x-forwarded-uri": "/api/a", "app.target": "/a"}),
    ("strip.auth", "GET /api/a", ALICE, {"auth.x-forwarded-uri": "/a", "app.target": "/a"}),
    ("filtered", "GET /", ALICE | {"X-A": "1"}, {"auth.x-a": None, "app.x-a": "1"}),
    ("down", "GET /", ALICE, {"status": 500, "app.method": None}),
    ("errors", "GET /status/502", {}, {"status": 502, "body": "/page/502", "content-type": "text/x-page"}),
    ("errors", "GET /status/404", {}, {"status": 404, "body": "original"}),
    ("errors.auth", "GET /", {"Cookie": "session=401"}, {"status": 401, "body": "/page/401"}),
]
HOSTS = sorted({case[0] for case in CASES})
COMPARED = ("status", "location", "set-cookie", "vary", "access-control-", "app.method", "app.target", "app.body",
            "app.host", "app.remote-", "app.x-forwarded-prefix", "app.x-replaced-path", "auth.method", "auth.target",
            "auth.cookie", *(f"auth.x-forwarded-{name}" for name in ("method", "proto", "host", "uri", "for")))
each_case = pytest.mark.parametrize("host, line, headers, expected", CASES)


@pytest.fixture(scope="module")
def site(network, authority, tmp_path_factory):
    named = ",".join(f'{{ name = "{name}"; {keys}; }}' for name, (keys, _) in MIDDLEWARE.items())
    routes = ",".join(f'{{ host = "{h}"; middleware = {json.dumps(h.split("."))}; backend = "app"; }}' for h in HOSTS)
    with Site(network, authority, tmp_path_factory.mktemp("compared")) as site:
        site.start(f'''middleware = ({named});
            listeners = ({{ name = "web"; mode = "http"; bind = "*:80"; routes = ({routes}); }});
            backends = ({{ name = "app"; servers = ({{ name = "a"; address = "127.0.0.1:{APP}"; }}); }});''')
        yield site


@pytest.fixture(scope="module")
def traefik_port(site):
    def is_ready():
        assert process.running(), process.log()
        with contextlib.suppress(OSError):
            return site.request("add", port=81)["status"] == 200

    if not shutil.which("traefik"):
        pytest.skip("traefik is not on PATH")
    static, dynamic = site.folder / "static.yml", site.folder / "dynamic.yml"
    static.write_text(json.dumps({"global": {"checkNewVersion": False, "sendAnonymousUsage": False},
                                  "entryPoints": {"web": {"address": ":81"}},
                                  "providers": {"file": {"filename": str(dynamic), "watch": False}}}))
    dynamic.write_text(json.dumps({"http": {
        "middlewares": {name: settings for name, (_, settings) in MIDDLEWARE.items()},
        "routers": {f"r{i}": {"rule": f"Host(`{host}`)", "middlewares": host.split("."), "service": "app"}
                    for i, host in enumerate(HOSTS)},
        "services": {"app": {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{APP}"}]}}}}}))
    process = Process(site.machine("balancer"), site.folder / "traefik", "traefik", f"--configFile={static}")
    try:
        wait_until(is_ready, 60, "Traefik to load its routes")
        yield 81
    finally:
        process.kill()


def send(site, host, line, headers, port=80):
    return site.request(host, line, headers, "data" if line.startswith("POST") else None, port)


@each_case
def test_result_is_as_expected(site, host, line, headers, expected):
    check(send(site, host, line, headers), expected)


@each_case
def test_result_matches_traefik(site, traefik_port, host, line, headers, expected):
    ours, theirs = ({key: value for key, value in send(site, host, line, headers, port).items()
                     if key in expected or key.startswith(COMPARED)} for port in (80, traefik_port))
    assert ours == theirs
