"""The same requests through us, nginx and HAProxy: what each of them passes on, beside what is written down."""

import re
import shutil
import socket
import subprocess
import threading
from pathlib import Path

import pytest

from harness.cases.differences import CASES
from harness.lab import BALANCER, SLOW
from harness.labs.http1_lab import Judge, start as start_ours
from harness.peers.other_proxies import PORTS, start_other

DOC = Path(__file__).parents[3] / "doc" / "http-strictness.md"


def verdict(port, request):
    """`passes` where the server behind has answered, else the status."""
    with socket.create_connection((BALANCER, port), 10 * SLOW) as s:
        s.sendall(request)
        answer = b""
        while b"\r\n\r\n" not in answer and (part := s.recv(65536)):
            answer += part
    if b"\r\nx-behind: " in answer.lower() or answer == b"behind":  # in HTTP/0.9 the body is all
        return "passes"
    status = re.match(rb"HTTP/\d\.\d (\d+)", answer)
    return status[1].decode() if status else f"{answer[:20]!r}"


class Behind(Judge):
    """A server that looks away where it can, and says that it was reached."""

    def serve(self, s):
        with s, s.makefile("rb") as f:
            while f.readline():
                fields = self.take_head(f)
                if fields is None or not self.take_body(f, fields):
                    return
                s.sendall(b"HTTP/1.1 200 OK\r\nX-Behind: yes\r\nContent-Length: 6\r\n\r\nbehind")

    def take_head(self, f):
        pairs = (line.partition(b":") for line in iter(f.readline, b"\r\n") if line)
        return {name.strip().lower(): value.strip().lower() for name, _, value in pairs}


def verdicts(port):
    found = {}

    def run(part):
        for case in part:
            found[case.title] = verdict(port, case.request)

    threads = [threading.Thread(target=run, args=(CASES[i::8],)) for i in range(8)]
    [t.start() for t in threads]
    [t.join() for t in threads]
    return found


def differing(found, column):
    return {case.title: (found.get(case.title), getattr(case, column)) for case in CASES if found.get(case.title) != getattr(case, column)}


def test_our_verdicts_are_those_written_down(site):
    judge = Judge()
    site.start_recorder(port=80, serve=lambda s: Behind.serve(judge, s))
    start_ours(site)
    assert differing(verdicts(PORTS["ours"]), "ours") == {}
    assert not judge.odd


KNOWN = {"nginx": (("nginx", "-v"), "nginx/1.22."), "haproxy": (("haproxy", "-v"), "version 2.6.")}


@pytest.mark.parametrize("name", KNOWN)
def test_verdicts_of_others_are_those_written_down(site, name):
    command, version = KNOWN[name]
    if not shutil.which(name):
        pytest.skip(f"{name} is not installed")
    said = subprocess.run(command, capture_output=True, text=True)
    if version not in said.stdout + said.stderr:
        pytest.skip(f"another {name} than is written of")
    site.start_recorder(port=80, serve=Behind().serve)
    start_other(site, name)
    assert differing(verdicts(PORTS[name]), name) == {}


def test_the_table_of_the_documentation_has_every_case():
    text = DOC.read_text()
    for case in CASES:
        assert f"| {case.title} | {case.ours} | {case.nginx} | {case.haproxy} |" in text, case.title
