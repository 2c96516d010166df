"""Nodes that are new, stopped, cut off or crashing all end with one revision."""

import re

import pytest

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, FRONT, USERS, VIP, Cluster, site, web

pytestmark = pytest.mark.real_root
PROTECTED = site("wiki", 'auth = { users = "users"; realm = "Staff"; };')
SECOND_LISTENER = '{ name = "more"; mode = "http"; bind = ["*:8443"]; servers = ["127.0.0.1:8080"]; }'


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, balancers=3, backends=2) as made:
        yield made


def await_mark(cluster, mark):
    for node in cluster.running("web"):
        wait_until(lambda: node.mark() == mark, 60, f"{node} to serve the revision {mark}")
    assert cluster.mark() == mark


def await_common_mark(cluster):
    """A node whose trial ends during its load finishes that load, and serves the revision until it has returned."""
    def find_mark():
        cluster.settle()
        marks = {node.mark() for node in cluster.running("web")}
        return len(marks) == 1 and marks.pop()
    return wait_until(find_mark, 60, "all nodes to serve one revision")


def test_stopped_and_new_nodes_get_the_revision_and_keep_it_without_peers(cluster):
    first, second = cluster.start(2)
    second.stop()
    output = cluster.must_apply(web(PROTECTED, mark="new"), files={"users": USERS})
    assert "lb-02" in output
    second.start()
    third = cluster.add("lb-03")
    await_mark(cluster, "new")

    for node in (first, second, third):
        node.stop("KILL")
    third.start()
    assert (third.mark(), third.get("wiki")[0], third.get("wiki", user="alice")) == ("new", 401, (200, "lb-03"))


@pytest.mark.long
def test_a_hot_upgrade_keeps_the_revision_and_the_connections(cluster):
    nodes = cluster.start(2)
    cluster.must_apply(web(PROTECTED, mark="before"), files={"users": USERS})
    with cluster.traffic(VIP, *(node.address for node in nodes)):
        for node in nodes:
            node.output("aegisctl upgrade")
            assert (node.mark(), node.get("wiki")[0]) == ("before", 401)
        cluster.must_apply(web(mark="after"))
        nodes[0].output("aegisctl rollback web")
    assert cluster.mark() == "before"


@pytest.mark.long
def test_a_balancer_that_is_behind_leaves_the_vip_to_a_current_one(cluster):
    first, second, third = cluster.start(3)
    for node in cluster.nodes:
        conf = node.path("/etc/aegislb/cluster.conf")
        conf.write_text(conf.read_text().replace(f'["{VIP}/24"]', f'( {{ address = "{VIP}/24"; prefer = "lb-02"; }} )'))
        node.output("aegisctl reload")
    second.stop()
    cluster.must_apply(web(mark="new", listeners=SECOND_LISTENER))
    with second.listen(8443, "0.0.0.0"):
        second.start()
        wait_until(lambda: "8443" in second.problems().get("shared_behind", ""), 60, "lb-02 to report the port")
        assert second.mark() == "base"
        cluster.await_members()
        cluster.move_vip(first)
        first.stop("KILL")
        wait_until(lambda: third.holds_vip() or second.holds_vip(), 60, "the failover")
        assert cluster.owner() is third and cluster.get("mark") == (200, "new")
        first.start()
    await_mark(cluster, "new")
    wait_until(second.holds_vip, 60, "the preferred node to take the VIP")


@pytest.mark.long
def test_a_balancer_that_is_behind_takes_the_vip_if_no_other_can(cluster):
    first, second = cluster.start(2)
    second.stop()
    cluster.must_apply(web(mark="new", listeners=SECOND_LISTENER))
    with second.listen(8443, "0.0.0.0"):
        second.start()
        wait_until(lambda: "shared_behind" in second.problems(), 60, "lb-02 to know that it is behind")
        first.stop("KILL")
        assert cluster.owner() is second and cluster.get("www") == (200, "lb-02")


@pytest.mark.long
@pytest.mark.parametrize("attempt", range(3))
def test_of_two_concurrent_applies_no_edit_is_lost_in_silence(cluster, attempt):
    first, second = nodes = cluster.start(2)
    cluster.copy_admin_key(second)
    with cluster.traffic():
        applies = {node.name: node.begin_apply(web(mark=node.name)) for node in nodes}
        succeeded = [name for name, running in applies.items() if running.result()[0] == 0]
    assert cluster.mark() in succeeded
    assert len(succeeded) == 1 or cluster.settle() == 3 or "shared_edit_lost" in first.problems()


@pytest.mark.long
def test_a_partition_ends_with_one_revision_and_reports_the_lost_edit(cluster):
    first, second, third = nodes = cluster.start(3)
    cluster.copy_admin_key(third)
    cluster.weather.split(["lb-01", "lb-02"], ["lb-03"])
    cluster.await_members([first, second])
    cluster.await_members([third])
    assert [node.apply(web(mark=node.name))[0] for node in (first, third)] == [0, 0]
    cluster.weather.heal()
    lost, = {"lb-01", "lb-03"} - {cluster.mark()}
    for node in nodes:
        wait_until(lambda: f"root@{lost}" in node.problems().get("shared_edit_lost", ""), 60, f"the report on {node}")

    revision = next(revision for revision in first.view()["revisions"] if revision["state"] == "lost")
    first.output(f"aegisctl rollback web {revision['id'][:8]}")
    assert cluster.mark() == lost
    wait_until(lambda: not any("shared_edit_lost" in node.problems() for node in nodes), 60, "the end of the report")


