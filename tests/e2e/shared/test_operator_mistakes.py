"""What `apply` and `reload` report on a pair, when the node that notices is not the one that runs the command."""

import pytest

from harness.labs.cluster.shared_lab import USERS, Cluster, site, web

pytestmark = pytest.mark.real_root
PROTECTED = 'auth = { users = "users"; };'


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("pair"), balancers=2) as cluster:
        cluster.start(2)
        yield cluster


def test_each_lost_guard_is_named_once_even_if_only_the_other_node_has_it(pair):
    second, staff = pair.nodes[1], 'middleware = ( { name = "staff"; %s } );\n'
    mutual = 'client_hosts = ( { host = "safe.example.org"; client_ca = "/etc/aegislb/certs/site.pem"; } ); };'
    text = web(site("wiki", PROTECTED), site("old"), site("safe")).replace('certs"]; };', 'certs"]; ' + mutual)
    pair.must_apply(staff % PROTECTED + text, "--force", files={"users": USERS})
    output = pair.must_apply(staff % PROTECTED + web(site("wiki"), site("safe")), "--force")
    unused = 'unprotected route: no request meets the login of middleware "staff"'
    assert unused in output
    assert [line for line in output.splitlines() if line.startswith("warning") and unused not in line] == [
        "warning: old.example.org is removed", "warning: safe.example.org loses mutual TLS",
        "warning: wiki.example.org loses authentication"]

    second.configure("web", "sites = ( %s );" % site("local", 'middleware = ["staff"];'))
    second.output("aegisctl reload")
    output = pair.must_apply(staff % "compress = true;" + web(site("wiki"), site("safe")), "--dry-run")
    assert "warning: lb-02: with this revision, local.example.org loses authentication" in output
    second.configure("web")
    second.output("aegisctl reload")


def test_a_reload_reports_a_users_file_that_the_daemon_cannot_see(pair):
    first = pair.nodes[0]
    pair.must_apply(web(site("wiki", PROTECTED)), "--force", files={"users": USERS + USERS.replace("alice", "bob")})
    first.output("chmod 700 /run/site; sed -i /bob/d /run/site/users")
    assert "warning: /run/site/users has changed" in first.output("aegisctl reload")
    assert "aegisctl apply" in first.problems()["shared_unapplied"]
    first.output("aegisctl apply --force /run/site/site.conf")
    assert "shared_unapplied" not in first.problems() and first.get("wiki", user="bob")[0] == 401


def test_root_reveals_no_file_for_a_revision_whose_keys_the_daemon_can_choose(pair):
    first = pair.nodes[0]
    pair.must_apply(web(site("wiki", PROTECTED)), "--force", files={"users": USERS})
    first.output("chmod 700 /run/site; echo '# new' >>/run/site/users; chown aegislb /etc/aegislb/cluster.conf")
    output = first.output("aegisctl reload; chown root /etc/aegislb/cluster.conf")
    assert "warning: /run/site/users has changed" in output and "shared_unapplied" not in first.problems()
