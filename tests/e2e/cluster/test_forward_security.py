"""Forwarding weakens no guard and exposes no host, and only members can use or read the hop."""

import contextlib
import json
import socket
import ssl
import threading
from types import SimpleNamespace

import pytest

from harness.lab import SLOW, inside, ip, wait_until
from harness.labs.cluster.forward_lab import A, B, C, CLIENT, applications, forward_labs, route, routes
from harness.labs.dashboard_lab import basic, write_users
from harness.labs.redis_lab import Redis
from harness.peers.threaded_server import CallbackServer
from harness.town import VIP, genkey

OTHER = "10.10.10.60"
ONLY_OTHER = f'allow = ["{OTHER}/32"];'
UNCHECKED = 'health = { type = "none"; };'
REDIS = f'redis = {{ address = "{CLIENT}:6380"; timeout = "10s"; }};'


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield make


def drain(lab, node, host=A):
    node.ask(f"set server {host[0]}/local state drain local")
    lab.settle()


def received(lab, node):
    return [path for host in (A, B, C) for path in lab.applications[node.name, host].requests]


# --- guards ---

@pytest.mark.parametrize("has_site", [True, False])
def test_the_visitor_of_an_unlisted_proxy_logs_in_on_the_other_node(labs, tmp_path, has_site):
    site = route(A, f"""auth = {{ users = "{write_users(tmp_path, "ann", password="pw")}"; }};
                        paths = ( {{ match = {{ client = ["{CLIENT}"]; }}; public = true; }} );""")
    lab = labs(routes=routes(B, site))
    if not has_site:
        lab.nodes[0].changes["routes"] = routes(B)
    lab.start()
    if has_site:
        drain(lab, lab.nodes[0])
    wait_until(lambda: lab.get(A, "/").result == "lb-02", what="forwarding")
    outsider = [("X-Forwarded-For", "198.51.100.7")]
    assert lab.get(A, "/", headers=outsider).result == 401
    assert lab.get(A, "/", headers=[*outsider, ("Authorization", basic("ann", "pw"))]).result == "lb-02"


def test_guards_apply_to_the_real_client_once(labs, tmp_path):
    asked = []

    def policy(method, target, headers, body):
        asked.append(headers["X-Forwarded-For"])
        return 200, {}, b""
    guards = {"allow": ONLY_OTHER, "auth": f'auth = {{ users = "{write_users(tmp_path, "ann", password="pw")}"; }};',
              "limit": 'rate_limit = { requests = 3; per = "24h"; store = "cluster"; };',
              "sso": f'forward_auth = {{ url = "http://{CLIENT}:9000/"; }};'}
    lab = labs(routes=routes(B, *(route(A, f'path = "/{name}"; {keys}') for name, keys in guards.items())))
    ip(f"address add {OTHER}/24 dev eth0")
    with CallbackServer(None, CLIENT, 9000, policy):
        drain(lab.start(), lab.nodes[0])
        assert [lab.get(A, "/allow", source=source).result for source in (CLIENT, OTHER)] == [403, "lb-02"]
        assert [lab.get(A, "/auth", headers=[("Authorization", basic("ann", password))]).result
                for password in ("guess", "pw")] == [401, "lb-02"]
        assert [lab.get(A, "/limit").result for _ in range(4)] == ["lb-02"] * 3 + [429]
        assert lab.get(A, "/limit", source=OTHER).result == "lb-02"
        assert lab.get(A, "/sso").result == "lb-02" and asked == [CLIENT]


def ask_at(lab, node, host):
    with lab.connect_to(node, C) as connection:
        return connection.ask(host=host).result


def redis_limit(requests):
    return f'rate_limit = {{ requests = {requests}; per = "24h"; store = "redis"; }};'


@contextlib.contextmanager
def redis_for(lab):
    site = SimpleNamespace(machine=lambda _: lab.town.machine("client"), folder=lab.town.folder, backends={})
    redis = Redis(site, 6380, "--protected-mode", "no")
    try:
        yield
    finally:
        redis.kill()


