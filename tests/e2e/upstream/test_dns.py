"""Servers, Redis and cluster peers by name, against a real dnsmasq without an upstream resolver."""

import collections
import contextlib
import csv
import http.client
import re
import shutil
import signal
import socket
import socketserver
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import actors
from harness.lab import BALANCER, SLOW, Process, inside, wait_until
from harness.labs.upgrade_lab import Upgraded
from harness.peers.dnsmasq import Dnsmasq

pytestmark = pytest.mark.skipif(not shutil.which("dnsmasq"), reason="needs dnsmasq (dnsmasq-base)")

ONE, TWO, THREE, DEAD = "127.0.1.1", "127.0.1.2", "127.0.1.3", "127.0.1.9"
FAST = 'min_ttl = "100ms"; max_ttl = "100ms";'
LISTENER = """, { name = "web"; mode = "http"; bind = ["*:80"];
    routes = ( { host = "app.example"; backend = "aegis"; %s } ); }"""
NGINX = """daemon off; master_process off; user root root; pid pid; error_log stderr; events {}
http { access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
    scgi_temp_path t; server { %s return 200 $server_addr; } }"""


@pytest.fixture
def web(site):
    """The site, with an nginx that responds with the address at which it was reached."""
    folder = site.folder / "nginx"
    folder.mkdir()
    listen = "".join(f"listen {ip}:8080;" for ip in (ONE, TWO, THREE, "127.0.0.1", "[::1]"))
    (folder / "conf").write_text(NGINX % listen)
    site.backends["nginx"] = Process(site.machine("balancer"), folder, "nginx", "-p", str(folder), "-c", "conf")
    wait_until((folder / "pid").exists, what="nginx")
    return site


def settings(address="app.test:8080", dns=FAST, route="", more="", health='interval = "200ms"; timeout = "20s";'):
    return dict(servers=f'{{ name = "a"; address = "{address}"; }}', proxy_protocol="off", health=health,
                listeners=LISTENER % route, status='http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; };',
                more=f'dns = {{ nameservers = ["127.0.0.1:5353"]; {dns} }}; {more}')


def reload(lb, *args, **changes):
    lb.write_conf(lb.folder, **settings(*args, **changes))
    before = lb.log().count("reloaded, requested")
    reply = lb.ask("reload")
    wait_until(lambda: lb.log().count("reloaded, requested") > before, what=f"the reload: {reply}")


def get(port=80, path="/", host="app.example"):
    """Returns the body, or the status if it is not 200."""
    with contextlib.closing(http.client.HTTPConnection(BALANCER, port, timeout=20 * SLOW)) as client:
        client.request("GET", path, headers={"Host": host})
        response = client.getresponse()
        return response.read().decode() if response.status == 200 else response.status


def served():
    return {get() for _ in range(12)}


def metric(name):
    return float(re.search(rf"^aegislb_dns_{name} (.*)", get(8081, "/metrics", BALANCER), re.M)[1])


def servers(lb, column="status"):
    rows = csv.DictReader(lb.ask("show stat").lstrip("# ").splitlines())
    return {row["svname"]: row[column] for row in rows if row["type"] == "2"}


def wait_servers(lb, expected, column="status"):
    wait_until(lambda: servers(lb, column) == expected, what=str(expected))


def wait_addresses(lb, *ips):
    wait_until(lambda: set(servers(lb, "addr").values()) == {f"{ip}:8080" for ip in ips}, what=str(ips))
    assert served() <= set(ips)


@contextlib.contextmanager
def load():
    """Sends requests from four clients, and yields the growing list of results."""
    stop, results = threading.Event(), []

    def client():
        while not stop.wait(0.015):
            results.append(get())

    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(client) for _ in range(4)]
        try:
            yield results
        finally:
            stop.set()
        for future in clients:
            future.result()


