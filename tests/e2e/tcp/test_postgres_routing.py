"""PostgreSQL clients ask for TLS before their ClientHello, and are still routed by server name."""

import shutil
import struct

import pytest

from harness.lab import wait_until
from harness.labs.database_lab import initdb, postgres, psql
from harness.labs.tcp_lab import backend, config, running
from harness.wire import client_hello, read_exactly

SSL_REQUEST, GSS_REQUEST = struct.pack("!II", 8, 80877103), struct.pack("!II", 8, 80877104)
ONE, TWO = "aegisagent.ai", "code.aegisagent.ai"
TLS = 'mode = "tcp"; tls = { certificates = ["CERTIFICATE"]; };'


def listener(port, first, second, more=""):
    return f"""{{ name = "l{port}"; bind = ["ADDRESS:{port}"]; {more}
        routes = ( {{ sni = "{ONE}"; backend = "{first}"; }}, {{ sni = "{TWO}"; backend = "{second}"; }} ); }}"""


def test_psql_reaches_the_server_of_its_name(authority, tmp_path):
    text = config([listener(8000, "one", "two"), listener(8001, "one", "secure", TLS), listener(8002, "hop", "hop"),
                   listener(8004, "default", "default", TLS),
                   listener(8003, "one", "two", TLS + 'accept_proxy = ["127.0.0.1/32"];')],
                  [backend("one", 7001), backend("two", 7002), backend("hop", 8003, more='proxy_protocol = "v2";'),
                   backend("secure", 7002, health='type = "postgres"; interval = "200ms"; rise = 1;',
                           more=f'tls = {{ ca = "{authority.pem}"; server_name = "{TWO}"; }};'),
                   backend("default", 7003, health='interval = "200ms";', more="tls = { verify = false; };")])
    initdb(tmp_path / "one")
    for name in "two", "three":
        shutil.copytree(tmp_path / "one", tmp_path / name)
    tls = ["ssl=on", f"ssl_cert_file={authority.folder}/aegis-01.pem", f"ssl_key_file={authority.folder}/aegis-01.key"]
    # The third server must fail the default check. From version 17, a server with TLS accepts a direct handshake.
    refusing = tls if int((tmp_path / "one/PG_VERSION").read_text()) < 17 else []

    def reached(port, host):
        return psql(f"host={host} hostaddr=127.0.0.1 port={port} sslmode=verify-full sslrootcert={authority.pem}",
                    "select inet_server_port(), ssl from pg_stat_ssl where pid = pg_backend_pid()")

    with running(authority, tmp_path, text) as bed, postgres(bed.namespace, tmp_path / "one", 7001, *tls), \
            postgres(bed.namespace, tmp_path / "two", 7002, *tls), \
            postgres(bed.namespace, tmp_path / "three", 7003, *refusing):
        wait_until(lambda: bed.balancer.stat("s7002", "check_status", "secure") == "L6OK")
        wait_until(lambda: 'of default are PostgreSQL, set health = { type = "postgres"; }'
                   in bed.balancer.ask(f"diagnose {TWO}"))
        assert [reached(8000, ONE), reached(8000, TWO)] == ["7001|t", "7002|t"], "passthrough"
        assert [reached(8001, ONE), reached(8001, TWO)] == ["7001|f", "7002|t"], "terminated, and encrypted again"
        assert [reached(8002, ONE), reached(8002, TWO)] == ["7001|f", "7002|f"], "through two listeners"
        assert "unrecognized name" in reached(8000, "other.example")
        assert psql(f"host={TWO} hostaddr=127.0.0.1 port=8000", "select inet_server_port()") == "7002"
    for name in "one", "two", "three":
        shutil.rmtree(tmp_path / name)


@pytest.fixture
def bed(authority, tmp_path):
    checked = backend("checked", 9003, health='interval = "1h"; fall = 1;', more="retries = 0;")
    text = config([listener(8000, "pair", "checked", 'timeouts = { connect = "1s"; };'),
                   listener(8001, "pair", "pair", 'non_tls_backend = "plain";')],
                  [backend("pair", 9001, 9002, more='balance = "first";'), backend("plain", 9002), checked])
    with running(authority, tmp_path, text) as bed:
        yield bed


def negotiate(bed, name):
    client, hello = bed.dial(8000), client_hello(name)
    for request, reply in (GSS_REQUEST, b"N"), (SSL_REQUEST, b"S"):
        for byte in request:
            client.sendall(bytes([byte]))
        assert client.recv(9) == reply
    client.sendall(hello)
    return client, hello


def test_server_that_refuses_tls_is_skipped(bed):
    client, hello = negotiate(bed, ONE)
    for port, reply in (9001, b"N"), (9002, b"S"):
        server = bed.answer(port)
        assert server.recv(9999) == SSL_REQUEST
        server.sendall(reply)
    assert read_exactly(server, len(hello)) == hello
    server.sendall(b"reply")
    assert client.recv(9) == b"reply"


def test_diagnose_reports_servers_that_refuse_tls(bed):
    client, _ = negotiate(bed, ONE)
    for port in 9001, 9002, 9001:
        server = bed.answer(port)
        assert server.recv(9999) == SSL_REQUEST
        server.sendall(b"N")
    assert client.recv(1) == b"\x15"
    wait_until(lambda: 'answered the SSLRequest with "N"' in bed.balancer.ask(f"diagnose {ONE}"))


def test_check_fails_if_the_server_refuses_tls(bed):
    bed.reload('interval = "1h";', 'type = "postgres"; interval = "200ms"; timeout = "30s";')
    while (server := bed.answer(9003)).recv(9999) != SSL_REQUEST:
        pass  # the TCP check from before the reload
    server.sendall(b"N")
    wait_until(lambda: "declined the SSLRequest" in bed.balancer.ask(f"diagnose {TWO}"))


def test_ignored_request_does_not_count_against_the_server(bed):
    client, _ = negotiate(bed, TWO)
    assert client.recv(1) == b"\x15", "a TLS alert after the connect timeout"
    assert bed.balancer.stat("s9003", "status", "checked") == "UP"


def test_direct_tls_is_forwarded_unchanged(bed):
    hello = client_hello(ONE, ["postgresql"])
    bed.dial(8000).sendall(hello)
    assert read_exactly(bed.answer(9001), len(hello)) == hello


def test_non_tls_backend_takes_the_request(bed):
    bed.dial(8001).sendall(SSL_REQUEST)
    assert read_exactly(bed.answer(9002), 8) == SSL_REQUEST


def test_repeated_request_is_refused(bed):
    client = bed.dial(8000)
    client.sendall(SSL_REQUEST * 2)
    assert read_exactly(client, 2) == b"S\x15"
