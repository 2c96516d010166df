"""Crowds of clients that make a node hold memory, and the stuck application behind it.

A swarm's add(count) starts that many clients, which then fall silent, and returns how many of them the node answered.
"""

import contextlib
import select
import socket
import ssl
import struct
import subprocess
import threading

from harness import lab

HOST = "stuck.aegisagent.ai"
HEADER = b"x" * 3000
ENDLESS = 1 << 30


class Sockets:
    """Keeps sockets open, unread, until the peer ends them."""

    def __init__(self):
        self.poller, self.all = select.epoll(), {}

    def keep(self, sock):
        self.all[sock.fileno()] = sock
        self.poller.register(sock, select.EPOLLRDHUP)

    def sweep(self):
        for fd, _ in self.poller.poll(0, 100_000):
            self.all.pop(fd).close()

    def close(self):
        for sock in self.all.values():
            sock.close()
        self.poller.close()


class StuckApplication:
    """Reads nothing. If it `responds`, each connection gets the first 48 KiB of an endless response."""

    def __init__(self, port, responds):
        self.listener = socket.create_server(("127.0.0.1", port), backlog=65535)
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 << 10)
        self.listener.settimeout(0.05)
        head = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % ENDLESS
        self.response = head + bytes(48 << 10) if responds else b""
        self.sockets, self.running = Sockets(), True
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        while self.running:
            with contextlib.suppress(TimeoutError, socket.timeout, ConnectionError):
                sock = self.listener.accept()[0]
                self.sockets.keep(sock)
                sock.send(self.response, socket.MSG_DONTWAIT)
            self.sockets.sweep()

    def end(self):
        self.running = False
        self.thread.join()
        self.listener.close()
        self.sockets.close()


def integer(value, bits, flags=0):
    """Encodes a prefixed integer of HPACK and QPACK (RFC 7541 5.1)."""
    full = (1 << bits) - 1
    if value < full:
        return bytes([flags | value])
    value, encoded = value - full, [flags | full]
    while value >= 128:
        value, encoded = value >> 7, [*encoded, value & 127 | 128]
    return bytes([*encoded, value])


def string(text, bits=7, flags=0):
    return integer(len(text), bits, flags) + text


def request_fields(case):
    method, length = (b"POST", [(b"content-length", b"%d" % ENDLESS)]) if case == "uploads" else (b"GET", [])
    return [(b":method", method), (b":scheme", b"https"), (b":authority", HOST.encode()), (b":path", b"/"), *length]


def http1_bytes(case):
    start = b" / HTTP/1.1\r\nHost: %s\r\n" % HOST.encode()
    return {"heads": b"GET" + start + b"x-large: %s\r\n" % HEADER * 20,
            "responses": b"GET" + start + b"\r\n",
            "uploads": b"POST" + start + b"Content-Length: %d\r\n\r\n" % ENDLESS + bytes(96 << 10),
            "handshakes": b""}[case]


def http2_frame(kind, flags, stream, payload):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def http2_bytes(case):
    """A large head has nine copies of one header, and all but the first cost the client one byte."""
    data, headers, settings, end_stream, end_headers = 0, 1, 4, 1, 4
    initial_window = struct.pack(">HI", 4, 0)
    sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2_frame(settings, 0, 0, initial_window)
    block = b"".join(b"\0" + string(name) + string(value) for name, value in request_fields(case))
    for i in range({"heads": 100, "responses": 100, "uploads": 15, "handshakes": 0}[case]):
        copy = integer(62, 7, 0x80)
        large = (copy if i else b"\x40" + string(b"x-large") + string(HEADER)) + copy * 8 if case == "heads" else b""
        sent += http2_frame(headers, end_headers | (case != "uploads") * end_stream, 2 * i + 1, block + large)
        sent += http2_frame(data, 0, 2 * i + 1, bytes(16384)) * 2 * (case == "uploads")
    return sent


