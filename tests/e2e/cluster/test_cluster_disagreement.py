"""A disagreement that lasts is a problem that names the nodes and the subject, and it ends with its cause."""

import threading

import pytest

from harness.clock import DAY, Clock
from harness.lab import inside, ip, wait_until
from harness.labs.network_lab import NetworkLab, await_problem, nft, problems

KIND = "cluster_disagreement"


def is_drained(node):
    return next(line for line in node.ask("show servers state").splitlines() if " aegis-01 " in line).split()[6] == "8"


def await_no_problem(nodes):
    wait_until(lambda: not any(problems(node) for node in nodes), 30, "no problem on any node")


def test_changes_made_with_a_clock_800_days_ahead(towns):
    town = towns.make(3, profile="default", vips="")
    odd, *others = town.nodes.values()
    clock = Clock(town.folder)
    town.start(*(node.name for node in others))
    odd.start(prefix=clock.prefix())
    town.wait_together()
    clock.set(800 * DAY)
    odd.ask("set server aegis/aegis-01 state drain; ban 192.0.2.1 for 1h")
    cause = r"the clock of lb-01 is (799|80[01]) days ahead"
    for subject in ("overrides", "bans"):
        await_problem(odd, KIND, f"^{subject}: lb-01 disagrees with lb-02, lb-03", cause)
        for node in others:
            await_problem(node, KIND, f"^{subject}: {node.name} disagrees with lb-01: ", cause)
    assert not any(map(is_drained, others))
    clock.set(0)
    wait_until(lambda: all(is_drained(n) and "192.0.2.1" in n.ask("show bans") for n in town.running()), 30,
               "the changes to spread")
    await_no_problem(town.running())
    others[0].ask("set server aegis/aegis-01 state ready")
    wait_until(lambda: not any(map(is_drained, town.running())), what="a later change to win")


@pytest.mark.parametrize("lost", ["records", pytest.param("hosts", marks=pytest.mark.long)])
def test_announcements_that_do_not_arrive(towns, authority, lost):
    """Heartbeats are small. A host list travels in packets of 558 bytes, and a full record in larger ones."""
    servers = ", ".join(f'"127.0.0.1:{port}"' for port in range(2000, 2060))
    lab = NetworkLab(towns, authority, nodes=1, profile="default")
    node = lab.nodes[0]
    if lost == "records":
        node.changes["backends"] = f', {{ name = "many"; health = {{ interval = "60s"; }}; servers = [{servers}]; }}'
    else:
        node.changes["routes"] = "".join(f', {{ host = "{i}.test"; backend = "idle"; }}' for i in range(20))
    nft(lab.town.machine("switch"), f"""table bridge narrow {{ chain forward {{ type filter hook forward priority 0;
        ip saddr {node.address} udp length {"> 570" if lost == "records" else "540-570"} drop; }}; }}""")
    node.start()
    lab.balancer.start()
    for member in lab.members:
        await_problem(member, KIND, "^announcements: lb-01 does not receive those of aegis-01", "1280 bytes")
    lab.narrow(1280)
    lab.await_served()
    wait_until(lambda: not any(problems(member, KIND) for member in lab.members), 30, "the problem to end")


def test_a_voter_that_only_one_node_counts_is_reported_and_constant_changes_are_not(towns):
    town = towns.make(3, profile="default")
    first, second, third = town.nodes.values()
    first.changes["peers"] = [f"{node.address}:7946" for node in (second, third)] + ["10.10.10.77:7946"]
    town.start()
    seen, done = set(), threading.Event()

    def keep_changing():
        for i in range(1000):
            third.ask(f"set server aegis/aegis-01 weight {1 + i % 200}")
            seen.update(text.split(":")[0] for text in problems(second, KIND))
            if done.wait(0.2):
                return
    thread = threading.Thread(target=keep_changing)
    thread.start()
    try:
        await_problem(first, KIND, "^voters: lb-01 disagrees with lb-02, lb-03: lb-01 counts 4 and lb-02 counts 3")
        assert "lb-01 has never seen its peer 10.10.10.77:7946" in first.ask("show problems")
        await_problem(second, KIND, "^voters: lb-02 disagrees with lb-01: ")
    finally:
        done.set()
        thread.join()
    assert seen <= {"voters"}
    first.ask("forget 10.10.10.77:7946")
    await_no_problem(town.running())


def test_a_node_that_loses_its_address(towns):
    town = towns.make(2, profile="default", vips="")
    node, _ = town.start()
    with inside(town.machine(node.name)):
        ip(f"address del {node.address}/24 dev eth0")
    await_problem(node, "address_lost", f"^lb-01: no interface has its cluster address {node.address}")
    with inside(town.machine(node.name)):
        ip(f"address add {node.address}/24 dev eth0")
    await_no_problem(town.running())
