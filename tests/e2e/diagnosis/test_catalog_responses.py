"""Faults without any 5xx: `diagnose` names the change that cures the request, and that change cures the site."""

import re
import shutil

import pytest

from harness.cases.faults import AUTH
from harness.lab import wait_until
from harness.labs.diagnosis_lab import advice_in
from harness.labs.sites_lab import APP, APP_TLS, CADDY, CDN, CDN_SOURCE, OK, SOCKETS, STRANGER, VISITOR, sites_lab

LOGIN = "-u", "user:secret"
PAGE = "return 200 '<html><script src=\"%s\"></script>ok';"
COOKIE = 'add_header Set-Cookie "id=1; %s";' + OK
SCRIPT = "return 200 '<script>api = \"%s\"</script>ok';"
LOCAL_ONLY = 'if ($host !~ "^(localhost|127.0.0.1)$") { return %d "Invalid Host header"; }' + OK


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with sites_lab(tmp_path_factory.mktemp("responses")) as made:
        yield made


@pytest.fixture
def lab(shared_lab):
    shared_lab.next_host()
    return shared_lab


def advised(report, key):
    """Returns the setting that a fix names, so that the test applies the advice as it is printed."""
    return re.search(rf"fix: .*?\b({key} = (\{{.*\}}|\(.*\)))", report)[1] + ";"


def assert_cured(lab, *request):
    assert lab.visit(*request) == 200 and lab.body.endswith("ok")
    wait_until(lambda: not lab.problems(), what="the problem to end")
    assert lab.check(*request[:1]) == 0
    report = lab.diagnose(*request[:1])
    assert not advice_in(re.sub(r"\((unauthorized|source_refused|no_route)\).*\n.*\n.*", "", report))


@pytest.mark.parametrize("guard", ["", AUTH, f'allow = ["{VISITOR}"];'], ids=["open", "auth", "allow"])
@pytest.mark.parametrize("status", [400, 403])
def test_the_application_rejects_the_host(lab, status, guard):
    lab.nginx(LOCAL_ONLY % status)
    lab.configure(site=guard)
    assert lab.visit("/", *LOGIN, times=40) == status
    assert "Host" in lab.await_problem("host_broken", "critical")["text"]
    assert lab.check() == 2
    report = lab.diagnose()
    assert f"add {lab.host} to the application's allowed hosts" in report and "Invalid Host header" in report
    assert "every visitor" in report

    lab.configure(site=guard + advised(report, "rewrite"))
    assert_cured(lab, "/", *LOGIN)
    assert not guard or lab.visit(source=STRANGER) in (401, 403)


def test_https_is_missing_in_servers(lab):
    lab.nginx(OK)
    lab.configure(server=f"127.0.0.1:{APP_TLS}")
    assert lab.visit(times=40) == 400
    advice = f"write https://127.0.0.1:{APP_TLS} in servers"
    assert advice in lab.await_problem("host_broken", "critical")["text"]
    assert lab.diagnose().count(advice) == 1

    lab.configure(server=f"https://127.0.0.1:{APP_TLS}", site='tls = { ca = "PKI/ca.crt"; server_name = "HOST"; };')
    assert_cured(lab)


@pytest.mark.parametrize("rules, keys, words, key", [
    ("if ($host != HOST) { return 400; }", 'rewrite = { host = "app.internal"; };', "remove rewrite.host", None),
    ("if ($http_x_forwarded_for) { return 400; }", "", "trusted proxies", "headers"),
    ("if ($http_x_tenant) { return 400; }", 'headers = { request_set = ( { name = "X-Tenant"; value = "a"; } ); };',
     "the route's headers", None),
    ("if ($http_x_forwarded_ssl != on) { return 301 https://$host$request_uri; }", "", "redirects to itself",
     "headers"),
    ("if ($http_x_forwarded_proto != https) { return 301 https://$host$request_uri; }",
     'headers = { request_remove = ["X-Forwarded-Proto"]; };', "the route's headers", None),
    ("if ($host != HOST) { return 301 https://HOST$request_uri; }", 'rewrite = { host = "app.internal"; };',
     "remove rewrite.host", None)],
    ids=["rewritten_host", "untrusted_proxy", "added_header", "other_scheme_header", "removed_scheme", "canonical"])
def test_one_change_cures_the_request(lab, rules, keys, words, key):
    lab.nginx(rules + OK)
    lab.configure(site=keys)
    assert lab.visit(times=5) in (301, 400)
    lab.await_problem("host_broken", "critical")
    report = lab.diagnose()
    assert words in report

    lab.configure(site=advised(report, key) if key else "")
    assert_cured(lab)


