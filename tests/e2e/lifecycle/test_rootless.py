"""An ordinary user can start aegislb with default settings, and aegisctl finds it."""

import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from harness.lab import wait_until

pytestmark = pytest.mark.real_root

UID = 65534
FALLBACK = f"/tmp/aegislb-{UID}"
HOME = "/tmp/home"
SETUP = """ip link set lo up
for dir in /run /var/lib /tmp; do mount -n -t tmpfs -o mode=755 tmpfs $dir; done
chmod 1777 /tmp; echo ready; exec cat"""


class Host:
    """Private network and mount namespaces with an empty /run, /var/lib and /tmp."""

    def __init__(self, pid):
        self.pid, self.daemons, self.env, self.descriptors = pid, [], {}, 4096
        for name in ("aegislb", "aegisctl"):
            shutil.copyfile(os.environ[name.upper()], self.path(f"/tmp/{name}"))
            self.path(f"/tmp/{name}").chmod(0o755)
        self.mkdir(HOME)
        self.configure()

    def path(self, name):
        return pathlib.Path(f"/proc/{self.pid}/root{name}")

    def mkdir(self, name, owner=UID, mode=0o700):
        self.path(name).mkdir()
        self.path(name).chmod(mode)
        os.chown(self.path(name), owner, owner)

    def configure(self, port=8080, extra=""):
        self.path("/tmp/conf").write_text(f'''{extra} listeners = ({{ name = "l"; mode = "http";
            bind = "127.0.0.1:{port}"; routes = ({{ respond = {{ body = "hello"; }}; }}); }});\n''')
        self.path("/tmp/conf").chmod(0o644)

    def command(self, name, *args):
        return ["prlimit", f"--nofile={self.descriptors}", "nsenter", f"-t{self.pid}", "-m", "-n", f"-S{UID}",
                f"-G{UID}", "env", "-i", *(f"{k}={v}" for k, v in self.env.items()), f"/tmp/{name}", *args]

    def run(self, *args):
        return subprocess.run(self.command(*args), capture_output=True, text=True, timeout=60)

    def ctl(self, *args):
        result = self.run("aegisctl", *args)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def start(self):
        """Starts a daemon and returns its startup log."""
        log = self.path(f"/tmp/log{len(self.daemons)}")
        with log.open("w") as out:
            daemon = subprocess.Popen(self.command("aegislb", "-f", "/tmp/conf"), stderr=out)
        self.daemons.append(daemon)
        wait_until(lambda: "serves as" in log.read_text() or daemon.poll() is not None, 30, "startup")
        assert daemon.poll() is None, log.read_text()
        return log.read_text()

    def kill(self):
        for daemon in self.daemons:
            daemon.kill()
            daemon.wait()


@pytest.fixture
def host():
    with subprocess.Popen(["unshare", "-mn", "sh", "-ec", SETUP], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
        assert p.stdout.readline() == b"ready\n"
        made = Host(p.pid)
        yield made
        made.kill()
        for log in made.path("/tmp").glob("log*"):
            print(log.read_text())  # for harness.denials


@pytest.mark.parametrize("env, runtime, state", [
    ({"XDG_RUNTIME_DIR": HOME, "XDG_STATE_HOME": f"{HOME}/a/b"}, f"{HOME}/aegislb", f"{HOME}/a/b/aegislb"),
    ({"HOME": HOME}, FALLBACK, f"{HOME}/.local/state/aegislb"),
    ({}, FALLBACK, FALLBACK),
    ({"TMPDIR": HOME}, f"{HOME}/aegislb-{UID}", f"{HOME}/aegislb-{UID}"),
    ({"HOME": "/var/lib", "XDG_RUNTIME_DIR": "/run/user/0", "XDG_STATE_HOME": "tmp/home"}, FALLBACK, FALLBACK),
    ({"XDG_RUNTIME_DIR": f"{HOME}/{'x' * 80}"}, FALLBACK, FALLBACK),
], ids=["xdg", "home", "empty", "tmpdir", "unusable", "too-long"])
def test_first_run_has_no_warnings_and_keeps_its_state(host, env, runtime, state):
    host.env = env
    check = host.run("aegislb", "-c", "-f", "/tmp/conf")
    assert (check.returncode, check.stderr) == (0, "")
    assert not host.path(state).exists()
    assert not re.search("warning|error", host.start())
    assert host.path(f"{runtime}/aegislb.sock").is_socket()
    assert "of 1920 connections" in host.ctl()
    host.ctl("reload")
    host.ctl("ban", "192.0.2.1")
    assert host.path(f"{state}/state.json").exists()
    assert host.path(state).stat().st_mode & 0o777 == 0o700
    host.kill()
    host.start()
    assert "192.0.2.1" in host.ctl("show", "bans")


def test_upgrade_keeps_the_socket(host):
    host.start()
    pid = int(re.search(r"\d+", host.ctl("upgrade"))[0])
    try:
        assert f"Pid: {pid}\n" in host.ctl("show", "info")
    finally:
        os.kill(pid, signal.SIGKILL)


def test_small_descriptor_limit_gives_no_warning(host):
    host.descriptors = 1024
    assert "descriptors" not in host.start()
    assert "Maxconn: 384" in host.ctl("show", "info")


def test_service_user_keeps_the_system_defaults(host):
    host.env = {"HOME": HOME, "XDG_RUNTIME_DIR": HOME}
    host.mkdir("/run/aegislb")
    host.mkdir("/var/lib/aegislb")
    host.start()
    host.ctl("ban", "192.0.2.1")
    assert "Maxconn: 3840" in host.ctl("show", "info")
    assert host.path("/run/aegislb/aegislb.sock").is_socket() and host.path("/var/lib/aegislb/state.json").exists()
    assert not list(host.path(HOME).iterdir())


@pytest.mark.parametrize("kind", ["other-owner", "world-writable", "symlink"])
def test_unsafe_fallback_directory_is_not_used(host, kind):
    if kind == "symlink":
        host.path(FALLBACK).symlink_to("home")
    else:
        host.mkdir(FALLBACK, owner=UID - (kind == "other-owner"), mode=0o777)
    assert "without a status socket" in host.start()
    assert not list(host.path(FALLBACK).iterdir())


def test_aegisctl_tries_the_fallback_and_skips_a_stale_socket(host):
    host.start()
    host.env = {"XDG_RUNTIME_DIR": HOME}
    assert "no backends" in host.ctl()
    host.kill()
    assert "/run/aegislb/aegislb.sock" in host.run("aegisctl").stderr


def test_second_instance_starts_with_a_warning(host):
    host.start()
    host.configure(8081)
    assert "give each instance its own status.socket" in host.start()
    assert f"Pid: {host.daemons[0].pid}\n" in host.ctl("show", "info")


def test_explicit_connection_limit_is_kept(host):
    host.configure(extra="limits = { connections = 100000; };")
    assert "file descriptors are too few" in host.start()
    assert "Maxconn: 100000" in host.ctl("show", "info")


@pytest.mark.parametrize("port, extra", [
    (80, ""),
    (8080, 'status = { http = { bind = "127.0.0.1:80"; allow = ["127.0.0.1"]; }; };'),
], ids=["listener", "dashboard"])
def test_refused_low_port_names_the_remedies(host, port, extra):
    host.configure(port, extra)
    result = host.run("aegislb", "-f", "/tmp/conf")
    assert result.returncode == 71
    for text in ("127.0.0.1:80", "1024", "root", "CAP_NET_BIND_SERVICE", "ip_unprivileged_port_start"):
        assert text in result.stderr
