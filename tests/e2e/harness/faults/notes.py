"""A notes application that `nodes` keeps on one machine, while every other machine runs an empty copy.

There are two sites: the balancers serve one as a pair, and pass the other to the backend nodes.
"""

import contextlib
import http.client
import itertools
import json
import threading
import time

from harness.faults import checks
from harness.faults.actions import ACTIONS, register_in
from harness.faults.revisions import Revisions
from harness.faults.rounds import Round
from harness.labs.cluster.forward_lab import Connection, CrashableServer, Handler

PORT = 8090
HEALTH = 'health = { type = "http"; path = "/health"; interval = "300ms"; timeout = "20s"; fall = 2; rise = 1; };'


class NotesHandler(Handler):
    def serve(self):
        site, machine, note = self.site, self.server.node, self.read_body().decode()
        fault = site.fault if self.path != "/health" else None
        if self.path != "/health":
            site.visited.add(machine)
        time.sleep({"hangs": 5, "is_slow": 1.5}.get(fault, 0))
        notes = site.disks.setdefault(machine, [])
        if note and fault != "fails":
            notes.append(note)
        content = json.dumps(notes if self.path == "/all" else []).encode()
        with contextlib.suppress(OSError):
            self.send_response(500 if fault == "fails" else 200)
            self.send_header("Content-Length", len(content))
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_POST = serve


class Site:
    """The notes are on `disks`, which survive every fault. A replaced machine gets them from a backup."""

    def __init__(self, rig, name, port, home):
        self.rig, self.name, self.port, self.home = rig, name, port, home
        self.route = f'{{ host = "{name}"; servers = ["127.0.0.1:{PORT}"]; nodes = ["{home}"]; {HEALTH} }}'
        self.disks, self.visited, self.copies, self.fault = {}, set(), [], None
        self.attempts, self.acknowledged = [], []

    def connect(self, vip, version, timeout=3):
        return Connection(self.rig, self.name, version, vip, port=self.port, timeout=timeout)

    def write(self, vip, version, is_done):
        """Writes up to five notes on each connection."""
        notes = (f"{vip} {number}" for number in itertools.count())
        while not is_done.wait(0.1):
            with contextlib.suppress(Exception), self.connect(vip, version) as connection:
                for note in itertools.islice(notes, 5):
                    if connection.ask(body=note.encode()).status == 200:
                        self.acknowledged.append(note)
                    if connection.is_retired or is_done.wait(0.1):
                        break
            self.attempts.append(vip)

    def check_copies(self):
        """A clone of the listed node has its name, and so checks its own copy. It must get no visitor."""
        if wrong := {copy.node for copy in self.copies if copy.sockets} | self.visited - {self.home}:
            raise checks.Violation(f"the copy of {self.name} on {wrong} was used")

    def unreadable(self):
        for vip in self.rig.vips:
            expected = set(self.acknowledged.copy())
            try:
                with self.connect(vip, 1, 10) as connection:
                    reply = connection.ask("/all")
            except (OSError, http.client.HTTPException) as error:
                yield f"{self.name} at {vip}: {error!r}"
                continue
            if reply.status != 200:
                yield f"{self.name} at {vip} responds with {reply.status}"
            elif lost := expected - set(json.loads(reply.content)):
                raise checks.Violation(f"{self.name} has lost the notes {sorted(lost)}")


