"""Neighbours reach a VIP in any network, and the VIP does not become the source of outgoing connections."""

import re
import socket
import subprocess
from typing import Any

import pytest

from harness.lab import inside, ip, ip_batch, wait_until
from harness.town import VIP, Node

NETWORKS = [("198.51.100.9", "198.51.100.50", 24), ("2001:db8:99::9", "2001:db8:99::50", 64)]


def routes(node: Node) -> str:
    with inside(node.town.machine(node.name)):
        return "".join(subprocess.check_output(["ip", family, "route"], text=True) for family in ("-4", "-6"))


def source(node: Node, target: str) -> str:
    with inside(node.town.machine(node.name)), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.connect((target, 9))  # selects a route and sends nothing
        return str(s.getsockname()[0])


def add_link(town: Any, *client_addresses: str) -> None:
    """Connects lb-01's eth1, which has no address, to the client."""
    with inside(town.machine("lb-01")):
        ip_batch(f"link add eth1 type veth peer name eth1 netns {town.machine('client').holder.pid}",
                 "link set eth1 up")
    ip_batch(*(f"address add {a} dev eth1 {'nodad' * (':' in a)}" for a in client_addresses), "link set eth1 up")


@pytest.mark.parametrize("interface", ["eth0", "eth1"])
@pytest.mark.parametrize("vip, neighbour, bits", NETWORKS)
def test_neighbours_reach_a_vip_in_a_network_of_its_own(towns: Any, interface: str, vip: str, neighbour: str,
                                                        bits: int) -> None:
    town = towns.make(1, vips=f'vips = ( {{ address = "{vip}/{bits}"; interface = "{interface}"; }} );')
    if interface == "eth1":
        add_link(town, f"{neighbour}/{bits}")
    else:
        ip(f"address add {neighbour}/{bits} dev eth0 {'nodad' * (':' in vip)}")
    node, = town.start()
    wait_until(lambda: "proto 174" in routes(node), what="the route")
    wait_until(lambda: town.answers(vip), what="a response")
    if interface == "eth0" and bits == 24:
        assert source(node, neighbour) == node.address
    node.end()
    assert "proto 174" not in routes(node)


def test_a_start_removes_the_route_of_a_killed_process(towns: Any) -> None:
    town = towns.make(1, vips='vips = ( { address = "198.51.100.9/24"; interface = "eth0"; } );')
    node, = town.start()
    wait_until(lambda: "198.51.100.0/24" in routes(node), what="the route")
    node.kill()
    node.start(cluster_more='track = ( { command = "false"; } );')
    assert "198.51.100.0/24" not in routes(node)


@pytest.mark.parametrize("bits", [24, 32])
def test_the_own_address_stays_the_source_when_it_is_added_again(towns: Any, bits: int) -> None:
    town = towns.make(1)
    node, = town.start()
    town.wait_owner()
    with inside(town.machine(node.name)):
        ip_batch(f"address del {node.address}/24 dev eth0", f"address add {node.address}/{bits} dev eth0",
                 "route replace default via 192.0.2.1 dev eth0 onlink", "route add 198.51.100.0/24 dev eth0",
                 f"route add 203.0.113.0/24 via 192.0.2.1 dev eth0 onlink src {VIP}")
    assert source(node, "192.0.2.77") == source(node, "198.51.100.77") == node.address
    assert source(node, "203.0.113.77") == VIP, "the operator's choice"
    wait_until(lambda: "proto 174" not in routes(node), what="no route to a network that has an own address")
    assert node.holds()


def test_a_vip_stops_being_the_source_once_its_interface_has_an_address(towns: Any) -> None:
    town = towns.make(1, vips='vips = ( { address = "198.51.100.9/24"; interface = "eth1"; } );')
    add_link(town, "198.51.100.50/24")
    node, = town.start()
    town.wait_answer("198.51.100.9")
    assert source(node, "198.51.100.50") == "198.51.100.9"
    with inside(town.machine(node.name)):
        ip_batch("address add 198.51.100.10/24 dev eth1", "route add 203.0.113.0/24 via 192.0.2.1 dev eth1 onlink")
    wait_until(lambda: source(node, "203.0.113.77") == "198.51.100.10", what="the own address as the source")
    town.wait_answer("198.51.100.9")
    node.end()
    assert re.search(r"198.51.100.0/24 .* src 198.51.100.10", routes(node)), "the own address is not a secondary"
