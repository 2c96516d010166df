"""A certificate that a host uses is kept, renewed and listed, whatever the node has been through."""

import base64
import hashlib
import json
import time
from datetime import datetime, timedelta, timezone

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness import release
from harness.clock import Clock
from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker

HOST, APP, WILDCARD = "aegisagent.ai", "app.aegisagent.ai", "*.aegisagent.ai"
DAY = 86400


@pytest.fixture
def labs(towns):
    made = []

    def make(*arguments, **options):
        made.append(AcmeCluster(towns, *arguments, **options))
        return made[-1]
    yield make
    for lab in made:
        lab.end()


@pytest.fixture
def docker(tmp_path):
    docker = Docker(tmp_path / "docker.sock")
    docker.group = f'discovery = {{ docker = {{ entrypoint = "websecure"; socket = "{docker.path}"; }}; }};'
    yield docker
    docker.end()


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path)


class Certificate:
    """A certificate for 90 days, of which `left` remain."""

    def __init__(self, *names, left=60):
        key, end = ec.generate_private_key(ec.SECP256R1()), datetime.now(timezone.utc) + timedelta(days=left)
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, names[0])])
        cert = x509.CertificateBuilder(subject, subject, key.public_key(), 1, end - timedelta(days=90), end)
        cert = cert.add_extension(x509.SubjectAlternativeName(map(x509.DNSName, names)), False)
        cert = cert.sign(key, hashes.SHA256())
        self.names, self.der, self.pem = names, cert.public_bytes(Encoding.DER), cert.public_bytes(Encoding.PEM)
        self.key = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def imported(lab, *certificates):
    path = lab.write_secret("acme.json", json.dumps({"le": {"Certificates": [
        {"domain": {"main": c.names[0]}, "certificate": base64.b64encode(c.pem).decode(),
         "key": base64.b64encode(c.key).decode()} for c in certificates]}}))
    return f'{lab.challenge} import = "{path}";'


def store(lab, node, *certificates, stamp=1):
    lines = [{"version": 1}]
    for c in certificates:
        text = "".join(f"{line}\n" for line in (lab.ca.directory, "", "ec256", *sorted(c.names)))
        lines.append({"certificate": hashlib.blake2b(text.encode(), digest_size=16).hexdigest(), "name": c.names[0],
                      "issued_ms": int(stamp * 1000), "pem": (c.pem + c.key).decode()})
    node.store.parent.mkdir()
    node.store.write_text("".join(json.dumps(line) + "\n" for line in lines))


def route(host, more=""):
    return f', {{ host = "{host}"; respond = {{}}; {more} }}'


def renewed(node):
    return [cert["names"] for cert in node.certs() if "acme" in cert]


def restart(node, **changes):
    node.popen.terminate()
    node.popen.wait(60 * SLOW)
    return node.start(**changes)


def wait_new(node, old, host=HOST):
    wait_until(lambda: node.served(host) != old, 30, f"a new certificate on {node.name}")


# --- which certificates are in use ---

def test_only_the_imported_names_that_hosts_rely_on_are_renewed(labs, docker):
    lab = labs(backends=1, top=docker.group, routes=route("off.rbnk.uk", "acme = false;"))
    node, = lab.nodes
    old, own = Certificate("dead.example", WILDCARD, HOST, "off.rbnk.uk", left=10), Certificate(HOST)
    file = lab.write_secret("own.pem", (own.pem + own.key).decode())
    docker.come("app", 8000, **router("app", f"Host(`{APP}`)", tls="true"))
    node.start(acme=imported(lab, old, Certificate("gone.rbnk.uk", left=10)),
               tls=f'acme = []; certificates = ["{file}"];')
    wait_new(node, old.der, APP)
    new = node.served(APP, lab.trust())
    restart(node, acme=lab.challenge)
    wait_until(lambda: renewed(node) == [[WILDCARD]], 30, "the wildcard in the list")
    assert (node.served(APP), node.served(HOST), lab.ca.orders()) == (new, own.der, 1)


def test_imported_wildcard_outlasts_the_import_and_reports_that_it_needs_dns(labs):
    lab = labs("http-01", backends=1, tls="acme = [];")
    node, = lab.nodes
    old = Certificate(WILDCARD, left=10)
    assert not renewed(node.start(acme=imported(lab, old)))
    wait_until(node.store.exists)
    restart(node, acme=lab.challenge, routes=route(APP))
    wait_until(lambda: "needs the dns-01 challenge" in node.ask("show problems"), 30, "the problem")
    assert (node.served(APP), lab.ca.orders()) == (old.der, 0)


