"""Reloads apply to mirrored connections, and steady traffic does not delay the switch."""

import socket
import threading

import pytest

from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import PASSTHROUGH, PORT_TO_IPV6, Bed, is_closed
from harness.town import VIP


def reload(node, old, new):
    node.conf.write_text(node.conf.read_text().replace(old, new))
    node.ask("reload")


@pytest.mark.parametrize("adopted", [False, True], ids=["own", "adopted"])
def test_on_removed_closes_only_a_connection_whose_route_changed(tmp_path, adopted):
    with Bed(tmp_path, balancers=2, backend='on_removed = "close";') as bed:
        kept, closed = bed.open(), bed.open(PASSTHROUGH)
        bed.wait_mirrored(kept, closed)
        if adopted:
            bed.give_to(bed.second)
            bed.wait_mirrored(kept, closed)
        reload(bed.owner(), '["*:443"]; default_backend = "app"', '["*:443"]; default_backend = "app6"')
        closed.wait_reset()
        kept.exchange()
        assert not is_closed(kept.client)


@pytest.mark.parametrize("mirrored", [True, False], ids=["mirrored", "sockets"])
def test_removing_a_vip_resets_the_connections_that_use_it_on_either_side(tmp_path, mirrored):
    with Bed(tmp_path, balancers=2, mirror=f'mirror = true; mirror_after = "{100 if mirrored else 60000}ms";') as bed:
        kept = bed.open(PORT_TO_IPV6, ipv6=True)
        closed = [bed.open(), bed.open(ipv6=True), bed.open(PORT_TO_IPV6, mss=1400)]
        bed.wait_replicated(4 * mirrored)
        reload(bed.first, f'{{ address = "{VIP}/24"; interface = "eth0"; group = "all"; }},', "")
        for link in closed:
            link.wait_reset()
        assert len({bed.wait_logged(link)["cause"] for link in closed}) == 1
        kept.exchange()
        bed.open(ipv6=True).exchange()
        wait_until(lambda: "the same `group`" in bed.first.ask("show problems"), what="the advice")


def test_an_upgrade_resets_the_connections_of_a_removed_listener(tmp_path):
    with Bed(tmp_path) as bed:
        renamed, removed = bed.open(), bed.open(PORT_TO_IPV6, mss=1400)
        bed.wait_mirrored(renamed, removed)
        reload(bed.first, 'name = "tcp"', 'name = "new"')
        reload(bed.first, '"to6"; mode = "tcp"; bind = ["*:7006"]', '"other"; mode = "tcp"; bind = ["*:7007"]')
        removed.exchange()
        bed.first.upgrade()
        removed.wait_reset()
        bed.first.wait_line(f"reset the connection of {removed.name}: this node has no listener to6")
        renamed.exchange()
        assert {name: row["fe"] for name, row in bed.first.sessions().items()} == {renamed.name: "new"}
        wait_until(lambda: bed.first.entries() == 1, what="the removal of the entry")


def test_a_new_idle_timeout_applies(tmp_path):
    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        reload(bed.first, "mirror = true;", 'mirror = true; timeouts = { idle = "1s"; };')
        link.wait_reset()
        assert bed.wait_logged(link)["cause"] == "idle_timeout"


def test_a_stream_of_small_packets_does_not_keep_a_download_on_hold(tmp_path):
    with Bed(tmp_path, mirror='mirror = true; mirror_after = "500ms";') as bed:
        link, done = bed.open(), threading.Event()
        link.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def chatter():
            while not done.is_set():
                link.client.send(b"x")
                link.server.recv(100)

        download, thread = link.download(), threading.Thread(target=chatter)
        thread.start()
        try:
            bed.wait_mirrored(link)
            before = download.received
            wait_until(lambda: download.received > before + 20_000_000, what="the download to continue")
        finally:
            done.set()
            thread.join()
        download.finish()
