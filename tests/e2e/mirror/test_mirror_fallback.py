"""What keeps connections on sockets, how the operator learns of it, and what stays on the host."""

import json
import os
import platform
import re
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISCTL, AEGISLB
from harness.lab import assert_within, wait_until
from harness.labs.cluster.mirror_lab import SERVER_PORT, Bed
from harness.metric_names import documented, exposed
from harness.town import VIP

# Runs its arguments under a seccomp filter that kills for bpf(), like systemd's @system-service.
WITHOUT_BPF = """
import ctypes, os, struct, sys
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *i) for i in [
    (0x20, 0, 0, 0), (0x15, 0, 1, int(sys.argv[1])), (6, 0, 0, 0x80000000), (6, 0, 0, 0x7fff0000)]))
assert ctypes.CDLL(None).prctl(22, ctypes.c_ulong(2), struct.pack("HP", 4, ctypes.addressof(code))) == 0
os.execvp(sys.argv[2], sys.argv[2:])
"""
SYS_BPF = {"x86_64": "321", "aarch64": "280"}.get(platform.machine())


def wait_problem(node, text):
    wait_until(lambda: text in node.ask("show problems"), 20, f"the problem '{text}'")


def filters(bed, interface="eth0"):
    shown = [bed.run("lb-01", "tc", "filter", "show", "dev", interface, side) for side in ("ingress", "egress")]
    return "".join(shown).count(" handle ")


@pytest.mark.parametrize("prefix, cause", [
    (("setpriv", "--bounding-set=-bpf,-perfmon,-sys_admin"), "CAP_BPF"),
    pytest.param((sys.executable, "-c", WITHOUT_BPF, SYS_BPF), "SystemCallFilter",
                 marks=pytest.mark.skipif(not SYS_BPF, reason="the number of bpf() is not known")),
], ids=["capabilities", "seccomp"])
def test_without_the_packet_path_connections_stay_on_sockets(tmp_path, prefix, cause):
    with Bed(tmp_path, start=False) as bed:
        node = bed.first.start(prefix=prefix)
        bed.open().exchange()
        wait_problem(node, "not mirrored (1 now)")
        assert cause in node.ask("show problems")
        assert node.cluster()["mirroring"]["on_sockets"]["unavailable"] == 1


def test_the_check_warns_about_missing_privileges(tmp_path):
    with Bed(tmp_path, start=False) as bed:
        bed.first.write()
        for prefix in (), ("setpriv", "--bounding-set=-bpf,-perfmon,-sys_admin"):
            output = bed.run("lb-01", *prefix, AEGISLB, "-c", "-f", bed.first.conf, stderr=subprocess.STDOUT)
            assert ("mirror: needs CAP_BPF" in output) == bool(prefix)


def test_a_full_table_is_reported(tmp_path):
    with Bed(tmp_path, start=False, limits="mirrored_connections = 1;") as bed:
        node = bed.first
        node.write()
        http = 'http = { bind = ["127.0.0.1:8081"]; };'
        node.conf.write_text(node.conf.read_text().replace("{ socket", "{ %s socket" % http))
        node.write = lambda: None
        node.start()
        bed.wait_mirrored(bed.open())
        bed.open().exchange()
        wait_problem(bed.first, "1 connections are not mirrored: the table is full")
        status = subprocess.run([AEGISCTL, "-s", bed.first.socket, "status"], capture_output=True, text=True).stdout
        assert "1 mirrored, 0 confirmed by a peer, 1 not mirrored" in status
        metrics = bed.run("lb-01", "curl", "-s", "http://127.0.0.1:8081/metrics")
        assert exposed(metrics, "aegislb_mirror_") == documented("aegislb_mirror_")
        assert 'aegislb_mirror_socket_connections{reason="table_full"} 1' in metrics
        assert "aegislb_mirror_connections 1" in metrics


def test_changes_that_need_a_restart_are_reported(tmp_path):
    with Bed(tmp_path, mirror="") as bed:
        node = bed.first
        node.write(limits="mirrored_connections = 9;")
        assert "cannot be changed by a reload" in node.ask("reload")
        node.write(limits="", mirror="mirror = true;")
        node.ask("reload")
        wait_problem(node, "restart aegislb")
        node.upgrade()
        wait_problem(node, "restart aegislb")
        bed.open().exchange()


