"""With restart_wait, a restart of gunicorn costs no request."""

import contextlib
import signal
import socket
import subprocess

import pytest

from harness.lab import SLOW, Process, inside, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import A, PORTS, ForwardLab, routes
from harness.labs.quic_lab import needs_client, with_hosts
from harness.peers.packaged_servers import program
from harness.restart.service import Gunicorn
from harness.restart.traffic import Traffic

PORT = 9000
ADDRESS = f"127.0.0.1:{PORT}"
UNCHECKED = 'health = { type = "none"; };'
SINGLE_CONF = """
node = "$name"; workers = 2; state_dir = "$dir/state";
log = { access = "$dir/access.log"; };
limits = { graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
listeners = ( { name = "web"; mode = "http"; bind = ["*:443"]; $quic tls = { certificates = ["$certificate"]; };
                $listener routes = ( $routes ); } );
backends = ( $applications );
"""


@contextlib.contextmanager
def restart_lab(towns, authority, layout="single", address=ADDRESS, keys="", **changes):
    """The application belongs on `lab.machine`. In two tiers, the second node runs none."""
    backend = f'{{ name = "a"; restart_wait = "2m"; {keys} servers = ( {{ name = "app"; address = "{address}"; }} ); }}'
    lab = ForwardLab(towns, authority, "tiers", routes=routes(A), applications=backend, **changes)
    node = lab.nodes[0]
    lab.machine = lab.town.machine(node.name)
    if layout == "single":
        node.template, lab.address, lab.start = SINGLE_CONF, node.address, node.start
    try:
        yield lab
    finally:
        lab.end()


@contextlib.contextmanager
def gunicorn_lab(towns, authority, *options, address=ADDRESS, **settings):
    with restart_lab(towns, authority, address=address, **settings) as lab:
        with Gunicorn(lab.machine, lab.town.folder / "app", PORT, *options, bind=address) as application:
            lab.start()
            yield lab, application


@contextlib.contextmanager
def unfinished_upload(lab):
    """Occupies one worker or thread until the end of the block."""
    with lab.connect(A, 2) as connection:
        peer = connection.peer
        stream = peer.begin(("content-length", "1"), ("expect", "100-continue"), method="PUT")
        peer.until(lambda: peer.streams[stream].interim)
        yield peer
        peer.send_body(stream, b"x", end=True)
        assert peer.finish(stream).status == "200"


def await_workers(application, total):
    """A worker misses a SIGTERM just after its fork, and gunicorn kills it 30 s later in the middle of a request."""
    wait_until(lambda: application.process.log().count("application loaded") >= total, 60, "the workers")


def listen(lab):
    with inside(lab.machine):
        listener = socket.create_server(("127.0.0.1", PORT))
    listener.settimeout(10 * SLOW)
    return listener


def backlog(lab):
    with inside(lab.machine):
        return int(subprocess.check_output(["ss", "-Hltn", f"sport = :{PORT}"]).split()[1])


@pytest.mark.parametrize("layout, restarts", [
    ("tiers", 2), *(pytest.param(layout, 20, marks=pytest.mark.long) for layout in ("single", "tiers"))])
def test_gunicorn_restarts_cost_no_request(towns, authority, layout, restarts):
    with gunicorn_lab(towns, authority, "--workers", "2", layout=layout) as (lab, application):
        with Traffic(lambda version: lab.connect(A, version), rate=40 / SLOW) as traffic:
            traffic.await_responses()
            for number in range(1, restarts + 1):
                await_workers(application, 2 * number)
                application.restart()
                traffic.await_responses()
        traffic.check(application.posts)
        print(len(traffic.requests), "requests")


@pytest.mark.parametrize("address, options", [
    (ADDRESS, "--workers=2"), pytest.param(f"[::1]:{PORT}", "--workers=2", marks=pytest.mark.long),
    ("unix:", "--workers=2"), (ADDRESS, "--threads=8"),
], ids=["ipv4", "ipv6", "unix", "threads"])
def test_requests_during_a_slow_shutdown_are_served(towns, authority, tmp_path, address, options):
    """A sync worker keeps the listening socket while it finishes a request. A threaded one keeps idle connections."""
    address = address.replace("unix:", f"unix:{tmp_path}/s")
    with gunicorn_lab(towns, authority, options, address=address) as (lab, application):
        with Traffic(lambda version: lab.connect(A, version), versions=(1, 2), rate=60, work=0.02) as traffic:
            with unfinished_upload(lab):
                traffic.await_responses()
                application.process.send(signal.SIGTERM)
                wait_until(lambda: sum(r.outcome != 200 for r in traffic.requests) > 50, 20, "pending requests")
            application.process.exit_status()
            application.start()
            traffic.await_responses()
        traffic.check(application.posts)


