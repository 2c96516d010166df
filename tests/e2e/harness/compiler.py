"""Compiles the small C programs and libraries that tests need, once in a run."""

import fcntl
import hashlib
import os
import shlex
import shutil
import subprocess
from pathlib import Path


def compiled(output, *arguments):
    """Writes what the compiler makes of these arguments to `output`, and returns that path."""
    command = [*shlex.split(os.environ.get("CC", "cc")), *map(str, arguments)]
    cache = Path(os.environ.get("AEGISLB_COMPILED", output.parent))  # run.sh names a folder for all workers
    result = cache / hashlib.sha256(repr(command).encode()).hexdigest()
    with open(result.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not result.exists():
            subprocess.run([*command, "-o", result], check=True)
    output.unlink(missing_ok=True)  # a running program may have mapped it
    return Path(shutil.copy(result, output))
