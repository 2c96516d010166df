"""Minimal configurations and clients for tests that start and stop the daemon."""

import subprocess

from harness.actors import AEGISLB

ONE_SERVER = dict(proxy_protocol="off", health='type = "none";', servers='{ name = "aegis-01"; address = "10.10.10.103:443"; }')


def run(*arguments):
    return subprocess.run([AEGISLB, *map(str, arguments)], capture_output=True, text=True, timeout=60)


def echo(s):
    with s:
        while data := s.recv(4096):
            s.sendall(data)


PLAIN = """, { name = "web"; mode = "http"; bind = ["*:8080"];
    timeouts = { request = "20s"; idle = "20s"; };
    routes = ( { respond = { body = "here\\n"; }; } ); }"""
