"""Healthy real applications get no failing check, no fix, and no problem above a notice.

One node serves them all, in a namespace that has only loopback. Crawlers visit every site, and users visit those that
are not idle. The tests judge what aegisctl reports during that traffic and right after it.
"""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import re
import socket
import ssl
import time
import types
from functools import partial

import pytest

from harness.lab import SLOW
from harness.labs.cluster.layouts_lab import run_cases
from harness.labs.sites_lab import sites_lab
from harness.peers import healthy_applications as apps
from harness.peers.healthy_applications import PASSWORD, USER

SECONDS = 52  # the node judges unanswered requests after 50 s
MISTYPED = PASSWORD[:-1]
CRAWLERS = ("127.0.1.1", "127.0.2.1", "127.0.3.1")


class Visitor:
    """A client with its own address and cookies. Headers are keyword arguments, with _ for -."""

    def __init__(self, trust, host, source="127.0.0.7", agent="Mozilla/5.0"):
        self.trust, self.host, self.source, self.agent = trust, host, source, agent
        self.origin, self.cookies = f"https://{host}", {}

    @contextlib.contextmanager
    def request(self, path, body=None, method=None, password=None, **headers):
        headers = {"User_Agent": self.agent, "Accept": "text/html,*/*", **headers}
        if isinstance(body, dict):
            body, headers["Content_Type"] = json.dumps(body), "application/json"
        if password:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{USER}:{password}".encode()).decode()
        if self.cookies:
            headers["Cookie"] = "; ".join(map("=".join, self.cookies.items()))
        with contextlib.closing(http.client.HTTPConnection(self.host)) as connection:
            plain = socket.create_connection(("127.0.0.1", 443), 60 * SLOW, (self.source, 0))
            connection.sock = self.trust.wrap_socket(plain, server_hostname=self.host)
            connection.request(method or ("POST" if body else "GET"), path, body,
                               {name.replace("_", "-"): value for name, value in headers.items()})
            yield connection

    def ask(self, path, body=None, expect=(200,), **options):
        with self.request(path, body, **options) as connection, connection.getresponse() as response:
            text = response.read().decode(errors="replace")
        assert response.status in expect, f"{path}: {response.status} {text[:300]}"
        self.cookies.update(line.split(";")[0].split("=", 1) for line in response.headers.get_all("Set-Cookie", []))
        return text

    def submit(self, path, form, *expect):
        self.ask(path, form, expect, Content_Type="application/x-www-form-urlencoded", Origin=self.origin,
                 Referer=self.origin + path)

    def leave(self, seconds, path, body=None, **options):
        with self.request(path, body, **options):
            time.sleep(seconds)

    def open_websocket(self, path):
        with self.request(path, Connection="Upgrade", Upgrade="websocket", Sec_WebSocket_Version="13",
                          Sec_WebSocket_Key="dGhlIHNhbXBsZSBub25jZQ==", Origin=self.origin) as connection:
            with connection.getresponse() as response:
                assert response.status == 101
                time.sleep(4)


# Each use_ function is a generator that yields after every visit.

def use_code_server(user):
    user.ask("/login")
    user.submit("/login", f"password={MISTYPED}", 200)
    user.submit("/login", f"password={PASSWORD}", 302)
    user.leave(0.05, "/")
    while True:
        user.ask("/")
        user.ask("/healthz")
        yield user.open_websocket("/?reconnectionToken=1&reconnection=false&skipWebSocketFrames=false")


def use_streamlit(user):
    user.leave(0, "/")
    while True:
        for path in ("/", "/favicon.png", "/_stcore/health", "/_stcore/host-config"):
            user.ask(path)
        yield user.open_websocket("/_stcore/stream")


def use_prometheus(user):
    user.ask("/", password=MISTYPED, expect=[401])
    user.leave(4, "/debug/pprof/heap?seconds=30", password=PASSWORD)
    while True:
        for _ in range(6):
            user.ask("/api/v1/query?query=up", password=PASSWORD)
        user.ask("/api/v1/query?query=rate(up", password=PASSWORD, expect=[400])
        yield user.ask("/debug/pprof/heap?seconds=2", password=PASSWORD)


def use_alertmanager(user):
    user.ask("/oauth2/sign_in")
    user.submit("/oauth2/sign_in", f"username={USER}&password={MISTYPED}", 302)  # the error page for 401
    user.submit("/oauth2/sign_in", f"username={USER}&password={PASSWORD}", 302)
    user.leave(0, "/")
    while True:
        user.ask("/")
        yield user.ask("/api/v2/alerts")


