"""Nodes announce their hosts, and balancers send each name only to the nodes that can serve it."""

import collections
import contextlib
import json
import os
import re
import signal
import ssl
import subprocess
import threading
import time

import pytest

from harness.lab import SLOW, assert_within, inside, ip, wait_until
from harness.labs import dashboard_lab, h3_lab
from harness.labs.hosts_lab import BALANCER, NOTEBOOK, SITE, HostsLab
from harness.peers import h2peer
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import CallbackServer
from harness.town import VIP
from harness.wire import client_hello, connect

ONLY = "only.aegisagent.ai"


@pytest.fixture
def labs(towns, authority):
    made = []

    def make(**options):
        made.append(HostsLab(towns, authority, **options))
        return made[-1]
    yield make
    for lab in made:
        lab.end()


def route(host, body):
    return f', {{ host = ["{host}"]; respond = {{ body = "{body}"; }}; }}'


def chosen(lab, node):
    """Returns how often the balancer has selected the node."""
    rows = [line.split(",") for line in lab.balancer.ask("show stat").splitlines()]
    return next(int(row[rows[0].index("lbtot")]) for row in rows if row[:2] == ["nodes", node.name])


# --- routing ---

@pytest.mark.exclusive
def test_no_connection_fails_once_the_node_has_noticed_its_application(labs):
    lab = labs().start()
    first, second = lab.nodes
    results, done = [], threading.Event()

    def load():
        while not done.is_set():
            results.append((time.time(), lab.get(NOTEBOOK)))
    thread = threading.Thread(target=load)
    thread.start()
    try:
        wait_until(lambda: len(results) > 10, what="load")
        stopped = time.time()
        first.stop_application()
        noticed = first.wait_line("notebook/local is DOWN", stopped)
        wait_until(lambda: sum(at > noticed + 0.2 * SLOW for at, _ in results) > 30, what="more load")
    finally:
        done.set()
        thread.join()
    last = max(at for at, got in results if got != second.name)
    assert_within(last - noticed, 0.2 * SLOW, f"seconds from the failed check to the last connection to {first.name}")
    assert lab.count(SITE) == {first.name: 6, second.name: 6}

    second.stop_application()
    lab.await_serving(NOTEBOOK)
    before = [chosen(lab, node) for node in lab.nodes]
    assert set(lab.count(NOTEBOOK, 4)) == {503} and set(lab.count("unknown.aegisagent.ai", 4)) == {404}
    assert [chosen(lab, node) - 4 for node in lab.nodes] == before
    first.start_application()
    lab.await_serving(NOTEBOOK, first)
    assert set(lab.count(NOTEBOOK)) == {first.name}


def test_round_robin_is_even_for_each_host(labs):
    lab = labs(nodes=3).start()
    lab.nodes[1].stop_application()
    lab.await_serving(NOTEBOOK, lab.nodes[0], lab.nodes[2])
    counts = collections.Counter((host, lab.get(host)) for _ in range(12) for host in (NOTEBOOK, SITE, SITE))
    assert [counts[NOTEBOOK, node.name] for node in lab.nodes] == [6, 0, 6]
    assert [counts[SITE, node.name] for node in lab.nodes] == [8, 8, 8]


def test_source_moves_only_the_clients_of_the_dropped_node(labs):
    lab = labs(nodes=3, backend='balance = "source";').start()
    sources = [f"10.10.10.{number}" for number in range(60, 90)]
    for source in sources:
        ip(f"address add {source}/24 dev eth0")
    before = {source: lab.get(NOTEBOOK, source=source) for source in sources}
    assert len(set(before.values())) == 3
    lab.nodes[0].stop_application()
    lab.await_serving(NOTEBOOK, *lab.nodes[1:])
    for source, node in before.items():
        assert lab.get(NOTEBOOK, source=source) in (["aegis-02", "aegis-03"] if node == "aegis-01" else [node])
        assert lab.get(SITE, source=source) == node


