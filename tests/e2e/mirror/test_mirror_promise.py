"""Mirroring is never worse than sockets, and a confirmed connection survives. harness/labs/promise_lab.py is the judge.

AEGISLB_SEEDS=300 runs the seeds 0 to 299, and `-k 'test_promise[17]'` then selects one.
"""

import contextlib
import os
import time

import pytest

from harness.cases.mirror_situations import Situation, generate
from harness.labs.cluster.mirror_lab import Bed
from harness.labs.promise_lab import keep_promise
from harness.labs.situation_lab import SituationBed
from harness.peers import sessions
from harness.town import VIP

SEEDS = range(int(os.environ["AEGISLB_SEEDS"])) if "AEGISLB_SEEDS" in os.environ else [2, 5, 8, 14]

# contrib/check-kernels runs these on older kernels.
CORE_CASES = {
    "download": Situation(client="remote", flow="download", limit="link", mbit=2, events=("power failure", "close")),
    "ipv6": Situation(client="remote", server="routed", families="6 to 6", firewall="balancers", flow="upload", mbit=2,
                      events=("change the route", "kill", "close")),
    "idle": Situation(layout="policy routing", client="remote", families="4 to 6",
                      events=("delete the standby's qdisc", "kill", "idle", "shutdown sessions")),
    "local": Situation(server="on the standby", families="6 to 4", events=("upgrade the owner", "move", "close")),
}


@pytest.mark.parametrize("seed", SEEDS)
def test_promise(tmp_path, record_property, seed):
    print(f"seed {seed}")
    record_property("survived", keep_promise(tmp_path, generate(seed)))


@pytest.mark.long
@pytest.mark.parametrize("name", CORE_CASES)
def test_core_case(tmp_path, name):
    assert keep_promise(tmp_path, CORE_CASES[name])


@pytest.mark.long
@pytest.mark.parametrize("mbit", [1, 8, 100])
@pytest.mark.parametrize("flow", ["download", "upload"])
def test_a_transfer_survives_a_power_failure_after_three_seconds(tmp_path, flow, mbit):
    """The sender is unlimited, the timers are the defaults, and nothing waits for the confirmation."""
    with SituationBed(tmp_path, Situation(client="remote", flow=flow, limit="link", mbit=mbit)) as bed:
        bed.changes.update(mirror="mirror = true;", listener="", backend="")
        bed.build()
        owner, standby = bed.first, bed.second
        for _ in range(10):
            link = bed.open_link(is_mirrored=True)
            with bed.traffic([link]) as streams:
                time.sleep(3)
                bed.fail_over("power failure", owner, standby)
            stream, = streams[link]
            stream.finish()
            link.exchange()
            link.close()
            owner, standby = bed.recover(owner)


@pytest.mark.long
@pytest.mark.real_root
def test_an_idle_ssh_session_is_usable_15_minutes_after_a_power_failure(tmp_path):
    service = dict(
        listeners=', { name = "ssh"; mode = "tcp"; bind = ["*:2222"]; default_backend = "ssh"; mirror = true; }',
        backends=', { name = "ssh"; servers = ( { name = "s"; address = "10.10.10.103:22"; } ); }')
    with Bed(tmp_path, balancers=2, **service) as bed, contextlib.ExitStack() as stack:
        ssh = stack.enter_context(sessions.sshd(bed.machine("server"), tmp_path, f"{bed.server}:22"))
        shell = stack.enter_context(sessions.session([*ssh, "-p", "2222", VIP, "sh"], "echo $$"))
        number = shell()
        bed.wait_replicated(1)
        time.sleep(1)
        shell()  # the standby's copy now has old numbers and timestamps
        time.sleep(0.5)
        bed.fail_power(bed.first)
        time.sleep(15 * 60)
        assert shell() == number
