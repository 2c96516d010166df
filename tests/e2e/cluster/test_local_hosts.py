"""Balancers that pass a wildcard through to a backend node, and terminate sites of their own on the same port."""

import json
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import inside, ip, wait_until
from harness.labs.cluster.forward_lab import A, B, C, CLIENT, PORTS, forward_labs, route, routes
from harness.labs.discovery_lab import HASH, router
from harness.peers.docker_mock import Docker

ENVIRONMENT = {"running_as_root", "descriptors_low", "memory_lock_limit", "cluster", "certificate",
               "config_warning"}  # the lab defines backends that a test may not use
FRONT = """, {{ name = "web.sni"; bind = "*:443"; default_backend = "inner"; {keys}
                routes = ( {{ sni = {names}; backend = "nodes"; {lists} }} ); }}"""
BACKENDS = """, { name = "nodes"; members = "web"; proxy_protocol = "v2"; },
              { name = "inner"; proxy_protocol = "v2"; health = { type = "none"; }; servers = ["127.0.0.2:10443"]; }"""
NODE, OTHERS = "aegis-01", 'allow = ["192.0.2.0/24"];'
LISTED = f'servers = ( {{ name = "{NODE}"; address = "10.10.10.103:443"; }} )'


def front(keys="local_hosts = true;", names=("*.aegisagent.ai",), lists=""):
    return FRONT.format(keys=keys, lists=lists, names=json.dumps(names))


@pytest.fixture
def labs(towns, authority, tmp_path):
    """The backend node has A and B, and its listener has the name of the balancers' inner one."""
    def start(own="", on_node=routes(A, B), backends=BACKENDS, **options):
        lab = make("pair", nodes=3, quic="", routes=on_node, proxies='accept_proxy = ["cluster"];')
        for node in lab.nodes[:2]:
            node.engine = Docker(tmp_path / f"{node.name}.sock")
            node.template = node.template.replace("$bind:443", "127.0.0.2:10443")
            node.changes |= dict(
                routes=own, proxies='accept_proxy = ["127.0.0.0/8"];', listeners=front(**options), backends=backends,
                top=f"""dns = {{ nameservers = ["127.0.0.1:9"]; }}; discovery = {{ docker = {{
                    socket = "{node.engine.path}"; entrypoint = "web"; entrypoint_tls = true; }}; }};""")
        lab.start()
        for node in lab.nodes[:2]:
            wait_until(lambda: f"nodes,{NODE}," in node.ask("show stat"), 30, "the backend node")
        expect(lab, A, NODE)
        return lab

    with forward_labs(towns, authority) as make:
        yield start


def run(node, host, **labels):
    node.engine.come("own", PORTS[C], others=labels, **router("own", f"Host(`{host}`)"))
    wait_until(lambda: "own" in node.ask("show discovery"), what="the container")


def move(lab, node):
    if lab.town.wait_owner() is not node:
        lab.town.wait_owner().move(lab.address, node.name)
        wait_until(lambda: lab.town.owners() == [node.name], 30, "the VIP")
    with inside(lab.town.machine("client")):
        ip("neighbor flush all")


def expect(lab, host, result):
    wait_until(lambda: lab.get(host).result == result, 30, f"{result} for {host}")


def problems(node):
    return [p for p in json.loads(node.ask("show problems json"))["problems"]
            if p["kind"] not in ENVIRONMENT and not p["kind"].startswith("member_")]


def test_container_below_the_wildcard_is_served_on_both_balancers(labs):
    lab = labs()
    first, second, _ = lab.nodes
    assert lab.get(C).result == 404
    run(first, C)
    for owner in (first, second):
        move(lab, owner)
        expect(lab, C, first.name)
        assert lab.get(A).result == NODE
        assert lab.get(C).sent["x-forwarded-for"] == CLIENT
        assert "default_backend: the listener web has this host" in owner.ask(f"explain {C}")
        assert not problems(owner)
        assert f"nodes,{owner.name}," not in owner.ask("show stat"), "the inner listener is no server of `members`"
    with lab.connect(C, 2) as connection:
        assert [connection.ask().result for _ in range(3)] == [first.name] * 3
        assert not connection.is_retired
    for _ in range(10):
        second.reload()
        assert lab.get(C).result == first.name
    first.end()
    expect(lab, C, 503)
    assert lab.get(A).result == NODE


def test_site_of_the_file_stays_on_its_balancer(labs):
    lab = labs(route(C, 'nodes = ["lb-01"];'))
    for owner in lab.nodes[:2]:
        move(lab, owner)
        expect(lab, C, "lb-01")
    assert not lab.applications["lb-02", C].requests


@pytest.mark.parametrize("options", [{}, dict(keys="", backends=BACKENDS.replace('members = "web"', LISTED),
                                              names=[A, B])], ids=["local_hosts", "exact names"])
