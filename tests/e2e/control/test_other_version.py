"""aegisctl with a daemon of another version, which a mock on a UNIX socket stands for."""

import socketserver
import subprocess
import threading

import pytest

from harness.actors import AEGISCTL


class Daemon(socketserver.StreamRequestHandler):
    """Knows only `show version`."""

    def handle(self):
        command = self.rfile.readline().decode().strip().removeprefix("set severity-output number;")
        self.server.commands.append(command)
        reply = f"[6]: {self.server.version}" if command == "show version" else "[3]: Unknown command."
        self.wfile.write(f"\n{reply}\n\n".encode())


@pytest.fixture
def daemon(tmp_path):
    with socketserver.UnixStreamServer(str(tmp_path / "s"), Daemon) as server:
        server.version, server.commands = "0.2.0+g1a2b3c4d", []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def ctl(daemon, line):
    return subprocess.run([AEGISCTL, "-s", daemon.server_address, *line.split()], capture_output=True, text=True)


@pytest.mark.parametrize("line", ["show failures", "--json show failures", "diagnose --check", "export web", ""])
def test_an_unknown_command_names_both_versions_if_they_differ(daemon, line):
    own = ctl(daemon, "--version").stdout.split()[1]
    result = ctl(daemon, line)
    assert result.returncode != 0
    assert f"the running daemon has version 0.2.0+g1a2b3c4d, and aegisctl has {own}\n" in result.stderr
    daemon.version = own
    result = ctl(daemon, line)
    assert result.returncode != 0 and "has version" not in result.stderr


def test_json_is_requested_without_asking_for_help_first(daemon):
    ctl(daemon, "--json show failures")
    assert daemon.commands[0] == "show failures --json"
