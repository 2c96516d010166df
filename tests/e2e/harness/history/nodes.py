"""Nodes in a network of their own, the files that their configuration names, and their containers."""

import contextlib
import copy
import json
import os
import re
import shutil
import signal
import socket
import subprocess

from harness.actors import AEGISCTL, AEGISLB, Authority
from harness.history.edits import SERVER_IPS, text_of
from harness.history.keys import FRIENDS, SERVICE
from harness.history.servers import Mocks
from harness.lab import SLOW, Network, Process, inside, ip, wait_until
from harness.labs.cluster.shared_lab import USERS
from harness.peers.docker_mock import Docker, container
from harness.processes import is_running
from harness.wire import read_all

CONTAINER_HOSTS = [f"{name}.example.org" for name in ("w", "x", "y", "z", "moved")]


def write_files(folder, node):
    """Writes two variants of each kind of file. The visitor's certificate is one.pem, and two.crl revokes it."""
    folder.mkdir()
    result = node.run(AEGISCTL, "cluster", "init", "--dir", folder, "--address", node.address)
    assert result.returncode == 0, result.stdout
    authority = Authority(folder, 0)
    for serial, (name, hosts) in enumerate({
            "one": "DNS:a.example.org,DNS:b.example.org", "two": "DNS:*.example.org",
            "server": ",IP:".join(["DNS:one.test,DNS:two.test,DNS:app.test", "127.0.0.1", *SERVER_IPS])}.items(), 1):
        authority.openssl(f"req -x509 -nodes -days 90 -subj /CN={name} -keyout {name}.key -out {name}.pem -CA ca.pem "
                          f"-CAkey ca.key -set_serial {serial} -addext basicConstraints=CA:FALSE "
                          f"-addext subjectAltName={hosts} {Authority.KEY}")
    (folder / "crl.cnf").write_text("[ca]\ndefault_ca = crl\n[crl]\ndatabase = revoked\n")
    for number, name in enumerate(["one", "two"]):
        (folder / "revoked").write_text("R\t491231000000Z\t200101000000Z\t01\tunknown\t/CN=one\n" * number)
        authority.openssl(f"ca -gencrl -config crl.cnf -cert ca.pem -keyfile ca.key -md sha256 -crldays 90 "
                          f"-out {name}.crl")
        for suffix, text in {
                "ca": (folder / "ca.pem").read_text(), "users": USERS + USERS.replace("alice", "bob") * number,
                "token": f"123456:{name}\n", "secret": name * 16, "sh": "#!/bin/sh\n", "html": name,
                "dns": name * 16, "hmac": name * 16,  # the sandbox hides these from the serving process
                "url": f"{SERVICE}/{name}\n", "tls": (folder / "tls.key").read_text(),
                "json": '{"letsencrypt": {"Account": null, "Certificates": null}}'}.items():
            (folder / f"{name}.{suffix}").write_text(text)
            (folder / f"{name}.{suffix}").chmod(0o700 if suffix == "sh" else 0o600)
        (folder / f"{name}.www").mkdir()
        for page in "index", "spare":
            (folder / f"{name}.www/{page}.html").write_text(f"{name} {page}")
            os.utime(folder / f"{name}.www/{page}.html", (1e9, 1e9))  # both networks send the same ETag


def swap_files(folder):
    """Gives files new contents under their old names."""
    for suffix in "pem", "key", "users", "html", "crl", "secret":
        for old, new in ("one", "spare"), ("two", "one"), ("spare", "two"):
            shutil.copy(folder / f"{old}.{suffix}", folder / "partial")
            (folder / "partial").rename(folder / f"{new}.{suffix}")


class Engine(Docker):
    listed = None  # the containers at the time of the last list

    def document(self, path, query):
        if path == "/containers/json":
            self.listed = copy.deepcopy(self.containers)
        return super().document(path, query)


