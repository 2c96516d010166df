"""Route conditions, priorities and weighted splits, with curl and nginx."""

import socket
import subprocess
from collections import Counter

import pytest

from harness.actors import AEGISLB
from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.http1_lab import ONE, PORT, Web, url
from harness.wire import read_all

STABLE, CANARY = "aegis-01", "aegis-02"
STICKY = 'sticky = { cookie = "sid"; };'


def settings(routes, backend="", listener="", balance="roundrobin", health='type = "none";'):
    """Returns the settings for backends `aegis` and `canary`, with one server each."""
    return dict(
        listeners=f', {{ name = "web"; mode = "http"; bind = ["*:{PORT}"]; {listener} routes = ( {routes} ); }}',
        proxy_protocol="off", health=health, servers=ONE, balance=balance,
        backend=f"""{backend} }}, {{ name = "canary"; balance = "{balance}"; health = {{ {health} }}; {backend}
                    servers = ( {{ name = "{CANARY}"; address = "10.10.10.104:80"; }} );""")


def start(site, *args, **kwargs):
    Web(site, STABLE)
    Web(site, CANARY)
    return site.start_balancer(**settings(*args, **kwargs))


def reload(balancer, *args, **kwargs):
    balancer.write_conf(balancer.folder, **settings(*args, **kwargs))
    assert balancer.ask("reload").strip() == ""


def split(stable, canary):
    return f'split = ( {{ backend = "aegis"; weight = {stable}; }}, {{ backend = "canary"; weight = {canary}; }} );'


def servers(site, *options, times=1, path="/whoami"):
    return Counter(line.split()[0] for line in site.curl(*options, *[url(path)] * times).splitlines())


def status(site, path, *options):
    return int(site.curl("--path-as-is", "-o", "/dev/null", "-w", "%{http_code}", *options, url(path)))


BEHIND_PROXY = 'trusted_proxies = ["10.10.10.0/24"]; client_address = "header:X-Forwarded-For";'
CONDITIONS = """
    { backend = "aegis"; },
    { match = { method = "POST"; }; backend = "canary"; },
    { match = { header = { name = "X-Version"; regex = "^(2+)+$"; }; }; backend = "canary"; },
    { match = { any = ( { cookie = { name = "beta"; }; }, { query = { name = "v"; value = "a b"; }; } ); };
      backend = "canary"; },
    { match = { client = "192.0.2.0/24"; }; backend = "canary"; },
    { match = { host_regex = "^pr-[0-9]+[.]test$"; }; backend = "canary"; },
    { path_prefix = "/whoami-"; backend = "canary"; },
    { match = { path_regex = "[.]env$"; }; priority = 5; respond = { status = 403; }; }"""


def test_conditions_select_routes_over_both_http_versions(site):
    folder = site.authority.folder
    pem = site.folder / "site.pem"
    pem.write_text((folder / "aegis-01.pem").read_text() + (folder / "aegis-01.key").read_text())
    balancer = start(site, CONDITIONS, listener=BEHIND_PROXY + f'tls = {{ certificates = ["{pem}"]; }};')
    for version in "1.1", "2":
        def get(path, *options):
            out = site.curl(f"--http{version}", "-k", "-w", " %{http_code} %{http_version}", *options,
                            f"https://{BALANCER}:{PORT}{path}").split()
            assert out[-1] == version
            return out[0] if out[-2] == "200" else int(out[-2])

        assert get("/whoami?v=a", "-H", "X-Version: 3", "-b", "alpha=1") == STABLE
        for options in (("-d", "x"), ("-H", "x-version: 2"), ("-b", "a=1; beta=1"),
                        ("-H", "X-Forwarded-For: 192.0.2.7"), ("-H", "Host: PR-7.test.:8080")):
            assert get("/whoami", *options) == CANARY, options
        assert get("/whoami?v=a+b") == get("/whoami-x") == CANARY
        assert get("/whoami-x/.%65nv") == 403
        assert get("/whoami-x/.env;x") == 400
        assert get("/whoami", "-H", f"X-Version: {'2' * 40}x") == 400
    wait_until(lambda: "route_line=" in (balancer.folder / "access.log").read_text(), what="the access log")


def test_commands_show_conditions_and_splits(site):
    balancer = start(site, CONDITIONS + f', {{ path = "/s"; {split(3, 1)} }}')
    routes = balancer.ask("show routes")
    assert 'web (any name) priority 5 if path matches "[.]env$" -> respond 403\n' in routes
    assert 'if cookie "beta" exists or query "v" is "a b" -> canary\n' in routes
    assert "web (any name)/s -> aegis weight 3, canary weight 1\n" in routes
    assert "  split    weight 1 of 4\n  backend  canary" in balancer.ask("explain a.test/s")
    assert 'if method is "POST"' in balancer.ask("diagnose a.test")

    def explain(request):
        return subprocess.run([AEGISLB, "-f", balancer.conf, "--explain", request], capture_output=True, text=True)

    request = "a.test/?v=1 header=X-Version: 3 client=192.0.2.1"
    text = explain(request).stdout
    assert text.strip() == balancer.ask(f"explain {request}").strip()
    assert 'which needs: method is "POST"\n' in text
    assert "  match    client in 192.0.2.0/24\n  backend  canary" in text
    assert explain("a.test client=nobody").returncode == 64
    assert "unknown option" in balancer.ask("explain a.test methd=PUT")


