"""What a balancer says about the nodes behind it, in Chromium and on the status socket."""

import contextlib
import json
import re
import signal
import subprocess
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness import release
from harness.actors import AEGISCTL, AEGISLB
from harness.clock import Clock
from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs import dashboard_lab
from harness.labs.cluster.acme_cluster import CA_ADDRESS, REDIRECT, AcmeCluster
from harness.labs.dashboard_lab import URL
from harness.labs.monitoring_lab import show
from harness.labs.mtls_lab import Ca, Daemon, unused_port
from harness.peers.api_mocks import Api, webhook
from harness.peers.threaded_server import CallbackServer

DAY = 86400
HOST, WIKI = "aegisagent.ai", "wiki.aegisagent.ai"
LOGIN = 'auth = { entries = ["user:$apr1$salt$Xxd1irWT9ycqoYxGFn4cb."]; };'
WIKI_ROUTES = f""", {{ host = "{WIKI}"; {LOGIN} respond = {{ body = "wiki"; }}; }},
    {{ host = "{WIKI}"; path = "/api"; respond = {{ body = "api"; }}; }}"""


@contextlib.contextmanager
def chromium(folder):
    with dashboard_lab.chromium(folder) as browser:
        yield browser
        assert browser.errors() == []


@pytest.fixture
def lab(towns):
    made = AcmeCluster(towns, balancers=1, port_80=REDIRECT, routes=WIKI_ROUTES,
                       pebble={"certificateValidityPeriod": 90 * DAY})
    made.hook = Api(webhook, CA_ADDRESS)
    yield made
    made.hook.end()
    made.end()


def faults(node):
    return [(p["severity"], p["subject"], p["text"]) for p in show(node, "problems")["problems"]
            if "certificate" in p["kind"] and p["severity"] != "notice"]


def status(socket):
    return subprocess.run([AEGISCTL, "-s", socket], capture_output=True, text=True).stdout


def access(node):
    return node.ask("show routes").split("# Who may enter")[1]


def tone(browser, host):
    return browser.evaluate("document.querySelector(arguments[0]).className", f'[data-key="host {host}"]').split()[1]


def wait_states(balancer, *states):
    """Waits for reports with these ACME states, which are at least as new as the faults in them."""
    def reached():
        certs = balancer.certs()
        return {node for cert in certs for node in cert["nodes"]} == {"aegis-01", "aegis-02"} and \
            {cert["acme"]["state"] for cert in certs} <= set(states)
    wait_until(reached, 60, f"the reported states to be {states}")


def test_a_balancer_follows_automatic_certificates_from_the_first_order_to_their_expiry(lab, tmp_path):
    balancer, = lab.balancers
    alerts = f'alerts = {{ down_for = "1s"; targets = ( {{ type = "webhook"; url = "{lab.hook.url}/"; }} ); }};'
    balancer.template += alerts
    balancer.start()
    lab.town.wait_owner(seconds=40)
    gate, clocks = tmp_path / "gate", [Clock(node.folder) for node in lab.nodes]
    for node, clock in zip(lab.nodes, clocks):
        node.wrap_helper(f'while [ ! -e {gate} ] && kill -0 $PPID; do sleep 0.2; done; exec "$HELPER"')
        node.start(prefix=clock.prefix())
    wait_states(balancer, "pending", "ordering")
    assert faults(balancer) == []
    gate.touch()
    wait_states(balancer, "valid")

    with chromium(tmp_path) as browser:
        browser.open()
        browser.wait(f'[data-key="access {WIKI}"] .pill', "login")
        assert browser.texts(f'[data-key="access {WIKI}"] li') == ["except /api: everyone"]
        assert browser.texts(f'[data-key="access {HOST}"] .pill') == ["everyone"]
        assert f"# {WIKI}: login; by the routes of aegis-01, aegis-02\n#   except /api: everyone\n" in access(balancer)
        browser.wait("#summary", "Healthy")
        browser.open(URL + "#certificates")
        for text in WIKI, "ACME valid", "89 days left", "aegis-01", "aegis-02":
            browser.wait("td", text)
        assert re.search(rf"{WIKI};.* until .*; on aegis-01.*\n  ACME: valid", balancer.ask("show certs"))

        gate.unlink()
        for clock in clocks:
            clock.set(63 * DAY)
        wait_until(lambda: "ordering" in balancer.ask("show certs"), 60, "the renewal to begin")
        assert faults(balancer) == []

        for day, summary, label, color in ((78, "Degraded: 1 warning", "certificate expires soon", "edge-warn"),
                                           (91, "Failing: 1 critical problem", "certificate expired", "edge-bad")):
            for clock in clocks:
                clock.set(day * DAY)
            browser.open()
            browser.wait("#summary", summary)
            browser.wait("#problems", f"{HOST}: its certificate on aegis-01, aegis-02 ")
            browser.wait("#problems", "(also for 1 other host)")
            for host in HOST, WIKI:
                browser.wait(f'[data-key="host {host}"]', label)
                assert tone(browser, host) == color
    assert re.search(r"critical .*has\s+expired", status(balancer.socket), re.S)
    assert "has expired" in balancer.ask(f"diagnose {WIKI}")
    assert [r.body for r in lab.hook.accepted if r.body["kind"] == "member_certificate"] == []
    assert not any("show problems` there" in text for node in lab.nodes for _, _, text in faults(node))


