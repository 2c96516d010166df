"""A pair serves valid certificates for 400 simulated days, or sends an alert first.

harness/year/simulation.py has the rules. The long tests visit every host daily, and the others take larger steps.
AEGISLB_SEEDS=N runs N seeds, and AEGISLB_SEEDS=A-B those from A to B. pytest's -rP prints the events and the totals.
"""

import contextlib
import os
import random

import pytest

from harness.lab import wait_until
from harness.year.pair import Pair
from harness.year.simulation import Simulation, is_about_certificates

FIRST, _, LAST = os.environ.get("AEGISLB_SEEDS", "1").rpartition("-")
SEEDS = range(int(FIRST or 1), int(LAST) + 1)


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@contextlib.contextmanager
def simulation(towns, lifetime, stride):
    """Starts with a site, a container on each node that the other forwards to, and one with the imported wildcard."""
    with Pair(towns, lifetime) as pair:
        sim = Simulation(pair, stride)
        sim.add_host("www.example.org")
        sim.add_host("first.example.org", [0])
        sim.add_host("second.example.org", [1])
        sim.add_host("wiki.apps.example.org", [0, 1])
        sim.start()
        yield sim
        sim.conclude()
        sim.await_pages()


def plan_operations(sim, rng, days):
    """Plans hosts that come and go, a reload, a restart and a hot upgrade, on some of these days."""
    kinds = [("example.org", []), ("example.org", [rng.randrange(2)]), ("apps.example.org", [rng.randrange(2)]),
             ("example.org", [0, 1])]
    for i in range(max(3, len(days) // 12)):
        domain, nodes = kinds[i % len(kinds)]
        comes, goes = sorted(rng.sample(days, 2))
        sim.on(comes, sim.add_host, f"host{i}.{domain}", nodes)
        sim.on(goes, sim.remove_host, f"host{i}.{domain}")
    sim.on(rng.choice(days), sim.reload)
    sim.on(rng.choice(days), sim.restart)
    sim.on(rng.choice(days), sim.upgrade, rng.randrange(2))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("lifetime, days, stride", [(6, 24, 2), long(6, 400, 1), long(90, 400, 1)])
def test_a_healthy_pair_has_no_alert_and_one_order_per_renewal(towns, lifetime, days, stride, seed):
    with simulation(towns, lifetime, stride) as sim:
        plan_operations(sim, random.Random(seed), range(4, days, 4))
        sim.run(days)
        sim.check_orders()
        # The short form runs on overloaded machines, where a node may really be lost for some seconds.
        for notice in sim.pair.notices:
            if days == 400 or is_about_certificates(notice):
                sim.violate(f"an alert was sent: {notice['kind']} for {notice['subject']}")
    assert sim.counts["renewals"] >= 4 * (days // (lifetime * 2 // 3))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("stride", [20, long(1)])
def test_with_wrong_clocks_and_a_ca_outage_no_visit_fails_before_an_alert(towns, stride, seed):
    rng = random.Random(seed)
    with simulation(towns, 90, stride) as sim:
        plan_operations(sim, rng, range(20, 400, max(4, stride)))
        ahead, outage, behind = rng.choice([(20, 160, 320), (80, 220, 40), (240, 40, 180)])
        for day, error in (ahead, rng.choice([200, 1000])), (behind, -45):
            node = rng.randrange(2)
            sim.on(day, sim.set_clock_error, node, error)
            sim.on(day + rng.randrange(2, 20), sim.set_clock_error, node, 0)
        # All certificates expire during the outage.
        sim.on(outage, sim.set_outage, True)
        sim.on(outage + 20, sim.add_host, "late.example.org", [rng.randrange(2)])
        sim.on(outage + 80, sim.restart, rng.randrange(2))
        sim.on(outage + 99, sim.set_outage, False)
        sim.run(400)
    assert sim.counts["failed after an alert"] and not sim.faults


@pytest.mark.parametrize("function, lifetime, stride", [
    ("schedule_next_order", 90, 30), long("schedule_next_order", 6, 1), long("job_order", 90, 1)])
def test_the_alert_comes_if_the_scheduler_silently_never_renews(towns, function, lifetime, stride):
    with simulation(towns, lifetime, stride) as sim:
        orders = len(sim.pair.ca.orders)
        sim.disable_function(function)
        # The first of these days has the warning. The others, before or after the expiry, need a repetition.
        for day in (76, 77.25, 78.5) if lifetime == 90 else (5.25, 7.25, 8.5):
            sim.run(day)
            sim.expect_notices_since(day - 1)
        sim.run(lifetime + 3)
        assert len(sim.pair.ca.orders) == orders
        assert all(order["state"] != "failing" for node in sim.pair.nodes for order in node.orders())
        sim.disable_function(None)
        sim.run(lifetime + 5)
    assert sim.counts["failed after an alert"] and not sim.faults


@pytest.mark.long
def test_an_alert_recovers_if_its_node_is_upgraded_right_after_the_order(towns):
    with simulation(towns, 90, 1) as sim:
        sim.set_outage(True)
        sim.add_host("late.example.org", [0])
        sim.settle(sim.unmet)
        sim.set_outage(False)
        sim.pair.set_day(0.5)
        wait_until(lambda: sim.pair.visit(sim.pair.nodes[0], "late.example.org")[0], 30, "the certificate")
        sim.upgrade(0)
        sim.run(1)
    assert [n["status"] for n in sim.pair.notices if n["kind"] == "renewal_failing"][-1] == "resolved"
