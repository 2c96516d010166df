"""Browsers load two hosts of one certificate from a listener that does not let them share a connection."""

import shutil

import pytest

from deployment.firefox import firefox
from deployment.visitor import chromium
from harness import lab
from harness.labs import apps_lab, h3_lab
from harness.labs.endpoints import Daemon

HOSTS = [f"{name}.aegisagent.ai" for name in ("code", "vnc", "intel")]
PROTOCOL = 'return performance.getEntriesByType("navigation")[0].nextHopProtocol'
POST = """return Promise.all(arguments[0].map(host =>
    fetch(`https://${host}/`, {method: "POST", body: "!", credentials: "include"}).then(r => r.text(), String)))"""


class CoalescingHandler(apps_lab.PathHandler):
    def begin(self, status=200, **headers):
        super().begin(status, Content_Type="text/html", Cache_Control="no-store", **headers,
                      Access_Control_Allow_Origin=self.headers["Origin"], Access_Control_Allow_Credentials="true")


@pytest.fixture
def bed(authority, tmp_path):
    if not h3_lab.is_built_in():
        pytest.skip("built without HTTP/3: sh contrib/packages http3")
    pem = tmp_path / "site.pem"
    pem.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        bed.application(handler=CoalescingHandler)
        bed.balancer = Daemon(bed, text=f"""
            listeners = ( {{ name = "web"; mode = "http"; bind = ["127.0.0.1:443"]; quic = true; coalescing = false;
                             tls = {{ certificates = ["{pem}"]; }}; routes = ( {{ backend = "app"; }} ); }} );
            backends = ( {{ name = "app"; servers = ["127.0.0.1:8080"]; }} );""")
        yield bed


def visit_all(browser):
    def load(host):
        browser.get(f"https://{host}/")
        assert browser.execute_script("return document.body.textContent") == f"app {host}"
        return browser.execute_script(PROTOCOL)

    def post(hosts):
        assert browser.execute_script(POST, hosts) == [f"app {host}!" for host in hosts]

    lab.wait_until(lambda: load(HOSTS[0]) == "h3", 60, "HTTP/3")
    for host in HOSTS * 2:
        load(host)
    for host in HOSTS * 2:
        load(host)
        for other in HOSTS:
            post([other] * 3)
        post(HOSTS * 2)


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("firefox-esr"), reason="firefox-esr is not installed")
def test_firefox_loads_every_host(bed):
    """With forceResolve, Firefox never shares a connection."""
    with firefox(bed.folder / "firefox", bed.authority.pem, bed.with_hosts(f"127.0.0.1 localhost {' '.join(HOSTS)}"),
                 {"network.dns.forceResolve": ""}) as browser:
        visit_all(browser)


@pytest.mark.long
def test_chromium_loads_every_host(bed):
    """Chromium uses QUIC with a private CA only for the hosts in this flag. Port 1 leaves the choice to Alt-Svc."""
    with chromium(bed.folder / "chromium", bed.authority.pem,
                  f"--origin-to-force-quic-on={','.join(f'{host}:1' for host in HOSTS)}",
                  "--host-resolver-rules=MAP *.aegisagent.ai 127.0.0.1, MAP * ~NOTFOUND") as browser:
        visit_all(browser)
