"""A byte stream between two sockets in which the receiver checks every byte and measures pauses."""

import random
import socket
import threading
import time

from harness.lab import wait_until

PERIOD = 1_000_003  # a prime, so that no buffer size hides a misplaced segment
PATTERN = random.Random(7).randbytes(PERIOD) * 2
CHUNK = 1 << 18


class Stream:
    """Sends from `source` to `sink` in two threads, until `size` bytes are sent or finish() is called.

    `rate` limits the bytes per second. Clear `reading` to stop the receiver. The stream neither closes its sockets nor
    reads beyond its own bytes.
    """

    def __init__(self, source, sink, size=None, rate=None, reading=True):
        self.source, self.sink, self.size, self.rate = source, sink, size, rate
        self.start = random.Random(sink.getsockname()[1]).randrange(PERIOD)
        self.offered = self.sent = self.received = 0
        self.errors, self.pauses = [], []
        self.changed = threading.Condition()
        self.is_sending = True
        self.reading = threading.Event()
        if reading:
            self.reading.set()
        self.threads = [threading.Thread(target=self.run, args=(f,), daemon=True) for f in (self.send, self.receive)]
        for thread in self.threads:
            thread.start()

    def run(self, function):
        try:
            function()
        except (OSError, AssertionError) as error:
            self.errors.append(error)

    def send(self):
        chunk = min(CHUNK, self.rate // 25) if self.rate else CHUNK
        try:
            while (n := chunk if self.size is None else min(chunk, self.size - self.sent)) > 0:
                with self.changed:
                    self.offered += n
                    self.changed.notify()
                offset = (self.start + self.sent) % PERIOD
                self.source.sendall(memoryview(PATTERN)[offset:offset + n])
                self.sent += n
                if self.rate:
                    time.sleep(n / self.rate)
        finally:
            with self.changed:
                self.is_sending = False
                self.changed.notify()

    def receive(self):
        last = time.monotonic()
        while self.reading.wait():
            with self.changed:
                self.changed.wait_for(lambda: self.offered > self.received or not self.is_sending)
            if self.offered == self.received:
                return
            data = self.sink.recv(min(CHUNK, self.offered - self.received))
            if not data:
                raise ConnectionAbortedError(f"the stream ended after {self.received} bytes")
            assert PATTERN.startswith(data, (self.start + self.received) % PERIOD), f"wrong byte after {self.received}"
            self.received += len(data)
            now = time.monotonic()
            if now - last > 0.05:
                self.pauses.append((now, now - last))
            last = now

    def check(self):
        assert not self.errors, f"{self.errors} after sending {self.sent} and receiving {self.received} bytes"

    def wait_progress(self, more=1, seconds=30):
        """Waits until `more` bytes arrive that have not been sent yet."""
        goal = self.offered + more
        wait_until(lambda: self.errors or self.received >= goal, seconds, "the stream to continue")
        self.check()

    def wait_sent(self):
        """Waits until the sender has written its last byte, which may not have arrived yet."""
        self.threads[0].join()

    def finish(self, seconds=60):
        """Waits until everything has arrived, and returns its size. An unlimited stream stops sending."""
        if self.size is None:
            self.size = 0
        self.reading.set()
        try:
            wait_until(lambda: self.errors or not any(t.is_alive() for t in self.threads), seconds, "the stream")
        except AssertionError:
            self.errors.append(socket.timeout("hang"))
        self.check()
        return self.received

    def longest_pause(self, since=0.0):
        """Returns the seconds of the longest pause that ended after this time.monotonic(). The minimum is 0.05."""
        return max((length for end, length in self.pauses if end >= since), default=0.05)
