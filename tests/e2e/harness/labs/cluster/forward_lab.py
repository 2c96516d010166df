"""Clusters in which any node may have to forward a request: a failover pair, and two tiers."""

import contextlib
import http.client
import http.server
import json
import socket
import ssl
import threading
import time

from harness.lab import SLOW, inside, wait_until
from harness.labs import h3_lab
from harness.labs.hosts_lab import BALANCER, Member
from harness.peers import h2peer
from harness.peers.threaded_server import ThreadedServer
from harness.town import VIP, genkey

CLIENT = "10.10.10.50"
A, B, C = (f"{name}.aegisagent.ai" for name in "abc")
PORTS = {A: 8001, B: 8002, C: 8003}

COMMON = """
node = "$name"; workers = 2; state_dir = "$dir/state";
log = { access = "$dir/access.log"; };
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; http = { bind = ["$address:8081"]; allow = ["10.10.10.0/24"]; }; };
cluster = { name = "aegis"; bind = "$address:7946"; peers = ["10.10.10.10:7946", "$seed:7946"];
            keys = "$keys"; profile = "slow"; quorum = "none"; $vips $tls_keys $cluster };
$top
"""
BALANCER_CONF = COMMON + """
listeners = ( { name = "https"; bind = ["*:443"]; $quic default_backend = "nodes"; $listener } );
backends = ( { name = "nodes"; proxy_protocol = "v2"; health = { type = "none"; }; $servers } $backends );
"""
NODE_CONF = COMMON + """
listeners = ( { name = "web"; mode = "http"; bind = ["$bind:443"]; $quic $proxies $listener
                tls = { certificates = ["$certificate"]; $tls }; routes = ( $routes ); } $listeners );
backends = ( $applications $backends );
"""
CHECKED = 'health = { interval = "200ms"; timeout = "20s"; fall = 2; rise = 1; };'


def route(host, keys="", to=None):
    return f'{{ host = ["{host}"]; backend = "{(to or host)[0]}"; {keys} }}'


def routes(*entries):
    """Joins routes. A host name stands for the route to its application."""
    return ", ".join(route(entry) if entry in PORTS else entry for entry in entries)


def applications(keys=CHECKED):
    return ", ".join(f'{{ name = "{host[0]}"; {keys} '
                     f'servers = ( {{ name = "local"; address = "127.0.0.1:{port}"; }} ); }}'
                     for host, port in PORTS.items())


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds with a description of the request. After an upgrade it echoes."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def read_body(self):
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def serve(self):
        if self.headers.get("User-Agent") != "aegislb-readiness":
            self.server.requests.append(self.path)
        body = self.read_body()
        content = body if self.path == "/echo" else json.dumps(dict(
            node=self.server.node, port=self.server.port, path=self.path, body=body.decode(),
            headers=self.headers.items())).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = serve

    def log_message(self, *_):
        pass


class CrashableServer(ThreadedServer):
    """A server with keep-alive. crash() closes every socket at once, as the death of a process does."""

    def __init__(self, node, port, handler=Handler):
        super().__init__(("127.0.0.1", port), handler, machine=node.town.machine(node.name), node=node.name,
                         requests=[], sockets=[])

    def process_request(self, request, address):
        self.sockets.append(request)
        super().process_request(request, address)

    def crash(self):
        self.end()
        for s in self.sockets:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)


class Reply:
    def __init__(self, status, headers, content):
        self.status, self.headers, self.content = int(status), {k.lower(): v for k, v in headers}, content
        self.seen = json.loads(content) if content.startswith(b'{"node"') else {}
        self.sent = {k.lower(): v for k, v in self.seen.get("headers", [])}
        self.result = self.seen.get("node", self.status)


class Connection:
    """A client's connection over HTTP/1.1, /2 or /3. `is_retired` is set once the node has asked for a new one."""

    def __init__(self, lab, name, version=1, address=None, source=CLIENT, port=443, timeout=30 * SLOW):
        self.name, self.version, self.is_retired = name, version, False
        address = address or lab.address
        if version == 3:
            self.peer = h3_lab.Http3(lab.h3_program(), address, port, name, source=source)
            self.until(lambda: self.peer.ready)
            return
        with inside(lab.town.machine("client")):
            s = socket.create_connection((address, port), timeout, (source, 0))
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = lab.contexts[version].wrap_socket(s, server_hostname=name)
        self.peer = h2peer.Client.over(self.socket, name) if version == 2 else http.client.HTTPConnection(name)
        self.peer.sock = self.socket

    def until(self, condition):
        wait_until(lambda: self.peer.poll() or condition(), 30, "the HTTP/3 client")

    def ask(self, path="/", host=None, body=None, headers=()):
        host, method = host or self.name, "GET" if body is None else "POST"
        return getattr(self, f"ask_{self.version}")(method, host, path, body, list(headers))

    def ask_1(self, method, host, path, body, headers):
        self.peer.request(method, path, body, {"Host": host, **dict(headers)})
        response = self.peer.getresponse()
        self.is_retired = response.will_close
        return Reply(response.status, response.getheaders(), response.read())

    def ask_2(self, method, host, path, body, headers):
        self.peer.name = host
        self.peer.h2.state_machine.process_input = ignoring_goaway(self.peer.h2.state_machine)
        message = self.peer.ask(*headers, method=method, path=path, body=body)
        self.is_retired = self.peer.goaway is not None
        return Reply(message.status or 0, dict(message.headers or {}).items(), bytes(message.body))

    def ask_3(self, method, host, path, body, headers):
        response = self.peer.request(path, len(body or b""), headers, host)
        if body:
            self.peer.upload(len(body), True)
        self.until(lambda: response.ended or response.reset is not None or self.peer.eof)
        self.is_retired = self.peer.goaway
        return Reply(response.status or 0, response.headers.items(), bytes(response.body))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        (self.peer if self.version == 3 else self.socket).close()


