"""Which ways around a guard are reported between a file's sites and the labels of containers."""

import itertools
import json
import re
import subprocess

import pytest

from harness.actors import AEGISCTL
from harness.examples import BLOCK, output_of
from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, Door, DoorsLab, entries, paths
from harness.labs.discovery_lab import router as labels_of
from harness.peers.docker_mock import Docker
from harness.reference import TOP

A, B = "Host(`a.example.test`)", "Host(`b.example.test`)"
API, LAN = A + " && PathPrefix(`/api`)", A + " && ClientIP(`100.64.0.0/10`)"
OLD, NEW = ("bob:" + output_of("openssl", "passwd", "-6", "-salt", "pepper", word).strip()
            for word in ("secret", "changed"))
WEB = 'backend = "docker:web"; '
SITE, LOCK = "SITE " + WEB, f'auth = {{ entries = ["{OLD}"]; }}; '
LIMIT = 'rate_limit = { requests = 6000; per = "1m"; burst = 50; }; '
MIDDLEWARE = {
    "lock.basicauth.users": OLD, "vpn.ipallowlist.sourcerange": "100.64.0.0/10", "slow.ratelimit.average": "100",
    "slow.ratelimit.burst": "50", "secure.redirectscheme.scheme": "https", "strip.stripprefix.prefixes": "/api",
    "move.redirectregex.regex": r"^https://b\.(.*)", "move.redirectregex.replacement": "https://a.${1}",
    "sso.forwardauth.address": "http://127.0.0.1:9/auth",
}


class LabelsLab(DoorsLab):
    def __init__(self, folder):
        super().__init__(folder)
        self.docker, self.marks = Docker(folder / "docker.sock"), itertools.count()
        self.callback(self.docker.end)

    def serve(self, *sites, groups="", **more):
        doors = self.load(*sites, **more, top=f"""middleware = ({{ name = "few"; {LIMIT} }}{groups});
            discovery = {{ docker = {{ socket = "{self.docker.path}"; entrypoint = ["https", "http"]; }}; }};""")
        wait_until(lambda: self.docker.listeners, 30, "the event stream")
        return doors

    def settle(self, has_closed=False):
        """Waits until the node has loaded all earlier changes of containers."""
        host = f"mark{next(self.marks)}.example.test"
        self.docker.come("mark", self.login.port, http__routers__mark__rule=f"Host(`{host}`)")
        wait_until(lambda: f"{host} ->" in self.daemon.ask("show discovery"), 60, "the containers")
        assert has_closed == ("closed:" in self.daemon.ask("show discovery"))

    def start(self, *routers, changed=None):
        """Starts the container `web`. A router is "RULE", "RULE;MIDDLEWARE" or "RULE;MIDDLEWARE;ENTRYPOINT"."""
        labels = {f"http.middlewares.{key}": value for key, value in (MIDDLEWARE | (changed or {})).items()}
        for i, router in enumerate(routers):
            keys = {"entrypoints": "https"} | dict(zip(("rule", "middlewares", "entrypoints"), router.split(";")))
            labels |= {f"http.routers.r{i}.{key}": value for key, value in keys.items()}
        self.docker.come("web", self.app.port, **labels)
        self.settle()

    def reports(self):
        listed = json.loads(self.daemon.ask("show problems json"))["problems"]
        return [problem for problem in listed if problem["kind"] in ("open_door", "guard_overridden")]

    def diagnose(self):
        return subprocess.run([AEGISCTL, "-s", self.folder / "lb.sock", "diagnose", "--check"],
                              capture_output=True, text=True)


@pytest.fixture
def lab(network, tmp_path):
    with LabelsLab(tmp_path) as lab:
        yield lab


@pytest.mark.parametrize("name, changed", [
    ("lock", {"lock.basicauth.users": NEW}), ("vpn", {"vpn.ipallowlist.sourcerange": "100.64.0.0/24"}),
    ("slow", {"slow.ratelimit.average": "5"}), ("sso", {})])
