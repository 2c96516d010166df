"""A server that closes a slow request does not get it again, and one that closes an idle connection does."""

import concurrent.futures
import http.client
import os
import signal
import sys

import pytest

from harness import lab
from harness.labs import apps_lab

NODE = """
const [port, runs, timeout, keepAlive] = process.argv.slice(2);
const fs = require("fs");
const server = require("http").createServer((request, response) => {
    const [path, ms] = request.url.split("?");
    if (path == "/warm") return setTimeout(() => response.end("quick"), 300);
    if (path == "/block") {
        fs.appendFileSync(runs, "blocking\\n");
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, +ms);
    }
    if (path != "/slow") return response.end("quick");
    fs.appendFileSync(runs, `${port} ${request.method}\\n`);
    if (fs.existsSync(`${runs}.${port}`)) return response.end(`done by ${port}`);
    request.resume();
});
server.timeout = +timeout;
server.keepAliveTimeout = +keepAlive;
process.on("SIGTERM", () => { server.closeAllConnections(); setTimeout(process.exit, 300); });
server.listen(+port, "127.0.0.1");
"""
WSGI = """
import time
def application(environ, start_response):
    if environ["PATH_INFO"] == "/slow":
        environ["wsgi.input"].read()
        with open("runs", "a") as runs:
            print(8080, environ["REQUEST_METHOD"], file=runs)
        time.sleep(600)
    start_response("200 OK", [])
    return [b"quick"]
"""


@pytest.fixture
def bed(authority, tmp_path):
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        (bed.folder / "runs").touch()
        yield bed


def node(bed, port=8080, timeout=2500, keep_alive=60000):
    (bed.folder / "app.js").write_text(NODE)
    arguments = [bed.folder / "app.js", port, bed.folder / "runs", timeout, keep_alive]
    return bed.program(f"node{port}", port, "node", *map(str, arguments))


def serve(bed, ports=(8080,), keys=""):
    servers = ", ".join(f'"127.0.0.1:{port}"' for port in ports)
    bed.serve(f'{{ host = "http://a.test"; servers = [{servers}]; outlier_detection = false; {keys} }}')


def runs(bed):
    return (bed.folder / "runs").read_text().splitlines()


def ask(bed, method, path, body=None):
    with lab.inside(bed.namespace):
        client = http.client.HTTPConnection("127.0.0.1", 80, timeout=60 * lab.SLOW)
        client.connect()
    client.request(method, path, body, {"Host": "a.test"})
    with client.getresponse() as response:
        result = response.status, response.read().decode()
    client.close()
    return result


@pytest.mark.parametrize("method, body, is_reused, keys", [
    ("DELETE", None, True, ""), ("PUT", "x", False, ""), ("GET", None, True, ""),
    ("GET", None, False, 'restart_wait = "1m";')])
def test_request_that_times_out_in_the_server_runs_once(bed, method, body, is_reused, keys):
    node(bed)
    serve(bed, keys=keys)
    if is_reused:
        assert ask(bed, "GET", "/") == (200, "quick")
    assert ask(bed, method, "/slow", body)[0] == 502
    assert runs(bed) == [f"8080 {method}"]
    assert ask(bed, "GET", "/") == (200, "quick")


def gunicorn(bed):
    (bed.folder / "wsgi.py").write_text(WSGI)
    # On SIGABRT, newer releases send an error page, so only SIGKILL leaves no response.
    (bed.folder / "hooks.py").write_text("import os\ndef worker_abort(worker):\n    os._exit(1)\n")
    bed.program("gunicorn", 8080, sys.executable, "-m", "gunicorn", "--chdir", str(bed.folder), "--timeout=3",
                "--bind=127.0.0.1:8080", "-c", str(bed.folder / "hooks.py"), "wsgi")


@pytest.mark.parametrize("method", ["DELETE", "GET"])
def test_request_that_times_out_in_gunicorn_runs_once(bed, method):
    gunicorn(bed)
    serve(bed)
    assert ask(bed, method, "/slow")[0] == 502
    assert runs(bed) == [f"8080 {method}"]


@pytest.mark.parametrize("method, expected", [("GET", (200, "done by 8081")), ("DELETE", (502, "502 Bad Gateway\n"))])
def test_only_a_read_moves_to_another_server(bed, method, expected):
    node(bed)
    node(bed, 8081)
    (bed.folder / "runs.8081").touch()
    serve(bed, (8080, 8081), 'balance = "first";')
    assert ask(bed, "GET", "/") == (200, "quick")
    assert ask(bed, method, "/slow") == expected
    assert runs(bed) == [f"8080 {method}", f"8081 {method}"][:1 + (method == "GET")]


@pytest.mark.parametrize("keys, how", [
    ('retries = 10;', signal.SIGKILL), ('restart_wait = "1m";', signal.SIGKILL),
    ('restart_wait = "1m";', signal.SIGTERM)], ids=["retries", "killed", "stopped"])
def test_long_poll_survives_a_restart(bed, keys, how):
    server = node(bed, timeout=0)
    serve(bed, keys=f'health = "off"; {keys}')
    with concurrent.futures.ThreadPoolExecutor() as pool:
        poll = pool.submit(ask, bed, "GET", "/slow")
        lab.wait_until(lambda: runs(bed), 30, "the poll")
        assert not concurrent.futures.wait([poll], 2.2).done
        os.kill(server.pid, how)
        server.exit_status(30)
        assert not concurrent.futures.wait([poll], 0.5).done
        (bed.folder / "runs.8080").touch()
        node(bed, timeout=0)
        assert poll.result() == (200, "done by 8080")


@pytest.mark.parametrize("method, port", [("GET", 8080), ("DELETE", 8080), ("GET", 8090), ("DELETE", 8090)])
def test_blocked_server_that_closes_an_idle_connection_is_retried(bed, method, port):
    """Port 8090 is a forwarder, which turns the server's reset into an orderly close, as docker-proxy does."""
    node(bed, timeout=0, keep_alive=2000)
    bed.program("socat", 8090, "socat", "-t0", "TCP-LISTEN:8090,fork,reuseaddr", "TCP:127.0.0.1:8080")
    serve(bed, (port,), 'health = "off";')
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda _: ask(bed, "GET", "/warm"), range(2))) == [(200, "quick")] * 2
        block = pool.submit(ask, bed, "GET", "/block?4000")
        lab.wait_until(lambda: runs(bed), 30, "the block")
        assert not concurrent.futures.wait([block], 0.3).done
        assert ask(bed, method, "/") == (200, "quick")


def test_query_is_retried_after_an_immediate_close(bed):
    class Closing(apps_lab.PathHandler):
        def do_QUERY(self):
            self.server.bodies.append(self.read_body())
            self.close_connection = len(self.server.bodies) == 1
            if not self.close_connection:
                self.reply(b"found")

    server = bed.application(handler=Closing)
    server.bodies = []
    serve(bed)
    assert ask(bed, "QUERY", "/", "q=1") == (200, "found")
    assert server.bodies == [b"q=1"] * 2
