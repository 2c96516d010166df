#!/usr/bin/python3
"""Measures the CPU and the memory of connection mirroring, beside HAProxy with splicing. README explains the rows."""

import argparse
import contextlib
import json
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from process import Failure, Process, wait_until

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

GIB, SHORT_CONNECTIONS, IDLE_CONNECTIONS, BATCH = 1 << 30, 1000, 5000, 250
BULK = f"hello=517,first={GIB},rounds=1,message={GIB},answer=1"
SHORT, SHORT_ROUNDS, HELD_CONNECTIONS = "hello=517,first=1024", 15, 100
DIRECT, HAPROXY, SOCKETS, MIRROR = "direct", "haproxy, splicing", "aegislb, mirror off", "aegislb, mirror on"
ROUTED = "plain IP forwarding"
CORES = sorted(os.sched_getaffinity(0))
NO_RESETS = "table inet t { chain c { type filter hook output priority 0; tcp flags rst drop; }; }"
HAPROXY_CONF = """
global
    nbthread 1
    tune.pipesize 1048576
    maxconn 9000
    maxpipes 256
defaults
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h
    option splice-request
    option splice-response
frontend https
    bind :443 defer-accept backlog 4096
    tcp-request inspect-delay 5s
    tcp-request content accept if { req.ssl_hello_type 1 }
    default_backend app
backend app
    server s 10.10.10.103:9000
"""


def busy_seconds() -> float:
    """Returns a clock that advances while any core works. The kernel measures idle time, but only samples the rest."""
    rows = [line.split() for line in Path("/proc/stat").read_text().splitlines() if line.startswith("cpu")]
    idle, iowait, steal = (int(rows[0][column]) for column in (4, 5, 8))
    return time.monotonic() * (len(rows) - 1) - (idle + iowait + steal) / os.sysconf("SC_CLK_TCK")


def slab_bytes() -> int:
    time.sleep(2)  # closed sockets are freed after an RCU grace period
    rows = [line.split() for line in Path("/proc/slabinfo").read_text().splitlines()[2:]]
    return sum(int(row[1]) * int(row[3]) for row in rows)


def anonymous_bytes(pid: int) -> int:
    return 1024 * int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


def map_bytes_per_slot(pid: int) -> float:
    """Returns the memory of the process's empty eBPF maps, divided by the capacity of the largest array."""
    maps = []
    for path in Path(f"/proc/{pid}/fdinfo").iterdir():
        with contextlib.suppress(OSError):
            maps.append(dict(re.findall(r"(\w+):\s+(\d+)", path.read_text())))
    slots = [int(m["max_entries"]) for m in maps if m.get("map_type") == "2"]
    return sum(int(m["memlock"]) for m in maps if "map_type" in m) / max(slots) if slots else 0


def wait_for_load(load: Process, counters: dict[str, int]) -> float:
    """Adds its bytes to the counters, and returns its duration."""
    result = json.loads(load.popen.stdout.readline() or "{}")
    if result.get("failed") != 0:
        raise Failure(f"the client reports {result}")
    for key in counters:
        counters[key] += result[key]
    return float(result["seconds"])


def added_cpu(variants: list[str], measure: Callable[[str], float], rounds: int) -> dict[str, list[float]]:
    """Returns each round's CPU seconds: the total for DIRECT, and the difference from it for the others."""
    samples: dict[str, list[float]] = {variant: [] for variant in variants}
    for number in range(rounds):
        taken = {variant: measure(variant) for variant in random.Random(number).sample(variants, len(variants))}
        for variant in variants:
            samples[variant].append(taken[variant] - (variant != DIRECT) * taken[DIRECT])
    return samples


