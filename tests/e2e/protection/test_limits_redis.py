"""Limits that are counted in Redis (store = "redis"): by all nodes together, and what happens while it is away."""

import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, Process, wait_until
from harness.labs.redis_lab import LIMIT, REDIS, ROUTES, Redis, ask, start


def test_nodes_count_together_and_redis_learns_no_secret(site):
    redis = Redis(site)
    first = start(site)
    other = site.folder / "other.conf"
    other.write_text(first.conf.read_text().replace("*:8443", "*:8444").replace("*:443", "*:444")
                     .replace(str(first.folder), str(site.folder / "other")))
    site.backends["other"] = second = Process(site.machine("balancer"), site.folder / "other", AEGISLB, "-f", str(other))
    wait_until(lambda: "serves as" in second.log(), what="the second node")
    assert ask(site, times=6) == ["200"] * 6
    assert ask(site, times=6, port=8444) == ["200"] * 4 + ["429"] * 2
    assert ask(site, times=1) == ["429"]
    assert ask(site, "b") == ask(site, path="deny") == ["200"], "another key, another limit"
    keys = redis.ask("keys", "*").split()
    assert len(keys) == 3 and all(re.fullmatch("aegislb:limit:[0-9a-f]{32}", key) for key in keys)
    assert all(0 < int(redis.ask("pttl", key)) <= 600_000 for key in keys)


def test_an_exact_path_has_a_limit_of_its_own(site):
    Redis(site)
    start(site, listeners=ROUTES.format(limit=LIMIT).replace('path = "/deny"', "exact = true"))
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    assert ask(site, path="below") == ["200"]


def test_tokens_come_back_as_time_passes(site):
    Redis(site)
    start(site, listeners=ROUTES.format(limit=LIMIT.replace("600s", "10s")))
    answers = ask(site, times=11)
    assert answers[:10] == ["200"] * 10
    wait_until(lambda: ask(site) == ["200"], what="the next token")


def test_one_that_is_gone_is_missed_and_found_again(site):
    redis = Redis(site)
    balancer = start(site)
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    redis.kill()
    balancer.wait_log(r"warning limits: redis 127\.0\.0\.1:6380 is unavailable: ")
    assert ask(site, times=11) == ["200"] * 10 + ["429"], "the node counts for itself"
    assert ask(site, "b") == ["200"]
    assert ask(site, path="deny") == ["503"]
    Redis(site)
    balancer.wait_log(r"notice limits: redis 127\.0\.0\.1:6380 is back")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    assert len(re.findall("redis .* is (?:unavailable|back)", balancer.log())) == 2


def test_one_that_hangs_costs_one_timeout_and_no_more(site):
    """Fifty requests that each waited would take longer than curl is allowed to."""
    redis = Redis(site)
    seconds = min(int(6 * SLOW), 10)
    balancer = start(site, timeout=f"{seconds}s")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    redis.send(signal.SIGSTOP)
    begun = time.monotonic()
    assert ask(site) == ["200"]
    assert time.monotonic() - begun >= seconds - 0.1
    balancer.wait_log("is unavailable: no response within redis.timeout")
    assert ask(site, times=50) == ["200"] * 9 + ["429"] * 41, "the request that timed out has counted"
    redis.send(signal.SIGCONT)
    balancer.wait_log("redis .* is back")
    assert ask(site) == ["429"], "it remembers"


def test_requests_that_wait_when_it_dies_are_counted_by_the_node(site):
    redis = Redis(site)
    balancer = start(site)
    assert ask(site, "b") == ["200"]
    redis.ask("client", "pause", "60000", "write")
    with ThreadPoolExecutor(12) as pool:
        waiting = [pool.submit(ask, site) for _ in range(12)]
        wait_until(lambda: balancer.ask("show sess").count("web") >= 12, what="the requests")
        redis.kill()
        assert sorted(request.result()[0] for request in waiting) == ["200"] * 10 + ["429"] * 2
    assert ask(site) == ["429"], "they were counted by their header"


