"""A machine of the fault test, with its own network, disk and wall clock, and the daemon on it."""

import contextlib
import errno
import json
import os
import random
import re
import select
import shutil
import signal
import subprocess
from pathlib import Path
from string import Template

from harness import town
from harness.actors import AEGISCTL
from harness.clock import Clock
from harness.faults import bounds
from harness.faults.application import ApplicationProcess
from harness.lab import SLOW, Machine, Process, inside, ip_batch, wait_until
from harness.labs.installed_lab import join_tokens
from harness.labs.network_lab import nft
from harness.storage import Storage

UNUSED_PORT = 7000
SITE, DATABASE, DATABASE_PORT = "www.example.org", "10.10.10.60", 5432
SHARED_NAMES = {"balancer": "front", "backend": "web"}

COMMON = """
node = "$node"; workers = 2; state_dir = "$storage/disk/state";
log = { target = "stderr"; level = "info"; access = "$storage/access.log"; };
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
@include "$storage/etc/cluster.conf"
$shared
"""
BALANCER = COMMON + """
listeners = (
    { name = "https"; mode = "passthrough"; bind = ["*:443"]; default_backend = "nodes"; mirror = true; },
    { name = "db"; mode = "tcp"; bind = ["*:5432"]; default_backend = "db"; mirror = true; mirror_after = "200ms"; },
    { name = "unused"; mode = "tcp"; bind = ["*:7000"]; default_backend = "db"; }
    $notes
);
backends = (
    { name = "nodes"; members = "web"; proxy_protocol = "v2";
      health = { interval = "300ms"; timeout = "1s"; fall = 1; rise = 1; }; },
    { name = "db"; health = { type = "none"; }; servers = ( { name = "db"; address = "10.10.10.60:5432"; } ); }
);
"""
BACKEND = COMMON + """
listeners = ( {
    name = "web"; mode = "http"; bind = ["*:443"]; accept_proxy = ["cluster"];
    tls = { certificates = ["$certificate"]; };
    routes = ( { host = ["www.example.org", "$own_host", $other_hosts]; backend = "app"; } $notes );
} );
backends = ( { name = "app"; health = { interval = "300ms"; timeout = "20s"; fall = 2; rise = 1; };
               servers = ( { name = "local"; address = "127.0.0.1:8080"; } ); } );
"""
# With these, an announcement needs several datagrams.
OTHER_HOSTS = ", ".join(f'"{random.Random(i).randbytes(12).hex()}.example.org"' for i in range(40))