def test_shared_limit_counts_once_after_a_failed_connect(labs):
    """For B and C, the second node has a further limit, which must still count."""
    named = ", ".join(f'{{ name = "{name}"; {redis_limit(n)} }}' for name, n in (("strict", 1), ("loose", 9)))
    lab = labs(applications=applications(UNCHECKED), top=f"{REDIS} middleware = ( {named} );")
    for node, strict, loose in zip(lab.nodes, ("", 'middleware = ["strict"];'), ("", 'middleware = ["loose"];')):
        node.changes["routes"] = routes(route(A, redis_limit(3)), route(B, redis_limit(9) + strict),
                                        route(C, redis_limit(3) + loose))
    with redis_for(lab):
        lab.start()
        for host in (A, B, C):
            lab.stop_application(lab.nodes[0], host)
        assert [lab.get(A).result for _ in range(4)] == ["lb-02"] * 3 + [429]
        assert [lab.get(B).result for _ in range(2)] == ["lb-02", 429]
        assert [lab.get(C).result for _ in range(4)] == ["lb-02"] * 3 + [429]


def test_shared_limit_counts_once_after_a_member_returns_the_request(labs):
    """The client prefers one of the other nodes, so the first try fails for either A or B."""
    lab = labs("tiers", nodes=3, applications=applications(UNCHECKED), top=REDIS,
               routes=routes(route(A, redis_limit(3)), route(B, redis_limit(3)), C))
    first, second, third = lab.nodes
    first.changes["routes"] = routes(C)
    with redis_for(lab):
        lab.start()
        lab.stop_application(second, A)
        lab.stop_application(third, B)
        for host, node in (A, third), (B, second):
            assert [ask_at(lab, first, host) for _ in range(4)] == [node.name] * 3 + [429]


def test_shared_limit_counts_once_if_the_request_returns_to_the_first_node(labs):
    lab = labs(applications=applications(UNCHECKED + 'sticky = { cookie = "node"; };'), top=REDIS,
               routes=routes(route(A, redis_limit(4))))
    first, second = lab.nodes
    with redis_for(lab):
        lab.start()
        cookie = lab.get(A, address=second.address).headers["set-cookie"].split(";")[0]
        results = [lab.get(A, headers=[("cookie", cookie)]).result]
        lab.stop_application(second, A)
        results += [lab.get(A, headers=[("cookie", cookie)]).result for _ in range(3)]
        assert results == [second.name, first.name, first.name, 429]


def test_serving_node_applies_its_stricter_listener(labs):
    lab = labs()
    lab.nodes[1].changes["listener"] = ONLY_OTHER + 'rate_limit = { connections = 2; per = "24h"; burst = 2; };'
    ip(f"address add {OTHER}/24 dev eth0")
    drain(lab.start(), lab.nodes[0])
    assert lab.get().status == 403
    for _ in range(2):
        with lab.connect(source=OTHER) as connection:
            assert [connection.ask().result for _ in range(5)] == ["lb-02"] * 5
    with lab.connect(source=OTHER) as connection:
        assert [connection.ask().result for _ in range(3)] == [429] * 3


def test_nothing_is_forwarded_to_weaker_protection(labs, tmp_path):
    """The client passes each guard of the first node, whose application is drained."""
    for name in "12":
        (tmp_path / name).mkdir()
    mine, theirs = (f'auth = {{ users = "{write_users(tmp_path / name, "ann", password="pw" + name)}"; }};'
                    for name in "12")
    allow = f'allow = ["{CLIENT}/32"];'
    cases = {"none": (mine, ""), "users": (mine, theirs), "wider": (allow, 'allow = ["10.0.0.0/8"];'),
             "deny": ('deny = ["192.0.2.0/24"];', ""), "limit": ('rate_limit = { requests = 99; per = "1s"; };', ""),
             "body": ("max_body = 10;", "max_body = 99;"), "match": (f'match = {{ client = ["{CLIENT}/32"]; }};', "")}
    lab = labs()
    for i, node in enumerate(lab.nodes):
        node.changes["routes"] = routes(
            route(B, allow), *(route(f"{name}.aegisagent.ai", keys[i], to=A) for name, keys in cases.items()),
            route(C, 'path = "/admin/open";' if i else f'path = "/admin"; {mine}', to=C))
    ip(f"address add {OTHER}/24 dev eth0")
    drain(lab.start(), lab.nodes[0])
    drain(lab, lab.nodes[0], B)
    login = [("Authorization", basic("ann", "pw1"))]
    assert {name: lab.get(f"{name}.aegisagent.ai", headers=login).result for name in cases} == dict.fromkeys(cases, 503)
    assert lab.get("match.aegisagent.ai", source=OTHER).status == 404
    assert lab.get(C, "/admin/open").status == 401
    assert received(lab, lab.nodes[1]) == []
    assert lab.get(B).result == "lb-02", "equal guards"


