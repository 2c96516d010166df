"""Every way to end a mirrored connection, crossed with TCP options, a bad network and a change of owner.

The seed selects the options, the sizes and the network's faults. AEGISLB_SEEDS=N runs N seeds.
"""

import concurrent.futures
import contextlib
import random
import socket
import time
import traceback

import pytest

from harness.lab import SLOW, wait_until
from harness.labs.cluster.mirror_lab import (EVENTS, PASSTHROUGH, PORT, PORT_TO_IPV6, SEEDS, Bed, forget, is_closed,
                                             reset, sysctl)

IMPATIENT = 7001
LISTENER = f""", {{ name = "impatient"; mode = "tcp"; bind = ["*:{IMPATIENT}"]; default_backend = "app";
    mirror = true; mirror_after = "100ms"; timeouts = {{ idle = "{6 * SLOW:.0f}s"; half_close = "1s"; }}; }}"""


class Case:
    """One connection. `near` is the socket of the side that ends it, and `far` is the other one."""

    def __init__(self, bed, number, ending, side, rng, must_mirror, trickle=True):
        self.bed, self.ending, self.side, self.rng = bed, ending, side, random.Random(rng.random())
        self.client, self.server = tcp_options(rng), tcp_options(rng)
        if must_mirror or rng.random() < 0.8:
            self.server["tcp_timestamps"] |= self.client["tcp_timestamps"]
        self.mirrors = trickle and self.server["tcp_timestamps"] >= self.client["tcp_timestamps"]
        self.mss, ipv6 = rng.choice([0, 0, 536, 1220, 1412]), rng.random() < 0.5
        self.port = IMPATIENT if ending in TIMEOUTS else rng.choice([PORT, PASSTHROUGH, PORT_TO_IPV6 if ipv6 else PORT])
        self.source = f"2001:db8:10::5:{number + 1}" if ipv6 else f"10.10.10.{150 + number}"
        bed.ip("client", f"address add {self.source}/{'64 nodad' if ipv6 else 24} dev eth0")
        sysctl(bed.machine("client"), **self.client)
        sysctl(bed.machine("server"), **self.server)
        self.link = link = bed.open(self.port, ipv6=ipv6, source=(self.source, 0), mss=self.mss)
        sides = [(link.client, link.upload), (link.server, link.download)]
        (self.near, self.send), (self.far, self.reply) = sides if side == "client" else sides[::-1]
        self.opened = time.monotonic()
        self.trickles = [link.upload(rate=5000), link.download(rate=5000)] if trickle else []

    def __repr__(self):
        return (f"{self.ending.__name__} by the {self.side}, {self.link.name} to port {self.port}, MSS {self.mss}, "
                f"client {self.client}, server {self.server}")

    def size(self):
        return self.rng.choice([1, 1000, 30_000, 150_000])

    def keep_alive(self):
        """Makes both peers send probes, without which no TCP recovers from a lost RST."""
        for s in (self.near, self.far):
            s.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in [(socket.TCP_KEEPIDLE, 2), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 100)]:
                s.setsockopt(socket.IPPROTO_TCP, option, value)

    def wait_end(self, s):
        """Waits until the peer sees a FIN or a reset."""
        with contextlib.suppress(ConnectionError):
            assert s.recv(1) == b""
        s.close()

    def wait_reset(self):
        with contextlib.suppress(ConnectionError):
            while self.far.recv(1 << 20):
                pass
        if self.mirrors:  # sockets send a FIN instead, if they have data to deliver
            wait_until(lambda: is_closed(self.far), 30, "the reset")
        self.far.close()

    def finish(self):
        for stream in self.trickles:
            stream.finish()
        self.link.exchange(self.size())
        self.causes = self.ending(self)

    def check_log(self):
        line = self.bed.wait_logged(self.link, 30)
        assert line["cause"] in self.causes, f"cause={line['cause']}"
        for key, count in self.link.counts().items():
            assert self.ending not in ORDERLY or line[key] == count, f"{key} should be {count}: {line}"


def tcp_options(rng):
    """Returns sysctls for the next connection. The largest receive buffer determines the window scale."""
    options = {f"tcp_{name}": int(rng.random() < 0.65) for name in ("timestamps", "sack", "window_scaling", "ecn")}
    return {**options, "tcp_rmem": f"4096 65536 {rng.choice([1 << 17, 6 << 20, 1 << 28])}"}


# Each ending returns the causes that the access log may give.

def close(case):
    stream = case.send(case.size())
    stream.wait_sent()
    case.near.close()
    stream.finish()
    assert case.far.recv(1) == b""
    case.far.close()
    return [f"{case.side}_closed"]


def close_both(case):
    for s in (case.near, case.far):
        s.shutdown(socket.SHUT_WR)
    assert case.near.recv(1) == case.far.recv(1) == b""
    return ["client_closed", "server_closed"]


def half_close(case):
    case.near.shutdown(socket.SHUT_WR)
    assert case.far.recv(1) == b""
    case.reply(case.size()).finish()
    case.far.close()
    assert case.near.recv(1) == b""
    return [f"{case.side}_closed"]


def abort(case):
    reset(case.near)
    case.wait_reset()
    return [f"{case.side}_reset"]


def abort_while_sending(case):
    """If the RST overtakes the data, the balancer learns of it only when both peers reset its probe."""
    case.near.send(bytes(200_000))
    return abort(case) + ["client_reset", "server_reset"] * case.bed.reorders


