"""One site of the distance benchmark: a client, a proxy and a server, with a long line before or behind the proxy."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from forwarding import ask
from harness.lab import DIE_WITH_PARENT, Machine, inside, ip_batch, switch_only
from process import Failure, wait_until

DIRECT, HOST = "direct", "localhost"  # gtlsclient sends this name to a numeric address
ADDRESSES = {"client": "10.10.10.2", "proxy": "10.10.10.10", "node": "10.10.10.11", "server": "10.10.10.50"}
SERVER, VIP = ADDRESSES["server"], "10.10.10.100"

# The server's own windows never limit an upload.
ORIGIN = """daemon off; master_process off; user root; pid pid; events {{}}
http {{ access_log off; client_max_body_size 0; root {files}; keepalive_requests 100000; {temporary}
    server {{ listen 80; listen 443 ssl; ssl_certificate {pem}; ssl_certificate_key {pem}; ssl_protocols TLSv1.3;
        location = /upload {{ root {folder}; dav_methods PUT; }} }}
    server {{ listen 81 http2; http2_body_preread_size 32m; client_body_buffer_size 32m;
        location = /upload {{ root {folder}; dav_methods PUT; }} }} }}"""

AEGISLB = """node = "{name}"; workers = 1; state_dir = "{folder}/{name}";
status = {{ socket = "{folder}/{name}.sock"; }};
listeners = ({{ name = "web"; bind = "*:443"; {listener} }});
backends = ({{ name = "app"; health = {{ type = "none"; }}; servers = ["{server}"]; {backend} }});"""
CLUSTER = 'cluster = {{ bind = "{address}:7946"; keys = "{key}"; profile = "slow"; {more} }};'

HAPROXY = """global
    nbthread 1
    {quic}
defaults
    mode {mode}
    timeout connect 5s
    timeout client 1m
    timeout server 1m
listen web
    {binds}
    server app {server}
"""

NGINX = "{module} daemon off; master_process off; user root; pid proxy.pid; events {{}} {block}"
NGINX_HTTP = """http {{ access_log off; client_max_body_size 0; {temporary}
    upstream app {{ server {server}; keepalive 8; }}
    server {{ listen 443 ssl http2; {quic} ssl_certificate {pem}; ssl_certificate_key {pem}; ssl_protocols TLSv1.3;
        location / {{ {action}://app; proxy_http_version 1.1; proxy_set_header Connection "";
                      proxy_request_buffering off; }} }} }}"""

CADDY = """{{
    admin off
    auto_https off
}}
:443 {{
    tls {pem} {pem}
    reverse_proxy {server}
}}
"""


@dataclass(frozen=True)
class Route:
    """How a request travels. `mode` is http, h2c (to the server), passthrough, mirrored, forwarded or tiers."""
    name: str
    far: str  # "client" or "server"
    mode: str
    protocol: str = "1.1"  # of the client

    def is_passed_through(self) -> bool:
        return self.mode in ("passthrough", "mirrored")

    def server(self) -> str:
        return f"{SERVER}:{443 if self.is_passed_through() else 81 if self.mode == 'h2c' else 80}"


@dataclass(frozen=True)
class Line:
    round_trip_ms: int
    loss: float
    mbit_per_s: int = 200
    seed: int = 0
    queue: float = 1  # in round trips
    jitter: float = 0  # the most extra delay in each direction, in round trips


@dataclass(frozen=True)
class Setup:
    """What all sites share. `programs` has the path of each proxy by its column's name."""
    files: Path
    line: Path
    programs: dict[str, str]
    congestion_control: str


