"""HTTP/3 through both tiers: one connection outlives its balancer, its client address and a backend upgrade."""

import functools
import hashlib
import http.server
import os
import re
import signal
import threading
import time
from pathlib import Path
from typing import Any

import pytest

from harness.actors import AEGISLB
from harness.lab import Process, ip, wait_until
from harness.labs.quic_lab import Download, checksum, needs_client
from harness.peers.threaded_server import ThreadedServer
from harness.town import VIP, Node

pytestmark = needs_client

BLOCK = os.urandom(1 << 20)
NODE = """
node = "{name}"; workers = 4; state_dir = "{folder}/state";
log = {{ target = "stderr"; level = "info"; }}; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{folder}/aegislb.sock"; }};
listeners = ( {{ name = "https"; mode = "http"; bind = ["*:443"]; quic = true; accept_proxy = ["10.10.10.8/29"];
                 tls = {{ certificates = ( {{ certificate = "{ca}/{name}.pem"; key = "{ca}/{name}.key"; }} ); }};
                 routes = ( {{ backend = "app"; }} ); }} );
backends = ( {{ name = "app"; health = {{ type = "none"; }};
                servers = ( {{ name = "app"; address = "10.10.10.1:8080"; }} ); }} );
cluster = {{ name = "aegis"; bind = "{address}:7946"; peers = ["10.10.10.10:7946", "10.10.10.11:7946"];
             keys = "{folder}/cluster.key"; }};
"""


class Service(http.server.BaseHTTPRequestHandler):
    """/N is N blocks, of which the second half waits for `gate`. /client is the client's address."""

    gate = threading.Event()

    def do_GET(self) -> None:
        blocks = [self.headers["X-Forwarded-For"].encode()] if self.path == "/client" else [BLOCK] * int(self.path[1:])
        self.send_response(200)
        self.send_header("Content-Length", str(sum(map(len, blocks))))
        self.end_headers()
        for i, block in enumerate(blocks):
            if i > 0 and i == len(blocks) // 2:
                self.gate.wait()
            self.wfile.write(block)

    def log_message(self, *_: Any) -> None:
        pass

    def end(self) -> None:
        self.gate.set()


class Balancer(Node):
    def write(self, **changes: Any) -> None:
        super().write(**changes)
        self.conf.write_text(self.conf.read_text().replace('"passthrough";', '"passthrough"; quic = true;'))


class BackendNode(Node):
    def write(self, **changes: Any) -> None:
        if not self.keys.exists():
            self.write_keys(self.town.keys)
        self.conf.write_text(NODE.format(name=self.name, folder=self.folder, address=self.address,
                                         ca=self.town.authority.folder))


@pytest.fixture
def tiers(towns: Any, tmp_path: Path) -> Any:
    town = towns.make(balancers=3, backends=2, health='type = "none";')
    for name in town.names:
        town.nodes[name] = Balancer(town, name, town.network.addresses[name])
    for name in list(town.backends):
        town.backends.pop(name).kill()
        town.nodes[name] = BackendNode(town, name, town.network.addresses[name])
    town.nodes["aegis-01"].write()
    check = Process(town.machine("aegis-01"), tmp_path / "check", AEGISLB, "-c", "-f", str(town.nodes["aegis-01"].conf))
    if check.exit_status() != 0 and "ngtcp2" in check.log():
        pytest.skip("built without HTTP/3 termination")
    service = ThreadedServer(("", 8080), Service, machine=town.machine("gateway"))
    Service.gate.clear()
    try:
        town.start(*town.nodes)
        town.wait_owner()
        yield town
    finally:
        Service.gate.set()
        service.end()


@functools.cache
def expected(blocks: int) -> str:
    digest = hashlib.sha256()
    for _ in range(blocks):
        digest.update(BLOCK)
    return digest.hexdigest()


def start_download(folder: Path, blocks: int, *options: str) -> Download:
    """Returns when the first bytes have arrived. The download cannot finish before the gate opens."""
    Service.gate.clear()
    download = Download(folder / "got", f"/{blocks}", *options, address=VIP)
    wait_until(lambda: download.size() > 0, what="the download to start")
    return download


def finish(download: Download, blocks: int) -> float:
    """Verifies the download, and returns its longest pause in seconds."""
    Service.gate.set()
    size, since, longest = download.size(), time.monotonic(), 0.0
    while download.popen.poll() is None and size < blocks * len(BLOCK):
        time.sleep(0.005)
        if download.size() > size:
            longest = max(longest, time.monotonic() - since)
            size, since = download.size(), time.monotonic()
    assert checksum(download.wait()) == expected(blocks)
    download.file.unlink()
    return longest


def kill_owner_during_download(town: Any, folder: Path, blocks: int, new_address: int = 0) -> float:
    """With `new_address`, the client also migrates to that address one second into the download."""
    owner = town.wait_owner()
    download = start_download(folder, blocks, *(["--change-local-addr=1s"] if new_address else []))
    if new_address:
        ip(f"address add 10.10.10.{new_address}/32 dev eth0")
        ip(f"route replace {VIP} dev eth0 src 10.10.10.{new_address}")
        time.sleep(1)  # the client's timer started earlier; an idle client migrates when it next sends
    wait_until(lambda: download.size() >= blocks * len(BLOCK) // 4, 200, "a quarter of the download")
    owner.kill()
    pause = finish(download, blocks)
    assert f"src=10.10.10.{new_address or 50}:" in town.wait_owner(but=owner.name).ask("show sess")
    owner.start()
    town.wait_together(*town.nodes)
    return pause


def test_download_survives_the_balancer_and_a_new_client_address(tiers: Any, tmp_path: Path) -> None:
    assert Download(tmp_path / "got", "/client", address=VIP).wait().read_text() == "10.10.10.50"
    kill_owner_during_download(tiers, tmp_path, 16)
    kill_owner_during_download(tiers, tmp_path, 16, new_address=60)


def test_download_survives_drain_and_backend_upgrade(tiers: Any, tmp_path: Path) -> None:
    download = start_download(tmp_path, 16)
    successors = []
    owner = tiers.wait_owner()
    try:
        for name in ("aegis-01", "aegis-02"):
            owner.ask(f"set server aegis/{name} state drain")
        for name in ("aegis-01", "aegis-02"):
            node = tiers.nodes[name]
            node.ask("upgrade")
            found = wait_until(lambda: re.search(r"process (\d+) is now serving", node.log()), what="the upgrade")
            successors.append(int(found[1]))
        owner.kill()
        finish(download, 16)
    finally:
        for pid in successors:
            os.kill(pid, signal.SIGKILL)


@pytest.mark.long
@pytest.mark.parametrize("new_address", [0, 60], ids=["same_address", "new_address"])
def test_gibibyte_survives_ten_kills(tiers: Any, tmp_path: Path, new_address: int) -> None:
    pauses = [kill_owner_during_download(tiers, tmp_path, 1024, new_address and new_address + i) for i in range(10)]
    print("pauses in ms:", [round(pause * 1000) for pause in pauses])
