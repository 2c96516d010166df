"""Built-in notifications, on one node and in a cluster. Unit tests cover escaping and length limits."""

import json
import os
import signal
import ssl
import subprocess
import threading
import urllib.request

import pytest

from harness import release
from harness.actors import AEGISCTL, AEGISLB, BALANCER, Authority
from harness.lab import wait_until
from harness.peers import api_mocks
from harness.peers.api_mocks import TOKEN, Api
from harness.town import VIP

CLIENT = "10.10.10.50"
TCP_CHECKS = 'type = "tcp"; interval = "200ms"; timeout = "1s"; rise = 1; fall = 1;'


@pytest.fixture
def apis():
    """Starts mock services on the client's machine."""
    started = []

    def start(respond=api_mocks.webhook, **options):
        started.append(Api(respond, CLIENT, **options))
        return started[-1]
    yield start
    for api in started:
        api.end()


def alerts(*targets, delays='down_for = "1s";'):
    return f"alerts = {{ {delays} targets = ( {', '.join(f'{{ {t} }}' for t in targets)} ); }};"


def hook(api, more=""):
    return f'type = "webhook"; url = "{api.url}/hook/{TOKEN}"; {more}'


def received(api, kind=None):
    return [(r.body["status"], r.body["kind"], r.body["subject"]) for r in api.accepted
            if kind in (None, r.body["kind"])]


def wait_received(api, n, kind=None):
    wait_until(lambda: len(received(api, kind)) >= n, 40, f"{n} notifications")
    return received(api, kind)


def status(node):
    return json.loads(node.ask("show alerts json"))


def wait_idle(*nodes):
    """Waits until no alert is firing and all queues are empty."""
    def is_idle(s):
        return not s["firing"] and not any(t["queued"] for t in s["targets"])
    wait_until(lambda: all(is_idle(status(node)) for node in nodes), 30, "the queues to empty")


def ctl(node, *words):
    return subprocess.run([AEGISCTL, "-s", node.socket, *words], capture_output=True, text=True)


def set_health(node, state, *servers):
    node.ask(";".join(f"set server aegis/{name} health {state}" for name in servers or ("aegis-01", "aegis-02")))


def start_unchecked(site, more, **changes):
    """Starts a balancer whose servers change only by command."""
    return site.start_balancer(health='type = "none";', more=more, **changes)


def chat_targets(folder, discord, telegram, whatsapp, token=TOKEN):
    (folder / "token").write_text(f"\ufeff{token} \r\n")
    (folder / "url").write_text(f"{discord.url}/api/webhooks/1/{token}\n")
    return (f'type = "discord"; url_file = "{folder}/url";',
            f'type = "telegram"; url = "{telegram.url}/"; token_file = "{folder}/token"; chat_id = "-1001234567890";',
            f'type = "whatsapp"; url = "{whatsapp.url}/v23.0"; token_file = "{folder}/token";'
            'min_severity = "critical"; phone_number_id = "1065"; to = "+15555550100"; template = "alert";')


DOWN, UP = ("firing", "backend_down", "aegis"), ("resolved", "backend_down", "aegis")


# --- one node ---

def test_each_service_gets_its_format_severities_and_rate_limits(site, apis, tmp_path):
    discord, telegram, whatsapp = map(apis, (api_mocks.discord, api_mocks.telegram, api_mocks.whatsapp))
    discord.script = [(429, {"message": "You are being rate limited.", "retry_after": 4.5, "global": False})]
    telegram.script = [(429, {"ok": False, "error_code": 429, "parameters": {"retry_after": 5}})]
    lb = start_unchecked(site, alerts(*chat_targets(tmp_path, discord, telegram, whatsapp)))
    set_health(lb, "down", "aegis-01")
    wait_until(lambda: status(lb)["firing"])
    set_health(lb, "down", "aegis-02")
    for api in (discord, telegram, whatsapp):
        wait_until(lambda: "backend aegis is down" in str(api.accepted), 20)
    assert discord.requests[1].time - discord.requests[0].time >= 4.5
    assert telegram.requests[1].time - telegram.requests[0].time >= 5
    for api in (discord, telegram):
        assert str(api.accepted).count("WARNING: server aegis/aegis-01 is down") == 1
    assert discord.accepted[0].body["allowed_mentions"] == {"parse": []}
    assert "parse_mode" not in telegram.accepted[0].body
    [text] = map(api_mocks.whatsapp_text, whatsapp.accepted)
    assert text.startswith("CRITICAL: backend aegis is down: 0 of 2 servers up") and "WARNING" not in text
    assert "libcurl" not in open(f"/proc/{lb.pid}/maps").read()