def pem(name, days_left, lifetime=90, aliases=()):
    key, end = ec.generate_private_key(ec.SECP256R1()), datetime.now(timezone.utc) + timedelta(days_left)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    cert = x509.CertificateBuilder(subject, subject, key.public_key(), 1, end - timedelta(lifetime), end)
    names = x509.SubjectAlternativeName(map(x509.DNSName, [name, *aliases]))
    cert = cert.add_extension(names, False).sign(key, hashes.SHA256())
    return cert.public_bytes(Encoding.PEM) + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def certificate(lab, file, *arguments, **options):
    return str(lab.write_secret(f"{file}.pem", pem(*arguments, **options).decode()))


def files(*paths):
    return f"certificates = {json.dumps(paths)};"


def test_only_a_certificate_that_visitors_get_is_a_fault_and_differing_rules_are_exceptions(lab):
    balancer, (first, second) = lab.balancers[0], lab.nodes
    short, wiki = certificate(lab, "short", HOST, 1, lifetime=2), certificate(lab, "wiki", WIKI, 60)
    unused = certificate(lab, "replaced", HOST, -1), certificate(lab, "gone", "gone.example", -1)
    for node in lab.nodes:
        node.changes["tls"] = files(short, wiki, *unused)
        node.changes["routes"] += ', { host = "*.rbnk.uk"; respond = { body = "any"; }; }'
    lab.start()
    wait_until(lambda: [cert["nodes"] for cert in balancer.certs()] == 4 * [["aegis-01", "aegis-02"]], 30, "reports")
    assert faults(balancer) == []

    second.reload(tls=files(short, certificate(lab, "expired", WIKI, -1)),
                  routes=f', {{ host = "{WIKI}"; respond = {{ body = "open"; }}; }}')
    expected = ("critical", WIKI, "its certificate on aegis-02 has expired, and clients reject it: "
                "run `show problems` there")
    wait_until(lambda: faults(balancer) == [expected] and expected in faults(first), 30, "the fault on each node")
    assert re.search(rf"# {WIKI}: login;.*\n#   except on aegis-02: everyone\n", access(balancer))

    balancer.template = balancer.template.replace('bind = ["*:443"];', 'bind = ["*:443"]; allow = ["10.0.0.0/8"];')
    balancer.reload(port_80='mode = "http"; routes = ( { backend = "http"; } );')
    second.end()
    wait_until(lambda: f"# {WIKI}: certain addresses, then login; by the routes of aegis-01\n"
               "#   except /api: certain addresses\n" in access(balancer), 30, "the rules of both tiers")
    assert faults(balancer) == []


@pytest.mark.parametrize("released", ["lb-01", "aegis-01"])
def test_reports_are_exchanged_with_the_latest_release(lab, released):
    balancer, = lab.balancers
    lab.town.nodes[released].program = str(release.built_tree() / "aegislb")
    tls = files(certificate(lab, "host", HOST, 60), certificate(lab, "wiki", WIKI, 60))
    for node in lab.nodes:
        node.changes["tls"] = tls
    lab.start()
    wait_until(lambda: [cert["nodes"] for cert in balancer.certs()] == 2 * [["aegis-01", "aegis-02"]], 30, "reports")
    wait_until(lambda: f"# {WIKI}: login; by the routes of aegis-01, aegis-02\n#   except /api: everyone\n"
               in access(balancer), 30, "the rules")
    assert faults(balancer) == []


def test_the_rules_of_a_server_without_a_report_are_unknown(lab):
    """A node that has never joined is like any other server. It is up, because it has no health check."""
    balancer, node = lab.balancers[0].start(), lab.nodes[1]
    assert f"# {HOST}: unknown (passthrough)\n" in access(balancer) and "everyone\n" not in access(balancer)
    node.start(tls=files(certificate(lab, "host", HOST, 60), certificate(lab, "wiki", WIKI, 60)))
    wait_until(lambda: f"# {WIKI}: login; by the routes of aegis-02\n#   except on aegis-01: unknown (passthrough)\n"
               in access(balancer), 30, "the report")


def test_a_balancer_names_the_node_whose_report_is_cut_or_missing(lab, tmp_path):
    """A report is cut at 2 MiB. Long names reach that size with few certificates."""
    balancer, (first, second) = lab.balancers[0], lab.nodes
    usual = certificate(lab, "host", HOST, 60), certificate(lab, "wiki", WIKI, 60)
    domain = ".".join(4 * [58 * "x"])
    large = [certificate(lab, f"large{i}", f"{i}.test", 60, aliases=[f"{k}.{i}.{domain}.test" for k in range(1000)])
             for i in range(9)]
    first.changes["tls"], second.changes["tls"] = files(*usual, *large), files(*usual)
    lab.start()
    wait_until(lambda: all(re.search(rf"; on .*{node.name}", balancer.ask("show certs")) for node in lab.nodes),
               30, "reports")
    assert re.findall(r"(?m)^# (\S+) has not reported all of its certificates", balancer.ask("show certs")) == [
        "aegis-01"]

    first.end()
    with chromium(tmp_path) as browser:
        browser.open(URL + "#certificates")
        browser.wait("#view", "no report from aegis-01")
        assert "no report from aegis-01, aegis-02" not in browser.texts("#view")[0]
        browser.wait("td", "on aegis-02")


