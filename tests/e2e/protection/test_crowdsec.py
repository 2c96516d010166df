"""The recipe of doc/crowdsec.md: the parser with a real CrowdSec, and the program that turns decisions into bans."""

import contextlib
import http.client
import ipaddress
import json
import os
import re
import shutil
import signal
import socket
import sqlite3
import subprocess

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.access.doors_lab import DoorsLab, Named
from harness.labs.access.guards_lab import client_context
from harness.labs.cluster.forward_lab import A, CLIENT, forward_labs
from harness.peers import h2peer
from harness.peers.crowdsec import FILES, CrowdSec, Feed, block, needs_crowdsec, write_program

SCANNER, SCANNER6, VISITOR, PROXY = "203.0.113.7", "2001:db8:bad::7", "198.51.100.20", "192.0.2.10"
BROWSER = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0"}
NIKTO = "Mozilla/5.0 (a b c d e f g h i j k l) Nikto/2.5"
SITE = """SITE respond = { status = 404; }; paths = ( { path = "/site"; respond = { body = "ok"; }; },
                                                    { path = "/socket"; APP } );"""
BEHIND_PROXY = f'trusted_proxies = ["{PROXY}"]; client_address = "header:X-Forwarded-For";'


class RefusesWebSockets(Named):
    def serve(self):
        self.respond(400 if "Upgrade" in self.headers else 200)


@pytest.fixture
def lab(tmp_path):
    with DoorsLab(tmp_path, start=False) as lab:
        lab.socket, lab.app.RequestHandlerClass = tmp_path / "lb.sock", RefusesWebSockets
        yield lab


def start(lab, log_format="text"):
    write = lab.daemon.write

    def write_with_format(text):
        write(text)
        conf = lab.daemon.conf
        conf.write_text(conf.read_text().replace("log = {", f'log = {{ format = "{log_format}";'))
    lab.daemon.write = write_with_format
    return lab.daemon.running(lab.text(SITE, https=BEHIND_PROXY))


def start_both(lab, log_format="text"):
    lab.enter_context(start(lab, log_format))
    return lab.enter_context(CrowdSec(lab.folder / "crowdsec", lab.socket, lab.daemon.access).running())


def scan(lab, client, headers=None, paths=15, name="admin"):
    return {lab.visit(f"/{name}{i}.php", BROWSER | (headers or {}), client).status for i in range(paths)}


def is_served(lab, client):
    try:
        return lab.visit("/site/", BROWSER, client).status == 200
    except (OSError, http.client.HTTPException):
        return False


def open_websocket(lab, client):
    with socket.create_connection(("127.0.0.1", lab.port), 10 * SLOW) as raw:
        raw.sendall(f"PROXY TCP4 {client} 127.0.0.1 1 443\r\n".encode())
        with client_context("h2", None).wrap_socket(raw, server_hostname="a.example.test") as tls:
            return int(h2peer.Client.over(tls, "a.example.test").ask(
                (":protocol", "websocket"), ("sec-websocket-version", "13"), method="CONNECT", path="/socket").status)


def fields(alert):
    return {item["key"]: item["value"] for item in alert["events"][0]["meta"]}


# --- with CrowdSec ---

