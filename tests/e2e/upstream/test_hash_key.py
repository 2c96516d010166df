"""balance = "hash": a key of the request picks the server, in the same way on every node."""

import collections
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.forward_lab import A, B, C, CHECKED, PORTS, forward_labs, route, routes
from harness.labs.dashboard_lab import basic, write_users

HASH = 'balance = "hash"; hash_key = "{query:k}";'
SERVERS = "servers = [%s];" % ", ".join(f'"127.0.0.1:{port}"' for port in PORTS.values())
TWO = f'servers = ["127.0.0.1:{PORTS[A]}", "127.0.0.1:{PORTS[B]}"];'


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield lambda *arguments, **options: make(*arguments, quic="", **options)


def ports(lab, paths, host=A, **how):
    with lab.connect(host, **how) as connection:
        return [connection.ask(path).seen["port"] for path in paths]


def keys(n, path="/"):
    return [f"{path}?k={i}&other={n - i}" for i in range(n)]


def test_three_nodes_agree_and_only_a_stopped_servers_keys_move(labs):
    lab = labs(nodes=3, routes=route(A), applications=f'{{ name = "a"; {HASH} health = "off"; {SERVERS} }}').start()
    before, *others = (ports(lab, keys(300), address=node.address) for node in lab.nodes)
    assert others == [before, before]
    assert all(60 < before.count(port) < 141 for port in PORTS.values())

    # Without health checks, the first requests are retried. They reach the servers that their keys keep.
    node = lab.nodes[0]
    lab.stop_application(node, B)
    after = ports(lab, keys(300))
    assert {old for old, new in zip(before, after) if old != new} == {PORTS[B]}
    assert {new for old, new in zip(before, after) if old != new} == {PORTS[A], PORTS[C]}
    assert not node.ask(f"set server a/127.0.0.1:{PORTS[B]} state maint").strip()
    assert ports(lab, keys(100)) == after[:100]


def test_keys_on_sites_paths_and_splits(labs, tmp_path):
    users = write_users(tmp_path, *(names := [f"user{i}" for i in range(12)]))
    site = f"""{{ host = "{A}"; {HASH} {CHECKED} {TWO} paths = (
        {{ path = "/inherited"; max_body = "1m"; }}, {{ path = "/local"; respond = {{ body = "ok"; }}; }},
        {{ path = "/both"; hash_key = "{{cookie:a}}:{{header:X-B}}"; }},
        {{ path = "/user"; hash_key = "{{header:X-User}}";
           auth = {{ users = "{users}"; user_header = "X-User"; }}; }} ); }}"""
    sticky = f"""{{ host = "{B}"; {HASH} sticky = true; {TWO}
                    paths = ( {{ path = "/first"; balance = "first"; }} ); }}"""
    split = f'{{ host = "{C}"; {HASH} split = ( {{ backend = "b"; }}, {{ backend = "c"; }} ); }}'
    lab = labs(routes=routes(site, sticky, split)).start()
    both = {PORTS[A], PORTS[B]}

    def servers_of(path, *header_lists, host=A):
        """Returns the one server of each list's requests."""
        with lab.connect(host, 2) as connection:
            found = [{connection.ask(path, headers=headers).seen["port"] for _ in range(2)} for headers in header_lists]
        assert all(len(servers) == 1 for servers in found)
        return set.union(*found)

    by_key = ports(lab, keys(30))
    assert set(by_key) == both and ports(lab, keys(30, "/inherited")) == by_key
    assert servers_of("/both", *([("cookie", "z=1"), ("cookie", f"a={i}")] for i in range(20))) == both
    assert servers_of("/user", *([("authorization", basic(name))] for name in names)) == both
    # Requests without a key take turns, whatever comes between them.
    for path in ("/", "/?k=", "/both"):
        assert collections.Counter(ports(lab, [path, "/?k=1"] * 4)[::2]) == dict.fromkeys(both, 2)

    assert set(ports(lab, keys(30), B)) == both and set(ports(lab, keys(9, "/first"), B)) == {PORTS[A]}
    cookie = [("cookie", lab.get(B).headers["set-cookie"].split(";")[0])]
    assert len(set.union(*(servers_of(path, cookie, host=B) for path in keys(9)))) == 1

    by_key = ports(lab, keys(30), C)
    assert set(by_key) == {PORTS[B], PORTS[C]} and ports(lab, keys(30)[::-1], C) == by_key[::-1]

    node = lab.nodes[0]
    assert "(balance hash, proxy_protocol off)\n  hash_key {query:k}\n" in node.ask(f"explain {A}")
    header, *rows = (line.split(",") for line in node.ask("show stat").splitlines())
    assert {row[0]: row[header.index("algo")] for row in rows if row[1:2] == ["BACKEND"]} == {
        f"web:{A}": "hash", f"web:{B}": "roundrobin", "a": "roundrobin", "b": "hash", "c": "hash"}


