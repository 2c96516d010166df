"""Real daemons keep the cluster's promises while faults overlap with an operator's actions.

`sh contrib/check --faults SEED` runs the long test. harness/faults has the actions and the checks.
"""

import os

import pytest

from harness.faults.rig import Rig
from harness.faults.rounds import run_rounds
from harness.labs.mirror_lab import libbpf

FIRST_SEED = int(os.environ.get("AEGISLB_FAULT_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("AEGISLB_SEEDS", "1")))


def run(folder, seed, mtu, rounds, applies_revisions=False):
    if not libbpf():
        pytest.skip("needs a build with libbpf, and permission to use eBPF")
    with Rig(folder, seed, mtu, applies_revisions) as rig:
        try:
            run_rounds(rig, rounds)
        except BaseException:
            print(rig.report())
            raise
        print(f"seed {seed}, MTU {mtu}: {len(rounds)} rounds, {len(rig.observer.stalls())} stalls, "
              f"{rig.requests.judged} requests judged, {rig.requests.excused} excused"
              + (f", applies: {dict(rig.revisions.outcomes)}" if rig.revisions else ""))


def test_a_short_history(tmp_path):
    """These rounds have a removal, an upgrade, a cut, and the crash of a balancer and of a backend node."""
    run(tmp_path, seed=22, mtu=1280, rounds=range(7, 9))


@pytest.mark.long
@pytest.mark.parametrize("mtu", [1500, 1280])
@pytest.mark.parametrize("seed", SEEDS)
def test_a_long_history(tmp_path, seed, mtu):
    first, _, last = os.environ.get("AEGISLB_ROUNDS", "25").rpartition("-")
    run(tmp_path, seed, mtu, range(int(first or 1), int(last) + 1), os.environ.get("AEGISLB_REVISIONS") != "no")
