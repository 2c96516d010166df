"""An HTTP/3 client for endpoints.Testbed. The protocol runs in h3client.c, which is compiled on first use."""

import collections
import contextlib
import functools
import pathlib
import socket
import subprocess

import pytest

from harness import actors, lab
from harness.compiler import compiled
from harness.labs.endpoints import HOST, Endpoint, Testbed

NO_ERROR, EXCESSIVE_LOAD, CONNECTION_REFUSED, TLS_ALERT = 0x100, 0x107, 0x2, 0x100


@functools.cache
def is_built_in():
    return b"HTTP/3 yes" in subprocess.check_output([actors.AEGISLB, "--version"])


def compile_client(folder, source=pathlib.Path(__file__).with_name("h3client.c")):
    if not is_built_in():
        pytest.skip("built without HTTP/3: sh contrib/packages http3")
    flags = subprocess.check_output(
        "pkg-config --cflags --libs libngtcp2_crypto_gnutls libngtcp2 libnghttp3 gnutls".split(), text=True)
    return compiled(folder / source.stem, "-DHAVE_HTTP3", source, *flags.split())


def pattern(length):
    """Returns the request body that the client sends."""
    return (bytes(range(251)) * (length // 251 + 1))[:length]


class Response:
    def __init__(self):
        self.headers, self.body, self.ended, self.reset = {}, bytearray(), False, None

    @property
    def status(self):
        return int(self.headers.get(":status", 0))


class Http3(Endpoint):
    """`headers`, `body` and the stream flags are those of the latest request; `responses` has all of them."""

    def __init__(self, program, address, port, name=HOST, certificate=None, source="0.0.0.0", window=256 << 10):
        self.sock, theirs = socket.socketpair()
        with theirs:
            self.process = subprocess.Popen([program, address, str(port), name, *filter(None, [certificate])],
                                            stdin=theirs, stdout=theirs,
                                            env={"H3CLIENT_SOURCE": source, "H3CLIENT_WINDOW": str(window)})
        self.sock.setblocking(False)
        self.name, self.text, self.stream = name, b"", -4
        self.responses = collections.defaultdict(Response)
        self.reading, self.eof, self.ready, self.retried, self.goaway = True, False, False, False, False
        self.subject = self.close_code = None

    headers = property(lambda self: self.responses[self.stream].headers)
    body = property(lambda self: self.responses[self.stream].body)
    stream_ended = property(lambda self: self.responses[self.stream].ended)
    stream_reset = property(lambda self: self.responses[self.stream].reset is not None)

    def command(self, *words):
        with contextlib.suppress(ConnectionError):
            self.sock.settimeout(10 * lab.SLOW)
            self.sock.sendall("\t".join(map(str, words)).encode() + b"\n")
        self.sock.setblocking(False)

    def poll(self):
        if self.eof:
            return
        with contextlib.suppress(BlockingIOError):
            data = b""
            with contextlib.suppress(ConnectionError):
                data = self.sock.recv(1 << 20)
            self.eof = not data
            *lines, self.text = (self.text + data).split(b"\n")
            for line in lines:
                self.handle(*line.decode().split("\t"))

    def handle(self, event, *words):
        if event == "ready":
            self.ready, self.subject = True, words[0]
        elif event == "closed":
            self.close_code = int(words[0])
        elif event == "header":
            self.responses[int(words[0])].headers[words[1]] = words[2]
        elif event == "data":
            self.responses[int(words[0])].body += bytes.fromhex(words[1])
        elif event == "end":
            self.responses[int(words[0])].ended = True
        elif event == "reset":
            self.responses[int(words[0])].reset = int(words[1])
        self.retried |= event == "retry"
        self.goaway |= event == "goaway"

    def open_stream(self, method, path, headers, last, host=None):
        fields = [(":method", method), (":scheme", "https"), (":authority", host or self.name), (":path", path)]
        self.stream += 4
        self.command("request", int(last), *(part for field in [*fields, *headers] for part in field))
        return self.responses[self.stream]

    def request(self, path, length=0, headers=(), host=None):
        sized = [("content-length", length)] if length else []
        return self.open_stream("POST" if length else "GET", path, [*sized, *headers], not length, host)

    def request_websocket(self, path):
        return self.open_stream("CONNECT", path, [(":protocol", "websocket"), ("sec-websocket-version", "13")], False)

    def upload(self, length, last=False):
        self.command("body", self.stream, length, int(last))

    def vanish(self):
        self.process.kill()
        self.process.wait()
        self.sock.close()

    def close(self):
        """Sends CONNECTION_CLOSE."""
        if not self.is_open:
            return
        self.command("close")
        self.sock.settimeout(10 * lab.SLOW)
        with contextlib.suppress(ConnectionError):
            while self.sock.recv(1 << 20):
                pass
        self.vanish()


class Http3Testbed(Testbed):
    def __init__(self, program, *arguments):
        super().__init__(*arguments)
        self.program = program

    def dial(self, port=8443, **options):
        self.clients.append(Http3(self.program, self.address, port, **options))
        return self.clients[-1]

    def connect_http3(self, port=8443, **options):
        client = self.dial(port, **options)
        self.until(lambda: client.ready, "the QUIC handshake")
        return client

    def fetch(self, client, path="/", **options):
        response = client.request(path, **options)
        self.until(lambda: response.ended, "the response")
        return response

    def send_all(self, server, data):
        """Sends a response body as fast as the daemon takes it."""
        for at in range(0, len(data), 16384):
            self.until(server.room, "room for the response")
            server.send_body(data[at:at + 16384])
