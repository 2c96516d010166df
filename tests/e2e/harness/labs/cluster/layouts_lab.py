"""Many sites with two servers each, on one node, in a failover pair, or in two tiers."""

import collections
import concurrent.futures
import contextlib
import itertools
import threading
import time
import traceback
import urllib.parse

from harness.lab import SLOW, inside, ip_batch, wait_until
from harness.labs.cluster.forward_lab import ForwardLab

LAYOUTS = ("single", "pair", "tiers")
SOURCES = [f"10.10.10.{number}" for number in range(51, 59)]
DETECTOR = "aegislb-outlier-detection"
GAVE_UP = "gave up"

SINGLE_CONF = """
node = "$name"; workers = 2; state_dir = "$dir/state";
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
listeners = ( { name = "web"; mode = "http"; bind = ["*:443"]; tls = { certificates = ["$certificate"]; };
                $listener routes = ( $routes ); } );
backends = ( $applications );
"""

Server = collections.namedtuple("Server", "name node subject application")


class Request:
    """`outcome` is the status, GAVE_UP or an exception. `server` is the name of the server that responded."""

    def __init__(self, visitor, path, query, expected):
        self.visitor, self.expected, self.outcome, self.server = visitor, expected, None, None
        self.id = str(next(visitor.site.numbers))
        self.target = f"{path}?{urllib.parse.urlencode(dict(query, user=visitor.name, id=self.id))}"

    def __repr__(self):
        return f"{self.target}: {self.outcome!r} from {self.server}"


class Visitor:
    """A browser with its own address and cookie. Several threads may use it, as tabs do."""

    def __init__(self, site, number, version):
        self.site, self.name, self.source, self.version = site, f"user{number}", SOURCES[number], version
        self.headers = {"user-agent": "visitor"}

    def connect(self):
        return self.site.lab.connect(self.site.host, self.version, source=self.source, timeout=120 * SLOW)

    def prepare(self, path, expected=200, **query):
        request = Request(self, path, query, expected)
        self.site.requests.append(request)
        return request

    def begin(self, path, connection):
        """Sends a GET over HTTP/1.1, and leaves the response unread."""
        request = self.prepare(path)
        connection.peer.request("GET", request.target, headers=self.headers)
        return request

    def ask(self, path, body=None, patience=None, over=None, **options):
        """Sends a request on the connection `over`, or on a new one. Gives up after `patience` seconds."""
        request = self.prepare(path, **options)
        try:
            with contextlib.nullcontext(over) if over else self.connect() as connection:
                if patience:
                    connection.socket.settimeout(patience)
                reply = connection.ask(request.target, None, body, list(self.headers.items()))
            request.outcome, request.server = reply.status, reply.headers.get("x-server")
            if "set-cookie" in reply.headers:
                self.headers["cookie"] = reply.headers["set-cookie"].split(";")[0]
        except Exception as error:
            request.outcome = GAVE_UP if patience and isinstance(error, TimeoutError) else error
        return request


class Site:
    """One host and its backend. `binding` is "cookie", "source" or None. In a pair, the VIP binds every client."""

    def __init__(self, lab, name, binding, keys, server_keys):
        self.lab, self.name, self.binding, self.keys, self.server_keys = lab, name, binding, keys, server_keys
        self.host, self.is_bound = f"{name}.aegisagent.ai", bool(binding) or lab.layout == "pair"
        self.servers, self.requests, self.numbers = [], [], itertools.count()

    def backend(self):
        keys = {"cookie": 'sticky = { cookie = "lb"; };', "source": 'balance = "source";'}.get(self.binding, "")
        ports = {server.subject.split("/")[1]: server.application.port for server in self.servers}
        servers = ", ".join(f'{{ name = "{name}"; address = "127.0.0.1:{port}"; {self.server_keys} }}'
                            for name, port in ports.items())
        return f'{{ name = "{self.name}"; {keys} {self.keys} servers = ( {servers} ); }}'

    def visitor(self, number=0, version=1):
        return Visitor(self, number, version)

    def arrivals(self):
        """Returns the names of the servers that have received each request, by its id."""
        found = collections.defaultdict(list)
        for server in self.servers:
            for _, number, _ in server.application.requests():
                found[number].append(server.name)
        return found

    def check(self, allows_tests=False):
        """Asserts that each request arrived once and got its response, and that no bound visitor was moved."""
        arrivals, homes, faults = self.arrivals(), {}, collections.defaultdict(list)
        for request in self.requests:
            servers = arrivals[request.id]
            if request.outcome not in (request.expected, GAVE_UP):
                faults["wrong responses"].append(request)
            if len(servers) > 1 or not servers and request.outcome != GAVE_UP:
                faults["requests that did not arrive once"].append((request, servers))
            for server in servers * self.is_bound:
                if server != homes.setdefault(request.visitor, "a" if self.lab.layout == "pair" else server):
                    faults["moved requests"].append(request)
        for server in self.servers:
            for _, _, agent in server.application.requests():
                if agent == DETECTOR and not allows_tests:
                    faults["test requests"].append(server.name)
        if faults:
            raise AssertionError("; ".join(f"{len(found)} {kind}, first {found[0]}" for kind, found in faults.items()))