def test_changed_label_of_a_replaced_router_is_a_warning(lab, name, changed):
    site, router = SITE + LOCK + LIMIT + "VPN" + paths('path = "/up"; max_body = 9;'), A + ";vpn,slow,lock"
    lab.serve(site)
    lab.start(router)
    assert lab.reports() == []
    lab.start(router + ",sso" * (not changed), changed=changed)
    report, *others = reports = lab.reports()
    assert len(others) == (name == "sso")  # /up lacks the new login too
    assert (report["kind"], report["severity"], report["subject"]) == ("guard_overridden", "warning", "a.example.test")
    assert re.findall(r'middleware "(.*?)"', report["text"]) == [name] and "container web" in report["text"]
    assert "pepper" not in report["text"] + lab.daemon.log.read_text()
    checked = lab.diagnose()
    assert checked.returncode != 0 and "container web" in checked.stdout
    assert lab.statuses("/", BOB, "100.64.9.9") == [200]
    lab.serve("PUBLIC " + site)
    assert lab.reports() == []
    lab.serve(site)
    assert lab.reports() == reports
    lab.start(A)
    assert lab.reports() == []


def test_address_lists_are_reported_only_if_the_site_admits_more(lab):
    lists = {"vpn.ipallowlist.sourcerange": "100.64.0.0/11,100.96.0.0/11,2001:db8::/32",
             "wide.ipallowlist.sourcerange": "100.0.0.0/8,2001:db8::/48"}
    groups = ', { name = "banned"; deny = "100.100.1.0/24"; }, { name = "hundred"; allow = "100.0.0.0/8"; }'
    lab.serve(SITE, groups=groups)
    lab.start(A + ";vpn,wide,banned@file", changed=lists)
    ignored_by_site = {
        'allow = "100.64.1.0/24";': [],
        'allow = ["100.64.1.1", "2001:db8::/64"];': [],
        'allow = "100.64.0.0/10"; deny = "100.100.0.0/16";': [],
        'allow = "100.64.0.0/10"; middleware = "banned";': [],
        'allow = "100.0.0.0/9"; deny = ["100.0.0.0/10", "100.100.1.0/24"];': [],
        'allow = ["100.64.0.0/16", "10.0.0.0/8"]; middleware = "hundred";': [],
        'allow = "100.64.0.0/10";': [],  # deny lists add up
        'allow = ["100.64.1.0/24", "100.128.0.0"];': ["vpn"],
        'allow = ["100.64.1.0/24", "2001:db8:1::1"];': ["wide"],
        'allow = ["100.64.1.0/24", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"];': ["vpn", "wide"],
        'deny = "0.0.0.0/0";': [],  # a site without an allow list keeps the router's
    }
    found = {}
    for lists_of_site in ignored_by_site:
        lab.serve(SITE + lists_of_site, groups=groups)
        texts = [report["text"] for report in lab.reports() if report["kind"] == "guard_overridden"]
        found[lists_of_site] = re.findall(r'middleware "(.*?)"', "".join(texts))
    assert found == ignored_by_site


# The router, the site, the ignored label, and the setting that repeats it.
REPLACED = {
    "published port": (API + ";lock", 'SITE API path = "/api"; allow = "198.51.100.0/24"; ', '"lock"', LOCK),
    "middleware of the file": (A + ";few@file", SITE, '"few@file"', 'middleware = "few";'),
    "client": (LAN, SITE + 'middleware = "wide";', "ClientIP()", "VPN"),
}


@pytest.mark.parametrize("name", REPLACED)
def test_replaced_guard_is_reported_until_the_site_repeats_it(lab, name):
    router, site, label, guard = REPLACED[name]
    groups = ', { name = "wide"; allow = "198.51.100.0/24"; }'
    lab.serve(site, groups=groups * ("wide" in site))
    lab.start(router)
    report, = lab.reports()
    assert report["kind"] == "guard_overridden" and label in report["text"] and "hunter2" not in report["text"]
    assert lab.statuses("/api") == [200]
    lab.serve(site + guard, groups=groups * ("wide" in site))
    assert lab.reports() == []


