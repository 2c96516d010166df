"""Creates Debian systems in a folder, and runs commands in them."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

SOURCE = Path(os.environ.get("AEGISLB_SOURCE") or Path(__file__).parents[3])
SUITE = "trixie"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "aegislb"


def require(*programs):
    """Skips the test unless all programs are installed. Returns the path of the last one."""
    for program in programs:
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")
    return Path(shutil.which(programs[-1]))


def run(*command, **options):
    result = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            text=True, errors="replace", **options)
    assert result.returncode == 0, f"{' '.join(map(str, command))} failed:\n{result.stdout[-4000:]}"
    return result.stdout


def debian_mirror():
    """Returns the mirror that this system's apt uses, or None for debootstrap's default."""
    if not shutil.which("apt-get"):
        return None
    targets = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    return targets[0] if targets else None


def chroot(root, script, mounts="", env=None):
    """Runs a script in `root` with this system's network. /proc/sys is read-only, because packages run sysctl."""
    setup = f"""set -e
        {mounts}
        mount -t proc proc "$0/proc"
        mount --bind -o ro "$0/proc/sys" "$0/proc/sys"
        cp /etc/resolv.conf /etc/hosts "$0/etc/"
        exec chroot "$0" sh -ec "$1" """
    variables = {"PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive", **(env or {})}
    variables |= {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    run("unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", setup, root, script, env=variables)


def debootstrap(root, suite=SUITE):
    require("debootstrap")
    # Downloads follow the host's OpenSSL configuration.
    run("env", "-u", "OPENSSL_CONF", "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
        "debootstrap", "--variant=minbase", suite, root, *filter(None, [debian_mirror()]))