def test_retry_skips_a_node_that_cannot_serve(labs):
    lab = labs(nodes=3).start()
    lab.nodes[1].stop_application()
    lab.await_serving(NOTEBOOK, lab.nodes[0], lab.nodes[2])
    lab.nodes[0].kill()
    assert set(lab.count(NOTEBOOK)) == {"aegis-03"}


def test_routing_by_host_can_be_turned_off(labs):
    lab = labs().start()
    lab.nodes[0].stop_application()
    lab.await_serving(NOTEBOOK, lab.nodes[1])
    lab.balancer.reload(backend="route_by_host = false;")
    assert lab.count(NOTEBOOK) == {503: 6, "aegis-02": 6}


def test_container_on_one_node_is_served_and_moves(labs):
    lab = labs()
    engines = [Docker(node.folder / "docker.sock") for node in lab.nodes]
    for node, engine in zip(lab.nodes, engines):
        docker = f'entrypoint = "websecure"; socket = "{engine.path}";'
        node.changes.update(top=f"discovery = {{ docker = {{ {docker} }}; }};",
                            routes=route("*.aegisagent.ai", "the wildcard"))
    lab.start()
    for node, engine in zip(lab.nodes, engines):
        wait_until(lambda: engine.listeners, what="the event stream")
        engine.come("app", 8502, http__routers__app__rule=f"Host(`{ONLY}`)")
        lab.await_serving(ONLY, node)
        assert set(lab.count(ONLY)) == {node.name}
        engine.go("app")
    for engine in engines:
        engine.end()


@pytest.mark.parametrize("source", ["labels", "file"])
def test_a_host_that_only_redirects_by_regex_is_served(labs, request, source):
    lab = labs()
    first, second = lab.nodes
    redirect = f'redirect_regex = {{ regex = "^https://only[^/]+"; replacement = "https://{SITE}"; }};'
    second.changes["routes"] = f', {{ host = "closed.aegisagent.ai"; {redirect} respond = {{ status = 503; }}; }}'
    if source == "file":
        second.changes["routes"] += f', {{ host = "{ONLY}"; {redirect} respond = {{ status = 404; }}; }}'
    else:
        engine = Docker(second.folder / "docker.sock")
        request.addfinalizer(engine.end)
        engine.come("app", 8502, http__routers__old__rule=f"Host(`{ONLY}`)", http__routers__old__middlewares="moved",
                    http__routers__old__service="noop@internal",
                    http__middlewares__moved__redirectregex__regex="^https://[^/]+",
                    http__middlewares__moved__redirectregex__replacement=f"https://{SITE}")
        docker = f'entrypoint = "websecure"; socket = "{engine.path}";'
        second.changes["top"] = f"discovery = {{ docker = {{ {docker} }}; }};"
    lab.start().await_serving(ONLY, second)
    assert set(lab.count(ONLY)) == {302} and not lab.balancer.serving("closed.aegisagent.ai")
    routes = second.ask("show routes")
    assert f"# {ONLY}: everyone (redirect)" in routes and "# closed.aegisagent.ai: nobody" in routes

    for node in lab.nodes:
        node.template = node.template.replace("$no_forwarding", "")
        node.reload()

    def is_forwarded():
        """Without a server name, the balancer uses both nodes."""
        before = chosen(lab, first)
        head = subprocess.check_output(["curl", "-skI", "--noproxy", "*", "-H", f"Host: {ONLY}", f"https://{BALANCER}"])
        return head.split()[1] == b"302" and chosen(lab, first) > before
    wait_until(is_forwarded, 20, "a forwarded request")


def test_restart_keeps_routing(labs):
    lab = labs()
    lab.nodes[1].changes.update(routes=route(ONLY, "here"))
    lab.start()
    for member in (lab.balancer, lab.nodes[1]):
        member.end()
        member.start()
        lab.await_serving(ONLY, lab.nodes[1])
        assert set(lab.count(ONLY)) == {"here"}


def upgrade(member, stack):
    member.ask("upgrade", 60)
    stack.callback(os.kill, int(re.search(r"Pid: (\d+)", member.ask("show info"))[1]), signal.SIGKILL)
    assert member.exit_status(30) == 0


