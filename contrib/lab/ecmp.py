"""Measures active-active balancing with a router and four balancers that run BIRD. Run `sh contrib/lab/lab ecmp`.

Exits with status 1 unless each balancer takes 20 to 30 % of the connections, new connections succeed within a second
of a failure, and a drain refuses none."""

import asyncio
import collections
import contextlib
import itertools
import os
import resource
import shutil
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests" / "e2e"))
os.environ.setdefault("AEGISLB", shutil.which("aegislb", path=f"{Path.cwd()}:{os.environ['PATH']}") or "aegislb")

from harness.labs.cluster.anycast_lab import (  # noqa: E402
    ANYCAST, TCP_PORT, Fabric, connect, exchange, is_complete, parse, request)
from harness.town import Town  # noqa: E402

CONNECTIONS = 4000
PROBE_INTERVAL_S, PROBE_TIMEOUT_S = 0.002, 0.9  # a probe ends before TCP retransmits its SYN
CLIENTS = itertools.cycle(range(3, 18))  # reusing an address would favor the ports of reset connections
ROW = "{:<12}{:>8}{:>9}{:>7}{:>11}{:>11}{:>17}{:>16}"


async def ask(connection: socket.socket) -> str:
    """Returns the balancer that serves this connection."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(connection, request())
    data = b""
    while not is_complete(data):
        if not (more := await loop.sock_recv(connection, 4096)):
            raise ConnectionResetError
        data += more
    return parse(data).balancer


async def probe() -> tuple[float, str]:
    """Tries one new connection. Returns its start time and outcome."""
    started, failure = time.monotonic(), "refused"
    with socket.socket() as connection:
        connection.setblocking(False)
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                await asyncio.get_running_loop().sock_connect(connection, (ANYCAST, TCP_PORT))
                failure = "reset"
                await ask(connection)
        except TimeoutError:
            return started, "timed out"
        except OSError:
            return started, failure
    return started, "ok"


async def probe_during(change: Callable[[], object]) -> tuple[collections.Counter[str], float]:
    """Returns the outcomes of new connections, and how long after the change the last failed one began."""
    probes: list[asyncio.Task[tuple[float, str]]] = []

    async def keep_probing() -> None:
        while True:
            probes.append(asyncio.create_task(probe()))
            await asyncio.sleep(PROBE_INTERVAL_S)

    prober = asyncio.create_task(keep_probing())
    await asyncio.sleep(0.3)
    changed = time.monotonic()
    await asyncio.to_thread(change)
    await asyncio.sleep(2.5)
    prober.cancel()
    results = await asyncio.gather(*probes)
    last_failure = max((started for started, outcome in results if outcome != "ok"), default=changed)
    return collections.Counter(outcome for _, outcome in results), max(0.0, last_failure - changed)


async def survivors(connections: list[socket.socket]) -> list[bool]:
    limit = asyncio.Semaphore(200)

    async def survives(connection: socket.socket) -> bool:
        connection.setblocking(False)
        async with limit:
            with contextlib.suppress(OSError):
                return bool(await asyncio.wait_for(ask(connection), 3))
        return False

    return await asyncio.gather(*map(survives, connections))


def measure(label: str, subject: str, change: Callable[[], object]) -> tuple[collections.Counter[str], float]:
    """Opens the connections, makes a change to the balancer `subject`, and prints one row."""
    with contextlib.ExitStack() as stack:
        connections, owners, client = [], [], next(CLIENTS)
        for _ in range(CONNECTIONS):
            connections.append(stack.enter_context(connect(client=client)))
            owners.append(exchange(connections[-1]).balancer)
        outcomes, outage = asyncio.run(probe_during(change))
        broken = [owner for owner, ok in zip(owners, asyncio.run(survivors(connections))) if not ok]
    own = broken.count(subject)
    print(ROW.format(label, outcomes.total(), outcomes["refused"], outcomes["reset"], outcomes["timed out"],
                     f"{outage * 1000:.0f} ms", f"{own} of {owners.count(subject)}",
                     f"{len(broken) - own} of {CONNECTIONS - owners.count(subject)}"), flush=True)
    return outcomes, outage


def is_even() -> bool:
    counts: collections.Counter[str] = collections.Counter()
    for _ in range(CONNECTIONS):
        with connect() as connection:
            counts[exchange(connection).balancer] += 1
    print(f"Shares of {CONNECTIONS} connections:",
          ", ".join(f"{name} {100 * count / CONNECTIONS:.1f} %" for name, count in sorted(counts.items())))
    return len(counts) == 4 and all(0.2 <= count / CONNECTIONS <= 0.3 for count in counts.values())


def run(fabric: Fabric) -> bool:
    node, weather = fabric.nodes[1], fabric.town.weather

    def settle() -> None:
        fabric.wait_routes(fabric.nodes)
        time.sleep(2)  # for BFD to reach its fast rate, and for the next-hop group to rebalance

    settle()
    met = is_even()
    print(ROW.format("Change", "New", "Refused", "Reset", "Timed out", "Outage", f"Broken on {node.name}",
                     "On the others"))
    outcomes, _ = measure("drain", node.name, lambda: node.ask("set anycast drain"))
    met &= outcomes["refused"] + outcomes["timed out"] == 0
    measure("ready", node.name, lambda: node.ask("set anycast ready"))
    settle()
    met &= measure("kill -9", node.name, node.kill)[1] < 1
    node.start()
    settle()
    met &= measure("cut link", node.name, lambda: weather.pull(node.name))[1] < 1
    return met


def main() -> int:
    if not shutil.which("bird") or not shutil.which(os.environ["AEGISLB"]):
        print("lab: needs bird2 (sh contrib/packages lab) and aegislb (set AEGISLB to its path)", file=sys.stderr)
        return 71
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    met = True
    for resilient in (False, True):
        print("\nResilient next-hop group" if resilient else "Plain ECMP", flush=True)
        with tempfile.TemporaryDirectory(dir="/tmp") as folder, Town(Path(folder), balancers=4, backends=1) as town:
            try:
                met &= run(Fabric(town, resilient, anycast="").start())
            finally:
                for node in town.running():
                    node.kill()  # a graceful stop would wait for connections that the router has moved
    print("\nAll goals are met." if met else "\nA goal is missed.")
    return 0 if met else 1


if __name__ == "__main__":
    sys.exit(main())
