"""Warnings about settings that defeat each other."""

import subprocess

import pytest

from harness.actors import AEGISLB
from harness.labs.mtls_lab import KEY

ROOT = '{ backend = "app"; }'
ADMIN = '{ path = "/admin"; allow = ["10.0.0.0/8"]; backend = "app"; }'
STRIP = '{ path = "/api"; rewrite = { strip_prefix = "/api"; }; backend = "app"; }'


def warnings(tmp_path, routes=(ROOT,), backend="", listener="", top=""):
    (tmp_path / "conf").write_text(f"""{top}
        listeners = ({{ name = "web"; mode = "http"; bind = "*:8080"; {listener} routes = ({",".join(routes)}); }});
        backends = ({{ name = "app"; {backend} servers = ({{ name = "a"; address = "127.0.0.1:9000"; }}); }});""")
    result = subprocess.run([AEGISLB, "-c", "-f", "conf"], cwd=tmp_path, capture_output=True, text=True, check=True)
    return result.stderr


@pytest.mark.parametrize("routes, backend, warning", [
    ([STRIP, ADMIN], "", "note: conf:2: GET http://any.example:8080/api/admin is rewritten"),
    ([STRIP.replace("strip_prefix", 'add_prefix = "/v1"; strip_prefix'), ADMIN], "", None),
    ([STRIP, ROOT], "", None),
    ([ROOT], 'proxy_protocol = "v2"; reuse = "always";', "no effect with proxy_protocol"),
    ([ROOT], 'proxy_protocol = "v2"; reuse = "never";', None),
    ([ROOT], 'proxy_protocol = "v2";', None),
    ([ROOT], 'health = { type = "https"; };', "sends plain HTTP"),
    ([ROOT], 'health = { type = "https"; }; tls = { verify = false; };', None),
])
def test_each_case_gives_its_warning(tmp_path, routes, backend, warning):
    text = warnings(tmp_path, routes, backend)
    assert warning in text if warning else "conf:" not in text, text


def rewriting(steps, more='path = "/api";'):
    return f'{{ {more} rewrite = {{ {steps} }}; backend = "app"; }}'


LISTENER_STRIPS = 'rewrite = { strip_prefix = "/api"; };'
STRIP_AND_REPLACE = rewriting('strip_prefix = "/api"; regex = "^/v1/(.*)"; replacement = "/pub/$1";')
API_ADMIN = ADMIN.replace("/admin", "/api/admin")


@pytest.mark.parametrize("routes, listener, is_noted", [
    ([ROOT, ADMIN], LISTENER_STRIPS, True),
    ([ROOT, '{ path = "/admin"; respond = { status = 403; }; }'], LISTENER_STRIPS, True),
    ([ROOT, '{ match = { path_regex = "^/admin"; }; respond = { status = 403; }; }'], LISTENER_STRIPS, True),
    ([ROOT, '{ match = { path_regex = "[.]env$"; }; respond = { status = 403; }; }'], LISTENER_STRIPS, False),
    ([ROOT, ADMIN], 'rewrite = { add_prefix = "/admin"; };', False),
    ([STRIP, ADMIN, ADMIN.replace("/admin", "/api/other")], "", True),
    ([STRIP, ADMIN.replace("path", 'host = "a.test"; path')], "", True),
    ([STRIP.replace("path", 'host = "a.test"; path'), ADMIN], "", True),
    ([STRIP, '{ path = "/login"; rate_limit = { requests = 1; }; backend = "app"; }'], "", False),
    ([STRIP_AND_REPLACE, ADMIN], "", True),
    ([STRIP_AND_REPLACE, ADMIN, API_ADMIN], "", True),
    ([STRIP_AND_REPLACE, ADMIN.replace('path = "/admin";', "")], "", True),
    ([STRIP_AND_REPLACE.replace("/v1", ""), ADMIN], "", False),
    ([STRIP, '{ rate_limit = { requests = 1; }; backend = "app"; }'], "", False),
    ([rewriting('strip_prefix = "/api";', 'path = "/api"; deny = ["192.0.2.1"];'), ADMIN], "", True),
    ([rewriting('strip_prefix = "/api";', 'path = "/api/v1";'), ADMIN], "", False),
    ([rewriting('strip_prefix_regex = "/api/v[0-9]";'), ADMIN], "", True),
    ([rewriting('regex = "^/api/(.*)"; replacement = "/$1";'), ADMIN], "", True),
    ([rewriting('regex = "^/api/(.*)"; replacement = "/v2/$1";'), ADMIN], "", False),
    ([rewriting('add_prefix = "/admin";'), ADMIN], "", True),
    ([rewriting('path = "/admin/a";'), ADMIN], "", False),
    ([rewriting('add_prefix = "/admin";'), ADMIN, '{ path = "/admin/api"; public = true; backend = "app"; }'], "",
     False),
    ([rewriting('path = "/healthz";', 'path = "/api"; public = true;'), ADMIN.replace('path = "/admin";', "")], "",
     False),
])
def test_rewrite_into_a_protected_path(tmp_path, routes, listener, is_noted):
    text = warnings(tmp_path, routes, listener=listener)
    assert ("note: " in text) == is_noted and "warning" not in text, text


