"""A mirrored connection carries every byte, on each kind of network."""

import pytest

from harness.labs.mirror_lab import PASSTHROUGH, PORT, PORT_TO_IPV6, Bed

KINDS = [dict(port=PORT), dict(port=PASSTHROUGH), dict(port=PORT_TO_IPV6, ipv6=True), dict(port=PORT, ipv6=True),
         dict(port=PORT, client="remote"), dict(port=PORT_TO_IPV6, ipv6=True, client="remote")]


@pytest.mark.parametrize("cluster", [False, True], ids=["standalone", "vip"])
@pytest.mark.parametrize("two_armed", [False, True], ids=["one-armed", "two-armed"])
def test_bytes_pass_and_are_counted(tmp_path, two_armed, cluster):
    with Bed(tmp_path, two_armed=two_armed, cluster=cluster) as bed:
        links = [bed.open(**kind) for kind in KINDS]
        for link in links:
            link.exchange()
        bed.wait_mirrored(*links)
        assert bed.first.entries() == len(links)
        for link in links:
            link.exchange(3_000_000)
            link.close()
        for link in links:
            assert bed.wait_logged(link).items() >= {**link.counts(), "cause": "client_closed"}.items()
        bed.wait_empty()
