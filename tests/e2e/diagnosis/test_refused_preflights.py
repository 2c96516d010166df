"""A CORS preflight that makes the browser block its request is listed, with the line that allows it."""

import json
import re

import pytest

from harness.labs.diagnosis_lab import DiagnosisLab, drain
from harness.labs.endpoints import loopback_namespace

ORIGIN = "https://app.example.test"
MANY = [f"X-Header-Number-{i}" for i in range(8)]


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("preflights")) as made:
        yield made
        made.release()


@pytest.fixture
def lab(shared_lab):
    shared_lab.select("site")
    shared_lab.restart()
    return shared_lab


def cors(keys=""):
    return f'cors = {{ origins = ["{ORIGIN}"]; {keys} }};'


def preflight(lab, method="POST", headers="", origin=ORIGIN):
    """Returns the response headers."""
    lines = f"Origin: {origin}\r\nAccess-Control-Request-Method: {method}\r\n"
    with lab.open() as s:
        s.sendall(lab.head("/api", lines + f"Access-Control-Request-Headers: {headers}\r\n" * bool(headers), "OPTIONS"))
        status, *lines = drain(s).decode().strip().split("\r\n")
    assert status == "HTTP/1.1 200 OK"
    return dict(line.split(": ", 1) for line in lines)


@pytest.mark.parametrize("keys, method, headers, line", [
    ("", "POST", "content-type", 'headers = ["content-type"];'),
    ('headers = ["Authorization"];', "GET", "authorization,content-type, x-id",
     'headers = ["Authorization", "content-type", "x-id"];'),
    ("", "PUT", "", 'methods = ["PUT"];'),
    ('methods = ["PUT", "patch"];', "PATCH", "", 'methods = ["PUT", "patch", "PATCH"];')],
    ids=["json", "more_headers", "method", "case_of_method"])
def test_the_advised_line_allows_the_request(lab, keys, method, headers, line):
    key = line.split()[0]
    lab.configure(route=cors(keys))
    before = preflight(lab, method, headers)
    assert before["Access-Control-Allow-Origin"] == ORIGIN
    assert (f"Access-Control-Allow-{key.title()}" in before) == bool(keys), "the response is as configured"
    [failure] = lab.failures()
    assert (failure["key"], failure["blame"], failure["status"]) == (f"cors.{key}", "client", 200)
    for report in lab.balancer.ask("show failures"), lab.diagnose().partition("found:")[2]:
        print(report)
        assert f"1 CORS preflight was refused (cors.{key})" in report and line in report

    lab.configure(route=cors(line))
    allowed = preflight(lab, method, headers)[f"Access-Control-Allow-{key.title()}"].lower().split(",")
    assert set(re.split(", ?", (headers or method).lower())) <= set(allowed)
    assert [failure["count"] for failure in lab.failures()] == [1]


def test_a_method_and_a_header_are_both_listed(lab):
    lab.configure(route=cors())
    preflight(lab, "PUT", "content-type")
    assert {failure["key"] for failure in lab.failures()} == {"cors.methods", "cors.headers"}


@pytest.mark.parametrize("route, method, headers, origin", [
    (cors(), "POST", "", ORIGIN),
    (cors('methods = ["PUT"]; headers = ["Content-Type", "X-Id"];'), "PUT", "content-type,x-id", ORIGIN),
    (cors('methods = ["*"]; headers = ["*"];'), "PUT", "content-type", ORIGIN),
    (cors() + 'headers = { response_set = ( { name = "Access-Control-Allow-Headers"; value = "X-Id"; } ); };',
     "POST", "x-id", ORIGIN),
    (cors(), "PUT", "content-type", "https://foreign.test"),
    (cors(), "*", '*,"];\xe4<b>,' + "x" * 200, ORIGIN)],
    ids=["simple", "listed", "wildcard", "set_by_headers", "foreign_origin", "no_names"])
def test_other_preflights_are_not_listed(lab, route, method, headers, origin):
    lab.configure(route=route)
    preflight(lab, method, headers, origin)
    assert lab.failures() == []
    assert "faults: 0" in lab.diagnose("", "--check")


def test_a_long_list_gets_no_line_that_would_shorten_it(lab):
    lab.configure(route=cors(f"headers = {json.dumps(MANY)};"))
    preflight(lab, headers="content-type")
    assert 'add "content-type" to cors.headers' in lab.failures()[0]["fix"]
    preflight(lab, headers=",".join(f"x-other-{i}" for i in range(300)))
    [failure] = lab.failures()
    assert re.search(r'add ("x-other-\d",? )+to cors.headers', failure["fix"])


def test_refused_preflights_are_no_fault(lab):
    lab.configure(route='cors = { origins = ["*"]; }; auto_ban = { failures = 2; };')
    for _ in range(30):
        preflight(lab, headers="x-probe", origin="https://foreign.test")
    assert [failure["count"] for failure in lab.failures()] == [30]
    assert lab.get(), "the client is not banned"
    assert "faults: 0" in lab.diagnose("", "--check")
    assert "site" not in lab.balancer.ask("show problems") and "warning failure" not in lab.balancer.log()
