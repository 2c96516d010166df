"""A node that stops terminating TLS reports the private keys in its state directory, and one command deletes them."""

import json
import shutil
import signal
import subprocess

from harness.actors import AEGISCTL
from harness.lab import wait_until
from harness.labs.cluster.acme_cluster import BACKEND_NODE, CLUSTER, COMMON, AcmeCluster, has_private_key
from harness.storage import Storage

PASSTHROUGH = COMMON + CLUSTER + """
listeners = ( { name = "websecure"; mode = "passthrough"; bind = "*:443"; default_backend = "nodes"; } );
backends = ( { name = "nodes"; health = { type = "none"; }; servers = ["10.10.10.50:443"]; } );
$top
"""


def problem(node):
    listed = json.loads(node.ask("show problems json"))["problems"]
    return next((p["text"] for p in listed if p["kind"] == "certificates_unused"), None)


def files_with_keys(node):
    return sorted(path.name for path in node.store.parent.iterdir() if has_private_key(path))


def purge(node):
    return subprocess.run([AEGISCTL, "-s", node.socket, "purge", "certs"], capture_output=True, text=True)


def test_a_pair_that_becomes_balancers_reports_its_keys_and_deletes_them(towns, request):
    lab = AcmeCluster(towns)
    request.addfinalizer(lab.end)
    reloaded, restarted = lab.start().nodes
    certificate = lab.wait_shared()
    for node in lab.nodes:
        wait_until(lambda: node.store.exists() and '"pem"' in node.store.read_text(), 30, "the saved certificate")
    assert not problem(reloaded) and purge(reloaded).returncode == 1 and files_with_keys(reloaded)

    reloaded.template = PASSTHROUGH
    reloaded.reload(top=f'acme = {{ email = "ops@example.org"; agree_tos = true; directory = "{lab.ca.directory}"; }};')
    assert "remove the `acme` group" in problem(reloaded)
    reloaded.reload(top="")
    assert "aegisctl purge certs" in problem(reloaded) and "acme` group" not in problem(reloaded)
    assert purge(reloaded).returncode == 0
    assert not problem(reloaded)

    # The other node still has the certificate, so a change of mind needs no order.
    reloaded.template = BACKEND_NODE + CLUSTER
    reloaded.reload()
    assert lab.wait_shared() == certificate and lab.ca.issued() == 1

    reloaded.template = restarted.template = PASSTHROUGH
    reloaded.reload()
    restarted.end()
    shutil.copy(restarted.store, f"{restarted.store}.unread-1")
    restarted.start()
    assert problem(restarted) and files_with_keys(restarted) == ["acme.jsonl", "acme.jsonl.unread-1"]
    for node in lab.nodes:
        assert [purge(node).returncode for _ in range(2)] == [0, 0]
        node.end()
        assert not files_with_keys(node) and not problem(node.start())


def test_the_problem_stays_listed_while_the_node_searches_its_state_directory(towns, request):
    lab = AcmeCluster(towns, backends=1)
    node, = lab.nodes
    node.store.parent.mkdir(parents=True)
    storage = Storage(lab.town.machine(node.name), node.folder / "bindfs", node.store.parent)
    request.addfinalizer(storage.end)
    request.addfinalizer(lab.end)
    node.start(prefix=storage.enter)
    wait_until(lambda: node.store.exists() and '"pem"' in node.store.read_text(), 60, "the saved certificate")
    node.template = PASSTHROUGH.replace(CLUSTER, "")
    with storage.stalled():
        node.write()
        node.send(signal.SIGHUP)  # the `reload` command would wait for the state file
        node.wait_line("config: .* reloaded")
        assert "aegisctl purge certs" in problem(node)
