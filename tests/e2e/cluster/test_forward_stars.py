"""Starred paths in a cluster, and the redirect that is added beside plain routes."""

import contextlib
import http.client

import pytest

from harness import release
from harness.lab import inside, wait_until
from harness.labs.access.doors_lab import BOB
from harness.labs.access.guards_lab import AUTH, DOMAIN, Client, Sites
from harness.labs.cluster.forward_lab import A, B, C, CLIENT, forward_labs, route, routes
from harness.labs.dashboard_lab import write_users

API, ADMIN = 'path = "/api/*"; ', 'path = "/admin/*"; '
PASSWORD = 'auth = { users = "USERS"; }; '


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def start_with(lab, *files):
    write_users(lab.town.folder, "bob", password="secret")
    for node, entries in zip(lab.nodes, files):
        node.changes["routes"] = routes(*entries).replace("USERS", str(lab.town.folder / "users"))
    return lab.start()


def results(lab, host, path, **options):
    """Returns the results without and with the password."""
    return [lab.get(host, path, headers=headers, **options).result for headers in ((), BOB.items())]


def test_a_member_forwards_to_a_starred_route(labs):
    lab = start_with(labs(), [B], [route(A, API), route(C, PASSWORD), route(C, API)])
    assert lab.get(A, "/api/x").result == lab.nodes[1].name
    assert results(lab, C, "/api/x") == [401, lab.nodes[1].name]


@pytest.mark.parametrize("owner", ["current", "released_owner"])
def test_nodes_with_one_file_serve_their_starred_routes(labs, owner):
    """The owner forwards only to a member that announces the same access rules."""
    file = [route(A, f'allow = "10.0.0.0/8"; paths = ({{ {ADMIN} {PASSWORD} allow = "{CLIENT}"; }});')]
    lab = labs()
    if owner == "released_owner":
        lab.nodes[0].program = str(release.built_tree() / "aegislb")
    start_with(lab, file, file)
    assert results(lab, A, "/admin/x") == [401, "lb-01"]
    lab.stop_application(lab.nodes[0], A)
    assert results(lab, A, "/admin/x") == [401, "lb-02"]


def test_the_added_redirect_takes_no_request_from_a_member(labs):
    def status(host):
        with inside(lab.town.machine("client")), contextlib.closing(http.client.HTTPConnection(lab.address)) as c:
            c.request("GET", "/", headers={"Host": host})
            return c.getresponse().status

    lab = labs()
    for node, site, plain in zip(lab.nodes, (B, A), ("*.aegisagent.ai", "printer.lan")):
        node.changes["top"] = f"sites = ( {route(site)} );"
        node.changes["listeners"] = f""", {{ name = "http"; routes = ( {route(plain, to=A)} ); }},
            {{ name = "https"; bind = "*:8443"; tls = {{ certificates = ["{lab.town.folder}/site.pem"]; }}; }}"""
    lab.start()
    wait_until(lambda: status("printer.lan") == 200, 30, "the member's routes")
    assert status(A) == 200


@pytest.mark.parametrize("rule, status", [(AUTH, 401), ('deny = "127.0.0.0/8";', 403)], ids=["login", "deny"])
def test_a_container_takes_no_starred_path_from_the_rule_of_its_site(network, tmp_path, rule, status):
    """The first node has the site. The container's allow list is no substitute for the site's rule."""
    labels = {"http.middlewares.local.ipallowlist.sourcerange": "127.0.0.0/8"}
    with Sites(tmp_path) as lab:
        lab.start([f'host = "*.zone.{DOMAIN}"; servers = ["127.0.0.1:{lab.app.port}"]; {rule}'
                   f'paths = ({{ {ADMIN} max_body = "1M"; }});'], [])
        for node in lab.nodes:
            node.container("x.zone", {"": ["local"]}, **labels)
        lab.await_containers()
        first, second = (Client("h1", node.port, node.folder).request("x.zone", "/admin/x") for node in lab.nodes)
        assert first["status"] == status and second["status"] != 200
