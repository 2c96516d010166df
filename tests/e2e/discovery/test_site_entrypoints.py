"""Traefik's usual entry points mean the listeners of `sites`."""

import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster.shared_lab import PORT, Cluster, web
from harness.labs.discovery_lab import login, router
from harness.labs.sites_lab import APP, OK, sites_lab
from harness.peers.docker_mock import Docker

ACME = 'acme = { directory = "internal"; };'
ROUTERS = {"bare": {"entrypoints": "websecure"}, "tls": {"entrypoints": "websecure", "tls": "true"},
           "resolver": {"entrypoints": "websecure", "tls__certresolver": "letsencrypt"},
           "own": {"entrypoints": "https"}, "twice": {"entrypoints": "https,websecure"},
           "both": {"entrypoints": "web,websecure"}, "plain": {"entrypoints": "web"}}


def start_container(docker, name, port):
    labels = {"rule": f"Host(`{name}.example.org`)", **ROUTERS[name]}
    docker.come(name, port, **{f"http__routers__{name}__{key}": value for key, value in labels.items()})


@pytest.fixture
def lab(tmp_path):
    with sites_lab(tmp_path) as lab:
        lab.nginx(OK)
        lab.docker = Docker()
        for name in ROUTERS:
            start_container(lab.docker, name, APP)
        yield lab
        lab.docker.end()


def configure(lab, text, entrypoint):
    lab.balancer.write_conf(lab.balancer.folder, f'''{ACME} {text}
        discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{lab.docker.port}"; entrypoint = {entrypoint}; }}; }};''')
    assert lab.balancer.ask("reload").strip() == ""


def await_hosts(lab, *names):
    root = wait_until(lambda: "BEGIN" in (text := lab.ctl("show", "ca").stdout) and text, 20, "the root")
    (lab.folder / "ca.crt").write_text(root)
    for name in names:
        wait_until(lambda: lab.visit(f"https://{name}.example.org/") == 200, 20, name)


def plain_status(lab, name):
    return lab.visit(f"http://{name}.example.org/", "--no-location")


@pytest.mark.parametrize("entrypoint", ['["web", "websecure"]; default_entrypoint = "https"',
                                        '["http", "https", "websecure"]',
                                        '["http", "https"]; default_entrypoint = "websecure"'])
def test_labels_reach_the_listeners_of_sites(lab, entrypoint):
    configure(lab, "sites = ();", entrypoint)
    await_hosts(lab, *ROUTERS.keys() - {"plain"})
    assert [plain_status(lab, name) for name in ("plain", "both", "tls")] == [200, 200, 301]
    assert lab.visit("https://plain.example.org/", "-k") == 404
    assert "router_unserved" not in lab.balancer.ask("show problems json")


@pytest.mark.parametrize("entrypoint, advice", [('"https"', '["websecure"]'),
                                                ('["http", "https"]', '["web", "websecure"]')])
def test_leftover_labels_are_published_only_if_the_file_has_their_name(lab, entrypoint, advice):
    configure(lab, "sites = ();", entrypoint)
    lab.balancer.conf.write_bytes(subprocess.check_output([AEGISLB, "--print-config", "-f", lab.balancer.conf]))
    assert lab.balancer.ask("reload").strip() == ""
    await_hosts(lab, "own", "twice")
    assert lab.visit("https://tls.example.org/", "-k") == 404 and plain_status(lab, "plain") == 301
    assert f"write entrypoint = {advice};" in lab.ctl("diagnose", "tls.example.org").stdout
    configure(lab, "sites = ();", advice)
    await_hosts(lab, "own", "tls")
    assert plain_status(lab, "plain") == (200 if '"web"' in advice else 301)

    configure(lab, "sites = ();", entrypoint)  # the saved routes end with the next list of containers
    wait_until(lambda: lab.visit("https://tls.example.org/", "-k") == 404, 20, "the route to go")


def test_the_printed_configuration_keeps_the_names(lab):
    configure(lab, 'sites = ( { host = "file.example.org"; respond = {}; } );', '"websecure"')
    lab.balancer.conf.write_bytes(subprocess.check_output([AEGISLB, "--print-config", "-f", lab.balancer.conf]))
    assert lab.balancer.ask("reload").strip() == ""
    await_hosts(lab, "file", "tls", "both")
    assert plain_status(lab, "both") == plain_status(lab, "plain") == 301


@pytest.mark.parametrize("text", [
    'sites = (); listeners = ( { name = "websecure"; mode = "http"; bind = "127.0.0.1:8443"; routes = (); } );',
    'listeners = ( { name = "https"; mode = "http"; bind = "*:443"; tls = { acme = true; }; routes = (); } );',
], ids=["a listener has the name", "no sites"])
def test_other_files_publish_no_further_container(lab, text):
    configure(lab, text, '"https"')
    await_hosts(lab, "own")
    assert lab.visit("https://tls.example.org/", "-k") == 404


@pytest.mark.real_root
def test_local_discovery_uses_the_sites_of_a_revision(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        node = cluster.add("lb-01", start=False,
                           more='discovery = { docker = { socket = "/run/mock.sock"; entrypoint = "websecure"; }; };')
        docker = Docker(node.path("/run/mock.sock"))
        node.path("/run/mock.sock").chmod(0o666)
        cluster.callback(docker.end)
        start_container(docker, "tls", PORT)
        node.start()
        cluster.must_apply(web())
        wait_until(lambda: node.get("tls") == (200, "lb-01"), 30, "the container")


@pytest.mark.parametrize("entrypoint", ['"websecure"', '["web", "websecure"]'])
def test_a_router_on_web_opens_no_guarded_host(lab, entrypoint):
    labels = {"middlewares__up__redirectscheme__scheme": "https",
              "middlewares__vpn__ipallowlist__sourcerange": "10.0.0.0/8"}
    for name, middleware in ("web", "up"), ("websecure", "vpn"):
        labels |= {f"routers__{name}__rule": "Host(`app.example.org`)", f"routers__{name}__entrypoints": name,
                   f"routers__{name}__middlewares": middleware}
    lab.docker.come("app", APP, **{f"http__{key}": value for key, value in labels.items()})
    configure(lab, f'sites = ( {{ host = "plain.example.org"; servers = "127.0.0.1:{APP}"; allow = "10.0.0.0/8"; }} );',
              entrypoint)
    await_hosts(lab, "tls")
    assert [lab.visit(f"http://{name}.example.org/", "-k") for name in ("app", "plain")] == [403, 403]
    assert "# app.example.org: certain addresses\n" in lab.balancer.ask("show routes")
    problems = lab.balancer.ask("show problems")
    assert "set its label" not in problems  # that would move the unguarded router to port 443
    assert ('add "web"' in problems) == (entrypoint == '"websecure"')


def test_unpublished_router_keeps_its_guard(lab):
    lab.docker.come("app", APP, **router("app", "Host(`app.example.org`)"), **login("admin"), **router(
        "admin", "(Host(`app.example.org`) || Host(`old.example.org`)) && Path(`/admin`)", entrypoints="websecure"))
    configure(lab, "sites = ();", '"https"')
    await_hosts(lab, "app")
    assert lab.visit("https://app.example.org/admin") == 401
    assert lab.visit("https://old.example.org/admin", "-k") == 404
