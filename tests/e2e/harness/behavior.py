"""Runs an example configuration on loopback, sends it traffic and commands, and records the results."""

import contextlib
import http.client
import itertools
import re
import socket
import socketserver
import ssl
import subprocess
import tempfile
from pathlib import Path

from harness import examples
from harness.actors import Authority
from harness.lab import SLOW, Process, wait_until
from harness.labs.endpoints import loopback_namespace
from harness.peers.threaded_server import ThreadedServer, tls_context
from harness.reference import without_comments

SERVER_PORT, TIMEOUT = 19000, 30 * SLOW
DOMAINS = ["example.org", "example.com", "aegisagent.ai"]
TOKEN = re.compile(r'(?:"(?:\\.|[^"\\])*"\s*)+|[\w.+-]+|[][(){}]')


# --- configurations ---

def parse(text):
    """Returns a file as dicts and lists. Scalars stay source text, so strings keep their quotes."""
    tokens = (token.strip() for token in TOKEN.findall(without_comments(text) + "}"))

    def value(token):
        if token == "{":
            return {key: value(next(tokens)) for key in iter(tokens.__next__, "}")}
        if token in ("(", "["):
            return [value(item) for item in iter(tokens.__next__, ")" if token == "(" else "]")]
        return token
    return value("{")


def unparse(value):
    if isinstance(value, dict):
        return "{" + "".join(f" {key} = {unparse(item)};" for key, item in value.items()) + " }"
    return "(" + ", ".join(map(unparse, value)) + ")" if isinstance(value, list) else value


def as_list(value):
    return value if isinstance(value, list) else [value]


def groups_in(value):
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        yield from groups_in(item)


def localize(text, pem):
    """Returns an example for one node whose servers are all the lab's. It contacts no other service."""
    numbers = {}

    def local(address):
        scheme, server, path = re.fullmatch(r'"(\w+://)?(unix:.*|[^/]*)(.*)"', address).groups("")
        return f'"{scheme}127.0.1.{numbers.setdefault(server, len(numbers) + 1)}:{SERVER_PORT}{path}"'

    whole = parse(text)
    conf = {key: whole[key] for key in ("listeners", "sites", "backends", "middleware", "limits") if whole.get(key)}
    listeners = conf["listeners"] = as_list(conf.get("listeners", []))
    if "sites" in conf:
        if not any(listener.get("name") == '"https"' for listener in listeners):
            listeners.append({"name": '"https"'})
        next(listener for listener in listeners if listener.get("name") == '"https"').setdefault("tls", {})
    elif not listeners and "backends" in conf:
        listeners.append({"mode": '"http"', "bind": "80", "routes": [{"backend": conf["backends"][0]["name"]}]})
    for listener in listeners:
        if "tls" in listener:
            listener["tls"]["certificates"] = f'"{pem}"'
    inner_addresses = [bind for listener in listeners for bind in as_list(listener.get("bind", []))
                       if any("local_hosts" in outer for outer in listeners)]
    for group in groups_in(conf):
        for key in "acme", "health", "mirror", "preserve_port":  # these need a CA, other servers or a VIP
            group.pop(key, None)
        if group.pop("members", None):
            group["servers"] = ['"first"', '"second"']
        if "servers" in group and not any(server in inner_addresses for server in as_list(group["servers"])):
            if not any(group is listener for listener in listeners):  # a listener does not have this key
                group["outlier_detection"] = "false"  # with it, timing decides which server follows a failure
            group["servers"] = [server | {"address": local(server["address"])} if isinstance(server, dict)
                                else local(server) for server in as_list(group["servers"])]
        if group.get("restart_wait", '"off"') != '"off"':
            group["restart_wait"] = '"1s"'  # the script lets a wait expire
        if "url" in group:
            group["url"] = local(group["url"])
    if "redis" in whole:
        conf["redis"] = {"address": '"127.0.0.1:1"'}
    if '"cluster"' in text and "cluster" in whole:
        conf["cluster"] = {"bind": '"127.0.0.1"', "keys": whole["cluster"]["keys"]}
    return unparse(conf)[1:-1] if listeners else None


