"""Slows the timers of a process and its children, through the preloaded library slow_clock.c.

A test can then show that one short timer fires before another, however busy the machine is.
"""

import contextlib
import ctypes
import mmap
import os
import time
from pathlib import Path

from harness.compiler import compiled

LEAD_S = 0.05  # a change that is announced ahead does not set the clock back


class SlowClock:
    """The monotonic clock of every command that starts with prefix(). Each SlowClock needs a folder of its own."""

    def __init__(self, folder):
        self.file, self.library = folder / "slow_clock", folder / "slow_clock.so"
        compiled(self.library, "-shared", "-fPIC", Path(__file__).with_name("slow_clock.c"))
        self.file.write_bytes(bytes(ctypes.c_int64()))
        with open(self.file, "r+b") as file:
            self.since_ns = ctypes.c_int64.from_buffer(mmap.mmap(file.fileno(), 0))

    @contextlib.contextmanager
    def slowed(self):
        """The clock runs 100 times slower in this block, and catches up at its end."""
        self.since_ns.value = time.monotonic_ns() + int(LEAD_S * 1e9)
        time.sleep(LEAD_S)
        try:
            yield
        finally:
            self.since_ns.value = 0

    def prefix(self):
        return ("env", f"LD_PRELOAD={self.library}", f"SLOW_CLOCK={self.file}",
                f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0")
