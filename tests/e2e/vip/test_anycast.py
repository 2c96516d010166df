"""Anycast through a real router and real BIRD. contrib/lab/ecmp.py is the larger, timed version."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from harness import metric_names
from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.anycast_lab import (ANYCAST, ANYCAST6, HTTP_PORT, Fabric, connect, connect_to, exchange, get,
                                              request, shares)
from harness.processes import held, worker_threads

needs_bird = pytest.mark.skipif(not shutil.which("bird"), reason="bird2 is not installed")
ROUTER = '{ address = "10.10.10.1"; as = 65000; }'


@pytest.fixture
def fabric(towns):
    if not shutil.which("bird") or not os.access("/dev/net/tun", os.R_OK | os.W_OK):
        pytest.skip("needs bird2 and /dev/net/tun")
    return lambda balancers, **options: Fabric(towns.make(balancers, backends=1), **options)


def problems(node):
    return {problem["kind"] for problem in json.loads(node.ask("show problems json"))["problems"]}


def metrics(f, node):
    return f.run(node.name, "curl", "-sS", "--noproxy", "*", "http://127.0.0.1:8081/metrics")


def route_changes(f):
    """Counts the updates and withdrawals that the router has received."""
    shown = f.birdc("gateway", "show protocols all")
    return sum(map(int, re.findall(r"Import (?:updates|withdraws): +(\d+)", shown)))


def test_every_balancer_serves_and_a_failed_one_is_withdrawn(fabric):
    f = fabric(4).start()
    crashed, cut, stuck, last = f.nodes
    assert shares(200).keys() == set(f.town.names)

    crashed.kill()
    assert "aegislb0" not in f.run(crashed.name, "ip", "link"), "the interface goes with the process, not with a lease"
    f.wait_routes([cut, stuck, last])
    wait_until(lambda: re.search(rf"{cut.address} .* Up ", f.birdc("gateway", "show bfd sessions")), what="BFD")
    f.town.weather.pull(cut.name)
    f.wait_routes([stuck, last])
    with held(worker_threads(stuck)[0]):
        f.wait_routes([last])
        assert stuck.anycast()["state"] == "stalled" and "anycast_withdrawn" in problems(stuck)
        assert shares(20).keys() == {last.name}
    crashed.start()
    f.wait_routes([crashed, stuck, last])

    last.send(signal.SIGSTOP)
    f.wait_routes([crashed, stuck])
    last.send(signal.SIGCONT)
    f.wait_routes([crashed, stuck, last])
    assert shares(100).keys() == {crashed.name, stuck.name, last.name}


def test_a_drain_refuses_nothing_and_survives_a_restart(fabric):
    f = fabric(2).start()
    node, other = f.nodes
    with contextlib.ExitStack() as stack:
        connection = connect_to(node.name, stack)
        assert "withdrawn: drained by an operator" in node.ask("set anycast drain")
        f.wait_routes([other])
        assert shares(20).keys() == {other.name}
        # This router still sends everything to the drained node, as a slow one would.
        f.run("gateway", "ip", "route", "add", ANYCAST, "via", node.address, "metric", "1")
        assert exchange(connection).balancer == get().balancer == node.name
        f.run("gateway", "ip", "route", "del", ANYCAST, "metric", "1")
    assert "anycast_drained" in problems(node)
    assert {"aegislb_anycast_announced 0", "aegislb_anycast_drained 1",
            "aegislb_anycast_withdrawals_total 1"} <= set(metrics(f, node).splitlines())
    assert "Expects a state" in node.ask("set anycast off")

    node.kill()
    node.start()
    assert node.ask("show anycast").startswith(f"withdrawn: drained by an operator\n  {ANYCAST}\n")
    assert "are announced" in node.ask("set anycast ready")
    f.wait_routes(f.nodes)
    assert "aegislb_anycast_announced 1" in metrics(f, node)
    assert metric_names.exposed(metrics(f, node), "aegislb_anycast_") == metric_names.documented("aegislb_anycast_")


def test_a_resilient_router_keeps_the_connections_of_other_balancers(fabric):
    f = fabric(3, resilient=True).start()
    wait_until(lambda: len(shares(30)) == 3, what="the router to use all balancers")
    with contextlib.ExitStack() as stack:
        kept = [(node.name, connect_to(node.name, stack)) for node in f.nodes[1:] * 10]
        f.nodes[0].ask("set anycast drain")
        f.wait_routes(f.nodes[1:])
        assert all(exchange(connection).balancer == name for name, connection in kept)


def test_a_stopping_node_withdraws_first_and_accepts_meanwhile(fabric):
    f = fabric(1, anycast='stop_delay = "25s"; bfd_interval = "1s";').start()
    node, = f.nodes
    node.send(signal.SIGTERM)
    f.wait_routes([])
    f.run("gateway", "ip", "route", "add", ANYCAST, "via", node.address)
    assert get().balancer == node.name and node.anycast()["state"] == "stopping"
    node.end()


@pytest.mark.parametrize("user", ["", pytest.param("nobody", marks=pytest.mark.real_root)])
def test_reload_and_upgrade_keep_the_route(fabric, tmp_path, user, monkeypatch):
    f = fabric(1, more=f'user = "{user}";' if user else "")
    node, = f.nodes
    if user:
        for folder in (tmp_path.parent.parent, tmp_path.parent, tmp_path):
            folder.chmod(0o755)
        node.write()
        for path in (node.folder, node.keys):
            shutil.chown(path, user)
        monkeypatch.setattr("harness.town.AEGISLB", shutil.copy(AEGISLB, tmp_path))  # the build's folder may be private
    f.start()
    changes = route_changes(f)
    with connect() as connection:
        exchange(connection)
        node.write(addresses=f'"{ANYCAST}", "192.0.2.2/32"')
        node.ask("reload")
        f.wait_routes([node], "192.0.2.2")
        assert "has taken over" in node.ask("upgrade")
        successor = int(wait_until(lambda: re.search(r"process (\d+) is now serving", node.log()))[1])
        try:
            node.write(addresses=f'"{ANYCAST}"')
            node.ask("reload")
            f.wait_routes([], "192.0.2.2")
            assert route_changes(f) == changes + 2, "only the second address came and went"
            assert get().balancer == exchange(connection).balancer == node.name
            node.write(anycast='interface = "other0";')
            assert "cannot be changed by a reload" in node.ask("reload")
        finally:
            os.kill(successor, signal.SIGKILL)
        wait_until(lambda: "aegislb0" not in f.run(node.name, "ip", "link"), what="the interface to go")
        assert node.running(), "the old process is still draining, and does not keep the interface"
    node.kill()  # without a route, it never sees the client close


def test_an_upgrade_as_root_changes_the_interface(fabric):
    f = fabric(1)
    node, = f.nodes
    f.start()
    node.write(anycast='interface = "other0";')
    assert "has taken over" in node.ask("upgrade")
    successor = int(wait_until(lambda: re.search(r"process (\d+) is now serving", node.log()))[1])
    try:
        wait_until(lambda: "aegislb0" not in f.run(node.name, "ip", "link"), what="the old interface to go")
        wait_until(lambda: ANYCAST in f.run(node.name, "ip", "address", "show", "other0"), what="the address")
    finally:
        os.kill(successor, signal.SIGKILL)


def test_ipv6_and_signed_sessions_work_behind_the_firewall(fabric, tmp_path):
    (tmp_path / "password").write_text("s3cret; #'{\n")
    signed = f'as = 65000; password_file = "{tmp_path}/password";'
    f = fabric(2, router_options='password "s3cret; #\'{"; connect retry time 1;',
               addresses=f'"{ANYCAST}", "{ANYCAST6}"',
               neighbors=f'{{ address = "10.10.10.1"; {signed} }}, {{ address = "2001:db8:10::1"; {signed} }}',
               more="firewall = { synproxy = false; members = [\"10.10.10.0/24\"]; };")
    for node in f.nodes:
        node.write()
        rules = node.printed("--print-firewall")
        assert "ip saddr { 10.10.10.1 } tcp dport 179" in rules
        f.run(node.name, "nft", "-f", "-", text=rules)
    f.start().wait_routes(f.nodes, ANYCAST6)
    wait_until(lambda: f.birdc("lb-01", "show bfd sessions").count(" Up ") == 2, what="both BFD sessions")
    assert shares(60, ANYCAST6).keys() == set(f.town.names)
    f.nodes[0].ask("set anycast drain")
    f.wait_routes(f.nodes[1:], ANYCAST6)


def test_a_node_that_alone_reaches_no_server_is_withdrawn(fabric):
    f = fabric(2, health='interval = "200ms"; timeout = "2s"; fall = 1; rise = 1;').start()
    node, other = f.nodes
    f.run(node.name, "ip", "route", "add", "unreachable", "10.10.10.103")
    f.wait_routes([other])
    assert node.anycast()["state"] == "no_servers"
    f.run(other.name, "ip", "route", "add", "unreachable", "10.10.10.103")
    f.wait_routes(f.nodes)


def test_all_balancers_treat_a_client_alike(fabric):
    f = fabric(3).start()

    def from_each(**options):
        responses = {}
        wait_until(lambda: len(responses.update({(r := get(**options)).balancer: r}) or responses) == 3,
                   what="a response from each balancer")
        return responses.values()

    def is_served(node, client):
        with contextlib.suppress(ConnectionError):
            return get(node.address, client=client).status == 200
        return False

    hashed = [{response.server for response in from_each(client=client)} for client in range(2, 14)]
    assert all(len(servers) == 1 for servers in hashed) and len(set.union(*hashed)) > 1

    for first in [get(port=HTTP_PORT) for _ in range(4)]:
        cookie = re.search(r"(?i)set-cookie: (lb=[^;]+)", first.head)[1]
        for response in from_each(port=HTTP_PORT, message=request(header=f"Cookie: {cookie}")):
            assert response.server == first.server and "set-cookie" not in response.head.lower()

    f.nodes[0].ask("ban 198.51.100.14")
    for node in f.nodes:
        wait_until(lambda: not is_served(node, 14), what=f"the ban on {node.name}")
        assert is_served(node, 15)

    # Each attempt has a new client, because asking the other nodes too early would use up their own allowance.
    def limit_is_shared(client):
        def status(node):
            return get(node.address, HTTP_PORT, client, request("/limited")).status
        assert [status(f.nodes[0]) for _ in range(9)] == [200] * 8 + [429]
        time.sleep(1)
        return [status(node) for node in f.nodes[1:]] == [429, 429]
    assert any(map(limit_is_shared, range(2, 14)))


def test_an_existing_interface_is_refused(fabric):
    f = fabric(1, anycast='interface = "eth0";')
    node = f.nodes[0].start(wait=False)
    assert node.exit_status() == 71 and "set anycast.interface to an unused name" in node.log()


def test_a_deleted_interface_is_reported(fabric):
    f = fabric(1)
    node = f.nodes[0].start()
    f.run(node.name, "ip", "link", "del", "aegislb0")
    wait_until(lambda: "anycast_withdrawn" in problems(node), what="the problem")
    assert "restart aegislb" in node.anycast()["reason"]


def print_bird(tmp_path, anycast):
    (tmp_path / "conf").write_text(
        'listeners = ( { name = "a"; mode = "http"; bind = ["192.0.2.1:80"]; routes = (); } );\n' + anycast)
    return subprocess.run([AEGISLB, "-f", tmp_path / "conf", "--print-bird"], capture_output=True, text=True)


@needs_bird
@pytest.mark.parametrize("neighbor, more, expected", [
    ("as = 4200000000;", "", "neighbor 10.10.10.1 as 4200000000;"),
    ("as = 65001; bfd = false;", 'router_id = "10.0.0.9";', "router id 10.0.0.9;"),
    ('as = 1; multihop = 2; local_address = "10.10.10.10";', 'bfd_interval = "1s";', "multihop { interval 1000 ms;"),
])
def test_bird_accepts_the_printed_configuration(tmp_path, neighbor, more, expected):
    done = print_bird(tmp_path, f'anycast = {{ addresses = "{ANYCAST}"; local_as = 65001; {more}'
                                f'neighbors = ( {{ address = "10.10.10.1"; {neighbor} }} ); }};')
    assert expected in done.stdout and not done.stderr
    (tmp_path / "bird.conf").write_text(done.stdout)
    subprocess.run(["unshare", "--net", "bird", "-p", "-c", tmp_path / "bird.conf"], check=True)


@pytest.mark.parametrize("addresses, neighbors, expected", [
    ('"192.0.2.1/24"', ROUTER, "a network; expected a single routable address"),
    ('"127.0.0.2"', ROUTER, "a loopback or link-local address"),
    ('"192.0.2.1", "192.0.2.1"', ROUTER, "it is listed twice"),
    ('"10.10.10.1"', ROUTER, "a BGP session uses it"),
    (f'"{ANYCAST6}"', ROUTER, "add an IPv6 router to neighbors"),
    ('"192.0.2.1"', f"{ROUTER}, {ROUTER}", "has the same address as neighbors[0]"),
    ('"192.0.2.1"', '{ address = "10.10.10.1"; }', "as: missing"),
    ('"192.0.2.1"', '{ address = "10.10.10.1"; as = 1; multihop = 2; }', "local_address: missing"),
    ('"192.0.2.1"', '{ address = "10.10.10.1"; as = 1; password_file = "password"; }', "BIRD cannot read this"),
])
def test_invalid_settings_are_explained(tmp_path, addresses, neighbors, expected):
    (tmp_path / "password").write_text('hidden"; import all; #\n')
    done = print_bird(tmp_path, f"anycast = {{ addresses = [{addresses}]; local_as = 1; neighbors = ({neighbors}); }};")
    assert (done.returncode, done.stdout) == (78, "")
    assert "conf:2: anycast" in done.stderr and expected in done.stderr and "hidden" not in done.stderr


def test_print_bird_needs_the_group(tmp_path):
    done = print_bird(tmp_path, "")
    assert done.returncode == 78 and "needs an anycast group" in done.stderr
