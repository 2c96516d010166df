"""The endpoints behind the dashboard: sign-in, actions and the routing table."""

import json
import os
import re
import signal
import socket
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import BALANCER, wait_until
from harness.labs.dashboard_lab import act, basic, login, request, start, token, write_users
from harness.labs.mtls_lab import Ca


def test_actions_are_off_by_default(site):
    start(site, actions=False)
    assert json.loads(request("actions", "GET").text)["enabled"] is False
    for response in login(), act("x"):
        assert response.status == 403 and "status.http.actions" in response.text


def test_actions_run_the_socket_commands_and_log_the_user(site):
    node, session = start(site), token()
    assert act(session).status == 200
    assert node.stat("aegis-01", "status") == "DRAIN"
    assert "drain" in (node.conf.parent / "state" / "state.json").read_text()
    node.wait_log('"set server aegis/aegis-01 state drain" by dashboard user "alice" from 10.10.10.50')
    assert act(session, "ready").status == 200
    assert node.stat("aegis-01", "status") == "no check"
    node.ask("ban 2001:db8:bad::/48")
    assert act(session, "unban", "2001:db8:bad::/48").status == 200
    assert json.loads(node.ask("show bans json")) == []


def test_a_target_stays_one_argument(site):
    node, session = start(site), token()
    for target in "aegis/none", "aegis/aegis-01 state maint;", "aegis/aegis-01\nforged line":
        response = act(session, target=target)
        assert (response.status, response.text) == (400, "No such server.\n")
    for target in "", "aegis/aegis-01\0", "x" * 2000:
        assert act(session, target=target).status == 400
    assert act(session, "unban", "everyone").status == 400
    assert act(session, "maint").status == 405
    assert node.stat("aegis-01", "status") == "no check"
    assert "\nforged" not in node.log()


def test_actions_need_a_session(site):
    node, session = start(site), token()
    expiry, signature, user = session.split(".")
    for wrong in "", "x", f"{int(expiry) + 1}.{signature}.{user}", f"{expiry}.{signature}.{b'bob'.hex()}", session * 9:
        assert act(wrong).status == 403
    assert request("actions/drain?target=aegis/aegis-01", headers={"Authorization": basic()}).status == 403
    assert request("actions/login", headers={"Authorization": basic()}).status == 400
    assert request("actions/drain?target=aegis/aegis-01", "GET",
                   {"Aegislb-Authorization": f"Bearer {session}"}).status == 405
    assert node.stat("aegis-01", "status") == "no check"


def test_other_sites_and_host_names_are_refused(site):
    node, session = start(site), token()
    for headers in ({"Origin": "http://other.test"}, {"Origin": "null"}, {"Origin": f"http://{BALANCER}:80"},
                    {"Sec-Fetch-Site": "same-site"}, {"Host": "other.test", "Origin": "http://other.test"},
                    {"Host": f"{BALANCER}.other.test"}):
        assert act(session, **headers).status == login(**headers).status == 403, headers
    assert node.stat("aegis-01", "status") == "no check"
    assert "Access-Control-Allow-Origin" not in request("actions/drain", "OPTIONS").headers
    assert request("info", "GET", {"Host": "other.test"}).status == 200
    for host in "lb.test:8081", "localhost:9000", "[::1]:8081", BALANCER:
        assert act(session, Host=host, Origin=f"https://{host}").status == 200, host


def test_guesses_are_logged_and_throttled(site):
    node, session = start(site), token()
    wrong, unknown = login(password="guess"), login('mal"lory')
    assert (wrong.status, wrong.text) == (unknown.status, unknown.text) == (403, "Wrong user name or password.\n")
    node.wait_log(r'event=auth-fail src=10.10.10.50 port=\d+ listener=status.http user="mal\\x22lory"')
    refused = next(r for r in (login(password="guess") for _ in range(50)) if r.status != 403)
    assert refused.status == 429 and 1 <= int(refused.headers["Retry-After"]) <= 7
    assert 429 in {login().status for _ in range(5)}
    assert act(session).status == 200
    assert "guess" not in node.log()


def test_a_guess_is_logged_after_its_client_disconnects(site):
    node = start(site)
    for _ in range(5):
        with socket.create_connection((BALANCER, 8081)) as s:
            s.sendall(f"POST /api/v1/actions/login HTTP/1.1\r\nHost: {BALANCER}\r\n"
                      f"Aegislb-Authorization: {basic(password='guess')}\r\n\r\n".encode())
    wait_until(lambda: node.log().count("event=auth-fail") == 5)


