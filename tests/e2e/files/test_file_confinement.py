"""What aegislb-files can do besides reading its folder, and who else can reach that folder."""

import contextlib
import os
import pwd
import subprocess
import sys
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.files_lab import folder_node, has_landlock, make_folder, repoint, route  # noqa: F401
from harness.labs.sandbox_lab import ProbedNode, write_file

NOBODY = pwd.getpwnam("nobody")
# Stands in for aegislb-files, and responds with the request.
ECHO = rf"""#!/bin/sh
exec {sys.executable} -c '
import socket
connection = socket.socket(fileno=socket.recv_fds(socket.socket(fileno=0), 1, 1)[1][0])
connection.setblocking(True)
head = connection.recv(65536)
connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(head), head))
' >/dev/null
"""
# Runs the helper with the right to read the system's directories and itself, but not the folder.
NO_READING = rf"""#!/bin/sh
exec {sys.executable} -c '
import ctypes, os, struct, sys
call = ctypes.CDLL(None).syscall
rules = call(444, struct.pack("Q", 4), 8, 0)
for path in "/usr", "/etc", "/proc", "HELPER":
    call(445, rules, 1, struct.pack("=Qi", 4, os.open(path, os.O_PATH)), 0)
ctypes.CDLL(None).prctl(38, 1, 0, 0, 0)
assert call(446, rules, 0) == 0
os.dup2(3, 1)
os.execv("HELPER", ["HELPER", *sys.argv[1:]])
' "$@" 3>&1 >/dev/null
"""


def start_with_probe(node, owner=None, **options):
    """Returns the secrets. The helper's user owns them and the folder, so modes forbid nothing."""
    node.install_probe()
    (node.folder / "state").mkdir(0o700)
    key = write_file(node.folder / "site.key", "secret")
    secrets = [key, node.folder / "state", write_file(node.folder / "state/secret"), node.conf, node.www / ".."]
    if owner:
        node.write()
        subprocess.run(["chown", "-R", str(owner.pw_uid), node.folder], check=True)
        for parent in node.folder.parents[:4]:
            parent.chmod(parent.stat().st_mode | 0o001)
    node.start(**options)
    return secrets


@pytest.mark.parametrize("options", [
    pytest.param({}, id="default"),
    pytest.param(dict(top="sandbox = false;"), id="no sandbox"),
    pytest.param(dict(owner=NOBODY, top='user = "nobody";'), id="user", marks=pytest.mark.real_root),
    pytest.param(dict(owner=NOBODY, prefix=("setpriv", f"--reuid={NOBODY.pw_uid}", f"--regid={NOBODY.pw_gid}",
                                            "--clear-groups")), id="no root", marks=pytest.mark.real_root),
])
def test_the_helper_can_only_read_its_folder(node, options):
    if not has_landlock():
        pytest.skip("needs Landlock")
    secrets = start_with_probe(node, **options)
    node.check_confinement(node.www, secrets, node.pid, with_landlock=True)
    status = Path(f"/proc/{node.helpers()[0]}/status").read_text()
    assert "CapPrm:\t0000000000000000" in status and f"Uid:\t{options.get('owner', [0] * 3)[2]}\t" in status
    assert "files_unconfined" not in node.problems()


@pytest.mark.parametrize("verdict", ["fail", "off", "kill"])
def test_without_landlock_the_helper_can_read_more_and_a_notice_says_so(node, tmp_path, verdict):
    subprocess.run(["cc", "-o", tmp_path / "outer", Path(__file__).with_name("without_landlock.c")], check=True)
    secrets = start_with_probe(node, prefix=(tmp_path / "outer", verdict))
    notice = wait_until(lambda: node.problems().get("files_unconfined"), what="the notice")
    assert notice["severity"] == "notice" and ("lsm=" if verdict == "off" else "Linux 5.13") in notice["text"]
    node.check_confinement(node.www, secrets, node.pid, with_landlock=False)
    (node.www / "up").symlink_to("..")
    assert node.get("/up/aegislb.conf") == 404
    node.reload(routes="")
    wait_until(lambda: "files_unconfined" not in node.problems(), what="the end of the notice")


def test_a_denial_by_landlock_is_named_as_the_cause(node):
    """eCryptfs opens a lower file outside the folder. Here the helper has a rule for another folder instead."""
    if not has_landlock():
        pytest.skip("needs Landlock")
    node.install()
    helper, real = node.folder / "aegislb-files", node.folder / "real-helper"
    helper.rename(real)
    helper.write_text(NO_READING.replace("HELPER", str(real)))
    helper.chmod(0o755)
    with node.start().request() as response:
        assert response.status == 403 and b"Landlock" in (body := response.read()) and b"chmod" not in body
    wait_until(lambda: "eCryptfs" in node.ask("show failures"), what="the advice")
    assert "eCryptfs" in node.problems()["files_denied"]["text"]
    assert "eCryptfs" in (report := node.ask("diagnose www.example")) and "chmod" not in report


def test_the_helper_inherits_no_variable_and_no_file(node):
    assert node.start(prefix=("env", "TOKEN=secret")).get() == "hello"
    process = Path(f"/proc/{node.helpers()[0]}")
    assert (process / "environ").read_bytes() == b""
    targets = {os.readlink(fd) for fd in (process / "fd").iterdir() if fd.name != "2"}  # a sanitizer keeps stderr
    assert {target for target in targets if target.startswith(("/", "pipe"))} <= {str(node.www),
                                                                                  str(node.www / "index.html")}


def test_the_helper_gets_no_credentials_from_the_client_or_from_middleware(node):
    node.install()
    helper = node.folder / "aegislb-files"
    helper.unlink()
    helper.write_text(ECHO)
    helper.chmod(0o755)
    edits = 'headers = { request_set = { Authorization = "Bearer secret"; Accept = "text/html"; }; };'
    head = node.start(routes=route(node.www, keys=edits)).get(Cookie="secret")
    assert "Accept: text/html" in head and "secret" not in head


@pytest.mark.sandbox_denials
def test_the_serving_process_cannot_open_the_folder(towns, tmp_path):
    """tests/unit/src/keeper/requests_test.c asks the keeper for folders that are not configured."""
    www = make_folder(tmp_path / "www")
    with contextlib.ExitStack() as stack:
        node = ProbedNode(towns.make(1), stack)
        node.template = node.template.replace('backend = "app"; }', 'backend = "app"; }' + route(www))
        assert node.start().get("www.example") == "hello"
        assert [node.attempt("read", path) for path in (node.conf, www, www / "index.html")] == ["ok", "EPERM", "EPERM"]


def test_a_link_to_a_private_directory_serves_nothing(node):
    home, current = make_folder(node.folder / "home", "private"), node.folder / "home/site/current"
    make_folder(home / "site/release")
    current.symlink_to("release")
    private = make_folder(node.folder / "private", "private")
    make_folder(private / "public", "private")
    for folder in (home, private):
        folder.chmod(0o750)
    node.start(routes=route(current))
    write_file(node.folder / "state/index.html", "private", 0o644)
    for target in (node.folder / "state", private, private / "public", home, "../../home"):
        repoint(current, "release")
        wait_until(lambda: node.get() == "hello", what="the release")
        repoint(current, target)
        assert node.get() == 503, target
    node.await_problem("not everyone may enter", "link's target")


def test_open_connections_do_not_keep_a_withdrawn_folder_public(node):
    (node.folder / "current").symlink_to("www")
    assert node.start(routes=route(node.folder / "current")).get() == "hello"
    node.www.chmod(0o700)
    wait_until(lambda: node.get() == 503, 20, "the health check to withdraw the folder")
