"""Compatibility with the latest release: configurations, state, hot upgrade, cluster protocol and outputs.

The release's own program supplies the expected values. See release.py for how it is built.
"""

import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path
from string import Template

import pytest

from harness import examples, release
from harness.actors import AEGISCTL, AEGISLB, Recorder
from harness.lab import SLOW, wait_until
from harness.labs.cluster.acme_cluster import AcmeCluster
from harness.labs.process_lab import echo
from harness.labs.upgrade_lab import Load, Upgraded
from harness.peers.docker_mock import Docker
from harness.release import install, start
from harness.socket_commands import json_commands
from harness.town import CONF, VIP, Node, Town
from harness.wire import client_hello, connect, read_exactly

CONFIG = Template("""
node = "lb-01"; workers = 2; state_dir = "$dir/state";
log = { target = "stderr"; format = "$log_format"; access = "$dir/access.log"; };
limits = { graceful_stop = "60s"; };
status = { socket = "$dir/aegislb.sock"; http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; }; };
listeners = (
    { name = "passthrough"; mode = "passthrough"; bind = ["*:443"]; default_backend = "aegis"; },
    { name = "https"; mode = "http"; bind = ["*:8443"];
      tls = { certificates = ["$dir/site.pem"]; session_tickets = "cluster"; };
      routes = ( { host = ["aegisagent.ai"]; backend = "web";
                   rate_limit = { requests = 1000; per = "1s"; by = "source"; store = "cluster"; }; } ); }
);
backends = (
    { name = "aegis"; health = { type = "tcp"; };
      servers = ( { name = "echo"; address = "10.10.10.103:443"; },
                  { name = "aegis-01"; address = "10.10.10.103:443"; },
                  { name = "aegis-02"; address = "10.10.10.103:443"; },
                  { name = "deleted"; address = "10.10.10.103:443"; } ); },
    { name = "web"; health = { type = "http"; path = "/"; }; sticky = { cookie = "sid"; };
      servers = ( { name = "web-01"; address = "10.10.10.103:81"; },
                  { name = "web-02"; address = "10.10.10.103:82"; } ); }
);
discovery = { docker = { socket = "$dir/docker.sock"; entrypoint = "https"; }; };
cluster = { name = "aegis"; bind = "10.10.10.10:7946"; peers = ["10.10.10.11:7946"]; keys = "$dir/cluster.key";
            profile = "slow"; vips = ( { address = "10.10.10.100/24"; interface = "eth0"; } ); };
""")
OVERRIDES = """\
set server aegis/aegis-01 state drain
set weight aegis/aegis-01 7
set maxconn server aegis/aegis-01 44
set server aegis/aegis-02 state maint local
set server aegis/aegis-02 addr 10.10.10.103 port 444
add server aegis/added 10.10.10.103:443 weight 3
disable server aegis/deleted
del server aegis/deleted
ban 192.0.2.0/24 for 2h scanner
ban 2001:db8:bad::/64
ban 198.51.100.1
unban 198.51.100.1"""
# In CONFIG, these outputs are empty or depend on timing. test_compatibility_commands.py compares them.
UNSTABLE = {"show alerts", "show anycast", "show dns", "show errors", "show failures", "show history", "show services",
            "show sess", "show shared"}
JSON_ROUTES = [f"/api/v1/{name}" for name in ("info", "stat", "cluster", "health", "events", "bans", "problems",
                                              "responses", "traffic")]


@pytest.fixture(scope="session")
def released():
    return release.built_tree()


def write_certificate(authority, path):
    path.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
    path.chmod(0o600)


def respond_with_port(connection):
    with connection, connection.makefile("rb") as lines:
        while lines.readline().strip():
            pass
        port = connection.getsockname()[1]
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n%d" % port)


class FullNode(Node):
    """A node that runs CONFIG. Its peer lb-02 runs the release throughout."""

    def write(self, log_format="text"):
        self.write_keys(self.town.keys)
        self.conf.write_text(CONFIG.substitute(dir=self.folder, log_format=log_format))

    def status_page(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.address}:8081{path}", timeout=10 * SLOW) as response:
            return response.read().decode()

    def request(self, session=None, cookie="a=b", host="aegisagent.ai", status=200):
        """Send one HTTPS request. The response gets the attributes `body`, `session` and `resumed`."""
        plain = socket.create_connection((self.address, 8443), 10 * SLOW)
        with self.trust.wrap_socket(plain, server_hostname=host, session=session) as tls:
            tls.sendall(f"GET /page?q=1 HTTP/1.1\r\nHost: {host}\r\nCookie: {cookie}\r\n\r\n".encode())
            response = http.client.HTTPResponse(tls)
            response.begin()
            response.body, response.session, response.resumed = response.read(), tls.session, tls.session_reused
        assert response.status == status
        return response


