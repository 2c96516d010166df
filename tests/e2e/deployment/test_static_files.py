"""`files` under the packaged unit on Debian 12, whose systemd does not allow Landlock by default."""

import contextlib
import os
import shutil
from types import SimpleNamespace

import pytest

from deployment import image
from deployment.machine import Machine
from harness import lab
from harness.lab import wait_until
from harness.labs.files_lab import Client, compile_probe, has_landlock, make_folder, route

HOST = SimpleNamespace(fd=os.open("/proc/thread-self/ns/net", os.O_RDONLY))  # before any test leaves that network
HELPER = "/usr/libexec/aegislb/aegislb-files"
DROP_IN = "/etc/systemd/system/aegislb.service.d/test.conf"
CONF = """user = "aegislb"; limits = { graceful_stop = "60s"; };
listeners = ( { name = "web"; mode = "http"; bind = "*:8080";
                routes = ( { host = "none.example"; respond = {}; } %s ); } );
"""


class WebServer(Machine, Client):
    def configure(self, folder):
        self.write("/etc/aegislb.conf", CONF % route(folder))

    def problems(self):
        return {problem["kind"]: problem["text"] for problem in self.show("problems")["problems"]}


@pytest.fixture
def server(tmp_path, built_package, results):
    """Has a network of its own, and needs nothing of the common deployment."""
    (tmp_path / "package").mkdir()
    package = tmp_path / "package/aegislb.deb"
    shutil.copy(built_package, package)
    with lab.inside(HOST):
        base = image.new_system("bookworm")
        image.download_dependencies(base, tmp_path / "web", package)
    with lab.Network({"client": 50, "gateway": 1, "web": 10}) as network, contextlib.ExitStack() as stack:
        machine = WebServer("web", network, base, tmp_path / "web", [package.parent])
        stack.callback(machine.power_off)
        machine.power_on()
        machine.await_boot()
        stack.callback(lambda: (results / "static-files.log").write_text(machine.journal()))
        stack.callback(machine.report_denials)
        machine.run(f"apt-get -q -y install {package}")
        yield machine


def check_confinement(server, with_landlock):
    server.check_confinement("/srv/www", ["/var/lib/aegislb", "/etc/aegislb/site.key", "/etc/passwd"],
                             server.main_pid(), with_landlock)
    wait_until(lambda: ("files_unconfined" in server.problems()) != with_landlock, what="the right problems")


def check_graceful_stop(server):
    with server.download():
        server.run("systemctl stop --no-block aegislb")
        wait_until(lambda: "stopped accepting" in server.run("journalctl --unit aegislb --lines 3"), what="the stop")
    server.run("systemctl stop aegislb")
    assert server.run("systemctl show --property Result --value aegislb") == "success\n"
    assert server.run("grep -l aegislb /proc/[0-9]*/comm", check=False) == ""


def check_home(server):
    make_folder(server.path("/home/ann/www"), "from home")
    server.configure("/home/ann/www")
    assert "ProtectHome=tmpfs and BindReadOnlyPaths=" in server.run("aegislb -c -f /etc/aegislb.conf")
    server.run("systemctl restart aegislb")
    assert server.get() == 503
    wait_until(lambda: "ProtectHome=tmpfs" in str(server.problems()), what="the advice")
    server.write(DROP_IN, "[Service]\nProtectHome=tmpfs\nBindReadOnlyPaths=/home/ann/www\n")
    server.run("systemctl daemon-reload && systemctl restart aegislb")
    assert server.get() == "from home"
    assert "ProtectHome" not in server.run("aegislb -c -f /etc/aegislb.conf") + str(server.problems())


def check_upgrade_under_an_older_unit(server):
    """A hot upgrade keeps the filter with which the service was started. That of 0.6.0 kills for Landlock."""
    server.write(DROP_IN, "[Service]\nSystemCallFilter=\nSystemCallFilter=@system-service bpf\n")
    server.run(f"systemctl daemon-reload && systemctl restart aegislb && rm {DROP_IN} && systemctl daemon-reload")
    with server.download():
        server.run("aegisctl upgrade")
    check_confinement(server, with_landlock=False)
    server.run("systemctl restart aegislb")


def test_static_files_under_systemd(server):
    if not has_landlock():
        pytest.skip("needs Landlock")
    make_folder(server.path("/srv/www"))
    server.run("chown -R aegislb /srv/www")
    server.write("/etc/aegislb/site.key", "secret", 0o600, "aegislb")
    server.configure("/srv/www")
    server.run("systemctl restart aegislb")
    check_graceful_stop(server)

    server.run(f"mv {HELPER} /opt")
    compile_probe(server.path("/opt/probe.so"))
    server.write(HELPER, '#!/bin/sh\nLD_PRELOAD=/opt/probe.so exec /opt/aegislb-files "$@"\n', 0o755)
    check_upgrade_under_an_older_unit(server)
    check_confinement(server, with_landlock=True)
    check_home(server)
