"""Requests that wait at a server which is switched off, busy, blocked or taken away."""

import concurrent.futures
import contextlib
import http.client
import socket
import subprocess
import threading
import time

import pytest

from harness import lab
from harness.labs import apps_lab, h3_lab
from harness.labs.cluster import forward_lab
from harness.labs.endpoints import Daemon, Testbed, loopback_namespace
from harness.peers import threaded_server

NODE = """
const [name, port, pem] = process.argv.slice(1), key = pem && require("fs").readFileSync(pem);
require(pem ? "https" : "http").createServer({key, cert: key}, (request, response) => {
    const [path, ms] = request.url.split("?");
    if (path == "/block") {
        console.log("blocked");
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, +ms);
    }
    request.resume().on("end", () => setTimeout(() => response.end(name), path == "/wait" ? +ms : 0));
}).listen(port, "127.0.0.1");
"""


def backend(name, kind="http", keys='health = "off";'):
    keys += {"http": "", "h2c": 'protocol = "h2c";', "https": "tls = { verify = false; };"}[kind]
    spare = 82 if kind == "https" else 81
    return f"""{{ name = "{name}"; {keys}
                  servers = ({{ name = "one"; address = "127.0.0.1:{Testbed.SERVER_PORTS[kind]}"; }},
                             {{ name = "spare"; address = "127.0.0.1:{spare}"; backup = true; }}); }}"""


def config(backends, more=""):
    """Ports 81 and 82 are the spare server."""
    routes = ", ".join(f'{{ path = "/{name}"; backend = "{name}"; }}' for name in backends)
    return f"""backends = ({", ".join(backends.values())}); listeners = (
        {{ name = "web"; mode = "http"; bind = ["ADDRESS:8443"]; tls = {{ certificates = ["CERTIFICATE"]; }};
           routes = ({routes}); {more} }},
        {{ name = "spare-tls"; mode = "http"; bind = ["ADDRESS:82"]; tls = {{ certificates = ["CERTIFICATE"]; }};
           routes = ({{ respond = {{ body = "spare"; }}; }}); }},
        {{ name = "spare"; mode = "http"; bind = ["ADDRESS:81"];
           routes = ({{ respond = {{ body = "spare"; }}; }}); }});"""


def send(bed, path, body=b"", kind="https"):
    client = bed.connect(kind, 8443)
    bed.until(lambda: client.ready, "the handshake")
    client.request(path, len(body))
    if body:
        client.send_body(body, last=True)
    return client


def drop(match):
    subprocess.run(["nft", "add table ip t; add chain ip t c { type filter hook input priority 0; };"
                           f"add rule ip t c tcp dport 9001-9003 {match} drop"], check=True)


# --- unacknowledged bytes ---


@pytest.mark.parametrize("returns", [True, pytest.param(False, marks=pytest.mark.long)])
def test_pooled_connections_to_a_machine_that_stops_responding(authority, tmp_path, returns):
    """reuse = "client" makes a POST take the idle connection however old it is."""
    keys = 'health = "off"; reuse = "client";'
    backends = {f"{method}-{kind}-": backend(f"{method}-{kind}-", kind, keys)
                for kind in Testbed.SERVER_PORTS for method in ("get", "post")}
    backends |= {name: backend(name, keys=keys + 'on_down = "keep";') for name in ("get-kept", "post-kept")}
    backends["alone"] = f'{{ name = "alone"; {keys} servers = ["127.0.0.1:{Testbed.SERVER_PORTS["http"]}"]; }}'
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, config(backends)) as bed:
        clients, servers = {}, {}
        for name in backends:
            clients[name] = send(bed, f"/{name}")
            servers[name] = bed.server_with_request()
            bed.complete(clients[name], servers[name])
        drop("")
        began = time.monotonic()
        for name, client in clients.items():
            body = b"form" * name.startswith("post")
            client.request(f"/{name}", len(body))
            client.send_body(body)
        moved = [clients.pop(name) for name in backends if name.startswith("get")]
        bed.run_for(8)
        bed.until(lambda: all(client.body == b"spare" for client in moved), "the GETs to move")
        if time.monotonic() - began > 25:
            raise lab.TooSlow("the outage was too long")
        assert not any(client.status or client.eof for client in clients.values())
        if returns:
            subprocess.run(["nft", "delete table ip t"], check=True)
            posts = [servers[name] for name in clients if name.startswith("post")]
            bed.until(lambda: all(server.body == b"form" for server in posts), "the POSTs to arrive")
            return
        kept = clients.pop("post-kept")
        time.sleep(30)
        bed.until(lambda: all(client.body for client in clients.values()), "the errors")
        assert clients.pop("alone").status == 504
        assert {client.status for client in clients.values()} == {502}
        assert not kept.status and not kept.eof


