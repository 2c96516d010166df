"""Non-blocking clients and servers around one daemon. A test drives both ends from one thread, step by step."""

import base64
import contextlib
import hashlib
import re
import select
import socket
import ssl
import struct
import time

import h2.config
import h2.connection
import h2.events
import h2.exceptions
import h2.settings

from harness import actors, lab

HOST = "aegisagent.ai"
WINDOW = 32 << 20


class Endpoint:
    """One end of a TCP connection, with optional TLS."""

    def __init__(self, sock, context=None, server_side=False):
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock, self.server_side = sock, server_side
        self.unsent = b""
        self.reading = self.writing = True
        self.eof = False
        self.ready = context is None
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context and context.wrap_bio(self.incoming, self.outgoing, server_side,
                                                None if server_side else HOST)
        self.next_message()

    def next_message(self):
        self.headers, self.body = {}, b""
        self.stream_ended = self.stream_reset = False

    @property
    def status(self):
        return int(self.headers.get(":status", 0))

    @property
    def is_open(self):
        return self.sock.fileno() >= 0

    def write(self, data):
        if self.writing and self.tls and data:
            self.tls.write(data)
        elif self.writing:
            self.unsent += data
        self.flush()

    def flush(self):
        self.unsent += self.outgoing.read()
        if self.unsent:
            with contextlib.suppress(BlockingIOError, ConnectionError):
                self.unsent = self.unsent[self.sock.send(self.unsent):]

    def decrypt(self, data):
        self.incoming.write(data)
        plain = b""
        try:
            if not self.ready:
                self.tls.do_handshake()
                self.ready = True
            while part := self.tls.read(65536):
                plain += part
        except ssl.SSLWantReadError:
            return plain
        except ssl.SSLError:  # an alert
            self.writing = False
        self.eof = True
        return plain

    def poll(self):
        if self.reading and not self.eof:
            data = b""
            with contextlib.suppress(BlockingIOError):
                with contextlib.suppress(ConnectionError):
                    data = self.sock.recv(1 << 20)
                self.eof = not data
            if data := self.decrypt(data) if self.tls else data:
                self.receive(data)
        self.flush()

    def stall(self):
        self.writing, self.unsent = False, b""

    def half_close(self):
        self.stall()
        self.sock.shutdown(socket.SHUT_WR)

    def close(self):
        self.sock.close()

    def reset(self):
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    def close_notify(self):
        self.writing = False
        with contextlib.suppress(ssl.SSLError):
            self.tls.unwrap()
        self.flush()

    def close_notify_and_close(self):
        self.close_notify()
        self.close()


class Http1(Endpoint):
    """Parses one head; `body` is every byte after it."""

    def receive(self, data):
        self.body += data
        if not self.headers and b"\r\n\r\n" in self.body:
            head, self.body = self.body.split(b"\r\n\r\n", 1)
            self.headers = {name.lower(): value for name, value in re.findall(r"\n(.+?): ([^\r]*)", head.decode())}
            self.headers[":path" if self.server_side else ":status"] = head.decode().split()[1]

    def send_head(self, line, headers, fraction=1):
        head = "".join([f"{line}\r\n", *(f"{name}: {value}\r\n" for name, value in headers), "\r\n"]).encode()
        self.write(head[:int(len(head) * fraction)])

    def request(self, path, length=0, headers=(), fraction=1):
        self.next_message()
        self.send_head(f"{'POST' if length else 'GET'} {path} HTTP/1.1",
                       [("host", HOST), ("content-length", length), *headers], fraction)

    def respond(self, status=200, length=0, headers=(), fraction=1):
        self.send_head(f"HTTP/1.1 {status} Status", [("content-length", length), *headers], fraction)

    def request_websocket(self, path):
        self.send_head(f"GET {path} HTTP/1.1", [
            ("host", HOST), ("connection", "upgrade"), ("upgrade", "websocket"),
            ("sec-websocket-version", "13"), ("sec-websocket-key", "A" * 22 + "==")])

    def accept_websocket(self):
        digest = hashlib.sha1(f"{self.headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode())
        self.send_head("HTTP/1.1 101 Switching Protocols", [
            ("connection", "upgrade"), ("upgrade", "websocket"),
            ("sec-websocket-accept", base64.b64encode(digest.digest()).decode())])

    def room(self):
        return 0 if self.unsent else 16384

    def send_body(self, data, last=False):
        self.write(data)


class Http2(Endpoint):
    """Carries one stream at a time, with windows so large that only TCP slows the sender."""

    def __init__(self, sock, context=None, server_side=False):
        super().__init__(sock, context, server_side)
        self.stream, self.goaway = None, False
        self.h2 = h2.connection.H2Connection(h2.config.H2Configuration(not server_side, header_encoding="utf-8"))
        self.h2.initiate_connection()
        self.h2.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: WINDOW})
        self.h2.increment_flow_control_window(WINDOW)

    def receive(self, data):
        try:
            events = self.h2.receive_data(data)
        except h2.exceptions.ProtocolError as error:
            if "RECV_PING" not in str(error):  # python-h2 rejects the PING that follows a graceful GOAWAY
                raise
            events = [h2.events.ConnectionTerminated()]
        for event in events:
            if isinstance(event, (h2.events.RequestReceived, h2.events.ResponseReceived)):
                self.stream, self.headers = event.stream_id, dict(event.headers)
            elif isinstance(event, h2.events.DataReceived):
                self.body += event.data
            elif isinstance(event, h2.events.ConnectionTerminated):
                self.eof = self.goaway = True
            self.stream_ended |= isinstance(event, h2.events.StreamEnded)
            self.stream_reset |= isinstance(event, h2.events.StreamReset)
        self.write(self.h2.data_to_send())

    def send_head(self, headers, last, fraction=1):
        self.write(self.h2.data_to_send())
        self.h2.send_headers(self.stream, headers, end_stream=last)
        frame = self.h2.data_to_send()
        self.write(frame[:int(len(frame) * fraction)])
        self.writing &= fraction == 1

    def open_stream(self, method, path):
        self.next_message()
        self.stream = self.h2.get_next_available_stream_id()
        return [(":method", method), (":scheme", "https"), (":authority", HOST), (":path", path)]

    def request(self, path, length=0, headers=(), fraction=1):
        start = self.open_stream("POST" if length else "GET", path)
        self.send_head([*start, ("content-length", str(length)), *headers], not length, fraction)

    def respond(self, status=200, length=0, headers=(), fraction=1):
        self.send_head([(":status", str(status)), ("content-length", str(length)), *headers], not length, fraction)

    def request_websocket(self, path):
        start = self.open_stream("CONNECT", path)
        self.send_head([*start, (":protocol", "websocket"), ("sec-websocket-version", "13")], False)

    def room(self):
        return 0 if self.unsent or self.stream_reset else min(16384, self.h2.local_flow_control_window(self.stream))

    def send_body(self, data, last=False):
        self.h2.send_data(self.stream, data, end_stream=last)
        self.write(self.h2.data_to_send())


