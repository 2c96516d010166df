#!/usr/bin/python3
"""Count aegislb's user-space instructions per connection or request with callgrind.

Each workload runs twice, short and long. The difference between the two totals excludes start-up, warm-up and
shutdown, and for requests the TLS handshakes. Ratios are relative to the first binary.
"""

import argparse
import contextlib
import re
import shutil
import signal
import socket
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

from bench import go_alone
from growth import GROWTHS, Grown, Setting, allow_descriptors
from http_clients import Web
from http_measure import measure_http
from measure import Bench
from peers import Peer, known_peers, web_peers
from process import Failure, valgrind_settings
from workloads import WORKLOADS, Workload

# Workload name: its unit, and the sizes of the short and long runs as fractions of the full workload.
RUNS = {
    "W1": ("connection", 0.02, 0.145),
    "W1c": ("connection", 0.02, 0.145),
    "W1s": ("connection", 0.02, 0.145),
    "W1n": ("connection", 0.02, 0.145),
    "W1h": ("connection", 0.02, 0.145),
    "W3": ("round trip", 0.01, 0.06),
    "W5r": ("connection", 0.011, 0.043),
    "W5e": ("connection", 0.008, 0.028),
    "W5R": ("connection", 0.008, 0.028),
    "W6": ("request", 0.002, 0.027),
    "W7": ("request", 0.004, 0.029),
    "W8": ("GiB", 0.002, 0.012),
    "B1": ("request", 0.01, 0.05),
    "B2": ("request", 0.02, 0.07),
    "B3": ("request", 0.02, 0.07),
    "T1": ("connection", 0.02, 0.145),
    "T3": ("round trip", 0.01, 0.06),
    "S1": ("request", 0.002, 0.027),
    "M1": ("request", 0.002, 0.027),
    "changing-url": ("request", 0.02, 0.07),
    "changing-body": ("request", 0.02, 0.07),
    "below-min-length": ("request", 0.05, 0.3),
}

# Variants of B2 whose responses are not `private`, but whose compressed form is never worth remembering.
PUBLIC = Web("", "browser", 16, requests=8000, size=20000, grows="requests", feature="browser_gzip", is_public=True)
UNREPEATED = [
    replace(PUBLIC, name="changing-url", changes=("url", "body"), connections=1),  # connections would share URLs
    replace(PUBLIC, name="changing-body", changes=("body",)),
    replace(PUBLIC, name="below-min-length", size=1000),
]

# Variants of W1 in a cluster. The first server is the node's own TLS listener, which announces 1,000 other hosts. In
# W1h the announcement rules it out for each connection. In W1n, routing by host is off and its weight is 0.
CLUSTERED = {"W1n": ("false", 0), "W1h": ("true", 1)}
GROWN = {row.name: row for row in GROWTHS if row.name in ("G1", "G2", "G3", "G5", "G6")}


class Member(Peer):
    def is_ready(self, port: int) -> bool:
        """Test whether the node has made its first announcement."""
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as s:
            s.connect(self.more["socket"])
            s.sendall(b"show services\n")
            return b"host-0.example" in s.makefile("rb").read()
        return False


def in_cluster(peer: Peer, bench: Bench, route_by_host: str, weight: int) -> Peer:
    """Return a peer that is a cluster member and has two more servers. The twin leaves a choice to make."""
    keys, port = bench.folder / "cluster.key", bench.ports.free()
    keys.touch(0o600)
    keys.write_bytes(subprocess.check_output([peer.program, "--genkey"]))
    hosts = ", ".join(f'"host-{i}.example"' for i in range(1000))
    listener = f"""{{ name = "tls"; mode = "http"; bind = ["127.0.0.1:{port}"];
        tls = {{ certificates = ["{bench.folder}/p256.pem"]; }};
        routes = ( {{ host = [{hosts}]; respond = {{ body = ""; }}; }} ); }},"""
    server = f"""route_by_host = {route_by_host};
        servers = ( {{ name = "own"; address = "127.0.0.1:{port}"; weight = {weight}; }},"""
    cluster = f"""cluster = {{ name = "bench"; bind = "127.0.0.1:{bench.ports.free()}"; keys = "{keys}";
        profile = "slow"; }};"""
    template = peer.template.replace("listeners = (", "listeners = ( {listener}")
    template = template.replace("servers = (", '{own} {{ name = "twin"; address = "127.0.0.1:{server}"; }},')
    template = template.replace("{folder}/aegislb.sock", "{socket}") + "{cluster}"
    more = dict(listener=listener, own=server, cluster=cluster, socket=f"{bench.folder}/member.sock")
    return Member(peer.name, peer.program, template, peer.argv, more)


def callgrind(profile: Path, command: list[str]) -> list[str]:
    """Wrap the command `aegislb -f FILE`, and adapt FILE.

    The keeper would overwrite a common profile, so each process has its own. `profile` links to the serving process's.
    """
    with open(command[-1], "a") as configuration:
        configuration.write(valgrind_settings(command[0]))
    return ["sh", "-c", 'ln -sf "$0.pid$$" "$0" && exec "$@"', str(profile),
            "valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", f"--callgrind-out-file={profile}.pid%p", *command]


