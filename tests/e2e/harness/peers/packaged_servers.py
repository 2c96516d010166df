"""MariaDB, Postfix, Caddy, etcd and Redis Sentinel as packaged, each on one machine and ended with its block."""

import contextlib
import os
import shutil
import subprocess

import pytest

from harness.lab import SLOW, Process, inside, wait_until


def program(name, package):
    path = os.pathsep.join([os.environ["PATH"], "/usr/sbin", "/usr/lib/postfix/sbin"])
    return shutil.which(name, path=path) or pytest.skip(f"needs {name} from the package {package}")


def output(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=60 * SLOW, check=False)
    return (result.stdout + result.stderr).strip()


def listens(machine, port):
    with inside(machine):
        return bool(output("ss", "-Hltn", f"sport = :{port}"))


@contextlib.contextmanager
def server(machine, folder, port, *command, **options):
    """Waits for the port without connecting to it, because some servers count such connections."""
    process = Process(machine, folder, *command, **options)
    try:
        wait_until(lambda: not process.running() or listens(machine, port), 60, f"port {port}")
        assert process.running(), process.log()
        yield process
    finally:
        process.kill()
        wait_until(lambda: not listens(machine, port), 60, f"port {port} to close")
        print(process.log()[-3000:])


class MariaDB:
    """A data directory. `app` has the password `secret`, and `probe` has none."""

    SMALL = ["--no-defaults", "--user=root", "--innodb-log-file-size=4M", "--innodb-buffer-pool-size=8M",
             "--innodb-use-native-aio=0"]

    def __init__(self, folder):
        self.folder, self.socket = folder, folder / "socket"
        self.options = [*self.SMALL, f"--datadir={folder}/data"]
        self.client = [program("mariadb", "mariadb-client-core"), "--no-defaults", "-NB"]
        self.client.append("--skip-ssl-verify-server-cert")  # from 11.4, the client verifies by default
        subprocess.run([program("mariadb-install-db", "mariadb-server-core"), *self.options, "--skip-test-db",
                        "--force",
                        "--auth-root-authentication-method=normal"], check=True, capture_output=True)

    @contextlib.contextmanager
    def running(self, machine, *options):
        """MariaDB blocks only hosts whose name lookup has a definite result, so it gets a hosts file."""
        (self.folder / "hosts").write_text("127.0.0.1 localhost\n10.10.10.10 balancer\n10.10.10.50 client\n")
        with server(machine, self.folder, 3306, "unshare", "--mount", "sh", "-c",
                    'mount --bind "$0" /etc/hosts && exec "$@"', self.folder / "hosts",
                    program("mariadbd", "mariadb-server-core"), *self.options, f"--socket={self.socket}", *options):
            wait_until(lambda: self.admin("select 1") == "1", 60, "MariaDB")
            assert not self.admin("create or replace user app identified by 'secret'; create or replace user probe")
            yield self

    def admin(self, query):
        return output(*self.client, "-S", self.socket, "-uroot", "-e", query)

    def query(self, host, port, query):
        return output(*self.client, "-h", host, f"-P{port}", "-uapp", "-psecret", "-e", query)


def postfix(machine, folder, settings=""):
    master = program("master", "postfix")
    folder.mkdir()
    (folder / "main.cf").write_text("compatibility_level = 3\nmyhostname = mx.test\nalias_maps =\n"
                                    "local_recipient_maps =\nsmtpd_peername_lookup = no\n"
                                    f"maillog_file = /dev/stdout\n{settings}\n")
    (folder / "master.cf").write_text("25 inet n - n - - smtpd\nproxymap unix - - n - - proxymap\n"
                                      "tlsmgr unix - - n 1000? 1 tlsmgr\n"
                                      "anvil unix - - n - 1 anvil\npostlog unix-dgram n - n - 1 postlogd\n")
    # The shell stays as process 1, because the master changes its user and would then outlive `unshare`.
    script = ("mount -t tmpfs tmpfs /var/spool/postfix && mount -t tmpfs tmpfs /var/lib/postfix && "
              'cd /var/spool/postfix && mkdir pid private public && chown postfix private public && "$@"; exit')
    return server(machine, folder, 25, "unshare", "--mount", "--pid", "--kill-child", "sh", "-c", script, "sh", master,
                  "-c", folder, "-d")


def caddy(machine, folder, certificate, key):
    """Serves aegisagent.ai. A handshake without that name gets an alert."""
    folder.mkdir()
    (folder / "Caddyfile").write_text("{\nadmin off\nauto_https disable_redirects\n}\n"
                                      f'aegisagent.ai {{\ntls {certificate} {key}\nrespond "caddy"\n}}\n')
    return server(machine, folder, 443, program("caddy", "caddy"), "run", cwd=folder,
                  env={**os.environ, "HOME": folder})


def etcd(machine, folder):
    return server(machine, folder, 2379, program("etcd", "etcd-server"), "--data-dir", folder / "data",
                  "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://127.0.0.1:2379")


def redis(machine, folder, address, port, settings, *options):
    """With the option --sentinel, this is a Sentinel."""
    folder.mkdir()
    (folder / "redis.conf").write_text(f"bind {address}\nbind-source-addr {address}\nport {port}\nprotected-mode no\n"
                                       f"dir {folder}\n{settings}\n")
    return server(machine, folder, f"{port} and src {address}", program("redis-server", "redis-server"),
                  folder / "redis.conf", *options)
