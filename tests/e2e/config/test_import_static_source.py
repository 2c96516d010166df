"""The importer takes the static configuration from the one source that Traefik uses: a file, flags or variables."""

import itertools
import json
import os
import re
import shutil
import subprocess

import pytest

from harness.lab import DIE_WITH_PARENT, wait_until
from harness.labs import traefik_lab
from harness.labs.traefik_lab import (container, fetch, free_ports, labels, needs_traefik, run_import, serving,
                                      tree_of, web_container)

servers = traefik_lab.servers  # a fixture

FOLDERS = {"etc": "/etc/traefik", "xdg": "/mnt/xdg", "home": "/mnt/home/.config", "work": "/mnt/cwd"}
HOMES = {"XDG_CONFIG_HOME": "/mnt/xdg", "HOME": "/mnt/home"}
# Gives Traefik the same paths as in a container with these mounts.
CONTAINER = "set -e; mount -t tmpfs none /etc; mount -t tmpfs none /mnt; " + "".join(
    f"mkdir -p {target}; mount --bind {source} {target}; " for source, target in FOLDERS.items()) + (
    'cd /mnt/cwd; exec "$@"')


def settings(port, is_exposed, engine=9):
    return {"global.checkNewVersion": "false", "global.sendAnonymousUsage": "false",
            "entryPoints.web.address": f"127.0.0.1:{port}", "providers.docker.network": "net",
            "providers.docker.endpoint": f"tcp://127.0.0.1:{engine}",
            "providers.docker.exposedByDefault": json.dumps(is_exposed)}


def as_file(pairs, name=""):
    if name.endswith(".toml"):
        return "".join(f'{key} = "{value}"\n' for key, value in pairs.items())
    return json.dumps(tree_of(pairs), indent=1)


def as_flags(pairs):
    return [f"--{key}={value}" for key, value in pairs.items()]


def as_variables(pairs):
    return {"TRAEFIK_" + key.upper().replace(".", "_"): value for key, value in pairs.items()}


def compose(**service):
    return {"compose.yml": json.dumps({"services": {"proxy": {"image": "traefik:v3", **service}}}, indent=1)}


def outcome(result):
    """Returns the imported ports, and whether containers without traefik.enable are published."""
    return re.findall(r'bind *= \["127.0.0.1:(\d+)"', result.stdout), "exposed_by_default = true;" in result.stdout


def published(ports):
    """Returns the source whose port serves the containers, and the status of the one without traefik.enable."""
    source = wait_until(lambda: next((name for name, port in ports.items()
                                      if fetch({"http": port}, "public.test/")["status"] == 200), None), 90, "a route")
    return source, fetch({"http": ports[source]}, "private.test/")["status"]


FILE = "etc/traefik.yml"
COMBINATIONS = [(sources, None) for n in (1, 2, 3)
                for sources in itertools.combinations((FILE, "flags", "variables"), n)]
# Another combination has the same winner, and more sources that lose.
SUBSUMED = [(FILE,), ("flags",), (FILE, "flags"), (FILE, "variables")]
SEARCHES = [(("etc/traefik.toml", "etc/traefik.yaml", FILE), None),
            (("etc/traefik.yaml", FILE, "xdg/traefik.toml"), None),
            (("xdg/traefik.yml", "home/traefik.toml", "flags"), None),
            (("home/traefik.yml", "work/traefik.toml"), None),
            (("work/traefik.yml", "flags"), None),
            (("work/own.yml", FILE, "flags"), "--configFile=/mnt/cwd/own.yml"),
            (("work/own.yml", "variables"), "--configfile=./own.yml"),
            ((FILE, "flags"), "--configFile=/mnt/cwd/absent.yml"),
            (("flags", "etc/own.yml", "variables"), "--configFile=/mnt/cwd/absent.yml"),
            (("variables", "work/own.yml"), "TRAEFIK_CONFIGFILE=/mnt/cwd/own.yml")]


@needs_traefik
@pytest.mark.parametrize("sources, extra, is_exposed", [
    *(pytest.param(sources, extra, False, marks=[pytest.mark.long] * (sources in SUBSUMED and not extra))
      for sources, extra in COMBINATIONS + SEARCHES), ((FILE, "flags", "variables"), None, True),
    (("flags", "variables"), None, True)], ids=lambda value: "+".join(value) if isinstance(value, tuple) else None)
def test_same_containers_are_published_as_in_traefik(tmp_path, servers, sources, extra, is_exposed):
    """Each source has its own port. The first one should win, and the others have the opposite exposedByDefault."""
    ports, app = free_ports(*sources), servers.add("app")
    engine = servers.engine([web_container("public", app), container("private", labels(
        "http.routers.private.rule=Host(`private.test`)", f"http.services.private.loadbalancer.server.port={app}"))])
    pairs = {name: settings(ports[name], is_exposed == (name == sources[0]), engine.port) for name in sources}
    flags, variables = as_flags(pairs.get("flags", {})), HOMES | as_variables(pairs.get("variables", {}))
    if extra and extra.startswith("--"):
        flags.append(extra)
    elif extra:
        variables.update([extra.split("=")])
    for folder in FOLDERS:
        (tmp_path / folder).mkdir()
    files = {name: as_file(pairs[name], name) for name in reversed(sources) if "/" in name}
    for name, text in files.items():
        (tmp_path / name).write_text(text)

    command = [*DIE_WITH_PARENT, "unshare", "--mount", "sh", "-c", CONTAINER, "sh", shutil.which("traefik"), *flags]
    with subprocess.Popen(command, cwd=tmp_path, env=variables | {"PATH": os.environ["PATH"]}) as traefik:
        try:
            theirs = published(ports)
        finally:
            traefik.kill()
    assert theirs == (sources[0], 200 if is_exposed else 404)

    service = compose(command=flags, environment=variables, working_dir="/mnt/cwd",
                      volumes=[f"./{source}:{target}" for source, target in FOLDERS.items()])
    # Traefik's choice is also found without the files on the command line.
    for given in (service, files | service, service | files):
        result = run_import(tmp_path, given)
        is_misplaced = any("own" in name and name != sources[0] for name in given)
        assert result.returncode == is_misplaced, result.stderr
        assert outcome(result) == ([str(ports[sources[0]])], is_exposed)
    assert len(re.findall("(?i)note: entryPoints: these .* are left out", result.stderr)) == len(sources) - 1
    with serving(tmp_path, result.stdout):
        assert published(ports) == theirs


