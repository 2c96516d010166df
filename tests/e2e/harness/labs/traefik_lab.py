"""Runs the cases of traefik_cases.py against aegislb and Traefik, with echo servers and a mock Docker engine.

A case starts with [NAME] and has the container `a`, whose router has the rule Host(`~`). `~` stands for NAME.test,
and `^` in a name for NAME. Options are separated by " ; ", and a line that starts with + continues the last one.

    container X [STATE]     starts another container with its own router and service
    replica X [STATE|OPTS]  adds a server to the service; a STATE is dead, sick or unhealthy
    rule R, v2 R            sets the rule
    router, service, label  set options of the router, options of its loadBalancer, and other labels
    use OPTS                defines a middleware and appends it to the router's list
    define NAME OPTS        only defines one
    bare                    removes the router
    > [N x] [METHOD] URL [| HEADER]... => [STATUS] [CONTAINER [PATH]] [| >HEADER AT THE SERVER] [| <RESPONSE HEADER]
"""

import contextlib
import gzip
import http.client
import http.server
import json
import os
import re
import selectors
import shutil
import socket
import ssl
import subprocess
import threading
from dataclasses import dataclass, field

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SLOW, free_port, wait_until
from harness.labs.discovery_lab import Discovering
from harness.peers.docker_mock import Docker, container

needs_traefik = pytest.mark.skipif(not shutil.which("traefik"), reason="traefik is not on PATH")

