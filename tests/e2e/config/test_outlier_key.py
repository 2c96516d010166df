"""The defaults of outlier_detection and on_down in sites, --print-config and imports."""

import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB

OFF, ON = "outlier_detection = false;", "outlier_detection = true;"


def printed(tmp_path, text):
    (tmp_path / "conf").write_text(text)
    return subprocess.run([AEGISLB, "--print-config", "-f", "conf"], cwd=tmp_path, capture_output=True, text=True,
                          check=True)


def backend_for(modes, keys):
    uses = ['default_backend = "app";', 'routes = ({ backend = "app"; });']
    listeners = ", ".join(f'{{ mode = "{mode}"; bind = {8080 + i}; {uses[mode == "http"]} }}'
                          for i, mode in enumerate(modes))
    return f'listeners = ({listeners}); backends = ({{ name = "app"; servers = ["127.0.0.1:9000"]; {keys} }});'


@pytest.mark.parametrize("key, shown", [("", ON), (ON, ON), (OFF, OFF)])
def test_a_site_takes_the_key(tmp_path, key, shown):
    first = printed(tmp_path, 'acme = { directory = "https://127.0.0.1:14000/dir"; agree_tos = true; };'
                    f'sites = ({{ host = "a.example.org"; servers = ["127.0.0.1:9000"]; {key} }});')
    for result in first, printed(tmp_path, first.stdout):
        assert shown in result.stdout and "outlier_detection" not in result.stderr


@pytest.mark.parametrize("modes, key, warns", [(["tcp"], ON, True), (["passthrough"], ON, True), (["tcp"], OFF, False),
                                               (["tcp"], "", False), (["tcp", "http"], ON, False)])
def test_enabling_it_without_http_gives_a_warning(tmp_path, modes, key, warns):
    first = printed(tmp_path, backend_for(modes, key))
    for result in first, printed(tmp_path, first.stdout):
        assert ("outlier_detection" in result.stderr and "has no effect" in result.stderr) == warns


@pytest.mark.parametrize("key", ["", 'on_down = "keep";'])
def test_on_down_is_printed_only_if_it_is_set(tmp_path, key):
    assert ("on_down" in printed(tmp_path, backend_for(["tcp"], key)).stdout) == bool(key)


def haproxy(mode, options=""):
    return "haproxy", f"listen web\n mode {mode}\n bind :8080\n server a 192.0.2.1:80 check {options}\n"


def traefik(keys=""):
    return "traefik", f"""entryPoints: {{web: {{address: ":8080"}}}}
providers: {{file: {{filename: stdin}}}}
http:
  routers: {{app: {{rule: "Host(`a.test`)", service: app}}}}
  services: {{app: {{loadBalancer: {{{keys} servers: [{{url: "http://192.0.2.1"}}]}}}}}}
"""


IMPORTS = dict(http=(haproxy("http"), OFF, 0), tcp=(haproxy("tcp"), None, 0),
               layer4=(haproxy("http", "observe layer4"), OFF, 1), layer7=(haproxy("http", "observe layer7"), ON, 1),
               traefik=(traefik(), OFF, 0), passive=(traefik("passiveHealthCheck: {maxFailedAttempts: 1},"), ON, 1),
               passive_defaults=(traefik("passiveHealthCheck: {},"), ON, 1))


@pytest.mark.parametrize("case", IMPORTS)
def test_an_import_keeps_the_behavior_of_the_original(tmp_path, case):
    (name, text), shown, status = IMPORTS[case]
    result = subprocess.run([AEGISCTL, "import", name, "-"], input=text, capture_output=True, text=True)
    assert result.returncode == status, result.stderr
    assert ("outlier detection" in result.stderr) == (shown == ON)
    assert ("# Remove the next line to eject" in result.stdout) == (shown == OFF)
    loaded = printed(tmp_path, result.stdout).stdout
    assert shown in loaded if shown else "outlier_detection" not in loaded
    assert 'on_down = "keep";\n' in loaded
