"""The files and commands of doc/two-traefiks.md lead from real Traefik to a cluster, and back."""

import contextlib
import re
import socket
import ssl
import subprocess
import time

import pytest

from deployment import image, services
from deployment.cluster import PUBLIC_CLIENT, VIP, VPN_CLIENT, on_each
from deployment.traefiks import PUBLIC, Traefiks
from harness.lab import wait_until
from harness.labs.installed_lab import join_tokens
from harness.peers.cloudflare import Cloudflare

BEFORE = ["301", "200", "200", "301", "200", "200", "403", "200", "200", "200", "200"]
OWN_SITES = ("git.example.com", "blog.example.net")
CONF = "/etc/aegislb.conf"
# For each place that an edit's comment names: the text that the edit replaces, and the part of it that stays.
PLACES = {"the listener websecure": (r'(?m)^ *name *= "websecure";\n', r"\g<0>"),
          "the passthrough listener": (r'(?m)^ *mode *= "passthrough";\n', r"\g<0>"),
          "backends": (r'(?ms)^    {\n *name *= "aegis";.*?^    }', "")}


def blocks(text):
    return re.findall(r"(?ms)^```(?:sh|conf)\n(.*?)^```", text)


class Reader:
    """Follows the chapter, and changes only the tokens, Cloudflare's URL and the way to copy files."""

    def __init__(self, site):
        self.site, self.text = site, (image.SOURCE / "doc/two-traefiks.md").read_text()
        self.machines = {machine.name: machine for machine in site.machines}
        self.unused = set(blocks(self.text))
        self.changes = {">/root/imported.conf": f""">/root/imported.conf
            sed -i 's|provider *= "cloudflare";|& api_url = "{site.cloudflare.url}";|' /root/imported.conf"""}
        (self.script,) = self.part(1, "check")
        self.before = self.latest = None

    def part(self, heading, name):
        """Returns the blocks of a section's "step", "check" or "back"."""
        section = re.split(r"\n##+ ", self.text.split(f"## {heading}")[1])[0]
        found = blocks(re.split(r"\*\*(?:Check|Way back):", section)[("step", "check", "back").index(name)])
        self.unused -= set(found)
        return found

    def adapt(self, text):
        for old, new in self.changes.items():
            text = text.replace(old, new)
        return text

    def run(self, names, script):
        if names == "the Proxmox host":
            return self.site.on_gateway(script)
        if remote := re.search(r"ssh (\S+) (tar .*) \| ", script):
            source = next(machine for machine in self.site.machines if machine.address == remote[1])
            source.run(f"{remote[2]} >/root/files.tar")
            self.machines[names].path("/root/files.tar").write_bytes(source.path("/root/files.tar").read_bytes())
            script = script.replace(remote[0], "</root/files.tar ")
        script = f"cd\n{self.adapt(script)}"
        output = "".join(on_each(re.split(", | and ", names), lambda name: self.machines[name].run(script)))
        print(f"{names}: {script}{'' if 'apt ' in script else output}")
        if "aegisctl import" in script:
            self.run(names, "\n".join(re.findall(r"(?m)^    (.*)", output)) + "\ncat imported.conf")
        if "cluster init" in script:
            self.changes |= {f"{role.upper()}_TOKEN": token for role, token in join_tokens(output).items()}
            self.changes[re.search(".*cluster init.*", script)[0]] = ""
        return output

    def edit(self, machine, pattern, replacement):
        text, count = re.subn(pattern, replacement, machine.run(f"cat {CONF}"), count=1)
        assert count == 1, text
        machine.write(CONF, text)

    def move_ports(self, machine, example):
        """Puts a 2 in front of each port with up to four digits."""
        text = re.sub(r"(?m)^.* bind += .*", lambda line: re.sub(r':(\d{2,4})"', r':2\1"', line[0]),
                      machine.run(f"cat {CONF}"))
        assert example.strip() in " ".join(text.split()), text
        machine.write(CONF, text)

    def follow_edit(self, block):
        names, place, text = re.fullmatch(rf"(?s)# in {CONF} on (.+?), in (.+?)\n(.*)", block).groups()
        if place == "backends":
            self.check()  # only the backend node has restarted
            time.sleep(5)
            assert self.outside() == self.before
        for name in names.split(" and "):
            if place == "every bind":
                self.move_ports(self.machines[name], text)
            else:
                pattern, kept = PLACES[place]
                self.edit(self.machines[name], pattern, kept + text)

    def follow(self, step, part="step", on=None):
        output = ""
        for block in self.part(step, part):
            if block.startswith("# in "):
                self.follow_edit(block)
                continue
            assert block.startswith("# On "), block
            for commands in block.split("# On ")[1:]:
                names, script = commands.split("\n", 1)
                output += self.run(on or names, script)
        return output

    def outside(self):
        output = subprocess.run(["sh", "-c", self.script, "check.sh", *self.site.curl_options()], capture_output=True,
                                text=True).stdout
        if output != self.latest:
            print(output)
        self.latest = output
        return output

    def record(self):
        wait_until(lambda: re.findall(r" (\d+) ", self.outside()) == BEFORE, 90, "Traefik and its certificates")
        self.before = self.outside()
        self.machines["lb-01"].write("/root/check.sh", self.script)
        self.machines["lb-01"].write("/root/before", self.before)

    def check(self):
        wait_until(lambda: self.outside() == self.before, 30, "the responses that Traefik gave")

    def take(self, step, *parts):
        """Follows the parts of a step, each with the outside check."""
        for part in parts or ("step", "back", "step"):
            with self.unfinished_request() if step in (3, 4, 5) else contextlib.nullcontext():
                start = time.monotonic()
                self.follow(step, part)
            self.check()
            print(f"{part} {step} took {time.monotonic() - start:.1f} s")

    @contextlib.contextmanager
    def unfinished_request(self):
        """Delays a graceful stop of either tier."""
        context = ssl.create_default_context(cafile=self.site.root)
        with context.wrap_socket(socket.create_connection((PUBLIC, 443), 30, (PUBLIC_CLIENT, 0)),
                                 server_hostname="example.org") as client:
            client.sendall(b"GET / HTTP/1.1\r\n")
            yield

    def get(self, host, *options, source=VPN_CLIENT):
        return subprocess.run(["curl", "-sm", "10", *self.site.curl_options(source), *options, f"https://{host}/"],
                              capture_output=True, text=True).stdout


