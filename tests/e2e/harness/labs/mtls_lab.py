"""A certificate authority with revocation, and an aegislb on loopback that tests reconfigure."""

import contextlib
import itertools
import socket
import subprocess

from harness.actors import AEGISLB
from harness.lab import SLOW, wait_until
from harness.wire import read_all

KEY = "-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
CA_CONF = """
[ca]
default_ca = own
[own]
database = {name}.index
certificate = {name}.crt
private_key = {name}.key
new_certs_dir = .
rand_serial = yes
default_md = sha256
default_days = 2
default_crl_days = 2
policy = any
[any]
commonName = supplied
[authority]
basicConstraints = critical,CA:true
keyUsage = keyCertSign,cRLSign
[client]
extendedKeyUsage = clientAuth
[server]
extendedKeyUsage = serverAuth
subjectAltName = DNS:*.example.test
"""
LONG_AGO = "20200101000000Z"
PORTS = itertools.count(21000)


def unused_port():
    """Each pytest worker has its own loopback. These ports lie below those of outgoing connections."""
    return next(PORTS)


class Ca:
    """Writes NAME.crt and NAME.key, and for what it issues also NAME.pem with the chain and the key."""

    def __init__(self, folder, name, parent=None):
        self.folder, self.name, self.chain = folder, name, ""
        (folder / f"{name}.cnf").write_text(CA_CONF.format(name=name))
        (folder / f"{name}.index").touch()
        if parent:
            parent.issue(name, "authority")
            self.chain = self.read(f"{name}.crt")
        else:
            self.openssl(f"req -x509 {KEY} -subj /CN={name} -keyout {name}.key -out {name}.crt "
                         "-addext keyUsage=critical,keyCertSign,cRLSign")

    def read(self, name):
        return (self.folder / name).read_text()

    def openssl(self, command):
        return subprocess.run(["openssl", *command.strip().split(" ")], cwd=self.folder, check=True,
                              capture_output=True, text=True).stdout

    def issue(self, name, use="client", options="", common_name=None):
        self.openssl(f"req -utf8 {KEY} -subj /CN={common_name or name} -keyout {name}.key -out {name}.csr")
        self.openssl(f"ca -batch -notext -config {self.name}.cnf -extensions {use} -in {name}.csr -out {name}.crt "
                     + options)
        (self.folder / f"{name}.pem").write_text(self.read(f"{name}.crt") + self.chain + self.read(f"{name}.key"))

    def crl(self, revoked=None, options=""):
        (self.folder / f"{self.name}.index").write_text("")
        if revoked:
            self.openssl(f"ca -config {self.name}.cnf -revoke {revoked}.crt")
        return self.openssl(f"ca -config {self.name}.cnf -gencrl {options}")


class Daemon:
    def __init__(self, folder, name="lb"):
        self.folder, self.name, self.status_port = folder, name, unused_port()
        self.conf, self.log, self.access = (folder / f"{name}.{kind}" for kind in ("conf", "log", "access"))

    def write(self, text):
        base = self.folder / self.name
        self.conf.write_text(f'node = "{self.name}"; workers = 1; state_dir = "{base}.state"; '
                             f'status = {{ socket = "{base}.sock"; '
                             f'http = {{ bind = ["127.0.0.1:{self.status_port}"]; }}; }}; '
                             f'limits = {{ graceful_stop = "100ms"; }}; '
                             f'log = {{ target = "stderr"; access = "{self.access}"; }};\n{text}')

    def ask(self, command):
        with contextlib.suppress(FileNotFoundError, ConnectionRefusedError), socket.socket(socket.AF_UNIX) as s:
            s.settimeout(30 * SLOW)
            s.connect(str(self.folder / f"{self.name}.sock"))
            s.sendall(command.encode() + b"\n")
            return read_all(s).decode()

    def try_reload(self, text):
        self.write(text)
        return self.ask("reload")

    def reload(self, text):
        reply = self.try_reload(text)
        assert not reply.strip(), reply

    @contextlib.contextmanager
    def running(self, text):
        self.write(text)
        with open(self.log, "w") as log, subprocess.Popen([AEGISLB, "-f", self.conf], stderr=log) as process:
            try:
                wait_until(lambda: process.poll() is not None or self.ask("show info"), 30, "the status socket")
                assert process.poll() is None, self.log.read_text()
                yield self
            finally:
                process.terminate()
        assert process.returncode == 0, self.log.read_text()
