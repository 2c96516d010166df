"""A node that cannot serve a request forwards it to a member that can."""

import base64
import contextlib
import hashlib
import json
import os
import re
import signal
import socket
import ssl
import threading
from concurrent import futures

import pytest

from harness.lab import SLOW, inside, wait_until
from harness.labs import dashboard_lab, h3_lab
from harness.labs.cluster.forward_lab import (A, B, C, CHECKED, CLIENT, Handler, applications, forward_labs, route,
                                              routes)
from harness.town import VIP, genkey

VERSIONS = (1, 2, 3) if h3_lab.is_built_in() else (1, 2)
UNCHECKED = 'health = { type = "none"; };'


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def without_first_application(lab):
    """Starts the lab. Only the second node can serve A."""
    lab.start().stop_application(lab.nodes[0], A)
    lab.await_serving(A, *lab.nodes[1:])
    return lab


def kill(lab, node):
    """Kills a backend node, and does what the balancer's health check would."""
    node.kill()
    lab.town.wait_state(node.name, "dead", *(member.name for member in lab.members if member is not node), seconds=30)
    lab.balancer.ask(f"set server nodes/{node.name} health down")
    lab.settle()


def logged(node, pattern):
    return wait_until(lambda: re.findall(f".*{pattern}.*", (node.folder / "access.log").read_text()), 20, pattern)


def problems(node):
    return {problem["kind"] for problem in json.loads(node.ask("show problems json"))["problems"]}


# --- what the application and the client see ---

def test_etag_of_a_compressed_response_is_restored_once(labs):
    lab = without_first_application(labs(routes=routes(route(A, "compress = true;"), B)))
    for version in VERSIONS:
        reply = lab.get(A, "/", version, headers=[("if-match", 'W/"x-aegislb-aegislb"')])
        assert (reply.result, reply.sent["if-match"]) == (lab.nodes[1].name, '"x-aegislb"')


def test_forwarded_request_looks_like_a_direct_one(labs):
    lab = without_first_application(labs(
        listener="via = true;", tls='hsts = "1d";',
        routes=routes(route(A, 'rewrite = { add_prefix = "/p"; }; headers = { request_set = { name = "X-Once"; '
                               'value = "1"; }; response_set = { name = "X-Back"; value = "1"; }; };'), B)))
    first, second = lab.nodes
    forged = [("x-forwarded-for", "192.0.2.1"), ("x-forwarded-proto", "http"), ("cookie", "a=b")]

    def seen(reply):
        return (reply.status, reply.seen["node"], reply.seen["path"], reply.seen["body"],
                sorted(tuple(field) for field in reply.seen["headers"] if field[0] != "X-Request-Id"),
                {name: value for name, value in reply.headers.items() if name not in ("date", "content-length")})
    for version in VERSIONS:
        for body in (None, b"text")[:1 if version == 3 else 2]:
            forwarded, direct = (lab.get(A, "/a%2Fb?c", version, body=body, headers=forged, address=address)
                                 for address in (VIP, second.address))
            assert seen(forwarded) == seen(direct)
            assert (forwarded.sent["x-forwarded-for"], forwarded.sent["x-forwarded-proto"], forwarded.sent["host"]) == (
                CLIENT, "https", A)
    assert lab.get(B).result == first.name

    assert f"client={CLIENT}:" in logged(first, f"status=200 .* forwarded_to={second.name}")[0]
    assert f"client={CLIENT}:" in logged(second, f"server=local .* version=2.0 .* forwarded_from={first.name}")[0]
    count = 2 + len(VERSIONS)
    assert lab.metric(first, "aegislb_forward_sent_total") == lab.metric(second,
                                                                         "aegislb_forward_received_total") == count
    assert lab.metric(first, "aegislb_forward_failures_total") == 0
    assert "server_down" in problems(first)
    for command in ("explain", "diagnose"):
        assert f"forward  to {second.name} (web), because this node has no usable server" in first.ask(f"{command} {A}")
    assert f"this node forwards to {second.name}" in first.ask("show services")


def test_advice_of_a_forwarding_node(labs):
    first, second = without_first_application(labs()).nodes
    assert f"no usable server: forwarding requests to {second.name}" in first.ask("show problems")
    assert "cannot serve the name: only this node is affected" in first.ask(f"diagnose {A}")
    assert f"run `diagnose {A}` there" in second.ask(f"diagnose {A}")
    second.reload(cluster="forward = false;")
    wait_until(lambda: "trying all ready servers anyway" in first.ask("show problems"), 20, "forwarding to end")


