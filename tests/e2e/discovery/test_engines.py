"""Discovery on real dockerd and Podman, compared with Traefik. The engine and the proxies share one machine."""

import contextlib
import http.client
import http.server
import json
import os
import shutil
import socket
import tempfile
import urllib.request
from pathlib import Path

import pytest

from harness import lab
from harness.lab import Process, wait_until
from harness.labs.discovery_lab import NO_DNS, Discovering
from harness.labs.traefik_lab import needs_traefik, traefik
from harness.peers import docker_mock
from harness.peers.engines import HEALTH_CHECK, NOBODY, Dockerd, Podman, RootlessPodman, api_get
from harness.peers.threaded_server import CallbackServer

ALERTS, STATUS, PROXY, TRAEFIK = 9001, 9002, 9003, 9004
SETTINGS = f"""{NO_DNS}
    alerts = {{ down_for = "1s"; targets = ( {{ type = "webhook"; url = "http://127.0.0.1:{ALERTS}/"; }} ); }};"""


def routed(name, **more):
    labels = {"enable": "true", f"http.routers.{name}.rule": f"Host(`{name}.test`)"}
    return {f"traefik.{key}": value for key, value in (labels | more).items()}


def on_port(name, port):
    return routed(name, **{f"http.services.{name}.loadbalancer.server.port": port})


@pytest.fixture(scope="module", params=[Dockerd, Podman, RootlessPodman], ids=lambda kind: kind.__name__)
def engine(request):
    """Runs a container of each kind. `served` maps their names to the pages that a proxy must serve."""
    with contextlib.ExitStack() as stack:
        machine = lab.Machine()
        stack.callback(machine.end)
        with lab.inside(machine):
            lab.ip("link set lo up")
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))  # pytest's are only root's
        e = stack.enter_context(request.param(machine, folder))
        e.run("host", on_port("host", 8001), "--network=host", port=8001)
        e.run("published", on_port("published", 80), "--publish=127.0.0.1:8002:80")
        e.run("sick", on_port("sick", 80), "--publish=127.0.0.1:8003:80", *HEALTH_CHECK)
        e.set_health("sick", False)
        e.served = {"host": "host", "published": "published", "sick": 503}
        if request.param is not RootlessPodman:
            e.cli("network", "create", "net")
            e.run("unlabelled", {}, "--network=net", "--network-alias=auth")
            e.run("exposed", routed("exposed"), "--network=net", "--expose=81", "--expose=82", port=81)
            e.run("sidecar", on_port("sidecar", 83), "--network=container:unlabelled", port=83)
            e.served |= {"exposed": "exposed", "sidecar": "sidecar"}
        yield e


@pytest.fixture
def node(engine, tmp_path):
    """The test runs on the engine's machine."""
    with lab.inside(engine.machine):
        node = Discovering(tmp_path)
        (tmp_path / "docker.sock").symlink_to(engine.socket)
        http = f'http = {{ bind = "127.0.0.1:{STATUS}"; allow = ["127.0.0.1"]; }};'
        node.conf.write_text(node.conf.read_text().replace("status = {", "status = { " + http) + SETTINGS)
        yield node
        if node.process:
            node.end()


def wait_served(node, engine):
    for name, page in engine.served.items():
        wait_until(lambda name=name, page=page: node.get(f"{name}.test") == page, 60, name)


def test_containers_are_served_while_healthy(node, engine):
    node.begin()
    wait_served(node, engine)
    assert list(node.problems("container_down")) == ["sick"]
    diagnosis = node.ctl("diagnose", "sick.test").stdout
    assert "sick: container not served: its health check is failing" in diagnosis and "add a route" not in diagnosis
    engine.set_health("sick", True)
    try:
        node.wait("sick.test", "sick")
        assert not node.problems("container_down")
    finally:
        engine.set_health("sick", False)
    node.wait("sick.test", 503)


def test_a_label_with_the_published_port_is_diagnosed(node, engine):
    engine.run("mixed", on_port("mixed", 8008), "--publish=127.0.0.1:8008:8080", port=8080)
    try:
        node.begin()
        advice = "own port, 8080" if isinstance(engine, RootlessPodman) else "mixed.loadbalancer.server.port=8080"
        wait_until(lambda: advice in node.ctl("diagnose", "mixed.test").stdout, 60, "the advice")
    finally:
        engine.cli("rm", "--force", "mixed")


def test_a_published_port_behind_an_access_rule_is_reported(node, engine):
    rule = {"traefik.http.routers.leaky.middlewares": "lan",
            "traefik.http.middlewares.lan.ipallowlist.sourcerange": "10.0.0.0/8"}
    engine.run("leaky", on_port("leaky", 8080) | rule, "--publish=8009:8080", port=8080)
    try:
        node.begin()
        node.wait("leaky.test", 403)
        [(name, problem)] = node.problems("container_exposed").items()
        assert name == "leaky" and problem["text"].endswith('ports: ["127.0.0.1:8009:8080"]')
    finally:
        engine.cli("rm", "--force", "leaky")


