"""No output contains a credential from a label or from the configuration."""

import re
import subprocess
import urllib.request

import pytest

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.discovery_lab import free_port, node  # noqa: F401
from harness.peers.docker_mock import Docker

SECRET = "hunter2"
TOKEN = SECRET * 5
AUTH = "http.middlewares.NAME.forwardauth.address"
HEADER = "http.middlewares.NAME.headers.customrequestheaders"
RULE = "http.routers.NAME.rule"

LABELS = [
    f"{AUTH}=http://u:{SECRET}@127.0.0.1:1/",
    f"{AUTH}=http://u:{SECRET * 30}/#@127.0.0.1:1/",
    f"{AUTH}=u:{SECRET}@127.0.0.1:1",
    f"{AUTH}=http://127.0.0.1:1/verify?k={SECRET}",
    f"{AUTH}=ftp://127.0.0.1:1/verify?k={SECRET}",
    f"{HEADER}.Authorization=Bearer {SECRET}",
    f"{HEADER}.X-Api-Key={SECRET}\n{SECRET}",
    f"{HEADER}.X-Api-Key=a${SECRET}",
    f"http.middlewares.NAME.basicauth.users=ann:{SECRET}",
    f"http.middlewares.NAME.basicauth.usersfile=ann:$2y$05${SECRET}",
    f"http.services.NAME.loadbalancer.server.url=http://u:{SECRET}@127.0.0.1:1",
    f"http.services.NAME.loadbalancer.server.port=http://u:{SECRET}@127.0.0.1:1",
    f"http.services.NAME.loadbalancer.healthcheck.path=/a b?token={SECRET}",
    f"http.services.NAME.loadbalancer.healthcheck.path=/?token={SECRET}",
    f"http.services.NAME.loadbalancer.healthcheck.headers.X-Token={SECRET}\n{SECRET}",
    f"{RULE}=Host(`NAME.test`) && Header(`X-Token`, `{SECRET}`)",
    f"{RULE}=Host(`NAME.test`) && Query(`key`, `{SECRET}`)",
    f"{RULE}=Host(`NAME.test`) && HeaderRegexp(`X-Token`, `({SECRET}`)",
    f"{RULE}=Host(`NAME.test`) && Header(`X-Token`, `{SECRET}`) && Unknown(`a`)",
    f"{RULE}=Host(`not a host`) && Header(`X-Token`, `{SECRET}`)",
]


def test_secrets_in_labels_stay_hidden(node, tmp_path):  # noqa: F811
    docker, port = Docker(tmp_path / "docker.sock"), free_port()
    names = [f"c{i}" for i in range(len(LABELS))]
    for name, label in zip(names, LABELS, strict=True):
        lines = [f"{RULE}=Host(`NAME.test`)", label, *["http.routers.NAME.middlewares=NAME"] * ("middlewares" in label)]
        docker.come(name, 1, **dict(line.replace("NAME", name).split("=", 1) for line in lines))
    http = f'http = {{ bind = "127.0.0.1:{port}"; allow = ["127.0.0.1"]; }};'
    node.conf.write_text(node.conf.read_text().replace("status = {", "status = { " + http))
    node.begin()
    wait_until(lambda: "c0.test -> closed" in node.show(), what="the routes")
    wait_until((tmp_path / "state" / "discovered.conf").exists, what="the saved routes")

    commands = re.findall(r"^\s*(show [a-z]+)", node.ctl("help").stdout, re.M)
    assert {"show routes", "show discovery", "show problems"} <= set(commands)
    commands.remove("show trace")  # waits for a connection
    commands += [f"{command} json" for command in commands] + ["reload", "status"]
    commands += [f"{command} {name}.test" for command in ("explain", "diagnose") for name in names]
    outputs = {command: str(node.ctl(*command.split())) for command in commands}
    for path in ("metrics", *(f"api/v1/{page}" for page in ("routes", "problems", "events", "health", "stat"))):
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}") as response:
            outputs[path] = response.read().decode()
    outputs |= {"log": node.said(), "--explain": run(node.conf, "--explain", "c3.test")}

    assert 'found "http://***@127.0.0.1:1/"' in outputs["log"] and "verify?k=***" in outputs["--explain"]
    assert not {name: re.findall(f".*{SECRET}.*", text) for name, text in outputs.items() if SECRET in text}


def run(conf, *arguments):
    result = subprocess.run([AEGISLB, "-f", conf, *arguments], capture_output=True, text=True)
    return result.stdout + result.stderr


@pytest.mark.parametrize("route, top", [
    (f'forward_auth = {{ url = "http://u:{SECRET}@127.0.0.1:1/"; }};', ""),
    (f'forward_auth = "http://u:{SECRET}@127.0.0.1:1/";', ""),
    (f'forward_auth = {{ url = "http://u:{SECRET * 30}@127.0.0.1:1/" = }};', ""),
    (f'auth = {{ users = "ann:$2y$05${SECRET}"; }};', ""),
    (f'headers = {{ request_set = ["X-Api-Key: {SECRET}"]; }};', ""),
    (f'headers = {{ request_set = {{ name = "X-Api-Key"; value = "a${SECRET} $host"; }}; }};', ""),
    (f'headers = {{ request_set = {{ X-Api-Key = {SECRET}; }}; }};', ""),
    (f'headers = {{ request_set = {{ name = "X-Api-Key"; template = "{SECRET}{{x"; }}; }};', ""),
    (f'headers = {{ request_set = {{ name = "X-Api-Key"; value = {SECRET}; }}; }};', ""),
    (f'match = {{ cookie = {{ name = "session"; value = "{SECRET}"; }}; }};', ""),
    ("", f'redis = "redis://:{SECRET}@127.0.0.1:1";'),
    ("", f'redis = {{ address = "unix://:{SECRET}@/missing.sock"; }};'),
    ("", f'alerts = {{ targets = ["https://127.0.0.1:1/api/webhooks/1/{TOKEN}"]; }};'),
    ("", f'alerts = {{ targets = ({{ type = "discord"; url_file = "https://127.0.0.1:1/1/{TOKEN}"; }}); }};'),
    ("", f'discovery = {{ docker = {{ entrypoint = "web"; socket = "tcp://u:{SECRET}@127.0.0.1:1"; }}; }};'),
])
def test_secrets_in_the_configuration_stay_hidden(tmp_path, route, top):
    conf = tmp_path / "test.conf"
    conf.write_text(f"""state_dir = "{tmp_path}"; backends = ();
        {top}
        listeners = ( {{ name = "web"; mode = "http"; bind = "127.0.0.1:1"; routes = ( {{
            {route}
            respond = {{ status = 200; }}; }} ); }} );""")
    output = run(conf, "-c") + run(conf, "--explain", f"a.test/ header=Cookie:session={SECRET}")
    assert SECRET not in output
    assert re.search(r'\*\*\*|near "(value|X-Api-Key)"|\.(template|value): ', output)
