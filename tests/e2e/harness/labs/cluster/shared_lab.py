"""Clusters with a shared configuration, set up as an operator would: `init`, `join`, a one-line file and a start.

The machines are those of installed_lab, so the daemons use the default paths and drop to the user aegislb."""

import base64
import contextlib
import http.client
import json
import re
import shutil
import socket
import socketserver
import ssl
import subprocess
import threading
import time
from pathlib import Path

from harness import release
from harness.faults.rig import write_certificate
from harness.lab import DIE_WITH_PARENT, SLOW, inside, wait_until
from harness.labs.installed_lab import installed_machines, join_tokens
from harness.peers.threaded_server import ThreadedServer
from harness.weather import Weather
from harness.wire import read_all

VIP, PORT, CLOSED_PORT = "10.10.10.100", 8080, 8099
PASSWORD = "secret"
USERS = "alice:$5$lab$wXIpw/O7Hg5SGTm4u/NdRKsLGt7l6A6xX1eCOj/3Xw7\n"
TLS = 'tls = { certificates = ["/etc/aegislb/certs"]; };'
FRONT = """
listeners = ( { name = "https"; mode = "passthrough"; bind = ["*:443"]; default_backend = "nodes"; } );
backends  = ( { name = "nodes"; members = "https"; proxy_protocol = "v2";
                health = { interval = "500ms"; timeout = "20s"; }; } );
"""
# $1 is `start` or `stop`. The second waits for all threads, including those of a hot upgrade.
SERVICE = """#!/bin/sh -e
if [ "$1" = start ]; then
    nice -n -5 aegislb -f /etc/aegislb.conf </dev/null >>"$SITE/$(uname -n)/output.log" 2>&1 &
else
    for pid in $(pidof aegislb); do
        kill -s "$2" "$pid" || :
        while grep -qs 'State:.[^Z]' "/proc/$pid/task"/*/status; do sleep 0.05; done
    done
fi
"""


def site(name, keys="", port=PORT):
    return f'{{ host = "{name}.example.org"; servers = ["127.0.0.1:{port}"]; {keys} }}'


def web(*sites, mark="base", https="", listeners=""):
    """Returns a shared file with these sites and `www`. mark.example.org responds with `mark`."""
    entries = [f'{{ host = "mark.example.org"; respond = {{ body = "{mark}"; }}; }}', *sites]
    entries += [site("www")] * (not any(entry.startswith('{ host = "www.') for entry in sites))
    return ("sites = (\n" + ",\n".join(entries) + "\n);\n"
            f'listeners = ( {{ name = "https"; {TLS} {https} }} {listeners and ", " + listeners} );\n')


class NamingHandler(socketserver.StreamRequestHandler):
    """Responds with the machine's name. /echo switches to a protocol that returns each line."""

    def handle(self):
        request = self.rfile.readline()
        while self.rfile.readline().strip():
            pass
        if b" /echo " in request:
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
            for line in self.rfile:
                self.wfile.write(line)
        elif request:
            body = self.server.name.encode()
            self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(body) + body)


