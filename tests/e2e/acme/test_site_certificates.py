"""`certificates` in a site, beside automatic certificates."""

import re
import ssl
import subprocess
from pathlib import Path

import pytest

from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.shared_lab import VIP, Cluster, Node, site
from harness.labs.mtls_lab import KEY

INTERNAL = 'acme = { directory = "internal"; };'
OWN = 'certificates = "shop.pem";'


def buy(folder, name, *hosts, days=9000):
    """Writes NAME.crt, NAME.secret and NAME.pem. By default, it outlasts the automatic certificates."""
    names = ",".join(f"DNS:{host}.example.org" for host in hosts)
    subprocess.run(f"openssl req -x509 {KEY} -subj /CN={name} -days {days} -addext subjectAltName={names} "
                   f"-keyout {name}.secret -out {name}.crt".split(), cwd=folder, check=True, capture_output=True)
    text = (folder / f"{name}.crt").read_text() + (folder / f"{name}.secret").read_text()
    (folder / f"{name}.pem").write_text(text)
    return text


def sites(*entries):
    return "sites = (\n" + ",\n".join(entries) + "\n);\n"


def install(node, name, text):
    node.output(f"install -m 600 -o aegislb /dev/stdin /etc/aegislb/{name}", text)


def await_issuer(node, host, ca):
    request = f"curl -sS --noproxy '*' --connect-to ::{node.address}: --cacert {ca} https://{host}.example.org/"
    wait_until(lambda: node.machines.run("client", request).stdout == node.name, 60, f"{host} to verify with {ca}")


@pytest.fixture
def check(tmp_path):
    def run(text):
        (tmp_path / "a.conf").write_text('state_dir = "."; status = { socket = "s"; };' + text)
        result = subprocess.run([AEGISLB, "-c", "-f", tmp_path / "a.conf"], capture_output=True, text=True)
        return result.returncode, "\n".join(re.findall(r"a\.conf:(\d.*)", result.stderr))

    (tmp_path / "dir").mkdir()
    (tmp_path / "dir/a.pem").write_text(buy(tmp_path, "shop", "shop", "www"))
    buy(tmp_path, "wild", "*")
    return run


@pytest.mark.parametrize("value", ['"shop.pem"', '["shop.pem", "wild.pem"]', '"dir/"',
                                   '{ certificate = "shop.crt"; key = "shop.secret"; }',
                                   '( "dir", { certificate = "wild.crt"; key = "wild.secret"; } )'])
def test_each_form_loads_with_and_without_acme(check, value):
    text = sites(site("Shop", f"certificates = {value};"), site("shop", 'path = "/api";'))
    for more in "", INTERNAL, f'listeners = ( {{ name = "https"; tls = {{ certificates = {value}; }}; }} );':
        assert check(text + more) == (0, "")


@pytest.mark.parametrize("text, status, message", [
    (sites(site("shop", OWN), site("www")), 0, ""),
    (sites(site("shop", OWN + 'paths = ( { path = "/a"; servers = "127.0.0.1:81"; } );')), 0, ""),
    (sites(site("shop", f'paths = ( {{ path = "/a"; {OWN} }} );')), 78,
     r"2: sites\[0\].paths\[0\].certificates: .*on the site itself.*"),
    (sites(site("*", OWN)) + INTERNAL, 0, ""),
    (sites('{ respond = {}; certificates = "wild.pem"; }', site("wiki")), 0, ""),
    (sites(site("wiki", OWN)), 0, r'2: sites\[0\].certificates: .* "wiki.example.org".*'),
    (sites(site("a", 'certificates = "wild.pem";'), site("wiki", OWN)) + INTERNAL, 0,
     r'3: sites\[1\].certificates: .* "wiki.example.org".*'),
    (sites(f'{{ host = "10.0.0.1"; respond = {{}}; {OWN} }}'), 0, r'.*"10.0.0.1".*'),
    (sites(site("shop", OWN), site("wiki")), 0, r'3: sites\[1\].host: .*"wiki.example.org".*acme.*'),
    (sites(site("shop", OWN), site("a", 'certificates = ["no.pem"];')), 78,
     r"3: sites\[1\].certificates\[0\]: .*No such file.*"),
    (sites(site("shop", "certificates = [];")), 78, r"2: sites\[0\].certificates: found an empty list.*"),
    (sites(site("shop", "certificates = true;")), 78, r"2: sites\[0\].certificates: found true.*"),
    (sites(site("shop", 'certificates = { key = "a"; };')), 78, r"2: sites\[0\].certificates.certificate: missing.*"),
    (sites(site("shop", OWN + "acme = true;")) + INTERNAL, 78, r"2: sites\[0\].acme: .*certificates.*"),
    (sites(site("shop", OWN)) + 'listeners = ( { name = "https"; tls = 1; } );', 78, ".*tls: found integer.*"),
    (sites(site("shop", 'ssl_certificate = "shop.pem";')), 78, '.*use "certificates".*'),
    (sites(site("shop", f"tls = {{ {OWN} }};")), 78, ".*on the site.*"),
    (f'listeners = ( {{ mode = "http"; bind = 80; routes = ( {site("shop", OWN)} ); }} );', 78,
     r".*routes\[0\].certificates: .* on the listener.* tls = . certificates = .*"),
], ids=lambda value: re.sub(r"\W+", "_", str(value))[-30:])
def test_a_mistake_gets_one_message_at_its_place(check, text, status, message):
    result = check(text)
    assert result[0] == status and re.fullmatch(message, result[1]), result


