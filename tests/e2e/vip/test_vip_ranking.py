"""The VIP leaves an owner that serves no visitor, and moves only to a node that is fitter.

Each balancer has its application on 127.0.0.1, and the visitors are behind the gateway.
"""

import contextlib
import resource
import signal
import socket
import socketserver
import subprocess
import threading
import time
from pathlib import Path
from unittest import mock

import pytest

from harness import release
from harness.lab import Machine, assert_within, inside, ip_batch, wait_until
from harness.labs.network_lab import await_problem, nft, problems
from harness.peers.threaded_server import ThreadedServer
from harness.town import GATEWAY, VIP, VIP6, cpu_seconds
from harness.wire import client_hello

GATEWAY6 = "2001:db8:10::1"
FIXED_GATEWAY = f'gateway = "{GATEWAY}";'
QUIET_S = 9  # longer than any of these faults takes to move a VIP


class RankingHandler(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(65536):
            self.request.sendall(self.server.name.encode())


def firewall(machine, hooks, rules="meta nfproto ipv4 drop"):
    chains = "".join(f'chain {hook} {{ type filter hook {hook} priority 0; {hook[0]}if "lo" accept; {rules}; }};'
                     for hook in hooks)
    nft(machine, f"table inet fault {{ {chains} }}")


class Site:
    def __init__(self, town, stack, vip):
        self.town, self.stack, self.vip, self.router = town, stack, vip, town.machine("gateway")
        self.visitor = Machine()
        stack.callback(self.visitor.end)
        with inside(self.router):
            ip_batch(f"link add wan type veth peer name eth0 netns {self.visitor.holder.pid}", "link set wan up",
                     "address add 198.51.100.1/24 dev wan", "address add 2001:db8:99::1/64 dev wan nodad")
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            Path("/proc/sys/net/ipv6/conf/all/forwarding").write_text("1")
        with inside(self.visitor):
            ip_batch("link set eth0 up", "address add 198.51.100.2/24 dev eth0", "route add default via 198.51.100.1",
                     "address add 2001:db8:99::2/64 dev eth0 nodad", "route add ::/0 via 2001:db8:99::1")
        for node in town.nodes.values():
            self.ip(node, f"route add ::/0 via {GATEWAY6}")
            stack.enter_context(ThreadedServer(("127.0.0.1", 9000), RankingHandler, machine=self.machine(node),
                                               name=node.name))

    def start(self):
        self.owner, self.standby, *_ = self.town.start()
        wait_until(lambda: self.visit() == self.owner.name, 30, "the preferred node to serve")
        wait_until(lambda: all(node.cluster()["quorum"]["in_sync"] for node in self.town.running()), what="quorum")
        time.sleep(1)
        self.since = time.time()
        return self

    def machine(self, node):
        return self.town.machine(node.name)

    def ip(self, node, *commands):
        with inside(self.machine(node)):
            ip_batch(*commands)

    def lose_address(self, node):
        """A DHCP client's default route names the address as its source, and goes with it."""
        self.ip(node, "route del default", f"address del {node.address}/24 dev eth0")

    def lose_router(self, node, fault):
        if fault == "route":
            self.ip(node, "route del ::/0" if self.vip == VIP6 else "route del default")
        else:
            self.town.weather.split([node.name], ["gateway"])

    def ignore_pings(self):
        firewall(self.router, ["input"], "icmp type echo-request drop; icmpv6 type echo-request drop")

    def stop_application(self, node):
        nft(self.machine(node), "table ip application { chain input { type filter hook input priority -5; "
                                "tcp dport 9000 reject with tcp reset; }; }")

    def connect(self):
        with inside(self.visitor):
            return socket.create_connection((self.vip, 443), 0.25)

    def visit(self):
        """Returns the name of the node that served, or None."""
        with contextlib.suppress(OSError), self.connect() as s:
            s.sendall(client_hello("aegisagent.ai"))
            return s.recv(5).decode() or None

    def check_served_by(self, node, seconds):
        began = time.monotonic()
        wait_until(lambda: self.visit() == node.name, 30, f"{node.name} to serve")
        assert_within(time.monotonic() - began, seconds, "failover in s")
        self.since = time.time() + 0.1

    def check_stays(self, owner, seconds=QUIET_S, has_visitors=False):
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            time.sleep(0.1 if has_visitors else left)
            has_visitors and self.visit()
        assert not [line for node in self.town.others_than(owner) for at, line in node.lines("is taken")
                    if at > self.since]
        assert self.town.owners(self.vip) == [owner.name]

    @contextlib.contextmanager
    def swapping(self, *nodes):
        """The daemons run for 0.1 s in every 1.4 s."""
        def run():
            while not is_over.is_set():
                for number, seconds in ((signal.SIGSTOP, 1.3), (signal.SIGCONT, 0.1)):
                    for node in nodes:
                        node.send(number)
                    is_over.wait(seconds)
        is_over, thread = threading.Event(), threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    @contextlib.contextmanager
    def descriptor_limit(self, node, limit):
        before = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (limit, before[1]))
        try:
            yield
        finally:
            resource.prlimit(node.pid, resource.RLIMIT_NOFILE, before)


