"""One small application for each of several frameworks, with the pages /admin and /admin/users.

The frameworks' own routers decide which paths lead to a page. Each page responds with its name and with the target
that the server got, as JSON. All other paths lead to the page "open".
"""

import contextlib
import os
import pathlib

import pytest

from harness.labs.mtls_lab import unused_port
from harness.peers.packaged_applications import find
from harness.peers.packaged_servers import program, server

EXPRESS = """
const app = require("express")();
const page = name => (request, response) => response.json({page: name, target: request.originalUrl});
app.get("/admin", page("admin"));
app.get("/admin/users", page("users"));
app.use(page("open"));
app.listen(PORT, "127.0.0.1");
"""
RAILS = """
require "action_dispatch"
require "action_controller"
require "json"
require "rack/handler/webrick"
page = ->(name) { ->(env) { [200, {}, [{page: name, target: env["REQUEST_URI"].sub(%r{^\\w+://[^/]*}, "")}.to_json]] } }
routes = ActionDispatch::Routing::RouteSet.new
routes.draw do
  get "/admin", to: page["admin"]
  get "/admin/users", to: page["users"]
  get "/(*rest)", to: page["open"]
end
Rack::Handler::WEBrick.run(routes, Host: "127.0.0.1", Port: PORT, AccessLog: [],
                           AcceptCallback: ->(socket) { socket.setsockopt(:TCP, :NODELAY, 1) })
"""
DJANGO = """
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import JsonResponse
from django.urls import path, re_path
def page(name):
    return lambda request: JsonResponse({"page": name, "target": request.META["RAW_URI"]})
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test")
urlpatterns = [path("admin/", page("admin")), path("admin/users/", page("users")), re_path("", page("open"))]
application = get_wsgi_application()
"""
FLASK = """
from flask import Flask, request
def page(name):
    return lambda *_: {"page": name, "target": request.environ["RAW_URI"]}
application = Flask(__name__)
application.add_url_rule("/admin", "admin", page("admin"), strict_slashes=False)
application.add_url_rule("/admin/users", "users", page("users"))
application.register_error_handler(404, page("open"))
"""
PHP = "<?php echo json_encode(['page' => %s ?? 'open', 'target' => $_SERVER['REQUEST_URI']]);"
SCRIPTS = {
    "multiviews/admin.php": PHP % "['' => 'admin', '/' => 'admin', '/users' => 'users'][$_SERVER['PATH_INFO'] ?? '']",
    "multiviews/index.php": PHP % "null",
    # Like Symfony and Laravel, it routes by what follows the script's name, or else by the whole path.
    "front/index.php": PHP % ("['/admin' => 'admin', '/admin/users' => 'users']"
                              "[$_SERVER['PATH_INFO'] ?? rawurldecode($_SERVER['REQUEST_URI'])]"),
}
FPM = """
[global]
error_log = /dev/stderr
[pages]
listen = 127.0.0.1:{php}
pm = static
pm.max_children = 1
"""
MODULES = pathlib.Path("/usr/lib/apache2/modules")
APACHE = """
ServerName localhost
PidFile pid
ErrorLog /dev/stderr
TypesConfig /dev/null
AddType application/x-httpd-php .php
DirectoryIndex index.php
FallbackResource /index.php
<FilesMatch "\\.php$">
    SetHandler proxy:fcgi://127.0.0.1:{php}
</FilesMatch>
Listen 127.0.0.1:{multiviews}
Listen 127.0.0.1:{front}
<VirtualHost 127.0.0.1:{multiviews}>
    DocumentRoot multiviews
    Options MultiViews FollowSymLinks
</VirtualHost>
<VirtualHost 127.0.0.1:{front}>
    DocumentRoot front
</VirtualHost>
"""
PACKAGED = ["share/nodejs/express", "lib/python3/dist-packages/django", "lib/python3/dist-packages/flask",
            "share/rubygems-integration/all/gems/actionpack-*", "share/rubygems-integration/all/gems/webrick-*"]


@contextlib.contextmanager
def admin_applications(machine, folder):
    """Yields the applications' ports on loopback, by name. Skips the test if a package is missing."""
    if not all(any(pathlib.Path("/usr").glob(pattern)) for pattern in PACKAGED):
        pytest.skip("needs Express, Rails, Django and Flask: sh contrib/packages test servers")
    ports = {name: unused_port() for name in ("express", "rails", "django", "flask", "multiviews", "front", "php")}
    modules = "".join(f"LoadModule {name}_module {MODULES}/mod_{name}.so\n"
                      for name in "mpm_event authz_core dir mime negotiation proxy proxy_fcgi".split())
    files = {"express/app.js": EXPRESS.replace("PORT", str(ports["express"])),
             "rails/app.rb": RAILS.replace("PORT", str(ports["rails"])),
             "django/app.py": DJANGO, "flask/app.py": FLASK, "php/fpm.conf": FPM.format(**ports),
             "apache/apache.conf": modules + APACHE.format(**ports),
             **{f"apache/{name}": text for name, text in SCRIPTS.items()}}
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    with contextlib.ExitStack() as stack:
        def start(name, port, *command, **options):
            # The PID namespace ends the workers with their master.
            stack.enter_context(server(machine, folder / name, port, "unshare", "--pid", "--kill-child", *command,
                                       cwd=folder / name, **options))

        start("express", ports["express"], find("node"), "app.js", env={**os.environ, "NODE_PATH": "/usr/share/nodejs"})
        start("rails", ports["rails"], find("ruby"), "app.rb")
        for name in "django", "flask":
            start(name, ports[name], find("gunicorn"), "-b", f"127.0.0.1:{ports[name]}", "app")
        start("php", ports.pop("php"), find("php-fpm"), "-F", "-R", "-y", "fpm.conf")
        start("apache", ports["front"], program("apache2", "apache2-bin"), "-d", folder / "apache", "-f", "apache.conf",
              "-DFOREGROUND")
        yield ports
