"""What an apply leaves behind on a node: runtime overrides, metrics and files. Also the socket commands' bad input."""

import base64
import contextlib
import hashlib
import http.client
import random
import re

import pytest

from harness.lab import inside, wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, VIP, Cluster, site, web

pytestmark = pytest.mark.real_root
STATUS = 'status = { http = { bind = ["127.0.0.1:8081"]; }; };\n'


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("state"), balancers=2) as cluster:
        cluster.start(2)
        yield cluster


def metric(node, name):
    with inside(node.machine), contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8081, 60)) as connection:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    return int(re.search(rf'^aegislb_shared_{name}{{name="web"}} (\d+)$', text, re.M)[1])


def is_drained(node):
    return re.search(r"^spare.example.org,127.*,DRAIN", node.ask("show stat"), re.M)


def test_a_rollback_keeps_a_drain_and_a_commit_discards_it(pair):
    pair.must_apply(STATUS + web(site("spare")))
    number = pair.settle()
    assert pair.nodes[0].ask("set server spare.example.org/127.0.0.1:8080 state drain").strip() == ""
    wait_until(lambda: all(map(is_drained, pair.nodes)), 60, "the drain on both nodes")
    rollbacks = sum(metric(node, "rollbacks_total") for node in pair.nodes)
    status, output = pair.nodes[0].apply(web(site("www", port=CLOSED_PORT)))
    assert status == 1 and "Rolled back" in output, output
    assert pair.settle() == number and all(map(is_drained, pair.nodes))
    assert [(metric(node, "revision"), metric(node, "behind")) for node in pair.nodes] == [(number, 0)] * 2
    assert sum(metric(node, "rollbacks_total") for node in pair.nodes) == rollbacks + 1
    assert re.search(r"the last apply was rolled back: lb-0.: www.example.org stopped working",
                     pair.nodes[1].ask("show shared"))
    pair.must_apply(web(), "--force")
    pair.must_apply(web(site("spare")), "--force")
    assert not any(map(is_drained, pair.nodes))


def test_a_revision_that_cannot_be_stored_is_reported_and_stored_later(pair):
    node = pair.nodes[1]
    obstacle, stored = node.path("/var/lib/aegislb/shared.revision.new"), node.path("/var/lib/aegislb/shared.revision")
    before = stored.read_bytes()
    obstacle.mkdir()
    assert "lb-02: cannot write to the state directory" in pair.must_apply(web(mark="unsaved"), "--force")
    assert "Is a directory" in node.problems()["shared_unsaved"] and stored.read_bytes() == before
    obstacle.rmdir()
    wait_until(lambda: "shared_unsaved" not in node.problems(), 60, "the next write")
    assert stored.read_bytes() != before


def test_socket_commands_refuse_bad_input(pair):
    node, number = pair.nodes[1], pair.settle()
    stored = b"".join(base64.b64decode(line) for line in node.ask("shared get web").split())
    junk, old = (hashlib.blake2b(data, digest_size=16).hexdigest() for data in (b"junk", stored))
    for command, reply in [
        ("shared head other", 'No live node has shared = "other"'),
        ("show shared other", 'No node has shared = "other"'),
        ("shared get web 999", "web has no revision 999"),
        ("shared put xyz 0 anVuaw==", "32 hexadecimal digits"),
        (f"shared start {junk}", "No such apply"),
        (f"shared put {junk} 0 !", "in base64"),
        (f"shared put {junk} 4 anVuaw==", "does not continue"),
        (f"shared put {junk} 0 anU=; shared start {junk}", "incomplete"),
        (f"shared put {junk} 2 bms=; shared start {junk}; shared wait {junk}", '"result":"refused"'),
        (f"shared put {old} 0 {base64.b64encode(stored).decode()}; shared start {old}; shared wait {old}",
         '"result":"conflict"'),
        ("user; shared get web", "Permission denied"),
    ]:
        assert reply in node.ask(command), command
    assert pair.settle() == number


@pytest.mark.long
@pytest.mark.parametrize("damaged", ["shared.revision", "shared.history"])
def test_a_node_repairs_a_damaged_file_from_its_peer(pair, damaged):
    pair.must_apply(web(mark=damaged), "--force")
    node = pair.nodes[1]
    history = node.view()["revisions"]
    node.stop()
    path = node.path(f"/var/lib/aegislb/{damaged}")
    before = path.read_bytes()
    path.write_bytes(before[:100])
    node.start()
    pair.await_members()
    assert pair.mark() == damaged
    wait_until(lambda: node.view()["revisions"] == history and path.read_bytes() == before, 60, "the repaired file")


@pytest.mark.long
@pytest.mark.parametrize("upgraded", [0, 1])
def test_a_hot_upgrade_during_the_trials_ends_with_one_revision(pair, upgraded):
    pair.must_apply(web(mark=f"before-{upgraded}"), "--force")
    with pair.tunnels(*(node.address for node in pair.nodes)):
        apply = pair.nodes[0].begin_apply(web(mark="interrupted"))
        apply.await_line("Activating")
        apply.await_line("Activating")
        pair.nodes[upgraded].output("aegisctl upgrade")
        status, _ = apply.result()
        assert pair.mark() in ["interrupted"] + [f"before-{upgraded}"] * (status != 0)
    pair.must_apply(web(mark="afterwards"))
    assert pair.mark() == "afterwards"


@pytest.mark.long
def test_a_revision_near_the_size_limit_reaches_the_peer(pair):
    page = base64.b64encode(random.Random(1).randbytes(700_000)).decode()
    pair.must_apply(web(site("large", 'error_pages = ( { statuses = ["502"]; file = "page.html"; } );')),
                    files={"page.html": page})
    assert pair.settle() and pair.nodes[1].view()["revisions"][0]["size"] > 700_000


@pytest.mark.long
def test_a_node_that_missed_a_revision_gets_no_vip_by_command_and_warns_when_alone(pair):
    first, second = pair.nodes
    second.stop()
    pair.must_apply(web(listeners='{ mode = "tcp"; bind = ["*:8443"]; servers = ["127.0.0.1:8080"]; }'), "--force")
    with second.listen(8443, "0.0.0.0"):
        second.start()
        wait_until(lambda: "8443" in first.problems().get("shared_behind", ""), 60, "lb-02 to report the port")
        assert "it is behind" in first.ask(f"move vip {VIP} to lb-02")
        assert "not seen" not in pair.must_apply(web(), "--dry-run")
    for node in pair.nodes:
        node.stop()
    first.start()
    assert "lb-02: not seen since this node started" in pair.must_apply(web(mark="alone"), "--dry-run")
    second.start()
    pair.await_members()
    pair.settle()
