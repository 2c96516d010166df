"""What `diagnose` reports when every request gets a response, but the application is broken."""

import socketserver

import pytest

from harness.labs.diagnosis_lab import PLAIN, DiagnosisLab
from harness.labs.endpoints import loopback_namespace
from harness.peers.threaded_server import ThreadedServer

APP = 9100
OK = "200 OK\r\nContent-Length: 2\r\n\r\nok"


class MistakeHandler(socketserver.BaseRequestHandler):
    def handle(self):
        response = self.server.lab.page if self.request.recv(65536).startswith(b"GET /page ") else OK
        self.request.sendall(b"HTTP/1.1 " + response.replace("\r\n", "\r\nConnection: close\r\n", 1).encode())


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("mistakes")) as made:
        made.others.append(ThreadedServer(("127.0.0.1", APP), MistakeHandler, None, lab=made))
        yield made
        made.release()


def diagnose(lab, page=OK, **settings):
    lab.page = page
    lab.configure(server=APP, **settings)
    assert lab.get()
    assert "faults: 0" in lab.diagnose("/page", "--check")
    return lab.diagnose("/page")


@pytest.mark.parametrize("host, sticky, is_broken", [
    ("$host", 'cookie = "lb";', True),
    ("$host", 'cookie = "lb2";', False),
    ("$host", 'cookie = "lb"; attributes = "Path=/search";', False),
    ("other.test", 'cookie = "lb";', False)])
def test_two_backends_with_one_sticky_cookie(lab, host, sticky, is_broken):
    lab.configure()
    lab.balancer.write_conf(lab.balancer.folder, **lab.identity, backend='sticky = { cookie = "lb"; };',
                            routes=f', {{ host = "{host}"; path = "/search"; backend = "search"; }}')
    search = (f'{{ name = "search"; health = "off"; sticky = {{ {sticky} }};'
              f' servers = ["127.0.0.1:{APP}", "127.0.0.1:{PLAIN}"]; }},')
    lab.balancer.conf.write_text(lab.balancer.conf.read_text().replace("backends = (", "backends = (" + search))
    lab.balancer.ask("reload")
    assert lab.get()
    finding = 'backends first and search both set the sticky cookie "lb"'
    assert (finding if is_broken else "no problem found") in lab.diagnose()
    assert "faults: 0" in lab.diagnose("", "--check")


@pytest.mark.parametrize("location, is_broken", [
    ("http://{host}:{app}/login", True),
    ("http://{host}:{app}/page/", False),  # the proxy repairs this one
    ("http://127.0.0.1:{app}/page/", True),
    ("https://localhost:{app}", True),
    ("http://{host}:{listener}/page/", False),
    ("https://{host}/page/", False),
    ("https://{host}:8443/login", False),
    ("https://login.test:{app}/", False),
    ("/login?next=http://{host}:{app}/", False),
    ("http:", False)])
def test_a_redirect_to_the_servers_port(lab, location, is_broken):
    location = location.format(host=lab.host, app=APP, listener=lab.port)
    report = diagnose(lab, f"301 Moved\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n")
    assert ("redirects to its own port" if is_broken else "no problem found") in report


@pytest.mark.parametrize("length, expected", [(6, "body of 7 bytes with Content-Length: 6"), (7, "no problem found")])
def test_a_short_content_length(lab, length, expected):
    assert expected in diagnose(lab, f"200 OK\r\nContent-Length: {length}\r\n\r\nZürich")


def test_a_path_that_may_be_rewritten_is_not_sent_directly(lab):
    assert "directly" not in diagnose(lab, route='rewrite = { add_prefix = "/public"; };')


@pytest.mark.parametrize("route, keys", [
    ('rewrite = { host = "wiki.internal"; };', "rewrite"),
    ('cors = { origins = ["http://www.example.test"]; };', "cors"),
    ('headers = { request_remove = ["Authorization"]; }; compress = true;', "headers, compress"),
    ('allow = ["127.0.0.0/8"];', "")])
def test_a_report_without_findings_names_what_to_check_next(lab, route, keys):
    report = diagnose(lab, route=route)
    assert "no problem found" in report and "\nnot checked: page content" in report
    assert report.partition("check next: ")[2].partition(" (")[0] == keys
