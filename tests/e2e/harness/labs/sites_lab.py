"""One aegislb with `sites` on ports 80 and 443, applications that dislike something about a proxy, and curl as the
visitors. nginx plays most applications, with the rule that the real one applies."""

import contextlib
import json
import subprocess
import sys
from string import Template

from harness import actors
from harness.lab import SLOW, Process, wait_until
from harness.labs import endpoints
from harness.labs.mtls_lab import Ca
from harness.peers import packaged_servers

APP, APP_TLS, CDN, SOCKETS, CADDY = range(9101, 9106)
VISITOR, SECOND, THIRD, STRANGER, CDN_SOURCE = (f"127.0.0.{n}" for n in range(7, 12))
OK = 'return 200 "ok";'

NGINX = Template(f"""
daemon off; master_process off; user root root; pid $dir/pid; error_log $dir/error.log;
events {{ }}
http {{
    client_body_temp_path $dir/t1; proxy_temp_path $dir/t2; fastcgi_temp_path $dir/t3;
    uwsgi_temp_path $dir/t4; scgi_temp_path $dir/t5; ssl_certificate $pem; ssl_certificate_key $pem;
    log_format seen '$$http_user_agent|$$request_method|$$request_uri|$$http_cookie$$http_authorization';
    access_log $dir/seen seen; default_type text/html; absolute_redirect off;
    server {{ listen {APP}; listen {APP_TLS} ssl; $rules }}
    server {{
        listen {CDN} ssl; access_log off;
        location / {{
            proxy_pass http://127.0.0.1:80; proxy_bind {CDN_SOURCE}; proxy_set_header Host $$host;
            proxy_set_header X-Forwarded-Proto https; proxy_set_header X-Forwarded-For $$remote_addr;
        }}
    }}
}}
""")

# Serves a page, and accepts WebSockets from the origins in its arguments.
WEBSOCKETS = f"""
import asyncio, http, sys, websockets.legacy.server
async def page(path, headers):
    return None if "Upgrade" in headers else (http.HTTPStatus.OK, [], b"ok")
async def greet(socket):
    socket.transport.close()
async def main():
    async with websockets.legacy.server.serve(greet, "127.0.0.1", {SOCKETS}, origins=sys.argv[1:],
                                              process_request=page):
        await asyncio.Future()
asyncio.run(main())
"""


class SitesLab(actors.Site):
    def __init__(self, namespace, folder):
        super().__init__(None, None, folder)
        self.namespace, self.hosts = namespace, 0
        Ca(folder, "ca").issue("site", "server")
        self.next_host()
        self.balancer = endpoints.Daemon(self, text=self.text())

    def machine(self, name):
        return self.namespace

    def next_host(self):
        self.hosts += 1
        self.host = f"site{self.hosts}.example.test"

    def fill(self, text):
        return text.replace("HOST", self.host).replace("PKI", str(self.folder))

    def text(self, site="", server=f"127.0.0.1:{APP}", host='"HOST"', more="", listeners=""):
        servers = f'servers = ["{server}"]; health = "off";' if server else ""
        return self.fill(f'listeners = ( {{ name = "https"; tls = {{ certificates = ["PKI/site.pem"]; }}; }}\n'
                         f'{listeners} );\n'
                         f'sites = ( {{ host = {host}; {servers} {site} }}\n{more} );')

    def configure(self, **settings):
        self.balancer.write_conf(self.balancer.folder, self.text(**settings))
        reply = self.balancer.ask("reload")
        assert not reply.strip(), reply

    def run(self, name, port, *command):
        """Starts an application, in place of the last one with that name."""
        if name in self.backends:
            self.backends[name].kill()
        self.backends[name] = Process(self.namespace, self.folder / name, *map(str, command))
        wait_until(lambda: packaged_servers.listens(self.namespace, port), 30, name)

    def nginx(self, rules):
        folder = self.folder / "nginx"
        folder.mkdir(exist_ok=True)
        (folder / "seen").write_text("")
        (folder / "conf").write_text(NGINX.substitute(dir=folder, pem=self.folder / "site.pem", rules=self.fill(rules)))
        self.run("nginx", CDN, "nginx", "-p", folder, "-c", folder / "conf")

    def websockets(self, origin):
        self.run("websockets", SOCKETS, sys.executable, "-c", WEBSOCKETS, self.fill(origin))

    def own_requests(self):
        """Returns the method, target and credentials of each request that aegislb itself has sent to nginx."""
        lines = [line.split("|") for line in (self.folder / "nginx/seen").read_text().splitlines()]
        return [tuple(rest) for agent, *rest in lines if agent.startswith("aegislb")]

    def visit(self, url="/", *options, source=VISITOR, times=1, via="", cookies=True):
        """Follows redirects as a browser does, and returns the last status."""
        url = "https://HOST" + url if url.startswith("/") else url
        command = ["curl", "-s", "-m", str(30 * SLOW), "-L", "--max-redirs", "20", *["-b", ""] * cookies,
                   "--noproxy", "*", "--cacert", "PKI/ca.crt", "--interface", source, "-w", r"\n%{http_code}",
                   "--path-as-is", "--connect-to", f"::127.0.0.1:{via}", *options, *[url] * times]
        output = subprocess.run(list(map(self.fill, command)), capture_output=True).stdout
        self.body, _, status = output.decode(errors="replace").rpartition("\n")
        return int(status)

    def open_socket(self, path="/ws", origin="https://HOST", **how):
        return self.visit(path, "--http1.1", "-H", "Connection: Upgrade", "-H", "Upgrade: websocket", "-H",
                          "Sec-WebSocket-Version: 13", "-H", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "-H",
                          f"Origin: {origin}", **how)

    def ctl(self, *words):
        return subprocess.run([actors.AEGISCTL, "-s", self.balancer.socket, *words], capture_output=True, text=True,
                              timeout=60 * SLOW)

    def diagnose(self, path=""):
        report = self.ctl("diagnose", self.host + path).stdout
        print(report)
        return report

    def check(self, path=""):
        return self.ctl("diagnose", "--check", self.host + path).returncode

    def problems(self):
        listed = json.loads(self.balancer.ask("show problems json"))["problems"]
        return [p for p in listed if p["kind"] in ("host_broken", "websockets_refused")]

    def await_problem(self, kind, severity):
        return wait_until(lambda: next((p for p in self.problems() if (p["kind"], p["severity"], p["subject"]) == (
            kind, severity, self.host)), None), 40, f"the {severity} {kind}")


@contextlib.contextmanager
def sites_lab(folder):
    with endpoints.loopback_namespace() as namespace, SitesLab(namespace, folder) as lab:
        yield lab