def test_dashboard_shows_forwarding(labs, tmp_path):
    without_first_application(labs())
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open()
        browser.wait(f'[data-key="host {A}"]', "1 of 2 serving · forwarded to lb-02")
        assert browser.errors() == []


@pytest.mark.parametrize("health", [CHECKED, UNCHECKED], ids=["known", "failed connect"])
def test_bodies_and_websockets(labs, health):
    class Tunnels(Handler):
        def do_GET(self):
            digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode())
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                             b"Sec-WebSocket-Accept: " + base64.b64encode(digest.digest()) + b"\r\n\r\n")
            while data := self.rfile.read1():
                self.wfile.write(data.upper())
            self.close_connection = True
    lab = labs(applications=applications(health), listener='timeouts = { request = "10m"; };')
    lab.start_application(lab.nodes[1], A, Tunnels)
    multiplexed = lab.start().connect(A, 2)  # only a node that serves all hosts offers WebSockets
    lab.stop_application(lab.nodes[0], A)
    if health == CHECKED:
        lab.await_serving(A, lab.nodes[1])
    large = os.urandom(3 << 20)
    assert lab.get(A, "/echo", body=iter([b"a", large, b"b"])).content == b"a" + large + b"b"
    for version in (1, 2):
        assert lab.get(A, "/echo", version, body=large).content == large
    if 3 in VERSIONS:
        assert lab.get(A, "/echo", 3, body=bytes(200000)).content == h3_lab.pattern(200000)

    with lab.connect() as client, client.socket.makefile("rb") as stream:
        client.socket.sendall(f"POST /echo HTTP/1.1\r\nHost: {A}\r\nExpect: 100-continue\r\n"
                              "Content-Length: 2\r\n\r\n".encode())
        assert stream.readline().startswith(b"HTTP/1.1 100")
    with lab.connect() as client, client.socket.makefile("rb") as stream:
        client.socket.sendall(f"GET / HTTP/1.1\r\nHost: {A}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                              "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode())
        assert list(iter(stream.readline, b"\r\n"))[0].startswith(b"HTTP/1.1 101")
        for _ in range(3):  # a reload must not end the tunnel
            client.socket.sendall(b"ping\n")
            assert stream.readline() == b"PING\n"
            lab.nodes[0].reload()
    with multiplexed as client:
        client.peer.until(lambda: client.peer.h2.remote_settings.enable_connect_protocol)
        number = client.peer.begin((":protocol", "websocket"), ("sec-websocket-version", "13"), method="CONNECT")
        client.peer.send_body(number, b"ping")
        client.peer.until(lambda: client.peer.streams[number].body == b"PING" or client.peer.streams[number].ended)
        assert (client.peer.streams[number].status, client.peer.streams[number].body) == ("200", b"PING")


def test_grpc_calls_are_forwarded(labs):
    grpc = pytest.importorskip("grpc")

    def unary(request, context):
        if request == b"late":
            context.send_initial_metadata([("x-early", "1")])
        if request in (b"fail", b"late"):
            context.abort(grpc.StatusCode.NOT_FOUND, "no such thing")
        context.set_trailing_metadata([("x-note", "kept")])
        return request * 2
    lab = labs(routes=routes(f'{{ host = ["{A}"]; backend = "rpc"; }}'),
               backends=f', {{ name = "rpc"; protocol = "h2c"; {UNCHECKED} servers = ["127.0.0.1:9000"]; }}')
    server = grpc.server(futures.ThreadPoolExecutor(4), handlers=[grpc.method_handlers_generic_handler("test", {
        "Unary": grpc.unary_unary_rpc_method_handler(unary),
        "Stream": grpc.stream_stream_rpc_method_handler(lambda requests,
                                                        _: (request.upper() for request in requests))})])
    with inside(lab.town.machine("lb-02")):
        server.add_insecure_port("127.0.0.1:9000")
    server.start()
    lab.start()
    with open(lab.authority.pem, "rb") as file, grpc.secure_channel(
            f"{VIP}:443", grpc.ssl_channel_credentials(file.read()), [("grpc.ssl_target_name_override", A)]) as channel:
        call = channel.unary_unary("/test/Unary")
        answer, info = call.with_call(b"ab", timeout=60)
        assert answer == b"abab" and dict(info.trailing_metadata())["x-note"] == "kept"
        assert len(call(b"x" * 1_000_000, timeout=60)) == 2_000_000
        for request in (b"fail", b"late"):
            with pytest.raises(grpc.RpcError) as failed:
                call(request, timeout=60)
            assert (failed.value.code(), failed.value.details()) == (grpc.StatusCode.NOT_FOUND, "no such thing")
        answered = threading.Semaphore(0)

        def in_turns():
            for request in (b"a", b"b", b"c"):
                yield request
                answered.acquire(timeout=60)
        answers = []
        for answer in channel.stream_stream("/test/Stream")(in_turns(), timeout=60):
            answers.append(answer)
            answered.release()
        assert answers == [b"A", b"B", b"C"]
    server.stop(0)


