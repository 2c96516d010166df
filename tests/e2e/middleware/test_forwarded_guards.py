"""The guard table, for requests that one node forwards to another."""

import contextlib
import json

import pytest

from harness.lab import wait_until
from harness.labs import h3_lab
from harness.labs.access.guards_lab import (DOMAIN, GUARDS, SPELLINGS, TIMEOUT, UNRESOLVED, Client, Sites,
                                            named_middleware)


def configuration(lab, node, weight):
    routes = [f'{{ host = "{name}.{DOMAIN}"; {keys} backend = "app"; }}' for name in GUARDS
              for keys in ("", f'path = "/admin"; middleware = ["mark", "{name}"];')]
    return f"""{node.cluster()} {named_middleware({})}
        listeners = ({{ name = "web"; mode = "http"; bind = "127.0.0.1:{node.port}"; quic = {h3_lab.is_built_in()};
                        accept_proxy = "127.0.0.1"; tls = {{ certificates = ["server.pem"]; }};
                        timeouts = {{ response = "1h"; idle = "1h"; }}; routes = ({",".join(routes)}); }});
        backends = ({{ name = "app"; health = {{ type = "none"; }};
                       servers = ({{ name = "a"; address = "127.0.0.1:{lab.app.port}"; weight = {weight}; }}); }});
        """.replace("POLICY", f"http://127.0.0.1:{lab.policy.port}/")


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    """The balancer sends every connection to the first node, which has no usable server."""
    with Sites(tmp_path_factory.mktemp("forwarded")) as lab, contextlib.ExitStack() as stack:
        first, second = lab.nodes
        stack.enter_context(lab.balancer.running(f"""{lab.balancer.cluster()}
            listeners = ({{ bind = "127.0.0.1:{lab.balancer.port}"; quic = {h3_lab.is_built_in()};
                            default_backend = "nodes"; }});
            backends = ({{ name = "nodes"; proxy_protocol = "v2"; route_by_host = false; health = {{ type = "none"; }};
                servers = ("127.0.0.1:{first.port}", {{ address = "127.0.0.1:{second.port}"; backup = true; }}); }});
            """))
        for weight, node in enumerate(lab.nodes):
            stack.enter_context(node.running(configuration(lab, node, weight)))
        wait_until(lambda: all("forwarded_to" in host for host in json.loads(first.ask("show services json"))["hosts"])
                   and first.announced(second.name), 2 * TIMEOUT, "the announcements")
        client = Client("h1", lab.balancer.port, lab.folder)
        assert client.request("rate-limit", "/admin")["status"] == 200
        held = stack.enter_context(client.connect(f"in-flight.{DOMAIN}", "http/1.1", None))
        held.sendall(f"GET /admin/hold HTTP/1.1\r\nHost: in-flight.{DOMAIN}\r\n\r\n".encode())
        assert lab.app.holding.wait(TIMEOUT)
        yield lab


@pytest.fixture(scope="module", params=["h1", "h2", "h3"])
def client(request, lab):
    return Client(request.param, lab.balancer.port, lab.folder)


@pytest.mark.parametrize("guard", GUARDS)
def test_no_spelling_of_a_path_evades_a_forwarded_route(lab, client, guard):
    status = GUARDS[guard][1] or 200
    results = client.request_all(guard, SPELLINGS + UNRESOLVED, length=2 * (status == 413))
    assert results["/admin/s"]["status"] == status
    assert {path: result for path, result in results.items() if result["status"] != 400
            and (result["status"], result.get("x-guarded")) != (status, "yes")} == {}
    assert client.request(guard, "/public/a%2Fb;c")["status"] == 200
    wait_until(lambda: any(f"host={guard}.{DOMAIN}" in line and f"status={status}" in line and "forwarded_from=" in line
                           for line in lab.nodes[1].access.read_text().splitlines()), TIMEOUT, "the second node's log")
