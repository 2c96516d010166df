"""The faults and the operator's actions.

An action is a function of the round and a host. If it has a `yield`, the fault lasts while other actions run, and the
rest of the function repairs it. To add one, write that function, and add what it changes to checks.agreement().
An action may cost clients nothing, except in a `with` block that names one of the bounds in bounds.py.
"""

import collections
import contextlib
import os
import re
import resource
import shutil
import signal
import socketserver
import threading
import time

from harness.faults import bounds, checks
from harness.faults.hosts import UNUSED_PORT
from harness.faults.rig import ADDRESSES
from harness.peers.threaded_server import ThreadedServer
from harness.town import GATEWAY

Action = collections.namedtuple("Action", "run weight accepts")
Outsider = collections.namedtuple("Outsider", "name")
ACTIONS = []


def register_in(actions, weight, *conditions):
    """Registers an action for the hosts that meet all conditions. No action gets a host that another one occupies."""
    def register(run):
        if re.search(os.environ.get("AEGISLB_ACTIONS", ""), run.__name__):
            actions.append(Action(run, weight, lambda r, host: all(holds(r, host) for holds in conditions)))
        return run
    return register


def action(weight, *conditions):
    return register_in(ACTIONS, weight, *conditions)


def is_backend(r, host):
    return host.role == "backend"


def is_balancer(r, host):
    return host.role == "balancer"


def may_stop(r, host):
    """One backend node keeps serving, and one balancer keeps the records of the mirrored connections."""
    return host not in r.survivors


def may_be_silent(r, host):
    return is_balancer(r, host) and not r.rig.is_pair or may_stop(r, host)


def may_change_voters(r, host):
    """The manual allows one change of the voters at a time, and none during a partition."""
    return may_stop(r, host) and (is_backend(r, host) or not r.has_partition and not r.changes_voters)


def may_be_cut(r, host):
    """The manual says that a partition can split the two voters that remain after a removal. An ejection needs a
    sibling that the node reaches."""
    is_excluded = r.has_spoiled_application if is_backend(r, host) else r.changes_voters
    return may_be_silent(r, host) and not is_excluded and not r.has_clone


def may_be_partitioned(r, host):
    """The manual says that a pair splits if both nodes reach the gateway but not each other."""
    return may_be_cut(r, host) and (is_backend(r, host) or not r.rig.is_pair)


def is_undisturbed(r, host):
    return r.is_whole() and not r.occupied


# --- processes and machines ---

@action(3, may_stop)
def crash(r, host):
    with r.out_of_service(host):
        r.kill(host)
        yield
        host.start()


@action(2, may_stop)
def power_failure(r, host):
    with r.out_of_service(host):
        r.power_off(host)
        yield
        host.boot()
        host.start()


@action(2, may_stop)
def stop(r, host):
    with r.out_of_service(host):
        r.stop(host)
        yield
        host.start()


@action(3, may_be_silent)
def pause(r, host):
    with r.out_of_service(host, loses_memory=False):
        with r.costing(host, bounds.HANG, bounds.NODE_HANG):
            host.send(signal.SIGSTOP)
        yield
        host.send(signal.SIGCONT)


@action(1, is_backend, may_stop)
def crash_and_let_another_program_listen(r, host):
    with r.out_of_service(host):
        r.kill(host, bounds.NODE_HANG)  # the health check passes
        with ThreadedServer(("", 443), socketserver.BaseRequestHandler, machine=r.rig.machine(host.name)):
            yield
        host.start()


@action(3, is_backend, may_stop, lambda r, host: host.application)
def stop_the_application(r, host):
    with r.rig.ledger.during(bounds.APPLICATION_CRASH):
        host.stop_application()
    if r.has_cut_backend:
        r.rig.ledger.open(bounds.CRASH_BEHIND_CUT).close()
    yield
    host.start_application()


def may_be_spoiled(r, host):
    """Detection needs requests and a sibling, and ejects at most half of the servers."""
    return (host.application and r.has_majority() and not r.has_spoiled_application and not r.has_cut_backend
            and host.name not in r.writers)


