"""No spelling of a path, and no second name, fallback, index, 404 page or listing, gets past a password."""

import http.client
import os
import random
import re
import sys
from pathlib import Path
from urllib.parse import urljoin

import pytest

from harness.lab import Process, wait_until
from harness.labs import endpoints
from harness.labs.access.doors_lab import BOB, INSIDER, DoorsLab, paths
from harness.labs.files_lab import FilesLab, Visitor, write_tree

# A stranger must never see the word "secret", in a body or as a name in a listing.
TREE = {"index.html": "home", "open.txt": "open", "pub/a.txt": "open", "pub/app.js": "open", "login.html": "login",
        "private/index.html": "secret", "private/a.txt": "secret", "private/deep/secret-name": "secret",
        "notes/open.txt": "open", "notes/pay.txt": "secret", "team/index.html": "secret", "team/open.txt": "open",
        "a b/ü;1%.txt": "secret", "assets/a.js": "open", "downloads/a.zip": "open",
        "private/page.html": "secret", "notes/plan.html": "secret"}
SECRETS = ["/private/", "/private/a.txt", "/private/deep/", "/notes/pay.txt", "/team/index.html", "/team/",
           "/a%20b/%C3%BC;1%25.txt", "/private/page", "/notes/plan", "/notes/plan.html", "/team/index"]
GUARDED = ["/private", "/notes/pay.txt", "/team/index.html", "/a%20b/%C3%BC;1%25.txt", "/notes/plan.html"]
WWW = 'files = { root = "www"; listing = true; fallback = "/index.html"; };'
OPEN = f"SITE {WWW}"


def each(template, guarded=GUARDED):
    return [template.replace("PATH", path) for path in guarded]


ENTRIES = each('path = "PATH"; PASSWORD')
OWN_FOLDER = ['path = "/private"; files = { root = "www/private"; listing = true; }; PASSWORD', *ENTRIES[1:]]
V1 = 'path = "/v1"; rewrite = { strip_prefix = "/v1"; };'
# The sites, and the prefixes under which they have the tree. The owner of the password uses the first.
LAYOUTS = {
    "entries": ([OPEN + paths(*ENTRIES)], [""]),
    "own folder": ([OPEN + paths(*OWN_FOLDER)], [""]),
    "exact": ([OPEN + paths(ENTRIES[0], *each('path = "PATH"; exact = true; PASSWORD', GUARDED[1:]))], [""]),
    "star": ([OPEN + paths('path = "/private/*"; PASSWORD', *ENTRIES[1:])], [""]),
    "path_prefix": ([OPEN + paths(*each('path_prefix = "PATH"; PASSWORD', ["/priv", "/notes/p", "/team/i", "/a%20"]))],
                    [""]),
    "match": ([OPEN + paths(*each('match = { path = "PATH"; }; PASSWORD'))], [""]),
    "regex": ([OPEN + paths('match = { path_regex = "^/private(/|$)|/pay[.]txt$|^/team/index|1%[.]txt$|/plan$"; };'
                            'PASSWORD')], [""]),
    "routes": ([OPEN, f"SITE {OWN_FOLDER[0]}", *each(f'{OPEN} match = {{ path_exact = "PATH"; }}; PASSWORD',
                                                     GUARDED[1:])], [""]),
    "mounted": ([f'{OPEN} path = "/m";' + paths(*each('path = "/mPATH"; PASSWORD'), V1.replace("/v1", "/m/v1"))],
                ["/m", "/m/v1"]),
    "public": ([f"{OPEN} PASSWORD" + paths(*each('path = "PATH"; PUBLIC', ["/notes", "/team", "/pub"]),
                                           *each('path = "PATH";', GUARDED[1:3] + GUARDED[4:]))], [""]),
    "rewrite": ([OPEN + paths(*ENTRIES, V1, 'path = "/old"; rewrite = { regex = "^/old"; replacement = ""; };')],
                ["", "/v1", "/old"]),
    "rewrite past a folder": ([OPEN + paths(*OWN_FOLDER, V1)], ["", "/v1"]),
    "rewrite past a stripped folder": ([OPEN + paths(OWN_FOLDER[0] + ' rewrite = { strip_prefix = "/private"; };',
                                                     *ENTRIES[1:], V1)], ["", "/v1"]),
    "rewritten site": (['SITE files = { root = "."; listing = true; }; rewrite = { add_prefix = "/www"; };' +
                        paths(*ENTRIES)], [""]),
}
EDITS = [str.upper, str.title, lambda s: "".join(f"%{ord(c):02x}" for c in s), lambda s: s.replace("%", "%25"),
         *(lambda s, end=end: s + end for end in [";", ";a=b", "%3b", ".", "%20", "%00", "/.", "/", "%2f", "\\", "%5c",
                                                  "?", "#", "%23", "%3f", "::$DATA", "%0a", "/index.html"]),
         *(lambda s, start=start: start + s for start in ["/", "./", "%2e/", "pub/../", "pub/%2e%2e/", "pub/..;/", ";/",
                                                          "%2f", "pub/..%2f", "../www/", "../", "pub//../"])]