def ignoring_goaway(machine):
    """The h2 library takes any GOAWAY for the end of the connection, although running streams continue."""
    process = type(machine).process_input
    return lambda event: [] if event.name == "RECV_GOAWAY" else process(machine, event)


class ForwardLab:
    """Each node has the hosts A and B, with applications on its loopback. No process runs until start()."""

    def __init__(self, towns, authority, layout, nodes=2, **changes):
        towns.authority, self.authority, self.layout = None, authority, layout
        is_pair = layout == "pair"
        self.town = town = towns.make(balancers=2 if is_pair else 1, backends=nodes - 2 if is_pair else nodes)
        self.contexts = {version: ssl.create_default_context(cafile=authority.pem) for version in (1, 2)}
        self.contexts[2].set_alpn_protocols(["h2"])
        certificate = self.secret("site.pem",
                                  "".join((authority.folder / f"aegis-01.{end}").read_text() for end in ("pem", "key")))
        values = dict.fromkeys(("top", "cluster", "listener", "listeners", "backends", "tls", "vips", "proxies"),
                               "") | dict(
            certificate=certificate, bind="*", routes=routes(A, B), applications=applications(),
            seed="10.10.10.11" if is_pair else "10.10.10.103", quic="quic = true;" if h3_lab.is_built_in() else "",
            tls_keys=f'tls_keys = "{self.secret("tls.key", genkey())}";')
        names = [name for name in town.network.addresses if name.startswith(("lb-", "aegis-") if is_pair else "aegis-")]
        self.nodes = [Member(town, name, NODE_CONF, **values | changes) for name in names]
        self.balancer, self.address = None, VIP if is_pair else BALANCER
        if is_pair:
            for node in self.nodes[:2]:
                node.changes["vips"] = f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; prefer = "lb-01"; }} );'
        else:
            self.balancer = Member(town, "lb-01", BALANCER_CONF, servers='members = "web";',
                                   **values | dict(tls_keys=""))
            for node in self.nodes:
                node.changes["proxies"] = 'accept_proxy = ["cluster"];'
        self.members = [*filter(None, [self.balancer]), *self.nodes]
        self.applications, self.program, self.lock = {}, None, threading.Lock()

    def secret(self, name, text):
        path = self.town.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return path

    def h3_program(self):
        with self.lock:
            self.program = self.program or h3_lab.compile_client(self.town.folder)
        return self.program

    def start(self):
        for node in self.nodes:
            for host in PORTS:
                if (node.name, host) not in self.applications:
                    self.start_application(node, host)
        for member in self.members:
            member.start()
        self.town.wait_together(*(member.name for member in self.members), seconds=60)
        if self.layout == "pair":
            self.town.wait_owner(seconds=60)
            if self.town.owners() != ["lb-01"]:
                self.town.wait_owner().move(VIP, "lb-01")
            self.town.wait_owner(but="lb-02")
        elif "members" in self.balancer.changes["servers"]:
            wait_until(lambda: all(f"nodes,{node.name}," in self.balancer.ask("show stat") for node in self.nodes),
                       30, "the servers")
        return self.settle()

    def settle(self):
        """Waits until all running members have the same announcements."""
        def agree():
            views = [sorted((entry["host"], *node.values()) for entry in member.services()["hosts"]
                            for node in entry["nodes"])
                     for member in self.members if member.running()]
            return all(view == views[0] for view in views) and views[0]
        for _ in range(2):
            time.sleep(0.1 * SLOW)  # announcements and the workers' tables follow within 10 ms
            wait_until(agree, 30, "equal announcements")
        return self

    def await_serving(self, host, *nodes):
        for member in self.members:
            if member.running():
                wait_until(lambda: member.serving(host) == {node.name for node in nodes}, 30,
                           f"{member.name} to see {host}")
        self.settle()

    def start_application(self, node, host, handler=Handler):
        self.applications[node.name, host] = CrashableServer(node, PORTS[host], handler)
        return self.applications[node.name, host]

    def stop_application(self, node, host):
        self.applications.pop((node.name, host)).crash()

    def connect(self, name=A, version=1, **options):
        return Connection(self, name, version, **options)

    def connect_to(self, node, name=A, version=1, **options):
        """Opens connections until one reaches this node."""
        for _ in range(20):
            connection = self.connect(name, version, **options)
            if connection.ask().result == node.name:
                return connection
            connection.__exit__()
        raise AssertionError(f"no connection for {name} reached {node.name}")

    def get(self, name=A, path="/", version=1, host=None, body=None, headers=(), **options):
        with self.connect(name, version, **options) as connection:
            return connection.ask(path, host, body, headers)

    def metric(self, node, name):
        with contextlib.closing(http.client.HTTPConnection(node.address, 8081, timeout=10 * SLOW)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        return next(int(line.split()[-1]) for line in lines if line.startswith(name + " "))

    def end(self):
        for application in self.applications.values():
            application.crash()


@contextlib.contextmanager
def forward_labs(towns, authority):
    """Yields a function that makes labs, and ends them."""
    with contextlib.ExitStack() as stack:
        def make(layout="pair", **options):
            lab = ForwardLab(towns, authority, layout, **options)
            stack.callback(lab.end)
            return lab
        yield make
