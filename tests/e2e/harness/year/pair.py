"""Two nodes that share a VIP, with their CA, Docker engines, alert target and visitors, on simulated wall clocks."""

import contextlib
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.clock import Clock
from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import CA_ADDRESS, CLUSTER, COMMON, Member
from harness.labs.discovery_lab import router
from harness.peers.cloudflare import Cloudflare
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import CallbackServer
from harness.processes import is_running
from harness.town import VIP, genkey
from harness.year import tls_client
from harness.year.ca import DAY, Ca

WILDCARD = "*.apps.example.org"

CONF = COMMON + CLUSTER + """
acme = { agree_tos = true; directory = "$ca/directory"; ca = "$shared/root.pem"; import = "$shared/acme.json";
         challenge = "dns-01";
         dns = { provider = "cloudflare"; token_file = "$shared/token"; api_url = "$dns";
                 nameservers = "127.0.0.1"; }; };
listeners = ( { name = "websecure"; mode = "http"; bind = "*:443"; tls = { acme = []; };
                routes = ( { host = [$hosts]; acme = true; respond = { body = "ok"; }; } ); } );
discovery = { docker = { entrypoint = "websecure"; socket = "$dir/docker.sock"; }; };
alerts = { down_for = "${down_for}s"; up_for = "2s";
           targets = ( { type = "webhook"; url = "http://127.0.0.1:9000/"; } ); };
"""


def stub_function(program, name):
    """Patches the file so that the function does nothing and returns 0xf0000000, which is a time in 2097."""
    if platform.machine() != "x86_64":
        pytest.skip("the patch is x86-64 code")
    listing = subprocess.check_output(["objdump", "--file-offsets", f"--disassemble={name}", program], text=True,
                                      env=os.environ | {"LC_ALL": "C"})
    found = re.search(rf"<{name}> \(File Offset: (\w+)\):", listing)
    assert found, f"{program} has no function {name}"
    with open(program, "r+b") as file:
        file.seek(int(found[1], 16))
        file.write(b"\xb8\x00\x00\x00\xf0\xc3")  # mov $0xf0000000, %eax; ret


class Node(Member):
    """A member with its own clock, which is wrong by `error` days, and its own Docker engine."""

    def __init__(self, pair, name, **changes):
        super().__init__(pair, name, CONF, **changes)
        self.program, self.successors = pair.program, []
        self.clock, self.error = Clock(self.folder), 0
        self.docker = Docker(self.folder / "docker.sock")

    def start(self):
        super().start(prefix=self.clock.prefix())

    def upgrade(self):
        response = self.ask("upgrade", 60)
        taken = re.search(r"Process (\d+) has taken over", response)
        assert taken, response
        previous = [self.pid, *self.successors]
        self.successors.append(int(taken[1]))
        wait_until(lambda: not any(map(is_running, previous)), 30, "the old process to end")
        del self.successors[:-1]

    def stop(self):
        for pid in filter(is_running, self.successors):
            os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not any(map(is_running, self.successors)), 30, f"{self.name} to stop")
        self.successors = []
        self.end()

    def problems(self):
        """Includes the notices, because a simulated day is too short for one to become an alert."""
        return json.loads(self.ask("show problems json"))["problems"]


