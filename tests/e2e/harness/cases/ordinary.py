"""Odd but harmless HTTP exchanges generated from a seed, and the server that takes part in them."""

import http.client
import random
from dataclasses import dataclass, field

LENGTH = b"Content-Length: 5\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n"
CHUNKS = b"\r\n5\r\nhello\r\n0\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\n" + LENGTH + b"\r\nhello"

# Each list starts with its ordinary form.
PARTS = {
    "method": [b"GET", b"POST", b"PUT", b"DELETE", b"PATCH", b"OPTIONS", b"PROPFIND", b"M-SEARCH", b"QUERY", b"get"],
    "path": [
        b"", b"/", b"//x", "/café/日本".encode(), b"/caf%E9", b"/login;next=%2Fhome", b"/;jsessionid=1/b", b"/a%2Fb",
        b"/a%5Cb", b"/a\\b", b"/./x", b"/../x", b"//../x", b"/..%2Fx", b"/..;/x", b"/.;a/x", b"/...", b"/.hidden",
        b"/100%", b"/%25", b"/%20%0A", b"/[a]|{b}^`\"<>", b"/http://example.org//x", b"/@me:*,=+", b"/" + b"p" * 9000,
    ],
    "query": [
        b"", b"?", "?q=café".encode(), b"?q=caf\xe9", b"?a[]=1&a[]=2", b'?j={"a":1}', b"?p=100%", b"?a=%00", b"??;",
        b"?next=../../..\\x", b"?q=" + b"q" * 9000,
    ],
    "host": [b"one.example", b"ONE.Example", b"one.example.", b"one.example:80", b"one.example:", b"a_b.one.example",
             b"192.0.2.1", b"[2001:db8::1]:8080"],
    "headers": [
        [], [(b"X-Empty", b"")], [(b"X-Name", "Zoë".encode())], [(b"X-Name", b"Zo\xeb")], [(b"X-Tab", b"a\tb  c")],
        [(b"x_under.dot", b"1")], [(b"X-Twice", b"1"), (b"X-Twice", b"2")], [(b"Cookie", b"a=" + b"c" * 12000)],
        [(b"Authorization", b"Bearer " + b"t" * 7000)], [(b"X-%d" % i, b"y") for i in range(200)],
        [(b"Max-Forwards", b"many")], [(b"Via", b"1.0 cache")], [(b"SOAPAction", b'""')],
        [(b"X-Big-%d" % i, b"y" * 7000) for i in range(4)],
    ],
    "upload": [
        b"\r\n", b"Content-Length: 0\r\n\r\n", LENGTH + b"\r\nhello", b"content-length:005 \r\n\r\nhello",
        CHUNKED + CHUNKS, CHUNKED + b"\r\n005;a=b\r\nhello\r\n0\r\nX-Sum: 1\r\n\r\n",
        b"Connection: Upgrade\r\nUpgrade: tcp\r\n" + LENGTH + b"\r\nhello", b"TE: gzip\r\nKeep-Alive: 300\r\n\r\n",
        b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n",
    ],
    "status": [
        b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1  200  OK\r\n", b"HTTP/1.1 200\r\n", b"HTTP/1.1 200 \r\n",
        b"HTTP/1.1\t200\tOK\r\n", b"HTTP/1.1 200 Tr\xe8s bien\r\n", b"HTTP/1.0 200 OK\n", b"HTTP/1.2 200 OK\r\n",
        b"HTTP/2.0 200 OK\r\n", b"HTTP/1.1 299 X\r\n", b"HTTP/1.1 999 Denied\r\n", b"\r\nHTTP/1.1 200 OK\r\n",
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n", b"HTTP/1.1 200OK\r\n", b"http/1.1 200 OK\r\n",
    ],
    "response_headers": [
        b"", b"X: a\r\n b\r\n", b"X:\r\n\tb\r\n", b"X : a\r\n", b"X:a\n", b"X: a\x01b\x7f\r\n", b"X: \xe9\r\n",
        b"X Y: a\r\n", b"X(y): a\r\n", b": a\r\n", b"no colon\r\n", b"Set-Cookie: a=b\r\n" * 200,
        b"X: " + b"y" * 40000 + b"\r\n", b"Upgrade: h2,h2c\r\nConnection: Upgrade\r\n", b"Date: never\r\n",
    ],
    "download": [
        LENGTH + b"\r\nhello", b"\r\nhello", CHUNKED + CHUNKS, LENGTH + CHUNKED + CHUNKS,
        CHUNKED + b"Content-Length: 99\r\n" + CHUNKS, CHUNKED * 2 + CHUNKS, LENGTH * 2 + b"\r\nhello",
        b"Content-Length: 5, 5\r\n\r\nhello", b"Content-Length:\r\n\r\nhello", b"Content-Length: +5\r\n\r\nhello",
        b"Content-Length: " + b"0" * 20 + b"5\r\n\r\nhello", CHUNKED + b"Content-Length: -1\r\n" + CHUNKS,
        b"Transfer-Encoding: identity\r\n" + LENGTH + b"\r\nhello", LENGTH + b"\r\nhello\r\n",
        CHUNKED + b"\n5\nhello\n0\n\n", CHUNKED + b"\r\n0000000000000005 \r\nhello\r\n0\r\n\r\n",
        CHUNKED + b"\r\n5;a=b\r\nhello\r\n0\r\nX-Sum: 1\r\n\r\n",
        CHUNKED + b"\r\n5\r\nhello\r\n0\r\nX-Sum : 1\r\n 2\r\n\r\n",
    ],
}


