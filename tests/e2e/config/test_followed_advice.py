"""The line in an error does what the author of the mistake meant. The daemon runs on its real ports."""

import contextlib
import json
import re
import socket
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SLOW, wait_until
from harness.labs.access.guards_lab import Echo, serving
from harness.labs.endpoints import loopback_namespace
from harness.labs.mtls_lab import Daemon

ACME = 'acme = { directory = "internal"; };'
OK = 'respond = { body = "ok"; };'


class Node(Daemon):
    def check(self, text):
        self.write(text)
        return subprocess.run([AEGISLB, "-c", "-f", self.conf], capture_output=True, text=True)

    def advice(self, text):
        """Returns the file's only error, and its example."""
        result = self.check(text)
        [error] = [line for line in result.stderr.splitlines() if "warning" not in line]
        assert result.returncode == 78
        return error.partition(" Example: ")[::2]

    @contextlib.contextmanager
    def serving(self, text):
        assert self.check(text).stderr == ""
        with self.running(text):
            if re.search(r"acme = ", text):
                wait_until(lambda: ".test" in self.ask("show certs") and "pending" not in self.ask("show certs"), 30,
                           "a certificate")
            yield

    def visit(self, url, *options, to="127.0.0.1:"):
        """Returns the status, the target of a redirect, and the body."""
        command = ["curl", "-sk", "-m", str(30 * SLOW), "--noproxy", "*", "--connect-to", f"::{to}", "-w",
                   r"\n%{http_code} %{redirect_url}", *options, url]
        body, _, result = subprocess.run(command, capture_output=True, text=True).stdout.rpartition("\n")
        return int(result[:3]), result[4:], body

    def ctl(self, *words):
        return subprocess.run([AEGISCTL, "-s", self.folder / "lb.sock", *words], capture_output=True, text=True)


@pytest.fixture
def node(tmp_path):
    with loopback_namespace():
        yield Node(tmp_path)


def site(keys, host="a.test", top=ACME):
    return f'sites = ( {{ host = "{host}"; {keys} }} );\n{top}\n'


def plain(keys):
    return site(keys, "http://a.test", "")


def is_open(ip, port):
    with socket.socket() as s:
        return s.connect_ex((ip, port)) == 0


@pytest.mark.parametrize("guess, status, location", [
    ('redirect = { to = "/app/"; status = 302; };', 302, "http://a.test/app/"),
    ('redirect = "/app/"; status = 302;', 302, "http://a.test/app/"),
    ('redirect = "https://b.test"; code = 307;', 307, "https://b.test/"),
    ('redirect = { url = "https://b.test/x"; };', 301, "https://b.test/x"),
    ('redirect = { host = "b.test"; code = 303; };', 303, "http://b.test/"),
])
def test_a_redirect_keeps_its_target_and_status(node, guess, status, location):
    def text(redirect):
        return plain(f'{OK} paths = ( {{ path = "/"; exact = true; {redirect} }} );')

    with node.serving(text(node.advice(text(guess))[1])):
        assert node.visit("http://a.test/")[:2] == (status, location)


def test_a_redirect_of_a_whole_site_keeps_its_status_through_the_warning_about_a_loop(node):
    error, line = node.advice(plain('redirect = { to = "/app/"; status = 302; };'))
    assert error.endswith("expected one of scheme, host, path, status.")
    with node.serving(plain(OK + re.search("paths = .*", node.check(plain(line)).stderr)[0])):
        assert node.visit("http://a.test/")[:2] == (302, "http://a.test/app/")
        assert node.visit("http://a.test/app/")[0] == 200


@pytest.mark.parametrize("guess", ['redirect = { to = ${SECRET}; };', 'redirect = ${SECRET}; status = 302;',
                                   'redirect = { to = "https://b.test/?key=s3cret"; };',
                                   OK + "bind = ${SECRET};"])
def test_a_line_repeats_no_secret(node, monkeypatch, guess):
    monkeypatch.setenv("SECRET", "https://b.test/s3cret")
    assert "s3cret" not in "".join(node.advice(plain(guess)))


def test_visitors_behind_a_trusted_proxy_have_their_own_rate_limits(node):
    keys = OK + 'rate_limit = { requests = 1; per = "1h"; };'
    _, line = node.advice(plain(keys + 'trusted_proxies = ["127.0.0.1"];'))
    with node.serving(plain(keys) + line.replace("192.0.2.0/24", "127.0.0.1")):
        assert [node.visit("http://a.test/", "-H", f"X-Forwarded-For: 198.51.100.{n}")[0]
                for n in (1, 2, 1)] == [200, 200, 429]


