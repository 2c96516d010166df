"""The order of sd_notify messages."""

import contextlib
import signal
import socket

from harness.labs.process_lab import ONE_SERVER, echo
from harness.wire import client_hello, connect, read_exactly


def test_a_reload_during_a_stop_does_not_report_readiness(site):
    path = str(site.folder / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.settimeout(30)
        site.start_recorder(serve=echo)
        balancer = site.start_balancer(prefix=("env", f"NOTIFY_SOCKET={path}"), graceful_stop="60s", **ONE_SERVER)
        with connect() as client:
            client.sendall(client_hello())
            read_exactly(client, 1)
            balancer.send(signal.SIGTERM)
            while manager.recv(4096) != b"STOPPING=1":
                pass
            balancer.send(signal.SIGHUP)
            balancer.wait_log("by SIGHUP")
            assert "stopping" in balancer.ask("reload")
        assert balancer.exit_status() == 0
        manager.setblocking(False)
        later = set()
        with contextlib.suppress(BlockingIOError):
            while True:
                later.add(manager.recv(4096).split(b"=")[0])
        assert later - {b"WATCHDOG"} == {b"EXTEND_TIMEOUT_USEC"}
