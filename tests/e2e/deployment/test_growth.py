"""Fresh machines get from the package to serving: more nodes for the deployment, one site, and a failover pair."""

import re
import subprocess

from deployment import image, services
from deployment.cluster import VIP, VPN_CLIENT
from harness.lab import SLOW, wait_until
from harness.labs.installed_lab import join_tokens

PAIR_VIP = "10.10.10.201"


def state_of(machine):
    """Returns what an edit, a reload, a restart or new firewall rules would change."""
    reloads = machine.journal("--unit aegislb").count("/etc/aegislb.conf reloaded")
    files = machine.run("cat /etc/aegislb.conf /etc/aegislb/cluster.conf /etc/aegislb/firewall.nft")
    return machine.main_pid(), reloads, files


def servers_up(balancer):
    return {server["server"] for server in balancer.show("health") if server["state"].lower() == "up"}


def remove(deployment, *machines):
    """Takes the machines out of the cluster, however far they got."""
    balancer = deployment.balancers[0]
    for machine in machines:
        machine.run("aegisctl leave; systemctl stop aegislb", check=False)

    def is_forgotten(machine):
        balancer.run(f"aegisctl forget {machine.name}", check=False)
        return all(machine.name not in [member["name"] for member in other.show("cluster")["members"]]
                   for other in deployment.machines)
    for machine in machines:
        wait_until(lambda: is_forgotten(machine), 30, f"{machine.name} to be forgotten")
    wait_until(lambda: balancer.run(f"aegisctl move vip {VIP} to lb-01", check=False) and balancer.has_address(VIP), 30,
               "the VIP to return")
    deployment.settle()


def await_request_on(deployment, node, marker):
    """Waits until the node serves a request through the VIP, and logs the client's own address."""
    def arrived():
        assert deployment.curl(f"https://aegisagent.ai/?{marker}")[0] == 200
        return node.run(f"grep -F {marker} /var/log/aegislb/access.log", check=False)
    assert VPN_CLIENT in wait_until(lambda: marker in (lines := arrived()) and lines, 60, f"a request on {node.name}")


def test_a_third_backend_node_and_a_third_balancer_need_no_change_elsewhere(deployment):
    before, issued = [state_of(machine) for machine in deployment.machines], deployment.ca.issued()
    with deployment.fresh_machines("aegis-03", "lb-03") as (node, balancer):
        deployment.cloudflare.listen(deployment.network.machines[node.name])
        services.start_all(node, "docker")
        try:
            deployment.configure(node)
            wait_until(lambda: all(node.name in servers_up(other) for other in deployment.balancers), 60, "the server")
            await_request_on(deployment, node, "third-node")

            deployment.configure(balancer)
            wait_until(lambda: len(servers_up(balancer)) == 3, 60, "the new balancer's servers")
            wait_until(lambda: balancer.run(f"aegisctl move vip {VIP} to lb-03", check=False)
                       and balancer.has_address(VIP), 60, "the VIP to move")
            for served in (*deployment.nodes, node):
                await_request_on(deployment, served, "third-balancer")
            wait_until(lambda: deployment.balancers[0].show("cluster")["quorum"]["voters"] == 3, 30, "three voters")

            assert all("aegislb_firewall" in m.run("nft list tables") for m in (*deployment.machines, node, balancer))
            assert [state_of(machine) for machine in deployment.machines] == before
            assert deployment.ca.issued() == issued
        finally:
            remove(deployment, balancer, node)
    assert deployment.balancers[0].show("cluster")["quorum"]["voters"] == 2


def prepare(deployment, machine, page, host):
    """Starts an application, and saves the page's first example with `sites` for the test CA as /root/site.conf."""
    text = next(block for block in re.findall(r"```conf\n(.*?)```", (image.SOURCE / page).read_text(), re.S)
                if "sites" in block)
    port = re.search(r'"(?:127\.0\.0\.1|localhost):(\d+)"', text)[1]
    assert text.count("agree_tos = true;") == 1
    machine.write("/root/site.conf", re.sub(r'"(\w+\.)?example\.(org|com)"', f'"{host}"', text)
                  .replace("agree_tos = true;", f'agree_tos = true; directory = "{deployment.ca.directory}";'))
    machine.write("/srv/www/index.html", machine.name)
    machine.add_service("site", f"/usr/bin/python3 -m http.server --bind 127.0.0.1 --directory /srv/www {port}")
    return text


def fetch(deployment, url, address, *options):
    command = ["curl", "--silent", "--noproxy", "*", "--max-time", str(5 * SLOW), "--cacert", deployment.root,
               "--connect-to", f"::{address}:", *options, url]
    return subprocess.run(command, capture_output=True, text=True).stdout


def test_one_https_site_takes_five_lines_and_two_commands(started):
    host = "one.example.org"
    with started.fresh_machines("lb-22") as (machine,):
        started.ca.dns.set_address(host, machine.address)
        assert len(prepare(started, machine, "README.md", host).splitlines()) <= 5

        machine.run("cp /root/site.conf /etc/aegislb.conf")
        machine.run("systemctl restart aegislb")

        wait_until(lambda: fetch(started, f"https://{host}/", machine.address) == machine.name, 120, "the site")
        assert fetch(started, f"http://{host}/", machine.address, "--location") == machine.name


def test_a_failover_pair_takes_three_commands_per_machine_and_one_apply(started):
    host, issued = "pair.example.org", started.ca.issued()
    started.ca.dns.set_address(host, PAIR_VIP)
    with started.fresh_machines("lb-23", "lb-24") as pair:
        for machine in pair:
            prepare(started, machine, "doc/pair.md", host)

        tokens = join_tokens(pair[0].run(f"aegisctl cluster init --vip {PAIR_VIP}/24"))
        pair[1].run(f"aegisctl cluster join {tokens['both']}")
        for machine in pair:
            machine.run("""echo 'shared = "web";' >/etc/aegislb.conf""")
            machine.run("systemctl restart aegislb")
        wait_until(lambda: pair[1].name in pair[0].run("aegisctl show shared"), 30, "the second machine")
        pair[0].run("aegisctl apply web /root/site.conf")

        for machine in pair:
            wait_until(lambda: fetch(started, f"https://{host}/", machine.address) == machine.name, 120, "the site")
        assert started.ca.issued() == issued + 1
        wait_until(lambda: all(m.show("cluster")["quorum"]["voters"] == 2 for m in pair), 30, "two voters")
        owner, other = sorted(pair, key=lambda machine: not machine.has_address(PAIR_VIP))
        assert fetch(started, f"https://{host}/", PAIR_VIP) == owner.name
        owner.set_link("down")
        wait_until(lambda: fetch(started, f"https://{host}/", PAIR_VIP) == other.name, 30, "the failover")
