"""Routes that ask for a user and a password."""

import base64
import contextlib
import shutil
import socket
import struct
import subprocess
import threading
import time
from pathlib import Path

import pytest

from harness.lab import BALANCER, SLOW, inside, wait_until
from harness.labs.access.protection_lab import CLIENT, bans
from harness.labs.http1_lab import ONE, Web
from harness.wire import connect, read_exactly

FAIL2BAN_REGEX = shutil.which("fail2ban-regex")
FILTER = Path(__file__).parents[3] / "contrib/fail2ban/aegislb-auth.conf"
LISTENER = """, {{
    name = "web"; mode = "http"; bind = ["*:8080"];
    routes = ( {{ path = "/private"; respond = {{ body = "hello\\n"; }}; auth = {{ realm = "the lab"; users = "{users}"; }}; }},
               {{ path = "/whoami"; backend = "aegis"; auth = {{ users = "{users}"; }}; }},
               {{ path = "/app"; backend = "aegis"; }},
               {{ path = "/app/admin"; backend = "aegis"; auth = {{ users = "{users}"; }};
                  auto_ban = {{ failures = 3; }}; }},
               {{ respond = {{ body = "free\\n"; }}; }} );
}}"""


def hash_of(password, method="yescrypt", *options):
    """As an operator makes it; yescrypt takes tens of milliseconds."""
    return subprocess.run(["mkpasswd", "-m", method, "-s", *options], input=password, capture_output=True, text=True, check=True).stdout.strip()


class Guarded:
    def __init__(self, site, workers):
        self.site, self.users = site, site.folder / "users"
        self.write(f"# the lab\nbob:{hash_of('secret')}\neve:{hash_of('hers', 'sha256crypt')}\n")
        self.balancer = site.start_balancer(workers=workers, proxy_protocol="off", health='type = "none";', servers=ONE, listeners=LISTENER.format(users=self.users))

    def write(self, text):
        """At once: an empty file would be complained of, and then nothing else for a minute."""
        new = self.users.with_name("users.new")
        new.write_text(text)
        new.rename(self.users)

    def ask(self, path="/private", *arguments):
        return self.site.curl("-o", "/dev/null", "-w", "%{http_code}", f"http://{BALANCER}:8080{path}", *arguments)


@pytest.fixture
def guarded(site, request):
    return Guarded(site, getattr(request, "param", 1))


def with_workers(*numbers):
    return pytest.mark.parametrize("guarded", numbers, indirect=True, ids=lambda number: f"{number}_workers")


def send_login(s, credentials, path=b"/private"):
    s.sendall(b"GET %s HTTP/1.1\r\nHost: a\r\nAuthorization: Basic %s\r\n\r\n" % (path, base64.b64encode(credentials)))


def status_of(s):
    return int(read_exactly(s, len("HTTP/1.1 200"))[-3:])


