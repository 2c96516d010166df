"""Requests wait for a restarting container. Docker is a mock."""

import base64
import concurrent.futures
import contextlib
import csv
import http.client
import json
import signal
import socket
import subprocess
import threading
import time

import pytest

from harness import release
from harness.lab import SLOW, assert_within, wait_until
from harness.labs.discovery_lab import NO_DNS, PASSWORD, Discovering, login, router
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import CallbackServer

ANN = {"Authorization": "Basic " + base64.b64encode(f"ann:{PASSWORD}".encode()).decode()}
HOST, API = "Host(`a.test`)", "Host(`a.test`) && PathPrefix(`/api`)"


class Host(Discovering):
    """A node and its engine. A container responds with its name and the path. `posts` lists those responses."""

    def __init__(self, folder):
        super().__init__(folder)
        self.engine, self.posts = Docker(folder / "docker.sock"), []
        self.clients, self.finish = concurrent.futures.ThreadPoolExecutor(8), threading.Event()
        self.edit("discovery =", NO_DNS + "discovery =")

    def edit(self, old, new):
        self.conf.write_text(self.conf.read_text().replace(old, new))

    def serve(self, respond):
        self.pages.append(CallbackServer(None, "127.0.0.1", 0, respond))
        return self.pages[-1].port

    def run(self, name, labels, wait="5m", port=None, **options):
        """Starts a container of the Compose service that precedes the "-" in its name."""
        def respond(method, target, headers, body):
            if method == "POST":
                self.posts.append(f"{name} {target}")
            if target == "/slow":
                self.finish.wait()
            return 200, {}, f"{name} {target}".encode()

        others = {"com.docker.compose.project": "p", "com.docker.compose.container-number": "1",
                  "com.docker.compose.service": name.split("-")[0]} | ({"aegislb.restart_wait": wait} if wait else {})
        self.engine.come(name, port or self.serve(respond), others, **options, **labels)

    def send_signal(self, name, number):
        self.engine.event("container", "kill", name * 8, signal=str(int(number)))

    def change(self, name, event, **fields):
        with self.engine.lock:
            self.engine.containers[name] |= fields
        self.engine.event("container", event, name * 8)

    def await_list(self):
        """Waits until the engine's present state is applied."""
        name = f"marker{time.monotonic_ns()}"
        self.run(name, router(name, f"Host(`{name}.test`)"), "off")
        self.wait(f"{name}.test", f"{name} /")

    def await_shown(self, text):
        wait_until(lambda: text in self.show(), what=text)

    def post(self, path="/", host="a.test", headers=()):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=90 * SLOW)) as client:
            client.request("POST", path, b"data", {"Host": host, **dict(headers)})
            response = client.getresponse()
            return response.read().decode() if response.status == 200 else response.status

    def queued(self):
        rows = csv.DictReader(self.ctl("show", "stat").stdout.splitlines())
        return sum(int(row["qcur"] or 0) for row in rows if row["svname"] == "BACKEND")

    def waiting(self, *arguments, **options):
        """Returns the future response to a request that is in a queue."""
        before, response = self.queued(), self.clients.submit(self.post, *arguments, **options)
        wait_until(lambda: response.done() or self.queued() > before, what="the queued request")
        assert not response.done(), (response.result(), self.show())
        return response

    def launch(self):
        self.begin()
        self.await_shown("-> ")


@pytest.fixture
def lb(tmp_path):
    host = Host(tmp_path)
    yield host
    host.finish.set()
    host.end()


def test_requests_wait_through_every_state_of_a_recreation(lb):
    lb.edit('entrypoint =', 'restart_wait = "5m"; entrypoint =')
    lb.edit("routes = (", 'routes = ( { host = "own.test"; backend = "docker:api-p"; },')
    lb.run("wide", router("wide", HOST) | router("other", "Host(`other.test`)", service="api-p")
           | router("docs", HOST + " && PathPrefix(`/api/docs`)", priority="20"), None)
    lb.run("api-1", router("api", API), None)
    lb.launch()
    lb.send_signal("api-1", signal.SIGTERM)
    lb.await_shown("awaits docker:api-p (restart_wait 5m)")
    responses = [lb.waiting("/api", host) for host in ("a.test", "own.test", "other.test")]
    for step in (lambda: lb.change("api-1", "disconnect", NetworkSettings={"Networks": {}}),
                 lambda: lb.change("api-1", "die", State="exited"),
                 lambda: lb.change("api-1", "rename", Names=["/0123_api-1"], State="removing"),
                 lambda: lb.engine.go("api-1"),
                 lambda: lb.run("api-2", router("api", API), None, is_starting=True)):
        step()
        lb.await_list()
        responses.append(lb.waiting("/api"))
    assert [lb.get("a.test"), lb.get("a.test", "/api/docs")] == ["wide /", "wide /api/docs"]
    assert not lb.posts and not lb.problems("route_closed")
    lb.engine.heal("api-2")
    assert [r.result() for r in responses] == lb.posts == ["api-2 /api"] * 8


