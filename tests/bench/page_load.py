#!/usr/bin/python3
"""Measures single page loads with pauses between them, beside HAProxy, nginx and Caddy. README explains the rows."""

import argparse
import contextlib
import os
import random
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

from bench import ALONE, go_alone  # noqa: E402
from features import BROWSER, with_edits  # noqa: E402
from harness.lab import Machine, inside, ip_batch  # noqa: E402
from measure import Bench, is_listening  # noqa: E402
from page_load_client import KEY_EXCHANGE, Visit  # noqa: E402
from peers import Peer, web_peers  # noqa: E402
from process import Failure, Process, wait_until  # noqa: E402
from report import first_line  # noqa: E402

# A document of 45 KB and 30 assets, 845 KB in all.
SIZES_KB = [45, 180, 120, 90, 60, 50, 40, 35, 30, 25, 22, 20, 18, 16, 14, 12, 10,
            9, 8, 7, 6, 5, 5, 4, 3, 3, 2, 2, 2, 1, 1]
FILES = {f"/page/{i}.js" if i else "/page/index.html": random.Random(i).randbytes(1000 * size)
         for i, size in enumerate(SIZES_KB)}
READING_S, CLOSED_S = 0.5, 0.3  # the pauses before and after the client closes
WARM_UP = 2
NEAR, FAR, ROUND_TRIP_MS = "10.10.10.10", "10.10.10.2", 40
IDLE_S = 10
UNITS = {"CPU": "µs", "CPU above idle": "µs", "first byte": "ms", "last byte": "ms"}

ORIGIN = """daemon off; master_process off; user root; pid pid; events {{}}
http {{ access_log off; root .; keepalive_requests 1000000; keepalive_timeout 1h; sendfile on; tcp_nopush on;
    {temporary} server {{ listen 127.0.0.1:{port}; }} }}"""

CADDY = Peer("caddy", "caddy", """{{
    admin off
    auto_https off
}}
:{port} {{
    tls {certificate} {certificate}
    log {{
        output file {folder}/access.log
    }}
    reverse_proxy 127.0.0.1:{server}
}}
""", lambda p, conf, *_: ["env", f"HOME={conf.parent}", p, "run", "--adapter", "caddyfile", "--config", conf], {})

Samples = dict[str, dict[str, list[float]]]  # by figure, then by column


def columns(aegislb: str, old: str | None, wanted: list[str]) -> list[Peer]:
    """Returns the balancers with the settings of B1, listening on all addresses."""
    known = {name: with_edits(peer, BROWSER) for name, peer in web_peers(aegislb).items()}
    known = {name: replace(peer, template=peer.template.replace("127.0.0.1:{port}", "0.0.0.0:{port}"))
             for name, peer in known.items()} | {"caddy": CADDY}
    chosen = [known["aegislb"], *([replace(known["aegislb"], name="old", program=old)] if old else [])]
    for name in wanted:
        if why := known[name].missing():
            print(f"skipped {name}: {why}")
        else:
            chosen.append(known[name])
    return chosen


@contextlib.contextmanager
def origin(bench: Bench) -> Iterator[int]:
    """Yields the port of a server that has the page."""
    port = bench.ports.free()
    (bench.folder / "page").mkdir()
    for path, body in FILES.items():
        (bench.folder / path[1:]).write_bytes(body)
    temporary = "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (bench.folder / "origin.conf").write_text(ORIGIN.format(port=port, temporary=temporary))
    argv = ["nginx", "-e", "stderr", "-p", str(bench.folder), "-c", "origin.conf"]
    with Process(argv, bench.load_core, bench.folder / "origin.log"):
        wait_until(lambda: is_listening(port), "the server")
        yield port


@contextlib.contextmanager
def far_client(bench: Bench, congestion_control: str) -> Iterator[Machine]:
    """Yields a machine at the far end of a line of 200 Mbit/s."""
    argv = [str(bench.programs / "line"), "near", "far", "200", str(ROUND_TRIP_MS), "0", "0", "1", "0"]
    with Process(argv, bench.load_core, bench.folder / "line.log") as line, contextlib.ExitStack() as stack:
        if not line.popen.stdout.readline():
            raise Failure("the line did not start: it needs root and /dev/net/tun")
        machine = Machine()
        stack.callback(machine.end)
        ip_batch(f"link set far netns {machine.holder.pid}", "link set near up txqueuelen 20000",
                 f"address add {NEAR}/24 dev near noprefixroute",
                 f"route add {FAR} dev near congctl {congestion_control}")
        with inside(machine):
            ip_batch("link set far up", f"address add {FAR}/24 dev far")
        yield machine


