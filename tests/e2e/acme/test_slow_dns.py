"""An order waits for a DNS provider that takes many minutes to publish a record."""

import socket
from pathlib import Path

import pytest

from harness.clock import MINUTE, Clock
from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import CA_ADDRESS, AcmeCluster


class SlowDns:
    """A hook that only logs its calls, and a nameserver that responds when the test tells it to."""

    def __init__(self, lab, server):
        self.lab, self.server, self.hook = lab, server, lab.town.folder / "hook"
        self.hook.write_text('#!/bin/sh\necho "$@" >>"$0.log"\n')
        self.hook.chmod(0o755)
        Path(f"{self.hook}.log").touch()

    def settings(self, timeout):
        return (f'dns = {{ provider = "exec"; program = "{self.hook}"; propagation_timeout = "{timeout}"; '
                f'propagation_delay = 0; nameservers = "{CA_ADDRESS}:5353"; }};')

    def calls(self):
        return [line.split() for line in Path(f"{self.hook}.log").read_text().splitlines()]

    def respond(self, refuse=False):
        """Responds to one query. Returns whether it was for a TXT record."""
        query, client = self.server.recvfrom(4096)
        with socket.socket(type=socket.SOCK_DGRAM) as upstream:
            upstream.settimeout(10 * SLOW)
            upstream.sendto(query, (CA_ADDRESS, 8053))
            response = upstream.recv(4096)
        self.server.sendto(response[:3] + b"\5" + response[4:] if refuse else response, client)
        return query[query.index(b"\0", 12):].startswith(b"\0\0\x10")

    def await_check(self, calls):
        wait_until(lambda: self.respond() and len(self.calls()) >= calls, 60, "a check of the record")

    def publish(self):
        _, name, value = self.calls()[-1]
        self.lab.ca.dns.add_txt(name[:-1], value)
        self.respond()


@pytest.fixture
def dns(towns):
    lab = AcmeCluster(towns, backends=1)
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((CA_ADDRESS, 5353))
        server.settimeout(30 * SLOW)
        yield SlowDns(lab, server)
    lab.end()


def test_a_domain_and_its_wildcard_each_wait_19_minutes(dns):
    node, = dns.lab.nodes
    clock = Clock(node.folder)
    node.start(prefix=clock.prefix(), acme=dns.settings("20m"), tls='acme = ["aegisagent.ai", "*.aegisagent.ai"];')
    for calls in 1, 3:
        dns.await_check(calls)
        clock.skip(19 * MINUTE)
        for _ in range(3):
            dns.await_check(calls)
        dns.publish()
    node.wait_state("valid")
    assert [call[0] for call in dns.calls()] == 2 * ["present", "cleanup"] and "order failed" not in node.log()


def test_a_short_outage_of_the_nameserver_does_not_end_the_wait(dns):
    node = dns.lab.nodes[0].start(acme=dns.settings("1h"))
    dns.await_check(1)
    for _ in range(3):
        dns.respond(refuse=True)
    dns.publish()
    node.wait_state("valid")
    assert "cannot check" not in node.log()
