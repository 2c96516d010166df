"""Guards against bugs of ngtcp2 1.11 and nghttp3 1.8. doc/internals/quic.md lists them."""

import contextlib
import itertools
import select
import socket
import subprocess
import threading

import pytest

from harness.debian import require
from harness.labs import h3_lab
from harness.labs.endpoints import HOST, loopback_namespace
from harness.labs.h3_lab import EXCESSIVE_LOAD, Http3Testbed, pattern
from harness.labs.quic_lab import crypto_frame, varint
from harness.peers.quic_frames import APPLICATION, INITIAL, PING, FrameClient, sized, stream_frame

CONFIG = """listeners = ({ name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = true;
        tls = { certificates = ["CERTIFICATE"]; }; timeouts = { request = "5m"; };
        routes = ({ path = "/local"; respond = { body = "hello"; }; }, { backend = "http"; }); });
    backends = ({ name = "http"; proxy_protocol = "off"; health = { type = "none"; }; servers = ["ADDRESS:9001"]; });"""
CONTROL, CONTROL_START = 2, b"\0\4\0"  # the stream's ID; its type and an empty SETTINGS frame
DATA, HEADERS, GOAWAY, MAX_PUSH_ID, RESERVED, PRIORITY_UPDATE = 0, 1, 7, 13, 0x21, 0xf0700
FRAME_ERROR, CRYPTO_BUFFER_EXCEEDED = 0x106, 0xd


def frame(kind, payload=b""):
    return varint(kind) + varint(len(payload)) + payload


def head(path, post=False):
    method = b"\xd4" if post else b"\xd1"  # indexes of QPACK's static table
    return frame(HEADERS, b"\0\0" + method + b"\xd7\x50" + sized(1, HOST.encode()) + b"\x51" + sized(1, path.encode()))


def write(client, stream, data, step=1000, offset=0):
    for at in range(0, len(data), step):
        client.deliver(stream_frame(stream, offset + at, data[at:at + step]))


def is_served(client, stream=40):
    client.deliver(stream_frame(stream, 0, head("/local"), fin=True))
    client.until(lambda: stream in client.ended)
    return client.streams[stream].endswith(b"hello")


def assert_closed_for_flood(bed, client):
    assert client.close_code == EXCESSIVE_LOAD
    bed.until(lambda: "client_flood" in str(bed.balancer.access_log()), "the log line")


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return h3_lab.compile_client(tmp_path_factory.mktemp("h3client"))


@pytest.fixture
def bed(program, authority, tmp_path, monkeypatch):
    monkeypatch.setenv("MALLOC_PERTURB_", "255")  # shows a read of freed memory without ASan
    with loopback_namespace() as namespace, Http3Testbed(program, namespace, authority, tmp_path, CONFIG) as bed:
        yield bed


@pytest.fixture
def client(bed):
    client = FrameClient(bed.address, 8443)
    with client.sock:
        client.handshake()
        yield client


@pytest.mark.parametrize("start", [CONTROL_START, b"\x40" + CONTROL_START], ids=["short type", "long type"])
def test_control_frames_may_be_split_anywhere(client, start):
    updates = [b"\0u=1", b"\0", b"\xc0" + bytes(7) + b"u=2, i", b"\0u=3, extension=123456789"]
    frames = [frame(MAX_PUSH_ID, varint(5)), frame(RESERVED, bytes(20)), *(frame(PRIORITY_UPDATE, u) for u in updates)]
    write(client, CONTROL, start + b"".join(frames), step=1)
    assert is_served(client)


@pytest.mark.parametrize("kind", [GOAWAY, MAX_PUSH_ID])
def test_a_control_frame_cannot_hide_another(client, kind):
    write(client, CONTROL, CONTROL_START + frame(kind, b"\0" + frame(PRIORITY_UPDATE, b"\0u=1")[:-3]))
    assert client.close_code == FRAME_ERROR


def test_a_request_is_aborted_while_its_reordered_data_is_read(bed, client):
    start, trailers = head("/", post=True), frame(HEADERS, b"\0\0" + b"\x23x-a\1b" * 150)
    write(client, 0, start)
    bed.server_with_request()
    write(client, 0, trailers[1:], offset=len(start) + 1)
    write(client, 0, trailers[:1], offset=len(start))
    bed.until(lambda: "too_large" in str(bed.balancer.access_log()), "the log line")
    assert is_served(client)


def test_the_end_of_a_response_survives_congestion(bed, client):
    def respond(stream, body):
        client.deliver(stream_frame(stream, 0, head("/"), fin=True))
        server = bed.server_with_request()
        server.next_message()
        server.sock.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n" % (len(body), body))
        client.until(lambda: body[:5] in client.streams[stream])
        return server

    server = respond(0, b"short")
    last = client.packets[0][-1]
    respond(4, b"x" * 30000)
    client.until(lambda: len(client.streams[4]) > 8000)
    bed.run_for(0.5)  # the congestion window fills
    server.sock.sendall(b"0\r\n\r\n")
    bed.run_for(0.02)
    client.acknowledge(client.packets[0][0], last)
    bed.until(lambda: client.acknowledge(0, client.largest) or 0 in client.ended, "the end of the stream")


