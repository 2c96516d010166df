"""What generated sites need: pages without their ending, a 404 page, and validators that follow the content."""

import email.utils
import gzip
import os
import re
import shutil
import subprocess
import time
from urllib.parse import urljoin

import pytest

from harness.labs.files_lab import MODIFIED, MODIFIED_TEXT, PROTOCOLS, Visitor, files_lab, write_tree

PHP = "<?php $password = 'secret';"
SOURCE = {"wp-config.php": PHP, "wp-config.PHP.bak": "\ufeff" + PHP, "blank.php": "\r\n" + PHP,
          "page.php": "<html>" + PHP, "page.php.txt": "<html>" + PHP, "echo.phtml": "<p><?= $a ?>",
          "short.php5": "<?xml?><?\n$a = 1;", "late.php": "x" * 100_000 + PHP, "split.php": "x" * 16382 + PHP,
          "style.php.css": "\ufeff\n" + PHP}
NO_SOURCE = {"example.txt": PHP, "mirrored.php": "<html>", "feed.php": "<?xml version='1.0'?><?", "empty.php": "",
             "highlight.php.js": "start = '<?php';", "download.php": "PK\0<?="}
TEXT = b"".join(b"line %d\n" % i for i in range(900))
GZIP = {"Accept-Encoding": "gzip"}
TYPES = {".well-known/webauthn": "application/json", "apple-app-site-association": "application/json",
         ".well-known/apple-app-site-association": "application/json", "bin/webauthn": "application/octet-stream",
         "a.docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
         "a.deb": "application/vnd.debian.binary-package"}
SITES = {"www": 'files = "DIR/www";', "copy": 'files = "DIR/copy";', "zip": 'files = "DIR/www"; compress = true;',
         "app": 'files = { root = "DIR/www"; fallback = "/index.html"; };',
         "list": 'files = { root = "DIR/www"; listing = true; max_age = "1h"; };',
         "known": 'files = "DIR/copy"; paths = ( { path = "/.well-known"; files = "DIR/www/.well-known"; } );',
         "jekyll": 'files = "DIR/jekyll/_site";', "mkdocs": 'files = "DIR/mkdocs/site";'}


