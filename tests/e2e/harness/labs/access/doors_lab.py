"""One aegislb whose `sites` lead to two applications that echo each request, and visitors with any address."""

import base64
import collections
import contextlib
import copy
import http.client
import itertools
import json
import re
import select
import socket
import subprocess

from harness.actors import AEGISLB
from harness.labs.access.guards_lab import TIMEOUT, Echo, Policy, client_context, serving
from harness.labs.dashboard_lab import write_users
from harness.labs.middleware_lab import joined
from harness.labs.mtls_lab import Ca, Daemon, unused_port

STRANGER, INSIDER, TUNNEL = "198.51.100.200", "100.64.0.7", "192.0.2.10"
BOB = {"Authorization": "Basic " + base64.b64encode(b"bob:secret").decode()}
WORDS = {
    "SITE": 'host = "a.example.test";',
    "PASSWORD": 'auth = { users = "users"; };',
    "IDENTITY": 'auth = { users = "users"; user_header = "Remote-User"; };',
    "SSO": 'forward_auth = { url = "http://POLICY/auth"; copy_headers = ["Remote-User"]; };',
    "VPN": 'allow = ["100.64.0.0/10"];',
    "BLOCK": "respond = { status = 403; };",
    "PUBLIC": "public = true;",
}
Response = collections.namedtuple("Response", "status headers seen")
Door = collections.namedtuple("Door", "line text")
LOGINS_PER_ADDRESS = 8  # an address may try only 20 wrong passwords
FIRST_CA = []  # the first authority of this process, and the contents of its files


class Named(Echo):
    def serve(self):
        self.headers["Application"] = self.server.name
        super().serve()

    do_DELETE = do_PATCH = do_PUT = Echo.do_POST


def entries(*texts):
    """Returns a list of groups, one per line."""
    return "(" + ",".join(f"\n{{ {text} }}" for text in texts) + ");"


def paths(*texts):
    return " paths = " + entries(*texts)


def doors_in(output, mark):
    found = re.findall(rf"(?m)^aegislb: {mark}\S+:(\d+): unprotected route: (.*)", output)
    return [Door(int(line), text) for line, text in found]


def ca_with_site(folder):
    """Returns an authority that has issued site.pem. Later labs get copies of the first one's files."""
    if not FIRST_CA:
        ca = Ca(folder, "ca")
        ca.issue("site", "server")
        names = "ca.cnf ca.index ca.crt ca.key site.crt site.key site.pem".split()
        FIRST_CA.extend([copy.copy(ca), {name: ca.read(name) for name in names}])
        return ca
    ca, files = copy.copy(FIRST_CA[0]), FIRST_CA[1]
    ca.folder = folder
    for name, text in files.items():
        (folder / name).touch(0o600 if name.endswith(".key") else 0o666)
        (folder / name).write_text(text)
    return ca


def write_request(sock, target, headers, host, method, body=""):
    fields = {"Host": host, "Content-Length": len(body), **(headers or {})}
    sock.sendall("\r\n".join([f"{method} {target} HTTP/1.1", *(f"{k}: {v}" for k, v in fields.items()), "",
                              body]).encode())


def read_response(sock):
    with http.client.HTTPResponse(sock) as response:
        response.begin()
        body = response.read()
        return Response(response.status, joined(response.headers), json.loads(body) if body[:1] == b"{" else {})


class Crowd(contextlib.ExitStack):
    """Visitors who share connections, because a handshake costs several times as much as a request.

    A request comes from the network of its `client`. The last number of the address differs for each connection.
    """

    def __init__(self, lab):
        super().__init__()
        self.lab, self.sockets, self.logins = lab, {}, collections.Counter()

    def visit(self, target, headers=None, client=STRANGER, host="a.example.test", method="GET", tls=True):
        network = re.sub(r"\d+(::1)?$", r"{}\1", client)
        sock = self.sockets.pop((network, host, tls), None)
        if not sock or self.logins[sock] >= LOGINS_PER_ADDRESS or select.select([sock], [], [], 0)[0]:
            sock = self.enter_context(self.lab.connect(network.format(next(self.lab.address_numbers)), host, tls))
        self.logins[sock] += "Authorization" in (headers or {})
        write_request(sock, target, headers, host, method)
        response = read_response(sock)
        if response.headers.get("connection") != "close":
            self.sockets[network, host, tls] = sock
        return response


