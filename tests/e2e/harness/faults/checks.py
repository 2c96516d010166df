"""What must be true while faults last, and after they have healed.

Only availability() has tight time bounds. The other checks wait generously for a condition.
"""

import http.client
import re
import time

from harness.faults.clients import Session
from harness.faults.hosts import SITE
from harness.faults.rig import OTHER_VIP
from harness.lab import SLOW, assert_within
from harness.labs.cluster.forward_lab import Connection

PATIENCE_S = 30
# These depend on how the tests are run.
ENVIRONMENT = {"running_as_root", "descriptors_low", "memory_lock_limit"}
# These count the last five minutes, in which servers did fail or pause.
RECENT = {"backend_errors", "backend_failing", "server_errors", "backend_slow", "server_slow"}
# This one stays for a day.
PAST = {"owner_paused"}


class Violation(AssertionError):
    pass


def wait_for(rig, find_faults, pause=0.1, patience_s=PATIENCE_S):
    """Waits until a generator of descriptions yields none. While the test's own threads starve, time counts less."""
    started = polled = time.monotonic()
    counted = 0
    while True:
        counted, polled = counted + min(time.monotonic() - polled, 1.5 * pause), time.monotonic()
        is_late = max(counted, (polled - started) / 6) > patience_s * SLOW
        fault = next(find_faults(), None)
        ended = [f"{host} has ended" for host in rig.hosts if host.is_up and not host.running()]
        if violations := ended + rig.violations + rig.observer.split_brains():
            raise Violation("\n".join(violations))
        if fault is None:
            return
        if is_late:
            raise Violation(f"after {polled - started:.0f} s: " + "\n".join(dict.fromkeys([fault, *find_faults()])))
        time.sleep(pause)


def has_stalled(rig, since):
    """Tells whether a stall of the machine may have had an effect after that moment."""
    return any(not rig.ledger.has_expired(stall, since) for stall in rig.ledger.stalls())


# --- while faults last ---

def wrong_holders(rig, must_be_held):
    for vip, names in rig.observer.holders().items():
        if len(names) > 1 or not names and (must_be_held or vip == OTHER_VIP):
            yield f"{vip} is on {' and '.join(names) or 'no machine'}"


def one_holder_at_most(rig):
    time.sleep(1)  # lets the nodes act on the faults
    wait_for(rig, lambda: wrong_holders(rig, must_be_held=False))


def service(rig):
    """Waits until all bounds have run out, each VIP has one holder, and later requests have succeeded."""
    def faults():
        yield from wrong_holders(rig, must_be_held=True)
        for visitor in rig.requests.visitors:
            if not visitor.has_streak(since):
                yield f"{visitor} does not work: {[result.error for result in visitor.recent.copy()][-3:]}"

    wait_for(rig, lambda: iter(["a bound does not run out"] * (time.monotonic() < rig.ledger.quiet_at())))
    since = time.monotonic()
    wait_for(rig, faults)


def membership(rig):
    wait_for(rig, lambda: wrong_membership(rig))


def removal(rig, gone):
    """A node that has left and stopped is no member, voter, server or problem."""
    voters = len(rig.balancers) - 1

    def faults():
        for host in rig.nodes:
            for subject in ("cluster", "health", "services", "problems") if host is not gone else ():
                if f'"{gone.name}"' in (text := host.ask(f"show {subject} json")):
                    yield f"{host} still has {gone} in `show {subject}`: {text[:600]}"
            if host.is_up and host.role == gone.role == "balancer" and host.cluster()["quorum"]["voters"] != voters:
                yield f"{host} has the quorum {host.cluster()['quorum']}"

    wait_for(rig, faults, pause=0.3)