def test_the_workers_count_together_while_it_is_away(site):
    start(site, workers=16)
    assert [ask(site)[0] for _ in range(40)] == ["200"] * 10 + ["429"] * 30


def test_the_node_counts_while_it_replies_with_errors(site):
    redis = Redis(site)
    balancer = start(site)
    assert ask(site, "b") == ["200"]
    redis.ask("config", "set", "maxmemory", "1")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    balancer.wait_log("is unavailable: .*OOM")


@pytest.mark.parametrize("in_limit, in_group", [('on_failure = "allow";', ""), ("", 'on_failure = "allow";')])
def test_allow_lets_requests_pass_uncounted(site, in_limit, in_group):
    start(site, listeners=ROUTES.replace('on_failure = "deny";', "").format(limit=LIMIT + in_limit),
          more=f'redis = {{ address = "127.0.0.1:6380"; {in_group} }};')
    assert ask(site, times=11) == ["200"] * 11


def test_the_printed_configuration_leaves_on_failure_unset(site):
    balancer = start(site, listeners=ROUTES.replace('on_failure = "deny";', "").format(limit=LIMIT))
    printed = subprocess.run([AEGISLB, "--print-config", "-f", balancer.conf], capture_output=True, text=True).stdout
    assert "127.0.0.1:6380" in printed and "on_failure" not in printed


def test_one_that_wants_a_password_gets_it(site):
    redis = Redis(site)
    redis.ask("acl", "setuser", "lb", "on", ">secret", "~aegislb:*", "+@all")
    redis.ask("config", "set", "requirepass", "secret of all")
    balancer = start(site)
    balancer.wait_log(r"redis 127\.0\.0\.1:6380 is unavailable: NOAUTH ")
    plain = balancer.conf.read_text()
    secret = site.folder / "redis.secret"

    def reload(text):
        secret.write_text(text)
        balancer.conf.write_text(plain.replace("redis = {", f'redis = {{\n@include "{secret}"\n'))
        assert balancer.ask("reload").strip() == ""

    reload('password = "wrong";')
    balancer.wait_log("is unavailable: WRONGPASS ")
    reload('password = "secret of all";')
    balancer.wait_log("redis .* is back")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    reload('user = "lb"; password = "secret";')
    assert ask(site) == ["429"], "the same limit, asked for by another user"
    assert "user=lb" in redis.ask("-a", "secret of all", "client", "list")
    assert "secret" not in balancer.log().replace(str(secret), "")


def test_one_that_does_not_know_passwords_does_not_tell_ours(site):
    Redis(site, 6380, "--rename-command", "AUTH", "")
    balancer = start(site, more=REDIS.format(address="127.0.0.1:6380", timeout="10s").replace("};", 'password = "hush"; };'))
    balancer.wait_log("is unavailable: ERR unknown command")
    assert "hush" not in balancer.log()


def test_a_start_without_it_warns_and_counts_when_it_comes(site):
    folder = site.folder / "redis-6380"
    balancer = start(site, address=folder / "redis.sock")
    balancer.wait_log("warning .*redis.sock.*No such file")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    Redis(site)
    balancer.wait_log("redis .* is back")
    assert ask(site, times=11) == ["200"] * 10 + ["429"]


@pytest.mark.parametrize("change", [("127.0.0.1:6380", "127.0.0.1:6381"), ('store = "redis";', 'store = "local";')])
def test_a_reload_follows(site, change):
    Redis(site), Redis(site, 6381)
    balancer = start(site)
    assert ask(site, times=11) == ["200"] * 10 + ["429"]
    plain = balancer.conf.read_text()
    balancer.conf.write_text(plain.replace(*change).replace(' on_failure = "deny";', ""))
    assert balancer.ask("reload").strip() == ""
    assert ask(site, times=11) == ["200"] * 10 + ["429"], "it is counted elsewhere now"
    balancer.conf.write_text(plain)
    assert balancer.ask("reload").strip() == ""
    assert ask(site) == ["429"]
    assert " is unavailable" not in balancer.log()
