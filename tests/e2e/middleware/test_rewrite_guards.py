"""Which rewritten requests get the rules of another route, and how the check grows with the number of applications."""

import re
import shutil
import socket
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.labs.access.guards_lab import DOMAIN, TIMEOUT, Client, Echo, Sites, serving
from harness.labs.mtls_lab import Daemon, unused_port
from harness.wire import connect, read_all

VPN, LOCAL = 'allow = ["192.0.2.0/24"];', 'allow = ["127.0.0.0/8"];'
REFUSE = "respond = { status = 410; };"
DAILY = 'rate_limit = {{ requests = {}; per = "24h"; }};'
ADMIN = f'path = "/admin"; {VPN} APP'
STRIP_AND_REPLACE = 'strip_prefix = "/api"; regex = "^/h$"; replacement = "/health";'


def api(steps='strip_prefix = "/api";', more="APP"):
    """The route is public, so that it inherits nothing, and only its rewrite decides."""
    return f'path = "/api"; public = true; rewrite = {{ {steps} }}; {more}'


def health(steps, path="/health", exact="true"):
    return f'path = "{path}"; exact = {exact}; public = true; rewrite = {{ {steps} }}; APP'


# Routes, the listener's keys, and the status of each path.
CASES = {
    "other servers": ([ADMIN, api(more="OTHER")], "", {"/api/admin": 200}),
    "shared server": ([ADMIN, api(more="BOTH")], "", {"/api/admin": 403, "/api/a": 200}),
    "same settings": ([ADMIN.replace(VPN, LOCAL), api(more=LOCAL + "APP")], "", {"/api/admin": 200}),
    "other settings": ([ADMIN, api(more=LOCAL + "APP")], "", {"/api/admin": 403}),
    "own route": ([ADMIN.replace(VPN, LOCAL), api(), api(more=LOCAL + "APP").replace('"/api"', '"/api/admin"', 1)], "",
                  {"/api/admin": 200}),
    "exception": ([ADMIN, 'path = "/admin/logo"; public = true; APP', api()], "",
                  {"/api/admin/logo": 200, "/api/admin/a": 403}),
    "inherited rule": ([ADMIN, 'path = "/admin/logo"; APP', api()], "", {"/api/admin/logo": 403}),
    "rule behind a priority": ([ADMIN, "priority = 1; APP", api(more="priority = 2; APP")], "",
                               {"/api/admin": 403, "/api/a": 200}),
    "admitted client": ([ADMIN.replace(VPN, LOCAL), api()], "", {"/api/admin": 200}),
    "refusal": ([f'path = "/admin"; {REFUSE}', "APP", api()], "", {"/api/admin": 410, "/api/a": 200}),
    "refusal for other servers": ([f'path = "/admin"; {REFUSE}', "OTHER", api()], "", {"/api/admin": 200}),
    "refusal behind a rewrite": ([f'path = "/api/admin"; {REFUSE}', api(), api().replace("/api", "/v1")], "",
                                 {"/v1/admin": 410, "/v1/a": 200, "/api/a": 200, "/api/api/admin": 200}),
    "guard with a regex": ([f'path = "/panel"; rewrite = {{ regex = "^/panel"; replacement = "/admin"; }}; {LOCAL} APP',
                            ADMIN.replace(VPN, LOCAL), api()], "",
                           {"/panel/a": 200, "/api/admin/a": 200, "/api/a": 200}),
    "default response": ([REFUSE, api()], "", {"/api/a": 200}),
    "regular expression": ([f'match = {{ path_regex = "^/admin"; }}; {REFUSE}', "APP", api()], "",
                           {"/api/admin": 410, "/api/a": 200}),
    "client condition": ([f'match = {{ not = {{ client = "192.0.2.0/24"; }}; }}; {REFUSE}', "APP", api()], "",
                         {"/api/a": 410}),
    "whole site": ([VPN + "APP", api()], "", {"/api/a": 403, "/api": 403}),
    "whole site and a deny list": ([VPN + "APP", api(more='deny = ["192.0.2.1"]; APP')], "", {"/api/a": 403}),
    "whole site and own guard": ([VPN + "APP", api(more=LOCAL + "APP")], "", {"/api/a": 200}),
    "whole site and one page": ([VPN + "APP", api('path = "/healthz";')], "", {"/api/a": 200}),
    "limit on the whole site": (["max_body = 1; APP", api()], "", {"/api/a": 200}),
    "added prefix": ([ADMIN, api('add_prefix = "/admin";')], "", {"/api/a": 403}),
    "added prefix and own guard": ([ADMIN, api('add_prefix = "/admin";', LOCAL + "APP")], "", {"/api/a": 200}),
    "listener strips": ([ADMIN, "APP"], 'rewrite = { strip_prefix = "/api"; };', {"/apiadmin": 403, "/api/a": 200}),
    "listener adds": ([ADMIN, "APP"], 'rewrite = { add_prefix = "/admin"; };', {"/a": 200}),
    "listener strips and adds": ([ADMIN, "APP"], 'rewrite = { strip_prefix = "/api"; add_prefix = "/v1"; };',
                                 {"/api/admin": 403, "/api/a": 200}),
    "fixed path": ([ADMIN, health('path = "/admin/health";')], "", {"/health": 200, "/admin/health": 403}),
    "fixed path for a prefix": ([ADMIN, api('path = "/admin";')], "", {"/api/a": 200}),
    "fixed path behind a refusal": ([f'path = "/admin"; {REFUSE}', "APP", health('path = "/admin/a";')], "",
                                    {"/health": 200}),
    "fixed path and a query": ([f'match = {{ query = {{ name = "edit"; }}; }}; {ADMIN}', health('path = "/admin";')],
                               "", {"/health": 200, "/health?edit": 403}),
    "exact and added": ([ADMIN, health('add_prefix = "/admin";')], "", {"/health": 200, "/%68ealth": 200}),
    "exact and stripped": ([ADMIN, health('strip_prefix = "/a";', "/a/admin")], "", {"/a/admin": 200}),
    "exact and stripped by regex": ([ADMIN, health('strip_prefix_regex = "/v[0-9]";', "/v1/admin")], "",
                                    {"/v1/admin": 200}),
    "exact and regex": ([ADMIN, health('regex = "(.+)"; replacement = "/admin$1";')], "", {"/health": 200}),
    "exact and regex on a whole site": ([VPN + "APP", health('regex = "^/(.*)"; replacement = "/${1}z";')], "",
                                        {"/health": 200}),
    "exact and listener": ([ADMIN, 'path = "/api/admin"; exact = true; APP'], 'rewrite = { strip_prefix = "/api"; };',
                           {"/api/admin": 200}),
    "constant regex": ([ADMIN, 'rewrite = { regex = "^/health$"; replacement = "/admin"; }; APP'], "",
                       {"/health": 200}),
    "prefix and added": ([ADMIN, health('add_prefix = "/admin";', exact="false")], "",
                         {"/health": 200, "/health/a": 403}),
    "prefix to the guarded path": ([ADMIN, api('regex = "^/api"; replacement = "/admin";')], "",
                                   {"/api": 403, "/api/a": 403}),
    "regex that does not match": ([ADMIN, api('strip_prefix = "/api"; regex = "^/old$"; replacement = "/new";')], "",
                                  {"/api/old": 200, "/api/admin": 403}),
    "whole site and a constant regex": ([VPN + "APP", api(STRIP_AND_REPLACE)], "",
                                        {"/api/h": 200, "/api/secret": 403, "/api/health/a": 403, "/api": 403}),
    "whole site and a verbatim regex": ([VPN + "APP", api(STRIP_AND_REPLACE + "verbatim = true;")], "",
                                        {"/api/h": 200, "/%61pi/h": 200, "/%61pi/secret": 403}),
    "whole site and a regex with a group": (
        [VPN + "APP", api('strip_prefix = "/api"; regex = "^/v1/([0-9]+)$"; replacement = "/users/$1/logo";')], "",
        {"/api/v1/7": 200, "/api/secret": 403, "/api/users/7/secret": 403}),
    "whole site and a regex for all paths": (
        [VPN + "APP", api('strip_prefix = "/api"; regex = "^/(.*)"; replacement = "/pub/$1";')], "", {"/api/a": 200}),
    "regex before the strip": ([VPN + "APP", api()], 'rewrite = { regex = "^/api/h$"; replacement = "/health"; };',
                               {"/api/h": 200, "/api/secret": 403}),
    "two regexes": ([VPN + "APP", api('regex = "^/h$"; replacement = "/health";')],
                    'rewrite = { regex = "^/api/v1/(.*)"; replacement = "/$1"; };',
                    {"/api/v1/h": 200, "/api/v1/secret": 403, "/api/a": 200}),
    "own guard and a regex that does not match": (
        [ADMIN, api(STRIP_AND_REPLACE.replace("/health", "/admin/health"), LOCAL + "APP")], "",
        {"/api/h": 200, "/api/admin/a": 403}),
    "exact with a parameter": ([ADMIN, health('add_prefix = "/admin";')], "", {"/health;x": 403}),
    "fixed path and a limit": ([ADMIN.replace(VPN, DAILY.format(2)), api('path = "/admin";')], "",
                               {"/api/1": 200, "/admin": 200, "/api/3": 429}),
    "fixed path, guard and limit": ([DAILY.format(1) + ADMIN, health('path = "/admin";')], "",
                                    {"/health": 200, "/health?2": 429}),
    "rate limit": ([ADMIN.replace(VPN, DAILY.format(2)), api()], "",
                   {"/api/admin/1": 200, "/admin/2": 200, "/api/admin/3": 429, "/admin/4": 429, "/api/a": 200}),
    "own rate limit": ([ADMIN.replace(VPN, DAILY.format(1)), api(more=DAILY.format(9) + "APP")], "",
                       {"/api/admin/1": 200, "/api/admin/2": 200}),
    "limit and equal guard": ([ADMIN.replace(VPN, LOCAL + DAILY.format(1)), api(more=LOCAL + "APP")], "",
                              {"/api/admin;a": 200, "/api/admin/2": 429}),
    "limit and missing guard": ([DAILY.format(9) + ADMIN, api()], "", {"/api/admin": 403}),
    "limit of the listener": ([ADMIN.replace(VPN, "max_body = 1;"), api()], "in_flight = { requests = 1; };",
                              {"/api/admin": 200}),
}


