"""Shows connections that survive their balancer. Run `sh contrib/lab/lab mirror`.

A mirrored download and an ordinary connection run through a pair of balancers. The one that holds the virtual IP then
goes away in four ways. Exits with status 1 unless the mirrored download gets every byte."""

import contextlib
import os
import shutil
import sys
import tempfile
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests" / "e2e"))
os.environ.setdefault("AEGISLB", shutil.which("aegislb", path=f"{Path.cwd()}:{os.environ['PATH']}") or "aegislb")

from harness.labs.cluster.mirror_lab import Bed, Link  # noqa: E402

PLAIN_PORT, RATE = 7001, 2 << 20
PLAIN = f', {{ name = "plain"; mode = "tcp"; bind = ["*:{PLAIN_PORT}"]; default_backend = "app"; }}'
EVENTS = {"kill": "kill -9", "cut": "cable pulled", "move": "move vip", "reboot": "reboot"}
ROW = "{:<22}{:<11}{:<18}{}"


def is_alive(link: Link) -> bool:
    with contextlib.suppress(OSError):
        link.client.settimeout(2)
        link.client.sendall(b"?")
        link.server.sendall(b"!")
        return link.client.recv(1) == b"!"
    return False


def play(bed: Bed) -> None:
    link = bed.open()
    download = link.download(rate=RATE)
    print(f"A download from {bed.address} has started. The client verifies every byte.\n")
    print(ROW.format("event", "new owner", "without mirror", "with mirror = true"))
    for event, title in EVENTS.items():
        plain = bed.open(PLAIN_PORT)
        bed.wait_mirrored(link)
        bed.wait_replicated(1)
        began = time.monotonic()
        node = bed.disrupt(event)
        download.wait_progress(RATE // 2)
        print(ROW.format(f"{node.name}: {title}", bed.owner().name, "continues" if is_alive(plain) else "lost",
                         f"continues after {download.longest_pause(began):.2f} s"), flush=True)
        bed.restore(node)
    print(f"\nAll {download.finish():,} bytes arrived on one connection. {bed.owner().name} lists it as:")
    print(bed.owner().ask("show sess").strip())


def main() -> None:
    try:
        with tempfile.TemporaryDirectory() as folder, Bed(Path(folder), balancers=2, listeners=PLAIN) as bed:
            play(bed)
    except (AssertionError, unittest.SkipTest) as failure:
        sys.exit(f"lab: mirror: {failure}")


if __name__ == "__main__":
    main()
