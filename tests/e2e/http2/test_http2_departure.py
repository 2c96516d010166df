"""A TLS client that leaves in the middle of a download does not hang the worker."""

import contextlib
import ssl
import struct
import time

from harness.peers import frames
from http1.test_http import Web
from http2 import test_http2

start = test_http2.start
WINDOW = 32 << 20


def test_close_notify_during_a_blocked_download_ends_the_connection(site, start):
    web = Web(site, "aegis-01")
    (web.files / "data").write_bytes(bytes(20_000_000))
    start(workers=1)
    with frames.Client(site, settings=struct.pack("!HI", 4, WINDOW)) as client:
        client.send(frames.frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!I", WINDOW)))
        client.send(frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1,
                                 frames.request(path=b"/files/data")))
        time.sleep(1)  # lets the socket buffers fill
        client.s.setblocking(False)
        with contextlib.suppress(ssl.SSLError):
            client.s.unwrap()
    assert test_http2.curl(site, "-m", "10", f"{test_http2.URL}/robots.txt") == "nobody\n"
