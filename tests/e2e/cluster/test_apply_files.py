"""The files of a revision: includes, local keys, `export`, and an apply that changes nothing. One node runs."""

import re
import shutil
import socket
import subprocess

import pytest

from harness import release
from harness.actors import AEGISCTL, AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.apply_lab import HASH, SITE, start_operator

MAIN = """workers = 1;
@include "%s/cluster.conf"
backends = ( { name = "a"; servers = ["127.0.0.1:81"]; health = "off"; } );
listeners = ( { name = "web"; mode = "http"; bind = 80; routes = (
    { host = "a.example"; backend = "a"; }
    @include "routes/*.conf"  # one file for each host
); } );
@include "more.conf"
log = { level = "info"; };
"""
FILES = {
    "routes/b.conf": '{ host = "b.example"; backend = "b"; auth = { users = "users"; }; } # no line break',
    "routes/c.conf": '# The host c\r\n{ host = "c.example"; backend = "a"; auth = { users = "../users"; }; },\r\n',
    "routes/users": f"bob:{HASH}\n",
    "more.conf": '\nbackends = (\n    { name = "b"; servers = ["127.0.0.1:82"]; health = "off"; }\n);\n',
}


@pytest.fixture
def operator(towns):
    return start_operator(towns)


def write(operator, files):
    for name, text in files.items():
        (operator.folder / name).parent.mkdir(exist_ok=True)
        (operator.folder / name).write_bytes(text.encode())


def export(operator, *words):
    return subprocess.check_output([AEGISCTL, "-s", operator.node.socket, "export", *words]).decode()


def explain(operator, host):
    return subprocess.check_output([AEGISLB, "-f", operator.node.conf, f"--explain={host}"], text=True)


def test_included_files_are_part_of_the_revision_and_errors_name_them(operator):
    text = MAIN % operator.node.etc
    write(operator, FILES)
    output = operator.apply(text)
    assert "+++ routes/b.conf\n" in output and "New file routes/users\n+ user bob\n" in output
    assert "admin_keys" not in output and "#@" not in output
    operator.settle()
    assert "line 2 of routes/c.conf (shared revision 1)" in explain(operator, "c.example")

    assert "web.conf:9: log.levl: unknown key" in operator.apply(text.replace("level", "levl"), status=1)
    assert re.search(r"web.conf:8: @include: cannot read .*less.conf",
                     operator.apply(text.replace("more", "less"), status=1))
    for wrong, message in ((FILES["more.conf"].replace("health", "helth"), "more.conf:3: backends[1].helth: unknown"),
                           ("\nlog = {};", "web.conf:9: log: already set at more.conf:2"),
                           ('@include "web.conf"', "it includes itself"),
                           ("/* open", "more.conf:1: the comment is never closed"),
                           ("\nworkers = 7;", "more.conf:2: workers: "),
                           ((operator.node.etc / "tls.key").read_text(), "more.conf contains a private key")):
        write(operator, {"more.conf": wrong})
        assert message in operator.apply(text, status=1)
    assert "+    { name = \"b\"; servers = [\"127.0.0.1:83\"]" in operator.run(
        "edit", "--force", "web", "more.conf", editor="sed -i s/82/83/")
    assert "warning" not in operator.run("edit", "--force", editor="sed -i s/info/notice/")
    assert export(operator) == text.replace("info", "notice") and ":83" in export(operator, "--file", "more.conf")


def test_the_latest_release_loads_a_revision_with_included_files(operator):
    daemon = release.built_tree() / "aegislb"
    write(operator, FILES)
    operator.apply(MAIN % operator.node.etc)
    wait_until((operator.node.state / "shared.revision").exists, 60, "the stored revision")
    printed = subprocess.check_output([daemon, "-f", operator.node.conf, "--print-config"], text=True)
    assert all(word in printed for word in ("b.example", "c.example", "127.0.0.1:82", "routes/users"))


def test_a_local_key_is_accepted_only_with_the_nodes_own_value(operator):
    text = SITE % ("one", "users")
    output = operator.apply(text + "workers = 2;\n", status=1)
    assert re.search(rf"{socket.gethostname()}: web.conf:4: workers: differs from this node's own", output), output
    operator.apply(text + f'workers = 1; shared = "web"; node = "{socket.gethostname()}";\n'
                   "limits = { mirrored_connections = 32768; };\n")


