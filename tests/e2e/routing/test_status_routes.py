"""A route to the status server that has neither an access rule nor `public` admits only private addresses."""

import http.client
import json

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, STRANGER, TUNNEL, DoorsLab, paths
from harness.labs.files_lab import folder_nodes
from harness.peers.docker_mock import Docker
from harness.town import VIP

PAGE = "respond = { status_page = true; };"
TRUSTED, NAMED = f'trusted_proxies = ["{INSIDER}"];', 'client_address = "header:X-Forwarded-For";'
LAYOUTS = {
    "page": ["SITE " + PAGE],
    "server": ["SITE OWN"],
    "localhost": ['SITE servers = ["localhost:STATUS_PORT"];'],
    "mapped": ['SITE servers = ["[::ffff:127.0.0.1]:STATUS_PORT"];'],
    "entry": ["SITE APP" + paths('path = "/metrics"; OWN')],
    "page in an entry": ["SITE APP" + paths('path = "/metrics"; ' + PAGE)],
    "entry of a public application": ["SITE APP PUBLIC" + paths('path = "/metrics"; OWN')],
    "separate site": ["SITE APP", 'SITE path = "/metrics"; OWN'],
    "deny": ['SITE OWN deny = ["192.0.2.99"];'],
    "allow for everyone": ['SITE OWN allow = ["0.0.0.0/0", "::/0"];'],
}


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        lab.words |= {"OWN": 'servers = ["127.0.0.1:STATUS_PORT"];', "STATUS_PORT": str(lab.daemon.status_port)}
        lab.ca.issue("client")
        yield lab


def status(lab, *request, **more):
    return lab.visit("/metrics", *request, **more).status


def is_reported_as_private(lab, path="/metrics"):
    explained = "certain addresses" in lab.run("--explain", "a.example.test" + path).stdout
    assert explained == ("certain addresses" in lab.daemon.ask("show routes"))
    return explained


@pytest.mark.parametrize("name", LAYOUTS)
def test_only_private_addresses_get_the_status(lab, name):
    assert lab.load(*LAYOUTS[name]) == []
    for client in STRANGER, "2001:db8::1", "172.32.0.1":
        assert status(lab, {"X-Forwarded-For": INSIDER}, client=client) == 403
    for client in INSIDER, "127.0.0.1", "10.0.0.1", "172.16.0.1", "192.168.0.1", "169.254.0.1", "fd00::1", "fe80::1":
        assert status(lab, client=client) == 200
    assert is_reported_as_private(lab)


def test_long_form_and_split(lab):
    lab.load("SITE APP", top='backends = ({ name = "own"; OWN }, { name = "app"; APP });', http="""routes = (
        { host = "long.example.test"; backend = "own"; },
        { host = "ipv6.example.test"; servers = ["[::1]:STATUS_PORT"]; },
        { host = "split.example.test"; split = ({ backend = "app"; weight = 1; }, { backend = "own"; weight = 9; }); }
        );""")
    assert {status(lab, host=f"{name}.example.test", tls=False) for name in ("long", "ipv6", "split")} == {403}
    assert status(lab) == 200


def test_failures_name_the_line_that_opens_it(lab):
    lab.load('host = "failures.example.test"; OWN', https=TRUSTED)
    assert status(lab, host="failures.example.test", client=INSIDER) == 403
    wait_until(lambda: "failures.example.test" in lab.daemon.ask("show failures"), 10, "the failure")
    report = " ".join(lab.daemon.ask("show failures failures.example.test").split())
    assert "public = true;" in report and "client_address" in report


@pytest.mark.parametrize("action", ["OWN", PAGE])
def test_a_rule_or_public_replaces_the_default(lab, action):
    office = f'allow = ["{STRANGER}"];'
    for keys in "PUBLIC", "PASSWORD", office, "PUBLIC" + paths('path = "/metrics"; max_body = 9;'):
        assert lab.load(f"SITE {action} {keys}") == []
        assert status(lab, BOB) == 200
    assert not is_reported_as_private(lab)
    for keys in office, 'middleware = ["lock"];':
        lab.load(f"SITE {action}", https=keys, top='middleware = ({ name = "lock"; PASSWORD });')
        assert status(lab, BOB) == 200


