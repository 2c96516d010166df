"""A file in UTF-16 is refused with a message that names the encoding."""

import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB

SITE = 'sites = ( { host = "a.test"; servers = ["127.0.0.1:1"]; acme = false; %s } );'
CONFIGURATIONS = {
    "include": '@include "file"',
    "users": SITE % 'auth = { users = "file"; };',
    "certificate": SITE % 'certificates = ["file"];',
    "ca": SITE % 'health = { type = "tls"; ca = "file"; };',
    "cluster key": 'cluster = { bind = "127.0.0.1:7946"; keys = "file"; };',
    "password": 'redis = { address = "127.0.0.1:1"; password_file = "file"; };',
    "token": 'alerts = { targets = ( { type = "webhook"; url = "http://127.0.0.1:1/"; token_file = "file"; } ); };',
}


def expect_refusal(folder, *command):
    (folder / "file").write_text("text\r\n", encoding="utf-16")
    (folder / "file").chmod(0o600)
    with open(folder / "file") as file:
        result = subprocess.run(command, cwd=folder, stdin=file, capture_output=True, text=True)
    assert result.returncode != 0 and "it is encoded as UTF-16; save it as UTF-8" in result.stderr, result.stderr


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_the_check_names_utf16(tmp_path, name):
    (tmp_path / "a.conf").write_text(f'state_dir = ".";\n{CONFIGURATIONS[name]}\n')
    expect_refusal(tmp_path, AEGISLB, "-c", "-f", "a.conf")


@pytest.mark.parametrize("line", ["import haproxy file", "cluster join --dir . --no-check -"])
def test_aegisctl_names_utf16(tmp_path, line):
    expect_refusal(tmp_path, AEGISCTL, *line.split())
