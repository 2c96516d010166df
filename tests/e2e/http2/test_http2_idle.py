"""An idle HTTP/2 session gives up its pages, and continues where it stopped."""

import signal
import time
from typing import Any

from harness.labs.http2_lab import start  # noqa: F401, a fixture
from harness.peers import frames
from harness.peers.frames import Client, frame

PAUSE_S = 0.7  # longer than REST_MS in http2.c
GET_HTTPS, END_STREAM_AND_HEADERS, STATUS_200 = b"\x82\x87", 5, 0x88


def status_of(client: Client, stream: int, fields: bytes) -> int:
    client.send(frame(frames.HEADERS, END_STREAM_AND_HEADERS, stream, GET_HTTPS + fields))
    kind, _, payload = client.answer(stream)
    assert kind == frames.HEADERS
    return int(payload[0])


def test_idle_session_keeps_its_header_table_and_can_be_drained(site: Any, start: Any) -> None:  # noqa: F811
    balancer = start()
    with Client(site) as client, Client(site) as leaving:
        assert status_of(client, 1, b"\x41\x0bone.example\x44\x0b/robots.txt") == STATUS_200
        for stream in (3, 5):
            time.sleep(PAUSE_S)
            assert status_of(client, stream, b"\xbf\xbe") == STATUS_200  # both from the table
        leaving.s.close()
        time.sleep(PAUSE_S)
        balancer.send(signal.SIGTERM)
        assert client.goaway() == 0
