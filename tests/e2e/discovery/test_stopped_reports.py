"""The reports agree with what visitors get while Docker or one of its containers is stopped."""

import contextlib
import json
import tempfile
import urllib.request
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.discovery_lab import NO_DNS, Discovering, login, router
from harness.labs.endpoints import loopback_namespace
from harness.peers.docker_mock import Docker
from harness.peers.engines import Dockerd

DASHBOARD, HOST = "127.0.0.1:9002", "Host(`a.wild.test`)"


@pytest.fixture
def node(tmp_path):
    with loopback_namespace() as machine:
        node = Discovering(tmp_path)
        node.machine = machine
        http = f'http = {{ bind = "{DASHBOARD}"; allow = ["127.0.0.1"]; }};'
        node.conf.write_text(node.conf.read_text().replace("status = {", "status = { " + http) + NO_DNS)
        yield node
        if node.process:
            node.end()


@pytest.fixture
def dockerd(node):
    with contextlib.ExitStack() as stack:
        engine = stack.enter_context(Dockerd(node.machine, Path(stack.enter_context(tempfile.TemporaryDirectory()))))
        (node.folder / "docker.sock").symlink_to(engine.socket)
        yield engine


@pytest.fixture
def mock(node):
    return Docker(node.folder / "docker.sock")


def run(dockerd, name, labels):
    labels = labels | {"enable": "true", f"http.services.{name}.loadbalancer.server.port": 80}
    dockerd.run(name, {f"traefik.{key}": value for key, value in labels.items()}, "--stop-signal=KILL")


def add_routes(node, *routes):
    """In a route, FILE stands for a server that responds with "file"."""
    text = "".join(f"{{ {route} }}," for route in routes)
    text = text.replace("FILE", f'servers = ["127.0.0.1:{node.page("file")}"];')
    node.conf.write_text(node.conf.read_text().replace("routes = (", "routes = (" + text))


def where_docker_is_named(node, host):
    """Returns "first", "found" or "other": the first finding, a later one, or one of the other problems."""
    report, _, others = node.ctl("diagnose", host).stdout.partition("other problems")
    findings = report.partition("found:\n")[2]
    assert ("Docker at" in findings) != ("Docker at" in others), report + others
    return "first" if "Docker at" in findings.split("\n")[0] else "found" if "Docker at" in findings else "other"


def access(node, host):
    """Returns who may enter, by path. The general rule has the key ""."""
    with urllib.request.urlopen(f"http://{DASHBOARD}/api/v1/access") as response:
        row, = [row for row in json.load(response) if row["host"] == host]
    assert f"# {host}: {row['who']}\n" in node.ctl("show", "routes").stdout
    return {"": row["who"]} | {rule["where"]: rule["who"] for rule in row["exceptions"]}


# --- Docker is down ---

def test_stopped_dockerd_is_the_cause_for_the_hosts_of_containers(node, dockerd):
    add_routes(node, 'host = "site.test"; backend = "docker:web";', 'host = "*.wild.test"; FILE',
               'host = "paths.test"; path = "/only"; FILE')
    run(dockerd, "web", router("web", "Host(`web.test`)"))
    node.begin()
    node.wait("web.test", "web")
    dockerd.stop()
    expected = {"web.test": "first", "site.test": "first", "unknown.test": "first",
                "file.example": "other", "a.wild.test": "other", "paths.test": "other"}
    for is_restarted in False, True:
        if is_restarted:
            node.stop()
            node.begin()
        wait_until(lambda: node.problems("discovery_failed"), 30, "the problem")
        assert {host: where_docker_is_named(node, host) for host in expected} == expected
        assert node.ctl("diagnose", "--check", "file.example").returncode == 0
        assert node.ctl("diagnose", "--check", "web.test").returncode != 0


@pytest.mark.parametrize("default, place", [("respond = { status = 404; };", "first"), ("FILE", "other")])
def test_unreachable_engine_fails_no_check_of_a_working_host(node, mock, default, place):
    add_routes(node, default)
    node.conf.write_text(node.conf.read_text().replace("listeners = (", """listeners = (
        { mode = "http"; bind = "127.0.0.1:81"; routes = ( { host = "*.lan.test"; respond = { body = "-"; }; } ); },
        """))
    mock.come("web", node.page("web"), **router("web", HOST))
    node.begin()
    node.wait("a.wild.test", "web")
    mock.end()
    wait_until(lambda: node.problems("discovery_failed"), 30, "the problem")
    expected = {"a.wild.test": "first", "unknown.test": place, "printer.lan.test": "other"}
    assert {host: where_docker_is_named(node, host) for host in expected} == expected
    assert node.ctl("diagnose", "--check", "a.wild.test").returncode == 0


