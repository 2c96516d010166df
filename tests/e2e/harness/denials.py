"""A pytest plugin that fails a test if a daemon has logged a denial by its sandbox.

After the teardown, it searches the test's captured output and the logs in its temporary folders. A fixture that keeps
a log elsewhere prints it. The marker `sandbox_denials` exempts a test.
"""

import contextlib
import os
import re

import pytest

DENIAL = re.compile(r'sandbox(: |", ?"\w+": ?")denied ')  # in the text and JSON formats
LOG_NAME = re.compile(r"(?!access)(.*\.)?log[.\d]*")
DEPTH = 4  # deeper folders belong to browsers and containers

known_folders = set()
module_folders = set()  # of fixtures that outlive a test
offsets = {}


def lines_in(text):
    return list(filter(DENIAL.search, text.splitlines())) if DENIAL.search(text) else []


def logs_in(folder, depth=DEPTH):
    with contextlib.suppress(OSError), os.scandir(folder) as entries:
        for entry in entries:
            if entry.is_dir(follow_symlinks=False) and depth > 1:
                yield from logs_in(entry.path, depth - 1)
            elif entry.is_file(follow_symlinks=False) and LOG_NAME.fullmatch(entry.name):
                yield entry.path


def unread_text(path):
    with contextlib.suppress(OSError), open(path, "rb") as log:
        if offsets.get(path, 0) <= os.path.getsize(path):
            log.seek(offsets.get(path, 0))
        text = log.read().decode(errors="replace")
        offsets[path] = log.tell()
        return text
    return ""


def folders_of(item):
    """Returns the temporary folders that this test, or a fixture of its module, has made."""
    with os.scandir(item.config._tmp_path_factory.getbasetemp()) as entries:
        new = {entry.path for entry in entries if entry.is_dir(follow_symlinks=False)} - known_folders
    known_folders.update(new)
    module_folders.difference_update([pair for pair in module_folders if pair[0] != item.path])
    module_folders.update((item.path, folder) for folder in new - {str(item.funcargs.get("tmp_path"))})
    return new | {folder for _, folder in module_folders}


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.when != "teardown":
        return
    found = lines_in(f"{report.capstdout}\n{report.capstderr}")
    if not item.config.getoption("--deployment"):  # its folders hold whole systems
        found += [f"{line} (in {log})" for folder in sorted(folders_of(item)) for log in logs_in(folder)
                  for line in lines_in(unread_text(log))]
    if found and not item.get_closest_marker("sandbox_denials"):
        report.longrepr = "".join(f"unexpected denial: {line}\n" for line in found[:50]) + report.longreprtext
        report.outcome = "failed"
