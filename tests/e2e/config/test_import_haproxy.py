"""An imported file behaves as the original does in HAProxy."""

import contextlib
import http.client
import http.server
import shutil
import socket
import ssl
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from harness import actors
from harness.cases.haproxy_cases import APPROXIMATE, CASES, FILES, PRELUDE
from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.haproxy_lab import CLIENT, HAPROXY, PORTS, Balancer, run_import, start_haproxy, write_files
from harness.peers.threaded_server import ThreadedServer, tls_context

OWN_HEADERS = ("x-content-type-options",)  # of the status server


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
            if name.lower().startswith(("x-", "host", "authorization")):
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


def start_import(site: actors.Site, path: Path, status: int) -> str:
    result = run_import(path)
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
                if "acme" in flags:
                    tls.set_alpn_protocols(["acme-tls/1"])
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
    if response.status == 418 or (b"soon" in body and b"<script" not in body):  # not the dashboard
        result |= {"body": body, "type": seen["content-type"]}
    return result | {"result": seen.get("x-server", response.status)}


@pytest.mark.skipif(not shutil.which("haproxy"), reason="haproxy is not installed")
@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize("name", CASES)
def test_same_results_as_haproxy(site: actors.Site, name: str) -> None:
    text, requests = CASES[name]
    path = write_files(site, PRELUDE + text + "\nlisten ready\n mode tcp\n bind :7999\n server c @c", FILES)
    start_import(site, path, int(name in APPROXIMATE))
    haproxy = start_haproxy(site, path)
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
    "use_backend b if { path_beg /admin } { be_conn(b) gt 0 }",
])
def test_an_untranslated_rule_closes_only_its_requests(site: actors.Site, rule: str) -> None:
    text = f"{PRELUDE}frontend web\nbind :80\n{rule}\ndefault_backend a"
    report = start_import(site, write_files(site, text, FILES), 1)
    line = PRELUDE.count("\n") + 3
    assert f"haproxy.cfg:{line}: differs: " in report
    assert send(site, BALANCER, "GET http://h/admin/x")["result"] in (403, 503)
    assert send(site, BALANCER, "GET http://h/")["result"] == "a"


def fetch(path: str, headers: dict[str, str] | None = None) -> tuple[http.client.HTTPResponse, str]:
    with contextlib.closing(http.client.HTTPConnection(BALANCER, timeout=20 * SLOW)) as client:
        client.request("GET", path, headers=headers or {})
        response = client.getresponse()
        return response, response.read().decode()


@pytest.mark.usefixtures("servers")
def test_a_stats_page_without_password_shows_only_its_scope(site: actors.Site) -> None:
    text = "listen web\nbind :80\nstats uri /st\nstats scope .\nuse_backend b if { path /b }\nserver mine @a"
    start_import(site, write_files(site, PRELUDE + text, FILES), 0)
    for path in "/st", "/st/metrics", "/st/api/v1/bans", "/st/api/v1/routes", "/st/stats/b":
        response, body = fetch(path)
        assert response.getheader("Content-Type").startswith("text/html")
        assert "<td>web<td>mine" in body and "<td>b<" not in body
    _, table = fetch("/st;csv")
    assert "\nweb,mine," in table and "\nb," not in table and CLIENT not in table


@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize("auth", ["", "stats auth a:b"], ids=["table", "dashboard"])
@pytest.mark.parametrize("uri", ["/", "/st", "/st/", "/haproxy?stats"])
def test_the_stats_uri_is_a_prefix(site: actors.Site, uri: str, auth: str) -> None:
    start_import(site, write_files(site, f"{PRELUDE}listen web\nbind :80\nstats uri {uri}\n{auth}", FILES), 0)
    login = {"Authorization": "Basic YTpi"}
    endings = ["", "/", ";up", ";csv", ";csv;", "/;csv", "/;csv;norefresh", ";norefresh;csv", ";up;csv"]
    for ending in endings + ["x", "x/y;csv", "haproxy?stats", "haproxy?stats;csv", "?stats;csv"] * ("?" not in uri):
        response, body = fetch(uri + ending, login)
        assert (response.status, body.startswith("# pxname")) == (200, ";csv" in ending), ending
        assert fetch(uri + ending)[0].status == (401 if auth else 200), ending
    if auth:  # the dashboard loads its data from below the path of the page
        data = "/haproxy/{}?stats" if "?" in uri else uri + "x/{}"
        assert fetch(data.format("api/v1/info"), login)[0].getheader("Content-Type") == "application/json"
        assert fetch(data.format(";csv"), login)[1].startswith("# pxname")


@pytest.mark.usefixtures("servers")
def test_sticky_cookies_survive_a_restart(site: actors.Site) -> None:
    text = "listen web\nbind :80\ncookie S insert nocache\nserver a @a cookie a\nserver b @b cookie b"
    path = write_files(site, PRELUDE + text, FILES)
    start_import(site, path, 0)
    assert fetch("/")[0].getheader("Cache-Control") == "private"
    cookies = {r.getheader("X-Server"): r.getheader("Set-Cookie").split(";")[0] for r, _ in (fetch("/"), fetch("/"))}
    site.balancer.kill()
    start_import(site, path, 0)
    for server in "aabb":
        response, _ = fetch("/", {"Cookie": cookies[server]})
        assert (response.getheader("X-Server"), response.getheader("Set-Cookie")) == (server, None)
    assert (site.balancer.folder / "state/sticky.key").stat().st_mode & 0o777 == 0o600


def test_the_runtime_api_is_served_on_loopback(site: actors.Site) -> None:
    text = "global\nstats socket ipv4\\x40127.0.0.1:9999 level admin\nlisten web\nbind :80\nserver a @a"
    start_import(site, write_files(site, PRELUDE + text, FILES), 0)
    with inside(site.machine("balancer")), socket.create_connection(("127.0.0.1", 9999), 20 * SLOW) as s:
        s.sendall(b"show info\n")
        assert s.makefile().read().startswith("Name:")


@pytest.mark.usefixtures("servers")
def test_each_request_gets_its_own_unique_id(site: actors.Site) -> None:
    text = "listen web\nbind :80\nunique-id-format %[uuid()]\nunique-id-header X-Id\nserver a @a"
    start_import(site, write_files(site, PRELUDE + text, FILES), 0)
    ids = {uuid.UUID(fetch("/")[0].getheader("X-Got-X-Id")) for _ in range(3)}
    assert [each.version for each in ids] == [4, 4, 4]
