"""Every configuration that the latest release ships or documents loads without a new warning, and is routed as that
release routes it.
"""

import re
import tempfile
from pathlib import Path

import pytest

from harness import examples, release
from harness.actors import AEGISLB

SOURCES = {"files": examples.shipped_files, "corpus": examples.fuzz_corpus,
           "manual": lambda tree: examples.manual(tree, examples.reference_of(tree))}
PARTS = {"files": 1, "corpus": 1, "manual": 4}  # the manual takes too long for one test

# The examples of redirect.path and redirect.status are completed to a route for every path, which really loops.
LOOP = re.compile(r"redirect = {\n(status = 302; )?path = ")


def result_of(program, file, query):
    result = examples.run(program, file, "--explain", query)
    return result.returncode, result.stdout


def warned_keys(result):
    return set(re.findall(r"warning: \S+ (\S+)", result.stderr))


@pytest.mark.parametrize("source, part", [(source, part) for source in SOURCES for part in range(PARTS[source])])
def test_explain_prints_the_same(source, part, tmp_path):
    tree, samples, compared = release.built_tree(), examples.sample_files(tmp_path), 0
    texts = SOURCES[source](tree)[part::PARTS[source]]
    with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
        for file in examples.loadable(tree / "aegislb", texts, Path(root), samples):
            text = file.read_text(errors="replace")
            check = examples.run(AEGISLB, file, "-c")
            assert check.returncode == 0 or examples.run(tree / "aegislb", file, "-c").returncode, text + check.stderr
            if source != "corpus" and warned_keys(check) and not LOOP.search(text):
                before = examples.run(tree / "aegislb", file, "-c")
                assert warned_keys(check) <= warned_keys(before), text + check.stderr
            if "aegislb: note: " in check.stderr:  # NEWS announces that a route with a warning now inherits the rule
                assert "warning: " in examples.run(tree / "aegislb", file, "-c").stderr, text + check.stderr
                continue
            for query in examples.queries(text):
                old, new = (result_of(program, file, query) for program in (tree / "aegislb", AEGISLB))
                assert new == old, f"{query}\n{text}"
            compared += 1
    print(compared, "configurations")
    assert compared > 0