@pytest.fixture(scope="module")
def started(tmp_path_factory, built_package, downloads, results):
    """Replaces the common deployment, whose addresses the chapter uses too."""
    if not services.host_program("traefik"):
        pytest.skip("traefik is not installed")
    (results / "two-traefiks").mkdir(exist_ok=True)
    with Traefiks(tmp_path_factory.mktemp("traefiks"), results / "two-traefiks") as site:
        site.start(built_package, downloads)
        yield site


def assert_no_faults(*machines):
    for machine in machines:
        print(machine.run("for _ in $(seq 30); do aegisctl diagnose --check && exit; sleep 1; done; exit 1"))


def replace_traefiks(reader, balancer, node):
    orders = reader.site.ca.orders()
    reader.take(1)
    reader.take(2)
    wait_until(lambda: "intel.example.org" in node.run("aegisctl show discovery"), 30, "the containers")
    wait_until(lambda: "git.example.com" in balancer.run("aegisctl show discovery"), 30, "the balancer's container")
    assert re.findall(r"(?m)^[<>] https://(\S+)", reader.follow(2, "check")) == list(OWN_SITES)
    assert node.run("cat /etc/aegislb/cloudflare.token") == f"{Cloudflare.TOKEN}\n"
    reader.take(3)
    assert_no_faults(node)
    reader.take(4)
    assert [reader.get(host) for host in OWN_SITES] == [balancer.name] * 2
    assert_no_faults(balancer, node)
    assert reader.site.ca.orders() == orders, node.run("aegisctl show certs")


def form_cluster(reader, balancer, node):
    assert reader.get("vnc.example.org") != node.name
    reader.take(5)
    assert reader.get("vnc.example.org") == node.name
    wait_until(lambda: PUBLIC_CLIENT in node.journal("--unit aegislb"), what="the client's address")
    wait_until(lambda: balancer.has_address(VIP), 30, "the VIP")
    reader.take(6)


