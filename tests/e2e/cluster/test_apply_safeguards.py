"""A change of meaning does not pass without a word: a lost host or guard, and an edit that needs `apply`."""

import contextlib
import os
import pty
import re
import select
import signal
import subprocess
import time

import pytest

from harness.actors import AEGISCTL
from harness.lab import SLOW, wait_until
from harness.labs.cluster.apply_lab import HASH, SITE, start_operator

GUARDED = SITE % ("one", "users")
OPEN = GUARDED.replace('auth = { users = "users"; };', "")
QUESTION = "Apply anyway? [y/N] "
LOSS = "warning: a.example loses authentication"


@pytest.fixture
def operator(towns):
    return start_operator(towns)


class Terminal(contextlib.AbstractContextManager):
    def __init__(self, operator, *words, editor="false"):
        self.master, slave = pty.openpty()
        self.output = ""
        self.popen = subprocess.Popen([AEGISCTL, "-s", operator.node.socket, *map(str, words), "--force"],
                                      stdin=slave, stdout=slave, stderr=slave,
                                      env={**os.environ, "EDITOR": editor, "TMPDIR": str(operator.folder)})
        os.close(slave)

    def __exit__(self, *_):
        self.popen.kill()
        self.popen.wait()
        os.close(self.master)

    def asks(self):
        """Reads up to the question, or to the end."""
        with contextlib.suppress(OSError):
            while not self.output.endswith(QUESTION):
                assert select.select([self.master], [], [], 60 * SLOW)[0], self.output
                self.output += os.read(self.master, 4096).decode()
        return self.output.endswith(QUESTION)

    def answer(self, line):
        os.write(self.master, line.encode())
        self.output += "\n"
        assert not self.asks()
        return self.popen.wait()


def test_a_script_is_warned_and_a_terminal_is_asked(operator):
    file = operator.folder / "web.conf"
    operator.apply(GUARDED)
    file.write_text(OPEN)
    for refusal in ("\n", "\x04"):
        with Terminal(operator, "apply", file) as terminal:
            assert terminal.asks() and LOSS in terminal.output and terminal.answer(refusal) == 1
    assert operator.numbers() == [1] and not operator.show().get("last_failure")
    with Terminal(operator, "apply", file) as terminal:
        assert terminal.asks() and terminal.answer("y\n") == 0 and terminal.output.count(LOSS) == 1

    with Terminal(operator, "rollback") as terminal:  # this adds the password
        assert not terminal.asks() and terminal.popen.wait() == 0 and terminal.output.count("Checked on") == 1
    for words in (["rollback"], ["edit"]):
        with Terminal(operator, *words, editor="sed -i s/a.example/b.example/") as terminal:
            assert terminal.asks() and terminal.answer("n\n") == 1
    assert "a.example is removed" in terminal.output and "your edit is kept" in terminal.output
    with Terminal(operator, "rollback", "--yes") as terminal:
        assert not terminal.asks() and terminal.popen.wait() == 0 and LOSS in terminal.output

    file.write_text(OPEN.replace("a.example", "b.example"))
    script = subprocess.run([AEGISCTL, "-s", operator.node.socket, "apply", "--force", file], input="",
                            capture_output=True, text=True)
    assert script.returncode == 0 and "warning: a.example is removed\n" in script.stderr


def test_a_slow_answer_counts_but_overwrites_no_other_revision(operator):
    operator.apply(GUARDED)
    file = operator.folder / "open.conf"
    file.write_text(OPEN)
    with Terminal(operator, "apply", file) as terminal:
        assert terminal.asks()
        operator.apply(GUARDED.replace("one", "two"))
        assert terminal.answer("y\n") == 1 and "committed in the meantime" in terminal.output
    with Terminal(operator, "apply", file) as terminal:
        assert terminal.asks()
        time.sleep(11)  # the daemon abandons an apply whose client is silent for 10 s
        assert terminal.answer("y\n") == 0
    assert operator.numbers() == [3, 2, 1]


def test_the_question_continues_only_without_any_input(operator):
    operator.apply(GUARDED)
    file = operator.folder / "open.conf"
    file.write_text(GUARDED.replace("a.example", "b.example"))
    with Terminal(operator, "apply", file) as hesitant:
        assert hesitant.asks()
        os.write(hesitant.master, b"n")
        with Terminal(operator, "apply", file) as script:
            assert script.asks() and script.answer("") == 0
        assert "will continue after 20 s without any input" in script.output
        assert hesitant.answer("") == 1 and "The answer is unfinished" in hesitant.output
    assert operator.numbers() == [2, 1]


def test_silence_restores_no_user_and_removes_no_guard(operator):
    operator.write_users("ann", "bob")
    operator.apply(GUARDED.replace('"a.example"', '["a.example", "b.example"]'))
    operator.run("edit", "--force", "web", "users", editor="sed -i /bob/d")
    file = operator.folder / "open.conf"
    file.write_text(OPEN)
    with Terminal(operator, "apply", file) as reader:
        assert reader.asks() and LOSS in reader.output and "b.example is removed" in reader.output
        with Terminal(operator, "apply", operator.folder / "web.conf") as stale:
            assert stale.asks() and "+ user bob" in stale.output and stale.answer("") == 1
        assert reader.answer("") == 1
    assert all("will be canceled after 20 s" in t.output and "--yes" in t.output for t in (reader, stale))
    assert operator.numbers() == [2, 1]


