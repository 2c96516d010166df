"""A reload: what the file says anew is taken up, and nobody who is connected, or connects meanwhile, notices."""

import contextlib
import hashlib
import http.client
import http.server
import os
import re
import shutil
import signal
import socket
import threading
import time

import pytest

from harness.lab import free_port, wait_until, workers
from harness.labs.reload_lab import NAME, Node
from harness.labs.upgrade_lab import upgraded  # noqa: F401, a fixture
from harness.labs.upgrade_lab import Load as Clients
from harness.peers import frames
from harness.wire import client_hello

SHORT, LONG = 20, 200


@pytest.fixture
def node(tmp_path):
    n = Node(tmp_path)
    yield n
    n.end()


class Load:
    """New connections all the time, and streams that go on: what went wrong is kept."""

    def __init__(self, node, streams=4):
        self.node, self.over, self.failures, self.done = node, threading.Event(), [], 0
        self.threads = [threading.Thread(target=self.begin_again)]
        self.threads += [threading.Thread(target=self.stream, args=(i,)) for i in range(streams)]
        for t in self.threads:
            t.start()

    def begin_again(self):
        while not self.over.is_set():
            try:
                self.node.connect().close()
                self.done += 1
            except (OSError, AssertionError) as e:
                self.failures.append(repr(e))

    def stream(self, seed):
        sent, got, n = hashlib.sha256(), hashlib.sha256(), 0
        try:
            with self.node.connect() as s:
                while not self.over.is_set():
                    piece = hashlib.sha256(b"%d %d" % (seed, n)).digest() * 64
                    s.sendall(piece)
                    sent.update(piece)
                    left = len(piece)
                    while left > 0:
                        data = s.recv(left)
                        assert data, "the stream ended"
                        got.update(data)
                        left -= len(data)
                    n += 1
                    time.sleep(0.005)
            assert sent.digest() == got.digest()
        except (OSError, AssertionError) as e:
            self.failures.append(f"stream {seed}: {e!r}")

    def end(self):
        self.over.set()
        for t in self.threads:
            t.join()


def reload_under_load(node, times):
    load = Load(node)
    try:
        for i in range(times):
            node.reload(extra=i % 2 == 0, weight=1 + i % 2, servers=[0, 1] if i % 3 else [0])
            time.sleep(0.02)
        wait_until(lambda: load.failures or load.done > times, 30, "clients to be served")
    finally:
        load.end()
    assert load.failures == [] and load.done > times


@pytest.mark.many_workers
def test_reloads_under_load_refuse_and_reset_nobody(node):
    reload_under_load(node, SHORT)


HTTP = """
node = "n"; workers = {workers}; state_dir = "{folder}/state";
status = {{ socket = "{folder}/socket"; http = {{ bind = ["127.0.0.1:{status}"]; }}; }};
log = {{ access = "{folder}/access.log"; }};
listeners = ( {{ name = "web"; mode = "http"; bind = ["127.0.0.1:{port}"]; routes = (
    {{ path = "/fixed"; respond = {{ status = 200; type = "text/plain"; body = "{body}"; }}; }}{first},
    {{ backend = "{backend}"; }} ); }} );
backends = ( {{ name = "{backend}"; health = {{ type = "none"; }};
    servers = ( {{ name = "s"; address = "127.0.0.1:{server}"; }} ); }} );
"""


class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = b"page " * 100
        self.send_response(200)
        self.send_header("Content-Length", str(len(body) + (self.path == "/endless")))
        self.end_headers()
        self.wfile.write(body)
        while self.path == "/endless":  # it never has all that was promised
            time.sleep(1)

    def log_message(self, *_):
        pass


@pytest.fixture
def web(tmp_path):
    """A node with an HTTP listener: what ctl() needs, and write_http() for its file."""
    pages = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page)
    pages.daemon_threads = True
    threading.Thread(target=pages.serve_forever, daemon=True).start()
    values = dict(folder=tmp_path, port=free_port(), status=free_port(), server=pages.server_address[1], first="",
                  workers=workers(2))

    n = Node.__new__(Node)
    n.folder, n.port, n.conf, n.servers = tmp_path, values["port"], tmp_path / "test.conf", []
    n.write = lambda **changes: n.conf.write_text(HTTP.format(**{**values, "backend": "a", "body": "one", **changes}))
    n.begin()
    yield n
    n.end()
    pages.shutdown()


