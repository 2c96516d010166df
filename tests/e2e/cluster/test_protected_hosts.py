"""Which hosts a container may take from the file and from other nodes, and for how long a node's protection counts."""

import http.client

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs import mtls_lab
from harness.labs.access.guards_lab import AUTH, DOMAIN, TIMEOUT, Client, Sites

ZONE = f'host = "*.zone.{DOMAIN}";'
REDIRECT = {"http.middlewares.secure.redirectscheme.scheme": "https"}


@pytest.fixture
def lab(network, tmp_path):
    with Sites(tmp_path) as sites:
        sites.servers = f'servers = ["127.0.0.1:{sites.app.port}"];'
        yield sites


def status(member, host, path="/"):
    return Client("h1", member.port, member.folder).request(host, path)["status"]


def plain_status(node, host):
    connection = http.client.HTTPConnection("127.0.0.1", node.plain_port, TIMEOUT)
    connection.request("GET", "/", headers={"Host": f"{host}.{DOMAIN}"})
    with connection.getresponse() as response:
        connection.close()
        return response.status


def refused(node):
    return {host.removesuffix(f".{DOMAIN}") for host in node.problems("route_protected")}


def test_containers_cannot_take_over_protected_hosts(lab):
    first, second = lab.nodes
    guarded = AUTH + lab.servers
    lab.start([ZONE + guarded, f'host = "public.zone.{DOMAIN}";' + lab.servers, guarded,
               f'host = "*.{DOMAIN}"; respond = {{ status = 404; }};',
               f'host = "yields.{DOMAIN}"; priority = -1;' + guarded,
               f'host = "vpn.{DOMAIN}"; match = {{ not = {{ client = "192.0.2.0/24"; }}; }};'
               'respond = { status = 403; };', f'host = "vpn.{DOMAIN}";' + lab.servers], [],
              tls=f'client_hosts = ({{ host = "cert.{DOMAIN}"; client_ca = "ca.crt"; }});')
    for node in lab.nodes:
        node.container("both.zone", {"": []})
        node.container("pair", {"": ["auth@file"], "/public": []})
        node.container("pair", {"": ["secure"]}, tls=False, **REDIRECT)
    first.container("labelled", {"": ["auth@file"]})
    first.container("cert", {"": []}, tls=False)
    for name in "public.zone", "free", "yields", "labelled", "vpn":
        second.container(name, {"": []})
    second.container("same.zone", {"": ["auth@file"]})
    second.container("same.zone", {"": ["secure"]}, tls=False)
    second.container("other.zone", {"": ["sso@file"]})
    lab.await_containers()

    assert (refused(first), refused(second)) == ({"both.zone", "cert"}, {"both.zone", "other.zone", "labelled", "vpn"})
    assert {host: status(second, host) for host in ("public.zone", "free", "yields", "same.zone", "pair")} == {
        "public.zone": 200, "free": 200, "yields": 200, "same.zone": 401, "pair": 401}
    assert [status(node, "pair", "/public") for node in lab.nodes] == [200, 200]
    assert [plain_status(first, "cert"), plain_status(second, "same.zone")] == [301, 302]
    for host in "both.zone", "other.zone", "labelled", "vpn":
        assert status(second, host) != 200
        assert {status(lab.balancer, host) for _ in range(4)} == {403 if host == "vpn" else 401}


def test_rules_of_other_listeners_leave_containers_alone(lab):
    first, second = lab.nodes
    lab.start([], [])
    others = f"""
        routes = ({{ priority = 1; respond = {{ status = 418; }}; }},
                  {{ host = "app.{DOMAIN}"; respond = {{ status = 403; }}; }}); }},
        {{ name = "admin"; mode = "http"; bind = "127.0.0.1:{mtls_lab.unused_port()}";
           tls = {{ certificates = ["server.pem"]; }};
           routes = ({{ priority = 1; path = "/api"; {AUTH} {lab.servers} }});"""
    plain = f'bind = "127.0.0.1:{first.plain_port}";'
    first.reload(first.configuration([]).replace(plain, plain + others))
    for node in lab.nodes:
        node.container("app", {"": []})
    lab.await_containers()
    assert [status(node, "app", path) for node in lab.nodes for path in ("/", "/api")] == [200] * 4
    assert refused(first) == refused(second) == set()


def test_protection_outlasts_failures_and_ends_with_its_route(lab):
    first, second = lab.nodes
    lab.start([ZONE + AUTH + lab.servers], [])
    second.container("app.zone", {"": []})
    lab.await_containers()
    first.stop()
    assert status(second, "app.zone") != 200
    second.stop()
    lab.balancer.stop()
    second.start([])
    assert status(second, "app.zone") != 200 and refused(second) == {"app.zone"}
    first.start([ZONE + lab.servers])
    wait_until(lambda: not refused(second) and status(second, "app.zone") == 200, TIMEOUT, "the container's route")


def test_saved_protection_outlasts_a_downgrade(lab, monkeypatch):
    first, second = lab.nodes
    lab.start([ZONE + AUTH + lab.servers], [])
    second.container("app.zone", {"": []})
    lab.await_containers()
    for member in first, second, lab.balancer:
        member.stop()
    monkeypatch.setattr(mtls_lab, "AEGISLB", str(release.built_tree() / "aegislb"))
    second.start([])
    wait_until(lambda: refused(second) == {"app.zone"}, TIMEOUT, "the saved protection")


@pytest.mark.parametrize("old", ["balancer", "first", "second"])
def test_protection_works_beside_a_released_node(lab, monkeypatch, old):
    running, released = mtls_lab.Daemon.running, str(release.built_tree() / "aegislb")
    programs = {name: released if name == old else mtls_lab.AEGISLB for name in ("balancer", "first", "second")}

    def run_version(daemon, text):
        monkeypatch.setattr(mtls_lab, "AEGISLB", programs[daemon.name])
        return running(daemon, text)
    monkeypatch.setattr(mtls_lab.Daemon, "running", run_version)
    lab.start([ZONE + AUTH + lab.servers], [])
    lab.nodes[1].container("app.zone", {"": []})
    lab.await_containers()
    assert {status(lab.balancer, "app.zone") for _ in range(4)} == {401}