# The router, the site, and the status for a stranger.
KEPT = {
    "the manual's site": (A + ";lock", SITE + LIMIT, 401),
    "prefix": (API + ";lock", SITE + 'path = "/api"; ', 401),
    "priority": (API + ";lock", SITE + "priority = 1; ", 401),
    "entry": (A + ";lock", SITE + paths('path = "/api"; max_body = 9;'), 401),
    "deny list": (A + ";lock", SITE + 'deny = "192.0.2.1";', 401),
    "below the path": (A + ";lock", SITE + 'path = "/api"; max_body = "1G";', 401),
    "below the path, on other servers": (A + ";lock", 'SITE API path = "/api";', 401),
    "another kind of rule": (A + ";lock", SITE + 'allow = ["100.64.0.0/10", "198.51.100.0/24"];', 401),
    "client": (LAN, SITE + LIMIT, 403),
    "below a client rule": (LAN, SITE + 'path = "/api";', 403),
    "excluded client": (A + " && !ClientIP(`198.51.100.0/24`)", SITE, 403),
    "published port": (A + ";vpn", "SITE API ", 403),
    "host pattern": (r"HostRegexp(`^[ab]\.example\.test$`);vpn", SITE, 403),
}


@pytest.mark.parametrize("name", KEPT)
def test_site_without_a_rule_keeps_those_of_its_router(lab, name):
    router, site, status = KEPT[name]
    lab.serve(site)
    lab.start(router)
    assert lab.reports() == []
    assert lab.statuses("/api") + lab.statuses("/api", BOB, "100.64.0.7") == [status, 200]
    assert "of container web" in lab.daemon.ask("explain a.example.test/api client=198.51.100.200")
    if name not in ("host pattern", "excluded client"):  # the summary names only what is certain
        assert re.search("(?m)^#.*: (login|certain addresses)", lab.daemon.ask("show routes"))
    lab.serve("PUBLIC " + site)
    assert lab.statuses("/api") == [200] and lab.reports() == []


WHOLE = f"{A} || Host(`www.a.example.test`)"
LOCKED = A + " && PathPrefix(`/api`);lock"


def test_router_for_whole_hosts_keeps_the_login_of_its_service(lab):
    lab.serve('host = "b.example.test"; API')
    lab.start(WHOLE, LOCKED)
    for host in "a.example.test", "www.a.example.test":
        assert lab.statuses("/ /api /API", host=host) + lab.statuses("/api", BOB, host=host) == [200, 401, 401, 200]
    assert "give this router a priority label" in lab.daemon.ask("explain a.example.test/api")
    assert "# a.example.test: everyone\n#   except /api*: login\n" in lab.daemon.ask("show routes")
    wait_until(lambda: "give the router for the host a priority" in lab.daemon.ask("show failures"), 10, "the advice")
    lab.serve(SITE + LIMIT)
    assert lab.statuses("/ /api") == [200, 401]


def test_router_for_two_hosts_keeps_the_login_of_one_of_them(lab):
    lab.serve('host = "b.example.test"; API')
    lab.start(WHOLE, A + ";lock")
    assert lab.statuses("/") + lab.statuses("/", host="www.a.example.test") + lab.statuses("/", BOB) == [401, 401, 200]


def test_public_entry_with_a_rewrite_drops_the_login_of_the_whole_host(lab):
    lab.serve(SITE + paths('path = "/s"; PUBLIC rewrite = { strip_prefix = "/s"; };'))
    lab.start(A + ";lock")
    assert lab.statuses("/ /s/x") == [401, 200]


def test_router_with_a_condition_or_a_priority_is_an_exception(lab):
    lab.serve('host = "b.example.test"; API')
    lab.start(f"({WHOLE}) && Method(`GET`)", LOCKED)
    assert lab.statuses("/api") == [200]
    lab.docker.come("web", lab.app.port, **labels_of("all", WHOLE, entrypoints="https", priority="100"),
                    **labels_of("api", API, entrypoints="https", middlewares="lock"),
                    **{"http.middlewares.lock.basicauth.users": OLD})
    lab.settle()
    assert lab.statuses("/api") == [200]