def test_a_changed_password_ends_the_session(site):
    start(site)
    session = token()
    write_users(site.folder, "alice", "bob")
    wait_until(lambda: act(session, "ready").status == 403, what="the session to end")
    assert act(token("bob")).status == 200


def test_a_session_survives_a_reload_and_a_hot_upgrade(site):
    node, session = start(site), token()
    assert node.ask("reload").strip() == ""
    assert act(session).status == 200
    assert "has taken over" in node.ask("upgrade")
    pid = int(re.search(r"^Pid: (\d+)", node.ask("show info"), re.M)[1])
    assert pid != node.popen.pid
    try:
        assert node.exit_status() == 0
        assert act(session, "ready").status == 200
        node.conf.write_text(re.sub(r"actions = {.*?};", "", node.conf.read_text()))
        assert node.ask("reload").strip() == ""
        assert "Actions are off" in act(session).text
    finally:
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not node.answers(), what="the new process to stop")
        wait_until(lambda: not accepts(8081) and not accepts(443), what="the ports to close")


def accepts(port):
    with socket.socket() as s:
        return s.connect_ex((BALANCER, port)) == 0


def test_actions_work_behind_a_status_page_route_with_auth(site):
    start(site, listeners=f""", {{ name = "web"; mode = "http"; bind = ["*:80"]; routes = (
        {{ host = "lb.test"; auth = {{ users = "{site.folder}/users"; }};
          respond = {{ status_page = true; }}; }} ); }}""")
    assert act(token(), port=80, Host="lb.test", Origin="http://lb.test", Authorization=basic()).status == 200


@pytest.mark.parametrize("group, error", [
    ("", "actions.users: missing"),
    ('users = "/nonexistent";', "No such file"),
    ('users = "users"; hosts = ["https://lb.test"];', "without a scheme"),
])
def test_invalid_settings_are_reported(tmp_path, group, error):
    write_users(tmp_path, "alice")
    (tmp_path / "conf").write_text(
        f'status = {{ http = {{ bind = ["127.0.0.1:8081"]; actions = {{ {group} }}; }}; }};')
    result = subprocess.run([AEGISLB, "-c", "-f", tmp_path / "conf"], capture_output=True, text=True)
    assert result.returncode != 0 and error in result.stderr


def test_routes_list_hosts_middleware_and_source_without_secrets(site):
    node = start(site, listener='default_backend = "aegis";',
                 more='middleware = ( { name = "vpn"; allow = ["100.64.0.0/10"]; } );',
                 listeners=""", { name = "web"; mode = "http"; bind = ["*:80"]; routes = (
        { host = ["a.test", "*.a.test"]; path = "/api"; middleware = ["vpn"]; backend = "aegis";
          headers = { request_set = ( { name = "X-Key"; value = "hunter2"; } ); }; },
        { redirect = { scheme = "https"; status = 301; }; } ); }""")
    text = request("routes", "GET").text
    sni, default, api, redirect = json.loads(text)
    assert (sni["mode"], sni["hosts"][0], sni["backends"]) == ("passthrough", "aegisagent.ai", ["aegis"])
    assert (default["hosts"], default["backends"]) == ([], ["aegis"])
    assert (api["hosts"], api["path"], api["source"]) == (["a.test", "*.a.test"], "/api", "file")
    assert api["middleware"] == [{"name": "vpn", "types": ["allow"]}, {"name": None, "types": ["headers"]}]
    assert '"/api"' in node.conf.read_text().splitlines()[api["line"] - 1]
    assert (redirect["backends"], redirect["response"]) == ([], "redirect 301 https://")
    assert "hunter2" not in text


def test_a_refused_client_learns_what_to_add_to_allow(site):
    start(site, status='http = { bind = ["*:8081"]; allow = ["192.0.2.0/24"]; };')
    response = request("info", "GET")
    assert response.status == 403 and "192.0.2" not in response.text
    assert "status.http.allow" in response.text and '"10.10.10.50"' in response.text


def test_only_a_required_client_certificate_counts_as_a_guard(site):
    Ca(site.folder, "clients").issue("site", "server")
    start(site, listeners=f""", {{ name = "web"; mode = "http"; bind = "*:8443";
        tls = {{ certificates = ["{site.folder}/site.pem"]; client_ca = "{site.folder}/clients.crt";
                 client_hosts = ( {{ host = "open.a.test"; client_auth = "optional"; }} ); }};
        routes = ( {{ host = "*.a.test"; backend = "aegis"; }} ); }}""")
    assert json.loads(request("access", "GET").text)[-2:] == [
        {"host": "*.a.test", "listener": "web", "who": "client certificate", "exceptions": []},
        {"host": "open.a.test", "listener": "web", "who": "everyone", "exceptions": []}]