@pytest.mark.parametrize("guard", ["", AUTH], ids=["open", "auth"])
def test_a_loop_from_https_to_http_and_back(lab, guard):
    rules = 'if ($http_x_forwarded_proto != %s) { return 301 %s://HOST$request_uri; }' + OK
    lab.nginx(rules % ("http", "http"))
    lab.configure(site=guard)
    assert lab.visit("/", *LOGIN, "--location-trusted") == 301
    assert "redirect loop" in lab.await_problem("host_broken", "critical")["text"]
    report = lab.diagnose()
    assert lab.fill("https://HOST/ -> http://HOST/ -> https://HOST/") in report
    assert lab.fill("fix: set the application's public URL to https://HOST") in report

    lab.nginx(rules % ("https", "https"))
    assert_cured(lab, "/", *LOGIN)


def test_a_loop_between_a_route_and_the_application(lab):
    lab.nginx("if ($host = HOST) { return 301 https://www-HOST/; }" + OK)
    lab.configure(more=', { host = "www-HOST"; redirect = { host = "HOST"; }; }')
    assert lab.visit() == 301
    lab.await_problem("host_broken", "critical")
    report = lab.diagnose()
    assert lab.fill("https://HOST/ -> https://www-HOST/ -> https://HOST/") in report and "route at line" in report

    lab.nginx(OK)
    assert lab.visit("https://www-HOST/") == 200
    wait_until(lambda: not lab.problems(), 40, "the problems of both hosts to end")


def test_a_cdn_sends_https_visitors_to_port_80(lab):
    lab.nginx(OK)
    guard = f'allow = ["{VISITOR}"];'
    lab.configure(site=guard)
    assert lab.visit(via=CDN) == 301
    assert "port 80" in lab.await_problem("host_broken", "notice")["text"]
    report = lab.diagnose()
    assert "redirect loop" in report and "firewall" not in report
    assert f"if {CDN_SOURCE} is your proxy" in report and "trusted_proxies" in report and "client_address" in report

    lab.configure(site=guard, listeners=f', {{ name = "http"; trusted_proxies = ["{CDN_SOURCE}"];'
                                        ' client_address = "header:X-Forwarded-For"; }')
    assert lab.visit(via=CDN) == 200
    assert "loop" not in lab.diagnose() and not lab.problems()
    forged = "-H", f"X-Forwarded-For: {VISITOR}", "-H", "X-Forwarded-Proto: https"
    assert lab.visit("/", *forged, source=STRANGER, via=CDN) == 403
    assert lab.visit("http://HOST/", *forged, source=STRANGER) == 403


def test_a_loop_on_one_page_is_shown_from_the_visitors_exchanges(lab):
    lab.nginx("location /admin/ { return 302 https://HOST/admin/; } location / { %s }" % OK)
    lab.configure()
    assert (lab.visit(), lab.visit("/admin/")) == (200, 302)
    assert lab.fill("`diagnose HOST/admin/`") in lab.diagnose()
    assert {target for _, target, _ in lab.own_requests()} == {"/"}
    assert "trust X-Forwarded-Proto" in lab.diagnose("/admin/")
    assert not lab.problems()


def test_the_application_refuses_every_websocket(lab):
    lab.websockets(f"http://127.0.0.1:{SOCKETS}")
    lab.configure(server=f"127.0.0.1:{SOCKETS}")
    assert (lab.visit(), lab.open_socket(times=5)) == (200, 403)
    assert "Origin" in lab.await_problem("websockets_refused", "notice")["text"]
    report = lab.diagnose()
    assert f"with Origin: http://127.0.0.1:{SOCKETS}: 101" in report
    assert lab.fill("fix: add https://HOST to the application's allowed origins") in report

    lab.websockets("https://HOST")
    assert lab.open_socket() == 101
    assert lab.open_socket(origin="https://stranger.test", source=STRANGER) == 403
    assert_cured(lab)


