"""A pair of the latest release and a pair of this version forward the same requests.

test_compatibility_behavior.py compares single nodes.
"""

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs.cluster.forward_lab import A, B, Handler, applications, forward_labs, route, routes

POSTS, API = 'match = { method = "POST"; };', 'path = "/api";'
UP, STOPPED, DRAINED = (f'backend = "{name}";' for name in "abc")
# The routes of one host on the owner and on the standby
HOSTS = {
    "healthy": ([UP], [UP]), "stopped": ([STOPPED], [UP]), "drained": ([DRAINED], [UP]), "down": ([DRAINED], [DRAINED]),
    "standby": ([], [UP]), "paths": ([UP], [API + UP]), "equal-condition": ([POSTS + DRAINED], [POSTS + UP]),
    "own-condition": ([POSTS + UP], [UP]), "their-condition": ([UP], [API + POSTS + UP]),
    "guard": ([UP + "max_body = 9;"], [API + UP]),
}
RELEASED = {
    "GET healthy": "lb-01", "POST healthy": "lb-01", "GET down": 503, "POST down": 503, "GET equal-condition": 404,
    "POST own-condition": "lb-01", "GET their-condition": "lb-01", "POST equal-condition": "lb-02",
    **{f"{method} {name}": "lb-02" for method in ("GET", "POST")
       for name in ("stopped", "drained", "standby", "paths")},
    "GET own-condition": 404, "POST their-condition": "lb-02", "GET guard": 503, "POST guard": 503,
    "dying application": 502, "replica": 503,
}


class Dies(Handler):
    def do_GET(self):
        if self.path == "/die":
            self.close_connection = True
        else:
            self.serve()


def observe(lab):
    owner, standby = lab.nodes
    for i, node in enumerate(lab.nodes):
        node.changes["routes"] = routes(*(f'{{ host = ["{name}.aegisagent.ai"]; {keys} }}'
                                          for name, files in HOSTS.items() for keys in files[i]))
    lab.start_application(owner, A, Dies)
    lab.start().stop_application(owner, B)
    for node in lab.nodes:
        node.ask("set server c/local state drain local")
    lab.settle()
    results = {f"{method} {name}": lab.get(f"{name}.aegisagent.ai", "/api", body=body).result
               for name in HOSTS for method, body in (("GET", None), ("POST", b"x"))}
    results["dying application"] = lab.get("healthy.aegisagent.ai", "/die").result
    standby.reload(cluster='track = ( { command = "false"; } );')
    return results | {"replica": lab.settle().get("drained.aegisagent.ai").result}


@pytest.mark.parametrize("version", ["released", "current"])
def test_a_pair_forwards_as_the_release_does(towns, authority, version):
    with forward_labs(towns, authority) as make:
        lab = make(quic="", applications=applications('health = { type = "none"; }; retries = 0;'))
        for node in lab.nodes if version == "released" else ():
            node.program = str(release.built_tree() / "aegislb")
        assert observe(lab) == RELEASED


@pytest.mark.parametrize("released", [0, 1], ids=["owner", "standby"])
def test_requests_are_spread_over_both_versions(towns, authority, released):
    keys = 'deny = ["192.0.2.1"]; rate_limit = { requests = 9999; per = "1h"; }; spread = true;'
    with forward_labs(towns, authority) as make:
        lab = make(quic="", routes=route(A, keys))
        lab.nodes[released].program = str(release.built_tree() / "aegislb")
        lab.start()
        wait_until(lambda: {lab.get().result for _ in range(6)} == {"lb-01", "lb-02"}, 30, "both copies to serve")
        lab.stop_application(lab.nodes[0], A)
        assert {lab.get().result for _ in range(6)} == {"lb-02"}
