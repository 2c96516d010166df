"""HTTP/1.1, HTTP/2 and HTTP/3 give the same result for the requests of doc/http-strictness.md."""

import random
import re
import socket
import ssl
from typing import NamedTuple

import pytest

from harness.cases.differences import CASES, CHUNKED, P, get, post
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import h3_lab, middleware_lab
from harness.peers import frames

H3_MESSAGE_ERROR, PROTOCOL_ERROR = 0x10e, 1
MALFORMED = "a protocol error"
ONLY_HTTP1 = ("LINE", "ROBUST", "REQUEST", "CHUNK")
# The requests that RFC 9113 8.1.1 and RFC 9114 4.1.2 call malformed, besides those with Transfer-Encoding.
MALFORMED_TITLES = {
    "* with a method other than OPTIONS", "no Host", "two different Host headers", "the same Host twice",
    "a Host with a user", "a Host with a slash", "Content-Length twice", "a list of lengths",
    "Content-Length with a sign"}

# The rows that the page gives in prose or without a comparison.
MORE = {
    "/login;next=%2Fhome": P, "/a/;jsessionid=1/b": P, "/100%": P, "/?a=%zz%00": P, "//x/admin": P, "/%61dmin": "403",
    "/admin;a=1": "403", "/admin%2Fx": "403", "/x/..;/admin": "400", "/x/..%2Fadmin": "400", "/x\\..\\admin": "400",
    "/admin/../x": "400", "/a%00": "400", "/%u0061dmin": "400", "/" + "a" * 9000: "414"}
ROWS = [(c.title, c.request, c.ours) for c in CASES if c.why not in ONLY_HTTP1] + [
    (target[:40], get(line=b"GET %s HTTP/1.1" % target.encode()), result) for target, result in MORE.items()] + [
    ("OPTIONS *", get(line=b"OPTIONS * HTTP/1.1"), P),
    ("a method of 33 bytes", get(line=b"A" * 33 + b" / HTTP/1.1"), "501"),
    ("another port in the URL", get(line=b"GET https://a:80/ HTTP/1.1"), "400"),
    ("a second Host with an invalid byte", get(line=b"GET https://a/ HTTP/1.1", host=b"Host: a/b"), "400"),
    ("a head above max_head", get(b"X: " + b"a" * 9000), "431"),
    ("an empty value", get(b"X: "), P),
    ("a value of only whitespace", get(b"X:  \t "), P),
    ("a cookie with a trailing space", get(b"Cookie: a=b "), P),
    ("a priority with a trailing space", get(b"Priority: u=1 "), P),
    ("DEL in a value", get(b"X: a\x7fb"), "400"),
    ("a value of one control byte", get(b"X: \x01"), "400"),
    ("an empty name", get(b": y"), "400"),
    ("forged forwarding headers", get(b"X-Forwarded-For: 192.0.2.1", b"X_Real_IP: 1", b"X-Forwarded-Ssl: on"), P),
    ("TE: trailers", get(b"TE: trailers"), P),
    ("Max-Forwards: 2", get(b"Max-Forwards: 2", line=b"OPTIONS / HTTP/1.1"), P),
    ("Max-Forwards: 0", get(b"Max-Forwards: 0", line=b"OPTIONS / HTTP/1.1"), "200"),
]


class Request(NamedTuple):
    fields: list[tuple[bytes, bytes]]
    body: bytes = b""
    trailers: list[tuple[bytes, bytes]] = []


def translate(text):
    """Returns the HTTP/2 and HTTP/3 form of an HTTP/1 request."""
    head, _, body = text.partition(b"\r\n\r\n")
    line, *lines = head.split(b"\r\n")
    method, target, _ = line.split(b" ")
    fields = [(name.lower(), value) for name, _, value in (line.partition(b": ") for line in lines)]
    hosts = [value for name, value in fields if name == b"host"]
    if url := re.match(rb"(https?)://([^/]*)(.*)", target):
        hosts, target = [url[2].replace(b":80", b":443") if url[1] == b"http" else url[2]], url[3]
    elif len(hosts) == 1:
        fields.remove((b"host", hosts[0]))
    location = [] if method == b"CONNECT" else [(b":scheme", b"https"), (b":path", target)]
    return Request([(b":method", method), *location, *((b":authority", host) for host in hosts[:1]), *fields], body)


