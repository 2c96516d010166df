"""The starting point of doc/two-places.md: machines in different places, whose round trip takes 30 ms.

    lb-01 203.0.113.11  --+
    lb-02 198.51.100.12 --+-- gateway 192.0.2.1 -- client 192.0.2.50
    home  192.168.1.20  --+

The gateway is the Internet, and the NAT router of the machine at home. The CA and the nameserver run on it.
"""

import contextlib
import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from deployment import image
from deployment.cluster import Deployment, on_each
from deployment.machine import Machine
from deployment.visitor import chromium
from harness import lab
from harness.lab import SLOW, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.network_lab import nft
from harness.peers import internet_link
from harness.peers.cloudflare import Cloudflare
from harness.peers.threaded_server import CallbackServer

PLACES = {"lb-01": "203.0.113.11", "lb-02": "198.51.100.12", "home": "192.168.1.20"}
GATEWAY, CLIENT, HOME_ROUTER = "192.0.2.1", "192.0.2.50", "192.0.2.7"
ROUND_TRIP_MS, MAC, VPN_PORT = 30, "02:00:00:00:00:01", 41641


def router_of(name):
    return PLACES[name].rsplit(".", 1)[0] + ".1"


class Response(NamedTuple):
    status: int
    address: str  # of the machine that the client reached
    seconds: float
    copy: str  # the machine whose application responded


class Internet(lab.Network):
    """Each place has a bridge on the switch, and a link with a delay from there to the gateway."""

    def __init__(self):
        super().__init__({"client": 50, "gateway": 1})
        self.on_connect = []

    def __enter__(self):
        super().__enter__()
        lab.ip_batch("address flush dev eth0", f"address add {CLIENT}/24 dev eth0", f"route add default via {GATEWAY}")
        with lab.inside(self.machines["gateway"]):
            lab.ip_batch("address flush dev eth0", f"address add {GATEWAY}/24 dev eth0")
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        nft(self.machines["gateway"], f"""table ip internet {{
            chain blocked {{ type filter hook forward priority 0; }}
            chain private {{ type filter hook forward priority 0; ip daddr 192.168.0.0/16 ct state new drop; }}
            chain outgoing {{ type nat hook postrouting priority 100;
                ip saddr 192.168.0.0/16 snat to {HOME_ROUTER}; }}; }}""")
        return self

    def add_place(self, name, folder):
        """Returns the link's process. The router never reports a dead machine, so clients get no response at all."""
        near, far = f"{name}-near", f"{name}-far"
        link = lab.Process(self.machines["switch"], folder, sys.executable, "-Bm", internet_link.__name__, near, far,
                           name, "0", str(ROUND_TRIP_MS / 4), "link.sock", cwd=folder,
                           env={"PYTHONPATH": Path(internet_link.__file__).parents[2]})
        wait_until(lambda: "ready" in link.log(), what="the taps")
        with lab.inside(self.machines["switch"]):
            lab.ip_batch(f"link add {name}-lan up type bridge", f"link set {near} up master {name}-lan",
                         f"link set {far} netns {self.machines['gateway'].holder.pid}")
        with lab.inside(self.machines["gateway"]):
            lab.ip_batch(f"address add {router_of(name)}/24 dev {far}", f"link set {far} up",
                         f"neighbor add {PLACES[name]} lladdr {MAC} dev {far}")
        self.machines[name], self.addresses[name] = lab.Machine(), None
        self.connect(name)
        return link

    def connect(self, name, _=None):
        with lab.inside(self.machines[name]):
            lab.pace_by_acknowledgements()
            lab.ip_batch("link set lo up", f"link add eth0 address {MAC} type veth peer name {name}"
                         f" netns {self.machines['switch'].holder.pid}",
                         f"address add {PLACES[name]}/24 dev eth0", "link set eth0 up")
        with lab.inside(self.machines["switch"]):
            lab.ip(f"link set {name} up master {name}-lan")
        for action in self.on_connect:
            action(self.machines[name])


class RemoteMachine(Machine):
    def __init__(self, name, *arguments):
        super().__init__(name, *arguments)
        self.address = PLACES[name]

    def router(self):
        return router_of(self.name)

    def start_application(self, name, port):
        self.write("/srv/sessions.py", (Path(__file__).parent / "apps/sessions.py").read_text())
        self.add_service(name, f"/usr/bin/python3 /srv/sessions.py {port}")
        self.run("systemctl daemon-reload")
        wait_until(lambda: self.run(f"ss -Hltn sport = {port}"), 30, f"{name} on {self.name}")


