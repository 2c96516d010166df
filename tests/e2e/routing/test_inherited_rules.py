"""On one host, a route keeps the logins and address lists of the routes whose requests it takes."""

from base64 import b64encode

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, STRANGER, DoorsLab, paths
from harness.labs.dashboard_lab import write_users
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker

ANN = {"Authorization": "Basic " + b64encode(b"ann:secret").decode()}
ADMINS = 'auth = { users = "admins/users"; }; '
LOCKED, BELOW = 'path = "/admin"; PASSWORD ', 'path = "/admin/api"; '
ADMIN, WWW = "SITE APP " + LOCKED, "www.a.example.test"
BOTH = f'host = ["a.example.test", "{WWW}"]; '
WRITES, CANARY = 'match = { method = "POST"; }; ', 'match = { header = { name = "X-Canary"; }; }; priority = 1; '
STRIP = 'path = "/v1"; rewrite = { strip_prefix = "/v1"; }; '
LAN = 'client = "192.168.1.0/24";'


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        (lab.folder / "admins").mkdir()
        write_users(lab.folder / "admins", "ann", password="secret")
        yield lab


def admitted(lab, target, headers=None, **more):
    """Returns the visitors who reach an application."""
    return {name for name, login in {"anyone": {}, "bob": BOB, "ann": ANN}.items()
            if lab.visit(target, login | (headers or {}), **more).seen}


# The sites, of which the last takes the request, and that request.
TAKERS = {
    "separate site": (["SITE APP", ADMIN, "SITE API " + BELOW], {"target": "/admin/api"}),
    "star": (["SITE APP", ADMIN, 'SITE API path = "/admin/api/*";'], {"target": "/admin/api/x"}),
    "login in paths": (["SITE APP" + paths(LOCKED), "SITE API " + BELOW], {"target": "/admin/api"}),
    "starred login in paths": (["SITE APP" + paths('path = "/admin/*"; PASSWORD'), "SITE API " + BELOW],
                               {"target": "/admin/api"}),
    "priority": ([ADMIN, "SITE API priority = 5;"], {"target": "/admin"}),
    "header": (["SITE APP PASSWORD", 'SITE API match = { header = { name = "X-A"; }; };'],
               {"target": "/", "headers": {"X-A": "x"}}),
    "any token": (["SITE APP PASSWORD", 'SITE API match = { header = { name = "X-Api-Key"; }; };'],
                  {"target": "/", "headers": {"X-Api-Key": "x"}}),
    "login with a condition": (["SITE APP" + paths(WRITES + "PASSWORD"), 'SITE API path = "/api";'],
                               {"target": "/api", "method": "POST"}),
    "below a redirect": (["SITE APP PASSWORD", 'SITE path = "/admin"; redirect = "/";', "SITE API " + BELOW],
                         {"target": "/admin/api"}),
    "below a public route": (["SITE APP PASSWORD", 'SITE APP path = "/admin"; PUBLIC', "SITE API " + BELOW],
                             {"target": "/admin/api"}),
    "wildcard with a priority": ([ADMIN, 'host = "*.example.test"; API priority = 1;'], {"target": "/admin"}),
    "list for everyone": (["SITE APP PASSWORD", 'SITE API allow = "0.0.0.0/0"; ' + BELOW], {"target": "/admin/api"}),
}


@pytest.mark.parametrize("name", TAKERS)
def test_a_route_keeps_the_login_until_it_is_public(lab, name):
    (*others, taker), request = TAKERS[name]
    assert lab.load(*others, taker) == [] == lab.notices()
    assert "inherits the login at line" in lab.run("-c").stderr and admitted(lab, **request) == {"bob"}
    seen = lab.visit(**request | {"headers": BOB | request.get("headers", {})}).seen
    assert seen["application"] == "API" and "authorization" not in seen
    assert lab.load(*others, taker + " PUBLIC") == [] and lab.run("-c").stderr == ""
    assert lab.visit(**request).seen["application"] == "API"


def test_a_route_with_a_priority_leaves_its_other_paths_open(lab):
    lab.load(ADMIN, "SITE API priority = 5;")
    assert lab.statuses("/ /administrator /admin/x /Admin /admin.json /x/../admin") == [200] * 2 + [401] * 4


