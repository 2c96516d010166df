"""A graceful close must leave clients the time to read a response that they have already acknowledged."""

import contextlib
import os
import re
import signal
import subprocess
import time

import pytest

from deployment.visitor import chromium
from harness.lab import SLOW, assert_within, wait_until
from harness.labs import h3_lab
from harness.labs.endpoints import HOST, Daemon, loopback_namespace
from harness.labs.h3_lab import NO_ERROR, Http3Testbed, pattern
from harness.processes import is_running

CONFIG = """listeners = ({ name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = true; TIMEOUTS
        tls = { certificates = ["CERTIFICATE"]; };
        routes = ({ path = "/local"; respond = { body = "hello"; }; },
                  { path = "/favicon.ico"; respond = { status = 404; }; }, { backend = "http"; }); });
    backends = ({ name = "http"; proxy_protocol = "off"; health = { type = "none"; }; servers = ["ADDRESS:9001"]; });"""
SMALL, LARGE = 2, 300_000
READ_TIME = {SMALL: 1, LARGE: 3}  # seconds that a client gets after it has acknowledged a response


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return h3_lab.compile_client(tmp_path_factory.mktemp("h3client"))


@pytest.fixture
def start(program, authority, tmp_path, monkeypatch):
    def write_conf(daemon, folder, text):
        daemon.conf.write_text(f"""node = "lb"; workers = 1; state_dir = "{folder}/state";
            status = {{ socket = "{daemon.socket}"; }}; limits = {{ graceful_stop = "5m"; }};
            log = {{ target = "stderr"; access = "{folder}/access.log"; }}; {text}""")

    monkeypatch.setattr(Daemon, "write_conf", write_conf)
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        yield lambda timeouts="": stack.enter_context(Http3Testbed(
            program, namespace, authority, tmp_path, CONFIG.replace("TIMEOUTS", f"timeouts = {{ {timeouts} }};")))


@contextlib.contextmanager
def stopping(bed):
    bed.balancer.popen.terminate()
    yield
    assert bed.balancer.exit_status() == 0


@contextlib.contextmanager
def upgrading(bed):
    pid = int(re.search(r"Process (\d+) has taken over", bed.balancer.ask("upgrade"))[1])
    try:
        yield
        assert bed.balancer.exit_status() == 0
    finally:
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid), 30, "the new process to end")


def respond(bed, server, size):
    """Without no-store, Chromium reads a response even if the page does not."""
    server.respond(200, size, [("content-type", "application/octet-stream"), ("cache-control", "no-store")])
    bed.send_all(server, pattern(size))
    bed.until(lambda: not server.unsent, "the response to leave the server")


def pending_request(bed):
    client = bed.connect_http3()
    client.request("/")
    return client, bed.server_with_request()


def seconds_until_closed(bed, client):
    started = time.monotonic()
    bed.until(lambda: client.eof, "the close")
    assert client.close_code == NO_ERROR and client.goaway
    return time.monotonic() - started


@pytest.mark.parametrize("ending, size, timeouts", [
    (stopping, SMALL, ""), (upgrading, LARGE, ""), (stopping, LARGE, 'idle = "500ms";'),
], ids=["stop", "upgrade", "short idle timeout"])
def test_a_client_that_stays_is_closed_after_its_time_to_read(start, ending, size, timeouts):
    bed = start(timeouts)
    client, server = pending_request(bed)
    with ending(bed):
        bed.until(lambda: client.goaway, "GOAWAY")
        bed.run_for(0.5)
        started = time.monotonic()
        respond(bed, server, size)
        bed.until(lambda: client.stream_ended, "the response")
        assert_within(seconds_until_closed(bed, client), READ_TIME[size] + SLOW, "the close")
        assert time.monotonic() - started >= READ_TIME[size] - 0.1


def test_the_process_exits_when_the_client_closes(start):
    bed = start()
    client, server = pending_request(bed)
    with stopping(bed):
        bed.until(lambda: client.goaway, "GOAWAY")
        respond(bed, server, LARGE)
        bed.until(lambda: client.stream_ended, "the response")
        bed.run_for(0.5)
        assert not client.eof
        client.close()
        started = time.monotonic()
    assert_within(time.monotonic() - started, SLOW, "the exit")


def test_a_large_response_just_before_the_stop_may_still_be_read(start):
    bed = start()
    client, server = pending_request(bed)
    started = time.monotonic()
    respond(bed, server, LARGE)
    bed.until(lambda: client.stream_ended, "the response")
    bed.run_for(0.2)
    with stopping(bed):
        seconds_until_closed(bed, client)
        assert time.monotonic() - started >= READ_TIME[LARGE] - 0.1


def test_idle_connections_do_not_delay_a_stop(start):
    bed = start()
    downloader, server = pending_request(bed)
    respond(bed, server, LARGE)
    bed.until(lambda: downloader.stream_ended, "the response")
    bed.run_for(READ_TIME[LARGE])
    unused, used = bed.connect_http3(), bed.connect_http3()
    bed.fetch(used, "/local")
    bed.run_for(0.1)
    started = time.monotonic()
    with stopping(bed):
        for client in (downloader, unused, used):
            seconds_until_closed(bed, client)
    assert_within(time.monotonic() - started, SLOW, "the stop")


@pytest.mark.parametrize("ending", [stopping, upgrading])
def test_curl_gets_the_whole_responses(start, tmp_path, ending):
    """With parallel transfers, curl often reads the close before it has finished all of them."""
    if b"HTTP3" not in subprocess.check_output(["curl", "--version"]):
        pytest.skip("curl has no HTTP/3")
    bed, count, size = start(), 8, 100_000
    with subprocess.Popen(["curl", "-sSk", "--http3-only", "--noproxy", "*", "--max-time", "30", "--parallel",
                           "--limit-rate", "1M", "--resolve", f"{HOST}:8443:{bed.address}", "-o", tmp_path / "body#1",
                           f"https://{HOST}:8443/[1-{count}]"]) as curl:
        bed.until(lambda: sum(bool(server.headers) for server in bed.servers) == count, "the requests")
        with ending(bed):
            bed.run_for(0.5)
            for server in list(bed.servers):
                respond(bed, server, size)
            assert curl.wait() == 0
    assert [path.read_bytes() for path in tmp_path.glob("body*")] == [pattern(size)] * count


@pytest.mark.long
@pytest.mark.parametrize("ending", [stopping, upgrading])
def test_chromium_gets_the_whole_response(start, tmp_path, ending):
    """The page starts to read only after Chromium has acknowledged everything."""
    bed, size = start(), 4_000_000
    with chromium(tmp_path / "chromium", bed.authority.pem, f"--origin-to-force-quic-on={HOST}:8443",
                  f"--host-resolver-rules=MAP {HOST} {bed.address}, MAP * ~NOTFOUND") as browser:
        browser.get(f"https://{HOST}:8443/local")
        assert browser.execute_script('return performance.getEntriesByType("navigation")[0].nextHopProtocol') == "h3"
        browser.execute_script('window.download = fetch("/download", {cache: "no-store"})')
        server = bed.until(lambda: next((s for s in bed.servers if s.headers.get(":path") == "/download"), None),
                           "the request")
        with ending(bed):
            bed.run_for(0.5)
            respond(bed, server, size)
            bed.until(lambda: "/download" in str(bed.balancer.access_log()), "the log line")
            bed.run_for(1)
            assert browser.execute_script(
                "return download.then(r => r.arrayBuffer()).then(b => b.byteLength, String)") == size
