"""A path that ends with /* means the path without it, unless that would open what the file protects."""

import re
import resource

import pytest

from harness.doors_lab import BOB, INSIDER, DoorsLab, entries, paths
from harness.lab import wait_until
from harness.labs.discovery_lab import HASH, router
from harness.peers.docker_mock import Docker

ADMIN, API = 'path = "/admin/*"; ', 'path = "/api/*"; '
WILDCARD = 'host = "*.example.test"; '
INSIDE = 'match = { client = "100.64.0.0/10"; }; '


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


def star_warnings(lab):
    return re.findall(r"this \* is not a wildcard(.*)", lab.run("-c").stderr)


@pytest.mark.parametrize("sites, https", [
    (["SITE APP" + paths(ADMIN + "PASSWORD")], ""),
    (["SITE APP", "SITE APP PASSWORD " + ADMIN], ""),
    (["SITE APP"], "routes = " + entries("SITE APP PASSWORD " + ADMIN)),
    (["SITE APP" + paths(ADMIN + "PASSWORD", 'path = "/admin/users"; API')], ""),
    (['SITE APP deny = "192.0.2.1";' + paths(ADMIN + "PASSWORD")], ""),
    (["SITE APP" + paths(ADMIN + "PASSWORD"), WILDCARD + "API VPN", "BLOCK"], ""),
    (['SITE APP path = "/*";' + paths(ADMIN + "PASSWORD")], ""),
], ids=["entry", "site", "route", "inherited", "with_deny", "below_other_rules", "in_starred_site"])
def test_a_password_covers_the_path_and_all_below(lab, sites, https):
    assert lab.load(*sites, https=https) == [] and star_warnings(lab) == []
    assert lab.statuses("/admin /admin/ /admin/users /admin/* /administer /") == [401] * 4 + [200] * 2
    assert lab.visit("/admin/users", BOB).status == 200


def test_a_route_that_keeps_the_rules_gets_the_requests(lab):
    lab.load("SITE APP PASSWORD VPN" + paths(API + "API", ADMIN + 'allow = "100.64.1.0/24";'))
    assert lab.run("-c").stderr == ""
    assert lab.visit("/api/x", BOB, INSIDER).seen["application"] == "API"
    assert lab.statuses("/api/x /admin/x", client=INSIDER) == [401, 403]


@pytest.mark.parametrize("sites, rule, status", [
    (["SITE APP PASSWORD" + paths(API + "PUBLIC")], "login", 401),
    (["SITE APP SSO", "SITE API PASSWORD " + API], "login", 200),
    (["SITE APP VPN", "SITE API PASSWORD " + API], "allow list", 403),
    (["SITE APP VPN" + paths(API + 'allow = "198.51.100.0/24";')], "allow list", 403),
    (['SITE APP deny = "198.51.100.0/24";', "SITE API " + API], "deny list", 403),
    (["SITE APP challenge = { requests = 0; };" + paths(API + "PUBLIC")], "challenge", 429),
    (["SITE BLOCK" + paths(API + "API")], "error response", 403),
    ([WILDCARD + "APP PASSWORD", "SITE API " + API], "login", 401),
    (["SITE APP PASSWORD", WILDCARD + "API priority = 1; " + API], "login", 401),
    (['SITE APP PASSWORD path = "/api/x";', "SITE API priority = 1; " + API], "login", 401),
    (['SITE APP PASSWORD match = { method = "GET"; };', "SITE API " + API], "login", 401),
], ids=["public", "forward_auth", "allow", "wider_allow", "deny", "challenge", "refusal", "wildcard",
        "from_wildcard", "priority", "condition"])
def test_a_route_that_would_skip_a_rule_stays_literal(lab, sites, rule, status):
    lab.load(*sites)
    assert star_warnings(lab) == [f', because the route would take requests away from the {rule} at line 3; '
                                  'if that is intended, write path = "/api"']
    assert lab.visit("/api/x").status == status