@needs_crowdsec
@pytest.mark.parametrize("log_format", ["text", "json"])
def test_scanners_are_banned_and_visitors_are_not(lab, log_format):
    crowdsec = start_both(lab, log_format)
    assert crowdsec.synced() == set()

    # The file type is judged after the line is parsed, so one format is enough for the whole list.
    for kind in ("css", "js", "png", "woff2", "avif", "mjs", "json") if log_format == "text" else ("avif",):
        assert {lab.visit(f"/site/{i}.{kind}?v=1", BROWSER, VISITOR).status for i in range(70)} == {200}
    assert {lab.visit(f"/missing{i}.png", BROWSER, VISITOR).status for i in range(15)} == {404}
    assert scan(lab, VISITOR, paths=3) == {404} and open_websocket(lab, VISITOR) == 400

    # The scanners try to blame the visitor, and to pass for lines that the parser ignores.
    forged = (f'x client={VISITOR}:1 host=a status=200 version=1.1 method=GET path=/a.css agent=b cause=banned '
              f'forwarded_from=c ","client":"{VISITOR}:1","cause":"banned","forwarded_from":"c')
    assert scan(lab, SCANNER, {"User-Agent": forged, "X-Forwarded-For": VISITOR}) == {404}
    assert scan(lab, SCANNER6, {"User-Agent": ""}, name="a%20b\\") <= {400, 404}
    assert scan(lab, PROXY, {"X-Forwarded-For": "203.0.113.8"}) == {404}
    for _ in range(3):
        assert lab.visit("/site/?a=b", {"User-Agent": NIKTO}, "203.0.113.9").status == 200

    for client in (SCANNER, SCANNER6, "203.0.113.8"):
        assert crowdsec.await_alert(client)["scenario"] == "crowdsecurity/http-probing"
    assert fields(crowdsec.await_alert("203.0.113.9")).items() >= dict(
        http_user_agent=NIKTO, http_path="/site/?a=b", http_verb="GET", http_status="200",
        target_fqdn="a.example.test").items()
    assert crowdsec.synced() == {f"{SCANNER}/32", f"{SCANNER6}/128", "203.0.113.8/32", "203.0.113.9/32"}
    wait_until(lambda: not is_served(lab, SCANNER) and not is_served(lab, SCANNER6), what="the bans")
    assert is_served(lab, VISITOR)
    command, shown = block("show bans").splitlines()
    assert re.search(re.sub(r"since .* by \S+", "since .* by lb:", shown), crowdsec.shell(command[2:]).stdout)

    # The log is rotated, and the responses to a banned client are no new attack.
    lab.daemon.access.rename(lab.folder / "rotated")
    os.kill(int(re.search(r"(?m)^Pid: (\d+)", lab.daemon.ask("show info"))[1]), signal.SIGUSR1)
    wait_until(lab.daemon.access.exists, what="the new log")
    lab.daemon.ask("ban 203.0.113.10")
    assert scan(lab, PROXY, {"X-Forwarded-For": "203.0.113.10"}) == {403}
    scan(lab, "203.0.113.11")
    crowdsec.await_alert("203.0.113.11")
    assert {alert["source"]["value"] for alert in crowdsec.alerts()}.isdisjoint({"203.0.113.10", VISITOR, PROXY})

    crowdsec.shell(block("decisions delete"))
    assert f"{SCANNER}/32" not in crowdsec.synced()
    assert is_served(lab, SCANNER) and not is_served(lab, SCANNER6)
    assert not re.findall(r"level=error (?!.*(?:GeoLite2|database is locked)).{0,200}", crowdsec.log.read_text())


@needs_crowdsec
def test_only_local_ban_decisions_become_bans(lab):
    lab.enter_context(start(lab))
    crowdsec = CrowdSec(lab.folder / "crowdsec", lab.socket, lab.daemon.access)
    (crowdsec.etc / "simulation.yaml").write_text("simulation: off\nexclusions: [crowdsecurity/http-probing]\n")
    many = [f"198.18.0.{i}" for i in range(120)]  # cscli lists 100 alerts by default
    (crowdsec.folder / "community.csv").write_text("value\n198.51.100.1\n198.51.100.2\n")
    (crowdsec.folder / "own.csv").write_text("value\n198.51.100.3\n198.51.100.4\n")
    with crowdsec.running():
        scan(lab, SCANNER)
        for client in many:
            lab.visit("/w00tw00t.at.ISC.SANS.DFind", BROWSER, client)
        # While CrowdSec stores alerts, `cscli decisions add` can fail with "database is locked".
        wait_until(lambda: set(many) | {SCANNER} <= {a["source"]["value"] for a in crowdsec.alerts()}, 60, "the alerts")
        crowdsec.shell(f"""cscli decisions add --range 2001:db8:1::/48 --duration 90m
                           cscli decisions add --ip 198.51.100.5 --type captcha
                           cscli decisions add --scope country --value FR
                           cscli decisions add --ip {PROXY}
                           cscli decisions import -i community.csv
                           cscli decisions import -i own.csv
                           cscli decisions delete --ip 198.51.100.4""")
        with contextlib.closing(sqlite3.connect(crowdsec.folder / "data/crowdsec.db", 60)) as database, database:
            database.executemany("UPDATE decisions SET origin = ? WHERE value = ?",  # as if the central API sent them
                                 [("CAPI", "198.51.100.1"), ("lists", "198.51.100.2")])
        assert f"skipped {PROXY}/32" in crowdsec.sync().stderr
        bans = crowdsec.bans()
        assert set(bans) == {"2001:db8:1::/48", "198.51.100.3/32", *(f"{client}/32" for client in many)}
        assert 4800 < bans["2001:db8:1::/48"]["left_s"] <= 5400
    stopped = crowdsec.sync(check=False)
    assert stopped.returncode == 1 and "cscli" in stopped.stderr and set(crowdsec.bans()) == set(bans)
    with crowdsec.running():
        crowdsec.shell("cscli decisions delete --all")
        assert crowdsec.synced() == set()


