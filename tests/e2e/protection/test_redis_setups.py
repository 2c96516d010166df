"""Rate limits with a Redis server that has an idle timeout, an ACL or cluster mode."""

import time

from harness.lab import wait_until
from harness.labs.redis_lab import Redis, ask, start


def test_closed_connection_is_no_outage(site):
    redis = Redis(site)
    balancer = start(site)

    def connections():
        return {line.split()[0] for line in redis.ask("client", "list").splitlines() if "cmd=eval" in line}

    assert ask(site, path="deny", times=4) == ["200"] * 4
    first = connections()
    redis.ask("config", "set", "timeout", "1")
    wait_until(lambda: connections() - first, what="a new connection after the idle timeout")
    redis.ask("config", "set", "timeout", "0")
    assert ask(site, path="deny") == ["200"]
    time.sleep(0.6)  # a connection that closes sooner does count as an outage
    assert redis.ask("client", "kill", "type", "normal") == "1"
    assert ask(site, path="deny", times=6) == ["200"] * 5 + ["429"]
    assert "is unavailable" not in balancer.log()


def test_missing_permission_names_an_acl_that_is_enough(site):
    redis = Redis(site)
    redis.ask("acl", "setuser", "lb", "on", ">secret", "~aegislb:*", "+eval")
    balancer = start(site, more='redis = { address = "127.0.0.1:6380"; timeout = "10s"; '
                                'user = "lb"; password = "secret"; };')
    rules = balancer.wait_log(r"is unavailable: .*needs the ACL ([^)]+)\)")[1].split()
    assert redis.ask("acl", "setuser", "lb", "resetkeys", "-@all", *rules) == "OK"
    balancer.wait_log("redis .* is back")
    assert ask(site, path="deny", times=11) == ["200"] * 10 + ["429"]


def test_cluster_is_reported_as_unsupported_once(site):
    near, far = (Redis(site, port, "--cluster-enabled", "yes", "--cluster-config-file", f"nodes-{port}.conf")
                 for port in (6380, 6381))
    probe_slot = near.ask("cluster", "keyslot", "aegislb:limit:" + "0" * 32)
    near.ask("cluster", "addslots", probe_slot)
    far.ask("cluster", "addslots", *(str(n) for n in range(16384) if n != int(probe_slot)))
    near.ask("cluster", "meet", "127.0.0.1", "6381")
    wait_until(lambda: "cluster_state:ok" in near.ask("cluster", "info"), 30, "the Redis cluster")
    balancer = start(site)
    assert ask(site, path="deny") == ["503"]
    balancer.wait_log("is unavailable: Redis Cluster is not supported")
    near.ask("config", "resetstat")
    wait_until(lambda: "errorstat_MOVED" in near.ask("info", "errorstats"), what="the next probe")
    assert "is back" not in balancer.log()