@action(6, is_backend, may_stop, may_be_spoiled)
def half_break_the_application(r, host):
    fault = r.choose(["hangs", "fails", "is_slow"], "fault")
    r.has_spoiled_application = True
    r.writers[host.name] = None, None  # a drain would delay the detection
    r.check()
    with r.occupying(host):
        with r.rig.ledger.during(bounds.ERRORS if fault == "fails" else bounds.DELAYS):
            host.application.spoil(fault)
        with r.rig.ledger.during(bounds.TRIALS) if fault == "is_slow" else contextlib.nullcontext():
            r.check()
            yield
            host.application.repair(fault)
    r.afterwards.append(lambda: checks.problem_ends(r.rig, [host], "server_ejected", 64))  # after several relapses


@action(2)
def fill_the_disk(r, host):
    r.forgetful.add(host)
    host.fill_disk()
    yield
    host.free_disk()


@action(3)
def stall_the_storage(r, host):
    """Other actions avoid the host, because a command that changes its state waits for the storage."""
    with r.occupying(host), contextlib.ExitStack() as stack:
        with r.often_alone():
            stack.enter_context(host.storage.stalled())
            time.sleep(2)
        yield


@action(2, lambda r, host: r.has_majority())
def stall_the_storage_of_all(r, host):
    r.check()
    with contextlib.ExitStack() as stack:
        for node in r.rig.nodes:
            if node not in r.occupied:
                stack.enter_context(node.storage.stalled())
        time.sleep(r.choose([2, 4, 8], "seconds"))
    r.check()


@action(2)
def set_the_clock(r, host):
    seconds = r.choose([-30 * 86400, -3600, 3600, 30 * 86400, 800 * 86400], "shift")
    r.forgetful.add(host)  # a restart may take a saved ban for expired
    host.clock.set(seconds)
    yield
    host.clock.set(0)


# --- the network ---

def partition(r, host, pairs):
    r.has_partition |= is_balancer(r, host)
    r.has_cut_backend |= is_backend(r, host)
    r.cuts.append(pairs)
    r.unheard.update(node for pair in pairs for node in pair if is_balancer(r, host))
    with r.rig.ledger.during(bounds.PARTITION if is_balancer(r, host) else bounds.NODE_LOST):
        r.apply_cuts()
    yield
    r.cuts.remove(pairs)
    with r.rig.ledger.during(bounds.PARTITION) if is_balancer(r, host) else contextlib.nullcontext():
        r.apply_cuts()


@action(4, may_be_partitioned)
def cut_one_link(r, host):
    """A backend node may be cut from any node. A balancer is cut from another balancer."""
    peer = r.choose([n for n in (r.rig.balancers if is_balancer(r, host) else r.rig.nodes) if n is not host], "peer")
    pairs = {"both ways": [(host, peer), (peer, host)], "outwards": [(host, peer)], "inwards": [(peer, host)]}
    yield from partition(r, host, pairs[r.choose(list(pairs), "direction")])


@action(2, may_be_partitioned)
def isolate(r, host):
    """Clients still reach the host."""
    yield from partition(r, host, [pair for peer in r.rig.nodes for pair in ((host, peer), (peer, host))])


@action(1, may_be_cut)
def pull_the_cable(r, host):
    with r.out_of_service(host, loses_memory=False):
        r.has_partition |= is_balancer(r, host)
        with r.costing(host, bounds.POWER, bounds.NODE_LOST):
            r.rig.weather.pull(host.name)
        yield
        r.rig.weather.plug(host.name)


# --- brief gaps ---

@contextlib.contextmanager
def briefly(r, seconds):
    """The block begins a fault, and puts its repair on the stack. On a busy machine, the fault may not stay brief."""
    r.check()
    checks.membership(r.rig)
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        yield stack
        time.sleep(seconds)
    if (elapsed := time.monotonic() - began) > seconds + 0.3:
        r.rig.note(f"    it has lasted {elapsed:.2f} s")
        r.rig.ledger.open(bounds.OVERLAP, begin=began).close()
    r.check()
    checks.membership(r.rig)