def test_split_follows_weights_and_avoids_unavailable_backends(site):
    health = 'type = "tcp"; interval = "100ms"; timeout = "20s";'
    balancer = start(site, f"{{ {split(75, 25)} }}", health=health)
    assert servers(site, times=100) == {STABLE: 75, CANARY: 25}
    assert len(servers(site, times=8)) == 2, "the backends are interleaved"
    balancer.ask(f"set server aegis/{STABLE} state maint")
    assert servers(site, times=8) == {CANARY: 8}
    balancer.ask(f"set server aegis/{STABLE} state ready")
    balancer.wait_status(STABLE, "UP")
    site.backends[CANARY].kill()
    wait_until(lambda: balancer.stat(CANARY, "status", "canary") == "DOWN", what="the health check")
    assert servers(site, times=8) == {STABLE: 8}
    balancer.ask(f"set server aegis/{STABLE} state maint")
    balancer.ask(f"set server canary/{CANARY} state maint")
    assert status(site, "/whoami") == 503


def test_sticky_clients_keep_their_backend(site):
    def jar(name):
        return "-b", str(site.folder / name), "-c", str(site.folder / name)

    balancer = start(site, f"{{ {split(1, 1)} }}", STICKY)
    assert servers(site, *jar("one"), times=5) == {STABLE: 5}
    assert servers(site, *jar("two"), times=5) == {CANARY: 5}
    reload(balancer, f"{{ {split(1, 0)} }}", STICKY)
    assert servers(site, times=4) == {STABLE: 4}
    assert servers(site, *jar("two"), times=4) == {CANARY: 4}
    for state, expected in ("drain", CANARY), ("maint", STABLE), ("ready", STABLE):
        balancer.ask(f"set server canary/{CANARY} state {state}")
        assert servers(site, *jar("two"), times=4) == {expected: 4}, state


def test_source_balancing_extends_to_the_split(site):
    start(site, f"{{ {split(1, 1)} }}", listener=BEHIND_PROXY, balance="source")
    seen = {tuple(servers(site, "-H", f"X-Forwarded-For: 192.0.2.{i}", times=4)) for i in range(1, 9)}
    assert seen == {(STABLE,), (CANARY,)}


def test_rate_limits_stay_with_their_routes_across_a_reload(site):
    selectors = ['path = "/whoami";', 'path_prefix = "/whoami";',
                 *(f'path = "/whoami"; match = {{ query = {{ name = "{name}"; }}; }};' for name in "ab")]
    routes = [f'{{ {s} rate_limit = {{ requests = 1; per = "1h"; }}; backend = "aegis"; }}' for s in selectors]
    balancer = start(site, ",".join(routes))
    assert [status(site, path) for path in ("/whoami?a", "/whoami?a", "/whoami")] == [200, 429, 200]
    reload(balancer, ",".join(reversed(routes)))
    assert [status(site, path) for path in ("/whoami?a", "/whoami", "/whoami?b", "/whoamix")] == [429, 429, 200, 200]


def test_a_request_in_flight_survives_reloads(site):
    other = '{ match = { method = "PUT"; }; backend = "aegis"; },'
    closing = 'on_removed = "close";'
    with inside(site.machine(CANARY)):
        server = socket.create_server(("", 80))
    server.settimeout(10 * SLOW)
    balancer = site.start_balancer(**settings(f'{{ match = {{ method = "GET"; }}; {split(0, 1)} }}', closing))
    with server, socket.create_connection((BALANCER, PORT), 10 * SLOW) as client:
        client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        with server.accept()[0] as upstream:
            assert upstream.recv(4096).startswith(b"GET / ")
            for methods in '"GET"', '["GET", "HEAD"]':
                reload(balancer, other + f"{{ match = {{ method = {methods}; }}; {split(1, 0)} }}", closing)
                assert status(site, "/", "-X", "POST") == 404
            upstream.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone")
            assert read_all(client).endswith(b"done")


def check(tmp_path, routes, listener=""):
    conf = tmp_path / "a.conf"
    conf.write_text(f"""backends = ( {{ name = "b"; servers = ( {ONE} ); }} );
        listeners = ( {{ name = "l"; mode = "http"; bind = ["*:8080"]; {listener} routes = ( {routes} ); }} );""")
    return subprocess.run([AEGISLB, "-c", "-f", conf], capture_output=True, text=True)


