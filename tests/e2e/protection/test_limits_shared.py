"""Limits that the nodes of a cluster have in common: what one lets through, the others do not let through again."""

import subprocess
import time

import pytest

from harness.actors import AEGISLB
from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs.tls_lab import second_conf

LISTENER = """, {{
    name = "web"; mode = "http"; bind = ["*:8443"];
    routes = ( {{ respond = {{ body = "here\\n"; }}; rate_limit = {{ requests = 10; per = "600s"; by = "header:X-Key"; store = "{store}"; }}; }} );
}}"""


class Nodes:
    """Two nodes of a cluster on one machine, at the ports 8443 and 8444."""

    def __init__(self, site, store):
        key = site.folder / "cluster.key"
        key.write_text(subprocess.run([AEGISLB, "--genkey"], capture_output=True, text=True, check=True).stdout)
        key.chmod(0o600)
        cluster = f'cluster = {{ name = "lab"; bind = "10.10.10.10:%d"; peers = ["10.10.10.10:%d"]; keys = "{key}"; }};'
        self.site = site
        self.first = site.start_balancer(
            proxy_protocol="off", health='type = "none";', listeners=LISTENER.format(store=store), more=cluster % (7946, 7947))
        self.conf, self.second = second_conf(site, self.first, cluster), None
        self.start_second()

    def start_second(self):
        before = self.second.log().count("serves as") if self.second else 0
        self.second = Process(self.site.machine("balancer"), self.site.folder / "other", AEGISLB, "-f", str(self.conf))
        self.site.backends["other"] = self.second
        wait_until(lambda: self.second.log().count("serves as") > before, what="the second node")
        wait_until(lambda: self.first.ask("show cluster").count(" alive ") == 2, what="both nodes in the cluster")

    def ask(self, port, key):
        return self.site.curl("-o", "/dev/null", "-w", "%{http_code}", "-H", f"X-Key: {key}", f"http://{BALANCER}:{port}/")

    def passes_until_refused(self, port, key):
        """How many of ten requests got through before one was refused; half a second apart, in which the other node can say what
        it let through."""
        for passed in range(10):
            if self.ask(port, key) == "429":
                return passed
            time.sleep(0.5 * SLOW)
        return 10


@pytest.mark.many_workers
def test_what_one_node_let_through_is_refused_by_the_other(site):
    nodes = Nodes(site, "cluster")
    assert [nodes.ask(8443, "a") for _ in range(11)] == ["200"] * 10 + ["429"]
    assert nodes.passes_until_refused(8444, "a") < 10, "it counts by itself"
    assert nodes.ask(8444, "b") == "200", "another key"


def test_a_node_that_starts_does_not_hold_the_past_against_anybody(site):
    nodes = Nodes(site, "cluster")
    assert [nodes.ask(8443, "a") for _ in range(10)] == ["200"] * 10
    # Usage is published up to 150 ms late. A node that starts sooner is rightly charged for it.
    assert nodes.passes_until_refused(8444, "a") < 10
    nodes.second.kill()
    nodes.start_second()

    def is_charged(key):
        return [nodes.ask(8443, key) for _ in range(10)] == ["200"] * 10 and nodes.passes_until_refused(8444, key) < 10
    # All keys are in one record, so a charge shows that the total of "a" has arrived. "b" may fall into the baseline.
    assert any(is_charged(key) for key in ("b", "c"))
    assert [nodes.ask(8444, "a") for _ in range(10)] == ["200"] * 10


def test_without_a_common_store_each_node_counts_by_itself(site):
    nodes = Nodes(site, "local")
    assert [nodes.ask(8443, "a") for _ in range(11)] == ["200"] * 10 + ["429"]
    assert [nodes.ask(8444, "a") for _ in range(11)] == ["200"] * 10 + ["429"]
