"""The ETag of a compressed response, and the conditional requests in which it comes back."""

import sys

import pytest

from harness.labs import h3_lab
from harness.labs.endpoints import loopback_namespace
from harness.labs.sites_lab import APP, sites_lab
from harness.peers.healthy_applications import require_module

MARKED = 'W/"x-aegislb"'
BODY = b"text " * 400
ROUTES = """{ path = "/h2c"; backend = "h2c"; compress = true; },
    { path = "/twice"; backend = "http"; compress = true; middleware = ["shared"]; },
    { path = "/edited"; backend = "http"; compress = true;
      headers = { request_remove = ["If-Match"]; response_remove = ["ETag"]; }; },
    { path = "/rules"; backend = "http"; compress = true; headers = {
      request_set = ({ name = "If-Match"; regex = "^W/"; replacement = ""; },
                     { name = "If-None-Match"; regex = "-gzip"; replacement = ""; },
                     { name = "X-Condition"; template = "{header:If}"; });
      response_set = ({ name = "ETag"; regex = "^W/"; replacement = ""; }); }; },
    { path = "/plain"; backend = "http"; }, { backend = "http"; compress = true; }"""


@pytest.fixture(scope="module")
def daemon(authority, tmp_path_factory):
    config = f"""middleware = ({{ name = "shared"; compress = true; }});
        listeners = ({{ name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = {h3_lab.is_built_in()};
        tls = {{ certificates = ["CERTIFICATE"]; }}; routes = ({ROUTES}); }});
        backends = ({{ name = "http"; health = "off"; servers = ["ADDRESS:9001"]; }},
                    {{ name = "h2c"; health = "off"; servers = ["ADDRESS:9002"]; protocol = "h2c"; }});"""
    folder = tmp_path_factory.mktemp("etags")
    with loopback_namespace() as namespace, h3_lab.Http3Testbed(None, namespace, authority, folder, config) as bed:
        yield bed


@pytest.fixture
def bed(daemon):
    yield daemon
    daemon.close_all()
    daemon.until(lambda: daemon.balancer.stat("FRONTEND", "scur", "web") == "0", "all connections to end")


def send(bed, headers, path="/", protocol="h2", length=0):
    if protocol == "h3":
        bed.program = bed.program or h3_lab.compile_client(bed.folder)
    client = bed.dial() if protocol == "h3" else bed.connect(protocol, 8443)
    bed.until(lambda: client.ready, "the handshake")
    client.request(path, length, headers=[("accept-encoding", "gzip"), *headers.items()])
    return client, bed.server_with_request()


def exchange(bed, headers, etag='"x"', status=200, **how):
    """Returns the request headers that the server gets, and the ETag that the client gets."""
    client, server = send(bed, headers, **how)
    seen, body = server.headers, BODY * (status == 200)
    server.next_message()
    server.respond(status, len(body), [("content-type", "text/plain"), ("etag", etag)])
    if body:
        server.send_body(body, last=True)
    bed.until(lambda: client.status, "the response")
    return seen, client.headers.get("etag")


@pytest.mark.parametrize("protocol", ["https", "h2", "h3"])
@pytest.mark.parametrize("path", ["/", "/h2c", "/twice"])
def test_the_server_gets_the_tag_that_it_issued(bed, path, protocol):
    _, tag = exchange(bed, {}, path=path, protocol=protocol)
    headers = {"if-match": tag, "if-none-match": tag, "if": f"(<urn:uuid:1> [{tag}])"}
    seen, confirmed = exchange(bed, headers, status=304, path=path, protocol=protocol)
    assert [seen[name] for name in headers] == ['"x"', '"x"', '(<urn:uuid:1> ["x"])']
    assert confirmed == tag == MARKED


def test_the_weak_tag_of_a_server_is_unchanged_in_both_directions(bed):
    headers = dict.fromkeys(["if-match", "if-none-match", "if-range"], 'W/"x"') | {"range": "bytes=5-"}
    seen, tag = exchange(bed, headers, etag='W/"x"')
    assert tag == 'W/"x"' and headers.items() <= seen.items()


@pytest.mark.parametrize("held, forwarded, issued, confirmed", [
    (f'"a", {MARKED}, W/"b,c"', '"a", "x", W/"b,c"', '"x"', MARKED),
    (f'"a", {MARKED}', '"a", "x"', '"a"', '"a"'),
    (f'{MARKED}, "x"', '"x", "x"', '"x"', '"x"'),
    (MARKED, '"x"', 'W/"x"', MARKED),
    ('"x-aegislb"', '"x"', '"x"', MARKED),  # the client has removed the W/
    ('W/"x"', 'W/"x"', '"x"', 'W/"x"'),  # cached from release 0.6.0
    ('"x-gzip"', '"x-gzip"', '"x-gzip"', '"x-gzip"'),  # the server compresses by itself
    ("*", "*", '"x"', '"x"')])
def test_a_304_has_the_tag_that_the_client_holds(bed, held, forwarded, issued, confirmed):
    seen, tag = exchange(bed, {"if-none-match": held}, etag=issued, status=304)
    assert (seen["if-none-match"], tag) == (forwarded, confirmed)


