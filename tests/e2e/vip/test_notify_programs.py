"""The programs in contrib/notify, against mocks of the Cloudflare and Hetzner APIs."""

import os
import subprocess
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.peers.api_mocks import TOKEN, Api, HetznerCloud, HetznerRobot, hetzner_error
from harness.peers.cloudflare import Cloudflare
from harness.town import VIP

PROGRAMS = Path(__file__).parents[3] / "contrib/notify"


def new_cloudflare():
    cloudflare = Cloudflare(None, None, ["example.com"])
    cloudflare.add("example.com", "www.example.com", "192.0.2.1", type="A", proxied=True)
    cloudflare.add("example.com", "www.example.com", "2001:db8::1", type="AAAA", ttl=60)
    return cloudflare


@pytest.fixture
def apis(tmp_path):
    started = []
    (tmp_path / "token").write_text(TOKEN + "\n")
    (tmp_path / "cloudflare").write_text(Cloudflare.TOKEN + "\n")

    def start(respond, address="127.0.0.1"):
        started.append(Api(respond, address))
        started[-1].url += getattr(respond, "PREFIX", "")
        return started[-1]
    yield start
    for api in started:
        api.end()


def run(folder, provider, api, settings, *arguments, **event):
    (folder / "notify.conf").write_text(f"[DEFAULT]\napi_url = {api.url}\n[{provider}]\n{settings}\n")
    event = {"NOTIFY_CONF": folder / "notify.conf", "EVENT": "vip", "STATE": "taken", "VIP": f"{VIP}/24",
             "NODE": "lb-02", **event}
    result = subprocess.run([PROGRAMS / f"notify-{provider}", *arguments], capture_output=True, text=True,
                            env={"PATH": os.defpath, "TMPDIR": str(folder),
                                 **{f"AEGISLB_{key}": str(value) for key, value in event.items()}})
    assert "s3cret" not in result.stderr and "Traceback" not in result.stderr
    return result


RECORD = "token_file = cloudflare\nzone = example.com\nrecord = WWW.example.com.\naddress = 192.0.2.2"


def test_cloudflare_records_change_once_despite_temporary_errors(apis, tmp_path):
    cloudflare = new_cloudflare()
    api = apis(cloudflare)
    api.script = [(502, None), (429, None, {"Retry-After": 1}), (200, None)]
    second = RECORD.replace("192.0.2.2", "2001:db8::2").replace("= example.com", f"= {cloudflare.zones[0]['id']}")
    settings = f"{RECORD}\n[cloudflare v6]\n{second}"
    for _ in range(2):
        assert run(tmp_path, "cloudflare", api, settings).returncode == 0
    assert [r["content"] for r in cloudflare.records] == ["192.0.2.2", "2001:db8::2"]
    assert cloudflare.records[0]["proxied"]
    assert [r.method for r in api.requests].count("PATCH") == 2


def test_other_events_other_vips_and_checks_change_nothing(apis, tmp_path):
    api = apis(new_cloudflare())
    for event in ({"STATE": "dropped"}, {"STATE": "moved"}, {"EVENT": "member"}, {"VIP": "10.10.10.101/24"}):
        assert run(tmp_path, "cloudflare", api, f"{RECORD}\nvip = {VIP}", **event).returncode == 0
    assert not api.requests
    assert "www.example.com points to 192.0.2.1" in run(tmp_path, "cloudflare", api, RECORD, "--check").stderr
    assert {r.method for r in api.requests} == {"GET"}


@pytest.mark.parametrize("old, new, status, error", [
    ("= cloudflare", "= wrong", 69, "HTTP status 403: Invalid access token"),
    ("= cloudflare", "= token", 69, "(code 6003); Invalid format for Authorization header (code 6111)"),
    ("= cloudflare", "= missing", 78, "No such file"),
    ("WWW", "other", 69, "found 0 A records named other.example.com"),
    ("= example.com", "= example.org", 69, "no access to a zone example.org"),
    ("192.0.2.2", "lb-02", 78, "expected an IP address"),
    ("zone", "zones", 78, "unknown key zones"),
    ("zone = example.com", "s3cret", 78, "notify.conf:5: expected KEY = VALUE"),
], ids=["token", "malformed", "file", "record", "zone", "address", "key", "syntax"])
def test_errors_are_explained(apis, tmp_path, old, new, status, error):
    (tmp_path / "wrong").write_text("s3cret" + Cloudflare.WRONG_TOKEN)
    result = run(tmp_path, "cloudflare", apis(new_cloudflare()), RECORD.replace(old, new))
    assert result.returncode == status and error in result.stderr


