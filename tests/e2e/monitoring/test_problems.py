"""Each lasting fault reaches aegisctl, `diagnose`, the dashboard's API, the metrics and the alerts."""

import datetime
import json
import os
import re
import shutil
import signal
import socket
import subprocess

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.actors import AEGISCTL, AEGISLB
from harness.lab import BALANCER, SLOW, Process, inside, wait_until
from harness.labs.cluster.anycast_lab import Fabric
from harness.labs.monitoring_lab import ctl, faults, show, start
from harness.peers import api_mocks, frames
from harness.town import genkey
from harness.wire import read_all

# Root without the capabilities that override file modes.
OBEYS_MODES = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")
FAST_CHECKS = 'type = "tcp"; interval = "100ms"; timeout = "20s"; fall = 1;'


@pytest.fixture
def hook():
    api = api_mocks.Api(api_mocks.webhook, "10.10.10.50")
    api.conf = ('alerts = { down_for = "1s"; up_for = "1s";'
                f'targets = ( {{ type = "webhook"; url = "{api.url}/hook/{api_mocks.TOKEN}"; }} ); }};')
    yield api
    api.end()


def page(path):
    with socket.create_connection((BALANCER, 8081), 10 * SLOW) as s:
        s.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return read_all(s).decode().split("\r\n\r\n", 1)[1]


def wait_alert(hook, status, kind):
    wait_until(lambda: any((r.body["status"], r.body["kind"]) == (status, kind) for r in hook.accepted), 30,
               f"{kind} to be {status}")


def expect_everywhere(node, hook, kind, text):
    wait_until(lambda: text in faults(node).get(kind, ""), 20, kind)
    check = ctl(node, "diagnose", "--check")
    assert check.returncode == 2 and text in check.stdout
    for output in (ctl(node).stdout, node.ask("diagnose a.test"), page("/api/v1/problems")):
        assert text in output
    assert re.search(rf'^aegislb_problem{{severity="\w+",kind="{kind}",subject=".*"}} 1$', page("/metrics"), re.M)
    wait_alert(hook, "firing", kind)


def expect_recovery(node, hook, kind):
    wait_until(lambda: kind not in faults(node), 20, f"the end of {kind}")
    wait_alert(hook, "resolved", kind)