def test_get_that_moves_leaves_the_other_streams_of_its_connection(authority, tmp_path):
    text = config({"a": backend("a", "h2c")})
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, text) as bed:
        post = send(bed, "/a", b"form")
        server = bed.server_with_request()
        drop("")
        gets = [send(bed, "/a") for _ in range(6)]  # each worker has its own connection
        bed.run_for(8)
        bed.until(lambda: all(get.body == b"spare" for get in gets), "the GETs to move")
        assert server.body == b"form" and not post.status


def test_get_leaves_a_server_whose_link_is_down(site):
    for name in ("aegis-01", "aegis-02"):
        with lab.inside(site.machine(name)):
            site.others.append(threaded_server.ThreadedServer(("0.0.0.0", 8080), apps_lab.PathHandler, name=name))
    serve(site, {"app": 'servers = ["10.10.10.103:8080", "10.10.10.104:8080"]; balance = "first";'})
    with lab.inside(site.machine("balancer")):
        assert ask("app")[0] == "aegis-01 app"
        try:
            with lab.inside(site.machine("switch")):
                lab.ip("link set aegis-01 down")
            lab.ip("neighbour flush all")
            assert ask("app")[0] == "aegis-02 app"
        finally:
            with lab.inside(site.machine("switch")):
                lab.ip("link set aegis-01 up")
            lab.ip("neighbour flush all")


@pytest.mark.parametrize("periods", [1, pytest.param(4, marks=pytest.mark.long)])
def test_busy_server_keeps_its_requests_while_connects_fail(authority, tmp_path, periods):
    """One request is unread, one meets a zero window, and one is ignored, as when the backlog has just filled."""
    with loopback_namespace() as namespace, Testbed(
            namespace, authority, tmp_path, config({"a": backend("a")})) as bed:
        bed.servers_read = False
        bodies = [b"", bytes(1 << 20), b""]
        clients = [send(bed, "/a", body) for body in bodies[:2]]
        bed.until(lambda: len(bed.servers) == 2, "both connections")
        others = "tcp sport != { %d, %d }" % tuple(server.sock.getpeername()[1] for server in bed.servers)
        drop(f"{others} tcp flags & syn == 0")
        clients.append(send(bed, "/a", bodies[2]))
        bed.until(lambda: bed.balancer.stat("one", "stot", "a") == "3", "the third connection")
        drop(others)
        for _ in range(periods):
            bed.run_for(9.5)
        assert not any(client.status or client.eof for client in clients)
        for server in bed.servers:
            server.reading = True
        bed.until(lambda: {server.body for server in bed.servers} == set(bodies[:2]), "the uploads")


# --- closing a server's connections ---


@pytest.mark.parametrize("command", ["shutdown sessions server a/one", "set server a/one state maint"])
@pytest.mark.parametrize("kind", ["https", "h2"])
def test_post_gets_502_when_its_server_connection_is_closed(authority, tmp_path, kind, command):
    text = config({"a": backend("a", keys='health = "off"; on_down = "close";')})
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, text) as bed:
        client = send(bed, "/a", b"form", kind)
        server = bed.server_with_request()
        bed.balancer.ask(command)
        bed.until(lambda: server.eof and (client.status or client.eof or client.stream_reset), "both ends")
        assert client.status == 502
        bed.until(lambda: any("cause=server_shutdown" in line for line in bed.balancer.access_log()), "the log line")


def test_http3_post_gets_502_when_its_server_connection_is_closed(authority, tmp_path):
    program, text = h3_lab.compile_client(tmp_path), config({"a": backend("a")}, "quic = true;")
    with loopback_namespace() as namespace, h3_lab.Http3Testbed(program, namespace, authority, tmp_path, text) as bed:
        client = bed.connect_http3()
        response = client.request("/a", 4)
        client.upload(4, last=True)
        bed.server_with_request()
        bed.balancer.ask("shutdown sessions server a/one")
        bed.until(lambda: response.status == 502, "the response")


# --- a blocked Node.js ---


@pytest.fixture
def apps(authority, tmp_path):
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        yield bed


def serve(apps, backends):
    routes = ", ".join(f'{{ host = "{name}"; backend = "{name}"; '
                       f'timeouts = {{ response = "{11 if name == "impatient" else 600}s"; }}; }}' for name in backends)
    entries = ", ".join(f'{{ name = "{name}"; {keys} }}' for name, keys in backends.items())
    apps.balancer = Daemon(apps, text=f"""backends = ({entries});
        listeners = ({{ name = "web"; mode = "http"; bind = ["127.0.0.1:80"]; routes = ({routes}); }});""")


