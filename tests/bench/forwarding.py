#!/usr/bin/python3
"""Compare a local and a forwarded request: by the workers' user-space instructions, or with --cpu by CPU time.

A passthrough balancer sends TLS connections to the first of two nodes. All run on loopback, before nginx. The figures
cover both nodes, but not the balancer. CPU time includes the kernel's, and needs an idle machine.
"""

import argparse
import contextlib
import re
import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from process import valgrind_settings, with_descendants

FRONT, APP, WEB, GOSSIP = 18443, 18080, 18500, 18600
# The case's name: more cluster settings, and whether only the second node has the path that is requested.
CASES = {"forward = false": ("forward = false;", False), "local": ("", False), "forwarded": ("", True)}
REQUESTS_PER_ROUND = {1: 1000, 64: 4096}  # by the number of connections


def configuration(folder: Path, number: int, settings: str, is_split: bool) -> str:
    common = f"""node = "n{number}"; workers = 1; state_dir = "{folder}/state{number}";
        status = {{ socket = "{folder}/{number}.sock"; }}; limits = {{ graceful_stop = "1s"; }};
        cluster = {{ bind = "127.0.0.1:{GOSSIP + number}"; peers = ["127.0.0.1:{GOSSIP}"]; keys = "{folder}/key";
                     profile = "slow"; {settings} }};"""
    if number == 0:
        return common + f"""listeners = ({{ bind = "127.0.0.1:{FRONT}"; default_backend = "nodes"; }});
            backends = ({{ name = "nodes"; health = {{ type = "none"; }}; route_by_host = false; servers = (
                "127.0.0.1:{WEB + 1}", {{ address = "127.0.0.1:{WEB + 2}"; backup = true; }}); }});"""
    path = f'path = "{"/api" if number == 2 else "/local"}";' if is_split else ""
    return common + f"""listeners = ({{ name = "web"; mode = "http"; bind = "127.0.0.1:{WEB + number}";
            tls = {{ certificates = ["{folder}/site.pem"]; }};
            routes = ({{ host = "localhost"; {path} backend = "app"; }}); }});
        backends = ({{ name = "app"; health = {{ type = "none"; }}; servers = ["127.0.0.1:{APP}"]; }});"""


@contextlib.contextmanager
def running(*command: str | Path) -> Iterator[int]:
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


def ask(path: Path, command: str) -> str:
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as s:
        s.connect(str(path))
        s.sendall(command.encode() + b"\n")
        return s.makefile().read()
    return ""


@contextlib.contextmanager
def cluster(binary: str, folder: Path, case: str, profiled: int = 0) -> Iterator[list[int]]:
    """Yield the process ids of the two nodes and their keepers. The first `profiled` nodes run under callgrind."""
    settings, is_split = CASES[case]
    with contextlib.ExitStack() as stack:
        pids = []
        for number in range(3):
            (folder / f"{number}.conf").write_text(configuration(folder, number, settings, is_split) +
                                                   (valgrind_settings(binary) if profiled else ""))
            valgrind = ["valgrind", "--tool=callgrind", "--vgdb=no", "--separate-threads=yes",
                        "--toggle-collect=SSL_do_handshake", "--collect-atstart=yes",
                        f"--callgrind-out-file={folder}/profile{number}.%p"] if 0 < number <= profiled else []
            pids.append(stack.enter_context(running(*valgrind, binary, "-f", folder / f"{number}.conf")))
        deadline = time.monotonic() + 300
        while ask(folder / "1.sock", "show services").count(": serving") < 2 or \
                "no announcement" in ask(folder / "1.sock", "show services"):
            if time.monotonic() > deadline:
                raise SystemExit("forwarding: the cluster did not form")
            time.sleep(0.2)
        time.sleep(1)
        if ["because" in ask(folder / "1.sock", f"explain localhost{path}") for path in ("/local", "/api")] != \
                [False, is_split]:
            raise SystemExit("forwarding: the first node forwards the wrong paths")
        yield with_descendants(pids[1:])


def load(path: str, requests: int, options: list[str]) -> None:
    report = subprocess.check_output(
        ["h2load", *options, "-n", str(requests), f"https://localhost:{FRONT}{path}"], text=True)
    if f"{requests} 2xx" not in report:
        raise SystemExit(f"forwarding: unexpected result:\n{report}")