def test_site_with_a_second_name_keeps_the_login_of_a_router(lab):
    lab.serve('host = ["a.example.test", "b.example.test"]; ' + WEB)
    lab.start(A, LOCKED)
    assert lab.reports() == [] and lab.statuses("/ /api", host="b.example.test") == [200, 401]


def test_client_rule_closes_only_what_the_labels_close(lab):
    lab.serve(SITE)
    lab.start(LAN + " && PathPrefix(`/api`)")
    assert lab.statuses("/ /api") + lab.statuses("/api", client="100.64.0.7") == [200, 403, 200]
    lab.start(LAN, A)
    assert lab.statuses("/") == [200]
    lab.start(LAN)
    for site in "SITE API priority = -1;", SITE + LOCK + "priority = -1;", SITE + 'allow = "198.51.100.0/24";':
        lab.serve(site)
        assert lab.statuses("/", BOB) == [200]


def test_site_keeps_the_rules_of_a_stopped_container_until_it_is_removed(lab):
    lab.serve("SITE API" + paths('path = "/hook"; PUBLIC'))
    lab.start(A + ";lock")
    lab.docker.crash("web")
    wait_until(lambda: "closed:" in lab.daemon.ask("show discovery") or "-> docker:web" not in lab.daemon.ask(
        "show discovery"), 30, "the container to stop")
    assert lab.statuses("/ /hook") == [401, 200]


def test_site_closes_while_the_login_service_of_its_router_is_stopped(lab):
    lab.serve(SITE + LIMIT)
    lab.docker.come("login", lab.login.port, **labels_of("login", B, entrypoints="https"))
    lab.start(A + ";sso", changed={"sso.forwardauth.address": f"http://login:{lab.login.port}/auth"})
    assert lab.statuses("/admin") == [401]
    lab.docker.crash("login")
    wait_until(lambda: lab.statuses("/admin") != [401], 30, "the service to stop")
    lab.settle(has_closed=True)
    assert lab.statuses("/admin")[0] in (500, 503)


def test_site_in_place_of_a_router_without_a_port_is_closed_only_for_its_login(lab):
    lab.serve("SITE API")
    for middlewares, status in ("lock", 503), ("strip", 200):
        router = labels_of("web", A, service="none@file", middlewares=middlewares, entrypoints="https")
        lab.docker.come("web", 9, **router,
                        **{f"http.middlewares.{key}": value for key, value in MIDDLEWARE.items()})
        lab.settle(has_closed=True)
        assert lab.statuses("/") == [status]


def test_container_on_other_servers_sees_no_request_that_it_could_not_take(lab):
    sso = {"sso.forwardauth.address": f"http://127.0.0.1:{lab.login.port}/auth"}
    for site in "SITE API" + paths('path = "/x"; IDENTITY'), "SITE API priority = 5;":
        lab.serve(site)
        lab.start(A + ";sso", changed=sso)
        lab.login.asked.clear()
        assert lab.statuses("/x", BOB) == [200] and lab.login.asked == []


def test_kept_login_service_is_asked_about_the_path_before_the_rewrite(lab):
    lab.serve(SITE + 'path = "/private"; rewrite = { strip_prefix = "/private"; };')
    lab.start(A + " && PathPrefix(`/private`);sso",
              changed={"sso.forwardauth.address": f"http://127.0.0.1:{lab.login.port}/auth"})
    assert lab.statuses("/private/x") == [401]
    wait_until(lambda: "container web, which refused" in lab.daemon.ask("show failures"), 10, "the advice")


def test_block_in_the_file_covers_the_spellings_on_a_container(lab):
    lab.serve('SITE path = "/admin"; BLOCK')
    lab.start(A)
    assert lab.statuses("/admin /Admin /admin.json /administrator") == [403, 403, 403, 200]


def test_routers_of_one_container_cover_spellings_and_identity_headers(lab):
    lab.serve(SITE + 'path_prefix = "/api"; ' + LIMIT)
    lab.start(A, API + ";lock", A + " && Path(`/app`);lock", A + " && Path(`/app.js`)",
              changed={"lock.basicauth.headerfield": "Remote-User"})
    assert lab.statuses("/API /index.php/api/x /app/ /app.json /app.js /x") == [401] * 4 + [200] * 2
    assert lab.visit("/API", BOB).seen["remote-user"] == "bob"
    assert "remote-user" not in lab.visit("/x", {"Remote-User": "root"}).seen


