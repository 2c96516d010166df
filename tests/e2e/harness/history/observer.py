"""Observes two worlds from outside, and lists their differences.

Each probe returns a dict of observations. Counts for rate limits and bans carry over a reload, so every run of a probe
has new client addresses, which are the same in both worlds.
"""

import base64
import collections
import csv
import difflib
import functools
import itertools
import json
import random
import re
import socket
import ssl
import time
import zlib

from cryptography import x509

from harness.history.edits import HOSTS, SPARE_PORTS
from harness.history.nodes import CONTAINER_HOSTS
from harness.history.servers import read_headers
from harness.lab import SLOW, inside
from harness.labs.cluster.shared_lab import PASSWORD

FRIEND, GUEST, STRANGER, PROXY = range(20, 24)
ATTEMPTS, PATIENCE = 60, 40 * SLOW  # a difference must outlast both; the differing probes share the attempts
# Values that differ between two fresh starts: random identifiers, signed cookies and times.
NOISE = re.compile(r"(lb[12]=|aegislb-\w+=)[\w.-]+|(x-request-id:|retry-after:|-reset:|date:).*")


def login(user):
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


REQUESTS = {
    "anonymous": dict(headers={"Authorization": None, "Cookie": None}),
    "other user": dict(path="/api/x?one=2", headers={"Authorization": login("bob"), "X-One": "2", "Cookie": "one=2"}),
    "other path": dict(path="/other?one=1"),
    "shorter path": dict(path="/api?one=1"),
    "server error": dict(headers={"X-Fail": "{source}"}),
    "preflight": dict(method="OPTIONS", headers={"Access-Control-Request-Method": "PUT"}),
    "upload": dict(method="POST", body=b"x" * 20),
    "large head": dict(headers={f"X-{number}": "x" * 50 for number in range(40)}),
}


@functools.cache
def tls_context(certificate=None, newest=ssl.TLSVersion.TLSv1_3, protocols=("http/1.1",)):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, newest
    context.set_alpn_protocols(protocols)
    if certificate:
        context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    return context


@functools.cache
def describe_certificate(der):
    leaf = x509.load_der_x509_certificate(der)
    names = [sorted(map(str, extension.value)) for extension in leaf.extensions
             if isinstance(extension.value, x509.SubjectAlternativeName)]
    return leaf.subject.rfc4514_string(), names, leaf.public_key().key_size


