"""Short forms in a running daemon."""

import contextlib
import http.client
import json
import socket
import subprocess

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import SLOW, free_port, wait_until


@contextlib.contextmanager
def running(folder, text):
    def ask(*words):
        return subprocess.run([AEGISCTL, "-s", folder / "s", *words], capture_output=True, text=True)

    write(folder, text)
    with subprocess.Popen([AEGISLB, "-f", folder / "a.conf"]) as daemon:
        try:
            wait_until(lambda: ask("show", "version").returncode == 0, what="the status socket")
            yield ask
        finally:
            daemon.kill()


def write(folder, text):
    (folder / "a.conf").write_text(f'workers = 1; state_dir = "."; status = {{ socket = "s"; }}; {text}')


def test_a_drain_survives_reordering_the_file_and_adding_a_host(tmp_path):
    def config(step, more=""):
        servers = json.dumps(["127.0.0.1:1", "127.0.0.1:2"][::step])
        routes = [f'{{ host = ["{host}.example"{more.replace("X", host)}]; servers = {servers}; }}'
                  for host in "ab"[::step]]
        return f'listeners = ( {{ name = "web"; mode = "http"; bind = "{bind}"; routes = ({",".join(routes)}); }} );'

    bind = f"127.0.0.1:{free_port()}"
    with running(tmp_path, config(1)) as ask:
        assert ask("drain", "web:a.example/127.0.0.1:1").returncode == 0
        write(tmp_path, config(-1, ', "X.io"'))
        assert ask("reload").returncode == 0
        rows = [line.split() for line in ask("show", "servers", "state").stdout.splitlines()[2:] if line]
        assert len(rows) == 4
        assert [(row[1], row[3]) for row in rows if row[6] != "0"] == [("web:a.example", "127.0.0.1:1")]


def test_in_flight_on_a_listener_counts_all_of_its_routes(tmp_path):
    def send(path):
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 10 * SLOW)))
        connection.request("GET", path)
        return connection

    port = free_port()
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(10 * SLOW)
        stack.enter_context(running(tmp_path, f'''
            listeners = ( {{ mode = "http"; bind = "127.0.0.1:{port}"; in_flight = {{ requests = 1; }};
                             routes = ( {{ path = "/slow"; backend = "app"; }}, {{ respond = {{}}; }} ); }} );
            backends = ( {{ name = "app"; health = {{ type = "none"; }};
                            servers = "127.0.0.1:{server.getsockname()[1]}"; }} );'''))
        slow = send("/slow")
        accepted = stack.enter_context(server.accept()[0])
        assert send("/").getresponse().status == 429
        accepted.recv(4096)
        accepted.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
        assert slow.getresponse().status == 204
        wait_until(lambda: send("/").getresponse().status == 200, what="the slot to be free")


def test_off_is_accepted_and_a_backend_name_lists_its_servers(tmp_path):
    port = free_port()
    with running(tmp_path, f'''listeners = ( {{ mode = "http"; bind = "127.0.0.1:{port}"; tcp_keepalive = "off";
            rate_limit = "off"; in_flight = "off";
            routes = ( {{ path = "/b"; backend = "b"; }},
                {{ respond = {{}}; rate_limit = "off"; in_flight = "off"; }} );
        }} );
        backends = ( {{ name = "b"; servers = ["127.0.0.1:1", "127.0.0.1:2"]; health = "off"; retry_on = "off";
            tcp_keepalive = {{ idle = "off"; }}; }} );''') as ask:
        client = http.client.HTTPConnection("127.0.0.1", port)
        client.request("GET", "/")
        assert client.getresponse().status == 200
        sockets = subprocess.check_output(["ss", "-tnoH", "state", "established", f"sport = :{port}"], text=True)
        assert sockets and "keepalive" not in sockets
        client.close()
        assert ask("show", "stat").stdout.count("no check") == 2
        result = ask("drain", "b")
        assert result.returncode == 1 and result.stderr.endswith("are:\n  b/127.0.0.1:1\n  b/127.0.0.1:2\n")


def test_errors_name_only_keys_that_are_in_the_file(tmp_path):
    site = '{ host = "a.example"; servers = "127.0.0.1:1"; }'
    for text, message in (
            (f'sites = ({site}); listeners = ({{ bind = 443; servers = "127.0.0.1:1"; }});', '"sites" already'),
            (f'sites = ({site}); listeners = ({{ name = "https"; tls = {{ hsts = "1d"; }}; }});', ": sites: needs"),
            (f'sites = ({site}); acme = {{ email = "${{MAIL}}"; agree_tos = true; }};', "variable outside the quotes")):
        write(tmp_path, text)
        errors = subprocess.run([AEGISLB, "-c", "-f", tmp_path / "a.conf"], capture_output=True, text=True).stderr
        assert message in errors and "sites." not in errors