@pytest.fixture
def node(tmp_path, authority, released):
    with Town(tmp_path, balancers=2, backends=1, profile="slow") as town, contextlib.ExitStack() as stack:
        for port, serve in ((443, echo), (81, respond_with_port), (82, respond_with_port)):
            stack.callback(Recorder(town, "aegis-01", port, serve).end)
        node = town.nodes["lb-01"] = FullNode(town, "lb-01", 10)
        node.trust = authority.trust
        write_certificate(authority, node.folder / "site.pem")
        start(town.nodes["lb-02"], released / "aegislb", health='type = "tcp";')
        yield node
        print(node.log())


@contextlib.contextmanager
def replaced(node, how):
    """Replace the node's installed release with this version, by "restart" or by hot "upgrade"."""
    program = install(Path(AEGISLB).parent, node.folder)
    if how == "restart":
        node.end()
        start(node, program)
        yield
        return
    daemon = Upgraded(program, node)
    try:
        daemon.upgrade()
        assert node.exit_status() == 0
        yield
    finally:
        daemon.end()


def stat_rows(node):
    header, *rows = (line.split(",") for line in node.ask("show stat").lstrip("# ").splitlines() if line)
    return {(row[0], row[1]): dict(zip(header, row)) for row in rows}


def bans(node):
    return {ban["address"]: (ban["node"], ban["reason"], ban["until"] is None)
            for ban in json.loads(node.ask("show bans json"))}


def servers(node):
    """Return what commands can change about each server: admin state, address, weight and connection limit."""
    health, rows = json.loads(node.ask("show health json")), stat_rows(node)
    return {server["server"]: (server["admin"], server["address"], row["uweight"], row["slim"])
            for server in health if (row := rows.get((server["backend"], server["server"])))}


def apply_overrides(node):
    for command in OVERRIDES.splitlines():
        node.ask(command)
    state = servers(node)
    assert state["aegis-01"] == ("drain", "10.10.10.103:443", "7", "44")
    assert state["aegis-02"][:2] == ("maint", "10.10.10.103:444")
    assert "added" in state and "deleted" not in state and len(bans(node)) == 2


def wait_settled(town):
    """Wait until all nodes are in sync and agree on the VIP's owner, and return the owner."""
    def settled():
        owners = town.owners()
        agree = all(n.cluster()["quorum"]["in_sync"] and [n.owner()] == owners for n in town.nodes.values())
        return agree and town.nodes[owners[0]]
    town.wait_together()
    return wait_until(settled, 30, "all nodes to agree on an owner")


def move_vip(node, target):
    wait_until(lambda: node.ask(f"move vip {VIP} to {target.name}") and target.holds(), 20, "the VIP to move")
    assert wait_settled(node.town) is target


@pytest.mark.parametrize("example", ["passthrough.conf", "balancer.conf", "backend-node.conf"])
def test_example_configuration_loads(released, network, tmp_path, example):
    text = (released / "etc" / example).read_text()
    with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
        result = examples.run(AEGISLB, examples.install(text, Path(root), examples.sample_files(tmp_path)), "-c")
    assert result.returncode == 0, result.stderr


def test_state_directory_opens_whole(node, released):
    state = node.folder / "state"
    state.mkdir()
    (state / "epoch").write_text(f"{2 ** 44}\n")  # ahead of the wall clock, so only the file can explain the next one
    docker = Docker(node.folder / "docker.sock")
    docker.come("app", 8000, http__routers__app__rule="Host(`app.aegisagent.ai`)")
    start(node, released / "aegislb")
    wait_settled(node.town)
    wait_until(lambda: "app.aegisagent.ai" in node.ask("show routes"), what="the container's route")
    apply_overrides(node)
    expected = servers(node), bans(node)
    node.end()
    node.town.nodes["lb-02"].kill()  # the directory is now the only source
    docker.end()
    files, epoch = set(os.listdir(state)), int((state / "epoch").read_text())
    assert files >= {"state.json", "epoch", "peers", "discovered.conf"} and epoch > 2 ** 44

    start(node, AEGISLB)
    assert "app.aegisagent.ai" in node.ask("show routes")
    docker.begin()
    wait_until(lambda: "app" in servers(node), what="the container's address")
    assert (servers(node), bans(node)) == expected
    assert 6900 < json.loads(node.ask("show bans json"))[0]["left_s"] <= 7200
    assert node.cluster()["quorum"]["voters"] == 2 and "lb-02" in node.ask("show cluster")
    assert int((state / "epoch").read_text()) > epoch
    assert not list(state.glob("*.bad"))


