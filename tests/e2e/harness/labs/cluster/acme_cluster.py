"""A test cluster whose backend nodes get their certificates from Pebble."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import time
from pathlib import Path
from string import Template

from harness.actors import AEGISLB
from harness.lab import SLOW, Process, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.platform_lab import HOSTS, MOVED
from harness.peers.cloudflare import Cloudflare
from harness.town import VIP, Node, genkey

DEPLOYMENT = [*HOSTS, *MOVED, "traefik.rbnk.uk"]
HELPER = str(Path(AEGISLB).with_name("aegislb-acme"))
CA_ADDRESS = "10.10.10.50"

COMMON = """
node = "$name"; workers = 1; state_dir = "$dir/state";
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; http = { bind = ["$address:8081"]; allow = ["10.10.10.0/24"]; }; };
"""
CLUSTER = """
cluster = { name = "aegis"; bind = "$address:7946"; peers = [$peers]; keys = "$keys"; profile = "slow"; $more };
"""
BALANCER = COMMON + CLUSTER + """
listeners = (
    { name = "https"; bind = ["*:443"]; routes = ( { sni = ["aegisagent.ai"]; backend = "https"; } );
      default_backend = "https"; },
    { name = "http"; bind = ["*:80"]; $port_80 }
);
backends = ( { name = "https"; health = { type = "none"; }; servers = ( $servers_443 ); },
             { name = "http"; health = { type = "none"; }; servers = ( $servers_80 ); } );
"""
FORWARD = 'mode = "tcp"; default_backend = "http";'
REDIRECT = 'mode = "http"; routes = ( { redirect = { scheme = "https"; }; } );'
BACKEND_NODE = COMMON + """
acme = { email = "ops@example.org"; agree_tos = true; directory = "$directory"; ca = "$ca"; $acme };
listeners = (
    { name = "websecure"; mode = "http"; bind = "*:443"; tls = { $tls };
      routes = ( { host = [$hosts]; respond = { body = "$name"; }; } $routes ); },
    { name = "web"; mode = "http"; bind = "*:80"; auth = { entries = ["user:$$apr1$$salt$$Xxd1irWT9ycqoYxGFn4cb."]; };
      routes = ( { redirect = { scheme = "https"; }; } ); }
);
$top
"""


class Member(Node):
    """A node with one of the configurations above. `changes` fills the template."""

    def __init__(self, lab, name, template, **changes):
        super().__init__(lab.town, name, lab.town.network.addresses[name], **changes)
        self.template, self.program = template, AEGISLB
        self.store = self.folder / "state/acme.jsonl"
        lab.town.nodes[name] = self

    def write(self, **changes):
        self.changes.update(changes)
        self.write_keys(self.town.keys)
        peers = ", ".join(f'"{node.address}:7946"' for node in self.town.others_than(self)
                          if node.name in self.town.names or not self.town.names)
        self.conf.write_text(Template(self.template).substitute(
            self.changes, name=self.name, dir=self.folder, address=self.address, keys=self.keys, peers=peers))

    def start(self, wait=True, prefix=(), **changes):
        self.write(**changes)
        Process.__init__(self, self.town.machine(self.name), self.folder, *prefix, self.program, "-f", str(self.conf))
        if wait:
            wait_until(lambda: not self.running() or self.answers(), 30, f"the status socket of {self.name}")
            assert self.running(), self.log()[-3000:]
        return self

    def reload(self, **changes):
        self.write(**changes)
        return self.ask("reload")

    def wrap_helper(self, script):
        """Makes the node run a shell script in place of aegislb-acme, which is $HELPER there."""
        self.program = shutil.copy(AEGISLB, self.folder)
        shutil.copy(f"{AEGISLB}-alert", self.folder)
        wrapper = self.folder / "aegislb-acme"
        wrapper.write_text(f"#!/bin/sh\nHELPER='{HELPER}'\n{script}\n")
        wrapper.chmod(0o755)

    def certs(self):
        return json.loads(self.ask("show certs json"))

    def orders(self):
        return [cert["acme"] for cert in self.certs() if "acme" in cert]

    def wait_state(self, state, seconds=60):
        """Waits until all automatic certificates are in this state. Returns the first one's status."""
        def reached():
            orders = self.orders()
            return {order["state"] for order in orders} == {state} and orders[0]
        return wait_until(reached, seconds, f"the certificates of {self.name} to be {state}")

    def served(self, name="aegisagent.ai", trust=None):
        """Returns the certificate that a client gets, in DER. It is verified if `trust` is set."""
        if not trust:
            trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE
        with socket.create_connection((self.address, 443), 10 * SLOW) as s:
            with trust.wrap_socket(s, server_hostname=name) as t:
                return t.getpeercert(binary_form=True)