@needs_crowdsec
def test_newer_decision_does_not_hide_a_longer_one(lab):
    crowdsec = start_both(lab)
    a, b, c, d = (f"203.0.113.{i}" for i in range(1, 5))
    (crowdsec.folder / "old.csv").write_text(f"value,duration\n{a},4h\n{b},4h\n")
    (crowdsec.folder / "new.csv").write_text(f"value,duration\n{a},1ms\n{VISITOR},1ms\n{SCANNER},4h\n")
    crowdsec.shell(f"cscli decisions import -i old.csv; cscli decisions add --ip {c}; cscli decisions add --ip {d}")
    assert crowdsec.synced() == {f"{address}/32" for address in (a, b, c, d)}
    crowdsec.shell(f"""cscli decisions import -i new.csv
                       cscli decisions add --ip {c} --duration 24h
                       cscli decisions add --ip {c} --duration 10m
                       cscli decisions add --ip {d} --duration 10m""")
    assert crowdsec.synced() == {f"{address}/32" for address in (a, b, c, d, SCANNER)}
    assert crowdsec.bans()[f"{c}/32"]["left_s"] > 23 * 3600

    newest = next(entry["id"] for alert in crowdsec.alerts() for entry in alert["decisions"] if entry["value"] == d)
    crowdsec.shell(f"cscli decisions delete --id {newest}; cscli decisions delete --ip {a}")
    crowdsec.shell(f"cscli decisions delete --ip {c}")
    assert crowdsec.synced() == {f"{address}/32" for address in (b, d, SCANNER)}


@needs_crowdsec
def test_forwarded_request_counts_once(towns, authority, tmp_path):
    with forward_labs(towns, authority) as make:
        pair = make().start()
        pair.stop_application(pair.nodes[0], A)
        pair.await_serving(A, pair.nodes[1])
        logs = [node.folder / "access.log" for node in pair.nodes]
        with CrowdSec(tmp_path / "crowdsec", pair.nodes[0].socket, *logs, private_addresses=True).running() as crowdsec:
            for path in ("/first", "/second"):  # the scenario decides at the second request
                assert pair.get(A, path, headers=[("User-Agent", NIKTO)]).result == pair.nodes[1].name
                wait_until(lambda: all(path in log.read_text() for log in logs), what="both lines")
            events = [{item["key"]: item["value"] for item in event["meta"]}
                      for event in crowdsec.await_alert(CLIENT)["events"]]
            assert sorted((event["http_path"], event["datasource_path"]) for event in events) == [
                ("/first", str(logs[0])), ("/second", str(logs[0]))]


# --- with a mock of cscli ---

def decide(feed, *decisions):
    """Each decision is an address, or the members that differ from the usual ones."""
    usual = dict(type="ban", scope="Ip", origin="crowdsec", duration="3h59m58.25s", scenario="scan", simulated=False)
    (feed.folder / "decisions").write_text(json.dumps([
        {"id": i, "events_count": 1,
         "decisions": [usual | {"id": i} | (entry if isinstance(entry, dict) else {"value": entry})]}
        for i, entry in enumerate(decisions)] or None))
    write_program(feed.bin / "cscli", "cat decisions")


@pytest.fixture
def feed(lab):
    lab.enter_context(start(lab))
    return Feed(lab.folder / "feed", lab.socket)


def test_failing_cscli_changes_no_ban(feed):
    decide(feed, SCANNER)
    assert feed.synced() == {f"{SCANNER}/32"}
    for script in ("echo null; exit 1", "true", "echo '[{'", "echo {}", "echo '[{}]'", "echo No active decisions",
                   "sed s/3h59m58.25s/soon/ decisions"):
        write_program(feed.bin / "cscli", script)
        result = feed.sync(check=False)
        assert result.returncode == 1 and result.stderr.startswith("aegislb-crowdsec: "), script
        assert set(feed.bans()) == {f"{SCANNER}/32"}


