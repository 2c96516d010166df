"""`cluster init --shared` without a VIP, and `join`: the files, the tokens, and what the commands say."""

import re

import pytest

from harness import release
from harness.labs.cluster.internet_lab import (CLUSTER_CONF, CONF, FIRST, INIT, SECOND, VPN, Internet, configuration,
                                               only_token)
from harness.labs.cluster.shared_lab import VIP, site
from harness.labs.installed_lab import join_tokens

pytestmark = pytest.mark.real_root

SNAPSHOT = "find /etc/aegislb* /var/lib/aegislb -type f -exec md5sum {} + | sort"
CLASSIC = {"peers", "profile", "keys", "tls_keys", "admin_keys"}


@pytest.fixture
def internet(tmp_path):
    with Internet(tmp_path) as lab:
        lab.nodes[0].output(f"cat >{CONF}", configuration())
        yield lab


def settings(node, path=CLUSTER_CONF):
    lines = re.findall(r"(\w+) *= (.*);", node.path(path).read_text())
    return {key: re.findall('"(.*?)"', value) for key, value in lines}


def join(node, token, folder, options=""):
    """Returns the settings that the token gives a new machine."""
    node.output(f"aegisctl cluster join --no-check --dir /run/{folder} {options} {token}")
    return settings(node, f"/run/{folder}/cluster.conf")


def test_rented_machines_get_their_own_permanent_addresses_and_list_the_hosts(internet):
    first, second = internet.nodes
    internet.rent(first, FIRST)
    internet.rent(second, SECOND)
    first.output("echo 2 >/proc/sys/net/ipv6/conf/eth0/use_tempaddr; echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_dad;"
                 "ip address change 2001:db8:10::10/64 dev eth0 nodad mngtmpaddr")
    assert "src 2001:db8:10::10 " not in first.output("ip route get 3000::")
    inner = ('listeners = ( { name = "inner"; mode = "http"; bind = "127.0.0.1:81";'
             '                routes = ( { host = "inner.example.org"; respond = { body = "x"; }; } ); } );')
    printed = first.output(f"cat >{CONF}; {INIT}", configuration(site("www"), site("wiki"), more=inner))
    joined = second.output(f"cat >{CONF}; aegisctl cluster join --no-check {only_token(printed)}",
                           configuration(site("own")))
    assert settings(first)["public_addresses"] == [FIRST, "2001:db8:10::10"]
    assert settings(second)["public_addresses"] == [SECOND, "2001:db8:10::11"]
    for node, output in (first, printed), (second, joined):
        assert (settings(node)["profile"], settings(node)["peers"]) == (["slow"], [FIRST])
        assert "advertise" not in settings(node)
        assert "  - www.example.org\n  - wiki.example.org\n" in output and "inner.example.org" not in output
        assert "needs `nodes`" in output and "both copies get visitors" in output
    assert re.search("hosts of this machine.*\n  - own.example.org\n", joined)

    again = first.output("aegisctl cluster token --admin")
    assert only_token(again) == only_token(printed) and "was edited" not in again
    tokens = join_tokens(second.output("aegisctl cluster token"))
    assert join(first, tokens["both"], "both")["public_addresses"] == [FIRST, "2001:db8:10::10"]
    assert tokens["backend"].startswith("aegislb2-") and set(join(first, tokens["backend"], "backend")) == CLASSIC


def test_a_machine_at_home_stays_private_and_keeps_the_servers_of_its_network(internet):
    home, rented = internet.nodes
    internet.rent(rented, SECOND)
    internet.add_vpn()
    nas = '{ host = "nas.example.org"; servers = ["10.10.10.10:5000"]; }'
    printed = home.output(f"cat >{CONF}; {INIT} --address {VPN[home.name]}", configuration(site("www"), nas))
    assert set(settings(home)) == CLASSIC and settings(home)["profile"] == ["slow"]
    assert "no public IPv4 address" in printed and 'nodes = ["lb-01"]' in printed
    assert re.search(r"cannot join yet(?s:.*)`allow`.*\n.*\n  - nas.example.org\n\n", printed)
    again = home.output("aegisctl cluster token --admin")
    assert only_token(again) == only_token(printed) and "was edited" not in again
    before = rented.output(SNAPSHOT)
    refusal = rented.output(f"! aegisctl cluster join --no-check {only_token(printed)} 2>&1")
    assert refusal.endswith(":\n  - nas.example.org\n") and rented.output(SNAPSHOT) == before

    home.start()
    home.output("""aegisctl export | sed 's/servers = ."10.10/nodes = ["lb-01"]; &/' >/run/web.conf
        aegisctl apply --yes /run/web.conf""")
    token = only_token(home.output("aegisctl cluster token --admin"))
    for folder, options, public in ("a", "", SECOND), ("b", "--public-address 192.0.2.99", "192.0.2.99"):
        written = join(rented, token, folder, options)
        assert written["public_addresses"][0] == public and written["peers"] == [VPN[home.name]]
        assert "advertise" not in written