@pytest.fixture
def routed(towns):
    """lb-01 is preferred, so it would take the VIP back as soon as it counted as fit."""
    def make(balancers=2, vip=VIP, others=(), preempt_delay="0s", **changes):
        vips = "vips = ( %s );" % ", ".join(
            f'{{ address = "{address}/{64 if ":" in address else 24}"; interface = "eth0"; prefer = "lb-01"; '
            f'preempt_delay = "{preempt_delay}"; }}' for address in (vip, *others))
        town = towns.make(balancers, profile="default", proxy="off", vips=vips, servers='"127.0.0.1:9000"')
        for node in town.nodes.values():
            node.changes.update(health='type = "tcp"; interval = "1s";', **changes)
        return Site(town, stack, vip)
    with contextlib.ExitStack() as stack:
        yield make


def decided_by(node):
    return node.cluster()["vips"][0]["decided_by"]


# --- the owner has a fault ---

@pytest.mark.parametrize("answers_pings, setting", [(True, ""), (False, ""), (True, FIXED_GATEWAY)])
def test_an_owner_that_loses_its_address_is_replaced(routed, answers_pings, setting):
    s = routed(cluster_more=setting)
    answers_pings or s.ignore_pings()
    s.start()
    s.lose_address(s.owner)
    s.check_served_by(s.standby, 5)
    await_problem(s.owner, "node_unfit", "^lb-01: ", "default route")
    s.check_stays(s.standby, 5)
    s.ip(s.owner, "address add 10.10.10.10/24 dev eth0", f"route replace default via {GATEWAY}")
    wait_until(lambda: s.visit() == "lb-01", 20, "the preferred node to serve again")


def test_an_owner_that_loses_its_address_and_keeps_its_route_is_replaced(routed):
    """The kernel keeps a static default route while the interface has the VIP."""
    s = routed().start()
    s.ip(s.owner, "address del 10.10.10.10/24 dev eth0")
    s.check_served_by(s.standby, 5)
    s.check_stays(s.standby, 3, has_visitors=True)


@pytest.mark.parametrize("hooks", [["input"], ["output"], ["input", "output"]])
def test_an_owner_whose_firewall_drops_all_ip_is_replaced(routed, hooks):
    s = routed(others=["10.10.10.101"] * (len(hooks) - 1)).start()
    firewall(s.machine(s.owner), hooks)
    s.check_served_by(s.standby, 5)
    await_problem(s.owner, "node_unfit", "^lb-01: ", "firewall")
    assert not problems(s.owner, "cluster_port_blocked")
    await_problem(s.standby, "cluster_port_blocked", "^lb-01: ", "cannot serve")
    assert "7946" not in str(problems(s.standby))
    s.check_stays(s.standby, 5, has_visitors=True)


