"""Errors are not cached, a folder's redirect reaches the visitor, and the log holds no token."""

import re
import socket

import pytest

from harness import lab
from harness.labs import apps_lab
from harness.labs.dashboard_lab import chromium
from harness.labs.endpoints import Daemon
from harness.peers.threaded_server import CallbackServer

YEAR = "max-age=31536000, immutable"
NGINX = """daemon off; master_process off; user root root; pid DIR/pid; error_log DIR/error.log; events { }
http { access_log off; client_body_temp_path DIR/t1; proxy_temp_path DIR/t2; fastcgi_temp_path DIR/t3;
       uwsgi_temp_path DIR/t4; scgi_temp_path DIR/t5; large_client_header_buffers 4 128k;
       server { listen 8080; listen 8081 proxy_protocol; root DIR/www;
                location = /other-port { return 301 http://$host:9090/other-port/; }
                location = /fragment { return 301 "http://$host:8080/fragment/#/home"; }
                location = /other-path { return 301 http://$host:8080/admin/; }
                location = /other-host { return 301 http://b.test:8080/other-host/; }
                location = /error.html { expires 1y; return 200 "sorry"; }
                location = /gone { add_header Cache-Control max-age=60 always; return 410; } } }"""


@pytest.fixture
def bed(authority, tmp_path):
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        for name in ("docs", "café", "c++"):
            (bed.folder / "www" / name).mkdir(parents=True)
        (bed.folder / "www/docs/index.html").write_text("the manual")
        (bed.folder / "nginx.conf").write_text(NGINX.replace("DIR", str(bed.folder)))
        bed.program("nginx", 8080, "nginx", "-p", str(bed.folder), "-c", str(bed.folder / "nginx.conf"))
        yield bed


def site(keys="", host="a.test", port=8080):
    return f'{{ host = "{host}"; servers = ["127.0.0.1:{port}"]; health = "off"; {keys} }}'


def header(bed, name, url, *options):
    head = bed.fetch("-D-", "-o/dev/null", url, *options)
    assert head.startswith("HTTP/"), head
    return re.findall(rf"(?im)^{name}: (.*?)\r?$", head)


def rule(value, name="Cache-Control"):
    return f'headers = {{ response_set = {{ {name} = "{value}"; }}; }};'


def test_rules_cache_pages_but_no_errors(bed):
    never, stale = "no-store", "public, max-age=0, must-revalidate"
    page = 'error_pages = ( { statuses = [502, 503]; backend = "pages"; path = "/error.html"; } );'
    away = 'error_pages = ( { statuses = [502, 503]; redirect = "http://b.test/"; } );'
    cases = {  # the keys, the port, and Cache-Control for a page, a 404 and a 410 that has its own
        "year": (rule(YEAR), 8080, [[YEAR], [never], [never]]),
        "down": (rule(YEAR), 9, [[never]] * 3),
        "stale": (rule(stale), 8080, [[stale]] * 3),
        "none": ("", 8080, [[], [], ["max-age=60"]]),
        "page": (page, 9, [[]] * 3),
        "away": (rule(YEAR) + away, 9, [[never]] * 3),
    }
    bed.serve(", ".join(site(keys + "retries = 0;", f"http://{name}.test", port)
                        for name, (keys, port, _) in cases.items()) + "," + site(rule(YEAR, "CDN-Cache-Control")),
              more='backends = ( { name = "pages"; servers = ["127.0.0.1:8080"]; } );')
    assert {name: [header(bed, "Cache-Control", f"http://{name}.test{path}") for path in ("/docs/", "/none", "/gone")]
            for name in cases} == {name: case[2] for name, case in cases.items()}
    assert bed.fetch("http://page.test/") == "sorry"
    assert [header(bed, "CDN-Cache-Control", f"https://a.test{path}") for path in ("/docs/", "/none")] == [
        [YEAR], [never]]


def test_chromium_shows_the_page_after_a_recovery(site, tmp_path):
    site.balancer = Daemon(site, text=f"""sites = ( {{ host = "http://a.test"; servers = ["127.0.0.1:8080"];
                                                      health = "off"; retries = 0; {rule(YEAR)} }} );""")
    with chromium(tmp_path) as browser:
        browser.driver.get("http://a.test/page")
        assert re.match("50[23] ", browser.texts("body")[0])
        with CallbackServer(site.machine("balancer"), "127.0.0.1", 8080,
                            lambda *_: (200, {"Content-Type": "text/plain"}, b"recovered")):
            browser.driver.get("about:blank")
            browser.driver.get("http://a.test/page")
            assert browser.texts("body") == ["recovered"]


