"""A half-broken server is ejected and returns, and a healthy one is left alone."""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import signal
import time

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import middleware_lab
from harness.peers.moody_server import Mood, traffic
from harness.peers.threaded_server import ThreadedServer

COOKIE = 'sticky = { cookie = "sid"; };'
SOURCE = 'balance = "source";'
QUICK_CHECK = 'health = { type = "http"; path = "/health"; interval = "1s"; timeout = "1s"; };'


@pytest.fixture
def start(site):
    with contextlib.ExitStack() as stack:
        def run(names="ab", keys="", backups="", workers=1000):
            moods, servers = [Mood(name, workers) for name in names], []
            for port, mood in enumerate(moods, 9001):
                stack.enter_context(ThreadedServer(("127.0.0.1", port), mood.handler, machine=site.machine("balancer")))
                stack.callback(setattr, mood, "fault", None)
                servers.append(f'{{ name = "{mood.name}"; address = "127.0.0.1:{port}"; '
                               f'backup = {str(mood.name in backups).lower()}; }}')
            site.balancer = middleware_lab.Balancer(site, text=f"""
                listeners = ( {{ name = "web"; mode = "http"; bind = ["*:80"];
                                routes = ( {{ backend = "app"; }} ); }} );
                backends = ( {{ name = "app"; {keys} servers = ( {", ".join(servers)} ); }} );""")
            return moods
        yield run


def ask(path="/page", body=None, jar=None, timeout=40 * SLOW, **headers):
    """Returns the name of the server, or the status of an error."""
    with contextlib.closing(http.client.HTTPConnection(BALANCER, timeout=timeout)) as c:
        c.request("GET" if body is None else "POST", path, body, {"Host": "app.test", **(jar or {}), **headers})
        response = c.getresponse()
        if jar is not None and response.getheader("Set-Cookie"):
            jar["Cookie"] = response.getheader("Set-Cookie").split(";")[0]
        return json.load(response)["node"] if response.status == 200 else response.status


def warm_up():
    for _ in range(12):
        ask(), ask(body=b"x"), ask()


def together(*calls):
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(lambda call: call(), calls))


def eject(site, mood, fault="errors"):
    mood.fault = fault
    with traffic(lambda n: ask(f"/page?{n}")):
        site.balancer.wait_log(f"app/{mood.name} is ejected", 30)


# --- ejection and return ---

@pytest.mark.parametrize("fault, spared", [("errors", ()), ("hang", ()), ("slow", ()), ("errors", ("/",)),
                                           ("hang", ("/",))])
def test_server_is_ejected_and_returns(site, start, fault, spared):
    a, b = start()
    warm_up()
    a.spared = spared
    eject(site, a, fault)
    assert {ask() for _ in range(10)} == {"b"}
    assert site.balancer.stat("a", "status", "app") == "UP"
    a.fault = None
    with traffic(lambda n: ask()) as results:
        site.balancer.wait_log("app/a is back in service: it passed its trial", 60)
    assert set(results) == {"a", "b"}
    assert collections.Counter(ask() for _ in range(10)) == dict(a=5, b=5)


def test_one_error_of_a_single_visitor_is_enough(site, start):
    a, b = start()
    a.fault = "errors"
    assert ask("/secret?token=1", Cookie="session=1") == 500
    site.balancer.wait_log("app/a is ejected", 30)
    assert {ask(body=b"x") for _ in range(4)} == {"b"}
    assert {(method, path, headers["Host"], "Cookie" in headers) for method, path, headers in a.tests + b.tests} == {
        ("GET", "/", "app.test", False)}


def test_waiting_get_of_a_single_visitor_moves(start):
    a, b = start()
    a.fault = "hang"
    assert ask() == "b"
    assert a.requests == b.requests


@pytest.mark.parametrize("keys, body", [("", b"x"), ("retries = 0;", None)], ids=["post", "no_retries"])
def test_request_that_must_not_be_repeated_stays(site, start, keys, body):
    a, b = start(keys=keys)
    warm_up()
    a.fault = "hang"
    with traffic(lambda n: ask(f"/once?{n}", body)) as results:
        site.balancer.wait_log("app/a serves nobody", 30)
        a.fault = None
    assert set(results) == {"a", "b"}
    assert len([path for _, path in a.requests + b.requests if "once" in path]) == len(results)


@pytest.mark.parametrize("fault, keys, body", [("errors", "", b"x"), ("errors", COOKIE, None), ("hang", "", None),
                                               ("hang", COOKIE, None)])
