"""Real OpenSSH, PostgreSQL and Redis sessions through TCP mode survive a reload and an upgrade."""

import contextlib
import re

import pytest

from harness.lab import wait_until
from harness.labs.tcp_lab import backend, config, listener, running
from harness.peers.sessions import postgres, program, server, session, sshd

CONFIG = config([
    listener("tcp", "7700-8000", "service"),
    listener("tls", 8001, "service", 'tls = { certificates = ["CERTIFICATE"]; };'),
    '{ name = "shared"; bind = ["ADDRESS:8002"]; non_tls_backend = "service"; }',
], [backend("service", 7000)])


@pytest.fixture
def bed(authority, tmp_path):
    with running(authority, tmp_path, CONFIG) as bed:
        yield bed


def test_diagnose_takes_either_a_host_or_a_tcp_listener(bed):
    for name, listeners in ("tcp", ["tcp"]), ("example.org", ["tls", "shared"]):
        assert re.findall(r"^listener (\w+):", bed.balancer.ask(f"diagnose {name}"), re.M) == listeners


def check_sessions_survive(bed, query, *commands):
    """The connection numbers also reveal a client that reconnects silently."""
    with contextlib.ExitStack() as stack:
        sessions = [stack.enter_context(session(command, query)) for command in commands]
        numbers = [identify() for identify in sessions]
        bed.reload('name = "service";', 'name = "service"; retries = 1;')
        assert [identify() for identify in sessions] == numbers
        with bed.upgraded():
            with session(commands[0], query) as identify_new:
                assert identify_new() not in numbers
            assert [identify() for identify in sessions] == numbers
    assert bed.balancer.exit_status() == 0


@pytest.mark.real_root
def test_openssh(bed):
    with sshd(bed.namespace, bed.folder, "127.0.0.1:7000") as client:
        check_sessions_survive(bed, "echo $$", *([*client, "-p", port, "127.0.0.1", "sh"] for port in ("8000", "8002")))


def test_postgresql(bed):
    with postgres(bed.namespace, bed.folder, "127.0.0.1", 7000) as psql:
        check_sessions_survive(bed, "select pg_backend_pid();",
                               [psql, "-XAtq", "postgresql://lab@127.0.0.1:8000/postgres"])


def test_redis(bed, authority):
    redis, cli = program("redis-server", "redis-server"), [program("redis-cli", "redis-tools"), "-h", "127.0.0.1"]
    with server(bed.namespace, bed.folder, "Ready to accept",
                redis, "--bind", "127.0.0.1", "--port", "7000", "--save", ""):
        check_sessions_survive(bed, "CLIENT ID", [*cli, "-p", "8000"],
                               [*cli, "-p", "8001", "--tls", "--cacert", authority.pem])


def test_diagnose_of_a_site_leaves_out_the_database_listeners(authority, tmp_path):
    closed = 'allow = ["192.0.2.0/24"];'
    text = config([
        '{ name = "web"; mode = "http"; bind = ["ADDRESS:8000"]; deny = ["127.0.0.2/32"];'
        '  routes = ({ host = "site.test"; respond = { body = "here"; }; }); }',
        listener("plain-db", 8001, "db", closed),
        listener("tls-db", 8002, "db", closed + 'tls = { certificates = ["CERTIFICATE"]; };'),
        f'{{ name = "sni-db"; bind = ["ADDRESS:8003"]; {closed} routes = ({{ sni = "db.test"; backend = "db"; }}); }}',
    ], [backend("db", 7000)])
    with running(authority, tmp_path, text) as bed:
        def listed(name):
            return set(re.findall(r"- listener ([\w-]+)", bed.balancer.ask(f"diagnose {name}")))

        for port in range(8000, 8004):
            with contextlib.suppress(ConnectionError):
                bed.dial(port, "127.0.0.2").recv(1)
        wait_until(lambda: "web" in listed("site.test") and "plain-db" in listed("plain-db"), what="the failures")
        assert listed("site.test") == {"web"}
        assert "tls-db" not in bed.balancer.ask("diagnose site.test")
        assert listed("plain-db") == {"plain-db"}
        assert "tls-db" in listed("tls-db") and "sni-db" in listed("db.test")
        assert "no certificate of tls-db covers the name" in bed.balancer.ask("diagnose other.test")