@pytest.mark.parametrize("how", ["restart", "upgrade"])
def test_discovered_routes_are_kept_while_docker_is_down(node, released, how):
    server = Recorder(node.town, "lb-01", 83, respond_with_port)
    docker = Docker(node.folder / "docker.sock")
    try:
        docker.come("app", 83, http__routers__app__rule="Host(`code.aegisagent.ai`) && PathPrefix(`/page`)")
        start(node, install(released, node.folder))
        wait_until(lambda: "code.aegisagent.ai" in node.ask("show routes"), what="the container's route")
        wait_until((node.folder / "state/discovered.conf").exists, what="the route to be saved")
        docker.end()
        assert node.request(host="code.aegisagent.ai").body == b"83"
        with replaced(node, how):
            if how == "restart":
                assert "code.aegisagent.ai" in node.ask("show routes")
                node.request(host="code.aegisagent.ai", status=503)
                docker.begin()
                wait_until(lambda: "app" in servers(node), what="the address")
            assert node.request(host="code.aegisagent.ai").body == b"83"
    finally:
        server.end()


def traffic(node, scope="node"):
    """Return the bytes of the backend `aegis` in both directions, summed by day and by month."""
    service = json.loads(node.ask("show traffic json"))[scope]["services"].get("aegis", {})
    return [sum(counts[direction] for counts in service.get(unit, {}).values())
            for unit in ("days", "months") for direction in ("ingress", "egress")]


def send_hello(node):
    """Have a ClientHello echoed through the node, and return its size."""
    with socket.create_connection((node.address, 443), 10 * SLOW) as connection:
        connection.sendall(hello := client_hello())
        return len(read_exactly(connection, len(hello)))


@pytest.mark.parametrize("how", ["restart", "upgrade"])
def test_traffic_totals_continue(node, released, how):
    start(node, install(released, node.folder))
    size = send_hello(node)
    node.end()
    start(node, node.folder / "aegislb")
    size += send_hello(node)  # the first half is in the file, and this half is only in memory
    with replaced(node, how):
        wait_until(lambda: traffic(node) == [size] * 4, what="the release's totals")
        size += send_hello(node)
        wait_until(lambda: traffic(node) == [size] * 4, what="the sum of both versions")
    assert not list((node.folder / "state").glob("*.bad"))


def test_hot_upgrade_under_load_drops_nothing(node, released):
    program = node.folder / "aegislb"
    shutil.copy(released / "aegislb", program)
    daemon = Upgraded(program, start(node, program))
    wait_settled(node.town)
    move_vip(node, node)
    apply_overrides(node)
    first = node.request()
    expected = servers(node), bans(node), node.cluster()["vips"][0]["term"]
    with contextlib.ExitStack() as stack:
        stack.callback(daemon.end)
        load, probes = Load(clients=2), node.town.knock(interval_us=10000, timeout_ms=20000)
        stack.callback(load.stop)
        stack.callback(probes.end)
        wait_until(lambda: load.served > 50, what="traffic before the upgrade")
        daemon.put(AEGISLB)
        daemon.upgrade()
        served = load.served
        wait_until(lambda: load.served > served + 50, what="traffic after the upgrade")
        load.stop()
        assert not load.failed and load.streamed == [True, True]
        assert not any(probes.end()[outcome] for outcome in ("refused", "timed_out", "closed", "failed")), probes.end()

        assert wait_settled(node.town) is node
        assert (servers(node), bans(node), node.cluster()["vips"][0]["term"]) == expected
        assert not node.town.nodes["lb-02"].lines("is dead|has left")
        assert stat_rows(node)["https", "FRONTEND"]["stot"] == "1"
        assert node.request(session=first.session).resumed
        cookie = first.headers["Set-Cookie"].split(";")[0]
        assert {node.request(cookie=cookie).body for _ in range(4)} == {first.body}


