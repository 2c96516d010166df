"""HTTP/3 session resumption, with ngtcp2's example client."""

import re
import subprocess
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from harness.actors import AEGISLB
from harness.clock import HOUR, Clock
from harness.lab import BALANCER, SLOW, Process, inside, wait_until
from harness.labs import h3_lab
from harness.labs.mtls_lab import Ca
from harness.labs.quic_lab import needs_client, with_hosts

pytestmark = [needs_client, pytest.mark.skipif(not h3_lab.is_built_in(), reason="built without HTTP/3")]

NAME, CLUSTER = "www.example.test", 'session_tickets = "cluster";'


class Visit(NamedTuple):
    status: int  # 0: no response
    resumed: bool


class Nodes:
    """Node N serves port 8443 + N. The nodes share only a cluster key, and the client keeps its latest ticket."""

    def __init__(self, site: Any, folder: Path) -> None:
        self.site, self.folder = site, folder
        Ca(folder, "ca").issue("server", "server")
        (folder / "key").write_bytes(subprocess.check_output([AEGISLB, "--genkey"]))
        (folder / "key").chmod(0o600)

    def start(self, n: int, tls: str, prefix: Any = ()) -> None:
        folder = self.folder / f"node{n}"
        folder.mkdir()
        (folder / "conf").write_text(f"""node = "node{n}"; workers = 2; state_dir = "{folder}/state";
            status = {{ socket = "{folder}/sock"; }}; log = {{ target = "stderr"; }};
            cluster = {{ name = "lab"; bind = "{BALANCER}:{7946 + n}"; keys = "{self.folder}/key"; }};
            listeners = ({{ name = "web"; bind = ["*:{8443 + n}"]; mode = "http"; quic = true;
                tls = {{ certificates = ["{self.folder}/server.pem"]; {tls} }};
                routes = ({{ respond = {{ status = 200; body = "hello"; }}; }}); }});""")
        node = Process(self.site.machine("balancer"), folder, *prefix, AEGISLB, "-f", str(folder / "conf"))
        self.site.backends[f"node{n}"] = node
        wait_until(lambda: "serves as" in node.log() or not node.running(), what=f"node {n}")
        assert node.running(), node.log()

    def visit(self, n: int, *options: str, host: str = NAME) -> Visit:
        """A resumed handshake has no certificate, so its Handshake packets carry far less CRYPTO data."""
        with inside(self.site.machine("client")):
            done = subprocess.run(
                [*with_hosts(self.folder, BALANCER, NAME), "gtlsclient", "--exit-on-all-streams-close",
                 "--no-quic-dump", f"--session-file={self.folder}/session", f"--tp-file={self.folder}/parameters",
                 *options, NAME, str(8443 + n), f"https://{host}/"],
                stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30 * SLOW, check=False)
        frames = re.findall(r"frm rx \d+ Handshake CRYPTO\S* offset=(\d+) len=(\d+)", done.stderr)
        status = re.search(r"\[:status: (\d+)\]", done.stderr)
        assert frames and not re.search(r"frm rx .* ACK.*0RTT", done.stderr), done.stderr
        return Visit(int(status[1]) if status else 0, max(int(at) + int(n) for at, n in frames) < 400)


@pytest.fixture
def nodes(site: Any, tmp_path: Path) -> Nodes:
    return Nodes(site, tmp_path)


@pytest.mark.parametrize("setting, expected", [("cluster", [False, True, True, True]),
                                               ("local", [False, True, False, True]), ("off", [False] * 4)])
def test_session_tickets_decide_where_a_session_resumes(nodes: Nodes, setting: str, expected: list[bool]) -> None:
    for n in (0, 1):
        nodes.start(n, f'session_tickets = "{setting}";')
    assert [nodes.visit(n) for n in (0, 0, 1, 1)] == [Visit(200, resumed) for resumed in expected]


def test_resumed_connection_serves_the_hosts_of_its_certificate(nodes: Nodes) -> None:
    nodes.start(0, "")
    nodes.visit(0)
    assert nodes.visit(0, host="admin.example.test") == Visit(200, True)
    assert nodes.visit(0, host="other.example") == Visit(421, True)


def test_ticket_does_not_replace_a_client_certificate(nodes: Nodes, tmp_path: Path) -> None:
    Ca(tmp_path, "clients").issue("alice")
    alice = f"--cert={tmp_path}/alice.pem", f"--key={tmp_path}/alice.pem"
    nodes.start(0, CLUSTER)
    nodes.start(1, f'{CLUSTER} client_ca = "{tmp_path}/clients.crt";')
    nodes.visit(0)
    assert nodes.visit(1) == Visit(0, False)
    assert [nodes.visit(1, *alice) for _ in range(2)] == [Visit(200, False)] * 2
    assert nodes.visit(1) == Visit(0, False)


def test_session_resumes_for_a_day_while_the_keys_rotate(nodes: Nodes, tmp_path: Path) -> None:
    """The steps cover four days, and so at least one rotation."""
    clock = Clock(tmp_path)
    nodes.start(0, CLUSTER, clock.prefix())
    for day in range(4):
        clock.set(25 * day * HOUR)
        assert nodes.visit(0) == Visit(200, False)
        clock.set((25 * day + 23) * HOUR)
        assert nodes.visit(0) == Visit(200, True)
