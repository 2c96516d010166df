"""The daemon orders, shares, stores and renews certificates. The CA is Pebble, and Cloudflare is a mock."""

import base64
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
import urllib.request
from datetime import datetime, timedelta, timezone
from hashlib import blake2b
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from nacl.bindings import (crypto_aead_xchacha20poly1305_ietf_decrypt as unseal,
                           crypto_aead_xchacha20poly1305_ietf_encrypt as seal)
from nacl.exceptions import CryptoError

from harness import metric_names
from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SLOW, Process, wait_until
from harness.labs.cluster.acme_cluster import CA_ADDRESS, DEPLOYMENT, REDIRECT, AcmeCluster, has_private_key
from harness.peers.cloudflare import Cloudflare
from harness.peers.docker_mock import Docker
from harness.peers.stranger import Stranger, hash_of, pack
from harness.peers.threaded_server import CallbackServer, tls_context
from harness.town import VIP, genkey

WILDCARDS = 'acme = ( ["aegisagent.ai", "*.aegisagent.ai", "api.notebooks.aegisagent.ai"], ["*.rbnk.uk"] );'


@pytest.fixture
def labs(towns):
    made = []

    def make(*arguments, **options):
        made.append(AcmeCluster(towns, *arguments, **options))
        return made[-1]
    yield make
    for lab in made:
        lab.end()


def seconds(text):
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def metrics(node):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(f"http://{node.address}:8081/metrics", timeout=10 * SLOW).read().decode()


# --- issuance ---

@pytest.mark.parametrize("challenge, options, certificates", [
    pytest.param("dns-01", {"tls": WILDCARDS}, 2, id="dns-01"),
    pytest.param("http-01", {}, len(DEPLOYMENT), id="http-01"),
    pytest.param("tls-alpn-01", {}, len(DEPLOYMENT), id="tls-alpn-01"),
    pytest.param("http-01", {"port_80": REDIRECT}, len(DEPLOYMENT), id="http-01-redirected", marks=pytest.mark.long),
    pytest.param("dns-01", {}, len(DEPLOYMENT), id="dns-01-per-host", marks=pytest.mark.long),
])
def test_cluster_orders_each_certificate_once(labs, challenge, options, certificates):
    lab = labs(challenge, balancers=2, hosts=DEPLOYMENT, **options).start()
    for node in lab.nodes:
        node.wait_state("valid", 50)
        assert lab.curl(node.address, *DEPLOYMENT) == [node.name] * len(DEPLOYMENT)
        assert "the order failed" not in node.log()
        assert node.store.stat().st_mode & 0o777 == 0o600
    assert set(lab.curl(VIP, *DEPLOYMENT)) == {"aegis-01", "aegis-02"}
    assert (lab.ca.orders(), lab.ca.issued()) == (certificates, certificates)
    wait_until(lambda: not lab.cloudflare.records, what="the TXT records to be removed")
    for balancer in lab.balancers:
        assert not any(has_private_key(path) for path in (balancer.folder / "state").iterdir())


def test_new_node_fetches_and_renew_works_on_any_node(labs):
    lab = labs()
    first, second = lab.start().nodes
    issued = lab.wait_shared()
    second.end()
    second.store.unlink()
    second.start()
    assert lab.wait_shared() == issued
    assert "certificate received from node aegis-01" in second.log()
    for node in lab.nodes:
        assert "Renewal of aegisagent.ai requested" in node.ask("renew AegisAgent.AI.")
        issued = lab.wait_shared(other_than=issued)
    assert lab.ca.issued() == 3
    assert len({re.search(r'"account".*', node.store.read_text())[0] for node in lab.nodes}) == 1
    refused = subprocess.run([AEGISCTL, "-s", first.socket, "renew", "other.example"], capture_output=True, text=True)
    assert refused.returncode != 0 and "No automatic certificate covers" in refused.stdout + refused.stderr


def test_without_tls_keys_each_node_orders_and_answers_for_the_other(labs):
    lab = labs("http-01", balancers=2, shared=False).start()
    for node in lab.nodes:
        node.wait_state("valid", 50)
        assert "orders its own certificates, because cluster.tls_keys is not set" in node.ask("show certs")
        assert "orders its own certificates" in node.log()
    assert len({node.served(trust=lab.trust()) for node in lab.nodes}) == lab.ca.issued() == 2


def test_certificates_survive_restart_reload_and_upgrade(labs):
    lab = labs("tls-alpn-01", backends=1).start()
    node, = lab.nodes
    issued = lab.wait_shared()
    cert, = node.certs()
    life = seconds(cert["not_after"]) - seconds(cert["not_before"])
    assert seconds(cert["not_after"]) - seconds(cert["acme"]["next_renewal"]) == pytest.approx(life / 3, rel=0.3)
    assert metric_names.exposed(metrics(node), "aegislb_acme_") == metric_names.documented("aegislb_acme_")
    assert re.search(r'^aegislb_acme_issued\{name="aegisagent.ai",id="\w+"\} 1$', metrics(node), re.M)
    assert "ACME: valid; next renewal" in node.ask("diagnose aegisagent.ai")
    node.served("never-routed.aegisagent.ai")
    node.reload()
    assert node.served() == issued
    node.end()
    assert node.start().served() == issued

    node.ask("upgrade", timeout=60)
    successor = int(re.search(r"^Pid: (\d+)", node.ask("show info"), re.M)[1])
    try:
        assert successor != node.pid and node.served() == issued
        assert lab.ca.orders() == 1
        node.ask("renew aegisagent.ai")
        wait_until(lambda: node.served() != issued, 60, "a renewal by the new process")
    finally:
        os.kill(successor, signal.SIGTERM)
    node.exit_status()
    wait_until(lambda: not node.answers(), what="the new process to stop")


