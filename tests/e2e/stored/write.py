"""Usage, as root in tests/e2e: python3 -m stored.write COMMIT

Has that release write its files to stored/COMMIT. See the README.
"""

import base64
import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from string import Template
from unittest import mock

from harness import release
from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.stored_lab import (ACME_HOSTS, BANNED, CLIENT, DIRECTORY, FOLDER, INTERNAL_HOSTS, LOGIN, USER,
                                             StoredLab)
from harness.labs.installed_lab import join_tokens
from harness.peers.docker_mock import Docker
from harness.town import VIP

BANS = f"ban {BANNED} for 2h scanner; ban 2001:db8:bad::/64; ban {CLIENT}; unban {CLIENT}"
CHANGES = f"""set server app/s81 state drain; set weight changed/s81 7; set maxconn server changed/s81 44
set server changed/s82 state maint local; set server changed/s82 addr {CLIENT} port 444
add server changed/added {CLIENT}:445 weight 3; disable server changed/s83; del server changed/s83"""
PART = Template(f"""
firewall = {{ ports = ( {{ port = 9100; $allow = ["{CLIENT}"]; }} ); }};
acme = {{ directory = "$directory"; agree_tos = true; email = "ops@example.org"; challenge = "dns-01";
         dns = {{ provider = "exec"; program = "/bin/false"; $nameservers = ["{CLIENT}:8053"]; }}; }};
""")
WIKI = Template("""{ name = "wiki"; mode = "http"; bind = 8001; auto_ban = { failures = 100; $per = "7m"; };
    routes = ( { host = "wiki.test"; auth = { users = "users"; }; respond = { body = "$mark"; }; } ); }, """)
NAMES = {name: name for name in ("per", "allow", "nameservers")}
OLD_NAMES = {"per": "within", "allow": "from", "nameservers": "resolvers"}  # a signed revision keeps them for ever
LAST_WITH_OLD_NAMES = "a55e7c7d"
INTERNAL = f"""{{ name = "https"; mode = "http"; bind = 443; tls = {{ acme = true; }};
    routes = ( {{ host = {json.dumps(INTERNAL_HOSTS)}; backend = "app"; }} ); }}, """


def until(condition, what):
    return wait_until(condition, 90, what)


def await_saved(node, name, text=""):
    path = node.state / name
    until(lambda: path.exists() and text.encode() in path.read_bytes(), f"{text!r} in {path}")


def await_certificates(node):
    until(lambda: {cert.get("acme", {}).get("state") for cert in node.show("certs")} == {"valid"}, "the certificates")


def account_key(node):
    """Returns the coordinate x of the ACME account's public key, as the CA gets it."""
    account = next(line for line in map(json.loads, (node.state / "acme.jsonl").open()) if "account" in line)
    der = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform", "DER"], input=account["key"].encode())
    return base64.urlsafe_b64encode(der[-64:-32]).decode().rstrip("=")


def add_containers(node, docker):
    docker.come("web", 8000, http__routers__web__rule="Host(`container.test`)")
    docker.come("admin", 8000, http__routers__admin__rule="Host(`app.test`) && PathPrefix(`/admin`)",
                http__routers__admin__middlewares="unknown")
    if node.has("stopped containers"):
        docker.come("job", 8000, {"aegislb.restart_wait": "2s"}, http__routers__job__rule="Host(`stopped.test`)")
        await_saved(node, "discovered.conf", "stopped.test")
        docker.crash("job")
        await_saved(node, "discovered.conf", "awaits")
    if node.has("protected routers"):  # closed for another reason than its middleware
        docker.come("private", 8000, http__routers__private__rule="Host(`app.test`) && PathPrefix(`/private`)",
                    http__routers__private__service="unknown", http__routers__private__middlewares="login",
                    http__middlewares__login__basicauth__users=USER)
        await_saved(node, "discovered.conf", "protects = true")
    if node.has("spread"):
        docker.come("copy", 8000, {"aegislb.spread": "true"}, http__routers__copy__rule="Host(`spread.test`)")
        await_saved(node, "discovered.conf", "spread = true")
    await_saved(node, "discovered.conf", "/admin")


