"""Half-closed clients, early responses, reuse of server connections, and failing open."""

import random
import signal
import subprocess
import time

import pytest

from harness import lab
from harness.labs.endpoints import Testbed, loopback_namespace

H2C = 'protocol = "h2c";'
UNCHECKED = 'health = { type = "none"; };'
CHECKED = 'health = { type = "tcp"; interval = "100ms"; };'
BACKENDS = {
    **{f"{kind}{suffix}": (port, UNCHECKED + protocol + reuse)
       for kind, port, protocol in [("http", 9001, ""), ("h2c", 9002, H2C)]
       for suffix, reuse in [("", ""), ("-client", 'reuse = "client";'), ("-never", 'reuse = "never";')]},
    "http-down": (9009, CHECKED),
    "h2c-down": (9009, CHECKED + H2C),
    "unchecked": (9009, UNCHECKED),
}
NO_ABORT = 100  # added to a port
CLOSE_GRACE_S = 0.75

every_client = pytest.mark.parametrize("kind", ["http", "https", "h2"])
every_server = pytest.mark.parametrize("backend", ["http", "h2c"])
half_closes = pytest.mark.parametrize("kind, ending", [
    ("http", "half_close"), ("https", "half_close"), ("https", "close_notify")])


def config(users):
    routes = ",".join(f'{{ path = "/{name}"; backend = "{name}"; }}' for name in BACKENDS)
    routes += f', {{ path = "/private"; backend = "http"; auth = {{ users = "{users}"; }}; }}'
    listeners = ",".join(
        f"""{{ name = "l{port + offset}"; mode = "http"; bind = ["ADDRESS:{port + offset}"]; {tls} {abort}
            timeouts = {{ connect = "60s"; }}; routes = ({routes}); }}"""
        for port, tls in [(8001, ""), (8002, 'tls = { certificates = ["CERTIFICATE"]; };')]
        for offset, abort in [(0, ""), (NO_ABORT, "abort_on_close = false;")])
    backends = ",".join(
        f"""{{ name = "{name}"; retries = 0; proxy_protocol = "off"; {settings}
            servers = ({{ name = "one"; address = "ADDRESS:{port}"; max_connections = 1; }}); }}"""
        for name, (port, settings) in BACKENDS.items())
    return f"listeners = ({listeners}); backends = ({backends});"


