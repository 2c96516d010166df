"""The first configuration is freed like any other, and no subsystem refers to it afterwards."""

import os
import re

from harness.lab import wait_until
from harness.labs.cluster.forward_lab import forward_labs
from harness.socket_commands import socket_commands
from harness.town import VIP


def test_a_member_works_without_its_first_configuration(towns, authority, tmp_path, monkeypatch):
    monkeypatch.setenv("MALLOC_PERTURB_", "85")  # without a sanitizer, freed memory must not look intact
    events = tmp_path / "events"
    events.touch()
    with forward_labs(towns, authority) as make:
        lab = make(cluster=f'notify_command = "echo $AEGISLB_CLUSTER $AEGISLB_NODE >> {events}"; '
                           'track = ( { command = "true"; } );').start()
        node, other = lab.nodes
        for _ in range(3):
            node.reload()
            wait_until(lambda: "\nconfigurations: 1\n" in node.ask("show activity"), what="the workers")
        events.write_text("")
        node.move(VIP, other.name)
        wait_until(lambda: f"aegis {node.name}" in events.read_text(), what="the notify command")
        node.ask("ban 192.0.2.1 for 1h")
        assert "192.0.2.1" in (node.folder / "state/state.json").read_text()
        node.write_keys("not a key\n")
        node.wait_line(re.escape(str(node.keys)))
        for command in socket_commands(node):
            if command.startswith("show "):
                node.ask(command)
        assert lab.get(address=node.address).status == 200
        node.end()
        assert node.popen.returncode == 0 and not os.path.exists(node.socket)