def export_certificate(node):
    """The folder is archived, because neither git nor `make dist` would keep all of its links, modes and names."""
    node.ctl("certs", "export", ACME_HOSTS[0], "export")  # without --then, so that a command remains pending
    (node.folder / "export/privkey.pem").chmod(0o640)
    subprocess.run(["tar", "-cf", "export.tar", "export"], cwd=node.folder, check=True)


def write_single(lab, facts):
    node = lab.single
    node.state.mkdir(0o700)
    if node.has("repeated records"):  # only a file above 16 KiB gets them
        months = {f"{2020 + i // 12}-{i % 12 + 1:02}": [10**9, 10**10] for i in range(24)}
        series = [{"service": f"old{i}", "bytes": months} for i in range(20)]
        (node.state / "traffic.json").write_text(json.dumps({"version": 1, "series": series}))
    ca = Pebble(lab.client, CLIENT, lab.town.folder / "ca", default_ip=node.address, bad_nonces=0)
    lab.callback(ca.end)
    ca.dns.set_address("server.example.org", CLIENT)
    docker = Docker(node.folder / "docker.sock")
    lab.callback(docker.end)
    add_containers(node.start(), docker)
    if node.has("acme"):
        await_certificates(node)
        facts["acme"] = {host: node.certificate(host) for host in ACME_HOSTS}
        facts["account key"] = account_key(node)
    if node.has("export"):
        export_certificate(node)
    if node.has("dns"):
        await_saved(node, "dns.json", CLIENT)
    if node.has("anycast"):
        node.ask("set anycast drain")
    if node.has("sticky key"):
        responses = [node.get("sticky.test") for _ in range(2)]
        facts["cookies"] = {response.text: response.headers["Set-Cookie"].split(";")[0] for response in responses}
    if node.has("default names"):
        for server in node.show("health"):
            if server["backend"] not in ("app", "sticky", "changed") and server["address"] == f"{CLIENT}:81":
                node.ask(f"set server {server['backend']}/{server['server']} state drain")
    for line in *CHANGES.splitlines(), BANS:
        node.ask(line)
    if node.has("traffic"):
        for _ in range(2):
            node.get("app.test")
            before = (node.state / "traffic.json").exists() and (node.state / "traffic.json").read_text()
            until(lambda: (path := node.state / "traffic.json").exists() and path.read_text() != before, "a save")
        facts["traffic"] = node.traffic()
    node.end()
    assert not node.has("repeated records") or (node.state / "traffic.json").read_text().count('"app"') > 1


def form_cluster(lab, facts):
    first, nodes = lab.balancer, [lab.balancer, lab.peer]
    if first.has("tokens"):
        nodes.append(lab.backend)
        tokens = facts["tokens"] = join_tokens(first.ctl("cluster", "init", "--vip", f"{VIP}/24", "--dir", "etc"))
        for node, role in (lab.peer, "both"), (lab.backend, "backend"):
            node.ctl("cluster", "join", tokens[role], "--dir", "etc")
        for conf in (node.etc / "cluster.conf" for node in nodes):
            conf.write_text(conf.read_text().replace("cluster = {", 'cluster = {\n    alone_delay = "off";'))
    else:
        for node in nodes:
            node.etc.mkdir()
            (node.etc / "cluster.key").touch(0o600)
            (node.etc / "cluster.key").write_text(lab.town.keys)
    first.state.mkdir(0o700)
    (first.state / "epoch").write_text(f"{2 ** 44}\n")  # ahead of the clock, so only the file can explain the next one
    for node in nodes:
        node.start()
    lab.town.wait_together(*(node.name for node in nodes), seconds=90)
    until(lambda: first.cluster()["quorum"]["voters"] == 2 and first.owner(), "two voters")


