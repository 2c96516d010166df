"""Everyday changes with real dockerd and Compose."""

import concurrent.futures
import contextlib
import json
import os
import select
import socket
import socketserver
import threading
import time
from pathlib import Path
from unittest import mock

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, assert_within, wait_until
from harness.labs.cluster.forward_lab import A, C, forward_labs, routes
from harness.labs.discovery_lab import DiscoveringTls, login, router
from harness.labs.endpoints import loopback_namespace
from harness.peers.engines import IMAGE, NOBODY, engine_on
from harness.peers.threaded_server import ThreadedServer
from harness.slow_clock import SlowClock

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
    """Sends 20 requests a second, whether or not the earlier ones have ended. Fills the yielded list on exit."""
    seen, done = [], threading.Event()

    def visit():
        return [pool.submit(node.request, host) for _ in iter(lambda: done.wait(0.05), True)]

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
    """A deployment stops the old replica as soon as the new one is healthy, so the node must add that one at once.

    On the slow clock, a list that is batched with later events would take 50 s or more.
    """
    script = SERVE.replace("sleep $$DELAY; touch /healthy; ", "")
    engine.write(app=service("app", delay=1) | {"command": ["sh", "-c", script]})
    engine.compose("up", "--detach")
    engine.cli("exec", "p-app-1", "touch", "/healthy")
    clock = node.use_clock(SlowClock)
    node.begin()
    node.wait("app.test", "app")
    with visitor(node, "app.test") as seen:
        for old in (1, 2):
            engine.compose("up", "--detach", "--no-recreate", "--scale=app=2")
            new = f"p-app-{old + 1}"
            with clock.slowed():
                engine.set_health(new, True)
                wait_until(lambda: f"docker:app,{new}," in node.reply_to("show stat"), what="the new replica")
            engine.cli("stop", f"p-app-{old}")
            engine.cli("rm", f"p-app-{old}")
    assert {status for status, _ in seen} == {200}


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


def faults(node):
    problems = json.loads(node.reply_to("show problems json"))["problems"]
    return {(p["subject"], p["severity"]) for p in problems if p["severity"] != "notice"}


def await_health(engine, name, status):
    wait_until(lambda: engine.get(f"/containers/p-{name}-1/json")["State"]["Health"]["Status"] == status, 60, status)


def checked(name, seconds, **options):
    """Its health check runs at this interval, and passes from the start."""
    check = {"test": "test -e /healthy", "interval": f"{seconds * SLOW:g}s", "retries": 1}
    return service(name, **options) | {"healthcheck": check}


def test_pause_leaves_the_result_of_the_health_check_as_it_was(node, engine):
    """Docker calls a container unhealthy from a pause until its next check passes, and has no event if that fails."""
    engine.write(app=checked("app", 6), sick=checked("sick", 6), new=checked("new", 3600))
    engine.compose("up", "--detach")
    node.begin()
    for name in ("app", "sick"):
        wait_until(lambda name=name: node.get(f"{name}.test") == name or time.sleep(0.2), 60, "the first check")
    engine.compose("exec", "-T", "sick", "rm", "/healthy")
    engine.compose("pause")
    wait_until(lambda: node.show().count("(paused)") == 3, what="the pause")
    wait_until(lambda: "-> docker:" not in node.show(), what="its reload")
    engine.compose("unpause")
    start = time.monotonic()
    node.wait("app.test", "app")
    assert engine.get("/containers/p-app-1/json")["State"]["Health"]["Status"] == "unhealthy"
    assert_within(time.monotonic() - start, 1 * SLOW, "the return")
    node.wait("sick.test", "sick")
    assert node.get("new.test") == 503 and faults(node) == {("p-new-1", "warning")}
    wait_until(lambda: node.get("sick.test") == 503 or time.sleep(0.2), 30, "the failed check")
    assert node.get("app.test") == "app" and faults(node) == {("p-new-1", "warning"), ("p-sick-1", "critical")}


