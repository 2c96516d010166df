"""A node with a hook, in which sandbox_probe.c makes a worker thread attempt the calls that a test asks for."""

import contextlib
import errno
import http.client
import json
import mmap
import os
import re
import socket
import struct
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import CLUSTER, COMMON, Member
from harness.processes import is_running, successors

HOOK_TOKEN = "hook-token-5f1c9a7e03b2"
PORT = 8080
CONF = COMMON + CLUSTER + """
listeners = ( { name = "web"; mode = "http"; bind = "*:8080";
                routes = ( { host = "file.example"; respond = { body = $body; }; },
                           { host = "app.example"; backend = "app"; } ); } $listeners );
backends = ( { name = "app"; health = { $health }; servers = ( { name = "a"; address = "$server"; } ); } $backends );
$top
"""
DEFAULTS = dict(body='"hello"', listeners="", backends="", health='type = "none";', server="127.0.0.1:9", top="")
REQUEST = struct.Struct("xx256s256s256s")  # the first two bytes are the state and the result
IDLE, REQUESTED = 0, 1


def write_file(path, text="", mode=0o600):
    path.write_text(text)
    path.chmod(mode)
    return path


class ProbedNode(Member):
    """The hook is in `certs`, which a test may name as a certificate folder. `pid` follows hot upgrades."""

    def __init__(self, town, stack):
        super().__init__(SimpleNamespace(town=town), "lb-01", CONF, **DEFAULTS)
        self.machine, self.successors = town.machine(self.name), stack.enter_context(successors([self]))
        self.certs_folder, self.events = self.folder / "certs", write_file(self.folder / "events")
        self.certs_folder.mkdir()
        self.hook = write_file(self.certs_folder / "hook",
                               f'#!/bin/sh\necho "$AEGISLB_STATE $PPID $HOOK_TOKEN" >>{self.events}\n', 0o755)
        self.changes["more"] = f'notify = "{self.hook}";'
        with open(write_file(self.folder / "mailbox", "\0" * REQUEST.size), "r+b") as file:
            self.mailbox = stack.enter_context(mmap.mmap(file.fileno(), 0))
        subprocess.run(["cc", "-shared", "-fPIC", f'-DMAILBOX="{file.name}"', "-o", self.folder / "probe.so",
                        Path(__file__).with_name("sandbox_probe.c"), "-ldl"], check=True)

    def start(self, prefix=(), **changes):
        asan = f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        variables = (f"LD_PRELOAD={self.folder}/probe.so", asan, f"HOOK_TOKEN={HOOK_TOKEN}")
        return super().start(prefix=(*prefix, "env", *variables), **changes)

    def upgrade(self):
        response = self.ask("upgrade", 60)
        taken = re.search(r"Process (\d+) has taken over", response)
        assert taken, response
        old, self.pid = self.pid, int(taken[1])
        self.successors.append(self.pid)
        wait_until(lambda: not is_running(old), 30, "the old process to end")

    def attempt(self, action, first="", second=""):
        """Returns "ok", or the name of the error."""
        self.mailbox[:] = REQUEST.pack(*(str(word).encode() for word in (action, first, second)))
        self.mailbox[0] = REQUESTED
        with socket.create_connection((self.address, PORT), 10 * SLOW) as s:
            s.sendall(b"G")  # the listener may defer accepting
            wait_until(lambda: self.mailbox[0] == IDLE or not is_running(self.pid), what=f"the result of {action}")
        assert self.mailbox[0] == IDLE, f"{action} {first} has ended the daemon with {self.popen.poll()}"
        return errno.errorcode.get(self.mailbox[1], "ok")

    def get(self, host="file.example"):
        with contextlib.closing(http.client.HTTPConnection(self.address, PORT, 10 * SLOW)) as client:
            client.request("GET", "/", headers={"Host": host})
            return client.getresponse().read().decode()

    def sandbox_problems(self):
        """Returns the severities by kind."""
        problems = json.loads(self.ask("show problems json"))["problems"]
        return {p["kind"]: p["severity"] for p in problems if p["kind"].startswith("sandbox")}

    def run_hook(self):
        """Causes two events, and checks that the hook gets its token. Returns the hook's parent."""
        self.events.write_text("")
        for state in ("drain", "ready"):
            self.ask(f"set server app/a state {state}")
            event = wait_until(lambda: re.search(rf"{state.upper()} (\d+) (.*)\n", self.events.read_text()),
                               30, "the hook")
            assert event[2] == HOOK_TOKEN
        return int(event[1])

    def write_certificate(self, path):
        source = self.town.authority.folder
        return write_file(path, (source / "aegis-01.pem").read_text() + (source / "aegis-01.key").read_text())


@pytest.fixture(name="node")
def probed_node(towns):
    """The node does not run yet."""
    with contextlib.ExitStack() as stack:
        yield ProbedNode(towns.make(1), stack)
