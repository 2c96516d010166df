"""A balancer whose program a test replaces, and the load that runs during the upgrade."""

import contextlib
import hashlib
import os
import re
import shutil
import signal
import threading
import time

import pytest

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs.process_lab import ONE_SERVER, echo
from harness.processes import is_running
from harness.wire import client_hello, connect, read_exactly

PIECE = os.urandom(65536)
NEEDS_RESTART = "and cannot be upgraded in place. Restart it with `systemctl restart aegislb`; its data is kept."


class Upgraded:
    """A balancer whose program is a file of the test, and whose process is another one after each upgrade."""

    def __init__(self, program, balancer):
        self.program, self.balancer = program, balancer
        self.pids = [self.pid()]

    def put(self, program):
        new = self.program.with_name("aegislb.new")
        shutil.copy(program, new)
        new.chmod(0o755)
        new.rename(self.program)

    def put_script(self, text):
        script = self.program.with_name("script")
        script.write_text("#!/bin/sh\n" + text)
        self.put(script)

    def pid(self):
        return int(self.info("Pid"))

    def info(self, key):
        return re.search(rf"^{key}: (.*)$", self.balancer.ask("show info"), re.M)[1]

    def upgrade(self):
        answer = self.balancer.ask("upgrade")
        taken = re.search(r"Process (\d+) has taken over", answer)
        assert taken, answer + self.balancer.log()
        self.pids.append(int(taken[1]))
        assert self.pid() == self.pids[-1]

    def end(self):
        for pid in self.pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not any(is_running(pid) for pid in self.pids), 30, "all processes to end")


@pytest.fixture
def upgraded(site, monkeypatch):
    started = []

    def start(**changes):
        program = site.folder / "aegislb"
        shutil.copy(actors.AEGISLB, program)
        monkeypatch.setattr(actors, "AEGISLB", str(program))
        site.start_recorder(serve=echo)
        started.append(Upgraded(program, site.start_balancer(**{"graceful_stop": "20s", **ONE_SERVER, **changes})))
        return started[-1]

    yield start
    for u in started:
        u.end()


class Load:
    """Clients that come one after the other, and streams that go on; what fails is kept."""

    def __init__(self, clients=4, streams=2):
        self.ends, self.served, self.failed, self.streamed = threading.Event(), 0, [], []
        self.threads = [threading.Thread(target=self.come) for _ in range(clients)]
        self.threads += [threading.Thread(target=self.stream) for _ in range(streams)]
        for t in self.threads:
            t.start()

    def come(self):
        while not self.ends.is_set():
            try:
                with connect() as s:
                    hello = client_hello()
                    s.sendall(hello)
                    assert read_exactly(s, len(hello)) == hello
                self.served += 1
            except Exception as error:  # whatever a client meets
                self.failed.append(repr(error))

    def stream(self):
        try:
            sent, back = hashlib.sha256(), hashlib.sha256()
            with connect() as s:
                hello = client_hello()
                s.sendall(hello)
                assert read_exactly(s, len(hello)) == hello
                while not self.ends.is_set():
                    s.sendall(PIECE)
                    sent.update(PIECE)
                    back.update(read_exactly(s, len(PIECE)))
                    time.sleep(0.005)  # a stream, not a flood
            self.streamed.append(sent.digest() == back.digest())
        except Exception as error:
            self.failed.append("stream: " + repr(error))

    def stop(self):
        self.ends.set()
        for t in self.threads:
            t.join(30 * SLOW)