@pytest.mark.skipif(not shutil.which("caddy"), reason="caddy is not installed")
def test_a_caddy_that_needs_sni(lab):
    file = lab.folder / "Caddyfile"
    file.write_text(lab.fill("{\nadmin off\nauto_https off\n}\n"
                             f"https://HOST:{CADDY} {{\ntls PKI/site.pem PKI/site.pem\nrespond ok\n}}\n"))
    lab.run("caddy", CADDY, "env", f"HOME={lab.folder}", "caddy", "run", "--config", file)
    lab.configure(server=f"https://127.0.0.1:{CADDY}", site='tls = { ca = "PKI/ca.crt"; };')
    assert lab.visit() in (502, 503)
    report = lab.diagnose()
    assert "directly: refused with a TLS alert" in report
    lab.balancer.conf.write_text(lab.balancer.conf.read_text().replace('"off"', '{ interval = "100ms"; }'))
    lab.balancer.ask("reload")
    wait_until(lambda: "set tls.server_name" in lab.balancer.ask("show problems"), 30, "the check's advice")

    setting = re.search(r'fix: .*tls = \{ (server_name = "[^"]+")', report)[1]
    lab.configure(server=f"https://127.0.0.1:{CADDY}", site=f'tls = {{ ca = "PKI/ca.crt"; {setting}; }};')
    assert lab.visit() == 200


@pytest.mark.parametrize("rules, keys, words", [
    ('location = / { %s } location / { return 404; }' % OK, "", 'rewrite = { strip_prefix = "/app"; }'),
    ('location /app/ { %s } location / { return 404; }' % OK, 'rewrite = { strip_prefix = "/app"; };',
     "remove rewrite.strip_prefix"),
    ('location /app/ { %s } location / { return 301 /app/; }' % OK, 'rewrite = { strip_prefix = "/app"; };',
     "remove rewrite.strip_prefix")], ids=["not_stripped", "stripped", "stripped_and_loops"])
def test_the_application_expects_another_prefix(lab, rules, keys, words):
    lab.nginx(rules)
    lab.configure(site='path = "/app";' + keys)
    assert lab.visit("/app/") in (301, 404)
    assert words in lab.diagnose("/app/")
    assert {target for _, target, _ in lab.own_requests()} == {"/", "/app/"}

    lab.configure(site='path = "/app";' + ("" if keys else words + ";"))
    assert_cured(lab, "/app/")


@pytest.mark.parametrize("rules, wrong, right, words", [
    (PAGE, "http://HOST/app/a.js", "https://HOST/app/a.js", "mixed content"),
    (PAGE, "http://192.168.1.5/a.js", "https://cdn.example.org/a.js", "public URL to https://HOST/app"),
    (PAGE, "/a.js", "a.js", "base path to /app"),
    ("location = / { return 302 %s; } location /in { " + OK + " }", "/in", "/app/in", "base path to /app"),
    (SCRIPT, f"http://localhost:{APP}", "http://localhost:35729/reload", "its own port or address"),
    (SCRIPT, "ws://HOST/app/live", "wss://HOST/app/live", "mixed content"),
    (COOKIE, "Domain=localhost", "Domain=.example.test", "cookie"),
    (COOKIE, "Path=/wiki", "Path=/", "cookie")],
    ids=["insecure", "internal", "outside", "redirect", "script", "socket", "cookie_domain", "cookie_path"])
def test_the_application_does_not_know_its_public_url(lab, rules, wrong, right, words):
    lab.nginx(rules % wrong)
    lab.configure(site='path = "/app"; rewrite = { strip_prefix = "/app"; };')
    assert lab.fill(words) in lab.diagnose("/app/")

    lab.nginx(rules % right)
    assert_cured(lab, "/app/")


STRIPPED = 'path = "/app"; rewrite = { strip_prefix = "/app"; };'
REGEX = 'rewrite = { regex = "^/(.*)"; replacement = "%s"; };'
BLOCKER = ', { host = "HOST"; path = "%s"; respond = { status = 403; }; }'
WILDCARD = ', { host = "*.example.test"; priority = 5; respond = { body = "other"; }; }'


@pytest.mark.parametrize("rules, path, broken, words, fixed", [
    (PAGE % "a.js", "/app", dict(site=STRIPPED), 'path = "/app"; exact = true; redirect = { path = "/app/"; }',
     dict(site=STRIPPED, more=', { host = "HOST"; path = "/app"; exact = true; redirect = { path = "/app/"; }; }')),
    (PAGE % "a.js", "/app/", dict(site='path = "/app/"; exact = true;'), "remove exact", dict(site='path = "/app/";')),
    ("location = / { return 302 /admin/login; } location /admin { %s }" % OK, "/", dict(more=BLOCKER % "/admin"),
     "narrow that route's path", dict(more=BLOCKER % "/admin/users")),
    (OK, "/", dict(more=WILDCARD), "give the specific route a higher priority",
     dict(site="priority = 6;", more=WILDCARD)),
    ('if ($request_uri !~ "//") { return 404; }' + OK, "/app/a//b", dict(site=STRIPPED), "rewrite.verbatim = true",
     dict(site=STRIPPED.replace("};", "verbatim = true; };"))),
    ("location /app/ { %s } location / { return 404; }" % OK, "/x", dict(site=REGEX % "/app$1"), "rewritten path /appx",
     dict(site=REGEX % "/app/$1")),
    ("if ($host != HOST) { return 401; }" + OK, "/", dict(site='rewrite = { host = "app"; };'), "remove rewrite.host",
     {})],
    ids=["no_final_slash", "exact", "blocked_login", "shadowed", "merged_slashes", "joined_path", "host_401"])
