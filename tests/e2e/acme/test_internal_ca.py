"""The internal CA, and the moves between certificate files, that CA and an ACME server."""

import contextlib
import json
import os
import re
import shutil
import ssl
import subprocess
import threading
import time
from pathlib import Path

import pytest
from cryptography import x509

from deployment.firefox import firefox
from deployment.visitor import chromium
from harness import release
from harness.actors import AEGISCTL, AEGISLB
from harness.clock import DAY, Clock
from harness.faults.rig import write_certificate
from harness.lab import SLOW, inside, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.acme_cluster import CA_ADDRESS, CLUSTER, AcmeCluster, has_private_key
from harness.labs.cluster.shared_lab import TLS, Cluster, web
from harness.labs.dashboard_lab import CHEAP_CHROMIUM
from harness.labs.installed_lab import TOP
from harness.town import VIP

INTERNAL = 'acme = { directory = "internal"; };'
HOST = "aegisagent.ai"


@pytest.fixture
def labs(towns):
    """Like the labs of test_acme_cluster.py, but `group` is the whole `acme` group. Pebble needs lab.ca.start()."""
    made = []

    def make(group=INTERNAL, **options):
        made.append(lab := AcmeCluster(towns, "http-01", group=group, pebble={"running": False}, **options))
        for node in lab.nodes:
            node.template = re.sub(r"^acme = .*", "$group", node.template, flags=re.M)
        lab.public = f'acme = {{ agree_tos = true; directory = "{lab.ca.directory}"; ca = "{lab.ca.ca_file}"; }};'
        return lab
    yield make
    for lab in made:
        lab.end()


def show_ca(node):
    return subprocess.run([AEGISCTL, "-s", node.socket, "show", "ca"], capture_output=True, text=True)


def root_of(node):
    return wait_until(lambda: show_ca(node).stdout, 60, f"the root of {node.name}")


def trust(*roots):
    context = ssl.create_default_context(cadata="".join(roots))
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


def accepts(node, root, name=HOST):
    with contextlib.suppress(ssl.SSLCertVerificationError):
        return node.served(name, trust(root))


def issuer(der):
    return x509.load_der_x509_certificate(der).issuer.rfc4514_string()


def problems(node):
    """Returns the kinds of the problems that concern certificates."""
    kinds = {problem["kind"] for problem in json.loads(node.ask("show problems json"))["problems"]}
    return {kind for kind in kinds if kind.startswith(("ca_", "certificate", "renewal"))}


@contextlib.contextmanager
def handshakes(connect, pause=0.005):
    """Calls `connect` in a loop during the block, and requires every call to succeed."""
    results, done = [], threading.Event()

    def repeat():
        while not done.is_set():
            try:
                results.append(bool(connect()))
            except OSError as error:
                results.append(repr(error))
            time.sleep(pause)
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert set(results) == {True}, [result for result in results if result is not True]


# --- issuance ---

def test_every_kind_of_name_gets_a_certificate(labs):
    names = [HOST, "nas", "a.home.arpa", "my_app.example.org", "10.10.10.103", "192.0.2.1", f"{'x' * 60}.example.org"]
    node, = labs(backends=1, hosts=[*names, "*.apps.example.org"]).start().nodes
    first = show_ca(node)
    assert first.returncode == 0 and "PRIVATE" not in first.stdout, first.stderr
    node.wait_state("valid")
    for name in [*names, "one.apps.example.org"]:
        assert accepts(node, first.stdout, name), name
    assert issuer(node.served()) == "CN=" + json.loads(node.ask("show ca json"))["subject"]
    assert "no problem found" in node.ask("diagnose 10.10.10.103") and not problems(node)
    assert node.store.stat().st_mode & 0o777 == 0o600

    node.reload(group='acme = { directory = "internal"; key_type = "rsa2048"; };')
    wait_until(lambda: {cert["key_type"] for cert in node.certs()} == {"RSA 2048"}, 120, "RSA certificates")
    assert accepts(node, first.stdout) and root_of(node) == first.stdout


def test_with_a_public_ca_only_private_names_are_internal(labs):
    """The directory has the look of Let's Encrypt, but leads to a closed port on the node itself."""
    group = 'acme = { agree_tos = true; directory = "https://127.0.0.1:1/acme.letsencrypt.org/directory"; };'
    private = ["nas.local", "printer", "10.10.10.103"]
    node, = labs(group, backends=1, hosts=[HOST, *private, "192.0.2.1"]).start().nodes
    root = root_of(node)
    for name in private:
        wait_until(lambda: accepts(node, root, name), 30, f"a certificate for {name}")
    wait_until(lambda: any(order["failures"] >= 2 for order in node.orders()), 30, "two failed orders")
    assert "temporary" in issuer(node.served()) and not accepts(node, root, "192.0.2.1")