def test_pair_renews_a_wildcard_once_that_only_one_node_imported(labs):
    lab = labs(hosts=[APP], tls="acme = [];")
    first, second = lab.nodes
    old = Certificate(WILDCARD, HOST, left=10)
    first.changes["acme"] = imported(lab, old)
    lab.start()
    wait_new(first, old.der, APP)
    wait_until(lambda: second.served(APP) == first.served(APP) and renewed(second), 30, "the shared certificate")
    assert (renewed(first), renewed(second), lab.ca.orders()) == ([[WILDCARD]], [[WILDCARD]], 1)


def test_host_below_a_list_of_the_latest_release_causes_no_second_order(labs):
    lab = labs(hosts=[APP], tls="acme = [];")
    holder, user = lab.nodes
    holder.program = str(release.built_tree() / "aegislb")
    holder.changes["tls"] = f'acme = ["{HOST}", "{WILDCARD}"];'
    old = Certificate(HOST, WILDCARD, left=10)
    for node in lab.nodes:
        store(lab, node, old)
    lab.start()
    wait_new(user, old.der, APP)
    assert (user.served(APP), renewed(user), lab.ca.orders()) == (holder.served(APP), [], 1)


def test_list_that_nobody_renews_causes_no_order_until_it_is_due(labs, clock):
    lab = labs("http-01", backends=1, hosts=[APP], tls="acme = [];")
    node, = lab.nodes
    due, old = time.time() + DAY / 2, Certificate(HOST, APP, left=30.5)
    store(lab, node, old)
    node.start(prefix=clock.prefix())
    assert (renewed(node), [cert["names"] for cert in node.certs()]) == ([], [[HOST, APP]])
    clock.set(due - 3 - time.time())
    wait_new(node, old.der, APP)
    assert (renewed(node), lab.ca.orders()) == ([[APP]], 1)


@pytest.mark.parametrize("routes", [route("*.rbnk.uk"), ", { respond = {}; }"], ids=["wildcard", "catch-all"])
def test_certificate_of_a_host_that_no_route_spells_out_is_listed(labs, routes):
    lab = labs("http-01", backends=1)
    node, = lab.nodes
    old = Certificate("a.rbnk.uk", left=10)
    node.start(acme=imported(lab, Certificate(HOST), old))
    assert "a.rbnk.uk" not in node.ask("show certs")
    node.reload(routes=routes)
    assert (node.ask("show certs").count(": a.rbnk.uk;"), node.served("a.rbnk.uk")) == (1, old.der)
    assert renewed(node) == [[HOST]]


def test_stopped_container_has_the_same_certificates_after_a_restart(labs, docker):
    lab = labs(backends=1, top=docker.group)
    node, = lab.nodes
    store(lab, node, Certificate(HOST), Certificate(WILDCARD), Certificate("a.rbnk.uk"))
    for name, host, more in [("holder", APP, {"tls__domains[0]__main": WILDCARD}), ("user", f"user.{HOST}", {}),
                             ("single", "a.rbnk.uk", {})]:
        docker.come(name, 8000, **router(name, f"Host(`{host}`)", tls__certresolver="le", **more))
    node.start()
    wait_until(lambda: len(renewed(node)) == 3, 30, "the containers")
    docker.crash("holder")
    docker.crash("single")

    def check():
        wait_until(lambda: node.ask("show discovery").count("closed: no container") == 2, 30, "stopped containers")
        assert sorted(renewed(node)) == [[WILDCARD], ["a.rbnk.uk"], [HOST]]
    check()
    restart(node)
    check()


def test_forwarded_certificate_is_kept_and_listed_beside_520_unused_ones(labs, clock):
    lab = labs(balancers=1)
    owner, standby = lab.nodes
    lasting, common = Certificate(APP, left=40), Certificate(HOST)
    store(lab, owner, lasting, common, *(Certificate(f"{i}.rbnk.uk") for i in range(520)))
    store(lab, standby, lasting, common)
    standby.changes["routes"] = route(APP)
    owner.start(prefix=clock.prefix())
    time.sleep(12)  # longer than a node waits for its containers
    lab.start(standby)
    wait_until(lambda: [APP] in [cert["names"] for cert in owner.certs()], 30, "the certificate in the list")
    owner.wait_line("deleted the unused certificate", seconds=60)
    assert owner.served(APP) == lasting.der and f"acme:{APP}" not in owner.log()
    clock.set(200 * DAY)
    owner.reload()
    assert owner.served(APP) == lasting.der


