#!/usr/bin/python3
"""Measures the CPU time of serving a file, beside nginx behind aegislb and beside Caddy. README explains the rows."""

import argparse
import contextlib
import os
import random
import re
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))

from bench import go_alone  # noqa: E402
from measure import Bench, is_listening  # noqa: E402
from process import Failure, Process, wait_until  # noqa: E402
from report import first_line  # noqa: E402

# The name and the size of each file, and the number of requests in a round. A 304 has no bytes.
FILES = {"1 KB": ("a.bin", 1000, 40000), "Script of 1 KB": ("a.js", 1000, 40000), "304": ("a.js", 0, 40000),
         "20 KB": ("b.bin", 20000, 20000), "5 MB": ("c.bin", 5000000, 150)}
CONNECTIONS, STREAMS = 8, 6
OURS, NGINX, CADDY, OLD = "aegislb", "nginx behind aegislb", "Caddy", "--old"
PATHS = 'paths = ( { path = "/admin"; allow = ["10.0.0.0/8"]; }, { path = "/api"; respond = {}; } );'

AEGISLB_CONF = """workers = 1; state_dir = "state"; status = {{ socket = "status.sock"; }};
limits = {{ connections = 1000; }}; log = {{ level = "error"; }};
listeners = ( {{ mode = "http"; bind = "127.0.0.1:{port}"; tls = {{ certificates = ["{certificate}"]; }};
                 routes = ( {{ {action} }} ); }} );
"""
NGINX_CONF = """daemon off; master_process off; user root; pid pid; events {{}}
http {{ access_log off; root {root}; sendfile on; keepalive_requests 1000000; {temporary}
    server {{ listen unix:{socket}; }} }}
"""
CADDY_CONF = """{{
    admin off
    auto_https off
}}
:{port} {{
    bind 127.0.0.1
    tls {certificate} {certificate}
    root * {root}
    file_server
}}
"""


def make_files(bench: Bench) -> Path:
    root = bench.folder / "www"
    (root / "assets").mkdir(parents=True)
    (root / "assets").chmod(0o755)
    for name, size, _ in FILES.values():
        if size > 0:
            file = root / "assets" / name
            file.write_bytes(random.Random(size).randbytes(size))
            file.chmod(0o644)
            os.utime(file, (1_700_000_000, 1_700_000_000))
    return root


@contextlib.contextmanager
def start(bench: Bench, name: str, text: str, argv: list[str]) -> Iterator[Process]:
    folder = bench.folder / name
    folder.mkdir()
    (folder / "conf").write_text(text)
    with Process(argv, bench.proxy_core, folder / "log", stdout=subprocess.DEVNULL) as process:
        yield process


def start_all(bench: Bench, options: argparse.Namespace, stack: contextlib.ExitStack) -> dict[str, tuple[Process, int]]:
    """Returns the process and the port of each column. All processes share one core."""
    root, socket = make_files(bench), bench.folder / "nginx.sock"
    facts = {"root": root, "certificate": bench.folder / "p256.pem"}
    ports = {name: bench.ports.free() for name in (OURS, NGINX, CADDY, OLD) if name != OLD or options.old}
    temporary = "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    nginx = stack.enter_context(start(bench, "nginx", NGINX_CONF.format(root=root, socket=socket, temporary=temporary),
                                      ["nginx", "-e", "stderr", "-p", ".", "-c", "conf"]))
    wait_until(socket.exists, "nginx to listen")
    processes = {}
    for name in ports.keys() - {CADDY}:
        action = f'servers = ["unix:{socket}"];' if name == NGINX else f'files = "{root}";'
        text = AEGISLB_CONF.format(port=ports[name], action=action + PATHS * options.paths, **facts)
        program = options.old if name == OLD else options.aegislb
        processes[name] = stack.enter_context(start(bench, str(ports[name]), text, [program, "-f", "conf"]))
    processes[NGINX].companions.append(nginx)
    argv = ["env", f"HOME={bench.folder}", options.caddy, "run", "--adapter", "caddyfile", "--config", "conf"]
    processes[CADDY] = stack.enter_context(start(bench, "caddy", CADDY_CONF.format(port=ports[CADDY], **facts), argv))
    for name, port in ports.items():
        wait_until(lambda: is_listening(port), f"{name} to listen")
    return {name: (processes[name], port) for name, port in ports.items()}


def fetch(port: int, name: str, size: int, requests: int) -> None:
    url = f"https://127.0.0.1:{port}/assets/{name}"
    argv = ["h2load", f"-n{requests}", f"-c{CONNECTIONS}", f"-m{STREAMS}", url]
    if size == 0:
        tag = subprocess.check_output(["curl", "-skI", "-o", "/dev/null", "-w", "%header{etag}", url], text=True)
        argv.append(f"-HIf-None-Match: {tag}")
    report = subprocess.run(argv, capture_output=True, text=True, timeout=120).stdout
    if not re.search(rf" {requests} {2 if size else 3}xx.*\({requests * size}\) data", report, re.S):
        raise Failure(f"not every response was complete: {report}")


def cpu_us_per_request(process: Process, port: int, name: str, size: int, requests: int) -> float:
    fetch(port, name, size, max(CONNECTIONS * STREAMS, requests // 20))
    before, tree = process.settled_cpu_ns(), process.tree()
    fetch(port, name, size, requests)
    spent = process.settled_cpu_ns() - before
    if set(tree) != set(process.tree()):
        raise Failure("a process started or ended during the measurement")
    return spent / 1000 / requests


def run(options: argparse.Namespace) -> None:
    for argv in [options.aegislb, "--version"], ["nginx", "-v"], [options.caddy, "version"]:
        print(first_line(argv))
    print(f"CPU time per request in µs, medians of {options.rounds} rounds\n")
    with Bench(".", {}) as bench, contextlib.ExitStack() as stack:
        columns = start_all(bench, options, stack)
        peers = [name for name in columns if name != OURS]
        print("| File |", " | ".join([*columns, *(f"Paired with {name.split()[0]}" for name in peers)]), "|")
        print("|---|" + "---:|" * (len(columns) + len(peers)))
        time.sleep(1)  # for the first health checks
        for title, file in FILES.items():
            samples = defaultdict(list)
            for number in range(options.rounds):
                for name in random.Random(number).sample(list(columns), len(columns)):
                    samples[name].append(cpu_us_per_request(*columns[name], *file))
            cells = [f"{median(samples[name]):,.1f}" for name in columns]
            cells += [f"{median(a / b for a, b in zip(samples[OURS], samples[name])):.2f}" for name in peers]
            print(f"| {title} |", " | ".join(cells), "|", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--aegislb", type=os.path.abspath, required=True, help="the program to measure")
    parser.add_argument("--old", type=os.path.abspath, help="an earlier aegislb, as one more column")
    parser.add_argument("--paths", action="store_true", help="gives the site two more paths, one with an access rule")
    parser.add_argument("--caddy", default="caddy", help="(%(default)s)")
    parser.add_argument("--rounds", type=int, default=7, help="(%(default)s)")
    options = parser.parse_args()
    for program in "nginx", "h2load", "curl", options.caddy:
        if not shutil.which(program):
            sys.exit(f"bench-files: it needs {program}")
    go_alone()
    try:
        run(options)
    except Failure as failure:
        sys.exit(f"bench-files: {failure}")


if __name__ == "__main__":
    main()