class Host(town.Node):
    """`name` is the machine's, and `node` the daemon's. They differ only on a clone.

    The configuration, the access log and the state are on `storage`, which can stall. The state is also on `disk`,
    which can fill up.
    """

    def __init__(self, rig, name, role):
        super().__init__(rig, name, rig.network.addresses[name])
        self.role, self.node, self.revision, self.joined_with = role, name, 0, None
        self.files, self.clock = self.folder / "files", Clock(self.folder)
        self.etc, self.conf = self.files / "etc", self.files / "aegislb.conf"
        self.pidfds, self.application = [], None  # the processes, oldest first
        self.is_up = False  # started, and neither paused nor ended by the test
        (self.files / "disk").mkdir(parents=True)
        self.mounts = Process(rig.machine("switch"), self.folder / "mounts", "unshare", "--mount", "sh", "-ec",
                              'mount -t tmpfs -o size=1m tmpfs "$0"; echo mounted; exec sleep infinity',
                              self.files / "disk")
        wait_until(lambda: "mounted" in self.mounts.log(), 30, "the disk")
        self.disk = Path(f"/proc/{self.mounts.pid}/root{self.files}/disk")
        self.storage = Storage(rig.machine("switch"), self.folder / "storage", self.files,
                               parent=["nsenter", f"--mount=/proc/{self.mounts.pid}/ns/mnt"])
        self.mac = self.new_mac()

    def __str__(self):
        return self.name

    # --- the machine ---

    def new_mac(self):
        return "02:" + self.town.random_bytes(5).hex(":")

    def ip(self, *commands):
        with inside(self.town.machine(self.name)):
            ip_batch(*commands)

    def boot(self):
        """Replaces the network namespace, as a reboot does. The daemon must have ended."""
        network = self.town.network
        self.stop_application()
        self.ip("link del eth0")
        old, network.machines[self.name] = network.machines[self.name], Machine()
        network.connect(self.name, self.number)
        self.town.weather.pulled.discard(self.name)
        self.set_up_network()
        old.end()

    def set_up_network(self):
        self.ip(f"link set eth0 address {self.mac} mtu {self.town.mtu}", f"route add default via {town.GATEWAY}")
        self.town.observer.watch_machine(self.name, self.town.machine(self.name).holder.pid)

    def set_number(self, number):
        """Sets the last byte of the address, from the next boot."""
        self.number = self.town.network.addresses[self.name] = number
        self.address = f"10.10.10.{number}"

    @contextlib.contextmanager
    def firewall(self, hook, rule):
        nft(self.town.machine(self.name), f"table ip fault {{ chain {hook} {{ type filter hook {hook} priority 0; "
                                          f"{rule}; }}; }}")
        yield
        nft(self.town.machine(self.name), "delete table ip fault")

    def fill_disk(self):
        try:
            (self.disk / "filler").write_bytes(bytes(2 << 20))
        except OSError as error:
            assert error.errno == errno.ENOSPC

    def free_disk(self):
        (self.disk / "filler").unlink(missing_ok=True)

    def erase(self, settings=True, state=True):
        for folder in [self.etc] * settings + [self.disk / "state"] * state:
            shutil.rmtree(folder, ignore_errors=True)

    def start_application(self):
        if self.town.notes:
            self.town.notes.start_on(self)
        if self.role == "backend" and not self.application:
            self.application = ApplicationProcess(self.town.machine(self.name), self.folder / "application", self.name)

    def stop_application(self):
        if self.town.notes:
            self.town.notes.stop_on(self)
        if self.application:
            self.application.kill()
        self.application = None

    # --- the operator's commands ---

    def cluster_command(self, *words):
        with inside(self.town.machine(self.name)):
            done = subprocess.run([AEGISCTL, "-s", self.socket, "cluster", *words, "--dir", self.etc],
                                  capture_output=True, text=True, timeout=60 * SLOW)
        assert done.returncode == 0, f"cluster {words[0]} failed on {self}: {done.stdout}{done.stderr}"
        return done.stdout

    def token(self):
        """Returns the token with which a node of the same role joins this node's cluster."""
        return join_tokens(self.cluster_command("token"))[self.role]

    def join(self, token, *options):
        self.cluster_command("join", *options, token)
        self.joined_with = token

    def command(self, line):
        """Returns the response, in which an error starts with [3]."""
        return self.ask(f"set severity-output number; {line}", timeout=60).strip()

    def must(self, line):
        response = self.command(line)
        assert "[3]" not in response, f"{self} refused {line!r}: {response}"
        return response

    def show(self, subject):
        return json.loads(self.ask(f"show {subject} json"))

    # --- the daemon ---

    def own_host(self):
        """Returns a name that only this backend node serves, and that each reload changes."""
        return f"{self.node}-{self.revision}.example.org"

    def shares_configuration(self):
        return self.town.applies_revisions and self is not self.town.other

    def write(self):
        self.conf.write_text(Template(BACKEND if self.role == "backend" else BALANCER).substitute(
            node=self.node, dir=self.folder, storage=self.files, certificate=self.town.certificate,
            own_host=self.own_host(), other_hosts=OTHER_HOSTS,
            notes=self.town.notes.settings(self) if self.town.notes else "",
            shared=f'shared = "{SHARED_NAMES[self.role]}";' * self.shares_configuration()))

    def start(self):
        self.start_application()
        super().start(wait=False, prefix=(*self.storage.enter, *self.clock.prefix()))
        self.pidfds = [os.pidfd_open(self.pid)]
        wait_until(lambda: not self.running() or self.answers(), 30, f"the status socket of {self}")
        assert self.running(), f"{self} ended with {self.popen.returncode}"
        if self.role == "backend":
            self.town.ledger.open(bounds.NODE_START).close()
        self.expect_responses(True)

    def expect_responses(self, is_up):
        self.is_up = is_up
        self.town.observer.watch_daemon(self.name, self.socket if is_up else None)

    def running(self):
        return bool(self.pidfds) and not select.select(self.pidfds[-1:], [], [], 0)[0]

    def upgrade(self):
        """Returns the error, or None."""
        response = self.command("upgrade")
        if not (taken := re.search(r"Process (\d+) has taken over", response)):
            return response
        self.pidfds.append(os.pidfd_open(int(taken[1])))
        return None

    def send(self, number):
        self.expect_responses(number == signal.SIGCONT)
        self.send_unobserved(number)

    def send_unobserved(self, number):
        for pidfd in reversed(self.pidfds):
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(pidfd, number)

    def end(self, number=signal.SIGTERM):
        """Ends every process, including those that an upgrade has left."""
        if not self.pidfds:
            return
        self.send(number)
        for pidfd in self.pidfds:
            assert select.select([pidfd], [], [], 30 * SLOW)[0], f"{self} does not stop"
        for pidfd in self.pidfds:
            os.close(pidfd)
        self.pidfds = []
        assert self.popen.wait() == 0 or number == signal.SIGKILL, f"{self} ended with {self.popen.returncode}"

    def kill(self):
        self.end(signal.SIGKILL)

    def power_off(self):
        """No packet leaves the machine from now on."""
        self.send(signal.SIGSTOP)
        self.town.weather.pull(self.name)
        self.kill()
        self.stop_application()
        self.ip("address flush dev eth0")

    def close(self):
        self.storage.resume()
        self.kill()
        self.stop_application()
        self.storage.end()
        self.mounts.kill()
