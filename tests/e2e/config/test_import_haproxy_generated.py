"""If a generated HAProxy file imports with exit status 0, both programs treat every request the same.

AEGISLB_SEED is the first seed, and AEGISLB_SEEDS their number.
observe() leaves out what doc/import.md lists as different.
"""

import contextlib
import csv
import gzip
import http.client
import http.server
import json
import os
import re
import shutil
import socket
import ssl
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from harness import actors
from harness.cases.haproxy_generator import FILES, Generator
from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.haproxy_lab import CLIENT, HAPROXY, PORTS, Balancer, run_import, start_haproxy, write_files
from harness.peers.threaded_server import ThreadedServer

FIRST, SEEDS = int(os.environ.get("AEGISLB_SEED", "1")), int(os.environ.get("AEGISLB_SEEDS", "30"))
BATCH, REQUESTS = 15, 25
HOP_BY_HOP = {"connection", "content-length", "transfer-encoding", "date"}


def header_table(lines: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    """Returns the lines of each header that have a meaning, without the spaces after commas."""
    table: dict[str, list[str]] = {}
    for name, value in lines:
        if value and value != "identity" and name.lower() not in HOP_BY_HOP:
            table.setdefault(name.lower(), []).append(re.sub(r", +", ",", value))
    return table


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: Any) -> None:
        pass

    def do_GET(self) -> None:
        status = re.search(r"/status/(\d+)", self.path)
        is_sick = self.path == "/health" and self.server.name == "a"
        body = json.dumps({"server": self.server.name, "request": f"{self.command} {self.path}",
                           "headers": header_table(self.headers.items())}).encode() + b" " * 500
        self.send_response(500 if is_sick else int(status[1]) if status else 200)
        for name, value in (("Content-Type", "text/plain"), ("X-Internal", "1"), ("Set-Cookie", "a=1"),
                            ("X-Tags", "t1, u2, t3"), ("Content-Length", str(len(body)))):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


@pytest.fixture(scope="module")
def servers(network: Any) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for name in "abc":
            stack.enter_context(ThreadedServer((CLIENT, PORTS[name]), Echo, name=name))
        yield


def send(site: actors.Site, address: str, request: dict) -> tuple[http.client.HTTPResponse, bytes]:
    with contextlib.closing(http.client.HTTPConnection(address)) as client:
        with inside(site.machine(request["machine"])):
            client.sock = socket.create_connection((address, 8443 if request["tls"] else 8080), 20 * SLOW)
        if request["tls"]:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            client.sock = tls.wrap_socket(client.sock)
        client.request(request["method"], request["target"], headers=request["headers"])
        response = client.getresponse()
        return response, response.read()


def observe(site: actors.Site, address: str, request: dict) -> dict[str, Any]:
    response, body = send(site, address, request)
    headers = header_table(response.getheaders())
    body = gzip.decompress(body) if "content-encoding" in headers else body
    if body.startswith(b"{"):
        # Sticky cookies have other values and are always private. Errors are compressed too.
        headers["set-cookie"] = sorted(re.sub(r"^(b\d)=[^;]*", r"\1=", v) for v in headers.get("set-cookie", []))
        for name in ["vary", "cache-control"] + ["content-encoding"] * (response.status != 200):
            headers.pop(name, None)
        return {"status": response.status, "response": headers} | json.loads(body)
    # aegislb's own responses have their own text, and a route's errors also get its http-response headers.
    compared = {"location", "x-pot", "x-page"}
    if body.startswith(b"own"):
        compared |= {"content-type", "cache-control"}
    if response.status not in (401, 503):
        compared |= set(headers) - {"content-type"} - ({"cache-control"} if "location" not in headers else set())
    return {"status": response.status, "body": body if body.startswith(b"own") else None,
            "response": {name: values for name, values in headers.items() if name in compared}}


def has_settled(table: str) -> bool:
    """Tests whether `show stat` has every server "a" down."""
    rows = list(csv.DictReader(table.lstrip("# ").splitlines()))
    return bool(rows) and all(row["status"] == "DOWN" for row in rows if row["svname"] == "a")


def haproxy_stat(site: actors.Site) -> str:
    with contextlib.suppress(OSError), inside(site.machine("aegis-01")), socket.socket() as s:
        s.connect(("127.0.0.1", 9999))
        s.sendall(b"show stat\n")
        return s.makefile().read()
    return ""


def compare(site: actors.Site, seed: int) -> bool:
    """Returns False if the import reports a difference."""
    generator = Generator(seed)
    text = generator.configuration() + "global\nstats socket 127.0.0.1:9999 level admin"
    path = write_files(site, text, FILES)
    result = run_import(path)
    assert result.returncode in (0, 1) and ": error: " not in result.stderr, result.stderr
    if result.returncode == 1:
        print(f"seed {seed}:", re.search("differs: .*", result.stderr)[0])
        return False
    haproxy = start_haproxy(site, path, f"haproxy-{seed}")
    site.balancer = Balancer(site, text=result.stdout)
    wait_until(lambda: not haproxy.running() or has_settled(haproxy_stat(site)), what="HAProxy's checks")
    assert haproxy.running(), haproxy.log()
    wait_until(lambda: has_settled(site.balancer.ask("show stat")), what="aegislb's checks")
    for request in (generator.request() for _ in range(REQUESTS)):
        ours, theirs = observe(site, BALANCER, request), observe(site, HAPROXY, request)
        if ours != theirs:
            pytest.fail(f"seed {seed}:\n{text}\nrequest: {request}\naegislb: {ours}\nHAProxy: {theirs}")
    haproxy.kill()
    site.balancer.kill()
    return True


@pytest.mark.skipif(not shutil.which("haproxy"), reason="haproxy is not installed")
@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize("first", range(FIRST, FIRST + SEEDS, BATCH))
def test_generated_files_behave_the_same(site: actors.Site, first: int) -> None:
    seeds = range(first, min(first + BATCH, FIRST + SEEDS))
    assert sum(compare(site, seed) for seed in seeds) >= len(seeds) // 3
