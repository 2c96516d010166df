"""A node on loopback whose configuration file a test rewrites."""

import os
import socket
import subprocess
import threading

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import await_log_threads, free_port, wait_until, workers
from harness.wire import client_hello

NAME = "aegisagent.ai"


class Server:
    """Answers the first bytes by one, then gives back what comes."""

    def __init__(self):
        self.socket = socket.create_server(("127.0.0.1", 0), backlog=512)
        self.port = self.socket.getsockname()[1]
        self.accepted = 0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                s, _ = self.socket.accept()
            except OSError:
                return
            self.accepted += 1
            threading.Thread(target=self.serve, args=(s,), daemon=True).start()

    @staticmethod
    def serve(s):
        with s:
            try:
                if s.recv(4096):
                    s.sendall(b"!")
                while data := s.recv(65536):
                    s.sendall(data)
            except OSError:
                pass

    def end(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


class Node:
    """One balancer on loopback, whose file the test rewrites."""

    process = None

    def __init__(self, folder):
        self.folder = folder
        self.port, self.extra_port = free_port(), free_port()
        self.servers = [Server(), Server()]
        self.conf = folder / "test.conf"
        self.begin()

    def begin(self, **changes):
        self.write(**changes)
        with open(self.folder / "log", "w") as log:
            self.process = subprocess.Popen([AEGISLB, "-f", str(self.conf)], stderr=log)
        wait_until(lambda: (self.folder / "socket").exists() and "serves as" in self.said(), what="the start")

    def said(self):
        if self.process:
            await_log_threads(self.process.pid)
        return (self.folder / "log").read_text()

    def write(self, extra=False, weight=1, node="n", servers=None, on_removed="keep", more=""):
        listeners = [(("https"), self.port)] + ([("extra", self.extra_port)] if extra else [])
        listed = ", ".join(
            f'{{ name = "{name}"; mode = "passthrough"; bind = ["127.0.0.1:{port}"]; '
            f'routes = ( {{ sni = ["{NAME}"]; backend = "aegis"; }} ); }}'
            for name, port in listeners
        )
        servers = range(len(self.servers)) if servers is None else servers
        members = ", ".join(
            f'{{ name = "s{i}"; address = "127.0.0.1:{self.servers[i].port}"; weight = {weight}; }}' for i in servers
        )
        self.conf.write_text(
            f'node = "{node}"; workers = {workers(2)}; state_dir = "{self.folder}/state";\n'
            f'status = {{ socket = "{self.folder}/socket"; }};\n'
            f"listeners = ( {listed} );\n"
            f'backends = ( {{ name = "aegis"; on_removed = "{on_removed}"; health = {{ type = "none"; }}; '
            f"servers = ( {members} ); }} );\n{more}"
        )

    def ctl(self, *words):
        return subprocess.run(
            [AEGISCTL, "-s", str(self.folder / "socket"), *words], capture_output=True, text=True, timeout=60
        )

    def reload(self, **changes):
        self.write(**changes)
        result = self.ctl("reload")
        assert result.returncode == 0, result.stderr

    def connect(self, port=None):
        s = socket.create_connection(("127.0.0.1", port or self.port), timeout=60)
        s.sendall(client_hello(NAME))
        assert s.recv(1) == b"!"
        return s

    def resident_kb(self):
        with open(f"/proc/{self.process.pid}/status") as f:
            return int(next(line for line in f if line.startswith("VmRSS")).split()[1])

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def end(self):
        self.process.kill()
        self.process.wait()
        for s in self.servers:
            s.end()
