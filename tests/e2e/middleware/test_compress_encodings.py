"""`compress.encodings`: the choice between zstd and gzip, and both of them over each HTTP version."""

import functools
import random
import re
import shutil
import subprocess
import zlib

import pytest

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs import h3_lab
from harness.labs.endpoints import Http1, loopback_namespace
from harness.labs.sites_lab import sites_lab

BOTH = 'compress = { encodings = ["zstd", "gzip"]; };'
ROUTES = {"/default": "compress = true;",
          "/gzip-first": 'compress = { encodings = ["gzip", "zstd"]; };',
          "/only": 'compress = { encodings = "zstd"; };',
          "/four": 'compress = { encodings = ["zstd", "gzip"]; level = 4; };',
          "/fast": 'compress = { encodings = ["zstd", "gzip"]; level = 1; };',
          "/small": 'compress = { encodings = ["zstd", "gzip"]; level = 9; };'}
BROWSER = "gzip, deflate, br, zstd"
TEXT = ("content-type", "text/plain")
BODY = "".join(random.Random(1).choices([f"word{n} " for n in range(2000)], k=60_000)).encode()
WINDOW_MAX = 64 << 10

each_protocol = pytest.mark.parametrize("protocol", ["https", "h2", "h3"])
each_encoding = pytest.mark.parametrize("encoding", ["zstd", "gzip"])


@pytest.fixture(scope="module")
def daemon(authority, tmp_path_factory):
    routes = "".join(f'{{ path = "{path}"; backend = "http"; {keys} }},' for path, keys in ROUTES.items())
    config = f"""listeners = ({{ name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = {h3_lab.is_built_in()};
        tls = {{ certificates = ["CERTIFICATE"]; }};
        routes = ({routes} {{ path = "/h2c"; backend = "h2c"; {BOTH} }}, {{ backend = "http"; {BOTH} }}); }});
        backends = ({{ name = "http"; health = "off"; servers = ["ADDRESS:9001"]; }},
                    {{ name = "h2c"; health = "off"; servers = ["ADDRESS:9002"]; protocol = "h2c"; }});"""
    folder = tmp_path_factory.mktemp("encodings")
    with loopback_namespace() as namespace, h3_lab.Http3Testbed(None, namespace, authority, folder, config) as bed:
        yield bed


@pytest.fixture
def bed(daemon):
    yield daemon
    daemon.close_all()
    daemon.until(lambda: daemon.balancer.stat("FRONTEND", "scur", "web") == "0", "all connections to end")


def request(bed, accept, path="/", protocol="h2"):
    """Returns a new client and the server that has its request."""
    if protocol == "h3":
        bed.program = bed.program or h3_lab.compile_client(bed.folder)
    client = bed.dial() if protocol == "h3" else bed.connect(protocol, 8443)
    bed.until(lambda: client.ready, "the handshake")
    client.request(path, headers=[] if accept is None else [("accept-encoding", accept)])
    server = bed.server_with_request()
    server.next_message()
    return client, server


def payload(client):
    """Returns the body so far without its chunk framing, and whether it has ended."""
    if not isinstance(client, Http1):
        return bytes(client.body), client.stream_ended
    rest, body = client.body, b""
    while b"\r\n" in rest:
        line, rest = rest.split(b"\r\n", 1)
        if not (size := int(line, 16)):
            return body, True
        body, rest = body + rest[:size], rest[size + 2:]
    return body, False


def decoded(client):
    """Returns the text so far, and whether the compressed stream has ended."""
    if client.headers["content-encoding"] == "gzip":
        decoder = zlib.decompressobj(31)
    else:
        decoder = pytest.importorskip("zstandard").ZstdDecompressor(max_window_size=WINDOW_MAX).decompressobj()
    text = decoder.decompress(payload(client)[0])
    assert not decoder.unused_data
    return text, decoder.eof


def fetch(bed, accept, path="/", protocol="h2", body=BODY[:2000], status=200, headers=(), cache="private"):
    """A private body is not remembered, so no test depends on earlier ones."""
    client, server = request(bed, accept, path, protocol)
    server.respond(status, len(body), [TEXT, ("cache-control", cache), *headers])
    while body:
        room = bed.until(server.room, "room for the response")
        server.send_body(body[:room], last=len(body) <= room)
        body = body[room:]
    bed.until(lambda: payload(client)[1], "the response")
    return client


