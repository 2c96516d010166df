"""Provides a built tree of the latest release, for hot upgrades, mixed clusters and downgrades.

It is built from git history, once, in ~/.cache/aegislb/release-COMMIT. AEGISLB_RELEASES names another parent folder.
`python3 -m harness.release` fills the cache.
"""

import fcntl
import functools
import os
import re
import shutil
import subprocess
from pathlib import Path
from unittest import mock

import pytest

from harness import debian

SOURCE = Path(__file__).resolve().parents[3]
VERSIONS = dict(re.findall(r"(?m)^(\w+) (\S+)$", (SOURCE / "tests/releases.txt").read_text()))
LATEST = list(VERSIONS)[-1]
HELPERS = ["aegislb-acme", "aegislb-alert", "aegislb-files"]
GIT = ["git", "--git-dir", str(SOURCE / ".git")]  # a tarball may be unpacked inside some other repository
CACHE = Path(os.environ.get("AEGISLB_RELEASES") or debian.CACHE).resolve()


def news():
    """Return what NEWS says about the versions after LATEST, as one line."""
    return " ".join(re.split(rf"(?m)^{re.escape(VERSIONS[LATEST])}\n=", (SOURCE / "NEWS").read_text())[0].split())


@functools.cache
def library_versions():
    """A cached build is outdated once an optional library is installed, or the distribution is upgraded."""
    return subprocess.getoutput("for name in libbpf libngtcp2 libnghttp3 libconfig libsodium; do "
                                "pkg-config --modversion $name 2>/dev/null; done")


def is_complete(cache):
    return (cache / "complete").exists() and (cache / "complete").read_text() == library_versions()


def require_commit(commit):
    """Skip the test unless this release can be built."""
    for tool in ("git", "autoreconf"):
        if not shutil.which(tool):
            pytest.skip(f"building release {commit} needs {tool}")
    if subprocess.run([*GIT, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True).returncode != 0:
        pytest.skip(f"release {commit} is not in the git history (tarball or shallow clone)")


def built_tree(commit=LATEST):
    """Return the directory with the release's sources and programs, or skip the test if there can be none."""
    cache = CACHE / f"release-{commit}"
    if is_complete(cache):
        return cache / "tree"
    require_commit(commit)
    cache.mkdir(parents=True, exist_ok=True)
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # other pytest processes wait for the first one's build
        if not is_complete(cache):
            (cache / "complete").unlink(missing_ok=True)
            build(commit, cache / "tree")
            (cache / "complete").write_text(library_versions())
    return cache / "tree"


def build(commit, tree):
    shutil.rmtree(tree, ignore_errors=True)  # left by an interrupted build
    tree.mkdir()
    # Flags and the job server of an enclosing make must not reach this build.
    inherited = ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "CFLAGS", "CPPFLAGS", "LDFLAGS", "srcdir")
    environment = {name: value for name, value in os.environ.items() if name not in inherited}
    environment["CONFIG_SHELL"] = "/bin/sh"  # starts faster than bash
    for command in (
        [*GIT, "archive", "--output", str(tree / "source.tar"), commit],
        ["tar", "--no-same-owner", "-xf", "source.tar"],
        ["autoreconf", "--install"],
        ["./configure", "--disable-dependency-tracking", "CFLAGS=-O0 -pipe -w"],
        ["make", f"-j{len(os.sched_getaffinity(0))}", "all"],
    ):
        result = subprocess.run(command, cwd=tree, env=environment, capture_output=True, text=True)
        assert result.returncode == 0, f"{' '.join(command)} failed in {tree}:\n{result.stderr[-4000:]}"


def install(tree, folder):
    """Replace the daemon and its helper programs in `folder`, as a package upgrade does. Return the daemon."""
    for name in (*HELPERS, "aegislb"):
        os.rename(shutil.copy(tree / name, folder / "new"), folder / name)
    return folder / "aegislb"


def start(node, program, **changes):
    """Start a node of a test cluster with this program."""
    with mock.patch("harness.town.AEGISLB", str(program)):
        return node.start(**changes)


if __name__ == "__main__":
    try:
        print(built_tree())
    except pytest.skip.Exception as reason:
        print(reason)
