"""Real daemons keep the cluster's promises while faults overlap with an operator's actions.

`sh contrib/check --faults SEED` runs the long test. harness/faults has the actions and the checks.
"""

import contextlib
import os
import re
import signal
import time

import pytest

from harness.faults import actions, bounds, checks, notes
from harness.faults.hosts import Host
from harness.faults.rig import Rig
from harness.faults.rounds import Round, prepare, run_rounds
from harness.lab import send_signal, wait_until
from harness.labs.cluster.mirror_lab import libbpf

FIRST_SEED = int(os.environ.get("AEGISLB_FAULT_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("AEGISLB_SEEDS", "1")))


@contextlib.contextmanager
def running(folder, *arguments, **options):
    if not libbpf():
        pytest.skip("needs a build with libbpf, and permission to use eBPF")
    with Rig(folder, *arguments, **options) as rig:
        try:
            yield rig
        except BaseException:
            print(rig.report())
            raise
        finally:
            print(rig.summary())


@pytest.mark.parametrize("balancers, mtu, rounds, expected", [
    (3, 1280, [96], {"crash", "upgrade", "half_break_the_application", "lose_the_router"}),
    (2, 1500, [213, 22], {"block_the_switch_briefly", "stall_the_storage", "reload", "power_failure", "drain_or_ready",
                          "cut_one_link", "drop_all_ip"}),
], ids=["three", "pair"])
def test_a_short_history(tmp_path, balancers, mtu, rounds, expected):
    with running(tmp_path, 22, balancers, mtu, may_be_retried=True) as rig:
        run_rounds(rig, rounds)
    assert expected <= set(rig.actions), "the list of actions has changed, so choose another round"


def test_a_hang_in_a_reload_is_a_violation(tmp_path, monkeypatch):
    """Tests the test: the owner of a VIP stands still for 5 s, and neither the observer nor the ledger is told."""
    def hang_and_run(line):
        nonlocal began
        began = time.monotonic()
        send_signal(owner.pid, signal.SIGSTOP)
        wait_until(lambda: rig.witness.running_time(began, time.monotonic()) > 5, 120, "the end of the hang")
        send_signal(owner.pid, signal.SIGCONT)
        return Host.must(owner, line)

    with running(tmp_path, 1, 2, 1500, may_be_retried=True) as rig:
        prepare(rig)
        rig.ledger.windows.clear()  # on a busy machine, the bound of the start may still last
        owner, = (host for host in rig.balancers if host.name in rig.observer.holders()[rig.vips[0]])
        monkeypatch.setattr(owner, "must", hang_and_run)
        began, rig.may_be_retried = time.monotonic(), False
        actions.reload(Round(rig, 1), owner)
        checks.service(rig)
        with pytest.raises(checks.Violation, match=f"{owner} stood still by itself"):
            checks.availability(rig)
        if not checks.has_stalled(rig, began) and rig.witness.running_time(began, began + 3) > 2.8:
            history = rig.history.read_text()
            assert re.search(rf"violation: \S+ {rig.vips[0]} has moved", history)
            assert re.search(rf"violation: \S+ HTTP/1 to {rig.vips[0]} on a new connection", history)


@pytest.mark.parametrize("fault", [pytest.param("address", marks=pytest.mark.long), "output"])
def test_an_owner_that_has_lost_all_member_servers_yields(tmp_path, fault):
    """It keeps its default route and its clients, or still hears its peer. A dead member's server has no result."""
    with running(tmp_path, 1, 2, 1500, may_be_retried=True) as rig:
        prepare(rig)
        owner, = (host for host in rig.balancers if host.name in rig.observer.holders()[rig.vips[0]])
        rig.backends[0].kill()
        wait_until(lambda: "is not running" in owner.ask("show health"), 30, "the member's death")
        with rig.ledger.during(bounds.NO_IP):
            if fault == "address":
                owner.ip(f"address del {owner.address}/24 dev eth0")
            else:
                rig.backends[1].send(signal.SIGSTOP)
                rig.stack.enter_context(owner.firewall("output", 'oif != "lo" drop'))
        checks.service(rig)


@pytest.mark.long
@pytest.mark.parametrize("mtu", [1500, 1280])
@pytest.mark.parametrize("balancers", [3, 2], ids=["three", "pair"])
@pytest.mark.parametrize("seed", SEEDS)
def test_a_long_history(tmp_path, seed, balancers, mtu):
    first, _, last = os.environ.get("AEGISLB_ROUNDS", "25").rpartition("-")
    with running(tmp_path, seed, balancers, mtu, os.environ.get("AEGISLB_REVISIONS") != "no") as rig:
        run_rounds(rig, range(int(first or 1), int(last) + 1))


@pytest.mark.long
@pytest.mark.parametrize("index", [0, 1], ids=["listed", "unlisted"])
def test_notes_stay_on_their_machine(tmp_path, index):
    with running(tmp_path, FIRST_SEED, 2, 1500, applies_revisions=True) as rig:
        notes.run_every_action(rig, index)
    assert {action.run.__name__ for action in actions.ACTIONS} <= set(rig.actions)
