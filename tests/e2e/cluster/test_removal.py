"""`leave` removes a node in one step, and a member that is not running gets no clients."""

from harness.actors import Recorder
from harness.labs.cluster.identity_lab import await_responders, form, get, machines, responders, settle, until


def test_a_node_that_has_left_is_gone_until_it_is_added_again(towns):
    first, second, stays, leaves = machines(towns, 2, 2)
    tokens = form(first, second, stays, leaves)
    second.kill()  # it misses the removal
    leaves.ask("leave")
    until(lambda: list(first.servers()) == ["aegis-01"], "the server to go")
    leaves.end()
    until(lambda: "aegis-02" not in first.states(), "the member to go")
    second.start()
    settle(first, second, stays)
    assert list(second.servers()) == ["aegis-01"]
    assert "is forgotten" in stays.ask("forget aegis-02"), "scripts for earlier releases still run it"

    for _ in range(2):
        leaves.start()
        assert list(leaves.problems()) == [("left_cluster", "aegis-02")] and get(leaves.address) == "aegis-02"
        assert list(leaves.states()) == ["aegis-02"] and "aegis-02" not in first.states()
        leaves.end()
    leaves.join(tokens).start()
    await_responders(stays, leaves)
    leaves.end()
    until(lambda: ("member_left", "aegis-02") in first.problems(), "a plain stop to be listed")


def test_the_first_balancer_leaves_without_a_trace_and_rejoins_on_command(towns):
    first, second, node = nodes = machines(towns, 2, 1)
    form(*nodes)
    assert "has not left" in first.ask("rejoin")
    assert "run `rejoin`" in first.ask("leave")
    first.end()
    settle(second, node)
    first.start()
    await_responders(node)
    assert not first.holds() and list(first.states()) == ["lb-01"] and second.voters() == 1
    assert "at its next start" in first.ask("rejoin")
    first.end()
    first.start()
    settle(*nodes)


def respond(connection):
    with connection:
        if connection.recv(1000):
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\nstranger")


def test_dead_member_gets_no_clients_even_if_its_address_responds(towns):
    balancer, dead, other = nodes = machines(towns, 1, 2)
    form(*nodes)
    dead.kill()
    stranger = Recorder(dead.town, dead.name, 80, respond)
    try:
        until(lambda: "its cluster member is not running" in balancer.ask("show health"), "the server to be down")
        assert "open its cluster port" in balancer.ask("show problems")
        assert get(dead.address) == "stranger"
        await_responders(other)
        balancer.end()
        balancer.start()
        assert "stranger" not in responders(balancer.address)
        await_responders(other)
        other.end()
        until(lambda: set(balancer.servers().values()) == {"DOWN"}, "both servers to be down")
        assert responders(balancer.address) == {None}, "not even as a last resort"
    finally:
        stranger.end()
    dead.start()
    await_responders(dead)


def test_the_only_voter_does_not_miss_a_founder_that_moved_and_left(towns):
    first, second, node = nodes = machines(towns, 2, 1)
    form(*nodes)
    first.end()
    first.readdress(20)
    first.start()
    settle(*nodes)
    for leaves in (node, first):
        leaves.ask("leave")
        leaves.end()
    until(lambda: list(second.states()) == ["lb-02"], "the members to go")
    second.end()
    second.start()
    until(second.holds, "the VIP")
    assert second.voters() == 1 and "no peer is reachable" not in second.ask("show cluster")
