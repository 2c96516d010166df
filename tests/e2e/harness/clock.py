"""A wrong wall clock for one process, through libfaketime or faults/clock_shift.c."""

import ctypes
import mmap
import os
import subprocess
import time
from pathlib import Path

import pytest

from harness import lab

FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
# The daemon needs this setting, because the library reads the environment and a file whenever it reads the clock.
NO_SANDBOX = "sandbox = false;"

needs_faketime = pytest.mark.skipif(not os.path.exists(FAKETIME) or lab.SANITIZED,
                                    reason="libfaketime is not here, or does not go with sanitizers")
needs_faketime_library = pytest.mark.skipif(not os.path.exists(FAKETIME), reason="libfaketime is not installed")


class Clock:
    """The wall clock of one process, which can be set; the monotonic one goes on as always."""

    def __init__(self, folder):
        self.file = folder / "clock"
        self.set("+0")

    def set(self, offset):
        new = self.file.with_suffix(".new")  # libfaketime exits if it reads an empty file
        new.write_text(offset + "\n")
        new.rename(self.file)

    def prefix(self):
        return ("env", f"LD_PRELOAD={FAKETIME}", "FAKETIME_DONT_FAKE_MONOTONIC=1", f"FAKETIME_TIMESTAMP_FILE={self.file}",
                "FAKETIME_NO_CACHE=1", "DONT_FAKE_MONOTONIC=1")


def build_shift_library(folder):
    """Compiles faults/clock_shift.c. Returns the library's path."""
    library = folder / "clock_shift.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", library, Path(__file__).parent / "faults/clock_shift.c"],
                   check=True)
    return library


class ShiftedClock:
    """The wall clock of a process and its children. Unlike Clock, it works with the sandbox and the sanitizers."""

    def __init__(self, folder, library):
        self.file, self.library = folder / "clock", library
        self.file.write_bytes(bytes(8))
        with open(self.file, "r+b") as file:
            self.shift = ctypes.c_int64.from_buffer(mmap.mmap(file.fileno(), 8))

    def set(self, seconds):
        self.shift.value = round(seconds)

    def now(self):
        return time.time() + self.shift.value

    def prefix(self):
        return ("env", f"LD_PRELOAD={self.library}", f"CLOCK_SHIFT={self.file}",
                f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0")
