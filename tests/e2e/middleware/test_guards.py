"""Every guard against ambiguous paths, repeated and respelled headers, rewrites and error pages, in each protocol.

The table's further columns put each guard into short forms, against containers, on port 80 and on another node.
"""

import base64
import contextlib
import hashlib
import html
import http.client
import json
import re
from urllib.parse import urlencode

import pytest

from harness.lab import wait_until
from harness.labs import h3_lab
from harness.labs.access.guards_lab import (AUTH, DOMAIN, GUARDS, SPELLINGS, SSO, TIMEOUT, UNRESOLVED, Client, Echo,
                                            Policy, Sites, guarded, named_middleware, program, serving)
from harness.labs.dashboard_lab import basic, write_users
from harness.labs.middleware_lab import check, joined
from harness.labs.mtls_lab import Ca, Daemon, unused_port

PORT, PLAIN, PROXIED, NGINX, PHP, OAUTH, TRAEFIK = (unused_port() for _ in range(7))
ALICE, BOB = ("Authorization", "Bearer alice"), ("Authorization", basic("bob", "secret"))
SUBJECT = "X-Forwarded-Client-Subject"
APP = 'backend = "app";'
PAGE = 'error_pages = ({ statuses = "4xx"; backend = "app"; path = "/page"; });'
ONE_A_DAY = 'rate_limit = {{ requests = 1; per = "24h"; by = "header:{}"; }};'


def denied_if(condition):
    return [f"match = {{ {condition} }}; respond = {{ status = 403; }};", APP]


def open_if(condition):
    return [f"match = {{ {condition} }}; public = true; {APP}", SSO + APP]


def redirect_page(template):
    return [f'respond = {{ status = 404; }}; error_pages = ({{ statuses = 404; redirect = "{template}"; }});']


def redirect_regex(regex, replacement):
    return [f'redirect_regex = {{ regex = "{regex}"; replacement = "{replacement}"; }}; {APP}']


ROUTES = {
    **{name: [f'path = "/admin"; middleware = ["mark", "{name}"]; {APP}', APP] for name in GUARDS},
    "sso": [SSO + APP],
    "sso-stripped": ['middleware = ["strip", "sso"];' + APP],
    "sso-filtered": ['forward_auth = { url = "POLICY"; copy_headers = "X-Token"; request_headers = "X-Token"; };'
                     + APP],
    "sso-page": ['middleware = ["page", "sso"];' + APP],
    "sso-url": ['middleware = ["original-url", "sso"];' + APP],
    "auth-page": [AUTH + PAGE + APP],
    "denied-page": ['deny = ["127.0.0.0/8"];' + AUTH + PAGE + APP],
    "certificate": [APP],
    "cors": ['cors = { origins = "https://good.test"; };' + APP],
    "per-key": [ONE_A_DAY.format("X-Key") + APP],
    "per-address": [ONE_A_DAY.format("X-Forwarded-For") + APP],
    "per-sso-user": [ONE_A_DAY.format("Remote-User") + APP
                     + 'forward_auth = { url = "POLICY"; copy_headers = "Remote-User"; };'],
    "per-basic-user": [ONE_A_DAY.format("Remote-User") + AUTH + APP],
    "flight-key": ['in_flight = { requests = 1; by = "header:X-Key"; };' + APP],
    "flight-user": ['path = "/admin/hold"; public = true; middleware = "flight-user";' + APP,
                    'middleware = ["flight-user", "sso"];' + APP],
    "no-debug": denied_if('header = { name = "X-Debug"; };'),
    "public-tenant": open_if('header = { name = "X-Tenant"; value = "public"; };'),
    "public-cookie": open_if('cookie = { name = "tenant"; value = "public"; };'),
    "public-query": open_if('query = { name = "do"; value = "view"; };'),
    "canary": ['match = { header = { name = "X-Canary"; value = "1"; }; };' + SSO + APP, SSO + APP],
    "to-path": redirect_page("{path}/"),
    "to-query": redirect_page("{query:next}"),
    "to-host": redirect_page("https://{host}{query:next}"),
    "to-team": redirect_page("https://{query:team}.example.test/"),
    "to-header": ['respond = { body = ""; };'
                  'headers = { response_set = { name = "Location"; template = "{uri}"; }; };'],
    "regex-path": redirect_regex("^https://[^/]+/old/(.*)", "/$1"),
    "regex-host": redirect_regex("^https://[^/]+/old(.*)", "https://new.test$1"),
    "regex-www": redirect_regex("^(https://)regex-(.*)", "$1$2"),
    "nginx": ['path = "/oauth2"; backend = "oauth";',
              f'''forward_auth = {{ url = "http://127.0.0.1:{OAUTH}/oauth2/auth";
                                   copy_headers = ["X-Auth-Request-User"]; }};
              error_pages = ( {{ statuses = [401]; redirect = "/oauth2/sign_in?rd={{uri|urlencode}}"; }} );
              backend = "nginx";'''],
    "php": [SSO + 'backend = "php";'],
}