def test_no_request_fails_while_addresses_change_and_dns_goes_away(web):
    dns = Dnsmasq(web, "balancer", app=[ONE])
    lb = web.start_balancer(**settings(dns='timeout = "250ms";'))
    process = Upgraded(None, lb)
    try:
        with load() as results:
            def wait_traffic(*ips):
                wait_addresses(lb, *ips)
                start = len(results)
                wait_until(lambda: set(results[start:]) >= set(ips), what=f"requests to {ips}")

            for ips in ([ONE], [TWO], [ONE, TWO, THREE], [ONE, THREE]):
                dns.set(app=ips)
                wait_traffic(*ips)
            dns.send(signal.SIGSTOP)
            lb.wait_log("cannot resolve app.test: DNS timeout; keeping its last addresses")
            wait_traffic(ONE, THREE)
            dns.kill()
            reload(lb)
            wait_traffic(ONE, THREE)
            (lb.folder / "state/dns.json").unlink()  # the handoff alone must suffice
            process.upgrade()
            wait_traffic(ONE, THREE)
            assert "using the last answer" in lb.ask("show dns")
            Dnsmasq(web, "balancer", app=[TWO])
            wait_traffic(TWO)
        print(collections.Counter(results))
        assert set(results) == {ONE, TWO, THREE}
    finally:
        process.end()


@pytest.mark.parametrize("health", ['type = "none";', 'interval = "1h";'])
def test_unresolved_name_is_down_with_the_reason(web, health):
    dns = Dnsmasq(web, "balancer")
    lb = web.start_balancer(**settings(health=health))
    lb.wait_log("aegis/a is DOWN: cannot resolve app.test: no such name")
    assert "cannot resolve app.test: no such name" in lb.ask("diagnose app.example")
    lb.ask("disable server aegis/a; enable server aegis/a; set server aegis/a health up")
    assert (servers(lb), get()) == ({"a": "DOWN"}, 503)
    dns.set(app=[ONE])
    wait_addresses(lb, ONE)
    dns.set()
    wait_servers(lb, {"a": "DOWN"})
    assert get() == 503
    assert "cannot run health checks" not in lb.log()


def test_metrics_count_lookups(web):
    dns = Dnsmasq(web, "balancer", app=[ONE])
    web.start_balancer(**settings())
    assert metric("query_duration_seconds_sum") > 0 and metric("names_failing") == 0
    dns.kill()
    wait_until(lambda: metric("names_failing") == 1)
    assert 0 < metric("query_failures_total") < metric("query_duration_seconds_count")


def test_check_sends_no_query_and_a_silent_nameserver_allows_a_start(site):
    with inside(site.machine("balancer")), socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 5353))
        check = site.start_balancer(arguments=["-c"], wait=False, **settings())
        assert check.exit_status() == 0
        with pytest.raises(BlockingIOError):
            silent.recv(512, socket.MSG_DONTWAIT)
        assert servers(site.start_balancer(**settings())) == {"a": "DOWN"}
        assert b"\3app\4test" in silent.recv(512, socket.MSG_DONTWAIT)


def test_names_work_from_the_first_request_after_start_and_reload(web):
    Dnsmasq(web, "balancer", "--cname=alias.test,app.test", app=[ONE], six=["::1"], both=[TWO, "::1"],
            no_route=[TWO, "2001:db8:99::1"], blocked=["0.0.0.0"], own=["127.0.0.1"], **{"db.zone": [THREE]})
    hosts, resolv = web.folder / "hosts", web.folder / "resolv.conf"
    hosts.write_text(f"{THREE} host.docker.internal\n")
    resolv.write_text("search missing.test test\n")
    mounts = f'mount --bind {hosts} /etc/hosts && mount --bind {resolv} /etc/resolv.conf && exec "$@"'
    lb = web.start_balancer(prefix=["unshare", "--mount", "sh", "-c", mounts, "sh"],
                            **settings("host.docker.internal:8080"))
    assert get() == THREE
    for address, dns, expected in [
        ("app:8080", "", {ONE}),
        ("db:8080", 'search = ["zone.test"];', {THREE}),
        ("both.test:8080", "", {TWO, "::1"}),
        ("localhost:8080", "", {"127.0.0.1"}),
        ("both.test:8080", 'family = "ipv4";', {TWO}),
        ("http://Alias.Test.:8080", "", {ONE}),
        ("six.test:8080", "", {"::1"}),
        ("no_route.test:8080", "", {TWO}),
        ("blocked.test:8080", "", {503}),
        ("own.test:80", "", {503}),
        (f"{ONE}:8080", "", {ONE}),
    ]:
        reload(lb, address, dns)
        assert served() == expected and len(servers(lb)) == len(expected), address


