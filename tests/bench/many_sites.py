#!/usr/bin/python3
"""Compare the CPU time that 400 and 4,000 sites cost a failover pair, and check that the VIP stays in place.

Each site has its own backend with one checked server. The outage stops all of these servers. One further site has an
unchecked server, so the VIP remains of use. The figures cover both nodes and aegisctl. Except for aegisctl,
they include the following 5 s, for which the row "idle" is the baseline. Run it on an idle machine.
"""

import argparse
import contextlib
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from process import cpu_ns, wait_until, with_descendants

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "e2e"))

GOAL = 1.5  # the highest ratio of CPU time per site
SETTLE_S = 5  # one interval of the health checks, so each step includes the same number of them per site
CONF = """
node = "$name"; workers = 1; state_dir = "$dir/state";
status = { socket = "$dir/aegislb.sock"; };
cluster = { name = "bench"; bind = "$address:7946"; peers = ["10.10.10.10:7946", "10.10.10.11:7946"]; keys = "$keys";
            vips = ( { address = "10.10.10.100/24"; interface = "eth0"; } ); };
listeners = ( { name = "https"; tls = { certificates = ["$folder/site.pem"]; }; } );
sites = ( { host = "last.example.org"; servers = ["127.0.0.1:8081"]; health = { type = "none"; }; }, $sites );
"""


def sites(count: int, timeout_s: int) -> str:
    return ",\n".join(f'{{ host = "site{i}.example.org"; servers = ["127.1.{i // 250}.{i % 250 + 1}:8080"]; '
                      f'health = {{ type = "tcp"; interval = "{SETTLE_S}s"; timeout = "{timeout_s}s"; fall = 1; }}; }}'
                      for i in range(count - 1))


class Pair:
    """Two nodes and the steps to measure, which run in the order of steps()."""

    def __init__(self, town: Any, count: int, aegisctl: Path):
        from harness.lab import inside
        from harness.labs.hosts_lab import Member
        self.town, self.count, self.aegisctl, self.servers = town, count, aegisctl, []
        self.nodes = [Member(town, name, CONF, folder=town.folder, sites=sites(count, 2)) for name in town.names]
        for name in town.names:
            with inside(town.machine(name)):  # a TCP check never reaches accept()
                self.servers.append(socket.create_server(("", 8080), backlog=4096))

    def steps(self) -> dict[str, Callable[[], None]]:
        return {"start": self.start, "idle": lambda: None, "reload": self.reload, "aegisctl": self.status,
                "outage": self.stop_servers, "aegisctl in the outage": self.status}

    def start(self) -> None:
        for node in self.nodes:
            node.start()

    def reload(self) -> None:
        for node in self.nodes:
            node.reload(sites=sites(self.count, 3))

    def status(self) -> None:
        for node in self.nodes:
            subprocess.run([self.aegisctl, "-s", node.socket], check=True, stdout=subprocess.DEVNULL)

    def stop_servers(self) -> None:
        for server in self.servers:
            server.close()
        time.sleep(SETTLE_S)
        for node in self.nodes:
            wait_until(lambda: node.log().count(" is DOWN") >= self.count - 1, "the outage", 120)

    def cpu_ms(self) -> float:
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        pids = with_descendants(node.pid for node in self.town.running())
        return cpu_ns(pids) / 1e6 + (ended.ru_utime + ended.ru_stime) * 1e3

    def cost_ms(self, step: Callable[[], None], settle_s: float) -> float:
        before = self.cpu_ms()
        step()
        time.sleep(settle_s)
        return self.cpu_ms() - before

    def vip_losses(self) -> int:
        """Count how often the kernels have removed the VIP, which includes an expired lease."""
        return sum((node.folder / "addresses" / "output.log").read_text().count("Deleted") for node in self.nodes)


@contextlib.contextmanager
def running(count: int, aegisctl: Path) -> Iterator[Pair]:
    from harness.lab import Process
    from harness.town import Town
    with tempfile.TemporaryDirectory() as folder, Town(Path(folder), 2) as town:
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=sites "
                       "-addext subjectAltName=DNS:*.example.org -keyout site.pem -out site.pem".split(),
                       cwd=folder, check=True, capture_output=True)
        for name, node in town.nodes.items():
            town.others.append(Process(town.machine(name), node.folder / "addresses", "ip", "-4", "monitor", "address"))
        yield Pair(town, count, aegisctl)


def measure(count: int, aegisctl: Path) -> dict[str, tuple[float, int]]:
    """Return each step's CPU time in milliseconds, and how often a node lost the VIP during it."""
    results = {}
    with running(count, aegisctl) as pair:
        for name, step in pair.steps().items():
            losses = pair.vip_losses()
            if step == pair.status:  # the cheapest run has the fewest health checks beside it
                cpu_ms = min(pair.cost_ms(step, 0) for _ in range(3))
            else:
                cpu_ms = pair.cost_ms(step, SETTLE_S)
            time.sleep(1)
            pair.town.wait_owner(seconds=60)
            results[name] = cpu_ms, pair.vip_losses() - losses
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="the folder with aegislb and aegisctl")
    parser.add_argument("--sites", type=int, nargs=2, default=(400, 4000), metavar=("FEW", "MANY"))
    options = parser.parse_args()
    if os.geteuid() != 0:
        os.execvp("unshare", ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-B", *sys.argv])
    os.environ["AEGISLB"] = str(options.build.resolve() / "aegislb")  # the harness reads it when it is imported
    few, many = (measure(count, options.build.resolve() / "aegisctl") for count in options.sites)
    goal, misses = GOAL * options.sites[1] / options.sites[0], 0
    print(f"{'CPU time in ms':24}{options.sites[0]:8}{options.sites[1]:8}   ratio  VIP lost  goal: {goal:.0f}, never")
    for name in few:
        ratio, losses = many[name][0] / few[name][0], few[name][1] + many[name][1]
        is_met = ratio <= goal and losses == 0
        misses += not is_met
        print(f"{name:24}{few[name][0]:8.0f}{many[name][0]:8.0f}{ratio:8.1f}{losses:10} ",
              "met" if is_met else "MISSED")
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
