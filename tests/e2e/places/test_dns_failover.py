"""`dns_failover` with real daemons and their real timers. tests/sim/dns has the combinations of faults."""

import resource
import signal
import subprocess
import threading
import time

import pytest

from harness.clock import Clock
from harness.lab import SLOW, assert_within, inside, send_signal, wait_until
from harness.labs.cluster.dns_failover_lab import APEX, NAMES, WILDCARD, Places
from harness.peers.api_mocks import Api, webhook
from harness.peers.cloudflare import Cloudflare

STRANGER = "192.0.2.99"


def block_cluster_port(places, node):
    with inside(places.town.machine(node.name)):
        subprocess.run(["nft", "-f", "-"], text=True, check=True, input="""table inet block { chain input {
            type filter hook input priority 0; meta l4proto { tcp, udp } th dport 7946 drop; }; }""")


def lose_power(places, node):
    places.town.weather.pull(node.name)
    node.kill()


def hang(_, node):
    node.send(signal.SIGSTOP)


@pytest.mark.parametrize("fail", [lose_power, hang])
def test_dead_member_leaves_dns_and_returns(towns, fail):
    places = Places(towns, ttl=120, comment="Büro")
    first, second = places.start()
    began = time.monotonic()
    fail(places, second)
    places.wait_for(first)
    elapsed = places.written("delete")[-1].time - began
    first.wait_event(f"{second.address} was removed from {APEX}: lb-02 does not respond")
    assert f"DNS {APEX}: {first.address} (lb-01); not in DNS: {second.address} (lb-02 does not" in first.ctl()
    assert places.cloudflare.find(APEX)[0]["comment"].endswith(" lb-01; Büro")

    second.kill()
    places.town.weather.heal()
    second.start()
    places.wait_for(first, second)
    assert {record["ttl"] for record in places.cloudflare.records} == {120}
    for node in (first, second):
        wait_until(lambda: node.summary().count("(lb-0") == 2 and "not in DNS" not in node.summary(), 20, "the status")
        node.wait_event(f"{second.address} was added to {WILDCARD}")
        assert not node.problems()
    assert_within(elapsed, 30, "the removal")


def test_restart_that_waits_for_a_connection_changes_nothing(towns):
    places = Places(towns)
    first, second = places.start(graceful_stop="20s")
    before = len(places.cloudflare.changes)
    with second.connect():
        began = time.monotonic()
        second.send(signal.SIGTERM)
        assert second.exit_status(40) == 0
    assert time.monotonic() - began > 19
    second.start()
    reads = len(places.reads())
    wait_until(lambda: len(places.reads()) > reads and "(lb-02)" in second.summary(), 20, "a read")
    assert places.cloudflare.changes[before:] == []


def test_blocked_cluster_port_changes_nothing_until_the_member_dies(towns):
    places = Places(towns)
    first, second = places.start()
    before = len(places.cloudflare.changes)
    block_cluster_port(places, second)
    places.town.wait_state(second.name, "dead")
    time.sleep(20)
    assert places.cloudflare.changes[before:] == []
    began = time.monotonic()
    second.kill()
    places.wait_for(first)
    assert_within(places.written("delete")[-1].time - began, 30, "the removal")


def test_hot_upgrade_keeps_a_drain_and_changes_nothing(towns):
    places = Places(towns)
    first, second = places.start()
    first.ctl("drain", first.name)
    places.wait_for(second, seconds=30)
    before, pids = len(places.cloudflare.changes), [node.pid for node in places.nodes]
    for node in places.nodes:
        node.ctl("upgrade")
        towns.stack.callback(send_signal, node.main_pid(), signal.SIGKILL)
    assert not {node.main_pid() for node in places.nodes} & set(pids)
    expected = f"{second.address} (lb-02); not in DNS: {first.address} (lb-01 is drained)"
    wait_until(lambda: [node.summary() for node in places.nodes] == [expected] * 2, 20, "the new processes' reads")
    assert places.cloudflare.changes[before:] == []
    second.ctl("ready", first.name)
    places.wait_for(first, second)


def test_members_that_cannot_reach_each_other_both_stay(towns):
    places = Places(towns)
    first, second = places.start()
    before = len(places.written("patch"))
    places.town.weather.split([first.name], [second.name])
    wait_until(lambda: len(places.written("patch")) >= before + 4, 60, "two heartbeats of each")
    places.wait_for(first, second)
    assert len(places.written("delete")) <= len(NAMES)  # a loaded machine may be late for the first heartbeat