def test_the_line_for_client_address_adds_only_what_is_missing(node):
    text = (plain(OK).replace("{", "{{").replace("}", "}}")
            + 'listeners = ( {{ name = "http"; client_address = "header:X-Real-IP"; {} }} );').format
    assert node.check(text(node.advice(text(""))[1])).returncode == 0


@pytest.mark.parametrize("value, ports", [
    ('"127.0.0.2"', {80, 443}), ('["127.0.0.2:80", "127.0.0.2:443"]', {80, 443}),
    ('"127.0.0.2:8443"', {80, 443, 8443})])
def test_a_bind_at_the_top_level_keeps_every_port_on_its_address(node, value, ports):
    _, line = node.advice(site(OK) + f"bind = {value};")
    with node.serving(site(OK) + line):
        assert {(ip, port) for ip in ("127.0.0.1", "127.0.0.2") for port in (80, 443, 8443)
                if is_open(ip, port)} == {("127.0.0.2", port) for port in ports}
        assert node.visit("http://a.test/", "-L", to="127.0.0.2:") == (200, "", "ok")


@pytest.mark.parametrize("value, line", [("8080", '["*:8080"]'), ('"::1"', '["[::1]:80"]'),
                                         ('"[::1]:81"', '["[::1]:81"]'), ("{}", '["192.0.2.10:80"]')])
def test_a_bind_for_plain_sites_adds_no_https(node, value, line):
    assert node.advice(plain(OK) + f"bind = {value};")[1] == f'listeners = ( {{ name = "http"; bind = {line}; }} );'


@pytest.mark.parametrize("wrong", [site(OK, "a.test:8443"), site(OK) + "bind = 8443;"], ids=["host", "bind"])
def test_the_advice_for_port_8443_keeps_the_redirect_working(node, wrong):
    with node.serving(site(OK) + node.advice(wrong)[1]):
        assert node.visit("https://a.test:8443/") == node.visit("http://a.test/", "-L") == (200, "", "ok")


def test_a_router_can_forward_port_443_to_8443(node):
    with node.serving(site(OK) + 'listeners = ( { name = "https"; bind = ["*:8443"]; } );'):
        assert node.visit("http://a.test/x")[:2] == (301, "https://a.test/x")
        assert node.visit("https://a.test/x", to="127.0.0.1:8443")[0] == 200


def test_the_redirect_can_name_port_8443(node):
    with node.serving(site(OK) + """listeners = ( { name = "https"; bind = ["*:8443"]; },
            { name = "http"; routes = ( { host = "a.test"; redirect = "https://a.test:8443"; } ); } );"""):
        assert node.visit("http://a.test/x", "-L") == (200, "", "ok")


@pytest.mark.parametrize("host, port", [("http://*", 80), ("http://", 80), (":80", 80), ("http://*:8080", 8080)])
def test_plain_http_for_any_host(node, host, port):
    error, line = node.advice(site(OK, host, ACME if host == ":80" else ""))
    assert 'remove "sites"' in error and f'"127.0.0.1:{port}"' not in line
    with node.serving(re.sub(r"servers = .*?;", OK, line)):
        assert node.visit(f"http://any.test:{port}/") == (200, "", "ok") and not is_open("127.0.0.1", 443)


def test_plain_http_for_any_host_keeps_the_redirect_of_other_sites(node):
    error, line = node.advice(f'sites = ( {{ host = "a.test"; {OK} }}, {{ host = "http://*"; {OK} }} ); {ACME}')
    assert "remove this site" in error
    with node.serving(site(OK) + re.sub(r"servers = .*?;", OK, line)):
        assert node.visit("http://any.test/")[0] == 200
        assert node.visit("http://a.test/")[:2] == (301, "https://a.test/")


@pytest.mark.parametrize("keys, top", [('tls = "internal";', ""), ("", 'tls = "internal";')])
def test_tls_internal_leads_to_the_internal_ca(node, keys, top):
    with serving(Echo) as app:
        servers = f'servers = ["127.0.0.1:{app.port}"];'
        errors = node.check(site(servers + keys, top=top)).stderr
        line = re.search(r'tls: found "internal"; remove it, .* top level. Example: (.*)', errors)[1]
        assert line == ACME  # any other CA would be a public one
        with node.serving(site(servers, top=line)):
            (node.folder / "root.pem").write_text(node.ctl("show", "ca").stdout)
            assert node.visit("https://a.test/", "--no-insecure", "--cacert", node.folder / "root.pem")[0] == 200


