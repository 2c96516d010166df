"""An operator keeps an application on one machine of a pair with `nodes`, and moves it with `apply`."""

import contextlib
import re
import ssl

import pytest

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import USERS, VIP, Cluster, Node, site, web
from harness.labs.installed_lab import TOP

pytestmark = pytest.mark.real_root


def on(name, keys=""):
    return web(site("www", f'nodes = ["{name}"]; {keys}'))


def test_the_application_moves_to_and_from_the_owner_of_the_vip(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        cluster.move_vip(first)
        with cluster.connect("www") as tunnel:
            tunnel.sendall(b"GET /echo HTTP/1.1\r\nHost: www.example.org\r\n"
                           b"Connection: upgrade\r\nUpgrade: echo\r\n\r\n")
            assert b" 101 " in tunnel.recv(4096)
            cluster.must_apply(on(second))
            with contextlib.suppress(ConnectionResetError):
                assert tunnel.recv(1) == b"", "a WebSocket must not keep writing to the old copy"
        with cluster.traffic(first.address, second.address):
            cluster.must_apply(on(second).replace("base", "next"))
        for home in (first, second):
            cluster.must_apply(on(home, 'auth = { users = "users"; };'), files={"users": USERS})
            for node in (first, second):
                assert node.get("www")[0] == 401 and node.get("www", user="alice") == (200, home.name)
                assert not [kind for kind in node.problems() if kind.startswith(("nodes", "backend", "server"))]
        assert cluster.owner() is first


def test_a_health_route_does_not_undo_a_change_of_guards_or_a_move(tmp_path):
    def text(home, keys=""):
        return web(f'{{ host = "www.example.org"; backend = "app"; nodes = ["{home}"]; {keys} }}',
                   '{ host = "up.example.org"; respond = { healthy_if = ["app"]; }; }'
                   ) + 'backends = ( { name = "app"; servers = ["127.0.0.1:8080"]; } );'

    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        cluster.move_vip(first)
        for revision in (text(second), text(first), text(first, 'allow = ["10.0.0.0/8"];')):
            cluster.must_apply(revision)
            assert first.get("up")[0] == second.get("up")[0] == 200


def test_apply_keeps_a_mistake_from_the_site(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        cluster.must_apply(on(first))
        for options in ("--dry-run", ""):
            status, output = first.apply(on("lb-2"), options)
            assert status != 0 and 'no member is named "lb-2"' in output and "Activating" not in output
        status, output = first.apply(on(first, "forward = false;"))
        assert "Rolled back" in output and "cannot forward" in output
        second.application.end()
        status, output = first.apply(on(second))
        assert "Rolled back" in output and "lb-02: www.example.org stopped working" in output
        second.stop()
        cluster.await_members()
        status, output = first.apply(on(second))
        assert "Rolled back" in output and "none of its nodes" in output
        assert first.get("www") == (200, first.name)
        assert 'no member is named "lb-03"' in cluster.must_apply(on("lb-03"), "--force")
        cluster.must_apply(on("lb-03").replace("base", "next"))


def test_init_names_the_sites_with_local_servers_and_its_advice_works(tmp_path):
    api = 'paths = ( { path = "/api"; servers = ["127.0.0.1:%d"]; } );'
    sites = [site("www", api % 8084), site("kept", 'nodes = ["lb-01"];' + api % 8085, 8081),
             '{ host = ["notes.example.org"]; servers = ["localhost:8082"]; }',
             '{ host = "far.example.org"; servers = ["10.10.10.11:8083"]; }']
    acme = 'acme = { directory = "internal"; };'

    def is_forwarded():
        with contextlib.suppress(OSError):
            return second.get("www") == (200, "lb-01")

    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        cluster.enter_context(first.listen())
        first.output("cat >/etc/aegislb.conf", f'user = "aegislb"; {acme} sites = ( {", ".join(sites)} );')
        output = first.output(f"aegisctl cluster init --vip {VIP}/24 --shared web")
        assert sorted(re.findall(r"(?m)^  - (\S+) \((.*)\)$", output)) == [
            ("notes.example.org", "localhost:8082"), ("www.example.org", "127.0.0.1:8080"),
            ("www.example.org/api", "127.0.0.1:8084")]
        assert not any(text in output for text in (":8081", ":8085"))
        assert "keeps no sessions, uploads or data on its machine, also add spread = true;" in output
        first.start()
        cluster.owner()
        cluster.must_apply(f"{acme} sites = ( {site('www', re.search('nodes = .*;', output)[0])} );")
        second.output("cat >/etc/aegislb.conf", (TOP / "contrib/debian/aegislb.conf").read_text())
        second.output(re.search(r"aegisctl cluster join \S+", output)[0])
        second.start()
        root = wait_until(lambda: re.search("(?s)-----BEGIN.*", first.ask("show ca")), 30, "a root")[0]
        cluster.context = ssl.create_default_context(cadata=root)
        wait_until(is_forwarded, 30, "the automatic certificate on the node that is not listed")
        assert "forwarded to its nodes" in second.run("aegisctl").stdout
        assert "forwards the requests to lb-01" in second.output("aegisctl diagnose www.example.org")
