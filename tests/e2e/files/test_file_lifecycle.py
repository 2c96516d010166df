"""Downloads and aegislb-files across reloads, upgrades, stops, crashes, stalled storage and load."""

import contextlib
import os
import resource
import signal
import socket
import subprocess
import time

import pytest

from harness import release
from harness.clock import Clock
from harness.lab import SLOW, send_signal, wait_until
from harness.labs.files_lab import folder_node, make_folder, repoint, route  # noqa: F401
from harness.processes import is_running
from harness.storage import Storage
from harness.wire import read_all


@pytest.fixture
def many_descriptors():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 10_000:
        pytest.skip("needs 10,000 descriptors")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def await_exit(*pids):
    wait_until(lambda: not any(map(is_running, pids)), 30, f"the exit of {pids}")


# --- downloads ---

def test_a_download_survives_reloads(node):
    other = make_folder(node.folder / "other", "changed")
    with node.start().download():
        node.reload()
        assert node.get() == "hello"
        node.reload(routes=route(other))
        assert node.get() == "changed"
        with node.download():
            node.reload(routes="")
            assert node.get() == 404


def test_a_download_survives_a_hot_upgrade(node):
    with node.start().download():
        old = [*node.helpers(), node.keeper(), node.upgrade()]
        assert node.get() == "hello" and all(map(is_running, old))
    await_exit(*old)


def test_a_download_survives_the_upgrade_from_the_latest_release(node):
    node.install(release.built_tree())
    with node.start().download():
        node.install()
        old = node.upgrade()
        assert node.get() == "hello"
    await_exit(old)


def test_a_download_survives_sigterm_to_all_processes(node):
    with node.start().download():
        processes = [*node.helpers(), node.keeper(), node.pid]
        for pid in processes:
            os.kill(pid, signal.SIGTERM)
        node.wait_line("stopped accepting")
    assert node.exit_status() == 0
    await_exit(*processes)


# --- error pages ---

def error_page(path):
    return f'error_pages = ( {{ statuses = [404, 503]; file = "{path}"; type = "text/plain"; }} );'


def body_of(node, path):
    with node.request(path) as response:
        return response.status, response.read()


def test_an_error_page_in_an_absent_folder_stops_no_start_and_no_reload(node):
    late = node.folder / "late"
    node.start(routes=route(late, keys=error_page(late / "sorry.html")))
    assert node.get(name="other") == "other" and body_of(node, "/") == (503, b"503 Service Unavailable\n")
    assert f"{late}/sorry.html" in node.problems()["error_page_unreadable"]["text"]
    assert subprocess.run([node.program, "-c", "-f", node.conf]).returncode == 0
    node.reload()
    (make_folder(late) / "sorry.html").write_text("sorry")
    node.reload()
    assert body_of(node, "/nothing") == (404, b"sorry") and "error_page_unreadable" not in node.problems()


def test_a_missing_error_page_elsewhere_stops_a_check_but_no_start(node):
    node.start(routes=route(node.www, keys=error_page(node.folder / "sorry.html")))
    assert body_of(node, "/nothing") == (404, b"404 Not Found\n") and "error_page_unreadable" in node.problems()
    assert subprocess.run([node.program, "-c", "-f", node.conf]).returncode == 78
    node.reload()
    node.changes["routes"] = route(node.www, keys=error_page(node.folder / "typo.html"))
    node.write()
    assert "expected the path of a file" in node.ask("reload") and node.get() == "hello"


# --- reloads between servers and files ---

@pytest.fixture
def application(node):
    """Yields a listening socket, and the route of www.example to it."""
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(node.folder / "app.sock"))
        listener.listen(64)
        listener.settimeout(10 * SLOW)
        yield listener, f', {{ host = "www.example"; servers = ["unix:{node.folder}/app.sock"]; }}'


def accept_request(listener):
    """Skips the connections of health checks."""
    while not (connection := listener.accept()[0]).recv(4096):
        connection.close()
    return connection


def test_a_request_for_servers_is_not_repeated_to_the_folder_that_replaces_them(node, application):
    listener, servers = application
    with node.start(routes=servers).send_request() as client:
        with accept_request(listener):
            node.reload(routes=route(node.www))
        assert read_all(client).startswith(b"HTTP/1.1 503")
    assert node.get() == "hello"


def test_a_request_for_a_folder_is_not_repeated_to_the_servers_that_replace_it(node, application):
    assert node.start().get() == "hello"
    (helper,) = node.helpers()
    send_signal(helper, signal.SIGSTOP)
    with node.send_request() as client:
        assert node.get(name="other") == "other"  # the only worker has read the earlier request too
        node.reload(routes=application[1])
        os.kill(helper, signal.SIGKILL)
        assert read_all(client).startswith(b"HTTP/1.1 503")


