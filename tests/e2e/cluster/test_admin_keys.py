"""admin.key, and its public half in join tokens and cluster.conf."""

import re
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.labs.installed_lab import join_tokens


def cluster(folder, *words, status=0):
    result = subprocess.run([AEGISCTL, "-s", "/nonexistent", "cluster", *words, "--dir", folder], capture_output=True,
                            text=True)
    assert result.returncode == status, result.stderr
    return result.stdout + result.stderr


def tokens(folder, verb="init"):
    return join_tokens(cluster(folder, verb, "--address", "127.0.0.1"))


def keys_in(text):
    return re.findall(r"admin1-[\w-]+", text)


def trusted(folder):
    """Returns the keys that the daemon reads from a one-line file."""
    (folder / "main.conf").write_text('shared = "web"; state_dir = "state";\n')
    return keys_in(subprocess.check_output([AEGISLB, "--print-config", "-f", folder / "main.conf"], text=True))


def test_tokens_carry_only_the_public_half(tmp_path):
    first = tmp_path / "first"
    printed = tokens(first)
    secret = first / "admin.key"
    assert secret.stat().st_mode & 0o777 == 0o600
    for role, token in printed.items():
        cluster(tmp_path / role, "join", "--no-check", token)
        assert trusted(tmp_path / role) == trusted(first) == keys_in(secret.read_text()) != []
        assert not (tmp_path / role / "admin.key").exists()


def test_keys_are_added_and_removed_on_each_node(tmp_path):
    a, b = tmp_path / "a", tmp_path / "b"
    cluster(b, "join", "--no-check", tokens(a)["backend"])
    joined = (b / "cluster.conf").stat().st_mtime_ns  # a later time would undo `leave`
    [first], [second] = trusted(a), keys_in(cluster(b, "admin-key", "new"))
    assert trusted(b) == [first, second] and (b / "cluster.conf").stat().st_mtime_ns == joined
    assert "already exists" in cluster(b, "admin-key", "new", status=1)
    assert "mistyped" in cluster(a, "admin-key", "add", second[:-1], status=1)
    for _ in range(2):
        cluster(a, "admin-key", "add", second)
    assert trusted(a) == keys_in(cluster(a, "admin-key", "list")) == [first, second]
    cluster(tmp_path / "c", "join", "--no-check", tokens(a, "token")["backend"])
    assert trusted(tmp_path / "c") == [first, second]
    cluster(a, "admin-key", "remove", first)
    cluster(a, "admin-key", "remove", first, status=1)
    assert trusted(a) == [second]


@pytest.mark.parametrize("conf", [
    '# admin_keys = ["OLD"];\r\ncluster = {\r\n  keys = "cluster.key" }\r\n',
    'cluster = {\n  keys = "cluster.key";\n  # #@admin_keys = ["OLD"];\n};',
    '# old line endings\rcluster = {\r  keys = "cluster.key";\r};\r',
    'cluster:{keys="cluster.key";admin_keys=(\n/* "OLD" */\n);profile="slow"}'])
def test_an_edited_cluster_conf_gets_the_key(tmp_path, conf):
    tokens(tmp_path)
    [old] = trusted(tmp_path)
    (tmp_path / "admin.key").unlink()
    (tmp_path / "cluster.conf").write_text(conf.replace("OLD", old))
    assert keys_in(cluster(tmp_path, "admin-key", "new")) == trusted(tmp_path)


def test_the_daemons_user_cannot_add_a_key_to_tokens_through_its_key_file(tmp_path):
    before = tokens(tmp_path / "a")
    tokens(tmp_path / "other")
    with open(tmp_path / "a/cluster.key", "a") as file:
        file.write(f"# admin {trusted(tmp_path / 'other')[0]}\n")
    assert tokens(tmp_path / "a", "token") == before
