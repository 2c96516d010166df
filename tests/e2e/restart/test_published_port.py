"""The README's site, in front of a port that real Docker publishes.

docker-proxy accepts connections while the application stops or boots, and closes them. A POST that arrives before
any sign of that gets 502, so these tests count the failed POSTs and allow them.
"""

import collections
import contextlib
import itertools

import pytest

from harness import release
from harness.lab import SLOW, assert_within, wait_until
from harness.labs.cluster.forward_lab import A, forward_labs
from harness.peers.engines import engine_on
from harness.peers.packaged_applications import find
from harness.restart.containers import PORT, install_application, server_command, service
from harness.restart.traffic import Traffic

CONF = """
node = "$name"; workers = 2; state_dir = "$dir/state";
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
listeners = ( { name = "https"; $quic tls = { certificates = ["$certificate"]; }; timeouts = { request = "2m"; }; } );
sites = ( { host = "%s"; servers = ["127.0.0.1:8080"]; restart_wait = "60s"; %s } );
"""
HTTP_CHECK = 'health = { type = "http"; path = "/"; };'
NGINX = """
daemon off; master_process off; user root root; pid /tmp/pid; events {}
http {
    log_format times "$msec $status"; access_log log times;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server { listen 8000; if ($http_user_agent ~ aegislb) { return 444; } location / { return 200 $arg_id; } }
}
"""
RATES = {"quiet": 2, "busy": 60}  # requests per second


class Project:
    def __init__(self, lab, engine, script, keys):
        self.lab, self.node, self.engine, self.script = lab, lab.nodes[0], engine, script
        self.folder, self.versions = engine.folder / "app", itertools.count(1)
        self.posts = install_application(self.folder)
        (self.folder / "nginx.conf").write_text(NGINX)
        self.node.template, lab.address = CONF % (A, keys), self.node.address
        self.deploy()

    def deploy(self):
        self.engine.write(app=service(self.folder, self.script, ["/etc/group"], ports=[f"127.0.0.1:8080:{PORT}"],
                                      environment={"VERSION": next(self.versions)}))
        return self.engine.compose("up", "-d")

    def await_application(self):
        wait_until(lambda: self.lab.get(A, "/?id=0").content == b"0", 60, "the application")


@pytest.fixture
def start(towns, authority):
    def start(script, keys=""):
        lab = make("pair")
        return Project(lab, stack.enter_context(engine_on(lab.town.machine(lab.nodes[0].name))), script, keys)

    with forward_labs(towns, authority) as make, contextlib.ExitStack() as stack:
        yield start


def await_response(traffic):
    first = len(traffic.requests)
    wait_until(lambda: any(request.outcome == 200 for request in traffic.requests[first:]), 90, "a response")


def check_recreations(project, times, load):
    project.node.start()
    project.await_application()
    with Traffic(lambda version: project.lab.connect(A, version), rate=RATES[load] / SLOW, limit=400) as traffic:
        for _ in range(times):
            await_response(traffic)
            assert "Recreated" in project.deploy()
        await_response(traffic)
    sent = collections.Counter(request.method for request in traffic.requests)
    failed = collections.Counter(request.method for request in traffic.failures())
    print(f"{times} recreations, {load}: {failed['GET']} of {sent['GET']} GETs and {failed['POST']} of {sent['POST']} "
          f"POSTs failed; the slowest took {max(r.ended - r.started for r in traffic.requests):.1f} s")
    arrived = collections.Counter(line.split()[0] for line in project.posts.read_text().splitlines())
    assert max(arrived.values(), default=1) == 1, "a POST arrived twice"
    assert all(r.id in arrived for r in traffic.requests if (r.method, r.outcome) == ("POST", 200))
    assert not [r for r in traffic.failures() if (r.method, r.outcome) != ("POST", 502)]


@pytest.mark.parametrize("keys", ["", HTTP_CHECK], ids=["default", "http_check"])
def test_recreation_behind_a_published_port(start, keys):
    """The container outlives uvicorn, so the published port closes connections before it refuses them."""
    script = f"{server_command('uvicorn')} & trap 'kill $$!; wait; sleep 1' TERM; wait"
    check_recreations(start(script, keys), 1 if keys else 2, "busy")


def test_nginx_that_drops_unknown_agents_gets_its_visitors_after_a_second(start):
    project = start(f"exec {find('nginx')} -e stderr -p . -c nginx.conf")
    project.node.start()
    project.await_application()
    with Traffic(lambda version: project.lab.connect(A, version), rate=10, limit=400) as traffic:
        await_response(traffic)
        project.deploy()
        await_response(traffic)
    assert not [r for r in traffic.failures() if (r.method, r.outcome) != ("POST", 502)]
    lines = [line.split() for line in (project.folder / "log").read_text().splitlines()]
    for (probed, status), (served, _) in itertools.pairwise(lines):
        if status == "444":
            assert_within(float(served) - float(probed), 1.5 * SLOW, "the release")
    print(f"the slowest request took {max(r.ended - r.started for r in traffic.requests):.1f} s")


@pytest.mark.long
@pytest.mark.parametrize("load", RATES)
def test_twenty_recreations_behind_a_published_port(start, load):
    check_recreations(start(f"exec {server_command('uvicorn')}"), 20, load)


@pytest.mark.long
def test_page_that_ends_a_worker_behind_a_published_port(start):
    def deliveries():
        project.await_application()
        record.write_text("")
        assert [project.lab.get(A, path).status for path in ("/crash", "/")] == [502, 200]
        return len(record.read_text().split())

    old = release.built_tree() / "aegislb"
    project = start(f"exec {server_command('gunicorn')}")
    record = project.folder / "crashes"
    current, project.node.program = project.node.program, old
    project.node.start()
    before = deliveries()
    project.node.kill()
    project.node.program = current
    project.node.start()
    project.await_application()
    waits = project.node.log().count("has no ready server")
    assert deliveries() == before
    assert project.node.log().count("has no ready server") == waits
