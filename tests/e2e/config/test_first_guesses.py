"""A first guess gets an error with a line to copy. The file loads once that line stands where the error says."""

import re
import tempfile
from pathlib import Path

import pytest

from harness import examples
from harness.actors import AEGISLB
from harness.reference import GROUPS, TOP, keys_of

ACME = 'acme = { directory = "internal"; };'
SERVERS = 'servers = ["127.0.0.1:9000"];'
PROXIES = 'trusted_proxies = ["192.0.2.0/24"]; client_address = "header:X-Forwarded-For";'
ACTIONS = {"servers", "backend", "split", "redirect", "respond", "files"}
# What the examples of some keys refer to.
DEFINITIONS = {
    "backends": 'backends = ( { name = "web"; servers = "127.0.0.1:1"; },'
                ' { name = "stable"; servers = "127.0.0.1:2"; }, { name = "canary"; servers = "127.0.0.1:3"; } );',
    "middleware": 'middleware = ( { name = "shared"; compress = true; } );',
}


@pytest.fixture(scope="module")
def check(tmp_path_factory):
    """Returns a function that gives the errors of a file, without their file and line."""
    samples = examples.sample_files(tmp_path_factory.mktemp("guesses"))

    def run(text):
        with tempfile.TemporaryDirectory() as root:
            result = examples.run(AEGISLB, examples.install(text, Path(root), samples), "-c")
        errors = re.findall(r"(?m)^aegislb: (?!warning)\S+:\d+: (.*)", result.stderr)
        assert result.returncode == (78 if errors else 0), result.stderr
        return errors
    return run


def file(site="", top="", entry=None):
    """A file with one site. Its own host, action and `acme` give way to those that the arguments have."""
    if entry is not None:
        path = "" if "path" in keys_of(entry) else 'path = "/a";'
        site += f" paths = ( {{ {path} {entry} }} );"
    host = "" if "host" in keys_of(site) else 'host = "example.com";'
    action = "" if ACTIONS & keys_of(site) else SERVERS
    sites = "" if "sites" in keys_of(top) else f"sites = ( {{ {host} {action} {site} }} );"
    return f'{sites}\n{top}\n{"" if "acme" in keys_of(top) else ACME}'


def defined(top):
    return top + "".join(text for key, text in DEFINITIONS.items() if key not in keys_of(top))


def follow(error, place):
    """Returns the file with the error's example, in the place that the error names, or else in `place`."""
    advice, _, example = error.partition(" Example: ")
    if "top level" in advice:
        place = "top"
    elif re.search("on (a|the) site", advice):
        place = "site"
    parts = {"top": "", place: example}
    return file(**{**parts, "top": defined(parts["top"])})


def synonyms(*scopes):
    """The first name of each row that applies in these scopes."""
    rows = re.findall(r'\{(NULL|"\w*"),\s*" (\w+) ', (TOP / "lib/keydoc/synonyms.c").read_text())
    names = {name for scope, name in rows if scope in ("NULL", *(f'"{name}"' for name in scopes))}
    return sorted(names - {"certificates"})  # a site has this key


@pytest.mark.parametrize("place, scope", [("site", "routes"), ("entry", "routes"), ("top", "")])
def test_the_names_of_other_proxies_lead_to_a_file_that_loads(check, place, scope):
    names = synonyms(scope)
    assert len(names) > 30
    for name in names:
        [error] = check(file(**{place: f'{name} = "x";'}))
        assert f"{name}: unknown key; " in error
        if " Example: " not in error:
            assert re.search("remove it|put a web server behind it", error), error
        elif "cluster" not in error:  # a cluster needs more than one line
            assert check(follow(error, place)) == [], error


def test_a_key_of_a_listener_leads_from_a_site_to_the_listener(check):
    for key in ("trusted_proxies", "client_address", "accept_proxy", "bind", "max_head", "min_version", "ciphers"):
        for place in ("site", "top"):
            [error] = check(file(**{place: f"{key} = 1;"}))
            assert 'Example: listeners = ( { name = "https"; ' in error and f" {key} = " in error
            assert check(follow(error, place)) == [], error


