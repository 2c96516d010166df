"""Steps a pair through simulated days, and judges what its visitors, its alert target and its CA see.

Only the wall clocks move. After each step, the nodes get real time to reach the state that these rules require:

  - A visit gets a valid certificate, unless an alert about the host's certificate came before the step and still
    fires.
  - Without a fault, no certificate is past its renewal window, and no alert or problem about certificates remains.
  - During a fault, a certificate that is missing or in the last twentieth of its lifetime has a critical alert.

The first rule covers a new host once it has a certificate or an alert.
A fault counts until the day after its repair.
"""

import collections
import math
import re
import time

from harness.lab import SLOW, wait_until
from harness.town import log_time
from harness.year.ca import DAY, WINDOW_END, WINDOW_START

CRITICAL = 0.95  # of the lifetime
PATIENCE = 30 * SLOW  # real seconds for the nodes to react to a step


def covering_names(host):
    return {host, "*." + host.partition(".")[2]}


def is_about_certificates(notice):
    return re.search("certificate|renewal", notice["kind"])


def concerns(notice, host):
    names = re.findall(r"[\w*-]+(?:\.[\w-]+)+", f"{notice['subject']} {notice['summary']}")
    return is_about_certificates(notice) and covering_names(host) & set(names)


class Simulation:
    """A step lasts at most `stride` days. A violation does not end the run, so that the report shows its effects."""

    def __init__(self, pair, stride):
        self.pair, self.stride = pair, stride
        self.hosts, self.new_hosts, self.faults = [], set(), set()
        self.events, self.violations, self.counts = collections.defaultdict(list), {}, collections.Counter()
        self.earlier_alerts, self.removed_sites = [], {}

    # --- events ---

    def on(self, day, action, *arguments):
        self.events[day].append((action, arguments))

    def add_host(self, host, on=()):
        """Starts a container on the nodes with these indexes, or else adds the host to both files."""
        if on:
            self.pair.start_container(host, [self.pair.nodes[i] for i in on])
        else:
            self.pair.set_sites([*self.pair.sites, host])
        self.hosts.append(host)
        self.new_hosts.add(host)
        self.removed_sites.pop(host, None)

    def remove_host(self, host):
        self.hosts.remove(host)
        if host in self.pair.sites:
            self.pair.set_sites([other for other in self.pair.sites if other != host])
            self.removed_sites[host] = self.pair.clock.now()
        else:
            self.pair.remove_container(host)

    def reload(self):
        self.pair.set_sites(self.pair.sites)

    def restart(self, index=None):
        """The default is the standby, because a move of the VIP is an alert."""
        node = self.pair.standby() if index is None else self.pair.nodes[index]
        node.stop()
        node.start()
        self.pair.town.wait_together(seconds=40)

    def upgrade(self, index):
        self.pair.nodes[index].upgrade()
        self.pair.town.wait_together(seconds=40)

    def set_fault(self, name, is_on):
        if is_on:
            self.faults.add(name)
        else:
            self.on(math.floor(self.pair.day) + 1, self.expect_recovery, name)

    def expect_recovery(self, name):
        self.faults.remove(name)

    def set_outage(self, is_down):
        self.pair.ca.is_down = is_down
        self.set_fault("outage", is_down)

    def set_clock_error(self, index, days):
        """With a clock that is ahead, this waits for the first order, whose time the node stores."""
        pair, issued = self.pair, len(self.pair.ca.certificates)
        pair.nodes[index].error = days
        pair.set_day(pair.day)
        self.set_fault("clock", days)
        if days > pair.ca.days:
            wait_until(lambda: len(pair.ca.certificates) > issued, 60, "an order with the wrong clock")

    def disable_function(self, name):
        """Upgrades both nodes to a program without this function, or with None to the original."""
        self.pair.install(without=name)
        self.set_fault("program", name)
        self.upgrade(0)
        self.upgrade(1)

    # --- rules ---

    def log(self, text):
        print(f"day {self.pair.day:6.2f}: {text}")

    def violate(self, text, detail=""):
        if text not in self.violations:
            self.violations[text] = f"day {self.pair.day:.2f}: {text} {detail}"
            self.log(f"VIOLATION: {text} {detail}")

    def alerts(self, host):
        return [notice for notice in self.pair.firing() if concerns(notice, host)]

    def visit(self, node, host):
        """Returns the valid certificate, or None."""
        firing = {(notice["kind"], notice["subject"]) for notice in self.pair.firing()}
        self.earlier_alerts = [each for each in self.earlier_alerts if (each["kind"], each["subject"]) in firing]
        certificate, error = self.pair.visit(node, host)
        if certificate:
            self.counts["valid visits"] += 1
        elif any(concerns(notice, host) for notice in self.earlier_alerts):
            self.counts["failed after an alert"] += 1
        elif host not in self.new_hosts:
            self.counts["failed without an alert"] += 1
            self.violate(f"a visit of {host} on {node.name} failed without an alert", f"({error})")
        return certificate

    def unmet_for_host(self, node, host):
        certificate, now = self.visit(node, host), self.pair.clock.now()
        if not self.faults:
            if not certificate or now > certificate.at(WINDOW_END):
                yield f"{host} on {node.name} gets no new certificate"
        elif not certificate or now > certificate.at(CRITICAL):
            if all(notice["severity"] != "critical" for notice in self.alerts(host)):
                yield f"{host} has no critical alert"

    def unmet(self):
        """Yields what the nodes still have to do before the next step."""
        for node in self.pair.nodes:
            for host in self.hosts:
                yield from self.unmet_for_host(node, host)
            orders = node.orders()
            if any(order["state"] == "ordering" for order in orders):
                yield f"an order on {node.name} does not end"
            if not self.faults:
                # A removed container keeps its routes for a real minute, so its certificate may be due as well.
                if any(log_time(order["next_renewal"]) <= node.clock.now() for order in orders):
                    yield f"an order on {node.name} does not start"
                for problem in filter(is_about_certificates, node.problems()):
                    yield f"{node.name} lists the problem {problem['kind']} for {problem['subject']}"
        if not self.faults:
            for notice in filter(is_about_certificates, self.pair.firing()):
                yield f"the alert {notice['kind']} for {notice['subject']} does not recover"

    def settle(self, unmet):
        """During a fault, up to two hours pass meanwhile, because retries may delay an alert by one."""
        deadline, last_day = time.monotonic() + PATIENCE, self.pair.day + 7200 / DAY
        while waiting := set(unmet()) - set(self.violations):
            if time.monotonic() > deadline:
                for text in sorted(waiting):
                    self.violate(text)
            time.sleep(0.5)
            if self.faults:
                self.pair.set_day(min(self.pair.day + 240 / DAY, last_day))
        self.new_hosts.clear()
        self.earlier_alerts = self.pair.firing()

    def expect_notices_since(self, day):
        self.settle(lambda: (f"{host} has no daily alert" for host in self.hosts
                             if all(notice["day"] < day for notice in self.alerts(host))))

    def check_orders(self):
        """Checks that each order was a first one or the only one for a renewal, and that removed sites had none."""
        certificates = list(self.pair.ca.certificates.values())
        for order in self.pair.ca.orders:
            if not order.certificate:
                self.violate(f"an order for {order.names} was abandoned")
                continue
            earlier = [each for each in certificates[:certificates.index(order.certificate)]
                       if covering_names(order.names[0]) & set(each.names)]
            self.counts["renewals"] += bool(earlier)
            if earlier and order.time < earlier[-1].at(WINDOW_START) - 1:
                self.violate(f"{order.names} was ordered again before its renewal window")
            if order.time > self.removed_sites.get(order.names[0], math.inf):
                self.violate(f"{order.names} was ordered after its removal")

    # --- time ---

    def next_day(self):
        """A step also ends where a certificate needs a reaction, rounded up to a quarter of a day."""
        pair = self.pair
        days = [(pair.day // self.stride + 1) * self.stride, *self.events]
        for certificate in {each.names: each for each in list(pair.ca.certificates.values())}.values():
            for part in (WINDOW_END, CRITICAL) if self.faults else (WINDOW_END,):
                days.append(math.ceil(4 * (certificate.at(part) - time.time()) / DAY) / 4)
        return min(day for day in days if day > pair.day)

    def start(self):
        self.pair.start()
        self.settle(self.unmet)
        self.await_pages()

    def await_pages(self):
        wait_until(lambda: self.pair.serves(self.hosts), 30, "the VIP's owner to serve or forward all hosts")

    def run(self, days):
        self.events.setdefault(days, [])
        while self.pair.day < days:
            day, started = self.next_day(), time.monotonic()
            self.earlier_alerts = self.pair.firing()
            self.pair.set_day(day)
            self.counts["steps"] += 1
            self.settle(self.unmet)
            # The nodes look at their certificates once a second. With daily steps, that may be on every second day.
            time.sleep(max(0, started + (0.5 if self.stride <= 1 else 1) - time.monotonic()))
            for action, arguments in self.events.pop(day, ()):
                self.log(f"{action.__name__} {' '.join(map(str, arguments))}")
                action(*arguments)
                self.settle(self.unmet)

    def conclude(self):
        """Prints the notices and the totals, and fails if a rule was violated."""
        for notice in self.pair.notices:
            print("day {day:6.2f}: {status} {severity} {kind} from {node}: {summary}".format(**notice))
        self.counts["orders"] = len(self.pair.ca.orders)
        self.counts["alerts"] = sum(notice["status"] != "resolved" for notice in self.pair.notices)
        self.log("totals: " + ", ".join(f"{count} {name}" for name, count in self.counts.items()))
        assert not self.violations, "\n".join(["", *self.violations.values()])
