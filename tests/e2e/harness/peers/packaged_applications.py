"""One small web application for gunicorn, uvicorn, Node and php-fpm, as packaged.

Each server appends its requests to the file `requests` in its folder, and names itself in the header X-Server.

  ?wait=S           waits for S seconds, outside the lock and the event loop
  ?block=S          then holds the server's only worker, its lock or its event loop for S seconds
  /login?user=U     starts a session on this server
  /page?user=U      401 without that session
  /callback?code=C  400 if any server has seen the code before
  /fail             500
  /video            VIDEO_MIB mebibytes
  /, /api           obey the file `fault`: "slow" blocks / for 3 s, and "hang" or "errors" breaks /api
"""

import contextlib
import http.client
import pathlib

from harness.lab import SLOW, Process, inside
from harness.peers.packaged_servers import program

VIDEO_MIB = 24

PYTHON = """
import contextlib, fcntl, http, os, pathlib, time, urllib.parse

def serve(path, query, agent):
    query = dict(urllib.parse.parse_qsl(query))
    with open("requests", "a") as log:
        log.write(f"{path} {query.get('id', '-')} {agent}\\n")
    fault, status = pathlib.Path("fault").read_text(), 200
    time.sleep(3600 if (path, fault) == ("/api", "hang") else float(query.get("wait", 0)))
    with open("lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if path == "/login":
            pathlib.Path(query["user"]).touch()
        elif path == "/page" and not os.path.exists(query["user"]):
            status = 401
        elif path == "/callback":
            status = 400
            with contextlib.suppress(FileExistsError):
                os.mkdir("../code-" + query["code"])
                status = 200
        elif path == "/fail" or (path, fault) == ("/api", "errors"):
            status = 500
        time.sleep(3 if (path, fault) == ("/", "slow") else float(query.get("block", 0)))
    body = [bytes(1 << 20)] * @MIB@ if path == "/video" else [b"ok"]
    return status, [("X-Server", "@NAME@"), ("Content-Length", str(sum(map(len, body))))], body

def wsgi(environ, start):
    environ["wsgi.input"].read()
    status, headers, body = serve(environ["PATH_INFO"], environ["QUERY_STRING"], environ.get("HTTP_USER_AGENT"))
    start(f"{status} {http.HTTPStatus(status).phrase}", headers)
    return body

async def asgi(scope, receive, send):
    agent = dict(scope["headers"]).get(b"user-agent", b"").decode()
    status, headers, body = serve(scope["path"], scope["query_string"].decode(), agent)
    headers = [(name.encode(), value.encode()) for name, value in headers]
    await send(dict(type="http.response.start", status=status, headers=headers))
    await send(dict(type="http.response.body", body=b"".join(body)))
"""

NODE = """
const fs = require("fs"), sessions = new Set();

const server = require("http").createServer(async (request, response) => {
  const url = new URL(request.url, "http://app"), path = url.pathname, query = Object.fromEntries(url.searchParams);
  fs.appendFileSync("requests", `${path} ${query.id ?? "-"} ${request.headers["user-agent"]}\\n`);
  const fault = fs.readFileSync("fault", "utf8");
  let status = 200;
  if (path == "/api" && fault == "hang") return;
  if (query.wait) await new Promise(resolve => setTimeout(resolve, 1000 * query.wait));
  if (path == "/login") sessions.add(query.user);
  else if (path == "/page" && !sessions.has(query.user)) status = 401;
  else if (path == "/callback") try { fs.mkdirSync("../code-" + query.code); } catch { status = 400; }
  else if (path == "/fail" || path == "/api" && fault == "errors") status = 500;
  const seconds = path == "/" && fault == "slow" ? 3 : query.block ?? 0;
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000 * seconds);
  const body = path == "/video" ? Buffer.alloc(@MIB@ << 20) : "ok";
  response.writeHead(status, {"X-Server": "@NAME@", "Content-Length": body.length}).end(body);
}).listen(@PORT@, "127.0.0.1");
if (process.argv[2]) server.keepAliveTimeout = 1000 * process.argv[2];
"""

