"""An HTTP/1.1 listener, the servers behind it, and a client for sticky sessions."""

import re

from harness.actors import Process
from harness.lab import BALANCER, wait_until

PORT = 8080
LISTENER = """, {
    name = "web"; mode = "http"; bind = ["*:8080"];
    timeouts = { request = "20s"; idle = "20s"; connect = "5s"; response = "20s"; tunnel = "1h"; };
    routes = (
        { backend = "aegis"; },
        { path = "/old"; redirect = { scheme = "https"; status = 301; }; },
        { path = "/robots.txt"; respond = { body = "User-agent: *\\n"; }; },
        { path = "/health"; respond = { healthy_if = ["aegis"]; }; },
        { path = "/near"; respond = { body = "near\\n"; }; allow = ["10.10.10.0/24"]; },
        { path = "/mine"; redirect = { scheme = "http"; };
          headers = { response_set = ( { name = "Date"; value = "today"; }, { name = "Cache-Control"; value = "private"; } ); }; },
        { path = "/far"; respond = { body = "far\\n"; }; deny = ["10.10.10.0/24"]; },
        { host = ["status.example"]; respond = { status_page = true; }; }
    );
}"""
ONE = '{ name = "aegis-01"; address = "10.10.10.103:80"; }'
TWO = ONE + ', { name = "aegis-02"; address = "10.10.10.104:80"; }'

NGINX_CONF = """
daemon off; master_process off; user root root; pid {dir}/pid; error_log {dir}/error.log;
events {{ worker_connections 4096; }}
http {{
    access_log off; client_max_body_size 1g;
    client_body_temp_path {dir}/t1; proxy_temp_path {dir}/t2; fastcgi_temp_path {dir}/t3; uwsgi_temp_path {dir}/t4; scgi_temp_path {dir}/t5;
    server {{
        listen 80; root {dir}/files;
        location /whoami {{ return 200 "{name} $http_x_forwarded_for $http_x_real_ip $http_host $connection_requests\\n"; }}
        location /said {{ return 200 "said $http_x_forwarded_host $http_forwarded\\n"; }}
        location /files/ {{ alias {dir}/files/; gzip on; gzip_min_length 1; gzip_types *; }}
    }}
}}
"""


class Web(Process):
    """A plain nginx on a machine."""

    def __init__(self, site, name):
        folder = site.folder / f"web-{name}"
        (folder / "files").mkdir(parents=True)
        self.files = folder / "files"
        (folder / "nginx.conf").write_text(NGINX_CONF.format(dir=folder, name=name))
        super().__init__(site.machine(name), folder, "nginx", "-p", str(folder), "-e", str(folder / "error.log"),
                         "-c", str(folder / "nginx.conf"))
        site.backends[name] = self
        wait_until(lambda: (folder / "pid").exists() and (folder / "pid").read_text(), what=f"nginx on {name}")


def start(site, servers=ONE, **changes):
    return site.start_balancer(**{"proxy_protocol": "off", "status": 'http = { bind = ["127.0.0.1:8081"]; };', "health": 'type = "none";', "servers": servers, "listeners": LISTENER, **changes})


def url(path="/", host=BALANCER):
    return f"http://{host}:{PORT}{path}"


class Judge:
    """A server that reads requests as the standard has it, and keeps what it finds odd."""

    def __init__(self):
        self.lines, self.odd = [], []

    def serve(self, s):
        with s, s.makefile("rb") as f:
            while line := f.readline():
                self.lines.append(line)
                fields = self.take_head(f)
                if fields is None or not self.take_body(f, fields):
                    return
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")

    def find(self, what):
        self.odd.append(what)
        return None

    def take_head(self, f):
        fields = {}
        while (line := f.readline()) != b"\r\n":
            if not line.endswith(b"\r\n") or b"\r" in line[:-2] or b"\0" in line:
                return self.find(line)
            name, colon, value = line[:-2].partition(b":")
            if not colon or not re.fullmatch(rb"[!#$%&'*+.^_`|~0-9A-Za-z-]+", name):
                return self.find(line)
            name = name.lower().replace(b"_", b"-")
            if name in (b"content-length", b"transfer-encoding", b"host") and name in fields:
                return self.find(line)
            fields[name] = value.strip()
        if b"content-length" in fields and b"transfer-encoding" in fields:
            return self.find(fields)
        return fields

    def take_body(self, f, fields):
        if b"transfer-encoding" in fields:
            if fields[b"transfer-encoding"] != b"chunked":
                return self.find(fields)
            while True:
                line = f.readline()
                if not re.fullmatch(rb"[0-9a-f]+\r\n", line):
                    return bool(line) and self.find(line)
                if int(line, 16) == 0:
                    break
                f.read(int(line, 16))
                if f.readline() != b"\r\n":
                    return self.find("chunk")
            while (line := f.readline()) != b"\r\n":
                if not line:
                    return False
            return True
        length = fields.get(b"content-length", b"0")
        if not length.isdigit():
            return self.find(fields)
        return len(f.read(int(length))) == int(length)


STICKY = 'sticky = { cookie = "sid"; };'


class Client:
    """A browser, as far as its cookies go."""

    def __init__(self, site, name):
        self.site, self.jar = site, str(site.folder / f"{name}.jar")

    def server(self, port=PORT):
        return self.site.curl("-b", self.jar, "-c", self.jar, f"http://{BALANCER}:{port}/whoami").split()[0]

    def servers(self, times):
        return {self.server() for _ in range(times)}
