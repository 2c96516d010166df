"""`show failures`, its log lines, and how `diagnose` uses it on one node."""

import json
import socket
import subprocess
import time

import pytest

from harness.actors import AEGISCTL
from harness.cases.faults import fill_memory
from harness.lab import SLOW, assert_within, wait_until
from harness.labs.diagnosis_lab import CLOSING, DEAD, ODD, ODD_TLS, PLAIN, DiagnosisLab, drain
from harness.labs.endpoints import loopback_namespace
from harness.labs.mtls_lab import Ca


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("failures")) as made:
        yield made
        made.release()


@pytest.fixture
def lab(shared_lab):
    shared_lab.select("site")
    shared_lab.restart()
    shared_lab.configure()
    shared_lab.logged = len(shared_lab.balancer.log())
    return shared_lab


def log_lines(lab):
    return [line for line in lab.balancer.log()[lab.logged:].splitlines() if " failure: " in line]


@pytest.mark.parametrize("server, advice", [(CLOSING, "log for a crash"), (ODD_TLS, "speaks TLS: write https://")])
def test_three_502s_are_logged_once_and_explained(lab, server, advice):
    lab.configure(server=server, retries=3)
    started = time.monotonic()
    assert not any(lab.get() for _ in range(3))
    assert_within(time.monotonic() - started, 3, "three requests to a server that closes")
    report = lab.diagnose()
    assert "3 requests got 502 (server_reset) on lb" in report and advice in report
    assert f"tried http://{lab.host}:{lab.port}/ at 127.0.0.1: 502" in report
    [line] = log_lines(lab)
    assert f"warning failure: {lab.host}: 502, server_reset: 127.0.0.1:{server} closed the connection" in line
    [failure] = lab.failures()
    assert failure | dict(first=0, last=0, text=0, fix=0) == dict(
        host=lab.host, path=None, cause="server_reset", status=502, blame="server", node="lb", listener="site",
        backend="site", server=f"127.0.0.1:{server}", client="127.0.0.7", key=None, count=3, recent=3,
        confirmed=False, first=0, last=0, text=0, fix=0), "the test request of diagnose is not counted"


def test_five_timeouts_among_a_hundred_requests(lab):
    lab.configure(server=ODD, route='path = "/slow"; timeouts = { response = "100ms"; };',
                  routes=', { host = ["$host"]; backend = "$name"; }')
    assert sum(lab.get("/slow" if i % 20 == 0 else "/") for i in range(100)) == 95
    report = lab.diagnose()
    assert "5 requests got 504 (answer_timeout)" in report
    assert "faults: 0" in lab.diagnose("", "--check")
    assert 'did not respond within timeouts.response = "100ms"' in report
    assert f"{lab.port}/ at 127.0.0.1: 200 OK" in report and f"{lab.port}/slow at" not in report
    assert f"{lab.port}/slow at 127.0.0.1: 504" in lab.diagnose("/slow")
    assert "answer_timeout" not in lab.diagnose("/other")


def test_a_fault_is_found_before_any_client_meets_it(lab):
    lab.configure(server=ODD_TLS)
    assert "speaks TLS: write https://" in lab.diagnose() and "faults: 1" in lab.diagnose("", "--check")
    assert lab.failures() == [] and log_lines(lab) == []


def test_a_repair_is_recognized(lab):
    lab.configure(server=CLOSING)
    assert not lab.get() and lab.failures()
    lab.configure(server=PLAIN)
    assert "before a reload; the test request works now" in lab.diagnose()
    assert lab.diagnose("", "--check").endswith("faults: 0\n")


def exit_codes(lab):
    """Returns the exit code of the host's check, and the codes of the other commands."""
    codes = [subprocess.run([AEGISCTL, "-s", lab.balancer.socket, *command.split()], capture_output=True,
                            timeout=60 * SLOW).returncode
             for command in (f"diagnose --check {lab.host}", "diagnose --check", "status", "show problems")]
    return codes[0], set(codes[1:])


NO_REDIS = dict(route='rate_limit = { requests = 9; store = "redis"; on_failure = "deny"; };',
                top=f'redis = {{ address = "127.0.0.1:{DEAD}"; }};')
# By cause: the path that fails, the settings, and the exit code once most requests fail.
FAILURES = {
    "answered": ("/broken", {}, 2),
    "answer_malformed": ("/spaced", dict(server=ODD), 2),
    "server_reset": ("/cut", dict(server=ODD), 2),
    "answer_timeout": ("/slow", dict(server=ODD, route='timeouts = { response = "50ms"; };'), 2),
    "auth_unavailable": ("/a", dict(route=f'forward_auth = {{ url = "http://127.0.0.1:{CLOSING}/"; }};'), 2),
    "limit_unknown": ("/a", NO_REDIS, 2),
    "source_refused": ("/a", dict(route='allow = ["192.0.2.1"];'), 0),
}


