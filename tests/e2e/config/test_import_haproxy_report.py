"""An import behaves as HAProxy does, or exits with 1. It then admits no client that HAProxy refuses."""

import shutil
import subprocess
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from harness import actors
from harness.cases.haproxy_generator import DEFAULTS, WEBSOCKET, Request
from harness.lab import BALANCER, Network, Process, wait_until
from harness.labs import h3_lab
from harness.labs.haproxy_comparison import (both_running, import_text, observe, observe_both, start_nameservers,
                                             surroundings)
from harness.labs.haproxy_lab import CLIENT, HAPROXY, Balancer

pytestmark = [pytest.mark.skipif(not shutil.which("haproxy"), reason="haproxy is not installed"),
              pytest.mark.usefixtures("servers")]

PRELUDE = "\n".join([*DEFAULTS, "mode http", "backend other", "mode tcp", "server a @a", ""])
WEB = "listen web\nbind :8080\nserver b @b\n"
PROXIED = "listen web\nbind :8080 accept-proxy\nserver b @b\n"
TCP = "listen web\nmode tcp\nbind :8080\nserver b @b\ntcp-request inspect-delay 60s\n"
HELLO = "tcp-request content accept if { req.ssl_hello_type 1 }\n"
SUITE = "TLS_AES_256_GCM_SHA384"


class Case(NamedTuple):
    text: str
    request: Request
    theirs: str | int  # the server that responds, or the status
    reported: str | None = None  # part of the `differs` finding; without one, both sides must see the same
    ours: str | int | None = None


def named(name: str) -> Request:
    return Request(8080, tls=True, sni=name)


def with_headers(headers: dict[str, str]) -> Request:
    return Request(8080, headers={"Host": "h"} | headers)


CASES = {
    "sni_regex_routes": Case(TCP + HELLO + "use_backend other if { req.ssl_sni -m reg ^a[.] }", named("a.test"), "a",
                             "only as a whole", "closed"),
    **{f"sni_{method}_rejects": Case(TCP + f"tcp-request content reject if {{ req.ssl_sni -m {method} {pattern} }}",
                                     named("bad.test.org"), "closed", "differs: tcp-request content", "closed")
       for method, pattern in [("reg", "^bad"), ("beg", "bad"), ("sub", "test"), ("end", "st.org"), ("dom", "test"),
                               ("found", ""), ("len", "12")]},
    "only_tls": Case(TCP + HELLO + "tcp-request content reject", Request(8080), "closed"),
    "dst_port_from_proxy_header": Case(PROXIED + "redirect scheme https if { dst_port 80 }",
                                       Request(8080, proxy=("192.0.2.7", 80)), 302, "PROXY header", 503),
    "dst_port_in_a_header": Case(PROXIED + "http-request set-header X-Port %[dst_port]",
                                 Request(8080, proxy=("192.0.2.7", 80)), "b", "cannot compute", "b"),
    "sender_of_proxy_header": Case(PROXIED + "tcp-request connection reject unless { src 192.0.2.7 }",
                                   Request(8080, proxy=("192.0.2.7", 80)), "closed", "sender of the PROXY", "closed"),
    "regex_on_an_element": Case(WEB + "http-request deny if { hdr_reg(x-role) ^guest$ }",
                                with_headers({"X-Role": "staff, guest"}), 403),
    "regex_across_elements": Case(WEB + "http-request deny unless { hdr_reg(x-role) ^s.*t$ }",
                                  with_headers({"X-Role": "staff, guest"}), 403),
    "number_in_a_header": Case(WEB + "http-request deny if { hdr(x-n) -m int gt 5 }", with_headers({"X-N": "7"}), 403,
                               "match method", 503),
    "address_in_a_header": Case(WEB + "http-request deny if { hdr(x-ip) -m ip 192.0.2.0/24 }",
                                with_headers({"X-Ip": "192.0.2.7"}), 403, "match method", 503),
    "connect": Case(WEB + "http-request deny if METH_CONNECT",
                    Request(8080, method="CONNECT", target="h:80", headers={"Host": "h:80"}), 403, "CONNECT", 501),
    "append_slash": Case(WEB + "redirect prefix / append-slash if { path /docs }", Request(8080, target="/docs"), 302,
                         "append-slash", 503),
    "semicolon_in_a_query": Case(WEB + "http-request deny if { urlp(x) 1 }", Request(8080, target="/?a=1;x=1"), 403,
                                 "splits a query", 503),
    "parameter_without_a_value": Case(WEB + "http-request deny unless { urlp(x) -m found }",
                                      Request(8080, target="/?x"), 403, "splits a query", 503),
    "query_selects_a_guard": Case(WEB + "use_backend shut if { urlp(x) 1 }\nbackend shut\nhttp-request deny\n"
                                  "server a @a", Request(8080, target="/?a=1;x=1"), 403, "splits a query", 503),
    "cookie_suffix": Case(WEB + "http-request deny if { cook_end(x) 1 }", with_headers({"Cookie": "x=1, a=2"}), 403,
                          "splits cookies", 503),
    "no_servers": Case(WEB + "listen empty\nmode tcp\nbind :8081", Request(8081), "closed", "no server", "not bound"),
    "verify_in_a_file_name": Case("listen web\nbind :8080 ssl crt-list @dir/crt.lst\nserver b @b",
                                  Request(8080, tls=True), "b"),
    "websocket_to_http2": Case("listen web\nbind :8080\nserver h2 127.0.0.1:8081 proto h2\n"
                               "listen inner\nbind :8081\nserver b @b", with_headers(WEBSOCKET),
                               101, "WebSockets", "b"),
    "websocket_response_header": Case(WEB + "http-response set-header X-Out 1", with_headers(WEBSOCKET), 101),
    "indirect_cookie": Case("listen web\nbind :8080\ncookie b0 insert indirect\nserver b @b cookie b",
                            with_headers({"Cookie": "x=1; b0=old; y=2"}), "b"),
    "indirect_cookie_alone": Case("listen web\nbind :8080\ncookie b0 insert indirect\nserver b @b cookie b",
                                  with_headers({"Cookie": "b0=old"}), "b"),
    "source": Case(WEB + "source 10.10.10.113", Request(8080), "b"),
    "replace_uri": Case(WEB + r"http-request replace-uri ^/api(/.*) \1", Request(8080, target="/api/x?y=/api/z"), "b"),
}