class DoorsLab(contextlib.ExitStack):
    """Line 3 of the file has the first site."""

    def __init__(self, folder, start=True):
        super().__init__()
        self.folder, self.port, self.plain_port = folder, unused_port(), unused_port()
        self.ca, self.address_numbers = ca_with_site(folder), itertools.cycle(range(1, 255))
        write_users(folder, "bob", password="secret")
        self.words = dict(WORDS)
        for name, handler in ("APP", Named), ("API", Named), ("LOGIN", Policy):
            server = self.enter_context(serving(handler))
            server.name = name
            setattr(self, name.lower(), server)
            self.words[name] = f'servers = ["127.0.0.1:{server.port}"];'
        self.words["POLICY"] = f"127.0.0.1:{self.login.port}"
        self.daemon = Daemon(folder)
        if start:
            self.enter_context(self.daemon.running(self.text("SITE APP")))

    def text(self, *sites, top="", https="", http="", tls=""):
        text = f"""sites = {entries(*sites)}
            {top} listeners = (
            {{ name = "https"; bind = "*:{self.port}"; accept_proxy = ["127.0.0.1"]; {https}
               tls = {{ certificates = ["site.pem"]; {tls} }}; }},
            {{ name = "http"; bind = "*:{self.plain_port}"; accept_proxy = ["127.0.0.1"]; {http} }});"""
        for word, meaning in self.words.items():
            text = re.sub(rf"(?<![/\w]){word}\b|(?<=//){word}", meaning, text)
        return text

    def run(self, *arguments):
        return subprocess.run([AEGISLB, "-f", self.daemon.conf, *arguments], capture_output=True, text=True)

    def check(self, *sites, **more):
        self.daemon.write(self.text(*sites, **more))
        return self.run("-c")

    def load(self, *sites, **more):
        """Loads the sites, and returns the open doors that -c reports."""
        checked = self.check(*sites, **more)
        print(self.daemon.conf.read_text(), checked.stderr, sep="\n")
        assert checked.returncode == 0
        reply = self.daemon.ask("reload")
        assert reply is not None, f"the daemon has exited:\n{self.daemon.log.read_text()[-8000:]}"
        assert "refused" not in reply and "failed" not in reply, reply
        return doors_in(checked.stderr, "warning: ")

    def refusals(self, *sites, **more):
        """Returns the open doors for which -c and a reload refuse the sites."""
        checked = self.check(*sites, **more)
        print(self.daemon.conf.read_text(), checked.stderr, sep="\n")
        doors = doors_in(checked.stderr, "")
        assert checked.returncode == (78 if doors else 0)
        assert not doors or doors[0].text in self.daemon.ask("reload")
        return doors

    def notices(self):
        return [p for p in json.loads(self.daemon.ask("show problems json"))["problems"] if p["kind"] == "open_door"]

    @contextlib.contextmanager
    def connect(self, client, host, tls, pem=None):
        with socket.create_connection(("127.0.0.1", self.port if tls else self.plain_port), TIMEOUT) as raw:
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            addresses = f"TCP6 {client} ::1" if ":" in client else f"TCP4 {client} 127.0.0.1"
            raw.sendall(f"PROXY {addresses} 1 443\r\n".encode())
            context = client_context("http/1.1", pem and self.folder / pem)
            with context.wrap_socket(raw, server_hostname=host) if tls else raw as sock:
                yield sock

    @contextlib.contextmanager
    def send(self, target, headers=None, client=STRANGER, host="a.example.test", method="GET", body="", tls=True,
             pem=None):
        with self.connect(client, host, tls, pem) as sock:
            write_request(sock, target, headers, host, method, body)
            yield sock

    def visit(self, *request, **more):
        """The response's `seen` is the request as the application got it, or empty."""
        with self.send(*request, **more) as sock:
            return read_response(sock)

    def visit_all(self, requests):
        """Returns the responses that a Crowd gets. Each request is a dictionary of arguments."""
        with Crowd(self) as crowd:
            return [crowd.visit(**request) for request in requests]

    def statuses(self, targets, *request, **more):
        return [self.visit(target, *request, **more).status for target in targets.split()]

    def replay(self, door, headers=None):
        """Sends the example request of a report."""
        method, scheme, host, target, fields, client = re.match(
            r'(\w+) (https?)://([^/:]+)[:\d]*(\S+)((?: (?:with|and) "[^"]+")*)(?: from ([\d.]+))?', door.text).groups()
        return self.visit(target, dict(re.findall(r'"([\w-]+): ([^"]*)"', fields)) | (headers or {}),
                          client or "203.0.113.7", host, method, tls=scheme == "https")
