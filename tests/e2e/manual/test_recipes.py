"""Each file in doc/recipes.md loads without warnings, and does what its section says.

A mock server stands in for every application, so these tests check aegislb against the needs that the application
documents. The files run in a network namespace that has their addresses, with certificates from the internal CA.
test_installed_recipes.py has the recipes that need other programs or several machines.
"""

import contextlib
import http.client
import http.server
import json
import re
import socket
import socketserver
import ssl
from base64 import b64encode

import pytest

from harness import examples
from harness.actors import AEGISLB, Site
from harness.clock import HOUR, MINUTE, Clock
from harness.lab import SLOW, ip, wait_until
from harness.labs.endpoints import Daemon, loopback_namespace
from harness.peers.threaded_server import ThreadedServer
from harness.reference import TOP
from harness.wire import read_exactly

SECTIONS = re.findall(r"(?ms)^##+ ([^\n]+)\n(.*?)(?=^##|\Z)", (TOP / "doc/recipes.md").read_text())
FILES = [(heading, block) for heading, text in SECTIONS for block in examples.BLOCK.findall(text)]
RECIPES = dict(FILES)
LAN, INTERNET = "192.168.1.50", "203.0.113.7"
MB = 1 << 20
USER = re.compile(r'^user += "aegislb";')

# For each application: its port, the path of its WebSocket, and requests that must arrive unchanged.
APPLICATIONS = {
    "Nextcloud": (11000, "/push/ws", [
        "PROPFIND /remote.php/dav/files/alice/100%25%20a%3Bb%23%C3%A9.txt", "MKCOL /remote.php/dav/uploads/alice/1",
        "MOVE /remote.php/dav/uploads/alice/1/.file", "REPORT /remote.php/dav/calendars/alice/",
        "GET /.well-known/webfinger?resource=acct%3Aalice"]),
    "Jellyfin": (8096, "/socket?api_key=1", ["GET /Videos/1/stream.mkv?static=true&api_key=1"]),
    "Home Assistant": (8123, "/api/websocket", ["POST /api/webhook/1"]),
    "Vaultwarden": (8000, "/notifications/hub?access_token=1", ["POST /identity/connect/token"]),
    "Immich": (2283, "/api/socket.io/?EIO=4&transport=websocket", ["GET /.well-known/immich"]),
    "Gitea": (3000, None, ["GET /api/v1/repos/alice/a/branches/fix%2Fb", "GET /api/packages/alice/npm/@a%2fb"]),
}


