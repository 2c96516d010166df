"""Responses that begin before the client has finished its upload."""

import os
import shutil
import subprocess
import time

import h2.settings
import pytest

from harness import lab
from harness.labs.endpoints import HOST, Testbed, loopback_namespace

SIZE = 300_000  # several stream windows
PAUSE_S = 2
CURL = ("user-agent", "curl/8.14.1")
OTHER_CLIENTS = {"go": [("user-agent", "Go-http-client/2.0")], "browser": [("sec-fetch-mode", "cors")]}
BACKENDS = ",".join(f"""{{ name = "{name}"; {protocol} health = {{ type = "none"; }}; proxy_protocol = "off";
    reuse = "never"; servers = ({{ name = "one"; address = "ADDRESS:{Testbed.SERVER_PORTS[name]}"; }}); }}"""
                    for name, protocol in [("http", ""), ("h2c", 'protocol = "h2c";')])
CONFIG = """listeners = ({ name = "web"; mode = "http"; bind = ["ADDRESS:443"];
    tls = { certificates = ["CERTIFICATE"]; }; timeouts = { connect = "60s"; };
    routes = ({ path = "/http"; backend = "http"; }, { path = "/h2c"; backend = "h2c"; },
              { path = "/200"; respond = { body = "text"; }; }, { path = "/202"; respond = { status = 202; }; },
              { path = "/403"; respond = { status = 403; }; }, { path = "/413"; backend = "http"; max_body = "1k"; });
    }); backends = (%s);""" % BACKENDS

every_server = pytest.mark.parametrize("backend", ["http", "h2c"])