def test_a_route_does_not_replace_the_redirect_to_https(lab):
    lab.load("SITE APP PASSWORD", http="routes = " + entries('redirect = { scheme = "https"; };', API + "API"))
    assert "the redirect to HTTPS" in star_warnings(lab)[0]
    assert lab.visit("/api/x", tls=False).status == 301


@pytest.mark.parametrize("guarded, https, route, rule", [
    ("SITE APP PASSWORD", "", 'SITE APP path = "/*";', "login"),
    ("SITE APP PASSWORD", "", "APP " + API, "login"),
    (WILDCARD + "APP VPN " + API, "", "SITE APP " + API, "allow list"),
    ("SITE APP " + INSIDE, "", "SITE APP " + API, "match condition"),
    ("SITE APP", "PASSWORD", "SITE APP " + API, "login"),
    ("SITE APP", "VPN", "SITE APP " + API, "allow list"),
    ("SITE APP PASSWORD", "", "SITE API" + paths(API + "APP"), "login"),
], ids=["whole", "any_host", "starred", "condition", "listener_login", "listener_allow", "entry"])
def test_a_route_on_another_listener_is_no_way_around_a_rule(lab, guarded, https, route, rule):
    """With trusted_proxies, the listener has no redirect to HTTPS, which would also keep the star literal."""
    lab.load(guarded, https=https, http='trusted_proxies = ["192.0.2.1"]; routes = ' + entries(route))
    warning, = star_warnings(lab)
    assert f"the {rule} " in warning
    assert lab.visit("/api/x", tls=False).seen.get("application") != "APP"


@pytest.mark.parametrize("sites", [
    ["SITE APP " + INSIDE, "SITE APP " + ADMIN],
    ["SITE API" + paths('path = "/admin"; APP ' + INSIDE, ADMIN + "APP")],
], ids=["site", "entry"])
def test_a_route_is_no_way_around_a_condition(lab, sites):
    lab.load(*sites)
    warning, = star_warnings(lab)
    assert re.fullmatch(r', because the route lacks the match condition of the route at line \d; if that is intended, '
                        'write path = "/admin"', warning)
    assert lab.visit("/admin/x").seen.get("application") != "APP"


@pytest.mark.parametrize("sites, result", [
    (["SITE APP" + paths(API + "API", 'path = "/api/admin"; API PASSWORD')], "API"),
    (["SITE APP" + paths(API + "API", 'match = { path_regex = "[.]env$"; }; BLOCK')], "API"),
    (["SITE APP PASSWORD" + paths(API + "API")], "API"),
    (["SITE APP " + INSIDE + paths(API + "API")], "API"),
    (["SITE APP" + paths(API + 'redirect = { path = "/"; };')], 301),
    (["SITE APP " + INSIDE, "SITE API PASSWORD " + API], "API"),
    (["SITE APP " + INSIDE, "SITE API VPN " + API], "API"),
], ids=["entry", "block", "password", "condition", "redirect", "own_password", "own_list"])
def test_ordinary_routes_ignore_the_rules_of_other_routes(lab, sites, result):
    lab.load(*sites, http="routes = " + entries("LOGIN PASSWORD"))
    response = lab.visit("/api/x", BOB, INSIDER)
    assert star_warnings(lab) == [] and response.seen.get("application", response.status) == result


def test_rules_for_other_hosts_and_paths_do_not_count(lab):
    lab.load("SITE API " + API, 'SITE API PASSWORD path = "/admin";', 'host = "b.example.test"; API PASSWORD',
             http="VPN routes = " + entries("respond = { status = 404; };"))
    assert star_warnings(lab) == [] and lab.statuses("/api/x") == [200]


def test_many_stars_load_about_as_fast_as_other_paths(lab):
    def cpu_seconds(path):
        sites = [f'host = "s{i}.example.test"; backend = "app";' + paths(path + "VPN") for i in range(3000)]
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
        assert lab.check(*sites, top='backends = ({ name = "app"; APP });').returncode == 0
        return resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before
    assert cpu_seconds(ADMIN) < 3 * cpu_seconds('path = "/admin"; ') + 1