def nothing_spreads(rig, newcomer):
    """The other cluster admits the node, and takes none of its former members, voters and bans."""
    def faults():
        yield from wrong_holders(rig, must_be_held=False)
        view = rig.other.cluster()
        yield from compare(rig.other, "live members", {m["name"] for m in view["members"] if m["state"] != "left"},
                           {rig.other.name, newcomer.name})
        if not view["quorum"]["met"] or view["quorum"]["voters"] > 1 + (newcomer.role == "balancer"):
            yield f"{rig.other} has the quorum {view['quorum']}"
        for host in (rig.other, newcomer):
            yield from compare(host, "bans", bans_of(host), set())

    wait_for(rig, faults)


def clone_is_reported(rig, original):
    def faults():
        if not any(problem["kind"] == "duplicate_node" for problem in rig.spare.show("problems")["problems"]):
            yield f"the clone of {original} does not list the problem duplicate_node"

    wait_for(rig, faults)


# --- after healing ---

def problem_ends(rig, hosts, kind, lasts_s=0):
    wait_for(rig, lambda: (p["text"] for host in hosts for p in host.show("problems")["problems"] if p["kind"] == kind),
             pause=0.3, patience_s=lasts_s + PATIENCE_S)


def compare(host, subject, found, expected):
    if found != expected:
        yield f"{host} has the {subject} {sorted(found - expected)} and lacks {sorted(expected - found)}"


def wrong_membership(rig):
    members = {(host.name, f"{host.address}:7946", host.role, "alive") for host in rig.nodes}
    owners = {(vip, *names) for vip, names in rig.observer.holders().items() if vip != OTHER_VIP}
    for host in rig.nodes:
        view = host.cluster()
        yield from compare(host, "members", {(m["name"], m["address"], m["role"], m["state"]) for m in view["members"]},
                           members)
        if host.role == "balancer":
            yield from compare(host, "owners", {(v["address"], v["owner"] or "") for v in view["vips"]}, owners)
            if (view["quorum"]["voters"], view["quorum"]["alive"]) != (len(rig.balancers),) * 2:
                yield f"{host} has the quorum {view['quorum']}"


def wrong_services(rig):
    expected = {(name, host.name, "serving") for host in rig.backends for name in (SITE, host.own_host())}
    views = {host: {(entry["host"], node["node"], node["state"]) for entry in host.show("services")["hosts"]
                    for node in entry["nodes"]} for host in rig.nodes}
    for host, view in views.items():
        yield from compare(host, "services", {s for s in view if s[0].startswith(("www.", "app-"))}, expected)
        yield from compare(host, "services", view, views[rig.nodes[0]])


def drains_of(host):
    return {row["server"] for row in host.show("health") if row["backend"] == "nodes" and row["admin"] != "ready"}


def bans_of(host):
    return {ban["address"].removesuffix("/32") for ban in host.show("bans")}


def wrong_overrides(subject, hosts, read, expected):
    """All hosts must agree, also on a change that may have been lost."""
    views = {host: read(host) for host in hosts}
    wanted = {key for key, value in expected.items() if value or value is None and key in views[hosts[0]]}
    for host, view in views.items():
        yield from compare(host, subject, view, wanted)


def wrong_drains(rig):
    return wrong_overrides("drains", rig.balancers, drains_of, rig.drains)


def wrong_servers(rig):
    expected = {(host.name, f"{host.address}:443", "UP") for host in rig.backends}
    for host in rig.balancers:
        yield from compare(host, "servers", {(row["server"], row["address"], row["cluster"])
                                             for row in host.show("health") if row["backend"] == "nodes"}, expected)


def problems(rig):
    for host in rig.nodes:
        for problem in host.show("problems")["problems"]:
            is_chosen = problem["kind"] == "server_disabled" and rig.drains[problem["subject"][6:]] is not False
            if not is_chosen and problem["kind"] not in ENVIRONMENT | RECENT | PAST:
                yield f"{host} lists the problem {problem['kind']}: {problem['subject']}: {problem['text']}"


