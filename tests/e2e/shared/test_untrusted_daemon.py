"""Root runs aegisctl on an installed machine whose status socket is a mock that gives false responses."""

import base64
import hashlib
import json
import socket
import socketserver

import pytest

from harness.labs.cluster.shared_lab import Cluster, Node
from harness.labs.installed_lab import TOP
from harness.peers.threaded_server import ThreadedServer

pytestmark = pytest.mark.real_root

TCP = """listeners = ( { name = "in"; mode = "tcp"; bind = 80; default_backend = "a"; } );
backends = ( { name = "a"; servers = ["127.0.0.1:81"]; } );
"""
SIGNING = ["aegisctl rollback", "EDITOR='sed -i s/81/82/' aegisctl edit", "aegisctl apply --sign-again"]
PLANTED = "/var/lib/aegislb/keys"
SAVED_HEAD = 36  # bytes before the revision in shared.revision


class Command(socketserver.StreamRequestHandler):
    def handle(self):
        command, mock = self.rfile.readline().decode().split(";", 1)[1], self.server
        if command.startswith("shared put"):
            mock.signed.append(base64.b64decode(command.split()[-1]))
        response = (json.dumps(mock.head) if command.startswith("shared head")
                    else base64.b64encode(mock.revision).decode() if command.startswith("shared get") else mock.other)
        self.wfile.write(f"\n{response}\n\n".encode())


class MockDaemon(ThreadedServer):
    address_family = socket.AF_UNIX

    def offer(self, state_dir):
        self.revision = self.node.path(f"{state_dir}/shared.revision").read_bytes()[SAVED_HEAD:]
        self.head["parent"] = hashlib.blake2b(self.revision, digest_size=16).hexdigest()

    def gets_signature(self, command):
        self.signed.clear()
        self.output = self.node.run(command).stdout
        return bool(self.signed)


@pytest.fixture
def mock(tmp_path):
    """Offers the revision of another cluster, whose files are in /run/other."""
    with Cluster(tmp_path, 1) as cluster:
        node = Node(cluster, "lb-01")
        for folder, state in (("/run/other", "/run/state"), ("/etc/aegislb", "/var/lib/aegislb")):
            node.output(f"cat >{folder}.conf; aegisctl cluster init --shared web --role balancer --dir {folder}",
                        f'user = "aegislb"; state_dir = "{state}";\n{TCP}')
        with MockDaemon(str(node.path("/run/aegislb/aegislb.sock")), Command, node=node, signed=[], other="[3]: No.",
                        head={"name": "web", "number": 2, "keys": "/etc/aegislb/cluster.key"}) as made:
            made.offer("/run/state")
            yield made


@pytest.mark.parametrize("setup", [
    f"chown aegislb {PLANTED}",
    f"cp /run/other/cluster.conf {PLANTED}",
    f"rm -r {PLANTED}; ln -s /run/other {PLANTED}",
], ids=["no list", "its own list", "a link to a directory"])
def test_a_key_directory_of_the_daemon_gets_no_foreign_revision_signed(mock, setup):
    mock.node.output(f"mkdir {PLANTED}; ln -s /etc/aegislb/admin.key {PLANTED}; {setup}")
    mock.head["keys"] = f"{PLANTED}/cluster.key"
    for command in [*SIGNING, "aegisctl rollback --key /etc/aegislb/admin.key"]:
        assert not mock.gets_signature(command) and "not in cluster.admin_keys" in mock.output
    mock.offer("/var/lib/aegislb")
    assert all(map(mock.gets_signature, SIGNING))


def test_without_cluster_conf_only_the_nodes_own_file_can_list_a_signer(mock):
    mock.node.output("rm /etc/aegislb/cluster.conf")
    assert not any(map(mock.gets_signature, SIGNING)) and "no cluster.admin_keys was found" in mock.output
    mock.node.output("cp /run/other/cluster.conf /etc/aegislb.conf")
    assert all(map(mock.gets_signature, SIGNING))
    mock.node.output("chown aegislb /etc/aegislb.conf")
    assert not any(map(mock.gets_signature, SIGNING))


def test_an_operators_key_directory_may_be_anywhere(mock):
    mock.head["keys"] = "/run/other/cluster.key"
    assert mock.gets_signature("aegisctl rollback")
    mock.node.output("chown -R 4321 /run/other; chmod -R a+rwX /run/aegislb")
    for command in ("SUDO_UID=4321 aegisctl rollback", "aegisctl rollback --key /run/other/admin.key",
                    "setpriv --reuid 4321 --regid 4321 --clear-groups aegisctl -s /run/aegislb/aegislb.sock rollback"):
        assert mock.gets_signature(command) and "warning" not in mock.output


@pytest.mark.parametrize("setup, is_found", [
    ("""echo '@include "lb/list.conf"' >>aegislb.conf""", True),
    ("""echo '@include "lb/*.conf"' >>aegislb.conf; echo '@include "*.conf"' >lb/all.conf""", True),
    ("""grep admin_keys lb/list.conf >lb/k; printf 'cluster = {\\n@include "lb/k"\\n};' >>aegislb.conf""", True),
    ("cp lb/list.conf aegislb/main.conf", True),
    ("cp lb/list.conf aegislb/a.conf; cp lb/former aegislb/b.conf", False),
    ("""printf '/*\\n@include "lb/list.conf"\\n*/' >>aegislb.conf""", False),
    ("""echo '@include "lb/list.conf"' >>aegislb.conf; chown aegislb lb""", False),
], ids=["include", "pattern", "inside the group", "another name", "two lists", "comment", "daemon's directory"])
def test_a_second_signer_is_found_in_the_nodes_files(mock, setup, is_found):
    mock.node.output("cd /etc; mkdir lb; mv aegislb/cluster.conf lb/former; cp /run/other/cluster.conf lb/list.conf;"
                     + setup)
    assert mock.gets_signature("aegisctl rollback") == is_found