class TcpSwarm:
    """Clients of `protocol`: "http/1.1", "h2", or "tcp" for a passthrough listener.

    All finish their handshakes first, and then send at once. In the case "handshakes", every other one only sends its
    ClientHello. Where it takes tens of thousands of connections, they resume a TLS 1.2 session, which is much faster.
    """

    def __init__(self, port, protocol, case):
        self.port, self.protocol, self.case = port, protocol, case
        self.sockets = Sockets()
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        self.context.set_alpn_protocols([protocol])
        self.payload = http2_bytes(case) if protocol == "h2" else http1_bytes(case)
        self.session, self.resumes = None, protocol == "http/1.1" or case == "handshakes"
        self.hello = self.start_tls()[2].read()
        if self.resumes:
            self.context.maximum_version = ssl.TLSVersion.TLSv1_2

    def start_tls(self):
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = self.context.wrap_bio(incoming, outgoing, server_hostname=HOST, session=self.session)
        with contextlib.suppress(ssl.SSLWantReadError):
            tls.do_handshake()
        return tls, incoming, outgoing

    def connect(self, number):
        sock = socket.socket()
        self.sockets.keep(sock)
        sock.settimeout(60 * lab.SLOW)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 << 10)
        sock.connect(("127.0.0.1", self.port))
        only_hello = self.protocol == "tcp" or (self.case == "handshakes" and number % 2)
        tls = None if only_hello else self.start_tls()
        sock.sendall(tls[2].read() if tls else self.hello)
        return sock, tls

    def finish_handshake(self, sock, tls):
        """Returns the bytes that the client has yet to send."""
        if self.protocol == "tcp":
            return self.payload
        while True:
            received = sock.recv(65536)
            if not received:
                raise ConnectionResetError
            if not tls:
                return b""
            tls[1].write(received)
            with contextlib.suppress(ssl.SSLWantReadError):
                tls[0].do_handshake()
                sock.sendall(tls[2].read())
                if self.resumes and not self.session:
                    self.session = tls[0].session
                tls[0].write(self.payload)
                return tls[2].read()
            sock.sendall(tls[2].read())

    def add(self, count, while_sending=contextlib.nullcontext):
        connected, ready = [], []
        for number in range(count):
            with contextlib.suppress(ConnectionError):
                connected.append(self.connect(number))
        for sock, tls in connected:
            with contextlib.suppress(ConnectionError):
                ready.append((sock, self.finish_handshake(sock, tls)))
        with while_sending():
            for sock, data in ready:
                with contextlib.suppress(ConnectionError):
                    sock.sendall(data)
        self.sockets.sweep()
        return len(ready)

    def end(self):
        self.sockets.close()


def http3_frame(kind, payload):
    return struct.pack(">BI", kind, 1 << 31 | len(payload)) + payload


class QuicSwarm:
    """HTTP/3 clients, which run in h3swarm.c."""

    def __init__(self, program, folder, port, case):
        encoder = b"\x02" + integer(4096, 5, 0x20)  # the stream's type, and the capacity of the dynamic table
        prefix, large = b"\0\0", b""
        if case == "heads":
            encoder += string(b"x-large", 5, 0x40) + string(HEADER)
            prefix, large = b"\x02\0", b"\x80" * 9
        block = b"".join(string(name, 3, 0x20) + string(value) for name, value in request_fields(case))
        body = http3_frame(0, bytes(60_000)) if case == "uploads" else b""
        (folder / "encoder").write_bytes(encoder)
        (folder / "request").write_bytes(http3_frame(1, prefix + block + large) + body)
        streams = {"heads": 100, "responses": 100, "uploads": 15, "handshakes": 0}[case]
        arguments = ["127.0.0.1", port, HOST, streams, int(not body), folder / "encoder", folder / "request"]
        self.process = subprocess.Popen([*lab.DIE_WITH_PARENT, program, *map(str, arguments)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def add(self, count):
        print(count, file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())

    def end(self):
        self.process.kill()
        self.process.communicate()
