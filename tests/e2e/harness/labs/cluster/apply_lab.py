"""A cluster of one node with a shared configuration, and an operator who runs aegisctl on it."""

import json
import os
import subprocess

from harness.actors import AEGISCTL
from harness.lab import wait_until
from harness.labs.cluster.identity_lab import machines

HASH = "$5$salt$Gcm6FsVtF/Qa77ZKD.iwsJlCVPY0XSMgLJL0Hnww/c1"
SITE = """listeners = ( { name = "web"; mode = "http"; bind = 80; routes = (
    { host = "a.example"; respond = { body = "%s"; }; auth = { users = "%s"; }; }
); } );
"""


class Operator:
    def __init__(self, node):
        self.node, self.folder = node, node.folder / "work"
        self.folder.mkdir()

    def run(self, *words, status=0, editor="false", stdin=""):
        result = subprocess.run([AEGISCTL, "-s", self.node.socket, *map(str, words)], input=stdin, text=True, cwd="/",
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, "EDITOR": editor, "TMPDIR": str(self.folder)})
        assert result.returncode == status, result.stdout
        assert HASH not in result.stdout
        return result.stdout

    def apply(self, text, *options, **more):
        (self.folder / "web.conf").write_text(text)
        return self.run("apply", "--force", *options, "web", self.folder / "web.conf", **more)

    def write_users(self, *names):
        (self.folder / "users").write_text("".join(f"{name}:{HASH}\n" for name in names))

    def show(self):
        return json.loads(self.run("show", "shared", "json"))["shared"][0]

    def settle(self):
        wait_until(lambda: self.show()["nodes"][0]["state"] == "current", 60, "the node to be current")

    def numbers(self):
        return [revision["number"] for revision in self.show()["revisions"]]


def start_operator(towns):
    [node] = machines(towns, 1, 0)
    node.init(profile="slow")
    node.write = lambda: node.conf.write_text(
        f'shared = "web"; state_dir = "state"; workers = 1; status = {{ socket = "{node.socket}"; }};\n'
        '@include "etc/cluster.conf"\n')
    made = Operator(node.start())
    made.write_users("ann")
    return made
