#!/usr/bin/python3
"""Measures downloads through two tiers, mirrored and not mirrored. README explains the rows."""

import argparse
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

from distance import cell  # noqa: E402
from distance_site import ADDRESSES, CLUSTER, HOST, ORIGIN, SERVER, VIP, Line, Route, Setup, Site  # noqa: E402
from forwarding import ask  # noqa: E402
from harness.lab import inside  # noqa: E402
from process import Failure  # noqa: E402

MB, GOAL, PATIENCE_S = 1_000_000, 0.85, 30

COMMON = """node = "{name}"; workers = 1; state_dir = "{folder}/{name}";
status = {{ socket = "{folder}/{name}.sock"; }};"""
BALANCER = COMMON + """
listeners = ({{ name = "https"; mode = "passthrough"; bind = "*:443"; default_backend = "app"; mirror = {mirror}; }});
backends = ({{ name = "app"; proxy_protocol = "v2"; health = {{ type = "none"; }}; members = "websecure"; }});"""
MEMBER = COMMON + """{user}
listeners = ({{ name = "websecure"; mode = "http"; bind = "*:443"; accept_proxy = ["cluster"];
    routes = ({{ backend = "app"; }}); tls = {{ certificates = ["{pem}"]; }}; }});
backends = ({{ name = "app"; health = {{ type = "none"; }}; servers = ["{server}"]; }});"""


@dataclass(frozen=True)
class Case:
    name: str
    size: int
    line: Line = Line(100, 0)
    idle_s: int = 0  # between a first, small response and the download
    has_goal: bool = True


CASES = [Case("2 MB", 2 * MB), Case("5 MB", 5 * MB), Case("25 MB", 25 * MB), Case("100 MB", 100 * MB),
         Case("25 MB after 3 s idle", 25 * MB, idle_s=3), Case("25 MB after 12 s idle", 25 * MB, idle_s=12),
         Case("5 MB at 8 Mbit/s", 5 * MB, Line(100, 0, 8)),
         Case("10 MB at 20 Mbit/s, queue of 400 ms", 10 * MB, Line(100, 0, 20, queue=4)),
         Case("25 MB, 300 ms away", 25 * MB, Line(300, 0), has_goal=False),
         Case("50 MB, 20 ms away", 50 * MB, Line(20, 0)),
         Case("50 MB, 1 ms away", 50 * MB, Line(1, 0, queue=20)),
         Case("50 MB, queue of 20 ms", 50 * MB, Line(100, 0, queue=0.2), has_goal=False),
         Case("100 MB, 0.1 % loss", 100 * MB, Line(100, 0.001), has_goal=False),
         Case("100 MB, 1 % loss", 100 * MB, Line(100, 0.01), has_goal=False),
         Case("100 MB, 0.3 % loss, jitter of 30 ms", 100 * MB, Line(100, 0.003, jitter=0.3), has_goal=False)]


def member_user(algorithm: str) -> str:
    """Any user may select a system's default algorithm. A namespace cannot allow one more, so root stands in."""
    allowed = Path("/proc/sys/net/ipv4/tcp_allowed_congestion_control").read_text().split()
    return 'user = "nobody";' if algorithm in allowed else ""


def start(site: Site, program: str, is_mirrored: bool) -> None:
    site.folder.chmod(0o777)
    site.start_nginx("server", shutil.which("nginx") or "nginx", site.write("origin.conf", ORIGIN))
    vips = f'vips = ({{ address = "{VIP}/32"; interface = "eth0"; }});'
    for name, template, more in (("proxy", BALANCER, vips), ("node", MEMBER, f'peers = ["{ADDRESSES["proxy"]}"];')):
        site.spawn(name, program, "-f", site.write(
            f"{name}.conf", template + CLUSTER, name=name, address=ADDRESSES[name], key=site.setup.files / "key",
            more=more, mirror=is_mirrored, user=member_user(site.setup.congestion_control), server=f"{SERVER}:80"))
    site.wait_listening("server")
    site.wait_vip()
    site.wait(lambda: transfer(site, ["1"], 2)[0] == 1, "the first response")