def test_rewrite_on_the_other_node_evades_no_guard(labs):
    strip = 'path = "/api"; rewrite = { strip_prefix = "/api"; };'
    admin = f'path = "/admin"; {ONLY_OTHER}'
    refusal = '{ host = ["refusal.aegisagent.ai"]; path = "/admin"; respond = { status = 403; }; }'
    cases = {"foreign": ([admin], [strip]), "drained": ([admin, strip], [strip]), "refusal": ([], [strip]),
             "condition": ([f'match = {{ path_regex = "^/admin"; }}; {ONLY_OTHER}'], [strip]),
             "equal": ([admin, strip], [admin, strip]), "guarded": ([admin], [strip + ONLY_OTHER]),
             "unguarded": ([""], [strip]), "unchanged": ([admin], ['path = "/api";'])}
    lab = labs()
    for i, node in enumerate(lab.nodes):
        node.changes["routes"] = routes(
            *(route(f"{name}.aegisagent.ai", keys, to=A) for name, case in cases.items() for keys in case[i]),
            *([] if i else [refusal, "{ respond = { status = 404; }; }"]))
    ip(f"address add {OTHER}/24 dev eth0")
    drain(lab.start(), lab.nodes[0])
    refused = dict(foreign=404, drained=403, refusal=404, condition=404, equal=403, guarded=403)
    assert {name: lab.get(f"{name}.aegisagent.ai", "/api/admin").result for name in refused} == refused
    assert received(lab, lab.nodes[1]) == []
    assert "it rewrites the path" in lab.nodes[0].ask("explain foreign.aegisagent.ai/api/admin")
    for name in ("equal", "guarded", "unguarded", "unchanged"):
        assert lab.get(f"{name}.aegisagent.ai", "/api/x", source=OTHER).result == "lb-02", name


@pytest.mark.parametrize("asks", [0, 1])
def test_request_is_not_forwarded_if_its_host_needs_a_client_certificate(labs, authority, asks):
    lab = labs()
    lab.nodes[asks].changes["tls"] = (f'client_hosts = ( {{ host = ["{A}"]; client_ca = "{authority.pem}"; '
                                      'client_auth = "optional"; } );')
    lab.start()
    for host in (A, B):
        drain(lab, lab.nodes[0], host)
    assert lab.get(A).status == 503 and received(lab, lab.nodes[1]) == []
    assert lab.get(B).result == "lb-02"


def test_nodes_that_disagree_on_the_client_do_not_forward(labs):
    lab = labs()
    lab.nodes[1].changes["listener"] = f'trusted_proxies = ["{CLIENT}/32"]; client_address = "header:X-Forwarded-For";'
    drain(lab.start(), lab.nodes[0])
    assert lab.get(headers=[("X-Forwarded-For", OTHER)]).status == 503 and received(lab, lab.nodes[1]) == []


# --- exposure ---

def test_pair_exposes_only_what_a_failover_would(labs):
    lab = labs(nodes=3)
    first, second, inner = lab.nodes
    second.changes.update(routes=routes(B), listeners=f""", {{ name = "inside"; mode = "http"; bind = ["*:8443"];
        tls = {{ certificates = ["{second.changes["certificate"]}"]; }}; routes = ( {routes(A, C)} ); }}""")
    first.changes["routes"] = routes(A)
    inner.changes["routes"] = routes(A, C, route("inner.aegisagent.ai", to=C))  # a member without the VIP
    drain(lab.start(), first)
    for version in (1, 2):
        assert [lab.get(host, version=version).status for host in (A, C, "inner.aegisagent.ai")] == [503, 404, 404]
        assert lab.get(A, version=version, host=C).status == 421
    assert lab.get(B, address=first.address).status == 404, "a failover does not move a node's own address"
    assert received(lab, second) == received(lab, inner) == []
    assert lab.get(B).result == second.name

    second.end()
    second.start(bind=second.address)
    lab.town.wait_together(*lab.town.nodes)
    lab.settle()
    wait_until(lambda: lab.get(B).status == 404, 20, "the listener to leave the VIP")


