"""Clients and proxies that differ from a browser with a direct connection."""

import json
import shutil
import socket
import ssl
import time

import pytest

from harness import lab
from harness.labs import apps_lab, h3_lab
from harness.peers import frames
from harness.wire import read_all

behind_both = pytest.mark.parametrize("proxy", apps_lab.PROXIES)
SITES = '{ host = "a.test"; servers = ["127.0.0.1:8080"]; }, { host = "b.test"; servers = ["127.0.0.1:8080"]; %s }'
CADDY = {"a.test": "127.0.0.1:8080", "b.test": "127.0.0.1:8080"}
TRUSTS = 'trusted_proxies = ["127.0.0.1"];'
CADDY_TRUSTS = "servers {\ntrusted_proxies static 127.0.0.1\n}"
SECURE = ("-H", "X-Forwarded-Proto: https")


@pytest.fixture
def proxy():
    return "aegislb"


@pytest.fixture
def bed(proxy, authority, tmp_path):
    with apps_lab.open_bed(proxy, authority, tmp_path) as bed:
        bed.application()
        yield bed


# --- HTTP/2 with prior knowledge ---


def serve_plain(bed, server):
    bed.serve("", {"http://a.test:81": server, "a.test": server},
              listeners=f'{{ mode = "http"; bind = 81; servers = ["{server}"]; }}')


def test_grpc_client_without_tls(bed):
    bed.grpc_server()
    serve_plain(bed, "h2c://127.0.0.1:50051")
    assert bed.grpc_call(port=81) == "first second"


def test_plain_listener_serves_both_versions(bed):
    serve_plain(bed, "127.0.0.1:8080")
    headers = json.loads(bed.fetch("--http2-prior-knowledge", "http://a.test:81/headers"))
    assert headers["x-forwarded-proto"] == "http"
    assert bed.fetch("-d", "!", "-w", " %{http_version}", "http://a.test:81/") == "app a.test:81! 1.1"


@pytest.mark.parametrize("data, start", [
    (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", None),
    (b"PUT / HTTP/1.1\r\nHost: a.test\r\n\r\n", b"HTTP/1.1 200"),
    (b"PRI * HTTP/2.1\r\n\r\n", b"HTTP/1.1 "),
])
def test_first_bytes_arrive_one_by_one(bed, data, start):
    serve_plain(bed, "127.0.0.1:8080")
    with socket.create_connection(("127.0.0.1", 81), 20 * lab.SLOW) as s:
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in data:
            s.send(bytes([byte]))
            time.sleep(0.005)
        reply = s.recv(100)
    assert reply.startswith(start) if start else reply[3] == frames.SETTINGS


# --- a proxy in front ---


@behind_both
@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_trusted_tunnel_sends_one_sni_name_for_all_hosts(bed, version):
    bed.serve(SITES % "", CADDY, CADDY_TRUSTS, https=TRUSTS)
    assert bed.fetch(version, "-H", "Host: b.test", "https://a.test/") == "app b.test"
    if bed.proxy == "aegislb":
        assert bed.fetch(version, "-H", "Host: c.test", "https://a.test/").startswith("404")
        assert bed.fetch(version, "--interface", "127.0.0.2", "-H", "Host: b.test", "https://a.test/").startswith("421")


def test_trusted_proxy_on_port_80_reaches_the_site(bed):
    bed.serve(SITES % 'allow = ["192.0.2.0/24"];', listeners=f'{{ name = "http"; {TRUSTS} }}')
    for version in ("--http1.1", "--http2-prior-knowledge"):
        assert json.loads(bed.fetch(version, *SECURE, "http://a.test/headers"))["x-forwarded-proto"] == "https"
    assert bed.fetch(*SECURE, "http://b.test/").startswith("403")
    assert bed.fetch("http://a.test/").startswith("301")
    assert bed.fetch(*SECURE, "--interface", "127.0.0.2", "http://a.test/").startswith("301")
    assert "listener=https" in bed.wait_cause("answered")[0]


@pytest.mark.parametrize("guard", [
    'allow = ["192.0.2.0/24"];',
    f'{TRUSTS} client_address = "header:X-Forwarded-For"; deny = ["192.0.2.7"];',
    "client_ca",
])
def test_guards_of_the_tls_listener_apply_to_a_proxy_on_port_80(bed, guard):
    text = bed.text(SITES % "", https=guard.replace("client_ca", ""), listeners=f'{{ name = "http"; {TRUSTS} }}')
    if guard == "client_ca":
        text = text.replace("certificates =", f'client_ca = "{bed.authority.pem}"; certificates =')
    bed.balancer = apps_lab.Daemon(bed, text=text)
    assert bed.fetch(*SECURE, "-H", "X-Forwarded-For: 192.0.2.7", "http://a.test/").startswith("403")


def test_tls_listener_on_another_address_stays_out_of_reach(bed):
    bed.serve(SITES % "", https='bind = "127.0.0.2:443";', listeners=f'{{ name = "http"; {TRUSTS} }}')
    assert bed.fetch(*SECURE, "http://a.test/").startswith("301")


# --- a session ticket for another name ---


@behind_both
def test_tls12_ticket_of_another_name(bed):
    bed.serve(SITES % "", CADDY)
    context = ssl.create_default_context(cafile=bed.authority.pem)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False

    def get(name, session=None):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", 443), 20 * lab.SLOW), server_hostname=name,
                                 session=session) as s:
            s.sendall(f"GET / HTTP/1.0\r\nHost: {name}\r\n\r\n".encode())
            return s.session, s.session_reused, read_all(s)

    session = get("a.test")[0]
    assert get("a.test", session)[1]
    _, is_resumed, reply = get("b.test", session)
    assert reply.endswith(b"app b.test")
    assert not is_resumed or bed.proxy == "caddy"