def test_nothing_looks_wrong_in_the_quickstart_until_something_is(site, tmp_path):
    """Runs the script without its build, and with dashboards that the browser's machine can reach."""
    path = release.SOURCE / "contrib/quickstart"
    script = path.read_text().replace("\ninstall_and_build\n", "\n").replace(
        'bind = ["127.0.0.1:$3"];', 'bind = ["*:$3"]; allow = ["10.10.10.0/24"];')
    demo = Process(site.machine("balancer"), tmp_path / "demo", "sh", "-c", script, str(path),
                   "--build-dir", str(Path(AEGISLB).parent))
    try:
        socket = wait_until(lambda: re.search(r"-s (\S+) status", demo.log()), 90, "the quickstart")[1]
        roles = {"lb-01": "balancer", "lb-02": "balancer", "aegis-01": "backend", "aegis-02": "backend"}
        wait_until(lambda: dict(re.findall(r"(?m)^(\S+) +127\S+ +(\w+) +alive", status(socket))) == roles, 30, "roles")
        members = subprocess.run([AEGISCTL, "-s", socket, "show", "cluster"], capture_output=True, text=True).stdout
        assert "\nthis node has no VIPs and no vote\n" in members
        with chromium(tmp_path) as browser:
            for port in 8081, 8083:
                browser.open(f"http://{BALANCER}:{port}/")
                browser.wait('[data-key="access old.example.net"] .pill', "everyone (redirect)")
                browser.wait('[data-key="host example.org"]', "2 of 2 serving")
                browser.wait("#summary", "Healthy")
                members = [text.split()[:2] for text in browser.texts('[aria-label="Cluster"] td.name')]
                assert dict(members) == roles
                assert not re.search("differs|unknown", browser.texts("#view")[0])
                assert browser.texts("#view :is(.bad, .warn, .edge-bad, .edge-warn)") == []

            (Path(socket).parent / "aegis-02/certs/aegis-02.pem").write_bytes(pem("*.example.org", -1))
            for port in 8081, 8084:
                browser.open(f"http://{BALANCER}:{port}/")
                browser.wait('[data-key="host *.example.org"]', "certificate expired")
                assert browser.texts('[data-key="host *.example.org"] .pill.bad') == ["aegis-02"]

            conf = Path(socket).with_name("lb-02.conf")
            conf.write_text(conf.read_text().replace("fall = 3", "fall = 4"))
            subprocess.run([AEGISCTL, "-s", conf.with_suffix(".sock"), "reload"], check=True)
            browser.open()
            browser.wait('[data-key="lb-02"]', "configuration differs")
            assert browser.texts('[aria-label="Cluster"]')[0].count("differs") == 1
    finally:
        demo.send(signal.SIGTERM)
        demo.exit_status(30 * SLOW)


def test_the_banner_counts_only_the_cause_that_it_names(site, tmp_path):
    def respond(method, target, headers, body):
        return int(target[-3:]), {}, b""
    site.others.append(CallbackServer(site.machine("balancer"), "127.0.0.1", 8001, respond))
    site.start_recorder("balancer", port=8002, serve=lambda s: s.close())
    dashboard_lab.start(site, listeners=""", { name = "web"; mode = "http"; bind = "*:80"; routes = (
        { host = "shop.test"; servers = ["127.0.0.1:8001"]; },
        { host = "shop.test"; path = "/api/v1/closed"; servers = ["127.0.0.1:8002"]; } ); }""")
    for path in 60 * ["200"] + 3 * ["500"] + ["closed"]:
        dashboard_lab.request(path, "GET", {"Host": "shop.test"}, port=80)
    with chromium(tmp_path) as browser:
        browser.open()
        browser.wait("#problems p", "shop.test: 3 requests got 500 in the last 5 minutes")
        browser.wait("#problems small", "1 request got 502 for another cause")


@pytest.mark.parametrize("alpn", ["", 'alpn = ["imap"];'])
def test_an_expired_certificate_of_a_tcp_listener_names_its_host(tmp_path, alpn):
    Ca(tmp_path, "root").issue("site", "server", "-startdate 20200101000000Z -enddate 20200201000000Z")
    text = f"""listeners = ( {{ name = "mail"; mode = "tcp"; bind = "127.0.0.1:{unused_port()}";
        tls = {{ certificates = ["site.pem"]; {alpn} }};
        routes = ( {{ sni = "mail.example.test"; {alpn} servers = ["127.0.0.1:1"]; health = "off"; }} ); }} );"""
    with Daemon(tmp_path).running(text) as lb:
        problems = show(lb, "problems")["problems"]
    assert [p["hosts"] for p in problems if p["kind"] == "certificate"] == ["mail.example.test"]
