"""The length of a compressed response must not show whether another user has fetched it."""

import http.client

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import BOB, INSIDER, DoorsLab
from harness.labs.access.guards_lab import serving
from harness.labs.middleware_lab import Handler

BEST = 2  # in the ninth byte of a gzip header: the highest level (RFC 1952), which only a copy has
SITE = "SITE PAGES compress = true;"


class Pages(Handler):
    """The request's X-Reply has a header for the response."""

    def serve(self):
        self.respond(200, b"the same page " * 200, "Content-Type: text/html", self.headers.get("X-Reply", "A: b"))


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab, serving(Pages) as pages:
        lab.words["PAGES"] = f'servers = ["127.0.0.1:{pages.port}"];'
        lab.ca.issue("client")
        yield lab


def gets_copy(lab, path, headers=None, **more):
    with lab.send(path, {"Accept-Encoding": "gzip", **(headers or {})}, **more) as sock, \
            http.client.HTTPResponse(sock) as response:
        response.begin()
        assert (response.status, response.headers["Content-Encoding"]) == (200, "gzip")
        return response.read()[8] == BEST


def await_copy(lab, path, headers=None, **more):
    wait_until(lambda: gets_copy(lab, path, headers, **more), 60, f"a copy of {path}")


@pytest.mark.parametrize("sites, headers, more", [
    ([SITE + " PASSWORD"], BOB, {}),
    ([SITE + " SSO"], {}, {}),
    ([SITE, 'SITE PAGES path = "/page"; SSO'], {}, {}),
    ([SITE], {"Authorization": "Bearer token"}, {}),
    ([SITE], {}, {"pem": "client.pem"})], ids=["password", "forward_auth", "added", "header", "certificate"])
def test_only_a_public_response_is_remembered_after_a_login(lab, request, sites, headers, more):
    """Once the store has a copy for a path, any request that may use the store gets it."""
    path = f"/Page/{request.node.callspec.id}"
    lab.load(*sites, tls='client_ca = "ca.crt"; client_auth = "optional";' if more else "")
    await_copy(lab, path, {**headers, "X-Reply": "Cache-Control: max-age=9, Public"}, **more)
    assert not gets_copy(lab, path, headers, **more)
    assert not gets_copy(lab, path, {**headers, "X-Reply": "Cache-Control: max-age=9"}, **more)


def test_a_response_that_varies_by_user_is_not_remembered(lab):
    lab.load(SITE + " VPN")
    await_copy(lab, "/vary", {"Cookie": "a=b", "X-Reply": "Vary: Origin"}, client=INSIDER)
    for vary in "Accept-Encoding, cookie", "Authorization", "*":
        assert not gets_copy(lab, "/vary", {"X-Reply": f"Vary: {vary}"}, client=INSIDER)