def test_a_private_acme_server_keeps_its_private_names(labs):
    lab = labs(backends=1, hosts=["nas.local"])
    node, = lab.nodes
    lab.ca.start()
    node.start(group=lab.public).wait_state("valid")
    assert node.served("nas.local", lab.trust())
    refusal = show_ca(node)
    assert refusal.returncode != 0 and not refusal.stdout and "has no root" in refusal.stderr


# --- one root ---

def test_nodes_that_start_together_create_one_root(labs):
    lab = labs(balancers=2, backends=3, hosts=[HOST, "b.example.org", "c.example.org"])
    lab.nodes[1].changes["hosts"] += ', "only.example.org"'
    lab.start()
    issued = lab.wait_shared()
    root, = {root_of(node) for node in lab.nodes}
    assert sum(node.log().count("created the root") for node in lab.nodes) == 1
    lab.nodes[1].ask(f"renew {HOST}")
    lab.wait_shared(other_than=issued)
    for node in lab.nodes:
        assert accepts(node, root) and not problems(node)
    for balancer in lab.balancers:
        assert show_ca(balancer).returncode != 0
        assert not any(has_private_key(path) for path in (balancer.folder / "state").iterdir())


def create_separate_roots(lab):
    """Runs each node without a cluster, and stops it. Returns their roots."""
    for node in lab.nodes:
        node.template = node.template.replace(CLUSTER, "")
        node.start().wait_state("valid")
    roots = [root_of(node) for node in lab.nodes]
    assert roots[0] != roots[1]
    for node in lab.nodes:
        node.end()
        node.template += CLUSTER
    return roots


def test_clients_of_both_roots_go_on_when_two_machines_become_a_cluster(labs):
    lab = labs()
    roots = create_separate_roots(lab)
    first, second = lab.nodes
    first.start()
    with handshakes(lambda: first.served(trust=trust(roots[0]))):
        second.start()
        with handshakes(lambda: second.served(trust=trust(roots[1]))):
            wait_until(lambda: all(accepts(node, root) for node in lab.nodes for root in roots), 60, "one chain")
    for node in lab.nodes:
        assert root_of(node) == roots[0] and "ca_merged" in problems(node)
    second.end()
    assert accepts(second.start(), roots[1]) and root_of(second) == roots[0]


@pytest.mark.parametrize("is_released_first", [True, False], ids=["upgrade", "rollback"])
def test_the_root_is_shared_with_the_latest_release_and_read_from_its_file(labs, is_released_first):
    programs = [str(release.built_tree() / "aegislb"), AEGISLB][::1 if is_released_first else -1]
    first, second = labs().nodes
    first.program, second.program = programs
    first.start().wait_state("valid")
    root = root_of(first)
    second.start().wait_state("valid")
    assert root_of(second) == root
    for node in first, second:
        node.end()
    # Alone, each node needs the root's key from its file for a new name.
    for node, program in zip((second, first), programs):
        node.program = program
        node.start(hosts='"new.example.org"')
        wait_until(lambda: accepts(node, root, "new.example.org"), 60, f"a new certificate on {node.name}")
        node.end()


def test_root_survives_a_lost_node_a_restore_and_a_downgrade(labs, tmp_path):
    lab = labs().start()
    first, second = lab.nodes
    lab.wait_shared()
    root = root_of(first)
    backup = shutil.copy(first.store, tmp_path)
    first.end()
    first.store.unlink()
    first.start().wait_state("valid")
    assert root_of(first) == root and accepts(first, root)

    for node in lab.nodes:
        node.end()
        node.store.unlink()
    shutil.copy(backup, first.store)
    first.program = str(release.built_tree() / "aegislb")
    lab.ca.start()
    first.start(group=lab.public)
    wait_until(lambda: first.store.read_text() != Path(backup).read_text(), 30, "the latest release to save its file")
    first.end()
    first.program = AEGISLB
    first.start(group=INTERNAL)
    second.start().wait_state("valid")
    assert root_of(second) == root and accepts(second, root)


