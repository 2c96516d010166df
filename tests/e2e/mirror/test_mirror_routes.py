"""The packet path reaches each peer as the kernel would, or the connection stays on sockets with the true reason."""

import contextlib
import os
import select
import signal
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.cases.mirror_situations import Situation
from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import PORT, PORT_TO_IPV6, REMOTE, REMOTE6, SERVER_PORT, Bed, is_closed, sysctl
from harness.labs.situation_lab import SituationBed

FAMILIES = [dict(port=PORT), dict(port=PORT_TO_IPV6, ipv6=True)]
KEEPALIVE = 'tcp_keepalive = { idle = "1s"; interval = "1s"; count = 60; };'


@contextlib.contextmanager
def built(folder, changes=(), **traits):
    with SituationBed(folder, Situation(**traits)) as bed:
        bed.changes.update(changes)
        bed.build()
        yield bed


def open_mirrored(bed, **options):
    links = [bed.open(**family, **options) for family in FAMILIES]
    bed.wait_mirrored(*links)
    return links


def nft(bed, name, chain):
    bed.run(name, "nft", "table inet t { chain c { %s; }; }" % chain)


def shut_down(node):
    node.ask("shutdown sessions server app/s;shutdown sessions server app6/s")


def stays_on_sockets(bed, link, reason, text):
    node = bed.owner()
    node.wait_problem(f"connections are not mirrored: .*{text}")
    wait_until(lambda: node.cluster()["mirroring"]["on_sockets"][reason], what=f"the reason {reason}")
    link.exchange()
    assert link.name not in node.mirrored()


def segments_received(bed, name):
    names, values = (line.split() for line in bed.run(name, "grep", "^Tcp:", "/proc/net/snmp").splitlines())
    return int(values[names.index("InSegs")])


def wait_probed(bed, name, segments=8):
    goal = segments_received(bed, name) + segments
    wait_until(lambda: segments_received(bed, name) >= goal, 30, f"keepalive probes at {name}")


def route_clients_by(bed, selector):
    """Only table 7 leads to the remote client. The main table has a dead end on the same interface."""
    bed.ip("lb-01", f"route add {REMOTE} via 10.10.10.103", f"route add {REMOTE6} via 2001:db8:10::103",
           "route add default via 10.10.10.1 table 7", "route add default via 2001:db8:10::1 table 7")
    for family in ("-4", "-6"):
        bed.run("lb-01", "ip", family, "rule", "add", *selector.split(), "table", "7")
    sysctl(bed.machine("lb-01"), **{"conf/all/rp_filter": 0, "conf/eth0/rp_filter": 0})


def test_a_rule_selects_the_route_by_source_address(tmp_path):
    with built(tmp_path, layout="policy routing", client="remote") as bed:
        links = open_mirrored(bed, client="remote")
        wait_probed(bed, "remote")
        bed.wait_replicated(2)
        bed.give_to(bed.second)
        for link in links:
            link.exchange()


def test_a_rule_selects_the_gateway_by_port(tmp_path):
    with Bed(tmp_path) as bed:
        route_clients_by(bed, f"ipproto tcp sport {PORT}-{PORT_TO_IPV6}")
        links = open_mirrored(bed, client="remote")
        for link in links:
            link.exchange()
        shut_down(bed.first)
        for link in links:
            link.wait_reset()


def test_a_route_that_depends_on_a_firewall_mark_needs_sockets(tmp_path):
    with Bed(tmp_path) as bed:
        route_clients_by(bed, "fwmark 7")
        nft(bed, "lb-01", f"type route hook output priority 0; tcp sport {PORT} meta mark set 7; "
                          f"tcp dport {SERVER_PORT} meta mark set 8")
        stays_on_sockets(bed, bed.open(client="remote"), "route", "firewall mark")
        link = bed.open(PORT_TO_IPV6)  # its mark changes nothing
        bed.wait_mirrored(link)
        link.exchange()


@pytest.mark.parametrize("event", ["change the route", "replace the interface"])
def test_the_route_to_the_server_changes(tmp_path, event):
    with built(tmp_path, dict(listener="", backend=""), server="routed") as bed:
        links = open_mirrored(bed)
        streams = [link.upload(rate=500_000) for link in links]
        streams[-1].wait_progress(500_000)  # outlasts the probe that follows the switch
        bed.apply(event, bed.first, bed.second)
        bed.ip("router", "address del 10.10.10.2/24 dev eth0", "address add 10.10.10.3/24 dev eth0")
        nft(bed, "router", 'type filter hook forward priority 0; iifname "eth0" drop')
        for stream in streams:
            stream.wait_progress(200_000)
            stream.finish()
        assert bed.first.mirrored() == {link.name for link in links}


