"""The dashboard in Chromium. All tests share one browser."""

import itertools
import json
import random
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import town
from harness.lab import BALANCER, wait_until
from harness.labs import dashboard_lab
from harness.labs.dashboard_lab import CRASHING, PASSWORD, REJECTING, STOPPED, URL, WORKING
from harness.labs.dashboard_lab import act, request, start, start_sites, visit
from harness.peers.threaded_server import CallbackServer

HOSTILE = "<img src=x onerror=document.title=1><b>bold</b>&amp"
PHONE = dict(width=375, height=667)


@pytest.fixture(scope="module")
def shared_browser(network, tmp_path_factory):
    with dashboard_lab.chromium(tmp_path_factory.mktemp("chromium")) as browser:
        yield browser


@pytest.fixture
def browser(shared_browser):
    yield shared_browser
    errors = shared_browser.errors()
    shared_browser.driver.execute_script("try { sessionStorage.clear() } catch {}")
    shared_browser.driver.get("about:blank")
    assert errors == []


def sign_in(browser, password=PASSWORD):
    browser.type("#user", "alice")
    browser.type("#password", password)
    browser.click("#confirm")


def favicon(browser):
    return browser.evaluate("document.querySelector('link[rel=icon]').href")


def test_drain_and_ready_by_button(site, browser):
    node = start(site)
    browser.open(URL + "#servers")
    browser.click('[aria-label="Drain aegis/aegis-02"]')
    sign_in(browser, "wrong")
    browser.wait("#dialog-error", "Wrong user name or password")
    assert node.stat("aegis-02", "status") == "no check"
    sign_in(browser)
    browser.wait("#problems", "aegis/aegis-02: set to drain")
    assert (node.stat("aegis-01", "status"), node.stat("aegis-02", "status")) == ("no check", "DRAIN")
    node.wait_log('state drain" by dashboard user "alice"')

    node.ask("set server aegis/aegis-02 health down")
    browser.driver.refresh()
    browser.click('[aria-label="Ready aegis/aegis-02"]')
    browser.click("#confirm")
    browser.wait("#result", "is ready")
    node.ask("set server aegis/aegis-02 health up")
    assert node.stat("aegis-02", "status") == "no check"
    session = browser.evaluate("JSON.parse(sessionStorage.getItem('aegislb-session')).token")
    browser.click("#account")
    browser.wait("#account", "Sign in")
    assert act(session).status == 403
    browser.click('[aria-label="Drain aegis/aegis-01"]')
    browser.wait("#password")


def test_a_hostile_ban_reason_stays_text_and_the_ban_can_be_lifted(site, browser):
    node = start(site)
    node.ask(f"ban 192.0.2.0/24 for 2h {HOSTILE}")
    browser.open("http://lb.test:8081/#bans")
    browser.wait("td", HOSTILE)
    assert browser.evaluate("document.querySelectorAll('img, td b').length") == 0
    browser.click('[aria-label="Unban 192.0.2.0/24"]')
    sign_in(browser)
    browser.wait("#view", "No address is banned")
    assert json.loads(node.ask("show bans json")) == []


def test_an_unlisted_host_name_has_no_buttons_and_cannot_frame_the_page(site, browser):
    start(site, listeners=f""", {{ name = "web"; mode = "http"; bind = ["*:80"]; routes = ( {{ respond = {{
        type = "text/html"; body = "<iframe src='{URL}'></iframe>"; }}; }} ); }}""")
    browser.open("http://other.test:8081/#servers")
    browser.wait("#view", "status.http.actions.hosts")
    assert browser.texts("button") == []
    browser.open("http://other.test/")
    wait_until(lambda: any("frame-ancestors" in error for error in browser.errors()), what="the frame to be refused")


