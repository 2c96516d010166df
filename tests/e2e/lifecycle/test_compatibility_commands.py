"""Every command of the latest release keeps its output, as text and as JSON.

The same script runs on the release and on this version. The release's `help` supplies the list of commands.
This version may add lines and JSON members, and may append to a line. CORRECTED lists the other differences.
"""

import json
import re
import socket
import subprocess
from pathlib import Path
from string import Template

import pytest

from harness import release
from harness.actors import AEGISCTL, AEGISLB, Recorder
from harness.lab import SLOW, wait_until
from harness.labs.process_lab import echo
from harness.socket_commands import socket_commands
from harness.town import VIP, Node, Town
from harness.wire import read_all, read_exactly

CONFIG = Template("""
node = "lb-01"; workers = 1; state_dir = "$dir/state";
log = { target = "stderr"; };
limits = { connections = 100000; graceful_stop = "1s"; };
status = { socket = "$dir/aegislb.sock"; };
listeners = (
    { name = "sni"; mode = "passthrough"; bind = ["*:443"];
      routes = ( { sni = ["other.test"]; backend = "echo"; } ); },
    { name = "tcp"; mode = "tcp"; bind = ["*:7000"]; default_backend = "echo"; },
    { name = "https"; mode = "http"; bind = ["*:8443"]; tls = { certificates = ["$dir/site.pem"]; };
      routes = ( { host = ["aegisagent.ai"]; backend = "web"; } ); }
);
backends = (
    { name = "echo"; health = { type = "none"; }; servers = ( { name = "a"; address = "10.10.10.50:7000"; } ); },
    { name = "web"; health = { type = "none"; };
      servers = ( { name = "a"; address = "10.10.10.50:81"; }, { name = "b"; address = "10.10.10.50:82"; } ); }
);
cluster = { name = "aegis"; bind = "10.10.10.10:7946"; keys = "$dir/cluster.key"; profile = "slow"; quorum = "none";
            vips = ( { address = "10.10.10.100/24"; interface = "eth0"; } ); };
""")

# Lines for the socket. They run before READS, which therefore also show their effects.
CHANGES = f"""\
set host aegisagent.ai state maint
set host aegisagent.ai state ready
set host aegisagent.io state maint
set host other.test state maint
set host aegisagent.ai
purge certs
rejoin
shared head
shared get web
shared put xyz 0 anVuaw==
shared put {"0" * 32} 0 anVuaw==
shared start {"0" * 32}
shared wait {"0" * 32}
shared changed
shared changed none
set server web/a state drain
set server web/b addr 10.10.10.1 port 83
set server web/b health down
set server web/none state drain
set weight web/a 7
set weight web/a 999
set maxconn server web/a 44
add server web/c 10.10.10.50:84 weight 3 port 85
add server web/d 10.10.10.50:86
enable server web/d
del server web/d
disable server web/d
del server web/d
ban 192.0.2.0/24 for 9050s scanner
ban nonsense
add bans 198.51.100.1,0,listed 198.51.100.2,0,listed
add bans
unban 198.51.100.2
unban 198.51.100.3
shutdown sessions server web/a
shutdown session 0xffffff
clear counters all
alert test
alert test a b
renew aegisagent.ai
set anycast drain
move vip 10.10.10.100 to lb-01
move vip 10.10.10.100 to nobody
move vip
forget nobody
set timeout cli 10s
set timeout
set severity-output string; get weight web/none
operator; show cli level; reload
user; show cli level; show sess
prompt; show cli level; quit
help ban
show alerts a
show anycast a
show problems a
show events a
show trace
show trace web for 1ms
show trace web for 1ms json
show info typed
show stat web 4 -1 typed
show health json a""".splitlines()
# Lines for aegisctl, besides each `show` command without arguments. They run with and without --json.
# `diagnose` is last, because its test requests change the counters.
READS = """\
show failures aegisagent.ai
show shared web
get weight web/a
get chain aegisagent.ai
get chain other.test
show servers state web
show servers state none
show stat web 4 -1
show errors sni
show errors tcp
show sess 0xffffff
show events 1000
explain aegisagent.ai/x method=POST
explain other.test
explain json
diagnose aegisagent.ai
diagnose --check
diagnose --check aegisagent.ai""".splitlines()
LAST_CHANGES = ["reload", "upgrade", "leave", "rejoin"]
# These outputs are updated on a timer. The patterns show that this has happened.
SETTLED = {"show traffic": "echo", "show responses": "first byte", "show services": "not serving",
           "show history": r"\[\d"}

# These outputs measure time, load or the machine, so all of their numbers differ between runs.
MEASURED = ("show info", "show stat", "show activity", "show usage", "show history", "show bans", "show traffic",
            "show responses", "show cluster")
VARIABLE = [r"\d{4}-\d\d-\d\dT[\d:.]+Z", r"\d\d/\w{3}/\d{4}:[\d:.]+", r"(?<![\d.])0\.\d+\.\d+(\+[\w.-]+|(?![\d.]))",
            r"\b([0-9a-f]{8}){1,2}\b", r"0x[0-9a-f]+", r"(?<=10\.10\.10\.50:)\d{5}", r"\b(\d+m)?\d+ ?m?s\b",
            r"(?<=pid )\d+", r"(?<=since_s=)\d+"]

# For each command, a pattern for the lines that this version has corrected. Empty it after a release.
CORRECTED = {"show routes": r"\.left_out="}


