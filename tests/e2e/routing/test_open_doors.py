"""Which ways around a guard are reported. Each example request is sent, and must get through."""


import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, TUNNEL, DoorsLab, entries, paths
from harness.peers.docker_mock import Docker

ADMIN = 'SITE path = "/admin"; PASSWORD APP'
STRIP = 'SITE path = "/api"; rewrite = { strip_prefix = "/api"; }; APP'
PANEL = 'SITE path = "/panel"; rewrite = { regex = "^/panel(.*)"; replacement = "/admin$1"; }; PASSWORD APP'
DOTFILES = r'match = { path_regex = "/\\.(git|env)"; }; BLOCK'
PROXY = f'trusted_proxies = "{TUNNEL}";'

# The guard, the open site, and a part of the report.
DOORS = {
    "guard without a host": ('path = "/admin"; PASSWORD APP', "SITE APP", "a.example.test:PORT/admin "),
    "block without a host": ('path = "/.git"; BLOCK', "SITE APP", "priority = 1"),
    "outranked block": ("SITE " + DOTFILES, 'SITE path = "/api"; API', "/api/."),
    "block of other methods": ('SITE match = { not = { method = ["GET", "HEAD"]; }; }; BLOCK',
                               'SITE path = "/api"; API', "priority = 1"),
    "block of other clients": ('SITE match = { not = { client = "10.0.0.0/8"; }; }; BLOCK',
                               'SITE path = "/api"; API', "priority = 1"),
    "wildcard": ('host = "*.example.test"; VPN APP', "SITE APP", "allow list"),
    "wildcard beside the name": (ADMIN, 'host = ["a.example.test", "*.a.example.test"]; APP', "/admin "),
    "www": ("SITE VPN APP", 'host = "www.a.example.test"; APP', "www.a"),
    "any name": (ADMIN, "APP", "/admin "),
    "regex and strip": (PANEL, STRIP, "/api/admin"),
    "regex and no rewrite": (PANEL, "SITE APP", "PORT/admin"),
}
WRITES, TO_API = 'match = { method = "POST"; }; PASSWORD ', 'path = "/api"; API '
BOTH, LOCKED = 'host = ["a.example.test", "*.a.example.test"]; ', 'path = "/admin"; PASSWORD '
# The sites, the advice, and the sites after following it.
FIXES = {
    "wildcard": ([ADMIN, BOTH + "APP"], "move that access rule into", [BOTH + "APP" + paths(LOCKED)]),
    "no host": ([LOCKED + "APP", "SITE APP"], "add that access rule to", [LOCKED + "APP", "SITE APP" + paths(LOCKED)]),
    "block": ([DOTFILES, "SITE APP"], "priority = 1", [DOTFILES + " priority = 1;", "SITE APP"]),
}
HOOK = 'path = "/hook"; PUBLIC'
TO_ADMIN = PANEL[5:-4]
TO_ROOT = LOCKED + 'rewrite = { strip_prefix = "/admin"; };'
WILDCARD = 'host = "*.example.test"; APP'
# The same, for doors into a site with paths.
REFUSED = {
    "block of a wildcard": ([WILDCARD + paths(DOTFILES, TO_API)], "priority = 1",
                            [WILDCARD + paths(DOTFILES + " priority = 1;", TO_API)]),
    "entry below a block": (["SITE APP" + paths('path = "/a"; BLOCK', 'path = "/a/b";')], "priority = 1",
                            ["SITE APP" + paths('path = "/a"; BLOCK priority = 1;', 'path = "/a/b";')]),
    "result of a rewrite": (["SITE APP" + paths(TO_ADMIN)], "give /admin the same access rule",
                            ["SITE APP" + paths(TO_ADMIN, LOCKED)]),
    "rewrite to the root": (["SITE APP" + paths(TO_ROOT)], "repeat that access rule here",
                            ["SITE APP PASSWORD" + paths(TO_ROOT)]),
    "same servers": ([WILDCARD + paths(LOCKED), "SITE APP"], "add that access rule to",
                     [WILDCARD + paths(LOCKED), "SITE APP" + paths(LOCKED)]),
}
QUIET = [
    ("SITE APP", ADMIN, 'SITE path = "/api"; API'),
    ("SITE PASSWORD APP", 'SITE path = "/api"; PASSWORD API'),
    ("SITE VPN APP", 'SITE path = "/partner"; allow = "203.0.113.0/24"; APP'),
    ("SITE PASSWORD APP", 'SITE path = "/robots.txt"; respond = { body = "a"; };',
     'SITE path = "/old"; redirect = { path = "/"; };'),
    ("SITE SSO APP", 'SITE path = "/oauth2"; LOGIN'),
    ("SITE PASSWORD APP", 'host = "b.example.test"; APP'),
    ('host = "*.example.test"; PASSWORD API', "SITE APP"),
    ("BLOCK", "SITE BLOCK", 'SITE path = "/a"; APP'),
    (DOTFILES + " priority = 1;", "SITE APP", 'SITE path = "/api"; API'),
    ('SITE path = "/a"; BLOCK', 'SITE path = "/a"; match = { client = "10.0.0.0/8"; }; APP'),
    ('SITE path = "/a"; BLOCK', "SITE APP", "API"),
    ("SITE PASSWORD APP", 'SITE match = { header = { name = "X-Api-Key"; value = "hunter2"; }; }; APP'),
    (ADMIN, STRIP),
    ('SITE path = "/admin"; IDENTITY APP', 'SITE APP headers = { request_remove = "Remote-User"; };'),
    ("SITE VPN respond = { status_page = true; };",),
    ('SITE path = "/admin"; VPN API', 'host = ["a.example.test", "b.example.test"]; APP'),
]


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