# --- a stopped container's login ---

CLOSED = "nobody (login, then 503 for container old)"


def await_stopped(node):
    wait_until(lambda: "connected" in node.show() and "not applied yet" not in node.show(), 30, "the containers")


def test_long_stopped_container_is_reported_until_it_is_removed(node, dockerd):
    add_routes(node, 'host = "*.wild.test"; FILE')
    run(dockerd, "old", router("old", HOST) | login("old"))
    dockerd.cli("stop", "old")
    clock = node.use_clock()
    node.begin()
    await_stopped(node)
    assert node.get("a.wild.test") == 401 and access(node, "a.wild.test") == {"": CLOSED}
    assert node.get("b.wild.test") == "file" and access(node, "*.wild.test") == {"": "everyone"}
    cure = node.problems("route_protected")["a.wild.test"]["text"]
    assert "start or remove" in cure and "container old" in cure
    diagnosis = node.ctl("diagnose", "a.wild.test").stdout
    assert cure in diagnosis and "after its login" in diagnosis
    assert "503 for container old" in node.ctl("explain", "a.wild.test").stdout
    assert "container old" not in node.ctl("diagnose", "b.wild.test").stdout
    dockerd.cli("rm", "old")
    wait_until(lambda: clock.skip(10) or node.get("a.wild.test") == "file", 30, "the end of the router")
    assert not node.problems("route_protected")


WILD, ADMIN = 'host = "*.wild.test"; FILE', HOST + " && PathPrefix(`/admin`)"
NAMED = 'host = "a.wild.test"; FILE'
# The stopped container's rule, the file's routes, the responses by path, who may enter, and the problem's severity.
CASES = {
    "alone": (HOST, [], {"/": 401}, {"": CLOSED}, None),
    "any host": (HOST, ["FILE"], {"/": 401}, {"": CLOSED}, "notice"),
    "default response": (HOST, ["respond = { status = 404; };"], {"/": 404}, {"": "nobody"}, None),
    "same host": (HOST, [NAMED], {"/": 401}, {"": "login"}, None),
    "path": (ADMIN, [NAMED], {"/": "file", "/admin": 401}, {"": "everyone", "/admin*": CLOSED}, "warning"),
    "path and wildcard": (ADMIN, [WILD], {"/": "file", "/admin": 401}, {"": "everyone", "/admin*": CLOSED}, "notice"),
    "longer path": (HOST, [WILD, NAMED + 'path = "/up";'], {"/": 401, "/up": 401},
                    {"": CLOSED, "/up": "login"}, "notice"),
    "priority": (HOST, [WILD + "priority = 1;"], {"/": "file"}, {"": "everyone"}, None),
}


@pytest.mark.parametrize("name", CASES)
def test_reports_follow_the_routing_of_a_stopped_container(node, mock, name):
    rule, routes, responses, who, severity = CASES[name]
    add_routes(node, *routes)
    mock.come("old", 1, **router("old", rule), **login("old"))
    mock.crash("old")
    node.begin()
    await_stopped(node)
    assert {path: node.get("a.wild.test", path) for path in responses} == responses
    assert access(node, "a.wild.test") == who
    assert node.problems("route_protected").get("a.wild.test", {}).get("severity") == severity


def test_stopped_router_with_a_condition_is_an_exception_until_it_has_a_successor(node, mock):
    rule = HOST + " && Header(`X-Team`, `ops`)"
    add_routes(node, WILD)
    mock.come("old", 1, **router("old", rule), **login("old"))
    mock.crash("old")
    node.begin()
    await_stopped(node)
    assert [node.get("a.wild.test", "/", headers) for headers in ({}, {"X-Team": "ops"})] == ["file", 401]
    assert list(access(node, "a.wild.test").values()) == ["everyone", CLOSED] and node.problems("route_protected")
    mock.come("new", node.page("new"), **router("new", rule), **login("new", "bob"))
    wait_until(lambda: list(access(node, "a.wild.test").values()) == ["everyone", "login"], what="the successor")
    assert not node.problems("route_protected")


def test_stopped_router_without_a_login_hides_no_open_path(node, mock):
    add_routes(node, WILD + 'path = "/api";')
    mock.come("old", 1, **router("old", HOST))
    mock.crash("old")
    node.begin()
    await_stopped(node)
    assert [node.get("a.wild.test", path) for path in ("/", "/api")] == [503, "file"]
    assert access(node, "a.wild.test") == {"": "nobody (503 for container old)", "/api": "everyone"}
    assert not node.problems("route_protected")