PRIVATE, LEFTOVER = {"traefik.yml": as_file(settings(1001, False))}, as_flags(settings(1002, True))
UNREADABLE = [{"volumes": ["./absent.yml:/etc/traefik/traefik.yml:ro"]},
              {"volumes": ["${SET_IN_DOT_ENV}/traefik.yml:/traefik.yml"]},
              {"volumes": [{"type": "bind", "source": "~/traefik.toml", "target": "/root/.config/traefik.toml"}]},
              {"configs": [{"source": "static", "target": "/etc/traefik/traefik.yaml"}]},
              {"configs": ["traefik.yml"]},
              {"secrets": ["static.yml"], "command": [*LEFTOVER, "--configFile=/run/secrets/static.yml"]},
              {"volumes": ["data:/data"], "command": [*LEFTOVER, "--configFile=/data/static.yml"]}]
POSSIBLE = [{"volumes": ["data:/etc/traefik"]}, {"volumes": ["./absent:/etc/traefik/"]}, {"build": "."},
            {"volumes": ["${SET_IN_DOT_ENV}:/etc/traefik"]}, {"volumes_from": ["other"]}, {"entrypoint": "/start.sh"},
            {"command": [*LEFTOVER, "--configFile=/in/the/image.yml"]}]


@pytest.mark.parametrize("service", UNREADABLE + POSSIBLE)
def test_file_that_the_importer_cannot_see_publishes_no_private_container(tmp_path, service):
    files = compose(**{"command": LEFTOVER} | service)
    result = run_import(tmp_path, files)
    assert result.returncode == 1 and "add a copy of it to the command line" in result.stderr
    assert outcome(result) == (["1002"] if service in POSSIBLE else [], False)
    result = run_import(tmp_path, files | PRIVATE)
    assert (result.returncode, outcome(result)) == (0, (["1001"], False)), result.stderr


@pytest.mark.parametrize("volume", ["data:/etc/traefik/acme", "./absent.yml:/etc/traefik/dynamic.yml", "data:/data",
                                    ".:/etc/traefik"])
def test_flags_apply_beside_other_mounts(tmp_path, volume):
    result = run_import(tmp_path, compose(command=LEFTOVER, volumes=[volume], env_file=".env"))
    assert (result.returncode, outcome(result)) == (0, (["1002"], True)), result.stderr


def test_ignored_flags_and_variables_cause_no_difference(tmp_path):
    result = run_import(tmp_path, PRIVATE | compose(
        command=["--providers.swarm", "--log.level=${UNSET_LEVEL}"], environment=["TRAEFIK_DASHBOARD_USERS=$UNSET"],
        volumes=["./traefik.yml:/traefik.yml"]))
    assert (result.returncode, outcome(result)) == (0, (["1001"], False)), result.stderr


@pytest.mark.parametrize("files, port", [
    (compose(command=LEFTOVER) | PRIVATE, "1002"),
    (compose(command=["--providers.docker.exposedByDefault=true"]) | PRIVATE, "1001"),
    (compose(command=["--providers.docker.exposedByDefault=false"]) | {"a.yml": as_file(settings(1003, True))}, "1003"),
    (compose(environment=as_variables(settings(1002, True)), env_file=".env"), "1002"),
    (compose(command=LEFTOVER) | {"override.yml": compose(command=["--providers.docker"])["compose.yml"]}, "1002"),
    ({"old.yml": as_file(settings(1003, True))} | PRIVATE, "1001"),
    (PRIVATE | {"traefik.toml": as_file(settings(1003, True), ".toml")}, "1003")])
def test_unclear_source_publishes_no_private_container(tmp_path, files, port):
    result = run_import(tmp_path, files)
    assert (result.returncode, outcome(result)) == (1, ([port], False)), result.stderr


@pytest.mark.parametrize("is_list", [True, False])
@pytest.mark.parametrize("value, status, is_exposed", [("false", 0, False), ("true", 0, True), (None, 1, False)])
def test_variable_without_a_value_comes_from_the_shell(tmp_path, monkeypatch, is_list, value, status, is_exposed):
    name = "TRAEFIK_PROVIDERS_DOCKER_EXPOSEDBYDEFAULT"
    variables = as_variables(settings(1002, True)) | {name: None}
    listed = [key if text is None else f"{key}={text}" for key, text in variables.items()]
    if value:
        monkeypatch.setenv(name, value)
    result = run_import(tmp_path, compose(environment=listed if is_list else variables))
    assert (result.returncode, outcome(result)) == (status, (["1002"], is_exposed)), result.stderr
