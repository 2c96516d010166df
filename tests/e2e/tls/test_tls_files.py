"""Certificate layouts, cipher names, users files and session tickets, against real clients."""

import base64
import contextlib
import itertools
import socket
import ssl
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SLOW, free_port, wait_until
from harness.labs.mtls_lab import KEY, Ca

ENCODINGS = {
    "bom": lambda text: text.encode("utf-8-sig"),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "indented": lambda text: "".join(f"    {line} \n" for line in text.splitlines()).encode(),
}
CERTBOT = {"live/README": "text", "live/a/README": "text", "live/a/cert.pem": "leaf", "live/a/chain.pem": "ca",
           "live/a/fullchain.pem": "leaf ca", "live/a/privkey.pem": "key"}
ACME_SH = {"a_ecc/a.cer": "leaf", "a_ecc/ca.cer": "ca", "a_ecc/fullchain.cer": "leaf ca", "a_ecc/a.key": "key"}
# name: (the entry in `certificates`, the files and their parts)
LAYOUTS = {
    "certbot-tree": ('"DIR/live/"', CERTBOT),
    "certbot-site": ('"DIR/live/a"', CERTBOT),
    "certbot-file": ('"DIR/live/a/fullchain.pem"', CERTBOT),
    "acme-tree": ('"DIR"', ACME_SH),
    "acme-site": ('"DIR/a_ecc"', ACME_SH),
    "lego": ('"DIR"', {"a.crt": "leaf ca", "a.key": "key", "a.issuer.crt": "ca", "a.json": "text"}),
    "caddy": ('"DIR"', {"a/a.crt": "leaf ca", "a/a.key": "key"}),
    "kubernetes": ('"DIR"', {"tls.crt": "leaf ca", "tls.key": "key", "ca.crt": "ca"}),
    "mkcert": ('"DIR"', {"a.pem": "leaf ca", "a-key.pem": "key", "rootCA.pem": "ca"}),
    "openssl": ('"./DIR"', {"cert.pem": "leaf ca", "key.pem": "key"}),
    "pair": ('{ certificate = "DIR/certs/a"; key = "DIR/private/b"; }', {"certs/a": "leaf ca", "private/b": "key"}),
}