class Visitor:
    """A minimal HTTP/1.1 client. http.client would take most of the test's CPU time."""

    def __init__(self, node, port, host, network, number):
        self.file = None
        self.node, self.port, self.host, self.network = node, port, host, network
        self.source, self.cookie = f"10.{network}.{number // 250 % 250}.{number % 250 + 1}", None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.file:
            self.file.close()
            self.socket.close()
        self.file = None

    def connect(self, context=None):
        s = socket.create_connection((self.node.address, self.port), 30 * SLOW, (self.source, 0))
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.network == PROXY:
            s.sendall(f"PROXY TCP4 {self.source.replace('10.23.', '10.20.')} 10.10.10.9 1 2\r\n".encode())
        if self.port in (443, 8443) and self.host != "no-tls":
            s = (context or tls_context(self.node.world.files / "one.pem")).wrap_socket(s, server_hostname=self.host)
        return s

    def exchange(self, request):
        if not self.file:
            self.socket = self.connect()
            self.file = self.socket.makefile("rb")
        self.socket.sendall(request)
        if not (status := self.file.readline()[9:12].decode("latin-1")):
            raise ConnectionResetError
        fields = dict(headers := read_headers(self.file))
        content = self.file.read(int(fields.get("content-length", 0)))
        while "transfer-encoding" in fields and (chunk := self.file.read(int(self.file.readline(), 16) + 2)[:-2]):
            content += chunk
        if fields.get("content-encoding") == "gzip":  # ISA-L's output can differ between processes
            content = zlib.decompressobj(31).decompress(content)
        if fields.get("connection") == "close":
            self.__exit__()
        return status, headers, content

    def ask(self, method="GET", path="/api/x?one=1", headers={}, body=b""):
        """Returns the server that responded, or else the status, and the lines that describe the response."""
        headers = {"X-Key": self.source, "Authorization": login("alice"), "X-One": "1", "X-Two": "1", "Cookie": "one=1",
                   "Origin": "https://one.test", "Accept-Encoding": "zstd, gzip",
                   "X-Forwarded-For": re.sub(r"^10\.\d+", "10.20", self.source), **headers}
        headers |= {"Host": self.host, "Content-Length": len(body)}
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items() if value).format(source=self.source)
        try:
            status, headers, content = self.exchange(f"{method} {path} HTTP/1.1\r\n{head}\r\n".encode() + body)
        except (OSError, ValueError) as error:
            self.__exit__()
            outcome = "refused" if isinstance(error, ConnectionRefusedError) else "closed"
            return outcome, [outcome]
        lines = [f"{name}: {value}" for name, value in headers]
        self.cookie = next((line[12:].split(";")[0] for line in lines if re.match("set-cookie: (aegis)?lb", line)),
                           None)
        server = dict(headers).get("x-server")
        lines = [line for line in lines if not line.startswith(("x-server", "x-seen", "content-length"))]
        lines += [f"server got {part}" for part in dict(headers).get("x-seen", "").split('", "')]
        if server or len(content) < 100:  # the status page and the challenge differ each time
            lines.append(f"body {content[:20]} {zlib.crc32(content)}")
        return server or status, [status, *NOISE.sub(r"\1\2", "\n".join(lines)).split("\n")]

    def ask_once(self, *request):
        with self:
            return self.ask(*request)

    def handshake(self, context):
        try:
            with self.connect(context) as s:
                return [*describe_certificate(s.getpeercert(True)), s.version(), s.cipher()[0],
                        s.selected_alpn_protocol(), s.version() == "TLSv1.2" and s.session.has_ticket]
        except OSError:
            return "failed"


