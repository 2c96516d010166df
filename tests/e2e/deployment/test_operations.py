"""An operator reloads, upgrades, restarts and loses machines while a visitor works."""

import contextlib
import time

import pytest

from deployment.cluster import VIP, on_each
from deployment.streams import Receiver, connect, requests_never_fail
from deployment.visitor import Dashboard
from harness.lab import SLOW, wait_until

pytestmark = pytest.mark.timing


@contextlib.contextmanager
def uninterrupted(deployment, visitor):
    """No request fails during the block, and no WebSocket or event stream of the visitor closes."""
    visitor.use_all()
    visitor.closed_websockets()
    opened = visitor.applications[Dashboard].streams_opened()
    with requests_never_fail(deployment):
        yield
    visitor.use_all()
    assert visitor.closed_websockets() == 0
    assert visitor.applications[Dashboard].streams_opened() == opened


@contextlib.contextmanager
def reset_in_time(deployment, event):
    """Both ends of a connection through the VIP learn within a second that the block has ended it."""
    receiver = Receiver(deployment)
    yield
    for end, seconds in zip(("client", "server"), receiver.waits()):
        deployment.record(f"{event}: {end} waited", seconds)
        assert seconds < SLOW


def test_reload(deployment, visitor):
    with uninterrupted(deployment, visitor):
        on_each(deployment.machines, lambda machine: machine.run("systemctl reload aegislb"))


def test_package_upgrade(deployment, visitor):
    with uninterrupted(deployment, visitor):
        for machine in deployment.machines:
            old = machine.main_pid()
            assert "failed" not in machine.run(f"dpkg --install {deployment.next_package}")
            assert machine.main_pid() not in (0, old)
            assert machine.run("systemctl show --property NRestarts --value aegislb").strip() == "0"
    assert deployment.ca.issued() == 3


def test_restart_of_the_standby(deployment, visitor):
    with uninterrupted(deployment, visitor):
        deployment.balancers[1].run("systemctl restart aegislb")
        deployment.settle()


def test_restart_of_the_owner(deployment, visitor):
    """After test_package_upgrade, the visitor's connections are still in the previous process."""
    visitor.use_all()
    with connect(deployment), reset_in_time(deployment, "restart"):
        began = time.monotonic()
        deployment.balancers[0].run("systemctl restart aegislb")
        seconds = time.monotonic() - began
    deployment.record("systemctl restart", seconds)
    assert seconds < 5 * SLOW
    deployment.settle()
    visitor.use_all()


def test_move_of_the_vip(deployment, visitor):
    first, second = deployment.balancers
    try:
        with reset_in_time(deployment, "move vip"):
            first.run(f"aegisctl move vip {VIP} to {second.name}")
        wait_until(lambda: deployment.owners() == [second], what="the move")
        visitor.use_all()
    finally:
        first.run(f"aegisctl move vip {VIP} to {first.name}")


def test_link_failure_then_restart_and_reboot_of_the_survivor(deployment, visitor):
    owner, survivor = deployment.balancers
    visitor.use_all()  # a page that is still reconnecting would wait for the lost balancer without sending
    try:
        began = time.monotonic()
        owner.set_link("down")
        wait_until(lambda: survivor.has_address(VIP), what="the takeover")
        deployment.record("takeover after a link failure", time.monotonic() - began)
        deployment.await_service()
        visitor.reload_silent_pages()
        visitor.use_all()
        visitor.screenshots("link_failure")
        owner.power_off()

        survivor.run("systemctl restart aegislb")
        deployment.await_service()

        began = time.monotonic()
        survivor.reboot()
        deployment.await_service(60)
        deployment.record("reboot of the lone balancer until it serves", time.monotonic() - began)
        visitor.use_all()
    finally:
        owner.reboot()
    deployment.settle()
    assert deployment.curl("https://aegisagent.ai/health")[0] == 200