def write_certificate(path, days_left):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.timezone.utc)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "one.example")])
    cert = x509.CertificateBuilder(
        name, name, key.public_key(), 1, now.replace(tzinfo=None) - datetime.timedelta(89),
        now.replace(tzinfo=None) + datetime.timedelta(days_left),
    ).add_extension(x509.SubjectAlternativeName([x509.DNSName("one.example")]), False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    path.write_bytes(cert.public_bytes(pem) + key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    path.chmod(0o600)


def start_tls(site, days_left=60, **changes):
    pem = site.folder / "one.pem"
    write_certificate(pem, days_left)
    listeners = "".join(f""", {{ name = "tls{port}"; mode = "http"; bind = ["*:{port}"];
        tls = {{ certificates = ["{pem}"]; }}; routes = ( {{ backend = "app"; }} ); }}""" for port in (8443, 8444))
    return start(site, listeners=listeners, **changes), pem


def test_certificate_on_its_last_day(site, hook):
    node, pem = start_tls(site, 0.5, more=hook.conf)
    expect_everywhere(node, hook, "certificate", "expires soon")
    assert node.ask("show problems").count("expires soon") == 1
    assert ctl(node, "diagnose", "--check", "one.example").returncode == 2
    write_certificate(pem, 60)
    expect_recovery(node, hook, "certificate")


def test_certificate_file_that_no_longer_loads(site, hook):
    node, pem = start_tls(site, more=hook.conf)
    pem.write_text("damaged")
    expect_everywhere(node, hook, "certificate_unloadable", "one.pem cannot be loaded")
    write_certificate(pem, 60)
    expect_recovery(node, hook, "certificate_unloadable")


def test_each_damaged_certificate_file_counts_until_it_is_fixed(site):
    folder = site.folder / "certs"
    folder.mkdir()
    for name in "abc":
        write_certificate(folder / f"{name}.pem", 60)
    node = start(site, listeners=f""", {{ name = "tls"; mode = "http"; bind = ["*:8443"];
        tls = {{ certificates = ["{folder}"]; }}; routes = ( {{ backend = "app"; }} ); }}""")

    def wait_problem(pattern):
        wait_until(lambda: re.search(pattern, faults(node).get("certificate_unloadable", "")), 20, pattern)

    for name in "ab":
        (folder / f"{name}.pem").write_text("damaged")
    wait_problem(r"a\.pem cannot be loaded.*and 1 more")
    write_certificate(folder / "a.pem", 60)
    wait_problem(r"b\.pem cannot be loaded.*is fixed$")


def test_unreadable_key_file(site, hook):
    node, pem = start_tls(site, more=hook.conf, prefix=OBEYS_MODES)
    pem.chmod(0)
    expect_everywhere(node, hook, "file_unreadable", "reloads and upgrades fail")
    pem.chmod(0o600)
    expect_recovery(node, hook, "file_unreadable")


def test_unwritable_state_directory(site, hook):
    node = start(site, more=hook.conf, prefix=OBEYS_MODES)
    (node.folder / "state").chmod(0o500)
    expect_everywhere(node, hook, "state_unwritable", "cannot write to state_dir")
    assert ctl(node, "diagnose", "--check", "a.test").returncode == 0, "the host still works"
    (node.folder / "state").chmod(0o700)
    expect_recovery(node, hook, "state_unwritable")


def test_access_log_on_a_full_disk(site, hook):
    node = start(site, more=hook.conf, access="/dev/full")
    socket.create_connection((BALANCER, 443), 10 * SLOW).close()
    expect_everywhere(node, hook, "access_log_unwritable", "No space left on device")


def test_log_that_cannot_be_reopened(site):
    node = start(site, prefix=OBEYS_MODES)
    log = site.folder / "logs" / "aegislb.log"
    log.parent.mkdir()
    node.conf.write_text(node.conf.read_text().replace('target = "stderr"', f'target = "{log}"'))
    assert ctl(node, "reload").returncode == 0
    log.unlink()
    log.parent.chmod(0o500)
    node.send(signal.SIGUSR1)
    wait_until(lambda: "Permission denied" in faults(node).get("log_unwritable", ""), what="the problem")
    log.parent.chmod(0o700)
    node.send(signal.SIGUSR1)
    wait_until(lambda: not faults(node), what="its end")


def test_refused_reload_and_failed_upgrade(site, hook):
    node = start(site, more=hook.conf)
    good = node.conf.read_text()
    node.conf.write_text(good + "nonsense = 1;")
    node.send(signal.SIGHUP)
    expect_everywhere(node, hook, "reload_refused", "nonsense: unknown key")
    assert ctl(node, "upgrade").returncode == 1
    expect_everywhere(node, hook, "upgrade_failed", "the previous program still runs")
    node.conf.write_text(good)
    assert ctl(node, "reload").returncode == 0
    expect_recovery(node, hook, "reload_refused")
    node.send(signal.SIGTERM)
    assert node.exit_status() == 0
    expect_recovery(start(site, more=hook.conf), hook, "upgrade_failed")


def test_running_as_root_is_listed_but_no_fault(site):
    node = start(site)
    result = ctl(node, "diagnose", "--check")
    assert result.returncode == 0 and "notice   lb-01: runs as root" in result.stdout
    assert show(node, "problems")["state"] == "ok" and "runs as root" in ctl(node).stdout


def test_a_low_memory_lock_limit_is_a_notice(site):
    node = site.start_balancer(prefix=("prlimit", "--memlock=1048576", "setpriv", "--bounding-set=-ipc_lock"))
    [problem] = [p for p in show(node, "problems")["problems"] if p["kind"] == "memory_lock_limit"]
    assert problem["severity"] == "notice" and "limit of 1024 KiB" in problem["text"]


def test_recovering_server_is_not_called_connected(site):
    node = site.start_balancer(health=FAST_CHECKS + "rise = 100;", proxy_protocol="off")
    node.wait_status("aegis-01", "DOWN")
    site.start_recorder()
    wait_until(lambda: "aegis-01 is DOWN (recovering: " in node.ask("diagnose aegisagent.ai"), what="a passed check")
    assert "(connected)" not in node.ask("show problems") + ctl(node).stdout


@pytest.mark.skipif(not shutil.which("bird"), reason="bird2 is not installed")
@pytest.mark.skipif(not os.access("/dev/net/tun", os.R_OK | os.W_OK), reason="needs /dev/net/tun")
def test_bird_that_is_not_running(towns):
    fabric = Fabric(towns.make(1, backends=1))
    node, = fabric.nodes
    fabric.town.start()
    assert "start BIRD" in faults(node)["bird_down"]
    fabric.start_bird(node.name, node.printed("--print-bird"))
    wait_until(lambda: "bird_down" not in faults(node), what="BIRD to listen")


def test_wrong_cluster_key_never_suggests_forget(towns):
    town = towns.make(2)
    town.start()
    owner = town.wait_owner()
    other, = town.others_than(owner)
    other.end()
    other.write_keys(genkey())
    other.start()
    for node in (other, owner):
        wait_until(lambda: "same keys" in node.ask("show problems"), 30, "the refusal")
        for output in (ctl(node).stdout, node.ask("show cluster; show problems; diagnose aegisagent.ai")):
            assert "same keys" in output and "forget" not in output


def test_stopped_local_application_is_not_a_network_fault(towns):
    town = towns.make(2, proxy="off", servers='{ name = "app"; address = "127.0.0.1:8000"; }')
    with inside(town.machine("lb-02")), socket.create_server(("127.0.0.1", 8000), backlog=4096):
        town.start(health=FAST_CHECKS)
        node = town.nodes["lb-01"]
        wait_until(lambda: [v["state"] for v in show(node, "health")[0]["views"]] == ["DOWN", "UP"], what="both views")
        assert re.search(r"aegis/app is DOWN .*: nothing listens there", node.ask("diagnose aegisagent.ai"))
        assert "reach" not in node.ask("show problems")


@pytest.mark.parametrize("bad", [
    frames.frame(frames.DATA, 0, 0, b"x"),
    frames.frame(frames.WINDOW_UPDATE, 0, 0, bytes(4)),
    frames.frame(frames.HEADERS, frames.END_HEADERS, 1, b"\xff" * 8),
    frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1, frames.block((b":method", b"GET"))),
    frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, 1,
                 frames.request(b"GET", b"/", b"aegisagent.ai", (b"connection", b"close"))),
], ids=["data_on_stream_0", "empty_window_update", "bad_hpack", "no_path", "connection_header"])
def test_http2_protocol_error_is_logged_as_such(site, bad):
    tls = site.authority.folder / "aegis-01"
    node = start(site, listeners=f""", {{ name = "tls"; mode = "http"; bind = ["*:8443"];
        tls = {{ certificates = ["{tls}.pem"]; }}; routes = ( {{ backend = "app"; }} ); }}""")
    with frames.Client(site, name="aegisagent.ai") as client:
        client.send(bad)
        assert any(kind in (frames.GOAWAY, frames.RST_STREAM, frames.HEADERS) for kind, *_ in client.frames())
    assert "cause=request_malformed" in str(wait_until(node.access_log, what="the line"))


