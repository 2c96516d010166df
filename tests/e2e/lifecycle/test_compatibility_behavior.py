"""The latest release and this version treat the same traffic alike, on the examples of that release's manual.

The traffic includes failures. The test compares statuses, chosen servers, forwarded paths, redirects and the exit codes
of commands. harness/behavior.py has the script. Empty INTENDED after a release.
"""

import re
from typing import NamedTuple

import pytest

from harness import examples, release
from harness.actors import AEGISCTL, AEGISLB
from harness.behavior import BehaviorLab

PARTS = 4


class Intended(NamedTuple):
    news: str  # words from NEWS
    difference: str  # a pattern for "STEP: OLD -> NEW"
    routes: str  # of a configuration that shows it


INTENDED: dict[str, Intended] = {}


def unintended(differences):
    patterns = [intended.difference for intended in INTENDED.values()]
    return sorted(line for line in differences if not any(re.fullmatch(pattern, line) for pattern in patterns))


def compare(folder, texts):
    """Yields each configuration, the release's results, and the differences."""
    tree = release.built_tree()
    with BehaviorLab(folder) as lab:
        for text, conf in lab.prepare(tree / "aegislb", texts):
            old = lab.observe(tree / "aegislb", tree / "aegisctl", text, conf)
            new = lab.observe(AEGISLB, AEGISCTL, text, conf)
            yield text, old, {f"{step}: {old.get(step)} -> {new.get(step)}" for step in old | new
                              if old.get(step) != new.get(step)}


def manual():
    """Divides the examples into a main set, which together uses every key, and the rest."""
    tree, seen, found = release.built_tree(), set(), {"main": [], "rest": []}
    blocks = filter(None, examples.code_blocks(tree, examples.reference_of(tree)))
    for texts in sorted(blocks, key=lambda texts: -len(texts[0])):
        keys = set(re.findall(r"(\w+) *=", texts[0]))
        found["rest" if keys <= seen else "main"].append(texts)
        seen |= keys
    return found


@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize("which", ["main", pytest.param("rest", marks=pytest.mark.long)])
def test_the_manuals_examples_behave_the_same(tmp_path, which, part):
    compared = list(compare(tmp_path, manual()[which][part::PARTS]))
    report = ["\n  ".join([text, *unintended(found)]) for text, _, found in compared if unintended(found)]
    assert not report, "\n".join(report)
    served = sum("changes: reload" in results for _, results, _ in compared)
    print(f"{len(compared)} examples, {served} served, {sum(len(results) for _, results, _ in compared)} steps")
    assert served > len(compared) / 2


@pytest.mark.parametrize("name", INTENDED)
def test_an_intended_difference_occurs(tmp_path, name):
    text = f'listeners = ({{ mode = "http"; bind = 80; routes = ({INTENDED[name].routes}); }});'
    [(_, _, found)] = compare(tmp_path, [[text]])
    assert any(re.fullmatch(INTENDED[name].difference, line) for line in found) and not unintended(found), found
    assert INTENDED[name].news in release.news()