class Pair(contextlib.ExitStack):
    """`clock` has the correct time. `notices` lists what the webhook has received, each with its `day`."""

    def __init__(self, towns, lifetime):
        super().__init__()
        self.town = towns.make(balancers=2)
        folder = self.town.folder
        self.clock, self.day = Clock(folder), 0
        self.notices, self.sites, self.program = [], [], folder / "aegislb"
        self.install()
        for helper in ("acme", "alert"):
            shutil.copy(f"{AEGISLB}-{helper}", folder)
        for name, text in ("tls.key", genkey()), ("token", Cloudflare.TOKEN):
            (folder / name).touch(0o600)
            (folder / name).write_text(text)
        self.ca = Ca(self.town.machine("client"), CA_ADDRESS, folder, self.clock.now, lifetime)
        self.callback(self.ca.end)
        self.ca.write_traefik_store(folder / "acme.json", WILDCARD)
        self.client = self.enter_context(subprocess.Popen(
            [*self.clock.prefix(), sys.executable, tls_client.__file__, self.ca.root, str(30 * SLOW)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        dns = Cloudflare(None, None, ["example.org"])
        dns.limit = None  # the calls of a year take minutes
        self.callback(dns.end)
        more = f'tls_keys = "{folder}/tls.key"; vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );'
        self.nodes = [Node(self, name, ca=self.ca.url, shared=folder, dns=dns.url, more=more, down_for=int(1 + SLOW))
                      for name in self.town.names]
        for node in self.nodes:
            machine = self.town.machine(node.name)
            dns.listen(machine)
            self.enter_context(CallbackServer(machine, "127.0.0.1", 8000, lambda *_: (200, {}, b"ok")))
            self.enter_context(CallbackServer(machine, "127.0.0.1", 9000, self.receive_notice))
            self.callback(node.docker.end)
            self.callback(node.stop)

    def install(self, without=None):
        """Installs the program for the next start or upgrade, with a stub in place of the function `without`."""
        new = Path(shutil.copy(AEGISLB, self.program.with_suffix(".new")))
        if without:
            stub_function(new, without)
        new.rename(self.program)

    def start(self):
        for node in self.nodes:
            node.start()
        self.town.wait_together(seconds=40)
        self.town.wait_owner(seconds=40)

    def standby(self):
        return self.town.others_than(self.town.wait_owner(seconds=40))[0]

    def set_day(self, day):
        self.day = day
        self.clock.set(day * DAY)
        for node in self.nodes:
            node.clock.set((day + node.error) * DAY)

    def set_sites(self, hosts):
        """Puts these hosts into both files, and reloads the nodes that have started."""
        self.sites = hosts
        for node in self.nodes:
            node.write(hosts=", ".join(f'"{host}"' for host in hosts))
            if node.popen:
                response = node.ask("reload", 60)
                assert not response.strip(), response

    def start_container(self, host, nodes):
        """A host below the imported wildcard asks for no certificate."""
        name = host.split(".")[0]
        tls = {"tls": "true"} if host.endswith(WILDCARD[1:]) else {"tls__certresolver": "le"}
        for node in nodes:
            node.docker.come(name, 8000, **router(name, f"Host(`{host}`)", **tls))

    def remove_container(self, host):
        name = host.split(".")[0]
        for node in self.nodes:
            if name in node.docker.containers:
                node.docker.go(name)

    def receive_notice(self, method, target, headers, body):
        notice = json.loads(body)
        if all(notice["id"] != known["id"] for known in self.notices):  # delivery is at least once
            self.notices.append(notice | {"day": self.day})
        return 200, {}, b""

    def firing(self):
        """Returns the last notice of each alert that has not recovered."""
        last = {(notice["kind"], notice["subject"]): notice for notice in list(self.notices)}
        return [notice for notice in last.values() if notice["status"] == "firing"]

    def visit(self, node, host):
        """Returns the verified certificate and None, or None and the error."""
        print(node.address, host, file=self.client.stdin, flush=True)
        result, detail = self.client.stdout.readline().strip().split(" ", 1)
        return (self.ca.certificates[int(detail, 16)], None) if result == "valid" else (None, detail)

    def serves(self, hosts):
        """Tells whether curl gets each host's page from the VIP."""
        return subprocess.run(
            [*self.clock.prefix(), "curl", "-s", "--noproxy", "*", "--cacert", self.ca.root, "-m", str(30 * SLOW),
             "--connect-to", f"::{VIP}:", *(f"https://{host}/" for host in hosts)],
            capture_output=True).stdout == b"ok" * len(hosts)