@pytest.mark.parametrize("cause", FAILURES)
def test_failures_are_a_fault_only_above_the_threshold(lab, cause):
    path, settings, code = FAILURES[cause]
    lab.configure(**settings | dict(route=f'path = "{path}"; {settings.get("route", "")}',
                                    routes=', { host = ["$host"]; backend = "$name"; }'))
    assert not lab.get(path)
    of_host, others = exit_codes(lab)
    assert of_host == 0 and (others == {0} or settings is NO_REDIS)  # redis_down is a fault of the node
    assert f"({cause}) on lb" in lab.diagnose("", "--check")
    assert all(lab.get() for _ in range(54)) and not any(lab.get(path) for _ in range(5))
    assert exit_codes(lab)[0] == 0, "6 of 60"
    assert not lab.get(path) and exit_codes(lab)[0] == code


BROKEN = 'rewrite = { path = "/broken"; };'


def test_a_failing_host_on_a_healthy_backend_is_a_fault(lab):
    others = ', { host = ["busy.test"]; backend = "$name"; }'
    lab.configure(route=BROKEN, routes=others)
    failing, lab.host = lab.host, "busy.test"
    assert all(lab.get() for _ in range(30))
    lab.host = failing
    assert not lab.get() and exit_codes(lab)[0] == 0
    assert not lab.get() and exit_codes(lab) == (2, {0})
    assert "faults: 0" in lab.balancer.ask("diagnose --check busy.test")
    lab.configure(routes=others)
    assert exit_codes(lab)[0] == 0


def test_a_quiet_host_is_a_fault_once_a_client_has_failed(lab):
    lab.configure(route=BROKEN)
    assert "500" in lab.diagnose() and exit_codes(lab)[0] == 0
    assert not lab.get() and exit_codes(lab)[0] == 2


def test_failures_of_another_page_are_a_fault_only_above_the_threshold(lab):
    lab.configure()
    for _ in range(4):
        assert not lab.get("/broken") and exit_codes(lab)[0] == 0
    assert not lab.get("/broken") and exit_codes(lab)[0] == 2
    lab.configure()
    assert exit_codes(lab)[0] == 2, "a reload keeps backend_errors"


def test_closes_without_a_response_are_a_fault_only_if_most_requests_fail(lab):
    assert all(lab.get() for _ in range(30)) and not any(lab.get("/.env") for _ in range(8))
    assert exit_codes(lab) == (0, {0})
    problems = json.loads(lab.balancer.ask("show problems json"))["problems"]
    assert [p["severity"] for p in problems if p["kind"] == "backend_errors"] == ["notice"]
    assert not any(lab.get("/.env") for _ in range(30))
    assert exit_codes(lab)[0] == 2


def test_one_refused_connection_is_no_fault(lab):
    lab.configure(server=DEAD, retries=0)
    assert not lab.get() and exit_codes(lab) == (0, {0})


def test_ordinary_traffic_is_no_failure(lab):
    lab.configure(tls="")
    assert lab.get()
    lab.connect().close()
    wait_until(lambda: "src=" not in lab.balancer.ask("show sess"), what="the connections to end")
    assert lab.balancer.ask("show failures").startswith("no failures in the last hour")
    assert "no problem found" in lab.diagnose()


def test_invented_hosts_neither_hide_a_failure_nor_fill_the_log(lab):
    lab.configure(server=CLOSING)
    assert not lab.get()
    for batch in range(30):
        with lab.connect() as s:
            s.sendall(b"".join(b"GET / HTTP/1.1\r\nHost: %d-%d.invalid\r\n\r\n" % (batch, i) for i in range(100)))
            s.shutdown(socket.SHUT_WR)
            assert drain(s).count(b"HTTP/1.1 404") == 100
        assert not lab.get()
        lab.balancer.ask("show failures unknown.test")
    failures = lab.failures()
    assert len(failures) == 256
    assert (failures[0]["host"], failures[0]["count"]) == (lab.host, 31)
    assert len(log_lines(lab)) == 2


def test_failures_of_many_hosts_are_logged_at_a_limited_rate(lab):
    lab.configure(server=CLOSING, routed="*.example.test")
    for i in range(60):
        with lab.connect() as s:
            s.sendall(b"GET / HTTP/1.0\r\nHost: %d.example.test\r\n\r\n" % i)
            drain(s)
        lab.failures("unknown.test")
    assert len(lab.failures()) == 60 and 20 <= len(log_lines(lab)) < 30


