"""The check of served certificates, and alerts that last for days. The tests step the nodes' wall clocks."""

import json
import re
from datetime import datetime, timedelta, timezone

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.clock import ShiftedClock, build_shift_library
from harness.lab import wait_until
from harness.labs.acme_cluster import CA_ADDRESS, AcmeCluster
from harness.labs.monitoring_lab import show
from harness.peers.api_mocks import Api, webhook
from harness.town import VIP

DAY = 86400
HOST = "aegisagent.ai"
HANGS = "while read -r line; do :; done"  # an order that neither succeeds nor fails


class Lab(AcmeCluster):
    """Nodes with their own clocks, 90-day certificates and a webhook."""

    def __init__(self, towns, backends):
        super().__init__(towns, backends=backends, pebble={"certificateValidityPeriod": 90 * DAY})
        self.hook, library = Api(webhook, CA_ADDRESS), build_shift_library(self.town.folder)
        for node in self.nodes:
            node.clock = ShiftedClock(node.folder, library)
            node.changes["top"] = ('alerts = { down_for = "1s"; up_for = "1s";'
                                   f'targets = ( {{ type = "webhook"; url = "{self.hook.url}/"; }} ); }};')

    def run(self, **changes):
        for node in self.nodes:
            node.start(prefix=node.clock.prefix(), **changes)
        return self.nodes[0]

    def set_day(self, day):
        for node in self.nodes:
            node.clock.set(day * DAY)

    def write_certificate(self, name, days_left, lifetime=90):
        key, end = ec.generate_private_key(ec.SECP256R1()), datetime.now(timezone.utc) + timedelta(days_left)
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        cert = x509.CertificateBuilder(subject, subject, key.public_key(), 1, end - timedelta(lifetime), end)
        cert = cert.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), False).sign(key, hashes.SHA256())
        pem = cert.public_bytes(Encoding.PEM) + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return str(self.write_secret(f"{name}.pem", pem.decode()))

    def alerts(self):
        return [r.body for r in self.hook.accepted if r.body["kind"] in ("certificate", "renewal_failing")]

    def wait_alerts(self, n):
        """Waits for `n` notifications and empty queues. Returns the severity of each one, or "resolved"."""
        wait_until(lambda: len(self.alerts()) >= n, 40, f"{n} notifications")
        wait_until(lambda: not any(queued(node) for node in self.nodes if node.running()), 30, "empty queues")
        return [a["severity"] if a["status"] == "firing" else a["status"] for a in self.alerts()]


@pytest.fixture
def labs(towns):
    made = []

    def make(backends=1):
        made.append(Lab(towns, backends))
        return made[-1]
    yield make
    for lab in made:
        lab.hook.end()
        lab.end()


def queued(node):
    return show(node, "alerts")["targets"][0]["queued"]


def listed(node, kind="certificate"):
    return {p["subject"]: p["severity"] for p in show(node, "problems")["problems"] if p["kind"] == kind}


def wait_ticks(node, n):
    """Waits until the node has run for `n` more seconds. It evaluates its alerts in each."""
    def uptime():
        return int(re.search(r"^Uptime_sec: (\d+)", node.ask("show info"), re.M)[1])
    end = uptime() + n
    wait_until(lambda: uptime() >= end, 30, f"{n} ticks")


def files(*paths):
    return f"certificates = {json.dumps(paths)};"


def test_failing_renewals_are_repeated_daily_and_turn_critical(labs):
    lab = labs()
    node = lab.run()
    lab.wait_shared()
    lab.ca.stop()
    lab.set_day(63)
    node.wait_state("failing")
    for n, day in enumerate((64, 65.1, 80, 81.1, 82.2, 91), 1):
        lab.set_day(day)
        severities = lab.wait_alerts(n)
        wait_until(lambda: "notice" not in listed(node).values(), 30, "the end of the grace period")
    assert severities == 3 * ["warning"] + 3 * ["critical"]
    assert {(a["kind"], a["subject"]) for a in lab.alerts()} == {("renewal_failing", HOST)}
    assert len({a["id"] for a in lab.alerts()}) == 6


def test_overdue_certificate_is_reported_although_no_order_fails(labs):
    lab = labs()
    node = lab.run()
    lab.wait_shared()
    node.end()
    node.wrap_helper(f"""read -r job; case $job in *'"job":"order"'*) {HANGS};; esac""")
    lab.set_day(77)
    lab.run().wait_state("ordering")
    wait_ticks(node, 3)
    assert list(listed(node).values()) == ["notice"] and not lab.alerts()
    lab.set_day(77.1)
    assert lab.wait_alerts(1) == ["warning"]
    lab.set_day(82)
    assert lab.wait_alerts(2) == ["warning", "critical"]
    assert {a["kind"] for a in lab.alerts()} == {"certificate"}


