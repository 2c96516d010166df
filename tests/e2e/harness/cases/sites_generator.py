"""Random guarded sites for DoorsLab, flat and nested, and requests for them."""

import base64
import copy
import dataclasses
import itertools
import re

from harness.labs.access.doors_lab import paths

A, B = "a.example.test", "b.example.test"
PATHS = ["/admin", "/admin/logs", "/api", "/api/v1", "/.git"]
GUARDS = ["PASSWORD", "VPN", 'middleware = "staff";', 'deny = "198.51.100.0/24";', "BLOCK"]
ADMINS = 'auth = { users = "admins/users"; };'
KINDS = {"PASSWORD": "login", 'middleware = "staff";': "login", ADMINS: "login", "VPN": "allow",
         'allow = "198.51.100.0/24";': "allow", 'deny = "198.51.100.0/24";': "deny", "BLOCK": "block"}
CONDITIONS = {
    "": lambda q: True,
    'header = { name = "X-Mode"; };': lambda q: "X-Mode" in q["headers"],
    'not = { header = { name = "X-Mode"; value = "1"; }; };': lambda q: q["headers"].get("X-Mode") != "1",
    'method = "POST";': lambda q: q["method"] == "POST",
    'not = { method = "GET"; };': lambda q: q["method"] != "GET",
    r'path_regex = "\\.env$";': lambda q: q["target"].endswith(".env"),
    'path_regex = "^/api/v[0-9]+";': lambda q: re.match("/api/v[0-9]+", q["target"]),
    'path_regex = "/logs";': lambda q: "/logs" in q["target"],
    'any = ({ path = "/admin"; }, { method = "POST"; });':
        lambda q: (q["target"] + "/").startswith("/admin/") or q["method"] == "POST",
}
REQUESTS = [dict(host=host, target=path + end or "/", method=method, headers=headers)
            for host, path, end, method, headers in itertools.product(
                [A, B], ["", "/ADMIN", *PATHS], ["", "/x", "/logs/a.env", "s"], ["GET", "POST"],
                [{}, {"X-Mode": "1"}, {"X-Mode": "2"}]) if path or end != "s"]


@dataclasses.dataclass(eq=False)
class Route:
    line: int
    hosts: list
    path: str
    reach: str
    condition: str
    guard: str
    is_public: bool
    priority: int
    site: "Route" = None
    action: str = ""  # replaces the default backend

    def text(self):
        return " ".join([
            f"host = {self.hosts};".replace("'", '"') * bool(self.hosts and not self.site),
            self.reach.format(self.path) * bool(self.path), f"match = {{ {self.condition} }};" * bool(self.condition),
            self.guard, "PUBLIC" * self.is_public, f"priority = {self.priority};" * bool(self.priority),
            (self.action or 'backend = "app";' * (not self.site)) * (self.guard != "BLOCK"),
            f'headers = {{ request_set = {{ name = "X-Line"; value = "{self.line}"; }}; }};'])

    def has_host(self, host):
        return not self.hosts or host in self.hosts or "*.example.test" in self.hosts

    def covers(self, request, taken):
        """A guard is also meant for the other names of a route that has one of its names."""
        target = request["target"].lower() if self.site else request["target"]
        has_path = not self.path or (target == self.path if "exact" in self.reach else target.startswith(self.path)
                                     if "prefix" in self.reach else (target + "/").startswith(self.path + "/"))
        return has_path and CONDITIONS[self.condition](request) and (
            self.has_host(request["host"]) or any(map(taken.has_host, self.hosts)))


def generate(rng, stars=False, guards=()):
    """With `stars`, some paths end with /*, and may repeat a path without it. covers() ignores that."""
    routes, used = [], set()

    def add(hosts, is_whole, site=None):
        condition = "" if is_whole or rng.random() < 0.6 else rng.choice(list(CONDITIONS))
        path = "" if is_whole or (condition and rng.random() < 0.6) else rng.choice(PATHS)
        has_star = stars and rng.random() < (0.6 if path else 0.15)
        keys = {(host, path + "/*" * has_star, condition) for host in hosts or [""]}
        if keys & used:
            return None
        used.update(keys)
        reach = rng.choice(['path = "{}";'] * 4 + ['path = "{}"; exact = true;', 'path_prefix = "{}";'])
        guard = rng.choice([*guards, *(GUARDS[:-1] if is_whole else GUARDS)]) if rng.random() < 0.5 else ""
        if has_star:
            path, reach = path + "/*", reach.replace("path_prefix", "path")
        routes.append(Route(len(routes) + 3, hosts, path, reach, condition, guard, not guard and rng.random() < 0.2,
                            rng.choice([0] * 6 + [1, -1]), site))
        return routes[-1]

    for i in range(rng.randint(1, 5)):
        is_whole = i == 0 or rng.random() < 0.2
        site = add(rng.choice([[A], [A], [A, B], [B], ["*.example.test"], []]), is_whole)
        for _ in range(rng.randint(0, 3) if site and is_whole else 0):
            add(site.hosts, False, site)
    return routes


def add_route(rng, routes):
    """Returns a copy with one more site or entry, which is not public, and that route. The file may be invalid."""
    routes = copy.deepcopy(routes)
    site = rng.choice([None] * 2 + [r for r in routes if not r.site and not r.path and not r.is_public])
    condition = rng.choice([""] * 10 + list(CONDITIONS))
    routes.append(Route(
        len(routes) + 3, site.hosts if site else rng.choice([[A], [A], [A, B], ["*.example.test"], []]),
        rng.choice(PATHS + [""] * 2), rng.choice(['path = "{}";'] * 4 + ['path_prefix = "{}";']), condition,
        rng.choice([""] * 6 + list(KINDS)), False, rng.choice([0] * 3 + [1, 2, -1]), site,
        rng.choice(["", 'backend = "api";'])))
    return routes, routes[-1]


def visitor(rng, request):
    """Clients have many addresses, because each may try only 20 wrong passwords."""
    user = rng.choice(["", "bob", "ann"])
    login = {"Authorization": "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()} if user else {}
    return {"client": f"{rng.choice(['198.51.100', '100.64.0'])}.{rng.randrange(1, 255)}",
            "headers": request["headers"] | login}


def refuses(guard, request):
    if KINDS.get(guard) == "login":
        user = base64.b64decode(request["headers"].get("Authorization", "")[6:]).decode().partition(":")[0]
        return user != ("ann" if guard == ADMINS else "bob")
    return bool(guard) and (guard == "BLOCK" or request["client"].startswith("100.") == guard.startswith("allow"))


def sites_of(routes):
    return [site.text() + paths(*(r.text() for r in routes if r.site is site)) for site in routes if not site.site]