@pytest.mark.many_workers
def test_requests_on_connections_that_are_kept_follow_a_reload_without_a_failure(web):
    failures, bodies, over = [], set(), threading.Event()

    def ask(path):
        client = http.client.HTTPConnection("127.0.0.1", web.port, timeout=30)
        while not over.is_set():
            try:
                client.request("GET", path)
                answer = client.getresponse()
                body = answer.read()
                if answer.status != 200:
                    failures.append(answer.status)
                bodies.add(body)
            except (OSError, http.client.HTTPException) as e:
                failures.append(repr(e))
                client.close()

    threads = [threading.Thread(target=ask, args=(path,)) for path in ("/fixed", "/fixed", "/x", "/y")]
    for t in threads:
        t.start()
    try:
        for i in range(SHORT):
            web.reload(
                body=("one", "two")[i % 2],
                backend=("a", "b")[i // 2 % 2],
                first=', { host = ["x.example"]; redirect = { host = "y.example"; status = 301; }; }' if i % 3 else "",
            )
            wait_until(lambda: failures or {(b"one", b"two")[i % 2], b"page " * 100} <= bodies, what="clients to be answered")
            time.sleep(0.02)
    finally:
        over.set()
        for t in threads:
            t.join()
    assert failures == []
    assert bodies == {b"one", b"two", b"page " * 100}


def test_a_route_for_one_path_alone_is_not_taken_for_the_one_beside_it(web):
    web.reload(first=', { path = "/endless"; respond = { body = "x"; }; }, { path = "/endless"; exact = true; backend = "a"; }')
    with socket.create_connection(("127.0.0.1", web.port), timeout=30) as s:
        s.sendall(b"GET /endless HTTP/1.1\r\nHost: a\r\n\r\n")
        wait_until(lambda: b"page" in s.recv(65536, socket.MSG_PEEK), what="the answer to begin")
        assert web.ctl("reload").returncode == 0
        wait_until(lambda: "\nconfigurations: 1\n" in web.ctl("show", "activity").stdout, what="the earlier one to go")


def test_a_status_page_that_went_with_its_listener_is_missed_and_no_more(web):
    web.reload(first=', { path = "/health"; respond = { status_page = true; }; }')
    with socket.create_connection(("127.0.0.1", web.port), timeout=30) as s:
        s.sendall(b"GET /fixed HTTP/1.1\r\nHost: a\r\n\r\n")
        wait_until(lambda: s.recv(65536, socket.MSG_PEEK).endswith(b"one"), what="the answer")
        s.recv(65536)
        s.sendall(b"GET /health HTTP/1.1\r\n")  # who has begun is served
        text = web.conf.read_text()
        web.conf.write_text(re.sub(r"http = \{.*?\}; ", "", text).replace("web", "other").replace(str(web.port), str(free_port())).replace(
            "respond = { status_page = true; }", 'respond = { body = "gone"; }'))
        assert web.ctl("reload").returncode == 0
        with contextlib.suppress(ConnectionError):
            s.sendall(b"Host: a\r\n\r\n")
            assert s.recv(65536)[:12] in (b"", b"HTTP/1.1 502", b"HTTP/1.1 503")
    assert web.process.poll() is None and "Name:" in web.ctl("show", "info").stdout


@pytest.fixture
def streams(web, authority):
    """The node speaks HTTP/2; what is given opens a stream whose answer goes on for ever."""
    pem, plain = web.folder / "web.pem", web.write
    pem.write_text("".join((authority.folder / f"aegis-01.{end}").read_text() for end in ("pem", "key")))
    web.authority = authority

    def write(**changes):
        plain(**changes)
        web.conf.write_text(web.conf.read_text().replace(
            'mode = "http";', f'mode = "http"; tls = {{ certificates = ["{pem}"]; }};').replace(
            "health =", 'on_removed = "close"; health ='))

    def begin():
        client = frames.Client(web, web.port, NAME, address="127.0.0.1")
        client.send(frames.frame(frames.HEADERS, 5, 1, frames.request(b"GET", b"/endless", NAME.encode())))
        assert client.answer(1)[0] == frames.HEADERS
        return client

    web.write = write
    web.reload()
    return begin


def test_long_streams_of_http2_keep_no_earlier_configuration(web, streams):
    held = []
    for i in range(3):
        held.append(streams())
        web.reload(body=str(i))
    wait_until(lambda: "\nconfigurations: 1\n" in web.ctl("show", "activity").stdout, what="the earlier ones to go")
    for client in held:
        client.send(frames.frame(frames.PING, 0, 0, bytes(8)))
        assert next(kind for kind, *_ in client.frames() if kind in (frames.PING, frames.RST_STREAM)) == frames.PING


def test_a_route_that_went_takes_its_streams_of_http2_with_it_where_it_shall(web, streams):
    """Its backend is there still."""
    with streams() as client:
        web.conf.write_text(web.conf.read_text().replace('{ backend = "a"; }', '{ respond = { body = "gone"; }; }'))
        assert web.ctl("reload").returncode == 0
        assert any(kind == frames.RST_STREAM and stream == 1 for kind, _, stream, _ in client.frames())
        client.send(frames.frame(frames.HEADERS, 5, 3, frames.request(b"GET", b"/fixed", NAME.encode())))
        assert client.answer(3)[0] == frames.HEADERS


@pytest.mark.long
def test_two_hundred_reloads_under_load(node):
    reload_under_load(node, LONG)


@pytest.mark.long
def test_a_thousand_reloads_leave_memory_and_descriptors_flat(node):
    def some(times):
        for i in range(times):
            node.reload(extra=i % 2 == 0, weight=1 + i % 2, servers=[0, 1] if i % 3 else [0])
        node.reload()
        time.sleep(3)
        return node.resident_kb(), node.descriptors()

    held = [node.connect() for _ in range(20)]
    memory, descriptors = some(100)
    later, descriptors_later = some(1000)
    assert descriptors_later == descriptors
    assert later < memory + 1024, (memory, later)
    for s in held:
        s.sendall(b"x")
        assert s.recv(1) == b"x"
        s.close()


def test_after_a_reload_every_open_connection_is_of_the_new_configuration(node):
    """However many there are, and however fast reloads follow each other: no earlier configuration stays in memory."""
    held = [node.connect() for _ in range(300)]
    for i in range(5):
        node.reload(weight=1 + i % 2, extra=i % 2 == 0)
    wait_until(lambda: "\nconfigurations: 1\n" in node.ctl("show", "activity").stdout, what="the earlier ones to go")
    for s in held:
        s.sendall(b"x")
        assert s.recv(1) == b"x"
        s.close()


@pytest.mark.many_workers
def test_who_waited_for_a_server_during_a_reload_is_of_the_new_configuration(node):
    """Or the earlier one would stay in memory as long as the connection does."""
    def write(weight):
        node.write(servers=[0], weight=weight)
        node.conf.write_text(node.conf.read_text().replace("; weight", "; max_connections = 1; weight"))

    write(1)
    assert node.ctl("reload").returncode == 0
    with node.connect() as first, socket.create_connection(("127.0.0.1", node.port), timeout=60) as second:
        second.sendall(client_hello(NAME))
        wait_until(lambda: "state=queue" in node.ctl("show", "sess").stdout, what="the second to wait")
        write(2)
        assert node.ctl("reload").returncode == 0
        first.sendall(b"x")
        assert first.recv(1) == b"x"
        first.close()
        assert second.recv(1) == b"!"
        wait_until(lambda: "\nconfigurations: 1\n" in node.ctl("show", "activity").stdout, what="the earlier one to go")


def test_who_waits_for_a_server_that_his_name_leads_to_no_more_gets_another(node):
    node.write(servers=[0], on_removed="close")
    before = node.conf.read_text().replace("; weight", "; max_connections = 1; weight")
    node.conf.write_text(before)
    assert node.ctl("reload").returncode == 0
    with node.connect() as first, socket.create_connection(("127.0.0.1", node.port), timeout=60) as second:
        second.sendall(client_hello(NAME))
        wait_until(lambda: "state=queue" in node.ctl("show", "sess").stdout, what="the second to wait")
        node.conf.write_text(before.replace('backend = "aegis"', 'backend = "next"').replace(
            "backends = ( ", f'backends = ( {{ name = "next"; health = {{ type = "none"; }}; '
            f'servers = ( {{ name = "s1"; address = "127.0.0.1:{node.servers[1].port}"; }} ); }}, '))
        assert node.ctl("reload").returncode == 0
        assert first.recv(1) == b""
        assert second.recv(1) == b"!"
        assert [s.accepted for s in node.servers] == [1, 1]


def test_a_refused_file_changes_nothing_and_the_error_comes_back(node):
    node.conf.write_text(node.conf.read_text().replace("passthrough", "passthru"))
    result = node.ctl("reload")
    assert result.returncode != 0
    assert f"{node.conf}:3: listeners[0].mode" in result.stderr
    assert "listeners[0].mode: found" in node.said()
    node.connect().close()


def test_every_error_of_a_refused_file_comes_back(node):
    with open(node.conf, "a") as conf:
        conf.writelines(f"unknown_{i} = 1;\n" for i in range(20))
    result = node.ctl("reload")
    assert result.returncode != 0
    assert [f"unknown_{i}:" in result.stderr for i in range(20)] == [True] * 20, result.stderr


def test_what_needs_a_restart_is_refused_by_its_name(node):
    node.write(node="m")
    result = node.ctl("reload")
    assert result.returncode != 0 and f"{node.conf}:1: node: " in result.stderr and "restart" in result.stderr
    node.write(more='user = "root";')
    assert "user: cannot be changed by a reload (currently not set)" in node.ctl("reload").stderr


def test_hup_adds_and_drops_an_address(node):
    node.write(extra=True)
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "reloaded, requested" in node.said())
    node.connect(node.extra_port).close()
    node.reload()

    def is_gone():
        try:
            socket.create_connection(("127.0.0.1", node.extra_port), timeout=0.5).close()
            return False
        except OSError:
            return True

    wait_until(is_gone)
    node.connect().close()


