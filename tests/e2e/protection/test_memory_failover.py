"""A node at limits.memory, or with a busy worker, keeps its heartbeats and its VIP, judged by its peer."""

import re
import time

import pytest

from harness import lab
from harness.peers import swarm
from harness.town import VIP

CONFIG = """
node = "lb-01"; workers = 1; state_dir = "{node.folder}/state"; log = {{ target = "stderr"; }};
limits = {{ graceful_stop = "0s"; memory = "{memory}"; }};
status = {{ socket = "{node.socket}"; }};
listeners = ( {{ name = "web"; mode = "http"; bind = ["127.0.0.1:8443"]; routes = ( {{ {route} }} );
                tls = {{ certificates = ["{pem}"]; }}; }} );
backends = ( {{ name = "stuck"; health = {{ type = "none"; }}; servers = ["127.0.0.1:9001"]; }} );
cluster = {{ name = "aegis"; bind = "{node.address}:7946"; peers = ["10.10.10.11:7946"]; keys = "{node.keys}";
            profile = "{profile}"; vips = ( {{ address = "{vip}/24"; interface = "eth0"; }} ); }};
"""


def start_pair(towns, authority, tmp_path, profile, **settings):
    town = towns.make(balancers=2, profile=profile)
    owner, peer = town.nodes.values()
    pem = tmp_path / "site.pem"
    pem.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    owner.write_keys(town.keys)
    text = CONFIG.format(node=owner, pem=pem, vip=VIP, profile=profile, **settings)
    owner.write = lambda: owner.conf.write_text(text)
    town.start()
    owner.move(VIP, owner.name)
    lab.wait_until(lambda: peer.owner() == owner.name, what="the peer to learn the owner")
    return town, owner, peer


@pytest.mark.parametrize("profile", ["slow", pytest.param("default", marks=pytest.mark.long)])
def test_owner_at_its_memory_limit_keeps_the_vip(towns, authority, tmp_path, profile):
    town, owner, peer = start_pair(towns, authority, tmp_path, profile, memory="40M", route='backend = "stuck";')
    term = peer.cluster()["vips"][0]["term"]

    with lab.inside(town.machine(owner.name)):
        application, clients = swarm.StuckApplication(9001, responds=False), swarm.TcpSwarm(8443, "h2", "heads")
        try:
            clients.add(16)  # each wave asks for more than the limit
            lab.wait_until(lambda: "limits.memory" in owner.ask("show problems"), 30, "the memory problem")
            end = time.monotonic() + 4  # longer than the failure timeout
            while time.monotonic() < end:
                clients.add(16)
                assert town.owners() == [owner.name] and peer.states()[owner.name] == "alive"
                time.sleep(0.5)
        finally:
            clients.end()
            application.end()
    assert (peer.owner(), peer.cluster()["vips"][0]["term"]) == (owner.name, term)
    assert not peer.lines("is dead")


@pytest.mark.exclusive  # a worker that gets no CPU for 1 s is really stalled
def test_owner_keeps_the_vip_during_a_long_loop_iteration(towns, authority, tmp_path):
    """One batch of events has 100 requests with large heads from each client. No route matches them."""
    route = 'path = "/other"; backend = "stuck";'
    town, owner, peer = start_pair(towns, authority, tmp_path, "slow", memory="4G", route=route)
    term, count = peer.cluster()["vips"][0]["term"], 64 if lab.SANITIZED else 512

    def requests():
        return int(re.search(r"CumReq: (\d+)", owner.ask("show info"))[1])

    with lab.inside(town.machine(owner.name)):
        clients = swarm.TcpSwarm(8443, "h2", "heads")
        try:
            clients.add(count)
            lab.wait_until(lambda: requests() >= count * 100, 30, "the requests")
        finally:
            clients.end()
    assert not owner.lines("stalled")
    assert (peer.owner(), peer.cluster()["vips"][0]["term"]) == (owner.name, term)
