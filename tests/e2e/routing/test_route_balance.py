"""A route's own balancing algorithm, and the connection coalescing that could defeat it or an address list."""

import base64
import contextlib
import hashlib
import http.client
import json
import shutil
import socket
import urllib.parse

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from harness import actors
from harness.lab import BALANCER, SLOW, Process, inside, wait_until
from harness.labs import middleware_lab, quic_lab
from harness.peers import h2peer
from harness.peers.threaded_server import ThreadedServer

NODES = {"aegis-01": "10.10.10.103", "aegis-02": "10.10.10.104"}
APEX, NOTEBOOKS, CODE, VNC = (prefix + "aegisagent.ai" for prefix in ("", "notebooks.", "code.", "vnc."))
SOURCES = [f"127.0.1.{i}" for i in range(1, 17)]
CHROMIUM = shutil.which("chromium")

PAGE = b"""<!doctype html><link rel=icon href=data:,><script>
const get = async host => (await fetch(`https://${host}/`, {credentials: "include", cache: "no-store"})).text();
const socket = url => new Promise(done => {
    const s = new WebSocket(url);
    s.onmessage = event => done(event.data);
    s.onerror = () => done("failed");
});
(async () => {
    const found = {};
    found.first_socket = await socket("wss://vnc.aegisagent.ai/first");
    found.fetch = await get("notebooks.aegisagent.ai");
    found.own_socket = await socket("wss://notebooks.aegisagent.ai/own");
    found.other_socket = await socket("wss://code.aegisagent.ai/other");
    await fetch("/result?" + encodeURIComponent(JSON.stringify(found)));
})();
</script>"""
FETCH = b"""<!doctype html><link rel=icon href=data:,><script>
const get = host => fetch(`https://${host}/`, {credentials: "include"}).then(r => r.status, () => "refused");
(async () => {
    const found = {open: await get("code.aegisagent.ai"), restricted: await get("vnc.aegisagent.ai")};
    await fetch("/result?" + encodeURIComponent(JSON.stringify(found)));
})();
</script>"""
PAGES = {"/page": PAGE, "/fetch": FETCH}
OTHERS = 'allow = ["192.0.2.0/24"];'


class NodeNameHandler(middleware_lab.Handler):
    """Responds with the name of its node, over HTTP or a WebSocket."""

    def serve(self):
        name = self.server.node.encode()
        if key := self.headers.get("Sec-WebSocket-Key"):
            accept = base64.b64encode(hashlib.sha1(key.encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest())
            self.wfile.write(b"HTTP/1.1 101 X\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                             b"Sec-WebSocket-Accept: %s\r\n\r\n\x81%c%s" % (accept, len(name), name))
            self.rfile.read()
            return
        if self.path.startswith("/result?"):
            self.server.results.append(json.loads(urllib.parse.unquote(self.path.partition("?")[2])))
        self.respond(200, PAGES.get(self.path, name), "Content-Type: text/html",
                     f"Access-Control-Allow-Origin: https://{APEX}", "Access-Control-Allow-Credentials: true")


def start_services(site):
    results = []
    for node in NODES:
        server = ThreadedServer(("", 8080), NodeNameHandler, machine=site.machine(node), node=node, results=results)
        site.others.append(server)
    return results


def certificate(site, node="aegis-01"):
    """Returns a directory with the node's wildcard certificate."""
    folder = site.folder / f"certs-{node}"
    folder.mkdir(exist_ok=True)
    for ending in ("pem", "key"):
        shutil.copy(site.authority.folder / f"{node}.{ending}", folder)
    return folder


def backend(port, keys="", name="nodes", nodes=NODES):
    servers = ", ".join(f'{{ name = "{node}"; address = "{NODES[node]}:{port}"; }}' for node in nodes)
    return f'{{ name = "{name}"; health = {{ type = "none"; }}; {keys} servers = ( {servers} ); }}'


def start_node(site, node, keys="", routes='{ backend = "app"; }'):
    folder = site.folder / node
    folder.mkdir()
    (folder / "conf").write_text(f"""
        workers = 1; state_dir = "{folder}"; status = {{ socket = "{folder}/s"; }};
        log = {{ access = "{folder}/access.log"; }};
        listeners = ( {{ name = "tls"; mode = "http"; bind = ["*:443"]; accept_proxy = ["{BALANCER}"]; {keys}
                         tls = {{ certificates = ["{certificate(site, node)}"]; }}; routes = ( {routes} ); }} );
        backends = ( {backend(8080, name="app", nodes=[node])} );""")
    process = site.backends[node] = Process(site.machine(node), folder, actors.AEGISLB, "-f", str(folder / "conf"))
    wait_until(lambda: (folder / "s").exists() or not process.running(), what=node)
    assert process.running(), process.log()


def start_tiers(site, balance='balance = "source";', version="v2", node_keys="", names=(NOTEBOOKS, CODE, VNC)):
    results = start_services(site)
    for node in NODES:
        start_node(site, node, node_keys)
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "front"; bind = ["*:443"]; routes = (
            {{ backend = "nodes"; }}, {{ sni = {json.dumps(names)}; backend = "nodes"; {balance} }} );
        }} );
        backends = ( {backend(443, f'proxy_protocol = "{version}";')} );""")
    return results


def get(site, name, host=None, source=None):
    """Returns the status and body of an HTTP/1.1 request on a new connection. A source is on the balancer's machine."""
    with inside(site.machine("balancer")) if source else contextlib.nullcontext():
        s = socket.create_connection((BALANCER, 443), 20 * SLOW, (source or "", 0))
    with site.authority.trust.wrap_socket(s, server_hostname=name) as tls:
        tls.sendall(f"GET / HTTP/1.1\r\nHost: {host or name}\r\n\r\n".encode())
        with http.client.HTTPResponse(tls) as response:
            response.begin()
            return response.status, response.read().decode()


