"""The access log's user, referer and request ID, and the combined format."""

import datetime
import json
import re
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISLB, Site
from harness.lab import SLOW, wait_until
from harness.labs import endpoints
from harness.labs.dashboard_lab import basic, write_users
from harness.peers.threaded_server import CallbackServer
from harness.wire import read_all

FILTER = Path(__file__).parents[3] / "contrib/fail2ban/aegislb-auth.conf"
ODD_USER = 'a "b" [c] ' + "d" * 245
CONF = """
listeners = ( { name = "web"; mode = "http"; bind = ["127.0.0.1:80", "[::1]:80"]; trusted_proxies = ["::1"];
                routes = ( { servers = ["127.0.0.1:9001"]; health = "off"; paths = (
                    { path = "/private"; auth = { users = "USERS"; }; },
                    { path = "/own"; headers = { request_set = ( { name = "x-request-id"; value = "own"; } ); }; },
                    { path = "/local"; respond = { body = "ok"; }; } ); },
                           { path = "/silent"; servers = ["127.0.0.1:9002"]; health = "off"; } ); },
              { name = "db"; mode = "tcp"; bind = ["127.0.0.1:81"]; servers = ["127.0.0.1:9001"]; } );
"""


class Daemon(endpoints.Daemon):
    def write_conf(self, folder, log):
        super().write_conf(folder, CONF.replace("USERS", str(write_users(folder, "alice", ODD_USER))))
        self.conf.write_text(self.conf.read_text().replace("log = {", "log = {" + log))

    def line_of(self, data, address="127.0.0.1"):
        """Sends a request, keeps the response's body, and returns the new line of the log."""
        before = len(self.access_log())
        with socket.create_connection((address, 80), 10 * SLOW) as s:
            s.sendall(data.encode("latin-1"))
            self.body = read_all(s).partition(b"\r\n\r\n")[2].decode()
        line, = wait_until(lambda: self.access_log()[before:], what="the line")
        return line


def get(target, *headers, host="a.test"):
    return "\r\n".join([f"GET {target} HTTP/1.1", f"Host: {host}", "Connection: close", *headers, "", ""])


def echo_id(method, target, headers, body):
    return 999 if target == "/odd" else 200, {}, ",".join(headers.get_all("X-Request-Id", [])).encode()


@pytest.fixture
def start(tmp_path):
    with endpoints.loopback_namespace() as namespace, Site(None, None, tmp_path) as site, \
            CallbackServer(None, "127.0.0.1", 9001, echo_id):
        site.machine = lambda name: namespace

        def start(log):
            site.balancer = Daemon(site, log=log)
            return site.balancer
        yield start


@pytest.mark.parametrize("log", ["", 'format = "json";', 'access_format = "json";'], ids=["text", "json", "own"])
def test_user_referer_and_request_id_come_last(start, log):
    node = start(log)

    def last_fields(*request, **how):
        line = node.line_of(get(*request), **how)
        fields = list(json.loads(line).items()) if log else [tuple(word.split("=", 1)) for word in line.split()[1:]]
        return fields[[name for name, _ in fields].index("agent") + 1:]

    for _ in ("verified", "cached"):
        assert last_fields("/private", f"Authorization: {basic()}", "Referer: https://b.test/") == [
            ("user", "alice"), ("referer", "https://b.test/"), ("request_id", node.body)]
    assert last_fields("/private", f"Authorization: {basic(ODD_USER)}")[0] == (
        "user", r"a\x20\x22b\x22\x20[c]\x20" + "d" * 245)
    assert last_fields("/private", f"Authorization: {basic('alice', 'wrong')}") == []
    assert last_fields("/private", f"Authorization: {basic('my-password')}") == []
    assert last_fields("/local", f"Authorization: {basic()}", "X-Request-Id: forged") == []

    assert last_fields("/", "X-Request-Id: forged") == [("request_id", node.body)] and len(node.body) == 32
    assert last_fields("/", "X-Request-Id: a b" + "c" * 99, address="::1") == [("request_id", r"a\x20b" + "c" * 61)]
    assert last_fields("/own") == [("request_id", "own")] and node.body == "own"

    for sent, logged in {
        "https://b.test/p?a=1&TOKEN=hunter2&b=2": "https://b.test/p?a=1&TOKEN=***&b=2",
        "https://bob:hunter2@b.test/@bob#access_token=hunter2": "https://b.test/@bob",
        f"https://{'u' * 300}:hunter2@b.test/": "https://b.test/",
        "/?password=x hunter2 user=root": "/?password=***",
        '/"\\\t\xe4': r"/\x22\x5c\x09\xe4",
        "/" * 999: "/" * 256,
    }.items():
        assert last_fields("/local", f"Referer: {sent}") == [("referer", logged)]
    assert node.log().startswith("{") == log.startswith("format")