def test_first_order_is_no_fault_for_an_hour(labs):
    lab = labs()
    lab.nodes[0].wrap_helper(HANGS)
    node = lab.run()
    node.wait_state("ordering")
    wait_ticks(node, 8)
    assert listed(node) == {HOST: "notice"} and not lab.alerts()
    lab.set_day(0.03)
    node.reload()
    lab.set_day(0.05)
    assert lab.wait_alerts(1) == ["critical"]
    assert listed(node) == {HOST: "critical"}


def test_pair_repeats_once_a_day_even_with_a_wrong_clock(labs):
    lab = labs(2)
    lab.run(tls=files(lab.write_certificate(HOST, 5)))
    lab.wait_alerts(1)
    lab.set_day(1.1)
    assert lab.wait_alerts(2) == 2 * ["critical"]
    sender, other = sorted(lab.nodes, key=lambda node: node.name != lab.alerts()[-1]["node"])
    sender.clock.set(200 * DAY)
    lab.wait_alerts(3)
    wait_ticks(other, 3)
    assert len(lab.alerts()) == 3
    sender.end()
    lab.wait_alerts(4)
    other.end()
    other.clock.set(2.2 * DAY)
    other.start(prefix=other.clock.prefix())
    assert lab.wait_alerts(5) == 5 * ["critical"]


def test_default_certificate_behind_a_cdn_is_not_repeated(labs):
    lab = labs()
    default, own = lab.write_certificate("default.example", -1), lab.write_certificate(HOST, 300, 3650)
    node = lab.run(tls=files(default, own), hosts=f'"{HOST}", "cdn.example"')
    assert listed(node) == {default: "critical"}
    assert listed(node, "certificate_mismatch") == {"cdn.example": "notice"}
    lab.wait_alerts(1)
    lab.set_day(287)
    assert lab.wait_alerts(2) == ["critical", "warning"]
    assert [a["subject"] for a in lab.alerts()] == [default[:127], own[:127]]


def test_many_certificates_get_ten_reminders(labs):
    lab = labs()
    hosts = [f"h{i}.example" for i in range(12)]
    node = lab.run(tls=files(*(lab.write_certificate(host, 5) for host in hosts)), hosts='"*.example"')
    lab.wait_alerts(12)
    lab.set_day(1.1)
    wait_ticks(node, 2)
    assert len(lab.wait_alerts(22)) == 22
    assert lab.alerts()[-1]["summary"].startswith("1 of 12 certificate alerts")


def test_forwarded_host_without_a_certificate(labs):
    """Without tls_keys, the first node cannot fetch the certificate of the second node's host."""
    lab = labs(2)
    first, second = lab.nodes
    second.changes["hosts"] = f'"code.{HOST}"'
    lab.run(more=f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );')
    wait_until(lambda: listed(first) == {f"code.{HOST}": "critical"}, 60, "the problem")
    assert f"code.{HOST}".encode() not in first.served(f"code.{HOST}")
    lab.wait_alerts(2)
    assert {a["subject"] for a in lab.alerts()} == {HOST, f"code.{HOST}"}


def test_target_that_returns_after_days_gets_each_firing_alert_once(labs):
    lab = labs()
    lab.hook.respond = lambda _: (503, None)
    daily, once = lab.write_certificate(HOST, 5), lab.write_certificate("unused.example", -1)
    node = lab.run(tls=files(daily, once, lab.write_certificate("fixed.example", -1)))
    wait_until(lambda: queued(node) >= 3 and lab.hook.requests, 30, "a failed delivery")
    lab.write_certificate("fixed.example", 60)
    wait_until(lambda: "resolved: " in node.log(), 30, "the recovery")
    lab.set_day(2)
    wait_until(lambda: show(node, "alerts")["targets"][0]["dropped"] >= 2, 30, "the ended alert to be dropped")
    wait_ticks(node, 2)
    lab.hook.respond = webhook
    node.ask("alert test")  # ends the backoff
    assert lab.wait_alerts(2) == 2 * ["critical"]
    assert {a["subject"] for a in lab.alerts()} == {daily[:127], once[:127]}
