"""Measures stalls of the machine, with loops that depend on no daemon.

One loop per CPU only sleeps, and is scheduled like a daemon. Another one sleeps beside the clients, in the test's
process. The scheduler favors such loops, so a third one does a little work at a low priority. It is delayed once about
four programs compete for every CPU, and so not by one daemon that spins.
"""

import bisect
import contextlib
import os
import subprocess
import sys
import threading
import time

TICK_S = 0.05
NOTICED_S = 0.1  # a shorter delay is ordinary scheduling
WORK_S, NICE = 0.001, 15


def watch(report, is_done, work_s=0):
    before = time.monotonic()
    while not is_done.wait(TICK_S):
        goal = time.thread_time() + work_s
        while time.thread_time() < goal:
            pass
        due, before = before + TICK_S, time.monotonic()
        if before - due > NOTICED_S:
            report(due, before)


def write(begin, end):
    os.write(1, f"{begin} {end}\n".encode())


def watch_cpu(cpu):
    os.sched_setaffinity(0, {cpu})
    watch(write, threading.Event())


def watch_contention():
    os.nice(NICE)
    with contextlib.suppress(OSError), open("/proc/self/autogroup", "w") as session:
        session.write(str(NICE))
    watch(write, threading.Event(), WORK_S)


class Witness:
    """`stalls` lists the beginning and the end of each stall of a CPU, and `delays` those of the other two loops."""

    def __init__(self):
        self.stalls, self.delays, self.is_done, self.stack = [], [], threading.Event(), contextlib.ExitStack()
        self.n_merged, self.merged = None, []
        self.start("cpus", self.stalls)
        self.start("contention", self.delays)
        threading.Thread(target=watch, args=(lambda *delay: self.delays.append(delay), self.is_done),
                         daemon=True).start()

    def start(self, subject, periods):
        def read():
            for line in popen.stdout:
                periods.append(tuple(map(float, line.split())))

        popen = self.stack.enter_context(subprocess.Popen(
            [sys.executable, "-I", __file__, subject], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            start_new_session=True))
        (reader := threading.Thread(target=read, daemon=True)).start()
        self.stack.callback(reader.join)
        self.stack.callback(popen.kill)

    def stalled_time(self, until):
        """Returns the seconds before that moment in which a loop was stalled."""
        if self.n_merged != (count := len(self.stalls) + len(self.delays)):
            self.n_merged, self.merged = count, [(0, 0, 0)]  # the beginning, the end, and the seconds before it
            for begin, end in sorted(self.stalls + self.delays):
                first, last, seconds = self.merged[-1]
                if end > last:
                    self.merged.append((max(begin, last), end, seconds + last - first))
        first, last, seconds = self.merged[bisect.bisect(self.merged, (until,)) - 1]
        return seconds + min(until, last) - first

    def running_time(self, begin, end):
        """Returns the seconds of that period in which no loop was stalled."""
        return end - begin - (self.stalled_time(end) - self.stalled_time(begin))

    def close(self):
        self.is_done.set()
        self.stack.close()


if __name__ == "__main__":
    if sys.argv[1] == "cpus":
        for number in os.sched_getaffinity(0):
            threading.Thread(target=watch_cpu, args=(number,), daemon=True).start()
    else:
        threading.Thread(target=watch_contention, daemon=True).start()
    sys.stdin.read()  # ends with the test
