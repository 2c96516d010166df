"""Two balancers and two backend nodes, set up from the package and the files in etc/.

    client 100.64.0.50 (VPN) and 198.51.100.50 -- gateway 10.10.10.1 -- switch -- lb-01, lb-02, aegis-01, aegis-02

The test runs on the client. The CA and the DNS server run on the gateway. The other addresses are spare.
"""

import concurrent.futures
import contextlib
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace

from deployment import image, services
from deployment.machine import Machine
from harness import lab
from harness.lab import SLOW, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.installed_lab import join_tokens
from harness.peers.cloudflare import Cloudflare

ADDRESSES = {"client": 50, "gateway": 1, "lb-01": 10, "lb-02": 11, "aegis-01": 103, "aegis-02": 104,
             "lb-03": 12, "aegis-03": 105, "lb-20": 20, "lb-21": 21, "lb-22": 22, "lb-23": 23, "lb-24": 24,
             "lb-25": 25, "lb-26": 26, "lb-27": 27, "lb-28": 28, "lb-29": 29, "lb-30": 30, "lb-31": 31}
GATEWAY, VIP = "10.10.10.1", "10.10.10.100"
VPN_CLIENT, PUBLIC_CLIENT = "100.64.0.50", "198.51.100.50"
ENGINES = {"aegis-01": "docker", "aegis-02": "podman"}


def example(name, *changes):
    """Returns a file of etc/ after the replacements, each of which must apply exactly once."""
    text = (image.SOURCE / "etc" / name).read_text()
    for old, new in changes:
        assert text.count(old) == 1, f"etc/{name} has {old!r} {text.count(old)} times"
        text = text.replace(old, new)
    return text


def role_of(machine):
    return "balancer" if machine.name.startswith("lb-") else "backend"


