"""The machines and processes of one measurement of half_broken.py or half_broken_pair.py."""

import collections
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import half_broken_client as client
import half_broken_configs as configs
from harness import lab
from harness.wire import read_all
from process import Failure

HERE = Path(__file__).resolve().parent
START_S = 60


class Site(contextlib.ExitStack):
    """Call one start_*() method, then load(). The calling thread is on the client's machine meanwhile."""

    def __init__(self, folder: Path, program: str, fault: str) -> None:
        """The parent of `folder` has the cluster's keys and the certificate."""
        super().__init__()
        self.folder, self.program, self.fault = folder, program, fault
        self.address = (configs.BALANCER, 80)
        self.servers: list[lab.Process] = []  # the first one gets the fault
        self.processes: list[lab.Process] = []

    def connect(self, *names: str) -> None:
        """The first machine gets the balancer's address. The client's machine is the gateway of all."""
        addresses = {"client": 1} | {name: number for number, name in enumerate(names, 10)}
        self.machines = self.enter_context(lab.Network(addresses)).machines
        lab.ip(f"route add local {client.SOURCES} dev lo")
        for name in names:
            with lab.inside(self.machines[name]):
                lab.ip("route add default via 10.10.10.1")

    def spawn(self, machine: str, name: str, *command: object) -> lab.Process:
        folder = self.folder / name
        process = lab.Process(self.machines[machine], folder, *map(str, command), cwd=folder,
                              env={"PATH": os.environ["PATH"], "HOME": str(folder)})
        self.callback(process.kill)
        self.processes.append(process)
        return process

    def check_processes(self) -> None:
        for process in self.processes:
            if process.popen.poll():
                raise Failure(f"{process.folder.name} exited with {process.popen.returncode}:\n{process.log()[-2000:]}")

    def wait(self, condition, what: str):
        return lab.wait_until(lambda: self.check_processes() or condition(), START_S, what)

    def start_servers(self, places: list[tuple[str, int]]) -> None:
        self.servers = [self.spawn(machine, f"server-{machine}-{port}", sys.executable, "-BS",
                                   HERE / "half_broken_server.py", port, self.fault) for machine, port in places]
        self.wait(lambda: all("ready" in server.log() for server in self.servers), "the servers")

    def start_proxy(self, name: str, product: str, text: str) -> None:
        folder, file = self.folder / name, self.folder / f"{name}.conf"
        if product == "aegislb":
            text += f'\nnode = "{name}"; state_dir = "{folder}/state"; status = {{ socket = "{folder}/socket"; }};'
        file.write_text(text + "\n")
        options = {"nginx": ["-e", "stderr", "-p", folder, "-c"],
                   "caddy": ["run", "--adapter", "caddyfile", "--config"]}.get(product, ["-f"])
        self.spawn(name, name, self.program, *options, file)

    def ask(self, name: str, command: str) -> str:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as s:
            s.settimeout(START_S)
            s.connect(str(self.folder / name / "socket"))
            s.sendall(command.encode() + b"\n")
            return read_all(s).decode()
        return ""

    def is_listening(self) -> bool:
        with socket.socket() as s:
            s.settimeout(1)
            return s.connect_ex(self.address) == 0

    def start_single(self, product: str, text: str, servers: int = len(configs.PORTS)) -> None:
        self.connect("proxy")
        self.start_servers([("proxy", port) for port in configs.PORTS[:servers]])
        self.start_proxy("proxy", product, text)
        self.wait(self.is_listening, product)

    def start_cluster(self, texts: dict[str, str]) -> None:
        self.connect(*texts)
        self.start_servers([(name, configs.PORTS[0]) for name in ("node-1", "node-2")])
        for name, text in texts.items():
            self.start_proxy(name, "aegislb", text)
        self.wait(lambda: all(self.ask(name, "show services").count("(https): serving") == 2 for name in texts),
                  "the announcements")

    def start_tiers(self, balance: str) -> None:
        files, self.address = self.folder.parent, (configs.BALANCER, 443)
        node = configs.backend_node(files)
        self.start_cluster({"balancer": configs.passthrough_balancer(files, balance), "node-1": node, "node-2": node})
        self.wait(lambda: [server["state"].lower() for server in json.loads(self.ask("balancer", "show health json"))]
                  == ["up"] * 2, "both nodes to be up")

    def start_pair(self, node: str) -> None:
        self.address = (configs.VIP, 443)
        self.start_cluster({"node-1": node, "node-2": node})
        self.wait(self.is_listening, "the VIP")
        owner = self.wait(lambda: json.loads(self.ask("node-1", "show cluster json"))["vips"][0]["owner"], "its owner")
        if owner == "node-2":
            self.servers.reverse()

    def load(self, name: str, seed: int) -> list[client.Request]:
        victims = self.servers if self.fault == "page" else self.servers[:1]
        number = signal.SIGSTOP if self.fault == "hang" else signal.SIGUSR1
        process = self.spawn("client", "client", sys.executable, "-BS", HERE / "half_broken_client.py", name,
                             *self.address, seed, int(number), *(server.pid for server in victims))
        load = client.LOADS[name]
        process.exit_status(START_S + load.warm_up_s + load.fault_s + load.patience_s)
        self.check_processes()
        return [client.Request(**json.loads(line)) for line in process.log().splitlines()]

    def repeated_posts(self) -> int:
        """Ends the servers, and returns the number of POSTs that they received more than once."""
        for server in self.servers:
            server.send(signal.SIGCONT)
            server.send(signal.SIGTERM)
        self.wait(lambda: not any(server.running() for server in self.servers), "the servers to exit")
        lines = collections.Counter(line for server in self.servers for line in server.log().splitlines())
        return sum(count > 1 for line, count in lines.items() if line.startswith("POST "))


def keep_logs(folder: Path, logs: Path | None) -> None:
    if logs:
        shutil.copytree(folder, logs / folder.name, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("socket", "state"))


def prepare(files: Path, aegislb: str) -> None:
    for key in (files / "cluster.key", files / "tls.key"):
        key.touch(0o600)
        key.write_bytes(subprocess.check_output([aegislb, "--genkey"]))
    subprocess.run(f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={client.HOST} "
                   f"-addext subjectAltName=DNS:{client.HOST} -keyout site.pem -out site.pem".split(),
                   cwd=files, check=True, capture_output=True)
