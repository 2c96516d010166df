#!/usr/bin/python3
"""The application behind the balancers in scenarios.py: scenarios_server.py PORT FOLDER

    GET /NAME                the file, with a Content-Length
    GET /chunks/SIZE/NAME    the file in chunks of SIZE bytes
    GET /slow/NAME           the file after 20 ms, so that a page's requests overlap
    GET /connections         the most connections that were open at once, besides this one
    POST /NAME               status 200 if the request's body equals the file, and otherwise 422
"""

import contextlib
import functools
import socket
import sys
import threading
import time
from pathlib import Path

SLOW_S = 0.02
SCRIPT = b'HTTP/1.1 200 OK\r\nContent-Type: text/javascript\r\nCache-Control: max-age=31536000\r\nETag: "5f3c9a1e"\r\n'


class Server:
    def __init__(self, folder: Path):
        self.file = functools.cache(lambda name: (folder / name).read_bytes())
        self.script = functools.cache(self.frame)
        self.open: set[socket.socket] = set()
        self.most_open = 0

    def frame(self, name: str, chunk_size: int) -> bytes:
        body = self.file(name)
        if not chunk_size:
            return SCRIPT + b"Content-Length: %d\r\n\r\n%b" % (len(body), body)
        chunks = [*(body[at:at + chunk_size] for at in range(0, len(body), chunk_size)), b""]
        return SCRIPT + b"Transfer-Encoding: chunked\r\n\r\n" + b"".join(b"%x\r\n%b\r\n" % (len(c), c) for c in chunks)

    def respond(self, method: str, path: str, body: bytes) -> bytes:
        *folders, name = path.split("/")[1:]
        if method == "POST":
            status = b"200 OK" if body == self.file(name) else b"422 Unprocessable Content"
            return b"HTTP/1.1 %b\r\nContent-Length: 0\r\n\r\n" % status
        if name == "connections":
            return b"HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n%8d" % self.most_open
        self.most_open = max(self.most_open, len(self.open))
        if folders == ["slow"]:
            time.sleep(SLOW_S)
        return self.script(name, int(folders[1]) if "chunks" in folders else 0)

    def serve(self, s: socket.socket) -> None:
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.open.add(s)
        with s, s.makefile("rb") as f, contextlib.suppress(ConnectionError):
            while line := f.readline():
                length = 0
                while (header := f.readline().lower()).strip():
                    if header.startswith(b"content-length:"):
                        length = int(header.partition(b":")[2])
                method, path, _ = line.decode().split()
                s.sendall(self.respond(method, path, f.read(length)))
        self.open.remove(s)


def main() -> None:
    server = Server(Path(sys.argv[2]))
    with socket.create_server(("127.0.0.1", int(sys.argv[1])), backlog=1024) as listener:
        while True:
            threading.Thread(target=server.serve, args=(listener.accept()[0],), daemon=True).start()


if __name__ == "__main__":
    main()
