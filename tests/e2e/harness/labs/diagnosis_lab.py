"""One aegislb on loopback, and servers that are broken in many ways. Each fault gets its own listener and host."""

import contextlib
import json
import re
import select
import socket
import socketserver
import ssl
import struct
import subprocess
import threading
import time
from string import Template

from harness import actors
from harness.lab import SLOW, Process, wait_until
from harness.labs.mtls_lab import KEY, LONG_AGO, Ca, unused_port
from harness.peers import frames, packaged_servers
from harness.peers.threaded_server import ThreadedServer, tls_context

SHORT, LONG = '"150ms"', '"1m"'  # a timeout that a pause() exceeds, and one that nothing does
PLAIN, TLS, H2C, PROXY, TLS_PROXY, CLOSING, ODD, ODD_TLS, H2_TLS, SSH, DEAD, REDIS, CADDY = range(9001, 9014)
H2C_ONLY = 9014

CONF = """
node = "lb"; workers = 1; state_dir = "$dir/state"; log = { target = "stderr"; };
limits = { graceful_stop = $graceful_stop; $limits }; status = { socket = "$dir/aegislb.sock"; };
listeners = ( { name = "$name"; mode = "$mode"; bind = ["$bind:$port"]; $listener $certificates $routing } );
backends = ( { name = "$name"; health = "off"; retries = $retries; $backend
               servers = ( { name = "$server_name"; address = "$address:$server"; $server_keys } ); } );
$top
"""
ROUTING = {"http": 'routes = ( { host = ["$routed"]; backend = "$name"; $route } $routes );',
           "passthrough": 'routes = ( { sni = ["$routed"]; backend = "$name"; $route } );',
           "tcp": 'default_backend = "$name";'}
DEFAULTS = dict(mode="http", tls=None, certificate="site", routed="$host", address="127.0.0.1", server=PLAIN,
                server_name="s", bind="127.0.0.1", retries=0,
                graceful_stop='"0s"', limits="", listener="", route="", routes="", backend="", server_keys="", top="")

NGINX = Template(f"""
daemon off; master_process off; user root root; pid $dir/pid; error_log $dir/error.log;
events {{ }}
http {{
    access_log off; client_body_temp_path $dir/t1; proxy_temp_path $dir/t2; fastcgi_temp_path $dir/t3;
    uwsgi_temp_path $dir/t4; scgi_temp_path $dir/t5; ssl_certificate $pem; ssl_certificate_key $pem;
    large_client_header_buffers 4 32k;
    server {{
        listen {PLAIN}; listen {TLS} ssl; listen {H2C} http2; listen {PROXY} proxy_protocol;
        listen {TLS_PROXY} ssl proxy_protocol;
        location / {{ return 200 "ok"; }}
        location /.env {{ return 444; }}
        location /broken {{ return 500; }}
        location /secure {{
            if ($$http_x_forwarded_proto != https) {{ return 301 http://$$http_host$$request_uri; }}
            return 200 "ok";
        }}
    }}
    server {{ listen {CLOSING}; return 444; }}
}}
""")


def nginx_version():
    return tuple(map(int, re.search(r"/(\d+)\.(\d+)\.(\d+)", packaged_servers.output("nginx", "-v")).groups()))


def advice_in(report):
    """Returns the text after the first fix or possible remedy."""
    return "".join(re.split("(?:fix|possible remedy): ", report, maxsplit=1)[1:])


def reset(s):
    s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    s.close()


def drain(s):
    """Returns what arrives until the connection ends, in whatever way."""
    data = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while more := s.recv(65536):
            data += more
    return data


