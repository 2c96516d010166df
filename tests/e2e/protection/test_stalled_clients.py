"""A client that has stalled for 30 s loses its request, but only if another client is kept from what it holds."""

import contextlib
import select
import socket
import time

import pytest

from harness import lab
from harness.labs import apps_lab, endpoints
from harness.labs.cluster import forward_lab
from harness.peers.holders import open_holders, send_byte, until

STALL = 30


@pytest.fixture
def holders(authority, tmp_path):
    with open_holders(authority, tmp_path) as holders:
        yield holders


def stalled_requests(daemon):
    return [line for line in daemon.access_log() if "cause=client_stalled" in line and "method=" in line]


def wait_sessions(daemon, count, backend="app"):
    lab.wait_until(lambda: daemon.stat("one", "scur", backend) == str(count), 60, f"{count} requests at the server")


def pause_download(holders, kind, path="/download"):
    client = holders.connect(kind)
    if kind == "h3":
        client.command("pause")
    client.request(path)


def take_slot(holders):
    """Tries to open an event stream, which then keeps its slot."""
    with contextlib.suppress(OSError):
        return holders.get("https", "/events?600").status == 200


LIMITS = {
    "queue": dict(server="max_connections = COUNT;"),
    "no_queue": dict(server="max_connections = COUNT;", backend="queue = { length = 0; };"),
    "connections": dict(limits="connections = COUNT;"),
    "per_source": dict(limits="connections_per_source = COUNT;"),
    "in_flight": dict(listener="in_flight = { requests = COUNT; };"),
}


@pytest.mark.parametrize("limit", [name if name == "connections" else pytest.param(name, marks=pytest.mark.long)
                                   for name in LIMITS])
def test_stalled_clients_stay_until_others_wait(holders, limit):
    count = 2 * len(holders.versions)
    daemon = holders.start(**{key: text.replace("COUNT", str(count)) for key, text in LIMITS[limit].items()})
    for kind in holders.versions:
        holders.post(kind, "/", 100)
        pause_download(holders, kind)
    wait_sessions(daemon, count)
    time.sleep(STALL + 4)
    assert daemon.stat("one", "scur", "app") == str(count)

    for _ in range(count):
        lab.wait_until(lambda: take_slot(holders), 20, "a slot")
    holders.bed.wait_cause("client_stalled", count)
    assert daemon.stat("one", "eresp", "app") == "0"
    assert "max_connections" in daemon.ask(f"diagnose {endpoints.HOST}").partition("(client_stalled)")[2]


@pytest.mark.long
def test_stalled_uploads_give_up_their_descriptors(holders):
    daemon = holders.start(prefix=["prlimit", "--nofile=400"], limits="connections = 1000;")
    for _ in range(220):
        holders.post("http", "/", 100)
    lab.wait_until(lambda: stalled_requests(daemon), 60, "an upload to be ended")
    lab.wait_until(lambda: take_slot(holders), 20, "a slot")


@pytest.mark.long
@pytest.mark.parametrize("kind", ["http", "h2", "h3"])
def test_unread_small_responses_give_up_their_connection(holders, kind):
    """No server is at work: the node responds itself, or holds the whole rest of the response."""
    holders.start(limits="connections = 1;", listener='timeouts = { idle = "15s"; silence = "1h"; };',
                  routes=f'{{ backend = "app"; }}, {{ path = "/local"; respond = {{ body = "{"x" * 4000}"; }}; }}')
    if kind == "http":
        holders.connect(kind).write(b"GET /local HTTP/1.1\r\nHost: a.test\r\n\r\n" * 1500)
    elif kind == "h2":
        client = holders.connect(kind)
        for _ in range(90):
            client.request("/local")
    else:
        pause_download(holders, kind, "/download?6000")
        holders.bed.wait_cause("answered")
    began = time.monotonic()
    assert take_slot(holders) and time.monotonic() - began > STALL / 2