@pytest.fixture
def mixed(towns, released):
    """A cluster of one node of the release and one of this version."""
    town = towns.make(2, backends=2, profile="default")
    old, new = start(town.nodes["lb-01"], released / "aegislb"), start(town.nodes["lb-02"], AEGISLB)
    wait_settled(town)
    return old, new


def test_mixed_cluster_shares_state(mixed):
    for number, (sender, receiver) in enumerate((mixed, mixed[::-1]), 1):
        server = f"aegis-0{number}"
        sender.ask(f"set server aegis/{server} state drain; set weight aegis/{server} 7; ban 192.0.2.{number} for 1h;"
                   f"add server aegis/added-{number} 10.10.10.103:443")
        assert servers(sender)[server][::2] == ("drain", "7") and len(bans(sender)) == number
        wait_until(lambda: (servers(receiver), bans(receiver)) == (servers(sender), bans(sender)),
                   what=f"the overrides on {receiver.name}")

        def health_reports():
            return [view["state"] for view in json.loads(receiver.ask("show health json"))[0]["views"]]
        wait_until(lambda: health_reports() == ["UP", "UP"], what=f"both health reports on {receiver.name}")
        digests = {member["config_digest"] for member in receiver.cluster()["members"]}
        assert len(digests) == 1, "equal configurations must have equal digests in both versions"


def test_mixed_cluster_enforces_and_lifts_bans_in_both_directions(mixed):
    def is_served(node):
        with contextlib.suppress(OSError), socket.create_connection((node.address, 443), 10 * SLOW) as connection:
            connection.sendall(client_hello())
            return connection.recv(1) != b""
        return False

    for sender, receiver in (mixed, mixed[::-1]):
        wait_until(lambda: is_served(receiver), what=f"{receiver.name} to serve the client")
        sender.ask("ban 10.10.10.50 for 1h scanner")
        wait_until(lambda: bans(receiver) == {"10.10.10.50/32": (sender.name, "scanner", False)}, what="the ban")
        wait_until(lambda: not is_served(receiver), what=f"{receiver.name} to refuse the client")
        sender.ask("unban 10.10.10.50")
        wait_until(lambda: not bans(receiver) and is_served(receiver), what=f"{receiver.name} to lift the ban")


@pytest.mark.exclusive  # under TSan on a busy machine, this many servers stall a node beyond its socket timeout
def test_mixed_cluster_shares_health_results_in_both_directions(towns, released, monkeypatch):
    """The checked servers are in the first two records, in the last record and in the document's body."""
    def backend(name, count, check):
        members = ", ".join(f'{{ name = "{name}-{i}"; address = "10.10.10.50:443"; }}' for i in range(count))
        return f'{{ name = "{name}"; health = {{ type = "{check}"; interval = "1s"; }}; servers = ( {members} ); }}, '

    backends = backend("first", 30, "tcp") + backend("a", 2900, "none") + backend("b", 2884, "none")
    backends += backend("last", 10, "tcp") + backend("body", 20, "tcp")
    template = Template(CONF.template.replace("backends = ( ", "backends = ( " + backends))
    monkeypatch.setattr("harness.town.CONF", template)
    town = towns.make(3, profile="slow", vips="")
    server = Recorder(town, "client", serve=echo)

    def wait_for(state):
        for node, peer in ((old, new), (new, old), (new, other), (other, new)):
            def reports():
                return [view["state"] for entry in json.loads(node.ask("show health json")) for view in entry["views"]
                        if view["node"] == peer.name]
            wait_until(lambda: reports() == [state] * 60 or time.sleep(1), 60,  # the report has 5,844 servers
                       f"{node.name} to show {state} from {peer.name}")

    try:
        programs = released / "aegislb", AEGISLB, AEGISLB
        old, new, other = (start(node, program) for node, program in zip(town.nodes.values(), programs))
        wait_for("UP")
    finally:
        server.end()
    wait_for("DOWN")


def test_mixed_cluster_fails_over_in_both_directions(mixed, released):
    old, new = mixed
    town = old.town
    for target in (new, old, new):
        move_vip(target, target)
    for owner, standby, program in ((new, old, AEGISLB), (old, new, released / "aegislb")):
        assert wait_settled(town) is owner
        owner.kill()
        assert town.wait_owner(but=owner.name) is standby
        town.wait_answer()
        start(owner, program)


