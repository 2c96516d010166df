"""Runs aegislb and aegisctl in a folder, with a secret that must stay out of their output."""

import contextlib
import subprocess

from harness.actors import AEGISCTL

SECRET = "hunter2-secret"


def control(folder, command):
    return subprocess.run([AEGISCTL, "-s", folder / "s", *command.split()], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


@contextlib.contextmanager
def process(command, **options):
    with subprocess.Popen(command, **options) as child:
        try:
            yield
        finally:
            child.terminate()