@pytest.mark.parametrize("stream, start, unit", [
    (CONTROL, CONTROL_START, frame(PRIORITY_UPDATE, b"\0")),
    (CONTROL, CONTROL_START, b"\x21\0"),
    (0, b"", b"\x21\0"),
    (0, head("/", post=True), b"\0\0"),
], ids=["priorities", "unknown control frames", "unknown request frames", "empty DATA"])
def test_a_flood_of_http3_frames_closes_the_connection(bed, client, stream, start, unit):
    write(client, stream, start + unit * (60000 // len(unit)))
    assert_closed_for_flood(bed, client)


USELESS_FRAMES = {"STREAM": b"\x0a\2\1\0", "reordered STREAM": b"\x0e\2\5\1\0", "empty STREAM": b"\x0a\2\0",
                  "CRYPTO": b"\6\0\0", "reordered CRYPTO": b"\6\5\1\0", "MAX_STREAM_DATA": b"\x11\3\1",
                  "RESET_STREAM": b"\4\0\0\0", "STOP_SENDING": b"\5\0\0"}


@pytest.mark.parametrize("kind", USELESS_FRAMES)
def test_a_flood_of_quic_frames_closes_the_connection(bed, client, kind):
    """These are the frames that ngtcp2's glitch limit would count."""
    for _ in range(1000):
        client.deliver(USELESS_FRAMES[kind] * 250)
    assert_closed_for_flood(bed, client)


def test_tiny_reordered_and_repeated_frames_are_no_flood(client):
    data = head("/local", post=True) + b"\0\1x\x21\0" * 11000
    for at in range(0, len(data), 80):
        packet = b"".join(stream_frame(0, n, data[n:n + 1]) for n in reversed(range(at, min(at + 80, len(data)))))
        client.send(packet)
        client.send(packet)
        client.deliver(packet)
    assert is_served(client)


@pytest.mark.parametrize("n_packets", [1, 16])
def test_replayed_packets_are_no_flood(client, n_packets):
    numbers = range(client.number + 1, client.number + 1 + n_packets)
    packets = [client.keys[APPLICATION][0].seal(b"\x43" + client.peer_id, n, PING * 1000) for n in numbers]
    client.number += n_packets
    for packet in packets * (160 // n_packets):
        client.sock.send(packet)
        client.deliver(b"")
    assert is_served(client)


def test_handshake_data_is_limited(bed):
    """From 1.23 on, ngtcp2 discards Initial packets with data beyond 16 KiB, before our limit closes the connection."""
    client = FrameClient(bed.address, 8443)
    with client.sock:
        data = b"\1\xff\xff\xff" + bytes(100000)
        for at in range(0, len(data), 1100):
            client.send(crypto_frame(at, data[at:at + 1100]), INITIAL)
            client.send(PING, INITIAL)
            client.until(lambda: client.acknowledged == client.number)
            if client.close_code is not None or client.acknowledged_from == client.number:
                break
    assert (client.close_code, at // 1024) in [(CRYPTO_BUFFER_EXCEEDED, 63), (None, 15)]


def test_a_lossy_path_meets_no_guard(bed):
    require("nft")
    client = bed.connect_http3()
    subprocess.run(["nft", "-f", "-"], text=True, check=True, input="""table inet loss { chain input {
        type filter hook input priority 0; meta l4proto udp numgen inc mod 11 0 drop; }; }""")
    client.request("/", length=500000)
    client.upload(500000, last=True)
    responses = [client.request("/local") for _ in range(90)]
    server = bed.server_with_request()
    bed.until(lambda: len(server.body) == 500000 and all(r.ended for r in responses), "the upload and the responses")
    assert server.body == pattern(500000) and client.close_code is None


@contextlib.contextmanager
def reordering_path(bed):
    """Yields the port of a relay that holds back every third datagram from the client until it has sent 12 more."""
    def relay():
        held, count, client = [], itertools.count(), None
        while not done.is_set():
            ready = select.select([front, back], [], [], 0.002)[0]
            if back in ready:
                front.sendto(back.recv(2000), client)
            if front in ready:
                data, client = front.recvfrom(2000)
                if next(count) % 3 == 2:
                    held.append(data)
                else:
                    back.send(data)
            if held and (len(held) > 4 or not ready):
                back.send(held.pop(0))

    with socket.socket(type=socket.SOCK_DGRAM) as front, socket.socket(type=socket.SOCK_DGRAM) as back:
        front.bind((bed.address, 0))
        back.connect((bed.address, 8443))
        done, thread = threading.Event(), threading.Thread(target=relay)
        thread.start()
        try:
            yield front.getsockname()[1]
        finally:
            done.set()
            thread.join()


def test_a_reordering_path_meets_no_guard(bed):
    """The client takes the late packets for lost, so their data arrives twice."""
    size = 6_000_000
    with reordering_path(bed) as port:
        client = bed.connect_http3(port)
        client.request("/", length=size)
        client.upload(size, last=True)
        server = bed.server_with_request()
        server.body = bytearray(server.body)  # grows without a copy
        for part in range(1, 9):
            bed.until(lambda: len(server.body) >= size * part // 8 or client.eof, "the upload")
        assert client.close_code is None and server.body == pattern(size)
        bed.complete(client, server)
