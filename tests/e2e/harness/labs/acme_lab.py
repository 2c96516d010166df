"""Servers for ACME tests: the Pebble CA with its DNS server. Job runs aegislb-acme as the daemon would.

Each server runs on one machine of a test network and can be controlled from any other. Add it to `site.others`, or
call end(). AEGISLB_PEBBLE names a folder with other builds of pebble and pebble-challtestsrv.

    ca = Pebble(machine, "10.10.10.50", tmp_path / "pebble", default_ip=VIP)
"""

import functools
import json
import os
import shutil
import socket
import ssl
import subprocess
import urllib.request

import pytest

from harness.lab import DIE_WITH_PARENT, SLOW, Process, inside, wait_until

HELPER = os.path.join(os.path.dirname(os.environ.get("AEGISLB", "")), "aegislb-acme")
RESULTS = "certificate", "renewal_info", "records", "changed", "error"


def program(name):
    path = shutil.which(name, path=os.environ.get("AEGISLB_PEBBLE"))
    if not path:
        pytest.skip(f"{name} is not installed")
    return path


@functools.cache
def usage_of(binary):
    return subprocess.run([binary, "-h"], capture_output=True, text=True).stderr


def request(machine, url, body=None, trust=None):
    """Sends a GET, or a POST of `body` as JSON, from `machine`. Returns the response body."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
    with inside(machine), opener.open(url, None if body is None else json.dumps(body).encode(), 30 * SLOW) as response:
        return response.read()


def await_port(process, machine, address, port):
    def listening():
        assert process.running(), process.log()
        with inside(machine), socket.socket() as probe:
            return probe.connect_ex((address, port)) == 0
    wait_until(listening, 60, f"port {port}")


def server_certificate(folder, address, prefix=()):
    """Writes a self-signed certificate for `address`. Returns the paths of the certificate and the key."""
    pem, key = str(folder / "server.pem"), str(folder / "server.key")
    subprocess.run([*prefix, "openssl", "req", "-x509", "-nodes", "-days", "2", "-subj", "/CN=test server",
                    "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-addext", f"subjectAltName=IP:{address}",
                    "-keyout", key, "-out", pem], check=True, capture_output=True)
    return pem, key


class ChallengeDns:
    """pebble-challtestsrv as a DNS server at `resolver`. Every name has the address `default_ip` unless it is set."""

    def __init__(self, machine, address, folder, default_ip, port=8053):
        self.machine, self.resolver, self.api = machine, f"{address}:{port}", f"http://{address}:8055"
        binary = program("pebble-challtestsrv")
        usage = usage_of(binary)
        unused = [f"-{name}=" for name in ("http01", "https01", "tlsalpn01", "doh") if f"  -{name} " in usage]
        self.process = Process(machine, folder, binary, *unused, "-defaultIPv4", default_ip, "-defaultIPv6=",
                               "-dnsserver" if "  -dnsserver " in usage else "-dns01", self.resolver,
                               "-management", f"{address}:8055")
        for listening in (8055, port):
            await_port(self.process, machine, address, listening)

    def set_address(self, name, *addresses):
        request(self.machine, f"{self.api}/clear-a", {"host": f"{name}."})
        request(self.machine, f"{self.api}/add-a", {"host": f"{name}.", "addresses": addresses})

    def set_cname(self, name, target):
        request(self.machine, f"{self.api}/set-cname", {"host": f"{name}.", "target": f"{target}."})

    def add_txt(self, name, value):
        request(self.machine, f"{self.api}/set-txt", {"host": f"{name}.", "value": value})

    def clear_txt(self, name):
        request(self.machine, f"{self.api}/clear-txt", {"host": f"{name}."})

    def write_hook(self, path, one_value=False):
        """Writes a program for the `exec` provider, which appends its arguments to PATH.log. Returns its path.

        With `one_value`, each call removes the previous record, whatever its name, as dynamic DNS services do.
        """
        path.write_text(f"""#!/bin/sh
if {str(one_value).lower()} && [ -e "$0.log" ]; then
    curl -fsS --noproxy '*' -d "{{\\"host\\": \\"$(tail -n 1 "$0.log" | cut -d ' ' -f 2)\\"}}" {self.api}/clear-txt