class Containers(contextlib.ExitStack):
    """Two engines for each node. The services x, y and z always keep a container, because the routers of a removed one
    stay for a minute. Container w is served only with exposed_by_default."""

    def __init__(self, folder, names, random):
        super().__init__()
        self.random, self.engines, self.count, self.relabeled = random, [], 0, set()
        self.sockets, self.stopped = set(), {}
        for name in names:
            (folder / name).mkdir(parents=True)
            for path in "one", "two":
                self.engines.append(engine := Engine(folder / name / path))
                self.callback(engine.end)
                self.create(engine, "w", {"traefik.http.services.w.loadbalancer.server.port": "8000"})
                for service in "xyz":
                    self.create(engine, service, self.labels(service))

    def labels(self, service):
        router, balancer = f"http.routers.{service}", f"http.services.{service}.loadbalancer"
        labels = {"enable": "true", f"{router}.rule": f"Host(`{service}.example.org`)",
                  f"{balancer}.server.port": "8000", f"{balancer}.healthcheck.path": "/health",
                  f"{balancer}.healthcheck.interval": "2s"}
        for more in self.random.sample([
                {f"{balancer}.server.port": "8001"}, {f"{balancer}.healthcheck.path": "/ready"},
                {f"{balancer}.sticky.cookie.name": "lb1"}, {f"{router}.middlewares": "m1@file"},
                {f"{router}.middlewares": service, f"http.middlewares.{service}.ipallowlist.sourcerange": FRIENDS},
                {f"{router}.tls.certresolver": "default"}, {f"{router}.entrypoints": "plain"},
                *{"x": [{f"{router}.rule": "Host(`moved.example.org`)"}],
                  "y": [{f"{router}.tls.options": "one@file"},
                        {f"{balancer}.server.scheme": "https", f"{balancer}.serverstransport": "one@file"}],
                  "z": []}[service]], 2):
            labels |= more
        return {f"traefik.{name}": value for name, value in labels.items()}

    def create(self, engine, name, labels, identifier=None):
        self.count += 1
        entry = container(name, labels) | {"Id": identifier or f"{self.count:04}" * 16}
        for number, network in enumerate(entry["NetworkSettings"]["Networks"].values()):
            network["IPAddress"] = f"127.3.{number}.{int(entry['Id'][:4]) % 250 + 1}"
        with engine.lock:
            engine.containers[name] = entry
        engine.event("container", "start", entry["Id"], name=name)

    def are_listed(self, path):
        """Tests whether the last list of the engine with this socket has its current containers."""
        return all(engine.listed == engine.containers for engine in self.engines if engine.path.samefile(path))

    def follow(self, tree):
        """A change of the socket removes the other engine's containers, so from then on none may be stopped."""
        self.sockets |= {tree.get("discovery", {}).get("docker", {}).get("socket")} - {None}
        if len(self.sockets) > 1:
            self.relabeled |= {(engine, service) for engine in self.engines for service in "xyz"}
            while self.stopped:
                (engine, service), entry = self.stopped.popitem()
                self.create(engine, service, entry["Labels"], entry["Id"])

    def change(self, await_nodes):
        """Makes a random change on each engine, and describes it."""
        service, actions = self.random.choice("xyz"), []
        for engine in self.engines:
            action = self.random.choice(["stop", "restart", "restart", "relabel", "scale"])
            if action == "stop" and (engine, service) in self.relabeled:
                action = "restart"  # while it is stopped, the routers of its removed predecessor count too
            actions.append(action)
            entry, replica = engine.containers[service], f"{service}2"
            if action in ("relabel", "scale") and replica in engine.containers:
                self.create(engine, service, entry["Labels"], entry["Id"])
                engine.go(replica)
            elif action == "scale":
                self.create(engine, replica, entry["Labels"])
            elif action == "relabel":
                self.relabeled.add((engine, service))
                engine.go(service)
                self.create(engine, service, self.labels(service))
            else:
                engine.crash(service)
            if action == "stop":
                self.stopped[engine, service] = entry
            elif action != "scale" or replica not in engine.containers:
                self.stopped.pop((engine, service), None)
            await_nodes(engine)
            if action == "restart":
                self.create(engine, service, entry["Labels"], entry["Id"])
        return f"container {service}: {', '.join(actions)}"


