"""Chromium reloads a real application while it restarts."""

import concurrent.futures
import contextlib
import os
import signal
import time

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.dashboard_lab import chromium
from harness.labs.discovery_lab import NO_DNS
from harness.labs.endpoints import Daemon
from harness.peers.healthy_applications import PASSWORD, RealApplication
from harness.peers.packaged_servers import listens, program

ENTER, CONTROL = "\ue007", "\ue009"


def find(browser, selector):
    wait_until(lambda: browser.texts(selector) or time.sleep(0.2), 180, selector)
    return browser.driver.find_element("css selector", selector)


class Streamlit(RealApplication):
    def start(self):
        self.write("notebook.py", "import streamlit\nstreamlit.text('received ' + streamlit.text_input('Note'))\n")
        return self.serve(f"""{program('streamlit', 'streamlit')} run notebook.py --server.address 127.0.0.1
            --server.port {self.port} --server.headless true --browser.serverAddress {self.host}
            --server.fileWatcherType none --browser.gatherUsageStats false""")

    def open(self, browser):
        browser.driver.get(f"https://{self.host}/")

    def work(self, browser, text):
        find(browser, "[data-test-connection-state=CONNECTED] input:enabled").send_keys(text + ENTER)
        browser.wait("body", f"received {text}")


class CodeServer(RealApplication):
    def start(self):
        path = program("code-server", "code-server")
        for name in ("project", "data/User"):
            (self.folder / name).mkdir(parents=True, exist_ok=True)
        (self.folder / "project/note.txt").touch()
        self.write("data/User/settings.json", """{
            "workbench.startupEditor": "none", "editor.quickSuggestions": {"other": false}, "git.enabled": false,
            "chat.disableAIFeatures": true, "extensions.autoCheckUpdates": false}""")
        return self.serve(f"""{path} --bind-addr {self.address} --user-data-dir data --disable-telemetry
            --disable-update-check --disable-workspace-trust project""", PASSWORD=PASSWORD, EXTENSIONS_GALLERY="{}",
                          PATH=f"{os.path.dirname(path)}:{os.environ['PATH']}")

    def open(self, browser):
        browser.driver.get(f"https://{self.host}/")
        find(browser, "input[name=password]").send_keys(PASSWORD + ENTER)

    def work(self, browser, text):
        find(browser, ".explorer-item[aria-label*='note.txt']").click()
        find(browser, ".editor-instance .view-lines").click()
        browser.driver.switch_to.active_element.send_keys(text + ENTER + CONTROL + "s")
        wait_until(lambda: text in (self.folder / "project/note.txt").read_text(), 60, "the saved file")
        wait_until(lambda: not browser.texts(".tab.dirty"), 60, "the editor to confirm it")


@pytest.mark.parametrize("kind", [Streamlit, pytest.param(CodeServer, marks=pytest.mark.long)])
def test_reload_during_a_restart_shows_no_error_page(site, tmp_path, kind):
    with contextlib.ExitStack() as stack, chromium(tmp_path) as browser:
        app = kind(stack, site.machine("balancer"), tmp_path / "app", 8502)
        process = app.start()
        node = site.balancer = Daemon(site, text=f"""acme = {{ directory = "internal"; }}; {NO_DNS}
            sites = ( {{ host = "{app.host}"; servers = ["{app.address}"]; restart_wait = "5m"; }} );""")
        node.wait_log("certificate issued", 60)
        browser.driver.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
        browser.driver.set_page_load_timeout(180 * SLOW)
        app.open(browser)
        app.work(browser, "before")

        os.killpg(process.pid, signal.SIGTERM)
        wait_until(lambda: not listens(app.machine, app.port), 60, "the application to stop")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            reload = pool.submit(browser.driver.refresh)
            process.exit_status(60)
            assert not concurrent.futures.wait([reload], 2).done, browser.texts("body")
            app.start()
            reload.result()

        page = browser.evaluate("performance.getEntriesByType('navigation')[0].toJSON()")
        print(f"the page took {page['responseStart']:.0f} ms over {page['nextHopProtocol']}")
        assert (page["type"], page["responseStatus"]) == ("reload", 200)
        app.work(browser, "after")
        assert not [entry for entry in browser.driver.get_log("browser")
                    if "status of 5" in entry["message"] or "response code: 5" in entry["message"]]
