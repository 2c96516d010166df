"""What the entries of `paths` inherit from their site."""

import pytest

from harness.labs.access.doors_lab import BOB, INSIDER, DoorsLab, entries, paths
from harness.labs.access.guards_lab import TIMEOUT

DAILY = 'rate_limit = { requests = 3; per = "24h"; };'
HOOK = 'path = "/hook"; PUBLIC'
WIKI = "SITE APP PASSWORD max_body = 4;" + paths(
    'path = "/api"; API', 'path = "/upload"; max_body = "1GB";', 'path = "/admin"; VPN', HOOK,
    'match = { header = { name = "Upgrade"; }; }; API', 'path = "/metrics"; respond = { status_page = true; };')


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


@pytest.fixture
def own_lab(network, tmp_path):
    """A new daemon for the tests that use up a rate limit, which a reload would keep."""
    with DoorsLab(tmp_path) as lab:
        yield lab


def assert_is_wiki(lab):
    assert lab.statuses("/ /api /upload /metrics /admin /hook /hooks /HOOK") == [401] * 4 + [403, 200, 401, 401]
    assert lab.statuses("/ /admin", {"Upgrade": "x"}) == [401, 403]
    assert lab.statuses("/hook/../x /x/../hook /hook/..;/x /hook/..%2Fx") == [400] * 4
    assert [lab.visit(path, BOB).seen["application"] for path in ("/", "/api", "/API", "/upload")] == [
        "APP", "API", "APP", "APP"]
    assert lab.statuses("/ /api /hook /upload", BOB, method="POST", body="12345") == [413, 413, 413, 200]
    assert lab.statuses("/admin /ADMIN/x /%41dmin /administer", BOB) == [403, 403, 403, 200]
    assert lab.statuses("/admin", client=INSIDER) + lab.statuses("/admin", BOB, INSIDER) == [401, 200]


def test_entries_inherit(lab):
    assert lab.load(WIKI) == [] and lab.run("-c").stderr == ""
    assert_is_wiki(lab)
    assert "backends 3" in lab.run("-c").stdout


def test_printed_file_means_the_same(lab):
    lab.check(WIKI, 'host = "b.example.test"; APP match = { method = "GET"; };' + paths('match = { path = "/a"; };'))
    printed = lab.run("--print-config").stdout
    lab.daemon.conf.write_text(printed)
    assert lab.run("--print-config").stdout.replace("  # default", "") == printed.replace("  # default", "")
    assert not lab.daemon.ask("reload").strip()
    assert_is_wiki(lab)


@pytest.mark.parametrize("is_named", [False, True])
@pytest.mark.parametrize("guard, status", [("PASSWORD", 401), ("SSO", 401), ("VPN", 403),
                                           ("challenge = { requests = 0; };", 429)])
def test_public_keeps_deny_and_limits(own_lab, guard, status, is_named):
    lab = own_lab
    keys = f'{guard} deny = ["192.0.2.0/24"]; {DAILY}'
    named = "middleware = " + entries(f'name = "inner"; {keys}', 'name = "outer"; middleware = "inner";')
    lab.load("SITE APP " + ('middleware = "outer";' if is_named else keys) + paths(
        'path = "/private/a"; PUBLIC', 'path = "/private/b"; PUBLIC', 'path = "/private/c";'), top=named * is_named)
    assert lab.statuses("/private /private/c", client="198.51.100.1") == [status, status]
    assert lab.statuses("/private/a", client="192.0.2.1") == [403]
    assert lab.statuses("/private/a /private/b /private/a /private/b /", client=INSIDER) == [200] * 3 + [429] * 2


def test_public_entry_keeps_its_own_guards(own_lab):
    lab = own_lab
    lab.load('SITE APP PASSWORD middleware = "vpn";' + paths(
        'path = "/a"; PUBLIC middleware = "vpn";', 'path = "/b"; PUBLIC allow = "192.0.2.0/24";',
        'path = "/c"; PUBLIC max_body = 9;'), top=f'middleware = ({{ name = "vpn"; VPN {DAILY} }});')
    assert lab.statuses("/a /b /c /C") == [403, 403, 200, 403]
    assert lab.statuses("/a /a /a /a", client=INSIDER) == [200, 200, 200, 429]
    assert lab.statuses("/b", client="192.0.2.1") == [200]