def count(binary: str, folder: Path, case: str, options: list[str], requests: int, keep: Path | None) -> float:
    """Return the instructions per request of the worker threads, without TLS handshakes."""
    with cluster(binary, folder, case, profiled=1 + CASES[case][1]):
        load("/api", requests, options)
    total = 0
    for profile in folder.glob("profile*-*"):
        text = profile.read_text()
        found = re.search(r"^totals: (\d+)$", text, re.MULTILINE)
        total += int(found[1]) if found and " worker_run\n" in text else 0
        if keep:
            keep.mkdir(parents=True, exist_ok=True)
            shutil.copy(profile, keep)
        profile.unlink()
    if total == 0:
        raise SystemExit(f"forwarding: found no worker in the profiles; is {binary} stripped?")
    return total / requests


def compare_instructions(args: argparse.Namespace, folder: Path, options: list[str]) -> None:
    rows = [(case, args.binary, case) for case in CASES]
    if args.baseline:
        rows[0] = ("baseline", args.baseline, "local")
    before = 0.0
    for name, binary, case in rows:
        cost = count(binary, folder, case, options, args.requests, args.profiles and args.profiles / name)
        print(f"{name:16} {cost:8,.0f} instructions  {cost / (before or cost):.4f} of the line above", flush=True)
        before = cost


def cpu_us(pids: list[int], path: str, requests: int, options: list[str]) -> float:
    """Return the CPU time that these processes need for a load."""
    def used_ns() -> int:
        return sum(time.clock_gettime_ns(~pid << 3 | 2) for pid in pids)  # as clock_getcpuclockid(3)
    before = used_ns()
    load(path, requests, options)
    return (used_ns() - before) / 1000


def compare_cpu(binary: str, folder: Path, options: list[str], seconds: float) -> None:
    """Alternate short rounds on one cluster. Subtract the cost of opening the clients' connections."""
    with cluster(binary, folder, "forwarded") as pids:
        for connections, requests in REQUESTS_PER_ROUND.items():
            flags = [*options, "-c", str(connections)]
            costs: dict[str, list[float]] = {"/local": [], "/api": []}
            load("/api", requests, flags)  # fills the pools
            deadline = time.monotonic() + seconds / len(REQUESTS_PER_ROUND)
            while len(costs["/api"]) < 2 or time.monotonic() < deadline:
                for path in sorted(costs, reverse=len(costs["/api"]) % 2 == 1):
                    opening = cpu_us(pids, path, connections, flags)
                    costs[path].append((cpu_us(pids, path, connections + requests, flags) - opening) / requests)
            local, forwarded = costs.values()
            low, ratio, high = statistics.quantiles([a / b for a, b in zip(forwarded, local)])
            print(f"{connections:2} connections: local {statistics.median(local):.1f} us, forwarded "
                  f"{statistics.median(forwarded):.1f} us, ratio {ratio:.2f} "
                  f"(quartiles {low:.2f} and {high:.2f}, {len(local)} rounds)", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="an optimized aegislb")
    parser.add_argument("--requests", type=int, default=20000, help="enough to outweigh the start-up")
    parser.add_argument("--connections", type=int, default=1, help="clients for the instruction count (1)")
    parser.add_argument("--baseline", metavar="BINARY",
                        help="compare a local request with this build's instead of with forward = false")
    parser.add_argument("--profiles", type=Path, metavar="DIR", help="keep profiles for callgrind_annotate")
    parser.add_argument("--http2", action="store_true", help="the client uses HTTP/2 instead of HTTP/1.1")
    parser.add_argument("--cpu", type=float, nargs="?", const=50, metavar="SECONDS",
                        help="measure CPU time for this long (50)")
    args = parser.parse_args()
    options = [] if args.http2 else ["--h1"]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "key").touch(0o600)
        (folder / "key").write_bytes(subprocess.check_output([args.binary, "--genkey"]))
        subprocess.run("openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=localhost "
                       "-addext subjectAltName=DNS:localhost -keyout site.pem -out site.pem".split(),
                       cwd=folder, check=True, capture_output=True)
        (folder / "nginx.conf").write_text(f"""daemon off; master_process off; pid {folder}/pid; events {{}}
            http {{ access_log off; keepalive_requests 1000000;
                    server {{ listen 127.0.0.1:{APP}; return 200 "hello"; }} }}""")
        with running("nginx", "-e", "stderr", "-c", folder / "nginx.conf"):
            if args.cpu:
                compare_cpu(args.binary, folder, options, args.cpu)
            else:
                compare_instructions(args, folder, [*options, "-c", str(args.connections)])


if __name__ == "__main__":
    main()
