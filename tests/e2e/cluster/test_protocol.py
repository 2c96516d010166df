"""Another implementation can be written from doc/internals/protocol.md: stranger.py was, and here it is a node among real ones. What
records, messages and items mean is read and written here, from the same page."""

import hashlib
import json
import socket
from ipaddress import ip_address

import pytest

from harness import lab
from harness.lab import wait_until
from harness.peers.stranger import Stranger, each, hash_of, pack, siphash, unpack
from harness.town import VIP, Town

NODE, CLAIMS, VIPS, LIMITS, HEALTH = 1, 2, 3, range(4, 13), 16  # records
OFFER, ACCEPT, MOVE, REFUSE, SYNC, SYNCED, CLAIM, GRANT, DENY, CONNECT_FAILED = *range(1, 10), 16  # messages
VOTER, SERVER, BAN = 1, 2, 3  # items
STRANGER = "10.10.10.12"


def address_of(ip):
    h = 2166136261
    for byte in bytes(10) + b"\xff\xff" + ip_address(ip).packed:
        h = (h ^ byte) * 16777619 % 2**32
    return h


class Balancer(Stranger):
    """It votes, and takes the address when that is offered. Terms up to `seen` are too low for it."""

    seen, voted, held, seq, said = 0, None, 0, 0, ()

    def claims(self):
        head = pack("112442", 1, 1 | 4, 1, self.me.claim[0] % 2**32, self.seq, 1)
        return head + pack("4621", address_of(VIP), self.held, 1, self.held > 0)

    def hold(self, term):
        """0: it lets go."""
        self.held, self.seq = term, self.seq + 1
        self.publish(CLAIMS, self.claims())

    def say(self, name, kind, value):
        self.said += kind,
        super().say(name, kind, value)

    def hear_message(self, m, kind, value):
        if kind == SYNC:
            self.say(m.name, SYNCED, value[:4] + pack("2", len(self.claims())) + self.claims() + pack("6", self.seen))
        elif kind in (CLAIM, OFFER):
            self.decide(m, kind, value[:10], unpack("46", value)[1])

    def decide(self, m, kind, what, term):
        is_low = term <= self.seen and (term, m.id) != self.voted
        if kind == CLAIM and is_low:
            self.say(m.name, DENY, what + pack("68", self.seen, 0))
        elif kind == CLAIM:
            self.seen, self.voted = term, (term, m.id)
            self.say(m.name, GRANT, what + pack("2", 2))
        elif is_low:
            self.say(m.name, REFUSE, what + pack("116", 0, 5, self.seen))
        else:
            self.hold(term)
            self.say(m.name, ACCEPT, what + pack("4", self.seq))


@pytest.fixture
def town(tmp_path):
    with Town(tmp_path, balancers=3, profile="slow") as town:  # a node in Python may be late
        yield town


@pytest.fixture
def join(town):
    """Has a stranger run in the place of lb-03, and waits until it and these nodes know the same."""
    joined = []

    def join(kind, *names):
        peer = town.nodes[names[0]].address
        s = kind(town.machine("lb-03"), "stranger", STRANGER, peer, town.keys, is_balancer=kind is Balancer)
        joined.append(s)
        s.publish(NODE, pack("114", 3, 4, s.active) + pack("114", 4, 4, s.active))
        if kind is Balancer:
            at = bytes(10) + b"\xff\xff" + ip_address(STRANGER).packed + pack("2", 7946)
            s.set(VOTER, pack("8", s.me.id), pack("11", 1, 1) + at + b"stranger")
        for name in names:
            town.wait_state("stranger", "alive", name, seconds=30)
            wait_until(lambda: s.agrees_with(name), 30, f"{name} and the stranger to know the same")
        return s
    yield join
    for s in joined:
        s.end()


def start(town, **changes):
    return town.nodes["lb-01"].start(peers=[f"{STRANGER}:7946"], **changes)


def fields(record):
    """Those of NODE."""
    found = {}
    while record:
        kind, length, record = unpack("11", record)
        found[kind], record = record[:length], record[length:]
    return found


def test_it_joins_and_reads_what_a_node_says_of_itself(town, join):
    node = start(town)
    s = join(Stranger, "lb-01")
    member = next(m for m in node.cluster()["members"] if m["name"] == "stranger")
    assert (member["address"], member["role"], member["version"]) == (f"{STRANGER}:7946", "backend", "stranger")
    said = fields(s.record("lb-01", NODE))
    assert said[1][:8].hex() == node.cluster()["members"][0]["config_digest"]
    assert said[3] == said[4] == bytes.fromhex(town.keys.split()[0])

    def is_claimed():
        version, _, _, _, _, n, claims = unpack("112442", s.record("lb-01", CLAIMS))
        return (version, n, claims) == (1, 1, pack("4621", address_of(VIP), node.cluster()["vips"][0]["term"], 100, 1))
    wait_until(is_claimed, 30, "the only voter to claim the address")

    def is_held():
        length, ip, since, interface = unpack("146", s.record("lb-01", VIPS))
        return (length, ip_address(ip), interface) == (4, ip_address(VIP), b"\4eth0") and since > 0
    wait_until(is_held, what="the address on an interface")