NAS = 'backends = ( { name = "nas"; servers = ["100.64.0.77:${PORT}"]; } );'


@pytest.mark.parametrize("sites, more, listed", [
    ([], 'listeners = ( { name = "db"; mode = "tcp"; bind = "*:5432"; default_backend = "nas"; } );', "db"),
    (['{ host = "a.example.org"; backend = "nas"; allow = ["10.0.0.0/8"]; }',
      '{ host = "b.example.org"; backend = "nas"; }'], "", "b.example.org")], ids=["tcp", "second-route"])
def test_a_machine_behind_a_providers_nat_gets_no_way_into_the_network_at_home(internet, sites, more, listed):
    home, rented = internet.nodes
    internet.rent_behind_nat(rented)
    internet.add_vpn()
    home.output(f"mkdir -p /etc/default; echo PORT=5000 >/etc/default/aegislb; cat >{CONF};"
                f"{INIT} --address {VPN[home.name]}", configuration(*sites, more=NAS + more))
    token = only_token(home.output("aegisctl cluster token --admin"))
    assert rented.output(f"! aegisctl cluster join --no-check {token} 2>&1").endswith(f":\n  - {listed}\n")


@pytest.mark.parametrize("options", [f"--vip {VIP}/24", "--role backend"])
def test_other_clusters_get_neither_setting(internet, options):
    first, second = internet.nodes
    internet.rent(first, FIRST)
    internet.rent(second, SECOND)
    token = only_token(first.output(f"{INIT} {options}"))
    assert token.startswith("aegislb2-")
    for written in settings(first), join(second, token, "a"):
        assert set(written) - {"vips"} == CLASSIC - {"profile"}
    refused = second.run(f"aegisctl cluster join --public-address {SECOND} {token}")
    assert refused.returncode == 1 and "--public-address needs" in refused.stdout
    assert not second.path(CLUSTER_CONF).exists()


def test_an_earlier_init_without_shared_keeps_its_keys(internet):
    first = internet.nodes[0]
    internet.rent(first, FIRST)
    key = first.output("aegisctl cluster init >/dev/null; cat /etc/aegislb/cluster.key")
    assert "public_addresses" not in settings(first)
    assert first.output(f"{INIT} >/dev/null; cat /etc/aegislb/cluster.key") == key
    assert settings(first)["public_addresses"][0] == FIRST


def test_a_wrong_public_address_changes_nothing(internet):
    first = internet.nodes[0]
    before = first.output(SNAPSHOT)
    private = ["10.0.0.1", "100.64.0.1", "127.0.0.1", "169.254.0.1", "192.0.0.2", "224.0.0.1", "fd00::1", "fe80::1",
               "::ffff:192.168.0.1"]
    for options, message in [*((text, "not a private") for text in private),
                             *((text, "an IP address") for text in ("a.test", f"{FIRST}/24", f"{FIRST}:443", "''")),
                             (f"{FIRST} --vip {VIP}/24", "share no VIP"), (f"{FIRST} --role backend", "role both"),
                             (" --public-address ".join(f"192.0.2.{i}" for i in range(1, 10)), "at most 8")]:
        result = first.run(f"{INIT} --public-address {options}")
        assert result.returncode == 64 and message in result.stdout, options
    assert first.output(SNAPSHOT) == before


def test_tokens_between_this_build_and_the_latest_release(internet):
    first, second = internet.nodes
    internet.rent(first, FIRST)
    internet.rent(second, SECOND)
    old = internet.folder / "bin/old"
    old.write_bytes((release.built_tree() / "aegisctl").read_bytes())
    old.chmod(0o755)
    token = only_token(first.output(f"cp {CONF} /run/first.conf; {INIT} --dir /run/first"))
    assert "needs a newer aegislb" in second.run(f"old cluster join {token}").stdout
    token = only_token(first.output("old cluster init --shared web"))
    assert only_token(first.output("aegisctl cluster token --admin")) == token
    assert set(join(second, token, "a")) == CLASSIC - {"profile"}
