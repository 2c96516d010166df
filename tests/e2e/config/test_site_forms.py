"""The short forms of redirect, sticky and headers: what visitors get, and what the messages say."""

import re

import pytest

from harness.labs.access.doors_lab import DoorsLab, paths

B = "b.example.test"


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("forms")) as lab:
        yield lab


def load_quietly(lab, *sites, **more):
    lab.load(*sites, **more)
    assert lab.run("-c").stderr == ""


def load_printed(lab):
    printed = lab.run("--print-config").stdout
    lab.daemon.conf.write_text(printed)
    assert lab.run("-c").stderr == "" and not lab.daemon.ask("reload").strip()
    return printed


@pytest.mark.parametrize("url, location", [
    ("https://example.org", "https://example.org/x/y?q=1"),
    ("https://example.org/", "https://example.org/?q=1"),
    ("HTTP://example.org:8080/new", "http://example.org:8080/new?q=1"),
    ("https://[2001:db8::1]", "https://[2001:db8::1]/x/y?q=1"),
    ("/caf%C3%A9/", "https://a.example.test/caf%C3%A9/?q=1"),
])
def test_redirect_to_a_url(lab, url, location):
    load_quietly(lab, "SITE APP" + paths(f'path = "/x"; redirect = "{url}";'))
    for _ in range(2):
        response = lab.visit("/x/y?q=1")
        assert (response.status, response.headers["location"]) == (301, location)
        load_printed(lab)


def test_an_entry_inherits_a_redirect(lab):
    load_quietly(lab, 'SITE redirect = "https://example.org";' + paths('path = "/x"; VPN', 'path = "/y"; APP'))
    assert lab.statuses("/ /x /y", client="100.64.0.7") == [301, 301, 200]


@pytest.mark.parametrize("url, location", [
    ("https://example.org{uri}", "https://example.org/old/y?q=1"),
    ("https://example.org$request_uri", "https://example.org/old/y?q=1"),
    ("$scheme://example.org$request_uri", "https://example.org/old/y?q=1"),
    ("https://example.org%{REQUEST_URI}", "https://example.org/old/y?q=1"),
    ("http://$host$request_uri", "http://a.example.test/old/y?q=1"),
    ("http://{host}{uri}", "http://a.example.test/old/y?q=1"),
    ("http", "http://a.example.test/old/y?q=1"),
    ("http://", "http://a.example.test/old/y?q=1"),
    ("https://example.org/v2{uri}", "https://example.org/v2/old/y?q=1"),
    ("https://example.org/new/$1", "https://example.org/new/y?q=1"),
    ("https://example.org/a#top", "https://example.org/a#top"),
    ("https://example.org/a?key=secret", "https://example.org/a?NAME=VALUE"),
    ("example.org", "https://example.org/old/y?q=1"),
    ("//example.org/a", "https://example.org/a?q=1"),
])
def test_the_error_about_a_url_has_a_line_that_works(lab, url, location):
    result = lab.check(f'SITE redirect = "{url}";')
    assert result.returncode == 78 and "sites[0].redirect: found" in result.stderr and "secret" not in result.stderr
    line = re.search(r"redirect_regex = .*?404; };", result.stderr) or re.search(
        r'redirect = ("[^"]*"|{.*?});', result.stderr)
    load_quietly(lab, "SITE " + line[0])
    assert lab.visit("/old/y?q=1").headers["location"] == location


@pytest.mark.parametrize("url", ["", "new", "ftp://example.org", "https://a b", "https://u:p@example.org", "https:///a",
                                 "{", "$", "https://{", "?", "/" + "a" * 1100])
def test_other_strings_are_no_redirect(lab, url):
    result = lab.check(f'SITE redirect = "{url}";')
    assert result.returncode == 78 and result.stderr.count("sites[0].redirect: found") == 1


def cookie(lab, path="/", **more):
    return lab.visit(path, **more).headers.get("set-cookie", "").split("=")[0]


