"""A balancer resets the connections to a member that is dead and also fails its check, and no others."""

import contextlib
import os
import re
import select
import signal
import socket
import socketserver
import subprocess
import time

import pytest

from harness.lab import SLOW, inside, wait_until
from harness.labs import h3_lab
from harness.labs.cluster.forward_lab import forward_labs
from harness.labs.cluster.mirror_lab import Bed, is_closed, stop
from harness.labs.hosts_lab import Member
from harness.peers.threaded_server import ThreadedServer
from harness.wire import client_hello

RESETTING = "resetting its connections"
PAST_THE_DELAY_S = 8  # checks must fail for 5 s, and start once a second
COMMON = """
node = "$name"; workers = 1; state_dir = "$dir/state"; status = { socket = "$dir/aegislb.sock"; };
limits = { graceful_stop = "10m"; };
cluster = { name = "lab"; bind = "$address:7946"; peers = ["10.10.10.10:7946"]; keys = "$keys"; };
"""
NODE = COMMON + """
listeners = ( { name = "$listener"; mode = "tcp"; bind = "*:9100"; default_backend = "app"; } );
backends = ( { name = "app"; servers = ["127.0.0.1:9000"]; health = { type = "none"; }; } );
"""
BALANCER = COMMON + """
listeners = ( { name = "tcp"; mode = "tcp"; bind = "*:7000"; default_backend = "members"; },
              { name = "listed"; mode = "tcp"; bind = "*:7001"; default_backend = "listed"; },
              { name = "unchecked"; mode = "tcp"; bind = "*:7002"; default_backend = "unchecked"; },
              { name = "kept"; mode = "tcp"; bind = "*:7003"; default_backend = "kept"; },
              { name = "other"; mode = "tcp"; bind = "*:7004"; default_backend = "other"; },
              { name = "pass"; mode = "passthrough"; bind = "*:443"; default_backend = "members"; },
              { name = "spare"; mode = "http"; bind = "*:81"; routes = ( { backend = "spare"; } ); },
              { name = "http"; mode = "http"; bind = "*:80"; routes = ( { backend = "members"; } ); } );
backends = ( { name = "members"; members = "web"; $health },
             { name = "listed"; servers = ["10.10.10.103:9100"]; $health },
             { name = "unchecked"; members = "web"; health = { type = "none"; }; },
             { name = "kept"; members = "web"; on_down = "keep"; $health },
             { name = "spare"; balance = "first"; servers = ["10.10.10.103:9100", "10.10.10.104:9000"]; $health },
             { name = "other"; servers = ["10.10.10.103:9000"]; $health } );
"""
PORTS = dict(tcp=7000, listed=7001, unchecked=7002, kept=7003, other=7004, passthrough=443, http=80)
AFFECTED = set(PORTS) - {"kept", "other"}
QUICK = 'health = { interval = "300ms"; timeout = "500ms"; };'
UPGRADE = b"Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"


