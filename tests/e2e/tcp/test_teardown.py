"""Ends connections in every combination of protocol, phase, side and ending, and checks that the daemon recovers.

Several daemons share the cases, because many cases wait for a timeout. Each daemon gets one case at a time.
AEGISLB_SEED chooses the order, the TLS versions and where messages are cut. AEGISLB_CASES is a regular expression
that selects cases by the names in a failure report.
"""

import concurrent.futures
import contextlib
import itertools
import os
import random
import re

from harness.labs.endpoints import Testbed, loopback_namespace
from harness.labs.teardown_lab import CONFIG, ENDINGS, PHASES, PROTOCOLS, SEED, Case, run_cases

DAEMONS = 16


def test_daemon_recovers_from_every_teardown(authority, tmp_path):
    cases = itertools.starmap(Case, itertools.product(PROTOCOLS, PHASES, ["client", "server"], ENDINGS))
    cases = [case for case in cases if case.applies() and re.search(os.environ.get("AEGISLB_CASES", ""), case.name)]
    random.Random(SEED).shuffle(cases)
    # Leaving a Testbed stops its daemon, which aborts if a buffer was not returned to the pool.
    with loopback_namespace() as namespace, contextlib.ExitStack() as stack:
        beds = [stack.enter_context(Testbed(namespace, authority, tmp_path / str(i), CONFIG, f"127.0.1.{i + 1}"))
                for i in range(min(DAEMONS, len(cases)))]
        with concurrent.futures.ThreadPoolExecutor(len(beds)) as pool:
            failures = sorted(filter(None, pool.map(run_cases, beds, itertools.repeat(iter(cases)))))
        assert not failures, "\n".join([f"seed {SEED}, {len(cases)} cases:", *failures])
