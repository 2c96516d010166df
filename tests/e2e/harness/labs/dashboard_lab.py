"""A node with dashboard actions, an HTTP client for them, and Chromium."""

import base64
import contextlib
import http.client
import json
import shutil
import socket
import ssl
import subprocess
from pathlib import Path
from typing import Any, Iterator
from urllib.parse import urlencode

import pytest

from harness import actors
from harness.lab import BALANCER, BALANCER6, SLOW, Process, wait_until
from harness.peers import packaged_servers
from harness.wire import read_all

PASSWORD = "sécret: 1"
URL = f"http://{BALANCER}:8081/"
WORKING, REJECTING, CRASHING, STOPPED = range(3000, 3004)  # the ports of start_sites(): 200, 400, 500 and no listener

# These save CPU time. Without them, Chromium renders its own address bar even when headless, and starts a
# renderer process for each navigation.
CHEAP_CHROMIUM = ("--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,"
                  "PreloadTopChromeWebUI,SpareRendererForSitePerProcess,BackForwardCache,RenderDocument,"
                  "ProactivelySwapBrowsingInstance,OptimizationHints,MediaRouter,Translate",
                  "--disable-site-isolation-trials", "--process-per-site", "--disable-software-rasterizer",
                  "--disable-extensions")


def write_users(folder: Path, *names: str, password: str = PASSWORD) -> Path:
    digest = subprocess.run(["openssl", "passwd", "-5", password], capture_output=True, text=True, check=True).stdout
    (folder / "users.new").write_text("".join(f"{name}:{digest}" for name in names))
    return (folder / "users.new").rename(folder / "users")


def start(site: actors.Site, actions: bool = True, **changes: str) -> actors.Balancer:
    """Starts the usual balancer. The user "alice" may run actions."""
    group = f'actions = {{ users = "{write_users(site.folder, "alice")}"; hosts = ["LB.test."]; }};' if actions else ""
    return site.start_balancer(**{
        "status": f'http = {{ bind = ["*:8081"]; allow = ["10.10.10.0/24", "127.0.0.1", "::1"]; {group} }};',
        "health": 'type = "none";', **changes})


class SitesNode(actors.Balancer):
    def write_conf(self, folder: Path, sites: dict[str, list[int]], node: str = "lb-01", more: str = "") -> None:
        entries = ", ".join(f"""{{ host = "{host}"; servers = {json.dumps([f"127.0.0.1:{port}" for port in ports])};
            health = {{ interval = "500ms"; timeout = "20s"; fall = 1; }}; }}""" for host, ports in sites.items())
        self.conf.write_text(f"""node = "{node}"; workers = 1; state_dir = "{folder}/state";
            limits = {{ graceful_stop = "0s"; }}; acme = {{ directory = "internal"; }}; sites = ( {entries} ); {more}
            status = {{ socket = "{self.socket}"; http = {{ bind = ["*:8081"]; allow = ["10.10.10.0/24"];
                actions = {{ users = "{write_users(folder, "alice")}"; }}; }}; }};""")


def start_sites(site: actors.Site, sites: dict[str, list[int]], **changes: str) -> actors.Balancer:
    """Starts nginx, and a node with a site for each host and its ports. Waits for the stopped servers to be DOWN."""
    conf = site.folder / "nginx.conf"
    paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    conf.write_text(f"""daemon off; master_process off; user root root; pid pid; error_log stderr; events {{ }}
        http {{ access_log off; {paths} server {{ listen {WORKING}; return 200; }}
                server {{ listen {REJECTING}; if ($host ~ test$) {{ return 400 "Invalid Host"; }} return 200; }}
                server {{ listen {CRASHING}; return 500; }} }}""")
    machine = site.machine("balancer")
    site.backends["nginx"] = Process(machine, site.folder / "nginx", "nginx", "-p", str(site.folder), "-c", str(conf))
    wait_until(lambda: packaged_servers.listens(machine, CRASHING), 30, "nginx")
    node = site.balancer = SitesNode(site, sites=sites, **changes)
    stopped = sum(port >= STOPPED for ports in sites.values() for port in ports)
    wait_until(lambda: all(cert["acme"]["issued"] for cert in json.loads(node.ask("show certs json"))) and
               node.ask("show problems json").count('"server_down"') == stopped, 60, "certificates and checks")
    return node


