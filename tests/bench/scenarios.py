#!/usr/bin/python3
"""Measures compression, chunked responses, uploads, logins, connection pools and statistics, beside HAProxy, nginx and
Caddy. README explains the rows."""

import argparse
import contextlib
import fnmatch
import os
import random
import shutil
import signal
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

from bench import go_alone  # noqa: E402
from features import with_edits  # noqa: E402
from measure import Bench, is_listening  # noqa: E402
from page_load import CADDY  # noqa: E402
from peers import Peer, web_peers  # noqa: E402
from process import Failure, Process, wait_until  # noqa: E402
from report import first_line  # noqa: E402
from scenarios_configs import HASH, USER  # noqa: E402
from scenarios_workloads import CONNECTIONS, CPU, SCENARIOS, SIZE, Column, Scenario, make_files, root_of  # noqa: E402
from verdicts import figure_text  # noqa: E402

OURS = ("aegislb", "old")
UNITS = {CPU: "µs", SIZE: "bytes", CONNECTIONS: "connections"}
VERSION_OPTIONS = {"aegislb": "--version", "haproxy": "-v", "nginx": "-v", "caddy": "version"}

Peers = dict[str, Peer]  # by column
Samples = dict[str, dict[str, list[float]]]  # by figure, then by column


def chosen_peers(options: argparse.Namespace) -> Peers:
    known = web_peers(options.aegislb) | {"caddy": replace(CADDY, program=options.caddy)}
    peers = {"aegislb": known["aegislb"]}
    if options.old:
        peers["old"] = replace(known["aegislb"], program=options.old)
    for name, peer in (peers | {name: known[name] for name in ("haproxy", "nginx", "caddy")}).items():
        if not (why := peer.missing()):
            peers[name] = peer
            print(f"{name}:", first_line([peer.where(), VERSION_OPTIONS[peer.name]]))
        elif name in OURS:
            raise Failure(why)
        else:
            print(f"skipped {name}: {why}")
    return peers


@contextlib.contextmanager
def start(bench: Bench, scenario: Scenario, name: str, peer: Peer) -> Iterator[Column]:
    server_port, status_port, socket = bench.ports.free(), bench.ports.free(), bench.folder / f"{name}.sock"
    argv = [sys.executable, "-B", str(Path(__file__).resolve().with_name("scenarios_server.py")), str(server_port),
            str(root_of(bench))]
    facts = {"certificate": bench.folder / "p256.pem", "users": bench.folder / "users", "root": root_of(bench),
             "socket": socket, "status_port": status_port}
    bench.workers, cores = scenario.workers, bench.cores if scenario.workers > 1 else None
    with Process(argv, bench.load_core, bench.folder / "server.log"):
        wait_until(lambda: is_listening(server_port), "the server")
        with bench.start(with_edits(peer, scenario.edits), server_port, cores, **facts) as (proxy, port):
            yield Column(name, proxy, port, server_port, status_port, socket)


@contextlib.contextmanager
def naming(column: Column) -> Iterator[None]:
    try:
        yield
    except (Failure, OSError) as failure:
        raise Failure(f"{column.name}: {failure}") from None


def measure(bench: Bench, scenario: Scenario, peers: Peers, options: argparse.Namespace) -> Samples:
    samples: Samples = defaultdict(lambda: defaultdict(list))
    with contextlib.ExitStack() as stack:
        columns = [stack.enter_context(start(bench, scenario, name, peer))
                   for name, peer in peers.items() if peer.name in scenario.edits]
        scenario.warm_up(bench, columns, options.warm_up)
        for column in columns:
            with naming(column):
                scenario.prepare(bench, column)
        for number in range(options.rounds if scenario.has_rounds else 1):
            for column in random.Random(number).sample(columns, len(columns)):
                with naming(column):
                    for figure, value in scenario.measure(bench, column).items():
                        samples[figure][column.name].append(value)
    return samples


def comparison(scenario: Scenario, figure: str, by_name: dict[str, list[float]]) -> list[str]:
    """Returns the cells with the peer, the paired ratio and the goal."""
    wanted = scenario.against if figure == CPU else ""
    peers = [name for name in by_name if name not in OURS and wanted in ("", name)]
    if not peers:
        return ["", "", ""]
    best = min(peers, key=lambda name: median(by_name[name]))
    paired = round(median(a / b for a, b in zip(by_name["aegislb"], by_name[best])), 2)
    goal = scenario.goals.get(figure)
    return [best, f"{paired:.2f}", f"{goal:.2f} {'met' if paired <= goal else 'MISSED'}" if goal else ""]


def print_rows(scenario: Scenario, samples: Samples, names: list[str]) -> None:
    for figure, by_name in samples.items():
        unit = UNITS[figure] + (f" per {scenario.unit}" if scenario.unit else "")
        cells = [figure_text(median(by_name[name]) if name in by_name else None) for name in names]
        print("|", " | ".join([scenario.name, unit, *cells, *comparison(scenario, figure, by_name)]), "|", flush=True)


def run(scenarios: list[Scenario], options: argparse.Namespace) -> bool:
    """Returns whether every workload could be measured."""
    peers, is_complete = chosen_peers(options), True
    with Bench(".", {}) as bench:
        make_files(bench, options.scripts)
        (bench.folder / "users").write_text(f"{USER}:{HASH}\n")
        print(f"Medians of {options.rounds} rounds. The times are CPU time.\n")
        print("| Workload | Unit |", " | ".join(peers), "| Against | Paired | Goal |")
        print("|---|---|" + "---:|" * len(peers) + "---|---:|---|", flush=True)
        for scenario in scenarios:
            try:
                print_rows(scenario, measure(bench, scenario, peers, options), list(peers))
            except Failure as failure:
                print(f"{scenario.name} failed: {failure}", flush=True)
                is_complete = False
    return is_complete


def main() -> None:
    names = [scenario.name for scenario in SCENARIOS]
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Workloads: {', '.join(names)}")
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--old", type=os.path.abspath, help="another aegislb, for a column of its own")
    parser.add_argument("--caddy", default="caddy", help="(%(default)s)")
    parser.add_argument("--only", action="append", metavar="PATTERNS",
                        help="names or shell patterns, separated by commas, such as 'script-*,upload-10mb'")
    parser.add_argument("--rounds", type=int, default=5, help="(%(default)s)")
    parser.add_argument("--warm-up", type=float, default=30, metavar="SECONDS",
                        help="the longest wait for compressed responses to stop shrinking (%(default)s)")
    parser.add_argument("--scripts", type=Path, default="/usr/share/wordpress/wp-includes/js/dist", metavar="DIR",
                        help="a folder with 3 MB of *.min.js files (%(default)s)")
    options = parser.parse_args()
    patterns = ",".join(options.only or ["*"]).split(",")
    for pattern in patterns:
        if not fnmatch.filter(names, pattern):
            parser.error(f"no workload matches {pattern}; there are {', '.join(names)}")
    for program in "h2load", "curl":
        if not shutil.which(program):
            sys.exit(f"bench-scenarios: it needs {program}")
    go_alone()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        if not run([s for s in SCENARIOS if any(fnmatch.fnmatch(s.name, pattern) for pattern in patterns)], options):
            sys.exit(1)
    except Failure as failure:
        sys.exit(f"bench-scenarios: {failure}")


if __name__ == "__main__":
    main()
