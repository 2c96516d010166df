"""The files and commands of doc/two-places.md work as written. Only the URLs of the CA and of Cloudflare change."""

import re
import socket
import time

import pytest

from deployment import image
from deployment.places import Places, visit
from harness import lab
from harness.lab import wait_until

SETUP, APPLICATIONS = "Two rented servers", "Deciding where each application runs"
DNS, REBOOT = "Taking a dead machine out of DNS", "Rebooting and replacing a machine"
FIREWALL, HOME = "Protecting the cluster port", "A rented server in front of one at home"
WWW, WIKI, SHOP, BLOG = "example.org", "wiki.example.org", "shop.example.org", "blog.example.org"
PHOTOS, NOTES = "photos.example.org", "notes.example.org"
CONF, DASHBOARD = "/etc/aegislb.conf", "127.0.0.1:8081"


def section(heading, page="two-places.md"):
    return re.split(r"\n##+ ", (image.SOURCE / "doc" / page).read_text().split(f"## {heading}\n")[1])[0]


def blocks(heading, page="two-places.md"):
    return re.findall(r"(?ms)^```(?:sh|conf)\n(.*?)^```", section(heading, page))


def inline(heading, start):
    """Returns the section's first code span that starts with this text."""
    return re.search(f"`({re.escape(start)}[^`]*)`", section(heading))[1]


def run(machine, script):
    output = machine.run(script)
    print(f"{machine.name}# {script.strip()}\n{output}")
    return output


def edit(machine, more="", old="", new=""):
    text = machine.run("aegisctl export")
    assert old in text, text
    machine.write("/root/edited.conf", text.replace(old, new, 1) + f"{more}\n")
    run(machine, "EDITOR='cp /root/edited.conf' aegisctl edit")


def assert_prints(machine, heading):
    """Runs the section's console example. Its lines must appear, apart from times and versions."""
    def generalized(text):
        return [" ".join(re.sub(r"\S+Z |[\d.]+ ms|\b(\d+m)?\d+s\b|\d+\.\d+\.\d+(\+\S+)? (?= )", "", line).split())
                for line in text.splitlines() if line != "..."]
    command, example = re.search(r"(?s)```console\n\$ (.*?)\n(.*?)```", section(heading)).groups()
    wait_until(lambda: set(generalized(example)) <= set(generalized(run(machine, command))), what=example)


def await_health(*machines):
    """A container may have a low limit of file descriptors or locked memory, or too little CPU time."""
    def problems(machine):
        return [problem for problem in machine.show("problems")["problems"]
                if not problem["kind"].endswith(("descriptors_low", "memory_lock_limit", "_slow"))]
    wait_until(lambda: not any(map(problems, machines)), 60, "machines without problems")


@pytest.fixture
def started(request, tmp_path, built_package, results):
    """Replaces the common deployment."""
    folder = results / "two-places" / request.node.name.removeprefix("test_")
    folder.mkdir(parents=True, exist_ok=True)
    with Places(tmp_path, folder) as site:
        yield site


def start_alone(site, machine, text):
    machine.write(CONF, text.replace("agree_tos = true;", f'agree_tos = true; directory = "{site.ca.directory}";'))
    run(machine, "systemctl restart aegislb")


def run_four_commands(first, second, own_init=None):
    init, restart_first, join, restart_second = blocks(SETUP)[1].splitlines()
    (token,) = re.findall(r"aegisctl cluster join (\S+)", run(first, own_init or init))
    run(first, restart_first)
    run(second, join.replace("TOKEN", token))
    run(second, restart_second)


def await_copy(site, host, copy, through=None):
    wait_until(lambda: site.get(host, through).copy == copy.name, 40, f"{host} from {copy.name}")


def await_dns(site, machines, seconds):
    wait_until(lambda: site.nameserver.addresses(WWW) == site.nameserver.addresses(SHOP) == {
        machine.address for machine in machines}, seconds, "the addresses in DNS")


def lose_power(machine):
    machine.set_link("down")
    machine.power_off()


def become_a_pair(site, first, second):
    first.start_application("wiki", 3000)
    for machine in first, second:
        machine.start_application("www", 8080)
        machine.start_application("shop", 8082)
    apex = site.cloudflare.add_address(WWW, first.address)
    site.cloudflare.add_address(f"*.{WWW}", first.address)
    start_alone(site, first, blocks(SETUP)[0])
    for host in WWW, WIKI:
        await_copy(site, host, first)
    run_four_commands(first, second)
    assert_prints(first, SETUP)
    await_copy(site, WWW, second, through=second)
    await_copy(site, WIKI, first, through=second)
    assert site.ca.orders() == 2

    # Clients and the CA try the first record, which is the second machine's for WWW and BLOG.
    site.cloudflare.delete(apex)
    for host, machine in (WWW, second), (WWW, first), (BLOG, second), (BLOG, first), (f"*.{WWW}", second):
        site.cloudflare.add_address(host, machine.address)
    assert [site.get(host).address for host in (WWW, WIKI)] == [second.address, first.address]


