"""What idle connections and paused transfers may hold, in the process and in its sockets."""

import os
import re
import resource
import socket
import subprocess
import sys
import threading
import time

import pytest

from harness import lab
from harness.labs import apps_lab
from harness.peers import bad_link
from harness.peers.holders import PORTS, open_holders, until

MIB = 1 << 20
BLOCK = bytes(MIB)


class HoldingHandler(apps_lab.PathHandler):
    def do_POST(self):
        self.server.release.wait()
        self.reply(b"%d" % len(self.read_body()))

    def do_GET(self):
        if self.path != "/huge":
            return self.serve()
        self.begin(Content_Length=1000 * MIB)
        for _ in range(1000):
            self.wfile.write(BLOCK)


@pytest.fixture
def holders(authority, tmp_path):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with open_holders(authority, tmp_path, HoldingHandler) as holders:
        holders.application.release = threading.Event()
        yield holders
        holders.application.release.set()
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
@pytest.mark.parametrize("kind, count", [("https", 1300), pytest.param("h2", 1000, marks=pytest.mark.long),
                                         pytest.param("h3", 300, marks=pytest.mark.long)])
def test_idle_connections_go_before_waiting_requests(holders, kind, count):
    daemon = holders.start(limits='memory = "32M";', listener='timeouts = { idle = "1h"; };',
                           routes='{ backend = "app"; }, { path = "/local"; respond = { body = "ok"; }; }')
    posts = [holders.post(version, "/", 1) for version in holders.versions * 7]
    oldest = [holders.get(version, "/local") for version in holders.versions]
    for _ in range(count):
        assert (newest := holders.get(kind, "/local")).status == 200
    holders.application.release.set()
    for client in posts:
        until(client, lambda: client.status or client.stream_reset)
    assert [client.status for client in posts] == [200] * len(posts)
    for client in oldest:
        until(client, lambda: False)
    assert oldest[1].goaway
    newest.request("/local")
    until(newest, lambda: newest.status)
    assert newest.status == 200
    assert "limits.memory" in daemon.ask("show problems")


def queued_bytes():
    """Returns the data in the daemon's sockets, once it has stopped growing."""
    samples = []

    def is_steady():
        text = subprocess.check_output(["ss", "-Htn", "sport < :1000 or dport = :8080"], text=True)
        samples.append(sum(int(a) + int(b) for a, b in re.findall(r"ESTAB +(\d+) +(\d+)", text)))
        return samples[-8:] == samples[-1:] * 8

    lab.wait_until(is_steady, 60, "the sockets to fill")
    return samples[-1]


def discard(client, size):
    client.sock.settimeout(60 * lab.SLOW)
    while size > 0:
        assert (data := client.sock.recv(MIB))
        size -= len(data)


@pytest.mark.parametrize("read_first", [0, 16 * MIB])
@pytest.mark.parametrize("kind", ["http", "https", "h2", "tcp", "tls"])
def test_paused_download_leaves_little_in_the_sockets(holders, kind, read_first):
    holders.start(limits='memory = "off";' if lab.SANITIZED else 'memory = "64M";')
    clients = [holders.get(kind, "/huge") for _ in range(4)]
    for client in clients:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
        discard(client, read_first)
    each = queued_bytes() // len(clients)
    print(f"{kind}, {read_first}: {each >> 10} KiB per download")
    assert each < MIB
    discard(clients[0], 8 * MIB)


@pytest.mark.long
@pytest.mark.skipif(not os.path.exists("/dev/net/tun"), reason="needs /dev/net/tun")
@pytest.mark.parametrize("kind", ["http", "tcp"])
def test_distant_download_keeps_megabytes_in_flight(holders, kind):
    """The client and the server are both 400 ms away."""
    def in_flight():
        time.sleep(0.1)
        text = subprocess.check_output(["ss", "-Htn", f"sport = :{PORTS[kind]}"], text=True)
        return sum(map(int, re.findall(r"ESTAB +\d+ +(\d+)", text)))

    bed, far = holders.bed, lab.Machine()
    bed.others.append(far)
    link = bed.backends["link"] = lab.Process(far, bed.folder / "link", sys.executable, "-I", bad_link.__file__,
                                              "near", "far", "0", "0", "200", "in-order")
    lab.wait_until(lambda: "ready" in link.log(), what="the taps")
    daemon = holders.start(address="10.0.0.2", listener='timeouts = { connect = "1m"; };')
    with lab.inside(far):
        lab.ip(f"link set near netns {daemon.pid}")
        lab.ip("address add 10.0.0.2/24 dev far")
        lab.ip("link set far up txqueuelen 10000")
        bed.application(address="10.0.0.2", handler=HoldingHandler)
    lab.ip("address add 10.0.0.1/24 dev near")
    lab.ip("link set near up txqueuelen 10000")
    bed.backends["curl"] = lab.Process(far, bed.folder / "curl", "curl", "-s", "--noproxy", "*", "-o", "/dev/null",
                                       f"http://10.0.0.1:{PORTS[kind]}/huge")
    lab.wait_until(lambda: in_flight() > 1.5 * MIB, 60, "the windows to grow")
