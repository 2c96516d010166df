"""The configuration reference covers every key, and every documented example loads with `aegislb -c`.

A ```conf block is a complete file if it sets `listeners` and `backends`. Any other block is a fragment: the settings
of one group, or list elements in braces. reference.py supplies the rest. Use ```text for a block that must not load.
"""

import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness import examples
from harness.actors import AEGISLB
from harness.examples import BLOCK, output_of
from harness.lab import without_installed_folders
from harness.reference import (ENTRIES, GROUPS, MIDDLEWARE, MODES, REFERENCE, TOP, candidates, expand, in_each_mode,
                               keys_of)

PAGES = [str(page.relative_to(TOP)) for page in sorted([*TOP.glob("*.md"), *TOP.glob("doc/**/*.md")])
         if BLOCK.search(page.read_text())]


@pytest.fixture(scope="module")
def sample_files(tmp_path_factory):
    return examples.sample_files(tmp_path_factory.mktemp("reference"))


@pytest.fixture
def check(sample_files):
    """Runs `aegislb -c` on a file's text, with its paths in a temporary directory and the current user as `user`."""
    def run(text):
        with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
            file = examples.install(text, Path(root), sample_files)
            result = subprocess.run([*without_installed_folders(), AEGISLB, "-c", "-f", file],
                                    capture_output=True, text=True)
        assert result.returncode in (0, 78), result.stderr
        return result
    return run


def load_errors(check, files, unwanted="has no effect|unprotected route"):
    """Returns "" if one of the files loads without an ignored setting or an unprotected route, or else the messages."""
    errors = []
    for text in files:
        result = check(text)
        if result.returncode == 0 and not re.search(unwanted, result.stderr):
            return ""
        errors.append(f"{text}\n{result.stderr}")
    return "\n".join(errors) or "no group in the reference has all of these keys"


def parser_keys():
    """Returns the names in the parser's key tables, the macros that supply rows to them, and the middleware types."""
    source = "\n".join(path.read_text() for path in TOP.glob("src/**/*.[ch]"))
    tables = re.findall(r"struct config_(?:key \w+\[\]|middleware_type \w+) = \{.*?\};\n", source, re.S)
    macros = re.findall(r"#define \w+_KEYS\b(?:.*\\\n)+.*", source)
    return set(re.findall(r'(?:\.name = |[A-Z]\()[\s\\]*"([a-z]\w*)"', "".join(tables + macros)))


def test_each_key_has_one_entry_with_type_default_and_example():
    assert re.findall(r"^### ([a-z]\S*)$", REFERENCE.read_text(), re.M) == list(ENTRIES)
    assert GROUPS.keys() - ENTRIES.keys() == {""}


def test_reference_and_parser_have_the_same_key_names():
    assert parser_keys() == {key for keys in GROUPS.values() for key in keys}


def test_each_middleware_key_names_its_other_groups():
    for key in MIDDLEWARE:
        groups = ["middleware"] if f"listeners.{key}" in ENTRIES else ["listeners", "middleware"]
        example = ENTRIES[f"listeners.routes.{key}"].example
        assert f"`{example}`\n- Also in: {', '.join(f'`{group}`' for group in groups)}\n" in REFERENCE.read_text()


def test_no_group_accepts_an_undocumented_key(check):
    """Names such as `timeout` occur in several groups, so this tries every name in every group."""
    names, undocumented = parser_keys(), set()
    for group, documented in GROUPS.items():
        others = names - documented.keys()
        if group == "listeners.rate_limit":
            others -= {"requests", "on_failure"}  # these replace all errors with advice to move the limit to a route
        batches = sorted(others)[0::2], sorted(others)[1::2]  # a group may have at most 256 keys
        for mode in MODES if group.startswith("listeners") else MODES[:1]:
            for batch in batches:
                errors = check(expand("\n".join(f"{key} = 0;" for key in batch), group, mode)).stderr
                rejected = set(re.findall(r"(\S+): (?:unknown key|requires mode)", errors.replace("[0]", "")))
                if any(f"{group}.".startswith(f"{path}.") for path in rejected):
                    break  # the group does not exist in this mode
                undocumented |= {f"{group}.{key}".lstrip(".") for key in batch} - rejected
    assert not undocumented, f"missing from {REFERENCE.name}"


def examples_in_errors(check, group, keys):
    """Gives the keys a fraction, which no key takes, and returns the example that ends the error of each."""
    found = {}
    for text in examples.likeliest_first(in_each_mode(" ".join(f"{key} = 0.5;" for key in keys), group), group):
        errors = check(text).stderr.replace("[0]:", ":").replace("[0].", ".")
        for key in keys:
            path = re.escape(f"{group}.{key}".lstrip("."))
            if error := re.search(rf" {path}(?:\.address)?: (?!unknown key|requires mode).*? Example: (.*)", errors):
                found.setdefault(key, error[1])
        if len(found) == len(keys):
            break
    return found


@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group or "top level")
def test_the_error_of_each_key_has_its_example_and_that_loads(check, group):
    found = examples_in_errors(check, group, GROUPS[group])
    for key, entry in GROUPS[group].items():
        assert key in keys_of(entry.example)
        # The other keys can hide or change this one's error.
        assert found.get(key) == entry.example or examples_in_errors(check, group, [key]) == {key: entry.example}, key
        if key == "local_hosts":  # It needs a second listener, so a page has the complete file, which is loaded too.
            assert entry.example in "".join(BLOCK.findall((TOP / "doc/listeners.md").read_text()))
            continue
        # One key alone cannot use its middleware or backend.
        errors = load_errors(check, examples.likeliest_first(in_each_mode(entry.example, group), group),
                             "has no effect(?!, because no route sends)|unprotected route(?!.*nothing uses it)")
        assert not errors, errors


def as_local_file(block):
    """A shared configuration relies on the node's `cluster` group, and has its user file beside it."""
    if not block.startswith("# The shared configuration"):
        return block
    include = '@include "/etc/aegislb/cluster.conf"' * ("backends" in keys_of(block))
    return block.replace('"users"', '"/etc/aegislb/users"') + include


@pytest.mark.parametrize("page", PAGES)
def test_conf_blocks_load(check, page):
    for block in BLOCK.findall((TOP / page).read_text()):
        errors = load_errors(check, candidates(as_local_file(block)))
        assert not errors, f"{block}\n{errors}"


@pytest.mark.parametrize("name", sorted(path.name for path in TOP.glob("etc/*.conf")))
def test_example_file_loads(check, name):
    errors = load_errors(check, [(TOP / "etc" / name).read_text()])
    assert not errors, errors


@pytest.mark.parametrize("block", [
    'intervall = "5s";',
    'health = { interval = "soon"; };',
    'health = { type = "tcp"; path = "/health"; };',
    '{ host = "example.com"; path = "/"; }',
    'listeners = ( { name = "a"; bind = 443; default_backend = "missing"; } ); backends = ();',
])
def test_wrong_example_is_detected(check, block):
    assert load_errors(check, candidates(block))


def test_man_page_has_every_key_and_no_markdown():
    page = output_of("awk", "-f", TOP / "doc/man/md2man.awk", REFERENCE)
    assert re.findall(r"^\.SS ([a-z]\S*)\nType: ", page, re.M) == list(ENTRIES)
    assert not re.findall(r"`|\]\(|^\||<!", page, re.M)
    assert page.count(r"\fB") == page.count(r"\fR")
    assert r'"User\-agent: *\enDisallow: /\en"' in page