NGINX = """daemon off; master_process off; user root root; pid {0}/pid; error_log stderr; events {{ }}
http {{ access_log off; client_body_temp_path {0}/1; proxy_temp_path {0}/2; fastcgi_temp_path {0}/3;
    uwsgi_temp_path {0}/4; scgi_temp_path {0}/5;
    upstream lb {{ server 127.0.0.1:443; }}
    server {{ listen 82; location / {{ proxy_pass https://lb; proxy_set_header Host $host; proxy_ssl_protocols TLSv1.2;
                                       proxy_ssl_server_name on; proxy_ssl_name $host; }} }} }}"""


@behind_both
def test_nginx_in_front_reuses_one_session_for_all_names(bed):
    bed.serve(SITES % "", CADDY)
    (bed.folder / "nginx.conf").write_text(NGINX.format(bed.folder))
    bed.program("nginx", 82, "nginx", "-e", "stderr", "-p", str(bed.folder), "-c", str(bed.folder / "nginx.conf"))
    for name in ("a.test", "b.test", "a.test"):
        assert bed.fetch(f"http://{name}:82/") == f"app {name}"


# --- an early response to an upload over HTTP/3 ---

PAGE = """<script>(async () => {
    const results = [];
    for (let i = 0; i < 20; i++)
        results.push(await fetch("/limited", {method: "POST", body: new Blob([new Uint8Array(4 << 20)]),
            signal: AbortSignal.timeout(15000)}).then(async r => (await r.text(), r.status), e => e.name));
    await fetch("/result?" + results.join());
})()</script>"""


class Page(apps_lab.PathHandler):
    def do_GET(self):
        if self.path.startswith("/result?"):
            self.server.results = self.path.partition("?")[2].split(",")
        self.begin(Content_Type="text/html", Content_Length=len(PAGE))
        self.wfile.write(PAGE.encode())


@pytest.mark.long
def test_chromium_sees_an_early_413_over_http3(bed):
    """Not run behind Caddy, where some of the uploads hang."""
    if not shutil.which("chromium") or not h3_lab.is_built_in():
        pytest.skip("needs chromium and HTTP/3")
    page = bed.application(8081, handler=Page)
    bed.serve("""{ host = "a.test"; servers = ["127.0.0.1:8081"]; },
                 { host = "a.test"; path = "/limited"; max_body = "1k"; servers = ["127.0.0.1:8080"]; }""",
              https="quic = true;")
    key = bed.output("sh", "-c", f"openssl pkey -in {bed.pems['a.test']} -pubout -outform der | "
                                 "openssl dgst -sha256 -binary | base64")
    folder = bed.folder / "browser"
    bed.backends["browser"] = lab.Process(
        bed.namespace, folder, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
        "--no-first-run", "--disable-background-networking", "--disable-component-update", "--remote-debugging-port=0",
        f"--user-data-dir={folder}/profile", f"--ignore-certificate-errors-spki-list={key}",
        "--origin-to-force-quic-on=a.test:443", "--host-resolver-rules=MAP a.test 127.0.0.1, MAP * ~NOTFOUND",
        "https://a.test/", env={"HOME": str(folder), "PATH": "/usr/bin:/bin"})
    results = lab.wait_until(lambda: getattr(page, "results", None), 400, "the browser's results")
    assert results == ["413"] * 20, f"{20 - results.count('413')} of 20 failed: {set(results)}"
    assert all("version=3" in line for line in bed.wait_cause("request_too_large", 20))


def test_http3_upload_is_drained_after_an_early_response(bed):
    program = h3_lab.compile_client(bed.folder)
    bed.serve(SITES % 'max_body = "1k";', https="quic = true;")
    client = h3_lab.Http3(program, "127.0.0.1", 443, "b.test")
    try:
        lab.wait_until(lambda: client.poll() or client.ready, 30, "the QUIC handshake")
        response = client.request("/", length=2 << 20)
        lab.wait_until(lambda: client.poll() or response.ended, 30, "the response")
        assert response.status == 413
        client.upload(2 << 20, last=True)
        lab.wait_until(lambda: int(bed.balancer.stat("FRONTEND", "bin", "https")) > 2 << 20, 30, "the whole upload")
    finally:
        client.close()