def test_alert_test_reports_each_target_and_no_secret(site, apis, tmp_path):
    mocks, plain = list(map(apis, (api_mocks.discord, api_mocks.telegram, api_mocks.whatsapp))), apis()
    lb = start_unchecked(site, alerts(*chat_targets(tmp_path, *mocks, token=TOKEN + "x"), hook(plain)))
    result = ctl(lb, "alert", "test")
    assert result.returncode == 1
    for line in ("3 of 4 targets failed", "discord: HTTP status 401: Invalid Webhook Token", "webhook: sent",
                 "telegram: HTTP status 401: Unauthorized", "whatsapp: HTTP status 401: Malformed access token ###"):
        assert line in result.stderr
    assert "s3cret" not in result.stderr + lb.ask("show alerts; show alerts json; show events") + lb.log()
    chat_targets(tmp_path, *mocks)
    assert ctl(lb, "reload").returncode == 0
    assert ctl(lb, "alert", "test").stdout.count(": sent\n") == 4
    assert ctl(lb, "alert", "test", "webhook").stdout.strip() == "webhook: sent"
    assert "No such target" in ctl(lb, "alert", "test", "other").stderr


def test_https_targets_are_verified(site, apis, tmp_path):
    Authority(tmp_path, 0).openssl("req -x509 -nodes -days 2 -subj /CN=hook -keyout hook.key -out hook.crt "
                                   f"-addext subjectAltName=IP:{CLIENT} " + Authority.KEY)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "hook.crt", tmp_path / "hook.key")
    api = apis(tls=tls)
    (tmp_path / "token").write_text(TOKEN)
    trusting = hook(api, f'ca = "{tmp_path}/hook.crt"; token_file = "{tmp_path}/token";')
    lb = start_unchecked(site, alerts(trusting, hook(api)))
    report = lb.ask("alert test")
    assert "webhook: sent" in report and "self-signed certificate" in report.partition("webhook-2:")[2]
    assert [r.headers["Authorization"] for r in api.requests] == [f"Bearer {TOKEN}"]


def test_failed_deliveries_are_retried_in_order_across_a_restart(site, apis):
    api = apis()
    api.script = [(503, None)] * 100
    more = alerts(hook(api))
    lb = start_unchecked(site, more)
    set_health(lb, "down")
    wait_until(lambda: status(lb)["targets"][0]["error"] == "HTTP status 503")
    assert "webhook: cannot deliver alerts (HTTP status 503)" in lb.ask("show problems")
    set_health(lb, "up")
    wait_until(lambda: status(lb)["targets"][0]["queued"] == 2)
    site.end_balancer()
    api.script = []
    lb = start_unchecked(site, more, status=f'http = {{ bind = "{BALANCER}:8404"; allow = ["{CLIENT}"]; }};')
    assert wait_received(api, 2) == [DOWN, UP]
    assert {r.body["id"] for r in api.requests} == {r.body["id"] for r in api.accepted}
    wait_until(lambda: status(lb)["targets"][0]["sent"] == 2)
    with urllib.request.urlopen(f"http://{BALANCER}:8404/metrics") as response:
        assert 'aegislb_alerts_sent_total{target="webhook"} 2' in response.read().decode()
    assert "s3cret" not in lb.log()