def on_each(machines, action):
    """Runs action(machine) for all machines at once."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(action, machines))


class Deployment(contextlib.ExitStack):
    def __init__(self, folder, results):
        super().__init__()
        self.folder, self.results, self.running = folder, results, []

    def start(self, package, downloads):
        self.base, packages = image.base_system(), self.folder / "packages"
        packages.mkdir()
        self.package, self.next_package = packages / "current.deb", packages / "next.deb"
        self.package.write_bytes(package.read_bytes())
        image.next_version(self.package, packages / "next")
        self.acme_sh = packages / "acme.sh.deb"
        self.acme_sh.write_bytes(downloads["acme.sh"].read_bytes())

        self.network = self.enter_context(lab.Network(ADDRESSES))
        self.put_client_behind_gateway()
        self.ca = Pebble(self.network.machines["gateway"], GATEWAY, self.folder / "pebble", VIP, dns_port=53)
        self.callback(self.ca.end)
        self.root = self.ca.root()
        self.cloudflare = Cloudflare(self.network.machines["aegis-01"], self.ca.dns, ["aegisagent.ai", "rbnk.uk"])
        self.cloudflare.listen(self.network.machines["aegis-02"])
        self.callback(self.cloudflare.end)

        self.machines = self.enter_context(self.fresh_machines("lb-01", "lb-02", "aegis-01", "aegis-02"))
        self.balancers, self.nodes = self.machines[:2], self.machines[2:]
        self.tokens = join_tokens(self.machines[0].run(f"aegisctl cluster init --role balancer --vip {VIP}/24"))
        self.cluster_key = self.machines[0].path("/etc/aegislb/cluster.key").read_text()
        on_each(self.nodes, lambda node: services.start_all(node, ENGINES[node.name]))
        on_each(self.machines, self.configure)
        self.await_certificates()
        self.settle()

    def online(self):
        """Returns a context in which the test has the host's network, and so reaches apt's mirror."""
        return lab.inside(SimpleNamespace(fd=self.network.home))

    def put_client_behind_gateway(self):
        gateway = self.network.machines["gateway"]
        lab.ip_batch("link del eth0", f"link add eth0 type veth peer name eth1 netns {gateway.holder.pid}",
                     f"address add {VPN_CLIENT}/24 dev eth0", f"address add {PUBLIC_CLIENT}/24 dev eth0",
                     "link set eth0 up", "route add default via 100.64.0.1")
        with lab.inside(gateway):
            lab.ip_batch("address add 100.64.0.1/24 dev eth1", "address add 198.51.100.1/24 dev eth1",
                         "link set eth1 up")
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")

    @contextlib.contextmanager
    def fresh_machines(self, *names, can_stall=False, base=None, package=None):
        """Boots machines that have an entry in ADDRESSES, and installs the package. Keeps their journals at the end.

        Another `base` lacks the package's dependencies, so they are downloaded first.
        """
        shared = [self.package.parent, *services.shared_folders()]
        machines = [Machine(name, self.network, base or self.base, self.folder / name, shared, can_stall)
                    for name in names]
        with contextlib.ExitStack() as stack:
            for machine in machines:
                if machine.folder.exists():  # an earlier test has used the name
                    shutil.rmtree(machine.folder)
                if base:
                    with self.online():
                        image.download_dependencies(base, machine.folder, package or self.package)
                stack.callback(self.running.remove, machine)
                stack.callback(machine.power_off)
                stack.callback(self.save_journal, machine)
                stack.callback(machine.report_denials)
                self.running.append(machine)
                machine.power_on()
            on_each(machines, lambda machine: self.install(machine, package or self.package))
            yield machines

    def install(self, machine, package):
        self.prepare(machine)
        machine.run(f"apt-get -q -y install {package} && update-ca-certificates")

    def prepare(self, machine):
        machine.await_boot()
        machine.write("/etc/hostname", f"{machine.name}\n")
        machine.write("/etc/hosts", f"127.0.0.1 localhost\n{machine.address} {machine.name}\n")
        machine.write("/etc/resolv.conf", f"nameserver {GATEWAY}\n")
        machine.write("/usr/local/share/ca-certificates/pebble.crt", Path(self.ca.ca_file).read_text())
        machine.run(f"hostname {machine.name}")

    def configuration(self, machine):
        """Returns the machine's example file, changed only in URLs and paths."""
        if role_of(machine) == "balancer":
            return example("balancer.conf")
        socket = services.PODMAN_SOCKET if ENGINES.get(machine.name) == "podman" else "/run/docker.sock"
        return example("backend-node.conf",
                       ('directory = "production"', f'directory = "{self.ca.directory}"'),
                       ('provider = "cloudflare";', f'provider = "cloudflare"; api_url = "{self.cloudflare.url}";'),
                       ('"/var/run/docker.sock"', f'"{socket}"'))

    def configure(self, machine):
        """Joins the cluster, and starts aegislb with the example file and its firewall."""
        role = role_of(machine)
        machine.run(f"aegisctl cluster join {self.tokens[role]}")
        if role == "backend":
            machine.write("/etc/aegislb/cloudflare.token", Cloudflare.TOKEN, 0o600, "aegislb")
        machine.write("/etc/aegislb.conf", self.configuration(machine))
        machine.run("""aegislb -f /etc/aegislb.conf --print-firewall >/etc/aegislb/firewall.nft
            nft -f /etc/aegislb/firewall.nft
            echo 'include "/etc/aegislb/firewall.nft"' >>/etc/nftables.conf
            systemctl enable nftables && systemctl restart aegislb""")

    def await_certificates(self):
        def issued(node):
            certificates = [entry["acme"] for entry in node.show("certs") if entry.get("acme")]
            return (any(services.CONTAINER_HOST in str(entry) for entry in node.show("certs"))
                    and all(entry["state"] == "valid" for entry in certificates))
        wait_until(lambda: all(map(issued, self.nodes)), 180, "the certificates")

    def other(self, balancer):
        return next(machine for machine in self.balancers if machine is not balancer)

    def owners(self):
        return [machine for machine in self.balancers if machine.has_address(VIP)]

    def settle(self):
        """Waits until all members are alive, both nodes are up, and the preferred balancer alone has the VIP."""
        def is_settled(balancer):
            return ([member["state"] for member in balancer.show("cluster")["members"]] == ["alive"] * 4
                    and [server["state"].lower() for server in balancer.show("health")] == ["up"] * 2)
        wait_until(lambda: all(map(is_settled, self.balancers)) and self.owners() == self.balancers[:1], 60,
                   "a healthy cluster with the VIP on lb-01")

    def curl(self, url, *options, source=VPN_CLIENT, seconds=10):
        """Requests the URL through the VIP and verifies the certificate. Returns the status and the body."""
        result = subprocess.run(["curl", "--silent", "--show-error", "--noproxy", "*", "--cacert", self.root,
                                 "--connect-to", f"::{VIP}:", "--interface", source, "--connect-timeout", "2",
                                 "--max-time", str(seconds * SLOW), "--write-out", "\n%{http_code}", *options, url],
                                capture_output=True, text=True)
        body, _, status = result.stdout.rpartition("\n")
        return int(status), body + result.stderr

    def await_service(self, seconds=30):
        wait_until(lambda: self.curl("https://aegisagent.ai/health")[0] == 200, seconds, "the site")

    def record(self, figure, seconds):
        with open(self.results / "figures.txt", "a") as figures:
            print(f"{figure}: {seconds:.2f} s", file=figures)

    def save_journal(self, machine):
        if machine.init:
            (self.results / f"{machine.name}.log").write_text(machine.journal())

    def logs(self):
        """Returns sections for the report of a failed test."""
        return [(machine.name, machine.journal("--unit aegislb --lines 30")) for machine in self.running
                if machine.init]
