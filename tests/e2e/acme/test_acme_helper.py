"""aegislb-acme against the Pebble CA. The test takes the daemon's part (doc/internals/acme-helper.md)."""

import contextlib
import email.utils
import http.client
import json
import os
import signal
import socket
import ssl
import subprocess
import threading
import time
import uuid
from collections import Counter

import pytest

from harness import lab
from harness.labs import acme_lab
from harness.labs.acme_lab import HELPER, Job
from harness.peers.cloudflare import Cloudflare
from harness.peers.threaded_server import CallbackServer, tls_context

LOCAL = "127.0.0.1"
EAB_KEY = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3JldC0-Pj4_Pz8"
PROFILES = {"default": {"description": "", "validityPeriod": 90 * 86400},
            "shortlived": {"description": "", "validityPeriod": 6 * 86400}}


def openssl(*arguments, stdin=None):
    return subprocess.run(["openssl", *arguments], input=stdin, check=True, capture_output=True, text=True).stdout


@contextlib.contextmanager
def new_machine():
    """A namespace with only a loopback interface."""
    with started(lab.Machine()) as machine:
        with lab.inside(machine):
            lab.ip("link set lo up")
        yield machine


class Responder:
    """Serves HTTP-01 and TLS-ALPN-01 challenges on the CA's machine."""

    def __init__(self, machine, folder):
        self.folder, self.bodies, self.contexts = folder, {}, {}
        self.http = CallbackServer(machine, LOCAL, 80, self.respond)
        with lab.inside(machine):
            self.listener = socket.create_server((LOCAL, 443))
        threading.Thread(target=self.accept, daemon=True).start()

    def serve(self, event):
        if event["type"] == "http-01":
            self.bodies[f"/.well-known/acme-challenge/{event['token']}"] = event["key_authorization"].encode()
            return
        (self.folder / "challenge.pem").write_text(event["certificate"] + event["key"])
        context = self.contexts[event["name"]] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / "challenge.pem")
        context.set_alpn_protocols(["acme-tls/1"])

    def respond(self, method, path, *_):
        return 200 if path in self.bodies else 404, {}, self.bodies.get(path, b"")

    def accept(self):
        first = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        first.sni_callback = lambda connection, name, _: setattr(connection, "context", self.contexts[name])
        with contextlib.suppress(OSError):
            while connection := self.listener.accept()[0]:
                with contextlib.suppress(OSError):
                    first.wrap_socket(connection, server_side=True).close()

    def end(self):
        self.http.end()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Bench:
    """A CA, and a domain that only this test uses."""

    def __init__(self, ca, folder):
        self.ca, self.machine, self.folder = ca, ca.machine, folder
        self.domain = f"d{uuid.uuid4().hex[:8]}.test"
        self.record = f"_acme-challenge.{self.domain}"
        self.responder = Responder(self.machine, folder)
        self.cloudflare = Cloudflare(self.machine, ca.dns, ["other.test", self.domain], page_size=2)
        self.running = [self.responder, self.cloudflare]
        (folder / "token").write_text(self.cloudflare.token + "\n")

    def order(self, **changes):
        return Job(self.machine, {"version": 1, "job": "order", "directory": self.ca.directory,
                                  "ca_file": self.ca.ca_file, "email": "ops@example.org", "agree_tos": True,
                                  "names": [self.domain], "challenge": "http-01", **changes}, self.responder)

    def dns_order(self, dns=None, **changes):
        dns = {"provider": "cloudflare", "token_file": str(self.folder / "token"), "api_url": self.cloudflare.url,
               "resolvers": [self.ca.dns.resolver], "propagation_delay": 0, **(dns or {})}
        return self.order(**{"challenge": "dns-01", "names": [self.domain, f"*.{self.domain}"], "dns": dns, **changes})

    def verify(self, job, *names):
        """Checks the issued chain and key with openssl, and returns the event."""
        result, path = job.result("certificate"), self.folder / "chain.pem"
        path.write_text(result["chain"])
        for name in names or [self.domain]:
            openssl("verify", "-CAfile", self.ca.root(), "-untrusted", path, "-verify_hostname", name, path)
        assert openssl("x509", "-in", path, "-noout", "-pubkey") == openssl("pkey", "-pubout", stdin=result["key"])
        return result

    def intercept(self, change):
        """Returns a directory URL behind a proxy. change(path, forward) gives each response."""
        def respond(method, path, headers, body):
            def forward():
                with lab.inside(self.machine), contextlib.closing(
                        http.client.HTTPSConnection(LOCAL, 14000, context=self.ca.trust)) as connection:
                    connection.request(method, path, body, dict(headers))
                    response = connection.getresponse()
                    kept = {k: v for k, v in response.getheaders() if k in ("Location", "Replay-Nonce")}
                    return response.status, kept, response.read()
            return change(path, forward)
        tls = tls_context(self.ca.ca_file, self.ca.key_file)
        self.running.append(CallbackServer(self.machine, LOCAL, 14001, respond, tls))
        return f"https://{LOCAL}:14001/dir"

    def end(self):
        for server in self.running:
            server.end()


