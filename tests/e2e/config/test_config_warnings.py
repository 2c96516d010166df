"""Warnings about settings that defeat each other."""

import subprocess

import pytest

from harness.actors import AEGISLB
from harness.labs.mtls_lab import KEY

ROOT = '{ backend = "app"; }'
ADMIN = '{ path = "/admin"; allow = ["10.0.0.0/8"]; backend = "app"; }'
STRIP = '{ path = "/api"; rewrite = { strip_prefix = "/api"; }; backend = "app"; }'


def warnings(tmp_path, routes=(ROOT,), backend="", listener=""):
    (tmp_path / "conf").write_text(f"""
        listeners = ({{ name = "web"; mode = "http"; bind = "*:8080"; {listener} routes = ({",".join(routes)}); }});
        backends = ({{ name = "app"; {backend} servers = ({{ name = "a"; address = "127.0.0.1:9000"; }}); }});""")
    result = subprocess.run([AEGISLB, "-c", "-f", "conf"], cwd=tmp_path, capture_output=True, text=True, check=True)
    return result.stderr


@pytest.mark.parametrize("routes, backend, warning", [
    ([STRIP, ADMIN], "", "bypass the protection"),
    ([STRIP, ADMIN, ADMIN.replace("/admin", "/api/admin")], "", None),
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


@pytest.mark.parametrize("routes, listener, warns", [
    ([ROOT, ADMIN], LISTENER_STRIPS, True),
    ([ROOT, ADMIN, API_ADMIN], LISTENER_STRIPS, True),  # /apiadmin
    ([ROOT, '{ path = "/admin"; respond = { status = 403; }; }'], LISTENER_STRIPS, True),
    ([ROOT, '{ match = { path_regex = "^/admin"; }; respond = { status = 403; }; }'], LISTENER_STRIPS, True),
    ([ROOT, '{ match = { path_regex = "[.]env$"; }; respond = { status = 403; }; }'], LISTENER_STRIPS, False),
    ([ROOT, ADMIN], 'rewrite = { add_prefix = "/admin"; };', False),
    ([STRIP, ADMIN, ADMIN.replace("/admin", "/api/other")], "", True),
    ([STRIP, ADMIN.replace("path", 'host = "a.test"; path')], "", True),
    ([STRIP.replace("path", 'host = "a.test"; path'), ADMIN], "", True),
    ([STRIP, '{ path = "/login"; rate_limit = { requests = 1; }; backend = "app"; }'], "", False),
    ([STRIP_AND_REPLACE, ADMIN], "", True),
    ([STRIP_AND_REPLACE, ADMIN, API_ADMIN], "", False),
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
    ([rewriting('add_prefix = "/admin";'), ADMIN, '{ path = "/admin/api"; backend = "app"; }'], "", False),
    ([rewriting('path = "/healthz";'), ADMIN.replace('path = "/admin";', "")], "", False),
])
def test_rewrite_into_a_protected_path(tmp_path, routes, listener, warns):
    text = warnings(tmp_path, routes, listener=listener)
    assert ("bypass the protection" in text) == warns, text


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
