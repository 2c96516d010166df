"""A node that was written from doc/internals/protocol.md and nothing else, to show that the page is enough.

It is what the page calls a small node: it joins, beats, votes, and holds the same members, records and items as the others.
What these mean is for who uses it (test_protocol.py)."""

import base64
import os
import socket
import threading
import time
from hashlib import blake2b

from nacl.bindings import (crypto_aead_xchacha20poly1305_ietf_decrypt as unseal,
                           crypto_aead_xchacha20poly1305_ietf_encrypt as seal, crypto_shorthash_siphash24)
from nacl.exceptions import CryptoError

from harness.lab import inside

BEAT, CHALLENGE, ECHO, SELF, MEMBER, VOTES, DEATHS, SUMMARY, FORGET, DIRECT = range(1, 11)
RECORD, DIGEST, WANT, ITEM, BUCKETS, LIST = 0x10, 0x11, 0x12, 0x18, 0x19, 0x1a
ALIVE, DEAD, LEFT = range(3)
PORT, BEAT_S, SILENT_S = 7946, 0.2, 3  # of the profile `slow`
END = 2**64 - 1


def pack(sizes, *numbers):
    """Numbers of so many bytes each: "48" is a u32 and a u64."""
    return b"".join(n.to_bytes(int(size), "big") for size, n in zip(sizes, numbers, strict=True))


def unpack(sizes, data):
    """Such numbers, and what follows them."""
    numbers = []
    for size in map(int, sizes):
        if len(data) < size:
            raise ValueError("too short")
        numbers.append(int.from_bytes(data[:size], "big"))
        data = data[size:]
    return *numbers, data


def each(sizes, data):
    while data:
        *numbers, data = unpack(sizes, data)
        yield numbers


def tlv(kind, body):
    return pack("12", kind, len(body)) + body


def tlvs_in(data):
    while data:
        kind, length, data = unpack("12", data)
        yield kind, data[:length]
        data = data[length:]


def hash_of(text):
    return int.from_bytes(blake2b(text.encode(), digest_size=16).digest()[:8], "big")


def siphash(a, b, data):
    return int.from_bytes(crypto_shorthash_siphash24(data, a.to_bytes(8, "little") + b.to_bytes(8, "little")), "little")


def mix(x):
    x = x + 0x9e3779b97f4a7c15 & END
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9 & END
    x = (x ^ x >> 27) * 0x94d049bb133111eb & END
    return x ^ x >> 31


class Item:
    def __init__(self, stamp, node, life_ms, kind, key, value):
        self.stamp, self.node, self.kind, self.key, self.value = stamp, node, kind, key, value
        self.until = time.monotonic() + life_ms / 1000 if life_ms else None
        self.place = siphash(0x6974656d73, 1, pack("1", kind) + key)

    def rank(self):
        return self.stamp, self.node, not self.value, self.value

    def body(self, life_ms=0):
        return pack("88811", self.stamp, self.node, life_ms, self.kind, len(self.key)) + self.key + self.value

    def body_now(self):
        return self.body(max(1, int((self.until - time.monotonic()) * 1000)) if self.until else 0)

    def hash(self):
        return siphash(0x6974656d73, 2, self.body())


class Member:
    """What is known of a node, this one included."""

    def __init__(self, id, name, address, claim):
        self.id, self.name, self.address, self.claim = id, name, address, claim  # epoch, incarnation, state
        self.session, self.floor, self.seen = None, 0, set()  # the epoch that it proved, and the sequences
        self.heard = time.monotonic()
        self.clock, self.clock_at, self.hashes = 0, 0, None  # of its last beat
        self.version, self.records = 0, {}  # key -> (version, value)

    def takes(self, sequence):
        """Each once."""
        if sequence <= self.floor or sequence in self.seen:
            return False
        self.floor = max(self.floor, sequence - 1024)
        self.seen = {n for n in self.seen if n > self.floor} | {sequence}
        return True

    def records_after(self, version):
        before = max((v for v, _ in self.records.values() if v <= version), default=0)
        for (v, value), key in sorted((record, key) for key, record in self.records.items()):
            if v > version:
                yield pack("86662", self.id, self.claim[0], v, before, key) + value
                before = v


