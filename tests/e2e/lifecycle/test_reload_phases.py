"""A request keeps its configuration through reloads, and a tunnel or a stream keeps none alive.

The cases run one after the other. Otherwise a request that holds a configuration would hide another's use of it.
"""

import pytest
from h2.settings import SettingCodes

from harness.lab import SANITIZED
from harness.labs import h3_lab
from harness.labs.cluster.phases_lab import LATE, WAYS, PhasesLab
from harness.labs.endpoints import HOST, Testbed, loopback_namespace


def upload(client, length, last=False):
    if isinstance(client, h3_lab.Http3):
        client.upload(length, last)
    else:
        client.send_body(bytes(length), last)


def open_stream(lab, client, path="/app/events"):
    client.request(path)
    server = lab.serving(path)
    server.send_head("HTTP/1.1 200 OK", [("content-type", "text/event-stream")])
    server.next_message()
    lab.until(lambda: client.status == 200, "the stream")
    return server


def open_tunnel(lab, client):
    client.request_websocket("/app/socket")
    server = lab.serving("/app/socket")
    server.accept_websocket()
    server.headers[":path"] = "taken"
    lab.until(lambda: client.status in (101, 200), "the tunnel")
    return server


def check_stream(lab, client, server):
    event = b"data: %d\n\n" % lab.edition
    server.send_body(event)
    lab.until(lambda: event in client.body, "the event")


def check_tunnel(lab, client, server):
    check_stream(lab, client, server)
    server.body = b""
    upload(client, 5)
    lab.until(lambda: len(server.body) == 5, "the client's bytes")


# --- the phases. Each case yields where the reloads happen. ---

def login(lab, client):
    client.request("/login")
    service = lab.serving("/verify")
    yield
    service.respond(200)
    service.next_message()
    lab.complete(client, lab.serving("/login"))


def queue(lab, client):
    holder = open_stream(lab, lab.open(), "/full/holder")
    client.request("/full")
    lab.await_count("full", "qcur")
    yield
    holder.close()
    lab.complete(client, lab.serving("/full"))


def connect(lab, client):
    lab.servers_read = False
    client.request("/secure")
    server = lab.until(lambda: next((s for s in lab.servers if s.tls), None), "the connection")
    yield
    server.reading = True
    lab.complete(client, lab.serving("/secure"))


def backoff(lab, client):
    client.request("/late")
    lab.await_count("late", "econ")
    yield
    lab.listen(LATE)
    lab.complete(client, lab.serving("/late"))


def request_body(lab, client):
    client.request("/app", 10)
    upload(client, 5)
    server = lab.serving("/app")
    yield
    upload(client, 5, last=True)
    lab.until(lambda: len(server.body) == 10, "the body")
    lab.complete(client, server)


def waiting(lab, client):
    client.request("/app")
    server = lab.serving("/app")
    yield
    lab.complete(client, server)


def retry(lab, client):
    client.request("/app")
    server = lab.serving("/app")
    yield
    server.respond(503)
    server.next_message()
    server = lab.serving("/app")
    yield
    lab.complete(client, server)


def error_page(lab, client):
    client.request("/page")
    server = lab.serving("/page")
    yield
    server.respond(500)
    server = lab.serving("/sorry")
    yield
    server.respond(200, 5)
    server.send_body(b"sorry")
    lab.until(lambda: (client.status, client.body) == (500, b"sorry"), "the error page")


def compressed_body(lab, client):
    client.request("/app", headers=[("accept-encoding", "gzip")])
    server = lab.serving("/app")
    server.respond(200, 4000, [("content-type", "text/html")])
    server.send_body(b"x" * 2000)
    lab.until(lambda: client.body, "the first half")
    yield
    server.send_body(b"x" * 2000)
    lab.until(lambda: (4000).to_bytes(4, "little") in client.body[-11:], "the length that ends a gzip stream")


def stream(lab, client):
    server = open_stream(lab, client)
    yield
    lab.await_one_configuration()
    check_stream(lab, client, server)


def tunnel(lab, client):
    server = open_tunnel(lab, client)
    yield
    lab.await_one_configuration()
    check_tunnel(lab, client, server)


PHASES = [login, queue, connect, backoff, request_body, waiting, retry, error_page, compressed_body, stream, tunnel]


@pytest.mark.parametrize("way", WAYS)
def test_two_reloads_in_each_phase_of_a_request(towns, authority, way):
    with PhasesLab(towns, authority, way) as lab:
        lab.start()
        for phase in PHASES:
            client = lab.open()
            lab.reload_twice()  # while the connection is idle
            first = lab.edition
            for _ in phase(lab, client):
                lab.reload_twice()
            assert client.headers["x-edition"] == str(first), phase.__name__
            lab.close_all()
            lab.await_one_configuration()


@pytest.mark.parametrize("way", ["http1", "trusted_proxy"])
def test_a_request_begins_when_its_head_is_complete(towns, authority, way):
    with PhasesLab(towns, authority, way) as lab:
        lab.start()
        client = lab.open()
        client.write(b"GET /a")
        lab.reload_twice()
        client.send_head("pp HTTP/1.1", [("host", HOST)])
        lab.complete(client, lab.serving("/app"))
        assert client.headers["x-edition"] == str(lab.edition)