def test_single_visitor_reveals_a_fault_behind_a_working_start_page(site, start, fault, keys, body):
    (a, _), jar = start(keys=keys), {}
    warm_up()
    assert ask(jar=jar) == "a"
    a.spared, a.fault = ("/",), fault

    def visit():
        with contextlib.suppress(TimeoutError):
            ask(body=body, jar=jar, timeout=5)
        return "app/a is ejected" in site.balancer.log()

    wait_until(visit, 90, "the ejection")
    assert {ask(body=body, jar=jar) for _ in range(4)} == {"b"}


def test_server_that_closes_connections_is_ejected(site, start):
    a, _ = start(keys='health = { type = "none"; };')
    eject(site, a, "close")
    assert {ask(body=b"x") for _ in range(4)} == {"b"}


def test_leastconn_avoids_a_server_that_fails_at_once(site, start):
    a, *_ = start("abc", 'balance = "leastconn";')
    eject(site, a)
    assert set(together(*[lambda: ask("/page?sleep=0.3", b"x")] * 12)) == {"b", "c"}


def test_failed_trial_requests_are_repeated(site, start):
    a, _ = start()
    a.spared = ("/",)
    eject(site, a)
    a.requests.clear()
    with traffic(lambda n: ask(), 0.03) as results:
        wait_until(lambda: len(a.requests) >= 2, 60, "two trial requests")
    assert set(results) == {"b"}


def test_retry_avoids_a_hung_server(site, start):
    a, _ = start(keys="retry_on = [503];")
    eject(site, a, "hang")
    site.balancer.wait_log("app/a serves nobody", 30)
    assert ask("/page?status=503") == 503


def test_at_most_half_are_ejected_and_never_the_last(site, start):
    *broken, _ = start("abc")
    for mood in broken:
        mood.fault = "errors"
    with traffic(lambda n: ask()):
        site.balancer.wait_log("serves nobody", 30)
        wait_until(lambda: all(len(mood.tests) >= 6 for mood in broken), 30, "two examinations")
    assert site.balancer.log().count("is ejected") == 1
    for mood in broken:
        if f"{mood.name} is ejected" not in site.balancer.log():
            site.balancer.ask(f"set server app/{mood.name} state maint")
    site.balancer.ask("set server app/c state maint")
    site.balancer.wait_log("is back in service: too few other servers are left")


def test_ejection_survives_a_reload_until_detection_is_turned_off(site, start):
    a, _ = start(keys="outlier_detection = true;")
    eject(site, a)
    site.balancer.ask("reload")
    assert {ask(body=b"x") for _ in range(4)} == {"b"}
    conf = site.balancer.conf
    conf.write_text(conf.read_text().replace("outlier_detection = true", "outlier_detection = false"))
    site.balancer.send(signal.SIGHUP)
    site.balancer.wait_log("app/a is back in service")
    assert collections.Counter(ask() for _ in range(40)) == {500: 20, "b": 20}


def test_backend_is_removed_while_its_server_is_ejected(site, start):
    a, _ = start()
    eject(site, a, "hang")
    site.balancer.conf.write_text(site.balancer.conf.read_text().replace('"app"', '"new"'))
    site.balancer.ask("reload")
    a.fault = None
    assert {ask() for _ in range(4)} == {"a", "b"}


# --- pinned clients, "first" and backups ---

@pytest.mark.parametrize("keys", [COOKIE, SOURCE], ids=["cookie", "source"])
def test_pinned_client_moves_only_if_its_server_serves_nobody(site, start, keys):
    moods, jar = start(keys=keys), {}
    warm_up()
    name = ask(jar=jar)
    own, other = sorted(moods, key=lambda mood: mood.name != name)
    own.fault = "slow"
    with traffic(lambda n: ask(jar=jar)) as results:
        site.balancer.wait_log(f"app/{name} is ejected", 30)
        assert ask(jar=jar) == name
    assert set(results) == {name}
    own.fault = "hang"
    assert ask(jar=jar) == ask(body=b"x", jar=jar) == other.name


@pytest.mark.parametrize("options", [dict(names="a"), dict(backups="b"), dict(keys='balance = "first";')],
                         ids=["alone", "backup", "first"])
def test_hung_server_without_a_sibling_is_only_reported(site, start, options):
    a, *others = start(**options)
    a.fault = "hang"
    with traffic(lambda n: ask(), 1) as results:
        site.balancer.wait_log("app/a is hung: no response for", 40)
        a.fault = None
    site.balancer.wait_log("app/a is no longer hung")
    assert set(results) == {"a"} and not any(mood.tests for mood in others)


# --- no harm ---

def slow_upload(**headers):
    def body():
        time.sleep(1 if headers else 0)
        for _ in range(35):
            time.sleep(0.2)
            yield b"x"
    return ask(body=body(), **{"Content-Length": 35}, **headers)


