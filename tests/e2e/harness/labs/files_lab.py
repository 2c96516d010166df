"""Folders for `files`, the nodes that serve them, and a probe that runs inside aegislb-files (folder_probe.c)."""

import collections
import contextlib
import errno
import http.client
import json
import os
import re
import socket
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW, libc, wait_until
from harness.labs import endpoints, h3_lab
from harness.labs.cluster.acme_cluster import CLUSTER, Member
from harness.processes import keeper_of, statuses, successors

PROTOCOLS = ["h1", "h2", "h3"]
MODIFIED, MODIFIED_TEXT = 1_700_000_000, "Tue, 14 Nov 2023 22:13:20 GMT"
Response = collections.namedtuple("Response", "status headers body")
PORT = 8080
BUILD = Path(AEGISLB).parent
BIG_BYTES = 32 << 20  # more than all buffers between the helper and the client hold
CONF = """
node = "$name"; workers = 1; state_dir = "$dir/state"; limits = { graceful_stop = "60s"; };
status = { socket = "$dir/aegislb.sock"; };
listeners = ( { name = "web"; mode = "http"; bind = "*:8080";
                routes = ( { host = "other.example"; respond = { body = "other"; }; } $routes ); } );
$top
"""
WRAPPER = """#!/bin/sh
LD_PRELOAD={probe} ASAN_OPTIONS=verify_asan_link_order=0 exec {helper} "$@"
"""


def route(folder, name="www", keys=""):
    return f', {{ host = "{name}.example"; files = "{folder}"; {keys} }}'


def make_folder(path, text="hello"):
    """Creates a public folder with index.html and the sparse file `big`."""
    path.mkdir(parents=True)
    (path / "index.html").write_text(text)
    with open(path / "big", "wb") as big:
        big.seek(BIG_BYTES - 3)
        big.write(b"end")
    for entry in (path, *path.iterdir()):
        entry.chmod(0o755 if entry.is_dir() else 0o644)
    return path


def has_landlock():
    return libc.syscall(444, None, 0, 1) > 0  # asks landlock_create_ruleset() for the version


def compile_probe(library):
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("folder_probe.c")], check=True)
    library.chmod(0o755)
    return library


class Client:
    def __init__(self, address):
        self.address = address

    @contextlib.contextmanager
    def request(self, path="/", name="www", **headers):
        with contextlib.closing(http.client.HTTPConnection(self.address, PORT, 30 * SLOW)) as connection:
            connection.request("GET", path, headers={"Host": f"{name}.example", **headers})
            yield connection.getresponse()

    def get(self, path="/", name="www", **headers):
        """Returns the body, or the status if it is not 200."""
        with self.request(path, name, **headers) as response:
            return response.read().decode() if response.status == 200 else response.status

    def send_request(self, name="www"):
        s = socket.create_connection((self.address, PORT), 30 * SLOW)
        s.sendall(f"GET / HTTP/1.1\r\nHost: {name}.example\r\nConnection: close\r\n\r\n".encode())
        return s

    @contextlib.contextmanager
    def download(self):
        """A download begins before the block, pauses during it, and must then complete."""
        with self.request("/big") as response:
            assert response.status == 200
            yield
            body = response.read()
            assert (len(body), body[-3:]) == (BIG_BYTES, b"end")

    def attempt(self, action, argument="-"):
        """Returns "ok" or the name of the error that the helper with the probe gets."""
        return errno.errorcode.get(int(self.get(**{"If-Probe": f"{action} {argument}"})), "ok")

    def check_confinement(self, folder, secrets, daemon, with_landlock):
        """`secrets` are paths that the helper's user may read."""
        page = f"{folder}/index.html"
        assert self.attempt("read", page) == self.attempt("read", folder) == "ok"
        for secret in secrets:
            assert self.attempt("read", secret) == ("EACCES" if with_landlock else "ok"), secret
        if with_landlock:
            assert self.attempt("read", f"/proc/{daemon}/mem") == "EACCES"
        for call in (("write", page), ("truncate", page), ("unlink", page), ("create", f"{folder}/new"),
                     *(("socket", int(family)) for family in (socket.AF_INET, socket.AF_INET6, socket.AF_UNIX)),
                     ("kill", daemon), ("F_SETOWN", daemon), ("fork",), ("exec", "/bin/true")):
            assert self.attempt(*call) == "EPERM", call
        assert self.get() == "hello"


class FolderNode(Member, Client):
    """Serves the folder `www` as www.example. `pid` follows hot upgrades."""

    def __init__(self, town, name, stack):
        super().__init__(SimpleNamespace(town=town), name, CONF + CLUSTER * (len(town.names) > 1), top="", more="")
        self.successors = stack.enter_context(successors([self]))
        self.www = make_folder(self.folder / "www")
        self.changes["routes"] = route(self.www)

    def install(self, tree=BUILD):
        """Makes the node run its own copy of the programs."""
        self.program = str(release.install(tree, self.folder))

    def install_probe(self):
        self.install()
        helper, real = self.folder / "aegislb-files", self.folder / "real-helper"
        helper.rename(real)
        helper.write_text(WRAPPER.format(probe=compile_probe(self.folder / "probe.so"), helper=real))
        helper.chmod(0o755)

    def reload(self, **changes):
        assert super().reload(**changes).strip() == ""

    def upgrade(self):
        """Returns the old process, which may still drain."""
        response = self.ask("upgrade", 60)
        taken = re.search(r"Process (\d+) has taken over", response)
        assert taken, response
        old, self.pid = self.pid, int(taken[1])
        self.successors.append(self.pid)
        return old

    def keeper(self):
        return keeper_of(self.pid)

    def helpers(self):
        """Returns the keeper's children, including zombies."""
        keeper = str(self.keeper())
        return [int(status["Pid"]) for status in statuses(Path("/proc")) if status["PPid"] == keeper]

    def count_in_keeper(self, what):
        """Counts the entries of "fd" or "task"."""
        return len(os.listdir(f"/proc/{self.keeper()}/{what}"))

    def problems(self):
        return {p["kind"]: p for p in json.loads(self.ask("show problems json"))["problems"]}

    def await_problem(self, *words):
        def is_listed():
            return any(all(word in line for word in words) for line in self.ask("show problems").splitlines())
        wait_until(is_listed, 60, f"a problem with {words}")

    def servers(self):
        return {f"{s['backend']}/{s['server']}": s["state"].lower() for s in json.loads(self.ask("show health json"))}