@action(4, is_balancer, is_undisturbed)
def stand_still_briefly(r, host):
    """The kernel still answers for the VIPs."""
    with briefly(r, 1) as stack:
        stack.enter_context(r.rig.ledger.during(bounds.STANDSTILL, r.vips_of(host)))
        stack.callback(host.send, signal.SIGCONT)
        host.send(signal.SIGSTOP)


@action(4, is_balancer, is_undisturbed)
def block_a_switch_port_briefly(r, host):
    """The balancer may lose its own VIPs, and takes no others."""
    with briefly(r, r.choose([0.7, 0.8, 0.9], "seconds")) as stack:
        stack.enter_context(r.rig.ledger.during(bounds.PORT_GAP, r.vips_of(host)))
        stack.callback(r.apply_cuts)
        r.rig.weather.cut((host.name, "*"), ("*", host.name))


@action(4, is_undisturbed)
def block_the_switch_briefly(r, host):
    with briefly(r, 1.5) as stack:
        stack.enter_context(r.rig.ledger.during(bounds.GAP))
        stack.callback(r.apply_cuts)
        r.rig.weather.cut(("*", "*"))


# --- balancers that run, but serve no visitor ---

@contextlib.contextmanager
def unfit(r, host):
    with r.out_of_service(host, loses_memory=False):
        r.has_partition = True
        yield


@action(2, is_balancer, may_be_cut)
def lose_the_address(r, host):
    with unfit(r, host):
        with r.costing(host, bounds.NO_IP):
            host.ip(f"address del {host.address}/24 dev eth0")
        yield
        host.ip(f"address add {host.address}/24 dev eth0", f"route replace default via {GATEWAY}")


@action(2, is_balancer, may_be_cut)
def drop_all_ip(r, host):
    hook = r.choose(["input", "output"], "hook")
    with unfit(r, host), contextlib.ExitStack() as stack:
        with r.costing(host, bounds.NO_IP):
            stack.enter_context(host.firewall(hook, f'{hook[0]}if != "lo" drop'))
        yield


@action(2, is_balancer, may_be_cut)
def lose_the_router(r, host):
    """The clients count as being behind it. A VIP may arrive before the node has noticed the fault."""
    pairs = [pair for other in map(Outsider, ("gateway", "client")) for pair in ((host, other), (other, host))]
    with unfit(r, host):
        r.cuts.append(pairs)
        with r.rig.ledger.during(bounds.NO_ROUTER):
            r.apply_cuts()
        yield
        r.cuts.remove(pairs)
        r.apply_cuts()


@contextlib.contextmanager
def until_replaced(r, host, bound, must_move=True):
    """The block begins a fault, and puts its repair on the stack. The host gets a VIP first, and must lose all."""
    r.check()
    checks.membership(r.rig)
    with r.rig.ledger.during(bounds.HANDOVER if r.is_settled() else bounds.OVERLAP):
        host.command(f"move vip {r.rig.vips[0]} to {host}")
    r.check()
    with contextlib.ExitStack() as stack:
        with r.rig.ledger.during(bound, r.vips_of(host)):
            yield stack
        checks.wait_for(r.rig, lambda: (f"{host} still has {vip}" for vip, names in r.rig.observer.holders().items()
                                        if host.name in names and must_move))
        r.check()
    checks.membership(r.rig)


