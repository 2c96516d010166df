"""An HAProxy and keepalived pair is imported into one file, which runs from the package on both machines."""

import subprocess

import pytest

from deployment.cluster import GATEWAY
from harness.cases import imported_pair
from harness.lab import wait_until
from harness.peers.threaded_server import CallbackServer

VIPS = ["10.10.10.200", "10.10.10.201"]
CHECK, NOTIFY = "/etc/aegislb/check", "/etc/aegislb/notify"
MAINTENANCE, EVENTS = "/etc/aegislb/maintenance", "/var/lib/aegislb/events"


def is_served(vip):
    return subprocess.run(["curl", "--silent", "--noproxy", "*", "--max-time", "2", f"http://{vip}/"],
                          capture_output=True, check=False).stdout == b"app"


def await_owner(machine):
    wait_until(lambda: all(machine.has_address(vip) and is_served(vip) for vip in VIPS), 60,
               f"{machine.name} to serve all VIPs")


def import_on(machine, peers):
    machine.write("/root/haproxy.cfg", imported_pair.HAPROXY.format(server=f"{GATEWAY}:8090"))
    for name, priority in ("high", 110), ("low", 100):
        machine.write(f"/root/{name}.conf", imported_pair.keepalived(priority, VIPS, CHECK, NOTIFY))
    machine.run(f"""cd /root && aegisctl import haproxy haproxy.cfg keepalived --peer {' '.join(peers)} \\
        high.conf low.conf >imported.conf""")
    return machine.path("/root/imported.conf").read_text()


@pytest.fixture
def pair(started):
    """The spare machines. Their disks are deleted afterwards, because other tests use the same names."""
    with started.fresh_machines("lb-20", "lb-21") as machines, \
            CallbackServer(started.network.machines["gateway"], GATEWAY, 8090, lambda *_: (200, {}, b"app")):
        yield machines
        for machine in machines:
            machine.run("systemctl stop aegislb")


def test_imported_pair_fails_over(pair):
    first, second = pair
    text, key = import_on(first, [machine.address for machine in pair]), first.run("aegislb --genkey")
    for machine in pair:
        machine.run("systemctl stop aegislb && rm -rf /var/lib/aegislb/*")
        machine.write("/etc/aegislb.conf", text)
        machine.write("/etc/aegislb/cluster.key", key, 0o600, "aegislb")
        machine.write(CHECK, f"! test -e {MAINTENANCE}\n")
        machine.write(NOTIFY, f'#!/bin/sh\necho "$3" >>{EVENTS}\n', 0o755)
        machine.run("systemctl start aegislb")
        assert machine.run(f"ps -o user= -p {machine.main_pid()}").strip() == "aegislb"
    await_owner(first)

    first.write(MAINTENANCE, "")
    await_owner(second)
    wait_until(lambda: second.run(f"tail -n 1 {EVENTS}", check=False).strip() == "MASTER", 20, "the notify script")
    first.run(f"rm {MAINTENANCE}")
    await_owner(first)

    first.set_link("down")
    try:
        await_owner(second)
    finally:
        first.set_link("up")
    await_owner(first)