def test_bad_settings_are_reported_with_line_and_cause(tmp_path):
    cases = [
        ('match = { path_regex = "a("; };', "missing closing parenthesis"),
        ("match = { };", "expected a group of conditions"),
        ("match = { any = (); };", "expected a group of conditions"),
        ('match = { methd = "GET"; };', '"method"'),
        ('match = { method = "GET|PUT"; };', "or a list"),
        ('match = { host = "a.*.b"; };', "expected a host name"),
        ('match = { header = "A: b"; };', "expected a group"),
        ('match = { header = { value = "b"; }; };', "name: missing"),
        ('match = { query = { name = "a"; value = "b"; regex = "c"; }; };', "more than one of"),
        ('path = "/a"; path_prefix = "/b";', "cannot be combined"),
        ('path = "/c"; priority = "high";', "expected an integer"),
        ('path = "/d"; split = ( { backend = "b"; weight = 0; } );', "every weight is 0"),
        ('path = "/e"; split = ( { backend = "b"; }, { backend = "b"; } );', "listed twice"),
        ('path = "/f"; split = ( { backend = "c"; } );', '"c"'),
        ('match = { method = "PUT"; }; backend = "b"; }, { match = { method = ["PUT"]; };', "must be unique"),
    ]
    result = check(tmp_path, ",\n".join(
        "{ %s %s }" % (text, "" if "split" in text else 'backend = "b";') for text, _ in cases))
    assert result.returncode == 78
    for number, (text, cause) in enumerate(cases, 2):
        assert any(f"a.conf:{number}:" in line and cause in line for line in result.stderr.splitlines()), text


@pytest.mark.parametrize("other", ['path = "/app";', 'host = "a.test";'])
def test_a_blocking_rule_that_other_routes_outrank_gets_a_warning(tmp_path, other):
    routes = '{ %s backend = "b"; }, { match = { path_regex = "[.]env$"; }; %s respond = { status = 403; }; }'
    assert "set priority" in check(tmp_path, routes % (other, "")).stderr
    assert "set priority" not in check(tmp_path, routes % (other, "priority = 1;")).stderr


def test_a_condition_cannot_test_a_certificate_header(tmp_path, authority):
    pem = tmp_path / "site.pem"
    pem.write_text("".join((authority.folder / f"aegis-01.{kind}").read_text() for kind in ("pem", "key")))
    result = check(tmp_path, '{ match = { header = { name = "x-forwarded-client-fingerprint"; }; }; backend = "b"; }',
                   f'tls = {{ certificates = ["{pem}"]; client_ca = "{authority.pem}"; }};')
    assert result.returncode == 78 and "cannot test X-Forwarded-Client-Fingerprint" in result.stderr


def test_ambiguous_paths_do_not_evade_named_middleware_or_forward_auth(site):
    Web(site, STABLE)
    site.start_balancer(more='middleware = ( { name = "vpn"; allow = ["100.64.0.0/10"]; } );', **settings("""
        { backend = "aegis"; }, { path_prefix = "/vpn"; middleware = ["vpn"]; backend = "aegis"; },
        { path = "/sso"; forward_auth = { url = "http://10.10.10.103/files/"; }; backend = "aegis"; }"""))
    assert status(site, "/open/../whoami") == 200
    for path in "/vpn", "/sso":
        assert (status(site, path), status(site, f"{path}/../whoami")) == (403, 400)
    routes = site.balancer.ask("show routes")
    assert "/vpn* via vpn -> aegis\n" in routes and "/sso via forward_auth -> aegis\n" in routes


def test_explain_covers_tcp_mode_names_and_tls(tmp_path):
    conf = tmp_path / "a.conf"
    conf.write_text("""
        listeners = ( { name = "db"; mode = "tcp"; bind = ["*:5432"]; default_backend = "a"; allow = ["10.0.0.0/8"]; },
                      { name = "web"; mode = "http"; bind = ["*:80"]; routes = ( { backend = "b"; } ); } );
        backends = ( { name = "a"; servers = ( { name = "s"; address = "db.test:5432"; } ); },
                     { name = "b"; tls = { server_name = "app.test"; verify = false; };
                       servers = ( { name = "s"; address = "10.0.0.1:443"; } ); } );""")
    result = subprocess.run([AEGISLB, "-f", conf, "--explain", "a.test"], capture_output=True, text=True)
    for line in ("listener db (tcp) *:5432", "  allow    10.0.0.0/8", "  pattern  default_backend: every connection",
                 "  server   s db.test:5432", "  tls      to servers, name app.test, not verified"):
        assert line in result.stdout.splitlines(), result.stderr


def test_explain_hides_values_from_the_environment(tmp_path, monkeypatch):
    monkeypatch.setenv("KEY", "s3cret-token")
    route = '{ match = { header = { name = "X-Key"; value = %s; }; }; backend = "b"; }'
    assert check(tmp_path, ",\n".join(route % v for v in ("${KEY}", '"a " ${KEY}', '"b " ${KEY}'))).returncode == 0
    command = [AEGISLB, "-f", tmp_path / "a.conf", "--explain", "a.test header=X-Key:b s3cret-token"]
    text = subprocess.run(command, capture_output=True, text=True).stdout
    assert 'header "X-Key" is ${KEY}' in text and "(routes[2]," in text and "s3cret" not in text
