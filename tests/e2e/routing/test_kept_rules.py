"""The login that a site keeps from a container's router holds in every worker, and through changes of either side."""

import contextlib
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from harness.examples import output_of
from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, DoorsLab
from harness.labs.discovery_lab import router
from harness.labs.mtls_lab import Daemon
from harness.peers.docker_mock import Docker

LABELS = router("web", "Host(`a.example.test`) && PathPrefix(`/admin`)", entrypoints="https", middlewares="lock") | {
    "http.middlewares.lock.basicauth.users": "bob:" + output_of("openssl", "passwd", "-6", "secret").strip()}
PROTECTED = "/admin /Admin /index.php/admin"


class ManyWorkers(Daemon):
    def write(self, text):
        super().write(text)
        self.conf.write_text(self.conf.read_text().replace("workers = 1;", "workers = 16;"))


@pytest.fixture
def lab(network, tmp_path):
    with DoorsLab(tmp_path, start=False) as lab:
        lab.daemon, lab.docker = ManyWorkers(tmp_path), Docker(tmp_path / "docker.sock")
        lab.callback(lab.docker.end)
        lab.docker.come("web", lab.app.port, **LABELS)
        lab.file = lab.text("SITE APP", 'SITE APP path = "/admin";', top=f"""discovery = {{
            docker = {{ socket = "{lab.docker.path}"; entrypoint = "https"; }}; }};""")
        yield lab


@contextlib.contextmanager
def running(lab):
    with lab.daemon.running(lab.file):
        wait_until(lambda: "docker:web" in lab.daemon.ask("show discovery"), 60, "the container")
        yield


@contextlib.contextmanager
def refusing_strangers(lab):
    def visit():
        statuses = set(lab.statuses(PROTECTED))
        while not done.wait(0.05):
            statuses.update(lab.statuses(PROTECTED))
        return statuses
    done = Event()
    with ThreadPoolExecutor(2) as pool:
        visitors = [pool.submit(visit) for _ in range(2)]
        try:
            yield
        finally:
            done.set()
    assert [visitor.result() for visitor in visitors] == [{401}, {401}]


def assert_protected(lab):
    requests = [dict(target=target, headers=headers) for headers in ({}, BOB) for target in PROTECTED.split()]
    for _ in range(16):  # each connection may reach another worker
        responses = lab.visit_all([*requests, dict(target="/"), dict(target="/style.css")])
        assert [response.status for response in responses] == [401] * 3 + [200] * 5


def test_reload_and_recreated_container_let_no_stranger_in(lab):
    with running(lab), refusing_strangers(lab):
        assert_protected(lab)
        lab.daemon.reload(lab.file + "\n")
        assert_protected(lab)
        lab.docker.crash("web")
        lab.docker.go("web")
        assert_protected(lab)
        lab.docker.come("web", lab.app.port, **LABELS)
        assert_protected(lab)


def test_restart_keeps_the_login_while_docker_is_down(lab):
    with running(lab):
        assert_protected(lab)
    lab.docker.end()
    with lab.daemon.running(lab.file):
        assert_protected(lab)
    lab.docker.begin()
