"""A visitor who has the platform's applications open in Chromium, one in each window."""

import contextlib
import hashlib
import itertools
import json
import os

import pytest

from deployment import image, services
from deployment.cluster import VIP
from harness.lab import SLOW, wait_until

ENTER, CONTROL = "\ue007", "\ue009"


@contextlib.contextmanager
def chromium(folder, root_certificate, *more_arguments, program="chromium"):
    """Chromium must really trust the CA. After a certificate error it never reuses a connection for another host."""
    webdriver = pytest.importorskip("selenium.webdriver")
    database = folder / ".pki/nssdb"
    database.mkdir(parents=True)
    image.run(image.require("certutil"), "-d", f"sql:{database}", "-A", "-t", "C,,", "-n", "CA", "-i", root_certificate)
    options = webdriver.ChromeOptions()
    options.binary_location = str(image.require(program))
    options.set_capability("goog:loggingPrefs", {"performance": "ALL"})
    options.add_experimental_option("prefs", {"credentials_enable_service": False})
    for argument in ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
                     "--disable-background-networking", "--disable-component-update", "--disable-sync",
                     "--no-first-run", "--window-size=1100,700", f"--user-data-dir={folder}/profile",
                     f"--host-resolver-rules=MAP *aegisagent.ai {VIP}, MAP *.rbnk.uk {VIP}, MAP * ~NOTFOUND",
                     *more_arguments]:
        options.add_argument(argument)
    service = webdriver.chrome.service.Service(str(image.require("chromedriver")),
                                               env={**os.environ, "HOME": str(folder)})
    with webdriver.Chrome(options=options, service=service) as driver:
        driver.set_page_load_timeout(90 * SLOW)
        yield driver


class BrowserSession:
    """use() opens the application at the first call. Every call does a piece of work in it and checks the result."""

    needs = None

    def __init__(self, visitor):
        self.visitor, self.driver, self.deployment = visitor, visitor.driver, visitor.deployment
        self.name, self.window = type(self).__name__.lower(), None

    def use(self):
        if self.window:
            self.driver.switch_to.window(self.window)
        else:
            self.driver.switch_to.new_window("window")
            self.window = self.driver.current_window_handle
            self.open()
        self.work(next(self.visitor.serial))

    def screenshot(self, label):
        self.driver.switch_to.window(self.window)
        self.driver.save_screenshot(str(self.deployment.results / f"{label}-{self.name}.png"))

    def evaluate(self, expression, *arguments):
        return self.driver.execute_script(f"return {expression}", *arguments)

    def find(self, selector, seconds=60):
        return wait_until(lambda: self.evaluate("document.querySelector(arguments[0])", selector), seconds,
                          f"{selector} in the {self.name}")

    def await_text(self, text, seconds=30):
        wait_until(lambda: text in self.evaluate("document.body.innerText"), seconds, f"{text!r} in the {self.name}")


class Dashboard(BrowserSession):
    def open(self):
        self.driver.get("https://aegis.rbnk.uk/")
        assert self.driver.current_url == "https://aegisagent.ai/"

    def work(self, _):
        seen = self.evaluate("counters.tick")
        wait_until(lambda: self.evaluate("counters.tick") > seen + 2, 10, "events")

    def streams_opened(self):
        self.driver.switch_to.window(self.window)
        return self.evaluate("counters.opens")


class Editor(BrowserSession):
    needs = "code-server"

    def open(self):
        self.driver.get("https://code.aegisagent.ai/")
        self.find("input[name=password]").send_keys(services.PASSWORD + ENTER)
        self.find(".explorer-item[aria-label*='note.txt']", 90).click()

    def work(self, serial):
        def saved():
            self.find(".editor-instance .view-lines").click()
            self.driver.switch_to.active_element.send_keys(CONTROL + "s")
            return any(line in node.path("/srv/project/note.txt").read_text() for node in self.deployment.nodes)

        def reconnected():
            return not self.evaluate("document.querySelector('.monaco-dialog-box')")
        line = f"edit {serial};"
        wait_until(reconnected, 60, "the editor to reconnect")
        self.find(".editor-instance .view-lines").click()
        self.driver.switch_to.active_element.send_keys(line + ENTER)
        wait_until(saved, 60, "the saved file")


class Notebook(BrowserSession):
    needs = "streamlit"

    def open(self):
        self.driver.get("https://notebooks.aegisagent.ai/")

    def work(self, serial):
        picture = self.deployment.folder / f"picture-{serial}.png"
        picture.write_bytes(self.driver.get_screenshot_as_png() + str(serial).encode())
        self.find("[data-test-connection-state=CONNECTED] input[type=file]:enabled").send_keys(str(picture))
        self.await_text(f"received {hashlib.sha256(picture.read_bytes()).hexdigest()}")
        wait_until(lambda: self.evaluate("document.querySelector('[data-testid=stImage] img')?.naturalWidth"), 30,
                   "the uploaded picture")


class Desktop(BrowserSession):
    def open(self):
        self.driver.get("https://vnc.aegisagent.ai/vnc.html?autoconnect=1&reconnect=1&reconnect_delay=200")

    def work(self, serial):
        def typed():
            self.find(".noVNC_connected canvas").click()
            self.driver.switch_to.active_element.send_keys(f"touch /run/typed{serial}{ENTER}")
            return any(node.path(f"/run/typed{serial}").exists() for node in self.deployment.nodes)
        wait_until(typed, 30, "a command on the desktop")


class Intel(BrowserSession):
    needs = "oauth2-proxy"
    URL = "https://intel.aegisagent.ai/?report=7&format=text"

    def open(self):
        self.driver.get(self.URL)
        self.find("input[name=username]").send_keys("alice")
        self.find("input[name=password]").send_keys(services.PASSWORD + ENTER)
        self.await_text("user=alice")
        assert self.driver.current_url == self.URL

    def work(self, _):
        self.driver.refresh()
        self.await_text("user=alice")


APPLICATIONS = [Dashboard, Editor, Notebook, Desktop, Intel]


class Visitor:
    def __init__(self, deployment, driver):
        self.deployment, self.driver, self.serial = deployment, driver, itertools.count(1)
        self.applications = {kind: kind(self) for kind in APPLICATIONS
                             if not kind.needs or services.host_program(kind.needs)}

    def use_all(self):
        for application in self.applications.values():
            application.use()

    def screenshots(self, label):
        for application in self.applications.values():
            if application.window:
                application.screenshot(label)

    def websocket_changes(self):
        """Returns the events of WebSockets that have opened or closed since the last call."""
        events = (json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance"))
        return [event for event in events if event["method"] in ("Network.webSocketCreated", "Network.webSocketClosed")]
