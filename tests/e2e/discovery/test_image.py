"""The container image and the Compose examples of contrib/docker, on a real dockerd with Pebble as the CA.

The engine has no route to a mirror, so its base image holds the downloaded packages. The first run creates that image
in the user's cache folder. AEGISLB_IMAGE_OPTIONS replaces DEB_BUILD_OPTIONS, and "nocheck" gives the optimized build.
AEGISLB_IMAGE names a file that keeps the built image for later runs.
"""

import contextlib
import hashlib
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import debian, lab
from harness.lab import SLOW, wait_until
from harness.labs.acme_lab import Pebble
from harness.peers.engines import SERVE, Dockerd, image_archive

pytestmark = [pytest.mark.long, pytest.mark.real_root]

EXAMPLE = debian.SOURCE / "contrib/docker"
HOST, VIP, DOMAIN, DOCKER_GID, UID = "10.10.10.10", "10.10.10.100", "app.example.org", 997, 10443


def base_archive():
    """Returns a tar file of a minimal Debian system, with the packages that the Dockerfile installs in apt's cache."""
    packages = debian.run("sh", debian.SOURCE / "contrib/packages", "--list", "build", "deb", "http3").split()
    packages = " ".join([*packages, "ca-certificates", "systemd-standalone-sysusers", "systemd-standalone-tmpfiles"])
    archive = debian.CACHE / f"image-{hashlib.sha256(packages.encode()).hexdigest()[:12]}.tar"
    if not archive.exists():
        debian.CACHE.mkdir(parents=True, exist_ok=True)
        for outdated in debian.CACHE.glob("image-*.tar"):
            outdated.unlink()
        with tempfile.TemporaryDirectory(dir=debian.CACHE) as folder:
            debian.debootstrap(f"{folder}/root")
            debian.chroot(f"{folder}/root", f"""
                apt-get -q update && apt-get -q -y install --download-only --no-install-recommends {packages}
                echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/unsafe-io
                echo 'Acquire::Retries 0;' >/etc/apt/apt.conf.d/offline""")
            debian.run("tar", "-C", f"{folder}/root", "-cf", f"{folder}/tar", ".")
            os.rename(f"{folder}/tar", archive)
    return archive


class ComposeHost(Dockerd):
    programs = (*Dockerd.programs, "docker-compose")
    storage_driver = "overlay2"  # vfs would copy the compiler for each step

    def __init__(self, machine, folder):
        super().__init__(machine, folder)
        self.setup += f"ln -s {self.socket} /run/docker.sock\n"

    def server_command(self):
        return [*super().server_command(), f"--group={DOCKER_GID}", "--default-ulimit=nofile=4096",
                "--default-ulimit=nproc=4096"]

    def compose(self, folder, *arguments):
        variables = {"DOCKER_HOST": f"unix://{self.socket}", "DOCKER_BUILDKIT": "0", "DOMAIN": DOMAIN,
                     "DOCKER_GID": str(DOCKER_GID)}
        return debian.run("docker-compose", "--project-name=example", *arguments, cwd=folder,
                          env=self.environment | variables, timeout=3600 * SLOW)

    def state(self):
        return self.get("/containers/example-aegislb-1/json")["State"]


def build(engine, online):
    with lab.inside(online):
        engine.cli("import", str(base_archive()), "localhost/base", seconds=600)
    engine.compose(EXAMPLE, "build", "--build-arg=BASE=localhost/base",
                   "--build-arg=DEB_BUILD_OPTIONS=" + os.environ.get("AEGISLB_IMAGE_OPTIONS", "nocheck noopt"))


@pytest.fixture(scope="module")
def host(network):
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        own = stack.enter_context(lab.Network({"client": 50, "host": 10}))
        engine = stack.enter_context(ComposeHost(own.machines["host"], folder))
        engine.client = own.machines["client"]
        command = json.dumps(["sh", "-c", SERVE, "the app", "80"])
        engine.cli("import", f"--change=CMD {command}", "-", "traefik/whoami", stdin=image_archive())
        kept = os.environ.get("AEGISLB_IMAGE")
        if kept and os.path.exists(kept):
            engine.cli("load", "--input", kept, seconds=600)
        else:
            build(engine, SimpleNamespace(fd=network.home))
            if kept:
                engine.cli("save", "--output", kept, "aegislb", seconds=600)
        yield engine


