"""The manual's examples that start a program work under the packaged unit, changed only in addresses and URLs."""

import contextlib
import re
from pathlib import Path

import pytest

from deployment import image
from harness import lab
from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.peers import api_mocks
from harness.peers.cloudflare import Cloudflare

VIP = "10.10.10.200"
PAGES = sorted(image.SOURCE.glob("doc/*.md"))
BLOCKS = [(language, text) for page in PAGES
          for language, text in re.findall(r"^```(\w+)\n(.*?)^```", page.read_text(), re.M | re.S)]
# The strings that identify the examples that the tests below run.
TESTED = ("track ", "notify-hetzner", "/etc/aegislb/dns-hook", "acme-sh-hook", "pg_isready", "redis-cli")


def block(language, word):
    return next(text for kind, text in BLOCKS if kind == language and word in text)


@pytest.fixture(scope="module")
def spares(started):
    with started.fresh_machines("lb-20", "lb-21") as machines:
        for machine in machines:
            machine.write("/etc/aegislb/cluster.key", started.cluster_key, 0o600, "aegislb")
        yield machines


@pytest.fixture
def pair(started, spares):
    """Two machines on which aegislb is stopped and has no stored state."""
    for machine in spares:
        machine.run("systemctl stop aegislb nginx && rm -rf /var/lib/aegislb/*")
    return spares


def start(machine, configuration):
    machine.write("/etc/aegislb.conf", configuration)
    machine.run("systemctl start aegislb")


def start_pair(pair, configuration):
    """Returns the owner of the VIP and the other machine."""
    configuration = re.sub(r'(vips *= [^"]*")[\d.]+', rf"\g<1>{VIP}", configuration)
    for address, machine in zip(("10.10.10.10", "10.10.10.11"), pair):
        configuration = configuration.replace(f'"{address}"', f'"{machine.address}"')
    for machine in pair:
        start(machine, configuration if configuration.startswith("user") else f'user = "aegislb";\n{configuration}')
    owner = wait_until(lambda: next((machine for machine in pair if machine.has_address(VIP)), None), 30, "an owner")
    return owner, pair[pair[0] is owner]


@contextlib.contextmanager
def api(deployment, machine, respond):
    """Serves a mock on the machine's loopback interface."""
    with lab.inside(deployment.network.machines[machine.name]):
        server = api_mocks.Api(respond)
    try:
        yield server
    finally:
        server.end()


def test_every_example_that_starts_a_program_is_tested():
    examples = [text for language, text in BLOCKS
                if language == "conf" and re.search(r"\b(track|notify|program|command) *=", text)]
    assert sorted(examples) == sorted(block("conf", word) for word in TESTED)


def test_track_command(pair):
    for machine in pair:
        machine.run("systemctl start nginx")
    owner, standby = start_pair(pair, block("conf", "track "))
    owner.run("systemctl stop nginx")
    wait_until(lambda: standby.has_address(VIP), 30, "the VIP to follow nginx")


def test_health_command(pair):
    """The image has no PostgreSQL, so a script with the same options tests nginx's port."""
    machine = pair[0]
    machine.write("/usr/local/bin/pg_isready", '#!/bin/bash\n[ "$1$3" = -h-p ] && : <>"/dev/tcp/$2/$4"\n', 0o755)
    health = block("conf", "pg_isready").replace("{", '{ interval = "200ms";')
    machine.run("systemctl start nginx")
    start(machine, f"""user = "aegislb";
        listeners = ( {{ mode = "tcp"; bind = ["*:5432"]; default_backend = "db"; }} );
        backends = ( {{ name = "db"; servers = ["127.0.0.1:80"]; {health} }} );""")
    wait_until(lambda: ",UP," in machine.run("aegisctl show stat"), 30, "the check to pass")
    machine.run("systemctl stop nginx")
    wait_until(lambda: ",DOWN," in machine.run("aegisctl show stat"), 30, "the check to fail")


def test_sentinel_check(pair):
    """A script stands in for redis-cli. upstream/test_health_servers.py runs this example with real Sentinels."""
    def states():
        return [server["state"].lower() for server in machine.show("health")]

    machine = pair[0]
    machine.write("/usr/local/bin/redis-cli", "#!/bin/sh\ncat /etc/primary\n", 0o755)
    machine.write("/etc/primary", "127.0.0.1\n6379\n")
    start(machine, f"""user = "aegislb";
        listeners = ( {{ mode = "tcp"; bind = ["*:6380"]; default_backend = "redis"; }} );
        backends = ( {block("conf", "redis-cli").replace("10.0.0.", "127.0.0.")} );""")
    wait_until(lambda: states() == ["up", "down"], 30, "the first server alone to be up")
    machine.write("/etc/primary", "127.0.0.2\n6379\n")
    wait_until(lambda: states() == ["down", "up"], 30, "the second server alone to be up")


def test_notify_script(pair):
    for machine in pair:
        machine.write("/etc/aegislb/notify", block("sh", "logger -t vip-notify"), 0o755)
    owner, _ = start_pair(pair, re.sub("track = .*", 'notify = "/etc/aegislb/notify";', block("conf", "track ")))
    wait_until(lambda: f"{VIP} taken on {owner.name}" in owner.journal("--identifier vip-notify"), what="the message")


