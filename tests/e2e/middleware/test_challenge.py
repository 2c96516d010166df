"""The challenge middleware, with plain HTTP clients and with Chromium."""

import hashlib
import itertools
import re
import shutil

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import middleware_lab
from harness.labs.access.protection_lab import Cluster, bans, request, start

HTML = {"Accept": "text/html,*/*"}
CHROMIUM, DRIVER = shutil.which("chromium"), shutil.which("chromedriver")


def solve(page, enough=True):
    puzzle = re.search(r'data-puzzle="([^"]+)"', page)[1]
    limit = 1 << 256 - int(puzzle.split(".")[2])
    return next(proof for proof in (f"{puzzle}{nonce}" for nonce in itertools.count())
                if (int(hashlib.sha256(proof.encode()).hexdigest(), 16) < limit) == enough)


def earn_cookie(client, path="/"):
    response = request(client, path, {"Aegislb-Proof": solve(request(client, path, HTML)["body"])})
    assert "HttpOnly" in response["set-cookie"] and "Secure" not in response["set-cookie"]
    return {"Cookie": "other=1; " + response["set-cookie"].partition(";")[0]}


def route(path, settings):
    return f'{{ path = "{path}"; challenge = {{ {settings} }}; backend = "app"; }}'


@pytest.mark.many_workers
def test_clients_above_the_rate_are_challenged(site):
    node = start(site, ",".join([route("/", 'requests = 2; per = "1h"; difficulty = 8; exempt = ["100.64.0.0/10"];'),
                                 route("/all", 'requests = 1; per = "1h"; by = "route";')]),
                 'auto_ban = { statuses = [429]; failures = 1; };')
    assert [request("192.0.2.1")["status"] for _ in range(3)] == [200, 200, 429]
    assert node.ask("reload").strip() == ""
    refusal = request("192.0.2.1")
    assert refusal["status"] == 429 and int(refusal["retry-after"]) > 0 and "<" not in refusal["body"]
    page = request("192.0.2.1", headers=HTML)
    assert (page["status"], page["cache-control"]) == (429, "no-store")
    assert "<script>" in page["body"] and not re.search(r"src=|https?:", page["body"])
    cookie = earn_cookie("192.0.2.1")
    assert [request("192.0.2.1", headers=cookie, method="POST")["body"] for _ in range(3)] == ["app"] * 3
    assert [request("100.64.0.1")["status"] for _ in range(3)] == [200] * 3
    assert [request(f"192.0.2.{i}", "/all")["status"] for i in (2, 3)] == [200, 429]
    wait_until(lambda: any('"challenged"' in line for line in node.access_log()), what="the access log")
    assert not bans(node)


def test_cookie_is_bound_to_client_host_difficulty_and_time(site):
    start(site, ",".join([route("/", "requests = 0; difficulty = 8;"), route("/hard", "requests = 0; difficulty = 10;"),
                          route("/brief", 'requests = 0; difficulty = 8; duration = "1s";')]))
    cookie = earn_cookie("2001:db8:1::1")
    assert request("2001:db8:1::2", headers=cookie)["status"] == 200
    assert request("2001:db8:2::1", headers=cookie)["status"] == 429
    assert request("2001:db8:1::1", headers={**cookie, "Host": "other.test"})["status"] == 429
    assert request("2001:db8:1::1", "/hard", cookie)["status"] == 429
    assert request("192.0.2.1", "/", earn_cookie("192.0.2.1", "/hard"))["status"] == 200
    wait_until(lambda: request("2001:db8:1::1", "/brief", cookie)["status"] == 429, what="the cookie to expire")

    page = request("192.0.2.1", headers=HTML)["body"]
    later = re.sub(r'(?<=data-puzzle="1\.)\d+', lambda time: str(int(time[0]) + 1), page)
    for proof in [solve(page, enough=False), solve(later), "check", "1." * 500]:
        response = request("192.0.2.1", headers={"Aegislb-Proof": proof})
        assert response["status"] == 429 and "set-cookie" not in response
        assert request("192.0.2.1", headers={"Cookie": f"aegislb_challenge={proof}"})["status"] == 429


def test_puzzle_and_cookie_are_valid_on_every_node(towns):
    cluster = Cluster(towns, "challenge = { requests = 0; difficulty = 8; };")
    proof = solve(cluster.curl("--header", "Accept: text/html")[1])
    status, response = cluster.curl("--include", "--header", f"Aegislb-Proof: {proof}")
    cookie = re.search(r"(?i)set-cookie: ([^;]+);.*; Secure", response)[1]
    assert {cluster.curl("--cookie", cookie) for _ in range(2)} == {("200", "lb-03"), ("200", "lb-04")}


@pytest.mark.skipif(not (CHROMIUM and DRIVER), reason="chromium or chromedriver is not installed")
def test_chromium_passes_without_a_secure_context(site, tmp_path):
    webdriver = pytest.importorskip("selenium.webdriver")
    site.balancer = middleware_lab.Balancer(site, text="""listeners = ( { name = "web"; mode = "http"; bind = 80;
        headers = { response_set = ( { name = "Content-Security-Policy"; value = "default-src 'none'"; } ); };
        error_pages = ( { statuses = [429]; body = "slow down"; } );
        routes = ( { challenge = { requests = 0; }; respond = { body = "welcome"; }; } ); } );""")
    options = webdriver.ChromeOptions()
    options.binary_location = CHROMIUM
    options.add_experimental_option("prefs", {"profile.content_settings.exceptions.cookies": {
        "http://nocookies.test,*": {"setting": 2}}})
    for argument in ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                     "--disable-background-networking", f"--user-data-dir={tmp_path}/profile",
                     f"--host-resolver-rules=MAP *.test {BALANCER}, MAP * ~NOTFOUND"]:
        options.add_argument(argument)
    with webdriver.Chrome(options=options, service=webdriver.chrome.service.Service(DRIVER)) as browser:
        browser.set_page_load_timeout(60 * SLOW)
        browser.get("http://site.test/a?b=1#c")
        wait_until(lambda: "welcome" in browser.page_source, 60, "the page behind the challenge")
        assert browser.current_url == "http://site.test/a?b=1#c"
        assert browser.execute_script("return isSecureContext") is False
        assert browser.get_cookie("aegislb_challenge")["httpOnly"]

        browser.get("http://nocookies.test/")
        wait_until(lambda: "needs a cookie" in browser.execute_script("return document.body.innerText"), 60,
                   "the explanation")
