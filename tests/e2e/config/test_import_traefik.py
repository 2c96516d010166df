"""`aegisctl import traefik`: the imported file must respond as Traefik does with the originals."""

import contextlib
import json
import re
import ssl
from types import SimpleNamespace

import pytest

from harness.cases import traefik_cases
from harness.cases.traefik_generator import Visit
from harness.lab import wait_until
from harness.labs.traefik_lab import (Cases, container, differences, fetch, free_ports, labels,  # noqa: F401
                                      needs_traefik, run_import, servers, serving, traefik, tree_of, unexpected,
                                      web_container, write_conf)
from harness.peers.visitor import World, observe

QUIET = {"global": {"checkNewVersion": False, "sendAnonymousUsage": False}}
READS_ALL = {"providers": {"file": {"directory": "/etc/traefik"}}}  # the static file too


# --- the cases of test_labels.py, as files ---


def dynamic_of(cases):
    pairs = {}
    for s in cases.services:
        prefix, listed = f"http.services.{s.name}.loadBalancer", []
        for _, _, port, keys in s.servers(cases.servers):
            server = {"url": f"{keys.get('server.scheme', 'http')}://127.0.0.1:{port}"}
            listed.append(server | ({"weight": int(keys["server.weight"])} if "server.weight" in keys else {}))
        pairs |= {f"http.routers.{s.name}.service": s.name, **s.pairs(), f"{prefix}.servers": listed}
        pairs |= {f"{prefix}.{key}": value for key, value in s.balancer.items() if not key.startswith("server.")}
    certificate = {"certFile": str(cases.servers.cert), "keyFile": str(cases.servers.key)}
    return tree_of(pairs) | {"tls": {"certificates": [certificate]}}


def as_yaml(value, indent=""):
    if isinstance(value, dict) and value:
        return "".join(f"\n{indent}{json.dumps(key) if key.isdigit() else key}: {as_yaml(item, indent + '  ')}"
                       for key, item in value.items())  # Traefik needs quotes around a number as a key
    if isinstance(value, list):
        return "".join(f"\n{indent}- {as_yaml(item, indent + '  ').lstrip()}" for item in value)
    return json.dumps(value)


def as_toml(table, path=()):
    def is_nested(value):
        return isinstance(value, dict) or isinstance(value, list) and isinstance(value[0], dict)

    text = "".join(f"{key} = {json.dumps(value)}\n" for key, value in table.items() if not is_nested(value))
    for key in filter(lambda key: is_nested(table[key]), table):
        header = ".".join((*path, key))
        if isinstance(table[key], dict):
            text += f"[{header}]\n{as_toml(table[key], (*path, key))}"
        else:
            text += "".join(f"[[{header}]]\n{as_toml(item, (*path, key))}" for item in table[key])
    return text


def static_of(ports):
    names = {"http": "web", "alt": "alt", "https": "websecure"}
    entry_points = {names[key]: {"address": f"127.0.0.1:{port}"} for key, port in ports.items()}
    return QUIET | {"entryPoints": entry_points, "providers": {"file": {"filename": "dynamic.yml"}}}


@pytest.fixture(scope="module")
def run(servers, tmp_path_factory):  # noqa: F811
    folder, ports = tmp_path_factory.mktemp("import"), free_ports("http", "alt", "https")
    cases = Cases(servers, traefik_cases.RULES, traefik_cases.MIDDLEWARE, traefik_cases.SERVICES, traefik_cases.CLOSED)
    # A named middleware sends HSTS over plain HTTP too, where browsers ignore it.
    cases.probes = [probe for probe in cases.probes if probe.case != "hsts-plain"]
    dynamic = dynamic_of(cases)
    result = run_import(folder, {"traefik.yml": as_yaml(static_of(ports)), "dynamic.yml": as_yaml(dynamic)})
    with serving(folder, result.stdout):
        return SimpleNamespace(folder=folder, ports=ports, cases=cases, dynamic=dynamic, result=result,
                               results=cases.run(ports))


def test_imported_files_give_the_expected_responses(run):
    assert not (wrong := unexpected(run.cases.probes, run.results)), wrong


def test_only_the_unsupported_cases_differ(run):
    reported = re.findall(r"dynamic\.yml:\d+: differs: (?:http\.\w+\.|router )([\w-]+?)-[ab]\b", run.result.stderr)
    closed = {probe.case for probe in run.cases.probes if probe.reason}
    assert set(reported) == closed | {"syntax-error", "entry-point-unknown", "rate-by-header"}
    assert run.result.returncode == 1


