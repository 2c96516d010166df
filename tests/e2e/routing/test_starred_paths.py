"""A path that ends with /* means the path without it."""

import re
import resource
from base64 import b64encode

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, DoorsLab, entries, paths
from harness.labs.dashboard_lab import write_users
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker

ADMIN, API = 'path = "/admin/*"; ', 'path = "/api/*"; '
WILDCARD = 'host = "*.example.test"; '
ENV_BLOCK = 'BLOCK match = { path_regex = "[.]env$"; };'
INSIDE = 'match = { client = "100.64.0.0/10"; }; '


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


def star_warnings(lab):
    return re.findall(r"(?:this \* is not a wildcard|means the same path|despite the \*)(.*)", lab.run("-c").stderr)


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


def test_the_password_of_a_starred_entry_replaces_that_of_its_site(lab):
    (lab.folder / "admins").mkdir()
    write_users(lab.folder / "admins", "ann", password="secret")
    lab.load("SITE APP PASSWORD" + paths(ADMIN + 'auth = { users = "admins/users"; };'))
    assert lab.run("-c").stderr == "" and lab.statuses("/ /admin /admin/x", BOB) == [200, 401, 401]
    assert lab.statuses("/ /admin/x", {"Authorization": "Basic " + b64encode(b"ann:secret").decode()}) == [401, 200]


@pytest.mark.parametrize("prefix, sent", [("/api/*", "/x"), ("/*", "/api/x"), ("/api/%2A", "/api/x")])
def test_strip_prefix_ignores_a_final_star(lab, prefix, sent):
    lab.load("SITE APP" + paths(API + f'API rewrite = {{ strip_prefix = "{prefix}"; }};'))
    assert lab.visit("/api/x").seen["target"] == sent


@pytest.mark.parametrize("sites, request_", [
    (["SITE APP PASSWORD" + paths(API + "API PUBLIC")], {}),
    (["SITE APP PASSWORD", "SITE API PUBLIC " + API], {}),
    (["SITE APP VPN", "SITE API PASSWORD " + API], {"headers": BOB, "client": INSIDER}),
    (["SITE APP VPN" + paths(API + 'API allow = "198.51.100.0/24";')], {}),
    (["SITE BLOCK" + paths(API + "API")], {}),
    ([WILDCARD + "APP PASSWORD", "SITE APP PUBLIC", "SITE API " + API], {}),
    ([WILDCARD + "API PASSWORD", "SITE API" + paths(API + 'max_body = "1M";')], {}),
    (["SITE APP" + paths(API + "API"), ENV_BLOCK], {}),
    (["SITE APP" + paths(API + "API"), 'LOGIN PASSWORD path = "/api/admin";'], {}),
    (["SITE APP PASSWORD" + paths(API + "API"), WILDCARD + "API VPN"], {"headers": BOB}),
], ids=["public_entry", "public_site", "password", "allow", "default_response", "wildcard", "like_its_site",
        "block_for_any_host", "login_for_any_host", "inherited_password"])
def test_a_route_takes_effect_as_written(lab, sites, request_):
    lab.load(*sites)
    assert lab.visit("/api/x", **request_).seen["application"] == "API"


@pytest.mark.parametrize("sites, rule, status", [
    (["SITE APP PASSWORD", "SITE API " + API], "login", 401),
    (["SITE APP VPN", 'SITE API max_body = "1M"; ' + API], "allow list", 403),
    (['SITE APP deny = "198.51.100.0/24";', "SITE API " + API], "deny list", 403),
    (["SITE APP PASSWORD", WILDCARD + "API priority = 1; " + API], "login", 401),
    (['SITE APP PASSWORD match = { method = "GET"; };', "SITE API " + API], "login", 401),
], ids=["login", "allow", "deny", "from_wildcard", "condition"])
def test_a_route_is_served_and_keeps_the_rule(lab, sites, rule, status):
    assert lab.load(*sites) == [] and f"inherits the {rule} at line 3" in lab.run("-c").stderr
    assert lab.statuses("/api/x") == [status]
    assert lab.visit("/api/x", BOB, INSIDER).seen["application"] == "API"


@pytest.mark.parametrize("sites, http", [
    (["SITE APP" + paths('path = "/api/x"; BLOCK', API + "priority = 1;")], ""),
    ([WILDCARD + "APP PASSWORD" + paths('path = "/hook"; PUBLIC'), "SITE APP " + API], ""),
    (["SITE APP PASSWORD" + paths('path = "/hook"; PUBLIC')], "routes = " + entries("SITE APP " + API)),
], ids=["block", "wildcard", "listener"])
def test_a_way_around_a_rule_is_only_a_warning(lab, sites, http):
    """Without the star, it is an error. A stored revision can have the star, and cannot be edited."""
    assert lab.load(*sites, http=http)


