"""A balancer that sends PROXY version 1 is trusted by its address, but only while it is a member."""

import contextlib
import socket

import pytest

from harness.lab import SLOW, inside, wait_until
from harness.labs.network_lab import await_problem, problems
from harness.town import VIP, Node
from harness.wire import read_all

FORGED = b"PROXY TCP4 100.64.0.9 192.0.2.2 1 80\r\nGET / HTTP/1.0\r\nHost: a.test\r\n\r\n"
COMMON = """node = "{name}"; workers = 1; state_dir = "{0.folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{0.socket}"; }};
cluster = {{ peers = ["10.10.10.10", "10.10.10.11"]; keys = "{0.keys}"; profile = "slow"; {vips} }};
"""
BALANCER = """listeners = ( {{ name = "front"; mode = "tcp"; bind = 80; default_backend = "nodes"; }} );
backends = ( {{ name = "nodes"; members = "web"; proxy_protocol = "{version}"; }} );"""
BACKEND_NODE = """listeners = ( { name = "web"; mode = "http"; bind = 80; accept_proxy = ["cluster"];
    routes = ( { match = { client = ["100.64.0.0/10"]; }; respond = { body = "trusted"; }; } ); } );"""


class Member(Node):
    def write(self, name=None, version="v2"):
        self.write_keys(self.town.keys)
        is_balancer = self.name.startswith("lb-")
        self.conf.write_text(COMMON.format(self, name=name or self.name, vips=f'vips = ["{VIP}/24"];' * is_balancer)
                             + (BALANCER.format(version=version) if is_balancer else BACKEND_NODE))


def is_trusted(sender, receiver):
    with inside(sender.town.machine(sender.name)), contextlib.suppress(ConnectionError):
        with socket.create_connection((receiver.address, 80), 30 * SLOW, (sender.address, 0)) as s:
            s.sendall(FORGED)
            return read_all(s).endswith(b"trusted")
    return False


@pytest.mark.parametrize("how", ["leave", "rename"])
def test_the_address_of_a_former_balancer_cannot_name_a_client(towns, how):
    towns.authority = None  # no nginx on the backend node
    town = towns.make(2, backends=1)
    for name in ("lb-01", "lb-02", "aegis-01"):
        town.nodes[name] = Member(town, name, town.network.addresses[name])
    first = town.nodes["lb-01"].start()
    former = town.nodes["lb-02"].start(version="v1")
    node = town.nodes["aegis-01"].start()
    wait_until(lambda: all(n.cluster()["quorum"]["alive"] == 2 for n in (first, former)), 30, "two voters")
    town.wait_owner()
    await_problem(node, "proxy_unsigned", "^lb-02: ")
    assert is_trusted(former, node)

    if how == "leave":
        former.ask("leave")
    former.end()
    if how == "rename":
        former.start(name="lb-new")
        town.wait_state("lb-new", "alive", node.name, seconds=30)
    wait_until(lambda: not problems(node, "proxy_unsigned"), 30, "the problem to end")
    assert not is_trusted(former, node)