@pytest.mark.parametrize("mode, expected", [("required", 200), ("optional", 403)])
def test_only_a_required_client_certificate_is_a_rule(lab, mode, expected):
    lab.load("SITE OWN", tls=f'client_ca = "ca.crt"; client_auth = "{mode}";')
    assert status(lab, pem="client.pem") == expected


def test_a_trusted_proxy_must_name_a_private_visitor(lab):
    visitors = [{}, {"X-Forwarded-For": STRANGER}, {"X-Forwarded-For": "10.0.0.1"}]
    for keys, expected in (TRUSTED, [403, 403, 403]), (TRUSTED + NAMED, [403, 403, 200]):
        lab.load("SITE OWN", https=keys, http=keys)
        for tls in True, False:
            assert [status(lab, {"X-Forwarded-Proto": "https", **visitor}, client=INSIDER, tls=tls)
                    for visitor in visitors] == expected


@pytest.mark.parametrize("action", ["OWN", PAGE])
def test_a_listener_that_allows_only_its_proxy_is_reported(lab, action):
    finding, = lab.load(f"SITE {action}", https=f'allow = ["{TUNNEL}"]; trusted_proxies = ["{TUNNEL}"]; {NAMED}')
    assert "status page" in finding.text and status(lab, {"X-Forwarded-For": STRANGER}, client=TUNNEL) == 200


@pytest.mark.parametrize("action", ["OWN", PAGE])
def test_the_path_that_the_server_gets_decides_what_is_open(lab, action):
    lab.load(f"SITE {action}")
    assert set(lab.statuses("/health /health?a=b /ready")) == {200}
    assert set(lab.statuses("/stats/ /stats/;csv")) == {403}
    assert set(lab.statuses("/ /?/health /;csv /api/v1/health /health/ /healthy /health;csv /Health /health/../metrics "
                            "/health/%2e%2e/metrics /metrics/../health /health%2f..%2fmetrics")) <= {400, 403}
    with lab.send("/stats/../metrics") as sock, http.client.HTTPResponse(sock) as response:
        response.begin()
        assert b"aegislb_" not in response.read()
    for rewrite in 'path = "/metrics";', 'strip_prefix = "/health";', 'add_prefix = "/api/v1";':
        lab.load(f'SITE path = "/health"; {action} rewrite = {{ {rewrite} }};')
        assert lab.statuses("/health") == [403] and is_reported_as_private(lab, "/health")
    for keys in 'path = "/health";', 'rewrite = { path = "/ready"; };':
        assert lab.load(f"SITE {action} {keys}") == []
        assert lab.statuses("/health") == [200] and not is_reported_as_private(lab, "/health")


def test_a_label_with_the_status_port(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        lab.load("SITE APP", top=f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "https"; }}; }};')
        wait_until(lambda: docker.listeners, 30, "the event stream")
        docker.come("web", 80, http__routers__web__rule="Host(`b.example.test`)",
                    http__services__web__loadbalancer__server__url=f"http://127.0.0.1:{lab.daemon.status_port}")
        wait_until(lambda: status(lab, host="b.example.test", client=INSIDER) == 200, 30, "the container")
        assert status(lab, host="b.example.test") == 403


def test_a_forwarded_request_to_an_address_of_a_wildcard_bind(towns):
    with folder_nodes(towns, 2) as (first, second):
        for node in first, second:
            node.template = node.template.replace('aegislb.sock";', """aegislb.sock";
                http = { bind = ["*:8081"]; allow = ["0.0.0.0/0"]; };""").replace(
                'bind = "*:8080";', f'bind = "*:8080"; trusted_proxies = ["0.0.0.0/0"]; {NAMED}')
            node.changes["more"] = f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );'
        first.town.start(routes=f""",
            {{ host = "www.example"; servers = ["{second.address}:8081"]; nodes = ["{second.name}"]; }},
            {{ host = "remote.example"; servers = ["{second.address}:8081"]; }}""")
        wait_until(lambda: first.get("/health") == "ok\n", 30, "forwarding")
        assert first.get("/api/v1/info", **{"X-Forwarded-For": STRANGER}) == 403
        assert json.loads(first.get("/api/v1/info", **{"X-Forwarded-For": INSIDER}))
        # That port of another machine can belong to any application.
        wait_until(lambda: isinstance(first.get("/api/v1/info", "remote", **{"X-Forwarded-For": STRANGER}), str), 30,
                   "the first node to use the server itself")
