"""`diagnose` connects to a server with the backend's settings, so it gets the result that the workers get."""

import socketserver
import ssl
import time

import pytest

from harness.cases.faults import TRUSTING
from harness.labs.diagnosis_lab import H2C, PLAIN, TLS, TLS_PROXY, DiagnosisLab, Http2Only
from harness.labs.endpoints import loopback_namespace
from harness.peers.threaded_server import ThreadedServer, tls_context

NEEDS_CERTIFICATE, NEEDS_CERTIFICATE_AND_H2, NEEDS_NAME, SLOW_STATUS, RECORDING = range(9100, 9105)
WITH_CERTIFICATE = TRUSTING.replace("};", 'certificate = "$pki/alice.pem"; };')


class ShortLength(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.recv(65536)
        self.request.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nokay")


class SlowStatusLine(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.recv(65536)
        self.request.sendall(b"HTTP/1.1 200 OK")
        time.sleep(0.6)
        self.request.sendall(b"\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")


class Recording(socketserver.BaseRequestHandler):
    """Keeps the request line and the headers that a rewrite adds. Its 404 makes `diagnose` send direct requests."""

    seen: list[list[bytes]] = []

    def handle(self):
        lines = self.request.recv(65536).lower().split(b"\r\n")
        self.seen.append(sorted(x for x in lines if x.startswith((b"get ", b"x-forwarded-prefix", b"x-replaced-path"))))
        self.request.sendall(b"HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")


def refuse_other_names(sock, name, context):
    return None if name == "app.internal" else ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("direct")) as made:
        http1, http2, named = (tls_context(made.folder / "site.pem", None) for _ in range(3))
        for context in http1, http2:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(made.folder / "ca.crt")
        http2.set_alpn_protocols(["h2"])
        named.sni_callback = refuse_other_names
        for port, handler, tls in ((NEEDS_CERTIFICATE, ShortLength, http1), (NEEDS_NAME, ShortLength, named),
                                   (NEEDS_CERTIFICATE_AND_H2, Http2Only, http2), (SLOW_STATUS, SlowStatusLine, None),
                                   (RECORDING, Recording, None)):
            made.others.append(ThreadedServer(("127.0.0.1", port), handler, tls))
        yield made
        made.release()


@pytest.mark.parametrize("server, backend", [
    (NEEDS_CERTIFICATE, WITH_CERTIFICATE),
    (NEEDS_NAME, 'tls = { verify = false; server_name = "app.internal"; };')], ids=["certificate", "server_name"])
def test_a_server_that_needs_a_tls_setting_is_reached(lab, server, backend):
    lab.configure(server=server, backend=backend)
    assert lab.get()
    report = lab.diagnose("/page")
    assert "directly: 200 OK" in report and "body of 4 bytes with Content-Length: 2" in report


def test_a_certificate_that_the_workers_refuse_is_refused(lab):
    lab.configure(server=TLS, backend=TRUSTING.replace("ca.crt", "other.crt"))
    report = lab.diagnose("", "--check")
    assert "directly: the TLS handshake failed: the certificate's issuer is an unknown CA" in report
    assert "this node refuses the server's certificate" in report and "no problem found" not in report


def test_a_missing_proxy_header_is_found_despite_a_refused_certificate(lab):
    lab.configure(server=TLS_PROXY, backend=TRUSTING.replace("ca.crt", "other.crt"))
    assert "requires a PROXY header" in lab.diagnose()


def test_a_status_line_that_arrives_in_pieces_is_read(lab):
    lab.configure(server=SLOW_STATUS)
    assert "directly: 200 OK" in lab.diagnose("", "--check")


def test_other_protocols_are_tried_with_the_client_certificate(lab):
    lab.configure(server=NEEDS_CERTIFICATE_AND_H2, backend=WITH_CERTIFICATE + 'protocol = "http/1.1";')
    assert 'speaks only HTTP/2: set protocol = "h2"' in lab.diagnose()


def test_an_http2_server_is_recognized_by_its_settings_frame(lab):
    lab.configure(server=H2C, backend='protocol = "h2c";')
    assert "directly: it speaks HTTP/2" in lab.diagnose("", "--check")


def test_a_path_that_grows_by_percent_encoding_is_sent(lab):
    lab.configure(server=PLAIN)
    assert "directly: 200 OK" in lab.diagnose("/" + "ü" * 1500)


@pytest.mark.parametrize("rewrite, path", [
    ('strip_prefix_regex = "/v[0-9]";', "/v1/page"),
    ('path = "/fixed";', "/page"),
    ('strip_prefix = "/a"; regex = "^/(.*)e"; replacement = "/new/${1}";', "/a/page"),
    ('strip_prefix = "/a"; strip_prefix_regex = "/b";', "/a/b/page"),
    ('strip_prefix = "/a"; add_prefix = "/b";', "/a")], ids=["strip_regex", "path", "regex", "one_strip", "emptied"])
def test_a_rewritten_request_is_the_one_that_the_workers_send(lab, rewrite, path):
    lab.configure(server=RECORDING, route=f"rewrite = {{ {rewrite} }};")
    Recording.seen.clear()
    lab.diagnose(path)
    from_worker, direct = [request for request in Recording.seen if request][:2]
    assert direct == from_worker