# All data is in one PHP session, so the workers share its lock.
PHP = """<?php
$path = strtok($_SERVER["REQUEST_URI"], "?");
file_put_contents("requests", "$path " . ($_GET["id"] ?? "-") . " $_SERVER[HTTP_USER_AGENT]\\n", FILE_APPEND);
$fault = file_get_contents("fault");
time_sleep_until(microtime(true) + 0.001 + ($path == "/api" && $fault == "hang" ? 3600 : $_GET["wait"] ?? 0));
session_id("shared");
session_start(["save_path" => __DIR__, "use_cookies" => 0, "cache_limiter" => ""]);
if ($path == "/login") $_SESSION[$_GET["user"]] = true;
elseif ($path == "/page" && !isset($_SESSION[$_GET["user"]])) http_response_code(401);
elseif ($path == "/callback" && !mkdir("../code-$_GET[code]")) http_response_code(400);
elseif ($path == "/fail" || $path == "/api" && $fault == "errors") http_response_code(500);
usleep((int) (1e6 * ($path == "/" && $fault == "slow" ? 3 : $_GET["block"] ?? 0)));
session_write_close();
$body = $path == "/video" ? str_repeat("x", @MIB@ << 20) : "ok";
header("X-Server: @NAME@");
header("Content-Length: " . strlen($body));
echo $body;
"""

FPM = """
[global]
error_log = @DIR@/output.log
[app]
listen = 127.0.0.2:@PORT@
; With ondemand, a request can wait in the backlog until the next one arrives (PHP bug 69724).
pm = dynamic
pm.start_servers = 8
pm.min_spare_servers = 8
pm.max_spare_servers = 16
pm.max_children = 100
php_admin_flag[display_errors] = off
"""

NGINX = """
daemon off; master_process off; user root root; pid pid; error_log stderr;
events {}
http {
    access_log off; send_timeout 1h; fastcgi_read_timeout 1h; fastcgi_buffering off;
    client_body_temp_path .; fastcgi_temp_path .; proxy_temp_path .; scgi_temp_path .; uwsgi_temp_path .;
    server {
        listen 127.0.0.1:@PORT@;
        location / {
            fastcgi_pass 127.0.0.2:@PORT@;
            fastcgi_param SCRIPT_FILENAME @DIR@/app.php; fastcgi_param REQUEST_METHOD $request_method;
            fastcgi_param REQUEST_URI $request_uri; fastcgi_param QUERY_STRING $query_string;
        }
    }
}
"""

GUNICORN = "gunicorn app:wsgi --bind 127.0.0.1:@PORT@ --timeout 0"
KINDS = {  # the files and the commands
    "gunicorn": ({"app.py": PYTHON}, [GUNICORN]),
    "gunicorn_workers": ({"app.py": PYTHON}, [GUNICORN + " --workers 3"]),
    "gunicorn_threads": ({"app.py": PYTHON}, [GUNICORN + " --threads 100"]),
    "uvicorn": ({"app.py": PYTHON}, ["uvicorn app:asgi --port @PORT@ --lifespan off --no-access-log"]),
    "node": ({"app.js": NODE}, ["node app.js"]),
    "node_long_keepalive": ({"app.js": NODE}, ["node app.js 120"]),
    "php": ({"app.php": PHP, "fpm.conf": FPM, "nginx.conf": NGINX},
            ["php-fpm -n -F -R -y @DIR@/fpm.conf", "nginx -e stderr -p @DIR@ -c nginx.conf"]),
}


def find(name):
    if name == "php-fpm":  # Debian appends the version
        name = max((path.name for path in pathlib.Path("/usr/sbin").glob("php-fpm*")), default=name)
    return program(name, "nodejs" if name == "node" else name.rstrip("0123456789."))


class PackagedApplication:
    """Starts one server. Call it on the test's own thread, because a process dies with the thread that started it."""

    def __init__(self, kind, machine, folder, port):
        def fill(text):
            for key, value in dict(NAME=folder.name, DIR=folder, PORT=port, MIB=VIDEO_MIB).items():
                text = text.replace(f"@{key}@", str(value))
            return text
        self.machine, self.folder, self.port = machine, folder, port
        files, lines = KINDS[kind]
        commands = [[find(name), *words] for name, *words in (fill(line).split() for line in lines)]
        folder.mkdir(parents=True)
        for name, text in {"requests": "", "fault": "", **files}.items():
            (folder / name).write_text(fill(text))
        # The PID namespace ends the workers together with their master.
        self.processes = [Process(machine, folder, "unshare", "--pid", "--kill-child", *command, cwd=folder)
                          for command in commands]

    def is_ready(self):
        assert all(process.running() for process in self.processes), self.processes[0].log()
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60 * SLOW)
        with contextlib.suppress(ConnectionError), inside(self.machine), contextlib.closing(connection):
            connection.request("GET", "/health", headers={"User-Agent": "readiness"})
            return connection.getresponse().status == 200

    def set_fault(self, fault):
        (self.folder / "fault").write_text(fault)

    def requests(self):
        """Returns the path, the id and the user agent of each request so far."""
        return [line.split(" ", 2) for line in (self.folder / "requests").read_text().split("\n")[:-1]]

    def end(self):
        for process in self.processes:
            process.kill()
