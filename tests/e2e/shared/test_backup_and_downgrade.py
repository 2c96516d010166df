"""The manual's commands for a backup, a downgrade and a return to one machine, on a pair from `init --shared`."""

import re
import shutil

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs.cluster.shared_lab import USERS, VIP, Cluster, Node, site, web
from harness.labs.installed_lab import TOP

pytestmark = pytest.mark.real_root

# The machines have no systemd and no packages. `apt` installs what unpack() has provided.
STAND_INS = """
systemctl() { [ "$1" = start ] || service stop TERM; [ "$1" = stop ] || [ "$1" = disable ] || service start; }
apt() { install /run/package/aegis* /run/bin; sh /run/package/postinst configure newer; }
"""


def commands(page, heading):
    section = (TOP / "doc" / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return [STAND_INS + block for block in re.findall(r"(?s)```sh\n(.*?)```", section)]


def edit(node, script, file=""):
    node.output(f"EDITOR=\"sed -i '{script}'\" aegisctl edit web {file}")


def await_site(node, mark):
    wait_until(lambda: node.responds() and node.mark() == mark, 60, f"{node} to serve {mark}")
    node.is_up = True
    assert node.get("wiki", user="bob") == (200, node.name) and node.get("wiki", user="alice")[0] == 401


def unpack(node, tree):
    node.path("/run/package").mkdir()
    for program in ("aegislb", "aegisctl"):
        shutil.copy(tree / program, node.path("/run/package"))
    shutil.copy(next(tree.glob("contrib/debian/*postinst")), node.path("/run/package/postinst"))


def downgrade(node):
    """Returns the version that runs afterwards."""
    (script,) = commands("operation.md", "Downgrade")
    return node.output(script).strip().splitlines()[-1]


@pytest.fixture
def pair(tmp_path):
    """Revision 2 has replaced the user alice by bob. The original user file on lb-01 still has alice."""
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        for node in cluster.nodes:
            cluster.enter_context(node.listen())
            node.shared = "web"
            node.install_certificate()
            node.output("cp -a /run/bin /run/own-bin; mount -n --bind /run/own-bin /run/bin")
        first.output("cat >/etc/aegislb/users", USERS)
        first.output("cat >/etc/aegislb/wiki.conf", "sites = (" + site("wiki", 'auth = { users = "users"; };') + ");\n")
        first.output("cat >/etc/aegislb.conf", f'user = "aegislb";\n{web()}@include "aegislb/wiki.conf"\n')
        output = first.output(f"aegisctl cluster init --vip {VIP}/24 --shared web")
        second.output(re.search(r"aegisctl cluster join \S+", output)[0] + " --no-check")
        for node in cluster.nodes:
            node.output("""sed -i 's/^cluster = {/& profile = "slow";/' /etc/aegislb/cluster.conf""")
            node.start()
        cluster.settle()
        edit(second, "s/alice/bob/", "aegislb/users")
        cluster.settle()
        cluster.move_vip(first)
        yield cluster


def test_a_restored_node_follows_its_peer_or_serves_the_archived_revision(pair):
    first, second = pair.nodes
    backup, restore = commands("operation.md", "Backup and restore")

    def lose(node):
        node.stop("KILL")
        node.output("rm -r /etc/aegislb* /var/lib/aegislb /run/aegislb/*\n"
                    "systemd-tmpfiles --create /run/aegislb.tmpfiles")

    for node in pair.nodes:
        # tar can fail if the daemon writes its state at that moment.
        wait_until(lambda: node.run(backup).returncode == 0, 30, "a backup")
    edit(first, "s/base/later/")
    lose(second)
    second.output(restore)
    await_site(second, "later")

    for node in pair.nodes:
        lose(node)
    for node in second, first:
        node.output(restore)
        await_site(node, "base")
    assert pair.settle() == 2
    second.output("aegisctl rollback --yes")
    pair.owner()
    assert first.get("wiki", user="alice")[0] == 200


def test_a_downgrade_keeps_the_revision_and_the_connections(pair):
    first, second = pair.nodes
    for node in pair.nodes:
        unpack(node, release.built_tree())
    current = second.ask("show version").strip()
    with pair.traffic(VIP, second.address):
        assert downgrade(second) == downgrade(first) != current
    pair.await_members()
    edit(first, "s/base/older/")
    for node in pair.nodes:
        await_site(node, "older")


def test_a_pair_returns_to_separate_files(pair):
    first, second = pair.nodes
    append, write_file, restart = commands("shared-configuration.md", "Returning to separate files")
    for node in second, first:
        node.output(append + write_file + write_file.replace("/users", "/wiki.conf") + restart)
        await_site(node, "base")
        if node is second:
            wait_until(lambda: "shared_not_used" in first.problems(), 60, "the problem")
    for node in pair.nodes:
        wait_until(lambda: len(node.live_members()) == 2 and not re.search("shared_|digest", str(node.problems())), 60,
                   "a pair with equal files")


@pytest.mark.parametrize("stays, is_dead", [(0, False), (1, False), (1, True)])
def test_one_machine_of_a_pair_keeps_the_vip_and_the_later_sites(pair, stays, is_dead):
    def await_vip(mark):
        await_site(kept, mark)
        assert pair.owner() is kept and pair.get("later") == (200, kept.name)

    kept, gone = pair.nodes[stays], pair.nodes[1 - stays]
    leave, forget = commands("shared-configuration.md", "Returning to one machine")
    edit(gone, "s/www/later/")
    pair.settle()
    wait_until(lambda: all("2 of 2 voters" in node.ask("show cluster") for node in pair.nodes), 60, "two voters")
    if is_dead:
        gone.stop("KILL")
        gone.output(f"ip address flush to {VIP}")
    if is_dead or "remains a voter" in gone.output(leave):
        wait_until(lambda: kept.run(forget.replace("lb-02", gone.name)).returncode == 0, 60, "the removal")
    gone.is_up = False
    await_vip("base")
    edit(kept, "s/base/alone/")
    kept.stop()
    kept.start()
    await_vip("alone")

    append, write_file, restart = commands("shared-configuration.md", "Returning to separate files")
    kept.output(append + write_file + write_file.replace("/users", "/wiki.conf") + restart)
    await_vip("alone")
    wait_until(lambda: kept.problems().keys() <= {"descriptors_low", "memory_lock_limit"}, 30, "no problems")
