"""10,000 mirrored connections survive a failover, and are then counted, ended and logged like any others."""

import resource
import sys

import pytest

from harness.lab import Process, wait_until
from harness.labs.cluster.mirror_lab import PORT_TO_IPV6, Bed, Link, is_closed

pytestmark = pytest.mark.exclusive  # a worker that gets no CPU for 1 s releases the VIP
COUNT, BATCH, BANNED = 10_000, 250, "10.10.10.51"

# A separate process, because one process may not have descriptors for both ends. It sends each message back twice.
SERVER = """
import contextlib, selectors, socket, sys
selector, listener = selectors.DefaultSelector(), socket.socket(fileno=int(sys.argv[1]))
selector.register(listener, selectors.EVENT_READ)
while True:
    for key, _ in selector.select():
        if key.fileobj is listener:
            selector.register(listener.accept()[0], selectors.EVENT_READ)
            continue
        with contextlib.suppress(ConnectionError):
            if key.fileobj.send(key.fileobj.recv(100) * 2):
                continue
        selector.unregister(key.fileobj).fileobj.close()
"""


@pytest.fixture(autouse=True)
def descriptors():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 2 * COUNT:
        pytest.skip(f"needs {2 * COUNT} file descriptors")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def talk(links):
    """Exchanges a message on each connection. Its content and length depend on the connection."""
    for first in range(0, len(links), BATCH):
        for link in links[first:first + BATCH]:
            link.client.sendall(link.name.encode())
        for link in links[first:first + BATCH]:
            assert link.client.recv(100) == link.name.encode() * 2


def open_many(bed, count, **options):
    links = []
    while len(links) < count:
        links += [Link(bed.connect(**options), None) for _ in range(BATCH)]
        talk(links[-BATCH:])
    return links


def wait_mirrored(bed, links):
    """Polls the counter first, because a list of all sessions is costly to make and to parse."""
    owner = bed.owner()
    wait_until(lambda: owner.cluster()["mirroring"]["mirrored"] >= len(links), 60, "all connections to be mirrored")
    bed.wait_mirrored(*links, node=owner, seconds=60)


@pytest.mark.parametrize("standby", ["early", pytest.param("late", marks=pytest.mark.long)])
def test_ten_thousand_connections(tmp_path, standby):
    with Bed(tmp_path, balancers=2, profile="slow") as bed:  # the load must not cause a failover
        fd = bed.listener.fileno()
        server = Process(bed.machine("server"), tmp_path / "server", sys.executable, "-c", SERVER, str(fd),
                         pass_fds=[fd])
        bed.stack.callback(server.kill)
        if standby == "late":
            bed.power_off(bed.second)
        bed.ip("client", f"address add {BANNED}/24 dev eth0")
        groups = {"client_closed": open_many(bed, COUNT // 2),
                  "banned": open_many(bed, COUNT // 4, source=(BANNED, 0)),
                  "server_shutdown": open_many(bed, COUNT // 4, port=PORT_TO_IPV6, ipv6=True)}
        links = [link for group in groups.values() for link in group]
        wait_mirrored(bed, links)
        bed.restore(bed.second)
        bed.wait_replicated(COUNT, 60)
        talk(links)

        bed.restore(bed.disrupt("kill"))
        talk(links)
        wait_mirrored(bed, links)
        bed.wait_replicated(COUNT, 60)

        bed.first.ask(f"ban {BANNED}")
        bed.second.ask("shutdown sessions server app6/s")
        for link in groups["banned"] + groups["server_shutdown"]:
            wait_until(lambda: is_closed(link.client), 60, f"the reset of {link.name}")
        talk(groups["client_closed"])
        for link in groups["client_closed"]:
            link.client.close()
        wait_until(lambda: not bed.second.cluster()["mirroring"]["mirrored"], 60, "the connections to end")
        bed.wait_empty(60)
        assert bed.run("server", "ss", "-Htn", "state", "established").splitlines()[:5] == []

        wait_until(lambda: (bed.second.folder / "access.log").read_bytes().count(b"\n") >= COUNT, 60, "the access log")
        logged = [(line["client"], line["cause"], int(line["bytes_in"]), int(line["bytes_out"]))
                  for node in bed.nodes.values() for line in node.access_log()]
        messages = {"client_closed": 4, "banned": 3, "server_shutdown": 3}
        expected = {(link.name, cause, messages[cause] * len(link.name), 2 * messages[cause] * len(link.name))
                    for cause, group in groups.items() for link in group}
        assert sorted(set(logged) - expected)[:5] == sorted(expected - set(logged))[:5] == []
        assert len(logged) == COUNT
