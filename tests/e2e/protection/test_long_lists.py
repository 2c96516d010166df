"""`allow` and `deny` with the networks of a whole country."""

import random
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SANITIZED, SLOW
from harness.labs.cluster.shared_lab import Cluster, site, web
from harness.labs.sites_lab import STRANGER, VISITOR, sites_lab

COUNT = 10_000 if SANITIZED else 100_000  # ASan copies a list each time that libconfig extends it


def country(count=COUNT):
    """Returns distinct networks in random order. One in five is IPv6, and none is private."""
    numbers = random.Random(1).sample(range(11 << 16, 100 << 16), count)
    return [f"{n >> 16}.{n >> 8 & 255}.{n & 255}.0/24" if n % 5 else f"2a{n >> 16:02x}:{n & 65535:x}::/32"
            for n in numbers]


def setting(key, networks):
    return f"{key} = [\n" + ",\n".join(f'"{network}"' for network in networks) + "\n];\n"


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=120 * SLOW)
    assert result.returncode == 0, result.stderr[:2000]
    return result.stdout


@pytest.mark.parametrize("key", ["allow", "deny"])
@pytest.mark.parametrize("place", ["route", "middleware", "listener", "stream"])
def test_a_long_list_is_applied(tmp_path, place, key):
    full_length = {("route", "allow"): 100_000, ("middleware", "deny"): COUNT, ("listener", "allow"): COUNT,
                   ("stream", "deny"): COUNT}  # once for each place, and twice for each key
    networks = country(full_length.get((place, key), 10_000))
    (tmp_path / "list").write_text(setting(key, [*networks, VISITOR]))

    def at(name):
        return f'\n@include "{tmp_path}/list"\n' if name == place else ""
    with sites_lab(tmp_path) as lab:
        text = lab.text(f'respond = {{ body = "ok"; }}; middleware = ["m"]; {at("route")}', None, listeners=f""",
            {{ bind = "*:8443"; {at("listener")} routes = ( {{ servers = "127.0.0.1:443"; {at("stream")} }} ); }}""")
        text += f'middleware = ( {{ name = "m"; max_body = 9; {at("middleware")} }} );'
        lab.balancer.write_conf(lab.balancer.folder, text)
        assert lab.ctl("reload").returncode == 0
        via = "8443" if place in ("listener", "stream") else ""
        admitted = [source for source in (VISITOR, STRANGER) if lab.visit(source=source, via=via) == 200]
        assert admitted == [VISITOR if key == "allow" else STRANGER]
        assert "969 more" in lab.ctl("explain", lab.host).stdout
        assert len(lab.diagnose()) < 10_000


def test_paths_inherit_a_long_list(tmp_path):
    with sites_lab(tmp_path) as lab:
        lab.configure(server=None, site=setting("deny", [*country(), STRANGER]) + """respond = { body = "ok"; };
            paths = ( { path = "/hook"; public = true; } );""")
        assert [lab.visit("/hook", source=source) for source in (VISITOR, STRANGER)] == [200, 403]


def test_the_firewall_has_each_network_once(tmp_path):
    networks, conf = country(), tmp_path / "conf"
    allow = setting("allow", ["10.1.0.0/16", "10.0.0.0/9", *networks, "10.0.0.0/8", *networks[:9]])
    conf.write_text(f'listeners = ( {{ bind = "*:443"; servers = "127.0.0.1:1"; {allow} }} );')
    rules = [line for line in run(AEGISLB, "-f", conf, "--print-firewall").splitlines() if "dport 443" in line]
    assert sum(line.count("/") for line in rules) == len(networks) + 1 and "10.0.0.0/8" in rules[0]


def test_a_long_list_is_imported_from_haproxy(tmp_path):
    (tmp_path / "list").write_text("\n".join(country()))
    (tmp_path / "cfg").write_text(f"""listen db\n bind :5432\n server a 127.0.0.1:1
        tcp-request connection reject unless {{ src -f {tmp_path}/list }}\n""")
    text = run(AEGISCTL, "import", "haproxy", tmp_path / "cfg")
    assert text.count('/24"') + text.count('/32"') == COUNT


@pytest.mark.real_root
def test_an_included_list_reaches_every_node(tmp_path):
    with Cluster(tmp_path, balancers=2) as pair:
        pair.start(2)
        for more, status in ([], 403), (["10.0.0.0/8"], 200):
            pair.must_apply(web(site("shop", '\n@include "country.conf"\n')),
                            files={"country.conf": setting("allow", country() + more)})
            pair.settle()
            assert [node.get("shop")[0] for node in pair.nodes] == [status] * 2
