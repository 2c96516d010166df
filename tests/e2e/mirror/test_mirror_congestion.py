"""A member adapts its congestion control to a distant client whose connection a balancer mirrors.

tests/bench/mirror_speed.py measures the effect.
"""

import contextlib
import os
import re
import sys
import tempfile
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, Process, wait_until
from harness.labs.cluster.mirror_lab import SERVER_PORT, Bed, Link
from harness.peers import bad_link

pytestmark = pytest.mark.real_root

MEMBER_PORT, DELAY_MS = 9001, 40
MEMBER = """node = "member"; workers = 1; state_dir = "{folder}/state"; {user}
status = {{ socket = "{folder}/state/aegislb.sock"; }};
cluster = {{ name = "lab"; peers = ["10.10.10.10"]; keys = "{keys}"; profile = "slow"; }};
listeners = ({{ name = "web"; mode = "{mode}"; bind = "*:{port}"; accept_proxy = ["cluster"]; {route} }});
backends = ({{ name = "app"; health = {{ type = "none"; }}; servers = ["127.0.0.1:{app}"]; }});"""
ROUTES = {"http": 'routes = ({ backend = "app"; });', "tcp": 'default_backend = "app";'}
FRONT = ', {{ name = "{0}"; mode = "tcp"; bind = ["*:{1}"]; default_backend = "members"; mirror = {2}; }}'
MIRRORED, PLAIN = 8000, 8001


def algorithms(kind):
    return Path(f"/proc/sys/net/ipv4/tcp_{kind}_congestion_control").read_text().split()


def delay_client(bed, loss):
    if not os.access("/dev/net/tun", os.W_OK):
        pytest.skip("needs /dev/net/tun")
    relay = Process(bed.machine("switch"), bed.folder / "line", sys.executable, "-I", bad_link.__file__,
                    "near", "far", "1", str(loss), str(DELAY_MS), "in-order")
    bed.stack.callback(relay.kill)
    wait_until(lambda: "ready" in relay.log(), what="the taps")
    bed.ip("switch", "link add side up type bridge", "link set client master side", "link set near up master side",
           "link set far up master wire")


@contextlib.contextmanager
def tiers(folder, algorithm, mode="http", loss=0, program=AEGISLB):
    """Yields two balancers before a member. "client" is distant, and "gateway" is near."""
    if algorithm not in algorithms("available"):
        pytest.skip(f"needs {algorithm}")
    listeners = FRONT.format("mirrored", MIRRORED, "true") + FRONT.format("plain", PLAIN, "false")
    backends = ', { name = "members"; members = "web"; proxy_protocol = "v2"; health = { type = "none"; }; }'
    with tempfile.TemporaryDirectory() as home, \
            Bed(folder, balancers=2, profile="slow", listeners=listeners, backends=backends) as bed:
        delay_client(bed, loss)
        bed.ip("server", f"route replace 10.10.10.0/24 dev eth0 congctl {algorithm}")
        # Any user may select a system's default. A namespace cannot allow one more, so root stands in.
        user = 'user = "nobody";' * (algorithm in algorithms("allowed"))
        Path(home).chmod(0o755)
        (conf := Path(home, "conf")).write_text(MEMBER.format(
            folder=home, user=user, keys=bed.first.keys, mode=mode, port=MEMBER_PORT, route=ROUTES[mode],
            app=SERVER_PORT))
        bed.stack.callback(Process(bed.machine("server"), folder / "member", program, "-f", conf).kill)
        wait_until(lambda: re.search(r"^members,member,.*,(UP|no check)", bed.first.ask("show stat"), re.M), 30,
                   "the member")
        yield bed


def open_response(bed, port=MIRRORED, client="client"):
    """Returns a Link on which the server has sent the head of an endless response."""
    near = bed.connect(port, client=client)
    near.sendall(b"GET / HTTP/1.0\r\nHost: a.test\r\n\r\n")
    far = bed.stack.enter_context(bed.listener.accept()[0])
    far.settimeout(30 * SLOW)
    far.recv(65536)
    far.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        assert (byte := near.recv(1)), "the connection ended early"
        head += byte
    return Link(near, far)


def member_socket(bed):
    return bed.run("server", "ss", "-Htin", "state", "established", f"sport = :{MEMBER_PORT}")


def algorithm_of(bed):
    name, = re.findall(r"\s(reno|cubic|bbr)\s", member_socket(bed))
    return name


@pytest.mark.parametrize("mode", ROUTES)
def test_reno_stands_in_for_bbr_and_the_download_survives(tmp_path, mode):
    with tiers(tmp_path, "bbr", mode) as bed:
        link = open_response(bed)
        assert algorithm_of(bed) == "bbr"
        download = link.download(rate=1_000_000)
        download.wait_progress(600_000)
        assert algorithm_of(bed) == "reno", member_socket(bed)
        bed.wait_replicated(1)
        bed.disrupt("kill")
        download.wait_progress(200_000)
        download.finish()


def test_bbr_returns_on_a_lossy_line(tmp_path):
    with tiers(tmp_path, "bbr", loss=0.02) as bed:
        link = open_response(bed)
        bed.wait_mirrored(link)
        download = link.download()
        wait_until(lambda: algorithm_of(bed) == "reno", 30, "Reno")
        wait_until(lambda: algorithm_of(bed) == "bbr", 60, "the return of BBR")
        assert download.received > 0


@pytest.mark.parametrize("mode", ROUTES)
def test_cubic_starts_afresh_after_the_switch(tmp_path, mode):
    with tiers(tmp_path, "cubic", mode) as bed:
        link = open_response(bed)
        bed.wait_mirrored(link)
        assert algorithm_of(bed) == "reno"
        link.download(2_000_000).finish()
        assert algorithm_of(bed) == "cubic"


@pytest.mark.parametrize("algorithm", ["bbr", "cubic"])
def test_a_listener_without_mirror_changes_nothing(tmp_path, algorithm):
    with tiers(tmp_path, algorithm) as bed:
        link = open_response(bed, PLAIN)
        assert algorithm_of(bed) == algorithm
        link.download(600_000).finish()
        assert algorithm_of(bed) == algorithm


def test_a_nearby_client_changes_nothing(tmp_path):
    with tiers(tmp_path, "cubic") as bed:
        def is_unchanged():
            """A busy machine can make one handshake look distant."""
            link = open_response(bed, client="gateway")
            found = algorithm_of(bed)
            link.server.close()
            link.client.close()
            wait_until(lambda: not member_socket(bed), what="the end of the connection")
            return found == "cubic"
        wait_until(is_unchanged, 30, "a connection that keeps CUBIC")


def test_a_distant_upload_gets_a_receive_buffer_that_can_grow(tmp_path):
    """A member limits the buffer to 512 KiB for a peer whose minimum round trip is that of a LAN."""
    with tiers(tmp_path, "cubic", "tcp") as bed:
        link = open_response(bed)
        bed.wait_mirrored(link)
        link.upload(200_000).finish()
        shown = bed.run("server", "ss", "-Htmn", f"sport = :{MEMBER_PORT}")
        assert int(re.search(r"\brb(\d+)", shown)[1]) != 512 << 10


def test_the_latest_release_accepts_the_header(tmp_path):
    with tiers(tmp_path, "cubic", program=release.built_tree() / "aegislb") as bed:
        link = open_response(bed)
        bed.wait_replicated(1)
        link.download(100_000).finish()