def test_hot_upgrade_keeps_routing(labs):
    lab = labs()
    lab.nodes[1].changes.update(routes=route(ONLY, "here"))
    lab.start().await_serving(ONLY, lab.nodes[1])
    with contextlib.ExitStack() as stack:
        for member in (*lab.nodes, lab.balancer):
            results, done = [], threading.Event()

            def load():
                while not done.is_set():
                    results.append(lab.get(ONLY))
            thread = threading.Thread(target=load)
            thread.start()
            try:
                upgrade(member, stack)
                lab.await_serving(ONLY, lab.nodes[1])
            finally:
                done.set()
                thread.join()
            assert set(results) == {"here"}, collections.Counter(results)


def test_upgraded_balancer_routes_without_fetching_announcements(labs):
    """The server addresses are not the gossip addresses, so the nodes' address lists are needed too."""
    lab = labs()
    lab.nodes[1].changes.update(routes=route(ONLY, "here"))
    for i, node in enumerate(lab.nodes):
        with inside(lab.town.machine(node.name)):
            ip(f"address add 10.10.10.{200 + i}/24 dev eth0")
        lab.balancer.changes["servers"] = lab.balancer.changes["servers"].replace(node.address, f"10.10.10.{200 + i}")
    lab.start().await_serving(ONLY, lab.nodes[1])
    with inside(lab.town.machine(lab.balancer.name)):
        subprocess.run(["nft", "add table inet f; add chain inet f i { type filter hook input priority 0; }; "
                               "add rule inet f i udp dport 7946 drop"], check=True)
    with contextlib.ExitStack() as stack:
        upgrade(lab.balancer, stack)
        assert set(lab.count(ONLY)) == {"here"}
        with inside(lab.town.machine(lab.balancer.name)):
            subprocess.run(["nft", "delete table inet f"], check=True)
        lab.nodes[0].reload(routes=route(ONLY, "too"))
        lab.await_serving(ONLY, *lab.nodes)
        assert set(lab.count(ONLY)) == {"here", "too"}


def test_upgraded_node_does_not_withdraw_its_announcement(labs):
    lab = labs().start()
    first = lab.nodes[0]
    before = len(lab.balancer.lines("aegis-01 now serves"))
    with contextlib.ExitStack() as stack:
        upgrade(first, stack)
        first.reload(routes=route(ONLY, "here"))
        lab.await_serving(ONLY, first)
    assert len(lab.balancer.lines("aegis-01 now serves")) == before + 1, "only the reload is news"


def test_acme_challenge_goes_to_the_nodes_that_use_acme(labs):
    """aegis-01 has the host and its certificate. aegis-02 has no certificate yet, and cannot reach its CA."""
    lab = labs()
    ordering = lab.nodes[1]
    ordering.template = ordering.template.replace('certificates = ["$certificate"];', "acme = true;")
    ordering.changes.update(top='acme = { email = "ops@example.org"; agree_tos = true; challenge = "tls-alpn-01"; '
                                'directory = "https://127.0.0.1:1/dir"; };')
    for member in (lab.balancer, *lab.nodes):
        member.start()
    wait_until(lambda: "aegis-02 (websecure): not serving, a local response: no certificate"
               in lab.balancer.ask("show services"), what="the announcement")
    lab.await_serving(SITE, lab.nodes[0])
    assert set(lab.count(SITE)) == {"aegis-01"}
    for _ in range(4):
        with connect(BALANCER) as s, contextlib.suppress(ConnectionError):
            s.sendall(client_hello(SITE, ["acme-tls/1"]))
            s.recv(1)
    assert chosen(lab, ordering) == 4


# --- differing configurations ---

def with_equal_nodes(lab):
    for node in lab.nodes:
        node.template = node.template.replace('body = "$name"', 'body = "site"')
    return lab


def await_digest_warning(lab, expected):
    """Waits until each running member knows the others' current digests, and warns or does not."""
    def agrees():
        views = [member.cluster() for member in lab.town.nodes.values() if member.running()]
        digests = [{m["name"]: m["config_digest"] for m in view["members"]} for view in views]
        return (all(seen == digests[0] and len(seen) == len(views) and all(seen.values()) for seen in digests) and
                all(any("digest differs" in w for w in view["warnings"]) == expected for view in views))
    wait_until(agrees, 20, "the digest warning" if expected else "no digest warning")