def test_plain_listener_forwards_with_its_scheme(labs):
    without_first_application(labs(
        listeners=f', {{ name = "plain"; mode = "http"; bind = ["*:80"]; routes = ( {routes(A)} ); }}'))
    with socket.create_connection((VIP, 80), 30 * SLOW) as s:
        s.sendall(f"GET / HTTP/1.0\r\nHost: {A}\r\n\r\n".encode())
        seen = json.loads(s.makefile("rb").read().partition(b"\r\n\r\n")[2])
    headers = dict(seen["headers"])
    assert (seen["node"], headers["X-Forwarded-Proto"], headers["X-Forwarded-Port"]) == ("lb-02", "http", "80")


# --- two tiers ---

def test_connection_is_retired_behind_a_balancer(labs):
    lab = labs("tiers").start()
    first, second = lab.nodes
    connections = [lab.connect_to(first, A, version) for version in VERSIONS]
    first.ask("set server a/local state drain local")
    lab.await_serving(A, second)
    for connection in connections:
        with connection:
            reply = connection.ask()
            assert (reply.result, reply.sent["x-forwarded-for"]) == (second.name, CLIENT)
            if connection.version == 2:
                connection.peer.until(lambda: connection.peer.goaway)
            elif connection.version == 3:
                connection.until(lambda: connection.peer.goaway)
            else:
                assert connection.is_retired
    assert {lab.get().result for _ in range(4)} == {second.name}
    assert lab.metric(first, "aegislb_forward_sent_total") == len(VERSIONS)


@pytest.mark.parametrize("is_first", [True, False])
def test_status_shows_forwarding_although_another_port_leads_to_one_node(labs, is_first):
    lab = labs("tiers")
    first, second = lab.nodes
    first.changes["routes"] = routes(A)
    pinned = '{ name = "pinned"; mode = "tcp"; bind = ["*:4443"]; default_backend = "one"; }'
    listeners = ['{ name = "https"; bind = ["*:443"]; default_backend = "nodes"; }', pinned]
    ordered = ", ".join(reversed(listeners) if is_first else listeners)
    lab.balancer.template = re.sub("(?m)^listeners = .*", f"listeners = ( {ordered} );", lab.balancer.template)
    lab.balancer.changes["backends"] = (', { name = "one"; proxy_protocol = "v2"; health = "off"; '
                                        f'servers = ["{first.address}:443"]; }}')
    lab.start()
    assert lab.get(A, host=B).result == second.name
    for command in ("explain", "diagnose"):
        assert f"forward  to {second.name} (web), because this node lacks the route" in first.ask(f"{command} {B}")
    assert f"this node forwards to {second.name}" in first.ask("show services")


def test_hosts_and_paths_on_different_nodes(labs):
    lab = labs("tiers")
    first, second = lab.nodes
    first.changes["routes"] = routes(A, C, '{ respond = { status = 404; }; }')
    second.changes["routes"] = routes(B, route(C, 'path = "/api";'))
    lab.start()
    for version in VERSIONS:  # a browser reuses a connection for all hosts of the certificate
        assert lab.get(A, version=version, host=B).result == second.name
        assert lab.get(B, version=version, host=A).result == first.name
    for path, node in ("/", first), ("/apiary", first), ("/api", second), ("/%61pi/x", second):
        assert {lab.get(C, path).result for _ in range(4)} == {node.name}
    assert f"forward  to {second.name} (web), because this node lacks the route" in first.ask(f"explain {C}/api")
    assert "404" not in second.ask(f"diagnose {C}/")
    assert lab.get("unknown.aegisagent.ai").status == 404

    lab.stop_application(second, C)
    lab.await_serving(C, first)
    assert {lab.get(C, "/api").status for _ in range(4)} == {503}
    kill(lab, second)
    assert [lab.get(B).status, lab.get(C, "/api").status, lab.get(C).result] == [503, 503, first.name]
    assert "faults: 0" not in first.ask(f"diagnose --check {B}")


