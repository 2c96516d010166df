"""The jobs read_records and change_records of aegislb-acme, against the mock of Cloudflare."""

import json
import uuid

import pytest

from harness import lab
from harness.labs.acme_lab import Job
from harness.peers.cloudflare import Cloudflare

A, WILD, B = "a.test", "*.a.test", "www.b.test"
ONE, TWO, THREE, SIX = "203.0.113.11", "203.0.113.12", "203.0.113.13", "2001:db8::11"


@pytest.fixture(scope="module")
def machine():
    machine = lab.Machine()
    with lab.inside(machine):
        lab.ip("link set lo up")
    yield machine
    machine.end()


class Account(Cloudflare):
    """Has two zones, in which A and B have the addresses ONE and TWO."""

    def __init__(self, machine):
        super().__init__(machine, None, ["a.test", "b.test"])
        self.machine, self.ids = machine, {A: self.zones[0]["id"], WILD: self.zones[0]["id"], B: self.zones[1]["id"]}
        for name in A, B:
            for address in ONE, TWO:
                self.add_address(name, address)

    def job(self, kind, names=(A, WILD, B), token=Cloudflare.TOKEN, **more):
        self.calls.clear()
        return Job(self.machine, {"version": 1, "job": kind, "names": names, "timeout": 60, "zones": self.ids,
                                  "dns": {"provider": "cloudflare", "token": token, "api_url": self.url}, **more})

    def read(self, **more):
        return self.job("read_records", **more).result("records")["names"]

    def change(self, *changes, **more):
        return self.job("change_records", changes=changes, **more)

    def on(self, action, name, address, **more):
        return {"action": action, "name": name, "id": self.find(name, address)[0]["id"], **more}

    def removal(self, name, gone=TWO, kept=ONE):
        return self.on("delete", name, gone), self.on("mark", name, kept, comment="kept")

    def batches(self):
        return [call.body for call in self.calls if call.method == "POST"]


@pytest.fixture
def cf(machine):
    account = Account(machine)
    yield account
    account.end()


def add(name, address, **more):
    return {"action": "add", "name": name, "address": address, "ttl": 60, "proxied": False, "comment": "new", **more}


def applied(job):
    return [event["changes"] for event in job.all("applied")]


def addresses(entry):
    return [record["address"] for record in entry["records"]]


def test_read_has_the_address_records_of_each_name_in_order(cf):
    record = cf.add_address(WILD, SIX, proxied=True, comment="by hand")
    cf.add(A, A, "v=spf1 -all")
    cf.add(A, A, "ns.registrar.test", type="NS")
    names = cf.read(zones=None, names=[B, "www.a.test", WILD, A])
    assert [(entry["name"], addresses(entry)) for entry in names] == [
        (B, [ONE, TWO]), ("www.a.test", []), (WILD, [SIX]), (A, [ONE, TWO])]
    assert names[2] == {"name": WILD, "zone": cf.ids[A], "records": [
        {"id": record["id"], "address": SIX, "ttl": 1, "proxied": True, "comment": "by hand"}]}
    assert len(cf.calls) == 3
    assert cf.read(zones={e["name"]: e["zone"] for e in names}, names=[e["name"] for e in names]) == names
    assert len(cf.calls) == 2


def test_read_follows_pages_of_more_than_a_mebibyte(cf):
    for i in range(1000):
        cf.add(A, f"t{i}.a.test", 2000 * "x")
    cf.add_address(A, THREE)
    assert addresses(cf.read(names=[A])[0]) == [ONE, TWO, THREE] and len(cf.calls) == 2


def test_zone_is_found_among_more_than_a_page_of_zones(cf):
    cf.zones[:0] = [{"id": uuid.uuid4().hex, "name": f"z{i}.test", "status": "active"} for i in range(200)]
    assert cf.read(zones=None, names=[B])[0]["zone"] == cf.ids[B] and len(cf.calls) == 4