def echo(s):
    """Responds with the request's head and trailers."""
    with s, s.makefile("rb") as f:
        head = b"".join(iter(lambda: f.readline() or b"\r\n", b"\r\n"))
        if length := re.search(rb"\nContent-Length: (\d+)", head):
            f.read(int(length[1]))
        elif b"\nTransfer-Encoding: chunked" in head:
            while size := int(f.readline() or b"0", 16):
                f.read(size + 2)
            head += b"".join(iter(lambda: f.readline() or b"\r\n", b"\r\n"))
        s.sendall(b"HTTP/1.1 222 Echo\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(head), head))


def result(status, body):
    """Returns the status, and the lines that the server got in a form that ignores order and the case of names."""
    if int(status) != 222:
        return str(int(status)), None
    line, *lines = bytes(body).replace(b"a:80", b"a:443").splitlines()
    return P, [line, *sorted(name.lower() + b":" + value for name, _, value in (x.partition(b":") for x in lines))]


def connect(alpn, name=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([alpn])
    return context.wrap_socket(socket.create_connection((BALANCER, 8443), 20 * SLOW), server_hostname=name)


class Http2(frames.Client):
    def __init__(self, name):
        self.s = connect("h2", name)
        self.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frames.frame(frames.SETTINGS, 0, 0))


def over_http1(text):
    with connect("http/1.1") as s, s.makefile("rb") as f:
        s.sendall(text)
        head = b"".join(iter(lambda: f.readline() or b"\r\n", b"\r\n"))
        return result(head.split()[1], f.read(int(re.search(rb"Content-Length: (\d+)", head)[1])))


def over_http2(request, name=None):
    parts = [(frames.HEADERS, frames.END_HEADERS, frames.block(*request.fields))]
    parts += [(frames.DATA, 0, request.body)] * bool(request.body)
    parts += [(frames.HEADERS, frames.END_HEADERS, frames.block(*request.trailers))] * bool(request.trailers)
    with Http2(name) as client:
        client.send(b"".join(
            frames.frame(kind, flags | (i == len(parts)) * frames.END_STREAM, 1, payload)
            for i, (kind, flags, payload) in enumerate(parts, 1)))
        status, body = None, b""
        for kind, flags, stream, payload in client.frames():
            if kind in (frames.RST_STREAM, frames.GOAWAY):
                code = int.from_bytes(payload[4:8] if kind == frames.GOAWAY else payload, "big")
                return MALFORMED if code == PROTOCOL_ERROR else f"error {code}", None
            if kind == frames.HEADERS:
                status = frames.status(payload)
            elif kind == frames.DATA:
                body += payload
            if kind in (frames.HEADERS, frames.DATA) and flags & frames.END_STREAM:
                return result(status, body)


class Http3:
    """Keeps its connection for as long as the server does, so that requests use QPACK's dynamic table."""

    def __init__(self, program, name):
        self.program, self.name, self.client = program, name, None

    def until(self, condition):
        wait_until(lambda: self.client.poll() or condition() or self.client.eof, 20, "the HTTP/3 client")

    def __call__(self, request):
        if not self.client or self.client.eof:
            self.close()
            self.client = h3_lab.Http3(self.program, BALANCER, 8443, self.name)
            self.until(lambda: self.client.ready)
        client = self.client
        client.stream += 4
        client.command("hex-request", int(not request.body), *(x.hex() for field in request.fields for x in field))
        if request.body:
            client.upload(len(request.body), last=not request.trailers)
        if request.trailers:
            client.command("hex-trailers", client.stream, *(x.hex() for field in request.trailers for x in field))
        self.until(lambda: client.stream_ended or client.stream_reset)
        if client.stream_ended:
            return result(client.status, client.body)
        code = client.responses[client.stream].reset or client.close_code
        return MALFORMED if code == H3_MESSAGE_ERROR else f"error {code}", None

    def close(self):
        if self.client:
            self.client.vanish()


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return h3_lab.compile_client(tmp_path_factory.mktemp("h3client")) if h3_lab.is_built_in() else None


@pytest.fixture(params=["HTTP/2", "HTTP/3"])
def send(request, site, program):
    """Starts the daemon, and returns a function that sends a Request. Without a name, any Host is served."""
    if request.param == "HTTP/3" and not program:
        pytest.skip("built without HTTP/3")
    pem = site.folder / "site.pem"
    pem.write_text("".join((site.authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    site.start_recorder("balancer", port=9000, serve=echo)
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "web"; mode = "http"; bind = ["*:8443"]; quic = {str(bool(program)).lower()};
            tls = {{ certificates = ["{pem}"]; }}; max_head = "8k";
            forwarded_headers = ["X-Forwarded-For", "X-Real-IP"];
            routes = ( {{ backend = "app"; }}, {{ path = "/admin"; deny = ["10.0.0.0/8"]; backend = "app"; }} ); }} );
        backends = ( {{ name = "app"; health = {{ type = "none"; }};
                        servers = ( {{ name = "s"; address = "127.0.0.1:9000"; }} ); }} );""")
    clients = {}

    def over_http3(message, name=BALANCER):
        return clients.setdefault(name, Http3(program, name))(message)

    yield over_http3 if request.param == "HTTP/3" else over_http2
    for client in clients.values():
        client.close()


def test_each_row_has_the_result_of_http1(send):
    wrong = {}
    for title, text, verdict in ROWS:
        expected = over_http1(text)
        assert expected[0] == verdict, title
        accepted = [expected]
        if title in MALFORMED_TITLES or b"Transfer-Encoding" in text:
            accepted = [(MALFORMED, None), ("400", None)]
        if (found := send(translate(text))) not in accepted:
            wrong[title] = found, expected
    assert wrong == {}


def test_trailer_with_whitespace_around_it_is_forwarded(send):
    expected = over_http1(post(CHUNKED, body=b"2\r\nab\r\n0\r\nx-sum:  1 \r\n\r\n"))
    assert [b"x-sum:", b"1"] in [line.split() for line in expected[1]]
    assert send(translate(post(body=b"ab"))._replace(trailers=[(b"x-sum", b" 1 ")])) == expected


def test_generated_values_have_the_result_of_http1(send):
    """Values repeat, so that they come from the compression tables too, and some heads span several packets."""
    rng = random.Random(1)
    values = [bytes(rng.choices(b"ab \t\xfc\x7f", [40, 40, 20, 5, 5, 0.02], k=rng.choice([0, 1, 2, 9, 1500])))
              for _ in range(12)]
    for _ in range(40):
        text = get(*(name + b": " + rng.choice(values) for name in (b"User-Agent", b"Accept", b"Referer", b"X")))
        assert send(translate(text)) == over_http1(text)


def test_wildcard_certificate_covers_a_label_with_an_underscore(send):
    for host, verdict in (b"my_app.aegisagent.ai", P), (b"_a.rbnk.uk", P), (b"a.my_app.aegisagent.ai", "421"):
        assert send(translate(get(host=b"Host: " + host)), "code.aegisagent.ai")[0] == verdict, host
