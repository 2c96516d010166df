"""How CI chooses the tests that run again under ASan."""

import subprocess
from pathlib import Path

from harness import selection

PROGRAM = """int first(void)
{
    return 0;
}

int second(void)
{
    int result = %d;

    return result;
}
"""


def test_a_changed_line_stands_for_its_whole_function(tmp_path, monkeypatch):
    def git(*arguments):
        return subprocess.run(["git", "-c", "user.name=t", "-c", "user.email=t@example.com", *arguments],
                              cwd=tmp_path, check=True, capture_output=True)

    (tmp_path / "src").mkdir()
    (tmp_path / "src/a.c").write_text(PROGRAM % 1)
    for arguments in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "release"]):
        git(*arguments)
    (tmp_path / "src/a.c").write_text(PROGRAM % 2)
    for name, value in (("SOURCE", tmp_path), ("GIT", ["git"]), ("LATEST", "HEAD")):
        monkeypatch.setattr(selection.release, name, value)
    assert selection.changed_functions() == {"src/a.c": set(range(6, 12))}


def test_a_test_is_chosen_for_what_it_adds_at_its_cost():
    common, rare, changed = (1 << 1000) - 1, 1 << 1000, 1 << 1001
    reached = {"cheap": common, "costly duplicate": common, "rare": common | rare, "changed": common | changed}
    seconds = {"cheap": 0.01, "costly duplicate": 2, "rare": 0.5, "changed": 0.5}
    assert list(selection.choose(reached, seconds, changed)) == ["cheap", "changed"]
    assert list(selection.choose(reached, seconds, 0)) == ["cheap"]


def test_the_folders_that_always_run_under_asan_have_tests_and_no_subfolders_with_tests():
    for folder in selection.ALWAYS:
        assert {test.parent.name for test in (Path(__file__).parents[1] / folder).rglob("test_*.py")} == {folder}
