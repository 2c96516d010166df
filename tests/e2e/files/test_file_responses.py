"""What a visitor gets from `files`, over HTTP/1.1, 2 and 3."""

import gzip
import html
import os
import random
import re
import shutil
import socket
from urllib.parse import quote, urljoin

import pytest

from harness.lab import wait_until
from harness.labs.files_lab import MODIFIED, MODIFIED_TEXT, PROTOCOLS, Visitor, files_lab, repoint, write_tree

PAGE = {"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"}
EARLIER, LATER = "Mon, 13 Nov 2023 22:13:20 GMT", "Wed, 15 Nov 2023 22:13:20 GMT"
TAG = f'"{MODIFIED:x}-a"'  # of ten.txt
TEXT = b"".join(b"line %d\n" % i for i in range(9000))
LARGE = random.Random(1).randbytes(3 << 20)  # more than all buffers between the file and a paused client
ODD_NAMES = ["a b", "büro", "日本語", "100%", "%41", "a;b", ";a", "a+b", "a#b", "a?b", "a&b=c", "a:b", "a'\"<b>", "a..b",
             "a.", "~a", "a*", "[a]", " a "]
TYPES = {"a.html": "text/html; charset=utf-8", "B.HTML": "text/html; charset=utf-8", "a.css": "text/css; charset=utf-8",
         "a.min.js": "text/javascript; charset=utf-8", "a.mjs": "text/javascript; charset=utf-8", "a.Jpg": "image/jpeg",
         "a.json": "application/json", "a.svg": "image/svg+xml", "a.wasm": "application/wasm", "a.mp4": "video/mp4",
         "a.tar.gz": "application/gzip", **dict.fromkeys(["html", "a.html.bak", "b.css/b", "a.htm html", "a.tml"],
                                                         "application/octet-stream")}
SITES = {
    "www": 'files = "DIR/www";',
    "list": 'files = { root = "DIR/www"; listing = true; };',
    "app": """files = { root = "DIR/www"; fallback = "/index.html"; max_age = "1h"; };
        paths = ( { path = "/assets"; files = { root = "DIR/www/docs"; max_age = "365d"; }; },
                  { path = "/a%20b/%C3%BC"; files = "DIR/www/docs"; },
                  { path = "/both"; files = { root = "DIR/www"; fallback = "/index.html"; listing = true; }; },
                  { path = "/docs"; headers = { response_set = { X-Entry = "docs"; }; }; },
                  { path = "/v1"; rewrite = { strip_prefix = "/v1"; }; },
                  { path = "/v2"; files = "DIR/www"; rewrite = { regex = "^/v2"; replacement = "/docs"; }; },
                  { match = { path = "/text.txt"; }; files = "DIR/other"; } );""",
    "zip": 'files = "DIR/www"; compress = true;',
    "pages": """files = "DIR/www"; headers = { response_set = { Cache-Control = "private"; X-Frame-Options = "DENY"; };
                                             response_remove = ["Last-Modified"]; request_remove = ["Range"];
                                             request_set = { Folder-Listing = "x"; }; };
        error_pages = ( { statuses = ["403-405", "503"]; body = "sorry"; } );
        paths = ( { path = "/absent"; files = "DIR/absent"; },
                  { path = "/fetched"; error_pages = ( { statuses = ["404"]; backend = "errors"; path = "/e"; } ); } );
        """,
    **{f"{name}-{protocol}": f'files = "DIR/{name}-{protocol}/current";'
       for name in ("deploy", "build", "late") for protocol in PROTOCOLS},
}


