"""The root file systems of all nodes stall for 30 s, for reads as well as writes."""

import concurrent.futures
import contextlib
import http.client
import socket
import time
from types import SimpleNamespace

import pytest

from deployment.cluster import GATEWAY, example, role_of
from harness.lab import SLOW, wait_until
from harness.labs.installed_lab import join_tokens
from harness.peers.threaded_server import CallbackServer
from harness.wire import read_all

VIP, HOST, STALL_S = "10.10.10.200", "aegisagent.ai", 30
ACCESS_LOG = "/var/log/aegislb/access.log"
BACKEND_NODE = f"""
user = "aegislb"; log = {{ access = "{ACCESS_LOG}"; }};
@include "/etc/aegislb/cluster.conf"
listeners = ( {{ name = "websecure"; mode = "http"; bind = ["*:443"]; accept_proxy = ["cluster"];
    tls = {{ certificates = ["/etc/aegislb/site.pem"]; }}; routes = ( {{ host = "{HOST}"; backend = "app"; }} ); }} );
backends = ( {{ name = "app"; servers = ( {{ name = "a"; address = "{GATEWAY}:8090"; }} ); }} );
"""


def ask(machine, command):
    """Uses the socket directly, because aegisctl could not be started."""
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(2 * STALL_S * SLOW)
        s.connect(str(machine.path("/run/aegislb/aegislb.sock")))
        s.sendall(command.encode() + b"\n")
        return read_all(s).decode()


def configure(machine, token, certificates):
    machine.run("systemctl stop aegislb")
    machine.run(f"aegisctl cluster join {token}")
    pem = "".join((certificates / f"aegis-01.{kind}").read_text() for kind in ("pem", "key"))
    machine.write("/etc/aegislb/site.pem", pem, 0o600, "aegislb")
    machine.write("/etc/aegislb.conf", BACKEND_NODE if machine.name == "lb-22" else example(
        "balancer.conf", ('access = "off";', f'access = "{ACCESS_LOG}";'),
        ('["10.10.10.10", "10.10.10.11"]', '["10.10.10.20", "10.10.10.21"]'),
        ('"10.10.10.100/24"; prefer = "lb-01";', f'"{VIP}/24"; prefer = "lb-20";')))
    # The host's hard limit can be lower than the unit's LimitMEMLOCK.
    machine.write("/etc/systemd/system/aegislb.service.d/lock.conf", "[Service]\nCapabilityBoundingSet=CAP_IPC_LOCK\n")
    machine.run("systemctl daemon-reload && systemctl start aegislb")
    assert "memory lock limit" not in ask(machine, "show problems")


@pytest.fixture
def cluster(started, authority):
    """Two balancers and a backend node. The application is on the gateway, whose storage does not stall."""
    with started.fresh_machines("lb-20", "lb-21", "lb-22", can_stall=True) as machines, \
            CallbackServer(started.network.machines["gateway"], GATEWAY, 8090, lambda *_: (200, {}, b"app")):
        tokens = join_tokens(machines[0].run(f"aegisctl cluster init --role balancer --vip {VIP}/24"))
        for machine in machines:
            configure(machine, tokens["backend" if machine.name == "lb-22" else role_of(machine)], authority.folder)
        wait_until(lambda: machines[0].has_address(VIP) and all("lb-22,0,0" in ask(machine, "show stat")
                                                                and ",UP," in ask(machine, "show stat")
                                                                for machine in machines[:2]), 60, "the cluster")
        yield SimpleNamespace(machines=machines, trust=authority.trust)
        for machine in machines:
            machine.run("systemctl stop aegislb")


def connect(cluster):
    connection = http.client.HTTPConnection(HOST)
    connection.sock = cluster.trust.wrap_socket(socket.create_connection((VIP, 443), 2 * SLOW), server_hostname=HOST)
    return contextlib.closing(connection)


def get(connection):
    connection.request("GET", "/counted")
    assert connection.getresponse().read() == b"app"


def test_no_request_session_or_command_is_lost(started, cluster):
    owner, standby, node = cluster.machines
    pids, sent, longest = [machine.main_pid() for machine in cluster.machines], 0, 0.0
    with connect(cluster) as session, concurrent.futures.ThreadPoolExecutor() as pool:
        with owner.storage.stalled(), standby.storage.stalled(), node.storage.stalled():
            ban, reload = pool.submit(ask, standby, "ban 192.0.2.7 for 1h"), pool.submit(ask, owner, "reload")
            end = time.monotonic() + STALL_S
            while (began := time.monotonic()) < end:
                with connect(cluster) as other:
                    get(other)
                get(session)
                sent, longest = sent + 2, max(longest, time.monotonic() - began)
                assert owner.has_address(VIP) and not standby.has_address(VIP)
                time.sleep(0.05)
            assert all("has not responded" in ask(machine, "show problems") for machine in cluster.machines)
            assert not ban.done() and not reload.done()
        assert ban.result().strip() == reload.result().strip() == ""
        get(session)
    started.record(f"stalled storage, the slowest two of {sent} requests", longest)
    assert [machine.main_pid() for machine in cluster.machines] == pids
    wait_until(lambda: node.path(ACCESS_LOG).read_text().count("/counted") == sent + 1, what="every log line")
    for machine in cluster.machines:
        machine.run("systemctl kill --signal KILL aegislb && systemctl stop aegislb")
    standby.run("systemctl start aegislb")
    assert "192.0.2.7" in standby.run("aegisctl show bans")