def test_public_cannot_drop_the_listeners_login(lab):
    assert "sites[0].paths[0].public: does not drop the login of listener https" in lab.check(
        "SITE APP" + paths(HOOK), https="PASSWORD").stderr


@pytest.mark.parametrize("keys", ["SITE APP IDENTITY" + paths(HOOK), "SITE APP SSO" + paths(HOOK),
                                  "SITE APP" + paths('path = "/admin"; IDENTITY'),
                                  "SITE APP" + paths('path = "/admin"; SSO', 'path = "/hook";'),
                                  "SITE APP IDENTITY" + paths('path = "/hook"; PASSWORD')])
def test_identity_headers_are_removed_on_the_whole_site(lab, keys):
    assert lab.load(keys) == []
    seen = lab.visit("/hook", {"Remote-User": "root", "Remote_User": "root", **BOB}).seen
    assert seen and "root" not in seen.values()
    login, user = ({"Authorization": "Bearer alice"}, "alice") if "SSO" in keys else (BOB, "bob")
    assert lab.visit("/admin", {"Remote-User": "root", **login}).seen["remote-user"] == user


def test_limits_are_shared(own_lab):
    lab = own_lab
    site = f"SITE APP {DAILY} in_flight = {{ requests = 1; }};"
    lab.load(site)
    assert lab.statuses("/") == [200]
    lab.load(site + paths('path = "/api"; API', f'path = "/own"; {DAILY} in_flight = {{ requests = 1; }};',
                          'path = "/free"; rate_limit = "off";'))
    assert lab.statuses("/api / /api /own /free") == [200, 200, 429, 200, 200]
    with lab.send("/admin/hold", client=INSIDER):
        assert lab.app.holding.wait(TIMEOUT)
        assert lab.statuses("/api /own", client=INSIDER) == [429, 200]


def test_sessions_stay_on_their_server(lab):
    both = f'servers = ["127.0.0.1:{lab.app.port}", "127.0.0.1:{lab.api.port}"];'
    lab.load(f'SITE {both} sticky = {{ cookie = "lb"; }};' + paths('path = "/up"; max_body = 9;',
                                                                   f'path = "/own"; {both}'))
    assert lab.run("-c").stderr == ""
    first = lab.visit("/")
    cookie = {"Cookie": first.headers["set-cookie"].split(";")[0]}
    assert {lab.visit("/up", cookie).seen["application"] for _ in range(4)} == {first.seen["application"]}
    assert lab.visit("/own", cookie).headers["set-cookie"].startswith("lb-")


def test_every_kind_of_key_is_inherited(own_lab):
    lab = own_lab
    keys = f"""PASSWORD SSO VPN deny = "192.0.2.1"; {DAILY} in_flight = {{ requests = 7; }}; auto_ban = true;
        challenge = {{ requests = 9; }}; max_body = 77; compress = true; cors = {{ origins = "https://b.test"; }};
        error_pages = ({{ statuses = [502]; body = "down"; }}); rewrite = {{ add_prefix = "/v1"; }};
        redirect_regex = {{ regex = "/old$"; replacement = "/new"; }}; balance = "source"; priority = 3;
        headers = {{ request_remove = "X-A"; response_remove = "X-B"; }}; timeouts = {{ response = "7s"; }};"""

    def explained(site):
        assert lab.check(site).returncode == 0
        return lab.run("--explain", "a.example.test/a").stdout.split("listener http ")[0].splitlines()
    flat = explained(f"SITE APP {keys}")
    nested = explained(f"SITE APP {keys}" + paths('path = "/a"; headers = { }; timeouts = { };'))
    assert len(flat) > 18 and [line.split()[0] for line in flat if line not in nested] == ["pattern"]


