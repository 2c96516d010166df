#!/usr/bin/python3
"""Compare the CPU time of a request with and without the sandbox. It needs an idle machine with two cores.

Each round starts both daemons, which then take turns, so that a change in the machine's speed affects both. A daemon's
figure includes its keeper.
"""

import argparse
import contextlib
import os
import statistics
import subprocess
import tempfile
from pathlib import Path

from process import Failure, Process, wait_until

FRONT, APP, TURNS, REQUESTS = 18443, 18080, 8, 3200
# The path of each case. The application closes its connection after a path that ends with "close".
CASES = {"TCP server, kept alive": "/tcp/keep", "TCP server, new connection": "/tcp/close",
         "UNIX socket, kept alive": "/unix/keep", "UNIX socket, new connection": "/unix/close"}
DAEMON_CORE, LOAD_CORE = min(os.sched_getaffinity(0)), max(os.sched_getaffinity(0))


def start_application(folder):
    (folder / "nginx.conf").write_text(f"""daemon off; master_process off; pid pid; error_log stderr; events {{}}
        http {{ access_log off; keepalive_requests 1000000; server {{
            listen 127.0.0.1:{APP}; listen unix:{folder}/app.sock;
            location / {{ return 200 "{'x' * 1024}"; }}
            location ~ close$ {{ keepalive_timeout 0; return 200 "{'x' * 1024}"; }} }} }}""")
    return Process(["nginx", "-p", folder, "-c", "nginx.conf"], LOAD_CORE, folder / "nginx.log")


def start_daemon(binary, folder, number, settings):
    (folder / f"{number}.conf").write_text(f"""{settings} workers = 1; state_dir = "state{number}";
        status = {{ socket = "{number}.sock"; }};
        listeners = ({{ mode = "http"; bind = "127.0.0.1:{FRONT + number}"; tls = {{ certificates = "site.pem"; }};
            routes = ({{ host = "localhost"; path = "/tcp"; servers = ["127.0.0.1:{APP}"]; }},
                      {{ host = "localhost"; path = "/unix"; servers = ["unix:app.sock"]; }}); }});""")
    return Process([os.path.abspath(binary), "-f", f"{number}.conf"], DAEMON_CORE, folder / f"{number}.log")


def cpu_us(daemon, number, path):
    before = daemon.cpu_ns()
    report = subprocess.check_output(
        ["h2load", "--h1", "-c", "16", "-n", str(REQUESTS), f"https://localhost:{FRONT + number}{path}"], text=True)
    if f"{REQUESTS} 2xx" not in report:
        raise Failure(f"unexpected result:\n{report}")
    return (daemon.cpu_ns() - before) / REQUESTS / 1000


def run_round(variants, folder, results):
    with contextlib.ExitStack() as stack:
        daemons = [stack.enter_context(start_daemon(binary, folder, number, settings))
                   for number, (binary, settings) in enumerate(variants)]
        wait_until(lambda: (folder / "0.sock").exists() and (folder / "1.sock").exists(), "the daemons")
        for case, path in CASES.items():
            for turn in range(TURNS + 1):
                costs = {number: cpu_us(daemons[number], number, path) for number in (turn % 2, 1 - turn % 2)}
                if turn > 0:  # the first is a warm-up
                    results[case].append((costs[0], costs[1]))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--baseline", help="an aegislb from before the sandbox, in place of `sandbox = false`")
    parser.add_argument("--rounds", type=int, default=10)
    args = parser.parse_args()
    variants = [(args.baseline, "") if args.baseline else (args.binary, "sandbox = false;"), (args.binary, "")]
    results = {case: [] for case in CASES}
    os.sched_setaffinity(0, {LOAD_CORE})
    with tempfile.TemporaryDirectory() as name, start_application(folder := Path(name)):
        subprocess.run("openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=localhost "
                       "-keyout site.key -out site.pem".split(), cwd=folder, check=True, capture_output=True)
        wait_until((folder / "pid").exists, "nginx")
        for _ in range(args.rounds):
            run_round(variants, folder, results)
    for case, pairs in results.items():
        without, confined = map(statistics.median, zip(*pairs))
        low, median, high = statistics.quantiles([b / a for a, b in pairs])
        print(f"{case:28} {without:6.1f} µs without, {confined:6.1f} µs with: "
              f"paired ratio {median:.3f} (quartiles {low:.3f} and {high:.3f})")


if __name__ == "__main__":
    main()
