"""Large directories: their listings delay nobody, cost nothing for clients that have left, and are not scanned."""

import contextlib
import os
import socket
import subprocess
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.files_lab import PORT, folder_node, write_tree  # noqa: F401

N_NAMES = 50_000


@pytest.fixture(scope="module")
def large(tmp_path_factory):
    """Its listing has 20 MB."""
    folder = write_tree(tmp_path_factory.mktemp("large"), {"hello.txt": "hello", "small/a": "", "many/2026.10": "a",
                                                           "many/日本語": "b"})
    for number in range(N_NAMES):
        os.link(folder / "hello.txt", folder / f"many/{number:x<180}")  # a common prefix would slow the sort
    return folder


@pytest.fixture
def helper(node, large):
    """The second route of the host makes the helper check the spelling of names."""
    node.start(routes=f""", {{ host = "www.example"; files = {{ root = "{large}"; listing = true; }};
                              paths = ( {{ path = "/closed"; respond = {{ status = 403; }}; }} ); }}""")
    assert node.get("/hello.txt") == "hello"
    return node.helpers()[0]


def ask_for_listing(node):
    client = socket.create_connection((node.address, PORT), 60)
    client.sendall(b"GET /many/ HTTP/1.1\r\nHost: www.example\r\n\r\n")
    return client


@contextlib.contextmanager
def directory_reads(helper, log):
    """Yields a list, which afterwards has a line for each read from a directory."""
    with subprocess.Popen(["strace", "-e", "trace=getdents64", "-o", log, "-p", str(helper)],
                          stderr=subprocess.PIPE) as tracer:
        try:
            assert b"attached" in tracer.stderr.readline()
            lines = []
            yield lines
        finally:
            tracer.terminate()
    lines += log.read_text().splitlines()


def cpu_ticks(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15]))


def test_no_listing_is_written_for_clients_that_have_left(node, helper):
    before = cpu_ticks(helper)
    assert node.get("/many/").count("<a ") == N_NAMES + 3
    one = cpu_ticks(helper) - before
    for client in [ask_for_listing(node) for _ in range(100)]:
        client.close()
    assert node.get("/hello.txt") == "hello" and "<a " in node.get("/small/") and "<a " in node.get("/many/")
    assert cpu_ticks(helper) - before < 40 * one


def test_paused_listings_make_no_other_one_fail(node, helper):
    with contextlib.ExitStack() as stack:
        for _ in range(9):
            assert stack.enter_context(ask_for_listing(node)).recv(12) == b"HTTP/1.1 200"
        assert node.get("/many/").endswith("</table>\n") and "<a " in node.get("/small/")
        wait_until(lambda: len(os.listdir(f"/proc/{helper}/fd")) < 14, what="the oldest listings to be aborted")


@pytest.mark.real_root
@pytest.mark.parametrize("name, most", [("2026.10", 0), ("%E6%97%A5%E6%9C%AC%E8%AA%9E", 1)])
def test_a_name_without_letters_needs_no_scan(node, helper, tmp_path, name, most):
    kind = subprocess.check_output(["stat", "-f", "-c", "%T", tmp_path], text=True).strip()
    if "%" in name and kind not in ("ext2/ext3", "xfs", "btrfs", "tmpfs"):
        pytest.skip(f"{kind} may normalize Unicode")
    with directory_reads(helper, tmp_path / "calls") as reads:
        assert node.get(f"/many/{name}") in ("a", "b")
    assert len(reads) <= most