def status(port, path):
    with connect("127.0.0.1", port) as s:
        s.settimeout(30 * SLOW)
        s.sendall(f"GET {path} HTTP/1.0\r\nHost: a.test\r\n\r\n".encode())
        return int(read_all(s).split()[1])


def test_rewritten_requests(network, tmp_path):
    ports = {name: unused_port() for name in CASES}
    listeners = ",".join(f"""{{ name = "l{ports[name]}"; mode = "http"; bind = "127.0.0.1:{ports[name]}"; {keys}
                                routes = ({",".join(f"{{ {route} }}" for route in routes)}); }}\n"""
                         for name, (routes, keys, _) in CASES.items())
    with serving(Echo) as app, serving(Echo) as other:
        one, two = (f'"127.0.0.1:{server.port}"' for server in (app, other))
        for word, servers in {"APP": one, "OTHER": two, "BOTH": f"{two}, {one}"}.items():
            listeners = listeners.replace(word, f"servers = [{servers}];")
        with Daemon(tmp_path).running(f"listeners = ({listeners});") as daemon:
            assert {name: {path: status(ports[name], path) for path in expected}
                    for name, (_, _, expected) in CASES.items()} == {name: case[2] for name, case in CASES.items()}
            assert "faults: 0" in daemon.ask("diagnose --check")