def test_permanent_errors_stop_the_retries_and_are_listed(site, apis, tmp_path):
    """The last target fails for a reason that may pass, and its retries measure the time."""
    discord, telegram, whatsapp = map(apis, (api_mocks.discord, api_mocks.telegram, api_mocks.whatsapp))
    plain, clock = apis(), apis(lambda request: (429, None, {"Retry-After": 1}))
    plain.script = [(404, b"no_service\n")] * 100
    chats = [target.replace("-100", "-999").replace('"alert"', '"alarm"')
             for target in chat_targets(tmp_path, discord, telegram, whatsapp)]
    (tmp_path / "url").write_text(f"{discord.url}/api/webhooks/2/{TOKEN}")
    lb = start_unchecked(site, alerts(*chats, hook(plain), hook(clock)))

    def attempts_after(n):
        wanted = len(clock.requests) + n
        wait_until(lambda: len(clock.requests) >= wanted, 60, "the retries of the last target")
        return [len(api.requests) for api in (discord, telegram, whatsapp, plain)]
    set_health(lb, "down")
    wait_until(lambda: [t["stopped"] for t in status(lb)["targets"]] == [True] * 4 + [False], 30)
    assert attempts_after(4) == [1, 1, 1, 3]
    problems = lb.ask("show problems")
    for cause in ("Unknown Webhook; code 10015", "chat not found", "(alarm) does not exist in en", "404: no_service"):
        assert cause in problems
    assert problems.count("retries have stopped") == 4

    plain.script = []
    set_health(lb, "up")  # a new notification gets an attempt, except at a deleted webhook
    assert wait_received(plain, 2) == [DOWN, UP]
    wait_until(lambda: len(telegram.requests) == 2)
    assert attempts_after(2)[:2] == [1, 2]
    chat_targets(tmp_path, discord, telegram, whatsapp)
    assert ctl(lb, "reload").returncode == 0
    wait_until(lambda: "backend aegis is down" in str(discord.accepted), 20)
    assert [t["stopped"] for t in status(lb)["targets"]] == [False, True, True, False, False]


def test_reload_restart_and_upgrade_repeat_nothing(site, apis):
    api = apis()
    changes = dict(health=TCP_CHECKS, more=alerts(hook(api)))
    lb = site.start_balancer(**changes)
    wait_until(lambda: status(lb)["targets"][0]["sent"] == 1, 20)
    site.end_balancer()
    lb = site.start_balancer(**changes)
    assert ctl(lb, "reload").returncode == 0
    assert ctl(lb, "upgrade").returncode == 0
    successor = int(lb.ask("show info").partition("Pid: ")[2].split()[0])
    try:
        assert lb.exit_status() == 0
        assert [a["subject"] for a in status(lb)["firing"]] == ["aegis"]
        lb.ask("set server aegis/aegis-02 state maint")
        site.start_backend("aegis-01")
        assert wait_received(api, 2) == [DOWN, UP]
    finally:
        os.kill(successor, signal.SIGTERM)
        wait_until(lambda: not os.path.exists(lb.socket), what="the new process to stop")


def test_short_outages_are_silent(site, apis):
    api = apis()
    lb = start_unchecked(site, alerts(hook(api), delays=""))
    set_health(lb, "down")
    with pytest.raises(AssertionError):
        wait_until(lambda: api.requests or status(lb)["firing"], 2.5)


def test_a_flapping_backend_must_stay_up_for_longer(site, apis):
    api = apis()
    lb = start_unchecked(site, alerts(hook(api), delays='down_for = "0s"; up_for = "2s";'))
    for n, state in enumerate(("down", "up", "down"), 1):
        set_health(lb, state)
        wait_received(api, n)
    assert "flapping" in api.accepted[2].body["text"]
    set_health(lb, "up")
    assert wait_received(api, 4) == [DOWN, UP, DOWN, UP]
    assert api.accepted[3].time - api.accepted[2].time >= 3.9