# --- the servers ---

class ReportingHandler(socketserver.BaseRequestHandler):
    """Speaks HTTP/1.1, with or without PROXY and TLS. It reports its address and the target, or fails on request."""

    def handle(self):
        s = self.request
        start = s.recv(16, socket.MSG_PEEK)
        if start.startswith(b"PROXY "):
            s.recv(s.recv(108, socket.MSG_PEEK).index(b"\n") + 1)
        elif start.startswith(b"\r\n\r\n\0"):
            s.recv(16 + int.from_bytes(start[14:], "big"), socket.MSG_WAITALL)
        if s.recv(1, socket.MSG_PEEK) == b"\x16":
            s = self.server.context.wrap_socket(s, server_side=True)
        with s, s.makefile("rb") as stream:
            if not stream.peek().startswith((b"GET", b"POST", b"HEAD", b"OPTIONS")):
                return
            target, headers = stream.readline().split()[1].decode(), http.client.parse_headers(stream)
            stream.read(int(headers.get("Content-Length", 0)))
            if headers["X-Outcome"] != "close":
                s.sendall(f"HTTP/1.1 {headers.get('X-Outcome', 200)} X\r\nX-Served: {s.getsockname()[0]} {target}\r\n"
                          "Connection: close\r\nContent-Length: 2\r\n\r\nok".encode())


# --- one daemon ---