def crash(cluster, victim, running):
    if victim == "aegisctl":
        running.kill()
    elif victim == "cable":
        cluster.weather.split(["lb-01"], ["lb-02", "lb-03"])
    elif victim == "upgrade":
        cluster.nodes[1].run("aegisctl upgrade")
    else:
        for node in cluster.running():
            if victim in (node.name, "all"):
                node.stop("KILL")


@pytest.mark.parametrize("is_broken", [False, True], ids=["good", "broken"])
@pytest.mark.parametrize("moment", ["Checked on", "Activating on lb-02", "Activating on lb-01"])
@pytest.mark.parametrize("victim", ["aegisctl", "lb-01", "lb-02", "all", "cable", "upgrade"])
@pytest.mark.long
def test_a_crash_midway_ends_with_one_working_revision(cluster, victim, moment, is_broken):
    """aegisctl talks to lb-01, which owns the VIP. The broken revision fails only there."""
    nodes = cluster.start(3)
    cluster.move_vip(nodes[0])
    for node in nodes[int(is_broken):]:
        cluster.enter_context(node.listen(CLOSED_PORT))
    running = nodes[0].begin_apply(web(site("www", port=CLOSED_PORT), mark="new"))
    running.await_line(moment)
    crash(cluster, victim, running)
    status, output = running.result()
    cluster.weather.heal()
    for node in nodes:
        if not node.is_up:
            node.start()

    has_failed = is_broken or re.search("Nothing changed|Rolled back", output)
    assert await_common_mark(cluster) in (["base"] if has_failed else ["new"] if status == 0 else ["base", "new"])
    assert [node.get("www") for node in nodes] == [(200, node.name) for node in nodes]
    cluster.await_members()
    cluster.must_apply(web(mark="next"))
    assert cluster.mark() == "next"


def test_nodes_end_a_trial_whose_aegisctl_is_killed(cluster):
    first, _ = cluster.start(2)
    with cluster.traffic():
        running = first.begin_apply(web(mark="new"))
        running.await_line("Activating on")
        running.kill()
        running.result()
        wait_until(lambda: first.view()["last_failure"] or first.view()["revisions"][0]["number"] == 2, 60,
                   "the outcome")
        assert await_common_mark(cluster) == ["base", "new"][cluster.settle() - 1]


def start_two_tiers(cluster):
    balancer = cluster.add("lb-01", "balancer", "front")
    nodes = [cluster.add(name, "backend") for name in ("app-01", "app-02")]
    cluster.await_members()
    cluster.must_apply(web(https='accept_proxy = ["cluster"];'))
    cluster.must_apply(FRONT, name="front")
    cluster.owner()
    wait_until(lambda: [s["state"].lower() for s in balancer.show("health")] == ["up"] * 2, 60, "both backend nodes")
    return balancer, nodes


def on_both_nodes(cluster, name, **options):
    wait_until(lambda: {cluster.get(name, **options) for _ in range(4)} == {(200, "app-01"), (200, "app-02")}, 60,
               f"both nodes to serve {name}")


def test_balancers_and_backend_nodes_use_different_names(cluster):
    balancer, nodes = start_two_tiers(cluster)
    text = web(PROTECTED, https='accept_proxy = ["cluster"];')
    with cluster.traffic():
        cluster.must_apply(text, files={"users": USERS})
        on_both_nodes(cluster, "wiki", user="alice")
        assert {cluster.get("wiki")[0] for _ in range(4)} == {401}
    status, output = balancer.apply(text.replace(site("www"), site("www", port=CLOSED_PORT)), files={"users": USERS})
    assert status == 1 and "www.example.org stopped working" in output, output
    on_both_nodes(cluster, "www")
    assert (cluster.settle("web"), cluster.settle("front")) == (2, 1)


TWO_TIER_MISTAKES = {
    "the balancers name a wrong listener": ("front", FRONT.replace('members = "https"', 'members = "web"')),
    "the balancers send no PROXY header": ("front", FRONT.replace('proxy_protocol = "v2";', "")),
    "the backend nodes expect no PROXY header": ("web", web()),
}


@pytest.mark.long
@pytest.mark.parametrize("mistake", TWO_TIER_MISTAKES)
def test_a_mistake_between_the_tiers_rolls_back(cluster, mistake):
    balancer, _ = start_two_tiers(cluster)
    name, text = TWO_TIER_MISTAKES[mistake]
    status, output = balancer.apply(text, name=name)
    assert status == 1 and "stopped working" in output, output
    on_both_nodes(cluster, "www")
