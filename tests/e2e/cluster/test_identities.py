"""A cluster and a node keep their identities when machines are moved, cloned, renamed and reinstalled."""

import shutil
import signal

import pytest

from harness import release
from harness.labs.cluster.identity_lab import await_responders, form, machines, responders, settle, until
from harness.town import VIP, genkey

OTHER_VIP = "10.10.10.101"
BAN = "192.0.2.1/32"


def cluster_id(node):
    return node.cluster()["cluster_id"]


def ban_everywhere(*nodes):
    nodes[0].ask(f"ban {BAN}")
    until(lambda: all(node.bans() == {BAN} for node in nodes), "the ban")


def rotate(*nodes):
    """Replace the key as the manual describes, but with whole files, which lack the comment with the id."""
    old, new = nodes[0].keys.read_text().splitlines()[0] + "\n", genkey()
    for text in (old + new.replace("active", "standby"), old.replace("active", "standby") + new, new):
        for node in nodes:
            node.write_keys(text)
        keys = sorted((line.split()[0], line.split()[2]) for line in text.splitlines())
        expected = "keys: " + ", ".join(" ".join(key) for key in sorted(keys, key=lambda key: key[1])) + "\n"
        until(lambda: all(expected in node.ask("show cluster") for node in nodes), expected)


# --- the cluster ---

@pytest.mark.parametrize("has_id", [True, False], ids=["keys with an id", "keys without an id"])
def test_the_state_of_another_cluster_is_set_aside(towns, has_id):
    first, second, other, node = machines(towns, 3, 1)
    form(first, second, node, has_id=has_id)
    ban_everywhere(first, node)
    node.ask("leave")
    node.end()
    shutil.rmtree(node.etc)
    new_tokens = other.init(OTHER_VIP, has_id=has_id)
    other.start()
    until(lambda: other.holds(OTHER_VIP), "the other cluster's VIP")
    node.join(new_tokens).start()

    await_responders(node, address=OTHER_VIP)
    ban = "198.51.100.1/32"
    node.ask(f"ban {ban}")
    until(lambda: ban in other.bans(), "the node's state to arrive")
    assert other.bans() == node.bans() == {ban} and other.voters() == 1
    settle(other, node)
    assert cluster_id(node) == cluster_id(other) != cluster_id(first)
    aside, = node.state.glob("state.json.cluster-*")
    assert BAN in aside.read_text() and node.lines("belongs to another cluster: .* set aside")


def test_a_new_cluster_on_the_same_machine_starts_without_the_old_state(towns):
    node, = machines(towns, 1, 0)
    node.init()
    ban_everywhere(node.start())
    node.end()
    shutil.rmtree(node.etc)
    node.init()
    assert not node.start().bans()
    assert f"# cluster {cluster_id(node)}\n" in node.keys.read_text()


def test_a_key_rotation_keeps_the_id_and_the_state(towns):
    first, absent, late = machines(towns, 1, 2)
    tokens = form(first, absent, has_id=False)
    before = cluster_id(first)
    absent.ask(f"ban {BAN}")
    absent.end()
    rotate(first)
    first.end()

    absent.write_keys(first.keys.read_text())
    assert absent.start().bans() == {BAN}, "a node that missed the rotation has its own copy"
    first.start()
    assert late.ctl("join", "--no-check", tokens["backend"]).returncode == 0
    late.write_keys(first.keys.read_text())
    late.start()
    settle(first, absent, late)
    until(lambda: {cluster_id(node) for node in (first, absent, late)} == {before}, "one id")
    assert not [path for node in (first, absent) for path in node.state.glob("*.cluster-*")]


def test_join_tries_the_token(towns):
    first, second, third = machines(towns, 1, 2)
    tokens = first.init()
    result = second.ctl("join", tokens["backend"])
    assert result.returncode == 0 and "no node is reachable at 10.10.10.10" in result.stdout
    shutil.rmtree(second.etc)
    first.start()
    assert "The node at 10.10.10.10 accepts the token" in second.ctl("join", tokens["backend"]).stdout

    rotate(first)
    result = third.ctl("join", tokens["backend"])
    assert result.returncode == 1 and "does not accept the token" in result.stderr and not third.etc.exists()
    assert "aegisctl cluster token" in result.stderr and list(first.states()) == ["lb-01"]


