"""`members` and accept_proxy = ["cluster"]: a cluster of the packaged examples grows without edits elsewhere."""

import json
import re
import shutil
import socket
import subprocess
import time

import pytest

from harness.actors import AEGISLB
from harness.lab import inside, ip, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.installed_lab import TOP, installed_machines, join_tokens
from harness.peers.cloudflare import Cloudflare
from harness.processes import successors
from harness.town import VIP, Node

NODES = {"lb-01": 10, "lb-02": 11, "lb-03": 12, "aegis-01": 103, "aegis-02": 104, "aegis-03": 105}


@pytest.fixture
def machines(tmp_path):
    if not shutil.which("nft"):
        pytest.skip("nft is not installed")
    with installed_machines(tmp_path, NODES) as booted:
        yield booted


@pytest.mark.real_root
def test_a_third_node_of_each_role_needs_one_join_and_the_example_file(machines, tmp_path, request):
    ca = Pebble(machines.network.machines["client"], "10.10.10.50", tmp_path / "pebble", default_ip=VIP)
    request.addfinalizer(ca.end)
    cloudflare = Cloudflare(machines.network.machines["client"], ca.dns, ["aegisagent.ai", "rbnk.uk"])
    request.addfinalizer(cloudflare.end)
    files = {"balancer": (TOP / "etc/balancer.conf").read_text(), "backend": (TOP / "etc/backend-node.conf").read_text()
             .replace('"production";', f'"{ca.directory}"; ca = "/run/ca.pem";')
             .replace('"cloudflare";', f'"cloudflare"; api_url = "{cloudflare.url}"; nameservers = "{ca.dns.resolver}";'
                      "propagation_delay = 0;")}
    tokens = join_tokens(machines.output("lb-01", f"aegisctl cluster init --role balancer --vip {VIP}/24"))

    def add(name):
        role = "balancer" if name.startswith("lb-") else "backend"
        if role == "backend":
            cloudflare.listen(machines.network.machines[name])
            machines.output(name, "cat >/run/ca.pem", open(ca.ca_file).read())
            machines.output(name, "install -m 600 -o aegislb /dev/stdin /etc/aegislb/cloudflare.token",
                            Cloudflare.TOKEN)
            machines.output(name, "mkdir /run/www; uname -n >/run/www/index.html; "
                                  "python3 -m http.server --bind 127.0.0.1 --directory /run/www 8080 >/dev/null 2>&1 &")
        machines.output(name, f"aegisctl cluster join {tokens[role]}")
        machines.output(name, "cat >/etc/aegislb.conf", files[role])
        machines.output(name, "aegislb -f /etc/aegislb.conf --print-firewall >/run/rules; nft -f /run/rules")
        machines.output(name, "systemctl restart aegislb")

    def await_service(*names):
        command = (f"curl -sS -m 5 --fail-early --http1.1 -H 'Connection: close' --no-sessionid --cacert {ca.root()} "
                   f"--connect-to ::{VIP}: {'https://aegisagent.ai/ ' * 6} | sort -u")

        def is_served():
            time.sleep(0.3)  # each attempt starts several programs
            return machines.run("client", command).stdout.split() == list(names)
        wait_until(is_served, 90, f"responses from {names}")

    first = ["lb-01", "lb-02", "aegis-01", "aegis-02"]
    for name in first:
        add(name)
    await_service("aegis-01", "aegis-02")
    issued = ca.issued()

    add("aegis-03")
    await_service("aegis-01", "aegis-02", "aegis-03")
    add("lb-03")
    wait_until(lambda: machines.run("lb-01", f"aegisctl move vip {VIP} to lb-03").returncode == 0, 30, "the move")
    await_service("aegis-01", "aegis-02", "aegis-03")
    assert ca.issued() == issued
    assert machines.show("lb-01", "cluster")["quorum"]["voters"] == 3
    assert "client=10.10.10.50:" in machines.output("aegis-03", "cat /var/log/aegislb/access.log")
    for name in first:
        assert not re.search("reloaded|Sanitizer|runtime error:", machines.nodes[name].log())


# --- one behaviour at a time ---

COMMON = """node = "{0.name}"; workers = 1; state_dir = "{0.folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{0.socket}"; }};
cluster = {{ peers = ["10.10.10.10"]; keys = "{0.keys}"; {1} }};
"""
BALANCER = """listeners = ( {{ name = "web"; mode = "tcp"; bind = 80; default_backend = "nodes"; }} );
backends = ( {{ name = "nodes"; members = "web"; proxy_protocol = "v2"; health = {{ interval = "200ms"; }}; {} }} );"""
BACKEND_NODE = """listeners = ( {{ name = "{1}"; mode = "http"; bind = {2}; accept_proxy = ["cluster", "10.10.10.51"];
    routes = ( {{ respond = {{ body = "{0.name}"; }}; }} ); }} );"""


class Member(Node):
    def write(self, servers="", listener="web", port=80):
        self.write_keys(self.town.keys)
        if self.name.startswith("lb-"):
            self.conf.write_text(COMMON.format(self, f'vips = ["{VIP}/24"];') + BALANCER.format(servers))
        else:
            self.conf.write_text(COMMON.format(self, "") + BACKEND_NODE.format(self, listener, port))

    def reload(self, **changes):
        self.write(**changes)
        assert "aegislb.conf:" not in self.ask("reload")

    def servers(self):
        return {s["server"]: (s["address"], s["admin"]) for s in json.loads(self.ask("show health json"))}


