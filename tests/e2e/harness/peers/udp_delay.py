"""A UDP relay for one client, which makes a local server look distant."""

import collections
import contextlib
import select
import socket
import threading
import time

SO_RCVBUFFORCE = 33


class UdpDelay(threading.Thread):
    """Listens on `port` of the loopback address, and delays the client's datagrams."""

    def __init__(self, server, seconds):
        super().__init__(daemon=True)
        self.server, self.seconds, self.is_done = server, seconds, False
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with contextlib.suppress(PermissionError):
            self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
        self.socket.bind(("127.0.0.1", 0))
        self.port = self.socket.getsockname()[1]
        self.start()

    def run(self):
        queue, client = collections.deque(), None
        while not self.is_done:
            if select.select([self.socket], [], [], 0.01)[0]:
                data, source = self.socket.recvfrom(2048)
                if source == self.server:
                    self.socket.sendto(data, client)
                else:
                    client = source
                    queue.append((time.monotonic() + self.seconds, data))
            while queue and queue[0][0] <= time.monotonic():
                self.socket.sendto(queue.popleft()[1], self.server)

    def end(self):
        self.is_done = True
        self.join()
        self.socket.close()
