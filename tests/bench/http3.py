"""The HTTP/3 workloads: a download through a balancer that terminates QUIC or passes it through."""

from __future__ import annotations

import contextlib
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Callable, Iterator

from features import Edits, with_edits
from http_clients import Web, output_of
from http_measure import start_server
from peers import Peer
from process import Failure, Process

if TYPE_CHECKING:
    from measure import Bench

HOST = "localhost"  # the server name that gtlsclient sends to a numeric address
MTU = 1500

TERMINATION: Edits = {
    "aegislb": [('mode   = "http";', 'mode = "http"; quic = true;')],
    "haproxy": [("    maxconn 9000\n", "    maxconn 9000\n    limited-quic\n"),
                ("    use_backend", "    bind quic4@127.0.0.1:{port} ssl crt {certificate} alpn h3\n    use_backend")],
    "nginx": [("server_name", "listen 127.0.0.1:{port} quic reuseport; quic_gso on; http3_stream_buffer_size 1m;"
                              " proxy_buffer_size 64k; proxy_buffers 16 64k; server_name")],
}
# HAProxy cannot forward UDP. nginx can, but does not read the server name.
PASSTHROUGH: Edits = {
    "aegislb": [('"passthrough";', '"passthrough"; quic = true;')],
    "nginx": [("    server {{\n", "    server {{ listen 127.0.0.1:{port} udp reuseport rcvbuf=4m sndbuf=4m;"
                                  " proxy_pass aegis; }}\n    server {{\n")],
}
EDITS = {"http3": TERMINATION, "quic": PASSTHROUGH}
BUILT_IN = {"haproxy": ("-vv", r"\+QUIC\b"), "nginx": ("-V", "http_v3_module")}


def takes_part(peer: Peer, workload: Web) -> bool:
    """Leave out the peers that were built without HTTP/3, such as Debian 12's."""
    if workload.feature == "http3" and peer.name in BUILT_IN:
        option, pattern = BUILT_IN[peer.name]
        done = subprocess.run([peer.where(), option], capture_output=True, text=True, check=False)
        return re.search(pattern, done.stdout + done.stderr) is not None
    return peer.name in EDITS[workload.feature]


def configured(peer: Peer, edits: Edits) -> Peer:
    peer = with_edits(peer, edits)
    return replace(peer, template=peer.template.replace("{name}", HOST))


@contextlib.contextmanager
def ethernet_mtu(bench: Bench) -> Iterator[None]:
    """Keep path MTU discovery from finding loopback's 64 KiB packets."""
    if not bench.is_alone:
        raise Failure("the HTTP/3 workloads need a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "mtu", str(MTU)], check=True)
    try:
        yield
    finally:
        subprocess.run(["ip", "link", "set", "lo", "mtu", "65536"], check=True)


@contextlib.contextmanager
def start_balancer(bench: Bench, peer: Peer, workload: Web, server_port: int) -> Iterator[tuple[Process, int]]:
    """For passthrough, aegislb terminates HTTP/3 behind every peer, on the load generator's core."""
    certificate = bench.folder / f"{workload.certificate}.pem"
    if workload.feature == "http3":
        with bench.start(configured(bench.web_peers[peer.name], TERMINATION), server_port,
                         certificate=certificate) as started:
            yield started
        return
    with bench.start(configured(bench.web_peers["aegislb"], TERMINATION), server_port, cores={bench.load_core},
                     certificate=certificate) as (_, port):
        with bench.start(configured(peer, PASSTHROUGH), port) as started:
            yield started


def download(bench: Bench, workload: Web, port: int) -> None:
    file = Path(bench.folder, "download")
    try:
        output_of(bench, ["gtlsclient", "--quiet", "--exit-on-all-streams-close", f"--download={file.parent}",
                          "127.0.0.1", str(port), f"https://{HOST}/{file.name}"])
        size = file.stat().st_size if file.exists() else 0
        if size != workload.size:
            raise Failure(f"the client got {size} of {workload.size} bytes")
    finally:
        file.unlink(missing_ok=True)


def measure_http3(bench: Bench, peer: Peer, workload: Web, watch: Callable[..., Any] | None = None) -> dict[str, Any]:
    """Return the figures of one run. Raise Failure unless the whole response arrived."""
    with ethernet_mtu(bench), start_server(bench, workload) as server:
        with start_balancer(bench, peer, workload, int(server.popen.stdout.readline() or 0)) as (proxy, port):
            with bench.accounted(proxy, workload, watch) as figures:
                download(bench, workload, port)
    return dict(figures)
