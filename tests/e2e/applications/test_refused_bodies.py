"""A request body that the server has not read never reaches another visitor."""

import collections
import contextlib
import http.client
import itertools
import random
import time

import pytest

from harness import lab
from harness.labs import apps_lab

NOT_ALLOWED = rb'{"detail": "Method \"POST\" not allowed.", "hint": "Not \"PUT\", \"POST\" or any other POST"}'


class Refusing(apps_lab.PathHandler):
    """Python's http.server. /unread/STATUS leaves the body in the connection, and /read/STATUS consumes it.

    /error/STATUS also consumes it, and sends an error page that quotes it and closes the connection.
    /json/STATUS sends an API's error.
    """

    disable_nagle_algorithm = True

    def serve(self):
        _, how, status = self.path.split("/")
        if how != "unread":
            body = self.read_body()
        else:
            self.rfile.peek()  # a response before the whole body has arrived would end the connection
        self.server.ports.append(self.client_address[1])
        if how == "error":
            self.send_error(int(status), explain=f"{self.command} of {body.decode()}")
        else:
            self.reply(NOT_ALLOWED if how == "json" else b"page", int(status))

    do_GET = do_POST = serve


class QuotingLate(Refusing):
    """Quotes a bad request line only in its page, which follows the head after a pause."""

    def send_response(self, code, message=None):
        super().send_response(code)

    def end_headers(self):
        super().end_headers()
        time.sleep(0.05 if self.close_connection else 0)


@pytest.fixture
def bed(authority, tmp_path):
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        bed.ports = bed.application(handler=Refusing).ports = []
        bed.application(8081, handler=QuotingLate).ports = bed.ports
        bed.serve('{ host = "http://a.test"; servers = ["127.0.0.1:8080"]; health = "off"; },'
                  '{ host = "http://late.test"; servers = ["127.0.0.1:8081"]; health = "off"; }')
        yield bed


def connect():
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", 80, timeout=30 * lab.SLOW))


def ask(client, path, body=None, **headers):
    client.request("POST" if body else "GET", path, body, {"Host": "a.test", **headers})
    response = client.getresponse()
    return response.status, response.read()


def test_unread_body_reaches_no_later_request(bed):
    bodies = ["token=sesame", '{"password": "hunter2"}', "<a>sesame</a>", "sesame ", "a",
              b"\x08se'\"\\\x00\xc3\x9f\xff"]
    with connect() as first, connect() as second:
        followers = (second, None), (second, "a=b"), (first, None)
        cases = list(itertools.product((200, 302, 403), bodies, followers))
        for status, body, (follower, follows_with) in cases:
            assert ask(first, f"/unread/{status}", body) == (status, b"page")
            assert ask(follower, "/read/200", follows_with) == (200, b"page"), (status, body)
    assert len(bed.ports) == 2 * len(cases)


def test_unread_lines_reach_no_later_request(bed):
    with connect() as first, connect() as second:
        for body in '{\n  "token": "sesame"\n}', "token is sesame\n":
            assert ask(first, "/unread/200", body) == (200, b"page")
            assert ask(second, "/read/200") == (200, b"page")


def test_post_is_not_repeated_if_only_the_page_has_the_quote(bed):
    with connect() as first, connect() as second:
        for body in "token=sesame", "<a b>sesame</a>":
            for follows_with, expected in (None, 200), ("a=b", 502):
                assert ask(first, "/unread/200", body, Host="late.test")[0] == 200
                status, page = ask(second, "/read/200", follows_with, Host="late.test")
                assert status == expected and b"sesame" not in page
    assert len(bed.ports) == 6