class Exchange:
    """A request and its response. `odd` holds the parts that differ from their ordinary form."""

    def __init__(self, odd):
        self.odd = odd
        self.parts = parts = {name: forms[0] for name, forms in PARTS.items()} | odd
        self.target = b"/app/v1" + parts["path"] + parts["query"]
        self.body = b"hello" if b"hello" in parts["upload"] else b""
        headers = [(b"Host", parts["host"]), (b"Connection", b"close"), *parts["headers"]]
        lines = b"".join(b"%s: %s\r\n" % header for header in headers)
        self.request = b"%s %s HTTP/1.1\r\n" % (parts["method"], self.target) + lines + parts["upload"]
        self.response = parts["status"] + b"Connection: close\r\n" + parts["response_headers"] + parts["download"]

    def __repr__(self):
        return ", ".join(f"{name}={form!r:.90}" for name, form in self.odd.items())


def exchanges(seed, combinations):
    """Yields every odd form alone, then random combinations of three."""
    for name, forms in PARTS.items():
        for form in forms[1:]:
            yield Exchange({name: form})
    rng = random.Random(seed)
    for _ in range(combinations):
        yield Exchange({name: rng.choice(PARTS[name][1:]) for name in rng.sample(list(PARTS), 3)})


@dataclass
class Request:
    method: bytes
    target: bytes
    connection: object
    headers: list = field(default_factory=list)
    body: bytes = b""

    def values(self, name):
        return [value for found, value in self.headers if found.lower() == name.lower()]


def read_headers(f):
    pairs = (line.partition(b":") for line in iter(lambda: f.readline().strip(), b""))
    return [(name, value.strip()) for name, _, value in pairs]


def read_body(f, request):
    if not request.values(b"Transfer-Encoding"):
        return f.read(int((request.values(b"Content-Length") or [0])[0]))
    body = b""
    while size := int(f.readline().partition(b";")[0] or b"0", 16):
        body += f.read(size + 2)[:-2]
    read_headers(f)
    return body


class RecordingServer:
    """Keeps the last request and sends `response`. A 101 goes out before the body is read; an echo follows it."""

    def __init__(self):
        self.last, self.response = None, OK

    def serve(self, s):
        with s, s.makefile("rb") as f:
            while line := f.readline():
                response = self.response
                self.last = request = Request(*line.split(b" ")[:2], s, read_headers(f))
                if response.startswith(b"HTTP/1.1 101"):
                    s.sendall(response)
                    request.body = read_body(f, request)
                    s.sendall(f.readline())
                    return
                request.body = read_body(f, request)
                s.sendall(response)
                if b"Connection: close" in response:
                    return


def send(s, request):
    """Returns the response as http.client reads it, with its content in `body`."""
    s.sendall(request)
    with http.client.HTTPResponse(s) as response:
        response.begin()
        response.body = response.read()
    return response