# --- helpers ---

def test_a_killed_helper_is_replaced_by_the_next_request(node):
    assert node.start().get() == "hello"
    for _ in range(5):
        (helper,) = node.helpers()
        os.kill(helper, signal.SIGKILL)
        assert node.get() == "hello"
        wait_until(lambda: helper not in node.helpers(), what="the keeper to reap the helper")


def test_a_missing_helper_is_reported(node):
    node.install()
    node.start()
    (node.folder / "aegislb-files").unlink()
    assert node.get() == 503
    node.await_problem("aegislb-files cannot be started", "install")
    node.install()
    assert node.get() == "hello"


def test_a_helper_that_ends_at_once_is_named_in_the_failure(node):
    node.install()
    node.start()
    helper = node.folder / "aegislb-files"
    helper.unlink()
    helper.write_text("#!/bin/sh\nsleep 0.2\n")
    helper.chmod(0o755)
    assert node.get() == 502
    wait_until(lambda: "aegislb-files has ended" in node.ask("show failures"), what="the cause")


def test_a_helper_that_cannot_run_is_a_problem_until_it_can(node):
    node.install()
    node.start()
    helper = node.folder / "aegislb-files"
    helper.unlink()
    helper.write_text("#!/bin/sh\nexit 127\n")
    helper.chmod(0o755)
    wait_until(lambda: node.get() == 503 and "aegislb-files ends as it starts" in node.ask("show failures"),
               what="the cause")
    assert "copy the folder" not in node.ask("show failures")
    node.await_problem("aegislb-files ends as it starts", "install aegislb again")
    node.install()
    wait_until(lambda: set(node.servers().values()) == {"up"} and not node.problems().get("server_failing"), 30)
    assert node.get() == "hello"


def test_a_helper_without_descriptors_says_so_and_recovers(node):
    with node.start().download():
        (helper,) = node.helpers()
        limits = resource.prlimit(helper, resource.RLIMIT_NOFILE)
        used = sorted(map(int, os.listdir(f"/proc/{helper}/fd")))
        resource.prlimit(helper, resource.RLIMIT_NOFILE, (min(set(range(99)) - set(used)), limits[1]))
        assert [node.get() for _ in range(5)] == [503] * 5
        wait_until(lambda: "no file descriptor left" in node.ask("show failures"), what="the cause")
        assert "LimitNOFILE" in node.ask("diagnose www.example")
        resource.prlimit(helper, resource.RLIMIT_NOFILE, limits)
        assert node.get() == "hello"


def test_a_hung_helper_is_a_problem_and_does_not_hold_back_a_new_release(node, many_descriptors):
    current = node.folder / "current"
    current.symlink_to("www")
    assert node.start(routes=route(current)).get() == "hello"
    (helper,) = node.helpers()
    send_signal(helper, signal.SIGSTOP)
    with contextlib.ExitStack() as stack:
        first, *_ = [stack.enter_context(node.send_request()) for _ in range(400)]
        node.await_problem("aegislb-files does not respond", "disk or mount")
        repoint(current, make_folder(node.folder / "new", "new"))
        assert node.get() == "new"
        assert read_all(first).endswith(b"new")
    await_exit(helper)
    wait_until(lambda: set(node.servers().values()) == {"up"}, 30, "the health check")


@pytest.mark.parametrize("is_warm", [False, True])
def test_a_deploy_by_two_renames_loses_no_request(node, is_warm):
    new = make_folder(node.folder / "new", "new")
    node.start()
    wait_until(lambda: "connected" in node.ask("show health"), what="the first check")
    assert not is_warm or node.get() == "hello"
    node.www.rename(node.folder / "old")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(node.send_request()) for _ in range(20)]
        time.sleep(0.3)
        new.rename(node.www)
        assert {read_all(client)[-3:] for client in clients} == {b"new"}
    assert set(node.servers().values()) == {"up"}


def test_a_folder_that_is_down_is_served_as_soon_as_it_exists(node):
    node.start().www.rename(node.folder / "away")
    wait_until(lambda: node.get() == 503 and set(node.servers().values()) == {"down"}, 30, "the outage")
    (node.folder / "away").rename(node.www)
    assert node.get() == "hello"