def test_an_address_in_use_is_refused_and_named(node):
    with socket.create_server(("127.0.0.1", node.extra_port)):
        node.write(extra=True)
        result = node.ctl("reload")
    assert result.returncode != 0 and f"127.0.0.1:{node.extra_port}" in result.stderr
    node.connect().close()


def test_an_upgrade_that_moves_from_all_addresses_to_one_is_told_to_reload_first(node):
    text = node.conf.read_text()
    node.conf.write_text(text.replace(f"127.0.0.1:{node.port}", f"*:{node.extra_port}"))
    assert node.ctl("reload").returncode == 0
    node.conf.write_text(text.replace(f"127.0.0.1:{node.port}", f"127.0.0.1:{node.extra_port}"))
    result = node.ctl("upgrade")
    assert re.search(rf"itself has \*:{node.extra_port}, which overlaps it; .* or reload before the upgrade",
                     result.stdout + result.stderr)


def test_what_was_set_at_run_time_holds_unless_the_file_says_anew(node):
    assert node.ctl("set", "server", "aegis/s0", "state", "maint").returncode == 0
    assert node.ctl("set", "server", "aegis/s1", "weight", "7").returncode == 0
    node.reload(extra=True)
    stat = node.ctl("show", "stat").stdout
    assert "aegis,s0" in stat and "MAINT" in stat
    assert node.ctl("get", "weight", "aegis/s1").stdout.startswith("7 ")
    node.reload(weight=3)
    assert node.ctl("get", "weight", "aegis/s1").stdout.startswith("3 ")
    assert "aegis/s1: the weight set at run time is discarded: the configuration file has a new value" in node.said()