@pytest.mark.long
def test_many_faults_are_capped_and_removed_backends_recover(site, apis):
    api = apis(api_mocks.discord)
    servers = ",".join(f'{{ name = "s{i}"; address = "10.10.10.103:{i + 1}"; }}' for i in range(111))
    more = alerts(f'type = "discord"; url = "{api.url}/api/webhooks/1/{TOKEN}";', delays='down_for = "0s";')
    lb = start_unchecked(site, more, servers=servers)
    set_health(lb, "down", *(f"s{i}" for i in range(110)))
    wait_until(lambda: status(lb)["targets"][0]["sent"] == 101, 40)
    assert "110 servers are down" in str(api.accepted) and api.requests == api.accepted
    assert all(b.time - a.time >= 2 for a, b in zip(api.requests, api.requests[1:]))
    lb.write_conf(lb.folder, health='type = "none";', more=more)
    assert ctl(lb, "reload").returncode == 0
    wait_until(lambda: "is no longer monitored" in str(api.accepted) and not status(lb)["firing"], 20)


@pytest.mark.parametrize("target, error", [
    ('type = "slack"; url = "http://127.0.0.1/";', '"discord"'),
    ('type = "webhook";', "url: missing"),
    ('type = "discord"; url = "discord.test/s3cret";', "expected an http:// or https:// URL"),
    ('type = "discord"; url_file = "missing";', "No such file"),
    ('type = "webhook"; url = "http://127.0.0.1/"; chat_id = "1";', 'does not apply to type "webhook"'),
    ('type = "telegram"; token_file = "token"; chat_id = "1";', "holds no bot token"),
    ('type = "whatsapp"; token_file = "token"; phone_number_id = "1"; to = "+1";', "approved template"),
    ('type = "webhook"; url = "http://127.0.0.1/"; }, { name = "webhook"; type = "discord"; url = "http://127.0.0.1/";',
     "must be unique"),
])
def test_configuration_errors_name_the_line_and_no_secret(tmp_path, target, error):
    (tmp_path / "token").write_text("s3cret/")
    (tmp_path / "a.conf").write_text('listeners = ( { name = "a"; mode = "http"; bind = 80; routes = (); } );\n'
                                     + alerts(target))
    result = subprocess.run([AEGISLB, "-c", "-f", tmp_path / "a.conf"], capture_output=True, text=True)
    assert result.returncode == 78 and "a.conf:2: alerts.targets" in result.stderr and error in result.stderr
    assert "s3cret" not in result.stderr


# --- clusters ---

def start_cluster(towns, apis, **changes):
    town = towns.make(balancers=3, backends=1, health=TCP_CHECKS, **changes)
    api = apis()
    town.start(more=alerts(hook(api), delays='down_for = "2s"; up_for = "1s";'))
    return town, api


def test_three_nodes_send_one_alert_and_one_recovery(towns, apis):
    town, api = start_cluster(towns, apis)
    town.backends["aegis-01"].kill()
    wait_received(api, 1)
    town.start_backend("aegis-01")
    wait_received(api, 2)
    owner = town.wait_owner()
    heir = town.others_than(owner)[0]
    owner.move(VIP, heir.name)  # a later notification shows that no duplicate was on its way
    assert wait_received(api, 3) == [DOWN, UP, ("event", "vip_moved", VIP)]
    assert api.accepted[2].body["summary"] == f"VIP {VIP} moved from {owner.name} to {heir.name}"