def test_aegisctl_takes_a_host_as_people_type_it(lab):
    def ctl(*words):
        return subprocess.run([AEGISCTL, "-s", lab.balancer.socket, *words], capture_output=True, text=True,
                              timeout=60 * SLOW)

    lab.configure(server=CLOSING)
    assert not lab.get()
    for name in lab.host, lab.host.upper() + ".", f"https://{lab.host}:8443/page":
        assert ctl("show", "failures", name).stdout.startswith(f"{lab.host}: 1 request got 502 (server_reset) on lb")
        assert len(json.loads(ctl("--json", "show", "failures", name).stdout)["failures"]) == 1
    assert json.loads(ctl("show", "failures", "other.test", "json").stdout)["failures"] == []
    assert ctl("show", "failures", "a..test").returncode == ctl("show", "failures", "a", "b").returncode == 1


@pytest.mark.parametrize("bind, hint", [("127.0.0.1", "is bound only to loopback"), ("*", "firewall for port")])
def test_a_listener_that_no_client_has_reached(lab, bind, hint):
    lab.select("unreached")
    lab.configure(bind=bind)
    for _ in range(2):
        assert hint in lab.diagnose().partition("found:\n")[2]
    assert lab.get() and "no problem found" in lab.diagnose()


def test_a_file_that_was_not_reloaded(lab):
    lab.configure(routed="other.example.test")
    lab.balancer.write_conf(lab.balancer.folder, **lab.identity)
    report = lab.diagnose("", "--check")
    assert "has changed since it was loaded: run `reload`" in report and "add it to a route" not in report
    assert "faults: 1" in report
    lab.balancer.ask("reload")
    assert lab.get() and "has changed" not in lab.diagnose()


def test_a_missing_intermediate_certificate(lab):
    issuer = Ca(lab.folder, "intermediate", Ca(lab.folder, "root"))
    issuer.issue("full", "server")
    (lab.folder / "bare.pem").write_text(issuer.read("full.crt") + issuer.read("full.key"))
    lab.configure(tls="", certificate="bare")
    assert not lab.get(ca="root")
    wait_until(lab.failures, what="the failure")
    assert "bare.pem has no intermediate certificate, and clients abort" in lab.diagnose()
    lab.configure(tls="", certificate="full")
    assert lab.get(ca="root") and "intermediate" not in lab.diagnose().replace(str(lab.folder), "")


def test_the_end_of_maintenance_is_recognized(lab):
    subprocess.run([AEGISCTL, "-s", lab.balancer.socket, "maint", lab.host], check=True)
    assert not lab.get()
    subprocess.run([AEGISCTL, "-s", lab.balancer.socket, "ready", lab.host], check=True)
    report = lab.diagnose()
    assert "the test request works now" in report and "fix:" not in report and log_lines(lab) == []


@pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
def test_a_raised_memory_limit_is_not_blamed(lab):
    lab.configure(limits='memory = "32M";', listener='timeouts = { request = "1m"; };')
    assert not fill_memory(lab)
    wait_until(lambda: "32 MiB ended" in lab.balancer.ask("show problems"), what="the problem")
    lab.release()
    lab.configure(limits='memory = "1G";')
    report = lab.diagnose()
    assert "32 MiB ended" in report and "has been raised since" in report


def test_a_size_range_has_units(lab):
    lab.balancer.write_conf(lab.balancer.folder, **lab.identity, limits='memory = "16M";')
    assert 'a size from "32M" to "16T"' in lab.balancer.ask("reload")


def add_health_check(lab, health, old, new):
    """Also replaces `old` in the file."""
    conf = lab.balancer.conf
    conf.write_text(conf.read_text().replace(old, new).replace(
        'health = "off"', f'health = {{ interval = "200ms"; timeout = "20s"; {health} }}'))
    assert not lab.balancer.ask("reload").strip()
    wait_until(lambda: "DOWN" in lab.balancer.ask("show problems"), 30, "the failed check")


def test_a_wrong_health_path_sends_clients_to_the_backup(lab):
    add_health_check(lab, 'type = "http"; path = "/broken";', "servers = (",
                     f'servers = ( {{ name = "spare"; address = "127.0.0.1:{ODD}"; backup = true; }},')
    wait_until(lambda: "only backup servers are usable" in lab.diagnose(), 30, "the backup")
    assert "health.path" in lab.diagnose()


def test_a_socket_without_write_permission(lab):
    path = lab.folder / "app.sock"
    lab.restart(prefix=["setpriv", "--bounding-set=-dac_override"])
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))
        server.listen()
        path.chmod(0)
        add_health_check(lab, "", f"127.0.0.1:{PLAIN}", f"unix:{path}")
        assert not lab.get()
        wait_until(lab.failures, what="the failure")
        report = lab.diagnose()
    assert "nothing listens" not in report and report.count("write permission on the socket") == 2