def unapplied(operator):
    return re.findall(r"(\S+) has changed, but", operator.run("show", "problems"))


def test_a_reload_names_the_edited_file_that_needs_an_apply(operator):
    folder, text = operator.folder, GUARDED + '@include "more/*.conf"\n'
    text = text.replace("auth =", 'error_pages = ( { statuses = [401]; file = "page"; } ); auth =')
    (folder / "more").mkdir()
    (folder / "more/a.conf").write_text("log = {};\n")
    (folder / "page").write_text("Staff only")
    operator.write_users("ann", "bob")
    operator.apply(text)
    (folder / "users").touch()
    assert "apply" not in operator.run("reload") and not unapplied(operator)

    for name in ("page", "more/a.conf", "more/new.conf", "web.conf"):
        file = folder / name
        before = file.exists() and file.read_text()
        file.write_text("# edited\n")
        assert f"warning: {file} has changed" in operator.run("reload") and unapplied(operator) == [str(file)]
        file.write_text(before) if before else file.unlink()
        assert "apply" not in operator.run("reload") and not unapplied(operator)

    (folder / "users").write_text(f"ann:{HASH}\n")
    operator.node.popen.send_signal(signal.SIGHUP)
    wait_until(lambda: unapplied(operator) == [str(folder / "users")], 30, "the problem after SIGHUP")
    operator.run("edit", "--force", editor="sed -i s/one/two/")
    assert unapplied(operator) == [str(folder / "users")]
    assert "- user bob" in operator.apply(text) and not unapplied(operator)
    operator.run("rollback", "--force", "--yes", 1)
    assert "apply" not in operator.run("reload") and not unapplied(operator)


def test_apply_edited_takes_the_edited_files_and_keeps_later_changes_of_the_others(operator):
    folder = operator.folder
    (folder / "more").mkdir()
    (folder / "more/a.conf").write_text("# one\n")
    operator.apply(GUARDED + '@include "more/*.conf"\n')
    assert "No changes" in operator.run("apply", "--edited")
    for words in ([], ["web", "more/a.conf"]):
        operator.run("edit", "--force", *words, editor="sed -i s/one/two/")
    operator.write_users("bob")
    (folder / "more/new.conf").write_text("# new\n")
    assert 'run "aegisctl apply --edited"' in operator.run("reload")
    assert "+ user bob" in operator.run("apply", "--edited", "--force") and not unapplied(operator)
    assert '"two"' in operator.run("export")
    assert [operator.run("export", "--file", f"more/{name}.conf") for name in ("a", "new")] == ["# two\n", "# new\n"]

    (folder / "web.conf").write_text(GUARDED)
    operator.run("apply", "--edited", "--force", "web")
    assert operator.run("export") == GUARDED
    operator.run("apply", "--edited", "web", folder / "web.conf", status=64)


def test_an_outdated_file_undoes_no_later_change_without_a_warning(operator):
    folder, text = operator.folder, GUARDED + '@include "more.conf"\n'
    text = text.replace("auth =", 'error_pages = ( { statuses = [401]; file = "page"; } ); auth =')
    for name in ("page", "more.conf"):
        (folder / name).write_text("# bob\n")
    operator.write_users("ann", "bob")
    operator.apply(text)
    for name in ("users", "page", "more.conf"):
        operator.run("edit", "--force", "web", name, editor="sed -i s/bob/eve/")
    with Terminal(operator, "apply", folder / "web.conf") as terminal:
        assert terminal.asks() and terminal.answer("n\n") == 1
    assert all(f"warning: {folder / name} is older" in terminal.output for name in ("page", "more.conf"))
    assert f"warning: {folder}/users brings back a user" in terminal.output

    operator.write_users("ann", "bob", "cy")
    with Terminal(operator, "apply", "--edited") as terminal:
        assert terminal.asks() and "users brings back a user" in terminal.output and terminal.answer("n\n") == 1
    assert "brings back a user" in operator.apply(text, "--yes") and operator.numbers()[0] == 5

    # A later revision that leaves a file alone does not make its edit outdated.
    operator.write_users("ann", "di")
    operator.run("edit", "--force", editor="sed -i s/one/two/")
    with Terminal(operator, "apply", folder / "web.conf") as terminal:
        assert not terminal.asks() and terminal.popen.wait() == 0 and "active copy" not in terminal.output


def test_a_mistaken_command_gets_the_right_advice(operator):
    operator.apply(GUARDED)
    assert "is a node's own file" in operator.run("apply", operator.node.conf, status=1)
    assert "aegisctl edit web users" in operator.run("edit", "users", status=1)
    assert "aegisctl edit web /etc/users" in operator.run("edit", "/etc/users", status=64)
    assert "Removed file" not in operator.run("edit", editor="sed -i s/auth/atuh/", status=1)
    (operator.folder / "web.conf").write_text('shared = "web"; listeners = ();')
    assert "is a node's own file" in operator.run("apply", "--edited", status=1)
    assert operator.numbers() == [1]
