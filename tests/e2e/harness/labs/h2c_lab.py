"""A balancer in front of h2c servers."""

import pytest

from harness.labs.http2_lab import LISTENER
from harness.labs.tls_lab import Certificates
from harness.peers.h2peer import Server

PLAIN = """, { name = "web"; mode = "http"; bind = ["*:8080"];
    timeouts = { request = "20s"; idle = "20s"; connect = "5s"; response = "20s"; tunnel = "1h"; };
    routes = ( { backend = "aegis"; } ); }"""
ONE = '{ name = "aegis-01"; address = "10.10.10.103:80"; }'
OK, INTERNAL_ERROR, CANCEL, REFUSED = 0, 2, 8, 7


class Farm:
    """Servers that answer as `answer(server, stream, message)` does; each connection is kept."""

    def __init__(self, site, answer, name="aegis-01", **options):
        self.servers, self.options, self.answer = [], options, answer
        self.recorder = site.start_recorder(name, port=80, serve=self.serve)

    def serve(self, s):
        server = Server(s, self.answer, **self.options)
        self.servers.append(server)
        server.serve()

    def messages(self):
        return [m for server in self.servers for m in server.streams.values() if m.headers]


@pytest.fixture
def start(site, authority, tmp_path):
    (tmp_path / "certs").mkdir()
    certificates = Certificates(authority, tmp_path / "certs" / "live")
    certificates.put("first", ["one.example"])

    def run(protocol="off", route="", **changes):
        listeners = LISTENER.format(folder=certificates.folder) + PLAIN
        return site.start_balancer(**{
            "workers": 1, "proxy_protocol": f'{protocol}"; protocol = "h2c', "health": 'type = "none";', "servers": ONE,
            "listeners": listeners.replace('backend = "aegis";', f'backend = "aegis"; {route}'), **changes})

    return run
