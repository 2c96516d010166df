"""A hot upgrade from a process that is too old is refused, and that process keeps serving."""

import shutil
import sys

import pytest

from harness import actors
from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import Bed
from harness.labs.upgrade_lab import NEEDS_RESTART, Load, upgraded  # noqa: F401
from harness.peers import handoff_relay


def relay_upgrades(program, change):
    """Replaces the program with a script that starts it behind the relay."""
    real = program.rename(program.with_name("real"))
    program.write_text(f"#!/bin/sh\nexec {sys.executable} {handoff_relay.__file__} '{change}' {real} \"$@\"\n")
    program.chmod(0o755)


@pytest.mark.parametrize("change", ["unversioned", "0.7.9+g1a2b3c4d"])
def test_a_predecessor_before_the_previous_release_is_refused_and_keeps_serving(upgraded, change):  # noqa: F811
    u = upgraded()
    relay_upgrades(u.program, change)
    load = Load(clients=1, streams=1)
    try:
        assert f"The running aegislb is older than 0.8.0 {NEEDS_RESTART}" in u.balancer.ask("upgrade")
        served = load.served
        wait_until(lambda: load.served > served, what="another client")
    finally:
        load.stop()
    assert not load.failed and load.streamed == [True] and u.pid() == u.pids[0]


@pytest.mark.parametrize("change", ["0.8.0", "0.10.0+g1a2b3c4d"])
def test_a_predecessor_from_the_previous_release_on_is_replaced(upgraded, change):  # noqa: F811
    u = upgraded()
    relay_upgrades(u.program, change)
    u.upgrade()
    assert u.pid() != u.pids[0]


def test_outdated_ebpf_programs_are_refused_and_keep_forwarding(tmp_path, monkeypatch):
    program = tmp_path / "aegislb"
    shutil.copy(actors.AEGISLB, program)
    monkeypatch.setattr("harness.town.AEGISLB", str(program))
    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        relay_upgrades(program, "old programs")
        response = bed.first.ask("upgrade", 60)
        assert f"The running aegislb has the eBPF programs of an old release {NEEDS_RESTART}" in response
        link.exchange()
        bed.wait_mirrored(link, bed.open())