class Notes:
    """Set it as `rig.notes` before the rig starts."""

    def __init__(self, rig):
        self.rig, self.running, self.is_done = rig, {}, threading.Event()
        self.sites = {"balancer": Site(rig, "pair.example.org", 8443, "lb-01"),
                      "backend": Site(rig, "tiers.example.org", 443, "app-01")}
        self.writers = [threading.Thread(target=site.write, args=(vip, version, self.is_done), daemon=True)
                        for site in self.sites.values() for version, vip in enumerate(rig.vips, 1)]

    def settings(self, host):
        """Returns a further route of a backend node, or a further listener of a balancer."""
        route = self.sites[host.role].route
        return ", " + (route if host.role == "backend" else f"""{{ name = "notes"; mode = "http"; bind = ["*:8443"];
            tls = {{ certificates = ["{self.rig.certificate}"]; }}; routes = ( {route} ); }}""")

    def start_on(self, host):
        site = self.sites[host.role]
        if host not in self.running:
            self.running[host] = server = CrashableServer(host, PORT, type("Handler", (NotesHandler,), dict(site=site)))
            site.copies += [server] * (host.node != site.home)

    def stop_on(self, host):
        if host in self.running:
            self.running.pop(host).crash()

    def await_more(self, subject, count):
        goals = {site: len(getattr(site, subject)) + count for site in self.sites.values()}
        checks.wait_for(self.rig, lambda: (f"{site.name} has too few {subject}" for site, goal in goals.items()
                                           if len(getattr(site, subject)) < goal))
        for site in self.sites.values():
            site.check_copies()

    def check_healed(self):
        checks.membership(self.rig)
        for site in self.sites.values():
            checks.wait_for(self.rig, site.unreadable, pause=0.3)
        self.await_more("acknowledged", 4)
        checks.wait_for(self.rig, lambda: checks.problems(self.rig), pause=0.3)

    def close(self):
        self.is_done.set()
        for writer in self.writers:
            writer.join()


NOTES_ACTIONS = []


def is_home(r, host):
    return r.rig.notes.sites[host.role].home == host.name


@register_in(NOTES_ACTIONS, 1, is_home)
def stop_the_notes(r, host):
    r.rig.notes.stop_on(host)
    yield
    r.rig.notes.start_on(host)


@register_in(NOTES_ACTIONS, 1, is_home)
def half_break_the_notes(r, host):
    site = r.rig.notes.sites[host.role]
    for site.fault in ("hangs", "is_slow", "fails"):
        r.check()
    yield
    site.fault = None


class NotesRound(Round):
    """Runs one action on a balancer and on a backend node. The notes may be unavailable meanwhile."""

    def check(self):
        self.rig.notes.await_more("attempts", 4)
        checks.one_holder_at_most(self.rig)

    def run_on(self, action, hosts):
        self.survivors = [next(host for host in self.rig.balancers if host not in hosts), self.rig.backends[-1]]
        self.rig.revisions.step()
        for host in hosts:
            if not action.accepts(self, host) and self.open:  # some actions cannot overlap with themselves
                self.heal()
                self.has_clone = self.has_visitor = False
            if action.accepts(self, host):
                self.start(action, host)
        self.heal()
        for step in self.afterwards:
            step()
        self.rig.revisions.check_healed(self.changed_members | self.forgetful & self.restarted)
        for name in self.rig.drains:
            self.ready(name)

    def heal(self):
        self.check()
        while self.open:
            self.repair()
        checks.membership(self.rig)


def run_every_action(rig, index):
    """The index 0 selects the machines that have the notes, and 1 two that have a copy."""
    rig.notes = rig.requests = notes = Notes(rig)
    rig.start()
    checks.membership(rig)
    for writer in notes.writers:
        writer.start()
    rig.stack.callback(notes.close)
    rig.revisions = rig.stack.enter_context(contextlib.closing(Revisions(rig)))
    notes.check_healed()
    for number, action in enumerate(ACTIONS + NOTES_ACTIONS, 1):
        rig.begin_round(number)
        rig.revisions.begin_round(number)
        with contextlib.closing(NotesRound(rig, number)) as current:
            # Each balancer gets a VIP, so that visitors reach both.
            for vip, host in zip(rig.vips, rig.balancers):
                host.command(f"move vip {vip} to {host}")
            current.run_on(action, [rig.balancers[index], rig.backends[index]])
        notes.check_healed()
    rig.stop()
    for site in notes.sites.values():
        site.check_copies()
        print(f"{site.name}: {len(site.acknowledged)} notes acknowledged")