def apply_revisions(node, facts):
    folder = node.folder / "site"
    folder.mkdir()
    (folder / "users").write_text(USER + "\n")
    accepts_old_names = list(release.VERSIONS).index(node.commit) <= list(release.VERSIONS).index(LAST_WITH_OLD_NAMES)
    for mark, names in ("first", NAMES), ("second", OLD_NAMES if accepts_old_names else NAMES):
        part = PART.substitute(names, directory="internal" if node.has("internal ca") else DIRECTORY)
        if node.has("sources"):
            (folder / "part.conf").write_text(part)
            part = '@include "part.conf"\n'
        listeners = WIKI.substitute(names, mark=mark) + INTERNAL * node.has("internal ca")
        (folder / "web.conf").write_text(node.sites().replace("listeners = ( ", f"listeners = ( {listeners}") + part)
        node.ctl("apply", "--force", "web", "site/web.conf")
        until(lambda: {row["state"] for row in node.show("shared")["shared"][0]["nodes"]} == {"current"}, "the nodes")
    assert node.get("wiki.test", port=8001, headers=LOGIN).text == "second"
    facts["revisions"] = [[entry[key] for key in ("number", "id", "by", "time", "size")]
                          for entry in node.show("shared")["shared"][0]["revisions"]]
    facts["admin key"] = re.search(r"admin1-[\w-]+", (node.etc / "admin.key").read_text())[0]
    if node.has("admin token"):
        printed = node.ctl("cluster", "token", "--admin", "--dir", "etc")
        facts["admin token"] = re.search(r"aegislb2-\S+", printed)[0]


def write_cluster(lab, facts):
    node = lab.balancer
    form_cluster(lab, facts)
    if node.has("revisions"):
        apply_revisions(node, facts)
    if node.has("members"):
        await_saved(node, "members", lab.backend.name)
        await_saved(lab.backend, "members", node.name)
    if node.has("protected hosts"):
        await_saved(node, "protected-hosts")
    if node.has("maintenance"):
        node.ask("set host closed.test state maint")
    if node.has("identity"):
        facts["cluster id"] = node.cluster()["cluster_id"]
    if node.has("internal ca"):
        await_certificates(node)
    lab.peer.ask(f"set server app/s81 state drain; {BANS}")
    await_saved(node, "state.json", "2001:db8:bad::")
    until(lambda: len(node.show("bans")) == 2, "the bans")

    node.move(VIP, lab.peer.name)
    lab.peer.kill()
    await_saved(node, "alone")
    if node.has("repeated records"):  # the file has both certificates for the next 10 s
        old = node.certificate(INTERNAL_HOSTS[0])
        node.ask(f"renew {INTERNAL_HOSTS[0]}")
        until(lambda: node.certificate(INTERNAL_HOSTS[0]) != old, "a renewal")
    if node.has("internal ca"):
        facts["internal"] = {host: node.certificate(host) for host in INTERNAL_HOSTS[:2]}
        facts["root"] = node.ask("show ca")
    time.sleep(2)
    node.kill()
    if node.has("repeated records"):
        assert (node.state / "acme.jsonl").read_text().count('{"certificate"') > len(INTERNAL_HOSTS)
    if node.has("identity"):
        lab.backend.ask("leave")
        facts["joined"] = (lab.backend.etc / "cluster.conf").stat().st_mtime_ns
    lab.backend.end()


def main(commit):
    tree, target, facts = release.built_tree(commit), FOLDER / commit, {}
    with tempfile.TemporaryDirectory() as folder, mock.patch("harness.town.AEGISLB", tree / "aegislb"), \
            StoredLab(Path(folder), commit, tree) as lab:
        try:
            write_single(lab, facts)
            write_cluster(lab, facts)
        except BaseException:
            print(*(node.log() for node in lab.town.nodes.values() if node.popen), sep="\n")
            raise
        shutil.rmtree(target, ignore_errors=True)
        for name, node in lab.stored.items():
            for part in filter(Path.exists, (node.state, node.etc)):
                shutil.copytree(part, target / name / part.name)
            for archive in node.folder.glob("*.tar"):
                shutil.copy(archive, target / name)
    (target / "facts.json").write_text(json.dumps({"time": int(time.time()), **facts}, indent=1) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
