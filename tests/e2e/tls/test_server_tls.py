"""TLS and UNIX sockets to servers, against real nginx and Redis."""

import contextlib
import http.client
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading

import pytest

from harness import actors, lab
from harness.labs.endpoints import Daemon, loopback_namespace
from harness.wire import read_all

LARGE = random.Random(1).randbytes(1_000_003)
CA = 'ca = "@/ca.pem";'
CLIENT = 'certificate = "@/client.pem"; key = "@/client.key";'
NAME = 'server_name = "app.internal";'
MUTUAL = f"tls = {{ {CA} {CLIENT} {NAME} }};"
H2 = 'protocol = "h2";'
NO_CHECKS = 'health = { type = "none"; };'
GOOD, GOOD_H2, TLS12, EXPIRED, PROXY, PROXY_H2, PLAIN, STRICT = (f"127.0.0.1:{9001 + i}" for i in range(8))

SITE = """ssl_certificate @/{0}.pem; ssl_certificate_key @/{0}.key; root @;
    location ~ large {{ dav_methods PUT; create_full_put_path on; }}
    location / {{ return 200 "sni=$ssl_server_name|client=$ssl_client_s_dn|http=$server_protocol|$details"; }}"""
NGINX = f"""daemon off; master_process off; user root root; pid @/pid; error_log stderr; events {{}}
http {{
    access_log off; client_body_temp_path @/t1; proxy_temp_path @/t2; fastcgi_temp_path @/t3;
    uwsgi_temp_path @/t4; scgi_temp_path @/t5;
    map "" $details {{ default "connection=$connection|resumed=$ssl_session_reused|from=$proxy_protocol_addr"; }}
    ssl_protocols TLSv1.2 TLSv1.3; ssl_client_certificate @/ca.pem; ssl_verify_client on;
    server {{ listen {GOOD} ssl; listen {GOOD_H2} ssl http2; listen unix:@/tls.sock ssl;
              listen {PROXY} ssl proxy_protocol; listen {PROXY_H2} ssl http2 proxy_protocol; {SITE.format("app")} }}
    server {{ listen {TLS12} ssl; ssl_protocols TLSv1.2; {SITE.format("app")} }}
    server {{ listen {EXPIRED} ssl; {SITE.format("expired")} }}
    server {{ listen {PLAIN}; listen unix:@/app.sock; listen unix:@/h2c.sock http2; {SITE.format("app")} }}
}}"""

WORKING = {
    "mutual": (MUTUAL, GOOD),
    "h2": (MUTUAL + H2, GOOD_H2),
    "tls12": (MUTUAL, TLS12),
    "proxy": (MUTUAL + 'proxy_protocol = "v1";', PROXY),
    "proxy-h2": (MUTUAL + H2 + 'proxy_protocol = "v2";', PROXY_H2),
    "by-ip": (f"tls = {{ {CA} {CLIENT} }};", f"https://{GOOD}"),
    "by-name": (f"tls = {{ {CA} {CLIENT} }};", "https://localhost:9001"),
    "unverified": (f"tls = {{ verify = false; {CLIENT} }};", EXPIRED),
    "unix": ("", "unix:@/app.sock"),
    "unix-h2c": ('protocol = "h2c";', "unix:@/h2c.sock"),
    "unix-tls": (MUTUAL, "unix:@/tls.sock"),
}
FAILING = {
    "wrong-name": (MUTUAL.replace("app.internal", "other.internal"), GOOD, "hostname mismatch"),
    "wrong-ip": (MUTUAL.replace("app.internal", "127.0.0.2"), GOOD, "does not list the server's IP address"),
    "unknown-ca": ("", f"https://{GOOD}", "unknown CA"),
    "expired": (MUTUAL, EXPIRED, "certificate has expired"),
    "no-h2": (MUTUAL + H2, GOOD, "ALPN"),
    "not-tls": (MUTUAL, PLAIN, "not TLS"),
    "too-old": (f'tls = {{ {CA} min_version = "1.3"; }};', TLS12, "protocol version"),
    "no-certificate": (f"tls = {{ {CA} }};", STRICT, "requires a valid client certificate"),
}
CHECKED = ["wrong-name", "unknown-ca", "expired"]


def configuration(backends, listeners=""):
    """Routes /NAME to each backend, which is given as (settings, address, ...)."""
    def backend(name, settings, *addresses):
        servers = ",".join(f'{{ name = "s{i}"; address = "{a}"; }}' for i, a in enumerate(addresses))
        return f'{{ name = "{name}"; retries = {len(addresses) - 1}; {settings} servers = ({servers}); }}'

    routes = ",".join(f'{{ path = "/{name}"; backend = "{name}"; }}' for name in backends)
    return f"""listeners = ({{ name = "web"; mode = "http"; bind = ["127.0.0.1:8001"]; routes = ({routes}); }}
        {listeners}); backends = ({",".join(backend(name, *rest) for name, rest in backends.items())});"""