@pytest.mark.real_root
@pytest.mark.parametrize("capability", ["net_bind_service", "setuid"])
def test_missing_capability_is_named(site, capability):
    node = site.start_balancer(wait=False, more='user = "nobody";')
    node.kill()
    node.conf.write_text(node.conf.read_text().replace("*:443", "*:8443"))
    run = Process(site.machine("balancer"), site.folder / "run", "setpriv", f"--bounding-set=-{capability}",
                  AEGISLB, "-f", node.conf)
    assert run.exit_status() == 71
    assert f"cannot become user nobody without CAP_{capability.upper()}" in run.log()


@pytest.mark.parametrize("source, setting", [("systemd/inaccessible/dir", "ProtectHome="),
                                             ("systemd-private-1-aegislb.service-x/tmp", "PrivateTmp=")])
def test_file_that_the_sandbox_hides(tmp_path, source, setting):
    """The mounts are those that systemd makes for each setting."""
    (tmp_path / source).mkdir(parents=True)
    (tmp_path / "home").mkdir()
    write_certificate(tmp_path / "home/one.pem", 60)
    (tmp_path / "conf").write_text(f"""listeners = ( {{ name = "a"; mode = "http"; bind = 8443;
        tls = {{ certificates = ["{tmp_path}/home/one.pem", "{tmp_path}/missing.pem"]; }};
        routes = ( {{ respond = {{ status = 200; }}; }} ); }} );""")
    result = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind "$1" home && "$2" -c -f conf', "sh",
                             source, AEGISLB], cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 78
    assert [setting in line for line in result.stderr.splitlines() if "No such file" in line] == [True, False]


