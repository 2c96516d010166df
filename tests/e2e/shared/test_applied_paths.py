"""An operator applies a guarded site to a pair, first as separate entries and then with `paths`."""

import pytest

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import USERS, Cluster, site, web

pytestmark = pytest.mark.real_root

PASSWORD, FILES = 'auth = { users = "users"; };', {"users": USERS}


def statuses(node, paths, **options):
    return [node.get("www", path=path, **options)[0] for path in paths.split()]


def serving_nodes(node, host):
    return [row["node"] for entry in node.show("services")["hosts"] if entry["host"] == host
            for row in entry["nodes"] if row["state"] == "serving"]


def test_apply_prints_an_open_door_until_it_is_closed(tmp_path):
    flat = web(site("www", PASSWORD), site("www", 'path = "/api";'))
    flat = flat.replace('"www.example.org"', '"*.example.org"', 1)
    door = ":4: unprotected route: GET https://www.example.org/api gets past the login at line 3"
    with Cluster(tmp_path, 2) as cluster:
        nodes = cluster.start(2)
        for options in ("--dry-run", ""):
            output = cluster.must_apply(flat, options, files=FILES)
            assert output.count(door) == 1, output
        for node in nodes:
            assert statuses(node, "/ /api") == [401, 200] and "/api" in node.problems()["open_door"]
            assert door in node.output("aegislb -c -f /etc/aegislb.conf 2>&1")
        output = cluster.must_apply(web(site("www", PASSWORD), site("www", 'path = "/api";')), files=FILES)
        assert "unprotected route" not in output
        for node in nodes:
            assert statuses(node, "/ /api") == [401, 401] and "open_door" not in node.problems()


def test_a_route_that_inherits_is_no_loss_until_it_is_public(tmp_path):
    def revision(keys, **more):
        return web(site("www", PASSWORD), site("www", 'path = "/api/*";' + keys), **more)

    with Cluster(tmp_path, 2) as cluster:
        nodes = cluster.start(2)
        for mark in "first", "second":
            output = cluster.must_apply(revision("", mark=mark), files=FILES)
            assert "loses" not in output, output
        for node in nodes:
            assert statuses(node, "/api/x") == [401]
        assert "www.example.org/api loses" in cluster.must_apply(revision("public = true;"), files=FILES)
        assert [statuses(node, "/ /api/x") for node in nodes] == [[401, 200]] * 2


def test_no_node_runs_a_revision_with_a_door_into_paths(tmp_path):
    keys = 'paths = ( { path = "/admin"; %s } );' % PASSWORD
    local = """listeners = ( { name = "side"; bind = "*:8000"; mode = "http";
        routes = ( { host = "www.example.org"; servers = ["127.0.0.1:8080"]; } ); } );"""

    def await_refusal():
        wait_until(lambda: "unprotected route" in str(second.problems()), 60, "the problem")
        assert second.mark() != "closed" and cluster.get("www", path="/admin")[0] == 401

    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        status, output = first.apply(web(site("www", keys), site("*", "")), files=FILES)
        assert status != 0 and "unprotected route" in output and cluster.mark() == "base"
        # This door exists only together with the local file of a node that misses the apply.
        second.stop()
        second.configure("web", local)
        cluster.must_apply(web(site("www", keys), mark="closed"), files=FILES)
        second.start()
        await_refusal()
        second.configure("web")
        second.ask("reload")
        wait_until(lambda: second.mark() == "closed", 60, "the revision")
        second.stop()
        second.configure("web", local)
        second.start()
        await_refusal()


@pytest.mark.parametrize("nodes", ["", 'nodes = ["lb-02"];'], ids=["stopped", "nodes"])
def test_forwarded_requests_meet_the_guards_of_their_entry(tmp_path, nodes):
    keys = PASSWORD + nodes + """paths = (
        { path = "/admin"; allow = ["100.64.0.0/10"]; }, { path = "/staff"; allow = ["0.0.0.0/0"]; },
        { match = { path = "/team"; }; deny = ["192.0.2.1"]; },
        { path = "/api"; servers = ["127.0.0.1:8080"]; }, { path = "/hook"; public = true; } );"""
    limited = site("limited", nodes + """rate_limit = { requests = 4; per = "24h"; store = "cluster"; };
        paths = ( { path = "/a"; }, { path = "/b"; public = true; } );""")
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        assert "unprotected route" not in cluster.must_apply(web(site("www", keys), limited), files=FILES)
        first.application.end()
        for node in (first, second):
            for path in ("/", "/api", "/staff", "/STAFF/x", "/Team", "/hook"):
                assert node.get("www", path=path, user="alice") == (200, second.name), path
            assert statuses(node, "/ /api /STAFF /Team /HOOK /hook") == [401] * 5 + [200]
            assert statuses(node, "/admin /ADMIN/x", user="alice") == [403, 403]
        # The count is exact only while one node keeps it. The first node counts until it knows that its server is down.
        wait_until(lambda: serving_nodes(first, "limited.example.org") == [second.name], 60, "the failed checks")
        assert [first.get("limited", path=path)[0] for path in ("/a", "/b", "/", "/a", "/b")] == [200] * 4 + [429]
