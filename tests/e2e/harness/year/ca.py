"""An ACME server with a simulated clock. Pebble cannot have one, because Go ignores preloaded libraries.

It checks no signatures, and treats every name as validated. The tests with Pebble cover the protocol.
"""

import base64
import ipaddress
import json
import threading
import uuid
from dataclasses import dataclass
from datetime import datetime, timezone

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.peers.threaded_server import CallbackHandler, CallbackServer, tls_context

HOUR, DAY = 3600, 86400
WINDOW_START, WINDOW_END = 0.66, 2 / 3  # the renewal window, in parts of the lifetime


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def date(seconds):
    return datetime.fromtimestamp(int(seconds), timezone.utc)


def new_key():
    return ec.generate_private_key(ec.SECP256R1())


def key_pem(key):
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def subject(name):
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])


@dataclass
class Certificate:
    names: tuple
    start: int
    end: int
    pem: bytes

    def at(self, part):
        """Returns the time at which this part of the lifetime has passed."""
        return self.start + part * (self.end - self.start)


@dataclass
class Order:
    names: tuple
    time: float
    certificate: Certificate = None


class KeepAliveHandler(CallbackHandler):
    """Saves a handshake per request."""

    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True


class Ca:
    """Issues certificates that last `days`, dated by now(). While `is_down`, every response has status 503."""

    def __init__(self, machine, address, folder, now, days):
        self.url, self.now, self.days = f"https://{address}:14000", now, days
        self.orders, self.certificates, self.is_down = [], {}, False
        self.key, self.lock = new_key(), threading.Lock()
        always = now() - 3650 * DAY, now() + 3650 * DAY
        self.root, own, key = folder / "root.pem", folder / "ca.pem", new_key()
        self.root.write_bytes(self.sign("root", self.key.public_key(), 1, *always, x509.BasicConstraints(True, None)))
        own.write_bytes(key_pem(key) + self.sign("ca", key.public_key(), 2, *always, x509.SubjectAlternativeName(
            [x509.IPAddress(ipaddress.ip_address(address))])))
        self.server = CallbackServer(machine, address, 14000, self.respond, tls_context(own, own))
        self.server.RequestHandlerClass = KeepAliveHandler

    def sign(self, name, key, serial, start, end, extension):
        builder = x509.CertificateBuilder(subject("root"), subject(name), key, serial)
        builder = builder.not_valid_before(date(start)).not_valid_after(date(end))
        for each in (extension, x509.SubjectKeyIdentifier.from_public_key(key),
                     x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())):
            builder = builder.add_extension(each, isinstance(each, x509.BasicConstraints))
        return builder.sign(self.key, hashes.SHA256()).public_bytes(Encoding.PEM)

    def issue(self, names, key):
        """Backdates the certificate by an hour, as Let's Encrypt does."""
        serial, start = x509.random_serial_number(), int(self.now()) - HOUR
        end = start + self.days * DAY
        pem = self.sign(names[0], key, serial, start, end, x509.SubjectAlternativeName(map(x509.DNSName, names)))
        self.certificates[serial] = Certificate(names, start, end, pem)
        return self.certificates[serial]

    def write_traefik_store(self, path, name):
        """Writes an acme.json with a new certificate for `name`."""
        key = new_key()
        pem = self.issue((name,), key.public_key()).pem
        path.write_text(json.dumps({"le": {"Certificates": [{
            "domain": {"main": name}, "certificate": base64.b64encode(pem).decode(),
            "key": base64.b64encode(key_pem(key)).decode()}]}}))
        path.chmod(0o600)

    def respond(self, method, target, headers, body):
        if self.is_down:
            return 503, {}, b"down for maintenance"
        payload = json.loads(decode(json.loads(body)["payload"]) or "{}") if body else {}
        with self.lock:
            status, location, content = self.resource(payload, *target.split("/")[1:])
        return status, {"Replay-Nonce": uuid.uuid4().hex, "Location": self.url + (location or target)}, content

    def resource(self, payload, kind, name=None):
        if kind == "directory":
            return 200, None, {k: f"{self.url}/{k}" for k in ("newNonce", "newAccount", "newOrder", "renewalInfo")}
        if kind in ("newNonce", "newAccount", "authorization"):
            return 200, None, {"status": "valid"}
        if kind == "renewalInfo":
            certificate = self.certificates[int.from_bytes(decode(name.split(".")[1]), "big")]
            return 200, None, {"suggestedWindow": {"start": f"{date(certificate.at(WINDOW_START)):%FT%TZ}",
                                                   "end": f"{date(certificate.at(WINDOW_END)):%FT%TZ}"}}
        if kind == "newOrder":
            name = len(self.orders)
            self.orders.append(Order(tuple(each["value"] for each in payload["identifiers"]), self.now()))
        order = self.orders[int(name)]
        if kind == "finalize":
            order.certificate = self.issue(order.names, x509.load_der_x509_csr(decode(payload["csr"])).public_key())
        if kind == "certificate":
            return 200, None, order.certificate.pem
        return 201 if kind == "newOrder" else 200, f"/order/{name}", {
            "status": "valid" if order.certificate else "ready", "authorizations": [f"{self.url}/authorization"],
            "finalize": f"{self.url}/finalize/{name}", "certificate": f"{self.url}/certificate/{name}"}

    def end(self):
        self.server.end()