class Stranger:
    """Runs on a machine of the lab until it is ended."""

    def __init__(self, machine, name, address, peer, keys, cluster="aegis", is_balancer=False):
        lines = [line.split() for line in keys.splitlines()]
        self.keys = {int(key, 16): base64.b64decode(secret) for key, secret, _ in lines}
        self.active = next(int(key, 16) for key, _, state in lines if state == "active")
        self.cluster, self.peer, self.is_balancer = hash_of("cluster\0" + cluster), (peer, PORT), is_balancer
        self.me = Member(hash_of(f"{cluster}\0{name}"), name, (address, PORT), (int(time.time() * 1000), 0, ALIVE))
        self.members, self.items = {self.me.id: self.me}, {}
        self.nonces, self.sequence, self.beats, self.listening = [(0, b""), (0, b"")], 0, 0, time.monotonic()
        with inside(machine):
            self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            self.lifelines = socket.create_server(self.me.address)  # its kernel takes them, and ends them
        self.udp.bind(self.me.address)
        self.lock, self.ended = threading.RLock(), False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        due = time.monotonic()
        while not self.ended:
            now = time.monotonic()
            if now >= due:
                self.listening = now if now - due > 2 * BEAT_S else self.listening
                due = now + BEAT_S
                with self.lock:
                    self.beat(now)
            self.udp.settimeout(max(0.001, due - time.monotonic()))
            try:
                datagram, source = self.udp.recvfrom(2048)
                with self.lock:
                    self.receive(datagram, source)
            except (TimeoutError, ValueError, LookupError, CryptoError):
                pass

    def end(self):
        self.ended = True
        self.thread.join()
        self.udp.close()
        self.lifelines.close()

    # --- datagrams and sessions ---

    def send(self, to, address, tlvs):
        """To a node's id; 0: to whoever is there."""
        self.sequence += 1
        header = pack("211488", 0xae91, 1, not to, self.active, self.cluster, self.me.id) + os.urandom(24)
        payload = pack("88", self.me.claim[0], self.sequence) + tlvs
        self.udp.sendto(header + seal(payload, header + pack("8", to), header[24:], self.keys[self.active]), address)

    def tell(self, m, kind, body):
        self.send(m.id, m.address, tlv(kind, body))

    def others(self, *states):
        return [m for m in self.members.values() if m is not self.me and m.claim[2] in states]

    def receive(self, datagram, source):
        magic, version, flags, key, cluster, sender, _ = unpack("211488", datagram)
        if (magic, version, cluster) != (0xae91, 1, self.cluster) or flags > 3 or key not in self.keys:
            return
        is_addressed = not flags & 1
        bound = datagram[:48] + pack("8", self.me.id if is_addressed else 0)
        epoch, sequence, payload = unpack("88", unseal(datagram[48:], bound, datagram[24:48], self.keys[key]))
        tlvs, m = list(tlvs_in(payload)), self.members.get(sender)
        if is_addressed and m and m.session == epoch:
            if not m.takes(sequence):
                return
            m.heard = time.monotonic()
            for kind, body in tlvs:
                self.take(m, kind, body)
        self.shake_hands(sender, source, is_addressed, epoch, sequence, dict(tlvs))

    def challenge(self, m=None, epoch=0):
        now = time.monotonic()
        if now - self.nonces[0][0] > 1:
            self.nonces = [(now, os.urandom(16)), self.nonces[0]]
        top = max(m.seen, default=m.floor) if m and m.session else 0
        return tlv(CHALLENGE, self.nonces[0][1] + pack("668", epoch, m.claim[0] if m else 0, top))

    def shake_hands(self, sender, source, is_addressed, epoch, sequence, tlvs):
        answer = b""
        if CHALLENGE in tlvs:
            _, known, top, _ = unpack("668", tlvs[CHALLENGE][16:])
            if is_addressed and (known, top) > (self.me.claim[0], self.sequence):
                self.go_above(known)
            answer = tlv(ECHO, tlvs[CHALLENGE][:16]) + tlv(SELF, self.about_me())
        if is_addressed and SELF in tlvs and any(tlvs.get(ECHO) == n and time.monotonic() - at < 2 for at, n in self.nonces):
            self.hear_of(sender, epoch, ALIVE, tlvs[SELF], source)
            m = self.members[sender]
            if m.claim[0] == epoch != m.session:
                m.session, m.floor, m.seen, m.heard = epoch, sequence, set(), time.monotonic()
        m = self.members.get(sender)
        if (is_addressed or answer) and not (m and m.session == epoch):
            answer += self.challenge(m, epoch)
        if answer:
            self.send(sender, source, answer)

    # --- members ---

    def about_me(self):
        """The body of SELF; the others see where it comes from."""
        name = self.me.name.encode()
        head = pack("1114", 1, 1, self.is_balancer, self.me.claim[1]) + bytes(16) + pack("2", PORT)
        return head + pack("1", len(name)) + name + b"\x08stranger"

    def hear_of(self, id, epoch, state, about, source=None):
        """What SELF and MEMBER say."""
        _, _, _, incarnation, about = unpack("1114", about)
        port, length, rest = unpack("21", about[16:])
        if id not in self.members:
            address = source or (socket.inet_ntoa(about[12:16]), port)
            self.members[id] = Member(id, rest[:length].decode(), address, (epoch, incarnation, state))
        self.hear_claim(id, epoch, incarnation, state)

    def hear_claim(self, id, *claim):
        m = self.members.get(id)
        if not m or claim <= m.claim:
            return
        epoch, incarnation, state = claim
        if m is self.me and epoch > m.claim[0]:
            self.go_above(epoch)
        elif m is self.me:
            m.claim = epoch, incarnation + 1, ALIVE
        elif epoch > m.claim[0]:
            m.claim, m.session, m.version, m.records, m.heard = claim, None, 0, {}, time.monotonic()
        elif state != DEAD or self.is_silent(m):  # who hears it knows better
            m.claim = claim

    def go_above(self, epoch):
        self.me.claim = epoch + 1, 0, ALIVE

    def is_silent(self, m, silences=1):
        return time.monotonic() - max(m.heard, self.listening) > silences * SILENT_S

    # --- beats ---

    def beat(self, now):
        self.beats += 1
        for item in self.items.values():
            if item.until and now >= item.until:
                item.value, item.until = b"", None
        if self.beats % 4 == 1 and not any(m.address == self.peer and m.session for m in self.others(ALIVE)):
            self.send(0, self.peer, self.challenge())
        for m in self.others(ALIVE, DEAD) if self.beats % 4 == 0 else self.others(ALIVE):
            self.beat_to(m, now)
            if self.beats % 2 and m.hashes:
                self.compare(m)

    def beat_to(self, m, now):
        is_dead = m.claim[2] == DEAD
        heard = min(65535, int((now - m.heard) * 1000)) if m.session else 65535
        hold = int((now - m.clock_at) * 1e6) % 2**32 if m.clock_at else 0
        beat = pack("142444888", 4 * is_dead, self.me.claim[1], heard, int(now * 1e6) % 2**32, m.clock, hold, *self.hashes())
        accused = [o for o in self.others(ALIVE) if self.is_silent(o, 1 if o.session else 2)]
        accused += [o for o in self.others(DEAD) if self.is_silent(o) and not self.is_silent(o, 4)]
        votes = b"".join(pack("86182", o.id, o.claim[0], 1, self.me.id, 0) for o in accused)
        self.send(m.id, m.address, tlv(BEAT, beat) + tlv(VOTES, votes) + (self.challenge(m) if is_dead or not m.session else b""))

    def hashes(self):
        """Of members, records and items."""
        known = self.members.values()
        return [sum(mix(mix(mix(m.id) ^ m.claim[0]) ^ (m.claim[1] << 8 | m.claim[2])) for m in known) & END,
                sum(siphash(0x7265636f726473, 1, pack("866", m.id, m.claim[0], m.version)) for m in known if m.version) & END,
                sum(item.hash() for item in self.items.values()) & END]

    def compare(self, m):
        """Asks for what differs."""
        members, records, items = [own != its for own, its in zip(self.hashes(), m.hashes)]
        known = [self.members[id] for id in sorted(self.members)]
        if members:
            self.tell(m, SUMMARY, pack("188", 0, 0, END) + b"".join(pack("8641", o.id, *o.claim) for o in known))
        if records:
            self.tell(m, DIGEST, b"".join(pack("866", o.id, o.claim[0] if o.version else 0, o.version) for o in known))
        if items:
            buckets = [sum(i.hash() for i in self.items.values() if i.place >> 58 == b) & END for b in range(64)]
            self.tell(m, BUCKETS, pack("8" * 64, *buckets))

    # --- what is said in a session ---

    def take(self, m, kind, body):
        if kind == BEAT:
            flags, incarnation, _, m.clock, _, _, *m.hashes, _ = unpack("142444888", body)
            m.clock_at = m.heard
            self.hear_claim(m.id, m.claim[0], incarnation, LEFT if flags & 2 else ALIVE)
            if flags & 4:
                self.beat_to(m, m.heard)
        elif kind == MEMBER:
            self.hear_of(*unpack("861", body))
        elif kind in (DEATHS, SUMMARY):
            for claim in each("8641", body[17:] if kind == SUMMARY else body):
                self.hear_claim(*claim)
        elif kind == FORGET:
            id, epoch, _ = unpack("86", body)
            if id != self.me.id:
                self.members.pop(id, None)
            elif epoch >= self.me.claim[0]:
                self.go_above(epoch)
        elif kind == DIRECT:
            self.hear_message(m, body[0], body[1:])
        elif kind == RECORD:
            self.take_record(*unpack("86662", body))
        elif kind == WANT:
            for id, epoch, version in each("866", body):
                for record in self.members[id].records_after(version if epoch == self.members[id].claim[0] else 0):
                    self.tell(m, RECORD, record)
        elif kind == ITEM:
            *head, length, rest = unpack("88811", body)
            self.take_item(Item(*head, rest[:length], rest[length:]))
        elif kind == LIST:
            self.take_list(m, *unpack("188", body))

    def hear_message(self, m, kind, value):
        """For those who have an answer."""

    def take_record(self, id, epoch, version, before, key, value):
        m = self.members.get(id)
        if m and m is not self.me and epoch == m.claim[0] and before <= m.version < version:  # what overtook others comes again
            m.version, m.records[key] = version, (version, value)

    def take_item(self, item):
        known = self.items.get((item.kind, item.key))
        if not known or item.rank() > known.rank():
            self.items[item.kind, item.key] = item

    def take_list(self, m, is_answer, first, last, hashes):
        theirs = {h for h, in each("8", hashes)}
        own = {item.hash(): item for item in self.items.values() if first <= item.place <= last}
        for h in own.keys() - theirs:
            self.tell(m, ITEM, own[h].body_now())
        if theirs - own.keys() and not is_answer:
            self.tell(m, LIST, pack("188", 1, first, last) + b"".join(pack("8", h) for h in own))

    # --- for who uses it ---

    def publish(self, key, value):
        with self.lock:
            self.me.version, before = self.me.version + 1, self.me.version
            self.me.records[key] = self.me.version, value
            for m in self.others(ALIVE):
                self.tell(m, RECORD, *self.me.records_after(before))

    def record(self, name, key):
        """What that node says; b"": nothing."""
        with self.lock:
            return next((m.records.get(key, (0, b""))[1] for m in self.members.values() if m.name == name), b"")

    def set(self, kind, key, value, life_ms=0):
        with self.lock:
            stamp = self.items[kind, key].stamp + 1 if (kind, key) in self.items else 0
            item = Item(max(stamp, int(time.time() * 1000)), self.me.id, life_ms, kind, key, value)
            self.take_item(item)
            for m in self.others(ALIVE):
                self.tell(m, ITEM, item.body_now())

    def say(self, name, kind, value):
        """To that node alone."""
        with self.lock:
            for m in self.others(ALIVE):
                if m.name == name:
                    self.tell(m, DIRECT, pack("1", kind) + value)

    def item(self, kind, key):
        """Its value; b"": there is none."""
        with self.lock:
            return self.items[kind, key].value if (kind, key) in self.items else b""

    def agrees_with(self, name):
        """Whether both know the same."""
        with self.lock:
            return any(m.name == name and m.hashes == self.hashes() for m in self.others(ALIVE))
