"""Requests that proxies judge differently, and why we judge them as we do. doc/http-strictness.md has the same as a table.

A verdict is `passes`, or the status that the client gets. The others are those of Debian 12: nginx 1.22 and HAProxy 2.6."""

from typing import NamedTuple

P = "passes"


class Case(NamedTuple):
    title: str
    request: bytes
    ours: str
    nginx: str
    haproxy: str
    why: str


def get(*fields, line=b"GET / HTTP/1.1", host=b"Host: a"):
    return b"\r\n".join([line, *([host] if host else []), *fields, b"", b""])


def post(*fields, body=b"", **more):
    return get(*fields, **{"line": b"POST / HTTP/1.1", **more}) + body


CHUNKED = b"Transfer-Encoding: chunked"

CASES = [
    # --- lines ---
    Case("lines that end with LF alone", b"GET / HTTP/1.1\nHost: a\n\n", "400", P, P, "LINE"),
    Case("one header that ends with LF alone", b"GET / HTTP/1.1\r\nHost: a\nX: y\r\n\r\n", "400", P, P, "LINE"),
    Case("a folded header", get(b"X: y\r\n z"), "400", "400", P, "LINE"),
    Case("an empty line before the request", b"\r\n" + get(), P, P, P, "ROBUST"),
    Case("two spaces in the request line", get(line=b"GET  / HTTP/1.1"), "400", P, P, "REQUEST"),
    Case("a tab in the request line", get(line=b"GET /\tHTTP/1.1"), "400", "400", P, "REQUEST"),
    Case("HTTP in lower case", get(line=b"GET / http/1.1"), "400", "400", "400", "REQUEST"),
    Case("HTTP/0.9", b"GET /\r\n\r\n", "400", P, "400", "REQUEST"),
    Case("HTTP/1.2", get(line=b"GET / HTTP/1.2"), "505", P, P, "REQUEST"),
    Case("HTTP/2.0 in a request line", get(line=b"GET / HTTP/2.0"), "505", "505", P, "REQUEST"),
    # --- methods and targets ---
    Case("an unknown method", get(line=b"FROB / HTTP/1.1"), P, P, P, "METHOD"),
    Case("a method in lower case", get(line=b"get / HTTP/1.1"), P, "400", P, "METHOD"),
    Case("TRACE", get(line=b"TRACE / HTTP/1.1"), "405", "405", P, "METHOD"),
    Case("CONNECT", get(line=b"CONNECT a:80 HTTP/1.1", host=b"Host: a:80"), "501", "400", P, "METHOD"),
    Case("* with a method other than OPTIONS", get(line=b"GET * HTTP/1.1"), "400", "400", P, "TARGET"),
    Case("an absolute URL as the target", get(line=b"GET http://a/ HTTP/1.1"), P, P, P, "TARGET"),
    Case("a default port in the URL but not in Host", get(line=b"GET http://a:80/ HTTP/1.1"), P, P, P, "HOST"),
    Case("an absolute URL that differs from Host", get(line=b"GET http://b/ HTTP/1.1"), "400", P, "400", "HOST"),
    Case("a fragment in the target", get(line=b"GET /a#b HTTP/1.1"), "400", P, "400", "TARGET"),
    Case("UTF-8 in the target", get(line="GET /ü HTTP/1.1".encode()), P, P, "400", "TARGET"),
    Case("invalid UTF-8 in the path", get(line=b"GET /\xc0\xaf HTTP/1.1"), "400", P, "400", "TARGET"),
    Case("a quote in the target", get(line=b"GET /\"a\" HTTP/1.1"), P, P, P, "TARGET"),
    Case("a target that climbs above the root", get(line=b"GET /../x HTTP/1.1"), "400", "400", P, "TARGET"),
    Case("an encoded slash in the target", get(line=b"GET /a%2Fb HTTP/1.1"), P, P, P, "TARGET"),
    Case("a backslash in the target", get(line=b"GET /a\\b HTTP/1.1"), P, P, P, "TARGET"),
    Case("a target that climbs over an empty segment", get(line=b"GET /a//../b HTTP/1.1"), P, P, P, "TARGET"),
    Case("a target that climbs by an encoded slash", get(line=b"GET /a/..%2Fb HTTP/1.1"), P, P, P, "TARGET"),
    Case("a target that climbs with a parameter", get(line=b"GET /a/..;/b HTTP/1.1"), P, P, P, "TARGET"),
    # --- Host ---
    Case("no Host", get(host=None), "400", "400", P, "HOST"),
    Case("two different Host headers", get(b"Host: b"), "400", "400", "400", "HOST"),
    Case("the same Host twice", get(b"Host: a"), "400", "400", P, "HOST"),
    Case("a Host with a user", get(host=b"Host: u@a"), "400", P, P, "HOST"),
    Case("a Host with a slash", get(host=b"Host: a/b"), "400", "400", P, "HOST"),
    # --- fields ---
    Case("a space before the colon", get(b"X : y"), "400", "400", "400", "FIELD"),
    Case("an invalid byte in a header name", get(b"X@: y"), "400", P, "400", "FIELD"),
    Case("an underscore in a header name", get(b"X_y: z"), P, P, P, "FIELD"),
    Case("a form feed in a value", get(b"X: a\x0cb"), "400", P, P, "FIELD"),
    Case("a NUL in a value", get(b"X: a\x00b"), "400", "400", P, "FIELD"),
    Case("whitespace around a value", get(b"Authorization: \tBearer abc "), P, P, P, "FIELD"),
    Case("UTF-8 in a value", get("X: ü".encode()), P, P, P, "FIELD"),
    Case("257 headers", get(*(b"X%d: y" % i for i in range(256))), "431", P, "400", "SIZE"),
    Case("an unknown Expect value", get(b"Expect: x"), "417", P, P, "FIELD"),
    # --- where a body ends ---
    Case("Content-Length with chunked", post(b"Content-Length: 5", CHUNKED, body=b"0\r\n\r\n"), "400", "400", P, "FRAMING"),
    Case("Content-Length twice", post(b"Content-Length: 2", b"Content-Length: 2", body=b"ab"), "400", "400", P, "FRAMING"),
    Case("a list of lengths", post(b"Content-Length: 2, 2", body=b"ab"), "400", "400", P, "FRAMING"),
    Case("Content-Length with a sign", post(b"Content-Length: +2", body=b"ab"), "400", "400", "400", "FRAMING"),
    Case("chunked in HTTP/1.0", post(CHUNKED, body=b"0\r\n\r\n", line=b"POST / HTTP/1.0"), "400", "400", P, "FRAMING"),
    Case("chunked twice", post(CHUNKED, CHUNKED, body=b"0\r\n\r\n"), "400", "400", "400", "FRAMING"),
    Case("another coding before chunked", post(b"Transfer-Encoding: gzip, chunked", body=b"0\r\n\r\n"), "501", "501", "422", "FRAMING"),
    Case("an unknown transfer coding", post(b"Transfer-Encoding: x", body=b""), "501", "501", "400", "FRAMING"),
    Case("Chunked in another case", post(b"Transfer-Encoding: Chunked", body=b"0\r\n\r\n"), P, P, P, "FRAMING"),
    Case("a GET with a body", get(b"Content-Length: 2") + b"ab", P, P, P, "FRAMING"),
    # --- chunks ---
    Case("a chunk size that ends with LF alone", post(CHUNKED, body=b"1\na\r\n0\r\n\r\n"), "400", P, P, "CHUNK"),
    Case("a chunk that ends with LF alone", post(CHUNKED, body=b"1\r\na\n0\r\n\r\n"), "400", P, P, "CHUNK"),
    Case("a space after a chunk size", post(CHUNKED, body=b"1 \r\na\r\n0\r\n\r\n"), "400", P, P, "CHUNK"),
    Case("a 22-digit chunk size", post(CHUNKED, body=b"0000000000000000000001\r\na\r\n0\r\n\r\n"), "400", P, P, "CHUNK"),
    Case("a chunk extension", post(CHUNKED, body=b"1;x=y\r\na\r\n0\r\n\r\n"), P, P, P, "CHUNK"),
    Case("a control character in an extension", post(CHUNKED, body=b"1;\x7f\r\na\r\n0\r\n\r\n"), "400", P, P, "CHUNK"),
]