def test_the_routes_do_not_fit_the_application(lab, rules, path, broken, words, fixed):
    lab.nginx(rules)
    lab.configure(**broken)
    assert words in lab.diagnose(path)

    lab.configure(**fixed)
    assert_cured(lab, path)


OWN_SCRIPT = "-e", "https://HOST/", "-H", "Sec-Fetch-Dest: script"
OWN_FORM = "-d", "a=b", "-H", "Origin: https://HOST"
NOSNIFF = "add_header X-Content-Type-Options nosniff; default_type %s;" + OK


@pytest.mark.parametrize("broken, request_, words, fixed", [
    (NOSNIFF % "text/plain", OWN_SCRIPT, "send the right types", NOSNIFF % "text/javascript"),
    (OK, OWN_SCRIPT, "got a page in its place", "default_type text/plain;" + OK),
    ("return 404;", OWN_SCRIPT, "add a route for its prefix", NOSNIFF % "text/javascript"),
    (COOKIE % "Domain=other.test", OWN_FORM, "wrong Domain attribute", COOKIE % "Secure"),
    ("return 403;", OWN_FORM, "trusted origins", OK),
    ("return 403;", ("-d", "a", "-H", "Origin: null", "-H", "Sec-Fetch-Site: same-origin"), "Referrer-Policy", OK),
    ("client_max_body_size 1;" + OK, OWN_FORM, "client_max_body_size", OK),
    (f"return 303 http://localhost:{APP}/;", OWN_FORM, "its own port", "return 303 /;"),
    ("return 405;", ("-X", "OPTIONS", "-H", "Origin: https://ui.test"), "cors.origins",
     "add_header Access-Control-Allow-Origin https://ui.test; return 204;")],
    ids=["type", "fallback_page", "missing_asset", "cookie", "csrf", "null", "upload", "login_redirect", "preflight"])
def test_a_fault_that_only_the_visitors_exchanges_show(lab, broken, request_, words, fixed):
    lab.configure()
    for rules in broken, fixed:
        lab.nginx("location = / { %s } location /part { %s }" % (OK, rules))
        assert lab.visit() == 200
        lab.visit("/part", "--no-location", *request_, times=2)
        assert (words if rules == broken else "no problem found") in lab.diagnose()
        assert lab.check() == 0 and {request[:2] for request in lab.own_requests()} == {("GET", "/")}


@pytest.mark.parametrize("refusal", ["403", '200 ""'])
def test_the_application_serves_only_local_clients(lab, refusal):
    lab.nginx("if ($http_x_real_ip != 127.0.0.1) { return %s; }" % refusal + OK)
    lab.configure()
    lab.visit("/", "-H", "Accept: text/html", times=6)
    assert "refuses visitors by their address" in lab.diagnose() and lab.check() == 0

    lab.nginx(OK)
    lab.configure()
    assert_cured(lab)


def test_no_advice_bypasses_the_applications_login(lab):
    lab.nginx("if ($http_x_forwarded_for) { return 401; }" + OK)
    lab.configure(site='rewrite = { host = "app"; };')
    assert lab.visit() == 401
    assert "no problem found" in lab.diagnose()


def test_an_error_page_hides_the_response_of_an_api(lab):
    lab.nginx("location = / { %s } location /api { default_type application/json; return 409 '{}'; }" % OK)
    (lab.folder / "error.html").write_text("sorry")
    for keys, body, words in ("", "sorry", "set local_only = true"), ("local_only = true;", "{}", "no problem found"):
        lab.configure(site='error_pages = ( { statuses = [409]; file = "PKI/error.html"; %s } );' % keys)
        assert (lab.visit("/api"), lab.body) == (409, body)
        assert words in lab.diagnose()


def test_websockets_that_keep_reconnecting_under_a_rewritten_host(lab):
    lab.websockets("https://HOST")
    for keys, words in ('rewrite = { host = "app"; };', "if WebSockets close at once"), ("", "no problem found"):
        lab.configure(server=f"127.0.0.1:{SOCKETS}", site=keys)
        assert lab.open_socket(times=5) == 101
        assert words in lab.diagnose()
