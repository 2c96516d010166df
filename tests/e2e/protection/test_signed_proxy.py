"""accept_proxy = ["cluster"] trusts the signature of a current member, and not its address."""

import contextlib
import http.client
import json
import re
import shutil
import socket
import ssl
import tempfile
import threading
import time
from pathlib import Path

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.clock import DAY, Clock
from harness.lab import SLOW, assert_within, inside, ip, wait_until
from harness.labs.cluster.mirror_lab import libbpf
from harness.peers.engines import Dockerd, Podman
from harness.processes import successors
from harness.town import VIP, Node, genkey
from harness.wire import proxy_v2, read_all

CLIENT, NODE = "10.10.10.50", "10.10.10.103"
FORGED_V1 = b"PROXY TCP4 100.64.0.9 192.0.2.2 1 80\r\n"
FORGED_V2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([100, 64, 0, 9, 192, 0, 2, 2, 0, 1, 0, 80])
FORGED_TAG = FORGED_V2[:15] + b"\x20" + FORGED_V2[16:] + b"\xe8\0\x11\x01" + bytes(16)
FORGED = (FORGED_V1, FORGED_V2, FORGED_TAG)

COMMON = """node = "{0.name}"; workers = 1; state_dir = "{0.folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{0.socket}"; }};
cluster = {{ peers = ["10.10.10.10", "10.10.10.11"]; keys = "{0.keys}"; profile = "slow"; {1} }};
"""
# Port 81 forwards a client's bytes without a header of its own.
BALANCER = """listeners = ( {{ name = "front"; mode = "tcp"; bind = 80; default_backend = "nodes"; {front} }},
    {{ name = "bare"; mode = "tcp"; bind = 81; default_backend = "bare"; }} {listeners} );
backends = ( {{ name = "nodes"; members = "web"; proxy_protocol = "{version}";
                health = {{ type = "http"; interval = "300ms"; timeout = "20s"; }}; }},
    {{ name = "bare"; servers = ["10.10.10.103:80"]; health = {{ type = "none"; }}; }} {backends} );"""
# The response names the network of the client, as the node sees it.
ROUTES = """routes = ( { match = { client = ["100.64.0.0/10"]; }; respond = { body = "vpn"; }; },
    { match = { client = ["10.10.10.50"]; }; respond = { body = "client"; }; }, { respond = { body = "other"; }; } );"""
BACKEND_NODE = """listeners = ( {{ name = "web"; mode = "http"; bind = 80; accept_proxy = ["cluster" {listed}];
    {routes} }} {listeners} ); backends = ( {backends} );"""


class Member(Node):
    """Runs a copy of `program`, so that a hot upgrade can replace it."""

    def write(self, **changes):
        self.changes.update(changes)
        values = dict(version="v2", listeners="", backends="", listed="", front="", routes=ROUTES) | self.changes
        if not self.keys.exists():
            self.write_keys(self.town.keys)
        if self.name.startswith("lb-"):
            text = COMMON.format(self, f'vips = ["{VIP}/24"];') + BALANCER.format(**values)
        else:
            text = COMMON.format(self, "") + BACKEND_NODE.format(**values).replace("backends = (  );", "")
        self.conf.write_text(text + values.get("more", ""))

    def install(self, program):
        (self.folder / "aegislb").unlink(missing_ok=True)
        shutil.copy(program, self.folder / "aegislb")

    def start(self, program=AEGISLB, prefix=(), **changes):
        self.install(program)
        run_copy = ("sh", "-c", 'shift; exec "$0" "$@"', str(self.folder / "aegislb"))
        return super().start(prefix=(*prefix, *run_copy), **changes)

    def reload(self, **changes):
        self.write(**changes)
        assert "aegislb.conf:" not in self.ask("reload")

    def upgrade(self, program):
        self.install(program)
        return int(re.search(r"Process (\d+) has taken over", self.ask("upgrade", timeout=60))[1])

    def unsigned(self):
        """Returns the addresses that the problem list says are trusted, by balancer."""
        return {p["subject"]: re.findall(r"\d+(?:\.\d+){3}", p["text"])
                for p in json.loads(self.ask("show problems json"))["problems"] if p["kind"] == "proxy_unsigned"}