def test_router_whose_login_does_not_load_closes_its_spellings(lab):
    lab.serve('host = "b.example.test"; API')
    lab.docker.come("web", lab.app.port, **labels_of("web", A, entrypoints="https"),
                    **labels_of("api", API, middlewares="missing@file", entrypoints="https"))
    lab.settle(has_closed=True)
    assert lab.statuses("/api /API /x") == [503, 503, 200]


@pytest.mark.parametrize("middleware, labels", [
    ("x", {"basicauth.usersfile": "/hunter2"}), ("x", {"digestauth.users": "bob:realm:hunter2"}),
    ("x", {"plugin.bouncer.key": "hunter2"}), ("x", {"basicauth.users": "bob:hunter2"}), ("authelia@file", {})])
def test_open_site_in_place_of_unusable_middleware_is_closed(lab, middleware, labels):
    site = SITE + 'path_prefix = "/api"; '
    lab.serve(site)
    lab.docker.come("web", lab.app.port, **labels_of("web", API, middlewares=middleware, entrypoints="https"),
                    **{f"http.middlewares.x.{key}": value for key, value in labels.items()})
    lab.settle(has_closed=True)
    report, = lab.reports()
    assert report["kind"] == "guard_overridden" and "container web" in report["text"]
    assert "hunter2" not in report["text"] and lab.statuses("/api") == [503]
    wait_until(lambda: "container web, which cannot be applied" in lab.daemon.ask("show failures"), 10, "the advice")
    for guard in LOCK, "VPN", "PUBLIC":
        lab.serve(site + guard)
        assert lab.reports() == []
    for open_site in site + LIMIT, site + 'allow = "0.0.0.0/0";', SITE + "priority = 1;":
        lab.serve(open_site)
        assert len(lab.reports()) == 1
    lab.docker.crash("web")
    wait_until(lambda: lab.reports() == [], 30, "the report to end")


@pytest.mark.parametrize("service", ["api@internal", "middleware@file"])
def test_site_in_place_of_an_unusable_service_gets_no_report(lab, service):
    lab.serve("SITE API")
    lab.docker.come("middleware", 9, **labels_of("middlewares", A, service=service, entrypoints="https"))
    lab.settle(has_closed=True)
    assert lab.reports() == []


BOTH, BELOW = 'host = ["a.example.test", "b.example.test"]; ' + WEB, SITE + 'path = "/api/v1"; '
HOOK = paths('path = "/hook"; PUBLIC')
# The routers, the open site, and the closed one.
DOORS = {
    "below a client rule": ([LAN], BELOW + 'allow = "100.0.0.0/8";', BELOW + 'allow = "100.64.0.0/11";'),
    "second host": ([f"{A} || {B}"], SITE + LOCK + HOOK, BOTH + LOCK + HOOK),
    "second router": ([A, B], SITE + "VPN", BOTH + "VPN"),
}


@pytest.mark.parametrize("name", DOORS)
def test_door_is_reported_and_blocks_no_reload(lab, name):
    routers, site, closed = DOORS[name]
    lab.serve(site)
    lab.start(*routers)
    report, = lab.reports()
    door = Door(3, report["text"].removeprefix("unprotected route: "))
    assert report["kind"] == "open_door" and "container web" in door.text and lab.replay(door).status == 200
    wait_until(lambda: lab.serve(site) == [door], 30, "-c to read the saved containers")
    lab.serve(closed)
    assert lab.reports() == [] and lab.replay(door).status in (401, 403)


def test_site_on_another_listener(lab):
    lab.serve("host = \"b.example.test\"; API", http="routes = " + entries(SITE))
    lab.start(A + ";lock")
    report, = lab.reports()
    assert "GET http://a.example.test" in report["text"] and lab.statuses("/", tls=False) == [200]