class Node:
    def __init__(self, cluster, name):
        self.cluster, self.name, self.machines = cluster, name, cluster.machines
        self.address, self.machine = self.machines.address(name), self.machines.network.machines[name]
        self.machines.boot(name)
        self.root = Path(f"/proc/{(self.machines.folder / f'{self.address}.pid').read_text().strip()}/root")
        self.is_up, self.shared = False, None

    def __repr__(self):
        return self.name

    def run(self, script, stdin=""):
        return self.machines.run(self.name, script, stdin)

    def output(self, script, stdin=""):
        return self.machines.output(self.name, script, stdin)

    def path(self, name):
        return self.root / name.lstrip("/")

    def log(self):
        return self.machines.nodes[self.name].log()

    def listen(self, port=PORT, address="127.0.0.1"):
        return ThreadedServer((address, port), NamingHandler, machine=self.machine, name=self.name)

    def configure(self, shared, more=""):
        """The slow profile lets a node stall for seconds without a failover."""
        self.shared = shared
        self.path("/etc/aegislb.conf").write_text(f'shared = "{shared}";\n{more}')
        conf = self.path("/etc/aegislb/cluster.conf")
        if "profile" not in conf.read_text():
            conf.write_text(conf.read_text().replace("cluster = {", 'cluster = {\n    profile = "slow";'))

    def install_certificate(self):
        self.output("install -m 600 -o aegislb /dev/stdin /etc/aegislb/certs/site.pem", self.cluster.certificate)

    def start(self):
        self.output("service start")
        wait_until(self.responds, 60, f"the status socket of {self}")
        self.is_up = True

    def stop(self, signal="TERM"):
        self.is_up = False
        self.output(f"service stop {signal}")

    def ask(self, command):
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60 * SLOW)
            s.connect(str(self.path("/run/aegislb/aegislb.sock")))
            s.sendall(command.encode() + b"\n")
            return read_all(s).decode()

    def responds(self):
        with contextlib.suppress(OSError):
            return self.ask("show version")

    def show(self, subject):
        return json.loads(self.ask(f"show {subject} json"))

    def view(self, name=None):
        """Returns the entry of `show shared`, or None."""
        return next((entry for entry in self.show("shared")["shared"] if entry["name"] == (name or self.shared)), None)

    def own(self):
        """Returns the node's own row of `show shared`."""
        return next(row for row in self.view()["nodes"] if row["name"] == self.name)

    def problems(self):
        return {problem["kind"]: problem["text"] for problem in self.show("problems")["problems"]}

    def live_members(self):
        return {member["name"] for member in self.show("cluster")["members"] if member["state"] == "alive"}

    def holds_vip(self):
        with inside(self.machine):
            return f" {VIP}/" in subprocess.check_output(["ip", "-oneline", "address"], text=True)

    def get(self, name, **options):
        return self.cluster.get(name, address=self.address, **options)

    def mark(self):
        """Returns the mark of the revision that the node serves, or None."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.get("mark")[1]

    def write_files(self, text, files):
        self.path("/run/site").mkdir(exist_ok=True)
        for name, content in {"site.conf": text, **(files or {})}.items():
            self.path(f"/run/site/{name}").write_text(content)

    def apply(self, text, options="", name="web", files=None):
        """Returns the exit status and the output. The command does not run in the file's directory."""
        self.write_files(text, files)
        result = self.run(f"aegisctl apply {options} {name} /run/site/site.conf")
        return result.returncode, result.stdout

    def begin_apply(self, text, name="web"):
        self.write_files(text, None)
        return Apply(self, name)


class Apply:
    """An `aegisctl apply` that runs while the test goes on."""

    def __init__(self, node, name):
        self.node, self.output, machines = node, "", node.machines
        script = f"echo $$ >/run/apply.pid; exec aegisctl apply {name} /run/site/site.conf"
        self.popen = subprocess.Popen([*DIE_WITH_PARENT, "ssh", f"root@{node.address}", script], env=machines.env,
                                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      text=True)

    def await_line(self, pattern):
        for line in self.popen.stdout:
            self.output += line
            if re.search(pattern, line):
                return
        raise AssertionError(f"apply ended without /{pattern}/:\n{self.output}")

    def kill(self):
        self.node.run("kill -s KILL $(cat /run/apply.pid)")

    def result(self):
        self.output += self.popen.stdout.read()
        print(f"{self.node}$ aegisctl apply\n{self.output}")
        return self.popen.wait(), self.output


