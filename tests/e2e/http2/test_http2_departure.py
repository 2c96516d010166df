"""A TLS client that leaves in the middle of a download does not hang the worker."""

import contextlib
import ssl
import struct
import time

from harness.labs import http2_lab
from harness.labs.http1_lab import Web
from harness.peers import frames

start = http2_lab.start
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
    assert http2_lab.curl(site, "-m", "10", f"{http2_lab.URL}/robots.txt") == "nobody\n"
