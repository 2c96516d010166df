"""Judges the requests, the moves of VIPs and the daemons' silences against the bounds of the events."""

import collections
import contextlib
import dataclasses
import math
import time

from harness.faults import bounds
from harness.faults.bounds import ALLOWANCE_S, LATE_S
from harness.faults.observer import NOTED_SILENCE_S, clock_time

AFTERMATH_S = 10  # a loss this soon after a window or a silence has missed a time bound

Finding = collections.namedtuple("Finding", "text seconds bound")  # `seconds` is None if no time bound is involved


@dataclasses.dataclass
class Window:
    """An event lasts from `begin` to `end`. Its bound counts from the end."""
    bound: bounds.Bound
    vips: tuple
    begin: float
    end: float = math.inf

    def close(self):
        self.end = time.monotonic()


class Ledger:
    def __init__(self, rig):
        self.rig, self.running_time = rig, rig.witness.running_time
        self.windows, self.silences, self.counts = [], [], collections.Counter()
        self.n_stalls = self.judged_at = 0
        self.longest = {}  # by bound: how long after its event a lost request has started

    def open(self, bound, vips=None, begin=None):
        self.windows.append(Window(bound, self.rig.vips if vips is None else vips, begin or time.monotonic()))
        return self.windows[-1]

    @contextlib.contextmanager
    def during(self, bound, vips=None):
        with contextlib.closing(self.open(bound, vips)):
            yield

    def age(self, window, moment):
        return self.running_time(window.end, moment) if moment > window.end else 0

    def has_expired(self, window, moment):
        return self.age(window, moment) > window.bound.seconds + ALLOWANCE_S

    def quiet_at(self):
        """Returns when the bounds of all events will have run out, unless the machine stalls."""
        return max((window.end + window.bound.seconds + ALLOWANCE_S for window in self.windows
                    if window.bound is not bounds.TRIALS), default=0)

    def stalls(self):
        """Returns the long stalls of a CPU, and the daemons' silences that a witness has shared for the most part."""
        periods = [(begin, end) for begin, end in self.rig.witness.stalls.copy() if end - begin > bounds.STALL_S]
        periods += [(begin, end) for _, begin, end in self.rig.observer.silences()
                    if self.running_time(begin, end) < min((end - begin) / 2, bounds.SILENCE_S)]
        return [Window(bounds.STALL, self.rig.vips, *period) for period in periods]

    def touching(self, windows, vip, begin, end):
        return [w for w in windows if vip in w.vips and w.begin <= end and not self.has_expired(w, begin)]

    def finding(self, text, moment):
        """Names the latest event or silence before `moment`, whose bound it may have missed."""
        recent = [w for w in self.windows + self.silences if w.begin <= moment < w.end + AFTERMATH_S]
        if not (window := max(recent, key=lambda w: w.end + w.bound.seconds, default=None)):
            return Finding(text, None, None)
        age, limit = self.age(window, moment), window.bound.seconds + ALLOWANCE_S
        if age > limit:
            return Finding(f"{text}; seconds after the {window.bound.name}", age, limit)
        if silences := [w.end - w.begin for w in self.silences if w in recent]:
            return Finding(f"{text}; seconds of a daemon's silence before that", max(silences), NOTED_SILENCE_S)
        return Finding(text, None, None)

    def judge_silences(self):
        for name, begin, end in self.rig.observer.silences()[len(self.silences):]:
            self.silences.append(Window(bounds.Bound(f"silence of {name}", 0), (), begin, end))
            if (seconds := self.running_time(begin, end)) > (limit := bounds.SILENCE_S + ALLOWANCE_S):
                yield Finding(f"{clock_time(begin)} {name} stood still by itself; seconds", seconds, limit)

    def judge_moves(self, stalls):
        for vip, name, begin, end in self.rig.observer.take_moves():
            windows = self.touching(self.windows + stalls, vip, begin, end)
            if vip in self.rig.vips and not any(window.bound.moves_vips for window in windows):
                yield self.finding(f"{clock_time(end)} {vip} has moved to {name}", end)
            elif any(window.bound is bounds.HANDOVER for window in windows):
                self.windows.append(Window(bounds.last_connections(begin, end), [vip], begin, end))

    def judge_request(self, result, stalls):
        """A request that was already late is not the cost of a later event."""
        seconds = self.running_time(result.started, result.ended)
        until = result.ended - max(0, seconds - LATE_S)
        windows = [w for w in self.touching(self.windows, result.vip, result.started, until) if w.bound.covers(result)]
        has_stalled = bool(self.touching(stalls, result.vip, result.started, until))
        self.counts["sent"] += 1
        self.counts["had to succeed"] += not (windows or has_stalled)
        if not result.error and result.ended - result.started <= LATE_S:
            return
        text = f"{clock_time(result.started)} {result.visitor}: {result.error or 'late'}"
        was_only_delayed = seconds <= LATE_S and (not result.error or result.was_abandoned)
        if windows:
            self.counts["lost within a bound"] += 1
            if len({window.bound for window in windows}) == 1 and not (has_stalled or was_only_delayed):
                bound, age = windows[0].bound, min(self.age(window, result.started) for window in windows)
                self.longest[bound] = max(age, self.longest.get(bound, 0))
        elif has_stalled or was_only_delayed:
            self.counts["excused"] += 1
        elif seconds > LATE_S:
            yield Finding(f"{text}; seconds", seconds, LATE_S)
        else:
            yield self.finding(text, result.ended)

    def judge(self, results):
        """Returns the findings since the last call. No request may be under way that a past event has touched."""
        stalls = self.stalls()
        self.n_stalls = len(stalls)
        stalls = [stall for stall in stalls if not self.has_expired(stall, self.judged_at - 60)]
        self.judged_at = time.monotonic()
        findings = [*self.judge_silences(), *self.judge_moves(stalls),
                    *(finding for result in results for finding in self.judge_request(result, stalls))]
        self.windows = [window for window in self.windows if self.age(window, time.monotonic()) < 120]
        return findings

    def summary(self):
        counts = ", ".join(f"{self.counts[name]} {name}"
                           for name in ("sent", "had to succeed", "lost within a bound", "excused"))
        return "\n".join([f"requests: {counts}; stalls of the machine: {self.n_stalls}", *sorted(
            f"  {bound.name}: losses for {age:.2f} s, of {bound.seconds:g} + {ALLOWANCE_S:g} s"
            for bound, age in self.longest.items())])