def add_machines(reader, balancers, nodes):
    def await_servers(count):
        wait_until(lambda: all([server["state"].lower() for server in balancer.show("health")
                                if server["backend"] == "aegis"] == ["up"] * count
                               for balancer in balancers), 30, "the backend nodes on both balancers")

    reader.edit(balancers[0], r'host *= \["blog.example.net"\];', r'\g<0> nodes = ["lb-01"];')
    balancers[0].run("systemctl reload aegislb")
    reader.follow(1, on="lb-02 and aegis-02")
    reader.take(7, "step")
    await_servers(1)
    (move,) = reader.part(7, "check")
    wait_until(lambda: "not ready" not in balancers[0].run(move, check=False), 30, "lb-02 to be ready")
    assert balancers[1].has_address(VIP)
    reader.check()
    assert [reader.get(host) for host in OWN_SITES] == [balancers[0].name] * 2

    for node in nodes:
        for name in ("notebooks", "notebook-api", "vnc"):
            node.run(f"docker rm -f {name}")
            reader.site.run_container(node, name, "--label=aegislb.nodes=aegis-01")
    for host in ("code", "private"):
        reader.edit(nodes[0], rf'host *= \["{host}.example.org"\];', r'\g<0> nodes = ["aegis-01"];')
    nodes[0].run("systemctl reload aegislb")
    reader.take(8, "step")
    await_servers(2)
    wait_until(lambda: {reader.get("example.org") for _ in range(4)} == {"aegis-01", "aegis-02"}, 30, "both nodes")
    reader.take(8, "check")
    for name in ("code", "notebooks", "api.notebooks", "vnc"):
        assert {reader.get(f"{name}.example.org") for _ in range(4)} == {"aegis-01"}


def stop_the_checked_application(reader, node):
    """The node then fails its /health check. The applications that only it has must keep working."""
    balancer = reader.machines["lb-02"]
    node.run("docker stop -t 0 dashboard")
    for _ in range(20):
        time.sleep(1)
        assert (reader.get("example.org"), reader.get("code.example.org")) == ("aegis-02", node.name)
    print(balancer.run("aegisctl"))
    node.run("docker start dashboard")


def scrape_and_ban(reader, balancers):
    for machine in reader.site.machines:
        assert "aegislb_" in balancers[0].run(f"curl -s {machine.address}:8082/metrics")
    reader.follow("fail2ban")

    def is_banned():
        reader.get("private.example.org", "-uann:wrong", source=PUBLIC_CLIENT)
        return PUBLIC_CLIENT in balancers[0].run("aegisctl show bans")

    wait_until(is_banned, 60, "the ban")
    for node in reader.site.nodes:
        node.run("systemctl stop fail2ban")
    reader.check()


def stream_from_ollama_through_a_failover(reader, balancers, nodes):
    host, (entry,) = "ollama.example.org", reader.part("Ollama", "step")
    nodes[0].add_service("ollama", "/usr/bin/python3 /srv/apps/ollama.py")
    for node in nodes:
        reader.edit(node, r'(?s)name *= "websecure";.*?routes *= \(', rf"\g<0>{entry}")
        node.run("systemctl reload aegislb")
    wait_until(lambda: "Unsupported method" in reader.get(host), 90, "Ollama")
    assert "403" in reader.get(host, "-iXPOST", source=PUBLIC_CLIENT).splitlines()[0]
    with subprocess.Popen(["curl", "-sNm", "90", "-XPOST", *reader.site.curl_options(VPN_CLIENT),
                           f"https://{host}/api/generate"], stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b'{"done":false}\n'
        wait_until(lambda: "1 confirmed" in balancers[1].run("aegisctl status", check=False), 30, "the mirroring")
        balancers[1].set_link("down")
        wait_until(lambda: balancers[0].has_address(VIP), 30, "the failover")
        nodes[0].write("/run/token", "")
        assert client.stdout.read() == b'{"done":true}\n'
    reader.check()
    balancers[1].set_link("up")
    wait_until(lambda: all(member["state"] == "alive" for balancer in balancers
                           for member in balancer.show("cluster")["members"]), 30, "lb-02 to return")


def test_from_traefik_to_a_cluster_and_back(started):
    reader, balancers, nodes = Reader(started), started.balancers, started.nodes
    reader.record()
    orders = started.ca.orders()
    replace_traefiks(reader, balancers[0], nodes[0])
    form_cluster(reader, balancers[0], nodes[0])
    add_machines(reader, balancers, nodes)
    stop_the_checked_application(reader, nodes[0])
    scrape_and_ban(reader, balancers)
    reader.take("Connections that survive", "step")
    wait_until(lambda: balancers[1].has_address(VIP) or not balancers[0].run(
        f"aegisctl move vip {VIP} to lb-02", check=False), 30, "the VIP on lb-02")
    stream_from_ollama_through_a_failover(reader, balancers, nodes)
    assert_no_faults(*started.machines)
    assert started.ca.orders() == orders, "acme.json has every certificate"
    for step in range(8, 0, -1):
        reader.follow(step, "back")
        reader.check()
    assert not reader.unused