@pytest.fixture
def town(towns):
    towns.authority = None  # no nginx on the backend nodes
    made = towns.make(2, backends=2)
    for name in ("lb-01", "lb-02", "aegis-01", "aegis-02"):
        made.nodes[name] = Member(made, name, made.network.addresses[name]).start()
    await_responders("aegis-01", "aegis-02")
    return made


def get(address, source="", header=b""):
    try:
        with socket.create_connection((address, 80), 5, (source, 0)) as s:
            s.sendall(header + b"GET / HTTP/1.0\r\nHost: a\r\n\r\n")
            head, _, body = s.makefile("rb").read().partition(b"\r\n\r\n")
            return body.decode() if b" 200 " in head else None
    except OSError:
        return None


def await_responders(*names, address=VIP):
    wait_until(lambda: {get(address) for _ in range(6)} == set(names), 30, f"responses from {names}")


def test_servers_follow_listeners_and_end_with_forget(town):
    balancer, _, first, second = town.nodes.values()
    assert balancer.servers() == {"aegis-01": ("10.10.10.103:80", "ready"), "aegis-02": ("10.10.10.104:80", "ready")}
    first.reload(port=8080)
    wait_until(lambda: balancer.servers()["aegis-01"][0] == "10.10.10.103:8080", what="the new port")
    await_responders("aegis-01", "aegis-02")
    first.reload(listener="other")
    wait_until(lambda: list(balancer.servers()) == ["aegis-02"], what="the server to go")
    first.reload()

    balancer.reload(servers='servers = ( { name = "aegis-02"; address = "10.10.10.104:81"; } );')
    assert balancer.servers()["aegis-02"][0] == "10.10.10.104:81"
    balancer.reload()
    assert balancer.servers()["aegis-02"][0] == "10.10.10.104:80"
    assert "cluster member" in balancer.ask("del server nodes/aegis-02")

    second.end()
    town.wait_state("aegis-02", "left", "lb-01", "lb-02")
    assert "aegis-02" in balancer.servers()
    balancer.ask("forget aegis-02")
    for name in town.names:
        wait_until(lambda: list(town.nodes[name].servers()) == ["aegis-01"], what=f"{name} to drop the server")
    first.reload(listener="other")
    wait_until(lambda: "no cluster member announces a listener named web" in balancer.ask("show problems"))


def test_a_drain_survives_every_restart_and_an_upgrade(town):
    first, second, drained, _ = town.nodes.values()
    first.ask("set server nodes/aegis-01 state drain")
    await_responders("aegis-02")
    for node in (drained, first, second):
        node.end()
        node.start()
        wait_until(lambda: set(node.states().values()) == {"alive"} and len(node.states()) == 4, 20, "all members")
    with successors([]) as pids:
        pids.append(int(re.search(r"Process (\d+) has taken over", first.ask("upgrade", timeout=60))[1]))
        for balancer in (first, second):
            assert balancer.servers()["aegis-01"][1] == "drain"
            assert {get(balancer.address) for _ in range(6)} == {"aegis-02"}
        second.ask("set server nodes/aegis-01 state ready")
        await_responders("aegis-01", "aegis-02", address=first.address)


def test_saved_members_apply_at_once_and_replace_a_dead_peer(town):
    only_peer, balancer, node, other = town.nodes.values()
    for member, line in (balancer, "listener aegis-01 "), (balancer, "listener aegis-02 "), (node, "balancer lb-02 "):
        file = member.folder / "state/members"  # written in the background
        wait_until(lambda: file.exists() and line in file.read_text(), what=f"{member.name} to save its members")
    for member in (only_peer, balancer, node, other):
        member.kill()
    balancer.start()
    assert set(balancer.servers()) == {"aegis-01", "aegis-02"}
    node.start()
    wait_until(lambda: node.states().get("lb-02") == "alive", 20, "the nodes to meet without their peer")
    await_responders("aegis-01", address=balancer.address)


def test_only_listed_networks_send_unsigned_proxy_headers_and_balancers_must_send_one(town):
    node, header = town.nodes["aegis-01"], b"PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\n"
    ip("address add 10.10.10.51/24 dev eth0")
    client, listed, balancer = (None, "aegis-01"), ("aegis-01", None), (None, None)  # with and without the header
    for machine, source, expected in [("client", "10.10.10.50", client), ("client", "10.10.10.51", listed),
                                      ("aegis-02", "", client), ("lb-02", "", balancer),
                                      (town.wait_owner().name, VIP, balancer)]:
        with inside(town.machine(machine)):
            assert (get(node.address, source, header), get(node.address, source)) == expected, (machine, source)


def test_the_firewall_admits_the_network_and_a_vip_outside_it(town):
    node, far = town.nodes["aegis-01"], "198.51.100.9"
    for name in town.names:
        balancer = town.nodes[name]
        balancer.conf.write_text(balancer.conf.read_text().replace('vips = [', f'vips = ["{far}/32", '))
        balancer.ask("reload")

    def rules():
        with inside(town.machine(node.name)):
            text = subprocess.run([AEGISLB, "-f", node.conf, "--print-firewall"], capture_output=True, text=True).stdout
        return {comment: "".join(line for line in text.splitlines() if comment in line)
                for comment in ('"cluster"', '"listener web"')}
    wait_until(lambda: far in rules()['"listener web"'], what="the VIP in the rules")
    assert all("10.10.10.0/24" in rule for rule in rules().values()) and far not in rules()['"cluster"']