def test_only_a_post_takes_a_new_connection(towns, authority):
    with restart_lab(towns, authority, address=f"127.0.0.1:{PORTS[A]}", keys=UNCHECKED) as lab:
        application = lab.start_application(lab.nodes[0], A)
        lab.start()
        with lab.connect() as client:
            for body, connections in (None, 1), (None, 1), (b"x", 2), (b"x", 3), (None, 3):
                assert client.ask(body=body).status == 200
                assert len(application.sockets) == connections


def test_post_at_a_busy_server_gets_the_response_timeout(towns, authority):
    timeouts = 'timeouts = { connect = "300ms"; silence = "300ms"; response = "1s"; };'
    with restart_lab(towns, authority, keys=UNCHECKED, listener=timeouts) as lab, listen(lab):
        lab.start()
        assert lab.get(body=b"x").status == 504
        wait_until(lambda: "answer_timeout" in lab.nodes[0].ask("show failures"), what="the reason")
        assert backlog(lab) == 1


def test_server_that_defers_accept_gets_the_post(towns, authority):
    with restart_lab(towns, authority, keys=UNCHECKED) as lab, listen(lab) as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 600)
        lab.start()
        with lab.connect() as client:
            client.peer.request("POST", "/", b"x")
            with listener.accept()[0] as server:
                assert server.recv(4) == b"POST"


def test_post_of_a_client_that_left_is_not_sent(towns, authority):
    with gunicorn_lab(towns, authority, keys=UNCHECKED) as (lab, application), lab.connect(A, 2) as client:
        with unfinished_upload(lab):
            streams = [client.peer.begin(method="POST", path=f"/?id={i}", end=True) for i in range(4)]
            wait_until(lambda: backlog(lab) == 4, what="the connections")
            for stream in streams[::2]:
                client.peer.h2.reset_stream(stream)
            assert client.ask(host="other.example").status >= 400  # the node has now read the resets
        assert [client.peer.finish(stream).status for stream in streams[1::2]] == ["200"] * 2
        assert application.posts.read_text() == "1 0\n3 0\n"


def test_held_uploads_do_not_block_the_running_one(towns, authority):
    """They take all other streams of its connection, and fill their windows."""
    with gunicorn_lab(towns, authority, keys=UNCHECKED) as (lab, _), unfinished_upload(lab) as peer:
        for _ in range(99):
            peer.send_body(peer.begin(("content-length", "32768"), method="POST"), bytes(32768), end=True)


@pytest.mark.parametrize("version", [2, pytest.param(3, marks=needs_client)])
def test_parallel_uploads_to_one_worker_survive_a_restart(towns, authority, tmp_path, version):
    count, size, body = 100, 500_000, tmp_path / "body"
    body.write_bytes(bytes(size))
    with gunicorn_lab(towns, authority, keys=UNCHECKED) as (lab, application):
        if version == 3 and not h3_lab.is_built_in():
            pytest.skip("needs a build with HTTP/3")
        if version == 2:
            command = [program("h2load", "nghttp2-client"), "-m", str(count), f"--connect-to={lab.address}:443"]
        else:
            command = [*with_hosts(tmp_path, lab.address, A), "gtlsclient", "--quiet", "--exit-on-all-streams-close",
                       "-m", "POST", A, "443"]
        client = Process(lab.machine, tmp_path / "client", *command, "-n", str(count), "-d", str(body),
                         *[f"https://{A}/?id={number}&work=0.02" for number in range(count)])
        try:
            wait_until(application.posts.read_text, 20, "the first upload")
            application.restart()
            assert client.exit_status(25) == 0
        finally:
            client.kill()
        assert sorted(application.posts.read_text().splitlines()) == sorted(f"{n} {size}" for n in range(count))