class JsonHandler(http.server.BaseHTTPRequestHandler):
    """Describes each request in JSON. It echoes a WebSocket's bytes, and holds a request for /slow until told."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        if self.headers["Upgrade"] == "websocket":
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            while data := self.rfile.read1():
                self.wfile.write(data)
            self.close_connection = True
            return
        if self.path == "/slow":
            self.server.held.append(self)
            wait_until(lambda: self not in self.server.held, 60, "the test to release the request")
        size, length = 0, int(self.headers["Content-Length"] or 0)
        while data := self.rfile.read(min(MB, length - size)):
            size += len(data)
        body = json.dumps({"port": self.server.port, "request": f"{self.command} {self.path}", "size": size,
                           "headers": {name.lower(): value for name, value in self.headers.items()}}).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    do_GET = do_POST = do_PROPFIND = do_MKCOL = do_MOVE = do_REPORT = serve


class Database(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(b"hello")


class Recipe(Site):
    """Runs one recipe, with a mock at each of its servers' addresses."""

    def __init__(self, namespace, folder, text, prefix):
        super().__init__(None, None, folder)
        self.namespace, self.held = namespace, []
        self.host = re.search(r'host *= "(.*?)"', text)[1]
        text, count = re.subn(r"(?m)^acme .*", 'acme = { directory = "internal"; };', text)
        assert count == 1
        servers = re.findall(r'"([\d.]+):(\d+)"', text)
        for address in {LAN, INTERNET, *(address for address, _ in servers)} - {"127.0.0.1"}:
            ip(f"address add {address}/32 dev lo")
        self.others = [ThreadedServer((address, int(port)), Database if port == "5432" else JsonHandler, held=self.held)
                       for address, port in servers]
        (folder / "users").write_text("alice:" + examples.output_of("openssl", "passwd", "-6", "secret"))
        text = USER.sub("", text.replace("/etc/aegislb", str(folder)))
        self.balancer = Daemon(self, text=text, prefix=prefix)
        wait_until(lambda: set(re.findall(r"ACME: (\w+)", self.balancer.ask("show certs"))) == {"valid"}, 30,
                   "the certificates")
        self.trust = ssl.create_default_context(cadata=self.balancer.ask("show ca"))

    def machine(self, name):
        return self.namespace

    @contextlib.contextmanager
    def send(self, request, headers=(), body=None, host=None, source=INTERNET):
        host = host or self.host
        with contextlib.closing(http.client.HTTPConnection(host)) as client:
            plain = socket.create_connection(("127.0.0.1", 443), 30 * SLOW, (source, 0))
            client.sock = self.trust.wrap_socket(plain, server_hostname=host)
            client.request(*request.split(), body, dict(headers))
            yield client

    def fetch(self, request, **options):
        """Returns the response. Its attribute `seen` is the mock's description of the request."""
        with self.send(request, **options) as client:
            response = client.getresponse()
            body = response.read()
        response.seen = json.loads(body) if response.status == 200 else None
        return response

    def redirect(self, request, **options):
        response = self.fetch(request, **options)
        return response.status, response.getheader("Location")

    @contextlib.contextmanager
    def websocket(self, path):
        with self.send(f"GET {path}", {"Connection": "Upgrade", "Upgrade": "websocket"}) as client:
            assert client.getresponse().status == 101
            yield client.sock

    def status_after(self, clock, seconds):
        """Returns the status of a request for which the application needs this long."""
        with self.send("GET /slow") as client:
            wait_until(lambda: self.held, what="the request")
            self.skip(clock, seconds)
            self.held.clear()
            return client.getresponse().status

    def skip(self, clock, seconds):
        clock.skip(seconds)
        with socket.create_connection(("127.0.0.1", 80), 30 * SLOW) as plain:  # wakes the worker, whose timers then run
            plain.sendall(b"GET / HTTP/1.0\r\n\r\n")
            plain.recv(1)
        self.fetch("GET /")


def echoes(websocket):
    websocket.sendall(b"\x89\x80mask")
    return read_exactly(websocket, 6) == b"\x89\x80mask"


@pytest.fixture
def run(tmp_path):
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        yield lambda heading, prefix=(): stack.enter_context(Recipe(namespace, tmp_path, RECIPES[heading], prefix))


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path)


def test_each_recipe_is_a_complete_file_without_warnings(tmp_path_factory):
    folder = tmp_path_factory.mktemp("r")
    samples = examples.sample_files(folder)
    assert len(FILES) > len(APPLICATIONS)
    for heading, text in FILES:
        # In a user namespace, the default folders are not writable and aegislb cannot switch users.
        text, count = USER.subn('state_dir = "/var/lib/aegislb"; status = { socket = "/run/aegislb.sock"; };', text)
        assert count == 1, heading
        result = examples.run(AEGISLB, examples.install(text, folder, samples), "-c")
        assert (result.returncode, result.stderr) == (0, ""), heading


def test_other_names_redirect_to_the_main_one(run):
    recipe = run("Redirect www and old domains")
    assert recipe.fetch("GET /").status == 200
    for host in "www.example.org", "example.net", "www.example.net":
        assert recipe.redirect("GET /about?a=1", host=host) == (301, "https://example.org/about?a=1")
    assert recipe.redirect("POST /about", host="www.example.org")[0] == 308


def test_the_api_gets_its_paths_without_the_prefix(run):
    recipe = run("An API beside an application")
    seen = recipe.fetch("GET /api/users?a=1").seen
    assert (seen["port"], seen["request"], seen["headers"]["x-forwarded-prefix"]) == (5000, "GET /users?a=1", "/api")
    assert [recipe.fetch(f"GET {path}").seen["port"] for path in ("/", "/api-docs")] == [3000, 3000]


def test_only_the_lan_is_admitted(run):
    recipe = run("A site only for the LAN")
    assert recipe.fetch("GET /", source=LAN).status == 200
    assert recipe.fetch("GET /", headers={"X-Forwarded-For": LAN}).status == 403


