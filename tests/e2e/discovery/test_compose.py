"""Everyday changes with real dockerd and Compose."""

import concurrent.futures
import contextlib
import os
import select
import socket
import socketserver
import threading
import time

import pytest

from harness.lab import assert_within, wait_until
from harness.labs.discovery_lab import DiscoveringTls, login, router
from harness.labs.endpoints import loopback_namespace
from harness.labs.forward_lab import A, C, forward_labs, routes
from harness.peers.engines import IMAGE, NOBODY, engine_on
from harness.peers.threaded_server import ThreadedServer

# On SIGTERM it stops listening, and finishes its requests. It logs each one.
SERVE = ("echo -n $$PAGE >/www/index.html; httpd -f -vv -h /www & pid=$$!; trap 'kill $$pid; sleep 0.1; exit' TERM; "
         "sleep $$DELAY; touch /healthy; wait")


def service(name, labels=(), page=None, delay=None, own=()):
    """With a delay, it has a health check that passes after so many seconds."""
    labels = {"enable": "true", f"http.services.{name}.loadbalancer.server.port": "80",
              **router(name, f"Host(`{name}.test`)", tls="true"), **dict(labels)}
    return {"image": IMAGE, "command": ["sh", "-c", SERVE], "ulimits": {"nofile": 1024, "nproc": 4096},
            "environment": {"PAGE": page or name, "DELAY": delay or 0},
            "labels": {f"traefik.{key}": value.replace("$", "$$") for key, value in labels.items()} | dict(own),
            "healthcheck": {"test": "test -e /healthy", "interval": "500ms", "retries": 1, "start_period": "5m"}
            if delay else {"disable": True}}


@pytest.fixture
def engine():
    with loopback_namespace() as machine, engine_on(machine) as engine:
        yield engine


@pytest.fixture
def node(engine):
    engine.folder.chmod(0o711)
    (engine.folder / "node").mkdir()
    node = DiscoveringTls(engine.folder / "node")
    (node.folder / "docker.sock").symlink_to(engine.socket)
    yield node
    print(node.said())
    node.end()


class Relay(socketserver.BaseRequestHandler):
    """A socket proxy. It holds back the responses to requests that contain `server.holds`."""

    def handle(self):
        with socket.socket(socket.AF_UNIX) as engine:
            engine.connect(self.server.path)
            engine.sendall(request := self.request.recv(65536))
            while self.request not in select.select([self.request, engine], [], [])[0]:
                if self.server.holds and self.server.holds in request:
                    time.sleep(0.05)
                elif data := engine.recv(65536):
                    self.request.sendall(data)
                else:
                    return


def use_relay(node, engine):
    node.pages.append(relay := ThreadedServer(("127.0.0.1", 0), Relay, path=str(engine.socket), holds=None))
    node.conf.write_text(node.conf.read_text().replace(f"{node.folder}/docker.sock", f"tcp://127.0.0.1:{relay.port}"))
    return relay


@contextlib.contextmanager
def visitor(node, host):
    """Sends 50 requests a second, whether or not the earlier ones have ended. Fills the yielded list on exit."""
    seen, done = [], threading.Event()

    def visit():
        return [pool.submit(node.request, host) for _ in iter(lambda: done.wait(0.02), True)]

    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        future = pool.submit(visit)
        try:
            yield seen
        finally:
            done.set()
        seen += [request.result() for request in future.result()]


@pytest.mark.parametrize("fault", ["late", "denied"])
def test_swapped_addresses_after_a_reboot(node, engine, fault):
    engine.write(public=service("public"), secret=service("secret", login("secret")))
    for name in ("public", "secret"):
        engine.compose("up", "--detach", name)
    if fault == "late":
        relay = use_relay(node, engine)
    else:
        os.chown(node.folder, NOBODY, NOBODY)
        engine.socket.chmod(0o666)
        node.conf.write_text(node.conf.read_text() + 'user = "nobody";')
    node.begin()
    node.wait("public.test", "public")
    node.stop()
    address = engine.address("public")
    engine.compose("stop")
    for name in ("secret", "public"):
        engine.compose("start", name)
    assert engine.address("secret") == address
    setattr(relay, "holds", b"GET") if fault == "late" else engine.socket.chmod(0o600)
    node.begin()
    assert [node.get("public.test"), node.get("secret.test")] == [503, 401]
    setattr(relay, "holds", None) if fault == "late" else engine.socket.chmod(0o666)
    node.wait("public.test", "public")