@pytest.mark.parametrize("workers, work", [
    (1000, lambda: ask("/poll?sleep=7")), (1, lambda: ask("/events?stream=7")), (1, slow_upload),
    (1, lambda: slow_upload(Expect="100-continue")),
], ids=["long_poll", "event_stream", "slow_upload", "upload_after_expect"])
def test_busy_server_is_not_ejected(site, start, workers, work):
    a, b = start(workers=workers)
    warm_up()
    before = len(a.requests + b.requests)
    with traffic(lambda n: ask(), 1) as results:
        assert work() in ("a", "b")
    assert len(a.requests + b.requests) == before + len(results) + 1
    assert "ejected" not in site.balancer.log() and set(results) == {"a", "b"}


def test_slow_page_that_blocks_its_server_is_repeated_only_once(site, start):
    a, b = start(workers=1)
    warm_up()
    ask("/export?sleep=7")
    site.balancer.wait_log("is back in service", 60)
    ask("/again?sleep=7")
    assert site.balancer.log().count("is ejected") == 1
    assert (a.requests + b.requests).count(("GET", "/again?sleep=7")) == 1


def test_pinned_client_that_provokes_errors_keeps_its_server(site, start):
    (_, b), jar = start(keys=COOKIE), {}
    assert ask(jar=jar) == "a"
    wait_until(lambda: ask("/page?status=500", jar=jar) == 500 and b.requests, 60, "a comparison")
    assert ask(jar=jar) == "a" and "ejected" not in site.balancer.log()


def test_failing_page_of_one_pinned_client_does_not_move_another(site, start):
    (a, _), jar = start(keys=COOKIE), {}
    assert ask(jar=jar) == "a"
    a.spared, a.fault = ("/", "/page"), "errors"
    with traffic(lambda n: ask("/broken", jar=dict(jar))):
        site.balancer.wait_log("app/a is ejected", 30)
        time.sleep(2)
        assert ask(jar=jar) == "a"


def test_long_polls_are_not_repeated_beside_a_failing_page(start):
    a, b = start()
    with traffic(lambda n: ask(f"/poll?sleep=4&{n}" if n % 10 == 0 else f"/page?status={200 if n % 2 else 503}")):
        time.sleep(6)
    polls = [path for _, path in a.requests + b.requests if "poll" in path]
    assert len(polls) == len(set(polls)) > 0


def test_language_model_is_not_ejected(site, start):
    start(workers=1)
    ask("/v1/models"), ask("/v1/models")
    with traffic(lambda n: ask("/v1/models"), 1):
        ask("/v1/chat?sleep=6", b"prompt")
        ask("/v1/chat?sleep=8", b"prompt")
    assert "ejected" not in site.balancer.log()


@pytest.mark.parametrize("body", [None, b"x"], ids=["get", "post"])
@pytest.mark.parametrize("period", [2, 3], ids=["aimed_at_one_server", "on_every_server"])
def test_errors_that_the_request_causes_eject_nothing(site, start, body, period):
    a, b = start()
    for n in range(300):
        assert ask(f"/page?status={200 if n % period else 500}", body) in (("a", "b") if n % period else (500,))
        time.sleep(0.01)
    assert "ejected" not in site.balancer.log()
    assert len(a.requests + b.requests) <= (300 if body else 320)


@pytest.mark.parametrize("fault", ["errors", "hang"])
def test_fault_of_all_servers_ejects_nothing(site, start, fault):
    a, b = start()
    warm_up()
    with traffic(lambda n: ask()):
        a.fault = b.fault = fault
        time.sleep(5)
        a.fault = b.fault = None
    assert "ejected" not in site.balancer.log()


# --- a failed check ---

def test_waiting_get_moves_when_the_check_times_out(site, start):
    a, b = start(keys=QUICK_CHECK + "outlier_detection = false;", backups="b")
    wait_until(lambda: site.balancer.stat("a", "check_status", "app") == "L7OK", what="the first check")
    a.fault = "hang"

    def get_then_resume():
        try:
            return ask()
        finally:
            a.fault = None

    assert together(get_then_resume, lambda: ask(body=b"x")) == ["b", "a"]
    assert not a.tests + b.tests


def test_unready_server_finishes_its_requests(site, start):
    a, _ = start(keys=QUICK_CHECK, backups="b")
    wait_until(lambda: site.balancer.stat("a", "check_status", "app") == "L7OK", what="the first check")
    a.spared, a.fault = ("/page",), "errors"
    assert ask("/page?sleep=6") == "a"
    site.balancer.wait_log("app/a is DOWN")
