"""`aegisctl users` on installed machines with a shared configuration."""

import pytest

from harness.labs.cluster.shared_lab import FRONT, PASSWORD, Cluster, site, web

pytestmark = pytest.mark.real_root

ADD = f"echo {PASSWORD} | aegisctl users add"
NOT_YET = "Nothing is in effect yet"
WIKI = web(site("wiki", 'auth = { users = "users"; };'))


def test_a_removed_user_is_refused_on_both_nodes_and_stays_removed(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        cluster.copy_admin_key(second)

        def statuses(user):
            return [node.get("wiki", user=user)[0] for node in (first, second)]
        assert NOT_YET in first.output(f"cd /run/site; {ADD} ann users; {ADD} bob users; {ADD} cy users")
        cluster.must_apply(WIKI)
        assert statuses("bob") == statuses("cy") == [200, 200]
        first.output("touch /run/site/users")  # as after a fresh checkout
        first.output("aegisctl users remove bob")
        assert statuses("bob") == [401, 401]
        assert "--edited" not in first.output("aegisctl reload; aegisctl show problems")
        first.output("aegisctl users remove cy /run/site/users")  # the original stands for the revision's copy
        assert statuses("cy") == [401, 401]

        status, output = first.apply(WIKI)
        assert status == 1 and "add --yes" in output and statuses("bob") == [401, 401]
        assert "To keep the current users, delete /run/site/users" in output
        second.output(f"{ADD} di & a=$!; {ADD} eve & b=$!; wait $a && wait $b")
        assert statuses("di") == statuses("eve") == statuses("ann") == [200, 200]
        assert sorted(second.output("aegisctl users list").split()) == ["ann", "di", "eve"]

        second.stop()
        assert NOT_YET in second.output(f"{ADD} ann /run/original")
        for file in ("", "/run/original"):
            refused = second.run(f"aegisctl users remove ann {file}")
            assert refused.returncode == 1 and "start aegislb, or use another node" in refused.stdout
        first.output("for user in ann di eve; do aegisctl users remove $user; done")
        assert first.get("wiki", user="eve")[0] == 401 and "shared_unapplied" not in first.problems()


def test_a_balancer_with_the_admin_key_changes_the_users_of_the_other_tier(tmp_path):
    with Cluster(tmp_path, 1, 1) as cluster:
        balancer = cluster.add("lb-01", "balancer", "front")
        node = cluster.add("app-01", "backend", start=False)

        # The configuration can name the file before it exists.
        own = node.path("/etc/aegislb.conf").read_text()
        node.path("/etc/aegislb.conf").write_text(web(site("wiki", 'auth = { users = "/etc/aegislb/staff"; };')))
        node.output(f"{ADD} ann")
        assert node.output("stat -c '%U:%G %a' /etc/aegislb/staff").strip() == "root:aegislb 640"
        node.path("/etc/aegislb.conf").write_text(own)

        node.start()
        cluster.await_members()
        cluster.must_apply(FRONT, name="front")
        cluster.must_apply(WIKI, files={"users": node.path("/etc/aegislb/staff").read_text()})
        balancer.output(f"{ADD} bob")
        # A new file for the balancer's own configuration may have the same name.
        assert NOT_YET in balancer.output(f"mkdir /run/new; cd /run/new; {ADD} cy users")
        assert node.output("aegisctl users list") == "ann\nbob\n"
        refused = node.run("aegisctl users remove bob")
        assert refused.returncode == 1 and "admin.key" in refused.stdout
