"""Automatic bans on one node and in a cluster, and ban lists."""

import base64
import contextlib
import socket
import subprocess
import threading
import time

import pytest

from harness.actors import AEGISCTL
from harness.lab import BALANCER, SANITIZED, SLOW, inside, wait_until
from harness.labs.access.protection_lab import CLIENT, Cluster, auth, bans, extra_address, request, start
from harness.town import log_time

TRAP = '{ path = "/trap"; auto_ban = { failures = 1; }; respond = { status = 403; }; }'


def settle(node, marker="203.0.113.250"):
    """Returns the bans once the node has counted all earlier failures."""
    assert request(marker, "/trap")["status"] == 403
    wait_until(lambda: f"{marker}/32" in bans(node), what="the ban of the marker")
    assert node.ask(f"unban {marker}") == "\n"
    return set(bans(node))


def login(client, password):
    return request(client, headers={"Authorization": "Basic " + base64.b64encode(b"alice:" + password).decode()})


def test_fifth_wrong_password_bans_and_missing_credentials_do_not_count(site):
    node = start(site, f"{{ auto_ban = true; {auth()} backend = \"app\"; }}, {TRAP}", "auto_ban = true;")
    assert [request("192.0.2.1")["status"] for _ in range(8)] == [401] * 8
    assert [login("192.0.2.1", b"wrong%d" % i)["status"] for i in range(4)] == [401] * 4
    assert settle(node) == set()
    assert login("192.0.2.1", b"secret")["status"] == 200
    assert node.ask("reload").strip() == ""
    assert login("192.0.2.1", b"wrong")["status"] == 401
    wait_until(lambda: request("192.0.2.1")["status"] == 403, what="the ban")
    ban = bans(node)["192.0.2.1/32"]
    assert ban["reason"] == "auto_ban: 5 failures within 600 s" and 7000 < ban["left_s"] <= 7200
    assert login("192.0.2.2", b"secret")["status"] == 200

    node.ask("unban 192.0.2.1")
    assert login("192.0.2.1", b"wrong")["status"] == 401
    assert settle(node) == set(), "an unban clears the count"


def test_backend_statuses_and_limit_hits_count(site):
    rule = "auto_ban = { statuses = [401, 429]; failures = 2; };"
    node = start(site, f"""{TRAP}, {{ {rule} backend = "app"; }},
        {{ path = "/own"; {rule} rate_limit = {{ requests = 1; per = "1h"; }}; backend = "app"; }},
        {{ path = "/shared"; {rule} rate_limit = {{ requests = 1; per = "1h"; by = "host"; }}; backend = "app"; }},
        {{ path = "/vpn"; allow = ["100.64.0.0/10"]; backend = "app"; }}""",
                 "auto_ban = { statuses = [403]; failures = 2; };")
    for number, path in enumerate(["/status/401", "/own", "/status/404", "/shared", "/vpn"], 1):
        for _ in range(3):
            with contextlib.suppress(ConnectionError):  # a ban closes a connection that is in use
                request(f"192.0.2.{number}", path)
    assert settle(node) == {"192.0.2.1/32", "192.0.2.2/32"}


def test_exempt_and_trusted_addresses_are_spared_and_ipv6_counts_by_prefix(site):
    node = start(site, f"""{TRAP}, {{ respond = {{ status = 401; }};
        auto_ban = {{ failures = 2; exempt = ["100.64.0.0/10", "2001:db8:e::1"]; }}; }}""")
    spared = [None, "198.18.0.7", BALANCER, "127.0.0.1", "100.64.0.9", "2001:db8:e::1"]
    for client in [*spared, *spared, "2001:db8:1::1", "2001:db8:1::2", "2001:db8:e::2", "2001:db8:e::2",
                   "64:ff9b::c000:201", "64:ff9b::c000:202"]:
        assert request(client)["status"] == 401
    assert settle(node) == {"2001:db8:1::/64", "2001:db8:e::2/128"}
    assert f"auto_ban ignores the failures of {CLIENT}" in node.log()


def test_old_failures_leave_the_window_and_bans_expire(site):
    node = start(site, f"""{TRAP}, {{ auto_ban = {{ failures = 2; per = "1s"; }}; respond = {{ status = 401; }}; }},
        {{ path = "/short"; auto_ban = {{ failures = 1; duration = "1s"; }}; respond = {{ status = 401; }}; }}""")
    request("192.0.2.1")
    request("192.0.2.2", "/short")
    node.wait_log("192.0.2.2/32 is unbanned: the ban expired")
    request("192.0.2.1")
    assert settle(node) == set()


@pytest.mark.many_workers
def test_connection_limit_of_a_tcp_listener_bans(site):
    node = start(site, TRAP, more=""", { name = "tcp"; mode = "tcp"; bind = ["*:2222"]; default_backend = "app";
        rate_limit = { connections = 1; per = "1h"; }; auto_ban = { failures = 3; }; }""")
    with extra_address("10.10.10.51/24") as address:
        for attempt in range(4):
            assert attempt < 3 or settle(node) == set()
            with contextlib.suppress(ConnectionError), \
                    socket.create_connection((BALANCER, 2222), 20 * SLOW, (address, 0)) as s:
                s.sendall(b"GET / HTTP/1.0\r\n\r\n")
                s.recv(1)
    assert settle(node) == {"10.10.10.51/32"}


