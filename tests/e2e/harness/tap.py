"""A pytest plugin that writes one TAP line per test."""

import collections

import pytest

from harness import attempts


class Tap:
    def __init__(self, stream):
        self.stream = stream
        self.count = 0
        self.pending = collections.defaultdict(list)

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, node, ids):
        if node.gateway.id == "gw0":  # contrib/check shows the number as its progress
            print(f"# selected {len(ids)} tests", file=self.stream, flush=True)

    def pytest_collectreport(self, report):
        if not report.passed:
            self.write_result([report])

    def pytest_runtest_logreport(self, report):
        self.pending[report.nodeid].append(report)
        if report.when not in ("setup", "call"):  # teardown, or the report of a crashed worker
            self.write_result(self.pending.pop(report.nodeid))

    def pytest_sessionfinish(self):
        print(f"1..{self.count}", file=self.stream, flush=True)

    def write_result(self, reports):
        self.count += 1
        title = f"{self.count} - {reports[0].nodeid.replace('#', '')[:200]}"
        failed = next((report for report in reports if report.failed), None)
        skipped = next((report for report in reports if report.skipped), None)
        if failed:
            line = f"not ok {title}{attempts.told(reports)}\n# {attempts.cause(failed)}"
        elif skipped:
            reason = skipped.wasxfail if hasattr(skipped, "wasxfail") else skipped.longrepr[2]
            line = f"ok {title} # SKIP {reason.removeprefix('Skipped: ')}"
        else:
            line = f"ok {title}{attempts.told(reports)}"
        print(line, file=self.stream, flush=True)
