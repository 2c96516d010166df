"""Real applications as packaged, each with the settings that it needs behind a proxy.

A starter takes a RealApplication, starts its programs, and returns any further keys of its `sites` entry.
Update checks, telemetry and peer discovery are off.
"""

import importlib.util
import os
import pathlib
import subprocess
import sys

import pytest

from harness.lab import wait_until
from harness.peers import packaged_servers, tiny_model
from harness.peers.packaged_servers import program

USER, PASSWORD = "alice", "correct-horse"


class RealApplication:
    """The ExitStack `stack` ends the programs. `port + 1` is free for a second one."""

    def __init__(self, stack, machine, folder, port):
        self.stack, self.machine, self.folder, self.port = stack, machine, folder, port
        self.host = f"{folder.name}.example.test"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "LANG": "C.UTF-8"}
        folder.mkdir()

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def write(self, name, text):
        (self.folder / name).write_text(text)

    def prepare(self, command, **variables):
        subprocess.run(command.split(), cwd=self.folder, env=self.environment | variables, check=True)

    def serve(self, command, port=None, **variables):
        """The PID namespace ends a program's children together with it."""
        return self.stack.enter_context(packaged_servers.server(
            self.machine, self.folder, port or self.port, "unshare", "--pid", "--kill-child", *command.split(),
            cwd=self.folder, env=self.environment | variables))

    def serve_wsgi(self, name):
        self.serve(f"{program('gunicorn', 'gunicorn')} {name} --bind {self.address} --threads 50")

    def password_file(self):
        self.prepare(f"{program('htpasswd', 'apache2-utils')} -cbB users {USER} {PASSWORD}")
        return self.folder / "users"


def require_module(name):
    if not importlib.util.find_spec(name):
        pytest.skip(f"needs the package python3-{name}")


def code_server(app):
    path = pathlib.Path(program("code-server", "code-server"))
    app.serve(f"{path} --bind-addr {app.address} --disable-telemetry --disable-update-check",
              PASSWORD=PASSWORD, PATH=f"{path.parent}:{os.environ['PATH']}", EXTENSIONS_GALLERY="{}")


def streamlit(app):
    app.write("notebook.py", "import streamlit\nstreamlit.title('Notebook')\n")
    app.serve(f"""{program('streamlit', 'streamlit')} run notebook.py --server.address 127.0.0.1
        --server.port {app.port} --server.headless true --browser.serverAddress {app.host}
        --browser.gatherUsageStats false""")


def prometheus(app):
    """aegislb asks for the password."""
    app.write("prometheus.yml", "")
    process = app.serve(f"""{program('prometheus', 'prometheus')} --config.file prometheus.yml --storage.tsdb.path data
        --web.listen-address {app.address} --web.external-url https://{app.host}/""")
    wait_until(lambda: "ready to receive web requests" in process.log(), 60, "Prometheus")
    return f'auth = {{ users = "{app.password_file()}"; }};'


