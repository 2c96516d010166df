"""The manual's lists match the code, and its examples do not run as root."""

import re
from pathlib import Path

TOP = Path(__file__).parents[3]


def test_every_end_code_has_one_meaning():
    codes = re.findall(r'\[END_\w+\] = \{"(..)",\s+"(\w+)"', (TOP / "lib/cause/cause.c").read_text())
    assert codes and len(dict(codes)) == len(codes)


def test_complete_examples_set_user():
    """An example that listens on loopback only is meant to be run by an ordinary user. A shared one cannot set `user`."""
    blocks = [(page.name, block) for page in TOP.glob("doc/*.md")
              for block in re.findall(r"(?ms)^```conf\n(.*?)^```", page.read_text())]
    complete = [(name, block) for name, block in blocks
                if re.search(r"(?m)^listeners\b", block) and re.search(r'bind *= \["(?!127\.)', block)
                and not block.startswith("# The shared configuration")]
    assert complete
    assert [(name, block) for name, block in complete if not re.search(r'(?m)^user *= "aegislb";', block)] == []