def test_changed_settings_keep_the_old_certificate_until_the_new_one_is_issued(labs):
    lab = labs(backends=1).start()
    node, = lab.nodes
    issued = lab.wait_shared()
    lab.cloudflare.token = "revoked"
    node.reload(tls='acme = ["aegisagent.ai", "*.aegisagent.ai"];', acme=lab.challenge + 'key_type = "rsa2048";')
    node.wait_state("failing")
    assert node.served() == issued
    assert b"temporary self-signed" in node.served("code.aegisagent.ai")
    lab.cloudflare.token = Cloudflare.TOKEN
    assert lab.wait_shared(other_than=issued) == node.served("code.aegisagent.ai", lab.trust())
    assert [cert["key_type"] for cert in node.certs()] == ["RSA 2048"]


def test_hosts_keep_their_certificates_until_the_wildcard_is_issued(labs):
    hosts = ["aegisagent.ai", "code.aegisagent.ai", "api.notebooks.aegisagent.ai"]
    lab = labs(backends=1, hosts=hosts).start()
    node, = lab.nodes
    node.wait_state("valid")
    issued = [node.served(host, lab.trust()) for host in hosts]
    wait_until(lambda: not lab.cloudflare.records, what="the TXT records to be removed")
    lab.cloudflare.token = "revoked"
    node.reload(tls='acme = ["aegisagent.ai", "*.aegisagent.ai", "code.aegisagent.ai"];',
                hosts='"aegisagent.ai", "*.aegisagent.ai"')
    node.wait_state("failing")
    assert [node.served(host) for host in hosts[:2]] == issued[:2]
    node.end()
    node.start(tls='acme = ["aegisagent.ai", "*.aegisagent.ai"];', hosts=f'"*.aegisagent.ai", "{hosts[2]}"')
    assert [node.served(host) for host in hosts] == issued
    lab.cloudflare.token = Cloudflare.TOKEN
    node.reload(tls='acme = ["aegisagent.ai", "*.aegisagent.ai", "code.aegisagent.ai"];')
    node.ask("renew aegisagent.ai")
    wildcard = lab.wait_shared(other_than=issued[0])
    assert [node.served(host, lab.trust()) for host in hosts] == [wildcard, wildcard, issued[2]]
    assert ssl_names(wildcard) == {"aegisagent.ai", "*.aegisagent.ai"}


def ssl_names(der):
    text = subprocess.run(["openssl", "x509", "-inform", "der", "-noout", "-ext", "subjectAltName"], input=der,
                          check=True, capture_output=True).stdout.decode()
    return set(re.findall(r"DNS:([^,\s]+)", text))