# --- wrong clocks ---

def test_renewals_continue_after_an_order_while_the_clock_was_ahead(labs, clock):
    lab = labs("http-01", backends=1, pebble={"certificateValidityPeriod": 6 * 3600})
    node, = lab.nodes
    clock.set(1.5 * DAY)
    node.start(prefix=clock.prefix()).wait_line("certificate issued", seconds=60)
    wait_until(lambda: b"temporary" not in node.served())
    first = node.served()
    next_order = datetime.fromisoformat(node.orders()[0]["next_renewal"].replace("Z", "+00:00")).timestamp()
    pause = next_order - clock.now()
    clock.set(5 * 3600)
    wait_new(node, first)
    assert pause > 2 * 3600, "a certificate that looks expired on arrival is not ordered again at once"


def test_stored_stamp_from_the_future_does_not_put_off_the_renewal(labs):
    lab = labs(backends=1)
    old = Certificate(HOST, left=10)
    store(lab, lab.nodes[0], old, stamp=time.time() + 400 * DAY)
    wait_new(lab.nodes[0].start(), old.der)


def test_stamp_from_the_future_does_not_bring_back_an_older_certificate(labs):
    lab = labs()
    newer = Certificate(HOST, left=80)
    store(lab, lab.nodes[0], Certificate(HOST, left=40), stamp=time.time() + 400 * DAY)
    store(lab, lab.nodes[1], newer)
    assert lab.start().wait_shared() == newer.der


def test_clock_far_ahead_deletes_only_certificates_that_have_certainly_expired(labs, clock):
    lab = labs(backends=1)
    node, = lab.nodes
    unused = Certificate(APP)
    store(lab, node, Certificate(HOST), unused, Certificate("expired.rbnk.uk", left=-40))
    clock.set(1000 * DAY)
    node.start(prefix=clock.prefix())
    wait_until(lambda: "expired.rbnk.uk" not in node.store.read_text(), 30, "the deletion")
    clock.set(0)
    wait_until(lambda: node.served(APP) == unused.der, 30, "the unused certificate")
    node.wait_state("valid")


def test_internal_ca_keeps_its_certificate_in_1970(labs, clock):
    node, = labs(backends=1, hosts=["nas"]).start().nodes
    node.wait_state("valid")
    wait_until(lambda: b"temporary" not in node.served("nas"))
    issued = node.served("nas")
    clock.set(DAY - time.time())
    restart(node, prefix=clock.prefix())
    time.sleep(2)  # a certificate is not replaced sooner
    node.reload(hosts='"nas", "later"')
    node.wait_line("later: certificate issued", seconds=30)
    assert node.served("nas") == issued


def test_internal_certificate_stays_valid_after_a_boot_with_a_clock_that_is_months_behind(labs, clock):
    node, = labs(backends=1, hosts=["nas"]).nodes
    clock.set(300 * DAY)
    node.start(prefix=clock.prefix()).wait_state("valid")
    wait_until(lambda: b"temporary" not in node.served("nas"))
    issued, (before,) = node.served("nas"), node.certs()
    wait_new(restart(node), issued, "nas")
    after, = node.certs()
    assert after["not_before"] < before["not_before"] and after["not_after"] == before["not_after"]


# --- renewal windows ---

def test_another_node_asks_for_the_renewal_window(labs):
    """Debian's Pebble has no ARI, so a script stands in. The first node to ask never reaches the CA."""
    lab = labs()
    old, now = Certificate(HOST), int(time.time())
    revoked = {"event": "renewal_info", "supported": True, "start": now - 60, "end": now, "retry_after": 3600}
    for node in lab.nodes:
        store(lab, node, old)
        node.wrap_helper(f"""read -r job
            mkdir {lab.town.folder}/asked 2>/dev/null && touch {node.folder}/offline
            [ -e {node.folder}/offline ] && exec echo '{{"event": "error", "kind": "network", "message": "no route"}}'
            case $job in *'"job":"renewal_info"'*) echo '{json.dumps(revoked)}'; exit;; esac
            exec 3<&0; mkfifo {node.folder}/$$; {{ printf '%s\\n' "$job"; exec cat <&3; }} >{node.folder}/$$ &
            exec $HELPER <{node.folder}/$$""")
    lab.start().wait_shared(other_than=old.der)
    assert lab.ca.orders() == 1
