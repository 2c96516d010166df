#!/usr/bin/python3
"""Counts the requests that fail while a server is half broken, beside HAProxy, nginx and Caddy. See README."""

import argparse
import collections
import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

import half_broken_configs as configs  # noqa: E402
from half_broken_client import Request  # noqa: E402
from half_broken_server import BROKEN_PAGE  # noqa: E402
from half_broken_site import Site, keep_logs, prepare  # noqa: E402
from process import DESCRIPTORS, Failure  # noqa: E402

VERSION_OPTIONS = {"aegislb": "--version", "haproxy": "-v", "nginx": "-v", "caddy": "version"}
FAULTS = ("500", "hang", "slow", "weak", "page", "500-hidden", "hang-hidden")
CLUSTERS = ("tiers", "source", "pair")
CLUSTER_COST = 3  # the CPU time of a measurement with TLS and several nodes, relative to the others
LATE_S, LATE_SHARE_MAX = 0.1, 0.01


@dataclass(frozen=True)
class Row:
    layout: str
    fault: str

    def __str__(self) -> str:
        return f"{self.layout}-{self.fault}"

    def has(self, product: str, is_tuned: bool) -> bool:
        return self.layout == "single" or not is_tuned and (product == "aegislb" or self.layout == "leastconn")

    def goal_percent(self) -> int | None:
        """Clients that are bound to their server have goals in seconds, which half_broken_pair.py measures."""
        if self.fault == "page":
            return 0
        if self.layout in CLUSTERS:
            return 6 if self.layout == "tiers" else None
        return 1 if self.fault.startswith("500") else 2


ROWS = [*(Row("single", fault) for fault in FAULTS), Row("leastconn", "500"),
        *(Row(layout, fault) for layout in CLUSTERS for fault in FAULTS)]


@dataclass(frozen=True)
class Cell:
    row: Row
    product: str
    is_tuned: bool

    def __str__(self) -> str:
        return f"{self.row}.{self.product}" + "-tuned" * self.is_tuned


@dataclass(frozen=True)
class Result:
    failed_percent: float = float("nan")
    repeated_posts: int = 0
    flaw: str = ""  # why the measurement does not count

    def __str__(self) -> str:
        return (f"{self.failed_percent:.2f}" if self.failed_percent else "0") + "?" * bool(self.flaw)


def find_flaw(requests: list[Request]) -> str:
    if any(request.outcome != "200" and request.due_s + request.late_s + request.took_s < -LATE_S
           for request in requests):
        return "requests failed before the fault"
    late = [request.late_s > LATE_S for request in requests if request.due_s >= 0]
    if sum(late) > LATE_SHARE_MAX * len(late):
        return f"{sum(late)} requests started more than {LATE_S} s late; lower --jobs"
    return ""


def evaluate(cell: Cell, requests: list[Request], repeated_posts: int) -> Result:
    counted = [request for request in requests
               if request.due_s >= 0 and (cell.row.fault, request.path) != ("page", BROKEN_PAGE)]
    failed = [request for request in counted if request.outcome != "200"]
    causes = collections.Counter(f"{request.method} {request.outcome}" for request in failed)
    details = "".join(f", {cause}: {count}" for cause, count in causes.most_common())
    last = f", the last at {failed[-1].due_s:.1f} s" if failed else ""
    sys.stderr.write(f"{cell}: {len(failed)} of {len(counted)} failed{details}{last}\n")
    return Result(100 * len(failed) / len(counted), repeated_posts, find_flaw(requests))


def start(site: Site, cell: Cell) -> None:
    if cell.row.layout not in CLUSTERS:
        settings = "leastconn" if cell.row.layout == "leastconn" else "tuned" if cell.is_tuned else "default"
        site.start_single(cell.product, getattr(configs, cell.product)(settings))
    elif cell.row.layout == "pair":
        site.start_pair(configs.pair_node(site.folder.parent))
    else:
        site.start_tiers("source" if cell.row.layout == "source" else "roundrobin")


def measure(cell: Cell, program: str, files: Path, options: argparse.Namespace) -> Result:
    folder = files / str(cell)
    folder.mkdir()
    try:
        with Site(folder, program, cell.row.fault) as site:
            start(site, cell)
            return evaluate(cell, site.load("crowd", options.seed), site.repeated_posts())
    except (Failure, AssertionError, subprocess.TimeoutExpired) as failure:
        return Result(flaw=str(failure))
    finally:
        keep_logs(folder, options.logs)