@pytest.fixture
def town(towns):
    towns.authority = None  # no nginx on the backend nodes
    made = towns.make(2, backends=2)
    for name in ("lb-01", "lb-02", "aegis-01", "aegis-02"):
        made.nodes[name] = Member(made, name, made.network.addresses[name])
    return made


def start(town, programs=None, **changes):
    """Starts both balancers and aegis-01, waits until both serve, and returns the three."""
    nodes = [town.nodes[name] for name in ("lb-01", "lb-02", "aegis-01")]
    for node in nodes:
        node.start((programs or {}).get(node.name, AEGISLB), **changes.get(node.name.replace("-", "_"), {}))
    for balancer in nodes[:2]:
        await_body(balancer.address, "client")
    return nodes


def get(address, port=80, header=b"", source=("", 0), tls=False):
    """Returns the response's body, or None if the connection is refused."""
    with contextlib.suppress(ConnectionError, ssl.SSLError), contextlib.ExitStack() as stack:
        s = stack.enter_context(socket.socket())
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        s.settimeout(30 * SLOW)
        s.bind(source)
        s.connect((address, port))
        s.sendall(header)
        if tls:
            s = stack.enter_context(ssl._create_unverified_context().wrap_socket(s, server_hostname="a.test"))
        s.sendall(b"GET / HTTP/1.0\r\nHost: a.test\r\n\r\n")
        head, _, body = read_all(s).partition(b"\r\n\r\n")
        return body.decode() if b" 200 " in head else None
    return None


def get_from(town, machine, *arguments, **options):
    with inside(town.machine(machine)):
        return get(*arguments, **options)


def await_body(address, body, **options):
    wait_until(lambda: get(address, **options) == body, 60, f"the response {body!r} from {address} {options}")


@contextlib.contextmanager
def steady_clients(town, *addresses):
    """Sends requests throughout the block. Every one must succeed."""
    bodies, done = [], threading.Event()

    def run():
        while not done.wait(0.02):
            bodies.extend(get_from(town, "client", address) for address in addresses)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert set(bodies) == {"client"}


def capture_header(town, balancer):
    """Returns a signed header as an eavesdropper on the node sees it, and its connection's source port."""
    with inside(town.machine("aegis-01")), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as tap:
        tap.settimeout(30 * SLOW)
        assert get_from(town, "client", balancer.address) == "client"
        while True:
            packet, (source, _) = tap.recvfrom(65536)
            data = packet[20 + (packet[32] >> 4) * 4:]
            if source == balancer.address and data.startswith(FORGED_V2[:13]):
                return data[:16 + data[15]], int.from_bytes(packet[20:22], "big")


def is_free(address, port):
    with contextlib.suppress(OSError), socket.create_server((address, port)):
        return True


def test_a_balancers_address_cannot_name_a_client(town):
    first, second, node = start(town)
    owner = town.wait_owner()
    assert not node.unsigned()
    for header in FORGED:
        assert get_from(town, second.name, NODE, header=header) is None
        assert get(first.address, 81, header) is None  # through a TCP listener
        assert get(first.address, 80, header) is None  # behind the signed header
    assert get_from(town, owner.name, NODE, header=FORGED_V1, source=(VIP, 0)) is None
    assert get_from(town, second.name, NODE) is None and get(NODE) == "client"
    assert "PROXY headers were refused" in node.ask("diagnose a.test")
    fix = wait_until(lambda: node.ask("show failures").partition("(proxy_refused)")[2], what="the failure")
    assert "signature" in fix and "do not list its address" in fix
    wait_until(lambda: ",UP," in next(row for row in first.ask("show stat").splitlines() if "nodes,aegis-01" in row))


def refusal_problems(node):
    node.ask("show failures")  # collects the worker's pending failures
    return [p for p in json.loads(node.ask("show problems json"))["problems"] if p["kind"] == "proxy_refused"]


