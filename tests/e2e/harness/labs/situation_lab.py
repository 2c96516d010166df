"""Builds the network of a Situation from cases/mirror_situations.py, and applies its events.

Both balancers have listeners with and without `mirror`, so that two connections meet the same network and events.
A routed server is behind "router", which the balancers also reach through their spare interface eth2.
"""

import contextlib
import os
import signal
import subprocess
import time

from harness.lab import SLOW, Machine, inside, pace_by_acknowledgements, wait_until
from harness.labs.cluster.mirror_lab import PORT, PORT_TO_IPV6, SERVER_PORT, Bed, sysctl
from harness.processes import is_running
from harness.town import VIP, VIP6

MIRROR_AFTER_S = 0.3
PLAIN = 100  # added to a port, for the listener without `mirror`
KEEPALIVE = f'tcp_keepalive = {{ idle = "1s"; interval = "1s"; count = {int(3 * SLOW)}; }};'
IDLE_S = 2.5 + 3 * SLOW  # outlasts the keepalive probes and the forgetful firewall
FORWARDING = {"ip_forward": 1, "../ipv6/conf/all/forwarding": 1}
SERVER_NETWORKS = ("10.30.0.0/24", "2001:db8:30::/64")
CLIENTS = {"neighbor": "client", "remote": "remote", "behind NAT": "remote", "on the owner": "lb-01",
           "on the standby": "lb-02"}