@pytest.fixture
def own_lab(network, tmp_path):
    """A new daemon for the tests that add containers, which a reload would keep."""
    with DoorsLab(tmp_path) as lab:
        yield lab


@pytest.mark.parametrize("name", DOORS)
def test_door_is_reported_until_it_is_public(lab, name):
    guard, site, words = DOORS[name]
    door, = lab.load(guard, site)
    assert door.line == 4 and words.replace("PORT", str(lab.port)) in door.text
    response = lab.replay(door)
    assert response.status == 200
    notice, = lab.notices()
    assert notice["severity"] == "notice" and door.text in notice["text"]
    assert len(lab.load(site, guard)) == 1
    assert lab.load(guard, site + " PUBLIC") == [] == lab.notices()
    assert lab.replay(door).status == 200


def test_closed_sites_get_no_report(lab):
    for sites in QUIET:
        assert lab.load(*sites) == []


def test_path_of_another_site_below_a_guarded_wildcard(lab):
    sites = 'host = "*.example.test"; PASSWORD APP', 'SITE path = "/api"; API'
    assert len(lab.load(*sites)) == 1
    assert lab.load(*sites, "SITE API") == []


def test_mark_of_a_site_covers_its_entries(lab):
    site, upload = 'SITE path = "/a"; PUBLIC VPN APP', 'path = "/a/b/upload"; max_body = 9;'
    assert lab.load("SITE IDENTITY APP", site + paths(upload)) == []
    assert lab.statuses("/a/b/upload") == [403]
    assert lab.load(site + paths(upload, WRITES)) == []
    assert lab.statuses("/a/b/upload", client=INSIDER, method="POST") == [401]


@pytest.mark.parametrize("name", FIXES)
def test_printed_fix_closes_the_door(lab, name):
    before, words, after = FIXES[name]
    door, = lab.load(*before)
    assert words in door.text and lab.replay(door).status == 200
    assert lab.load(*after) == [] and lab.replay(door).status in (401, 403)


@pytest.mark.parametrize("name", REFUSED)
def test_door_into_paths_is_refused_until_it_is_closed(lab, name):
    before, words, after = REFUSED[name]
    lab.load("BLOCK")
    door, = lab.refusals(*before)
    assert words in door.text and lab.replay(door).status == 403
    started = lab.run()
    assert started.returncode == 78 and door.text in started.stderr
    assert lab.load(*after) == [] and lab.replay(door).status in (401, 403)
    assert lab.statuses("/", BOB) == [200]


