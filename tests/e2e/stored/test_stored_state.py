"""What any release has stored opens whole in this version. The README describes the checked-in files."""

import base64
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.clock import MINUTE, Clock
from harness.lab import inside, wait_until
from harness.labs.acme_lab import server_certificate
from harness.labs.cluster.stored_lab import BANNED, CLIENT, DIRECTORY, FOLDER, LOGIN, StoredLab, releases_with
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import CallbackServer, tls_context

BOOT_ID = Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def copy(source, target, written):
    """Git keeps neither the modes nor the times of files."""
    shutil.copytree(source, target, dirs_exist_ok=True)
    for path in target, *target.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)
        os.utime(path, (written, written))


@pytest.fixture
def facts(commit):
    """What the release showed when it wrote the files."""
    return json.loads((FOLDER / commit / "facts.json").read_text())


@pytest.fixture
def lab(tmp_path, commit, facts):
    """The nodes have their files, and their clock shows a minute after these were written."""
    clock = Clock(tmp_path)
    clock.set(facts["time"] + MINUTE - time.time())
    with StoredLab(tmp_path, commit, Path(AEGISLB).parent, clock.prefix()) as lab:
        for folder in (FOLDER / commit).glob("*/state"):
            copy(folder.parent, lab.stored[folder.parent.name].folder, facts["time"])
        try:
            yield lab
        finally:
            print(*(node.log() for node in lab.town.nodes.values() if node.popen))
    set_aside = [path for pattern in ("*.bad", "*.unread-*", "*.cluster-*") for path in tmp_path.rglob(pattern)]
    assert not set_aside


def responses(node, host, **options):
    return {node.get(host, **options).text for _ in range(4)}


def check_bans(node):
    bans = node.show("bans")
    assert {(ban["address"], ban["reason"] or "", ban["until"] is None) for ban in bans} == {
        (f"{BANNED}/32", "scanner", False), ("2001:db8:bad::/64", "", True)}
    assert 100 * MINUTE < max(ban["left_s"] or 0 for ban in bans) < 120 * MINUTE
    with inside(node.town.machine("gateway")), pytest.raises(ConnectionError):
        node.get("app.test")


# --- a single node ---

def start_ca(lab):
    """Starts a CA that refuses every request. Returns the list to which it adds the account key of each."""
    def respond(method, target, headers, body):
        if method != "POST":
            urls = {name: DIRECTORY.replace("dir", name) for name in ("newNonce", "newAccount", "newOrder")}
            return 200, {"Replay-Nonce": "bm9uY2U"}, urls
        header = json.loads(base64.urlsafe_b64decode(json.loads(body)["protected"] + "=="))
        accounts.append(header["jwk"]["x"])
        return 403, {"Content-Type": "application/problem+json"}, {"type": "urn:ietf:params:acme:error:unauthorized"}

    accounts, folder = [], lab.town.folder / "ca"
    folder.mkdir()
    tls = tls_context(*server_certificate(folder, CLIENT, lab.single.prefix))
    lab.enter_context(CallbackServer(lab.client, CLIENT, 14000, respond, tls))
    return accounts


def check_runtime_changes(node):
    header, *lines = (line.split(",") for line in node.ask("show stat").lstrip("# ").splitlines() if line)
    rows = {line[1]: dict(zip(header, line)) for line in lines if line[0] == "changed"}
    assert {server["server"]: (server["admin"], server["address"], rows[server["server"]]["uweight"])
            for server in node.show("health") if server["backend"] == "changed"} == {
        "s81": ("ready", f"{CLIENT}:81", "7"), "s82": ("maint", f"{CLIENT}:444", "1"),
        "added": ("maint", f"{CLIENT}:445", "3")}
    assert rows["s81"]["slim"] == "44"
    assert responses(node, "app.test") == {"82"}
    if node.has("default names"):
        assert responses(node, "unnamed.test") == responses(node, "any.test", port=8080) == {"82"}


def check_containers(node):
    """Docker is down, so the containers' routes are closed, but no other route takes their requests."""
    assert [node.get(host).status for host in ("container.test", "unknown.test")] == [503, 404]
    assert [node.get("app.test", path).status for path in ("/admin/users", "/admin.php", "/")] == [503, 503, 200]
    if node.has("stopped containers"):
        assert node.get("stopped.test").status == 503
        assert "2s" in node.ask("explain stopped.test")
    if node.has("protected routers"):
        assert [node.get("app.test", path).status for path in ("/private/users", "/PRIVATE/users")] == [503, 503]
    if node.has("spread"):
        assert "\n  spread " in node.ask("explain spread.test")


def check_export(node, facts):
    def export(host):
        return node.ctl("certs", "export", host, "export", "--then", "echo reloaded")

    def check_files(host):
        assert chain.read_text().startswith(facts["acme"][host]) and key.stat().st_mode & 0o777 == 0o640
        tls_context(chain, key)  # fails unless they belong together

    subprocess.run(["tar", "-xpf", "export.tar"], cwd=node.folder, check=True)
    folder, (stored, other) = node.folder / "export", facts["acme"]
    chain, key = folder / "fullchain.pem", folder / "privkey.pem"
    assert [export(stored), export(stored)] == ["reloaded\n", ""], "only the pending command runs"
    check_files(stored)
    assert "Wrote the certificate" in export(other)
    check_files(other)
    assert not list(folder.glob("*.orig*"))


