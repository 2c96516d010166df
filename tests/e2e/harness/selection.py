"""Chooses the system tests that CI runs under ASan, where a test costs about twice as much.

The folders of ALWAYS run only under ASan. The other tests first run in a traced build, in which reached.c marks the
code that each of them reaches. The cheapest tests that reach the most code are then chosen to run again under ASan.
Code in a function that has changed since the latest release counts far more than the rest.
"""

import collections
import functools
import heapq
import mmap
import operator
import os
import re
import resource
import shutil
import subprocess
import zlib
from pathlib import Path

import pytest

from harness import cpu_times, release
from harness.actors import AEGISLB

ALWAYS = ["http1", "http2", "http3", "lifecycle", "tcp", "tls"]
PROGRAMS = ["aegislb", "aegisctl", *release.HELPERS]
GRAIN, RLIMIT_LOCKS = 16, 10  # as in reached.c
# A test is chosen if it adds this many places in the code for each second that it costs.
LEAST_GAIN, CHANGED_WEIGHT = 400, 4000
WAITING_COST = 0.05  # of a second in which a test occupies a worker


def executable(program):
    return Path(AEGISLB).with_name(program)


def size_of_marks(program):
    symbols = subprocess.run(["nm", executable(program)], check=True, capture_output=True, text=True).stdout
    return int(re.search(r"(?m)^(\w+) \w etext$", symbols)[1], 16) // GRAIN + 1


def bits_of(marks):
    """Turns one byte for each place into one bit. The first place becomes the lowest bit."""
    return int(marks[::-1].translate(b"0" + b"1" * 255), 2)


def changed_lines(diff):
    """Returns the numbers of the lines that a unified diff shows, by file."""
    lines = collections.defaultdict(set)
    for name, first, count in re.findall(r"(?m)^\+\+\+ (?:b/)?(\S+)|^@@ \S+ \+(\d+)(?:,(\d+))? @@", diff):
        if name:
            of_file = lines[name]
        else:
            of_file.update(range(int(first), int(first) + int(count or 1)))
    return lines


def changed_functions():
    """Returns the lines of the functions that differ from the latest release.

    There are none without git's history. The compatibility tests are then skipped, and say so.
    """
    command = [*release.GIT, "diff", "--no-ext-diff", "--no-color", "--function-context", "--unified=0",
               "--dst-prefix=b/", release.LATEST, "--", "lib", "src"]
    return changed_lines(subprocess.run(command, cwd=release.SOURCE, capture_output=True).stdout.decode("latin-1"))


def changed_places(program, reached, lines):
    """Returns those of the reached places that are compiled from these lines."""
    places = [found.start() for found in re.finditer("1", f"{reached:b}"[::-1])]
    sources = subprocess.run(["addr2line", "-e", executable(program)], check=True, capture_output=True, text=True,
                             input="".join(f"{place * GRAIN:x}\n" for place in places)).stdout
    marks = bytearray(reached.bit_length() + 1)
    for place, source in zip(places, sources.splitlines()):
        found = re.match(rf"{re.escape(str(release.SOURCE))}/(\S+):(\d+)", source)
        marks[place] = bool(found) and int(found[2]) in lines[found[1]]
    return bits_of(marks)


def choose(reached, seconds, changed):
    """Yields the tests that are worth their cost, the best first. `changed` and the values of `reached` are bits."""
    def worth(name):
        new = reached[name] & ~covered
        return (new.bit_count() + (CHANGED_WEIGHT - 1) * (new & changed).bit_count()) / seconds[name]

    covered = 0
    queue = sorted((-worth(name), name) for name in reached)
    while queue and -queue[0][0] >= LEAST_GAIN:
        before, name = heapq.heappop(queue)
        if worth(name) < -before:  # a test's worth only falls, so the others need no new look
            heapq.heappush(queue, (-worth(name), name))
        else:
            covered |= reached[name]
            yield name