def test_successor_under_another_name_goes_first(lb):
    lb.run("blue", router("blue", HOST))
    lb.launch()
    lb.engine.crash("blue")
    lb.await_shown("awaits")
    response = lb.waiting()
    lb.run("green", router("green", HOST))
    assert response.result() == "green /"


def test_long_stopped_container_neither_waits_nor_hides_a_wait(lb):
    lb.run("blue", router("blue", HOST) | router("api", API) | router("old", "Host(`old.test`)"))
    lb.engine.crash("blue")
    lb.run("green", router("green", HOST))
    lb.launch()
    assert lb.post(host="old.test") == 503
    lb.engine.crash("green")
    lb.await_list()
    responses = [lb.waiting(), lb.waiting("/api")]
    lb.run("green", router("green", HOST))
    assert [r.result() for r in responses] == ["green /", "green /api"]


def collect_alerts(lb, down_for):
    alerts = []
    port = lb.serve(lambda method, target, headers, body: alerts.append(body.decode()) or (200, {}, b""))
    lb.edit("discovery =", f'''alerts = {{ down_for = "{down_for}s";
        targets = ( {{ type = "webhook"; url = "http://127.0.0.1:{port}/"; }} ); }}; discovery =''')
    return alerts


def test_removal_ends_in_the_wider_route_without_an_alert(lb):
    alerts = collect_alerts(lb, 4 * SLOW)
    lb.run("wide", router("wide", HOST), "1s")
    lb.run("api", router("api", API), f"{3 * SLOW}s")
    lb.launch()
    lb.engine.go("api")
    lb.await_shown("awaits")
    assert lb.post("/api") == 503 and not lb.posts
    lb.wait("a.test", "wide /api", "/api")
    problems = json.loads(lb.ctl("show", "problems", "json").stdout)["problems"]
    assert not [p for p in problems if "api" in str(p["subject"]) and p["severity"] != "notice"]
    lb.engine.crash("wide")
    wait_until(lambda: "docker:wide-p is down" in str(alerts), 60, "the alert for a crash")
    assert "docker:api" not in str(alerts)


@pytest.mark.parametrize("own, stop", [("", signal.SIGTERM), ("SIGWINCH", signal.SIGWINCH), ("usr1", signal.SIGUSR1),
                                       ("SIGRTMIN+3", 37)], ids=["default", "httpd", "haproxy", "systemd"])
def test_only_the_stop_signal_takes_a_replica_out(lb, own, stop):
    for name in ("web-1", "web-2"):
        lb.run(name, router("web", HOST))
        lb.engine.containers[name]["Config"] = {"StopSignal": own}
    lb.launch()
    lb.engine.hold_lists()
    for other in {signal.SIGHUP, signal.SIGUSR1, signal.SIGQUIT, signal.SIGWINCH} - {stop}:
        lb.send_signal("web-2", other)
    lb.send_signal("web-1", stop)
    wait_until(lambda: "web-1" not in lb.show(), what="the removal")
    assert {lb.post() for _ in range(6)} == {"web-2 /"}


