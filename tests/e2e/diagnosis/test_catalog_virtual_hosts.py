"""The Host header of an HTTP check that has no health.host."""

import contextlib
import json
import socket
import subprocess

import pytest

from harness import lab
from harness.actors import AEGISCTL
from harness.labs.endpoints import Testbed, loopback_namespace
from harness.peers import packaged_servers
from harness.peers.threaded_server import CallbackServer, tls_context

ADDRESS, SITE = "127.0.0.1:9010", 'host = "site.test";'
NGINX = f"""daemon off; master_process off; user root root; pid pid; error_log stderr; events {{}}
http {{
    access_log off; client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3;
    uwsgi_temp_path t4; scgi_temp_path t5;
    server {{ listen {ADDRESS} @; return 404; }}
    server {{ listen {ADDRESS}; server_name site.test; return 200; }}
}}"""


@pytest.fixture
def namespace():
    with loopback_namespace() as machine:
        yield machine


@pytest.fixture
def start(namespace, authority, tmp_path):
    def start(routes=(SITE,), health="", backend="", interval="50ms"):
        routes = ",".join(f'{{ {route} backend = "aegis"; }}' for route in routes)
        return stack.enter_context(Testbed(namespace, authority, tmp_path / "bed", f"""
            listeners = ({{ mode = "http"; bind = "127.0.0.1:8001"; routes = ({routes}); }});
            backends = ({{ name = "aegis"; servers = ["{ADDRESS}"]; {backend}
                health = {{ type = "http"; interval = "{interval}"; timeout = "30s"; fall = 1;
                    {health} }}; }});""")).balancer

    with contextlib.ExitStack() as stack:
        yield start


class VirtualHosts(CallbackServer):
    """Responds with the status that `statuses` has for the Host, or with 200."""

    def __init__(self, statuses, tls=None):
        self.statuses, self.hosts = statuses, []
        super().__init__(None, "127.0.0.1", 9010, self.record, tls)

    def record(self, method, target, headers, body):
        host = headers["Host"]
        self.hosts.append(host)
        return self.statuses.get(host, 200), {}, b""

    def first(self, n):
        lab.wait_until(lambda: len(self.hosts) >= n, what="checks")
        return self.hosts[:n]

    def await_checks(self):
        self.first(len(self.hosts) + 6)


def notices(balancer):
    return [p for p in json.loads(balancer.ask("show problems json"))["problems"] if p["kind"] == "check_host_unclear"]


@pytest.mark.parametrize("listen, backend", [("", ""), ("http2", 'protocol = "h2c";')], ids=["http1", "http2"])
@pytest.mark.parametrize("default", ["404", "502", "444"])
def test_nginx_with_virtual_hosts_is_up(namespace, start, tmp_path, listen, backend, default):
    (tmp_path / "nginx.conf").write_text(NGINX.replace("@", listen).replace("404", default))
    with packaged_servers.server(namespace, tmp_path, 9010, "nginx", "-p", tmp_path, "-c", "nginx.conf"):
        balancer = start(health='path = "/ready";', backend=backend)
        notice, = lab.wait_until(lambda: notices(balancer), what="the notice")
        assert notice["severity"] == "notice" and 'health.host to "site.test" or "{server}"' in str(notice)
        assert balancer.stat(ADDRESS, "check_status").endswith("L7OK") and balancer.stat(ADDRESS, "chkdown") == "0"


HOSTS = {
    "www": (['host = ["site.test", "www.site.test"];'], "", "site.test"),
    "paths": ([SITE, SITE + 'path = "/api";'], "", "site.test"),
    "rewritten": ([SITE + 'rewrite = { host = "inner.test:81"; };'], "", "inner.test:81"),
    "explicit": ([SITE], 'host = "check.test";', "check.test"),
    "server": ([SITE], 'host = "{server}";', ADDRESS),
    "none": ([SITE], "host = false;", None),
    "two-sites": ([SITE, 'host = "other.test";'], "", ADDRESS),
    "wildcard": (['host = "*.site.test";'], "", ADDRESS),
    "any-host": ([SITE, ""], "", ADDRESS),
}