def alertmanager_with_oauth2_proxy(app):
    """Users sign in with a password file, so the identity provider is never called."""
    login, provider = f"127.0.0.1:{app.port + 1}", "http://127.0.0.1:1"
    app.serve(f"""{program('oauth2-proxy', 'oauth2-proxy')} --http-address {login} --reverse-proxy --set-xauthrequest
        --upstream static://202 --htpasswd-file {app.password_file()} --cookie-secret {"s" * 32} --email-domain *
        --client-id a --client-secret b --provider oidc --skip-oidc-discovery --oidc-issuer-url {provider}
        --login-url {provider} --redeem-url {provider} --oidc-jwks-url {provider}""", port=app.port + 1)
    app.write("alerts.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
    app.serve(f"""{program('prometheus-alertmanager', 'prometheus-alertmanager')} --config.file alerts.yml
        --storage.path data --cluster.listen-address= --web.listen-address {app.address}
        --web.external-url https://{app.host}/""")
    return f"""forward_auth = {{ url = "http://{login}/oauth2/auth"; copy_headers = ["X-Auth-Request-User"]; }};
        error_pages = ( {{ statuses = [401]; redirect = "/oauth2/sign_in?rd={{uri|urlencode}}"; }} );
        paths = ( {{ path = "/oauth2"; servers = ["{login}"]; public = true; }} );"""


def django(app):
    """A new project has only the admin site, and 404 at /."""
    app.prepare(f"{program('django-admin', 'python3-django')} startproject project .")
    with open(app.folder / "project/settings.py", "a") as settings:
        settings.write(f"DEBUG = False\nALLOWED_HOSTS = ['{app.host}']\n"
                       "SECURE_PROXY_SSL_HEADER = ('HTTP_X_FORWARDED_PROTO', 'https')\n")
    app.prepare(f"{sys.executable} manage.py migrate -v 0")
    app.prepare(f"{sys.executable} manage.py createsuperuser --noinput --username {USER} --email a@example.test",
                DJANGO_SUPERUSER_PASSWORD=PASSWORD)
    app.serve_wsgi("project.wsgi")


def etcd(app):
    """An API with 404 at /."""
    app.port = 2379
    app.stack.enter_context(packaged_servers.etcd(app.machine, app.folder))


def engine_io(app):
    """The transport of Socket.IO, with 400 at /. An idle long poll ends with the next ping."""
    require_module("engineio")
    app.write("events.py", "import engineio\nserver = engineio.Server(async_mode='threading', ping_interval=4, "
                           "ping_timeout=600)\napp = engineio.WSGIApp(server, engineio_path='/')\n")
    app.serve_wsgi("events:app")


def httpbin(app):
    require_module("httpbin")
    app.serve_wsgi("httpbin:app")


def radicale(app):
    """A calendar server. It delays the response to a wrong password by about a second."""
    require_module("radicale")
    app.write("users", f"{USER}:{PASSWORD}\n")
    app.write("config", f"[server]\nhosts = {app.address}\n[storage]\nfilesystem_folder = data\n"
                        "[rights]\ntype = owner_only\n"
                        "[auth]\ntype = htpasswd\nhtpasswd_filename = users\nhtpasswd_encryption = plain\n")
    app.serve(f"{sys.executable} -m radicale --config config")


def syncthing(app):
    """Its API key is PASSWORD."""
    path = program("syncthing", "syncthing")
    off = "globalAnnounceEnabled localAnnounceEnabled relaysEnabled natEnabled crashReportingEnabled".split()
    app.write("config.xml", f"""<configuration version="36">
        <gui enabled="true"><address>{app.address}</address><apikey>{PASSWORD}</apikey>
            <insecureSkipHostcheck>true</insecureSkipHostcheck></gui>
        <options><listenAddress>tcp://127.0.0.1:{app.port + 1}</listenAddress><urAccepted>-1</urAccepted>
            <setLowPriority>false</setLowPriority>{"".join(f"<{key}>false</{key}>" for key in off)}</options>
        </configuration>""")
    app.prepare(f"{path} generate --home . --gui-user {USER} --gui-password {PASSWORD}")
    app.serve(f"{path} serve --home . --no-browser --no-upgrade")


def mkdocs(app):
    path = program("mkdocs", "mkdocs")
    app.prepare(f"{path} new -q .")
    app.serve(f"{path} serve --dev-addr {app.address}")


def file_server(app):
    app.serve(f"{program('caddy', 'caddy')} file-server --browse --listen {app.address}")


def ollama(app):
    """Serves the model `tiny`. On loopback, Ollama accepts only local names as the Host."""
    path = program("ollama", "ollama")
    app.serve(f"{path} serve", OLLAMA_HOST=app.address, OLLAMA_NO_CLOUD="1")
    (app.folder / "tiny.gguf").write_bytes(tiny_model.generate())
    app.write("Modelfile", "FROM ./tiny.gguf\nPARAMETER num_thread 1\n")
    app.prepare(f"{path} create tiny", OLLAMA_HOST=app.address)
    return f'rewrite = {{ host = "localhost:{app.port}"; }};'
