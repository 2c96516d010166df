"""With br_netfilter, a bridge passes packets through the firewall before its own tc filters see them."""

from pathlib import Path

import pytest

from harness.lab import inside, switch_only, wait_until
from harness.labs.cluster.mirror_lab import PORT, PORT_TO_IPV6, SERVER_PORT, Bed, sysctl
from harness.town import VIP

pytestmark = pytest.mark.skipif(not Path("/proc/sys/net/bridge").exists(), reason="needs br_netfilter")

FAMILIES = [dict(port=PORT), dict(port=PORT_TO_IPV6, ipv6=True)]
PORTS = f"{{ {PORT}, {PORT_TO_IPV6}, {SERVER_PORT} }}"
FIREWALL = f"""table inet t {{ chain c {{ type filter hook prerouting priority -150;
    tcp dport {PORTS} ct state invalid drop; tcp sport {PORTS} ct state invalid drop; }}; }}"""

# Each layout puts a new eth0 above the bridge, or makes the bridge eth0. Its only port is the former eth0, "uplink".
LAYOUTS = {
    "own MAC": ["link add eth0 address 02:00:00:00:01:{number} up type bridge", "link set uplink master eth0"],
    "the port's MAC": ["link add eth0 up type bridge", "link set uplink master eth0"],
    "macvlan": ["link add br0 up type bridge", "link set uplink master br0", "link add eth0 link br0 up type macvlan"],
}


def put_on_bridge(bed, name, layout="own MAC"):
    number = bed.network.addresses[name]
    bed.ip(name, "address flush dev eth0", "link set eth0 down", "link set eth0 name uplink", "link set uplink up",
           *(command.format(number=number) for command in LAYOUTS[layout]),
           f"address add 10.10.10.{number}/24 dev eth0", f"address add 2001:db8:10::{number}/64 dev eth0 nodad")
    bed.set_up_balancer(name)
    bed.run(name, "nft", "-f", "-", input=FIREWALL)
    # Without this, conntrack picks the connection up again once its closed entry has expired.
    sysctl(bed.machine(name), **{"../netfilter/nf_conntrack_tcp_loose": 0})
    sysctl(bed.machine(name), **{"conf/all/arp_ignore": 1})  # only eth0 answers for its addresses


def filters(bed, interface, side="ingress"):
    return bed.run("lb-01", "tc", "filter", "show", "dev", interface, side)


@pytest.mark.parametrize("layout", ["own MAC", "the port's MAC"])
def test_sessions_pass_a_firewall_that_drops_invalid_packets(tmp_path, layout):
    with Bed(tmp_path, balancers=2, start=False) as bed:
        for name in bed.names:
            put_on_bridge(bed, name, layout)
        bed.start()
        links = [bed.open(**family) for family in FAMILIES]
        bed.wait_replicated(len(links))
        for link in links:
            link.exchange(1_000_000)
        bed.disrupt("kill")
        for link in links:
            link.exchange(1_000_000)
            link.close()


def test_an_interface_above_a_bridge_gets_its_packets_from_the_port(tmp_path):
    """On a macvlan, the rule for INVALID refuses even plain sockets, so a simpler rule takes its place."""
    with Bed(tmp_path, cluster=True, start=False) as bed:
        put_on_bridge(bed, "lb-01", "macvlan")
        bed.run("lb-01", "nft", "flush", "ruleset")
        bed.start()
        link = bed.open()
        bed.wait_mirrored(link)
        bed.run("lb-01", "nft", "table inet t { chain c { type filter hook prerouting priority 0; "
                f"tcp dport {PORT} drop; }}; }}")
        link.exchange()


def test_a_server_on_the_standby_gets_its_packets_from_the_port(tmp_path):
    with Bed(tmp_path, balancers=2, start=False) as bed:
        put_on_bridge(bed, "lb-02")
        bed.server = f"10.10.10.{bed.second.number}"
        bed.listener = bed.listen(SERVER_PORT, "lb-02")
        bed.start()
        link = bed.open()
        bed.wait_replicated(1)
        bed.disrupt("kill")
        link.exchange(1_000_000)


def test_frames_for_another_host_cross_the_bridge_unchanged(tmp_path):
    """The client is behind the owner's bridge, and reaches the VIPs through a router on the other side."""
    with Bed(tmp_path, cluster=True, start=False) as bed:
        put_on_bridge(bed, "lb-01")
        bed.run("lb-01", "nft", "flush", "ruleset")
        bed.ip("switch", f"link set client netns {bed.machine('lb-01').holder.pid}")
        bed.ip("lb-01", "link set client up master eth0")
        bed.ip("client", f"route add {VIP} via 10.10.10.1")
        sysctl(bed.machine("gateway"), **{"conf/all/send_redirects": 0, "conf/eth0/send_redirects": 0})
        bed.start()
        link = bed.open()
        bed.wait_mirrored(link)
        bed.run("gateway", "nft", "table ip t { chain c { type filter hook forward priority 0; counter; }; }")
        link.exchange()
        assert "packets 0 " not in bed.run("gateway", "nft", "list", "ruleset")


def test_ports_get_and_lose_the_filter_with_their_bridge(tmp_path):
    with Bed(tmp_path, start=False) as bed:
        put_on_bridge(bed, "lb-01")
        bed.start()
        bed.ip("lb-01", "link add guest type veth peer name inner")
        bed.run("lb-01", "tc", "qdisc", "add", "dev", "guest", "ingress")  # as for a VM with a rate limit
        bed.ip("lb-01", "link set guest master eth0")
        wait_until(lambda: "aegislb_ingress" in filters(bed, "guest"), what="the filter on the new port")
        assert "aegislb_egress" not in filters(bed, "guest") + filters(bed, "uplink", "egress")
        assert "mirror_interface" not in bed.first.ask("show problems json")
        bed.ip("lb-01", "link set guest nomaster")
        wait_until(lambda: not filters(bed, "guest"), what="the removal of the filter")
        bed.first.end()
        assert not filters(bed, "uplink")


def test_a_bridge_without_a_vip_or_br_netfilter_keeps_its_ports_as_they_are(tmp_path):
    with Bed(tmp_path, start=False) as bed:
        put_on_bridge(bed, "lb-01")
        with inside(bed.machine("lb-01")):
            switch_only()
        bed.start()
        bed.wait_mirrored(bed.open())
        assert "clsact" not in bed.run("lb-01", "tc", "qdisc", "show", "dev", "uplink")
        sysctl(bed.machine("lb-01"), **{"../bridge/bridge-nf-call-ip6tables": 1})
        wait_until(lambda: "aegislb_ingress" in filters(bed, "uplink"), what="the filter on the port")


def test_a_port_whose_packets_may_miss_the_filter_is_listed(tmp_path):
    with Bed(tmp_path, start=False) as bed:
        put_on_bridge(bed, "lb-01")
        bed.run("lb-01", "tc", "-batch", "-", input="qdisc add dev uplink clsact\n"
                "filter add dev uplink ingress prio 1 protocol all u32 match u32 0 0 flowid :1\n")
        bed.start()
        bed.first.wait_problem("uplink.*bridge port.*priority 1")