@contextlib.contextmanager
def started(server):
    try:
        yield server
    finally:
        server.end()


@pytest.fixture(scope="module")
def pebble(tmp_path_factory):
    with new_machine() as machine, started(acme_lab.Pebble(
            machine, LOCAL, tmp_path_factory.mktemp("pebble"), bad_nonces=30, reuse=100, profiles=PROFILES)) as ca:
        yield ca


@pytest.fixture
def bench(pebble, tmp_path):
    with started(Bench(pebble, tmp_path)) as made:
        yield made


def problem(status, kind, headers=None, **more):
    return status, headers or {}, {"type": f"urn:ietf:params:acme:error:{kind}", "detail": f"test {kind}", **more}


@pytest.mark.parametrize("challenge", ["http-01", "tls-alpn-01"])
def test_challenge_served_by_the_daemon(bench, challenge):
    names = ["x" * 63 + "." + bench.domain, bench.domain]  # the first is too long for a common name
    job = bench.order(challenge=challenge, names=names)
    result = bench.verify(job, *names)
    assert sorted(event["name"] for event in job.all("challenge")) == sorted(names)
    assert ["url" in event for event in job.all("account")] == [False, True]
    assert list(dict.fromkeys(event["step"] for event in job.all("step"))) == [
        "directory", "account", "order", "challenge", "validation", "finalize", "download"]
    assert result["not_before"] <= time.time() < result["not_after"]


def test_renewal_reuses_the_account_and_the_authorization(bench):
    first = bench.order()
    old = bench.verify(first)
    for _ in range(5):  # Pebble 2.4 skips 1 reuse in 100
        second = bench.order(**first.account(), certificate=old["chain"], email="new@example.org")
        assert bench.verify(second)["key"] != old["key"]
        if not second.all("challenge"):
            break
    assert not second.all("challenge") and not second.all("account")
    assert "email" not in second.warnings()


@pytest.mark.parametrize("generate, key_type, expected", [
    ("genrsa -traditional 2048", "ec384", "P-384"), ("ecparam -genkey -name secp384r1", "rsa2048", "2048 bit")])
def test_imported_key_of_an_account_that_the_ca_does_not_know(bench, generate, key_type, expected):
    job = bench.order(account_key=openssl(*generate.split()), account_url=f"https://{LOCAL}:1/acct/7",
                      key_type=key_type)
    assert expected in openssl("pkey", "-noout", "-text", stdin=bench.verify(job)["key"])
    assert job.account()["account_url"].startswith(f"https://{LOCAL}:14000/")
    assert "registering the account again" in job.warnings()


def test_external_account_binding(tmp_path):
    with new_machine() as machine, started(acme_lab.Pebble(
            machine, LOCAL, tmp_path / "pebble", externalAccountBindingRequired=True,
            externalAccountMACKeys={"kid-1": EAB_KEY})) as ca, started(Bench(ca, tmp_path)) as bench:
        bench.order().error("config", "external account binding")
        assert bench.order(eab={"key_id": "kid-1", "hmac_key": "A" * 43}).error("ca")["step"] == "account"
        (tmp_path / "eab").write_text(EAB_KEY + "=\r\n")
        bench.verify(bench.order(eab={"key_id": "kid-1", "hmac_key_file": str(tmp_path / "eab")}))


def test_failed_validation_reports_the_reason_of_the_ca(bench):
    bench.responder.serve = lambda event: None
    error = bench.order().error("validation", f"http-01 validation of {bench.domain} failed")
    assert error["problem"] == "unauthorized" and "404" in error["message"]


