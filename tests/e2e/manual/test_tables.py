"""The manual's table of commands matches the program."""

import re

from harness.labs.monitoring_lab import start
from harness.reference import TOP
from harness.socket_commands import socket_commands


def test_every_command_is_documented(site):
    commands = socket_commands(start(site))
    manual = (TOP / "doc/runtime-api.md").read_text()
    assert len(commands) > 50
    assert [name for name in commands if not re.search(rf"`{name}[ `]", manual)] == []
