"""A round overlaps a few actions, repairs the faults in random order, and checks the result."""

import contextlib
import inspect
import itertools
import math
import random
import time

from harness.faults import bounds, checks
from harness.faults.actions import ACTIONS
from harness.faults.revisions import Revisions


class Round:
    """The random choices depend only on the seed, and never on the cluster's state or on timing."""

    def __init__(self, rig, number):
        self.rig, self.random = rig, random.Random(f"{rig.title} {number}")
        self.survivors = [self.random.choice(rig.balancers), self.random.choice(rig.backends)]
        self.open, self.cuts, self.afterwards = [], [], []
        self.occupied, self.absent, self.changed_members = set(), set(), set()
        self.restarted, self.unheard = set(), set()  # at any time in this round
        self.forgetful = set()  # hosts whose latest changes may not survive a restart
        self.writers = {}  # by server or client: the host that changed it in this round, and the table
        self.has_partition = self.changes_voters = self.has_clone = self.has_visitor = False
        self.has_cut_backend = self.has_spoiled_application = False
        self.faults_before = set()
        self.outage, self.recovered_at = None, 0  # the window without a majority; when the last repair has settled

    # --- for the actions ---

    def choose(self, options, what):
        self.rig.note(f"    {what}: {(choice := self.random.choice(options))!s}")
        return choice

    def costing(self, host, if_balancer, if_backend=None):
        """Returns the context of an event with that bound. A balancer's fault costs only the VIPs that it holds."""
        if host.role == "backend":
            return self.rig.ledger.during(if_backend)
        if not self.is_settled():
            return self.rig.ledger.during(bounds.OVERLAP)
        return self.rig.ledger.during(if_balancer, self.vips_of(host))

    def vips_of(self, host):
        """Returns the VIPs that the host has, and those that may be on their way."""
        now, holders = time.monotonic(), self.rig.observer.holders()
        moving = [w for w in self.rig.ledger.windows + self.rig.ledger.stalls() if w.bound.moves_vips]
        return [vip for vip in self.rig.vips
                if host.name in holders[vip] or self.rig.ledger.touching(moving, vip, now, now)]

    @contextlib.contextmanager
    def often_alone(self):
        """Keeps the bounds of other events from hiding what an action costs."""
        is_alone = self.random.random() < 0.5 and self.has_majority()
        if is_alone:
            self.check()
        yield
        if is_alone:
            self.check()

    def stop(self, host):
        """The last balancer that runs resets its connections when it stops, even if a paused one has their records."""
        others = set(self.rig.balancers) - self.absent - self.changed_members
        started = time.monotonic()
        with self.costing(host, bounds.HANDOVER, bounds.NODE_STOP):
            host.end()
        if host.role == "balancer" and (not others or checks.has_stalled(self.rig, started + bounds.STALL.seconds - 1)):
            self.excuse_sessions("it may have been the last balancer")

    def kill(self, host, if_backend=bounds.NODE_CRASH):
        with self.costing(host, bounds.CRASH, if_backend):
            host.kill()

    def note_upgrade(self, host, began):
        """Lengthens the bound of a crash that the old process has not yet acted on."""
        crashes = [w for w in self.rig.ledger.windows if w.bound is bounds.CRASH and began < w.end + 0.3]
        if crashes and host.role == "balancer":
            self.rig.ledger.open(bounds.UNSEEN_CRASH, crashes[-1].vips, began).close()

    def power_off(self, host):
        with self.costing(host, bounds.POWER, bounds.NODE_LOST):
            host.power_off()

    def excuse_sessions(self, reason):
        self.rig.note(f"    {reason}")
        for session in self.rig.sessions:
            session.may_be_reset = True

    def toggle(self, host, table, key, if_set, if_cleared):
        """Records a change. A round changes each key once, so that the last write is never in doubt."""
        table[key] = not table[key]
        self.writers[key] = host, table
        self.rig.note(f"    {if_set if table[key] else if_cleared}")
        return if_set if table[key] else if_cleared

    def ready(self, name):
        """Ends a drain from an earlier round, on all balancers."""
        if self.rig.drains[name]:
            self.rig.note(f"ready {name}")
            self.rig.drains[name] = False
            self.rig.balancers[0].must(f"set server nodes/{name} state ready")
            checks.wait_for(self.rig, lambda: checks.wrong_drains(self.rig))

    def excuse_writes(self, host):
        """The host may be the only one that has its changes of this round."""
        for key, (writer, table) in self.writers.items():
            if writer is host:
                table[key] = None

    @contextlib.contextmanager
    def occupying(self, host):
        self.occupied.add(host)
        yield
        self.occupied.remove(host)

    @contextlib.contextmanager
    def out_of_service(self, host, loses_memory=True):
        if loses_memory and host in self.forgetful:
            self.excuse_writes(host)
        self.absent.add(host)
        (self.restarted if loses_memory else self.unheard).add(host)
        with self.occupying(host):
            yield
        self.absent.remove(host)

    @contextlib.contextmanager
    def changing_member(self, host, keeps_server=False):
        """The host takes no further part in this round, because it may need a majority to be admitted again."""
        self.changes_voters |= host.role == "balancer"
        self.excuse_writes(host)
        if host.name in self.writers and not keeps_server:
            self.rig.drains[host.name] = None
        self.changed_members.add(host)
        with self.out_of_service(host):
            yield

    def apply_cuts(self):
        self.rig.weather.cuts = set()
        self.rig.weather.cut(*((a.name, b.name) for pairs in self.cuts for a, b in pairs))

    def join(self, host, token=None):
        """A peer in the token may be in the other cluster now. `join` then refuses, and suggests --no-check."""
        token = token or next(survivor for survivor in self.survivors if survivor.role == host.role).token()
        host.join(token, *["--no-check"] * self.has_visitor)

    def is_whole(self):
        return not (self.absent or self.cuts or self.changed_members)

    # --- the schedule ---

    def has_majority(self):
        """Tells whether two established balancers reach each other. A pair's survivor always has the gateway."""
        cut = {frozenset(pair) for pairs in self.cuts for pair in pairs}
        present = [host for host in self.rig.balancers if host not in self.absent | self.changed_members]
        return self.rig.is_pair or any(frozenset(pair) not in cut for pair in itertools.combinations(present, 2))

    def balancer_faults(self):
        """Returns the absent balancers, and the cuts between balancers."""
        balancers = set(self.rig.balancers)
        return self.absent & balancers | {id(pairs) for pairs in self.cuts
                                          if any(a is not b and {a, b} <= balancers for a, b in pairs)}

    def is_settled(self):
        """Tells whether all balancers were in order when the current step began."""
        return not self.faults_before and time.monotonic() > self.recovered_at

    @contextlib.contextmanager
    def step(self):
        """Opens the windows that follow from a combination of faults, and not from one action."""
        began, self.faults_before = time.monotonic(), self.balancer_faults()
        yield
        faults = self.balancer_faults()
        if faults != self.faults_before and (len(faults | self.faults_before) > 1 or began < self.recovered_at):
            self.rig.ledger.open(bounds.OVERLAP, begin=began).close()
        if self.faults_before - faults:
            self.recovered_at = max(self.recovered_at, time.monotonic() + bounds.OVERLAP.seconds)
            if self.changed_members & self.faults_before - faults:
                self.recovered_at = math.inf
        if not self.has_majority():
            self.outage = self.outage or self.rig.ledger.open(bounds.NO_MAJORITY, begin=began)
        elif self.outage:
            self.outage = self.outage.close()

    def begin(self):
        free = [host for host in self.rig.nodes if host not in self.occupied | self.changed_members]
        options = [(action, hosts) for action in ACTIONS if (hosts := [h for h in free if action.accepts(self, h)])]
        if not options:
            return
        (action, hosts), = self.random.choices(options, [action.weight for action, _ in options])
        self.start(action, self.random.choice(hosts))

    def start(self, action, host):
        title = f"{action.run.__name__.replace('_', ' ')}: {host}"
        self.rig.note(title)
        self.rig.actions[action.run.__name__] += 1
        with self.step():
            if inspect.isgenerator(steps := action.run(self, host)):
                next(steps)
                self.open.append((title, steps))

    def repair(self):
        title, steps = self.open.pop(self.random.randrange(len(self.open)))
        self.rig.note(f"end of {title}")
        with self.step():
            next(steps, None)

    def check(self):
        checks.service(self.rig) if self.has_majority() else checks.one_holder_at_most(self.rig)

    def pause(self):
        if self.rig.revisions:
            self.rig.revisions.step()
        seconds = self.random.choice([0, 0, 0.05, 0.3, 0.7, None])
        self.check() if seconds is None else time.sleep(seconds)

    def run(self):
        self.ready(self.survivors[1].name)
        for _ in range(self.random.randint(3, 5)):
            self.pause()
            self.begin()
        self.check()
        for _ in range(self.random.randint(0, 2)):
            self.begin()
        while self.open:
            self.pause()
            self.repair()
        keeper = self.survivors[0]
        if keeper in self.unheard and self.restarted >= set(self.rig.balancers) - {keeper}:
            self.excuse_sessions("two restarted balancers may have taken the VIPs without the third one's records")
        for step in self.afterwards:
            step()
        if self.rig.revisions:
            self.rig.revisions.check_healed(self.changed_members | self.forgetful & self.restarted)

    def close(self):
        for _, steps in self.open:
            steps.close()


def check_healed(rig, number):
    """Ends with four confirmed connections, of which one is new."""
    checks.service(rig)
    checks.availability(rig)
    checks.agreement(rig)
    checks.sessions_survive(rig)
    if rig.sessions:
        rig.sessions.pop(rig.random.randrange(len(rig.sessions))).close()
    present = [(session.vip, session.is_busy) for session in rig.sessions]
    checks.add_sessions(rig, [kind for kind in itertools.product(rig.vips, (True, False)) if kind not in present])
    rig.note(f"round {number} has passed")


def prepare(rig):
    rig.start()
    checks.membership(rig)
    rig.start_clients()
    if rig.applies_revisions:
        rig.revisions = rig.stack.enter_context(contextlib.closing(Revisions(rig)))
    check_healed(rig, 0)


def run_rounds(rig, numbers):
    prepare(rig)
    for number in numbers:
        rig.begin_round(number)
        if rig.revisions:
            rig.revisions.begin_round(number)
        with contextlib.closing(Round(rig, number)) as current:
            current.run()
        check_healed(rig, number)
    checks.availability(rig)
    rig.stop()