def test_backend_nodes_may_differ_only_while_routed_by_host(labs):
    lab = with_equal_nodes(labs())
    first, second = lab.nodes
    second.changes.update(routes=route(ONLY, "here"))
    first.start()
    second.start()
    await_digest_warning(lab, True)  # no balancer is known
    lab.balancer.start()
    await_digest_warning(lab, False)
    first.wait_line("the configurations of the backend nodes may differ now")
    lab.balancer.reload(backend="route_by_host = false;")
    await_digest_warning(lab, True)
    lab.balancer.reload(backend="")
    await_digest_warning(lab, False)
    second.end()
    second.start(profile="default")
    await_digest_warning(lab, True)


def access_problems(lab):
    return {p["subject"]: p["text"] for p in json.loads(lab.balancer.ask("show problems json"))["problems"]
            if p["kind"] == "host_access_differs"}


def test_access_restricted_on_only_one_node_is_a_problem(labs, authority, tmp_path):
    (tmp_path / "users").write_text("ann:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n")
    auth = f'auth = {{ users = "{tmp_path}/users"; }};'
    allow, other_allow = 'allow = ["10.0.0.0/8"];', 'allow = ["10.10.0.0/16"];'
    admin = 'path = "/admin"; '
    cases = {  # the routes of each node, and the restriction that only the first has
        "auth": ([auth], [""], "authentication"),
        "named": (['middleware = ["login"];'], [""], "authentication"),
        "allow": ([allow + auth], [auth], "an allow list"),
        "cert": ([""], [""], "mutual TLS"),
        "path": (["", admin + auth], [""], "partial authentication"),
        "rest": ([auth, admin + auth], ["", admin + auth], "authentication"),
        "hole": ([allow, admin], [allow], "a partial allow list"),
        "equal": ([auth + allow, admin + auth + allow], [auth + allow], None),
        "networks": ([auth + allow], [auth + other_allow], None),
        "limit": ([admin + "max_body = 1;", ""], [""], "a body size limit for /admin"),
        "health": ([auth, 'path = "/ping"; respond = { body = "ok"; };'], [auth + "compress = true;"], None),
        "alone": ([auth], [], None),
    }
    lab = labs(top='middleware = ( { name = "login"; forward_auth = { url = "http://127.0.0.1:8502/"; }; } );')
    first, second = lab.nodes
    for i, node in enumerate(lab.nodes):
        servers = f'servers = ["{node.address}:8081"];'
        node.changes.update(routes="".join(
            f', {{ host = ["{name}.aegisagent.ai"]; {keys} {"" if "respond" in keys else servers} }}'
            for name, case in cases.items() for keys in case[i]))
    plain = first.template
    first.template = plain.replace('["$certificate"];', '["$certificate"]; client_hosts = ( '
                                   f'{{ host = ["cert.aegisagent.ai"]; client_ca = "{authority.pem}"; }} );')
    # No balancer sends visitors to this listener.
    second.template = plain.replace("listeners = (", """listeners = (
        { name = "inside"; mode = "http"; bind = ["*:8443"]; tls = { certificates = ["$certificate"]; };
          routes = ( { host = ["alone.aegisagent.ai"]; backend = "notebook"; } ); },""")
    lab.start().await_serving("auth.aegisagent.ai", first, second)
    problems = access_problems(lab)
    assert "an allow list has other settings on aegis-01 than on aegis-02" in problems.pop("networks.aegisagent.ai")
    assert {host: text.split(":")[0] for host, text in problems.items()} == {
        f"{name}.aegisagent.ai": f"{case[2]} is set on aegis-01 but not on aegis-02"
        for name, case in cases.items() if case[2]}

    first.template = plain
    first.reload(routes=second.changes["routes"])
    wait_until(lambda: not access_problems(lab), what="the problems to end")
    second.template = plain.replace('mode = "http";', 'mode = "http"; ' + allow)
    second.reload()
    wait_until(lambda: SITE in access_problems(lab), what="the listener's allow list")
    assert "an allow list is set on aegis-02 but not on aegis-01" in access_problems(lab)[SITE]


