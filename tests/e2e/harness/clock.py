"""Shifts the clocks of a process and its children, through the preloaded library clock_shift.c."""

import ctypes
import mmap
import os
import time
from pathlib import Path

from harness.compiler import compiled

MINUTE, HOUR, DAY = 60, 3600, 86400


class Shift(ctypes.Structure):
    _fields_ = [("wall_s", ctypes.c_int64), ("skipped_s", ctypes.c_int64)]


class Clock:
    """The clocks of every command that starts with prefix(). Each Clock needs a folder of its own."""

    def __init__(self, folder):
        self.file, self.library = folder / "clock", folder / "clock_shift.so"
        compiled(self.library, "-shared", "-fPIC", Path(__file__).with_name("clock_shift.c"))
        self.file.write_bytes(bytes(Shift()))
        with open(self.file, "r+b") as file:
            self.shift = Shift.from_buffer(mmap.mmap(file.fileno(), 0))

    def set(self, seconds):
        """Makes the wall clock wrong by this many seconds. Timers are not affected."""
        self.shift.wall_s = round(seconds)

    def skip(self, seconds):
        """Lets this many seconds pass at once. A timer that is then due fires when its thread next wakes up.

        This includes the timeouts of running requests, and in a cluster the failure timeout of every peer.
        """
        self.shift.skipped_s += seconds

    def now(self):
        return time.time() + self.shift.wall_s + self.shift.skipped_s

    def prefix(self):
        return ("env", f"LD_PRELOAD={self.library}", f"CLOCK_SHIFT={self.file}",
                f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0")
