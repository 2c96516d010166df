"""HTTP/3 termination: requests, certificates, admission, migration, reload and upgrade."""

import contextlib
import os
import random
import re
import signal
import socket
import subprocess
import threading
import time

import pytest

from harness import actors
from harness.lab import SLOW, assert_within, wait_until
from harness.labs import h3_lab, quic_lab
from harness.labs.endpoints import HOST, Daemon, Testbed, loopback_namespace
from harness.labs.h3_lab import CONNECTION_REFUSED, EXCESSIVE_LOAD, NO_ERROR, TLS_ALERT, Http3Testbed, pattern
from harness.labs.mtls_lab import Ca
from harness.processes import held, is_running, worker_threads

BACKENDS = ",".join(f"""{{ name = "{name}"; proxy_protocol = "off"; health = {{ type = "none"; }};
    {'protocol = "h2c";' if name == "h2c" else ""} servers = ({{ name = "one"; address = "ADDRESS:{port}"; }}); }}"""
                    for name, port in Testbed.SERVER_PORTS.items())
BAD_CERTIFICATE, CERTIFICATE_REQUIRED = 42, 116
REQUEST_CANCELLED = 0x10c
GLOBALS = 'workers = 1; limits = { graceful_stop = "1s"; };'


def config(listener="", tls='certificates = ["CERTIFICATE"];', route="", quic="true", body="hello"):
    return f"""listeners = ({{ name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = {quic}; tls = {{ {tls} }};
        {listener} routes = ({{ path = "/local"; respond = {{ status = 200; body = "{body}"; }}; {route} }},
                             {{ path = "/h2c"; backend = "h2c"; }}, {{ backend = "http"; {route} }}); }});
        backends = ({BACKENDS});"""


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return h3_lab.compile_client(tmp_path_factory.mktemp("h3client"))


@pytest.fixture
def start(program, authority, tmp_path, monkeypatch):
    """Starts a daemon. `settings` replaces GLOBALS."""
    def write_conf(daemon, folder, text):
        daemon.conf.write_text(f"""node = "lb"; state_dir = "{folder}/state";
            status = {{ socket = "{daemon.socket}"; }};
            log = {{ target = "stderr"; access = "{folder}/access.log"; }}; {text}""")

    monkeypatch.setattr(Daemon, "write_conf", write_conf)
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        yield lambda text=config(), settings=GLOBALS: stack.enter_context(
            Http3Testbed(program, namespace, authority, tmp_path, settings + text))


def reload(bed, text):
    text = text.replace("ADDRESS", bed.address).replace("CERTIFICATE", str(bed.folder / "site.pem"))
    bed.balancer.write_conf(bed.balancer.conf.parent, GLOBALS + text)
    assert not bed.balancer.ask("reload").strip()


def logged(bed, pattern_):
    return bed.until(lambda: [line for line in bed.balancer.access_log() if re.search(pattern_, line)], pattern_)


def refusal(bed, client):
    bed.until(lambda: client.eof, "the refusal")
    return client.close_code


def forwarded_for(bed, client):
    client.request("/")
    server = bed.server_with_request()
    address = server.headers["x-forwarded-for"]
    bed.complete(client, server)
    return address


def test_build_without_the_libraries_names_them(authority, tmp_path):
    pem = tmp_path / "site.pem"
    pem.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    (tmp_path / "lb.conf").write_text(config().replace("ADDRESS", "127.0.0.1").replace("CERTIFICATE", str(pem)))
    result = subprocess.run([actors.AEGISLB, "-c", "-f", tmp_path / "lb.conf"], capture_output=True, text=True)
    if h3_lab.is_built_in():
        assert result.returncode == 0, result.stderr
    else:
        assert result.returncode != 0 and "ngtcp2" in result.stderr and "nghttp3" in result.stderr


@pytest.mark.parametrize("path", ["/http", "/h2c"])
def test_request_is_forwarded_logged_and_counted(start, path):
    bed = start()
    client = bed.connect_http3(source="127.0.0.7")
    client.request(path, headers=[("cookie", "a=1"), ("cookie", "b=2")])
    server = bed.server_with_request()
    assert server.headers["x-forwarded-for"] == "127.0.0.7"
    assert server.headers["x-forwarded-proto"] == "https"
    assert server.headers["cookie"] == "a=1; b=2"
    assert "transfer-encoding" not in server.headers
    assert re.search(r"proto=quic4 .* state=http3 ", bed.balancer.ask("show sess"))
    bed.complete(client, server, [("x-from", "server")])
    assert client.headers["x-from"] == "server"
    assert "alpn=h3" in logged(bed, r"status=200 version=3\.0")[0]
    assert bed.balancer.stat("FRONTEND", "hrsp_2xx", "web") == "1"


