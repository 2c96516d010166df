"""Real Compose replaces an application under GETs and POSTs. A second container has the rest of its host.

Docker reports a stop only after it has sent the signal. A POST that is sent in between gets 502 if the application
closes the connection unread. That gap grows with the machine's load, so only the long tests stop without a delay.
"""

import contextlib
import itertools

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.cluster.forward_lab import A, C, forward_labs, routes
from harness.labs.cluster.layouts_lab import SINGLE_CONF
from harness.peers.engines import engine_on
from harness.restart.containers import PORT, install_application, route_labels, server_command, service
from harness.restart.traffic import Traffic

HEALTHCHECK = {"test": f"busybox wget -q -O /dev/null http://127.0.0.1:{PORT}/", "interval": "1s", "start_period": "5m"}
AT_ONCE, DELAYED = "exec {}", f"{{}} & trap 'sleep {SLOW:g}; kill $$!; wait' TERM; wait"


class Project:
    """The containers run on the first node. In two tiers, the second node has none."""

    def __init__(self, lab, engine, script, keys):
        self.lab, self.engine, self.script, self.keys = lab, engine, script, keys
        self.folder, self.versions, self.compose = engine.folder / "app", itertools.count(1), engine.compose
        self.posts = install_application(self.folder)
        (self.folder / "rest").write_text("rest")

    def write_next_version(self):
        self.engine.write(
            app=service(self.folder, self.script, **self.keys,
                        environment={"VERSION": next(self.versions)},
                        labels=route_labels("app", f"Host(`{A}`) && Path(`/`)", tls="true")),
            rest=service(self.folder, f"exec httpd -f -vv -p {PORT} 2>>rest.txt", stop_signal="SIGKILL",
                         labels=route_labels("rest", f"Host(`{A}`)", tls="true")))

    def containers(self):
        return self.compose("ps", "-q", "app").split()

    def start(self, layout):
        node = self.lab.nodes[0]
        node.changes["top"] = f"""discovery = {{
            docker = {{ socket = "{self.engine.socket}"; entrypoint = "web"; restart_wait = "5m"; }}; }};"""
        self.write_next_version()
        self.compose("up", "-d", "--wait")
        if layout == "single":
            node.template, self.lab.address = SINGLE_CONF.replace("$listener", "$quic $listener") + "$top", node.address
            node.start()
        else:
            self.lab.start()
        wait_until(lambda: self.lab.get(A, "/rest").content == b"rest" and self.lab.get(A, "/?id=0").content == b"0",
                   60, "both containers")

    def strays(self):
        return (self.folder / "rest.txt").read_text().count("url:")

    def recreate(self):
        self.write_next_version()
        assert "Recreated" in self.compose("up", "-d")

    def restart(self):
        self.compose("restart", "app")

    def down_and_up(self):
        self.compose("down")
        self.compose("up", "-d")

    def roll(self):
        """The manual's rolling update."""
        self.write_next_version()
        old = self.containers()
        self.compose("up", "-d", "--wait", "--no-recreate", "--scale", "app=4", "app")
        self.engine.cli("stop", *old)
        self.engine.cli("rm", *old)
        assert [self.engine.cli("exec", name, "sh", "-c", "echo $VERSION") for name in self.containers()] == ["2", "2"]


@pytest.fixture
def check_updates(towns, authority):
    def check(update, times=1, layout="single", server="uvicorn", stop=AT_ONCE, **keys):
        # An overloaded test process is a very slow client.
        lab = make("tiers" if layout == "tiers" else "pair", routes=routes(C),
                   listener='timeouts = { request = "2m"; };')
        engine = stack.enter_context(engine_on(lab.town.machine(lab.nodes[0].name)))
        project = Project(lab, engine, stop.format(server_command(server)), keys)
        project.start(layout)
        strays = project.strays()
        with Traffic(lambda version: lab.connect(A, version), rate=40 / SLOW, limit=400) as traffic:
            traffic.await_responses()
            for _ in range(times):
                update(project)
                traffic.await_responses()
        print(f"{len(traffic.failures())} of {len(traffic.requests)} requests failed; the slowest took "
              f"{max(request.ended - request.started for request in traffic.requests):.1f} s")
        assert project.strays() == strays, "requests reached the other container"
        traffic.check(project.posts)

    with forward_labs(towns, authority) as make, contextlib.ExitStack() as stack:
        yield check


@pytest.mark.parametrize("times", [1, pytest.param(20, marks=pytest.mark.long)])
@pytest.mark.parametrize("layout", ["single", "tiers"])
def test_recreation_with_a_delayed_stop(check_updates, layout, times):
    check_updates(Project.recreate, times, layout, stop=DELAYED)


@pytest.mark.long
@pytest.mark.parametrize("layout", ["single", "tiers"])
def test_twenty_recreations(check_updates, layout):
    check_updates(Project.recreate, 20, layout)


@pytest.mark.long
def test_recreation_with_a_healthcheck(check_updates):
    check_updates(Project.recreate, healthcheck=HEALTHCHECK)


@pytest.mark.long
@pytest.mark.parametrize("stop", [
    pytest.param(DELAYED, id="delayed"),
    pytest.param(AT_ONCE, id="at-once", marks=pytest.mark.xfail(reason="gunicorn drops its accept queue"))])
def test_recreation_of_gunicorn(check_updates, stop):
    check_updates(Project.recreate, server="gunicorn", stop=stop)


@pytest.mark.long
def test_compose_restart(check_updates):
    check_updates(Project.restart)


@pytest.mark.long
def test_down_and_up(check_updates):
    check_updates(Project.down_and_up)


@pytest.mark.long
def test_rolling_update_of_two_replicas(check_updates):
    check_updates(Project.roll, healthcheck=HEALTHCHECK, deploy={"replicas": 2})