@pytest.fixture(scope="module")
def servers(network: Network, authority: actors.Authority) -> Iterator[None]:
    with surroundings(network, authority):
        yield


def imported(site: actors.Site, text: str, reported: str | None) -> str:
    result = import_text(site, PRELUDE + text)
    assert result.returncode == (reported is not None), result.stderr
    assert not reported or any(reported in line for line in result.stderr.splitlines() if ": differs: " in line)
    assert "never holds" not in result.stderr
    return result.stdout


def outcome(seen: list[dict]) -> str | int:
    return seen[0].get("server", seen[0]["status"])


@pytest.mark.parametrize("name", CASES)
def test_result_matches_haproxy_or_is_reported(site: actors.Site, name: str) -> None:
    case = CASES[name]
    with both_running(site, imported(site, case.text, case.reported)):
        ours, theirs = observe_both(site, case.request)
    assert outcome(theirs) == case.theirs
    if case.reported:
        assert outcome(ours) == case.ours
    else:
        assert ours == theirs


@pytest.mark.parametrize(("fetch", "sent", "note", "servers_seen"), [
    ("urlp", Request(8080, target="/?a=1;x=1"), "only & separates", ["b", "a"]),
    ("urlp", Request(8080, target="/?x"), "without =", ["a", "b"]),
    ("cook", with_headers({"Cookie": "a=1, x=1"}), "a comma does not separate", ["b", "a"]),
], ids=["semicolon", "bare name", "comma"])
def test_other_separators_get_a_note_without_a_guard(site: actors.Site, fetch: str, sent: Request, note: str,
                                                     servers_seen: list) -> None:
    rules = f"use_backend open if {{ {fetch}(x) -m found }}\nbackend open\nserver a @a"
    result = import_text(site, PRELUDE + WEB + rules)
    assert result.returncode == 0 and note in result.stderr
    with both_running(site, result.stdout):
        assert [outcome(seen) for seen in observe_both(site, sent)] == servers_seen