@pytest.mark.parametrize("server, node, n", [("127.0.0.1", "b", 0), ("localhost", "b", 0), ("127.0.0.1", "a", 1),
                                             ("192.0.2.1", "b", 1)])
def test_loopback_of_two_nodes_is_two_servers(lab, server, node, n):
    servers = f'servers = "{server}:8080";'
    assert len(lab.refusals(f'SITE PASSWORD {servers} nodes = "a";' + paths(HOOK),
                            f'host = "www.a.example.test"; {servers} nodes = "{node}";')) == n


def test_other_listener(lab):
    door, = lab.load("SITE PASSWORD APP", http="routes = " + entries("SITE APP"))
    assert "http://" in door.text and lab.replay(door).status == 200
    assert lab.load("SITE PASSWORD APP", http="VPN routes = " + entries("SITE APP")) == []


def test_allow_list_with_a_proxy(lab):
    site = 'SITE allow = "192.0.2.0/24"; APP'
    door, = lab.load(site, https=PROXY)
    assert "client_address" in door.text and lab.replay(door, {"X-Forwarded-For": "198.51.100.1"}).status == 200
    assert lab.load(site, https=PROXY + 'client_address = "header:X-Forwarded-For";') == []
    assert lab.replay(door, {"X-Forwarded-For": "198.51.100.1"}).status == 403
    assert lab.load("SITE VPN APP", https=PROXY) == []


def test_allow_list_with_a_proxy_and_paths(lab):
    top, site = 'middleware = ({ name = "lan"; allow = "192.0.2.0/24"; });', 'SITE middleware = "lan"; APP'
    other, site = 'host = "b.example.test"; middleware = "lan"; API', site + paths(TO_API)
    door, = lab.refusals(other, site, top=top, https=PROXY)
    assert "client_address" in door.text and "public = true" in door.text
    assert lab.load(other, site, top=top, https=PROXY + 'client_address = "header:X-Forwarded-For";') == []
    assert lab.statuses("/ /api", {"X-Forwarded-For": "198.51.100.1"}, TUNNEL) == [403, 403]
    # The list can be meant to admit only the proxy. The mark does not extend to an entry's own list.
    assert lab.load("PUBLIC " + site, top=top, https=PROXY) == []
    assert lab.statuses("/ /api", client=TUNNEL) + lab.statuses("/ /api") == [200, 200, 403, 403]
    assert lab.refusals("SITE PUBLIC APP" + paths(TO_API + 'middleware = "lan";'), top=top, https=PROXY)


def test_allow_list_with_a_proxy_in_place_of_the_password(lab):
    site = "SITE PASSWORD APP" + paths(HOOK + ' allow = "192.0.2.0/24";')
    door, = lab.refusals(site, https=PROXY)
    assert "public = true on the site" in door.text
    assert lab.load(site, https=PROXY + 'client_address = "header:X-Forwarded-For";') == []
    assert lab.replay(door, {"X-Forwarded-For": "198.51.100.1"}).status == 403
    assert lab.load("PUBLIC " + site, https=PROXY) == []
    assert lab.statuses("/ /hook", client=TUNNEL) == [401, 200]


def test_allow_list_with_a_proxy_on_the_plain_listener(lab):
    site, visitor = 'SITE allow = "192.0.2.0/24"; APP', {"X-Forwarded-For": "198.51.100.1"}
    header = 'client_address = "header:X-Forwarded-For";'
    door, = lab.load(site, http=PROXY)
    assert "on listener http," in door.text and lab.replay(door, visitor).status == 200
    assert "# a.example.test: everyone\n" in lab.daemon.ask("show routes")
    site += paths(TO_API)
    assert lab.refusals(site, http=PROXY) == [door]
    for keys in {"http": PROXY + header}, {"http": PROXY, "https": PROXY + header}:
        assert lab.load(site, **keys) == [] and lab.replay(door, visitor).status == 403
        assert "# a.example.test: certain addresses\n" in lab.daemon.ask("show routes")
    for route, status in ("BLOCK", 403), ('redirect = { scheme = "https"; host = "b.example.test"; };', 301):
        assert lab.load(site, http=PROXY + "routes = " + entries(route)) == []
        assert lab.replay(door, visitor).status == status
        assert "# a.example.test: certain addresses\n" in lab.daemon.ask("show routes")