def test_queued_request_is_served(start):
    bed = start(config().replace('name = "one";', 'name = "one"; max_connections = 1;')
                .replace('name = "http";', 'name = "http"; queue = { timeout = "1h"; };'))
    first, second = bed.connect_http3(), bed.connect_http3()
    first.request("/")
    server = bed.server_with_request()
    second.request("/")
    bed.until(lambda: bed.balancer.stat("BACKEND", "qcur", "http") == "1", "a queued request")
    bed.complete(first, server, [("connection", "close")])
    bed.complete(second, bed.server_with_request())


def test_tcp_responses_advertise_the_requested_port(start):
    bed = start()
    client = bed.connect("https", 8443)
    bed.until(lambda: client.ready, "the handshake")
    client.request("/")
    bed.complete(client, bed.server_with_request())
    assert client.headers["alt-svc"] == 'h3=":443"; ma=86400'
    assert bed.fetch(bed.connect_http3(), "/local", host=f"{HOST}:444").headers["alt-svc"].startswith('h3=":444"')
    reload(bed, config(quic="false"))
    client.request("/local")
    bed.until(lambda: client.status, "the response")
    assert "alt-svc" not in client.headers


def test_large_bodies_arrive_intact(start):
    bed = start()
    client, data = bed.connect_http3(), random.Random(1).randbytes(3_000_000)
    client.request("/", 2_000_000)
    client.upload(2_000_000, last=True)
    server = bed.server_with_request()
    bed.until(lambda: len(server.body) >= 2_000_000, "the upload")
    assert server.body == pattern(2_000_000)
    server.respond(200, len(data))
    bed.send_all(server, data)
    bed.until(lambda: client.stream_ended, "the download")
    assert client.body == data


def test_interim_response_and_trailers(start):
    bed = start()
    client = bed.connect_http3()
    client.request("/", 5, [("expect", "100-continue"), ("te", "trailers")])
    server = bed.server_with_request()
    server.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    bed.until(lambda: client.status == 100, "100 Continue")
    client.upload(5, last=True)
    bed.until(lambda: server.body == pattern(5), "the upload")
    server.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nGrpc-Status: 7\r\n\r\n")
    bed.until(lambda: client.stream_ended, "the response")
    assert (client.status, client.body, client.headers["grpc-status"]) == (200, b"ok", "7")


def test_stream_limit_is_renewed(start):
    bed = start()
    client = bed.connect_http3()
    for _ in range(10):
        responses = [client.request("/local") for _ in range(30)]
        bed.until(lambda: all(response.body == b"hello" for response in responses), "30 responses")


def test_middleware_applies(start):
    bed = start(config(route='allow = ["127.0.0.8"];'))
    assert bed.fetch(bed.connect_http3(source="127.0.0.8"), "/local").status == 200
    assert bed.fetch(bed.connect_http3(source="127.0.0.9"), "/local").status == 403


def test_bad_requests_get_errors(start):
    bed = start()
    client = bed.connect_http3()
    assert bed.fetch(client, "/local", host="other.example").status == 421
    assert bed.fetch(client, "/local", headers=[(f"x-{i}", "1") for i in range(400)]).status == 431
    assert bed.fetch(client, "/%zz/../..").status == 400
    assert bed.fetch(client, "/local").status == 200


def test_cancelling_without_end_closes_the_connection(start):
    bed = start()
    client, started = bed.connect_http3(), time.monotonic()
    for _ in range(195):
        for _ in range(20):
            client.request("/", length=1)  # no response can overtake the reset
            client.command("reset", client.stream)
        response = client.request("/local")
        bed.until(lambda: response.ended or client.eof, "a response or the close")
        if client.eof:
            break
    elapsed = time.monotonic() - started
    if client.eof or elapsed <= 8:
        assert client.close_code == EXCESSIVE_LOAD
    else:  # a client may cancel 250 streams a second
        assert_within(elapsed, 8, "3,900 cancelled requests")