class Cluster(contextlib.ExitStack):
    """Machines are called lb-01, app-01 and so on. `add` boots one."""

    def __init__(self, folder, balancers, backends=0):
        super().__init__()
        self.folder, self.nodes, self.tokens = folder, [], None
        self.addresses = {f"lb-{i:02}": 9 + i for i in range(1, balancers + 1)}
        self.addresses |= {f"app-{i:02}": 102 + i for i in range(1, backends + 1)}

    def __enter__(self):
        self.machines = self.enter_context(installed_machines(self.folder, self.addresses))
        self.weather = Weather(self.machines.network)
        (self.folder / "bin/service").write_text(SERVICE)
        (self.folder / "bin/service").chmod(0o755)
        self.context = ssl.create_default_context(cadata=write_certificate(self.folder / "site.pem"))
        self.certificate = (self.folder / "site.pem").read_text()
        self.callback(self.check_logs)
        return self

    def check_logs(self):
        for node in self.nodes:
            finding = re.search(r".*(Sanitizer:|runtime error:|BUG at).*", node.log())
            assert not finding, f"{node}: {finding[0]}"

    def add(self, name, role="both", shared="web", more="", start=True):
        """The first node runs `init`, and the others `join`."""
        self.nodes.append(node := Node(self, name))
        if self.tokens:
            node.output(f"aegisctl cluster join {self.tokens[role]}")
        else:
            self.tokens = join_tokens(node.output(f"aegisctl cluster init --role {role} --vip {VIP}/24"))
        node.configure(shared, more)
        if role != "balancer":
            node.install_certificate()
            node.application = self.enter_context(node.listen())
        if start:
            node.start()
        return node

    def start(self, count):
        """Starts that many nodes of the role `both`, which serve web()."""
        for number in range(1, count + 1):
            self.add(f"lb-{number:02}")
        self.await_members()
        self.must_apply(web())
        self.owner()
        return self.nodes[:]

    def copy_admin_key(self, node):
        shutil.copy(self.nodes[0].path("/etc/aegislb/admin.key"), node.path("/etc/aegislb/admin.key"))

    def running(self, shared=None):
        return [node for node in self.nodes if node.is_up and shared in (None, node.shared)]

    def await_members(self, nodes=None):
        """Waits until these nodes see just each other, and know who uses each name."""
        nodes = nodes or self.running()

        def users_seen_by(node):
            return {(entry["name"], row["name"]) for entry in node.show("shared")["shared"] for row in entry["nodes"]
                    if row["alive"]}
        for node in nodes:
            wait_until(lambda: node.live_members() == {n.name for n in nodes} and users_seen_by(node) == {
                (n.shared, n.name) for n in nodes if n.shared}, 60, f"{node} to see {nodes}")

    def owner(self):
        owners = wait_until(lambda: len(found := [n for n in self.running() if n.holds_vip()]) == 1 and found, 60,
                            "one owner of the VIP")
        return owners[0]

    def move_vip(self, node):
        wait_until(lambda: node.ask(f"move vip {VIP} to {node}") and self.owner() is node, 60, f"the VIP on {node}")

    def must_apply(self, text, *arguments, **options):
        status, output = self.nodes[0].apply(text, *arguments, **options)
        assert status == 0, output
        return output

    def settle(self, shared="web"):
        """Waits until all running nodes with that name know that they all run one revision. Returns its number."""
        nodes = self.running(shared)

        def find_revision():
            rows = [row for node in nodes for row in node.view()["nodes"] if row["name"] in map(str, nodes)]
            states = {(row["alive"], row["state"], row["id"]) for row in rows}
            return len(rows) == len(nodes) ** 2 and states == {(True, "current", rows[0]["id"])} and rows[0]["number"]
        return wait_until(find_revision, 60, f"one revision on {nodes}")

    def mark(self):
        """Waits for one revision, and returns the mark that all nodes serve."""
        self.settle()
        marks = {node: node.mark() for node in self.running("web")}
        assert len(set(marks.values())) == 1, marks
        return marks.popitem()[1]

    def connect(self, name, address=VIP):
        with inside(self.machines.network.machines["client"]):
            s = socket.create_connection((address, 443), 30 * SLOW)
        return self.context.wrap_socket(s, server_hostname=f"{name}.example.org")

    def get(self, name, path="/", address=VIP, user=None):
        """Returns the status and the body of a request on a new connection."""
        headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()} if user else {}
        with contextlib.closing(http.client.HTTPConnection(f"{name}.example.org")) as connection:
            connection.sock = self.connect(name, address)
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    @contextlib.contextmanager
    def tunnels(self, *addresses):
        """Upgraded connections to `www` stay open through the block."""
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(self.connect("www", address)) for address in addresses]
            files = [stack.enter_context(s.makefile("rwb")) for s in sockets]
            for file in files:
                file.write(b"GET /echo HTTP/1.1\r\nHost: www.example.org\r\n"
                           b"Connection: upgrade\r\nUpgrade: echo\r\n\r\n")
                file.flush()
                assert b" 101 " in file.readline()
                while file.readline().strip():
                    pass
            yield
            for file in files:
                file.write(b"still open\n")
                file.flush()
                assert file.readline() == b"still open\n"

    @contextlib.contextmanager
    def traffic(self, *addresses, name="www"):
        """No request for that host fails during the block, and no connection ends. The default address is the VIP."""
        results, done, addresses = [], threading.Event(), addresses or [VIP]

        def send():
            while not done.is_set():
                try:
                    results.append(self.get(name, address=addresses[len(results) % len(addresses)])[0])
                except (OSError, http.client.HTTPException) as error:
                    results.append(repr(error))
                time.sleep(0.05)
        thread = threading.Thread(target=send)
        with self.tunnels(*addresses):
            thread.start()
            try:
                yield
                sent = len(results)
                wait_until(lambda: len(results) > sent + len(addresses), 60, "further requests")
            finally:
                done.set()
                thread.join()
        assert set(results) == {200}, [(i, result) for i, result in enumerate(results) if result != 200]


class MixedCluster(Cluster):
    """Each machine has its own programs, in a folder with its name."""

    def __enter__(self):
        super().__enter__()
        for name in ("aegislb", "aegisctl"):
            (self.folder / "bin" / name).write_text(f'#!/bin/sh\nexec "/run/bin/$(uname -n)/{name}" "$@"\n')
        return self

    def install(self, name, tree):
        folder = self.folder / "bin" / name
        folder.mkdir(exist_ok=True)
        release.install(tree, folder)
        shutil.copy(tree / "aegisctl", folder)
        for path in (folder, *folder.iterdir()):
            path.chmod(0o755)