def test_an_ambiguous_path_does_not_get_past_an_inherited_login(lab):
    lab.load(ADMIN, "SITE APP priority = 1;", 'SITE APP path = "/hook"; priority = 2; PUBLIC')
    assert lab.statuses("/hook /admin/../hook") == [200, 400]


def test_a_repeated_header_does_not_get_past_an_inherited_login(lab):
    lab.load('SITE APP PASSWORD match = { header = { name = "X-Mode"; value = "edit"; }; };', "SITE APP priority = 1;")
    assert [lab.visit("/", {name: "edit"}).status for name in ("X-Mode", "X_Mode", "X-Other")] == [401, 401, 200]


def test_the_login_applies_under_each_exact_name(lab):
    assert lab.load(ADMIN, BOTH + "APP" + paths(STRIP)) == []
    assert lab.statuses("/ /admin /Admin /v1/x /v1/admin", host=WWW) == [200, 401, 401, 200, 401]
    assert lab.statuses("/admin /v1/admin", BOB, host=WWW) == [200, 200]
    assert f"# {WWW}: everyone\n#   except /admin: login\n" in lab.daemon.ask("show routes")
    lab.load(ADMIN, BOTH + "APP", 'SITE BLOCK path = "/admin/x";')
    assert lab.statuses("/admin/x", host=WWW) == [401]


def test_the_login_does_not_extend_to_a_wildcard_or_to_other_servers(lab):
    assert len(lab.load(ADMIN, 'host = ["a.example.test", "*.a.example.test"]; APP')) == 1
    assert lab.statuses("/admin", host=WWW) == [200]
    assert lab.load(ADMIN, BOTH + "API") == [] and lab.statuses("/admin", host=WWW) == [200]


def test_a_route_for_the_second_name_keeps_the_login_unless_it_has_that_very_path(lab):
    www = f'host = "{WWW}"; '
    lab.load(ADMIN, BOTH + "APP", www + "API " + BELOW, www + "APP " + STRIP)
    assert lab.statuses("/admin/api /v1/admin /v1/x", host=WWW) == [401, 401, 200]
    lab.load(ADMIN, BOTH + "APP" + paths(STRIP), www + 'APP path = "/admin"; ' + ADMINS)
    assert [admitted(lab, path, host=WWW) for path in ("/admin", "/admin.json", "/v1/admin")] == [{"ann"}] * 3


def test_many_names_with_rules_of_their_own_are_tenants(lab):
    names = [f"t{i}.example.test" for i in range(10)]
    doors = lab.load(f"host = {names}; APP".replace("'", '"'), *(f'host = "{n}"; APP {LOCKED}' for n in names[1:]))
    assert len(doors) == 9 and lab.statuses("/admin", host=names[0]) == [200]


@pytest.mark.parametrize("route, target",
                         [(BELOW, "/admin/api"), (STRIP, "/v1/admin"), ('path = "/x";', "/admin.json")])
def test_a_login_service_sees_the_headers_of_the_client(lab, route, target):
    edits = 'headers = { request_set = { Authorization = "Bearer alice"; }; request_remove = "Cookie"; };'
    lab.load("SITE APP " + edits, 'SITE APP SSO path = "/admin";', "SITE APP " + route + edits)
    lab.login.asked.clear()
    assert lab.statuses(target, {"Cookie": "a=b"}) == [401]
    assert {(request.get("authorization"), request["cookie"]) for request in lab.login.asked} == {(None, "a=b")}


def test_nobody_outside_an_inherited_list_can_try_passwords(lab):
    lab.load("SITE APP VPN", 'SITE API path = "/api"; PASSWORD')
    assert lab.statuses("/api") + lab.statuses("/api", BOB) + lab.statuses("/api", client=INSIDER) == [403, 403, 401]


def test_a_route_of_another_host_in_between_replaces_nothing(lab):
    lab.load("SITE APP PASSWORD", 'host = "*.example.test"; API priority = 1; ' + ADMINS,
             'SITE APP path = "/x"; priority = 2;')
    assert admitted(lab, "/x") == {"bob"}