def test_errors_before_the_order(bench):
    orders = bench.ca.orders()
    bench.order(agree_tos=False).error("config", "agree_tos")
    bench.order(profile="nonesuch").error("config", 'no profile "nonesuch"')
    bench.order(account_key="not a key").error("config", "account_key")
    bench.order(ca_file=None).error("network", "certificate")
    bench.order(ca_file="/nonexistent").error("config", "/nonexistent")
    bench.order(directory=f"https://{LOCAL}:1/dir").error("network", f"{LOCAL}:1")
    bench.order(directory=f"https://{LOCAL}:14000/nonesuch").error("ca", "404")
    bench.dns_order({"token_file": "/nonexistent"}).error("config", "/nonexistent: No such file")
    bench.dns_order({"provider": "exec", "program": "/nonexistent"}).error("config", "cannot run /nonexistent")
    assert "secret" not in Job(bench.machine, '{"account_key": secret}').error("config", "JSON")["message"]
    assert bench.ca.orders() == orders


def test_password_in_a_url_is_not_shown(bench):
    for job in (bench.order(directory=f"https://user:s3cret@{LOCAL}:1/dir"),
                bench.order(directory=f"https://user:s3cret@{LOCAL}:14000/nonesuch")):
        assert LOCAL in job.result("error")["message"] and "s3cret" not in json.dumps(job.events)


def test_refused_event_ends_the_job(bench):
    job = bench.order()
    job.until(event="account")
    job.write({"ok": False, "message": "No space left on device"})
    job.error("cancelled", "No space left on device")


def test_job_timeout(bench):
    with lab.inside(bench.machine), socket.create_server((LOCAL, 14002)):  # never responds
        bench.order(directory=f"https://{LOCAL}:14002/dir", timeout=1).error("timeout", "directory step")


def test_subproblems_are_reported(bench):
    subproblems = [{"detail": "forbidden by policy", "identifier": {"type": "dns", "value": bench.domain}}]
    directory = bench.intercept(lambda path, forward: problem(400, "rejectedIdentifier", subproblems=subproblems)
                                if path == "/order-plz" else forward())
    bench.order(directory=directory).error("ca", f"{bench.domain}: forbidden by policy")


@pytest.mark.parametrize("form", ["seconds", "date"])
def test_rate_limit_is_reported(bench, form):
    def change(path, forward):
        value = "7200" if form == "seconds" else email.utils.formatdate(time.time() + 7200, usegmt=True)
        return problem(429, "rateLimited", {"Retry-After": value}) if path == "/order-plz" else forward()
    error = bench.order(directory=bench.intercept(change)).error("rate_limited", "test rateLimited")
    assert (error["problem"], error["step"]) == ("rateLimited", "order") and 7000 < error["retry_after"] <= 7200


BURST = 429, {}, b"<html>Too Many Requests</html>"


def refusing(bench, refusals):
    """Returns a directory URL, and the list of refused requests. `refusals` has the responses for each kind of path."""
    refused = []

    def change(path, forward):
        if not refusals.get(kind := path.split("/")[1]):
            return forward()
        refused.append((kind, time.monotonic()))
        return refusals[kind].pop()
    return bench.intercept(change), refused


@pytest.mark.parametrize("kinds, refusal", [
    (["dir", "nonce-plz", "sign-me-up"], BURST), (["order-plz", "authZ", "chalZ"], BURST),
    (["my-order", "finalize-order", "certZ"], BURST), (["order-plz", "certZ"], problem(429, "rateLimited")),
    (["finalize-order"], problem(429, "rateLimited", {"Retry-After": 1})),
], ids=["account", "validation", "issuance", "problem", "retry-after"])
def test_order_survives_a_429_at_each_step(bench, kinds, refusal):
    directory, refused = refusing(bench, {kind: [refusal] for kind in kinds})
    issued = bench.ca.issued()
    bench.verify(bench.order(directory=directory))
    assert [kind for kind, _ in refused] == kinds and bench.ca.issued() == issued + 1


@pytest.mark.parametrize("kind, refusal, requests", [
    ("order-plz", problem(429, "rateLimited"), 2), ("order-plz", problem(429, "rateLimited", {"Retry-After": 30}), 1),
    ("finalize-order", problem(429, "rateLimited", {"Retry-After": 3600}), 1),
    pytest.param("dir", BURST, 5, marks=pytest.mark.long)])
