"""Follows doc/tutorial.md on machines that have their own network, host name, processes and files.

The paragraph before each `sh` or `conf` block names its machines in bold: **On lb-01 and lb-02**. For a `conf` block it
also names the file. A `text` block directly after a command is its output. The command is repeated until it matches.
Each `##` heading starts a stage, and a machine boots when a step first needs it.
In `cluster join TOKEN`, the token is the one that an earlier step printed last.
"""

import re
import time

import pytest

from harness.lab import wait_until
from harness.labs.installed_lab import TOP, installed_machines, join_tokens

TUTORIAL = TOP / "doc/tutorial.md"
NODES = {"lb-01": 10, "lb-02": 11, "app-01": 103, "app-02": 104, "app-03": 105}
STEP = re.compile(r"((?:^.+\n)+)\n```(sh|conf)\n([^`]*)```\n(?:\n```text\n([^`]*)```)?", re.M)


def poll(condition, seconds, what):
    """Pauses longer than wait_until(), because each command on a machine takes several processes."""
    wait_until(lambda: condition() or time.sleep(0.5), seconds, what)


def follow(machines, paragraph, kind, body, output):
    names = re.search(r"\*\*[Oo]n\s+(?:the\s+)?([^*]+)\*\*", paragraph)[1]
    if "join TOKEN" in body:
        body = body.replace("TOKEN", machines.token)
    for name in NODES:
        if f"root@{machines.address(name)} " in body and name not in machines.nodes:
            machines.boot(name)
    for name in re.split(r",\s+|\s+and\s+", names):
        if kind == "conf":
            machines.output(name, "cat >" + re.search(r"write\s+`(.+?)`", paragraph)[1], body)
        elif output:
            poll(lambda: machines.run(name, body).stdout.split() == output.split(), 40, f"{output!r} on {name}")
        else:
            printed = machines.output(name, body)
            assert "aegisctl cluster" not in body or not re.search("warning|unchecked|@include", printed)
            if tokens := join_tokens(printed):
                (machines.token,) = tokens.values()


def follow_stage(machines, title):
    text = re.search(rf"(?ms)^## {title}\n.*?(?=^## )", TUTORIAL.read_text())[0]
    steps = STEP.findall(text)
    assert len(steps) == text.count("```sh") + text.count("```conf")
    for step in steps:
        follow(machines, *step)
    return len(steps)


@pytest.fixture
def machines(tmp_path):
    with installed_machines(tmp_path, NODES) as booted:
        yield booted


@pytest.mark.real_root
def test_the_first_stage_prints_what_the_tutorial_shows(machines):
    """The whole tutorial takes too long for quick.txt."""
    assert follow_stage(machines, "One machine") > 0


@pytest.mark.real_root
def test_each_stage_of_the_tutorial_ends_with_a_working_site(machines):
    steps = follow_stage(machines, "One machine")
    assert list(machines.nodes) == ["lb-01"]
    event = "example.org/127.0.0.1:3002 is DOWN"
    poll(lambda: event in machines.run("lb-01", "aegisctl events").stdout, 30, "the server to go down")
    machines.run("lb-01", "curl -fsS -o /dev/null http://127.0.0.1:8081/").check_returncode()

    steps += follow_stage(machines, "Two machines")
    assert list(machines.nodes) == ["lb-01", "lb-02"]
    machines.output("lb-02", f"touch /root/{machines.folder.name}")
    machines.output("client", f"test ! -e /root/{machines.folder.name}")
    assert machines.run("lb-01", "aegisctl").returncode == 1
    poll(lambda: "10.10.10.100" not in machines.run("lb-01", "ip address").stdout, 10, "the old lease to expire")
    machines.run("lb-01", "systemctl restart aegislb").check_returncode()

    steps += follow_stage(machines, "The whole deployment")
    assert steps == len(STEP.findall(TUTORIAL.read_text()))
    assert "client=10.10.10.50:" in machines.run("app-01", "cat /var/log/aegislb/access.log").stdout
    hint = machines.output("lb-01", "aegisctl cluster token")
    assert list(join_tokens(hint)) == ["balancer"] and "run this command on a backend node" in hint
    for name in ("lb-02", "app-02", "app-03"):
        machines.run(name, "systemctl kill --signal=KILL aegislb").check_returncode()
    request = "curl -K vip.curl https://code.example.org/"
    poll(lambda: machines.run("client", request).stdout == "app-01\n", 40, "the other two nodes to serve")
    for node in machines.nodes.values():
        assert not re.search("Sanitizer|runtime error:", node.log())