def add_sites(site, first, second):
    """The CA validates one site at each machine, so one challenge reaches the machine that did not order."""
    edit(second, f"""alerts = {{ targets = ( {{ type = "webhook"; url = "{site.webhook}"; }} ); }};
                     status = {{ http = {{ bind = ["{DASHBOARD}"]; }}; }};""",
         "sites = (", f"""sites = ( {{ host = "{BLOG}"; servers = ["127.0.0.1:8080"]; }},
             {{ host = "{SHOP}"; servers = ["127.0.0.1:8082"]; {inline(APPLICATIONS, "spread")} }},""")
    wait_until(lambda: {site.get(host, machine).status for host in (SHOP, BLOG) for machine in (first, second)} == {
        200}, 30, "the certificates on both machines")
    assert site.ca.orders() == site.ca.issued() == 4
    await_health(first, second)


def use_the_copies(site, first, second):
    for copy in first, second:
        await_copy(site, SHOP, copy, through=first)
    with site.browser("sticky") as browser:
        copy = visit(browser, SHOP)[0].copy
        for count, (hidden, other) in enumerate([(first, second), (second, first)] * 2, 2):
            with site.hidden_from_client(hidden):
                response, visits = visit(browser, SHOP)
            assert (response.address, response.copy, visits) == (other.address, copy, str(count))
    second.run("systemctl stop www")
    assert {site.get(WWW, second).copy for _ in range(5)} == {first.name}
    second.run("systemctl start www")
    await_copy(site, WWW, second, through=second)


def turn_on_dns_failover(site, first, second):
    save_token, group = blocks(DNS)
    for machine in first, second:
        run(machine, f"echo {site.cloudflare.TOKEN} | {{\n{save_token}}}")
    edit(first, group.replace("token_file", f'api_url = "{site.cloudflare.url}"; token_file'))
    wait_until(lambda: all(record["comment"] for name in (WWW, f"*.{WWW}") for record in site.cloudflare.find(name)),
               60, "the marks on the records")
    await_health(first, second)


def load_the_firewall(site, first, second):
    def is_open(machine):
        with socket.socket() as stranger:
            stranger.settimeout(2)
            return stranger.connect_ex((machine.address, 7946)) == 0

    edit(first, inline(FIREWALL, "firewall = "))
    load, keep = blocks("Loading the rules", "security.md")
    assert blocks(FIREWALL)[0].strip() in load
    for machine in first, second:
        assert is_open(machine)
        assert "warning" not in run(machine, load + keep)
        assert not is_open(machine)
        with lab.inside(site.gateway):  # from the machine's own subnet
            assert not is_open(machine)


def restart_and_reboot(site, first, second):
    """The restarts also show that the machines find each other through the firewall."""
    earlier = len(site.cloudflare.changes)
    for machine in first, second:
        run(machine, "systemctl restart aegislb")
        await_copy(site, WIKI, first, through=second)
        await_health(first, second)
    assert site.cloudflare.changes[earlier:] == []

    run(first, inline(REBOOT, "aegisctl drain"))
    await_dns(site, [first], 30)
    assert site.get(WWW, second).copy == second.name
    with lab.inside(site.network.machines[first.name]), site.browser("dashboard") as browser:
        browser.set_window_size(1300, 1900)
        browser.get(f"http://{DASHBOARD}/")
        wait_until(lambda: f"not in DNS: {second.address} (lb-02 is drained)" in browser.execute_script(
            "return document.body.innerText"), 30, "the dashboard's DNS table")
        browser.save_screenshot(str(site.results / "dashboard.png"))
    second.reboot()
    await_copy(site, WIKI, first, through=second)
    wait_until(lambda: "lb-02 is drained" in second.run("aegisctl show cluster"), 30, "the drain after the reboot")
    start = time.monotonic()
    run(first, inline(REBOOT, "aegisctl ready"))
    await_dns(site, [first, second], 120)
    site.record("from `ready` until the address is in DNS", time.monotonic() - start)
    assert [(change.action, change.record["content"]) for change in site.cloudflare.changes[earlier:]
            if change.action != "patch"] == [("delete", second.address)] * 2 + [("add", second.address)] * 2
    await_health(first, second)


