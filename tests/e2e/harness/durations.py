"""Reads and writes durations.txt, which lists the slow test functions. It affects only the order of the tests."""

import collections
import re
import statistics
from pathlib import Path

FILE = Path(__file__).with_name("durations.txt")
HEADER = "# Mean seconds per case of each slow test function. The option --record-durations writes this file.\n"
LISTED_FROM_SECONDS = 10
UNLISTED_SECONDS = 2


def function_of(nodeid):
    """Remove the parameters and xdist's group from the name of a test."""
    return re.split(r"[\[@]", nodeid)[0]


def load():
    return {name: int(seconds) for name, seconds in map(str.split, FILE.read_text().splitlines()[1:])}


class Recorder:
    """A pytest plugin that updates the entries of the tests that ran, and drops those of deleted files."""

    def __init__(self):
        self.cases = collections.defaultdict(collections.Counter)

    def pytest_runtest_logreport(self, report):
        self.cases[function_of(report.nodeid)][report.nodeid] += report.duration

    def pytest_sessionfinish(self):
        means = load() | {name: statistics.mean(cases.values()) for name, cases in self.cases.items()}
        FILE.write_text(HEADER + "".join(
            f"{name} {seconds:.0f}\n" for name, seconds in sorted(means.items())
            if seconds >= LISTED_FROM_SECONDS and (FILE.parents[1] / name.partition("::")[0]).exists()))
