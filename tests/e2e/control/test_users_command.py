"""`aegisctl users` with a user file on this machine."""

import base64
import http.client
import os
import pty
import re
import subprocess

import pytest

from harness.actors import AEGISCTL
from harness.lab import SLOW
from harness.labs.cluster.apply_lab import HASH
from harness.labs.installed_lab import TOP
from harness.labs.mtls_lab import Daemon, unused_port

BCRYPT = rb"\$2y\$10\$[./A-Za-z0-9]{53}"


def users(folder, *words, stdin="secret\n", status=0):
    result = subprocess.run([AEGISCTL, "-s", folder / "lb.sock", "users", *words], input=stdin, text=True, cwd=folder,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120 * SLOW)
    assert result.returncode == status, result.stdout
    return result.stdout


def login(port, user, password="secret"):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30 * SLOW)
    connection.request("GET", "/", headers={
        "Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()})
    status = connection.getresponse().status
    connection.close()
    return status


def listener(port, *files):
    routes = [f'{{ path = "/{"x" * i}"; respond = {{ body = "ok"; }}; auth = {{ users = "{file}"; }}; }}'
              for i, file in enumerate(files)]
    return (f'listeners = ( {{ name = "a"; mode = "http"; bind = "127.0.0.1:{port}";'
            f'routes = ({",".join(routes)}); }} );')


def test_a_change_is_in_effect_when_the_command_returns(tmp_path):
    port, longest = unused_port(), "ü" * 35 + " :"
    assert users(tmp_path, "add", "ann", "staff") == "Added ann to staff.\n"
    with Daemon(tmp_path).running(listener(port, "staff")) as daemon:
        assert login(port, "ann") == 200
        users(tmp_path, "add", "zoë")
        assert login(port, "zoë") == 200
        assert "Changed the password" in users(tmp_path, "add", "ann", stdin=longest + "\r\n")
        assert [login(port, "ann", password) for password in ("secret", longest[:-1], longest)] == [401, 401, 200]
        assert users(tmp_path, "list") == "ann\nzoë\n" and users(tmp_path, "list", "--json") == '["ann","zoë"]\n'
        script = (f'. {TOP}/contrib/completion/aegisctl; COMP_WORDS=(aegisctl -s lb.sock users remove a); COMP_CWORD=5;'
                  '_aegisctl "$0" a remove; echo "${COMPREPLY[@]}"')
        assert subprocess.check_output(["bash", "-c", script, AEGISCTL], cwd=tmp_path) == b"ann\n"
        users(tmp_path, "remove", "ann")
        assert "nobody can log in" in users(tmp_path, "remove", "zoë")
        assert login(port, "zoë") == 401

        used = f"uses these user files:\n  {tmp_path}/staff\n"
        assert users(tmp_path, "add", "bob", "hunter2").endswith(used)
        assert users(tmp_path, "add", "bob", "typo/users", status=1).endswith(used) and not (tmp_path / "typo").exists()
        assert users(tmp_path, "remove", "bob", "win", status=1).endswith(f"no user file win\nThe configuration {used}")

        daemon.write(listener(port, "staff", "guests"))
        assert f"{tmp_path}/guests\n" in users(tmp_path, "add", "bob", status=1)
        assert "does not use this file yet" in users(tmp_path, "add", "bob", "guests")
        daemon.reload(listener(port, "staff", "guests"))


@pytest.mark.real_root
def test_the_rest_of_the_file_stays_as_it_is(tmp_path):
    file, old = tmp_path / "real", HASH.encode()
    file.write_bytes(b"\xef\xbb\xbfann:%s:Ann\r\n# bob:x\r\n\r\n bob:%s\r\nbobby:%s\r\nbob:%s\r\ncy:%s" % ((old,) * 5))
    os.chown(file, 1234, 2345)
    file.chmod(0o604)
    (tmp_path / "link").symlink_to("real")
    for words in (["add", "ann"], ["remove", "bob"], ["add", "di"]):
        users(tmp_path, *words, "link")
    assert re.sub(BCRYPT, b"NEW", file.read_bytes()) == (
        b"ann:NEW:Ann\r\n# bob:x\r\n\r\nbobby:%s\r\ncy:%s\r\ndi:NEW\r\n" % (old, old))
    assert (tmp_path / "link").is_symlink()
    assert (file.stat().st_uid, file.stat().st_gid, file.stat().st_mode & 0o777) == (1234, 2345, 0o604)


def test_bad_input_changes_nothing(tmp_path):
    files = {"staff": f"ann:{HASH}\n".encode(), "a.conf": b'bind = "*:80";\n', "wide": "ann:x\n".encode("utf-16")}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    for name, error in (("a:b", "colon"), ("#a", "#"), (" a", "space"), ("a\nb", "control"), ("", "255"),
                        ("/etc/users", "before the file")):
        assert error in users(tmp_path, "add", name, "staff", status=64)
    for password, error in (("", "empty"), ("x" * 73, "72 bytes"), ("ü" * 37, "72 bytes"), ("a\0b", "control")):
        assert error in users(tmp_path, "add", "ann", "new", stdin=password, status=1)
    for words, error in (("remove bob staff", "has no user bob"), ("remove bob new", "no user file new"),
                         ("add bob a.conf", "not a user file"), ("add bob wide", "UTF-8"), ("add bob .", "directory")):
        assert error in users(tmp_path, *words.split(), status=1)
    for words, error in (("", "expected add"), ("add", "NAME"), ("delete ann", '"delete"'), ("list a b", '"b"'),
                         ("add ann staff --json", "--json"), ("add ann --force", '"--force"'), ("add -bc a", '"-b"')):
        assert re.match(f"aegisctl: .*{error}.*\nusage:", users(tmp_path, *words.split(), status=64))
    assert {file.name: file.read_bytes() for file in tmp_path.iterdir()} == files


def test_help_finds_a_command_by_a_familiar_word():
    for words, text in (("password", "users add"), ("passwd", "users add"), ("top", "usage: aegisctl show top"),
                        ("show top", "whole cluster and the last five minutes"), ("show bans", "bans 192.0.2.7")):
        assert text in subprocess.check_output([AEGISCTL, "help", *words.split()], text=True)


def test_commands_at_the_same_time_lose_no_user(tmp_path):
    script = 'for i in $(seq 8); do echo pw | "$0" -s none users add u$i staff & done; wait'
    subprocess.run(["sh", "-c", script, AEGISCTL], cwd=tmp_path, check=True)
    assert sorted(users(tmp_path, "list", "staff").split()) == [f"u{i}" for i in range(1, 9)]


@pytest.mark.parametrize(("again", "status"), [("hidden", 0), ("other", 1)])
def test_a_terminal_asks_twice_without_echo(tmp_path, again, status):
    master, slave = pty.openpty()
    with subprocess.Popen([AEGISCTL, "-s", "none", "users", "add", "ann", "staff"], cwd=tmp_path, stdin=slave,
                          stdout=slave, stderr=slave, start_new_session=True) as process:
        os.close(slave)
        output = b""
        for prompt, answer in ((b"Password: ", "hidden"), (b"Repeat the password: ", again)):
            while not output.endswith(prompt):
                output += os.read(master, 100)
            os.write(master, answer.encode() + b"\n")
    os.close(master)
    assert b"hidden" not in output and process.returncode == status and (tmp_path / "staff").exists() == (status == 0)


def test_the_singular_is_not_taken_for_success(tmp_path):
    users(tmp_path, "add", "ann", "staff")
    with Daemon(tmp_path).running(listener(unused_port(), "staff")):
        result = subprocess.run([AEGISCTL, "-s", tmp_path / "lb.sock", "user", "remove", "ann"], text=True,
                                capture_output=True, timeout=120 * SLOW)
    assert result.returncode == 1 and "aegisctl users" in result.stdout + result.stderr