def test_health_and_overrides_follow_each_address(web):
    dns = Dnsmasq(web, "balancer", app=[ONE, TWO, DEAD])
    lb = web.start_balancer(**settings())
    wait_servers(lb, {f"a@{ONE}": "UP", f"a@{TWO}": "UP", f"a@{DEAD}": "DOWN"})
    lb.ask(f"set server aegis/a@{ONE} state drain; set weight aegis/a 7")
    assert served() == {TWO}
    assert "DNS" in lb.ask("del server aegis/a") and "DNS" in lb.ask(f"set server aegis/a addr {ONE}")
    dns.set(app=[ONE])
    wait_servers(lb, {"a": "DRAIN"})
    dns.set(app=[TWO])
    wait_servers(lb, {"a": "UP"})
    dns.set(app=[ONE, THREE])
    expected = {f"a@{ONE}": "DRAIN", f"a@{THREE}": "UP"}
    wait_servers(lb, expected)
    reload(lb)
    assert servers(lb) == expected

    dns.kill()
    web.end_balancer()
    lb = web.start_balancer(**settings())
    wait_servers(lb, expected)
    assert set(servers(lb, "weight").values()) == {"7"}
    lb.ask("set server aegis/a state ready")
    assert served() == {ONE, THREE}
    lb.ask(f"disable server aegis/a; enable server aegis/a@{ONE}")
    assert served() == {ONE}


def test_failing_server_is_looked_up_before_its_ttl_ends(web):
    dns = Dnsmasq(web, "balancer", ttl=600, app=[DEAD])
    lb = web.start_balancer(**settings(dns='min_ttl = "100ms"; max_ttl = "1h";'))
    dns.set(app=[ONE])
    wait_addresses(lb, ONE)


def test_srv_gives_ports_weights_backups_and_ttl(web):
    targets = ["one.test,8080,1,30", "two.test,8080,1,10", "three.test,8080,2,10", "missing.test,8080,1,10"]
    dns = Dnsmasq(web, "balancer", *(f"--srv-host=_http._tcp.app.test,{t}" for t in targets), ttl=600,
                  one=[ONE], two=[TWO], three=[THREE])
    lb = web.start_balancer(**settings("_http._tcp.app.test", 'max_ttl = "1h";'))
    assert collections.Counter(get() for _ in range(40)) == {ONE: 30, TWO: 10}
    assert 300 < int(re.search(r"next in (\d+) s", lb.ask("show dns"))[1]) <= 600
    lb.ask("set weight aegis/a 30")
    assert set(servers(lb, "weight").values()) == {"30"}
    lb.ask("set weight aegis/a 100%")
    dns.kill()
    reload(lb, "_http._tcp.app.test")
    lb.wait_log("keeping its last addresses")
    assert servers(lb, "weight") == {f"a@{ONE}:8080": "30", f"a@{TWO}:8080": "10", f"a@{THREE}:8080": "10"}
    lb.ask(f"disable server aegis/a@{ONE}:8080; disable server aegis/a@{TWO}:8080")
    assert served() == {THREE}


def test_new_first_address_closes_the_sessions_of_an_unchecked_writer(web):
    def has_moved():
        with contextlib.suppress(ConnectionError, http.client.IncompleteRead):  # its session may be closed too
            return get() == ONE

    dns = Dnsmasq(web, "balancer", app=[TWO])
    lb = web.start_balancer(**settings(health='type = "none";') | dict(
        balance="first", backend='on_primary_up = "close_backups";',
        listeners=', { name = "db"; mode = "tcp"; bind = "*:80"; default_backend = "aegis"; }'))
    with contextlib.closing(http.client.HTTPConnection(BALANCER, timeout=10 * SLOW)) as session:
        for addresses in ([TWO], [TWO, THREE]):
            dns.set(app=addresses)
            wait_addresses(lb, *addresses)
            session.request("GET", "/")
            assert session.getresponse().read().decode() == TWO
        dns.set(app=[ONE, TWO])
        wait_until(has_moved, what="the new writer")
        with contextlib.suppress(ConnectionResetError):
            assert session.sock.recv(1) == b""