def test_the_page_works_below_a_prefix_with_a_query(site, browser):
    node = start(site, listeners=""", { name = "web"; mode = "http"; bind = ["*:80"]; routes = (
        { path = "/haproxy"; match = { query = { name = "stats"; }; }; rewrite = { strip_prefix = "/haproxy"; };
          respond = { status_page = true; }; } ); }""")
    browser.open("http://lb.test/haproxy?stats&target=aegis/aegis-01#servers")
    browser.click('[aria-label="Drain aegis/aegis-02"]')
    sign_in(browser)
    node.wait_status("aegis-02", "DRAIN")
    assert node.stat("aegis-01", "status") == "no check"


def test_problems_come_first_on_a_phone(site, browser):
    node = start(site, actions=False)
    browser.open(**PHONE)
    browser.wait("#summary", "Healthy")
    icons = {favicon(browser)}
    node.ask("set server aegis/aegis-02 health down")
    browser.wait("#summary", "Degraded: 1 warning")
    icons.add(favicon(browser))
    assert browser.evaluate("document.querySelector('#problems li').getBoundingClientRect().bottom") < 250
    browser.click("#problems a")
    browser.wait("[data-key=Servers] header", "1 of 2")
    assert browser.texts("button:not(#all-problems)") == []
    node.ask("set server aegis/aegis-01 health down")
    browser.wait("#summary", "Failing: 1 critical problem")
    assert len(icons | {favicon(browser)}) == 3
    node.send(signal.SIGTERM)
    browser.wait("#summary", "No response")


def test_a_restart_is_amber_and_shows_the_waiting_requests(site, browser):
    node = start_sites(site, {"wiki.test": [STOPPED]})
    node.conf.write_text(node.conf.read_text().replace("health =", 'restart_wait = "10m"; health ='))
    node.ask("reload")
    browser.open()
    browser.wait("#summary", "Restarting: 1 backend")
    with ThreadPoolExecutor() as pool:
        statuses = pool.submit(visit, "wiki.test", 1)
        browser.wait("#problems", "1 request waits for a restart")
        browser.wait("#topology .edge-warn", "1 request waiting")
        with CallbackServer(site.machine("balancer"), "127.0.0.1", STOPPED, lambda *_: (200, {}, b"")):
            assert statuses.result() == {200}
            browser.wait("#summary", "Healthy")


def test_the_banner_shows_commands_as_code(site, browser):
    node = start(site)
    node.ask("set server aegis/aegis-02 state drain")
    browser.open()
    browser.wait("#problems code", "ready")
    assert "`" not in browser.texts("#problems")[0]


def test_topology_links_the_vip_to_the_servers(site, browser):
    keys = site.folder / "cluster.key"
    keys.write_text(town.genkey())
    keys.chmod(0o600)
    start(site, more=f"""cluster = {{ name = "aegis"; bind = "{BALANCER}:7946"; keys = "{keys}"; quorum = "none";
        profile = "slow"; vips = ( {{ address = "{town.VIP}/24"; interface = "eth0"; }} ); }};""")
    browser.open()
    browser.wait(".box", "on lb-01")
    assert [text.split()[0] for text in browser.texts(".box")] == [
        town.VIP, "lb-01", "https", "aegisagent.ai", "*.aegisagent.ai", "*.rbnk.uk", "aegis"]
    assert browser.texts(".chips .pill") == ["aegis-01", "aegis-02"]
    assert browser.evaluate("document.querySelectorAll('#topology path').length") == 8
    browser.open(**PHONE)
    browser.wait(".box", "→ aegis")
    assert browser.texts("#topology svg") == []


def web_listener(routes, name="web", port=80):
    return f', {{ name = "{name}"; mode = "http"; bind = ["*:{port}"]; routes = ( {", ".join(routes)} ); }}'


def tone(browser, host):
    return browser.evaluate("document.querySelector(arguments[0]).className", f'[data-key="host {host}"]').split()[1]


