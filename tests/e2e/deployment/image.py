"""The Debian systems that the machines boot, and the aegislb packages that they install."""

import hashlib
import os
import shutil
from pathlib import Path

from harness import release
from harness.debian import CACHE, SOURCE, SUITE, chroot, debootstrap, require, run

PACKAGES = """systemd systemd-sysv dbus iproute2 nftables procps curl ca-certificates python3 busybox-static
    nginx knot bind9-dnsutils bird2 fail2ban python3-systemd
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
        systemctl disable fail2ban.service
        systemctl mask apt-daily.timer apt-daily-upgrade.timer console-getty.service
        rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update && : >/etc/machine-id""")
    return partial.rename(root)


def new_system(suite):
    """Returns the cached root folder of a system that has only what it needs to boot."""
    root = CACHE / f"new-{suite}"
    if not root.exists():
        partial = root.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        debootstrap(partial, suite)
        chroot(partial, """
            echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/unsafe-io
            apt-get -q update && apt-get -q -y install --no-install-recommends systemd systemd-sysv dbus
            systemctl mask apt-daily.timer apt-daily-upgrade.timer console-getty.service && : >/etc/machine-id""")
        partial.rename(root)
    return root


def overlay_mount(base, folder):
    """Returns a command that mounts a writable copy of `base` on FOLDER/root. The changes stay in FOLDER/changes."""
    for name in ("root", "changes", "work"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    return f"mount -t overlay overlay -o lowerdir={base},upperdir={folder}/changes,workdir={folder}/work {folder}/root"


def build_deb(base, folder, source, arguments, options):
    chroot(folder / "root", f"sh /mnt/contrib/build-deb {arguments} /srv", env={"DEB_BUILD_OPTIONS": options},
           mounts=f"{overlay_mount(base, folder)} && mount --bind -o ro {source} {folder}/root/mnt")
    return next((folder / "changes/srv").glob("aegislb_*.deb"))


def build_package(folder):
    """Builds the package as a release does, unless AEGISLB_DEB names one. Returns the package."""
    if os.environ.get("AEGISLB_DEB"):
        return Path(os.environ["AEGISLB_DEB"])
    return build_deb(new_system("bookworm"), folder, SOURCE, "--portable",
                     os.environ.get("DEB_BUILD_OPTIONS", "nocheck noautodbgsym"))


def released_package(base, folder):
    """Returns the latest release's package for the base system. The first call builds it into the cache."""
    package = CACHE / "packages" / f"{SUITE}-aegislb-{release.LATEST}.deb"
    if not package.exists():
        release.require_commit(release.LATEST)
        run(*release.GIT, "archive", "--prefix=source/", "--output", folder / "source.tar", release.LATEST)
        run("tar", "-xf", "source.tar", cwd=folder)
        keep(build_deb(base, folder, folder / "source", "", "nocheck noautodbgsym noopt"), package)
    return package


def keep(file, cached):
    cached.parent.mkdir(exist_ok=True)
    shutil.copy(file, cached.with_suffix(".partial"))
    cached.with_suffix(".partial").rename(cached)


def download_dependencies(base, folder, package):
    """Fills apt's cache on the disk of a machine, which has no route to a mirror once it runs."""
    chroot(folder / "root", f"apt-get -q update && apt-get -q -y install --download-only /mnt/{package.name}",
           mounts=f"{overlay_mount(base, folder)} && mount --bind -o ro {package.parent} {folder}/root/mnt")


def optional_package(base, name, folder):
    """Returns a package of Debian that the base system lacks. The first call downloads it into the cache."""
    package = CACHE / "packages" / f"{SUITE}-{name}.deb"
    if not package.exists():
        chroot(folder / "root", f"cd /srv && apt-get -q update && apt-get -q download {name}",
               mounts=overlay_mount(base, folder))
        keep(next((folder / "changes/srv").glob("*.deb")), package)
    return package


def next_version(package, folder):
    """Returns the same package with a higher version, which dpkg installs as an upgrade."""
    run("dpkg-deb", "--raw-extract", package, folder)
    control, version = folder / "DEBIAN/control", run("dpkg-deb", "--field", package, "Version").strip()
    control.write_text(control.read_text().replace(f"Version: {version}\n", f"Version: {version}+next\n"))
    run("dpkg-deb", "-Znone", "--build", folder, folder.with_suffix(".deb"))
    return folder.with_suffix(".deb")