@action(2, is_balancer, is_undisturbed)
def swap(r, host):
    """The daemon runs for 0.1 s in every 1.4 s."""
    def run():
        while not is_over.is_set():
            for number, seconds in ((signal.SIGSTOP, 1.3), (signal.SIGCONT, 0.1)):
                host.send_unobserved(number)
                is_over.wait(seconds)

    is_over, thread = threading.Event(), threading.Thread(target=run)
    with until_replaced(r, host, bounds.SWAPPING) as stack:
        host.expect_responses(False)
        stack.callback(host.expect_responses, True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(is_over.set)
    checks.problem_ends(r.rig, [host], "node_unfit", 30)


@action(2, is_balancer, is_undisturbed)
def run_out_of_descriptors(r, host):
    pid = int(re.search(r"(?m)^Pid: (\d+)", host.ask("show info"))[1])
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    r.forgetful.add(host)
    with until_replaced(r, host, bounds.NO_DESCRIPTOR) as stack:
        host.expect_responses(False)
        stack.callback(host.expect_responses, True)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (8, limits[1]))
        stack.callback(resource.prlimit, pid, resource.RLIMIT_NOFILE, limits)


def refusing(host, servers):
    addresses = ", ".join(server.address for server in servers)
    return host.firewall("output", f"ip daddr {{ {addresses} }} tcp dport 443 tcp flags syn reject with tcp reset")


@action(2, is_balancer, is_undisturbed, lambda r, host: r.rig.applies_revisions and not r.forgetful)
def lose_all_servers_beside_incomplete_nodes(r, host):
    """The other balancers have started while a port that no client uses was taken."""
    r.check()
    checks.membership(r.rig)
    with contextlib.ExitStack() as way_back, contextlib.ExitStack() as ports:
        for other in [other for other in r.rig.balancers if other is not host]:
            with r.rig.ledger.during(bounds.OVERLAP):
                other.end()
                ports.enter_context(ThreadedServer(("", UNUSED_PORT), socketserver.BaseRequestHandler,
                                                   machine=r.rig.machine(other.name)))
                other.start()
            r.check()
        # The notes are a server that still works.
        with until_replaced(r, host, bounds.NO_SERVER, must_move=not r.rig.notes) as stack:
            stack.enter_context(refusing(host, r.rig.backends))
            stack.callback(lambda: way_back.enter_context(r.rig.ledger.during(bounds.HANDOVER)))
        ports.close()
        checks.problem_ends(r.rig, r.rig.balancers, "shared_incomplete")
        time.sleep(1)  # for a handover that has just begun


@action(2, is_balancer, is_undisturbed)
def lose_some_servers(r, host):
    """No VIP may move, and no request may fail."""
    r.check()
    with refusing(host, [server for server in r.rig.backends if server not in r.survivors]):
        time.sleep(6)


# --- commands ---

@action(3)
def reload(r, host):
    host.revision += 1
    host.write()
    with r.often_alone():
        host.must("reload")


@action(3)
def upgrade(r, host):
    """A node that cannot save its state refuses the upgrade. The operator repeats it after the repair."""
    with r.often_alone():
        r.note_upgrade(host, time.monotonic())
        error = host.upgrade()
    if error:
        if host not in r.forgetful or "No space left" not in error:
            raise checks.Violation(f"the upgrade of {host} failed: {error}")
        r.afterwards.append(lambda: checks.wait_for(r.rig, lambda: filter(None, [host.upgrade()]), pause=0.5))


@action(2, is_balancer)
def move_a_vip(r, host):
    """The move may fail if the faults leave no eligible node."""
    vip, target = r.choose(r.rig.vips, "VIP"), r.choose(r.rig.balancers, "to")
    with r.rig.ledger.during(bounds.HANDOVER, [vip]) if r.is_settled() else r.rig.ledger.during(bounds.OVERLAP):
        r.rig.note("    " + host.command(f"move vip {vip} to {target}"))


def drainable(r):
    return [host.name for host in r.rig.backends
            if may_stop(r, host) and host not in r.changed_members and host.name not in r.writers]


@action(4, is_balancer, lambda r, host: drainable(r))
def drain_or_ready(r, host):
    name = r.choose(drainable(r), "server")
    with r.often_alone():
        host.must(f"set server nodes/{name} state {r.toggle(host, r.rig.drains, name, 'drain', 'ready')}")


