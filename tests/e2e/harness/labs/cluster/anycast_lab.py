"""A test cluster behind a Linux router that learns the anycast addresses from BIRD and balances them with ECMP.

    client ---- gateway (router) ---- switch ---- lb-01 ... and aegis-01

Each balancer's BIRD runs the unchanged output of --print-bird. The server on aegis-01 responds with its port and with
the address of the balancer that called."""

import collections
import contextlib
import json
import socket
import subprocess
import threading
from pathlib import Path
from typing import Any, NamedTuple

from harness.actors import AEGISLB
from harness.lab import DIE_WITH_PARENT, SLOW, Process, inside, ip_batch, wait_until
from harness.town import Node, Town

ANYCAST, ANYCAST6 = "192.0.2.1", "2001:db8:a::1"
CLIENTS = "198.51.100"  # the client has .2 to .17
TCP_PORT, HTTP_PORT = 80, 8080
SERVER_PORTS = range(8001, 8005)

BALANCER = """
node = "{name}"; workers = 1; state_dir = "{folder}/state";
log = {{ level = "info"; }};
limits = {{ graceful_stop = "30s"; }};
status = {{ socket = "{folder}/aegislb.sock"; http = {{ bind = ["127.0.0.1:8081"]; }}; }};
listeners = (
    {{ name = "tcp"; mode = "tcp"; bind = ["*:80"]; default_backend = "hashed"; }},
    {{ name = "web"; mode = "http"; bind = ["*:8080"]; routes = (
        {{ backend = "sticky"; }},
        {{ path = "/limited"; backend = "sticky"; rate_limit = {{ requests = 8; per = "1h"; store = "cluster"; }}; }}
    ); }}
);
backends = (
    {{ name = "hashed"; balance = "source"; health = {{ {health} }}; servers = ( {servers} ); }},
    {{ name = "sticky"; sticky = {{ cookie = "lb"; }}; health = {{ {health} }}; servers = ( {servers} ); }}
);
cluster = {{ name = "aegis"; bind = "{address}:7946"; peers = ["10.10.10.10:7946"]; keys = "{keys}"; }};
anycast = {{ addresses = [{addresses}]; local_as = 65001; neighbors = ( {neighbors} ); {anycast} }};
{more}
"""
DEFAULTS = {
    "addresses": f'"{ANYCAST}"',
    "neighbors": '{ address = "10.10.10.1"; as = 65000; }',
    "anycast": 'stop_delay = "0s"; bfd_interval = "1s";',
    "health": 'type = "none";',
    "servers": ", ".join(f'{{ name = "s{port}"; address = "10.10.10.103:{port}"; }}' for port in SERVER_PORTS),
    "more": "",
}

ROUTER = """
log stderr all;
debug protocols {{ states }};
router id 10.10.10.1;
protocol device {{ }}
protocol bfd {{ interface "*" {{ interval 100 ms; multiplier 3; }}; multihop {{ interval 100 ms; }}; }}
protocol kernel {{ kernel table {table}; merge paths on; ipv4 {{ export all; }}; }}
protocol kernel {{ merge paths on; ipv6 {{ export all; }}; }}
template bgp balancer {{ local as 65000; bfd on; connect delay time 1; error wait time 1, 2; {options} }}
"""
SESSION = "protocol bgp from balancer {{ neighbor {0} as 65001; {1} {{ import all; export none; }}; }}\n"

NGINX = """
daemon off; master_process off; user root root; pid {folder}/pid; error_log stderr;
events {{ worker_connections 16000; }}
http {{
    access_log off; keepalive_timeout 600;
    client_body_temp_path {folder}/t; proxy_temp_path {folder}/t; fastcgi_temp_path {folder}/t;
    uwsgi_temp_path {folder}/t; scgi_temp_path {folder}/t;
    server {{ {listen} return 200 "$server_port $remote_addr."; }}
}}
"""


class Response(NamedTuple):
    status: int
    head: str
    server: str
    balancer: str


def request(path: str = "/", header: str = "Accept: */*") -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: lab\r\n{header}\r\n\r\n".encode()