def test_another_proxy_on_a_balancer_is_a_problem(town):
    def send_from_client():
        for address in NODE, balancer.address:
            assert all(get(address, header=header) is None for header in FORGED)

    _, balancer, node = start(town)
    send_from_client()
    assert not refusal_problems(node)
    assert get_from(town, balancer.name, NODE, header=FORGED_V1) is None
    send_from_client()
    [problem] = wait_until(lambda: refusal_problems(node), 30, "the problem")
    assert problem["severity"] == "notice" and f"from {balancer.address}," in problem["text"]
    assert "add that to accept_proxy" in problem["text"]
    assert all(get_from(town, balancer.name, NODE, header=FORGED_V2) is None for _ in range(4))
    wait_until(lambda: refusal_problems(node)[0]["severity"] == "warning", 30, "the warning")
    node.reload(listed=f', "{balancer.address}"')
    assert not refusal_problems(node)


def test_the_problem_of_refused_headers_expires(town):
    balancer, node = town.nodes["lb-01"], town.nodes["aegis-01"]
    clock = Clock(node.folder)
    start(town, aegis_01=dict(prefix=clock.prefix()))
    assert get_from(town, balancer.name, NODE, header=FORGED_V1) is None
    wait_until(lambda: refusal_problems(node), 30, "the problem")
    clock.skip(301)
    wait_until(lambda: "proxy_refused" not in node.ask("show problems json"), 30, "the end of the problem")


@pytest.mark.real_root
@pytest.mark.parametrize("kind", [Dockerd, pytest.param(Podman, marks=pytest.mark.long)])
def test_a_container_on_a_balancer_cannot_name_a_client(town, kind):
    _, balancer, node = start(town)
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, kind(town.machine(balancer.name), Path(folder)) as engine:
        engine.run("guest", {})

        def forge():
            request = FORGED_V1.decode() + "GET / HTTP/1.0\r\nHost: a.test\r\n\r\n"
            script = f'printf "$0" >/get; busybox nc -w 30 {NODE} 80 -e sh -c "busybox cat /get; busybox cat >&2"'
            return engine.cli("exec", "guest", "sh", "-c", f"{script} 2>&1", request, check=False)

        assert forge() == ""
        node.reload(listed=f', "{balancer.address}"')  # shows that the container has the balancer's address
        assert forge().endswith("vpn")


def test_a_captured_header_is_valid_only_for_its_connection_and_its_member(town):
    _, balancer, node = start(town)
    header, port = capture_header(town, balancer)
    assert proxy_v2(header)[1][0] == CLIENT

    def replay(source_port=port, data=header):
        with inside(town.machine(balancer.name)):
            wait_until(lambda: is_free(balancer.address, source_port), 90, "the end of the previous connection")
            return get(NODE, header=data, source=(balancer.address, source_port))

    assert get("10.10.10.10", 81, header) is None and get(balancer.address, 81, header) is None
    assert replay(source_port=1000) is None and replay(data=header[:16] + FORGED_V2[16:20] + header[20:]) is None
    assert replay() == "client"  # the replay that the threat model admits
    assert "aegislb.conf:" not in balancer.ask("leave")
    town.wait_state(balancer.name, "left", node.name)
    await_body(balancer.address, "client")  # it serves until it is stopped
    balancer.ask("rejoin")  # for its start below
    balancer.end()
    wait_until(lambda: get_from(town, balancer.name, NODE) == "other", 30, "the former member to be a plain client")
    for restarts in range(2):
        assert replay() is None
        assert [get_from(town, balancer.name, NODE, header=forged) for forged in FORGED] == [None] * 3
        assert get_from(town, balancer.name, NODE) == "other"
        if restarts == 0:
            node.end()
            node.start()
    balancer.start()
    await_body(balancer.address, "client")


def test_version_1_is_trusted_by_address_and_listed(town):
    first, second, node = start(town, lb_02={"version": "v1"})
    assert node.unsigned() == {"lb-02": [second.address, VIP]}
    assert get_from(town, second.name, NODE, header=FORGED_V1) == "vpn"
    assert get_from(town, first.name, NODE, header=FORGED_V1) is None
    with steady_clients(town, first.address, second.address):
        second.reload(version="v2")
        wait_until(lambda: not node.unsigned(), 30, "the problem to end")
        assert get_from(town, second.name, NODE, header=FORGED_V1) is None
        first.reload(version="v1")
        wait_until(lambda: list(node.unsigned()) == ["lb-01"], what="the problem")


