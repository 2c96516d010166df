"""The help, suggestions and JSON output of aegisctl."""

import json
import re
import socket
import subprocess
import time
from datetime import datetime

from harness.actors import AEGISCTL
from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.monitoring_lab import ctl, exchange, request, start


def offline(*words):
    result = subprocess.run([AEGISCTL, "-s", "/nonexistent", *words], capture_output=True, text=True)
    assert result.returncode == 0, result
    return result.stdout


def names(listing):
    return set(re.findall(r"^  ([a-z][a-z-]*(?: [a-z][a-z-]*(?= |$))*)", listing, re.M))


def as_json(node, *words):
    result = ctl(node, *words, "--json")
    assert (result.returncode, result.stderr) == (0, ""), words
    return json.loads(result.stdout)


def test_help_is_grouped_and_needs_no_daemon():
    assert {"status", "reload", "upgrade", "ban"} <= names(offline("--help")) < names(offline("help"))
    assert re.search(r"^Bans:\n  ban ", offline("--help"), re.M)
    assert offline("help", "ban").splitlines()[-1].startswith("example: aegisctl ban 192.0.2.0/24")
    assert offline("help", "set", "anycast").endswith("example: aegisctl set anycast drain\n")
    assert offline("help", "bans").count("usage:") == 2


def test_help_lists_every_socket_command(site):
    listed = names(offline("help"))
    for command in names(start(site).ask("help")) - {"help"}:
        assert any(f"{name} ".startswith(f"{command} ") or command.startswith(f"{name} ") for name in listed), command


def test_near_misses_get_a_suggestion(site):
    node = start(site)
    for typed, status, meant in (("stauts", 64, "status"), ("show cert", 64, "show certs"), ("certs", 64, "show certs"),
                                 ("set wieght app/s 1", 64, "set weight"), ("drain aegis/aegis-2", 1, "aegis/aegis-02"),
                                 ("drain aegis-02", 1, "aegis/aegis-02"), ("get weight ecko/s", 1, "echo/s"),
                                 ("show servers state ecko", 1, "echo")):
        result = ctl(node, *typed.split())
        assert result.returncode == status and result.stderr.endswith(f'did you mean "{meant}"?\n'), typed
    for typed in ("frobnicate", "drain other/thing"):
        assert "did you mean" not in ctl(node, *typed.split()).stderr
    assert node.ask("get weight ecko/s").strip() == "No such backend."
    assert node.stat("aegis-02", "status") == "no check"


GUESSES = {
    "undrain web/a": ["ready"], "unmaint a.example": ["ready"], "resume": ["ready"], "enable web/a": ["ready"],
    "disable web/a": ["drain", "maint"], "pause": ["drain", "maint"], "unready": ["drain", "maint"],
    "logs": ["show trace", "log.access"], "log -f": ["show trace", "log.access"], "tail": ["show trace", "log.access"],
    "show logs": ["show trace", "log.access"], "restart": ["systemctl restart aegislb", "reload"],
    "start": ["systemctl start aegislb"], "stop": ["systemctl stop aegislb"], "validate": ["aegislb -c"],
    "check": ["aegislb -c", "diagnose"], "test a.example": ["aegislb -c", "diagnose"], "list": ["show routes"],
    "list certs": ["show certs"], "certificates": ["show certs"], "show config": ["--print-config"],
    "unblock 192.0.2.7": ["unban"], "unleave": ["rejoin"], "unapply": ["rollback"], "join": ["cluster join"],
    "passwd bob": ["users add"], "enable sever web/a": ['did you mean "enable server"']}
OPPOSITES = {"undrain": "drain", "udrain": "drain", "unmaint": "maint", "demaint": "maint", "unready": "ready",
             "uban": "ban", "unforget": "forget", "unleave": "leave", "unapply": "apply", "degrade": "upgrade",
             "unset weight": "set weight"}


def test_commands_of_other_programs_lead_to_ours(site):
    node = start(site)
    listed = names(offline("help"))
    for typed, expected in GUESSES.items():
        result = ctl(node, *typed.split())
        assert result.returncode == 64 and all(words in result.stderr for words in expected), result.stderr
        assert node.ask(typed).startswith("Unknown command")
        for command in re.findall(r"`aegisctl ([a-z]+(?: [a-z]+)*)", result.stderr):
            assert command in listed | {"help"}, result.stderr