def test_recreation_keeps_the_certificate_and_the_maintenance_page(node, engine):
    def deploy(version):
        engine.write(app=service("app", page=version, delay=3))
        engine.compose("up", "--detach", "--wait")

    deploy("v1")
    node.begin()
    node.await_certificate("app.test")
    with visitor(node, "app.test") as seen:
        deploy("v2")
        node.wait("app.test", "v2")
    assert {200, 503} <= {status for status, _ in seen} <= {200, 502, 503}
    assert node.ctl("set", "host", "app.test", "state", "maint").returncode == 0
    wait_until(lambda: "Down for maintenance" in node.request("app.test")[1], what="the page")
    with visitor(node, "app.test") as seen:
        deploy("v3")
    assert all("Down for maintenance" in page for _, page in seen)
    assert len(set(node.certificates["app.test"])) == 1
    assert node.said().count("certificate issued") == 2  # one is for file.example


def test_error_page_container_responds_for_a_stopped_service(node, engine):
    engine.write(app=service("app"), secret=service("secret", login("secret")),
                 pages=service("pages", router("pages", "HostRegexp(`.+`)", priority="1")))
    engine.compose("up", "--detach")
    node.begin()
    node.wait("app.test", "app")
    engine.compose("stop", "app", "secret")
    node.wait("app.test", "pages")
    assert node.get("secret.test") == 401
    engine.compose("down")
    wait_until(lambda: "docker:" not in node.ctl("show", "backend").stdout, 30, "the removal")
    assert [node.get("app.test"), node.get("secret.test")] == [503, 401]


def test_rolling_update_fails_no_request(node, engine):
    engine.write(app=service("app", delay=1))
    engine.compose("up", "--detach", "--wait")
    node.begin()
    node.wait("app.test", "app")
    with visitor(node, "app.test") as seen:
        for old in (1, 2, 3):
            engine.compose("up", "--detach", "--no-recreate", "--scale=app=2")
            new = f"/containers/p-app-{old + 1}/json"
            wait_until(lambda: engine.get(new)["State"]["Health"]["Status"] == "healthy", 60, "the new replica")
            engine.cli("stop", f"p-app-{old}")
            engine.cli("rm", f"p-app-{old}")
    print(len(seen), "requests")
    assert {status for status, _ in seen} <= {200, 503}
    assert_within(0.02 * sum(status == 503 for status, _ in seen), 0, "the time without a server")


def test_containers_are_listed_although_the_event_stream_is_silent(node, engine):
    relay = use_relay(node, engine)
    clock = node.use_clock()
    node.begin()
    wait_until(lambda: "watching for changes" in node.show(), what="the first list")
    relay.holds = b"/events"
    engine.write(app=service("app"))
    engine.compose("up", "--detach")
    clock.skip(60)
    wait_until(lambda: node.get("app.test") == "app" or time.sleep(0.5), 75, "the periodic list")


def test_copy_from_the_same_compose_file_gets_no_request(towns, authority):
    with forward_labs(towns, authority) as make, contextlib.ExitStack() as stack:
        lab = make(quic="", routes=routes(C))
        other, home = lab.nodes
        for node in lab.nodes:
            node.engine = stack.enter_context(engine_on(lab.town.machine(node.name)))
            node.engine.write(notes=service("notes", router("notes", f"Host(`{A}`)"), own={"aegislb.nodes": home.name}))
            node.changes["top"] = f"""discovery = {{
                docker = {{ socket = "{node.engine.socket}"; entrypoint = "web"; }}; }};"""
        lab.start()
        for node in (home, other):
            node.engine.compose("up", "--detach")
            wait_until(lambda: "docker:notes" in node.ask("show discovery"), 30, "the container")
            wait_until(lambda: lab.get().content == b"notes", 30, "the application")
            assert {lab.get().content for _ in range(10)} == {b"notes"}
        home.kill()
        assert {lab.get().status for _ in range(10)} == {503}
        other.end()
        other.start()
        assert {lab.get(address=other.address).status for _ in range(10)} == {503}
        assert home.engine.compose("logs").count("url:/") >= 20 and "url:" not in other.engine.compose("logs")