def log_in_at_once(credentials, connections=1):
    """Sends every request before it reads a response, and returns the statuses."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(connect(port=8080)) for _ in range(connections)]
        for s in sockets:
            send_login(s, credentials)
        return [status_of(s) for s in sockets]


def verifier_cpu_ns(balancer):
    for thread in Path(f"/proc/{balancer.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a background thread has just ended
            if (thread / "comm").read_text() == "verifier\n":
                return int((thread / "schedstat").read_text().split()[0])


def test_users_get_in_and_others_do_not(site, guarded):
    assert guarded.ask("/") == "200"
    assert guarded.ask("/private") == "401"
    assert guarded.ask("/private", "-u", "bob:secret") == "200"
    assert guarded.ask("/private", "-u", "bob:wrong") == "401"
    assert guarded.ask("/private", "-u", "mallory:secret") == "401"
    head = site.curl("-i", f"http://{BALANCER}:8080/private")
    assert 'WWW-Authenticate: Basic realm="the lab", charset="UTF-8"' in head
    wait_until(lambda: any("status=401" in line and "cause=unauthorized" in line for line in guarded.balancer.access_log()), what="a record")


def test_server_answers_who_got_in(site, guarded):
    Web(site, "aegis-01")
    assert guarded.ask("/whoami") == "401"
    assert guarded.ask("/whoami", "-u", "bob:secret") == "200"


def test_wrong_passwords_are_told_so_that_fail2ban_can_read_it(guarded):
    guarded.ask("/private", "-u", 'b"o b:wrong')
    line = guarded.balancer.wait_log(r'.*security: event=auth-fail src=10\.10\.10\.50 port=\d+ listener=web user="b\\x22o b"')
    if FAIL2BAN_REGEX:
        found = subprocess.run([FAIL2BAN_REGEX, "--out", "ip", line[0], str(FILTER)], capture_output=True, text=True)
        assert found.stdout.split() == ["10.10.10.50"], found


def test_no_spelling_of_a_path_gets_around_a_route(guarded):
    """Each is a path below /private for some servers: Node's, servlet containers, or those that do not decode %2F."""
    spellings = ["/private//../secret", "/x\\..\\private/x", "/private/del/..%2f..%2fx", "/private;a=1/x", "/x/..;/private/x",
                 "/.;/private", "/;/private", "/private;a", "/private%5cx", "/x%5c..%5cprivate"]
    assert {path: code for path in spellings if (code := guarded.ask(path, "--path-as-is")) not in ("400", "401")} == {}
    assert guarded.ask("/x;a=1/y%2Fz//q", "--path-as-is") == "200"


@with_workers(16)
def test_file_is_taken_up_when_it_changes(guarded):
    assert guarded.ask("/private", "-u", "bob:secret") == "200"
    guarded.write(f"bob:{hash_of('other', 'sha256crypt')}\nalice:{hash_of('secret', 'bcrypt')}\n")
    guarded.balancer.wait_log(r"users reloaded: 2 users")
    wait_until(lambda: guarded.ask("/private", "-u", "bob:secret") == "401", what="the workers to have it")
    assert guarded.ask("/private", "-u", "bob:other") == "200"
    assert guarded.ask("/private", "-u", "alice:secret") == "200"
    guarded.write("nonsense\n")
    guarded.balancer.wait_log(r"users of .* cannot be loaded: line 1: expected USER:HASH; nobody can log in")
    wait_until(lambda: guarded.ask("/private", "-u", "alice:secret") == "401", what="the workers to have it")


@with_workers(1, 16)
def test_reload_takes_up_the_file_at_once(guarded):
    assert log_in_at_once(b"bob:secret", 16) == [200] * 16
    guarded.write(f"alice:{hash_of('secret', 'bcrypt')}\n")
    assert guarded.balancer.ask("reload").strip() == ""
    assert log_in_at_once(b"bob:secret", 16) == [401] * 16
    assert guarded.ask("/private", "-u", "alice:secret") == "200"


def test_user_who_left_the_file_is_forgotten_though_another_has_the_hash(guarded):
    """Who is not in the file is verified against the first hash there."""
    assert guarded.ask("/private", "-u", "bob:secret") == "200"
    guarded.write(guarded.users.read_text().replace("bob:", "alan:"))
    guarded.balancer.wait_log(r"users reloaded: 2 users")
    wait_until(lambda: guarded.ask("/private", "-u", "bob:secret") == "401", what="the workers to have it")
    assert guarded.ask("/private", "-u", "alan:secret") == "200"


@with_workers(1, 16)
def test_flood_of_passwords_stalls_nobody(site, guarded):
    """Eve's hash is a cheap one, so that her passwords come faster than they may on a busy machine too."""
    assert guarded.ask("/private", "-u", "bob:secret") == "200"
    stop = threading.Event()

    def log_in(credentials, path=b"/private"):
        with connect(port=8080) as s:
            s.settimeout(60 * SLOW)
            send_login(s, credentials, path)
            return status_of(s)

    def flood(number):
        for turn in range(1000):
            status = log_in(b"eve:%d-%d" % (number, turn))
            if stop.wait(0.02 if status == 429 else 0):
                return

    threads = [threading.Thread(target=flood, args=(n,)) for n in range(8)]
    for thread in threads:
        thread.start()
    try:
        wait_until(lambda: any("cause=limit_passwords" in line for line in guarded.balancer.access_log()), seconds=60, what="the limit")
        assert {log_in(b"", b"/") for _ in range(20)} == {200}
        assert {log_in(b"bob:secret") for _ in range(20)} == {200}, "who is remembered gets in"
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    codes = {line.split("status=")[1].split()[0] for line in guarded.balancer.access_log() if "/private" in line}
    assert codes <= {"200", "401", "429"}


