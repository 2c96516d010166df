"""A slow application is not a broken one: its requests run once, and its visitors keep their sessions.

Each row is a site with real servers. The rows mostly wait, so one lab runs them at the same time. By default each row
gets one application on a single node and one in two tiers. With --long it gets all that suit it, in every layout.
"""

import collections
import contextlib
import http.client
import json
import re
import subprocess
import time
from functools import partial

import pytest

from harness.actors import AEGISCTL
from harness.lab import SLOW, assert_within, wait_until
from harness.labs.cluster.layouts_lab import GAVE_UP, LAYOUTS, LayoutsLab, repeating, run_cases, together
from harness.peers.packaged_applications import VIDEO_MIB, PackagedApplication

BLOCKING = ("node", "gunicorn", "php", "gunicorn_workers")
CONCURRENT = ("node", "gunicorn_threads", "php")
FORM = b"name=value"


def warm_up(visitor):
    for _ in range(20):
        visitor.ask("/quick")


def users_wait(site, seconds, body=None, posts=False):
    """Five users browse while one request blocks a server."""
    users = [site.visitor(number) for number in range(5)]
    for user in users:
        user.ask("/login", FORM)
        for _ in range(4):
            user.ask("/page")
    pages = [partial(user.ask, "/page", FORM if posts and i % 2 else None) for i, user in enumerate(users)]
    with repeating(pages, 1.5):
        users[0].ask("/page", body, block=seconds)
    together(pages)
    site.check()


def callback(site):
    visitor = site.visitor()
    warm_up(visitor)
    visitor.ask("/callback", code=1, block=6)
    site.check()


def export(site, seconds, is_warm):
    visitor = site.visitor()
    if is_warm:
        warm_up(visitor)
    visitor.ask("/export", block=seconds)
    site.check()


def pause(site):
    visitor = site.visitor()
    warm_up(visitor)
    with repeating([partial(visitor.ask, "/quick")], 0.2):
        visitor.ask("/quick", block=4)
    site.check()


def failure_on_every_server(site):
    visitor = site.visitor()
    warm_up(visitor)
    end = time.monotonic() + 8  # 15 s of nothing but errors could move a bound visitor
    while time.monotonic() < end:
        visitor.ask("/fail", expected=500, block=0.2)
    site.check(allows_tests=True)


def searches(site):
    visitor = site.visitor()
    for server in site.servers:
        server.application.set_fault("slow")
    visitor.ask("/")
    for _ in range(8):
        visitor.ask("/search", block=2.5)
    site.check()


def paused_videos(site, videos, pages, cut):
    """The videos and the pages need more than the server's four slots."""
    def is_complete(response):
        with contextlib.suppress(OSError, http.client.IncompleteRead):
            return len(response.read()) == VIDEO_MIB << 20
        return False
    visitor, responses = site.visitor(), []
    visitor.ask("/")
    with contextlib.ExitStack() as stack:
        for _ in range(videos):
            connection = stack.enter_context(visitor.connect())
            request = visitor.begin("/video", connection)
            responses.append(stack.enter_context(connection.peer.getresponse()))
            request.outcome = responses[-1].status
        time.sleep(35)  # a client has stalled after 30 s
        together([partial(visitor.ask, "/asset", wait=1.5)] * pages)
        incomplete = videos - sum(map(is_complete, responses))
    assert incomplete == cut, f"{incomplete} of {videos} videos were cut"
    site.check()


def broken_api(site, fault, keeps_tabs=False):
    """/ and 21 assets load, so less than 5 % of the server's requests go wrong.

    The visitor gives up on /api after 5 s, or leaves it waiting and opens another tab.
    """
    def view_page():
        with visitor.connect() as connection:
            for path in ["/", "/app.js", *(f"/{number}.png" for number in range(20))]:
                visitor.ask(path, over=connection)
            if keeps_tabs:
                visitor.begin("/api", tabs.enter_context(visitor.connect())).outcome = GAVE_UP
                return
            request = visitor.ask("/api", patience=5, over=connection)
        if site.arrivals()[request.id] == [bad.name]:
            request.expected = 500

    def problem():
        time.sleep(0.5)
        return " ".join(entry["text"] for entry in json.loads(bad.node.ask("show problems json"))["problems"]
                        if entry["subject"] == bad.subject and "p95" not in entry["text"]  # a busy machine causes that
                        and entry["kind"] in ("server_errors", "server_slow", "server_ejected"))
    visitor = site.visitor()
    home = visitor.ask("/").server
    bad, good = sorted(site.servers, key=lambda server: server.name != home)
    bad.application.set_fault(fault)
    with contextlib.ExitStack() as tabs, repeating([view_page], 4):
        wait_until(lambda: any(path == "/api" for path, _, _ in bad.application.requests()), 60, "a request for /api")
        started = time.monotonic()
        text = wait_until(problem, 70, f"a problem of {bad.subject}")
        assert_within(time.monotonic() - started, 60, f"the problem of {bad.subject}")
    site.check(allows_tests=True)
    if site.is_bound:
        command = re.search(rf"`aegisctl (maint {bad.subject}(?: local)?)`", text)
        assert command, f"no command in: {text}"
        subprocess.run([AEGISCTL, "-s", bad.node.socket, *command[1].split()], stdin=subprocess.DEVNULL, check=True,
                       timeout=30 * SLOW)
        wait_until(lambda: visitor.ask("/").server == good.name, 20, f"`{command[1]}` to move the visitor")
        request = visitor.ask("/api", patience=30 * SLOW)
        assert (request.outcome, request.server) == (200, good.name), request


