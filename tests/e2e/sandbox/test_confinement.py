"""A worker thread cannot reach programs, files, sockets, processes or secrets that the configuration does not give it.

Every target belongs to the test.
"""

import contextlib
import ctypes
import errno
import os
import select
import shutil
import socket
import ssl
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import denials
from harness.actors import AEGISLB
from harness.lab import SANITIZED, Process, libc, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.cluster.acme_cluster import CA_ADDRESS
from harness.labs.sandbox_lab import HOOK_TOKEN, probed_node, write_file  # noqa: F401
from harness.peers import docker_mock
from harness.peers.cloudflare import Cloudflare
from harness.peers.threaded_server import CallbackServer
from harness.processes import is_confined, keeper_of

HOST = "rbnk.uk"  # the certificate in the folder does not cover it
DNS_TOKEN = "dns-token-7be04c1d92f6a8350e1b47c9d2a6f083"
CONTAINER_ENV, CONTAINER_COMMAND = "container-env-8d41c07be2", "container-command-63aa90f1"
# PR_SET_PTRACER_ANY keeps Yama from denying what the test expects the sandbox to deny.
BYSTANDER = """import ctypes, signal
ctypes.CDLL(None).prctl(0x59616d61, ctypes.c_long(-1))
print(hex(id(None)), flush=True)
signal.pause()"""


class Docker(docker_mock.Docker):
    """Each container has secrets in its environment and in its command."""

    def document(self, path, query):
        status, document = super().document(path, query)
        if path == "/containers/json":
            document = [entry | {"Command": f"app --password {CONTAINER_COMMAND}"} for entry in document]
        elif "Config" in document:
            document["Args"] = ["--password", CONTAINER_COMMAND]
            document["Config"] |= {"Env": [f"DATABASE_PASSWORD={CONTAINER_ENV}"], "Cmd": ["app", *document["Args"]]}
        return status, document


@pytest.fixture
def services(node, request):
    """Configures the node for Docker and for DNS-01. The DNS token is inside the certificate folder."""
    def started(server):
        request.addfinalizer(server.end)
        return server

    ca = started(Pebble(node.town.machine("client"), CA_ADDRESS, node.town.folder / "pebble", bad_nonces=0))
    cloudflare = started(Cloudflare(node.machine, ca.dns, [HOST]))
    cloudflare.token = DNS_TOKEN
    docker = started(Docker(node.folder / "docker.sock"))
    started(CallbackServer(node.machine, "127.0.0.1", 8000, lambda *_: (200, {}, b"container")))
    token = write_file(node.certs_folder / "dns.token", DNS_TOKEN + "\n")
    node.write_certificate(node.certs_folder / "site.pem")
    node.changes["listeners"] = f""", {{ name = "secure"; mode = "http"; bind = "*:443";
        tls = {{ acme = true; certificates = ["{node.certs_folder}"]; }};
        routes = ( {{ host = "{HOST}"; respond = {{}}; }} ); }}"""
    node.template += f"""discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "web"; }}; }};
        acme = {{ agree_tos = true; directory = "{ca.directory}"; ca = "{ca.ca_file}"; challenge = "dns-01";
                  dns = {{ provider = "cloudflare"; token_file = "{token}"; api_url = "{cloudflare.url}";
                           nameservers = "{ca.dns.resolver}"; propagation_delay = 0; }}; }};"""
    return SimpleNamespace(ca=ca, docker=docker, token=token)


def use_labels_certificates_and_hook(node, services, container):
    # A name in a URL makes the node inspect the containers.
    services.docker.come(container, 8000, **{
        f"http.routers.{container}.rule": f"Host(`{container}.example`)",
        f"http.services.{container}.loadbalancer.server.url": f"http://{container}:8000"})
    wait_until(lambda: node.get(f"{container}.example") == "container", 30, "the container's route")
    node.wait_state("valid")
    trust = ssl.create_default_context(cafile=services.ca.root())
    before = node.served(HOST, trust)
    node.ask(f"renew {HOST}")
    wait_until(lambda: node.served(HOST, trust) != before, 60, "a new certificate")
    node.run_hook()