@pytest.mark.parametrize("has_begun", [False, True], ids=["waiting", "relayed"])
def test_a_trusted_proxys_request_keeps_its_listener(authority, tmp_path, has_begun):
    """Port 80 has the same route as the listener that serves the request, but at a position that the latter lacks."""
    config = f"""backends = ( {{ name = "app"; health = "off"; servers = ["ADDRESS:9001"]; }} );
        listeners = ( {{ name = "http"; mode = "http"; bind = ["*:80"]; trusted_proxies = ["ADDRESS"]; routes = (
                         {{ host = "{HOST}"; redirect = {{ scheme = "https"; }}; }}, {{ backend = "app"; }} ); }},
                      {{ name = "https"; mode = "http"; bind = ["*:443"]; tls = {{ certificates = ["CERTIFICATE"]; }};
                         routes = ( {{ backend = "app"; }} ); }} );"""
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, config) as bed:
        client = bed.connect("http", 80)
        client.request("/", headers=[("x-forwarded-proto", "https")])
        server = bed.server_with_request()
        if has_begun:
            server.respond(200, 2)
            bed.until(lambda: client.status, "the head")
        for _ in range(2):
            bed.balancer.ask("reload; show sess; show sess")
        if not has_begun:
            server.respond(200, 2)
        server.send_body(b"ok")
        bed.until(lambda: client.body == b"ok", "the response")
        assert "listener=https " in bed.until(bed.balancer.access_log, "the access log")[0]


PLAIN = """backends = ( { name = "app"; health = "off"; servers = ["ADDRESS:9001"]; } );
    listeners = ( { name = "http"; mode = "http"; bind = ["*:80"]; routes = ( { backend = "app"; } ); } );"""


def test_long_polls_allow_reloads_and_let_go_when_they_become_streams(authority, tmp_path):
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, PLAIN) as bed:
        for _ in range(100):
            bed.connect("http", 80).request("/")
            bed.server_with_request().next_message()
            assert bed.balancer.ask("reload").strip() == ""
        for server in bed.servers:
            server.send_head("HTTP/1.1 200 OK", [("content-type", "text/event-stream")])
        bed.until(lambda: "\nconfigurations: 1\n" in bed.balancer.ask("show activity"), "one configuration")
        bed.until(lambda: all(client.status == 200 and not client.eof for client in bed.clients), "the streams")


def test_a_retry_connects_as_the_current_servers_expect(authority, tmp_path):
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, PLAIN) as bed:
        bed.connect("http", 80).request("/")
        server, conf = bed.server_with_request(), bed.balancer.conf
        conf.write_text(conf.read_text().replace('health = "off";', 'health = "off"; proxy_protocol = "v1";'))
        assert bed.balancer.ask("reload").strip() == ""
        server.close()
        assert bed.server_with_request().headers[":path"] == "TCP4"  # the second word of the PROXY line


def test_unread_error_of_a_request_that_failed_on_both_nodes(towns, authority):
    """The request holds the middleware of its local attempt until the client has read the error."""
    with PhasesLab(towns, authority, "forwarded") as lab:
        lab.with_site = lab.pair.nodes
        lab.start()
        lab.reload()
        lab.pair.settle()
        client = lab.connect("h2", 443)
        lab.until(lambda: client.ready, "the handshake")
        client.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        client.request("/app", 5)
        upload(client, 5, last=True)
        server = lab.serving("/app")
        lab.until(lambda: server.body, "the body")
        lab.origin.kill()
        lab.origin = lab.entry
        lab.until(lambda: client.status == 502, "the error")
        lab.reload_twice()
        assert "\nconfigurations: 2\n" in lab.entry.ask("show activity")
        client.h2.increment_flow_control_window(1000, client.stream)
        client.write(client.h2.data_to_send())
        lab.until(lambda: client.stream_ended, "the error's text")
        lab.await_one_configuration()


@pytest.mark.parametrize("way", ["http1", pytest.param("trusted_proxy", marks=pytest.mark.long), "forwarded"])
def test_websockets_and_event_streams_survive_many_reloads(towns, authority, way):
    """One begins under each of the first 70 configurations. The reloads after the 80th are there to show a growth in
    memory, which a sanitizer hides."""
    with PhasesLab(towns, authority, way) as lab:
        lab.start()
        running = []
        for number in range(81 if SANITIZED else 200):
            if number < 70:
                begin, check = ((open_tunnel, check_tunnel), (open_stream, check_stream))[number % 2]
                client = lab.open()
                running.append((check, client, begin(lab, client)))
            if number == 80:
                before = [node.resident_bytes() for node in lab.pair.nodes]
            lab.reload("in_flight = { requests = 100; };" * (number % 2))  # the middleware changes too
        lab.await_one_configuration()
        for check, client, server in running:
            check(lab, client, server)
        growth = [node.resident_bytes() - size for node, size in zip(lab.pair.nodes, before)]
        print("growth in bytes:", growth)
        assert SANITIZED or max(growth) < 2 << 20