def test_idle_folders_cost_no_process_and_no_descriptor(node):
    clock, names = Clock(node.folder), [f"site{i}" for i in range(100)]
    node.start(prefix=clock.prefix(), routes="")
    descriptors = node.count_in_keeper("fd")
    node.reload(routes="".join(route(make_folder(node.folder / name, name), name) for name in names))
    wait_until(lambda: list(node.servers().values()) == ["up"] * 100, 30, "the health checks")
    assert node.helpers() == []
    assert [node.get(name=name) for name in names[:10]] == names[:10] and len(node.helpers()) == 10

    def is_idle():
        clock.skip(3)  # the proxy keeps an idle connection for 30 s
        return node.get(name="other") and not node.helpers()
    wait_until(is_idle, 60, "the exit of the helpers")
    wait_until(lambda: node.count_in_keeper("fd") <= descriptors, what="the keeper to close its descriptors")
    assert node.get(name=names[0]) == names[0]


def test_a_burst_on_a_cold_folder_loses_no_request(node, many_descriptors):
    node.start()
    with contextlib.ExitStack() as stack:
        send_signal(node.pid, signal.SIGSTOP)  # so that all requests arrive at once
        try:
            clients = [stack.enter_context(node.send_request()) for _ in range(1000)]
        finally:
            node.send(signal.SIGCONT)
        assert {(response[:12], response[-5:]) for response in map(read_all, clients)} == {(b"HTTP/1.1 200", b"hello")}
    assert len(node.helpers()) == 1


def test_each_request_after_a_deploy_sees_it(node):
    current = node.folder / "current"
    current.symlink_to("www")
    with node.start(routes=route(current)).download():
        for number in range(10):
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(node.send_request()) for _ in range(10)]
                repoint(current, make_folder(node.folder / f"release{number}", str(number)))
                assert node.get() == str(number)
                assert {read_all(client)[:12] for client in clients} == {b"HTTP/1.1 200"}
    wait_until(lambda: len(node.helpers()) == 1, what="the exit of the earlier helpers")


# --- stalled storage ---

@pytest.fixture
def storage(node):
    """Has the folder `www`. The folder of fast.example is elsewhere."""
    storage = Storage(node.town.machine(node.name), node.folder / "storage", node.www)
    node.changes["routes"] += route(make_folder(node.folder / "fast", "fast"), "fast")
    yield storage
    storage.resume()
    node.end()
    storage.end()


def test_a_stalled_folder_delays_only_its_own_requests(node, storage, many_descriptors):
    assert node.start(prefix=storage.enter).get() == "hello"
    descriptors = node.count_in_keeper("fd")
    with storage.stalled(), contextlib.ExitStack() as clients:
        check = subprocess.Popen([*storage.enter, node.program, "-c", "-f", node.conf], stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True)
        for _ in range(6):
            for _ in range(500):
                clients.enter_context(node.send_request())
            assert node.get(name="fast") == "fast"
        node.reload(routes=node.changes["routes"] + route(node.folder / "fast", "new"))
        assert node.get(name="new") == "fast"
        wait_until(lambda: node.count_in_keeper("task") < 20, what="few threads in the keeper")
        node.await_problem("storage does not respond", "check its disk or mount")
        assert "storage does not respond" in check.communicate(timeout=30 * SLOW)[0] and check.returncode == 0
    wait_until(lambda: node.get() == "hello", 30, "the folder")
    wait_until(lambda: set(node.servers().values()) == {"up"}, 30, "the health check")
    wait_until(lambda: node.count_in_keeper("fd") <= descriptors + 1, what="the keeper to close its descriptors")


def test_a_link_can_be_repointed_away_from_stalled_storage(node, storage):
    current = node.folder / "current"
    current.symlink_to("www")
    assert node.start(prefix=storage.enter, routes=route(current)).get() == "hello"
    with storage.stalled(), node.send_request():
        node.await_problem("storage does not respond")
        repoint(current, "fast")
        assert node.get() == "fast"
    assert node.get() == "fast"


def test_a_stalled_folder_delays_no_start_and_no_upgrade(node, storage):
    with storage.stalled():
        assert node.start(prefix=storage.enter).get(name="fast") == "fast"
        await_exit(node.upgrade())
        assert node.get(name="fast") == "fast"
    wait_until(lambda: node.get() == "hello", 30, "the folder")


def test_a_stalled_helper_does_not_outlive_the_daemon(node, storage):
    """It ignores SIGTERM, so systemd and a container's first process would wait for it."""
    assert node.start(prefix=storage.enter).get() == "hello"
    (helper,) = node.helpers()
    with storage.stalled():
        with node.send_request():
            wait_until(lambda: "poll" not in open(f"/proc/{helper}/wchan").read(), what="the helper to stall")
        node.send(signal.SIGTERM)
        await_exit(node.pid, helper)