@pytest.mark.parametrize("condition", ["if { cook(x) -m found }", "unless { cook(x) -i 1 on }", "if { cook_beg(x) 1 }"])
def test_a_refusing_rule_splits_cookies_as_haproxy_does(site: actors.Site, condition: str) -> None:
    cookies = ["x=1", "a=1, x=1", "x=1,a=2", "a=1; x = 1 ; b", "x=12", "x=ON", "X=1", "ax=1", "x", "x=", "a=1; x=",
               "a=1;x=", "x=;a=1", "x=2; x=1", 'a="b; x=1"', 'a="b,"; x=1', r'a="\"; x=1', 'a"; x=1', 'x="1"', "a=x=1",
               "a,x=1", ";;x=1", f"a={'b' * 6000}; x=1"]
    with both_running(site, imported(site, f"{WEB}http-request deny {condition}", None)):
        seen = {cookie: [outcome(side) for side in observe_both(site, with_headers({"Cookie": cookie}))]
                for cookie in cookies}
    assert not {cookie: sides for cookie, sides in seen.items() if sides[0] != sides[1]}
    assert {theirs for _, theirs in seen.values()} == {"b", 403}


@pytest.mark.parametrize(("condition", "admitted"), [("unless { hdr(x-role) staff }", '"a", staff'),
                                                     ("if { hdr_reg(x-role) a.staff }", '"a", "staff"')])
def test_a_comma_between_quotes_admits_no_refused_client(site: actors.Site, condition: str, admitted: str) -> None:
    with both_running(site, imported(site, f"{WEB}http-request deny {condition}", None)):
        for value, expected in [('"a,staff,b"', 403), (admitted, "b")]:
            assert [outcome(seen) for seen in observe_both(site, with_headers({"X-Role": value}))] == [expected] * 2


LOGIN = "http-request auth unless { http_auth(u) }\nuserlist u\nuser ann insecure-password secret"


def test_an_exception_to_a_login_stays_open(site: actors.Site) -> None:
    with both_running(site, imported(site, f"{WEB}http-request allow if {{ path_end .css }}\n{LOGIN}", None)):
        for target, expected in [("/a.css", "b"), ("/a", 401)]:
            assert [outcome(seen) for seen in observe_both(site, Request(8080, target=target))] == [expected] * 2


def test_metrics_before_a_login_are_open_only_to_private_addresses(site: actors.Site) -> None:
    rules = f"http-request use-service prometheus-exporter if {{ path /metrics }}\n{LOGIN}"
    with both_running(site, imported(site, PROXIED + rules, None)):
        for client, expected in [("10.1.2.3", 200), ("192.0.2.7", 403)]:
            assert outcome(observe(site, BALANCER, Request(8080, target="/metrics", proxy=(client, 80)))) == expected


def test_a_guarded_rewrite_is_reported_without_a_shifted_line_number(site: actors.Site) -> None:
    rules = "http-request deny if { path_beg /admin } !{ src 192.0.2.7 }\nhttp-request replace-path /api(/.*) \\1"
    result = import_text(site, PRELUDE + WEB + rules)
    assert "is rewritten to a path that another route protects" in result.stderr and result.returncode == 1
    assert "at line" not in result.stderr + result.stdout


@pytest.mark.parametrize(("bind", "setting"), [(f"ciphersuites {SUITE}", ""),
                                               ("", f"global\nssl-default-bind-ciphersuites {SUITE}")])
def test_a_restriction_of_tls13_suites_is_reported(site: actors.Site, bind: str, setting: str) -> None:
    def connects(suite: str) -> bool:
        command = ["openssl", "s_client", "-connect", f"{HAPROXY}:8080", "-tls1_3", "-ciphersuites", suite]
        return subprocess.run(command, input=b"", capture_output=True, check=False).returncode == 0

    text = f"listen web\nbind :8080 ssl crt @pem {bind}\nserver b @b"
    with both_running(site, imported(site, f"{setting}\ndefaults\nmode http\n{text}", "cannot restrict")):
        assert connects(SUITE) and not connects("TLS_AES_128_GCM_SHA256")