def test_running_requests_finish_and_a_survivor_returns(lb):
    lb.run("web", router("web", HOST), f"{10 * SLOW}s")
    lb.run("plain", router("plain", "Host(`plain.test`)"), None)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30 * SLOW)
        lb.run("chat", router("chat", "Host(`chat.test`)"), port=listener.getsockname()[1])
        lb.launch()
        client = socket.create_connection(("127.0.0.1", lb.port), 30 * SLOW)
        upgrade = b"Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"
        client.sendall(b"GET / HTTP/1.1\r\nHost: chat.test\r\n" + upgrade)
        while True:  # skip the health checks
            server = listener.accept()[0]
            with contextlib.suppress(OSError):
                if b"websocket" in server.recv(4096):
                    break
            server.close()
    with client, server:
        server.sendall(b"HTTP/1.1 101 Switching Protocols\r\n" + upgrade)
        assert b" 101 " in client.recv(4096)
        running = lb.clients.submit(lb.post, "/slow")
        wait_until(lambda: lb.posts, what="the slow request")
        for name in ("plain", "chat", "web"):
            lb.send_signal(name, signal.SIGTERM)
        lb.await_shown("awaits docker:web-p")
        response = lb.waiting()
        lb.finish.set()
        assert [lb.post(host="plain.test"), running.result(), response.result()] == ["plain /", "web /slow", "web /"]
        server.sendall(b"\x81\x00")
        assert client.recv(2) == b"\x81\x00"


def test_waiting_request_gets_the_new_middleware(lb):
    plain = {}
    for name in ("login", "allow", "strip"):
        plain |= router(name, f"{HOST} && PathPrefix(`/{name}`)")
    guarded = plain | login("login") | {
        "http.routers.allow.middlewares": "allow", "http.middlewares.allow.ipallowlist.sourcerange": "10.0.0.0/8",
        "http.routers.strip.middlewares": "strip", "http.middlewares.strip.stripprefix.prefixes": "/strip"}
    lb.run("web-1", plain)
    lb.launch()
    lb.engine.go("web-1")
    lb.await_shown("awaits")
    responses = [lb.waiting("/login"), lb.waiting("/allow"), lb.waiting("/login", headers=ANN), lb.waiting("/strip/x")]
    lb.run("web-2", guarded)
    assert [r.result() for r in responses] == [401, 403, "web-2 /login", "web-2 /x"]
    lb.engine.go("web-2")
    lb.await_shown("awaits")
    assert [lb.post("/login"), lb.post("/allow")] == [401, 403]
    responses = [lb.waiting("/login", headers=ANN), lb.waiting("/strip/x")]
    lb.run("web-3", plain)
    assert [r.result() for r in responses] == ["web-3 /login", "web-3 /strip/x"] and len(lb.posts) == 4


@pytest.mark.parametrize("definer", ["web", "sso"])
def test_whole_stack_restarts_behind_forwardauth(lb, definer):
    port = lb.serve(lambda method, target, headers, body: (200 if headers["Authorization"] else 401, {}, b""))
    labels = {"web": router("web", HOST, middlewares="sso"), "sso": router("sso", "Host(`sso.test`)")}
    labels[definer]["http.middlewares.sso.forwardauth.address"] = f"http://sso:{port}/"
    lb.run("sso-1", labels["sso"], port=port)
    lb.run("web-1", labels["web"])
    lb.launch()
    lb.send_signal("sso-1", signal.SIGTERM)
    lb.await_shown("awaits")
    responses = [lb.waiting(), lb.waiting(headers=ANN)]
    for step in (lambda: lb.engine.go("sso-1"), lambda: lb.engine.go("web-1"), lambda: lb.run("web-2", labels["web"]),
                 lambda: lb.run("sso-2", labels["sso"], port=port, is_starting=True)):
        step()
        lb.await_list()
        responses.append(lb.waiting(headers=ANN))
    lb.engine.heal("sso-2")
    assert [r.result() for r in responses] == [401] + ["web-2 /"] * 5


def test_node_that_starts_before_the_engine_waits(lb):
    lb.run("web", router("web", HOST))
    lb.launch()
    lb.stop()
    lb.engine.end()
    lb.engine.crash("web")
    lb.begin()
    response = lb.waiting()
    lb.engine.begin()
    lb.await_shown("awaits")
    lb.run("web", router("web", HOST))
    assert response.result() == "web /"


def test_crash_loop_is_batched(lb):
    lb.run("web", router("web", HOST))
    lb.launch()
    before, start = lb.reloads(), time.monotonic()
    for _ in range(30):
        lb.engine.crash("web")
        time.sleep(0.05)
        lb.change("web", "start", State="running")
        time.sleep(0.05)
    assert lb.post() == "web /"
    assert 0 < lb.reloads() - before <= 8 + 4 * (time.monotonic() - start)


def test_start_is_listed_at_once_even_during_a_list(lb):
    lb.run("web", router("web", HOST))
    lb.launch()
    lb.engine.hold_lists()
    lb.send_signal("web", signal.SIGTERM)
    wait_until(lambda: lb.engine.held, what="the list")
    lb.engine.crash("web")
    response = lb.waiting()
    lb.change("web", "start", State="running")
    start = time.monotonic()
    lb.engine.permits.release(100)
    assert response.result() == "web /"
    assert_within(time.monotonic() - start, 0.5 * SLOW, "the release")


