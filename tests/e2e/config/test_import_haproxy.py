"""An imported file behaves as the original does in HAProxy."""

import contextlib
import http.client
import http.server
import re
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from harness import actors
from harness.cases.haproxy_cases import CASES, FILES, PRELUDE
from harness.lab import BALANCER, SLOW, Process, inside, wait_until
from harness.peers.threaded_server import ThreadedServer, tls_context

CLIENT, HAPROXY = "10.10.10.50", "10.10.10.103"
PORTS = {"a": 9001, "b": 9002, "c": 9003, "s": 9004, "t": 9005}
# aegislb always adds these.
OWN_HEADERS = ("x-forwarded-", "x-real-ip", "x-request-id", "x-replaced-path", "x-content-type-options")


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_: Any) -> None:
        pass

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            super().handle()

    def do_GET(self) -> None:
        if self.path == "/never":
            self.rfile.read(1)
            return
        self.send_response(500 if self.path == "/health" and self.server.name == "a" else 200)
        self.send_header("X-Server", self.server.name)
        self.send_header("X-Internal", "1")
        self.send_header("X-Got-Request", f"{self.command} {self.path}")
        for name, value in self.headers.items():
            if name.lower().startswith(("x-", "host", "authorization")) and not name.lower().startswith(OWN_HEADERS):
                self.send_header(f"X-Got-{name}", value)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_HEAD = do_OPTIONS = do_GET


@pytest.fixture(scope="module")
def servers(network: Any, authority: actors.Authority) -> Iterator[None]:
    tls = tls_context(authority.folder / "aegis-01.pem", authority.folder / "aegis-01.key")
    with contextlib.ExitStack() as stack:
        for name, port in PORTS.items():
            stack.enter_context(ThreadedServer((CLIENT, port), Handler, tls if name in "st" else None, name=name))
        yield


class Balancer(actors.Balancer):
    def write_conf(self, folder: Path, text: str) -> None:
        text, n = re.subn(r"^status = \{", f'status = {{ socket = "{self.socket}";', text, flags=re.M)
        status = "" if n else f'status = {{ socket = "{self.socket}"; }};'
        self.conf.write_text(f'workers = 1; state_dir = "{folder}/state"; {status}\n{text}')


def write_files(site: actors.Site, text: str) -> Path:
    pem = site.folder / "site.pem"
    pem.write_text("".join((site.authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    for name, content in FILES.items():
        (site.folder / name).write_text(content)
    values = {"dir": site.folder, "pem": pem, "ca": site.authority.pem} | {n: f"{CLIENT}:{p}" for n, p in PORTS.items()}
    path = site.folder / "haproxy.cfg"
    path.write_text(re.sub(r"@(\w+)", lambda m: str(values[m[1]]), PRELUDE + text + "\n"))
    return path


def start_import(site: actors.Site, path: Path, status: int) -> str:
    result = subprocess.run([actors.AEGISCTL, "import", "haproxy", path], capture_output=True, text=True, check=False)
    print(result.stdout)
    assert result.returncode == status, result.stderr
    site.balancer = Balancer(site, text=result.stdout)
    return result.stderr


def send(site: actors.Site, address: str, request: str) -> dict[str, Any]:
    words = request.split()
    start = next(i for i, word in enumerate(words) if word.isupper())
    flags, method, url = words[:start], words[start], urlsplit(words[start + 1])
    headers = {"Host": url.netloc} | dict(word.replace("+", " ").split(":", 1) for word in words[start + 2:])
    with contextlib.closing(http.client.HTTPConnection(address)) as client:
        with inside(site.machine("aegis-02" if "outside" in flags else "client")):
            client.sock = socket.socket()
        client.sock.settimeout(20 * SLOW)
        try:
            client.sock.connect((address, url.port or {"http": 80, "https": 443}[url.scheme]))
            if "proxy" in flags:
                client.sock.sendall(b"PROXY TCP4 192.0.2.7 192.0.2.8 1000 80\r\n")
            if url.scheme == "https":
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
                if "cert" in flags:
                    tls.load_cert_chain(site.folder / "site.pem")
                client.sock = tls.wrap_socket(client.sock, server_hostname=url.hostname)
            client.request(method, url.path + ("?" + url.query if url.query else ""), headers=headers)
            response = client.getresponse()
            body = response.read()
        except (ConnectionError, ssl.SSLError):
            return {"result": "closed"}
    seen = {name.lower(): ",".join(response.headers.get_all(name)) for name in response.headers}
    compared = ("x-", "location", "set-cookie", "www-authenticate", "strict-transport")
    result = {k: v for k, v in seen.items() if k.startswith(compared) and not k.startswith(OWN_HEADERS)}
    if b"aegislb" in body:  # the dashboard, which replaces the stats page
        result.pop("x-frame-options", None)
    if "www-authenticate" in result:
        result["www-authenticate"] = result["www-authenticate"].split(",")[0]
    if response.status == 418 or b"soon" in body:
        result |= {"body": body, "type": seen["content-type"]}
    return result | {"result": seen.get("x-server", response.status)}


@pytest.mark.skipif(not shutil.which("haproxy"), reason="haproxy is not installed")
@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize("name", CASES)
def test_same_results_as_haproxy(site: actors.Site, name: str) -> None:
    text, requests = CASES[name]
    path = write_files(site, text + "\nlisten ready\n mode tcp\n bind :7999\n server c @c")
    start_import(site, path, 0)
    haproxy = Process(site.machine("aegis-01"), site.folder / "haproxy", "haproxy", "-db", "-f", str(path))
    site.backends["haproxy"] = haproxy
    wait_until(lambda: send(site, HAPROXY, "GET http://h:7999/")["result"] == "c", what="HAProxy")
    for request, expected in requests.items():
        if request.startswith("sick"):
            wait_until(lambda: "is DOWN" in haproxy.log(), what="HAProxy's health check")
            for address in HAPROXY, BALANCER:
                wait_until(lambda a=address, r=request: send(site, a, r)["result"] != "a", what="the failover")
        theirs, ours = send(site, HAPROXY, request), send(site, BALANCER, request)
        assert theirs["result"] == expected, f"{request}: {theirs}"
        assert ours == theirs, f"{request}: {ours} != {theirs}"


@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize("rule", [
    "http-request deny if { path_beg /admin } !{ ssl_c_used }",
    "http-request deny if { path_beg /admin } { src -f /missing.lst }",
    "http-request lua.check if { path_beg /admin }",
    "http-request auth if { path_beg /admin } !{ http_auth(missing) }",
    "http-request redirect location /login if { path_beg /admin } !{ var(txn.user) -m found }",
    "http-request allow if { rand(2) 1 }\nhttp-request deny if { path_beg /admin }",
    "use_backend b if { path_beg /admin } { nbsrv(b) gt 0 }",
])
def test_an_untranslated_rule_closes_only_its_requests(site: actors.Site, rule: str) -> None:
    report = start_import(site, write_files(site, f"frontend web\nbind :80\n{rule}\ndefault_backend a"), 1)
    line = PRELUDE.count("\n") + 3
    assert f"haproxy.cfg:{line}: differs: " in report
    assert send(site, BALANCER, "GET http://h/admin/x")["result"] in (403, 503)
    assert send(site, BALANCER, "GET http://h/")["result"] == "a"