def test_only_one_of_two_simultaneous_deletions_succeeds(towns):
    """Both nodes' heartbeats are hidden, and their batches wait for each other."""
    places = Places(towns)
    first, second = places.start()
    cloudflare, barrier, statuses = places.cloudflare, threading.Barrier(2), []
    write, respond = cloudflare.write, cloudflare.respond

    def drop_heartbeats(zone, method, path, body):
        return write(zone, method, path, body) if body.get("deletes") or statuses else {}

    def meet(method, target, headers, body, machine=None):
        is_deletion = not statuses and b'"deletes":[{' in (body or b"").replace(b" ", b"")
        if is_deletion:
            barrier.wait(8)
        response = respond(method, target, headers, body, machine)
        statuses.extend([response[0]] * is_deletion)
        return response
    cloudflare.write = drop_heartbeats
    for server, node in zip(cloudflare.servers, places.nodes):
        server.respond = lambda *request, at=places.town.machine(node.name): meet(*request, machine=at)
    places.town.weather.split([first.name], [second.name])
    wait_until(lambda: len(statuses) == 2, 60, "both deletions")
    assert sorted(statuses) == [200, 404]
    places.wait_for(first, second)


def test_drain_takes_a_node_out_but_never_the_last(towns):
    places = Places(towns, proxied=True)
    first, second = places.start()
    assert "No such node" in first.ask("set node lb-03 state drain")
    first.ctl("drain", second.name)
    places.wait_for(first, seconds=30)
    second.end()
    second.start()
    first.ctl("drain", first.name)
    wait_until(lambda: len(second.problems("node_drained")) == 2, 20, "the notices")
    expected = f"{first.address} (lb-01 is drained); not in DNS: {second.address} (lb-02 is drained)"
    wait_until(lambda: second.summary() == expected, 20, "the status")
    second.ctl("ready", second.name)
    places.wait_for(second)
    assert all(record["proxied"] for record in places.cloudflare.records)


