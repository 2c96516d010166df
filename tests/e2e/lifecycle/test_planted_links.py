"""Root starts, checks and sets up a node while the directories of the daemon's user have links to root's files."""

import pytest

from harness.labs.cluster.shared_lab import Cluster, Node

pytestmark = pytest.mark.real_root

STATE, PRIVATE = "/var/lib/aegislb", "/run/private"
CONF = """user = "aegislb"; workers = 1;
listeners = ( { name = "web"; mode = "http"; bind = 80;
                routes = ( { host = "a.example"; respond = { body = "a"; }; } ); } );
"""
DISCOVERY = 'discovery = { docker = { socket = "/run/no-engine.sock"; entrypoint = "web"; }; };\n'
DISCOVERED = """entrypoint = "web"; routes = ( { host = ["b.example"]; backend = "docker:secret"; } );
backends = ( { name = "docker:secret"; servers = ( { name = "c"; address = "127.0.0.1:81"; } ); } );
"""
DAEMON = "setpriv --groups 0 aegislb -f /etc/aegislb.conf"
START = "systemctl restart aegislb"


@pytest.fixture
def node(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        cluster.nodes.append(made := Node(cluster, "lb-01"))
        made.output(f"mkdir -m 750 {PRIVATE}")
        yield made


def configure(node, more=""):
    node.output("cat >/etc/aegislb.conf", CONF + more)


@pytest.mark.parametrize("setup, is_loaded", [
    ("ln -s $file lb", False),
    ("chown root:aegislb . lb; chmod 770 . lb; runuser -u aegislb -- ln -s $file lb", False),
    ("install -m 600 $file /var/secret; ln /var/secret lb/discovered.conf", False),
    (f"rmdir lb; ln -s {PRIVATE} lb", False),
    ('echo "@include \\"$file\\"" >lb/discovered.conf', False),
    ("install -m 600 $file lb", True),
    (f"chown -R aegislb {PRIVATE}; rmdir lb; ln -s {PRIVATE} lb", True),
], ids=["link", "group's directory", "hard link", "directory link", "include", "restored by root", "user's own link"])
def test_discovered_routes_are_read_with_the_users_rights(node, setup, is_loaded):
    configure(node, f'{DISCOVERY}state_dir = "{STATE}/lb";')
    node.output(f"file={PRIVATE}/discovered.conf; cat >$file; cd {STATE}; install -d -o aegislb lb; {setup}",
                DISCOVERED)
    assert ("docker:secret" in node.output(f"{DAEMON} --explain b.example")) == is_loaded
    assert f"backends {is_loaded:d}" in node.output(f"{DAEMON} -c")
    assert ("docker:secret" in node.output(f"{START}; aegisctl show stat")) == is_loaded


def test_the_stored_revision_is_read_with_the_users_rights(node):
    configure(node)
    node.output(f"aegisctl cluster init --shared web; mv {STATE}/shared.* {PRIVATE}; chown root {PRIVATE}/*;"
                f"ln -s {PRIVATE}/shared.revision {STATE}")
    for option in ("-c", "--print-config", "--explain a.example"):
        result = node.run(f"{DAEMON} {option}")
        assert result.returncode == 78 and "cannot be read: Permission denied" in result.stdout
    assert "a.example" not in node.output(f"{START}; aegisctl show routes")
    assert "a.example" in node.output(f"mv {PRIVATE}/* {STATE}; {DAEMON} -c; {START}; aegisctl show routes")


def test_the_firewalls_members_are_read_with_the_users_rights(node):
    node.output("aegisctl cluster init; cat >/etc/aegislb.conf", '@include "/etc/aegislb/cluster.conf"\n'
                + CONF.replace("bind = 80;", 'bind = 80; accept_proxy = ["cluster"];'))
    node.output(f"cat >{PRIVATE}/members; ln -s {PRIVATE}/members {STATE}",
                "aegislb members 1\nbalancer a b 10.10.77.77:1\n")
    assert "10.10.77.77" not in node.output(f"{DAEMON} --print-firewall")
    assert "10.10.77.77" in node.output(f"mv {PRIVATE}/members {STATE}; {DAEMON} --print-firewall")


@pytest.mark.parametrize("setting, command", [
    (f'state_dir = "{STATE}/link/new";', START),
    (f'state_dir = "{STATE}/link";', "aegisctl cluster init --shared web"),
    (f'state_dir = "{STATE}/link/new";', "aegisctl cluster init --shared web"),
    (f'status = {{ socket = "{STATE}/link/s"; }}; log = {{ access = "{STATE}/link/log"; }};', DAEMON),
], ids=["a start", "the first revision", "the first state directory", "a failed start"])
def test_root_creates_nothing_behind_a_link(node, setting, command):
    configure(node, setting)
    node.output(f"ln -s {PRIVATE} {STATE}/link")
    output = node.run(command).stdout + node.log()
    assert node.output(f"ls -A {PRIVATE}") == "" and f"{STATE}/link/" in output


@pytest.mark.parametrize("owner", ["aegislb:adm", "root:aegislb"])
def test_a_link_in_the_log_directory_lends_the_user_no_rights(node, owner):
    configure(node, 'log = { target = "/var/log/aegislb/events.log"; };')
    node.output(f"install -m 660 -g adm /dev/null /run/other.log; cd /var/log/aegislb; chown {owner} .; chmod 770 .;"
                "runuser -u aegislb -- ln -s /run/other.log events.log")
    assert node.run(START).returncode != 0 and "events.log: Permission denied" in node.log()
    node.output(f"chgrp aegislb /run/other.log; {START}")


def test_a_log_cannot_be_a_link_to_a_setting_of_the_machines_network(node):
    configure(node, 'log = { access = "/var/log/aegislb/access.log"; };')
    node.output("ln -s /proc/sys/net/ipv4/ip_default_ttl /var/log/aegislb/access.log")
    assert node.run(START).returncode != 0 and "access.log: " in node.log()


def test_a_log_behind_a_link_keeps_its_owner(node):
    configure(node, f'log = {{ access = "{STATE}/link/other.log"; }};')
    node.output(f"install -m 666 /dev/null /run/other.log; ln -s /run {STATE}/link; {START}")
    assert node.path("/run/other.log").stat().st_uid == 0


UBUNTU = "chgrp adm /var/log; chmod 775 /var/log"


@pytest.mark.parametrize("setup, log", [
    (UBUNTU, "/var/log/lb.log"),
    (f"{UBUNTU}; touch /var/log/lb.log; ln /var/log/lb.log /var/shipped", "/var/log/lb.log"),
    (f"{UBUNTU}; mv /var/log/aegislb /run/logs; ln -s /run/logs /var/log/aegislb", "/var/log/aegislb/lb.log"),
    ("ln -s ../run /var/run; mkfifo /run/aegislb/log", "/var/run/aegislb/log"),
    (f"mv {STATE} /run/state; ln -s /run/state {STATE}", "/dev/stdout"),
], ids=["group's directory", "hard link", "another mount", "FIFO", "standard output"])
def test_roots_own_links_keep_working(node, setup, log):
    if "shipped" in setup and node.output("cat /proc/sys/fs/protected_hardlinks") != "1\n":
        pytest.skip("any user can make a hard link here")
    configure(node, f'log = {{ access = "{log}"; }};')
    node.output(f"{setup}; {DAEMON} -c; {START}")
    assert "cannot" not in node.log()