def ask_h2(site, name, host):
    """Returns the status, and whether the connection offers WebSockets."""
    with h2peer.Client(site, 443, name) as client:
        client.name = host
        return int(client.ask().status), bool(client.h2.remote_settings.enable_connect_protocol)


def start_single_tier(site, mode, balance="source", backend_keys="", nodes=NODES):
    tls = f'tls = {{ certificates = ["{certificate(site)}"]; }};' if mode != "passthrough" else ""
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "front"; mode = "{mode}"; bind = ["*:443"]; {tls} routes = ( {{ backend = "nodes"; }},
            {{ {"host" if mode == "http" else "sni"} = ["{CODE}"]; backend = "nodes"; balance = "{balance}"; }} ); }} );
        backends = ( {backend(8080 if tls else 443, backend_keys, nodes=nodes)} );""")


@pytest.mark.parametrize("mode", ["passthrough", "tcp", "http"])
def test_source_route_keeps_a_client_on_one_node_of_any_balancer(site, mode):
    start_services(site)
    for node in NODES if mode == "passthrough" else ():
        site.start_backend(node, proxy=False)

    def node_for(name, source):
        return get(site, name, source=source)[1].split()[0]

    start_single_tier(site, mode)
    chosen, rotated = [], []
    for source in SOURCES:
        chosen.append(node_for(CODE, source))
        rotated.append(node_for(APEX, source))
    assert set(chosen) == set(NODES)
    assert rotated == list(NODES) * 8, "the source route must not disturb the round robin"
    assert [node_for(CODE, source) for source in reversed(SOURCES)] == chosen[::-1]

    lines = site.balancer.ask("show routes").splitlines()
    assert [CODE in line for line in lines if line.endswith(" balance source")] == [True]
    assert "(balance source," in site.balancer.ask(f"explain {CODE}")
    assert "(balance roundrobin," in site.balancer.ask(f"explain {APEX}")

    site.end_balancer()
    start_single_tier(site, mode, nodes=list(NODES)[::-1])
    assert [node_for(CODE, source) for source in SOURCES] == chosen


@pytest.mark.parametrize("balance", ["roundrobin", "leastconn", "random2"])
def test_route_overrides_a_source_backend(site, balance):
    start_services(site)
    start_single_tier(site, "http", balance, 'balance = "source";')
    assert len({get(site, APEX) for _ in range(8)}) == 1
    first = get(site, CODE)
    assert any(get(site, CODE) != first for _ in range(40))


def test_source_route_keeps_a_client_on_one_side_of_a_split(site):
    start_services(site)
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "front"; mode = "http"; bind = ["*:443"];
            tls = {{ certificates = ["{certificate(site)}"]; }};
            routes = ( {{ balance = "source"; split = ( {{ backend = "a"; }}, {{ backend = "b"; }} ); }} ); }} );
        backends = ( {backend(8080, name="a", nodes=["aegis-01"])}, {backend(8080, name="b", nodes=["aegis-02"])} );""")
    assert len({get(site, APEX) for _ in range(6)}) == 1


