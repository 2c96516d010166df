"""A brief gap or a blocked cluster port moves no VIP, and no stray ARP reply prevents a failover."""

import contextlib
import signal
import socket
import struct
import threading
import time
from unittest import mock

import pytest

from harness import release
from harness.lab import SLOW, assert_within, inside, ip, wait_until
from harness.labs.network_lab import await_problem, nft, problems
from harness.processes import runs_program
from harness.town import GATEWAY, VIP, VIP6
from harness.wire import client_hello

SERVER = ("10.10.10.50", 9000)
FAMILIES = pytest.mark.parametrize("vip", [VIP, VIP6])


class Cluster:
    """Balancers with the default profile, and one session through their VIP.

    The owner is not the preferred node, so a new election would move the VIP.
    """

    def __init__(self, town, stack, vip):
        self.town, self.vip = town, vip
        self.standby, self.owner, *_ = town.start()
        listener = stack.enter_context(socket.create_server(SERVER))
        listener.settimeout(10 * SLOW)
        wait_until(lambda: all(node.cluster()["quorum"]["in_sync"] for node in town.running()), what="quorum")
        for node in (self.standby, self.owner):
            node.move(vip, node.name)
        town.wait_owner(vip, but=self.standby.name)
        self.client = stack.enter_context(socket.create_connection((vip, 443), 20 * SLOW))
        self.client.sendall(client_hello("aegisagent.ai"))
        while not (server := stack.enter_context(listener.accept()[0])).recv(65536):
            pass  # a health check
        self.server, self.since = server, time.time()

    def takeovers(self):
        return [line for node in self.town.others_than(self.owner) for at, line in node.lines("is taken")
                if at > self.since]

    def check_session(self):
        self.server.sendall(b"x")
        assert self.client.recv(1) == b"x"
        assert self.takeovers() == []

    def check_unmoved(self):
        self.town.wait_together()
        assert self.town.wait_owner(self.vip) is self.owner
        self.check_session()

    def cut(self, node):
        self.town.weather.cut((node.name, "*"), ("*", node.name))

    def failover_seconds(self, fault):
        fault()
        start = time.time()
        return self.standby.wait_line("is taken over", after=start - 0.05) - start

    def block_port(self, node):
        nft(self.town.machine(node.name), "table inet blocked { chain input { type filter hook input priority 0; "
                                          "udp dport 7946 drop; tcp dport 7946 drop; }; }")


@pytest.fixture
def cluster(towns):
    def make(balancers=2, vip=VIP, prepare=lambda town: None, **changes):
        vips = f'vips = ( {{ address = "{vip}/{64 if ":" in vip else 24}"; interface = "eth0"; prefer = "lb-01"; }} );'
        town = towns.make(balancers, profile="default", proxy="off", vips=vips, servers='"%s:%d"' % SERVER)
        for node in town.nodes.values():
            node.changes.update(changes, cluster_more=f'gateway = "{GATEWAY}";')
        prepare(town)
        return Cluster(town, stack, vip)
    with contextlib.ExitStack() as stack:
        yield make


@contextlib.contextmanager
def stopped(node):
    node.send(signal.SIGSTOP)
    try:
        yield
    finally:
        node.send(signal.SIGCONT)


# --- brief gaps ---

@pytest.mark.parametrize("has_arp", [True, False])
def test_a_standby_waits_for_its_peer_after_a_gap_on_its_port(cluster, has_arp):
    c = cluster()
    if not has_arp:  # as with a provider's floating IP
        nft(c.town.machine("switch"), "table bridge cloud { chain f { type filter hook forward priority 0; "
                                      "arp saddr ip 0.0.0.0 drop; }; }")
    for seconds in (0.7, 0.75, 0.8, 0.85, 0.9) * 2:
        c.cut(c.standby)
        time.sleep(seconds)
        c.town.weather.heal()
        c.check_unmoved()


@pytest.mark.exclusive
@pytest.mark.parametrize("balancers, vip, rounds", [
    pytest.param(2, VIP, 2, marks=pytest.mark.long), (3, VIP, 1), (2, VIP6, 1)])