def test_aegisctl_prints_the_overrides_that_a_reload_discards(node):
    assert node.ctl("drain", "aegis/s1").returncode == 0
    assert node.ctl("set", "server", "aegis/s0", "weight", "7", "local").returncode == 0
    assert node.ctl("reload").stdout == ""
    node.write(servers=[0], weight=3)
    result = node.ctl("reload")
    assert (result.returncode, result.stderr) == (0, "")
    assert sorted(result.stdout.splitlines()) == [
        'aegis/s0: discarded the override "weight 7": the configuration file has a new value',
        'aegis/s1: discarded the override "admin drain": the configuration file no longer has this server']
    assert node.ctl("reload").stdout == ""

    # Scripts that use the socket take any response for an error.
    assert node.ctl("set", "server", "aegis/s0", "weight", "7").returncode == 0
    node.write(servers=[0], weight=4)
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(str(node.folder / "socket"))
        s.sendall(b"reload\n")
        assert s.makefile().read() == "\n"
    assert node.ctl("get", "weight", "aegis/s0").stdout.startswith("4 ")


def test_a_server_that_went_stays_away_after_a_crash_at_once(node):
    """It was added by command before it came into the file: the reload's answer says that this is forgotten, too."""
    node.reload(servers=[0])
    assert node.ctl("add", "server", "aegis/s1", f"127.0.0.1:{node.servers[1].port}").returncode == 0
    node.reload(servers=[0, 1])
    node.reload(servers=[0])
    node.process.kill()
    node.process.wait()
    node.begin(servers=[0])
    assert "aegis,s1," not in node.ctl("show", "stat").stdout


