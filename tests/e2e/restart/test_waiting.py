"""What happens to a request that waits for a restart. The test plays the client and the server."""

import contextlib
import resource
import select
import socket
import time

import pytest

from harness.lab import SLOW
from harness.labs.endpoints import HOST
from harness.labs.tcp_lab import running
from harness.restart.forwarder import Forwarder

PORTS = {"http": 8000, "https": 8443, "h2": 8443}
ONE_SLOT = '( { address = "ADDRESS:7001"; max_connections = 1; } )'


def config(route="", backend="", wait="60s", servers='["ADDRESS:7001"]'):
    routes = f"""routes = ( {{ path = "/other"; backend = "other"; }}, {{ path = "/second"; backend = "second"; }},
                            {{ backend = "app"; {route} }} );"""
    return f"""
        listeners = ( {{ name = "plain"; mode = "http"; bind = ["ADDRESS:8000"]; {routes} }},
                      {{ name = "tls"; mode = "http"; bind = ["ADDRESS:8443"]; {routes}
                         tls = {{ certificates = ["CERTIFICATE"]; }}; }} );
        backends = ( {{ name = "app"; restart_wait = "{wait}"; servers = {servers}; {backend} }},
                     {{ name = "second"; restart_wait = "1m"; servers = ["ADDRESS:7002"];
                        queue = {{ length = 500; }}; }},
                     {{ name = "other"; health = "off"; servers = ["ADDRESS:9001"]; }} );"""