class Node:
    def __init__(self, world, name):
        self.world, self.name, self.folder, self.pids = world, name, world.folder / name, []
        self.machine, self.address = world.network.machines[name], f"10.10.10.{world.network.addresses[name]}"
        if not world.files.exists():
            write_files(world.files, self)
        self.mocks = world.enter_context(Mocks(name, self.machine, world.files))
        self.folder.mkdir(parents=True)
        (self.folder / "docker").symlink_to(world.folder.parent / "docker" / name)
        with inside(self.machine):
            ip("route add 10.20.0.0/14 via 10.10.10.50")

    def write(self, name, tree):
        admin_key = re.search(r"admin1-[\w-]+", (self.world.files / "cluster.conf").read_text())[0]
        text = text_of(tree).replace("@files", str(self.world.files)).replace("@admin", admin_key)
        (self.folder / name).write_text(re.sub(r'"@(docker/\w+)"', r'${HERE}"/\1"', text))
        return self.folder / name

    def configure(self, tree, name="aegislb.conf"):
        """Uses one worker, so that round robin has one sequence."""
        own = {"node": self.name, "workers": 1, "state_dir": "state",
               "status": tree.get("status", {}) | {"socket": "socket"}}
        if "cluster" in tree:
            own["cluster"] = tree["cluster"] | {"bind": f"{self.address}:7946"}
        return self.write(name, tree | own)

    def environment(self):
        return os.environ | {"HERE": str(self.folder), "ADDRESS": self.address,
                             "SSL_CERT_FILE": str(self.world.files / "ca.pem")}  # the system's CAs load slowly

    def run(self, *command):
        with inside(self.machine):
            return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  text=True, env=self.environment(), timeout=120 * SLOW)

    def control(self, *words):
        result = self.run(AEGISCTL, "-s", self.folder / "socket", *words)
        assert result.returncode == 0, f"{self.name}: {words[0]}: {result.stdout}"
        return result.stdout

    def loads(self, tree):
        result = self.run(AEGISLB, "-c", "-f", self.configure(tree, "candidate.conf"))
        assert result.returncode in (0, 78), result.stdout
        if result.returncode:
            print("not used:", *[line for line in result.stdout.splitlines() if "warning" not in line][:1])
        return result.returncode == 0

    def start(self):
        self.process = Process(self.machine, self.folder, AEGISLB, "-f", self.folder / "aegislb.conf",
                               env=self.environment())
        self.pids = [self.process.pid]

    def responds(self):
        assert self.process.running(), self.process.log()
        with contextlib.suppress(OSError):
            return self.ask("show version")

    def ask(self, command):
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60 * SLOW)
            s.connect(str(self.folder / "socket"))
            s.sendall(command.encode() + b"\n")
            return read_all(s).decode()

    def show(self, subject):
        return json.loads(self.ask(f"show {subject} json"))

    def has_applied(self, containers):
        """Tests whether no outdated list of containers can still take effect. A node reads one list at a time."""
        if not (path := self.show("discovery")["socket"]):
            return True
        report = containers.are_listed(path) and self.show("discovery")
        return report and report["state"] == "connected" and not report["pending"]

    def has_certificates(self):
        return all(row["acme"]["issued"] for row in self.show("certs") if "acme" in row)

    def stored_records(self):
        """Returns the complete lines of acme.jsonl."""
        text = (self.folder / "state/acme.jsonl").read_text()
        return [json.loads(line) for line in text.split("\n")[:-1]]

    def upgrade(self):
        self.pids.append(int(re.search(r"Process (\d+) has taken over", self.control("upgrade"))[1]))
        wait_until(lambda: not is_running(self.pids[0]), 120, "the old process to exit")
        del self.pids[0]

    def stop(self):
        """Stops gracefully, so that the node removes its addresses and the sanitizer looks for leaks."""
        pids, self.pids = self.pids, []
        try:
            for pid in filter(is_running, pids):
                os.kill(pid, signal.SIGTERM)
            wait_until(lambda: not any(map(is_running, pids)), 120, f"{self.name} to stop")
        finally:
            for pid in filter(is_running, pids):
                os.kill(pid, signal.SIGKILL)
        if pids:
            self.process.popen.wait()
            finding = re.search(r"(?s)(Sanitizer:|runtime error:|BUG at).*", self.process.log())
            assert not finding, finding[0][:4000]


