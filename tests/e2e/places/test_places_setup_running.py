"""A running pair without a VIP: its status, its firewall rules, NAT, and the loss of a machine."""

import re
import socket

import pytest

from harness.lab import inside, wait_until
from harness.labs.cluster.internet_lab import (CLUSTER_CONF, CONF, FIRST, HOME_ROUTER, INIT, NEIGHBOR, SECOND, VPN,
                                               Internet, configuration, only_token)
from harness.labs.dashboard_lab import chromium
from harness.labs.network_lab import nft
from harness.peers.api_mocks import Api, webhook

pytestmark = pytest.mark.real_root

FIREWALL = f"aegislb -f {CONF} --print-firewall"


@pytest.fixture
def internet(tmp_path):
    with Internet(tmp_path) as lab:
        for node in lab.nodes:
            lab.enter_context(node.listen())
        yield lab


def admitted(node):
    """Returns the sources that the node's rules let reach its cluster port, once it has recorded the other."""
    wait_until(lambda: len(re.findall("(?m)^node ", node.path("/var/lib/aegislb/members").read_text())) == 2, 30)
    return re.findall(r'saddr \{ (.*?) \}.*comment "cluster"', node.output(FIREWALL))


def connects(machine, address):
    with inside(machine), socket.socket() as s:
        s.settimeout(1)
        return s.connect_ex((address, 7946)) == 0


def test_the_status_and_the_firewall_of_two_rented_machines(internet):
    first, second = internet.nodes
    internet.rent(first, FIRST)
    internet.rent(second, SECOND)
    token = only_token(first.output(f"cat >{CONF}; {INIT}", configuration()))
    refused = first.run(FIREWALL)
    assert refused.returncode == 78 and "has not run yet" in refused.stdout and "table" not in refused.stdout
    first.start()
    second.output(f"aegisctl cluster join {token}")
    second.start()
    internet.settle()
    assert [(m["role"], m["public_addresses"]) for m in first.show("cluster")["members"]] == [
        ("balancer", [FIRST, "2001:db8:10::10"]), ("balancer", [SECOND, "2001:db8:10::11"])]
    status = second.output("aegisctl")
    assert "no quorum is needed" in status and "PUBLIC ADDRESSES" in status
    assert re.search(f"lb-01 .* balancer +alive .* {FIRST} 2001:db8:10::10\n", status)
    assert f"public address {FIRST}: lb-01\n" in second.ask("show cluster")

    assert (admitted(first), admitted(second)) == ([SECOND], [FIRST])
    neighbor = internet.machines.network.machines["client"]
    assert connects(neighbor, FIRST)
    nft(first.machine, first.output(f"{FIREWALL} 2>/dev/null"))
    assert not connects(neighbor, FIRST)
    wait_until(lambda: connects(second.machine, FIRST), 10, "a connection from the other machine")

    second.stop()
    wait_until(lambda: first.run("aegisctl forget lb-02").returncode == 0, 20, "the forget")
    rules = wait_until(lambda: SECOND not in (printed := first.output(FIREWALL)) and printed, 20, "new rules")
    assert "the cluster port is closed" in rules and "dport 7946" not in rules


@pytest.mark.long
def test_the_dashboard_shows_public_addresses_instead_of_vips(internet, tmp_path):
    """The browser opens only the first machine's private address, so that one is behind NAT."""
    first, second = internet.nodes
    internet.rent(second, SECOND)
    internet.pair(configuration(more='status = { http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; }; };'),
                  init=f"--public-address {internet.rent_behind_nat(first)}")
    internet.settle()
    with chromium(tmp_path) as browser:
        browser.open(f"http://{first.address}:8081/")
        browser.wait('[aria-label="Cluster"] td.wide', "2001:db8:10::11")
        (card,) = browser.texts('[aria-label="Cluster"]')
        assert card.count("balancer") == 2 and "public addresses" in card.lower()
        assert not re.search("VIP|quorum", card) and browser.errors() == []


