"""The rollback tests follow a host that a revision moves, and cover the hosts of containers. The tests share a pair."""

import contextlib
import itertools

import pytest

from harness.lab import inside, wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, PORT, TLS, Cluster, site, web
from harness.peers.docker_mock import Docker

pytestmark = pytest.mark.real_root
ENGINE_PORT, SHORT_LIVED_PORT = 2375, 8090
marks = (f"mark-{number}" for number in itertools.count())


def revision(*sites, listener="apps", middleware="extra", backend="files", docker="", routes="", address="*"):
    """The listener `apps` on port 8443 gets the containers' routes."""
    apps = f'{{ name = "{listener}"; mode = "http"; bind = ["{address}:8443"]; {TLS} routes = ( {routes} ); }}'
    return web(*sites, mark=next(marks), listeners=apps) + f"""
        middleware = ( {{ name = "{middleware}"; allow = ["0.0.0.0/0"]; }} );
        backends = ( {{ name = "{backend}"; servers = ["127.0.0.1:{PORT}"]; }} );
        discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{ENGINE_PORT}"; entrypoint = "{listener}"; {docker} }}; }};
        status = {{ http = {{ bind = ["{address}:8081"]; }}; }};"""


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("moved"), balancers=2) as cluster:
        for node in cluster.start(2):
            node.docker = Docker()
            node.docker.end()
            node.docker.port = ENGINE_PORT
            with inside(node.machine):
                node.docker.begin()
            cluster.callback(node.docker.end)
        yield cluster


@pytest.fixture
def pair(started):
    started.settle()
    for node in started.nodes:
        for name in list(node.docker.containers):
            node.docker.go(name)
    return started


def status_of(node, name, address="127.0.0.1"):
    return node.run(f"curl -sko /dev/null -w '%{{http_code}}' --noproxy '*' --connect-to ::{address}: "
                    f"https://{name}.example.org:8443/").stdout


def await_served(pair, name):
    wait_until(lambda: all(status_of(node, name) == "200" for node in pair.nodes), 30, f"{name} on both nodes")


def publish(pair, name, port=PORT, **labels):
    labels = {"rule": f"Host(`{name}.example.org`)", "tls": "true", **labels}
    for node in pair.nodes:
        node.docker.come(name, port, **{f"http__routers__{name}__{key}": value for key, value in labels.items()})
    await_served(pair, name)


def expect_rollback(pair, text, *phrases):
    before = pair.mark()
    status, output = pair.nodes[0].apply(text)
    assert status == 1 and all(phrase in output for phrase in phrases), output
    assert pair.mark() == before


def test_a_revision_that_closes_or_drops_a_container_rolls_back(pair):
    pair.must_apply(revision())
    publish(pair, "guarded", middlewares="extra@file")
    publish(pair, "named", entrypoints="apps")
    publish(pair, "static", service="files@file")
    for change, host, cause in ((dict(middleware="renamed"), "guarded", "its route is closed"),
                                (dict(backend="renamed"), "static", "its route is closed"),
                                (dict(listener="renamed"), "named", "container named no longer")):
        expect_rollback(pair, revision(**change), f"{host}.example.org stopped working", cause)
        await_served(pair, host)


def test_a_container_that_follows_a_listener_or_stops_by_itself_causes_no_rollback(pair):
    pair.must_apply(revision())
    with contextlib.ExitStack() as servers:
        for node in pair.nodes:
            servers.enter_context(node.listen(SHORT_LIVED_PORT))
        publish(pair, "stays")
        publish(pair, "stops", SHORT_LIVED_PORT)
        before = pair.mark()
        apply = pair.nodes[0].begin_apply(revision(listener="renamed"))
        wait_until(lambda: any(node.mark() != before for node in pair.nodes), 60, "the first trial")
        for node in pair.nodes:
            node.docker.crash("stops")
    assert apply.result()[0] == 0
    await_served(pair, "stays")
    pair.must_apply(web(mark=next(marks)))  # turns discovery off


def test_a_host_is_tested_after_its_path_wildcard_or_listener_changes(pair):
    def moves(port):
        return [revision(site("a", 'path = "/app";', port)), revision(site("*", port=port)),
                revision(routes=site("a", 'path = "/other";', port))]

    pair.must_apply(revision(site("a")))
    for text in moves(CLOSED_PORT):
        expect_rollback(pair, text, "a.example.org", "stopped working")
    for text in moves(PORT):
        pair.must_apply(text)
    assert "new and does not work" in pair.must_apply(revision(site("b", port=CLOSED_PORT)))


def test_a_bind_changes_between_one_address_and_all(pair):
    def apply(address, port=PORT, options=""):
        text = revision(routes=site("a", port=port), address=address)
        return pair.nodes[0].apply(text, options)[0]

    def await_binds(is_wildcard):
        for node in pair.nodes:
            wait_until(lambda: (status_of(node, "a", "127.0.0.2") == "200") == is_wildcard, what="the listener")
            wait_until(lambda: (node.run("curl -s --noproxy '*' http://127.0.0.2:8081/").returncode == 0)
                       == is_wildcard, what="the status server")
            assert status_of(node, "a") == "200"

    def occupy_status_port():
        """A replaced address stays bound for a moment after it has stopped taking new connections."""
        with contextlib.suppress(OSError):
            return pair.nodes[1].listen(8081, "127.0.0.3")

    assert apply("*") == 0
    for node in pair.nodes:  # root opens the sockets at a start, and the user aegislb at a reload
        node.stop()
        node.start()
    pair.await_members()
    pair.settle()
    assert apply("127.0.0.1", options="--dry-run") == 0
    await_binds(True)
    assert apply("127.0.0.1", CLOSED_PORT) == 1
    pair.settle()
    await_binds(True)
    assert apply("127.0.0.1") == 0
    await_binds(False)
    with wait_until(occupy_status_port, what="the replaced wildcard socket to close"):
        assert apply("*") == 1
    await_binds(False)
    assert apply("*") == 0
    await_binds(True)