@pytest.mark.parametrize("hosts", [f'host = ["{B}"];', 'host = ["*.aegisagent.ai"];', ""],
                         ids=["name", "wildcard", "any"])
def test_usable_local_route_serves_a_reused_connection_despite_the_directory(labs, hosts):
    """The directory prefers the second node, because the first lacks one path. It says the same for a moment after a
    reload or a recovery. A more specific host on the second node still wins."""
    shared = f'{{ {hosts} backend = "b"; }}, {{ {hosts} path = "/api"; backend = "c"; }}'
    lab = labs("tiers", cluster="forward = false;", routes=routes(A, shared))
    first, second = lab.nodes
    second.changes["routes"] = routes(A, shared, route(C, to=B))
    lab.start()
    first.ask("set server c/local state drain local")
    with lab.connect_to(first, A, 2) as connection:
        wait_until(lambda: connection.ask("/api", B).status == 421, 20, "the drain")
        assert [connection.ask("/", host).result for host in (B, C)] == [first.name, 421]


def test_host_of_a_dead_node_without_a_certificate_gets_an_alert(labs):
    lab = labs("tiers")
    first, second = lab.nodes
    second.changes["routes"] = routes(route("other.example", to=A))
    lab.start()
    lab.contexts[1].check_hostname = False
    kill(lab, second)
    with pytest.raises(ssl.SSLError, match="UNRECOGNIZED_NAME|unrecognized name"):
        lab.get("other.example")
    assert lab.get("unknown.example").status == 404


def test_sticky_cookie_leads_to_its_node(labs):
    lab = labs("tiers", nodes=3, applications=applications(CHECKED + 'sticky = { cookie = "node"; };')).start()

    def visit(cookie, version=1):
        reply = lab.get(A, version=version, headers=[("cookie", cookie)] if cookie else [])
        return reply.result, reply.headers.get("set-cookie", "").split(";")[0]
    cookies = dict(visit(None) for _ in range(6))
    assert len(cookies) == 3
    for node, cookie in cookies.items():
        assert {visit(cookie, version) for version in VERSIONS * 2} == {(node, "")}
    first = lab.nodes[0]
    first.ask("set server a/local state drain local")
    lab.await_serving(A, *lab.nodes[1:])
    assert {visit(cookies[first.name]) for _ in range(4)} == {(first.name, "")}, "a drain keeps its sessions"

    lab.stop_application(first, A)
    node, cookie = visit(cookies[first.name])
    assert node in cookies and node != first.name and cookie
    lab.start_application(first, A)
    first.ask("set server a/local state ready local")
    lab.await_serving(A, *lab.nodes)
    assert {visit(cookie) for _ in range(6)} == {(node, "")}


@pytest.mark.parametrize("command", ["state drain", "weight 0"])
def test_node_that_is_drained_on_the_balancer_keeps_its_sticky_clients(labs, command):
    lab = labs("tiers", applications=applications(CHECKED + 'sticky = { cookie = "node"; };')).start()
    reply = lab.get()
    cookie = [("cookie", reply.headers["set-cookie"].split(";")[0])]
    own, other = sorted(lab.nodes, key=lambda node: node.name != reply.result)
    lab.balancer.ask(f"set server nodes/{own.name} {command}")
    wait_until(lambda: f"not to {own.name}" in other.ask(f"explain {A}"), 30, "the announcement")
    assert {lab.get(version=version, headers=cookie).result for version in VERSIONS * 2} == {own.name}
    assert {lab.get().result for _ in range(4)} == {other.name}
    lab.balancer.ask(f"set server nodes/{own.name} state maint")
    wait_until(lambda: lab.get(headers=cookie).result == other.name, 30, "the move")


def test_sticky_without_forwarding_is_reported(labs):
    lab = labs("tiers", quic="", applications=applications(CHECKED + 'sticky = { cookie = "node"; };'))
    first, second = lab.nodes
    lab.start()
    assert "sticky_not_forwarded" not in problems(first) | problems(second)
    second.reload(cluster="forward = false;")
    wait_until(lambda: "sticky_not_forwarded" in problems(second), 20, "the node's own problem")
    wait_until(lambda: "sticky_not_forwarded" in problems(first), 20, "the problem")
    first.reload(applications=applications())
    wait_until(lambda: "sticky_not_forwarded" not in problems(first), 20, "the problem to end")


# --- the life of the members ---

def test_forwarding_can_be_turned_off_on_either_node(labs):
    lab = without_first_application(labs())
    for node in lab.nodes:
        assert lab.get().result == "lb-02"
        node.reload(cluster="forward = false;")
        wait_until(lambda: lab.get().status == 503, 20, "forwarding to end")
        node.reload(cluster="")
        wait_until(lambda: lab.get().status == 200, 20, "forwarding to resume")


