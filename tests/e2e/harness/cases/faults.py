"""The catalog of faults that `diagnose` must explain. Each fault has the fix that `diagnose` names."""

import base64
import contextlib
import dataclasses
import resource
import socket
import ssl
import subprocess
import time
from typing import Optional

from harness import wire
from harness.actors import AEGISCTL
from harness.lab import SANITIZED, SLOW, ip, wait_until
from harness.labs.diagnosis_lab import (CLOSING, DEAD, H2_TLS, H2C, H2C_ONLY, LONG, ODD, ODD_TLS, PLAIN, PROXY, REDIS,
                                        SHORT, SSH, TLS, TLS_PROXY, drain, is_served, nginx_version, reset)
from harness.peers import frames


@dataclasses.dataclass
class Fault:
    """`broken` and `fixed` change the lab's DEFAULTS, and `fixed` adds to `broken`. Their key `client` holds arguments
    of get(), or a function that returns whether it was served. Their key `action` holds a function to run first."""

    name: str
    cause: Optional[str]  # None: the application responds, so aegislb sees no failure
    advice: str
    broken: dict
    fixed: dict
    key: Optional[str] = None
    path: str = ""  # for `diagnose`
    skip: Optional[str] = None


def timeout(name, value):
    return f"timeouts = {{ {name} = {value}; }};"


def timed(name, cause, key, where="route", **broken):
    return Fault(name, cause, f"raise timeouts.{key}", {**broken, where: timeout(key, SHORT)},
                 {where: timeout(key, LONG)}, f"timeouts.{key}")


def command(text):
    return lambda lab: print(lab.balancer.ask(text.format(**lab.identity)))


def ctl(verb):
    return lambda lab: subprocess.run([AEGISCTL, "-s", lab.balancer.socket, verb, lab.host], check=True)


def login(password):
    return {"headers": f"Authorization: Basic {base64.b64encode(b'user:' + password).decode()}\r\n"}


TRUSTING = 'tls = { ca = "$pki/ca.crt"; server_name = "$host"; };'
AUTH = 'auth = { entries = ["user:$5$example$lTZoncKAgpucD3.nw8zNNHmgaUmWo14iWq8bP4.6jU7"]; };'  # secret
MTLS = 'client_ca = "$pki/ca.crt";'
HEADER = b"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n"
PASS = dict(mode="passthrough", server=TLS)
ACCEPT = 'accept_proxy = ["127.0.0.7"];'


# --- clients ---

def in_two_parts(make):
    """A slow client, which is served if any reply arrives in the end."""
    def client(lab):
        with contextlib.suppress(ConnectionError), lab.connect() as s:
            first, second = make(lab)
            s.sendall(first)
            lab.pause(s)
            s.sendall(second)
            return s.recv(12).startswith((b"HTTP/1.1 200", b"\x16"))
        return False
    return client


def halves(data):
    return data[:30], data[30:]


def send_and_close(make):
    def client(lab):
        with lab.connect() as s:
            s.sendall(make(lab))
            s.shutdown(socket.SHUT_WR)
            return b" 200 " in drain(s)[:13]
    return client


def leave_handshake(end):
    def client(lab):
        s = lab.connect()
        s.sendall(wire.client_hello(lab.host))
        assert s.recv(65536)
        end(s)
        return False
    return client


def close_gently(s):
    s.shutdown(socket.SHUT_WR)
    drain(s)


def stall_handshake(lab):
    if lab.is_fixed:
        s = lab.connect()
        lab.pause(s)
        s = lab.secure(s)
        s.sendall(lab.head())
        return is_served(s)
    return leave_handshake(drain)(lab)


def give_up(end):
    def client(lab):
        s = lab.hold()
        time.sleep(3.2)
        lab.balancer.ask("show sess")
        end(s)
        return False
    return client


def upgrade(lab):
    with lab.open() as s:
        s.sendall(f"GET /tunnel HTTP/1.1\r\nHost: {lab.host}\r\n"
                  "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n".encode())
        return is_served(s)


def half_close(lab):
    with lab.open() as s:
        s.sendall(lab.head("/hold"))
        s.shutdown(socket.SHUT_WR)
        assert lab.holds.acquire(timeout=30 * SLOW)
        if lab.is_fixed:
            lab.pause(s)
            lab.released.set()
        return is_served(s)


def beside_another(lab):
    lab.hold()
    return lab.get()