def transfer(site: Site, names: list[str], seconds: int, *options: str) -> tuple[int, float]:
    """Gets the files on one HTTP/2 connection. Returns the bytes and the seconds of the last one."""
    urls = [word for name in names for word in ("-o", os.devnull, f"https://{HOST}/{name}")]
    with inside(site.machines["client"]):
        done = subprocess.run(["curl", "-fsk", "--http2", "--noproxy", "*", "--resolve", f"{HOST}:443:{VIP}", "-m",
                               str(seconds), "-w", "%{size_download} %{time_total}\n", *options, *urls],
                              capture_output=True, text=True, check=False)
    size, elapsed = done.stdout.split()[-2:]
    return int(size), float(elapsed)


def measure(setup: Setup, case: Case, column: str, seed: int) -> float:
    """Returns Mbit/s. A download that takes longer than PATIENCE_S counts with what has arrived by then."""
    with contextlib.ExitStack() as stack:
        site = Site(setup, Route("two tiers", "client", "tiers"), stack)
        site.connect(replace(case.line, seed=seed))
        start(site, setup.programs[column], column != "not mirrored")
        if "mirror_unavailable" in ask(site.folder / "proxy.sock", "show problems json"):
            raise Failure("this build or this kernel cannot mirror connections")
        pause = ["--rate", f"{3600 // case.idle_s}/h"] if case.idle_s else []
        size, seconds = transfer(site, ["1"] * bool(pause) + [str(case.size)], PATIENCE_S, *pause)
        if size < case.size and seconds < PATIENCE_S - 1:
            raise Failure(f"{case.name}: {column}: the download ended after {size} bytes")
        return size * 8e-6 / seconds


def run(setups: list[Setup], cases: list[Case], rounds: int, jobs: int) -> bool:
    """Prints each row when it is complete. Returns whether all rows with a goal reach it."""
    columns, is_reached = list(setups[0].programs), True
    print("| Default | Download, Mbit/s |", " | ".join(columns), "| Ratio |\n|---|---|" + "---:|" * (len(columns) + 1))
    pool = ThreadPoolExecutor(jobs)
    try:
        rows = [(setup, case, [[pool.submit(measure, setup, case, column, seed) for column in columns]
                               for seed in range(rounds)]) for setup in setups for case in cases]
        for setup, case, futures in rows:
            results = [[future.result() for future in one_round] for one_round in futures]
            ratio = statistics.median(mirrored / sockets for sockets, mirrored, *_ in results)
            misses = case.has_goal and ratio < GOAL
            is_reached = is_reached and not misses
            print(f"| {setup.congestion_control} | {case.name} |", " | ".join(cell(list(c)) for c in zip(*results)),
                  f"| {ratio:.2f}{' (below the goal)' * misses} |", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return is_reached


def prepare(files: Path, aegislb: str, cases: list[Case]) -> None:
    files.chmod(0o755)
    for size in {1, *(case.size for case in cases)}:
        with open(files / str(size), "wb") as file:
            file.truncate(size)
    (files / "key").touch(0o600)
    (files / "key").write_bytes(subprocess.check_output([aegislb, "--genkey"]))
    subprocess.run(f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={HOST} "
                   f"-addext subjectAltName=DNS:{HOST} -keyout site.pem -out site.pem".split(),
                   cwd=files, check=True, capture_output=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--programs", type=Path, required=True, help="where line was built")
    parser.add_argument("--old", type=os.path.abspath, help="another aegislb, mirrored, for a column of its own")
    parser.add_argument("--only", default="", help="a regular expression that selects downloads by name")
    parser.add_argument("--rounds", type=int, default=1, help="(%(default)s)")
    parser.add_argument("--jobs", type=int, default=1, help="measurements at once, each on its own line (%(default)s)")
    parser.add_argument("--tcp", default="bbr,cubic", help="the default congestion controls to try (%(default)s)")
    options = parser.parse_args()
    programs = {"not mirrored": options.aegislb, "mirrored": options.aegislb}
    programs.update({"old": options.old} if options.old else {})
    cases = [case for case in CASES if re.search(options.only, case.name)]
    with tempfile.TemporaryDirectory(prefix="aegislb-mirror-speed-", dir="/dev/shm") as folder:
        prepare(Path(folder), options.aegislb, cases)
        setups = [Setup(Path(folder), options.programs.resolve() / "line", programs, name)
                  for name in options.tcp.split(",")]
        try:
            sys.exit(not run(setups, cases, options.rounds, options.jobs))
        except Failure as failure:
            sys.exit(f"bench-mirror-speed: {failure}")


if __name__ == "__main__":
    main()
