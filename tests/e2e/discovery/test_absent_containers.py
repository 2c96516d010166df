"""A service keeps its routers and guards while its containers are away. Docker is a mock."""

import base64
import json
import subprocess

import pytest

from harness import release
from harness.lab import assert_within, wait_until
from harness.labs.discovery_lab import NO_DNS, PASSWORD, login, node, router  # noqa: F401
from harness.peers.docker_mock import Docker

ANN = {"Authorization": "Basic " + base64.b64encode(f"ann:{PASSWORD}".encode()).decode()}
HOST, ADMIN, API = "Host(`a.test`)", "Host(`a.test`) && PathPrefix(`/admin`)", "Host(`a.test`) && PathPrefix(`/api`)"
ENVIRONMENT = {"running_as_root", "descriptors_low", "memory_lock_limit"}
absences = pytest.mark.parametrize("leave", [Docker.crash, Docker.go, Docker.sicken], ids=lambda f: f.__name__)


@pytest.fixture
def engine(tmp_path):
    return Docker(tmp_path / "docker.sock")


@pytest.fixture
def lb(node, engine):  # noqa: F811
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    return node


def add_routes(lb, routes):
    lb.conf.write_text(lb.conf.read_text().replace("routes = (", f"routes = ( {routes},"))


def await_absent(lb, count=1):
    wait_until(lambda: lb.show().count("closed: no container") == count, what="the next list")


@absences
def test_service_keeps_its_route_and_login(lb, engine, leave):
    engine.come("web", lb.page("web"), **router("web", HOST), **router("admin", ADMIN), **login("admin"))
    lb.begin()
    lb.wait("a.test", "web")
    leave(engine, "web")
    await_absent(lb, 2)
    for command in ("reload", "upgrade"):
        assert lb.ctl(command).returncode == 0
        wait_until(lambda: "connected" in lb.show() and "not applied yet" not in lb.show(), what="the engine")
        assert [lb.get("a.test"), lb.get("a.test", "/admin"), lb.get("a.test", "/admin", ANN)] == [503, 401, 503]
    assert lb.get("other.test") == 404 and not lb.problems("route_closed")
    assert "container web" in lb.ctl("explain", "a.test").stdout
    assert "container web" in lb.ctl("diagnose", "a.test").stdout


@absences
@pytest.mark.parametrize("wider", ["container", "error pages", "file"])
def test_wider_route_takes_over_unless_that_skips_a_guard(lb, engine, leave, wider):
    if wider == "file":
        add_routes(lb, f'{{ host = "a.test"; servers = ["127.0.0.1:{lb.page("wide")}"]; }}')
    else:
        engine.come("wide", lb.page("wide"), **router("wide", HOST if wider == "container" else "HostRegexp(`.+`)"))
    engine.come("web", lb.page("web"), **router("api", API, middlewares="limit"), **router("admin", ADMIN),
                **login("admin"), http__middlewares__limit__ratelimit__average="1000",
                http__middlewares__limit__ratelimit__burst="1000",
                **router("block", HOST + " && Path(`/metrics`)", service="noop@internal"),
                **router("odd", HOST + " && Path(`/odd`)", middlewares="unknown"))
    lb.begin()
    lb.wait("a.test", "web", "/api")
    leave(engine, "web")
    lb.wait("a.test", "wide", "/api")
    assert [lb.get("a.test", path) for path in ("/", "/admin", "/metrics", "/odd")] == ["wide", 401, 503, 503]
    assert lb.get("a.test", "/admin", ANN) == 503
    assert "wide" not in [lb.get("a.test", path) for path in ("//admin", "/%61dmin", "/admin/../x", "/x/../admin")]


@pytest.mark.parametrize("user, result", [("ann", "wide"), ("bob", 503)])
def test_wider_route_needs_the_same_login(lb, engine, user, result):
    engine.come("wide", lb.page("wide"), **router("wide", HOST), **login("wide", user))
    engine.come("web", lb.page("web"), **router("admin", ADMIN), **login("admin"))
    engine.crash("web")
    lb.begin()
    await_absent(lb)
    assert lb.get("a.test", "/admin", ANN) == result


def test_errors_middleware_responds_for_the_stopped_service(lb, engine):
    engine.come("pages", lb.page("sorry"), http__middlewares__pages__errors__status="503",
                http__middlewares__pages__errors__service="pages", http__middlewares__pages__errors__query="/")
    engine.come("web", lb.page("web"), **router("web", HOST, middlewares="pages"))
    engine.crash("web")
    lb.begin()
    await_absent(lb)
    assert lb.request("a.test") == (503, "sorry")


def test_removed_service_ends_after_a_minute_and_raises_no_alarm(lb, engine):
    engine.come("web", lb.page("web"), **router("web", HOST))
    clock = lb.use_clock()
    lb.begin()
    lb.wait("a.test", "web")
    began = clock.now()
    engine.go("web")
    await_absent(lb)
    clock.skip(45)
    engine.come("other", lb.page("other"), **router("other", "Host(`b.test`)"))  # a new list must not renew the minute
    lb.wait("b.test", "other")
    assert lb.get("a.test") == 503 or clock.now() - began >= 60
    clock.skip(10)
    wait_until(lambda: lb.get("a.test") != 503, 30, "the end of the service")
    assert lb.get("a.test") == 404 and clock.now() - began >= 60
    assert_within(clock.now() - began, 75, "seconds until the service ends")
    assert "docker:web" not in lb.ctl("show", "backend").stdout and not lb.problems("container_down")


