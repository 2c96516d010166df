"""What `aegislb -c` and the tools say about `files`, and that following their advice works."""

import os
import re
import subprocess

import pytest

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import wait_until
from harness.labs.files_lab import Visitor, files_lab, write_tree
from harness.labs.mtls_lab import Daemon, unused_port
from harness.peers.docker_mock import Docker

APPLICATION = """files = { root = "www"; fallback = "index.html"; listing = true; max_age = "1h"; };
    paths = ( { path = "/api"; servers = ["127.0.0.1:1"]; }, { path = "/docs"; max_body = 1; },
              { path = "/assets/*"; files = "www/docs"; } );"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = write_tree(tmp_path_factory.mktemp("settings"), {
        "www/index.html": "home", "www/robots.txt": "robots", "www/docs/": "", "own/index.html": "", "linked/": "",
        "closed/release/index.html": "", "sub/": ""})
    (folder / "own/index.html").chmod(0o600)
    (folder / "closed").chmod(0o700)
    (folder / "current").symlink_to("closed/release")
    (folder / "linked/index.html").symlink_to(folder / "www/index.html")
    return folder


def run(folder, text, *arguments, name="a.conf"):
    (folder / name).write_text(text)
    result = subprocess.run([AEGISLB, "-f", folder / name, *(arguments or ["-c"])], capture_output=True, text=True)
    print(text, result.stderr, sep="\n")
    return result


def site(keys, top=""):
    return f"""acme = {{ directory = "internal"; }}; state_dir = "state"; {top}
        sites = ( {{ host = "a.test"; {keys} }} );"""


def error_of(folder, text):
    result = run(folder, text)
    assert result.returncode == 78
    return result.stderr


def assert_valid(folder, text):
    result = run(folder, text)
    assert (result.returncode, result.stderr) == (0, "")


# --- aegislb -c ---

@pytest.mark.parametrize("value, warning", [
    ('"absent"', "/absent: the folder does not exist; copy it"),
    ('"www/robots.txt"', 'it is not a folder; .* match = { path = "/robots.txt"; };'),
    ('"own"', "/index.html gets 403, .*chmod -R o\\+rX"),
    ('"current"', "a link leads through a directory that not everyone may enter; write the link's target"),
    ('"linked"', "/index.html gets 404; a link must be relative"),
    ('"."', "it contains .*a.conf"),
    ('{ root = "www"; fallback = "/app.html"; }', "the fallback /app.html is not a file there"),
    ('{ root = "www"; fallback = "/docs"; }', "the fallback /docs is not a file there"),
    ('{ root = "own"; fallback = "/index.html"; }', "/index.html gets 403"),
])
def test_a_wrong_folder_is_one_warning_with_its_cure(folder, value, warning):
    result = run(folder, site(f'files = {value}; paths = ( {{ path = "/a"; max_body = 1; }} );'))
    assert result.returncode == 0
    assert re.fullmatch(f"aegislb: warning: .*a.conf:2: files: .*{warning}.*\n", result.stderr)


@pytest.mark.parametrize("keys", ['files = "www";', 'files = "./www//";', 'files = "closed/release";', 'files = "sub";',
                                  'files = { root = "www"; max_age = "off"; };', APPLICATION])
def test_a_good_folder_has_no_warning(folder, keys):
    assert_valid(folder, site(keys))


@pytest.mark.real_root
def test_a_home_directory_is_a_warning_only_for_the_system_service(folder):
    for root, top, warns in [("/home/a/www", 'user = "nobody";', True), ("/home/a/www", "", False),
                             ("/homepage", 'user = "nobody";', False)]:
        assert ("the systemd unit hides home" in run(folder, site(f'files = "{root}";', top)).stderr) == warns


@pytest.mark.real_root
def test_the_folder_is_checked_as_the_configured_user(folder):
    result = run(folder, site('files = "closed";', 'user = "nobody";'))
    assert "aegislb's user may not enter the folder; let that user enter it" in result.stderr


@pytest.mark.parametrize("keys, message", [
    *((f"files = {value};", "files: found .*; expected the path of a folder")
      for value in ['""', '"~/www"', '"file:///www"', "true", '["www"]']),
    ("files = { listing = true; };", "files.root: missing"),
    *((f'files = {{ root = "www"; fallback = {value}; }};', "files.fallback: .*expected the path of a file within")
      for value in ["true", '"/"', '"/docs/"', '"../a.html"', '"/.a.html"', '"$uri /index.html"', '"/a.html?q"']),
    ('files = { root = "www"; max_age = 3600; };', "files.max_age: .*expected a duration"),
    ('files = { root = "www"; listing = "html"; };', "files.listing: found"),
    ('files = "www"; servers = ["127.0.0.1:1"];', "has both servers and files"),
    ('files = "www"; respond = { body = "a"; };', "has both respond and files"),
    ('files = "www"; paths = ( { path = "/a"; files = "www"; servers = ["127.0.0.1:1"]; } );', "has both servers and"),
    ('files = "www"; path = "/robots.txt"; exact = true;', "serves nothing with exact = true; .*match = "),
    ('files = { root = "www"; index = "a.htm"; };', "remove it, because the index is always index.html"),
    ('files = "www"; index = "index.html";', "always serves index.html, so remove this key"),
    ('files = "www"; fallback = "/index.html";', 'use "files.fallback"'),
    ('files = "www"; listing = true;', 'it belongs in "files"'),
    ('files = "www"; php_fastcgi = "a";', "no FastCGI"),
])
def test_a_wrong_setting_is_one_error(folder, keys, message):
    assert re.fullmatch(f".*a.conf:2: .*{message}.*\n", error_of(folder, site(keys)))


@pytest.mark.parametrize("guess, key", [
    *((guess, "files") for guess in ["root", "alias", "index", "file_server", "DocumentRoot", "static"]),
    ("try_files", "files.fallback"), ("spa", "files.fallback"), ("autoindex", "files.listing")])
def test_the_keys_of_web_servers_lead_to_an_example_that_loads(folder, guess, key):
    example = re.search(rf'sites\[0\].{guess}: unknown key; use "{key}".*Example: (.*)',
                        error_of(folder, site(f'{guess} = "www";')))[1]
    assert_valid(folder, site(example.replace("/srv/www", "www")))


@pytest.mark.parametrize("guess, key", [("try_files", "fallback"), ("browse", "listing"), ("expires", "max_age")])
def test_their_keys_within_files_do_too(folder, guess, key):
    example = re.search(rf'files.{guess}: unknown key; use "{key}".*Example: (.*)',
                        error_of(folder, site(f'files = {{ root = "www"; {guess} = "a"; }};')))[1]
    assert_valid(folder, site(f'files = {{ root = "www"; {example} }};'))


def test_a_passthrough_listener_has_no_files(folder):
    text = 'state_dir = "state"; listeners = ( { bind = "*:8080"; routes = ( { files = "www"; } ); } );'
    advice = re.search('files: requires mode = "http"; .* add (.*) to the listener', error_of(folder, text))[1]
    assert_valid(folder, text.replace("bind", f"{advice} bind"))


@pytest.mark.parametrize("keys", [
    'paths = ( { path = "/a"; backend = "a.test"; } );',
    'paths = ( { path = "/a"; split = ( { backend = "a.test"; weight = 1; } ); } );',
    'error_pages = ( { statuses = ["404"]; backend = "a.test"; path = "/404.html"; } );',
    'forward_auth = { url = "http://a.test/"; backend = "a.test"; };'])
def test_no_other_key_sends_requests_to_a_folders_backend(folder, keys):
    message = error_of(folder, site(f'files = "www"; {keys}'))
    assert "it is the folder of a route; use `files` to serve it again, or `file` for an error page" in message


def test_a_health_page_may_watch_a_folder(folder):
    assert_valid(folder, site('files = "www"; paths = ( { path = "/up"; respond = { healthy_if = ["a.test"]; }; } );'))


# --- the tools ---

def test_explain_names_the_folder_and_the_path_that_stands_for_it(folder):
    inherited, own = (run(folder, site(APPLICATION), "--explain", f"https://a.test/{path}/a").stdout
                      for path in ("docs", "assets"))
    assert re.search(f"files +/ is the folder {folder}/www .*\n.*fallback /index.html.*\n.*listing.*\n.*max_age +1h",
                     inherited)
    assert f" /assets/ is the folder {folder}/www/docs " in own and "fallback" not in own


def test_the_printed_configuration_means_the_same_in_another_directory(folder):
    printed = run(folder, site(APPLICATION), "--print-config").stdout
    again = run(folder, printed, "--print-config", name="sub/a.conf").stdout
    assert again.replace("  # default", "") == printed.replace("  # default", "")
    for path in "docs", "assets", "api":
        before, after = (run(folder, text, "--explain", f"https://a.test/{path}/a", name=name).stdout
                         for text, name in [(site(APPLICATION), "a.conf"), (printed, "sub/a.conf")])
        assert re.sub(r"line \d+", "", before) == re.sub(r"line \d+", "", after) != ""


def test_help_lists_the_keys():
    text = subprocess.check_output([AEGISCTL, "help", "files"], text=True)
    assert all(f"{key} = " in text for key in ("files", "root", "fallback", "listing", "max_age"))


def test_show_routes_and_diagnose_name_the_folder_and_the_cure(authority, folder):
    sites = {"www": 'files = "DIR/www";', "absent": 'files = "DIR/absent";',
             "one": 'respond = { status = 404; };'
                    'paths = ( { match = { path = "/robots.txt"; }; files = "DIR/www"; } );'}
    with files_lab(authority, folder, sites) as lab:
        def diagnose(name):
            return subprocess.run([AEGISCTL, "-s", lab.balancer.socket, "diagnose", f"{name}.aegisagent.ai"],
                                  capture_output=True, text=True).stdout
        assert Visitor(lab, "h1").statuses("www/ absent/ one/robots.txt one/index.html") == [200, 503, 200, 404]
        assert re.search(f"www.aegisagent.ai.* files {folder}/www\n", lab.balancer.ask("show routes"))
        wait_until(lambda: "does not exist" in lab.balancer.ask("show problems"), 30, "the problem")
        good, bad = diagnose("www"), diagnose("absent")
        assert f"got 200 from files:{folder}/www" in good and "no problem found" in good and "Host: folder" not in good
        assert "the folder does not exist" in bad and "correct the path in `files`" in bad


def test_discovery_cannot_publish_a_folder(tmp_path):
    daemon, port = Daemon(tmp_path), unused_port()
    saved = f'entrypoint = "web"; routes = ( {{ host = ["saved.test"]; files = "{tmp_path}"; }} );'
    write_tree(tmp_path, {"lb.state/discovered.conf": saved})
    os.chmod(tmp_path / "lb.state", 0o700)
    text = f"""discovery = {{ docker = {{ socket = "{tmp_path}/docker.sock"; entrypoint = "web"; }}; }};
        listeners = ( {{ name = "web"; mode = "http"; bind = "127.0.0.1:{port}";
                         routes = ( {{ host = "own.test"; respond = {{ body = ""; }}; }} ); }} );"""
    with daemon.running(text):
        assert "saved.test" not in daemon.ask("show routes")
        wait_until(lambda: re.search(r"discovered.conf.*files", daemon.log.read_text()), what="the refusal")
        docker = Docker(tmp_path / "docker.sock")
        try:
            docker.come("a", 1, **{"http.routers.a.rule": "Host(`a.test`)", "http.routers.a.files": str(tmp_path)})
            wait_until(lambda: "a.files: unknown option" in daemon.ask("show discovery"), 30, "the labels")
            assert f"files {tmp_path}" not in daemon.ask("show routes")
        finally:
            docker.end()
