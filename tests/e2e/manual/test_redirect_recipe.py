"""The manual's recipes for rewriting redirects match nginx's proxy_redirect, and add a prefix exactly once."""

import contextlib
import http.client
import re
from pathlib import Path

from harness.lab import BALANCER, SLOW, Process, wait_until
from harness.labs.endpoints import Daemon

MANUAL = Path(__file__).parents[3] / "doc"
NGINX = """daemon off; master_process off; user root root; pid pid; error_log stderr; events {}
http { access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
    scgi_temp_path t;
    server { listen 127.0.0.1:8080; root .;
        location /go { absolute_redirect off; return 302 $arg_to; }
        location /aware { absolute_redirect off; add_header Set-Cookie "a=1; Path=$http_x_forwarded_prefix$arg_to";
                          return 302 $arg_origin$http_x_forwarded_prefix$arg_to; }
        location /cookie { add_header Set-Cookie "$arg_name=1; path=$arg_path; Secure"; return 204; }
        location /login { add_header Set-Cookie "a=1; Path=/"; add_header Set-Cookie "b=2; Path=/x; Secure";
                          add_header Set-Cookie "c=3"; return 204; } }
    server { listen 81; proxy_set_header Host $host;
        location / { proxy_pass http://127.0.0.1:8080;
            proxy_redirect http://example.org:8080/ https://example.org/;
            proxy_redirect http://127.0.0.1:8080/ https://example.org/; }
        location /wiki/ { proxy_pass http://127.0.0.1:8080/; proxy_cookie_path / /wiki/;
            proxy_redirect http://example.org:8080/ https://example.org/wiki/;
            proxy_redirect http://127.0.0.1:8080/ https://example.org/wiki/;
            proxy_redirect / https://example.org/wiki/; } } }"""
TARGETS = ["http://127.0.0.1:8080/a?b=1", "http://example.org:8080//other.example", "/relative",
           "https://login.example/?next=http://example.org:8080/", "http://example.org:808/"]


def get(path, port=80, host="example.org"):
    with contextlib.closing(http.client.HTTPConnection(BALANCER, port, timeout=30 * SLOW)) as client:
        client.request("GET", path, headers={"Host": host})
        response = client.getresponse()
        return response.status, response.getheader("Location"), response.getheader("Set-Cookie")


def recipe(page, heading):
    return re.search(rf"(?s)## {heading}\n.*?```conf\n(.*?)```", (MANUAL / page).read_text())[1]


def serve_the_recipes(site):
    headers = recipe("routing.md", "Rewriting redirects")
    prefixed = recipe("routing.md", "Redirects under a prefix")
    folder = site.folder / "nginx"
    (folder / "docs").mkdir(parents=True)
    (folder / "conf").write_text(NGINX)
    site.backends["nginx"] = Process(site.machine("balancer"), folder, "nginx", "-p", str(folder), "-c", "conf")
    wait_until((folder / "pid").exists, what="nginx")
    site.balancer = Daemon(site, text=f"""backends = ( {{ name = "app"; servers = ["127.0.0.1:8080"]; }} );
        listeners = ( {{ mode = "http"; bind = ["*:80"]; routes = (
            {{ host = "unedited.test"; backend = "app"; }},
            {{ backend = "app"; {headers} paths = ( {prefixed} ); }} ); }} );""")


def test_the_recipes_match_nginx(site):
    serve_the_recipes(site)
    assert get("/docs", host="unedited.test")[1] == "http://unedited.test/docs/"
    assert get("/go?to=http://unedited.test:8080/a", host="unedited.test")[1] == "http://unedited.test:8080/a"
    for prefix in "", "/wiki":
        assert get(f"{prefix}/docs")[1] == f"https://example.org{prefix}/docs/"
        assert get(f"{prefix}/go?to=http://localhost:8080")[1] == f"https://example.org{prefix}/"
        assert get(f"{prefix}/go?to=//cdn.example/")[1] == "//cdn.example/"
        for path in "/docs", "/docs?a=1", *(f"/go?to={target}" for target in TARGETS):
            assert get(prefix + path) == get(prefix + path, 81)
    # nginx's location has only /wiki/. The route also has /wiki, where browsers do not send a cookie with Path=/wiki/.
    assert get("/wiki/login")[2] == get("/wiki/login", 81)[2].replace("/wiki/,", "/wiki,")
    assert get("/wiki/login")[2] == "a=1; Path=/wiki, b=2; Path=/wiki/x; Secure, c=3"


def test_an_application_that_uses_the_prefix_does_not_get_it_twice(site):
    serve_the_recipes(site)
    for origin in "", "http://127.0.0.1:8080", "http://example.org", "https://example.org":
        for to in "/", "/login", "/wiki/page":
            _, location, cookie = get(f"/wiki/aware?origin={origin}&to={to}")
            assert (location, cookie) == (f"https://example.org/wiki{to}", f"a=1; Path=/wiki{to}")
        assert get(f"/wiki/aware?origin={origin}")[1:] == ("https://example.org/wiki/", "a=1; Path=/wiki")
    assert get("/wiki/go?to=/wiki?a=1")[1] == "https://example.org/wiki/?a=1"
    assert get("/wiki/cookie?name=a&path=/wiki")[2] == "a=1; path=/wiki; Secure"


def test_an_application_that_ignores_the_prefix_gets_it(site):
    serve_the_recipes(site)
    for origin in "", "http://127.0.0.1:8080", "http://example.org", "https://example.org":
        for to in "/", "/login", "/wikipedia", "/wiki-help":
            assert get(f"/wiki/go?to={origin}{to}")[1] == f"https://example.org/wiki{to}"
    for elsewhere in "https://example.org.test/", "https://sso.example.org/", "page":
        assert get(f"/wiki/go?to={elsewhere}")[1] == elsewhere
    assert get("/wiki/cookie?name=a&path=/wikipedia")[2] == "a=1; path=/wiki/wikipedia; Secure"
    # Browsers reject such a cookie with any other path.
    assert get("/wiki/cookie?name=__Host-a&path=/")[2] == "__Host-a=1; path=/; Secure"
