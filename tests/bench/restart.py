#!/usr/bin/python3
"""Counts the requests that fail while an application's only copy restarts, beside Traefik and Caddy. See README."""

import argparse
import collections
import contextlib
import functools
import http.client
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

import restart_configs as configs  # noqa: E402
from harness import lab  # noqa: E402
from harness.labs.cluster.forward_lab import Connection  # noqa: E402
from harness.peers.engines import engine_on  # noqa: E402
from harness.restart import containers  # noqa: E402
from harness.restart.traffic import Traffic  # noqa: E402

VERSION_OPTIONS = {"aegislb": "--version", "traefik": "version", "caddy": "version"}
PROXIES = {"aegislb": configs.aegislb, "aegislb-off": functools.partial(configs.aegislb, waits=False),
           "traefik": configs.traefik, "traefik-labels": configs.traefik, "caddy": configs.caddy}
SERVERS = {"fixed": "uvicorn", "gunicorn": "gunicorn", "compose": "uvicorn"}
ROWS = [(case, proxy) for case in SERVERS for proxy in PROXIES if proxy != "traefik-labels" or case == "compose"]
DOCKER_BRIDGE = "172.17.0.1"
START_S, CALM_S, PATIENCE_S, GOAL_S = 1, 0.3, 15, 0.5


class PlainConnection(Connection):
    def __init__(self, address: str) -> None:
        self.name, self.version, self.is_retired = configs.HOST, 1, False
        self.peer = self.socket = http.client.HTTPConnection(address, configs.PORT, timeout=PATIENCE_S)