class Frontend:
    """A TLS listener on loopback. Its paths are relative to the configuration file."""

    def __init__(self, folder, authority):
        self.folder, self.authority, self.port = folder, authority, free_port()
        self.conf, self.log = folder / "test.conf", folder / "log"

    def issue(self, host, days=30, key=None):
        base = self.folder / "issued"
        self.authority.openssl(f"req -x509 -nodes -CA ca.pem -CAkey ca.key -days {days} -subj /CN={host} "
                               f"-addext subjectAltName=DNS:{host} -keyout {base}.key -out {base}.crt "
                               + (key or self.authority.KEY))
        return {"leaf": base.with_suffix(".crt").read_text(), "key": base.with_suffix(".key").read_text(),
                "ca": (self.authority.folder / "ca.pem").read_text(), "text": "not PEM\n"}

    def install(self, directory, files, parts, encode=str.encode):
        """Replaces symbolic links into an archive, as certbot does."""
        archive = self.folder / "archive"
        archive.mkdir(exist_ok=True)
        for name, content in files.items():
            target, link = archive / str(len(list(archive.iterdir()))), self.folder / directory / name
            target.write_bytes(b"".join(encode(parts[part]) for part in content.split()))
            link.parent.mkdir(parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(target)
        return parts

    def check(self, certificates='"certs"', tls="", routes=""):
        self.conf.write_text(f"""
            node = "n"; workers = 1; state_dir = "{self.folder}/state"; status = {{ socket = "{self.folder}/s"; }};
            listeners = ( {{ name = "web"; mode = "http"; bind = ["127.0.0.1:{self.port}"];
                             tls = {{ certificates = ( {certificates} ); {tls} }};
                             routes = ( {routes} {{ respond = {{ body = "ok"; }}; }} ); }} );""")
        return subprocess.run([AEGISLB, "-c", "-f", self.conf], capture_output=True, text=True, timeout=60)

    @contextlib.contextmanager
    def running(self, **settings):
        checked = self.check(**settings)
        assert checked.returncode == 0, checked.stderr
        with open(self.log, "w") as log, subprocess.Popen([AEGISLB, "-f", self.conf], stderr=log) as process:
            try:
                wait_until(self.is_listening, what="the listener")
                yield checked.stderr
            finally:
                process.terminate()
        assert process.returncode == 0, self.log.read_text()

    def ctl(self, *words):
        return subprocess.run([AEGISCTL, "-s", self.folder / "s", *words], capture_output=True, text=True, timeout=60)

    def is_listening(self):
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", self.port)) == 0

    def connect(self, host, tls12_cipher=None):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if tls12_cipher:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(tls12_cipher)
        return context.wrap_socket(socket.create_connection(("127.0.0.1", self.port), 20 * SLOW), server_hostname=host)

    def leaf(self, host):
        with self.connect(host) as s:
            return ssl.DER_cert_to_PEM_cert(s.getpeercert(True))

    def s_client(self, host, *options):
        return subprocess.run(
            ["openssl", "s_client", "-connect", f"127.0.0.1:{self.port}", "-servername", host, "-ign_eof",
             "-no-CAfile", *options],
            input=f"GET / HTTP/1.0\r\nHost: {host}\r\n\r\n", capture_output=True, text=True, timeout=60).stdout

    def login(self, path, user, password):
        token = base64.b64encode(f"{user}:{password}".encode()).decode()
        with self.connect("a.test") as s:
            s.sendall(f"GET {path} HTTP/1.0\r\nHost: a.test\r\nAuthorization: Basic {token}\r\n\r\n".encode())
            return int(s.recv(4096).split()[1])


@pytest.fixture
def front(tmp_path, authority):
    front = Frontend(tmp_path, authority)
    front.first = front.install("certs", {"m.pem": "leaf key"}, front.issue("a.test"))
    return front


def test_every_layout_serves_its_chain_and_follows_renewals(front):
    def renew():
        return {name: front.install(name, files, front.issue(f"{name}.test")) for name, (_, files) in LAYOUTS.items()}

    issued = renew()
    entries = ", ".join(entry.replace("DIR", name) for name, (entry, _) in LAYOUTS.items())
    with front.running(certificates=entries) as warnings:
        assert "certificates" not in warnings
        for name, parts in issued.items():
            shown = front.s_client(f"{name}.test", "-showcerts")
            assert parts["leaf"] in shown and parts["ca"] in shown, name
        issued = renew()
        issued["new"] = front.install("certbot-tree/live/b", {"fullchain.pem": "leaf", "privkey.pem": "key"},
                                      front.issue("new.test"))
        for name, parts in issued.items():
            wait_until(lambda: front.leaf(f"{name}.test") == parts["leaf"], 20, f"the renewal of {name}")


@pytest.mark.parametrize("joint", ["\n", "", " "], ids=["newline", "nothing", "space"])
def test_a_bundle_works_in_any_order_and_without_final_newlines(front, joint):
    folder = front.folder
    root = Ca(folder, "root")
    middle, issued = Ca(folder, "middle", root), {}
    for i, order in enumerate(list(itertools.permutations(["site.crt", "middle.crt", "root.crt", "site.key"]))[::4]):
        middle.openssl(f"req -x509 {KEY} -CA middle.crt -CAkey middle.key -subj /CN=h{i} "
                       f"-addext subjectAltName=DNS:h{i}.test -keyout site.key -out site.crt")
        (folder / f"certs/{i}.pem").write_text(joint.join(root.read(name).strip() for name in order))
        issued[f"h{i}.test"] = root.read("site.crt")
    with front.running() as warnings:
        assert "certificates" not in warnings
        for host, leaf in issued.items():
            assert front.leaf(host) == leaf
            assert "Verify return code: 0" in front.s_client(host, "-CAfile", folder / "root.crt")


def test_files_of_cas_work_without_final_newlines(front):
    (front.folder / "cas.pem").write_text(front.first["leaf"].strip() + front.first["ca"].strip())
    assert front.check(tls='client_ca = "cas.pem";').returncode == 0
    with open(front.conf, "a") as conf:
        conf.write('backends = ( { name = "b"; servers = ["127.0.0.1:1"]; tls = { ca = "cas.pem"; };'
                   'health = { type = "tls"; ca = "cas.pem"; }; } );')
    checked = subprocess.run([AEGISLB, "-c", "-f", front.conf], capture_output=True, text=True, timeout=60)
    assert checked.returncode == 0, checked.stderr


def test_half_finished_renewal_keeps_the_old_certificate(front):
    entry, files = LAYOUTS["pair"]
    old, new = front.install("DIR", files, front.issue("b.test")), front.issue("b.test")
    with front.running(certificates=entry):
        front.install("DIR", {"certs/a": "leaf"}, new)
        wait_until(lambda: "does not match" in front.log.read_text(), 20, "the warning")
        assert front.leaf("b.test") == old["leaf"]
        front.install("DIR", {"private/b": "key"}, new)
        wait_until(lambda: front.leaf("b.test") == new["leaf"], 20, "the new key")


def test_leftovers_next_to_pem_files_only_add_names(front):
    front.install("certs", {"a.crt": "leaf", "a.key": "key", "keyless.crt": "leaf"}, front.issue("a.test", days=3650))
    extra = front.install("certs", {"b.crt": "leaf", "b.key": "key"}, front.issue("b.test"))
    with front.running() as warnings:
        assert "keyless.crt" in warnings
        assert front.leaf("a.test") == front.leaf(None) == front.first["leaf"]
        assert front.leaf("b.test") == extra["leaf"]


def test_reload_keeps_the_latest_version_of_a_broken_leftover(front):
    files = {"b.crt": "leaf", "b.key": "key"}
    front.install("certs", files, front.issue("b.test"))
    with front.running():
        renewed = front.install("certs", files, front.issue("b.test"))
        wait_until(lambda: front.leaf("b.test") == renewed["leaf"], 20, "the renewal")
        front.install("certs", {"b.key": "text"}, renewed)
        assert front.ctl("reload").returncode == 0
        assert front.leaf("b.test") == renewed["leaf"]
        wait_until(lambda: "b.crt cannot be loaded" in front.ctl("show", "problems").stdout, 20, "the problem")


@pytest.mark.parametrize("curve, works", [("P-384", True), ("P-521", True), ("P-224", False), ("secp256k1", False)])
def test_unusable_curves_are_reported(front, curve, works):
    parts = front.issue("b.test", key=f"-newkey ec -pkeyopt ec_paramgen_curve:{curve}")
    front.install("certs", {"z.pem": "leaf key"}, parts)
    with front.running() as warnings:
        assert ("HTTP/1.1 200" in front.s_client("b.test")) == works
        assert ("elliptic curve" not in warnings) == works


@pytest.mark.parametrize("entry, files, message", [
    ('"d"', {"a.crt": "leaf"}, "no private key found"),
    ('"d"', {"a/fullchain.pem": "leaf ca"}, "no private key found"),
    ('"d"', {"chain.pem": "ca", "README": "text"}, "no certificate with a private key found"),
    ('"d"', {"a.pem": "leaf key", "b.pem": "text"}, "no PEM certificate found"),
    ('{ certificate = "d/a"; key = "d/b"; }', {"a": "leaf key"}, "No such file or directory (key file"),
    ('{ certificate = "d/a"; key = "d/b"; }', {"a": "ca", "b": "key"}, "does not match"),
    ('{ certificate = "d"; key = "d/b"; }', {"b": "key"}, "not a regular file"),
])
def test_unusable_files_are_errors(front, entry, files, message):
    front.install("d", files, front.first)
    checked = front.check(entry)
    assert checked.returncode == 78 and message in checked.stderr


def htpasswd(user, password):
    return subprocess.check_output(["htpasswd", "-nim", user], input=password.encode()).decode()


def test_pem_and_users_files_load_as_editors_save_them(front):
    issued, routes = {}, ""
    for name, encode in ENCODINGS.items():
        issued[name] = front.install("certs", {f"{name}.pem": "leaf ca key"}, front.issue(f"{name}.test"), encode)
        (front.folder / name).write_bytes(encode(htpasswd("zoë", "one") + htpasswd("bob", "two")))
        routes += f'{{ path = "/{name}"; auth = {{ users = "{name}"; }}; respond = {{ body = "ok"; }}; }},'
    with front.running(routes=routes):
        for name, parts in issued.items():
            shown = front.s_client(f"{name}.test", "-showcerts")
            assert parts["leaf"] in shown and parts["ca"] in shown, name
            assert front.login(f"/{name}", "zoë", "one") == front.login(f"/{name}", "bob", "two") == 200, name


def test_a_users_file_that_becomes_utf16_admits_nobody(front):
    users = front.folder / "users"
    users.write_text(htpasswd("bob", "two"))
    with front.running(routes='{ path = "/p"; auth = { users = "users"; }; respond = { body = "ok"; }; },'):
        assert front.login("/p", "bob", "two") == 200
        users.write_text(htpasswd("ann", "one"), encoding="utf-16")
        wait_until(lambda: front.login("/p", "bob", "two") == 401, what="the removed user to be refused")
        wait_until(lambda: "UTF-16" in front.log.read_text(), what="the cause in the log")


def test_apr1_hashes_work_with_a_warning(front):
    passwords = ["pässword: x"] + [("abcdefg" * 40)[:n] for n in (1, 15, 16, 17, 33, 200)]
    (front.folder / "users").write_text("".join(htpasswd(f"u{i}", p) for i, p in enumerate(passwords)))
    with front.running(routes='{ path = "/p"; auth = { users = "users"; }; respond = { body = "ok"; }; },') as warnings:
        assert "line 1: $apr1$ (MD5) hashes are weak" in warnings
        assert {front.login("/p", f"u{i}", p) for i, p in enumerate(passwords)} == {200}
        assert front.login("/p", "u0", "wrong") == front.login("/p", "nobody", passwords[0]) == 401


def test_iana_and_go_cipher_names_select_ciphers(front):
    names = '["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"]'
    with front.running(tls=f"ciphers = {names};") as warnings:
        assert "tls.ciphers" not in warnings
        for cipher in ("ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-CHACHA20-POLY1305"):
            with front.connect("a.test", cipher) as s:
                assert s.cipher()[0] == cipher
        with pytest.raises(ssl.SSLError):
            front.connect("a.test", "ECDHE-ECDSA-AES128-GCM-SHA256")


@pytest.mark.parametrize("ciphers, status, message", [
    ("ECDHE+AESGCM:HIGH:!aNULL:!RC4:!EXPORT:@STRENGTH", 0, None),
    ("DEFAULT:@SECLEVEL=2", 0, None),
    ("HIGH:ECDHE-TYPO", 0, '"ECDHE-TYPO" is not a TLS 1.2 cipher'),
    ("HIGH, TLS_RSA_WITH_TYPO", 0, '"TLS_RSA_WITH_TYPO" is not a TLS 1.2 cipher'),
    ("HIGH:!AES128-SAH", 0, '"!AES128-SAH" is not a TLS 1.2 cipher'),
    ("HIGH:PSK", 0, "is never negotiated"),
    ("HIGH:TLS_AES_256_GCM_SHA384", 0, "TLS 1.3 suites cannot be selected"),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", 0, "no cipher works with the ECDSA P-256 certificate"),
    ("TLS_AES_256_GCM_SHA384", 78, "only TLS 1.3 suites"),
    ("TYPO", 78, "expected OpenSSL or IANA names"),
    ("", 78, "expected OpenSSL or IANA names"),
])
def test_ineffective_ciphers_are_reported(front, ciphers, status, message):
    checked = front.check(tls=f'ciphers = "{ciphers}";')
    assert checked.returncode == status
    assert message in checked.stderr if message else "tls.ciphers" not in checked.stderr


def test_each_tls13_resumption_issues_a_new_ticket(front):
    with front.running(certificates=f'"{front.folder}/certs"'):
        front.s_client("a.test", "-sess_out", front.folder / "ticket0")
        for i in range(3):
            used, issued = front.folder / f"ticket{i}", front.folder / f"ticket{i + 1}"
            assert "Reused, TLSv1.3" in front.s_client("a.test", "-sess_in", used, "-sess_out", issued)
            assert issued.exists()