Row = collections.namedtuple("Row", "run kinds binding keys server_keys", defaults=(None, "", ""))
FOUR_SLOTS = ("cookie", 'queue = { timeout = "10s"; };', "max_connections = 4;")
ROWS = {
    "report": Row(partial(users_wait, seconds=12), BLOCKING, "cookie"),
    "long-post": Row(partial(users_wait, seconds=25, body=FORM), BLOCKING, "cookie"),
    # After a block that outlasts its keep-alive timeout of 5 s, Node resets connections that have an unread request.
    # A proxy may repeat only a GET then. The rows above cover that, and this one must avoid it.
    "post": Row(partial(users_wait, seconds=6, body=FORM, posts=True), ("node_long_keepalive", *BLOCKING[1:]),
                "source"),
    "callback": Row(callback, ("uvicorn", *BLOCKING[:3])),
    "export": Row(partial(export, seconds=6, is_warm=True), BLOCKING),
    "pause": Row(pause, BLOCKING),
    "failure-plain": Row(failure_on_every_server, BLOCKING),
    "failure-cookie": Row(failure_on_every_server, BLOCKING, "cookie"),
    "lone-export": Row(partial(export, seconds=12, is_warm=False), BLOCKING),
    "searches": Row(searches, BLOCKING),
    "video-brief-queue": Row(partial(paused_videos, videos=1, pages=6, cut=0), CONCURRENT, *FOUR_SLOTS),
    "video-no-slot": Row(partial(paused_videos, videos=4, pages=1, cut=1), CONCURRENT, *FOUR_SLOTS),
    **{f"api-{fault}-{binding or 'plain'}": Row(partial(broken_api, fault=fault), CONCURRENT, binding)
       for fault in ("errors", "hang") for binding in ("cookie", "source", None)},
    "api-hang-tabs": Row(partial(broken_api, fault="hang", keeps_tabs=True), CONCURRENT, "cookie"),
}


def rotations(usual=LAYOUTS):
    return [pytest.param(layout, turn, marks=[pytest.mark.long] * (turn > 0 or layout not in usual))
            for layout in LAYOUTS for turn in range(len(BLOCKING))]


@pytest.mark.parametrize("layout, turn", rotations(usual=("single", "tiers")))
def test_rows(towns, authority, layout, turn):
    """A pair runs the same code as two tiers, and test_healthy_promise.py covers its VIP."""
    with LayoutsLab(towns, authority, layout) as lab:
        cases = {}
        for number, (name, row) in enumerate(ROWS.items()):
            if turn < len(row.kinds):
                kind = row.kinds[(number + LAYOUTS.index(layout) + turn) % len(row.kinds)]
                site = lab.add(name, partial(PackagedApplication, kind), row.binding, row.keys, row.server_keys)
                cases[f"{name} on {kind}"] = partial(row.run, site)
        lab.start()
        run_cases(cases)


@pytest.mark.parametrize("layout, turn", rotations())
def test_request_outlasts_the_health_check_that_it_blocks(towns, authority, layout, turn):
    """This row has its own lab, because the VIP may move when the owner's only server is down."""
    with LayoutsLab(towns, authority, layout) as lab:
        kind = BLOCKING[(LAYOUTS.index(layout) + turn) % len(BLOCKING)]
        site = lab.add("checked", partial(PackagedApplication, kind),
                       keys='outlier_detection = false; health = { type = "http"; path = "/health"; };')
        lab.start()
        run_cases({f"checked on {kind}": partial(export, site, 25, is_warm=False)})
        assert any(re.search(rf"{server.subject}\b.* down", server.node.log(), re.I) for server in site.servers)