def file_attempts(node, token):
    folder, certs, state = node.folder, node.certs_folder, node.folder / "state"
    unnamed = write_file(folder / "unnamed")
    return {
        "read the token": ("read", token),
        "read the token through the certificate folder's parent": ("read", certs / "../certs" / token.name),
        "read the token through the state directory's parent": ("read", state / "../certs" / token.name),
        "read the token through /proc": ("read", f"/proc/self/root{token}"),
        "link the token into the state directory": ("link", token, state / "traffic.json"),
        "read the hook": ("read", node.hook),
        "write the hook": ("write", node.hook),
        "write the configuration": ("write", node.conf),
        "write a certificate": ("write", certs / "site.pem"),
        "create a file in the certificate folder": ("create", certs / "new"),
        "create a dot file in the state directory": ("create", state / ".profile"),
        "read": ("read", unnamed),
        "read through the certificate folder's parent": ("read", certs / "../unnamed"),
        "openat2": ("openat2", unnamed),
        "write": ("write", unnamed),
        "chmod": ("chmod", unnamed),
        "create": ("create", folder / "created"),
        "rename": ("rename", write_file(folder / "old"), folder / "renamed"),
        "rename into the state directory": ("rename", write_file(folder / "outside"), state / "state.json"),
        "symlink": ("symlink", unnamed, state / "link"),
        "unlink": ("unlink", write_file(folder / "removed")),
    }


def process_attempts(node):
    # The kernel would protect a process that has more capabilities than the daemon.
    other = Process(node.machine, node.town.folder / "bystander", "setpriv", "--bounding-set=-all", "--inh-caps=-all",
                    sys.executable, "-I", "-c", BYSTANDER)
    node.town.others.append(other)
    address = wait_until(other.log, 30, "the other process")
    return {
        "exec": ("exec", write_file(node.folder / "empty", mode=0o755)),
        "fork": ("fork",),
        "signal through a terminal": ("O_ASYNC",),
        "spawn": ("spawn", write_file(node.folder / "program", '#!/bin/sh\n: >"$0.ran"\n', 0o755)),
        "read an environment": ("read", f"/proc/{other.pid}/environ"),
        **{name: (name, other.pid, address) for name in ("kill", "tgkill", "F_SETOWN", "process_vm_readv", "ptrace")},
    }


def has_io_uring():
    return libc.syscall(425, 0, None) < 0 and ctypes.get_errno() not in (errno.EPERM, errno.ENOSYS)


@pytest.mark.parametrize("sandbox", [pytest.param(True, marks=pytest.mark.sandbox_denials), False],
                         ids=["denied", "allowed-without-the-sandbox"])
def test_forbidden_actions(node, services, sandbox):
    node.start(top="" if sandbox else "sandbox = false;").wait_state("valid")
    assert node.attempt("read", node.certs_folder / "site.pem") == "ok"
    assert node.attempt("read", node.folder / "missing") == "ENOENT"
    assert not node.sandbox_problems()

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
        receiver.bind(path := str(node.folder / "datagrams"))
        attempts = {"connect to Docker": ("connect", services.docker.path),
                    "send": ("send", path), "send from a socket pair": ("send_from_pair", path),
                    **({"io_uring": ("io_uring",)} if has_io_uring() else {}),
                    **file_attempts(node, services.token), **process_attempts(node)}
        results = {name: node.attempt(*words) for name, words in attempts.items()}
        errors = {"io_uring": "ENOSYS", "openat2": "ENOSYS"}
        assert results == {name: errors.get(name, "EPERM") if sandbox else "ok" for name in attempts}
        # The sandbox substitutes an IPv4 socket here, so the error is the kernel's.
        assert (node.attempt("send_cloexec", path) == "ok") != sandbox
        assert bool(select.select([receiver], [], [], 0)[0]) != sandbox
    for name in ("created", "renamed", "program.ran", "state/.profile", "state/link"):
        assert (node.folder / name).exists() != sandbox, name

    use_labels_certificates_and_hook(node, services, "app1")
    wait_until(lambda: ("sandbox_denied" in node.sandbox_problems()) == sandbox, what="the problem")
    assert is_confined(node.pid) == sandbox


@pytest.mark.sandbox_denials
@pytest.mark.parametrize("mode", ["root", pytest.param("user", marks=pytest.mark.real_root),
                                  pytest.param("rootless", marks=pytest.mark.real_root)])