FORGED = [(name, "root") for name in ("Remote-User", "Remote_User", "Remote.User", "remote~user")]
NOT_FORGED = {f"app.{name.lower()}": None for name, _ in FORGED}
# Host, target, headers and the expected result, in order. "app.*" is what the application got, and "auth.*" what the
# auth service got first.
CASES = [
    ("sso", "/public/a/../b?c/../d", [], {"auth.uri": "/public/b?c/../d", "app.target": "/public/b?c/../d"}),
    ("sso", "/public/../admin/s", [ALICE], {"auth.uri": "/admin/s", "app.target": "/admin/s"}),
    ("sso", "/p/a%2Fb;v=1//%7Ec", [ALICE], {"auth.uri": "/p/a%2Fb;v=1//%7Ec", "app.target": "/p/a%2Fb;v=1//%7Ec",
                                            "app.remote-user": "alice"}),
    ("sso", "//x/admin/s", [], {"status": 401}),
    ("sso", "//a;b/./c%2Fd%5Ce%3Bf", [ALICE], {"status": 400}),
    ("sso-stripped", "/api/admin", [], {"status": 401}),
    ("sso-stripped", "/x/../apiadmin", [], {"status": 401}),
    ("sso-url", "/public/../admin", [], {"auth.x-original-url": "/admin"}),
    # Identity headers
    ("sso", "/", FORGED, {"status": 200, "auth.remote-user": None, **NOT_FORGED}),
    ("sso", "/", [*FORGED, ALICE], {**NOT_FORGED, "app.remote-user": "alice", "app.authorization": "Bearer verified"}),
    ("sso-filtered", "/", [("X-Token", "a"), ("X_Token", "b")], {"auth.x-token": "a", "app.x-token": None}),
    ("sso-page", "/admin", [*FORGED, BOB], {"status": 401, "app.target": "/page", "app.authorization": None,
                                            **NOT_FORGED}),
    ("auth-page", "/", [*FORGED, ("Authorization", basic("root", "guess"))],
     {"status": 401, "app.target": "/page", "app.authorization": None, **NOT_FORGED}),
    ("auth-page", "/", [*FORGED, BOB], {**NOT_FORGED, "app.remote-user": "bob", "app.authorization": BOB[1]}),
    ("denied-page", "/", [*FORGED, BOB], {"status": 403, "app.target": "/page", "app.authorization": None,
                                          **NOT_FORGED}),
    ("auth", "/admin", [BOB, ("Authorization", basic("root", "guess"))], {"status": 401}),
    *(("certificate", "/", [(name, "forged")], {"status": 200, f"app.{name.lower()}": None})
      for name in (SUBJECT, "X.Forwarded.Client.Subject", "X.Forwarded_For", "X.Real.IP", "X.Forwarded.Prefix")),
    # Limits by header
    ("per-key", "/", [("X.Key", "c"), ("X-Key", "a"), ("X-Key", "b")], {"app.x-key": "a", "app.x.key": None}),
    ("per-key", "/", [("X.Key", "a")], {"status": 429}),
    ("flight-key", "/", [("X_Key", "c"), ("X-Key", "a"), ("X-Key", "b")], {"app.x-key": "a", "app.x_key": None}),
    ("per-address", "/", [("X-Forwarded-For", "192.0.2.1")], {"status": 200}),
    ("per-address", "/", [("X-Forwarded-For", "192.0.2.2")], {"status": 429}),
    ("per-sso-user", "/", [ALICE, ("Remote-User", "a")], {"app.remote-user": "alice"}),
    ("per-sso-user", "/", [ALICE, ("Remote-User", "b")], {"status": 429}),
    ("per-sso-user", "/", [("Remote-User", "alice")], {"status": 200}),
    ("per-basic-user", "/", [("Remote-User", "bob")], {"status": 401}),
    ("per-basic-user", "/", [BOB, ("Remote-User", "a")], {"app.remote-user": "bob"}),
    ("per-basic-user", "/", [BOB, ("Remote-User", "b")], {"status": 429}),
    # CORS
    ("cors", "/", [("Origin", "https://good.test")], {"access-control-allow-origin": "https://good.test"}),
    ("cors", "/", [("Origin", "https://bad.test"), ("Origin", "https://good.test")],
     {"status": 200, "access-control-allow-origin": None}),
    # Conditions
    ("no-debug", "/", [("X-Debug", "1")], {"status": 403}),
    ("no-debug", "/", [("X_Debug", "1")], {"status": 400}),
    ("no-debug", "/", [("X.Debug", "1")], {"status": 400}),
    ("public-tenant", "/private", [("X-Tenant", "public")] * 2, {"status": 200}),
    ("public-tenant", "/private", [("X-Tenant", "public"), ("X-Tenant", "other")], {"status": 400}),
    ("public-tenant", "/private", [("X-Tenant", "public"), ("X_Tenant", "other")], {"status": 400}),
    ("public-tenant", "/private", [("X_Tenant", "public")], {"status": 401}),
    ("public-cookie", "/private", [("Cookie", "a=b; tenant=public")], {"status": 200}),
    ("public-cookie", "/private", [("Cookie", "tenant=other"), ("Cookie", "tenant=public")], {"status": 400}),
    ("public-query", "/private?do=view", [], {"status": 200}),
    ("public-query", "/private?do=view&d%6F=delete", [], {"status": 400}),
    ("canary", "/", [("X-Canary", "0"), ("X-Canary", "1")], {"status": 200}),
    # Redirects
    *((host, target, [], {"location": location}) for host, target, location in [
        ("to-path", "/a", "/a/"),
        ("to-path", "//other.test", "/other.test/"),
        ("to-path", "/\\other.test", "/other.test/"),
        ("to-query", "/?next=https://other.test", "/https://other.test"),
        ("to-query", f"/?next=https://to-query.{DOMAIN}/a", f"https://to-query.{DOMAIN}/a"),
        ("to-host", "/?next=/a", f"https://to-host.{DOMAIN}/a"),
        ("to-host", "/?next=@other.test", f"https://to-host.{DOMAIN}/@other.test"),
        ("to-team", "/?team=a", "https://a.example.test/"),
        ("to-team", "/?team=other.test/", "https://other.test%2F.example.test/"),
        ("to-header", "///other.test?a", "/other.test?a"),
        ("regex-path", "/old//other.test", "/other.test"),
        ("regex-path", "/%6Fld/a", "/a"),
        ("regex-host", "/old/a", "https://new.test/a"),
        ("regex-host", "/old.other.test", "https://new.test/.other.test"),
        ("regex-www", f"/a?b=https://www.{DOMAIN}", f"https://www.{DOMAIN}/a?b=https://www.{DOMAIN}"),
    ]),
]