def test_five_bad_logins_on_two_backend_nodes_ban_at_every_balancer(towns):
    cluster = Cluster(towns, "auto_ban = true;" + auth())
    for attempt in range(4):
        assert cluster.curl("--user", f"alice:wrong{attempt}")[0] == "401"
    assert cluster.curl("--user", "alice:secret", balancer=1)[0] == "200"
    assert not any(map(bans, cluster.nodes))
    started = time.time()
    assert cluster.curl("--user", "alice:wrong")[0] == "401"
    for number, balancer in enumerate(cluster.balancers):
        wait_until(lambda: cluster.curl("--user", "alice:secret", balancer=number)[0] == "000", what="the refusal")
        line = wait_until(lambda: balancer.lines(f"{CLIENT}/32 is banned by node"), what="the ban")[0][1]
        print(f"{balancer.name} had the ban {log_time(line) - started:.3f} s after the fifth login began")
    assert sorted(len(node.lines("event=auth-fail")) for node in cluster.backends) == [2, 3]


def test_backend_node_that_sees_only_a_balancer_does_not_ban_it(towns):
    """The balancer connects from another address than the one it gossips on."""
    cluster = Cluster(towns, "auto_ban = { failures = 1; };" + auth(), listener="", proxy="off")
    balancer = cluster.balancers[0]
    with inside(cluster.town.machine(balancer.name)):
        subprocess.run(["ip", "-batch", "-"], check=True, text=True, input="address add 10.10.10.77/24 dev eth0\n"
                       "route add 10.10.10.12/31 dev eth0 src 10.10.10.77\n")
    assert balancer.ask("reload").strip() == ""

    def is_ignored():
        cluster.curl("--user", "alice:wrong")
        return all(node.lines("auto_ban ignores the failures of 10.10.10.77") for node in cluster.backends)
    wait_until(is_ignored, what="both backend nodes to ignore the balancer")
    wait_until(lambda: not any(map(bans, cluster.nodes)), what="no bans")
    wait_until(lambda: cluster.curl("--user", "alice:secret")[0] == "200", what="a login")


def test_node_lifts_the_automatic_ban_of_its_own_trusted_proxy(towns):
    town = towns.make(balancers=2, vips="", profile="slow")
    first, second = town.nodes.values()
    second.changes["timeouts"] = '}; accept_proxy = ["198.18.0.1"]; rate_limit = { connections = 9;'
    town.start()
    first.ask("ban 198.18.0.1 for 1h auto_ban: 5 failures")
    second.wait_line("lifted the automatic ban of 198.18.0.1/32")
    wait_until(lambda: not bans(first), what="the unban")


@pytest.mark.long
@pytest.mark.parametrize("failures", [1, 5])
def test_memory_is_bounded_with_a_million_sources(site, failures):
    node = start(site, f"{{ auto_ban = {{ failures = {failures}; }}; respond = {{ status = 401; }}; }}")
    node.conf.write_text(node.conf.read_text().replace(f"{node.folder}/access.log", "off"))
    assert node.ask("reload").strip() == ""
    before, sources, size = node.resident_bytes(), 1000000, 1000
    head = "GET / HTTP/1.1\r\nHost: site.test\r\nX-Forwarded-For: 2001:db8:{:x}:{:x}::1\r\n\r\n"
    with socket.create_connection((BALANCER, 80), 60 * SLOW) as s:
        def send():
            for high in range(sources // size):
                s.sendall("".join(head.format(0x100 + high, low) for low in range(size)).encode())
        threading.Thread(target=send, daemon=True).start()
        responses = 0
        while responses < sources:
            data = s.recv(1 << 20)
            assert data
            responses += data.count(b"H")  # once in each status line
    grown = node.resident_bytes() - before
    print(f"{sources} sources: {grown / 2 ** 20:.1f} MiB more memory, {len(bans(node))} bans")
    assert SANITIZED or grown < 24 << 20
    assert len(bans(node)) <= (8192 if failures == 1 else 0)
    assert node.ask("ban 192.0.2.1") == "\n"


def ctl(node, *words, text=""):
    return subprocess.run([AEGISCTL, "-s", node.socket, "bans", *words], input=text, capture_output=True, text=True)


def test_ban_list_survives_export_and_import(site):
    node = start(site, TRAP)
    for command in ["ban 192.0.2.0/24", r"ban 2001:db8::/64 for 2h a\;b \\ #c", "ban 203.0.113.1 #7"]:
        assert node.ask(command) == "\n"
    exported = ctl(node, "export").stdout
    for address in bans(node):
        node.ask(f"unban {address}")
    assert ctl(node, "import", "-", text=exported).stdout == "3 imported, 0 skipped\n"
    assert {address: (ban["reason"], ban["left_s"] and ban["left_s"] > 7000) for address, ban in bans(node).items()} \
        == {"192.0.2.0/24": ("", None), "2001:db8::/64": (r"a;b \ #c", True), "203.0.113.1/32": ("(#7)", None)}


def test_import_spares_proxies_keeps_longer_bans_and_rejects_a_bad_file(site, tmp_path):
    node = start(site, TRAP)
    node.ask("ban 172.20.0.1 by hand")
    path = tmp_path / "list.txt"
    path.write_text("\ufeff; a block list\r\n10.0.0.0/8 ; SBL1\r\n\r\n" + "".join(
        f"172.20.0.{i}\t{'long; ' * 50}\r\n" for i in range(200)))
    result = ctl(node, "import", path, "for", "1d")
    assert (result.returncode, result.stdout) == (0, "200 imported, 1 skipped\n")
    assert "skipped 10.0.0.0/8" in result.stderr
    assert bans(node)["172.20.0.1/32"]["left_s"] is None and bans(node)["172.20.0.2/32"]["left_s"] > 86000

    result = ctl(node, "import", "-", text="192.0.2.1\n192.0.2.3/24\n192.0.2.4 for ever\n")
    assert result.returncode == 1 and '-:2: found "192.0.2.3/24"' in result.stderr and "-:3:" in result.stderr
    assert len(bans(node)) == 200
    assert ctl(node, "import").returncode == 64
