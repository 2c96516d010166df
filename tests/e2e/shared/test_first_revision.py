"""`cluster init --shared` and `join` make a pair of a working machine, with one command and one restart on each."""

import re
import shutil
import ssl
import subprocess
from pathlib import Path

import pytest

from harness import release
from harness.lab import wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.shared_lab import USERS, VIP, Cluster, Node, site
from harness.labs.installed_lab import TOP, installed_machines, join_tokens

pytestmark = pytest.mark.real_root

CONF, INIT = "/etc/aegislb.conf", f"aegisctl cluster init --vip {VIP}/24 --shared web"
PACKAGE_FILE = (TOP / "contrib/debian/aegislb.conf").read_text()
SMALL = """user = "aegislb";
listeners = ( { name = "a"; mode = "http"; bind = "*:80"; routes = ( { respond = { body = "a"; }; } ); } );
"""
WORKING = f"""# The sites of example.org
user : "aegislb"; acme = {{ directory = "internal"; }};
# Two are enough.
workers = 2;
status = {{ socket_mode = "0600"; http = {{ bind = ["127.0.0.1:8081"]; }}; }};
sites = ( {site("www")} );  # the home page
@include "aegislb/conf.d/*.conf"
@include "aegislb/empty.d/*.conf"
"""
SNAPSHOT = "find /etc/aegislb* /etc/.aegislb* /var/lib/aegislb -type f -exec md5sum {} + 2>/dev/null | sort"


def only_token(output):
    (token,) = re.findall(r"aegisctl cluster join (\S+)", output)
    return token


def certificate(cluster, node):
    with cluster.connect("www", node.address) as connection:
        return connection.getpeercert(True)


def serves(cluster, expected, *arguments, **options):
    try:
        return cluster.get(*arguments, **options) == expected
    except OSError:
        return False


def await_no_problems(cluster):
    """The machines have low limits of file descriptors and locked memory, which are no subject here."""
    def is_healthy():
        problems = [text for node in cluster.nodes for text in node.problems().values()
                    if "descriptors" not in text and "memory lock" not in text]
        print("problems:", problems)
        return not problems
    wait_until(is_healthy, 30, "no problems")


