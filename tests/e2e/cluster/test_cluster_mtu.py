"""The cluster works over a link with an MTU of 1280, such as Tailscale's."""

import pytest

from harness.lab import inside, ip, wait_until
from harness.labs import h3_lab
from harness.labs.network_lab import NetworkLab

BANS = 100
# Many hosts make a long document, and many checked servers make full records.
ROUTES = "".join(f', {{ host = ["site-{i}.aegisagent.ai"]; respond = {{ body = "x"; }}; }}' for i in range(100))
BACKENDS = ', { name = "many"; health = { interval = "60s"; }; servers = [%s]; }' % ", ".join(
    f'"127.0.0.1:{port}"' for port in range(2000, 2130))


def restart_each_without_state(lab):
    lab.await_served()
    for first in range(0, BANS, 50):
        lab.balancer.ask("; ".join(f"ban 192.0.2.{i} for 1h {'x' * (100 + i)}"
                                   for i in range(first, first + 50)))
    for member in lab.members:
        wait_until(lambda: all(m.ask("show bans").count("192.0.") == BANS for m in lab.members), 30, "all bans")
        member.kill()
        (member.folder / "state" / "state.json").unlink(missing_ok=True)
        member.start()
        wait_until(lambda: member.ask("show bans").count("192.0.") == BANS, 30, f"all bans on {member.name}")
        wait_until(lambda: member.serving("site-99.aegisagent.ai") == {node.name for node in lab.nodes}, 30,
                   f"all announcements on {member.name}")
    lab.await_served()


@pytest.mark.parametrize("ipv6", [False, True], ids=["ipv4", "ipv6"])
def test_state_reaches_restarted_nodes_at_mtu_1280(towns, authority, ipv6):
    lab = NetworkLab(towns, authority, nodes=1, ipv6=ipv6, routes=ROUTES, backends=BACKENDS)
    lab.narrow(1280)
    restart_each_without_state(lab.start())
    assert lab.dropped() == 0


def test_quic_is_relayed_over_an_interface_with_mtu_1280(towns, authority, tmp_path):
    """A client's first datagram alone nearly fills the link, so the relay needs IP fragments."""
    program = h3_lab.compile_client(tmp_path)
    lab = NetworkLab(towns, authority, nodes=1, listener="quic = true;")
    node = lab.nodes[0]
    with inside(lab.town.machine(node.name)):
        ip("link set eth0 mtu 1280")
    with inside(lab.town.machine(lab.balancer.name)):
        ip(f"route add {node.address} dev eth0 mtu 1280")
    lab.start().await_served()
    client = h3_lab.Http3(program, lab.balancer.address, 443, "aegis-01.aegisagent.ai")
    try:
        wait_until(lambda: client.poll() or client.ready, 30, "the handshake")
        response = client.request("/", host="aegis-01.aegisagent.ai")
        wait_until(lambda: client.poll() or response.ended, 30, "the response")
        assert response.status == 200
    finally:
        client.close()