def self_signed(names, lifetime):
    """Returns a certificate that expires in `lifetime` seconds, as DER and as PEM with its key."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(timezone.utc)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, names[0])])
    cert = x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number(),
                                   now - timedelta(days=1), now + timedelta(seconds=lifetime)).add_extension(
        x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), False).sign(key, hashes.SHA256())
    pem = cert.public_bytes(Encoding.PEM) + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return cert.public_bytes(Encoding.DER), pem.decode()


@pytest.mark.parametrize("lifetime", [-60, 3], ids=["expired", "expires while served"])
@pytest.mark.parametrize("shared", ["code.aegisagent.ai", "*.aegisagent.ai"])
def test_expired_certificate_does_not_hide_a_valid_one_of_another_list(labs, shared, lifetime):
    lists = [["code.aegisagent.ai", "aegisagent.ai"], [shared, "aegis.rbnk.uk"]]
    lab = labs(backends=1, tls=f"acme = ( {json.dumps(lists[0])}, {json.dumps(lists[1])} );")
    lab.ca.stop()
    node, = lab.nodes
    certs, lines = [self_signed(lists[0], lifetime), self_signed(lists[1], 86400)], [{"version": 1}]
    for names, (_, pem) in zip(lists, certs):
        text = "".join(f"{line}\n" for line in (lab.ca.directory, "", "ec256", *sorted(names)))
        lines.append({"certificate": digest(text.encode()).hex(), "name": names[0], "issued_ms": 1, "pem": pem})
    node.store.parent.mkdir()
    node.store.write_text("".join(json.dumps(line) + "\n" for line in lines))
    node.start()
    wait_until(lambda: node.served("code.aegisagent.ai") == certs[1][0], 30, "the valid certificate")


def test_orders_take_turns_at_a_dns_hook_that_holds_one_value(labs):
    """Each node wants a certificate of its own, and one that both share."""
    lab = labs()
    hook = lab.ca.dns.write_hook(lab.town.folder / "hook", one_value=True)
    for node in lab.nodes:
        node.changes.update(tls=f'acme = ( ["aegisagent.ai"], ["*.aegisagent.ai"], ["{node.name}.rbnk.uk"] );',
                            acme=f'dns = {{ provider = "exec"; program = "{hook}"; propagation_delay = "1s"; '
                                 f'nameservers = "{lab.ca.dns.resolver}"; }};')
    for node in lab.start().nodes:
        node.wait_state("valid")
        assert "the order failed" not in node.log()
    assert [line.split()[0] for line in Path(f"{hook}.log").read_text().splitlines()] == 4 * ["present", "cleanup"]


def test_discovered_host_is_ordered_once_although_its_container_restarts(labs, tmp_path):
    docker = Docker(tmp_path / "docker.sock")
    lab = labs("http-01", backends=1,
               top=f'discovery = {{ docker = {{ entrypoint = "websecure"; socket = "{docker.path}"; }}; }};').start()
    node, = lab.nodes
    labels = {"http__routers__app__rule": "Host(`app.aegisagent.ai`)", "http__routers__app__tls__certresolver": "le"}
    served = set()
    for _ in range(2):
        docker.come("app", 8000, **labels)
        wait_until(lambda: "docker:app: app" in node.ask("show discovery"), 30, "the container")
        wait_until(lambda: [order["state"] for order in node.orders()] == ["valid"] * 2, 60, "both certificates")
        served.add(node.served("app.aegisagent.ai", lab.trust()))
        docker.go("app")
        wait_until(lambda: "closed: no container" in node.ask("show discovery"), 30, "the container to go")
    assert (len(served), lab.ca.orders()) == (1, 2)
    docker.end()


def test_challenge_needs_no_client_certificate_and_opens_no_way_in(labs, authority):
    lab = labs("tls-alpn-01", backends=1, tls=f'acme = true; strict_sni = true; client_ca = "{authority.pem}";')
    node, = lab.nodes
    hold = node.folder / "hold"
    hold.touch()
    node.wrap_helper(f"""$HELPER | while read -r line; do
        case $line in *'"event":"certificate"'*) touch {hold}.reached; while [ -e {hold} ]; do sleep 0.05; done;; esac
        printf '%s\\n' "$line"; done""")
    lab.start()
    wait_until(Path(f"{hold}.reached").exists, 60, "the validation")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["acme-tls/1"])
    connection = socket.create_connection((node.address, 443), 10 * SLOW)
    with context.wrap_socket(connection, server_hostname="aegisagent.ai") as t:
        assert t.selected_alpn_protocol() == "acme-tls/1"
        assert t.recv(100) == b""
    hold.unlink()
    node.wait_state("valid")


# --- renewal ---

def test_renewal_under_load_fails_no_handshake(labs):
    lab = labs("tls-alpn-01", balancers=2, pebble={"certificateValidityPeriod": 3600}).start()
    issued = lab.wait_shared()
    trust, seen, errors, done = lab.trust(), [], [], threading.Event()

    def client():
        while not done.wait(0.01):
            try:
                connection = socket.create_connection((VIP, 443), 30 * SLOW)
                with trust.wrap_socket(connection, server_hostname="aegisagent.ai") as t:
                    seen.append(t.getpeercert(binary_form=True))
            except OSError as error:
                errors.append(error)
    clients = [threading.Thread(target=client) for _ in range(3)]
    for thread in clients:
        thread.start()
    try:
        for node in lab.nodes:
            wait_until(lambda: issued in seen, what="a client to get the certificate")
            node.ask("renew aegisagent.ai")
            issued = lab.wait_shared(other_than=issued)
        wait_until(lambda: issued in seen, what="a client to get the last certificate")
    finally:
        done.set()
        for thread in clients:
            thread.join()
    assert not errors and len(set(seen)) == 3
    print(f"{len(seen)} handshakes")


def test_short_certificate_is_renewed_once_without_a_command(labs):
    lab = labs(pebble={"certificateValidityPeriod": int(12 * SLOW)}).start()
    first = lab.wait_shared()
    lab.wait_shared(other_than=first)
    assert lab.ca.orders() == 2


def test_renewal_window_from_the_ca_sets_the_time_on_all_nodes(labs):
    """Debian's Pebble has no ARI, so a script stands in for that one job."""
    lab = labs()
    start = int(time.time()) + 86400
    info = {"event": "renewal_info", "supported": True, "start": start, "end": start + 600, "retry_after": 3600}
    for node in lab.nodes:
        node.wrap_helper(f"""read -r job
            case $job in *'"job":"renewal_info"'*) echo '{json.dumps(info)}'; exit;; esac
            exec 3<&0; mkfifo {node.folder}/$$; {{ printf '%s\\n' "$job"; exec cat <&3; }} >{node.folder}/$$ &
            exec $HELPER <{node.folder}/$$""")
    lab.start()
    wait_until(lambda: all(node.orders()[0]["ari"] for node in lab.nodes), 60, "the renewal window")
    chosen, = {seconds(node.orders()[0]["next_renewal"]) for node in lab.nodes}
    assert start <= chosen <= start + 600