def test_a_lost_first_ping_does_not_hide_a_firewall(routed):
    s = routed()
    s.ignore_pings()
    s.start().check_stays(s.owner, 1)
    nft(s.router, "delete table inet fault")
    s.check_stays(s.owner, 5)
    firewall(s.machine(s.owner), ["input"])
    s.check_served_by(s.standby, 5)


def test_a_node_without_ip_returns_the_vip_to_a_peer_that_has_restarted(routed):
    s = routed().start()
    firewall(s.machine(s.standby), ["input", "output"])
    s.check_stays(s.owner, 4, has_visitors=True)
    s.owner.kill()
    s.town.wait_owner(but="lb-01")
    s.owner.start()
    s.check_served_by(s.owner, 20)  # it has not seen its peer, and so waits for alone_delay
    s.check_stays(s.owner, 4, has_visitors=True)


def test_a_node_without_pings_still_replaces_a_dead_owner(routed):
    s = routed().start()
    firewall(s.machine(s.standby), ["input"], "ip protocol icmp drop; udp dport 7946 drop; tcp dport 7946 drop")
    s.check_stays(s.owner, 5)
    s.town.weather.pull("lb-01")
    s.check_served_by(s.standby, 5)


@pytest.mark.parametrize("balancers, vip, fault", [
    (2, VIP, "route"), pytest.param(2, VIP, "link", marks=pytest.mark.long), (3, VIP, "link"), (2, VIP6, "route"),
    (2, VIP6, "link")])
def test_an_owner_that_loses_its_way_to_the_router_is_replaced(routed, balancers, vip, fault):
    s = routed(balancers, vip).start()
    s.lose_router(s.owner, fault)
    began = time.monotonic()
    successor = s.town.nodes[wait_until(lambda: (name := s.visit()) != "lb-01" and name, 30, "service")]
    assert_within(time.monotonic() - began, 8, "failover in s")
    await_problem(successor, "node_unfit", "^lb-01: ")
    assert s.owner.lines("is preferred for .*, because .* (has no default route|gets no response from its gateway)")
    if balancers == 2:
        assert decided_by(s.owner) == decided_by(successor) == "reachable"
        assert "ranking: lb-01 " in successor.ask("show cluster")
    s.since = time.time()
    s.check_stays(successor, 4)


@pytest.mark.parametrize("fault, preempt_delay", [("link", "5s"), ("route", "0s")])
def test_a_preferred_node_that_restarts_without_its_router_leaves_the_vip_alone(routed, fault, preempt_delay):
    s = routed(preempt_delay=preempt_delay).start()
    s.lose_router(s.owner, fault)
    s.check_served_by(s.standby, 8)
    s.owner.end()
    s.owner.start()
    s.check_stays(s.standby)
    await_problem(s.owner, "node_unfit", "^lb-01: ", "default route|gateway")


@pytest.mark.parametrize("change", [
    ["route del ::/0"], ["route del default", f"route add 198.51.100.0/24 via {GATEWAY}"],
    ["route add blackhole 192.0.0.0/24"]], ids=["no IPv6 route", "no default route", "a blackhole route"])
def test_an_owner_without_servers_is_replaced_by_a_standby_with(routed, change):
    s = routed(others=[VIP6]).start()
    s.ip(s.standby, *change)
    time.sleep(5)
    s.stop_application(s.owner)
    s.check_served_by(s.standby, 10)
    s.check_stays(s.standby, 4)


@pytest.mark.parametrize("released", ["lb-01", "lb-02"])
def test_the_latest_release_agrees_that_servers_rank_above_the_route(routed, released):
    s = routed()
    node = s.town.nodes[released]
    node.start = mock.patch("harness.town.AEGISLB", str(release.built_tree() / "aegislb"))(node.start)
    s.start().lose_router(s.owner, "route")
    s.check_served_by(s.standby, 8)
    s.stop_application(s.standby)
    s.town.wait_owner(seconds=30, but=s.standby.name)
    s.since = time.time() + 0.1
    s.check_stays(s.owner, 4)


