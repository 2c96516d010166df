"""Real OpenSSH and PostgreSQL servers, and interactive clients that reveal a lost connection."""

import contextlib
import glob
import os
import select
import shutil
import signal
import subprocess

import pytest

from harness.lab import DIE_WITH_PARENT, SLOW, Process, wait_until


def program(name, package):
    path = os.pathsep.join([*sorted(glob.glob("/usr/lib/postgresql/*/bin")), os.environ["PATH"], "/usr/sbin"])
    return shutil.which(name, path=path) or pytest.skip(f"needs {name} from the package {package}")


@contextlib.contextmanager
def server(machine, folder, ready, *command):
    process = Process(machine, folder / "-".join(ready.split()), *command, cwd=folder)
    try:
        wait_until(lambda: ready in process.log() or not process.running(), 60, "the server to start")
        assert process.running(), process.log()
        yield
    finally:
        process.send(signal.SIGTERM)
        process.exit_status(60)


@contextlib.contextmanager
def sshd(machine, folder, address):
    """Yields the start of a command that logs in to the server."""
    daemon, ssh, key = program("sshd", "openssh-server"), program("ssh", "openssh-client"), folder / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    (folder / "known_hosts").write_text("lab " + key.with_suffix(".pub").read_text())
    (folder / "sshd.conf").write_text(f"""ListenAddress {address}
        HostKey {key}
        AuthorizedKeysFile {key}.pub
        KexAlgorithms curve25519-sha256
        PasswordAuthentication no
        StrictModes no
        PidFile none
        """)
    script = f"mount -t tmpfs tmpfs /run && mkdir -m 755 /run/sshd && exec {daemon} -D -e -f {folder}/sshd.conf"
    with server(machine, folder, "Server listening", "unshare", "--mount", "sh", "-c", script):
        yield [ssh, "-F", "none", "-i", key, "-oBatchMode=yes", "-oIdentityAgent=none", "-oHostKeyAlias=lab",
               f"-oUserKnownHostsFile={folder}/known_hosts"]


@contextlib.contextmanager
def postgres(machine, folder, host, port):
    """Yields the path of psql. The user "lab" needs no password."""
    initdb, daemon, psql = (program(name, "postgresql") for name in ("initdb", "postgres", "psql"))
    as_user = ["unshare", "--map-user=65534", *DIE_WITH_PARENT]  # PostgreSQL does not run as root
    data = folder / "data"
    subprocess.run([*as_user, initdb, "--no-sync", "--no-locale", "-A", "trust", "-U", "lab", data], check=True)
    (data / "pg_hba.conf").write_text("host all all samenet trust\n")
    with server(machine, folder, "ready to accept",
                *as_user, daemon, "-D", data, "-Fh", host, "-p", str(port), "-k", ""):
        yield psql
    shutil.rmtree(data)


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
