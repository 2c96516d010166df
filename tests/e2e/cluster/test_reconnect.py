"""A node that its balancer marks as down asks the clients whose requests fail to reconnect."""

import base64
import hashlib
import json
import time

import pytest

from deployment.visitor import chromium
from harness import release
from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import A, B, PORTS, applications, forward_labs, route, routes
from harness.labs.dashboard_lab import CHEAP_CHROMIUM
from harness.peers.moody_server import Handler, Mood

VERSIONS = [1, 2, *[3] * h3_lab.is_built_in()]
CHECK = f"""health = {{ type = "https"; host = "{A}"; path = "/health";
                       interval = "200ms"; timeout = "20s"; fall = 2; }};"""
LOAD = 'return [document.body.innerText, performance.getEntriesByType("navigation")[0].nextHopProtocol]'


class Echo(Handler):
    def do_GET(self):
        if "Sec-WebSocket-Key" not in self.headers:
            return self.serve()
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode())
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                         b"Sec-WebSocket-Accept: " + base64.b64encode(digest.digest()) + b"\r\n\r\n")
        while data := self.rfile.read1():
            self.wfile.write(data)
        self.close_connection = True


@pytest.fixture
def labs(towns, authority):
    """The balancer checks host A. Without outlier detection, no node forwards the requests that would fail."""
    moods = []
    with forward_labs(towns, authority) as make:
        def prepare(keys="", **options):
            lab = make("tiers", applications=applications("outlier_detection = false;" + keys), **options)
            lab.balancer.template = lab.balancer.template.replace('health = { type = "none"; };', CHECK)
            for node in lab.nodes:
                node.mood = Mood(node.name)
                moods.append(node.mood)
                for host in PORTS:
                    lab.start_application(node, host, type("Handler", (Echo,), dict(mood=node.mood)))
            return lab
        yield prepare
        for mood in moods:
            mood.fault = None


def await_down(lab, *nodes):
    def states():
        return {entry["server"]: entry["state"].lower() for entry in json.loads(lab.balancer.ask("show health json"))}
    wait_until(lambda: states() == {node.name: "down" if node in nodes else "up" for node in lab.nodes}, 30,
               "the balancer's checks")
    time.sleep(0.5 * SLOW)  # for its announcement
    return lab


def start(lab):
    return await_down(lab.start())


def break_down(lab, *nodes):
    for node in nodes:
        node.mood.fault = "errors"
    await_down(lab, *nodes)


def is_retired(connection, *arguments, **options):
    """Sends requests that fail, until a GOAWAY has had time to arrive."""
    for _ in range(3):
        assert connection.ask(*arguments, **options).result == 500
        if connection.version == 3:
            time.sleep(0.1 * SLOW)
            connection.peer.poll()
            connection.is_retired = connection.peer.goaway
        if connection.is_retired:
            return True
    return False


@pytest.mark.parametrize("protocol", [pytest.param("http/1.1", marks=pytest.mark.long), "h2", "h3"])
def test_browser_leaves_the_node(labs, tmp_path, protocol):
    if protocol == "h3" and 3 not in VERSIONS:
        pytest.skip("built without HTTP/3: sh contrib/packages http3")
    lab = start(labs())
    flag = {"http/1.1": ["--disable-http2"], "h3": [f"--origin-to-force-quic-on={A}:443"]}.get(protocol, [])
    with chromium(tmp_path / "chromium", lab.authority.pem, *CHEAP_CHROMIUM, *flag,
                  *["--disable-quic"] * (protocol != "h3"),
                  f"--host-resolver-rules=MAP {A} {lab.address}, MAP * ~NOTFOUND") as browser:
        def reload():
            browser.refresh()
            text, used = browser.execute_script(LOAD)
            assert used == protocol
            return json.loads(text)["node"] if text.startswith("{") else text
        browser.get(f"https://{A}/page")
        # A browser that has just started may still change its connection.
        name, = wait_until(lambda: len(names := {reload() for _ in range(5)}) == 1 and names, 30, "a stable node")
        bad, good = sorted(lab.nodes, key=lambda node: node.name != name)
        bad.mood.spared = ("/favicon.ico",)
        break_down(lab, bad)
        pages = [reload() for _ in range(16)]
    # Each connection fails once. HTTP/1.1 may have a spare one, and HTTP/3 fails twice if it makes no pause.
    assert pages[3:] == [good.name] * 13, pages


