"""Every configuration that the latest release ships or documents loads without a new warning, and is routed as that
release routes it.
"""

import re
import tempfile
from pathlib import Path

import pytest

from harness import examples, release
from harness.actors import AEGISLB

ROUTING_GROUP = re.compile(r"listeners(\.routes(\.(match|split|redirect|rewrite).*)?)?")
SOURCES = {
    "files": examples.shipped_files,
    "corpus": examples.fuzz_corpus,
    "code blocks": lambda tree: examples.code_blocks(tree, examples.reference_of(tree)),
    "routing keys": lambda tree: examples.key_examples(examples.reference_of(tree), ROUTING_GROUP.fullmatch),
    "other keys": lambda tree: examples.key_examples(examples.reference_of(tree),
                                                     lambda group: not ROUTING_GROUP.fullmatch(group)),
}

# The examples of redirect.path and redirect.status are completed to a route for every path, which really loops.
LOOP = re.compile(r"redirect = {\n(status = 302; )?path = ")
# The example of a single key has no route that would use its group.
UNUSED = re.compile(r"(?m)^.*: (no route uses this backend|is unused: no listener sets tls.acme)\n")


@pytest.fixture
def root():
    with tempfile.TemporaryDirectory() as folder:  # tmp_path can be too long for a socket
        yield Path(folder)


def warned_keys(result):
    return set(re.findall(r"warning: \S+ (\S+)", result.stderr))


def compare(candidates, root, samples, may_warn=False):
    """Returns the number of configurations whose routes were compared."""
    released, compared = release.built_tree() / "aegislb", 0
    for file, other_host in examples.loadable(released, candidates, root, samples):
        text = file.read_text(errors="replace")
        check = examples.run(AEGISLB, file, "-c")
        assert check.returncode == 0 or examples.run(released, file, "-c").returncode, text + check.stderr
        if not may_warn and warned_keys(check) - warned_keys(other_host) and not LOOP.search(text):
            before = examples.run(released, file, "-c")  # it has more warnings than --explain
            assert warned_keys(check) <= warned_keys(before), text + check.stderr
        if "aegislb: note: " in check.stderr:  # NEWS announces that a route with a warning now inherits the rule
            assert "warning: " in examples.run(released, file, "-c").stderr, text + check.stderr
            continue
        for query in examples.queries(text):
            old = other_host if query == examples.OTHER_HOST else examples.run(released, file, "--explain", query)
            new = examples.run(AEGISLB, file, "--explain", query)
            assert (new.returncode, new.stdout) == (old.returncode, old.stdout), f"{query}\n{text}"
        compared += 1
    return compared


@pytest.mark.parametrize("source", [
    "files", "corpus", "code blocks", "routing keys", pytest.param("other keys", marks=pytest.mark.long)])
def test_explain_prints_the_same(source, root, tmp_path):
    candidates = SOURCES[source](release.built_tree())
    compared = compare(candidates, root, examples.sample_files(tmp_path), may_warn=source == "corpus")
    print(compared, "configurations")
    assert compared > 0


def test_the_other_keys_load_without_a_new_warning(root, tmp_path):
    """Runs the release only for the examples that this version objects to."""
    def has_objection(texts):
        check = examples.run(AEGISLB, examples.install(texts[0], root, samples), "-c")
        return check.returncode != 0 or UNUSED.sub("", check.stderr) != ""

    samples, candidates = examples.sample_files(tmp_path), SOURCES["other keys"](release.built_tree())
    assert candidates
    compare(filter(has_objection, candidates), root, samples)