class Run:
    """The script that each version goes through. `results` has one entry per step."""

    def __init__(self, lab, aegisctl, status_socket):
        self.lab, self.ctl, self.results = lab, [aegisctl, "-s", status_socket], {}
        self.sources = (f"127.0.{2 + n // 250}.{1 + n % 250}" for n in itertools.count())

    def send(self, listener, method, url, outcome):
        """Each request has its own source address, so that no result depends on the timing of a rate limit."""
        address, port = re.match(r'"?(?:(.*):)?(\d+)', as_list(listener["bind"])[0]).groups("")
        host, _, path = url.partition("/")
        body = "ab" * (method == "POST")
        with contextlib.suppress(ConnectionError, ssl.SSLError, http.client.HTTPException), \
                contextlib.ExitStack() as stack:
            s = stack.enter_context(socket.create_connection(
                (address if address.startswith("127.") else "127.0.0.1", port), TIMEOUT, (next(self.sources), 0)))
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if "tls" in listener or listener["mode"] == '"passthrough"':
                s = stack.enter_context(self.lab.client.wrap_socket(s, server_hostname=host))
            s.sendall(f"{method} /{path} HTTP/1.1\r\nHost: {host}\r\nX-Outcome: {outcome}\r\nConnection: close\r\n"
                      f"Authorization: Basic dXNlcjpzZWNyZXQ=\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            response = stack.enter_context(http.client.HTTPResponse(s))
            response.begin()
            response.read()
            return f"{response.status} {response.headers['X-Served'] or response.headers['Location'] or '-'}"
        return "closed"

    def request(self, phase, listener, method, url, outcome=200):
        result = self.send(listener, method, url, outcome)
        self.results[f"{phase}: {method} {url} on {listener['name'][1:-1]}"] = result
        return result

    def command(self, command):
        """A check waits until the node reports no late heartbeats, which a busy test machine causes at any time."""
        def run():
            done = subprocess.run([*self.ctl, *command.split()], capture_output=True, text=True, timeout=TIMEOUT)
            return None if "--check" in command and "sends heartbeats late" in done.stdout else done
        return wait_until(run, 30, "heartbeats to be on time")

    def commands(self, phase, *commands):
        for command in commands:
            done = self.command(command)
            self.results[f"{phase}: {command}"] = f"exit {done.returncode}"
            if done.returncode and phase != "many failures":
                print(f"{phase}: {self.ctl[0]} {command}:\n{done.stdout}{done.stderr}")

    def play(self, conf, urls):
        served = [(listener, url) for listener in conf["listeners"] for url in urls for method in ("GET", "POST")
                  if self.request("healthy", listener, method, url).startswith("200 127.")]
        listener, url = served[0] if served else (conf["listeners"][0], urls[0])
        host, checks = url.partition("/")[0], [f"diagnose --check {url}", "diagnose --check"]
        self.commands("healthy", checks[0])
        if not served:
            return
        for method, outcome in ("GET", 404), ("GET", 500), ("POST", "close"), ("GET", 200):
            self.request(f"few failures, {outcome}", listener, method, url, outcome)
        self.commands("few failures", *checks)
        if listener["mode"] == '"http"':
            for n, outcome in enumerate([503] * 8 + ["malformed"]):
                self.request(f"many failures, {n}", listener, "GET", url, outcome)
            self.commands("many failures", *checks, "status")
        backend = conf["backends"][0]
        server = f"{backend['name'][1:-1]}/{backend['servers'][0]['name'][1:-1]}"
        for command in f"drain {server}", "reload", f"maint {host}":
            self.commands("changes", command)
            for n in range(2):
                self.request(f"after {command.split()[0]}, {n}", listener, "GET", url)


class BehaviorLab(contextlib.ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.root = Path(self.enter_context(tempfile.TemporaryDirectory()))  # `folder` can be too long for a socket
        self.samples, self.pem = examples.sample_files(folder), folder / "lab.pem"
        names = ",".join(f"DNS:{domain},DNS:*.{domain}" for domain in DOMAINS)
        Authority(folder, 0).openssl("req -x509 -nodes -days 90 -subj /CN=lab -keyout lab.key -out lab.crt "
                                     f"-addext subjectAltName={names},DNS:other.example {Authority.KEY}")
        self.pem.write_text((folder / "lab.crt").read_text() + (folder / "lab.key").read_text())
        self.samples[r"\.(pem|crt|cer|key)$"] = self.pem.read_text()  # also as the CA of clients and servers
        self.client = ssl._create_unverified_context(certfile=self.pem)
        self.machine = self.enter_context(loopback_namespace())
        self.enter_context(ThreadedServer(("", SERVER_PORT), ReportingHandler, context=tls_context(self.pem, self.pem)))

    def write(self, text):
        """Returns a configuration file in a new folder."""
        folder = Path(tempfile.mkdtemp(dir=self.root))
        (folder / "conf").write_text(f"""{text} node = "lb"; workers = 1; state_dir = "{folder}/state";
            status = {{ socket = "{folder}/socket"; http = {{ bind = "127.0.0.1:8081"; }}; }};""")
        return folder / "conf"

    def prepare(self, aegislb, texts):
        """Yields each example that has a listener or a backend: as a local file's text, and as `aegislb` reads it."""
        for file, _ in examples.loadable(aegislb, texts, self.root, self.samples):
            if text := localize(file.read_text(), self.pem):
                printed = examples.run(aegislb, self.write(text), "--print-config")
                assert printed.returncode == 0, text + printed.stderr
                yield text, parse(printed.stdout)

    def observe(self, aegislb, aegisctl, text, conf):
        """Returns the results of a new daemon."""
        def is_ready():
            assert daemon.running(), text + daemon.log()
            with contextlib.suppress(FileNotFoundError, ConnectionError), socket.socket(socket.AF_UNIX) as s:
                s.settimeout(TIMEOUT)
                s.connect(str(file.parent / "socket"))
                s.sendall(b"show info\n")
                return s.recv(1)

        file = self.write(text)
        run = Run(self, aegisctl, file.parent / "socket")
        daemon = Process(self.machine, file.parent, aegislb, "-f", file)
        try:
            wait_until(is_ready, 30, "the status socket")
            run.play(conf, examples.queries(text))
            daemon.popen.terminate()
            assert daemon.exit_status(60) == 0, text + daemon.log()
        finally:
            daemon.kill()
            print(daemon.log())  # for harness.denials
        return run.results