def test_host_color_shows_the_result_for_its_clients(site, browser):
    """Every server passes its health check."""
    def respond(method, target, headers, body):
        return 500 if target.endswith("fail") else 200, {}, b""
    site.others.append(CallbackServer(site.machine("balancer"), "127.0.0.1", 8001, respond))
    site.start_recorder("balancer", port=8002, serve=lambda s: s.close())
    ports = {"good.test": 8001, "flaky.test": 8001, "closed.test": 8001, "broken.test": 8002}
    node = start(site, listeners=web_listener(
        f'{{ host = "{host}"; servers = ["127.0.0.1:{port}"]; deny = ["192.0.2.1"]; max_body = 1; }}'
        for host, port in ports.items()))
    node.ask("set host closed.test state maint")
    for host, path, count in [("good.test", "", 1), ("flaky.test", "", 19), ("flaky.test", "fail", 1),
                              ("closed.test", "", 1), ("broken.test", "", 3), ("scanner.test", "", 1)]:
        for _ in range(count):
            request(path, "GET", {"Host": host}, port=80)
    assert request("", "POST", {"Host": "good.test", "Content-Length": "9"}, port=80).status == 413

    browser.open()
    browser.wait('[data-key="host broken.test"]', "3 requests got 502")
    browser.wait('[data-key="host flaky.test"]', "1 request got 500 · 5\u00a0%")
    browser.wait('[data-key="host closed.test"]', "in maintenance")
    assert [tone(browser, host) for host in ports] == ["edge-good", "edge-warn", "edge-plain", "edge-bad"]
    browser.wait("#problems", "broken.test: 3 requests got 502")
    assert "Healthy" not in browser.texts("#summary")[0] and "scanner" not in browser.texts("#problems")[0]

    browser.open(**PHONE)
    browser.click('[data-key="host broken.test"] a')
    failure, = (row for row in json.loads(request("failures", "GET").text)["failures"] if row["host"] == "broken.test")
    browser.wait('[aria-label="Failures"] td', failure["fix"].split("`")[0].strip())
    assert "client" not in failure and "flaky" not in browser.texts("#view")[0]
    assert browser.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]


def test_lines_do_not_cross_without_need(site, browser):
    """Each listener has its own hosts, and a backend serves one host or two neighbors, so no crossing is needed."""
    node = start(site)
    for seed in range(4):
        rng = random.Random(seed)
        backends = rng.sample("uvwxyz", 4)
        routes = [[f'{{ host = "{host}.test"; backend = "{backends[i]}"; }}' for host, i in hosts]
                  for hosts in ([("a", 0), ("b", 1)], [("c", 1)], [("d", 2)])]
        routes[2].append(f'{{ host = "d.test"; path = "/x"; backend = "{backends[3]}"; }}')
        listeners = [web_listener(rng.sample(own, len(own)), f"l{i}-{seed}", 8000 + i) for i, own in enumerate(routes)]
        node.write_conf(node.conf.parent, health='type = "none";', listeners="".join(rng.sample(listeners, 3)),
                        status='http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; };',
                        backend="".join(f'}}, {{ name = "{name}"; health = {{ type = "none"; }}; '
                                        'servers = ["127.0.0.1:1"];' for name in sorted(backends)))
        node.ask("reload")
        browser.open()
        browser.wait(".box", f"l0-{seed}")
        assert browser.texts(".tier h3") == ["Node", "Listeners", "Hosts", "Backends"]
        lines = browser.evaluate("""[...document.querySelectorAll('#topology path')]
            .map(path => [0, path.getTotalLength()].map(at => path.getPointAtLength(at))
            .flatMap(({x, y}) => [Math.round(x), Math.round(y)]))""")
        assert len(lines) == 4 + 7 + 8
        assert not [(a, b) for a, b in itertools.combinations(lines, 2)
                    if a[0] == b[0] and (a[1] - b[1]) * (a[3] - b[3]) < 0], seed