def await_copy(bed, encoding, path, body):
    """Returns the length of the remembered copy."""
    def fetch_length():
        client = fetch(bed, encoding, path, body=body, cache="public")
        assert decoded(client) == (body, True)
        bed.close_all()
        return len(client.body)

    first = fetch_length()
    return wait_until(lambda: (length := fetch_length()) < first * 0.97 and length, 60, "the copy")


def open_stream(bed, accept, protocol="h2", path="/"):
    client, server = request(bed, accept, path, protocol)
    server.send_head("HTTP/1.1 200 OK", [("content-type", "text/event-stream"), ("transfer-encoding", "chunked")])
    bed.until(lambda: client.status, "the response head")
    return client, server


@pytest.mark.parametrize("path, accept, expected", [
    ("/", BROWSER, "zstd"), ("/", "gzip, deflate, br", "gzip"), ("/", "ZSTD", "zstd"), ("/", None, None),
    ("/", "gzip;q=1.0,deflate;q=0.6,identity;q=0.3", "gzip"), ("/", "identity;q=1, *;q=0", None),
    ("/", "zstd;q=0.9, gzip", "gzip"), ("/", "zstd;q=0, *", "gzip"), ("/", "zstd;q=0.5, identity", None),
    ("/", "*", "gzip"), ("/", "zstd, *", "zstd"), ("/", "zstd;q=0.1, *;q=0", "zstd"), ("/", "zstd;q=x", None),
    ("/default", BROWSER, "gzip"), ("/default", "zstd", None), ("/only", "gzip, *", None), ("/only", BROWSER, "zstd"),
    ("/gzip-first", "zstd, gzip", "gzip"), ("/gzip-first", "zstd;q=1.0, br;q=0.9, gzip;q=0.8", "zstd")])
def test_the_highest_weight_wins_and_then_the_configured_order(bed, path, accept, expected):
    client = fetch(bed, accept, path)
    assert client.headers.get("content-encoding") == expected and client.headers["vary"] == "Accept-Encoding"
    assert (decoded(client) if expected else payload(client)) == (BODY[:2000], True)


@each_encoding
@each_protocol
@pytest.mark.parametrize("path", ["/http", "/h2c"])
def test_a_long_response_arrives_whole_with_headers_for_caches(bed, path, protocol, encoding):
    client = fetch(bed, encoding, path, protocol, BODY, headers=[("etag", '"x"'), ("accept-ranges", "bytes")])
    assert decoded(client) == (BODY, True) and len(client.body) < len(BODY) / 2
    assert [client.headers[name] for name in ("content-encoding", "etag")] == [encoding, 'W/"x-aegislb"']
    assert not {"content-length", "accept-ranges"} & set(client.headers)


@each_encoding
@each_protocol
@pytest.mark.parametrize("events", [0, 3])
def test_each_event_is_decodable_before_the_next_is_sent(bed, events, protocol, encoding):
    client, server = open_stream(bed, encoding, protocol)
    sent = b""
    for event in [b"data: 1\n\n", BODY[:70_000], b"\n"][:events]:
        server.write(b"%x\r\n%s\r\n" % (len(event), event))
        sent += event
        bed.until(lambda: decoded(client) == (sent, False), "the event")
    server.write(b"0\r\n\r\n")
    bed.until(lambda: payload(client)[1], "the end")
    assert decoded(client) == (sent, True)


@each_encoding
@each_protocol
def test_a_truncated_response_stays_truncated_and_the_next_is_whole(bed, protocol, encoding):
    client, server = request(bed, encoding, protocol=protocol)
    server.respond(200, 5000, [TEXT])
    server.send_body(b"start")
    bed.until(lambda: client.status and decoded(client)[0], "the start")
    server.close()
    bed.until(lambda: client.eof or client.stream_reset, "the abort")
    assert decoded(client) == (b"start", False) and not payload(client)[1]
    assert decoded(fetch(bed, encoding)) == (BODY[:2000], True)


@pytest.mark.parametrize("status, header", [(200, ("content-encoding", "br")), (200, ("cache-control", "no-transform")),
                                            (206, ("content-range", "bytes 0-1999/5000"))])
def test_ineligible_responses_are_unchanged(bed, status, header):
    client = fetch(bed, BROWSER, status=status, headers=[header, ("etag", '"x"')])
    assert client.body == BODY[:2000] and client.headers["etag"] == '"x"'