def configuration(app, policy):
    routes = ",\n".join(f'{{ host = "{name}.{DOMAIN}"; {route} }}' for name, some in ROUTES.items() for route in some)
    backends = {"app": app.port, "nginx": NGINX, "php": PHP, "oauth": OAUTH}
    named = {
        "strip": 'rewrite = { strip_prefix = "/api"; };',
        "original-url": 'headers = { request_set = { name = "X-Original-URL"; template = "{uri}"; }; };',
        "page": PAGE,
        "flight-user": 'in_flight = { requests = 1; by = "header:Remote-User"; };',
    }
    return f"""
        {named_middleware(named)}
        listeners = (
            {{ name = "web"; mode = "http"; bind = "127.0.0.1:{PORT}"; quic = {h3_lab.is_built_in()};
               tls = {{ certificates = ["server.pem"]; client_ca = "ca.crt"; client_auth = "optional"; }};
               timeouts = {{ response = "1h"; idle = "1h"; }}; routes = ({routes}); }},
            {{ name = "plain"; mode = "http"; bind = "127.0.0.1:{PLAIN}"; routes = ({routes}); }},
            {{ name = "proxied"; mode = "http"; bind = "127.0.0.1:{PROXIED}"; trusted_proxies = "127.0.0.2";
               routes = ({{ match = {{ header = {{ name = "X-Real-IP"; value = "10.0.0.1"; }}; }}; {APP} }}); }});
        backends = ({",".join(f'''{{ name = "{name}"; health = {{ type = "none"; }};
            servers = ({{ name = "a"; address = "127.0.0.1:{port}"; }}); }}''' for name, port in backends.items())});
        """.replace("POLICY", f"http://127.0.0.1:{policy.port}/")