def spellings(path, rng, n):
    """Yields every single edit of the first and the last segment, and then n random combinations."""
    segments = path.split("/")
    plans = [[(at, edit)] for at in {1, len(segments) - 1} for edit in EDITS]
    plans += [[(rng.randrange(1, len(segments)), rng.choice(EDITS)) for _ in range(3)] for _ in range(n)]
    for plan in [[], *plans]:
        edited = list(segments)
        for at, edit in plan:
            edited[at] = edit(edited[at])
        yield "/".join(edited)


class Lab(DoorsLab):
    def get(self, target, headers=None, **how):
        with self.send(target, {"Accept": "text/html", **(headers or {})}, **how) as sock:
            return self.response(sock)

    def response(self, sock):
        with http.client.HTTPResponse(sock) as response:
            response.begin()
            response.text = response.read().decode()
            return response

    def get_all(self, targets):
        """Yields each target and its response, on as few connections as possible."""
        targets = list(targets)
        while targets:
            with self.send("/") as sock:
                response = self.response(sock)
                assert not response.will_close
                while targets and not response.will_close:
                    sock.sendall(f"GET {targets[-1]} HTTP/1.1\r\nHost: a.example.test\r\nAccept: text/html\r\n\r\n"
                                 .encode())
                    yield targets.pop(), (response := self.response(sock))

    def names(self, target, *request, **how):
        response = self.get(target, *request, **how)
        assert response.status == 200
        return re.findall(r">([^<>]+)</a>", response.text)

    def load_quietly(self, *sites):
        self.load(*sites)
        assert not re.findall(r"warning: .*(?:unprotected route|files:|403).*", self.run("-c").stderr)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("access")
    write_tree(folder / "www", TREE)
    write_tree(folder / "pages", {"index.html": "home", "guide.html": "secret", "guide.js": "open", "404.html": "lost",
                                  "team/index.html": "secret", "old/index.htm": "secret", "list/guide.html": "secret",
                                  "list/guide.js": "open", "pub.html": "secret", "pub/a.txt": "open",
                                  "admin.html": "secret"})
    write_tree(folder / "many", {"open.txt": "open", **{f"customer-{n}/": "" for n in range(300)}})
    write_tree(folder / "www2", {"index.html": "second", "private/a.txt": "second"})
    with Lab(folder) as lab:
        yield lab