def test_lost_root_is_reported_before_and_after_its_replacement(labs):
    node, = labs(backends=1).start().nodes
    node.wait_state("valid")
    root = root_of(node)
    node.end()
    node.store.write_text(re.sub(r'(?m)^(\{"account".{99}).*', r"\1", node.store.read_text()))
    node.start()
    assert accepts(node, root) and "root of the internal CA is missing" in node.ask("show problems")
    node.ask(f"renew {HOST}")
    wait_until(lambda: accepts(node, root_of(node)), 30, "a certificate from a new root")
    node.end()
    assert root_of(node.start()) != root and "the internal CA has a new root" in node.ask("show problems")


def test_damage_from_before_the_first_use_is_no_lost_root(labs):
    lab = labs(backends=1)
    node, = lab.nodes
    lab.ca.start()
    node.start(group=lab.public).wait_state("valid")
    node.end()
    node.store.write_text(node.store.read_text() + "damage\n")
    node.start().reload(group=INTERNAL)
    assert root_of(node) and not problems(node)


def test_nodes_without_tls_keys_report_their_separate_roots(labs):
    lab = labs(shared=False).start()
    for node in lab.nodes:
        wait_until(lambda: "ca_not_shared" in problems(node), 30, "the problem")
    assert len({root_of(node) for node in lab.nodes}) == 2


# --- wrong clocks ---

def start_ahead(node):
    clock = Clock(node.folder)
    clock.set(400 * DAY)
    return node.start(prefix=clock.prefix())


def test_node_recovers_from_a_clock_that_was_ahead(labs):
    node, = labs(backends=1).nodes
    start_ahead(node).wait_state("valid")
    root = root_of(node)
    assert not accepts(node, root)
    node.end()
    node.start()
    wait_until(lambda: accepts(node, root), 30, "a certificate with valid dates")
    cert, = node.certs()
    assert cert["acme"]["next_renewal"] < cert["not_after"]


def test_wrong_clock_of_one_node_does_not_spoil_its_peer(labs):
    lab = labs().start()
    good, wrong = lab.nodes
    issued, root = lab.wait_shared(), root_of(good)
    context = trust(root)
    with handshakes(lambda: good.served(trust=context), pause=0.05):
        wrong.end()
        start_ahead(wrong)
        wait_until(lambda: "ca_clocks_differ" in problems(good), 60, "the problem")
        wrong.end()
        wrong.start()
        wait_until(lambda: accepts(wrong, root), 30, "the recovery")
        wait_until(lambda: not problems(good), 30, "the problem to end")
    assert good.served() == issued


# --- changing the issuer ---

@pytest.mark.parametrize("renamed", [False, True], ids=["same-listener", "renamed-listener"])
def test_certificate_of_a_removed_file_serves_until_the_order_succeeds(labs, tmp_path, renamed):
    lab = labs("", backends=1, hosts=["www.example.org"])
    node, = lab.nodes
    pem = tmp_path / "site.pem"
    either = ssl.create_default_context(cadata=write_certificate(pem))
    key_line = pem.read_text().split("PRIVATE KEY-----\n")[1][:60]
    old = node.start(tls=f'certificates = ["{pem}"];').served("www.example.org", either)
    if renamed:
        node.template = node.template.replace('"websecure"', '"front"')
    with handshakes(lambda: node.served("www.example.org", either)):
        node.reload(group=lab.public, tls="acme = true;")
        pem.unlink()
        node.wait_state("failing")
    node.end()
    assert node.start().served("www.example.org") == old and key_line in node.store.read_text()
    lab.ca.start()
    either.load_verify_locations(lab.ca.root())
    with handshakes(lambda: node.served("www.example.org", either)):
        node.ask("renew www.example.org")
        node.wait_state("valid")
    assert node.served("www.example.org", lab.trust())
    wait_until(lambda: key_line not in node.store.read_text(), 30, "the file's key to be deleted")


def test_pair_moves_from_files_to_the_internal_ca_to_pebble_with_one_apply_each(tmp_path):
    def automatic(group):
        return web().replace(TLS, "") + group

    def served_by(node):
        with cluster.connect("www", node.address) as connection:
            return issuer(connection.getpeercert(binary_form=True))

    with Cluster(tmp_path, 2) as cluster:
        nodes = cluster.start(2)
        client = cluster.machines.network.machines["client"]
        with inside(client):
            ca = Pebble(client, CA_ADDRESS, tmp_path / "pebble", default_ip=VIP)
            cluster.callback(ca.end)
            cluster.context.load_verify_locations(ca.root())
        # Clients cannot trust the root before it exists, so this step is checked only at its end.
        cluster.must_apply(automatic(INTERNAL))
        root, = {node.output("aegisctl show ca") for node in nodes}
        cluster.context.load_verify_locations(cadata=root)
        for node in nodes:
            wait_until(lambda: "internal" in served_by(node), 60, f"an internal certificate on {node}")
            node.output("install -m 644 /dev/stdin /etc/aegislb/pebble.pem", Path(ca.ca_file).read_text())
        with cluster.traffic(VIP, *(node.address for node in nodes)):
            cluster.must_apply(automatic(
                f'acme = {{ agree_tos = true; directory = "{ca.directory}"; ca = "/etc/aegislb/pebble.pem"; }};'))
            for node in nodes:
                wait_until(lambda: "Pebble" in served_by(node), 90, f"a certificate from Pebble on {node}")