def test_a_running_site_becomes_a_pair_that_either_machine_can_change(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        for node in cluster.nodes:
            cluster.enter_context(node.listen())
            node.shared = "web"
        first.output("mkdir /etc/aegislb/conf.d /etc/aegislb/empty.d; cat >/etc/aegislb/conf.d/users", USERS)
        first.output("cat >/etc/aegislb/conf.d/wiki.conf",
                     'group = "aegislb";\nsites = ( ' + site("wiki", 'auth = { users = "users"; };') + " );\n")
        first.output(f"cat >{CONF}", WORKING)
        first.start()
        root = wait_until(lambda: re.search("(?s)-----BEGIN.*", first.run("aegisctl show ca").stdout), 30, "a root")[0]
        cluster.context = ssl.create_default_context(cadata=root)
        for name in ("www", "wiki"):
            wait_until(lambda: serves(cluster, (200, "lb-01"), name, address=first.address, user="alice"), 30, name)
        issued = certificate(cluster, first)

        assert "init --vip ADDRESS/BITS --shared web" in first.run("aegisctl export").stdout
        output = first.output(INIT)
        assert f"{CONF}.before-shared" in output and "admin key" in output and "@include" not in output
        assert "aegisctl users add|remove NAME aegislb/conf.d/users" in output
        for file in ("", "/etc/aegislb/conf.d/users"):
            assert "restart aegislb" in first.run(f"echo secret | aegisctl users add lost {file}").stdout
        assert first.path(f"{CONF}.before-shared").read_text() == WORKING
        own = first.path(CONF).read_text()
        assert all(line in own for line in ("# Two are enough.\nworkers = 2;", "socket_mode", 'group = "aegislb"'))
        assert "sites" not in own and "8081" not in own
        assert "systemctl restart aegislb" in first.run("aegisctl export").stdout
        wait_until(lambda: "no cluster until it restarts" in str(first.problems()), 30, "the advice to restart")
        second.output(f"cat >{CONF}", PACKAGE_FILE)
        output = second.output(f"aegisctl cluster join {only_token(output)}")
        assert f"Restart aegislb on {first.address} first" in output
        assert "unchecked" not in output and "@include" not in output

        first.stop()
        first.start()
        assert first.get("www") == (200, "lb-01") and first.get("wiki")[0] == 401
        assert cluster.owner() is first
        second.start()
        assert cluster.settle() == 1
        wait_until(lambda: serves(cluster, (200, "lb-02"), "wiki", address=second.address, user="alice"), 30, "lb-02")
        wait_until(lambda: serves(cluster, (200, "lb-02"), "www", address=second.address), 30, "lb-02")
        assert certificate(cluster, first) == certificate(cluster, second) == issued
        await_no_problems(cluster)
        assert second.output("ps -o user= -C aegislb").split() == ["aegislb"]
        first.output("sed -i s/alice/bob/ /etc/aegislb/conf.d/users")
        first.output(re.search('users has changed.*run "(.*)"', first.output("aegisctl reload"))[1])
        assert second.get("wiki", user="alice")[0] == 401 and second.get("wiki", user="bob")[0] == 200

        # An edit of the single machine's users file used to take effect by itself.
        assert "conf.d/users has changed" in first.output(": >/etc/aegislb/conf.d/users; aegisctl reload")
        assert "shared_unapplied" in first.problems()

        first.stop()
        exported = second.output("aegisctl export 2>/dev/null")
        assert "# The sites of example.org" in exported and "# the home page" in exported
        assert not re.search("workers|user |socket_mode", exported)
        second.output("EDITOR='sed -i s/www/home/' aegisctl edit")
        assert second.output("aegisctl export 2>/dev/null | tee /run/web.conf") == exported.replace("www", "home")
        second.output("sed -i s/home.example/www.example/ /run/web.conf; aegisctl apply /run/web.conf")
        assert second.own()["number"] == 4

        # The node's own file may be applied while it is complete, and be shortened afterwards.
        second.output(f"cp {CONF} /run/own; echo '{SMALL.splitlines()[1]}' >>{CONF}; aegisctl apply --force {CONF}")
        assert f"{CONF} has changed" not in second.output(f"cat /run/own >{CONF}; aegisctl reload")


def test_an_ordered_certificate_stays_in_use_and_reaches_the_second_machine(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        ca = Pebble(cluster.machines.network.machines["gateway"], "10.10.10.1", tmp_path / "ca", first.address)
        cluster.callback(ca.end)
        cluster.context = ssl.create_default_context(cafile=ca.root())
        first.output("cat >>/etc/ssl/certs/ca-certificates.crt", Path(ca.ca_file).read_text())
        first.output(f"cat >{CONF}", f"""user = "aegislb";
            acme = {{ email = "ops@example.org"; agree_tos = true; directory = "{ca.directory}"; }};
            sites = ( {{ host = "www.example.org"; respond = {{ body = "www"; }}; }} );""")
        first.start()
        wait_until(lambda: serves(cluster, (200, "www"), "www", address=first.address), 60, "the certificate")
        issued = certificate(cluster, first)
        first.stop()

        token = only_token(first.output(INIT))
        first.start()
        assert certificate(cluster, first) == issued
        assert "accepts the token" in second.output(f"aegisctl cluster join {token}")
        second.start()
        wait_until(lambda: serves(cluster, (200, "www"), "www", address=second.address), 30, "the second machine")
        assert certificate(cluster, second) == issued and ca.orders() == 1
        await_no_problems(cluster)


def test_the_advice_for_a_bind_on_the_own_address_leads_to_a_working_vip(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes = [Node(cluster, "lb-01"), Node(cluster, "lb-02")]
        first.shared = second.shared = "aegislb"

        def answers(address):
            return cluster.machines.run("client", f"curl -sm 2 http://{address}/").stdout == "a"

        first.output(f"cat >{CONF}", SMALL.replace("*", first.address))
        output = first.output(INIT.replace("web", "aegislb"))
        assert '"*:80"' in output
        first.start()
        assert answers(first.address)
        second.output(f"aegisctl cluster join {only_token(output)}")
        second.start()
        wait_until(lambda: len(first.live_members()) == 2 and second.view()["revisions"], 30, "the second machine")
        assert answers(first.address)
        first.output(f"EDITOR='sed -i s/{first.address}/*/' aegisctl edit")
        assert cluster.settle("aegislb") == 2
        assert answers(first.address) and answers(second.address)
        wait_until(lambda: answers(VIP), 30, "the VIP")

        # The node's own file has the name that the revision's main file got, but it is not its source.
        assert "has changed" not in first.output(f"echo '# mine' >>{CONF}; aegisctl reload")
        first.stop()
        wait_until(lambda: second.holds_vip() and answers(VIP), 30, "the VIP on the second machine")


@pytest.fixture(scope="module")
def booted(tmp_path_factory):
    with installed_machines(tmp_path_factory.mktemp("machines"), {"lb-01": 10, "lb-02": 11}) as machines:
        yield machines


class Shell:
    """A machine without a daemon, whose files are those of a new installation."""

    def __init__(self, machines, name):
        self.machines, self.name = machines, name
        self("rm -rf /etc/aegislb* /etc/default/aegislb /var/lib/aegislb /run/site; "
             "systemd-tmpfiles --create /run/aegislb.tmpfiles")

    def __call__(self, script, stdin=""):
        return self.machines.output(self.name, script, stdin)

    def write(self, path, text):
        self(f"mkdir -p $(dirname {path}); cat >{path}", text)

    def refused(self, script):
        """Returns the output of a command that must fail and change no file."""
        before, result = self(SNAPSHOT), self.machines.run(self.name, script)
        assert result.returncode == 1 and self(SNAPSHOT) == before
        return result.stdout

    def is_shared(self, file=CONF):
        return 'revision 1 of the shared configuration "web"' in self(f"aegislb -c -f {file}")


@pytest.fixture
def first(booted):
    return Shell(booted, "lb-01")


@pytest.fixture
def second(booted):
    return Shell(booted, "lb-02")


def test_init_names_what_a_revision_cannot_carry(first):
    first("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a.example.org "
          "-addext subjectAltName=DNS:a.example.org -keyout - >/etc/aegislb/certs/a.pem")
    first.write("/etc/default/aegislb", '# The application\nAPP="127.0.0.1:3000"\nCPUS=2\n')
    first.write("/etc/aegislb/tls.conf", 'tls = { certificates = ["certs"]; };')
    first.write(CONF, """user = "aegislb"; workers = ${CPUS};
        log = { target = ${TARGET:-/var/log//aegislb/main.log}; };
        limits = { mirrored_connections = 10; };
        discovery = { docker = { socket = "/run/site/docker.sock"; entrypoint = "https"; }; };
        sites = ( { host = "a.example.org"; servers = [${APP}]; } );
        listeners = ( { name = "https"; bind = ["10.10.10.10:443"];
            @include "aegislb/tls.conf"
        } );""")
    output = first(INIT)
    for need in ("Copy /etc/aegislb/certs ", "variable APP", "/run/site/docker.sock", "127.0.0.1:3000", '"*:443"'):
        assert need in output
    assert "CPUS" not in output and "mirrored_connections" in first(f"cat {CONF}")


def test_init_does_not_advise_to_widen_a_bind_on_the_vip_or_of_the_status_server(first):
    first.write(CONF, SMALL.replace("*", VIP) + 'status = { http = { bind = ["10.10.10.10:8081"]; }; };')
    output = first(f"ip address add {VIP}/24 dev lo; trap 'ip address del {VIP}/24 dev lo' EXIT; "
                   f"{INIT} --address 10.10.10.10".replace("/24 dev", "/32 dev"))
    assert '"*:' not in output and "status.http.bind[0] is 10.10.10.10:8081; move it to each node's own file" in output


def test_a_linked_file_in_another_place_keeps_its_link_mode_and_user(first):
    local = 'user = "nobody"; state_dir = "state"; status = { socket = "run/lb.sock"; };'
    first.write("/run/site/real/lb.conf", SMALL.replace('user = "aegislb";', local))
    first("cd /run/site; chmod 640 real/lb.conf; ln -s real/lb.conf lb.conf; " + INIT + " -f lb.conf --dir keys")
    assert first.is_shared("/run/site/lb.conf")
    assert first("cd /run/site; stat -c '%U %a' lb.conf real/lb.conf lb.conf.before-shared state state/* keys/*.key"
                 ).splitlines() == ["root 777", "root 640", "root 640", "nobody 750", "nobody 600", "nobody 600",
                                    "root 600", "nobody 600", "nobody 600"]


def test_a_file_that_is_included_beside_a_local_key_is_shared(first):
    first.write("/etc/aegislb/limits.conf", "connections = 500;")
    first.write(CONF, SMALL + 'limits = {\nmirrored_connections = 10;\n@include "aegislb/limits.conf"\n};\n')
    assert "aegisctl edit web aegislb/limits.conf" in first(INIT)
    own = first(f"cat {CONF}")
    assert "mirrored_connections" in own and "limits.conf" not in own


def test_a_daemon_without_user_stays_root(first):
    first.write(CONF, SMALL.replace('user = "aegislb";', ""))
    first(INIT)
    assert "user =" not in first(f"aegislb -f {CONF} --print-config")


@pytest.mark.parametrize("text, reason", [
    (SMALL + "wrokers = 1;", "wrokers"),
    ('shared = "web";\n' + SMALL, "already has shared"),
    (SMALL + 'cluster = { keys = "/run/site/key"; };', "already makes this machine a member"),
    (SMALL.replace("respond", 'auth = { users = ${USERS:-/run/site/users}; }; respond'), "without variables"),
    (SMALL + '@include "/run/site/state.conf"', "state_dir would change"),
], ids=["typo", "shared", "member", "variable", "meaning"])
def test_an_error_changes_nothing(first, text, reason):
    first.write("/run/site/users", USERS)
    first.write("/run/site/state.conf", 'state_dir = "../../var/lib/aegislb";')
    first("umask 077; aegislb --genkey >/run/site/key; echo old >/var/lib/aegislb/shared.history")
    first.write(CONF, text)
    output = first.refused(INIT)
    assert reason in output and "Nothing changed." in output


def test_init_can_be_repeated_after_a_crash_at_any_step(first):
    if not shutil.which("strace"):
        pytest.skip("strace is not installed")
    for step in range(1, 30):
        first("rm -f /etc/aegislb/*.* /etc/aegislb.conf* /var/lib/aegislb/*")
        first.write(CONF, SMALL)
        # LeakSanitizer cannot run under strace, and would fail the run that strace lets finish.
        crash = f"LSAN_OPTIONS=detect_leaks=0 strace -o /dev/null -e inject=link,linkat:signal=KILL:when={step}"
        if first.machines.run("lb-01", f"{crash} {INIT}").returncode == 0:
            break
        assert first(f"cat {CONF}") == SMALL
        only_token(first(INIT))
        assert first.is_shared() and "pending\n" not in first("ls /etc/aegislb")
    assert 8 < step < 29
    assert "cluster token --admin" in first.refused(INIT)


def test_init_keeps_the_keys_of_a_plain_init_and_sets_old_revisions_aside(first):
    first.write(CONF, SMALL)
    first(f"aegisctl cluster init --vip {VIP}/24; echo old >/var/lib/aegislb/shared.history")
    keys = first("cat /etc/aegislb/*.key")
    assert "/var/lib/aegislb/shared.history.before-shared" in first(INIT)
    assert first.is_shared() and first("cat /etc/aegislb/*.key") == keys


def test_init_keeps_the_keys_of_an_init_that_had_no_vip(first):
    first.write(CONF, SMALL)
    assert "cluster init --vip" in first.refused("aegisctl cluster token --admin")
    first("aegisctl cluster init")
    keys = first("cat /etc/aegislb/*.key")
    assert "cluster.conf.before-shared" in first(INIT)
    assert first.is_shared() and first("cat /etc/aegislb/*.key") == keys and VIP in first("cat /etc/aegislb/*.conf")
    assert 'but uses "web"' in first("aegisctl cluster token --admin --shared wbe")
    assert "but uses" not in first("aegisctl cluster token --admin --shared web")


def test_a_refusal_lists_all_files_that_are_in_the_way(first, second):
    first.write(CONF, SMALL)
    second("aegisctl cluster init")
    for command in (f"aegisctl cluster join {only_token(first(INIT))}", "aegisctl cluster init"):
        output = second.refused(command)
        assert all(f"/etc/aegislb/{name}" in output for name in ("cluster.conf", "cluster.key", "tls.key", "admin.key"))


def test_the_semicolon_of_a_local_key_may_follow_a_line_break_or_a_comment(first):
    first.write(CONF, SMALL + 'workers = 2\n;\nnode = "a" /* b; */ ; group = "aegislb" # c\n ;\n')
    first(INIT)
    assert first.is_shared() and "workers = 2" in first(f"cat {CONF}")


def test_only_an_admin_token_lets_its_node_apply(first, second):
    first.write(CONF, SMALL)
    token = only_token(first(INIT))
    assert only_token(first("aegisctl cluster token --admin")) == token
    plain = join_tokens(first("aegisctl cluster token"))
    assert len(plain) == 3 and all(text.startswith("aegislb2-") for text in plain.values())
    second(f"aegisctl cluster join {plain['both']}; test ! -e {CONF}")
    second(f"aegisctl cluster join {only_token(first('aegisctl cluster token --shared apps'))}")
    assert 'shared = "apps";' in second(f"cat {CONF}")
    assert "admin.key" in second.refused("aegisctl cluster token --admin")
    second(f"aegisctl cluster join {token}")
    assert second("stat -c '%U %a' /etc/aegislb/admin.key") == "root 600\n"
    second.write(CONF, SMALL)
    assert "another cluster" in second.refused(INIT)


def test_join_changes_no_line_of_an_edited_file(first, second):
    first.write(CONF, SMALL)
    token = only_token(first(INIT))
    second.write(CONF, PACKAGE_FILE + "# mine\n")
    output = second(f"aegisctl cluster join {token}")
    advice = re.search(r'(?m)^shared = "web";\n.*\n', output)[0]
    assert "Delete the file's other settings" in output and '"welcome"' in output
    assert second(f"cat {CONF}") == PACKAGE_FILE + "# mine\n"
    second(f"cat >>{CONF}; aegislb -c -f {CONF}", advice)
    assert "already loads" in second(f"aegisctl cluster join {token}")


def test_join_replaces_the_file_of_each_released_package(first, second):
    first.write(CONF, SMALL)
    token = only_token(first(INIT))
    for commit in release.VERSIONS:
        shown = subprocess.run([*release.GIT, "show", f"{commit}:contrib/debian/aegislb.conf"], capture_output=True,
                               text=True)
        second.write(CONF, shown.stdout or PACKAGE_FILE)
        assert "now loads" in second(f"aegisctl cluster join {token}")
