"""A shared cache must not store a file for which the visitor has passed an access rule."""

import pytest

from harness.labs.access.doors_lab import BOB, INSIDER, TUNNEL, DoorsLab, paths
from harness.labs.files_lab import write_tree

SITE = 'SITE files = { root = "www"; max_age = "1h"; listing = true; fallback = "/a.txt"; }; '
CDN, ONLY_CDN = f'trusted_proxies = ["{TUNNEL}"]; ', f'allow = ["{TUNNEL}"]; '
NAMED = 'client_address = "header:X-Forwarded-For"; '
SHARED, PRIVATE = "max-age=3600", "private, max-age=3600"
# The keys of the site and of its listener, the peer, and the expected header.
CASES = {
    "no rule": ("", "", INSIDER, SHARED),
    "login": ("PASSWORD", "", INSIDER, PRIVATE),
    "login behind a CDN": ("PASSWORD", CDN, TUNNEL, PRIVATE),
    "login of the listener": ("", 'middleware = ["lock"];', INSIDER, PRIVATE),
    "inherited login": ("PASSWORD" + paths('path = "/a.txt"; max_body = 9;'), "", INSIDER, PRIVATE),
    "login of another spelling": ('}, { ' + SITE + 'path = "/A.TXT"; PASSWORD', "", INSIDER, PRIVATE),
    "public entry": ("PASSWORD" + paths('path = "/a.txt"; PUBLIC'), "", INSIDER, SHARED),
    "allow": ("VPN", "", INSIDER, PRIVATE),
    "allow of the listener": ("", "VPN", INSIDER, PRIVATE),
    "allow for a visitor of the CDN": ("VPN", CDN + NAMED, TUNNEL, PRIVATE),
    "allow for the CDN": (ONLY_CDN, CDN, TUNNEL, SHARED),
    "allow for the CDN on the listener": ("", CDN + NAMED + ONLY_CDN, TUNNEL, SHARED),
    "allow for everyone": ('allow = ["0.0.0.0/0"];', "", INSIDER, SHARED),
    "deny and a limit": ('deny = ["192.0.2.99"]; max_body = 9;', 'deny = ["192.0.2.98"];', INSIDER, SHARED),
    "own header": ('PASSWORD headers = { response_set = { Cache-Control = "public"; }; };', "", INSIDER, "public"),
}


@pytest.fixture(scope="module")
def lab(network, tmp_path_factory):
    with DoorsLab(tmp_path_factory.mktemp("shared")) as lab:
        write_tree(lab.folder / "www", {"a.txt": "text", "list/b.txt": "text"})
        lab.ca.issue("client")
        yield lab


@pytest.mark.parametrize("name", CASES)
def test_a_rule_that_tells_visitors_apart_makes_a_file_private(lab, name):
    site, listener, peer, expected = CASES[name]
    lab.load(SITE + site, https=listener, top='middleware = ({ name = "lock"; PASSWORD });')
    response = lab.visit("/a.txt", {**BOB, "X-Forwarded-For": INSIDER}, peer)
    assert (response.status, response.headers["cache-control"]) == (200, expected)


@pytest.mark.parametrize("mode, peer, expected", [
    ("required", INSIDER, PRIVATE), ("optional", INSIDER, SHARED), ("required", TUNNEL, SHARED)])
def test_a_client_certificate_counts_unless_it_is_that_of_the_cdn(lab, mode, peer, expected):
    lab.load(SITE, https=CDN, tls=f'client_ca = "ca.crt"; client_auth = "{mode}";')
    assert lab.visit("/a.txt", client=peer, pem="client.pem").headers["cache-control"] == expected


def test_every_response_of_a_protected_folder_is_private(lab):
    lab.load(SITE + "PASSWORD")
    tag = lab.visit("/a.txt", BOB).headers["etag"]
    for target, headers, *expected in (
            ("/a.txt", {"If-None-Match": tag}, 304, PRIVATE), ("/a.txt", {"Range": "bytes=1-"}, 206, PRIVATE),
            ("/list/", {}, 200, "private, no-cache"), ("/list", {}, 301, "private, no-cache"),
            ("/page", {}, 200, "private, no-cache"), ("/none.js", {}, 404, "private, no-cache")):
        response = lab.visit(target, BOB | headers)
        assert [response.status, response.headers["cache-control"]] == expected