@pytest.mark.parametrize("sites", [
    ["SITE APP PASSWORD" + paths('match = { method = "POST"; }; VPN', 'path = "/api"; PUBLIC', 'path = "/api/a/*";')],
    ["SITE APP PASSWORD" + paths('path = "/api"; PUBLIC', 'path = "/api/a/*"; API'), ENV_BLOCK],
    ["SITE APP PASSWORD" + paths(API + "API"), 'SITE API PUBLIC match = { method = "GET"; };', WILDCARD + "API VPN"],
    ["APP PASSWORD" + paths(API + "priority = 1;"), 'SITE APP deny = "192.0.2.1"; ' + API],
    ['SITE APP PASSWORD VPN match = { method = "POST"; };',
     "SITE APP PASSWORD" + paths('match = { method = "GET"; }; PUBLIC', API + "API")],
], ids=["below_public", "block", "other_site", "narrower_host", "beside_public"])
def test_an_entry_keeps_the_rule_of_its_site(lab, sites):
    lab.load(*sites)
    assert lab.statuses("/api/a/x") == [401]


def test_a_starred_rule_over_another_folder_is_only_a_warning(lab):
    (lab.folder / "site/admin/downloads").mkdir(parents=True)
    door, = lab.load(f'SITE files = "{lab.folder}/site";' + paths(
        ADMIN + "PASSWORD", f'path = "/downloads"; files = "{lab.folder}/site/admin/downloads";'))
    assert "past the access rule at line 4" in door.text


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
    assert response.seen.get("application", response.status) == result


def test_rules_for_other_hosts_and_paths_do_not_count(lab):
    lab.load("SITE API " + API, 'SITE API PASSWORD path = "/admin";', 'host = "b.example.test"; API PASSWORD',
             http="VPN routes = " + entries("respond = { status = 404; };"))
    assert lab.statuses("/api/x") == [200]


def test_many_stars_load_about_as_fast_as_other_paths(lab):
    def cpu_seconds(path):
        sites = [f'host = "s{i}.example.test"; backend = "app";' + paths(path + "VPN") for i in range(3000)]
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
        assert lab.check(*sites, top='backends = ({ name = "app"; APP });').returncode == 0
        return resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before
    assert cpu_seconds(ADMIN) < 3 * cpu_seconds('path = "/admin"; ') + 1


@pytest.mark.parametrize("sites, statuses", [
    (["SITE APP" + paths('path = "/admin"; PASSWORD', ADMIN + "PASSWORD")], [200, 401, 401]),
    (["SITE APP" + paths('path = "/admin"; PASSWORD', ADMIN + "API")], [200, 401, 401]),
    (["SITE APP" + paths('path = "/admin"; API', ADMIN + "PASSWORD")], [200, 200, 401]),
    (['SITE APP PASSWORD path = "/admin";', "SITE API " + ADMIN], [404, 401, 401]),
    (['SITE APP path = "/admin";', "SITE APP PASSWORD " + ADMIN + paths('match = { method = "PUT"; };')],
     [404, 401, 401]),
    (["SITE APP" + paths('path = "/*"; PASSWORD')], [401, 401, 401]),
    (["SITE APP" + paths('path = "/admin"; PASSWORD', 'path = "/admin/"; PASSWORD', ADMIN + "PUBLIC")],
     [200, 401, 401]),
], ids=["same_rule", "inherited", "own_rule", "no_rule", "with_entry", "whole_site", "with_slash_too"])
def test_beside_the_same_path_without_a_star_it_covers_what_is_below(lab, sites, statuses):
    lab.load(*sites)
    warning, = star_warnings(lab)
    assert "merge the two" in warning and lab.statuses("/ /admin /admin/x") == statuses


@pytest.mark.parametrize("outer, entry, statuses", [
    ('path = "/admin/";', "PASSWORD", [404, 401]),
    ('path = "/admin/"; match = { method = "GET"; };', "PASSWORD", [404, 401]),
    ('path = "/admin/";', 'max_body = "1M";', [404, 200]),
    ('path = "/admin/";', 'PASSWORD match = { method = "GET"; };', [404, 401]),
    ('path_prefix = "/admin/";', "PASSWORD", [404, 401]),
    ('path_prefix = "/admin/*";', "PASSWORD", [404, 404]),
    ('path = "/admin/%2A";', "PASSWORD", [404, 404]),
], ids=["same_requests", "site_with_match", "no_rule", "with_match", "prefix", "starred_prefix", "encoded_star"])
def test_an_entry_stays_within_a_site_whose_path_has_the_slash(lab, outer, entry, statuses):
    lab.load("SITE APP " + outer + paths(ADMIN + entry))
    assert lab.statuses("/admin /admin/x") == statuses
    assert ("only matches a literal *; merge the two" in lab.run("-c").stderr) == (200 in statuses)


