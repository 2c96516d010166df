"""`aegisctl cluster init` and `cluster join`, and the failover pair of the manual."""

import base64
import os
import re
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import inside, ip_batch, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.installed_lab import TOP, installed_machines, join_tokens
from harness.town import VIP


def cluster(*words, stdin=""):
    return subprocess.run([AEGISCTL, "-s", "/nonexistent", "cluster", *map(str, words)], input=stdin, umask=0o077,
                          capture_output=True, text=True)


def init(folder, *options):
    result = cluster("init", "--dir", folder, "--address", "127.0.0.1", *options)
    assert (result.returncode, result.stderr) == (0, "") and "secret" in result.stdout
    return join_tokens(result.stdout)


def contents(folder):
    """Returns the files that a token carries."""
    return {path.name: path.read_text() for path in folder.iterdir() if path.name != "admin.key"}


def test_each_role_gets_its_own_files(tmp_path):
    tokens = init(tmp_path / "first", "--vip", "127.0.0.100/8", "--vip=127.0.0.101/8")
    first = contents(tmp_path / "first")
    assert first["cluster.key"] != first["tls.key"]
    for role, has_vips, has_tls_keys in [("both", True, True), ("balancer", True, False), ("backend", False, True)]:
        folder = tmp_path / f'a "{role}" node'
        assert cluster("join", "--dir", folder, tokens[role]).returncode == 0
        files = contents(folder)
        assert files["cluster.key"] == first["cluster.key"]
        assert files.get("tls.key") == (first["tls.key"] if has_tls_keys else None)
        assert ("tls_keys" in files["cluster.conf"]) == has_tls_keys
        assert ('["127.0.0.100/8", "127.0.0.101/8"]' in files["cluster.conf"]) == has_vips
        assert {path.name: path.stat().st_mode & 0o777 for path in [folder, *folder.iterdir()]} == {
            folder.name: 0o755, **{name: 0o600 for name in files}, "cluster.conf": 0o644}
        (folder / "main.conf").write_text('listeners = (); backends = ();\n@include "cluster.conf"\n')
        check = subprocess.run([AEGISLB, "-c", "-f", folder / "main.conf"], capture_output=True, text=True)
        assert check.returncode == 0 and "cluster.conf" not in check.stderr, check.stderr
        assert '\n    admin_keys = ["' in (folder / "cluster.conf").read_text()
    decoded = base64.urlsafe_b64decode(tokens["balancer"].removeprefix("aegislb2-") + "==")
    assert first["cluster.key"].encode() in decoded and first["tls.key"].split()[1].encode() not in decoded


def test_a_balancer_keeps_no_tls_key_and_prints_only_its_own_token_again(tmp_path):
    tokens = init(tmp_path, "--role", "balancer", "--vip", "127.0.0.100/8")
    assert set(contents(tmp_path)) == {"cluster.conf", "cluster.key"} and len(tokens) == 3
    again = cluster("token", "--dir", tmp_path, "--address", "127.0.0.1")
    assert (join_tokens(again.stdout), again.stderr) == ({"balancer": tokens["balancer"]}, "")
    conf = tmp_path / "cluster.conf"
    conf.write_text(conf.read_text().replace("};", 'profile = "slow"; };'))
    assert "was edited" in cluster("token", "--dir", tmp_path, "--address", "127.0.0.1").stderr


@pytest.mark.parametrize("edit, profile", [
    ('    profile = "fast";\n', "fast"), ('# profile = "fast";\nquorum = "none"; profile:"slow"; ', "slow"),
    ('// profile = "fast";\n/*\nprofile = "slow"; */\n', None)])
def test_a_joined_node_gets_the_profile(tmp_path, edit, profile):
    plain = init(tmp_path / "a")["backend"]
    conf = tmp_path / "a/cluster.conf"
    conf.write_text(conf.read_text().replace("};", edit + "};"))
    token = join_tokens(cluster("token", "--dir", tmp_path / "a", "--address", "127.0.0.1").stdout)["backend"]
    assert (token == plain) == (profile is None)
    assert cluster("join", "--dir", tmp_path / "b", token).returncode == 0
    again = cluster("token", "--dir", tmp_path / "b", "--address", "127.0.0.1")
    assert (join_tokens(again.stdout)["backend"], again.stderr) == (token, "")
    (tmp_path / "b/main.conf").write_text('listeners = (); backends = ();\n@include "cluster.conf"\n')
    printed = subprocess.check_output([AEGISLB, "--print-config", "-f", tmp_path / "b/main.conf"], text=True)
    assert re.search(f'profile += "{profile or "default"}"', printed), printed


def test_no_file_is_overwritten(tmp_path):
    ours, theirs = init(tmp_path / "a"), init(tmp_path / "b")
    before = contents(tmp_path / "a")
    assert cluster("join", "--dir", tmp_path / "a", ours["backend"]).returncode == 0
    for words in (["init", "--address", "127.0.0.1"], ["join", theirs["backend"]]):
        result = cluster(*words, "--dir", tmp_path / "a")
        assert result.returncode == 1 and "cluster.key already exists" in result.stderr and not result.stdout
        assert contents(tmp_path / "a") == before
    os.unlink(tmp_path / "a/cluster.key")
    assert "tls.key already exists" in cluster("join", "--dir", tmp_path / "a", theirs["backend"]).stderr
    assert "cluster.key" not in contents(tmp_path / "a")