def close_with_unread_data(case):
    case.far.send(bytes(200_000))
    case.near.recv(1, socket.MSG_PEEK)
    case.near.close()
    case.wait_reset()
    return [f"{case.side}_reset"]


def send_after_close(case):
    case.near.close()
    assert case.far.recv(1) == b""
    with pytest.raises(ConnectionError):
        wait_until(lambda: not case.far.send(b"late"), 30, "the reset")
    return [f"{case.side}_closed", f"{case.side}_reset"]


def crash(case):
    forget(case.near)
    with contextlib.suppress(ConnectionResetError):  # a packet in flight may have caused the reset already
        case.far.send(b"are you there?")
    case.wait_reset()
    return [f"{case.side}_reset"]


def vanish(case):
    ports = f"tcp sport {case.near.getsockname()[1]} tcp dport {case.near.getpeername()[1]}"
    address = f"ip{'6' * (':' in case.source)} saddr {case.source}" if case.side == "client" else ""
    case.bed.run(case.side, "nft", "add table inet t; add chain inet t c { type filter hook output priority 0; }; "
                 f"add rule inet t c {address} {ports} drop")
    forget(case.near)
    case.wait_end(case.far)
    return ["idle_timeout"]


def stay_idle(case):
    case.wait_end(case.near)
    case.wait_end(case.far)
    return ["idle_timeout"]


def stay_half_closed(case):
    case.near.shutdown(socket.SHUT_WR)
    assert case.far.recv(1) == b""
    case.wait_end(case.near)
    return ["half_close_timeout"]


def ban(case):
    case.bed.owner().ask(f"ban {case.source}/{128 if ':' in case.source else 32}")
    case.wait_end(case.near)
    case.wait_end(case.far)
    return ["banned"]


def shut_down(case):
    node = case.bed.owner()
    node.ask(f"shutdown session {node.sessions()[case.link.name]['id']}")
    case.wait_end(case.near)
    case.wait_end(case.far)
    return ["server_shutdown"]


ORDERLY = [close, close_both, half_close, stay_idle, stay_half_closed]
TIMEOUTS = [vanish, stay_idle, stay_half_closed]
BY_A_PEER = [close, half_close, abort, abort_while_sending, close_with_unread_data, send_after_close, crash, vanish,
             stay_half_closed]
ENDINGS = [(ending, side) for ending in BY_A_PEER for side in ("client", "server")]
ENDINGS += [(ending, "client") for ending in (close_both, stay_idle, ban, shut_down)]


def describe(error):
    return "".join(traceback.format_exception(error)[-3:])


def on_all(cases, action):
    """Runs the action for all cases at once, and reports every case that fails."""
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        results = [(case, pool.submit(action, case)) for case in cases]
    failures = [f"{case}:\n{describe(future.exception())}" for case, future in results if future.exception()]
    assert not failures, "\n".join(failures)


def run(bed, seed, lossy, event=None):
    rng = random.Random(f"{seed} {lossy} {event}")
    for name in ("client", "server") if lossy else ():
        bed.spoil_link(name, seed, rng.choice([0.005, 0.02]), rng.choice([1, 3, 10]))
    cases = [Case(bed, n, ending, side, rng, bool(event)) for n, (ending, side) in enumerate(ENDINGS)]
    for case in cases if lossy else ():
        case.keep_alive()
    bed.wait_mirrored(*(case.link for case in cases if case.mirrors), seconds=60)
    if event:
        bed.wait_replicated(len(cases))
        bed.restore(bed.disrupt(event))
        bed.wait_mirrored(*(case.link for case in cases))
    on_all(cases, Case.finish)
    on_all(cases, Case.check_log)
    bed.wait_empty()
    assert [len(bed.logged(case.link)) for case in cases] == [1] * len(cases)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("lossy", [False, True], ids=["clean", "lossy"])
def test_each_kind_of_close_reaches_both_sides(tmp_path, lossy, seed):
    with Bed(tmp_path, two_armed=seed % 2 != lossy, listeners=LISTENER) as bed:
        run(bed, seed, lossy)


@pytest.mark.parametrize("seed", SEEDS)
def test_closes_work_on_a_new_owner(tmp_path, seed):
    with Bed(tmp_path, balancers=2, listeners=LISTENER) as bed:
        run(bed, seed, seed % 3 != 2, EVENTS[seed % len(EVENTS)])


@pytest.mark.parametrize("seed", SEEDS)
def test_closes_work_during_the_switch(tmp_path, seed):
    """The delay makes the switch last long enough for the ending to fall into each of its steps."""
    rng = random.Random(seed)
    endings = [(ending, side) for ending, side in ENDINGS if ending not in TIMEOUTS and ending is not shut_down] * 3

    def end_soon(case):
        time.sleep(max(0, case.opened + case.rng.uniform(0.25, 0.45) - time.monotonic()))
        case.causes = case.ending(case)

    with Bed(tmp_path, mirror='mirror = true; mirror_after = "300ms";') as bed:
        for name in ("client", "server"):
            bed.spoil_link(name, seed, 0, 5)
        with concurrent.futures.ThreadPoolExecutor(len(endings)) as pool:
            futures = {}
            for number, (ending, side) in enumerate(endings):
                case = Case(bed, number, ending, side, rng, True, trickle=False)
                case.keep_alive()
                futures[case] = pool.submit(end_soon, case)
        on_all(futures, lambda case: futures[case].result())
        on_all(futures, Case.check_log)
        bed.wait_empty()
