"""With the example files, every service of the platform works through both tiers."""

import concurrent.futures
import json
import socket

import pytest

from deployment import services
from deployment.cluster import ENGINES, PUBLIC_CLIENT, VIP, VPN_CLIENT
from deployment.visitor import APPLICATIONS, Dashboard, Notebook
from harness.lab import wait_until


def skip_without(program):
    if program and not services.host_program(program):
        pytest.skip(f"{program} is not installed in a prefix of its own")


@pytest.fixture(scope="module", autouse=True)
def slow_response(started):
    """Starts a request that the API leaves unanswered for 70 s. The other tests run meanwhile."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield pool.submit(started.curl, "https://api.notebooks.aegisagent.ai/generate?70", seconds=100)


def test_package_runs_unprivileged_and_has_http3(deployment):
    for machine in deployment.machines:
        assert machine.run(f"ps -o user= {machine.main_pid()}").strip() == "aegislb"
    assert "HTTP/3 yes" in deployment.nodes[0].run("aegislb --version")


def test_one_order_per_certificate_serves_both_nodes(deployment):
    assert deployment.ca.issued() == 3


def test_connections_alternate_between_the_nodes_and_keep_the_client_address(deployment):
    replies = [json.loads(deployment.curl("https://aegisagent.ai/echo", source=PUBLIC_CLIENT)[1]) for _ in range(4)]
    assert sorted(reply["node"] for reply in replies) == ["aegis-01"] * 2 + ["aegis-02"] * 2
    for reply in replies:
        headers = {name.lower(): value for name, value in reply["headers"].items()}
        assert headers["x-forwarded-for"] == PUBLIC_CLIENT and "forwarded" not in headers


@pytest.mark.parametrize("url, target", [
    ("http://code.aegisagent.ai/a?b", "https://code.aegisagent.ai/a?b"),
    ("https://aegis-code.rbnk.uk/a?b", "https://code.aegisagent.ai/a?b"),
    ("https://aegis-notebook-api.rbnk.uk/", "https://api.notebooks.aegisagent.ai/"),
])
def test_redirect(deployment, url, target):
    status, response = deployment.curl(url, "--include")
    assert status == 301 and f"location: {target}\n" in response.lower()


@pytest.mark.parametrize("host", ["vnc.aegisagent.ai", "traefik.rbnk.uk"])
def test_internal_host_is_only_for_the_vpn(deployment, host):
    wait_until(lambda: deployment.curl(f"https://{host}/", source=VPN_CLIENT)[0] == 200, 30, host)
    assert deployment.curl(f"https://{host}/", source=PUBLIC_CLIENT)[0] == 403


def test_firewall_admits_only_the_balancers_to_a_node(deployment):
    socket.create_connection((VIP, 443), 5, (PUBLIC_CLIENT, 0)).close()
    with pytest.raises(TimeoutError):
        socket.create_connection((deployment.nodes[0].address, 443), 1, (PUBLIC_CLIENT, 0))


@pytest.mark.parametrize("kind", APPLICATIONS, ids=lambda kind: kind.__name__.lower())
def test_browser_uses(visitor, kind):
    skip_without(kind.needs)
    visitor.applications[kind].use()


def test_notebook_session_survives_new_connections(deployment, visitor):
    """The WebSocket stays open while the browser makes new connections, first to the round-robin dashboard."""
    skip_without(Notebook.needs)
    visitor.applications[Notebook].use()
    for other_clients in range(3):
        for node in deployment.nodes:
            node.run("aegisctl upgrade")  # the old process takes no further requests on its connections
        for _ in range(other_clients):
            deployment.await_service()
        visitor.applications[Dashboard].use()
        assert visitor.driver.execute_async_script("fetch('/echo').then(r => arguments[0](r.status))") == 200
        visitor.applications[Notebook].use()


@pytest.mark.parametrize("path", ["/", "/public/../", "/public/%2e%2e/", "/oauth2/../", "/health/../"])
def test_forward_auth_refuses_a_client_without_login(deployment, path):
    skip_without("oauth2-proxy")
    status, body = deployment.curl(f"https://intel.aegisagent.ai{path}", "--path-as-is", "--header",
                                   "X-Auth-Request-User: admin")
    assert status in (302, 400) and "user=" not in body
    assert deployment.curl("https://intel.aegisagent.ai/health")[0] == 200


def test_labelled_containers_are_served_from_both_engines(deployment):
    bodies = {deployment.curl(f"https://{services.CONTAINER_HOST}/")[1].split()[0] for _ in range(4)}
    assert bodies == {"engine=docker", "engine=podman"}


def problems(machine):
    return [problem for problem in machine.show("problems")["problems"] if problem["severity"] != "notice"]


@pytest.mark.parametrize("index", [0, 1], ids=ENGINES.values())
def test_crashed_container_is_a_problem_until_it_runs_again(deployment, index):
    node = deployment.nodes[index]
    engine = ENGINES[node.name]

    def pid():
        return int(node.run(engine + " container inspect --format '{{.State.Pid}}' whoami"))
    node.run(f"kill -KILL {pid()}")
    try:
        wait_until(lambda: "whoami" in str(problems(node)), 30, "the problem")
    finally:
        wait_until(lambda: pid() == 0, 30, "the engine to notice")
        node.run(f"{engine} start whoami")
    wait_until(lambda: "whoami" not in str(problems(node)), 30, "the recovery")


def test_slow_api_response_arrives(deployment, slow_response):
    assert slow_response.result()[0] == 200


def test_no_machine_has_a_problem(deployment):
    for program in services.HOST_PROGRAMS:
        skip_without(program)
    for machine in deployment.machines:
        # Two busy cores serve all applications here, so their response times say nothing.
        assert [problem for problem in problems(machine) if not problem["kind"].endswith("_slow")] == []
