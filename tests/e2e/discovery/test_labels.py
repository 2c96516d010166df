"""aegislb and Traefik 3 read the same mock Docker engine, and must respond alike."""

import contextlib
import json
import re
from types import SimpleNamespace

import pytest

from harness.cases import traefik_cases
from harness.lab import wait_until
from harness.labs import traefik_lab
from harness.labs.discovery_lab import Discovering, node  # noqa: F401
from harness.labs.traefik_lab import (Cases, container, differences, fetch, free_ports, labels, needs_traefik, traefik,
                                      unexpected, web_container)

DEFAULT_RULE = "Host(`{{ normalize .Name }}.default.test`)"
ENTRY_POINTS = {"http": "web", "alt": "alt", "https": "websecure"}

servers = traefik_lab.servers  # a fixture


def start(lb, engine, listeners, docker, more="backends = ();"):
    lb.conf.write_text(f"""workers = 1; state_dir = "{lb.folder}/state"; status = {{ socket = "{lb.folder}/socket"; }};
        listeners = ( {listeners} ); {more}
        discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{engine.port}"; {docker} }}; }};""")
    lb.begin()
    wait_until(lambda: " -> docker:" in lb.show(), 60, "the routes")


def listener(name, port, keys='mode = "http"; routes = ();'):
    return f'{{ name = "{name}"; bind = "127.0.0.1:{port}"; {keys} }}'


def https(servers):
    return f'mode = "http"; routes = (); tls = {{ certificates = "{servers.cert}"; }};'


@pytest.fixture(scope="module")
def run(servers, tmp_path_factory):
    """aegislb's responses to all cases."""
    texts = ("RULES", "MIDDLEWARE", "SERVICES", "LABELS_ONLY", "CLOSED")
    cases = Cases(servers, *(getattr(traefik_cases, name) for name in texts))
    engine, named, ports = servers.engine(cases.containers()), servers.add("named"), free_ports(*ENTRY_POINTS)
    lb = Discovering(tmp_path_factory.mktemp("labels"))
    try:
        start(
            lb,
            engine,
            f"{listener('web', ports['http'])}, {listener('alt', ports['alt'])}, "
            + listener("websecure", ports["https"], https(servers)),
            f"""entrypoint = ["web", "alt", "websecure"]; entrypoint_tls = false; network = "net";
                exposed_by_default = true; default_rule = "{DEFAULT_RULE}";
                insecure_transports = ["insecure"]; tls_options = ["modern"];""",
            f"""backends = ( {{ name = "named"; servers = ( {{ name = "a"; address = "127.0.0.1:{named}"; }} ); }} );
            middleware = ( {{ name = "named";
                              headers = {{ request_set = {{ name = "X-A"; value = "named"; }}; }}; }} );""",
        )
        return SimpleNamespace(cases=cases, engine=engine, named=named, results=cases.run(ports), shown=lb.show())
    finally:
        lb.end()


def test_labels_give_the_expected_responses(run):
    assert len(run.cases.names) >= 100
    assert not (wrong := unexpected(run.cases.probes, run.results)), wrong


def test_closed_routes_show_their_reason(run):
    for probe in filter(lambda probe: probe.reason, run.cases.probes):
        reason = re.search(rf"^{probe.case}\.test.* -> closed: (.*)", run.shown, re.M)[1]
        assert probe.reason.lower() in reason.lower()