class World(contextlib.ExitStack):
    """A client and its nodes. All worlds have the same addresses, so their nodes can run the same configuration."""

    def __init__(self, folder, names):
        super().__init__()
        self.folder, self.files, self.names, self.is_shared = folder, folder.parent / "files", names, False

    def __enter__(self):
        self.network = self.enter_context(Network({"client": 50} | dict(zip(self.names, (10, 11)))))
        ip("route add local 10.20.0.0/14 dev lo")
        self.nodes = [Node(self, name) for name in self.names]
        for node in self.nodes:
            self.callback(node.stop)
        return self

    def configure(self, tree):
        for node in self.nodes:
            node.configure({"shared": "web", "cluster": tree["cluster"]} if self.is_shared else tree)

    def start(self, tree, is_shared=False):
        self.is_shared = is_shared
        self.configure(tree)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            wait_until(node.responds, 60, f"{node.name} to start")
        if is_shared:
            self.apply(tree)

    def await_certificates(self, containers):
        """Waits until the certificates of earlier hosts are stored, because a fresh node would not order them. An order
        continues after its host has gone, and then only acme.jsonl shows it."""
        def unfinished_orders():
            records = [record for node in self.nodes for record in node.stored_records()]
            begun = {record["id"] for record in records if record.get("schedule", {}).get("running")}
            return begun - {record.get("certificate") for record in records}

        for node in self.nodes:
            wait_until(lambda: node.has_applied(containers), 40, f"{node.name} to apply its containers")
            wait_until(node.has_certificates, 40, f"the certificates of {node.name}")
            node.ask("ban 10.98.0.1 for 1s")  # the response waits for all earlier writes to state_dir
        wait_until(lambda: not unfinished_orders(), 40, "the last orders to be stored")

    def start_like(self, other, tree):
        """Starts with no state except the automatic certificates, which are meant to outlast their hosts."""
        for node, model in zip(self.nodes, other.nodes):
            shutil.rmtree(node.folder / "state", ignore_errors=True)
            (node.folder / "state").mkdir()
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(model.folder / "state/acme.jsonl", node.folder / "state")
        self.start(tree)

    def stop(self):
        for node in self.nodes:
            node.stop()

    def load(self, tree):
        self.configure(tree)
        for node in self.nodes:
            node.control("reload")
        if self.is_shared:
            self.apply(tree)

    def refuse(self, tree):
        """Tries a reload that fails late: the file is valid, but a mock has the port of its last listener."""
        listener = {"name": "taken", "mode": "http", "bind": ["*:8004"], "routes": []}
        self.configure(tree | {"listeners": [*tree["listeners"], listener]})
        for node in self.nodes:
            assert "in use" in (reply := node.ask("reload")), reply

    def apply(self, tree):
        """Uses --force and --yes, because a random edit may well break a host or restore a user."""
        def rows():
            return [row for node in self.nodes for entry in node.show("shared")["shared"] for row in entry["nodes"]]
        wait_until(lambda: sum(row["alive"] for row in rows()) == 4, 60, "the pair to form")
        file = self.nodes[0].write("web.conf", {key: value for key, value in tree.items() if key != "cluster"})
        self.nodes[0].control("apply", "--force", "--yes", "--key", self.files / "admin.key", "web", file)
        wait_until(lambda: {row["state"] for row in rows()} == {"current"}, 60, "both nodes to run the revision")
