"""A guard refuses the proxy in front of aegislb. The advice must admit the visitor, and no stranger."""

import contextlib
import json
import re
import socket

import pytest

from harness.lab import SLOW, ip, wait_until
from harness.labs.dashboard_lab import PASSWORD, basic, write_users
from harness.labs.diagnosis_lab import DiagnosisLab, is_served
from harness.labs.endpoints import loopback_namespace

VISITOR, STRANGER, LAN_PROXY = "198.51.100.7", "203.0.113.9", "10.0.0.5"
FORGED = "".join(f"{name}: {VISITOR}\r\n" for name in ("X-Forwarded-For", "X-Real-IP", "CF-Connecting-IP"))
ALLOW = f'allow = ["{VISITOR}"];'
FRONT = 9200
HEADERS = {"X-Forwarded-For": "$proxy_add_x_forwarded_for", "X-Real-IP": "$remote_addr",
           "Forwarded": "for=$remote_addr", "CF-Connecting-IP": "$remote_addr"}


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("front")) as made:
        for address in VISITOR, STRANGER, LAN_PROXY:
            ip(f"address add {address}/32 dev lo")
        yield made


@pytest.fixture
def lab(shared_lab, tmp_path):
    shared_lab.select(tmp_path.name.lower())
    return shared_lab


@contextlib.contextmanager
def front(lab, text, *command):
    conf = lab.folder / "front.conf"
    conf.write_text(text)
    lab.start_program("front", FRONT, *command, conf)
    try:
        yield
    finally:
        lab.backends.pop("front").kill()


