"""With `spread`, the copies of an application on all nodes share its requests."""

import base64
import collections
import hashlib
import http.client
import os
import subprocess
import time

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, inside, ip, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import (A, B, C, CHECKED, CLIENT, PORTS, Handler, applications, forward_labs,
                                              route, routes)
from harness.labs.dashboard_lab import basic, write_users
from harness.peers.moody_server import PATIENCE_S, Mood, traffic
from harness.peers.threaded_server import CallbackServer
from harness.town import genkey

SPREAD = "spread = true;"
UNCHECKED = 'health = { type = "none"; };'
STICKY = 'sticky = { cookie = "s"; };'
EVEN = {"lb-01": 6, "lb-02": 6}


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield lambda *arguments, **options: make(
            *arguments, **dict(quic="", routes=routes(route(A, SPREAD), B)) | options)


def shares(lab, path="/", host=A, n=12, version=1, **request):
    """Counts the results of one connection's requests."""
    with lab.connect(host, version) as connection:
        connection.peer.auto_open = False
        results = collections.Counter(connection.ask(path, **request).result for _ in range(n))
        assert not connection.is_retired
    return results


def await_copies(node, names, url=A):
    wait_until(lambda: f"spread   now over {names}\n" in node.ask(f"explain {url}"), 30, f"the copies {names}")


def forwarded(lab):
    return sum(lab.metric(node, "aegislb_forward_sent_total") for node in lab.nodes)


def test_the_copies_share_one_clients_requests(labs):
    paths = 'paths = ( { path = "/own"; spread = false; }, { path = "/api"; max_body = "8m"; } );'
    lab = labs(routes=routes(route(A, SPREAD + paths), B)).start()
    owner, standby = lab.nodes
    large = os.urandom(1 << 20)
    for version in (1, 2):
        assert shares(lab, version=version) == shares(lab, "/api", version=version, body=b"x") == EVEN
        assert all(lab.get(A, "/echo", version, body=large).content == large for _ in range(2))
    assert shares(lab, "/own") == shares(lab, host=B) == {"lb-01": 12}
    assert lab.metric(standby, "aegislb_forward_sent_total") == 0
    with lab.connect() as connection:  # a page and its image do not each keep to one copy
        assert set([connection.ask().result for _ in range(32)][::2]) == set(EVEN)
    assert {lab.get().sent["x-forwarded-for"] for _ in range(2)} == {CLIENT}
    assert f"web {A} -> a spread\n" in owner.ask("show routes")
    await_copies(owner, "lb-01, lb-02")
    assert "forward  to" not in owner.ask(f"explain {A}") and "spread" not in owner.ask(f"explain {A}/own")

    for out, other in (lab.nodes, lab.nodes[::-1]):
        out.ask("set server a/local state drain local")
        assert shares(lab.settle()) == {other.name: 12}
        out.ask("set server a/local state ready local")
    assert shares(lab.settle()) == EVEN


@pytest.mark.skipif(not h3_lab.is_built_in(), reason="built without HTTP/3")
def test_the_copies_share_the_requests_of_an_http3_connection(labs):
    assert shares(labs(quic="quic = true;").start(), version=3) == EVEN


def test_each_server_has_one_turn_and_backups_have_none(labs):
    def backend(second):
        return f"""{{ name = "a"; {CHECKED} servers = ( {{ name = "one"; address = "127.0.0.1:{PORTS[A]}"; }},
            {{ name = "two"; address = "127.0.0.1:{PORTS[B]}"; {second} }} ); }}"""
    lab = labs(routes=route(A, SPREAD), applications=backend(""))
    owner, standby = lab.nodes
    standby.changes["applications"] = backend("backup = true;")
    lab.start()
    replies = [lab.get() for _ in range(12)]
    assert collections.Counter((reply.result, reply.seen["port"]) for reply in replies) == {
        ("lb-01", PORTS[A]): 4, ("lb-01", PORTS[B]): 4, ("lb-02", PORTS[A]): 4}
    lab.stop_application(standby, A)
    wait_until(lambda: "spread   not now" in owner.ask(f"explain {A}"), 30, "the announcement")
    assert shares(lab) == {"lb-01": 12}