def test_a_304_varies_and_has_no_encoding(bed):
    client = fetch(bed, BROWSER, status=304, body=b"")
    assert client.headers["vary"] == "Accept-Encoding" and "content-encoding" not in client.headers and not client.body


@each_encoding
def test_each_route_has_its_own_level(bed, encoding):
    fast, small, again = (fetch(bed, encoding, path, body=BODY) for path in ("/fast", "/small", "/fast"))
    assert decoded(fast) == decoded(small) == decoded(again) == (BODY, True)
    assert len(small.body) < min(len(fast.body), len(again.body))


def test_gzip_comes_from_isal_unless_the_route_has_a_level(bed):
    has_isal = b"ISA-L yes" in subprocess.check_output([actors.AEGISLB, "--version"])
    encoder = zlib.compressobj(4, wbits=31)
    from_zlib = encoder.compress(BODY[:2000]) + encoder.flush()
    assert fetch(bed, "gzip", "/four").body == from_zlib
    assert (fetch(bed, "gzip").body != from_zlib) == has_isal
    assert fetch(bed, "zstd").body == fetch(bed, "zstd", "/four").body


@each_encoding
@each_protocol
@pytest.mark.parametrize("path", ["/http", "/h2c"])
def test_a_body_that_repeats_gets_smaller(bed, path, protocol, encoding):
    path, body = f"{path}/{protocol}.js", BODY[:12_000]
    length = await_copy(bed, encoding, path, body)

    def gets_copy():
        client = fetch(bed, encoding, path, protocol, body, headers=[("etag", '"x"')], cache="public")
        assert decoded(client) == (body, True) and client.headers["etag"] == 'W/"x-aegislb"'
        return len(payload(client)[0]) == length

    wait_until(gets_copy, what="the copy")  # a busy machine can delay the server for too long


@each_encoding
@each_protocol
def test_the_start_of_a_remembered_body_arrives_while_the_server_pauses(bed, protocol, encoding):
    path, body = f"/slow-{protocol}", BODY[:12_000]
    await_copy(bed, encoding, path, body)
    client, server = request(bed, encoding, path, protocol)
    server.respond(200, len(body), [TEXT])
    server.send_body(body[:9000])
    bed.until(lambda: client.status and decoded(client) == (body[:9000], False), "the start")
    server.send_body(body[9000:].upper(), last=True)
    bed.until(lambda: payload(client)[1], "the end")
    assert decoded(client) == (body[:9000] + body[9000:].upper(), True)


def test_a_truncated_body_is_not_completed_from_the_copy(bed):
    body = BODY[:12_000]
    await_copy(bed, "gzip", "/truncated", body)
    client, server = request(bed, "gzip", "/truncated", "https")
    server.respond(200, len(body), [TEXT])
    server.send_body(body[:-1])
    server.close()
    bed.until(lambda: client.eof, "the abort")
    assert not decoded(client)[1] and not payload(client)[1]


def use_all_encoders(bed):
    wanted = ["zstd", "gzip"] * 32
    assert [open_stream(bed, encoding)[0].headers["content-encoding"] for encoding in wanted] == wanted


@pytest.mark.parametrize("path", ["/default", "/four"])
def test_responses_beyond_64_open_streams_are_compressed(bed, path):
    use_all_encoders(bed)
    for protocol in ["https", "h2"]:
        client = fetch(bed, BROWSER, path, protocol, BODY)
        assert client.headers["content-encoding"] == "gzip" and decoded(client) == (BODY, True)
        assert len(client.body) < len(BODY) / 2
    noise = random.Random(1).randbytes(200_000)
    assert decoded(fetch(bed, "gzip", path, body=noise)) == (noise, True)
    assert decoded(fetch(bed, BROWSER, "/only")) == (BODY[:2000], True)
    for events in [[], [b"data: 1\n\n", BODY[:70_000], b"\n"]]:
        client, server = open_stream(bed, "gzip", "https", path)
        for count, event in enumerate(events, 1):
            server.write(b"%x\r\n%s\r\n" % (len(event), event))
            bed.until(lambda: decoded(client) == (b"".join(events[:count]), False), "the event")
        server.write(b"0\r\n\r\n")
        bed.until(lambda: payload(client)[1], "the end")
        assert decoded(client) == (b"".join(events), True)
    bed.clients[1].reset()
    bed.until(lambda: fetch(bed, BROWSER).headers["content-encoding"] == "zstd", "a free encoder")