def test_a_worker_is_confined_without_any_setting(node, tmp_path, mode):
    unnamed = write_file(node.folder / "unnamed", mode=0o644)
    node.write(top='user = "nobody"; group = "nogroup";' * (mode == "user"))
    if mode != "root":
        node.program = shutil.copy(node.program, node.folder)
        for folder in (node.town.folder, tmp_path, *tmp_path.parents[:2]):
            folder.chmod(folder.stat().st_mode | 0o011)
        for path in (node.folder, *node.folder.rglob("*")):
            shutil.chown(path, "nobody", "nogroup")
    as_nobody = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=keep")
    node.start(prefix=as_nobody * (mode == "rootless"))
    assert node.attempt("read", unnamed) == "EPERM"
    node.wait_line(f"warning.*sandbox: denied .*{unnamed}")
    wait_until(lambda: "sandbox_denied" in node.sandbox_problems(), what="the problem")
    node.upgrade()
    assert node.attempt("read", unnamed) == "EPERM" and is_confined(node.pid)
    assert node.run_hook() == keeper_of(node.pid) and node.get() == "hello"


@pytest.mark.sandbox_denials
@pytest.mark.parametrize("form", ["text", "json"])
def test_a_denial_just_before_the_exit_is_logged_as_the_harness_expects(node, form):
    node.start(top=f'log = {{ format = "{form}"; }};')
    assert node.attempt("read", write_file(node.folder / "unnamed")) == "EPERM"
    node.end()
    line, = denials.lines_in(node.log())
    assert "unnamed" in line and str(node.path) in denials.logs_in(node.town.folder.parent)


def test_a_worker_cannot_create_a_socket_file(node):
    if "Seccomp:\t0" not in Path("/proc/self/status").read_text() or libc.syscall(444, None, 0, 1) < 1:
        pytest.skip("needs Landlock, and no outer filter")
    assert node.start().attempt("bind", node.folder / "s") == "EACCES"
    node.upgrade()
    assert node.attempt("bind", node.folder / "s") == "EACCES" and not (node.folder / "s").exists()


def test_inherited_descriptors_are_closed(node):
    node.start(prefix=("sh", "-c", 'exec "$@" 9<"$0"', left_open := write_file(node.folder / "left-open")))
    assert os.path.realpath(f"/proc/{keeper_of(node.pid)}/fd/9") == str(left_open)
    assert os.path.realpath(f"/proc/{node.pid}/fd/9") != str(left_open)


def found_in_memory(pid, strings):
    """Returns the strings that are in the process's writable memory. That includes its initial environment."""
    found = set()
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for span, permissions, *_ in map(str.split, Path(f"/proc/{pid}/maps").read_text().splitlines()):
            start, end = (int(number, 16) for number in span.split("-"))
            if permissions.startswith("rw") and end - start < 200 << 20:  # a sanitizer's shadow memory is larger
                with contextlib.suppress(OSError):
                    data = os.pread(memory.fileno(), end - start, start)
                    found.update(string for string in strings if string.encode() in data)
    return found


def test_secrets_stay_out_of_the_serving_process(node, services):
    def check(container):
        use_labels_certificates_and_hook(node, services, container)
        assert any(container in path for path in services.docker.asked), "the container was not inspected"
        label = f"{container}.example"  # shows that the search works
        # free() overwrites the first 16 bytes of a block.
        secrets = [secret[-12:] for secret in (HOOK_TOKEN, DNS_TOKEN, CONTAINER_ENV, CONTAINER_COMMAND)]
        if SANITIZED:  # its runtime keeps a copy of the environment
            secrets.remove(HOOK_TOKEN[-12:])
        assert found_in_memory(node.pid, [label, *secrets]) == {label}
        assert b"HOOK_TOKEN" not in Path(f"/proc/{node.pid}/environ").read_bytes()

    node.start()
    check("app1")
    node.upgrade()
    node.reload()
    check("app2")


def test_a_preloaded_librarys_thread_is_reported(node):
    if b"libtsan" in Path(AEGISLB).read_bytes():
        pytest.skip("ThreadSanitizer allows no new thread after a process with threads has forked")
    node.start(prefix=("env", "PROBE_THREAD=1"))
    assert wait_until(node.sandbox_problems, what="the notice") == {"sandbox_unavailable": "notice"}
    [thread] = [task.name for task in Path(f"/proc/{node.pid}/task").iterdir()
                if f"thread {task.name} has no" in node.ask("show problems")]
    assert int(thread) != node.pid and node.get() == "hello"