@pytest.mark.parametrize("key", ["rsa:2048", "ed25519", "ec -pkeyopt ec_paramgen_curve:P-384"])
def test_certificate_is_chosen_by_name_and_reloaded(start, tmp_path, key):
    def issue(subject, name):
        subprocess.run(f"openssl req -x509 -nodes -newkey {key} -subj /CN={subject} -addext subjectAltName=DNS:b.test "
                       f"-keyout {tmp_path}/{name}.key -out {tmp_path}/{name}.crt".split(),
                       check=True, capture_output=True)

    issue("first", "b")
    issue("second", "next")  # now, because it can take longer than an unused connection stays open
    text = config(tls=f'certificates = ["CERTIFICATE", "{tmp_path}/b.crt"];')
    bed = start(text)
    old = bed.connect_http3(name="b.test")
    assert old.subject == "CN=first" != bed.connect_http3().subject
    for part in ("key", "crt"):
        (tmp_path / f"next.{part}").rename(tmp_path / f"b.{part}")
    reload(bed, text)
    assert bed.connect_http3(name="b.test").subject == "CN=second"
    assert bed.fetch(old, "/local").status == 200


def test_strict_sni(start):
    bed = start(config(tls='certificates = ["CERTIFICATE"]; strict_sni = true;'))
    assert refusal(bed, bed.dial(name="other.example")) == TLS_ALERT + 112  # unrecognized_name
    assert bed.fetch(bed.connect_http3(), "/local").status == 200


def test_client_certificates(start, tmp_path):
    ca, other = Ca(tmp_path, "ca"), Ca(tmp_path, "other")
    Ca(tmp_path, "team", ca).issue("chained")
    ca.issue("alice")
    other.issue("mallory")
    tls = f'certificates = ["CERTIFICATE"]; client_ca = "{tmp_path}/ca.crt";'
    bed = start(config(tls=tls))
    assert refusal(bed, bed.dial()) == TLS_ALERT + CERTIFICATE_REQUIRED
    assert refusal(bed, bed.dial(certificate=tmp_path / "mallory.pem")) == TLS_ALERT + BAD_CERTIFICATE
    assert bed.fetch(bed.connect_http3(certificate=tmp_path / "chained.pem"), "/local").status == 200
    alice = bed.connect_http3(certificate=tmp_path / "alice.pem")
    alice.request("/", headers=[("x-forwarded-client-subject", "CN=root")])
    server = bed.server_with_request()
    assert server.headers["x-forwarded-client-subject"] == "CN=alice"
    bed.complete(alice, server)
    (tmp_path / "ca.crl").write_text(ca.crl("alice"))
    reload(bed, config(tls=f'{tls} client_crl = "{tmp_path}/ca.crl";'))
    assert bed.fetch(alice, "/local").status == 403


def test_protected_host_cannot_be_reached_through_another_name(start, tmp_path):
    Ca(tmp_path, "ca").issue("server", "server")
    bed = start(config(tls=f"""certificates = ["{tmp_path}/server.pem"];
        client_hosts = ({{ host = "admin.example.test"; client_ca = "{tmp_path}/ca.crt"; }});"""))
    for name in ("www.example.test", ""):
        client = bed.connect_http3(name=name)
        assert bed.fetch(client, "/local", host="www.example.test").status == 200
        assert bed.fetch(client, "/local", host="admin.example.test").status == 421


def test_ban_closes_and_refuses(start):
    bed = start()
    client, mover = bed.connect_http3(source="127.0.0.7"), bed.connect_http3(source="127.0.0.8")
    bed.fetch(client, "/local")
    bed.fetch(mover, "/local")
    bed.balancer.ask("ban 127.0.0.7")
    refusal(bed, client)
    assert refusal(bed, bed.dial(source="127.0.0.7")) == CONNECTION_REFUSED
    mover.command("bind", "127.0.0.7")
    mover.request("/local")
    assert refusal(bed, mover) == CONNECTION_REFUSED


def test_limit_per_source_is_enforced_and_released(start):
    bed = start(settings="workers = 1; limits = { connections_per_source = 1; };")
    first = bed.connect_http3()
    bed.fetch(first, "/local")
    assert refusal(bed, bed.dial()) == CONNECTION_REFUSED
    first.close()
    bed.until(lambda: "CurrConns: 0" in bed.balancer.ask("show info"), "the close")
    assert bed.fetch(bed.connect_http3(), "/local").status == 200


def test_retry_under_load(start):
    bed = start(settings="workers = 2; limits = { connections = 4; };")
    clients = [bed.connect_http3() for _ in range(4)]
    assert [client.retried for client in clients] == [False, False, True, True]
    assert all(bed.fetch(client, "/local").status == 200 for client in clients)
    assert refusal(bed, bed.dial()) == CONNECTION_REFUSED


