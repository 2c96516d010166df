"""What an import from Traefik takes from the machine, and the commands that its report prints for the rest."""

import json
import os
import re
import shutil
import subprocess

import pytest

from harness.actors import AEGISCTL
from harness.lab import Machine, inside, ip, wait_until
from harness.labs import traefik_lab
from harness.labs.discovery_lab import Discovering
from harness.labs.traefik_lab import fetch, free_ports, run_import, serving, web_container

servers = traefik_lab.servers  # a fixture

WEB = {"entryPoints": {"web": {"address": ":80"}}, "providers": {"file": {"filename": "dynamic.yml"}}}
ACME = {"entryPoints": {"websecure": {"address": ":443", "http": {"tls": {"certResolver": "le"}}}},
        "providers": {"docker": {}},
        "certificatesResolvers": {"le": {"acme": {"storage": "/data/acme.json", "caServer": "https://127.0.0.1:9/dir",
                                                  "dnsChallenge": {"provider": "cloudflare"}}}}}


def compose(**service):
    return {"services": {"proxy": {"image": "traefik:v3", **service}, "nas": {"image": "nas"}}}


def imported(folder, **files):
    return run_import(folder, {f"{name}.yml": json.dumps(content, indent=1) for name, content in files.items()})


def commands(report):
    return re.findall(r"(?m)^    (.*)", report)


def copies(report):
    """Returns the source of each file that the commands copy."""
    return dict(re.findall(r"(?m)^    .* cat >(\S+); } <(.*)", report))


@pytest.fixture
def machine():
    """Has no DNS server, and no Docker bridge."""
    machine = Machine()
    with inside(machine):
        yield machine
    machine.end()


def site(url="http://127.0.0.1:9", auth=None):
    return {"http": {"routers": {"a": {"rule": "Host(`a.test`)", "service": "a", "middlewares": ["m"] * bool(auth)}},
                     "services": {"a": {"loadBalancer": {"servers": [{"url": url}]}}},
                     "middlewares": {"m": {"forwardAuth": {"address": auth}}} if auth else {}}}


@pytest.mark.parametrize("dynamic, key", [
    (site("http://app:80"), "servers[0].url"),
    (site("http://host.docker.internal:8443"), "servers[0].url"),
    (site("http://host.containers.internal:8443"), "servers[0].url"),
    (site(auth="http://authelia:9091/api/verify"), "forwardAuth.address"),
    (site(auth="http://authelia/"), "forwardAuth.address"),
    (site(auth="http://host.docker.internal:9091/"), "forwardAuth.address")])