def test_an_included_file_can_name_the_key_that_encrypts(mock):
    mock.head["tls_keys"] = "/run/other/web.key"
    mock.node.output("cd /run/other; cp -p cluster.key web.key;"
                     """sed -i 's/^cluster = {/& tls_keys = "web.key";/' cluster.conf;"""
                     """echo '@include "/run/other/cluster.conf"' >/etc/aegislb.conf;"""
                     "rm /etc/aegislb/admin.key; aegisctl cluster admin-key new")
    assert mock.gets_signature("echo 'sites = ();' | aegisctl apply -") and "ignoring" not in mock.output


def test_a_key_directory_that_the_system_file_names_may_belong_to_an_operator(mock):
    mock.head["keys"] = "/run/other/cluster.key"
    mock.node.output("rm /etc/aegislb/admin.key; chown -R 4321:4321 /run/other /etc/aegislb.conf; chmod g+w /run/other")
    assert not mock.gets_signature("aegisctl rollback")
    mock.node.output("""echo '@include "/run/other/cluster.conf"' >/etc/aegislb.conf""")
    assert mock.gets_signature("aegisctl rollback") and "warning" not in mock.output
    assert not mock.gets_signature("chgrp aegislb /run/other; aegisctl rollback")
    assert not mock.gets_signature("chgrp 0 /run/other; chown 4321 /run/aegislb/aegislb.sock; aegisctl rollback")


@pytest.mark.parametrize("setup", ["chown -R 4321", "chown 4321", "chmod g+w /run/other; chgrp 4321"])
def test_the_only_key_directory_may_belong_to_a_deploying_user_or_group(mock, setup):
    mock.head["keys"] = "/run/other/cluster.key"
    mock.node.output(f"{setup} /run/other; chown aegislb /run/aegislb/aegislb.sock")
    assert not mock.gets_signature("aegisctl rollback")
    assert mock.gets_signature("aegisctl rollback --key /run/other/admin.key") and "warning" not in mock.output
    mock.node.output("mkdir /run/former; mv /etc/aegislb/* /etc/aegislb.conf /run/former")
    for command in ["aegisctl apply /run/other.conf.before-shared --sign-again", *SIGNING]:
        assert mock.gets_signature(command) and "warning" not in mock.output

    assert not mock.gets_signature("aegisctl rollback --key /run/former/admin.key")
    mock.node.output("cp -a /run/other /run/saved")
    for change in ("chown aegislb .", "chown aegislb admin.key", "chgrp aegislb .; chmod g+w .", "chmod 1777 .",
                   "ln -sf /run/former/admin.key ."):
        mock.node.output(f"rm -r /run/other; cp -a /run/saved /run/other; cd /run/other; {change}")
        assert not mock.gets_signature("aegisctl rollback") and "ignoring /run/other" in mock.output, change


def test_the_daemon_cannot_choose_the_key_that_encrypts(mock):
    apply = "echo 'sites = ();' | aegisctl apply -"
    mock.node.output("rm /etc/aegislb/admin.key; aegisctl cluster admin-key new;"
                     "for f in /var/lib/aegislb/tls.key /etc/aegislb/web.key; do cp -p /run/other/cluster.key $f; done")
    for path in ("/etc/aegislb/cluster.key", "/var/lib/aegislb/tls.key", "/etc/aegislb/web.key"):
        mock.head["tls_keys"] = path
        assert not mock.gets_signature(apply) and "no tls.key to encrypt" in mock.output
    mock.node.output("""sed -i 's/^cluster = {/& tls_keys = "web.key";/' /etc/aegislb/cluster.conf""")
    assert mock.gets_signature(apply)


def test_the_daemon_cannot_swap_a_requested_revision(mock):
    mock.offer("/var/lib/aegislb")
    assert mock.gets_signature("aegisctl rollback web 1")
    assert not mock.gets_signature("aegisctl rollback web 7") and "not the requested one" in mock.output


def test_the_daemon_cannot_choose_another_name(mock):
    mock.head["name"] = "front"
    assert not mock.gets_signature("aegisctl apply /run/other.conf.before-shared") and "give the NAME" in mock.output
    assert mock.gets_signature("aegisctl apply web /run/other.conf.before-shared") and b"front" not in mock.signed[0]


def test_the_daemon_cannot_use_up_the_revision_numbers(mock):
    mock.head["number"] = 2 ** 32 - 1
    assert not mock.gets_signature("aegisctl apply /run/other.conf.before-shared") and "too high" in mock.output


def test_responses_do_not_control_the_terminal(mock):
    text = "a\x1b[2J\x9b2Jé"
    for command, mock.other in (("show version", text), ("reload", f"[3]: {text}"),
                                ("bans export", json.dumps([{"address": text, "reason": text}]))):
        output = mock.node.run(f"aegisctl {command}").stdout
        assert "2Jé" in output and not {"\x1b", "\x9b"} & set(output)


def test_completion_offers_no_shell_syntax(mock):
    mock.other = "docker:app,web-1.a_b,\napp,$(true),\napp,a;true,"
    script = (TOP / "contrib/completion/aegisctl").read_text().replace("timeout 2", "timeout 50")
    script += 'COMP_WORDS=(aegisctl drain ""); COMP_CWORD=2; _aegisctl aegisctl "" drain; echo "${COMPREPLY[@]}"'
    assert mock.node.output("bash", script) == "docker:app/web-1.a_b\n"