@contextlib.contextmanager
def steady_posts(lab):
    """Sends requests that cannot be repeated. Yields a function that waits for some more."""
    results, done = [], threading.Event()

    def load():
        while not done.wait(0.005):
            try:
                results.append(lab.get(body=b"x").result)
            except OSError as error:
                results.append(repr(error))

    def wait():
        count = len(results)
        wait_until(lambda: len(results) > count + 10, 60, "more requests")
    thread = threading.Thread(target=load)
    thread.start()
    try:
        wait()
        yield wait
        wait()
    finally:
        done.set()
        thread.join()
    assert set(results) == {"lb-02"}


def test_reload_and_hot_upgrade_lose_no_request(labs):
    lab = labs()
    lab.nodes[1].changes["cluster"] = 'track = ( { command = "sleep 0.5"; interval = "1m"; timeout = "30s"; } );'
    without_first_application(lab)
    wait_until(lambda: lab.get().status == 200, 30, "the first run of the tracked command")
    with contextlib.ExitStack() as stack, steady_posts(lab) as wait:
        for node in lab.nodes:
            node.reload()
            wait()
            node.ask("upgrade", 60)
            stack.callback(os.kill, int(re.search(r"Pid: (\d+)", node.ask("show info"))[1]), signal.SIGKILL)
            assert node.exit_status(30) == 0
            wait()


def test_key_rotation_loses_no_request(labs):
    lab = without_first_application(labs())
    old = (lab.town.folder / "tls.key").read_text()
    new = genkey()
    steps = [old + new.replace("active", "standby"), old.replace("active", "standby") + new, new]
    with steady_posts(lab) as wait:
        for number, text in enumerate(steps):
            for node in lab.nodes:
                node.reload(tls_keys=f'tls_keys = "{lab.secret(f"tls{number}.key", text)}";')
                wait()


def test_frozen_member_does_not_hold_a_request(labs):
    lab = labs("tiers", nodes=3)
    first, second, third = lab.nodes
    first.changes["routes"] = routes(B)
    lab.start()
    with lab.connect_to(first, B, 2) as connection:
        chosen = connection.ask(host=A).result
    frozen, other = (second, third) if chosen == second.name else (third, second)
    connections = [lab.connect_to(first, B) for _ in range(2)]
    frozen.send(signal.SIGSTOP)
    for connection in connections:
        with connection:
            assert connection.ask(host=A).result == other.name
    frozen.send(signal.SIGCONT)


def test_burst_of_requests(labs):
    class Together(Handler):
        def do_GET(self):
            barrier.wait(60 * SLOW)
            self.serve()
    barrier = threading.Barrier(90)
    lab = labs(listener='timeouts = { connect = "60s"; };')
    lab.nodes[0].changes["routes"] = routes(B)
    lab.start_application(lab.nodes[1], A, Together)
    with lab.start().connect(A, 2) as client:
        streams = []
        for n in range(barrier.parties):
            if n % 10 == 0:  # all handshakes at once would stall the worker, and cost it the VIP
                wait_until(lambda: barrier.n_waiting == n, what="the requests so far")
            streams.append(client.peer.begin(end=True))
        assert {client.peer.finish(stream).status for stream in streams} == {"200"}
    assert lab.metric(lab.nodes[0], "aegislb_forward_failures_total") == 0


def test_client_that_leaves_ends_the_request_at_the_application(labs):
    class Waits(Handler):
        def do_GET(self):
            arrived.set()
            self.rfile.read(1)
            closed.set()
    arrived, closed = threading.Event(), threading.Event()
    lab = labs(listener='timeouts = { response = "1h"; };')
    lab.start_application(lab.nodes[1], A, Waits)
    with without_first_application(lab).connect(A, 2) as client:
        stream = client.peer.begin(end=True)
        assert arrived.wait(30 * SLOW)
        client.peer.h2.reset_stream(stream)
        client.peer.flush()
        assert closed.wait(30 * SLOW)


def test_own_error_page_if_no_node_can_serve(labs):
    lab = labs(routes=routes(route(A, 'error_pages = ( { statuses = "5xx"; body = "back soon"; } );'), B)).start()
    for node in lab.nodes:
        lab.stop_application(node, A)
    lab.await_serving(A)
    for body in (None, b"x" * 10):
        reply = lab.get(body=body)
        assert (reply.status, reply.content) == (503, b"back soon")