class Tracer:
    """A pytest plugin for a worker. It adds to the last report of a test what the test has reached and cost."""

    def __init__(self):
        self.folder, self.marks, self.start = Path(f"/dev/shm/aegislb-reached-{os.getpid()}"), {}, 0
        self.folder.mkdir(exist_ok=True)  # a killed worker leaves its folder behind
        for program in PROGRAMS:
            with open(self.folder / program, "w+b") as file:
                os.fchmod(file.fileno(), 0o666)  # some tests start a daemon as another user
                file.truncate(size_of_marks(program))
                self.marks[program] = mmap.mmap(file.fileno(), 0)
        resource.setrlimit(RLIMIT_LOCKS, (os.getpid(), resource.RLIM_INFINITY))

    def pytest_unconfigure(self):
        shutil.rmtree(self.folder)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        self.start = cpu_times.used_seconds()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item, call):
        report = (yield).get_result()
        if call.when != "teardown":
            return
        report.reached, report.cpu_seconds = {}, cpu_times.used_seconds() - self.start
        for program, marks in self.marks.items():
            if marks.find(b"\1", 0) >= 0:
                report.reached[program] = zlib.compress(marks, 1)
                marks[:] = bytes(len(marks))
        # The tests of a module with a shared fixture are chosen together.
        report.unit = item.nodeid.partition("::")[0] if item.get_closest_marker("xdist_group") else item.nodeid
        report.waiting_cost = os.cpu_count() if item.get_closest_marker("exclusive") else WAITING_COST
        if item.get_closest_marker("unsanitized"):
            report.reached = {}


class Chooser:
    """A pytest plugin that collects the workers' reports, and writes what is to run under ASan to a file."""

    def __init__(self, path):
        self.path, self.offsets, offset = Path(path), {}, 0
        self.reached = collections.defaultdict(int)
        self.seconds, self.elapsed = collections.Counter(), collections.Counter()
        for program in PROGRAMS:  # one number holds the places of all programs
            size = size_of_marks(program)
            self.offsets[program], offset = (offset, size), offset + size

    def pytest_runtest_logreport(self, report):
        self.elapsed[report.nodeid] += report.duration
        if not hasattr(report, "reached"):
            return
        self.seconds[report.unit] += report.cpu_seconds + report.waiting_cost * self.elapsed.pop(report.nodeid)
        for program, marks in vars(report).pop("reached").items():
            self.reached[report.unit] |= bits_of(zlib.decompress(marks)) << self.offsets[program][0]

    def pytest_terminal_summary(self, terminalreporter):
        def union(names):
            return functools.reduce(operator.or_, map(self.reached.get, names), 0)

        everything, changed, lines = union(self.reached), 0, changed_functions()
        for program, (offset, size) in self.offsets.items():
            changed |= changed_places(program, (everything >> offset) % (1 << size), lines) << offset
        chosen = list(choose(self.reached, self.seconds, changed))
        self.path.write_text("".join(f"{name}\n" for name in ALWAYS + sorted(chosen)))
        covered = union(chosen)
        terminalreporter.write_line(
            f"chosen for ASan: {len(chosen)} tests or files, which reach {covered.bit_count()} of "
            f"{everything.bit_count()} places, and {(covered & changed).bit_count()} of {changed.bit_count()} "
            "in changed functions")


class Only:
    """A pytest plugin that runs only the folders, files and tests that a file names, one in each line."""

    def __init__(self, path):
        self.names = set(Path(path).read_text().splitlines())
        self.paths = {name.partition("::")[0] for name in self.names}

    def pytest_ignore_collect(self, collection_path):
        folder, name = collection_path.parent.name, collection_path.name
        return name.startswith("test_") and not {folder, f"{folder}/{name}"} & self.paths or None

    @pytest.hookimpl(hookwrapper=True)
    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items
                    if {item.path.parent.name, item.nodeid.partition("::")[0], item.nodeid} & self.names]
        yield