def under_callgrind(peer: Peer, profile: Path) -> Peer:
    """Return a peer whose command runs under callgrind and writes `profile` on exit."""
    return replace(peer, argv=lambda *args: callgrind(profile, peer.argv(*args)))


class GrownUnderCallgrind(Grown):
    def __init__(self, binary: str, setting: Setting, profile: Path):
        super().__init__(binary, setting)
        self.profile = profile

    def command(self, *args: Any, **facts: Any) -> list[str]:
        return callgrind(self.profile, super().command(*args, **facts))


def total_instructions(bench: Bench, binary: str, name: str, workload: Workload | Web, profile: Path,
                       setting: Setting | None) -> int:
    """Run one workload and return the instructions that all threads executed from start to exit."""
    profile.write_text("")
    if setting and isinstance(workload, Web):
        measure_http(bench, GrownUnderCallgrind(binary, setting, profile), workload)
    elif setting:
        bench.measure(GrownUnderCallgrind(binary, setting, profile), workload, held=setting.held)
    elif isinstance(workload, Web):
        measure_http(bench, under_callgrind(web_peers(binary)["aegislb"], profile), workload)
    else:
        peer = next(peer for peer in known_peers(binary, bench.programs) if peer.name == "aegislb")
        if name in CLUSTERED:
            peer = in_cluster(peer, bench, *CLUSTERED[name])
        bench.measure(under_callgrind(peer, profile), workload)
    profile.resolve().replace(profile)
    for other in profile.parent.glob(f"{profile.name}.pid*"):
        other.unlink()
    total = re.search(r"^totals: (\d+)$", profile.read_text(), re.MULTILINE)
    if not total:
        raise Failure(f"callgrind wrote no complete profile for {binary}")
    return int(total[1])


def instructions_per_unit(bench: Bench, binary: str, name: str, profile: Path,
                          setting: Setting | None = None) -> float:
    """Return the cost of one more connection or request. Leave the long run's data in `profile`."""
    known = cast(list[Workload | Web], [*WORKLOADS, *UNREPEATED])
    workload = next(w for w in known if w.name == ("W1" if name in CLUSTERED else name))
    if isinstance(workload, Web):
        workload = replace(workload.counted(), warm=False)  # The subtraction covers the warm-up.
        if name == "S1":  # With more clients, the number of handshakes with the server depends on timing.
            workload = replace(workload, connections=1)
    short, long = (workload.sized(fraction) for fraction in RUNS[name][1:])
    short_total = total_instructions(bench, binary, name, short, profile, setting)
    long_total = total_instructions(bench, binary, name, long, profile, setting)
    return float((long_total - short_total) / (long.units() - short.units()))


def print_growth(bench: Bench, binary: str, name: str, profiles: Path) -> None:
    """Print a workload's cost under two settings. The ratio is relative to the first."""
    row, counts = GROWN[name], list[float]()
    allow_descriptors(30000)
    for word, setting in zip(row.words, (row.little, row.much)):
        counts.append(instructions_per_unit(bench, binary, row.of, profiles / f"{name}.{len(counts) + 1}", setting))
        print(f"{name:16} {word:14}  {counts[-1]:13,.0f}  {counts[-1] / counts[0]:.3f}  {binary}", flush=True)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", nargs="+", metavar="BINARY", help="aegislb binaries built with the same flags")
    parser.add_argument("--programs", type=Path, default=Path(__file__).parent, metavar="DIR",
                        help="directory that holds the built load, sink, ask and answer")
    parser.add_argument("--only", choices=[*RUNS, *GROWN], action="append", help="run this workload; may be repeated")
    parser.add_argument("--profiles", type=Path, metavar="DIR",
                        help="keep profiles for callgrind_annotate: DIR/W1.1 is W1 on the first binary")
    args = parser.parse_intermixed_args()
    tools = [str(args.programs.resolve() / name) for name in ("load", "sink", "ask", "answer")]
    args.binaries = [str(Path(binary).absolute()) for binary in args.binaries]
    for program in ["valgrind", "h2load", *tools, *args.binaries]:
        if not shutil.which(program):
            parser.error(f"{program}: not found or not executable")
    return args


def main() -> None:
    args = arguments()
    go_alone()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with Bench(args.programs, {}) as bench:
        profiles = (args.profiles or bench.folder).resolve()
        profiles.mkdir(parents=True, exist_ok=True)
        print(f"{'workload':32}  instructions  ratio  binary")
        for name in args.only or [name for name in RUNS if name not in CLUSTERED]:
            counts: list[float] = []
            for number, binary in enumerate(args.binaries, 1):
                if name in GROWN:
                    print_growth(bench, binary, name, profiles)
                    continue
                count = instructions_per_unit(bench, binary, name, profiles / f"{name}.{number}")
                counts.append(count)
                print(f"{name:16} per {RUNS[name][0]:10}  {count:13,.0f}  {count / counts[0]:.3f}  {binary}",
                      flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Failure, OSError) as error:
        sys.exit(f"instructions: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
