"""The packaged hook orders a wildcard certificate through Debian's acme.sh, inside the unit's sandbox."""

import contextlib
from pathlib import Path

from harness.lab import wait_until
from harness.labs.acme_lab import Pebble

KNOT = """server:
    listen: 127.0.0.1@53
include: /etc/knot/key.conf
acl:
  - id: hook
    key: hook
    action: update
zone:
  - domain: example.org
    file: /var/lib/knot/example.org.zone
    acl: hook
"""
SETTINGS = """ACME_SH_PROVIDER=dns_nsupdate
NSUPDATE_SERVER=127.0.0.1
NSUPDATE_KEY=/etc/aegislb/tsig.key
"""
CONFIGURATION = """user = "aegislb";
acme = { email = "ops@example.org"; agree_tos = true; directory = "%s"; ca = "/etc/aegislb/ca.pem";
         dns = { provider = "exec"; program = "/usr/share/aegislb/acme-sh-hook"; }; };
sites = ( { host = ["example.org", "*.example.org"]; respond = { body = "hello"; }; } );
"""


def start_nameserver(machine):
    key = machine.run("keymgr --tsig hook")
    machine.write("/etc/knot/key.conf", key)
    machine.write("/etc/knot/knot.conf", KNOT)
    machine.write("/var/lib/knot/example.org.zone", "$TTL 60\n@ SOA ns ops 1 60 60 60 1\n@ NS ns\nns A 127.0.0.1\n",
                  owner="knot")
    machine.run("systemctl start knot")
    machine.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    machine.write("/etc/aegislb/tsig.key", f'key hook {{ algorithm hmac-sha256; secret "{key.split()[-1]}"; }};\n',
                  0o600, "aegislb")


def test_a_wildcard_is_issued_once_acme_sh_and_its_settings_are_there(started, tmp_path):
    with started.fresh_machines("lb-27") as (node,), contextlib.ExitStack() as stack:
        def await_cause(text):
            node.run("aegisctl renew example.org", check=False)
            wait_until(lambda: text in node.run("aegisctl show certs"), 60, text)

        start_nameserver(node)
        ca = Pebble(started.network.machines[node.name], "127.0.0.1", tmp_path / "pebble")
        stack.callback(ca.end)
        ca.stop()
        ca.dns.resolver = "127.0.0.1:53"
        ca.start()
        node.write("/etc/aegislb/ca.pem", Path(ca.ca_file).read_text())
        node.write("/etc/aegislb.conf", CONFIGURATION % ca.directory)
        node.run("systemctl restart aegislb")
        await_cause("acme.sh is not installed")
        node.run(f"dpkg --install {started.acme_sh}")
        await_cause("ACME_SH_PROVIDER is not set")
        node.write("/etc/aegislb/acme-sh.conf", SETTINGS, 0o600, "aegislb")
        node.run("aegisctl renew example.org", check=False)
        node.write("/run/root.pem", Path(ca.root()).read_text())
        request = "curl -s --cacert /run/root.pem --connect-to ::127.0.0.1: https://example.org https://a.example.org"
        wait_until(lambda: node.run(request, check=False) == "hellohello", 180, "the certificate")
        wait_until(lambda: not node.run("dig +short TXT _acme-challenge.example.org"), what="the cleanup")
        wait_until(lambda: "acme" not in node.run(f"ls /proc/{node.main_pid()}/root/dev/shm"), what="no state")