@pytest.fixture(scope="module")
def lb(network, tmp_path_factory):
    folder = tmp_path_factory.mktemp("guards")
    ca = Ca(folder, "ca")
    ca.issue("server", "server")
    ca.issue("carol")
    write_users(folder, "bob", password="secret")
    with serving(Echo) as app, serving(Policy) as policy:
        daemon = Daemon(folder)
        daemon.app, daemon.policy, daemon.text = app, policy, configuration(app, policy)
        with daemon.running(daemon.text), Client("h1", PORT, folder).connect(f"in-flight.{DOMAIN}", "http/1.1",
                                                                             None) as held:
            held.sendall(f"GET /admin/hold HTTP/1.1\r\nHost: in-flight.{DOMAIN}\r\n\r\n".encode())
            assert app.holding.wait(TIMEOUT)
            assert Client("h1", PORT, folder).request("rate-limit", "/admin")["status"] == 200
            yield daemon


@pytest.fixture(scope="module", params=["h1", "h2", "h3"])
def client(request, lb):
    return Client(request.param, PORT, lb.folder)


def plain(port, host, target, headers=None, body=None, source="127.0.0.1"):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, TIMEOUT, (source, 0))) as connection:
        connection.request("POST" if body else "GET", target, body, {"Host": f"{host}.{DOMAIN}", **(headers or {})})
        response = connection.getresponse()
        return {**joined(response.headers), "status": response.status, "body": response.read().decode()}


@pytest.mark.parametrize("guard", GUARDS)
def test_no_spelling_of_a_path_evades_a_route(client, guard):
    status = GUARDS[guard][1] or 200
    results = client.request_all(guard, SPELLINGS + UNRESOLVED, length=2 * (status == 413))
    assert results["/admin/s"]["status"] == status
    assert {path: result for path, result in results.items() if result["status"] != 400
            and (result["status"], result.get("x-guarded")) != (status, "yes")} == {}
    assert client.request(guard, "/public/a%2Fb;c")["status"] == 200


def test_no_spelling_of_a_path_evades_the_auth_service(client):
    statuses = {path: client.request("sso", path)["status"] for path in SPELLINGS}
    assert {path: status for path, status in statuses.items() if status not in (400, 401)} == {}


def test_each_case_gets_its_expected_response(lb, client):
    # Another first host gives the limits of these routes new counters.
    lb.reload(re.sub(r'(host = )("per-[^"]+")', rf'\1["{client.protocol}-" \2, \2]', lb.text))
    failed = []
    for host, target, headers, expected in CASES:
        lb.policy.asked.clear()
        result = client.request(host, target, headers)
        for prefix, seen in ("app", result["body"].startswith("{") and json.loads(result["body"])), \
                ("auth", lb.policy.asked and lb.policy.asked[0]):
            result |= {f"{prefix}.{name}": value for name, value in (seen or {}).items()}
        if (actual := {key: result.get(key) for key in expected}) != expected:
            failed.append(f"{host} {target} {headers}: got {actual} with status {result['status']}")
    assert not failed, "\n".join(failed)