def test_certificates_show_why_an_order_fails(site, browser):
    node = start(site, listeners=""", { name = "web"; mode = "http"; bind = ["*:8443"]; tls = { acme = true; };
        routes = ( { host = "new.example.org"; backend = "aegis"; } ); }""", more="""
        dns = { nameservers = ["127.0.0.1:5353"]; };
        acme = { agree_tos = true; directory = "https://127.0.0.1:1/dir"; challenge = "tls-alpn-01"; };""")
    error = wait_until(lambda: json.loads(node.ask("show certs json"))[0]["acme"]["last_error"], 30, "a failed order")
    browser.open(URL + "#certificates")
    for text in "new.example.org", "not issued", "ACME failing", "next attempt", error.split(":")[0]:
        browser.wait("td", text)
    assert sum("new.example.org" in text for text in faults(browser)) == 1


def test_hundreds_of_routes_and_servers_in_every_view(site, browser):
    pem = site.authority.folder / "aegis-01"
    routes = ", ".join(f'{{ host = "*.site{i}.test"; compress = {str(i == 7).lower()}; backend = "b{i}"; }}'
                       for i in range(300))
    node = start(site, listeners=f""", {{ name = "web"; mode = "http"; bind = ["*:8443"]; routes = ( {routes} );
        tls = {{ certificates = ( {{ certificate = "{pem}.pem"; key = "{pem}.key"; }} ); }}; }}""",
                 backend="".join(f"""}}, {{ name = "b{i}"; health = {{ type = "none"; }}; servers = (
        {{ name = "x"; address = "127.0.0.1:{1000 + i}"; }}, {{ name = "y"; address = "127.0.0.2:{1000 + i}"; }} );"""
                                 for i in range(300)))
    node.ask("set server b299/y health down")
    browser.open(**PHONE)
    browser.wait(".box", "y DOWN")
    browser.wait(".box", "295 more")

    browser.click('nav [href="#routes"]')
    browser.wait(".more", "251 hidden")
    browser.click(".more")
    browser.wait(".more", "151 hidden")
    for search, host in ("www.SITE123.test", "*.site123.test"), ("compress file", "*.site7.test"):
        browser.type("#search", search)
        wait_until(lambda: browser.texts("td.name") == [host], what=f"only {host}")

    for view, text in (("servers", "b299/y"), ("responses", "0 of 0 failed"), ("certificates", "aegisagent.ai"),
                       ("traffic", "(all)"), ("events", "b299/y"), ("overview", "https · 300")):
        browser.click(f'nav [href="#{view}"]')
        browser.wait(f'nav [href="#{view}"][aria-current]')
        browser.wait("#view", text)
        assert browser.evaluate("document.documentElement.scrollWidth") <= PHONE["width"], view
        assert browser.evaluate("document.querySelectorAll('*').length") < 4000, view


def test_graphs_and_status_codes_include_earlier_traffic(site, browser):
    node = start(site, listeners=""", { name = "web"; mode = "http"; bind = ["*:80"];
        routes = ( { backend = "dead"; } ); }""", backend="""}, { name = "dead"; health = { type = "none"; };
        retries = 0; servers = ( { name = "x"; address = "127.0.0.1:1"; } );""")
    status = request("anything", "GET", port=80).status
    wait_until(lambda: any(json.loads(node.ask("show history"))["5xx"]), 30, "a point of history")
    browser.open()
    browser.wait(".legend", "5xx")
    assert "Last 5 minutes" in browser.texts("h2") and "5 min ago" in browser.texts(".axis span")
    assert browser.evaluate("document.querySelector('.line.red').getBBox().y") < 100
    browser.click('nav [href="#responses"]')
    browser.wait("td", f"{status}:\u00a01")


def faults(browser):
    return [text for text in browser.texts("#problems li") if not text.startswith("notice")]