def test_no_route_drops_the_password_in_the_labels(node, engine):
    hosts = "Host(`kept.test`) || Host(`www.kept.test`) || Host(`old.kept.test`)"
    engine.run("kept", on_port("kept", 8080) | {f"traefik.http.{key}": value for key, value in {
        "routers.kept.rule": hosts, "routers.admin.rule": "Host(`kept.test`) && PathPrefix(`/admin`)",
        "routers.admin.middlewares": "lock", "routers.files.rule": "Host(`files.test`)",
        "routers.files.middlewares": "lock", "routers.vpn.rule": "Host(`vpn.test`)", "routers.vpn.middlewares": "lock",
        "routers.lan.rule": "Host(`lan.test`) && ClientIP(`192.0.2.0/24`)",
        "middlewares.lock.basicauth.users": "bob:$apr1$salt$" + "a" * 22}.items()}, "--publish=127.0.0.1:8010:8080",
        port=8080)
    routes = ", ".join(f'{{ backend = "docker:kept"; {keys} }}' for keys in (
        'host = "files.test"; path = "/upload"; max_body = "1G";', 'host = "vpn.test"; allow = "127.0.0.0/8";',
        'host = "lan.test"; rate_limit = { requests = 99; per = "1s"; };'))
    try:
        node.conf.write_text(node.conf.read_text().replace("routes = (", f"routes = ( {routes},", 1))
        node.begin()
        node.wait("www.kept.test", "kept")
        for url, status in {"kept.test/admin": 401, "www.kept.test/admin": 401, "files.test/upload": 401,
                            "vpn.test/": 401, "lan.test/": 403}.items():
            assert node.get(url.partition("/")[0], "/" + url.partition("/")[2]) == status, url
    finally:
        engine.cli("rm", "--force", "kept")


@needs_traefik
def test_traefik_serves_the_same_containers(node, engine):
    """Traefik does not use published ports, so it cannot reach a rootless container. It forgets a sick one."""
    served = engine.served | {"sick": 404} | ({"published": 404} if isinstance(engine, RootlessPodman) else {})
    arguments = (f"--entryPoints.web.address=127.0.0.1:{TRAEFIK}", "--providers.docker.exposedByDefault=false",
                 f"--providers.docker.endpoint=unix://{engine.socket}")
    with traefik(node.folder, {"http": TRAEFIK}, *arguments, ready=["host.test/"]):
        node.port = TRAEFIK
        assert {name: node.get(f"{name}.test") for name in served} == served


def test_forward_auth_names_a_container(node, engine):
    if isinstance(engine, RootlessPodman):
        names = {"published": "published"}
    else:
        names = {"alias": "auth", "name": "unlabelled"}
    labels = on_port("guarded", 8004)
    for name, host in names.items():
        for router, path in ((name, "/"), (f"{name}-denied", "/missing")):
            labels |= {f"traefik.http.routers.x{router}.rule": f"Host(`x{router}.test`)",
                       f"traefik.http.routers.x{router}.middlewares": router,
                       f"traefik.http.middlewares.{router}.forwardauth.address": f"http://{host}:80{path}"}
    engine.run("guarded", labels, "--network=host", port=8004)
    try:
        node.begin()
        for name in names:
            node.wait(f"x{name}.test", "guarded")
            assert node.get(f"x{name}-denied.test") == 404
    finally:
        engine.cli("kill", "guarded")
        engine.cli("rm", "guarded")
    wait_until(lambda: "docker:guarded" not in node.ctl("show", "backend").stdout, 60, "the removal")
    assert "unprotected route" not in node.said()


@pytest.fixture
def alerts(node):
    received = []

    def respond(method, target, headers, body):
        received.append(body.decode())
        return 204, {}, b""

    with CallbackServer(None, "127.0.0.1", ALERTS, respond):
        yield received


@pytest.mark.parametrize("options", [(), ("--rm",)], ids=["kept", "removed"])
def test_crash_raises_an_alert_and_keeps_the_series(node, engine, alerts, options):
    def metrics():
        with urllib.request.urlopen(f"http://127.0.0.1:{STATUS}/metrics") as response:
            return response.read().decode()

    name = "fragile" + "-rm" * len(options)
    series = f'aegislb_backend_servers_usable{{backend="docker:{name}"}}'
    engine.run(name, on_port(name, 8005), "--network=host", *options, port=8005)
    node.begin()
    wait_until(lambda: node.get(f"{name}.test") == name, 60, "the container")
    engine.crash(name)
    node.wait(f"{name}.test", 503)
    assert wait_until(lambda: node.problems("container_down").get(name), what="the problem")["severity"] == "critical"
    assert f"{series} 0\n" in metrics()
    wait_until(lambda: any(f"docker:{name} is down" in alert for alert in alerts), 60, "the alert")
    wait_until(lambda: any("sick" in alert for alert in alerts), 60, "the alert for a container without a backend")
    assert sum(name in alert for alert in alerts) == 1, alerts
    node.ctl("reload") if options else engine.cli("rm", name)
    wait_until(lambda: series not in metrics(), 30, "the end of the series")
    assert name not in node.problems("container_down")