@needs_traefik
def test_traefik_gives_the_same_responses(run, tmp_path):
    ports = free_ports("http", "alt", "https")
    # Traefik rejects the whole file because of the misspelt option.
    (tmp_path / "dynamic.yml").write_text(as_yaml(run.dynamic).replace("sourceRanges", "sourceRange"))
    (tmp_path / "traefik.yml").write_text(as_yaml(static_of(ports)))
    with traefik(tmp_path, ports, "--configFile=traefik.yml", ready=["alt://host.test/", "https://tls.test/"]):
        theirs = run.cases.run(ports)
    assert not (different := differences(run.cases.probes, run.results, theirs)), different


def settings(text):
    return [line for line in text.splitlines() if not line.strip().startswith("#")]


@pytest.mark.parametrize("suffix, spell", [("toml", as_toml), ("yml", as_yaml)])
@pytest.mark.parametrize("change", ["crlf", "bom", "tabs", "wide tabs"])
def test_format_and_spelling_change_nothing(run, tmp_path, suffix, spell, change):
    def respell(text):
        if "tabs" in change:
            width = 2 if change == "tabs" else 4
            text = re.sub(f"(?m)^( {{{width}}})+", lambda m: "\t" * (len(m[0]) // width), text)
            return re.sub(r"(?m)^(\S+) = ", "\t\\1\t=\t", text)
        return text.replace("\n", "\r\n") if change == "crlf" else "\ufeff" + text

    trees = {"traefik": static_of(run.ports), "dynamic": run.dynamic}
    files = {f"{name}.{suffix}": respell(spell(tree)) for name, tree in trees.items()}
    assert settings(run_import(tmp_path, files).stdout) == settings(run.result.stdout)


# --- a whole site ---

STATIC = """
[global]
checkNewVersion = false
sendAnonymousUsage = false

[entryPoints.web]
address = "127.0.0.1:{http}"
http.redirections.entryPoint = {{ to = "websecure", scheme = "https" }}

[entryPoints.websecure]
address = "127.0.0.1:{https}"
asDefault = true
forwardedHeaders.trustedIPs = ["127.0.0.1/8"]
transport.respondingTimeouts.idleTimeout = "7m"
http = {{ middlewares = ["secure@file"], tls = {{}} }}

[entryPoints.db]
address = "127.0.0.1:{db}"

[providers]
file.filename = "dynamic.yml"
docker = {{ endpoint = "tcp://127.0.0.1:{engine}", network = "net", exposedByDefault = false }}
"""
DYNAMIC = """
tls:
  stores:
    default:
      defaultCertificate: {{certFile: "{cert}", keyFile: "{key}"}}
  options:
    mtls:
      clientAuth: {{caFiles: ["{cert}"], clientAuthType: RequireAndVerifyClientCert}}
http:
  routers:
    split: &router
      rule: Host(`split.test`)
      service: split
    failover: {{<<: *router, rule: 'Host(`failover.test`)', service: failover}}
    private: {{<<: *router, rule: 'Host(`lab.test`)', service: a, tls: {{options: mtls}}}}
    inner.tls: {{rule: 'Host(`status.rbnk.uk`)', service: tls}}
    base: {{rule: 'Host(`base.test`)', service: base}}
    container: {{rule: 'Host(`file.test`)', service: app@docker}}
  middlewares:
    secure:
      headers: {{frameDeny: true}}
    tag:
      headers: {{customRequestHeaders: {{X-A: '{{{{ env "SITE_TAG" }}}}'}}}}
  serversTransports:
    lab: {{serverName: lab.test, rootCAs: ["{cert}"], disableHTTP2: true}}
    insecure: {{insecureSkipVerify: true}}
  services:
    a: {{loadBalancer: {{servers: [url: "http://127.0.0.1:{a}"]}}}}
    b: {{loadBalancer: {{servers: [url: "http://127.0.0.1:{b}/ignored"]}}}}
    base: {{loadBalancer: {{servers: [{{url: "http://127.0.0.1:{b}/base", preservePath: true}}]}}}}
    tls: {{loadBalancer: {{serversTransport: lab, servers: [url: "https://127.0.0.1:{tls}"]}}}}
    sick: {{loadBalancer: {{healthCheck: {{path: /health, interval: 1s, timeout: 1m}},
                           servers: [url: "http://127.0.0.1:{sick}"]}}}}
    split: {{weighted: {{services: [{{name: a, weight: 1}}, {{name: b, weight: 0}}]}}}}
    failover: {{failover: {{service: sick, fallback: spare}}}}
    spare: {{loadBalancer: {{healthCheck: {{path: /health, interval: 1s, timeout: 1m}},
                            servers: [url: "http://127.0.0.1:{b}"]}}}}
tcp:
  routers:
    aegis:
      rule: HostSNI(`aegisagent.ai`) || HostSNI(`*.aegisagent.ai`) || HostSNI(`*.rbnk.uk`)
      service: aegis
      tls:
        passthrough: true
    ends: {{rule: 'HostSNI(`ends.test`)', service: plain, tls: {{}}}}
    vpn: {{rule: 'HostSNI(`vpn.test`)', service: aegis, middlewares: [vpn], tls: {{passthrough: true}}}}
    db: {{rule: 'HostSNI(`*`)', service: plain, entryPoints: [db]}}
  middlewares:
    vpn: {{ipAllowList: {{sourceRange: [100.64.0.0/10]}}}}
  services:
    aegis: {{loadBalancer: {{servers: [address: "127.0.0.1:{aegis}"]}}}}
    plain: {{loadBalancer: {{servers: [address: "127.0.0.1:{a}"]}}}}
"""


@pytest.mark.parametrize("proxy", ["aegislb", pytest.param("traefik", marks=needs_traefik)])
def test_site_with_containers_and_a_shared_port(tmp_path, servers, proxy, monkeypatch):  # noqa: F811
    monkeypatch.setenv("SITE_TAG", "from the environment")
    ports = free_ports("http", "https", "db")
    engine = servers.engine([
        web_container("app", servers.add("app"), "routers.app.middlewares=tag@file"),
        web_container("self", servers.add("self", tls=True), "services.self.loadbalancer.server.scheme=https",
                      "services.self.loadbalancer.serverstransport=insecure@file"),
        container("tcp", labels("enable=true", "tcp.routers.t.rule=HostSNI(`tcp.test`)",
                                "tcp.routers.t.tls.passthrough=true",
                                f"tcp.services.t.loadbalancer.server.port={servers.add('tcp', tls=True)}")),
    ])
    own = {name: servers.add(name, name in ("tls", "aegis")) for name in ("a", "b", "sick", "tls", "aegis")}
    result = run_import(tmp_path, {"traefik.toml": STATIC.format(engine=engine.port, **ports),
                                   "dynamic.yml": DYNAMIC.format(cert=servers.cert, key=servers.key, **own)})
    assert result.returncode == 0, result.stderr
    assert 'idle = "7m"; silence = "1d";' in result.stdout
    expected = {
        "split": "a", "failover": "b", "base": "b", "file": "app", "app": "app", "self": "self", "tcp": "tcp",
        "ends": "a", "vpn": None, "lab": None, "aegisagent.ai": "aegis", "code.aegisagent.ai": "aegis",
        "x.rbnk.uk": "aegis", "status.rbnk.uk": "tls",
    }

    def served():
        hosts = {name: name if "." in name else f"{name}.test" for name in expected}
        return {name: fetch(ports, f"https://{host}/").get("server") for name, host in hosts.items()}

    ours = proxy == "aegislb"
    with serving(tmp_path, result.stdout) if ours else traefik(tmp_path, ports, "--configFile=traefik.toml", ready=[]):
        with contextlib.suppress(AssertionError):
            wait_until(lambda: served() == expected, 60, "containers and health checks")
        assert served() == expected
        app = fetch(ports, "https://app.test/", headers=["X-Forwarded-For: 192.0.2.1"])
        assert (app[">X-A"], app[">X-Forwarded-For"], app["<X-Frame-Options"]) == (
            "from the environment", "192.0.2.1, 127.0.0.1", "DENY")
        assert fetch(ports, "https://base.test/x")["path"] == "/base/x"
        redirect = fetch(ports, "app.test/a?b")
        assert (redirect["status"], redirect["<Location"]) == (301, f"https://app.test:{ports['https']}/a?b")
        assert fetch(ports, "db://any/")["server"] == "a"
        client = ssl.create_default_context(cafile=servers.cert)
        client.load_cert_chain(servers.cert, servers.key)
        assert fetch(ports, "https://lab.test/", context=client)["server"] == "a"


# --- reports ---

COMPOSE = """
services:
  whoami: {image: traefik/whoami}
  proxy:
    image: "${IMAGE_UNSET:-traefik:v3.1}"
    command:
      - --entrypoints.web.address=:80
      - --entrypoints.web.http.redirections.entrypoint.to=websecure
      - --entrypoints.websecure.address=:${HTTPS_PORT:-443}
      - --entrypoints.websecure.http.tls.certresolver=le
      - --entrypoints.websecure.http.tls.domains[0].main=example.org
      - --entrypoints.websecure.http.tls.domains[0].sans=www.example.org
      - --providers.docker
      - --providers.docker.endpoint=unix://FOLDER/docker.sock
      - --certificatesresolvers.le.acme.email=${MAIL}
      - --certificatesresolvers.le.acme.caserver=https://127.0.0.1:9/dir
      - --certificatesresolvers.le.acme.tlschallenge=true
"""


def test_flags_in_a_compose_file(tmp_path):
    result = run_import(tmp_path, {"compose.yml": COMPOSE.replace("FOLDER", str(tmp_path))}, MAIL="ops@example.org")
    assert result.returncode == 0, result.stderr
    write_conf(tmp_path, result.stdout)
    text = "".join("".join(settings(result.stdout)).split())
    for part in ('bind=["*:443"]', 'redirect={scheme="https";}', 'acme=(["example.org","www.example.org"])',
                 'email="ops@example.org"', 'challenge="tls-alpn-01"', "entrypoint_tls=true",
                 "exposed_by_default=true"):
        assert part in text


def site_with(pairs):
    """A site that imports with exit status 0, changed by the pairs."""
    return tree_of({
        "entryPoints.web.address": "127.0.0.1:80", "http.routers.r.rule": "Host(`a`)", "http.routers.r.service": "s",
        "http.routers.r.entryPoints": "web", SERVICE + "servers": [{"url": "http://192.0.2.1"}]} | pairs)


SERVICE, POINT, ROUTER, FIRST, SECOND = ("http.services.s.loadBalancer.", "entryPoints.web.", "http.routers.r.",
                                         "http.middlewares.first.", "http.middlewares.second.")
ONE, TWO = {ROUTER + "middlewares": "first"}, {ROUTER + "middlewares": "first,second"}
PROXIES = {POINT + "forwardedHeaders.trustedIPs": ["127.0.0.2"]}
DEPTH = {FIRST + "ipAllowList.sourceRange": "10.0.0.0/8,127.0.0.0/8", FIRST + "ipAllowList.ipStrategy.depth": 1}
ACME = "certificatesResolvers.le.acme."
DIFFERENCES = {
    "WebSockets cannot reach an h2c server": {SERVICE + "servers": [{"url": "h2c://192.0.2.1"}]},
    "weights are rounded": {SERVICE
                            + "servers": [{"url": "http://192.0.2.1", "weight": 1000}, {"url": "http://192.0.2.2"}]},
    "one interval applies": {SERVICE + "healthCheck": {"path": "/", "unhealthyInterval": "1h"}},
    "a redirect passes": {SERVICE + "healthCheck": {"path": "/", "followRedirects": True}},
    "failed connects count": {SERVICE + "passiveHealthCheck.maxFailedAttempts": 1},
    "refused without a PROXY header": {POINT + "proxyProtocol.trustedIPs": ["10.0.0.0/8"]},
    "only ambiguous paths": {POINT + "http.encodedCharacters.allowEncodedSlash": False},
    "always normalised": {POINT + "http.sanitizePath": False},
    "the limit is 64 KiB": {POINT + "http.maxHeaderBytes": 200000},
    "are always offered": {"tls.options.default.curvePreferences": ["CurveP521", "CurveP384"]},
    "use redirectScheme": ONE | {FIRST + "headers.sslRedirect": True},
    "only gzip": ONE | {FIRST + "compress.encodings": ["br"]},
    "counts them together": ONE
    | {FIRST + "inFlightReq": {"amount": 1, "sourceCriterion": {"requestHeaderName": "X-Key"}}},
    "does not see the X-Forwarded-Proto": TWO | {FIRST + "headers.customRequestHeaders.X-Forwarded-Proto": "https",
                                                 SECOND + "redirectScheme.scheme": "https"},
    "does not see the Accept-Encoding": TWO | {FIRST + "headers.customRequestHeaders.Accept-Encoding": "",
                                               SECOND + "compress": "true"},
    "needs forwardedHeaders.trustedIPs": ONE | DEPTH | {POINT + "forwardedHeaders.insecure": True},
    "would also apply": TWO | DEPTH | PROXIES | {SECOND + "rateLimit.average": 1},
    "/api/admin is rewritten to a path that another route protects": ONE | {
        FIRST + "stripPrefix.prefixes": "/api", SECOND + "ipAllowList.sourceRange": "10.0.0.0/8",
        "http.routers.admin": {"rule": "Host(`a`) && PathPrefix(`/admin`)", "service": "s", "middlewares": ["second"]}},
    "is rewritten to a path": ONE | {  # on a public route
        ROUTER + "rule": "Host(`a`) && PathPrefix(`/api`)", FIRST + "stripPrefix.prefixes": "/api",
        SECOND + "ipAllowList.sourceRange": "10.0.0.0/8",
        "http.routers.site": {"rule": "Host(`a`)", "service": "s", "middlewares": ["second"]}},
    "a POST is never": ONE | {FIRST + "retry": {"attempts": 2, "status": ["503"], "retryNonIdempotentMethod": True}},
    "retry.status applies only": {FIRST + "retry": {"attempts": 2, "status": ["503"]},
                                  POINT + "http.middlewares": "first@file"},
    "second has its 401 replaced": TWO | {
        FIRST + "forwardAuth": {"address": "http://127.0.0.1:9/", "authSigninURL": "/in"},
        SECOND + "forwardAuth.address": "http://127.0.0.1:9/other"},
    "one Redis server": TWO | {FIRST + "rateLimit": {"average": 1, "redis": {"endpoints": ["127.0.0.1:9"]}},
                               SECOND + "rateLimit": {"average": 1, "redis": {"endpoints": ["127.0.0.2:9"]}}},
    "expands no variables": {ACME + "email": "${MAIL}", ACME + "tlsChallenge": {}},
}


@pytest.mark.parametrize("message", DIFFERENCES)
def test_a_change_in_traffic_gives_exit_status_1(tmp_path, message):
    result = run_import(tmp_path, {"all.yml": json.dumps(READS_ALL | site_with(DIFFERENCES[message]))})
    assert result.returncode == 1 and re.search(f"differs: .*{message}", result.stderr), result.stderr
    write_conf(tmp_path, result.stdout)


def test_routes_that_traefik_leaves_open_inherit_nothing(servers, tmp_path):  # noqa: F811
    ports = free_ports("http")
    routers = {"site": ("Host(`a`)", ["first"]), "api": ("Host(`a`) && PathPrefix(`/api`)", []),
               "names": ("Host(`b`) || Host(`c`)", []), "admin": ("Host(`b`) && PathPrefix(`/admin`)", ["first"])}
    site = site_with({POINT + "address": f"127.0.0.1:{ports['http']}", FIRST + "ipAllowList.sourceRange": "10.0.0.0/8",
                      SERVICE + "servers": [{"url": f"http://127.0.0.1:{servers.add('a')}"}]})
    site["http"]["routers"] = {name: {"rule": rule, "service": "s", "middlewares": used}
                               for name, (rule, used) in routers.items()}
    result = run_import(tmp_path, {"all.yml": json.dumps(READS_ALL | site)})
    assert result.returncode == 0 and result.stderr.count("has public = true") == 2, result.stderr
    expected = {"a/": 403, "a/api": 200, "b/": 200, "b/admin": 403, "b/Admin": 403, "c/admin": 200}
    with serving(tmp_path, result.stdout):
        assert {url: fetch(ports, url)["status"] for url in expected} == expected


def test_an_https_server_is_no_difference(tmp_path):
    site = site_with({SERVICE + "servers": [{"url": "https://192.0.2.1"}]})
    result = run_import(tmp_path, {"all.yml": json.dumps(READS_ALL | site)})
    assert result.returncode == 0 and re.search('note: .*protocol = "h2"', result.stderr), result.stderr


GENERATED = {
    ROUTER + "tls": {}, POINT + "address": "127.0.0.1:443",
    "certificatesResolvers.unused.acme": {"caServer": "https://127.0.0.1:9/unused", "tlsChallenge": {}},
    ACME + "caServer": "https://127.0.0.1:9/dir", ACME + "dnsChallenge.provider": "cloudflare",
    "tls.stores.default.defaultGeneratedCert": {"resolver": "le", "domain": {"main": "a.org", "sans": ["*.a.org"]}}}


@pytest.mark.parametrize("more, expected, status", [
    ({}, ['(["a.org","*.a.org"])'], 0),
    ({ROUTER + "tls": {"certResolver": "le"}}, ['(["a.org","*.a.org"])', "true"], 0),
    ({POINT + "http.tls": {"certResolver": "le", "domains": [{"main": "b.org"}]}},
     ['(["a.org","*.a.org"],["b.org"])'], 0),
    ({POINT + "http.tls": {"certResolver": "le"}}, ["true"], 0),
    ({POINT + "http.tls": {"certResolver": "le"}, ROUTER + "rule": "HostRegexp(`^x`)"}, ["true"], 1),
    ({"tls.stores.default.defaultCertificate": {"certFile": "/absent.pem"}}, [], 0)])
def test_the_generated_default_certificate_is_ordered(tmp_path, more, expected, status):
    site = site_with(GENERATED | {ROUTER + "rule": "Host(`x.b.org`)"} | more)
    result = run_import(tmp_path, {"all.yml": json.dumps(READS_ALL | site)})
    text = "".join("".join(settings(result.stdout)).split())
    assert (re.findall(r"acme=([^{;]*);", text), result.returncode) == (expected, status), result.stderr
    assert not expected or 'directory="https://127.0.0.1:9/dir"' in text
    assert "fails `aegislb -c`" not in result.stderr


def test_conflicting_files_give_exit_status_1(tmp_path):
    def report(second):
        return run_import(tmp_path, {"a.yml": json.dumps(READS_ALL | site_with({})),
                                     "b.yml": json.dumps(tree_of(second))})

    assert report({SERVICE + "servers": [{"url": "http://192.0.2.1"}]}).returncode == 0
    assert "differs: s: ignored" in report({SERVICE + "servers": [{"url": "http://192.0.2.2"}]}).stderr
    assert "only one static configuration" in report({"entryPoints.other.address": ":8080"}).stderr


@pytest.mark.parametrize("proxy", ["aegislb", pytest.param("traefik", marks=needs_traefik)])
def test_site_behind_a_proxy_and_nat(tmp_path, proxy):
    with contextlib.closing(World(tmp_path)) as world:
        ports = free_ports("http")
        tree = site_with(ONE | DEPTH | PROXIES | {
            POINT + "address": f"127.0.0.1:{ports['http']}", SERVICE + "sticky.cookie.name": "lb",
            SERVICE + "servers": [{"url": f"http://127.0.0.1:{world.ports['a']}"}]})
        static = QUIET | {"entryPoints": tree.pop("entryPoints"), "providers": {"file": {"filename": "dynamic.yml"}}}
        result = run_import(tmp_path, {"traefik.yml": json.dumps(static), "dynamic.yml": json.dumps(tree)})
        assert result.returncode == 0, result.stderr

        def visit(source, *forwarded, host="a"):
            headers = [("X-Forwarded-For", value) for value in forwarded]
            return observe(world, Visit(ports["http"], host, headers=headers, source=source))

        with (serving(tmp_path, result.stdout) if proxy == "aegislb"
              else traefik(tmp_path, ports, "--configFile=traefik.yml", ready=["a/"])):
            assert visit("127.0.0.2", "192.0.2.1, 10.1.1.1")["status"] == 200
            for refused in (["127.0.0.2"], ["127.0.0.2", "10.1.1.1, 192.0.2.1"], ["127.0.0.2", "10.1.1.1", "192.0.2.1"],
                            ["127.0.0.3"], ["127.0.0.3", "10.1.1.1"]):
                assert visit(*refused)["status"] == 403, refused
            assert [visit("127.0.0.2", "10.1.1.1", host=host)[">x-forwarded-port"] for host in ("a", "a:81")] == ["80",
                                                                                                                  "81"]
            assert visit("127.0.0.2", "10.1.1.1")["<set-cookie"].split("; ")[1:] == ["Path=/"]


def test_options_that_the_comparison_cannot_run(tmp_path, servers):  # noqa: F811
    dns = {"provider": "cloudflare", "resolvers": ["127.0.0.1:53"], "delayBeforeCheck": "1s",
           "disablePropagationCheck": False, "propagation": {"delayBeforeChecks": "20m", "disableChecks": True}}
    account = {"email": "ops@example.org", "caServer": "https://127.0.0.1:9/dir", "caCertificates": [str(servers.cert)],
               "keyType": "EC384", "profile": "shortlived", "storage": "acme.json", "certificatesDuration": 72,
               "eab": {"kid": "key", "hmacEncoded": "c2VjcmV0"}, "httpChallenge": {"entryPoint": "web"},
               "dnsChallenge": dns}
    result = run_import(tmp_path, {"all.yml": json.dumps(site_with({
        "certificatesResolvers.le.acme": account, POINT + "address": ":443", POINT + "http.tls.certResolver": "le",
        POINT + "http3.advertisedPort": 443, POINT + "transport.lifeCycle.graceTimeOut": "9s",
        "serversTransport.forwardingTimeouts.responseHeaderTimeout": "8s"}))})
    text = "".join("".join(settings(result.stdout)).split())
    for part in ('key_type="ec384"', 'profile="shortlived"', 'key_id="key"', f'ca="{servers.cert}"', 'quic=true',
                 'directory="https://127.0.0.1:9/dir"', 'nameservers=["127.0.0.1:53"]', 'propagation_delay="20m"',
                 "propagation_timeout=", 'graceful_stop="9s"', 'response="8s"'):
        assert part in text


def test_middleware_options_that_only_a_file_may_set(tmp_path, servers):  # noqa: F811
    tls = {"ca": str(servers.cert), "cert": str(servers.cert), "key": str(servers.key)}
    redis = {"endpoints": ["127.0.0.1:9"], "username": "lb", "password": "secret", "db": 2, "readTimeout": "1s",
             "poolSize": 5, "dialTimeout": "1s", "tls": tls}
    result = run_import(tmp_path, {"all.yml": json.dumps(READS_ALL | site_with(TWO | {
        FIRST + "forwardAuth": {"address": "https://127.0.0.1:9/", "tls": tls},
        SECOND + "rateLimit": {"average": 1, "redis": redis}}))})
    assert result.returncode == 0, result.stderr
    text = "".join("".join(settings(result.stdout)).split())
    assert text.count(f'tls={{ca="{servers.cert}";certificate="{servers.cert}";key="{servers.key}";}}') == 2
    for part in ('store="redis"', 'address="127.0.0.1:9";user="lb";password="secret";database=2;', 'timeout="1s"',
                 'on_failure="deny"'):
        assert part in text


@needs_traefik
def test_a_query_that_selects_a_guard_closes_its_router(tmp_path):
    ports = free_ports("http")
    static = QUIET | {"entryPoints": {"web": {"address": f"127.0.0.1:{ports['http']}"}},
                      "providers": {"file": {"filename": "dynamic.yml"}}}
    routers = {"guarded": {"rule": "Host(`a`) && Query(`x`, `1`)", "middlewares": ["staff"],
                           "service": "noop@internal"},
               "open": {"rule": "Host(`a`) || Host(`b`)", "service": "noop@internal"}}
    dynamic = {"http": {"middlewares": {"staff": {"ipAllowList": {"sourceRange": ["192.0.2.7"]}}}, "routers": routers}}
    result = run_import(tmp_path, {"traefik.yml": as_yaml(static), "dynamic.yml": as_yaml(dynamic)})
    assert result.returncode == 1 and "differs: router guarded: its Query decides" in result.stderr
    with traefik(tmp_path, ports, "--configFile=traefik.yml", ready=["b/"]):
        assert [fetch(ports, url)["status"] for url in ("a/?a=1;x=1", "b/")] == [403, 418]
    with serving(tmp_path, result.stdout):
        assert [fetch(ports, url)["status"] for url in ("a/?a=1;x=1", "b/")] == [503, 418]


def test_unusable_middleware_on_an_entry_point_closes_it(tmp_path, servers):  # noqa: F811
    ports = free_ports("http")
    static = {"entryPoints": {"web": {"address": f"127.0.0.1:{ports['http']}", "http": {"middlewares": ["ban@file"]}}}}
    dynamic = {"http": {"middlewares": {"ban": {"plugin": {"crowdsec": {"enabled": True}}}},
                        "routers": {"a": {"rule": "Host(`a`)", "service": "noop@internal"}}}}
    result = run_import(tmp_path, {"traefik.yml": as_yaml(static), "dynamic.yml": as_yaml(dynamic)})
    assert result.returncode == 1
    assert "dynamic.yml:7: differs: http.middlewares.ban.plugin: plugins are not" in result.stderr
    with serving(tmp_path, result.stdout):
        assert fetch(ports, "a/")["status"] == 503


@pytest.mark.parametrize("name, plugin, is_crowdsec", [
    ("ban", {"crowdsec-bouncer-traefik-plugin": {"enabled": True}}, True),
    ("ban", {"bouncer": {"CrowdsecLapiKey": "hunter2"}}, True),
    ("crowdsec", {"bouncer": {"enabled": True}}, True),
    ("ban", {"geoblock": {"enabled": True}}, False)])
def test_crowdsec_bouncer_points_to_the_manual_and_stays_closed(tmp_path, name, plugin, is_crowdsec):
    ports = free_ports("http")
    dynamic = {"http": {
        "middlewares": {name: {"plugin": plugin}, "crowdsec-headers": {"headers": {"frameDeny": True}}},
        "routers": {"a": {"rule": "Host(`a`)", "service": "noop@internal", "middlewares": [name]}}}}
    result = run_import(tmp_path, {"traefik.yml": as_yaml(static_of(ports)), "dynamic.yml": as_yaml(dynamic)})
    assert result.returncode == 1 and "plugins are not supported" in result.stderr
    assert ("doc/crowdsec.md" in result.stderr) == is_crowdsec and "hunter2" not in result.stderr
    with serving(tmp_path, result.stdout):
        assert fetch(ports, "a/")["status"] == 503


@pytest.mark.parametrize("module, is_crowdsec", [
    ("github.com/maxlerebourg/crowdsec-bouncer-traefik-plugin", True), ("github.com/PascalMinder/geoblock", False)])
def test_declared_crowdsec_plugin_points_to_the_manual(tmp_path, module, is_crowdsec):
    plugins = {"experimental": {"plugins": {"bouncer": {"moduleName": module, "version": "v1.4.2"}}}}
    result = run_import(tmp_path, {"traefik.yml": as_yaml(static_of(free_ports("http")) | plugins)})
    assert "there are no plugins" in result.stderr and ("doc/crowdsec.md" in result.stderr) == is_crowdsec


def test_text_cannot_inject_settings(tmp_path, servers):  # noqa: F811
    ports, evil = free_ports("http"), '"; }; } ); user = "evil"; x = ( { y = { z = "${HOME}\\'
    name = f"{evil}\n@include \"/absent\"\n"
    dynamic = {"http": {
        "routers": {name: {"rule": "Host(`a`)", "service": "s" + evil, "middlewares": ["m" + evil]}},
        "middlewares": {"m" + evil: {"headers": {"customRequestHeaders": {"X-A": evil}}}},
        "services": {"s" + evil: {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{servers.add('a')}"}]}}}}}
    result = run_import(tmp_path, {"all.yml": json.dumps(static_of(ports) | dynamic)})
    with serving(tmp_path, result.stdout):
        assert fetch(ports, "a/")[">X-A"] == evil


@pytest.mark.parametrize("name, text, error", [
    ("a.yml", "http:\n  routers: [\n", "a.yml:3: error: invalid YAML"),
    ("a.yml", "http:\n  a: 1\n  a: 2\n", 'a.yml:3: error: "a" is set twice'),
    ("a.yml", "http:\n  a: *b\n", "a.yml:2: error: found *b"),
    ("a.yml", "http:\n  a: '{{ env \"UNSET_NAME\" }}'\n", 'a.yml:2: error: env "UNSET_NAME"'),
    ("a.yml", "http:\n{{ range $i := until 3 }}\n  a: 1\n", "of Go templates"),
    ("a.yml", "a0: &a0 [x, x]\n" + "".join(f"a{i + 1}: &a{i + 1} [*a{i}, *a{i}]\n" for i in range(25)),
     "100000 values"),
    ("a.yml", "[" * 100, "levels of nesting"),
    ("a.yml", "http:\n  a:\n\tb: 1\n    c: 2\n", "with spaces, not tabs"),
    ("a.yml", "", "found no entryPoints"),
    ("a.toml", "[http]\nrule = Host(`a`)\n", 'a.toml:2: error: invalid TOML: found "Host(`a`)"'),
    ("a.toml", "[http]\n\n[http]\n", 'a.toml:3: error: "http" is already set in line 1'),
    ("a.toml", "[frontends]\n", "Traefik 1"),
], ids=range(12))
def test_unusable_input(tmp_path, name, text, error):
    result = run_import(tmp_path, {name: text})
    assert (result.returncode, result.stdout) == (1, "")
    assert error in result.stderr


@pytest.mark.parametrize("key", ["disableANSChecks", "requireAllRNS"])
def test_other_propagation_checks_are_reported(tmp_path, key):
    def report(value):
        acme = {"email": "ops@example.org", "dnsChallenge": {"provider": "cloudflare", "propagation": {key: value}}}
        static = {"entryPoints": {"web": {"address": ":443", "http": {"tls": {"certResolver": "le"}}}},
                  "certificatesResolvers": {"le": {"acme": acme}}, "providers": {"docker": {}}}
        return run_import(tmp_path, {"traefik.yml": json.dumps(static)}).stderr.lower()

    assert key.lower() in report(True) and key.lower() not in report(False)


@pytest.mark.parametrize("provider, program, advice", [
    ("route53", "/usr/share/aegislb/acme-sh-hook", "acme-sh-hook.*/etc/aegislb/acme-sh.conf"),
    ("exec", "/etc/aegislb/dns-hook", "EXEC_PATH")])
def test_other_dns_providers_get_a_hook(tmp_path, provider, program, advice):
    static = {"entryPoints": {"websecure": {"address": ":443"}}, "providers": {"docker": {}},
              "certificatesResolvers": {"le": {"acme": {"dnsChallenge": {"provider": provider}}}}}
    result = run_import(tmp_path, {"traefik.yml": json.dumps(static)})
    assert f'"{program}"' in result.stdout
    assert re.search(advice, result.stderr)


def test_passthrough_without_named_entry_points_needs_no_certificate(tmp_path):
    tcp = {"routers": {"a": {"rule": "HostSNI(`a.test`)", "tls": {"passthrough": True}, "service": "a"}},
           "services": {"a": {"loadBalancer": {"servers": [{"address": "127.0.0.1:9443"}]}}}}
    static = {"entryPoints": {"web": {"address": ":80"}, "websecure": {"address": ":443"}}, "tcp": tcp} | READS_ALL
    result = run_import(tmp_path, {"traefik.yml": json.dumps(static)})
    assert result.returncode == 0, result.stderr
    assert re.findall(r'mode *= "(\w+)"', result.stdout) == ["http", "passthrough"]
    write_conf(tmp_path, result.stdout)
