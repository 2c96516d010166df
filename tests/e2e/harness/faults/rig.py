"""Two or three balancers and three backend nodes, set up by `init` and `join`, with clients and a second cluster."""

import collections
import contextlib
import datetime
import random
import re
import socket
import ssl
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.faults import bounds, observer
from harness.faults.clients import Requests
from harness.faults.hosts import DATABASE_PORT, Host
from harness.faults.ledger import Ledger
from harness.faults.witness import Witness
from harness.lab import SLOW, Network, inside, ip_batch
from harness.labs.installed_lab import join_tokens
from harness.weather import Weather

ADDRESSES = {"gateway": 1, "client": 50, "database": 60, "lb-01": 10, "lb-02": 11, "lb-03": 12, "app-01": 13,
             "app-02": 14, "app-03": 15, "other": 16, "spare": 17}
VIPS, OTHER_VIP = ("10.10.10.100", "10.10.10.101"), "10.10.10.120"
BANNABLE = [f"10.10.10.{number}" for number in range(200, 206)]  # more addresses of the client


def write_certificate(path, host="*.example.org"):
    """It is valid at every time to which a clock jumps. Returns its PEM text."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.timezone.utc)
    name, years = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "lab")]), datetime.timedelta(days=3000)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1).not_valid_before(now - years)
    builder = builder.not_valid_after(now + years).add_extension(
        x509.SubjectAlternativeName([x509.DNSName(host)]), False)
    pem = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    path.write_bytes(pem + key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
                                             serialization.NoEncryption()))
    path.chmod(0o600)
    return pem.decode()


class Rig:
    """`drains` and `bans` are what the operator has set. A value of None may rightly have been lost."""

    def __init__(self, folder, seed, balancers, mtu, applies_revisions=False, may_be_retried=False):
        self.folder, self.seed, self.mtu, self.vips = folder, seed, mtu, VIPS
        self.balancer_names, self.is_pair = ["lb-01", "lb-02", "lb-03"][:balancers], balancers == 2
        self.applies_revisions, self.revisions, self.may_be_retried = applies_revisions, None, may_be_retried
        self.title, self.actions = f"seed {seed}, {balancers} balancers, MTU {mtu}", collections.Counter()
        self.notes = None  # see notes.py
        self.town = self  # for forward_lab.Connection
        self.random, self.random_bytes = random.Random(f"{seed} {mtu}"), random.Random(seed).randbytes
        self.network, self.violations, self.created = Network(ADDRESSES), [], time.monotonic()
        self.history, self.sessions, self.hosts, self.log_starts = folder / "history", [], [], {}
        self.drains, self.bans = {}, dict.fromkeys(BANNABLE, False)

    def note(self, text):
        observer.note(self.history, text)

    def begin_round(self, number):
        self.note(f"--- round {number}")
        self.log_starts = {host: len(host.log()) for host in self.hosts if host.popen}

    def report(self):
        """Returns the last round's logs, the history and the seed."""
        logs = [f"--- log of {host}\n{host.log()[self.log_starts.get(host, 0):][-8000:]}"
                for host in self.hosts if host.popen]
        stalls = [f"{observer.clock_time(stall.end)}     the machine stalled for {stall.end - stall.begin:.2f} s"
                  for stall in self.ledger.stalls()]
        history = sorted(self.history.read_text().splitlines() + stalls, key=lambda line: line[:12])
        return "\n".join([*logs, "--- history", *history, *self.findings(),
                          f"{self.title}: sh contrib/check --faults {self.seed}"])

    def summary(self):
        return "\n".join([self.title, self.ledger.summary(), f"actions: {dict(sorted(self.actions.items()))}",
                          *([f"applies: {dict(self.revisions.outcomes)}"] if self.revisions else [])])

    def machine(self, name):
        return self.network.machines[name]

    def __enter__(self):
        with contextlib.ExitStack() as self.stack:
            self.prepare_files()
            self.stack.enter_context(self.network)
            self.observer = observer.Observer(self.history, [*VIPS, OTHER_VIP])
            self.stack.callback(self.observer.close)
            self.witness = self.stack.enter_context(contextlib.closing(Witness()))
            self.ledger = Ledger(self)
            self.weather = Weather(self.network)
            self.balancers = [self.add_host(name, "balancer") for name in self.balancer_names]
            self.backends = [self.add_host(f"app-0{i}", "backend") for i in (1, 2, 3)]
            self.other, self.spare = self.add_host("other", "balancer"), self.add_host("spare", "backend")
            self.nodes, self.drains = self.balancers + self.backends, {host.name: False for host in self.backends}
            self.prepare_outsiders()
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *exception):
        return self.stack.__exit__(*exception)

    def prepare_files(self):
        self.certificate = self.folder / "site.pem"
        pem = write_certificate(self.certificate)
        self.contexts = {version: ssl.create_default_context(cadata=pem) for version in (1, 2)}
        self.contexts[2].set_alpn_protocols(["h2"])

    def add_host(self, name, role):
        self.hosts.append(host := Host(self, name, role))
        self.stack.callback(host.close)
        host.set_up_network()
        return host

    def prepare_outsiders(self):
        with inside(self.machine("client")):
            ip_batch(f"link set eth0 mtu {self.mtu}", *(f"address add {address}/24 dev eth0" for address in BANNABLE))
        with inside(self.machine("database")):
            ip_batch(f"link set eth0 mtu {self.mtu}")
            self.database = self.stack.enter_context(socket.create_server(("", DATABASE_PORT)))
        self.database.settimeout(10 * SLOW)

    def start(self):
        first, *others = self.nodes
        tokens = join_tokens(first.cluster_command("init", "--role=balancer", *(f"--vip={vip}/24" for vip in VIPS)))
        self.other_tokens = join_tokens(self.other.cluster_command("init", "--role=balancer", f"--vip={OTHER_VIP}/24"))
        self.other.start()
        first.start()
        first.joined_with = tokens["balancer"]
        for host in others:
            host.join(tokens[host.role])
            host.start()
        self.stack.callback(self.close_sessions)

    def start_clients(self):
        """The cluster must be complete. Its first election counts like any overlap of faults."""
        self.ledger.open(bounds.OVERLAP, begin=self.created).close()
        self.requests = self.stack.enter_context(contextlib.closing(Requests(self)))

    def close_sessions(self):
        while self.sessions:
            self.sessions.pop().close()

    def stop(self):
        """Every daemon must stop when asked, and no sanitizer may have reported anything."""
        self.requests.close()
        self.close_sessions()
        for host in self.hosts:
            host.end()
        assert not self.findings(), self.findings()

    def findings(self):
        return [f"{host}: {found[0]}" for host in self.hosts if host.popen
                and (found := re.search(r"(?m)^.*(Sanitizer:|runtime error:|BUG at).*", host.log()))]