def test_version_1_header_that_is_on_its_way_survives_the_change_to_version_2(town):
    _, second, node = start(town, lb_02={"version": "v1"})
    began = time.monotonic()
    second.reload(version="v2")
    time.sleep(1)  # for the news to reach the node
    body = get_from(town, second.name, NODE, header=FORGED_V1)
    assert_within(time.monotonic() - began, 4, "the late header")
    assert body == "vpn" or time.monotonic() - began > 4
    wait_until(lambda: not node.unsigned(), 30, "the problem to end")
    assert get_from(town, second.name, NODE, header=FORGED_V1) is None


@pytest.mark.parametrize("version", ["v1", "v2"])
def test_a_server_that_is_no_member_gets_no_signature(town, version):
    """The server shares its machine with a member. Its version has no effect on the trust between members."""
    first, _, node = start(town, lb_01={
        "listeners": ', { mode = "tcp"; bind = 25; default_backend = "mail"; }',
        "backends": f', {{ name = "mail"; servers = "{NODE}:25"; proxy_protocol = "{version}";'
                    'health = { type = "none"; }; }'})
    with inside(town.machine(node.name)):
        server = socket.create_server((NODE, 25))
    with server, socket.create_connection((first.address, 25)) as client:
        client.shutdown(socket.SHUT_WR)
        server.settimeout(30 * SLOW)
        with server.accept()[0] as accepted:
            received = read_all(accepted)
    assert received.startswith(b"PROXY TCP4 10.10.10.50 ") if version == "v1" else proxy_v2(received)[3:] == ({}, b"")
    assert get_from(town, first.name, NODE, header=FORGED_V1) is None and not node.unsigned()


def test_every_kind_of_sender_and_listener_signs_and_verifies(town, authority):
    """The sender is a member without VIPs. It connects from an address that is not its cluster address, and its first
    server refuses the connection."""
    files = f'certificate = "{authority.folder}/aegis-01.pem"; key = "{authority.folder}/aegis-01.key";'
    tls, to_tls = f"tls = {{ certificates = ( {{ {files} }} ); }};", "tls = { verify = false; };"
    receivers = {443: f'mode = "http"; {tls} {ROUTES}', 444: 'mode = "passthrough"; default_backend = "on443";',
                 445: f'mode = "tcp"; {tls} default_backend = "on80";'}
    senders = [("http", 80, ""), ("http", 443, to_tls),
               ("http", 443, f'protocol = "h2"; {to_tls}'), ("tcp", 80, ""), ("tcp", 444, to_tls), ("tcp", 445, to_tls)]

    def backend(name, servers, more=""):
        return f"""{{ name = "{name}"; servers = [{servers}]; proxy_protocol = "v2"; health = {{ type = "none"; }};
                      {more} }}"""

    def listener(i, mode):
        target = f'routes = ( {{ backend = "b{i}"; }} );' if mode == "http" else f'default_backend = "b{i}";'
        return f', {{ mode = "{mode}"; bind = {8000 + i}; {target} }}'

    start(town, aegis_01={
        "listeners": "".join(f', {{ bind = {port}; accept_proxy = ["cluster"]; {keys} }}'
                             for port, keys in receivers.items()),
        "backends": ",".join(backend(f"on{port}", f'"127.0.0.1:{port}"') for port in (80, 443))})
    with inside(town.machine("aegis-02")):
        ip("address add 10.10.10.204/24 dev eth0")
    sender = town.nodes["aegis-02"].start(
        listeners="".join(listener(i, mode) for i, (mode, _, _) in enumerate(senders)),
        backends=",".join(backend(f"b{i}", f'"{NODE}:9", "{NODE}:{port}"', f'source = ["10.10.10.204"]; {more}')
                          for i, (_, port, more) in enumerate(senders)))
    for i, case in enumerate(senders):
        await_body(sender.address, "client", port=8000 + i)
        assert [get(sender.address, 8000 + i) for _ in range(4)] == ["client"] * 4, case
    for port in (80, *receivers):
        assert get_from(town, sender.name, NODE, port, tls=port != 80) == "other"
        assert get_from(town, sender.name, NODE, port, FORGED_V2, tls=port != 80) is None
        assert get_from(town, "lb-01", NODE, port, FORGED_V2, tls=port != 80) is None