def test_export_restores_lost_files_without_an_admin_key(operator):
    text, key = MAIN % operator.node.etc, operator.node.etc / "admin.key"
    write(operator, FILES)
    operator.apply(text)
    operator.settle()
    shutil.rmtree(operator.folder)
    operator.folder.mkdir()
    key.rename(operator.folder / "key")
    assert export(operator) == export(operator, "web") == export(operator, "web", "1") == export(operator, "1") == text
    assert {name: export(operator, "--file", name) for name in FILES} == FILES
    assert "  routes/users\n" in operator.run("export", "--file", "other", status=1)
    assert "has no revision 2" in operator.run("export", "web", 2, status=1)
    (operator.folder / "key").rename(key)
    write(operator, {"found.conf": text})
    assert "No changes." in operator.run("apply", operator.folder / "found.conf")


def test_the_name_defaults_to_the_nodes_own(operator):
    for body in ("one", "two"):
        write(operator, {"web.conf": SITE % (body, "users")})
        operator.run("apply", "--force", "--yes", operator.folder / "web.conf")
    first = operator.show()["revisions"][-1]["id"]
    for words, number in (([], 1), ([2], 2), ([first[:8]], 1), (["web"], 4)):
        assert f"Restoring revision {number} of web" in operator.run("rollback", "--force", *words)


def trusted(operator):
    return (operator.node.etc / "cluster.conf").read_text()


def add_second_key(operator, text):
    """Applies the text with the first key, and returns that key's public half."""
    etc = operator.node.etc
    operator.apply(text)
    first = operator.run("cluster", "admin-key", "list", "--dir", etc).split()[0]
    (etc / "admin.key").rename(operator.folder / "first.key")
    operator.run("cluster", "admin-key", "new", "--dir", etc)
    operator.run("reload")
    operator.settle()
    return first


@pytest.mark.parametrize("order", [r"\1, \2", r"\2, \1"], ids=["listed last", "listed first"])
def test_an_unchanged_apply_with_a_new_admin_key_lets_the_old_one_be_revoked(operator, order):
    text, old = SITE % ("one", "users"), ["--key", operator.folder / "first.key"]
    first = add_second_key(operator, text)
    (operator.node.etc / "cluster.conf").write_text(re.sub('("admin1-.*"), ("admin1-.*")', order, trusted(operator)))
    assert "Revision 2 of web is active" in operator.apply(text)
    operator.settle()
    assert re.match("No changes.*\n.*--sign-again", operator.apply(text, *old))
    assert operator.apply(text) == "No changes. Revision 2 of web is active.\n"
    operator.run("cluster", "admin-key", "remove", first, "--dir", operator.node.etc, "-f", operator.node.conf)
    operator.run("reload")
    assert "admin_keys" in operator.apply(SITE % ("two", "users"), *old, status=1)
    assert operator.numbers() == [2, 1]


def test_rollback_undoes_a_change_that_was_applied_with_both_admin_keys(operator):
    add_second_key(operator, SITE % ("one", "users"))
    for body, options in (("two", []), ("three", ["--key", operator.folder / "first.key"]), ("three", [])):
        operator.apply(SITE % (body, "users"), *options)
        operator.settle()
    operator.run("rollback", "--force")
    assert '"two"' in export(operator)


def test_the_key_of_the_stored_revision_is_removed_only_after_signing_again(operator):
    etc, text = operator.node.etc, SITE % ("one", "users")
    first = add_second_key(operator, text)
    remove, before = ["cluster", "admin-key", "remove", "--dir", etc, "-f", operator.node.conf], trusted(operator)
    assert "apply --sign-again" in operator.run(*remove, first, status=1) and trusted(operator) == before
    assert "Revision 2 of web is active" in operator.run("apply", "--sign-again", "--force")
    operator.settle()
    operator.run(*remove, first)
    operator.run("reload")
    operator.run("cluster", "admin-key", "add", first, "--dir", etc)
    operator.run("reload")
    operator.settle()
    operator.apply(text, "--sign-again", "--key", operator.folder / "first.key")
    operator.settle()

    operator.run("cluster", "admin-key", "remove", first, "--dir", etc)  # this does not find the node's own file
    assert "apply again with another one" in operator.run("reload", status=1)
    assert "Revision 4 of web is active" in operator.apply(text)
    operator.run("reload")