def twice(lab):
    return lab.get() and lab.get()


def guess_passwords(lab):
    for i in range(1000):
        with lab.open() as s:
            s.sendall(lab.head(**login(b"%d" % i)))
            if b" 429 " in drain(s)[:13]:
                return False
    raise AssertionError("no limit")


def flood(lab):
    with contextlib.suppress(ConnectionError, ssl.SSLError), lab.open(alpn="h2") as s:
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frames.frame(4, 0, 0))
        s.sendall(b"".join(frames.frame(1, 5, n, frames.request(authority=lab.host.encode())) +
                           frames.frame(3, 0, n, bytes(4)) for n in range(1, 6000, 2)))
        drain(s)
    return False


def coalesce(lab):
    with lab.open(sni="other.example.test", alpn="h2") as s:
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frames.frame(4, 0, 0) +
                  frames.frame(1, 5, 1, frames.request(authority=lab.host.encode())))
        return not wait_until(lab.own_failures, what="the 421")


def across(event):
    """A request during which something happens to aegislb."""
    def client(lab):
        s = lab.hold()
        event(lab)
        lab.released.set()
        return is_served(s)
    return client


def remove_server(lab):
    lab.configure(**{**lab.settings, "server_name": "next" if lab.settings["server_name"] == "s" else "s"})
    if not lab.is_fixed:
        wait_until(lab.own_failures, what="the connection to end")


def restart(lab):
    if lab.is_fixed:
        lab.balancer.popen.terminate()
        lab.balancer.wait_log("(?s)stop.*stop")
        lab.released.set()
        lab.balancer.exit_status(30)
    lab.restart(**lab.settings)


def exhaust(limit, value):
    """Lowers a limit of the running process, as a small LimitNOFILE= or MemoryMax= would, until a request fails."""
    def client(lab):
        before = resource.prlimit(lab.balancer.pid, limit)
        s = lab.open()
        wait_until(lambda: "src=127.0.0.7" in lab.balancer.ask("show sess"), what="the connection")
        more = [lab.open() for _ in range(200 if limit == resource.RLIMIT_DATA else 0)]
        if not lab.is_fixed:
            resource.prlimit(lab.balancer.pid, limit, (value, before[1]))
        try:
            for other in more:
                with contextlib.suppress(ConnectionError):
                    other.sendall(b"GET / HTTP/1.1\r\nX: " + b"x" * 60000)
            if more:
                return lab.is_fixed and lab.get() or not wait_until(lambda: any(lab.has_reply(o, 0) for o in more))
            s.sendall(lab.head())
            return is_served(s)
        finally:
            resource.prlimit(lab.balancer.pid, limit, before)
    return client


def fill_memory(lab):
    clients = []
    for _ in range(900):
        clients.append(lab.open())
        with contextlib.suppress(ConnectionError):
            clients[-1].sendall(f"GET / HTTP/1.1\r\nHost: {lab.host}\r\nX: {'x' * 60000}".encode())
    if not lab.is_fixed:
        return not wait_until(lab.own_failures, 30, "the limit")
    return lab.get() and not any(lab.has_reply(s, 0) for s in clients)


def start_redis(lab):
    lab.start_program("redis", REDIS, "redis-server", "--port", REDIS, "--save", "", "--dir", lab.folder)


def drop_packets(lab):
    for line in "link add void type veth peer name void2", "link set void up", "link set void2 up", \
            "address add 192.0.2.1/24 dev void", "neighbour add 192.0.2.9 lladdr 02:00:00:00:00:09 dev void":
        ip(line)