# --- real clients ---

def visit_with_real_clients(node, root, folder):
    """curl, Chromium and Firefox trust only `root`, and load the node by name and by address."""
    def load(browser):
        for url in urls:
            browser.get(url)
            assert browser.execute_script("return document.body.textContent") == node.name

    urls = [f"https://{HOST}/", f"https://{node.address}/"]
    folder.mkdir()
    (file := folder / "root.pem").write_text(root)
    done = subprocess.run(["curl", "-fsS", "--noproxy", "*", "--cacert", file, "-w", "\n", "--resolve",
                           f"{HOST}:443:{node.address}", *urls], capture_output=True, text=True, timeout=60 * SLOW)
    assert done.stdout.split() == [node.name] * 2, done.stderr
    with chromium(folder, file, f"--host-resolver-rules=MAP {HOST} {node.address}") as browser:
        load(browser)
    with firefox(folder / "firefox", file, preferences={"network.dns.forceResolve": node.address}) as browser:
        load(browser)


@pytest.mark.skipif(not (shutil.which("chromium") and shutil.which("certutil")), reason="needs chromium and certutil")
@pytest.mark.parametrize("profile", ["new", "old", pytest.param("xdg", marks=pytest.mark.long)])
def test_chromium_trusts_the_root_after_the_commands_of_the_manual(labs, tmp_path, profile):
    def run(*command):
        done = subprocess.run(command, cwd=home, env=environment, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=90 * SLOW)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def page():
        return run("chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                   "--disable-background-networking", "--no-proxy-server", "--dump-dom", *CHEAP_CHROMIUM,
                   f"--host-resolver-rules=MAP {HOST} {node.address}, MAP * ~NOTFOUND", f"https://{HOST}/")

    node, = labs(backends=1).start().nodes
    node.wait_state("valid")
    (home := tmp_path / "a home").mkdir()
    (home / "aegislb-root.crt").write_text(root_of(node))
    environment = {"PATH": os.environ["PATH"], "HOME": str(home)}
    if profile == "old":
        (home / ".pki/nssdb").mkdir(parents=True)
    if profile == "xdg":
        environment["XDG_DATA_HOME"] = str(home / "data")
    assert f">{node.name}<" not in page()
    run("sh", "-ec", re.search(r"`(?:sh\n)?([^`]*certutil -d[^`]*)`", (TOP / "doc/certificates.md").read_text())[1])
    assert f">{node.name}<" in page()
    assert len(list(home.rglob("cert9.db"))) == 1  # a second store would hide the user's other certificates


@pytest.fixture
def browser_lab(labs):
    if not (shutil.which("firefox-esr") and shutil.which("chromium")):
        pytest.skip("firefox-esr or chromium is not installed")
    return labs(hosts=[HOST, "10.10.10.103", "10.10.10.104"])


@pytest.mark.long
def test_real_clients_accept_both_nodes_after_trusting_one_root(browser_lab, tmp_path):
    issued = browser_lab.start().wait_shared()
    root = root_of(browser_lab.nodes[0])
    for node in browser_lab.nodes:
        visit_with_real_clients(node, root, tmp_path / f"first-{node.name}")
    browser_lab.nodes[1].ask(f"renew {HOST}")
    browser_lab.wait_shared(other_than=issued)
    for node in browser_lab.nodes:
        visit_with_real_clients(node, root, tmp_path / f"renewed-{node.name}")


@pytest.mark.long
def test_real_clients_accept_a_cross_signed_chain_under_either_root(browser_lab, tmp_path):
    roots = create_separate_roots(browser_lab)
    node = browser_lab.start().nodes[0]
    wait_until(lambda: all(accepts(node, roots[1], name) for name in (HOST, node.address)), 60, "new certificates")
    for number, root in enumerate(roots):
        visit_with_real_clients(node, root, tmp_path / f"root-{number}")
