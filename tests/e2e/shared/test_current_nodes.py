"""A node that is not current leaves the virtual IP (VIP) to one that is, and every node names it."""

import shutil
import time

import pytest

from harness import release
from harness.faults.rig import write_certificate
from harness.lab import wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, TLS, USERS, VIP, Cluster, site, web

pytestmark = pytest.mark.real_root
PROTECTED = site("www", 'auth = { users = "users"; realm = "Staff"; };')
SECOND_LISTENER = '{ name = "more"; mode = "http"; bind = ["*:8443"]; servers = ["127.0.0.1:8080"]; }'
STATUS = 'status = { http = { bind = ["127.0.0.1:8081"]; }; };\n'


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, balancers=2, backends=1) as made:
        yield made


def shared_problems(node):
    """A refused apply leaves its file edited, which is a problem of another kind."""
    return [problem for problem in node.show("problems")["problems"]
            if problem["kind"].startswith("shared_") and problem["kind"] != "shared_unapplied"]


def await_listed(cluster, kind, subject, *words):
    for node in cluster.running():
        wait_until(lambda: any((p["kind"], p["subject"]) == (kind, subject.name) and all(w in p["text"] for w in words)
                               for p in shared_problems(node)), 30, f"{node} to list {subject} as {kind} with {words}")


def await_no_problem(cluster):
    for node in cluster.running():
        wait_until(lambda: not shared_problems(node), 30, f"the end of the problems on {node}")


def await_owner(cluster, node):
    wait_until(lambda: cluster.owner() is node, 30, f"the VIP on {node}")


def restart(node):
    node.stop()
    node.start()


def test_a_node_that_does_not_trust_the_newest_revision_yields_and_is_listed_with_the_fix(cluster):
    first, second = cluster.start(2)
    first.stop()
    second.output("aegisctl cluster admin-key new && aegisctl reload")
    assert second.apply(web(PROTECTED), files={"users": USERS})[0] == 0
    first.start()
    cluster.await_members()
    second.stop()
    await_owner(cluster, first)  # No current node is left.
    second.start()
    await_owner(cluster, second)
    assert cluster.get("www")[0] == 401
    await_listed(cluster, "shared_behind", first, "revision 2", "admin-key add")
    assert "it is behind" in second.ask(f"move vip {VIP} to {first}")
    assert [row["state"] for row in first.view()["nodes"]] == ["behind", "current"]

    for key in {word for word in second.output("aegisctl cluster admin-key list").split() if "admin1-" in word}:
        first.run(f"aegisctl cluster admin-key add {key}")
    first.output("aegisctl reload")
    assert cluster.settle() == 2
    await_no_problem(cluster)
    assert cluster.owner() is second


def test_a_preferred_node_that_returns_behind_never_takes_the_vip(cluster):
    first, second = cluster.start(2)
    for node in (first, second):
        conf = node.path("/etc/aegislb/cluster.conf")
        conf.write_text(conf.read_text().replace(
            f'["{VIP}/24"]', f'( {{ address = "{VIP}/24"; prefer = "lb-02"; preempt_delay = "0s"; }} )'))
        node.output("aegisctl reload")
    await_owner(cluster, second)
    second.stop()
    second.output("rm /etc/aegislb/certs/site.pem /var/lib/aegislb/shared.*")
    await_owner(cluster, first)
    with cluster.traffic():
        second.start()
        await_listed(cluster, "shared_behind", second, "no certificate")
    second.install_certificate()
    await_owner(cluster, second)


def test_a_node_starts_without_the_ports_that_are_in_use_and_opens_them_later(cluster):
    first, second = cluster.start(2)
    cluster.must_apply(STATUS + web(listeners=SECOND_LISTENER), "--force")
    second.stop()
    with second.listen(8443, "0.0.0.0"), second.listen(8081):
        second.start()
        await_listed(cluster, "shared_incomplete", second, "8443", "in use")
        cluster.must_apply(STATUS + web(mark="new", listeners=SECOND_LISTENER), "--force")
        assert cluster.mark() == "new"
        assert "it is behind" in first.ask(f"move vip {VIP} to {second}")
        with second.listen(8444, "0.0.0.0"):
            status, output = first.apply(web(listeners=SECOND_LISTENER.replace("8443", "8444")))
            assert status == 1 and "8444" in output, output
        first.stop()
        await_owner(cluster, second)
        assert cluster.get("www") == (200, "lb-02")
        first.start()
        await_owner(cluster, first)
    await_no_problem(cluster)
    assert {":8443", ":8081"} <= {word[-5:] for word in second.output("ss -Hltn").split()}


