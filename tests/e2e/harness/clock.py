"""A wrong wall clock for one process, through libfaketime."""

import os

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