@contextlib.contextmanager
def folder_nodes(towns, count):
    """The nodes do not run yet."""
    with contextlib.ExitStack() as stack:
        town = towns.make(count)
        yield [FolderNode(town, name, stack) for name in town.names]


@pytest.fixture(name="node")
def folder_node(towns):
    with folder_nodes(towns, 1) as (node,):
        yield node


def write_tree(root, files, modified=MODIFIED):
    """Writes files that everyone may read, whatever the umask. A name that ends with a slash is a directory."""
    umask = os.umask(0o022)
    try:
        for name, content in {"./": "", **files}.items():
            path = root / name
            (path if name.endswith("/") else path.parent).mkdir(parents=True, exist_ok=True)
            if not name.endswith("/"):
                path.write_bytes(content if isinstance(content, bytes) else content.encode())
                os.utime(path, (modified, modified))
    finally:
        os.umask(umask)
    return root


def repoint(link, target):
    """Replaces a symbolic link in one step, as a deploy does."""
    link.with_name("next").symlink_to(target)
    link.with_name("next").rename(link)


class FilesLab(h3_lab.Http3Testbed):
    """`sites` maps the first label of a host to the site's other keys, in which DIR stands for the lab's folder.
    The daemon's command starts with `prefix`."""

    def __init__(self, namespace, authority, folder, sites, more="", prefix=()):
        entries = ",\n".join(f'{{ host = "{name}.{endpoints.HOST}"; {keys} }}' for name, keys in sites.items())
        config = f"""sites = ( {entries} ); {more}
            listeners = ( {{ name = "https"; bind = "127.0.0.1:8443"; quic = {h3_lab.is_built_in()};
                             tls = {{ certificates = ["CERTIFICATE"]; }}; }},
                          {{ name = "http"; bind = "127.0.0.1:8080"; }} );"""
        super().__init__(None, namespace, authority, folder, config.replace("DIR", str(folder)), "127.0.0.1", prefix)


class Visitor:
    """Keeps one connection for as long as aegislb does."""

    def __init__(self, lab, protocol):
        self.lab, self.protocol, self.peer = lab, protocol, None
        if protocol == "h3" and not lab.program:
            lab.program = h3_lab.compile_client(lab.folder)

    def connect(self):
        if self.protocol == "h3":
            return self.lab.connect_http3()
        peer = self.lab.connect("h2" if self.protocol == "h2" else "https", 8443)
        self.lab.until(lambda: peer.ready, "the TLS handshake")
        return peer

    def begin(self, url, headers=None, method="GET"):
        """Sends a request for a `url` such as "www/a.html", and waits for the head of its response."""
        name, slash, target = url.partition("/")
        host, fields = f"{name}.{endpoints.HOST}", [(key.lower(), value) for key, value in (headers or {}).items()]
        if not self.peer or self.peer.eof or self.peer.headers.get("connection") == "close":
            self.peer = self.connect()
        peer, self.method = self.peer, method
        if self.protocol == "h3":
            peer.open_stream(method, slash + target, fields, True, host)
        elif self.protocol == "h2":
            start = dict(peer.open_stream(method, slash + target)) | {":authority": host}
            peer.send_head([*start.items(), *fields], True)
        else:
            peer.next_message()
            peer.send_head(f"{method} {slash}{target} HTTP/1.1", [("host", host), *fields])
        self.lab.until(lambda: peer.status, f"the response for {url}")

    def pause(self):
        self.peer.command("pause") if self.protocol == "h3" else setattr(self.peer, "reading", False)

    def resume(self):
        self.peer.command("resume") if self.protocol == "h3" else setattr(self.peer, "reading", True)

    def is_complete(self):
        peer = self.peer
        if self.protocol != "h1":
            return peer.stream_ended
        if self.method == "HEAD" or peer.status == 304:
            return True
        if "content-length" in peer.headers:
            return len(peer.body) >= int(peer.headers["content-length"])
        return peer.body.endswith(b"\r\n0\r\n\r\n")

    def is_aborted(self):
        return not self.is_complete() and (self.peer.eof or self.peer.stream_reset)

    def finish(self):
        self.lab.until(self.is_complete, "the end of the response")
        body = bytes(self.peer.body)
        if self.peer.headers.get("transfer-encoding") == "chunked":
            rest, body = body, b""
            while size := int(rest.partition(b"\r\n")[0], 16):
                rest = rest.partition(b"\r\n")[2]
                body, rest = body + rest[:size], rest[size + 2:]
        return Response(self.peer.status, self.peer.headers, body)

    def get(self, *request, **more):
        self.begin(*request, **more)
        return self.finish()

    def statuses(self, urls, *request, **more):
        return [self.get(url, *request, **more).status for url in urls.split()]


@contextlib.contextmanager
def files_lab(authority, folder, sites, more=""):
    with endpoints.loopback_namespace() as namespace, FilesLab(namespace, authority, folder, sites, more) as lab:
        yield lab
