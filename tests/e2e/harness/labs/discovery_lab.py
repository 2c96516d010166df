"""A node on loopback that discovers containers through the socket docker.sock in its folder."""

import collections
import contextlib
import http.client
import http.server
import json
import os
import re
import select
import signal
import socket
import ssl
import subprocess

import pytest
from cryptography import x509

from harness.actors import AEGISLB
from harness.clock import Clock
from harness.lab import SLOW, free_port, wait_until
from harness.labs.reload_lab import Node
from harness.peers.threaded_server import ThreadedServer

NO_DNS = 'dns = { nameservers = ["127.0.0.1:9"]; };'
CONF = """
node = "n"; workers = 2; state_dir = "{folder}/state";
status = {{ socket = "{folder}/socket"; }};
listeners = ( {{ name = "websecure"; mode = "http"; bind = ["127.0.0.1:{port}"]; routes = (
    {{ host = ["file.example"]; respond = {{ body = "{body}"; }}; }} ); }} );
discovery = {{ docker = {{ socket = "{folder}/docker.sock"; entrypoint = "websecure"; }}; }};
"""
PASSWORD, HASH = "secret", "$apr1$6ffvIZTF$Ojd6q59Hzi5aDTWpgd2ns/"


def router(name, rule, **options):
    """Returns a router's labels, without the prefix "traefik."."""
    return {f"http.routers.{name}.{key}": value for key, value in dict(rule=rule, **options).items()}


def login(name, *users):
    """Returns the labels that give a router a login with PASSWORD. The default user is ann."""
    return {f"http.routers.{name}.middlewares": name,
            f"http.middlewares.{name}.basicauth.users": ",".join(f"{user}:{HASH}" for user in users or ["ann"])}


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.server.word)

    def log_message(self, *_):
        pass


class Discovering(Node):
    prefix = ()

    def __init__(self, folder):
        self.folder, self.port, self.conf, self.servers = folder, free_port(), folder / "test.conf", []
        self.pages = []
        self.write()

    def write(self, body="file"):
        self.conf.write_text(CONF.format(folder=self.folder, port=self.port, body=body))

    def use_clock(self, kind=Clock):
        """Returns the clock that the daemon has from its next start."""
        clock = kind(self.folder)
        self.prefix = clock.prefix()
        return clock

    def begin(self):
        with open(self.folder / "log", "a") as log:
            before = self.said().count("serves as")
            self.process = subprocess.Popen([*self.prefix, AEGISLB, "-f", str(self.conf)], stderr=log)
        wait_until(lambda: self.said().count("serves as") > before, what="the start")

    def page(self, word):
        """Starts a server that responds with `word`, and returns its port."""
        self.pages.append(ThreadedServer(("127.0.0.1", 0), Page, word=word.encode()))
        return self.pages[-1].port

    def request(self, host, path="/", headers=()):
        client = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30 * SLOW)
        client.request("GET", path, headers={"Host": host, **dict(headers)})
        answer = client.getresponse()
        body = answer.read().decode()
        client.close()
        return answer.status, body

    def get(self, host, path="/", headers=()):
        status, body = self.request(host, path, headers)
        return body if status == 200 else status

    def wait(self, host, what, path="/"):
        wait_until(lambda: self.get(host, path) == what, what=f"{host}{path} to be {what}")

    def reply_to(self, command):
        """Returns the reply of the status socket, or "" if the daemon is not running. Cheaper to poll than ctl()."""
        with contextlib.suppress(FileNotFoundError, ConnectionError), socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60 * SLOW)
            s.connect(str(self.folder / "socket"))
            s.sendall(command.encode() + b"\n")
            with s.makefile(errors="replace") as reply:
                return reply.read().rstrip("\n") + "\n"
        return ""

    def show(self):
        return self.reply_to("show discovery")

    def problems(self, kind):
        """Returns the problems of one kind by subject."""
        listed = json.loads(self.reply_to("show problems json"))["problems"]
        return {problem["subject"]: problem for problem in listed if problem["kind"] == kind}

    def reloads(self):
        return self.said().count("reloaded, requested")

    def stop(self):
        """Stops the daemon, which after a hot upgrade is no child of this process."""
        pid = int(re.search(r"^Pid: (\d+)", self.ctl("show", "info").stdout, re.M)[1])
        with open(os.pidfd_open(pid)) as process:
            os.kill(pid, signal.SIGTERM)
            assert select.select([process], [], [], 60 * SLOW)[0]
        self.process.wait()

    def end(self):
        for pid in {self.process.pid, *map(int, re.findall(r"^Pid: (\d+)", self.ctl("show", "info").stdout, re.M))}:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.process.wait()
        for page in self.pages:
            page.end()
        assert "Sanitizer" not in self.said(), self.said()


class DiscoveringTls(Discovering):
    """Has an internal CA. `certificates` lists, by host, the certificate that each request got."""

    def __init__(self, folder):
        super().__init__(folder)
        self.certificates = collections.defaultdict(list)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE

    def write(self, body="file"):
        super().write(body)
        self.conf.write_text(self.conf.read_text().replace("routes = (", "tls = { acme = true; }; routes = (")
                             + 'acme = { directory = "internal"; };' + NO_DNS)

    def request(self, host, path="/", headers=()):
        with contextlib.closing(http.client.HTTPConnection(host)) as client:
            client.sock = self.context.wrap_socket(socket.create_connection(("127.0.0.1", self.port), 30 * SLOW),
                                                   server_hostname=host)
            self.certificates[host].append(client.sock.getpeercert(True))
            client.request("GET", path, headers=dict(headers))
            response = client.getresponse()
            return response.status, response.read().decode()

    def await_certificate(self, host):
        """Waits for the first order, and starts the host's record with its certificate."""
        def is_issued():
            self.request(host)
            del self.certificates[host][:-1]
            certificate = x509.load_der_x509_certificate(self.certificates[host][0])
            return host.encode() in certificate.tbs_certificate_bytes and certificate.issuer != certificate.subject
        wait_until(is_issued, 60, f"the certificate of {host}")


@pytest.fixture
def node(tmp_path):
    n = Discovering(tmp_path)
    yield n
    n.end()
