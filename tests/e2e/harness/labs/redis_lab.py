"""A Redis server, and a balancer that counts its rate limits there."""

import subprocess

from harness.lab import BALANCER, Process, inside, wait_until

ROUTES = """, {{
    name = "web"; mode = "http"; bind = ["*:8443"];
    routes = ( {{ respond = {{ body = "here\\n"; }}; rate_limit = {{ requests = 10; {limit} }}; }},
               {{ path = "/deny"; respond = {{ body = "here\\n"; }}; rate_limit = {{ requests = 10; {limit} on_failure = "deny"; }}; }} );
}}"""
LIMIT = 'per = "600s"; by = "header:X-Key"; store = "redis";'
REDIS = 'redis = {{ address = "{address}"; timeout = "{timeout}"; }};'


class Redis(Process):
    """A Redis beside the balancer, at a port and at a socket."""

    def __init__(self, site, port=6380, *options):
        self.machine, self.port = site.machine("balancer"), port
        folder = site.folder / f"redis-{port}"
        self.socket = folder / "redis.sock"
        super().__init__(self.machine, folder, "redis-server", "--port", str(port), "--unixsocket", str(self.socket),
                         "--save", "", "--dir", str(site.folder), *options)
        site.backends[f"redis-{port}"] = self
        wait_until(lambda: self.ask("ping") == "PONG", what="Redis")

    def ask(self, *words):
        with inside(self.machine):
            return subprocess.run(["redis-cli", "-p", str(self.port), "--raw", *words], capture_output=True, text=True).stdout.strip()


def start(site, address="127.0.0.1:6380", timeout="10s", **changes):
    return site.start_balancer(**{
        "workers": 1, "proxy_protocol": "off", "health": 'type = "none";', "listeners": ROUTES.format(limit=LIMIT),
        "more": REDIS.format(address=address, timeout=timeout), **changes})


def ask(site, key="a", path="", port=8443, times=1):
    """What that many requests were answered, in a row on one connection."""
    url = f"http://{BALANCER}:{port}/{path}"
    answers = site.curl("-w", "%{http_code} ", "-H", f"X-Key: {key}", *["-o", "/dev/null", url] * times)
    return answers.split()
