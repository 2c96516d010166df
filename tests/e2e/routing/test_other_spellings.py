"""What the access rules of a path mean for its other spellings, and what they leave alone."""

import json
import resource

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, DoorsLab, paths

SPELLINGS = "/Admin /ADMIN/x /admin.json /admin.php/x /Admin.en.php /index.php/admin /INDEX.PHP/Admin.js /admin /admin/"
ENCODED = "/%41dmin /admin%2ejson /x/../admin.json /Admin/../x /index.php//admin /index.php;a/admin /Admin;a /Admin%2Fx"
OTHERS = "/ /administrator /admin-guide /Adminer /x/admin /index.php /index.php/x"


@pytest.fixture
def lab(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        yield lab


def written(rule):
    """Returns the ways to put a rule beside an open site."""
    return [["SITE APP" + paths(rule)], ["SITE APP", f"SITE {'' if 'BLOCK' in rule else 'APP'} {rule}"]]


@pytest.mark.parametrize("where", ['path = "/admin";', 'path = "/admin/";', 'match = { path = ["/x/y", "/admin"]; };',
                                   'match = { path_regex = "^/admin(/|$)"; };'])
@pytest.mark.parametrize("rule, status", [("PASSWORD", 401), ("VPN", 403), ("BLOCK", 403)])
def test_rule_covers_each_spelling_and_no_other_name(lab, where, rule, status):
    def statuses(targets, **how):
        return {response.status for response in lab.visit_all(dict(how, target=target) for target in targets.split())}

    for sites in written(f"{where} {rule}"):
        assert lab.load(*sites) == []
        assert statuses(SPELLINGS) == {status}
        assert statuses(ENCODED) <= {status, 400}
        assert statuses(OTHERS) == {200}
        assert statuses(SPELLINGS, headers=BOB, client=INSIDER) == {403 if rule == "BLOCK" else 200}


def test_exact_rule_covers_the_final_slash_but_nothing_below(lab):
    for sites in written('path = "/admin"; exact = true; PASSWORD'):
        lab.load(*sites)
        assert lab.statuses("/admin/ /Admin/ /admin.json /index.php/admin/ /admin/x") == [401] * 4 + [200]


def test_dot_between_two_digits_starts_no_extension(lab):
    for sites in written('path = "/api/v1"; BLOCK'):
        lab.load(*sites)
        assert lab.statuses("/api/v1.1/users /API/V1.1 /api/v1/users /api/v1.json") == [200, 200, 403, 403]


def test_other_servers_are_left_alone(lab):
    lab.load("SITE APP", 'SITE path = "/admin"; API PASSWORD', 'SITE path = "/old"; BLOCK',
             'SITE path = "/old.js"; API')
    assert lab.statuses("/Admin /admin.json /old.js /old.css") == [200, 200, 200, 403]


def test_deeper_route_to_other_servers_cancels_no_rule(lab):
    lab.load("SITE APP" + paths('path = "/admin"; PASSWORD', 'path = "/admin/logs"; API',
                                'path = "/admin"; exact = true; PUBLIC redirect = "/admin/";'))
    assert lab.statuses("/admin.php/logs /index.php/admin/logs /admin.json") == [401] * 3


@pytest.mark.parametrize("match", ['not = { path = ["/Videos", "/index.php/s"]; };',
                                   'path_regex = "^/(?!Videos/|index[.]php/s/)";'])
def test_exceptions_of_a_rule_stay_open(lab, match):
    lab.load("SITE APP" + paths(f"match = {{ {match} }}; VPN", 'match = { path_regex = "[.]bak$"; }; BLOCK'))
    assert lab.statuses("/Videos/1 /index.php/s/token /other /Videos/1.BAK") == [200, 200, 403, 403]


def test_redirect_out_of_a_block_reaches_its_target(lab):
    lab.load("SITE APP" + paths('match = { path_regex = "^/[.]"; }; BLOCK',
                                'path = "/.well-known"; priority = 2; redirect = "/index.php/.well-known/x";'))
    assert lab.statuses("/index.php/.well-known/x /index.php/.env") == [200, 403]


def test_login_service_is_asked_about_the_protected_spelling_too(lab):
    for sites in written('path = "/admin"; SSO'):
        lab.load(*sites)
        assert set(lab.statuses(SPELLINGS + " /%41dmin")) == {401}
        lab.login.asked.clear()
        assert lab.visit("/Admin/X?a", {"Authorization": "Bearer alice"}).seen["remote-user"] == "alice"
        assert [asked["uri"] for asked in lab.login.asked] == ["/Admin/X?a", "/admin/X?a"]


def test_spelling_keeps_its_route_and_gets_only_the_access_rules(lab):
    own = 'headers = { request_set = { Authorization = "Bearer inner"; }; }; deny = "198.51.100.1";'
    lab.load("SITE APP " + own, 'SITE path = "/admin"; APP IDENTITY max_body = 1; rewrite = { add_prefix = "/x"; };')
    seen = lab.visit("/Admin.json", BOB | {"Remote-User": "root"}, method="POST", body="long").seen
    assert (seen["target"], seen["remote-user"], seen["authorization"]) == (
        "/Admin.json", "bob", "Bearer inner")
    assert lab.statuses("/Admin.json", BOB, "198.51.100.1") == [403]


def test_public_route_for_the_protected_path_lifts_nothing_from_a_spelling(lab):
    lab.load("SITE APP PASSWORD" + paths('path = "/hook"; exact = true; PUBLIC', 'path = "/lan"; PUBLIC VPN'))
    assert lab.statuses("/hook /Hook /hook/ /hook.json") == [200, 401, 401, 401]
    assert lab.statuses("/lan.json", None, INSIDER) + lab.statuses("/lan.json", BOB) == [401, 403]


@pytest.mark.parametrize("wide", ['path = "/index.php"; PUBLIC', 'match = { method = "GET"; }; PUBLIC',
                                  'path = "/app.js"; max_body = 9;'])
def test_only_a_public_route_for_the_spelling_reopens_it(lab, wide):
    lab.load("SITE APP PUBLIC" + paths('path = "/app"; PASSWORD', wide))
    assert lab.statuses("/app.js /index.php/app") == [401, 401]


@pytest.mark.parametrize("rule", ["PASSWORD", "VPN", "BLOCK"])
def test_explain_and_failures_print_the_line_that_reopens_a_path(lab, rule):
    line, entry = '{ path = "/app.js"; public = true; }', f'path = "/app"; {rule}'
    lab.load("SITE APP" + paths(entry))
    assert lab.statuses("/app.js") != [200]
    assert line in lab.run("--explain", "a.example.test/app.js").stdout
    assert line not in lab.run("--explain", "a.example.test/app").stdout
    wait_until(lambda: line in lab.daemon.ask("show failures"), 10, "the advice")
    assert lab.load("SITE APP" + paths(entry, line.strip("{}"))) == []
    assert lab.statuses("/app.js") == [200] and 200 not in lab.statuses("/app.json /app")


def test_refused_spellings_do_not_count_for_auto_ban(lab):
    lab.load("SITE APP auto_ban = { failures = 2; };" + paths('path = "/app"; BLOCK', 'path = "/admin"; SSO'))
    assert 200 not in lab.statuses("/app.js /admin.js " * 5)
    assert lab.statuses("/app /app", client="198.51.100.9") == [403, 403]
    wait_until(lambda: "198.51.100.9" in lab.daemon.ask("show bans"), 10, "the ban")
    assert len(json.loads(lab.daemon.ask("show bans json"))) == 1 and lab.statuses("/") == [200]


def test_rewritten_spelling_needs_the_rule_too(lab):
    strip = 'rewrite = { strip_prefix = "/api"; };'
    moved = 'path = "/panel"; rewrite = { strip_prefix = "/panel"; add_prefix = "/admin"; };'
    for protected in 'path = "/admin";', moved:
        lab.load(f'SITE APP path = "/api"; {strip}', f"SITE APP {protected} PASSWORD")
        assert lab.statuses("/api/admin /api/Admin /api/admin.json /api/index.php/admin") == [401] * 4
        assert lab.statuses("/api/x") == [200]
        assert lab.visit("/api/admin.json", BOB).seen["target"] == "/admin.json"
        assert "auth     basic" in lab.run("--explain", "a.example.test/api/admin.json").stdout
        assert "the rewritten path has the rules" in lab.run("--explain", "a.example.test/api/admin").stdout


def test_folder_has_no_extensions(lab):
    (lab.folder / "www/app").mkdir(parents=True)
    (lab.folder / "www/app.js").write_text("script")
    lab.load('SITE files = "www";' + paths('path = "/app/"; PASSWORD'))
    assert lab.statuses("/app.js /app /App/") == [200, 401, 401]


def test_identity_headers_are_removed_for_the_same_servers(lab):
    forged = {"Remote-User": "root", "Remote_User": "root", "Authorization": "Bearer own", "Cookie": "a=b"}
    sso = 'forward_auth = { url = "http://POLICY/auth"; copy_headers = ["Remote-User", "Authorization", "Cookie"]; };'
    lab.load("SITE APP " + sso, 'SITE APP path = "/hook"; PUBLIC', 'host = "b.example.test"; APP',
             'host = "c.example.test"; API', https='trusted_proxies = ["198.51.100.0/24"];')
    for target, host, is_removed in ("/hook", "a", True), ("/", "b", True), ("/", "c", False):
        seen = lab.visit(target, forged, host=f"{host}.example.test").seen
        assert ("root" not in seen.values()) == is_removed
        assert (seen["authorization"], seen["cookie"]) == ("Bearer own", "a=b")


def test_login_with_another_service_replaces_none_outside_its_path(lab):
    def login(backend):
        return f'forward_auth = {{ url = "http://login.test/auth"; backend = "{backend}"; }};'

    top = 'backends = ({ name = "staff"; LOGIN }, { name = "same"; LOGIN }, { name = "guests"; API });'
    site = "SITE APP" + paths('path = "/admin"; ' + login("staff"))
    assert lab.load(site, 'SITE APP priority = 1; match = { method = "GET"; }; ' + login("guests"), top=top) == []
    assert lab.statuses("/ /admin") == [200, 401]
    assert lab.load(site, f'SITE APP priority = 1; path = "/admin"; exact = true; {login("same")}', top=top) == []


def test_all_public_ipv6_addresses_are_everyone_for_the_check_too(lab):
    wide = 'path = "/api"; allow = ["100.64.0.0/10", "2000::/3"];'
    for sites in ["SITE APP VPN" + paths(wide)], ["SITE APP VPN", "SITE APP " + wide]:
        assert lab.load(*sites) == [] and "/api from 2000::1 inherits the allow list" in lab.run("-c").stderr
        assert lab.statuses("/api", client="2001:db8::7") == [403]


def test_check_of_a_site_grows_with_its_hosts(lab):
    def cpu_seconds(n):
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
        hosts = json.dumps([f"h{i}.example.test" for i in range(n)])
        checked = lab.check(f"host = {hosts}; APP" + paths('path = "/admin"; PASSWORD'))
        assert checked.returncode == 0 and "unprotected route" not in checked.stderr
        return resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before

    assert cpu_seconds(2000) < 100 * max(cpu_seconds(100), 0.02)  # it was 2,600 times as much