@pytest.mark.parametrize("setting", ["", FIXED_GATEWAY], ids=["default", "cluster.gateway"])
def test_the_vip_can_be_moved_to_a_node_whose_route_comes_with_it(routed, setting):
    s = routed(cluster_more=setting)
    s.lose_router(s.town.nodes["lb-02"], "route")
    s.start().check_stays(s.owner, 5)
    assert bool(problems(s.standby, "node_unfit")) == (not setting)
    s.owner.move(VIP, "lb-02")
    s.ip(s.standby, f"route add default via {GATEWAY}")
    s.since = time.time()
    s.check_stays(s.standby, 5)


@pytest.mark.exclusive
@pytest.mark.parametrize("balancers", [2, pytest.param(3, marks=pytest.mark.long)])
def test_an_owner_that_keeps_stalling_is_replaced(routed, balancers):
    """Only the CPU time within a pause may excuse it as work, not what the control thread has used before."""
    s = routed(balancers).start()
    while cpu_seconds(f"{s.owner.pid}/task/{s.owner.pid}") < 0.5:
        s.owner.ask("show stat")
    began = time.monotonic()
    with s.swapping(s.owner):
        successor = s.town.nodes[wait_until(lambda: (name := s.visit()) != "lb-01" and name, 30, "service")]
        assert_within(time.monotonic() - began, 10, "failover in s")
    await_problem(successor, "node_unfit", "^lb-01: ", "stall")
    s.since = time.time()
    s.check_stays(successor, 4)


def test_an_owner_without_descriptors_is_replaced(routed):
    s = routed().start()
    with s.connect(), s.descriptor_limit(s.owner, 8):
        s.check_served_by(s.standby, 15)
        await_problem(s.standby, "node_unfit", "^lb-01: ", "descriptor")
        assert "cannot be moved to lb-01: lb-01 can open no" in s.standby.ask(f"move vip {VIP} to lb-01")
        s.check_stays(s.standby, 3)
    wait_until(lambda: s.visit() == "lb-01", 20, "the preferred node to serve again")


# --- nothing moves ---

def test_client_load_that_uses_all_descriptors_moves_nothing(routed):
    s = routed().start()
    with s.descriptor_limit(s.owner, 150), contextlib.ExitStack() as clients:
        for _ in range(120):
            clients.enter_context(s.connect()).sendall(client_hello("aegisagent.ai"))
        s.owner.wait_line("accepting")
        s.check_stays(s.owner, 13)


@pytest.mark.parametrize("fault", ["router", "pings", "routes", "addresses", "firewalls", "descriptors", "stalls"])
def test_a_fault_of_all_nodes_moves_nothing(routed, fault):
    s = routed().start()
    with contextlib.ExitStack() as stack:
        if fault == "router":
            s.town.weather.split(["lb-01", "lb-02"], ["gateway"])
            stack.callback(s.town.weather.heal)
        elif fault == "pings":
            s.ignore_pings()
        elif fault == "stalls":
            stack.enter_context(s.swapping(s.owner, s.standby))
        for node in (s.owner, s.standby):
            if fault == "routes":
                s.ip(node, "route del default")
            elif fault == "addresses":
                s.lose_address(node)
            elif fault == "firewalls":
                firewall(s.machine(node), ["input"])
            elif fault == "descriptors":
                stack.enter_context(s.descriptor_limit(node, 8))
        s.check_stays(s.owner, QUIET_S + 2)
    s.check_stays(s.owner, 4)
    if fault == "stalls":
        s.check_stays(s.owner, 5)
        assert not problems(s.standby, "node_unfit")


def test_a_standby_that_restarts_while_the_router_is_down_is_not_fitter(routed):
    s = routed().start()
    s.town.weather.split(["lb-01", "lb-02"], ["gateway"])
    s.standby.end()
    s.standby.start()
    s.check_stays(s.owner)
    assert not problems(s.owner, "node_unfit")


