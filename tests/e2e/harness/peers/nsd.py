"""NSD, a real authoritative nameserver, with zones that a test can replace."""

import contextlib
import shutil
import signal
import socket
import struct

import pytest

from harness.lab import Process, inside, wait_until


class Nsd(Process):
    """Listens at `resolver`. `zones` maps the name of each zone to its records, which are (name, TTL, type, content).

    The nameserver of each zone is ns.ZONE, with the address `address`.
    """

    def __init__(self, machine, address, folder, zones, port=53):
        if not shutil.which("nsd"):
            pytest.skip("nsd is not installed")
        folder.mkdir(exist_ok=True)
        self.machine, self.folder, self.resolver = machine, folder, f"{address}:{port}"
        self.address, self.port, self.serial = address, port, 2_000_000_000
        (folder / "nsd.conf").write_text(f"""server:
    ip-address: {address}@{port}
    username: ""
    zonesdir: "{folder}"
    database: ""
    pidfile: ""
    zonelistfile: "zone.list"
    xfrdfile: ""
    xfrdir: "{folder}"
    xfrd-reload-timeout: 0
    rrl-ratelimit: 0
    rrl-size: 1000
remote-control:
    control-enable: no
""" + "".join(f'zone:\n    name: "{zone}"\n    zonefile: "{zone}.zone"\n' for zone in zones))
        self.write(zones)
        super().__init__(machine, folder, "nsd", "-d", "-c", str(folder / "nsd.conf"))
        self.await_zones(zones)

    def write(self, zones):
        self.serial += 1
        for zone, records in zones.items():
            lines = [f"{zone}. 3600 SOA ns.{zone}. admin.{zone}. {self.serial} 10000 2400 604800 1800",
                     f"{zone}. 3600 NS ns.{zone}.", f"ns.{zone}. 3600 A {self.address}"]
            for name, ttl, kind, content in records:
                text = content.strip('"')
                data = {"TXT": f'"{text}"', "CNAME": f"{text}.", "NS": f"{text}."}.get(kind, text)
                lines.append(f"{name}. {ttl} {kind} {data}")
            (self.folder / f"{zone}.zone").write_text("\n".join(lines) + "\n")

    def set(self, zones):
        """Returns when the server responds with the new records."""
        self.write(zones)
        self.send(signal.SIGHUP)
        self.await_zones(zones)

    def await_zones(self, zones):
        def is_loaded(zone):
            assert self.running(), self.log()
            with contextlib.suppress(OSError):
                return any(struct.pack("!I", self.serial) in data for data in self.ask(zone, 6, 0.2))
        wait_until(lambda: all(map(is_loaded, zones)), 20, "nsd to load its zones")

    def ask(self, name, kind, seconds=5):
        """Returns the data of the records of this type in the response. The name must not be a CNAME."""
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, kind, 1)
        with inside(self.machine), socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(seconds)
            udp.connect((self.address, self.port))
            udp.send(query)
            response = udp.recv(4096)
        at, found = len(query), []
        for _ in range(int.from_bytes(response[6:8], "big")):  # each owner is a pointer to the question
            size = int.from_bytes(response[at + 10:at + 12], "big")
            found.append(response[at + 12:at + 12 + size])
            at += 12 + size
        return found

    def addresses(self, name):
        return {socket.inet_ntop(family, data) for kind, family in ((1, socket.AF_INET), (28, socket.AF_INET6))
                for data in self.ask(name, kind)}

    def end(self):
        self.send(signal.SIGTERM)  # it then ends its children
        self.exit_status()