def test_help_never_runs_a_command(site, tmp_path):
    node = start(site)
    for words in (["reload", "--help"], ["upgrade", "-h"], ["reload --help"], ["drain", "app/s", "--help"],
                  ["ban", "192.0.2.1", "-h"], ["bans", "import", "--help"], ["import", "--help", "haproxy"]):
        result = subprocess.run([AEGISCTL, "-s", tmp_path / "none", *words], capture_output=True, text=True)
        assert (result.returncode, result.stdout[:6]) == (0, "usage:"), words
    for command in ("reload --help", "upgrade -h", "disable server app/s --help"):
        assert node.ask(command).split()[0] == command.split()[0]
    assert " admin: " not in node.log() and "requested" not in node.log()


def test_help_explains_one_command(site):
    node = start(site)
    for words, expected in (("reload --help", "aegisctl reload\n"), ("disable server app/s -h", "disable server B/S"),
                            ("help show errors", "show errors ["), ("help drain", "send no new connections"),
                            ("drain app/s --help", "usage: aegisctl drain "), ("bans import -h", "bans import FILE"),
                            ("help import", "usage: aegisctl import ")):
        result = ctl(node, *words.split())
        assert result.returncode == 0 and expected in result.stdout and "upgrade" not in result.stdout, words
    assert "aegisctl reload\n" in ctl(node, "reload --help; reload").stdout
    assert ctl(node, "nonsense", "--help").stdout == ctl(node, "--help").stdout
    assert " admin: " not in node.log() and "requested" not in node.log()


def test_json_is_a_name_only_if_a_backend_has_it(site):
    node = start(site)
    commands = "show servers state", "show errors"
    for command in commands:
        assert isinstance(json.loads(node.ask(f"{command} json")), list)
    node.conf.write_text(re.sub(r"backends\s*=\s*\(", r'''\g<0> { name = "json"; health = { type = "none"; };
        servers = ( { name = "a"; address = "127.0.0.1:1"; } ); },''', node.conf.read_text(), count=1))
    assert ctl(node, "reload").returncode == 0
    assert [ctl(node, *command.split(), "json").stdout[:5] for command in commands] == ["1\n# b", "Total"]
    servers, errors = (json.loads(ctl(node, *command.split(), "--json").stdout) for command in commands)
    assert {"json", "app"} < {server["backend"] for server in servers} and errors == []
    [server] = json.loads(ctl(node, "show", "servers", "state", "json", "--json").stdout)
    assert server["backend"] == "json"


def test_each_show_command_gives_json_or_refuses(site):
    node = start(site)
    gives_json = set()
    for command in re.findall(r"^  (show(?: [a-z]+)+)", node.ask("help"), re.M):
        result = ctl(node, *command.split(), "json")
        if result.returncode == 0:
            assert isinstance(json.loads(result.stdout), (dict, list)), command
            gives_json.add(command)
    assert {"show dns", "show usage", "show routes"} <= gives_json
    assert show(node, "routes") == json.loads(page("/api/v1/routes"))
    assert show(node, "usage")["servers"]["used"] == 4