@pytest.mark.parametrize("how", ["bind", "migrate"])
def test_connection_follows_the_client_across_workers(start, how):
    bed = start(settings="workers = 4;")
    client = bed.connect_http3(source="127.0.0.10")
    for address in (f"127.0.0.{i}" for i in range(11, 17)):
        bed.fetch(client, "/local")
        client.command(how, address)
        bed.until(lambda: forwarded_for(bed, client) == address, "requests from the new address")
    assert bed.balancer.stat("FRONTEND", "stot", "web") == "1"


def test_idle_connection_gets_goaway_and_is_closed(start):
    bed = start(config(listener='timeouts = { idle = "200ms"; };'))
    client = bed.connect_http3()
    bed.fetch(client, "/local")
    assert refusal(bed, client) == NO_ERROR and client.goaway


def test_reload_keeps_the_connection_and_its_request(start):
    bed = start()
    client = bed.connect_http3()
    client.request("/")
    server = bed.server_with_request()
    reload(bed, config(body="new"))
    bed.complete(client, server)
    assert bed.fetch(client, "/local").body == b"new"
    reload(bed, config(quic="false"))
    refusal(bed, client)


def test_reload_that_removes_the_listener_closes_its_connections(start):
    bed = start()
    client = bed.connect_http3()
    bed.fetch(client, "/local")
    reload(bed, config().replace('"web"', '"other"').replace(":8443", ":8444"))
    assert refusal(bed, client) == NO_ERROR
    assert bed.fetch(bed.connect_http3(8444), "/local").status == 200


def test_reload_that_renames_a_busy_listener(start):
    """The worker finds the new configuration together with an event of a request, whose connection it must close."""
    bed = start()
    client = bed.connect_http3()
    client.request("/")
    server = bed.server_with_request()
    with held(worker_threads(bed.balancer)[0], at_next_call=True):
        server.close()
        reload(bed, config().replace('"web"', '"other"'))
    assert refusal(bed, client) == REQUEST_CANCELLED
    assert bed.fetch(bed.connect_http3(), "/local").status == 200


def test_upgrade_lets_a_download_finish(start):
    bed = start(settings='workers = 2; limits = { graceful_stop = "5m"; };')
    client, data = bed.connect_http3(), random.Random(2).randbytes(1_000_000)
    client.request("/")
    server = bed.server_with_request()
    server.respond(200, len(data))
    bed.send_all(server, data[:1000])
    pid = int(re.search(r"Process (\d+) has taken over", bed.balancer.ask("upgrade"))[1])
    try:
        bed.until(lambda: client.goaway, "GOAWAY")
        assert bed.fetch(bed.connect_http3(), "/local").status == 200
        bed.send_all(server, data[1000:])
        assert refusal(bed, client) == NO_ERROR
        assert client.stream_ended and client.body == data
        assert bed.balancer.exit_status() == 0
    finally:
        bed.close_all()
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not is_running(pid), 30, "the new process to end")


def test_flood_of_initials_is_bounded_by_retry(start):
    bed = start()
    client, hello = bed.connect_http3(), quic_lab.crypto_frame(0, quic_lab.client_hello(HOST)[:100])
    bed.fetch(client, "/local")
    retries = 0
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(10 * SLOW)
        for i in range(200):  # one at a time, so that the kernel drops none
            s.sendto(quic_lab.initial(i.to_bytes(8, "big"), hello), (bed.address, 8443))
            retries += s.recv(2048)[0] & 0xb0 == 0xb0
    assert retries == 200 - 64
    assert "CurrConns: 65\n" in bed.balancer.ask("show info")
    assert bed.fetch(client, "/local").status == 200
    late = bed.connect_http3()
    assert late.retried and bed.fetch(late, "/local").status == 200


def test_a_response_overtakes_a_download(start):
    size = 8 << 20
    bed = start()
    client = bed.connect_http3(window=size + 1000)
    download = client.request("/")
    server = bed.server_with_request()
    subprocess.run(["nft", "table inet t { chain c { type filter hook input priority 0; "
                    "udp sport 8443 limit rate over 1 mbytes/second drop; }; }"], check=True)

    def flood():
        with contextlib.suppress(OSError):
            server.sock.settimeout(60 * SLOW)
            server.sock.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size + bytes(size))

    def read_until(condition):
        deadline = time.monotonic() + 60 * SLOW
        while not condition():
            assert time.monotonic() < deadline and not client.eof
            time.sleep(0.002)
            client.poll()

    threading.Thread(target=flood, daemon=True).start()
    read_until(lambda: len(download.body) > 3 << 19)
    response = client.request("/local")
    read_until(lambda: response.ended)
    assert response.body == b"hello" and len(download.body) < size / 2