def test_renew_is_not_lost_when_another_node_changes_the_schedule_at_the_same_time(labs):
    lab = labs()
    hold = lab.town.folder / "hold"
    hold.touch()
    for node in lab.nodes:
        node.wrap_helper(f"""$HELPER | while read -r line; do
            case $line in *'"event":"renewal_info"'*) touch {node.folder}/asks
                while [ -e {hold} ]; do sleep 0.05; done; echo "$line"; exec touch {hold}.done;; esac
            printf '%s\\n' "$line"; done""")
    issued = lab.start().wait_shared()
    asking = wait_until(lambda: next((node for node in lab.nodes if (node.folder / "asks").exists()), None), 30,
                        "the request for the renewal window")
    other, = lab.town.others_than(asking)
    asking.send(signal.SIGSTOP)
    try:
        assert "requested" in other.ask("renew aegisagent.ai")
        hold.unlink()
        wait_until(Path(f"{hold}.done").exists)
    finally:
        asking.send(signal.SIGCONT)
    lab.wait_shared(other_than=issued)


@pytest.mark.long
@pytest.mark.skipif("AEGISLB_PEBBLE" not in os.environ, reason="Debian's Pebble has no profiles or ARI")
def test_profile_and_renewal_window_of_a_current_pebble(labs):
    profiles = {name: {"description": name, "validityPeriod": days * 86400}
                for name, days in (("default", 90), ("shortlived", 6))}
    lab = labs("http-01", backends=1, pebble={"profiles": profiles}, acme='profile = "shortlived";')
    assert lab.ca.offers("profiles") and lab.ca.offers("renewalInfo")
    node, = lab.start().nodes
    issued = lab.wait_shared()
    wait_until(lambda: node.orders()[0]["ari"], 30, "the renewal window")
    cert, = node.certs()
    assert seconds(cert["not_after"]) - seconds(cert["not_before"]) == pytest.approx(6 * 86400, abs=2)
    assert seconds(cert["not_before"]) + 86400 < seconds(cert["acme"]["next_renewal"]) < seconds(cert["not_after"])
    node.ask("renew aegisagent.ai")
    lab.wait_shared(other_than=issued)
    assert "warning acme" not in node.log()


# --- faults ---

KILL_NODE = "kill -KILL $(cut -d ' ' -f 4 /proc/$PPID/stat)"  # the helper's parent is the keeper
STEPS = ["directory", "account", "order", "challenge", "propagation", "validation", "finalize", "download",
         "certificate"]


@pytest.mark.parametrize("step", [step if step == "validation" else pytest.param(step, marks=pytest.mark.long)
                                  for step in STEPS])
def test_other_node_takes_over_when_the_ordering_node_is_killed(labs, step):
    lab = labs()
    armed = lab.town.folder / "armed"
    for node in lab.nodes:
        node.wrap_helper(f"""$HELPER | while read -r line; do
            case $line in *'"step":"{step}"'* | *'"event":"{step}"'*) rm {armed} 2>/dev/null && {KILL_NODE};; esac
            printf '%s\\n' "$line"; done""")
    issued = lab.start().wait_shared()
    lab.forget_authorizations()
    armed.touch()
    lab.nodes[0].ask("renew aegisagent.ai")
    killed = wait_until(lambda: next((node for node in lab.nodes if not node.running()), None), 60, "the kill")
    survivor, = lab.town.others_than(killed)
    assert survivor.served(trust=lab.trust()) == issued
    renewed = lab.wait_shared(other_than=issued)
    assert "the previous order was interrupted" in survivor.log()
    killed.start().served(trust=lab.trust())
    assert lab.wait_shared() == renewed
    assert len(survivor.lines("certificate issued")) == 1


@pytest.mark.long
def test_each_side_of_a_partition_orders_and_both_agree_afterwards(labs):
    lab = labs().start()
    issued = lab.wait_shared()
    lab.town.weather.split(["aegis-01"], ["aegis-02"])
    for node in lab.nodes:
        wait_until(lambda: "dead" in node.states().values(), 30, "the partition")
    for node in lab.nodes:
        node.ask("renew aegisagent.ai")
        wait_until(lambda: node.served() != issued, 60, "a new certificate")
    lab.town.weather.heal()
    lab.town.weather.lose(20, "aegis-01", "aegis-02")
    lab.wait_shared(other_than=issued)
    assert lab.ca.issued() == 3


def test_first_start_serves_a_marked_certificate_while_the_ca_is_down(labs):
    lab = labs("http-01", backends=1)
    lab.ca.stop()
    node, = lab.start().nodes
    assert b"aegislb temporary self-signed certificate" in node.served()
    assert lab.ca.directory in node.wait_state("failing")["last_error"]
    assert "temporary certificate" in node.certs()[0]["trouble"]
    lab.ca.start()
    issued = lab.wait_shared()

    lab.ca.stop()
    node.ask("renew aegisagent.ai")
    node.wait_state("failing")
    assert node.served() == issued
    lab.ca.start()  # it has forgotten the account
    assert lab.wait_shared(other_than=issued) == node.served(trust=lab.trust())


