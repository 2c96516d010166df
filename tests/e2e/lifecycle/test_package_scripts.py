"""The Debian package's scripts, with stubs for the programs that they call. The deployment test runs the real ones."""

import re
import shutil
import subprocess

import pytest

from harness.debian import SOURCE
from harness.labs.upgrade_lab import NEEDS_RESTART

DEBIAN = SOURCE / "contrib/debian"


def test_debhelper_generates_no_start_or_restart():
    """Some versions of debhelper restart a service on an upgrade unless they get all three options."""
    options = re.search(r"(?m)^\tdh_installsystemd (.*)", (DEBIAN / "rules").read_text())[1].split()
    assert {"--no-start", "--no-stop-on-upgrade", "--no-restart-after-upgrade"} <= set(options)


@pytest.mark.parametrize("script, arguments, expected", [
    ("postinst", ["configure", ""], ["deb-systemd-invoke start"]),
    ("postinst", ["configure", "0.1.0"], ["deb-systemd-invoke start", "aegisctl upgrade"]),
    ("prerm", ["upgrade", "0.2.0"], []),
    ("prerm", ["remove"], ["deb-systemd-invoke stop"]),
], ids=["install", "upgrade", "before an upgrade", "remove"])
def test_only_a_removal_stops_the_service(tmp_path, script, arguments, expected):
    for name in ("aegisctl", "systemctl", "deb-systemd-invoke"):
        (tmp_path / name).write_text(f'#!/bin/sh\necho {name} "$@" >>{tmp_path}/calls\n')
        (tmp_path / name).chmod(0o755)
    (tmp_path / "calls").touch()
    text = (DEBIAN / script).read_text().replace("/run/systemd/system", str(tmp_path))
    subprocess.run(["/bin/sh", "-c", text, script, *arguments], env={"PATH": str(tmp_path)}, check=True)
    actions = re.findall(r"(?m)^(\S+) .*?\b(start|stop|restart|upgrade)\b", (tmp_path / "calls").read_text())
    assert [" ".join(action) for action in actions] == expected


TOO_OLD = f"The running aegislb is older than 0.8.0 {NEEDS_RESTART}"
OLD_PROGRAMS = f"The running aegislb has the eBPF programs of an old release {NEEDS_RESTART}"
# The stubs are shell functions, because `kill` is a builtin. The file `pid` has the service's main PID.
FAILED_UPGRADE = """
aegisctl() { case $* in *upgrade) echo "aegisctl: $WHY" >&2; return 1 ;; *) [ "$BY" = command ] ;; esac; }
journalctl() { echo "aegislb: $WHY"; }
systemctl() { if [ "$1" = show ]; then cat pid; fi; }
kill() { :; }
sleep() { :; }
"""


def fail_upgrade(folder, why, by="command", check="exit 0", pid="7", restart="echo 8 >pid"):
    """Returns the output of postinst, and whether it tried a restart."""
    for name in ("cat", "date", "grep", "seq"):
        (folder / name).symlink_to(shutil.which(name))
    for name, script in (("deb-systemd-invoke", f'if [ "$1" = restart ]; then : >tried; {restart}; fi'),
                         ("systemd-run", f'echo "$@" | grep -q "EnvironmentFile=-$PWD/default aegislb -c" && {check}')):
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    (folder / "pid").write_text(pid + "\n")
    (folder / "default").write_text("NAME=My Site\n")  # valid for systemd, but not for a shell
    text = (DEBIAN / "postinst").read_text().replace("/run/systemd/system", str(folder))
    text = text.replace("/etc/default/aegislb", str(folder / "default"))
    result = subprocess.run(["/bin/sh", "-c", FAILED_UPGRADE + text, "postinst", "configure", "0.7.0"], cwd=folder,
                            env={"PATH": str(folder), "WHY": why, "BY": by}, check=True, capture_output=True, text=True)
    return result.stderr, (folder / "tried").exists()


@pytest.mark.parametrize("by", ["command", "signal"])
@pytest.mark.parametrize("why", [TOO_OLD, OLD_PROGRAMS], ids=["release", "programs"])
def test_a_daemon_that_is_too_old_is_restarted(tmp_path, why, by):
    output, tried = fail_upgrade(tmp_path, why, by)
    assert tried and why in output and "restarted the service" in output


@pytest.mark.parametrize("by", ["command", "signal"])
@pytest.mark.parametrize("why", ["an upgrade cannot change `workers`: restart instead", f'a.conf:1: found "{TOO_OLD}"'],
                         ids=["workers", "quotation"])
def test_no_other_failed_upgrade_restarts_the_daemon(tmp_path, why, by):
    output, tried = fail_upgrade(tmp_path, why, by)
    assert not tried and "the hot upgrade failed" in output


@pytest.mark.parametrize("situation, tries, message", [
    ({"check": "exit 1"}, False, 'because "aegislb -c" fails'),
    ({"pid": "0"}, False, "because systemd did not start it"),
    ({"restart": "exit 0"}, True, "failed or is not allowed"),
    ({"restart": "exit 1"}, True, "failed or is not allowed"),
], ids=["check fails", "no service", "policy forbids", "start fails"])
def test_a_restart_that_does_not_happen_is_explained(tmp_path, situation, tries, message):
    output, tried = fail_upgrade(tmp_path, TOO_OLD, **situation)
    assert tried == tries and message in output and "restarted" not in output