def shares(servers):
    """Returns the servers of one cycle, wherever it starts, or the set of servers if there is no cycle."""
    period = next((n for n in range(1, len(servers) // 2 + 1) if servers[n:] == servers[:-n]), None)
    return sorted(servers[:period] if period else set(servers))


def probe_choice(port, host, node, number):
    """Finds the servers that one client gets, the limit of its requests, and the servers of other clients."""
    visit = functools.partial(Visitor, node, port, host, FRIEND)
    with visit(number) as visitor:
        ask, count = (visitor.ask, 14) if port in (443, 8080) else (visitor.ask_once, 6 if port == 8443 else 10)
        cookies, outcomes = {}, []
        while len(outcomes) < count and outcomes not in (["404"], ["refused"], ["closed"], ["301"], ["421"]):
            outcomes.append(ask()[0])
            cookies[outcomes[-1]] = visitor.cookie
    servers = [outcome for outcome in outcomes if outcome.startswith("lb-")]
    found = {"shares": shares(servers), "other outcomes": collections.Counter(o for o in outcomes if o not in servers)}
    found["by source"] = len(set(servers)) == 1 and [visit(number + i).ask_once()[0] for i in range(1, 4)]
    with visit(number + 5) as visitor:
        found["by cookie"] = {server: {visitor.ask(headers={"Cookie": f"one=1; {cookie}"})[0] for _ in range(2)}
                              for server, cookie in cookies.items() if cookie}
    return found


def probe_responses(port, host, node, number):
    visit = functools.partial(Visitor, node, port, host)
    with visit(FRIEND, number) as visitor:
        found = {"plain": visitor.ask()[1]}
        if port in (443, 8080):
            found |= {name: visitor.ask(**request)[1] for name, request in REQUESTS.items()}
    for i, network in enumerate([GUEST, STRANGER, PROXY], 1):
        found[f"from 10.{network}"] = visit(network, number + i).ask_once()[1]
    return found


def probe_status(port, host, node, number):
    return {"status": Visitor(node, port, host, FRIEND, number).ask_once()[1][0]}


def probe_tls(host, newest, node, number):
    context = tls_context(None, newest, ("h2", "http/1.1"))
    return {"handshake": Visitor(node, 443, host, FRIEND, number).handshake(context)}


def probe_status_page(node, number):
    return {(port, network, method): Visitor(node, port, "status.example.org", network, number).ask_once(
        method, "/")[0] for port in (8081, 8082) for network in (FRIEND, GUEST) for method in ("GET", "POST")}


def probe_logs(node, number):
    """Finds the files that get the line of a request and the line of a command, and their formats."""
    paths = [node.folder / name for name in ("output.log", "one.log", "two.log", "one.access", "two.access")]
    sizes = {path: path.stat().st_size for path in paths if path.exists()}
    visitor = Visitor(node, 80, HOSTS[0], FRIEND, number)
    visitor.ask_once("GET", f"/logged-{number}")
    banned = visitor.source.replace("10.20.", "10.99.")
    node.ask(f"ban {banned} for 1s")
    time.sleep(0.3)
    return {"destinations": sorted({
        (path.name, kind, line.startswith("{")) for path, size in sizes.items()
        for line in path.read_bytes()[size:].decode(errors="replace").splitlines()
        for kind, mark in (("request", f"/logged-{number}"), ("command", banned)) if mark in line})}


def probe_machine(node, _):
    """Either node may hold a VIP, so the addresses are those of the whole world."""
    sockets = map(str.split, node.run("ss", "-Hltun").stdout.splitlines())
    return {"ports": sorted({(words[0], words[4]) for words in sockets if int(words[4].rpartition(":")[2]) < 10000}),
            "addresses": sorted(re.findall(r"inet (\S+)", "".join(
                other.run("ip", "-4", "address").stdout for other in node.world.nodes))),
            "Redis logins": sorted(set(map(str, list(node.mocks.logins.values()))))}


def probe_reports(node, _):
    """Reads the fields of the status socket's reports that do not describe the past."""
    def rows(entries, fields=""):
        return [" ".join(f"{name}={entry[name]}" for name in fields.split() or entry if name != "line")
                for entry in entries]

    def without_waits(routes):
        """Only a node that saw a container stop waits for its restart."""
        return [{name: value for name, value in route.items() if name not in ("backends", "awaits", "restart_wait_ms")}
                if route.get("closed") or str(route.get("response")).startswith("closed") else route
                for route in routes]

    def report(subject, part=None):
        text = node.ask(f"show {subject} json").replace(str(node.folder), "")
        return [] if text[0] not in "[{" else json.loads(text).get(part, []) if part else json.loads(text)
    # The empty backend of a container that has stopped stays for its alert; see doc/internals/discovery.md.
    stat = [row for row in csv.DictReader(node.ask("show stat").lstrip("# ").splitlines())
            if not (row["pxname"].startswith("docker:") and row["svname"] == "BACKEND" and row["act"] == "0")]
    return {
        "stat": sorted(rows(stat, "pxname svname status weight act bck slim addr mode algo check_rise check_fall")),
        "health": sorted(rows(report("health"), "backend server address state admin")),
        "routes": rows(without_waits(report("routes"))),
        "certs": sorted(rows(report("certs"), "listener names key_type trouble")),
        "discovery": rows(without_waits(report("discovery", "routes"))) + report("discovery", "skipped"),
        "dns": sorted(rows(report("dns"), "name error records")),
        "alerts": rows(report("alerts", "targets"), "name type min_severity"),
        "members": sorted(rows(report("cluster", "members"), "name role state")),
        "vips": sorted(rows(report("cluster", "vips"), "address interface")),
        "services": sorted(f"{entry['host']} {row}" for entry in report("services", "hosts")
                           for row in rows(entry["nodes"], "node listener state certificate")),
        "limits": {name: usage["limit"] for name, usage in report("usage").items()
                   if name != "servers"},  # that table gets its size at the start; see doc/limits.md
    }


class Comparison:
    """Repeats a probe until each of its observations has been equal in both worlds. That gives health checks, discovery
    and certificates their time, and lets a random choice of servers agree."""

    def __init__(self, aged, fresh):
        self.worlds, self.numbers, self.served = (aged, fresh), itertools.count(0, 6), 0

    def probe_checks(self, node, _):
        """The window is longer than any interval. It soon forgets the other Host that every twelfth check tries."""
        since = max(self.since, time.monotonic() - 7)
        return {" ".join(check): "received" for check, at in node.mocks.checks.copy().items() if at > since}

    def probes(self, tree):
        plain = next(listener for listener in tree["listeners"] if listener["name"] == "plain")
        targets = [(443, site["host"][-1]) for site in tree["sites"]]
        targets += [(8080, route["host"][-1]) for route in plain["routes"]]
        targets += [(8080, host) for host in CONTAINER_HOSTS] + [(port, "no-tls") for port in [8443, *SPARE_PORTS]]
        targets += [(8443, HOSTS[0])]
        hosts = [*HOSTS, *CONTAINER_HOSTS, "unknown.example.org"]
        return [*((probe, *target) for target in targets for probe in (probe_choice, probe_responses)),
                *((probe_status, *target) for target in itertools.product((443, 8080), hosts)
                  if target not in targets),
                *((probe_tls, host, ssl.TLSVersion.TLSv1_3) for host in hosts),
                (probe_tls, HOSTS[0], ssl.TLSVersion.TLSv1_2), (probe_status, 80, HOSTS[0]),
                (probe_choice, 8443, HOSTS[1]), (probe_status_page,),
                (probe_logs,), (probe_machine,), (self.probe_checks,)]

    def differences(self, tree):
        self.since = time.monotonic()
        indexes = range(len(self.worlds[0].nodes))
        # Equal reports show that the fresh nodes have found their containers and each other.
        return (self.settle(dict.fromkeys(itertools.product(indexes, [(probe_reports,)]))) or
                self.settle(dict.fromkeys(itertools.product(indexes, self.probes(tree)))))

    def settle(self, pending):
        began = time.monotonic()
        for attempt in itertools.count():
            for (index, probe), earlier in pending.items():
                if earlier and probe[0] in (probe_choice, probe_responses, probe_status):
                    self.shift(index, *probe[1:])
                aged, fresh = self.observe(index, *probe)
                pending[index, probe] = {name: (aged.get(name), fresh.get(name)) for name in earlier or aged | fresh
                                         if aged.get(name) != fresh.get(name)}
            pending = {task: unequal for task, unequal in pending.items() if unequal}
            if not pending or attempt > 5 + ATTEMPTS / len(pending) and time.monotonic() - began > PATIENCE:
                return [describe(self.worlds[0].nodes[index], probe, name, *values)
                        for (index, probe), unequal in pending.items() for name, values in unequal.items()]
            time.sleep(min(0.1 * attempt, 0.5))

    def shift(self, index, port, host):
        """Sends requests to the fresh node alone, or the worlds could stay at different points of a cycle."""
        with inside(self.worlds[1].network.machines["client"]):
            for number in range(first := next(self.numbers), first + random.randrange(4)):
                Visitor(self.worlds[1].nodes[index], port, host, FRIEND, number).ask_once()

    def observe(self, index, probe, *arguments):
        number, results = next(self.numbers), []
        if probe == self.probe_checks:
            time.sleep(max(0, self.since + 2.5 - time.monotonic()))
        for world in self.worlds:
            with inside(world.network.machines["client"]):
                results.append(probe(*arguments, world.nodes[index], number))
        self.served += bool(results[1].get("shares"))
        return results


def describe(node, probe, name, aged, fresh):
    if isinstance(aged, list) and isinstance(fresh, list) and len(aged) + len(fresh) > 16:
        changes = difflib.unified_diff(list(map(str, aged)), list(map(str, fresh)), "aged", "fresh", n=1, lineterm="")
    else:
        changes = [f"aged:  {aged}", f"fresh: {fresh}"]
    return "\n    ".join([f"{node.name}: {probe[0].__name__}{probe[1:]}: {name}", *itertools.islice(changes, 30)])
