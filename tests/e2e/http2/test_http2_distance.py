"""HTTP/2 windows grow for a distant peer, within limits.memory, and a download holds no other response back."""

import contextlib
import os
import queue
import re
import socket
import subprocess
import threading
import time

import pytest

pytest.importorskip("h2")

import h2.exceptions  # noqa: E402

from harness.lab import BALANCER, SLOW, inside, wait_until  # noqa: E402
from harness.labs.h2c_lab import start  # noqa: E402, F401
from harness.peers.h2peer import Client, Server  # noqa: E402

MIB = 1 << 20
BODY = os.urandom(12 * MIB)
DELAY = 0.15 * SLOW


class Distant:
    """A socket whose input arrives DELAY seconds late."""

    def __init__(self, s):
        self.s, self.arrived = s, queue.SimpleQueue()
        self.sendall = s.sendall
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self):
        with contextlib.suppress(OSError):
            while data := self.s.recv(65536):
                self.arrived.put((time.monotonic() + DELAY, data))
        self.arrived.put((0, b""))

    def recv(self, _):
        due, data = self.arrived.get(timeout=60 * SLOW)
        time.sleep(max(0, due - time.monotonic()))
        return data


class DistantServer(Server):
    """Sends BODY, and notes the most that it could send on each stream without waiting."""

    def __init__(self, s, windows):
        self.windows = windows
        super().__init__(Distant(s), self.begin)

    def begin(self, _, stream, message):
        self.reply(stream, body=memoryview(BODY))

    def push(self):
        for stream in self.unsent:
            self.windows[stream] = max(self.windows.get(stream, 0), self.h2.local_flow_control_window(stream))
        super().push()

    def serve(self):
        while self.pump():
            pass


@pytest.fixture
def windows(site):
    found = {}
    site.start_recorder(port=80, serve=lambda s: DistantServer(s, found).serve())
    return found


def download(site, tmp_path, times=1):
    """Uses one connection, and so one worker."""
    site.curl("-m", str(120 * SLOW), *["-o", tmp_path / "body", f"http://{BALANCER}:8080/"] * times)
    assert (tmp_path / "body").read_bytes() == BODY


def test_the_window_for_a_distant_server_grows(site, start, windows, tmp_path):  # noqa: F811
    start()
    download(site, tmp_path)
    assert windows[1] > MIB


@pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
def test_windows_stay_within_the_memory_limit_and_are_given_back(site, start, windows, tmp_path):  # noqa: F811
    start(limits='memory = "64M";', workers=4)
    download(site, tmp_path, times=3)
    assert [MIB < window < 4 * MIB for window in windows.values()] == [True] * 3, windows


def test_the_window_for_a_distant_client_grows(site, start):  # noqa: F811
    def answer(server, stream, message):
        server.reply(stream, body=b"%d" % (message.body == BODY))

    def serve(s):
        server = Server(s, answer, settings={4: 1 << 30})  # SETTINGS_INITIAL_WINDOW_SIZE
        server.h2.increment_flow_control_window(1 << 30)
        server.serve()

    site.start_recorder(port=80, serve=serve)
    start()
    with socket.create_connection((BALANCER, 8080), 60 * SLOW) as s:
        client = Client.over(Distant(s), "one.example")
        stream, largest = client.begin(method="PUT"), 0
        for at in range(0, len(BODY), 16384):
            largest = max(largest, client.h2.local_flow_control_window(stream))
            client.send_body(stream, BODY[at:at + 16384])
        client.send_body(stream, b"", end=True)
        assert client.finish(stream).body == b"1"
    assert largest > 1.5 * MIB


class OpenEnded(DistantServer):
    """Never ends a stream."""

    def __init__(self, s, windows):
        super().__init__(s, windows)
        send_data = self.h2.send_data
        self.h2.send_data = lambda stream, data, end_stream: send_data(stream, data)


def eager_client(s):
    client = Client.over(s, "one.example")
    client.h2.update_settings({4: 1 << 30})  # SETTINGS_INITIAL_WINDOW_SIZE
    client.h2.increment_flow_control_window(1 << 30)
    return client


def receive(client, size):
    """Opens a stream, and reads until this much of its body has arrived."""
    response = client.streams[client.begin(end=True)]
    while len(response.body) < size:
        assert client.pump()


def test_a_request_does_not_wait_behind_the_download_from_a_distant_server(site, start):  # noqa: F811
    servers = []

    def serve(s):
        servers.append(OpenEnded(s, {}))
        with contextlib.suppress(h2.exceptions.StreamClosedError, OSError):  # when the client leaves
            servers[-1].serve()

    site.start_recorder(port=80, serve=serve)
    start()
    with socket.create_connection((BALANCER, 8080), 60 * SLOW) as s:
        client = eager_client(s)
        receive(client, MIB)
        receive(client, 1)
    assert [list(server.streams) for server in servers] == [[1], [1]]


def test_little_of_a_download_waits_in_the_socket(site, start):  # noqa: F811
    def unsent():
        with inside(site.network.machines["balancer"]):
            found = re.search(r"notsent:(\d+)", subprocess.check_output(["ss", "-Htin", "sport = :8080"], text=True))
        return int(found[1]) if found else 0

    def serve(s):
        with contextlib.suppress(h2.exceptions.StreamClosedError, OSError):  # when the client leaves
            Server(s, lambda server, stream, _: server.reply(stream, body=memoryview(BODY))).serve()

    site.start_recorder(port=80, serve=serve)
    start()
    with socket.create_connection((BALANCER, 8080), 60 * SLOW) as s:
        receive(eager_client(s), 1)
        wait_until(unsent, what="the client's window to close")
        time.sleep(0.5)
        assert unsent() < 128 << 10