@pytest.fixture(scope="module")
def lab(authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("files")
    write_tree(folder, {"outside.txt": "secret", "other/text.txt": "other"})
    www = write_tree(folder / "www", {
        "index.html": "home", "ten.txt": "0123456789", "empty.txt": "", "text.txt": TEXT, "large.bin": LARGE,
        "docs/index.html": "docs", "docs/a.css": "css", "bare/b.txt": "b", "bare/sub/": "", ".env": "secret",
        "bare/.git/config": "secret", ".well-known/security.txt": "contact", ".well-known/.key": "secret",
        "bare/.well-known/a": "secret", "modes/own.txt": "secret", "modes/closed/a.txt": "secret",
        "modes/unlisted/a.txt": "a", "modes/page/index.html": "secret", "links/": "", "special/": "",
        **{f"odd/{name}": name for name in ODD_NAMES}, **{f"odd-dirs/{name}/index.html": name for name in ODD_NAMES},
        **{f"types/{name}": "" for name in TYPES}})
    for seconds in 0, 1:
        write_tree(www, {f"nix{seconds}.txt": "0123456789"}, seconds)
    for name, mode in {"own.txt": 0o640, "closed": 0o754, "unlisted": 0o751, "page/index.html": 0o600}.items():
        (www / "modes" / name).chmod(mode)
    for name, target in {"file": "../ten.txt", "dir": "../docs", "chain": "file", "absolute": www / "ten.txt",
                         "out": "../../outside.txt", "back": "../../www/ten.txt", "up": "../..", "loop": "loop",
                         "dangling": "nothing"}.items():
        (www / "links" / name).symlink_to(target)
    os.mkfifo(www / "special/pipe")
    with socket.socket(socket.AF_UNIX) as sock:
        sock.bind(str(www / "special/socket"))
    for protocol in PROTOCOLS:
        write_tree(folder / f"deploy-{protocol}", {"1/a": "one", "1/large.bin": LARGE, "2/a": "two"})
        (folder / f"deploy-{protocol}/current").symlink_to("1")
        write_tree(folder / f"build-{protocol}/current", {"a": "one", "large.bin": LARGE})
    with files_lab(authority, folder, SITES,
                   'backends = ( { name = "errors"; servers = ["127.0.0.1:9001"]; health = "off"; } );') as lab:
        yield lab


@pytest.fixture(params=PROTOCOLS)
def visitor(request, lab):
    yield Visitor(lab, request.param)
    lab.close_all()


def links_of(response):
    assert (response.status, response.headers["content-type"]) == (200, "text/html; charset=utf-8")
    return {html.unescape(name): html.unescape(href)
            for href, name in re.findall(r'<a href="([^"]*)">([^<]*)</a>', response.body.decode())}


def paused_download(visitor, url):
    other = Visitor(visitor.lab, visitor.protocol)
    other.begin(url)
    other.pause()
    assert other.peer.status == 200 and not other.is_complete()
    return other


# --- paths ---

def test_a_file_is_served_whole_and_head_has_the_same_headers(visitor):
    for name, content in {"ten.txt": b"0123456789", "empty.txt": b"", "text.txt": TEXT}.items():
        head, whole = visitor.get(f"www/{name}", method="HEAD"), visitor.get(f"www/{name}?v=1")
        assert (whole.status, whole.body, head.body) == (200, content, b"")
        assert whole.headers["content-length"] == str(len(content)) and "date" in whole.headers
        assert head.headers | {"date": ""} == whole.headers | {"date": ""}
    assert visitor.statuses("www/nothing www/docs list/bare/", method="HEAD") == [404, 301, 200]
    assert visitor.get("www/ten.txt").body == b"0123456789"


def test_a_directory_gives_its_index_or_404(visitor):
    assert [visitor.get(url).body for url in ("www/", "www/docs/", "list/docs/?q")] == [b"home", b"docs", b"docs"]
    assert visitor.statuses("www/bare/ www/ten.txt/ www/ten.txt/a www/nothing/") == [404] * 4


def test_a_directory_without_its_slash_gets_a_relative_redirect_with_the_query(visitor):
    for url, target in {"www/docs?q=a%20b&c=/d": "/docs/?q=a%20b&c=/d", "www/bare/sub": "/bare/sub/",
                        "app/assets?q": "/assets/?q", "app/v1/docs": "/v1/docs/", "app/v1": "/v1/",
                        "www/odd-dirs/a:b": "/odd-dirs/a:b/", "www//docs": "/docs/"}.items():
        response = visitor.get(url)
        assert response.status == 301 and response.headers["location"].startswith("./")
        assert urljoin("https://a.test" + url[3:], response.headers["location"]) == "https://a.test" + target


def test_the_path_of_an_entry_stands_for_its_folder_and_a_rewritten_path_starts_there(visitor):
    for path in "assets", "a%20b/%C3%BC", "docs", "v1/docs", "v2":
        assert [visitor.get(f"app/{path}/{name}").body for name in ("a.css", "")] == [b"css", b"docs"], path
    assert visitor.get("app/docs/").headers["x-entry"] == "docs"
    assert visitor.get("app/text.txt").body == b"other"
    assert visitor.statuses("app/assets/docs/a.css app/assets/ten.txt app/assets/page") == [404] * 3


def test_a_listing_has_escaped_links_that_work(visitor):
    assert list(links_of(visitor.get("list/bare/"))) == ["../", "b.txt", "sub/"]
    for directory, ending in ("odd", ""), ("odd-dirs", "/"):
        links = links_of(visitor.get(f"list/{directory}/"))
        assert set(links) == {"../", *(name + ending for name in ODD_NAMES)}
        for name in ODD_NAMES:
            assert visitor.get(urljoin(f"list/{directory}/", links[name + ending])).body.decode() == name


def test_odd_names_are_served_as_browsers_spell_them(visitor):
    for name in ODD_NAMES:
        spelled = quote(name, safe=";+&=:'*[]~")
        for site in "www", "app":
            assert visitor.get(f"{site}/odd/{spelled}").body.decode() == name
            assert visitor.get(f"{site}/odd-dirs/{spelled}").headers["location"] == f"./{spelled}/"
    assert visitor.statuses("www/odd/a%2Bb www/odd/b%c3%bcro www/odd/A www/odd/a%20b%20") == [200, 200, 404, 404]


def test_names_that_start_with_a_dot_are_hidden(visitor):
    assert visitor.get("www/.well-known/security.txt").body == b"contact"
    for path in ".env %2eenv bare/.git/config bare/.git bare/.git/ .well-known/.key bare/.well-known/a .none".split():
        assert visitor.statuses(f"www/{path} list/{path} app/{path}", PAGE) == [404] * 3, path
    assert list(links_of(visitor.get("list/.well-known/"))) == ["../", "security.txt"]


def test_only_relative_links_within_the_folder_are_followed(visitor):
    assert [visitor.get(f"www/links/{name}").body for name in ("file", "chain", "dir/", "dir/a.css")] == [
        b"0123456789", b"0123456789", b"docs", b"css"]
    for name in "absolute out back up up/ up/outside.txt loop dangling".split():
        assert visitor.get(f"www/links/{name}").status == 404, name
    assert list(links_of(visitor.get("list/links/"))) == ["../", "chain", "dir/", "file"]


def test_what_not_everyone_may_read_gets_403(visitor):
    for path in "own.txt closed/ closed/a.txt closed/nothing page/".split():
        assert visitor.statuses(f"www/modes/{path} list/modes/{path} app/modes/{path}", PAGE) == [403] * 3, path
    assert visitor.statuses("list/modes/unlisted/ list/modes/unlisted/a.txt") == [403, 200]
    assert list(links_of(visitor.get("list/modes/"))) == ["../"]
    assert b"chmod" in visitor.get("www/modes/own.txt").body


def test_special_files_impossible_names_and_ways_upwards_are_refused(visitor):
    for path in ["special/pipe", "special/socket", "a%00", "ten.txt%00.html", "a%", "a%zz", "x" * 256, "x/" * 2100,
                 "../outside.txt", "%2e%2e/outside.txt", "docs/../../outside.txt", "..%2foutside.txt", "docs%2fa.css",
                 "..%5coutside.txt", "docs\\a.css", "docs/../ten.txt", "docs/..", "assets/../ten.txt", "v1/../.env"]:
        assert set(visitor.statuses(f"www/{path} app/{path}", PAGE)) <= {400, 404}, path
    assert list(links_of(visitor.get("list/special/"))) == ["../"]


def test_a_long_path_is_no_lack_of_memory(lab):
    visitor = Visitor(lab, "h1")
    assert visitor.statuses(f"www{'/' * 30_000}ten.txt www{'/' * 20_000}{'%21' * 3000}") == [200, 404]


def test_the_fallback_serves_missing_pages_but_no_missing_scripts(visitor):
    for path, headers in [("orders/7?tab=a.b", {}), ("v1.2/orders", {}), ("bare/", {}), ("users/j.doe", PAGE),
                          ("users/j.doe", {"Accept": "image/png, TEXT/HTML; q=0.5"})]:
        response = visitor.get(f"app/{path}", headers)
        assert (response.status, response.body, response.headers["content-type"]) == (200, b"home", TYPES["a.html"])
    for accept in "*/*", "text/css,*/*;q=0.1", "text/html;q=0", "text/html;q=0.0":
        assert visitor.get("app/old.js", {"Accept": accept}).status == 404, accept
    assert [visitor.get("app/old.js", headers).headers["vary"] for headers in ({}, PAGE)] == ["Accept"] * 2
    assert "b.txt" in links_of(visitor.get("app/both/bare/")) and visitor.get("app/both/orders").body == b"home"


def test_only_get_and_head_are_allowed(visitor, lab):
    for method in "POST", "PUT", "DELETE", "OPTIONS", "PROPFIND":
        response = visitor.get("app/ten.txt", {"Content-Length": "0"}, method)
        assert (response.status, response.headers["allow"]) == (405, "GET, HEAD")
    assert visitor.get("app/a%2Fb").status == 400
    wait_until(lambda: "cannot name a file" in lab.balancer.ask("show failures"), 30, "a later failure")
    assert "request_unsupported" not in lab.balancer.ask("show failures")


def test_a_client_cannot_send_the_settings_of_a_route(visitor):
    forged = {"Folder-Listing": "x", "Folder-Fallback": "/ten.txt", "Folder-Max-Age": "5"}
    assert visitor.statuses("www/bare/ www/nothing pages/bare/", forged) == [404] * 3


# --- headers ---

def test_the_content_type_follows_the_extension(visitor):
    assert {name: visitor.get(f"www/types/{quote(name)}").headers["content-type"] for name in TYPES} == TYPES


def test_max_age_applies_only_to_a_file_that_exists(visitor):
    expected = {"app/ten.txt": "max-age=3600", "app/assets/a.css": "max-age=31536000", **dict.fromkeys(
        "www/ten.txt app/orders app/assets/old.js app/docs app/modes/own.txt list/bare/".split(), "no-cache")}
    assert {url: visitor.get(url).headers["cache-control"] for url in expected} == expected
    assert visitor.get("app/ten.txt", {"If-None-Match": TAG}).headers["cache-control"] == "max-age=3600"
    assert visitor.get("app/ten.txt", {"Range": "bytes=10-"}).headers["cache-control"] == "no-cache"


def test_the_validators_come_from_whole_seconds_and_the_size(visitor, lab):
    write_tree(lab.folder / "www", {"copy.txt": "abcdefghij"}, MODIFIED + 0.75)
    for name in "ten.txt", "copy.txt":
        headers = visitor.get(f"www/{name}").headers
        assert (headers["etag"], headers["last-modified"]) == (TAG, MODIFIED_TEXT)
    for seconds in 0, 1:
        date = f"Thu, 01 Jan 1970 00:00:0{seconds} GMT"
        response = visitor.get(f"www/nix{seconds}.txt", {"If-Modified-Since": date, "If-Range": date,
                                                         "Range": "bytes=1-"})
        assert response.status == 200 and not {"etag", "last-modified"} & set(response.headers)


def test_conditions_need_an_exact_match_and_a_tag_wins_over_a_date(visitor):
    part = {"Range": "bytes=2-4"}
    for headers, status in [
            ({"If-None-Match": TAG}, 304), ({"If-None-Match": f'"a", W/{TAG}'}, 304), ({"If-None-Match": "*"}, 304),
            ({"If-None-Match": '"a"'}, 200), ({"If-Modified-Since": MODIFIED_TEXT}, 304),
            ({"If-Modified-Since": LATER}, 200), ({"If-Modified-Since": EARLIER}, 200),
            ({"If-None-Match": '"a"', "If-Modified-Since": MODIFIED_TEXT}, 200),
            ({"If-None-Match": TAG, "If-Modified-Since": EARLIER}, 304), ({"If-None-Match": TAG, **part}, 304),
            ({"If-Range": TAG, **part}, 206), ({"If-Range": MODIFIED_TEXT, **part}, 206),
            ({"If-Range": LATER, **part}, 200), ({"If-Range": f"W/{TAG}", **part}, 200),
            ({"If-Match": TAG}, 200), ({"If-Match": '"a"'}, 412), ({"If-Unmodified-Since": EARLIER}, 412)]:
        response = visitor.get("www/ten.txt", headers)
        assert response.status == status, headers
        assert status != 304 or (response.body, response.headers["etag"]) == (b"", TAG)


def test_one_range_is_served_and_several_give_the_whole_file(visitor):
    for wanted, first, last in [("2-4", 2, 4), ("0-", 0, 9), ("9-9", 9, 9), ("-3", 7, 9), ("-30", 0, 9),
                                ("5-" + "9" * 30, 5, 9)]:
        response = visitor.get("www/ten.txt", {"Range": f"bytes={wanted}"})
        assert (response.status, response.body) == (206, b"0123456789"[first:last + 1])
        assert response.headers["content-range"] == f"bytes {first}-{last}/10"
    for wanted in "bytes=0-1,4-5", "bytes=4-2", "bytes=-", "bytes=a-", "lines=1-2":
        assert visitor.get("www/ten.txt", {"Range": wanted})[::2] == (200, b"0123456789"), wanted
    for wanted in "10-", "10-20", "-0", "9" * 30 + "-":
        response = visitor.get("www/ten.txt", {"Range": f"bytes={wanted}"})
        assert (response.status, response.headers["content-range"]) == (416, "bytes */10"), wanted
    assert visitor.get("www/large.bin", {"Range": "bytes=1000001-1100000"}).body == LARGE[1000001:1100001]


# --- other features ---

def test_a_compressed_file_is_revalidated_and_its_ranges_are_not_compressed(visitor):
    accepts = {"Accept-Encoding": "gzip"}
    plain, packed = visitor.get("zip/text.txt"), visitor.get("zip/text.txt", accepts)
    tag = packed.headers["etag"]
    assert gzip.decompress(packed.body) == plain.body == TEXT and tag == f'W/{plain.headers["etag"][:-1]}-aegislb"'
    again = visitor.get("zip/text.txt", {"If-None-Match": tag, **accepts})
    assert (again.status, again.headers["etag"]) == (304, tag)
    part = visitor.get("zip/text.txt", {"Range": "bytes=5-5004", **accepts})
    assert part[::2] == (206, TEXT[5:5005]) and "content-encoding" not in part.headers
    assert visitor.get("zip/text.txt", {"Range": "bytes=5-", "If-Range": tag, **accepts}).status == 200


def test_error_pages_and_header_edits_apply(visitor, lab):
    for url, method, status in [("nothing", "GET", 404), ("modes/own.txt", "GET", 403), ("", "DELETE", 405),
                                ("absent/", "GET", 503)]:
        assert visitor.get(f"pages/{url}", method=method)[::2] == (status, b"sorry")
    status, headers, _ = visitor.get("pages/ten.txt", {"Range": "bytes=1-2"})
    assert (status, headers["cache-control"], headers["x-frame-options"]) == (200, "private", "DENY")
    assert "last-modified" not in headers


def test_an_error_page_can_come_from_an_application(lab):
    client = lab.connect("https", 8443)
    lab.until(lambda: client.ready, "the handshake")
    client.send_head("GET /fetched/nothing HTTP/1.1", [("host", "pages.aegisagent.ai")])
    server = lab.server_with_request()
    assert server.headers[":path"] == "/e" and not any(name.startswith("folder-m") for name in server.headers)
    server.respond(200, 5)
    server.send_body(b"sorry")
    lab.until(lambda: (client.status, client.body) == (404, b"sorry"), "the page")
    lab.close_all()


def test_the_access_log_has_the_clients_path(visitor, lab):
    for path, status in ("/assets/a.css", 200), ("/v1/old.js", 404):
        visitor.get("app" + path, {"User-Agent": f"log-{visitor.protocol}"})
        expected = rf"server=files .* status={status} .* method=GET path={path} agent=.?log-{visitor.protocol}"
        wait_until(lambda: re.search(expected, "\n".join(lab.balancer.access_log())), what="the log line")


# --- changes on disk ---

def test_the_next_request_sees_a_switch_of_current_and_downloads_finish(visitor, lab):
    site = f"deploy-{visitor.protocol}"
    download = paused_download(visitor, f"{site}/large.bin")
    for release, content in [("1", b"one"), ("2", b"two")] * 3:
        repoint(lab.folder / site / "current", release)
        assert visitor.get(f"{site}/a").body == content
    shutil.rmtree(lab.folder / site / "1")
    download.resume()
    assert download.finish().body == LARGE


def test_the_next_request_sees_a_rebuilt_folder_and_downloads_finish(visitor, lab):
    site = f"build-{visitor.protocol}"
    download = paused_download(visitor, f"{site}/large.bin")
    for build in "abc":
        shutil.rmtree(lab.folder / site / "current")
        write_tree(lab.folder / site / "current", {"a": build})
        assert visitor.get(f"{site}/a").body.decode() == build
    download.resume()
    assert download.finish().body == LARGE


def test_the_next_request_sees_a_subdirectory_that_was_replaced_or_closed(visitor, lab):
    name = f"swapped-{visitor.protocol}"
    directory = lab.folder / "www" / name
    for build in "abc":
        shutil.rmtree(directory, ignore_errors=True)
        write_tree(lab.folder / "www", {f"{name}/a": build})
        assert visitor.get(f"www/{name}/a").body.decode() == build
    directory.chmod(0o750)
    assert visitor.get(f"www/{name}/a").status == 403


def test_a_file_that_shrinks_aborts_its_download(visitor, lab):
    write_tree(lab.folder / "www", {"shrinking.bin": LARGE})
    download = paused_download(visitor, "www/shrinking.bin")
    os.truncate(lab.folder / "www/shrinking.bin", len(LARGE) - 65536)
    download.resume()
    lab.until(download.is_aborted, "the abort")
    assert LARGE.startswith(download.peer.body) and visitor.get("www/").status == 200


@pytest.mark.parametrize("more, keeps_time", [(0, False), (0, True), (4096, False)])
def test_a_copy_over_a_file_aborts_its_download(visitor, lab, more, keeps_time):
    file = write_tree(lab.folder / "www", {"copied.bin": LARGE}) / "copied.bin"
    download = paused_download(visitor, "www/copied.bin")
    file.write_bytes(LARGE[::-1] + bytes(more))
    if keeps_time:
        os.utime(file, (MODIFIED, MODIFIED))
    download.resume()
    lab.until(download.is_aborted, "the abort")


def test_a_growing_log_downloads(visitor, lab):
    with open(write_tree(lab.folder / "www", {"growing.log": LARGE}) / "growing.log", "ab", 0) as log:
        download = paused_download(visitor, "www/growing.log")
        log.write(b"another line\n")
    download.resume()
    assert download.finish().body == LARGE


def test_paused_clients_delay_nobody(visitor):
    downloads = [paused_download(visitor, "www/large.bin") for _ in range(3)]
    assert visitor.get("www/text.txt").body == TEXT
    assert not any(download.is_complete() for download in downloads)


def test_an_absent_folder_gets_503_and_is_a_problem_until_it_appears(visitor, lab):
    site = f"late-{visitor.protocol}"
    assert visitor.statuses(f"{site}/ www/") == [503, 200]
    wait_until(lambda: re.search(f"{site}.*the folder does not exist", lab.balancer.ask("show problems")), 30)
    write_tree(lab.folder / site / "current", {"index.html": "here"})
    wait_until(lambda: visitor.get(f"{site}/").body == b"here", 30, "the folder")
    wait_until(lambda: site not in lab.balancer.ask("show problems"), 30, "the problem to end")
