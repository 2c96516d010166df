"""Outlier detection leaves a healthy application alone, however slow it is.

A seed generates many applications and their visitors, and one lab runs them at the same time. Each request must arrive
once and get its response, and no bound visitor may move. The detector may send test requests only to an application
whose visitors give up. AEGISLB_SEEDS=N runs more seeds with --long.
"""

import concurrent.futures
import os
import random
import threading
import time
import urllib.parse
from functools import partial

import pytest

from harness.labs.cluster import forward_lab
from harness.labs.cluster.layouts_lab import LAYOUTS, LayoutsLab, run_cases, together
from harness.peers.threaded_server import ThreadedServer

SEEDS = int(os.environ.get("AEGISLB_SEEDS", "2"))
APPLICATIONS = 18
UNLIMITED = 1000
LONGEST = 50
END = 53  # all work ends this many seconds after the start, so no server is silent for a minute, even under overload


class Handler(forward_lab.Handler):
    def setup(self):
        super().setup()
        self.protocol_version = "HTTP/1.1" if self.server.application.keeps_alive else "HTTP/1.0"

    def serve(self):
        self.read_body()
        path, _, query = self.path.partition("?")
        self.send_response(self.server.work(path, dict(urllib.parse.parse_qsl(query)), self.headers["User-Agent"]))
        self.send_header("X-Server", self.server.name)
        self.send_header("Content-Length", 2)
        self.end_headers()
        self.wfile.write(b"ok")

    do_GET = do_POST = serve


class Server(ThreadedServer):
    """Has its sessions in memory. It finishes the work of a client that has left, as most applications do."""

    def __init__(self, application, machine, folder, port):
        super().__init__(("127.0.0.1", port), Handler, machine=machine, application=application, name=folder.name,
                         workers=threading.Semaphore(application.workers), sessions=set(), log=[])

    def is_ready(self):
        return True

    def requests(self):
        return list(self.log)

    def work(self, path, query, agent):
        application = self.application
        self.log.append((path, query.get("id"), agent))
        with self.workers:
            application.sleep_until(min(END, application.now() + float(query.get("seconds", 0))))
            for name, start, end in application.pauses:
                if name == self.name and start <= application.now():
                    application.sleep_until(end)
        if path == "/login":
            self.sessions.add(query["user"])
        elif path == "/page" and query["user"] not in self.sessions:
            return 401
        elif path == "/link" and application.links.pop(query["code"], None) is None:
            return 400
        return 200


class Profile:
    """The properties of an application, and the schedule of its visitors' requests."""

    def __init__(self, chance, number):
        self.binding = ("cookie", "source", None)[number % 3]
        self.is_impatient = number // 3 % 3 == 2
        self.workers = chance.choice([1, 1, 3, UNLIMITED])
        self.keeps_alive = chance.random() < 0.7
        self.longest = chance.choice([3, 6, 12, 25, LONGEST])
        self.patience = [chance.uniform(1, 6) if self.is_impatient else None for _ in range(chance.choice([1, 2, 5]))]
        self.versions = [1 if self.is_impatient else chance.choice([1, 2]) for _ in self.patience]
        self.warm_up = chance.choice([0, 20])
        self.pauses = sorted((chance.choice("ab"), start := chance.uniform(0, END - 12), start + chance.uniform(1, 12))
                             for _ in range(chance.choice([0, 0, 1, 3])))
        self.links, self.started = {}, None
        durations = [self.longest, *(chance.uniform(0.6, self.longest) for _ in range(chance.choice([0, 2, 8])))]
        while sum(durations) > LONGEST * self.workers:
            durations.pop()
        durations += [chance.choice([0, 0, 0.05]) for _ in range(chance.choice([0, 10, 50]))]
        posts = chance.choice([0, 0.2, 0.8])
        self.schedule = sorted(
            (chance.uniform(0, END - 1 - seconds), chance.randrange(len(self.patience)), round(seconds, 2),
             chance.random() < posts, chance.random() < 0.3) for seconds in durations)

    def __str__(self):
        return (f"{self.workers} workers, binding {self.binding}, {len(self.patience)} "
                f"{'impatient' if self.is_impatient else 'patient'} visitors, requests of up to {self.longest} s, "
                f"{len(self.pauses)} pauses")

    def now(self):
        return time.monotonic() - self.started if self.started else -1

    def sleep_until(self, moment):
        time.sleep(max(0, moment - self.now()))

    def visit(self, site):
        visitors = [site.visitor(number, version) for number, version in enumerate(self.versions)]
        page = "/page" if site.is_bound else "/public"
        for visitor in visitors:
            visitor.ask("/login", b"password")
        for _ in range(self.warm_up):
            visitors[0].ask(page)
        self.started = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(len(self.schedule)) as tabs:
            for code, (moment, number, seconds, is_post, is_link) in enumerate(self.schedule):
                self.sleep_until(moment)
                self.links[str(code)] = True
                tabs.submit(visitors[number].ask, "/link" if is_link else page, b"form" if is_post else None,
                            self.patience[number], seconds=seconds, code=code)
        self.sleep_until(END)
        together([partial(visitor.ask, page) for visitor in visitors])
        site.check(allows_tests=self.is_impatient)


def check_promise(towns, authority, layout, seed):
    chance, cases = random.Random(seed), {}
    with LayoutsLab(towns, authority, layout) as lab:
        for number in range(APPLICATIONS):
            application = Profile(chance, number)
            site = lab.add(f"app{number}", partial(Server, application), application.binding)
            cases[f"{site.name} ({application})"] = partial(application.visit, site)
        lab.start()
        run_cases(cases)


@pytest.mark.parametrize("layout, seed", [(layout, seed) for seed, layout in enumerate(LAYOUTS)])
def test_healthy_applications_are_left_alone(towns, authority, layout, seed):
    check_promise(towns, authority, layout, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3, 3 + SEEDS))
@pytest.mark.parametrize("layout", LAYOUTS)
def test_more_applications(towns, authority, layout, seed):
    check_promise(towns, authority, layout, seed)