def test_manual_bans_stay_as_they_are(feed):
    feed.shell("aegisctl ban 203.0.113.1; aegisctl ban 203.0.113.2 for 1h spam; aegisctl ban 203.0.113.3 crowdsec: x")
    before = {address: (ban["since"], ban["reason"]) for address, ban in feed.bans().items()}
    for decisions in (["203.0.113.1", "203.0.113.2"], []):
        decide(feed, *decisions)
        feed.sync()
        assert {address: (ban["since"], ban["reason"]) for address, ban in feed.bans().items()} == before


def test_odd_decisions_do_not_stop_the_others(feed):
    decide(feed, "nonsense", "0.0.0.0/0", "fe80::1%eth0", "::ffff:203.0.113.1", "2001:DB8:0::1", "198.51.100.77/24",
           dict(value="203.0.113.2", scenario=f"a; unban x\n{VISITOR} # é"), dict(value="203.0.113.3", duration="-2s"),
           dict(value="203.0.113.4", duration="999ms"), dict(value="203.0.113.5", duration="876000h0m0s"),
           dict(value="203.0.113.6", origin="CAPI"), dict(value="203.0.113.7", duration="-12.5µs"))
    expected = {"203.0.113.1/32", "2001:db8::1/128", "198.51.100.0/24", "203.0.113.2/32", "203.0.113.5/32"}
    assert feed.synced() == expected
    assert feed.sync().stdout == "" and set(feed.bans()) == expected


def test_ban_follows_the_longest_decision_and_expires_without_the_timer(feed):
    decide(feed, dict(value=SCANNER, duration="10m0s"))
    feed.sync()
    decide(feed, SCANNER, dict(value=SCANNER, duration="10m0s"), dict(value=VISITOR, duration="2.5s"))
    assert feed.sync().stdout.startswith("2 imported") and feed.bans()[f"{SCANNER}/32"]["left_s"] > 3 * 3600
    wait_until(lambda: f"{VISITOR}/32" not in feed.bans(), what="the ban to expire")


def test_ban_is_lifted_after_a_restart(lab):
    feed = Feed(lab.folder / "feed", lab.socket)
    with start(lab):
        decide(feed, SCANNER)
        feed.sync()
    assert feed.sync(check=False).returncode == 1
    with lab.daemon.running(lab.text(SITE)):
        decide(feed)
        assert feed.bans() and not feed.synced()


@pytest.mark.long
def test_large_lists_leave_room_for_other_bans(feed):
    addresses = [str(ipaddress.ip_address("198.18.0.0") + i) for i in range(20000)]
    decide(feed, SCANNER, *(dict(value=address, origin="cscli-import") for address in addresses))
    assert "only 4000" in feed.sync().stderr
    assert len(bans := feed.bans()) == 4000 and f"{SCANNER}/32" in bans

    (feed.folder / "list").write_text("\n".join(addresses[:12000]))
    feed.shell("aegisctl bans import list")
    decide(feed, VISITOR, SCANNER, *(dict(value=address, origin="cscli-import") for address in addresses))
    assert "nearly full" in feed.sync().stderr and f"{VISITOR}/32" in feed.synced()
    assert len(feed.bans()) == 16000


def test_each_node_lifts_only_its_own_bans(towns, tmp_path):
    first, second = (Feed(tmp_path / f"feed-{node.name}", node.socket) for node in towns.make(balancers=2).start())
    decide(first, SCANNER, "203.0.113.8")
    decide(second, "203.0.113.8")
    first.sync()
    wait_until(lambda: len(second.bans()) == 2, what="the bans on the other node")
    assert second.sync().stdout == "" and len(second.bans()) == 2

    decide(first)
    first.sync()
    wait_until(lambda: not second.bans(), what="the end of the bans")
    second.sync()
    wait_until(lambda: first.bans(), what="the other node's decision")
    assert first.synced() == {"203.0.113.8/32"}


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_units_are_valid(tmp_path):
    for unit in FILES.glob("aegislb-crowdsec.*"):
        (tmp_path / unit.name).write_text(unit.read_text().replace("/usr/local/sbin", str(FILES)))
    result = subprocess.run(["systemd-analyze", "verify", "--man=no", *tmp_path.glob("aegislb-crowdsec.*")],
                            capture_output=True, text=True)
    assert result.returncode == 0 and "aegislb-crowdsec" not in result.stderr, result.stderr