@needs_traefik
def test_traefik_gives_the_same_responses(run, tmp_path):
    ports = free_ports(*ENTRY_POINTS)
    dynamic = {
        "http": {
            "routers": {"named": {"rule": "Host(`named`)", "service": "named"}},
            "services": {"named": {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{run.named}"}]}}},
            "middlewares": {"named": {"headers": {"customRequestHeaders": {"X-A": "named"}}}},
            "serversTransports": {"insecure": {"insecureSkipVerify": True}},
        },
        "tls": {"options": {"modern": {"minVersion": "VersionTLS12"}}},
    }
    (tmp_path / "dynamic.yml").write_text(json.dumps(dynamic, indent=1))
    arguments = [
        *(f"--entryPoints.{name}.address=127.0.0.1:{ports[scheme]}" for scheme, name in ENTRY_POINTS.items()),
        f"--providers.docker.endpoint=tcp://127.0.0.1:{run.engine.port}",
        "--providers.docker.network=net",
        f"--providers.docker.defaultRule={DEFAULT_RULE}",
        "--providers.file.filename=dynamic.yml",
    ]
    ready = [f"{url}/" for url in ("named", "middleware-from-file.test", "alt://host.test", "https://tls.test")]
    with traefik(tmp_path, ports, *arguments, ready=ready):
        theirs = run.cases.run(ports)
    assert not (different := differences(run.cases.probes, run.results, theirs)), different


DEPLOYMENT = {
    "dashboard": "aegisagent.ai",
    "code": "code.aegisagent.ai",
    "intel": "intel.aegisagent.ai",
    "notebooks": "notebooks.aegisagent.ai",
    "notebook-api": "api.notebooks.aegisagent.ai",
    "vnc": "vnc.aegisagent.ai",
}
PASSTHROUGH = "HostSNI(`aegisagent.ai`) || HostSNI(`*.aegisagent.ai`) || HostSNI(`*.rbnk.uk`)"


def test_labels_of_the_deployment(node, servers):  # noqa: F811
    engine = servers.engine(
        container(name, labels(
            "enable=true",
            f"http.routers.{name}.rule=Host(`{host}`)",
            f"http.routers.{name}.entrypoints=websecure",
            f"http.routers.{name}.tls.certresolver=cloudflare",
            f"http.services.{name}.loadbalancer.server.port={servers.add(name)}"))
        for name, host in DEPLOYMENT.items())
    start(node, engine, listener("websecure", node.port, https(servers)), 'entrypoint = "websecure";')
    served = {fetch({"https": node.port}, f"https://{host}/")["server"]: host for host in DEPLOYMENT.values()}
    assert served == DEPLOYMENT
    assert "closed" not in node.show()


def test_certresolver_and_domains_choose_the_certificates_to_order(node, servers):  # noqa: F811
    def app(name, *more):
        rule = f"routers.{name}.rule=Host(`{name}.example.org`)"
        return web_container(name, servers.dead, rule, *(f"routers.{name}.{line}" for line in more))

    engine = servers.engine([
        app("host", "tls.certresolver=le"),
        app("listed", "tls.certresolver=le", "tls.domains[0].main=listed.example.org",
            "tls.domains[0].sans=a.example.org,b.example.org", "tls.domains[1].main=not a name"),
        app("without", "tls=true"),
    ])
    acme = f'acme = {{ agree_tos = true; directory = "https://127.0.0.1:{servers.dead}/"; }}; backends = ();'
    keys = 'mode = "http"; routes = (); tls = { acme = []; };'
    start(node, engine, listener("websecure", node.port, keys), 'entrypoint = "websecure";', acme)
    saved = node.folder / "state" / "discovered.conf"
    wait_until(saved.exists, what="the saved routes")
    assert re.findall(r'host = \["(\w+)[^;]*; acme = ([^;]*)', saved.read_text()) == [
        ("listed", '( ["listed.example.org", "a.example.org", "b.example.org"] )'), ("host", "true")]
    assert re.findall(r'no certificate of this listener covers "(\w+)', node.said())[:1] == ["without"]
    assert "closed" not in node.show() and "domains[1].main: not applied" in node.show()


def tcp_container(name, port, rule, *more):
    return container(name, labels(
        "enable=true", f"tcp.routers.{name}.rule={rule}", f"tcp.services.{name}.loadbalancer.server.port={port}",
        *(f"tcp.{line}" if line.startswith("middlewares.") else f"tcp.routers.{name}.{line}" for line in more)))


@pytest.mark.parametrize("proxy", ["aegislb", pytest.param("traefik", marks=needs_traefik)])
def test_tcp_routers(node, servers, proxy):  # noqa: F811
    def passthrough(name, rule, *more):
        return tcp_container(name, servers.add(name, tls=True), rule, "entrypoints=sni", "tls.passthrough=true", *more)

    ports = free_ports("https", "httpsend", "plain")
    engine = servers.engine([
        passthrough("aegis", PASSTHROUGH),
        passthrough("shorter", "HostSNI(`x.rbnk.uk`)"),
        passthrough("first", "HostSNI(`y.rbnk.uk`)", "priority=1000"),
        passthrough("regexp", r"HostSNIRegexp(`^.+\.re\.test$`)"),
        passthrough("vpn", "HostSNI(`vpn.test`)", "middlewares=v", "middlewares.v.ipallowlist.sourcerange=10.0.0.0/8"),
        passthrough("rest", "HostSNI(`*`)"),
        tcp_container("ends", servers.add("ends"), "HostSNI(`ends.test`)", "entrypoints=tls", "tls=true"),
        tcp_container("plain", servers.add("plain"), "HostSNI(`*`)", "entrypoints=plain"),
    ])
    expected = {
        "https://aegisagent.ai/": "aegis", "https://code.aegisagent.ai/": "aegis", "https://x.rbnk.uk/": "aegis",
        "https://y.rbnk.uk/": "first", "https://a.b.re.test/": "regexp", "https://vpn.test/": None,
        "https://rbnk.uk/": "rest", "httpsend://ends.test/": "ends", "plain://any/": "plain",
    }
    names = {"https": "sni", "httpsend": "tls", "plain": "plain"}
    if proxy == "traefik":
        arguments = [f"--entryPoints.{name}.address=127.0.0.1:{ports[key]}" for key, name in names.items()]
        arguments += [f"--providers.docker.endpoint=tcp://127.0.0.1:{engine.port}", "--providers.docker.network=net"]
        running = traefik(node.folder, ports, *arguments, ready=[url for url in expected if expected[url]])
        node.end = lambda: None
    else:
        modes = {"https": "", "httpsend": https(servers).replace('"http"', '"tcp"'), "plain": 'mode = "tcp";'}
        listeners = ", ".join(listener(name, ports[key], modes[key]) for key, name in names.items())
        start(node, engine, listeners, 'entrypoint = ["sni", "tls", "plain"];')
        running = contextlib.nullcontext()
        expected["https://api.notebooks.aegisagent.ai/"] = "aegis"  # Traefik's wildcard is only one label
    with running:
        assert {url: fetch(ports, url).get("server") for url in expected} == expected


def test_tcp_router_on_an_http_listener_closes_only_its_own_names(node, servers):  # noqa: F811
    engine = servers.engine([
        tcp_container("tcp", servers.dead, "HostSNI(`tcp.test`) || HostSNI(`both.test`)", "tls.passthrough=true"),
        web_container("both", servers.add("both"), "routers.both.tls=true"),
        web_container("any", servers.add("any"), "routers.any.tls=true", "routers.any.rule=PathPrefix(`/`)"),
    ])
    start(node, engine, listener("websecure", node.port, https(servers)), 'entrypoint = "websecure";')
    assert [fetch({"https": node.port}, f"https://{name}.test/")["status"] for name in ("tcp", "both")] == [503, 200]
    assert "router tcp needs a listener with mode" in node.show()


@pytest.mark.parametrize("oldest, newest, path", [(12, 24, "/v1.24"), (44, 60, "/v1.52"), (60, 99, "/v1.99")])
def test_api_version_is_negotiated(node, servers, oldest, newest, path):  # noqa: F811
    engine = servers.engine([web_container("app", servers.add("app"))], range(oldest, newest + 1))
    start(node, engine, listener("web", node.port), 'entrypoint = "web";')
    assert fetch({"http": node.port}, "app.test/")["server"] == "app"
    wait_until(lambda: [asked for asked in engine.asked if asked.endswith("/json")][-1] == f"{path}/containers/json",
               what=f"a request for {path}")


def test_podman_with_pasta_and_pods(node, servers):  # noqa: F811
    rootless = web_container("rootless", 80) | {
        "HostConfig": {"NetworkMode": "pasta"},
        "NetworkSettings": {"Networks": None},
        "Ports": [{"IP": "", "PrivatePort": 80, "PublicPort": servers.add("rootless"), "Type": "tcp"}],
    }
    infra = container("infra", None)
    in_pod = web_container("pod", servers.add("pod")) | {"HostConfig": {"NetworkMode": "container:infra"}}
    starting = web_container("starting", servers.add("starting"), status="Up 2 seconds (starting)")
    engine = servers.engine([rootless, infra, in_pod | {"NetworkSettings": None}, starting])
    start(node, engine, listener("web", node.port), 'entrypoint = "web"; exposed_by_default = true;')
    served = [fetch({"http": node.port}, f"{name}.test/").get("server") for name in ("rootless", "pod", "starting")]
    assert served == ["rootless", "pod", None]


def test_default_entrypoint_unapplied_labels_and_references_from_the_file(node, servers):  # noqa: F811
    ports = free_ports("http", "admin")
    app = web_container("app", servers.add("app"), "services.app.loadbalancer.passivehealthcheck.failurewindow=3s")
    app["Labels"] |= labels("udp.routers.dns.entrypoints=dns", "frontend.rule=Host:old.test")
    routes = '{ host = "a"; backend = "docker:app"; }, { host = "b"; backend = "docker:gone"; }'
    web = listener("web", ports["http"], f'mode = "http"; routes = ({routes});')
    docker = 'entrypoint = ["web", "admin"]; default_entrypoint = "web";'
    start(node, servers.engine([app]), f"{web}, {listener('admin', ports['admin'])}", docker)
    statuses = [fetch(ports, url)["status"] for url in ("app.test/", "admin://app.test/", "a/", "b/")]
    assert statuses == [200, 404, 200, 503]
    unapplied = re.findall(r"^app: traefik\.(\S+): not applied", node.show(), re.M)
    assert [key.split(".")[-1] for key in unapplied] == ["failurewindow", "entrypoints", "rule"]


def test_a_sign_in_url_that_hides_a_later_password_prompt_is_shown(node, servers):  # noqa: F811
    shared = (f"middlewares.sso.forwardauth.address=http://127.0.0.1:{servers.auth}/bare",
              "middlewares.sso.forwardauth.authsigninurl=/in",
              f"middlewares.password.basicauth.users={traefik_lab.WORDS['USER']}")
    engine = servers.engine([web_container("bad", servers.dead, "routers.bad.middlewares=sso,password", *shared),
                             web_container("good", servers.dead, "routers.good.middlewares=password,sso")])
    start(node, engine, listener("web", node.port), 'entrypoint = "web";')
    assert re.findall(r"router (\w+): the refusals of password", node.show()) == ["bad"]