@pytest.mark.parametrize("layout", LAYOUTS)
def test_no_spelling_gets_past_a_password(lab, layout):
    sites, prefixes = LAYOUTS[layout]
    assert lab.load(*sites) == []
    for path in set(SECRETS) - {"/team/"}:
        assert lab.get(prefixes[0] + path).status == 401, path
        assert "secret" in lab.get(prefixes[0] + path, BOB).text, path
    for prefix in prefixes:
        assert [lab.get(f"{prefix}/{name}/open.txt").text for name in ("notes", "team")] == ["open"] * 2
    rng, n = random.Random(layout), 10 * int(os.environ.get("AEGISLB_SEEDS", 1))
    targets = {spelled for prefix in prefixes for path in SECRETS for spelled in spellings(prefix + path, rng, n)}
    assert [target for target, response in lab.get_all(sorted(targets))
            if "secret" in response.text or response.status >= 500] == []


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse")
def test_storage_that_ignores_letter_case_gets_nobody_past_a_rule(authority, tmp_path):
    write_tree(tmp_path, {"fat/": "", "www/büro/a.txt": "secret", "www/я/a.txt": "secret", "www/1.2/a.txt": "secret",
                          **{f"www/{name}": TREE[name] for name in TREE}})
    block = "respond = { status = 403; };"
    sites = {"plain": 'files = "DIR/fat";', "ruled": 'files = "DIR/fat";' + paths(
        f'match = {{ path_regex = "^/private/"; }}; {block}',
        *each(f'path = "PATH"; {block}', ["/b%C3%BCro", "/%D1%8F", "/1.2", *GUARDED[1:]]))}
    with endpoints.loopback_namespace() as namespace:
        fs = Process(namespace, tmp_path / "fs", "unshare", "--mount", sys.executable,
                     Path(endpoints.__file__).parents[1] / "peers/caseless_fs.py", tmp_path / "www", tmp_path / "fat")
        try:
            wait_until(lambda: "mounted" in fs.log(), 30, "the mount")
            with FilesLab(namespace, authority, tmp_path, sites,
                          prefix=["nsenter", f"--mount=/proc/{fs.pid}/ns/mnt"]) as lab:
                visitor = Visitor(lab, "h1")
                for path in ("PRIVATE/a.txt private./ B%C3%9Cro/a.txt notes/pay.txt. Notes./Pay.txt team./ "
                             "%D0%AF/a.txt 1.2./a.txt").split():
                    assert visitor.get(f"plain/{path}").body == b"secret"
                    assert visitor.get(f"ruled/{path}").status in (403, 404), path
                assert visitor.get("ruled/notes/open.txt").body == b"open"
        finally:
            fs.kill()


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse")
def test_storage_that_tells_cases_apart_but_normalizes_unicode_gets_nobody_past_a_rule(authority, tmp_path):
    write_tree(tmp_path, {"zfs/": "", "www/index.html": "home", "www/й/a.txt": "secret", "www/я/a.txt": "open"})
    sites = {"plain": 'files = "DIR/zfs";',
             "ruled": 'files = "DIR/zfs";' + paths('path = "/%D0%B9"; respond = { status = 403; };')}
    with endpoints.loopback_namespace() as namespace:
        fs = Process(namespace, tmp_path / "fs", "unshare", "--mount", sys.executable,
                     Path(endpoints.__file__).parents[1] / "peers/caseless_fs.py", tmp_path / "www", tmp_path / "zfs",
                     "normalizing")
        try:
            wait_until(lambda: "mounted" in fs.log(), 30, "the mount")
            with FilesLab(namespace, authority, tmp_path, sites,
                          prefix=["nsenter", f"--mount=/proc/{fs.pid}/ns/mnt"]) as lab:
                assert Visitor(lab, "h1").statuses(
                    "plain/%D0%B8%CC%86/a.txt ruled/%D0%B8%CC%86/a.txt ruled/%D1%8F/a.txt") == [200, 404, 200]
        finally:
            fs.kill()


# --- files that the client does not name ---

@pytest.mark.parametrize("rule, status", [("PASSWORD", 401), ("VPN", 403), ("BLOCK", 403)])
def test_a_protected_index_is_a_redirect_to_its_own_url(lab, rule, status):
    lab.load_quietly(OPEN + paths(f'path = "/team/index.html"; {rule}'))
    response = lab.get("/team/")
    assert (response.status, response.headers["Location"]) == (302, "index.html")
    assert lab.get("/team/index.html").status == status and lab.get("/").text == "home"