@pytest.mark.real_root
def test_mirroring_needs_few_privileges_also_after_an_upgrade(tmp_path):
    with Bed(tmp_path, start=False, more='user = "nobody";') as bed:
        for folder in (*tmp_path.parents[:2], tmp_path):
            folder.chmod(folder.stat().st_mode | 0o111)
        bed.first.folder.chmod(0o777)
        program = release.install(Path(AEGISLB).parent, tmp_path)  # the build may be in a private folder
        node, first = release.start(bed.first, program), bed.open()
        bed.wait_mirrored(first)
        status = Path(f"/proc/{node.upgrade()}/status").read_text()
        assert node.exit_status() == 0
        bind_service, net_admin, bpf = 1 << 10, 1 << 12, 1 << 39
        needs_bpf = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (5, 19)
        assert int(re.search(r"CapPrm:\s+(\w+)", status)[1], 16) == bind_service | net_admin | bpf * needs_bpf
        bed.wait_mirrored(first, bed.open())
        first.exchange()


def test_filters_follow_interfaces_and_leave_with_the_daemon(tmp_path):
    with Bed(tmp_path) as bed:
        bed.ip("lb-01", "link add new up type veth peer name bare", "address add 10.30.0.1/24 dev new")
        wait_until(lambda: filters(bed, "new") == 2, what="the filters on a new interface")
        assert (filters(bed), filters(bed, "bare")) == (2, 0)
        bed.first.end()
        assert filters(bed) == filters(bed, "new") == 0
        bed.first.start().kill()
        assert filters(bed) == 2
        bed.first.start(mirror="")
        assert filters(bed) == 0


def test_a_server_that_refuses_the_vip_keeps_serving(tmp_path):
    with Bed(tmp_path, cluster=True, start=False, health='type = "tcp"; port = 9001; timeout = "300ms";') as bed:
        bed.listen(SERVER_PORT + 1)
        chain = f"type filter hook input priority 0; ip saddr {VIP} drop;"
        bed.run("server", "nft", "table inet t { chain c { %s }; }" % chain)
        node, = bed.start()
        wait_problem(node, f"app/s: its check fails from the VIP {VIP}")
        assert "fails from the VIP" in node.ask("diagnose app")
        link = bed.open()
        link.exchange()
        assert link.server.getpeername()[0].endswith(node.address)
        wait_problem(node, "1 connections are not mirrored")
        bed.run("server", "nft", "delete table inet t")
        wait_until(lambda: "fails from the VIP" not in node.ask("show problems"), 20, "the end of the problem")
        bed.wait_mirrored(bed.open())


def test_a_paused_download_is_a_notice_until_it_continues(tmp_path):
    with Bed(tmp_path, mirror="mirror = true;") as bed:
        def pause_before_the_switch():
            link = bed.open()
            link.server.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
            size = link.server.send(bytes(1 << 20))
            wait_until(lambda: link.name in bed.first.mirrored() or severities(), 30, "the notice")
            return severities() and (link, size)

        def severities():
            problems = json.loads(bed.first.ask("show problems json"))["problems"]
            return [p["severity"] for p in problems if (p["kind"], p["subject"]) == ("mirror_fallback", "busy")]

        link, size = wait_until(pause_before_the_switch, 60, "a paused download on sockets")
        assert severities() == ["notice"]
        assert link.client.makefile("rb").read(size) == bytes(size)
        bed.wait_mirrored(link)
        assert not severities()


def test_the_notice_about_a_silent_server_ends_when_the_client_closes(tmp_path):
    with Bed(tmp_path, mirror='mirror = true; mirror_after = "3s";') as bed:
        link = bed.open()
        port = link.server.getpeername()[1]
        bed.run("server", "nft", "-f", "-",
                input=f"table inet t {{ chain c {{ type filter hook output priority 0; tcp dport {port} drop; }}; }}")
        bed.first.wait_problem("does not respond", 30)
        wait_until(bed.first.entries, 30, "another attempt")
        wait_until(lambda: not bed.first.entries(), 10, "the pause of 4 s or more after it")
        link.client.close()
        closed = time.monotonic()
        wait_until(lambda: "does not respond" not in bed.first.ask("show problems"), 30, "the end of the notice")
        assert_within(time.monotonic() - closed, 2, "seconds with a notice about a closed connection")