def test_label_values(lb):
    values = {"2m": 120000, "1m30s": 90000, "10 min": 600000, "Off": None, "0": None, "11m": 7000, "60": 7000}
    lb.edit('entrypoint =', 'restart_wait = "7s"; entrypoint =')
    for i, value in enumerate(values):
        lb.run(f"c{i}", router(f"c{i}", f"Host(`c{i}.test`)"), value)
    lb.launch()
    shown = json.loads(lb.ctl("show", "discovery", "json").stdout)
    assert [route.get("restart_wait_ms") for route in shown["routes"]] == list(values.values())
    assert [note.split(";")[0] for note in shown["skipped"]] == [
        'c5: aegislb.restart_wait: found "11m"', 'c6: aegislb.restart_wait: found "60"']


def test_latest_release_reads_the_saved_routes(lb):
    lb.run("web", router("web", HOST))
    lb.run("new", router("new", "Host(`new.test`)"), is_starting=True)
    lb.launch()
    lb.stop()
    assert "awaits" in (lb.folder / "state/discovered.conf").read_text()
    output = subprocess.check_output([release.built_tree() / "aegislb", "-f", lb.conf, "--explain",
                                      "a.test"], text=True, stderr=subprocess.STDOUT)
    assert "docker:web-p" in output and "warning: " + str(lb.folder / "state") not in output


def test_lifetimes_beyond_a_minute(lb):
    lb.run("web", router("web", HOST))
    lb.run("old", router("old", "Host(`old.test`)"), "50s")
    clock = lb.use_clock()
    lb.launch()
    lb.engine.go("web")
    lb.engine.crash("old")
    lb.await_shown("awaits docker:old-p")
    response = lb.waiting()
    lb.await_list()
    clock.skip(55)
    lb.await_list()  # a new list must not renew the wait
    clock.skip(5)
    wait_until(lambda: "awaits docker:old-p" not in lb.show(), what="the end of the shorter wait")
    lb.await_list()
    lb.run("web", router("web", HOST))
    assert response.result() == "web /"
    lb.stop()
    lb.begin()
    assert lb.get("old.test") == 503 and "awaits" not in lb.show()


def test_crash_loop_that_serves_every_request_raises_the_alert(lb):
    collect_alerts(lb, 3)
    lb.run("web", router("web", HOST))
    lb.launch()

    def crash():
        with lb.engine.lock:
            lb.engine.containers["web"]["State"] = "restarting"
        lb.engine.event("container", "die", "web" * 8, exitCode="1")
        lb.await_shown("awaits")
        response = lb.waiting()
        time.sleep(1.1)
        lb.change("web", "start", State="running")
        assert response.result() == "web /"
        time.sleep(1.1)  # the alerts see it as up
        return "firing: backend docker:web-p is down" in lb.said()

    assert any(crash() for _ in range(8)), lb.said()


@pytest.mark.parametrize("wait", [None, "5m"])
def test_unhealthy_forwardauth_container_still_decides(lb, wait):
    port = lb.serve(lambda method, target, headers, body: (200 if headers["Authorization"] else 401, {}, b""))
    lb.run("sso", router("sso", "Host(`sso.test`)"), wait, port=port)
    lb.run("web", router("web", HOST, middlewares="sso")
           | {"http.middlewares.sso.forwardauth.address": f"http://sso:{port}/"}, wait)
    lb.launch()
    lb.engine.sicken("sso")
    lb.await_list()
    assert "-> docker:web-p" in lb.show()
    assert [lb.post(), lb.post(headers=ANN)] == [401, "web /"]


def test_new_process_awaits_a_removed_container(lb):
    lb.run("wide", router("wide", HOST))
    lb.run("api-1", router("api", API))
    lb.launch()
    lb.engine.go("api-1")
    lb.await_list()
    before = lb.waiting("/api")
    wait_until(lambda: lb.ctl("upgrade").returncode == 0, what="an upgrade between reloads")
    assert before.result() == 503
    after = lb.waiting("/api")
    lb.await_list()
    lb.run("api-2", router("api", API))
    assert [after.result()] == lb.posts == ["api-2 /api"]
