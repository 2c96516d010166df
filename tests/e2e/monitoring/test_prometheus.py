"""contrib/monitoring with real Prometheus and Alertmanager. All receivers are local."""

import contextlib
import json
import re
import subprocess
import sys
import urllib.parse
import urllib.request
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs.monitoring_lab import request, start
from harness.peers.threaded_server import ThreadedServer

CONTRIB = Path(__file__).parents[3] / "contrib" / "monitoring"


class Receiver(BaseHTTPRequestHandler):
    """Stands in for Discord, Telegram and WhatsApp, which differ in the first path segment."""

    def do_POST(self):
        self.server.posts.append((self.path, self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"ok": true, "result": {"message_id": 1, "chat": {"id": -1}}}')


def copy(name, folder, *replacements):
    text = (CONTRIB / name).read_text()
    for pattern, replacement in replacements:
        text, count = re.subn(pattern, replacement, text)
        assert count, pattern
    assert "https://" not in text
    (folder / name).write_text(text)
    return folder / name


def run(site, name, *command):
    site.backends[name] = Process(site.machine("client"), site.folder / name, *map(str, command))


def start_prometheus(site):
    """Only the addresses and the delays differ from the shipped files."""
    copy("rules.yml", site.folder, (r"for: \d+m", "for: 1s"))
    conf = copy("prometheus.yml", site.folder, ("15s", "1s"), ("127.0.0.1:8081", f"{BALANCER}:8081"))
    run(site, "prometheus", "prometheus", f"--config.file={conf}", f"--storage.tsdb.path={site.folder}/tsdb",
        "--web.listen-address=127.0.0.1:9090")
    wait_until(lambda: query("up == 1"), 60, "the first scrape")


def query(expression):
    url = "http://127.0.0.1:9090/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=10 * SLOW) as response:
        return json.load(response)["data"]["result"]


def test_promtool_tests_every_rule():
    for command in ("promtool test rules rules_test.yml", "promtool check config prometheus.yml",
                    "amtool check-config alertmanager.yml"):
        result = subprocess.run(command.split(), cwd=CONTRIB, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
    tested = re.findall(r"- alertname: (\w+)", (CONTRIB / "rules_test.yml").read_text())
    assert tested == re.findall(r"alert: (\w+)", (CONTRIB / "rules.yml").read_text())


def test_faults_reach_the_receivers_and_whatsapp_gets_only_the_critical_one(site):
    receiver = ThreadedServer(("127.0.0.1", 0), Receiver, posts=[])
    local = f"http://127.0.0.1:{receiver.port}"

    def received(service, text):
        return [body for path, body in receiver.posts if path.startswith(f"/{service}/") and text in body]

    conf = copy("alertmanager.yml", site.folder, ("https://discord.com", f"{local}/discord"),
                ("https://api.telegram.org", f"{local}/telegram"), (r"(group_wait|group_interval): \w+", r"\1: 1s"))
    (site.folder / "token").write_text("\ufeffsecret\r\n \r\n")
    run(site, "relay", sys.executable, CONTRIB / "whatsapp_relay.py", "--url", f"{local}/whatsapp/messages",
        "--token-file", site.folder / "token", "--to", "15550100", "--template", "alert")
    run(site, "alertmanager", "prometheus-alertmanager", f"--config.file={conf}",
        f"--storage.path={site.folder}/alerts", "--web.listen-address=127.0.0.1:9093", "--cluster.listen-address=")
    try:
        wait_until(lambda: "Listening on" in site.backends["alertmanager"].log(), 60, "Alertmanager")
        site.start_backend("aegis-01")  # aegis-02 is down: a warning
        node = start(site, health='type = "tcp"; interval = "200ms"; timeout = "20s";')
        node.wait_status("aegis-02", "DOWN")
        start_prometheus(site)
        for service in "discord", "telegram":
            wait_until(lambda: received(service, "firing: aegis/aegis-02 is down"), 90, f"the warning at {service}")
        site.backends["aegis-01"].kill()
        for service in "discord", "telegram", "whatsapp":
            wait_until(lambda: received(service, "firing: aegis has no usable server"), 90, f"the alert at {service}")
        site.start_backend("aegis-01")
        for service in "discord", "telegram", "whatsapp":
            wait_until(lambda: received(service, "resolved: aegis has no usable server"), 90, "the recovery")
        assert not received("whatsapp", "is down")
        assert json.loads(received("whatsapp", "firing")[0])["template"]["name"] == "alert"
    finally:
        receiver.end()


def test_every_dashboard_query_and_rule_metric_has_data(site):
    site.start_backend("aegis-01")
    start(site, servers='{ name = "s"; address = "10.10.10.103:443"; }')
    start_prometheus(site)
    dashboard = json.loads((CONTRIB / "grafana.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    queries += [re.sub(r"label_values\((\w+), (\w+)\)", r'\1{\2!=""}', v["query"])
                for v in dashboard["templating"]["list"] if v["type"] == "query"]
    queries += set(re.findall(r"aegislb[_:]\w+", (CONTRIB / "rules.yml").read_text())) - {
        "aegislb_cluster_member_rtt_seconds"}  # needs a second node
    request(200)
    request(500)
    site.get()
    for text in queries:
        expression = re.sub(r"\$instance|\$backend", ".*", text).replace("$__rate_interval", "5m")
        wait_until(lambda: query(expression), 30, f"data for {expression}")