def test_tls_internal_does_not_repeat_the_acme_group(node):
    error, line = node.advice(site('servers = ["127.0.0.1:9"]; tls = "internal";'))
    assert error.endswith('set this in "acme".') and line in ACME


@pytest.mark.parametrize("guess", ['include "sites/a.conf"', 'include "sites/a.conf";', "include sites/*.conf;"])
def test_include_leads_to_the_directive(node, guess):
    (node.folder / "sites").mkdir()
    (node.folder / "sites/a.conf").write_text(plain(OK))
    with node.serving(node.advice(guess)[1]):
        assert node.visit("http://a.test/")[0] == 200


def test_include_as_a_key(node):
    assert '@include "FILE"' in node.advice(plain(OK) + 'include = "a.conf";')[0]
    assert node.check(plain(OK + 'headers = { response_set = { include = "a"; }; };')).returncode == 0


@pytest.mark.parametrize("guess, keys", [
    ('rate = "10/s";', 'requests = 10; per = "1s";'), ('limit_req = "10r/s";', 'requests = 10; per = "1s";'),
    ('rate_limit = "100/minute";', 'requests = 100; per = "1m";'), ('rate = "5/10s";', 'requests = 5; per = "10s";'),
    ('rate_limit = { rate = "3/h"; };', 'requests = 3; per = "1h";'),
    ('rate_limit = { requests = "3/h"; };', 'requests = 3; per = "1h";'),
    ('rate = "0/s";', 'requests = 600; per = "1m";'), ('rate = "1/";', 'requests = 600; per = "1m";')])
def test_a_rate_keeps_its_numbers(node, guess, keys):
    line = f"rate_limit = {{ {keys} }};"
    assert node.advice(plain(OK + guess))[1] == (keys if "{" in guess else line)
    assert node.check(plain(OK + line)).returncode == 0


def test_the_line_for_a_rate_limits_requests(node):
    with node.serving(plain(OK + node.advice(plain(OK + 'rate = "2/h";'))[1])):
        assert [node.visit("http://a.test/")[0] for _ in range(3)] == [200, 200, 429]


@pytest.mark.parametrize("status", ["502", "5xx", '"502"'])
def test_a_status_as_the_key_of_an_error_page(node, status):
    (node.folder / "down.html").write_text("back soon")
    keys = 'respond = { status = 502; };'
    _, line = node.advice(plain(keys + f'error_pages = {{ {status} = "down.html"; 404 = "lost.html"; }};'))
    with node.serving(plain(keys + line)):
        assert node.visit("http://a.test/") == (502, "", "back soon")


@pytest.mark.parametrize("host", ['host = "a.test";', ""])
def test_the_address_of_a_server_leads_to_its_commands(node, host):
    def states():
        rows = json.loads(node.ctl("show", "health", "--json").stdout)
        return [row["admin"] for row in rows]

    text = f"""listeners = ( {{ mode = "http"; bind = 80; routes = ( {{ {host} backend = "a"; }},
                                                                    {{ host = "b.test"; backend = "b"; }} ); }} );
        backends = ( {{ name = "a"; health = "off"; servers = ["127.0.0.1:9000", "127.0.0.11:9000"]; }},
            {{ name = "b"; health = "off"; servers = ( {{ name = "s"; address = "127.0.0.1:9000"; }} ); }} );"""
    with node.running(text):
        for state, address in [("maint", "127.0.0.1:9000"), ("ready", "127.0.0.1:9000"), ("drain", "127.0.0.1"),
                               ("ready", "127.0.0.1" if host else "127.0.0.1:9000")]:
            result = node.ctl(state, address)
            assert result.returncode == 1
            for command in re.findall(r"(?m)^  aegisctl (.*)", result.stderr):
                assert node.ctl(*command.split()).returncode == 0
            assert states() == [state, "ready", state]


def test_a_host_that_is_also_the_address_of_its_server_has_maintenance(node):
    with serving(Echo) as app, node.serving(site(f'servers = ["127.0.0.1:{app.port}"];', "http://127.0.0.1", "")):
        for host in "127.0.0.1", "127.0.0.1:80":
            for state, status in ("maint", 503), ("ready", 200):
                assert node.ctl(state, host).returncode == 0
                wait_until(lambda: node.visit("http://127.0.0.1/")[0] == status, 30, f"{status} after {state}")