@pytest.mark.parametrize("trait", ["no pings", "few pings", "owner blocks pings", "no gateway"])
def test_an_idle_site_stays_on_a_network_with(routed, trait):
    s = routed()
    if trait == "no pings":
        s.ignore_pings()
    elif trait == "few pings":
        firewall(s.router, ["input"], "icmp type echo-request limit rate over 1/second drop")
    elif trait == "owner blocks pings":
        firewall(s.machine(s.town.nodes["lb-01"]), ["input"], "ip protocol icmp drop")
    else:
        for node in s.town.nodes.values():
            s.ip(node, "route del default", f"route add 198.51.100.0/24 via {GATEWAY}")
    s.start().check_stays(s.owner, 12)
    assert not problems(s.owner, "node_unfit") + problems(s.standby, "node_unfit")
    assert decided_by(s.owner) == "preference"


@pytest.mark.parametrize("change", ["no ICMP", "blackhole", "tunnel to the LAN", "tunnel as default"])
def test_an_idle_owner_stays_after_a_change_that_visitors_do_not_notice(routed, change):
    s = routed().start()
    tunnel = "link add tun0 type veth peer name far0", "link set far0 up", "link set tun0 arp off up"
    if change == "no ICMP":
        firewall(s.machine(s.owner), ["output"], "ip protocol icmp drop")
    elif change == "blackhole":
        s.ip(s.owner, "route add blackhole 192.0.0.0/24")
    elif change == "tunnel to the LAN":  # as with Tailscale's --accept-routes; it takes the cluster traffic too
        s.ip(s.owner, *tunnel, "route add 10.10.10.0/24 dev tun0 table 52", "rule add priority 5270 lookup 52")
    else:
        s.ip(s.owner, *tunnel, f"route add 198.51.100.0/24 via {GATEWAY}", "route replace default dev tun0")
    s.check_stays(s.owner)
    assert s.visit() == "lb-01" and not problems(s.owner, "node_unfit")


def test_a_connected_pair_sends_no_more_pings_in_its_first_minute(routed):
    s = routed().start()
    time.sleep(2)
    firewall(s.router, ["input"], "icmp type echo-request counter limit rate over 20/minute drop")
    s.check_stays(s.owner)
    with inside(s.router):
        assert "counter packets 0 " in subprocess.check_output(["nft", "list", "ruleset"], text=True)


def test_a_blocked_cluster_port_is_not_blamed_on_a_route_that_no_node_has(routed):
    s = routed(cluster_more=FIXED_GATEWAY)
    for node in s.town.nodes.values():
        s.lose_router(node, "route")
        s.ip(node, f"route add 198.51.100.0/24 via {GATEWAY}")
    firewall(s.machine(s.start().owner), ["input"], "udp dport 7946 drop; tcp dport 7946 drop")
    s.check_stays(s.owner, 5)
    await_problem(s.owner, "cluster_port_blocked", "port 7946")


@pytest.mark.parametrize("answers_pings", [True, False])
def test_a_blocked_cluster_port_and_a_scan_move_nothing(routed, answers_pings):
    s = routed()
    answers_pings or s.ignore_pings()
    s.start()
    firewall(s.machine(s.owner), ["input"], "udp dport 7946 drop; tcp dport != 443 drop")
    for port in range(1000, 1030):
        with inside(s.visitor), contextlib.suppress(OSError):
            socket.create_connection((VIP, port), 0.25)
    s.check_stays(s.owner, 2)
    await_problem(s.standby, "cluster_port_blocked", "port 7946")


def test_a_survivor_whose_gateway_starts_to_ignore_pings_lists_no_fault_of_its_own(routed):
    s = routed().start()
    s.standby.end()
    s.ignore_pings()
    s.check_stays(s.owner, 5)
    assert not problems(s.owner, "node_unfit")
