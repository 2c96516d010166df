"""`diagnose` prints what the node knows, and says "fix" only when it is sure. Only a confirmed fault fails --check."""

import json
import socketserver
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.cases.faults import AUTH
from harness.lab import wait_until
from harness.labs.diagnosis_lab import reset
from harness.labs.sites_lab import APP, APP_TLS, OK, SECOND, THIRD, VISITOR, sites_lab
from harness.peers.threaded_server import ThreadedServer

SCRIPTED = 9110
HEAD = b"HTTP/1.1 200 OK\r\nConnection: close\r\n"
SWITCH = b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"
MALFORMED = {"/lengths": (HEAD + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nok", "Content-Length"),
             "/switch": (SWITCH, "101"),
             "/half": (HEAD, "the head is incomplete"),
             "/chunk": (HEAD + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n", "chunk")}


class Scripted(socketserver.BaseRequestHandler):
    def handle(self):
        path = (self.request.recv(65536).split() + [b"", b""])[1].decode("latin-1")
        if path == "/ws":
            self.request.sendall(SWITCH)
            time.sleep(0.3)
            return reset(self.request)
        time.sleep({"/slow": 1, "/poll": 6}.get(path, 0))
        self.request.sendall(MALFORMED[path][0] if path in MALFORMED else HEAD + b"Content-Length: 2\r\n\r\nok")


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with sites_lab(tmp_path_factory.mktemp("evidence")) as made:
        made.others.append(ThreadedServer(("127.0.0.1", SCRIPTED), Scripted, None))
        yield made


@pytest.fixture
def lab(shared_lab):
    shared_lab.next_host()
    return shared_lab


def severities(lab):
    listed = json.loads(lab.balancer.ask("show problems json"))["problems"]
    return {p["kind"]: p["severity"] for p in listed if p["subject"].startswith(lab.host)}


def failures(lab):
    return wait_until(lambda: json.loads(lab.balancer.ask(f"show failures {lab.host} json"))["failures"],
                      what="the failure")


def assert_no_alarm(lab):
    report = lab.diagnose()
    assert "fix:" not in report + lab.balancer.ask(f"show failures {lab.host}")
    assert set(severities(lab).values()) <= {"notice"} and lab.check() == 0
    return report


def test_slow_requests_are_a_notice(lab):
    lab.configure(server=f"127.0.0.1:{SCRIPTED}")
    assert lab.visit(times=20) == lab.visit("/slow", times=3) == 200
    wait_until(lambda: "backend_slow" in severities(lab), what="the notice")
    assert "slow responses" in assert_no_alarm(lab)


def test_an_abandoned_long_poll_needs_no_fix(lab):
    lab.configure(server=f"127.0.0.1:{SCRIPTED}")
    lab.visit("/poll", "-m", "5")
    assert failures(lab)[0]["confirmed"] is False
    assert "possible remedy: unless this is a long poll" in assert_no_alarm(lab)


def test_crawlers_at_an_idle_api_are_a_notice(lab):
    lab.nginx("return 400;")
    lab.configure()
    for source in VISITOR, SECOND, THIRD:
        assert lab.visit(source=source, times=3) == 400
    wait_until(lab.problems, 40, "the notice")
    assert "possible cause: " in assert_no_alarm(lab)
    assert "no tested change helps" in lab.problems()[0]["text"]

    lab.nginx(OK)
    wait_until(lambda: not lab.problems(), 40, "the node to notice the change without a visitor")


@pytest.mark.parametrize("other_site", ["", "if ($host != HOST) { %s }" % OK], ids=["alone", "beside_a_default_site"])
def test_an_api_without_a_front_page(lab, other_site):
    lab.nginx("%s location /v1 { %s } location / { return 404; }" % (other_site, OK))
    lab.configure()
    assert_no_alarm(lab)
    assert lab.visit("/v1") == 200
    wait_until(lambda: "/v1 got 200" in lab.diagnose(), what="the sample")
    assert "no problem found" in assert_no_alarm(lab)


def test_crawlers_at_an_idle_api_beside_a_default_site(lab):
    lab.nginx("if ($host = HOST) { return 400; }" + OK)
    lab.configure()
    for source in VISITOR, SECOND, THIRD:
        assert lab.visit(source=source, times=3) == 400
    assert "possibly" in wait_until(lab.problems, 40, "the notice")[0]["text"]
    assert "the request works with Host" in assert_no_alarm(lab)


def test_a_private_application_that_refuses_a_crawler(lab):
    lab.nginx("if ($http_x_real_ip != 127.0.0.1) { return 403; }" + OK)
    lab.configure()
    assert lab.visit() == 403
    wait_until(lambda: "by their address" in assert_no_alarm(lab), what="the finding")


def test_a_server_that_does_not_implement_get_is_a_fault(lab):
    lab.nginx("return 501;")
    lab.configure()
    assert lab.visit(times=6) == 501
    wait_until(lambda: lab.check() == 2, what="the fault")


def test_methods_that_the_application_does_not_implement(lab):
    lab.nginx("if ($request_method != GET) { return 501; }" + OK)
    lab.configure()
    assert lab.visit("/wp-login.php", "-d", "a=b", times=8) == 501
    assert failures(lab)[0]["blame"] == "client"
    assert "5xx 8" in assert_no_alarm(lab)


def test_websockets_that_end_with_a_reset(lab):
    lab.configure(server=f"127.0.0.1:{SCRIPTED}")
    for _ in range(6):
        lab.open_socket()
    assert_no_alarm(lab)


def test_expired_sessions_that_reconnect_are_a_notice(lab):
    lab.nginx("location /ws { return 403; } location / { %s }" % OK)
    lab.configure()
    for source in VISITOR, SECOND, THIRD:
        assert lab.open_socket(source=source, times=2) == 403
    wait_until(lab.problems, what="the notice")
    assert_no_alarm(lab)


def test_crawlers_in_a_loop_below_a_working_front_page(lab):
    lab.nginx("location /calendar { return 302 /calendar; } location / { %s }" % OK)
    lab.configure()
    for source in VISITOR, SECOND, THIRD:
        assert lab.visit("/calendar", source=source) == 302
    wait_until(lab.problems, what="the notice")
    assert_no_alarm(lab)


def test_a_slow_tls_server_that_redirects_plain_http(lab):
    lab.nginx("error_page 497 https://HOST/; location / { proxy_pass http://127.0.0.1:%d/poll; }" % SCRIPTED)
    lab.configure(server=f"https://127.0.0.1:{APP_TLS}", site="tls = { verify = false; };")
    assert "does not speak TLS" not in assert_no_alarm(lab)


def test_many_checks_at_once(lab):
    lab.nginx("location / { proxy_pass http://127.0.0.1:%d/slow; }" % SCRIPTED)
    lab.configure()
    with ThreadPoolExecutor(30) as pool:
        reports = list(pool.map(lab.balancer.ask, [f"diagnose --check {lab.host}"] * 30))
    assert {report.strip().splitlines()[-1] for report in reports} == {"faults: 0"}


def test_a_password_prompt_needs_no_fix(lab):
    lab.nginx(OK)
    lab.configure(site=AUTH)
    assert lab.visit() == 401 and failures(lab)
    assert "forward_auth" not in assert_no_alarm(lab)


@pytest.mark.parametrize("status, words", [(401, "401 Unauthorized"), (404, "404 Not Found"), (502, "502 Bad Gateway")])
def test_the_login_service_and_its_response_are_named(lab, status, words):
    lab.nginx("location /auth { return %d; } location / { %s }" % (status, OK))
    lab.configure(site='forward_auth = { url = "http://127.0.0.1:%d/auth?key=s3cret"; };' % APP)
    evidence = f"http://127.0.0.1:{APP}/auth responded with {words}"
    assert evidence in lab.diagnose()
    assert lab.visit() == status
    assert evidence in failures(lab)[0]["text"]
    report = wait_until(lambda: f"got {status} from the forward_auth service" in (text := lab.diagnose()) and text)
    assert evidence in report.partition("found:")[2]
    assert not any(word in report for word in ("password", "s3cret", "fix:"))


def test_a_websocket_handshake_that_has_lost_its_upgrade(lab):
    lab.nginx(OK)
    lab.configure()
    assert lab.visit("/ws", "-H", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==") == lab.visit("/ws") == 200
    wait_until(lambda: "/ws got 200" in lab.diagnose(), what="the sample")
    assert "Sec-WebSocket-Key, but no Upgrade" in assert_no_alarm(lab).partition("found:")[2]


@pytest.mark.parametrize("path", MALFORMED)
def test_the_parsers_reason_is_shown(lab, path):
    lab.configure(server=f"127.0.0.1:{SCRIPTED}")
    lab.visit(path)
    text = failures(lab)[0]["text"]
    assert "not valid HTTP" in text and MALFORMED[path][1] in text.partition("(")[2] and text in lab.diagnose()


def test_an_observed_fault_has_a_fix_and_fails_the_check(lab):
    lab.configure(server="127.0.0.1:1")
    assert lab.visit(times=5) == 502
    assert failures(lab)[0]["confirmed"] is True
    assert "fix: start the service" in lab.diagnose() and lab.check() == 2
