"""A listener that terminates TLS, its certificates and its clients."""

import ctypes
import socket

import _ssl
import pytest

from harness.lab import BALANCER, SLOW
from harness.wire import read_all

PORT = 8443
LISTENER = """, {{
    name = "websecure"; mode = "http"; bind = ["*:8443"];
    tls = {{ certificates = ["{folder}"]; hsts = "365d"; {tls} }};
    timeouts = {{ request = "{request}"; }};
    routes = ( {{ host = ["one.example", "two.example", "*.one.example"]; respond = {{ body = "here\\n"; }}; }},
               {{ host = ["one.example"]; path = "/own"; respond = {{ status = 200; }};
                  headers = {{ response_set = ( {{ name = "Strict-Transport-Security"; value = "max-age=1"; }} ); }}; }},
               {{ host = ["old.example"]; redirect = {{ host = "one.example"; }}; }} );
    {listener}
}}"""


class Certificates:
    """A folder of certificates that the lab's authority signed."""

    def __init__(self, authority, folder):
        self.authority, self.folder = authority, folder
        folder.mkdir()

    def put(self, name, hosts, key="-newkey ec -pkeyopt ec_paramgen_curve:P-256", broken=False):
        run = self.authority.openssl
        (self.folder / "ext").write_text("subjectAltName=" + ",".join(f"DNS:{h}" for h in hosts))
        run(f"req -nodes -subj /CN={name} -keyout {self.folder}/key -out {self.folder}/csr {key}")
        run(f"x509 -req -in {self.folder}/csr -CA ca.pem -CAkey ca.key -days 30 -extfile {self.folder}/ext "
            f"-out {self.folder}/leaf")
        text = (self.folder / "leaf").read_text()
        (self.folder / "new").write_text(text if broken else text + (self.folder / "key").read_text())
        (self.folder / "new").rename(self.folder / f"{name}.pem")


@pytest.fixture
def certificates(authority, tmp_path):
    (tmp_path / "certs").mkdir()
    certificates = Certificates(authority, tmp_path / "certs" / "live")
    certificates.put("first", ["one.example", "*.one.example", "old.example"])
    return certificates


def start(site, certificates, tls="", listener="", request="20s", **changes):
    text = LISTENER.format(folder=certificates.folder, tls=tls, listener=listener, request=request)
    return site.start_balancer(listeners=text, **changes)


def connect(site, name="one.example", session=None, port=PORT):
    raw = socket.create_connection((BALANCER, port), 10 * SLOW)
    return site.authority.trust.wrap_socket(raw, server_hostname=name, session=session)


def get(tls, host="one.example", path="/"):
    tls.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode())
    return read_all(tls).decode()


def second_conf(site, balancer, cluster):
    text = balancer.conf.read_text().replace("*:8443", "*:8444").replace("*:443", "*:444")
    text = text.replace(cluster % (7946, 7947), cluster % (7947, 7946)).replace('"lb-01"', '"lb-02"')
    path = site.folder / "other.conf"
    path.write_text(text.replace(str(balancer.folder), str(site.folder / "other")))
    return path


class KeyChanger:
    """A client of TLS 1.3 by OpenSSL itself, since Python's cannot change keys."""

    library = ctypes.CDLL(getattr(_ssl, "__file__", None))

    def __init__(self, s):
        s.setblocking(True)
        self.ssl = self.call("SSL_new", self.call("SSL_CTX_new", self.call("TLS_client_method")))
        self.call("SSL_set_fd", self.ssl, s.fileno())
        assert self.call("SSL_connect", self.ssl).value == 1
        self.written = self.call("BIO_new", self.call("BIO_s_mem"))
        self.call("SSL_set0_wbio", self.ssl, self.written)

    @staticmethod
    def call(name, *arguments):
        function = getattr(KeyChanger.library, name)
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(*arguments))

    def changes(self, n, asks=False, text=b""):
        """So many records that say nothing else; `asks` for the same from the other side. And one of text."""
        for _ in range(n):
            self.call("SSL_key_update", self.ssl, int(asks))
            self.call("SSL_do_handshake", self.ssl)
        if text:
            self.call("SSL_write", self.ssl, text, len(text))
        data = ctypes.create_string_buffer(64 * (n + 1) + len(text))
        size = self.call("BIO_read", self.written, data, len(data)).value
        return data.raw[:size]