def test_limits_apply_to_rewritten_requests(network, tmp_path):
    def send(head, body=b"", client="127.0.0.1"):
        s = socket.create_connection(("127.0.0.1", port), TIMEOUT, ("127.0.0.2", 0))
        s.sendall(f"PROXY TCP4 {client} 127.0.0.1 1 80\r\n".encode())  # auto_ban spares loopback
        s.sendall(f"{head}\r\nHost: a.test\r\nConnection: close\r\n\r\n".encode() + body)
        return s

    port = unused_port()
    routes = ['path = "/admin"; in_flight = { requests = 1; }; APP', 'path = "/small"; max_body = 1; APP', api(),
              'path = "/login"; auto_ban = { statuses = [413]; failures = 1; per = "1h"; duration = "1h"; };'
              'max_body = 1; APP']
    text = f"""listeners = ({{ mode = "http"; bind = "127.0.0.1:{port}"; accept_proxy = ["127.0.0.2"];
                               routes = ({",".join(f"{{ {route} }}" for route in routes)}); }});"""
    with serving(Echo) as app, Daemon(tmp_path).running(
            text := text.replace("APP", f'servers = ["127.0.0.1:{app.port}"];')) as daemon:
        with send("GET /api/admin/hold HTTP/1.1") as held:
            assert app.holding.wait(TIMEOUT)
            daemon.reload(text)
            assert [status(port, path) for path in ("/admin", "/api/admin", "/api/a")] == [429, 429, 200]
            app.release.set()
            assert b" 200 " in read_all(held)
        assert status(port, "/api/admin") == status(port, "/api/small") == status(port, "/api/login") == 200
        for path in "/api/small", "/api/login":
            with send(f"POST {path} HTTP/1.1\r\nTransfer-Encoding: chunked",
                      b"2\r\nab\r\n0\r\n\r\n", "192.0.2.9") as s:
                assert b" 413 " in read_all(s)
        wait_until(lambda: "192.0.2.9" in daemon.ask("show bans"), TIMEOUT, "the ban")