def test_headers_are_inherited_one_by_one(lab):
    lab.load("""SITE APP headers = { request_set = { name = "X-A"; value = "$site"; };
        response_set = ({ name = "X-B"; value = "site"; }); };""" + paths(
        HOOK, 'path = "/own"; headers = { response_set = { name = "X-B"; value = "own"; }; };'))
    assert lab.run("-c").stderr.count("sent literally") == 1
    assert [(r.seen["x-a"], r.headers["x-b"]) for r in map(lab.visit, ("/hook", "/own"))] == [
        ("$site", "site"), ("$site", "own")]


SITE_HEADERS = """SITE APP headers = { request_set = { X-Key = "site"; X-Role = "site"; }; request_remove = ["X-Admin"];
    response_set = { X-Frame-Options = "site"; Cache-Control = "max-age=9"; CDN-Cache-Control = "max-age=9";
                     Expires = "9"; }; response_remove = ["Date"]; };"""
INHERITED = {"x-key": "site", "x-role": "site", "x-admin": None, "cookie": "client", "x-frame-options": "site",
             "cache-control": "max-age=9", "cdn-cache-control": "max-age=9", "expires": "9", "date": None}
UNCACHED = dict.fromkeys(["cache-control", "cdn-cache-control", "expires"])
# The entry's keys, and the headers that then differ from the site's.
OWN_HEADERS = {
    'headers = { response_set = { Cache-Control = "no-store"; }; request_remove = ["Cookie"]; };':
        UNCACHED | {"cache-control": "no-store", "cookie": None},
    'headers = { response_set = { x_frame_options = "own"; }; };': UNCACHED | {"x-frame-options": None},
    'headers = { response_remove = ["x-frame-options"]; request_remove = "X-Key"; };':
        {"x-frame-options": None, "x-key": None},
    'headers = { request_set = { X-Role = "own"; X-Admin = "own"; }; };': {"x-role": "own", "x-admin": "own"},
    'headers = { request_set = { name = "X-Admin"; value = "own"; add = true; }; };': {"x-admin": "own"},
    'headers = { request_set = { name = "X-Role"; value = "own"; add = true; }; };': {"x-role": "site,own"},
    'headers = { request_set = { name = "X-Admin"; regex = "^c"; replacement = "C"; }; };': {"x-admin": "Client"},
    'headers = { request_set = { name = "X-Admin"; template = "{header:X-Admin}"; }; };': {"x-admin": "client"},
    'headers = { request_set = { name = "X-Admin"; regex = "^"; replacement = ""; }; };': {"x-admin": "client"},
    'headers = { request_remove = []; response_set = (); };': UNCACHED | {"x-admin": "client", "x-frame-options": None},
    'PUBLIC headers = { request_set = { X-Role = "own"; }; };': {"x-key": None, "x-role": "own"},
    'PUBLIC headers = { request_remove = ["Cookie"]; };': {"cookie": None},
    "PUBLIC": {},
}


def test_headers_are_inherited_by_name(lab):
    lab.load(SITE_HEADERS + paths(*(f'path = "/{i}"; {keys}' for i, keys in enumerate(OWN_HEADERS))))
    for i, (keys, differences) in enumerate(OWN_HEADERS.items()):
        response = lab.visit(f"/{i}", dict.fromkeys(["X-Role", "X-Admin", "Cookie"], "client"))
        found = {name: response.seen.get(name, response.headers.get(name)) for name in INHERITED}
        assert found == INHERITED | differences, keys


def test_entry_below_a_public_one_covers_other_letter_cases(lab):
    assert lab.load("SITE APP PASSWORD" + paths('path = "/hook/admin";', HOOK)) == []
    assert lab.statuses("/hook/x /hook/admin /hook/ADMIN") == [200, 401, 401]


def test_entries_stay_within_the_sites_condition_and_path(lab):
    lab.load('SITE APP path = "/app"; match = { client = "100.64.0.0/10"; };' + paths(
        'path = "/app/api"; API', 'match = { all = { method = "POST"; }; }; API'))
    assert lab.statuses("/app /app/api") + lab.statuses("/app", method="POST") == [404] * 3
    assert lab.statuses("/", client=INSIDER, method="POST") == [404]
    assert [lab.visit(path, client=INSIDER, method=method).seen["application"] for method, path in (
        ("GET", "/app"), ("GET", "/app/api"), ("POST", "/app"))] == ["APP", "API", "API"]