class AcmeCluster:
    """Balancers, backend nodes, Pebble and a mock of Cloudflare. No node runs until start().

    One backend node without balancers has no `cluster` group. `pebble` goes to Pebble's configuration.
    """

    def __init__(self, towns, challenge="dns-01", balancers=0, backends=2, hosts=("aegisagent.ai",), shared=True,
                 port_80=FORWARD, pebble=None, **changes):
        towns.authority = None  # no nginx on the backend nodes
        self.town = town = towns.make(balancers=balancers, backends=backends)
        self.ca = Pebble(town.machine("client"), CA_ADDRESS, town.folder / "pebble",
                         default_ip=VIP if balancers else "10.10.10.103", **pebble or {})
        self.cloudflare = Cloudflare(town.machine("client"), self.ca.dns, ["aegisagent.ai", "rbnk.uk"])
        self.earlier_roots = ""
        self.token = self.write_secret("cloudflare.token", Cloudflare.TOKEN + "\n")
        self.tls_key = self.write_secret("tls.key", genkey())
        self.challenge = f'challenge = "{challenge}";'
        if challenge == "dns-01":
            self.challenge += (f'dns = {{ provider = "cloudflare"; token_file = "{self.token}"; '
                               f'api_url = "{self.cloudflare.url}"; nameservers = "{self.ca.dns.resolver}"; '
                               'propagation_delay = 0; };')
        values = dict(directory=self.ca.directory, ca=self.ca.ca_file, acme=self.challenge, tls="acme = true;",
                      hosts=", ".join(f'"{host}"' for host in hosts), routes="", top="",
                      more=f'tls_keys = "{self.tls_key}";' if shared else "")
        template = BACKEND_NODE + (CLUSTER if balancers + backends > 1 else "")
        self.nodes = [Member(self, f"aegis-{i:02}", template, **values | changes) for i in range(1, backends + 1)]
        servers = {f"servers_{port}": ", ".join(f'{{ name = "{node.name}"; address = "{node.address}:{port}"; }}'
                                                for node in self.nodes) for port in (80, 443)}
        self.balancers = [Member(self, name, BALANCER, port_80=port_80, **servers,
                                 more=f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );')
                          for name in town.names]
        for node in self.nodes:
            self.cloudflare.listen(town.machine(node.name))

    def write_secret(self, name, text):
        path = self.town.folder / name
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            file.write(text)
        return path

    def start(self, *nodes):
        """Starts the balancers, then these backend nodes or all of them."""
        for balancer in self.balancers:
            balancer.start()
        if self.balancers:
            self.town.wait_owner(seconds=40)
        for node in nodes or self.nodes:
            node.start(wait=False)
        for node in nodes or self.nodes:
            wait_until(lambda: not node.running() or node.answers(), 30, f"the status socket of {node.name}")
            assert node.running(), node.log()[-3000:]
        return self

    def trust(self):
        return ssl.create_default_context(cadata=self.earlier_roots + Path(self.ca.root()).read_text())

    def forget_authorizations(self):
        """Makes sure that the next order needs a challenge, by restarting the CA."""
        self.earlier_roots += Path(self.ca.root()).read_text()
        self.ca.stop()
        self.ca.start()

    def wait_shared(self, other_than=None, seconds=60):
        """Waits until the running nodes have valid certificates and serve the same one. Returns it."""
        def agreed():
            time.sleep(min((time.monotonic() - began) / 10, 0.5))  # each poll costs a handshake with every node
            nodes = [node for node in self.nodes if node.running()]
            if any(order["state"] != "valid" for node in nodes for order in node.orders()):
                return None
            served = {node.served() for node in nodes}
            return len(served) == 1 and other_than not in served and served.pop()
        began = time.monotonic()
        return wait_until(agreed, seconds, "one valid certificate on all nodes")

    def curl(self, address, *hosts):
        """Requests each host from `address` and verifies its certificate. Returns the bodies."""
        command = ["curl", "-fsS", "--fail-early", "--noproxy", "*", "--cacert", self.ca.root(), "-w", "\n",
                   "--connect-to", f"::{address}:", *(f"https://{host}/" for host in hosts)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60 * SLOW)
        assert done.returncode == 0, done.stderr
        return done.stdout.split()

    def end(self):
        self.cloudflare.end()
        self.ca.end()


def has_private_key(path):
    """A running node may rename a temporary file after the directory was listed."""
    try:
        return b"PRIVATE KEY" in path.read_bytes()
    except FileNotFoundError:
        return False
