"""Machines in different places: each has a public address and no VIP, and the Internet may lie between two of them."""

import collections
import contextlib
import json
import os
import socket
import ssl
import sys
import time
from pathlib import Path

import pytest

from harness.lab import SLOW, Process, inside, ip_batch, wait_until
from harness.labs.cluster.forward_lab import PORTS, A, B, C, Connection, CrashableServer, Handler
from harness.labs.hosts_lab import Member
from harness.peers import internet_link
from harness.town import genkey

CONF = """
node = "$name"; workers = 1; state_dir = "$dir/state";
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
dns = { nameservers = ["127.0.0.1:9"]; };
cluster = { name = "aegis"; bind = "$link:7946"; peers = [$peers]; keys = "$keys"; tls_keys = "$tls_keys";
            profile = "$profile"; $public };
sites = ( $sites );
$top
"""


def public(*addresses):
    """Returns the value of a node's `public`."""
    return f"public_addresses = {json.dumps(addresses)};"


class PlacesLab:
    """Nodes lb-01, lb-02 and so on, whose public address is `node.address`. Each has applications for the hosts A, B
    and C on its loopback, and the address `node.vpn`. No node runs until start().

    `sites` maps each host to further keys of its site. A node's `changes` fill CONF, where `top` takes further groups.
    With `round_trip_ms`, the first two nodes have their cluster addresses on an internet_link. Visitors do not use it.
    """

    def __init__(self, towns, authority, sites, nodes=2, round_trip_ms=0, loss=0, **changes):
        towns.authority = None
        self.town = town = towns.make(balancers=nodes)
        self.contexts = {version: ssl.create_default_context(cafile=authority.pem) for version in (1, 2)}
        self.contexts[2].set_alpn_protocols(["h2"])
        self.certificate = self.secret(
            "site.pem", "".join((authority.folder / f"aegis-01.{end}").read_text() for end in ("pem", "key")))
        values = dict(top="", profile="slow", sites=self.sites(sites), tls_keys=self.secret("tls.key", genkey()))
        self.nodes = [Member(town, name, CONF, **values | changes) for name in town.names]
        self.applications = {}
        for node in self.nodes:
            node.vpn = f"100.64.0.{node.number}"
            node.changes.update(public=public(node.address),
                                link=f"198.51.100.{node.number}" if round_trip_ms else node.address)
            self.ip(node.name, f"address add {node.vpn}/24 dev eth0")
        for node in self.nodes:
            node.changes["peers"] = ", ".join(f'"{other.changes["link"]}:7946"' for other in town.others_than(node))
        self.ip("client", "address add 100.64.0.50/24 dev eth0")
        if round_trip_ms:
            self.lay_link(round_trip_ms, loss)

    def ip(self, machine, *commands):
        with inside(self.town.machine(machine)):
            ip_batch(*commands)

    def secret(self, name, text):
        path = self.town.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return path

    def sites(self, sites, has_file=True):
        """Returns the value of a node's `sites`."""
        certificates = f'certificates = ["{self.certificate}"];' * has_file
        return ", ".join(f'{{ host = "{host}"; servers = ["127.0.0.1:{PORTS[host]}"]; {certificates} {keys} }}'
                         for host, keys in sites.items())

    def lay_link(self, round_trip_ms, loss):
        if not os.access("/dev/net/tun", os.W_OK):
            pytest.skip("needs /dev/net/tun")
        self.control = str(self.town.folder / "link.sock")
        relay = Process(self.town.machine("switch"), self.town.folder / "link", sys.executable, "-Bm",
                        internet_link.__name__, "link0", "link1", self.town.folder.name, str(loss),
                        str(round_trip_ms / 2), self.control, cwd=Path(internet_link.__file__).parents[2])
        self.town.others.append(relay)
        wait_until(lambda: "ready" in relay.log(), what="the taps")
        for i, node in enumerate(self.nodes[:2]):
            self.ip("switch", f"link set link{i} netns {self.town.machine(node.name).holder.pid}")
            self.ip(node.name, f"address add {node.changes['link']}/24 dev link{i}", f"link set link{i} up")

    def gap(self, seconds):
        """Makes the link lose everything from now on, and returns at once. A gap of 0 s ends an earlier one."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
            s.sendto(str(seconds).encode(), self.control)

    def start(self, handler=Handler):
        for node in self.nodes:
            for host in (A, B, C):
                self.start_application(node, host, handler)
            node.start()
        self.town.wait_together(seconds=60)
        return self.settle()

    def settle(self):
        """Waits until all running nodes have the same announcements."""
        def agree():
            views = [sorted((entry["host"], *n.values()) for entry in node.services()["hosts"] for n in entry["nodes"])
                     for node in self.nodes if node.running()]
            return all(view == views[0] for view in views) and views[0]
        for _ in range(2):
            time.sleep(0.1 * SLOW)  # announcements and the workers' tables follow within 10 ms
            wait_until(agree, 30, "equal announcements")
        return self

    def start_application(self, node, host, handler=Handler):
        self.applications[node.name, host] = CrashableServer(node, PORTS[host], handler)

    def stop_application(self, node, host):
        self.applications.pop((node.name, host)).crash()

    def connect(self, at, host=A, version=1, **options):
        """Connects to a node's public address, or to any address."""
        return Connection(self, host, version, getattr(at, "address", at), **options)

    def get(self, at, host=A, path="/", body=None, headers=(), **options):
        with self.connect(at, host, **options) as connection:
            return connection.ask(path, None, body, headers)

    def results(self, at, host=A, headers=(), **options):
        """Returns the nodes or statuses that several requests get."""
        with self.connect(at, host, **options) as connection:
            return {connection.ask(headers=headers).result for _ in range(6)}

    def cookie(self, at, of, host=A):
        """Returns the headers of a visitor who is bound to the copy on the node `of`."""
        reply = wait_until(lambda: (r := self.get(at, host)).result == of.name and r, 30, f"a cookie of {of.name}")
        return [("Cookie", reply.headers["set-cookie"].split(";")[0])]

    def deliveries(self, prefix):
        """Counts how often the applications have got each path with this prefix."""
        return collections.Counter(path for application in self.applications.values()
                                   for path in application.requests if path.startswith(prefix))

    def end(self):
        for application in self.applications.values():
            application.crash()


def problems(node, kind):
    return [p["text"] for p in json.loads(node.ask("show problems json"))["problems"] if p["kind"] == kind]


@contextlib.contextmanager
def places_labs(towns, authority):
    """Yields a function that makes labs, and ends them."""
    with contextlib.ExitStack() as stack:
        def make(sites, **options):
            lab = PlacesLab(towns, authority, sites, **options)
            stack.callback(lab.end)
            return lab
        yield make