def test_lasting_rate_limit_gets_few_requests(bench, kind, refusal, requests):
    directory, refused = refusing(bench, {kind: [refusal] * 100})
    error = bench.order(directory=directory).error("rate_limited", "429")
    assert len(refused) == requests and error.get("retry_after") == refusal[1].get("Retry-After")
    assert all(later - earlier > 0.45 for (_, earlier), (_, later) in zip(refused, refused[1:], strict=False))


def test_lost_responses_do_not_lose_the_certificate(bench):
    lost = set()

    def change(path, forward):
        response, kind = forward(), path.split("/")[1]
        if kind in ("finalize-order", "certZ") and response[0] == 200 and kind not in lost:
            lost.add(kind)
            return 502, {}, b"<html>Bad Gateway</html>"
        return response
    issued = bench.ca.issued()
    bench.verify(bench.order(directory=bench.intercept(change)))
    assert len(lost) == 2 and bench.ca.issued() == issued + 1


def test_long_polling_pause_is_capped(bench):
    delayed = []

    def change(path, forward):
        status, headers, body = forward()
        if path.startswith("/finalize-order/") and status == 200:
            delayed.append(path)
            return 200, {**headers, "Retry-After": 86400}, {**json.loads(body), "status": "processing"}
        return status, headers, body
    bench.verify(bench.order(directory=bench.intercept(change)))
    assert delayed


def test_retry_after_is_ignored_on_a_403(bench):
    directory = bench.intercept(lambda path, forward: problem(403, "unauthorized", {"Retry-After": 86400})
                                if path == "/order-plz" else forward())
    assert "retry_after" not in bench.order(directory=directory).error("ca")


@pytest.mark.parametrize("prefix, response", [
    *((prefix, problem(404, "malformed")) for prefix in ("/authZ/", "/chalZ/", "/my-order/", "/certZ/")),
    ("/order-plz", problem(400, "accountDoesNotExist")), ("/finalize-order/", problem(403, "orderNotReady")),
], ids=["authorization", "challenge", "order", "certificate", "account", "readiness"])
def test_lagging_replica_of_the_ca(bench, prefix, response):
    stale = [response] * 2
    bench.verify(bench.order(directory=bench.intercept(
        lambda path, forward: stale.pop() if stale and path.startswith(prefix) else forward())))
    assert not stale


def test_stale_order_status_after_finalization(bench):
    stale = ["ready", "pending", "processing"]

    def change(path, forward):
        status, headers, body = forward()
        order = json.loads(body) if status == 200 and "-order/" in path else {}
        if stale and order.get("status") in ("processing", "valid"):
            return status, headers, {**order, "status": stale.pop()}
        return status, headers, body
    bench.verify(bench.order(directory=bench.intercept(change)))
    assert not stale


def like_step_ca(bench, failures):
    """Returns the directory of a CA whose challenge stays pending, with an error, for this many requests."""
    posts = Counter()
    error = {"type": "urn:ietf:params:acme:error:connection",
             "detail": "The server could not connect to validation target"}

    def change(path, forward):
        if path.startswith("/chalZ/") and posts[path] < failures:
            posts[path] += 1
            return 200, {}, {"status": "pending", "error": error}
        status, headers, body = forward()
        if path.startswith("/authZ/") and status == 200 and posts and json.loads(body)["status"] == "pending":
            body = json.loads(body)
            body["challenges"] = [{**challenge, "error": error} for challenge in body["challenges"]]
        return status, headers, body
    return bench.intercept(change)


def test_pending_challenge_with_an_error_is_tried_again(bench):
    bench.verify(bench.order(directory=like_step_ca(bench, 1)))


def test_pending_challenge_with_an_error_reports_it(bench):
    error = bench.order(directory=like_step_ca(bench, 100)).error("validation", "could not connect to validation")
    assert error["problem"] == "connection"


def test_error_in_plain_text(bench):
    directory = bench.intercept(lambda path, forward: (403, {}, b"blocked by the proxy's policy\n"))
    bench.order(directory=directory).error("ca", "/dir: blocked by the proxy's policy")


@pytest.mark.parametrize("prefix, old, new, expected", [
    ("/dir", b"{", b" " * 2 ** 20 + b"{", "larger than 1 MiB"),
    ("/dir", b"https:", b"http:", "expected https"),
    ("/authZ", b'.test"', b'.other"', "not ordered"),
    ("/authZ", b'"token": "', b'"token": "../', "invalid token"),
    ("/certZ", b"\nMII", b"\nAII", "valid PEM chain"),
], ids=["size", "scheme", "name", "token", "chain"])
def test_invalid_response(bench, prefix, old, new, expected):
    def change(path, forward):
        status, headers, body = forward()
        return status, headers, body.replace(old, new) if path.startswith(prefix) else body
    bench.order(directory=bench.intercept(change)).error("ca", expected)


