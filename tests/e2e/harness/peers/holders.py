"""Clients that hold a connection or request open, in every HTTP version, in front of apps_lab's application."""

import contextlib
import select
import socket
import ssl

from harness import actors, lab
from harness.labs import apps_lab, endpoints, h3_lab

CONFIG = """
node = "lb"; workers = {workers}; state_dir = "{folder}/state"; status = {{ socket = "{socket}"; }};
log = {{ target = "stderr"; access = "{folder}/access.log"; }};
limits = {{ graceful_stop = "0s"; {limits} }};
listeners = (
    {{ name = "plain"; mode = "http"; bind = ["*:80"]; routes = ( {routes} ); {listener} }},
    {{ name = "secure"; mode = "http"; bind = ["127.0.0.1:443"]; routes = ( {routes} ); {listener} quic = {quic};
       tls = {{ certificates = ["{pem}"]; }}; }},
    {{ name = "tcp"; mode = "tcp"; bind = ["*:81"]; default_backend = "app"; }},
    {{ name = "tls"; mode = "tcp"; bind = ["127.0.0.1:444"]; default_backend = "app";
       tls = {{ certificates = ["{pem}"]; }}; }} );
backends = (
    {{ name = "app"; health = {{ type = "none"; }}; {backend}
       servers = ( {{ name = "one"; address = "{address}:8080"; {server} }} ); }} {backends} );
"""
DEFAULTS = dict(workers=2, limits="", listener="", routes='{ backend = "app"; }', backend="", server="", backends="",
                address="127.0.0.1")
PORTS = {"http": 80, "tcp": 81, "https": 443, "h2": 443, "tls": 444}


class Daemon(actors.Balancer):
    def write_conf(self, folder, **values):
        values = {**DEFAULTS, "workers": lab.workers(DEFAULTS["workers"]), **values}
        self.conf.write_text(CONFIG.format(folder=folder, socket=self.socket, **values))


class Holders:
    def __init__(self, bed):
        self.bed, self.clients, self.program = bed, [], None
        self.versions = ["https", "h2"] + ["h3"] * h3_lab.is_built_in()
        self.contexts = {}
        for kind in ("https", "h2", "tls"):
            self.contexts[kind] = ssl.create_default_context(cafile=bed.authority.pem)
            self.contexts[kind].set_alpn_protocols(["h2" if kind == "h2" else "http/1.1"])

    def start(self, **values):
        self.bed.balancer = Daemon(self.bed, pem=self.bed.certificate(endpoints.HOST),
                                   quic=str(h3_lab.is_built_in()).lower(), **values)
        return self.bed.balancer

    def connect(self, kind):
        if kind == "h3":
            self.program = self.program or h3_lab.compile_client(self.bed.folder)
            client = h3_lab.Http3(self.program, "127.0.0.1", 443, window=4096)
        else:
            sock = socket.create_connection(("127.0.0.1", PORTS[kind]), 60 * lab.SLOW)
            client = (endpoints.Http2 if kind == "h2" else endpoints.Http1)(sock, self.contexts.get(kind))
        self.clients.append(client)
        until(client, lambda: client.ready)
        return client

    def get(self, kind, path):
        """Returns the client once the response has begun. The client reads only while it is polled."""
        client = self.connect(kind)
        client.request(path)
        until(client, lambda: client.status)
        return client

    def post(self, kind, path, length):
        """Sends the first byte of a body."""
        client = self.connect(kind)
        client.request(path, length)
        send_byte(client, last=length == 1)
        return client


def send_byte(client, last=False):
    if isinstance(client, h3_lab.Http3):
        client.upload(1, last)
    else:
        client.send_body(b"x", last)


def until(client, condition):
    """Reads until the condition holds, or the connection ends."""
    poller = select.poll()
    poller.register(client.sock, select.POLLIN)
    while not (client.poll() or condition() or client.eof):
        assert poller.poll(60_000 * lab.SLOW), "the node is silent"


@contextlib.contextmanager
def open_holders(authority, folder, handler=apps_lab.PathHandler):
    with apps_lab.open_bed("aegislb", authority, folder) as bed:
        holders = Holders(bed)
        holders.application = bed.application(handler=handler)
        try:
            yield holders
        finally:
            for client in holders.clients:
                client.close()