class Bench:
    def __init__(self, programs: Path, folder: Path, has_one_core: bool):
        from harness import lab
        from harness.labs.cluster import mirror_lab
        self.programs, self.folder, self.inside, self.lab = programs, folder, lab.inside, mirror_lab
        self.has_one_core = has_one_core

    def bed(self, balancers: int) -> Any:
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        return self.lab.Bed(folder, balancers, cluster=True, start=False, workers=1, access="off")

    def spawn(self, bed: Any, machine: str, cores: list[int], *argv: Any) -> Process:
        with self.inside(bed.machine(machine)):
            return Process(list(map(str, argv)), set(cores), self.folder / f"{machine}.log", stdin=subprocess.PIPE)

    @contextlib.contextmanager
    def balancer(self, bed: Any, variant: str, after: str) -> Iterator[tuple[str, int, list[int]]]:
        """Yields the address and the port to connect to, and the balancers' processes."""
        if variant == DIRECT:
            yield bed.server, self.lab.SERVER_PORT, []
        elif variant == ROUTED:
            ends = {"client": bed.server, "server": f"10.10.10.{bed.network.addresses['client']}"}
            self.lab.sysctl(bed.machine("lb-01"), **{"ip_forward": 1, "conf/all/send_redirects": 0,
                                                     "conf/eth0/send_redirects": 0})
            for name, peer in ends.items():
                bed.ip(name, f"route add {peer} via {bed.first.address}")
            yield bed.server, self.lab.SERVER_PORT, []
            for name, peer in ends.items():
                bed.ip(name, f"route del {peer}")
        elif variant == HAPROXY:
            (self.folder / "haproxy.cfg").write_text(HAPROXY_CONF)
            with self.spawn(bed, "lb-01", CORES, "haproxy", "-db", "-f", "haproxy.cfg") as haproxy:
                wait_until(lambda: ":443" in bed.run("lb-01", "ss", "-Hltn"), "haproxy")
                yield bed.first.address, 443, [haproxy.popen.pid]
        else:
            nodes = bed.start(mirror=f'mirror = true; mirror_after = "{after}";' if variant == MIRROR else "")
            yield bed.address, 443, [node.pid for node in nodes]
            for node in nodes:
                node.end()

    @contextlib.contextmanager
    def sink(self, bed: Any, exchange: str) -> Iterator[dict[str, int]]:
        """Yields counters for load(), which must equal the server's in the end."""
        client = {"sent": 0, "received": 0}
        with self.spawn(bed, "server", CORES[-1:], self.programs / "sink", f"--exchange={exchange}", "--seconds=3600",
                        f"--port={self.lab.SERVER_PORT}") as sink:
            sink.popen.stdout.readline()
            yield client
            server = json.loads(sink.popen.communicate("")[0])
        if (client["sent"], client["received"]) != (server["received"], server["sent"]):
            raise Failure(f"the client counted {client}, and the server {server}")

    def load(self, bed: Any, address: str, port: int, exchange: str, *options: str) -> Process:
        return self.spawn(bed, "client", CORES[-1:] if self.has_one_core else CORES[:1], self.programs / "load",
                          f"--address={address}", f"--port={port}", f"--exchange={exchange}", "--parallel=16", *options)

    @contextlib.contextmanager
    def bed_for_load(self) -> Iterator[Any]:
        with self.bed(1) as bed:
            bed.listener.close()
            for name in ("client", "lb-01", "server"):
                self.lab.sysctl(bed.machine(name), tcp_max_tw_buckets=0)
            yield bed

    def bulk_cpu(self, bed: Any, variant: str) -> float:
        """Returns the machine's CPU seconds for one transfer."""
        with self.sink(bed, BULK) as counters, self.balancer(bed, variant, "10ms") as (address, port, _):
            before = busy_seconds()
            with self.load(bed, address, port, BULK, "--connections=1") as load:
                if variant == MIRROR:
                    time.sleep(0.1)
                    wait_until(bed.first.mirrored, "the switch", 1)
                wait_for_load(load, counters)
                return busy_seconds() - before

    @contextlib.contextmanager
    def short_rounds(self, variant: str) -> Iterator[Callable[[], float]]:
        """Yields a function that returns the CPU seconds of one round. Some other connections stay open meanwhile,
        because an empty table of mirrored connections is cheaper to search."""
        with (self.bed_for_load() as bed, self.sink(bed, SHORT) as counters,
              self.balancer(bed, variant, "1s") as (address, port, pids),
              self.load(bed, address, port, SHORT, f"--connections={HELD_CONNECTIONS}", "--hold",
                        "--seconds=3600") as held):
            def one_round() -> float:
                before = busy_seconds()
                with self.load(bed, address, port, SHORT, f"--connections={SHORT_CONNECTIONS}") as load:
                    elapsed = wait_for_load(load, counters)
                    return elapsed if self.has_one_core else busy_seconds() - before

            wait_for_load(held, counters)
            if variant == MIRROR:
                wait_until(lambda: len(bed.first.mirrored()) == HELD_CONNECTIONS, "the switch")
            for pid in pids if self.has_one_core else []:
                for thread in map(int, os.listdir(f"/proc/{pid}/task")):
                    with contextlib.suppress(ProcessLookupError):  # a background thread has just ended
                        os.sched_setaffinity(thread, CORES[-1:])
            one_round()
            yield one_round

    def leave_idle(self, bed: Any, variant: str, address: str, first: int) -> None:
        """Opens a batch of connections, and discards the sockets of their clients and servers."""
        with contextlib.ExitStack() as batch:
            outer, bed.stack = bed.stack, batch
            links = [bed.open(443, address=address, source=("", 10_000 + first + i)) for i in range(BATCH)]
            bed.stack = outer
            time.sleep(0.25)  # for delayed acknowledgments
            if variant == MIRROR:  # `show sess` would leave its freed list in the heap, 200 bytes per connection
                bed.wait_replicated(first + BATCH)
            for link in links:
                self.lab.forget(link.client)
                self.lab.forget(link.server)

    def memory(self, variant: str) -> list[tuple[float, float, float]]:
        """Returns each balancer's bytes per idle connection: in the process, in slab objects and in the maps."""
        with self.bed(2 if variant == MIRROR else 1) as bed, self.balancer(bed, variant, "100ms") as (address, _, pids):
            for name in ("client", "server"):  # a reset in response to a probe would end the connection
                bed.run(name, "nft", "-f", "-", input=NO_RESETS)
            maps = [map_bytes_per_slot(pid) for pid in pids]
            self.leave_idle(bed, variant, address, 0)
            slab, before = slab_bytes(), [anonymous_bytes(pid) for pid in pids]
            for first in range(BATCH, BATCH + IDLE_CONNECTIONS, BATCH):
                self.leave_idle(bed, variant, address, first)
            slab_share = (slab_bytes() - slab) / len(pids)
            grown = [anonymous_bytes(pid) - size for pid, size in zip(pids, before)]
            if variant != HAPROXY and len(bed.first.sessions()) != BATCH + IDLE_CONNECTIONS:
                raise Failure(f"{variant}: idle connections have ended")
            return [(size / IDLE_CONNECTIONS, slab_share / IDLE_CONNECTIONS, fixed) for size, fixed in zip(grown, maps)]