@pytest.mark.many_workers
def test_a_server_that_went_takes_its_connections_with_it_where_it_shall(node):
    node.reload(on_removed="close", servers=[0])
    s = node.connect()
    node.reload(on_removed="close", servers=[1])
    assert s.recv(1) == b""
    s.close()
    node.connect().close()


def test_a_server_that_went_keeps_its_connections_by_default(node):
    node.reload(servers=[0])
    s = node.connect()
    node.reload(servers=[1])
    s.sendall(b"x")
    assert s.recv(1) == b"x"
    s.close()


def test_who_waits_for_a_server_goes_where_the_name_leads_now(node):
    """The only server is full, and its backend gets another name."""
    def reload(backend):
        node.write(servers=[0])
        node.conf.write_text(node.conf.read_text().replace("weight = 1;", "max_connections = 1;").replace('"aegis"', f'"{backend}"'))
        assert node.ctl("reload").returncode == 0

    reload("before")
    with node.connect() as first, socket.create_connection(("127.0.0.1", node.port), timeout=60) as second:
        second.sendall(client_hello(NAME))
        wait_until(lambda: "state=queue" in node.ctl("show", "sess").stdout, what="the second to wait")
        reload("after")
        assert second.recv(1) == b"!"
        first.sendall(b"x")
        assert first.recv(1) == b"x"
    wait_until(lambda: not node.ctl("show", "sess").stdout.strip(), what="both to end")
    reload("before")
    row = next(line for line in node.ctl("show", "stat").stdout.splitlines() if line.startswith("before,BACKEND,"))
    assert row.split(",")[4] == "0", "sessions that it has"


def test_a_folder_of_certificates_that_changes_meanwhile_refuses_no_reload(node, authority):
    """As ACME clients change it: files come whole by a rename, and go."""
    folder, over = node.folder / "certs", threading.Event()
    folder.mkdir()
    for name in ("aegis-01", "aegis-02"):
        text = "".join((authority.folder / f"{name}.{end}").read_text() for end in ("pem", "key"))
        (folder / f"{name}.new").write_text(text)
    (folder / "aegis-01.new").rename(folder / "a.pem")

    def change():
        while not over.is_set():
            shutil.copy(folder / "aegis-02.new", folder / ".new")
            for name in "bcdefgh":
                os.link(folder / ".new", folder / f"{name}.pem")
            for name in "bcdefgh":
                (folder / f"{name}.pem").unlink()

    plain = node.conf.read_text()
    changing = threading.Thread(target=change)
    changing.start()
    try:
        for i in range(40):
            node.conf.write_text(plain.replace("listeners = (", f'''listeners = ( {{ name = "web"; mode = "http";
                bind = ["127.0.0.1:{node.extra_port}"]; tls = {{ certificates = ["{folder}"]; }};
                routes = ( {{ respond = {{ body = "{i}"; }}; }} ); }}, '''))
            result = node.ctl("reload")
            assert result.returncode == 0, result.stderr
    finally:
        over.set()
        changing.join()


# The health port of aegis-02 is closed, the other one is not: whoever connects to it is a client.
SICK = dict(
    graceful_stop="20s", proxy_protocol="off", health='type = "tcp"; interval = "200ms";',
    servers='{ name = "aegis-01"; address = "10.10.10.103:443"; weight = %d; },'
            '{ name = "aegis-02"; address = "10.10.10.104:443"; health = { port = 9; }; }')


def with_weight(weight):
    return {**SICK, "servers": SICK["servers"] % weight}


def test_a_server_that_is_known_to_be_down_gets_no_connection_over_reloads_and_upgrades(site, upgraded):  # noqa: F811
    sick = site.start_recorder("aegis-02")
    u = upgraded(**with_weight(1))
    b = u.balancer
    b.wait_status("aegis-02", "DOWN")
    load = Clients(clients=4, streams=0)
    try:
        for i in range(9):
            before = load.served
            b.write_conf(b.folder, **with_weight(1 + i % 2))
            assert b.ask("reload").strip() == ""
            if i % 3 == 2:
                u.upgrade()
            assert b.stat("aegis-02", "status").startswith("DOWN")
            wait_until(lambda: load.served > before + 20, 30, "clients to be served")
    finally:
        load.stop()
    assert load.failed == [] and sick.connections == []
