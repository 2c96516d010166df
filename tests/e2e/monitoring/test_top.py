"""`show top` names the busy clients, and the busy, slow and failing paths of the whole cluster."""

import json
import re
import subprocess
import time

import pytest

from harness import release
from harness.lab import SLOW, ip, wait_until
from harness.labs import dashboard_lab
from harness.labs.cluster.forward_lab import A, B, C, CLIENT, NODE_CONF, Handler, forward_labs, route, routes

HOSTILE = "/<b>bold</b>"
UNLOGGED = NODE_CONF.replace('log = { access = "$dir/access.log"; };', "")


class Moods(Handler):
    def do_GET(self):
        if self.path.startswith("/report"):
            time.sleep(2.5)
        if self.path == "/hangs":
            self.server.requests.append(self.path)
            return self.rfile.read()
        if self.path in ("/broken", "/missing"):
            return self.send_error(500 if self.path == "/broken" else 404)
        self.serve()


@pytest.fixture
def labs(towns, authority):
    with forward_labs(towns, authority) as make:
        yield lambda *arguments, **options: make(*arguments, quic="", **options)


def top(node, host=""):
    """Asks again if a member was too slow to reply."""
    def complete():
        seen = json.loads(node.ask(f"show top {host} json"))
        return seen["missing"] == [] and seen
    return wait_until(complete, 30, "a reply from every node")


def counts(rows):
    return {row.get("client") or row["host"] + row["path"]: row["requests"] for row in rows}


def await_requests(node, n):
    def reached():
        seen = top(node)
        return sum(counts(seen["clients"]).values()) >= n and seen
    return wait_until(reached, 30, f"{n} requests")


def test_the_standby_names_the_slow_path_and_the_busy_client(labs, tmp_path):
    lab = labs()
    for node in lab.nodes:
        node.template = UNLOGGED
        lab.start_application(node, A, Moods)
    owner, standby = lab.start().nodes
    assert "no HTTP requests" in standby.ask("show top")
    others = [f"10.10.10.{n}" for n in range(60, 70)]
    for address in others:
        ip(f"address add {address}/24 dev eth0")
    with lab.connect() as busy:
        busy.ask("/report?key=secret")
        for i in range(332):
            busy.ask(f"/item/{i}")
    for n, address in enumerate(others):
        with lab.connect(source=address, version=2) as quiet:
            for i in range(64):
                quiet.ask(f"/page/{n}/{i}")
            for path in ("/", "/missing", "/broken" if n == 0 else "/"):
                quiet.ask(path)
    lab.get(B, HOSTILE, source=others[0])

    seen = await_requests(standby, 1004)
    assert not any((node.conf.parent / "access.log").exists() for node in lab.nodes)
    assert (seen["clients"][0]["client"], seen["clients"][0]["requests"]) == (CLIENT, 333)
    assert seen["slowest"][0]["path"] == "/report" and seen["slowest"][0]["first_byte_ms"]["mean"] >= 2500
    assert seen["requested"][0]["path"] == "/"
    assert [(row["path"], row["errors"]) for row in seen["failing"]] == [("/broken", 1), ("/missing", 0)]
    assert seen["clients"] == await_requests(owner, 1004)["clients"]
    assert counts(top(standby, f"https://{B.upper()}/")["clients"]) == {others[0]: 1}
    row = rf"slowest paths\n +1 +[\d.]+ k?B +0 +0 +[\d.]+ s +[\d.]+ s +{A}/report\n"
    wait_until(lambda: re.search(row, standby.ask("show top")), 30, "the slow path as text")
    assert "is not a host name" in standby.ask("show top a..b")

    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open(f"http://{owner.address}:8081/#top")
        browser.wait('[aria-label="Slowest paths"] tbody tr:first-child', f"{A}/report")
        browser.wait('[aria-label="Busiest clients"] tbody tr:first-child', CLIENT)
        standby.kill()
        browser.wait("#view", "no reply from lb-02")
        assert browser.errors() == []
    assert "# lb-02 is down or did not reply" in owner.ask("show top")