def test_large_answer_arrives_over_tcp_and_is_limited(web):
    Dnsmasq(web, "balancer", app=[f"127.0.1.{i}" for i in range(1, 200)])
    lb = web.start_balancer(**settings(dns="", health='type = "none";'))
    assert set(servers(lb)) == {f"a@127.0.1.{i}" for i in range(1, 129)}
    lb.wait_log("too many addresses")


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
def test_redis_follows_its_name(web):
    dns = Dnsmasq(web, "balancer", app=[ONE], redis=[DEAD])
    web.backends["redis"] = Process(web.machine("balancer"), web.folder / "redis", "redis-server", "--bind", TWO,
                                    "--save", "", "--dir", str(web.folder))
    web.start_balancer(**settings(route='rate_limit = { requests = 2; per = "1h"; store = "redis"; };',
                                  more='redis = { address = "redis.test:6379"; on_failure = "deny"; };'))
    assert get() == 503
    dns.set(app=[ONE], redis=[TWO])
    wait_until(lambda: get() == 429, 30, "Redis to count")


def wait_voters(nodes):
    for node in nodes:
        wait_until(lambda: node.cluster()["quorum"]["voters"] == len(nodes), what=f"the voters of {node.name}")


def test_nodes_that_cannot_resolve_their_peers_learn_the_addresses_and_fail_over(towns):
    town = towns.make(peers=[f"peer{i}.test:7946" for i in (1, 2, 3)],
                      more=f'dns = {{ nameservers = ["10.10.10.1:5354"]; {FAST} }};',
                      vips='vips = ( { address = "10.10.10.100/24"; interface = "eth0"; prefer = "lb-01"; } );')
    first, *others = nodes = list(town.nodes.values())
    Dnsmasq(town, "gateway", **{f"peer{i}": [node.address] for i, node in enumerate(nodes, 1)})
    for node in others:
        node.start()
    first.start(more=f'dns = {{ nameservers = ["10.10.10.1:5353"]; {FAST} }};')
    town.wait_together()
    wait_voters(nodes)
    wait_until(first.holds, what="the preferred owner")
    first.end()
    town.wait_owner(but=first.name)


def test_cluster_forms_once_peers_resolve_and_shares_overrides(towns):
    town = towns.make(peers=[f"lb-0{i}.test:7946" for i in (1, 2, 3)], servers=settings()["servers"],
                      more=f'dns = {{ nameservers = ["10.10.10.1:5353"]; {FAST} }};')
    dns = Dnsmasq(town, "gateway", app=[ONE, TWO])
    nodes = list(town.nodes.values())
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_line("no quorum")
    assert town.owners() == []
    dns.set(app=[ONE, TWO], **{node.name: [node.address] for node in nodes})
    town.wait_together()
    owner = town.wait_owner()
    nodes[0].ask(f"set server aegis/a@{TWO} state drain")
    for node in nodes:
        wait_servers(node, {f"a@{ONE}": "no check", f"a@{TWO}": "DRAIN"})
    wait_voters(nodes)  # the nodes can meet before any of them has resolved every name
    dns.kill()
    owner.end()
    town.wait_owner(but=owner.name)
    owner.start()
    town.wait_together()


@pytest.mark.parametrize("address, dns, cause", [
    ("app.test", "", "the port is missing"),
    ("app..test:80", "", "host name is invalid"),
    ("10.0.0.256:80", "", "invalid IP address"),
    ("_http._tcp.app.test:80", "", "without a port"),
    ("app.test:80", 'search = ["a b"];', "a domain"),
    ("app.test:80", 'min_ttl = "5s"; max_ttl = "1s";', "greater than max_ttl"),
])
def test_bad_setting_gets_line_and_cause(tmp_path, address, dns, cause):
    path = tmp_path / "bad.conf"
    path.write_text(actors.CONF.substitute(actors.DEFAULTS, dir=tmp_path, access="off", **settings(address, dns)))
    result = subprocess.run([actors.AEGISLB, "-c", "-f", path], capture_output=True, text=True)
    assert result.returncode != 0 and re.search(rf"bad\.conf:\d+.*{cause}", result.stderr), result.stderr