def test_claimed_name_does_not_hold_a_verified_users_slot(lb):
    claim = {"Remote-User": "alice"}
    lb.app.holding.clear()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PLAIN, TIMEOUT)) as held:
        held.request("GET", "/admin/hold", headers={"Host": f"flight-user.{DOMAIN}", **claim})
        assert lb.app.holding.wait(TIMEOUT)
        check(plain(PLAIN, "flight-user", "/admin/hold", claim), {"status": 429})
        check(plain(PLAIN, "flight-user", "/", dict([ALICE])), {"status": 200})


def test_condition_on_a_removed_header_evades_no_guard(lb):
    check(plain(PLAIN, "public-tenant", "/private", {"X-Tenant": "public", "Connection": "X-Tenant"}), {"status": 400})
    for source, status in ("127.0.0.1", 404), ("127.0.0.2", 200):
        check(plain(PROXIED, "any", "/", {"X-Real-IP": "10.0.0.1"}, source=source), {"status": status})


# --- short forms, discovered routes, the redirect listener and two nodes ---

def site_routes(guard, port):
    """Returns the sites of the first node. All lead to one server, under several names."""
    app, rule = f'servers = ["127.0.0.1:{port}"];', guarded(guard)
    alias, mapped = app.replace("127.0.0.1", "localhost"), app.replace("127.0.0.1", "[::ffff:127.0.0.1]")
    sites = {
        "short": [f'path = "/admin"; {rule} {app}', app,
                  f'path = "/api"; rewrite = {{ strip_prefix = "/api"; }}; {app}',
                  f'path = "/v1"; rewrite = {{ regex = "^/v1(.*)"; replacement = "$1"; }}; {alias}',
                  f'path = "/raw"; rewrite = {{ strip_prefix = "/raw"; verbatim = true; }}; {mapped}'],
        "moved": [f'path = "/app/admin"; {rule} rewrite = {{ strip_prefix = "/app"; }}; {app}',
                  f'path = "/api"; rewrite = {{ strip_prefix = "/api"; }}; {alias}'],
        "file": [f'path = "/admin"; {rule} {app}'],
        "site": [rule + app],
        "priority": [f"priority = 1; {rule} {app}"],
        "path": [f'path = "/admin"; {rule} {app}'],
        "*.wild": [rule + app],
    }
    return [f'host = "{name}-{guard}.{DOMAIN}"; {route}' for name, routes in sites.items() for route in routes]


LIMITS = ["rate-limit", "in-flight", "challenge", "max-body", "auto-ban"]


def start_containers(sites, guard):
    first, second = sites.nodes
    first.container(f"file-{guard}", {"": [], "/admin/own": [], "/api": ["strip"]}
                    | ({} if guard in LIMITS else {"/admin/s": []}))
    first.container(f"labels-{guard}", {"": [], "/admin": ["mark@file", f"{guard}@file"], "/api": ["strip"]})
    for name in "site", "priority", "path":
        first.container(f"{name}-{guard}", {"": []}, tls=False)
    second.container(f"app.wild-{guard}", {"": []})
    second.container(f"path-{guard}", {"": []})


@pytest.fixture(scope="module")
def sites(network, tmp_path_factory):
    with Sites(tmp_path_factory.mktemp("sites")) as lab:
        lab.start([route for guard in GUARDS for route in site_routes(guard, lab.app.port)], [])
        for guard in GUARDS:
            start_containers(lab, guard)
        lab.await_containers()
        lab.exhaust_limits("site-rate-limit", "site-in-flight")
        yield lab


@pytest.fixture(scope="module", params=["h1", "h2", "h3"])
def visitor(request, sites):
    return Client(request.param, sites.nodes[0].port, sites.folder)


def unguarded(client, guard, host, paths):
    """Returns the requests that the application served although they had not passed the guard."""
    status = GUARDS[guard][1]
    if not status:  # a rewritten request gets the limit without the mark; see test_rewrite_guards.py
        paths = [path for path in paths if not path.startswith(("/api", "/v1", "/raw"))]
    results = client.request_all(f"{host}-{guard}", paths, length=2 * (status == 413))
    return {path: result["body"] for path, result in results.items()
            if result["status"] == 200 and (status or result.get("x-guarded") != "yes")}


def status_of(client, guard, host, path):
    return client.request(f"{host}-{guard}", path, length=2 * (guard == "max-body"))["status"]