@pytest.mark.parametrize("name", ["if-range", "if-match"])
def test_a_compressed_download_is_not_resumed_with_uncompressed_bytes(bed, name):
    assert "range" not in exchange(bed, {name: exchange(bed, {})[1], "range": "bytes=5-"})[0]
    assert exchange(bed, {name: '"x"', "range": "bytes=5-"})[0]["range"] == "bytes=5-"


def test_header_rules_work_on_the_tags_of_the_server(bed):
    seen, tag = exchange(bed, {"if-match": MARKED, "if-none-match": MARKED, "if": f"([{MARKED}])"}, path="/rules")
    assert (seen["if-match"], seen["if-none-match"], seen["x-condition"], tag) == ('"x"', '"x"', '(["x"])', '"x"')


def test_a_partial_upload_keeps_its_range(bed):
    seen = send(bed, {"if-match": MARKED, "range": "bytes=5-9"}, length=5)[1].headers
    assert (seen["if-match"], seen["range"]) == ('"x"', "bytes=5-9")


def test_a_retry_has_the_same_tag(bed):
    client, first = send(bed, {"if-none-match": MARKED})
    first.next_message()
    first.close()
    second = bed.server_with_request()
    assert second.headers["if-none-match"] == '"x"'
    second.respond(304, 0, [("etag", '"x"')])
    bed.until(lambda: client.status, "the response")
    assert client.headers["etag"] == MARKED


def test_removed_headers_stay_removed(bed):
    seen, tag = exchange(bed, {"if-match": MARKED}, path="/edited")
    assert "if-match" not in seen and tag is None


def test_a_route_without_compression_changes_no_tag(bed):
    seen, tag = exchange(bed, {"if-match": MARKED}, path="/plain")
    assert (seen["if-match"], tag) == (MARKED, '"x"')


def event(summary):
    return "\r\n".join(["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", "UID:1",
                        "DTSTAMP:20250101T000000Z", "DTSTART:20250101T000000Z", f"SUMMARY:{summary}",
                        "DESCRIPTION:" + "text " * 400, "END:VEVENT", "END:VCALENDAR", ""])


def test_a_caldav_client_saves_to_radicale_and_still_sees_a_conflict(tmp_path):
    require_module("radicale")

    def call(method, path, *options):
        status = lab.visit(path, "-X", method, "-u", "user:any", "--compressed", "--etag-save", "PKI/etag", *options)
        return status, (tmp_path / "etag").read_text().strip()

    def save(summary, condition):
        return call("PUT", "/user/calendar/1.ics", "-H", condition, "-H", "Content-Type: text/calendar",
                    "--data-binary", event(summary))[0]

    with sites_lab(tmp_path) as lab:
        lab.run("radicale", APP, sys.executable, "-m", "radicale", "--config", "", "--hosts", f"127.0.0.1:{APP}",
                "--storage-filesystem-folder", tmp_path / "data", "--auth-type", "none")
        # Radicale would otherwise compress by itself.
        lab.configure(site='compress = true; headers = { request_remove = ["Accept-Encoding"]; };')
        assert call("MKCALENDAR", "/user/calendar/")[0] == 201 and save("first", "If-None-Match: *") == 201
        status, tag = call("GET", "/user/calendar/1.ics")
        assert status == 200 and tag.startswith("W/")
        assert save("second", f"If-Match: {tag}") in (201, 204)
        assert save("third", f"If-Match: {tag}") == 412
        status, tag = call("GET", "/user/calendar/1.ics")
        assert "SUMMARY:second" in lab.body
        assert call("DELETE", "/user/calendar/1.ics", "-H", f"If-Match: {tag}")[0] == 200


def test_nginx_revalidates_and_resumes_only_the_uncompressed_file(tmp_path):
    (tmp_path / "text").write_bytes(BODY)
    with sites_lab(tmp_path) as lab:
        lab.nginx("root PKI;")
        lab.configure(site="compress = true;")
        assert lab.visit("/text", "--compressed", "--etag-save", "PKI/compressed") == 200
        assert lab.visit("/text", "--etag-save", "PKI/plain") == 200
        for name, resumed in (("compressed", 200), ("plain", 206)):
            tag = (tmp_path / name).read_text().strip()
            assert lab.visit("/text", "-H", f"If-Match: {tag}") == 200
            assert lab.visit("/text", "-H", f"If-None-Match: {tag}", "--etag-save", "PKI/again") == 304
            assert (tmp_path / "again").read_text().strip() == tag
            for header in ("If-Range", "If-Match"):
                assert lab.visit("/text", "-H", f"{header}: {tag}", "-H", "Range: bytes=5-") == resumed


@pytest.mark.parametrize("headers, length, tag", [
    ([("content-type", "text/plain")], len(BODY), MARKED), ([("content-type", "text/plain")], 5, '"x"'),
    ([("content-type", "image/png")], 0, '"x"'), ([("content-type", "text/plain")], 0, None), ([], 0, None)])
def test_a_304_by_date_has_the_tag_of_the_full_response_or_none(bed, headers, length, tag):
    client, server = send(bed, {"if-modified-since": "Tue, 14 Nov 2023 22:13:20 GMT"})
    server.respond(304, length, [("etag", '"x"'), *headers])
    bed.until(lambda: client.status, "the response")
    assert (client.status, client.headers.get("etag")) == (304, tag)
