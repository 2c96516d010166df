#!/usr/bin/python3
"""Counts the requests that visitors lose while one of two copies is broken, beside HAProxy. See README."""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

import half_broken_configs as configs  # noqa: E402
from half_broken import find_flaw, find_programs, parse_options  # noqa: E402
from half_broken_site import Site, keep_logs, prepare  # noqa: E402
from process import Failure  # noqa: E402

FAULTS = {"500": "Its pages give 500", "pages-hang": "Its pages hang", "db-refuses": "Its database refuses",
          "db-silent": "Its database is silent", "in-turn": "Its pages take 4 s each, in turn"}
LAYOUTS = {"pair": "The README's pair", "spread": "The pair with `spread`", "sticky": "Two servers with `sticky`",
           "plain": "Two plain servers", "haproxy": "HAProxy with `httpchk`"}
LAST_LOSS_GOALS_S = {"500": 8, "pages-hang": 25, "db-refuses": 8, "db-silent": 25}
SHARE_GOAL_PERCENT = 45


@dataclass(frozen=True)
class Cell:
    fault: str
    layout: str

    def __str__(self) -> str:
        return f"{self.fault}.{self.layout}"

    def product(self) -> str:
        return "haproxy" if self.layout == "haproxy" else "aegislb"


@dataclass(frozen=True)
class Result:
    lost: int | None = None  # None: the measurement could not run
    last_loss_s: float = 0
    share_percent: float = 0  # of the copy that gets the fault, before it
    repeated_posts: int = 0
    flaw: str = ""  # why the measurement does not count

    def __str__(self) -> str:
        figure = "" if self.lost is None else f"{self.lost} ({self.last_loss_s:.1f} s)" if self.lost else "0"
        return figure + "?" * bool(self.flaw)


def start(site: Site, layout: str) -> None:
    keys = f"{layout} = true;" if layout in ("spread", "sticky") else ""
    if layout == "haproxy":
        site.start_single("haproxy", configs.haproxy("httpchk", configs.SERVERS[:2]), servers=2)
    elif layout in ("pair", "spread"):
        site.start_pair(configs.readme_pair_node(site.folder.parent, keys))
    else:
        site.start_single("aegislb", configs.two_servers(keys), servers=2)


def measure(cell: Cell, program: str, files: Path, options: argparse.Namespace) -> Result:
    folder = files / str(cell)
    folder.mkdir()
    try:
        with Site(folder, program, cell.fault) as site:
            start(site, cell.layout)
            requests = site.load("visitors", options.seed)
            losses = [request.due_s for request in requests if request.due_s >= 0 and request.outcome != "200"]
            healthy = [request.copy == site.servers[0].pid for request in requests if request.due_s < 0]
            return Result(len(losses), max(losses, default=0), 100 * sum(healthy) / len(healthy),
                          site.repeated_posts(), find_flaw(requests))
    except (Failure, AssertionError, subprocess.TimeoutExpired) as failure:
        return Result(flaw=str(failure))
    finally:
        keep_logs(folder, options.logs)


def worst_share(results: dict[Cell, Result], layout: str) -> float | None:
    return max((result.share_percent for cell, result in results.items()
                if cell.layout == layout and result.lost is not None), key=lambda share: abs(share - 50), default=None)


def goals(results: dict[Cell, Result]) -> dict[str, bool]:
    """Returns whether each goal was met. Omits those whose measurements are missing or do not count."""
    valid = {cell: result for cell, result in results.items() if not result.flaw}
    met = {}
    for fault, seconds in LAST_LOSS_GOALS_S.items():
        pair, spread, haproxy = (valid.get(Cell(fault, layout)) for layout in ("pair", "spread", "haproxy"))
        if pair:
            met[f"{fault}.pair: the losses end within {seconds} s"] = pair.last_loss_s <= seconds
        if spread and haproxy:
            met[f"{fault}.spread: at most half of HAProxy's losses"] = 2 * (spread.lost or 0) <= (haproxy.lost or 0)
    if (share := worst_share(valid, "spread")) is not None:
        met[f"spread: each healthy copy gets {SHARE_GOAL_PERCENT} %"] = min(share, 100 - share) >= SHARE_GOAL_PERCENT
    met["aegislb delivers no POST twice"] = not any(
        result.repeated_posts for cell, result in results.items() if cell.product() == "aegislb")
    return met


def report(results: dict[Cell, Result]) -> bool:
    """Prints the table. Returns whether all measurements count and aegislb met its goals."""
    print("\nLost requests of 540, and when the last of them was sent\n")
    print("| Fault of one copy |", " | ".join(LAYOUTS.values()), "|\n|---|" + "---:|" * len(LAYOUTS))
    for fault, title in FAULTS.items():
        print(f"| {title} |", " | ".join(str(results.get(Cell(fault, layout), "")) for layout in LAYOUTS), "|")
    shares = (worst_share(results, layout) for layout in LAYOUTS)
    print("| None: each copy's share in percent |",
          " | ".join("" if share is None else f"{share:.0f} : {100 - share:.0f}" for share in shares), "|\n")
    met = goals(results)
    for goal, is_met in met.items():
        print(f"{'met' if is_met else 'MISSED':6} {goal}")
    flaws = {cell: result.flaw for cell, result in results.items() if result.flaw}
    for cell, flaw in flaws.items():
        print(f"? {cell}: {flaw}")
    return all(met.values()) and not flaws


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"A name is FAULT.LAYOUT. Faults: {', '.join(FAULTS)}."
                                                                 f" Layouts: {', '.join(LAYOUTS)}.")
    parser.add_argument("--jobs", type=int, default=7 * len(os.sched_getaffinity(0)),
                        help="measurements at once (%(default)s)")
    options = parse_options(parser)
    programs = find_programs(["aegislb", "haproxy"], options.aegislb)
    cells = [cell for fault in FAULTS for layout in LAYOUTS
             if re.search(options.only, str(cell := Cell(fault, layout))) and cell.product() in programs]
    if not cells:
        parser.error("--only selects nothing")
    with tempfile.TemporaryDirectory(prefix="aegislb-", dir="/dev/shm") as name:
        prepare(Path(name), options.aegislb)
        with ThreadPoolExecutor(options.jobs) as pool:
            results = list(pool.map(lambda cell: measure(cell, programs[cell.product()], Path(name), options), cells))
    sys.exit(0 if report(dict(zip(cells, results))) else 1)


if __name__ == "__main__":
    main()