def test_machines_behind_a_providers_nat_need_no_edit(internet):
    first, second = (internet.rent_behind_nat(node) for node in internet.nodes)
    for node in internet.nodes:
        node.output("ip route add 10.10.10.10/31 via 10.10.10.1")
    internet.pair(init=f"--public-address {first}", join=f"--public-address {second}")
    internet.settle()
    assert [(m["address"], m["public_addresses"]) for m in internet.nodes[0].show("cluster")["members"]] == [
        (f"{first}:7946", [first]), (f"{second}:7946", [second])]
    assert [admitted(node) for node in internet.nodes] == [[second], [first]]
    for node, peers in zip(internet.nodes, (first, f"{first} {second}")):
        assert "member_nat" not in node.problems()
        printed = node.output("aegisctl cluster token --admin")
        assert f"It will contact {peers}.\n" in printed and "was edited" not in printed


def test_a_rented_machine_joins_one_at_home_over_a_vpn(internet):
    home, rented = internet.nodes
    internet.rent(rented, SECOND)
    internet.add_vpn()
    internet.pair(init=f"--address {VPN[home.name]}")
    internet.settle()
    assert [(m["role"], "public_addresses" in m) for m in home.show("cluster")["members"]] == [
        ("backend", False), ("balancer", True)]
    wait_until(lambda: "\npublic lb-02 " in home.path("/var/lib/aegislb/members").read_text(), 30, "the record")
    assert (admitted(home), admitted(rented)) == ([VPN[rented.name]], [VPN[home.name]])


def test_a_machine_behind_a_home_router_names_nat_as_the_only_cause_until_it_uses_a_vpn(internet):
    rented, home = internet.nodes
    internet.rent(rented, FIRST)
    home.output(f"cat >{CONF}", configuration())
    home.start()
    wait_until(lambda: "PRIVATE KEY" in home.run("cat /var/lib/aegislb/acme.jsonl").stdout, 30, "stored keys")
    home.stop()
    home.output(f"rm {CONF}")
    assert "This machine is behind NAT" in internet.pair()[1]
    for node in internet.nodes:
        wait_until(lambda: HOME_ROUTER in node.problems().get("member_nat", ""), 30, f"member_nat on {node}")

    def check():
        problems = home.problems()
        assert "behind NAT" in problems["shared_empty"] and "member_down" not in problems
        assert not re.search("apply|purge certs|firewall", str([problems, rented.problems()]))
        return home.log().count(" is dead") >= 3
    wait_until(check, 60, "three failure timeouts")

    internet.add_vpn()
    rented.stop()
    home.stop()
    rented.output(f"sed -i '/peers/s/{FIRST}/{VPN[rented.name]}/' {CLUSTER_CONF}")
    rented.start()
    token = only_token(rented.output("aegisctl cluster token --admin"))
    assert "NAT" not in home.output(f"rm {CLUSTER_CONF}; aegisctl cluster join {token}")
    home.start()
    assert internet.settle() == 1


@pytest.mark.parametrize("is_restarted", [False, True], ids=["running", "restarted"])
def test_the_survivor_reports_a_dead_machine_until_it_is_forgotten(internet, is_restarted):
    first, second = internet.nodes
    internet.rent(first, FIRST)
    internet.rent(second, SECOND)
    api = Api(webhook, NEIGHBOR)
    internet.callback(api.end)
    text = configuration(more=f'alerts = {{ targets = ( {{ type = "webhook"; url = "{api.url}/"; }} ); }};')
    internet.pair(text)
    internet.settle()
    admitted(first)
    second.stop("KILL")
    if is_restarted:
        first.stop()
        first.start()
    wait_until(lambda: ("firing", "member_lost", "lb-02") in [
        (r.body["status"], r.body["kind"], r.body["subject"]) for r in api.accepted], 60, "the alert")
    assert "member_down" in first.problems() and "no_quorum" not in first.problems()
    status, output = first.apply(text.replace('user = "aegislb";', "# changed"), "--yes")
    assert status == 0 and "lb-02" in output
    assert first.ask("forget lb-02").startswith("lb-02 is forgotten.")
    assert "member_down" not in first.problems()
    wait_until(lambda: "cluster" not in first.problems(), 30, "no warning")
    second.start()
    internet.await_members()
    assert internet.settle() == 2