def test_diagnose_finds_nothing_for_a_host_that_is_passed_through(labs, options):
    lab = labs(route(C), **options)
    for node in lab.nodes[:2]:
        move(lab, node)
        expect(lab, A, NODE)
        report = wait_until(lambda: "1 of 1 servers usable" in (text := node.ask(f"diagnose {A}")) and text, 30,
                            "the health check")
        print(report)
        assert "no problem found" in report and "listener web.sni passes this name through" in report
        assert "passes this name through" not in node.ask(f"diagnose {C}")


def test_stopped_container_gives_its_host_back(labs):
    lab = labs()
    run(lab.nodes[0], B)
    expect(lab, B, "lb-01")
    lab.nodes[0].engine.crash("own")
    for owner in lab.nodes[:2]:
        move(lab, owner)
        expect(lab, B, NODE)


def test_restarting_container_keeps_its_host(labs):
    lab = labs()
    run(lab.nodes[0], B, **{"aegislb.restart_wait": "5m"})
    expect(lab, B, "lb-01")
    lab.nodes[0].engine.crash("own")
    wait_until(lambda: "awaits" in lab.nodes[0].ask("show discovery json"), what="the wait")
    for owner in lab.nodes[:2]:
        move(lab, owner)
        with pytest.raises(TimeoutError):
            lab.get(B, timeout=1)
    assert not lab.applications[NODE, B].requests


@pytest.mark.parametrize("options", [dict(keys="", backends=BACKENDS.replace('members = "web"', LISTED)),
                                     dict(names=["*.aegisagent.ai", B])], ids=["off", "exact name"])
def test_sni_route_wins(labs, options):
    lab = labs(**options)
    run(lab.nodes[0], B)
    for owner in lab.settle().nodes[:2]:
        move(lab, owner)
        assert lab.get(B).result == NODE


def test_container_cannot_take_a_protected_host(labs):
    lab = labs(on_node=routes(A, route(B, f'auth = {{ entries = ["ann:{HASH}"]; }};')))
    run(lab.nodes[0], B)
    for owner in lab.settle().nodes[:2]:
        move(lab, owner)
        assert lab.get(B).result == 401


@pytest.mark.parametrize("own", ["", route(C, 'nodes = ["lb-01"];')], ids=["container", "nodes"])
@pytest.mark.parametrize("options", [dict(keys=f"local_hosts = true; {OTHERS}"), dict(lists=OTHERS)],
                         ids=["listener", "route"])
def test_allow_list_of_the_outer_listener_holds_on_both_balancers(labs, options, own):
    lab = labs(own)
    first, second, _ = lab.nodes
    if not own:
        run(first, C)
    move(lab, second)
    expect(lab, C, first.name)
    first.reload(listeners=front(**options))
    expect(lab, C, 503 if own else 404)
    move(lab, first)
    with pytest.raises(OSError):
        lab.get(C)


VALID = """
acme = { directory = "internal"; };
listeners = (
    { name = "front"; bind = "127.0.0.1:8443"; default_backend = "inner"; local_hosts = true;
      routes = ( { backend = "other"; } ); },
    { name = "web"; mode = "http"; bind = "127.0.0.2:10443"; accept_proxy = ["127.0.0.0/8"]; tls = { acme = true; };
      routes = ( { host = "own.test"; respond = { body = "own"; }; } ); }
);
backends = ( { name = "inner"; proxy_protocol = "v2"; servers = ["127.0.0.2:10443"]; },
             { name = "other"; servers = ["127.0.0.1:9"]; } );
"""


def load(folder, text, *options):
    (folder / "test.conf").write_text(text)
    return subprocess.run([AEGISLB, "-f", folder / "test.conf", *options], capture_output=True, text=True)


def test_named_host_wins_over_a_route_for_any_name(tmp_path):
    assert load(tmp_path, VALID, "-c").returncode == 0
    assert "backend  inner" in load(tmp_path, VALID, "--explain", "own.test").stdout
    assert "backend  other" in load(tmp_path, VALID, "--explain", "other.test").stdout


@pytest.mark.parametrize("old, new, error", [
    ('default_backend = "inner";', "", "default_backend"),
    ('servers = ["127.0.0.2:10443"]', 'servers = ["127.0.0.2:10444"]', "default_backend"),
    ("tls = { acme = true; };", "", "default_backend"),
    ('bind = "127.0.0.2:10443"', 'bind = "*:10443"', "loopback"),
    ('proxy_protocol = "v2";', "", "proxy_protocol"),
    ("local_hosts = true;", "local_hosts = true; quic = true;", "quic")])
def test_key_that_cannot_work_is_refused(tmp_path, old, new, error):
    result = load(tmp_path, VALID.replace(old, new), "-c")
    assert result.returncode == 78
    assert any("local_hosts" in line and error in line for line in result.stderr.splitlines()), result.stderr
