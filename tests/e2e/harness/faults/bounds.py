"""What each event may cost clients, according to the manual. An event without a bound may cost nothing.

A request is lost if it fails or is late. A bound covers the requests that are under way at the event, or start within
its seconds and the allowance. tests/e2e/faults/README lists the bounds.
"""

import collections

from harness.lab import SLOW

ALLOWANCE_S = 0.5 * SLOW  # for a busy machine; it is added to every time here
LATE_S = 0.4 + ALLOWANCE_S  # without a sanitizer, a lost SYN makes a request late
SILENCE_S = 0.6  # the failure timeout: no daemon may stand still for longer

Bound = collections.namedtuple("Bound", "name seconds covers moves_vips", defaults=[lambda result: True, False])


def is_delay(result):
    return not result.error


def cannot_be_repeated(result):
    """A request in a dying application is lost if it is a POST or its response has begun."""
    return (result.error or "").startswith(("status 502 of a POST", "status 0", "status 200", "IncompleteRead"))


def last_connections(begin, end):
    """A planned handover resets the connections that are too young to be mirrored. It lies between the two times."""
    def covers(result):
        return ("new connection" in result.visitor and "ConnectionResetError" in (result.error or "")
                and begin - 0.1 * SLOW < result.started < end)
    return Bound("last connections before a handover", 0, covers)


# Balancers: "Failover time" in doc/failover.md
HANDOVER = Bound("handover", 0, lambda result: False, moves_vips=True)
CRASH = Bound("crash of a balancer", 0.1, moves_vips=True)
POWER = Bound("lost balancer", 0.6, moves_vips=True)
HANG = Bound("hung balancer", 3.5, moves_vips=True)
# A process that has just taken over in an upgrade has no liveness connection yet, and takes a crash for a hang.
UNSEEN_CRASH = HANG._replace(name="crash during a peer's upgrade")
# The failure timeout, and two owners for 2.5 s: doc/internals/elections.md
PARTITION = Bound("partition", 3.1, moves_vips=True)
# The manual has no figure for these. A balancer that has just started needs up to 5 s to learn of absent nodes.
OVERLAP = Bound("overlapping faults of balancers", 5, moves_vips=True)
NO_MAJORITY = OVERLAP._replace(name="no majority")

# Balancers that run but are unfit: "Failover times" too
NO_IP = Bound("balancer without IP", 5, moves_vips=True)
NO_ROUTER = Bound("balancer without its router", 8, moves_vips=True)
NO_SERVER = Bound("balancer without servers", 8, moves_vips=True)
SWAPPING = Bound("swapping balancer", 10, moves_vips=True)
NO_DESCRIPTOR = Bound("balancer without descriptors", 15, moves_vips=True)

# Brief gaps, counted from their end. After a gap, a kernel asks for its neighbors only once a second.
STANDSTILL = Bound("standstill", 0, is_delay)
GAP = Bound("gap for all", 1 + SILENCE_S)
PORT_GAP = GAP._replace(name="gap on the owner's port", moves_vips=True)

# Backend nodes: the health check in hosts.py, and "Members as servers" in doc/internals/membership.md
NODE_STOP = Bound("stop of a backend node", 0, lambda result: bool(result.error))
# It waits for the newest revision before it accepts clients: doc/internals/shared-configuration.md
NODE_START = Bound("start of a backend node", 1, is_delay)
NODE_CRASH = Bound("crash of a backend node", 0.1)
NODE_LOST = Bound("lost backend node", 0.3 + 1)
NODE_HANG = Bound("hung backend node", SILENCE_S + 3)

# Applications: doc/internals/outlier-detection.md
APPLICATION_CRASH = Bound("crash of an application", 0, cannot_be_repeated)
# Until the balancers know, its node may forward to a node that it cannot reach, and wait for the connect timeout.
CRASH_BEHIND_CUT = Bound("crash of an application while backend nodes are cut off", 0.1, is_delay)
ERRORS = Bound("failing application", 3)  # three test requests
DELAYS = Bound("hung or slow application", 1 + 3)  # twenty overdue requests
# Delay alone causes no test request, so only clients' requests can show that a server is no longer slow.
TRIALS = Bound("trial requests of a slow application", 0, is_delay)

# A stall of the machine can look like a hung daemon, if it comes close to the failure timeout.
STALL_S = 0.3
STALL = HANG._replace(name="stall of the machine")
