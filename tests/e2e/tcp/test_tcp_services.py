"""Real OpenSSH, PostgreSQL and Redis sessions through TCP mode survive a reload and an upgrade."""

import contextlib
import glob
import os
import select
import shutil
import signal
import subprocess

import pytest

from harness.lab import DIE_WITH_PARENT, SLOW, Process, wait_until
from harness.labs.tcp_lab import backend, config, listener, running

CONFIG = config([
    listener("tcp", "7700-8000", "service"),
    listener("tls", 8001, "service", 'tls = { certificates = ["CERTIFICATE"]; };'),
    '{ name = "shared"; bind = ["ADDRESS:8002"]; non_tls_backend = "service"; }',
], [backend("service", 7000)])


def program(name, package):
    path = os.pathsep.join([*sorted(glob.glob("/usr/lib/postgresql/*/bin")), os.environ["PATH"], "/usr/sbin"])
    return shutil.which(name, path=path) or pytest.skip(f"needs {name} from the package {package}")


@pytest.fixture
def bed(authority, tmp_path):
    with running(authority, tmp_path, CONFIG) as bed:
        yield bed


@contextlib.contextmanager
def server(bed, ready, *command):
    process = Process(bed.namespace, bed.folder / "server", *command, cwd=bed.folder)
    try:
        wait_until(lambda: ready in process.log() or not process.running(), 60, "the server to start")
        assert process.running(), process.log()
        yield
    finally:
        process.send(signal.SIGTERM)
        process.exit_status(60)


@contextlib.contextmanager
def session(command, query):
    """Runs an interactive client. Yields a function that returns the server's number for this connection."""
    with subprocess.Popen([*DIE_WITH_PARENT, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as client:
        def identify():
            print(query, file=client.stdin, flush=True)
            assert select.select([client.stdout], [], [], 30 * SLOW)[0], "no reply"
            return int(client.stdout.readline())

        try:
            yield identify
            client.stdin.close()
            assert client.wait(30 * SLOW) == 0
        finally:
            client.kill()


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
    sshd, ssh, key = program("sshd", "openssh-server"), program("ssh", "openssh-client"), bed.folder / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    (bed.folder / "known_hosts").write_text("lab " + key.with_suffix(".pub").read_text())
    (bed.folder / "sshd.conf").write_text(f"""ListenAddress 127.0.0.1:7000
        HostKey {key}
        AuthorizedKeysFile {key}.pub
        KexAlgorithms curve25519-sha256
        PasswordAuthentication no
        StrictModes no
        PidFile none
        """)
    client = [ssh, "-F", "none", "-i", key, "-oBatchMode=yes", "-oIdentityAgent=none", "-oHostKeyAlias=lab",
              f"-oUserKnownHostsFile={bed.folder}/known_hosts"]
    script = f"mount -t tmpfs tmpfs /run && mkdir -m 755 /run/sshd && exec {sshd} -D -e -f {bed.folder}/sshd.conf"
    with server(bed, "Server listening", "unshare", "--mount", "sh", "-c", script):
        check_sessions_survive(bed, "echo $$", *([*client, "-p", port, "127.0.0.1", "sh"] for port in ("8000", "8002")))


def test_postgresql(bed):
    initdb, postgres, psql = (program(name, "postgresql") for name in ("initdb", "postgres", "psql"))
    as_user = ["unshare", "--map-user=65534", *DIE_WITH_PARENT]  # PostgreSQL does not run as root
    data = bed.folder / "data"
    subprocess.run([*as_user, initdb, "--no-sync", "--no-locale", "-A", "trust", "-U", "lab", data], check=True)
    with server(bed, "ready to accept", *as_user, postgres, "-D", data, "-Fh", "127.0.0.1", "-p", "7000", "-k", ""):
        check_sessions_survive(bed, "select pg_backend_pid();",
                               [psql, "-XAtq", "postgresql://lab@127.0.0.1:8000/postgres"])
    shutil.rmtree(data)


def test_redis(bed, authority):
    redis, cli = program("redis-server", "redis-server"), [program("redis-cli", "redis-tools"), "-h", "127.0.0.1"]
    with server(bed, "Ready to accept", redis, "--bind", "127.0.0.1", "--port", "7000", "--save", ""):
        check_sessions_survive(bed, "CLIENT ID", [*cli, "-p", "8000"],
                               [*cli, "-p", "8001", "--tls", "--cacert", authority.pem])