def use_django(user):
    user.ask("/admin/login/")
    form = f"csrfmiddlewaretoken={user.cookies['csrftoken']}&username={USER}&password="
    user.submit("/admin/login/", form + MISTYPED, 200)
    user.leave(0.05, "/admin/login/", form, Content_Length="1000")
    user.submit("/admin/login/", form + PASSWORD, 302)
    while True:
        user.ask("/admin/")
        yield user.ask("/admin/auth/user/")


def use_etcd(user):
    while True:
        user.ask("/v3/kv/put", {"key": "a2V5", "value": "b25l"})
        user.ask("/v3/kv/range", {"key": "a2V5"})
        yield user.leave(4, "/v3/watch", {"create_request": {"key": "a2V5"}})


def use_engine_io(user):
    def open_session():
        path = "/?EIO=4&transport=polling"
        return f"{path}&sid={json.loads(user.ask(path)[1:])['sid']}"
    ping, pong = "2", "3"
    user.leave(3.5, open_session())
    session = open_session()
    while True:
        assert user.ask(session) == ping
        yield user.ask(session, pong)


def use_httpbin(user):
    user.ask(f"/basic-auth/{USER}/{PASSWORD}", password=MISTYPED, expect=[401])
    user.ask(f"/basic-auth/{USER}/{PASSWORD}", password=PASSWORD)
    user.leave(4, "/delay/8")
    user.leave(1, "/drip?duration=4&numbytes=8")
    while True:
        for path in ["/get"] * 20 + ["/delay/1"] * 3 + ["/delay/6", "/drip?duration=2&numbytes=4"]:
            user.ask(path)
            if path != "/get":
                yield


def use_radicale(user):
    calendar = f"/{USER}/calendar/"
    user.ask("/", method="PROPFIND", password=MISTYPED, expect=[401])
    user.ask(calendar, method="MKCALENDAR", password=PASSWORD, expect=[201])
    user.leave(0, calendar, password=PASSWORD)
    while True:
        user.ask(calendar, method="PROPFIND", expect=[401])  # WebDAV clients wait for the challenge
        yield user.ask(calendar, method="PROPFIND", password=PASSWORD, expect=[207])


def use_syncthing(user):
    events = "/rest/events?events=ItemFinished"
    user.ask("/rest/system/ping", password=MISTYPED, expect=[401, 403])
    user.ask("/", password=PASSWORD)
    user.leave(4, events, X_API_Key=PASSWORD)
    while True:
        user.ask("/rest/system/version", X_API_Key=PASSWORD)
        yield user.ask(events + "&timeout=4", X_API_Key=PASSWORD)


def use_mkdocs(user):
    """Each page waits for an edit with a long poll, which the reader abandons by opening the next page."""
    while True:
        epoch, request = re.search(r"livereload\((\d+), (\d+)\)", user.ask("/")).groups()
        user.ask("/css/base.css")
        yield user.leave(6, f"/livereload/{epoch}/{request}")


def use_ollama(user):
    def prompt(tokens, stream):
        return {"model": "tiny", "prompt": "Hello", "stream": stream, "options": {"num_predict": tokens}}
    user.ask("/api/generate", {"model": "tinny", "prompt": "Hello"}, expect=[404])
    user.ask("/api/generate", prompt(10, False))
    user.leave(4, "/api/generate", prompt(20000, False))
    user.leave(1, "/api/generate", prompt(20000, True))
    while True:
        for stream in (False, True):
            user.ask("/api/tags")
            assert json.loads(user.ask("/api/generate", prompt(1000, stream)).splitlines()[-1])["done"]
            yield


SITES = {  # the starter, the user's traffic, the statuses of / for a crawler, and a second path to check
    "code-server": (apps.code_server, use_code_server, [302], "/healthz"),
    "streamlit": (apps.streamlit, use_streamlit, [200], "/_stcore/health"),
    "prometheus": (apps.prometheus, use_prometheus, [401], "/-/healthy"),
    "alertmanager": (apps.alertmanager_with_oauth2_proxy, use_alertmanager, [302], "/oauth2/sign_in"),
    "django": (apps.django, use_django, [404], "/admin/"),
    "etcd": (apps.etcd, use_etcd, [404], "/version"),
    "engine-io": (apps.engine_io, use_engine_io, [400], "/"),
    "httpbin": (apps.httpbin, use_httpbin, [200], "/delay/1"),
    "radicale": (apps.radicale, use_radicale, [302], f"/{USER}/calendar/"),
    "syncthing": (apps.syncthing, use_syncthing, [200, 401], "/rest/system/ping"),  # newer versions have a login page
    "mkdocs": (apps.mkdocs, use_mkdocs, [200], "/css/base.css"),
    "ollama": (apps.ollama, use_ollama, [200], "/api/tags"),
    "idle-files": (apps.file_server, None, [200], "/"),
    "idle-api": (apps.engine_io, None, [400], "/"),
    "idle-login": (apps.alertmanager_with_oauth2_proxy, None, [302], "/api/v2/alerts"),
}


