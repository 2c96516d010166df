"""The access log and `diagnose` report protocols, conditions, splits and middleware."""
import contextlib
import json
import os
import socket
import subprocess
from types import SimpleNamespace

import pytest

from harness import lab
from harness.actors import AEGISLB
from harness.labs.environment_lab import SECRET, control, process


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    folder = tmp_path_factory.mktemp("report")
    subprocess.run("openssl req -x509 -newkey ed25519 -nodes -days 90 -subj /CN=a.test -keyout a.key -out a.crt "
                   "-addext subjectAltName=DNS:a.test".split(), cwd=folder, check=True, capture_output=True)
    with contextlib.ExitStack() as stack:
        https, tcp = (stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(2))
    backends = ",".join(f'{{ name = "{name}"; servers = ({{ name = "s"; address = "unix:{folder}/absent"; }}); }}'
                        for name in ("stable", "canary", "login", "ssh"))
    (folder / "a.conf").write_text(f'''workers = 1; state_dir = "."; status = {{ socket = "s"; }};
        log = {{ access = "access.log"; format = "json"; }}; backends = ({backends});
        listeners = ({{ name = "ssh"; mode = "tcp"; bind = "127.0.0.1:{tcp}"; default_backend = "ssh"; }},
            {{ name = "web"; mode = "http"; bind = "127.0.0.1:{https}"; tls = {{ certificates = "a.crt"; }}; routes = (
                {{ host = "a.test"; path = "/ok"; respond = {{}}; }},
                {{ host = "a.test"; path = "/ok"; respond = {{}};
                   match = {{ header = {{ name = "X-Key"; value = $TOKEN; }}; }}; }},
                {{ host = "a.test"; split = ({{ backend = "stable"; }}, {{ backend = "canary"; }});
                   headers = {{ request_set = {{ name = "X-Key"; value = $TOKEN; }}; }};
                   forward_auth = {{ url = "http://login/verify"; backend = "login"; }}; }}); }});''')
    with process([AEGISLB, "-f", folder / "a.conf"], env=os.environ | {"TOKEN": SECRET}):
        lab.wait_until(lambda: control(folder, "show version").returncode == 0, what="the status socket")
        yield SimpleNamespace(folder=folder, port=https, ask=lambda command: control(folder, command).stdout)


def logged(node, query, *options):
    """Sends a request and returns its access log record."""
    def find():
        records = map(json.loads, (node.folder / "access.log").read_text().split("\n")[:-1])
        return [record for record in records if record["path"] == f"/ok?{query}"]

    subprocess.run(["curl", "-sfk", "--noproxy", "*", "--connect-to", f"::127.0.0.1:{node.port}", *options,
                    f"https://a.test/ok?{query}"], check=True)
    return lab.wait_until(find, what="the log line")[0]


@pytest.mark.parametrize("option, alpn", [("--http2", "h2"), ("--http1.1", "http/1.1"), ("--no-alpn", "-")])
def test_log_has_the_negotiated_protocol(node, option, alpn):
    assert logged(node, option, option)["alpn"] == alpn


def test_log_has_the_line_of_a_conditional_route_only(node):
    assert logged(node, "key", "-H", f"X-Key: {SECRET}")["route_line"] == 6
    assert list(logged(node, "plain"))[-1] == "agent"
    assert "route at line 6, if " in node.ask("diagnose a.test/ok")


@pytest.mark.parametrize("backend", ["stable", "canary", "login"])
def test_diagnose_checks_every_backend_of_a_route(node, backend):
    lab.wait_until(lambda: f"- {backend}/s is DOWN" in node.ask("diagnose a.test"), what="the finding")


def test_tcp_listener_does_not_hide_a_missing_route(node):
    assert "no listener has a route" in node.ask("diagnose b.test")
    assert "no listener has a route" not in node.ask("diagnose ssh")


@pytest.mark.parametrize("command", ["diagnose a.test", "diagnose a.test/ok", "explain a.test", "explain a.test/ok"])
def test_output_omits_header_values_from_the_environment(node, command):
    output = node.ask(command)
    assert "x-key" in output.lower() and SECRET not in output
