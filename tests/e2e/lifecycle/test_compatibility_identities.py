"""Identities, signed and forwarded requests, and shared revisions, between the latest release and this version.

Each is written by one version and read by the other, both ways.
"""

import re
import shutil
import socket
import ssl
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, inside
from harness.labs.cluster.forward_lab import A, B, CLIENT, forward_labs, route, routes
from harness.labs.cluster.identity_lab import await_responders, machines, until
from harness.labs.cluster.shared_lab import CLOSED_PORT, USERS, MixedCluster, site, web
from harness.processes import runs_program
from harness.town import genkey

BAN, VISITOR = "192.0.2.1/32", "198.51.100.7"


@pytest.fixture(params=["upgrade", "rollback"])
def trees(request):
    """The folders with the programs of the writer and of the reader."""
    pair = release.built_tree(), Path(AEGISLB).parent
    return pair if request.param == "upgrade" else pair[::-1]


# --- join tokens and the identity file ---

def restart(node, tree):
    node.end()
    release.start(node, tree / "aegislb")
    assert runs_program(node, tree / "aegislb")


def cluster_id(node):
    return node.cluster()["cluster_id"]


def test_join_token_carries_the_cluster_id_and_the_admin_key(towns, trees):
    def admin_keys(node, tree):
        return re.findall(r"admin1-[\w-]+", node.ctl("admin-key", "list", program=tree / "aegisctl").stdout)

    writer, reader = trees
    first, second = machines(towns, 1, 1)
    tokens = first.init(profile="slow", program=writer / "aegisctl")
    restart(first, writer)
    chosen = cluster_id(first)
    assert f"# cluster {chosen}\n" in first.keys.read_text()
    assert "accepts the token" in second.ctl("join", tokens["backend"], program=reader / "aegisctl").stdout
    assert admin_keys(second, reader) == admin_keys(first, reader) == admin_keys(first, writer) != []

    first.end()  # the token is now the only source of the id
    restart(second, reader)
    assert cluster_id(second) == chosen
    restart(first, writer)
    await_responders(second)


def test_identity_file_is_read_by_the_other_version(towns, trees):
    """A node silently replaces a file that it cannot read, so each step has a result that needs the file."""
    writer, reader = trees
    node, = machines(towns, 1, 0)
    node.init(program=writer / "aegisctl")
    node.write_keys(genkey())  # without an id, so the node derives one from the key
    restart(node, writer)
    node.ask(f"ban {BAN}")
    chosen = cluster_id(node)

    # Only the saved hash of the settings identifies the cluster.
    node.end()
    node.write_keys(genkey())
    restart(node, reader)
    assert (cluster_id(node), node.bans()) == (chosen, {BAN})

    # Only the saved hash of the key does.
    conf = node.etc / "cluster.conf"
    assert ".100/24" in conf.read_text()
    conf.write_text(conf.read_text().replace(".100/24", ".101/24"))
    restart(node, writer)
    assert (cluster_id(node), node.bans()) == (chosen, {BAN})

    # Nothing does, so the state belongs to another cluster.
    node.end()
    shutil.rmtree(node.etc)
    node.init(program=reader / "aegisctl")
    restart(node, reader)
    assert not node.bans() and BAN in (node.state / f"state.json.cluster-{chosen}").read_text()


def test_removed_node_stays_out_on_the_other_version(towns, trees):
    writer, reader = trees
    first, node = machines(towns, 1, 1)
    node.join(first.init(program=writer / "aegisctl"), program=writer / "aegisctl")
    restart(node, writer)
    assert "run `rejoin`" in node.ask("leave")
    restart(node, reader)
    assert "left_cluster" in {kind for kind, _ in node.problems()}


# --- the PROXY signature and the hop header ---

@pytest.fixture
def mixed_lab(trees, towns, authority):
    """A function that starts two members. The first runs the writer, and the second the reader."""
    def start(layout, **options):
        lab = make(layout, quic="", **options)
        for member, tree in zip(lab.members, trees):
            member.program = str(tree / "aegislb")
        lab.start()
        assert [runs_program(member, tree / "aegislb") for member, tree in zip(lab.members, trees)] == [True, True]
        return lab

    with forward_labs(towns, authority) as make:
        yield start


def test_proxy_signature_is_verified_by_the_other_version(mixed_lab):
    lab = mixed_lab("tiers", nodes=1)
    balancer, node = lab.members
    lab.await_serving(A, node)
    assert lab.get(A).sent["x-forwarded-for"] == CLIENT

    # The node has not fallen back on trusting the balancer's address.
    assert "proxy_unsigned" not in node.ask("show problems json")
    with inside(lab.town.machine(balancer.name)):
        unsigned = socket.create_connection((node.address, 443), 30 * SLOW)
    with unsigned, pytest.raises((ConnectionError, ssl.SSLError)):
        unsigned.sendall(f"PROXY TCP4 {VISITOR} {balancer.address} 1 443\r\n".encode())
        lab.contexts[1].wrap_socket(unsigned, server_hostname=A).close()