def test_a_public_exact_entry_serves_its_index(lab):
    lab.load_quietly(f"{OPEN} PASSWORD" + paths('path = "/"; exact = true; PUBLIC'))
    assert lab.get("/").text == "home" and lab.statuses("/index.html /open.txt /orders") == [401] * 3


@pytest.mark.parametrize("guard", ['path = "/private"; PASSWORD', 'path = "/private"; BLOCK', OWN_FOLDER[0],
                                   'match = { path_regex = "^/private/"; }; PASSWORD'])
@pytest.mark.parametrize("entry", ['path = "/pub"; PUBLIC', 'match = { query = { name = "q"; }; path = "/pub"; };'])
def test_a_protected_fallback_gets_404(lab, guard, entry):
    lab.load('SITE files = { root = "www"; fallback = "/private/index.html"; };' + paths(guard, entry))
    assert lab.statuses("/orders /notes/ /pub/orders?q /pub/a.txt?q") == [404, 404, 404, 200]


def test_a_route_with_its_own_files_withholds_a_fallback_from_a_protected_folder(lab):
    lab.load(f"SITE {OWN_FOLDER[0]}",
             'SITE match = { path = "/pub"; }; files = { root = "www"; fallback = "/private/index.html"; };')
    assert lab.statuses("/pub/orders /pub/a.txt") == [404, 200]


def test_a_public_entry_does_not_get_the_fallback_of_a_protected_site(lab):
    lab.load_quietly(f"{OPEN} PASSWORD" + paths('path = "/pub"; PUBLIC', 'path = "/notes"; max_body = 1;'))
    assert lab.statuses("/pub/orders /pub/a.txt /pub/ /orders") == [404, 200, 200, 401]
    assert [lab.get(path, BOB).text for path in ("/orders", "/notes/orders", "/")] == ["home"] * 3


@pytest.mark.parametrize("layout", sorted(set(LAYOUTS) - {"regex"}))
def test_a_listing_leaves_out_protected_names(lab, layout):
    sites, prefixes = LAYOUTS[layout]
    lab.load(*sites)
    for prefix in prefixes:
        assert lab.names(f"{prefix}/notes/") == ["../", "open.txt"]


def test_a_listing_leaves_out_only_what_the_request_has_not_passed(lab):
    lab.load_quietly('SITE files = { root = "www"; listing = true; };' + paths(
        'path = "/notes"; PASSWORD', 'path = "/notes/pay.txt"; max_body = 1;', 'path = "/pub/a"; PASSWORD',
        'path = "/private/deep"; VPN', ENTRIES[3]))
    assert lab.names("/notes/", BOB) == ["../", "open.txt", "pay.txt", "plan.html"]
    assert lab.names("/pub/") == ["../", "a.txt", "app.js"] and lab.names("/a%20b/") == ["../"]


def test_a_listing_works_beside_hundreds_of_protected_names_and_says_if_they_are_too_many(lab):
    site = 'SITE files = { root = "many"; listing = true; };'
    lab.load(site + paths(*(f'path = "/customer-{n}"; PASSWORD' for n in range(300))))
    assert lab.names("/") == ["open.txt"] and lab.statuses("/customer-7/ /CUSTOMER-299/") == [401, 401]
    lab.load(site + paths(*(f'path = "/{n:x>200}"; PASSWORD' for n in range(300))))
    response = lab.get("/")
    assert response.status == 503 and "too many protected names" in response.text


# --- second names ---

PAGES = 'SITE files = { root = "pages"; listing = true; };'


@pytest.mark.parametrize("form", ['path = "PATH";', 'path = "PATH"; exact = true;',
                                  'match = { path_exact = "PATH"; };'])
@pytest.mark.parametrize("guarded, names", [
    ("/guide", "/guide /guide.html /v1/guide.html"), ("/guide.html", "/guide /guide.html /v1/guide"),
    ("/team/", "/team/ /team/index /team/index.html"), ("/team/index.html", "/team/index /team/index.html"),
    ("/old/", "/old/ /old/index.htm")])
