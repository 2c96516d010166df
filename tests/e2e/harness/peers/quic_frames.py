"""A minimal QUIC client that lets a test choose the frames of each packet. It verifies and retransmits nothing."""

import collections
import hashlib
import hmac
import io
import os
import socket
import time

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from harness.lab import SLOW
from harness.labs.quic_lab import SALTS, V1, crypto_frame, expand, long_header, varint

INITIAL, HANDSHAKE, APPLICATION = 0, 2, 4
PING, SOURCE_ID = b"\1", b"client"
# The frames that consist only of integers, and how many each has.
INTEGERS = {0: 0, 1: 0, 4: 3, 5: 2, 0x10: 1, 0x11: 2, 0x12: 1, 0x13: 1, 0x14: 1, 0x15: 2, 0x1e: 0}


def stream_frame(stream: int, offset: int, data: bytes, fin: bool = False) -> bytes:
    return bytes([0x0e | fin]) + varint(stream) + varint(offset) + varint(len(data)) + data


def sized(width: int, data: bytes) -> bytes:
    return len(data).to_bytes(width, "big") + data


def read_varint(data: io.BytesIO) -> int:
    first = data.read(1)[0]
    return int.from_bytes(bytes([first & 63]) + data.read((1 << (first >> 6)) - 1), "big")


def derive(secret: bytes, label: str, transcript: bytes = b"") -> bytes:
    info = b"\0\x20" + sized(1, f"tls13 {label}".encode()) + sized(1, hashlib.sha256(transcript).digest())
    return hmac.digest(secret, info + b"\1", "sha256")


def client_hello(share: bytes) -> bytes:
    limits = {4: 1 << 24, 5: 1 << 24, 7: 1 << 16, 9: 3}
    parameters = b"\x0f" + sized(1, SOURCE_ID) + b"".join(bytes([k, 4]) + varint(v) for k, v in limits.items())
    extensions = {10: sized(2, b"\0\x1d"), 13: sized(2, b"\4\3\x08\4"), 16: sized(2, b"\2h3"), 43: b"\2\3\4",
                  51: sized(2, b"\0\x1d" + sized(2, share)), 57: parameters}
    return b"\1" + sized(3, b"\3\3" + os.urandom(32) + b"\0\0\2\x13\1\1\0" + sized(2, b"".join(
        bytes([0, kind]) + sized(2, value) for kind, value in extensions.items())))


class Keys:
    def __init__(self, secret: bytes) -> None:
        self.secret, self.aead = secret, AESGCM(expand(secret, "quic key", 16))
        self.number = 0  # of the last packet opened; packets must arrive in order
        self.iv = int.from_bytes(expand(secret, "quic iv", 12), "big")
        self.mask = Cipher(algorithms.AES(expand(secret, "quic hp", 16)), modes.ECB()).encryptor().update

    def seal(self, header: bytes, number: int, frames: bytes) -> bytes:
        payload = self.aead.encrypt((self.iv ^ number).to_bytes(12, "big"), frames, header + number.to_bytes(4, "big"))
        mask = self.mask(payload[:16])
        first = header[0] ^ mask[0] & (15 if header[0] & 0x80 else 31)
        return bytes([first]) + header[1:] + (number ^ int.from_bytes(mask[1:5], "big")).to_bytes(4, "big") + payload

    def open(self, header: bytes, rest: bytes) -> tuple[int, bytes]:
        mask = self.mask(rest[4:20])
        first = header[0] ^ mask[0] & (15 if header[0] & 0x80 else 31)
        encoded = bytes(a ^ b for a, b in zip(rest[:1 + (first & 3)], mask[1:]))
        number = self.number = self.number + (int.from_bytes(encoded, "big") - self.number) % 256 ** len(encoded)
        return number, self.aead.decrypt((self.iv ^ number).to_bytes(12, "big"), rest[len(encoded):],
                                         bytes([first]) + header[1:] + encoded)


