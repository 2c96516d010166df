"""The order of sd_notify messages, and the unit under the host's systemd."""

import contextlib
import json
import pathlib
import re
import shutil
import signal
import socket
import types

import pytest

from deployment.machine import Machine
from harness import actors, lab
from harness.labs.endpoints import loopback_namespace
from harness.labs.process_lab import ONE_SERVER, echo
from harness.wire import client_hello, connect, read_exactly


def test_a_reload_during_a_stop_does_not_report_readiness(site):
    path = str(site.folder / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.settimeout(30)
        site.start_recorder(serve=echo)
        balancer = site.start_balancer(prefix=("env", f"NOTIFY_SOCKET={path}"), graceful_stop="60s", **ONE_SERVER)
        with connect() as client:
            client.sendall(client_hello())
            read_exactly(client, 1)
            balancer.send(signal.SIGTERM)
            while manager.recv(4096) != b"STOPPING=1":
                pass
            balancer.send(signal.SIGHUP)
            balancer.wait_log("by SIGHUP")
            assert "stopping" in balancer.ask("reload")
        assert balancer.exit_status() == 0
        manager.setblocking(False)
        later = set()
        with contextlib.suppress(BlockingIOError):
            while True:
                later.add(manager.recv(4096).split(b"=")[0])
        assert later - {b"WATCHDOG"} == {b"EXTEND_TIMEOUT_USEC"}


@pytest.fixture
def container(tmp_path):
    """Boots the host's /usr with an empty /etc, and with the programs under test in /opt."""
    base = tmp_path / "base"
    for name in ("usr", "etc", "opt"):
        (base / name).mkdir(parents=True)
    for name in ("bin", "sbin", "lib", "lib64"):
        (base / name).symlink_to(f"usr/{name}")
    for name in ("os-release", "passwd", "group", "ld.so.cache"):
        shutil.copy(f"/etc/{name}", base / "etc")
    (base / "etc/machine-id").write_text("1" * 32 + "\n")  # or a first boot would enable all services
    for program in (actors.AEGISLB, actors.AEGISCTL):
        shutil.copy(program, base / "opt")
    with loopback_namespace() as namespace:
        lab.ip("address add 10.10.10.2/24 dev lo")
        network = types.SimpleNamespace(addresses={"gateway": 1, "lxc": 2}, machines={"lxc": namespace})
        machine = Machine("lxc", network, base, tmp_path / "lxc", ["/usr"])
        try:
            machine.power_on()
            machine.await_boot()
            yield machine
        finally:
            machine.power_off()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("systemd-nspawn") or lab.SANITIZED, reason="needs systemd-nspawn and no sanitizer")
def test_unit_sees_the_memory_that_lxcfs_shows(container):
    def limit_kib():
        container.run("systemctl restart aegislb || { journalctl -u aegislb; false; }")
        return json.loads(container.run("/opt/aegisctl show usage json"))["memory_kib"]["limit"]

    unit = (pathlib.Path(__file__).parents[3] / "contrib/systemd/aegislb.service.in").read_text()
    container.write("/etc/systemd/system/aegislb.service",
                    re.sub(r"@\w+@", "/opt", unit.replace("@sysconfdir@", "/etc")))
    container.write("/etc/aegislb.conf", """listeners = ( { name = "web"; mode = "http"; bind = ["127.0.0.1:80"];
                                                            routes = ( { respond = { body = "ok"; }; } ); } );""")
    container.run("mkdir /run/aegislb /var/lib/aegislb; systemctl daemon-reload")
    assert limit_kib() > 256 << 10
    container.write("/run/meminfo", "MemTotal:         524288 kB\n")
    container.run("mount --bind /run/meminfo /proc/meminfo")
    assert limit_kib() == 256 << 10