def spellings(client, *prefixes):
    """The spellings do not depend on the protocol, so only HTTP/1.1 tries all of them."""
    paths = SPELLINGS + UNRESOLVED if client.protocol == "h1" else SPELLINGS[:2]
    return [prefix + path for prefix in prefixes for path in paths]


def to_admin(paths):
    """A rewrite resolves dot segments, so these paths no longer lead to /admin."""
    return [path for path in paths if not path.endswith(tuple(UNRESOLVED[:2]))]


@pytest.mark.parametrize("guard", GUARDS)
def test_short_forms(visitor, guard):
    assert unguarded(visitor, guard, "short", spellings(visitor, "", "/raw")) == {}
    for host, prefix in ("short", "/api"), ("short", "/v1"), ("moved", "/api"):
        assert unguarded(visitor, guard, host, to_admin(spellings(visitor, prefix))) == {}
        assert [status_of(visitor, guard, host, prefix + path) for path in ("/admin/s", "/adminer")] \
            == [GUARDS[guard][1] or 200, 200]
    assert status_of(visitor, guard, "short", "/admin/s") == (GUARDS[guard][1] or 200)


@pytest.mark.parametrize("guard", GUARDS)
@pytest.mark.parametrize("host", ["file", "labels"])
def test_discovered_routes(visitor, guard, host):
    assert unguarded(visitor, guard, host, spellings(visitor, "") + to_admin(spellings(visitor, "/api"))) == {}
    assert [status_of(visitor, guard, host, path) for path in ("/admin/s", "/api/admin/s", "/public", "/api/public")] \
        == [GUARDS[guard][1] or 200, GUARDS[guard][1] or 200, 200, 200]


@pytest.mark.parametrize("guard", LIMITS)
def test_a_limit_does_not_block_a_more_specific_container(sites, guard):
    for member, host in (sites.nodes[0], "file"), (sites.nodes[1], "app.wild"), (sites.balancer, "app.wild"):
        check(Client("h1", member.port, sites.folder).request(f"{host}-{guard}", "/admin/own"),
              {"status": 200, "x-guarded": None})


@pytest.mark.parametrize("guard", GUARDS)
def test_redirect_listener(sites, guard):
    port = sites.nodes[0].plain_port
    for host in "site", "priority", "path":
        check(plain(port, f"{host}-{guard}", "/admin/s"), {"location": f"https://{host}-{guard}.{DOMAIN}/admin/s"})
        for path in SPELLINGS + UNRESOLVED:
            assert plain(port, f"{host}-{guard}", path)["status"] != 200, (host, path)
    check(plain(port, f"path-{guard}", "/public"), {"status": 200})


@pytest.mark.parametrize("guard", GUARDS)
@pytest.mark.parametrize("protocol", ["h1", "h2"])
def test_two_nodes(sites, protocol, guard):
    balancer, second = (Client(protocol, node.port, sites.folder) for node in (sites.balancer, sites.nodes[1]))
    balancer.shares_connections = False  # so that the requests reach both nodes
    for client in balancer, second:
        assert unguarded(client, guard, "path", spellings(client, "")) == {}
    assert status_of(second, guard, "path", "/public") == 200
    if guard in LIMITS:
        return
    assert {status_of(balancer, guard, "app.wild", "/admin") for _ in range(4)} == {GUARDS[guard][1]}
    for client in balancer, second:
        assert unguarded(client, guard, "app.wild", ["/admin", "/admin/s"]) == {}
    host = f"app.wild-{guard}.{DOMAIN}"
    assert f"because first protects *.wild-{guard}.{DOMAIN} with" in sites.nodes[1].problems("route_protected")[host]
    assert "is set on first but not on second" in sites.balancer.problems("host_access_differs")[host]


# --- real servers ---

@pytest.fixture(scope="module")
def php(lb):
    (lb.folder / "echo.php").write_text("<?php echo json_encode($_SERVER);")
    with program(lb.folder, PHP, "php", "-S", f"127.0.0.1:{PHP}", "echo.php"):
        yield