def test_an_entry_for_preflights_inherits_like_any_other(lab):
    lab.load("SITE APP" + paths(LOCKED, 'match = { method = "OPTIONS"; }; priority = 1;'))
    assert lab.statuses("/ /admin", method="OPTIONS")[1] == 401


def test_a_rewritten_path_asks_for_the_login(lab):
    assert lab.load("SITE APP", ADMIN, "SITE APP " + STRIP) == []
    assert "/v1/admin is rewritten to a path with the login at line 4" in lab.run("-c").stderr
    assert lab.statuses("/v1/admin /v1/Admin /v1/x") == [401, 401, 200]
    assert lab.visit("/v1/admin", BOB).seen["target"] == "/admin"
    wait_until(lambda: "rewritten path has the access rule of line 4" in lab.daemon.ask("show failures"), 10, "advice")


@pytest.mark.parametrize("protected, asked", [
    ('path = "/admin";', "/admin/x"),
    ('path = "/panel"; rewrite = { strip_prefix = "/panel"; add_prefix = "/admin"; };', "/panel/x")])
def test_a_login_service_is_asked_about_the_protected_path(lab, protected, asked):
    lab.load("SITE APP SSO " + protected, "SITE APP " + STRIP)
    lab.login.asked.clear()
    lab.visit("/v1/admin/x")
    assert [request["uri"] for request in lab.login.asked] == [asked]


def test_a_rule_replaces_only_one_of_its_kind(lab):
    lab.load("SITE APP PASSWORD VPN", 'SITE API path = "/a"; ' + ADMINS, 'SITE API path = "/b"; allow = "10.0.0.1";')
    assert [admitted(lab, "/a", client=client) for client in (STRANGER, INSIDER)] == [set(), {"ann"}]
    assert [admitted(lab, "/b", client=client) for client in (INSIDER, "10.0.0.1")] == [set(), {"bob"}]


@pytest.mark.parametrize("sites", [
    ["SITE APP PASSWORD", 'SITE APP path = "/admin"; ' + ADMINS, "SITE API PASSWORD " + CANARY],
    ["SITE APP PASSWORD" + paths('path = "/admin"; ' + ADMINS, "API " + CANARY)]], ids=["separate", "paths"])
def test_a_canary_takes_no_path_from_another_login(lab, sites):
    assert lab.load(*sites) == []
    assert admitted(lab, "/", {"X-Canary": "1"}) == {"bob"} and admitted(lab, "/admin") == {"ann"}
    assert "bob" not in admitted(lab, "/admin", {"X-Canary": "1"})


def test_a_route_keeps_the_nearest_login(lab):
    lab.load("SITE APP PASSWORD" + paths('path = "/admin"; ' + ADMINS), "SITE API " + BELOW)
    assert admitted(lab, "/admin/api") == {"ann"}


def test_an_inherited_list_does_not_hide_a_way_past_a_block(lab):
    door, = lab.refusals("SITE APP VPN" + paths('path = "/admin"; BLOCK'), "SITE APP " + BELOW)
    assert "from 100.64.0.1 gets past the block" in door.text


def test_deny_lists_add_up(lab):
    first, second = 'deny = "192.0.2.1"; ', 'path = "/a"; deny = "192.0.2.2"; '
    for sites in ["SITE APP " + first, "SITE API " + second], ["SITE APP " + first + paths(second)]:
        assert lab.load(*sites) == []
        assert [lab.visit("/a", client=f"192.0.2.{i}").status for i in (1, 2, 3)] == [403, 403, 200]


