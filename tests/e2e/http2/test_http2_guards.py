"""The HTTP/2 flood guard spares busy clients and stops useless frames of every type."""

import time

from harness.labs.http2_lab import start  # noqa: F401, a fixture
from harness.peers import frames
from harness.peers.frames import Client, frame, request

PRIORITY_UPDATE = 0x10
PING = frame(frames.PING, 0, 0, b"12345678")


def get(stream, path=b"/robots.txt"):
    return frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream, request(path=path))


def post(stream):
    return frame(frames.HEADERS, frames.END_HEADERS, stream, request(b"POST"))


def cancel(stream):
    return frame(frames.RST_STREAM, 0, stream, b"\0\0\0\x08")


def priorities(stream):
    return (frame(frames.PRIORITY, 0, stream, b"\0\0\0\0\x10")
            + frame(PRIORITY_UPDATE, 0, 0, stream.to_bytes(4, "big") + b"u=1"))


def never_respond(s):
    with s:
        while s.recv(65536):
            pass


class BusyClient(Client):
    def __init__(self, site, **options):
        super().__init__(site, **options)
        self.incoming, self.ids = self.frames(), iter(range(1, 1 << 30, 2))

    def new_streams(self, n):
        return [next(self.ids) for _ in range(n)]

    def round_trip(self, parts):
        """Sends the frames, and checks that a request after them gets a response."""
        stream = next(self.ids)
        self.send(b"".join(parts) + get(stream))
        for kind, _, at, payload in self.incoming:
            assert kind != frames.GOAWAY, payload
            if (kind, at) == (frames.HEADERS, stream):
                self.send(cancel(stream))
                return
        raise AssertionError("the connection was closed")


def test_cancelling_unanswered_requests_keeps_the_connection(site, start):  # noqa: F811
    site.start_recorder(port=80, serve=never_respond)
    start()
    with BusyClient(site) as c:
        for _ in range(25):
            c.round_trip([get(n, b"/") + priorities(n) + cancel(n) + PING for n in c.new_streams(50)])
            time.sleep(0.06)


def test_cancelling_answered_requests_has_no_limit(site, start):  # noqa: F811
    start()
    with BusyClient(site, settings=b"\0\4" + bytes(4)) as c:  # a zero window keeps the streams open
        for _ in range(40):
            streams = c.new_streams(90)
            c.round_trip(get(n) for n in streams)
            c.round_trip(priorities(n) * 2 + cancel(n) + PING for n in streams)


def test_control_frames_during_an_upload_keep_the_connection(site, start):  # noqa: F811
    site.start_recorder(port=80, serve=never_respond)
    start()
    with BusyClient(site) as c:
        stream, = c.new_streams(1)
        c.send(post(stream))
        for _ in range(30):
            c.round_trip([frame(frames.DATA, 0, stream, b"x"), frame(frames.DATA, 0, stream), PING] * 100)


def test_useless_frames_of_every_type_end_the_connection(site, start):  # noqa: F811
    floods = {
        "empty DATA": frame(frames.DATA, 0, 1),
        "padding": frame(frames.DATA, 8, 1, b"\0"),
        "RST_STREAM": cancel(1),
        "PING acknowledgement": frame(frames.PING, frames.ACK, 0, bytes(8)),
        "WINDOW_UPDATE": frame(frames.WINDOW_UPDATE, 0, 0, b"\0\0\0\1"),
        "GOAWAY": frame(frames.GOAWAY, 0, 0, bytes(8)),
        "PRIORITY_UPDATE": frame(PRIORITY_UPDATE, 0, 0, b"\0\0\0\1u=1"),
        "unknown": frame(0xfa, 0, 0),
    }
    site.start_recorder(port=80, serve=never_respond)
    start()
    for name, flood in floods.items():
        with Client(site) as c:
            assert c.goaway(c.received_while_sending(post(1) + flood * 5000)) == frames.CALM, name
