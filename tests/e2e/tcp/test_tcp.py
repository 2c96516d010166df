"""TCP mode, non_tls_backend, port ranges, and the allow and deny lists of listeners."""

import concurrent.futures
import contextlib
import random
import resource
import select
import socket
import ssl
import struct
import subprocess

import pytest

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs.endpoints import HOST
from harness.labs.tcp_lab import backend, config, listener, running
from harness.wire import client_hello, read_all, read_exactly

TLS = 'tls = { certificates = ["CERTIFICATE"]; };'
TO_TLS = f'tls = {{ ca = "AUTHORITY"; server_name = "{HOST}"; }};'
LISTS = 'allow = ["127.0.5.0/24"]; deny = ["127.0.5.9"];'
CONFIG = config([
    listener("plain", 8000),
    listener("tls", 8001, more=TLS + 'routes = ({ sni = ["code.aegisagent.ai"]; backend = "second"; });'),
    listener("to-tls", 8002, "tls"),
    listener("both-tls", 8003, "tls", TLS),
    listener("pair", 8004, "pair"),
    listener("retry", 8005, "retry"),
    listener("dead", 8006, "dead"),
    listener("proxy", 8007, "proxy", 'accept_proxy = ["127.0.0.1"]; allow = ["192.0.2.0/24"];'),
    listener("single", 8008, "single"),
    listener("rated", 8009, more='rate_limit = { connections = 1; per = "1h"; };'),
    listener("lists", 8010, more=LISTS),
    f'{{ name = "lists-pass"; bind = ["ADDRESS:8011"]; default_backend = "plain"; {LISTS} }}',
    f'{{ name = "lists-http"; mode = "http"; bind = ["ADDRESS:8012"]; routes = ({{ backend = "plain"; }}); {LISTS} }}',
    f"""{{ name = "shared"; bind = ["ADDRESS:8013"]; non_tls_backend = "second"; timeouts = {{ hello = "1h"; }};
           default_backend = "plain"; routes = ({{ sni = ["{HOST}"]; backend = "plain"; {LISTS} }}); }}""",
    '{ name = "silent"; bind = ["ADDRESS:8014"]; non_tls_backend = "second"; timeouts = { hello = "50ms"; }; }',
    listener("mutual", 8015,
             more='tls = { certificates = ["CERTIFICATE"]; client_ca = "AUTHORITY"; alpn = ["mqtt"]; };'),
    listener("wrong-name", 8016, "wrong-name"),
    listener("proxy-tls", 8017, "proxy-tls"),
    listener("unix", 8018, "unix"),
    listener("checked", 8019, "checked"),
    listener("range", "8100-8109"),
    listener("ports", "9001-9003", more="preserve_port = true;").replace("ADDRESS", "127.0.0.2"),
], [
    backend("plain", 9001), backend("second", 9002), backend("tls", 9001, more=TO_TLS), backend("pair", 9001, 9002),
    backend("retry", 9009, 9001), backend("dead", 9009, more="retries = 0;"),
    backend("proxy", 9001, more='proxy_protocol = "v1";'),
    backend("single", 9001, server="max_connections = 1;", more='queue = { timeout = "1h"; };'),
    backend("wrong-name", 9001, more=TO_TLS.replace(HOST, "example.org") + "retries = 0;"),
    backend("proxy-tls", 9001, more=TO_TLS + 'proxy_protocol = "v1";'),
    backend("unix", 1).replace("ADDRESS:1", "unix:FOLDER/server.sock"),
    """{ name = "checked"; health = { interval = "200ms"; fall = 1; port = 7000; }; servers = (
           { name = "s9001"; address = "ADDRESS:9001"; health = { port = 9009; }; },
           { name = "s9002"; address = "ADDRESS:9002"; }); }""",
])