@pytest.mark.parametrize("listeners, advice", [
    ('{ name = "https"; via = true; }', 'on the listener "https". Example: ' + PROXIES),
    (f'{{ mode = "tcp"; bind = 5432; {SERVERS} }}',
     f'add this entry to "listeners". Example: {{ name = "https"; {PROXIES} }}'),
])
def test_the_advice_does_not_repeat_a_list_that_the_file_has(check, listeners, advice):
    [error] = check(file('trusted_proxies = ["10.0.0.0/8"];', f"listeners = ( {listeners} );"))
    assert error.endswith(advice)


def test_each_key_of_a_site_shows_its_example_there(check):
    keys = (GROUPS["listeners.routes"].keys() | GROUPS["backends"].keys() | {"certificates"}) - {"name", "sni", "alpn"}
    for key in sorted(keys - {"members", "nodes"}):  # these two need a cluster
        errors = [error for error in check(file(f"{key} = 0.5;", defined(""))) if error.startswith(f"sites[0].{key}")]
        assert len(errors) == 1 and key in keys_of(errors[0].partition(" Example: ")[2]), errors
        if key != "acme":  # its wildcard needs DNS
            assert check(follow(errors[0], "site")) == [], errors


@pytest.mark.parametrize("guess, advice", [
    ('rewrite = "/new";', "which takes strip_prefix, strip_prefix_regex, path, "),
    ('error_pages = "/e.html";', 'Example: error_pages = ( { statuses = ["5xx"]; file = '),
    ('request_headers = { X-Env = "prod"; };', "Example: headers = { request_set = "),
    ('headers = { X-Frame-Options = "DENY"; };', "Example: headers = { response_set = "),
    ('helth = {};', 'did you mean "health"? `aegisctl help sites` lists all keys. Example: health = {'),
    ('tls_certificates_folder = "/x";', "the nearest key is certificates; "),
    ('stiky = true;', 'did you mean "sticky"?'),
    ('restart = "60s";', "the nearest key is restart_wait; "),
    ("tls_verify = false;", 'use "tls.verify". Example: tls = { verify = false; };'),
    ('health_fall = 2;', 'use "health.fall"'),
    ('upload_timeout = "1h";', "the nearest key is timeouts; "),
    ('tls = { client_ca = "/etc/ca.pem"; };', 'tls = { client_hosts = ( { host = '),
    ('host = "tcp://:2222";', 'at the top level. Example: listeners = ( { mode = "tcp"; '),
    ('auth = { forward = "http://127.0.0.1:9091/"; };', "Example: forward_auth = { url = "),
    ("deny = true;", "Example: respond = { status = 403; };"),
    ('origins = ["*"];', 'it belongs in "cors"'),
    ('weight = 2;', 'it belongs in "servers"'),
    ('access_log = "/var/log/a.log";', 'use "log.access" at the top level'),
    ('acme = { email = "a@example.org"; };', "the group belongs at the top level"),
    ('tls = { cert = "/etc/a.crt"; key = "/etc/a.key"; };', 'use "certificates" on the site itself; remove this "tls"'),
    ('tls = { ciphers = "HIGH"; };', 'it belongs in "tls" on the listener of the sites'),
    ('backend = "127.0.0.1:8080";', 'for an address, use "servers"'),
    ('host = "https://example.com";', 'Example: host = "example.com";'),
    ('host = "http://example.com/";', 'found "http://example.com/"; expected a host name, not a URL. '
     'Example: host = "http://example.com";'),
    ('host = "http://example.com:8080";', 'write host = "http://example.com"; here; the port belongs on the listener '
     'of the sites, so write this at the top level; to keep the usual port, list both. '
     'Example: listeners = ( { name = "http"; bind = ["*:8080"]; } );'),
    ('host = "example.com/app";', 'Example: host = "example.com"; path = "/app";'),
    ('host = "example.com, www.example.com";', "several hosts need a list"),
    ('host = "example.com:8443";', 'write host = "example.com"; here; the port belongs on the listener of the sites, '
     'so write this at the top level; port 80 redirects to port 443, so keep that unless a router forwards it. '
     'Example: listeners = ( { name = "https"; bind = ["*:443", "*:8443"]; } );'),
])
def test_a_guess_on_a_site(check, guess, advice):
    [error] = check(file(guess, defined("")))
    assert advice in error
    assert check(follow(error, "site")) == []


@pytest.mark.parametrize("host", ["https://admin:12345@example.com", "2001:0db8::1"])
def test_digits_in_a_host_are_not_always_a_port(check, host):
    [error] = check(file(f'host = "{host}";'))
    assert "bind" not in error and "12345" not in error