@each_encoding
def test_a_remembered_body_can_change_while_all_encoders_are_in_use(bed, encoding):
    body = BODY[:40_000]
    await_copy(bed, encoding, "/crowded", body)
    use_all_encoders(bed)
    for sent in [body, body[:-1] + b"!"]:
        assert decoded(fetch(bed, encoding, "/crowded", body=sent, cache="public")) == (sent, True)


def test_responses_that_await_a_zstd_copy_count_as_encoders(bed):
    """Each may need one, if the server then sends other bytes."""
    body, encodings = BODY[:12_000], []
    await_copy(bed, "zstd", "/burst", body)
    for _ in range(66):
        client, server = request(bed, BROWSER, "/burst")
        server.respond(200, len(body), [TEXT])
        encodings.append(bed.until(lambda: client.headers, "the head")["content-encoding"])
    assert encodings == ["zstd"] * 64 + ["gzip"] * 2


@pytest.fixture
def website(tmp_path, encoding):
    (tmp_path / "text").write_bytes(BODY * 20)  # more than the largest window that browsers accept
    (tmp_path / "index.html").write_text("""<script>const r = new XMLHttpRequest(); r.open("GET", "/text", false);
        r.send(); document.write(r.getResponseHeader("content-encoding"), " ", r.responseText.length)</script>""")
    with sites_lab(tmp_path) as lab:
        lab.nginx("root PKI;")
        lab.configure(site=(BOTH if encoding == "zstd" else "compress = true;")
                      + 'paths = ({ path = "/text"; max_body = "1k"; });')
        yield lab


@each_encoding
def test_curl_decodes_and_revalidates_a_path_of_a_site(website, tmp_path, encoding):
    visit = functools.partial(website.visit, "/text", "--compressed")
    assert visit("-D", "PKI/head", "--etag-save", "PKI/etag") == 200 and website.body.encode() == BODY * 20
    assert f"content-encoding: {encoding}" in (tmp_path / "head").read_text()
    assert visit("--etag-compare", "PKI/etag") == 304


@pytest.mark.skipif(not shutil.which("chromium"), reason="needs Chromium")
@each_encoding
def test_chromium_decodes_a_long_response(website, tmp_path, encoding):
    page = subprocess.run(["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                           "--no-proxy-server", "--disable-background-networking", "--ignore-certificate-errors",
                           "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND",
                           f"--user-data-dir={tmp_path}/profile", "--dump-dom", f"https://{website.host}/"],
                          capture_output=True, text=True, timeout=120 * SLOW).stdout
    assert f"{encoding} {len(BODY) * 20}" in page


def print_config(folder, compress):
    (folder / "conf").write_text(f"""listeners = ({{ name = "web"; bind = ["127.0.0.1:8080"]; mode = "http";
        routes = ({{ backend = "app"; compress = {compress}; }}); }});
        backends = ({{ name = "app"; servers = ["127.0.0.1:9001"]; }});""")
    return subprocess.run([actors.AEGISLB, "-f", folder / "conf", "--print-config"], capture_output=True, text=True)


@pytest.mark.parametrize("value, is_valid, expected", [
    ('["zstd", "gzip"]', True, 'encodings = ["zstd", "gzip"];'),
    ('["zstd", "br", "gzip"]', False, 'found "br"; expected "zstd" or "gzip"'),
    ('["zstd", "zstd"]', False, '"zstd" is listed twice'),
    ("[]", False, "expected a list of encodings"), ("3", False, 'expected "zstd" or "gzip"')])
def test_the_list_is_checked_and_printed(tmp_path, value, is_valid, expected):
    result = print_config(tmp_path, f"{{ encodings = {value}; }}")
    assert (result.returncode == 0) == is_valid and expected in result.stdout + result.stderr


@pytest.mark.parametrize("value, expected", [("true", []), ("{ min_length = 0; }", []), ("{ level = 4; }", ["4"])])
def test_a_level_is_printed_only_if_it_is_set(tmp_path, value, expected):
    result = print_config(tmp_path, value)
    assert result.returncode == 0 and re.findall(r"\blevel = (\d+);", result.stdout) == expected
