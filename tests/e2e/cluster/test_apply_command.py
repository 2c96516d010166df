"""What `aegisctl apply`, `edit` and `rollback` read and print, on a cluster of one node."""

import re
import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.apply_lab import SITE, start_operator


@pytest.fixture
def operator(towns):
    return start_operator(towns)


def test_apply_prints_the_changes_and_its_errors(operator):
    text = SITE % ("one", "users")
    assert re.search(r"(?s)\+.*\"one\".*\nNew file users\n\+ user ann\n", operator.apply(text))
    wait_until(lambda: operator.show()["nodes"][0]["state"] == "current", 60, "the node to be current")
    assert operator.apply(text) == "No changes. Revision 1 of web is active.\n"
    operator.write_users("bob")
    assert "Changed file users\n- user ann\n+ user bob\n" in operator.apply(text, "--dry-run")
    assert "-    { host" in operator.run("apply", "--dry-run", "web", "-", stdin=text.replace("one", "two"))

    assert "web.conf:2: cannot read " in operator.apply(SITE % ("one", "missing"), status=1)
    assert "contains a private key" in operator.apply(SITE % ("one", operator.node.etc / "tls.key"), status=1)
    assert "web.conf:4: lgo: unknown key" in operator.apply(text + "lgo = {};\n", status=1)
    assert "has no settings" in operator.apply("# nothing\n", status=1)
    assert "not an admin key" in operator.apply(text, "--key", operator.node.keys, status=1)
    assert "No live node has" in operator.run("apply", "wbe", operator.folder / "web.conf", status=1)
    assert "no previous revision" in operator.run("rollback", "web", status=1)
    for words in (["apply", "web"], ["apply", "/etc/web.conf", "web"], ["rollback", "web", "1;reload"], ["edit", "-x"]):
        operator.run(*words, status=64)
    assert operator.numbers() == [1]

    wait_until((operator.node.state / "shared.revision").exists, 60, "the stored revision")
    for option, expected in (("-c", "revision 1 of"), ("--print-config", '"one"'), ("--print-firewall", " 80 "),
                             ("--explain=a.example", "line 2 of web.conf (shared revision 1)")):
        assert expected in subprocess.check_output([AEGISLB, "-f", operator.node.conf, option], text=True)


def test_edit_loses_neither_a_refused_edit_nor_newer_users(operator):
    users = operator.folder / "users"
    operator.apply(SITE % ("one", users))
    assert operator.run("edit", editor="true") == "No changes.\n"
    assert "the editor failed" in operator.run("edit", status=1)
    assert not list(operator.folder.glob("aegisctl.*"))
    output = operator.run("edit", editor="sed -i s/body/bdoy/", status=1)
    kept = Path(re.search(r"your edit is kept in (.*)", output)[1])
    assert "bdoy" in kept.read_text() and kept.parent.stat().st_mode & 0o777 == 0o700

    assert "+ user bob" in operator.run("edit", "--force", "web", users, editor="sed -i s/ann/bob/")
    output = operator.run("edit", "--force", editor="sed -i s/one/two/")
    assert "is older than the active revision's copy" in output and " user " not in output
    operator.write_users("bob", "cy")
    assert "+ user cy" in operator.run("edit", "--force", editor="true")
    assert "- user bob\n- user cy\n+ user ann\n" in operator.run("rollback", "--force", "--yes", "web", 1)
    assert operator.numbers() == [5, 4, 3, 2, 1]