def test_only_the_listed_nodes_take_part(labs):
    limit = 'rate_limit = { requests = 12; per = "24h"; };'
    lab = labs(nodes=3, routes=routes(route(A, SPREAD + limit + 'nodes = ["lb-02", "aegis-01"];'), B)).start()
    assert shares(lab, n=14) == {"lb-02": 6, "aegis-01": 6, 429: 2}
    assert not lab.applications["lb-01", A].sockets


def test_sticky_visitors_and_source_addresses_keep_their_copy(labs):
    split = f'{{ host = "{C}"; {SPREAD} split = ( {{ backend = "c"; weight = 0; }}, {{ backend = "a"; }} ); }}'
    lab = labs(routes=routes(route(A, SPREAD), route(B, SPREAD + 'balance = "source";'), split),
               applications=applications(CHECKED).replace('name = "a";', 'name = "a";' + STICKY)).start()
    cookies = {reply.result: [("Cookie", reply.headers["set-cookie"].split(";")[0])]
               for reply in (lab.get(), lab.get())}
    sources = [f"10.10.10.{n}" for n in range(200, 220)]
    for source in sources:
        ip(f"address add {source}/24 dev eth0")

    def observe():
        for name in EVEN:
            assert shares(lab, headers=cookies[name]) == shares(lab, host=C, headers=cookies[name]) == {name: 12}
        return [{lab.get(B, source=source).result for _ in range(2)} for source in sources]
    before = observe()
    assert {tuple(names) for names in before} == {("lb-01",), ("lb-02",)}
    assert shares(lab, host=C) == EVEN
    lab.nodes[0].move(lab.address, "lb-02")
    wait_until(lambda: lab.town.owners() == ["lb-02"], 30, "the VIP")
    ip("neighbor flush all")
    assert observe() == before


@pytest.mark.parametrize("balance", ["roundrobin", "source"])
def test_behind_a_balancer(labs, balance):
    lab = labs("tiers")
    lab.balancer.changes["servers"] += f'balance = "{balance}";'
    lab.start()
    if balance == "source":
        assert shares(lab, version=2) == {"aegis-01": 6, "aegis-02": 6} and forwarded(lab) == 6
    else:
        assert shares(lab) + shares(lab) == {"aegis-01": 12, "aegis-02": 12} and forwarded(lab) == 0
        assert "because the balancer spreads" in lab.nodes[0].ask(f"explain {A}")


