"""After a restart, the waiting requests reach the server in batches that its listen backlog can hold."""

import contextlib
import socket
import struct

import pytest

from harness.lab import wait_until
from harness.restart.node import Node, send, status_of

SO_TIMESTAMPNS = 35
REQUESTS, BATCH, PAUSE_S = 400, 32, 0.015


@pytest.mark.many_workers
def test_all_workers_together_release_one_batch_at_a_time(site):
    """The kernel's timestamps show when the requests arrived, however late the test reads them."""
    def serve(s):
        with s:
            s.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            request, control, *_ = s.recvmsg(4096, 64)
            if request.startswith(b"GET /waiting "):
                seconds, nanoseconds = struct.unpack("ll", control[0][2])
                arrivals.append(seconds + nanoseconds / 1e9)
            s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

    node, arrivals = Node(site), []
    with socket.socket() as enabler, contextlib.ExitStack() as stack:
        enabler.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)  # the kernel takes timestamps while any socket asks
        node.start()
        clients = [node.send_and_wait(method="GET")]
        clients += [stack.enter_context(contextlib.closing(send("/waiting", "GET"))) for _ in range(REQUESTS)]
        wait_until(lambda: node.lb.stat("BACKEND", "qcur", "app") == str(len(clients)), what="the waiting requests")
        site.start_recorder("balancer", port=7001, serve=serve)
        assert {status_of(client) for client in clients} == {200}
    assert max(arrivals) - min(arrivals) >= (REQUESTS // BATCH - 3) * PAUSE_S  # the first batches may arrive late
