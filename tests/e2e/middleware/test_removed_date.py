"""response_remove also covers the Date that aegislb itself would add."""

import socketserver

from harness.labs.sites_lab import APP, sites_lab
from harness.peers.threaded_server import ThreadedServer


class WithoutDate(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.recv(65536)
        self.request.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")


def test_date_can_be_removed(tmp_path):
    with sites_lab(tmp_path) as lab:
        lab.others.append(ThreadedServer(("127.0.0.1", APP), WithoutDate, None))
        for removed in "Server", "Date":
            lab.configure(site='headers = { response_remove = ["%s"]; };' % removed +
                          'paths = ( { path = "/own"; respond = { status = 200; }; } );')
            for path in "/", "/own":
                assert lab.visit(path, "-i") == 200 and ("date:" in lab.body.lower()) == (removed != "Date")
