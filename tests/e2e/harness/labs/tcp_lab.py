"""A daemon with TCP listeners, and blocking clients and servers for it, in a loopback namespace."""

import contextlib
import os
import pathlib
import re
import signal
import socket
import ssl
from collections.abc import Iterator

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs.endpoints import HOST, Testbed, loopback_namespace
from harness.processes import is_running


def listener(name: str, port: int | str, to: str = "plain", more: str = "") -> str:
    return f'{{ name = "{name}"; mode = "tcp"; bind = ["ADDRESS:{port}"]; default_backend = "{to}"; {more} }}'


def backend(name: str, *ports: int, more: str = "", server: str = "", health: str = 'type = "none";') -> str:
    servers = ",".join(f'{{ name = "s{port}"; address = "ADDRESS:{port}"; {server} }}' for port in ports)
    return f'{{ name = "{name}"; health = {{ {health} }}; servers = ({servers}); {more} }}'


def config(listeners: list[str], backends: list[str]) -> str:
    return f"listeners = ({','.join(listeners)}); backends = ({','.join(backends)});"


class TcpBed(Testbed):
    """The test plays the servers on ports 9001 to 9003. close_all() closes every socket that it was given."""

    def dial(self, port: int, source: str = "127.0.0.1") -> socket.socket:
        self.clients.append(socket.create_connection((self.address, port), 10 * SLOW, (source, 0)))
        return self.clients[-1]

    def dial_tls(self, port: int, context: ssl.SSLContext | None = None, name: str = HOST) -> ssl.SSLSocket:
        context = context or self.authority.trust
        self.clients.append(context.wrap_socket(self.dial(port), server_hostname=name, suppress_ragged_eofs=False))
        return self.clients[-1]

    def answer(self, port: int = 9001) -> socket.socket:
        listening = next(s for s in self.listeners if s.getsockname()[1] == port)
        listening.settimeout(10 * SLOW)
        self.servers.append(listening.accept()[0])
        self.servers[-1].settimeout(10 * SLOW)
        return self.servers[-1]

    def secure(self, server: socket.socket) -> ssl.SSLSocket:
        self.servers.append(self.server_context.wrap_socket(server, server_side=True, suppress_ragged_eofs=False))
        return self.servers[-1]

    def wait_access(self, pattern: str) -> None:
        wait_until(lambda: re.search(pattern, "\n".join(self.balancer.access_log())), what=f"/{pattern}/ in the log")

    def reload(self, old: str, new: str) -> None:
        text = self.balancer.conf.read_text()
        assert old in text
        self.balancer.conf.write_text(text.replace(old, new))
        reply = self.balancer.ask("reload")
        assert not reply.strip(), reply

    @contextlib.contextmanager
    def upgraded(self) -> Iterator[None]:
        reply = self.balancer.ask("upgrade")
        match = re.search(r"Process (\d+) has taken over", reply)
        assert match, reply
        try:
            yield
        finally:
            os.kill(int(match[1]), signal.SIGTERM)
            wait_until(lambda: not is_running(int(match[1])), what="the new process to exit")


@contextlib.contextmanager
def running(authority: actors.Authority, folder: pathlib.Path, text: str) -> Iterator[TcpBed]:
    with loopback_namespace() as namespace:
        with TcpBed(namespace, authority, folder, text.replace("AUTHORITY", authority.pem)) as bed:
            yield bed