@pytest.mark.long
def test_commit_and_a_short_pause_fail_no_request_with_restart_wait(node, engine):
    engine.write(app=checked("app", 15, own={"aegislb.restart_wait": f"{8 * SLOW:g}s"}))
    engine.compose("up", "--detach", "--wait")
    node.begin()
    node.wait("app.test", "app")
    with visitor(node, "app.test") as seen:
        engine.cli("commit", "p-app-1")
        engine.compose("pause")
        wait_until(lambda: "awaits" in node.show(), what="the wait")
        engine.compose("unpause")
        node.wait("app.test", "app")
    assert set(seen) == {(200, "app")}


@pytest.mark.parametrize("wait", ["5m", pytest.param("off", marks=pytest.mark.long)])
def test_deploy_is_a_notice_for_two_minutes(node, engine, wait):
    own = {"aegislb.restart_wait": wait}
    engine.write(app=service("app", delay=1, own=own))
    engine.compose("up", "--detach", "--wait")
    clock = node.use_clock()
    node.begin()
    node.wait("app.test", "app")
    engine.write(app=service("app", delay=3600, own=own))
    if wait != "off":  # as while depends_on holds the new container back
        engine.compose("up", "--no-start")
        assert wait_until(lambda: node.problems("container_down"), what="the stop") and not faults(node)
    engine.compose("up", "--detach")
    wait_until(lambda: "not passed yet" in str(node.problems("container_down")), what="the start")
    assert not faults(node) and "remove it" not in node.ctl("show", "problems").stdout
    assert node.ctl("diagnose", "--check", "app.test").returncode != 0
    clock.skip(120)
    wait_until(lambda: ("p-app-1", "critical") in faults(node), what="the fault")


@pytest.mark.parametrize("signal", ["TERM", "WINCH"])
def test_failed_health_check_during_a_graceful_stop_is_no_fault(node, engine, signal):
    """Many applications close their port first, and then finish their work."""
    command = f"httpd -h /www; trap 'rm /healthy' {signal}; touch /healthy; while :; do sleep 0.1; done"
    engine.write(app=service("app", delay=1, own={"aegislb.restart_wait": "5m"})
                 | {"command": ["sh", "-c", "echo -n app >/www/index.html; " + command], "stop_signal": "SIG" + signal})
    engine.compose("up", "--detach", "--wait")
    clock = node.use_clock()
    node.begin()
    node.wait("app.test", "app")
    engine.cli("kill", "--signal", signal, "p-app-1")
    wait_until(lambda: "check is failing" in str(node.problems("container_down")), what="the failed check")
    assert not faults(node)
    clock.skip(120)
    wait_until(lambda: ("p-app-1", "critical") in faults(node), what="the fault of a stop that does not end")


def test_one_off_container_is_no_server(node, engine):
    gate = {"http.routers.app.middlewares": "gate", "http.middlewares.gate.forwardauth.address": "http://sso/"}
    engine.write(app=service("app", gate), sso=service("sso") | {"labels": {}}, dev=service("dev") | {"ports": ["80"]},
                 migrate=service("migrate", router("migrate", "Host(`app.test`)", tls="true", priority="1")))
    engine.compose("up", "--detach", "app", "sso")
    node.begin()
    node.wait("app.test", "app")
    for name in ("app", "sso", "migrate"):
        engine.compose("run", "--detach", f"--name=backup-{name}", name, "sleep", "300")
    engine.compose("run", "--detach", "--name=console", "dev")
    hint = wait_until(lambda: node.problems("container_down").get("console"), what="the hint")
    assert "--service-ports" in str(hint) and "backup-app" not in node.problems("container_down")
    node.wait("dev.test", 503)
    assert "backup" not in node.ctl("show", "stat").stdout
    assert node.ctl("diagnose", "--check", "app.test").returncode == 0 and not faults(node)
    engine.compose("run", "--detach", "--service-ports", "dev")
    node.wait("dev.test", "dev")