class Site:
    def __init__(self, setup: Setup, route: Route, stack: contextlib.ExitStack):
        self.setup, self.route, self.stack = setup, route, stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=setup.files)))
        self.address, self.port = ADDRESSES["proxy"], 443
        self.machines: dict[str, Any] = {}
        self.values = dict(folder=self.folder, files=setup.files, pem=setup.files / "site.pem", server=route.server(),
                           temporary="".join(f"{kind}_temp_path {self.folder};"
                                             for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")))

    def spawn(self, machine: str, *argv: Any, stdout: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        with inside(self.machines[machine]), open(self.folder / "log", "ab") as log:
            process = self.stack.enter_context(subprocess.Popen(
                [*DIE_WITH_PARENT, *argv], cwd=self.folder, stdout=stdout, stderr=log,
                env={**os.environ, "HOME": str(self.folder)}))
        self.stack.callback(process.kill)
        return process

    def write(self, name: str, template: str, /, **values: Any) -> Path:
        (self.folder / name).write_text(template.format(**{**self.values, **values}))
        return self.folder / name

    def wait(self, condition: Any, what: str) -> None:
        try:
            wait_until(condition, what, 20)
        except Failure as failure:
            raise Failure(f"{failure}: {(self.folder / 'log').read_text()[-600:]}") from None

    def wait_listening(self, machine: str) -> None:
        table = Path(f"/proc/{self.machines[machine].holder.pid}/net")
        self.wait(lambda: any(":01BB 0000" in (table / name).read_text() for name in ("tcp", "tcp6")), machine)

    def wait_vip(self) -> None:
        routes = Path(f"/proc/{self.machines['proxy'].holder.pid}/net/fib_trie")
        self.wait(lambda: VIP in routes.read_text(), "the VIP")
        self.address = VIP

    def connect(self, line: Line) -> None:
        """Creates two switches with the line between them. Fixed hardware addresses save ARP's round trip."""
        names = [name for name in ADDRESSES if name != "node" or self.route.mode in ("forwarded", "tiers")]
        for name in ("switch", *names):
            self.machines[name] = Machine()
            self.stack.callback(self.machines[name].end)
        relay = self.spawn("switch", self.setup.line, "near0", "far0", str(line.mbit_per_s), str(line.round_trip_ms),
                           str(line.loss), str(line.seed), str(line.queue), str(line.jitter), stdout=subprocess.PIPE)
        if not relay.stdout or not relay.stdout.readline():
            raise Failure("the line did not start: it needs root and /dev/net/tun")
        hardware = {address: f"02:00:00:00:00:{int(address.split('.')[3]):02x}" for address in ADDRESSES.values()}
        ports = []
        for name in names:
            is_far = (name == "client") if self.route.far == "client" else name in ("node", "server")
            ports.append(f"link set {name} up master {'far' if is_far else 'near'}")
            with inside(self.machines[name]):
                ip_batch(f"link add eth0 address {hardware[ADDRESSES[name]]} type veth peer name {name} "
                         f"netns {self.machines['switch'].holder.pid}", "link set lo up", "link set eth0 up",
                         f"address add {ADDRESSES[name]}/24 dev eth0 noprefixroute",
                         f"route add 10.10.10.0/24 dev eth0 congctl {self.setup.congestion_control}",
                         *(f"neighbour add {address} lladdr {mac} dev eth0" for address, mac in
                           {**hardware, VIP: hardware[ADDRESSES["proxy"]]}.items()))
        with inside(self.machines["switch"]):
            switch_only()
            ip_batch("link add near up type bridge", "link add far up type bridge",
                     *(f"link set {side}0 up txqueuelen 20000 master {side}" for side in ("near", "far")), *ports)

    def start_nginx(self, machine: str, program: str, conf: Path) -> None:
        self.spawn(machine, program, "-e", "stderr", "-p", self.folder, "-c", conf)

    def start_aegislb(self, program: str, name: str, listener: str, cluster: str = "") -> None:
        template = AEGISLB + (CLUSTER if cluster else "")
        self.spawn(name, program, "-f", self.write(
            f"{name}.conf", template, name=name, listener=listener, address=ADDRESSES[name], more=cluster,
            key=self.setup.files / "key", backend='protocol = "h2c";' if self.route.mode == "h2c" else ""))

    def aegislb(self, program: str) -> None:
        mode, status = self.route.mode, self.folder / "proxy.sock"
        passthrough = 'mode = "passthrough"; default_backend = "app";'
        vips = f'vips = ({{ address = "{VIP}/32"; interface = "eth0"; prefer = "proxy"; preempt_delay = "1s"; }});'

        def http(host: str) -> str:
            return (f'mode = "http"; quic = {self.route.protocol == "3"};'
                    f'routes = ({{ host = "{host}"; backend = "app"; }});'
                    f'tls = {{ certificates = ["{self.values["pem"]}"]; }};')
        if mode == "mirrored":
            self.start_aegislb(program, "proxy", passthrough + "mirror = true;", vips)
            self.wait_vip()
        elif mode == "forwarded":
            self.start_aegislb(program, "proxy", http("other.test"), f'peers = ["{ADDRESSES["node"]}:7946"]; {vips}')
            self.start_aegislb(program, "node", http(HOST), f'peers = ["{ADDRESSES["proxy"]}:7946"]; {vips}')
            self.wait_vip()
            self.wait(lambda: "to node" in ask(status, f"explain {HOST}"), "the other node's announcement")
        else:
            self.start_aegislb(program, "proxy", passthrough if mode == "passthrough" else http(HOST))

    def haproxy(self, program: str) -> None:
        tls, has_quic = f"ssl crt {self.values['pem']}", self.route.protocol == "3"
        binds = "bind :443" if self.route.is_passed_through() else f"bind :443 {tls} alpn h2,http/1.1"
        self.spawn("proxy", program, "-db", "-f", self.write(
            "haproxy.cfg", HAPROXY, mode="tcp" if self.route.is_passed_through() else "http",
            quic="limited-quic" * has_quic, binds=binds + f"\n    bind quic4@:443 {tls} alpn h3" * has_quic,
            server=self.route.server() + " proto h2" * (self.route.mode == "h2c")))

    def nginx(self, program: str) -> None:
        if self.route.is_passed_through():
            modules = os.environ.get("NGINX_MODULES", "/usr/lib/nginx/modules")
            module = f"load_module {modules}/ngx_stream_module.so;"
            block = f"stream {{ server {{ listen 443; proxy_pass {self.route.server()}; }} }}"
        else:
            module, block = "", NGINX_HTTP.format(
                **self.values, quic="listen 443 quic;" * (self.route.protocol == "3"),
                action="grpc_pass grpc" if self.route.mode == "h2c" else "proxy_pass http")
        self.start_nginx("proxy", program, self.write("nginx.conf", NGINX, module=module, block=block))

    def caddy(self, program: str) -> None:
        self.spawn("proxy", program, "run", "--config", self.write(
            "Caddyfile", CADDY, server="h2c://" * (self.route.mode == "h2c") + self.route.server()))

    def start(self, column: str) -> None:
        self.start_nginx("server", shutil.which("nginx") or "nginx", self.write("origin.conf", ORIGIN))
        self.wait_listening("server")
        if column == DIRECT:  # with TLS if a proxy would use TLS on the line
            is_plain = self.route.far == "server" and self.route.mode in ("http", "h2c")
            self.address, self.port = SERVER, 80 if is_plain else 443
        else:
            getattr(self, column, self.aegislb)(self.setup.programs[column])
            self.wait_listening("proxy")


@contextlib.contextmanager
def site(setup: Setup, route: Route, line: Line, column: str) -> Iterator[Site]:
    """Yields a running site. The calling thread is on the client's machine meanwhile."""
    with contextlib.ExitStack() as stack:
        made = Site(setup, route, stack)
        made.connect(line)
        made.start(column)
        with inside(made.machines["client"]):
            yield made
