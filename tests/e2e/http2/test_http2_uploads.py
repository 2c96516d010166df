"""Windows of HTTP/2: they grow where a server takes what comes, and a server that does not holds up nobody else."""

import contextlib
import socket
import threading
import time

import pytest

pytest.importorskip("h2")

from harness.lab import SANITIZED, SLOW, wait_until
from harness.labs.http1_lab import ONE
from harness.labs.http2_lab import LISTENER, start  # noqa: F401, a fixture
from harness.peers.h2peer import Client

MIB = 1 << 20
PATIENT = LISTENER.replace('idle = "20s"', 'idle = "60s"')
assert PATIENT != LISTENER


class Taker:
    """Takes `before` bytes of a body at /stall, the rest when it may; all of others."""

    def __init__(self, site, before):
        self.before, self.go, self.taken = before, threading.Event(), 0
        site.start_recorder(port=80, serve=self.serve)

    def serve(self, s):
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        with s, s.makefile("rb") as f:
            while line := f.readline():
                fields = dict(field.rstrip().lower().split(b": ", 1) for field in iter(f.readline, b"\r\n"))
                size = left = int(fields[b"content-length"])
                while left:
                    if b"/stall" in line and size - left >= self.before:
                        assert self.go.wait(60 * SLOW)
                    piece = f.read(min(left, 16384))
                    if not piece:
                        return  # the client went away
                    left -= len(piece)
                    self.taken += len(piece)
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")


def begin(c, path, size):
    return c.begin(("content-length", str(size)), method="PUT", path=path)


def fill(c, stream, size):
    """Sends until the stream's window stays shut while a few pings come back; so many bytes."""
    sent = 0
    while sent < size:
        room = min(c.h2.local_flow_control_window(stream), c.h2.max_outbound_frame_size, size - sent)
        if room > 0:
            c.h2.send_data(stream, bytes(room))
            c.flush()
            sent += room
            continue
        shut = time.monotonic() + 2 * SLOW
        while c.h2.local_flow_control_window(stream) <= 0 and time.monotonic() < shut:
            c.h2.ping(b"12345678")
            c.flush()
            assert c.pump()
            time.sleep(0.1)
        if c.h2.local_flow_control_window(stream) <= 0:
            break
    return sent


def test_window_grows_while_the_server_takes_all(site, start, tmp_path):  # noqa: F811
    Taker(site, 0)
    start(listeners=PATIENT.format(folder=tmp_path / "certs" / "live"))
    with Client(site) as c:
        stream = begin(c, "/take", 8 * MIB)
        c.pump()
        largest = at = 0
        while largest < MIB // 4:  # doubled three times, and more often it may
            assert at < 7 * MIB, largest
            c.send_body(stream, bytes(65536))
            at += 65536
            largest = max(largest, c.h2.local_flow_control_window(stream))
        c.send_body(stream, bytes(8 * MIB - at), end=True)
        assert c.finish(stream).status == "200"


def test_server_that_takes_nothing_gets_no_larger_window(site, start, tmp_path):  # noqa: F811
    taker = Taker(site, 0)
    balancer = start(workers=1, listeners=PATIENT.format(folder=tmp_path / "certs" / "live"))
    before = balancer.resident_bytes()
    with Client(site) as c:
        stream = begin(c, "/stall", 24 * MIB)
        fill(c, stream, 24 * MIB)
        assert SANITIZED or balancer.resident_bytes() < before + 4 * MIB
        taker.go.set()


def test_stream_that_has_grown_and_stalls_holds_up_no_other(site, start, tmp_path):  # noqa: F811
    taker = Taker(site, 2 * MIB)
    balancer = start(workers=1, listeners=PATIENT.format(folder=tmp_path / "certs" / "live"))
    before = balancer.resident_bytes()
    with Client(site) as c:
        stuck = begin(c, "/stall", 24 * MIB)
        sent = fill(c, stuck, 24 * MIB)
        assert sent < 24 * MIB
        for _ in range(2):
            other = begin(c, "/take", MIB)
            c.send_body(other, bytes(MIB), end=True)
            assert c.finish(other).status == "200"
        assert SANITIZED or balancer.resident_bytes() < before + 8 * MIB
    taker.go.set()


def test_queued_streams_that_fill_their_windows_hold_up_no_other(site, start, tmp_path):  # noqa: F811
    taker = Taker(site, 0)
    start(workers=1, listeners=PATIENT.format(folder=tmp_path / "certs" / "live"),
          servers=ONE.replace("}", "max_connections = 1; }"), backend='queue = { timeout = "1h"; };')
    with Client(site) as c:
        first = begin(c, "/take", MIB)
        c.send_body(first, bytes(16384))
        wait_until(lambda: taker.taken == 16384, what="the server to read the start of the upload")
        c.until(lambda: c.h2.outbound_flow_control_window > 65535)
        for _ in range(c.h2.remote_settings.max_concurrent_streams - 1):
            c.send_body(begin(c, "/queued", MIB), bytes(c.h2.remote_settings.initial_window_size))
        c.send_body(first, bytes(MIB - 16384), end=True)
        assert c.finish(first).status == "200"


@pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
def test_queued_uploads_pause_when_memory_is_short(site, start, tmp_path):  # noqa: F811
    """The windows of their streams add up to the memory limit."""
    taker = Taker(site, 0)
    start(workers=1, listeners=PATIENT.format(folder=tmp_path / "certs" / "live"), limits='memory = "64M";',
          servers=ONE.replace("}", "max_connections = 1; }"), backend='queue = { timeout = "1h"; length = 2000; };')
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(site)) for _ in range(20)]
        last = clients[-1]
        first = begin(last, "/take", MIB)
        last.send_body(first, bytes(16384))  # too little for a window update, until the window is used up
        wait_until(lambda: taker.taken == 16384, what="the server to read the start of the upload")
        for c in clients:
            c.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            c.until(lambda: c.h2.outbound_flow_control_window > 65535)
            while c.h2.open_outbound_streams < 99 and (left := c.h2.outbound_flow_control_window):
                c.send_body(begin(c, "/queued", MIB), bytes(min(left, 32768)))
                if c is not last:
                    assert c.ask(path="/robots.txt").status == "200"  # reads any window update
        assert clients[0].h2.open_outbound_streams == 99 and clients[-2].h2.open_outbound_streams == 16
        last.send_body(first, bytes(MIB - 16384), end=True)
        assert last.finish(first).status == "200"
        for c in clients:
            assert c.ask(path="/robots.txt").status == "200"
            assert [m.reset for m in c.streams.values() if m.reset is not None] == []
