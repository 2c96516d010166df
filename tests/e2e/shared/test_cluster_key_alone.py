"""A member that has only the cluster key cannot forge, replay or read a revision.

The member follows doc/internals/shared-configuration.md. Each attempt has a control that succeeds, so the nodes refuse
it for the right reason."""

import base64
import contextlib
import os
import re
import time
import zlib
from hashlib import blake2b

import pytest
from nacl.signing import SigningKey

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, USERS, Cluster, site, web
from harness.peers.stranger import Stranger, pack, seal, unpack, unseal

pytestmark = pytest.mark.real_root
STATUS, PROPOSAL, INDEX, MESSAGE = 320, 321, 322, 80
ANNOUNCE, REQUEST, DATA, CHUNK = 1, 2, 3, 400
TRY, COMMIT = 1, 2  # permits
PHASE_CHECK, PHASE_TRY, PHASE_COMMIT, STEP_READY = 2, 3, 4, 2
NAME, REF = b"\3web", slice(6, 34)  # a permit and a proposal both have the revision's number, time and id there
SECRET = "open-sesame"


def digest(blob):
    return blake2b(blob, digest_size=16).digest()


def readable_text(blob):
    """Returns the blob, and whatever can be decompressed from any part of it."""
    text = blob
    for start in range(len(blob)):
        with contextlib.suppress(zlib.error):
            text += zlib.decompressobj().decompress(blob[start:])
    return text


class Member(Stranger):
    """Keeps every record and message, and fetches each revision that a node proposes."""

    def __init__(self, cluster):
        self.heard, self.proposals, self.chunks, self.blobs = [], [], {}, {}
        self.key = SigningKey.generate()
        keys = re.findall(r"(?m)^\w+ \S+ active$", cluster.nodes[0].path("/etc/aegislb/cluster.key").read_text())[0]
        super().__init__(cluster.machines.network.machines["lb-03"], "lb-03", cluster.machines.address("lb-03"),
                         cluster.nodes[0].address, keys, cluster="aegislb")

    def transfer(self, to, kind, name, offset=0, size=0, data=b""):
        nonce, plain = os.urandom(24), pack("1", kind) + name + pack("44", offset, size) + data
        return b"\1" + nonce + seal(plain, pack("188", 1, self.me.id, to), nonce, bytes(32))

    def take_record(self, id, epoch, version, before, key, value):
        super().take_record(id, epoch, version, before, key, value)
        self.heard.append(value)
        if key == PROPOSAL and value and id != self.me.id:
            self.proposals.append(value)
            self.say(self.members[id].name, MESSAGE, self.transfer(id, REQUEST, value[REF][12:]))

    def hear_message(self, m, kind, value):
        if kind != MESSAGE:
            return self.heard.append(value)
        plain = unseal(value[25:], pack("188", 1, m.id, self.me.id), value[1:25], bytes(32))
        name, (offset, _, data) = plain[1:17], unpack("44", plain[17:])
        if plain[0] == DATA:
            self.chunks.setdefault(name, {})[offset] = data
            if digest(blob := b"".join(chunk for _, chunk in sorted(self.chunks[name].items()))) == name:
                self.blobs[name] = blob
        elif blob := self.blobs.get(name):
            for at in range(offset, min(len(blob), offset + 8 * CHUNK), CHUNK):
                self.say(m.name, MESSAGE, self.transfer(m.id, DATA, name, at, len(blob), blob[at:at + CHUNK]))

    def fetch(self, ref):
        node = next(m for m in self.members.values() if m.name == "lb-01")
        return wait_until(lambda: self.blobs.get(ref[12:]) or self.say(
            node.name, MESSAGE, self.transfer(node.id, REQUEST, ref[12:])), 30, "the revision")

    def newest_commit(self, number):
        """Returns the genuine permit from a node's status."""
        status = wait_until(lambda: (value := self.record("lb-01", STATUS))[5:9] == pack("4", number) and value, 30,
                            "the status")
        return pack("11", 1, COMMIT) + status[1:33] + b"\0" + status[33:97]

    def forge_revision(self, number, text):
        """Returns the reference of a revision that the member's own key has signed."""
        now, text = int(time.time() * 1000), text.encode()
        files = pack("22", 1, 9) + b"site.conf\0" + pack("4", len(text)) + text + b"\0"
        blob = (b"ALBR\1\0" + NAME + pack("446", number, 0, now) + b"\6forger" + bytes(17) + bytes(self.key.verify_key)
                + bytes(24) + pack("4", len(files)) + zlib.compress(files))
        blob += self.key.sign(blake2b(b"aegislb admin signature 1\0revision\0" + blob).digest()).signature
        self.blobs[digest(blob)] = blob
        return pack("48", number, now) + digest(blob)

    def forge_permit(self, kind, ref, tickets=()):
        statement = pack("11", 1, kind) + NAME + ref + pack("1", len(tickets)) + b"".join(tickets)
        return statement + self.key.sign(b"aegislb permit\0" + statement).signature

    def admin_key(self):
        public = bytes(self.key.verify_key)
        return "admin1-" + base64.urlsafe_b64encode(public + digest(public)[:2]).decode().rstrip("=")

    def announce_index(self, *permits):
        entries = [pack("2", len(permit)) + permit + b"\6forger" + bytes(9) for permit in permits]
        index = pack("11", 1, len(entries)) + b"".join(entries) + b"\0"
        self.blobs[digest(index)] = index
        self.publish(INDEX, self.transfer(0, ANNOUNCE, digest(index)))

    def propose(self, phase, ref, permit=b""):
        self.publish(PROPOSAL, pack("11", 1, phase) + NAME + ref + pack("2", len(permit)) + permit)

    def claim_commit(self, permit):
        """Offers the revision as committed, in each place that can carry a permit."""
        self.announce_index(permit)
        self.publish(STATUS, b"\1" + NAME + permit[REF] + permit[-64:] + permit[REF] + bytes(28))
        self.propose(PHASE_COMMIT, permit[REF], permit)

    def await_tickets(self, ref, *names):
        """Returns the tickets once these nodes have checked the proposed revision."""
        def ticket(name):
            status = self.record(name, STATUS)
            return status[126:143] == pack("1", STEP_READY) + ref[12:] and status[143:151]
        return [wait_until(lambda: ticket(name), 60, f"the ticket of {name}") for name in names]