def test_running_requests_and_websockets_continue(labs):
    lab = start(labs())
    bad, good = lab.nodes
    _, two, *three = connections = [lab.connect_to(bad, version=version) for version in VERSIONS]
    path = f"/page?stream={round(6 * SLOW)}"
    number = two.peer.begin(path=path, end=True)
    tunnel = two.peer.begin((":protocol", "websocket"), ("sec-websocket-version", "13"), method="CONNECT")
    two.peer.until(lambda: two.peer.streams[tunnel].status == "200")
    responses = [connection.peer.request(path) for connection in three]
    wait_until(lambda: bad.mood.requests.count(("GET", path)) == len(VERSIONS) - 1, 30, "the requests")
    break_down(lab, bad)
    for connection in connections:
        assert is_retired(connection), connection.version
        assert lab.get(version=connection.version).result == good.name
    assert not two.peer.streams[number].ended
    two.peer.until(lambda: two.peer.streams[number].ended)
    for connection, response in zip(three, responses):
        connection.until(lambda: response.ended)
    for response in (two.peer.streams[number], *responses):
        assert len(response.body) == int(response.headers["content-length"])
    two.peer.send_body(tunnel, b"ping")
    two.peer.until(lambda: two.peer.streams[tunnel].body == b"ping")
    for connection in connections:
        connection.__exit__()


def test_client_that_gives_up_is_asked_to_reconnect(labs):
    lab = start(labs())
    bad = lab.nodes[0]
    with lab.connect_to(bad, version=2) as connection:
        break_down(lab, bad)
        bad.mood.spared = ("/page",)
        number = connection.peer.begin(path="/page?sleep=10", end=True)
        time.sleep(2.5)
        assert connection.ask("/page").result == bad.name and not connection.is_retired
        connection.peer.h2.reset_stream(number, 8)
        connection.peer.flush()
        connection.peer.until(lambda: connection.peer.goaway is not None)


def test_client_stays_unless_a_new_connection_would_help(labs):
    lab = start(labs(routes=routes(A, route(B, 'nodes = ["aegis-01"];'))))
    bad, other = lab.nodes
    with lab.connect_to(bad) as visitor, lab.connect_to(bad, B) as local, lab.connect(address=bad.address) as direct:
        assert not is_retired(visitor, "/page?status=500"), "the node is up"
        break_down(lab, bad, other)
        assert not is_retired(visitor), "all nodes are down"
        other.mood.fault = None
        await_down(lab, bad)
        assert not is_retired(local), "only this node has the site"
        assert not is_retired(direct), "no balancer has chosen the node"
        assert is_retired(visitor)


def test_visitor_of_a_working_site_stays(labs):
    lab = start(labs())
    bad = lab.nodes[0]
    bad.mood.spared = (B,)
    with lab.connect_to(bad, B) as connection:
        break_down(lab, bad)
        for path, result in (("/page", bad.name), ("/page?status=404", 404)):
            assert connection.ask(path).result == result and not connection.is_retired


def test_visitor_with_a_sticky_cookie_stays(labs):
    """Another node would forward the requests to this one."""
    lab = start(labs('sticky = { cookie = "sid"; };'))
    with lab.connect() as connection:
        reply = connection.ask()
        break_down(lab, next(node for node in lab.nodes if node.name == reply.result))
        assert not is_retired(connection, headers=[("Cookie", reply.headers["set-cookie"].split(";")[0])])


@pytest.mark.parametrize("released", ["balancer", "failing", "partner"])
def test_cluster_with_the_latest_release(labs, released):
    """The failing node asks its client to reconnect, and its partner still forwards to it for another host."""
    lab = labs()
    bad, good = lab.nodes
    dict(balancer=lab.balancer, failing=bad, partner=good)[released].program = str(release.built_tree() / "aegislb")
    bad.mood.spared = (B,)
    with start(lab).connect_to(bad) as connection:
        break_down(lab, bad)
        assert is_retired(connection)
    lab.stop_application(good, B)
    assert lab.get(A).result == good.name and lab.get(A, host=B).result == bad.name
