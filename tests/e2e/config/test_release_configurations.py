"""Every configuration that an earlier release ships or documents loads, and is routed as that release routes it.

Those of the latest release get no new warning.
"""

import re
import tempfile
from pathlib import Path

import pytest

from harness import examples, release
from harness.actors import AEGISLB

SOURCES = {"files": examples.shipped_files, "corpus": examples.fuzz_corpus,
           "manual": lambda tree: examples.manual(tree, examples.reference_of(tree))}

# The sentences that were reworded before release f4ba2497.
REWORDED = [("per 60000 ms", "per 1m"), (r"per (\d+)000 ms", r"per \1s"),
            ("sticky   by the cookie", "sticky   cookie"),
            (": not seen in mode passthrough, it decides nothing", " (ignored in passthrough mode)"),
            ("200 while a server is up of each of (.*); else 503",
             r"200 if each of these backends has a server up: \1; otherwise 503")]

# The examples of redirect.path and redirect.status are completed to a route for every path, which really loops.
LOOP = re.compile(r"redirect = {\n(status = 302; )?path = ")


def result_of(program, file, query, commit):
    result = examples.run(program, file, "--explain", query)
    text = result.stdout
    if commit in (release.FIRST, release.SECOND, release.THIRD):
        for old, new in REWORDED:
            text = re.sub(old, new, text)
    if commit == release.FIRST:  # it applies rate limits, but does not show them
        text = re.sub(r"(?m)^  limit .*\n", "", text)
    return result.returncode, text


def warned_keys(result):
    return set(re.findall(r"warning: \S+ (\S+)", result.stderr))


def parts(commit, source):
    """The latest release's manual takes too long for one test."""
    return 4 if source == "manual" and commit == release.LATEST else 1


def examples_of(commit, source):
    """Leave out what the latest release has too. Its own case checks those examples, and it passed this test."""
    texts = SOURCES[source](release.built_tree(commit))
    assert texts
    repeated = [] if commit == release.LATEST else SOURCES[source](release.built_tree(release.LATEST))
    return [text for text in texts if text not in repeated]


@pytest.mark.parametrize("commit, source, part", [(commit, source, part) for commit in release.COMMITS
                                                  for source in SOURCES for part in range(parts(commit, source))])
def test_explain_prints_the_same(commit, source, part, tmp_path):
    tree, samples, compared = release.built_tree(commit), examples.sample_files(tmp_path), 0
    texts = examples_of(commit, source)[part::parts(commit, source)]
    with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
        for file in examples.loadable(tree / "aegislb", texts, Path(root), samples):
            text = file.read_text(errors="replace")
            check = examples.run(AEGISLB, file, "-c")
            assert check.returncode == 0 or examples.run(tree / "aegislb", file, "-c").returncode, text + check.stderr
            if commit == release.LATEST and source != "corpus" and warned_keys(check) and not LOOP.search(text):
                before = examples.run(tree / "aegislb", file, "-c")
                assert warned_keys(check) <= warned_keys(before), text + check.stderr
            for query in examples.queries(text):
                old, new = (result_of(program, file, query, commit) for program in (tree / "aegislb", AEGISLB))
                assert new == old, f"{query}\n{text}"
            compared += 1
    print(compared, "configurations")
    assert compared > 0 or not texts
