"""One `sites` entry reaches any application: gRPC, TLS, localhost and containers on the host's network."""

import socket
import subprocess
import time

import pytest

from harness import actors, lab
from harness.labs import apps_lab
from harness.labs.endpoints import Daemon
from harness.peers import docker_mock, threaded_server

behind_both = pytest.mark.parametrize("proxy", apps_lab.PROXIES)
UNVERIFIED = "{\ntransport http {\ntls_insecure_skip_verify\n}\n}"


@pytest.fixture
def proxy():
    return "aegislb"


@pytest.fixture
def bed(proxy, authority, tmp_path):
    with apps_lab.open_bed(proxy, authority, tmp_path) as bed:
        yield bed


def serve_tls(bed, port, keys="", **more):
    bed.serve('{ host = "a.test"; backend = "a.test"; }', {"a.test": f"https://127.0.0.1:{port} {UNVERIFIED}"},
              more=f"""backends = ( {{ name = "a.test"; servers = ["https://127.0.0.1:{port}"];
                                       tls = {{ verify = false; }}; {keys} }} );""", **more)


def open_websocket(bed, path="/"):
    """Returns the status line."""
    with socket.create_connection(("127.0.0.1", 443), 30 * lab.SLOW) as plain:
        with bed.authority.trust.wrap_socket(plain, server_hostname="a.test") as s, s.makefile("rb") as reply:
            s.sendall(f"GET {path} HTTP/1.1\r\nHost: a.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                      f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
            return reply.readline().decode()


def check(bed, sites, **keys):
    conf = bed.folder / "checked.conf"
    conf.write_text(bed.text(sites, **keys))
    return subprocess.run([actors.AEGISLB, "-c", "-f", conf], capture_output=True, text=True)


# --- a backend's keys in a site ---


@behind_both
def test_site_with_a_self_signed_server(bed):
    bed.application(8443, tls=True)
    bed.serve('{ host = "a.test"; servers = ["https://127.0.0.1:8443"]; tls = { verify = false; }; }',
              {"a.test": f"https://127.0.0.1:8443 {UNVERIFIED}"})
    assert bed.fetch("https://a.test/").startswith("app ")


def test_site_applies_the_keys_of_a_backend(bed):
    bed.application(8080, "one")
    bed.application(8081, "two")
    bed.serve("""{ host = "a.test"; servers = ["127.0.0.1:8080", "127.0.0.1:8081"]; sticky = { cookie = "lb"; };
                   health = { type = "http"; timeout = "20s"; }; retries = 1; queue = { length = 5; }; reuse = "never";
                   balance = "leastconn"; max_body = "1M"; }""")
    jar = str(bed.folder / "jar")
    assert len({bed.fetch("-b", jar, "-c", jar, "https://a.test/") for _ in range(4)}) == 1
    lab.wait_until(lambda: bed.balancer.stat("127.0.0.1:8081", "check_status", "a.test") == "L7OK", 30, "a check")


@pytest.mark.parametrize("keys, message", [
    ('servers = ["h2c://127.0.0.1:1"]; protocol = "http/1.1";', "h2c:// address"),
    ('servers = ["h2c://127.0.0.1:1", "http://127.0.0.1:2"];', "applies to all servers"),
    ('servers = ["h2c://127.0.0.1:1"]; tls = true;', "an https:// address"),
    ('servers = ["127.0.0.1:1"]; tls = { verfy = false; };', 'sites[0].tls.verfy: unknown key; did you mean "verify"'),
    ('servers = ["127.0.0.1:1"]; tls = { certificates = ["x"]; };', "on the site itself"),
    ('backend = "b"; tls = { verify = false; };', "move it to the backend"),
])
def test_contradictory_site_is_refused(bed, keys, message):
    result = check(bed, f'{{ host = "a.test"; {keys} }}', more='backends = ({ name = "b"; servers = "[::1]:1"; });')
    assert result.returncode == 78 and message in result.stderr, result.stderr


# --- gRPC ---


@behind_both
def test_grpc_to_an_h2c_address(bed):
    bed.grpc_server()
    bed.serve('{ host = "a.test"; servers = ["h2c://127.0.0.1:50051"]; }', {"a.test": "h2c://127.0.0.1:50051"})
    assert bed.grpc_call() == "first second"


@behind_both
def test_grpc_to_grpcio_at_an_https_address(bed):
    bed.grpc_server(tls=True)
    serve_tls(bed, 50051)
    assert bed.grpc_call() == "first second"


@behind_both
@pytest.mark.parametrize("scheme", ["https", "h2c"])
def test_etcd_gets_grpc_and_websockets_from_one_entry(bed, scheme):
    if (bed.proxy, scheme) == ("caddy", "h2c"):
        pytest.skip("only aegislb falls back to HTTP/1.1 for a WebSocket to an h2c server")
    url, pem = f"{'https' if scheme == 'https' else 'http'}://127.0.0.1:2379", str(bed.server_pem)
    tls = ["--cert-file", pem, "--key-file", pem] if scheme == "https" else []
    bed.program("etcd", 2379, "etcd", "--data-dir", str(bed.folder / "etcd/data"), "--listen-client-urls", url,
                "--advertise-client-urls", url, *tls)
    if tls:
        serve_tls(bed, 2379, 'health = "off";')
    else:
        bed.serve('{ host = "a.test"; servers = ["h2c://127.0.0.1:2379"]; }')
    (bed.folder / "empty").write_bytes(bytes(5))  # one gRPC message of length 0

    def status():
        return bed.fetch("--http2", "-D", "-", "-o", "/dev/null", "-H", "Content-Type: application/grpc", "-H",
                         "TE: trailers", "--data-binary", f"@{bed.folder}/empty",
                         "https://a.test/etcdserverpb.Maintenance/Status")

    assert "grpc-status: 0" in lab.wait_until(lambda: (text := status()) and "HTTP/2 50" not in text and text, 60)
    assert " 101 " in open_websocket(bed, "/v3/watch")


@pytest.mark.parametrize("alpn", [[], ["http/1.1"]], ids=["without ALPN", "HTTP/1.1 only"])
def test_grpc_content_type_does_not_harm_a_server_without_http2(bed, alpn):
    context = threaded_server.tls_context(bed.server_pem, bed.server_pem)
    context.set_alpn_protocols(alpn)
    bed.application(8443, tls=context)
    serve_tls(bed, 8443, 'health = { interval = "1h"; timeout = "20s"; }; retries = 0;')
    for version in ("--http1.1", "--http2") * 2:
        reply = bed.fetch(version, "-H", "Content-Type: application/grpc+proto", "-d", "!", "https://a.test/")
        assert reply == "app a.test!"
    assert bed.balancer.stat("127.0.0.1:8443", "status", "a.test") == "UP"
    assert " 101 " in open_websocket(bed)


def test_protocol_that_the_file_sets_applies_to_grpc_too(bed):
    bed.grpc_server(tls=True)
    serve_tls(bed, 50051, 'protocol = "http/1.1"; retries = 0;')
    assert "502" in bed.grpc_call()


# --- a slow TLS handshake ---


def slow_handshakes(bed, seconds):
    context = threaded_server.tls_context(bed.server_pem, bed.server_pem)
    context.sni_callback = lambda *_: time.sleep(seconds)
    bed.application(8443, tls=context)


@behind_both
def test_tls_handshake_of_three_seconds(bed):
    slow_handshakes(bed, 3)
    serve_tls(bed, 8443, listeners='{ mode = "tcp"; bind = 9000; default_backend = "a.test"; }')
    assert bed.fetch("https://a.test/").startswith("app ")
    if bed.proxy == "aegislb":
        assert bed.fetch("http://a.test:9000/") == "app a.test:9000"
        assert bed.balancer.stat("127.0.0.1:8443", "check_status", "a.test") == "L6OK"


def test_timeouts_that_the_file_sets_include_the_handshake(bed):
    slow_handshakes(bed, 5)
    serve_tls(bed, 8443, 'retries = 0; health = { timeout = "1s"; };', https='timeouts = { connect = "1s"; };')
    assert bed.fetch("https://a.test/").startswith("50")
    bed.wait_cause("connect_timeout")
    lab.wait_until(lambda: bed.balancer.stat("127.0.0.1:8443", "status", "a.test") == "DOWN", 30, "a failed check")


# --- localhost ---


@behind_both
@pytest.mark.parametrize("health", ["", 'health = "off";'], ids=["checked", "unchecked"])
def test_localhost_follows_the_application_between_ipv6_and_ipv4(bed, health):
    server = bed.application(address="::1", name="six")
    bed.serve('{ host = "a.test"; backend = "b"; }',
              {"a.test": "localhost:8080 {\ntransport http {\nkeepalive off\n}\n}"},
              more=f'backends = ({{ name = "b"; servers = "localhost:8080"; reuse = "never"; retries = 10;'
                   f" {health} }});")
    assert bed.fetch("https://a.test/") == "six a.test"
    server.end()
    bed.application(name="four")
    assert bed.fetch("https://a.test/") == "four a.test"


def test_localhost_with_a_closed_health_port_goes_down(bed):
    bed.application()
    bed.serve('{ host = "a.test"; servers = ["localhost:8080"]; health = { port = 9; interval = "100ms"; }; }')
    lab.wait_until(lambda: bed.balancer.stat("localhost:8080", "status", "a.test") == "DOWN", 30, "a failed check")


def test_literal_address_is_not_replaced(bed):
    bed.application(address="::1")
    bed.serve('{ host = "a.test"; servers = ["127.0.0.1:8080"]; }')
    assert bed.fetch("https://a.test/").startswith("50")


def test_localhost_never_becomes_an_own_listener(bed):
    bed.serve('{ host = "a.test"; servers = ["localhost:8080"]; }',
              listeners='{ mode = "http"; bind = "[::1]:8080"; routes = ({ respond = { body = "own"; }; }); }')
    assert bed.fetch("https://a.test/").startswith("50")


# --- a container on the host's network ---


@pytest.mark.parametrize("hosts, expected", [
    ("192.0.2.1 host.docker.internal", "host"),
    ("# 192.0.2.9 host.docker.internal\n192.0.2.1\tgateway host.containers.internal # Podman", "host"),
    ("192.0.2.2 host.containers.internal", "own"),  # aegislb uses the host's network too
    ("", "own"),
])
def test_container_on_the_network_of_the_host(bed, hosts, expected):
    host = lab.Machine()
    bed.others.append(host)
    lab.ip(f"link add eth0 type veth peer name docker0 netns {host.holder.pid}")
    for machine, device, address in ((bed.namespace, "eth0", "192.0.2.2"), (host, "docker0", "192.0.2.1")):
        with lab.inside(machine):
            lab.ip(f"address add {address}/24 dev {device}")
            lab.ip(f"link set {device} up")
            bed.application(name="host" if machine is host else "own", address="0.0.0.0")
    container = docker_mock.container("app", {"traefik.enable": "true", "traefik.http.routers.a.rule": "Host(`a.test`)",
                                              "traefik.http.services.a.loadbalancer.server.port": "8080"})
    container |= {"HostConfig": {"NetworkMode": "host"}, "NetworkSettings": {"Networks": {"host": {}}}}
    bed.others.append(docker_mock.Docker(bed.folder / "docker.sock", [container]))
    bed.balancer = Daemon(bed, prefix=bed.with_hosts(hosts), text=f"""
        discovery = {{ docker = {{ socket = "{bed.folder}/docker.sock"; entrypoint = "web"; }}; }};
        listeners = ( {{ name = "web"; mode = "http"; bind = 80; routes = (); }} );""")
    reply = lab.wait_until(lambda: (text := bed.fetch("http://a.test/")).endswith("a.test") and text, 30, "the route")
    assert reply == f"{expected} a.test"