def test_endless_bad_nonces(bench):
    directory = bench.intercept(lambda path, forward: problem(400, "badNonce", {"Replay-Nonce": "abc"})
                                if path == "/sign-me-up" else forward())
    assert bench.order(directory=directory).error("ca")["problem"] == "badNonce"


def test_renewal_information(bench):
    first = bench.order()
    old = bench.verify(first)
    info = bench.order(job="renewal_info", certificate=old["chain"]).result("renewal_info")
    assert info["supported"] == bench.ca.offers("renewalInfo")
    if not info["supported"]:
        pytest.skip("this version of Pebble has no ARI")
    assert old["not_before"] < info["start"] < info["end"] <= old["not_after"]
    replacing = bench.order(**first.account(), certificate=old["chain"])
    bench.verify(replacing)
    assert not replacing.warnings()
    stranger = bench.order(certificate=old["chain"])  # another account cannot replace it
    bench.verify(stranger)
    assert "instead of a replacement" in stranger.warnings()


def test_profile_sets_the_lifetime(bench):
    if not bench.ca.offers("profiles"):
        pytest.skip("this version of Pebble has no profiles")
    for name, profile in PROFILES.items():
        result = bench.verify(bench.order(profile=name))
        assert abs(result["not_after"] - result["not_before"] - profile["validityPeriod"]) <= 1


def test_cloudflare_apex_and_wildcard(bench):
    cloudflare, deep = bench.cloudflare, f"api.notebooks.{bench.domain}"
    kept = [cloudflare.add(bench.domain, bench.record, "of-another-client", age=10 ** 6),
            cloudflare.add(bench.domain, bench.record, "of-a-running-order", "aegislb-acme-other")]
    for i in range(3):
        cloudflare.add(bench.domain, f"_acme-challenge.old{i}.{bench.domain}", "left", "aegislb-acme-x", age=10 ** 6)
    cloudflare.faults += [("POST", 429, {"Retry-After": "1"})]
    job = bench.dns_order(names=[bench.domain, f"*.{bench.domain}", deep])
    bench.verify(job, bench.domain, f"www.{bench.domain}", deep)
    assert cloudflare.records == kept and not cloudflare.faults and not job.warnings()
    assert any("page=3" in target for _, target in cloudflare.requests)


def test_cname_delegation(bench):
    target = f"{bench.domain}.other.test"
    bench.ca.dns.set_cname(bench.record, target)
    bench.verify(bench.dns_order())
    other = bench.cloudflare.zones[0]["id"]
    assert [other in path for method, path in bench.cloudflare.requests if method == "POST"] == [True, True]
    assert not bench.cloudflare.records


def test_cname_loop(bench):
    bench.ca.dns.set_cname(bench.record, bench.record)
    bench.dns_order().error("dns", "CNAME loop")


def test_wildcard_cname_is_not_a_delegation(bench):
    for name in (bench.record, f"_aegislb-probe.{bench.domain}"):  # the DNS server has no wildcards
        bench.ca.dns.set_cname(name, "www.other.test")
    job = bench.dns_order()
    job.until(step="propagation")
    assert {record["name"] for record in bench.cloudflare.records} == {bench.record}
    job.popen.terminate()
    job.error("cancelled")


def test_validation_waits_for_propagation(bench):
    bench.cloudflare.publishing = False
    bench.dns_order({"propagation_timeout": 1}).error("dns", f"{bench.record} did not appear on {LOCAL}:8053")
    assert not bench.cloudflare.records
    job = bench.dns_order()
    job.until(step="propagation")
    bench.cloudflare.publish(bench.record)
    bench.verify(job)


