"""Sends the same traffic through HAProxy and through an import of its file.

observe() leaves out the general differences that doc/import.md lists.
"""

import contextlib
import csv
import dataclasses
import functools
import gzip
import http.client
import json
import re
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import h2.events

from harness import actors
from harness.cases.haproxy_generator import FILES, Request
from harness.lab import BALANCER, SLOW, Network, inside, ip, wait_until
from harness.labs.haproxy_lab import CLIENT, HAPROXY, Balancer, run_import, start_haproxy, write_files
from harness.peers import echo_servers, h2peer
from harness.peers.dnsmasq import Dnsmasq
from harness.peers.echo_servers import header_table

# Each proxy has a second address, for `source`. A file names that of HAProxy.
SECOND = {"aegis-01": "10.10.10.113", "balancer": "10.10.10.11"}
THREADS = "global\nnbthread 1\n"  # HAProxy 3.0 refuses this after any other section
GLOBAL = "global\nmax-spread-checks 1\nhard-stop-after 1s\nstats socket 127.0.0.1:9999 level admin\n"
Response = tuple[int, list[tuple[str, str]], bytes]


def revoke(authority: actors.Authority) -> None:
    """Writes revoked.crl, which lists the certificate that clients present."""
    (authority.folder / "revoked.txt").write_text("")
    (authority.folder / "revoked.cnf").write_text("[ca]\ndefault_ca = x\n[x]\ndatabase = revoked.txt\n")
    for action in "-revoke aegis-01.pem", "-gencrl -crldays 2 -out revoked.crl":
        authority.openssl(f"ca -config revoked.cnf -cert ca.pem -keyfile ca.key -md sha256 {action}")


@contextlib.contextmanager
def surroundings(network: Network, authority: actors.Authority) -> Iterator[None]:
    def addresses(verb: str) -> None:
        for machine, address in SECOND.items():
            with inside(network.machines[machine]):
                ip(f"address {verb} {address}/24 dev eth0")

    revoke(authority)
    addresses("add")
    try:
        with echo_servers.echo_servers(CLIENT, authority):
            yield
    finally:
        addresses("del")


def start_nameservers(site: actors.Site) -> None:
    """Only the first nameserver has the servers' address for app.test."""
    Dnsmasq(site, "client", ttl=60, app=[CLIENT])
    Dnsmasq(site, "aegis-02", ttl=60, app=["10.10.10.104"])