WORDS = {
    "USER": "test:$apr1$H6uskkkW$IgXLP6ewTrSuBkTrqE8wj/",
    "BCRYPT": "$2b$04$MkYRMg.ka2KGn56PdwwCy.6kHImo1qhSnWhwIrosEBgsZDTrgiTou",
    "LOGIN": "Authorization: Basic dGVzdDp0ZXN0",
}
AT_SERVER = ("Host", "X-A", "X-B", "X-User", "Authorization", "X-Forwarded-Prefix", "X-Replaced-Path", "X-Real-Ip",
             "X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "Upgrade", "Second")
IN_RESPONSE = ("Location", "WWW-Authenticate", "Content-Encoding", "X-Powered-By", "X-Robots-Tag", "X-Frame-Options",
               "X-Content-Type-Options", "X-XSS-Protection", "Referrer-Policy", "Content-Security-Policy",
               "Permissions-Policy", "Strict-Transport-Security", "Access-Control-Allow-Origin",
               "Access-Control-Max-Age", "Public-Key-Pins")
IF_ORIGIN_ALLOWED = ("Access-Control-Allow-Credentials", "Access-Control-Allow-Methods", "Access-Control-Allow-Headers",
                     "Access-Control-Expose-Headers")


# --- servers ---


class Echo(http.server.BaseHTTPRequestHandler):
    """Reports the request. `self.server` is the name of the server."""

    def respond(self, status, body, headers=()):
        self.send_response(status)
        for name, value in (("Content-Type", "application/json"), ("Content-Length", len(body)), *headers):
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def authenticate(self):
        if self.headers["X-A"] != "ok" and self.path == "/bare":
            return self.respond(401, b"")
        if self.headers["X-A"] != "ok":
            return self.respond(302, b"", [("Location", "https://login.test/")])
        asked = " ".join(self.headers[f"X-Forwarded-{name}"] for name in ("Method", "Proto", "Host", "Uri"))
        return self.respond(200, b"", [("X-User", asked)])

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.server == "auth":
            return self.authenticate()
        headers = {name: ", ".join(self.headers.get_all(name, [])) for name in AT_SERVER}
        if headers["Host"] == "127.0.0.1:%d" % self.connection.getsockname()[1]:
            headers["Host"] = "SERVER"
        if self.path == "/again":  # a second request while this one is in progress
            headers["Second"] = str(fetch({"http": int(self.headers["Port"])}, f"{headers['Host']}/")["status"])
        status = int(self.path[8:]) if self.path.startswith("/status/") else 200
        if self.path == "/health" and self.server.endswith("sick"):
            status = 500
        body = json.dumps({"server": self.server, "path": self.path, **{">" + k: v for k, v in headers.items()}})
        return self.respond(status, body.ljust(4000 * (self.path == "/big")).encode(), [("X-Powered-By", "echo")])

    do_HEAD = do_PUT = do_POST = do_OPTIONS = do_GET

    def log_message(self, *_):
        pass


class EchoServers:
    """Any number of servers on loopback ports, and a self-signed certificate."""

    def __init__(self, folder):
        self.cert, self.key = folder / "cert.pem", folder / "key.pem"
        subprocess.run(
            "openssl req -x509 -nodes -days 2 -subj /CN=lab -addext subjectAltName=DNS:lab.test -newkey ec "
            "-pkeyopt ec_paramgen_curve:P-256 -keyout key.pem -out cert.pem".split(),
            cwd=folder, check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(self.cert, self.key)
        self.selector, self.running = selectors.DefaultSelector(), True
        self.unused = socket.socket()  # bound, so that no other test listens here
        self.unused.bind(("127.0.0.1", 0))
        self.dead = self.unused.getsockname()[1]
        self.engines = []
        self.auth = self.add("auth")
        self.thread = threading.Thread(target=self.accept, daemon=True)
        self.thread.start()

    def add(self, name, tls=False, handler=Echo):
        listening = socket.create_server(("127.0.0.1", 0), backlog=256)
        self.selector.register(listening, selectors.EVENT_READ, (name, tls, handler))
        return listening.getsockname()[1]

    def engine(self, containers, versions=range(24, 45)):
        self.engines.append(Docker(containers=containers, versions=versions))
        return self.engines[-1]

    def accept(self):
        while self.running:
            for key, _ in self.selector.select(0.1):
                threading.Thread(target=self.serve, args=(*key.fileobj.accept(), *key.data), daemon=True).start()

    def serve(self, connection, peer, name, tls, handler):
        with contextlib.suppress(OSError), connection:
            with self.tls.wrap_socket(connection, server_side=True) if tls else connection as stream:
                handler(stream, peer, name)

    def close(self):
        self.running = False
        self.thread.join()
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()
        self.selector.close()
        self.unused.close()
        for engine in self.engines:
            engine.end()


@contextlib.contextmanager
def traefik(folder, ports, *arguments, ready):
    """Runs Traefik until the URLs in `ready` have routes. A static file must repeat these `global` options."""
    quiet = ("--global.checkNewVersion=false", "--global.sendAnonymousUsage=false")
    with open(folder / "traefik.log", "w") as log:
        with subprocess.Popen(["traefik", *quiet, *arguments], cwd=folder, stdout=log, stderr=log) as process:
            try:
                for url in ready:
                    wait_until(lambda url=url: fetch(ports, url)["status"] not in (0, 404), 90, f"the route {url}")
                yield
            finally:
                process.kill()


def free_ports(*names):
    ports = set()
    while len(ports) < len(names):
        ports.add(free_port())
    return dict(zip(names, ports, strict=True))


# --- requests ---

CLIENT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CLIENT.check_hostname, CLIENT.verify_mode = False, ssl.CERT_NONE


def fetch(ports, url, method="GET", headers=(), context=CLIENT):
    """Returns all that is compared. The scheme selects one of `ports`. The status is 0 if there is no response."""
    scheme, host, path = re.fullmatch(r"(?:(\w+)://)?([^/]*)(.*)", url).groups("http")
    client = http.client.HTTPConnection("127.0.0.1", ports[scheme], timeout=30 * SLOW)
    data = b"data" if method in ("PUT", "POST") else b""
    try:
        client.connect()
        if scheme.startswith("https"):
            client.sock = context.wrap_socket(client.sock, server_hostname=host)
        client.putrequest(method, path, skip_host=True, skip_accept_encoding=True)
        for header in (f"Host: {host}", f"Port: {ports[scheme]}", f"Content-Length: {len(data)}", *headers):
            client.putheader(*header.split(": ", 1))
        client.endheaders(data)
        response = client.getresponse()
        body = response.read()
    except (ConnectionError, ssl.SSLError):
        return {"status": 0}
    finally:
        client.close()
    body = gzip.decompress(body) if response.getheader("Content-Encoding") else body
    seen = {"status": response.status, **(json.loads(body) if body.startswith(b'{"server') else {})}
    seen |= {"<" + name: response.getheader(name, "") for name in IN_RESPONSE}
    # Differences in spelling, which doc/docker.md lists.
    if "server" not in seen:
        seen.pop("<X-Content-Type-Options", "")  # Go adds it to its own error pages
    elif response.status != 200:
        del seen[">X-Forwarded-For"]  # Traefik omits it when it fetches an error page
    if "path" in seen:
        seen[">X-Forwarded-Proto"] = seen[">X-Forwarded-Proto"].replace("ws", "http")
        seen["path"] = seen["path"].replace("%61", "a")
    if response.status == 401:
        seen["<WWW-Authenticate"] = seen["<WWW-Authenticate"].removesuffix(', charset="UTF-8"')
    if seen.get("<Access-Control-Allow-Origin"):
        seen |= {"<" + name: response.getheader(name, "").replace(" ", "") for name in IF_ORIGIN_ALLOWED}
    return seen | {"cookie": response.getheader("Set-Cookie", "").split(";")[0]}


@dataclass
class Probe:
    case: str
    line: str

    def __post_init__(self):
        request, expected = self.line.split(" => ")
        request, *self.headers = request.split(" | ")
        self.expected, *self.expected_headers = expected.split(" | ")
        count, self.method, url = re.fullmatch(r"(?:(\d+) x )?(?:([A-Z]+) )?(.+)", request).groups()
        self.count, self.url = int(count or 0), f"{self.case}.test{url}" if url[0] == "/" else url
        self.reason = self.expected.removeprefix("closed ") if self.expected.startswith("closed ") else None

    def spread(self, ports):
        names, cookie = [], []
        for _ in range(self.count):
            seen = fetch(ports, self.url, headers=cookie)
            names.append(seen.get("server", str(seen["status"])).removeprefix(self.case + "-"))
            if self.headers == ["COOKIE"] and seen["cookie"]:
                cookie = ["Cookie: " + seen["cookie"]]
        return {"servers": "same" if cookie and len(set(names)) == 1 else " ".join(sorted(names))}

    def run(self, ports):
        if self.count:
            # The first health checks may still be running.
            with contextlib.suppress(AssertionError):
                return wait_until(lambda: (seen := self.spread(ports)) == self.wanted() and seen, 30, "the spread")
            return self.spread(ports)
        seen = fetch(ports, self.url, self.method or "GET", self.headers)
        seen.pop("cookie", "")
        return {"status": "5xx"} if self.expected == "5xx" and seen["status"] >= 500 else seen

    def wanted(self):
        if self.count:
            return {"servers": self.expected}
        if self.reason or self.expected == "5xx":
            return {"status": 503 if self.reason else "5xx"}
        words = self.expected.split()
        status = int(words.pop(0)) if words[0].isdigit() else 200
        wanted = dict(zip(("server", "path"), words, strict=False))
        if len(wanted.get("server", "")) == 1:
            wanted["server"] = f"{self.case}-{wanted['server']}"
        headers = (header.split(":", 1) for header in self.expected_headers)
        return wanted | {"status": status} | {name: value.strip() for name, value in headers}


def unexpected(probes, results):
    """Lists the results that differ from those written in the cases."""
    return "\n".join(
        f"[{probe.case}] {probe.line}: got {({key: seen.get(key) for key in probe.wanted()})}"
        for probe, seen in zip(probes, results, strict=True)
        if not probe.wanted().items() <= seen.items())


def differences(probes, ours, theirs):
    def only(a, b):
        return {key: value for key, value in a.items() if value and b.get(key) != value}

    return "\n".join(
        f"[{probe.case}] {probe.line}: aegislb {only(a, b)}, Traefik {only(b, a)}"
        for probe, a, b in zip(probes, ours, theirs, strict=True)
        if a != b and not probe.reason)


# --- cases ---


def options(text):
    return dict(option.split("=", 1) for option in text.split(" ; "))


@dataclass
class Service:
    """One router with its service and middleware."""

    name: str
    router: dict
    replicas: dict  # by name: a state, or options
    balancer: dict = field(default_factory=dict)
    middleware: dict = field(default_factory=dict)
    labels: dict = field(default_factory=dict)

    def pairs(self):
        """The dynamic configuration, without the servers."""
        pairs = {f"http.routers.{self.name}.{key}": value for key, value in self.router.items()}
        for name, keys in self.middleware.items():
            pairs |= {f"http.middlewares.{name}.{key}": value for key, value in keys.items()}
        return pairs

    def servers(self, servers):
        """Starts the servers, and yields the name, state, port and loadBalancer options of each."""
        for name, state in self.replicas.items():
            tls = self.balancer.get("server.scheme") == "https"
            port = servers.dead if state == "dead" else servers.add(name + "-sick" * (state == "sick"), tls)
            yield name, state, port, self.balancer | (options(state) if "=" in state else {})


class Cases:
    def __init__(self, servers, *texts):
        self.servers, self.services, self.probes, self.names = servers, [], [], []
        words = WORDS | {"AUTH": f"http://127.0.0.1:{servers.auth}", "DEAD": str(servers.dead)}
        for line in filter(None, "\n".join(texts).replace("\n+ ", " ; ").splitlines()):
            if line.startswith("["):
                assert line[1:-1] not in self.names
                self.names.append(line[1:-1])
                line = "container a"
            line = re.sub(r"\^(?=[-.]\w|$)", self.names[-1], line).replace("~", self.names[-1] + ".test")
            self.read(self.names[-1], *re.sub("|".join(words), lambda m: words[m[0]], line).partition(" ")[::2])

    def read(self, case, command, rest):
        word, _, more = rest.partition(" ")
        if command == "container":
            name = f"{case}-{word}"
            self.services.append(Service(name, {"rule": f"Host(`{case}.test`)"}, {name: more}))
            return
        s = self.services[-1]
        if command == "use":
            name = f"{s.name}-{len(s.middleware) + 1}"
            s.middleware[name] = options(rest)
            s.router["middlewares"] = ",".join(filter(None, (s.router.get("middlewares"), name)))
        elif command == "define":
            s.middleware[f"{case}-{word}"] = options(more)
        elif command == "replica":
            s.replicas[f"{case}-{word}"] = more
        elif command in ("rule", "v2"):
            s.router |= {"rule": rest} | ({"ruleSyntax": "v2"} if command == "v2" else {})
        elif command == "bare":
            s.router.clear()
        elif command == ">":
            self.probes.append(Probe(case, rest))
        else:
            {"router": s.router, "service": s.balancer, "label": s.labels}[command].update(options(rest))

    def containers(self):
        for s in self.services:
            for name, state, port, balancer in s.servers(self.servers):
                keys = {key: value.replace("ADDRESS", f"127.0.0.1:{port}") for key, value in balancer.items()}
                keys |= {} if "server.url" in keys else {"server.port": str(port)}
                pairs = s.pairs() | {f"http.services.{s.name}.loadbalancer.{key}": value for key, value in keys.items()}
                labels = {"traefik." + key: value for key, value in pairs.items()} | s.labels
                yield container(name, labels, "Up 1 minute (unhealthy)" if state == "unhealthy" else "Up 1 minute")

    def run(self, ports):
        return [probe.run(ports) for probe in self.probes]


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    servers = EchoServers(tmp_path_factory.mktemp("servers"))
    yield servers
    servers.close()


def labels(*lines):
    return dict(f"traefik.{line}".split("=", 1) for line in lines)


def web_container(name, port, *more, status="Up 1 second"):
    lines = (f"routers.{name}.rule=Host(`{name}.test`)", f"services.{name}.loadbalancer.server.port={port}", *more)
    return container(name, labels("enable=true", *(f"http.{line}" for line in lines)), status)


# --- the importer ---


def run_import(folder, files, **environment):
    for name, text in files.items():
        (folder / name).write_bytes(text.encode())
    return subprocess.run([AEGISCTL, "import", "traefik", *files], cwd=folder, capture_output=True, text=True,
                          timeout=120, env=os.environ | environment)


def write_conf(folder, text):
    own = f'workers = 1; state_dir = "{folder}/state"; status = {{ socket = "{folder}/socket"; }};\n'
    (folder / "test.conf").write_text(own + re.sub(r"^status\b[^@]*?};\s*};", "", text, flags=re.M))
    check = subprocess.run([AEGISLB, "-c", "-f", "test.conf"], cwd=folder, capture_output=True, text=True, timeout=120)
    assert check.returncode == 0, check.stderr + text


@contextlib.contextmanager
def serving(folder, text):
    lb = Discovering(folder)
    write_conf(folder, text)
    lb.begin()
    try:
        yield lb
    finally:
        lb.end()


LISTS = {"entryPoints", "middlewares", "prefixes", "users", "sourceRange", "status", "authResponseHeaders"}


def tree_of(pairs):
    tree = {}
    for key, value in pairs.items():
        *path, name = key.split(".")
        node = tree
        for part in path:
            node = node.setdefault(part, {})
        if name in ("tls", "compress", "contentType", "cookie") and value == "true":
            value = {}
        elif name in LISTS and path[-1] != "healthCheck":
            value = [item.strip() for item in value.split(",")]
        node[name] = value
    return tree
