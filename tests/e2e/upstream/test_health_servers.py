"""Health checks against real servers: the default check and the server's own type neither harm nor misjudge it."""

import contextlib
import pathlib
import re
import smtplib
import socket
import urllib.request

import pytest

from harness import actors, lab
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import database_lab
from harness.labs.endpoints import Daemon, loopback_namespace
from harness.peers import packaged_servers as packaged

SERVER = "10.10.10.103"
MYSQL = 'type = "mysql";'


class Monitored(Daemon):
    def write_conf(self, folder, text):
        super().write_conf(folder, text)
        self.conf.write_text(self.conf.read_text().replace("status = {",
                                                           'status = { http = { bind = ["127.0.0.1:8081"]; };'))

    def metrics(self):
        with lab.inside(self.machine):
            return get("127.0.0.1:8081/metrics").decode()


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{url}",
                                                                           timeout=30 * SLOW) as response:
        return response.read()


def start(site, port, health="", more="", address=SERVER, interval="10ms"):
    site.balancer = Monitored(site, text=f"""
        listeners = ( {{ name = "in"; mode = "tcp"; bind = ["*:7000"]; default_backend = "b"; }} );
        backends = ( {{ name = "b"; servers = ( {{ name = "s"; address = "{address}:{port}"; }} ); {more}
                on_all_down = "refuse"; health = {{ interval = "{interval}"; timeout = "1m"; {health} }}; }} );""")
    site.balancer.machine = site.machine("balancer")
    return site.balancer


def checks(lb):
    """Returns the number of checks by outcome."""
    found = re.findall(r'(?m)^aegislb_server_checks_total\{.*outcome="(\w+)"\} (\d+)', lb.metrics())
    return {outcome: int(count) for outcome, count in found}


def expect_checks(lb, number, outcome):
    wait_until(lambda: sum(checks(lb).values()) >= number, 50, f"{number} checks")
    assert list(checks(lb)) == [outcome], lb.log()


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    return packaged.MariaDB(tmp_path_factory.mktemp("mariadb"))


def counter(db, name):
    return int(db.admin(f"show global status like '{name}'").split()[1])


def test_mariadb_admits_a_client_after_1000_default_checks(site, installed):
    with installed.running(site.machine("aegis-01")) as db:
        lb = start(site, 3306)
        wait_until(lambda: checks(lb).get("connected", 0) >= 1000, 200, "1000 checks")
        assert db.query(BALANCER, 7000, "select user()") == "app@balancer"
        assert lb.stat("s", "status", "b") == "UP"
        print("connections that MariaDB saw:", counter(db, "Aborted_connects"))


def test_default_check_with_proxy_protocol_does_not_reach_mariadb(site, installed):
    with installed.running(site.machine("aegis-01"), f"--proxy-protocol-networks={BALANCER}") as db:
        expect_checks(start(site, 3306, more='proxy_protocol = "v2";'), 150, "connected")
        assert db.query(BALANCER, 7000, "select user()") == "app@client"


@pytest.mark.parametrize(("health", "more", "options"), [
    ("", "", []), ('user = "probe";', "", []),
    ("", 'proxy_protocol = "v1";', [f"--proxy-protocol-networks={BALANCER}"]),
    ("", 'proxy_protocol = "v2";', [f"--proxy-protocol-networks={BALANCER}"]),
    ("", "", ["--require-secure-transport", "--max-connect-errors=2"]),  # the first check has no TLS
], ids=["unknown user", "user", "v1", "v2", "TLS required"])
def test_mysql_check_is_not_counted_as_an_error(site, installed, health, more, options):
    certificate = [f"--ssl-{option}={site.authority.folder}/aegis-01.{part}" for option,
                   part in [("cert", "pem"), ("key", "key")]]
    with installed.running(site.machine("aegis-01"), "--max-connect-errors=1", *certificate, *options) as db:
        expect_checks(start(site, 3306, MYSQL + health, more), 20, "http_ok")
        assert db.query(BALANCER, 7000, "select 1") == "1"
        if health:
            assert counter(db, "Aborted_connects") + counter(db, "Aborted_clients") == 0