def test_tokens_work_between_this_version_and_the_release(towns):
    tree = release.built_tree()
    first, second = machines(towns, 1, 1)
    tokens = first.init()
    release.start(first, tree / "aegislb")
    assert "accepts the token" in second.ctl("join", tokens["backend"]).stdout
    shutil.rmtree(second.etc)
    second.join(tokens, program=tree / "aegisctl").start()
    await_responders(second)


# --- a new address ---

def test_the_first_machine_keeps_its_one_vote_at_a_new_address(towns):
    first, second, third, node = nodes = machines(towns, 3, 1)
    form(*nodes)
    first.end()
    first.readdress(20)
    first.start()
    settle(*nodes)
    for restarted in (first, second):  # neither may fall back on `peers`
        restarted.end()
        restarted.start()
        settle(*nodes)
    third.kill()
    second.ask(f"move vip {VIP} to lb-01")
    until(lambda: first.cluster()["quorum"]["alive"] == 2 and first.cluster()["quorum"]["met"], "2 of 3 voters")
    await_responders(node)


def test_a_server_follows_its_node_and_keeps_its_drain(towns):
    balancer, moved, other = nodes = machines(towns, 1, 2)
    form(*nodes)
    balancer.ask("set server nodes/aegis-01 state drain")
    for number, empties_disk in ((120, False), (121, True)):
        moved.kill()
        moved.readdress(number)
        if empties_disk:
            shutil.rmtree(moved.state)
        moved.start()
        until(lambda: balancer.members()["aegis-01"] == (moved.address, "alive"), "the new address")
        await_responders(other)
    balancer.ask("set server nodes/aegis-01 state ready")
    await_responders(moved, other)
    settle(*nodes)
    assert not moved.lines("stays out")


def test_a_renamed_node_replaces_its_old_name(towns):
    _, balancer, node = nodes = machines(towns, 2, 1)
    form(*nodes)
    for renamed in (balancer, node):
        renamed.end()
        renamed.node_name = f"new-{renamed.name}"
        renamed.start()
    settle(*nodes)
    assert list(balancer.servers()) == ["new-aegis-01"]


# --- clones ---

def await_refusal(clone, *others):
    key = ("duplicate_node", clone.node_name)
    until(lambda: "this one stays out" in clone.problems().get(key, ""), "the clone's problem")
    for node in others:
        until(lambda: clone.address in node.problems().get(key, ""), f"the problem on {node.name}")


@pytest.mark.parametrize("state", [True, pytest.param(False, marks=pytest.mark.long)])
def test_original_stays_a_member_and_the_clone_is_reported(towns, state):
    balancer, original, clone = machines(towns, 1, 2)
    form(balancer, original, profile="slow")
    clone.clone(original, state).start()
    await_refusal(clone, balancer, original)
    assert responders() == {original.name}
    assert not balancer.lines(f"has address {clone.address}") and not original.lines("newer epoch")

    original.end()
    original.start()
    await_responders(original)
    assert balancer.members()["aegis-01"][0] == original.address

    clone.end()
    clone.node_name = clone.name
    clone.start()
    await_responders(original, clone)
    settle(balancer, original, clone)


@pytest.mark.parametrize("state", [True, False])
def test_a_clone_of_the_only_balancer_takes_no_vip(towns, state):
    original, clone, node = machines(towns, 2, 1)
    form(original, node, profile="slow")
    clone.clone(original, state).start()
    await_refusal(clone, original)
    assert not clone.holds() and not clone.lines("vip: .* taken") and responders() == {node.name}
    clone.end()
    settle(original, node)


def test_a_replaced_machine_that_returns_stays_out(towns):
    balancer, old, new = machines(towns, 1, 2)
    form(balancer, old, profile="slow")
    old.send(signal.SIGSTOP)
    new.clone(old, state=False).start()
    await_responders(new)
    old.send(signal.SIGCONT)
    await_refusal(old, balancer)
    assert responders() == {new.name}


@pytest.mark.long
def test_a_clone_of_the_release_is_refused_too(towns):
    released = release.built_tree() / "aegislb"
    balancer, original, clone = machines(towns, 1, 2)
    form(balancer, original, profile="slow")
    release.start(clone.clone(original), released)
    until(lambda: clone.address in balancer.problems().get(("duplicate_node", "aegis-01"), ""), "the problem")
    assert responders() == {original.name} and not balancer.lines(f"has address {clone.address}")