@pytest.mark.parametrize("layout", ["pair", "tiers"])
def test_with_spread_a_key_has_one_copy(labs, layout):
    lab = labs(layout, routes=route(A, HASH + "spread = true;")).start()

    def copies(paths, **how):
        with lab.connect(**how) as connection:
            return [connection.ask(path).result for path in paths]

    for node in lab.nodes:
        wait_until(lambda: "spread   now over" in node.ask(f"explain {A}"), 30, "the copies")
    first, second = (copies(keys(40), address=None if lab.balancer else node.address) for node in lab.nodes)
    assert first == second and set(first) == {node.name for node in lab.nodes}
    assert all(lab.metric(node, "aegislb_forward_sent_total") > 0 for node in lab.nodes)
    assert len(set(copies(["/"] * 4))) == (1 if lab.balancer else 2)


def run(tmp_path, text, option):
    (tmp_path / "aegislb.conf").write_text(text)
    return subprocess.run([AEGISLB, option, "-f", tmp_path / "aegislb.conf"], capture_output=True, text=True)


def site(settings):
    return f'listeners = ( {{ mode = "http"; bind = ["*:80"]; routes = ( {{ {TWO} {settings} }} ); }} );'


def stream(listener, backend=HASH):
    return f"""listeners = ( {{ name = "l"; bind = ["*:81"]; {listener} }} );
               backends = ( {{ name = "b"; {TWO} {backend} }} );"""


@pytest.mark.parametrize("text, error", [
    (site('balance = "hash";'), 'the part of the request that balance = "hash" uses'),
    (site('hash_key = "{path}";'), 'needs balance = "hash"'),
    (site('balance = "hash"; hash_key = "X-Tenant";'), "is the same for every request"),
    (site('balance = "hash"; hash_key = "$request_uri";'), 'write hash_key = "{uri}";'),
    (site('balance = "hash"; hash_key = "{tenant}";'), "unknown variable {tenant}"),
    (stream('mode = "tcp"; default_backend = "b";'), 'listener "l" is not in HTTP mode; use "source"'),
    (stream('routes = ( { backend = "b"; } );'), 'listener "l" is not in HTTP mode; use "source"'),
    (stream('routes = ( { backend = "b"; balance = "hash"; } );', ""), '"hash" needs HTTP requests'),
    (stream('default_backend = "b";', 'hash_key = "{path}";'), 'needs balance = "hash"'),
], ids=range(9))
def test_mistakes_are_errors(tmp_path, text, error):
    result = run(tmp_path, text, "-c")
    assert result.returncode != 0 and error in result.stderr, result.stderr


@pytest.mark.parametrize("text", [site(HASH), stream('routes = ( { backend = "b"; balance = "source"; } );')],
                         ids=["route", "backend"])
def test_the_printed_configuration_has_the_key(tmp_path, text):
    printed = run(tmp_path, text, "--print-config").stdout
    assert printed.count('hash_key = "{query:k}";') == 1 and run(tmp_path, printed, "-c").returncode == 0
