"""Machines with `dns_failover`, and the mock of Cloudflare. A machine's address on the wire is also its public one."""

import json
import re
import shutil
import socket
import ssl
import subprocess
from pathlib import Path
from string import Template

from harness.actors import AEGISCTL
from harness.lab import inside, wait_until
from harness.peers.cloudflare import Cloudflare
from harness.processes import keeper_of, statuses
from harness.town import Node

APEX, WILDCARD = "aegisagent.ai", "*.aegisagent.ai"
NAMES = APEX, WILDCARD

CONF = Template("""
node      = "$name";
workers   = 1;
state_dir = "$dir/state";
log       = { target = "stderr"; level = "info"; format = "text"; };
limits    = { graceful_stop = "$graceful_stop"; };
status    = { socket = "$dir/aegislb.sock"; $http };
listeners = ( { name = "https"; mode = "http"; bind = "$bind"; tls = { certificates = ["$dir/certs"]; };
                timeouts = { request = "1m"; };
                routes = ( { host = "aegisagent.ai"; respond = { status = 200; body = "ok"; }; } ); } );
cluster = { bind = "$address"; peers = [ $peers ]; keys = "$dir/cluster.key"; profile = "slow";
            public_addresses = $public; };
$dns_failover
$more
""")


class PublicNode(Node):
    def write(self, **changes):
        self.changes.update(changes)
        values = dict(names=NAMES, public=[self.address], bind="*:443", graceful_stop="1s", http="", more="",
                      token=Cloudflare.TOKEN) | self.changes
        self.write_keys(self.town.keys)
        (self.folder / "token").write_text(values["token"])
        group = (f'dns_failover = {{ names = {json.dumps(values["names"])}; token_file = "{self.folder}/token";'
                 f' api_url = "{self.town.cloudflare.url}"; }};')
        self.conf.write_text(CONF.substitute(
            values, name=self.name, dir=self.folder, address=self.address, public=json.dumps(values["public"]),
            peers=", ".join(f'"{node.address}"' for node in self.town.others_than(self)),
            dns_failover=group if values["names"] else ""))

    def reload(self, **changes):
        self.write(**changes)
        self.ctl("reload")

    def install_certificate(self):
        (self.folder / "certs").mkdir(exist_ok=True)
        for suffix in ("key", "pem"):
            shutil.copy(self.town.authority.folder / f"aegis-01.{suffix}", self.folder / "certs")

    def ctl(self, *words, status=0):
        result = subprocess.run([AEGISCTL, "-s", self.socket, *words], capture_output=True, text=True)
        assert result.returncode == status, result
        return result.stdout + result.stderr

    def main_pid(self):
        return int(re.search(r"(?m)^Pid: (\d+)", self.ask("show info"))[1])

    def problems(self, prefix="dns_"):
        """Returns the texts by kind and subject."""
        listed = json.loads(self.ask("show problems json"))["problems"]
        return {(p["kind"], p["subject"]): p["text"] for p in listed if p["kind"].startswith(prefix)}

    def wait_event(self, text):
        """A node notes a change only after the provider has made it, and has responded."""
        wait_until(lambda: any(event["text"].startswith(f"dns_failover: {text}")
                               for event in json.loads(self.ask("show events 200 json"))), 20, f"the event '{text}'")

    def runs_job(self):
        keeper = str(keeper_of(self.pid))
        return any(status["PPid"] == keeper for status in statuses(Path("/proc")))

    def summary(self, name=APEX):
        return next(row["summary"] for row in self.cluster()["dns_failover"]["names"] if row["name"] == name)

    def connect(self):
        """Opens a TLS connection with a request that has not ended."""
        with inside(self.town.machine("client")):
            raw = socket.create_connection((self.address, 443), 10)
        tls = ssl.create_default_context(cafile=self.town.authority.pem).wrap_socket(raw, server_hostname=APEX)
        tls.sendall(b"GET / HTTP/1.1\r\n")
        return tls


class Places:
    """`nodes` have not started yet. DNS has the records that the owner of such machines would have made by hand."""

    def __init__(self, towns, count=2, records=True, **fields):
        self.town = town = towns.make(balancers=count)
        town.nodes = {name: PublicNode(town, name, node.number) for name, node in town.nodes.items()}
        self.nodes = list(town.nodes.values())
        self.cloudflare = town.cloudflare = Cloudflare(None, None, [APEX])
        towns.stack.callback(self.cloudflare.end)
        for node in self.nodes:
            node.install_certificate()
            self.cloudflare.listen(town.machine(node.name))
            for name in NAMES if records else ():
                self.cloudflare.add_address(name, node.address, **fields)

    def start(self, **changes):
        """Starts the nodes from the last to the first, so that the first has read the marks of all."""
        for node in reversed(self.nodes):
            node.start(**changes)
            wait_until(lambda: self.is_marked_by(node), 40, "the marks")
        self.town.wait_together()
        return self.nodes

    def is_marked_by(self, node):
        records = [record for name in NAMES for record in self.cloudflare.find(name, node.address)]
        return len(records) == len(NAMES) and all(
            re.match(rf"aegislb \w{{8}}/\d+ {node.name}\b", record["comment"] or "") for record in records)

    def wait_for(self, *addresses, seconds=60):
        """Waits until all names have exactly these addresses, or those of these nodes."""
        wanted = {getattr(each, "address", each) for each in addresses}
        wait_until(lambda: all(self.cloudflare.addresses(name) == wanted for name in NAMES), seconds,
                   f"DNS to have {sorted(wanted)}")
        assert not self.cloudflare.gaps

    def written(self, *actions):
        """Returns the changes that the nodes have made."""
        return [change for change in self.cloudflare.changes if change.machine and change.action in actions]

    def reads(self):
        return [call for call in self.cloudflare.calls if call.method == "GET" and "dns_records" in call.target]