def test_slash_redirect_gets_the_visitors_origin(bed):
    own_rule = """headers = { response_set = ( { name = "Location"; regex = "^http://[^/]+:8080/";
                                                  replacement = "https://b.test/"; } ); };"""
    bed.serve(", ".join([site(), site(host="http://plain.test"), site(own_rule, "http://rule.test"),
                         site('rewrite = { add_prefix = "/docs"; };', "http://prefix.test"),
                         site('rewrite = { strip_prefix = "/app"; };', "http://strip.test"),
                         site('proxy_protocol = "v2";', "http://proxied.test", 8081)]))
    expected = {
        "https://a.test/docs": "https://a.test/docs/",
        "https://a.test/docs?a=b%20c": "https://a.test/docs/?a=b%20c",
        "https://a.test/caf%c3%a9": "https://a.test/caf%C3%A9/",
        "https://a.test/c%2B%2B": "https://a.test/c++/",
        "https://a.test/fragment": "https://a.test/fragment/#/home",
        "http://plain.test/docs": "http://plain.test/docs/",
        "http://proxied.test/docs": "http://proxied.test/docs/",
        "https://a.test/other-port": "http://a.test:9090/other-port/",
        "https://a.test/other-path": "http://a.test:8080/admin/",
        "https://a.test/other-host": "http://b.test:8080/other-host/",
        "http://rule.test/docs": "https://b.test/docs/",
        "http://strip.test/app/docs": "http://strip.test:8080/docs/",
    }
    assert {url: header(bed, "Location", url)[0] for url in expected} == expected
    assert header(bed, "Location", "https://a.test/docs", "-HHost: a.test:8443") == ["https://a.test:8443/docs/"]
    assert header(bed, "Location", "http://plain.test/docs", "-HX-Forwarded-Proto: https") == [
        "https://plain.test/docs/"]
    assert bed.fetch("-L", "https://a.test/docs") == "the manual"


def test_credentials_in_the_query_are_masked(bed):
    secret = "token=s3&access_token=s3cr3t&api_key=s3cr3t&apiKey=s3cr3t&password=s3cr3t&secret=s3cr3t&client_secret=s3"
    secret += "".join(f"&{name}=s3{'x' * 18}" for name in ("X-Plex-Token", "authSig", "X-Amz-Signature", "key"))
    kept = f"page_token=2&tokens=3&q=token&password=&keyword={'x' * 20}&code=DE"
    bed.application(9000)
    bed.serve(site(port=9000))
    with socket.socket(socket.AF_UNIX) as tracer, tracer.makefile() as trace:
        tracer.settimeout(30 * lab.SLOW)
        tracer.connect(str(bed.balancer.socket))
        tracer.sendall(b"show trace a.test\n")
        assert trace.readline().startswith("# ")
        bed.fetch(f"https://a.test/token=1?{secret}&{kept}")
        traced = next(line for line in trace if "path=" in line)
    logged = lab.wait_until(lambda: [line for line in bed.balancer.access_log() if "path=" in line])[0]
    for line in traced, logged:
        assert f" path=/token=1?{re.sub('=s3[^&]*', '=***', secret)}&{kept} " in line


@pytest.mark.parametrize("keys, name, value, status", [
    ("compress = true;", "If-None-Match", 'W/"{}-aegislb"', "200"),
    ('headers = { request_set = ( { name = "Cookie"; regex = "b=1"; replacement = ""; } ); };', "Cookie", "a={}",
     "200"),
    ('headers = { request_set = ( { name = "Cookie"; regex = "x"; replacement = "xx"; } ); };', "Cookie", "a={}",
     "431"),
], ids=["tags", "cookie", "doubled"])
def test_large_edited_header_is_no_lack_of_memory(bed, keys, name, value, status):
    bed.serve(site(keys))
    assert bed.fetch("--http1.1", "-o/dev/null", "-w%{http_code}", "https://a.test/docs/", "-H",
                     f"{name}: {value.format('x' * 49000)}") == status
    assert "memory" not in bed.balancer.ask("show problems")