class Site:
    """A proxy and the application, in a network namespace that the calling thread enters."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path, server: str) -> None:
        self.stack, self.folder, self.address, self.machine = stack, folder, "127.0.0.1", lab.Machine()
        stack.callback(self.machine.end)
        stack.enter_context(lab.inside(self.machine))
        lab.ip("link set lo up")
        self.posts = containers.install_application(folder)
        shutil.copy(Path(__file__).with_name("restart_app.py"), folder)
        (folder / "ready").touch()
        self.script = f"sleep {START_S}; exec {containers.server_command(server, 'restart_app')}"

    def run(self, name: str, script: str) -> lab.Process:
        def end() -> None:
            if process.running():
                os.killpg(process.pid, signal.SIGKILL)
            process.kill()
        process = lab.Process(self.machine, self.folder / name, "sh", "-c", script, cwd=self.folder,
                              env={"PATH": os.environ["PATH"], "HOME": str(self.folder)})
        self.stack.callback(end)
        return process

    def ready_times(self) -> list[float]:
        return list(map(float, (self.folder / "ready").read_text().split()))

    def await_start(self, count: int) -> None:
        lab.wait_until(lambda: len(self.ready_times()) >= count, 60, "the application")

    def responds(self) -> bool:
        with contextlib.suppress(OSError), PlainConnection(self.address) as connection:
            return connection.ask().status == 200
        return False


class FixedSite(Site):
    def start(self, proxy: str, program: str) -> None:
        self.application = self.run("application", self.script)
        self.await_start(1)
        self.run("proxy", "exec " + PROXIES[proxy](program, self.folder, f"127.0.0.1:{containers.PORT}", None))

    def restart(self) -> None:
        self.application.send(signal.SIGTERM)
        self.application.exit_status(60)
        self.application = self.run("application", self.script)


class ComposeSite(Site):
    def start(self, proxy: str, program: str) -> None:
        self.engine = self.stack.enter_context(engine_on(self.machine))
        labels = containers.route_labels("app", f"Host(`{configs.HOST}`)")
        labels |= configs.RETRY_LABELS if proxy == "traefik-labels" else {}
        self.services = {"app": containers.service(self.folder, self.script, labels=labels)}
        name = f"app:{containers.PORT}" if proxy in ("traefik", "caddy") else None
        script = "exec " + PROXIES[proxy](program, self.folder, name, self.engine.socket)
        if name:  # only a container can resolve it
            # Docker forwards the name of an absent container. A silent nameserver would delay the proxy by seconds.
            self.run("dns", "exec dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --address=/#/")
            self.services["proxy"] = containers.service(self.folder, script + " >proxy.log 2>&1", [program],
                                                        dns=DOCKER_BRIDGE)
        self.restart()
        self.await_start(1)
        if name:
            self.address = self.engine.address("proxy")
        else:
            self.run("proxy", script)

    def restart(self) -> None:
        self.services["app"]["environment"] = {"VERSION": len(self.ready_times())}
        self.engine.write(**self.services)
        self.engine.compose("up", "-d")


@dataclass(frozen=True)
class Result:
    sent: int
    failures: collections.Counter
    repeated_posts: int
    first_s: list[float]  # for each restart, from readiness to the first response to a waiting request
    last_s: list[float]

    def meets_goals(self) -> bool:
        return not self.failures and not self.repeated_posts and max(self.last_s) <= GOAL_S

    def __str__(self) -> str:
        delays = " | ".join(f"{statistics.median(times):.2f} ({max(times):.2f})" if times else "-"
                            for times in (self.first_s, self.last_s))
        causes = ", ".join(f"{cause}: {count}" for cause, count in self.failures.most_common())
        return f"{sum(self.failures.values())} of {self.sent} | {self.repeated_posts} | {delays} | {causes}"


def evaluate(site: Site, traffic: Traffic) -> Result:
    waits = [[r.ended - ready for r in traffic.requests if r.outcome == 200 and r.started < ready < r.ended]
             for ready in site.ready_times()[1:]]
    posts = [line.split()[0] for line in site.posts.read_text().splitlines()]
    return Result(len(traffic.requests), collections.Counter(f"{r.method} {r.outcome}" for r in traffic.failures()),
                  len(posts) - len(set(posts)), [min(w) for w in waits if w], [max(w) for w in waits if w])


def measure(case: str, proxy: str, program: str, options: argparse.Namespace) -> Result:
    with tempfile.TemporaryDirectory(prefix="aegislb-", dir="/tmp") as folder, contextlib.ExitStack() as stack:
        if options.logs:
            stack.callback(shutil.copytree, folder, options.logs / f"{case}.{proxy}", dirs_exist_ok=True,
                           ignore=shutil.ignore_patterns("socket", "state"))
        site = (ComposeSite if case == "compose" else FixedSite)(stack, Path(folder), options.server or SERVERS[case])
        site.start(proxy, program)
        lab.wait_until(site.responds, 30, "the proxy")
        with Traffic(lambda _: PlainConnection(site.address), [1], options.rate, work=0,
                     limit=2 * options.rate * PATIENCE_S) as traffic:
            for number in range(options.restarts):
                time.sleep(CALM_S)
                site.restart()
                site.await_start(number + 2)
                waiting = list(traffic.requests)
                lab.wait_until(lambda: all(request.ended for request in waiting), 60, "the waiting requests")
                traffic.await_responses()
        return evaluate(site, traffic)


def find_programs(aegislb: str) -> dict[str, str]:
    """Prints each product's version."""
    programs = {}
    for name, option in VERSION_OPTIONS.items():
        if program := aegislb if name == "aegislb" else shutil.which(name):
            programs[name] = program
            print(f"{name}:", *subprocess.check_output([program, option], text=True).splitlines()[0].split())
        else:
            print(f"bench-restart: {name} is not installed", file=sys.stderr)
    return programs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Rows: " + ", ".join(map(".".join, ROWS)))
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--only", default="", help="a regular expression that selects rows by name")
    parser.add_argument("--restarts", type=int, default=5, help="restarts per row (%(default)s)")
    parser.add_argument("--rate", type=int, default=50, help="requests per second (%(default)s)")
    parser.add_argument("--server", choices=containers.SERVER_OPTIONS, help="the application's server in all rows")
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep configurations and logs")
    options = parser.parse_args()
    if os.getuid() != 0:
        parser.error("network namespaces need root")
    programs, has_passed = find_programs(options.aegislb), True
    rows = [(case, proxy, program) for case, proxy in ROWS
            if re.search(options.only, f"{case}.{proxy}") and (program := programs.get(proxy.split("-")[0]))]
    if not rows:
        parser.error("--only selects nothing")
    print("\nResponses to waiting requests are in seconds after readiness: median (worst) of the restarts")
    print("\n| Row | Failed | POSTs repeated | First response | Last response | Failures | Goal |")
    print("|---|---:|---:|---:|---:|---|---|")
    for case, proxy, program in rows:
        try:
            result = measure(case, proxy, program, options)
        except (AssertionError, subprocess.TimeoutExpired, pytest.skip.Exception) as error:
            print(f"bench-restart: {case}.{proxy} could not run: {error}", file=sys.stderr)
            has_passed = False
            continue
        verdict = "" if proxy != "aegislb" else "met" if result.meets_goals() else "MISSED"
        has_passed &= verdict != "MISSED"
        print(f"| {case}.{proxy} | {result} | {verdict} |", flush=True)
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
