"""The HTTPS site of the README and of the packaged file, on a machine with the package's user and folders."""

import contextlib
import re
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.installed_lab import TOP, installed_machines

pytestmark = pytest.mark.real_root

PACKAGED = (TOP / "contrib/debian/aegislb.conf").read_text()
APPLICATION = """mkdir /run/app; echo hello >/run/app/index.html
nohup python3 -m http.server --bind 127.0.0.1 --directory /run/app 8080 >/dev/null 2>&1 &"""


class Host:
    """A machine that runs an application and the packaged configuration. Pebble resolves every name to it."""

    def __init__(self, machines, ca):
        self.machines, self.ca = machines, ca
        self.run(APPLICATION)
        self.run("cat >/etc/pebble.pem", Path(ca.ca_file).read_text())
        self.run("cat >/etc/aegislb.conf; systemctl restart aegislb", PACKAGED)

    def run(self, script, stdin=""):
        return self.machines.output("lb-01", script, stdin)

    def save(self, text):
        """Writes the configuration, with Pebble in place of Let's Encrypt."""
        pebble = f'agree_tos = true; directory = "{self.ca.directory}"; ca = "/etc/pebble.pem";'
        assert text.count("agree_tos = true;") == 1
        self.run("cat >/etc/aegislb.conf", text.replace("agree_tos = true;", pebble))

    def assert_serves(self):
        request = f"curl -sSL --noproxy '*' --connect-to ::10.10.10.10: --cacert {self.ca.root()} " \
                  "-w '%{url_effective}' http://example.org/"
        wait_until(lambda: self.machines.run("client", request).stdout == "hello\nhttps://example.org/", 60,
                   "a redirect to a site with a trusted certificate")


@pytest.fixture
def host(tmp_path):
    with installed_machines(tmp_path, {"lb-01": 10}) as machines, contextlib.ExitStack() as stack:
        ca = Pebble(machines.network.machines["client"], "10.10.10.50", tmp_path / "pebble", default_ip="10.10.10.10")
        stack.callback(ca.end)
        yield Host(machines, ca)


def test_the_readme_gives_an_https_site_in_five_lines_and_two_commands(host):
    text = re.search(r"(?ms)^```conf\n(.*?)^```", (TOP / "README.md").read_text())[1]
    assert len(text.splitlines()) <= 5 and max(map(len, text.splitlines())) <= 90
    host.save(text)
    host.run("systemctl restart aegislb")
    host.assert_serves()
    assert "<title>aegislb" in host.run("curl -sS --noproxy '*' http://127.0.0.1:8081/")
    log = re.search(r'(?m)^log = { access = "(.*)"', PACKAGED)[1]
    wait_until(lambda: "host=example.org" in host.run(f"cat {log}"), 10, "the request in the package's access log")


def test_the_commented_site_of_the_packaged_file_needs_only_a_reload(host):
    host.save(re.sub(r"(?m)^#(?=\w)", "", PACKAGED))
    host.run("systemctl reload aegislb")
    host.assert_serves()