def test_websockets_and_authenticated_connections(labs):
    class Stateful(Handler):
        steps = 0

        def do_GET(self):
            if key := self.headers["Sec-WebSocket-Key"]:
                digest = hashlib.sha1((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest()
                self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                                 b"Sec-WebSocket-Accept: " + base64.b64encode(digest) + b"\r\n\r\n")
                self.wfile.write(self.rfile.readline().strip() + self.server.node.encode() + b"\n")
                self.close_connection = True
                return
            self.steps += "Authorization" in self.headers
            if self.steps >= 2:
                return self.serve()
            self.wfile.write(b"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: NTLM\r\nContent-Length: 0\r\n\r\n")
    lab = labs(routes=routes(route(A, SPREAD + "in_flight = { requests = 9; };"), B))
    for node in lab.nodes:
        lab.start_application(node, A, Stateful)
    lab.start()

    def greet():
        with lab.connect() as client, client.socket.makefile("rb") as stream:
            client.socket.sendall(f"GET / HTTP/1.1\r\nHost: {A}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                                  "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode())
            assert list(iter(stream.readline, b"\r\n"))[0].startswith(b"HTTP/1.1 101")
            lab.nodes[0].reload()
            client.socket.sendall(b"@\n")
            return stream.readline()
    assert {greet(), greet()} == {b"@lb-01\n", b"@lb-02\n"}

    def log_in():
        with lab.connect() as client:
            ntlm = [("Authorization", "NTLM AAAA")]
            return tuple(client.ask(headers=headers).result for headers in ([], ntlm, ntlm, [], [], []))
    assert {log_in() for _ in range(4)} == {(401, 401, *[name] * 4) for name in EVEN}


def test_errors_of_the_first_node_get_the_sites_page_and_headers(labs, tmp_path):
    (tmp_path / "error.html").write_text("Too large")
    lab = labs(routes=route(A, SPREAD + f"""max_body = "64k"; headers = {{ response_set = {{ X-Site = "1"; }}; }};
        error_pages = ( {{ statuses = ["413"]; file = "{tmp_path}/error.html"; }} );""")).start()
    for _ in range(4):
        with lab.connect() as client:
            client.socket.sendall(f"POST /echo HTTP/1.1\r\nHost: {A}\r\nTransfer-Encoding: chunked\r\n\r\n"
                                  f"{70000:x}\r\n{'x' * 70000}\r\n0\r\n\r\n".encode())
            response = http.client.HTTPResponse(client.socket)
            response.begin()
            assert (response.status, response.getheader("X-Site"), response.read()) == (413, "1", b"Too large")


def test_a_folder_of_the_site_is_served_by_the_node_that_the_visitor_reached(labs, tmp_path):
    """Its files may have other times on each node, and so other ETags."""
    lab = labs()
    for node in lab.nodes:
        (folder := tmp_path / f"www-{node.name}").mkdir()
        (folder / "name.txt").write_text(node.name)
        node.changes["routes"] = route(A, SPREAD + f'paths = ( {{ path = "/static"; files = "{folder}"; }} );')
    lab.start()
    assert {lab.get(A, "/static/name.txt").content for _ in range(4)} == {b"lb-01"}


# --- access rules and limits ---

def test_limits_count_on_the_node_that_the_visitor_reached(labs, tmp_path):
    keys = {"rate": 'rate_limit = { requests = 5; per = "24h"; };',
            "shared": 'rate_limit = { requests = 5; per = "24h"; store = "cluster"; };',
            "challenge": 'challenge = { requests = 5; per = "24h"; };',
            "auth": f'auth = {{ users = "{write_users(tmp_path, "ann", password="pw")}"; user_header = "User"; }};',
            "rewrite": 'rewrite = { strip_prefix = "/rewrite"; }; headers = { response_set = { X-Once = "1"; }; };',
            "allow": 'allow = ["192.0.2.1"];', "slots": "in_flight = { requests = 2; };",
            "ban": 'auto_ban = { failures = 6; per = "1h"; duration = "1h"; };'}
    lab = labs(routes=routes(B, route(C, SPREAD + keys.pop("slots")), *(
        route(A, f'{SPREAD} path = "/{name}"; {value}', C if name == "ban" else A) for name, value in keys.items())))
    moods = [Mood(node.name) for node in lab.nodes]
    for node, mood in zip(lab.nodes, moods):
        lab.start_application(node, C, mood.handler)
    lab.start()
    for name in ("rate", "shared", "challenge"):
        results = shares(lab, f"/{name}")
        assert results[429] == 7 and min(results[node] for node in EVEN) >= 2, name
    assert shares(lab, "/allow") == {403: 12}
    with lab.connect() as connection:
        for _ in range(2):
            connection.peer.request("GET", "/rewrite/rewrite/x", headers={"Host": A})
            response = connection.peer.getresponse()
            assert response.getheader("X-Once") == "1" and b'"/rewrite/x"' in response.read()

    login = [("Authorization", basic("ann", "pw")), ("User", "root")]
    assert shares(lab, "/auth", headers=login) == EVEN
    assert {lab.get(A, "/auth", headers=login).sent["user"] for _ in range(2)} == {"ann"}
    began = time.monotonic()
    guesses = [lab.get(A, "/auth", headers=[("Authorization", basic("ann", f"{n}"))]).status for n in range(40)]
    assert guesses.count(401) <= 21 + time.monotonic() - began and set(guesses) <= {401, 429}

    downloads = [lab.connect(C) for _ in range(2)]
    for download in downloads:
        download.peer.request("GET", "/?stream=60", headers={"Host": C})
        download.response = download.peer.getresponse()
    assert [len(mood.requests) for mood in moods] == [1, 1] and shares(lab, host=C, n=2) == {429: 2}
    for download in downloads:
        download.response.close()
        download.__exit__()
    wait_until(lambda: 429 not in shares(lab, host=C, n=2), 30, "free slots")

    assert shares(lab, "/ban?status=401", n=5) == {401: 5}
    assert CLIENT not in lab.settle().nodes[0].ask("show bans")
    assert lab.get(A, "/ban?status=401").status == 401
    wait_until(lambda: CLIENT in lab.nodes[0].ask("show bans"), 10, "the ban")


def test_the_authentication_services_of_both_nodes_must_accept_a_request(labs):
    asked = collections.Counter()

    def policy(name):
        def decide(method, target, headers, body):
            asked[name] += 1
            cookie = headers.get("Cookie", "")
            renewal = {"Set-Cookie": "sso=new"} if "old" in cookie else {}
            return 200 if name in cookie else 401, {"User": "ann", **renewal}, b""
        return decide

    def session(*words):
        return [("Cookie", "sso=" + "+".join(words))]
    sso = SPREAD + """forward_auth = { url = "http://127.0.0.1:9000/";
                                       copy_headers = ["User"]; copy_cookies = ["sso"]; };"""
    by_user = 'rate_limit = { requests = 5; per = "24h"; by = "header:User"; };'
    lab = labs(routes=routes(route(A, sso), route(B, sso + by_user))).start()
    with CallbackServer(lab.town.machine("lb-01"), "127.0.0.1", 9000, policy("lb-01")):
        assert shares(lab, headers=session(*EVEN)) == {"lb-01": 12}  # the standby's service is down
        with CallbackServer(lab.town.machine("lb-02"), "127.0.0.1", 9000, policy("lb-02")):
            wait_until(lambda: shares(lab, headers=session(*EVEN)) == EVEN, 30, "the standby's service")
            assert shares(lab, headers=session("lb-02")) == {401: 12}
            assert shares(lab, headers=session("lb-01"), body=b"x") == {"lb-01": 12}
            assert shares(lab, host=B, headers=session(*EVEN))[429] == 7
            asked.clear()
            renewed = [lab.get(headers=session("old", *EVEN)) for _ in range(4)]
            assert {reply.headers["set-cookie"] for reply in renewed} == {"sso=new"} and asked == {"lb-01": 4}
            lab.nodes[0].ask("set server a/local state drain local")
            assert shares(lab.settle(), headers=session("lb-02")) == {"lb-02": 12}


def test_a_node_uses_its_own_copy_while_the_rules_differ(labs, tmp_path):
    def users(name):
        (tmp_path / name).mkdir()
        return f'{SPREAD} auth = {{ users = "{write_users(tmp_path / name, "ann", name, password="pw")}"; }};'
    deny = SPREAD + 'deny = ["192.0.2.1"];'
    cases = {"fewer": (deny, SPREAD), "more": (SPREAD, deny), "users": (users("bob"), users("eve")),
             "without": (SPREAD, ""), "equal": (deny, deny)}
    lab = labs()
    for i, node in enumerate(lab.nodes):
        node.changes["routes"] = routes(*(route(A, f'path = "/{name}"; {keys[i]}') for name, keys in cases.items()))
    lab.start()
    for name in cases:
        results = shares(lab, f"/{name}", headers=[("Authorization", basic("ann", "pw"))])
        assert results == (EVEN if name == "equal" else {"lb-01": 12}), name
    assert "not to lb-02 (web): its route lacks spread = true" in lab.nodes[0].ask(f"explain {A}/without")


# --- failures ---

def test_requests_that_a_copy_has_not_served_return(labs):
    class Dies(Handler):
        def serve(self):
            self.read_body()
            self.close_connection = True
        do_GET = do_POST = do_PUT = serve

    limit = 'rate_limit = { requests = 12; per = "24h"; };'
    lab = labs(routes=routes(route(A, SPREAD), route(B, SPREAD + limit), route(C, SPREAD)),
               applications=applications(UNCHECKED + "outlier_detection = false;").replace(
                   'name = "c";', 'name = "c"; restart_wait = "60s";'))
    owner, standby = lab.nodes
    lab.start_application(standby, A, Dies)
    lab.start()
    for host in (B, C):
        lab.stop_application(standby, host)
    assert shares(lab, host=B, body=b"x") == {"lb-01": 12} and shares(lab, host=B) == {429: 12}
    assert shares(lab, host=C, body=b"x") == {"lb-01": 12}
    assert {lab.get(body=b"x").result for _ in range(2)} == {"lb-01", 502}
    for body in (None, b"data", None, b"data"):
        for _ in range(2):
            with lab.connect() as connection:
                reply = connection.ask_1("PUT", A, "/", body, [])
                assert (reply.result, reply.seen["body"]) == ("lb-01", (body or b"").decode())


@pytest.mark.parametrize("cut", [0, 1], ids=["owner", "standby"])
def test_a_power_cut_loses_only_requests_that_were_sent_before_its_detection(labs, cut):
    lab = labs().start()
    dead, survivor = lab.nodes[cut], lab.nodes[1 - cut]
    assert shares(lab) == EVEN
    log = []

    def visit(n):
        log.append(entry := dict(sent=time.monotonic(), body=f"{n}" if n % 2 else "", result=None))
        entry["result"] = lab.get(A, f"/{n}", body=entry["body"].encode() or None, timeout=15 * SLOW).result

    with traffic(visit, 0.05):
        wait_until(lambda: len(log) > 10, 30, "some traffic")
        with inside(lab.town.machine(dead.name)):
            ip("link set eth0 down")
        dead.kill()
        wait_until(lambda: "it is down" in survivor.ask(f"explain {A}") and survivor.name in lab.town.owners(),
                   60, "the detection")
        detected, n = time.monotonic() + 0.1 * SLOW, len(log)
        wait_until(lambda: len(log) > n + 40, 30, "more traffic")
    lost = [entry for entry in log if entry["result"] not in EVEN]
    print(f"lost {len(lost)} of {len(log)} requests")
    assert all(entry["sent"] < detected for entry in lost)
    posts = [path for node in lab.nodes for path in lab.applications[node.name, A].requests if path[-1] in "13579"]
    assert len(posts) == len(set(posts))
    if cut == 1:
        assert all(entry["body"] for entry in lost) and lab.metric(survivor, "aegislb_forward_failures_total") > 0


@pytest.fixture
def moody(labs):
    """Starts a pair without health checks, and returns it with the node that will break and the other one."""
    moods = []

    def start(broken, keys=""):
        lab = labs(routes=route(A, SPREAD), applications=applications(UNCHECKED + keys))
        for node in lab.nodes:
            node.mood = Mood(node.name)
            node.mood.spared = ("/logo.png",)
            moods.append(node.mood)
            lab.start_application(node, A, node.mood.handler)
        return lab.start(), lab.nodes[broken], lab.nodes[1 - broken]
    yield start
    for mood in moods:
        mood.fault = None


def visitors(lab, gap=0.1, patience=PATIENCE_S):
    return traffic(lambda n: lab.get(A, ("/logo.png", "/", "/page", "/cart")[n % 4], timeout=patience).result, gap)


either_copy = pytest.mark.parametrize("broken", [0, 1], ids=["owner", "standby"])


@pytest.mark.parametrize("broken, fault", [
    pytest.param(0, "errors", id="errors-owner"), pytest.param(1, "hang", id="hang-standby"),
    pytest.param(1, "errors", id="errors-standby", marks=pytest.mark.long),
    pytest.param(0, "hang", id="hang-owner", marks=pytest.mark.long)])
def test_a_broken_copy_is_ejected_and_returns_with_a_trial(moody, broken, fault):
    lab, bad, good = moody(broken)
    assert shares(lab) == EVEN
    bad.mood.fault = fault
    with visitors(lab):
        wait_until(lambda: "a/local is ejected" in bad.log(), 60, "the ejection")
        wait_until(lambda: "lb-01, lb-02" not in lab.nodes[0].ask(f"explain {A}"), 10, "the announcement")
        assert shares(lab, "/logo.png") == {good.name: 12}
    bad.mood.fault = None
    with traffic(lambda n: lab.get().result, 0.03) as results:
        wait_until(lambda: "a/local is back in service" in bad.log(), 100, "the return")
        assert 0 < results.count(bad.name) < len(results) / 3
    assert "passed its trial" in bad.log() and "is ejected" not in good.log()
    await_copies(lab.nodes[0], "lb-01, lb-02")


@pytest.mark.parametrize("broken, keys", [
    pytest.param(0, STICKY, id="sticky-owner"), pytest.param(1, STICKY, id="sticky-standby"),
    pytest.param(0, 'balance = "source";', id="source-owner", marks=pytest.mark.long),
    pytest.param(1, 'balance = "source";', id="source-standby")])
def test_pinned_visitors_leave_a_copy_that_fails_them(moody, broken, keys):
    lab, bad, good = moody(broken, keys)
    for source in (f"10.10.10.{n}" for n in range(200, 230)):
        ip(f"address add {source}/24 dev eth0")
        if (first := lab.get(source=source)).result == bad.name:
            break
    cookie = [("Cookie", first.headers.get("set-cookie", "none=1").split(";")[0])]

    def visit(n=0):
        return lab.get(headers=cookie, source=source).result
    assert {visit() for _ in range(12)} == {bad.name}
    bad.mood.fault, began = "errors", time.monotonic()
    with traffic(visit) as results:
        wait_until(lambda: good.name in results, 60, "the move")
        assert time.monotonic() - began >= 5
        assert {visit() for _ in range(12)} == {good.name}


def test_a_site_without_spread_stays_on_a_copy_that_still_serves_it(labs):
    lab = labs(routes=routes(route(A, SPREAD), route(B, to=A)), applications=applications(UNCHECKED))
    owner, mood = lab.nodes[0], Mood("lb-01")
    lab.start_application(owner, A, mood.handler)
    assert shares(lab.start()) == EVEN and shares(lab, host=B) == {"lb-01": 12}
    mood.spared, mood.fault = (B,), "errors"
    with visitors(lab), traffic(lambda n: lab.get(B).result) as results:
        wait_until(lambda: "fails its visitors" in owner.log(), 60, "the verdict")
        assert shares(lab.settle()) == {"lb-02": 12} and shares(lab, host=B) == {"lb-01": 12}
    assert set(results) == {"lb-01"}


@pytest.mark.long
@either_copy
@pytest.mark.parametrize("fault, most", [("errors", 11), ("hang", 24)])
def test_a_broken_copy_costs_few_requests(moody, broken, fault, most):
    lab, bad, good = moody(broken)
    assert shares(lab) == EVEN
    bad.mood.fault = fault
    with visitors(lab, 45 / 540, 10) as results:
        wait_until(lambda: len(results) >= 540, 120, "the requests")
    lost = sum(result not in EVEN for result in results)
    print(f"lost {lost} of {len(results)} requests")
    assert 0 < lost <= most * SLOW


# --- the configuration ---

def test_the_last_node_serves_all_requests(labs):
    lab = labs().start()
    lab.nodes[1].end()
    wait_until(lambda: "spread   not now" in lab.nodes[0].ask(f"explain {A}"), 30, "the standby's end")
    assert shares(lab, body=b"x") == {"lb-01": 12} and not lab.metric(lab.nodes[0], "aegislb_forward_failures_total")


@pytest.mark.parametrize("site, top, status, text", [
    ("", "", 0, "has no effect until this node is in a cluster"),
    ("forward = false;", "", 78, "but the route has forward = false; remove spread"),
    ('paths = ( { path = "/a"; forward = false; } );', "", 78, "set spread = false; for this path"),
    ('paths = ( { path = "/a"; forward = false; spread = false; }, { path = "/b"; respond = { }; } );', "", 0, ""),
    ("", 'cluster = { name = "a"; bind = "127.0.0.1:7946"; keys = "$key"; forward = false; };', 78, "cluster.forward"),
    ("", 'listeners = ( { name = "https"; tls = { client_ca = "$ca"; }; } );', 78, "asks for a client certificate"),
], ids=["alone", "route", "path", "path without spread", "cluster", "client certificates"])
def test_the_check(tmp_path, authority, site, top, status, text):
    (tmp_path / "key").write_text(genkey())
    (tmp_path / "key").chmod(0o600)
    top = top.replace("$key", str(tmp_path / "key")).replace("$ca", str(authority.pem))
    (tmp_path / "a.conf").write_text(f"""state_dir = "{tmp_path}"; acme = {{ directory = "internal"; }}; {top}
        sites = ( {{ host = "{A}"; servers = ["127.0.0.1:8001"]; {SPREAD} {site} }} );""")
    done = subprocess.run([AEGISLB, "-f", tmp_path / "a.conf", *(["-c"] if status else ["--explain", f"https://{A}"])],
                          text=True, capture_output=True)
    assert done.returncode == status and text in done.stdout + done.stderr, done
    assert done.stderr.count(".spread:") == (status != 0), done.stderr