def test_a_rule_applies_under_each_name_of_a_file(lab, form, guarded, names):
    lab.load(PAGES + paths(form.replace("PATH", guarded) + "PASSWORD", V1))
    for name in names.split():
        assert lab.get(name).status == 401 and lab.get(name, BOB).text == "secret", name
    assert lab.statuses("/ /guide.js /pub") == [200] * 3


@pytest.mark.parametrize("directory, guard, names", [
    ("list", 'path = "/list/guide";', "/list/guide /list/guide.html"),
    ("team", 'path = "/team/"; exact = true;', "/team/ /team/index /team/index.html")])
def test_second_names_keep_their_rule_in_a_subfolder_with_its_own_entry(lab, directory, guard, names):
    lab.load(PAGES + paths(f'path = "/{directory}"; files = "pages/{directory}";', guard + "PASSWORD"))
    for name in names.split():
        assert lab.get(name).status == 401 and lab.get(name, BOB).text == "secret", name


@pytest.mark.parametrize("rule", ["VPN", "BLOCK", "SSO"])
def test_other_kinds_of_rule_apply_under_both_names_too(lab, rule):
    for guarded in "/admin", "/admin.html":
        lab.load(PAGES + paths(f'path = "{guarded}"; {rule}'))
        first, second = (lab.get(name) for name in ("/admin", "/admin.html"))
        assert first.status == second.status != 200 and "secret" not in first.text + second.text


@pytest.mark.parametrize("layout, path, own_url", [
    (PAGES + "PASSWORD" + paths('path = "/pub"; PUBLIC'), "/pub?a=/b", "./pub.html?a=/b"),
    (PAGES + paths('match = { path_regex = "[.]html$"; }; PASSWORD'), "/guide", "./guide.html"),
    (PAGES + paths('path = "/guide"; exact = true; PUBLIC', 'path = "/guide.html"; PASSWORD'), "/guide",
     "./guide.html"),
    (PAGES + paths('path = "/old/index.htm"; PASSWORD'), "/old/", "index.htm"),
    (PAGES + paths('path = "/team/index"; PASSWORD'), "/team/", "index.html")],
    ids=["public", "regex", "exact", "htm", "index"])
def test_any_other_way_to_a_protected_page_is_a_redirect_to_its_own_url(lab, layout, path, own_url):
    lab.load(layout)
    response = lab.get(path)
    assert (response.status, response.headers["Location"]) == (302, own_url)
    assert lab.get(urljoin(path, own_url)).status == 401 and lab.get("/pub/a.txt").text == "open"


def test_a_public_entry_opens_a_page_on_purpose(lab):
    lab.load_quietly(PAGES + "PASSWORD" + paths('path = "/guide"; exact = true; PUBLIC', 'path = "/pub.html"; PUBLIC'))
    assert lab.statuses("/guide /guide.html /pub.html /pub") == [200, 401, 200, 401]
    lab.load_quietly(PAGES + paths('path = "/pub"; PASSWORD', 'path = "/pub.html"; PUBLIC'))
    assert lab.statuses("/pub.html /pub /pub/a.txt") == [200, 401, 401]


@pytest.mark.parametrize("layout", [PAGES + "PASSWORD" + paths('path = "/pub"; PUBLIC'),
                                    *(PAGES + paths(f'path = "{name}"; PASSWORD') for name in ("/404.html", "/404"))],
                         ids=["site", "file", "second name"])
def test_a_protected_404_page_is_withheld(lab, layout):
    lab.load(layout)
    response = lab.get("/pub/none")
    assert (response.status, response.text) == (404, "404 Not Found\n")


def test_a_fallback_is_withheld_for_the_rule_of_its_second_name(lab):
    lab.load('SITE files = { root = "pages"; fallback = "/guide.html"; };' + paths('path = "/guide"; PASSWORD'))
    assert lab.get("/orders").status == 404