# --- HTTP/2 and HTTP/3 ---

def test_coalesced_http2_request_for_another_node_gets_421(labs, authority):
    lab = labs().start()
    first, second = lab.nodes
    first.stop_application()
    lab.await_serving(NOTEBOOK, second, at=first)
    trust = ssl.create_default_context(cafile=authority.pem)
    trust.set_alpn_protocols(["h2"])

    def coalesced():
        """Returns the status for the notebook on a connection to each node, and whether it offers WebSockets."""
        found = {}
        for _ in lab.nodes:
            with h2peer.Client.over(lab.connect(SITE, trust=trust), SITE) as client:
                node = client.ask().body.decode()
                client.name = NOTEBOOK
                found[node] = client.ask().status, client.h2.remote_settings.enable_connect_protocol
        return found
    assert coalesced() == {first.name: ("421", 0), second.name: ("200", 1)}
    second.stop_application()
    lab.await_serving(NOTEBOOK, at=first)
    assert coalesced() == {first.name: ("503", 1), second.name: ("503", 1)}


def fetch_http3(program, name, host, path="/"):
    client = h3_lab.Http3(program, BALANCER, 443, name)
    try:
        wait_until(lambda: client.poll() or client.ready, what="the handshake")
        response = client.request(path, host=host)
        wait_until(lambda: client.poll() or response.ended, what="the response")
        return response.status
    finally:
        client.close()


def test_quic_is_routed_and_coalesced_http3_gets_421(labs, tmp_path):
    program = h3_lab.compile_client(tmp_path)
    lab = labs().start()
    lab.nodes[0].stop_application()
    for member in (lab.balancer, lab.nodes[0]):
        lab.await_serving(NOTEBOOK, lab.nodes[1], at=member)
    assert [fetch_http3(program, NOTEBOOK, NOTEBOOK) for _ in range(4)] == [200] * 4
    assert sorted(fetch_http3(program, SITE, NOTEBOOK) for _ in range(4)) == [200, 200, 421, 421]


def test_coalesced_http3_does_not_skip_the_balancers_allow_list(labs, tmp_path):
    program = h3_lab.compile_client(tmp_path)
    lab = labs(nodes=1)
    lab.balancer.template = lab.balancer.template.replace(
        'backend = "nodes"; } );', 'backend = "nodes"; allow = ["192.0.2.0/24"]; } );')
    for member in lab.balancers + lab.nodes:
        member.template = member.template.replace("$no_forwarding", "")
    lab.start()
    wait_until(lambda: fetch_http3(program, NOTEBOOK, SITE) == 421, what="the balancer's routes on the node")
    assert fetch_http3(program, NOTEBOOK, NOTEBOOK) == fetch_http3(program, NOTEBOOK, ONLY, "/health") == 200


# --- one view ---

def test_every_node_follows_a_host_to_the_application(labs):
    lab = labs()
    lab.balancer.changes.update(cluster=f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} ); quorum = "none";')
    lab.nodes[1].changes.update(routes=route(ONLY, "here") + route("other.example", "here"))
    lab.start().nodes[0].stop_application()
    down = "aegis-01 (websecure): not serving, notebook/local 127.0.0.1:8502: connect refused\n"
    up = "aegis-02 (websecure): serving, notebook/local 127.0.0.1:8502\n"
    for member in (lab.balancer, *lab.nodes):
        lab.await_serving(NOTEBOOK, lab.nodes[1], at=member)
        listing = member.ask("show services")
        assert f"  {down}" in listing and f"  {up}" in listing
        assert f"{ONLY}\n  aegis-02 (websecure): serving, a local response\n  no route on aegis-01\n" in listing
        assert "other.example\n  aegis-02 (websecure): not serving, a local response: no certificate\n" in listing
        wait_until(lambda: re.search(f"address {VIP}\\S*: on lb-01", member.ask(f"diagnose {NOTEBOOK}")), 30, "the VIP")
        diagnosis = member.ask(f"diagnose {NOTEBOOK}")
        assert f"node {down}" in diagnosis and f"node {up}" in diagnosis and "1 of 2 nodes" in diagnosis
    assert "faults: 0" in lab.balancer.ask(f"diagnose --check {ONLY}")
    assert "faults: 1" in lab.balancer.ask("diagnose --check other.example")


