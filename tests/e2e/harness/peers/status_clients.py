"""Clients of the status socket and of the HTTP status listener."""

import os
import subprocess
import urllib.error
import urllib.request

from harness.actors import AEGISCTL
from harness.lab import BALANCER, SLOW


def aegisctl(balancer, *arguments):
    return subprocess.run([AEGISCTL, "-s", balancer.socket, *arguments], capture_output=True, text=True, timeout=60)


def shell(command, **variables):
    return subprocess.run(command, shell=True, check=True, capture_output=True, text=True, timeout=60,
                          env={**os.environ, **variables}).stdout


def hatop(balancer):
    """The shell's words for it. It gives up where an answer takes a second: then it begins anew."""
    return f"until TERM=screen hatop -s {balancer.socket}; do sleep 0.1; done; sleep 60"


def ask(path, method="GET", body=None, **headers):
    """Status, headers and text of an answer, whatever its status."""
    request = urllib.request.Request(f"http://{BALANCER}:8081{path}", method=method, data=body, headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=10 * SLOW) as answer:
            return answer.status, answer.headers, answer.read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.code, refusal.headers, refusal.read().decode()