def test_each_backend_has_its_own_sticky_cookie(lab):
    named = 'backends = ( { name = "n"; sticky = true; API } );'
    sites = ["SITE APP sticky = true;" + paths('path = "/shared"; max_body = 9;', 'path = "/own"; API',
                                               'path = "/off"; API sticky = false;', 'path = "/named"; backend = "n";'),
             f'host = "{B}"; APP sticky = "yes";']

    def cookies():
        return [cookie(lab, path) for path in ("/", "/own", "/named", "/shared", "/off")] + [cookie(lab, host=B)]

    load_quietly(lab, *sites, top=named)
    site, own, of_named, shared, off, other = names = cookies()
    assert len({site, own, of_named, other} - {""}) == 4 and (shared, off) == (site, "")
    assert of_named == "aegislb-eb0c3431"  # nodes of different releases must agree
    load_quietly(lab, *reversed(sites), top=named)
    assert cookies() == names
    load_printed(lab)
    assert cookies() == names


def test_a_default_cookie_survives_a_new_first_host(lab):
    servers = f'servers = ["127.0.0.1:{lab.app.port}", "127.0.0.1:{lab.api.port}"]; sticky = true;'
    load_quietly(lab, "SITE " + servers)
    first = lab.visit("/")
    load_quietly(lab, f'host = ["{B}", "a.example.test"]; {servers}')
    jar = {"Cookie": first.headers["set-cookie"].split(";")[0]}
    assert {lab.visit("/", jar).seen["application"] for _ in range(4)} == {first.seen["application"]}


def test_headers_by_name(lab):
    load_quietly(
        lab, '''SITE APP middleware = "m";
            headers = { request_set = { X-A = "1"; Name = "2"; }; response_set = { X-B = "3"; }; };''' + paths(
            'path = "/same"; max_body = 9;', 'path = "/none"; headers = { response_set = { }; };',
            '''path = "/mixed";
               headers = { response_set = ( { X-C = "4"; X-B = "5"; }, { name = "X-D"; template = "{path}"; } ); };'''),
        top='middleware = ( { name = "m"; headers = { request_set = { X-M = "m"; }; }; } );',
        https='headers = { response_set = { X-L = "l"; }; };')
    for _ in range(2):
        for path, expected in ("/", ["3", None, None]), ("/same", ["3", None, None]), ("/none", [None] * 3), (
                "/mixed", ["5", "4", "/mixed"]):
            response = lab.visit(path)
            assert [response.seen[name] for name in ("x-a", "name", "x-m")] == ["1", "2", "m"]
            assert [response.headers.get(name) for name in ("x-l", "x-b", "x-c", "x-d")] == ["l", *expected]
        load_printed(lab)


@pytest.mark.parametrize("headers, message", [
    ('{ X-A = "1"; Host = "h"; }', 'request_set.Host: found "Host"'),
    ("{ X-A = 5; }", "request_set.X-A: found integer 5"),
    ('{ X-A = ["1", "2"]; }', "request_set.X-A: found a list of 2"),
    (r'{ Authorization = "hunter2\n"; }', "request_set.Authorization: found ***"),
    ('( { X-A = "1"; X-B = "2"; }, { name = "X-C"; } )', "request_set[1].value: missing"),
    ('( { name = "X-C"; value = "1"; }, { X-A = "1"; TE = "2"; } )', "request_set[1].TE: found"),
    ('{ Name = "X-A"; Value = "1"; }', "request_set.Value: unknown key"),
])
def test_an_error_names_the_header_once(lab, headers, message):
    result = lab.check(f"SITE APP headers = {{ request_set = {headers}; }};" + paths(
        'path = "/a"; max_body = 9;', 'path = "/b"; headers = { };'))
    assert result.returncode == 78 and result.stderr.count(message) == 1, result.stderr
    assert f"sites[0].headers.{message}" in result.stderr


def test_variables_and_secrets_are_not_printed(lab, monkeypatch):
    monkeypatch.setenv("PIN", "4711")
    monkeypatch.setenv("TARGET", "https://hidden.example.org/a")
    lab.check('SITE redirect = ${TARGET}; headers = { response_set = { X-A = ${PIN}; X-Api-Key = "hunter2"; }; };')
    printed = lab.run("--print-config").stdout
    assert "redirect = ${TARGET};" in printed and "value = ${PIN};" in printed
    assert not re.search('hidden|"4711"|hunter2', printed)