def test_a_site_with_the_slash_still_loads_beside_the_same_prefix(lab):
    lab.load('SITE APP path = "/admin/";' + paths(ADMIN + "PASSWORD"), 'SITE API path_prefix = "/admin/";')
    assert "only matches a literal *; merge the two" in lab.run("-c").stderr


def test_an_entry_outside_its_site_is_an_error(lab):
    assert "outside the site's path" in lab.check('SITE APP path = "/admin/x";' + paths(ADMIN + "PASSWORD")).stderr


def test_a_star_in_another_letter_case_still_loads(lab):
    lab.load("SITE APP" + paths(ADMIN + "PASSWORD", 'path = "/Admin";'))
    assert "differs only in letter case" in lab.run("-c").stderr and lab.statuses("/admin/x") == [401]


@pytest.mark.parametrize("sites, advice", [
    (["SITE APP" + paths(ADMIN + "exact = true; PASSWORD")], "remove exact"),
    (['SITE APP path = "/admin*";'], 'write path_prefix = "/admin"'),
    (['SITE APP path_prefix = "/admin/*";'], 'write path = "/admin"'),
    (['SITE APP path = "/a/*/b.c";'], 'write match = { path_regex = "^/a/.*/b[.]c(/|$)"; }'),
    (['SITE APP match = { any = { path = ["/a", "/b/*"]; }; };'], 'write path = "/b"'),
], ids=["exact", "no_slash", "prefix", "middle", "match"])
def test_other_stars_load_with_advice(lab, sites, advice):
    lab.load(*sites)
    warning, = star_warnings(lab)
    assert advice in warning


def test_an_encoded_star_is_literal(lab):
    lab.load("SITE APP" + paths('path = "/admin/%2A"; PASSWORD'))
    assert star_warnings(lab) == [] and lab.statuses("/admin/* /admin/x") == [401, 200]


@pytest.mark.parametrize("entry, other", [
    ('', 'SITE APP path = "/admin/logs";'),
    ('path = "/admin/logs"; max_body = "1M";', 'SITE APP path = "/admin/logs/a";'),
], ids=["own", "inherited"])
def test_a_separate_route_keeps_the_password_of_a_starred_entry(lab, entry, other):
    assert lab.load("SITE APP" + paths(ADMIN + "PASSWORD", *filter(None, [entry])), other) == []
    assert lab.statuses("/admin/logs/a") == [401]


def test_the_reports_agree_and_the_backend_keeps_its_name(lab):
    lab.load("SITE APP" + paths(ADMIN + "API PASSWORD"))
    explained = lab.run("--explain", f"https://a.example.test:{lab.port}/admin/x").stdout
    assert "backend  a.example.test_admin__ " in explained
    assert re.search(r"a.example.test/admin .*a.example.test_admin__", lab.daemon.ask("show routes"))


def test_the_printed_file_means_the_same(lab):
    lab.check("SITE APP PASSWORD" + paths(ADMIN + "VPN"), "SITE API " + API)
    lab.daemon.conf.write_text(lab.run("--print-config").stdout)
    lab.daemon.ask("reload")
    assert lab.statuses("/api/x /admin/x") == [401, 403]


@pytest.fixture
def with_docker(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        lab.docker = Docker(tmp_path / "docker.sock")
        lab.callback(lab.docker.end)
        lab.discovery = f'discovery = {{ docker = {{ socket = "{lab.docker.path}"; entrypoint = "https"; }}; }};'
        yield lab


def test_a_star_works_on_a_listener_with_containers(with_docker):
    lab = with_docker
    lab.docker.come("web", lab.app.port, **router("b", "Host(`b.example.test`)"))
    lab.load("SITE APP" + paths(API + "API"), 'host = "b.example.test"; API ' + API, top=lab.discovery)
    wait_until(lambda: lab.statuses("/", host="b.example.test") == [200], 30, "the container")
    assert lab.run("-c").stderr == ""
    for host in "a.example.test", "b.example.test":
        assert [lab.visit(path, host=host).seen["application"] for path in ("/", "/api/x")] == ["APP", "API"]


def test_a_route_that_inherits_opens_nothing_to_a_container(with_docker):
    lab = with_docker
    lab.load(WILDCARD + "APP PASSWORD", WILDCARD + "API " + API, top=lab.discovery)
    lab.docker.come("web", lab.app.port, **router("a", "Host(`a.example.test`)"), **router("c", "Host(`c.test`)"))
    wait_until(lambda: lab.statuses("/", host="c.test") == [200], 30, "the container")
    assert lab.statuses("/ /api/x") == [401, 401]