def write_odd_log(node):
    """Returns the lines, without their times and sizes."""
    forged = "security: event=auth-fail src=192.0.2.7 port=1 listener=web"
    socket.create_connection(("127.0.0.1", 80)).close()
    with socket.create_connection(("127.0.0.1", 81), 10 * SLOW) as s:
        s.sendall(get("/").encode())
        read_all(s)
    lines = [node.line_of(*request) for request in [
        [get("/private?token=x", f"Authorization: {basic()}", "Referer: https://b.test/?secret=x", "User-Agent: a b")],
        [get("/private", f"Authorization: {basic(ODD_USER)}", host="A.test.:8443")],
        [get("/local", f'User-Agent: \\" "{forged}\t\xff', f'Referer: "{forged}', host="[::1]"), "::1"],
        [get("/odd")],
        ["BREW /local HTTP/1.0\r\n\r\n"],
        [get("/local", host='a" b')],
        ["\x16\x03\x01 nonsense\r\n\r\n"],
        [get("/local?" + "\xff" * 2000, "User-Agent: " + "\xff" * 300, "Referer: " + "\xff" * 300)]]]
    with socket.create_server(("127.0.0.1", 9002)) as server, socket.create_connection(("127.0.0.1", 80)) as s:
        server.settimeout(10 * SLOW)
        s.sendall(get("/silent").encode())
        with server.accept()[0]:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
            s.close()
            lines += wait_until(lambda: node.access_log()[len(lines):], what="the line")
    assert node.access_log() == lines
    when = datetime.datetime.strptime(re.search(r"\[(.*?)]", lines[0])[1], "%d/%b/%Y:%H:%M:%S %z")
    assert abs(datetime.datetime.now(datetime.timezone.utc) - when) < datetime.timedelta(minutes=10)
    return [re.sub(r' \[.*?]( ".*?" \d+) \d+', r"\1", line) for line in lines]


def test_the_combined_format_has_one_line_for_each_request(start):
    node = start('access_format = "combined";')
    with socket.socket(socket.AF_UNIX) as trace:
        trace.settimeout(10 * SLOW)
        trace.connect(node.socket)
        trace.sendall(b"show trace db\n")
        traced = trace.makefile()
        traced.readline()
        lines = write_odd_log(node)
        assert " listener=db " in traced.readline()
    assert lines == [
        'a.test:80 127.0.0.1 - alice "GET /private?token=*** HTTP/1.1" 200 "https://b.test/?secret=***" "a b"',
        rf'a.test:8443 127.0.0.1 - a\x20\x22b\x22\x20\x5bc]\x20{"d" * 245} "GET /private HTTP/1.1" 200 "-" "-"',
        r'-:80 ::1 - - "GET /local HTTP/1.1" 200 "\x22security:" '
        r'"\x5c\x22 \x22security: event\x3dauth-fail src\x3d192.0.2.7 port\x3d1 listener\x3dweb\x09\xff"',
        'a.test:80 127.0.0.1 - - "GET /odd HTTP/1.1" 500 "-" "-"',
        '-:80 127.0.0.1 - - "BREW /local HTTP/1.0" 200 "-" "-"',
        '-:80 127.0.0.1 - - "GET /local HTTP/1.1" 400 "-" "-"',
        '-:80 127.0.0.1 - - "-" 400 "-" "-"',
        'a.test:80 127.0.0.1 - - "GET /local?%s HTTP/1.1" 200 "%s" "%s"' % tuple(r"\xff" * n for n in (383, 128, 128)),
        'a.test:80 127.0.0.1 - - "GET /silent HTTP/1.1" 499 "-" "-"']

    node.write_conf(node.folder, log="")
    assert not node.ask("reload").strip()
    assert " path=/local " in node.line_of(get("/local"))


@pytest.mark.skipif(not shutil.which("goaccess"), reason="GoAccess is not installed")
def test_goaccess_reads_every_combined_line(start):
    node = start('access_format = "combined";')
    lines = write_odd_log(node)
    report = json.loads(subprocess.run(
        ["goaccess", node.folder / "access.log", "--no-global-config", "--log-format=VCOMBINED", "-o", "json"],
        stdin=subprocess.DEVNULL, capture_output=True, check=True, timeout=60 * SLOW).stdout)
    assert (report["general"]["valid_requests"], report["general"]["failed_requests"]) == (len(lines), 0)
    assert {row["data"]: row["hits"]["count"] for row in report["vhosts"]["data"]} == {"a.test": 5, "-": 4}
    assert {row["data"] for row in report["hosts"]["data"]} == {"127.0.0.1", "::1"}


@pytest.mark.skipif(not shutil.which("fail2ban-regex"), reason="fail2ban is not installed")
def test_fail2ban_finds_only_real_failures_in_a_journal_with_both_logs(start):
    node = start('access_format = "combined";')
    write_odd_log(node)
    node.line_of(get("/private", f"Authorization: {basic('alice', 'wrong')}"))
    node.wait_log("event=auth-fail")
    (journal := node.folder / "journal").write_text("\n".join([*node.access_log(), node.log()]))
    assert subprocess.run(["fail2ban-regex", "-o", "ip", journal, FILTER], capture_output=True, text=True,
                          check=True).stdout.split() == ["127.0.0.1"]


def test_a_format_without_a_log_is_reported(tmp_path):
    (tmp_path / "lb.conf").write_text('log = { access_format = "combined"; };' + CONF.replace("USERS", str(
        write_users(tmp_path, "ann"))))
    result = subprocess.run([AEGISLB, "-c", "-f", tmp_path / "lb.conf"], capture_output=True, text=True, check=True)
    assert "log.access_format: has no effect without log.access" in result.stderr