def test_a_long_rate_limit_ends_the_run(apis, tmp_path):
    api = apis(lambda request: (429, None, {"Retry-After": 300}))
    result = run(tmp_path, "cloudflare", api, RECORD)
    assert (result.returncode, len(api.requests)) == (75, 1) and "HTTP status 429" in result.stderr


def test_hetzner_cloud_assigns_the_floating_ip(apis, tmp_path):
    cloud = HetznerCloud(VIP)
    cloud.locked, api = 2, apis(cloud)
    assert run(tmp_path, "hetzner", api, "token_file = token").returncode == 0
    assert run(tmp_path, "hetzner", api, "token_file = token\nserver = 7", VIP="2001:db8:1::5/64").returncode == 0
    assert [ip["server"] for ip in cloud.ips] == [7, 102]
    assert "no floating IP 192.0.2.9" in run(tmp_path, "hetzner", api, "token_file = token", VIP="192.0.2.9").stderr
    assert "no server named web" in run(tmp_path, "hetzner", api, "token_file = token", NODE="web").stderr
    assert "this node is server 102" in run(tmp_path, "hetzner", api, "token_file = token", "--check").stderr


def test_hetzner_robot_routes_the_failover_ip(apis, tmp_path):
    robot = HetznerRobot(VIP)
    api, settings = apis(robot), "robot_user = #ws+user\npassword_file = token\nserver = 192.0.2.2"
    assert "is routed to 192.0.2.1" in run(tmp_path, "hetzner", api, settings, "--check").stderr
    api.script = [hetzner_error(409, "FAILOVER_LOCKED")]
    for message in ("is now routed", "is already routed"):
        result = run(tmp_path, "hetzner", api, settings)
        assert result.returncode == 0 and message in result.stderr and robot.active == "192.0.2.2"


@pytest.mark.parametrize("server", ["192.0.2.2", "2001:db8:2::2"])
@pytest.mark.parametrize("failover, vip, active", [("2001:db8:f::", "2001:db8:f::5/128", "2001:db8:2::"),
                                                   (VIP, VIP, "192.0.2.2")])
def test_hetzner_robot_gets_the_servers_address_of_the_same_family(apis, tmp_path, server, failover, vip, active):
    robot, settings = HetznerRobot(failover), f"robot_user = #ws+user\npassword_file = token\nserver = {server}"
    result = run(tmp_path, "hetzner", apis(robot), settings, VIP=vip)
    assert (result.returncode, robot.active) == (0, active), result.stderr


@pytest.mark.parametrize("provider, mock, settings, right", [
    ("hetzner", lambda: HetznerRobot(VIP), "robot_user = #ws+user\npassword_file = secret\nserver = 192.0.2.2", TOKEN),
    ("hetzner", lambda: HetznerCloud(VIP), "token_file = secret", TOKEN),
    ("cloudflare", new_cloudflare, RECORD.replace("= cloudflare", "= secret"), Cloudflare.TOKEN),
], ids=["robot", "cloud", "cloudflare"])
def test_a_refused_credential_is_not_sent_again_for_ten_minutes(apis, tmp_path, provider, mock, settings, right):
    api = apis(mock())
    (tmp_path / "secret").write_text("s3cret" + Cloudflare.WRONG_TOKEN)
    results = [run(tmp_path, provider, api, settings) for _ in range(3)]
    assert [result.returncode for result in results] == [69] * 3 and len(api.requests) == 1
    assert "HTTP status 40" in results[-1].stderr and "the next attempt is in" in results[-1].stderr
    for file in tmp_path.glob("aegislb-notify-*/*"):
        os.utime(file, (0, file.stat().st_mtime - 600))
    assert run(tmp_path, provider, api, settings).returncode == 69 and len(api.requests) == 2
    (tmp_path / "secret").write_text(right)
    assert run(tmp_path, provider, api, settings).returncode == 0


