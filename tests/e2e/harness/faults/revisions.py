"""The operator applies revisions of the shared configurations while the faults come and go.

The applies have their own random numbers, so a seed has the same faults with and without them. Each revision has a
mark, with which port 80 of every node responds.
"""

import collections
import contextlib
import http.client
import itertools
import random
import re
import shutil
import subprocess

from harness.actors import AEGISCTL
from harness.faults import checks
from harness.faults.hosts import SHARED_NAMES
from harness.lab import DIE_WITH_PARENT, SLOW, inside

TEXT = """
listeners = ( { name = "mark"; mode = "http"; bind = ["*:80"]; %(keys)s
                routes = ( { respond = { body = "%(mark)s"; }; } %(route)s ); } );
"""
ROUTE = """, { host = "extra.example.org"; servers = ["127.0.0.1:%d"];
               health = { interval = "300ms"; timeout = "20s"; rise = 1; }; }"""
KINDS = {"good": 6, "typo": 1, "missing file": 1, "wrong port": 2}  # with their weights
FAILED = re.compile("Nothing changed|Rolled back", re.I)

Result = collections.namedtuple("Result", "mark status output")


def text_of(role, kind, mark):
    keys = {"typo": "bnid = 81;", "missing file": 'tls = { certificates = ["/nonexistent"]; };'}.get(kind, "")
    route = ROUTE % (8099 if kind == "wrong port" else 8080) if role == "backend" else ""
    return TEXT % dict(keys=keys, mark=mark, route=route)


def mark_of(rig, host):
    connection = http.client.HTTPConnection(host.address, 80, 10 * SLOW)
    try:
        with inside(rig.machine("client")), contextlib.closing(connection):
            connection.request("GET", "/")
            return connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def lists(host, role, *kinds):
    return any(problem["kind"] in kinds and SHARED_NAMES[role] in problem["subject"] + problem["text"]
               for problem in host.show("problems")["problems"])


class Revisions:
    def __init__(self, rig):
        self.rig, self.running, self.numbers = rig, [], itertools.count(1)
        self.current, self.outcomes = {}, collections.Counter()  # the first maps a role to a mark
        self.key = shutil.copy(rig.nodes[0].etc / "admin.key", rig.folder)
        for role in SHARED_NAMES:
            self.repair(role)

    def launch(self, host, role, kind):
        mark = f"{kind} {next(self.numbers)}"
        path = self.rig.folder / f"{mark.split()[-1]}.conf"
        path.write_text(text_of(role, kind, mark))
        self.rig.note(f"apply {mark} to {SHARED_NAMES[role]}: {host}")
        command = [AEGISCTL, "-s", host.socket, "apply", "--key", self.key, *["--unencrypted"] * (role == "balancer")]
        self.running.append((role, mark, subprocess.Popen(
            [*DIE_WITH_PARENT, *command, SHARED_NAMES[role], path], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True)))

    def finish(self):
        """Returns the results of the running applies by role."""
        results = collections.defaultdict(list)
        for role, mark, popen in self.running:
            output = popen.communicate(timeout=180 * SLOW)[0]
            self.rig.note(f"    {mark}: status {popen.returncode}: " + " | ".join(output.splitlines()[-3:]))
            results[role].append(Result(mark, popen.returncode, output))
        self.running = []
        return results

    def repair(self, role):
        """A healthy cluster accepts a good revision, although a stall may spoil an attempt."""
        def faults():
            self.launch(self.hosts(role)[0], role, "good")
            result, = self.finish()[role]
            self.current[role] = result.mark
            if result.status != 0:
                yield f"a good revision fails: {result.output}"
        checks.wait_for(self.rig, faults, pause=1)

    def hosts(self, role):
        return [host for host in self.rig.nodes if host.role == role]

    # --- during a round ---

    def begin_round(self, number):
        self.random = random.Random(f"{self.rig.title} {number} revisions")

    def step(self):
        """May start an apply through any running node, or kill one. Draws the same numbers in any state."""
        chance, role = self.random.random(), self.random.choice(list(SHARED_NAMES))
        kind, = self.random.choices(list(KINDS), KINDS.values())
        hosts = [host for host in self.random.sample(self.rig.nodes, len(self.rig.nodes)) if host.is_up]
        if chance < 0.3 and hosts:
            self.launch(hosts[0], role, kind)
        elif chance > 0.95 and self.running:
            self.rig.note(f"kill the apply of {self.running[-1][1]}")
            self.running[-1][2].kill()

    # --- after healing ---

    def disagreements(self, role, acceptable):
        hosts = self.hosts(role)
        for host in hosts:
            rows = [row for entry in host.show(f"shared {SHARED_NAMES[role]}")["shared"] for row in entry["nodes"]]
            yield from checks.compare(host, "revisions", {(row["name"], row["state"], row["id"]) for row in rows},
                                      {(h.name, "current", rows[0]["id"] if rows else None) for h in hosts})
        marks = {host.name: mark_of(self.rig, host) for host in hosts}
        if len(set(marks.values())) > 1 or marks[hosts[0].name] not in acceptable:
            yield f"the nodes serve {marks}, and not all the same one of {acceptable}"
        self.current[role] = marks[hosts[0].name]

    def unreported_loss(self, role, results):
        """Two sides of a partition may both have made a revision with the newest number."""
        host = self.hosts(role)[0]
        newest = host.show(f"shared {SHARED_NAMES[role]}")["shared"][0]["revisions"][0]["number"]
        numbers = [int(re.findall(r"Revision (\d+) of \S+ is active", r.output)[-1]) for r in results if r.status == 0]
        if max(numbers, default=0) > newest or numbers.count(newest) > 1 and not lists(host, role, "shared_edit_lost"):
            yield f"the revisions {numbers} were active, and {host} has {newest} and reports no lost edit"

    def awaits_apply(self, role):
        """The next apply clears these reports."""
        return any(lists(host, role, "shared_edit_lost", "shared_abandoned") for host in self.rig.nodes)

    def check_healed(self, forgetful):
        """All nodes run one revision, which is none that failed. A success is undone only by another apply, or if a
        node that may have been alone with it is one of those that lost their state."""
        results = self.finish()
        checks.membership(self.rig)
        for role in SHARED_NAMES:
            possible = [r for r in results[role] if not FAILED.search(r.output)
                        and not r.mark.startswith(("typo", "missing"))]
            if wrong := [r for r in results[role] if r.status == 0 and r not in possible]:
                raise checks.Violation(f"apply has succeeded: {wrong}")
            self.outcomes.update("active" if r.status == 0 else "open" if r in possible else "failed"
                                 for r in results[role])
            may_be_lost = any(host in forgetful for host in self.hosts(role))
            may_be_unchanged = may_be_lost or all(r.status != 0 for r in possible)
            acceptable = [r.mark for r in possible] + [self.current[role]] * may_be_unchanged
            checks.wait_for(self.rig, lambda: self.disagreements(role, acceptable), pause=0.3)
            if not may_be_lost:
                checks.wait_for(self.rig, lambda: self.unreported_loss(role, results[role]), pause=0.3)
            if not self.current[role].startswith("good") or self.awaits_apply(role):
                self.repair(role)

    def close(self):
        for _, _, popen in self.running:
            popen.kill()
            popen.communicate()