def test_rows_are_exchanged_with_the_latest_release(labs):
    lab = labs()
    lab.nodes[0].program = str(release.built_tree() / "aegislb")
    for node in lab.start().nodes:
        assert lab.get(A, f"/{node.name}", address=node.address).result == node.name
    for node in lab.nodes:
        assert counts(await_requests(node, 2)["requested"]) == {f"{A}/lb-01": 1, f"{A}/lb-02": 1}


def test_a_page_that_clients_give_up_on_is_failing(labs):
    lab = labs()
    application = lab.start_application(lab.nodes[0], A, Moods)
    with lab.start().connect() as connection:
        connection.peer.request("GET", "/hangs")
        wait_until(lambda: "/hangs" in application.requests, 30, "the request")
        time.sleep(3.2)
    assert [(row["path"], row["errors"]) for row in await_requests(lab.nodes[1], 1)["failing"]] == [("/hangs", 1)]


def test_a_request_that_a_node_proxies_to_a_member_counts_once(labs):
    proxies = 'trusted_proxies = ["10.10.10.0/28"]; client_address = "header:X-Forwarded-For";'
    lab = labs(cluster="forward = false;", proxies=proxies)
    front, back = lab.nodes
    back.changes["listeners"] = f""", {{ name = "plain"; mode = "http"; bind = ["*:80"]; {proxies}
        routes = ( {route(B)} ); }}"""
    server = f'servers = ["{back.address}:443"]; tls = {{ ca = "{lab.authority.pem}"; server_name'
    front.changes.update(routes=routes(route(A, to="n"), route(B, to="p"), route(C, to="w")), backends=f""",
        {{ name = "n"; {server} = "{A}"; }}; health = {{ type = "http"; host = "{A}"; }}; }},
        {{ name = "p"; members = "plain"; }},
        {{ name = "w"; {server} = "wrong.test"; }}; health = {{ type = "none"; }}; retries = 0; }}""")
    lab.start().await_serving(B, front, back)
    assert [lab.get(host, "/x").result for host in (A, A, B, B, C)] == ["lb-02"] * 4 + [502]
    seen = await_requests(front, 5)
    assert counts(seen["requested"]) == {f"{A}/x": 2, f"{B}/x": 2, f"{C}/x": 1}
    assert (counts(seen["failing"]), counts(seen["clients"])) == ({f"{C}/x": 1}, {CLIENT: 5})


def test_a_request_counts_once_and_stays_text(labs, tmp_path):
    lab = labs("tiers", routes=routes(A, route(B, 'nodes = ["aegis-02"];'))).start()
    for i in range(8):
        lab.get(B, HOSTILE)
    for node in lab.nodes:
        lab.get(B, "/direct", address=node.address)
    seen = await_requests(lab.balancer, 10)
    assert counts(seen["requested"]) == {f"{B}/<b>bold</b>": 8, f"{B}/direct": 2}
    assert counts(seen["clients"]) == {CLIENT: 10} and not seen["approximate"]
    with dashboard_lab.chromium(tmp_path) as browser:
        browser.open(f"http://{lab.balancer.address}:8081/#top")
        browser.wait('[aria-label="Most requested paths"]', "/<b>bold</b>")
        browser.open(f"http://{lab.balancer.address}:8081/stats/")
        browser.wait("table", "FRONTEND")
        assert not any(word in browser.texts("body")[0] for word in (CLIENT, "/direct"))


@pytest.mark.long
def test_a_million_invented_paths_take_no_memory(labs, tmp_path):
    lab = labs(routes=f'{{ host = ["{A}"]; respond = {{ status = 404; }}; }}')
    for node in lab.nodes:
        node.template = UNLOGGED
    owner, standby = lab.start().nodes

    def scan(name, n):
        (tmp_path / "urls").write_text("".join(f"https://{A}/{name}/{i}\n" for i in range(n)))
        subprocess.run(["h2load", f"-n{n}", "-m50", f"--connect-to={lab.address}:443", "-i", tmp_path / "urls"],
                       check=True, capture_output=True, timeout=300 * SLOW)
        assert top(standby)["approximate"]

    for i in range(6):
        scan(f"warm-{i}", 20000)
    before = owner.resident_bytes()
    scan("scan", 1000000)
    assert owner.resident_bytes() - before < 1 << 20
    assert top(standby)["clients"][0]["requests"] == 1120000
