"""The rules of --print-firewall in a real kernel. Each test loads them into a network namespace of its own."""

import contextlib
import os
import re
import select
import socket
import struct
import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, Machine, inside, ip_batch, wait_until
from harness.nftables import has_synproxy

pytestmark = [pytest.mark.real_root, pytest.mark.skipif(not has_synproxy(), reason="no nft, or no synproxy")]

NODE, NODE6, SECOND = "10.10.10.103", "2001:db8::103", "10.10.10.100"
PUBLIC, PUBLIC6, VPN, VPN6 = "198.51.100.7", "2001:db8:f::7", "100.64.0.7", "fd7a:115c:a1e0::7"
BALANCER, BALANCER6, MEMBER, NEIGHBOUR = "10.10.10.10", "2001:db8::10", "10.10.10.104", "10.10.10.50"
CONTAINER, FORGED = "172.17.0.2", "172.18.0.2"
SOURCES = [PUBLIC, PUBLIC6, VPN, VPN6, BALANCER, BALANCER6, MEMBER, NEIGHBOUR, FORGED]
TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
CLUSTER = f'cluster = {{ name = "c"; bind = "{NODE}:7946"; peers = ["{BALANCER}:7946"]; keys = "key"; }};'
WEB = 'mode = "http"; routes = ( { respond = { body = "x"; }; } );'
BACKEND_NODE = f"""{CLUSTER}
    status = {{ http = {{ bind = ["*:8081"]; allow = ["0.0.0.0/0", "{NEIGHBOUR}"]; }}; }};
    listeners = ( {{ name = "a"; bind = 443; accept_proxy = ["{BALANCER}", "10.10.10.8/30", "{BALANCER6}"]; {WEB} }},
                  {{ name = "b"; bind = 80; {WEB} }} );"""
BALANCER_NODE = f"""{CLUSTER}
    backends = ( {{ name = "b"; servers = ( {{ name = "s"; address = "{MEMBER}:443"; }} ); }} );
    listeners = ( {{ name = "a"; bind = 443; default_backend = "b"; }}, {{ name = "b"; bind = "0.0.0.0:80"; {WEB} }},
        {{ name = "c"; mode = "tcp"; bind = "{SECOND}:5000-5001"; default_backend = "b"; allow = ["{VPN}"]; }} );"""