def test_no_connection_fails_in_a_key_rotation(town):
    nodes = start(town)
    old, new = town.keys, genkey()
    ids = [re.search(r"(?m)^([0-9a-f]{8}) ", key)[1] for key in (old, new)]
    with steady_clients(town, nodes[0].address, nodes[1].address):
        for node in nodes:  # in one step: the nodes wait for each other
            node.write_keys(new)
        for node in nodes:
            node.wait_line(f"key {ids[0]} is removed", seconds=30)
        header, _ = capture_header(town, nodes[0])
    assert proxy_v2(header)[3].keys() == {0xe8}


def test_h2c_is_signed_and_a_plain_tcp_listener_verifies(town):
    """Listeners do not speak h2c, so the node forwards the connection to the test."""
    first, *_ = start(town, lb_01={
        "listeners": ', { mode = "http"; bind = 82; routes = ( { backend = "h2c"; } ); }',
        "backends": f', {{ name = "h2c"; servers = "{NODE}:82"; protocol = "h2c"; proxy_protocol = "v2";'
                    'health = { type = "none"; }; }',
    }, aegis_01={
        "listeners": ', { mode = "tcp"; bind = 82; accept_proxy = ["cluster"]; default_backend = "test"; }',
        "backends": f'{{ name = "test"; servers = "{CLIENT}:82"; proxy_protocol = "v1";'
                    'health = { type = "none"; }; }'})
    with socket.create_server((CLIENT, 82)) as server:
        server.settimeout(30 * SLOW)
        assert get_from(town, first.name, NODE, 82, FORGED_V2) is None
        with socket.create_connection((first.address, 82)) as client:
            client.sendall(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
            with server.accept()[0] as accepted, accepted.makefile("rb") as lines:
                assert lines.readline().startswith(f"PROXY TCP4 {CLIENT} {first.address} ".encode())
                assert lines.readline() == b"PRI * HTTP/2.0\r\n"


def test_a_mirrored_connection_is_signed_from_the_vip(town):
    if not libbpf():
        pytest.skip("this build or this kernel cannot mirror connections")
    mirror = {"front": 'mirror = true; mirror_after = "100ms";'}
    start(town, lb_01=mirror, lb_02=mirror)
    owner = town.wait_owner()
    standby = town.nodes[next(name for name in town.names if name != owner.name)]
    with contextlib.closing(http.client.HTTPConnection(VIP, timeout=30 * SLOW)) as client:
        def ask():
            client.request("GET", "/")
            return client.getresponse().read(), client.sock.getsockname()

        first = ask()
        wait_until(lambda: owner.cluster()["mirroring"]["confirmed"] >= 1, 30, "a confirmed copy")
        owner.move(VIP, standby.name)
        assert ask() == first and first[0] == b"client"
    assert get(VIP) == "client" and "mirror_vip_refused" not in owner.ask("show problems json")


def test_clocks_may_differ(town):
    clock = Clock(town.nodes["lb-02"].folder)
    clock.set(-400 * DAY)
    _, second, node = start(town, lb_02={"prefix": clock.prefix()})
    clock.set(400 * DAY)
    assert get(second.address) == "client" and not node.unsigned()


@pytest.mark.parametrize("old", ["lb-02", "aegis-01"])
def test_a_released_node_works_and_upgrades_in_both_directions(town, old):
    released = release.built_tree() / "aegislb"
    first, second, node = start(town, {old: released})

    def check():
        assert not node.unsigned()
        assert [get_from(town, balancer.name, NODE, header=FORGED_V1) for balancer in (first, second)] == [None, None]

    check()
    with successors([]) as pids, steady_clients(town, first.address, second.address):
        for program in (AEGISLB, released):
            pids.append(town.nodes[old].upgrade(program))
            check()