def test_condition_on_an_identity_header(tmp_path):
    route = '{ match = { header = { name = "Remote-Groups"; value = "admin"; }; }; backend = "app"; }'
    sso = 'forward_auth = { url = "http://127.0.0.1:9091/"; copy_headers = "Remote-Groups"; };'
    assert "can forge" in warnings(tmp_path, [route], listener=sso)
    assert "conf:" not in warnings(tmp_path, [route])


def test_listener_allow_behind_a_proxy(tmp_path):
    proxy = 'client_address = "header:X-Forwarded-For"; trusted_proxies = ["10.0.0.0/8"];'
    assert "conf:" not in warnings(tmp_path, listener=proxy + 'allow = ["10.0.0.1"];')
    assert "not to client_address" in warnings(tmp_path, listener=proxy + 'allow = ["10.0.0.1", "192.0.2.0/24"];')


def test_certificate_with_too_many_names(tmp_path):
    names = ",".join(f"DNS:n{i}.test" for i in range(1025))
    command = f"openssl req -x509 {KEY} -subj /CN=a -keyout - -addext subjectAltName={names}"
    (tmp_path / "a.pem").write_bytes(subprocess.check_output(command.split()))
    assert "limit of 1024 names" in warnings(tmp_path, listener='tls = { certificates = ["a.pem"]; };')


def setting(line, name="X-A"):
    return f'headers = {{ request_set = {{ name = "{name}"; {line} }}; }};'


def app(keys):
    return [f'{{ backend = "app"; {keys} }}']


@pytest.mark.parametrize("key", ["value", "template"])
@pytest.mark.parametrize("theirs, ours", [
    ("$remote_addr", "{client_ip}"), ("$scheme://$host$request_uri", "{scheme}://{hostname}{uri}"),
    ("$http_user_agent", "{header:user-agent}"), ("$cookie_my_id/$arg_a", "{cookie:my_id}/{query:a}"),
    ("${host}", "{hostname}"), ("%[src]:%cp", "{client_ip}:{client_port}"), ("%[req.hdr(X-B)]", "{header:X-B}"),
    ("{remote_host}", "{client_ip}"), ("{http.request.header.X-B}", "{header:X-B}"),
    ("%{REMOTE_ADDR}s", "{client_ip}"), ("%{X-B}i", "{header:X-B}"), ("{method} $uri", "{method} {path}"),
])
def test_a_placeholder_gets_a_line_that_loads(tmp_path, key, theirs, ours):
    line = f'template = "{ours}";'
    try:
        text = warnings(tmp_path, app(setting(f'{key} = "{theirs}";')))
    except subprocess.CalledProcessError as error:
        assert key == "template" and "unknown variable" in error.stderr
        text = error.stderr
    assert line in text
    assert "conf:" not in warnings(tmp_path, app(setting(line)))


@pytest.mark.parametrize("headers, message", [
    ('{ X-A = "{client_ip}"; }', '.X-A: {client_ip} is sent literally; write request_set = ( { name = "X-A"; '
                                 'template = "{client_ip}"; } );'),
    ('{ X-A = "$host"; X-B = "1"; }', '"{hostname}"; }, { OTHER HEADERS } );'),
    ('{ X-A = "{a}$host"; }', 'template = "{{a}{hostname}";'),
    ('{ X-Forwarded-For = "$proxy_add_x_forwarded_for"; }', "remove this entry, because aegislb sets X-Forwarded-For"),
    ('{ X-A = "$host $ssl_protocol"; }', "$ssl_protocol is sent literally; aegislb has no such variable"),
    ('{ Authorization = "hunter2 $cookie_a"; }', 'template = "...{cookie:a}...";'),
    *((f'{{ X-A = "{value}"; }}', None) for value in (
        "pa$sword", "5 $, 100%, %20, $1", r'{\"path\": 1}', "/odata/$metadata", "{1}", "%c3%a9", "%[", "%{", "${")),
    ('{ Link = "</search{query}>"; Authorization = "a$b_c"; X-A = "Bearer a$b_c"; }', None),
    ('{ name = "X-A"; template = "{{host} {host}"; }', None),
])
def test_placeholders_in_each_place(tmp_path, headers, message):
    keys = f"headers = {{ request_set = {headers}; }};"
    for place in dict(routes=app(keys)), dict(listener=keys), dict(top=f'middleware = ({{ name = "m"; {keys} }});',
                                                                   routes=app('middleware = "m";')):
        text = warnings(tmp_path, **place)
        assert text.count(message) == 1 if message else "conf:" not in text, text
        assert "hunter2" not in text


@pytest.mark.parametrize("allow, deny, line", [
    ('"10.0.0.0/8"', '"0.0.0.0/0"', 'keep only allow = ["10.0.0.0/8"];'),
    ('["10.0.0.0/8", "fd00::/8"]', '["::/0", "10.1.0.0/16"]', 'write deny = ["10.1.0.0/16"];'),
    ('["10.0.0.0/8"]', '["::/0", "10.1.0.0/16"]', None),
    ('["0.0.0.0/0"]', '["::/0"]', None),
])
def test_allow_with_deny_for_everything(tmp_path, allow, deny, line):
    keys = f"allow = {allow}; deny = {deny};"
    for place in dict(routes=app(keys)), dict(listener=keys), dict(top=f'middleware = ({{ name = "m"; {keys} }});',
                                                                   routes=app('middleware = "m";')):
        text = warnings(tmp_path, **place)
        assert line in text if line else "conf:" not in text, text


