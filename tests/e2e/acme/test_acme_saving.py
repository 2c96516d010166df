"""A large acme.jsonl: the bytes that a change writes, and what survives crashes and a downgrade."""

import json
import re
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.labs.upgrade_lab import Upgraded

HOSTS = [f"site{i}.test" for i in range(40)]
FEW = HOSTS[:20]  # enough for a file that gets appends
APPENDS = '{"appends":true}\n'


@pytest.fixture
def node(towns):
    lab = AcmeCluster(towns, "http-01", backends=1, hosts=FEW)
    node, = lab.nodes
    node.public_template = node.template
    node.template = re.sub(r"^acme = .*", 'acme = { directory = "internal"; };', node.template, flags=re.M)
    yield node
    lab.end()


def written(node):
    """Return the bytes that the node has written to its state directory."""
    thread, = (task for task in Path(f"/proc/{node.pid}/task").iterdir() if is_store(task))
    return int(re.search(r"wchar: (\d+)", (thread / "io").read_text())[1])


def is_store(task):
    try:
        return (task / "comm").read_text() == "store\n"
    except OSError:  # a short-lived thread
        return False


def saved(node):
    """Return the lines with a certificate and its key."""
    return set(re.findall(r'(?m)^\{"certificate".*\n', node.store.read_text() if node.store.exists() else ""))


def served(node):
    return [node.served(host) for host in FEW]


def issue(node, hosts=FEW):
    node.start(hosts=json.dumps(hosts)[1:-1])
    wait_until(lambda: len(saved(node)) == len(hosts), 180, "all certificates to be saved")


def renew(node, host=FEW[0]):
    before = saved(node)
    node.ask(f"renew {host}")
    wait_until(lambda: saved(node) - before, 60, "the renewal to be saved")


def test_issuing_and_renewing_write_in_proportion(node):
    issue(node, HOSTS)
    first, issuing = saved(node), written(node)
    size = sum(map(len, first))
    assert issuing < 12 * size
    began = time.monotonic()
    for host in HOSTS:
        node.ask(f"renew {host}")
    wait_until(lambda: not first & saved(node), 180, "the replaced keys to be deleted")
    assert len(saved(node)) == len(HOSTS)
    batches = 1 + (time.monotonic() - began) // 10  # of replaced keys
    assert written(node) - issuing < (6 + 2 * batches) * size


def test_a_replaced_key_is_deleted_soon_and_before_a_stop(node):
    issue(node)
    renew(node)
    wait_until(lambda: len(saved(node)) == len(FEW), 60, "the replaced key to be deleted")
    renew(node)
    node.end()
    assert len(saved(node)) == len(FEW)


@pytest.mark.parametrize("tail", ['{"certificate":"00', '{"id":"0\0\0\0\0"}\n'], ids=["cut", "zeros"])
def test_an_interrupted_append_loses_nothing_else(node, tail):
    issue(node)
    renew(node)
    before = served(node), node.ask("show ca")
    node.kill()
    node.store.write_text(node.store.read_text() + tail)
    node.start()
    assert (served(node), node.ask("show ca")) == before
    wait_until(lambda: len(saved(node)) == len(FEW), 30, "the replaced key to be deleted")
    assert not list(node.store.parent.glob("acme.jsonl.unread-*"))


def test_zeros_among_the_appended_lines_are_damage(node):
    issue(node)
    before = served(node)
    node.kill()
    text = node.store.read_text()
    head, _, rest = text.replace(APPENDS, "").partition('{"certificate"')
    damaged = head + APPENDS + '{"id":"0\0\0\0\0"}\n{"certificate"' + rest
    node.store.write_text(damaged)
    node.start()
    assert [copy.read_text() for copy in node.store.parent.glob("acme.jsonl.unread-*")] == [damaged]
    assert served(node) == before


def test_a_downgrade_after_an_interrupted_append_keeps_the_certificates(node):
    issue(node)
    renew(node)
    before = served(node), node.ask("show ca")
    node.kill()
    node.store.write_text(node.store.read_text() + '{"certificate":"00')
    node.program = str(release.built_tree() / "aegislb")
    node.start()
    assert (served(node), node.ask("show ca")) == before


def test_the_latest_release_reads_the_appended_lines(node):
    tree = release.built_tree()
    node.template = node.public_template
    issue(node)
    renew(node)
    before = served(node)
    node.kill()
    for node.program in str(tree / "aegislb"), AEGISLB:
        assert served(node.start()) == before
        wait_until(lambda: len(saved(node)) == len(FEW), 30, "the file to be rewritten")
        node.end()
    assert not list(node.store.parent.glob("acme.jsonl.unread-*"))


def test_a_hot_upgrade_and_a_downgrade_keep_the_certificates(node):
    old = release.built_tree()
    node.program = str(release.install(old, node.folder))
    issue(node)
    processes = Upgraded(Path(node.program), node)
    try:
        for tree in Path(AEGISLB).parent, Path(AEGISLB).parent, old:
            renew(node)
            before = served(node), node.ask("show ca")
            release.install(tree, node.folder)
            processes.upgrade()
            assert (served(node), node.ask("show ca")) == before
    finally:
        processes.end()
