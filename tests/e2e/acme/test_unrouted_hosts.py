"""A host's certificate lives until it expires, with or without a route."""

import base64
import json
import subprocess
from datetime import datetime, timedelta, timezone

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.labs.discovery_lab import router
from harness.labs.endpoints import Testbed, loopback_namespace
from harness.labs.h3_lab import Http3, compile_client
from harness.peers.docker_mock import Docker

APP = "app.aegisagent.ai"


@pytest.fixture
def lab(towns):
    lab = AcmeCluster(towns, backends=1)
    yield lab
    lab.end()


def certificate(title, *hosts, seconds=86400):
    """Returns the PEM of a certificate near the end of its life, and of its key."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(timezone.utc)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, title)])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1).not_valid_before(now - timedelta(days=89))
    builder = builder.not_valid_after(now + timedelta(seconds=seconds)).add_extension(
        x509.SubjectAlternativeName(list(map(x509.DNSName, hosts))), False)
    return (builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM),
            key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))


def imported(folder, *certificates):
    (folder / "acme.json").write_text(json.dumps({"le": {"Certificates": [
        {"domain": {"main": "old"}, "certificate": base64.b64encode(pem).decode(),
         "key": base64.b64encode(key).decode()} for pem, key in certificates]}}))
    return f'import = "{folder}/acme.json";'


def title(node, host):
    return x509.load_der_x509_certificate(node.served(host)).subject.rfc4514_string().removeprefix("CN=")


@pytest.mark.parametrize("name", [APP, "*.aegisagent.ai"])
def test_a_removed_container_keeps_its_certificate_and_maintenance_page(lab, request, tmp_path, name):
    node, = lab.nodes
    docker = Docker(tmp_path / "docker.sock")
    request.addfinalizer(docker.end)
    labels = {"rule": f"Host(`{APP}`)", "tls__certresolver": "le", "tls__domains[0]__main": name}

    def start_container():
        docker.come("app", 8000, **{f"http__routers__app__{key}": value for key, value in labels.items()})
        wait_until(lambda: [order["state"] for order in node.orders()] == ["valid"] * 2, 60, "both certificates")
        return node.served(APP, lab.trust())

    def check():
        assert node.served(APP) == issued
        assert b"Down for maintenance" in subprocess.check_output(
            ["curl", "-sk", "--noproxy", "*", "--connect-to", f"::{node.address}:", f"https://{APP}/"])

    node.start(top=f'discovery = {{ docker = {{ entrypoint = "websecure"; socket = "{docker.path}"; }}; }};')
    issued = start_container()
    assert not node.ask(f"set host {APP} state maint").strip()
    reloads = node.log().count("reloaded, requested")
    docker.go("app")
    wait_until(lambda: node.log().count("reloaded, requested") > reloads, 30, "the container to go")
    check()
    node.popen.terminate()
    node.popen.wait(60 * SLOW)
    (node.folder / "state/discovered.conf").unlink()
    node.start()
    assert APP not in node.ask("show routes") and len(node.orders()) == 1
    check()
    assert node.served("unknown.example") == node.served()
    assert start_container() == issued and lab.ca.orders() == 2


def test_absent_containers_cause_no_order(lab, request, tmp_path):
    node, = lab.nodes
    docker = Docker(tmp_path / "docker.sock")
    request.addfinalizer(docker.end)

    def start(name, host, **options):
        docker.come(name, 8000, **router(name, f"Host(`{host}`)", tls__certresolver="le", **options))

    wildcard = {"tls__domains[0]__main": "*.apps.aegisagent.ai"}
    start("holder", "a.apps.aegisagent.ai", **wildcard)
    start("user", "b.apps.aegisagent.ai")
    start("forgotten", "old.aegisagent.ai")
    docker.crash("forgotten")
    node.start(top=f'discovery = {{ docker = {{ entrypoint = "websecure"; socket = "{docker.path}"; }}; }};')
    wait_until(lambda: [order["state"] for order in node.orders()] == ["valid"] * 2, 60, "both certificates")
    docker.go("holder")
    wait_until(lambda: node.ask("show discovery").count("closed: no container") == 2, 30, "the next list")
    start("holder", "a.apps.aegisagent.ai", **wildcard)
    wait_until(lambda: node.ask("show discovery").count("closed: no container") == 1, 30, "the new container")
    assert lab.ca.orders() == 2 and "old.aegisagent.ai" not in node.log()


def test_imported_certificates_serve_only_the_names_that_have_no_other(lab, tmp_path):
    node, = lab.nodes
    file = lab.write_secret("file.pem", b"".join(certificate("file", "*.file.example", seconds=3600)).decode())
    store = imported(tmp_path, certificate("older", "gone.example", seconds=3600),
                     certificate("mixed", "gone.example", "a.file.example", APP),
                     certificate("wildcard", "*.gone.example"),
                     certificate("expiring", "a.gone.example", seconds=8))
    node.start(acme=lab.challenge + store, hosts='"b.aegisagent.ai"',
               tls=f'acme = ["*.aegisagent.ai"]; certificates = ["{file}"];')
    node.wait_state("valid")
    wait_until(lambda: node.served(APP) == node.served("b.aegisagent.ai"), what="the ordered wildcard")
    hosts = "gone.example", "b.gone.example", "a.file.example", "unknown.example"
    assert [title(node, host) for host in hosts] == ["mixed", "wildcard", "file", "file"]
    wait_until(lambda: title(node, "a.gone.example") == "wildcard", 30, "the expiry")
    problems = json.loads(node.ask("show problems json"))["problems"]
    assert [p["subject"] for p in problems if p["kind"] == "certificate"] == [str(file)]
    assert lab.ca.orders() == 1


def test_quic_presents_it_too_but_not_the_certificate_of_another_listener(authority, tmp_path):
    program = compile_client(tmp_path)
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path / "bed", f"""
            acme = {{ directory = "internal"; {imported(tmp_path, certificate("gone", "gone.example"))} }};
            listeners = ({{ mode = "http"; bind = "*:8443"; tls = {{ acme = true; }}; quic = true;
                            routes = ({{ respond = {{}}; }}); }},
                         {{ mode = "http"; bind = "*:8444"; tls = {{ acme = true; }};
                            routes = ({{ host = "private.test"; respond = {{}}; }}); }});""") as bed:
        wait_until(lambda: "certificate issued" in bed.balancer.log(), 30, "the private certificate")
        names = "gone.example", "private.test", "unknown.example"
        bed.clients += [Http3(program, "127.0.0.1", 8443, name=name) for name in names]
        bed.until(lambda: all(client.ready for client in bed.clients), "the QUIC handshakes")
        gone, private, unknown = (client.subject for client in bed.clients)
        assert gone == "CN=gone" and private == unknown != gone


def test_an_imported_certificate_stays_with_the_listener_that_uses_its_name(authority, tmp_path):
    def is_presented(host, port):
        return subprocess.run(["curl", "-sk", "--noproxy", "*", "--connect-to", "::127.0.0.1:",
                               f"https://{host}:{port}/"], capture_output=True).returncode == 0

    store = imported(tmp_path, certificate("private", "private.test", "alias.test"),
                     *(certificate("old", name) for name in ("listed.test", "gone.test", "plain.test", "*.apps.test")))
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path / "bed", f"""
            acme = {{ directory = "internal"; {store} }};
            listeners = ({{ mode = "http"; bind = "*:8443"; tls = {{ acme = true; strict_sni = true; }};
                            routes = ({{ host = "public.test"; respond = {{}}; }}); }},
                         {{ mode = "http"; bind = "*:8444"; tls = {{ acme = ["listed.test"]; strict_sni = true; }};
                            routes = ({{ host = ["private.test", "admin.apps.test"]; respond = {{}}; }}); }},
                         {{ mode = "http"; bind = "*:8445";
                            routes = ({{ host = "plain.test"; respond = {{}}; }}); }});"""):
        private, unrouted = ["private.test", "alias.test", "listed.test"], ["gone.test", "plain.test", "gone.apps.test"]
        wait_until(lambda: all(is_presented(host, 8444) for host in private), 30, "the private certificates")
        assert [host for host in private + unrouted if is_presented(host, 8443)] == unrouted
