"""The certificate for a client without SNI, on a listener that has an address among its hosts."""

import contextlib
import socket
import ssl

import pytest
from cryptography import x509

from harness.faults.rig import write_certificate
from harness.lab import SLOW, wait_until
from harness.labs.endpoints import Testbed, loopback_namespace
from harness.labs.h3_lab import Http3, compile_client

LISTED, OTHER, PORT = "127.0.0.5", "127.0.0.1", 8443
FILE_SUBJECT = "CN=lab"


@pytest.fixture
def start(authority, tmp_path):
    def start(keys="", has_file=True):
        write_certificate(tmp_path / "a.pem", "a.test")
        files = f'certificates = ["{tmp_path}/a.pem"];' * has_file
        bed = stack.enter_context(Testbed(namespace, authority, tmp_path / "bed", f"""
            acme = {{ directory = "internal"; }};
            listeners = ({{ mode = "http"; bind = "*:{PORT}"; tls = {{ acme = true; {files} }}; {keys}
                routes = ({{ host = ["a.test", "{LISTED}"]; respond = {{ body = "a"; }}; }}); }});"""))
        wait_until(lambda: names(LISTED) == [LISTED], 30, "the certificate of the address")
        return bed

    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        yield start


def names(address, source=OTHER, prefix=""):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection((address, PORT), 30 * SLOW, (source, 0)) as plain:
        plain.sendall(prefix.encode())
        with context.wrap_socket(plain) as client:
            extensions = x509.load_der_x509_certificate(client.getpeercert(True)).extensions
    return [str(name.value) for e in extensions if isinstance(e.value, x509.SubjectAlternativeName) for name in e.value]


def test_the_file_is_presented_at_other_addresses(start):
    start()
    assert [names(address) for address in (OTHER, LISTED, OTHER)] == [["a.test"], [LISTED], ["a.test"]]


def test_the_file_is_presented_at_other_addresses_over_http3(start, tmp_path):
    program = compile_client(tmp_path)
    bed = start("quic = true;")
    bed.clients += [Http3(program, address, PORT, name="") for address in (OTHER, LISTED)]
    bed.until(lambda: all(client.ready for client in bed.clients), "the QUIC handshakes")
    assert [client.subject == FILE_SUBJECT for client in bed.clients] == [True, False]


def test_without_a_file_the_address_works_behind_nat(start):
    start(has_file=False)
    assert names(OTHER) == [LISTED]


def test_a_proxy_header_names_the_address(start):
    start('accept_proxy = ["127.0.0.9"];')
    for arrives_at, connected_to, name in (OTHER, LISTED, LISTED), (LISTED, OTHER, "a.test"):
        assert names(arrives_at, "127.0.0.9", f"PROXY TCP4 192.0.2.1 {connected_to} 1 443\r\n") == [name]


def test_the_file_of_another_site_does_not_hide_the_address_behind_nat(authority, tmp_path):
    write_certificate(tmp_path / "a.pem", "a.test")
    program = compile_client(tmp_path)
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path / "bed", f"""
            acme = {{ directory = "internal"; }};
            listeners = ({{ name = "https"; bind = "*:{PORT}"; quic = true; }});
            sites = ({{ host = "a.test"; certificates = "{tmp_path}/a.pem"; respond = {{}}; }},
                     {{ host = ["b.test", "{LISTED}"]; respond = {{}}; }});""") as bed:
        wait_until(lambda: names(LISTED) == [LISTED], 30, "the certificate of the address")
        assert names(OTHER) == [LISTED]
        bed.clients += [Http3(program, OTHER, PORT, name=name) for name in ("a.test", "b.test", "")]
        bed.until(lambda: all(client.ready for client in bed.clients), "the QUIC handshakes")
        assert [client.subject == FILE_SUBJECT for client in bed.clients] == [True, False, False]
