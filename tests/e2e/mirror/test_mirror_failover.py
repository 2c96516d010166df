"""Mirrored connections outlive their balancer."""

import contextlib
import re
import signal
import time

import pytest

from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import EVENTS, PASSTHROUGH, PORT, PORT_TO_IPV6, Bed, Link, is_closed, sysctl
from harness.peers import sessions
from harness.town import VIP

SERVICES = dict(
    listeners=""", { name = "ssh"; mode = "tcp"; bind = ["*:2222"]; default_backend = "ssh"; mirror = true; },
                   { name = "db"; mode = "tcp"; bind = ["*:5432"]; default_backend = "db"; mirror = true; }""",
    backends=""", { name = "ssh"; servers = ( { name = "s"; address = "10.10.10.103:22"; } ); },
                  { name = "db"; servers = ( { name = "s"; address = "10.10.10.103:5432"; } ); }""")


def disrupt_all(bed, rounds, size, rate):
    """Applies each event to each balancer in turn, and returns the longest pause of a transfer for each event."""
    pauses = dict.fromkeys(EVENTS, 0.0)
    for event in [event for event in EVENTS for _ in range(rounds)]:
        down, up = bed.open(PASSTHROUGH), bed.open(PORT_TO_IPV6, ipv6=True)
        streams = [down.download(rate=rate), up.upload(rate=rate)]
        bed.wait_mirrored(down, up)
        bed.wait_replicated(4)
        began = time.monotonic()
        node = bed.disrupt(event)
        for stream in streams:
            stream.wait_progress()
            pauses[event] = max(pauses[event], stream.longest_pause(began))
        bed.restore(node)
        for stream in streams:
            stream.size, stream.rate = max(size, stream.offered + 1_000_000), None
        for link, stream in zip((down, up), streams):
            assert stream.finish(600) >= size
            link.close()
            assert bed.wait_logged(link).items() >= link.counts().items()
    return pauses


@pytest.mark.real_root
@pytest.mark.parametrize("rounds, size, rate", [
    pytest.param(2, 4 << 20, 1 << 20, id="once"),
    pytest.param(10, 1 << 30, 100 << 20, id="1GiB", marks=pytest.mark.long)])
def test_transfers_ssh_and_a_transaction_continue(tmp_path, capsys, rounds, size, rate):
    profile = "default" if rounds > 2 else "slow"  # parallel tests can hold the kernel's netlink lock for a second
    with Bed(tmp_path, balancers=2, profile=profile, **SERVICES) as bed, contextlib.ExitStack() as stack:
        ssh = stack.enter_context(sessions.sshd(bed.machine("server"), tmp_path, f"{bed.server}:22"))
        psql = stack.enter_context(sessions.postgres(bed.machine("server"), tmp_path, bed.server, 5432))
        shell = stack.enter_context(sessions.session([*ssh, "-p", "2222", VIP, "sh"], "echo $$"))
        transaction = stack.enter_context(sessions.session(
            [psql, "-XAtq", "--set", "AUTOCOMMIT=off", f"postgresql://lab@{VIP}/postgres"], "select txid_current();"))
        numbers = shell(), transaction()
        pauses = disrupt_all(bed, rounds, size, rate)
        assert (shell(), transaction()) == numbers
        for node in bed.running():
            wait_until(lambda: node.entries() == 2, 30, f"{node.name} to remove the transfers")
    if rounds > 2:
        with capsys.disabled():
            print("".join(f"\n{event}: longest pause {seconds:.2f} s" for event, seconds in pauses.items()))


@pytest.mark.parametrize("event", ["move", "reboot"])
def test_a_planned_move_mirrors_young_connections(tmp_path, event):
    with Bed(tmp_path, balancers=2, mirror='mirror = true; mirror_after = "1h";') as bed:
        idle, busy = bed.open(), bed.open(PASSTHROUGH, ipv6=True, client="remote")
        streams = [busy.upload(rate=10 << 20), busy.download(rate=10 << 20)]
        assert not bed.first.mirrored()
        bed.disrupt(event)
        for stream in streams:
            stream.wait_progress()
            stream.finish()
        idle.exchange()


@pytest.mark.parametrize("two_armed", [False, True], ids=["one-armed", "two-armed"])
def test_every_path_continues_behind_the_firewall(tmp_path, two_armed):
    kinds = [dict(port=port, ipv6=ipv6, client=client) for client in ("client", "remote")
             for port, ipv6 in [(PORT, False), (PORT, True), (PORT_TO_IPV6, True)]]
    with Bed(tmp_path, balancers=2, two_armed=two_armed) as bed:
        for node in bed.nodes.values():
            bed.load_firewall(node)
        links = [bed.open(**kind) for kind in kinds]
        bed.wait_mirrored(*links)
        for _ in bed.nodes:
            bed.wait_replicated(len(links))
            node = bed.disrupt("kill")
            for link in links:
                link.exchange()
            bed.restore(node)


