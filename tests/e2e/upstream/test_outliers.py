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
from harness.peers.moody_server import PATIENCE_S, Mood, traffic
from harness.peers.threaded_server import ThreadedServer

COOKIE = 'sticky = { cookie = "sid"; };'
SOURCE = 'balance = "source";'
QUICK_CHECK = 'health = { type = "http"; path = "/health"; interval = "1s"; timeout = "1s"; };'


@pytest.fixture
def start(site):
    with contextlib.ExitStack() as stack:
        def run(names="ab", keys="", backups="", workers=1000, route=""):
            moods, servers = [Mood(name, workers) for name in names], []
            for port, mood in enumerate(moods, 9001):
                stack.enter_context(ThreadedServer(("127.0.0.1", port), mood.handler, machine=site.machine("balancer")))
                stack.callback(setattr, mood, "fault", None)
                servers.append(f'{{ name = "{mood.name}"; address = "127.0.0.1:{port}"; '
                               f'backup = {str(mood.name in backups).lower()}; }}')
            site.balancer = middleware_lab.Balancer(site, text=f"""
                listeners = ( {{ name = "web"; mode = "http"; bind = ["*:80"];
                                routes = ( {{ {route} backend = "app"; }} ); }} );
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
    with traffic(lambda n: ask(f"/page?{n}", timeout=PATIENCE_S)):
        site.balancer.wait_log(f"app/{mood.name} is ejected", 30)


# --- ejection and return ---

@pytest.mark.parametrize("fault, spared", [("errors", ()), ("hang", ()), ("slow", ()), ("errors", ("/",)),
                                           ("hang", ("/",))])
def test_server_is_ejected_and_returns(site, start, fault, spared):
    a, b = start()
    warm_up()
    a.spared = spared
    eject(site, a, fault)
    # A fault that spares the test request costs some trial requests.
    with traffic(lambda n: ask(timeout=PATIENCE_S), 0.05) as results:
        wait_until(lambda: len(results) >= 40, 30, "the requests")
    assert results.count("b") >= len(results) * (0.75 if spared or fault == "slow" else 1)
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


def test_one_visitor_that_gives_up_is_enough(site, start):
    a, b = start()
    a.fault = "hang"
    with pytest.raises(TimeoutError):
        ask(timeout=PATIENCE_S)
    site.balancer.wait_log("app/a is ejected: no response for", 30)
    assert not b.requests and {ask() for _ in range(4)} == {"b"}


@pytest.mark.parametrize("body", [None, b"x"], ids=["get", "post"])
def test_waiting_requests_stay_while_new_ones_avoid_their_server(site, start, body):
    a, b = start()
    warm_up()
    a.fault = "hang"
    with traffic(lambda n: ask(f"/once?{n}", body)) as results:
        site.balancer.wait_log("app/a is ejected: no response for", 30)
        assert {ask() for _ in range(4)} == {"b"}
        a.fault = None
    assert set(results) == {"a", "b"} and not a.tests + b.tests
    assert len([path for _, path in a.requests + b.requests if "once" in path]) == len(results)


@pytest.mark.parametrize("fault, spared", [("errors", ("/",)), ("errors", ("/", "/asset")), ("hang", ("/", "/asset"))])
def test_single_visitor_reveals_a_fault_behind_a_working_start_page(site, start, fault, spared):
    a, _ = start()
    a.spared, a.fault = spared, fault
    with traffic(lambda n: ask("/api" if n % 3 == 0 else "/asset", timeout=PATIENCE_S), 0.05):
        site.balancer.wait_log("app/a is ejected", 60)
    assert "app/b is ejected" not in site.balancer.log()


def test_server_that_closes_connections_is_ejected(site, start):
    a, _ = start(keys='health = { type = "none"; };')
    eject(site, a, "close")
    assert {ask(body=b"x") for _ in range(4)} == {"b"}


def test_leastconn_avoids_a_server_that_fails_at_once(site, start):
    a, *_ = start("abc", 'balance = "leastconn";')
    eject(site, a)
    assert set(together(*[lambda: ask("/page?sleep=0.3", b"x")] * 12)) == {"b", "c"}


def test_failed_trial_request_continues_the_ejection(site, start):
    a, b = start()
    a.spared = ("/",)
    eject(site, a)
    a.requests.clear(), b.requests.clear()
    with traffic(lambda n: ask(), 0.03) as results:
        wait_until(lambda: len(a.requests) >= 2, 60, "two trial requests")
    assert collections.Counter(results) == {500: len(a.requests), "b": len(b.requests)}
    assert "back in service" not in site.balancer.log()


def test_trial_advances_only_after_a_success(site, start):
    a, _ = start()
    a.spared = ("/",)
    eject(site, a)
    wait_until(lambda: "returning with" in site.balancer.ask("show health"), 30, "the trial")
    time.sleep(3)  # longer than a stage
    assert "returning with 13 %" in site.balancer.ask("show health")
    a.fault = None
    wait_until(lambda: ask() == "a", 60, "a trial request")
    wait_until(lambda: "returning with 26 %" in site.balancer.ask("show health"), 30, "the next stage")


def severities(site, kind):
    return [p["severity"] for p in json.loads(site.balancer.ask("show problems json"))["problems"] if p["kind"] == kind]


@pytest.mark.long
def test_trial_without_requests_is_no_fault(site, start):
    a, _ = start()
    a.spared = ("/",)
    eject(site, a)
    assert severities(site, "server_ejected") == ["warning"]
    wait_until(lambda: severities(site, "server_ejected") == ["notice"], 80, "the notice")
    wait_until(lambda: ask() == 500, 60, "a trial request")
    wait_until(lambda: severities(site, "server_ejected") == ["warning"], 30, "the warning")


def test_late_closes_are_a_fault_among_good_responses(site, start):
    """gunicorn closes the connection when it kills a worker after its timeout."""
    a, = start("a")
    warm_up()
    a.fault = "close"
    assert set(together(*[lambda: ask(f"/page?sleep={1 + SLOW}", b"x")] * 8)) == {502}
    wait_until(lambda: severities(site, "backend_errors") == ["critical"], 10, "the fault")


def test_retry_avoids_a_server_that_fails_its_visitors(site, start):
    a, _ = start(keys="retry_on = [503];")
    eject(site, a)
    site.balancer.wait_log("app/a fails its visitors", 40)
    assert ask("/page?status=503") == 503


def test_at_most_half_are_ejected_while_they_pass_test_requests(site, start):
    *broken, _ = start("abc")
    for mood in broken:
        mood.spared, mood.fault = ("/",), "errors"
        with traffic(lambda n: ask(), 0.02):
            wait_until(lambda: sum(path == "/page" for _, path in mood.requests) > 60 or
                       f"{mood.name} is ejected" in site.balancer.log(), 30, "the failures")
    assert site.balancer.ask("show health").count("ejected since") <= 1
    assert "is ejected" in site.balancer.log()


def test_last_working_server_stays_and_an_ejection_ends_without_it(site, start):
    *broken, _ = start("abc")
    for mood in broken:
        eject(site, mood)
    assert {ask() for _ in range(4)} == {"c"}
    site.balancer.ask("set server app/c state maint")
    wait_until(lambda: site.balancer.log().count("is back in service") == 2, 30, "both returns")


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


# --- bound clients, "first" and backups ---

def bind(moods, jar):
    """Returns the client's server, and then the others."""
    name = ask(jar=jar)
    return sorted(moods, key=lambda mood: mood.name != name)


@pytest.mark.parametrize("keys", [COOKIE, SOURCE], ids=["cookie", "source"])
@pytest.mark.parametrize("fault, seconds", [("errors", 5), ("maintenance", 15)])
def test_bound_client_moves_to_a_server_that_works(site, start, keys, fault, seconds):
    jar = {}
    own, also_broken, good = bind(start("abc", keys), jar)
    own.fault = also_broken.fault = fault
    began = time.monotonic()
    wait_until(lambda: time.sleep(0.15) or ask(jar=dict(jar)) == good.name, 60, "the move")
    assert time.monotonic() - began >= seconds
    assert ask(body=b"x", jar=jar) == good.name
    assert f"app/{own.name} fails its visitors" in site.balancer.log()


@pytest.mark.parametrize("keys", [COOKIE, pytest.param(SOURCE, marks=pytest.mark.long)], ids=["cookie", "source"])
def test_bound_client_moves_after_60_s_of_silence_and_its_request_stays(site, start, keys):
    jar = {}
    own, other = bind(start(keys=keys), jar)
    own.fault = "hang"
    began = time.monotonic()

    def watch():
        try:
            wait_until(lambda: own.tests or other.tests, 90, "a test request")
            assert time.monotonic() - began >= 60
            site.balancer.wait_log(f"app/{own.name} fails its visitors", 30)
            return ask(jar=dict(jar))
        finally:
            own.fault = None

    assert together(lambda: ask("/report", jar=dict(jar), timeout=120 * SLOW), watch) == [own.name, other.name]
    assert ("GET", "/report") not in other.requests


@pytest.mark.long
def test_bound_client_leaves_a_server_that_takes_long_to_fail(site, start):
    jar = {}
    own, other = bind(start(keys=COOKIE), jar)
    own.fault = "slow_errors"
    wait_until(lambda: ask(jar=jar) == other.name, 200, "the move")


@pytest.mark.parametrize("keys", [COOKIE, SOURCE], ids=["cookie", "source"])
@pytest.mark.parametrize("fault", ["errors", pytest.param("hang", marks=pytest.mark.long)])
def test_bound_client_stays_while_another_virtual_host_fails(site, start, keys, fault):
    jar, broken = {}, ("broken.test", "also-broken.test")
    own, other = bind(start(keys=keys), jar)
    own.spared, own.fault = ("app.test", "/asset"), fault
    with traffic(lambda n: ask("/asset" if n % 4 == 0 else "/page", jar=dict(jar), timeout=PATIENCE_S,
                               Host=broken[n % 3 == 0]), 0.2):
        site.balancer.wait_log(f"app/{own.name} fails its visitors at .*broken.test", 90)
        for host in broken:
            wait_until(lambda: ask("/asset", jar=dict(jar), Host=host) == other.name, 30, f"the move of {host}")
        assert ask(jar=jar) == ask(jar=jar, Host="idle.test", path="/asset") == own.name


def test_bound_client_moves_if_only_a_redirect_and_the_default_host_work(site, start):
    jar = {}
    own, other = bind(start(keys=COOKIE), jar)
    assert ask("/?status=301", jar=jar, Host="www.app.test") == 301
    assert ask(jar=jar, Host=BALANCER) == ask(jar=jar, Host="second.test") == own.name
    assert {ask(Host="invented.test") for _ in range(2)} == {"a", "b"}
    own.spared, own.fault = ("www.app.test", BALANCER, "invented.test"), "errors"
    wait_until(lambda: time.sleep(0.2) or ask(jar=jar) == other.name, 60, "the move")


def test_all_bound_clients_move_if_many_hosts_fail(site, start):
    jar = {}
    own, other = bind(start(keys=COOKIE), jar)
    own.fault = "errors"
    with traffic(lambda n: ask(jar=dict(jar), Host=f"tenant-{n % 3}.test")):
        site.balancer.wait_log(f"app/{own.name} fails its visitors: ", 60)
        assert ask(jar=jar, Host="unseen.test") == other.name


@pytest.mark.parametrize("work", ["/events?stream=19", "/asset"])
def test_bound_client_stays_during_maintenance_while_anything_works(site, start, work):
    jar = {}
    own, _ = bind(start(keys=COOKIE), jar)
    own.spared, own.fault = ("/events", "/asset"), "maintenance"
    end = time.monotonic() + 18
    with traffic(lambda n: ask(jar=dict(jar)), 0.5) as results:
        while time.monotonic() < end:
            assert ask(work, jar=jar) == own.name
            time.sleep(0.5)
    assert set(results) == {503}


@pytest.mark.long
def test_static_files_do_not_restart_the_minute_of_a_bound_client(site, start):
    jar = {}
    own, other = bind(start(keys=COOKIE), jar)
    own.spared, own.fault = ("/asset",), "hang"
    began = time.monotonic()
    with traffic(lambda n: ask(jar=dict(jar), timeout=PATIENCE_S), 1):
        wait_until(lambda: time.sleep(0.5) or ask("/asset", jar=jar) == other.name, 90, "the move")
    assert time.monotonic() - began >= 60


def test_bound_client_stays_while_no_sibling_works(site, start):
    jar = {}
    own, other = bind(start(keys=COOKIE), jar)
    own.fault = other.fault = "errors"
    with traffic(lambda n: ask(jar=jar), 0.5):
        wait_until(lambda: "no other server passes a test request: `aegisctl maint app/" in
                   site.balancer.ask("show problems"), 60, "the problem")
    own.fault = None
    assert ask(jar=jar) == own.name and not other.requests


def test_no_command_is_advised_that_would_leave_no_server(site, start):
    a, _ = start()
    site.balancer.ask("set server app/b state maint")
    a.spared, a.fault = ("/",), "errors"
    with traffic(lambda n: ask("/" if n % 20 else "/api")):
        wait_until(lambda: "requests failed in the last" in site.balancer.ask("show problems"), 60, "the problem")
    assert "aegisctl maint" not in site.balancer.ask("show problems")


@pytest.mark.parametrize("options", [dict(names="a"), dict(backups="b"), dict(keys='balance = "first";')],
                         ids=["alone", "backup", "first"])
@pytest.mark.long
def test_hung_server_without_a_sibling_is_only_reported(site, start, options):
    a, *others = start(**options)
    a.fault = "hang"
    with traffic(lambda n: ask(timeout=120 * SLOW), 1) as results:
        site.balancer.wait_log("app/a is hung: no response for", 90)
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
    assert "ejected" not in site.balancer.log() and set(results) == {"a", "b"} and not a.tests + b.tests


@pytest.mark.parametrize("keys", [COOKIE, SOURCE], ids=["cookie", "source"])
def test_bound_client_that_provokes_errors_keeps_its_server(site, start, keys):
    jar = {}
    own, other = bind(start(keys=keys), jar)
    with traffic(lambda n: ask("/page?status=500", jar=jar)):
        wait_until(lambda: "their sessions are on it" in site.balancer.ask("show problems"), 60, "the problem")
        time.sleep(3)
    assert ask(jar=jar) == own.name and not other.requests and "ejected" not in site.balancer.log()


def test_long_polls_are_not_repeated_beside_a_failing_page(start):
    a, b = start()
    with traffic(lambda n: ask(f"/poll?sleep=4&{n}" if n % 10 == 0 else f"/page?status={200 if n % 2 else 503}")):
        time.sleep(6)
    polls = [path for _, path in a.requests + b.requests if "poll" in path]
    assert len(polls) == len(set(polls)) > 0


def test_language_model_gets_no_test_request(start):
    a, b = start(workers=1)
    ask("/v1/models"), ask("/v1/models")
    with traffic(lambda n: ask("/v1/models"), 1):
        ask("/v1/chat?sleep=6", b"prompt")
        ask("/v1/chat?sleep=8", b"prompt")
    assert not a.tests + b.tests


@pytest.mark.parametrize("body", [None, b"x"], ids=["get", "post"])
@pytest.mark.parametrize("period", [2, 3], ids=["aimed_at_one_server", "on_every_server"])
def test_errors_that_the_request_causes_eject_nothing(site, start, body, period):
    a, b = start()
    for n in range(300):
        assert ask(f"/page?status={200 if n % period else 500}", body) in (("a", "b") if n % period else (500,))
        time.sleep(0.01)
    assert "ejected" not in site.balancer.log()
    assert len(a.requests + b.requests) == 300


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

def test_waiting_get_stays_when_the_check_times_out(site, start):
    a, b = start(keys=QUICK_CHECK + "outlier_detection = false;", backups="b")
    wait_until(lambda: site.balancer.stat("a", "check_status", "app") == "L7OK", what="the first check")
    a.fault = "hang"

    def get_then_resume():
        try:
            site.balancer.wait_log("app/a is DOWN", 30)
            return ask("/new")
        finally:
            a.fault = None

    assert together(ask, get_then_resume) == ["a", "b"]
    assert ("GET", "/page") not in b.requests and not a.tests + b.tests


def test_unready_server_finishes_its_requests(site, start):
    a, _ = start(keys=QUICK_CHECK, backups="b")
    wait_until(lambda: site.balancer.stat("a", "check_status", "app") == "L7OK", what="the first check")
    a.spared, a.fault = ("/page",), "errors"
    assert ask("/page?sleep=6") == "a"
    site.balancer.wait_log("app/a is DOWN")
