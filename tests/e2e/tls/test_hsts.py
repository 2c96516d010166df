"""Strict-Transport-Security of sites and listeners."""

import pytest

from harness.labs import h3_lab
from harness.labs.access.doors_lab import DoorsLab, paths
from harness.labs.cluster.forward_lab import A, B, Handler, forward_labs, route, routes

HSTS, YEAR, DAY = "strict-transport-security", "max-age=31536000", "max-age=86400"
FORMS = [("true", YEAR), ('"1d"', DAY), ("false", None), ('"off"', None), ("0", None), ("{ }", YEAR),
         ('{ max_age = "0s"; }', "max-age=0"),
         ('{ max_age = "730d"; include_subdomains = true; preload = true; }',
          "max-age=63072000; includeSubDomains; preload")]


class HstsLab(DoorsLab):
    def text(self, *sites, tls="", **more):
        return super().text(*sites, **more).replace('["site.pem"];', f'["site.pem"]; {tls}')

    def hsts(self, *request, **more):
        response = self.visit(*request, **more)
        return response.status, response.headers.get(HSTS)


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with HstsLab(tmp_path_factory.mktemp("hsts")) as lab:
        yield lab


@pytest.mark.parametrize("form, value", FORMS)
def test_forms_on_a_listener_and_on_a_site(lab, form, value):
    lab.load("SITE APP", tls=f"hsts = {form};")
    assert lab.hsts("/") == (200, value)
    lab.load(f"SITE APP hsts = {form};", 'host = "b.example.test"; APP', tls='hsts = "1m";')
    for _ in range(2):
        assert lab.hsts("/") == (200, value)
        assert lab.hsts("/", host="b.example.test") == (200, "max-age=60")
        assert lab.hsts("/", tls=False) == (301, None)
        assert f"  hsts     {value or 'off'}\n" in lab.run("--explain", "a.example.test").stdout
        assert "hsts" not in lab.run("--explain", "b.example.test").stdout
        lab.daemon.conf.write_text(lab.run("--print-config").stdout)
        assert not lab.daemon.ask("reload").strip()


def test_a_site_covers_its_paths_and_our_own_responses(lab):
    own = 'headers = { response_set = { Strict-Transport-Security = "max-age=1"; }; };'
    lab.load('SITE path = "/s"; APP hsts = true;' + paths(
        'path = "/s/login"; PASSWORD', 'path = "/s/down"; servers = ["127.0.0.1:1"]; health = "off";',
        'path = "/s/day"; hsts = "1d";', f'path = "/s/own"; {own}'),
        'SITE path = "/second"; API', 'host = "b.example.test"; APP')
    for path, status in ("/s", 200), ("/s/login", 401), ("/second", 200), ("/other", 404):
        assert lab.hsts(path) == (status, YEAR), path
    assert lab.hsts("/s", {"Expect": "nothing"}) == (417, YEAR)
    assert lab.hsts("/s/down")[1] == YEAR
    assert lab.hsts("/s", {"Host": "A.example.test.:443"}) == (200, YEAR)
    assert lab.hsts("/s", {"Bad Name": "1"}) == (400, YEAR)
    assert [lab.hsts(path)[1] for path in ("/s/day", "/s/own")] == [DAY, "max-age=1"]
    assert lab.hsts("/", host="b.example.test") == (200, None)


def test_a_wildcard_does_not_decide_for_another_site(lab):
    lab.load('host = "*.example.test"; APP hsts = true;', "SITE APP")
    assert [lab.hsts("/", host=f"{name}.example.test")[1] for name in "ab"] == [None, YEAR]


def test_a_plain_route_never_sends_it(lab):
    lab.load("SITE APP", http="routes = ( { hsts = true; respond = { }; } );")
    assert "routes[0].hsts: has no effect" in lab.run("-c").stderr
    assert lab.hsts("/", tls=False) == (200, None)


class WithOwnHeader(Handler):
    def end_headers(self):
        self.send_header(HSTS, "max-age=7")
        super().end_headers()


def test_all_versions_direct_and_forwarded(towns, authority):
    """The application's header is replaced, unless HSTS is off."""
    with forward_labs(towns, authority) as make:
        lab = make(tls='hsts = "1d";', routes=routes(route(A, "hsts = true;"), route(B, "hsts = false;")))
        first, second = lab.nodes
        for host in A, B:
            lab.start_application(second, host, WithOwnHeader)
        lab.start()
        for host in A, B:
            lab.stop_application(first, host)
            lab.await_serving(host, second)
        for version in (1, 2, 3) if h3_lab.is_built_in() else (1, 2):
            for node in lab.nodes:
                for host, value in (A, YEAR), (B, "max-age=7"):
                    reply = lab.get(host, version=version, address=node.address)
                    assert (reply.result, reply.headers[HSTS]) == (second.name, value)
            refused = lab.get(A, version=version, headers=[("expect", "nothing")])
            assert (refused.status, refused.headers[HSTS]) == (417, YEAR)