@pytest.mark.parametrize("others", [0, 40])
def test_guards_cover_other_letter_cases(lab, others):
    lab.load("SITE APP" + paths('path = "/Admin"; VPN', 'path = "/.git"; BLOCK', 'path_prefix = "/int"; VPN',
                                'match = { path = ["/a.b", "/c"]; }; VPN', 'path = "/e"; exact = true; VPN',
                                *(f'path = "/p{i}"; API' for i in range(others))))
    assert set(lab.statuses("/admin /ADMIN/x /.GIT/config /INTernal /A.B/x /C /C;x /E")) == {403}
    assert set(lab.statuses("/ADMINS /AXB /CC /E/x")) == {200}


@pytest.mark.parametrize("order", [1, -1])
def test_entry_keeps_the_guards_of_the_entries_above_it(lab, order):
    assert lab.load('SITE APP allow = "0.0.0.0/1";' + paths(*[
        'path = "/a"; VPN deny = "100.64.9.9";', 'path = "/a/b"; middleware = "staff"; allow = "100.64.0.0/16";',
        'path = "/a/b/c"; API', 'path = "/a"; match = { method = "POST"; }; API', 'path = "/ab"; API',
        'path = "/a/b/logo"; PUBLIC'][::order]), top='middleware = ({ name = "staff"; PASSWORD });') == []
    assert lab.statuses("/a/b/c /a /ab", BOB, "10.0.0.1", method="POST") == [403, 403, 200]
    assert lab.statuses("/a/b/c /a", BOB, "100.65.0.1", method="POST") == [403, 200]
    assert lab.statuses("/a/b/c", client=INSIDER) + lab.statuses("/a/b/c", BOB, INSIDER) == [401, 200]
    assert lab.statuses("/a/b/logo") + lab.statuses("/a/b/logo /a/b/c", BOB, "100.64.9.9") == [200, 403, 403]


def test_block_by_condition_covers_the_other_entries(lab):
    block = 'match = { path_regex = "/[.]git"; }; BLOCK'
    assert lab.load("SITE APP" + paths('path = "/api"; API', HOOK, block)) == []
    assert lab.statuses("/.git /api/.git /hook/.git /api") == [403, 403, 403, 200]
    lab.load("SITE APP" + paths(HOOK, block + " priority = 0;"))
    assert lab.statuses("/.git /hook/.git") == [403, 200]


@pytest.mark.parametrize("sites, targets, statuses", [
    (['SITE APP match = { method = "GET"; };' + paths('path = "/a"; VPN', 'path = "/a/b";', 'path = "/c"; BLOCK',
                                                      'path = "/c/d"; PUBLIC')], "/a/b /c/d", [403, 200]),
    (["SITE APP VPN" + paths(HOOK + ' allow = "198.51.100.0/24";', 'path = "/hook/a"; VPN')],
     "/hook /hook/a", [200, 403]),
    (["SITE APP" + paths('path = "/a"; VPN', 'path = "/A/b";')], "/A/b", [403]),
    (['host = "*.example.test"; API' + paths('match = { path = "/a"; }; BLOCK'), "SITE APP"], "/a", [200]),
    (["SITE APP" + paths(*(f'path = "{path}"; middleware = ["limit", "staff"];' for path in ("/a", "/a/b")))],
     "/a/b " * 4, [401, 401, 401, 429]),
], ids=["condition of the site", "public entry", "letter case", "other site", "order of middleware"])
def test_reach_of_an_entrys_guard(own_lab, sites, targets, statuses):
    lab = own_lab
    lab.load(*sites, top="middleware = " + entries(f'name = "limit"; {DAILY}', 'name = "staff"; PASSWORD'))
    assert lab.statuses(targets) == statuses


@pytest.mark.parametrize("first, second, message, fix, application", [
    ('match = { path_regex = "/[.]"; }; BLOCK', 'path = "/.a/b";', "set priority = 1", "priority = 1; PUBLIC", "APP"),
    ('path = "/.a"; API', 'path = "/.a/b";', "goes to the site's servers", "API", "API")])