@pytest.mark.parametrize("host", ["a.test", "late.test"])
def test_real_error_arrives_and_its_post_runs_once(bed, host):
    with connect() as first, connect() as second:
        for status, earlier in itertools.product((400, 405, 501), (200, 401)):
            assert ask(first, f"/read/{earlier}", "a=b", Host=host)[0] == earlier
            got, page = ask(second, f"/error/{status}", "a=b", Host=host)
            assert got == status and b"POST of a=b" in page
        assert len(bed.ports) == 12
        assert ask(first, "/read/200", "a=b", Host=host)[0] == 200
        got, page = ask(second, "/error/400", Host=host)
        assert got == 400 and b"GET of" in page


def test_page_that_looks_like_a_quote_repeats_no_post(bed):
    with connect() as first, connect() as second:
        assert ask(first, "/read/200", "a=b")[0] == 200
        assert ask(second, "/error/501", "a=bPOST /error/501 HTTP/1.1")[0] == 502
    assert len(bed.ports) == 2


def test_refused_body_that_begins_like_a_request_gets_no_other_clients_headers(bed):
    with connect() as first, connect() as second:
        for start in "", " ":
            assert ask(first, "/unread/401", start + "GET /read/418 HTTP/1.1\r\nX-Rest: ")[0] == 401
            assert ask(second, "/read/200") == (200, b"page")


@pytest.mark.parametrize("upload", ["x" * 40000, [b"x" * 40000]], ids=["length", "chunked"])
def test_long_upload_succeeds_after_a_refused_body(bed, upload):
    with connect() as first, connect() as second:
        assert ask(first, "/unread/302", "token=sesame")[0] == 302
        assert ask(second, "/read/200", upload) == (200, b"page")


@pytest.mark.parametrize("headers", [{}, {"X-Forwarded-For": "192.0.2.1"}], ids=["direct", "cdn"])
def test_forms_of_many_clients_share_one_connection(bed, headers):
    requests = [(200, "a=b"), (201, '{"a": "b"}'), (400, None)] * 4
    for status, body in requests:
        with connect() as client:
            assert ask(client, f"/read/{status}", body, **headers) == (status, b"page")
    assert list(collections.Counter(bed.ports).values()) == [len(requests)]


def test_real_error_that_names_the_method_is_no_quote(bed):
    with connect() as first, connect() as second:
        for body in '{\n  "a": "b"\n}', "{}", " ":
            assert ask(first, "/read/200", body)[0] == 200
            assert ask(second, "/json/405", "a=b") == (405, NOT_ALLOWED)
    assert len(bed.ports) == 6


def test_form_can_be_sent_again_after_it_was_refused(bed):
    with connect() as client:
        assert ask(client, "/unread/403", "password=wrong")[0] == 403
        assert ask(client, "/read/200", "password=right") == (200, b"page")
    assert len(bed.ports) == 2


def test_post_that_a_server_has_read_is_not_repeated(bed):
    with connect() as client:
        assert [ask(client, f"/read/{status}", "a=b")[0] for status in (401, 400, 405, 500)] == [401, 400, 405, 500]
    assert len(bed.ports) == 4


@pytest.mark.parametrize("header", ["X-Forwarded-For", "X-Real-IP"])
def test_unread_body_reaches_no_other_visitor_of_a_cdn(bed, header):
    with connect() as cdn:
        assert ask(cdn, "/unread/403", "password=hunter2", **{header: "192.0.2.1"})[0] == 403
        assert ask(cdn, "/read/200", "a=b", **{header: "192.0.2.2"}) == (200, b"page")


def test_errors_of_an_ordinary_server_cost_no_connection(bed):
    """Each visitor loads pages, misses some, and gets an error for some forms. One connection serves them all."""
    chance = random.Random(1)
    kinds = [("/read/200", None), ("/read/404", None), ("/read/401", "a=b"), ("/read/422", "a=b"), ("/read/200", "a=b")]
    for _ in range(10):
        with connect() as visitor:
            for path, body in [*chance.choices(kinds, k=20), kinds[0]]:
                assert ask(visitor, path, body)[0] == int(path[-3:])
    assert list(collections.Counter(bed.ports).values()) == [210]
