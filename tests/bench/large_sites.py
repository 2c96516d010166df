"""Start and reload with many certificates, and the latency of an established connection while the balancer is busy."""

from __future__ import annotations

import contextlib
import datetime
import http.client
import os
import signal
import ssl
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Callable, Iterator

from browser import HEADERS, HOST, PATH, http1_request
from http_clients import Web
from http_measure import start_server
from peers import Peer
from process import Failure, Process, wait_until

if TYPE_CHECKING:
    from measure import Bench

INTERVAL_S = 0.001  # between the probe's requests
RELOAD_WINDOW_S = 3
SETTLE_S = 2  # HAProxy's master ignores a reload signal until it has re-executed, after its worker starts
BURST_PARALLEL = 256
CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CONTEXT.check_hostname, CONTEXT.verify_mode = False, ssl.CERT_NONE


@dataclass(frozen=True)
class Sites(Web):
    """`client` is a key of MEASURES. `connections` is the number of handshakes in a burst."""
    sites: int = 0  # certificate files, besides the default one


def make_sites(bench: Bench, count: int) -> Path:
    """Return a directory of files that each hold a P-256 certificate, its issuer's certificate and its key."""
    folder = bench.folder / f"sites-{count}"
    if folder.exists():
        return folder
    try:
        from cryptography import x509
        from cryptography.hazmat.primitives import hashes, serialization as pem
        from cryptography.hazmat.primitives.asymmetric import ec
    except ImportError as error:
        raise Failure("python3-cryptography is missing") from error
    ca_key, now, day = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(), datetime.timedelta(days=1)

    def issue(name: str, key: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> bytes:
        issuer, subject = (x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, cn)]) for cn in ("CA", name))
        draft = x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number(), now - day,
                                        now + 60 * day)
        return draft.add_extension(extension, False).sign(ca_key, hashes.SHA256()).public_bytes(pem.Encoding.PEM)

    folder.mkdir()
    chain = issue("CA", ca_key, x509.BasicConstraints(True, None))
    for i in range(count):
        name, key = f"site-{i}.example", ec.generate_private_key(ec.SECP256R1())
        secret = key.private_bytes(pem.Encoding.PEM, pem.PrivateFormat.PKCS8, pem.NoEncryption())
        leaf = issue(name, key, x509.SubjectAlternativeName([x509.DNSName(name)]))
        (folder / f"{name}.pem").write_bytes(leaf + chain + secret)
    return folder


def with_sites(peer: Peer, folder: Path) -> Peer:
    servers = "".join(f"server {{{{ listen 127.0.0.1:{{port}}; server_name {path.stem}; ssl_certificate {path}; "
                      f"ssl_certificate_key {path}; }}}}\n" for path in folder.iterdir())
    old, new = {
        "aegislb": ('"{certificate}"', f'"{{certificate}}", "{folder}"'),
        "haproxy": ("crt {certificate}", f"crt {{certificate}} crt {folder}"),
        "nginx": ("    upstream aegis", f"server_names_hash_max_size 65536;\n{servers}    upstream aegis"),
    }[peer.name]
    return replace(peer, template=peer.template.replace(old, new))


def reloadable(peer: Peer, marker: int) -> Peer:
    """Return a peer that can reload, and also listens on the port `marker`."""
    old, new = {
        "aegislb": ('"127.0.0.1:{port}"', f'"127.0.0.1:{{port}}", "127.0.0.1:{marker}"'),
        "haproxy": ("    use_backend", f"    bind 127.0.0.1:{marker} ssl crt {{certificate}}\n    use_backend"),
        "nginx": ("server_name {name};", f"server_name {{name}}; listen 127.0.0.1:{marker} ssl;"),
    }[peer.name]
    template = peer.template.replace(old, new).replace("{master}", "on")
    master = ["-W"] if peer.name == "haproxy" else []
    return replace(peer, template=template, argv=lambda *args: peer.argv(*args) + master)


@contextlib.contextmanager
def running(bench: Bench, peer: Peer, workload: Sites) -> Iterator[tuple[Process, int]]:
    """Start a server and the balancer. Yield the balancer and its port after its first response."""
    with start_server(bench, workload) as server:
        certificate = bench.folder / f"{workload.certificate}.pem"
        with bench.start(peer, int(server.popen.stdout.readline() or 0), certificate=certificate) as (proxy, port):
            wait_until(lambda: responds(port), f"a response from {peer.name}", 60)
            yield proxy, port


