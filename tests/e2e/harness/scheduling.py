"""Decides the order of the system tests, and which of them may run at the same time."""

import collections
import contextlib
import fcntl
from pathlib import Path

import pytest

from harness import durations


def shares_fixture(item):
    """Tell whether the test uses a fixture, usually a daemon, that other tests of its module also use."""
    definitions = item._fixtureinfo.name2fixturedefs.values()
    return any(overrides[-1].scope in ("module", "class") for overrides in definitions)


def arrange(items):
    """Sort the tests for parallel workers: the longest first, so that no worker still runs one when the others end.

    A module with a shared fixture stays in order on one worker. Exclusive tests come last, when they need not wait
    for a long test to end.
    """
    sharing = {item.module for item in items if shares_fixture(item)}
    known, seconds = durations.load(), collections.Counter()

    def unit(item):
        return item.module if item.module in sharing else item

    for item in items:
        seconds[unit(item)] += known.get(durations.function_of(item.nodeid), durations.UNLISTED_SECONDS)
        if item.module in sharing:
            item.add_marker(pytest.mark.xdist_group(item.module.__name__))
    items.sort(key=lambda item: (bool(item.get_closest_marker("exclusive")), -seconds[unit(item)]))


@contextlib.contextmanager
def run_lock(config, exclusive):
    """Hold the lock that all workers share. An exclusive holder runs while no other test does."""
    if not hasattr(config, "workerinput"):
        yield
        return
    folder = Path(config.getoption("basetemp")).parent
    with open(folder / "running.lock", "w+") as running:
        # The queue lock stops new tests from overtaking one that waits for exclusive access.
        with open(folder / "queue.lock", "w") as queue:
            fcntl.flock(queue, fcntl.LOCK_EX)
            fcntl.lockf(running, fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH)
            fcntl.flock(queue, fcntl.LOCK_UN)
        yield