class SlowReader:
    """A socket whose recv() returns at most `rate` bytes per second, until `rate` is cleared."""

    def __init__(self, sock, rate):
        self.getsockname, self.sock, self.rate = sock.getsockname, sock, rate

    def recv(self, size):
        rate = self.rate
        data = self.sock.recv(min(size, rate // 25) if rate else size)
        if rate:
            time.sleep(len(data) / rate)
        return data


class SituationBed(Bed):
    def __init__(self, folder, situation):
        plain = "".join(f""", {{ name = "plain{port}"; mode = "tcp"; bind = ["*:{port + PLAIN}"]; {KEEPALIVE}
            default_backend = "{backend}"; }}""" for port, backend in ((PORT, "app"), (PORT_TO_IPV6, "app6")))
        super().__init__(folder, balancers=2, two_armed=situation.layout != "one interface", start=False, workers=1,
                         profile="slow" if SLOW > 4 else "default",
                         mirror=f'mirror = true; mirror_after = "{int(MIRROR_AFTER_S * 1000)}ms";', listeners=plain,
                         listener="" if situation.firewall == "forgetful" else KEEPALIVE, backend=KEEPALIVE)
        self.situation, self.client_name, self.server_name = situation, CLIENTS[situation.client], "server"
        self.server_interface = "eth1" if self.two_armed else "eth0"
        self.hosts = {self.client_name}  # the machines without which the connection cannot continue
        self.route_via = ("10.10.10.2", "2001:db8:10::2")

    def build(self):
        for step in (self.place_server, self.set_routing, self.set_mtus, self.set_offloads, self.set_options,
                     self.add_tc_users, self.add_firewall):
            step()
        self.start()
        # A kernel thread adds this route after the address. Until then, a local client's SYN goes to the network.
        wait_until(lambda: self.run("lb-01", "ip", "-6", "route", "show", "table", "local", VIP6),
                   what="the local route of the IPv6 VIP")

    def tc(self, name, *commands):
        self.run(name, "tc", "-batch", "-", input="\n".join(commands) + "\n")

    def nft(self, name, kind, hooks, rule):
        chains = "".join(f"chain {hook} {{ type {kind} hook {hook} priority 0; {rule}; }}\n" for hook in hooks)
        self.run(name, "nft", "-f", "-", input=f"table inet {kind}_test {{\n{chains}}}")

    def set(self, name, **settings):
        sysctl(self.machine(name), **settings)

    # --- the network ---

    def move_server_behind(self, name):
        """Connects the server to that machine only, and routes to it from the balancers."""
        self.ip("server", "link del eth0", f"link add eth0 up type veth peer name inner netns "
                f"{self.machine(name).holder.pid}", "address add 10.30.0.103/24 dev eth0",
                "address add 2001:db8:30::103/64 dev eth0 nodad")
        self.ip(name, "link set inner up", "address add 10.30.0.1/24 dev inner",
                "address add 2001:db8:30::1/64 dev inner nodad", "address add fe80::1/64 dev inner nodad")
        self.ip("server", "route add default via 10.30.0.1", "route add default via 2001:db8:30::1")
        self.set(name, **FORWARDING)
        number = self.network.addresses[name]
        self.server, self.server6 = "10.30.0.103", "2001:db8:30::103"
        self.route_via = (f"10.10.10.{number}", f"2001:db8:10::{number}")
        for balancer in set(self.names) - {name}:
            self.route_to_server(balancer)

    def route_to_server(self, name):
        self.ip(name, *[f"route replace {to} via {via}" for to, via in zip(SERVER_NETWORKS, self.route_via)])

    def add_spare_link(self, name):
        number = self.network.addresses[name]
        self.ip(name, f"link add eth2 up type veth peer name {name}-s netns {self.machine('switch').holder.pid}",
                f"address add 10.40.0.{number}/24 dev eth2", f"address add 2001:db8:40::{number}/64 dev eth2 nodad",
                f"address add fe80::{number}/64 dev eth2 nodad")
        self.ip("switch", f"link set {name}-s up master spare")

    def place_server(self):
        place = self.situation.server
        host = "lb-01" if "owner" in place else "lb-02"
        if place not in ("neighbor", "routed"):
            self.hosts.add(host)
        if place == "routed":
            self.network.addresses["router"], self.network.machines["router"] = 2, Machine()
            self.network.connect("router", 2)
            self.ip("router", "address add fe80::2/64 dev eth0 nodad")
            self.move_server_behind("router")
            self.ip("switch", "link add spare up type bridge")
            for name in ("router", *self.names):
                self.add_spare_link(name)
        elif "container" in place:
            self.ip(host, "address add fe80::2/64 dev eth0 nodad")
            self.move_server_behind(host)
        elif place != "neighbor":
            number = self.network.addresses[host]
            self.server_name, self.server, self.server6 = host, f"10.10.10.{number}", f"2001:db8:10::{number}"
            self.listener = self.listen(SERVER_PORT, host)

    def set_routing(self):
        for name in self.network.machines:
            self.set(name, **{"conf/all/rp_filter": 0})
        if self.situation.client == "behind NAT":
            self.nft("gateway", "nat", ["postrouting"], 'iifname "eth1" masquerade')
        for name in self.names if self.situation.layout == "policy routing" else []:
            # The main table leads to a dead end.
            self.ip(name, "route add 198.51.100.0/24 via 10.20.0.103", "route add 2001:db8:f::/64 via 2001:db8:20::103",
                    "route add 10.10.10.0/24 dev eth0 table 7", "route add 2001:db8:10::/64 dev eth0 table 7",
                    "route add default via 10.10.10.1 table 7", "route add default via 2001:db8:10::1 table 7",
                    f"rule add from {VIP} table 7")
            self.run(name, "ip", "-6", "rule", "add", "from", VIP6, "table", "7")

    def set_mtus(self):
        mtu = self.situation.mtu
        if mtu == "private 1450":
            for name in ("server", *self.names):
                self.ip(name, "link set eth1 mtu 1450")
        elif mtu == "jumbo":
            for name in ("server", *self.names):
                self.ip(name, f"link set {self.server_interface} mtu 9000")
                self.ip("switch", f"link set {name}{'-b' * self.two_armed} mtu 9000")
        elif mtu in ("server 1400", "clamped SYN"):
            self.ip("server", f"link set {self.server_interface} mtu 1400")
        elif mtu.startswith("narrow hop"):
            self.ip("gateway", "route replace 10.10.10.0/24 dev eth0 mtu lock 1400",
                    "route replace 198.51.100.0/24 dev eth1 mtu lock 1400",
                    "route add 2001:db8:10::/64 dev eth0 metric 1 mtu lock 1400",
                    "route add 2001:db8:f::/64 dev eth1 metric 1 mtu lock 1400")
            self.set("remote", ip_no_pmtu_disc=int(mtu.endswith("without DF")))
        elif mtu == "standby 1450":
            self.ip("lb-02", "link set eth0 mtu 1450")
        if mtu == "clamped SYN":
            self.nft("gateway", "filter", ["prerouting"],
                     'iifname "eth1" tcp flags syn tcp option maxseg size set 1340')

    def set_offloads(self):
        """A veth pair passes a large segment whatever its MTU, so an unusual MTU needs single segments."""
        ends = [(self.client_name, "eth0"), (self.server_name, self.server_interface)]
        ends += [(name, f"eth{i}") for name in self.names for i in range(1 + self.two_armed)]
        for name, interface in ends:
            if self.situation.offloads == "off":
                self.run(name, "ethtool", "-K", interface, "tx", "off", "rx", "off", "tso", "off", "gso", "off")
            elif self.situation.offloads == "BIG TCP":
                with contextlib.suppress(subprocess.CalledProcessError):  # before Linux 5.19
                    self.ip(name, f"link set {interface} gso_max_size 185000")
            elif self.situation.mtu != "1500" or "lower the standby's MTU" in self.situation.events:
                self.ip(name, f"link set {interface} gso_max_segs 1")

    def set_options(self):
        options = self.situation.options
        settings = {"no timestamps": dict(tcp_timestamps=0), "no SACK": dict(tcp_sack=0),
                    "no window scaling": dict(tcp_window_scaling=0), "ECN": dict(tcp_ecn=1)}
        if not self.client_name.startswith("lb-"):
            self.set(self.client_name, **settings.get(options, {}))
        if options == "server without timestamps":
            self.set("server", tcp_timestamps=0)
        for name in self.names if self.situation.buffers != "default" else []:
            self.set(name, tcp_rmem="4096 131072 134217728")
        with inside(self.machine(self.server_name)):
            pace_by_acknowledgements()

    def add_tc_users(self):
        users = self.situation.tc
        names = ["lb-01"] if "owner" in users else ["lb-02"] if "standby" in users else self.names
        for name in names if users != "none" else []:
            if users.startswith("ingress qdisc"):
                self.tc(name, "qdisc add dev eth0 ingress",
                        "filter add dev eth0 ingress protocol ip u32 match ip protocol 47 0xff flowid :1")
            else:
                self.add_filter(name, {"later": 40000, "earlier": 100, "first": 1}[users.split()[0]])

    def add_filter(self, name, priority):
        """Adds another program's tc filter, which accepts every packet and so hides it from later filters."""
        self.tc(name, "qdisc replace dev eth0 clsact",
                *[f"filter add dev eth0 {side} prio {priority} protocol all u32 match u32 0 0 flowid :1"
                  for side in ("ingress", "egress")])

    def add_firewall(self):
        kind = self.situation.firewall
        strict = {"gateway": ["gateway"], "server": ["server"], "balancers": self.names, "forgetful": ["router"]}
        for name in strict.get(kind, []):
            self.nft(name, "filter", ["input", "forward", "output"], "meta l4proto tcp ct state invalid drop")
            self.set(name, **{"../netfilter/nf_conntrack_tcp_loose": 0})
        if kind == "forgetful":
            self.set("router", **{"../netfilter/nf_conntrack_tcp_timeout_established": int(IDLE_S - 1)})
        for node in self.nodes.values():
            if kind == "shipped":
                node.write()
                self.load_firewall(node)
            elif kind == "NAT on the balancers":
                self.nft(node.name, "nat", ["postrouting"], f"tcp dport {SERVER_PORT} masquerade random")

    # --- the connections ---

    def open_link(self, is_mirrored):
        s = self.situation
        port = (PORT if s.families.endswith("4") else PORT_TO_IPV6) + (0 if is_mirrored else PLAIN)
        return self.open(port, ipv6=s.families.startswith("6"), client=self.client_name,
                         mss=700 * (s.options == "small MSS"), buffer=2920 * (s.buffers == "tiny client"))

    def bottleneck(self):
        """Returns the machine and the interface through which packets reach the receiver."""
        if self.situation.flow == "download":
            return ("gateway", "eth1") if self.client_name == "remote" else ("switch", "client")
        if self.situation.server == "routed":
            return "router", "inner"
        return ("switch", "server" + "-b" * self.two_armed)

    @contextlib.contextmanager
    def traffic(self, links):
        """Runs the situation's flow on each link. Yields the streams by link; their speed is unlimited afterwards."""
        s, streams, readers = self.situation, {link: [] for link in links}, []
        rate = s.mbit * 125_000 // (10 if s.buffers == "tiny client" else 1)
        name, interface = self.bottleneck()
        shapes = s.limit == "link" and s.flow != "none" and links
        if shapes:
            self.tc(name, f"qdisc add dev {interface} root tbf rate {s.mbit * len(links)}mbit burst 32k latency 50ms")
        for link in links:
            for direction in {"none": [], "both": ["upload", "download"]}.get(s.flow, [s.flow]):
                stream = getattr(link, direction)(rate=rate if s.limit == "sender" else None, reading=False)
                if s.limit == "receiver":
                    stream.sink = SlowReader(stream.sink, rate)
                    readers.append(stream.sink)
                stream.reading.set()
                streams[link].append(stream)
        yield streams
        for stream in sum(streams.values(), []):
            stream.size = 0
        for reader in readers:
            reader.rate = None
        if shapes:
            self.tc(name, f"qdisc del dev {interface} root")

    # --- events ---

    def apply(self, event, owner, standby):
        """Applies an event that leaves the VIPs where they are."""
        if event == "idle":
            time.sleep(IDLE_S)
        elif event == "reload":
            owner.ask("reload")
        elif event.startswith("upgrade"):
            (owner if "owner" in event else standby).upgrade()
        elif event.endswith("qdisc"):
            name = (owner if "owner" in event else standby).name
            if "clsact" in self.run(name, "tc", "qdisc", "show", "dev", "eth0"):
                self.tc(name, "qdisc del dev eth0 clsact")
        elif event == "add an earlier filter":
            for name in self.names:
                self.add_filter(name, 100)
        elif event == "lower the standby's MTU":
            self.ip(standby.name, "link set eth0 mtu 1450")
        elif event == "remove the standby's route":
            self.ip(standby.name, *[f"route replace unreachable {to}" for to in SERVER_NETWORKS])
        else:
            self.route_via = ("10.40.0.2", "2001:db8:40::2")
            for name in self.names:
                self.route_to_server(name)
                if event == "replace the interface":
                    self.ip(name, "link del eth2")
                    self.add_spare_link(name)
                    self.route_to_server(name)

    def fail_over(self, event, owner, standby):
        """Applies one of FAILOVERS, and returns when a node holds the VIPs again."""
        if event == "move":
            return self.give_to(standby)
        pid = owner.current_pid()
        if event == "power failure" and owner.name not in self.hosts:
            self.fail_power(owner)
        else:
            os.kill(pid, signal.SIGTERM if event == "stop" else signal.SIGKILL)
        wait_until(lambda: not is_running(pid), 30, f"the end of {owner.name}")
        owner.kill_all()  # an upgrade leaves old processes
        if event == "quick restart":
            owner.start()
            return self.wait_together()
        wait_until(lambda: standby.holds(VIP) and standby.holds(VIP6), 30, f"the VIPs on {standby.name}")

    def recover(self, node):
        """Makes both nodes run, and returns the owner and the standby."""
        if not node.running() and not node.answers():
            self.set_cables(node, "up")
            node.start()
        self.wait_together()
        return (owner := self.owner()), self.others_than(owner)[0]
