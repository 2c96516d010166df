"""The Debian system that the machines boot, and the aegislb package that is built on it."""

import hashlib
import os
import shutil
from pathlib import Path

from harness.debian import CACHE, SOURCE, SUITE, chroot, debootstrap, require, run

PACKAGES = """systemd systemd-sysv dbus iproute2 nftables procps curl ca-certificates python3 busybox-static
    nginx knot bind9-dnsutils bird2
    docker.io docker-cli podman crun netavark novnc websockify tigervnc-standalone-server x11-xserver-utils
    xterm xfonts-base""".split()


def base_system():
    """Returns the root folder of the system. The first call downloads it; later runs find it in the cache."""
    require("debootstrap")
    groups = run("sh", SOURCE / "contrib/packages", "--list", "build", "deb", "http3").split()
    packages = " ".join(sorted({*PACKAGES, *groups}))
    root = CACHE / f"{SUITE}-{hashlib.sha256(packages.encode()).hexdigest()[:12]}"
    if root.exists():
        return root
    for outdated in CACHE.glob(f"{SUITE}-*"):
        shutil.rmtree(outdated)
    CACHE.mkdir(parents=True, exist_ok=True)
    partial = root.with_suffix(".partial")
    debootstrap(partial)
    chroot(partial, f"""
        printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
        echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/unsafe-io
        apt-get -q update && apt-get -q -y install --no-install-recommends {packages} && apt-get clean
        systemctl disable docker.service docker.socket containerd.service nginx.service knot.service bird.service
        systemctl mask apt-daily.timer apt-daily-upgrade.timer console-getty.service
        rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update && : >/etc/machine-id""")
    return partial.rename(root)


def overlay_mount(base, folder):
    """Returns a command that mounts a writable copy of `base` on FOLDER/root. The changes stay in FOLDER/changes."""
    for name in ("root", "changes", "work"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    return f"mount -t overlay overlay -o lowerdir={base},upperdir={folder}/changes,workdir={folder}/work {folder}/root"


def build_package(base, folder):
    """Runs `sh contrib/build-deb` on the base system, unless AEGISLB_DEB names a package. Returns the package."""
    if os.environ.get("AEGISLB_DEB"):
        return Path(os.environ["AEGISLB_DEB"])
    options = {"DEB_BUILD_OPTIONS": os.environ.get("DEB_BUILD_OPTIONS", "nocheck noautodbgsym")}
    chroot(folder / "root", "sh /mnt/contrib/build-deb /srv", env=options,
           mounts=f"{overlay_mount(base, folder)} && mount --bind -o ro {SOURCE} {folder}/root/mnt")
    return next((folder / "changes/srv").glob("aegislb_*.deb"))


def optional_package(base, name, folder):
    """Returns a package of Debian that the base system lacks. The first call downloads it into the cache."""
    package = CACHE / "packages" / f"{SUITE}-{name}.deb"
    if not package.exists():
        chroot(folder / "root", f"cd /srv && apt-get -q update && apt-get -q download {name}",
               mounts=overlay_mount(base, folder))
        package.parent.mkdir(exist_ok=True)
        shutil.copy(next((folder / "changes/srv").glob("*.deb")), package.with_suffix(".partial"))
        package.with_suffix(".partial").rename(package)
    return package


def next_version(package, folder):
    """Returns the same package with a higher version, which dpkg installs as an upgrade."""
    run("dpkg-deb", "--raw-extract", package, folder)
    control, version = folder / "DEBIAN/control", run("dpkg-deb", "--field", package, "Version").strip()
    control.write_text(control.read_text().replace(f"Version: {version}\n", f"Version: {version}+next\n"))
    run("dpkg-deb", "-Znone", "--build", folder, folder.with_suffix(".deb"))
    return folder.with_suffix(".deb")