def test_container_of_a_pre_start_hook_is_no_server(node, engine):
    """The hook's container has the project and service labels of `sso`."""
    def running_hook():
        assert not deploy.done(), deploy.result()
        return engine.cli("ps", "--format={{.Names}}", "--filter=label=com.docker.compose.hook")

    gate = {"http.routers.app.middlewares": "gate", "http.middlewares.gate.forwardauth.address": "http://sso/"}
    hooks = [{"command": ["sh", "-c", "until test -e /done; do sleep 0.1; done"]}]
    engine.write(app=service("app", gate), sso=service("sso") | {"labels": {}, "pre_start": hooks})
    node.begin()
    try:
        engine.compose("up", "--detach", "app")
    except AssertionError as error:
        if "pre_start" not in str(error):
            raise
        pytest.skip("pre_start needs Compose 5.3")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        deploy = pool.submit(engine.compose, "up", "--detach", "sso")
        hook = wait_until(running_hook, 60, "the hook")
        try:
            engine.cli("start", "p-sso-1")
            node.wait("app.test", "app")
            assert hook not in node.ctl("show", "stat").stdout + node.show() + node.said()
            assert [node.get("app.test") for _ in range(6)] == ["app"] * 6
        finally:
            engine.cli("exec", hook, "touch", "/done", check=False)
    assert node.get("app.test") == "app"


@pytest.mark.long
def test_hot_upgrade_with_containers_in_each_state(node, engine):
    old = release.built_tree()
    names = ("serving", "starting", "stopping", "restarting", "unhealthy", "paused", "stopped", "removed")
    services = {name: service(name, login(name), own={"aegislb.restart_wait": "5m"}) for name in names}
    services["starting"] |= {key: service("starting", delay=3600)[key] for key in ("environment", "healthcheck")}
    services["unhealthy"]["healthcheck"] = checked("unhealthy", 0.5)["healthcheck"]
    services["stopping"]["command"][2] = "trap '' TERM; " + SERVE.replace("trap", ": ")
    services["restarting"]["command"][2] = "test -e /www/broken && exit 1; " + SERVE
    services["restarting"]["restart"] = "always"
    engine.write(**services, wide=service("wide", router("wide", "HostRegexp(`.+`)", priority="1")))
    engine.compose("up", "--detach")
    with mock.patch("harness.labs.discovery_lab.AEGISLB", release.install(old, node.folder)):
        node.begin()
    ann = {"Authorization": "Basic YW5uOnNlY3JldA=="}
    wait_until(lambda: node.show().count("-> docker:") == len(names), 60, "all but one container")

    engine.compose("exec", "-T", "unhealthy", "rm", "/healthy")
    engine.compose("exec", "-T", "restarting", "sh", "-c", "touch /www/broken; kill 1")
    engine.compose("pause", "paused")
    engine.compose("stop", "stopped")
    engine.compose("rm", "--stop", "--force", "removed")
    await_health(engine, "unhealthy", "unhealthy")
    wait_until(lambda: node.show().count("awaits") == len(names) - 2, 60, "the states")
    engine.compose("kill", "--signal=TERM", "stopping")
    wait_until(lambda: "awaits docker:stopping" in node.show(), what="the stop")
    release.install(Path(AEGISLB).parent, node.folder)
    with visitor(node, "removed.test") as seen:
        wait_until(lambda: node.ctl("upgrade").returncode == 0, what="an upgrade between reloads")
        wait_until(lambda: node.said().count("connected to Docker") == 2, what="the new process's list")
        wait_until(lambda: "not applied yet" not in node.show(), what="its reload")
    assert {status for status, _ in seen} == {401} and {node.get(f"{name}.test") for name in names} == {401}
    assert [node.get(f"{name}.test", headers=ann) for name in names[:3:2]] == ["serving", "stopping"]

    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = {name: pool.submit(node.get, f"{name}.test", headers=ann) for name in (names[1], *names[4:])}
        wait_until(lambda: node.ctl("show", "problems").stdout.count("1 request waits") == len(waiting), what="waits")
        engine.compose("unpause", "paused")
        for name in ("starting", "unhealthy"):
            engine.compose("exec", "-T", name, "touch", "/healthy")
        engine.compose("up", "--detach", "stopped", "removed")
        assert all(response.result() == name for name, response in waiting.items())
    assert "awaits docker:restarting" in node.show()
