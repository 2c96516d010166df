"""A node presents the shared certificate of a host whose requests it forwards."""

import contextlib
import http.client
import socket

from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.town import VIP

ONLY = "only.aegisagent.ai"


def get(lab, host):
    """Returns the status and the body, or None if the handshake fails."""
    with contextlib.suppress(OSError), socket.create_connection((VIP, 443), 10 * SLOW) as s:
        with lab.trust().wrap_socket(s, server_hostname=host) as t, http.client.HTTPResponse(t) as response:
            t.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
            response.begin()
            return response.status, response.read()


def test_host_of_another_node_has_its_certificate_here(towns):
    lab = AcmeCluster(towns, balancers=1)
    try:
        first, second = lab.nodes
        second.changes["routes"] = f', {{ host = ["{ONLY}"]; respond = {{ body = "only"; }}; }}'
        for node in lab.start().nodes:
            node.wait_state("valid")
        wait_until(lambda: first.served(ONLY) == second.served(ONLY), 30, "the certificate on the first node")
        assert len(first.orders()) == 1, "it orders only its own"
        second.kill()
        lab.balancers[0].ask(f"set server https/{second.name} health down")
        wait_until(lambda: (get(lab, ONLY) or [0])[0] == 503, 30, "503 with the host's certificate")
        assert get(lab, "aegisagent.ai") == (200, first.name.encode())
    finally:
        lab.end()
