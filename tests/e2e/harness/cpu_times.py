"""A pytest plugin that ranks the test functions by CPU time, which is what limits a parallel run.

A process counts for the test in which it is reaped, so a module's shared daemon counts for its last test. A process
that outlives its parent, as after a hot upgrade, is not counted.
"""

import collections
import os

import pytest

from harness.durations import function_of


def used_seconds():
    return sum(os.times()[:4])


class Ranking:
    def __init__(self, path):
        self.path, self.start = path, 0
        self.functions = collections.defaultdict(collections.Counter)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        self.start = used_seconds()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self):
        (yield).get_result().cpu_seconds = used_seconds() - self.start

    def pytest_runtest_logreport(self, report):
        totals = self.functions[function_of(report.nodeid)]
        totals.update(elapsed=report.duration)
        if report.when == "teardown":
            totals.update(cases=1, cpu=report.cpu_seconds)

    def pytest_sessionfinish(self, session):
        if hasattr(session.config, "workerinput"):
            return
        with open(self.path, "w") as file:
            print("  CPU s  elapsed s  cases  function", file=file)
            for name, totals in sorted(self.functions.items(), key=lambda entry: -entry[1]["cpu"]):
                print(f"{totals['cpu']:7.1f} {totals['elapsed']:10.1f} {totals['cases']:6}  {name}", file=file)
