"""The state of guards: removed users stay out, and limits and sign-outs survive reloads and hot upgrades."""

import contextlib
import os
import re
import shutil
import signal
import socket

import pytest

from harness import actors, release
from harness.lab import BALANCER, wait_until
from harness.labs import dashboard_lab, middleware_lab
from harness.labs.access.protection_lab import auth, bans, request, start
from harness.labs.dashboard_lab import PASSWORD, act, basic, login, token, write_users
from harness.labs.redis_lab import REDIS, Redis
from harness.town import genkey

CLIENT, OTHER = "192.0.2.1", "192.0.2.2"
DAILY = 'requests = 1; per = "24h";'
OK = 'respond = { body = "ok"; };'


def has_ended(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/stat") as stat:
        return stat.read().rsplit(")", 1)[1].split()[0] == "Z"
    return True


@contextlib.contextmanager
def upgraded(node):
    pid = int(re.search(r"Process (\d+) has taken over", node.ask("upgrade"))[1])
    try:
        assert node.exit_status() == 0
        yield
    finally:
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: has_ended(pid), 30, "the new process to stop")


@pytest.mark.parametrize("content, effect", [
    ("", None), (None, "nobody can log in"), ("typo\n{bob}\n", "only its valid lines apply"),
    ("{bob}\nslow:$2y$31$" + "a" * 53, "line 2: the hash's cost"),
    ("bob:plain\n", "nobody can log in"), ("\0", "nobody can log in")],
    ids=["empty", "deleted", "typo", "costly", "invalid", "binary"])
def test_removed_user_cannot_log_in(site, content, effect):
    users = site.folder / "users"
    node = dashboard_lab.start(site, listeners=f""", {{ name = "web"; mode = "http"; bind = ["*:80"];
        routes = ( {{ auth = {{ users = "{users}"; }}; {OK} }} ); }}""")
    session, line = token(), users.read_text().strip()

    def status(user="alice"):
        return request(None, headers={"Authorization": basic(user, PASSWORD)})["status"]

    assert status() == 200
    if content is None:
        users.unlink()
    else:
        users.with_name("next").write_text(content.format(bob=line.replace("alice", "bob", 1)))
        users.with_name("next").rename(users)
    wait_until(lambda: status() == 401, what="the removal")
    assert (act(session).status, login().status) == (403, 403)
    assert status("bob") == (200 if "{bob}" in (content or "") else 401)
    if effect:
        node.wait_log(effect)
        assert effect in node.ask("show problems")
    else:
        assert not node.ask("reload").strip()
    assert status() == 401
    write_users(site.folder, "alice")
    node.wait_log(r"(?s)reloaded: \d users?.*reloaded: 1 user")
    assert login().status == 200


@pytest.mark.parametrize("store", ["local", "cluster", "redis"])
@pytest.mark.parametrize("on_listener", [False, True], ids=["route", "listener"])
@pytest.mark.many_workers
def test_claimed_name_does_not_use_a_verified_users_quota(site, store, on_listener):
    more = ""
    if store == "redis":
        more = REDIS.format(address=f"127.0.0.1:{Redis(site).port}", timeout="10s")
    elif store == "cluster":
        key = site.folder / "cluster.key"
        key.write_text(genkey())
        key.chmod(0o600)
        more = f'cluster = {{ name = "lab"; bind = "{BALANCER}:7946"; peers = ["{BALANCER}:7947"]; keys = "{key}"; }};'
    listener, route = ('middleware = "q";', "") if on_listener else ("", '"q", ')
    site.balancer = middleware_lab.Balancer(site, text=f"""{more}
        middleware = (
            {{ name = "q";
               rate_limit = {{ requests = 2; per = "1h"; by = "header:Remote-User"; store = "{store}"; }}; }},
            {{ name = "login"; {auth().replace("];", ']; user_header = "Remote-User";')} }} );
        listeners = ( {{ name = "web"; mode = "http"; bind = ["*:80"]; {listener} routes = (
            {{ path = "/private"; middleware = [{route}"login"]; {OK} }},
            {{ path = "/reversed"; middleware = ["login", "q"]; {OK} }},
            {{ middleware = "q"; {OK} }} ); }} );""")
    claim, user = {"Remote-User": "alice"}, {"Authorization": basic("alice", "secret")}
    assert [request(None, "/", claim)["status"] for _ in range(3)] == [200, 200, 429]
    assert [request(None, path, user)["status"] for path in ("/private", "/reversed", "/private")] == [200, 200, 429]
    assert "2 requests per 1h\n" in site.balancer.ask("explain site.test/private")