def test_a_starred_site_does_not_open_what_a_literal_entry_was_meant_for(lab):
    lab.load('SITE APP path = "/*";', "SITE APP PASSWORD exact = true; " + ADMIN)
    assert len(star_warnings(lab)) == 2 and lab.visit("/admin").status == 404


@pytest.mark.parametrize("sites, advice", [
    (["SITE APP" + paths('path = "/admin"; PASSWORD', ADMIN + "PASSWORD")], 'line 4 has path = "/admin"'),
    (['SITE APP path = "/admin/";', "SITE APP PASSWORD " + ADMIN], 'line 3 has path = "/admin"'),
    (["SITE APP" + paths('path = "/*"; PASSWORD')], 'line 3 has path = "/"'),
    (["SITE APP" + paths('path = "/Admin";', ADMIN + "PASSWORD")], "line 4 has"),
    (["SITE APP" + paths(ADMIN + "exact = true; PASSWORD")], 'remove exact, and write path = "/admin"'),
    (["SITE APP" + paths(API + "PUBLIC", 'path = "/api/a";', 'path = "/api/A";')], 'write path = "/api"'),
    (['SITE APP path = "/admin*";'], 'write path_prefix = "/admin"'),
    (['SITE APP path_prefix = "/admin/*";'], 'write path = "/admin"'),
    (['SITE APP path = "/a/*/b.c";'], 'write match = { path_regex = "^/a/.*/b[.]c(/|$)"; }'),
    (['SITE APP match = { any = { path = ["/a", "/b/*"]; }; };'], 'write path = "/b"'),
], ids=["both", "slash", "whole_site", "case", "exact", "conflict", "no_slash", "prefix", "middle", "match"])
def test_other_stars_load_with_advice(lab, sites, advice):
    lab.load(*sites)
    warning, = star_warnings(lab)
    assert advice in warning


def test_an_encoded_star_is_literal(lab):
    lab.load("SITE APP" + paths('path = "/admin/%2A"; PASSWORD'))
    assert star_warnings(lab) == [] and lab.statuses("/admin/* /admin/x") == [401, 200]


def test_a_door_that_the_star_reveals_is_only_a_warning(lab):
    door, = lab.load("SITE APP" + paths(ADMIN + "PASSWORD"), 'SITE APP path = "/admin/logs";')
    assert "/admin/logs gets past the login" in door.text


def test_the_reports_agree_and_the_backend_keeps_its_name(lab):
    lab.load("SITE APP" + paths(ADMIN + "API PASSWORD"))
    explained = lab.run("--explain", f"https://a.example.test:{lab.port}/admin/x").stdout
    assert "backend  a.example.test_admin__ " in explained
    assert re.search(r"a.example.test/admin .*a.example.test_admin__", lab.daemon.ask("show routes"))


def test_the_printed_file_means_the_same(lab):
    lab.check("SITE APP PASSWORD" + paths(API + "PUBLIC", ADMIN + "VPN"))
    lab.daemon.conf.write_text(lab.run("--print-config").stdout)
    lab.daemon.ask("reload")
    assert len(star_warnings(lab)) == 1 and lab.statuses("/api/x /admin/x") == [401, 403]


def test_no_star_skips_the_rules_of_a_container(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        docker.come("web", lab.app.port, **router("a", "Host(`a.example.test`)", middlewares="lock"),
                    **router("b", "Host(`b.example.test`)"), **{"http.middlewares.lock.basicauth.users": f"ann:{HASH}"})
        lab.load("SITE API " + API, "SITE API VPN " + ADMIN, 'host = "b.example.test"; API PASSWORD ' + ADMIN,
                 top=f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};')
        wait_until(lambda: lab.visit("/").status == 401, 30, "the container")
        assert star_warnings(lab) == [", because the route could take requests away from a login or an address list in "
                                      'a container\'s labels; write path = "/api"']
        assert lab.statuses("/api/x /admin/x", client=INSIDER) == [401, 503]
        assert any('write path = "/admin"' in notice["text"] for notice in lab.notices()), lab.notices()
        assert lab.statuses("/ /admin/x", host="b.example.test") == [200, 401]
        assert lab.visit("/admin/x", BOB, host="b.example.test").seen["application"] == "API"
