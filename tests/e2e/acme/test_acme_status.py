"""A node reports a new certificate only once clients get it, so that a script can wait for the status and connect."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor

from harness.labs.cluster.acme_cluster import AcmeCluster


def count_certificates(node, done):
    """Keeps the node busy with `show certs`, and returns the numbers of certificates that its responses list."""
    counts = set()
    while not done.is_set():
        responses = node.ask(";".join(100 * ["show certs"])).strip().split("\n\n")
        counts.update(len(re.findall(r"^websecure ", response, re.M)) for response in responses)
    return counts


def test_status_never_has_a_certificate_that_is_not_served_yet(towns):
    """`show certs` lists the order's certificate, and any other one that is being served."""
    lab, done = AcmeCluster(towns), threading.Event()
    try:
        issued = lab.start().wait_shared()
        with ThreadPoolExecutor() as pool:
            counts = {node.name: pool.submit(count_certificates, node, done) for node in lab.nodes}
            try:
                lab.nodes[0].ask("renew aegisagent.ai")
                lab.wait_shared(other_than=issued)
            finally:
                done.set()
        assert {name: count.result() for name, count in counts.items()} == {"aegis-01": {1}, "aegis-02": {1}}
    finally:
        lab.end()
