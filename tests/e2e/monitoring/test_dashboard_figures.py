"""A balancer's dashboard and `aegisctl` say what their figures cover: which nodes, and which time."""

import http.client
import json
import re
import time

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs import dashboard_lab
from harness.labs.cluster.forward_lab import A, B, C, forward_labs, routes
from harness.labs.dashboard_lab import URL
from harness.labs.discovery_lab import HASH

ROUTES = routes(A, f'{{ host = ["{B}"]; backend = "b"; auth = {{ entries = ["ann:{HASH}"]; }}; }}')
REDIRECT = '}, { name = "http"; mode = "http"; bind = ["*:80"]; routes = ( { redirect = { scheme = "https"; }; } );'
STATIC = 'servers = ( { name = "x"; address = "10.10.10.103:443"; }, { name = "y"; address = "10.10.10.104:443"; } );'


@pytest.fixture
def lab(towns, authority):
    with forward_labs(towns, authority) as make:
        lab = make("tiers", routes=ROUTES, quic="")
        lab.balancer.changes.update(listener=REDIRECT, servers=STATIC)
        yield lab.start()


@pytest.fixture
def browser(lab, tmp_path):
    with dashboard_lab.chromium(tmp_path) as browser:
        yield browser
        assert browser.errors() == []


def show(node, subject):
    return json.loads(node.ask(f"show {subject} json"))


def cells(browser, key):
    browser.wait(f'tr[data-key="{key}"]')
    return browser.texts(f'tr[data-key="{key}"] td')


def test_status_codes_name_the_nodes_that_have_them_and_include_our_own(lab, browser):
    def own_codes():
        rows = [row for node in lab.nodes for row in show(node, "responses") if row["backend"] == "(aegislb)"]
        return {code: sum(row["codes"].get(code, 0) for row in rows) for row in rows for code in row["codes"]}

    assert [lab.get(host).status for host in (A, A, B, B, B, C)] == [200, 200, 401, 401, 401, 404]
    wait_until(lambda: own_codes() == {"401": 3, "404": 1}, 30, "the backend nodes' own responses")
    plain = http.client.HTTPConnection(BALANCER, 80, timeout=20 * SLOW)
    plain.request("GET", "/")
    assert plain.getresponse().status == 301
    plain.close()

    text = lab.balancer.ask("show responses")
    assert re.search(r"(?m)^nodes: .* failed.*; the status codes are on aegis-01, aegis-02$", text), text
    assert "(aegislb): 1 finished, 0 failed; 3xx 1 (301: 1)\n" in text
    row = show(lab.balancer, "responses")[0]
    assert (row["classes"]["2xx"], row["has_codes"], row["codes_on"]) == (0, False, ["aegis-01", "aegis-02"])
    browser.open(URL + "#responses")
    for key, nodes in ("nodes", "aegis-01, aegis-02"), ("nodes/y", "aegis-02"):
        assert (cells(browser, key)[2:6], cells(browser, key)[-1]) == (["–"] * 4, f"see {nodes}")
    assert cells(browser, "(aegislb)")[2:6] == ["0", "1", "0", "0"]


def test_failures_name_a_node_that_is_down_until_it_is_removed(lab, browser):
    heading = "[data-key=Failures] header"
    first, second = lab.nodes
    assert {lab.get(C).status for _ in range(10)} == {404}
    browser.open(URL + "#failures")
    browser.wait("td", C)
    browser.wait(heading, "all nodes")

    first.end()
    second.kill()
    lab.town.wait_state(second.name, "dead", "lb-01", seconds=60)
    assert show(lab.balancer, "failures")["missing"] == ["aegis-01", "aegis-02"]
    assert ("aegis-01 has stopped, so its failures are missing\naegis-02 is dead, so its failures are missing\n"
            in lab.balancer.ask("show failures"))
    assert "the failures of aegis-02 are unknown: it is dead" in lab.balancer.ask(f"diagnose {C}", timeout=60)
    browser.wait(heading, "no reply from aegis-01, aegis-02")
    assert "all nodes" not in browser.texts(heading)[0]

    first.start()
    lab.town.wait_state(first.name, "alive", "lb-01", seconds=60)
    lab.balancer.ask(f"forget {second.name}")
    first.ask("leave", timeout=60)
    lab.town.wait_state(first.name, "left", "lb-01", seconds=60)
    wait_until(lambda: show(lab.balancer, "failures")["missing"] == [], 30, "no missing node")
    browser.wait(heading, "all nodes")


def test_each_tab_shows_its_own_age_after_the_node_has_died(lab, browser):
    def switch_to(view):
        browser.click(f'nav [href="#{view}"]')
        browser.wait(f'nav [href="#{view}"][aria-current]')

    def time_of(view):
        switch_to(view)
        return re.search(r"is from ([-\d]+ [:\d]+)", browser.texts("#problems")[0])[1]

    browser.open(URL + "#bans", height=300)
    browser.wait("#view", "No address is banned")
    time.sleep(1.1)  # the page shows whole seconds
    switch_to("events")
    browser.wait("#view", "started")
    lab.balancer.kill()
    browser.wait("#summary", "No response")
    assert time_of("bans") < time_of("events")

    assert browser.evaluate("scrollTo(0, 1e6), scrollY") > 100
    assert browser.evaluate("Math.round(document.getElementById('state').getBoundingClientRect().top)") == 0
    browser.evaluate("scrollTo(0, 0)")
    switch_to("traffic")
    browser.wait("#view", "This tab has no data")
    assert "The data below" not in browser.texts("#problems")[0]


def test_a_search_finds_the_banned_network_and_an_unban_is_an_event(lab, browser):
    node = lab.balancer
    for network in "192.0.2.0/25", "198.51.100.7", "2001:db8:8000::/33":
        assert node.ask(f"ban {network}").strip() == ""
    browser.open(URL + "#bans")
    for search, found in (("192.0.2.127", ["192.0.2.0/25"]), ("192.0.2.128", []),
                          ("2001:DB8:ffff:0::9", ["2001:db8:8000::/33"]), ("2001:db8:7fff::9", []),
                          ("::ffff:192.0.2.9", ["192.0.2.0/25"]), ("32.1.13.184", []),
                          ("198.51.100.0/24", ["198.51.100.7/32"])):
        assert [ban["address"] for ban in show(node, f"bans {search}")] == found, search
        browser.type("#search", search)
        wait_until(lambda: browser.texts("td.name") == found, 30, f"{found} for {search}")
    assert node.ask("show bans 192.0.2.9").startswith("192.0.2.0/25 until unban")
    assert node.ask("show bans 192.0.2.128").strip() == "192.0.2.128 is not banned"
    assert "is not an address" in node.ask("show bans nonsense")

    lab.nodes[0].ask("ban 203.0.113.9; unban 203.0.113.9")
    node.ask("unban 192.0.2.0/25")
    assert "203.0.113.9/32 is unbanned by node aegis-01" in lab.nodes[0].ask("show events")
    browser.open(URL + "#events")
    browser.wait("td", "192.0.2.0/25 is unbanned by node lb-01")
    wait_until(lambda: "198.51.100.7" in lab.nodes[1].ask("show bans"), 30, "the ban on another node")
    lab.nodes[1].ask("unban 198.51.100.7")
    browser.wait("td", "198.51.100.7/32 is unbanned by node aegis-02")
