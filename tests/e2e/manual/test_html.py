"""`make html` renders the manual, whose search works without a web server. A broken reference fails the build."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.labs.dashboard_lab import chromium

TOP = Path(__file__).resolve().parents[3]

pytestmark = pytest.mark.skipif(not shutil.which("mkdocs"), reason="mkdocs is not installed")


def render(tree, site):
    return subprocess.run(["mkdocs", "build", "--config-file", tree / "contrib/manual/mkdocs.yml", "--site-dir", site],
                          env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def test_manual_renders_and_can_be_searched(tmp_path):
    site = tmp_path / "html"
    result = render(TOP, site)
    assert result.returncode == 0, result.stdout
    for page in site.rglob("*.html"):
        # MkDocs leaves a list, table or code block as text where its Markdown dialect differs from a forge's.
        text = re.sub(r"(?s)<pre.*?</pre>|<!--.*?-->", "", page.read_text())
        assert not re.findall(r"(?m)^(?:<p>)? *(?:- |\d\. |\||```).*", text), page.name

    with chromium(tmp_path) as browser:
        browser.open((site / "internals/membership.html").as_uri())
        assert browser.texts("nav [aria-current]") == ["Membership and identities"]
        browser.type("header input", "rotating the keys\n")
        browser.wait("#results a", "Nodes and keys › Rotating the keys")
        browser.click("#results a")
        browser.wait("h2:target", "Rotating the keys")
        assert browser.errors() == []


@pytest.mark.parametrize("text, errors", [
    ("[a](other.md#http3-and-tls) [b](../README.md) [c](../contrib/manual/hooks.py) [d](https://example.org/)", []),
    ("[a](missing.md) [b](../contrib/missing.py)", ["missing.md does not exist", "missing.py does not exist"]),
    ("[a](other.md#missing) [b](#absent) ![c](https://example.org/a.png)", [
        "other.html#missing names a missing section", "#absent names a missing section",
        "a.png is loaded from another host"]),
], ids=["valid", "missing files", "sections and other hosts"])
def test_only_a_broken_reference_fails_the_build(tmp_path, text, errors):
    shutil.copytree(TOP / "contrib/manual", tmp_path / "contrib/manual")
    (tmp_path / "doc/internals/decisions").mkdir(parents=True)
    for name in ("README.md", "NEWS", "SECURITY.md", "CONTRIBUTING.md", "LICENSE", "doc/reference.md",
                 "doc/architecture.md", "doc/internals/decisions/README.md"):
        (tmp_path / name).write_text("# Title\n")
    (tmp_path / "doc" / "other.md").write_text("# Other\n\n## HTTP/3, and `tls`\n")
    (tmp_path / "doc" / "page.md").write_text(f"# Page\n\n{text}\n")
    result = render(tmp_path, tmp_path / "html")
    assert (result.returncode != 0) == bool(errors) and all(error in result.stdout for error in errors), result.stdout
