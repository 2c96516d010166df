"""A failover pair whose clients and servers move step by step, so that a test can reload at any point of a request."""

import collections
import csv
import socket
import ssl

from harness.lab import SLOW, inside, wait_until
from harness.labs import endpoints, h3_lab
from harness.labs.cluster.forward_lab import CLIENT, ForwardLab
from harness.labs.endpoints import HOST

APPLICATION, SECURE, LATE = 9001, 9003, 9004
TRUST = f'trusted_proxies = ["{CLIENT}"]; client_address = "header:X-Forwarded-For";'
BACKENDS = {
    "app": (APPLICATION, "retry_on = [503];", ""),
    "full": (APPLICATION, 'queue = { timeout = "2m"; };', "max_connections = 1;"),
    "secure": (SECURE, "tls = { verify = false; };", ""),
    "late": (LATE, "retries = 10;", ""),
}
ROUTES = {
    "/login": f'backend = "app"; forward_auth = {{ url = "http://127.0.0.1:{APPLICATION}/verify"; }};',
    "/page": 'backend = "app"; error_pages = { statuses = 500; backend = "app"; path = "/sorry"; };',
    **{f"/{name}": f'backend = "{name}";' for name in BACKENDS},
}

Way = collections.namedtuple("Way", "protocol port headers is_forwarded", defaults=(443, (), False))
WAYS = {
    "http1": Way("https"),
    "http2": Way("h2"),
    "http3": Way("h3"),
    "trusted_proxy": Way("http", 80, (("x-forwarded-proto", "https"), ("x-forwarded-for", "192.0.2.7"))),
    "forwarded": Way("https", is_forwarded=True),
}


class ProxyClient(endpoints.Http1):
    """Adds a proxy's headers to each request."""

    def __init__(self, sock, own_headers):
        super().__init__(sock)
        self.own_headers = own_headers

    def send_head(self, line, headers, fraction=1):
        super().send_head(line, [*headers, *self.own_headers], fraction)


class PhasesLab(endpoints.Testbed):
    """Clients connect to the first node. If the way is forwarded, only the second one has the site and its servers.

    Each response has the header X-Edition, with the number of the configuration that has served it.
    """

    def __init__(self, towns, authority, way):
        self.pair = pair = ForwardLab(towns, authority, "pair")
        self.authority, self.way, self.address = authority, WAYS[way], pair.address
        self.entry, self.origin = pair.nodes[0], pair.nodes[self.way.is_forwarded]
        self.program = self.way.protocol == "h3" and pair.h3_program()
        self.clients, self.servers, self.servers_read, self.listeners = [], [], True, {}
        self.server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server_context.load_cert_chain(self.origin.changes["certificate"])
        self.listen(APPLICATION)
        self.listen(SECURE, "https")
        self.edition, self.with_site = 0, [self.origin]

    def listen(self, port, kind="http"):
        with inside(self.pair.town.machine(self.origin.name)):
            self.listeners[socket.create_server(("127.0.0.1", port))] = kind

    def settings(self, node, keys=""):
        """Each edition moves the site's routes to other positions."""
        routes = [f'{{ host = "other{i}.aegisagent.ai"; respond = {{ body = "x"; }}; }}'
                  for i in range(1 + self.edition % 3)]
        routes += [f'{{ host = "{HOST}"; path = "{path}"; {own} {keys} compress = true; max_body = "1MB"; '
                   f'headers = {{ response_set = ( {{ name = "X-Edition"; value = "{self.edition}"; }} ); }}; }}'
                   for path, own in ROUTES.items() if node in self.with_site]
        return dict(
            routes=", ".join(routes), listener=TRUST + 'timeouts = { connect = "2m"; request = "2m"; };',
            listeners=f', {{ name = "plain"; mode = "http"; bind = ["*:80"]; {TRUST} routes = ( '
                      '{ path = "/ping"; respond = { body = "x"; }; }, { redirect = { scheme = "https"; }; } ); }',
            applications=", ".join(
                f'{{ name = "{name}"; health = "off"; outlier_detection = false; {own} '
                f'servers = ( {{ name = "one"; address = "127.0.0.1:{port}"; {server} }} ); }}'
                for name, (port, own, server) in BACKENDS.items()))

    def start(self):
        for node in self.pair.nodes:
            node.changes.update(self.settings(node))
        self.pair.start()
        self.pair.await_serving(HOST, *self.with_site)

    def reload(self, keys=""):
        """Loads the next edition. That also frees the earlier ones that nothing holds."""
        self.edition += 1
        for node in {self.entry, self.origin}:
            node.write(**self.settings(node, keys))
            assert node.ask("reload").strip() == ""
            node.ask("show sess; show sess")  # each takes the workers through their loops

    def reload_twice(self):
        self.reload()
        self.reload()

    def await_one_configuration(self):
        for node in {self.entry, self.origin}:
            wait_until(lambda: "\nconfigurations: 1\n" in node.ask("show activity"),
                       what=f"{node.name} to release the earlier configurations")

    def await_count(self, backend, column):
        def count():
            rows = csv.DictReader(self.origin.ask("show stat").splitlines())
            return sum(int(row[column] or 0) for row in rows if row["# pxname"] == backend)
        self.until(count, f"{column} of {backend}")

    def open(self):
        if self.program:
            self.clients.append(h3_lab.Http3(self.program, self.address, self.way.port))
        elif self.way.headers:
            sock = socket.create_connection((self.address, self.way.port), 10 * SLOW)
            self.clients.append(ProxyClient(sock, self.way.headers))
        else:
            self.connect(self.way.protocol, self.way.port)
        client = self.clients[-1]
        self.until(lambda: client.ready, "the handshake")
        return client

    def serving(self, path):
        """Waits for a request, and returns the server's connection."""
        return self.until(lambda: next((s for s in self.servers if s.is_open and s.headers.get(":path") == path), None),
                          f"the request for {path}")

    def __exit__(self, *_):
        self.close_all()
        for listener in self.listeners:
            listener.close()
        self.pair.end()