class FrameClient:
    def __init__(self, address: str, port: int) -> None:
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.connect((address, port))
        self.peer_id, self.number, self.acknowledged, self.acknowledged_from = os.urandom(16), -1, -1, -1
        secret = hmac.digest(bytes.fromhex(SALTS[V1]), self.peer_id, "sha256")
        self.keys = {INITIAL: [Keys(expand(secret, f"{side} in", 32)) for side in ("client", "server")]}
        self.crypto, self.streams = collections.defaultdict(bytearray), collections.defaultdict(bytearray)
        self.packets = collections.defaultdict(list)  # the numbers of the packets with each stream's data
        self.ended, self.unread, self.close_code, self.largest = set(), b"", None, 0

    def handshake(self) -> None:
        key = X25519PrivateKey.generate()
        transcript = client_hello(key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw))
        self.send(crypto_frame(0, transcript), INITIAL)
        self.until(lambda: self.crypto[INITIAL])
        share = bytes(self.crypto[INITIAL]).partition(b"\0\x33\0\x24\0\x1d\0\x20")[2][:32]
        transcript += self.crypto[INITIAL]
        secret = self.add_keys(HANDSHAKE, hmac.digest(bytes(32), bytes(32), "sha256"),
                               key.exchange(X25519PublicKey.from_public_bytes(share)), transcript)
        self.until(lambda: self.crypto[HANDSHAKE][-36:-32] == b"\x14\0\0\x20")
        transcript += self.crypto[HANDSHAKE]
        self.add_keys(APPLICATION, secret, bytes(32), transcript)
        proof = hmac.digest(expand(self.keys[HANDSHAKE][0].secret, "finished", 32),
                            hashlib.sha256(transcript).digest(), "sha256")
        self.send(crypto_frame(0, b"\x14" + sized(3, proof)), HANDSHAKE)
        self.until(lambda: self.streams)

    def add_keys(self, level: int, previous: bytes, material: bytes, transcript: bytes) -> bytes:
        secret = hmac.digest(derive(previous, "derived"), material, "sha256")
        name = "hs" if level == HANDSHAKE else "ap"
        self.keys[level] = [Keys(derive(secret, f"{side} {name} traffic", transcript)) for side in "cs"]
        return secret

    def send(self, frames: bytes, level: int = APPLICATION) -> None:
        frames = frames.ljust(1200 if level == INITIAL else 0, b"\0")
        header = b"\x43" + self.peer_id
        if level != APPLICATION:
            header = long_header(level, self.peer_id, SOURCE_ID) + bytes(level == INITIAL) + varint(len(frames) + 20)
        self.number += 1
        self.sock.send(self.keys[level][0].seal(header, self.number, frames))

    def deliver(self, frames: bytes, level: int = APPLICATION) -> None:
        """Sends a packet, and waits until the server acknowledges it or closes the connection."""
        if self.close_code is None:
            self.number += 1  # a gap is acknowledged at once
            self.send(PING + frames, level)
            self.until(lambda: self.acknowledged == self.number)

    def acknowledge(self, first: int, last: int) -> None:
        self.deliver(b"\2" + varint(last) + b"\0\0" + varint(last - first))

    def until(self, condition) -> None:
        """Reads packets until condition() is true or the connection is closed."""
        deadline = time.monotonic() + 10 * SLOW
        while not condition() and self.close_code is None:
            self.sock.settimeout(max(deadline - time.monotonic(), 0))
            self.read_packet(io.BytesIO(self.unread or self.sock.recv(65536)))

    def read_packet(self, data: io.BytesIO) -> None:
        first, level, length = data.read(1)[0], APPLICATION, -1
        data.read(len(SOURCE_ID) + (5 if first & 0x80 else 0))
        if first & 0x80:
            level, self.peer_id = first >> 4 & 3, data.read(data.read(1)[0])
            data.read(level == INITIAL)
            length = read_varint(data)
        header, rest, self.unread = data.getvalue()[:data.tell()], data.read(length), data.read()
        if level in self.keys:
            self.largest, payload = self.keys[level][1].open(header, rest)
            frames = io.BytesIO(payload)
            while kind := frames.read(1):
                self.read_frame(level, kind[0], frames)

    def read_frame(self, level: int, kind: int, data: io.BytesIO) -> None:
        def integers(count):
            return [read_varint(data) for _ in range(count)]

        if kind in (2, 3):
            self.acknowledged, _, ranges, first_range = integers(4)
            self.acknowledged_from = self.acknowledged - first_range  # no gap follows this packet
            integers(2 * ranges + 3 * (kind == 3))
        elif kind == 6:
            offset, length = integers(2)
            self.crypto[level][offset:offset + length] = data.read(length)
        elif 8 <= kind < 16:
            stream, offset = read_varint(data), read_varint(data) if kind & 4 else 0
            part = data.read(read_varint(data) if kind & 2 else -1)
            self.streams[stream][offset:offset + len(part)] = part
            self.packets[stream].append(self.largest)
            if kind & 1:
                self.ended.add(stream)
        elif kind == 0x18:
            data.read(integers(3)[2] + 16)
        elif kind in (0x1c, 0x1d):
            self.close_code = read_varint(data)
            data.read()
        else:
            integers(INTEGERS[kind])