def test_a_node_returns_from_a_trial_to_the_revision_whose_port_is_in_use(cluster):
    first, second = cluster.start(2)
    cluster.must_apply(web(listeners=SECOND_LISTENER), "--force")
    second.stop()
    with second.listen(8443, "0.0.0.0"):
        second.start()
        await_listed(cluster, "shared_incomplete", second, "8443")
        status, output = first.apply(web(site("www", port=CLOSED_PORT), mark="broken"))
        assert status == 1 and "stopped working" in output, output
        assert second.own()["state"] == "current", output

        cluster.must_apply(web(mark="new"), "--force")
        await_no_problem(cluster)
        status, output = first.apply(web(listeners=SECOND_LISTENER), "--force")
        assert status == 1 and "8443" in output, output


def test_a_node_starts_without_a_stored_revision_whose_log_it_cannot_open(cluster):
    first, second = cluster.start(2)
    for node in (first, second):
        node.output("install -d -o aegislb /run/logs")
    cluster.must_apply('log = { access = "/run/logs/access.log"; };\n' + web(mark="new"), "--force")
    second.stop()
    second.output("mount -t tmpfs -o ro none /run/logs")
    second.start()
    await_listed(cluster, "shared_behind", second, "access.log")
    second.output("umount /run/logs")
    assert cluster.mark() == "new"


def test_a_node_without_a_certificate_yields_until_it_has_one(cluster):
    first, second = cluster.start(2)
    # The certificate of both nodes does not cover a host in one node's own file, which is no reason to yield.
    cluster.move_vip(second)
    second.configure("web", 'sites = ( { host = "staging.test"; respond = { body = "local"; }; } );')
    second.output("aegisctl reload")
    for node in (first, second):
        wait_until(lambda: "host staging.test (not on lb-01)" in node.problems().get("cluster", ""), 30,
                   f"{node} to name the section")
    assert not shared_problems(second)

    write_certificate(cluster.folder / "shop.pem", "shop.test")
    install = "install -m 600 -o aegislb /dev/stdin /etc/aegislb/certs/z.pem", (cluster.folder / "shop.pem").read_text()
    first.output(*install)
    output = cluster.must_apply(web('{ host = "shop.test"; respond = { body = "shop"; }; }'))
    assert any("lb-02" in line and "shop.test" in line for line in output.splitlines()), output
    await_listed(cluster, "shared_incomplete", second, "shop.test")
    await_owner(cluster, first)
    second.output(*install)
    await_no_problem(cluster)

    # The CA does not respond, so the order for the new host stays open.
    acme = 'acme = { directory = "https://127.0.0.1:9/directory"; email = "a@example.org"; agree_tos = true; };\n'
    output = cluster.must_apply(acme + web('{ host = "example.net"; respond = { body = "new"; }; }').replace(
        TLS, TLS.replace("]; };", "]; acme = true; };")), "--force")
    assert "only a part" not in output and not shared_problems(first) + shared_problems(second)


def test_a_new_machine_without_certificates_yields_although_it_started_first(cluster):
    first, = cluster.start(1)
    second = cluster.add("lb-02", start=False)
    second.output("rm /etc/aegislb/certs/site.pem")
    second.start()
    cluster.add("app-01", "backend", shared="other")
    cluster.await_members()
    first.stop()
    await_owner(cluster, second)
    restart(second)
    first.start()
    await_listed(cluster, "shared_behind", second, "no certificate")
    await_owner(cluster, first)
    second.install_certificate()
    cluster.settle()


@pytest.mark.parametrize("line", ["", 'shared = "wbe";'], ids=["no name", "another name"])
def test_a_balancer_that_does_not_use_the_configuration_yields_and_is_named(cluster, line):
    first, second = cluster.start(2)
    second.path("/etc/aegislb.conf").write_text(
        line or 'user = "aegislb";\n@include "/etc/aegislb/cluster.conf"\n' + web(mark="own"))
    second.shared = "wbe" if line else None
    restart(second)
    cluster.await_members()
    first.stop()
    await_owner(cluster, second)
    first.start()
    await_owner(cluster, first)
    await_listed(cluster, "shared_not_used", second, 'shared = "web"')
    assert "warning: lb-02: " in cluster.must_apply(web(mark="new"), "--force")


def restart_with_variable(node):
    node.stop()
    node.output("WIKI_SERVER=127.0.0.1:8080 service start")
    node.is_up = wait_until(node.responds, 60, f"the status socket of {node}")


