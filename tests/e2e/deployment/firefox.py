"""Headless Firefox, driven through its Marionette protocol. Debian has no geckodriver."""

import contextlib
import json
import os
import socket
import subprocess

from deployment import image
from deployment.cluster import VIP
from harness.lab import DIE_WITH_PARENT, SLOW, free_port, wait_until

PREFERENCES = {
    "network.dns.forceResolve": VIP,
    "network.proxy.type": 0,
    "network.trr.mode": 5,
    "network.http.http3.disable_when_third_party_roots_found": False,
    "devtools.jsonview.enabled": False,
    "browser.cache.disk.enable": False,
}


class Firefox:
    """Has the two methods of a Selenium driver that the tests need. Both raise an exception if the browser fails."""

    def __init__(self, stream):
        self.stream = stream
        self.receive()
        self.call("NewSession", timeouts={"pageLoad": int(90_000 * SLOW), "script": int(90_000 * SLOW)})

    def receive(self):
        length = b"".join(iter(lambda: self.stream.read(1).strip(b":"), b""))
        return json.loads(self.stream.read(int(length)))

    def call(self, command, **parameters):
        message = json.dumps([0, 1, f"WebDriver:{command}", parameters]).encode()
        self.stream.write(b"%d:%s" % (len(message), message))
        self.stream.flush()
        _, _, error, result = self.receive()
        assert not error, f"{command}: {error['message']}"
        return result.get("value")

    def get(self, url):
        self.call("Navigate", url=url)

    def execute_script(self, script, *arguments):
        return self.call("ExecuteScript", script=script, args=arguments)


@contextlib.contextmanager
def firefox(folder, root_certificate, prefix=(), preferences=()):
    program, port = image.require("certutil", "firefox-esr"), free_port()
    preferences = {**PREFERENCES, **dict(preferences), "marionette.port": port}
    folder.mkdir()
    image.run("certutil", "-d", f"sql:{folder}", "-A", "-t", "C,,", "-n", "CA", "-i", root_certificate)
    (folder / "user.js").write_text("".join(f"user_pref({json.dumps(name)}, {json.dumps(value)});\n"
                                            for name, value in preferences.items()))

    def connect():
        assert process.poll() is None, (folder / "output.log").read_text()
        with contextlib.suppress(ConnectionRefusedError):
            return socket.create_connection(("127.0.0.1", port), 180 * SLOW)

    with open(folder / "output.log", "w") as log:
        process = subprocess.Popen([*DIE_WITH_PARENT, *prefix, program, "--headless", "--marionette", "--no-remote",
                                    "--profile", folder], stdout=log, stderr=log,
                                   env={**os.environ, "HOME": str(folder)})
    try:
        with wait_until(connect, 120, "Firefox to start") as connection, connection.makefile("rwb") as stream:
            yield Firefox(stream)
    finally:
        process.kill()
        process.wait()
