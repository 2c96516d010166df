"""A long-distance link that delays and loses IP packets, and on request loses all of them for a while.

With `python3 -m`, it relays frames between two new tap devices. The arguments are TAP TAP SEED LOSS DELAY_MS SOCKET.
A datagram to the UNIX socket has the seconds of a gap. The relay ends the gap itself, so a busy test cannot stretch it.
"""

import collections
import contextlib
import os
import random
import select
import socket
import sys
import time

from harness.peers.bad_link import open_tap

ARP = b"\x08\x06"  # a real machine asks only for its router, which is before the link


def relay(a, b, control, rng, loss, delay):
    queue, gap_ends = collections.deque(), 0
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        for fd in select.select([control, a, b], [], [], timeout)[0]:
            if fd is control:
                gap_ends = time.monotonic() + float(control.recv(64))
                continue
            with contextlib.suppress(BlockingIOError):
                for _ in range(64):
                    frame = os.read(fd, 2048)
                    if frame[12:14] == ARP or (time.monotonic() >= gap_ends and rng.random() >= loss):
                        queue.append((time.monotonic() + delay, a + b - fd, frame))
        while queue and queue[0][0] <= time.monotonic():
            with contextlib.suppress(OSError):  # the tap is not up yet
                os.write(*queue.popleft()[1:])


if __name__ == "__main__":
    taps = [open_tap(name) for name in sys.argv[1:3]]
    commands = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    commands.bind(sys.argv[6])
    print("ready", flush=True)
    relay(*taps, commands, random.Random(sys.argv[3]), float(sys.argv[4]), float(sys.argv[5]) / 1000)