@functools.cache
def client_context(alpn: tuple[str, ...], ciphers: str | None, certificate: Path | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if alpn:
        context.set_alpn_protocols(alpn)
    if ciphers:
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers(ciphers)
    if certificate:
        context.load_cert_chain(certificate.with_suffix(".pem"), certificate.with_suffix(".key"))
    return context


def over_http1(s: socket.socket, request: Request) -> Response:
    with contextlib.closing(http.client.HTTPConnection("unused")) as client:
        client.sock = s
        client.request(request.method, request.target, headers=request.headers)
        response = client.getresponse()
        return response.status, response.getheaders(), b"" if request.method == "CONNECT" else response.read()


class Http2Client(h2peer.Client):
    """Also keeps the lines of a repeated header."""

    def take(self, event: Any) -> None:
        super().take(event)
        if isinstance(event, h2.events.ResponseReceived):
            self.lines = [(name.decode(), value.decode()) for name, value in event.headers if name != b":status"]


def over_http2(s: socket.socket, request: Request) -> Response:
    headers = [(name.lower(), value) for name, value in request.headers.items() if name != "Host"]
    client = Http2Client.over(s, request.headers["Host"])
    message = client.ask(*headers, method=request.method, path=request.target)
    if not message.status:
        raise ConnectionError("no response")
    return int(message.status), client.lines, bytes(message.body)


def summary(status: int, lines: list[tuple[str, str]], body: bytes) -> dict[str, Any]:
    headers = header_table(lines)
    body = gzip.decompress(body) if "content-encoding" in headers else body
    if body.startswith(b'{"server'):
        # Sticky cookies are always private. Errors are compressed too.
        headers["set-cookie"] = sorted(headers.get("set-cookie", []))
        for name in ["vary", "cache-control", "alt-svc"] + ["content-encoding"] * (status != 200):
            headers.pop(name, None)
        return {"status": status, "response": headers} | json.loads(body)
    # aegislb's own responses have their own text, and a route's errors also get its http-response headers.
    status = 503 if status == 502 else status  # after a failed handshake with the server
    compared = {"location", "x-pot", "x-page"}
    if body.startswith(b"own"):
        compared |= {"content-type", "cache-control"}
    if status not in (401, 501, 503) and headers.get("location") != ["/later"]:  # the page for 503
        compared |= set(headers) - {"content-type"} - ({"cache-control"} if "location" not in headers else set())
    return {"status": status, "body": body.decode() if body.startswith(b"own") else None,
            "response": {name: values for name, values in headers.items() if name in compared}}


def exchange(site: actors.Site, address: str, request: Request) -> dict[str, Any]:
    seen: dict[str, Any] = {}
    with contextlib.ExitStack() as stack:
        try:
            with inside(site.machine(request.machine)):
                s = stack.enter_context(socket.create_connection((address, request.port), 20 * SLOW))
        except ConnectionRefusedError:
            return {"status": "not bound"}
        except ConnectionResetError:
            return {"status": "closed"}
        try:
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if request.proxy:
                s.sendall(f"PROXY TCP4 {request.proxy[0]} 192.0.2.8 1000 {request.proxy[1]}\r\n".encode())
            if request.tls:
                certificate = site.authority.folder / "aegis-01.pem" if request.certificate else None
                s = stack.enter_context(client_context(request.alpn, request.ciphers, certificate).wrap_socket(
                    s, server_hostname=request.sni))
                seen = {"version": s.version(), "alpn": s.selected_alpn_protocol() if request.compares_alpn else None,
                        "certificate": hash(s.getpeercert(binary_form=True))}
            is_h2 = request.tls and request.speaks_h2 and s.selected_alpn_protocol() == "h2"
            return seen | summary(*(over_http2 if is_h2 else over_http1)(s, request))
        except (ConnectionError, ssl.SSLError, http.client.BadStatusLine):  # the last is a TLS alert
            return {"status": "closed"}


def observe(site: actors.Site, address: str, request: Request) -> Any:
    """Returns what the client and the server see, for each request of the series."""
    results = [exchange(site, address, request)]
    cookies = [c.split(";")[0] for c in results[0].get("response", {}).get("set-cookie", []) if re.match(r"b\d=", c)]
    if request.returns and cookies:
        header = request.returns.replace("STICKY", cookies[0])
        request = dataclasses.replace(request, headers=request.headers | {"Cookie": header})
    results += [exchange(site, address, request) for _ in range(request.count - 1)]
    if request.returns:
        first = results[0].get("server")
        results = [result | {"server": result.get("server") == first} for result in results]
        for result in results[1:]:
            result.pop("response", None)  # a cookie with a lifetime is renewed at other times
    # Sticky cookies and UUIDs have other values.
    texts = [re.sub(r"(?<=\bb\d=)[^;\"]*|\b\w{8}(-\w{4}){3}-\w{12}", "", json.dumps(result, sort_keys=True))
             for result in results]
    return [json.loads(text) for text in (texts if request.returns else sorted(texts))]


def are_alike(ours: list, theirs: list, tolerance: int) -> bool:
    if not tolerance:
        return ours == theirs
    return all(ours.count(seen) and theirs.count(seen) and abs(ours.count(seen) - theirs.count(seen)) <= tolerance
               for seen in ours + theirs)


def is_settled(row: dict[str, str]) -> bool:
    is_checked = bool(row["check_rise"]) or "resolution" in row["status"]
    return not is_checked or row["status"] == "MAINT" or bool(re.match(r"L\d|PROC|SOCK", row["check_status"]))


def server_states(table: str) -> dict[str, bool] | None:
    """Returns whether each server in `show stat` is up, or None until all are resolved and checked."""
    rows = [row for row in csv.DictReader(table.lstrip("# ").splitlines()) if row["type"] == "2"]
    if not table or not all(map(is_settled, rows)):
        return None
    return {f"{row['pxname']}/{row['svname']}": not row["status"].startswith("DOWN")
            for row in rows if row["status"] != "MAINT" and row["pxname"] != "runtime-api"} or {"": True}


def haproxy_stat(site: actors.Site) -> str:
    with contextlib.suppress(OSError), inside(site.machine("aegis-01")), socket.socket() as s:
        s.connect(("127.0.0.1", 9999))
        s.sendall(b"show stat\n")
        return s.makefile().read()
    return ""


def import_text(site: actors.Site, text: str) -> subprocess.CompletedProcess:
    servers = {name: f"{CLIENT}:{port}" for name, port in echo_servers.PORTS.items()}
    ports = {f"port_{name}": str(port) for name, port in echo_servers.PORTS.items()}
    result = run_import(write_files(site, THREADS + text + "\n" + GLOBAL, FILES, servers | ports))
    assert result.returncode in (0, 1) and ": error: " not in result.stderr, result.stderr
    return result


@contextlib.contextmanager
def both_running(site: actors.Site, conf: str) -> Iterator[tuple[dict[str, bool], dict[str, bool]]]:
    """Runs the last file of import_text() and its import. Yields aegislb's and HAProxy's server states."""
    haproxy = start_haproxy(site, site.folder / "haproxy.cfg")
    site.balancer = Balancer(site, text=conf.replace(SECOND["aegis-01"], SECOND["balancer"]))
    theirs = wait_until(lambda: not haproxy.running() or server_states(haproxy_stat(site)), 30, "HAProxy's checks")
    assert haproxy.running(), haproxy.log()
    yield wait_until(lambda: server_states(site.balancer.ask("show stat")), 30, "aegislb's checks"), theirs
    haproxy.kill()
    site.end_balancer()
    for process in haproxy, site.balancer:
        shutil.rmtree(process.folder)  # with its log, and the saved states of servers
    site.balancer = None
    del site.backends["haproxy"]


def observe_both(site: actors.Site, request: Request) -> tuple[Any, Any]:
    return observe(site, BALANCER, request), observe(site, HAPROXY, request)