def test_a_crashed_owner_forwards_nothing_after_its_restart(tmp_path):
    """With no standby, the connections die with the daemon. Its entries must not outlive it."""
    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        bed.first.kill()

        def is_reset():
            with contextlib.suppress(OSError):
                link.client.send(b"x")
            return is_closed(link.client)
        wait_until(is_reset, 60, "the dead daemon's entry to stop working")
        bed.first.start()
        assert bed.first.entries() == 0
        assert len(re.findall(r" id \d+", bed.run("lb-01", "tc", "filter", "show", "dev", "eth0", "ingress"))) == 1
        link = bed.open()
        bed.wait_mirrored(link)
        link.exchange()
        bed.first.end()
        for direction in ("ingress", "egress"):
            assert bed.run("lb-01", "tc", "filter", "show", "dev", "eth0", direction) == ""


@pytest.mark.parametrize("answer_gap_ms", [500, 1500])
@pytest.mark.parametrize("direction", [Link.upload, Link.download])
def test_a_new_owner_catches_up_with_a_silent_connection(tmp_path, direction, answer_gap_ms):
    """The standby's record predates the transfer, and the peers send nothing more of their own accord.

    With the longer gap between answers, the peers ignore at least one of the first two probes."""
    with Bed(tmp_path, balancers=2) as bed:
        for name in ("client", "server"):
            sysctl(bed.machine(name), tcp_invalid_ratelimit=answer_gap_ms)
        links = [bed.open() for _ in range(4)]
        bed.wait_mirrored(*links)
        bed.wait_replicated(len(links))
        for link in links:
            direction(link, 500_000).finish()  # 1 MiB would refresh the record
        time.sleep(0.3)  # for delayed acknowledgments
        bed.disrupt("kill")

        def counts():
            rows = bed.second.sessions()
            return [dict(bytes_in=rows[link.name]["in"], bytes_out=rows[link.name]["out"]) for link in links]
        bed.wait_mirrored(*links)
        wait_until(lambda: counts() == [link.counts() for link in links], what="the byte counts")
        bed.second.ask("shutdown sessions server app/s")
        for link in links:
            link.wait_reset()


def test_the_last_balancer_resets_both_sides(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        idle, busy = bed.open(), bed.open()
        busy.download(rate=100_000)
        bed.wait_mirrored(idle, busy)
        bed.wait_replicated(2)
        bed.disrupt("kill")
        bed.second.end()
        for link in (idle, busy):
            link.wait_reset()
            bed.wait_logged(link)


@pytest.mark.parametrize("fault", ["partition", "stall"])
def test_two_owners_log_each_connection_once(tmp_path, fault):
    """Both nodes believe for a while that they own the connections. One connection ends during that time."""
    with Bed(tmp_path, balancers=2) as bed:
        early, late = bed.open(), bed.open()
        stream = late.download(rate=100_000)
        bed.wait_mirrored(early, late)
        bed.wait_replicated(2)
        if fault == "partition":
            bed.weather.split(["lb-01"], ["lb-02"])
        else:
            bed.first.send(signal.SIGSTOP)
        wait_until(lambda: len(bed.second.mirrored()) == 2, 20, "the takeover")
        early.exchange()
        early.close()
        bed.wait_logged(early)
        bed.weather.heal()
        bed.first.send(signal.SIGCONT)
        bed.wait_together()
        bed.wait_mirrored(late)
        stream.wait_progress()
        stream.finish()
        late.close()
        bed.wait_empty(60)
        for link in (early, late):
            assert bed.wait_logged(link).items() >= link.counts().items()


@pytest.mark.long
def test_sequence_numbers_wrap_before_the_failover(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        for stream in [link.download(9 << 30), link.upload(7 << 29)]:
            stream.finish(600)
        bed.disrupt("kill")
        link.exchange()
        link.close()
        assert bed.wait_logged(link).items() >= link.counts().items()


def test_an_ipv6_vip_is_usable_before_the_new_owner_uses_it(tmp_path):
    """The kernel routes a new address a moment later. A neighbor's reply that comes earlier costs a second."""
    with Bed(tmp_path, balancers=2) as bed:
        link = bed.open(PORT_TO_IPV6, ipv6=True)
        bed.wait_mirrored(link)
        bed.disrupt("move")
        link.exchange()
        assert bed.run("lb-02", "grep", "Ip6InAddrErrors", "/proc/net/snmp6").split()[1] == "0"
