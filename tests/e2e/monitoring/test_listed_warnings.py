"""A warning of `aegislb -c` is printed by a reload, and is listed as a notice for as long as it applies."""

import re
import subprocess

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.faults.rig import write_certificate
from harness.lab import SLOW, inside, wait_until
from harness.labs.cluster import shared_lab
from harness.labs.discovery_lab import HASH, login, node, router  # noqa: F401
from harness.labs.monitoring_lab import ctl, show
from harness.peers import api_mocks
from harness.peers.docker_mock import Docker

UNUSED = "no route uses this backend"
BCRYPT = "$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC"


def unused(count):
    """Returns the value of `backend` for plain() that adds unused backends, each on its own line."""
    return "".join(f'}},\n{{ name = "idle{i}"; health = {{ type = "none"; }}; servers = ["127.0.0.1:9"];'
                   for i in range(count))


def plain(site, **changes):
    return site.start_balancer(**{"health": 'type = "none";', **changes})


def edit(lb, **changes):
    lb.write_conf(lb.folder, **{"health": 'type = "none";', **changes})


def listener(keys="", route=""):
    return (f', {{ name = "web"; mode = "http"; bind = ["*:8080"]; {keys}'
            f' routes = ( {{ host = "a.test"; respond = {{ body = "a"; }}; {route} }} ); }}')


def listed(lb):
    return [f"{p['subject']}: {p['text']}" for p in show(lb, "problems")["problems"] if p["kind"] == "config_warning"]


def checked(lb):
    result = subprocess.run([AEGISLB, "-c", "-f", lb.conf], capture_output=True, text=True, timeout=60 * SLOW)
    return re.findall(r"(?m)^aegislb: warning: (.*)", result.stderr)


def test_reload_prints_a_warning_and_lists_it_until_the_file_is_fixed(site):
    lb = plain(site)
    edit(lb, backend=unused(1))
    [warning] = checked(lb)
    result = ctl(lb, "reload")
    assert (result.returncode, result.stdout, result.stderr) == (0, "", f"warning: {warning}\n")
    assert listed(lb) == [warning]
    assert f"notice   {warning}\n" in lb.ask("show problems")
    assert show(lb, "problems")["state"] == "ok"
    assert ctl(lb, "diagnose", "--check").returncode == ctl(lb).returncode == 0

    edit(lb, more="typo = 1;")
    assert ctl(lb, "reload").returncode == 1
    assert listed(lb) == [warning], "the configuration with the warning still runs"

    edit(lb)
    result = ctl(lb, "reload")
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")
    assert listed(lb) == []


def test_a_script_gets_an_empty_reply_unless_it_asks_for_severities(site):
    lb = plain(site, backend=unused(1))
    assert lb.ask("reload") == "\n"
    assert re.fullmatch(rf"\n\[4\]: warning: .*{UNUSED}\n\n", lb.ask("set severity-output number; reload"))


def test_aegisctl_of_the_latest_release_prints_the_warning_and_succeeds(site):
    old = release.built_tree() / "aegisctl"
    lb = plain(site, backend=unused(1))
    for command in (["reload"], ["status", "all"], ["show", "problems"]):
        result = subprocess.run([old, "-s", lb.socket, *command], capture_output=True, text=True, timeout=60 * SLOW)
        assert result.returncode == 0 and UNUSED in result.stdout + result.stderr, result


def test_many_warnings_are_counted(site):
    lb = plain(site, backend=unused(60))
    assert listed(lb) == [*checked(lb)[:10], f"{lb.conf}: 50 more warnings: `aegislb -c` prints all of them"]
    lines = ctl(lb, "reload").stderr.splitlines()
    assert len(lines) == 51 and lines[-1] == "warning: 10 more are in the log"


def test_no_alert_fires(site):
    hook = api_mocks.Api(api_mocks.webhook, "10.10.10.50")
    alerts = ('alerts = { down_for = "1s"; '
              f'targets = ( {{ type = "webhook"; url = "{hook.url}/hook/{api_mocks.TOKEN}"; }} ); }};')
    try:
        lb = plain(site, backend=unused(1), more=alerts)
        assert listed(lb)
        edit(lb, more="typo = 1;")
        ctl(lb, "reload")
        wait_until(lambda: hook.accepted, 30, "the alert for the refused reload")
        assert [r.body["kind"] for r in hook.accepted] == ["reload_refused"]
    finally:
        hook.end()


