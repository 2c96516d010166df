"""TCP and HTTP servers that run in threads of the test process."""

import contextlib
import http.server
import json
import select
import socket
import socketserver
import ssl
import sys
import threading

from harness.lab import inside


def tls_context(certificate, key):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context


class ThreadedServer(socketserver.ThreadingTCPServer):
    """Runs the socketserver `handler` for each connection, until end() or the end of a `with` block.

    It listens on `machine`, or else in the current network namespace. The handler finds `attributes` in `self.server`.
    """

    allow_reuse_address = daemon_threads = True
    request_queue_size = 128
    acceptor = None

    def __init__(self, address, handler, tls=None, machine=None, **attributes):
        with inside(machine) if machine else contextlib.nullcontext():
            super().__init__(address, handler)
        self.port = self.server_address[1]
        vars(self).update(attributes)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.stop_sender, stop_receiver = socket.socketpair()
        self.acceptor = threading.Thread(target=self.accept_until, args=(stop_receiver,), daemon=True)
        self.acceptor.start()

    def accept_until(self, stop_receiver):
        """Unlike serve_forever(), this does not wake up while it is idle, and it stops at once."""
        with stop_receiver:
            poller = select.poll()
            for sock in self.socket, stop_receiver:
                poller.register(sock, select.POLLIN)
            while stop_receiver.fileno() not in dict(poller.poll()):
                self._handle_request_noblock()

    def shutdown(self):
        if self.acceptor:
            with contextlib.suppress(OSError), self.stop_sender:  # it may have stopped already
                self.stop_sender.shutdown(socket.SHUT_WR)
            self.acceptor.join()

    def server_close(self):
        self.shutdown()
        super().server_close()

    def handle_error(self, *arguments):
        if not isinstance(sys.exc_info()[1], OSError):  # tests kill clients
            super().handle_error(*arguments)

    def end(self):
        self.server_close()

    def __exit__(self, *_):
        self.end()


class CallbackHandler(http.server.BaseHTTPRequestHandler):
    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers, content = self.server.response_to(self, body)
        content = content if isinstance(content, bytes) else json.dumps(content).encode()
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(content)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else content)

    do_GET = do_HEAD = do_POST = do_PATCH = do_DELETE = serve

    def log_message(self, *_):
        pass


class CallbackServer(ThreadedServer):
    """An HTTP server. respond(method, target, headers, body) returns the status, the headers, and bytes or JSON."""

    def __init__(self, machine, address, port, respond, tls=None):
        super().__init__((address, port), CallbackHandler, tls, machine, respond=respond)

    def response_to(self, handler, body):
        return self.respond(handler.command, handler.path, handler.headers, body)
