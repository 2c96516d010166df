"""A join token with an admin key, init.pending and the sources of a revision, between the latest release and this
version. Each is written by one version and read by the other, both ways.
"""

import re
import shutil
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.labs.cluster.shared_lab import VIP, MixedCluster, Node
from harness.processes import runs_program

pytestmark = pytest.mark.real_root

INIT = f"aegisctl cluster init --vip {VIP}/24 --shared web"
PART = 'listeners = ( { name = "a"; mode = "http"; bind = 80; routes = ( { respond = { body = "one"; }; } ); } );\n'


@pytest.fixture(params=["upgrade", "rollback"])
def trees(request):
    """The folders with the programs of the writer and of the reader."""
    pair = release.built_tree(), Path(AEGISLB).parent
    return pair if request.param == "upgrade" else pair[::-1]


@pytest.fixture
def cluster(tmp_path, trees):
    """Two machines without a daemon. The first has the writer and a configuration, and the second has the reader."""
    with MixedCluster(tmp_path, balancers=2) as made:
        made.nodes = [Node(made, name) for name in ("lb-01", "lb-02")]
        for node, tree in zip(made.nodes, trees):
            made.install(node.name, tree)
            node.shared = "web"
        first, second = made.nodes
        first.output("cat >/etc/aegislb/part.conf", PART)
        first.output("cat >/etc/aegislb.conf", 'user = "aegislb";\n@include "aegislb/part.conf"\n')
        second.output("cat >/etc/aegislb.conf", (release.SOURCE / "contrib/debian/aegislb.conf").read_text())
        yield made


def join_and_start(cluster, printed):
    first, second = cluster.nodes
    first.start()
    second.output(re.search(r"aegisctl cluster join aegislb2-\S+", printed)[0])
    second.start()
    cluster.await_members()
    assert cluster.settle() == 1


def test_a_token_carries_the_name_and_the_admin_key(cluster, trees):
    first, second = cluster.nodes
    join_and_start(cluster, first.output(INIT))
    assert all(runs_program(node, tree / "aegislb", node.root) for node, tree in zip(cluster.nodes, trees))
    second.output("aegisctl apply --sign-again")
    assert cluster.settle() == 2


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_an_interrupted_init_is_completed_from_its_pending_file(cluster, trees):
    first, _ = cluster.nodes
    key, pending = first.path("/etc/aegislb/cluster.key"), first.path("/etc/aegislb/init.pending")
    for step in range(1, 10):
        first.run(f"strace -o /dev/null -e inject=link,linkat:signal=KILL:when={step} {INIT}")
        if key.exists():
            break
    assert pending.exists() and not first.path("/etc/aegislb/cluster.conf").exists()
    written = key.read_text()
    cluster.install(first.name, trees[1])
    join_and_start(cluster, first.output(INIT))
    assert key.read_text() == written and not pending.exists()


def test_the_sources_of_a_revision_survive_a_hot_upgrade(cluster, trees):
    first, second = cluster.nodes
    join_and_start(cluster, first.output(INIT))
    assert second.output("aegisctl export") == first.output("aegisctl export")
    assert second.output("aegisctl export --file aegislb/part.conf") == PART

    cluster.install(first.name, trees[1])
    first.output("aegisctl upgrade")
    assert runs_program(first, trees[1] / "aegislb", first.root)
    cluster.await_members()
    assert "has changed" not in first.output("aegisctl reload")
    assert "part.conf has changed" in first.output("sed -i s/one/two/ /etc/aegislb/part.conf; aegisctl reload")
    first.output("aegisctl apply --edited")
    assert cluster.settle() == 2 and '"two"' in second.output("aegisctl export --file aegislb/part.conf")
