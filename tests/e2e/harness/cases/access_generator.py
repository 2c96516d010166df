"""Random sites and container labels with access rules for AccessLab, and spellings of their paths."""

import dataclasses

from harness.labs.access.doors_lab import paths
from harness.labs.discovery_lab import router

A, B = "a.example.test", "b.example.test"
SERVERS = ["APP", "API", "WEB"]  # WEB is the container
PATHS = ["/admin", "/admin", "/admin/", "/admin/logs", "/api", "/api/v1", "/app", "/app.js"]
LOGINS = {
    "staff": 'auth = { users = "staff"; };',
    "admins": 'auth = { users = "admins"; user_header = "Remote-User"; };',
    "sso": 'forward_auth = { url = "http://SESSIONS/auth"; copy_headers = ["Remote-Email"]; };',
}
IDENTITY_HEADERS = {"admins": "Remote-User", "sso": "Remote-Email"}
LISTS = {"vpn": 'allow = ["100.64.0.0/10"];', "lan": 'allow = ["10.0.0.0/8", "fd00::/8"];',
         "deny": 'deny = ["198.51.100.0/24"];'}
WIDE_LISTS = {"all IPv4": 'allow = ["0.0.0.0/0"];', "all IPv6": 'allow = ["100.64.0.0/10", "::/0"];',
              "global IPv6": 'allow = ["10.0.0.0/8", "2000::/3"];'}
RULES = LOGINS | LISTS | WIDE_LISTS | {"block": "BLOCK"}
REACHES = {"segment": 'path = "{}";', "exact": 'path = "{}"; exact = true;', "prefix": 'path_prefix = "{}";'}


@dataclasses.dataclass(eq=False)
class Route:
    """`rules` are its own. An entry in the `paths` of `site` may lack `server`. Servers get `name` in X-Route."""

    name: str
    hosts: list
    path: str
    reach: str
    rules: list
    server: str
    site: "Route" = None
    is_public: bool = False
    priority: int = 0
    rewrite: str = ""

    def text(self):
        action = "" if "block" in self.rules else self.server.replace("WEB", 'backend = "docker:web";')
        return " ".join(filter(None, [
            f"host = {self.hosts};".replace("'", '"') * (not self.site),
            REACHES[self.reach].format(self.path) * bool(self.path), *(RULES[rule] for rule in self.rules),
            "PUBLIC" * self.is_public, f"priority = {self.priority};" * bool(self.priority), action,
            f"rewrite = {{ {self.rewrite} }};" * bool(self.rewrite),
            f'headers = {{ request_set = {{ name = "X-Route"; value = "{self.name}"; }}; }};']))

    def labels(self):
        rule = f"Host(`{self.hosts[0]}`)"
        rule += f" && Path{'Prefix' * (self.reach == 'prefix')}(`{self.path}`)" * bool(self.path)
        return router(self.name, rule, middlewares=",".join([*self.rules, self.name])) | {
            f"http.middlewares.{self.name}.headers.customrequestheaders.X-Route": self.name}

    def destination(self):
        return self.server or self.site.server

    def has_host(self, host):
        return host in self.hosts or "*.example.test" in self.hosts

    def has_path(self, path):
        return not self.path or matches(self.path, self.reach, path)


def matches(pattern, reach, path):
    if reach == "exact":
        return path == pattern
    return path.startswith(pattern) if reach == "prefix" or pattern.endswith("/") else (
        (path + "/").startswith(pattern + "/"))


def random_rules(rng, has_path):
    rules = [rng.choice(list(LOGINS))] * (rng.random() < (0.5 if has_path else 0.25))
    rules += [rng.choice(list(LISTS) * 2 + list(WIDE_LISTS))] * (rng.random() < (0.35 if has_path else 0.2))
    return ["block"] if has_path and rng.random() < 0.12 else rules


def random_routes(rng, has_container):
    """Returns the routes of the file, in its order."""
    routes, used, has_public = [], set(), rng.random() < 0.4
    servers = SERVERS[:2] + SERVERS[2:] * 2 * has_container + SERVERS[:1] * 3 * (not has_container)

    def add(hosts, has_path, site=None):
        path, reach = (rng.choice(PATHS), rng.choice(["segment"] * 3 + list(REACHES))) if has_path else ("", "segment")
        keys = {(host, path) for host in hosts}
        if keys & used:
            return None
        used.update(keys)
        route = Route(f"r{len(routes)}", hosts, path, reach, random_rules(rng, has_path),
                      "" if site and rng.random() < 0.7 else rng.choice(servers), site,
                      has_public and rng.random() < 0.3, 0 if site else rng.choice([0] * 6 + [1, -1]))
        if has_path and "block" not in route.rules and rng.random() < 0.15:
            route.rewrite = rng.choice([f'strip_prefix = "{path.rstrip("/")}";'] * 2 + ['add_prefix = "/admin";'])
        routes.append(route)
        return route

    for i in range(rng.randint(1, 5)):
        has_path = rng.random() < (0.8 if i else 0.4 * has_container)
        site = add(rng.choice([[A]] * 4 + [[A, B], [B], ["*.example.test"]]), has_path)
        for _ in range(rng.randint(0, 3) if site and not has_path else 0):
            add(site.hosts, True, site)
    return routes


def random_routers(rng):
    """Returns the routers of the container. They share one login, because `explain` cannot tell two apart."""
    places = [(A, ""), *((rng.choice([A, A, B]), rng.choice(PATHS)) for _ in range(rng.randint(1, 2)))]
    return [Route(f"l{i}", [host], path, rng.choice(["prefix", "prefix", "exact"]),
                  rng.choice([[]] * (1 if path else 5) + [["admins"], ["admins"], ["vpn"], ["vpn", "admins"]]), "WEB")
            for i, (host, path) in enumerate(dict.fromkeys(places))]


def sites_of(routes):
    """Each route takes one line."""
    return [site.text() + (paths(*entries) if (entries := [r.text() for r in routes if r.site is site]) else "")
            for site in routes if not site.site]


def respell(rng, path, n_segments):
    """Returns another spelling of a path whose first `n_segments` belong to a rule."""
    segments = path.strip("/").split("/")
    has_slash = path.endswith("/")
    kinds = rng.sample(["case", "extension", "index", "slash"], rng.choice([1, 1, 1, 2, 3]))
    if "extension" in kinds:
        segments[rng.randrange(n_segments)] += rng.choice([".json", ".php", ".tar.gz"])
    if "index" in kinds:
        segments.insert(rng.randrange(n_segments), "index.php")
    path = "/" + "/".join(segments) + "/" * (has_slash != ("slash" in kinds))
    return rng.choice([str.upper, str.title])(path) if "case" in kinds else path