@pytest.fixture
def ca(host, tmp_path):
    ca = Pebble(host.client, "10.10.10.50", tmp_path / "pebble", default_ip=HOST, bad_nonces=0)
    yield ca
    ca.end()


@pytest.fixture
def project(host, ca, tmp_path):
    """A copy of the example, changed only to use the test's CA."""
    folder = shutil.copytree(EXAMPLE, tmp_path / "contrib/docker")
    shutil.copy(ca.ca_file, folder / "config/ca.pem")
    conf = folder / "config/aegislb.conf"
    before, after = conf.read_text().split("agree_tos = true;")
    conf.write_text(f'{before}agree_tos = true; directory = "{ca.directory}"; ca = "ca.pem";{after}')
    yield folder
    print(host.compose(folder, "logs"))
    host.compose(folder, "down", "--volumes", "--timeout=0")


def served_certificate(ca, address=HOST):
    """Waits until the app responds over verified HTTPS, and returns the certificate."""
    trust = ssl.create_default_context(cafile=ca.root())

    def attempt():
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(DOMAIN)) as client:
            client.sock = trust.wrap_socket(socket.create_connection((address, 443), 5 * SLOW), server_hostname=DOMAIN)
            certificate = client.sock.getpeercert(binary_form=True)
            client.request("GET", "/")
            return client.getresponse().read() == b"the app" and certificate
    return wait_until(attempt, 120, "the app")


def process_one(host):
    """Returns the user ID and the capabilities of the container's first process."""
    status = host.cli("exec", "example-aegislb-1", "cat", "/proc/1/status")
    return int(re.search(r"Uid:\t(\d+)", status)[1]), int(re.search(r"CapPrm:\t(\w+)", status)[1], 16)


def test_the_example_serves_https_and_keeps_its_certificate(host, ca, project):
    host.compose(project, "up", "--detach", "--wait")
    certificate = served_certificate(ca)
    assert host.state()["Health"]["Status"] == "healthy" and process_one(host) == (UID, 0)

    started = host.state()["StartedAt"]
    assert "has taken over" in host.compose(project, "exec", "-T", "aegislb", "aegisctl", "upgrade")
    host.compose(project, "kill", "--signal=HUP", "aegislb")
    wait_until(lambda: "by SIGHUP" in host.compose(project, "logs", "aegislb"), 30, "the reload")
    assert served_certificate(ca) == certificate and host.state()["StartedAt"] == started
    host.compose(project, "stop", "aegislb")
    assert host.state()["ExitCode"] == 0

    host.compose(project, "down", "--timeout=0")
    host.compose(project, "up", "--detach", "--wait")
    assert served_certificate(ca) == certificate and ca.issued() == 1


def test_the_vip_variant_holds_and_releases_its_address(host, ca, project):
    def holds_vip():
        with lab.inside(host.machine):
            return f" {VIP}/" in subprocess.check_output(["ip", "address"], text=True)

    host.cli("run", "--rm", "--network=host", "--user=root", f"--volume={project}/config:/etc/aegislb",
             "--entrypoint=aegisctl", "aegislb", "cluster", "init", "--vip", f"{VIP}/24")
    with open(project / "config/aegislb.conf", "a") as conf:
        conf.write('@include "/etc/aegislb/cluster.conf"\n')
    ca.dns.set_address(DOMAIN, VIP)
    host.compose(project, "--file=compose.yaml", "--file=compose.vip.yaml", "up", "--detach", "--wait")
    served_certificate(ca, VIP)
    net_bind_service, net_admin, net_raw = 1 << 10, 1 << 12, 1 << 13
    assert process_one(host) == (UID, net_bind_service | net_admin | net_raw)
    host.compose(project, "exec", "-T", "aegislb", "aegisctl", "upgrade")
    assert holds_vip() and served_certificate(ca, VIP)
    host.compose(project, "stop", "aegislb")
    assert host.state()["ExitCode"] == 0 and not holds_vip()


def test_the_image_runs_without_a_configuration(host):
    host.cli("run", "--detach", "--name=plain", "--publish=8080:80", "aegislb")

    def page():
        return subprocess.run(["curl", "-s", "--noproxy", "*", f"http://{HOST}:8080/"], capture_output=True).stdout
    wait_until(lambda: b"aegislb is running" in page(), 60, "the welcome page")
    assert "version" in host.cli("exec", "plain", "aegisctl", "show", "version", "--json")
    assert "exim" not in host.cli("exec", "plain", "dpkg", "--list")