def test_bad_token_is_shown_on_all_nodes_and_a_new_one_needs_no_reload(labs):
    lab = labs().start()
    issued = lab.wait_shared()
    lab.forget_authorizations()
    lab.token.write_text(Cloudflare.WRONG_TOKEN + "\n")
    lab.nodes[0].ask("renew aegisagent.ai")
    for node in lab.nodes:
        assert "Invalid access token" in node.wait_state("failing")["last_error"]
        for command in ("show certs", "diagnose aegisagent.ai", "show problems"):
            assert "Invalid access token" in node.ask(command)
        assert re.search(r"^aegislb_acme_failures\{.*\} [1-9]", metrics(node), re.M)
        assert node.served() == issued and "wrong-token" not in node.log()
    lab.token.write_text(Cloudflare.TOKEN)
    lab.wait_shared(other_than=issued)


def test_each_host_without_a_certificate_is_one_problem(labs):
    lab = labs("http-01", backends=1, hosts=DEPLOYMENT)
    lab.ca.stop()
    node, = lab.start().nodes
    listed = json.loads(node.ask("show problems json"))["problems"]
    assert sorted(problem["subject"] for problem in listed if problem["kind"] == "certificate") == sorted(DEPLOYMENT)
    status = subprocess.run([AEGISCTL, "-s", node.socket], capture_output=True, text=True).stdout
    lines = [line for line in status.splitlines() if "temporary certificate" in line]
    assert lines and len(set(lines)) == len(lines) and "acme:self-signed" not in status


def fake_ca(lab, respond):
    """Returns a server that takes the place of the stopped CA."""
    tls = tls_context(lab.ca.ca_file, lab.ca.key_file)
    return CallbackServer(lab.town.machine("client"), CA_ADDRESS, 14000, respond, tls)


def test_long_error_keeps_its_link(labs):
    lab = labs("http-01", backends=1)
    lab.ca.stop()
    node, = lab.nodes
    link = "https://letsencrypt.org/docs/rate-limits/#new-orders-per-account"
    problem = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": f"too many{' names,' * 300} see {link}"}
    lab.cloudflare.servers.append(fake_ca(lab, lambda *_: (429, {}, problem)))
    node.start().wait_state("failing")
    for text in (node.log(), *map(node.ask, ("show certs", "show problems", "diagnose aegisagent.ai"))):
        assert "429: too many names" in text and f"see {link}" in text


def lab_with_webhook(labs):
    """Returns a running one-node lab that has a short-lived certificate, and the list that receives its alerts."""
    lab = labs(backends=1, pebble={"certificateValidityPeriod": int(30 * SLOW)},
               top='alerts = { up_for = "1s"; targets = ( { type = "webhook"; url = "http://127.0.0.1:9000/"; } ); };')
    node, = lab.nodes
    bodies = []
    lab.cloudflare.servers.append(CallbackServer(lab.town.machine(node.name), "127.0.0.1", 9000,
                                                 lambda *request: bodies.append(request[3].decode()) or (200, {}, b"")))
    lab.start().wait_shared()
    return lab, bodies


def test_failing_renewal_sends_an_alert_and_a_recovery(labs):
    lab, bodies = lab_with_webhook(labs)
    node, = lab.nodes
    lab.forget_authorizations()
    lab.cloudflare.token = "revoked"
    node.ask("renew aegisagent.ai")
    wait_until(lambda: any("renewal_failing" in body and "Invalid access token" in body for body in bodies),
               60, "the alert")
    lab.cloudflare.token = Cloudflare.TOKEN
    wait_until(lambda: any("aegisagent.ai was issued" in body for body in bodies), 60, "the recovery")


def test_orders_that_are_always_interrupted_send_an_alert(labs):
    lab, bodies = lab_with_webhook(labs)
    node, = lab.nodes
    node.end()
    node.wrap_helper(f"""read -r job; case $job in *'"job":"order"'*) {KILL_NODE};; esac""")
    node.start().ask("renew aegisagent.ai")
    for _ in range(2):
        wait_until(lambda: not node.running(), 60, "an order to kill the node")
        node.start()
    wait_until(lambda: any("renewal_failing" in body and "interrupted" in body for body in bodies), 60, "the alert")


def test_stored_outage_does_not_lengthen_the_delay_after_a_refusal(labs):
    lab = labs("http-01", backends=1)
    lab.ca.stop()
    node, = lab.start().nodes
    wait_until(lambda: node.store.exists() and re.search(r'"faults":[2-9],"running":false', node.store.read_text()),
               60, "two failed orders")
    node.end()
    node.wrap_helper("""read -r job; echo '{"event":"error","kind":"validation","message":"wrong token"}'""")
    node.start()
    wait_until(lambda: node.orders()[0]["last_error"] == "wrong token", 60, "the refusal")
    assert seconds(node.orders()[0]["next_renewal"]) <= time.time() + 90  # a minute and the jitter


@pytest.mark.parametrize("ending", ["""echo '{"event":"error","kind":"network","message":"reset"}'""", "exit 1"],
                         ids=["error", "crash"])
def test_lost_certificate_is_not_ordered_again_at_once(labs, ending):
    lab = labs("http-01", backends=1)
    node, = lab.nodes
    node.wrap_helper(f"""read -r job; echo '{{"event":"step","step":"download"}}'; {ending}""")
    before = int(time.time())
    lab.start()
    status = node.wait_state("failing")
    assert seconds(status["next_renewal"]) >= before + 60


