"""`show traffic`: exact totals across restarts, upgrades, midnight and the cluster."""

import calendar
import json
import signal
import socket
import time

import pytest

from harness.actors import Recorder
from harness.clock import HOUR, Clock
from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.monitoring_lab import echo_twice, exchange, show, start, transfer, upgraded
from harness.peers.status_clients import ask
from harness.wire import client_hello, read_all


def totals(node, scope="node", service="echo"):
    months = show(node, "traffic")[scope]["services"].get(service, {"months": {}})["months"].values()
    return sum(m["ingress"] for m in months), sum(m["egress"] for m in months)


def stop(node):
    node.send(signal.SIGTERM)
    assert node.exit_status() == 0


def test_totals_survive_a_reload_clear_counters_and_a_restart(site):
    node = start(site)
    transfer(30000)
    assert node.ask("reload").strip() == ""
    node.ask("clear counters all")
    transfer(1)
    stop(node)
    node = start(site)
    transfer(500)
    assert totals(node) == (30501, 61002)
    assert json.loads(ask("/api/v1/traffic")[2]) == show(node, "traffic")
    assert "(all)" in node.ask("show traffic") and "Expects" in node.ask("show traffic yaml")


def test_http_totals_match_the_bytes_on_the_connection(site):
    node = start(site)
    message = b"GET /200 HTTP/1.0\r\nHost: a.test\r\n\r\n"
    with socket.create_connection((BALANCER, 8080), 10 * SLOW) as s:
        s.sendall(message)
        response = read_all(s)
    assert totals(node, service="app") == (len(message), len(response))


def test_midnight_starts_a_new_day_and_month(site, tmp_path):
    clock = Clock(tmp_path)
    midnight = calendar.timegm((2032, 1, 1, 0, 0, 0))
    clock.set(midnight - HOUR - time.time())
    node = start(site, prefix=("env", "TZ=UTC", *clock.prefix()))
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        exchange(s, 1000)
        assert totals(node) == (1000, 2000)
        clock.set(midnight + 1 - time.time())
        exchange(s, 7)
    stop(node)
    old, new = {"ingress": 1000, "egress": 2000, "total": 3000}, {"ingress": 7, "egress": 14, "total": 21}
    assert show(start(site), "traffic")["node"]["services"]["echo"] == {
        "days": {"2031-12-31": old, "2032-01-01": new}, "months": {"2031-12": old, "2032-01": new}}


def test_sigkill_keeps_the_periodically_saved_totals(site):
    node = start(site)
    transfer(1234)
    saved = node.folder / "state" / "traffic.json"
    wait_until(lambda: saved.exists() and "[1234,2468]" in saved.read_text(), 60, "the periodic save")
    node.kill()
    assert totals(start(site)) == (1234, 2468)


def test_bytes_of_a_draining_process_count_once(site):
    node = start(site)
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as old:
        exchange(old, 100)
        with upgraded(node):
            exchange(old, 20)
            transfer(3)
            old.close()
            assert node.exit_status() == 0
            wait_until(lambda: totals(node) == (123, 246), 30, "the bytes of both processes")
    assert totals(start(site)) == (123, 246)


@pytest.mark.parametrize("text, kept_as, message", [
    ('{"version":1,\n"series":[{', "traffic.json.bad", "line 2"),
    ('{"version":2}', "traffic.json", "found version 2, expected 1")])
def test_an_unreadable_file_is_reported_and_kept(site, text, kept_as, message):
    state = site.folder / "balancer" / "state"
    state.mkdir(parents=True)
    (state / "traffic.json").write_text(text)
    node = start(site)
    transfer(5)
    assert totals(node) == (5, 10)
    stop(node)
    assert message in node.log() and (state / kept_as).read_text() == text


@pytest.mark.parametrize("later", [5, 0], ids=["busy", "idle"])
def test_a_file_damaged_at_run_time_is_restored_from_memory(site, later):
    node = start(site)
    transfer(100)
    stop(node)
    node = start(site)
    saved = node.folder / "state" / "traffic.json"
    saved.write_text("{")
    if later:
        transfer(later)
    stop(node)
    assert "the totals in memory are kept" in node.log()
    assert saved.with_suffix(".json.bad").read_text() == "{"
    assert totals(start(site)) == (100 + later, 200 + 2 * later)


def test_the_cluster_counts_each_byte_once_and_remembers_dead_nodes(towns):
    town = towns.make(balancers=3, proxy="off", profile="slow")
    first, second, inner = town.nodes.values()
    for node, target in (first, inner.address), (second, inner.address), (inner, "10.10.10.50"):
        node.write(servers=f'{{ name = "s"; address = "{target}:443"; }}')
    inner.write(vips="")
    server = Recorder(town, "client", serve=echo_twice)
    try:
        town.start()
        hello = client_hello("aegisagent.ai")
        for node in first, second, second:
            with inside(town.machine("client")), socket.create_connection((node.address, 443), 10 * SLOW) as s:
                s.sendall(hello)
                assert len(s.recv(2 * len(hello), socket.MSG_WAITALL)) == 2 * len(hello)
    finally:
        server.end()
    expected = (3 * len(hello), 6 * len(hello))
    for node in first, second, inner:
        wait_until(lambda: totals(node, "cluster", "aegis") == totals(node, "backend_tier", "aegis") == expected, 30,
                   f"the totals on {node.name}")
    assert totals(first, "node", "aegis") == (len(hello), 2 * len(hello))
    second.kill()
    wait_until(lambda: "member_down" in first.ask("show problems json"), 20, "the dead member")
    first.end()
    assert totals(first.start(), "cluster", "aegis") == expected