def test_a_listing_leaves_out_the_page_of_a_protected_name(lab):
    lab.load(PAGES + paths('path = "/list/guide"; PASSWORD'))
    assert lab.names("/list/") == ["../", "guide.js"] and lab.get("/none").text == "lost"


# --- overlapping folders ---

@pytest.mark.parametrize("entries, target", [
    (['path = "/admin"; files = "www/private"; PASSWORD'], "/private/"),
    (['path = "/admin"; files = "./www//private/"; VPN'], "/private/"),
    (['path = "/private"; PASSWORD', 'path = "/all"; files = "www";'], "/all/private"),
    (['path = "/private"; BLOCK', 'path = "/all"; files = "www"; PUBLIC'], "/all/private"),
    (['path = "/private"; PASSWORD', 'path = "/deep"; files = "www/private/deep";'], "/deep/"),
    (['path = "/notes/pay.txt"; PASSWORD', 'path = "/n"; files = "www/notes";'], "/n/pay.txt"),
    (['path_prefix = "/notes/pay"; PASSWORD', 'path = "/n"; files = "www/notes";'], "/n/pay"),
    (['match = { path = "/notes/pay.txt"; }; PASSWORD', 'path = "/n"; files = "www/notes";'], "/n/pay.txt"),
    (['match = { path = ["/private", "/notes/pay.txt"]; }; PASSWORD', 'path = "/n"; files = "www/notes";'],
     "/n/pay.txt"),
    (['match = { path = ["/notes/pay.txt", "/private"]; }; PASSWORD', 'path = "/n"; files = "www/notes";'],
     "/n/pay.txt"),
    (['path = "/a%20b"; PASSWORD', 'path = "/all"; files = "www";'], "/all/a%20b"),
    (['path = "/admin"; files = "www/a b"; PASSWORD'], "/a%20b/"),
    (['path = "/admin"; files = "www/private"; PASSWORD', 'path = "/private"; exact = true; BLOCK'], "/private/"),
])
def test_overlapping_folders_of_one_site_are_refused(lab, entries, target):
    doors = lab.refusals(OPEN + paths(*entries))
    assert len(doors) == 1
    assert re.search(rf"example.test:\d+{target.rstrip('/')}\b.* past the access rule", doors[0].text)


@pytest.mark.parametrize("guarded", [OPEN + paths(ENTRIES[0]), 'SITE files = "www/private"; PASSWORD',
                                     OPEN + paths('path = "/private/*"; PASSWORD')])
def test_another_site_that_includes_a_protected_folder_is_reported_unless_it_is_public(lab, guarded):
    other = 'host = "b.example.test"; files = "www";'
    door, = lab.load(guarded, other)
    assert "b.example.test" in door.text and "public = true" in door.text and lab.replay(door).status in (200, 301)
    assert lab.load(guarded, other + "PUBLIC") == [] == lab.load(guarded, other + "PASSWORD")


def test_a_folder_under_a_secret_path_is_not_reported(lab, monkeypatch):
    monkeypatch.setenv("TOKEN", "/" + "hunter2" * 4)
    checked = lab.check(OPEN + paths(ENTRIES[0], 'path = ${TOKEN}; files = "www";'))
    assert checked.returncode == 0 and "hunter2" not in checked.stderr


def test_the_advice_for_overlapping_folders_works(lab):
    admin = 'path = "/admin"; files = "www/private"; PASSWORD'
    target = re.search(r"or give (\S+) the same rule", lab.refusals(OPEN + paths(admin))[0].text)[1]
    lab.load_quietly(OPEN + paths(admin, f'path = "{target}"; PASSWORD'))
    assert lab.statuses("/private/a.txt /admin/a.txt") == [401, 401]


# --- false alarms ---