def test_retry_after_is_honoured_across_restarts(labs):
    lab = labs(backends=1).start()
    node, = lab.nodes
    issued = lab.wait_shared()
    wait_until(lambda: '"ask_at":0' not in node.store.read_text(), 30, "the request for renewal information")
    lab.ca.stop()
    requests = []

    def refuse(*_):
        requests.append(time.time())
        problem = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many requests", "status": 429}
        return 429, {"Retry-After": 3600, "Content-Type": "application/problem+json"}, problem
    limiter = fake_ca(lab, refuse)
    try:
        node.ask("renew aegisagent.ai")
        status = node.wait_state("failing")
        assert "too many requests" in status["last_error"]
        assert seconds(status["next_renewal"]) >= requests[0] + 3600
        wait_until(lambda: "too many requests" in node.store.read_text(), what="the backoff to be saved")
        asked = len(requests)
        for _ in range(2):
            node.kill()
            assert node.start().orders() == [status]
            assert "asked to wait until" in node.ask("renew aegisagent.ai")
        assert node.served() == issued
        node.end()
        assert len(requests) == asked
    finally:
        limiter.end()
    lab.ca.start()
    earlier = int(seconds(status["next_renewal"]))  # skips most of the wait
    soon = int(time.time()) + 2
    node.store.write_text(node.store.read_text().replace(f'"hold_until":{earlier}', f'"hold_until":{soon}'))
    node.start()
    lab.wait_shared(other_than=issued)


def test_full_disk_stops_neither_serving_nor_renewal(labs):
    lab = labs(backends=1)
    node, = lab.nodes
    (node.folder / "state").mkdir()
    script = f'mount -n -t tmpfs -o size=256k tmpfs {node.folder}/state && exec "$@"'
    node.start(prefix=("unshare", "--mount", "sh", "-c", script, "sh"))
    state = Path(f"/proc/{node.pid}/root{node.folder}/state")
    issued = lab.wait_shared()
    saved = wait_until(lambda: re.search(r'"issued_ms":\d+', (state / "acme.jsonl").read_text()))[0]
    wait_until(lambda: '"ask_at":0' not in (state / "acme.jsonl").read_text(), 30, "the last write")
    subprocess.run(["dd", "if=/dev/zero", f"of={state}/filler", "bs=4k", "count=100"], capture_output=True)
    node.ask("renew aegisagent.ai")
    renewed = lab.wait_shared(other_than=issued)
    assert node.orders()[0]["storage_error"] == "No space left on device"
    assert "No space left on device" in node.ask("show problems")
    assert "No space left on device" in node.ask("upgrade")
    assert saved in (state / "acme.jsonl").read_text()
    (state / "filler").unlink()
    wait_until(lambda: saved not in (state / "acme.jsonl").read_text(), 30, "the new certificate to be saved")
    wait_until(lambda: not node.orders()[0]["storage_error"], what="the error to clear")
    assert node.served(trust=lab.trust()) == renewed


@pytest.mark.parametrize("text, why", [('{"version":2}\n{"future":1}\n', "found format version 2; expected 1"),
                                       ('{"version":1}\n{"certificate":"00', "line 2 is damaged")],
                         ids=["newer", "cut"])
def test_unreadable_store_is_kept(labs, text, why):
    lab = labs(backends=1)
    node, = lab.nodes
    node.store.parent.mkdir()
    node.store.write_text(text)
    lab.start().wait_shared()
    assert why in node.log()
    assert [path.read_text() for path in node.store.parent.glob("acme.jsonl.unread-*")] == [text]


# --- members without cluster.tls_keys ---

ANNOUNCE, REQUEST, DATA, RECORD, MESSAGE = 1, 2, 3, 256, 24


def derive(key, subkey, context, size=32):
    return blake2b(key=key, salt=subkey.to_bytes(8, "little"), person=context, digest_size=size).digest()


def key_of(text):
    return base64.b64decode(text.split()[1])


def digest(blob):
    return blake2b(blob, digest_size=16).digest()