@pytest.mark.parametrize("option", ["proto h2", "alpn h2"])
def test_http2_without_tls_is_served(site: actors.Site, option: str) -> None:
    with both_running(site, imported(site, f"listen web\nbind :8080 {option}\nserver b @b", None)):
        for address in (HAPROXY, BALANCER):
            assert '"server": "b"' in site.curl("--http2-prior-knowledge", f"http://{address}:8080/")


def test_a_quic_bind_serves_http3(site: actors.Site) -> None:
    """Debian's HAProxy has no QUIC, so this runs only the import."""
    program = h3_lab.compile_client(site.folder)
    text = "listen web\nbind :8443 ssl crt @pem alpn h2\nbind quic4@:8443 ssl crt @pem alpn h3\nserver b @b"
    site.balancer = Balancer(site, text=imported(site, text, None))
    client = h3_lab.Http3(program, BALANCER, 8443, "aegisagent.ai")
    try:
        wait_until(lambda: client.poll() or client.ready, what="the QUIC handshake")
        response = client.request("/")
        wait_until(lambda: client.poll() or response.ended, what="the response")
    finally:
        client.close()
    assert b'"server": "b"' in response.body


def test_a_greeting_that_only_contains_220_is_reported(site: actors.Site) -> None:
    text = "listen mail\nmode tcp\nbind :8080\noption smtpchk\nserver good @smtp check\nserver busy @busy check"
    with both_running(site, imported(site, text, "220")) as (ours, theirs):
        assert theirs == {"other/a": True, "mail/good": True, "mail/busy": False}
        assert ours["mail/good"]


@pytest.mark.skipif(not shutil.which("caddy"), reason="caddy is not installed")
def test_a_hello_check_passes_on_a_server_that_needs_sni(site: actors.Site) -> None:
    keys = site.authority.folder
    (site.folder / "Caddyfile").write_text(
        "{\nadmin off\nauto_https off\n}\n"
        f"https://aegisagent.ai:9443 {{\ntls {keys}/aegis-01.pem {keys}/aegis-01.key\nrespond caddy\n}}\n")
    caddy = site.backends["caddy"] = Process(
        site.machine("client"), site.folder / "caddy", "env", f"XDG_DATA_HOME={site.folder}",
        f"XDG_CONFIG_HOME={site.folder}", "caddy", "run", "--config", str(site.folder / "Caddyfile"))
    wait_until(lambda: "serving initial configuration" in caddy.log(), 30, "Caddy")
    text = ("listen web\nmode tcp\nbind :8080\noption ssl-hello-chk\n"
            f"server caddy {CLIENT}:9443 check\nserver b @plain check")
    with both_running(site, imported(site, text, None)) as (ours, theirs):
        assert ours | {"other/a": True} == theirs == {"other/a": True, "web/caddy": True, "web/b": False}
        assert site.curl("--connect-to", f"::{BALANCER}:8080", "https://aegisagent.ai:9443/") == "caddy"


@pytest.mark.skipif(not shutil.which("dnsmasq"), reason="dnsmasq is not installed")
@pytest.mark.parametrize("second", ["resolvers near", "resolvers far", ""])
def test_names_keep_their_resolvers_or_are_reported(site: actors.Site, second: str) -> None:
    text = ("resolvers near\nnameserver n 10.10.10.50:5353\nresolvers far\nnameserver n 10.10.10.104:5353\n"
            "listen one\nbind :8080\nserver b app.test:@port_b resolvers near init-addr none\n"
            f"listen two\nbind :8081\nretries 0\nserver c app.test:@port_c {second} init-addr none")
    is_same = second == "resolvers near"
    conf = imported(site, text, None if is_same else "same nameservers")
    if not second:
        return  # HAProxy would ask the machine's own nameserver
    start_nameservers(site)
    with both_running(site, conf):
        assert [outcome(seen) for seen in observe_both(site, Request(8080))] == ["b", "b"]
        assert [outcome(seen) for seen in observe_both(site, Request(8081))] == ["c", "c" if is_same else 503]
