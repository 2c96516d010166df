"""quick.txt, the selection that the README's test command runs."""

import os
import re
import subprocess
import sys

from harness.reference import TOP

FOLDER = TOP / "tests/e2e"
TEXT = (FOLDER / "quick.txt").read_text()


def test_each_chapter_has_a_quick_test():
    chapters = re.findall(r"(?m)^\| \[[^]]+\]\(doc/([\w-]+\.md)\) \|", (TOP / "README").read_text())
    assert chapters and re.findall(r"(?m)^# (\S+\.md)\n\w", TEXT) == chapters


def test_each_line_selects_a_test():
    names = re.findall(r"(?m)^\w.*", TEXT)
    result = subprocess.run([sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--collect-only", *names],
                            cwd=FOLDER, env={**os.environ, "PYTEST_ADDOPTS": ""}, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    assert not [name for name in names if name not in result.stdout], "a test marked `long` does not run"
