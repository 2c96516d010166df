"""Mirrored connections, join tokens and small state files, between the latest release and this version.

Each is written by one version and read by the other, both ways.
"""

import contextlib
import http.client
import json
import subprocess
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB, Recorder
from harness.lab import SLOW, wait_until
from harness.labs.cluster.mirror_lab import PASSTHROUGH, Bed
from harness.labs.installed_lab import join_tokens
from harness.release import install, start
from harness.town import VIP, Node

NODE = """node = "{0.name}"; workers = 1; state_dir = "{0.folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{0.socket}"; }};
"""
CLUSTER = 'cluster = {{ peers = ["10.10.10.10"]; keys = "{0.keys}"; {1} }};\n'
BALANCER = """listeners = ( { name = "web"; mode = "tcp"; bind = 80; default_backend = "nodes"; } );
backends = ( { name = "nodes"; members = "web"; proxy_protocol = "v2"; health = { interval = "200ms"; }; } );"""
BACKEND_NODE = """listeners = ( { name = "web"; mode = "http"; bind = 80; accept_proxy = ["cluster"];
    routes = ( { host = "a.test"; respond = { body = "served"; }; } ); } );"""
STICKY = """listeners = ( { name = "web"; mode = "http"; bind = 80; routes = ( { backend = "app"; } ); } );
backends = ( { name = "app"; sticky = { cookie = "sid"; }; servers = ["10.10.10.50:81", "10.10.10.50:82"]; } );"""


@pytest.fixture(params=["upgrade", "rollback"])
def trees(request):
    """The folders with the programs of the writer and of the reader."""
    pair = release.built_tree(), Path(AEGISLB).parent
    return pair if request.param == "upgrade" else pair[::-1]


class Configured(Node):
    def write(self, text=None):
        self.write_keys(self.town.keys)
        if text:
            self.conf.write_text(NODE.format(self) + text)


def get(address, cookie="a=b"):
    """Return the body and the cookie that was set, or None if the request fails."""
    connection = http.client.HTTPConnection(address, timeout=10 * SLOW)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", "/", headers={"Host": "a.test", "Cookie": cookie})
        response = connection.getresponse()
        return response.read().decode(), response.getheader("Set-Cookie")
    return None


def finish(bed, link, download):
    download.wait_progress(100_000)
    download.finish()
    link.exchange()
    link.close()
    assert link.counts().items() <= bed.wait_logged(link).items()


@pytest.mark.parametrize("event", ["kill", "move"])
def test_mirrored_connection_continues_on_the_other_version(tmp_path, trees, event):
    with Bed(tmp_path, balancers=2, start=False) as bed:
        for node, tree in zip(bed.nodes.values(), trees):
            start(node, tree / "aegislb")
        bed.wait_together()
        bed.give_to(bed.first)
        link = bed.open(PASSTHROUGH)
        download = link.download(rate=2_000_000)
        bed.wait_replicated(1)
        bed.disrupt(event)
        bed.wait_mirrored(link, node=bed.second)
        finish(bed, link, download)


def test_hot_upgrade_hands_over_mirrored_connections_and_copies(tmp_path, trees):
    with Bed(tmp_path, balancers=2, start=False) as bed:
        for node in bed.nodes.values():
            start(node, install(trees[0], node.folder))
        bed.wait_together()
        bed.give_to(bed.first)
        link = bed.open()
        download = link.download(rate=2_000_000)
        bed.wait_replicated(1)
        for node in bed.nodes.values():
            install(trees[1], node.folder)
            node.upgrade()
            assert node.exit_status(30) == 0
            download.wait_progress(100_000)
        bed.wait_replicated(1)
        bed.give_to(bed.second)
        bed.wait_mirrored(link, node=bed.second)
        finish(bed, link, download)


