"""A private peer whose forwarding header names a public client does not count as the LAN, and gains nothing by it."""

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, STRANGER, DoorsLab, paths
from harness.peers.docker_mock import Docker

OUTSIDER = {"X-Forwarded-For": STRANGER}
LAN = 'match = { client = ["100.64.0.0/10"]; };'
NOT_LAN = 'match = { not = { client = ["100.64.0.0/10"]; }; };'
RECIPE = "SITE APP PASSWORD" + paths(LAN + " PUBLIC")
TRUSTED, NAMED = f'trusted_proxies = ["{INSIDER}", "192.0.2.0/24"];', 'client_address = "header:X-Forwarded-For";'


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


def status(lab, headers=None, path="/", **more):
    return lab.visit(path, headers, INSIDER, **more).status


def statuses(lab, path="/", **more):
    """Returns those of a machine on the LAN, and of an outsider behind it without and with the password."""
    return [status(lab, headers, path, **more) for headers in (None, OUTSIDER, OUTSIDER | BOB)]


@pytest.mark.parametrize("sites", [
    [RECIPE],
    ["SITE APP PASSWORD", f"SITE APP {LAN} PUBLIC"],
    ["SITE APP PASSWORD", f"SITE APP {LAN} VPN PUBLIC"],
    ["SITE APP PUBLIC" + paths(NOT_LAN + " PASSWORD")],
    ['SITE respond = { body = "hello"; }; PASSWORD' + paths(LAN + " PUBLIC")],
    ["SITE respond = { status_page = true; }; PASSWORD" + paths(LAN + " PUBLIC")]],
    ids=["entry", "separate", "allow", "not", "fixed", "dashboard"])
def test_the_outsider_must_log_in(lab, sites):
    lab.load(*sites)
    assert statuses(lab) == [200, 401, 200]


def test_other_spellings_of_the_path_keep_the_login(lab):
    lab.load("SITE APP", 'SITE APP path = "/admin"; PASSWORD', f'SITE APP path = "/admin"; {LAN} PUBLIC')
    for path in "/admin", "/Admin", "/admin.php":
        assert statuses(lab, path) == [200, 401, 200]
    assert statuses(lab) == [200] * 3


def test_only_a_public_address_in_a_header_counts(lab):
    lab.load(RECIPE)
    for headers in ({"X-Forwarded-For": f"10.0.0.1, {STRANGER}:4711, 10.0.0.2"}, {"X-Real-IP": "2001:db8::1"},
                    {"Forwarded": 'for="[2001:db8::1]:1";proto=https'}, {"Forwarded": f'for="x, for={STRANGER}'},
                    {"X-Forwarded-For": "10.0.0.1", "x-forwarded-for": f"::ffff:{STRANGER}"}):
        assert status(lab, headers) == 401
    for value in "10.0.0.1, fd00::1", "unknown", "0.0.0.0", "":
        assert status(lab, {"X-Forwarded-For": value}) == 200
    assert lab.visit("/", {"X-Forwarded-For": INSIDER}).status == 401


def test_the_named_address_selects_no_route(lab):
    lab.load("SITE APP PASSWORD" + paths(f'match = {{ client = ["100.64.0.0/10", "{STRANGER}"]; }}; PUBLIC'))
    assert statuses(lab) == [200, 401, 200]


def test_a_trusted_proxy_must_name_a_private_visitor(lab):
    lab.load(RECIPE, https=TRUSTED)
    assert statuses(lab) == [200, 401, 200]
    lab.load(RECIPE, https=TRUSTED + NAMED)
    assert [status(lab, {"X-Forwarded-For": value})
            for value in ("100.64.0.9", "100.64.0.9, 192.0.2.1", STRANGER, f"{STRANGER}, 100.64.0.9")] == \
        [200, 200, 401, 401]


@pytest.mark.parametrize("sites, expected", [
    (["SITE APP PASSWORD", f"SITE {LAN} BLOCK"], 403),
    (["SITE APP PASSWORD", f'SITE {LAN} redirect = "https://b.example.test";'], "redirect"),
    (["SITE APP PASSWORD", f'SITE APP {LAN} PUBLIC deny = ["{INSIDER}"];'], 403),
    (["SITE BLOCK", f"SITE APP {NOT_LAN} PASSWORD"], 403),
    ([f"SITE APP {NOT_LAN} PASSWORD"], 404)], ids=["block", "redirect", "deny", "not", "no route"])
def test_the_header_does_not_get_past_a_refusal_of_the_lan(lab, sites, expected):
    lab.load(*sites)
    assert {"redirect" if s // 100 == 3 else s for s in statuses(lab)} == {expected}


def test_the_header_does_not_lift_a_login_of_the_lan(lab):
    lab.load("SITE APP PUBLIC" + paths(LAN + " PASSWORD"))
    assert statuses(lab) == [401, 401, 200]


def test_the_header_leads_to_no_other_application(lab):
    lab.load("SITE APP PASSWORD" + paths(LAN + " API PUBLIC"))
    assert statuses(lab) == [200, 403, 403]
    lab.load("SITE APP", f"SITE API {LAN}")
    assert lab.visit("/", OUTSIDER, INSIDER).seen["application"] == "API"


def test_the_dashboard_is_closed_by_default(lab):
    lab.load("SITE respond = { status_page = true; };")
    assert statuses(lab, "/metrics") == [200, 403, 403]
    assert status(lab, {"X-Forwarded-For": "10.0.0.1"}, "/metrics") == status(lab, OUTSIDER, "/health") == 200


@pytest.mark.parametrize("peer, site, listener", [
    ("100.64.1.1", "SITE APP VPN", ""), ("100.64.1.2", "SITE APP", "VPN"), ("100.64.1.3", f"SITE APP {LAN}", "")],
    ids=["site", "listener", "condition"])
def test_a_plain_restriction_admits_the_proxy_with_a_warning(lab, peer, site, listener):
    def is_reported():
        assert lab.visit("/", {"X-Forwarded-For": "10.0.0.1"}, "100.64.2.1").status == 200
        assert lab.visit("/", OUTSIDER, peer).status == 200
        return f"{peer} forwards visitors" in lab.daemon.ask("show problems json")

    lab.load(site, https=listener)
    wait_until(is_reported, 30, "the warning")
    wait_until(lambda: peer in lab.daemon.log.read_text(), 30, "the log")
    assert "100.64.2.1" not in lab.daemon.ask("show problems json")
    assert lab.daemon.ask("diagnose --check").split()[-2:] == ["faults:", "0"]


def test_a_router_with_client_ip(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        lab.load("SITE APP", top=f"""middleware = ({{ name = "lock"; PASSWORD }});
            discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};""")
        wait_until(lambda: docker.listeners, 30, "the event stream")
        docker.come("web", 80, http__routers__all__rule="Host(`b.example.test`)",
                    http__routers__all__middlewares="lock@file",
                    http__routers__lan__rule="Host(`b.example.test`) && ClientIP(`100.64.0.0/10`)",
                    http__services__web__loadbalancer__server__url=f"http://127.0.0.1:{lab.app.port}")
        wait_until(lambda: status(lab, host="b.example.test") == 200, 30, "the container")
        assert statuses(lab, host="b.example.test") == [200, 401, 200]