def test_hop_header_is_read_by_the_other_version(mixed_lab):
    """The route has guards, because a node forwards only to a member that announces the same ones."""
    guards = f'allow = ["{VISITOR}/32"]; rate_limit = {{ requests = 1000; per = "1s"; store = "cluster"; }};'
    lab = mixed_lab("pair", routes=routes(route(A, guards), B),
                    listener=f'trusted_proxies = ["{CLIENT}/32"]; client_address = "header:X-Forwarded-For";')
    sender, receiver = lab.nodes
    lab.stop_application(sender, A)
    lab.await_serving(A, receiver)

    def send(node, version):
        reply = lab.get(A, "/a?b", version, body=b"text", headers=[("x-forwarded-for", VISITOR)], address=node.address)
        reply.sent.pop("x-request-id", None)
        return reply

    until(lambda: send(sender, 1).result == receiver.name, "a forwarded request")
    for version, logged in ((1, "1.1"), (2, "2.0")):
        reply = send(sender, version)
        assert (reply.result, reply.seen["path"], reply.seen["body"]) == (receiver.name, "/a?b", "text")
        assert (reply.sent["x-forwarded-for"], reply.sent["x-forwarded-proto"]) == (f"{VISITOR}, {CLIENT}", "https")
        assert reply.sent == send(receiver, version).sent
        line = f"client={VISITOR}.* version={logged} .* forwarded_from={sender.name}"
        until(lambda: re.search(line, (receiver.folder / "access.log").read_text()), f"/{line}/ in the access log")


# --- admin.key and shared revisions ---

def await_history(node, *restores):
    """Wait for the history, and return it. Each argument is the number that a revision restores, the oldest first."""
    expected = list(enumerate(restores, 1))[::-1]
    until(lambda: [(entry["number"], entry["restores"]) for entry in node.view()["revisions"]] == expected,
          f"the revisions {expected} on {node}")
    return [[entry[key] for key in ("id", "state", "by", "time", "size")] for entry in node.view()["revisions"]]


def served(node):
    """Return the revision's mark, and the status of a site without and with a password from the revision's files."""
    return node.mark(), node.get("wiki")[0], node.get("wiki", user="alice")[0]


@pytest.mark.real_root
def test_shared_revisions_and_their_history_work_across_versions(tmp_path, trees):
    writer, reader = trees
    with MixedCluster(tmp_path, balancers=2) as cluster:
        for name, tree in zip(cluster.addresses, trees):
            cluster.install(name, tree)
            node = cluster.add(name)
            assert runs_program(node, tree / "aegislb", node.root)
        first, second = cluster.nodes
        cluster.await_members()
        cluster.owner()

        output = cluster.must_apply(web(site("wiki", 'auth = { users = "users"; };'), mark="encrypted"),
                                    files={"users": USERS})
        assert "not encrypted" not in output
        assert cluster.settle() == 1 and served(first) == served(second) == ("encrypted", 401, 200)
        cluster.must_apply(web(mark="plain"), "--force --unencrypted")
        assert cluster.mark() == "plain"

        status, output = first.apply(web(site("www", port=CLOSED_PORT), mark="broken"))
        assert status == 1 and "Rolled back" in output and "www.example.org stopped working" in output, output
        assert (cluster.settle(), cluster.mark()) == (2, "plain")

        # The reader decrypts the writer's revision, and signs it again with the writer's admin.key.
        cluster.copy_admin_key(second)
        second.output("aegisctl rollback --force web 1")
        assert cluster.settle() == 3 and served(first) == served(second) == ("encrypted", 401, 200)
        history = await_history(first, None, None, 1)
        assert await_history(second, None, None, 1) == history

        def check_alone(node):
            assert await_history(node, None, None, 1) == history and served(node) == ("encrypted", 401, 200)
            node.output("aegisctl rollback --force web 2")
            assert served(node) == ("plain", 404, 404)

        # Each node changes its version while its peer is down, so its own files are the only source.
        second.stop()
        cluster.install(first.name, reader)
        first.output("aegisctl upgrade")
        assert runs_program(first, reader / "aegislb", first.root)
        check_alone(first)
        first.stop()

        cluster.install(second.name, writer)
        second.start()
        assert runs_program(second, writer / "aegislb", second.root)
        check_alone(second)
