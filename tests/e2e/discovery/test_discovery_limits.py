"""A limit that keeps containers from being served is listed as a problem. Docker is a mock."""

import pytest

from harness.lab import wait_until
from harness.labs.discovery_lab import NO_DNS, node, router  # noqa: F401
from harness.peers.docker_mock import Docker


@pytest.fixture
def engine(tmp_path):
    return Docker(tmp_path / "docker.sock")


@pytest.fixture
def lb(node, engine):  # noqa: F811
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    return node


def start(lb, engine, count, labels=lambda name: {}):
    port = lb.page("web")
    for name in (f"c{i:04}" for i in range(count)):
        engine.come(name, port, **router(name, f"Host(`{name}.test`)") | labels(name))
    lb.begin()
    wait_until(lambda: "c0000.test" in lb.show() and "not applied yet" not in lb.show(), 60, "the containers")


def limit_of(lb):
    return "".join(problem["text"] for problem in lb.problems("discovery_limit").values())


def test_too_many_containers_are_a_problem_until_they_fit(lb, engine):
    start(lb, engine, 1026)
    assert "c1024: 1026 running containers are enabled, but the limit is 1024" in limit_of(lb)
    assert lb.get("c1025.test") == 404 and "the limit is 1024" in lb.ctl("diagnose", "c1025.test").stdout
    engine.go("c0001")
    engine.go("c0002")
    lb.wait("c1025.test", "web")
    assert not limit_of(lb) and "limit" not in lb.show()


@pytest.mark.parametrize("what, labels", [
    ("1024 services", lambda name: {f"http.services.{name}-{i}.loadbalancer.server.port": "9" for i in range(60)}),
    ("4096 routers", lambda name: {f"http.routers.{name}-{i}.rule": f"Host(`{name}-{i}.test`)" for i in range(210)}),
    ("4096 routes", lambda name: {f"http.routers.{name}-{i}.rule": "||".join(
        f"Host(`{name}-{i}-{k}.test`)" for k in range(52)) for i in range(4)} | router(
            name, f"Host(`{name}.test`)", priority="9999")),
    ("4096 middlewares", lambda name: {f"http.middlewares.{name}-{i}.compress": "true" for i in range(210)}),
], ids=["services", "routers", "routes", "middlewares"])
def test_other_limits_of_all_containers(lb, engine, what, labels):
    start(lb, engine, 20, labels)
    assert f"more than {what}" in limit_of(lb)


def test_backends_of_the_file_leave_no_room(lb, engine):
    backends = ",".join(f'{{ name = "b{i}"; servers = "127.0.0.1:9"; health = "off"; }}' for i in range(4090))
    lb.conf.write_text(lb.conf.read_text() + f"backends = ({backends});")
    start(lb, engine, 10)
    assert "the limit of 4096 backends" in limit_of(lb) and lb.get("c0000.test") == "web"