def test_a_damaged_token_is_refused_and_not_echoed(tmp_path):
    token = init(tmp_path / "a")["backend"]
    damaged = [token[:n] for n in (0, 5, 9, 40, -2, -1)] + [token[1:], token + "A", token[:50] + token[51:]]
    damaged += [token[:n] + "AB"[token[n] == "A"] + token[n + 1:] for n in range(9, len(token), 29)]
    for text, message in [*((text, "whole token|incomplete or mistyped") for text in damaged),
                          ("aegislb4" + token[8:], "newer aegislb")]:
        result = cluster("join", "--dir", tmp_path / "b", text)
        assert result.returncode == 1 and re.search(message, result.stderr) and token[20:35] not in result.stderr
        assert not (tmp_path / "b").exists()
    wrapped = f" {token[:80]}\r\n{token[80:]}\r\n"
    assert cluster("join", "--dir", tmp_path / "b", "-", stdin=wrapped).returncode == 0
    assert contents(tmp_path / "b") == contents(tmp_path / "a")


def test_join_reads_one_printed_line(tmp_path):
    printed = cluster("init", "--dir", tmp_path / "a", "--address", "127.0.0.1").stdout
    lines = [line + "\n" for line in printed.splitlines() if line.startswith("aegisctl cluster join")]
    assert cluster("join", "--dir", tmp_path / "b", "-", stdin="".join(lines)).returncode == 1
    assert cluster("join", "--dir", tmp_path / "b", "-", stdin=lines[-1]).returncode == 0
    assert contents(tmp_path / "b") == contents(tmp_path / "a")


def test_join_finds_the_token_in_pasted_text(tmp_path):
    token = init(tmp_path / "a", "--vip", "127.0.0.100/8")["both"]
    forms = ["`{}`", '"{}"', "'{}'", "\u201c{}\u201d", "<{}>.", "$ sudo aegisctl cluster join {}",
             "# aegisctl cluster join {}  # both", "root@b:~# /usr/bin/aegisctl cluster join --dir /etc/aegislb '{}'",
             "Run this:\n```sh\n{}\n```\nThanks, Ann"]
    wrapped = [f"> {token[:60]}\n> {token[60:]}", f"{token[:60]}\\\n  {token[60:]}"]
    for i, text in enumerate([form.format(token) for form in forms] + wrapped):
        result = cluster("join", "--dir", tmp_path / str(i), "-", stdin=text + "\n")
        assert result.returncode == 0, (text, result.stderr)
        assert contents(tmp_path / str(i)) == contents(tmp_path / "a")
    assert cluster("join", "--dir", tmp_path / "b", f"`{token}`").returncode == 0
    assert "incomplete" in cluster("join", "--dir", tmp_path / "c", f"`{token[:-5]}`").stderr


def test_an_unusable_vip_is_refused_before_anything_is_written(towns, tmp_path):
    with inside(towns.make(1).machine("lb-01")):
        ip_batch("route replace default via 10.10.10.1", "address add 10.10.10.100/24 dev eth0")
        for vip, message in [("10.10.10.10/24", "own address"), ("10.10.10.10/32", "own address"),
                             ("2001:db8:10::10/64", "own address"), ("10.10.10.0/24", "network address"),
                             ("2001:db8:10::/64", "network address"), ("10.10.10.255/24", "broadcast address"),
                             ("10.10.10.1/24", "default gateway")]:
            result = cluster("init", "--dir", tmp_path / "etc", "--vip", "10.10.10.101/24", "--vip", vip)
            assert result.returncode == 1 and message in result.stderr and not (tmp_path / "etc").exists(), vip
        # keepalived may still hold the VIP.
        assert cluster("init", "--dir", tmp_path / "etc", "--vip", "10.10.10.100/24").returncode == 0


@pytest.mark.parametrize("words, message", [
    ("init --vip 10.0.0.1", "prefix length"), ("init --vip 10.0.0.1/33", "prefix length"), ("init --role x", "--role"),
    ("init --frobnicate", "unknown option"), ("join", "usage:"), ("join a --vip 10.0.0.1/8", "usage:"), ("", "usage:")])
def test_a_usage_error_writes_nothing(tmp_path, words, message):
    result = cluster("--dir", tmp_path, *words.split())
    assert result.returncode == 64 and message in result.stderr and not contents(tmp_path)


@pytest.fixture
def pair(tmp_path):
    with installed_machines(tmp_path, {"lb-01": 10, "lb-02": 11}) as machines:
        yield machines


def holds(machines, name):
    return f" {VIP}/" in machines.output(name, "ip -oneline address")