class Responder(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            while data := self.request.recv(65536):
                if b" /wait " in data:
                    self.server.waiting.append(data)
                    continue
                self.request.sendall(b"HTTP/1.1 101 OK\r\n" + UPGRADE if data.startswith(b"GET") else b"!")


class Tiers:
    """A balancer with one connection of each kind to `node`. A third member keeps it from being isolated."""

    def __init__(self, towns, stack, health):
        towns.authority = None
        self.town = town = towns.make(balancers=1, backends=2)
        self.stack, self.clients = stack, {}
        self.balancer = Member(town, "lb-01", BALANCER, health=health)
        self.node = Member(town, "aegis-01", NODE, listener="web")
        self.third = Member(town, "aegis-02", NODE, listener="idle")
        self.waiting = {name: [] for name in ("aegis-01", "aegis-02")}
        for name, waiting in self.waiting.items():
            stack.callback(ThreadedServer(("0.0.0.0", 9000), Responder, machine=town.machine(name),
                                          waiting=waiting).end)
        for member in self.node, self.third, self.balancer:
            member.start()
            stack.callback(member.kill)
        town.wait_together(*town.nodes)
        for backend in "members", "kept":
            self.balancer.wait_line(f"{backend}/aegis-01 is UP", seconds=30)
        greetings = dict(passthrough=client_hello(), http=b"GET / HTTP/1.1\r\nHost: a\r\n" + UPGRADE)
        for name, port in PORTS.items():
            s = stack.enter_context(socket.create_connection((self.balancer.address, port), 30 * SLOW))
            s.sendall(greetings.get(name, b"?"))
            assert s.recv(4096)
            self.clients[name] = s

    def filter(self, hook, rule):
        chain = f"chain on_{hook} {{ type filter hook {hook} priority 0; {rule}; }}"
        with inside(self.town.machine(self.node.name)):
            subprocess.run(["nft", f"table inet t {{ {chain}; }}"], check=True)

    def block_gossip(self):
        self.filter("output", "th dport 7946 drop; th sport 7946 drop")
        self.town.wait_state(self.node.name, "dead", "lb-01", seconds=30)

    def fail_checks(self):
        self.filter("input", "tcp dport 9100 tcp flags syn reject with tcp reset")
        self.balancer.wait_line(r"listed/\S+ is DOWN", seconds=30)

    def closed(self):
        """HTTP mode closes without a TCP reset."""
        return {name for name, s in self.clients.items()
                if (select.select([s], [], [], 0)[0] if name == "http" else is_closed(s))}

    def await_resets(self):
        wait_until(lambda: self.closed() >= AFFECTED, 60, "the resets")
        assert self.closed() == AFFECTED

    def assert_unharmed(self, after_s=PAST_THE_DELAY_S):
        time.sleep(after_s)
        assert not self.balancer.lines(RESETTING)
        for name, s in self.clients.items():
            s.sendall(b"?")
            assert s.recv(1) == b"!", name


@pytest.fixture
def tiers(towns):
    with contextlib.ExitStack() as stack:
        yield lambda health=QUICK: Tiers(towns, stack, health)


def test_power_loss_resets_connections_with_the_defaults(tiers):
    t = tiers(health="")
    started = time.monotonic()
    t.town.weather.pull(t.node.name)
    t.balancer.wait_line("members/aegis-01 is DOWN", seconds=30)
    t.balancer.reload()
    t.await_resets()
    print(f"reset after {time.monotonic() - started:.1f} s")
    assert t.balancer.lines(r"listed/\S+ is DOWN")
    assert t.balancer.ask("show events").count(RESETTING) == 3


@pytest.mark.parametrize("first, second", [("block_gossip", "fail_checks"), ("fail_checks", "block_gossip")])
def test_both_conditions_are_needed(tiers, first, second):
    t = tiers()
    getattr(t, first)()
    t.assert_unharmed()
    getattr(t, second)()
    t.await_resets()


def test_waiting_get_is_retried_and_a_post_is_not(tiers):
    t = tiers()
    get, post = (t.stack.enter_context(socket.create_connection((t.balancer.address, 81), 60 * SLOW)) for _ in "12")
    get.sendall(b"GET /wait HTTP/1.1\r\nHost: a\r\n\r\n")
    post.sendall(b"POST /wait HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
    wait_until(lambda: len(t.waiting["aegis-01"]) == 2, 30, "both requests")
    t.town.weather.pull(t.node.name)
    wait_until(lambda: t.waiting["aegis-02"], 60, "the retry")
    wait_until(lambda: select.select([post], [], [], 0)[0], 30, "the end of the POST")
    assert [request.split()[0] for request in t.waiting["aegis-02"]] == [b"GET"]


def test_a_paused_daemon_keeps_its_connections(tiers):
    t = tiers()
    t.node.send(signal.SIGSTOP)
    t.town.wait_state(t.node.name, "dead", "lb-01", seconds=30)
    time.sleep(PAST_THE_DELAY_S)
    t.node.send(signal.SIGCONT)
    t.assert_unharmed(after_s=0)


@pytest.mark.parametrize("name, seconds", [("aegis-01", 2), ("lb-01", PAST_THE_DELAY_S)])
def test_a_short_network_fault_resets_nothing(tiers, name, seconds):
    t = tiers()
    t.town.weather.split([name], [other for other in t.town.nodes if other != name])
    time.sleep(seconds)
    t.town.weather.heal()
    t.town.wait_together(*t.town.nodes)
    t.assert_unharmed(after_s=1)


def test_the_loss_of_the_only_other_member_resets_later(tiers):
    t = tiers()
    t.third.end()
    started = time.monotonic()
    t.town.weather.pull(t.node.name)
    t.await_resets()
    assert time.monotonic() - started >= 20


def test_a_hot_upgrade_and_a_graceful_stop_reset_nothing(tiers):
    t = tiers()
    successor = re.findall(r"Process (\d+) has taken over", t.node.ask("upgrade", timeout=60))[0]
    t.stack.callback(stop, os.pidfd_open(int(successor)))
    t.assert_unharmed(after_s=1)
    os.kill(int(successor), signal.SIGTERM)
    t.town.wait_state(t.node.name, "left", "lb-01", seconds=30)
    t.assert_unharmed()


def test_a_quic_flow_is_released(towns, authority):
    if not h3_lab.is_built_in():
        pytest.skip("needs a build with HTTP/3")
    with forward_labs(towns, authority) as make:
        lab = make("tiers").start()
        with lab.connect(version=3) as connection:
            name = connection.ask().result
            assert name in lab.balancer.ask("show sess")
            lab.town.weather.pull(name)
            lab.balancer.wait_line(RESETTING, seconds=60)
            wait_until(lambda: name not in lab.balancer.ask("show sess"), what="the end of the flow")


@pytest.mark.parametrize("moves", [False, True], ids=["owner", "new_owner"])
def test_a_mirrored_connection_is_reset(tmp_path, moves):
    listener = """, { name = "nodes"; mode = "tcp"; bind = "*:7100"; default_backend = "nodes";
                      mirror = true; mirror_after = "100ms"; }"""
    with Bed(tmp_path, 2, listeners=listener, backends=', { name = "nodes"; members = "web"; }') as bed:
        bed.listener.close()
        bed.stack.callback(ThreadedServer(("127.0.0.1", 9000), Responder, machine=bed.machine("server")).end)
        node = Member(bed, "server", NODE, listener="web")
        node.start()
        bed.stack.callback(node.kill)
        for balancer in bed.first, bed.second:
            balancer.wait_line("nodes/server is UP", seconds=30)
        client = bed.connect(7100)
        client.sendall(b"?")
        assert client.recv(1) == b"!"
        bed.wait_replicated(1)
        bed.weather.pull("server")
        if moves:
            bed.second.wait_line("nodes/server is DOWN", seconds=30)
            bed.give_to(bed.second)
        wait_until(lambda: is_closed(client), 60, "the reset")
        assert bed.first.lines(RESETTING) or bed.second.lines(RESETTING)