def test_a_brief_loss_of_carrier_on_the_owner_moves_no_vip(cluster, balancers, vip, rounds):
    c = cluster(balancers, vip)
    for seconds in (0.05, 0.1, 0.2, 0.3) * rounds:
        c.town.weather.pull(c.owner.name)
        time.sleep(seconds)
        c.town.weather.heal()
        time.sleep(1.2)  # the kernel reports a change of carrier at most once a second
        c.check_unmoved()


@pytest.mark.parametrize("gap, balancers", [
    ("silent switch", 2), ("silent switch", 3), ("rebooted switch", 3), ("paused host", 2),
    pytest.param("rebooted switch", 2, marks=pytest.mark.long), pytest.param("paused host", 3, marks=pytest.mark.long)])
def test_the_last_owner_continues_after_a_gap_for_all(cluster, balancers, gap):
    c = cluster(balancers)
    with contextlib.ExitStack() as stack:
        stack.callback(c.town.weather.heal)
        if gap != "paused host":
            c.town.weather.cut(("*", "*"))
        for node in c.town.running():
            if gap == "rebooted switch":
                c.town.weather.pull(node.name)
            elif gap == "paused host":
                stack.enter_context(stopped(node))
        time.sleep(1.5 if gap == "silent switch" else 3)
    c.check_unmoved()
    assert c.owner.cluster()["vips"][0]["pinned"], "the preferred node would take the VIP back"
    assert not problems(c.owner, "owner_paused")


@pytest.mark.exclusive
@pytest.mark.parametrize("balancers, vip", [(2, VIP), (3, VIP6)])
def test_a_daemon_that_stands_still_for_a_second_keeps_its_sessions(cluster, balancers, vip):
    c = cluster(balancers, vip)
    for _ in range(2):
        with stopped(c.owner):
            time.sleep(1)
        c.check_unmoved()
    assert c.standby.lines("lb-02 .* is dead")
    assert not [line for at, line in c.standby.lines("is owned by nobody") if at > c.since]
    assert not problems(c.owner, "owner_paused")


# --- a blocked cluster port ---

@pytest.mark.parametrize("vip, blocked_on", [(VIP, "owner"), (VIP6, "standby")])
def test_a_pair_with_a_blocked_port_has_one_holder_and_still_fails_over(cluster, vip, blocked_on):
    c = cluster(vip=vip)
    c.block_port(getattr(c, blocked_on))
    await_problem(c.standby, "cluster_port_blocked", "^lb-02: ", "port 7946")
    await_problem(c.owner, "cluster_port_blocked", "^lb-01: ", "port 7946")
    assert c.standby.owner() == "lb-02" and not problems(c.standby, "vip_unowned")
    c.check_session()
    with stopped(c.owner):
        assert c.town.wait_owner(vip, but="lb-02") is c.standby
        c.town.drop_address("lb-02", vip)
    wait_until(lambda: c.owner.owner() == "lb-01", what="the former owner to find the new one")
    assert c.town.wait_owner(vip) is c.standby
    nft(c.town.machine(getattr(c, blocked_on).name), "delete table inet blocked")
    wait_until(lambda: not any(problems(node, "cluster_port_blocked") for node in c.town.running()), what="its end")


@pytest.mark.parametrize("released", ["lb-01", "lb-02"], ids=["standby", "owner"])
def test_mac_addresses_are_exchanged_with_the_latest_release(cluster, released):
    """Only the announced MAC address tells the peer from any other host."""
    program = release.built_tree() / "aegislb"

    def use_release(town):
        node = town.nodes[released]
        node.start = mock.patch("harness.town.AEGISLB", str(program))(node.start)
    c = cluster(prepare=use_release)
    assert [node.name for node in c.town.running() if runs_program(node, program)] == [released]
    c.block_port(c.owner)
    await_problem(c.standby, "cluster_port_blocked", "^lb-02: ", "port 7946")
    await_problem(c.owner, "cluster_port_blocked", "^lb-01: ", "port 7946")
    c.check_session()


def test_a_standby_that_restarts_behind_a_blocked_port_names_the_port(cluster):
    """It has not learned its peer's MAC address, so the owner looks like any other host."""
    c = cluster()
    c.block_port(c.standby)
    c.standby.kill()
    c.standby.start()
    assert "remove the address" not in await_problem(c.standby, "vip_conflict", "another balancer", "port 7946")
    c.check_session()