@pytest.mark.parametrize("route, request_", [
    ('path = "/old"; redirect = { path = "/"; status = 302; };', {"target": "/old"}),
    ('path = "/robots.txt"; respond = { body = "a"; };', {"target": "/robots.txt"}),
    ('path = "/oauth2"; LOGIN', {"target": "/oauth2/open"}),
    ('path = "/outpost.goauthentik.io"; API', {"target": "/outpost.goauthentik.io/start"}),
    ('path = "/.well-known/acme-challenge"; API', {"target": "/.well-known/acme-challenge/x"}),
    ('match = { method = "OPTIONS"; }; respond = { status = 200; };', {"target": "/", "method": "OPTIONS"}),
    ('match = { method = "OPTIONS"; }; APP', {"target": "/", "method": "OPTIONS"}),
    ('match = { header = { name = "X-Api-Key"; value = "hunter2"; }; }; APP',
     {"target": "/", "headers": {"X-Api-Key": "hunter2"}}),
], ids=["redirect", "response", "login_service", "outpost", "acme", "fixed_preflight", "preflight", "secret"])
def test_some_separate_routes_inherit_nothing(lab, route, request_):
    assert lab.load("SITE APP SSO VPN", "SITE " + route) == [] and lab.run("-c").stderr == ""
    assert lab.visit(**request_).status != 403 and lab.statuses("/") == [403]


def test_the_reports_name_the_rule_and_the_line_that_drops_it(lab):
    lab.load("SITE APP", ADMIN, "SITE API " + BELOW)
    assert "lb.conf:5: GET https://a.example.test:%d/admin/api inherits the login at line 4; to drop that, add " \
        "public = true; to this route" % lab.port in lab.run("-c").stderr
    explained = lab.daemon.ask("explain a.example.test/admin/api")
    assert "inherits the access rules of routes[1], line 4" in explained and "public = true; at line 5" in explained
    assert lab.statuses("/admin/api") == [401]
    wait_until(lambda: "inherits the access rule at line 4" in lab.daemon.ask("show failures"), 10, "the advice")
    assert "add public = true; to the route" in lab.daemon.ask("show failures")
    assert "#   except /admin/api: login\n" in lab.daemon.ask("show routes")
    assert "faults: 0" in lab.daemon.ask("diagnose --check")
    lab.load(ADMIN, "SITE API priority = 5;", 'SITE API path = "/admin/logo"; priority = 6; PUBLIC')
    assert ": everyone\n#   except /admin/logo: everyone\n#   except /admin: login\n" in lab.daemon.ask("show routes")


def test_the_visitor_of_an_unlisted_proxy_meets_an_inherited_login(lab):
    api = 'SITE API path = "/api"; '
    for sites in ([f"SITE APP PASSWORD match = {{ not = {{ {LAN} }}; }};", api],
                  ["SITE APP PASSWORD", api, api + f"PUBLIC match = {{ {LAN} }};"]):
        lab.load(*sites)
        assert lab.statuses("/api", client="192.168.1.5") == [200]
        assert lab.statuses("/api", {"X-Forwarded-For": "203.0.113.9"}, "192.168.1.5") == [401]


def test_the_visitor_of_an_unlisted_proxy_meets_the_login_of_another_name(lab):
    lab.load(ADMIN, BOTH + f"APP match = {{ {LAN} }};")
    assert lab.statuses("/ /admin", {"X-Forwarded-For": "203.0.113.9"}, "192.168.1.5", WWW) == [200, 401]


def test_a_folder_hides_what_an_inherited_login_protects(lab):
    (lab.folder / "www/admin").mkdir(parents=True)
    (lab.folder / "www/admin/key").write_text("secret")
    (lab.folder / "www/index.txt").write_text("open")
    lab.load(ADMIN, f'SITE priority = 1; files = {{ root = "{lab.folder}/www"; listing = true; }};')
    assert lab.statuses("/index.txt /admin/key") + lab.statuses("/admin/key", BOB) == [200, 401, 200]
    with lab.send("/", {"Connection": "close"}) as sock:
        listing = b"".join(iter(lambda: sock.recv(65536), b""))
    assert b"index.txt" in listing and b"admin" not in listing


def test_a_container_takes_no_request_from_an_inherited_login(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        docker.come("web", lab.api.port, **router("b", "Host(`b.example.test`)"),
                    **router("a", "Host(`a.example.test`) && PathPrefix(`/admin/api/x`)"))
        lab.load(ADMIN, "SITE APP " + BELOW,
                 top=f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};')
        wait_until(lambda: lab.statuses("/", host="b.example.test") == [200], 30, "the container")
        assert lab.statuses("/admin/api/x") == [401]