def test_only_the_stalled_upload_is_ended_at_a_full_server(holders):
    rpc_server = socket.create_server(("127.0.0.1", 9002))
    count = 3 * len(holders.versions) + 8
    daemon = holders.start(
        server=f"max_connections = {count};", backend='queue = { timeout = "10m"; };',
        routes='''{ backend = "app"; }, { path = "/rpc"; backend = "rpc"; }, { path = "/free"; backend = "free"; },
                  { path = "/off"; backend = "app"; timeouts = { silence = "off"; }; }''',
        backends=''', { name = "free"; servers = ( { name = "one"; address = "127.0.0.1:8080"; } ); },
            { name = "rpc"; protocol = "h2c"; health = { type = "none"; }; queue = { timeout = "10m"; };
              servers = ( { name = "one"; address = "127.0.0.1:9002"; max_connections = 1; } ); }''')

    def open_body(path, content_type):
        client = holders.connect("h2")
        client.send_head([*client.open_stream("POST", path), ("content-type", content_type)], False)
        send_byte(client)

    for _ in range(2):  # the second waits
        open_body("/rpc", "application/grpc")
    with rpc_server:
        holders.clients.append(rpc := endpoints.Http2(rpc_server.accept()[0], server_side=True))
    until(rpc, lambda: rpc.body)
    for kind in holders.versions:
        holders.post(kind, "/work?600", 1)
        holders.get(kind, "/events?600")
    slow_uploads = [holders.post(kind, "/", 10_000) for kind in holders.versions]
    slow_downloads = [holders.get(kind, "/download") for kind in ("https", "h2")]
    held_back = [holders.post(kind, "/busy?600", apps_lab.DOWNLOAD) for kind in ("http", "h2")]
    open_body("/events?600", "text/plain")  # both directions stream
    holders.connect("https").request_websocket("/")
    holders.post("https", "/off", 100)
    holders.post("https", "/free", 100)
    wait_sessions(daemon, count - 1)

    def keep_moving():
        for client in slow_uploads:
            send_byte(client)
        for client in slow_downloads:
            if select.select([client.sock], [], [], 0)[0]:
                client.sock.recv(8192)
        for client in held_back:
            while client.poll() or client.room():
                client.send_body(bytes(client.room()))
        time.sleep(0.2)

    for _ in range(15):  # so that the others would be due first
        keep_moving()
    began = time.monotonic()
    stalled = holders.post("https", "/", 100)
    wait_sessions(daemon, count)
    waiting = [holders.post("https", "/events?600", 1) for _ in range(2)]
    lab.wait_until(lambda: keep_moving() or stalled.poll() or stalled.status, 60, "the end of the stalled upload")
    assert stalled.status == 408 and time.monotonic() - began >= STALL
    lab.wait_until(lambda: any(client.poll() or client.status == 200 for client in waiting), what="a waiting client")
    assert len(holders.bed.wait_cause("client_stalled")) == 1
    wait_sessions(daemon, count)
    wait_sessions(daemon, 1, "rpc")


@pytest.mark.long
def test_forwarded_upload_is_ended_for_a_limit_of_the_first_node(towns, authority):
    def is_served():
        with contextlib.suppress(OSError), forward_lab.Connection(pair, forward_lab.A) as visitor:
            return visitor.ask().status == 200
        time.sleep(0.5)

    with forward_lab.forward_labs(towns, authority) as make:
        pair = make("pair")
        pair.nodes[0].template = pair.nodes[0].template.replace("limits = {", "limits = { connections_per_source = 1;")
        pair.start().stop_application(pair.nodes[0], forward_lab.A)
        pair.await_serving(forward_lab.A, pair.nodes[1])
        with forward_lab.Connection(pair, forward_lab.A) as stalled:
            stalled.socket.sendall(f"POST / HTTP/1.1\r\nHost: {forward_lab.A}\r\nContent-Length: 9\r\n\r\nx".encode())
            assert not is_served()
            lab.wait_until(is_served, 60, "a slot")
            assert stalled.socket.recv(100).startswith(b"HTTP/1.1 408")
