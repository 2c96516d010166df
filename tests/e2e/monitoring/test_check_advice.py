"""The advice for a failed health check, which a hot upgrade must keep until the next result."""

import shutil

import pytest

from harness import actors, release
from harness.lab import wait_until
from harness.labs.monitoring_lab import faults
from harness.labs.upgrade_lab import Upgraded

FATAL_ALERT = b"\x15\x03\x03\x00\x02\x02"
TLS = "tls = { verify = false; };"
CASES = {
    "no_response": ("", b"", "if the service needs the site's host name, set health.host"),
    "unrecognized_name": (TLS, FATAL_ALERT + bytes([112]), "may need the site's name (SNI)"),
    "internal_error": (TLS, FATAL_ALERT + bytes([80]), "may need the site's name (SNI)"),
    "bad_certificate": (TLS, FATAL_ALERT + bytes([42]), "set the backend's tls.certificate and tls.key"),
}


@pytest.mark.parametrize("first", ["this", "latest"])
@pytest.mark.parametrize("case", CASES)
def test_advice_survives_a_hot_upgrade(site, monkeypatch, case, first):
    tls, reply, advice = CASES[case]
    held, holds = [], False

    def serve(s):
        if holds:
            return held.append(s)
        with s:
            s.recv(65536)
            s.sendall(reply)

    this = actors.AEGISLB
    program = site.folder / "aegislb"
    shutil.copy(this if first == "this" else release.built_tree() / "aegislb", program)
    monkeypatch.setattr(actors, "AEGISLB", str(program))
    site.start_recorder(port=8000, serve=serve)
    lb = site.start_balancer(
        health='type = "none";',
        listeners=', { name = "web"; mode = "http"; bind = ["*:8080"]; routes = ( { backend = "app"; } ); }',
        backend=f'}}, {{ name = "app"; servers = ["10.10.10.103:8000"]; {tls}'
                ' health = { type = "http"; interval = "60s"; timeout = "60s"; };')
    processes = Upgraded(program, lb)
    try:
        before = wait_until(lambda: faults(lb).get("server_down"), 70, "the first check")
        assert advice in before
        holds = True  # the new process gets no result of its own
        processes.put(this)
        processes.upgrade()
        assert advice in faults(lb)["server_down"]
    finally:
        processes.end()