class Peer(Stranger):
    """A member that speaks the protocol of doc/internals/certificates.md with `key`."""

    def __init__(self, lab, key):
        self.key, self.blobs, self.chunks, self.heard, self.sent = derive(key, 1, b"acme...."), {}, {}, [], 0
        self.node = lab.nodes[0]
        self.node_id = hash_of(f"aegis\0{self.node.name}")
        super().__init__(lab.town.machine("client"), "peer", CA_ADDRESS, self.node.address, lab.town.keys)
        wait_until(lambda: self.record(self.node.name, RECORD), 30, "the announcement")

    def seal(self, to, kind, name, offset=0, total=0, data=b""):
        nonce = os.urandom(24)
        plain = pack("1", kind) + name + pack("44", offset, total) + data
        return b"\1" + nonce + seal(plain, pack("188", 1, self.me.id, to), nonce, self.key)

    def open(self, to, value):
        return unseal(value[25:], pack("188", 1, self.node_id, to), value[1:25], self.key)

    def hear_message(self, m, kind, value):
        if kind != MESSAGE:
            return
        self.heard.append(value)
        plain = self.open(self.me.id, value)
        name, offset, total = plain[1:17], int.from_bytes(plain[17:21], "big"), int.from_bytes(plain[21:25], "big")
        if plain[0] == DATA:
            self.chunks[name, offset] = total, plain[25:]
        elif blob := self.blobs.get(name):
            self.sent += 1
            for at in range(offset, min(len(blob), offset + 3200), 400):
                self.say(m.name, MESSAGE, self.seal(m.id, DATA, name, at, len(blob), blob[at:at + 400]))

    def request(self, name, offset=0):
        self.say(self.node.name, MESSAGE, self.seal(self.node_id, REQUEST, name, offset))

    def fetch(self, name):
        blob = b""
        while digest(blob) != name:
            blob += wait_until(lambda: self.chunks.get((name, len(blob))) or self.request(name, len(blob)))[1]
        return blob

    def offer(self, blob):
        cert = json.loads(blob)
        manifest = json.dumps({"account": "0" * 32, "challenges": [], "serving": [], "roots": [], "certificates": [
            {"id": cert["certificate"], "hash": digest(blob).hex(), "issued_ms": cert["issued_ms"]}]}).encode()
        self.blobs |= {digest(blob): blob, digest(manifest): manifest}
        self.publish(RECORD, self.seal(0, ANNOUNCE, digest(manifest)))


def stored_certificate(node):
    return wait_until(lambda: re.search(rb'^\{"certificate".*', node.store.read_bytes(), re.M))[0]


def ticket_key_name(node):
    text = subprocess.run(["openssl", "s_client", "-tls1_2", "-connect", f"{node.address}:443"], input="",
                          capture_output=True, text=True, timeout=20 * SLOW).stdout
    return bytes.fromhex(re.search(r"session ticket:\n +0000 - (.{47})", text)[1].replace("-", " "))


def ticket_key_names(key):
    period = int(time.time()) // (12 * 3600)
    return {derive(derive(key, 1, b"tickets."), period + i, b"tkt-name", 16) for i in (-1, 0, 1)}


def test_member_with_only_the_cluster_key_gets_no_secret_and_changes_nothing(labs):
    lab = labs(tls='acme = true; session_tickets = "cluster";').start()
    node, cluster_key, tls_key = lab.nodes[0], key_of(lab.town.keys), key_of(lab.tls_key.read_text())
    first = lab.wait_shared()
    other, pem = self_signed(["aegisagent.ai"], 10**9)
    old = stored_certificate(node)
    node.ask("renew aegisagent.ai")
    issued = lab.wait_shared(other_than=first)
    current = wait_until(lambda: (blob := stored_certificate(node)) != old and blob)
    restamped = json.dumps(json.loads(old) | {"issued_ms": int(time.time() * 1000) + 10**6, "pem": pem}).encode()
    peer = Peer(lab, cluster_key)
    try:
        with pytest.raises(CryptoError):
            peer.open(0, peer.record(node.name, RECORD))
        peer.request(digest(current))
        peer.offer(restamped)
        node.wait_line("node peer does not have the same cluster.tls_keys", seconds=30)
        assert not peer.heard and node.served() == issued

        # With the key, the same requests work. An older certificate is still refused, even if it is authentic.
        peer.key = derive(tls_key, 1, b"acme....")
        assert b"PRIVATE KEY" in peer.fetch(digest(current))
        peer.offer(old)
        wait_until(lambda: peer.sent, what="the manifest to be fetched")
        peer.chunks.clear()
        peer.fetch(digest(current))
        assert node.served() == issued
        peer.offer(restamped)
        wait_until(lambda: node.served() == other, what="the offer to be accepted")
    finally:
        peer.end()

    for node in lab.nodes:
        assert ticket_key_name(node) in ticket_key_names(tls_key) - ticket_key_names(cluster_key)
    node.reload(more="")
    assert ticket_key_name(node) in ticket_key_names(cluster_key)


# --- Traefik ---