def test_join_token_works_on_the_other_version(tmp_path, trees):
    def cluster(tree, folder, *words):
        command = [tree / "aegisctl", "-s", "/nonexistent", "cluster", *words, "--dir", folder]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, umask=0o077).stdout

    first = tmp_path / "first"
    tokens = join_tokens(cluster(trees[0], first, "init", "--address", "127.0.0.1", "--vip", "127.0.0.100/8"))
    assert set(tokens) == {"both", "balancer", "backend"}
    for role, token in tokens.items():
        folder = tmp_path / role
        cluster(trees[1], folder, "join", token)
        keys = {path.name: path.read_text() for path in folder.glob("*.key")}
        expected = ["cluster.key"] + ["tls.key"] * (role != "balancer")
        assert keys == {name: (first / name).read_text() for name in expected}
        assert ("127.0.0.100/8" in (folder / "cluster.conf").read_text()) == (role != "backend")
        (folder / "main.conf").write_text('listeners = (); backends = ();\n@include "cluster.conf"\n')
        for tree in trees:
            subprocess.run([tree / "aegislb", "-c", "-f", folder / "main.conf"], check=True)


def test_saved_members_and_announcements_are_read_by_the_other_version(towns, trees):
    def servers():
        return {server["server"]: server["address"] for server in json.loads(balancer.ask("show health json"))}

    towns.authority = None  # no nginx on the backend node
    town = towns.make(1, backends=1)
    balancer = town.nodes["lb-01"] = Configured(town, "lb-01", 10)
    node = town.nodes["aegis-01"] = Configured(town, "aegis-01", 103)
    start(balancer, trees[0] / "aegislb", text=CLUSTER.format(balancer, f'vips = ["{VIP}/24"];') + BALANCER)
    start(node, trees[0] / "aegislb", text=CLUSTER.format(node, "") + BACKEND_NODE)
    wait_until(lambda: get(VIP) == ("served", None), 30, "a response through the balancer")
    for member, line in ((balancer, " aegis-01 web 10.10.10.103:80"), (node, "balancer lb-01")):
        saved = member.folder / "state/members"
        wait_until(lambda: saved.exists() and line in saved.read_text(), what=f"{line!r} in {saved}")
    node.kill()
    balancer.kill()

    start(balancer, trees[1] / "aegislb")
    assert servers() == {"aegis-01": "10.10.10.103:80"}
    for tree in trees:
        start(node, tree / "aegislb")
        wait_until(lambda: get(balancer.address) == ("served", None), 30, "a response through the balancer")
        wait_until(lambda: "a.test" in balancer.ask("show services"), 20, "the announcement")
        node.kill()
    assert not list(town.folder.glob("*/state/*.bad"))


def test_sticky_key_is_read_by_the_other_version(towns, trees):
    def respond(connection):
        with connection, connection.makefile("rb") as lines, contextlib.suppress(OSError):
            while lines.readline().strip():
                pass
            connection.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n%d" % connection.getsockname()[1])

    town = towns.make(1)
    node = town.nodes["lb-01"] = Configured(town, "lb-01", 10)
    with contextlib.ExitStack() as stack:
        for port in (81, 82):
            stack.callback(Recorder(town, "client", port, respond).end)
        start(node, trees[0] / "aegislb", text=STICKY)
        cookies = dict(get(node.address) for _ in range(2))
        assert set(cookies) == {"81", "82"}
        node.end()
        start(node, trees[1] / "aegislb")
        for port in ("81", "81", "82", "82"):
            assert get(node.address, cookies[port].split(";")[0]) == (port, None)


def test_lone_survivor_keeps_its_vip_on_the_other_version(towns, trees):
    town = towns.make(2, cluster_more='alone_delay = "off";')
    for node in town.nodes.values():
        start(node, trees[0] / "aegislb")
    town.wait_together()
    victim = town.wait_owner()
    victim.kill()
    survivor = town.wait_owner(but=victim.name)
    wait_until((survivor.folder / "state/alone").exists, what="state/alone to be written")
    survivor.end()
    assert not survivor.holds()
    start(survivor, trees[1] / "aegislb")
    assert town.wait_owner() is survivor