def test_what_is_said_for_all_holds_whoever_says_it(town, join):
    node = start(town)
    node.ask("ban 192.0.2.0/24 for 1h knocks too often")
    s = join(Stranger, "lb-01")
    assert s.item(BAN, b"192.0.2.0/24") == b"3600000 knocks too often"
    assert s.item(VOTER, pack("8", hash_of("aegis\0lb-01")))[:2] == b"\1\1"
    wait_until(lambda: s.item(VOTER, pack("8", s.me.id))[:2] == b"\1\4", what="it to be found no balancer")
    node.ask("set server aegis/aegis-01 state drain")
    node.ask("unban 192.0.2.0/24")
    wait_until(lambda: s.item(SERVER, b"admin aegis/aegis-01") == b"drain", what="the drain")
    wait_until(lambda: s.item(BAN, b"192.0.2.0/24") == b"", what="the end of the ban")

    s.set(BAN, b"2001:db8::/32", b"3600000 says a stranger", life_ms=3600000)
    s.set(SERVER, b"admin aegis/aegis-01", b"maint")
    wait_until(lambda: "says a stranger" in node.ask("show bans"), what="its ban")
    wait_until(lambda: json.loads(node.ask("show health json"))[0]["admin"] == "maint", what="its word on the server")
    wait_until(lambda: s.agrees_with("lb-01"), 30, "both to know the same again")


def test_they_tell_each_other_how_they_see_a_server(town, join):
    server = hash_of("aegis/aegis-01")
    with socket.create_server(("10.10.10.50", 9)) as listener:
        listener.settimeout(30 * lab.SLOW)
        node = start(town, servers='{ name = "aegis-01"; address = "10.10.10.50:9"; }', health='send = "x"; interval = "1h";')
        listener.accept()[0].close()
        s = join(Stranger, "lb-01")
        wait_until(lambda: s.record("lb-01", HEALTH), 30, "the first check to be told")
        version, length, entries = unpack("11", s.record("lb-01", HEALTH))
        [(*seen, at, _)] = each("811242", entries)
        assert (version, length, seen) == (1, 18, [server, 1, 1, 0]) and at > 0
        s.say("lb-01", CONNECT_FAILED, pack("81", server, 2))
        listener.accept()[0].close()  # the next check would be due in an hour
        s.publish(HEALTH, pack("11", 1, 18) + pack("811242", server, 2, 2, 0, at, 0))

        def views():
            return {v["node"]: (v["state"], v["last"]) for v in json.loads(node.ask("show health json"))[0]["views"]}
        wait_until(lambda: views().get("stranger") == ("DOWN", "connect refused"), what="its view")


def test_what_a_common_limit_let_through_is_told_by_hashes(town, join):
    node = start(town, timeouts='}; rate_limit = { connections = 1000; per = "1s"; store = "cluster";')
    s = join(Stranger, "lb-01")
    assert all(s.record("lb-01", key) == b"\1\x10" for key in LIMITS)
    socket.create_connection((node.address, 443), 10 * lab.SLOW).close()
    secret = hashlib.blake2b(key=s.keys[s.active], salt=b"\1", person=b"limits..", digest_size=32).digest()
    halves = [int.from_bytes(secret[i:i + 8], "little") for i in (0, 8)]
    entry = pack("844", siphash(*halves, b"\4" + ip_address("10.10.10.50").packed + bytes(4)), hash_of("phttps") >> 32, 1)
    wait_until(lambda: s.record("lb-01", LIMITS[0]) == b"\1\x10" + entry, what="one connection of this machine")


def test_an_address_is_claimed_and_handed_over_by_its_vote(town, join):
    """Of two voters that hear each other both are asked."""
    node = start(town)
    assert not node.cluster()["quorum"]["met"]
    s = join(Balancer, "lb-01")

    def wait_owner(name, term, *said):
        def has_owner():
            vip = node.cluster()["vips"][0]
            return (vip["owner"], vip["term"]) == (name, term)
        wait_until(has_owner, 30, f"{name} to have the address")
        wait_until(lambda: set(s.said) >= set(said), what="the last message, which follows its claim")
        assert set(s.said) - {SYNCED} == set(said)
        s.said = ()
    wait_owner("lb-01", 1, GRANT)
    s.hold(0)
    s.seen = 100
    s.say("lb-01", MOVE, pack("48", address_of(VIP), s.me.id))
    wait_owner("stranger", 101, MOVE, REFUSE, ACCEPT)
    wait_until(lambda: not node.holds(), what="lb-01 to let go of it")
    s.seen = 200
    s.hold(0)
    wait_owner("lb-01", 201, DENY, GRANT)
    assert "stopped voting" in node.ask("leave"), "it said that it stays"


def test_a_member_is_dead_by_its_vote(town, join):
    """Of two judges one is no majority."""
    town.start("lb-01", "lb-02")
    join(Stranger, "lb-01", "lb-02")
    town.nodes["lb-02"].kill()
    town.wait_state("lb-02", "dead", "lb-01", seconds=30)