def test_a_separate_chain_is_explained(check):
    status, messages = check(sites(site("shop", 'certificates = { certificate = "shop.pem"; chain = "ca.crt"; };')))
    assert status == 78 and "append the intermediate certificates" in messages


def test_a_site_certificate_in_tls_points_to_certificates(check):
    tls = 'tls = { certificate = "shop.crt"; key = "shop.secret"; };'
    text = sites(site("shop", tls))
    for mistake, expected in (text + INTERNAL, 0), (text, 78), (text.replace("127.", "http://127.") + INTERNAL, 78):
        status, messages = check(mistake)
        assert status == expected and '"certificates"' in messages, messages
    for intended in sites(site("wiki", tls)), text.replace("127.", "https://127."):
        assert check(intended + INTERNAL) == (0, "")


@pytest.mark.real_root
def test_each_site_gets_its_own_file_and_the_others_an_order(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        ca = Pebble(cluster.machines.network.machines["client"], "10.10.10.50", tmp_path / "pebble", "10.10.10.10")
        cluster.callback(ca.end)
        cluster.nodes.append(node := Node(cluster, "lb-01"))
        cluster.enter_context(node.listen())
        install(node, "pebble.pem", Path(ca.ca_file).read_text())
        install(node, "certs/wide.pem", buy(tmp_path, "wide", "*", "www", "wiki"))
        install(node, "wiki.pem", buy(tmp_path, "wiki", "*", days=90))
        wide = 'certificates = "aegislb/certs/wide.pem";'
        text = sites(site("shop", wide), site("shop", 'path = "/api";'), site("mail", wide), site("www"), site("blog"),
                     site("git", 'certificates = "aegislb/certs";'), site("wiki", 'certificates = "aegislb/wiki.pem";'),
                     site("not.covered", wide), site("not.covered", 'path = "/api";'))
        text += f'user = "aegislb"; acme = {{ agree_tos = true; directory = "{ca.directory}"; ' \
                'ca = "aegislb/pebble.pem"; };'
        node.output("cat >/etc/aegislb.conf; systemctl restart aegislb", text)
        for step in ":", "aegislb --print-config -f /etc/aegislb.conf >/run/a; cp /run/a /etc/aegislb.conf":
            node.output(f"{step}; aegisctl reload")
            for host in "www", "blog":
                await_issuer(node, host, ca.root())
            for host, file in ("shop", "wide"), ("mail", "wide"), ("git", "wide"), ("wiki", "wiki"):
                await_issuer(node, host, tmp_path / f"{file}.crt")
            listed = node.ask("show certs")
            assert listed.count("wide.pem") == 1 and "not.covered" not in listed and ca.issued() == 2
            assert node.run("grep -rqF -e $(sed -n 3p /etc/aegislb/certs/wide.pem) /var/lib/aegislb").returncode == 1

        install(node, "certs/wide.pem", buy(tmp_path, "renewed", "*", "www"))
        for host in "shop", "mail", "git":
            await_issuer(node, host, tmp_path / "renewed.crt")
        await_issuer(node, "www", ca.root())

        node.output("cat >/etc/aegislb.conf; aegisctl reload",
                    text.replace(site("www"), site("www", wide)).replace(site("mail", wide), site("mail")))
        await_issuer(node, "www", tmp_path / "renewed.crt")
        await_issuer(node, "mail", ca.root())


@pytest.mark.real_root
def test_a_pair_shares_the_site_but_not_its_file(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        text = 'user = "aegislb";' + INTERNAL + sites(site("shop", 'certificates = ["aegislb/shop.pem"];'), site("www"))
        install(first, "shop.pem", pem := buy(tmp_path, "shop", "*"))
        output = first.output(f"cat >/etc/aegislb.conf; aegisctl cluster init --vip {VIP}/24 --shared web", text)
        assert "Copy /etc/aegislb/shop.pem" in output
        second.output(re.search(r"aegisctl cluster join \S+", output)[0] + " --no-check")
        for node in cluster.nodes:
            cluster.enter_context(node.listen())
            node.configure("web")
            node.start()
        wait_until(lambda: "/etc/aegislb/shop.pem" in second.problems().get("shared_behind", ""), 60, "the problem")
        install(second, "shop.pem", pem)
        cluster.settle()
        cluster.must_apply(text.replace(site("www"), site("www", 'certificates = "aegislb/shop.pem";')))
        cluster.context = ssl.create_default_context(cafile=tmp_path / "shop.crt")
        assert {node.get(host)[0] for node in cluster.nodes for host in ("shop", "www")} == {200}

        install(second, "shop.pem", buy(tmp_path, "narrow", "shop"))
        problem = wait_until(lambda: second.problems().get("shared_incomplete"), 30, "the uncovered host")
        assert "www.example.org" in problem and "its site's certificates" in problem