def test_a_split_brain_ends_when_only_arp_works_again(cluster):
    c = cluster()
    c.town.weather.split(["lb-01"], ["lb-02"])
    wait_until(lambda: len(c.town.owners()) == 2, what="two holders")
    c.block_port(c.owner)
    c.town.weather.heal()
    holder = c.town.wait_owner()
    other, = c.town.others_than(holder)
    wait_until(lambda: other.owner() == holder.name, what="the other node to wait")
    assert c.town.owners() == [holder.name]


def test_an_owner_that_loses_its_peer_and_all_servers_yields(cluster):
    """That happens when the internal network of a balancer with two interfaces fails."""
    c = cluster(health='type = "tcp"; interval = "500ms"; timeout = "500ms";')
    nft(c.town.machine("lb-02"), "table ip internal { chain input { type filter hook input priority 0; "
                                 "ip daddr 10.10.10.11 drop; }; }")
    assert c.town.wait_owner(but="lb-02") is c.standby
    wait_until(lambda: c.owner.owner() == "lb-01", what="the former owner to wait")


# --- failover still works ---

@FAMILIES
@pytest.mark.parametrize("address", ["leased", "permanent"])
def test_a_hung_daemon_is_replaced(cluster, vip, address):
    c = cluster(vip=vip)
    with stopped(c.owner):
        def fault():
            if address == "permanent":
                with inside(c.town.machine("lb-02")):
                    ip(f"address replace {vip} dev eth0 valid_lft forever preferred_lft forever")
        assert_within(c.failover_seconds(fault), 3.5, "failover in s")


def test_the_address_of_a_crashed_daemon_delays_nothing(cluster):
    c = cluster()
    assert_within(c.failover_seconds(c.owner.kill), 0.5, "failover in s")


@FAMILIES
def test_another_host_that_answers_delays_nothing(cluster, vip):
    c = cluster(vip=vip)
    with inside(c.town.machine("gateway")):
        ip(f"address add {vip} dev eth0" + " nodad" * (vip == VIP6))
    assert_within(c.failover_seconds(lambda: c.cut(c.owner)), 1.2, "failover in s")


def test_a_network_that_answers_with_the_owners_mac_does_not_prevent_a_failover(cluster):
    """ARP suppression replies from a cache, as in EVPN."""
    c = cluster()
    mac, address = bytes.fromhex(c.town.weather.mac("lb-02").replace(":", "")), socket.inet_aton(VIP)
    with inside(c.town.machine("gateway")):
        cache = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0806))
    cache.settimeout(0.1)
    is_over, replies = threading.Event(), []

    def reply():
        while not is_over.is_set():
            with contextlib.suppress(TimeoutError):
                request, source = cache.recvfrom(100)
                if request[7] == 1 and request[24:28] == address != request[14:18]:
                    replies.append(cache.sendto(request[:6] + struct.pack("!H", 2) + mac + address + request[8:18],
                                                source))
    thread = threading.Thread(target=reply)
    thread.start()
    try:
        assert_within(c.failover_seconds(lambda: c.cut(c.owner)), 3.5, "failover in s")
    finally:
        is_over.set()
        thread.join()
        cache.close()
    assert replies


# --- a paused virtual machine ---

@pytest.mark.parametrize("clock", ["continues", "stops"])
def test_an_owner_that_returns_from_a_pause_names_the_remedies(cluster, clock):
    """A guest whose clock stops notices no timeout. The slow profile has that effect here."""
    c = cluster(prepare=lambda town: clock == "stops" and town.nodes["lb-02"].changes.update(profile="slow"))
    with stopped(c.owner) if clock == "continues" else contextlib.nullcontext():
        c.failover_seconds(lambda: c.cut(c.owner))
        c.town.weather.heal()
    await_problem(c.owner, "owner_paused", VIP, "lb-01", "mirror = true", 'profile = "slow"')
    assert not any("mirror = true" in fault for fault in problems(c.owner)), "a past event is no fault"


def test_a_network_failure_is_not_called_a_pause(cluster):
    c = cluster()
    c.town.weather.split(["lb-01"], ["lb-02"])
    wait_until(lambda: len(c.town.owners()) == 2, what="two holders")
    c.town.wait_state("lb-01", "dead")
    c.town.weather.heal()
    assert c.town.wait_owner() is c.standby
    assert not problems(c.owner, "owner_paused")