class ScriptedNode(Node):
    def write(self):
        self.write_keys(self.town.keys)
        self.conf.write_text(CONFIG.substitute(dir=self.folder))

    def ctl(self, program, line):
        return subprocess.run([program, "-s", self.socket, *line.split()], capture_output=True, text=True)


def flatten(value, path=""):
    """Return a line for each value in a JSON document. Positions in lists are left out, because lists may grow."""
    if isinstance(value, list):
        return [f"{path} is a list", *(line for element in value for line in flatten(element, f"{path}[]"))]
    if isinstance(value, dict):
        return [line for name, member in value.items() for line in flatten(member, f"{path}.{name}")]
    return [f"{path}={json.dumps(value)};"]


def lines_of(command, output):
    """Split an output into lines, and mask the values that differ between runs."""
    lines = []
    for line in output.splitlines():
        lines += flatten(json.loads(line)) if re.match(r'\{"|\[[]{]', line) else [line]
    if command.startswith("show servers state"):
        lines = [re.sub(r"^(\d+(?: \S+){8}) \d+", r"\1 #", line) for line in lines]  # seconds since the last change
    if command.startswith("show events"):
        lines = [line for line in lines if "vip: " not in line]  # these depend on the timing of the start
    lines = [re.sub("|".join(VARIABLE), "#", line) for line in lines]
    if command.startswith(MEASURED):
        lines = [re.sub(r" *\d+(\.\d+)?|(?<=\[\]=)null", "#", line) for line in lines]
    return lines


def run_script(node, clients, commands):
    """Return the lines of each command's output, for each aegisctl in `clients`."""
    outputs = {client: {} for client in clients}
    reads = [name for name in commands if name.startswith("show ") and name != "show trace"] + READS

    def record(client, line, output):
        key = line + " " * (line in outputs[client])  # a command may be sent twice
        outputs[client][key] = lines_of(line, output.replace(str(node.folder), "DIR"))

    def ask(lines):
        for line in lines:
            response = node.ask(line, timeout=30)
            for client in clients:
                record(client, line, response)

    wait_until(node.holds, 30, "the VIP")
    ask(CHANGES)
    with socket.create_connection((VIP, 443), 10 * SLOW) as refused:
        refused.sendall(b"GET / HTTP/1.0\r\n\r\n")
        read_all(refused)
    with socket.create_connection((VIP, 7000), 10 * SLOW) as session:
        session.sendall(b"hello")
        read_exactly(session, 5)
        for command, pattern in SETTLED.items():
            wait_until(lambda: re.search(pattern, node.ask(command)), 30, f"`{command}` to be updated")
        for line in (f"{read}{option}" for read in reads for option in ("", " --json")):
            for client, program in clients.items():
                result = node.ctl(program, line)
                record(client, line, result.stdout + result.stderr)
                outputs[client][line].insert(0, f"status {result.returncode};")
    (node.folder / "aegislb").unlink()  # `upgrade` then fails, and the node keeps its process
    ask(LAST_CHANGES)
    node.end()
    return outputs


@pytest.fixture(scope="module")
def runs(tmp_path_factory, authority):
    """The outputs by (daemon, aegisctl), each "old" or "new", and the release's commands."""
    old = release.built_tree()
    clients = {"old": old / "aegisctl", "new": AEGISCTL}
    outputs, commands = {}, {}
    for daemon, tree in ("old", old), ("new", Path(AEGISLB).parent):
        with Town(tmp_path_factory.mktemp(daemon), balancers=1) as town:
            server = Recorder(town, "client", 7000, echo)
            node = town.nodes["lb-01"] = ScriptedNode(town, "lb-01", 10)
            pem = node.folder / "site.pem"
            pem.write_text("".join((authority.folder / f"aegis-01.{part}").read_text() for part in ("pem", "key")))
            pem.chmod(0o600)
            try:
                release.start(node, release.install(tree, node.folder))
                commands = commands or socket_commands(node)
                for client, output in run_script(node, clients, commands).items():
                    outputs[daemon, client] = output
            finally:
                server.end()
    return outputs, commands


def missing_lines(command, old, new):
    """Return the lines of `old` that `new` does not have. Text must also keep its order."""
    corrected = [pattern for start, pattern in CORRECTED.items() if command.startswith(start)]
    missing, at = [], 0
    for line in old:
        if any(re.search(pattern, line) for pattern in corrected):
            continue
        is_json = line.startswith((".", "[]", " is a list"))
        found = next((i for i in range(0 if is_json else at, len(new)) if new[i].startswith(line)), None)
        if found is None:
            missing.append(line)
        elif not is_json:
            at = found + 1
    return missing


def differences(old, new):
    return "".join(f"\n{command}\n  lacks: {missing}\n  has: {new[command]}"
                   for command in old if (missing := missing_lines(command, old[command], new[command])))


def test_script_has_every_command_of_the_release(runs):
    outputs, commands = runs
    sent = [f"{part.strip()} " for line in outputs["old", "old"] for part in line.split(";")]
    assert len(commands) > 50
    assert [name for name in commands if not any(line.startswith(f"{name} ") for line in sent)] == []


@pytest.mark.parametrize("daemon, aegisctl", [("new", "new"), ("new", "old"), ("old", "new")])
def test_commands_keep_their_output(runs, daemon, aegisctl):
    outputs, _ = runs
    found = differences(outputs["old", "old"], outputs[daemon, aegisctl])
    assert not found, found