@pytest.fixture(scope="module")
def shared_bed(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("early")
    (folder / "upload").write_bytes(bytes(SIZE))
    with loopback_namespace() as namespace, Testbed(namespace, authority, folder, CONFIG) as bed:
        yield bed


@pytest.fixture
def bed(shared_bed):
    yield shared_bed
    shared_bed.close_all()
    shared_bed.until(lambda: "\nCurrConns: 0\n" in shared_bed.balancer.ask("show info"), "connections to close")


def curl(bed, path, *arguments):
    return subprocess.Popen(
        ["curl", "-sS", "--http2", "--noproxy", "*", "--cacert", bed.authority.pem, "--connect-to", "::127.0.0.1:",
         "--max-time", str(9 * lab.SLOW), "--limit-rate", "1M", "-w", "%{http_code}", "-T", bed.folder / "upload",
         f"https://{HOST}/{path}", *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def output(bed, process):
    bed.until(lambda: process.poll() is not None, "the client to exit")
    assert process.returncode == 0, process.stderr.read()
    return process.stdout.read()


def start_upload(bed, path, size=SIZE, headers=(CURL,)):
    client = bed.connect("h2", 443)
    bed.until(lambda: client.ready, "the handshake")
    client.request(f"/{path}", size, headers)
    client.send_body(b"start")
    return client


@every_server
@pytest.mark.parametrize("closes", [False, True], ids=["reads", "closes"])
@pytest.mark.parametrize("status, body", [(403, b"text"), (403, b""), (302, b"text"), (204, b""), (200, b"text")])
def test_curl_gets_the_servers_response(bed, backend, status, body, closes):
    with curl(bed, backend) as process:
        server = bed.server_with_request()
        server.respond(status, len(body))
        if body:
            bed.run_for(0.15 if status >= 300 else 0)
            server.send_body(body, last=True)
        if closes:
            server.close()
        assert output(bed, process) == body + b"%d" % status
    if status < 300 and not closes:
        bed.until(lambda: len(server.body) == SIZE, "the whole upload")


@pytest.mark.parametrize("status", [200, 202, 403, 413])
def test_curl_gets_a_local_response(bed, status):
    with curl(bed, status) as process:
        assert output(bed, process).endswith(b"%d" % status)


@every_server
@pytest.mark.parametrize("status", [302, 403])
def test_abandoned_upload_gets_the_response_and_stays_incomplete(bed, backend, status):
    client = start_upload(bed, backend)
    server = bed.server_with_request()
    server.respond(status, 4)
    bed.until(lambda: client.status == status, "the head")
    client.h2.end_stream(client.stream)
    for byte in client.h2.data_to_send():  # the frame header spans several reads
        client.write(bytes([byte]))
        bed.run_for(0.01)
    server.send_body(b"text", last=True)
    bed.until(lambda: client.body == b"text" and client.stream_ended, "the body")
    bed.until(lambda: server.eof or server.stream_reset, "the request to be cancelled")
    assert not server.stream_ended


@every_server
@pytest.mark.parametrize("status", [0, 200], ids=["no response", "200"])
def test_short_upload_that_was_not_declined_is_reset(bed, backend, status):
    client = start_upload(bed, backend)
    server = bed.server_with_request()
    if status:
        server.respond(status, 4)
        bed.until(lambda: client.status == status, "the head")
    client.send_body(b"", last=True)
    bed.until(lambda: (client.stream_reset or client.eof) and (server.eof or server.stream_reset), "both resets")
    assert not server.stream_ended


def test_upload_can_be_completed_after_an_error_head(bed):
    client = start_upload(bed, "h2c", 8)
    server = bed.server_with_request()
    server.respond(403, 4)
    bed.until(lambda: client.status == 403, "the head")
    client.send_body(b"end", last=True)
    bed.until(lambda: server.body == b"startend" and server.stream_ended, "the whole upload")


@pytest.mark.parametrize("content_type, waits", [
    ("text/plain", True), ("application/grpc", False), ("application/connect+proto", False),
    ("application/grpc-web", False), ("Application/gRPC-Web-Text+proto", False)])
def test_end_of_a_success_waits_for_the_upload(bed, content_type, waits):
    """curl 8.14 fails if its own last frame closes the stream."""
    began = time.monotonic()
    client = start_upload(bed, 202, 8, [CURL, ("content-type", content_type)])
    bed.until(lambda: client.status == 202, "the head")
    if waits and client.stream_ended and time.monotonic() - began >= PAUSE_S:
        raise lab.TooSlow("the upload paused for too long")
    assert client.stream_ended != waits
    if waits:
        client.send_body(b"end", last=True)
        bed.until(lambda: client.stream_ended, "the end of the response")


def upload_until_stopped(bed, client, seconds=20):
    for _ in range(seconds * 10):
        if client.stream_reset:
            break
        client.send_body(b"more")
        bed.run_for(0.1)
    assert client.stream_ended and client.stream_reset and not client.eof


@pytest.mark.parametrize("name", OTHER_CLIENTS)
@pytest.mark.parametrize("status, body", [(200, b"text"), (202, b"")])
def test_other_clients_do_not_wait_for_a_discarded_upload(bed, name, status, body):
    client = start_upload(bed, status, headers=OTHER_CLIENTS[name])
    upload_until_stopped(bed, client)
    assert (client.status, client.body) == (status, body)
    assert not body or client.headers["content-length"] == "4"


@every_server
@pytest.mark.parametrize("name", OTHER_CLIENTS)
def test_other_clients_wait_only_while_a_server_takes_the_upload(bed, backend, name):
    """Firefox stops its upload at END_STREAM or after Content-Length bytes, and reports success."""
    client = start_upload(bed, backend, headers=OTHER_CLIENTS[name])
    server = bed.server_with_request()
    began = time.monotonic()
    server.respond(200, 2)
    server.send_body(b"ok", last=True)
    bed.until(lambda: client.body == b"ok", "the response")
    assert "content-length" not in client.headers
    client.send_body(b"more")
    bed.until(lambda: server.body == b"startmore", "more of the upload")
    if client.stream_ended and time.monotonic() - began >= PAUSE_S:
        raise lab.TooSlow("the upload paused for too long")
    assert not client.stream_ended
    server.close()
    upload_until_stopped(bed, client)


@pytest.mark.parametrize("agent", ["git/2.39.5", ""])
def test_libcurl_is_recognized_with_any_user_agent(bed, agent):
    with curl(bed, 200, "-A", agent) as process:
        assert output(bed, process) == b"text200"


@pytest.mark.skipif(not shutil.which("node"), reason="node is not installed")
def test_node_gets_the_end_during_an_endless_upload(bed):
    script = f"""
        const request = require("http2").connect("https://127.0.0.1", {{servername: "{HOST}"}})
            .request({{":method": "POST", ":path": "/200", ":authority": "{HOST}"}});
        setInterval(() => request.writable && request.write(Buffer.alloc(4096)), 50);
        request.on("data", data => process.stdout.write(data)).on("end", () => process.exit());"""
    with subprocess.Popen(["node", "-e", script], env={**os.environ, "NODE_EXTRA_CA_CERTS": str(bed.authority.pem)},
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert output(bed, process) == b"text"


def test_java_is_recognized_by_its_settings(bed):
    client = bed.connect("h2", 443)
    client.h2.update_settings({h2.settings.SettingCodes.HEADER_TABLE_SIZE: 16384})
    bed.until(lambda: client.ready, "the handshake")
    client.request("/200", SIZE)
    bed.until(lambda: client.body == b"text", "the response")
    assert "content-length" not in client.headers


def test_client_that_goes_silent_after_a_redirect_is_told_to_stop(bed):
    """curl 8.14 waits for this."""
    client = start_upload(bed, "h2c")
    server = bed.server_with_request()
    server.respond(302)
    bed.until(lambda: client.stream_reset and (server.eof or server.stream_reset), "both resets")
    assert client.status == 302 and client.stream_ended and not server.stream_ended


@pytest.mark.parametrize("size, length", [(100, "4"), (SIZE, None)])
def test_success_loses_its_length_only_if_the_upload_exceeds_the_window(bed, size, length):
    client = start_upload(bed, 200, size)
    bed.until(lambda: client.body, "the response")
    assert (client.headers.get("content-length"), client.body) == (length, b"text")


@pytest.mark.parametrize("path, content_type, seconds", [
    (403, "text/plain", 20), (200, "application/grpc", 20),
    pytest.param(200, "text/plain", 60, marks=pytest.mark.long)])
def test_endless_upload_is_stopped(bed, path, content_type, seconds):
    client = start_upload(bed, path, 1 << 40, [CURL, ("content-type", content_type)])
    upload_until_stopped(bed, client, seconds)
