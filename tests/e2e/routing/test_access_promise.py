"""`aegislb -c`, `show routes`, `explain` and the running proxy agree on who may enter generated sites."""

import base64
import collections
import ipaddress
import os
import random
import re

import pytest

from harness.cases.access_generator import (A, B, IDENTITY_HEADERS, LISTS, LOGINS, PATHS, matches, random_routers,
                                            random_routes, respell, sites_of)
from harness.examples import output_of
from harness.lab import wait_until
from harness.labs.access.access_lab import AccessLab
from harness.labs.access.doors_lab import Crowd, Named, doors_in
from harness.labs.access.guards_lab import serving
from harness.labs.middleware_lab import Handler

USERS = {"staff": ["alice", "bob"], "admins": ["alice", "dave"]}
HASH = output_of("openssl", "passwd", "-5", "-salt", "pepper", "secret").strip()
FORGED = dict.fromkeys(IDENTITY_HEADERS.values(), "forged")
OUTSIDE = ["198.51.100.{}", "203.0.113.{}", "2001:db8:{}::1"]
INSIDE = ["100.64.0.{}", "10.0.0.{}", "fd00:{}::1"]
WIDE = {"0.0.0.0/0", "::/0", "2000::/3"}
EXAMPLE = re.compile(r'GET https://([^/:]+)[:\d]*(\S+)(?: with "(.*?): (.*?)")?(?: from (\S+))?')
NO_SPELLINGS = ["/", "/x", "/administrator", "/admin-guide", "/apiary"]


class Sessions(Handler):
    def serve(self):
        self.respond(*(200, b"", "Remote-Email: carol") if self.headers["Cookie"] == "session=carol" else (401,))


class Visitor(collections.namedtuple("Visitor", "client user has_session", defaults=["", False])):
    def headers(self):
        password = {"Authorization": "Basic " + base64.b64encode(f"{self.user}:secret".encode()).decode()}
        return (password if self.user else {}) | ({"Cookie": "session=carol"} if self.has_session else {})

    def is_in(self, networks):
        return any(ipaddress.ip_address(self.client) in ipaddress.ip_network(text) for text in networks.split(", "))


class Explanation:
    """What `explain` says about a request on the HTTPS listener."""

    def __init__(self, lab, host, target):
        self.text = re.search(r"(?m)^listener https .*\n((?:  .*\n)*)", lab.daemon.ask(f"explain {host}{target}"))[1]
        self.lines = [line.split(None, 1) for line in self.text.splitlines()]

    def status_for(self, visitor):
        """An inherited address list runs before the logins."""
        for block in re.findall(r"(?m)^  also +the route inherits.*\n((?:  (?:allow|deny|auth) .*\n)*)", self.text):
            for key, value in re.findall(r"(allow|deny) +(.*)", block):
                if visitor.is_in(value) == (key == "deny"):
                    return 403
        for key, value in self.lines:
            users = USERS["staff" if value.endswith("/staff") else "admins"]
            if key in ("allow", "deny") and visitor.is_in(value) == (key == "deny"):
                return 403
            if key == "auth" and not (visitor.user in users if "basic" in value else visitor.has_session):
                return 401
            if status := re.search(r"^respond (\d+)|the client gets (\d+)", f"{key} {value}"):
                return int(status[1] or status[2])
        return 200

    def who(self):
        """Returns the words that `show routes` should have for it."""
        if re.search(r"respond +4|the client gets", self.text):
            return {"nobody"}
        return {"login" for key, _ in self.lines if key == "auth"} | {
            "certain addresses" for key, value in self.lines if key == "allow" and not WIDE & set(value.split(", "))}


class Summary:
    """The lines "Who may enter" of `show routes`."""

    def __init__(self, lab):
        self.text = lab.daemon.ask("show routes").split("by this node's routes\n")[1]
        self.hosts = {host: (general, re.findall(r"except (/[^ :*]*)(\*| alone|): (.*)", exceptions))
                      for host, general, exceptions in re.findall(r"(?m)^# (\S+): (.*)\n((?:#   .*\n)*)", self.text)}

    def who(self, host, path):
        general, exceptions = self.hosts.get(host) or self.hosts.get("*.example.test", ("nobody", []))
        reaches = {"": "segment", "*": "prefix", " alone": "exact"}
        text = next((who for pattern, ending, who in exceptions if matches(pattern, reaches[ending], path)), general)
        return set(re.findall("nobody|login|certain addresses", text))