@quic_lab.needs_client
@quic_lab.needs_caddy
def test_quic_client_gets_the_same_node_as_over_tcp(site):
    for node in NODES:
        quic_lab.start_caddy(site, node, site.folder)
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "front"; bind = ["*:443"]; quic = true;
                         routes = ( {{ backend = "nodes"; balance = "source"; }} ); }} );
        backends = ( {backend(443)} );""")
    node = site.get(path="/name")
    for _ in range(3):
        download = quic_lab.Download(site.folder / "downloads", "/name")
        assert download.popen.wait(60 * SLOW) == 0
        assert download.file.read_text() == node


def test_only_round_robin_connections_refuse_other_hosts(site):
    start_tiers(site)
    assert ask_h2(site, APEX, APEX) == (200, False)
    assert ask_h2(site, APEX.upper(), APEX + ":443") == (200, False)
    assert ask_h2(site, APEX, NOTEBOOKS) == (421, False)
    assert ask_h2(site, CODE, NOTEBOOKS) == ask_h2(site, CODE, APEX) == (200, True)
    assert get(site, APEX, NOTEBOOKS)[0] == 200, "HTTP/1.1 clients do not coalesce, and may not retry"


def test_without_a_route_algorithm_connections_are_shared(site):
    start_tiers(site, balance="")
    assert ask_h2(site, APEX, NOTEBOOKS) == (200, True)


def test_listener_can_refuse_coalescing_by_itself(site):
    start_tiers(site, version="v1", node_keys="coalescing = false;")
    assert ask_h2(site, CODE, CODE) == (200, False)
    assert ask_h2(site, CODE, NOTEBOOKS) == (421, False)


@pytest.mark.parametrize("agent, status", [("Mozilla/5.0 (X11; rv:140.0) Gecko/20100101 Firefox/140.0", "408"),
                                           ("Mozilla/5.0 (X11) AppleWebKit/537.36 (KHTML, like Gecko)", "421")])
def test_each_browser_gets_the_status_that_it_retries(site, agent, status):
    start_tiers(site)
    assert site.curl("--http2", "--no-fail", "-o", "/dev/null", "-w", "%{http_code}", "-A", agent,
                     "-H", f"Host: {CODE}", "--resolve", f"{APEX}:443:{BALANCER}", f"https://{APEX}/") == status


def open_in_chromium(site, url):
    """Trusts the nodes' keys by name, because Chromium never coalesces after a certificate error."""
    def pin(node):
        key = x509.load_pem_x509_certificate((site.authority.folder / f"{node}.pem").read_bytes()).public_key()
        digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()
        return base64.b64encode(digest).decode()

    folder = site.folder / "browser"
    folder.mkdir()
    site.backends["browser"] = Process(
        site.machine("client"), folder, CHROMIUM, "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run",
        "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update", "--log-level=3",
        f"--user-data-dir={folder}/profile", "--remote-debugging-port=0",
        f"--host-resolver-rules=MAP *aegisagent.ai {BALANCER}, MAP * ~NOTFOUND",
        f"--ignore-certificate-errors-spki-list={','.join(map(pin, NODES))}", url,
        env={"HOME": str(folder), "PATH": "/usr/bin:/bin"})


def records(site):
    logs = "".join((site.folder / node / "access.log").read_text() for node in NODES)
    return [dict(field.partition("=")[::2] for field in line.split()) for line in logs.splitlines()]


