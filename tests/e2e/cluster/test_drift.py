"""Nodes that keep separate files: the warning names the sections that differ, and ignores their order."""

import pytest

from harness import release
from harness.lab import wait_until

VIPS = 'vips = ( { address = "10.10.10.100/24"; interface = "eth0"; prefer = "lb-01"; preempt_delay = "1s"; } );'
OPEN, PRIVATE = "", 'allow = ["10.0.0.0/8"];'


def write(node, **sites):
    """Makes the node's file serve these hosts, in this order."""
    def write_sites(**_):
        type(node).write(node)
        routes = ", ".join(f'{{ host = "{host}.example.org"; backend = "aegis"; {keys} }}'
                           for host, keys in sites.items())
        listener = f'{{ name = "web"; mode = "http"; bind = ["*:80"]; routes = ( {routes} ); }},'
        node.conf.write_text(node.conf.read_text().replace("listeners = (", "listeners = ( " + listener))
    node.write = write_sites
    write_sites()


def reload(node, **sites):
    write(node, **sites)
    assert "[3]" not in node.ask("set severity-output number; reload")


def warning(node):
    return "".join(text for text in node.cluster()["warnings"] if "digest differs" in text)


def await_warning(nodes, end):
    for node in nodes:
        wait_until(lambda: warning(node).endswith(end), 30, f"{node.name} to warn: {end}")


def await_digests(node):
    wait_until(lambda: all(member["config_digest"] for member in node.cluster()["members"]), 30, "the digests")


@pytest.fixture
def town(towns):
    return towns.make(balancers=3, profile="slow", vips=VIPS)


def test_the_warning_names_the_sections_and_ignores_their_order(town):
    first, second, observer = nodes = list(town.nodes.values())
    write(first, wiki=OPEN, shop=OPEN)
    write(second, shop=OPEN, wiki=OPEN)
    observer.changes.update(vips="")
    town.start()
    for node in nodes:
        await_digests(node)
        assert not warning(node) and not node.lines("digest differs")

    reload(second, shop=OPEN, wiki=PRIVATE)
    await_warning(nodes, "; they differ in host wiki.example.org")
    first.wait_line("digest differs: .*lb-02 has [0-9a-f]{16}; they differ in host wiki.example.org; make")
    reload(first, wiki=PRIVATE, blog=OPEN, shop=OPEN)
    await_warning(nodes, "; they differ in host blog.example.org (not on lb-02)")
    reload(second, **{f"site{i:03}": OPEN for i in range(300)})
    await_warning(nodes, "host site001.example.org (not on lb-01) and more")
    reload(second, blog=OPEN, shop=OPEN, wiki=PRIVATE)
    for node in nodes:
        wait_until(lambda: not warning(node), 30, f"{node.name} to stop warning")

    # Only a node with the owner's configuration may take a VIP back.
    first.end()
    wait_until(second.holds, 60, "lb-02 to hold the VIP")
    first.start()
    wait_until(first.holds, 60, "the preferred node to take the VIP back")


def test_new_defaults_do_not_change_the_digest(town):
    new, old, _ = town.nodes.values()
    for node in (new, old):
        write(node, shop=OPEN)
    new.start()
    release.start(old, release.built_tree() / "aegislb")
    town.wait_together(new.name, old.name)
    for node in (new, old):
        await_digests(node)
        assert len({member["config_digest"] for member in node.cluster()["members"]}) == 1
        assert not warning(node)
