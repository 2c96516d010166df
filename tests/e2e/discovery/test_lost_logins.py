"""A router has an access rule, but no route can be made from its rule. Its service must not be open instead."""

import pytest

from harness.lab import wait_until
from harness.labs import traefik_lab
from harness.labs.traefik_lab import WORDS, container, fetch, free_ports, labels, serving

servers = traefik_lab.servers  # a fixture

QUOTES = "rule=Host('HOST') && PathPrefix('/admin')"
LOGIN = "middlewares=login"
MIDDLEWARE = (f"login.basicauth.users={WORDS['USER']}", f"copy.basicauth.users={WORDS['USER']}",
              f"other.basicauth.users=bob:{WORDS['BCRYPT']}", "office.ipallowlist.sourcerange=10.0.0.0/8",
              "both.chain.middlewares=zip,login", "zip.compress=true", "https.redirectscheme.scheme=https",
              "old.redirectregex.regex=^(.*)/old", "old.redirectregex.replacement=${1}/new", "plugin.plugin.a.b=c")

# The labels of the router `admin` and of the router `main`, and the status of https://HOST/admin.
CASES = {
    "quotes": ([QUOTES, LOGIN], [], 503),
    "missing": ([LOGIN], [], 503),
    "unsupported": (["rule=Cookie(`a`)", LOGIN], [], 503),
    "bad-host": (["rule=Host(`https://HOST`) && PathPrefix(`/admin`)", LOGIN], [], 503),
    "one-bad-host": (["rule=Host(`x.HOST`) || Host(`HOST/admin`)", LOGIN], [], 503),
    "bad-regex": (["rule=PathRegexp(`^/(admin`)", LOGIN], [], 503),
    "allow-list": ([QUOTES, "middlewares=office"], [], 503),
    "chain": ([QUOTES, "middlewares=both"], [], 503),
    "file": ([QUOTES, "middlewares=secure@file"], [], 503),
    "undefined": ([QUOTES, "middlewares=nowhere"], [], 503),
    "plugin": ([QUOTES, "middlewares=plugin"], [], 503),
    "bad-service": ([QUOTES, LOGIN, "service=typo"], [], 503),
    "other-login": ([QUOTES, LOGIN], ["middlewares=other"], 503),
    "half-the-rules": ([QUOTES, "middlewares=login,office"], [LOGIN], 503),
    "same-login": ([QUOTES, "middlewares=both"], [LOGIN], 401),
    "equal-login": ([QUOTES, LOGIN], ["middlewares=copy"], 401),
    "no-login": ([QUOTES, "middlewares=zip"], [], 200),
    "no-middleware": ([QUOTES], [], 200),
    "unserved": ([QUOTES, LOGIN, "entrypoints=internal"], [], 200),
    "other-service": ([QUOTES, LOGIN, "service=other-service-2"], [], 200),
    "closed-itself": (["rule=Host(`x.HOST`) && Cookie(`a`)", LOGIN], [], 200),
    "with-port": (["rule=Host(`x.HOST`) || Host(`x.HOST:8443`)", LOGIN], [], 200),
    "intact": (["rule=Host(`HOST`) && PathPrefix(`/private`)", LOGIN], [], 200),
    "regex": ([QUOTES, LOGIN], ["middlewares=old"], 503),
    "scheme": ([QUOTES, LOGIN], ["middlewares=https"], 503),
    "file-scheme": ([QUOTES, LOGIN], ["middlewares=secure@file"], 503),
}


def app(name, port, admin, main):
    routers = {"admin": admin, "main": ["rule=Host(`HOST`)", *main]}
    lines = [f"routers.{name}-{router}.{line}".replace("HOST", f"{name}.test")
             for router, own in routers.items() for line in (f"service={name}", *own)]
    lines += [f"services.{service}.loadbalancer.server.port={port}" for service in (name, f"{name}-2")]
    lines += [f"middlewares.{line}" for line in MIDDLEWARE]
    return container(name, labels("enable=true", *(f"http.{line}" for line in lines)))


def tcp_app(port):
    return container("db", labels("enable=true", *(f"tcp.{line}" for line in (
        "routers.open.rule=HostSNI(`*`)", "routers.open.entrypoints=db", "routers.office.rule=HostSNI('*')",
        "routers.office.entrypoints=db", "routers.office.middlewares=office",
        "middlewares.office.ipallowlist.sourcerange=10.0.0.0/8", f"services.db.loadbalancer.server.port={port}"))))


@pytest.fixture(scope="module")
def running(servers, tmp_path_factory):
    ports, port = free_ports("http", "https", "db"), servers.add("app")
    engine = servers.engine([tcp_app(port), *(app(name, port, *case[:2]) for name, case in CASES.items())])
    with serving(tmp_path_factory.mktemp("lost"), f"""
        middleware = ( {{ name = "secure"; redirect_regex = {{ regex = "^http:"; replacement = "https:"; }}; }} );
        listeners = ( {{ name = "web"; bind = "127.0.0.1:{ports['http']}"; mode = "http"; routes = (); }},
                      {{ name = "secure"; bind = "127.0.0.1:{ports['https']}"; mode = "http"; routes = ();
                         tls = {{ certificates = ( {{ certificate = "{servers.cert}";
                                                      key = "{servers.key}"; }} ); }}; }},
                      {{ name = "db"; bind = "127.0.0.1:{ports['db']}"; mode = "tcp"; }} );
        backends = ();
        discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{engine.port}";
                                   entrypoint = ["web", "secure", "db"]; }}; }};""") as lb:
        wait_until(lambda: fetch(ports, "intact.test/")["status"] == 200, 60, "the routes")
        yield lb, ports


def test_only_the_routers_that_lack_the_access_rule_are_closed(running):
    _, ports = running
    assert {name: fetch(ports, f"https://{name}.test/admin")["status"] for name in CASES} == {
        name: case[2] for name, case in CASES.items()}


def test_redirects_keep_working(running):
    _, ports = running
    urls = ("scheme.test/", "file-scheme.test/", "https://regex.test/old")
    assert [fetch(ports, url)["status"] for url in urls] == [302] * 3


def test_a_tcp_router_is_closed_too(running):
    _, ports = running
    assert fetch({"http": ports["db"]}, "db.test/")["status"] == 0


@pytest.mark.parametrize("name", ["quotes", "bad-host"])
def test_the_reason_names_the_label_to_correct(running, name):
    lb, _ = running
    advice = f"correct the label traefik.http.routers.{name}-admin.rule"
    routes = [line for line in lb.show().splitlines() if line.startswith(f"{name}.test -> closed: ")]
    assert len(routes) == 2 and advice in routes[0]
    assert advice in str(lb.problems("route_closed")[f"{name}.test"])


def test_a_misspelt_rule_label_does_not_hide_behind_the_default_rule(servers, tmp_path):
    ports, port = free_ports("http"), servers.add("plain")
    engine = servers.engine([app("typo", port, ["rules=Host(`HOST`) && PathPrefix(`/admin`)", LOGIN], [])])
    with serving(tmp_path, f"""
        listeners = ( {{ name = "web"; bind = "127.0.0.1:{ports['http']}"; mode = "http"; routes = (); }} );
        backends = ();
        discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{engine.port}"; entrypoint = "web";
                                   default_rule = "Host(`default.test`)"; }}; }};"""):
        wait_until(lambda: fetch(ports, "default.test/")["status"] == 503, 60, "the routes")
        assert fetch(ports, "typo.test/admin")["status"] == 503
