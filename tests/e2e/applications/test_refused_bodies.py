"""A request body that the server has not read never reaches another visitor."""

import collections
import contextlib
import http.client
import random

import pytest

from harness import lab
from harness.labs import apps_lab


class Refusing(apps_lab.PathHandler):
    """Python's http.server. /unread/STATUS leaves the body in the connection, and /read/STATUS consumes it."""

    def serve(self):
        _, how, status = self.path.split("/")
        if how == "read":
            self.read_body()
        else:
            self.rfile.peek()  # a response before the whole body has arrived would end the connection
        self.server.ports.append(self.client_address[1])
        self.reply(b"page", int(status))

    do_GET = do_POST = serve


@pytest.fixture
def bed(authority, tmp_path):
    with apps_lab.open_bed("aegislb", authority, tmp_path) as bed:
        bed.ports = bed.application(handler=Refusing).ports = []
        bed.serve('{ host = "http://a.test"; servers = ["127.0.0.1:8080"]; health = "off"; }')
        yield bed


def connect():
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", 80, timeout=30 * lab.SLOW))


def ask(client, path, body=None, **headers):
    client.request("POST" if body else "GET", path, body, {"Host": "a.test", **headers})
    response = client.getresponse()
    return response.status, response.read()


@pytest.mark.parametrize("status, body", [(403, "password=hunter2"), (302, '{"password": "hunter2"}')])
def test_unread_body_reaches_no_later_request(bed, status, body):
    with connect() as first, connect() as second:
        for follower, follows_with in (second, None), (second, "a=b"), (first, None):
            assert ask(first, f"/unread/{status}", body) == (status, b"page")
            assert ask(follower, "/read/200", follows_with) == (200, b"page")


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
def test_visitors_of_a_cdn_share_no_such_connection(bed, header):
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
