"""Clients for HTTP/1.1, /2 and /3 that send a target and headers unchanged, and the servers behind the guards."""

import contextlib
import functools
import http.client
import http.server
import json
import select
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import h2.config
import h2.connection
import h2.events
import pytest

from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.dashboard_lab import write_users
from harness.labs.middleware_lab import Handler, joined
from harness.labs.mtls_lab import Ca, Daemon, unused_port
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import ThreadedServer
from harness.town import genkey

DOMAIN = "example.test"
TIMEOUT = 30 * SLOW
Headers = Sequence[tuple[str, str]]

SSO = 'middleware = "sso";'
AUTH = 'auth = { users = "users"; user_header = "Remote-User"; forward = true; };'
# The guard on /admin of the host of that name, and the status of a request that it stops. None: it only counts.
GUARDS = {
    "deny": ('deny = ["127.0.0.0/8"];', 403),
    "allow": ('allow = ["192.0.2.0/24"];', 403),
    "auth": (AUTH, 401),
    "forward-auth": (SSO, 401),
    "rate-limit": ('rate_limit = { requests = 1; per = "24h"; };', 429),
    "in-flight": ("in_flight = { requests = 1; };", 429),
    "challenge": ("challenge = { requests = 0; };", 429),
    "max-body": ("max_body = 1;", 413),
    "auto-ban": ('auto_ban = { statuses = [401]; failures = 5; per = "1h"; duration = "1h"; };', None),
}
# Some server reads each of these as a path under /admin.
SPELLINGS = ["/admin/s", "/%61dmin/s", "//admin/s", "/./admin/s", "/public/../admin/s", "/public/%2e%2e/admin/s",
             "/public/..%2Fadmin/s", "/public/..;/admin/s", "/public\\..\\admin/s", "/public//../admin/s",
             "/%2Fadmin/s", "/;a/admin/s", "/admin;a/s", "/admin%2Fs"]
UNRESOLVED = ["/admin/../public", "/admin/%2e%2e/public", "/admin/..%2Fpublic"]


def guarded(guard: str) -> str:
    """Returns the keys of a route whose responses have the header X-Guarded."""
    return f'middleware = ["mark", "{guard}"];'


def named_middleware(more: dict[str, str]) -> str:
    """Returns one middleware per guard, and `more`. The caller replaces POLICY with the URL of the auth service."""
    named = {"mark": 'headers = { response_set = { name = "X-Guarded"; value = "yes"; }; };',
             "sso": 'forward_auth = { url = "POLICY"; copy_headers = ["Remote-User", "Authorization"]; };',
             **{name: keys for name, (keys, _) in GUARDS.items()}, **more}
    return "middleware = (" + ",".join(f'{{ name = "{name}"; {keys} }}' for name, keys in named.items()) + ");"