def test_only_the_lan_needs_no_password(run):
    recipe = run("A password, except on the LAN")
    assert recipe.fetch("GET /", source=LAN).status == 200
    assert recipe.fetch("GET /", headers={"X-Forwarded-For": LAN}).status == 401
    for login, status in (b"alice:secret", 200), (b"alice:wrong", 401):
        assert recipe.fetch("GET /", headers={"Authorization": b"Basic " + b64encode(login)}).status == status


def test_upload_limits_and_longer_timeouts(run, clock):
    recipe = run("WebSockets and large uploads", clock.prefix())
    assert recipe.fetch("POST /upload", body=bytes(11 * MB)).seen["size"] == 11 * MB
    for path, size in ("/", 11 * MB), ("/upload", 21 * 1024 * MB):
        assert recipe.fetch(f"POST {path}", headers={"Content-Length": size}).status == 413
    assert recipe.status_after(clock, 29 * MINUTE) == 200
    assert recipe.status_after(clock, 31 * MINUTE) == 504
    with recipe.websocket("/ws") as websocket:
        recipe.skip(clock, 11 * HOUR)
        assert echoes(websocket)


def test_the_tcp_port_is_open_only_to_the_lan(run):
    recipe = run("A TCP port beside your sites")
    assert recipe.fetch("GET /").status == 200
    for source, greeting in (LAN, b"hello"), (INTERNET, b""):
        received = b""
        with contextlib.suppress(ConnectionResetError):
            with socket.create_connection(("127.0.0.1", 15432), 30 * SLOW, (source, 0)) as client:
                received = client.recv(5)
        assert received == greeting


@pytest.mark.parametrize("name", APPLICATIONS)
def test_an_application_gets_its_headers_paths_uploads_and_websocket(run, name):
    port, websocket_path, requests = APPLICATIONS[name]
    recipe = run(name)
    sent = {"Authorization": "Bearer 1", "Range": "bytes=1-"}
    expected = {"host": recipe.host, "x-forwarded-host": recipe.host, "x-forwarded-proto": "https",
                "x-forwarded-for": INTERNET, "x-real-ip": INTERNET, "authorization": "Bearer 1", "range": "bytes=1-"}
    for request in requests:
        seen = recipe.fetch(request, headers={**sent, "X-Forwarded-For": LAN, "X-Real-IP": LAN}).seen
        assert (seen["port"], seen["request"]) == (port, request)
        assert expected.items() <= seen["headers"].items()

    assert recipe.fetch("POST /upload", body=bytes(2 * MB)).seen["size"] == 2 * MB
    # Immich's guide allows the largest uploads. The mock sees this one begin, so aegislb neither refuses nor stores it.
    with recipe.send("POST /slow", {"Content-Length": 50_000 * MB}, b"begin"):
        wait_until(lambda: recipe.held, what="the upload")
    recipe.held.clear()

    if websocket_path:
        with recipe.websocket(websocket_path) as websocket:
            assert echoes(websocket)


def test_nextcloud_has_service_discovery_hsts_and_time_to_assemble_uploads(run, clock):
    recipe = run("Nextcloud", clock.prefix())
    for path in "/.well-known/carddav", "/.well-known/caldav":
        assert recipe.redirect(f"GET {path}") == (301, "https://cloud.example.org/remote.php/dav/")
        assert recipe.redirect(f"PROPFIND {path}") == (308, "https://cloud.example.org/remote.php/dav/")
    assert recipe.fetch("GET /").getheader("Strict-Transport-Security") == "max-age=31536000"
    assert recipe.status_after(clock, 23 * HOUR) == 200


def test_immich_has_ten_minutes_to_respond(run, clock):
    assert run("Immich", clock.prefix()).status_after(clock, 9 * MINUTE) == 200


def test_vaultwardens_admin_page_is_only_for_the_lan(run):
    recipe = run("Vaultwarden")
    for path in "/admin", "/admin/users", "/%61dmin":
        assert [recipe.fetch(f"GET {path}", source=source).status for source in (LAN, INTERNET)] == [200, 403]