def test_own_allow_list_of_an_entry_needs_both_marks(lab):
    entry = TO_API + 'allow = "192.0.2.0/24";'
    door, = lab.refusals("SITE APP" + paths(entry), https=PROXY)
    assert "public = true on the site and here" in door.text
    assert lab.load("SITE PUBLIC APP" + paths(entry + " PUBLIC"), https=PROXY) == []


ON_LAN, OFF_LAN = 'match = { client = "192.0.2.0/24"; }; ', 'match = { not = { client = "192.0.2.0/24"; }; }; '


@pytest.mark.parametrize("listener", ["https", "http"])
@pytest.mark.parametrize("sites", [
    ["SITE APP PASSWORD" + paths(ON_LAN + "PUBLIC")], ["SITE APP PASSWORD", "SITE APP PUBLIC " + ON_LAN],
    ["SITE APP" + paths(OFF_LAN + "BLOCK")], ["SITE APP " + ON_LAN]])
def test_gap_of_a_client_condition_with_a_proxy(lab, sites, listener):
    visitor = {"X-Forwarded-For": "198.51.100.1"}
    door, = lab.load(*sites, **{listener: PROXY})
    assert f"on listener {listener}" in door.text and lab.replay(door, visitor).status == 200
    assert lab.load(*sites, **{listener: PROXY + 'client_address = "header:X-Forwarded-For";'}) == []
    assert lab.replay(door, visitor).status in (401, 403, 404)
    assert lab.load(*sites, **{listener: 'trusted_proxies = "10.0.0.1";'}) == []


def test_client_condition_that_opens_nothing_to_a_proxy(lab):
    without_proxy = f'match = {{ client = "192.0.2.0/24"; not = {{ client = "{TUNNEL}"; }}; }}; PUBLIC'
    for keys in paths(ON_LAN + "API"), paths(without_proxy), " PUBLIC" + paths(ON_LAN + "PUBLIC"):
        assert lab.load("SITE APP PASSWORD" + keys, https=PROXY) == []


@pytest.mark.parametrize("guard", ['path = "/admin/"; PASSWORD', 'path_prefix = "/admin/"; BLOCK',
                                   'match = { path = "/admin/"; }; VPN'])
def test_rule_with_a_final_slash_leaves_no_gap(lab, guard):
    assert lab.load("SITE APP" + paths(guard)) == [] and lab.visit("/admin").status in (401, 403)
    assert lab.load("SITE APP" + paths(guard, 'path = "/admin"; exact = true; PUBLIC')) == []
    assert lab.visit("/admin").status == 200


def test_gap_of_a_deny_list_without_ipv6(lab):
    deny = 'deny = ["0.0.0.0/0"];'
    door, = lab.load("SITE APP " + deny + paths(TO_API))
    assert '"::/0"' in door.text and lab.statuses("/") + lab.statuses("/", client="2001:db8::7") == [403, 200]
    assert len(lab.load("SITE APP", https=deny)) == 1
    for keys in 'deny = ["0.0.0.0/0", "::/0"];', deny + ' allow = "fd00::/8";', deny + " PUBLIC":
        assert lab.load("SITE APP " + keys + paths(TO_API)) == []


def test_unused_login(lab):
    top = 'middleware = ({ name = "staff"; PASSWORD }, { name = "all"; middleware = "staff"; });'
    door, = lab.load("SITE APP", top=top)
    assert door.line == 4 and 'middleware = ["staff"]' in door.text
    assert lab.load('SITE APP middleware = "all";', top=top) == []


def test_many_conditions_stay_within_the_limit(lab):
    assert lab.load(*(f'SITE match = {{ path = "/p{i}"; }}; APP' + " VPN" * (i % 2) for i in range(300))) == []


