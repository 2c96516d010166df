"""Provides built trees of the releases that this version must stay compatible with.

Each release is built from git history, once, in a folder release-COMMIT. That folder is next to the program under test,
where `make clean` removes it, or in the folder that AEGISLB_RELEASES names.
`python3 -m harness.release` builds all releases.
"""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path
from unittest import mock

import pytest

from harness.actors import AEGISLB

FIRST, SECOND, THIRD, LATEST = "66b89ab", "da963d65", "1dbed60f", "f4ba2497"
HELPERS = ["aegislb-acme", "aegislb-alert"]
PROGRAMS = {FIRST: ["aegislb", "aegisctl"], SECOND: ["aegislb", "aegisctl", *HELPERS],
            THIRD: ["aegislb", "aegisctl", *HELPERS], LATEST: ["aegislb", "aegisctl", *HELPERS]}
COMMITS = list(PROGRAMS)
SOURCE = Path(__file__).resolve().parents[3]
GIT = ["git", "--git-dir", str(SOURCE / ".git")]  # a tarball may be unpacked inside some other repository


def built_tree(commit=FIRST):
    """Return the directory with the release's sources and programs, or skip the test if there can be none."""
    cache = Path(os.environ.get("AEGISLB_RELEASES") or Path(AEGISLB).resolve().parent).resolve() / f"release-{commit}"
    if (cache / "complete").exists():
        return cache / "tree"
    for tool in ("git", "autoreconf"):
        if not shutil.which(tool):
            pytest.skip(f"building release {commit} needs {tool}")
    if subprocess.run([*GIT, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True).returncode != 0:
        pytest.skip(f"release {commit} is not in the git history (tarball or shallow clone)")
    cache.mkdir(parents=True, exist_ok=True)
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # other pytest processes wait for the first one's build
        if not (cache / "complete").exists():
            build(commit, cache / "tree")
            (cache / "complete").touch()
    return cache / "tree"


def build(commit, tree):
    shutil.rmtree(tree, ignore_errors=True)  # left by an interrupted build
    tree.mkdir()
    # Flags and the job server of an enclosing make must not reach this build.
    inherited = ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "CFLAGS", "CPPFLAGS", "LDFLAGS", "srcdir")
    environment = {name: value for name, value in os.environ.items() if name not in inherited}
    for command in (
        [*GIT, "archive", "--output", str(tree / "source.tar"), commit],
        ["tar", "--no-same-owner", "-xf", "source.tar"],
        ["autoreconf", "--install"],
        ["./configure", "--disable-dependency-tracking", "CFLAGS=-O0"],
        ["make", f"-j{len(os.sched_getaffinity(0))}", *PROGRAMS[commit]],
    ):
        result = subprocess.run(command, cwd=tree, env=environment, capture_output=True, text=True)
        assert result.returncode == 0, f"{' '.join(command)} failed in {tree}:\n{result.stderr[-4000:]}"


def install(tree, folder):
    """Replace the daemon and its helper programs in `folder`, as a package upgrade does. Return the daemon."""
    for name in ("aegislb-acme", "aegislb-alert", "aegislb"):
        if (tree / name).exists():
            os.rename(shutil.copy(tree / name, folder / "new"), folder / name)
    return folder / "aegislb"


def start(node, program, **changes):
    """Start a node of a test cluster with this program."""
    with mock.patch("harness.town.AEGISLB", str(program)):
        return node.start(**changes)


if __name__ == "__main__":
    try:
        print(*map(built_tree, COMMITS), sep="\n")
    except pytest.skip.Exception as reason:
        print(reason)
