"""Members with cluster.public_addresses forward to each other, and no other member or listener becomes public."""

import concurrent.futures
import csv
import os

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs.cluster.forward_lab import PORTS, A, B, C
from harness.labs.cluster.places_lab import places_labs, problems, public
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker

SPREAD, BOTH = "spread = true; sticky = true;", {"lb-01", "lb-02"}
VPN_CLIENT, CLIENT6 = "100.64.0.50", "2001:db8:10::50"


@pytest.fixture
def labs(towns, authority):
    with places_labs(towns, authority) as make:
        yield make


def bind(*addresses):
    return 'listeners = ( { name = "https"; bind = [%s]; } );' % ", ".join(f'"{a}:443"' for a in addresses)


def queued(node):
    rows = csv.DictReader(node.ask("show stat").removeprefix("# ").splitlines())
    return sum(int(row["qcur"]) for row in rows if row["svname"] == "BACKEND")


def run_container(lab, node, host):
    engine = Docker(lab.town.folder / f"{node.name}.sock")
    engine.come("app", PORTS[host], **router("app", f"Host(`{host}`)"))
    node.changes["top"] += f"""discovery = {{ docker = {{
        socket = "{engine.path}"; entrypoint = "https"; entrypoint_tls = true; }}; }};"""


@pytest.mark.parametrize("layout", ["wildcard", "own addresses", "nat", "nat and own addresses", "ipv6 on one"])
def test_pair_works_as_with_a_vip(labs, layout):
    lab = labs({A: SPREAD, B: ""})
    first, second = lab.nodes
    at_second, options = second, {}
    for node in lab.nodes:
        if "nat" in layout:
            node.changes["public"] = public(f"203.0.113.{node.number}")
        if "own" in layout:
            node.changes["top"] = bind(node.address)
    if "ipv6" in layout:
        at_second, options = "2001:db8:10::11", dict(source=CLIENT6)
        second.changes.update(public=public(at_second), top=bind(f"[{at_second}]"))
    run_container(lab, second, C)
    lab.start()
    wait_until(lambda: lab.get(first, C).result == "lb-02", 30, "the container of the other machine")
    assert lab.results(first) == lab.results(at_second, **options) == BOTH
    for node in lab.nodes:
        cookie = lab.cookie(first, node)
        assert lab.results(first, A, cookie) == lab.results(at_second, A, cookie, **options) == {node.name}
    assert "spread   now over lb-01, lb-02" in first.ask(f"explain {A}")
    assert f"at {first.address}: 200" in first.ask(f"diagnose {C}", 30)
    assert not problems(first, "spread_unused")

    assert lab.results(at_second, B, **options) == {"lb-02"}
    lab.stop_application(second, B)
    assert lab.get(at_second, B, body=b"data", **options).result == "lb-01"


def test_request_waits_for_the_restart_on_the_other_machine(labs):
    lab = labs({A: 'restart_wait = "1m";'})
    first, second = lab.nodes
    second.changes["sites"] = lab.sites({B: ""})
    lab.start().stop_application(first, A)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reply = pool.submit(lab.get, second, A, body=b"data")
        wait_until(lambda: reply.done() or queued(first) == 1, 30, "the waiting request")
        lab.start_application(first, A)
        assert reply.result().result == "lb-01"


@pytest.mark.parametrize("is_nat", [False, True], ids=["local", "nat"])
def test_listener_on_a_vpn_stays_private(labs, is_nat):
    lab = labs({A: SPREAD})
    first, second = lab.nodes
    second.changes.update(sites=lab.sites({A: SPREAD, B: ""}), top=bind(second.vpn, "127.0.0.1"))
    if is_nat:
        second.changes["public"] = public("203.0.113.11")
    lab.start()
    assert lab.results(second.vpn, B, source=VPN_CLIENT) == {"lb-02"}
    assert lab.results(first, B) == {404}
    assert lab.results(first, A, lab.cookie(second.vpn, second)) == {"lb-01"}
    assert "do not reach listener https of lb-02" in problems(first, "spread_unused")[0]


def test_default_route_through_a_vpn_does_not_make_its_listener_public(labs):
    if not os.access("/dev/net/tun", os.W_OK):
        pytest.skip("needs /dev/net/tun")
    lab = labs({A: ""})
    first, second = lab.nodes
    lab.ip(second.name, "tuntap add vpn0 mode tun", "address add 100.65.0.11/24 dev vpn0", "link set vpn0 up",
           "route replace default dev vpn0")
    second.changes.update(sites=lab.sites({B: ""}), public=public("203.0.113.11"), top=bind("100.65.0.11"))
    assert lab.start().results(first, B) == {404}
    second.reload(top=bind("100.65.0.11", second.address), public=public(second.address))
    wait_until(lambda: lab.results(first, B) == {"lb-02"}, 30, "the public listener")


def test_client_of_another_address_gets_only_the_routes_of_its_node(labs):
    lab = labs({A: SPREAD})
    first, second = lab.nodes
    second.changes["sites"] = lab.sites({A: SPREAD, B: ""})
    lab.start()
    assert lab.results(first, B) == {"lb-02"}
    assert lab.results(first.vpn, B, source=VPN_CLIENT) == {404}
    assert lab.results(first.vpn, A, source=VPN_CLIENT) == BOTH

    second.reload(public="")
    wait_until(lambda: lab.results(first, B) == {404}, 30, "the end of forwarding")


@pytest.mark.parametrize("program", ["current", "release"])
def test_machine_at_home_gets_only_the_sites_that_name_it(labs, program):
    lab = labs({A: SPREAD + 'restart_wait = "300ms";', B: 'nodes = ["lb-02"];'})
    rented, home = lab.nodes
    home.changes["public"] = ""
    if program == "release":
        home.program = str(release.built_tree() / "aegislb")
    run_container(lab, home, C)
    lab.start()
    wait_until(lambda: lab.get(home, C).result == "lb-02", 30, "the container")
    cookie = lab.settle().cookie(home, home)
    assert lab.results(rented, B) == {"lb-02"}
    assert lab.results(rented, C) == {404}
    assert lab.results(rented) == lab.results(rented, A, cookie) == {"lb-01"}
    assert "cluster.public_addresses" in rented.ask(f"explain {A}")
    lab.stop_application(rented, A)
    assert {lab.get(rented).status, lab.get(rented, headers=cookie).status} <= {502, 503}


def test_spread_that_cannot_work_is_reported(labs):
    lab = labs({A: SPREAD}, nodes=3, profile="default")
    first, second, home = lab.nodes
    for node in lab.nodes:
        node.changes["public"] = ""
    first.start()
    assert not problems(first, "spread_unused")
    first.end()
    lab.start()
    assert "set cluster.public_addresses on each" in problems(first, "spread_unused")[0]
    first.reload(public=public(first.address))
    wait_until(lambda: "public_addresses on lb-02;" in "".join(problems(first, "spread_unused")), 30, "the other cause")
    second.reload(public=public(second.address))
    wait_until(lambda: not any(problems(node, "spread_unused") for node in lab.nodes), 30, "the end of the problem")
    second.kill()
    lab.town.wait_state(second.name, "dead", seconds=30)
    assert not problems(first, "spread_unused") + problems(home, "spread_unused")
