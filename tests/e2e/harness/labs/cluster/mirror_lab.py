"""Balancers that mirror connections, with a client and a server whose sockets the test holds.

    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        link.exchange()

The test runs on "client", which shares a network with the balancers. "remote" is a client behind "gateway". "server"
is on the first network too, or on a second one if the balancers are two-armed.
"""

import contextlib
import ctypes
import functools
import glob
import os
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import unittest
from pathlib import Path
from string import Template

from harness import town
from harness.actors import AEGISLB
from harness.lab import SLOW, Machine, Network, Process, inside, ip_batch, pace_by_acknowledgements, wait_until
from harness.peers import bad_link
from harness.peers.checked_stream import Stream
from harness.town import VIP, VIP6
from harness.wire import client_hello

PORT, PORT_TO_IPV6, PASSTHROUGH, SERVER_PORT = 7000, 7006, 443, 9000
REMOTE, REMOTE6 = "198.51.100.7", "2001:db8:f::7"
EVENTS = ["kill", "cut", "move", "reboot"]
SEEDS = range(int(os.environ.get("AEGISLB_SEEDS", "1")))
BACK_VIP, BACK_VIP6 = "10.20.0.100", "2001:db8:20::64"

CONF = Template("""
node      = "$name";
workers   = $workers;
state_dir = "$dir/state";
log       = { target = "stderr"; level = "$level"; access = "$access"; };
limits    = { graceful_stop = "1s"; connections_per_source = 20000; $limits };
status    = { socket = "$dir/aegislb.sock"; };
listeners = (
    { name = "tcp"; mode = "tcp"; bind = ["*:7000"]; default_backend = "app"; $mirror $listener },
    { name = "to6"; mode = "tcp"; bind = ["*:7006"]; default_backend = "app6"; $mirror $listener },
    { name = "pass"; mode = "passthrough"; bind = ["*:443"]; default_backend = "app"; $mirror $listener }
    $listeners
);
backends = (
    { name = "app"; health = { $health }; servers = ( { name = "s"; address = "$server:9000"; } ); $backend },
    { name = "app6"; health = { $health }; servers = ( { name = "s"; address = "[$server6]:9000"; } ); $backend }
    $backends
);
$cluster
$more
""")
CLUSTER = Template("""cluster = { name = "lab"; bind = "$address:7946"; peers = [ $peers ]; keys = "$dir/cluster.key";
    profile = "$profile"; vips = ( $vips ); $cluster_more };""")
DEFAULTS = dict(workers=2, level="info", mirror='mirror = true; mirror_after = "100ms";', health='type = "none";',
                profile="default", limits="", listener="", listeners="", backend="", backends="", cluster_more="",
                more="")


@functools.cache
def libbpf():
    """Returns the library if this build and this kernel can mirror connections, or else None."""
    with contextlib.suppress(OSError):
        library = ctypes.CDLL("libbpf.so.1")
        fd = library.bpf_map_create(9, None, 4, 4, 1, None)  # BPF_MAP_TYPE_LRU_HASH needs CAP_BPF
        if fd >= 0:
            os.close(fd)
            return library if b"mirroring yes" in subprocess.check_output([AEGISLB, "--version"]) else None
    return None


def sysctl(machine, **settings):
    """Changes settings of the machine's namespace below net.ipv4."""
    with inside(machine):
        for name, value in settings.items():
            Path("/proc/sys/net/ipv4", name).write_text(str(value))


def reset(s):
    s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    s.close()


def forget(s):
    """Closes the socket without sending a packet, as a crash of its host would."""
    s.setsockopt(socket.IPPROTO_TCP, 19, 1)  # TCP_REPAIR
    s.close()


def is_closed(s):
    """Tells whether the socket is in TCP_CLOSE. Unless it has sent a FIN, that means a reset."""
    return s.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\7"


def fields(line):
    return dict(re.findall(r"(\w+)=(\S*)", line))


class Link:
    """Both ends of one connection through a balancer. `name` is the client's address and port, as logs print it."""

    def __init__(self, client, server):
        self.client, self.server = client, server
        host, port = client.getsockname()[:2]
        self.name = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        self.streams_in, self.streams_out, self.greeting = [], [], 0

    def upload(self, size=None, **options):
        self.streams_in.append(Stream(self.client, self.server, size, **options))
        return self.streams_in[-1]

    def download(self, size=None, **options):
        self.streams_out.append(Stream(self.server, self.client, size, **options))
        return self.streams_out[-1]

    def exchange(self, size=100_000):
        """Sends and verifies `size` bytes in both directions at once."""
        for stream in [self.upload(size), self.download(size)]:
            stream.finish()

    def counts(self):
        """Returns the bytes that the access log must show."""
        return dict(bytes_in=str(self.greeting + sum(s.received for s in self.streams_in)),
                    bytes_out=str(1 + sum(s.received for s in self.streams_out)))

    def close(self):
        self.client.close()
        assert self.server.recv(1) == b""
        self.server.close()

    def wait_reset(self, seconds=10):
        wait_until(lambda: is_closed(self.client), seconds, "the reset of the client")
        wait_until(lambda: is_closed(self.server), seconds, "the reset of the server")