@pytest.fixture(scope="module")
def lab(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("sites")
    www = write_tree(folder / "www", {
        "index.html": "home", "404.html": "lost", "guide.html": "guide", "v1.2.html": "v1.2", "blog.html": "blog",
        "blog/post.html": "post", "docs.html": "page", "docs/index.html": "docs", "raw": "raw", "raw.html": "page",
        "old/index.htm": "old", "both/index.htm": "old", "both/index.html": "new", "own.html": "secret",
        ".well-known.html": "secret", "text.txt": TEXT, "text.png": TEXT, "short.txt": "short",
        **SOURCE, **NO_SOURCE, **dict.fromkeys(TYPES, "")})
    (www / "own.html").chmod(0o600)
    write_tree(folder, {"copy/": "", "jekyll/_site/": "", "mkdocs/site/": ""})
    with files_lab(authority, folder, SITES) as lab:
        yield lab


@pytest.fixture(params=PROTOCOLS)
def visitor(request, lab):
    yield Visitor(lab, request.param)
    lab.close_all()


@pytest.fixture
def client(lab):
    yield Visitor(lab, "h1")
    lab.close_all()


# --- paths ---

def test_a_page_is_served_without_its_ending_unless_the_path_has_a_file_or_an_index(visitor):
    for site in "www", "app", "list":
        for path, body in {"guide": b"guide", "guide?a=b": b"guide", "v1.2": b"v1.2", "blog": b"blog",
                           "blog/post": b"post", "raw": b"raw", "old/": b"old", "both/": b"new"}.items():
            assert visitor.get(f"{site}/{path}")[::2] == (200, body), path
    assert visitor.get("www/guide").headers["content-type"] == "text/html; charset=utf-8"
    assert visitor.get("list/guide").headers["cache-control"] == "max-age=3600"
    assert visitor.statuses("www/docs www/old www/guide/ www/own www/.well-known") == [301, 301, 404, 403, 301]


def test_a_missing_path_gets_the_404_page_unless_there_is_a_fallback(visitor):
    for path in "none a/b/c.js blog/ .env wp-config.php".split():
        status, headers, body = visitor.get(f"www/{path}", {"Range": "bytes=1-", "If-None-Match": "*"})
        assert (status, body, headers["content-type"]) == (404, b"lost", "text/html; charset=utf-8"), path
        assert not {"etag", "last-modified", "folder-cause"} & set(headers)
    assert visitor.get("list/none").headers["cache-control"] == "no-cache"
    assert visitor.get("www/none", method="HEAD")[::2] == (404, b"")
    assert [visitor.get(f"app/{path}")[::2] for path in ("none", "none.js")] == [(200, b"home"),
                                                                                 (404, b"404 Not Found\n")]


def test_the_404_page_is_read_for_each_request(client, lab):
    for text in "first", "later":
        write_tree(lab.folder / "copy", {"404.html": text})
        assert client.get("copy/none")[::2] == (404, text.encode())
    (lab.folder / "copy/404.html").chmod(0o600)
    assert client.get("copy/none")[::2] == (404, b"404 Not Found\n")


def test_the_source_of_php_is_served_only_with_listing(client):
    for name in SOURCE:
        assert client.statuses(f"www/{name} app/{name} list/{name}", {"Range": "bytes=6-"}) == [404, 404, 206], name
    for name in NO_SOURCE:
        assert client.statuses(f"www/{name}") == [200], name


def test_well_known_names_and_downloads_have_their_types(client):
    assert {name: client.get(f"www/{name}").headers["content-type"] for name in TYPES} == TYPES
    assert client.get("known/.well-known/webauthn").headers["content-type"] == "application/json"


# --- validators ---

@pytest.mark.parametrize("name", ["a.html", "a.css", "a.js", "a.json"])
def test_the_tag_of_a_generated_file_follows_its_content_and_not_its_date(client, lab, name):
    tags = []
    for text, modified in ("one", MODIFIED), ("two", MODIFIED), ("one", 1), ("two", time.time()):
        write_tree(lab.folder / "copy", {name: text}, modified)
        response = client.get(f"copy/{name}", {"If-None-Match": tags[-1] if tags else '"x"',
                                               "If-Modified-Since": MODIFIED_TEXT})
        assert response[::2] == (200, text.encode())
        tags.append(response.headers["etag"])
        assert client.get(f"copy/{name}", {"If-None-Match": tags[-1]}).status == 304
    assert tags[:2] == tags[2:]


def test_other_files_have_a_validator_only_with_a_time_that_tells_versions_apart(client, lab):
    def validators(name, modified, content="a"):
        write_tree(lab.folder / "copy", {name: content}, modified)
        headers = client.get(f"copy/{name}", method="HEAD").headers
        if "last-modified" in headers:
            assert email.utils.parsedate(headers["last-modified"]) <= email.utils.parsedate(headers["date"])
        return headers.get("etag"), "last-modified" in headers

    assert validators("a.png", MODIFIED) == (f'"{MODIFIED:x}-1"', True)
    assert validators("big.js", MODIFIED, bytes((2 << 20) + 1)) == (f'"{MODIFIED:x}-200001"', True)
    assert validators("a.png", 499162500) == validators("a.png", time.time() + 1) == (None, False)
    assert validators("a.png", 1 << 32) == ('"100000000-1"', False)


def test_all_lines_of_a_condition_count(client):
    tag = client.get("www/text.txt").headers["etag"]
    assert client.get("www/text.txt", {"If-Match": tag, "if-match": '"other"'}).status == 200
    assert client.get("www/text.txt", {"If-None-Match": tag, "if-none-match": '"other"'}).status == 304


def test_with_compression_head_206_and_304_agree_with_the_full_response(visitor):
    for name in "text.txt", "text.png", "short.txt":
        full, head = visitor.get(f"zip/{name}", GZIP), visitor.get(f"zip/{name}", GZIP, "HEAD")
        assert (gzip.decompress(full.body) == TEXT) if name == "text.txt" else "content-encoding" not in full.headers
        assert head.headers | {"date": "", "transfer-encoding": ""} == full.headers | {"date": "",
                                                                                       "transfer-encoding": ""}
        confirmed = visitor.get(f"zip/{name}", {"If-Modified-Since": MODIFIED_TEXT, **GZIP})
        assert (confirmed.status, confirmed.headers["etag"]) == (304, full.headers["etag"])
        assert not {"content-length", "content-type"} & set(confirmed.headers)
        part = visitor.get(f"zip/{name}", {"Range": "bytes=1-", **GZIP})
        assert (part.status, part.headers.get("vary")) == (206, full.headers.get("vary"))


# --- real generators ---

def generate(folder, sources, *command):
    if not shutil.which(command[0]):
        pytest.skip(f"needs {command[0]}")
    write_tree(folder, sources)
    subprocess.run(command, cwd=folder, check=True, umask=0o022, env=os.environ | {"LC_ALL": "C.UTF-8"})


def crawl(client, site):
    """Follows the links and assets from the front page, and returns the bodies by path."""
    pages, paths = {}, ["/"]
    while paths:
        response = client.get(site + (path := paths.pop()))
        assert response.status == 200, path
        pages[path] = response.body
        found = re.findall(rb'(?:href|src)="([^":#]+)"', response.body) * ("html" in response.headers["content-type"])
        paths += {urljoin(path, link.decode()) for link in found if link[:2] != b"//"} - {*pages, *paths}
    return pages


def test_a_site_of_jekyll_works_with_its_pretty_urls_and_its_404_page(client, lab):
    links = "".join(f'{{% for p in site.{kind} %}}<a href="{{{{ p.url }}}}">x</a>{{% endfor %}}'
                    for kind in ("html_pages", "posts"))
    generate(lab.folder / "jekyll", {
        "_config.yml": "permalink: /blog/:title", "index.html": f"---\n---\n{links}", "blog.md": "---\n---\nAll posts",
        "guide.md": "---\n---\nThe guide", "_posts/2024-01-02-first.md": "---\n---\nThe post",
        "404.md": "---\npermalink: /404.html\n---\nNot here"}, "jekyll", "build")
    pages = crawl(client, "jekyll")
    assert b"The guide" in pages["/guide"] and b"All posts" in pages["/blog"] and b"The post" in pages["/blog/first"]
    assert client.get("jekyll/blog/second")[::2] == (404, b"<p>Not here</p>\n")


def test_a_site_of_mkdocs_works_with_its_pretty_urls_and_its_404_page(client, lab):
    generate(lab.folder / "mkdocs", {"mkdocs.yml": "site_name: Manual", "docs/index.md": "[More](guide.md)",
                                     "docs/guide.md": "The guide"}, "mkdocs", "build")
    assert b"The guide" in crawl(client, "mkdocs")["/guide/"]
    missing = client.get("mkdocs/guide/none")
    assert missing.status == 404 and b"Page not found" in missing.body