def test_topology_follows_a_host_to_each_node(labs, tmp_path):
    lab = labs().start()
    lab.nodes[0].stop_application()
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open()
        browser.wait(f'[data-key="host {NOTEBOOK}"]', "1 of 2 serving")
        assert browser.texts(f'[data-key="host {NOTEBOOK}"] .pill') == ["aegis-01 · connect refused", "aegis-02"]
        assert browser.texts(f'[data-key="host {NOTEBOOK}"][data-to*="backend nodes"]')
        browser.click(f'[data-key="host {NOTEBOOK}"] a')
        browser.wait('[aria-label="Hosts in the cluster"] td', "notebook/local 127.0.0.1:8502")
        lab.nodes[0].kill()
        lab.balancer.ask("set server nodes/aegis-01 health down")
        browser.wait("#problems li", "1 related problem")
        assert browser.texts("#problems p") == ["aegis-01: member is dead"]
        assert browser.errors() == []


def test_topology_shows_a_host_that_is_broken_on_another_node(labs, tmp_path):
    lab = labs(nodes=1).start()
    lab.nodes[0].application.respond = lambda *_: (400, {}, b"")
    assert lab.count(NOTEBOOK) == {400: 12}
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open()
        browser.wait(f'.edge-warn[data-key="host {NOTEBOOK}"]', "may be broken")
        assert browser.texts("#summary") == ["Check 1 host"] and browser.errors() == []


def test_loopback_server_belongs_to_its_node(labs):
    alerts = []
    lab = labs(top='alerts = { down_for = "1s"; up_for = "1s"; '
                   'targets = ( { type = "webhook"; url = "http://10.10.10.50:9000/"; } ); };')

    def receive(method, target, headers, body):
        alerts.append(body.decode())
        return 204, {}, b""
    with CallbackServer(None, "10.10.10.50", 9000, receive):
        first, second = lab.start().nodes
        for node in lab.nodes:
            node.stop_application()
        for node in lab.nodes:
            wait_until(lambda: f"backend notebook on {node.name} is down" in str(alerts), 20, "the alert")
        first.start_application()
        wait_until(lambda: "backend notebook on aegis-01 is up again" in str(alerts), 20, "the recovery")
    assert "127.0.0.1:8502 on aegis-02" in second.ask("show problems")
    assert re.search(r"DOWN, local to aegis-02 .* cluster DOWN", second.ask("show health"))

    second.start_application()
    first.ask("set server notebook/local state drain local")
    lab.await_serving(NOTEBOOK, second)
    first.end()
    first.start()
    wait_until(lambda: "127.0.0.1:8502: drained" in lab.balancer.ask("show services"), what="the announcement")
    lab.await_serving(NOTEBOOK, second)
    assert set(lab.count(NOTEBOOK)) == {second.name}


# --- size ---

@pytest.mark.long
def test_twenty_nodes_with_a_thousand_hosts_each(labs):
    lab = labs(nodes=19, profile="default")
    for node in lab.nodes:
        node.changes.update(routes="".join(f', {{ host = ["h{i}-{node.name}.aegisagent.ai"]; backend = "notebook"; }}'
                                           for i in range(1000)))
    lab.start()
    started = time.time()
    lab.nodes[0].stop_application()
    lab.await_serving(NOTEBOOK, *lab.nodes[1:])
    assert set(lab.count("h999-aegis-19.aegisagent.ai")) == {"aegis-19"}
    assert len(lab.balancer.services()["hosts"]) == 19002
    print(f"balancer: {lab.balancer.resident_bytes() >> 20} MiB")
    assert [line for at, line in lab.balancer.lines("ms late") if at > started] == []
