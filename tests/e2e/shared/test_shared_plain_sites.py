"""Sites with http:// in a shared configuration."""

import contextlib
import http.client

import pytest

from harness.lab import SLOW, inside, wait_until
from harness.labs.cluster.shared_lab import VIP, Cluster, site, web

pytestmark = pytest.mark.real_root


def plain_site(name):
    return site(name).replace('host = "', 'host = "http://')


def get(cluster, address, name):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=30 * SLOW)) as connection:
        with inside(cluster.machines.network.machines["client"]):
            connection.connect()
        connection.request("GET", "/", headers={"Host": f"{name}.example.org"})
        response = connection.getresponse()
        return response.read().decode() if response.status == 200 else response.status


def test_both_nodes_serve_a_plain_site_and_forward_before_they_redirect(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        cluster.start(2)
        first, second = cluster.nodes
        own_route = '{ name = "http"; routes = ( { path = "/ping"; respond = { }; } ); }'
        cluster.must_apply(web(plain_site("printer"), listeners=own_route))
        for node in cluster.nodes:
            assert [get(cluster, node.address, name) for name in ("printer", "www", "x")] == [node.name, 301, 404]

        cluster.move_vip(first)
        second.configure("web", f"sites = ( {plain_site('www')} );")
        second.output("aegisctl reload")
        wait_until(lambda: get(cluster, VIP, "www") == second.name, 30, "the other node's plain site")