def host_of(name):
    return f"{name}.example.test"


def crawl(trust, host, statuses):
    while True:
        for source in CRAWLERS:
            crawler = Visitor(trust, host, source, "Mozilla/5.0 (compatible; ExampleBot/1.0)")
            crawler.ask("/", expect=statuses)
            for path in ("/robots.txt", "/sitemap.xml", "/wp-login.php"):
                crawler.ask(path, expect=range(200, 500))
            yield


def monitor(lab, alarms):
    """Collects the problems above a notice, and the last failed check of the whole node."""
    while True:
        for problem in json.loads(lab.balancer.ask("show problems json"))["problems"]:
            if problem["severity"] != "notice":
                alarms["{severity} {kind} {subject}".format(**problem)] = problem["text"]
        if (result := lab.ctl("diagnose", "--check")).returncode:
            alarms[f"diagnose --check exits with {result.returncode}"] = result.stdout + result.stderr
        yield


def repeat(steps, pause):
    end = time.monotonic() + SECONDS
    for _ in steps:
        if time.monotonic() >= end:
            return
        time.sleep(max(0, min(pause, end - time.monotonic())))


def start_sites(lab, stack):
    """Starts the installed applications. Returns the reason for each site that is left out."""
    def start_site(number, name):
        app = apps.RealApplication(stack, lab.namespace, lab.folder / name, 9200 + 2 * number)
        try:
            keys = SITES[name][0](app) or ""
            return f'{{ host = "{app.host}"; servers = ["{app.address}"]; {keys} }}'
        except pytest.skip.Exception as reason:
            missing[name] = str(reason)
    missing = {}
    pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(3))  # a program dies with its starter's thread
    started = [pool.submit(start_site, number, name) for number, name in enumerate(SITES)]
    concurrent.futures.wait(started)
    entries = [site.result() for site in started if site.result()]
    lab.balancer.write_conf(lab.balancer.folder, f"""sites = ( {", ".join(entries)} );
        listeners = ( {{ name = "https"; tls = {{ certificates = ["{lab.folder}/site.pem"]; }}; }} );""")
    reply = lab.balancer.ask("reload")
    assert not reply.strip(), reply
    return missing


def examine(lab, name):
    host, path = host_of(name), SITES[name][-1]
    commands = [f"{form}diagnose {check}{host}" for check in ("--check ", "") for form in ("", "--json ")]
    commands += [f"diagnose --check {host}{path}", f"diagnose {host}{path}"]
    return {command: lab.ctl(*command.split()) for command in commands}


@pytest.fixture(scope="module")
def observed(tmp_path_factory):
    with sites_lab(tmp_path_factory.mktemp("quiet")) as lab, contextlib.ExitStack() as stack:
        missing, alarms = start_sites(lab, stack), {}
        names = [name for name in SITES if name not in missing]
        trust, monitoring = ssl.create_default_context(cafile=lab.folder / "ca.crt"), monitor(lab, alarms)
        traffic = {"monitoring": partial(repeat, monitoring, 2)}
        for name in names:
            _, use, statuses, _ = SITES[name]
            traffic[f"crawlers of {name}"] = partial(repeat, crawl(trust, host_of(name), statuses), 8)
            if use:
                traffic[f"user of {name}"] = partial(repeat, use(Visitor(trust, host_of(name))), 2)
        run_cases(traffic)
        with concurrent.futures.ThreadPoolExecutor(3) as pool:  # the node limits concurrent listings
            results = dict(zip(names, pool.map(partial(examine, lab), names)))
        next(monitoring)  # the test requests of `diagnose` must not raise an alarm either
    return types.SimpleNamespace(missing=missing, alarms=alarms, results=results)


@pytest.fixture(params=SITES)
def results(request, observed):
    """Returns the result of each command for one site."""
    if request.param in observed.missing:
        pytest.skip(observed.missing[request.param])
    return observed.results[request.param]


def test_node_raises_no_alarm(observed):
    assert not observed.alarms, "\n".join(f"{alarm}: {text}" for alarm, text in observed.alarms.items())


def test_checks_pass(results):
    for command, result in results.items():
        assert result.returncode == 0, f"{command}:\n{result.stdout}{result.stderr}"


def test_no_fix_is_suggested(results):
    for command, result in results.items():
        assert result.stdout, f"{command}: {result.stderr}"
        assert not re.search(r'\bfix:|"fix": ?"[^"]', result.stdout, re.I), f"{command}:\n{result.stdout}"
