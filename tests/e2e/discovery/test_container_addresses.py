"""A request reaches only an address that the engine has named for its service. Docker is a mock."""

import shutil
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.labs.discovery_lab import Discovering, node, router  # noqa: F401
from harness.peers.docker_mock import Docker
from harness.slow_clock import SlowClock


@pytest.fixture
def engine(tmp_path):
    return Docker(tmp_path / "docker.sock")


@pytest.fixture
def lb(node, engine):  # noqa: F811
    """Serves the containers a and b, and has saved them."""
    for name in "ab":
        engine.come(name, node.page(name), **{f"http.routers.{name}.rule": f"Host(`{name}.test`)"})
    node.begin()
    node.wait("b.test", "b")
    wait_until((node.folder / "state/discovered.conf").exists, what="the saved routes")
    return node


def swap_addresses(lb, engine):
    a, b = engine.containers["a"], engine.containers["b"]
    a["Ports"], b["Ports"] = b["Ports"], a["Ports"]
    lb.pages[0].word, lb.pages[1].word = b"b", b"a"


@pytest.mark.parametrize("fault", ["absent", "late"])
def test_saved_address_waits_for_the_engine(lb, engine, fault):
    lb.stop()
    swap_addresses(lb, engine)
    engine.end() if fault == "absent" else engine.hold_lists()
    lb.begin()
    for command in ("reload", "upgrade", "reload"):
        assert lb.get("a.test") == 503 and lb.get("file.example") == "file"
        assert lb.ctl(command).returncode == 0
    assert lb.get("a.test") == 503
    assert "get 503 until" in lb.show()
    assert wait_until(lambda: lb.problems("discovery_failed"), what="the problem")["n"]["severity"] == "critical"
    engine.begin() if fault == "absent" else engine.permits.release(100)
    wait_until(lambda: lb.get("a.test") != 503, what="the confirmation")
    assert lb.get("a.test") == "a" and not lb.problems("discovery_failed")


@pytest.mark.parametrize("command", ["reload", "upgrade"])
def test_turning_discovery_on_again_does_not_trust_the_old_file(lb, engine, command):
    text = lb.conf.read_text()
    lb.conf.write_text(text.replace("discovery =", "# discovery ="))
    assert lb.ctl("reload").returncode == 0
    engine.end()
    swap_addresses(lb, engine)
    lb.conf.write_text(text)
    assert lb.ctl(command).returncode == 0
    wait_until(lambda: lb.get("a.test") != 404, what="the saved route")
    assert lb.get("a.test") == 503


def test_running_node_keeps_serving_without_the_engine(lb, engine):
    engine.end()
    for command in ("reload", "upgrade", "reload", "upgrade"):
        assert lb.ctl(command).returncode == 0
        assert lb.get("a.test") == "a"


def test_restart_beside_a_working_engine_fails_no_request(lb):
    """The node waits only a second for the engine, which a busy machine can miss without the slow clock."""
    lb.stop()
    with lb.use_clock(SlowClock).slowed():
        lb.begin()
        assert lb.get("a.test") == "a"
    assert "no server left" not in lb.said()


def test_override_and_health_check_outlast_the_wait(lb, engine):
    assert lb.ctl("set", "server", "docker:a/a", "state", "maint").returncode == 0
    lb.stop()
    engine.end()
    lb.begin()
    engine.begin()
    lb.wait("b.test", "b")
    assert lb.get("a.test") == 503 and "MAINT" in lb.ctl("show", "stat").stdout
    wait_until(lambda: "L4OK" in lb.ctl("show", "stat").stdout, what="a health check")


@pytest.mark.real_root
def test_log_that_cannot_be_opened_again_does_not_withhold_addresses():
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, open(f"{folder}/log", "w") as log:
        shutil.chown(folder, "nobody")
        n, docker = Discovering(Path(folder)), Docker(Path(folder) / "docker.sock")
        docker.path.chmod(0o666)
        docker.come("web", n.page("web"), **router("web", "Host(`a.test`)"))
        n.conf.write_text(n.conf.read_text() + 'user = "nobody"; log = { access = "/dev/stdout"; };')
        with subprocess.Popen([AEGISLB, "-f", n.conf], stdout=subprocess.PIPE, stderr=log) as n.process:
            try:
                wait_until(lambda: "docker:web" in n.show(), what="the container")
                n.wait("a.test", "web")
                n.stop()
                assert b"status=200" in n.process.stdout.read()
            finally:
                n.end()


@pytest.fixture
def clock(node):  # noqa: F811
    return node.use_clock()


def test_silent_event_stream_is_noticed(clock, lb, engine):
    wait_until(lambda: engine.asked.count("/v1.41/containers/json") >= 2, what="the list that follows a reload")
    silent, engine.listeners = engine.listeners, []
    swap_addresses(lb, engine)
    for _ in range(12):  # one step of a minute would make a running request to Docker time out
        time.sleep(0.1 * SLOW)
        clock.skip(5)
    wait_until(lambda: lb.get("a.test") == "a", 15, "the periodic list")
    wait_until(lambda: engine.listeners, what="a new event stream")
    assert silent and not lb.problems("discovery_failed")


@pytest.fixture
def slow_clock(node):  # noqa: F811
    return node.use_clock(SlowClock)


@pytest.mark.parametrize("has_check", [True, False])
def test_new_replica_is_added_before_the_old_one_is_removed(slow_clock, lb, engine, has_check):
    """The removal waits 0.1 s for the list that has the new replica. The slow clock turns that into 10 s."""
    def is_replaced(number):
        result = lb.get("web.test")
        assert result in (f"web{number - 1}", f"web{number}")
        return result == f"web{number}"

    def start(number):
        engine.come(f"web{number}", 1, **router("web", "Host(`web.test`)"), is_starting=has_check and number > 0,
                    http__services__web__loadbalancer__server__port=str(lb.page(f"web{number}")))

    start(0)
    lb.wait("web.test", "web0")
    for number in (1, 2, 3):
        if has_check:
            start(number)
            wait_until(lambda: f"web{number}: not served yet" in lb.show(), what="the starting replica")
        with slow_clock.slowed():
            engine.heal(f"web{number}") if has_check else start(number)
            engine.go(f"web{number - 1}")
            wait_until(lambda: is_replaced(number), what="the new replica")


def test_many_containers_that_become_healthy_share_reloads(lb, engine):
    names, port = [f"c{i}" for i in range(20)], lb.page("up")
    for name in names:
        engine.come(name, port, **router(name, f"Host(`{name}.test`)"), is_starting=True)
    lb.wait("c19.test", 503)
    before, began = lb.reloads(), time.monotonic()
    for name in names:
        engine.heal(name)
        time.sleep(0.1)
    lb.wait("c19.test", "up")
    assert lb.reloads() - before <= (time.monotonic() - began) / 2 + 2