@pytest.mark.parametrize("provider", ["hetzner", "cloudflare"])
def test_floating_ip_program(started, pair, provider):
    cloud, cloudflare = api_mocks.HetznerCloud(VIP), Cloudflare(None, None, ["example.com"])
    cloudflare.add("example.com", "www.example.com", "192.0.2.1", type="A")
    mock, token = (cloud, api_mocks.TOKEN) if provider == "hetzner" else (cloudflare, Cloudflare.TOKEN)
    with contextlib.ExitStack() as stack:
        for machine in pair:
            url = stack.enter_context(api(started, machine, mock)).url + getattr(mock, "PREFIX", "")
            machine.write(f"/etc/aegislb/{provider}.token", token, 0o600, "aegislb")
            machine.write("/etc/aegislb/notify.conf", block("ini", f"{provider}.token") + f"api_url = {url}\n")
        owner, _ = start_pair(pair, block("conf", "notify-hetzner").replace("notify-hetzner", f"notify-{provider}"))
        if provider == "hetzner":
            wait_until(lambda: cloud.ips[1]["server"] == 100 + int(owner.name[3:]), 30, "the assignment")
        else:
            wait_until(lambda: cloudflare.records[0]["content"] == "203.0.113.11", 30, "the record")


KNOT = """server:
    listen: 0.0.0.0@53
include: /etc/knot/key.conf
acl:
  - id: hook
    key: hook
    action: update
zone:
  - domain: example.org
    file: /var/lib/knot/example.org.zone
    acl: hook
"""


def test_dns_hook(started, pair, tmp_path):
    node, nameserver = pair
    key = nameserver.run("keymgr --tsig hook")
    nameserver.write("/etc/knot/key.conf", key)
    nameserver.write("/etc/knot/knot.conf", KNOT)
    nameserver.write("/var/lib/knot/example.org.zone", "$TTL 60\n@ SOA ns ops 1 60 60 60 1\n@ NS ns\n"
                     f"ns A {nameserver.address}\n", owner="knot")
    nameserver.run("systemctl start knot")
    node.write("/etc/resolv.conf", f"nameserver {nameserver.address}\n")
    node.write("/etc/aegislb/tsig.key", f'key hook {{ algorithm hmac-sha256; secret "{key.split()[-1]}"; }};\n',
               0o600, "aegislb")
    node.write("/etc/aegislb/dns-hook", block("sh", "nsupdate").replace("192.0.2.53", nameserver.address), 0o755)
    ca = Pebble(started.network.machines[node.name], "127.0.0.1", tmp_path / "pebble")
    try:
        ca.stop()
        ca.dns.resolver = f"{nameserver.address}:53"
        ca.start()
        node.write("/etc/aegislb/ca.pem", Path(ca.ca_file).read_text())
        start(node, block("conf", "/etc/aegislb/dns-hook").replace(
            "agree_tos", f'directory = "{ca.directory}"; ca = "/etc/aegislb/ca.pem"; agree_tos'))
        wait_until(ca.issued, 180, "the certificate")  # the second TXT value waits 60 s for caches
    finally:
        ca.end()
    wait_until(lambda: not nameserver.run("dig +short @127.0.0.1 TXT _acme-challenge.example.org"), what="the cleanup")


def test_deleting_the_last_user_ends_the_access(pair):
    node = pair[0]

    def status():
        return node.run("curl -so /dev/null -w '%{http_code}' -u alice:secret http://127.0.0.1/")
    node.run("echo alice:$(openssl passwd -5 secret) | install -m 600 -o aegislb /dev/stdin /etc/aegislb/users")
    start(node, 'user = "aegislb";\nbackends = ();\nlisteners = ( { name = "web"; mode = "http"; bind = ["*:80"];'
          ' routes = ( { auth = { realm = "r"; users = "/etc/aegislb/users"; }; respond = { body = "ok"; }; } ); } );')
    assert status() == "200"
    node.run("sed -i /^alice:/d /etc/aegislb/users")
    wait_until(lambda: status() == "401", what="the refusal")


def test_alert_sender(started, pair):
    node = pair[0]
    with api(started, node, api_mocks.discord) as discord:
        node.write("/etc/aegislb/discord.url", f"{discord.url}/api/webhooks/1/{api_mocks.TOKEN}\n", 0o600, "aegislb")
        target = re.search(r'\{ type = "discord".*?\}', block("conf", "discord.url")).group()
        start(node, node.run(f"dpkg-deb --fsys-tarfile {started.package} | tar -xO ./etc/aegislb.conf")
              + f"alerts = {{ targets = ( {target} ); }};\n")
        node.run("aegisctl alert test")
        assert len(discord.accepted) == 1


def test_anycast_with_bird(started, pair):
    node = pair[0]
    start(node, 'user = "aegislb";\nbackends = ();\nlisteners = ( { name = "web"; mode = "http"; bind = ["*:80"];'
          ' routes = ( { respond = { body = "ok"; }; } ); } );\n' + block("conf", "anycast = {"))
    wait_until(lambda: "BIRD" in node.run("aegisctl show problems"), 60, "the problem that BIRD is not running")
    node.run(re.search(r".*--print-bird.*", block("sh", "--print-bird")).group())
    wait_until(lambda: "192.0.2.1/32" in node.run("birdc show route", check=False), 30, "the route in BIRD")
    wait_until(lambda: "BIRD" not in node.run("aegisctl show problems"), 60, "the end of the problem")
