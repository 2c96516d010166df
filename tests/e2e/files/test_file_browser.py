"""Chromium runs a single-page application and plays a video from `files`, and shows the folders on the dashboard."""

import base64
import re
import struct
import subprocess
from pathlib import Path

import pytest

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs.dashboard_lab import URL, chromium
from harness.labs.files_lab import MODIFIED, repoint, write_tree

PAGE = '<!doctype html><link rel="icon" href="data:,"><h1></h1><script type="module" src="/assets/app.N.js"></script>'
SCRIPT = """window.go = path => {
    history.pushState(null, "", path);
    document.querySelector("h1").textContent = `release N at ${location.pathname}${location.search}`;
};
go(location.href);"""
# A lossy WebP picture is one key frame of VP8.
PICTURE = """const canvas = Object.assign(document.createElement("canvas"), {width: 64, height: 64});
const pen = canvas.getContext("2d", {alpha: false});
pen.fillStyle = arguments[0];
pen.fillRect(0, 0, 64, 64);
return canvas.toDataURL("image/webp", 0.9).split(",")[1];"""
SEEK = """const [time, done] = arguments, video = document.querySelector("video");
video.onerror = () => done(video.error.message);
video.onseeked = function look() {
    const pen = document.createElement("canvas").getContext("2d");
    pen.drawImage(video, 0, 0);
    const [red, , blue] = pen.getImageData(9, 9, 1, 1).data;
    done([video.currentTime, red > 200 ? "red" : blue > 200 ? "blue" : ""]);
};
video.currentTime = time;"""


class Node(actors.Balancer):
    def write_conf(self, folder):
        self.conf.write_text(f"""node = "lb"; workers = 1; state_dir = "state"; limits = {{ graceful_stop = "0s"; }};
            log = {{ target = "stderr"; access = "{folder}/access.log"; }};
            status = {{ socket = "{self.socket}"; http = {{ bind = ["*:8081"]; allow = ["10.10.10.0/24"]; }}; }};
            listeners = ( {{ name = "web"; mode = "http"; bind = "*:80"; routes = (
                {{ host = "app.test"; files = {{ root = "../current"; fallback = "/index.html"; }};
                   paths = ( {{ path = "/assets"; files = {{ root = "../current/assets"; max_age = "365d"; }}; }} ); }},
                {{ host = "recipe.test"; files = {{ root = "../app/current"; fallback = "/index.html"; }};
                   paths = ( {{ path = "/assets"; files = {{ root = "../app/assets"; max_age = "365d"; }}; }} ); }},
                {{ host = "media.test"; files = "../media"; }},
                {{ host = "absent.test"; files = "../absent"; }} ); }} );""")


@pytest.fixture(scope="module")
def site(network, authority, tmp_path_factory):
    folder = tmp_path_factory.mktemp("browser")
    for n in 1, 2:
        write_tree(folder / str(n), {"index.html": PAGE.replace("N", str(n)),
                                     f"assets/app.{n}.js": SCRIPT.replace("N", str(n))}, MODIFIED + n)
    write_tree(folder / "media", {"index.html": '<video src="film.webm" preload="metadata"></video>'})
    (folder / "current").symlink_to("1")
    with actors.Site(network, authority, folder) as site:
        site.balancer = Node(site)
        yield site


@pytest.fixture(scope="module")
def browser(site):
    with chromium(site.folder) as browser:
        browser.driver.set_script_timeout(60 * SLOW)
        yield browser


def element(identifier, *parts):
    body = b"".join(part.to_bytes(8, "big") if isinstance(part, int) else part for part in parts)
    return bytes.fromhex(identifier) + (1 << 56 | len(body)).to_bytes(8, "big") + body