@functools.cache
def client_context(alpn: str, pem: str | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([alpn])
    if pem:
        context.load_cert_chain(pem)
    return context


class Client:
    """request() uses a new connection each time, because some refusals close it."""

    def __init__(self, protocol: str, port: int, folder: Path) -> None:
        self.protocol, self.port, self.folder = protocol, port, folder
        self.shares_connections = True
        self.program = h3_lab.compile_client(folder) if protocol == "h3" else None

    def request(self, name: str, target: str, headers: Headers = (), length: int = 0,
                user: str | None = None) -> dict[str, Any]:
        """Returns the response's headers, "status" and "body". `user` names a client certificate."""
        pem = user and str(self.folder / f"{user}.pem")
        status, fields, body = getattr(self, self.protocol)(f"{name}.{DOMAIN}", target, headers, length, pem)
        return {**fields, "status": int(status), "body": body.decode()}

    def request_all(self, name: str, targets: Sequence[str], length: int = 0) -> dict[str, dict[str, Any]]:
        """Returns the result of request() for each target, on as few connections as HTTP/1.1 and HTTP/3 allow."""
        if self.protocol == "h2" or not self.shares_connections:
            return {target: self.request(name, target, length=length) for target in targets}
        responses = (self.h1_all if self.protocol == "h1" else self.h3_all)(f"{name}.{DOMAIN}", targets, length)
        return {target: {**fields, "status": status, "body": body.decode()}
                for target, (status, fields, body) in zip(targets, list(responses), strict=True)}

    def h1_all(self, host: str, targets: Sequence[str], length: int) -> Iterator[tuple]:
        sock = None
        with contextlib.ExitStack() as stack:
            for target in targets:
                sock = sock or stack.enter_context(self.connect(host, "http/1.1", None))
                yield (response := self.exchange(sock, host, target, (), length))
                if response[1].get("connection") == "close":
                    sock = None

    def h3_all(self, host: str, targets: Sequence[str], length: int, headers: Headers = (),
               pem: str | None = None) -> Iterator[tuple]:
        """The GOAWAY after a refusal may cross the next request, which is then sent on a new connection."""
        def poll_until(condition: Any) -> None:
            while not condition():
                assert not client.eof and select.select([client.sock], [], [], TIMEOUT)[0], "no response"
                client.poll()

        pending = list(targets)
        while pending:
            with contextlib.closing(h3_lab.Http3(self.program, "127.0.0.1", self.port, host, pem)) as client:
                poll_until(lambda: client.ready)
                is_first = True
                while pending and (is_first or not client.goaway):
                    response = client.request(pending[0], length, [(name.lower(), value) for name, value in headers])
                    if length:
                        client.upload(length, last=True)
                    poll_until(lambda: response.ended or (client.goaway and not is_first))
                    if response.ended:
                        del pending[0]
                        yield response.status, response.headers, bytes(response.body)
                    is_first = False

    def connect(self, host: str, alpn: str, pem: str | None) -> ssl.SSLSocket:
        sock = socket.create_connection(("127.0.0.1", self.port), TIMEOUT)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return client_context(alpn, pem).wrap_socket(sock, server_hostname=host)

    def h1(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        with self.connect(host, "http/1.1", pem) as sock:
            return self.exchange(sock, host, target, headers, length)

    def exchange(self, sock: ssl.SSLSocket, host: str, target: str, headers: Headers, length: int) -> tuple:
        lines = [f"{'POST' if length else 'GET'} {target} HTTP/1.1", f"Host: {host}", f"Content-Length: {length}",
                 *(f"{name}: {value}" for name, value in headers), "", "x" * length]
        with http.client.HTTPResponse(sock) as response:
            sock.sendall("\r\n".join(lines).encode())
            response.begin()
            return response.status, joined(response.headers), response.read()

    def h2(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        peer = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="utf-8"))
        peer.initiate_connection()
        peer.send_headers(1, [(":method", "POST" if length else "GET"), (":scheme", "https"), (":authority", host),
                              (":path", target), ("content-length", str(length)), *headers])
        peer.send_data(1, b"x" * length, end_stream=True)
        fields, body = {}, b""
        with self.connect(host, "h2", pem) as sock:
            sock.sendall(peer.data_to_send())
            while data := sock.recv(9):
                for event in peer.receive_data(data):
                    if isinstance(event, h2.events.ResponseReceived):
                        fields = dict(event.headers)
                    elif isinstance(event, h2.events.DataReceived):
                        body += event.data
                    elif isinstance(event, h2.events.ConnectionTerminated) and event.error_code == 0:
                        peer.state_machine.state = h2.connection.ConnectionState.CLIENT_OPEN  # the response follows
                    elif isinstance(event, h2.events.StreamEnded):
                        return fields[":status"], fields, body
        raise ConnectionError("the connection ended before the response")

    def h3(self, host: str, target: str, headers: Headers, length: int, pem: str | None) -> tuple:
        return list(self.h3_all(host, [target], length, headers, pem))[0]


class Echo(Handler):
    """Responds with the request as JSON. /admin/hold never responds."""

    def serve(self) -> None:
        if self.path == "/admin/hold":
            self.server.holding.set()
            self.server.release.wait()
        # self.path lacks repeated leading slashes.
        self.respond(200, json.dumps({**joined(self.headers), "target": self.requestline.split()[1]}).encode())


class Policy(Handler):
    """An auth service that compares the path as it gets it. Only alice may enter /admin, /app/admin and /private."""

    def serve(self) -> None:
        uri, is_alice = self.headers["X-Forwarded-Uri"], self.headers["Authorization"] == "Bearer alice"
        self.server.asked.append({**joined(self.headers), "uri": uri})
        if is_alice:
            self.respond(200, b"", "Remote-User: alice", "Authorization: Bearer verified")
        else:
            self.respond(401 if uri.startswith(("/admin", "/app/admin", "/private")) else 200)


@contextlib.contextmanager
def serving(handler: type) -> Iterator[Any]:
    with ThreadedServer(("127.0.0.1", 0), handler, asked=[], holding=threading.Event(),
                        release=threading.Event()) as server:
        try:
            yield server
        finally:
            server.release.set()


def is_listening(port: int) -> bool:
    with socket.socket() as sock:
        return sock.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def program(folder: Path, port: int, *command: str) -> Iterator[None]:
    """Runs a server until the block ends, or skips the test if it is not installed."""
    if not shutil.which(command[0]):
        pytest.skip(f"needs {command[0]}")
    path = folder / f"{command[0]}.log"
    with open(path, "w") as log, subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as process:
        try:
            wait_until(lambda: process.poll() is not None or is_listening(port), 60, command[0])
            assert process.poll() is None, path.read_text()
            yield
        finally:
            process.terminate()


class Member(Daemon):
    """A cluster member on loopback."""

    def __init__(self, lab: "Sites", name: str) -> None:
        super().__init__(lab.folder, name)
        self.lab, self.stack = lab, contextlib.ExitStack()
        self.port, self.plain_port, self.gossip_port = (unused_port() for _ in range(3))

    def cluster(self) -> str:
        peers = json.dumps([f"127.0.0.1:{member.gossip_port}" for member in (self.lab.balancer, *self.lab.nodes)])
        return f"""cluster = {{ name = "c"; bind = "127.0.0.1:{self.gossip_port}"; peers = {peers};
                               keys = "cluster.key"; profile = "slow"; }};"""

    def problems(self, kind: str) -> dict[str, str]:
        return {problem["subject"]: problem["text"]
                for problem in json.loads(self.ask("show problems json"))["problems"] if problem["kind"] == kind}

    def announced(self, node: str) -> set[str]:
        """Returns the hosts that this member knows the node to announce."""
        return {entry["host"] for entry in json.loads(self.ask("show services json"))["hosts"]
                if any(listed["node"] == node for listed in entry["nodes"])}

    def stop(self) -> None:
        self.stack.close()


class SiteNode(Member):
    """Has `sites`, and discovers containers on both of its listeners."""

    def __init__(self, lab: "Sites", name: str) -> None:
        super().__init__(lab, name)
        self.docker = Docker(lab.folder / f"{name}.docker")
        self.serial = 0

    def configuration(self, routes: Sequence[str], listener: str = "", tls: str = "") -> str:
        sites = [f'host = "{self.name}.{DOMAIN}"; respond = {{ body = ""; }};', *routes]
        return f"""{self.cluster()} {named_middleware({})}
            discovery = {{ docker = {{ socket = "{self.docker.path}"; entrypoint = ["http", "https"]; }}; }};
            listeners = ({{ name = "https"; bind = "127.0.0.1:{self.port}"; quic = {h3_lab.is_built_in()}; {listener}
                            tls = {{ certificates = ["server.pem"]; {tls} }};
                            timeouts = {{ response = "1h"; idle = "1h"; }}; }},
                         {{ name = "http"; bind = "127.0.0.1:{self.plain_port}"; }});
            sites = ({",".join(f"{{ {site} }}" for site in sites)});
            """.replace("POLICY", f"http://127.0.0.1:{self.lab.policy.port}/")

    def start(self, routes: Sequence[str], **more: str) -> None:
        self.docker.listeners.clear()
        self.stack.enter_context(self.running(self.configuration(routes, **more)))
        wait_until(lambda: self.docker.listeners, TIMEOUT, "the event stream")

    def container(self, name: str, routers: dict[str, list[str]], tls: bool = True, **labels: str) -> None:
        """Starts a container for the host `name`, with a router for each path prefix and its middleware."""
        key = name.replace(".", "-") + ("" if tls else "-plain")
        labels[f"http.middlewares.{key}.stripprefix.prefixes"] = "/api"
        for i, (path, middleware) in enumerate(routers.items()):
            router = f"http.routers.{key}-{i}"
            labels[f"{router}.rule"] = f"Host(`{name}.{DOMAIN}`)" + (f" && PathPrefix(`{path}`)" if path else "")
            labels[f"{router}.middlewares"] = ",".join(key if used == "strip" else used for used in middleware)
            labels |= {f"{router}.tls": "true"} if tls else {f"{router}.entrypoints": "http"}
        self.docker.come(key, self.lab.app.port, **{label: value for label, value in labels.items() if value})


class Sites(contextlib.ExitStack):
    """A passthrough balancer before the nodes "first" and "second", which share one application."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.ca = folder, Ca(folder, "ca")
        self.ca.issue("server", "server", f"-extfile {self.extensions()}")
        write_users(folder, "bob", password="secret")
        (folder / "cluster.key").write_text(genkey())
        (folder / "cluster.key").chmod(0o600)
        self.app, self.policy = self.enter_context(serving(Echo)), self.enter_context(serving(Policy))
        self.balancer, self.nodes = Member(self, "balancer"), [SiteNode(self, "first"), SiteNode(self, "second")]
        for node in self.nodes:
            self.callback(node.docker.end)
        for member in self.balancer, *self.nodes:
            self.callback(member.stop)

    def extensions(self) -> Path:
        """Writes the extensions of a certificate that also covers the hosts under wild-GUARD and zone."""
        zones = [DOMAIN, f"zone.{DOMAIN}", *(f"wild-{guard}.{DOMAIN}" for guard in GUARDS)]
        path = self.folder / "server.ext"
        path.write_text("[server]\nsubjectAltName = " + ",".join(f"DNS:*.{zone}" for zone in zones))
        return path

    def start(self, *routes: Sequence[str], **of_first: str) -> None:
        servers = json.dumps([f"127.0.0.1:{node.port}" for node in self.nodes])
        self.balancer.stack.enter_context(self.balancer.running(f"""{self.balancer.cluster()}
            listeners = ({{ bind = "127.0.0.1:{self.balancer.port}"; servers = {servers}; }});"""))
        self.nodes[0].start(routes[0], **of_first)
        self.nodes[1].start(routes[1])
        self.await_containers()

    def await_containers(self) -> None:
        """Waits until every member has seen a last container on each node, and so all earlier changes."""
        for node in self.nodes:
            node.serial += 1
            node.container(f"{node.name}-{node.serial}", {"": []})
        for node in self.nodes:
            name = f"{node.name}-{node.serial}"
            for member in self.balancer, *self.nodes:
                wait_until(lambda: f"{name}.{DOMAIN}" in member.announced(node.name), 2 * TIMEOUT, name)
            client = Client("h1", self.balancer.port, self.folder)
            wait_until(lambda: all(client.request(name, "/")["status"] == 200 for _ in range(4)), TIMEOUT, name)

    def exhaust_limits(self, rate_host: str, flight_host: str) -> None:
        """Uses up the rate limit and the in-flight limit of the first node."""
        client = Client("h1", self.nodes[0].port, self.folder)
        assert client.request(rate_host, "/admin")["status"] == 200
        held = self.enter_context(client.connect(f"{flight_host}.{DOMAIN}", "http/1.1", None))
        held.sendall(f"GET /admin/hold HTTP/1.1\r\nHost: {flight_host}.{DOMAIN}\r\n\r\n".encode())
        assert self.app.holding.wait(TIMEOUT)
