"""Retries a test whose only failure is lab.TooSlow, a missed upper time bound. A sanitizer finding is never retried.

Each attempt gets new fixtures. The last one runs while no other test does. The TAP line names the earlier failures:
`ok 7 - test_x # attempt 2: TooSlow: …`.
"""

import pytest
from _pytest.runner import runtestprotocol

from harness import lab
from harness.scheduling import run_lock

ATTEMPTS = 3


def cause(report):
    """One line: what was asserted, and at which line of the test."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = crash.message if crash else str(report.longrepr)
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


@pytest.hookimpl(trylast=True)
def pytest_runtest_call():
    """Runs after the test function, and only if that has passed."""
    if lab.missed_bounds:
        raise lab.TooSlow("; ".join(lab.missed_bounds))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    report = (yield).get_result()
    report.too_slow = bool(call.excinfo and call.excinfo.errisinstance(lab.TooSlow))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    failures = []
    while True:
        lab.missed_bounds.clear()
        item._initrequest()  # new fixtures, and so a new lab
        exclusive = len(failures) + 1 == ATTEMPTS or item.get_closest_marker("exclusive")
        with run_lock(item.config, exclusive):
            reports = runtestprotocol(item, nextitem=nextitem, log=False)
        failed = [report for report in reports if report.failed]
        only_too_slow = failed and all(report.too_slow for report in failed) and not is_finding(reports)
        if not only_too_slow or len(failures) + 1 == ATTEMPTS:
            break
        failures.append(cause(failed[0]))
    for report in reports:
        report.failures = failures
        item.ihook.pytest_runtest_logreport(report=report)
    if failures:
        item.warn(pytest.PytestWarning(told(reports).strip(" #")))
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True
