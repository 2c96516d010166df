"""Installed machines in different places. The gateway is the Internet, each provider's router and the one at home."""

import os
import re
import shutil
from pathlib import Path

from harness.lab import inside, ip_batch
from harness.labs.cluster.shared_lab import Cluster, Node, site
from harness.labs.network_lab import nft

CONF, CLUSTER_CONF, INIT = "/etc/aegislb.conf", "/etc/aegislb/cluster.conf", "aegisctl cluster init --shared web"
FIRST, SECOND, NEIGHBOR = "203.0.113.11", "198.51.100.12", "203.0.113.50"
HOME_ROUTER = "192.0.2.7"
TRANSLATED = {"lb-01": "192.0.2.10", "lb-02": "192.0.2.11"}
VPN = {"lb-01": "100.64.0.10", "lb-02": "100.64.0.11"}


def configuration(*sites, more=""):
    return ('user = "aegislb";\nacme = { directory = "internal"; };\n'
            f'sites = ( {", ".join(sites or [site("www")])} );\n{more}\n')


def only_token(output):
    (token,) = re.findall(r"aegisctl cluster join (\S+)", output)
    return token


class Internet(Cluster):
    """Both machines start at home: behind NAT, but with a global IPv6 address. The client is FIRST's neighbor."""

    def __init__(self, folder):
        super().__init__(folder, 2)

    def __enter__(self):
        super().__enter__()
        shutil.copy(os.environ["AEGISLB"] + "-alert", self.folder / "bin")
        self.router = self.machines.network.machines["gateway"]
        with inside(self.router):
            ip_batch("address add 203.0.113.1/24 dev eth0", "address add 198.51.100.1/24 dev eth0")
            for name, value in ("ip_forward", 1), ("conf/all/send_redirects", 0), ("conf/eth0/send_redirects", 0):
                Path("/proc/sys/net/ipv4", name).write_text(str(value))
        nft(self.router, f"""table ip internet {{
            chain incoming {{ type nat hook prerouting priority -100; }}
            chain private {{ type filter hook forward priority 0;
                ip daddr 10.0.0.0/8 ct state new ct status & dnat == 0 drop; }}
            chain outgoing {{ type nat hook postrouting priority 100;
                ip saddr 10.0.0.0/8 snat to {HOME_ROUTER}; }}; }}""")
        with inside(self.machines.network.machines["client"]):
            ip_batch(f"address add {NEIGHBOR}/24 dev eth0", "route add default via 203.0.113.1")
        self.nodes = [Node(self, "lb-01"), Node(self, "lb-02")]
        for node in self.nodes:
            node.shared = "web"
            node.output("ip -6 route add default via 2001:db8:10::1")
        return self

    def rent(self, node, address):
        node.output(f"ip address del {node.address}/24 dev eth0; ip address add {address}/24 dev eth0;"
                    f"ip route replace default via {address.rsplit('.', 1)[0]}.1")

    def rent_behind_nat(self, node):
        public = TRANSLATED[node.name]
        nft(self.router, f"""add rule ip internet incoming ip daddr {public} dnat to {node.address}
            insert rule ip internet outgoing ip saddr {node.address} snat to {public}""")
        return public

    def add_vpn(self):
        """As with Tailscale, the addresses have no network."""
        for node in self.nodes:
            node.output(f"ip address add {VPN[node.name]}/32 dev eth0;"
                        f"ip route add 100.64.0.0/10 dev eth0 src {VPN[node.name]}")

    def pair(self, text=None, init="", join=""):
        """Runs the four commands. Returns the output of `init` and of `join`."""
        first, second = self.nodes
        printed = first.output(f"cat >{CONF}; {INIT} {init}", text or configuration())
        first.start()
        joined = second.output(f"aegisctl cluster join {join} {only_token(printed)}")
        second.start()
        return printed, joined
