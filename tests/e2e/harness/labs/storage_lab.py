"""A pair of nodes that use every kind of file, and keep all of them on storage that can stall."""

import base64
import contextlib
import http.client
import shutil
import socket
import subprocess
from pathlib import Path
from string import Template

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.peers.threaded_server import CallbackHandler, ThreadedServer, tls_context
from harness.storage import Storage
from harness.town import GATEWAY, VIP, Node

HOST, SERVER = "aegisagent.ai", "10.10.10.50"
CONF = Template("""
node = "$name"; workers = 1; state_dir = "$disk/state";
log = { target = "$disk/events.log"; access = "$disk/access.log"; };
limits = { graceful_stop = "1s"; };
status = { socket = "$socket"; http = { bind = ["127.0.0.1:8081"]; }; };
dns = { nameservers = ["127.0.0.1:5353"]; max_ttl = "1s"; };
listeners = ( {
    name = "web"; mode = "http"; bind = ["*:443"]; tls = { certificates = ["$disk/site.pem"]; };
    routes = ( { host = "aegisagent.ai"; backend = "app"; auth = { users = "$disk/users"; }; } );
} );
backends = (
    { name = "app"; tls = { verify = true; }; servers = ( { name = "a"; address = "aegisagent.ai:9443"; } );
      health = { type = "command"; command = "$disk/pass"; interval = "500ms"; timeout = "$patience"; fall = 1; }; },
    { name = "spare"; servers = ( { name = "a"; address = "10.10.10.50:9443"; } );
      health = { type = "tls"; host = "aegisagent.ai"; ca = "$disk/ca.pem"; }; }
);
alerts = { targets = ( { type = "webhook"; url = "http://10.10.10.50:9080/"; } ); };
cluster = {
    name = "aegis"; bind = "$address:7946"; peers = ["10.10.10.10", "10.10.10.11"]; keys = "$disk/cluster.key";
    gateway = "$gateway"; vips = ( { address = "$vip/24"; interface = "eth0"; } );
    track = ( { command = "$disk/pass"; timeout = "$patience"; } ); notify = "$disk/pass";
};
$more
""")


class StorageNode(Node):
    """The program, /etc/hosts and the system's CA folder are on `disk` too. Only the status socket is not."""

    def __init__(self, town, name):
        super().__init__(town, name, town.network.addresses[name])
        self.disk = self.folder / "disk"
        (self.disk / "cas").mkdir(parents=True)
        self.conf, self.keys = self.disk / "aegislb.conf", self.disk / "cluster.key"
        self.program = release.install(Path(shutil.which(AEGISLB)).parent, self.disk)
        certificates = town.authority.folder
        (self.disk / "site.pem").write_bytes(b"".join((certificates / f"aegis-01.{kind}").read_bytes()
                                                      for kind in ("pem", "key")))
        shutil.copy(town.authority.pem, self.disk / "ca.pem")
        shutil.copy(town.authority.pem, self.disk / "cas")
        subprocess.run(["openssl", "rehash", self.disk / "cas"], check=True)
        (self.disk / "hosts").write_text(f"{SERVER} {HOST}\n")
        (self.disk / "pass").write_text("#!/bin/sh\n")
        (self.disk / "pass").chmod(0o755)
        self.set_password("secret")
        self.storage = None

    def set_password(self, password):
        hashed = subprocess.run(["openssl", "passwd", "-6", password], check=True, capture_output=True, text=True)
        (self.disk / "users").write_text(f"alice:{hashed.stdout}")

    def write(self, more=""):
        self.write_keys(self.town.keys)
        self.conf.write_text(CONF.substitute(vars(self), gateway=GATEWAY, vip=VIP, more=more, patience=f"{SLOW:.0f}s"))

    def start_on_storage(self):
        self.storage = Storage(self.town.machine(self.name), self.folder / "storage", self.disk)
        self.town.others.append(self.storage.server)
        subprocess.run([*self.storage.enter, "mount", "--bind", self.disk / "hosts", "/etc/hosts"], check=True)
        environment = ["env", f"SSL_CERT_DIR={self.disk}/cas", "SSL_CERT_FILE=/dev/null"]
        release.start(self, self.program, prefix=[*self.storage.enter, *environment])

    def log(self):
        events = self.disk / "events.log"
        return super().log() + (events.read_text() if events.exists() else "")

    def access_lines(self):
        return (self.disk / "access.log").read_text().splitlines()


class StorageLab(contextlib.ExitStack):
    def __init__(self, town):
        super().__init__()
        self.town, self.sent = town, 0
        certificates = town.authority.folder
        tls = tls_context(certificates / "aegis-01.pem", certificates / "aegis-01.key")
        for port, context in ((9443, tls), (9080, None)):
            self.enter_context(ThreadedServer((SERVER, port), CallbackHandler, context,
                                              response_to=lambda *_: (200, {}, b"fine")))
        town.nodes = {name: StorageNode(town, name) for name in town.names}
        for node in town.nodes.values():
            node.start_on_storage()
        town.wait_together()
        wait_until(lambda: all(node.cluster()["quorum"]["in_sync"] for node in town.running()), what="quorum")
        self.owner = town.wait_owner()
        self.standby, = town.others_than(self.owner)

    @contextlib.contextmanager
    def stalled(self):
        with self.owner.storage.stalled(), self.standby.storage.stalled():
            yield

    def connect(self):
        connection = http.client.HTTPConnection(HOST)
        connection.sock = self.town.authority.trust.wrap_socket(socket.create_connection((VIP, 443), 5 * SLOW),
                                                                server_hostname=HOST)
        self.callback(connection.close)
        return connection

    def get(self, connection=None, password="secret"):
        """Returns the status of a request, by default on a new connection."""
        with contextlib.nullcontext(connection) if connection else contextlib.closing(self.connect()) as client:
            credentials = base64.b64encode(f"alice:{password}".encode()).decode()
            client.request("GET", "/counted", headers={"Authorization": f"Basic {credentials}"})
            response = client.getresponse()
            response.read()
        self.sent += 1
        return response.status