def test_surprising_entry_gets_a_warning(lab, first, second, message, fix, application):
    checked = lab.check("SITE APP" + paths(first, second))
    assert checked.returncode == 0 and ":5: sites[0].paths[1]: " in checked.stderr and message in checked.stderr
    lab.load("SITE APP" + paths(first, second + fix))
    assert lab.run("-c").stderr == "" and lab.visit("/.a/b").seen["application"] == application


def test_check_page_that_other_servers_inherit_gets_a_warning(lab):
    site = 'SITE APP health = { type = "http"; path = "/healthz"; };'
    checked = lab.check(site + paths('path = "/api"; API'))
    assert checked.returncode == 0 and "sites[0].paths[0]: has its own servers, but" in checked.stderr
    assert lab.check(site + paths('path = "/api"; API health = { type = "tcp"; };', HOOK)).stderr == ""
    assert lab.check('SITE APP health = { interval = "9s"; };' + paths('path = "/api"; API')).stderr == ""


def test_guard_follows_its_regex(lab):
    assert lab.load("SITE APP" + paths(
        'path = "/panel"; API PASSWORD rewrite = { regex = "^/panel(.*)"; replacement = "/admin$1"; };',
        'path = "/api"; API rewrite = { strip_prefix = "/api"; };')) == []
    assert lab.statuses("/panel /api/admin /api/admin/x /api/x") == [401, 401, 401, 200]
    assert lab.visit("/panel/x", BOB).seen["target"] == "/admin/x"


@pytest.mark.parametrize("rewrite", ['rewrite = { add_prefix = "/w"; };',
                                     'path = "/app"; rewrite = { strip_prefix = "/app"; };'], ids=["add", "strip"])
def test_inherited_prefix_gets_no_warning(lab, rewrite):
    lab.load("SITE APP PASSWORD " + rewrite + paths('path = "/app/hook"; PUBLIC', 'path = "/app/admin"; VPN'))
    assert lab.statuses("/app/hook/x /app/x") + lab.statuses("/app/x /app/admin", BOB) == [200, 401, 200, 403]
    assert lab.run("-c").stderr == ""


def test_mistakes_get_one_error(lab):
    for site, message in {
        "SITE APP" + paths("API"): ":4: sites[0].paths[0]: needs path or match",
        "SITE APP" + paths('path = "/"; API'): "sites[0].paths[0].path: is the site's own path",
        "SITE APP" + paths('path = "/a"; host = "b.test";'): "paths[0].host: an entry of paths has its site's",
        "SITE APP" + paths('path = "/a";' + paths(HOOK)): "sites[0].paths[0].paths: cannot be nested",
        'SITE APP paths = ["/a"];': 'sites[0].paths[0]: found "/a"; expected a group',
        'SITE APP paths = "/a";': 'sites[0].paths: found "/a"; expected a list',
        'SITE APP path = "/app";' + paths(HOOK): "sites[0].paths[0].path: is outside the site's path",
        "SITE APP" + paths('path = "/a"; retries = 0;'): "its own servers",
        "SITE APP PASSWORD" + paths('path = "/a"; auth = false;'): "public = true",
        "SITE APP VPN" + paths('path = "/a"; allow = [];'): "public = true",
        "SITE APP" + paths('path = "/a"; VPN', 'path = "/A";'): "differs only in letter case",
        "SITE APP forwad = 1;" + paths(HOOK, 'path = "/a";'): ":3: sites[0].forwad: unknown key",
        'SITE APP timeouts = { idle = 5; };' + paths(HOOK): "sites[0].timeouts.idle: found integer 5",
        "SITE" + paths('path = "/a"; API', HOOK): "sites[0]: has no action for the paths",
    }.items():
        checked = lab.check(site)
        assert checked.returncode == 78 and message in checked.stderr, (site, checked.stderr)
        assert len([line for line in checked.stderr.splitlines() if "warning" not in line]) == 1, checked.stderr
    assert "listeners[1].routes[1].typo" in lab.check(
        "SITE APP", http="routes = " + entries("APP" + paths(HOOK), 'path = "/b"; APP typo = 1;')).stderr
