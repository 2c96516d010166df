"""What aegisctl, the problems, `diagnose` and the access log show while requests wait for a restart."""

import json
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.lab import free_port, wait_until
from harness.labs.discovery_lab import Discovering, Page, router
from harness.peers.docker_mock import Docker
from harness.peers.threaded_server import ThreadedServer


class Restarting(Discovering):
    """The server of the backend "app" does not listen until start_application()."""

    def start(self, keys='restart_wait = "10m";', log="", listeners=""):
        self.app_port = free_port()
        self.conf.write_text(f"""node = "n"; workers = 2; state_dir = "{self.folder}/state";
            status = {{ socket = "{self.folder}/socket"; }}; log = {{ access = "{self.folder}/access"; {log} }};
            dns = {{ nameservers = ["127.0.0.1:9"]; }};
            listeners = ( {{ mode = "http"; bind = ["127.0.0.1:{self.port}"];
                             routes = ( {{ host = "a.test"; backend = "app"; }} ); }} {listeners} );
            backends = ( {{ name = "app"; servers = ["127.0.0.1:{self.app_port}"]; {keys} }} );""")
        self.begin()

    def start_application(self):
        self.pages.append(ThreadedServer(("127.0.0.1", self.app_port), Page, word=b"back"))

    def await_problem(self, text):
        wait_until(lambda: text in self.ctl("show", "problems").stdout, 30, text)

    def hold(self, count):
        """Returns the futures of requests that now wait."""
        responses = [self.pool.submit(self.get, "a.test") for _ in range(count)]
        self.await_problem(f": {count} request")
        return responses

    def access_lines(self, count):
        wait_until(lambda: (self.folder / "access").read_text().count("\n") >= count, what="the access log")
        return (self.folder / "access").read_text().splitlines()


@pytest.fixture
def node(tmp_path):
    n = Restarting(tmp_path)
    with ThreadPoolExecutor(20) as n.pool:
        yield n
        n.end()


def test_a_restart_is_shown_and_is_no_fault(node):
    node.start()
    responses = node.hold(20)
    diagnosis = node.ctl("diagnose", "--check", "a.test")
    for text in node.ctl().stdout, diagnosis.stdout:
        assert re.search(r'20 requests wait for a restart; [56]\d\d s left of restart_wait = "10m"',
                         " ".join(text.split())), text
        assert "no usable server" not in text, text
    assert diagnosis.returncode == 2
    assert node.ctl("diagnose", "--check").returncode == 0

    time.sleep(1)  # longer than the threshold of backend_slow
    node.start_application()
    assert [response.result() for response in responses] == ["back"] * 20
    wait_until(lambda: any(row["classes"]["2xx"] >= 20
                           for row in json.loads(node.ctl("show", "responses", "json").stdout)))
    rows = json.loads(node.ctl("show", "responses", "json").stdout)
    assert rows[0]["first_byte_ms"] == rows[1]["first_byte_ms"]  # the backend's leave out the wait, like the server's
    assert not node.problems("backend_restarting") and not node.problems("backend_errors")


@pytest.mark.parametrize("form, pattern", [("text", r" restart_wait_ms=(\d+) request_id="),
                                           ("json", r'"restart_wait_ms":(\d+),"request_id"')])
def test_only_a_request_that_waited_has_the_log_field(node, form, pattern):
    node.start(log=f'format = "{form}";')
    [response] = node.hold(1)
    time.sleep(0.2)
    node.start_application()
    assert response.result() == "back"
    assert int(re.search(pattern, node.access_lines(1)[0])[1]) >= 190
    assert node.get("a.test") == "back"
    assert "restart_wait" not in node.access_lines(2)[1]


def test_failures_during_the_wait_name_the_restart(node):
    node.start('restart_wait = "10m"; queue = { length = 1; };')
    node.await_problem("0 requests wait")
    with socket.create_connection(("127.0.0.1", node.port)) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
        node.await_problem("1 request waits")
        assert node.get("a.test") == 503
        time.sleep(3.3)  # a client that leaves earlier is not listed
    wait_until(lambda: "gave up waiting for a restart" in node.ctl("show", "failures").stdout)
    text = node.ctl("diagnose", "a.test").stdout
    assert "too many requests were waiting for a restart" in text and "max_connections" not in text, text


def test_an_expired_wait_is_a_fault(node):
    node.start('restart_wait = "100ms";')
    node.await_problem("no usable server, and restart_wait has expired")
    assert not node.problems("backend_restarting") and node.ctl("diagnose", "--check").returncode == 2


def test_the_outage_is_a_fault_if_tcp_clients_fail(node):
    node.start(listeners=f', {{ mode = "tcp"; bind = ["127.0.0.1:{free_port()}"]; default_backend = "app"; }}')
    node.await_problem("no usable server")
    assert "app" in node.problems("backend_restarting")


def test_the_wait_for_a_container_is_shown(node):
    def start_container():
        engine.come("app", node.page("back"), {"aegislb.restart_wait": "10m"}, **router("app", "Host(`a.test`)"))

    engine = Docker(node.folder / "docker.sock")
    node.pages.append(engine)
    node.conf.write_text(node.conf.read_text() + 'dns = { nameservers = ["127.0.0.1:9"]; };')
    node.begin()
    start_container()
    node.wait("a.test", "back")
    engine.crash("app")
    node.await_problem("0 requests wait")
    [response] = node.hold(1)
    text = node.ctl("diagnose", "a.test").stdout
    assert "1 request waits for a restart" in text and "responds with 503" not in text, text
    assert "test requests do not wait" in text and "the test request for" not in text, text
    assert "-> wait for docker:" in node.ctl("show", "routes").stdout
    check = node.ctl("diagnose", "--check")
    assert check.returncode == 0, check.stdout
    start_container()
    assert response.result() == "back"
