"""Debian's CrowdSec, installed or only unpacked, set up by the commands of doc/crowdsec.md in a folder of the test.

It has no credentials for the central API, and runs in the lab's network, which has no route to the outside."""

import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISCTL
from harness.lab import DIE_WITH_PARENT, SLOW, free_port, wait_until

TOP = Path(__file__).parents[4]
FILES, PAGE = TOP / "contrib/crowdsec", TOP / "doc/crowdsec.md"
ROOT = Path(shutil.which("crowdsec") or "/usr/bin/crowdsec").resolve().parents[2]
SHARE = ROOT / "usr/share/crowdsec"
needs_crowdsec = pytest.mark.skipif(not (SHARE / "hub").exists(), reason="Debian's crowdsec is not on the PATH")

# The bcrypt hash of "test" at the lowest cost. Each run of cscli logs in.
CHEAP_HASH = "$2b$04$.7mhPfzEOWuIQ.NeW3hMYemV8ZFByXU.HOLN/q9wkFVIN5HNkxz3i"

CONFIG = """
common: {{log_media: stdout, log_level: info}}
config_paths: {{config_dir: {etc}, data_dir: {folder}/data, hub_dir: {hub}, index_path: {hub}/.index.json,
                simulation_path: {etc}/simulation.yaml}}
crowdsec_service: {{acquisition_dir: {etc}/acquis.d, parser_routines: 1}}
db_config: {{type: sqlite, db_path: {folder}/data/crowdsec.db, use_wal: true}}
api:
  client: {{credentials_path: {etc}/local_api_credentials.yaml}}
  server: {{listen_uri: "127.0.0.1:{port}", profiles_path: {etc}/profiles.yaml, log_level: error}}
prometheus: {{enabled: false}}
"""


def block(word):
    """Returns the page's only example that contains the word."""
    text, = (text for text in re.findall(r"(?ms)^```\w+\n(.*?)^```", PAGE.read_text()) if word in text)
    return text


def write_program(path, script):
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


class Feed:
    """The installed files, for the aegislb with this status socket. `cscli` is a script in the folder `bin`."""

    def __init__(self, folder, socket):
        self.folder, self.etc, self.bin = folder, folder / "etc/crowdsec", folder / "bin"
        for name in ("etc/crowdsec", "etc/systemd/system", "usr/local/sbin", "bin"):
            (folder / name).mkdir(parents=True)
        (self.bin / "aegisctl").symlink_to(Path(shutil.which(AEGISCTL)).resolve())
        write_program(self.bin / "systemctl", "")
        self.environment = os.environ | {"PATH": f"{self.bin}:{os.environ['PATH']}", "AEGISLB_SOCKET": str(socket)}
        steps = re.sub(r" (/etc/|/usr/local/)", rf" {folder}\1", block("systemctl"))
        self.shell(steps.replace("/usr/share/doc/aegislb/examples/crowdsec", str(FILES)))

    def shell(self, commands, check=True):
        result = subprocess.run(["sh", "-ec", commands], env=self.environment, cwd=self.folder, capture_output=True,
                                text=True, timeout=120 * SLOW)
        assert not check or result.returncode == 0, result.stderr
        return result

    def sync(self, check=True):
        """Does what the timer does."""
        unit = (self.folder / "etc/systemd/system/aegislb-crowdsec.service").read_text()
        return self.shell(f"{self.folder}{re.search(r'(?m)^ExecStart=(.*)', unit)[1]}", check)

    def bans(self):
        return {ban["address"]: ban for ban in json.loads(self.shell("aegisctl --json show bans").stdout)}

    def synced(self):
        """Returns the banned networks after a run."""
        self.sync()
        return set(self.bans())


class CrowdSec(Feed):
    def __init__(self, folder, socket, *logs, private_addresses=False):
        super().__init__(folder, socket)
        self.log, self.access_logs = folder / "crowdsec.out", logs
        shutil.copytree(SHARE / "data", folder / "data")
        repair = block("path_traversal").replace(" /var/lib/crowdsec/", f" {folder}/")
        self.shell(repair.replace("/usr/share/crowdsec", str(SHARE)))
        (self.etc / "patterns").mkdir()  # the other patterns are unused, and take a second to compile
        for name in ("profiles.yaml", "simulation.yaml", "patterns/linux-syslog", "patterns/nginx"):
            shutil.copy(ROOT / "etc/crowdsec" / name, self.etc / name)
        self.enable("base-http-scenarios")
        for name in ("syslog-logs", "dateparse-enrich", *([] if private_addresses else ["whitelists"])):
            self.link(next(SHARE.glob(f"hub/parsers/*/crowdsecurity/{name}.yaml")))
        acquisition, path = self.etc / "acquis.d/aegislb.yaml", re.search('"(.*)"', block("access ="))[1]
        acquisition.write_text(acquisition.read_text().replace(path, "\n  - ".join(map(str, logs))))
        (self.etc / "config.yaml").write_text(
            CONFIG.format(etc=self.etc, folder=folder, hub=SHARE / "hub", port=free_port()))
        write_program(self.bin / "cscli", f'exec {ROOT}/usr/bin/cscli -c {self.etc}/config.yaml "$@"')
        self.shell(f"cscli machines add test --password test --file {self.etc}/local_api_credentials.yaml")
        with contextlib.closing(sqlite3.connect(folder / "data/crowdsec.db")) as database, database:
            database.execute("UPDATE machines SET password = ?", [CHEAP_HASH])

    def link(self, item):
        """Enables an item of the offline hub, as the package's postinst does."""
        link = self.etc / item.parents[1].relative_to(SHARE / "hub") / item.name
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(item)

    def enable(self, collection):
        index = json.loads((SHARE / "hub/.index.json").read_text())
        contents = index["collections"][f"crowdsecurity/{collection}"]
        for kind in ("parsers", "scenarios"):
            for name in contents.get(kind, []):
                self.link(SHARE / "hub" / index[kind][name]["path"])
        for name in contents.get("collections", []):
            self.enable(name.partition("/")[2])

    @contextlib.contextmanager
    def running(self):
        assert " 10.10.10.50/24 " in self.shell("ip address").stdout, "CrowdSec must run on the lab's client"
        for path in self.access_logs:  # for is_reading()
            with open(path, "a") as access:
                access.write("\n")
        command = [*DIE_WITH_PARENT, ROOT / "usr/bin/crowdsec", "-c", self.etc / "config.yaml", "-no-capi"]
        with open(self.log, "w") as log, subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder) as process:
            try:
                wait_until(lambda: process.poll() is not None or self.is_reading(process.pid), 60, "CrowdSec")
                assert process.poll() is None
                yield self
            finally:
                process.kill()
                print(*(line[:300] for line in self.log.read_text().splitlines()[-30:]), sep="\n")

    def is_reading(self, pid):
        """CrowdSec reads only the lines that come after it has moved to the end of a log."""
        with contextlib.suppress(OSError):
            files = {Path(os.readlink(fd)) for fd in Path(f"/proc/{pid}/fd").iterdir()
                     if Path(f"/proc/{pid}/fdinfo/{fd.name}").read_text().split()[1] != "0"}
            return files >= set(self.access_logs)

    def alerts(self):
        return json.loads(self.shell("cscli decisions list --limit 0 -o json").stdout) or []

    def await_alert(self, client):
        wait_until(lambda: f"{client} : 4h ban" in self.log.read_text(), 60, f"a decision for {client}")
        return wait_until(lambda: [alert for alert in self.alerts() if alert["source"]["value"] == client], 30)[0]
