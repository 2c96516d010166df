"""Takes a node through random changes of its containers, under a stranger's requests. Docker is a mock.

All containers have the same port, get the lowest free address as in Docker, and respond with their name.
"""

import concurrent.futures
import contextlib
import http.client
import http.server
import os
import random
import threading
import time

import pytest

from harness.lab import wait_until
from harness.labs.discovery_lab import DiscoveringTls, login, router
from harness.labs.endpoints import loopback_namespace
from harness.peers.docker_mock import Docker, container
from harness.peers.threaded_server import ThreadedServer

SEEDS = int(os.environ.get("AEGISLB_SEEDS", 1))
PORT = 8080
VPN = {"http.routers.vnc.middlewares": "vpn", "http.middlewares.vpn.ipallowlist.sourcerange": "100.64.0.0/10"}
# The host, the path, the guard, and what a stranger gets while the container runs.
SERVICES = {"shop": ("shop.test", "/", {}, "shop"), "blog": ("blog.test", "/", {}, "blog"),
            "admin": ("shop.test", "/admin", login("admin"), 401), "wiki": ("wiki.test", "/", login("wiki"), 401),
            "vnc": ("blog.test", "/vnc", VPN, 403)}


class Identity(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if name := self.server.owner:
            self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(name)}\r\n\r\n{name}".encode())


class Machine:
    def __init__(self, folder, seed):
        self.random = random.Random(seed)
        self.node, self.engine = DiscoveringTls(folder), Docker(folder / "docker.sock")
        self.addresses = {ip: ThreadedServer((ip, PORT), Identity, owner=None)
                          for ip in (f"127.0.1.{i}" for i in range(1, 7))}
        self.node.pages += self.addresses.values()

    # --- the engine ---

    def create(self, name):
        host, path, guard, _ = SERVICES[name]
        labels = router(name, f"Host(`{host}`) && PathPrefix(`{path}`)", tls="true") | guard | {
            "enable": "true", f"http.services.{name}.loadbalancer.server.port": str(PORT)}
        with self.engine.lock:
            self.engine.containers[name] = container(name, {f"traefik.{k}": v for k, v in labels.items()}) | {
                "Id": self.random.randbytes(8).hex(), "State": "created", "NetworkSettings": {"Networks": {}}}

    def address_of(self, name):
        return next((ip for ip, server in self.addresses.items() if server.owner == name), None)

    def running(self):
        return [name for name in SERVICES if self.address_of(name)]

    def attach(self, name, ip):
        self.addresses[ip].owner = name
        self.engine.containers[name]["NetworkSettings"] = {"Networks": {"net": {"IPAddress": ip}}}

    def detach(self, name):
        self.addresses[self.address_of(name)].owner = None
        self.engine.containers[name]["NetworkSettings"] = {"Networks": {}}

    def await_release(self, ip):
        """Stands for the time that an engine needs to start the next container."""
        wait_until(lambda: ip not in self.node.show(), what=f"the node to drop {ip}")

    def power_off(self):
        """Returns the containers that ran, in the order of their next start."""
        names = self.running()
        self.engine.end()
        for name in names:
            self.detach(name)
        return self.random.sample(names, len(names))

    # --- actions on one container ---

    def start(self, name):
        if not self.address_of(name):
            self.attach(name, self.address_of(None))
            self.engine.containers[name] |= {"State": "running", "Status": "Up 1 second"}
            self.engine.event("container", "start", self.engine.containers[name]["Id"])

    def stop(self, name):
        if ip := self.address_of(name):
            self.engine.crash(name)
            self.detach(name)
            self.await_release(ip)

    def recreate(self, name):
        self.stop(name)
        self.engine.go(name)
        time.sleep(self.random.choice([0, 2.5]))  # the node may see the gap
        self.create(name)
        self.start(name)

    def readdress(self, name):
        if ip := self.address_of(name):
            free, identifier = self.address_of(None), self.engine.containers[name]["Id"]
            self.detach(name)
            self.engine.event("network", "disconnect", "n", container=identifier, name="net")
            self.await_release(ip)
            self.attach(name, free)
            self.engine.event("network", "connect", "n", container=identifier, name="net")

    # --- actions on the machine ---

    def restart_engine(self):
        """Docker accepts connections first, then starts its containers, and then responds."""
        names = self.power_off()
        with self.engine.lock:
            self.engine.begin()
            self.await_release("127.0.1.")
            for name in names:
                self.attach(name, self.address_of(None))

    def reboot(self):
        self.node.stop()
        for name in self.power_off():
            self.start(name)
        self.node.begin()
        self.visit_all()
        self.random.choice([self.reload, self.upgrade, self.restart_node])()
        self.visit_all()
        self.engine.begin()

    def restart_node(self):
        self.node.stop()
        self.node.begin()

    def reload(self):
        assert self.node.ctl("reload").returncode == 0

    def upgrade(self):
        wait_until(lambda: self.node.ctl("upgrade").returncode == 0, what="an upgrade between reloads")

    # --- the stranger ---

    def visit_all(self):
        results = {name: self.node.get(host, path) for name, (host, path, *_) in SERVICES.items()}
        for name, result in results.items():
            assert len(set(self.node.certificates[SERVICES[name][0]])) == 1, f"{name} got another certificate"
            assert result in (SERVICES[name][3], 502, 503), f"the stranger asked for {name}, and got {result}"
        return results

    def visit_until(self, done):
        while not done.wait(0.03):
            with contextlib.suppress(OSError, http.client.HTTPException):  # the node restarts
                self.visit_all()

    def settle(self):
        expected = {name: result if guard or self.address_of(name) else 503
                    for name, (*_, guard, result) in SERVICES.items()}

        def is_current():
            shown = self.node.show()
            return (self.visit_all() == expected and "watching for changes" in shown and "has stopped" not in shown
                    and all(f"{name} {self.address_of(name)}:" in shown for name in self.running()))
        wait_until(is_current, 30, f"the containers {self.running()}")

    def run(self):
        single = [self.start, self.stop, self.recreate, self.readdress]
        actions = 3 * single + [self.restart_engine, self.reboot] * 2 + [self.restart_node, self.reload, self.upgrade]
        for action in self.random.sample(actions, len(actions)):
            stopped = [name for name in SERVICES if action == self.start and not self.address_of(name)]
            arguments = [self.random.choice(stopped or list(SERVICES))] * (action in single)
            print(action.__name__, *arguments)
            action(*arguments)
            if action not in single or self.random.random() < 0.5:
                self.settle()
        self.settle()


@pytest.mark.parametrize("seed", [*range(SEEDS), pytest.param(SEEDS, marks=pytest.mark.long)])
def test_no_response_comes_from_another_service(tmp_path, seed):
    with contextlib.ExitStack() as stack:
        stack.enter_context(loopback_namespace())
        machine, done = Machine(tmp_path, seed), threading.Event()
        for name in SERVICES:
            machine.create(name)
            machine.start(name)
        machine.node.begin()
        stack.callback(machine.node.end)
        stack.callback(lambda: print(machine.node.said()))
        for host, *_ in SERVICES.values():
            machine.node.await_certificate(host)
        stranger = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(machine.visit_until, done)
        stack.callback(done.set)
        machine.run()
        done.set()
        stranger.result()
        assert machine.node.said().count("certificate issued") == 1 + len(machine.node.certificates)
