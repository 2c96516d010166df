"""QUIC peers for the system tests: Caddy, ngtcp2's example client, and hand-made Initial packets."""

import contextlib
import hashlib
import hmac
import json
import os
import shutil
import socket
import ssl
import subprocess
from pathlib import Path
from typing import Any, Sequence

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from harness.lab import BALANCER, DIE_WITH_PARENT, SLOW, Process, inside, wait_until

V1, V2 = 1, 0x6B3343CF
SALTS = {V1: "38762cf7f55934b34d179ae6a4c80cadccbb7f0a", V2: "0dede3def700a6db819381be6e269dcbf9bd2ed9"}

needs_client = pytest.mark.skipif(not shutil.which("gtlsclient"), reason="needs gtlsclient from ngtcp2-client")
needs_caddy = pytest.mark.skipif(not shutil.which("caddy"), reason="needs Caddy")


def start_caddy(site: Any, name: str, files: Path) -> Process:
    """Starts an HTTP/3 server. /name returns its name, and other paths come from `files`."""
    folder = site.folder / name
    folder.mkdir(exist_ok=True)
    ca = site.authority.folder
    routes = [{"match": [{"path": ["/name"]}], "handle": [{"handler": "static_response", "body": name}]},
              {"handle": [{"handler": "file_server", "root": str(files)}]}]
    server = {"listen": [":443"], "automatic_https": {"disable": True},
              "tls_connection_policies": [{}], "routes": routes}
    certificate = {"certificate": str(ca / f"{name}.pem"), "key": str(ca / f"{name}.key")}
    (folder / "caddy.json").write_text(json.dumps({
        "admin": {"disabled": True},
        "apps": {"http": {"servers": {"lab": server}}, "tls": {"certificates": {"load_files": [certificate]}}}}))
    environment = {**os.environ, "HOME": str(folder), "XDG_DATA_HOME": str(folder), "XDG_CONFIG_HOME": str(folder)}
    caddy = Process(site.machine(name), folder, "caddy", "run", "--config", f"{folder}/caddy.json", env=environment)
    site.backends[name] = caddy
    wait_until(lambda: "serving initial configuration" in caddy.log(), 30, f"Caddy on {name}")
    return caddy


def with_hosts(folder: Path, address: str, name: str) -> list[str]:
    """Returns a command prefix under which `name` resolves. gtlsclient sends only its host argument as SNI."""
    (folder / "hosts").write_text(f"{address} {name}\n")
    script = 'mount --bind "$0" /etc/hosts && exec "$@"'
    return [*DIE_WITH_PARENT, "unshare", "--mount", "sh", "-c", script, str(folder / "hosts")]


class Download:
    """Fetches one path over one HTTP/3 connection. The client never reconnects."""

    def __init__(self, folder: Path, path: str, *options: str, address: str = BALANCER) -> None:
        name = "aegisagent.ai"
        folder.mkdir(exist_ok=True)
        self.file = folder / path.rsplit("/", 1)[1]
        self.file.unlink(missing_ok=True)
        self.popen = subprocess.Popen(
            [*with_hosts(folder, address, name), "gtlsclient", "--quiet", "--exit-on-all-streams-close",
             f"--download={folder}", f"--timeout={int(30 * SLOW)}s", f"--handshake-timeout={int(30 * SLOW)}s",
             *options, name, "443", f"https://{name}{path}"], stdin=subprocess.DEVNULL)

    def size(self) -> int:
        return self.file.stat().st_size if self.file.exists() else 0

    def wait(self, seconds: float = 100) -> Path:
        try:
            assert self.popen.wait(seconds * SLOW) == 0
        finally:
            self.end()
        return self.file

    def end(self) -> None:
        self.popen.kill()
        self.popen.wait()


def checksum(path: Path) -> str:
    digest = hashlib.sha256()
    with open(path, "rb") as file:
        while block := file.read(1 << 20):
            digest.update(block)
    return digest.hexdigest()