def test_forgotten_container_disturbs_nothing(lb, engine):
    engine.come("old", 1, **router("web", HOST), **login("web", "bob"), http__services__web__loadbalancer__typo="1",
                **router("sso", "Host(`old.test`)", middlewares="sso"),
                **router("lost", "Host(`lost.test`)", middlewares="lost@file", entrypoints="websecure,gone"),
                http__middlewares__sso__forwardauth__address="http://gone:80/")
    engine.crash("old")
    engine.come("web", lb.page("web"), **router("web", HOST), **login("web"))
    lb.begin()
    lb.wait("a.test", 401)
    assert lb.get("a.test", "/", ANN) == "web"
    assert {lb.get(host) for host in ("old.test", "lost.test") for _ in range(30)} == {503}
    assert {p["kind"] for p in json.loads(lb.ctl("show", "problems", "json").stdout)["problems"]} <= ENVIRONMENT
    assert lb.show().endswith("# skipped\n") and "discovered.conf" not in lb.said()
    assert "auth" not in lb.ctl("show", "backend").stdout


@pytest.mark.parametrize("successor", ["web", "web-2"])
def test_new_labels_of_a_service_apply_at_once(lb, engine, successor):
    compose = {f"com.docker.compose.{key}": "1" for key in ("project", "service", "container-number")}
    engine.come("web", lb.page("old"), **router("admin", ADMIN), **login("admin"))
    engine.containers["web"] |= {"Id": "old"}
    engine.containers["web"]["Labels"] |= compose if successor != "web" else {}
    lb.begin()
    lb.wait("a.test", 401, "/admin")
    engine.go("web")
    engine.come(successor, lb.page("new"), **router("web", HOST))
    engine.containers[successor]["Labels"] |= compose
    lb.wait("a.test", "new", "/admin")


def test_open_container_does_not_inherit_a_guarded_host(lb, engine):
    engine.come("web", lb.page("web"), **router("web", HOST), **login("web"))
    engine.come("copy", lb.page("copy"), **router("copy", HOST))
    engine.crash("web")
    lb.begin()
    await_absent(lb)
    assert lb.get("a.test") == 401
    assert "container web" in lb.problems("route_protected")["a.test"]["text"]
    engine.come("copy", lb.page("copy"), **router("copy", HOST), **login("copy", "ann", "bob"))
    wait_until(lambda: lb.get("a.test", "/", ANN) == "copy", what="the container with its own login")
    assert not lb.problems("route_protected")


def test_many_stopped_containers_leave_room_for_the_running(lb, engine):
    for i in range(80):
        engine.come(f"old{i}", 1, **router("r", " || ".join(f"Host(`{i}-{k}.test`)" for k in range(60))))
        engine.crash(f"old{i}")
    engine.come("web", lb.page("web"), **router("web", HOST))
    lb.begin()
    wait_until(lambda: lb.get("a.test") == "web", 60, "the running container")
    assert lb.get("0-0.test") == 503 and "routers are not kept" in lb.show()


@pytest.mark.parametrize("guard, is_published", [
    ('deny = ["192.0.2.0/24"]', False), ('deny = ["192.0.2.0/24"]', True), ('allow = ["127.0.0.0/8"]', False)])
def test_site_that_gains_a_guard_does_not_open_a_labelled_path(lb, engine, guard, is_published):
    engine.come("web", lb.page("web"), **router("admin", ADMIN), **login("admin"))
    target = f'servers = ["127.0.0.1:{lb.page("web")}"]' if is_published else 'backend = "docker:web"'
    add_routes(lb, f'{{ host = "a.test"; {target}; }}')
    lb.begin()
    lb.wait("a.test", 401, "/admin")
    lb.conf.write_text(lb.conf.read_text().replace(target, f"{target}; {guard}"))
    assert lb.ctl("reload").returncode == 0
    assert [lb.get("a.test"), lb.get("a.test", "/admin")] == ["web", 401]
    assert "web" not in [lb.get("a.test", path) for path in ("//admin", "/%61dmin", "/admin/../x", "/admin;x")]
    assert list(lb.problems("route_protected")) == ["a.test"] and not lb.problems("open_door")
    assert "of container web" in lb.ctl("explain", "a.test/admin").stdout


@pytest.mark.parametrize("labels", [router("old", "HostRegexp(`^.+$`)", middlewares="gone@file"),
                                    router("old", "PathPrefix(`/api`) || PathPrefix(`/dashboard`)") | login("old")],
                         ids=["redirect", "dashboard"])
def test_stopped_traefik_does_not_close_other_hosts(lb, engine, labels):
    engine.come("traefik", 1, **labels)
    engine.crash("traefik")
    engine.come("web", lb.page("web"), **router("web", HOST))
    lb.begin()
    lb.wait("a.test", "web", "/api")


def test_path_that_a_stopped_container_closes_on_a_working_host_is_reported(lb, engine):
    engine.come("old", 1, **router("api", API, middlewares="gone"))
    engine.crash("old")
    engine.come("web", lb.page("web"), **router("web", HOST))
    lb.begin()
    lb.wait("a.test", "web")
    assert lb.get("a.test", "/api") == 503
    assert "container old" in lb.problems("route_protected")["a.test"]["text"]


def test_latest_release_prefers_the_saved_router_of_the_running_container(lb, engine):
    engine.come("old", 1, **router("old", HOST + " || Host(`b.test`)"))
    engine.crash("old")
    engine.come("web", lb.page("web"), **router("web", HOST))
    lb.begin()
    wait_until((lb.folder / "state/discovered.conf").exists, what="the saved routes")
    program = release.built_tree() / "aegislb"
    assert "docker:web" in subprocess.check_output([program, "-f", lb.conf, "--explain", "a.test"], text=True)