def test_the_list_survives_discovery_and_a_hot_upgrade(node, tmp_path):  # noqa: F811
    """A container's weak hash and invalid label are no warnings about the file. A label may use its backend."""
    engine = Docker(tmp_path / "docker.sock")
    text = node.conf.read_text().replace("respond =", f'auth = {{ entries = ["ann:{HASH}"]; }}; respond =')
    node.conf.write_text(text + 'backends = ( { name = "idle"; servers = ["127.0.0.1:9"]; '
                                'health = { type = "none"; path = "/"; }; } );')
    node.begin()
    before = node.problems("config_warning")
    assert len(before) == 2, before

    engine.come("a", node.page("a"), **router("a", "Host(`a.test`)"), **login("a"))
    engine.come("b", node.page("b"), **router("b", "Host(`b.test`)", middlewares="missing@file"))
    node.wait("a.test", 401)
    node.wait("b.test", 503)
    assert node.problems("config_warning") == before
    assert node.ctl("reload").returncode == 0
    assert node.problems("config_warning") == before
    assert node.ctl("upgrade").returncode == 0
    assert node.problems("config_warning") == before


def test_what_another_problem_reports_is_not_listed_twice(site, tmp_path):
    write_certificate(tmp_path / "other.pem", "other.test")
    lb = plain(site, listeners=f""",
        {{ name = "secure"; mode = "http"; bind = ["*:8443", "192.0.2.1:8444"];
           tls = {{ certificates = ["{tmp_path}/other.pem"]; }};
           routes = ( {{ host = "a.test"; path = "/admin/"; respond = {{ status = 403; }}; }},
                      {{ host = "a.test"; backend = "aegis"; priority = 1; }} ); }}""",
               more=f'discovery = {{ docker = {{ socket = "{tmp_path}/none.sock"; entrypoint = "secure"; }}; }};')
    printed = ctl(lb, "reload").stderr
    for words in ("no local interface", "no certificate of this listener", "/admin", "none.sock"):
        assert words in printed
    kinds = {p["kind"] for p in show(lb, "problems")["problems"]}
    assert kinds >= {"address_missing", "certificate_mismatch", "open_door", "discovery_failed"}
    assert listed(lb) == []


def test_a_warning_about_a_source_address_ends_when_it_is_added(site):
    lb = plain(site, backend='source = ["10.10.10.77"];')
    [warning] = listed(lb)
    assert warning.startswith("aegis: the source address 10.10.10.77 is skipped")
    with inside(site.machine("balancer")):
        subprocess.run("ip address add 10.10.10.77/32 dev lo".split(), check=True)
    assert listed(lb) == []


def test_a_warning_about_a_user_file_ends_when_the_file_changes(site, tmp_path):
    users = tmp_path / "users"
    users.write_text(f"ann:{HASH}\n")
    lb = plain(site, listeners=listener(route=f'auth = {{ users = "{users}"; }};'))
    [warning] = listed(lb)
    assert warning.startswith(f"{users}: ") and HASH[6:14] not in warning
    users.write_text(f"ann:{BCRYPT}\n")
    wait_until(lambda: listed(lb) == [], 30, "the end of the warning")


def test_a_warning_about_ciphers_ends_with_another_key_type(site, tmp_path):
    pem = tmp_path / "a.pem"
    write_certificate(pem, "a.test")
    tls = f'tls = {{ certificates = ["{pem}"]; ciphers = "ECDHE-RSA-AES128-GCM-SHA256"; }};'
    lb = plain(site, listeners=listener(tls))
    [warning] = listed(lb)
    assert "no cipher works" in warning
    subprocess.run("openssl req -x509 -nodes -days 300 -newkey rsa:2048 -subj /CN=a.test "
                   "-addext subjectAltName=DNS:a.test -keyout key -out crt && cat crt key >new && mv new a.pem",
                   shell=True, cwd=tmp_path, check=True, capture_output=True)
    wait_until(lambda: listed(lb) == [], 90, "the end of the warning")


def test_a_secret_in_a_warning_is_masked_in_the_list(site):
    lb = plain(site, listeners=listener(route="""headers = { request_set = (
        { name = "X-Api-Key"; value = "0pen5esame0pen5esame"; },
        { name = "X-Note"; value = "$remote_addr 0pen5esame0pen5esame"; } ); };"""))
    [warning] = listed(lb)
    assert "sent literally" in warning and "0pen5esame" not in warning


@pytest.mark.real_root
def test_every_node_lists_the_warnings_of_an_applied_file(tmp_path):
    with shared_lab.Cluster(tmp_path, balancers=2) as cluster:
        nodes = cluster.start(2)
        cluster.must_apply(shared_lab.web() + 'backends = ( { name = "idle"; servers = ["127.0.0.1:9"]; '
                           'health = { type = "none"; }; } );\n', "--force")
        for lb in nodes:
            assert UNUSED in lb.problems()["config_warning"]
        cluster.must_apply(shared_lab.web(), "--force")
        for lb in nodes:
            assert "config_warning" not in lb.problems()