def is_complete(data: bytes) -> bool:
    return b"\r\n\r\n" in data and (data.endswith(b".") or not data.startswith(b"HTTP/1.1 200"))


def parse(data: bytes) -> Response:
    head, _, body = data.decode().partition("\r\n\r\n")
    status = int(head.split()[1])
    if status != 200:
        return Response(status, head, "", "")
    server, caller = body.rstrip(".").split()
    return Response(status, head, server, f"lb-{int(caller.split('.')[3]) - 9:02}")


def exchange(connection: socket.socket, message: bytes = request()) -> Response:
    connection.sendall(message)
    data = b""
    while not is_complete(data):
        if not (more := connection.recv(4096)):
            raise ConnectionResetError("closed without a response")
        data += more
    return parse(data)


def connect(address: str = ANYCAST, port: int = TCP_PORT, client: int = 2) -> socket.socket:
    source = None if ":" in address else (f"{CLIENTS}.{client}", 0)
    return socket.create_connection((address, port), 10 * SLOW, source)


def get(address: str = ANYCAST, port: int = TCP_PORT, client: int = 2, message: bytes = request()) -> Response:
    with connect(address, port, client) as connection:
        return exchange(connection, message)


class AnycastNode(Node):
    def write(self, **changes: str) -> None:
        self.changes.update(changes)
        if not self.keys.exists():
            self.write_keys(self.town.keys)
        self.conf.write_text(BALANCER.format(
            name=self.name, folder=self.folder, address=self.address, keys=self.keys, **DEFAULTS | self.changes))

    def anycast(self) -> dict[str, Any]:
        return dict(json.loads(self.ask("show anycast json")))

    def printed(self, option: str) -> str:
        return subprocess.run([AEGISLB, "-f", self.conf, option], check=True, capture_output=True, text=True).stdout