def test_propagation_is_checked_on_the_authoritative_servers(bench):
    """The resolver never returns the record. It only names the zone's servers, of which one is down."""
    with started(acme_lab.ChallengeDns(bench.machine, "127.0.0.2", bench.folder / "ns", LOCAL, port=53)) as server:
        zone = "".join(f"{len(label):02x}{label.encode().hex()}" for label in bench.domain.split(".")) + "00"
        resolver = lab.Process(
            bench.machine, bench.folder / "resolver", "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts", "--bind-interfaces", f"--listen-address={LOCAL}", "--port=5353", "--local=/test/",
            *(f"--dns-rr={bench.domain},2,036e733{n}{zone}" for n in (2, 3)),
            *(f"--host-record=ns{n}.{bench.domain},127.0.0.{n}" for n in (2, 3)))
        try:
            acme_lab.await_port(resolver, bench.machine, LOCAL, 5353)
            bench.dns_order({"resolvers": [f"{LOCAL}:5353"], "propagation_timeout": 1}).error("dns", "appear on ns2.")
            job = bench.dns_order({"resolvers": [f"{LOCAL}:5353"]})
            job.until(step="propagation")
            for record in bench.cloudflare.records:
                server.add_txt(record["name"], record["content"].strip('"'))
            bench.verify(job)
            server.end()
            job = bench.dns_order({"resolvers": [f"{LOCAL}:5353"], "propagation_timeout": 1})
            bench.verify(job)
            assert "cannot check" in job.warnings()
        finally:
            resolver.kill()


def test_validation_waits_for_other_sites_by_default(bench):
    """The record is visible to the helper at once, and to the CA 1.5 s later."""
    with started(acme_lab.ChallengeDns(bench.machine, "127.0.0.2", bench.folder / "near", LOCAL)) as near:
        bench.cloudflare.dns = near
        job = bench.dns_order({"resolvers": [near.resolver], "propagation_delay": None}, names=[bench.domain])
        job.until(step="propagation")
        value = bench.cloudflare.records[0]["content"].strip('"')
        time.sleep(1.5)
        bench.ca.dns.add_txt(bench.record, value)
        bench.verify(job)


def test_unreachable_resolver_does_not_stop_the_order(bench):
    job = bench.dns_order({"resolvers": [f"{LOCAL}:1"], "propagation_timeout": 1}, names=[bench.domain])
    bench.verify(job)
    assert "cannot check" in job.warnings()


def test_cloudflare_errors(bench):
    bench.dns_order(names=["no-zone.test"]).error("dns", "no zone that contains _acme-challenge.no-zone.test")
    bench.cloudflare.faults += [("POST", 429, {"Retry-After": "280"})]
    assert bench.dns_order().error("dns", "status 429")["retry_after"] == 280
    bench.cloudflare.faults += [("POST", 522, {"Retry-After": "120"})]
    bench.dns_order().error("dns", "error code: 522")
    bench.dns_order({"token_file": None, "token": "0123456789abcdef0123456789abcdef01234"}).error(
        "dns", "(code 6003); Invalid format for Authorization header (code 6111) (status 400); the API token must")
    bench.cloudflare.token = "another"
    job = bench.dns_order()
    job.error("dns", "Invalid access token")
    assert bench.cloudflare.TOKEN not in json.dumps(job.events)


@pytest.mark.parametrize("how", ["signal", "end of input"])
def test_cancelled_job_removes_its_records(bench, how):
    job = bench.dns_order({"propagation_delay": 600})
    job.until(step="propagation")
    assert len(bench.cloudflare.records) == 2
    job.popen.send_signal(signal.SIGTERM) if how == "signal" else job.popen.stdin.close()
    job.error("cancelled")
    assert not bench.cloudflare.records


@pytest.mark.parametrize("held", ["/chalZ/", "/finalize-order/"], ids=["before validation", "after validation"])
def test_next_job_removes_the_records_of_a_killed_one(bench, held):
    reached, killed = threading.Event(), threading.Event()

    def change(path, forward):
        if path.startswith(held) and not killed.is_set():
            reached.set()
            killed.wait()
            return 503, {}, b""
        return forward()
    directory = bench.intercept(change)
    first = bench.dns_order(directory=directory)
    first.until(step="propagation")
    lab.wait_until(reached.is_set, 60)
    first.kill()
    killed.set()
    assert len(bench.cloudflare.records) == 2
    bench.verify(bench.dns_order(directory=directory, **first.account()))
    assert not bench.cloudflare.records


def waiting_order(bench, **changes):
    """Starts an order that stops before validation. Returns it with its records."""
    before = len(bench.cloudflare.records)
    job = bench.dns_order({"propagation_delay": 600}, **changes)
    job.until(step="propagation")
    assert len(bench.cloudflare.records) == before + 2
    return job, bench.cloudflare.records[before:]


def cancel(job):
    job.popen.terminate()
    job.error("cancelled")