def test_forged_replayed_and_encrypted_revisions(tmp_path):
    with Cluster(tmp_path, balancers=3) as cluster:
        nodes, names = cluster.start(2), ("lb-01", "lb-02")
        member = Member(cluster)
        cluster.callback(member.end)
        wait_until(lambda: all(map(member.agrees_with, names)), 60, "the member to join")

        # Reading. The member can read a revision that is not encrypted.
        cluster.must_apply(web(mark="old"), "--unencrypted")
        old = member.newest_commit(2)
        assert b'body = "old"' in readable_text(member.fetch(old[REF]))
        private = site("wiki", f'auth = {{ users = "users"; realm = "{SECRET}"; }};')
        cluster.must_apply(web(private, mark="current"), files={"users": USERS})
        current = member.newest_commit(3)
        member.fetch(current[REF])
        assert nodes[0].apply(web(site("wiki", f'retries = "{SECRET}";')))[0] == 1  # the error quotes the value
        seen = b"".join(map(readable_text, [*member.heard, *member.blobs.values()]))
        assert SECRET.encode() not in seen and USERS.strip().encode() not in seen and b'"current"' not in seen

        def record_rollback():
            member.proposals.clear()
            assert "Rolled back" in nodes[0].apply(web(site("www", port=CLOSED_PORT), mark="rolled back"))[1]
            return next((p for p in member.proposals if p[1] == PHASE_TRY and p[REF][12:] in member.blobs), None)
        trial = wait_until(record_rollback, 60, "a recorded trial")
        assert cluster.mark() == "current"
        offsets = [len(node.log()) for node in nodes]

        def nothing_changes():
            wait_until(lambda: all(map(member.agrees_with, names)), 60, "the nodes to get the records")
            time.sleep(0.5)  # for a fetch and a load, which the logs would show at a later check too
            for node, offset in zip(nodes, offsets):
                assert node.mark() == "current"
                assert not re.search(r"trying revision|revision \d+ of web is active", node.log()[offset:])

        # Replay of an old commit, also under a higher number.
        member.claim_commit(old)
        nothing_changes()
        member.claim_commit(old[:6] + pack("4", 9) + old[10:])
        nothing_changes()
        # Replay of a trial. The nodes check the genuine revision again, but the permit is for other tickets.
        member.announce_index()
        member.publish(STATUS, b"")
        member.propose(PHASE_CHECK, trial[REF])
        tickets = member.await_tickets(trial[REF], *names)
        member.publish(PROPOSAL, trial)
        nothing_changes()
        # Forged permits for that revision, and a forged revision with a genuine and with a forged permit.
        member.propose(PHASE_TRY, trial[REF], member.forge_permit(TRY, trial[REF], tickets))
        nothing_changes()
        member.claim_commit(member.forge_permit(COMMIT, trial[REF]))
        nothing_changes()
        forged = member.forge_revision(5, web(mark="forged"))
        member.claim_commit(current[:6] + forged + current[34:])
        nothing_changes()
        member.claim_commit(member.forge_permit(COMMIT, forged))
        nothing_changes()

        # The control: the last attempt works as soon as the operator trusts the member's key.
        for node in nodes:
            node.output(f"aegisctl cluster admin-key add {member.admin_key()} && aegisctl reload")
        for node in nodes:
            wait_until(lambda: node.mark() == "forged", 60, f"{node} to accept the trusted key")