def test_name_that_only_containers_resolve_differs(tmp_path, machine, dynamic, key):
    result = imported(tmp_path, traefik=WEB, dynamic=dynamic)
    assert result.returncode == 1
    assert re.search(rf"differs: \S*{re.escape(key)}: .*does not resolve", result.stderr), result.stderr


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "[::1]", "auth.example.org"])
def test_other_names_do_not_differ(tmp_path, machine, host):
    result = imported(tmp_path, traefik=WEB, dynamic=site(f"http://{host}:9", f"http://{host}:9/"))
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize("has_container", [False, True])
def test_short_name_of_this_machine_works_unless_a_container_has_it(tmp_path, machine, has_container):
    (tmp_path / "hosts").write_text("192.0.2.7 nas\n")
    imported(tmp_path, traefik=WEB, dynamic=site("http://nas:5000"), compose=compose())
    result = subprocess.run(
        ["unshare", "--mount", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "sh", AEGISCTL, "import",
         "traefik", "traefik.yml", "dynamic.yml", *["compose.yml"] * has_container],
        cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == has_container, result.stderr


@pytest.mark.parametrize("extra_hosts, address", [
    (["host.docker.internal:host-gateway"], "172.19.0.1"), (["host.docker.internal=192.0.2.5"], "192.0.2.5"),
    ({"host.docker.internal": "192.0.2.5"}, "192.0.2.5"), ([], "172.19.0.1")])
def test_docker_host_becomes_its_address(tmp_path, machine, extra_hosts, address):
    ip("link add docker0 type bridge")
    ip("address add 172.19.0.1/16 dev docker0")
    result = imported(tmp_path, traefik=WEB, dynamic=site("http://host.docker.internal:8443"),
                      compose=compose(extra_hosts=extra_hosts))
    assert result.returncode == 0, result.stderr
    assert f'address = "{address}:8443"' in result.stdout


@pytest.mark.parametrize("dynamic", [site("https://pve.lan:8006"), site(auth="http://pve.lan:9091/")])
def test_extra_host_that_must_keep_its_name_differs(tmp_path, machine, dynamic):
    result = imported(tmp_path, traefik=WEB, dynamic=dynamic, compose=compose(extra_hosts=["pve.lan:192.0.2.7"]))
    assert result.returncode == 1 and "does not resolve" in result.stderr


def test_socket_proxy_needs_no_docker_group(tmp_path):
    result = imported(tmp_path, traefik=ACME | {"providers": {"docker": {"endpoint": "tcp://socket-proxy:2375"}}})
    assert "discovery" in result.stdout and "usermod" not in result.stderr


# Like the install of uutils, this fails if the target exists and the source has no canonical path.
STRICT_INSTALL = """install() {
    for word; do from=${to-} to=$word; done
    [ ! -e "$to" ] || realpath -e "$from" >/dev/null || exit 1
    command install "$@"
}"""


def run_commands(folder, report, variable="CF_DNS_API_TOKEN"):
    """Runs the report's commands with stand-ins for Traefik, usermod, the package's user and /etc/aegislb."""
    script = "\n".join(commands(report)).replace("/etc/aegislb", str(folder)).replace("-o aegislb", "")
    with subprocess.Popen([shutil.which("cat")], stdin=subprocess.PIPE, env={variable: "a=b"}) as traefik:
        stand_ins = f'pidof() {{ echo {traefik.pid}; }}; usermod() {{ echo "$@"; }}; {STRICT_INSTALL}'
        return subprocess.check_output(["sh", "-ec", f"{stand_ins}\n{script}"], cwd="/", text=True,
                                       stderr=subprocess.STDOUT)


def test_commands_provide_the_token_the_certificates_and_the_group(tmp_path):
    data = tmp_path / "it's $(data)"
    data.mkdir()
    (data / "acme.json").write_text("{}")
    result = imported(tmp_path, traefik=ACME, compose=compose(
        volumes=["./other:/", f"./{data.name.replace('$', '$$')}:/data/:rw", "./other:/dat"]))
    assert result.returncode == 0, result.stderr
    assert 'import = "/etc/aegislb/acme.json"' in " ".join(result.stdout.split())
    assert result.stderr.splitlines()[-1].endswith(" 0 different")
    for _ in range(2):  # the second run finds the files
        assert run_commands(tmp_path, result.stderr) == "-aG docker aegislb\n"
    for name, content in {"acme.json": "{}", "cloudflare.token": "a=b\n"}.items():
        assert (tmp_path / name).read_text() == content
        assert (tmp_path / name).stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("environment, has_token", [
    (["CF_API_EMAIL=ops@example.org", "CF_API_KEY=s3cret"], False), (["CF_API_KEY", "CF_DNS_API_TOKEN="], False),
    ({"CLOUDFLARE_API_KEY_FILE": "/run/secrets/key"}, False), ({"CF_API_KEY": "${KEY}", "CF_DNS_API_TOKEN": ""}, False),
    (["CF_API_EMAIL=ops@example.org", "CF_DNS_API_TOKEN=s3cret"], True),
    (["CF_API_KEY=s3cret", "CLOUDFLARE_DNS_API_TOKEN=${SET_IN_DOT_ENV}"], True),
    ({"CF_API_KEY": "s3cret", "CF_DNS_API_TOKEN": None}, True),
    (["CF_API_KEY=s3cret", "CF_DNS_API_TOKEN_FILE=/run/secrets/cf"], True)])
def test_global_api_key_needs_a_new_token(tmp_path, environment, has_token):
    result = imported(tmp_path, traefik=ACME, compose=compose(environment=environment))
    assert result.returncode == (not has_token) and "s3cret" not in result.stdout + result.stderr
    assert bool(re.search("differs: .*create a Cloudflare API token", result.stderr)) != has_token
    assert ("cat >/etc/aegislb/cloudflare.token" in result.stderr) == ("put the value" in result.stderr) == has_token


def test_commands_say_when_traefik_has_no_token(tmp_path):
    """The importer cannot see the variables of an env_file or a systemd unit."""
    output = run_commands(tmp_path, imported(tmp_path, traefik=ACME).stderr, "CF_API_KEY")
    assert "create a Cloudflare API token" in output and not (tmp_path / "cloudflare.token").exists()


@pytest.mark.parametrize("volume", [{"type": "volume", "source": "certs", "target": "/data"}, "~/le:/data",
                                    "${SET_IN_DOT_ENV}/le:/data"])
def test_files_in_the_container_are_read_through_its_process(tmp_path, volume):
    result = imported(tmp_path, traefik=ACME, compose=compose(
        volumes=[volume], environment={"CF_DNS_API_TOKEN_FILE": "/run/secrets/cf"}))
    assert copies(result.stderr) == {"/etc/aegislb/cloudflare.token": "/proc/$(pidof traefik)/root/run/secrets/cf",
                                     "/etc/aegislb/acme.json": "/proc/$(pidof traefik)/root/data/acme.json"}


def site_with_files(folder):
    """Names a file in each kind of setting that takes one."""
    cert, key = f"{folder}/cert.pem", f"{folder}/key.pem"
    return traefik_lab.tree_of({
        "tls.certificates": [{"certFile": cert, "keyFile": key}],
        "tls.options.default.clientAuth": {"caFiles": [cert], "clientAuthType": "VerifyClientCertIfGiven"},
        "http.routers.a": {"rule": "Host(`a.test`)", "service": "a", "middlewares": ["login"], "tls": {}},
        "http.middlewares.login.basicAuth.usersFile": f"{folder}/users",
        "http.middlewares.sso.forwardAuth": {"address": "https://127.0.0.1:9/", "tls": {"ca": cert}},
        "http.serversTransports.t": {"rootCAs": [cert], "certificates": [{"certFile": cert, "keyFile": key}]},
        "http.services.a.loadBalancer": {"serversTransport": "t", "servers": [{"url": "https://127.0.0.1:9"}]}})


@pytest.fixture
def files(tmp_path, servers):
    folder = tmp_path / "files"
    folder.mkdir()
    for file in (servers.cert, servers.key):
        shutil.copy(file, folder)
    (folder / "users").write_text(traefik_lab.WORDS["USER"] + "\n")
    return folder


def import_with_files(folder, inside_container, *volumes):
    ports = free_ports("https")
    static = WEB | {"entryPoints": {"websecure": {"address": f"127.0.0.1:{ports['https']}"}}}
    result = imported(folder, traefik=static, dynamic=site_with_files(inside_container),
                      compose=compose(volumes=list(volumes)))
    assert result.returncode == 0, result.stderr
    return ports, result


def assert_login_works(folder, ports, text):
    with serving(folder, text):
        assert [fetch(ports, "https://a.test/", headers=headers)["status"]
                for headers in ([], [traefik_lab.WORDS["LOGIN"]])] == [401, 503]


@pytest.mark.parametrize("inside_container, volumes", [
    ("/etc/traefik/files", [".:/etc/traefik:ro"]),
    ("./in", ["./absent:/", "./files/:/in/"]),
    ("/in", [f"./files/{name}:/in/{name}" for name in ("cert.pem", "key.pem", "users")])])
def test_files_in_a_bind_mount_are_used_where_they_are(tmp_path, files, inside_container, volumes):
    if re.match("/(home|root)/", str(tmp_path)):
        pytest.skip("the temporary folder is hidden from the service")
    ports, result = import_with_files(tmp_path, inside_container, *volumes)
    assert f'"{files}/users"' in result.stdout and not commands(result.stderr)
    assert_login_works(tmp_path, ports, result.stdout)


def test_files_in_a_named_volume_are_copied(tmp_path, files):
    """The stand-in for Traefik has no container, so it sees the files under their own names."""
    ports, result = import_with_files(tmp_path, files, f"data:{files}")
    assert len(copies(result.stderr)) == 3 and str(files) not in result.stdout
    run_commands(tmp_path, result.stderr)
    assert_login_works(tmp_path, ports, result.stdout.replace("/etc/aegislb", str(tmp_path)))


@pytest.mark.parametrize("inside_container, volumes, source", [
    ("/in", ["/home/ann/my files:/in"], "'/home/ann/my files/users'"),
    ("/run/secrets", [], "/proc/$(pidof traefik)/root/run/secrets/users")])
def test_files_that_the_service_cannot_see_are_copied(tmp_path, inside_container, volumes, source):
    _, result = import_with_files(tmp_path, inside_container, *volumes)
    assert copies(result.stderr)[re.search(r'users = "(.*?)"', result.stdout)[1]] == source


@pytest.mark.parametrize("content", [None, "", "{}"])
def test_acme_json_is_imported_only_if_it_has_content(tmp_path, content):
    static = json.loads(json.dumps(ACME).replace("/data", str(tmp_path)))
    if content is not None:
        (tmp_path / "acme.json").write_text(content)
    result = imported(tmp_path, traefik=static)
    assert ("/etc/aegislb/acme.json" in result.stdout) == bool(content)
    assert any(os.fspath(tmp_path / "acme.json") in command for command in commands(result.stderr)) == bool(content)
    assert ("set acme.import" in result.stderr) != bool(content)


def test_plain_import_prints_no_command(tmp_path):
    assert "command" not in imported(tmp_path, traefik=WEB, dynamic=site()).stderr.replace("command line", "")


def test_prometheus_keeps_its_address(tmp_path):
    ports = free_ports("http", "status")
    result = imported(tmp_path, traefik={"entryPoints": {"metrics": {"address": f"127.0.0.1:{ports['http']}"}},
                                         "metrics": {"prometheus": {"entryPoint": "metrics"}}})
    assert result.returncode == 0, result.stderr
    assert '"192.168.0.0/16"' in result.stdout and "private networks" in result.stderr
    lb = Discovering(tmp_path)
    lb.conf.write_text(f'state_dir = "{tmp_path}/state";' + re.sub(r"(?m)^user\b.*", "", result.stdout).replace(
        ":8081", f":{ports['status']}").replace("http = {", f'socket = "{tmp_path}/socket"; http = {{'))
    lb.begin()
    try:
        url = f"http://127.0.0.1:{ports['http']}"
        wait_until(lambda: b"aegislb_" in subprocess.run(["curl", "-s", f"{url}/metrics"], capture_output=True).stdout,
                   what="the metrics")
        assert fetch(ports, "a.test/")["status"] == fetch(ports, "a.test/api/v1/bans")["status"] == 404
    finally:
        lb.end()


@pytest.mark.parametrize("prometheus, ports", [({"manualRouting": True}, ["8080:8080"]), ({}, ["80:80"]),
                                               ({}, None)])
def test_metrics_that_traefik_does_not_publish_stay_local(tmp_path, prometheus, ports):
    result = imported(tmp_path, traefik=WEB | {"metrics": {"prometheus": prometheus}}, dynamic=site(),
                      compose=compose(ports=ports))
    assert "status_page" not in result.stdout and "status.http" in result.stderr


@pytest.mark.parametrize("name", ["*.test", "*"])
@pytest.mark.parametrize("proxy", ["aegislb", pytest.param("traefik", marks=traefik_lab.needs_traefik)])
def test_container_keeps_its_host_below_a_passthrough_wildcard(tmp_path, servers, proxy, name):
    ports = free_ports("http", "https")
    engine = servers.engine([web_container("own", servers.add("own"), "routers.own.tls=true")])
    static = {"global": {"checkNewVersion": False, "sendAnonymousUsage": False},
              "entryPoints": {"web": {"address": f"127.0.0.1:{ports['http']}"},
                              "websecure": {"address": f"127.0.0.1:{ports['https']}"}},
              "providers": {"file": {"filename": "dynamic.yml"},
                            "docker": {"endpoint": f"tcp://127.0.0.1:{engine.port}", "network": "net"}}}
    result = imported(tmp_path, traefik=static, dynamic={
        "tls": {"certificates": [{"certFile": str(servers.cert), "keyFile": str(servers.key)}]},
        "http": {"routers": {"f": {"rule": "Host(`f.example`)", "service": "noop@internal", "tls": {},
                                   "entryPoints": ["websecure"]}}},
        "tcp": {"routers": {"rest": {"rule": f"HostSNI(`{name}`)", "entryPoints": ["websecure"], "service": "rest",
                                     "tls": {"passthrough": True}}},
                "services": {"rest": {"loadBalancer": {"servers": [
                    {"address": f"127.0.0.1:{servers.add('rest', tls=True)}"}]}}}}})
    assert result.returncode == 0, result.stderr
    with serving(tmp_path, result.stdout) if proxy == "aegislb" else traefik_lab.traefik(
            tmp_path, ports, "--configfile=traefik.yml", ready=[]):
        wait_until(lambda: fetch(ports, "https://own.test/").get("server") == "own", 90, "the container")
        wait_until(lambda: fetch(ports, "https://other.test/").get("server") == "rest", 90, "the other names")