def test_no_suggestion_is_the_opposite_of_the_command(site):
    node = start(site)
    for typed, opposite in OPPOSITES.items():
        result = ctl(node, *typed.split())
        assert result.returncode == 64 and not re.search(rf"\b{opposite}\b", result.stderr.partition(";")[2]), typed


def test_every_reading_command_has_json(site):
    node = start(site)
    commands = {name for name in names(node.ask("help")) if name.startswith("show ")} - {"show trace", "show anycast"}
    for command in [*commands, "events", "bans export", "explain a.test", "diagnose a.test"]:
        assert isinstance(as_json(node, *command.split()), (dict, list)), command
    assert as_json(node)["info"]["node"] == json.loads(ctl(node, "--json", "status").stdout)["info"]["node"] == "lb-01"
    assert json.loads(ctl(node, "show backend --json").stdout) == [{"name": "aegis"}, {"name": "app"}, {"name": "echo"}]
    node.ask("set weight app/s 7")
    assert as_json(node, "get", "weight", "app/s") == {"weight": 7, "initial": 1}
    [server] = as_json(node, "show", "servers", "state", "app")
    assert (server["server"], server["address"], server["port"], server["weight"]) == ("s", "10.10.10.103", 8000, 7)
    assert {"name": "configurations", "value": 1} in as_json(node, "show", "activity")
    assert any(line["details"] for line in as_json(node, "explain", "a.test/", "method=POST"))
    assert as_json(node, "diagnose", "--check")["faults"] == 0
    node.ask("set server app/s health down")
    check = ctl(node, "diagnose", "--check", "--json")
    assert check.returncode == 2 and json.loads(check.stdout)["faults"] > 0


def test_every_show_command_takes_the_word_json(site):
    node = start(site)
    for command in {name for name in names(node.ask("help")) if name.startswith("show ")} - {"show trace",
                                                                                             "show anycast"}:
        for words in [*command.split(), "json"], [f"{command} json"]:
            result = ctl(node, *words)
            assert result.returncode == 0 and isinstance(json.loads(result.stdout), (dict, list)), words


def test_json_has_null_for_absent_values_and_rfc_3339_times(site):
    node = start(site, timeouts='hello = "5m";')
    with socket.create_connection((BALANCER, 443), 10 * SLOW) as s:
        s.sendall(b"\x16")
        [session] = wait_until(lambda: as_json(node, "show", "sess"), what="the connection")
        assert [session[key] for key in ("backend", "server", "address", "name")] == [None] * 4
        s.sendall(b"this is not TLS")
        [error] = wait_until(lambda: as_json(node, "show", "errors"), what="the refusal")
    assert error["name"] is None and re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", error["time"])
    assert abs(datetime.strptime(error["time"], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp() - time.time()) < 600


def test_json_describes_connections_and_refusals(site):
    node = start(site)
    with socket.create_connection((BALANCER, 7000), 10 * SLOW) as s:
        exchange(s, 5)
        [session] = as_json(node, "show", "sess")
        assert (session["client"], session["address"]) == ("%s:%d" % s.getsockname(), "10.10.10.103:7000")
    with socket.create_connection((BALANCER, 443), 10 * SLOW) as s:
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        wait_until(lambda: as_json(node, "show", "errors"), what="the refusal")
    [error] = as_json(node, "show", "errors")
    assert error["listener"] == "https" and bytes.fromhex(error["bytes"]).startswith(b"GET /")
    with subprocess.Popen([AEGISCTL, "-s", node.socket, "show", "trace", "app", "for", "5m", "--json"],
                          stdout=subprocess.PIPE) as trace:
        try:
            assert json.loads(trace.stdout.readline())["seconds"] == 300
            request(418)
            assert json.loads(trace.stdout.readline())["status"] == 418
        finally:
            trace.kill()


def test_json_never_runs_a_change(site):
    node = start(site)
    for words in (["ban", "192.0.2.1"], ["drain", "app/s"], ["reload"], ["show info; reload"], ["bans", "import", "-"]):
        assert ctl(node, *words, "--json").returncode == 64, words
    assert " admin: " not in node.log()


def test_status_explains_a_failed_check(site):
    node = start(site, health='type = "tcp"; interval = "100ms"; fall = 1; port = 1;')
    wait_until(lambda: re.search(r"connect refused in \d+ ms \(L4CON\)", ctl(node).stdout), what="the reason")
