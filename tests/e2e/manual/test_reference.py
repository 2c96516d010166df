"""The configuration reference covers every key, and every documented example loads with `aegislb -c`.

A ```conf block is a complete file if it sets `listeners` and `backends`. Any other block is a fragment: the settings
of one group, or list elements in braces. reference.py supplies the rest. Use ```text for a block that must not load.
"""

import grp
import os
import pwd
import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.actors import AEGISLB, Authority
from harness.lab import without_installed_folders
from harness.reference import ENTRIES, GROUPS, REFERENCE, TOP, candidates, in_each_mode, keys_of

BLOCK = re.compile(r"^ *```conf\n(.*?)^ *```", re.M | re.S)
PAGES = [str(page.relative_to(TOP)) for page in sorted([*TOP.glob("*.md"), *TOP.glob("doc/**/*.md")])
         if BLOCK.search(page.read_text())]
SYSTEM_PATH = re.compile(r'"/((?:etc|run|var)/[^"\n]+)"')


def output_of(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def sample_files(tmp_path_factory):
    """The contents of the files that examples name under /etc, by a pattern for the path. The first match wins."""
    folder = tmp_path_factory.mktemp("reference")
    Authority(folder, 0).openssl("req -x509 -nodes -days 90 -subj /CN=example.com -keyout site.key -out site.crt "
                                 "-addext subjectAltName=DNS:example.com " + Authority.KEY)
    (folder / "crl.cnf").write_text("[ca]\ndefault_ca = crl\n[crl]\ndatabase = /dev/null\n")
    return {
        r"\.crl$": output_of("openssl", "ca", "-gencrl", "-config", folder / "crl.cnf", "-cert", folder / "site.crt",
                             "-keyfile", folder / "site.key", "-md", "sha256", "-crldays", "90"),
        r"cluster\.key$": output_of(AEGISLB, "--genkey"),
        r"/tls\.key$": output_of(AEGISLB, "--genkey"),
        r"acme\.json$": '{"letsencrypt": {"Account": null, "Certificates": null}}',
        r"\.(pem|crt|cer|key)$": (folder / "site.crt").read_text() + (folder / "site.key").read_text(),
        r"\.url$": "http://127.0.0.1:9000/hook\n",
        r"\.token$": "123456:token\n",
        r"users|htpasswd": "user:" + output_of("openssl", "passwd", "-6", "secret"),
        r"": "# placeholder\n",
    }


def create_files(root, text, sample_files):
    (root / "conf.d").mkdir()
    for name in SYSTEM_PATH.findall(text):
        is_certificate_folder = re.search(r"/(certs|live|live/[^/]+)/?$", name)
        path = root / name / "site.pem" if is_certificate_folder else root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if name.startswith("etc/"):
            matches = [pattern for pattern in sample_files if re.search(pattern, str(path.relative_to(root)))]
            path.write_text(sample_files[matches[0]])
            path.chmod(0o600 if path.suffix == ".key" else 0o700)


@pytest.fixture
def check(sample_files):
    """Runs `aegislb -c` on a file's text, with its paths in a temporary directory and the current user as `user`."""
    def run(text):
        with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
            create_files(Path(root), text, sample_files)
            text = SYSTEM_PATH.sub(rf'"{root}/\1"', text)
            text = text.replace('"/usr/share/aegislb/notify/', f'"{TOP}/contrib/notify/')
            text = re.sub(r'\buser *= "aegislb"', f'user = "{pwd.getpwuid(os.getuid()).pw_name}"', text)
            text = re.sub(r'\bgroup *= "aegislb"', f'group = "{grp.getgrgid(os.getgid()).gr_name}"', text)
            Path(root, "example.conf").write_text(text)
            result = subprocess.run([*without_installed_folders(), AEGISLB, "-c", "-f", f"{root}/example.conf"],
                                    capture_output=True, text=True)
        assert result.returncode in (0, 78), result.stderr
        return result
    return run


def load_errors(check, files):
    """Returns "" if one of the files loads and none of its settings is ignored. Otherwise returns the messages."""
    errors = []
    for text in files:
        result = check(text)
        if result.returncode == 0 and "has no effect" not in result.stderr:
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


def test_no_group_accepts_an_undocumented_key(check):
    """Names such as `timeout` occur in several groups, so this tries every name in every group."""
    names, undocumented = parser_keys(), set()
    for group, documented in GROUPS.items():
        others = names - documented.keys()
        if group == "listeners.rate_limit":
            others -= {"requests", "on_failure"}  # these replace all errors with advice to move the limit to a route
        for batch in (sorted(others)[0::2], sorted(others)[1::2]):  # a group may have at most 256 keys
            for text in in_each_mode("\n".join(f"{key} = 0;" for key in batch), group):
                errors = check(text).stderr
                rejected = set(re.findall(r"(\S+): (?:unknown key|requires mode)", errors.replace("[0]", "")))
                if not any(f"{group}.".startswith(f"{path}.") for path in rejected):  # the group exists in this mode
                    undocumented |= {f"{group}.{key}".lstrip(".") for key in batch} - rejected
    assert not undocumented, f"missing from {REFERENCE.name}"


@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group or "top level")
def test_example_of_each_key_loads(check, group):
    for key, entry in GROUPS[group].items():
        assert key in keys_of(entry.example)
        errors = load_errors(check, in_each_mode(entry.example, group))
        assert not errors, errors


@pytest.mark.parametrize("page", PAGES)
def test_conf_blocks_load(check, page):
    for block in BLOCK.findall((TOP / page).read_text()):
        errors = load_errors(check, candidates(block))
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
