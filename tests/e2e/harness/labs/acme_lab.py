"""Servers for ACME tests: the Pebble CA with its DNS server, and a mock of Cloudflare's API.

Each server runs on one machine of a test network and can be controlled from any other. Add it to `site.others`, or
call end(). AEGISLB_PEBBLE names a folder with other builds of pebble and pebble-challtestsrv.

    ca = Pebble(machine, "10.10.10.50", tmp_path / "pebble", default_ip=VIP)
    cloudflare = Cloudflare(machine, ca.dns, ["example.org"])
"""

import functools
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time
import urllib.parse
import urllib.request
import uuid

import pytest

from harness.lab import SLOW, Process, inside, wait_until
from harness.peers.threaded_server import CallbackServer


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


class Cloudflare:
    """A mock of the zone and DNS record calls of Cloudflare's API v4, from its documentation and reported responses.

    It listens at `url` on the loopback interface of `machine`, and of each machine passed to listen(). It can also be
    the `respond` function of an api_mocks.Api; then `machine` and `dns` may be None. TXT records are copied to `dns`
    while `publishing` is true. Each entry of `faults` is (method, status, headers), and replaces one response.
    """

    TOKEN = "test-token_0123456789abcdefghijklmnopqrs"
    WRONG_TOKEN = "wrong-token_0123456789abcdefghijklmnopqr"
    PREFIX = "/client/v4"

    def __init__(self, machine, dns, zones, page_size=50, port=8787):
        self.dns, self.page_size, self.port = dns, page_size, port
        self.url = f"http://127.0.0.1:{port}{self.PREFIX}"
        self.token, self.publishing = self.TOKEN, dns is not None
        self.zones = [{"id": uuid.uuid4().hex, "name": name, "status": "active"} for name in zones]
        self.records, self.requests, self.faults, self.servers = [], [], [], []
        self.zone_of = {}
        self.lock = threading.RLock()
        if machine:
            self.listen(machine)

    def listen(self, machine):
        self.servers.append(CallbackServer(machine, "127.0.0.1", self.port, self.respond))

    def add(self, zone, name, content, comment=None, age=0, **more):
        """Adds a record, by default of type TXT, to the zone of that name."""
        created = time.strftime("%FT%T.123456Z", time.gmtime(time.time() - age))
        record = {"id": uuid.uuid4().hex, "type": "TXT", "name": name, "content": content, "ttl": 1, "proxied": False,
                  "comment": comment, "created_on": created, **more}
        with self.lock:
            self.records.append(record)
            self.zone_of[record["id"]] = zone
            if self.publishing and record["type"] == "TXT":
                self.dns.add_txt(name, content.strip('"'))
        return record

    def publish(self, name):
        """Makes DNS return the current TXT records of `name`."""
        with self.lock:
            self.dns.clear_txt(name)
            for record in self.records:
                if (record["type"], record["name"]) == ("TXT", name):
                    self.dns.add_txt(name, record["content"].strip('"'))

    @staticmethod
    def error(status, code, message, cause=None, headers=None):
        """`cause` is the code and the message of an `error_chain`."""
        chain = {"error_chain": [{"code": cause[0], "message": cause[1]}]} if cause else {}
        errors = [{"code": code, "message": message, **chain}]
        return status, headers or {}, {"success": False, "errors": errors, "messages": [], "result": None}

    @staticmethod
    def success(result, **more):
        return 200, {}, {"success": True, "errors": [], "messages": [], "result": result, **more}

    def page(self, items, query):
        for key in ("name", "type"):
            items = [item for item in items if key not in query or item[key].lower() == query[key].lower()]
        items = [item for item in items if (item.get("comment") or "").startswith(query.get("comment.startswith", ""))]
        size, page = min(int(query.get("per_page", 20)), self.page_size), int(query.get("page", 1))
        result = items[(page - 1) * size:page * size]
        return self.success(result, result_info={"page": page, "per_page": size, "count": len(result),
                                                 "total_count": len(items), "total_pages": -(-len(items) // size)})

    def __call__(self, request):
        status, headers, body = self.respond(request.method, f"{request.path}?{urllib.parse.urlencode(request.query)}",
                                             request.headers, json.dumps(request.body))
        return status, body, headers

    def respond(self, method, target, headers, body):
        url = urllib.parse.urlsplit(target)
        path, query = url.path.removeprefix(f"{self.PREFIX}/").split("/"), dict(urllib.parse.parse_qsl(url.query))
        authorization = headers.get("Authorization", "")
        with self.lock:
            self.requests.append((method, target))
            if self.faults and self.faults[0][0] == method:
                _, status, extra = self.faults.pop(0)
                if status >= 500:
                    return status, extra, f"error code: {status}".encode()
                return self.error(status, 971, "Please wait and consider throttling your request speed", None, extra)
            if not re.fullmatch(r"Bearer [\w-]{40,}", authorization):
                return self.error(400, 6003, "Invalid request headers",
                                  (6111, "Invalid format for Authorization header"))
            if authorization != f"Bearer {self.token}":
                return self.error(403, *((9109, "Invalid access token") if path == ["zones"]
                                         else (10000, "Authentication error")))
            if (method, path) == ("GET", ["zones"]):
                return self.page(self.zones, query)
            for zone in self.zones:
                if path[:3] == ["zones", zone["id"], "dns_records"]:
                    return self.respond_in_zone(zone["name"], method, path[3:], query, body)
            return self.error(404, 7003, f"Could not route to {url.path}, perhaps your object identifier is invalid?")

    def respond_in_zone(self, zone, method, path, query, body):
        records = [record for record in self.records if self.zone_of[record["id"]] == zone]
        if method == "GET":
            return self.page(records, query)
        new = {} if method == "DELETE" else json.loads(body)
        if new and not ({"name", "type", "ttl"} <= new.keys() and (new["ttl"] == 1 or 60 <= new["ttl"] <= 86400)
                        and len(new.get("comment", "")) <= 100):
            return self.error(400, 1004, "DNS Validation Error")
        if method == "POST":
            if not f".{new['name']}".endswith(f".{zone}"):  # a name outside the zone is taken as relative
                new["name"] += f".{zone}"
            if any((record["name"], record["content"]) == (new["name"], new["content"]) for record in records):
                return self.error(400, 81058, "An identical record already exists.")
            return self.success(self.add(zone, **new))
        for record in records:
            if [record["id"]] == path and method == "PATCH":
                record.update(new)
                return self.success(record)
            if [record["id"]] == path:
                self.records.remove(record)
                # The DNS server can only clear a whole name, which would hide another order's records for a moment.
                if not any((other["type"], other["name"]) == ("TXT", record["name"]) for other in self.records):
                    self.publish(record["name"])
                return self.success({"id": record["id"]})
        return self.error(404, 81044, "Record does not exist.")

    def end(self):
        for server in self.servers:
            server.end()
