#!/usr/bin/python3
"""Measure the CPU time of a node that has no clients, with all its threads and its keeper.

The node has one site with a certificate file, a user file, a server with the default health check, and an access log.
With --old, another aegislb runs at the same time with the same settings, so that both meet the same machine.
"""

import argparse
import contextlib
import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from process import Failure, Process, wait_until

FRONT, APP, SETTLE_S = 18543, 18580, 5
CORES = os.sched_getaffinity(0)
USER = "alice:$2y$05$2fh4Iikyrtvyva.UKTutMO1UuDghGdao/vAKlixztoljkyOKCaiVu\n"


def start_application(folder: Path) -> Process:
    (folder / "nginx.conf").write_text(f"""daemon off; master_process off; pid pid; error_log stderr; events {{}}
        http {{ access_log off; server {{ listen 127.0.0.1:{APP}; return 200; }} }}""")
    return Process(["nginx", "-p", folder, "-c", "nginx.conf"], CORES, folder / "nginx.log")


def start_aegislb(binary: str, folder: Path, number: int, settings: str) -> Process:
    (folder / f"{number}.conf").write_text(f"""{settings}
        state_dir = "state{number}"; status = {{ socket = "{number}.sock"; }};
        log = {{ access = "{folder}/access{number}.log"; }};
        listeners = ({{ name = "websecure"; mode = "http"; bind = "127.0.0.1:{FRONT + number}";
            tls = {{ certificates = "site.pem"; }};
            routes = ({{ host = "localhost"; servers = ["127.0.0.1:{APP}"]; auth = {{ users = "users"; }}; }}); }});""")
    return Process([os.path.abspath(binary), "-f", f"{number}.conf"], CORES, folder / f"{number}.log")


def write_files(folder: Path) -> None:
    subprocess.run("openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 90 -subj /CN=localhost "
                   "-addext subjectAltName=DNS:localhost -keyout site.key -out site.pem".split(),
                   cwd=folder, check=True, capture_output=True)
    (folder / "users").write_text(USER)


def cpu_percent(nodes: dict[str, Process], seconds: float) -> dict[str, float]:
    """Return each node's share of one core."""
    time.sleep(SETTLE_S)
    for name, node in nodes.items():
        if not node.is_alive():
            raise Failure(f"{name} has exited: {node.last_words()}")
    before, began = {name: node.cpu_ns() for name, node in nodes.items()}, time.monotonic_ns()
    time.sleep(seconds)
    return {name: 100 * (node.cpu_ns() - before[name]) / (time.monotonic_ns() - began) for name, node in nodes.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--old", help="another aegislb, to compare with")
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--settings", default="", help="more lines of configuration, such as 'workers = 8;'")
    args = parser.parse_args()
    binaries = {"aegislb": args.binary} | ({"old": args.old} if args.old else {})
    if not shutil.which("nginx"):
        parser.error("nginx is needed as the server")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        write_files(folder)
        stack.enter_context(start_application(folder))
        wait_until((folder / "pid").exists, "nginx")
        nodes = {}
        for number, (name, binary) in enumerate(binaries.items()):
            nodes[name] = stack.enter_context(start_aegislb(binary, folder, number, args.settings))
            time.sleep(0.37)  # timers that fire together would share the cost of waking a core
        shares = cpu_percent(nodes, args.seconds)
    for name, share in shares.items():
        print(f"{name:10} {share:.3f} % of a core")
    if args.old:
        print(f"{'ratio':10} {shares['aegislb'] / shares['old']:.2f}")


if __name__ == "__main__":
    main()