def test_forced_removal_is_no_crash(node, engine):
    engine.run("gone", on_port("gone", 8006), "--network=host", "--stop-timeout=0", port=8006)
    node.begin()
    wait_until(lambda: node.get("gone.test") == "gone", 60, "the container")
    engine.cli("rm", "--force", "gone")
    wait_until(lambda: "docker:gone" not in node.ctl("show", "backend").stdout, 30, "the end of the backend")
    assert "gone" not in node.problems("container_down")


@pytest.mark.skipif(not shutil.which("haproxy"), reason="haproxy is not on PATH")
@pytest.mark.parametrize("allowed", [
    r"^(/v[0-9.]+)?/(containers|events|_ping|version)",  # docker-socket-proxy with CONTAINERS=1
    r"^/v1\.[0-9]+/(containers|events|version)",
    r"^/v1\.24/(containers|events)",
    r"^/(containers|events)",
    r"^/v1\.[0-9]+/events",
], ids=["usual", "versioned", "one-version", "unversioned", "no-containers"])
def test_socket_proxy(node, engine, allowed):
    (node.folder / "haproxy.cfg").write_text(f"""
        listen docker
            mode http
            bind 127.0.0.1:{PROXY}
            timeout connect 1m
            timeout client 10m
            timeout server 10m
            http-request deny unless METH_GET {{ path,url_dec -m reg -i '{allowed}' }}
            server engine {engine.socket}\n""")
    proxy = Process(engine.machine, node.folder / "proxy", "haproxy", "-db", "-f", node.folder / "haproxy.cfg")
    try:
        node.conf.write_text(node.conf.read_text().replace(f"{node.folder}/docker.sock", f"tcp://127.0.0.1:{PROXY}"))
        node.begin()
        if "containers" in allowed:
            wait_served(node, engine)
            assert not node.problems("discovery_failed")
        else:
            wait_until(lambda: "/containers/json: responded with status 403" in str(node.problems("discovery_failed")),
                       60, "the problem")
    finally:
        proxy.kill()


def test_socket_without_permission_is_a_problem(node, engine):
    if engine.user:
        pytest.skip("the socket belongs to this user")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chown(folder, NOBODY, NOBODY)
        os.chmod(engine.folder, 0o711)
        text = node.conf.read_text().replace(f"{node.folder}/docker.sock", str(engine.socket))
        node.conf.write_text(text.replace(str(node.folder), folder) + 'user = "nobody";')
        (node.folder / "socket").symlink_to(f"{folder}/socket")
        node.begin()
        problem = str(wait_until(lambda: node.problems("discovery_failed"), what="the problem"))
        assert "Permission denied" in problem and "the socket's group" in problem
        node.process.kill()
        node.process.wait()


def mismatches(mock, real, path=""):
    """Lists the members of a mock's reply that the real one lacks, or has with another type."""
    if type(mock) is not type(real):
        return [f"{path}: {mock!r}, but really {real!r}"]
    if isinstance(mock, dict):
        return [line for key in mock for line in mismatches(mock[key], real.get(key, ...), f"{path}.{key}")]
    return mismatches(mock[0], real[0], f"{path}[0]") if isinstance(mock, list) and mock else []


def test_mock_has_the_shape_of_dockerd(engine, tmp_path):
    if not isinstance(engine, Dockerd):
        pytest.skip("the mock imitates dockerd")
    mock = docker_mock.Docker(tmp_path / "mock.sock")
    replies = []
    for path in (mock.path, engine.socket):
        with socket.socket(socket.AF_UNIX) as s, http.client.HTTPResponse(s) as stream:
            s.settimeout(60 * lab.SLOW)
            s.connect(str(path))
            s.sendall(b"GET /events HTTP/1.1\r\nHost: engine\r\n\r\n")
            stream.begin()
            if path == mock.path:
                mock.come("shape", 80)
                entry = mock.containers["shape"]
                entry["Status"] += " (healthy)"
                del entry["NetworkSettings"]["Networks"]["other"]
            else:
                engine.run("shape", {"traefik.enable": "true"}, "--network=net", "--expose=80", *HEALTH_CHECK)
            urls = ("/containers/json", "/containers/shape/json", "/containers/none/json", "/v1.999/info", "/version")
            reply = {url: api_get(path, url) for url in (*urls, "/info")}
            assert all(headers["Api-Version"] for _, headers, _ in reply.values())
            reply = {url: {str(status): json.loads(body)} for url, (status, _, body) in reply.items()}
            del reply["/containers/shape/json"]["200"]["NetworkSettings"]["Networks"]["net"]["Aliases"]
            mock.go("shape") if path == mock.path else engine.cli("rm", "--force", "shape")
            while "destroy" not in reply:
                event = json.loads(stream.readline())
                reply[event["Action"]] = event
            replies.append(reply)
    mock.end()
    assert not mismatches(*replies)