class Trial:
    """One random configuration. `faults` has the first disagreement of each kind."""

    def __init__(self, lab, rng, has_container, counts):
        self.lab, self.rng, self.counts, self.faults = lab, rng, counts, {}
        self.crowd = Crowd(lab)
        self.routers = random_routers(rng) if has_container else []
        if has_container:
            self.start_container()
        self.routes = random_routes(rng, has_container)
        while (checked := lab.check(*sites_of(self.routes))).returncode != 0:
            refusals = doors_in(checked.stderr, "")
            assert refusals, checked.stderr + lab.daemon.conf.read_text()
            self.repair(self.routes[refusals[0].line - 3])
        assert not (reply := lab.daemon.ask("reload")).count("refused"), reply
        self.findings, self.summary = doors_in(checked.stderr, "warning: "), Summary(lab)
        self.description = "\n".join([*sites_of(self.routes), *(str(route.labels()) for route in self.routers),
                                      checked.stderr, self.summary.text])
        self.all = {route.name: route for route in self.routes + self.routers}

    def start_container(self):
        labels = {"admins.basicauth.headerfield": "Remote-User", "vpn.ipallowlist.sourcerange": "100.64.0.0/10",
                  "admins.basicauth.users": user_lines("admins", ",")}
        self.lab.docker.come("web", self.lab.web.port, **{f"http.middlewares.{k}": v for k, v in labels.items()},
                             **{k: v for route in self.routers for k, v in route.labels().items()})
        last, saved = self.lab.await_containers(), self.lab.folder / "lb.state/discovered.conf"
        wait_until(lambda: saved.exists() and last in saved.read_text(), 30, "the containers to be saved for -c")

    def repair(self, route):
        """Marks or removes a route for which -c refuses the file."""
        if any(other.is_public for other in self.routes) and not route.is_public:
            route.is_public = True
        else:
            self.routes = [other for other in self.routes if route not in (other, other.site)]

    def expect(self, kind, is_right, details):
        self.counts[kind] += 1
        if not is_right:
            self.faults.setdefault(kind, f"{kind}: {details}")

    def address(self, patterns):
        return self.rng.choice(patterns).format(self.rng.randrange(1, 255))

    def visit(self, host, target, visitor):
        response = self.crowd.visit(target, visitor.headers() | FORGED, visitor.client, host)
        server = response.seen.get("application")
        for header in {IDENTITY_HEADERS.get(rule) for route in self.all.values() if route.destination() == server
                       for rule in route.rules} - {None}:
            self.expect("identity header", "forged" not in response.seen.get(header.lower(), ""),
                        f"{header} reaches {server} with {host}{target}")
        return response

    def sample_of(self, route):
        """Returns a path of the route, and another spelling of it."""
        path = route.path if route.reach == "exact" or self.rng.random() < 0.6 else route.path.rstrip("/") + "/x"
        return path, respell(self.rng, path, route.path.rstrip("/").count("/"))

    def hosts_of(self, route):
        return [host for host in (A, B) if route.has_host(host)]

    def compare(self, host, target, is_written):
        explanation, claim = Explanation(self.lab, host, target), self.summary.who(host, target)
        if not is_written:  # an entry of `paths` may have taken the request, because it ignores case
            claim &= self.summary.who(host, target.lower())
        enforced = explanation.who()
        # Where the file and the labels share a host, `show routes` has only the rules of all possible routes.
        is_exact = is_written and not all(any(r.has_host(host) for r in some) for some in (self.routes, self.routers))
        # It also omits the rules that a path gets as another spelling, such as /app.js beside /app.
        is_exact &= target not in PATHS or "another spelling" not in explanation.text
        is_exact &= "the rewritten path has" not in explanation.text  # -c has a note for those
        self.expect("show routes", claim == enforced if is_exact else claim <= enforced or "nobody" in enforced,
                    f"{host}{target} has {claim or 'everyone'}, but explain says\n{explanation.text}")
        for visitor in (Visitor(self.address(OUTSIDE)), Visitor(self.address(INSIDE), "alice", True),
                        Visitor(self.address(OUTSIDE + INSIDE), self.rng.choice(["", "alice", "bob", "dave"]),
                                self.rng.random() < 0.5)):
            response = self.visit(host, target, visitor)
            self.counts[response.status] += 1
            self.expect("explain", response.status == explanation.status_for(visitor),
                        f"{visitor} gets {response.status} for {host}{target}, but explain says\n{explanation.text}")
            if response.seen:
                port = getattr(self.lab, response.seen["application"].lower()).port
                self.expect("server", f"127.0.0.1:{port}" in explanation.text and (
                    "rewrite" in explanation.text or response.seen["target"] == target), f"{host}{target}: {response}")

    def compare_requests(self):
        with_path = [route for route in self.all.values() if route.path]
        for route in with_path:
            host = self.rng.choice(self.hosts_of(route))
            self.compare(host, route.path, True)
            for _ in range(2):
                self.compare(host, self.sample_of(route)[1], False)
        for target in self.rng.sample(NO_SPELLINGS, 2):
            self.compare(self.rng.choice([A, A, B]), target, True)
        self.compare(self.rng.choice([A, B]), respell(self.rng, self.rng.choice(PATHS), 1), False)

    def replay_findings(self):
        """Each example gets through, with only the logins that the finding does not name."""
        for finding in self.findings:
            example = EXAMPLE.match(finding.text)
            if not example:
                self.expect("finding", "replaces a router" in finding.text, f"no example in {finding}")
                continue
            host, target, header, value, client = example.groups()
            # The file is judged without the containers, whose rules may stop the example for now.
            if self.routers and "container" not in finding.text and re.search(
                    "router of container|the rewritten path has", Explanation(self.lab, host, target).text):
                continue
            login = re.search(r"gets past the login at line (\d+)", finding.text)
            skipped = self.routes[int(login[1]) - 3].rules if login else []
            user = "dave" if "staff" in skipped else "bob" if "admins" in skipped else "alice"
            visitor = Visitor(client or "203.0.113.7", user, "sso" not in skipped)
            headers = visitor.headers() | ({header: value} if header else {})
            response = self.lab.visit(target, headers, visitor.client, host)
            self.expect("finding", response.seen and (not header or response.seen.get(header.lower()) == value),
                        f"{visitor} gets {response.status} for {finding}")

    def try_spellings(self):
        """Nothing is reported and nothing is public, so no outsider reaches a protected path of the same servers."""
        for route in self.routes + self.routers * (not any(r.destination() == "WEB" for r in self.routes)):
            if not route.path or route.rewrite or not set(route.rules) & {*LOGINS, *LISTS, "block"}:
                continue
            if route.priority < 0 and self.routers:  # it protects nothing from containers; see docker.md
                continue
            prefixes = [""] * 2 + [other.path.rstrip("/") for other in self.routes if "strip" in other.rewrite]
            for _ in range(8):
                path, spelling = self.sample_of(route)
                spelling, host = self.rng.choice([path] + [spelling] * 7), self.rng.choice(self.hosts_of(route))
                target = self.rng.choice(prefixes) + spelling
                client = self.address(OUTSIDE[:1] if "deny" in route.rules else OUTSIDE)
                seen = self.visit(host, target, Visitor(client)).seen
                taken = self.all.get(seen.get("x-route"))
                # A block has no servers, so it stands for those of the route that would otherwise have its path.
                is_same = taken and (taken.has_path(path) and not taken.rewrite if "block" in route.rules
                                     else seen["application"] == route.destination())
                self.expect("spelling", not is_same or seen["target"] != spelling,
                            f"{client} gets past {route.name} with {host}{target}, through {taken and taken.name}")

    def run(self):
        with self.crowd:
            self.compare_requests()
            self.replay_findings()
            if not self.findings and not any(route.is_public for route in self.routes):
                self.try_spellings()
        return "\n".join([*self.faults.values(), "in", self.description]) if self.faults else ""


def user_lines(name, separator):
    return separator.join(f"{user}:{HASH}" for user in USERS[name])


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 12))))
def test_reports_agree_with_the_proxy(network, tmp_path, seed):
    rng, counts = random.Random(seed), collections.Counter()
    with AccessLab(tmp_path) as lab:
        lab.web, sessions = lab.enter_context(serving(Named)), lab.enter_context(serving(Sessions))
        lab.web.name, lab.words["SESSIONS"] = "WEB", f"127.0.0.1:{sessions.port}"
        for name in USERS:
            (tmp_path / name).write_text(user_lines(name, "\n") + "\n")
        reports = [Trial(lab, rng, has_container, counts).run() for has_container in (False, False, False, True)]
    print("counts", dict(counts))
    if any(reports):
        pytest.fail("\n\n".join(filter(None, reports)), pytrace=False)
    assert counts[200] and counts[401] + counts[403]
