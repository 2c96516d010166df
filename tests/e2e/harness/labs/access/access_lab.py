"""A DoorsLab that also discovers containers, and two of them as a cluster on loopback."""

import contextlib
import itertools
import json
import shutil
from unittest import mock

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.access.doors_lab import DoorsLab
from harness.labs.mtls_lab import Daemon, unused_port
from harness.peers.docker_mock import Docker
from harness.town import genkey

MARKS = itertools.count()


class AccessLab(DoorsLab):
    """`top` has further top-level keys for every configuration."""

    def __init__(self, folder, name="lb", top="", program=AEGISLB):
        super().__init__(folder, start=False)
        self.daemon, self.docker = Daemon(folder, name), Docker(folder / "docker.sock")
        self.callback(self.docker.end)
        self.top = f'{top} discovery = {{ docker = {{ socket = "{self.docker.path}"; entrypoint = "https"; }}; }};'
        try:
            with mock.patch("harness.labs.mtls_lab.AEGISLB", str(program)):
                self.enter_context(self.daemon.running(self.text("SITE APP")))
            wait_until(lambda: self.docker.listeners, 30, "the event stream")
        except BaseException:
            self.close()  # or the servers' threads would keep pytest from exiting
            raise

    def text(self, *sites, top="", **more):
        return super().text(*sites, top=self.top + top, **more)

    def await_containers(self):
        """Waits until the node has loaded all earlier changes of containers. Returns the host of a last container."""
        host = f"mark{next(MARKS)}.example.test"
        self.docker.come("mark", self.login.port, http__routers__mark__rule=f"Host(`{host}`)")
        wait_until(lambda: f"{host} ->" in self.daemon.ask("show discovery"), 60, "the containers")
        return host


@contextlib.contextmanager
def cluster(folder, **programs):
    """Yields one AccessLab for each node's name and program. They all have the first one's user file."""
    addresses, key = {name: f"127.0.0.1:{unused_port()}" for name in programs}, folder / "cluster.key"
    key.write_text(genkey())
    key.chmod(0o600)
    with contextlib.ExitStack() as stack:
        nodes = []
        for name, program in programs.items():
            (folder / name).mkdir()
            nodes.append(stack.enter_context(AccessLab(folder / name, name, f"""cluster = {{ name = "c"; keys = "{key}";
                bind = "{addresses[name]}"; peers = {json.dumps(list(addresses.values()))}; profile = "slow"; }};""",
                                                       program)))
        for node in nodes[1:]:
            shutil.copy(nodes[0].folder / "users", node.folder)
        yield nodes