def ask(host, path="/", body=None, cookie=""):
    """Returns the server's name or the error status, and the new cookie."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", timeout=60 * lab.SLOW)) as connection:
        connection.request("POST" if body else "GET", path, body, {"Host": host, "Cookie": cookie})
        response = connection.getresponse()
        return (response.read().decode() if response.status == 200 else response.status,
                response.getheader("Set-Cookie", "").split(";")[0])


def test_posts_avoid_idle_connections_while_node_is_blocked(apps):
    node = apps.program("a", 8001, "node", "-e", NODE, "a", "8001")
    serve(apps, {"app": 'servers = ["127.0.0.1:8001"];'})
    with concurrent.futures.ThreadPoolExecutor(21) as pool:
        list(pool.map(ask, ["app"] * 7, ["/wait?300"] * 7))
        pool.submit(ask, "app", "/block?6500")
        lab.wait_until(lambda: "blocked" in node.log(), 10, "the pause")
        time.sleep(1)
        assert list(pool.map(lambda _: ask("app", body=b"form")[0], range(20))) == ["a"] * 20


def test_posts_keep_idle_connections_that_have_a_long_timeout(apps):
    """A new connection could meet a full backlog."""
    script = NODE.replace("end(name)", "end(`${request.socket.remotePort}`)").rstrip(";\n") + ".keepAliveTimeout = 12e4"
    node = apps.program("a", 8001, "node", "-e", script, "a", "8001")
    serve(apps, {"app": 'servers = ["127.0.0.1:8001"];'})
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        ports = set(pool.map(ask, ["app"] * 30, ["/wait?1000"] * 30))
        pool.submit(ask, "app", "/block?1500")
        lab.wait_until(lambda: "blocked" in node.log(), 10, "the pause")
        time.sleep(1)
        assert ask("app", body=b"form") in ports


def test_clients_wait_for_the_handshake_of_a_blocked_server(apps):
    node = apps.program("a", 8001, "node", "-e", NODE, "a", "8001", str(apps.server_pem))
    apps.program("b", 8002, "node", "-e", NODE, "b", "8002", str(apps.server_pem))
    tls = 'tls = { verify = false; }; reuse = "never";'
    one, both = (f"{tls} servers = [{servers}];" for servers in (
        '"127.0.0.1:8001"', '"127.0.0.1:8001", "127.0.0.1:8002"'))
    with socket.create_server(("127.0.0.1", 8003)), concurrent.futures.ThreadPoolExecutor(20) as pool:
        serve(apps, {"alone": one, "impatient": one, "first": both + 'balance = "first";',
                     "down": one + 'health = { type = "http"; interval = "2s"; };',
                     "sticky": both + 'sticky = { cookie = "lb"; }; outlier_detection = false;'
                                      'health = { interval = "2s"; };',
                     "unbound": both + 'health = { interval = "2s"; fall = 2; };',
                     "no-tls": tls + 'servers = ["127.0.0.1:8003"];'})
        cookie = dict(ask("sticky") for _ in range(2))["a"]
        lab.wait_until(lambda: all(apps.balancer.stat("127.0.0.1:8001", "check_status", name).endswith("OK")
                                   for name in ("down", "unbound")), 10, "the first checks")
        pool.submit(ask, "alone", "/block?15000")
        lab.wait_until(lambda: "blocked" in node.log(), 10, "the pause")
        results = {name: pool.submit(ask, name, cookie=cookie)
                   for name in ("alone", "impatient", "first", "down", "sticky", "no-tls")}
        free = {server for server, _ in pool.map(ask, ["sticky"] * 8)}
        lab.wait_until(lambda: "DOWN" in apps.balancer.stat("127.0.0.1:8001", "status", "unbound"), 10, "the checks")
        results["later"] = pool.submit(ask, "sticky", cookie=cookie)
        assert {name: result.result()[0] for name, result in results.items()} == {
            "alone": "a", "impatient": 504, "first": "a", "down": "a", "sticky": "a", "later": "a", "no-tls": 503}
        assert free == {"b"}


@pytest.mark.long
@pytest.mark.parametrize("layout", ["tiers", "pair"])
def test_only_a_free_client_leaves_a_blocked_handshake_for_another_member(towns, authority, layout):
    keys = 'tls = { verify = false; }; reuse = "never"; outlier_detection = false;'
    with forward_lab.forward_labs(towns, authority) as make:
        cluster = make(layout, applications=forward_lab.applications(keys))
        blocked, other = cluster.nodes
        runs = threading.Event()
        runs.set()
        tls = threaded_server.tls_context(*[cluster.town.folder / "site.pem"] * 2)

        class Handler(forward_lab.Handler):
            def setup(self):
                if self.server.node == blocked.name:
                    runs.wait()
                self.request = tls.wrap_socket(self.request, server_side=True)
                super().setup()

            def finish(self):
                super().finish()
                self.request.close()

        for node in cluster.nodes:
            for host in forward_lab.PORTS:
                cluster.start_application(node, host, Handler)
        with cluster.start().connect_to(blocked) as connection:
            runs.clear()
            threading.Timer(15, runs.set).start()
            reply = connection.ask(body=b"form")
        assert (reply.result, reply.seen["body"]) == ((other if layout == "tiers" else blocked).name, "form")
