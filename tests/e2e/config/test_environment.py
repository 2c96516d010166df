"""Environment variables and secret files in the configuration."""
import contextlib
import os
import random
import shutil
import socket
import subprocess
import urllib.error
import urllib.request

import pytest

from harness import lab
from harness.actors import AEGISLB
from harness.labs.environment_lab import SECRET, control, process


def write_config(folder, routes="", extra=""):
    path = folder / "a.conf"
    path.write_text(f'''workers = ${{LB_WORKERS:-1}}; state_dir = "."; status = {{ socket = "s"; }}; {extra}
        listeners = ({{ name = "l"; mode = "http"; bind = "127.0.0.1:${{LB_PORT:-80}}"; routes = ({routes}); }});''')
    return path


def check(path, **variables):
    return subprocess.run([AEGISLB, "-c", "-f", path], env=os.environ | variables, capture_output=True, text=True)


@contextlib.contextmanager
def daemon(path, **variables):
    """Yields a function that returns the body of a path, or its error status."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]

    def get(target):
        try:
            return urllib.request.urlopen(f"http://127.0.0.1:{port}{target}", timeout=30).read().decode()
        except urllib.error.HTTPError as error:
            return error.code

    with open(path.parent / "log", "w") as log:
        with process([AEGISLB, "-f", path], env=os.environ | variables | {"LB_PORT": str(port)}, stderr=log):
            lab.wait_until(lambda: control(path.parent, "show version").returncode == 0, what="the status socket")
            yield get


def test_values_arrive_unchanged_and_quoted_text_stays_literal(tmp_path):
    rng = random.Random(1)
    pieces = ['"', "\\", "\n", "\r", "#", "/*", "${A}", "é", "\\x41", "; status = 500; ", '\n@include "x"\n', "}", "0"]
    variables = {f"V{i}": "".join(rng.choices(pieces, k=8)) for i in range(40)}
    bodies = {f"${name}": value for name, value in variables.items()} | {
        '"<" ${A} ">"': "<a>",
        "${A}${A} /* ${LB_UNSET} */": "aa",
        "${LB_UNSET:-x y:1}": "x y:1",
        "${EMPTY:-x}${EMPTY}${A:-x}${LB_UNSET:-}": "xa",
        '"$A ${A} ${1} $$ ${LB_UNSET} ${ $"': "$A ${A} ${1} $$ ${LB_UNSET} ${ $",
    }
    routes = ",".join(f'{{ path = "/{i}"; respond = {{ body = {body}; }}; }}' for i, body in enumerate(bodies))
    with daemon(write_config(tmp_path, routes), A="a", EMPTY="", **variables) as get:
        assert control(tmp_path, "reload").returncode == 0
        write_config(tmp_path, extra="node = ${LB_UNSET};")
        assert "a.conf:1: node: environment variable LB_UNSET is not set" in control(tmp_path, "reload").stdout
        assert [get(f"/{i}") for i in range(len(bodies))] == list(bodies.values())


@pytest.mark.parametrize("setting, status, message", [
    ('allow = [${IP}"/32", "${IP}", ""$IP]', 0, ""),
    ("allow = [${IP} ${IP}]", 78, "missing comma"),
    ("allow = ${IP}/32", 78, "needs quotes"),
    ('host = "${LB_UNSET}"', 78, "a.conf:2: host: environment variable LB_UNSET is not set"),
    ("host = ${1}", 78, "invalid environment variable"),
    ("host = ${IP", 78, "invalid environment variable"),
    ("max_body = ${EMPTY}", 78, "found an empty value from ${EMPTY}"),
    ("allow = [\n${TOKEN}\n]", 78, "found a value from ${TOKEN}"),
    ('headers = { request_set = { name = "A"; value = "Bearer " ${TOKEN}; }; }', 78, "found a value from ${TOKEN}"),
    ('headers = { request_set = { name = "A"; value = "${TOKEN}"; }; }', 0, "between quotes is literal"),
    ("path = " + "$BIG" * 11, 78, "exceed the limit"),
])
def test_messages_name_the_variable_and_omit_its_value(tmp_path, setting, status, message):
    path = write_config(tmp_path, f"{{ {setting}; respond = {{}}; }}")
    result = check(path, IP="192.0.2.1", TOKEN=SECRET + "\r\nB: c", EMPTY="", BIG="x" * 100000)
    assert result.returncode == status and message in result.stderr, result.stderr
    assert SECRET not in result.stdout + result.stderr


@pytest.mark.parametrize("contents, other, message", [
    (None, "", "No such file"),
    ("\n", "", "it is empty"),
    (f"{SECRET}\nmore", "", "several lines"),
    (SECRET.ljust(513), "", "too long"),
    (SECRET, 'password = "x";', "conflicts with redis.password"),
], ids=["missing", "empty", "two-lines", "long", "both-keys"])
def test_bad_secret_file_is_refused(tmp_path, contents, other, message):
    if contents:
        (tmp_path / "pw").write_text(contents)
    result = check(write_config(tmp_path, extra=f'redis = {{ address = "./r"; password_file = "pw"; {other} }};'))
    assert result.returncode == 78 and "a.conf:1: redis.password_file: " in result.stderr
    assert message in result.stderr and SECRET not in result.stderr


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
def test_redis_password_file_is_read_again_on_reload(tmp_path):
    (tmp_path / "pw").write_text(f"old-{SECRET}")
    path = write_config(tmp_path, '{ rate_limit = { requests = 999; store = "redis"; }; respond = { body = "ok"; }; }',
                        'redis = { address = "./r"; password_file = "pw"; on_failure = "deny"; timeout = "5s"; };')
    with process(["redis-server", "--port", "0", "--unixsocket", "r", "--requirepass", SECRET], cwd=tmp_path):
        lab.wait_until((tmp_path / "r").exists, what="Redis")
        with daemon(path) as get:
            assert get("/") == 503
            (tmp_path / "pw").write_text(f"{SECRET}\r\n")
            assert control(tmp_path, "reload").returncode == 0
            lab.wait_until(lambda: get("/") == "ok", what="the new password")
            for command in ("show info", "show events", "diagnose example.com"):
                assert SECRET not in control(tmp_path, command).stdout
    assert SECRET not in (tmp_path / "log").read_text()
