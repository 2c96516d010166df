"""Watches the machines from outside: which kernels have a VIP, and when a daemon does not respond.

The observer is a process of its own, because a stall of the test's threads must not count.
"""

import collections
import contextlib
import ctypes
import datetime
import json
import select
import socket
import subprocess
import sys
import time
from pathlib import Path

from harness import netlink

PERIOD_S = 0.2
NOTED_SILENCE_S = 0.45  # with the heartbeats before and after it, a longer one can reach the failure timeout of 0.6 s
# A lease outlasts its daemon by up to 2.7 s. A partial partition can give two owners for up to 2.5 s.
OVERLAP_SAMPLES = 26

CLONE_NEWNET = 0x40000000


def clock_time(monotonic):
    """Returns the time as the daemons log it."""
    at = datetime.datetime.fromtimestamp(time.time() - time.monotonic() + monotonic, datetime.timezone.utc)
    return at.strftime("%T.%f")[:-3]


def note(history, text):
    with open(history, "a") as file:
        print(clock_time(time.monotonic()), text, file=file)


class Watch:
    """The observer's process. The test calls the first six methods through Observer."""

    def __init__(self, history, *vips):
        self.history, self.vips, self.netlinks = history, vips, {}
        self.paths, self.responded, self.asked = {}, {}, {}  # by daemon
        self.starting = set()  # the socket of a starting daemon opens before its workers run
        self.before, self.last_holders, self.sampled = {}, {}, time.monotonic()
        self.past_silences, self.moves, self.overlaps, self.too_long = [], [], collections.Counter(), []

    def watch_machine(self, name, pid):
        with open(f"/proc/{pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        self.netlinks[name] = netlink.connect()

    def watch_daemon(self, name, path):
        """A `path` of None ends the watch, because the test is about to pause or end the daemon."""
        if self.paths.pop(name, None):
            self.end_silence(name)
        if path:
            self.paths[name], self.responded[name] = path, time.monotonic()
            self.starting.add(name)

    def holders(self):
        """Returns the names of the machines that have each VIP."""
        found = {name: netlink.addresses(kernel) for name, kernel in self.netlinks.items()}
        return {vip: sorted(name for name in found if vip in found[name]) for vip in self.vips}

    def silences(self):
        """Returns the daemon, the beginning and the end of each silence that has ended."""
        return self.past_silences

    def take_moves(self):
        """Returns the VIP, its new holder, and the times of the samples around each move since the last call."""
        moves, self.moves = self.moves, []
        return moves

    def split_brains(self):
        return self.too_long

    def end_silence(self, name):
        since, self.responded[name] = self.responded[name], time.monotonic()
        if name in self.starting:
            self.starting.remove(name)
        elif self.responded[name] - since > NOTED_SILENCE_S:
            self.past_silences.append((name, since, self.responded[name]))
            note(self.history, f"    {name} was silent for {self.responded[name] - since:.2f} s")
        if name in self.asked:
            self.asked.pop(name).close()

    def ask_daemons(self):
        """`show sess` needs the control thread and every worker."""
        for name in self.paths.keys() - self.asked.keys():
            s = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
            with contextlib.suppress(OSError):
                s.connect(self.paths[name])
                s.send(b"show sess 0x7fffffffffffffff\n")
                self.asked[name] = s

    def sample_vips(self):
        """Counts samples and not seconds, so that a stall of the whole machine does not lengthen an overlap."""
        since, self.sampled = self.sampled, time.monotonic()
        for vip, names in self.holders().items():
            if names != self.before.get(vip, []):
                note(self.history, f"    {vip} is on {' and '.join(names) or 'no machine'}")
            self.moves += [(vip, name, since, time.monotonic()) for name in names
                           if name not in self.last_holders.get(vip, names)]
            self.before[vip] = names
            if names:
                self.last_holders[vip] = names
            self.overlaps[vip] = self.overlaps[vip] + 1 if len(names) > 1 else 0
            if self.overlaps[vip] == OVERLAP_SAMPLES:
                self.too_long.append(f"{' and '.join(names)} have held {vip} for {OVERLAP_SAMPLES * PERIOD_S:.1f} s")

    def run(self):
        due = 0
        while True:
            if time.monotonic() >= due:
                due = time.monotonic() + PERIOD_S
                self.ask_daemons()
                self.sample_vips()
            ready = select.select([sys.stdin, *self.asked.values()], [], [], max(0, due - time.monotonic()))[0]
            for name in [name for name, s in self.asked.items() if s in ready]:
                self.end_silence(name)
            if sys.stdin in ready:
                if not (line := sys.stdin.readline()):
                    return
                method, *arguments = json.loads(line)
                print(json.dumps(getattr(self, method)(*arguments)), flush=True)


class Observer:
    """Starts the process, which ends with the test. Only one thread may call its methods."""

    def __init__(self, history, vips):
        self.popen = subprocess.Popen([sys.executable, "-m", __name__, history, *vips], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True, start_new_session=True,
                                      cwd=Path(__file__).parents[2])

    def __getattr__(self, method):
        def call(*arguments):
            print(json.dumps([method, *arguments]), file=self.popen.stdin, flush=True)
            return json.loads(self.popen.stdout.readline())
        return call

    def close(self):
        self.popen.communicate()


if __name__ == "__main__":
    Watch(*sys.argv[1:]).run()