class Places(Deployment):
    def start(self, package, *names):
        self.base, self.package = image.base_system(), self.folder / "packages/aegislb.deb"
        self.package.parent.mkdir()
        shutil.copy(package, self.package)
        self.network = self.enter_context(Internet())
        self.gateway = self.network.machines["gateway"]
        self.start_services()
        for name in names:
            self.callback(self.network.add_place(name, self.folder / f"link-{name}").kill)
            machine = RemoteMachine(name, self.network, self.base, self.folder / name, [self.package.parent])
            self.callback(machine.power_off)
            self.callback(self.save_journal, machine)
            self.callback(machine.report_denials)
            self.running.append(machine)
            machine.power_on()
        on_each(self.running, lambda machine: self.install(machine, self.package))
        return self.running

    def start_services(self):
        self.cloudflare = Cloudflare(None, None, ["example.org"])
        self.callback(self.cloudflare.end)
        self.network.on_connect.append(self.cloudflare.listen)
        self.nameserver = self.cloudflare.serve_dns(self.gateway, GATEWAY, self.folder / "nsd")
        self.ca = Pebble(self.gateway, GATEWAY, self.folder / "pebble", running=False)
        self.callback(self.ca.end)
        self.ca.dns.resolver = self.nameserver.resolver
        self.ca.start()
        self.root = self.ca.root()
        self.alerts, self.webhook = [], f"http://{GATEWAY}:9000/"
        self.enter_context(CallbackServer(self.gateway, GATEWAY, 9000, self.receive_alert))
        (self.folder / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")

    def receive_alert(self, method, target, headers, body):
        self.alerts.append(json.loads(body))
        return 200, {}, b""

    def prepare(self, machine):
        super().prepare(machine)
        machine.write("/etc/resolv.conf", f"nameserver {GATEWAY}\n")

    def connect_by_vpn(self, addresses):
        """`addresses` has the rented machine first. The tunnel is not encrypted, but it crosses the NAT over UDP, and
        its addresses have no network, as with Tailscale."""
        rented, home = addresses
        for machine, socket in (rented, f"UDP-LISTEN:{VPN_PORT}"), (home, f"UDP:{rented.address}:{VPN_PORT}"):
            namespace = self.network.machines[machine.name]
            with lab.inside(namespace):
                lab.ip_batch("tuntap add tailscale0 mode tun", f"address add {addresses[machine]}/32 dev tailscale0",
                             "link set tailscale0 up mtu 1280", "route add 100.64.0.0/10 dev tailscale0")
            self.callback(lab.Process(namespace, self.folder / f"vpn-{machine.name}", image.require("socat"),
                                      "TUN,tun-name=tailscale0,iff-no-pi", socket).kill)
            wait_until(lambda: machine.run(f"ss -Hanu sport = {VPN_PORT} or dport = {VPN_PORT}"), what="the tunnel")
        wait_until(lambda: "1 packets received" in home.run(f"busybox ping -c1 -W1 {addresses[rented]}", check=False),
                   what="the VPN")

    def with_nameserver(self, name):
        """Returns a script that runs a program of the host with the lab's /etc/resolv.conf."""
        script = self.folder / f"resolving-{name}"
        script.write_text(f"""#!/bin/sh
            exec unshare --mount sh -c 'mount --bind {self.folder}/resolv.conf /etc/resolv.conf && exec "$@"' \\
                sh {image.require(name)} "$@"\n""")
        script.chmod(0o755)
        return str(script)

    def get(self, host, through=None, seconds=10):
        """Requests a site with curl, which looks it up in DNS unless `through` names a machine."""
        route = ["--connect-to", f"::{through.address}:"] if through else []
        output = subprocess.run([self.with_nameserver("curl"), "--silent", "--noproxy", "*", "--cacert", self.root,
                                 "--max-time", str(seconds * SLOW), *route, f"https://{host}/", "--write-out",
                                 "\n%{http_code},%{remote_ip},%{time_total}"], capture_output=True, text=True).stdout
        status, address, elapsed = output.splitlines()[-1].split(",")
        return Response(int(status), address, float(elapsed), output.split()[0] if status == "200" else "")

    def browser(self, name):
        return chromium(self.folder / f"browser-{name}", self.root, "--host-resolver-rules=",
                        program=self.with_nameserver("chromium"))

    @contextlib.contextmanager
    def hidden_from_client(self, machine):
        nft(self.gateway, f"add rule ip internet blocked ip saddr {CLIENT} ip daddr {machine.address}"
                          " meta l4proto tcp reject with tcp reset")
        yield
        nft(self.gateway, "flush chain ip internet blocked")


def visit(driver, host):
    """Loads a site in the browser. Returns the response, and the number of visits that the application has counted."""
    driver.get_log("performance")
    driver.get(f"https://{host}/")
    events = [json.loads(entry["message"])["message"] for entry in driver.get_log("performance")]
    response = [event["params"]["response"] for event in events if event["method"] == "Network.responseReceived"
                and event["params"]["response"]["url"] == f"https://{host}/"][-1]
    seconds = driver.execute_script("return performance.getEntriesByType('navigation')[0].responseEnd") / 1000
    copy, visits = driver.execute_script("return document.body.innerText").split()[:2]
    return Response(response["status"], response["remoteIPAddress"], seconds, copy), visits
