"""One package serves HTTP/3 and mirrors connections on each supported Debian, and replaces the latest release."""

import contextlib
import socket
import socketserver
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from deployment import image
from deployment.cluster import GATEWAY
from harness import lab
from harness.lab import SLOW, wait_until
from harness.labs.installed_lab import join_tokens

VIP, HOST = "10.10.10.202", "package.example.org"
SHARED = f"""listeners = (
    {{ name = "web"; mode = "http"; bind = ["*:443"]; quic = true;
      tls = {{ certificates = ["/etc/aegislb/site.pem"]; }};
      routes = ( {{ respond = {{ body = "hello"; }}; }} ); }},
    {{ name = "echo"; mode = "tcp"; bind = ["*:7007"]; mirror = true; default_backend = "echo"; }} );
backends = ( {{ name = "echo"; proxy_protocol = "off"; health = {{ type = "tcp"; }}; servers = ["{GATEWAY}:PORT"]; }} );
"""


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            while data := self.request.recv(4096):
                self.request.sendall(data)


@pytest.fixture
def configuration(started):
    """Starts the echo server, and returns the pair's shared configuration."""
    with lab.inside(started.network.machines["gateway"]):
        server = socketserver.ThreadingTCPServer((GATEWAY, 0), Echo)
    server.daemon_threads = True
    with server:
        threading.Thread(target=server.serve_forever).start()
        yield SHARED.replace("PORT", str(server.server_address[1]))
        server.shutdown()


@pytest.fixture
def client(started):
    """A machine whose curl speaks HTTP/3. It also has the site's certificate."""
    started.nodes[0].run(f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={HOST} \
        -addext subjectAltName=DNS:{HOST} -days 90 -keyout /root/site.pem -out /root/site.pem""")
    return started.nodes[0]


def fetch(client, option):
    return client.run(f"curl -sS -m 5 {option} --cacert /root/site.pem --connect-to ::{VIP}: "
                      f"-w ' over %{{http_version}}' https://{HOST}/", check=False)


def make_pair(pair, client, configuration):
    """Uses only commands that the latest release has too."""
    first, second = pair
    second.run(f"aegisctl cluster join {join_tokens(first.run(f'aegisctl cluster init --vip {VIP}/24'))['both']}")
    for machine in pair:
        machine.write("/etc/aegislb/site.pem", client.path("/root/site.pem").read_text(), 0o600, "aegislb")
        machine.write("/etc/aegislb.conf", 'user = "aegislb"; shared = "web";\n')
        machine.run("systemctl restart aegislb")
    first.write("/root/web.conf", configuration)
    wait_until(lambda: second.name in first.run("aegisctl show shared", check=False), 30, "the second node")
    first.run("aegisctl apply web /root/web.conf")
    for machine in pair:
        machine.run("systemctl restart aegislb")  # mirroring starts with the process
    wait_until(lambda: fetch(client, "--http2") == "hello over 2", 30, "the site")


def move_vip(target):
    def has_moved():
        target.run(f"aegisctl move vip {VIP} to {target.name}", check=False)  # refused while a node is joining
        return target.has_address(VIP)
    wait_until(has_moved, 60, f"the VIP on {target.name}")


@contextlib.contextmanager
def repeating(action):
    """Calls the function throughout the block and once after it, and passes on its exception."""
    def repeat():
        while not done.is_set():
            action()
            time.sleep(0.05)
        action()
    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        result.result()


def await_confirmation(owner):
    wait_until(lambda: owner.show("cluster")["mirroring"]["confirmed"] == 1, 30, "a confirmed connection")


@contextlib.contextmanager
def mirrored_connection(owner):
    def exchange():
        line = b"%d\n" % time.monotonic_ns()
        connection.sendall(line)
        assert replies.readline() == line

    wait_until(lambda: owner.show("cluster")["mirroring"]["confirmed"] == 0, 60, "the end of earlier connections")
    with socket.create_connection((VIP, 7007), 10 * SLOW) as connection, connection.makefile("rb") as replies, \
            repeating(exchange):
        await_confirmation(owner)
        yield


def check_notifications_after_reexec(machine):
    """The confined daemon cannot connect to systemd's socket again, so an upgrade of systemd must keep it."""
    def last_notification():
        return machine.run("systemctl show --property WatchdogTimestampMonotonic --value aegislb")
    pid = machine.main_pid()
    machine.run("systemctl daemon-reexec")
    for _ in range(2):
        before = last_notification()
        wait_until(lambda: last_notification() != before, what="a watchdog notification")
    assert machine.main_pid() == pid


def lose_power(owner, standby):
    owner.report_denials()
    owner.set_link("down")
    owner.power_off()
    wait_until(lambda: standby.has_address(VIP), 30, "the failover")


def test_new_debian_12_and_13_systems(started, client, configuration):
    with contextlib.ExitStack() as stack:
        pair = []
        for name, suite in (("lb-28", "bookworm"), ("lb-29", "trixie")):
            with started.online():
                base = image.new_system(suite)
            pair += stack.enter_context(started.fresh_machines(name, base=base))
            assert suite in pair[-1].run("cat /etc/os-release") and "backports" not in pair[-1].run("apt-cache policy")
            assert pair[-1].run("systemctl is-active aegislb && systemctl is-enabled aegislb") == "active\nenabled\n"
        make_pair(pair, client, configuration)
        for owner, standby in (pair, reversed(pair)):
            if not standby.init:
                standby.reboot()
            move_vip(owner)
            assert owner.is_confined()
            check_notifications_after_reexec(owner)
            assert fetch(client, "--http3-only") == "hello over 3"
            with mirrored_connection(owner):
                lose_power(owner, standby)


def test_a_pair_of_the_latest_release_is_upgraded_under_traffic(started, client, configuration, released_package):
    def request():
        assert fetch(client, "--http2") == "hello over 2"
        assert fetch(client, "--http3-only") == "hello over 3"

    with started.fresh_machines("lb-30", "lb-31", package=released_package) as (owner, standby):
        make_pair((owner, standby), client, configuration)
        move_vip(owner)
        old = owner.run("aegisctl show version")
        with mirrored_connection(owner):
            with repeating(request):
                for machine in (standby, owner):
                    machine.run(f"apt-get -q -y install {started.package}")
                    assert machine.run("aegisctl show version") == client.run("aegisctl show version") != old
            assert owner.is_confined() and standby.is_confined()
            owner.write("/root/web.conf", configuration.replace("hello", "changed"))
            owner.run("aegisctl apply web /root/web.conf")
            await_confirmation(owner)
            lose_power(owner, standby)
        owner.reboot()
        move_vip(owner)
        assert fetch(client, "--http3-only") == "changed over 3"