def test_a_path_may_be_closed_to_everyone(tmp_path):
    routes = app('allow = "10.0.0.0/8"; paths = ({ path = "/a"; deny = "0.0.0.0/0"; });')
    assert "conf:" not in warnings(tmp_path, routes)


@pytest.mark.parametrize("keys, advice", [
    ('redirect = { path = "/posts/$1"; };', "$1 is used literally; to keep a part of the URL, replace redirect with"),
    ('redirect = { host = "b.test"; path = "/new$request_uri"; };', "$request_uri is used literally"),
    ('backend = "app"; rewrite = { path = "/index.php/$1"; };', 'Example: regex = "^/old/(.*)"; replacement'),
    ('redirect = { path = "/price/%241"; };', None),
    ('backend = "app"; rewrite = { path = "/odata/$metadata"; };', None),
])
def test_placeholder_in_a_fixed_path(tmp_path, keys, advice):
    text = warnings(tmp_path, [f'{{ path = "/blog"; {keys} }}', ROOT])
    assert advice in text if advice else "conf:" not in text, text


@pytest.mark.parametrize("listener, value, advice", [
    ("", "$remote_addr", "remove this entry, because"),
    ('forwarded_headers = ["X-Forwarded-For"];', "$remote_addr", "is sent literally; write request_set"),
    ('forwarded_headers = ["X-Forwarded-For"];', "$ssl_client_s_dn", "X-Forwarded-Client-Subject"),
])
def test_advice_about_a_header_knows_what_is_sent_anyway(tmp_path, listener, value, advice):
    route = f'{{ backend = "app"; headers = {{ request_set = {{ X-Real-IP = "{value}"; }}; }}; }}'
    assert advice in warnings(tmp_path, [route], listener=listener)


SLASH = '{ host = "a.test"; path = "/app"; redirect = "/app/"; }'
EXACT = 'path = "/app"; exact = true;'


@pytest.mark.parametrize("routes, advice", [
    ([SLASH], EXACT),
    ([SLASH.replace('"/app/"', '{ path = "/app/"; }')], EXACT),
    ([SLASH.replace('"/app/"', '"http://a.test:8080/app/"')], EXACT),
    ([SLASH.replace("path", "path_prefix")], "replace path_prefix with " + EXACT),
    ([SLASH, '{ path = "/app/"; backend = "app"; }'], EXACT),
    ([SLASH, '{ host = "b.test"; path = "/app/"; backend = "app"; }'], EXACT),
    (app('host = "a.test"; paths = ({ path = "/app"; redirect = "/app/"; });'), EXACT),
    ([SLASH.replace("/app/", "/app")], "have that path already"),
    ([SLASH.replace('path = "/app";', EXACT)], None),
    ([SLASH.replace("/app/", "/application")], None),
    ([SLASH.replace("/app/", "https://a.test/app/")], None),
    ([SLASH.replace("/app/", "http://b.test:8080/app/")], None),
    ([SLASH.replace("path", 'match = { method = "POST"; }; path')], None),
    ([SLASH, '{ host = "a.test"; path = "/app/"; backend = "app"; }'], None),
    ([SLASH, '{ path = "/app/"; priority = 1; backend = "app"; }'], None),
    ([SLASH.replace("a.test", "*.test"), '{ host = "a.test"; path = "/app/"; backend = "app"; }'], None),
])
def test_redirect_into_its_own_path(tmp_path, routes, advice):
    text = warnings(tmp_path, [*routes, ROOT])
    assert advice in text and "redirect loop" in text if advice else "conf:" not in text, text


@pytest.mark.parametrize("keys, line", [
    ('host = "a.test"; SERVERS tls = false;', 'host = "http://a.test";'),
    ('host = ["a.test", "b.test"]; SERVERS tls = "off";', 'host = ["http://a.test", "http://b.test"];'),
    ('host = "a.test"; SERVERS tls = true; paths = ({ path = "/a"; SERVERS tls = false; });', None),
    ('host = "a.test"; SERVERS tls = false; hsts = true;', None),
    ('host = "a.test"; redirect = "/app/";', 'paths = ( { path = "/"; exact = true; redirect = "/app/"; } );'),
    ('host = "a.test"; SERVERS paths = ( { path = "/"; exact = true; redirect = "/app/"; } );', None),
])
def test_warnings_about_a_site(tmp_path, keys, line):
    keys = keys.replace("SERVERS", 'servers = ["127.0.0.1:9000"];')
    acme = 'acme = { agree_tos = true; directory = "https://127.0.0.1:1/"; };'
    text = warnings(tmp_path, top=f"sites = ({{ {keys} }}); {acme}")
    assert line in text if line else "conf:" not in text, text