@pytest.mark.parametrize("setting", ["key_type", "names"])
def test_job_keeps_the_records_of_another_certificate_for_the_same_names(bench, setting):
    changed = {"key_type": "ec384", "names": [bench.domain, f"*.{bench.domain}", f"www.{bench.domain}"]}
    first, needed = waiting_order(bench)
    bench.verify(bench.dns_order(**first.account(), **{setting: changed[setting]}))
    assert bench.cloudflare.records == needed
    cancel(first)
    assert not bench.cloudflare.records


def test_late_cleanup_keeps_the_records_of_the_next_attempt(bench):
    first, _ = waiting_order(bench)
    time.sleep(1.1)  # creation times are compared in whole seconds
    second, needed = waiting_order(bench, **first.account())
    cancel(first)
    assert bench.cloudflare.records == needed
    cancel(second)
    assert not bench.cloudflare.records


@pytest.mark.parametrize("quotes", ['"', ""], ids=["quoted", "unquoted"])
def test_job_with_a_slow_clock_removes_its_records(bench, quotes):
    job, records = waiting_order(bench)
    for record in records:
        record.update(created_on="2099-01-01T00:00:00Z", content=record["content"].replace('"', quotes))
    cancel(job)
    assert not bench.cloudflare.records


def hook_calls(bench):
    return [line.split() for line in (bench.folder / "hook.log").read_text().splitlines()]


def test_hook_that_holds_one_value(bench):
    program, deep = bench.ca.dns.write_hook(bench.folder / "hook", one_value=True), f"a.b.{bench.domain}"
    job = bench.dns_order({"provider": "exec", "program": program}, names=[bench.domain, f"*.{bench.domain}", deep])
    bench.verify(job, bench.domain, f"www.{bench.domain}", deep)
    calls = hook_calls(bench)
    assert [call[0] for call in calls] == 3 * ["present", "cleanup"]
    assert [call[1:] for call in calls[::2]] == [call[1:] for call in calls[1::2]]
    assert Counter(call[1] for call in calls) == {f"{bench.record}.": 4, f"_acme-challenge.{deep}.": 2}


def test_hook_gets_all_records_at_once_if_time_is_short(bench):
    program = bench.ca.dns.write_hook(bench.folder / "hook")
    bench.verify(bench.dns_order({"provider": "exec", "program": program}, timeout=170))
    assert [call[0] for call in hook_calls(bench)] == ["present", "present", "cleanup", "cleanup"]


def test_second_value_of_a_hook_waits_until_the_first_has_left_the_caches(bench):
    """The resolver reports a TTL of 3 s."""
    resolver = lab.Process(bench.machine, bench.folder / "resolver", "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
                           "--no-resolv", "--no-hosts", "--bind-interfaces", f"--listen-address={LOCAL}", "--port=5353",
                           "--local=/test/", "--local-ttl=3", f"--txt-record={bench.record},any")
    try:
        acme_lab.await_port(resolver, bench.machine, LOCAL, 5353)
        start = time.monotonic()
        bench.verify(bench.dns_order({"provider": "exec", "program": bench.ca.dns.write_hook(bench.folder / "hook"),
                                      "resolvers": [f"{LOCAL}:5353"], "propagation_timeout": 0}))
        assert time.monotonic() - start >= 3
    finally:
        resolver.kill()


def test_hook_that_fails_or_hangs(bench):
    hook = bench.folder / "hook"
    hook.write_text("#!/bin/sh\nseq 100000\necho 'zone is locked' >&2\nexit 3\n")
    hook.chmod(0o755)
    job = bench.dns_order({"provider": "exec", "program": str(hook)})
    assert job.error("dns", "exited with status 3")["message"].endswith("100000 zone is locked")
    assert "may remain" in job.warnings()

    hook.write_text('#!/bin/sh\n: >"$0.$1"\n[ "$1" = cleanup ] || sleep 600\n')
    job = bench.dns_order({"provider": "exec", "program": str(hook)})
    job.until(step="challenge")
    lab.wait_until((bench.folder / "hook.present").exists, 60)
    job.popen.terminate()
    job.error("cancelled")
    assert (bench.folder / "hook.cleanup").exists()


def test_only_the_helper_links_libcurl():
    def needs_curl(program):
        return "libcurl" in subprocess.run(["ldd", program], check=True, capture_output=True, text=True).stdout
    assert needs_curl(HELPER) and not needs_curl(os.environ["AEGISLB"])