def test_apply_says_which_nodes_need_a_restart(cluster):
    first, second = cluster.start(2)
    secret = web('{ host = "wiki.example.org"; servers = ["${WIKI_SERVER}"]; }')
    status, output = first.apply(secret)
    assert status == 1 and "lb-01, lb-02: " in output and "WIKI_SERVER" in output and "restart" in output, output
    for node in (first, second):
        restart_with_variable(node)
    cluster.await_members()
    assert "restart" not in cluster.must_apply(secret, "--force")

    mirrored = '{ name = "db"; mode = "tcp"; bind = ["*:5432"]; servers = ["10.10.10.103:5432"]; mirror = true; }'
    output = cluster.must_apply(secret.replace(TLS + "  }", TLS + " }, " + mirrored), "--force")
    assert any("lb-01, lb-02: " in line and "mirror" in line and "restart" in line for line in output.splitlines())

    assert "only at startup" in second.problems()["mirror_unavailable"]
    restart_with_variable(second)
    assert "only at startup" not in second.problems().get("mirror_unavailable", "")

    # Without the variable, the stored revision does not load.
    restart(second)
    await_listed(cluster, "shared_behind", second, "WIKI_SERVER", "restart")
    await_owner(cluster, first)


@pytest.mark.long
def test_a_released_node_takes_the_vip_from_an_incomplete_node_and_is_listed_when_it_is_behind(cluster):
    tree = release.built_tree()
    first, old = cluster.start(2)
    old.stop()
    old.path("/run/old").mkdir()
    shutil.copy(tree / "aegislb", old.path("/run/old"))

    def start_released():
        old.output("PATH=/run/old:$PATH service start")
        old.is_up = wait_until(old.responds, 60, "the status socket of the released node")
        cluster.await_members()
    start_released()
    cluster.must_apply(web(mark="new", listeners=SECOND_LISTENER), "--force")
    first.stop()
    with first.listen(8443, "0.0.0.0"):
        first.start()
        cluster.await_members()
        old.stop()
        await_owner(cluster, first)
        start_released()
        await_owner(cluster, old)
    await_no_problem(cluster)

    old.stop()
    first.output("rm /etc/aegislb/admin.key; aegisctl cluster admin-key new && aegisctl reload")
    cluster.must_apply(web(mark="newer"), "--force")
    start_released()
    wait_until(lambda: "admin-key" in first.problems().get("shared_behind", ""), 30, "the report on lb-01")


def tcp_services(*services, more=""):
    """Each service is a name, its port and its server's port."""
    listeners = [f'{{ name = "{name}"; mode = "tcp"; bind = ["*:{port}"]; default_backend = "{name}"; }}'
                 for name, port, _ in services]
    backends = [f'{{ name = "{name}"; servers = ["127.0.0.1:{port}"]; health = {{ interval = "300ms"; }}; }}'
                for name, _, port in services]
    return f"listeners = ( {', '.join(listeners)} {more} );\nbackends = ( {', '.join(backends)} );\n"


@pytest.mark.parametrize("closed_port, moves", [(8443, True), (5432, False)], ids=["unrelated", "the service's"])
def test_an_incomplete_node_replaces_an_owner_without_servers_if_it_has_the_port(cluster, closed_port, moves):
    first, second = cluster.start(2)
    unrelated = '{ name = "more"; mode = "http"; bind = ["*:8443"]; routes = ( { respond = { body = "x"; }; } ); }'
    with second.listen(9001):
        with first.listen(9001):
            cluster.must_apply(tcp_services(("db", 5432, 9001), more=", " + unrelated), "--force", "--yes")
            second.stop()
            cluster.enter_context(second.listen(closed_port, "0.0.0.0"))
            second.start()
            await_listed(cluster, "shared_incomplete", second, str(closed_port))
            time.sleep(3)
            assert cluster.owner() is first
            assert first.show("cluster")["vips"][0]["decided_by"] == ("complete" if moves else "reachable")
        if not moves:
            time.sleep(10)
            assert cluster.owner() is first
            return
        await_owner(cluster, second)
        assert first.show("cluster")["vips"][0]["decided_by"] == "serving"
        with first.listen(9001):
            await_owner(cluster, first)


def test_an_owner_with_one_of_two_tcp_services_stays_and_names_track(cluster):
    first, second = cluster.start(2)
    cluster.move_vip(first)
    with second.listen(9001), second.listen(9002), first.listen(9002):
        with first.listen(9001):
            cluster.must_apply(tcp_services(("db", 5432, 9001), ("mq", 5672, 9002)), "--force", "--yes")
        wait_until(lambda: any(p["kind"] == "backend_down" and "cluster.track" in p["text"]
                               for p in first.show("problems")["problems"]), 30, "the advice")
        time.sleep(7)
        assert cluster.owner() is first
