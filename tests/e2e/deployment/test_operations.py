"""An operator reloads, upgrades, restarts and loses machines while a visitor works."""

import contextlib
import time

import pytest

from deployment.cluster import VIP, on_each
from deployment.streams import Receiver, connect, requests_never_fail
from deployment.visitor import Dashboard
from harness.lab import SLOW, assert_within, wait_until


@contextlib.contextmanager
def without_reconnecting(visitor):
    """The visitor keeps each WebSocket and event stream through the block, and can still work afterwards."""
    visitor.use_all()
    visitor.websocket_changes()
    opened = visitor.applications[Dashboard].streams_opened()
    yield
    visitor.use_all()
    assert visitor.websocket_changes() == []
    assert visitor.applications[Dashboard].streams_opened() == opened


@contextlib.contextmanager
def uninterrupted(deployment, visitor):
    """In addition, no request fails during the block."""
    with without_reconnecting(visitor), requests_never_fail(deployment):
        yield


@contextlib.contextmanager
def surviving(deployment, visitor, event):
    """The block takes the VIP from its owner, and all open connections continue. Records their pause."""
    def are_mirrored():
        counts = deployment.owners()[0].show("cluster")["mirroring"]
        return counts["confirmed"] == counts["mirrored"] > 0 and not any(counts["on_sockets"].values())

    with without_reconnecting(visitor):
        receiver = Receiver(deployment)
        wait_until(are_mirrored, 30, "all connections to be mirrored")
        yield
        receiver.await_events(1)
        deployment.record(f"{event}: longest pause", receiver.longest_pause)
        receiver.stop()


@contextlib.contextmanager
def reset_in_time(deployment, event):
    """Both ends of a connection through the VIP learn within a second that the block has ended it."""
    receiver = Receiver(deployment)
    yield
    for end, seconds in zip(("client", "server"), receiver.waits()):
        deployment.record(f"{event}: {end} waited", seconds)
        assert_within(seconds, SLOW, f"seconds that the {end} waited")


def test_reload(deployment, visitor):
    with uninterrupted(deployment, visitor):
        on_each(deployment.machines, lambda machine: machine.run("systemctl reload aegislb"))


def install_on_all(deployment, visitor, package):
    issued = deployment.ca.issued()
    with uninterrupted(deployment, visitor):
        for machine in deployment.machines:
            old = machine.main_pid()
            assert "failed" not in machine.run(f"apt-get -q -y install --allow-downgrades {package}")
            assert machine.main_pid() not in (0, old)
            assert machine.run("systemctl show --property NRestarts --value aegislb").strip() == "0"
    assert deployment.ca.issued() == issued


def test_downgrade_to_the_latest_release_and_upgrade_from_it(deployment, visitor, released_package):
    def versions():
        return {member["version"] for member in deployment.balancers[0].show("cluster")["members"]}

    current = versions()
    install_on_all(deployment, visitor, released_package)
    wait_until(lambda: versions().isdisjoint(current), 30, "the released version on all members")
    install_on_all(deployment, visitor, deployment.package)
    wait_until(lambda: versions() == current, 30, "the new version on all members")


def test_package_upgrade(deployment, visitor):
    install_on_all(deployment, visitor, deployment.next_package)


def test_restart_of_the_standby(deployment, visitor):
    with uninterrupted(deployment, visitor):
        deployment.balancers[1].run("systemctl restart aegislb")
        deployment.settle()


def test_restart_of_the_owner(deployment, visitor):
    """The VIP leaves and returns. An idle connection must not delay the stop."""
    with surviving(deployment, visitor, "restart"):
        with connect(deployment):
            began = time.monotonic()
            deployment.balancers[0].run("systemctl restart aegislb")
            seconds = time.monotonic() - began
        deployment.settle()
    deployment.record("systemctl restart", seconds)
    assert_within(seconds, 5 * SLOW, "seconds to restart")


def move_vip(deployment, target):
    def has_moved():
        target.run(f"aegisctl move vip {VIP} to {target.name}", check=False)  # refused while a node is joining
        return deployment.owners() == [target]
    wait_until(has_moved, 60, f"the VIP on {target.name}")


def kill(deployment, owner):
    old = owner.main_pid()
    owner.run("systemctl kill --signal=KILL aegislb")
    wait_until(lambda: owner.main_pid() not in (0, old), 30, "systemd to restart aegislb")
    wait_until(lambda: "Name:" in owner.run("aegisctl show info", check=False), 30, "the new process")


def cut(deployment, owner):
    owner.set_link("down")
    try:
        wait_until(lambda: deployment.other(owner).has_address(VIP), what="the takeover")
        deployment.await_service()
    finally:
        owner.set_link("up")


def move(deployment, owner):
    move_vip(deployment, deployment.other(owner))


def reboot(deployment, owner):
    owner.reboot()


@pytest.mark.parametrize("event", [kill, cut, move, reboot])
@pytest.mark.parametrize("name", ["lb-01", "lb-02"])
def test_websockets_survive(deployment, visitor, name, event):
    owner = next(machine for machine in deployment.balancers if machine.name == name)
    try:
        move_vip(deployment, owner)
        with surviving(deployment, visitor, f"{event.__name__} of {name}"):
            event(deployment, owner)
            move_vip(deployment, deployment.balancers[0])
            deployment.settle()
    finally:
        move_vip(deployment, deployment.balancers[0])


def test_link_failure_then_restart_and_reboot_of_the_survivor(deployment, visitor):
    owner, survivor = deployment.balancers
    try:
        with surviving(deployment, visitor, "link failure"):
            began = time.monotonic()
            owner.set_link("down")
            wait_until(lambda: survivor.has_address(VIP), what="the takeover")
            deployment.record("takeover after a link failure", time.monotonic() - began)
            deployment.await_service()
        visitor.screenshots("link_failure")
        owner.power_off()

        with reset_in_time(deployment, "restart of the lone balancer"):
            survivor.run("systemctl restart aegislb")
        deployment.await_service()
        visitor.use_all()  # a handshake that the reboot interrupts would wait for its retransmissions

        began = time.monotonic()
        survivor.reboot()
        deployment.await_service(60)
        deployment.record("reboot of the lone balancer until it serves", time.monotonic() - began)
        visitor.use_all()
    finally:
        owner.reboot()
    deployment.settle()
    assert deployment.curl("https://aegisagent.ai/health")[0] == 200