class OddServer(socketserver.BaseRequestHandler):
    """The path selects how it misbehaves until the lab is fixed."""

    def handle(self):
        s, lab = self.request, self.server.lab
        request = s.recv(65536)
        path = request.split()[1] if request.startswith((b"GET", b"POST")) else b""
        head = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n"
        if path == b"/tunnel":
            s.sendall(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            lab.pause(s)
            return s.sendall(b"ok")
        if path == b"/hold":
            lab.holds.release()
            lab.released.wait()
        if path == b"/slow":
            lab.pause(s)
        if path == b"/spaced" and not lab.is_fixed:
            head = head.replace(b"Connection:", b"Bad\0Name:")
        s.sendall(head + b"o")
        if path == b"/stream":
            lab.pause(s)
        if path != b"/cut" or lab.is_fixed:
            s.sendall(b"k")


class Http2Only(socketserver.BaseRequestHandler):
    """Responds to each request with 200, and closes for any other protocol, as gRPC servers do."""

    def handle(self):
        stream = self.request.makefile("rb")
        if not stream.read(24).startswith(b"PRI "):
            return
        self.request.sendall(frames.frame(4, 0, 0))
        while len(head := stream.read(9)) == 9:
            stream.read(int.from_bytes(head[:3], "big"))
            if head[3:5] == b"\4\0":
                self.request.sendall(frames.frame(4, 1, 0))
            if head[3] == 1:
                number = int.from_bytes(head[5:], "big")
                self.request.sendall(frames.frame(1, 4, number, b"\x88") + frames.frame(0, 1, number, b"ok"))


class EagerHttp2Only(Http2Only):
    """Sends its SETTINGS before it reads the preface, so an HTTP/1.1 client receives a frame."""

    def handle(self):
        self.request.sendall(frames.frame(4, 0, 0))
        super().handle()


class Greeter(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(b"SSH-2.0-OpenSSH_9.2p1\r\n")
        self.request.recv(65536)


class Daemon(actors.Balancer):
    def write_conf(self, folder, **changes):
        values = {**DEFAULTS, "dir": folder, "pki": folder.parent, **changes}
        values["routing"] = ROUTING[values["mode"]]
        tls = 'tls = { certificates = ["$pki/$certificate.pem"]; $tls };'
        values["certificates"] = "" if values["tls"] is None else tls
        text = CONF
        for _ in range(3):
            text = Template(text).safe_substitute(values)
        self.conf.write_text(text)


class DiagnosisLab(actors.Site):
    def __init__(self, namespace, folder):
        super().__init__(None, None, folder)
        self.namespace, self.is_fixed, self.sockets = namespace, False, []
        self.holds, self.released = threading.Semaphore(0), threading.Event()
        self.make_certificates()
        self.start_servers()
        self.select("first")
        self.restart()

    def machine(self, name):
        return self.namespace

    def make_certificates(self):
        ca, other = Ca(self.folder, "ca"), Ca(self.folder, "other")
        ca.issue("site", "server")
        other.issue("foreign", "server")
        other.issue("stranger")
        ca.openssl(f"req -x509 {KEY} -subj /CN=named.test -addext subjectAltName=DNS:named.test "
                   "-keyout named.key -out named.crt")
        (self.folder / "named.pem").write_text(ca.read("named.crt") + ca.read("named.key"))
        for name in "alice", "revoked":
            ca.issue(name)
        ca.issue("expired", options=f"-startdate {LONG_AGO} -enddate {LONG_AGO}")
        (self.folder / "ca.crl").write_text(ca.crl("revoked"))
        (self.folder / "other.crl").write_text(other.crl())
        (self.folder / "both.crt").write_text(ca.read("ca.crt") + ca.read("other.crt"))
        ca.openssl("req -nodes -newkey rsa:2048 -subj /CN=rsa -keyout rsa.key -out rsa.csr")
        ca.openssl("ca -batch -notext -config ca.cnf -extensions server -in rsa.csr -out rsa.crt")
        (self.folder / "rsa.pem").write_text(ca.read("rsa.crt") + ca.read("rsa.key"))

    def start_servers(self):
        folder, pem = self.folder / "nginx", self.folder / "site.pem"
        folder.mkdir()
        (folder / "nginx.conf").write_text(NGINX.substitute(dir=folder, pem=pem))
        self.start_program("nginx", CLOSING, "nginx", "-p", folder, "-c", folder / "nginx.conf")
        h2 = tls_context(pem, pem)
        h2.set_alpn_protocols(["h2"])
        for port, handler, tls in ((ODD, OddServer, None), (ODD_TLS, OddServer, tls_context(pem, pem)),
                                   (H2_TLS, Http2Only, h2), (H2C_ONLY, EagerHttp2Only, None), (SSH, Greeter, None)):
            self.others.append(ThreadedServer(("127.0.0.1", port), handler, tls, lab=self))

    def start_program(self, name, port, *command):
        self.backends[name] = Process(self.namespace, self.folder / name, *map(str, command))
        wait_until(lambda: packaged_servers.listens(self.namespace, port), 30, name)

    def restart(self, **settings):
        if self.balancer:
            self.end_balancer()
        self.balancer = Daemon(self, **self.identity, **settings)

    def select(self, name):
        """Begins a fault."""
        self.release()
        self.host, self.port = f"{name.replace('_', '-')}.example.test", unused_port()
        self.identity = dict(name=name, host=self.host, port=self.port)
        self.is_fixed = False

    def configure(self, **settings):
        self.settings = {**DEFAULTS, **settings}
        self.balancer.write_conf(self.balancer.folder, **self.identity, **settings)
        reply = self.balancer.ask("reload")
        assert not reply.strip(), reply

    def release(self):
        """Ends the connections that were held open."""
        self.released.set()
        while self.sockets:
            self.sockets.pop().close()
        self.holds, self.released = threading.Semaphore(0), threading.Event()

    def pause(self, s):
        """Outlasts a SHORT timeout. While that is set, waits until it has ended the connection."""
        if not self.is_fixed:
            drain(s)
            raise ConnectionAbortedError
        time.sleep(0.3)

    def failures(self, host=""):
        return json.loads(self.balancer.ask(f"show failures {host} json"))["failures"]

    def own_failures(self):
        return [f for f in self.failures() if f["listener"] == self.identity["name"]]

    def diagnose(self, path="", *options):
        is_plain_tcp = self.settings["mode"] == "tcp" and self.settings["tls"] is None
        name = self.identity["name"] if is_plain_tcp else self.host + path
        command = [actors.AEGISCTL, "-s", self.balancer.socket, "diagnose", *options, name]
        return subprocess.run(command, capture_output=True, text=True, timeout=60 * SLOW).stdout

    # Clients. Each returns whether it was served.

    def connect(self, source="127.0.0.7"):
        self.sockets.append(socket.create_connection(("127.0.0.1", self.port), 30 * SLOW, (source, 0)))
        return self.sockets[-1]

    def secure(self, s, sni=True, certificate=None, alpn=None, ca="ca", old=False, ciphers=None):
        context = ssl.create_default_context(cafile=self.folder / f"{ca}.crt")
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if certificate:
            context.load_cert_chain(self.folder / f"{certificate}.pem")
        if alpn:
            context.set_alpn_protocols([alpn])
        if old or ciphers:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(ciphers or "DEFAULT")
        self.sockets.append(context.wrap_socket(s, server_hostname=self.host if sni is True else sni))
        return self.sockets[-1]

    def head(self, path="/", headers="", method="GET", version="1.1"):
        return f"{method} {path} HTTP/{version}\r\nHost: {self.host}\r\n{headers}Connection: close\r\n\r\n".encode()

    def open(self, prefix=b"", plain=False, **tls):
        s = self.connect()
        s.sendall(prefix)
        uses_tls = self.settings["tls"] is not None or self.settings["mode"] == "passthrough"
        return self.secure(s, **tls) if uses_tls and not plain else s

    def get(self, path="/", headers="", body=b"", method="GET", version="1.1", **options):
        with contextlib.suppress(ConnectionError, ssl.SSLError), self.open(**options) as s:
            s.sendall(self.head(path, headers, method, version) + body)
            return is_served(s)
        return False

    def hold(self):
        """Starts a request that the server leaves unanswered until release()."""
        s = self.open()
        s.sendall(self.head("/hold"))
        assert self.holds.acquire(timeout=30 * SLOW)
        return s

    def has_reply(self, s, seconds):
        return bool(select.select([s], [], [], seconds)[0])


def is_served(s):
    return bool(re.match(rb"(?s)HTTP/1\.. (200|101) .*\r\n\r\n(2\r\n)?ok", drain(s)))
