"""An application that keeps its sessions in memory. It responds with its machine's name and the session's visits."""

import collections
import http.cookies
import http.server
import socket
import sys
import uuid

visits = collections.Counter()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        cookie = http.cookies.SimpleCookie(self.headers["Cookie"]).get("session")
        session = cookie.value if cookie else uuid.uuid4().hex
        visits[session] += self.path == "/"
        body = f"{socket.gethostname()} {visits[session]}".encode()
        self.send_response(200)
        for header in {"Content-Type": "text/plain", "Content-Length": len(body), "Cache-Control": "no-store",
                       "Set-Cookie": f"session={session}"}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