def test_a_vip_group_on_only_one_member_causes_no_split_brain(towns, released):
    addresses = VIP, "10.10.10.101"
    town = towns.make(2, profile="default")

    def vips(more):
        entries = (f'{{ address = "{a}/24"; interface = "eth0"; {more} }}' for a in addresses)
        return f"vips = ( {', '.join(entries)} );"

    def owners():
        found = [town.owners(a) for a in addresses]
        return all(len(names) == 1 for names in found) and [names[0] for names in found]

    old = start(town.nodes["lb-01"], released / "aegislb", vips=vips(""))
    new = start(town.nodes["lb-02"], AEGISLB, vips=vips('group = "front";'))
    wait_until(owners, 30, "one owner of each VIP")
    for address in addresses:
        wait_until(lambda: new.ask(f"move vip {address} to lb-02") and new.holds(address), 20, "the VIP to move")
    new.move(VIP, old.name)
    wait_until(lambda: owners() == [old.name] * 2, what="the whole group to follow")
    old.move(VIP, new.name)
    wait_until(lambda: "of group front are on different nodes" in new.ask("show problems"), what="the problem")
    wait_until(lambda: owners() == [new.name, old.name], what="one owner of each VIP")
    old.kill()
    wait_until(lambda: owners() == [new.name] * 2, 20, "the survivor to take the group")


def test_mixed_cluster_sums_traffic(towns, released):
    town = towns.make(2, proxy="off", profile="slow", servers='{ name = "echo"; address = "10.10.10.50:443"; }')
    server = Recorder(town, "client", serve=echo)
    try:
        old, new = start(town.nodes["lb-01"], released / "aegislb"), start(town.nodes["lb-02"], AEGISLB)
        size = sum(send_hello(node) for node in (old, new, new))
        for node in (old, new):
            wait_until(lambda: traffic(node, "cluster") == [size] * 4, 40, f"the cluster's totals on {node.name}")
    finally:
        server.end()


def test_aegisctl_works_across_versions(mixed, released):
    for node, client in zip(mixed, (AEGISCTL, released / "aegisctl")):
        output = subprocess.check_output([client, "-s", node.socket, "show", "cluster", "json"])
        assert json.loads(output)["node"] == node.name


def json_keys(value, path=""):
    """Return the path of every key. HAProxy's typed JSON names its fields by value, so those count too."""
    if isinstance(value, list):
        return {key for element in value for key in json_keys(element, path + "[]")}
    if isinstance(value, dict):
        return {path} | {key for name, member in value.items() for key in json_keys(member, f"{path}.{name}")}
    return {f"{path}={value}" if path.endswith(".field.name") else path}


def metric_names(text):
    """Return every metric with its type, and every label of every sample name."""
    names = set(re.findall(r"(?m)^# TYPE (.*)$", text))
    for name, labels in re.findall(r"(?m)^(\w+)(\{.*\})? ", text):
        names |= {name, *(f"{name}{{{label}}}" for label in re.findall(r'(\w+)="', labels))}
    return names


def access_lines(node):
    """Send a passthrough connection and an HTTPS request, and return the log line of each."""
    with connect() as connection:
        connection.sendall(hello := client_hello())
        read_exactly(connection, len(hello))
    node.request()
    log = node.folder / "access.log"
    return {listener: wait_until(lambda: re.search(rf"(.*listener\W+{listener}\b.*)\n", log.read_text()))[1]
            for listener in ("passthrough", "https")}


def collect_outputs(node, program):
    """Return the names in each output: a list where scripts rely on positions, otherwise a set."""
    names = {}
    start(node, program, log_format="json")
    for listener, line in access_lines(node).items():
        names[f"JSON access log, {listener}"] = json_keys(json.loads(line))
    node.end()
    (node.folder / "access.log").unlink()

    start(node, program)
    wait_settled(node.town)
    node.ask("ban 192.0.2.1 for 1h scanner")
    for listener, line in access_lines(node).items():
        names[f"text access log, {listener}"] = re.findall(r" (\w+)=", line)
    wait_until(lambda: all(server["views"][0]["checked"] for server in json.loads(node.ask("show health json"))),
               20, "a check of every server")
    wait_until(lambda: node.cluster()["members"][1]["rtt_ms"] is not None, what="the peer's round-trip time")
    names["/metrics"] = metric_names(node.status_page("/metrics"))
    names["/;csv"] = re.findall(r"[^#, ]+", node.status_page("/;csv").splitlines()[0])
    names["show stat"] = re.findall(r"[^#, ]+", node.ask("show stat").splitlines()[0])
    names["show servers state"] = node.ask("show servers state").splitlines()[1].split()
    names["show info"] = set(re.findall(r"(?m)^([^:\n]+):", node.ask("show info")))
    names.update({f"{command} json": json_keys(json.loads(node.ask(f"{command} json")))
                  for command in set(json_commands(node)) - UNSTABLE})
    names.update({route: json_keys(json.loads(node.status_page(route))) for route in JSON_ROUTES})
    node.end()
    (node.folder / "access.log").unlink()
    return names