def test_the_address_is_on_a_macvlan(tmp_path):
    """Its packets pass the egress program twice, if the interface below has an address too."""
    with Bed(tmp_path, start=False, listener=KEEPALIVE) as bed:
        bed.ip("lb-01", "address flush dev eth0", "address add 10.50.0.1/24 dev eth0",
               "link add mv0 link eth0 up type macvlan", "address add 10.10.10.10/24 dev mv0")
        bed.start()
        link = bed.open()
        bed.wait_mirrored(link)
        link.exchange(1_000_000)
        shut_down(bed.first)
        link.wait_reset()


def test_probes_and_resets_bypass_the_balancers_firewall(tmp_path):
    with Bed(tmp_path, listener=KEEPALIVE, backend=KEEPALIVE) as bed:
        nft(bed, "lb-01", "type filter hook output priority 0; meta l4proto tcp ct state invalid drop")
        sysctl(bed.machine("lb-01"), **{"../netfilter/nf_conntrack_tcp_timeout_close": 1})
        links = open_mirrored(bed)
        wait_probed(bed, "client", 16)
        for link in links:
            link.exchange()
        shut_down(bed.first)
        for link in links:
            link.wait_reset()


def test_the_backends_keepalive_applies(tmp_path):
    with Bed(tmp_path, backend=KEEPALIVE, listener='tcp_keepalive = { idle = "1h"; };') as bed:
        bed.wait_mirrored(bed.open())
        wait_probed(bed, "server", 6)


def test_nat_on_the_balancer_is_named(tmp_path):
    with Bed(tmp_path) as bed:
        nft(bed, "lb-01", f"type nat hook postrouting priority 0; tcp dport {SERVER_PORT} masquerade random")
        stays_on_sockets(bed, bed.open(), "nat", "NAT")


def test_a_client_that_allows_fragments_needs_sockets(tmp_path):
    with built(tmp_path, client="remote", mtu="narrow hop without DF") as bed:
        stays_on_sockets(bed, bed.open(client="remote"), "fragments", "fragment")


def make_copies_old(bed, links):
    """Advances the numbers and timestamps by too little for a new copy, and lets the owner fail."""
    bed.wait_replicated(len(links))
    time.sleep(0.1)
    for link in links:
        link.exchange(300_000)
    time.sleep(0.25)  # for delayed acknowledgments
    bed.fail_power(bed.first)
    bed.wait_mirrored(*links, node=bed.second)


def test_probes_work_from_an_old_copy(tmp_path):
    keepalive = 'tcp_keepalive = { idle = "1s"; interval = "1s"; count = 3; };'
    with Bed(tmp_path, balancers=2, listener=keepalive, backend=keepalive) as bed:
        links = open_mirrored(bed)
        make_copies_old(bed, links)
        time.sleep(6)  # unanswered probes would end the connections now
        for link in links:
            link.exchange()


def test_resets_work_from_an_old_copy(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        links = open_mirrored(bed)
        make_copies_old(bed, links)
        shut_down(bed.second)
        for link in links:
            link.wait_reset()


@pytest.mark.parametrize("place", ["on the owner", "on the standby"])
def test_a_server_on_a_balancer_survives_moves(tmp_path, place):
    with built(tmp_path, server=place) as bed:
        links = [bed.open(port, ipv6=ipv6) for port in (PORT, PORT_TO_IPV6) for ipv6 in (False, True)]
        for node in (bed.second, bed.first):
            bed.wait_replicated(len(links))
            bed.give_to(node)
            bed.wait_mirrored(*links, node=node)
            bed.ip(node.name, "neigh flush all")  # a socket that still sends to the previous owner now fails
            for link in links:
                link.exchange(500_000)
        shut_down(bed.first)
        for link in links:
            link.wait_reset()


@pytest.mark.parametrize("starts_old", [True, False], ids=["old programs", "new programs"])
def test_each_daemon_works_with_inherited_programs(tmp_path, starts_old):
    trees = [Path(AEGISLB).parent, release.built_tree()][::-1 if starts_old else 1]
    with Bed(tmp_path, start=False) as bed:
        node, links = bed.first, []
        release.start(node, release.install(trees[0], node.folder))
        for tree in (trees[1], trees[0], None):
            links += open_mirrored(bed, client="remote")
            for link in links:
                link.exchange()
            if tree:
                release.install(tree, node.folder)
                with open(os.pidfd_open(node.current_pid())) as previous:
                    node.upgrade()
                    # Its workers may accept for another moment, and would not mirror that connection.
                    wait_until(lambda: select.select([previous], [], [], 0)[0], what="the old process to exit")
        bed.wait_mirrored(*links)
        shut_down(node)
        for link in links:
            link.wait_reset()


@pytest.mark.long
def test_a_frozen_node_keeps_forwarding_and_a_dead_one_stops(tmp_path):
    with Bed(tmp_path) as bed:
        links = open_mirrored(bed)
        bed.first.send(signal.SIGSTOP)
        try:
            time.sleep(11)  # longer than the lease
            for link in links:
                link.exchange()
        finally:
            bed.first.kill()
        for link in links:
            link.client.send(b"?")
            wait_until(lambda link=link: is_closed(link.client), what="the kernel's reset")