def test_senders_that_die_lose_neither_the_alert_nor_the_recovery(towns, apis):
    town, api = start_cluster(towns, apis, vips="")
    done, senders = threading.Event(), []

    def hold(request):
        if request.body["kind"] != "backend_down":
            api.script.append(hold)
            return 204, None
        senders.append(next(node for node in town.nodes.values() if node.address == request.client))
        senders[-1].kill()
        done.wait(60)
        return 503, None

    try:
        api.script = [hold]
        town.backends["aegis-01"].kill()
        assert wait_received(api, 1, "backend_down") == [DOWN]
        wait_received(api, 1, "member_lost")
        wait_until(lambda: not any(status(node)["targets"][0]["queued"] for node in town.running()))
        api.script = [hold]
        town.start_backend("aegis-01")
        assert wait_received(api, 2, "backend_down") == [DOWN, UP]
    finally:
        done.set()
    assert len({node.name for node in senders}) == 2
    wait_received(api, 2, "member_lost")
    for node in senders:  # their state files still hold the notifications
        node.start()
    members = wait_received(api, 4, "member_lost")
    assert sorted(members) == sorted((s, "member_lost", node.name) for node in senders for s in ("firing", "resolved"))
    wait_idle(*town.running())
    assert received(api, "backend_down") == [DOWN, UP]


def test_a_node_without_targets_reports_its_own_backend(towns, apis):
    """Another node delivers, although its backend of the same name is up and the first sender is refused."""
    town = towns.make(balancers=3, vips="")
    api, refusing = apis(), apis(lambda request: (403, None))
    town.nodes["lb-01"].start(more=alerts(hook(refusing)))
    town.nodes["lb-02"].start(more=alerts(hook(api)))
    quiet = town.nodes["lb-03"].start()
    town.wait_together()
    quiet.ask("set server aegis/aegis-01 state maint local; set server aegis/aegis-02 state maint local")
    assert wait_received(api, 1) == [DOWN]
    assert api.accepted[0].body["node"] == "lb-03"
    with pytest.raises(AssertionError):
        wait_until(lambda: len(api.requests) > 1, 3)
    quiet.ask("set server aegis/aegis-01 state ready local")
    assert wait_received(api, 2) == [DOWN, UP]


def test_a_vip_without_an_owner_is_critical(towns, apis):
    town, api = start_cluster(towns, apis)
    owner = town.wait_owner()
    stopped = [owner, town.others_than(owner)[0]]
    for node in stopped:
        node.kill()
    assert wait_received(api, 1, "vip_ownerless") == [("firing", "vip_ownerless", VIP)]
    stopped[0].start()
    assert wait_received(api, 2, "vip_ownerless")[1] == ("resolved", "vip_ownerless", VIP)
    assert {r.body["severity"] for r in api.accepted if r.body["kind"] == "vip_ownerless"} == {"critical"}


@pytest.mark.long
def test_a_node_that_lost_its_network_sends_no_false_alerts(towns, apis):
    town, api = start_cluster(towns, apis)
    node = town.others_than(town.wait_owner())[0]
    town.weather.pull(node.name)
    wait_until(lambda: len(status(node)["firing"]) == 4, 30, "alerts about the backend, the VIP and two members")
    wait_received(api, 1)
    failed = status(node)["targets"][0]["failed"]
    wait_until(lambda: status(node)["targets"][0]["failed"] > failed, 30, "the end of a delivery attempt")
    town.weather.plug(node.name)
    wait_received(api, 2)
    wait_idle(*town.running())
    assert received(api) == [(state, "member_lost", node.name) for state in ("firing", "resolved")]


def test_members_of_the_latest_release_are_watched_and_relay(towns, apis, monkeypatch):
    program = release.built_tree() / "aegislb"
    town, api = towns.make(balancers=2, backends=1, health=TCP_CHECKS, vips=""), apis()
    new, old = town.nodes.values()
    new.start(more=alerts(hook(api)))
    monkeypatch.setattr("harness.town.AEGISLB", str(program))
    old.start()
    town.wait_together()
    town.backends["aegis-01"].kill()
    wait_received(api, 1)
    town.start_backend("aegis-01")
    wait_received(api, 2)
    old.kill()
    assert wait_received(api, 3) == [DOWN, UP, ("firing", "member_lost", old.name)]
    old.start()
    assert wait_received(api, 4)[3] == ("resolved", "member_lost", old.name)