def test_unusable_names_get_errors_and_do_not_affect_the_others(cf):
    cf.refused_zones.add("b.test")
    cf.add(A, "alias.a.test", "elsewhere.test", type="CNAME")
    cf.add(A, "sub.a.test", "ns.elsewhere.test", type="NS")
    for i in range(33):
        cf.add_address("many.a.test", f"192.0.2.{i}")
    errors = {B: "Authentication error", "x.unknown.test": "no zone that contains x.unknown.test",
              "alias.a.test": "is a CNAME", "*.sub.a.test": "is delegated", "many.a.test": "more than 32"}
    *failed, last = cf.read(names=[*errors, A])
    for entry, (name, text) in zip(failed, errors.items(), strict=True):
        assert entry.keys() == {"name", "error"} and entry["name"] == name and text in entry["error"]
    assert addresses(last) == [ONE, TWO] and len(cf.calls) == 3


def test_largest_result_fits_into_a_line(cf):
    names = [f"n{i}.a.test" for i in range(50)]
    for name in names:
        for i in range(32):
            cf.add_address(name, f"192.0.2.{i}", comment=500 * '"')
    result = cf.read(names=names)
    assert len(json.dumps(result)) < 256 * 1024
    assert len(result[0]["records"]) == 32 and "too many" in result[-1]["error"]


@pytest.mark.parametrize("stale", [32 * "0", "short", "../x"])
def test_stale_zone_is_looked_up_again(cf, stale):
    assert cf.read(zones={A: stale})[0]["zone"] == cf.ids[A]
    cf.change(add(A, THREE), zones={A: stale}).result("changed")
    assert THREE in cf.addresses(A) and not [call for call in cf.calls if ".." in call.target]


@pytest.mark.parametrize("kind", ["read_records", "change_records"])
@pytest.mark.parametrize("token", [Cloudflare.WRONG_TOKEN, "malformed"], ids=["wrong", "malformed"])
def test_wrong_token_fails_the_job(cf, kind, token):
    job = cf.job(kind, token=token, changes=[add(A, THREE), add(B, THREE)])
    job.error("dns", "the API token must be valid")
    assert len(cf.calls) == 2 and not cf.batches() and token not in json.dumps(job.events)


@pytest.mark.parametrize("fault, text", [(502, "status 502"), ("reset", "failed"), (429, "status 429"),
                                         pytest.param("hang", "timed out after 10", marks=pytest.mark.long)])
def test_read_fails_without_a_retry(cf, fault, text):
    cf.cut(cf.machine, fault)
    assert cf.job("read_records").error("dns", text).get("retry_after") == (300 if fault == 429 else None)
    assert len(cf.calls) == 1
    cf.heal(cf.machine)
    assert addresses(cf.read()[0]) == [ONE, TWO]


def test_each_zone_gets_one_batch_of_deletions_and_marks_and_one_of_additions(cf):
    cf.edit(cf.find(A, ONE)[0], ttl=300)
    deletion, mark = cf.removal(A)
    job = cf.change(add(WILD, SIX, proxied=True, ttl=1), deletion, add(B, THREE), mark, add(A, THREE))
    job.result("changed")
    assert applied(job) == [[1, 3], [0, 4], [2]]
    assert cf.batches()[0] == {"deletes": [{"id": deletion["id"]}], "patches": [{"id": mark["id"], "comment": "kept"}]}
    assert [(r["type"], r["content"], r["ttl"], r["proxied"], r["comment"]) for r in cf.find(A) + cf.find(WILD)] == [
        ("A", ONE, 300, False, "kept"), ("A", THREE, 60, False, "new"), ("AAAA", SIX, 1, True, "new")]
    assert len(cf.batches()) == 3 and not cf.gaps


def test_members_that_remove_each_other_leave_one_address(cf):
    """The other member's batch arrives between this job's reading and its batch."""
    route = cf.route

    def other_member_first(method, *more):
        if method == "POST":
            cf.delete(cf.find(A, ONE)[0])
        return route(method, *more)
    cf.route = other_member_first
    job = cf.change(*cf.removal(A))
    job.error("conflict", "81044")
    assert cf.addresses(A) == {TWO} and not applied(job) and not cf.gaps


def test_deletion_is_not_sent_without_its_mark(cf):
    changes = cf.removal(A)
    cf.delete(cf.find(A, ONE)[0])
    cf.change(*changes).error("conflict", "no longer has")
    assert cf.addresses(A) == {TWO} and not cf.batches()


