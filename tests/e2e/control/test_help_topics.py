"""`aegisctl help` explains every configuration key, kind of problem and cause of failure, without a daemon."""

import re
import subprocess

import pytest

from harness.actors import AEGISCTL
from harness.reference import ENTRIES, TOP, anchors


def run_help(*words):
    return subprocess.run([AEGISCTL, "-s", "/nonexistent", "help", *words], capture_output=True, text=True, check=True)


def help_of(*words):
    return run_help(*words).stdout


def listed(what):
    return re.findall(r"(?m)^  (\S+)", help_of(what))


def assert_pages_exist(text):
    assert "](" not in text
    for page, anchor in re.findall(r"\(doc/([^#)]+)#?([^)]*)\)", text):
        assert (TOP / "doc" / page).exists() and (not anchor or anchor in anchors(TOP / "doc" / page)), text


@pytest.mark.parametrize("is_nested", [
    pytest.param(False, id="top level"), pytest.param(True, id="nested", marks=pytest.mark.long)])
def test_every_key_has_its_entry_of_the_reference(is_nested):
    """The unit test of src/ctl/topics prints every key in one process."""
    assert listed("keys") == list(ENTRIES)
    for path, entry in ENTRIES.items():
        if ("." in path) != is_nested:
            continue
        text = help_of(path)
        assert re.search(rf"(?ms)^{path}\n\n\S.*^Type: +\S.*^Default: +\S.*^Example: .*^Places: +\S", text), text
        assert entry.example in text
        assert_pages_exist(text)


@pytest.mark.parametrize("word, path, line", [
    ("auth", "listeners.routes.auth",
     "Places:   a site, a listener, a listener's route, an entry of paths, a named middleware"),
    ("restart_wait", "backends.restart_wait", "  discovery.docker.restart_wait"),
    ("trusted_proxies", "listeners.trusted_proxies", "Places:   a listener"),
    ("health.interval", "backends.health.interval", 'Example:  health = { interval = "10s"; };'),
    ("sites[0].paths[1].auth.users", "listeners.routes.auth.users",
     'Example:  auth = { users = "/etc/aegislb/users"; };'),
    ("workers", "workers", "Places:   the top level"),
])
def test_a_short_name_or_the_path_from_an_error_finds_the_key(word, path, line):
    lines = help_of(word).splitlines()
    assert lines[0] == path and line in lines


def test_the_help_of_sites_lists_the_keys_of_routes_and_backends():
    keys = set(listed("sites"))
    assert {"host", "servers", "certificates", "health", "sticky", "restart_wait", "hsts", "paths"} <= keys
    assert not {"name", "sni", "alpn"} & keys


def test_a_word_that_is_a_command_and_a_key_gets_both():
    assert re.search(r"(?ms)\Ausage: aegisctl status.*^status\n.*^Type:", help_of("status"))


@pytest.mark.parametrize("word, meant", [("helth", "health"), ("gzip", "listeners.routes.compress"),
                                         ("no_qorum", "no_quorum"), ("htpasswd", "listeners.routes.auth")])
def test_a_near_miss_names_the_topic(word, meant):
    assert f"did you mean `aegisctl help {meant}`?" in run_help(word).stderr


def test_the_password_of_redis_also_leads_to_that_of_a_site():
    assert help_of("password").endswith("For a site, see `aegisctl help listeners.routes.auth`.\n")


def test_every_kind_of_problem_is_explained():
    source = "".join(path.read_text() for path in TOP.glob("src/**/*.c"))
    kinds = dict(re.findall(r"PROBLEM_KIND\(\s*(\w+),\s*PROBLEM_(\w+)", source))
    assert len(kinds) > 50 and sorted(listed("problems")) == sorted(kinds)
    for kind, severity in kinds.items():
        text = help_of(kind)
        assert re.search(rf"(?ms)^{kind}, a kind of problem\n\n\S.*^Severity: {severity.lower()}\n.*^Fix: +\S", text)
        assert_pages_exist(text)


def test_every_cause_is_explained_by_name_and_by_code():
    causes = re.findall(r"(?m)^  (\w+) +(\S\S)  ", help_of("causes"))
    assert len(causes) == (TOP / "lib/cause/cause.c").read_text().count("[END_") - 1  # one is the table's size
    for cause, code in causes:
        text = help_of(cause)
        assert re.search(rf"(?ms)^{cause}, a cause.*\n\n\S.*^End code: {code}\nFix: +\S", text) and "<" not in text
        assert_pages_exist(text)
    assert help_of("SC") == help_of("connect_failed") and help_of("SC") in (TOP / "doc/access-log.md").read_text()


@pytest.mark.parametrize("start, words", [
    ("trusted", ["trusted_proxies"]),
    ("backends.health.send", ["backends.health.send", "backends.health.send_hex"]),
    ("no_quo", ["no_quorum"]), ("connect_f", ["connect_failed"]), ("diagn", ["diagnose"]),
])
def test_completion_offers_the_topics(start, words):
    script = (f'. {TOP}/contrib/completion/aegisctl; COMP_WORDS=(aegisctl help "$2"); COMP_CWORD=2;'
              '_aegisctl "$1" "$2" help; echo "${COMPREPLY[@]}"')
    result = subprocess.run(["bash", "-c", script, "bash", AEGISCTL, start], capture_output=True, text=True)
    assert sorted(result.stdout.split()) == words