@pytest.mark.real_root
def test_the_manuals_commands_make_a_failover_pair_with_a_shared_certificate(pair, tmp_path, request):
    ca = Pebble(pair.network.machines["client"], "10.10.10.50", tmp_path / "pebble", default_ip=VIP)
    request.addfinalizer(ca.end)
    site = re.search(r"```conf\n(.*?)```", (TOP / "doc/pair.md").read_text(), re.S)[1]
    site = site.replace("agree_tos = true;", f'agree_tos = true; directory = "{ca.directory}"; ca = "/run/ca.pem";')
    for name in ("lb-01", "lb-02"):
        pair.output(name, "cat >/run/ca.pem", open(ca.ca_file).read())
        pair.output(name, "mkdir /run/www; uname -n >/run/www/index.html; "
                          "python3 -m http.server --bind 127.0.0.1 --directory /run/www 8080 >/dev/null 2>&1 &")

    printed = pair.output("lb-01", f"aegisctl cluster init --vip {VIP}/24")
    pair.output("lb-02", next(line for line in printed.splitlines() if line.endswith("# both")))
    for name in ("lb-01", "lb-02"):
        pair.output(name, """echo 'shared = "web";' >/etc/aegislb.conf""")
        pair.output(name, "systemctl restart aegislb")
    pair.output("lb-01", "cat >/run/web.conf; aegisctl apply web /run/web.conf", site)

    def served(address):
        return pair.run("client", f"curl -sS -m 5 --cacert {ca.root()} --connect-to ::{address}: https://example.org/")

    for name in ("lb-01", "lb-02"):
        wait_until(lambda: served(pair.address(name)).stdout == f"{name}\n", 90, f"the certificate on {name}")
        assert pair.output(name, "stat -c '%U %a' /etc/aegislb/*.key /etc/aegislb/cluster.conf").split("\n") == [
            *["root 600"] * (name == "lb-01"), "aegislb 600", "aegislb 600", "root 644", ""]  # admin.key is first
    assert ca.issued() == 1
    wait_until(lambda: all(pair.show(name, "cluster")["quorum"]["voters"] == 2 for name in pair.nodes), 20, "2 voters")
    owner, other = sorted(pair.nodes, key=lambda name: not holds(pair, name))
    assert served(VIP).stdout == f"{owner}\n"
    pair.output(owner, "systemctl kill --signal=KILL aegislb")
    wait_until(lambda: served(VIP).stdout == f"{other}\n", 30, "the failover")


@pytest.mark.real_root
@pytest.mark.parametrize("order", [("lb-01", "lb-02"), ("lb-02", "lb-01")])
def test_the_two_key_line_works_on_both_balancers(pair, order):
    token = join_tokens(pair.output("lb-01", "aegisctl cluster init"))["balancer"]
    pair.output("lb-02", "aegisctl cluster join -", token)
    line = f'user = "aegislb"; cluster = {{ peers = ["10.10.10.11"]; vips = ["{VIP}/24"]; }};'
    for name in order:
        assert "cluster" not in pair.output(name, "cat >/etc/aegislb.conf; aegislb -c -f /etc/aegislb.conf", line)
        pair.output(name, "systemctl restart aegislb")
    wait_until(lambda: all(pair.show(name, "cluster")["quorum"]["alive"] == 2 for name in order), 20, "both voters")
    wait_until(lambda: [holds(pair, name) for name in order].count(True) == 1, 20, "one owner")
    owner, other = sorted(order, key=lambda name: not holds(pair, name))
    # The defaults must not depend on whether the node holds the VIP.
    assert "has taken over" in pair.output(owner, "aegisctl reload; aegisctl upgrade")
    assert pair.show(owner, "cluster")["vips"][0]["interface"] == "eth0" and holds(pair, owner)
    pair.output(owner, "aegisctl leave")
    wait_until(lambda: holds(pair, other), 20, "the handover")


@pytest.mark.parametrize("peer, advertise, peers", [
    ("198.51.100.1", "203.0.113.7:7946", '["198.51.100.1", "203.0.113.7"]'),
    ("198.51.100.1", "203.0.113.7:17946", '["198.51.100.1"]'),
    ("127.0.0.1", "203.0.113.7", '["203.0.113.7"]'),
    ("2001:db8::1", "[2001:db8::7]:7946", '["2001:db8::1", "2001:db8::7"]'),
    ("127.0.0.1", "203.0.113.7:17946", None)], ids=["member", "other port", "founder", "ipv6", "no address"])
def test_a_token_has_the_advertised_address_instead_of_the_private_one(tmp_path, peer, advertise, peers):
    init(tmp_path / "a")
    conf = tmp_path / "a/cluster.conf"
    edit = f'# advertise = "192.0.2.9";\nadvertise="{advertise}"; }};'
    conf.write_text(conf.read_text().replace("127.0.0.1", peer).replace("};", edit))
    result = cluster("token", "--dir", tmp_path / "a")
    if peers:
        cluster("join", "--no-check", "--dir", tmp_path / "b", join_tokens(result.stdout)["backend"])
        assert peers in contents(tmp_path / "b")["cluster.conf"]
    else:
        assert result.returncode == 1 and "on another node" in result.stderr and not result.stdout
    assert "except bind and advertise" in result.stderr
