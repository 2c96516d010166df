"""`aegisctl certs export` writes the served certificate for other programs."""

import os
import smtplib
import ssl
import subprocess

import pytest

from harness.actors import AEGISCTL
from harness.lab import SLOW, wait_until
from harness.labs.cluster.shared_lab import Cluster
from harness.labs.mtls_lab import Ca, Daemon, unused_port
from harness.peers import packaged_servers

HOST = "mail.example.test"


def export(folder, *options, host=HOST, status=0):
    result = subprocess.run([AEGISCTL, "-s", folder / "lb.sock", "certs", "export", host, "out", *options], text=True,
                            cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120 * SLOW)
    assert result.returncode == status, result.stdout
    return result.stdout


def listener(tls):
    return (f'listeners = ( {{ name = "a"; mode = "http"; bind = "127.0.0.1:{unused_port()}"; tls = {{ {tls} }};'
            f'routes = ( {{ host = "{HOST}"; respond = {{ body = "ok"; }}; }} ); }} );')


def exported(folder):
    """Returns the chain, after OpenSSL has checked that the key matches it."""
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(folder / "out/fullchain.pem", folder / "out/privkey.pem")
    return (folder / "out/fullchain.pem").read_text()


@pytest.mark.real_root
def test_postfix_serves_an_automatic_certificate_and_its_renewal(site):
    folder, out = site.folder, site.folder / "out"

    def served():
        with smtplib.SMTP("10.10.10.103", 25, "client.test", 30 * SLOW) as client:
            client._host = HOST
            client.starttls(context=ssl.create_default_context(cadata=daemon.ask("show ca")))
            return ssl.DER_cert_to_PEM_cert(client.sock.getpeercert(True))
    with Daemon(folder).running('acme = { directory = "internal"; };' + listener("acme = true;")) as daemon:
        wait_until(lambda: "BEGIN" in daemon.ask(f"get chain {HOST}"), 60, "the certificate")
        assert "PRIVATE" not in daemon.ask(f"get chain {HOST} --json")
        export(folder)
        with packaged_servers.postfix(site.machine("aegis-01"), folder / "postfix", "smtpd_tls_security_level = may\n"
                                      f"smtpd_tls_chain_files = {out}/privkey.pem, {out}/fullchain.pem\nmax_use = 1"):
            first = served()
            assert exported(folder).startswith(first)
            daemon.ask(f"renew {HOST}")
            wait_until(lambda: first not in daemon.ask(f"get chain {HOST}"), 60, "the renewal")
            export(folder)
            assert served() != first and exported(folder).startswith(served())


@pytest.mark.real_root
def test_files_are_replaced_only_after_a_change_and_keep_their_owner(tmp_path):
    ca, key = Ca(tmp_path, "issuer", Ca(tmp_path, "root")), tmp_path / "out/privkey.pem"

    def access():
        return key.stat().st_uid, key.stat().st_gid, key.stat().st_mode & 0o777
    ca.issue("site", "server")
    (tmp_path / "out").mkdir()
    os.chown(tmp_path / "out", 1234, 2345)
    with Daemon(tmp_path).running(listener('certificates = ["site.pem"];')) as daemon:
        assert "failed with status 3" in export(tmp_path, "--then", "exit 3", status=1)
        assert exported(tmp_path) == ca.read("site.crt") + ca.chain and access() == (1234, 2345, 0o600)
        inode = key.stat().st_ino
        assert [export(tmp_path, "--then", "echo ran") for _ in range(2)] == ["ran\n", ""]
        assert key.stat().st_ino == inode

        os.chown(key, 0, 3456)
        key.chmod(0o640)
        for name in ("second", "third"):  # the daemon has not loaded the new file yet
            ca.issue("site", "server", common_name=name)
            assert export(tmp_path, "--then", "echo ran").endswith("ran\n")
            assert exported(tmp_path).startswith(ca.read("site.crt")) and access() == (0, 3456, 0o640)
        # One link leads to both files, so they change in one step.
        assert len({os.path.dirname(os.readlink(file)) for file in key.parent.glob("*.pem")}) == 1

        ca.openssl("req -nodes -newkey rsa:2048 -subj /CN=rsa -keyout rsa.key -out rsa.csr")
        ca.openssl("ca -batch -notext -config issuer.cnf -extensions server -in rsa.csr -out rsa.crt")
        assert "No rsa certificate" in export(tmp_path, "--key-type", "rsa", status=1)
        daemon.reload(listener('certificates = ["site.pem", "rsa.crt"];'))
        for options, name in (([], "rsa"), (["--key-type", "ecdsa"], "site")):
            export(tmp_path, *options)
            assert exported(tmp_path).startswith(ca.read(f"{name}.crt"))
        assert "No certificate" in export(tmp_path, host="other.test", status=1)
        assert "expected a host" in export(tmp_path, host="a.test;reload", status=64)
        for words, error in (("--key-type ec", "rsa or ecdsa"), ("--then echo reload", "in quotes"), ("--x", '"--x"')):
            assert error in export(tmp_path, *words.split(), status=64).partition("\nusage:")[0]


def test_a_key_that_only_its_folder_protected_does_not_become_public(tmp_path):
    Ca(tmp_path, "root").issue("site", "server")
    key, old = tmp_path / "out/privkey.pem", tmp_path / "archive/privkey1.pem"  # as certbot used to write it
    key.parent.mkdir()
    old.parent.mkdir(0o700)
    old.write_text("old")
    old.chmod(0o644)
    key.symlink_to(old)
    for name in ("fullchain.pem", "fullchain.pem.orig"):
        (key.parent / name).write_text(name)
    with Daemon(tmp_path).running(listener('certificates = ["site.pem"];')):
        assert "as fullchain.pem.orig.2 and privkey.pem.orig.\n" in export(tmp_path)
    assert key.stat().st_mode & 0o777 == 0o640 and old.read_text() == "old"
    assert [file.read_text() for file in sorted(key.parent.glob("*.orig*"))] == [
        "fullchain.pem.orig", "fullchain.pem", "old"]


def test_a_placeholder_is_not_exported(tmp_path):
    acme = f'acme = {{ agree_tos = true; directory = "https://127.0.0.1:{unused_port()}/dir"; }};'
    with Daemon(tmp_path).running(acme + listener("acme = true;")):
        assert "only a temporary certificate" in export(tmp_path, "--then", "touch ran", status=1)
    assert not (tmp_path / "out").exists() and not (tmp_path / "ran").exists()


@pytest.mark.real_root
def test_root_reads_the_key_with_the_permissions_of_the_daemon(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        [node] = cluster.start(1)
        command = "aegisctl certs export www.example.org /run/aegislb/out"
        node.output(f"setpriv --reuid aegislb --regid aegislb --clear-groups {command}")
        node.output("cd /etc/aegislb/certs; install -m 600 site.pem /run/roots.pem; ln -sf /run/roots.pem site.pem")
        result = node.run(command + "2")
        assert result.returncode == 1 and "the daemon's user must be able to read it" in result.stdout
