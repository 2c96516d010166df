"""The import command: input files, merging and exit statuses."""

import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISCTL, AEGISLB

HAPROXY = "defaults\n    mode http\nlisten web\n    bind :8080\n    server a 192.0.2.1:80 check\n"
KEEPALIVED = (Path(__file__).parents[2] / "fuzz/corpus/import_keepalived/unicast").read_text()


def run(*command: str | Path, text: str = "") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(command, input=text.encode(), capture_output=True, check=False)


def check_loads(folder: Path, conf: bytes) -> None:
    key = folder / "cluster.key"
    key.write_bytes(run(AEGISLB, "--genkey").stdout)
    key.chmod(0o600)
    (folder / "aegislb.conf").write_bytes(conf.replace(b"/etc/aegislb/cluster.key", bytes(key)))
    result = run(AEGISLB, "-c", "-f", folder / "aegislb.conf")
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize("second_format", [[], ["keepalived"]], ids=["detected", "named"])
def test_haproxy_and_keepalived_files_merge(tmp_path: Path, second_format: list[str]) -> None:
    (tmp_path / "haproxy.cfg").write_text(HAPROXY)
    (tmp_path / "keepalived.conf").write_text("global_defs {\n}\ninclude part*.conf\n")
    (tmp_path / "part1.conf").write_text(KEEPALIVED)
    result = run(AEGISCTL, "import", "haproxy", tmp_path / "haproxy.cfg", *second_format, tmp_path / "keepalived.conf")
    assert result.returncode == 0, result.stderr
    for part in b'"192.0.2.1:80"', b'"10.10.10.100/24"', b'"test -w /var"':
        assert part in result.stdout
    assert b"killall" not in result.stdout
    assert b"secret" not in result.stdout + result.stderr
    check_loads(tmp_path, result.stdout)


@pytest.mark.parametrize("name", ["haproxy", "keepalived"])
def test_crlf_bom_and_tabs_change_nothing(name: str) -> None:
    text = HAPROXY if name == "haproxy" else KEEPALIVED
    plain = run(AEGISCTL, "import", name, "-", text=text)
    other = run(AEGISCTL, "import", name, "-", text="\ufeff" + text.replace("\n", "\r\n").replace("    ", "\t"))
    assert plain.stdout
    assert (other.returncode, other.stdout, other.stderr) == (plain.returncode, plain.stdout, plain.stderr)


def test_text_from_the_input_stays_text(tmp_path: Path) -> None:
    attack = r'"\"; }; user = \"missing\";\n@include \"/missing\"\n\${MISSING}"'
    result = run(AEGISCTL, "import", "haproxy", "-", text=HAPROXY + f"""server {attack} 192.0.2.2:80 check
        {attack} unknown
        http-request return content-type text/plain string {attack} if {{ path /x }}""")
    assert result.returncode == 1
    assert b"@include" in result.stdout
    check_loads(tmp_path, result.stdout)


@pytest.mark.parametrize(("arguments", "status", "message"), [
    ([], 64, b"usage:"), (["nginx", "x"], 64, b"usage:"), (["haproxy"], 64, b"usage:"),
    (["haproxy", "/missing"], 1, b"/missing: error: cannot read: No such file"),
    (["haproxy", "/"], 1, b"Is a directory"),
], ids=["nothing", "format", "no_file", "missing", "directory"])
def test_bad_arguments(arguments: list[str], status: int, message: bytes) -> None:
    result = run(AEGISCTL, "import", *arguments)
    assert (result.returncode, result.stdout) == (status, b"")
    assert message in result.stderr


def test_a_status_page_at_an_unknown_prefix_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "aegislb.conf").write_text("""status = { http = { bind = "127.0.0.1:8081"; }; };
        listeners = ( { name = "a"; mode = "http"; bind = 80;
                        routes = ( { path_prefix = "/stats"; respond = { status_page = true; }; } ); } );""")
    result = run(AEGISLB, "-c", "-f", tmp_path / "aegislb.conf")
    assert result.returncode == 78
    assert b'path_prefix: found "/stats"' in result.stderr