@pytest.fixture(scope="module")
def shared(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("tcp")
    with running(authority, folder, CONFIG.replace("FOLDER", str(folder))) as bed:
        yield bed


@pytest.fixture
def bed(shared):
    yield shared
    shared.close_all()
    wait_until(lambda: "CurrConns: 0" in shared.balancer.ask("show info"), what="all connections to end")
    unexpected = select.select(shared.listeners, [], [], 0)[0]
    for listening in unexpected:
        listening.accept()[0].close()
    assert not unexpected, "a server got a connection that the test did not expect"


def talk(first, second):
    for sender, receiver in (first, second), (second, first):
        sender.sendall(b"hello")
        assert read_exactly(receiver, 5) == b"hello"


def assert_closed_without_data(client):
    with contextlib.suppress(ConnectionResetError):
        assert client.recv(100) == b""


def open_pair(bed, port):
    client = bed.dial_tls(port) if port in (8001, 8003) else bed.dial(port)
    return client, bed.secure(bed.answer()) if port in (8002, 8003) else bed.answer()


transports = pytest.mark.parametrize("port", range(8000, 8004), ids=["plain", "tls", "to-tls", "both-tls"])


@transports
def test_either_side_may_speak_first(bed, port):
    talk(*open_pair(bed, port))
    talk(*reversed(open_pair(bed, port)))


@transports
@pytest.mark.parametrize("direction", [1, -1], ids=["upload", "download"])
def test_bulk_data_and_its_end_arrive_intact(bed, port, direction):
    sender, receiver = open_pair(bed, port)[::direction]
    data = random.Random(port).randbytes(3_000_001)

    def send():
        sender.sendall(data)
        with contextlib.suppress(OSError):
            sender.unwrap() if isinstance(sender, ssl.SSLSocket) else sender.shutdown(socket.SHUT_WR)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sent = pool.submit(send)
        assert b"".join(iter(lambda: receiver.recv(1000), b"")) == data
        receiver.close()
        sent.result()


def test_access_log_counts_plaintext(bed):
    client = bed.dial_tls(8001, name="code.aegisagent.ai")
    talk(client, bed.answer(9002))
    bed.close_all()
    bed.wait_access('sni="?code.aegisagent.ai.* backend=second server=s9002 bytes_in=5 bytes_out=5 ')


@pytest.mark.parametrize("request_bytes", [b"", b"query", bytes(20000)], ids=["empty", "short", "long"])
def test_half_closed_client_is_retried_and_gets_its_response(bed, request_bytes):
    before = int(bed.balancer.stat("BACKEND", "wredis", "retry"))
    for _ in range(2):
        client = bed.dial(8005)
        client.sendall(request_bytes)
        client.shutdown(socket.SHUT_WR)
        with bed.answer() as server:
            assert read_all(server) == request_bytes
            server.sendall(b"response")
        assert read_all(client) == b"response"
    assert int(bed.balancer.stat("BACKEND", "wredis", "retry")) > before


def test_round_robin_never_replays_data_to_a_second_server(bed):
    clients = [bed.dial(8004), bed.dial(8004)]
    for client in clients:
        client.sendall(b"INCR")
    for port in 9001, 9002:
        with bed.answer(port) as server:
            assert read_exactly(server, 4) == b"INCR"
    assert [read_all(client) for client in clients] == [b"", b""]


def test_failure_sends_no_tls_alert(bed):
    assert_closed_without_data(bed.dial(8006))
    bed.wait_access("listener=dead .*cause=connect_failed")


def test_server_that_fails_its_check_gets_no_clients(bed):
    with socket.create_server(("127.0.0.1", 7000)):
        wait_until(lambda: [bed.balancer.stat(s, "status", "checked") for s in ("s9001", "s9002")] == ["DOWN", "UP"])
        for _ in range(2):
            talk(bed.dial(8019), bed.answer(9002))


@pytest.mark.parametrize("payload", [b"", b"early"])
def test_proxy_protocol_in_and_out(bed, payload):
    sent = b"PROXY TCP4 192.0.2.7 192.0.2.1 1234 22\r\n" + payload
    client = bed.dial(8007)
    client.sendall(sent)
    server = bed.answer()
    assert read_exactly(server, len(sent)) == sent
    talk(server, client)


@pytest.mark.parametrize("header", [b"PROXY TCP4 198.51.100.7 192.0.2.1 1234 22\r\n", b"PROXY UNKNOWN\r\n"])
def test_allow_applies_after_the_proxy_header(bed, header):
    client = bed.dial(8007)
    client.sendall(header)
    assert_closed_without_data(client)
    bed.wait_access("listener=proxy .*cause=source_refused")


def test_queue_drops_departed_clients_and_keeps_half_closed_ones(bed):
    first, server = bed.dial(8008), bed.answer()
    closing, resetting, waiting = (bed.dial(8008) for _ in range(3))
    resetting.sendall(b"lost")
    waiting.sendall(b"query")
    waiting.shutdown(socket.SHUT_WR)
    wait_until(lambda: bed.balancer.stat("BACKEND", "qcur", "single") == "3")
    resetting.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    resetting.close()
    closing.close()
    wait_until(lambda: bed.balancer.stat("BACKEND", "qcur", "single") == "1")
    first.close()
    server.close()
    assert read_all(bed.answer()) == b"query"


def test_rate_limit_and_ban(bed):
    client = bed.dial(8009, "127.0.6.1")
    talk(bed.answer(), client)
    assert_closed_without_data(bed.dial(8009, "127.0.6.1"))
    bed.wait_access("listener=rated .*cause=limit_rate")
    bed.balancer.ask("ban 127.0.6.1 for 1h")
    assert_closed_without_data(client)
    assert_closed_without_data(bed.dial(8000, "127.0.6.1"))
    bed.wait_access("listener=plain .*cause=banned")


@pytest.mark.parametrize("name, port", [("lists", 8010), ("lists-pass", 8011), ("lists-http", 8012)])
def test_listener_allow_and_deny(bed, name, port):
    data = client_hello() if port == 8011 else b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"
    for source in "127.0.0.1", "127.0.5.9":
        client = bed.dial(port, source)
        client.sendall(data)
        assert_closed_without_data(client)
        bed.wait_access(f"listener={name} client={source}:.*cause=source_refused")
    assert bed.balancer.stat("FRONTEND", "dcon", name) == "2"
    bed.dial(port, "127.0.5.1").sendall(data)
    server = bed.answer()
    assert read_exactly(server, 5) == data[:5]
    server.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")


def test_passthrough_route_allow_and_deny(bed):
    hello = client_hello()
    for source in "127.0.0.1", "127.0.5.9":
        with pytest.raises(ssl.SSLError, match="ACCESS_DENIED"):
            bed.authority.trust.wrap_socket(bed.dial(8013, source), server_hostname=HOST)
    wait_until(lambda: "127.0.5.9" in bed.balancer.ask("show errors"))
    wait_until(lambda: bed.balancer.stat("FRONTEND", "dreq", "shared") == "2")
    client = bed.dial(8013, "127.0.5.1")
    client.sendall(hello)
    server = bed.answer()
    assert read_exactly(server, len(hello)) == hello
    talk(server, client)


@pytest.mark.parametrize("data", [b"SSH-2.0-test\r\n", b"P", b"\r\n", b"\x16\x00\x00"])
def test_non_tls_client_goes_to_its_backend(bed, data):
    client = bed.dial(8013)
    client.sendall(data)
    server = bed.answer(9002)
    assert read_exactly(server, len(data)) == data
    talk(server, client)


def test_silent_client_goes_to_the_non_tls_backend(bed):
    client = bed.dial(8014)
    talk(bed.answer(9002), client)


def test_client_certificate_and_alpn(bed, authority):
    with pytest.raises(ssl.SSLError, match="CERTIFICATE_REQUIRED"):
        bed.dial_tls(8015).recv(1)
    context = ssl.create_default_context(cafile=authority.pem)
    context.load_cert_chain(bed.folder / "site.pem")
    context.set_alpn_protocols(["h2", "mqtt"])
    for port, protocol in (8015, "mqtt"), (8001, None):
        client = bed.dial_tls(port, context)
        talk(bed.answer(), client)
        assert client.selected_alpn_protocol() == protocol
    bed.close_all()
    bed.wait_access("listener=mutual .*mqtt.*CN=aegis-01")


def test_server_certificate_is_verified(bed):
    client = bed.dial(8016)
    client.sendall(b"secret")
    with pytest.raises(OSError):
        bed.secure(bed.answer())
    assert_closed_without_data(client)
    bed.wait_access("listener=wrong-name .*cause=server_tls")


def test_proxy_header_precedes_tls_to_the_server(bed):
    client = bed.dial(8017)
    client.sendall(b"early")
    header = f"PROXY TCP4 127.0.0.1 127.0.0.1 {client.getsockname()[1]} 8017\r\n".encode()
    server = bed.answer()
    assert read_exactly(server, len(header)) == header
    assert read_exactly(bed.secure(server), 5) == b"early"


def test_unix_socket_server(bed):
    data = random.Random(1).randbytes(1_000_000)
    with socket.create_server(str(bed.folder / "server.sock"), family=socket.AF_UNIX) as listening:
        listening.settimeout(10 * SLOW)
        client = bed.dial(8018)
        with listening.accept()[0] as server, concurrent.futures.ThreadPoolExecutor(1) as pool:
            server.settimeout(10 * SLOW)
            for sender, receiver in (server, client), (client, server):
                pool.submit(sender.sendall, data)
                assert read_exactly(receiver, len(data)) == data


def test_preserve_port(bed):
    for port in 9003, 9002:
        with socket.create_connection(("127.0.0.2", port), 10 * SLOW) as client:
            talk(bed.answer(port), client)


def test_port_range_and_tls_session_survive_a_reload(bed):
    pairs = [open_pair(bed, port) for port in (8100, 8109, 8003)]
    with pytest.raises(ConnectionRefusedError):
        bed.dial(8110)
    bed.reload("8100-8109", "8105-8110")
    for pair in [*pairs, open_pair(bed, 8110)]:
        talk(*pair)
    rules = subprocess.check_output([actors.AEGISLB, "-f", bed.balancer.conf, "--print-nft"], text=True)
    assert "tcp dport 8105-8110 " in rules


@pytest.mark.parametrize("listeners, message", [
    ([listener("a", "8010-8000")], "ascending range"),
    ([listener("a", "65530-65536")], "ascending range"),
    ([listener("a", "8000-")], "ascending range"),
    ([listener("a", "2000-2999"), listener("b", "3000-3024")], "at most 1024 ports"),
    ([listener("a", "8000-8010"), listener("b", "8005-8020")], "conflicts with"),
    ([listener("a", "9000-9010")], "itself"),
    ([listener("a", 8000, more="preserve_port = true;")], "itself"),
    ([listener("a", 8000, more='routes = ({ backend = "plain"; });')], "no server name"),
    ([listener("a", 8000, more='non_tls_backend = "plain";')], 'requires mode = "passthrough"'),
    (['{ name = "a"; mode = "tcp"; bind = ["ADDRESS:8000"]; }'], "default_backend"),
])
def test_invalid_configuration_is_explained(tmp_path, listeners, message):
    path = tmp_path / "bad.conf"
    path.write_text(config(listeners, [backend("plain", 9001)]).replace("ADDRESS", "127.0.0.1"))
    result = subprocess.run([actors.AEGISLB, "-c", "-f", path], capture_output=True, text=True)
    assert result.returncode != 0 and "bad.conf:1:" in result.stderr
    assert result.stderr.count(message) == 1, result.stderr


@pytest.mark.unsanitized("the sanitizers change memory use")
def test_idle_connection_takes_at_most_512_bytes(authority, tmp_path):
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with running(authority, tmp_path, config([listener("plain", 8000)], [backend("plain", 9001)])) as bed:
        def resident_after(count):
            for i in range(count):
                pair = bed.dial(8000, f"127.0.7.{i % 200 + 1}"), bed.answer()
            talk(*pair)
            return bed.balancer.resident_bytes()

        before = resident_after(200)
        assert (resident_after(1500) - before) / 1500 <= 512
