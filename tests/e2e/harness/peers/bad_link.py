"""A link that loses, delays, reorders and duplicates TCP packets, for kernels without netem.

Run as a program, it relays frames between two new tap devices: bad_link.py TAP TAP SEED LOSS DELAY_MS [in-order].
The taps have no offloads, so packets have their real size and the receiver verifies their checksums.
"""

import contextlib
import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x2, 0x1000
REORDERED, DUPLICATED = 0.03, 0.01


def open_tap(name):
    fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    return fd


def is_tcp(frame):
    return (frame[12:14], frame[23]) == (b"\x08\x00", 6) or (frame[12:14], frame[20]) == (b"\x86\xdd", 6)


def delays(frame, rng, loss, delay):
    """Returns the delay of each copy of the frame."""
    if not is_tcp(frame):
        return [0]
    copies = 0 if rng.random() < loss else 2 if rng.random() < DUPLICATED else 1
    return [delay * (rng.uniform(1, 5) if rng.random() < REORDERED else 1) for _ in range(copies)]


def relay(a, b, rng, loss, delay):
    queue, order = [], itertools.count()
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        for fd in select.select([a, b], [], [], timeout)[0]:
            with contextlib.suppress(BlockingIOError):
                for _ in range(64):
                    frame = os.read(fd, 2048)
                    for seconds in delays(frame, rng, loss, delay):
                        heapq.heappush(queue, (time.monotonic() + seconds, next(order), a + b - fd, frame))
        while queue and queue[0][0] <= time.monotonic():
            with contextlib.suppress(OSError):  # the tap is not up yet
                os.write(*heapq.heappop(queue)[2:])


if __name__ == "__main__":
    if "in-order" in sys.argv[6:]:
        REORDERED = DUPLICATED = 0
    taps = [open_tap(name) for name in sys.argv[1:3]]
    print("ready", flush=True)
    relay(*taps, random.Random(sys.argv[3]), float(sys.argv[4]), float(sys.argv[5]) / 1000)