def test_node_without_descriptors_leaves_dns(towns):
    places = Places(towns)
    first, second = places.start()
    limits = resource.prlimit(second.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(second.pid, resource.RLIMIT_NOFILE, (8, limits[1]))
    places.wait_for(first, seconds=30)
    resource.prlimit(second.pid, resource.RLIMIT_NOFILE, limits)
    first.wait_event(f"{second.address} was removed from {APEX}: lb-02 cannot accept connections there")


def test_node_enters_dns_only_with_its_certificate_and_a_listener(towns):
    places = Places(towns, records=False)
    first, second = places.nodes
    for file in (second.folder / "certs").iterdir():
        file.unlink()
    towns.authority.openssl(f"req -x509 -nodes -subj /CN=a.test -addext subjectAltName=DNS:a.test -keyout "
                            f"{second.folder}/certs/a.key -out {second.folder}/certs/a.pem {towns.authority.KEY}")
    first.start(public=[first.address, "2001:db8::11"], bind="0.0.0.0:443")
    places.wait_for(first)
    second.start()
    wait_until(lambda: "lb-02 is waiting for a certificate" in first.summary(), 20, "the reason")
    time.sleep(17)
    assert len(places.written("add")) == len(NAMES)
    second.install_certificate()
    first.reload(bind="[::]:443", public=["2001:db8::11"])
    places.wait_for("2001:db8::11", second)
    assert {record["ttl"] for record in places.cloudflare.records} == {60}


def test_forgotten_member_goes_although_its_address_responds(towns):
    places = Places(towns)
    first, second = places.start()
    second.kill()
    block_cluster_port(places, second)
    second.start(names=())
    places.town.wait_state(second.name, "dead", first.name)
    first.ctl("forget", second.name)
    places.wait_for(first)
    first.wait_event(f"{second.address} was removed from {APEX}: lb-02 is no longer a member")


def test_clone_with_the_same_public_address_is_reported(towns):
    places = Places(towns)
    first, second = places.town.start(public=[places.nodes[0].address])
    assert first.address in wait_until(lambda: first.problems().get(("dns_failover_failed", second.name)), 20)


# --- one node, whose time can be skipped ---

class Alone:
    def __init__(self, towns, tmp_path, **fields):
        self.places, self.clock = Places(towns, count=1, **fields), Clock(tmp_path)
        self.node, self.cloudflare = self.places.nodes[0], self.places.cloudflare

    def start(self, **changes):
        return self.node.start(prefix=self.clock.prefix(), **changes)

    def pass_time(self, condition, what, step=15):
        """Skips time, but only between the passes, because a running job would time out."""
        for _ in range(10 * int(SLOW) + 10):
            time.sleep(1.2)
            wait_until(lambda: not self.node.runs_job(), 20, "the end of the pass")
            if condition():
                return
            self.clock.skip(step)
        raise AssertionError(f"waited in vain for {what}")


@pytest.fixture
def alone(towns, tmp_path):
    return Alone(towns, tmp_path)


def test_new_address_and_hand_edits_never_leave_a_name_empty(alone):
    def wait_for(address):
        alone.pass_time(lambda: all(alone.cloudflare.addresses(name) == {address} for name in NAMES), address)
    node, cloudflare = alone.start(), alone.cloudflare
    wait_until(lambda: alone.places.is_marked_by(node), 20, "the marks")
    node.reload(public=["203.0.113.7"])
    wait_for("203.0.113.7")
    cloudflare.edit(cloudflare.find(APEX)[0], content=STRANGER)
    cloudflare.delete(cloudflare.find(WILDCARD)[0])
    wait_for("203.0.113.7")
    assert not cloudflare.gaps
    node.wait_event(f"203.0.113.7 was removed from {WILDCARD} by another member or by hand: lb-01 can serve")

    node.reload(names=[WILDCARD])
    cloudflare.edit(cloudflare.find(APEX)[0], content=STRANGER)
    reads = len(alone.places.reads())
    alone.pass_time(lambda: len(alone.places.reads()) > reads + 1, "two reads", step=40)
    assert cloudflare.addresses(APEX) == {STRANGER}


def test_foreign_address_and_long_ttl_get_notices(towns, tmp_path):
    alone = Alone(towns, tmp_path, ttl=600)
    foreign = dict(alone.cloudflare.add_address(APEX, STRANGER, ttl=600))
    node = alone.start()
    wait_until(lambda: alone.places.is_marked_by(node), 20, "the marks")
    reads = len(alone.places.reads())
    alone.pass_time(lambda: len(alone.places.reads()) > reads, "another read", step=40)
    assert alone.cloudflare.find(APEX, STRANGER) == [foreign]
    assert set(node.problems()) == {("dns_foreign_address", APEX), ("dns_long_ttl", APEX), ("dns_long_ttl", WILDCARD)}
    assert STRANGER in node.problems()["dns_foreign_address", APEX]
    assert f"{STRANGER} (not a member)" in node.ctl("show", "cluster")
    node.ctl("diagnose", "--check")


@pytest.mark.parametrize("token, cause", [(Cloudflare.WRONG_TOKEN, "Invalid access token"),
                                          (Cloudflare.READ_ONLY_TOKEN, "Authentication error")], ids=["wrong", "read"])
def test_refused_token_raises_an_alert_and_changes_nothing(towns, alone, token, cause):
    with inside(alone.places.town.machine("lb-01")):
        receiver = towns.stack.enter_context(Api(webhook))
    node = alone.start(token=token,
                       more=f'alerts = {{ targets = ( {{ type = "webhook"; url = "{receiver.url}"; }} ); }};')
    alone.pass_time(lambda: receiver.accepted, "the alert", step=30)
    assert cause in str(receiver.accepted[0].body) and token not in str(receiver.accepted[0].body) + node.log()
    assert cause in node.problems()["dns_failover_failed", "lb-01"]
    assert alone.places.written("add", "patch", "delete") == []
    (node.folder / "token").write_text(Cloudflare.TOKEN)
    alone.pass_time(lambda: alone.places.is_marked_by(node) and not node.problems(), "the repair", step=30)


def test_unknown_name_is_reported_and_blocks_no_other(alone):
    node = alone.start(names=[*NAMES, "example.test"])
    wait_until(lambda: alone.places.is_marked_by(node), 20, "the marks")
    assert list(node.problems()) == [("dns_failover_failed", "example.test")]
    assert "no zone" in node.problems()["dns_failover_failed", "example.test"]
    assert alone.places.written("add", "delete") == []


def test_new_name_does_not_publish_what_the_proxy_hides(towns, tmp_path):
    alone = Alone(towns, tmp_path, proxied=True)
    alone.start(names=[APEX, f"www.{APEX}"])
    assert wait_until(lambda: alone.cloudflare.find(f"www.{APEX}"), 20, "the record")[0]["proxied"]


@pytest.mark.parametrize("bind", ["[::]:443", "100.64.0.10:443"], ids=["other family", "vpn"])
def test_node_that_listens_at_no_public_address_is_reported(alone, bind):
    with inside(alone.places.town.machine("lb-01")):
        subprocess.run("ip address add 100.64.0.10/24 dev eth0".split(), check=True)
    node = alone.start(bind=bind)
    alone.pass_time(lambda: ("dns_failover_failed", node.address) in node.problems(), "the problem", step=40)
    assert alone.places.written("add", "delete") == []


def test_rate_limit_is_respected(alone):
    alone.cloudflare.clock = alone.clock.now
    alone.cloudflare.blocked_until = alone.clock.now() + 200
    node = alone.start()
    wait_until(lambda: node.problems(), 20, "the problem")
    alone.pass_time(lambda: alone.places.is_marked_by(node), "the end of the block", step=45)
    assert [call.status for call in alone.cloudflare.calls].count(429) == 1