class Node(town.Node):
    successors = ()  # a pidfd for each process that an upgrade has started

    def kill_all(self):
        for pidfd in reversed(self.successors):
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(pidfd, signal.SIGKILL)
            select.select([pidfd], [], [])
        self.kill()

    def write(self, **changes):
        self.changes.update(changes)
        bed = self.town
        self.write_keys(bed.keys)
        values = {**DEFAULTS, "access": self.folder / "access.log", **bed.changes, **self.changes,
                  "name": self.name, "dir": self.folder}
        peers = ", ".join(f'"{n.address}:7946"' for n in bed.others_than(self))
        cluster = CLUSTER.substitute(values, address=self.address, peers=peers, vips=bed.vips) if bed.vips else ""
        self.conf.write_text(CONF.substitute(values, server=bed.server, server6=bed.server6, cluster=cluster))

    def current_pid(self):
        """Returns the process that serves the status socket, which differs from `pid` after an upgrade."""
        return int(re.search(r"^Pid: (\d+)", self.ask("show info"), re.M)[1])

    def upgrade(self):
        pid = int(re.findall(r"Process (\d+) has taken over", self.ask("upgrade", timeout=60))[0])
        self.successors += (os.pidfd_open(pid),)
        self.town.stack.callback(stop, self.successors[-1])
        return pid

    def sessions(self):
        """Returns the fields of `show sess` by client, with the session's number in `id`."""
        rows = [{"id": line.partition(":")[0], **fields(line)} for line in self.ask("show sess").splitlines()]
        return {row["src"]: row for row in rows if "src" in row}

    def mirrored(self):
        return set(re.findall(r" src=(\S+) .*\bstate=mirrored\b", self.ask("show sess")))

    def entries(self):
        """Returns the number of connections in the kernel's table, which has two keys for each."""
        texts = []
        for path in glob.glob(f"/proc/{self.current_pid()}/fdinfo/*"):
            with contextlib.suppress(OSError):
                texts.append(Path(path).read_text())
        table = next(text for text in texts if "map_type:\t1\n" in text)  # BPF_MAP_TYPE_HASH
        fd = libbpf().bpf_map_get_fd_by_id(int(re.search(r"map_id:\t(\d+)", table)[1]))
        assert fd >= 0
        key, keys = ctypes.create_string_buffer(256), set()
        while libbpf().bpf_map_get_next_key(fd, key if keys else None, key) == 0:
            keys.add(key.raw)
        os.close(fd)
        return (len(keys) + 1) // 2

    def confirmed(self):
        return self.cluster()["mirroring"]["confirmed"]

    def wait_problem(self, pattern, seconds=20):
        wait_until(lambda: re.search(pattern, self.ask("show problems")), seconds, f"/{pattern}/ on {self.name}")

    def access_log(self):
        path = self.folder / "access.log"
        return [fields(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def stop(pidfd):
    with open(pidfd) as process, contextlib.suppress(ProcessLookupError):
        signal.pidfd_send_signal(pidfd, signal.SIGTERM)
        assert select.select([process], [], [], 20 * SLOW)[0], "the process still runs"


class Bed(town.Town):
    """One standalone balancer, or a cluster with an IPv4 and an IPv6 VIP. `changes` override DEFAULTS.

    Skips the test if mirroring is unavailable. With `start`, all balancers run and lb-01 holds the VIPs.
    """

    def __init__(self, folder, balancers=1, two_armed=False, cluster=False, start=True, **changes):
        if not libbpf():
            raise unittest.SkipTest("needs a build with libbpf, and permission to use eBPF")
        super().__init__(folder, balancers)
        self.changes, self.hello = changes, client_hello()
        self.network = Network({**self.network.addresses, "server": 103})
        self.two_armed, self.starts, self.reorders = two_armed, start, False
        self.server = "10.20.0.103" if two_armed else "10.10.10.103"
        self.server6 = "2001:db8:20::103" if two_armed else "2001:db8:10::103"
        groups = [(f"{VIP}/24", "eth0"), (f"{VIP6}/64", "eth0")]
        groups += [(f"{BACK_VIP}/24", "eth1"), (f"{BACK_VIP6}/64", "eth1")] if two_armed else []
        self.vips = ""
        if cluster or balancers > 1:
            self.vips = ", ".join(f'{{ address = "{a}"; interface = "{i}"; group = "all"; }}' for a, i in groups)
        self.address, self.address6 = (VIP, VIP6) if self.vips else ("10.10.10.10", "2001:db8:10::10")

    def __enter__(self):
        with contextlib.ExitStack() as self.stack:
            self.stack.push(self.print_logs)
            self.stack.enter_context(self.network)
            self.stack.callback(self.end_nodes)
            self.weather, self.keys = town.Weather(self.network), town.genkey()
            self.nodes = {name: Node(self, name, self.network.addresses[name]) for name in self.names}
            self.first, self.second = self.nodes["lb-01"], self.nodes.get("lb-02")
            self.add_remote()
            if self.two_armed:
                self.ip("switch", "link add back up type bridge")
                self.add_back_link("server")
                self.ip("server", "link del eth0")
            for name in self.names:
                self.set_up_balancer(name)
            self.listener = self.listen(SERVER_PORT)
            if self.starts:
                self.start()
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *exception):
        return self.stack.__exit__(*exception)

    def print_logs(self, kind, *_):
        for title, text in self.logs() if kind else []:
            print(f"--- {title}\n{text[-4000:]}")

    def ip(self, name, *commands):
        with inside(self.machine(name)):
            ip_batch(*commands)

    def run(self, name, *command, **options):
        with inside(self.machine(name)):
            return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout

    def add_remote(self):
        remote = self.network.machines["remote"] = Machine()
        self.ip("gateway", f"link add eth1 up type veth peer name eth0 netns {remote.holder.pid}",
                "address add 198.51.100.1/24 dev eth1", "address add 2001:db8:f::1/64 dev eth1 nodad",
                "address add fe80::1/64 dev eth0 nodad", "address add fe80::1/64 dev eth1 nodad")
        sysctl(self.machine("gateway"), **{"ip_forward": 1, "../ipv6/conf/all/forwarding": 1})
        self.ip("remote", "link set lo up", "link set eth0 up", f"address add {REMOTE}/24 dev eth0",
                f"address add {REMOTE6}/64 dev eth0 nodad", "route add default via 198.51.100.1",
                "route add default via 2001:db8:f::1")
        with inside(remote):
            pace_by_acknowledgements()

    def add_back_link(self, name):
        number, switch = self.network.addresses[name], self.machine("switch").holder.pid
        self.ip(name, f"link add eth1 up type veth peer name {name}-b netns {switch}",
                f"address add 10.20.0.{number}/24 dev eth1", f"address add 2001:db8:20::{number}/64 dev eth1 nodad")
        self.ip("switch", f"link set {name}-b up master back")

    def set_up_balancer(self, name):
        self.ip(name, "route add default via 10.10.10.1", "route add default via 2001:db8:10::1")
        if self.two_armed:
            self.add_back_link(name)

    def start(self, *names, **changes):
        """Starts these balancers, or all, and gives the VIPs to the first of them."""
        if not self.vips:
            return [self.first.start(**changes)]
        started = super().start(*names, **changes)
        self.give_to(started[0])
        return started

    def owner(self, but=None):
        """Waits until one node, other than the node `but`, holds the VIPs."""
        if not self.vips:
            return self.first
        return [self.wait_owner(vip, 30, but and but.name) for vip in (VIP, VIP6)][0]

    def give_to(self, node):
        node.move(VIP, node.name)
        wait_until(lambda: self.owners(VIP) == self.owners(VIP6) == [node.name], what=f"the VIPs on {node.name}")

    def power_off(self, node):
        """Stops the node if it runs, and replaces its namespace with a new one."""
        node.end()
        self.ip(node.name, "link del eth0", *["link del eth1"] * self.two_armed)
        self.machine(node.name).end()
        self.network.machines[node.name] = Machine()
        self.network.connect(node.name, node.number)
        self.set_up_balancer(node.name)

    def set_cables(self, node, state):
        """Sets all of the node's ports at the switch "up" or "down"."""
        ports = re.findall(rf"^({node.name}\S*?)@", self.run("switch", "ip", "-br", "link"), re.M)
        self.ip("switch", *[f"link set {port} {state}" for port in ports])

    def fail_power(self, node):
        """Ends the node without letting a packet out. set_cables() and a start bring it back."""
        os.kill(node.current_pid(), signal.SIGSTOP)
        self.set_cables(node, "down")
        node.kill_all()
        for address, interface in re.findall(r'address = "(\S+)"; interface = "(\w+)"', self.vips):
            with contextlib.suppress(subprocess.CalledProcessError):  # its lifetime may have ended
                self.run(node.name, "ip", "address", "del", address, "dev", interface, stderr=subprocess.DEVNULL)

    def disrupt(self, event):
        """Applies one of EVENTS to the VIPs' owner. Returns that node once the other one holds the VIPs."""
        node = self.owner()
        if event == "kill":
            node.kill()
        elif event == "cut":
            self.weather.pull(node.name)
        elif event == "move":
            self.give_to(self.others_than(node)[0])
        else:
            self.power_off(node)
        self.owner(but=node)
        return node

    def restore(self, node):
        """Makes a disrupted node the standby."""
        if node.name in self.weather.pulled:
            self.weather.plug(node.name)
        if not node.running():
            node.start()
        self.wait_together()
        wait_until(self.is_owner_known, 30, "the neighbors to learn the VIPs' owner")

    def is_owner_known(self):
        """A node that returns may hold and announce the VIPs for a moment, until the owner announces them again."""
        owner = self.weather.mac(self.owner().name)
        entries = "".join(self.run(name, "ip", "neighbour") for name in ("client", "server", "gateway"))
        return set(re.findall(rf"^(?:{VIP}|{VIP6}) dev eth0 lladdr (\S+)", entries, re.M)) <= {owner}

    def spoil_link(self, name, seed, loss=0.02, delay_ms=3):
        """Puts a bad_link between the machine and its switch."""
        if not os.access("/dev/net/tun", os.W_OK):
            raise unittest.SkipTest("needs /dev/net/tun")
        port, bridge = (f"{name}-b", "back") if self.two_armed and name == "server" else (name, "wire")
        relay = Process(self.machine("switch"), self.folder / f"link-{name}", sys.executable, "-I", bad_link.__file__,
                        f"{name}-near", f"{name}-far", f"{name}{seed}", str(loss), str(delay_ms))
        self.stack.callback(relay.kill)
        self.reorders = True
        wait_until(lambda: "ready" in relay.log(), what="the taps")
        self.ip("switch", f"link add {name}-br up type bridge", f"link set {port} master {name}-br",
                f"link set {name}-near up master {name}-br", f"link set {name}-far up master {bridge}")

    def load_firewall(self, node):
        self.run(node.name, "nft", "-f", "-", input=self.run(node.name, AEGISLB, "-f", node.conf, "--print-firewall"))

    def listen(self, port, machine="server"):
        with inside(self.machine(machine)):
            s = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096)
        s.settimeout(30 * SLOW)
        return self.stack.enter_context(s)

    def connect(self, port=PORT, ipv6=False, client="client", source=None, address=None, mss=0, buffer=0):
        with inside(self.machine(client)):
            s = self.stack.enter_context(socket.socket(socket.AF_INET6 if ipv6 else socket.AF_INET))
        s.settimeout(30 * SLOW)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, mss)
        if buffer:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
        if source:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            s.bind(source)
        s.connect((address or (self.address6 if ipv6 else self.address), port))
        return s

    def open(self, port=PORT, **options):
        """Returns a Link. The server is reached by IPv4, except through PORT_TO_IPV6. `options` are for connect()."""
        client = self.connect(port, **options)
        greeting = self.hello if port == PASSTHROUGH else b"hello"
        client.sendall(greeting)
        server = self.stack.enter_context(self.listener.accept()[0])
        server.settimeout(30 * SLOW)
        received = b""
        while not received.endswith(greeting):  # a PROXY header may come first
            assert (data := server.recv(65536)), "the connection ended early"
            received += data
        server.sendall(b"!")  # until the server responds, the balancer could retry with another one
        assert client.recv(1) == b"!"
        link = Link(client, server)
        link.greeting = len(greeting)
        return link

    def wait_mirrored(self, *links, node=None, seconds=20):
        """Waits until the node, by default the VIPs' owner, lists these connections as mirrored."""
        node, names = node or self.owner(), {link.name for link in links}
        wait_until(lambda: names <= node.mirrored(), seconds, f"{node.name} to mirror {len(names)} connections")

    def wait_replicated(self, count, seconds=20):
        """Waits until a standby has confirmed this many connections."""
        node = self.owner()
        wait_until(lambda: node.cluster()["mirroring"]["confirmed"] >= count, seconds, f"{count} confirmed records")

    def wait_empty(self, seconds=30):
        """Waits until no running balancer has a session or a table entry."""
        for node in self.running():
            wait_until(lambda: not node.sessions(), seconds, f"the sessions of {node.name} to end")
            wait_until(lambda: not node.entries(), seconds, f"the table of {node.name} to be empty")

    def logged(self, link):
        """Returns the access log lines of all balancers for this connection."""
        return [line for node in self.nodes.values() for line in node.access_log() if line["client"] == link.name]

    def wait_logged(self, link, seconds=20):
        """Returns the connection's only access log line."""
        line, = wait_until(lambda: self.logged(link), seconds, f"the access log line of {link.name}")
        return line