def family_of(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


class Lab:
    """A node, a machine that has all source addresses, and a container behind docker0."""

    def __init__(self, folder, stack):
        self.folder, self.stack = folder, stack
        self.node, self.world, self.container = (Machine() for _ in range(3))
        for machine in self.node, self.world, self.container:
            stack.callback(machine.end)
        with inside(self.node):
            ip_batch("link set lo up", f"link add eth0 up type veth peer name eth0 netns {self.world.holder.pid}",
                     f"link add docker0 up type veth peer name eth0 netns {self.container.holder.pid}",
                     "address add 172.17.0.1/24 dev docker0")
        for machine, addresses in [(self.world, [*SOURCES, "fe80::7"]), (self.container, [CONTAINER]),
                                   (self.node, [NODE, SECOND, NODE6, "fe80::103"])]:
            with inside(machine):
                ip_batch("link set eth0 up", "route add default dev eth0", "route add ::/0 dev eth0",
                         *(f"address add {a} dev eth0" + " nodad" * (":" in a) for a in addresses))
        (folder / "key").write_bytes(subprocess.run([AEGISLB, "--genkey"], capture_output=True, check=True).stdout)
        (folder / "key").chmod(0o600)
        self.servers, self.containers = {}, {CONTAINER: self.container}

    def print(self, text, session=""):
        (self.folder / "conf").write_text(text)
        with inside(self.node):
            return subprocess.run([AEGISLB, "-f", self.folder / "conf", "--print-firewall"], capture_output=True,
                                  text=True, env={**os.environ, "SSH_CONNECTION": session})

    def nft(self, text):
        with inside(self.node):
            return subprocess.run(["nft", "-f", "-"], input=text, text=True, check=True, stdout=subprocess.PIPE).stdout

    def load(self, text):
        result = self.print(text)
        assert result.returncode == 0, result.stderr
        self.nft(result.stdout)

    def count(self, comment="default"):
        return int(re.search(rf'packets (\d+) .*"{comment}"', self.nft("list table inet aegislb_firewall"))[1])

    def socket(self, machine, *kind):
        with inside(machine):
            s = self.stack.enter_context(socket.socket(*kind))
        s.settimeout(10 * SLOW)
        return s

    def server(self, kind, port):
        if (kind, port) not in self.servers:
            s = self.servers[kind, port] = self.socket(self.node, socket.AF_INET6, kind)
            s.bind(("::", port))
            if kind == TCP:
                s.listen()
        return self.servers[kind, port]

    def verdict(self, receiver, dropped):
        """Waits until the socket is readable or the default rule has dropped another packet."""
        return wait_until(lambda: "allowed" if select.select([receiver], [], [], 0.02)[0] else
                          self.count() > dropped and "dropped", what="a verdict") == "allowed"

    def reaches(self, source, kind, port, target=None, source_port=0):
        server, dropped = self.server(kind, port), self.count()
        machine = {**self.containers, "127.0.0.1": self.node}.get(source, self.world)
        target = target or (NODE6 if ":" in source else NODE)
        with self.socket(machine, family_of(source), kind) as s, inside(machine):
            s.bind(socket.getaddrinfo(source, source_port)[0][4])
            s.setblocking(False)
            s.connect_ex(socket.getaddrinfo(target, port)[0][4])
            if kind == UDP:
                s.send(b"x")
            allowed = self.verdict(server, dropped)
            if allowed:
                (self.stack.enter_context(server.accept()[0]) if kind == TCP else server.recv(1))
                s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        return allowed

    def icmp_reaches(self, source, kind):
        protocol = socket.IPPROTO_ICMPV6 if ":" in source else socket.IPPROTO_ICMP
        target = "fe80::103%eth0" if "%" in source else NODE6 if ":" in source else NODE
        dropped = self.count()
        with self.socket(self.node, family_of(source), socket.SOCK_RAW, protocol) as receiver, \
                self.socket(self.world, family_of(source), socket.SOCK_RAW, protocol) as s, inside(self.world):
            if ":" in source:  # ICMP6_FILTER: block all other types
                receiver.setsockopt(protocol, 1, struct.pack("8I", *(
                    ~((kind // 32 == word) << kind % 32) & 0xffffffff for word in range(8))))
            s.bind(socket.getaddrinfo(source, 0)[0][4])
            s.sendto(struct.pack("!BBH20x", kind, 0, 0xffff - (kind << 8)), socket.getaddrinfo(target, 0)[0][4])
            return self.verdict(receiver, dropped)

    def check(self, kind, port, allowed, refused, target=None):
        found = {source: self.reaches(source, kind, port, target) for source in [*allowed, *refused]}
        assert found == {source: source in allowed for source in found}, f"port {port}"


@pytest.fixture
def lab(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Lab(tmp_path, stack)


def test_backend_node(lab):
    lab.load(BACKEND_NODE + f"""firewall = {{ members = ["{MEMBER}"];
        ports = ( 9100, {{ port = "60000-60001"; protocol = "udp"; allow = ["{NEIGHBOUR}"]; }} ); }};""")
    lab.check(TCP, 443, [BALANCER, BALANCER6], [PUBLIC, PUBLIC6, VPN])
    lab.check(TCP, 80, [BALANCER], [PUBLIC])
    lab.check(UDP, 443, [], [BALANCER])
    lab.check(TCP, 22, [VPN, VPN6], [PUBLIC, PUBLIC6, BALANCER])
    lab.check(TCP, 8081, [VPN, NEIGHBOUR], [PUBLIC])
    for kind in TCP, UDP:
        lab.check(kind, 7946, [BALANCER, MEMBER], [NEIGHBOUR])
    lab.check(UDP, 41641, [PUBLIC, PUBLIC6], [])
    lab.check(TCP, 41641, [], [PUBLIC])
    lab.check(TCP, 5432, [CONTAINER], [FORGED, PUBLIC])
    lab.check(TCP, 5432, ["127.0.0.1"], [], "127.0.0.1")
    lab.check(TCP, 9100, [PUBLIC], [])
    lab.check(UDP, 60001, [NEIGHBOUR], [PUBLIC])
    lab.check(UDP, 60002, [], [NEIGHBOUR])
    assert lab.count("log") > 0
    with inside(lab.node):
        header, *rows = map(str.split, Path("/proc/thread-self/net/stat/synproxy").read_text().splitlines())
    assert sum(int(row[header.index("cookie_valid")], 16) for row in rows) >= 3


@pytest.mark.parametrize("bridge, network, is_allowed", [
    ("br-0123456789ab", "192.168.16", True), ("podman0", "10.88.0", True), ("podman1", "10.89.0", True),
    ("cni-podman0", "10.200.0", True), ("br0", "192.168.1", False), ("br-lan", "10.0.0", False),
    ("br-lan", "192.168.1", False), ("br-app", "172.20.0", True), ("br-web", "172.20.0", True)])
def test_default_address_pools_of_docker_and_podman(lab, bridge, network, is_allowed):
    lab.containers[source := f"{network}.2"] = machine = Machine()
    lab.stack.callback(machine.end)
    with inside(lab.node):
        ip_batch(f"link add {bridge} up type veth peer name eth0 netns {machine.holder.pid}",
                 f"address add {network}.1/24 dev {bridge}")
    with inside(machine):
        ip_batch("link set eth0 up", "route add default dev eth0", f"address add {source} dev eth0")
    lab.load(BACKEND_NODE)
    assert lab.reaches(source, TCP, 5432) == is_allowed


def test_balancer_with_other_settings(lab):
    lab.load(BALANCER_NODE + f"""firewall = {{ admin = ["{NEIGHBOUR}"]; ssh_ports = [2222]; docker = [];
        tailscale = false; synproxy = false; log = false; }};""")
    lab.check(TCP, 443, [PUBLIC, PUBLIC6], [])
    lab.check(TCP, 80, [PUBLIC], [PUBLIC6])
    lab.check(TCP, 5001, [VPN], [PUBLIC], SECOND)
    lab.check(TCP, 5001, [], [VPN])
    lab.check(UDP, 7946, [BALANCER, MEMBER], [NEIGHBOUR])
    lab.check(TCP, 2222, [NEIGHBOUR], [VPN])
    lab.check(TCP, 22, [], [NEIGHBOUR, CONTAINER])
    lab.check(UDP, 41641, [], [PUBLIC])
    assert not re.search(r"\blog\b|synproxy", lab.nft("list ruleset"))
    lab.load(BACKEND_NODE + f'firewall = {{ balancers = ["{MEMBER}"]; }};')
    lab.check(TCP, 80, [MEMBER], [BALANCER])
    lab.load(BACKEND_NODE + "firewall = { balancers = []; };")
    lab.check(TCP, 443, [PUBLIC], [])


def test_icmp_dhcp_and_replies(lab):
    lab.load(BACKEND_NODE)
    assert {kind: lab.icmp_reaches(PUBLIC, kind) for kind in (8, 3, 11, 12, 5, 13)} == {
        8: True, 3: True, 11: True, 12: True, 5: False, 13: False}
    assert {kind: lab.icmp_reaches(PUBLIC6, kind) for kind in (128, 1, 2, 3, 4, 134, 130, 139)} == {
        128: True, 1: True, 2: True, 3: True, 4: True, 134: False, 130: False, 139: False}
    assert lab.icmp_reaches("fe80::7%eth0", 130)
    assert lab.reaches(NEIGHBOUR, UDP, 68, source_port=67) and not lab.reaches(NEIGHBOUR, UDP, 68)
    assert lab.reaches("fe80::7%eth0", UDP, 546, "fe80::103%eth0", 547)
    assert not lab.reaches(PUBLIC6, UDP, 546, source_port=547)

    server, client = (lab.socket(machine, socket.AF_INET, UDP) for machine in (lab.world, lab.node))
    server.bind((PUBLIC, 53))
    client.sendto(b"query", (PUBLIC, 53))
    server.sendto(b"reply", server.recvfrom(9)[1])
    assert client.recv(9) == b"reply"


def test_loading_keeps_open_sessions_and_other_tables(lab):
    client = lab.socket(lab.world, socket.AF_INET, TCP)
    client.bind((PUBLIC, 0))
    lab.server(TCP, 2222)
    listener = lab.server(TCP, 22)
    client.connect((NODE, 22))
    session = lab.stack.enter_context(listener.accept()[0])
    session.settimeout(10 * SLOW)
    lab.nft("table ip filter { chain DOCKER-USER { return; }; chain ts-input { return; }; }")
    others = lab.nft("list table ip filter")

    result = lab.print(BACKEND_NODE)
    for warning in [f"{PUBLIC} is connected to SSH port 22", "TCP port 2222", "only to Tailscale", "firewall.members"]:
        assert warning in result.stderr
    for _ in range(2):
        lab.nft(result.stdout)
        client.sendall(b"x")
        assert session.recv(1) == b"x"
    assert lab.nft("list table ip filter") == others
    assert "hook forward" not in lab.nft("list ruleset")


def test_rules_that_would_cut_off_the_operator_or_peers_are_not_printed(lab):
    for session in [f"{PUBLIC} 50000 {NODE} 22", f"{VPN} 50000 {NODE} 2222"]:
        result = lab.print(BACKEND_NODE, session)
        assert (result.returncode, result.stdout) == (78, "") and "would lock you out" in result.stderr
    assert lab.print(BACKEND_NODE, f"{VPN6} 50000 {NODE6} 22").returncode == 0
    result = lab.print(BACKEND_NODE.replace(f"{BALANCER}:7946", "lb.test:7946"))
    assert (result.returncode, result.stdout) == (78, "") and "firewall.members" in result.stderr
    for port in ["0", "65536", '"9-8"', '"22/tcp"']:
        assert "expected a port from 1" in lab.print(BACKEND_NODE + f"firewall = {{ ports = [{port}]; }};").stderr


def test_sysctl_file_names_real_settings(lab):
    """Only reads them. A namespace does not show the machine-wide settings."""
    text = (Path(__file__).parents[3] / "contrib/sysctl/90-aegislb.conf").read_text()
    names = set(re.findall(r"^#?([a-z][\w.-]+) = ", text, re.M))
    with inside(lab.node):
        missing = {name for name in names if not Path("/proc/sys", *name.split(".")).exists()}
    assert len(names) > 5 and missing <= {"net.core.default_qdisc", "net.core.netdev_max_backlog"}