def test_login_that_no_container_uses(own_lab):
    lab = own_lab
    docker = Docker(lab.folder / "docker.sock")
    lab.callback(docker.end)
    assert lab.load("SITE APP", top=f"""middleware = ({{ name = "staff"; PASSWORD }});
        discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};""") == []
    wait_until(lambda: docker.listeners, 30, "the event stream")
    docker.come("b", lab.api.port, http__routers__b__rule="Host(`b.example.test`)")
    notice, = wait_until(lab.notices, 15, "the notice")
    assert "staff@file" in notice["text"]
    docker.come("c", lab.api.port, http__routers__c__rule="Host(`c.example.test`)",
                http__routers__c__middlewares="staff@file")
    wait_until(lambda: not lab.notices(), 30, "the notice to end")


@pytest.mark.parametrize("path", ["/admin", "/api/admin"])
def test_container_hides_no_door(own_lab, path):
    """Otherwise the file would load now, and not at a start after the container has gone."""
    lab = own_lab
    docker = Docker(lab.folder / "docker.sock")
    lab.callback(docker.end)
    top = f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};'
    guard = 'path = "/panel"; rewrite = { path = "/admin"; }; PASSWORD'
    site = "SITE APP" + paths(guard, STRIP[5:-4])
    doors = lab.refusals(site, top=top)
    lab.load("SITE APP", top=top)
    wait_until(lambda: docker.listeners, 30, "the event stream")
    docker.come("b", lab.app.port, http__routers__b__rule=f"Host(`a.example.test`) && PathPrefix(`{path}`)",
                http__routers__b__middlewares="lan", http__middlewares__lan__ipallowlist__sourcerange="10.0.0.0/8")
    wait_until(lambda: lab.statuses(path) == [403], 30, "the container's route")
    assert len(doors) == 2 and [door.line for door in lab.refusals(site, top=top)] == [door.line for door in doors]


def test_container_on_www_hides_no_door(own_lab):
    lab = own_lab
    docker = Docker(lab.folder / "docker.sock")
    lab.callback(docker.end)
    top = f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};'
    sites = "SITE PASSWORD APP" + paths(HOOK), 'host = "*.a.example.test"; APP'
    door, = lab.refusals(*sites, top=top)
    lab.load(sites[0], top=top)
    wait_until(lambda: docker.listeners, 30, "the event stream")
    docker.come("b", lab.api.port, http__routers__b__rule="Host(`www.a.example.test`)")
    wait_until(lambda: lab.statuses("/", host="www.a.example.test") == [200], 30, "the container")
    assert lab.refusals(*sites, top=top) == [door] and door.text in lab.daemon.ask("reload")


def test_address_of_a_container_makes_no_file_invalid(own_lab):
    lab = own_lab
    docker = Docker(lab.folder / "docker.sock")
    lab.callback(docker.end)
    top = f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};'
    sites = "SITE IDENTITY APP" + paths(HOOK), 'host = "b.example.test"; backend = "docker:b";'
    assert lab.load(*sites, top=top) == []
    wait_until(lambda: docker.listeners, 30, "the event stream")
    docker.come("b", lab.app.port, http__routers__b__rule="Host(`c.example.test`)")
    wait_until(lambda: lab.statuses("/", host="b.example.test") == [200], 30, "the container")
    assert lab.load(*sites, top=top) == []


def test_many_paths_of_one_host(lab):
    routes = [f'SITE path = "/c{i}/"; VPN backend = "app";' for i in range(5000)]
    assert lab.load(*routes, 'SITE path = "/c4999/x"; APP', "SITE APP", top='backends = ({ name = "app"; APP });') == []
    assert "/c4999/x inherits" in lab.run("-c").stderr and lab.statuses("/c4999/x /x") == [403, 200]


def test_many_sites(lab):
    sites = [f'host = "s{i}.example.test"; APP VPN' + paths('path = "/a"; PASSWORD', 'path = "/b"; PUBLIC')
             for i in range(1000)]
    assert lab.load(DOTFILES + " priority = 1;", *sites) == []
    assert len(lab.load(DOTFILES, *sites)) >= 100 and len(lab.notices()) == 11
