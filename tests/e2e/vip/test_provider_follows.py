"""The owner runs `taken` again whenever another node may have run it, so that a floating IP ends up on the owner."""

from pathlib import Path
from typing import Any

import pytest

from harness import release
from harness.lab import wait_until
from harness.town import VIP, Node, Town

NOTIFY = """#!/bin/sh
[ "$AEGISLB_STATE" = taken ] || exit 0
cd "$(dirname "$0")"
while [ -e "hold-$AEGISLB_NODE" ]; do sleep 0.05; done
echo "$AEGISLB_NODE $AEGISLB_CAUSE" >> calls
"""


class Pair:
    """Two balancers, and a provider that points at the node of the last call."""

    def __init__(self, towns: Any, folder: Path):
        self.folder = folder
        (folder / "notify").write_text(NOTIFY)
        (folder / "notify").chmod(0o755)
        (folder / "calls").touch()
        self.town: Town = towns.make(2, profile="default", cluster_more=f'notify = "{folder}/notify";')
        self.town.start()
        self.owner: Node = self.town.wait_owner()
        self.standby: Node = self.town.others_than(self.owner)[0]
        self.wait_call(self.owner)

    def calls(self) -> list[str]:
        return (self.folder / "calls").read_text().splitlines()

    def wait_call(self, node: Node, cause: str = "", seconds: int = 10) -> None:
        wait_until(lambda: any(call.startswith(f"{node.name} {cause}") for call in self.calls()[-1:]), seconds,
                   f"the provider to point at {node.name}")

    def split(self) -> None:
        self.town.weather.split([self.owner.name], [self.standby.name])
        self.wait_call(self.standby)


@pytest.fixture
def pair(towns: Any, tmp_path: Path) -> Pair:
    return Pair(towns, tmp_path)


@pytest.mark.parametrize("end", ["stopped", "cut off"])
def test_the_provider_returns_from_a_standby_that_is_never_heard_again(pair: Pair, end: str) -> None:
    pair.split()
    if end == "stopped":
        pair.standby.end()
    else:
        pair.town.weather.pull(pair.standby.name)
    pair.wait_call(pair.owner, "repeated", 30)
    assert "running the notify program again" in pair.owner.ask("show events")
    assert not pair.owner.lines("is released")


@pytest.mark.parametrize("version", ["this", pytest.param("released", marks=pytest.mark.long)])
def test_the_provider_returns_from_a_restarted_standby(pair: Pair, version: str) -> None:
    def start() -> None:
        if version == "released":
            release.start(pair.standby, release.built_tree() / "aegislb")
        else:
            pair.standby.start()
    pair.standby.end()
    start()
    pair.town.wait_together()
    pair.split()
    pair.standby.kill()
    pair.town.weather.heal()
    start()
    pair.wait_call(pair.owner, "repeated", 30)
    assert not pair.owner.lines("is released")


def test_the_provider_returns_from_a_standby_that_served_unseen_after_a_stop(pair: Pair) -> None:
    pair.standby.end()
    pair.town.wait_state(pair.standby.name, "left")
    pair.town.weather.split([pair.owner.name], [pair.standby.name])
    pair.standby.start(cluster_more=pair.town.changes["cluster_more"] + ' alone_delay = "2s";')
    pair.wait_call(pair.standby, seconds=20)
    wait_until(lambda: (file := pair.standby.folder / "state/alone").exists() and file.read_text(), what="the marker")
    pair.standby.end()
    (pair.standby.folder / "state/alone").write_text("the id of an earlier boot")
    pair.town.weather.heal()
    pair.standby.start()
    pair.wait_call(pair.owner, "repeated")
    wait_until(lambda: not (pair.standby.folder / "state/alone").read_text(), what="the marker to be cleared")


def test_a_slow_call_of_the_old_owner_does_not_win(pair: Pair) -> None:
    hold = pair.folder / f"hold-{pair.standby.name}"
    hold.touch()
    pair.owner.move(VIP, pair.standby.name)
    pair.owner.move(VIP, pair.owner.name)
    pair.wait_call(pair.owner, "handed over")
    hold.unlink()
    pair.wait_call(pair.owner, "repeated")
    assert pair.calls()[-2] == f"{pair.standby.name} handed over"


def test_an_ordinary_restart_of_the_standby_calls_nobody(pair: Pair) -> None:
    before = pair.calls()
    for _ in range(2):
        pair.standby.end()
        pair.standby.start()
        pair.town.wait_together()
    pair.owner.move(VIP, pair.standby.name)
    pair.wait_call(pair.standby)
    assert pair.calls() == [*before, f"{pair.standby.name} handed over"]
