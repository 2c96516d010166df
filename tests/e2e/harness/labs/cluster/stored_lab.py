"""The nodes whose files are checked in below stored/: a release writes them, and this version opens them."""

import contextlib
import http.client
import json
import os
import socket
import ssl
import subprocess
from pathlib import Path

from harness import release
from harness.lab import SLOW, Process, inside, wait_until
from harness.peers.threaded_server import CallbackServer
from harness.town import VIP, Node, Town

FOLDER = Path(__file__).resolve().parents[3] / "stored"
# The first release that stored each kind of data. All releases have runtime changes, bans, voters and Docker routes.
SINCE = {
    "acme": "da963d65", "traffic": "da963d65", "anycast": "da963d65", "dns": "da963d65",
    "tokens": "1dbed60f", "members": "1dbed60f", "sticky key": "1dbed60f", "default names": "1dbed60f",
    "identity": "f4ba2497", "revisions": "f4ba2497", "maintenance": "f4ba2497", "protected hosts": "f4ba2497",
    "admin token": "00a9fc0b", "internal ca": "00a9fc0b", "sources": "00a9fc0b",
    "repeated records": "b670c983",
    "stopped containers": "bf294d64",
    "export": "c0dfb828", "protected routers": "c0dfb828", "spread": "c0dfb828", "hash": "c0dfb828",
}
CLIENT, PORTS = "10.10.10.50", (81, 82, 83)
BANNED = "10.10.10.1"  # the gateway
DIRECTORY = f"https://{CLIENT}:14000/dir"
ACME_HOSTS = ["aegisagent.ai", "www.aegisagent.ai"]
INTERNAL_HOSTS = [f"site{i}.test" for i in range(16)]  # enough for a file that gets appended lines
LOGIN = {"Authorization": "Basic YW5uOnNlY3JldA=="}
USER = "ann:$5$lab$wXIpw/O7Hg5SGTm4u/NdRKsLGt7l6A6xX1eCOj/3Xw7"


def releases_with(data):
    commits = list(release.VERSIONS)
    return commits[commits.index(SINCE[data]):]


def backend(name, *ports, more=""):
    servers = ", ".join(f'{{ name = "s{port}"; address = "{CLIENT}:{port}"; }}' for port in ports)
    return f'{{ name = "{name}"; health = {{ type = "none"; }}; servers = ( {servers} ); {more} }}'


def lists(listeners, backends):
    return f'listeners = ( {", ".join(listeners)} );\nbackends = ( {", ".join(backends)} );\n'


class StoredNode(Node):
    """Has the folders `state` and `etc`. Its configuration uses only what the release `commit` could store."""

    def __init__(self, town, machine, commit, tree, prefix):
        super().__init__(town, machine, town.network.addresses[machine])
        self.commit, self.tree, self.prefix = commit, tree, prefix
        self.state, self.etc = self.folder / "state", self.folder / "etc"
        town.nodes[machine] = self

    def has(self, data):
        return self.commit in releases_with(data)

    def write(self):
        self.conf.write_text(f"""node = "{self.name}"; workers = 1; state_dir = "{self.state}";
            status = {{ socket = "{self.socket}"; }}; limits = {{ graceful_stop = "1s"; }};\n{self.settings()}\n""")

    def discovery(self):
        return f'discovery = {{ docker = {{ socket = "{self.folder}/docker.sock"; entrypoint = "web"; }}; }};'

    def start(self):
        self.write()
        Process.__init__(self, self.town.machine(self.name), self.folder, *self.prefix, self.tree / "aegislb", "-f",
                         self.conf, cwd=self.folder)
        wait_until(lambda: not self.running() or self.answers(), 30, f"the status socket of {self.name}")
        assert self.running(), self.log()
        return self

    def show(self, subject):
        return json.loads(self.ask(f"show {subject} json"))

    def ctl(self, *words):
        with inside(self.town.machine(self.name)):
            result = subprocess.run([*self.prefix, self.tree / "aegisctl", "-s", self.socket, *words], cwd=self.folder,
                                    stdin=subprocess.DEVNULL, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def get(self, host, path="/", port=80, headers=None):
        """Returns the response, with the attribute `text`."""
        with contextlib.closing(http.client.HTTPConnection(self.address, port, 30 * SLOW)) as connection:
            connection.request("GET", path, headers={"Host": host, **(headers or {})})
            response = connection.getresponse()
            response.text = response.read().decode()
            return response

    def certificate(self, host):
        """Returns the certificate that a client gets, as PEM."""
        with socket.create_connection((self.address, 443), 30 * SLOW) as s:
            with ssl._create_unverified_context().wrap_socket(s, server_hostname=host) as tls:
                return ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True))

    def traffic(self):
        """Returns the bytes of each service in both directions, summed by day and by month."""
        return {name: [sum(counts[direction] for counts in service[unit].values())
                       for unit in ("days", "months") for direction in ("ingress", "egress")]
                for name, service in self.show("traffic")["node"]["services"].items()}


