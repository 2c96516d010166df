"""The listener key forwarded_headers, and the syntax of Forwarded."""

import contextlib
import http.client
import subprocess

import pytest

from harness import actors
from harness.lab import BALANCER, SLOW
from harness.labs import middleware_lab
from harness.labs.middleware_lab import APP, AUTH, check
from harness.peers import h2peer

ALL = ["X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port", "X-Real-IP", "X-Request-Id",
       "Forwarded"]
FORGED = {name: "192.0.2.9" for name in ALL}
H2C = 9001


@pytest.fixture
def site(network, authority, tmp_path):
    with middleware_lab.Site(network, authority, tmp_path) as site:
        yield site


def configuration(*keys):
    """One listener for each string of keys, on ports from 80 up."""
    listeners = [f"""{{ name = "l{i}"; mode = "http"; bind = ["*:{80 + i}"]; {text} routes = (
        {{ backend = "app"; }}, {{ host = "h2c"; backend = "h2c"; }},
        {{ host = "guarded"; backend = "app"; forward_auth = {{ url = "http://127.0.0.1:{AUTH}/"; }}; }},
        {{ host = "set"; backend = "app";
           headers = {{ request_set = ( {{ name = "X-Real-IP"; value = "fixed"; }} ); }}; }}
    ); }}""" for i, text in enumerate(keys)]
    return f"""listeners = ( {", ".join(listeners)} ); backends = (
        {{ name = "app"; servers = ( {{ name = "s"; address = "127.0.0.1:{APP}"; }} ); }},
        {{ name = "h2c"; protocol = "h2c"; health = {{ type = "none"; }};
           servers = ( {{ name = "s"; address = "127.0.0.1:{H2C}"; }} ); }} );"""


def received(result, server="app"):
    return [name for name in ALL if f"{server}.{name.lower()}" in result]


@pytest.mark.parametrize("trust", ["", 'trusted_proxies = ["10.10.10.50"];'])
def test_only_the_listed_headers_reach_the_server(site, trust):
    lists = [[], *([name] for name in ALL)]
    keys = [f"""{trust} forwarded_headers = [{", ".join(f'"{name.lower()}"' for name in names)}];""" for names in lists]
    site.start(configuration(*keys, trust))
    for port, names in enumerate([*lists, ALL], 80):
        assert received(site.request("a", port=port)) == names
        result = site.request("a", headers=FORGED, port=port)
        assert received(result) == names
        assert all(("192.0.2.9" in result[f"app.{name.lower()}"]) == bool(trust) for name in names)


def test_auth_service_always_learns_the_client_scheme_and_host(site):
    site.start(configuration("forwarded_headers = [];"))
    result = site.request("guarded", "GET /x", {**FORGED, "Cookie": "session=alice"})
    assert (result["status"], received(result), received(result, "auth")) == (200, [], ALL[:3])
    check(result, {"auth.x-forwarded-for": "10.10.10.50", "auth.x-forwarded-proto": "http",
                   "auth.x-forwarded-host": "guarded", "auth.x-forwarded-uri": "/x"})


def test_route_can_set_a_header_that_is_not_listed(site):
    site.start(configuration("forwarded_headers = [];"))
    check(site.request("set", headers=FORGED), {"app.x-real-ip": "fixed"})


def test_h2c_server_gets_the_listed_headers(site):
    def answer(server, stream, message):
        server.reply(stream, body=" ".join(name for name in ALL if name.lower() in message.headers).encode())

    site.start_recorder("balancer", port=H2C, serve=lambda s: h2peer.Server(s, answer).serve())
    site.start(configuration('forwarded_headers = "X-Forwarded-Proto";'))
    check(site.request("h2c", headers=FORGED), {"body": "X-Forwarded-Proto"})


def test_reload_applies_to_an_open_connection(site):
    site.start(configuration(""))
    with contextlib.closing(http.client.HTTPConnection(BALANCER, timeout=20 * SLOW)) as client:
        def forwarded():
            client.request("GET", "/", headers={"Host": "a"})
            client.getresponse().read()
            return site.app.last.get("forwarded")

        assert forwarded()
        site.balancer.write_conf(site.balancer.folder, configuration('forwarded_headers = ["X-Forwarded-For"];'))
        site.balancer.ask("reload")
        assert forwarded() is None


def test_forwarded_quotes_only_values_that_are_not_tokens(site):
    site.start(configuration(""))
    for host, value in (("code.example", "code.example"), ("my_app", "my_app"), ("192.0.2.1", "192.0.2.1"),
                        ("code.example:80", '"code.example:80"'), ("[2001:db8::1]", '"[2001:db8::1]"')):
        check(site.request(host), {"app.forwarded": f"for=10.10.10.50;host={value};proto=http"})


def test_unknown_header_is_refused_with_the_choices(tmp_path):
    (tmp_path / "a.conf").write_text(configuration('forwarded_headers = ["X-Forwarded-Fro"];'))
    done = subprocess.run([actors.AEGISLB, "-c", "-f", tmp_path / "a.conf"], capture_output=True, text=True)
    assert done.returncode == 78
    assert 'forwarded_headers[0]: found "X-Forwarded-Fro"; expected "X-Forwarded-For"' in done.stderr