def connect(port: int) -> http.client.HTTPSConnection:
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=CONTEXT)
    connection.connect()
    return connection


def get(connection: http.client.HTTPSConnection) -> None:
    connection.request("GET", PATH, headers={"Host": HOST})
    response = connection.getresponse()
    response.read()
    if response.status != 200:
        raise Failure(f"the probe got status {response.status}")


def responds(port: int) -> bool:
    with contextlib.suppress(OSError), contextlib.closing(connect(port)) as connection:
        get(connection)
        return True
    return False


def probe(port: int, goes_on: Callable[[], bool]) -> float:
    """Return the 99th percentile of the response time in microseconds.

    A slow response also counts for the requests that were due meanwhile. If the balancer closes the connection, the
    probe connects again, and that time does not count.
    """
    samples, connection = [], connect(port)
    while goes_on():
        if not connection.sock:
            connection = connect(port)
        began = time.monotonic()
        try:
            get(connection)
        except (ConnectionError, ssl.SSLError):
            connection.close()
            continue
        took = time.monotonic() - began
        samples += [took - i * INTERVAL_S for i in range(1 + int(took / INTERVAL_S))]
        time.sleep(max(0.0, INTERVAL_S - took))
    connection.close()
    if not samples:
        raise Failure("the probe got no response")
    return sorted(samples)[len(samples) * 99 // 100] * 1e6


def measure_start(bench: Bench, peer: Peer, workload: Sites) -> dict[str, float]:
    peer = with_sites(peer, make_sites(bench, workload.sites))
    began = time.monotonic_ns()
    with running(bench, peer, workload) as (proxy, _):
        return {"wall": time.monotonic_ns() - began, "rest": proxy.memory_bytes("Pss")}


def measure_reload(bench: Bench, peer: Peer, workload: Sites) -> dict[str, float]:
    """Reload with one port changed. The reload is complete when the new port responds."""
    old, new = bench.ports.free(), bench.ports.free()
    peer = reloadable(with_sites(peer, make_sites(bench, workload.sites)), old)
    with running(bench, peer, workload) as (proxy, port):
        time.sleep(SETTLE_S)
        config = proxy.log.with_name(f"{peer.name}.conf")
        config.write_text(config.read_text().replace(f"127.0.0.1:{old}", f"127.0.0.1:{new}"))
        began, figures = time.monotonic_ns(), {}
        proxy.popen.send_signal(signal.SIGUSR2 if peer.name == "haproxy" else signal.SIGHUP)
        if workload.client == "probe-reload":
            figures["p99"] = probe(port, lambda: time.monotonic_ns() < began + RELOAD_WINDOW_S * 1e9)
        wait_until(lambda: responds(new), f"{peer.name} to reload", 60)
        return figures or {"wall": time.monotonic_ns() - began}


def measure_burst(bench: Bench, peer: Peer, workload: Sites) -> dict[str, float]:
    """The burst has a low priority, so that it delays neither the probe nor the server on their shared core."""
    request = bench.folder / "request"
    request.write_bytes(http1_request(HEADERS))
    with running(bench, peer, workload) as (_, port):
        lower = f'echo {min(19, os.nice(0) + 19)} >/proc/self/autogroup; exec nice -n 19 "$@"'
        argv = ["sh", "-c", lower, "sh", str(bench.programs / "ask"),
                f"--port={port}", f"--connections={workload.connections}", f"--request={request}",
                f"--parallel={BURST_PARALLEL}", "--seconds=120"]
        with contextlib.ExitStack() as stack:
            bursts: list[Process] = []

            def goes_on() -> bool:
                if not bursts:  # the probe has connected
                    bursts.append(stack.enter_context(Process(argv, bench.load_core, bench.folder / "client.log")))
                return bursts[0].is_alive()

            p99 = probe(port, goes_on)
            if bursts[0].popen.returncode != 0:
                raise Failure(f"the burst failed: {bursts[0].last_words()}")
    return {"p99": p99}


MEASURES = {"start": measure_start, "reload": measure_reload, "probe-reload": measure_reload,
            "probe-burst": measure_burst}


def measure_sites(bench: Bench, peer: Peer, workload: Sites) -> dict[str, float]:
    """Return the figures of one run, or none for a peer that has no configuration here."""
    if peer.name not in ("aegislb", "haproxy", "nginx"):
        return {}
    try:
        return MEASURES[workload.client](bench, bench.web_peers[peer.name], workload)
    except (OSError, http.client.HTTPException) as error:
        raise Failure(f"the probe failed: {error}") from error