def visit(host: str, count: int = 6, source: str = "10.10.10.50") -> set[int]:
    """Requests / over HTTPS, and returns the statuses."""
    context, statuses = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), set()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    for _ in range(count):
        plain = socket.create_connection((BALANCER6 if ":" in source else BALANCER, 443), 20 * SLOW, (source, 0))
        with context.wrap_socket(plain, server_hostname=host) as s:
            s.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nAccept: text/html\r\nConnection: close\r\n\r\n".encode())
            statuses.add(int(read_all(s).split()[1]))
    return statuses


def request(path: str, method: str = "POST", headers: dict[str, str] | None = None, port: int = 8081) -> Any:
    """Returns the response, with its body as `text`."""
    with contextlib.closing(http.client.HTTPConnection(BALANCER, port, timeout=20 * SLOW)) as connection:
        connection.request(method, f"/api/v1/{path}", headers=headers or {})
        response: Any = connection.getresponse()
        response.text = response.read().decode()
        return response


def basic(user: str = "alice", password: str = PASSWORD) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def login(user: str = "alice", password: str = PASSWORD, **headers: str) -> Any:
    return request("actions/login", headers={"Aegislb-Authorization": basic(user, password), **headers})


def token(user: str = "alice") -> str:
    return json.loads(login(user).text)["token"]


def act(session: str, action: str = "drain", target: str = "aegis/aegis-01", port: int = 8081, **headers: str) -> Any:
    return request(f"actions/{action}?{urlencode({'target': target})}", port=port,
                   headers={"Aegislb-Authorization": f"Bearer {session}", **headers})


class Browser:
    """Looks elements up again for each step, because the page replaces them as it refreshes."""

    def __init__(self, driver: Any) -> None:
        self.driver = driver

    def open(self, url: str = URL, width: int = 1280, height: int = 900, scheme: str = "light") -> None:
        self.driver.get("about:blank")
        self.driver.get_log("browser")
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    dict(width=width, height=height, deviceScaleFactor=1, mobile=False))
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                    {"features": [{"name": "prefers-color-scheme", "value": scheme}]})
        self.driver.get(url)

    def evaluate(self, expression: str, *arguments: Any) -> Any:
        return self.driver.execute_script(f"return {expression}", *arguments)

    def texts(self, selector: str) -> list[str]:
        return self.evaluate("[...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility())"
                             ".map(e => e.innerText || '')", selector)

    def wait(self, selector: str, text: str = "") -> None:
        wait_until(lambda: any(text in found for found in self.texts(selector)), 30, f"{text!r} in {selector}")

    def click(self, selector: str) -> None:
        self.wait(selector)
        self.driver.find_element("css selector", selector).click()

    def type(self, selector: str, text: str) -> None:
        self.wait(selector)
        field = self.driver.find_element("css selector", selector)
        field.clear()
        field.send_keys(text)

    def errors(self) -> list[str]:
        """Returns script errors and policy violations."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] == "SEVERE" and entry["source"] != "network"]


@contextlib.contextmanager
def chromium(folder: Path) -> Iterator[Browser]:
    webdriver = pytest.importorskip("selenium.webdriver")
    if not (shutil.which("chromium") and shutil.which("chromedriver")):
        pytest.skip("chromium or chromedriver is not installed")
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    options.add_experimental_option("prefs", {
        "credentials_enable_service": False,
        "session.restore_on_startup": 4, "session.startup_urls": ["about:blank"]})  # the new tab page is costly
    for argument in ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                     "--disable-background-networking", "--disable-component-update",
                     "--disable-sync", "--no-first-run", f"--user-data-dir={folder}/profile", *CHEAP_CHROMIUM,
                     f"--host-resolver-rules=MAP *.test {BALANCER}, MAP * ~NOTFOUND, EXCLUDE {BALANCER}"]:
        options.add_argument(argument)
    service = webdriver.chrome.service.Service(shutil.which("chromedriver"))
    with webdriver.Chrome(options=options, service=service) as driver:
        driver.set_page_load_timeout(60 * SLOW)
        yield Browser(driver)
