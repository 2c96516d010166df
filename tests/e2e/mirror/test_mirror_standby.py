"""A standby confirms only what it can carry, and connections survive restarts."""

import re
import signal
import time

import pytest

from harness.cases.mirror_situations import Situation
from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import Bed
from harness.labs.situation_lab import SituationBed
from harness.town import VIP


def open_confirmed(bed):
    link = bed.open()
    bed.wait_replicated(1)
    return link


def first_priority(bed, name, side):
    shown = bed.run(name, "tc", "filter", "show", "dev", "eth0", side)
    first = re.search(r"pref (\d+) (\w+)", shown)
    return int(first[1]) if first and first[2] == "bpf" and "aegislb_" in shown else None


def test_both_nodes_repair_their_filters(tmp_path):
    with SituationBed(tmp_path, Situation()) as bed:
        bed.changes.update(listener="", backend="")  # no keepalive probe is in flight during a repair
        bed.build()
        link = open_confirmed(bed)
        time.sleep(2)  # for the probes that follow the switch
        for damage, priority in [(lambda name: bed.tc(name, "qdisc del dev eth0 clsact"), 7946),
                                 (lambda name: bed.add_filter(name, 100), 99)]:
            for name in bed.names:
                damage(name)
                wait_until(lambda: {first_priority(bed, name, side) for side in ("ingress", "egress")} == {priority},
                           what=f"the repair on {name}")
        link.exchange()
        assert "repaired the tc filters of eth0" in bed.second.log()
        bed.disrupt("kill")
        link.exchange()
        bed.second.end()
        assert "aegislb_" not in bed.run("lb-02", "tc", "filter", "show", "dev", "eth0", "ingress")


FAULTS = {  # the commands that cause and end each one, and the reason
    "ingress qdisc": (None, "tc qdisc del dev eth0 ingress", "an ingress qdisc"),
    "first filter": ("tc filter add dev eth0 ingress prio 1 protocol all u32 match u32 0 0 flowid :1",
                     "tc filter del dev eth0 ingress prio 1", "another tc filter has priority 1"),
    "mtu": ("ip link set eth0 mtu 1450", "ip link set eth0 mtu 1500", "its MTU"),
    "route": ("ip route add unreachable 10.30.0.103", "ip route del 10.30.0.103", "it has no route"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_standby_withdraws_its_confirmation_and_gives_it_again(tmp_path, fault):
    cause, cure, reason = FAULTS[fault]
    with SituationBed(tmp_path, Situation(server="routed")) as bed:
        bed.build()
        link = open_confirmed(bed)
        if fault == "ingress qdisc":  # the daemon would add its own qdisc between the two commands
            bed.second.send(signal.SIGSTOP)
            bed.tc("lb-02", "qdisc del dev eth0 clsact", "qdisc add dev eth0 ingress")
            bed.second.send(signal.SIGCONT)
        else:
            bed.run("lb-02", *cause.split())
        bed.first.wait_problem(f"lb-02: cannot take over 1 mirrored connections: {reason}")
        assert bed.first.confirmed() == 0
        found = bed.first.ask("diagnose --check tcp").partition("found:")[2]
        assert reason in found.partition("other problems")[0] and "faults: 0" not in found
        bed.run("lb-02", *cure.split())
        bed.wait_replicated(1)
        assert "packet path: eth0 ok" in bed.first.ask("diagnose tcp")
        bed.disrupt("kill")
        link.exchange()


def test_a_move_to_a_standby_that_cannot_carry_a_connection_resets_it(tmp_path):
    with SituationBed(tmp_path, Situation(mtu="standby 1450")) as bed:
        bed.build()
        link = bed.open()
        bed.first.wait_problem("lb-02: cannot take over 1 mirrored connections: its MTU")
        bed.give_to(bed.second)
        link.wait_reset()


def test_a_server_in_the_owners_container_is_not_confirmed(tmp_path):
    with SituationBed(tmp_path, Situation(server="in the owner's container")) as bed:
        bed.build()
        bed.ip("lb-02", "route del 10.30.0.0/24")  # its default route remains
        link = bed.open()
        bed.first.wait_problem("1 mirrored connections cannot move")
        wait_until(lambda: bed.second.cluster()["mirroring"]["copies"], what="the copy")
        assert bed.first.confirmed() == 0
        link.exchange()
        bed.give_to(bed.second)
        link.wait_reset()


def test_a_busy_connection_survives_kills_with_immediate_restarts(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        links = [bed.open() for _ in range(100)]  # more than one window of records
        streams = [links[-1].upload(rate=500_000), links[-1].download(rate=500_000)]
        for _ in range(3):
            bed.wait_replicated(len(links))
            owner = bed.owner()
            owner.kill()
            owner.start()
            bed.wait_together()
            for stream in streams:
                stream.wait_progress()
        for stream in streams:
            stream.finish()
        for link in links:
            link.exchange(100)


def test_a_restarted_standby_takes_over_while_the_other_one_is_frozen(tmp_path):
    with Bed(tmp_path, balancers=3) as bed:
        link = open_confirmed(bed)
        frozen, restarted = bed.second, bed.nodes["lb-03"]
        stream = link.download(rate=100_000)
        frozen.send(signal.SIGSTOP)
        restarted.kill()
        wait_until(lambda: not bed.first.holds(VIP), what="the loss of quorum")
        restarted.start()
        wait_until(lambda: restarted.cluster()["mirroring"]["copies"] or restarted.mirrored(), 20, "the record")
        bed.give_to(restarted)
        bed.wait_mirrored(link, node=restarted)
        stream.wait_progress()
        stream.finish()