class Single(StoredNode):
    """A node without a cluster."""

    def has_anycast(self):
        return self.has("anycast") and os.access("/dev/net/tun", os.W_OK)

    def settings(self):
        routes = [f'{{ host = ["{name}.test"]; backend = "{name}"; }}' for name in ("app", "sticky")]
        backends = [backend("app", 81, 82), backend("sticky", 81, 82, more='sticky = { cookie = "sid"; };'),
                    backend("changed", 81, 82, 83)]
        listeners, groups = [], [self.discovery()]
        if self.has("acme"):
            groups.append(f'acme = {{ email = "ops@example.org"; agree_tos = true; directory = "{DIRECTORY}"; '
                          f'ca = "{self.town.folder}/ca/server.pem"; challenge = "http-01"; }};')
            listeners.append(f'{{ name = "https"; mode = "http"; bind = ["*:443"]; tls = {{ acme = true; }}; '
                             f'routes = ( {{ host = {json.dumps(ACME_HOSTS)}; backend = "app"; }} ); }}')
        if self.has_anycast():
            groups.append('anycast = { addresses = ["192.0.2.1"]; local_as = 65001; stop_delay = 0; '
                          'neighbors = ( { address = "10.10.10.1"; as = 65000; } ); };')
        if self.has("dns"):
            groups.append(f'dns = {{ nameservers = ["{CLIENT}:8053"]; }};')
            routes.append('{ host = ["named.test"]; backend = "named"; }')
            backends.append(backend("named", 83).replace(CLIENT, "server.example.org"))
        if self.has("default names"):
            servers = f'servers = ["{CLIENT}:81", "{CLIENT}:82"];'
            routes.append(f'{{ host = "unnamed.test"; {servers} }}')
            listeners.append(f'{{ mode = "http"; bind = 8080; {servers} }}')
        listeners.append(f'{{ name = "web"; mode = "http"; bind = ["*:80"]; routes = ( {", ".join(routes)} ); }}')
        return "\n".join(groups) + lists(listeners, backends)


class Balancer(StoredNode):
    """One of two balancers. They share sites() as a revision if the release could."""

    cluster_keys = ""

    def sites(self):
        listeners = ["""{ name = "web"; mode = "http"; bind = ["*:80"]; routes = (
            { host = ["app.test", "closed.test"]; backend = "app"; } ); }"""]
        hashing = 'balance = "hash"; hash_key = "{header:X-Tenant}";' * self.has("hash")
        backends = [backend("app", 81, 82, more=hashing)]
        if self.has("members"):
            listeners.append('{ name = "front"; mode = "tcp"; bind = 8000; default_backend = "nodes"; }')
            backends.append('{ name = "nodes"; members = "web"; proxy_protocol = "v2"; }')
        return lists(listeners, backends)

    def settings(self):
        if self.has("tokens"):
            cluster = '@include "etc/cluster.conf"\n'
        else:
            peer = "10.10.10.11" if self.name == "lb-01" else "10.10.10.10"
            cluster = f"""cluster = {{ name = "aegis"; bind = "{self.address}:7946"; peers = ["{peer}:7946"];
                keys = "{self.etc}/cluster.key"; {self.cluster_keys}
                vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} ); }};\n"""
        return cluster + (f'shared = "web"; {self.discovery()}' if self.has("revisions") else self.sites())


class BackendNode(StoredNode):
    """A member behind the balancers. It protects a host with a login."""

    def settings(self):
        return f"""@include "etc/cluster.conf"
            listeners = ( {{ name = "web"; mode = "http"; bind = 80; accept_proxy = ["cluster"]; routes = (
                {{ host = "admin.test"; auth = {{ entries = ["{USER}"]; }}; respond = {{ body = "admin"; }}; }}
            ); }} );"""


class StoredLab(contextlib.ExitStack):
    """Nothing runs yet but the servers, which respond with their port. `tree` has the programs."""

    def __init__(self, folder, commit, tree, prefix=()):
        super().__init__()
        self.town = town = self.enter_context(Town(folder, balancers=3, backends=1))
        self.client = town.machine("client")
        for port in PORTS:
            self.enter_context(CallbackServer(self.client, CLIENT, port, lambda *_, port=port: (200, {}, port)))
        self.balancer, self.peer, self.single, self.backend = (
            kind(town, machine, commit, tree, prefix) for kind, machine in
            ((Balancer, "lb-01"), (Balancer, "lb-02"), (Single, "lb-03"), (BackendNode, "aegis-01")))
        self.stored = {"single": self.single, "balancer": self.balancer, "backend": self.backend}