class Fabric:
    """Takes a Town with one backend node. With `resilient`, the router uses a resilient next-hop group for IPv4."""

    def __init__(self, town: Town, resilient: bool = False, router_options: str = "", **changes: str) -> None:
        self.town, self.resilient, self.router_options = town, resilient, router_options
        for name in town.names:
            town.nodes[name] = AnycastNode(town, name, town.nodes[name].number, **changes)
        self.nodes: list[AnycastNode] = list(town.nodes.values())

    def run(self, machine: str, *command: str, text: str | None = None) -> str:
        with inside(self.town.machine(machine)):
            return subprocess.run(command, input=text, check=True, stdout=subprocess.PIPE, text=True).stdout

    def spawn(self, machine: str, folder: Path, *command: str) -> Process:
        self.town.others.append(process := Process(self.town.machine(machine), folder, *command))
        return process

    def start(self) -> "Fabric":
        self.wire_client()
        self.start_server()
        self.start_router()
        self.town.start()
        for node in self.nodes:
            self.start_bird(node.name, node.printed("--print-bird"))
        self.wait_routes(self.nodes)
        return self

    def wire_client(self) -> None:
        with inside(self.town.machine("gateway")):
            ip_batch(f"link add clients up type veth peer name uplink netns {self.town.machine('client').holder.pid}",
                     f"address add {CLIENTS}.1/24 dev clients", "address add 2001:db8:c::1/64 dev clients nodad")
            # Policy 1 would reuse the sending socket's hash, which crosses a veth pair and changes on retransmission.
            for key, value in {"ipv4/ip_forward": "1", "ipv6/conf/all/forwarding": "1",
                               **{f"{family}/fib_multipath_hash_fields": "0x37" for family in ("ipv4", "ipv6")},
                               **{f"{family}/fib_multipath_hash_policy": "3" for family in ("ipv4", "ipv6")}}.items():
                Path("/proc/sys/net", key).write_text(value)
        with inside(self.town.machine("client")):
            ip_batch("link set uplink up", *(f"address add {CLIENTS}.{n}/24 dev uplink" for n in range(2, 18)),
                     "address add 2001:db8:c::2/64 dev uplink nodad", f"route add 192.0.2.0/24 via {CLIENTS}.1",
                     "route add 2001:db8:a::/64 via 2001:db8:c::1")
        for node in self.nodes:
            self.run(node.name, "ip", "route", "add", "2001:db8:c::/64", "via", "2001:db8:10::1")

    def start_server(self) -> None:
        folder = self.town.folder / "server"
        folder.mkdir()
        listen = " ".join(f"listen {port} backlog=4096;" for port in SERVER_PORTS)
        (folder / "nginx.conf").write_text(NGINX.format(folder=folder, listen=listen))
        self.spawn("aegis-01", folder, "nginx", "-p", str(folder), "-c", str(folder / "nginx.conf"))
        wait_until((folder / "pid").exists, what="nginx")

    def start_bird(self, machine: str, conf: str) -> None:
        folder = self.town.folder / f"bird-{machine}"
        folder.mkdir()
        (folder / "conf").write_text(conf)
        self.run(machine, "bird", "-p", "-c", str(folder / "conf"))
        self.spawn(machine, folder, "bird", "-d", "-c", str(folder / "conf"), "-s", str(folder / "ctl"))

    def birdc(self, machine: str, command: str) -> str:
        return self.run(machine, "birdc", "-s", str(self.town.folder / f"bird-{machine}" / "ctl"), command)

    def start_router(self) -> None:
        conf = ROUTER.format(table=100 if self.resilient else 254, options=self.router_options)
        for node in self.nodes:
            conf += SESSION.format(node.address, "ipv4") + SESSION.format(f"2001:db8:10::{node.number}", "ipv6")
        if self.resilient:
            self.follow_routes()
        self.start_bird("gateway", conf)

    def follow_routes(self) -> None:
        """BIRD 2 cannot program next-hop groups, so a thread copies its next hops from table 100 into one."""
        def follow() -> None:
            for line in monitor.stdout or []:
                if ANYCAST.encode() in line and b"table 100" in line and (hops := self.next_hops(table="100")):
                    group = "/".join(hop.split(".")[3] for hop in sorted(hops))
                    self.run("gateway", "ip", "-batch", "-", text=(
                        f"nexthop replace id 1 group {group} type resilient buckets 512"
                        f" idle_timer 1 unbalanced_timer 1\nroute replace {ANYCAST} nhid 1\n"))

        with inside(self.town.machine("gateway")):
            ip_batch(*(f"nexthop add id {node.number} via {node.address} dev eth0" for node in self.nodes))
            monitor = subprocess.Popen([*DIE_WITH_PARENT, "ip", "monitor", "route"], stdout=subprocess.PIPE)
        self.town.others.insert(0, monitor)
        threading.Thread(target=follow, daemon=True).start()

    def next_hops(self, address: str = ANYCAST, table: str = "main") -> set[str]:
        family = "-6" if ":" in address else "-4"
        routes = json.loads(self.run("gateway", "ip", "-j", family, "route", "show", "table", "all", address) or "[]")
        return {hop["gateway"] for route in routes if route.get("table", "main") == table
                for hop in route.get("nexthops", [route])}

    def wait_routes(self, nodes: list[AnycastNode], address: str = ANYCAST) -> None:
        """Waits until the router sends the address to exactly these balancers."""
        wanted = {f"2001:db8:10::{node.number}" if ":" in address else node.address for node in nodes}
        wait_until(lambda: self.next_hops(address) == wanted, 40, f"routes to {address} through {sorted(wanted)}")


def shares(count: int, address: str = ANYCAST) -> collections.Counter[str]:
    """Makes this many connections, and counts them by balancer."""
    return collections.Counter(get(address).balancer for _ in range(count))


def connect_to(name: str, stack: contextlib.ExitStack) -> socket.socket:
    """Returns a connection that the router gave to this balancer."""
    for _ in range(200):
        connection = connect()
        if exchange(connection).balancer == name:
            return stack.enter_context(connection)
        connection.close()
    raise AssertionError(f"no connection reached {name}")