@pytest.mark.parametrize("place", ["site", "top"])
def test_a_plain_site_leads_to_the_plain_listener(check, place):
    parts = {"site": "", place: "trusted_proxies = 1;"}
    [error] = check(file(**{**parts, "site": parts["site"] + 'host = "http://example.com";'}))
    assert 'Example: listeners = ( { name = "http"; trusted_proxies' in error


def test_a_tcp_listener_on_the_port_of_the_sites_needs_another(check):
    [error] = check(file(top=f'listeners = ( {{ bind = 443; mode = "tcp"; {SERVERS} }} );'))
    assert error.endswith('use another port. Example: bind = ["*:8443"];')


@pytest.mark.parametrize("listener, backend", [
    ('mode = "tcp"; default_backend = "ssh"; NODES', ""), ('mode = "tcp"; default_backend = "ssh";', "NODES"),
    ('routes = ( { sni = ["example.com"]; backend = "ssh"; NODES } );', "")])
def test_nodes_outside_http_leads_to_the_address_of_the_machine(check, listener, backend):
    text = f"""listeners = ( {{ name = "ssh"; bind = 2222; {listener} }} );
        backends = ( {{ name = "ssh"; servers = ["127.0.0.1:22"]; {backend} }} );"""
    [error] = check(text.replace("NODES", 'nodes = ["lb-01"];'))
    assert "list the machine's address in servers" in error
    assert check(text.replace("NODES", "").replace("127.0.0.1", "192.0.2.11")) == []


def test_a_star_as_host_leads_to_a_site_without_host(check):
    [error] = check(file('host = "*";'))
    assert error.endswith("to match any host, remove this key")


def test_a_name_like_no_key_leads_to_the_help(check):
    [error] = check(file("frobnicate = 1;"))
    assert error.endswith("unknown key; no key is similar; `aegisctl help sites` lists all keys with examples")


def test_a_condition_on_an_entry_of_paths_belongs_in_match(check):
    [error] = check(file('paths = ( { path_regex = "[.]php$"; } );'))
    assert check(file(f'paths = ( {{ {error.partition(" Example: ")[2]} }} );')) == []


def test_a_capture_group_in_the_redirect_of_an_entry_keeps_the_sites_servers(check):
    [error] = check(file(entry='redirect = "/posts/$1";'))
    line = re.search("redirect_regex = .*", error)[0]
    assert "status = 301" in line and "respond" not in line and check(file(entry=line)) == []


def test_passthrough_on_a_site_leads_to_a_listener(check):
    [error] = check(file("passthrough = true;"))
    [error] = check(follow(error, "site"))
    assert "to put the sites behind this listener" in error


def test_a_second_listener_on_the_port_of_the_sites(check):
    listener = 'listeners = ( {{ bind = 443; mode = "http"; routes = (); via = true; {} }} );'.format
    [error] = check(file(top=listener("")))
    assert '"sites" already listens on port 443' in error
    assert check(file(top=listener(error.partition(" Example: ")[2]))) == []


def test_passthrough_on_the_port_of_the_sites(check):
    listeners = ('listeners = ( {{ bind = 443; routes = ( {{ sni = "db.example.com"; servers = "192.0.2.1:443"; }},'
                 " {} ); }}, {} );").format
    [error] = check(file(top=listeners("", "")))
    route, entry = re.search(r"add the route (.*) here.* Example: (.*)", error).groups()
    assert check(file(top=listeners(route, entry))) == []


def test_a_health_check_on_a_tcp_listener(check):
    listener = 'listeners = ( {{ mode = "tcp"; bind = 5432; {} }} );'.format
    [error] = check(listener(SERVERS + "health = {};"))
    reference, backends = re.search(r"servers with (.*) and write this at the top level. Example: (.*)", error).groups()
    assert check(listener(reference) + backends) == []


@pytest.mark.parametrize("docker", ["", 'entrypoint = "websecure";'])
def test_discovery_alone_leads_to_sites(check, docker):
    discovery = 'discovery = {{ docker = {{ socket = "/run/none.sock"; {} }}; }};'.format
    errors = check(discovery(docker))
    assert errors[0].endswith(" Example: sites = ();")
    assert not any("passthrough" in error or "backends" in error for error in errors)
    [error] = check("sites = ();" + discovery('entrypoint = "websecure";'))
    assert check("sites = ();" + discovery('entrypoint = "websecure";') + error.partition(" Example: ")[2]) == []