def test_forward_auth_by_name_fails_closed_until_it_resolves(web):
    dns = Dnsmasq(web, "balancer", app=[ONE])
    web.start_balancer(**settings(route='forward_auth = { url = "http://auth.test:8080/verify"; };'))
    assert get() in (500, 502, 503)
    dns.set(app=[ONE], auth=[TWO])
    wait_until(lambda: get() == ONE, what="the authentication server to resolve")


class PartialNameserver(socketserver.BaseRequestHandler):
    """`server.records` maps a query type to an address or an RCODE, which dnsmasq cannot do."""

    A, AAAA, NODATA, SERVFAIL = 1, 28, 0, 2

    def handle(self):
        query, sock = self.request
        question = query[12:query.index(0, 12) + 5]
        kind = question[-3]
        value, record = self.server.records[kind], b""
        if isinstance(value, str):
            ip = socket.inet_pton(socket.AF_INET if kind == self.A else socket.AF_INET6, value)
            value, record = 0, struct.pack("!HHHIH", 0xc00c, kind, 1, 1, len(ip)) + ip
        header = query[:2] + struct.pack("!5H", 0x8180 | value, 1, bool(record), 0, 0)
        sock.sendto(header + question + record, self.client_address)


def test_servfail_for_one_family_keeps_its_addresses(web):
    ns = PartialNameserver
    with inside(web.machine("balancer")):
        dns = socketserver.UDPServer(("127.0.0.1", 5353), ns)
    dns.records = {ns.A: ONE, ns.AAAA: "::1"}
    threading.Thread(target=dns.serve_forever, args=(0.05,), daemon=True).start()
    try:
        web.start_balancer(**settings())
        for a, aaaa, expected in [
            (ONE, "::1", {ONE, "::1"}),
            (ns.SERVFAIL, "::1", {ONE, "::1"}),
            (TWO, ns.SERVFAIL, {TWO, "::1"}),
            (TWO, ns.NODATA, {TWO}),
            (ns.SERVFAIL, ns.NODATA, {TWO}),
        ]:
            dns.records = {ns.A: a, ns.AAAA: aaaa}
            lookups = metric("query_duration_seconds_count")
            wait_until(lambda: metric("query_duration_seconds_count") > lookups + 4)
            assert served() == expected, (a, aaaa)
    finally:
        dns.shutdown()
        dns.server_close()


def test_shared_peer_name_that_lists_one_node_gives_no_quorum(towns):
    town = towns.make(peers=["lb.test:7946"], more=f'dns = {{ nameservers = ["10.10.10.1:5353"]; {FAST} }};')
    first, *others = nodes = list(town.nodes.values())
    dns = Dnsmasq(town, "gateway", lb=[first.address])
    first.start()
    first.wait_line("no quorum")
    assert town.owners() == []
    dns.set(lb=[node.address for node in nodes])
    for node in others:
        node.start()
    town.wait_together()
    town.wait_owner()
    first.wait_line("list one name for each node")


def test_the_largest_backend_follows_a_change_of_every_name(web):
    names = [f"n{i}" for i in range(4096)]
    dns = Dnsmasq(web, "balancer")
    lb = web.start_balancer(**settings(dns="", health='type = "none";') | dict(
        servers=",\n".join(f'{{ name = "{name}"; address = "{name}.test:8080"; }}' for name in names)))
    assert lb.ask("set weight aegis/n7 9").strip() == ""
    dns.set(**{name: [ONE] for name in names} | {"n7": [ONE, TWO]})
    wait_until(lambda: time.sleep(0.3) or lb.log().count(" is UP: new address") == len(names), 100,
               "every server to get its address")
    weights = servers(lb, "weight")
    assert len(weights) == len(names) + 1
    assert {name for name, weight in weights.items() if weight == "9"} == {f"n7@{ONE}", f"n7@{TWO}"}
