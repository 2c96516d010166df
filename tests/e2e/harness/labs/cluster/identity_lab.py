"""Machines that an operator sets up with `cluster init` and `cluster join`, and then moves, clones and removes."""

import json
import re
import shutil
import socket
import subprocess

from harness import lab
from harness.actors import AEGISCTL
from harness.lab import inside, ip_batch, wait_until
from harness.labs.installed_lab import join_tokens
from harness.town import GATEWAY, VIP, Node, genkey

COMMON = """node = "{name}"; workers = 1; state_dir = "{node.folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{node.socket}"; }};
@include "{node.etc}/cluster.conf"
"""
BALANCER = """listeners = ( { name = "in"; mode = "tcp"; bind = 80; default_backend = "nodes"; } );
backends = ( { name = "nodes"; members = "web"; health = { interval = "200ms"; timeout = "20s"; }; } );"""
BACKEND_NODE = """listeners = ( {{ name = "web"; mode = "http"; bind = 80;
    routes = ( {{ respond = {{ body = "{}"; }}; }} ); }} );"""
PATIENCE = 40


class Machine(Node):
    """A backend node responds with the machine's name, whatever its node is called."""

    def __init__(self, town, name):
        super().__init__(town, name, town.network.addresses[name])
        self.node_name, self.etc, self.state = name, self.folder / "etc", self.folder / "state"
        self.keys = self.etc / "cluster.key"
        self.role = "balancer" if name.startswith("lb-") else "backend"

    def write(self):
        self.conf.write_text(COMMON.format(name=self.node_name, node=self)
                             + (BALANCER if self.role == "balancer" else BACKEND_NODE.format(self.name)))

    def ctl(self, *words, program=AEGISCTL):
        with inside(self.town.machine(self.name)):
            return subprocess.run([program, "cluster", *words, "--dir", self.etc], capture_output=True, text=True)

    def init(self, vip=VIP, profile="default", program=AEGISCTL, has_id=True):
        """Create a cluster, and return its tokens. A key from `aegislb --genkey` has no cluster id."""
        result = self.ctl("init", "--vip", f"{vip}/24", program=program)
        assert result.returncode == 0, result.stderr
        if not has_id:
            self.write_keys(genkey())
        conf = self.etc / "cluster.conf"
        if profile != "default":
            conf.write_text(conf.read_text().replace("    keys ", f'    profile  = "{profile}";\n    keys '))
        return join_tokens(self.ctl("token", program=program).stdout)

    def join(self, tokens, **options):
        result = self.ctl("join", tokens[self.role], **options)
        assert result.returncode == 0, result.stderr
        return self

    def clone(self, original, state=True):
        """Become a copy of another machine's disk."""
        shutil.copytree(original.etc, self.etc)
        if state:
            shutil.copytree(original.state, self.state, ignore=shutil.ignore_patterns("*.new"))
        self.node_name, self.role = original.node_name, original.role
        return self

    def readdress(self, number):
        with inside(self.town.machine(self.name)):
            ip_batch("address flush dev eth0 scope global", f"address add 10.10.10.{number}/24 dev eth0",
                     f"route replace default via {GATEWAY}")
        self.address = f"10.10.10.{number}"

    def problems(self):
        """Return the problems' texts by kind and subject, without those that the test's machine and bodies cause."""
        return {(p["kind"], p["subject"]): p["text"] for p in json.loads(self.ask("show problems json"))["problems"]
                if re.search("cluster|member|node|quorum|vip|server|backend|differ|address", p["kind"])
                and not re.search("overloaded|digest differs", p["text"])}

    def servers(self):
        return {s["server"]: s["state"] for s in json.loads(self.ask("show health json"))}

    def bans(self):
        return {ban["address"] for ban in json.loads(self.ask("show bans json"))}

    def members(self):
        return {m["name"]: (m["address"].split(":")[0], m["state"]) for m in self.cluster()["members"]}

    def voters(self):
        return self.cluster()["quorum"]["voters"]


def machines(towns, balancers, backends):
    """Return the balancers and then the backend nodes, with nothing set up."""
    towns.authority = None
    town = towns.make(balancers, backends=backends)
    for name in town.network.addresses:
        if name.startswith(("lb-", "aegis-")):
            town.nodes[name] = Machine(town, name)
    return list(town.nodes.values())


def form(first, *others, **options):
    """Set up and start a cluster, and return its tokens."""
    tokens = first.init(**options)
    first.start()
    for node in others:
        node.join(tokens).start()
    settle(first, *others)
    return tokens


def until(condition, what):
    return wait_until(condition, PATIENCE, what)


def settle(*nodes):
    """Wait until exactly these nodes are the members and voters, and the problem lists are empty."""
    expected = {node.node_name: (node.address, "alive") for node in nodes}
    balancers = [node for node in nodes if node.role == "balancer"]
    for node in nodes:
        until(lambda: node.members() == expected, f"{node.name} to list {expected}")
    for node in balancers:
        until(lambda: node.voters() == len(balancers) and node.owner(), f"{len(balancers)} voters on {node.name}")
    for node in nodes:
        try:
            until(lambda: not node.problems(), f"no problem on {node.name}")
        except AssertionError as error:
            raise AssertionError(node.problems()) from error


def get(address=VIP):
    """Return the body of a response, or None."""
    try:
        with socket.create_connection((address, 80), 5 * lab.SLOW) as s:
            s.sendall(b"GET / HTTP/1.0\r\nHost: a\r\n\r\n")
            return s.makefile("rb").read().partition(b"\r\n\r\n")[2].decode() or None
    except OSError:
        return None


def responders(address=VIP):
    return {get(address) for _ in range(8)}


def await_responders(*nodes, address=VIP):
    """Send no request before the balancer has the servers, because failed requests are listed as a problem."""
    names = {node.name for node in nodes}
    machines = nodes[0].town.nodes.values()

    def has_servers(machine):
        try:
            return machine.holds(address) and all(machine.servers().get(node.node_name) == "UP" for node in nodes)
        except ConnectionRefusedError:  # a killed owner keeps its VIP until the lease expires
            return False
    until(lambda: any(map(has_servers, machines)), f"the servers {sorted(names)}")
    until(lambda: responders(address) == names, f"responses from {sorted(names)}")