@pytest.mark.parametrize("port, cause", [(STOPPED, "nothing listens there"), (CRASHING, "check the service's log")])
def test_one_broken_application_is_one_fault(site, browser, port, cause):
    node = start_sites(site, {"shop.test": [port], "blog.test": [WORKING]})
    assert min(visit("shop.test")) >= 500
    wait_until(lambda: "critical" in node.ask("show problems"), 30, "the problem")
    browser.open()
    browser.wait('#problems [href^="#failures"]')
    assert browser.texts("#summary") == ["Failing: 1 critical problem"]
    fault, = faults(browser)
    assert fault.count("shop.test") == fault.count(cause) == browser.texts("#topology")[0].count("shop.test") == 1
    assert [tone(browser, host) for host in ("shop.test", "blog.test")] == ["edge-bad", "edge-good"]
    browser.click('#problems [href^="#failures"]')
    browser.wait('[aria-label="Failures"] td', "shop.test")


@pytest.mark.parametrize("pattern, summary, color", [
    ("shop.apps.test", "Failing: 1 critical", "edge-bad"),
    ("*.apps.test", "Check 1 host", "edge-warn")], ids=["named", "wildcard"])  # a name that no route lists is a notice
def test_a_host_whose_visitors_get_only_400_is_not_green(site, browser, pattern, summary, color):
    start_sites(site, {pattern: [REJECTING], "blog.apps.test": [WORKING]})
    browser.open()
    browser.wait("#summary", "Healthy")
    assert visit("shop.apps.test", 12, "10.10.10.50") == {400}
    browser.wait("#summary", summary)
    line, = browser.texts("#problems li")
    assert "apps.test" in line and "400" in line
    assert [tone(browser, host) for host in (pattern, "blog.apps.test")] == [color, "edge-good"]


def test_separate_faults_stay_separate_and_keep_every_cause(site, browser):
    start_sites(site, {"shop.test": [STOPPED, STOPPED + 1], "blog.test": [WORKING, STOPPED + 2, STOPPED + 3]})
    browser.open()
    browser.click("#all-problems")
    assert browser.texts("#summary") == ["Failing: 1 critical problem, 2 warnings"]
    assert [[i for i in range(4) if f":{STOPPED + i}" in text] for text in faults(browser)] == [[0, 1], [2], [3]]
    assert tone(browser, "blog.test") == "edge-warn"


def test_a_site_is_not_repeated_as_its_backend(site, browser):
    address = f"127.0.0.1:{WORKING}"
    start_sites(site, {"shop.test": [WORKING], "*.apps.test": [WORKING]}, more=f"""listeners = ( {{ name = "web";
        mode = "http"; bind = "*:81"; routes = ( {{ host = "api.test"; path = "/v1"; servers = "{address}"; }} ); }} );
        """)
    for view, selector in ("overview", ".tier.wide"), ("routes", "table"), ("servers", '[aria-label="Servers"]'):
        for size in {}, PHONE:
            browser.open(f"{URL}#{view}", **size)
            browser.wait(selector, "shop.test")
            text = " ".join(browser.texts(selector))
            assert [text.count(word) for word in ("shop.test", "apps.test", "api.test", address)] == [1, 1, 1, 3], view
    browser.open()
    browser.click('[data-key="host shop.test"] [href^="#servers"]')
    browser.wait("[data-key=Servers] header", "1 of 3")


def test_content_starts_in_the_top_third_of_a_phone(site, browser):
    sites = {f"application-number-{i}.example.test": [STOPPED + i] + [WORKING] * (i % 2) for i in range(20)}
    start_sites(site, sites, node="balancer-01.frankfurt.example.test")
    browser.open(width=390, height=844)
    browser.wait("#summary", "Failing")
    for link in browser.evaluate("[...document.querySelectorAll('nav a')].map(a => a.hash)"):
        browser.click(f'nav [href="{link}"]')
        browser.wait(f'nav [href="{link}"][aria-current]')
        browser.wait("#view .card")
        assert browser.evaluate("document.querySelector('.card').getBoundingClientRect().top + scrollY") < 844 / 3, link
        assert browser.evaluate("document.documentElement.scrollWidth") <= 390, link
    browser.wait("#about", "worker load")
    browser.click("#all-problems")
    assert len(faults(browser)) == 20
    assert browser.evaluate("[...document.querySelectorAll('li p')].every(p => p.scrollHeight <= p.clientHeight)")
    browser.click("#problems a")
    wait_until(lambda: len(faults(browser)) == 1, what="the banner to make room for the view")


