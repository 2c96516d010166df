"""`aegislb -c` agrees with a real start, and a reload survives a lack of memory."""
import os
import resource
import socket
import subprocess
import urllib.request

import pytest

from harness import lab

AEGISLB = os.environ["AEGISLB"]


def write_config(folder, extra="", status="s.sock"):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    path = folder / "a.conf"
    path.write_text(f'''workers = 1; state_dir = "state"; status = {{ socket = "{status}"; }}; {extra}
        listeners = ({{ name = "l"; mode = "http"; bind = "127.0.0.1:{port}";
                        routes = ({{ respond = {{ body = "first"; }}; }}); }});\n''')
    return path, port


def run(*args, **options):
    return subprocess.run([AEGISLB, *args], capture_output=True, text=True, timeout=60, **options)


@pytest.mark.parametrize("status, extra, cause", [
    ("a.conf", "", "another file is in the way"),
    ("a.conf/s", "", "another file is in the way"),
    ("/nonexistent/" + "s" * 94, "", "too long"),
    ("s.sock", 'log = { target = "logs/"; };', "it is a directory"),
    ("s.sock", 'backends = ({ name = "b"; health = { type = "http"; path = "/#x"; };'
               'servers = ({ name = "s"; address = "127.0.0.1:1"; }); });', "health.path"),
], ids=["socket-is-file", "socket-below-file", "socket-too-long", "log-is-directory", "health-fragment"])
def test_check_rejects_a_file_that_cannot_start(tmp_path, status, extra, cause):
    path, _ = write_config(tmp_path, extra, status)
    result = run("-c", "-f", path)
    assert result.returncode == 78
    assert f"{path}:1: " in result.stderr and cause in result.stderr


def test_check_rejects_a_socket_directory_that_the_user_cannot_write(tmp_path):
    path, _ = write_config(tmp_path, 'user = "nobody";')
    result = run("-c", "-f", path)
    if "cannot become" in result.stderr or os.geteuid() != 0:
        pytest.skip("cannot switch to another user here")
    assert result.returncode == 78 and "status.socket: nobody cannot create" in result.stderr
    assert run("-f", path).returncode == 71


@pytest.mark.parametrize("setting", ['health = { type = "tls"; ca = "file"; };', 'auth = { users = "file"; };'])
def test_a_relative_path_ignores_the_working_directory(tmp_path, setting):
    cwd = tmp_path / "cwd"
    cwd.mkdir()
    (cwd / "file").write_text("neither a certificate nor a user\n")
    subprocess.run("openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -keyout key -out file" if "ca" in setting else
                   "echo ann:$(openssl passwd -5 secret) >file",
                   shell=True, cwd=tmp_path, check=True, capture_output=True)
    path = tmp_path / "a.conf"
    path.write_text(f'state_dir = "."; sites = ( {{ host = "http://a.test"; servers = ["127.0.0.1:1"]; {setting} }} );')
    result = run("-c", "-f", path, cwd=cwd)
    assert result.returncode == 0 and str(cwd) not in result.stderr, result.stderr


@pytest.mark.unsanitized("the sanitizers cannot run under a memory limit")
def test_a_reload_without_enough_memory_is_refused(tmp_path):
    path, port = write_config(tmp_path)
    client = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def reload():
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60)
            s.connect(str(tmp_path / "s.sock"))
            s.sendall(b"reload\n")
            return s.makefile().read()

    def body():
        return client.open(f"http://127.0.0.1:{port}/", timeout=30).read()

    daemon = subprocess.Popen([AEGISLB, "-f", path], preexec_fn=lab.die_with_parent)
    try:
        lab.wait_until((tmp_path / "s.sock").exists)
        reload()
        assert body() == b"first"
        routes = "".join(f'{{ path = "/{i}"; respond = {{}}; }},\n' for i in range(20000))
        path.write_text(path.read_text().replace("first", "second").replace("routes = (", "routes = (" + routes))
        with open(f"/proc/{daemon.pid}/status") as status:
            used = next(int(line.split()[1]) << 10 for line in status if line.startswith("VmData"))
        original = resource.prlimit(daemon.pid, resource.RLIMIT_DATA)
        for spare_mib in (1, 4, 8, 16):
            resource.prlimit(daemon.pid, resource.RLIMIT_DATA, (used + (spare_mib << 20), original[1]))
            assert "memory" in reload()
            assert body() == b"first"
        resource.prlimit(daemon.pid, resource.RLIMIT_DATA, original)
        reload()
        lab.wait_until(lambda: body() == b"second")
    finally:
        daemon.kill()
        daemon.wait()
