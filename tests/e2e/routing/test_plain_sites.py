"""Sites with http://, and the redirect to HTTPS beside the routes of the listener `http`."""

import re

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, DoorsLab, entries, paths
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker

PRINTER = 'host = "http://printer.lan"; API '
OWN_ROUTE = "routes = " + entries('host = "printer.lan"; API')


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        yield lab


def plain(lab, *names, target="/"):
    """Returns the application that got each request on the plain port, or else the status."""
    responses = [lab.visit(target, host=name, tls=False) for name in names]
    return [response.seen.get("application", response.status) for response in responses]


def run_text(lab, text, *arguments):
    lab.daemon.write(text)
    return lab.run(*arguments)


def load_printed(lab):
    printed = lab.run("--print-config").stdout
    lab.daemon.conf.write_text(printed)
    assert lab.run("--print-config").stdout.replace("  # default", "") == printed.replace("  # default", "")
    assert not lab.daemon.ask("reload").strip()


def test_plain_sites_beside_https_sites(lab):
    lab.load("SITE APP", PRINTER + paths('path = "/admin/*"; PASSWORD'),
             'host = ["HTTP://nas.lan", "http://*.nas.lan"]; APP')
    assert lab.run("-c").stderr == ""
    for _ in range(2):
        assert plain(lab, "printer.lan", "nas.lan", "x.nas.lan", "a.example.test") == ["API", "APP", "APP", 301]
        assert plain(lab, "printer.lan", target="/admin/x") == [401]
        assert lab.visit("/admin/x", BOB, host="printer.lan", tls=False).status == 200
        assert lab.visit("/").status == 200 and lab.visit("/", {"Host": "printer.lan"}).status != 200
        load_printed(lab)


def test_one_name_has_both_kinds_of_site(lab):
    lab.load("SITE APP", 'host = "http://a.example.test"; API')
    assert plain(lab, "a.example.test") == ["API"] and lab.visit("/").seen["application"] == "APP"


@pytest.mark.parametrize("more, ports", [
    ("", ["80"]),
    ('discovery = { docker = { socket = "tcp://127.0.0.1:9"; entrypoint = "web"; }; };', ["80"]),
    ('discovery = { docker = { socket = "tcp://127.0.0.1:9"; entrypoint = "https"; }; };'
     'acme = { directory = "internal"; };', ["443", "80"]),
], ids=["alone", "plain_containers", "https_containers"])
def test_plain_sites_need_neither_acme_nor_port_443(lab, more, ports):
    text = 'sites = ( { host = "http://printer.lan"; servers = ["127.0.0.1:9"]; } );' + more
    printed = run_text(lab, text, "--print-config")
    assert (printed.returncode, printed.stderr) == (0, "")
    lab.daemon.conf.write_text(printed.stdout)
    for output in printed.stdout, lab.run("--print-config").stdout:
        assert re.findall(r'"\*:(\d+)"', output) == ports and ("redirect" in output) == ("443" in ports)


@pytest.mark.parametrize("keys, http, error", [
    ('host = ["http://a.lan", "https://b.lan"]; APP', "", 'one with host = "http://a.lan" and one with host = "b.lan"'),
    (PRINTER + 'certificates = "site.pem";', "", "sites[0].certificates: a site with http:// has no certificate"),
    (PRINTER, 'tls = { certificates = "site.pem"; };', 'sites[0].host: http:// needs the listener "http"'),
], ids=["mixed", "certificates", "listener"])
def test_errors_say_what_to_write(lab, keys, http, error):
    checked = lab.check(keys, http=http)
    assert checked.returncode == 78 and error in checked.stderr, checked.stderr


def test_a_route_on_port_80_leaves_the_sites_their_redirect(lab):
    own = entries('host = ["printer.lan", "B.example.test."]; API', 'SITE path = "/hook"; API', 'path = "/ping"; API')
    lab.load("SITE APP", 'SITE path = "/x"; APP', 'host = ["b.example.test", "*.example.test"]; APP',
             'host = "http://nas.lan"; APP', http="routes = " + own)
    for _ in range(2):
        assert plain(lab, "a.example.test", "c.example.test", "b.example.test", "printer.lan", "nas.lan",
                     "other.lan") == [301, 301, "API", "API", "APP", 404]
        assert [plain(lab, "a.example.test", target=target) for target in ("/hook", "/ping")] == [["API"]] * 2
        load_printed(lab)


@pytest.mark.parametrize("keys", ["", 'path = "/";', 'path = "/*";', 'path_prefix = "/";', "SITE"])
def test_a_route_for_all_requests_replaces_the_redirect(lab, keys):
    lab.load("SITE APP", http="routes = " + entries("API " + keys))
    assert plain(lab, "a.example.test") == ["API"]


def test_a_tunnel_reaches_only_the_routes_that_it_was_given(lab):
    lab.load("SITE APP", http=OWN_ROUTE + 'trusted_proxies = ["198.51.100.0/24"];')
    assert lab.visit("/", {"X-Forwarded-Proto": "https"}, tls=False).status == 404


def test_containers_keep_their_redirect_and_their_plain_routes(network, tmp_path):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        docker.come("web", lab.app.port, **router("b", "Host(`b.example.test`)", entrypoints="https"),
                    **router("c", "Host(`c.example.test`)", entrypoints="http"))
        lab.load("SITE APP", http=OWN_ROUTE, top=f"""discovery = {{ docker = {{
            socket = "{docker.path}"; entrypoint = ["https", "http"]; restart_wait = "off"; }}; }};""")
        wait_until(lambda: plain(lab, "c.example.test") == ["APP"], 30, "the container")
        assert plain(lab, "a.example.test", "b.example.test", "printer.lan") == [301, 301, "API"]
        docker.crash("web")
        wait_until(lambda: plain(lab, "c.example.test") != ["APP"], 30, "the end of the container")
        assert plain(lab, "c.example.test") == [503]
