"""An access rule on /admin covers every spelling under which a real server has that page."""

import contextlib
import http.client
import itertools
import json

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.cases.access_generator import matches
from harness.lab import SLOW, wait_until
from harness.labs.access.access_lab import MARKS, AccessLab, cluster
from harness.labs.access.doors_lab import BOB, INSIDER, STRANGER, entries, paths
from harness.labs.discovery_lab import router
from harness.peers.admin_applications import admin_applications

SPELLINGS = """/admin /admin/ /Admin /ADMIN/ /admin.json /admin.json/ /admin.php /admin.php/ /index.php/admin
    /admin/users /admin/users/ /Admin/Users /admin/users.json /admin.php/users /index.php/admin/users""".split()
# The proxy may refuse these as ambiguous, also for a user who may enter.
AMBIGUOUS = """/%61dmin /%61dmin/ /%41dmin /admin%2Ejson /admin%2ephp /admin.%70hp/users /index%2Ephp/admin
    /index.php/%61dmin //admin //admin.json //admin.php /admin// /index.php//admin /index.php/./admin /x/../admin.php
    /x/../index.php/admin /index.php/x/../admin /admin.json;x /admin.a%2Fb /admin%2Fusers""".split()
OPEN = ["/", "/administrator", "/admin-guide"]
# "multiviews" is Apache with admin.php, and "front" is Apache with a front controller in index.php.
SERVED = {
    "express": "/admin /admin/ /Admin /ADMIN/ /admin/users /admin/users/ /Admin/Users",
    "rails": "/admin /admin/ /admin.json /admin.json/ /admin.php /admin.php/ /admin/users /admin/users/ "
             "/admin/users.json",
    "django": "/admin/ /admin/users/",
    "flask": "/admin /admin/ /admin/users",
    "multiviews": "/admin /admin/ /admin.php /admin.php/ /admin/users /admin.php/users",
    "front": "/admin /index.php/admin /admin/users /index.php/admin/users",
}

WAYS = ["paths", "sites", "routes", "labels"]
# The keys in the file, and the same as a router's rule.
REACHES = {
    "segment": ('path = "/admin";', "PathPrefix(`/admin`)"),
    "slash": ('path = "/admin/";', "PathPrefix(`/admin/`)"),
    "exact": ('path = "/admin"; exact = true;', "Path(`/admin`)"),
}
# The keys in the file, the status of a refusal, and the headers and address of a visitor who may enter.
RULES = {
    "login": ("PASSWORD", 401, (BOB, STRANGER)),
    "allow": ("VPN", 403, ({}, INSIDER)),
    "block": ("BLOCK", 403, None),
}
CASES = [case for case in itertools.product(WAYS, REACHES, RULES) if case[::2] != ("labels", "block")]


class Framework:
    """`pages` has the name of the page for each spelling that leads to one, by a direct request."""

    def __init__(self, name, port):
        self.name, self.port = name, port
        self.pages = {target: page for target in SPELLINGS + AMBIGUOUS
                      if (page := self.page_at(target)) in ("admin", "users")}

    def page_at(self, target):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=30 * SLOW)) as connection:
            connection.request("GET", target)
            response = connection.getresponse()
            return response.status == 200 and json.load(response)["page"]


class Browser(contextlib.ExitStack):
    """Keeps one connection for each client address, because a handshake costs more than the request."""

    def __init__(self, lab, host):
        super().__init__()
        self.lab, self.host, self.sockets = lab, host, {}

    def get(self, target, headers=None, client=STRANGER):
        """Returns the name of the page, or else the status."""
        if sock := self.sockets.pop(client, None):
            fields = (f"{name}: {value}" for name, value in {"Host": self.host, **(headers or {})}.items())
            sock.sendall("\r\n".join([f"GET {target} HTTP/1.1", *fields, "", ""]).encode())
        else:
            sock = self.enter_context(self.lab.send(target, headers, client, self.host))
        with http.client.HTTPResponse(sock) as response:
            response.begin()
            body = response.read()
        if not response.will_close:
            self.sockets[client] = sock
        seen = json.loads(body) if body[:1] == b"{" else {}
        assert target in AMBIGUOUS or seen.get("target", target) == target
        return seen.get("page", response.status)


class Site:
    """An application on a new host, with one way of writing one rule. `home` is the only node that may serve it."""

    def __init__(self, application, way, reach, rule, home=""):
        self.application, self.way, self.reach, self.rule, self.home = application, way, reach, rule, home
        self.host = f"{application.name}{next(MARKS)}.example.test"
        self.pages = {target: page for target, page in application.pages.items() if page == "admin" or reach != "exact"}

    def entries(self, has_rule):
        host, rule = f'host = "{self.host}";', REACHES[self.reach][0] + RULES[self.rule][0] + " "
        servers = f'servers = ["127.0.0.1:{self.application.port}"];' + f'nodes = ["{self.home}"];' * bool(self.home)
        if self.way == "paths":
            return [host + servers + paths(rule) * has_rule]
        return [host + servers] + [host + rule + servers * (self.rule != "block")] * has_rule

    def labels(self, has_rule, user):
        name, host = self.host.split(".")[0], f"Host(`{self.host}`)"
        middleware = {"login": ("basicauth.users", user), "allow": ("ipallowlist.sourcerange", "100.64.0.0/10")}
        key, value = middleware[self.rule]
        rule = router(f"{name}-admin", f"{host} && {REACHES[self.reach][1]}", middlewares=name)
        return router(name, host) | (rule | {f"http.middlewares.{name}.{key}": value} if has_rule else {})

    def other_spellings(self):
        pattern = "/admin/" if self.reach == "slash" else "/admin"
        return {target for target in self.pages if target in AMBIGUOUS or not matches(pattern, self.reach, target)}

    def get(self, lab, target):
        with Browser(lab, self.host) as browser:
            return browser.get(target)

    def faults(self, lab, unavailable=()):
        """Yields a line for each wrong response. The targets in `unavailable` may get 404 or 503."""
        _, refusal, user = RULES[self.rule]
        is_prefix = (self.way, self.reach) == ("labels", "segment")  # PathPrefix() ignores segments
        expected = [(target, "anyone", (), ["open"]) for target in OPEN[:1 if is_prefix else None]]
        for target, page in self.pages.items():
            others = [400] * (target in AMBIGUOUS) + [404, 503] * (target in unavailable)
            expected.append((target, "an outsider", (), [refusal, *others]))
            expected += [(target, "a user", user, [page, *others])] if user else []
        case = f"{self.application.name}, {self.way}, {self.reach}, {self.rule}"
        with Browser(lab, self.host) as browser:
            for target, who, visitor, results in expected:
                if (result := browser.get(target, *visitor)) not in results:
                    yield f"{case}: {who} got {result} for {target}"