FAULTS = [
    # The server speaks another protocol.
    Fault("tls_server_that_closes", "server_reset", f"speaks TLS: write https://127.0.0.1:{ODD_TLS}",
          dict(server=ODD_TLS), dict(backend=TRUSTING)),
    Fault("nginx_with_tls", None, f"speaks TLS: write https://127.0.0.1:{TLS}", dict(server=TLS),
          dict(backend=TRUSTING)),
    Fault("nginx_without_tls", "server_tls_failed", "does not speak TLS: remove https://",
          dict(backend=TRUSTING), dict(backend="")),
    Fault("nginx_with_h2c", "answer_malformed", 'speaks only HTTP/2: set protocol = "h2c"',
          dict(server=H2C), dict(backend='protocol = "h2c";'),
          skip=nginx_version() >= (1, 25, 1) and "this nginx also serves HTTP/1.1 on an h2c port"),
    Fault("http2_only_without_tls", "answer_malformed", 'speaks only HTTP/2: set protocol = "h2c"',
          dict(server=H2C_ONLY), dict(backend='protocol = "h2c";')),
    Fault("http2_only_with_tls", "server_reset", 'speaks only HTTP/2: set protocol = "h2"',
          dict(server=H2_TLS, backend=TRUSTING + 'protocol = "http/1.1";'),
          dict(backend=TRUSTING + 'protocol = "h2";')),
    Fault("http2_only_and_tls_missing", "server_reset",
          f'only HTTP/2: write https://127.0.0.1:{H2_TLS} in servers, and set protocol = "h2"',
          dict(server=H2_TLS), dict(backend=TRUSTING + 'protocol = "h2";')),
    Fault("nginx_without_http2", "connect_failed", "does not speak HTTP/2: remove protocol",
          dict(backend='protocol = "h2c";'), dict(backend="")),
    Fault("nginx_requires_proxy", "server_reset", 'requires a PROXY header: set proxy_protocol = "v2"',
          dict(server=PROXY), dict(backend='proxy_protocol = "v2";')),
    Fault("nginx_refuses_proxy", None, "does not accept the PROXY header: remove proxy_protocol",
          dict(backend='proxy_protocol = "v1";'), dict(backend="")),
    Fault("ssh_port", "answer_malformed", 'it sent "SSH-2.0-OpenSSH_9.2p1": correct the port',
          dict(server=SSH), dict(server=PLAIN)),
    Fault("passthrough_to_plain", None, "passthrough needs TLS: use its TLS port", dict(PASS, server=PLAIN),
          dict(server=TLS)),
    Fault("passthrough_requires_proxy", "connect_failed", 'requires a PROXY header: set proxy_protocol = "v2"',
          dict(PASS, server=TLS_PROXY), dict(backend='proxy_protocol = "v2";')),
    Fault("untrusted_server", "server_tls_failed", "tls.ca",
          dict(server=TLS, backend=TRUSTING.replace("ca.crt", "other.crt")),
          dict(backend=TRUSTING)),
    Fault("tls_server_behind_a_login", None, "speaks TLS: write https://",
          dict(server=TLS, route=AUTH, client=login(b"secret")), dict(backend=TRUSTING)),

    # The server fails.
    Fault("application_closes", "server_reset", "check the application's log for a crash", dict(server=CLOSING),
          dict(server=PLAIN)),
    Fault("application_dies_in_the_body", "server_reset", "check the application's log for a crash",
          dict(server=ODD, client={"path": "/cut"}), {}),
    Fault("tcp_server_closes", "server_closed", "check the server's log", dict(mode="tcp", tls="", server=CLOSING),
          dict(server=PLAIN)),
    Fault("invalid_header", "answer_malformed", "correct the application's response",
          dict(server=ODD, client={"path": "/spaced"}), {}),
    Fault("application_error", "answered", "check the log of the application",
          dict(route='rewrite = { add_prefix = "/broken"; };'), dict(route="")),
    Fault("redirect_loop", None, "redirects to itself", dict(client={"path": "/secure"}),
          dict(route='headers = { request_set = ( { name = "X-Forwarded-Proto"; value = "https"; } ); };'),
          path="/secure"),
    Fault("nothing_listens", "connect_failed", "correct its address in servers", dict(server=DEAD), dict(server=PLAIN)),
    Fault("tcp_nothing_listens", "connect_failed", "correct its address in servers", dict(mode="tcp", server=DEAD),
          dict(server=PLAIN)),
    Fault("packets_dropped", "connect_timeout", "check the address in servers",
          dict(action=drop_packets, address="192.0.2.9", route=timeout("connect", SHORT)),
          dict(action=None, address="127.0.0.1", route=""), "timeouts.connect"),
    Fault("server_in_maintenance", "no_server", "`ready`", dict(action=command("set server {name}/s state maint")),
          dict(action=command("set server {name}/s state ready"))),
    Fault("auth_service_down", "auth_unavailable", "correct forward_auth.url",
          dict(route=f'forward_auth = {{ url = "http://127.0.0.1:{CLOSING}/"; }};'),
          dict(route=f'forward_auth = {{ url = "http://127.0.0.1:{PLAIN}/"; }};'), "forward_auth"),
    Fault("redis_down", "limit_unknown", "start Redis",
          dict(top=f'redis = {{ address = "127.0.0.1:{REDIS}"; timeout = "5s"; }};',
               route='rate_limit = { requests = 999; per = "1s"; store = "redis"; on_failure = "deny"; };'),
          dict(action=start_redis, client=lambda lab: wait_until(lab.get, 30, "a new connection to Redis")),
          "on_failure"),
    Fault("client_closes_in_despair", "client_closed", "check the load and the log",
          dict(server=ODD, client=give_up(close_gently)),
          dict(client={})),
    Fault("client_resets_in_despair", "client_reset", "check the load and the log",
          dict(server=ODD, client=give_up(reset)),
          dict(client={})),

    # A timeout.
    timed("slow_response", "answer_timeout", "response", server=ODD, client={"path": "/slow"}),
    timed("silent_stream", "silence_timeout", "silence", server=ODD, client={"path": "/stream"}),
    timed("silent_stream_with_idle", "idle_timeout", "idle", server=ODD, client={"path": "/stream"}),
    timed("silent_websocket", "idle_timeout", "tunnel", server=ODD, client=upgrade),
    timed("silent_tcp", "idle_timeout", "idle", "listener", mode="tcp", server=ODD, client={"path": "/slow"}),
    timed("slow_after_half_close", "half_close_timeout", "half_close", "listener", mode="tcp", server=ODD,
          client=half_close),
    timed("slow_request", "request_timeout", "request", "listener",
          client=in_two_parts(lambda lab: halves(lab.head()))),
    timed("slow_hello", "hello_timeout", "hello", "listener", **PASS,
          client=in_two_parts(lambda lab: halves(wire.client_hello(lab.host)))),
    timed("slow_handshake", "tls_timeout", "request", "listener", tls="", client=stall_handshake),

    # A limit.
    Fault("servers_full", "servers_full", "raise max_connections",
          dict(server=ODD, server_keys="max_connections = 1;", backend=f"queue = {{ timeout = {SHORT}; }};",
               client=beside_another),
          dict(server_keys="max_connections = 9;"), "queue.timeout"),
    Fault("queue_full", "queue_full", "raise max_connections",
          dict(server=ODD, server_keys="max_connections = 1;", backend="queue = { length = 0; };",
               client=beside_another),
          dict(server_keys="max_connections = 9;"), "queue.length"),
    Fault("in_flight", "limit_requests", "raise in_flight.requests",
          dict(server=ODD, route="in_flight = { requests = 1; };", client=beside_another),
          dict(route="in_flight = { requests = 9; };"), "in_flight"),
    Fault("request_rate", "limit_requests", "raise rate_limit.requests",
          dict(route='rate_limit = { requests = 1; per = "1h"; };', client=twice),
          dict(route='rate_limit = { requests = 9999; per = "1s"; };'), "rate_limit"),
    Fault("connection_rate", "limit_rate", "raise rate_limit.connections",
          dict(listener='rate_limit = { connections = 1; per = "1h"; };', client=twice),
          dict(listener='rate_limit = { connections = 9999; per = "1s"; };'), "rate_limit.connections"),
    Fault("connections_per_source", "limit_per_source", "raise limits.connections_per_source",
          dict(server=ODD, limits="connections_per_source = 1;", client=beside_another,
               action=lambda lab: wait_until(lambda: "src=127.0.0.7" not in lab.balancer.ask("show sess"))),
          dict(limits="connections_per_source = 9;"), "limits.connections_per_source"),
    Fault("large_body", "request_too_large", "raise or change max_body",
          dict(route='max_body = "1k";',
               client=dict(method="POST", headers="Content-Length: 2000\r\n", body=bytes(2000))),
          dict(route='max_body = "1M";'), "max_body"),
    Fault("large_cookie", "request_too_large", "raise or change max_head",
          dict(listener='max_head = "4k";', client={"headers": f"Cookie: {'x' * 9000}\r\n"}), dict(listener=""),
          "max_head"),
    Fault("many_headers", "request_too_large", "raise or change max_headers",
          dict(listener="max_headers = 20;", client={"headers": "X: y\r\n" * 30}), dict(listener=""), "max_headers"),
    Fault("memory_limit", "limit_memory", "raise limits.memory",
          dict(limits='memory = "32M";', listener=f"timeouts = {{ request = {LONG}; }};", client=fill_memory),
          dict(limits='memory = "1G";'), "limits.memory",
          skip=SANITIZED and "the sanitizer's own memory exceeds the limit"),
    Fault("out_of_memory", "no_memory", "give the service more memory",
          dict(action=lambda lab: lab.restart(**lab.settings), client=exhaust(resource.RLIMIT_DATA, 4096)),
          dict(action=None),
          skip=SANITIZED and "the sanitizer aborts without memory"),
    Fault("out_of_descriptors", "no_descriptors", "raise LimitNOFILE=",
          dict(route=timeout("connect", SHORT), client=exhaust(resource.RLIMIT_NOFILE, 3)), dict(route="")),

    # A route or a guard.
    Fault("misspelt_host", "no_route", "add it to sites or routes", dict(routed="other.example.test"),
          dict(routed="$host")),
    Fault("misspelt_sni", "no_route", "add it to sites or routes", dict(PASS, routed="other.example.test"),
          dict(routed="$host")),
    Fault("path_without_route", "no_route", "add it to sites or routes", dict(route='path = "/app";'), dict(route="")),
    Fault("no_sni", "no_name", "set default_backend", dict(PASS, client={"sni": None}),
          dict(listener='default_backend = "$name";')),
    Fault("other_sni", "misdirected", "must send the host as its SNI name",
          dict(tls="", listener="coalescing = false;", client=coalesce), dict(client={})),
    Fault("route_allow", "source_refused", "change allow", dict(route='allow = ["10.0.0.0/8"];'),
          dict(route='allow = ["10.0.0.0/8", "127.0.0.7"];'), "allow"),
    Fault("listener_deny", "source_refused", "change deny", dict(listener='deny = ["127.0.0.7"];'), dict(listener=""),
          "deny"),
    Fault("banned", "banned", "run `unban 192.0.2.1`",
          dict(listener=ACCEPT, action=command("ban 192.0.2.1 for 1h"), client={"prefix": HEADER}),
          dict(action=command("unban 192.0.2.1"))),
    Fault("wrong_password", "unauthorized", "correct the password", dict(route=AUTH, client=login(b"wrong")),
          dict(client=login(b"secret"))),
    Fault("guessed_passwords", "limit_passwords", "correct the password", dict(route=AUTH, client=guess_passwords),
          dict(client=lambda lab: wait_until(lambda: lab.get(**login(b"secret")), 30, "the next verification")),
          "auth"),
    Fault("script_is_challenged", "challenged", "challenge.exempt", dict(route="challenge = { requests = 0; };"),
          dict(route='challenge = { requests = 0; exempt = ["127.0.0.7"]; };'), "challenge"),
    Fault("rewrite_to_a_protected_path", "unauthorized", "give it a route with exact = true",
          dict(route='path = "/api"; rewrite = { strip_prefix = "/api"; };',
               routes=', { host = ["$host"]; path = "/admin"; backend = "$name"; ' + AUTH +
                      ' }, { host = ["$host"]; backend = "$name"; }',
               client={"path": "/api/admin"}), dict(client={"path": "/admin", **login(b"secret")}), "rewrite"),

    # An operator.
    Fault("maintenance", "maintenance", "run `ready maintenance.example.test`", dict(action=ctl("maint")),
          dict(action=ctl("ready"))),
    Fault("server_removed", "server_shutdown", 'on_removed = "keep"',
          dict(server=ODD, backend='on_removed = "close";', client=across(remove_server)),
          dict(backend='on_removed = "keep";')),
    Fault("restart", "stopping", "raise limits.graceful_stop", dict(server=ODD, client=across(restart)),
          dict(graceful_stop=LONG), "limits.graceful_stop"),

    # The PROXY protocol.
    Fault("proxy_header_missing", "proxy_missing", "remove it from accept_proxy", dict(listener=ACCEPT),
          dict(listener=""), "accept_proxy"),
    Fault("proxy_not_listed", "proxy_refused", "add it to accept_proxy", dict(client={"prefix": HEADER}),
          dict(listener=ACCEPT), "accept_proxy"),
    Fault("proxy_not_listed_with_tls", "not_tls", "set accept_proxy", dict(tls="", client={"prefix": HEADER}),
          dict(listener=ACCEPT)),
    Fault("proxy_header_malformed", "proxy_malformed", "version 1 or 2",
          dict(listener=ACCEPT, client={"prefix": b"PROXY TCP4 nonsense\r\n"}), dict(client={"prefix": HEADER}),
          "accept_proxy"),

    # The client's HTTP.
    Fault("incomplete_request", "request_closed", "end the request with an empty line",
          dict(client=send_and_close(lambda lab: lab.head()[:-2])), dict(client={})),
    Fault("space_in_the_path", "request_malformed", "correct the client's request", dict(client={"path": "/a b"}),
          dict(client={"path": "/a%20b"})),
    Fault("https_on_a_plain_port", "request_malformed", "https:// on a port without tls",
          dict(client=send_and_close(lambda lab: wire.client_hello(lab.host))), dict(client={})),
    Fault("unknown_expectation", "request_unsupported", "change the request",
          dict(client={"headers": "Expect: more\r\n"}), dict(client={})),
    Fault("rapid_reset", "client_flood", "use HTTP/1.1", dict(tls="", client=flood), dict(client={})),

    # The client's TLS.
    Fault("http_on_a_tls_port", "not_tls", "use https://", dict(tls="", client={"plain": True}), dict(client={})),
    Fault("http_on_passthrough", "not_tls", "non_tls_backend", dict(PASS, server=ODD, client={"plain": True}),
          dict(listener='non_tls_backend = "$name";')),
    Fault("plain_protocol_on_passthrough", "not_tls", 'set mode = "tcp"',
          dict(PASS, server=ODD, client={"plain": True}), dict(mode="tcp")),
    Fault("incomplete_hello", "hello_closed", "check the client",
          dict(PASS, client=send_and_close(lambda lab: wire.client_hello(lab.host)[:40])), dict(client={})),
    Fault("malformed_hello", "hello_malformed", "update the client",
          dict(PASS, client=send_and_close(lambda lab: b"\x16\3\1\0\5\1\0\0\1\0")), dict(client={})),
    Fault("large_hello", "hello_too_large", "offer less",
          dict(PASS, client=send_and_close(lambda lab: wire.large_hello(20000))), dict(client={})),
    Fault("old_tls", "tls_version", "lower tls.min_version", dict(tls='min_version = "1.3";', client={"old": True}),
          dict(tls='min_version = "1.2";'), "tls.min_version"),
    Fault("client_needs_rsa", "tls_nothing_shared", "a certificate with an RSA key",
          dict(tls="", client={"ciphers": "ECDHE-RSA-AES128-GCM-SHA256"}), dict(certificate="rsa"), "tls.ciphers"),
    Fault("untrusted_certificate", "tls_client_alert", "clients trust the certificate",
          dict(tls="", certificate="foreign"), dict(certificate="site")),
    Fault("client_closes_in_the_handshake", "tls_closed", "clients trust the certificate",
          dict(tls="", certificate="foreign", client=leave_handshake(close_gently)), dict(certificate="site",
                                                                                          client={})),
    Fault("client_resets_in_the_handshake", "tls_reset", "clients trust the certificate",
          dict(tls="", certificate="foreign", client=leave_handshake(reset)), dict(certificate="site", client={})),
    Fault("strict_sni", "tls_failed", "add a route and a certificate for the name",
          dict(tls="strict_sni = true;", certificate="named", routed="named.test"), dict(certificate="site",
                                                                                         routed="$host")),
    Fault("no_client_certificate", "client_cert_missing", 'client_auth = "optional"', dict(tls=MTLS),
          dict(tls=MTLS + 'client_auth = "optional";'), "tls.client_auth"),
    Fault("foreign_client_certificate", "client_cert_invalid", "add its issuer to tls.client_ca",
          dict(tls=MTLS, client={"certificate": "stranger"}), dict(tls='client_ca = "$pki/both.crt";'),
          "tls.client_ca"),
    Fault("expired_client_certificate", "client_cert_expired", "issue a new certificate",
          dict(tls=MTLS, client={"certificate": "expired"}), dict(client={"certificate": "alice"})),
    Fault("revoked_client_certificate", "client_cert_revoked", "issue a new certificate",
          dict(tls=MTLS + 'client_crl = "$pki/ca.crl";', client={"certificate": "revoked"}),
          dict(client={"certificate": "alice"}), "tls.client_crl"),
    Fault("crl_of_another_issuer", "client_cert_no_crl", "put a current CRL of that issuer",
          dict(tls='client_ca = "$pki/both.crt"; client_crl = "$pki/other.crl";', client={"certificate": "alice"}),
          dict(tls='client_ca = "$pki/both.crt"; client_crl = "$pki/ca.crl";'), "tls.client_crl"),
]