@action(4, lambda r, host: set(r.rig.bans) - set(r.writers))
def ban_or_unban(r, host):
    address = r.choose([address for address in r.rig.bans if address not in r.writers], "client")
    ban = f"ban {address}{r.random.choice(['', ' for 24h'])}"
    host.must(r.toggle(host, r.rig.bans, address, ban, f"unban {address}"))


# --- the life of a node ---

def leave(r, host):
    """Returns whether the node has given up its place."""
    with r.costing(host, bounds.HANDOVER, bounds.NODE_STOP):
        response = host.command("leave")
    r.rig.note(f"    {response}")
    r.stop(host)
    r.rig.drains.update({host.name: None} if r.rig.drains.get(host.name) else {})
    return "[3]" not in response and "remains a voter" not in response


@action(2, may_change_voters)
def remove_and_add(r, host):
    is_heard = r.is_whole()
    with r.changing_member(host):
        if leave(r, host) and is_heard and r.choose([False, True], "waits"):
            checks.removal(r.rig, host)
        yield
        if not host.joined_with:  # join does not overwrite an edited file
            host.erase(state=False)
        r.join(host, host.joined_with)
        host.start()


@action(2, may_change_voters, lambda r, host: not r.has_visitor)
def move_to_the_other_cluster_and_back(r, host):
    """The node keeps its state_dir."""
    r.has_visitor = True
    with r.changing_member(host):
        leave(r, host)
        host.erase(state=False)
        host.join(r.rig.other_tokens[host.role])
        host.start()
        checks.nothing_spreads(r.rig, host)
        yield
        checks.nothing_spreads(r.rig, host)
        leave(r, host)
        host.erase(state=False)
        r.join(host)
        host.start()


def other_number(host):
    return ADDRESSES[host.name] + 20 * (host.number == ADDRESSES[host.name])


@action(2, may_stop)
def change_the_address(r, host):
    with r.out_of_service(host):
        r.stop(host) if r.choose([False, True], "stops first") else r.power_off(host)
        host.set_number(other_number(host))
        yield
        host.boot()
        host.start()


@action(2, may_change_voters)
def replace_the_machine(r, host):
    """The new machine has the old name and an empty disk. It gets its settings from a token or from a backup."""
    with r.changing_member(host, keeps_server=True):
        r.power_off(host)
        yield
        host.mac, old_address = host.new_mac(), host.address
        has_backup = r.choose([False, True], "restores the settings")
        host.set_number(r.choose([host.number, other_number(host)], "address"))
        host.boot()
        host.erase(settings=not has_backup)
        if not has_backup:
            r.join(host)
        elif host.address != old_address:  # no member knows the new address, and the listed peers may have moved too
            conf = host.etc / "cluster.conf"
            if (peer := f'"{r.survivors[0].address}"') not in conf.read_text():
                conf.write_text(conf.read_text().replace("= [", f"= [{peer}, ", 1))
                host.joined_with = None
        host.start()


@action(2, lambda r, host: r.is_whole() and not r.has_clone)
def clone(r, host):
    """The original keeps its place if the others can reach it, so a round with a clone has no partition."""
    checks.membership(r.rig)
    copy, r.has_clone = r.rig.spare, True
    copy.role, copy.node, copy.revision = host.role, host.node, host.revision
    shutil.copytree(host.etc, copy.etc)
    shutil.copytree(host.disk / "state", copy.disk / "state", ignore=shutil.ignore_patterns("*.new", "*.tmp"))
    with r.occupying(host):
        started = time.monotonic()
        copy.start()
        checks.clone_is_reported(r.rig, host)
        may_have_won = checks.has_stalled(r.rig, started)
        if may_have_won:
            r.rig.ledger.open(bounds.OVERLAP, begin=started).close()
        yield
        copy.end(r.choose([signal.SIGTERM, signal.SIGKILL], "signal"))
        if may_have_won:
            r.rig.ledger.open(bounds.OVERLAP, begin=started).close()
    copy.stop_application()
    copy.erase()