@pytest.fixture(scope="module")
def shared_bed(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("lifecycle")
    # Passwords are checked at a low priority, so only a cheap hash fits into the grace period on a busy machine.
    digest = subprocess.check_output(["openssl", "passwd", "-6", "-salt", "rounds=1000$salt", "b"])
    (folder / "users").write_bytes(b"a:" + digest)
    with loopback_namespace() as namespace, Testbed(namespace, authority, folder, config(folder / "users")) as bed:
        yield bed


@pytest.fixture
def bed(shared_bed):
    yield shared_bed
    shared_bed.close_all()
    shared_bed.until(lambda: "\nCurrConns: 0\n" in shared_bed.balancer.ask("show info"), "connections to close")


def connect(bed, kind, offset=0):
    client = bed.connect(kind, (8001 if kind == "http" else 8002) + offset)
    bed.until(lambda: client.ready, "the handshake")
    return client


def post(bed, client, backend, response_headers=()):
    """Returns the server connection that carried the request."""
    client.request(f"/{backend}", 1)
    client.send_body(b"x", last=True)
    server = bed.server_with_request()
    bed.until(lambda: server.body == b"x" and (server.stream_ended or backend.startswith("http")), "the body")
    bed.complete(client, server, response_headers)
    return server


@half_closes
@pytest.mark.parametrize("path", ["/http", "/h2c", "/private"])
def test_half_closed_client_gets_a_prompt_response(bed, kind, ending, path):
    def wait_for(condition, what):
        """A busy machine can outlast the grace period, above all because passwords are checked at a low priority."""
        bed.until(lambda: condition() or client.eof, what)
        if not condition() and time.monotonic() - began >= CLOSE_GRACE_S:
            raise lab.TooSlow(f"the grace period ended before {what}")
        assert condition(), f"aborted before {what}"

    client = connect(bed, kind)
    began = time.monotonic()
    client.request(path, headers=[("authorization", "Basic YTpi")])
    getattr(client, ending)()
    wait_for(lambda: any(server.headers for server in bed.servers), "the request")
    server = bed.server_with_request()
    bed.run_for(0.05)
    server.respond(200, 2)
    server.send_body(b"ok", last=True)
    wait_for(lambda: client.body == b"ok", "the response")
    assert client.status == 200


def test_half_closed_client_may_read_slowly(bed):
    client, data = connect(bed, "http"), bytes(2_000_000)
    client.request("/http")
    client.half_close()
    client.reading = False
    server = bed.server_with_request()
    server.respond(200, len(data))
    server.send_body(data)
    bed.run_for(1.2)
    client.reading = True
    bed.until(lambda: client.body == data, "the download")


def test_without_abort_on_close_half_closed_clients_wait_for_the_server_and_in_the_queue(bed):
    active, queued = connect(bed, "https", NO_ABORT), connect(bed, "http", NO_ABORT)
    active.request("/http")
    active.close_notify()
    server = bed.server_with_request()
    queued.request("/http")
    queued.half_close()
    bed.run_for(1.2)
    bed.complete(active, server)
    bed.complete(queued, bed.server_with_request())


def start_upload(bed, client, backend, data):
    client.request(f"/{backend}", len(data))
    client.send_body(data[:1000])
    return bed.server_with_request()


def finish_upload(bed, client, data):
    rest = data[1000:]
    while rest:
        room = bed.until(client.room, "room for the upload")
        client.send_body(rest[:room], last=len(rest) <= room)
        rest = rest[room:]


@every_client
@every_server
@pytest.mark.parametrize("status, body, size", [(200, b"ok", 2000), (202, b"", 500_000)])
def test_upload_continues_after_an_early_response(bed, kind, backend, status, body, size):
    client, data = connect(bed, kind), random.Random(1).randbytes(size)
    server = start_upload(bed, client, backend, data)
    server.respond(status, len(body))
    if body:
        server.send_body(body, last=True)
    bed.until(lambda: (client.status, client.body, client.stream_ended) == (status, body, kind == "h2"), "the response")
    finish_upload(bed, client, data)
    bed.until(lambda: server.body == data and server.stream_ended == (backend == "h2c"), "the whole body")
    server.next_message()
    post(bed, client, backend)


@every_client
@every_server
def test_upload_arrives_if_the_client_closes_right_after_it(bed, kind, backend):
    client, data = connect(bed, kind), bytes(2000)
    server = start_upload(bed, client, backend, data)
    server.respond(200)
    bed.until(lambda: client.status == 200, "the response")
    bed.balancer.send(signal.SIGSTOP)  # the worker finds the data and the FIN together
    finish_upload(bed, client, data)
    client.close()
    bed.balancer.send(signal.SIGCONT)
    bed.until(lambda: server.body == data and server.stream_ended == (backend == "h2c"), "the whole body")


@every_client
@every_server
@pytest.mark.parametrize("status", [200, 413])
def test_error_status_or_server_reset_ends_the_upload(bed, kind, backend, status):
    client = connect(bed, kind)
    server = start_upload(bed, client, backend, bytes(2000))
    server.respond(status)
    bed.until(lambda: client.status == status, "the response")
    if status == 200:
        server.reset()
    bed.until(lambda: client.eof or client.stream_reset, "the client to be told")


@pytest.mark.parametrize("kind", ["http", "h2"])
@pytest.mark.parametrize("value, pause, reused", [
    ("timeout=1", 1, False), ("timeout=60, max=0", 0, False), ("timeout=60, max=5", 0, True)])
def test_keep_alive_header_limits_reuse(bed, kind, value, pause, reused):
    client = connect(bed, kind)
    first = post(bed, client, "http", [("Keep-Alive", value)])
    bed.run_for(pause)
    assert (post(bed, client, "http") is first) == reused


@pytest.mark.parametrize("headers, reused", [([], False), ([("Keep-Alive", "timeout=60")], True)])
def test_upload_avoids_a_connection_that_the_server_may_be_closing(bed, headers, reused):
    """Gunicorn closes after 2 s and Uvicorn after 5 s, and neither announces it."""
    client = connect(bed, "http")
    first = post(bed, client, "http", headers)
    bed.run_for(1.9)
    assert (post(bed, client, "http") is first) == reused


@every_client
@every_server
@pytest.mark.parametrize("suffix, expected", [("", [0, 0, 0, 0]), ("-client", [0, 1, 0, 1]), ("-never", [0, 1, 2, 3])])
def test_reuse_setting_decides_which_requests_share_a_connection(bed, kind, backend, suffix, expected):
    clients = [connect(bed, kind), connect(bed, kind)]
    used = [post(bed, client, backend + suffix) for client in clients * 2]
    assert [bed.servers.index(server) for server in used] == expected
    if suffix:
        clients[0].close()
        bed.until(lambda: used[0].eof, "the client's server connection to close")


@pytest.mark.parametrize("backend", ["http-client", "http-never"])
def test_surplus_response_does_not_reach_another_client(bed, backend):
    faulty = post(bed, connect(bed, "http"), backend)
    client = connect(bed, "http")
    client.request(f"/{backend}")
    server = bed.server_with_request()
    faulty.respond(418)
    bed.complete(client, server)


@every_client
@pytest.mark.parametrize("backend, status", [("http-down", 503), ("h2c-down", 503), ("unchecked", 502)])
def test_failed_connect_is_503_only_when_failing_open(bed, kind, backend, status):
    if status == 503:
        bed.until(lambda: bed.balancer.stat("one", "status", backend) == "DOWN", "the server to go down")
    client = connect(bed, kind)
    client.request(f"/{backend}")
    assert bed.until(lambda: client.status, "the response") == status
    assert ("retry-after" in client.headers) == (status == 503)