@pytest.mark.parametrize("rule, public", [("", ""), ("PASSWORD", ""), ("PASSWORD", "PUBLIC"), ("VPN", "PUBLIC")])
def test_the_usual_application_has_no_alarm_or_refusal(lab, rule, public):
    lab.load_quietly('host = "b.example.test"; files = "www2";',
                     f'SITE files = {{ root = "www"; fallback = "/index.html"; }}; {rule}' + paths(
                         'path = "/api"; APP',
                         f'path = "/assets"; files = {{ root = "www/assets"; max_age = "365d"; }}; {public}',
                         f'path = "/downloads"; files = {{ root = "www/downloads"; listing = true; }}; {public}'))
    assert lab.statuses("/ /orders/7 /team/ /api/a /assets/a.js /downloads/", BOB, INSIDER) == [200] * 6
    assert not public or lab.statuses("/assets/a.js /downloads/") == [200] * 2


@pytest.mark.parametrize("sites, targets", [
    ([OPEN + paths('path = "/api"; APP PASSWORD')], "/ /orders /pub/"),
    ([OPEN + paths('path = "/admin"; files = "www2"; PASSWORD')], "/ /orders /private/a.txt"),
    ([OPEN + paths('path = "/private/"; PASSWORD')], "/ /orders"),
    ([OPEN + paths('path = "/two"; files = "www2";', ENTRIES[0])], "/two/ /two/private/a.txt"),
    ([OPEN + paths('path = "/index.html"; redirect = { path = "/"; };')], "/ /orders"),
    ([OPEN + paths('match = { path_regex = "[.](php|bak)$"; }; BLOCK', 'path = "/a"; files = "www/assets";')],
     "/ /orders /a/a.js"),
    ([OPEN + paths('match = { method = "POST"; }; APP PASSWORD')], "/ /orders /pub/"),
    ([f"{OPEN} PASSWORD" + paths('match = { path_regex = "[.]js$"; }; PUBLIC')], "/pub/app.js"),
    ([f"{OPEN} PASSWORD" + paths('path = "/login"; rewrite = { path = "/login.html"; }; PUBLIC')], "/login"),
    ([f"{OPEN} PASSWORD" + paths('match = { path = "/open.txt"; }; files = "www"; PUBLIC')], "/open.txt"),
    ([f"{OPEN} PASSWORD" + paths('path = "/two"; files = { root = "www2"; fallback = "/index.html"; }; PUBLIC')],
     "/two/ /two/orders"),
    ([OPEN + paths(OWN_FOLDER[0], 'path = "/sample"; rewrite = { path = "/private/a.txt"; };')], "/sample"),
    ([f'{OPEN} path = "/m"; PASSWORD' + paths('path = "/m/login"; rewrite = { path = "/login.html"; }; PUBLIC')],
     "/m/login"),
    ([OPEN + paths('path = "/pub"; files = "www2"; PASSWORD', V1)], "/v1/pub/a.txt"),
    (["SITE APP PASSWORD" + paths(f'path = "/help"; {WWW} PUBLIC')], "/help/ /help/orders /help/pub/"),
    (["SITE BLOCK" + paths(f'path = "/help"; {WWW}')], "/help/ /help/orders /help/pub/"),
    ([OPEN, 'host = "staging.example.test"; files = "www"; PASSWORD'], "/ /orders"),
    ([OPEN, 'host = "*.example.test"; files = "www2"; PASSWORD'], "/ /orders /pub/"),
    (['SITE files = "www/pub";', 'host = "b.example.test"; files = "www"; PASSWORD'], "/a.txt"),
])
def test_ordinary_sites_have_no_alarm_or_refusal(lab, sites, targets):
    lab.load_quietly(*sites)
    assert set(lab.statuses(targets)) == {200}


def test_a_protected_part_of_an_application_has_its_deep_links(lab):
    lab.load_quietly(OPEN + paths('path = "/admin"; PASSWORD'))
    assert lab.get("/admin/users").status == 401 and lab.get("/admin/users", BOB).text == "home"


def test_a_rewrite_into_a_protected_folder_is_refused_and_explained(lab):
    lab.load(*LAYOUTS["mounted"][0])
    assert lab.get("/m/v1/private/a.txt").status == 403
    wait_until(lambda: "request that path through its own route" in lab.daemon.ask("show failures"), 10, "the advice")