def test_renewed_certificate_replaces_an_imported_one_that_another_host_still_uses(labs, tmp_path):
    hosts = ["code.aegisagent.ai", "aegisagent.ai"]
    lab = labs("http-01", backends=1, hosts=hosts)
    node, = lab.nodes
    pem, key, store = tmp_path / "old.pem", tmp_path / "old.key", tmp_path / "acme.json"
    subprocess.run(["openssl", "req", "-x509", "-nodes", "-days", "30", "-subj", "/CN=old", "-newkey", "ec",
                    "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", key, "-out", pem,
                    "-addext", f"subjectAltName=DNS:{hosts[0]},DNS:{hosts[1]}"], check=True, capture_output=True)
    store.write_text(json.dumps({"le": {"Certificates": [{
        "domain": {"main": hosts[0]}, "certificate": base64.b64encode(pem.read_bytes()).decode(),
        "key": base64.b64encode(key.read_bytes()).decode()}]}}))
    node.start(acme=f'import = "{store}";')
    imported = ssl.PEM_cert_to_DER_cert(pem.read_text())
    assert node.served(hosts[1]) == imported
    node.ask(f"renew {hosts[1]}")
    node.wait_line("certificate issued", seconds=60)
    wait_until(lambda: node.served(hosts[1]) != imported, what="the new certificate")
    assert node.served(hosts[0]) == imported


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("traefik"), reason="traefik is not installed")
def test_account_and_certificate_from_traefik_are_used(labs, tmp_path):
    lab = labs("http-01", backends=1, hosts=["aegisagent.ai", "code.aegisagent.ai"], pebble={"bad_nonces": 0})
    node, = lab.nodes
    store = tmp_path / "acme.json"
    (tmp_path / "dynamic.yml").write_text(json.dumps({"http": {"routers": {"app": {
        "rule": "Host(`aegisagent.ai`) || Host(`code.aegisagent.ai`)", "service": "noop@internal",
        "tls": {"certResolver": "le"}}}}}))
    resolver = [f"--certificatesresolvers.le.acme.{option}" for option in (
        "email=ops@example.org", f"storage={store}", f"caserver={lab.ca.directory}", "httpchallenge.entrypoint=web")]
    traefik = Process(lab.town.machine(node.name), tmp_path / "traefik", "traefik", "--entrypoints.web.address=:80",
                      "--global.checknewversion=false", f"--providers.file.filename={tmp_path}/dynamic.yml", *resolver,
                      env=os.environ | {"LEGO_CA_CERTIFICATES": lab.ca.ca_file})
    lab.town.backends["traefik"] = traefik
    wait_until(lambda: store.exists() and '"certificate"' in store.read_text() and store.read_text().endswith("}"), 90,
               "Traefik's certificate")
    traefik.kill()
    saved = json.loads(store.read_text())["le"]
    leaf = base64.b64decode(saved["Certificates"][0]["certificate"]).decode().split("-----")[2]

    node.start(acme=f'import = "{store}";')
    for host in ("aegisagent.ai", "code.aegisagent.ai"):
        assert node.served(host, lab.trust()) == base64.b64decode(leaf)
    node.wait_state("valid")
    node.reload(acme="")
    node.ask("renew aegisagent.ai")
    lab.wait_shared(other_than=base64.b64decode(leaf))
    assert saved["Account"]["Registration"]["uri"] in node.store.read_text()
    assert lab.ca.orders() == 2 and "There are now 2 accounts" not in lab.ca.process.log()


# --- configuration ---

@pytest.mark.parametrize("top, tls, host, status, message", [
    ("", "acme = true;", "a.example", 78, "tls.acme: needs the top-level group"),
    ("acme = { agree_tos = false; };", "acme = true;", "a.example", 78, "acme.agree_tos: found false; expected true"),
    ("ACME", 'acme = ["*.a.example"];', "a.example", 78, 'cannot order "*.a.example": a wildcard needs'),
    ("ACME", 'acme = ["a b"];', "a.example", 78, "expected a DNS name"),
    ("ACME", 'acme = ["192.0.2.1"];', "a.example", 78, "public IP addresses are not supported"),
    ("ACME", 'acme = ["nas.local", "a.example", "10.0.0.1", "*.nas.lan"];', "nas.local", 0, ""),
    ("ACME", 'acme = ["*.lan"];', "a.example", 78, "a wildcard directly below a top-level domain"),
    ("acme = { };", "acme = true;", "a.example", 78, "acme.agree_tos: missing"),
    ('acme = { directory = "Internal"; };', 'acme = ["*.a.example", "192.0.2.1"];', "www.a.example", 0, ""),
    ('acme = { directory = "internal"; };', 'acme = ["10.1"];', "a.example", 78, "cannot have this name"),
    ('acme = { directory = "internal"; profile = "x"; };', "acme = true;", "a.example", 0, "profile: has no effect"),
    ("ACME", "acme = true;", "*.a.example", 0, "so clients will see a name mismatch; a wildcard needs"),
    ("ACME", 'acme = "b.example";', "a.example", 0, "add the name to tls.acme"),
    ("ACME", 'acme = ["Bücher.example."];', "bücher.example", 0, ""),
    ("ACME", "acme = false;", "a.example", 78, "certificates: missing"),
    ('acme = { agree_tos = true; challenge = "dns-01"; };', "acme = true;", "a.example", 78, "acme.dns: missing"),
    ('acme = { agree_tos = true; import = "one.key"; };', "acme = true;", "a.example", 78, "invalid JSON at line 1"),
    ('ACME cluster = { name = "c"; bind = "127.0.0.1:7946"; keys = "one.key"; tls_keys = "one.key"; };', "acme = true;",
     "a.example", 78, "it has a key of cluster.keys"),
], ids=range(18))
def test_configuration_mistakes_are_explained(tmp_path, top, tls, host, status, message):
    (tmp_path / "one.key").write_text(genkey())
    (tmp_path / "one.key").chmod(0o600)
    conf = tmp_path / "test.conf"
    conf.write_text(top.replace("ACME", "acme = { agree_tos = true; };") + f"""
        listeners = ( {{ name = "a"; mode = "http"; bind = 443; tls = {{ {tls} }};
                         routes = ( {{ host = "{host}"; respond = {{ body = "x"; }}; }} ); }} );""")
    done = subprocess.run([AEGISLB, "-c", "-f", conf], capture_output=True, text=True)
    assert done.returncode == status and message in done.stderr, done.stderr
    assert message or "acme" not in done.stderr.replace(str(tmp_path), "")