class DaemonWithMetrics(Daemon):
    def write_conf(self, folder, text):
        super().write_conf(folder, text)
        status = 'status = { http = { bind = ["127.0.0.1:8081"]; };'
        self.conf.write_text(self.conf.read_text().replace("status = {", status))


class Bed(actors.Site):
    """A daemon in the namespace of the servers. "@" in its configuration is their directory."""

    def __init__(self, servers, folder, text):
        super().__init__(*servers, folder)
        self.balancer = DaemonWithMetrics(self, text=self.expand(text))

    def machine(self, name):
        return self.network

    def expand(self, text):
        return text.replace("@", str(self.authority.folder))

    def reload(self, text):
        self.balancer.write_conf(self.balancer.folder, self.expand(text))
        return self.balancer.ask("reload")


def request(path, method="GET", body=None, port=8001):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30 * lab.SLOW)) as client:
        client.request(method, path, body)
        response = client.getresponse()
        return response.status, response.read()


def seen_by_nginx(name, **options):
    status, body = request(f"/{name}", **options)
    assert status == 200, body
    return dict(field.split("=", 1) for field in body.decode().split("|"))


def issue(authority, name, end="20991231000000Z"):
    (authority.folder / "index").write_text("")
    (authority.folder / "ca.cnf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\ndefault_md=sha256\npolicy=any\n"
        "copy_extensions=copy\n[any]\ncommonName=supplied\n")
    authority.openssl(f"req -nodes -subj /CN={name} -keyout {name}.key -out {name}.csr {authority.KEY} "
                      "-addext subjectAltName=DNS:app.internal,DNS:localhost,IP:127.0.0.1")
    authority.openssl(f"ca -batch -notext -config ca.cnf -rand_serial -outdir . -cert ca.pem -keyfile ca.key "
                      f"-startdate 20200101000000Z -enddate {end} -in {name}.csr -out {name}.pem")