def get(rig, name, **options):
    """Returns the node that serves a request, or the error."""
    try:
        with Connection(rig, name, 1, rig.vips[rig.random_bytes(1)[0] % 2], **options) as connection:
            return connection.ask().result
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def wrong_responses(rig):
    for address, is_banned in rig.bans.items():
        result = get(rig, SITE, source=address)
        if is_banned and result in rig.drains:
            yield f"{result} serves the banned client {address}"
        elif not is_banned and rig.drains.get(result) is not False:
            yield f"the client {address} gets {result}, with the drains {rig.drains}"
    for host in rig.backends:
        if not rig.drains[host.name] and (result := get(rig, host.own_host())) != host.name:
            yield f"a request for {host.own_host()} gets {result}"


def agreement(rig):
    """Waits until every node has the true view of the cluster, and lists no problem."""
    def faults():
        yield from wrong_holders(rig, must_be_held=True)
        yield from wrong_membership(rig)
        yield from wrong_servers(rig)
        yield from wrong_drains(rig)
        yield from wrong_overrides("bans", rig.nodes, bans_of, rig.bans)
        yield from problems(rig)
        yield from wrong_services(rig)

    wait_for(rig, faults, pause=0.2)
    for expected, found in ((rig.drains, drains_of(rig.nodes[0])), (rig.bans, bans_of(rig.nodes[0]))):
        expected.update({key: key in found for key, value in expected.items() if value is None})
    wait_for(rig, lambda: wrong_responses(rig), pause=0.5)


def availability(rig):
    """Clients have lost no more than the bounds allow, no VIP has moved without cause, and no daemon has stood still.

    If the rig may be retried, a missed time bound does not end the test at once.
    """
    findings = rig.ledger.judge(rig.requests.take_results())
    texts = [f.text if f.seconds is None else f"{f.text}: {f.seconds:.2f}, above {f.bound:g}" for f in findings]
    for text in texts:
        rig.note(f"    violation: {text}")
    if any(finding.seconds is None or not rig.may_be_retried for finding in findings):
        raise Violation(f"{len(findings)} violations of availability:\n" + "\n".join(texts[:10]))
    for finding in findings[:3]:
        assert_within(finding.seconds, finding.bound, finding.text)


def broken(sessions):
    for session in sessions:
        if session.error:
            raise Violation(f"{session} has failed: {session.error}")
        if not session.has_exchanged():
            yield f"{session} hangs"


def sessions_survive(rig):
    """Sessions were confirmed before the round. After an outage, TCP may wait as long again before it retransmits."""
    for session in rig.sessions:
        session.request_exchange()
    wait_for(rig, lambda: broken(s for s in rig.sessions if not (s.may_be_reset and "reset" in (s.error or ""))),
             patience_s=4 * PATIENCE_S)
    for session in [session for session in rig.sessions if session.may_be_reset]:
        rig.sessions.remove(session)
        session.close()


def unconfirmed(rig, sessions):
    yield from broken(sessions)
    holders = rig.observer.holders()
    for vip in rig.vips:
        owner = next((host for host in rig.balancers if [host.name] == holders[vip]), None)
        mirrored = re.findall(r"src=(\S+) .*state=mirrored", owner.ask("show sess")) if owner else []
        yield from (f"{s} is not mirrored on {owner}" for s in sessions if s.vip == vip and s.client not in mirrored)
        if owner and (counts := owner.cluster()["mirroring"])["confirmed"] < counts["mirrored"]:
            yield f"{owner} has unconfirmed connections: {counts}"


def add_sessions(rig, kinds):
    """Opens connections, and waits until all are confirmed. Until then, a stall may rightly end the new ones."""
    for attempts_left in reversed(range(20)):
        started, added = time.monotonic(), []
        try:
            added.extend(Session(rig, *kind) for kind in kinds)
            wait_for(rig, lambda: unconfirmed(rig, rig.sessions + added))
            return rig.sessions.extend(added)
        except (OSError, Violation):
            for session in added:
                session.close()
            if not attempts_left or not has_stalled(rig, started):
                raise
            time.sleep(1)