QUIET = {
    "redirect to HTTPS": ([A + ";secure;http", A + ";lock"], [SITE + LOCK]),
    "open path": ([A + ";lock", API], [SITE + LOCK, SITE + 'path = "/api"; PUBLIC']),
    "site for the open path": ([A + ";lock", API], [SITE + 'path = "/api";']),
    "site above the guard": ([A, API + ";lock,strip"], [SITE]),
    "open host": ([A + ";lock", B], [SITE + LOCK]),
    "guard on both hosts": ([f"{A} || {B};lock,vpn"], [SITE + LOCK + "VPN"]),
    "public second host": ([f"{A} || {B}"], [SITE + LOCK, 'host = "b.example.test"; PUBLIC ' + WEB]),
    "second host redirects": ([f"{A} || {B};move"], [SITE + LOCK]),
    "unrelated host": ([B], [SITE + LOCK]),
    "no login on the LAN": ([LAN, A + ";lock"], [SITE + LOCK]),
    "default site": ([LAN + ";lock"], ["API", 'host = "*.example.test"; API']),
    "maintenance page": ([A + ";lock"], ["SITE respond = { status = 503; };"]),
    "user file": ([A + ";lock"], [SITE + 'auth = { users = "copy"; user_header = "Remote-User"; };']),
    "login service": ([A + ";sso"], [SITE + 'forward_auth = { url = "http://127.0.0.1:9/auth"; };']),
}


@pytest.mark.parametrize("name", QUIET)
def test_ordinary_labels_get_no_report(lab, name):
    routers, sites = QUIET[name]
    (lab.folder / "copy").write_text(OLD + "\n")
    lab.serve('host = "c.example.test"; API VPN')
    lab.start(*routers)
    assert lab.reports() == []
    lab.serve(*sites)
    assert lab.reports() == []


def test_site_in_place_of_a_redirect_gets_no_report(lab):
    lab.serve('SITE path = "/api"; API')
    lab.start(B)
    lab.docker.come("old", 9, http__routers__old__rule=API, http__routers__old__service="noop@internal",
                    http__routers__old__middlewares="move")
    lab.settle()
    assert lab.reports() == []


def sites_in(page):
    """Returns the page's sites that name a container's backend."""
    blocks = "".join(BLOCK.findall((TOP / page).read_text()))
    return re.findall(r'\{ (host = "[^"]*"; +backend = "docker:(?:[^{}]|\{[^{}]*\})*)\}', blocks)


def test_labels_of_the_docker_chapter_get_no_report(lab):
    site, = sites_in("doc/docker.md")
    lab.serve(site.replace('store = "cluster";', ""))
    parts = re.split(r"(?m)^  ([\w-]+):\n", (TOP / "doc/docker.md").read_text().replace("=websecure", "=https"))
    for name, text in zip(parts[1::2], parts[2::2]):
        lab.docker.come(name, 9, **dict(re.findall(r"(?m)^ +- traefik\.(.*?)=(.*)", text)))
    lab.settle()
    assert all(f"-> docker:{name}:" in lab.daemon.ask("show discovery") for name in ("api", "oauth", "app"))
    assert lab.reports() == []
    lab.serve('host = "app.example.org"; path = "/oauth2/"; backend = "docker:oauth";')
    assert lab.reports() == []


def test_many_containers_stay_within_the_limit(lab):
    lab.serve(*(f'host = "c{i}.example.test"; backend = "docker:c{i}"; '
                + ("VPN" if i >= 20 else LOCK + 'allow = "100.0.0.0/9";')
                for i in range(500)))
    for i in range(500):
        lab.docker.come(f"c{i}", 20000 + i, **{
            f"http.routers.c{i}.rule": f"Host(`c{i}.example.test`) || Host(`d{i}.example.test`)",
            f"http.routers.c{i}.tls": "true", f"http.routers.c{i}.middlewares": "vpn",
            "http.middlewares.vpn.ipallowlist.sourcerange": "100.64.0.0/10"})
    lab.settle()
    log = lab.daemon.log.read_text()
    assert len(set(re.findall(r"unprotected route: .*container (\w+)", log))) == 20 and "reached its limit" not in log
    assert [report["kind"] for report in lab.reports()].count("guard_overridden") == 20
