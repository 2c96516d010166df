"""Retries tests marked `timing`. No other test is retried, and neither is a sanitizer finding.

Each attempt gets new fixtures. The last one runs while no other test does. The TAP line names the earlier failures:
`ok 7 - test_x # attempt 2: AssertionError: …`.
"""

import pytest
from _pytest.runner import runtestprotocol

from harness.scheduling import run_lock

ATTEMPTS = 3


def cause(report):
    """One line: what was asserted, and at which line of the test."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = crash.message if crash else report.longreprtext
    line = next((line for line in text.splitlines() if line.strip()), "no reason given").replace("#", "")
    entries = report.longrepr.reprtraceback.reprentries if crash else []
    place = next((entry.reprfileloc for entry in entries if getattr(entry, "reprfileloc", None)), None)
    return f"{line} ({place.path.split('/')[-1]}:{place.lineno})" if place else line


def told(reports):
    """What a test's line says of the attempts before the last."""
    failures = next((report.failures for report in reports if getattr(report, "failures", None)), [])
    return f" # attempt {len(failures) + 1}: {'; before that: '.join(failures)}" if failures else ""


def is_finding(reports):
    """Of a sanitizer, in the logs of what the test ran."""
    return any(sign in text for report in reports for _, text in report.sections for sign in ("Sanitizer:", "runtime error:"))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    allowed = ATTEMPTS if item.get_closest_marker("timing") else 1
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    failures = []
    while True:
        item._initrequest()  # new fixtures, and so a new lab
        with run_lock(item.config, exclusive=len(failures) + 1 == ATTEMPTS):
            reports = runtestprotocol(item, nextitem=nextitem, log=False)
        failed = [report for report in reports if report.failed]
        if not failed or len(failures) + 1 == allowed or is_finding(reports):
            break
        failures.append(cause(failed[0]))
    for report in reports:
        report.failures = failures
        item.ihook.pytest_runtest_logreport(report=report)
    if failures:
        item.warn(pytest.PytestWarning(told(reports).strip(" #")))
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True