@pytest.mark.parametrize("mark", "-_.")
def test_php_gets_no_forged_identity(php, client, mark):
    names = ["Remote-User", SUBJECT, "X-Forwarded-Client-Fingerprint", "X-Forwarded-For", "X-Real-IP", "X-Control"]
    forged = [(name.replace("-", mark), "forged") for name in names]
    for user, headers in (None, forged), ("carol", [*forged, ALICE]):
        seen = json.loads(client.request("php", "/", headers, user=user)["body"])
        assert [name for name, value in seen.items() if "forged" in str(value)] == ["HTTP_X_CONTROL"]
    check(seen, {"HTTP_REMOTE_USER": "alice", "HTTP_X_FORWARDED_CLIENT_SUBJECT": "CN=carol"})


@pytest.fixture(scope="module")
def oauth(lb):
    """Runs nginx, and oauth2-proxy with one local user. The provider's URLs are never requested."""
    folder, nowhere = lb.folder, "http://127.0.0.1:1/"
    for name in "admin", "public":
        (folder / name).mkdir()
        (folder / name / "s.txt").write_text(f"{name} text")
    (folder / "htpasswd").write_text(f"dave:{{SHA}}{base64.b64encode(hashlib.sha1(b'secret').digest()).decode()}\n")
    temporary = " ".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(f"""daemon off; master_process off; pid nginx.pid; user root; events {{ }}
        http {{ access_log off; {temporary} server {{ listen 127.0.0.1:{NGINX}; root .;
            add_header X-User $http_x_auth_request_user; }} }}""")
    with program(folder, NGINX, "nginx", "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"), program(
            folder, OAUTH, "oauth2-proxy", f"--http-address=127.0.0.1:{OAUTH}", "--reverse-proxy", "--set-xauthrequest",
            "--skip-auth-route=^/public/", "--htpasswd-file=htpasswd", "--email-domain=*", "--cookie-secure=false",
            f"--cookie-secret={'s' * 32}", "--provider=github", "--client-id=a", "--client-secret=b",
            *(f"--{name}-url={nowhere}" for name in ("login", "redeem", "validate"))):
        yield


def test_oauth2_proxy_skips_only_public_paths(oauth, client):
    check(client.request("nginx", "/public/s.txt"), {"body": "public text"})
    for path in SPELLINGS:
        assert client.request("nginx", path + ".txt")["status"] in (302, 400), path


def test_oauth2_proxy_returns_to_the_url_after_login(oauth):
    target = "/admin/s.txt?a=1&b=%20"
    page = plain(PLAIN, "nginx", plain(PLAIN, "nginx", target)["location"])["body"]
    form = {"rd": html.unescape(re.search('name="rd" value="(.*?)"', page)[1]),
            "username": "dave", "password": "secret"}
    login = plain(PLAIN, "nginx", "/oauth2/sign_in", {"Content-Type": "application/x-www-form-urlencoded"},
                  urlencode(form))
    check(login, {"status": 302, "location": target})
    check(plain(PLAIN, "nginx", target, {"Cookie": login["set-cookie"].split(";")[0]}),
          {"body": "admin text", "x-user": "dave"})


def test_traefik_serves_the_same_dot_segments(lb, oauth):
    (lb.folder / "traefik-routes.yml").write_text(json.dumps({"http": {
        "routers": {"a": {"rule": "PathPrefix(`/`)", "middlewares": ["sso"], "service": "nginx"}},
        "middlewares": {"sso": {"forwardAuth": {"address": f"http://127.0.0.1:{OAUTH}/oauth2/auth"}}},
        "services": {"nginx": {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{NGINX}"}]}}}}}))
    with program(lb.folder, TRAEFIK, "traefik", f"--entrypoints.web.address=127.0.0.1:{TRAEFIK}",
                 "--providers.file.filename=traefik-routes.yml", "--global.checknewversion=false",
                 "--global.sendanonymoususage=false"):
        wait_until(lambda: plain(TRAEFIK, "nginx", "/public/s.txt")["status"] == 200, 30, "Traefik's router")
        for path, served in {"/public/../admin/s.txt": False, "/public/%2e%2e/admin/s.txt": False,
                             "/admin/../public/s.txt": True, "/public/a/../s.txt": True}.items():
            assert [plain(port, "nginx", path)["status"] == 200 for port in (PLAIN, TRAEFIK)] == [served] * 2, path