@pytest.fixture
def start(authority, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda **changes: stack.enter_context(running(authority, tmp_path, config(**changes)))


def start_application(bed, kind="http"):
    listener = socket.create_server((bed.address, 7001))
    bed.listeners[listener] = kind
    return listener


def connect(bed, kind="http"):
    client = bed.connect(kind, PORTS[kind])
    bed.until(lambda: client.ready, "the handshake")
    return client


def send(bed, path="/", kind="http", body=b""):
    client = connect(bed, kind)
    client.request(path, len(body))
    if body:
        client.send_body(body, last=True)
    return client


def stat(bed, column, backend="app"):
    return int(bed.balancer.stat("BACKEND", column, backend))


def wait_queued(bed, n, backend="app"):
    bed.until(lambda: stat(bed, "qcur", backend) == n, f"{n} waiting requests")


def status_of(bed, client):
    return bed.until(lambda: client.status, "the response")


def paths(bed):
    return [server.headers[":path"] for server in bed.servers if server.headers]


@pytest.mark.parametrize(("kind", "protocol"), [("http", "http"), ("https", "h2c"), ("h2", "http"), ("h2", "h2c")])
def test_upload_waits_and_arrives_once(start, kind, protocol):
    bed = start(backend='protocol = "h2c";' * (protocol == "h2c"), route='rewrite = { add_prefix = "/v1"; };')
    body = bytes(range(256)) * 4096
    client, rest = connect(bed, kind), bytearray(body)
    client.request("/upload", len(body))

    def upload():
        while rest and (n := min(client.room(), len(rest))) > 0:
            client.send_body(bytes(rest[:n]), last=n == len(rest))
            del rest[:n]
        return not rest

    wait_queued(bed, 1)
    assert not upload(), "the node does not buffer the body"
    start_application(bed, protocol)
    server = bed.server_with_request()
    bed.until(lambda: upload() and server.body == body, "the body")
    assert paths(bed) == ["/v1/upload"]
    bed.complete(client, server)
    bed.until(lambda: [stat(bed, column) for column in ("stot", "scur", "qcur")] == [1, 0, 0], "one session")


@pytest.mark.parametrize(("protocol", "keys"), [
    ("http", ""), ("h2c", 'protocol = "h2c";'), ("https", 'tls = { verify = false; };')], ids=["http", "h2c", "https"])
@pytest.mark.many_workers
def test_request_waits_behind_a_published_port_despite_kept_connections(start, protocol, keys):
    bed = start(servers='["ADDRESS:7003"]', backend=keys + 'health = "off";')
    with Forwarder((bed.address, 7003), (bed.address, 7001)):
        listener = start_application(bed, protocol)
        bed.complete(send(bed), bed.server_with_request())
        del bed.listeners[listener]
        listener.close()
        bed.servers.pop().close()
        client = send(bed)
        bed.until(lambda: "app has no ready server" in bed.balancer.log(), "the wait")
        wait_queued(bed, 1)
        start_application(bed, protocol)
        bed.complete(client, bed.server_with_request())


@pytest.mark.parametrize(("kind", "status"), [("http", 101), ("h2", 200)])
def test_websocket_handshake_waits(start, kind, status):
    bed = start()
    client = connect(bed, kind)
    client.request_websocket("/socket")
    wait_queued(bed, 1)
    start_application(bed)
    server = bed.server_with_request()
    server.accept_websocket()
    assert status_of(bed, client) == status
    client.send_body(b"frame")
    bed.until(lambda: server.body == b"frame", "the frame")


@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_request_that_a_server_has_read_waits_only_if_it_is_idempotent(start, method):
    bed = start()
    listener, client = start_application(bed), connect(bed)
    client.send_head(f"{method} / HTTP/1.1", [("host", HOST), ("content-length", 10)])
    client.send_body(b"first")
    server = bed.server_with_request()
    bed.until(lambda: server.body == b"first", "half of the body")
    del bed.listeners[listener]
    listener.close()
    server.close()
    if method == "POST":
        assert status_of(bed, client) == 502
        return
    wait_queued(bed, 1)
    client.send_body(b" rest")
    start_application(bed)
    server = bed.server_with_request()
    bed.until(lambda: server.body == b"first rest", "the whole body")
    bed.complete(client, server)


@pytest.mark.parametrize(("kind", "leave"), [("http", "close"), ("http", "reset"), ("https", "close_notify"),
                                             ("h2", "close")])
def test_client_that_has_left_causes_no_request(start, kind, leave):
    bed = start()
    client = send(bed, "/gone", kind, b"data")
    wait_queued(bed, 1)
    getattr(client, leave)()
    if leave == "close_notify":
        client.close()
    wait_queued(bed, 0)
    send(bed, "/stays")
    start_application(bed)
    bed.server_with_request()
    assert paths(bed) == ["/stays"]


def test_backup_goes_first(start):
    bed = start(servers='( { address = "ADDRESS:7001"; }, { address = "ADDRESS:9001"; backup = true; } )')
    bed.complete(send(bed, body=b"data"), bed.server_with_request())


def test_time_counts_once_and_the_refusal_has_the_routes_headers(start):
    began = time.monotonic()
    bed = start(wait="2s", backend='on_all_down = "refuse"; queue = { timeout = "10ms"; };',
                route='headers = { response_set = ( { name = "X-Site"; value = "app"; } ); };')
    for client in send(bed), send(bed, kind="h2"):
        assert (status_of(bed, client), client.headers["x-site"]) == (503, "app")
        assert "retry-after" in client.headers
    assert time.monotonic() - began >= 2
    assert status_of(bed, send(bed)) == 503


@pytest.mark.parametrize(("old", "new", "status"), [
    ('backend = "app";', 'backend = "app"; allow = ["10.0.0.0/8"];', 403),
    ('name = "plain";', 'name = "plain"; deny = ["127.0.0.1"];', 403),
    ('backend = "app";', 'backend = "app"; path = "/moved";', 404),
    ('name = "plain";', 'name = "renamed";', 503)], ids=["allow", "deny", "route", "listener"])
def test_reload_during_the_wait_applies(start, old, new, status):
    bed = start()
    client = send(bed, body=b"data")
    wait_queued(bed, 1)
    bed.reload(old, new)
    start_application(bed)
    assert (status_of(bed, client), paths(bed)) == (status, [])


def test_request_follows_its_route_to_a_renamed_backend(start):
    bed = start()
    client = send(bed, body=b"data")
    wait_queued(bed, 1)
    bed.reload('"app"', '"renamed"')
    wait_queued(bed, 1, "renamed")
    bed.reload(":7001", ":9001")
    bed.complete(client, bed.server_with_request())


def test_stranger_does_not_wait(start):
    bed = start(route='allow = ["10.0.0.0/8"];')
    assert status_of(bed, send(bed)) == 403


def test_rate_limit_counts_a_waiting_request_once(start):
    bed = start(route='rate_limit = { requests = 1; per = "1h"; };')
    client = send(bed)
    wait_queued(bed, 1)
    assert status_of(bed, send(bed)) == 429
    start_application(bed)
    bed.complete(client, bed.server_with_request())


@pytest.mark.many_workers
def test_released_requests_wait_for_a_full_server(start):
    bed = start(servers=ONE_SLOT, backend='queue = { timeout = "100ms"; };', wait="10m")
    clients = {path: send(bed, path) for path in ("/a", "/b")}
    wait_queued(bed, 2)
    start_application(bed)
    server = bed.server_with_request()
    for _ in range(2):
        assert status_of(bed, send(bed)) == 503, "a new request has only queue.timeout"
    bed.complete(clients.pop(server.headers[":path"]), server)
    bed.complete(clients.popitem()[1], bed.server_with_request())


@pytest.mark.parametrize("status", [200, 401])
def test_forward_auth_is_asked_again(start, status):
    bed = start(route='forward_auth = { url = "http://ADDRESS:9001/verify"; };')

    def decide(verdict):
        service = bed.server_with_request()
        assert service.headers[":path"] == "/verify"
        service.respond(verdict)
        service.next_message()

    client = send(bed, body=b"data")
    decide(200)
    wait_queued(bed, 1)
    start_application(bed)
    decide(status)
    if status == 200:
        bed.complete(client, bed.server_with_request())
    else:
        assert (status_of(bed, client), "/" in paths(bed)) == (status, False)
    bed.until(lambda: [stat(bed, column) for column in ("stot", "scur", "qcur")] == [1, 0, 0], "one session")


def test_dead_sites_leave_connections_for_the_others(start):
    bed = start()
    bed.reload("graceful_stop", "connections = 20; graceful_stop")
    for backend in "app", "second":  # the first meets the backend's limit, and the second the node's
        for n in range(5):
            send(bed, f"/{backend}")
            wait_queued(bed, n + 1, backend)
        client = send(bed, f"/{backend}")
        assert (status_of(bed, client), client.headers["retry-after"]) == (503, "1")
    bed.complete(send(bed, "/other"), bed.server_with_request())


@pytest.mark.parametrize("clients", [1200, pytest.param(10000, marks=pytest.mark.long)])
@pytest.mark.many_workers
def test_crowd_at_a_dead_site_is_bounded(start, clients):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    bed = start(wait="10m")
    neighbor = send(bed, "/other")
    bed.complete(neighbor, bed.server_with_request())
    before = bed.balancer.resident_bytes()
    with contextlib.ExitStack() as stack:
        crowd, poller = {}, select.poll()
        for n in range(clients):
            client = stack.enter_context(socket.create_connection((bed.address, 8000), 10 * SLOW))
            client.sendall(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999\r\n\r\n" + bytes(32768))
            crowd[client.fileno()] = client
            poller.register(client, select.POLLIN)
            if n % 100 == 99:
                neighbor.request("/other")
                bed.complete(neighbor, bed.server_with_request())
        bed.until(lambda: len(poller.poll(0)) == clients - 1000, "the refusals")
        for fd, _ in poller.poll(0):
            response = crowd[fd].recv(999).lower()
            assert response.startswith(b"http/1.1 503") and b"retry-after: 1" in response
        wait_queued(bed, 1000)
        growth = bed.balancer.resident_bytes() - before
        print(f"{clients} clients took {growth / 2**20:.1f} MiB")
        assert SLOW > 1 or growth < 48 << 20  # the sanitizers keep freed memory
    wait_queued(bed, 0)