def client_hello(name: str) -> bytes:
    """Returns a ClientHello message without its record header."""
    context, sent = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    context.set_alpn_protocols(["h3"])
    context.set_ecdh_curve("prime256v1")  # a post-quantum key share would not fit in one datagram
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname=name).do_handshake()
    return sent.read()[5:]


def varint(value: int) -> bytes:
    return (0x80000000 | value).to_bytes(4, "big")


def crypto_frame(offset: int, data: bytes) -> bytes:
    return b"\x06" + varint(offset) + varint(len(data)) + data


def expand(secret: bytes, label: str, length: int) -> bytes:
    text = f"tls13 {label}".encode()
    return hmac.digest(secret, bytes([0, length, len(text)]) + text + b"\0\1", "sha256")[:length]


def long_header(kind: int, dcid: bytes, scid: bytes, version: int = V1) -> bytes:
    """`kind` is the type code of version 1."""
    code = (kind + (version == V2)) & 3
    return bytes([0xC3 | code << 4, *version.to_bytes(4, "big"), len(dcid), *dcid, len(scid), *scid])


def initial(dcid: bytes, frames: bytes, number: int = 0, version: int = V1, size: int = 1200,
            token: bytes = b"") -> bytes:
    """Returns a client's Initial packet, padded to `size`."""
    secret = expand(hmac.digest(bytes.fromhex(SALTS[version]), dcid, "sha256"), "client in", 32)
    prefix = "quicv2" if version == V2 else "quic"
    key, iv, hp = (expand(secret, f"{prefix} {label}", n) for label, n in (("key", 16), ("iv", 12), ("hp", 16)))
    header = long_header(0, dcid, b"client", version) + varint(len(token)) + token
    frames = frames.ljust(size - len(header) - 24, b"\0")
    header += varint(len(frames) + 20) + number.to_bytes(4, "big")
    payload = AESGCM(key).encrypt((int.from_bytes(iv, "big") ^ number).to_bytes(12, "big"), frames, header)
    mask = Cipher(algorithms.AES(hp), modes.ECB()).encryptor().update(payload[:16])
    masked_number = bytes(a ^ b for a, b in zip(header[-4:], mask[1:]))
    return bytes([header[0] ^ mask[0] & 15]) + header[1:-4] + masked_number + payload


def udp_socket(address: str = BALANCER, source: str = "") -> socket.socket:
    s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    s.settimeout(10 * SLOW)
    s.bind((source, 0))
    s.connect((address, 443))
    return s


class UdpServer:
    """A bare UDP socket in place of a QUIC server."""

    def __init__(self, site: Any, name: str = "aegis-01") -> None:
        with inside(site.machine(name)):
            self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.settimeout(10 * SLOW)
        self.socket.bind(("", 443))
        site.others.append(self)

    def expect(self, datagrams: Sequence[bytes]) -> Any:
        """Asserts that these datagrams come next, and returns their source."""
        received = [self.socket.recvfrom(65536) for _ in datagrams]
        assert [data for data, _ in received] == list(datagrams)
        return received[0][1]

    def end(self) -> None:
        self.socket.close()


class Connection:
    """Sends what a balancer sees of a handshake between a client and a UdpServer."""

    def __init__(self, server: UdpServer, address: str = BALANCER, name: str = "aegisagent.ai") -> None:
        self.server, self.client, self.cid = server, udp_socket(address), os.urandom(8)
        first = initial(os.urandom(8), crypto_frame(0, client_hello(name)))
        self.client.send(first)
        self.peer = server.expect([first])
        self.reply(long_header(0, b"client", self.cid) + b"\0" + varint(100) + bytes(100))

    def reply(self, datagram: bytes) -> None:
        self.server.socket.sendto(datagram, self.peer)
        assert self.client.recv(65536) == datagram

    def send(self) -> bytes:
        datagram = b"\x40" + self.cid + os.urandom(40)
        self.client.send(datagram)
        return datagram

    def round_trip(self) -> None:
        self.peer = self.server.expect([self.send()])
        self.reply(b"\x40client" + os.urandom(1300))