def require_certificates(listener, folder):
    """Refuses clients with a TLS alert, where nginx would respond with status 400."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "app.pem", folder / "app.key")
    context.verify_mode = ssl.CERT_REQUIRED
    with contextlib.suppress(OSError):
        while True:
            with listener.accept()[0] as sock, contextlib.suppress(OSError):
                with contextlib.suppress(ssl.SSLError):
                    context.wrap_socket(sock.dup(), server_side=True)
                read_all(sock)


@pytest.fixture(scope="module")
def running_servers():
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))  # short, for socket paths
        namespace = stack.enter_context(loopback_namespace())
        authority = actors.Authority(folder, backends=0)
        issue(authority, "app")
        issue(authority, "client")
        issue(authority, "expired", "20210101000000Z")
        (folder / "nginx.conf").write_text(NGINX.replace("@", str(folder)))
        nginx = lab.Process(namespace, folder, "nginx", "-p", str(folder), "-c", str(folder / "nginx.conf"))
        stack.callback(nginx.kill)
        lab.wait_until(lambda: (folder / "pid").exists() or not nginx.running(), what="nginx")
        assert nginx.running(), nginx.log()
        listener = stack.enter_context(socket.create_server(("127.0.0.1", int(STRICT.split(":")[1]))))
        stack.callback(listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=require_certificates, args=(listener, folder), daemon=True).start()
        yield namespace, authority


@pytest.fixture
def start(running_servers, tmp_path):
    with lab.inside(running_servers[0]), contextlib.ExitStack() as stack:
        yield lambda text: stack.enter_context(Bed(running_servers, tmp_path, text))


def test_nginx_sees_the_name_certificate_protocol_and_client(start):
    start(configuration(WORKING))
    seen = {name: seen_by_nginx(name) for name in WORKING}
    for name, (settings, _) in WORKING.items():
        assert seen[name]["client"] == ("CN=client" if CLIENT in settings else ""), name
        assert seen[name]["http"] == ("HTTP/2.0" if "h2" in name else "HTTP/1.1"), name
        assert seen[name]["from"] == ("127.0.0.1" if "proxy" in name else ""), name
    assert [seen[name]["sni"] for name in ("mutual", "by-name", "by-ip")] == ["app.internal", "localhost", ""]


def test_large_bodies_arrive_unchanged(start):
    start(configuration(WORKING))
    for name in WORKING:
        assert request(f"/{name}/large", "PUT", LARGE)[0] == 201, name
        assert request(f"/{name}/large") == (200, LARGE), name


def test_connections_are_pooled(start):
    start(configuration(WORKING))
    for name in ("mutual", "h2", "tls12", "unix", "unix-tls"):
        assert len({seen_by_nginx(name, method=m)["connection"] for m in ("GET", "POST", "GET")}) == 1, name


def test_sessions_resume_only_with_the_same_settings(start):
    never = 'reuse = "never";'
    start(configuration({
        "new": (MUTUAL + never, GOOD), "old": (MUTUAL + never, TLS12),
        "wrong-name": FAILING["wrong-name"][:2], "anonymous": (f"tls = {{ {CA} {NAME} }};", GOOD)}))
    for name in ("new", "old"):
        assert [seen_by_nginx(name)["resumed"] for _ in range(3)] == [".", "r", "r"]
    assert request("/wrong-name")[0] in (502, 503)
    assert request("/anonymous")[0] == 400
    metrics = request("/metrics", port=8081)[1].decode()
    for name, backend, count in [("handshakes", "new", 3), ("resumed", "new", 2), ("failures", "wrong-name", 1)]:
        assert f'aegislb_backend_tls_{name}_total{{backend="{backend}"}} {count}\n' in metrics


def test_failed_handshakes_report_their_cause(start):
    daemon = start(configuration({name: (s + NO_CHECKS, a) for name, (s, a, _) in FAILING.items()})).balancer
    for name, (_, _, cause) in FAILING.items():
        assert request(f"/{name}")[0] == 502, name
        daemon.wait_log(f"{name}/s0.*{cause}")
        assert re.search(f"{name}/s0.*{cause}", daemon.ask(f"diagnose localhost/{name}"))


def test_health_checks_report_the_cause(start):
    backends = {name: FAILING[name] for name in CHECKED} | {"gone": ("", "unix:@/gone.sock", "No such file")}
    patient = 'health = { timeout = "1m"; interval = "200ms"; };'
    daemon = start(configuration({name: (s + patient, a) for name, (s, a, _) in backends.items()})).balancer
    for name, (_, _, cause) in backends.items():
        daemon.wait_log(f"{name}/s0.*{cause}")
        assert re.search(f"{name}/s0 is DOWN.*{cause}", daemon.ask(f"diagnose localhost/{name}"))


def test_http_checks_use_the_transport_of_the_backend(start):
    check = 'health = { type = "http"; timeout = "1m"; interval = "500ms"; };'
    bed = start(configuration({name: (s + check, a) for name, (s, a) in WORKING.items()}))
    for name in WORKING:
        lab.wait_until(lambda: "L7OK" in bed.balancer.stat("s0", "check_status", name), what=name)
    assert bed.balancer.stat("s0", "addr", "unix") == bed.expand("unix:@/app.sock")


def test_post_is_retried_after_a_failed_connection(start):
    start(configuration({"app": (MUTUAL + NO_CHECKS, EXPIRED, STRICT, "unix:@/gone.sock", "127.0.0.1:9", GOOD)}))
    for _ in range(5):
        assert seen_by_nginx("app", method="POST", body=b"data")["client"] == "CN=client"


@pytest.mark.parametrize("name", ["mutual", "h2"])
def test_reload_keeps_connections_only_with_the_same_settings(start, tmp_path, running_servers, name):
    def install(certificate):
        parts = (running_servers[1].folder / f"{certificate}.{part}" for part in ("pem", "key"))
        (tmp_path / "own.pem").write_text("".join(part.read_text() for part in parts))

    install("client")
    text = configuration({name: WORKING[name]}).replace(CLIENT, f'certificate = "{tmp_path}/own.pem";')
    bed = start(text)
    before = seen_by_nginx(name)
    assert bed.reload(text).strip() == ""
    assert seen_by_nginx(name) == before
    install("app")
    bed.reload(text)
    assert seen_by_nginx(name)["client"] == "CN=app"
    bed.reload(text.replace("app.internal", "other.internal"))
    assert request(f"/{name}")[0] in (502, 503)


@pytest.mark.parametrize("certificate, key", [("own.crt", "own.key"), ("fullchain.pem", "privkey.pem")])
def test_reload_reads_the_files_beside_a_renewed_certificate(start, tmp_path, running_servers, certificate, key):
    def install(name):
        shutil.copy(running_servers[1].folder / f"{name}.pem", tmp_path / certificate)
        shutil.copy(running_servers[1].folder / f"{name}.key", tmp_path / key)

    install("client")
    (tmp_path / f"{certificate}.ocsp").touch()
    text = configuration({"app": (MUTUAL, GOOD)}).replace(CLIENT, f'certificate = "{tmp_path / certificate}";')
    bed = start(text)
    install("app")
    assert bed.reload(text).strip() == ""
    assert seen_by_nginx("app")["client"] == "CN=app"


def test_servers_are_reached_after_an_upgrade(start):
    daemon = start(configuration(WORKING)).balancer
    seen_by_nginx("mutual")
    successor = int(re.search(r"Process (\d+) has taken over", daemon.ask("upgrade"))[1])
    try:
        assert daemon.exit_status(30) == 0
        for name in WORKING:
            assert request(f"/{name}")[0] == 200, name
    finally:
        os.kill(successor, signal.SIGKILL)
        lab.wait_until(lambda: not subprocess.check_output(["ss", "-Hltn", "sport = :8001 or sport = :8081"]))


def test_bad_settings_leave_the_running_configuration_alone(start):
    bed = start(configuration({"app": (MUTUAL, GOOD)}))
    for *backend, cause in [
        ('tls = { ca = "@/none.pem"; };', GOOD, "No such file"),
        ('tls = { ca = "@/app.key"; };', GOOD, "no PEM certificate"),
        ('tls = { key = "@/app.key"; };', GOOD, "requires a certificate"),
        (MUTUAL.replace("client.key", "app.key"), GOOD, "tls.certificate.*key"),
        ('tls = { server_name = "app:443"; };', GOOD, "without a port"),
        ("tls = false;", f"https://{GOOD}", "requires TLS"),
        ("tls = 5;", GOOD, "expected"),
        (MUTUAL, f"http://{GOOD}", "all servers"),
        (MUTUAL + 'protocol = "h2c";', GOOD, 'write protocol = "h2"'),
        ("", "unix:", "107 bytes"),
        ("", "unix:/" + "x" * 107, "107 bytes"),
        ("health = { port = 80; };", "unix:@/app.sock", "health.port"),
    ]:
        assert re.search(rf"aegislb.conf:\d+: .*{cause}", bed.reload(configuration({"app": backend})))
    assert seen_by_nginx("app")["client"] == "CN=client"


def test_passthrough_and_tcp_reach_unix_sockets(start):
    modes = [("passthrough", "raw"), ("tcp", "unix"), ("tcp", "unix-tls")]
    bed = start(configuration(WORKING | {"raw": ("", "unix:@/tls.sock")}, "".join(
        f', {{ name = "l{port}"; mode = "{mode}"; bind = ["127.0.0.1:{port}"]; default_backend = "{backend}"; }}'
        for port, (mode, backend) in enumerate(modes, 8002))))
    folder = bed.authority.folder
    (folder / "large").write_bytes(LARGE)
    context = ssl.create_default_context(cafile=bed.authority.pem)
    context.load_cert_chain(folder / "client.pem", folder / "client.key")
    for port in [8002, 8003, 8004] * 2:
        sock = socket.create_connection(("127.0.0.1", port), 30 * lab.SLOW)
        with context.wrap_socket(sock, server_hostname="app.internal") if port == 8002 else sock as client:
            client.sendall(b"GET /large HTTP/1.0\r\n\r\n")
            assert read_all(client).endswith(LARGE), port


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
def test_redis_over_tls_with_a_database(start, running_servers, tmp_path):
    def text(database, tls=f"{CA} {CLIENT}"):
        limit = 'rate_limit = { requests = 2; per = "1h"; store = "redis"; };'
        return configuration({"app": ("", PLAIN)}).replace('path = "/app";', limit) + f"""
            redis = {{ address = "rediss://localhost"; database = {database}; password = "secret";
                       timeout = "10s"; on_failure = "deny"; tls = {{ {tls} }}; }};"""

    namespace, folder = running_servers[0], running_servers[1].folder
    redis = lab.Process(namespace, tmp_path / "redis", *(
        f"redis-server --bind 127.0.0.1 --port 6380 --tls-port 6379 --requirepass secret --dir {tmp_path} "
        f"--tls-cert-file {folder}/app.pem --tls-key-file {folder}/app.key --tls-ca-cert-file {folder}/ca.pem").split())
    try:
        lab.wait_until(lambda: "Ready to accept" in redis.log(), what="Redis")
        bed = start(text(3))
        assert [request("/")[0] for _ in range(3)] == [200, 200, 429]
        spaces = subprocess.check_output("redis-cli -p 6380 -a secret info keyspace".split(), text=True)
        assert re.findall(r"db\d+", spaces) == ["db3"]
        bed.reload(text(4))
        assert request("/")[0] == 200
        bed.reload(text(99))
        bed.balancer.wait_log("DB index is out of range")
        bed.reload(text(4))
        assert request("/")[0] == 200
        bed.reload(text(5, f'{CA} server_name = "other.internal";'))
        assert request("/")[0] == 503
        bed.balancer.wait_log("hostname mismatch")
    finally:
        redis.kill()
