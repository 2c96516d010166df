"""A stop completes the handover of its VIPs, however short limits.graceful_stop is."""

from harness.labs.cluster.mirror_lab import Bed

LATE = """, { name = "late"; mode = "tcp"; bind = ["*:7001"]; default_backend = "app";
              mirror = true; mirror_after = "1h"; }"""


def test_a_confirmed_connection_survives_a_handover_that_outlasts_the_graceful_stop(tmp_path):
    """The handover waits 2 s for a connection whose client does not respond. The graceful stop is 1 s."""
    with Bed(tmp_path, balancers=2, profile="slow", listeners=LATE) as bed:
        link = bed.open()
        bed.wait_replicated(1)
        bed.open(7001, client="remote")
        bed.ip("remote", "address flush dev eth0")
        bed.first.end()
        assert bed.owner() is bed.second
        link.exchange()
        bed.wait_state("lb-01", "left")