@with_workers(16)
def test_throttled_source_cannot_test_guesses_against_the_cache(site, guarded):
    assert guarded.ask("/private", "-u", "eve:hers") == "200"
    guesses = [word for password in [*range(60), "hers"] for word in (
        "--next", "-o", "/dev/null", "-w", "%{http_code} ", "-u", f"eve:{password}", f"http://{BALANCER}:8080/private")]
    with inside(site.machine("aegis-01")):
        assert site.curl(*guesses[1:]).split()[-1] == "429"


@with_workers(32)
@pytest.mark.parametrize("at_once", [64, 1])
def test_64_connections_with_the_right_password_pass_with_one_hash(site, guarded, at_once):
    """Compares CPU times, which do not depend on the machine's load. The unit tests count the hashes exactly."""
    def cost_of(status, credentials, rounds=1, connections=1):
        before = verifier_cpu_ns(guarded.balancer)
        for _ in range(rounds):
            assert log_in_at_once(credentials, connections) == [status] * connections
        return verifier_cpu_ns(guarded.balancer) - before

    all_logins = cost_of(200, b"bob:secret", 64 // at_once, at_once)
    with inside(site.machine("aegis-01")):
        new_address = cost_of(200, b"bob:secret")
    one_hash = cost_of(401, b"bob:wrong", rounds=4) / 4
    assert all_logins < 4 * one_hash
    assert new_address < one_hash / 2


@with_workers(16)
def test_different_passwords_are_throttled_across_workers(guarded):
    start = time.monotonic()
    statuses = [status for number in range(64) for status in log_in_at_once(b"eve:%d" % number)]
    assert statuses[:20] == [401] * 20 and set(statuses) <= {401, 429}
    assert statuses.count(401) <= 21 + time.monotonic() - start


@pytest.mark.parametrize("guarded, leaves, path", [
    pytest.param(workers, leaves, path, id=f"{name}-{workers}_workers", marks=[pytest.mark.long] * (workers != usual))
    for name, leaves, path, usual in [("client_leaves", True, b"/app/admin", 16), ("client_waits", False, b"/app/admin", 16),
                                      ("other_spelling", False, b"/app/Admin", 1)]
    for workers in (1, 16)], indirect=["guarded"])
def test_each_wrong_password_is_logged_and_counted_once(guarded, leaves, path):
    """A client that leaves during the hash can still learn the result, because a right password is cached."""
    balancer = guarded.balancer
    guarded.write(f"bob:{hash_of('secret', 'bcrypt', '-R', '11')}\n")
    assert balancer.ask("reload").strip() == ""

    def log_in(password, connections, leaves):
        before = verifier_cpu_ns(balancer)
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(connect(port=8080)) for _ in range(connections)]
            for s in sockets:
                s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                s.settimeout(60)
                send_login(s, b"bob:" + password, path)
            wait_until(lambda: verifier_cpu_ns(balancer) > before + 5e6, seconds=60, what="the hash to start")
            if not leaves:
                assert {status_of(s) for s in sockets} == {401}

    def failures():
        return balancer.log().count(f"event=auth-fail src={CLIENT} ")

    log_in(b"secret", 1, leaves=True)
    wait_until(lambda: guarded.ask("/private", "-u", "bob:secret") == "200", seconds=60, what="the right password")
    for number, connections in enumerate([8, 1, 1], 1):
        assert not bans(balancer)
        log_in(b"wrong%d" % number, connections, leaves)
        wait_until(lambda: failures() >= number, seconds=60, what="the failure in the log")
        assert failures() == number
    wait_until(lambda: f"{CLIENT}/32" in bans(balancer), what="the ban")