def test_lost_response_makes_the_repetition_a_conflict(cf):
    cf.faults.append(("POST", "lost", {}))
    cf.change(add(A, THREE)).error("dns", "failed")
    assert THREE in cf.addresses(A)
    cf.change(add(A, THREE)).error("conflict", "identical")


@pytest.mark.parametrize("first, second", [(add(A, ONE), add(B, THREE, ttl=5)), (add(A, THREE, ttl=5), add(B, ONE))])
def test_failed_batch_does_not_stop_the_others_and_outranks_a_conflict(cf, first, second):
    job = cf.change(first, *cf.removal(A), *cf.removal(B), second)
    job.error("dns", "TTL must be")
    assert applied(job) == [[1, 2], [3, 4]]


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_server_error_in_one_zone_does_not_stop_the_other(cf, method):
    cf.faults.append((method, 500, {}))
    cf.change(*cf.removal(A), *cf.removal(B)).error("dns", "status 500")
    assert (cf.addresses(A), cf.addresses(B)) == ({ONE, TWO}, {ONE})


def test_outage_does_not_cost_a_request_for_each_name(cf):
    cf.outage, names = 503, [f"n{i}.a.test" for i in range(20)]
    cf.change(*(add(name, ONE) for name in names), names=names).error("dns", "status 503")
    assert len(cf.calls) == 1


def test_rate_limit_stops_the_job_and_blocks_for_five_minutes(cf):
    cf.limit, cf.clock = 3, lambda: 0
    job = cf.change(*cf.removal(A), add(A, THREE), *cf.removal(B))
    assert job.error("dns", "status 429")["retry_after"] == 300
    assert applied(job) == [[0, 1]] and len(cf.calls) == 4
    cf.clock = lambda: 290
    assert cf.job("read_records").error("dns")["retry_after"] == 10
    cf.clock = lambda: 300
    assert addresses(cf.read()[0]) == [ONE]


def test_read_only_token_reads_and_changes_nothing(cf):
    assert addresses(cf.read(token=cf.READ_ONLY_TOKEN)[0]) == [ONE, TWO]
    cf.change(*cf.removal(A), token=cf.READ_ONLY_TOKEN).error("dns", "DNS:Edit")
    assert cf.addresses(A) == {ONE, TWO}


def test_job_with_an_unlisted_name_or_too_many_changes_sends_nothing(cf):
    cf.change(add(A, THREE), add("mail.a.test", THREE)).error("config", "mail.a.test")
    assert not cf.calls
    cf.change(*(add(A, f"192.0.2.{i}") for i in range(201))).error("config", "at most 200")
    assert not cf.calls


def test_identifiers_cannot_reach_other_records_or_zones(cf):
    for record in cf.add(A, A, "v=spf1 -all"), cf.add_address("mail.a.test", THREE):
        for action in "delete", "mark":
            cf.change({"action": action, "name": A, "id": record["id"]}).error("conflict")
            assert not cf.batches()
    cf.change(add(A, THREE), zones={A: cf.ids[B]}).result("changed")
    assert cf.changes[-1].record["name"] == A


def test_mock_notices_a_gap_within_a_batch(cf):
    body = {"posts": [{"type": "A", "name": A, "content": THREE}], "deletes": [{"id": r["id"]} for r in cf.find(A)]}
    cf.respond("POST", f"/client/v4/zones/{cf.ids[A]}/dns_records/batch", {"Authorization": f"Bearer {cf.TOKEN}"},
               json.dumps(body))
    assert cf.addresses(A) == {THREE} and [gap.record["content"] for gap in cf.gaps] == [TWO]


def test_nameserver_follows_the_changes(cf, tmp_path):
    nameserver = cf.serve_dns(cf.machine, "127.0.0.1", tmp_path)
    assert nameserver.addresses(A) == {ONE, TWO}
    cf.change(*cf.removal(A), add(WILD, SIX)).result("changed")
    assert (nameserver.addresses(A), nameserver.addresses("any.a.test")) == ({ONE}, {SIX})
