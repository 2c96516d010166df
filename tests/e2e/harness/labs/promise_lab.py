"""Judges one Situation by the promise of mirroring:

1. A connection that works with `mirror = false` works with `true`.
2. A connection that counts as confirmed survives a failover.
3. An ordinary connection is confirmed within `mirror_after` plus 2 s, whichever side is slower.
4. Any other connection keeps working, the problem list gives the true reason, and a planned move does not hang it.
"""

import json
import re
import time

import pytest

from harness import lab
from harness.cases.mirror_situations import FAILOVERS, REASONS
from harness.lab import SLOW, wait_until
from harness.labs.cluster.mirror_lab import is_closed
from harness.labs.situation_lab import MIRROR_AFTER_S, SituationBed

NOTICE_S = 1.5 * SLOW  # for a node to notice a change of its host, and to repair it or withdraw its confirmation
# The kernel resets a connection if a packet arrives between one of these events and the repair.
NEED_SILENCE = ("delete the owner's qdisc", "add an earlier filter")


class Run:
    """Leads a mirrored connection and one on sockets through the events. The first failover ends the second one."""

    def __init__(self, bed):
        self.bed, self.reasons = bed, bed.situation.reasons()
        self.owner, self.standby, self.is_in_old_process = bed.first, bed.second, False
        self.plain = bed.open_link(is_mirrored=False)
        self.opened, self.confirmed_after = time.monotonic(), None
        self.link = bed.open_link(is_mirrored=True)

    def problems(self):
        found = json.loads(self.owner.ask("show problems json"))["problems"]
        return "\n".join(f"{p['subject']}: {p['text']}" for p in found if p["kind"].startswith("mirror"))

    def is_explained(self):
        return any(re.search(reason, self.problems()) for reason in self.reasons)

    def fail(self, text):
        pytest.fail(f"{text}\n{self.owner.name}: {self.owner.cluster()['mirroring']}\n{self.problems()}")

    def wait_verdict(self):
        """Waits until the connection is confirmed, or the owner reports why it is not. Returns which."""
        if self.is_in_old_process:
            return False
        try:
            wait_until(lambda: self.owner.confirmed() or self.is_explained(), 15)
        except AssertionError:
            self.fail(f"promise {4 if self.reasons else 3}: not confirmed, and no problem matches {self.reasons}")
        if self.confirmed_after is None:
            self.confirmed_after = time.monotonic() - self.opened
        return bool(self.owner.confirmed())

    def check(self, link, blame, streams=()):
        """Waits for the rest of the streams, and then exchanges new data."""
        try:
            for stream in streams:
                stream.finish(20)
            for stream in [link.upload(30_000), link.download(30_000)]:
                stream.finish(20)
        except AssertionError as error:
            what = "the situation fails on sockets" if link is self.plain else "mirroring fails"
            self.fail(f"{what} {blame}: {error}")

    def change(self, event):
        links = [link for link in (self.plain, self.link) if link]
        is_silent = event == "idle" or event in NEED_SILENCE
        with self.bed.traffic(links) as streams:
            self.wait_verdict()
            if not is_silent:
                self.apply(event)
        for link in links:
            self.check(link, f"{'before' if is_silent else 'during'} {event!r}", streams[link])
        if is_silent:
            time.sleep(0.25)  # for delayed acknowledgments
            self.apply(event)
            for link in links:
                self.check(link, f"after {event!r}")

    def apply(self, event):
        self.is_in_old_process |= event == "upgrade the owner" and not self.owner.mirrored()
        self.bed.apply(event, self.owner, self.standby)
        if event in REASONS:
            self.reasons.add(REASONS[event])
        if re.search("qdisc|filter|standby's|interface", event):
            time.sleep(NOTICE_S)

    def fail_over(self, event, stays_silent):
        """Returns whether the connection continues. A silent one has only the new owner's probes to rely on."""
        if self.plain:
            self.check(self.plain, "before the failover")
            self.plain = None
        with self.bed.traffic([self.link]) as streams:
            is_confirmed = self.wait_verdict()
            if is_confirmed:
                time.sleep(0.2)  # the standby's copy gets out of date
                if not streams[self.link]:
                    self.check(self.link, f"before {event!r}")
                self.bed.fail_over(event, self.owner, self.standby)
                self.owner, self.standby = self.bed.recover(self.owner)
        if not is_confirmed:
            self.check(self.link, "while not confirmed", streams[self.link])
            self.bed.fail_over("move", self.owner, self.standby)
            self.expect_no_hang()
        elif streams[self.link] or not stays_silent:
            self.check(self.link, f"after {event!r}, although confirmed", streams[self.link])
        return is_confirmed

    def expect_no_hang(self):
        """An unconfirmed connection may survive a planned move. Otherwise its client must learn that it has ended."""
        try:
            self.link.upload(1000).finish(10)
            self.link.download(1000).finish(10)
        except AssertionError:
            wait_until(lambda: is_closed(self.link.client), 10, "the client's reset after a move")

    def end(self, event):
        if event == "close":
            self.check(self.link, "at the end")
            return self.link.close()
        wait_until(self.owner.mirrored, what="the adopted session")
        for backend in ("app", "app6"):
            self.owner.ask(f"shutdown sessions server {backend}/s")
        self.link.wait_reset()


def keep_promise(folder, situation):
    """The situation's last event is "close" or "shutdown sessions". Returns whether the connection reached it."""
    print(f"Situation({situation})")
    with SituationBed(folder, situation) as bed:
        bed.build()
        run, events, has_lasted = Run(bed), situation.events, True
        for event, following in zip(events, events[1:]):
            print(time.strftime("%T", time.gmtime()), event)
            if event not in FAILOVERS:
                run.change(event)
            elif not (has_lasted := run.fail_over(event, stays_silent=following in ("idle", "shutdown sessions"))):
                break
        if has_lasted:
            run.end(events[-1])
    if not situation.reasons():
        lab.assert_within(run.confirmed_after, MIRROR_AFTER_S + 2 * SLOW, "seconds until the confirmation")
    return has_lasted
