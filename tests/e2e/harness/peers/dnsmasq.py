"""A real DNS server whose records a test can change."""

import signal

from harness.lab import Process, wait_until


class Dnsmasq(Process):
    """Serves the domain `test` on port 5353."""

    def __init__(self, owner, machine, *options, ttl=1, **names):
        folder = owner.folder / f"dns{len(owner.others)}"
        folder.mkdir()
        self.hosts = folder / "hosts"
        self.write(names)
        super().__init__(owner.machine(machine), folder, "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
                         "--no-resolv", "--no-hosts", "--local=/#/", "--port=5353", f"--local-ttl={ttl}",
                         f"--addn-hosts={self.hosts}", *options)
        owner.others.append(self)
        wait_until(lambda: f"read {self.hosts}" in self.log(), what="dnsmasq")

    def write(self, names):
        self.hosts.write_text("".join(f"{ip} {name}.test\n" for name, ips in names.items() for ip in ips))

    def set(self, **names):
        reads = self.log().count(f"read {self.hosts}")
        self.write(names)
        self.send(signal.SIGHUP)
        wait_until(lambda: self.log().count(f"read {self.hosts}") > reads, what="dnsmasq to reload")

    def end(self):
        self.kill()