def measure_all(cells: list[Cell], programs: dict[str, str], options: argparse.Namespace) -> dict[Cell, Result]:
    results: dict[Cell, Result] = {}
    with tempfile.TemporaryDirectory(prefix="aegislb-", dir="/dev/shm") as name:
        prepare(Path(name), options.aegislb)
        for is_cluster, jobs in ((False, options.jobs), (True, max(1, options.jobs // CLUSTER_COST))):
            group = [cell for cell in cells if (cell.row.layout in CLUSTERS) == is_cluster]
            with ThreadPoolExecutor(jobs) as pool:
                results.update(zip(group, pool.map(
                    lambda cell: measure(cell, programs[cell.product], Path(name), options), group)))
    return results


def verdict(row: Row, result: Result | None) -> str:
    if not result or result.flaw:
        return "not judged"
    if (goal := row.goal_percent()) is None:
        return "none"
    return f"{goal}, " + ("met" if result.failed_percent <= goal else "MISSED")


def report(results: dict[Cell, Result], products: list[str]) -> bool:
    """Prints the table. Returns whether all measurements count and aegislb met its goals."""
    verdicts = {cell.row: verdict(cell.row, results.get(Cell(cell.row, "aegislb", False))) for cell in results}
    print("\nFailed requests in percent, by default -> tuned\n")
    print("| Row |", " | ".join(products), "| Goal |\n|---|" + "---:|" * len(products) + "---|")
    for row, text in verdicts.items():
        figures = [" -> ".join(str(result) for cell, result in results.items()
                               if (cell.row, cell.product) == (row, product)) for product in products]
        print(f"| {row} |", " | ".join(figures), f"| {text} |")
    repeats = {cell: result.repeated_posts for cell, result in results.items() if result.repeated_posts}
    print("\nPOSTs delivered twice:", ", ".join(f"{count} in {cell}" for cell, count in repeats.items()) or "none")
    flaws = {cell: result.flaw for cell, result in results.items() if result.flaw}
    for cell, flaw in flaws.items():
        print(f"? {cell}: {flaw}")
    has_missed = any("MISSED" in text for text in verdicts.values())
    return not (flaws or has_missed or any(cell.product == "aegislb" for cell in repeats))


def find_programs(products: list[str], aegislb: str) -> dict[str, str]:
    """Prints each product's version."""
    programs = {}
    for name in products:
        if program := aegislb if name == "aegislb" else shutil.which(name):
            programs[name] = program
            version = subprocess.check_output([program, VERSION_OPTIONS[name]], stderr=subprocess.STDOUT, text=True)
            print(f"{name}: {version.splitlines()[0]}", flush=True)
        else:
            print(f"bench-half-broken: {name} is not installed", file=sys.stderr)
    return programs


def parse_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds the options that half_broken_pair.py has too, and prepares the process."""
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--only", default="", help="a regular expression that selects measurements by name")
    parser.add_argument("--seed", type=int, default=1, help="for the requests' times, methods and pages (%(default)s)")
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep configurations, logs and each request's result")
    options = parser.parse_args()
    if os.getuid() != 0:
        parser.error("network namespaces need root")
    resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))
    return options


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Rows: " + ", ".join(map(str, ROWS)))
    parser.add_argument("--peers", default=",".join(VERSION_OPTIONS), help="the products to measure (%(default)s)")
    parser.add_argument("--no-tuned", action="store_true", help="measure only the defaults")
    parser.add_argument("--jobs", type=int, default=6 * len(os.sched_getaffinity(0)),
                        help=f"measurements at once; a cluster counts as {CLUSTER_COST} (%(default)s)")
    options = parse_options(parser)
    if unknown := set(options.peers.split(",")) - set(VERSION_OPTIONS):
        parser.error(f"unknown peer {unknown.pop()}")
    programs = find_programs(options.peers.split(","), options.aegislb)
    cells = [Cell(row, product, is_tuned) for row in ROWS if re.search(options.only, str(row)) for product in programs
             for is_tuned in ([False] if options.no_tuned else [False, True]) if row.has(product, is_tuned)]
    if not cells:
        parser.error("--only and --peers select nothing")
    sys.exit(0 if report(measure_all(cells, programs, options), list(programs)) else 1)


if __name__ == "__main__":
    main()
