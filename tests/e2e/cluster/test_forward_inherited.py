"""A request is forwarded only to a member that applies the rules which its route inherits."""

import pytest

from harness import release
from harness.labs.access.doors_lab import BOB
from harness.labs.cluster.forward_lab import A, forward_labs, route, routes
from harness.labs.dashboard_lab import write_users

LOGIN = route(A, 'path = "/admin"; auth = { users = "USERS"; };')
# The other routes of the host, and a request that meets the login through them.
FILES = {
    "below": ([route(A), route(A, 'path = "/admin/api";')], "/admin/api/x"),
    "spelling": ([route(A), route(A, 'path = "/admin/api";')], "/Admin/api/x"),
    "priority": ([route(A, "priority = 1;")], "/admin"),
    "rewrite": ([route(A, 'path = "/admin/api";'), route(A, 'rewrite = { strip_prefix = "/v1"; };')], "/v1/admin/api"),
}


@pytest.mark.parametrize("standby", ["current", "released", "public"])
def test_the_standby_gets_the_request_only_if_it_asks_for_the_login(towns, authority, standby):
    def file(mark):
        return routes(*(entry.replace(A, f"{name}.aegisagent.ai").replace('api";', 'api";' + mark).replace(
            "priority =", mark + "priority =") for name, (others, _) in FILES.items() for entry in [LOGIN, *others]))

    def results(headers):
        return {lab.get(f"{name}.aegisagent.ai", path, headers=headers).result for name, (_, path) in FILES.items()}

    with forward_labs(towns, authority) as make:
        lab = make(quic="")
        write_users(lab.town.folder, "bob", password="secret")
        for node, mark in zip(lab.nodes, ("", "public = true;" * (standby == "public"))):
            node.changes["routes"] = file(mark).replace("USERS", str(lab.town.folder / "users"))
        if standby == "released":
            lab.nodes[1].program = str(release.built_tree() / "aegislb")
        lab.start()
        assert results(()) == {401} and results(BOB.items()) == {"lb-01"}
        lab.stop_application(lab.nodes[0], A)
        assert results(()) == {401} and results(BOB.items()) == {"lb-02" if standby == "current" else 503}
        assert lab.get("priority.aegisagent.ai", "/").result == "lb-02"
