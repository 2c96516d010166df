"""Copies on the other balancers, changes of owner, and hot upgrades."""

import csv
import os
import re
import signal
import time

from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import PASSTHROUGH, Bed
from harness.town import VIP

NEVER = 'mirror = true; mirror_after = "1h";'


def wait_counts(node, **expected):
    wait_until(lambda: expected.items() <= node.cluster()["mirroring"].items(), 20, f"{expected} on {node.name}")


def bytes_out(node):
    rows = csv.DictReader(node.ask("show stat").splitlines())
    return sum(int(row["bout"]) for row in rows if row["svname"] == "FRONTEND")


def assert_logged_once(bed, link):
    link.exchange()
    link.close()
    assert link.counts().items() <= bed.wait_logged(link).items()
    bed.wait_empty()
    return bed.wait_logged(link)


def test_copies_and_deletions_arrive_despite_loss(tmp_path):
    with Bed(tmp_path, balancers=2, profile="slow") as bed:
        bed.weather.lose(25, "lb-02")
        links = [bed.open() for _ in range(40)]
        wait_counts(bed.first, mirrored=40, confirmed=40)
        wait_counts(bed.second, mirrored=0, copies=40)
        assert "40 connections mirrored, 40 confirmed" in bed.first.ask("show cluster")
        for link in links:
            link.close()
        bed.wait_empty()
        bed.weather.heal()


def test_a_move_counts_and_logs_a_busy_connection_once(tmp_path):
    with Bed(tmp_path, balancers=2, mirror=NEVER) as bed:
        link = bed.open(PASSTHROUGH)
        download = link.download(rate=20_000_000)
        for node in (bed.second, bed.first, bed.second):
            download.wait_progress(100_000)
            node.move(VIP, node.name)
            wait_counts(node, mirrored=1, confirmed=1)
        download.finish()
        line = assert_logged_once(bed, link)
        assert (line["listener"], line["backend"], line["server"]) == ("pass", "app", "s")
        assert bytes_out(bed.first) + bytes_out(bed.second) == int(line["bytes_out"])


def test_an_owner_that_was_cut_off_resets_and_logs_nothing(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        kept, ended = bed.open(), bed.open()
        wait_counts(bed.first, confirmed=2)
        bed.weather.pull("lb-01")
        wait_counts(bed.second, mirrored=2)
        ended.close()
        bed.wait_logged(ended)
        bed.weather.plug("lb-01")
        wait_counts(bed.first, mirrored=0, copies=1)
        bed.give_to(bed.first)
        wait_counts(bed.first, mirrored=1)
        assert_logged_once(bed, kept)
        assert len(bed.logged(ended)) == 1


def test_a_connection_survives_a_brief_loss_of_carrier(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        link = bed.open()
        wait_counts(bed.first, confirmed=1)
        bed.weather.pull("lb-01")
        time.sleep(0.1)
        bed.weather.plug("lb-01")
        assert_logged_once(bed, link)


def test_a_second_owner_that_was_cut_off_does_not_reset_what_the_third_one_carries(tmp_path):
    """lb-03 has its copy from the first owner, and has confirmed nothing to the second one."""
    with Bed(tmp_path, balancers=3) as bed:
        link, third = bed.open(), bed.nodes["lb-03"]
        wait_counts(bed.first, confirmed=1)
        third.send(signal.SIGSTOP)
        bed.second.wait_line("lb-03 .* is dead")
        bed.give_to(bed.second)
        wait_counts(bed.second, mirrored=1)
        bed.first.send(signal.SIGTERM)
        bed.first.exit_status()
        bed.weather.split(["lb-02"], ["lb-01", "lb-03", "client", "server", "gateway"])
        third.send(signal.SIGCONT)
        bed.first.start()
        wait_until(lambda: len(bed.first.mirrored()) + len(third.mirrored()) == 1, 30, "a new owner")
        link.exchange()
        bed.weather.heal()
        wait_counts(bed.second, mirrored=0)
        assert_logged_once(bed, link)


def test_a_connection_survives_split_brain(tmp_path):
    with Bed(tmp_path, balancers=2) as bed:
        link = bed.open()
        wait_counts(bed.first, confirmed=1)
        bed.weather.split(["lb-01"], ["lb-02"])
        wait_counts(bed.second, mirrored=1)
        link.exchange()
        bed.weather.heal()
        wait_until(lambda: len(bed.first.mirrored()) + len(bed.second.mirrored()) == 1, what="one owner")
        assert_logged_once(bed, link)


def test_a_full_standby_is_reported_and_a_move_resets_the_rest(tmp_path):
    with Bed(tmp_path, balancers=2, start=False) as bed:
        bed.second.write(limits="mirrored_connections = 2;")
        bed.start()
        kept = [bed.open(), bed.open()]
        wait_counts(bed.first, confirmed=2)
        lost = bed.open()
        wait_until(lambda: "lb-02: has no copy of 1 mirrored" in bed.first.ask("show problems"))
        bed.give_to(bed.second)
        lost.wait_reset()
        assert bed.wait_logged(lost)["cause"] == "vip_moved"
        for link in kept:
            link.exchange()


def test_upgrades_keep_connections_and_copies(tmp_path):
    with Bed(tmp_path, balancers=2, mirror=NEVER) as bed:
        link = bed.open()
        download = link.download(rate=5_000_000)
        bed.first.upgrade()
        assert bed.first.exit_status() == 0, "the old process has no connection left"
        wait_counts(bed.first, mirrored=1, confirmed=1)
        bed.second.upgrade()
        wait_counts(bed.second, copies=1)
        download.wait_progress(100_000)
        bed.give_to(bed.second)
        wait_counts(bed.second, mirrored=1)
        download.finish()
        link.exchange()
        link.close()
        line = bed.wait_logged(link)
        assert link.counts().items() <= line.items()
        assert bytes_out(bed.first) + bytes_out(bed.second) == int(line["bytes_out"])
        wait_until(lambda: not bed.first.entries() and not bed.second.entries(), what="empty tables")


def test_a_failed_upgrade_resumes_mirroring(tmp_path):
    """The new process dies while the old one waits for a connection that cannot be drained."""
    with Bed(tmp_path, mirror=NEVER) as bed:
        node, link, stuck = bed.first, bed.open(), bed.open()
        stuck.download(reading=False)
        node.send(signal.SIGUSR2)
        bed.wait_mirrored(link)
        os.kill(int(re.search(r"as process (\d+)", node.log())[1]), signal.SIGKILL)
        node.wait_line("keeps serving")
        node.write(mirror='mirror = true; mirror_after = "100ms";')
        node.ask("reload")
        bed.wait_mirrored(link, bed.open())
        link.exchange()
        link.close()
        bed.wait_logged(link)