def load_page(proxy: Process, address: tuple[str, int]) -> dict[str, float]:
    """The CPU time includes both pauses, in which a balancer writes its log, frees memory and runs its timers."""
    with Visit(address, FILES) as visit:
        before, began = proxy.cpu_ns(), time.monotonic()
        times = visit.load()
        time.sleep(READING_S)
    time.sleep(CLOSED_S)
    return {"CPU": (proxy.cpu_ns() - before) / 1000, "seconds": time.monotonic() - began,
            "first byte": times.first_byte, "last byte": times.last_byte}


def idle_us_per_s(proxies: dict[str, tuple[Process, int]]) -> dict[str, float]:
    time.sleep(2)  # for the last lines of a buffered log
    before = {name: proxy.cpu_ns() for name, (proxy, _) in proxies.items()}
    time.sleep(IDLE_S)
    return {name: (proxy.cpu_ns() - before[name]) / 1000 / IDLE_S for name, (proxy, _) in proxies.items()}


def measure(proxies: dict[str, tuple[Process, int]], host: str, rounds: int) -> Samples:
    samples: Samples = defaultdict(lambda: defaultdict(list))
    for number in range(-WARM_UP, rounds):
        for name in random.Random(number).sample(list(proxies), len(proxies)):
            proxy, port = proxies[name]
            try:
                figures = load_page(proxy, (host, port))
            except (Failure, OSError) as failure:
                raise Failure(f"{name}: {failure}") from None
            for figure, value in figures.items() if number >= 0 else ():
                samples[figure][name].append(value)
    for name, rate in idle_us_per_s(proxies).items():
        samples["CPU above idle"][name] = [cpu - rate * seconds
                                           for cpu, seconds in zip(samples["CPU"][name], samples["seconds"][name])]
    return samples


def print_rows(place: str, samples: Samples, names: list[str]) -> None:
    for figure, unit in UNITS.items():
        by_name = samples[figure]
        cells = [f"{median(by_name[name]):,.{2 if unit == 'ms' else 0}f}" for name in names]
        best = min((by_name[name] for name in names if name not in ("aegislb", "old")), key=median, default=[])
        paired = f"{median(a / b for a, b in zip(by_name['aegislb'], best)):.2f}" if best else ""
        print(f"| {place}, {figure} | {unit} |", " | ".join([*cells, paired]), "|", flush=True)


def run(options: argparse.Namespace) -> None:
    peers = columns(options.aegislb, options.old, [name for name in options.peers.split(",") if name])
    names = [peer.name for peer in peers]
    for peer in peers:
        print(f"{peer.name}:", first_line([peer.where(), {"haproxy": "-v", "nginx": "-v", "caddy": "version"}.get(
            peer.name, "--version")]))
    print(f"Medians of {options.rounds} page loads with TLS 1.3, {KEY_EXCHANGE} and a P-256 certificate\n")
    print("| Row | Unit |", " | ".join(names), "| Paired |\n|---|---|" + "---:|" * (len(names) + 1))
    with Bench(options.programs, {}) as bench, origin(bench) as server, contextlib.ExitStack() as stack:
        proxies = {peer.name: stack.enter_context(bench.start(peer, server, certificate=bench.folder / "p256.pem"))
                   for peer in peers}
        if options.only != "far":
            print_rows("Loopback", measure(proxies, "127.0.0.1", options.rounds), names)
        if options.only != "loopback":
            with far_client(bench, options.tcp) as machine, inside(machine):
                print_rows(f"{ROUND_TRIP_MS} ms", measure(proxies, NEAR, options.rounds), names)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--programs", type=Path, required=True, help="where line was built")
    parser.add_argument("--old", type=os.path.abspath, help="another aegislb, for a column of its own")
    parser.add_argument("--peers", default="haproxy,nginx,caddy", help="(%(default)s)")
    parser.add_argument("--only", choices=["loopback", "far"], help="measure at one distance only")
    parser.add_argument("--rounds", type=int, default=25, help="page loads of each balancer (%(default)s)")
    parser.add_argument("--tcp", default="cubic", help="the balancer's congestion control on the line (%(default)s)")
    options = parser.parse_args()
    if unknown := set(options.peers.split(",")) - {"", "haproxy", "nginx", "caddy"}:
        parser.error(f"unknown peer {unknown.pop()}")
    go_alone()
    if ALONE not in os.environ:
        sys.exit("bench-page-load: the balancers listen on all addresses, so it needs a network namespace")
    try:
        run(options)
    except Failure as failure:
        sys.exit(f"bench-page-load: {failure}")


if __name__ == "__main__":
    main()