def test_mysql_check_logs_in_over_required_tls(site, installed):
    files = f"{site.authority.folder}/aegis-01"
    with installed.running(site.machine("aegis-01"), "--require-secure-transport", f"--ssl-cert={files}.pem",
                           f"--ssl-key={files}.key") as db:
        if db.admin("select version()").startswith("10."):
            pytest.skip("MariaDB 10 does not say that TLS is the reason")
        lb = start(site, 3306, MYSQL + 'user = "probe";')
        wait_until(lambda: checks(lb).get("http_ok", 0) >= 5, 30, "logins")


def test_mysql_check_reports_the_servers_refusal(site, installed):
    with installed.running(site.machine("aegis-01"), "--max-connect-errors=1") as db:
        lb = start(site, 3306, MYSQL + 'user = "app";')
        lb.wait_log("b/s is DOWN.*MySQL error 1045: access denied")
        problems = lb.ask("show problems")
        assert "health.user" in problems and "health.expect" not in problems
        assert not db.admin("set password for app = ''")
        lb.wait_log("b/s is UP")
        assert not db.admin("set password for app = password('secret')")
        wait_until(lambda: lb.stat("s", "status", "b") == "DOWN")
        with lab.inside(site.machine("balancer")):
            def is_blocked():
                with socket.create_connection((SERVER, 3306), 10 * SLOW) as s:
                    return b"blocked" in s.recv(999)
            wait_until(is_blocked, what="the block")
        wait_until(lambda: "1129: this node is blocked" in lb.ask("show health"), what="the cause")


def test_mysql_check_fails_on_another_protocol(site):
    site.start_recorder(port=3306, serve=lambda s: s.sendall(b"SSH-2.0-OpenSSH_9.2\r\n") or s.recv(1))
    start(site, 3306, MYSQL).wait_log("b/s is DOWN.*not a MySQL packet")


@pytest.mark.parametrize(("health", "outcome"), [("", "connected"), ('type = "postgres";', "tls_ok")],
                         ids=["default", "own"])
def test_postgresql(site, health, outcome):
    data = site.folder / "data"
    database_lab.initdb(data)
    for part, name in ("pem", "server.crt"), ("key", "server.key"):
        (data / name).write_text((site.authority.folder / f"aegis-01.{part}").read_text())
        (data / name).chmod(0o600)
    with lab.inside(site.machine("balancer")), database_lab.postgres(site.machine("balancer"), data, 5432,
                                                                     "ssl=on") as db:
        before = len(db.log())
        expect_checks(start(site, 5432, health, address="127.0.0.1"), 20, outcome)
        assert database_lab.psql("host=127.0.0.1 port=7000", "select 1") == "1"
        assert db.log()[before:].count("\n") < 10, "PostgreSQL logs the checks"


@pytest.mark.real_root
@pytest.mark.parametrize("proxy", ["off", "v1", "v2"])
@pytest.mark.parametrize(("health", "outcome"), [("", "connected"), ('expect_reply = "220 ";', "http_ok")],
                         ids=["default", "own"])
def test_postfix(site, health, outcome, proxy):
    settings = "" if proxy == "off" else "smtpd_upstream_proxy_protocol = haproxy"
    with packaged.postfix(site.machine("aegis-01"), site.folder / "postfix", settings) as postfix:
        expect_checks(start(site, 25, health, f'proxy_protocol = "{proxy}";'), 5, outcome)
        with smtplib.SMTP(BALANCER, 7000, "client.test", 30 * SLOW) as client:
            assert client.helo()[0] == 250
        source = BALANCER if proxy == "off" else "10.10.10.50"
        wait_until(lambda: f"[{source}] helo=1 quit=1" in postfix.log(), what="the client in Postfix's log")


@pytest.mark.parametrize(("health", "outcome"), [
    ("", "connected"), ('type = "tls"; host = "aegisagent.ai";', "tls_ok"),
    ('type = "https"; host = "aegisagent.ai"; expect_body = "caddy";', "http_ok")], ids=["default", "tls", "https"])