def test_notices_about_the_node_and_maintenance_leave_the_sites_healthy(site, browser):
    node = start_sites(site, {"*.apps.test": [WORKING], "shop.test": [WORKING]}, node="lb.apps.test")
    node.ask("set host shop.test state maint")
    browser.open()
    browser.wait(".box", "in maintenance")
    assert browser.texts("#summary") == ["Healthy"] and tone(browser, "*.apps.test") == "edge-good"


def start_wiki(site, monkeypatch):
    monkeypatch.setenv("HOOK", "/t0ps3cret")
    auth = f'auth = {{ users = "{site.folder}/users"; }};'
    routes = [f'host = "wiki.test"; {auth}', 'host = "wiki.test"; path = "/my_api"; public = true;',
              'host = "wiki.test"; path = ${HOOK};',
              f'host = "wiki.test"; path = "/admin"; allow = ["10.0.0.0/8"]; {auth}',
              f'host = "wiki.test"; public = true; match = {{ query = {{ name = "q"; value = "{HOSTILE}"; }}; }};',
              'host = "bücher.test"; allow = ["10.0.0.0/8"];', 'host = "*.apps.test";']
    return start(site, listeners=web_listener(
        f'{{ {keys} servers = "127.0.0.1:{1 + i}"; health = "off"; }}' for i, keys in enumerate(routes)))


def test_the_overview_and_show_routes_say_who_may_enter(site, browser, monkeypatch):
    routes = start_wiki(site, monkeypatch).ask("show routes")
    exceptions = ["except /(hidden): everyone", "except /my_api: everyone",
                  "except /admin: login and certain addresses", f'except if query "q" is "{HOSTILE}": everyone']
    assert "\n#   ".join(["# wiki.test: login", *exceptions]) in routes
    assert "t0ps3cret" not in routes[routes.index("# wiki.test: login"):] + request("access", "GET").text
    assert "wiki.test/t0ps3cret -> " in routes  # as released
    assert '"path":"/t0ps3cret"' in request("routes", "GET").text  # as released
    for size in dict(width=1280), PHONE:
        browser.open(**size)
        browser.wait('[data-key="access wiki.test"] .pill', "login")
        assert browser.texts('[data-key="access wiki.test"] li') == exceptions
        assert browser.evaluate("document.querySelectorAll('img, td b').length") == 0
        assert browser.evaluate("document.documentElement.scrollWidth") <= size["width"]


def test_every_view_shows_hosts_and_paths_as_written(site, browser, monkeypatch):
    node = start_wiki(site, monkeypatch)
    backend, = (name for name in node.ask("show backend").split() if "my_api" in name)
    node.ask(f"set server {backend}/127.0.0.1:2 health down")
    for view, text in (("overview", "bücher.test"), ("routes", "bücher.test"), ("responses", "*.apps.test"),
                       ("events", "wiki.test/my_api"), ("traffic", "(all)"), ("servers", "wiki.test/admin")):
        browser.open(f"{URL}#{view}")
        browser.wait("#view", text)
        browser.wait("#problems", "wiki.test/my_api")
        prose = browser.evaluate("document.querySelectorAll('code').forEach(e => e.remove()), document.body.innerText")
        assert not [word for word in ("web:", "test_", "xn--", "t0ps3cret") if word in prose], prose
    browser.click("#problems a")
    browser.wait("[data-key=Servers] header", "1 of 9")
    browser.click('[data-action="drain"]')
    browser.wait("#dialog-title", "wiki.test/my_api")
    sign_in(browser)
    node.wait_log(f"{backend}/127.0.0.1:2 state drain")