@contextlib.contextmanager
def loopback_namespace():
    """Enters a new network namespace whose socket buffers are small, so that a download blocks quickly."""
    machine = lab.Machine()
    try:
        with lab.inside(machine):
            lab.ip("link set lo up")
            lab.pace_by_acknowledgements()
            for name in ("tcp_rmem", "tcp_wmem"):
                with open(f"/proc/sys/net/ipv4/{name}", "w") as setting:
                    setting.write("4096 131072 131072")
            yield machine
    finally:
        machine.end()


class Daemon(actors.Balancer):
    def write_conf(self, folder, text):
        self.conf.write_text(f"""node = "lb"; workers = {lab.workers(1)}; state_dir = "{folder}/state";
            log = {{ target = "stderr"; access = "{folder}/access.log"; }}; limits = {{ graceful_stop = "1s"; }};
            status = {{ socket = "{self.socket}"; }}; {text}""")


class Testbed(actors.Site):
    """A daemon with one worker, and its peers. In `config`, ADDRESS and CERTIFICATE are placeholders."""

    __test__ = False
    SERVER_PORTS = {"http": 9001, "h2c": 9002, "https": 9003}

    def __init__(self, namespace, authority, folder, config, address="127.0.0.1", prefix=()):
        super().__init__(None, authority, folder)
        self.namespace, self.address = namespace, address
        self.clients, self.servers, self.servers_read = [], [], True
        folder.mkdir(exist_ok=True)
        pem = folder / "site.pem"
        pem.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
        self.server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server_context.load_cert_chain(pem)
        self.listeners = {socket.create_server((address, port)): kind for kind, port in self.SERVER_PORTS.items()}
        self.balancer = Daemon(self, prefix=prefix,
                               text=config.replace("ADDRESS", address).replace("CERTIFICATE", str(pem)))

    def machine(self, name):
        return self.namespace

    def __exit__(self, *_):
        self.close_all()
        for listener in self.listeners:
            listener.close()
        super().__exit__()

    def connect(self, kind, port, version=ssl.TLSVersion.TLSv1_3):
        """Opens an "http", "https" or "h2" client. The TLS handshake runs in later polls."""
        context = None
        if kind != "http":
            context = ssl.create_default_context(cafile=self.authority.pem)
            context.maximum_version = version
            context.set_alpn_protocols(["h2" if kind == "h2" else "http/1.1"])
        sock = socket.create_connection((self.address, port), 10 * lab.SLOW)
        self.clients.append((Http2 if kind == "h2" else Http1)(sock, context))
        return self.clients[-1]

    def accept(self, listener):
        kind = self.listeners[listener]
        context = self.server_context if kind == "https" else None
        self.servers.append((Http2 if kind == "h2c" else Http1)(listener.accept()[0], context, server_side=True))
        self.servers[-1].reading = self.servers_read

    def poll(self, seconds=0.02):
        peers = [peer for peer in self.clients + self.servers if peer.is_open]
        sockets = [peer.sock for peer in peers if peer.reading and not peer.eof]
        for sock in select.select([*self.listeners, *sockets], [], [], seconds)[0]:
            if sock in self.listeners:
                self.accept(sock)
        for peer in peers:
            peer.poll()
            if peer in self.servers and peer.headers and peer.headers.get("user-agent") == "aegislb-readiness":
                peer.respond(404)
                peer.flush()
                peer.close()
                self.servers.remove(peer)

    def until(self, condition, what):
        """Polls all peers until condition() is true, and returns its value."""
        deadline = time.monotonic() + 10 * lab.SLOW
        self.poll(0)
        while not (value := condition()):
            assert time.monotonic() < deadline, f"timed out waiting for {what}"
            self.poll()
        return value

    def run_for(self, seconds):
        end = time.monotonic() + seconds
        self.until(lambda: time.monotonic() >= end, "a pause")

    def server_with_request(self):
        return self.until(lambda: next((s for s in self.servers if s.is_open and s.headers), None), "the request")

    def complete(self, client, server, headers=()):
        """Sends a small response and waits until the client has it."""
        server.respond(200, 2, headers)
        server.send_body(b"ok", last=True)
        server.next_message()
        self.until(lambda: client.status == 200 and client.body == b"ok", "the response")

    def close_all(self):
        for peer in self.clients + self.servers:
            peer.close()
        self.clients, self.servers, self.servers_read = [], [], True