SETUPS = {"robot": ("hetzner", lambda: HetznerRobot(VIP),
                    "robot_user = #ws+user\npassword_file = token\nserver = 192.0.2.2"),
          "cloud": ("hetzner", lambda: HetznerCloud(VIP), "token_file = token"),
          "cloudflare": ("cloudflare", new_cloudflare, RECORD)}


@pytest.mark.parametrize("setup, error, first_status", [
    ("cloud", hetzner_error(403, "maintenance"), 0),
    ("cloud", hetzner_error(412, "resource_unavailable"), 0),
    ("cloud", hetzner_error(422, "service_error"), 0),
    ("cloud", hetzner_error(403, "resource_limit_exceeded"), 69),
    ("cloud", hetzner_error(400, "json_error"), 69),
    ("robot", hetzner_error(403, "RATE_LIMIT_EXCEEDED"), 75),
    ("robot", hetzner_error(400, "INVALID_INPUT"), 69),
    ("cloudflare", (400, {"errors": [{"code": 1004, "message": "DNS Validation Error"}]}), 69),
    *((setup, (403, None), 69) for setup in SETUPS),  # from a firewall in front of the API
])
def test_other_errors_are_not_remembered(apis, tmp_path, setup, error, first_status):
    provider, mock, settings = SETUPS[setup]
    api = apis(mock())
    api.script = [error]
    assert [run(tmp_path, provider, api, settings).returncode for _ in range(2)] == [first_status, 0]


@pytest.mark.parametrize("error", [hetzner_error(401, "unauthorized"), hetzner_error(403, "forbidden")])
def test_a_successful_check_ends_the_wait(apis, tmp_path, error):
    api = apis(HetznerCloud(VIP))
    api.script = [error]
    assert [run(tmp_path, "hetzner", api, "token_file = token", *arguments).returncode
            for arguments in ([], [], ["--check"], [])] == [69, 69, 0, 0]


@pytest.mark.parametrize("setup", ["cloud", "cloudflare"])
def test_a_repeat_only_reads_if_the_provider_is_right(apis, tmp_path, setup):
    provider, mock, settings = SETUPS[setup]
    api = apis(mock())
    assert run(tmp_path, provider, api, settings).returncode == 0
    assert {request.method for request in api.requests} != {"GET"}
    api.requests.clear()
    assert run(tmp_path, provider, api, settings, CAUSE="repeated").returncode == 0
    assert {request.method for request in api.requests} == {"GET"}


def test_both_providers_follow_a_real_failover(towns, apis, tmp_path):
    cloudflare, cloud = new_cloudflare(), HetznerCloud(VIP)
    town = towns.make(balancers=3, cluster_more=f'notify = "{tmp_path}/notify";')
    dns, hetzner = apis(cloudflare, "10.10.10.50"), apis(cloud, "10.10.10.50")
    (tmp_path / "notify").write_text(f'#!/bin/sh\nexport AEGISLB_NOTIFY_CONF="{tmp_path}/$AEGISLB_NODE.conf"\n'
                                     '[ "$AEGISLB_STATE" = taken ] || exit 0\n'
                                     f'"{PROGRAMS}/notify-cloudflare" & "{PROGRAMS}/notify-hetzner"; wait\n')
    (tmp_path / "notify").chmod(0o755)
    for node in town.nodes.values():
        (tmp_path / f"{node.name}.conf").write_text(
            f"[cloudflare]\napi_url = {dns.url}\n{RECORD.replace('192.0.2.2', node.address)}\n"
            f"[hetzner]\napi_url = {hetzner.url}\ntoken_file = token\n")
    town.start()

    def wait_followed(node):
        wanted = node.address, 100 + int(node.name[3:])
        wait_until(lambda: (cloudflare.records[0]["content"], cloud.ips[1]["server"]) == wanted, 20, node.name)
    first = town.wait_owner()
    wait_followed(first)
    first.kill()
    wait_followed(town.wait_owner(but=first.name))