def test_tiers_expose_only_what_the_balancer_would(labs):
    """The balancer sends A to the first node, admits only one client to B, and never sends C to the third node."""
    lab = labs("tiers", nodes=3)
    first, second, inner = lab.nodes
    for node, host in zip(lab.nodes, (A, B, C)):
        node.changes["routes"] = routes(host)
    second.changes["routes"] = routes(B, route("open.aegisagent.ai", to=A), route("apart.aegisagent.ai", to=C))
    servers = ", ".join(f'{{ name = "{node.name}"; address = "{node.address}:443"; }}' for node in lab.nodes[:2])
    lab.balancer.changes.update(
        servers=f"servers = ( {servers} );",
        listener=f'routes = ( {{ sni = ["{B}"]; backend = "nodes"; {ONLY_OTHER} }}, '
                 '{ sni = ["apart.aegisagent.ai"]; backend = "apart"; } );',
        backends=f', {{ name = "apart"; health = {{ type = "none"; }}; servers = ["{CLIENT}:9"]; }}')
    ip(f"address add {OTHER}/24 dev eth0")
    lab.start()
    for version in (1, 2):
        for host in (B, C, "apart.aegisagent.ai"):
            assert lab.get(A, version=version, host=host, source=OTHER).status == 421
    assert lab.get(C).status == 404
    assert lab.get("open.aegisagent.ai", address=first.address).status == 404, "this client did not pass the balancer"
    assert received(lab, second) == received(lab, inner) == []
    assert lab.get(A, version=2, host="open.aegisagent.ai", source=OTHER).result == second.name
    assert lab.get(A, version=2, host="open.aegisagent.ai").status == 421, "the route for B would refuse this client"

    lab.balancer.ask(f"set server nodes/{second.name} state drain")
    wait_until(lambda: lab.get(A, version=2, host="open.aegisagent.ai", source=OTHER).status == 421, 20,
               "the balancer's drain")


# --- the hop ---

def test_hop_is_encrypted(labs):
    lab = labs()
    drain(lab.start(), lab.nodes[0])
    with inside(lab.town.machine("lb-02")):
        capture = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
    capture.bind(("eth0", 3))
    packets = []

    def collect():
        while b"end of capture" not in (packet := capture.recv(65536)):
            packets.append(packet)
    thread = threading.Thread(target=collect, daemon=True)
    thread.start()
    assert lab.get(A, "/confidential", body=b"confidential" * 500).result == "lb-02"
    with capture, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        wait_until(lambda: s.sendto(b"end of capture", (lab.nodes[1].address, 9)) and not thread.is_alive(), 30,
                   "the capture")
    hop = [packet for packet in packets if packet[9] == socket.IPPROTO_TCP
           and (7946).to_bytes(2, "big") in packet[20:24]]
    assert sum(map(len, hop)) > 12000 and b"confidential" not in b"".join(packets)


def test_member_without_the_tls_keys_takes_no_part(labs):
    lab = labs()
    first, second = lab.nodes
    drain(lab.start(), first)
    assert lab.get().result == second.name
    for keys in ("", f'tls_keys = "{lab.secret("other.key", genkey())}";'):
        second.reload(tls_keys=keys)
        wait_until(lambda: lab.get().status == 503, 20, "forwarding to end")
        wait_until(lambda: "forward_keys_differ" in [p["kind"]
                                                     for p in json.loads(first.ask("show problems json"))["problems"]],
                   20, "the problem")
    for node in lab.nodes:
        node.reload(tls_keys="")
    wait_until(lambda: lab.get().result == second.name, 20, "the cluster key to protect the hop")


def test_cluster_port_refuses_peers_without_the_key(labs):
    lab = labs().start()
    first, second = lab.nodes
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    for machine in ("client", first.name):
        with inside(lab.town.machine(machine)):
            plain, secure = (socket.create_connection((second.address, 7946), 30 * SLOW) for _ in range(2))
        with secure, pytest.raises((ssl.SSLError, ConnectionError)):
            context.wrap_socket(secure)
        with plain, pytest.raises(ConnectionError):
            plain.sendall(f"GET / HTTP/1.1\r\nHost: {A}\r\n\r\n".encode())
            while data := plain.recv(100):
                assert b"HTTP" not in data
            raise ConnectionAbortedError
    assert received(lab, second) == [] and lab.get(address=VIP).result == first.name