def test_caddy(site, health, outcome):
    files = [site.authority.folder / f"aegis-01.{part}" for part in ("pem", "key")]
    with packaged.caddy(site.machine("aegis-01"), site.folder / "caddy", *files):
        expect_checks(start(site, 443, health), 10, outcome)
        assert site.curl("--connect-to", f"::{BALANCER}:7000", "https://aegisagent.ai/") == "caddy"


@pytest.mark.parametrize(("health", "outcome"), [
    ("", "connected"), ('type = "http"; path = "/health"; expect_body = "true";', "http_ok")], ids=["default", "own"])
def test_etcd(site, health, outcome):
    def is_healthy():
        with contextlib.suppress(OSError):
            return get(f"{SERVER}:2379/health")

    with packaged.etcd(site.machine("aegis-01"), site.folder / "etcd"):
        wait_until(is_healthy, 60, "a leader")
        expect_checks(start(site, 2379, health), 10, outcome)
        assert b'"health":"true"' in get(f"{BALANCER}:7000/health")


@pytest.mark.parametrize(("health", "outcome"), [
    ("", "connected"), (r'send = "PING\r\n"; expect_reply = "+PONG";', "http_ok")], ids=["default", "own"])
@pytest.mark.parametrize("options", [[], ["--sentinel"]], ids=["server", "sentinel"])
def test_redis(site, options, health, outcome):
    with packaged.redis(site.machine("aegis-01"), site.folder / "redis", SERVER, 6379, "", *options):
        expect_checks(start(site, 6379, health), 10, outcome)
        assert packaged.output("redis-cli", "-h", BALANCER, "-p", "7000", "ping") == "PONG"


def cli(host, port, *words):
    return packaged.output("redis-cli", "-h", host, "-p", str(port), *words)


def test_manuals_sentinel_check_follows_a_planned_failover(authority, tmp_path):
    manual = (pathlib.Path(__file__).parents[3] / "doc/backends.md").read_text()
    backend = next(block for block in re.findall(r"(?s)```conf\n(.*?)```", manual)
                   if "get-master-addr-by-name" in block)
    hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    with loopback_namespace() as machine, actors.Site(None, authority,
                                                      tmp_path) as site, contextlib.ExitStack() as stack:
        site.machine = lambda _: machine
        lab.ip_batch(*(f"address add {host}/32 dev lo" for host in hosts))
        for host, settings in zip(hosts, ["repl-diskless-sync-delay 0", "replicaof 10.0.0.1 6379"]):
            stack.enter_context(packaged.redis(machine, tmp_path / host, host, 6379, settings))
        wait_until(lambda: "master_link_status:up" in cli(hosts[1], 6379, "info"), 60, "replication")
        for host in hosts:
            stack.enter_context(packaged.redis(machine, tmp_path / f"sentinel-{host}", host, 26379,
                                               "sentinel monitor mymaster 10.0.0.1 6379 2", "--sentinel"))
        site.balancer = Daemon(site, text=f"""backends = ( {backend} );
            listeners = ( {{ name = "in"; mode = "tcp"; bind = ["*:7000"]; default_backend = "redis"; }} );""")

        def states():
            return [site.balancer.stat(f"{host}:6379", "check_status", "redis").lstrip("* ") for host in hosts[:2]]

        def write(value):
            return cli("127.0.0.1", 7000, "set", "key", value) == "OK"

        wait_until(lambda: states() == ["L7OK", "L7RSP"] and write("before"), 60, "a write to the first primary")
        assert cli(hosts[0], 6379, "get", "key") == "before"
        wait_until(lambda: cli(hosts[2], 26379, "sentinel", "failover", "mymaster") == "OK", 60, "a failover")
        # The old primary must not learn of the failover, so that only a check that asks Sentinel can notice it.
        assert cli(hosts[0], 6379, "acl", "setuser", "default", "-replicaof", "-slaveof") == "OK"
        wait_until(lambda: states() == ["L7RSP", "L7OK"] and write("after"), 60, "a write to the new primary")
        assert [cli(host, 6379, "get", "key") for host in hosts[:2]] == ["before", "after"]
        assert "role:master" in cli(hosts[0], 6379, "info")