def lose_the_second_machine(site, first, second):
    """BLOG is not in `dns_failover`, and has the dead machine's address first."""
    def session_on_second():
        regular.delete_all_cookies()
        return visit(regular, SHOP)[0].copy == second.name

    with site.browser("regular") as regular, site.browser("new") as new:
        with site.hidden_from_client(first):
            wait_until(session_on_second, what="a session on the second machine")
        start = time.monotonic()
        lose_power(second)
        response, _ = visit(new, BLOG)
        assert (response.address, response.copy) == (first.address, first.name)
        site.record("a new visitor's page, with the dead address first in DNS", response.seconds)
        await_dns(site, [first], 30)
        site.record("from a power failure until the address has left DNS", time.monotonic() - start)
        assert {site.get(host).copy for host in (WWW, WIKI, SHOP)} == {first.name}
        response, visits = visit(regular, SHOP)
        assert (response.copy, visits) == (first.name, "1")
        site.record("the next page of a visitor with a connection to the dead machine", response.seconds)
    assert_prints(first, DNS)
    assert [(alert["kind"], alert["subject"]) for alert in site.alerts] == [("member_lost", second.name)]
    start = time.monotonic()
    second.reboot()
    await_dns(site, [first, second], 120)
    site.record("from power on until the address is in DNS", time.monotonic() - start)


def lose_the_wiki(site, first, second):
    lose_power(first)
    assert [site.get(host, second).status for host in (WIKI, WWW, SHOP)] == [503, 200, 200]
    first.reboot()
    await_copy(site, WIKI, first, through=second)
    await_dns(site, [first, second], 120)
    # Until its first read, a node cannot tell the other's old heartbeats from new ones.
    wait_until(lambda: f"{second.address} ({second.name})" in first.run("aegisctl show cluster").partition("\nDNS ")[2],
               30, "the first read")


def give_up_the_second_machine(site, first, second):
    second.run("systemctl stop aegislb")
    lose_power(second)
    run(first, inline(REBOOT, "aegisctl forget"))
    await_dns(site, [first], 30)
    await_health(first)
    assert second.address not in first.run(blocks(FIREWALL)[0])


def test_two_rented_servers(started, built_package):
    pair = started.start(built_package, "lb-01", "lb-02")
    for step in become_a_pair, add_sites, use_the_copies, turn_on_dns_failover, load_the_firewall, restart_and_reboot:
        step(started, *pair)
    assert started.alerts == []
    for step in lose_the_second_machine, lose_the_wiki, give_up_the_second_machine:
        step(started, *pair)
    assert started.ca.orders() == 4 and not started.cloudflare.gaps


@pytest.mark.parametrize("init_at_home", [True, False], ids=["init_at_home", "init_on_the_rented_server"])
def test_a_rented_server_in_front_of_one_at_home(started, built_package, init_at_home):
    rented, home = started.start(built_package, "lb-01", "home")
    first, second = (home, rented) if init_at_home else (rented, home)
    init, sites = blocks(HOME)
    addresses = {first: init.split()[-1], second: "100.64.0.11"}
    started.connect_by_vpn({machine: addresses[machine] for machine in (rented, home)})
    started.cloudflare.add_address(f"*.{WWW}", rented.address)
    home.start_application("photos", 2283)
    home.start_application("notes", 3000)
    notes = f'host = "{NOTES}"; servers = ["127.0.0.1:3000"];'
    start_alone(started, first, blocks(SETUP)[0].split("sites")[0] + sites.replace("} );", f"}}, {{ {notes} }} );"))
    outcome = "failing" if init_at_home else "valid"
    wait_until(lambda: first.run("aegisctl show certs").count(f"ACME: {outcome}") == 2, 30, "the first orders")

    run_four_commands(first, second, init)
    if init_at_home:
        wait_until(lambda: "ACME: failing" in rented.run("aegisctl show certs"), what="the sites on both machines")
        for host in PHOTOS, NOTES:
            run(rented, inline(HOME, "aegisctl renew").replace(PHOTOS, host))
    await_copy(started, PHOTOS, home)
    with started.browser("photos") as browser:
        response, _ = visit(browser, PHOTOS)
    assert (response.address, response.copy) == (rented.address, home.name)
    assert wait_until(lambda: started.get(NOTES).status, 30, "a certificate for the private site") == 503

    edit(rented, old=notes, new=f'{notes} nodes = ["home"]; {inline(HOME, "allow = ")}')
    assert started.get(NOTES).status == 403
    assert home.run(f"curl -s --insecure --resolve {NOTES}:443:{home.address} https://{NOTES}/") == "home 1"
    await_health(rented, home)
    lose_power(home)
    assert started.get(PHOTOS).status == 503