class LayoutsLab(ForwardLab):
    """Add the sites, then start(). A site's servers are "a" and "b". In a pair, "a" is on the owner of the VIP."""

    def __init__(self, towns, authority, layout):
        super().__init__(towns, authority, "tiers" if layout == "tiers" else "pair", quic="")
        self.layout, self.sites = layout, []
        if layout == "single":
            self.members = self.nodes = self.nodes[:1]
            self.nodes[0].template, self.address = SINGLE_CONF, self.nodes[0].address
        with inside(self.town.machine("client")):
            ip_batch(*(f"address add {source}/24 dev eth0" for source in SOURCES))

    def add(self, name, start_application, binding=None, keys="", server_keys=""):
        """Adds a site. start_application(machine, folder, port) returns a server like PackagedApplication."""
        site, is_single = Site(self, name, binding, keys, server_keys), self.layout == "single"
        self.sites.append(site)
        for i, server in enumerate("ab"):
            node = self.nodes[0 if is_single else i]
            application = start_application(self.town.machine(node.name), self.town.folder / name / server,
                                            9000 + 2 * len(self.sites) + i * is_single)
            site.servers.append(Server(server, node, f"{name}/{server if is_single else 'app'}", application))
        return site

    def servers(self):
        return [server for site in self.sites for server in site.servers]

    def start(self):
        for server in self.servers():
            wait_until(server.application.is_ready, 120, f"the application of {server.subject}")
        for node in self.nodes:
            node.changes.update(
                listener='timeouts = { request = "2m"; };',  # on an overloaded machine, the test is a very slow client
                routes=", ".join(f'{{ host = ["{site.host}"]; backend = "{site.name}"; }}' for site in self.sites),
                applications=", ".join(site.backend() for site in self.sites))
        if self.layout == "single":
            return self.nodes[0].start()
        hashed = ", ".join(f'"{site.host}"' for site in self.sites if site.binding == "source")
        if self.balancer:
            route = f'routes = ( {{ sni = [{hashed}]; backend = "nodes"; balance = "source"; }} );' * bool(hashed)
            self.balancer.changes["listener"] = f'timeouts = {{ hello = "2m"; connect = "1m"; }}; {route}'
        super().start()
        for member, site in itertools.product(self.members, self.sites):
            wait_until(lambda: len(member.serving(site.host)) == 2, 60, f"{member.name} to see {site.host}")
        self.settle()

    def end(self):
        super().end()
        for server in self.servers():
            server.application.end()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()


def together(calls):
    """Runs the calls at the same time, and returns their results."""
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(lambda call: call(), calls))


@contextlib.contextmanager
def repeating(calls, seconds):
    """Starts all calls on new threads at this interval, and waits for them at the end of the block."""
    def repeat():
        while not is_done.is_set():
            results.extend(pool.submit(call) for call in calls)
            time.sleep(seconds)
    is_done, results = threading.Event(), []
    with concurrent.futures.ThreadPoolExecutor(1000) as pool:
        results.append(pool.submit(repeat))
        try:
            yield
        finally:
            is_done.set()
            concurrent.futures.wait(results[:1])
    for result in results:
        result.result()


def run_cases(cases):
    """Runs the named calls at the same time. The failure names each one that raised an exception."""
    def run(name):
        try:
            cases[name]()
        except Exception as error:
            return f"{name}: {error if isinstance(error, AssertionError) else traceback.format_exc()}"
    failures = list(filter(None, together([lambda name=name: run(name) for name in cases])))
    assert not failures, f"{len(failures)} of {len(cases)} cases failed:\n" + "\n".join(failures)
