"""Limits hold exactly, lose nothing, and cost next to nothing."""

import contextlib
import re
import select
import time

import pytest

from harness.lab import BALANCER6, SLOW, assert_within, inside, ip, wait_until
from harness.wire import Closed, client_hello, connect, read_all, read_exactly

HELLO = client_hello()


def echo(s):
    with s:
        while data := s.recv(65536):
            s.sendall(data)


def start(site, **changes):
    site.start_recorder(serve=echo)
    return site.start_balancer(**{
        "proxy_protocol": "off", "health": 'type = "none";',
        "servers": '{ name = "aegis-01"; address = "10.10.10.103:443"; }', **changes})


def is_served(s, seconds=0.5):
    """Whether the hello comes back within that time."""
    s.settimeout(seconds * SLOW)
    with contextlib.suppress(OSError, Closed):
        return read_exactly(s, len(HELLO)) == HELLO


def opened(stack, number, **where):
    """That many connections, each with its hello sent, unless it was refused before."""
    connections = [stack.enter_context(connect(**where)) for _ in range(number)]
    for s in connections:
        with contextlib.suppress(ConnectionError):
            s.sendall(HELLO)
    return connections


def turns(balancer):
    """Of the loops of all workers."""
    return int(re.search(r"loops: (\d+)", balancer.ask("show activity"))[1])


def is_refused(s):
    s.settimeout(10 * SLOW)
    try:
        return len(read_all(s)) <= 7
    except ConnectionResetError:
        return True


@pytest.mark.many_workers
def test_beyond_the_limit_of_all_connections_one_waits_and_none_is_lost(site):
    balancer = start(site, limits="connections = 10;")
    with contextlib.ExitStack() as stack:
        first = opened(stack, 10)
        assert all(is_served(s, 10) for s in first)
        late = opened(stack, 3)
        assert not any(is_served(s) for s in late)
        for s in first[:3]:
            s.close()
        assert all(is_served(s, 10) for s in late)
        assert all(s.send(b"x") and read_exactly(s, 1) == b"x" for s in first[3:])
    balancer.wait_log("limits?: .*10")


@pytest.mark.many_workers
def test_the_limit_per_source(site):
    start(site, limits="connections_per_source = 5;")
    with contextlib.ExitStack() as stack:
        first = opened(stack, 5)
        assert all(is_served(s, 10) for s in first)
        assert is_refused(opened(stack, 1)[0])
        assert is_served(opened(stack, 1, address=BALANCER6)[0], 10), "another source"
        first[0].close()
        wait_until(lambda: is_served(opened(stack, 1)[0], 10), what="a place for that source")  # one served late would keep it


def test_an_ipv6_network_of_64_bits_is_one_source(site):
    start(site, limits="connections_per_source = 4;")
    sources = [f"2001:db8:10::{number:x}" for number in range(0x60, 0x66)]
    with inside(site.machine("client")):
        for source in sources:
            ip(f"address replace {source}/64 dev eth0 nodad preferred_lft 0")  # only for who asks for it
    with contextlib.ExitStack() as stack:
        for source in sources[:4]:
            assert is_served(opened(stack, 1, address=BALANCER6, source=source)[0], 10)
        for source in sources[4:]:
            assert is_refused(opened(stack, 1, address=BALANCER6, source=source)[0])


@pytest.mark.many_workers
def test_the_rate_per_source(site):
    start(site, listener='rate_limit = { connections = 10; per = "1s"; burst = 20; by = "source"; };')
    with contextlib.ExitStack() as stack:
        begun = time.monotonic()
        served = sum(bool(is_served(s, 10)) for s in opened(stack, 60))  # one that is refused is closed, and not waited for
        refilled = 10 * (time.monotonic() - begun) + 1
        assert 20 <= served <= 20 + refilled
        wait_until(lambda: is_served(opened(stack, 1)[0]), what="the bucket to fill again")


def test_out_of_descriptors_it_pauses_and_goes_on(site):
    """One line says so, no processor time is burnt, what is open goes on, what waited is served."""
    balancer = start(site, workers=1, timeouts='connect = "60s";', prefix=("prlimit", "--nofile=64:64"))
    with contextlib.ExitStack() as stack:
        # Each sends its hello at once. Clients that are silent for a second are accepted anyway, and they would take
        # the descriptors that the first ones need for their server.
        connections = [opened(stack, 1)[0] for _ in range(60)]
        balancer.wait_log("(?i)descriptors")
        wait_until(lambda: len(select.select(connections, [], [], 0)[0]) >= 8, what="the first to be served")
        served = select.select(connections, [], [], 0)[0]
        assert 8 <= len(served) < 60 and all(is_served(s, 10) for s in served)
        before = balancer.cpu_seconds()
        time.sleep(1)  # the span that is measured
        assert_within(balancer.cpu_seconds() - before, 0.2, "CPU seconds while idle")
        for s in served:
            s.settimeout(10 * SLOW)
            s.sendall(b"x")
            assert read_exactly(s, 1) == b"x"
        assert balancer.running()
        waiting = [s for s in connections if s not in served]
        while served:
            served.pop().close()
        while waiting:  # only about nine fit at a time, so each makes room for another
            for s in wait_until(lambda: select.select(waiting, [], [], 0.1)[0], what="a waiting client to be served"):
                assert is_served(s, 10)
                waiting.remove(s)
                s.close()
    with connect() as s:
        s.sendall(HELLO)
        assert is_served(s, 10)


def test_out_of_descriptors_workers_do_not_wake_each_other(site):
    """Clients are in, and there is no descriptor left for the way to their server."""
    balancer = start(site, workers=2, timeouts='hello = "60s"; connect = "60s";', prefix=("prlimit", "--nofile=100:100"))
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect()) for _ in range(100)]
        for s in connections:
            s.sendall(HELLO[:100])
        balancer.wait_log("accepting paused")
        for s in connections:
            s.sendall(HELLO[100:])
        wait_until(lambda: balancer.ask("show sess").count("state=queue") > 10, what="clients to wait for descriptors")
        before, begun = turns(balancer), time.monotonic()
        time.sleep(1)  # the span that is measured
        assert turns(balancer) - before < 1000 * (time.monotonic() - begun)


def test_out_of_descriptors_the_operator_and_the_checks_still_get_theirs(site):
    balancer = start(site, workers=1, prefix=("prlimit", "--nofile=64:64"), health='type = "tcp"; interval = "200ms";')
    with contextlib.ExitStack() as stack:
        opened(stack, 60)
        balancer.wait_log("(?i)descriptors|too many open files")
        for _ in range(20):
            assert balancer.answers()
            time.sleep(0.05)  # a second in all, in which clients knock at every tick
        assert "cannot run health checks" not in balancer.log()


def test_a_refused_connection_is_closed_not_left(site):
    """Over the rate, the balancer holds nothing for it."""
    balancer = start(site, listener='rate_limit = { connections = 1; per = "60s"; burst = 1; by = "source"; };')
    with contextlib.ExitStack() as stack:
        assert is_served(opened(stack, 1)[0], 10)
        for s in opened(stack, 50):
            assert is_refused(s)
        assert int(balancer.stat("FRONTEND", "scur", "https")) == 1
        assert int(balancer.stat("FRONTEND", "dcon", "https")) == 50