fi
echo "$@" >>"$0.log"
if [ "$1" = present ]; then action=set-txt; else action=clear-txt; fi
exec curl -fsS --noproxy '*' -d "{{\\"host\\": \\"$2\\", \\"value\\": \\"$3\\"}}" {self.api}/$action
""")
        path.chmod(0o755)
        return str(path)

    def end(self):
        self.process.kill()


class Pebble:
    """The CA at `directory`, which `ca_file` verifies. It validates challenges and rejects some good nonces.

    `config` goes into Pebble's configuration, for example certificateValidityPeriod=SECONDS. Pebble keeps its state in
    memory: after stop() and start(), it has a new root and knows no account. Even with reuse=0, it reuses 1 valid
    authorization in 100, and that order needs no challenge. Each start costs two RSA keys, so a test that may not need
    the CA passes running=False.
    """

    def __init__(self, machine, address, folder, default_ip="127.0.0.1", bad_nonces=15, reuse=0, dns_port=8053,
                 running=True, **config):
        folder.mkdir(exist_ok=True)
        self.machine, self.address, self.folder = machine, address, folder
        self.directory = f"https://{address}:14000/dir"
        self.binary = program("pebble")
        self.ca_file, self.key_file = server_certificate(folder, address)
        self.trust = ssl.create_default_context(cafile=self.ca_file)
        self.environment = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": str(bad_nonces),
                            "PEBBLE_AUTHZREUSE": str(reuse), "PATH": os.environ["PATH"]}
        if "certificateValidityPeriod" in config:  # newer versions take it from a profile
            period = config["certificateValidityPeriod"]
            config.setdefault("profiles", {"default": {"description": "default", "validityPeriod": period}})
        (folder / "pebble.json").write_text(json.dumps({"pebble": {
            "listenAddress": f"{address}:14000", "managementListenAddress": f"{address}:15000", "httpPort": 80,
            "tlsPort": 443, "certificate": self.ca_file, "privateKey": self.key_file, "keyAlgorithm": "ecdsa",
            "retryAfter": {"authz": 1, "order": 1}, **config}}))
        self.dns = ChallengeDns(machine, address, folder / "dns", default_ip, dns_port)
        self.process = None
        if running:
            self.start()

    def start(self):
        self.process = Process(self.machine, self.folder, self.binary, "-config", str(self.folder / "pebble.json"),
                               "-dnsserver", self.dns.resolver, env=self.environment)
        for port in (14000, 15000):
            await_port(self.process, self.machine, self.address, port)

    def stop(self):
        if self.process:
            self.process.kill()

    def root(self):
        """Returns the path of the root that verifies the certificates issued since start()."""
        path = self.folder / "root.pem"
        path.write_bytes(request(self.machine, f"https://{self.address}:15000/roots/0", trust=self.trust))
        return str(path)

    def offers(self, feature):
        """Tells whether the directory has `feature`, such as "renewalInfo" or "profiles"."""
        directory = json.loads(request(self.machine, self.directory, trust=self.trust))
        return feature in directory or feature in directory["meta"]

    def orders(self):
        return self.process.log().count("Added order ")

    def issued(self):
        return self.process.log().count("Issued certificate serial ")

    def end(self):
        self.stop()
        self.dns.end()


class Job:
    """One run of the helper. It accepts every event, and passes challenges to `responder`."""

    def __init__(self, machine, job, responder=None):
        self.events, self.responder = [], responder
        with inside(machine):
            self.popen = subprocess.Popen([*DIE_WITH_PARENT, HELPER], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                          stderr=subprocess.PIPE, text=True,
                                          env={k: v for k, v in os.environ.items() if "proxy" not in k.lower()})
        self.write(job)

    def write(self, value):
        self.popen.stdin.write((value if isinstance(value, str) else json.dumps(value)) + "\n")
        self.popen.stdin.flush()

    def until(self, **wanted):
        """Returns the next event with these members, unanswered. Without any, reads to the end."""
        for line in self.popen.stdout:
            self.events.append(event := json.loads(line))
            if wanted and wanted.items() <= event.items():
                return event
            if event["event"] == "challenge" and self.responder:
                self.responder.serve(event)
            if event["event"] in ("account", "challenge"):
                self.write({"ok": True})
        assert not wanted, self.events

    def all(self, kind):
        return [event for event in self.events if event["event"] == kind]

    def result(self, kind):
        self.until()
        with self.popen:
            assert self.popen.stderr.read() == ""
        results = [event for event in self.events if event["event"] in RESULTS]
        assert [event["event"] for event in results] == [kind], self.events
        assert self.popen.returncode == (kind == "error")
        return results[0]

    def error(self, kind, text=""):
        error = self.result("error")
        assert error["kind"] == kind and text in error["message"], error
        return error

    def kill(self):
        with self.popen:
            self.popen.kill()

    def account(self):
        return {"account_key": self.all("account")[-1]["key"], "account_url": self.all("account")[-1]["url"]}

    def warnings(self):
        return " ".join(event["message"] for event in self.all("warning"))