@pytest.mark.parametrize("commit", release.VERSIONS)
def test_a_single_node_has_its_data(lab, facts):
    accounts = start_ca(lab)
    node = lab.single.start()
    if node.has("traffic"):
        wait_until(lambda: node.traffic() == facts["traffic"], what=f"the totals {facts['traffic']}")
    check_runtime_changes(node)
    check_bans(node)
    check_containers(node)
    if node.has("sticky key"):
        for port in "81", "82":
            assert responses(node, "sticky.test", headers={"Cookie": facts["cookies"][port]}) == {port}
    if node.has("dns"):  # no nameserver runs
        assert node.get("named.test").text == "83"
    if node.has_anycast():
        assert "drained by an operator" in node.ask("show anycast")
    if node.has("export"):
        check_export(node, facts)
    if node.has("acme"):
        assert {host: node.certificate(host) for host in facts["acme"]} == facts["acme"]
        assert [cert["acme"]["state"] for cert in node.show("certs")] == ["valid", "valid"] and not accounts
        node.ask("renew aegisagent.ai")
        assert wait_until(lambda: accounts, 60, "an order")[0] == facts["account key"]


# --- a cluster ---

def check_revisions(node, facts):
    def history():
        return [[entry[key] for key in ("number", "id", "by", "time", "size")]
                for entry in node.show("shared")["shared"][0]["revisions"]]

    def wiki():
        return node.get("wiki.test", port=8001).status, node.get("wiki.test", port=8001, headers=LOGIN).text

    assert wiki() == (401, "second")
    wait_until(lambda: history() == facts["revisions"], 30, "the history")
    printed = subprocess.check_output([*node.prefix, AEGISLB, "-f", node.conf, "--print-config"], text=True)
    for renamed in 'per = "7m";', f'nameservers = ["{CLIENT}:8053"];', f'allow = ["{CLIENT}"];':
        assert renamed in printed
    if node.has("hash"):
        assert 'hash_key = "{header:X-Tenant}";' in printed
    if node.has("sources"):
        assert 'provider = "exec"' in node.ctl("export", "--file", "part.conf")
    node.ctl("rollback", "--force", "web", "1")  # needs admin.key, and its public half in cluster.conf
    assert wiki() == (401, "first")


def check_protected_hosts(lab, node):
    docker = Docker(node.folder / "docker.sock")
    lab.callback(docker.end)
    lab.enter_context(CallbackServer(lab.town.machine(node.name), "127.0.0.1", 8100, lambda *_: (200, {}, b"rival")))
    for name in "free", "admin":
        docker.come(name, 8100, **{f"http.routers.{name}.rule": f"Host(`{name}.test`)"})
    wait_until(lambda: "because aegis-01 protects admin.test" in node.ask("show problems json"), 60, "the refusal")
    wait_until(lambda: node.get("free.test").text == "rival", 60, "the container of the unprotected host")
    assert node.get("admin.test").text != "rival"


def check_internal_ca(node, facts):
    assert node.ask("show ca") == facts["root"]
    assert {host: node.certificate(host) for host in facts["internal"]} == facts["internal"]
    host, old = next(iter(facts["internal"].items()))
    node.ask(f"renew {host}")
    wait_until(lambda: node.certificate(host) != old, 60, "a renewal")
    (node.folder / "root.pem").write_text(facts["root"])
    subprocess.run([*node.prefix, "openssl", "verify", "-CAfile", node.folder / "root.pem"],
                   input=node.certificate(host), text=True, check=True)


@pytest.mark.parametrize("commit", release.VERSIONS)
def test_a_balancer_has_its_data_without_its_peers(lab, facts):
    node = lab.balancer
    alone, epoch = node.state / "alone", int((node.state / "epoch").read_text())
    alone.write_text(BOOT_ID + alone.read_text()[len(BOOT_ID):])  # this record lasts only until a reboot
    node.cluster_keys = 'alone_delay = "off";'  # later releases have it in cluster.conf
    node.start()
    wait_until(node.holds, 30, "the VIP")
    assert node.cluster()["quorum"]["voters"] == 2 and "lb-02" in node.ask("show cluster")
    assert epoch > 2 ** 44 and int((node.state / "epoch").read_text()) > epoch
    assert responses(node, "app.test") == {"82"}
    check_bans(node)
    if node.has("members"):
        assert ("aegis-01", "10.10.10.103:80") in {(s["server"], s["address"]) for s in node.show("health")}
    if node.has("identity"):
        assert node.cluster()["cluster_id"] == facts["cluster id"]
    if node.has("maintenance"):
        assert node.get("closed.test").status == 503
    if node.has("protected hosts"):
        check_protected_hosts(lab, node)
    if node.has("internal ca"):
        check_internal_ca(node, facts)
    if node.has("revisions"):
        check_revisions(node, facts)


@pytest.mark.parametrize("commit", releases_with("identity"))
def test_a_node_that_has_left_stays_out(lab, facts):
    node = lab.backend
    os.utime(node.etc / "cluster.conf", ns=(facts["joined"],) * 2)  # another time would mean that it has joined again
    assert "left_cluster" in node.start().ask("show problems json")


@pytest.mark.parametrize("commit", releases_with("tokens"))
def test_a_new_machine_joins_with_a_stored_token(lab, facts):
    first, node = lab.balancer.start(), lab.peer
    token = facts.get("admin token", facts["tokens"]["both"])
    assert "accepts the token" in node.ctl("cluster", "join", token, "--dir", "etc")
    assert (node.etc / "tls.key").read_text() == (first.etc / "tls.key").read_text()
    node.start()
    lab.town.wait_together(first.name, node.name, seconds=60)
    wait_until(lambda: len(node.show("bans")) == 2, 30, "the bans")
    if node.has("revisions"):
        assert node.cluster()["cluster_id"] == facts["cluster id"]
        assert facts["admin key"] in node.ctl("cluster", "admin-key", "list", "--dir", "etc")
        wait_until(lambda: node.show("shared")["shared"][0]["revisions"], 60, "the revision")
    assert (node.etc / "admin.key").exists() == node.has("admin token")
