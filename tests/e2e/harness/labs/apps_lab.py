"""Applications behind aegislb or Caddy, each with its defaults, in a network namespace that has only loopback."""

import base64
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import time

import pytest

from harness import actors, lab
from harness.labs.endpoints import Daemon
from harness.peers import threaded_server

PROXIES = ["aegislb", pytest.param("caddy", marks=pytest.mark.long)]
GRPC_PEER = [sys.executable, str(pathlib.Path(threaded_server.__file__).with_name("grpc_peer.py"))]
DOWNLOAD = 24 << 20  # more than the socket buffers hold

CADDY_OPTIONS = """{{
    admin off
    auto_https disable_certs
    skip_install_trust
    ocsp_stapling off
    storage file_system {folder}/data
    {options}
}}
"""


class PathHandler(http.server.BaseHTTPRequestHandler):
    """The path selects a behaviour, and the query is the length of its pause in seconds."""

    protocol_version = "HTTP/1.1"

    def begin(self, status=200, **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()

    def reply(self, body, status=200):
        self.begin(status, Content_Length=len(body))
        self.wfile.write(body)

    def read_body(self):
        if "Content-Length" in self.headers or "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def send_events(self, pause):
        self.begin(Content_Type="text/event-stream", Transfer_Encoding="chunked")
        self.wfile.write(b"6\r\nfirst \r\n")
        time.sleep(pause)
        self.wfile.write(b"6\r\nsecond\r\n0\r\n\r\n")

    def accept_websocket(self):
        digest = hashlib.sha1(f"{self.headers['Sec-WebSocket-Key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode())
        self.begin(101, Connection="Upgrade", Upgrade="websocket",
                   Sec_WebSocket_Accept=base64.b64encode(digest.digest()).decode())
        self.close_connection = True

    def serve(self):
        path, _, query = self.path.partition("?")
        if "Upgrade" in self.headers:
            self.accept_websocket()
        elif path == "/events":
            self.send_events(float(query))
        elif path == "/download":
            self.reply(bytes(int(query or DOWNLOAD)))
        elif path == "/busy":  # reads the upload late
            time.sleep(float(query))
            self.reply(b"%d" % len(self.read_body()))
        elif path == "/work":
            body = self.read_body()
            time.sleep(float(query))
            self.reply(body or b"done")
        elif path == "/headers":
            self.reply(json.dumps({name.lower(): value for name, value in self.headers.items()}).encode())
        else:
            self.reply(f"{self.server.name} {self.headers['Host']}".encode() + self.read_body())

    do_GET = do_POST = do_PUT = do_MOVE = serve

    def log_message(self, *_):
        pass


class Bed(actors.Site):
    """The names a.test and b.test have one certificate each. Servers use `server_pem`, which is valid for neither."""

    def __init__(self, proxy, machine, authority, folder):
        super().__init__(None, authority, folder)
        self.proxy, self.namespace = proxy, machine
        self.pems = {name: self.certificate(name) for name in ("a.test", "b.test")}
        self.server_pem = self.certificate("server.test")

    def machine(self, name):
        return self.namespace

    def certificate(self, name):
        folder = self.authority.folder
        if not (folder / f"{name}.pem").exists():
            self.authority.openssl(f"req -x509 -nodes -days 2 -subj /CN={name} -CA ca.pem -CAkey ca.key "
                                   f"-keyout {name}.key -out {name}.pem -addext subjectAltName=DNS:{name} "
                                   f"-addext basicConstraints=CA:FALSE {self.authority.KEY}")
        path = self.folder / f"{name}.pem"
        path.write_text("".join((folder / f"{name}.{part}").read_text() for part in ("pem", "key")))
        return path

    def application(self, port=8080, name="app", tls=False, address="127.0.0.1", handler=PathHandler):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        server = type("Server", (threaded_server.ThreadedServer,), {"address_family": family})
        context = threaded_server.tls_context(self.server_pem, self.server_pem) if tls is True else tls
        self.others.append(server((address, port), handler, context, name=name))
        return self.others[-1]

    def program(self, name, port, *command, **options):
        """Starts a program, and waits until it listens."""
        if not shutil.which(command[0]):
            pytest.skip(f"{command[0]} is not installed")
        self.backends[name] = process = lab.Process(self.namespace, self.folder / name, *command, **options)

        def listens():
            assert process.running(), process.log()
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", port)) == 0

        lab.wait_until(listens, 60, name)
        return process

    def with_hosts(self, text):
        """Returns a command prefix that gives a program its own /etc/hosts."""
        (self.folder / "hosts").write_text(text + "\n")
        return ["unshare", "--mount", "sh", "-c", f'mount --bind {self.folder}/hosts /etc/hosts && exec "$@"', "sh"]

    def grpc_server(self, port=50051, tls=False):
        return self.program("grpcio", port, *GRPC_PEER, "serve", str(port), *[str(self.server_pem)] * tls)

    def grpc_call(self, name="a.test", pause=0, port=443):
        ca = [self.authority.pem] * (port == 443)
        return self.output(*GRPC_PEER, "call", f"127.0.0.1:{port}", name, str(pause), *ca)

    def text(self, sites, https="", listeners="", more=""):
        certificates = ", ".join(f'"{path}"' for path in self.pems.values())
        return f"""sites = ( {sites} ); {more}
            listeners = ( {{ name = "https"; tls = {{ certificates = [{certificates}]; }}; {https} }}
                          {"," if listeners else ""} {listeners} );"""

    def serve(self, sites, caddy=None, caddy_options="", **keys):
        """Starts the proxy. `caddy` maps each site address to the arguments of its reverse_proxy."""
        if self.proxy == "aegislb":
            self.balancer = Daemon(self, text=self.text(sites, **keys))
            return
        if "trusted_proxies" in caddy_options and subprocess.check_output(["caddy", "version"]).startswith(b"2.6.2"):
            pytest.skip("Debian's Caddy 2.6.2 has no global trusted_proxies")
        folder = self.folder / "caddy"
        folder.mkdir()
        text = CADDY_OPTIONS.format(folder=folder, options=caddy_options)
        for address, upstream in caddy.items():
            tls = f"tls {self.pems[address]} {self.pems[address]}" if address in self.pems else ""
            text += f"{address} {{\n{tls}\nreverse_proxy {upstream}\n}}\n"
        (folder / "Caddyfile").write_text(text)
        process = self.program("caddy", 443, *self.with_hosts("127.0.0.1 localhost\n::1 localhost"), "caddy", "run",
                               "--config", str(folder / "Caddyfile"),
                               env={"PATH": os.environ["PATH"], "HOME": str(folder)})
        lab.wait_until(lambda: "serving initial configuration" in process.log(), 60, "Caddy")

    def output(self, *command, **options):
        result = subprocess.run(command, capture_output=True, text=True, timeout=200 * lab.SLOW, **options)
        return (result.stdout + result.stderr).strip()

    def curl_command(self, *arguments):
        return ["curl", "-sS", "--noproxy", "*", "--max-time", "180", "--cacert", self.authority.pem,
                "--connect-to", "::127.0.0.1:", *arguments]

    def fetch(self, *arguments, **options):
        """Returns the response body, followed by curl's error if there is one."""
        return self.output(*self.curl_command(*arguments), **options)

    def wait_cause(self, cause, count=1):
        def lines():
            found = [line for line in self.balancer.access_log() if f"cause={cause}" in line and "method=" in line]
            return found if len(found) >= count else None

        return lab.wait_until(lines, 30, f"{count} requests with cause={cause}")


@contextlib.contextmanager
def open_bed(proxy, authority, folder):
    if proxy == "caddy" and not shutil.which("caddy"):
        pytest.skip("caddy is not installed")
    machine = lab.Machine()
    try:
        with lab.inside(machine):
            lab.ip("link set lo up")
            with Bed(proxy, machine, authority, folder) as bed:
                yield bed
    finally:
        machine.end()