def nginx(lab, header="X-Forwarded-For", source="127.0.0.1"):
    paths = "".join(f"{kind}_temp_path temp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return front(lab, f"""daemon off; master_process off; user root root; pid front.pid; error_log stderr; events {{ }}
        http {{ access_log off; {paths} server {{ listen 127.0.0.1:{FRONT}; location / {{
            proxy_pass http://127.0.0.1:{lab.port}; proxy_bind {source};
            proxy_set_header Host $host; proxy_set_header {header} {HEADERS[header]}; }} }} }}""",
                 "nginx", "-p", lab.folder, "-c")


def haproxy(lab, option=""):
    return front(lab, f"listen front\n maxconn 9\n bind 127.0.0.1:{FRONT}\n server s 127.0.0.1:{lab.port} {option}\n",
                 "haproxy", "-n", "9", "-f")


def visit(lab, source, headers="", port=FRONT):
    with contextlib.suppress(ConnectionError), \
            socket.create_connection(("127.0.0.1", port), 30 * SLOW, (source, 0)) as s:
        s.sendall(lab.head(headers=headers))
        return is_served(s)
    return False


def advice(lab):
    fix = wait_until(lab.own_failures, what="the refusal")[0]["fix"]
    print(fix)
    assert fix in lab.diagnose()
    return fix


def settings_in(fix):
    return "".join(f"{setting};" for setting in re.findall(r'\w+ = \[?"[^"]+"\]?', fix))


def assert_only_the_visitor_is_served(lab):
    assert visit(lab, VISITOR)
    assert not visit(lab, STRANGER)
    assert not visit(lab, STRANGER, FORGED)
    assert not visit(lab, STRANGER, FORGED, lab.port)


@pytest.mark.parametrize("route, header, source", [
    (ALLOW, "X-Forwarded-For", "127.0.0.1"),
    (ALLOW, "X-Real-IP", LAN_PROXY),
    (ALLOW, "Forwarded", "127.0.0.1"),
    (f'deny = ["10.0.0.0/8", "{STRANGER}"];', "X-Forwarded-For", LAN_PROXY),
    (f'challenge = {{ requests = 0; exempt = ["{VISITOR}"]; }};', "X-Forwarded-For", "127.0.0.1")],
    ids=["allow", "real_ip", "forwarded", "deny", "challenge"])
def test_route(lab, route, header, source):
    lab.configure(route=route)
    with nginx(lab, header, source):
        assert not visit(lab, VISITOR)
        settings = settings_in(advice(lab))
        assert settings == f'trusted_proxies = ["{source}"];client_address = "header:{header}";'
        lab.configure(route=route, listener=settings)
        assert_only_the_visitor_is_served(lab)


@pytest.mark.parametrize("header, extra", [("CF-Connecting-IP", ""), ("X-Real-IP", FORGED)], ids=["none", "several"])
def test_unknown_header(lab, header, extra):
    """A forged header beside the proxy's own must not become the advice."""
    lab.configure(route=ALLOW)
    with nginx(lab, header):
        assert not visit(lab, STRANGER, extra)
        fix = advice(lab)
        assert '"header:NAME"' in fix
        lab.configure(route=ALLOW, listener=settings_in(fix).replace("NAME", header))
        assert_only_the_visitor_is_served(lab)


@pytest.mark.parametrize("wrong", ["", 'client_address = "header:X-Real-IP";'], ids=["unset", "wrong"])
def test_client_address(lab, wrong):
    trusted = 'trusted_proxies = ["127.0.0.1"];'
    lab.configure(route=ALLOW, listener=trusted + wrong)
    with nginx(lab):
        assert not visit(lab, VISITOR)
        fix = advice(lab)
        assert "is in trusted_proxies" in fix and "change allow" not in fix
        lab.configure(route=ALLOW, listener=trusted + settings_in(fix))
        assert_only_the_visitor_is_served(lab)
        wait_until(lambda: "change allow" in lab.own_failures()[0]["fix"], what="the advice for a stranger")


@pytest.mark.parametrize("header", ["X-Forwarded-For", "X-Real-IP", "Forwarded"])
def test_password_except_on_the_lan(lab, header):
    users = write_users(lab.folder, "alice")
    lab.configure(route=f"""auth = {{ users = "{users}"; }};
                            paths = ( {{ match = {{ client = ["10.0.0.0/8"]; }}; public = true; }} );""")
    with nginx(lab, header, LAN_PROXY):
        assert visit(lab, LAN_PROXY) and visit(lab, LAN_PROXY, port=lab.port)
        for forged in "", f"{header}: 10.0.0.9\r\n", f'{header}: "\r\n':
            assert not visit(lab, STRANGER, forged)
        assert visit(lab, STRANGER, f"Authorization: {basic('alice', PASSWORD)}\r\n")


def test_warning_for_a_list_that_admits_the_proxy(lab):
    def warnings():
        listed = json.loads(lab.balancer.ask("show problems json"))["problems"]
        return [p for p in listed if p["kind"] == "proxy_unlisted"]

    route = 'allow = ["10.0.0.0/8"];'
    lab.configure(route=route)
    with nginx(lab, source=LAN_PROXY):
        assert visit(lab, STRANGER)
        warning = str(wait_until(lambda: visit(lab, STRANGER) and warnings(), what="the warning"))
        assert LAN_PROXY in warning and "trusted_proxies" in warning
        lab.configure(route=route,
                      listener=f'trusted_proxies = ["{LAN_PROXY}"]; client_address = "header:X-Forwarded-For";')
        assert not visit(lab, STRANGER) and not warnings()


def test_allow_on_the_listener(lab):
    lab.configure(listener=ALLOW)
    with nginx(lab):
        assert not visit(lab, VISITOR)
        fix = advice(lab)
        assert "move allow to every route" in fix and "trusted_proxies and client_address" in fix
        lab.configure(route=ALLOW,
                      listener='trusted_proxies = ["127.0.0.1"]; client_address = "header:X-Forwarded-For";')
        assert_only_the_visitor_is_served(lab)


def test_rate_limit(lab):
    route = 'rate_limit = { requests = 1; per = "1h"; };'
    lab.configure(route=route)
    with nginx(lab):
        assert visit(lab, STRANGER) and not visit(lab, VISITOR)
        lab.configure(route=route, listener=settings_in(advice(lab)))
        assert visit(lab, STRANGER)
        assert_only_the_visitor_is_served(lab)


def test_limit_by_host(lab):
    lab.configure(route='rate_limit = { requests = 1; per = "1h"; by = "host"; };')
    assert lab.get() and not lab.get()
    assert "proxy" not in advice(lab)


def test_ban(lab):
    proxy = "10.0.0.6"
    lab.configure(listener='accept_proxy = ["127.0.0.7"];')
    lab.balancer.ask(f"ban {proxy} for 1h")
    assert not lab.get(prefix=f"PROXY TCP4 {proxy} 192.0.2.2 1 2\r\n".encode())
    fix = advice(lab)
    assert f'trusted_proxies = ["{proxy}"]' in fix and f"`unban {proxy}`" in fix


def test_tcp(lab):
    lab.configure(mode="tcp", listener=ALLOW)
    with haproxy(lab):
        assert not visit(lab, VISITOR)
    fix = advice(lab)
    assert "accept_proxy" in fix and "trusted_proxies" not in fix
    lab.configure(mode="tcp", listener=ALLOW + 'accept_proxy = ["127.0.0.1"];')
    with haproxy(lab, "send-proxy"):
        assert_only_the_visitor_is_served(lab)


@pytest.mark.parametrize("headers", ["", f"X-Forwarded-For: {VISITOR}\r\n"], ids=["plain", "forged"])
def test_stranger(lab, headers):
    lab.configure(route=ALLOW)
    assert not visit(lab, STRANGER, headers, lab.port)
    fix = advice(lab)
    assert not settings_in(fix) and STRANGER not in fix
    assert ("anyone can forge" in fix) == ("trusted_proxies" in fix) == bool(headers)