def test_routes_share_one_copy_of_a_users_file(site):
    users = write_users(site.folder, *(f"user{i}" for i in range(10000)))
    node = start(site, ",".join(f'{{ path = "/{i}"; auth = {{ users = "{users}"; }}; {OK} }}' for i in range(200)))
    with open(f"/proc/{node.popen.pid}/io") as io:
        assert int(re.search(r"rchar: (\d+)", io.read())[1]) < 20 * users.stat().st_size


@pytest.mark.many_workers
def test_limits_survive_a_reload_and_an_upgrade_that_move_their_routes(site):
    node = start(site, f"""{{ path = "/source"; rate_limit = {{ {DAILY} }}; {OK} }},
        {{ path = "/key"; rate_limit = {{ {DAILY} by = "header:X-Key"; }}; {OK} }},
        {{ path = "/challenge"; challenge = {{ {DAILY} }}; {OK} }},
        {{ path = "/ban"; auto_ban = {{ failures = 3; }}; respond = {{ status = 403; }}; }},
        {{ path = "/trap"; auto_ban = {{ failures = 1; }}; respond = {{ status = 403; }}; }}""", more=f""",
        {{ name = "once"; mode = "http"; bind = "*:81"; rate_limit = {{ connections = 1; per = "24h"; }};
           routes = ( {{ {OK} }} ); }}""")

    def statuses(client):
        return [request(client, path, {"X-Key": client})["status"] for path in ("/source", "/key", "/challenge")]

    def connects():
        with contextlib.suppress(ConnectionError), socket.create_connection((BALANCER, 81)) as sock:
            sock.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return sock.recv(12) == b"HTTP/1.1 200"
        return False

    def insert_route(path):
        node.conf.write_text(node.conf.read_text().replace(
            "routes = (", f'routes = ( {{ path = "{path}"; rate_limit = {{ {DAILY} }}; {OK} }},', 1))

    assert statuses(CLIENT) == [200] * 3 and connects()
    for path in "/ban", "/ban":
        request(CLIENT, path)
    request("192.0.2.9", "/trap")
    wait_until(lambda: list(bans(node)) == ["192.0.2.9/32"], what="the failures to be counted")
    insert_route("/a")
    assert not node.ask("reload").strip()
    assert statuses(CLIENT) == [429] * 3 and not connects()
    insert_route("/b")
    with upgraded(node):
        assert statuses(CLIENT) == [429] * 3 and not connects()
        assert statuses(OTHER) == [200] * 3
        request(CLIENT, "/ban")
        wait_until(lambda: f"{CLIENT}/32" in bans(node), what="the ban after the third failure")


@pytest.mark.many_workers
def test_sign_out_revokes_one_session_for_good(site):
    node = dashboard_lab.start(site)
    ended, other = token(), token()
    assert act(ended, "logout").status == 200
    assert [act(session).status for session in (ended, other, token())] == [403, 200, 200]
    wait_until(lambda: login(password="guess").status == 429, what="the limit on attempts")
    with upgraded(node):
        assert [act(session).status for session in (ended, other)] == [403, 200]
        assert 429 in {login(password="guess").status for _ in range(9)}


def test_downgrade_serves_and_accepts_no_revoked_token(site, monkeypatch):
    older, program = release.built_tree() / "aegislb", site.folder / "aegislb"
    shutil.copy(actors.AEGISLB, program)
    monkeypatch.setattr(actors, "AEGISLB", str(program))
    node, ended = dashboard_lab.start(site), token()
    assert act(ended, "logout").status == 200
    program.unlink()
    shutil.copy(older, program)
    with upgraded(node):
        assert [act(session).status for session in (ended, token())] == [403, 200]