def test_a_container_publishes_only_paths_that_it_guards_itself(network, tmp_path):
    def router(name, host, rule, middleware, value):
        return {f"http.routers.{name}.rule": f"Host(`{host}.{DOMAIN}`) && {rule}", f"http.routers.{name}.tls": "true",
                f"http.routers.{name}.middlewares": name, f"http.middlewares.{name}.{middleware}": value}

    def guard(host):
        return router(f"{host}-guard", host, "PathPrefix(`/admin`)", "ipallowlist.sourcerange", "192.0.2.0/24")

    def rewrites(host):
        return {**router(f"{host}-1", host, "Path(`/health`)", "replacepath.path", "/admin/health"),
                **router(f"{host}-2", host, "Path(`/info`)", "addprefix.prefix", "/admin"),
                **router(f"{host}-3", host, "Path(`/v1/admin`)", "stripprefixregex.regex", "/v[0-9]")}

    paths, expected = ["/health", "/info", "/v1/admin"], {"own": {200}, "other": {403}, "file": {403}}
    with Sites(tmp_path) as lab:
        node = lab.nodes[0]
        lab.start([f'host = "file.{DOMAIN}"; path = "/admin"; {VPN} servers = ["127.0.0.1:{lab.app.port}"];'], [])
        node.docker.come("app", lab.app.port, **guard("own"), **rewrites("own"), **guard("other"))
        node.docker.come("guest", lab.app.port, **rewrites("other"), **rewrites("file"))
        lab.await_containers()
        client = Client("h1", node.port, tmp_path)
        assert {host: {client.request(host, path)["status"] for path in paths} for host in expected} == expected


def test_labels_with_a_regex_that_does_not_match(network, tmp_path):
    host = f"Host(`a.{DOMAIN}`)"
    labels = {"routers.site.rule": host, "routers.site.tls": "true", "routers.site.middlewares": "vpn",
              "routers.api.rule": f"{host} && PathPrefix(`/api`)", "routers.api.tls": "true",
              "routers.api.middlewares": "cut,alias", "middlewares.vpn.ipallowlist.sourcerange": "192.0.2.0/24",
              "middlewares.cut.stripprefix.prefixes": "/api", "middlewares.alias.replacepathregex.regex": "^/h$",
              "middlewares.alias.replacepathregex.replacement": "/health"}
    with Sites(tmp_path) as lab:
        node = lab.nodes[0]
        lab.start([f'host = "file.{DOMAIN}"; {REFUSE}'], [])
        node.docker.come("app", lab.app.port, **{f"http.{key}": value for key, value in labels.items()})
        lab.await_containers()
        client = Client("h1", node.port, tmp_path)
        assert [client.request("a", path)["status"] for path in ("/api/h", "/api/secret")] == [200, 403]


def test_server_that_moves_to_a_guarded_address(network, tmp_path):
    port = unused_port()
    with serving(Echo) as app, serving(Echo) as other, Daemon(tmp_path).running(f"""
            backends = ({{ name = "api"; servers = ({{ name = "a"; address = "127.0.0.1:{other.port}"; }}); }});
            listeners = ({{ mode = "http"; bind = "127.0.0.1:{port}"; routes = (
                {{ path = "/admin"; {VPN} servers = ["127.0.0.1:{app.port}"]; }},
                {{ {api(more='backend = "api";')} }}); }});""") as daemon:
        assert status(port, "/api/admin") == 200
        daemon.ask(f"set server api/a addr 127.0.0.1 port {app.port}")
        wait_until(lambda: status(port, "/api/admin") == 403, 30 * SLOW, "the refusal")


def instructions(folder, n, host, address):
    routes = ",\n".join(f"""{{ {host.format(i)} path = "/app{i}"; rewrite = {{ strip_prefix = "/app{i}"; }};
                               servers = ["{address.format(10000 + i)}"]; }},
                            {{ {host.format(i)} path = "/app{i}/admin"; {REFUSE} }}""" for i in range(n))
    (folder / "conf").write_text(f'listeners = ({{ mode = "http"; bind = "*:8080"; routes = ({routes}); }});')
    result = subprocess.run(["valgrind", "--tool=callgrind", "--callgrind-out-file=out", AEGISLB, "-c", "-f", "conf"],
                            cwd=folder, capture_output=True, text=True, check=True)
    return int(re.search(r"Collected : (\d+)", result.stderr)[1])


@pytest.mark.skipif(not shutil.which("valgrind") or SLOW > 1, reason="needs valgrind, and a build without sanitizers")
@pytest.mark.parametrize("host, address", [
    ("", "127.0.0.1:{}"),
    pytest.param('host = "a.test";', "127.0.0.1:9000", marks=pytest.mark.long),
    pytest.param('host = "app{}.test";', "127.0.0.1:9000", marks=pytest.mark.long),
])
def test_loading_takes_linear_work(tmp_path, host, address):
    counts = [instructions(tmp_path, n, host, address) for n in (250, 500, 1000)]
    print(counts)
    assert counts[2] - counts[1] < 2.3 * (counts[1] - counts[0])
