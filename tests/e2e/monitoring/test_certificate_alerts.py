"""The check of served certificates, and alerts that last for days. The tests step the nodes' wall clocks."""

import json
import os
import re
import signal
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness import release
from harness.actors import AEGISLB
from harness.clock import Clock
from harness.lab import wait_until
from harness.labs.cluster.acme_cluster import CA_ADDRESS, AcmeCluster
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
        self.hook = Api(webhook, CA_ADDRESS)
        for node in self.nodes:
            node.clock = Clock(node.folder)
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
    assert list(listed(node).values()) == ["warning"]
    assert lab.wait_alerts(1) == ["warning"]
    lab.set_day(82)
    assert lab.wait_alerts(2) == ["warning", "critical"]
    assert {a["kind"] for a in lab.alerts()} == {"certificate"}
    node.end()
    lab.set_day(91)
    assert list(listed(lab.run()).values()) == ["critical"]


def test_late_renewal_window_delays_the_warning(labs):
    lab = labs()
    node = lab.run()
    lab.wait_shared()
    node.end()
    start = int(time.time()) + 79 * DAY
    info = {"event": "renewal_info", "supported": True, "start": start, "end": start + 60, "retry_after": 3600}
    node.wrap_helper(f"""read -r job; case $job in *'"job":"order"'*) {HANGS};; esac; echo '{json.dumps(info)}'""")
    lab.set_day(2)
    lab.run()
    wait_until(lambda: node.orders()[0]["ari"], 30, "the renewal window")
    lab.set_day(79.01)
    node.wait_state("ordering")
    assert not listed(node)
    lab.set_day(79.1)
    assert lab.wait_alerts(1) == ["warning"]


def test_queue_of_first_orders_is_no_fault_while_it_advances(labs):
    lab = labs()
    node, gate = lab.nodes[0], lab.town.folder / "gate"
    node.wrap_helper(f"""read -r job; case $job in *last.{HOST}*) {HANGS}; exit;; esac
        for i in $(seq 600); do [ -e {gate} ] && break; sleep 0.2; done
        exec 3<&0; mkfifo {node.folder}/$$; {{ printf '%s\\n' "$job"; exec cat <&3; }} >{node.folder}/$$ &
        exec $HELPER <{node.folder}/$$""")
    lab.run(hosts=f'"{HOST}", "last.{HOST}"')
    wait_ticks(node, 2)
    lab.set_day(0.03)
    gate.touch()
    wait_until(lambda: HOST not in listed(node), 60, "the first certificate")
    wait_ticks(node, 2)
    lab.set_day(0.06)
    wait_ticks(node, 2)
    assert listed(node) == {f"last.{HOST}": "notice"}


def test_file_that_loses_a_name_is_a_fault_until_a_reload(labs):
    lab = labs()
    path = lab.write_certificate(HOST, 60)
    node = lab.run(tls=files(path))
    os.rename(lab.write_certificate("other.example", 60), path)
    assert lab.wait_alerts(1) == ["warning"]
    assert f"no longer covers {HOST}" in node.ask("show problems")
    node.reload()
    assert lab.wait_alerts(2) == ["warning", "resolved"]
    assert listed(node, "certificate_mismatch") == {HOST: "notice"}


def test_stored_certificate_behind_a_wider_route_is_listed_before_it_expires(labs):
    lab, host = labs(), f"code.{HOST}"
    node = lab.run(hosts=f'"{host}"')
    node.wait_state("valid")
    issued = node.served(host)
    node.reload(tls=files(lab.write_certificate(HOST, 900, 1000)) + "acme = [];", hosts=f'"{HOST}"')
    lab.set_day(77)
    assert not listed(node, "certificate_mismatch")
    node.reload(routes=', { respond = { body = "any"; }; }')
    assert node.served(host) == issued
    assert listed(node, "certificate_mismatch") == {host: "notice"} and not listed(node)
    node.reload(routes=f', {{ host = "*.{HOST}"; respond = {{ body = "any"; }}; }}')
    assert list(listed(node).values()) == ["warning"]


def test_alert_in_a_mixed_pair_and_across_a_hot_upgrade(labs):
    lab = labs(2)
    old, new = lab.nodes
    old.program = str(release.install(release.built_tree(), old.folder))
    lab.run(tls=files(lab.write_certificate(HOST, 12)))
    assert lab.wait_alerts(1) == ["warning"]
    for n, day in enumerate((4, 5.1), 2):
        lab.set_day(day)
        lab.wait_alerts(n)
    release.install(Path(AEGISLB).parent, old.folder)
    successor = int(re.search(r"Process (\d+) has taken over", old.ask("upgrade", 60))[1])
    try:
        wait_ticks(new, 3)
        lab.write_certificate(HOST, 80)
        assert lab.wait_alerts(4) == ["warning", "critical", "critical", "resolved"]
    finally:
        os.kill(successor, signal.SIGTERM)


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


def test_forwarded_host_with_acme_off_is_no_fault(labs):
    lab = labs(2)
    first, second = lab.nodes
    second.changes["routes"] = ', { host = "cdn.example"; acme = false; respond = { body = "cdn"; }; }'
    lab.run(more=f'tls_keys = "{lab.tls_key}"; vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );')
    wait_until(lambda: "cdn.example" in listed(first) | listed(first, "certificate_mismatch"), 60, "the host")
    assert "cdn.example" not in listed(first)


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