@pytest.mark.skipif(not CHROMIUM, reason="chromium is not installed")
def test_chromium_reaches_its_source_node_from_a_round_robin_page(site):
    results = start_tiers(site)
    node = get(site, NOTEBOOKS)[1]
    wait_until(lambda: get(site, APEX)[1] == node, what="the other node's turn")
    open_in_chromium(site, f"https://{APEX}/page")
    wait_until(lambda: results, 120, "the browser's result")
    assert results[0] == dict.fromkeys(["first_socket", "fetch", "own_socket", "other_socket"], node)
    site.backends["browser"].kill()

    def sockets():
        return {r["path"]: r["version"] for r in records(site) if r.get("path") in ("/first", "/own", "/other")}

    wait_until(lambda: len(sockets()) == 3, what="a record of each WebSocket")
    assert sockets() == {"/first": "1.1", "/own": "2.0", "/other": "2.0"}
    assert any(r.get("status") == "421" for r in records(site)), "Chromium did not try to coalesce"


def start_local_hosts(site, lists, outer=""):
    """Starts one daemon with both tiers. `outer` is a further listener in front of them."""
    results = start_services(site)
    hop = 'proxy_protocol = "v2"; health = { type = "none"; };'
    bind = 'bind = "127.0.0.3:10443"; accept_proxy = ["127.0.0.0/8"];' if outer else 'bind = "*:443";'
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {outer} {{ name = "front"; {bind} default_backend = "inner"; local_hosts = true;
                         routes = ( {{ sni = "{VNC}"; backend = "inner"; {lists} }} ); }},
            {{ name = "https"; mode = "http"; bind = "127.0.0.2:10443"; accept_proxy = ["127.0.0.0/8"];
               tls = {{ certificates = ["{certificate(site)}"]; }};
               routes = ( {{ host = ["{APEX}", "{CODE}", "{VNC}"]; backend = "app"; }} ); }} );
        backends = ( {{ name = "inner"; servers = ["127.0.0.2:10443"]; {hop} }},
                     {{ name = "front"; servers = ["127.0.0.3:10443"]; {hop} }},
                     {backend(8080, name="app", nodes=["aegis-01"])} );""")
    return results


@pytest.mark.skipif(not CHROMIUM, reason="chromium is not installed")
def test_chromium_does_not_take_an_outsider_past_an_allow_list(site):
    results = start_tiers(site, OTHERS, names=[VNC])
    open_in_chromium(site, f"https://{APEX}/fetch")
    wait_until(lambda: results, 120, "the browser's result")
    assert results[0] == {"open": 200, "restricted": "refused"}


@pytest.mark.parametrize("lists, expected", [
    (OTHERS, 421), ('deny = ["10.10.10.0/24"];', 421),
    ('allow = ["10.10.10.0/24"];', 200), ('deny = ["192.0.2.0/24"];', 200)])
def test_only_clients_whom_all_routes_admit_share_a_connection(site, lists, expected):
    start_local_hosts(site, lists)
    assert ask_h2(site, APEX, APEX)[0] == 200
    assert ask_h2(site, APEX, VNC)[0] == expected


def test_a_second_passthrough_listener_keeps_the_ban_on_sharing(site):
    start_local_hosts(site, "", f"""{{ name = "outer"; bind = "*:443"; default_backend = "front";
                                      routes = ( {{ sni = "{VNC}"; backend = "front"; {OTHERS} }} ); }},""")
    assert ask_h2(site, APEX, APEX)[0] == 200
    assert ask_h2(site, APEX, VNC)[0] == 421


def test_host_of_another_node_gets_421_instead_of_404(site):
    start_services(site)
    start_node(site, "aegis-01", routes=f'''{{ host = ["{APEX}"]; backend = "app"; }},
        {{ host = ["{CODE}"]; path = "/code"; backend = "app"; }}, {{ path = "/health"; backend = "app"; }}''')
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "front"; bind = ["*:443"]; default_backend = "nodes"; }} );
        backends = ( {backend(443, 'proxy_protocol = "v2";', nodes=["aegis-01"])} );""")
    for name, host, status in ((APEX, NOTEBOOKS, 421), (NOTEBOOKS, NOTEBOOKS, 404), (NOTEBOOKS, APEX, 200),
                               (APEX, CODE, 404), (APEX, BALANCER, 404), (NOTEBOOKS.upper(), NOTEBOOKS + ".", 404)):
        assert ask_h2(site, name, host)[0] == get(site, name, host)[0] == status, (name, host)
