"""Automatic certificates for a pair whose two addresses are both in DNS."""

import contextlib
import json
import ssl

import pytest

from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.forward_lab import CLIENT, A, B
from harness.labs.cluster.places_lab import places_labs, problems


@pytest.fixture
def labs(towns, authority):
    def make(challenge):
        lab = make_lab({})
        lab.ca = Pebble(lab.town.machine("client"), CLIENT, lab.town.folder / "pebble", bad_nonces=0)
        stack.callback(lab.ca.end)
        lab.contexts[1] = ssl.create_default_context(cafile=lab.ca.root())
        for node in lab.nodes:
            node.changes.update(sites=lab.sites({A: ""}, has_file=False), top=f"""acme = {{
                email = "ops@example.org"; agree_tos = true; directory = "{lab.ca.directory}"; ca = "{lab.ca.ca_file}";
                challenge = "{challenge}"; }};""")
        return lab

    with places_labs(towns, authority) as make_lab, contextlib.ExitStack() as stack:
        yield make


def serves(lab, node, host):
    with contextlib.suppress(ssl.SSLError):
        return lab.get(node, host).result


@pytest.mark.parametrize("challenge", ["http-01", "tls-alpn-01"])
def test_either_machine_passes_the_challenge_and_both_get_the_certificate(labs, challenge):
    lab = labs(challenge)
    first, second = lab.nodes
    lab.ca.dns.set_address(A, first.address, second.address)
    lab.start()
    for node in lab.nodes:
        wait_until(lambda: serves(lab, node, A) == node.name, 60, f"the certificate on {node.name}")
    assert lab.ca.orders() == 1

    # Pebble uses the first address. Only the other machine has this host, and so orders its certificate.
    lab.ca.dns.set_address(B, first.address, second.address)
    second.reload(sites=lab.sites({A: "", B: ""}, has_file=False))
    for node in lab.nodes:
        wait_until(lambda: serves(lab, node, B) == second.name, 60, f"the certificate on {node.name}")
    assert lab.ca.orders() == 2
    assert not [p for p in json.loads(first.ask("show problems json"))["problems"] if B in p["subject"]]


def test_dead_machine_in_dns_is_named(labs):
    lab = labs("http-01")
    first, second = lab.nodes
    lab.ca.dns.set_address(A, first.address, second.address)
    lab.ca.dns.set_address(B, first.address, second.address)
    lab.start()
    wait_until(lambda: serves(lab, second, A), 60, "the first certificate")
    first.kill()
    lab.town.wait_state(first.name, "dead", seconds=30)
    second.reload(sites=lab.sites({A: "", B: ""}, has_file=False))
    text = wait_until(lambda: problems(second, "renewal_failing"), 60, "the failed order")[0]
    assert f"DNS still leads to member lb-01 ({first.address}), which is down" in text
    assert serves(lab, second, A) == second.name

    lab.ca.dns.set_address(B, second.address)
    second.ask(f"renew {B}")
    wait_until(lambda: serves(lab, second, B), 60, "the certificate")