@pytest.mark.parametrize("routes, health, host", HOSTS.values(), ids=HOSTS)
def test_host_of_the_check(start, routes, health, host):
    with VirtualHosts({}) as server:
        start(routes, 'path = "/ready";' + health)
        assert server.first(4) == [host, host if health else ADDRESS, host, host]


def test_server_that_passes_only_by_address_stays_up(start):
    with VirtualHosts({"site.test": 401}) as server:
        balancer = start()
        assert server.first(4) == ["site.test", ADDRESS, ADDRESS, ADDRESS]
        assert balancer.stat(ADDRESS, "chkdown") == "0" and notices(balancer)
        server.statuses[ADDRESS] = 404
        balancer.wait_status(ADDRESS, "DOWN")
        del server.statuses["site.test"]
        balancer.wait_status(ADDRESS, "UP")


def test_the_notice_lasts_while_the_hosts_disagree(start):
    with VirtualHosts({ADDRESS: 204}) as server:
        balancer = start(health='path = "/ready";')
        assert server.first(15) == ["site.test", ADDRESS] + ["site.test"] * 12 + [ADDRESS]
        assert not notices(balancer)
        server.statuses[ADDRESS] = 503
        lab.wait_until(lambda: notices(balancer), what="the notice")
        server.statuses.clear()
        lab.wait_until(lambda: not notices(balancer), what="the end of the notice")
        assert balancer.stat(ADDRESS, "chkdown") == "0"


@pytest.mark.parametrize("status", [400, 404])
def test_a_refused_host_is_sent_once(start, status):
    """Django mails its administrators about each request outside ALLOWED_HOSTS."""
    with VirtualHosts({ADDRESS: status}) as server:
        balancer = start()
        assert server.first(16).count(ADDRESS) == 1
        assert bool(notices(balancer)) == (status == 404)


def test_a_server_that_listens_anew_for_each_request_passes(start):
    """A loop around `nc -l` refuses a second connection that follows at once."""
    with socket.create_server(("127.0.0.1", 9010)) as listener:
        listener.settimeout(30 * lab.SLOW)
        balancer = start(interval="1h")
        connection, _ = listener.accept()
    with connection:
        connection.recv(4096)
        connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
    lab.wait_until(lambda: "INI" not in balancer.stat(ADDRESS, "check_status"), what="the first check")
    assert balancer.stat(ADDRESS, "check_status") == "L7OK"


def test_default_host_does_not_hide_a_site_that_has_worked(start):
    with VirtualHosts({"site.test": 502}) as server:
        balancer = start()
        assert server.first(4) == ["site.test", ADDRESS] * 2
        server.statuses.clear()
        server.await_checks()
        server.statuses["site.test"] = 502
        balancer.wait_status(ADDRESS, "DOWN")


def test_host_of_the_site_is_not_sent_as_sni(start, authority):
    names = set()
    context = tls_context(authority.folder / "aegis-01.pem", authority.folder / "aegis-01.key")
    context.sni_callback = lambda _, name, __: names.add(name)
    with VirtualHosts({}, context) as server:
        start(backend="tls = { verify = false; };")
        assert server.first(1) == ["site.test"] and names == {None}


IMPORTS = {"haproxy": (None, f"""frontend web
    mode http
    bind 127.0.0.1:8001
    use_backend app if {{ hdr(host) -i site.test }}
backend app
    mode http
    option httpchk GET /ready
    server a {ADDRESS} check inter 100
"""), "traefik": (ADDRESS, f"""entryPoints: {{web: {{address: "127.0.0.1:8001"}}}}
providers: {{file: {{filename: stdin}}}}
http:
  routers: {{app: {{rule: "Host(`site.test`)", service: app}}}}
  services:
    app: {{loadBalancer: {{healthCheck: {{path: /ready, interval: 100ms}}, servers: [{{url: "http://{ADDRESS}"}}]}}}}
""")}


@pytest.mark.parametrize("original", IMPORTS)
def test_an_import_sends_the_host_that_the_original_sends(namespace, authority, tmp_path, original):
    host, text = IMPORTS[original]
    imported = subprocess.check_output([AEGISCTL, "import", original, "-"], input=text, text=True)
    with VirtualHosts({}) as server, Testbed(namespace, authority, tmp_path / "bed",
                                             imported[imported.index("listeners ="):]):
        assert server.first(3) == [host] * 3