def print_cpu(title: str, samples: dict[str, list[float]], scale: float) -> dict[str, float]:
    print(f"\n{title:<44}{'median':>10}   range")
    for variant, values in samples.items():
        name = "direct, in total" if variant == DIRECT else f"added by {variant}"
        print(f"  {name:<42}{statistics.median(values) * scale:>10.1f}   "
              f"{min(values) * scale:.1f} to {max(values) * scale:.1f}")
    return {variant: statistics.median(values) for variant, values in samples.items()}


def judge(title: str, value: float, goal: float) -> bool:
    before = busy_seconds()
    time.sleep(1)
    verdict = "met" if 0 < value <= goal else "MISSED"
    if (others := busy_seconds() - before) > 0.2:
        verdict = f"NOT JUDGED, because other processes use {others:.1f} cores"
    print(f"  {title:<42}{value:>10.4g}   goal {goal}: {verdict}", flush=True)
    return verdict == "met"


def bulk(bench: Bench, rounds: int) -> bool:
    with bench.bed_for_load() as bed:
        samples = added_cpu([DIRECT, ROUTED, HAPROXY, SOCKETS, MIRROR], lambda v: bench.bulk_cpu(bed, v), rounds)
    medians = print_cpu("bulk: CPU in ms per GiB", samples, 1000 / 2)
    return judge("mirror on / haproxy", round(medians[MIRROR] / medians[HAPROXY], 2), 0.5)


def short(bench: Bench, rounds: int) -> bool:
    """Each variant has its own network and keeps running, so that the rounds can be short and close together."""
    with contextlib.ExitStack() as stack:
        run = {v: stack.enter_context(bench.short_rounds(v)) for v in (DIRECT, HAPROXY, SOCKETS, MIRROR)}
        samples = added_cpu(list(run), lambda v: run[v](), SHORT_ROUNDS * rounds)
    medians = print_cpu("short: CPU in us per connection", samples, 1e6 / SHORT_CONNECTIONS)
    extra = [on - off for on, off in zip(samples[MIRROR], samples[SOCKETS])]
    resampled = [statistics.median(random.Random(seed).choices(extra, k=len(extra))) for seed in range(1000)]
    low, *_, high = (1 + value / medians[SOCKETS] for value in statistics.quantiles(resampled, n=40))
    print(f"  {len(extra)} rounds; 95 % confidence interval of the ratio: {low:.3f} to {high:.3f}")
    return judge("mirror on / mirror off", round(1 + statistics.median(extra) / medians[SOCKETS], 3), 1.05)


def memory(bench: Bench, _: int) -> bool:
    print(f"\n{'memory: bytes per idle connection':<44}{'total':>10}   process + slab + maps")
    rows = [parts for variant in (HAPROXY, SOCKETS, MIRROR) for parts in bench.memory(variant)]
    for name, parts in zip((HAPROXY, SOCKETS, MIRROR, "its standby"), rows):
        print(f"  {name:<42}{sum(parts):>10.0f}   {' + '.join(f'{part:.0f}' for part in parts)}")
    return judge("mirror on", round(max(map(sum, rows[2:]))), 1024)


def main() -> int:
    rows = {row.__name__: row for row in (bulk, short, memory)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--aegislb", default="aegislb", help="the program to measure")
    parser.add_argument("--programs", type=Path, required=True, help="where load and sink were built")
    parser.add_argument("--only", choices=rows, help="measure one row")
    parser.add_argument("--rounds", type=int, default=9, help="rounds of bulk; short has 15 times as many (9)")
    parser.add_argument("--one-core", action="store_true", help="for short: run everything on one core, and time it")
    options = parser.parse_args()
    os.environ["AEGISLB"] = options.aegislb  # the harness reads it on import
    with tempfile.TemporaryDirectory(prefix="aegislb-mirror-") as folder:
        bench = Bench(options.programs.resolve(), Path(folder), options.one_core)
        try:
            return not all([row(bench, options.rounds) for name, row in rows.items() if options.only in (None, name)])
        except (Failure, unittest.SkipTest) as failure:
            sys.exit(f"bench-mirror: {failure}")


if __name__ == "__main__":
    sys.exit(main())