def webm(pictures):
    """Returns a video with one padded picture per second. Its index is at the end, so a player needs ranges."""
    def start(index_at):
        size = element("E0", element("B0", 64), element("BA", 64))
        track = element("AE", element("D7", 1), element("73C5", 1), element("83", 1), element("86", b"V_VP8"), size)
        return (element("114D9B74", element("4DBB", element("53AB", bytes.fromhex("1C53BB6B")),
                                            element("53AC", index_at))) +
                element("1549A966", element("2AD7B1", 10**6), element("4489", struct.pack(">d", 1000 * len(pictures))))
                + element("1654AE6B", track))
    clusters, index, at = [], [], len(start(0))
    for second, picture in enumerate(pictures):
        frame = picture[picture.index(b"VP8 ") + 8:].ljust(1 << 20, b"\0")
        clusters.append(element("1F43B675", element("E7", 1000 * second), element("A3", b"\x81\0\0\x80", frame)))
        index.append(element("BB", element("B3", 1000 * second), element("B7", element("F7", 1), element("F1", at))))
        at += len(clusters[-1])
    return (element("1A45DFA3", element("4282", b"webm")) +
            element("18538067", start(at), *clusters, element("1C53BB6B", *index)))


def statuses(site, path):
    return [line.partition(" status=")[2][:3] for line in site.balancer.access_log() if f" path={path} " in line]


def test_a_deep_link_follows_a_deploy_and_a_rollback(site, browser):
    for release in "1121":
        repoint(site.folder / "current", release)
        browser.open("http://app.test/users/j.doe?tab=2")
        browser.wait("h1", f"release {release} at /users/j.doe?tab=2")
        assert not browser.errors()
    wait_until(lambda: statuses(site, "/users/j.doe?tab=2") == ["200", "304", "200", "200"], what="revalidations")
    assert statuses(site, "/assets/app.1.js") == ["200"]

    browser.evaluate("go('/orders/7')")
    repoint(site.folder / "current", "2")
    missing = "Promise.all(['/assets/late.1.js', '/late.1.js'].map(url => fetch(url).then(reply => reply.status)))"
    assert browser.evaluate(missing) == [404, 404]
    browser.driver.refresh()
    browser.wait("h1", "release 2 at /orders/7")


def deploy(site, release):
    """Runs the manual's recipe for a build whose files have the same sizes and dates in each release."""
    manual = (Path(__file__).parents[3] / "doc/static-files.md").read_text()
    recipe = re.search(r"(?s)## Deploying.*?```sh\n(.*?)```", manual)[1]
    build = write_tree(site.folder / f"build{release}/dist", {
        "index.html": PAGE.replace("N", release), f"assets/app.{release}.js": SCRIPT.replace("N", release),
        f"assets/lazy.{release}.js": f"export default 'chunk {release}'"})
    subprocess.run(["sh", "-ec", recipe.replace("/srv/app", str(site.folder / "app")).replace("/42", f"/{release}")],
                   cwd=build.parent, check=True)


def test_after_the_manuals_deploy_an_open_tab_loads_its_chunk_and_a_returning_visitor_the_new_page(site, browser):
    deploy(site, "7")
    browser.open("http://recipe.test/")
    browser.wait("h1", "release 7 at /")
    deploy(site, "8")
    assert browser.evaluate("import('/assets/lazy.7.js').then(chunk => chunk.default)") == "chunk 7"
    browser.open("about:blank")
    browser.open("http://recipe.test/")
    browser.wait("h1", "release 8 at /")
    assert not browser.errors()


def test_a_video_can_seek(site, browser):
    browser.open("about:blank")
    red, blue = (base64.b64decode(browser.driver.execute_script(PICTURE, color)) for color in ("red", "blue"))
    write_tree(site.folder / "media", {"film.webm": webm([red] * 15 + [blue] * 5)})
    browser.open("http://media.test/")
    wait_until(lambda: browser.evaluate("document.querySelector('video').readyState") > 1, 30, "the first picture")
    for time, color in (17.5, "blue"), (8.5, "red"):
        wait_until(lambda: browser.driver.execute_async_script(SEEK, time) == [time, color], 30, f"a {color} picture")
    wait_until(lambda: statuses(site, "/film.webm").count("206") > 1, what="several ranges")


def test_the_dashboard_shows_the_folders_and_the_cure_for_an_absent_one(site, browser):
    browser.open(URL)
    browser.wait("#problems", "the folder does not exist")
    browser.wait("#view", "media.test")
    browser.open(URL + "#servers")
    browser.wait("#view", "/current/assets")
    assert not browser.errors()