def publish(lab, sites, *others, has_rule=True):
    """Loads the sites, and `others` as they are."""
    written = {way: [] for way in WAYS}
    for site in sites:
        if site.way == "labels":
            lab.docker.come(site.host.split(".")[0], site.application.port,
                            {"aegislb.nodes": site.home} if site.home else {},
                            **site.labels(has_rule, (lab.folder / "users").read_text().strip()))
        else:
            written[site.way] += site.entries(has_rule)
    if any(site.way == "labels" for site in sites):
        lab.await_containers()
    lab.daemon.reload(lab.text("SITE APP", *written["paths"], *written["sites"], *others,
                               https="routes = " + entries(*written["routes"])))


@pytest.fixture(scope="module")
def applications(network, tmp_path_factory):
    with admin_applications(network.machines["client"], tmp_path_factory.mktemp("applications")) as ports:
        yield {name: Framework(name, port) for name, port in ports.items()}


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with AccessLab(tmp_path_factory.mktemp("proxy")) as lab:
        yield lab


@pytest.mark.parametrize("name", SERVED)
def test_spellings_that_the_server_itself_accepts(applications, name):
    assert [target for target in SPELLINGS if target in applications[name].pages] == SERVED[name].split()
    assert [applications[name].page_at(target) for target in OPEN] == ["open"] * len(OPEN)


@pytest.mark.parametrize("way, reach, rule", CASES)
def test_rule_covers_every_spelling(applications, lab, way, reach, rule):
    sites = [Site(application, way, reach, rule) for application in applications.values()]
    publish(lab, sites)
    faults = [fault for site in sites for fault in site.faults(lab)]
    assert not faults, "\n".join(faults)


def test_only_a_public_entry_reopens_a_spelling(applications, lab):
    site = Site(applications["rails"], "paths", "segment", "login")
    start, rule = site.entries(has_rule=False)[0], 'path = "/admin"; PASSWORD'
    lab.load(start + " PUBLIC" + paths(rule))
    assert [site.get(lab, target) for target in ("/admin.json", "/admin.php")] == [401, 401]
    assert '{ path = "/admin.json"; public = true; }' in lab.daemon.ask(f"explain {site.host}/admin.json")
    lab.load(start + paths(rule, 'path = "/admin.json"; PUBLIC'))
    assert [site.get(lab, target) for target in ("/admin.json", "/admin.php")] == ["admin", 401]


def test_spellings_on_other_servers_stay_open(applications, lab):
    site = Site(applications["rails"], "sites", "segment", "login")
    lab.load(*site.entries(has_rule=False), f'host = "{site.host}"; path = "/admin"; PASSWORD APP')
    assert [site.get(lab, target) for target in ("/admin", "/admin.json", "/Admin")] == [401, "admin", "open"]


# The node that forwards and the node that serves. Each is this version with or without the rule, or the latest release
# with the rule.
NODES = [("rule", "rule"), ("rule", "no rule"), ("no rule", "rule"), ("release", "rule")]


@pytest.mark.parametrize("forwarding, serving", NODES)
def test_rule_covers_every_spelling_of_a_forwarded_request(applications, tmp_path, forwarding, serving):
    """The cases take turns with the applications that have the most spellings.

    A node may decline to forward if the files differ.
    """
    turns = itertools.cycle(applications[name] for name in ("express", "rails", "multiviews", "front"))
    cases = CASES[::4] if serving == "rule" else CASES  # a serving node with the rule does what the test above shows
    sites = [Site(next(turns), *case, home="home") for case in cases]
    programs = [release.built_tree() / "aegislb" if kind == "release" else AEGISLB for kind in (forwarding, serving)]
    with cluster(tmp_path, entry=programs[0], home=programs[1]) as (entry, home):
        last = f'host = "last.example.test"; servers = ["127.0.0.1:{home.app.port}"]; nodes = ["home"];'
        publish(home, sites, last, has_rule=serving != "no rule")
        publish(entry, sites, last, has_rule=forwarding != "no rule")
        wait_until(lambda: entry.visit("/", host="last.example.test").status == 200, 60, "a forwarded request")
        assert "forward  to home" in entry.daemon.ask(f"explain {sites[0].host}")
        unavailable = set(SPELLINGS + AMBIGUOUS) if "no rule" in (forwarding, serving) else set()
        faults = [fault for site in sites for fault in site.faults(entry, unavailable)]
    assert not faults, "\n".join(faults)