def test_outputs_keep_every_metric_column_key_and_field(node, released):
    old, new = (collect_outputs(node, program) for program in (released / "aegislb", AEGISLB))
    for output in ("show traffic json", "/api/v1/traffic"):
        old[output].discard(".missing[]")  # only until the peer's totals arrive
    old["show routes json"].remove("[].left_out")  # NEWS announces that it is gone
    for output, names in old.items():
        assert len(names) > 1, f"{output} is empty in the release"
        if isinstance(names, list):
            assert new[output][:len(names)] == names, f"{output} may only grow at its end"
        else:
            assert not names - new[output], f"missing from {output}: {sorted(names - new[output])}"


# One list of names, of which the wildcard covers another, and one host with a certificate of its own.
ACME_NAMES = '["aegisagent.ai", "*.aegisagent.ai", "www.aegisagent.ai"]'
ACME_ROUTE = ', { host = ["aegis.rbnk.uk"]; acme = true; respond = { body = "other"; }; }'
ACME_HOSTS = ("aegisagent.ai", "www.aegisagent.ai", "code.aegisagent.ai", "aegis.rbnk.uk")


@pytest.fixture
def acme_labs(towns):
    with contextlib.ExitStack() as stack:
        def make(backends):
            lab = AcmeCluster(towns, backends=backends, tls=f"acme = {ACME_NAMES};", routes=ACME_ROUTE)
            stack.callback(lab.end)
            return lab
        yield make


def certificates(lab, node):
    """Return the verified certificate of each host."""
    trust = lab.trust()
    return [node.served(host, trust) for host in ACME_HOSTS]


def accounts(lab):
    return lab.ca.process.log().count(" accounts in memory")


@pytest.mark.parametrize("how", ["restart", "upgrade"])
def test_stored_certificates_and_the_acme_account_stay_in_use(acme_labs, released, how):
    lab = acme_labs(backends=1)
    node, = lab.nodes
    node.program = str(install(released, node.folder))
    lab.start().wait_shared()
    issued = certificates(lab, node)
    assert (lab.ca.orders(), accounts(lab)) == (2, 1)
    with replaced(node, how):
        assert certificates(lab, node) == issued
        assert [order["state"] for order in node.orders()] == ["valid"] * 2
        node.ask("renew aegis.rbnk.uk")
        wait_until(lambda: node.served("aegis.rbnk.uk") != issued[-1], 60, "a renewal by this version")
        assert certificates(lab, node)[:-1] == issued[:-1]
        assert (lab.ca.orders(), accounts(lab)) == (3, 1)
    assert not list(node.store.parent.glob("acme.jsonl.unread-*"))


@pytest.mark.parametrize("first", ["release", "this_version"])
def test_mixed_cluster_shares_certificates_and_the_acme_account(acme_labs, released, first):
    lab = acme_labs(backends=2)
    issuer, joiner = lab.nodes
    (issuer if first == "release" else joiner).program = str(released / "aegislb")
    lab.start(issuer).wait_shared()
    issued = certificates(lab, issuer)
    joiner.start()
    lab.wait_shared()
    assert certificates(lab, joiner) == issued and lab.ca.orders() == 2
    issuer.end()
    joiner.ask("renew aegis.rbnk.uk")
    wait_until(lambda: joiner.served("aegis.rbnk.uk") != issued[-1], 60, "a renewal by the node that joined")
    issuer.start()
    wait_until(lambda: certificates(lab, issuer) == certificates(lab, joiner), 60, "the renewal to be shared")
    assert (lab.ca.orders(), accounts(lab)) == (3, 1)
