"""Stands in for the platform's own two services: the dashboard, and the notebook API. Usage: dashboard.py PORT"""

import http.server
import itertools
import json
import socket
import sys
import time
from pathlib import Path

PAGE = """<!doctype html><meta charset=utf-8><title>Dashboard</title><h1>Dashboard</h1>
<p>Event <b id=tick>0</b> from <b id=node></b>. Streams opened: <b id=opens>0</b>.
<script>
const counters = {tick: 0, opens: 0};
const count = name => document.getElementById(name).textContent = ++counters[name];
const source = new EventSource('/events');
source.onopen = () => count('opens');
source.onmessage = event => { count('tick'); document.getElementById('node').textContent = event.data; };
</script>"""


class Handler(http.server.BaseHTTPRequestHandler):
    def start(self, content_type):
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()

    def stream(self, name):
        """Sends an event every 100 ms, and records in /run/streams/NAME when that failed."""
        self.start("text/event-stream")
        try:
            for _ in itertools.count():
                self.wfile.write(f"retry: 200\ndata: {socket.gethostname()}\n\n".encode())
                time.sleep(0.1)
        except OSError:
            Path("/run/streams").mkdir(exist_ok=True)
            Path("/run/streams", name or "browser").write_text(f"{time.time()}\n")

    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path == "/events":
            self.stream(query)
        elif path == "/":
            self.start("text/html")
            self.wfile.write(PAGE.encode())
        else:
            time.sleep(float(query or 0))
            self.start("application/json")
            self.wfile.write(json.dumps({"node": socket.gethostname(), "headers": dict(self.headers)}).encode())

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
