"""A node and a cluster for the tests of automatic bans and the challenge."""

import contextlib
import http.client
import json
import os
import subprocess
from typing import Any

from harness import actors, town
from harness.lab import BALANCER, SLOW, ip
from harness.labs import middleware_lab

CLIENT = "10.10.10.50"
BACKEND_NODE = """
node = "{name}"; workers = 2; state_dir = "{folder}/state"; limits = {{ graceful_stop = "1s"; }};
status = {{ socket = "{folder}/aegislb.sock"; }};
cluster = {{ name = "aegis"; bind = "{address}:7946"; peers = ["10.10.10.10:7946"]; keys = "{folder}/cluster.key";
             profile = "slow"; }};
listeners = ( {{ name = "web"; mode = "http"; bind = ["*:443"]; {listener}
                 tls = {{ certificates = ( {{ certificate = "{pem}.pem"; key = "{pem}.key"; }} ); }};
                 routes = ( {{ {route} respond = {{ body = "{name}"; }}; }} ); }} );
"""
PROXIES = 'accept_proxy = ["10.10.10.10", "10.10.10.11"];'


def auth() -> str:
    """Returns the setting that admits alice with the password "secret"."""
    digest = subprocess.run(["openssl", "passwd", "-apr1", "secret"], capture_output=True, text=True, check=True)
    return f'auth = {{ entries = ["alice:{digest.stdout.strip()}"]; }};'


def bans(node: Any) -> dict[str, dict[str, Any]]:
    return {ban["address"]: ban for ban in json.loads(node.ask("show bans json"))}


def start(site: actors.Site, routes: str, listener: str = "", more: str = "") -> actors.Balancer:
    """Starts one node that takes the client's address from X-Forwarded-For."""
    middleware_lab.LoopbackServer(site, middleware_lab.APP, middleware_lab.EchoHandler)
    site.balancer = middleware_lab.Balancer(site, text=f"""
        listeners = ( {{ name = "web"; mode = "http"; bind = ["*:80"]; trusted_proxies = ["{CLIENT}", "198.18.0.0/24"];
                         client_address = "header:X-Forwarded-For"; {listener}
                         routes = ( {routes}, {{ host = "app.test"; backend = "app"; }} ); }} {more} );
        backends = ( {{ name = "app"; health = {{ type = "none"; }};
                        servers = ( {{ name = "a"; address = "127.0.0.1:{middleware_lab.APP}"; }} ); }} );""")
    return site.balancer


def request(client: str | None, path: str = "/", headers: dict[str, str] | None = None,
            method: str = "GET") -> dict[str, Any]:
    with contextlib.closing(http.client.HTTPConnection(BALANCER, 80, timeout=20 * SLOW)) as connection:
        forwarded = {"X-Forwarded-For": client} if client else {}
        connection.request(method, path, headers={"Host": "site.test", **forwarded, **(headers or {})})
        response = connection.getresponse()
        return {**middleware_lab.joined(response.headers), "status": response.status, "body": response.read().decode()}


@contextlib.contextmanager
def extra_address(address: str) -> Any:
    """Gives the current machine one more address."""
    ip(f"address add {address} dev eth0" + (" nodad" if ":" in address else ""))
    try:
        yield address.partition("/")[0]
    finally:
        ip(f"address del {address} dev eth0")


class Cluster:
    """Two balancers in front of two backend nodes, which serve `route`."""

    def __init__(self, towns: town.Towns, route: str, listener: str = PROXIES, **balancer: str) -> None:
        self.town = towns.make(balancers=4, vips="", profile="slow", health='type = "none";', **balancer,
                               servers='{ name = "a"; address = "10.10.10.12:443"; },'
                                       '{ name = "b"; address = "10.10.10.13:443"; }')
        self.nodes = list(self.town.nodes.values())
        self.balancers, self.backends = self.nodes[:2], self.nodes[2:]
        for node in self.backends:
            node.write_keys(self.town.keys)
            node.conf.write_text(BACKEND_NODE.format(name=node.name, folder=node.folder, address=node.address,
                                                     route=route, listener=listener,
                                                     pem=towns.authority.folder / "aegis-01"))
            node.write = lambda: None
        self.town.start()

    def curl(self, *arguments: str, balancer: int = 0) -> tuple[str, str]:
        """Returns the status, which is "000" for a refused connection, and the output."""
        result = subprocess.run(
            ["curl", "--silent", "--max-time", str(20 * SLOW), "--cacert", self.town.authority.pem,
             "--resolve", f"aegisagent.ai:443:{self.balancers[balancer].address}", "--write-out", "%{http_code}",
             *arguments, "https://aegisagent.ai/"], capture_output=True, text=True, env={"PATH": os.environ["PATH"]})
        return result.stdout[-3:], result.stdout[:-3]
