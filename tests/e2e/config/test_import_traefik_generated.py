"""Generated Traefik files beside real Traefik: an import with exit status 0 must behave like the original.

AEGISLB_SEEDS=N runs N seeds, and AEGISLB_SEEDS=A-B those from A to B.
"""

import contextlib
import http.client
import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.actors import AEGISCTL
from harness.cases import traefik_options
from harness.cases.traefik_generator import USER, Site
from harness.lab import wait_until
from harness.labs.mtls_lab import Daemon
from harness.labs.traefik_lab import needs_traefik, traefik
from harness.peers.visitor import World, observe

FIRST, _, LAST = os.environ.get("AEGISLB_SEEDS", "12").rpartition("-")
SEEDS = range(int(FIRST or 1), int(LAST) + 1)
BATCH, API = 25, 11999
RESPELLINGS = [(">x-user", " forged$", " None"),
               (">x-forwarded-proto", "^ws", "http"), ("<www-authenticate", ', charset="UTF-8"', ""),
               ("<set-cookie", "lb=[^;]+", "lb="), ("<access-control-allow-methods", " ", "")]
QUIET = {"checkNewVersion": False, "sendAnonymousUsage": False}
PROVIDERS = {"file": {"directory": "dynamic"}}


@pytest.fixture(scope="module")
def world(network, tmp_path_factory):
    with contextlib.closing(World(tmp_path_factory.mktemp("world"))) as world:
        (world.folder / "users").write_text(USER + "\n")
        yield world


def run_import(site, folder):
    (folder / "dynamic").mkdir(exist_ok=True)
    files = {folder / f"{site.name}.yml": {"entryPoints": site.entry_points, "providers": PROVIDERS},
             folder / "dynamic" / f"{site.name}.yml": site.dynamic()}
    for path, tree in files.items():
        path.write_text(json.dumps(tree, indent=1))
    return subprocess.run([AEGISCTL, "import", "traefik", *files], capture_output=True, text=True, timeout=120)


def spread(world, visit):
    """Returns the servers that respond to a client that keeps its cookie."""
    cookie, servers = [], []
    for _ in range(visit.count):
        seen = observe(world, visit, cookie)
        servers.append(seen.get("server", str(seen["status"])))
        cookie = [("Cookie", seen["<set-cookie"].split(";")[0])] if "<set-cookie" in seen else cookie
    return {"status": 1, "servers": len(set(servers)) if cookie else sorted(servers)}


def comparable(seen, visit):
    """Removes the differences that the manual lists for every import."""
    if seen["status"] in (0, 404, 431) and "<x-server" not in seen:
        return {"status": "not served"}
    if visit.method == "HEAD" and seen["status"] in (307, 308):
        seen = seen | {"status": {307: 302, 308: 301}[seen["status"]]}
    ignored = {"<date", "<connection", "<content-length", "<transfer-encoding", "<vary", ">connection",
               ">content-length",
               ">x-request-id", ">x-forwarded-server", ">x-forwarded-client-subject", ">x-forwarded-client-fingerprint"}
    if "<x-server" not in seen:  # the proxy's own page
        ignored |= {"<content-type", "<x-content-type-options", "<cache-control", "<retry-after", "<x-retry-in"}
    if not seen.get("<access-control-allow-origin"):
        ignored |= {key for key in seen if key.startswith("<access-control-")}
    if is_error_page := seen.get("<x-path", "").startswith("/error/"):
        ignored |= {key for key in seen if key.startswith(">")} | {"<www-authenticate", "<retry-after"}
    seen = {key: value for key, value in seen.items() if key not in ignored}
    for key, pattern, replacement in RESPELLINGS:
        if key in seen:
            seen[key] = re.sub(pattern, replacement, seen[key])
    seen.setdefault(">accept-encoding", "gzip")
    if seen["status"] in (500, 502, 503) and (is_error_page or "<x-server" not in seen):
        seen = {key: re.sub("/error/50.", "/error/5xx", str(value)) for key, value in seen.items()} | {"status": "5xx"}
    return seen


def differences(site, ours, theirs):
    listed = {">x-real-ip"} if "ipStrategy" in str(site.http["middlewares"]) else set()
    has_identity = "authResponseHeaders" in str(site.http["middlewares"])
    for visit, a, b in zip(site.visits, ours, theirs, strict=True):
        a, b = comparable(a, visit), comparable(b, visit)
        keys = {key for key in a.keys() | b.keys() if a.get(key) != b.get(key)} - listed
        if has_identity and (a.get(">x-b"), b.get(">x-b")) == (None, "client"):
            keys.remove(">x-b")  # a login of another router sets it for the same servers
        if a["status"] == b["status"] == 101:  # aegislb also sets the configured headers on this response
            keys = {key for key in keys if key in b or not key.startswith("<")}
        if keys:
            keys = sorted({"status"} if "status" in keys else keys)
            shown = "; ".join(f"{key}: aegislb {a.get(key)!r:.150}, Traefik {b.get(key)!r:.150}" for key in keys)
            yield f"seed {site.seed}: {shown} | {re.sub('x{99,}', 'x...', str(visit))}"


def visit_all(world, site):
    return [spread(world, visit) if visit.count else observe(world, visit) for visit in site.visits]


def with_traefik(world, sites, folder):
    points = {name: point for site in sites for name, point in site.entry_points.items()}
    static = {"global": QUIET, "api": {}, "providers": PROVIDERS,
              "entryPoints": points | {"api": {"address": f"127.0.0.1:{API}"}}}
    ready = {"http": {"routers": {"api": {"rule": "Host(`api`)", "service": "api@internal", "entryPoints": ["api"]}}}}
    (folder / "dynamic/api.yml").write_text(json.dumps(ready))
    (folder / "traefik.yml").write_text(json.dumps(static))
    with traefik(folder, {"http": API}, "--configFile=traefik.yml", ready=["api/api/version"]):
        def has_checked():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", API, timeout=60)) as api:
                api.request("GET", "/api/rawdata", headers={"Host": "api"})
                raw = json.load(api.getresponse())
            return not any(state == "UP" and is_sick(world, url, service["loadBalancer"])
                           for service in raw["services"].values() for url,
                           state in service.get("serverStatus", {}).items())
        wait_until(has_checked, 60, "Traefik's first checks")
        with ThreadPoolExecutor(4) as pool:
            return list(pool.map(lambda site: visit_all(world, site), sites))


def is_sick(world, url, balancer):
    return "healthCheck" in balancer and balancer["healthCheck"].get("port",
                                                                     int(url.split(":")[2])) == world.ports["sick"]


@needs_traefik
@pytest.mark.parametrize("first", SEEDS[::BATCH])
def test_generated_files_behave_as_in_traefik(world, tmp_path, first):
    sites = [Site(seed, world) for seed in range(first, min(first + BATCH, SEEDS.stop))]
    results = {site: run_import(site, tmp_path) for site in sites}
    for site, result in results.items():
        assert result.returncode == 0 or ": differs: " in result.stderr, result.stderr
        if result.returncode:
            print(f"seed {site.seed}: exit status 1:", *re.findall("differs: (.*)", result.stderr))
            (tmp_path / "dynamic" / f"{site.name}.yml").rename(tmp_path / f"{site.name}.different.yml")
    sites = [site for site in sites if results[site].returncode == 0]
    found = []
    for site, theirs in zip(sites, with_traefik(world, sites, tmp_path), strict=True):
        text = re.sub(r"(?m)^(user|group) *= .*", "", results[site].stdout)
        with Daemon(tmp_path, site.name).running(text) as lb:
            wait_until(lambda: "INI" not in lb.ask("show stat"), 60, "the first checks")
            found += differences(site, visit_all(world, site), theirs)
    print(f"compared {len(sites)} of {len(results)} seeds, {sum(len(site.visits) for site in sites)} visits")
    assert not found, "\n".join(found)
    assert len(sites) >= len(results) // 4, "too few imports have exit status 0 for a comparison"


# --- every accepted option is accounted for ---

TOP = Path(os.environ.get("AEGISLB_SOURCE") or Path(__file__).parents[3])
# The functions that read a key without refusing it, and the tables of keys that are passed to them.
READER = re.compile(r"""\b(?:traefik_(?:string|data|flag|number|ms|list|section|entry|note|unnecessary|tls|status)
    |copy_(?:string|list|path)|section_copy_\w+|count_of|check_depth|add_names|read_trusted|plain_part|server_key\(b,
    |node_find|enabled|read_statuses)
    \(?\s*[^,;"]+,\s*(?:arena_printf\([^,]+,\s*)?(?:HEALTH|COOKIE)?\s*"([^"]+)"\s*[,)]""", re.X)
TABLE = re.compile(r"(?s)\b(?:left_out|pauses|pooling|strategies|types|options)\[\] = \{(.*?)\};")


def spelling(key):
    return re.sub(r"\[.*?\]|%s", "", key).strip(".").lower()


def accepted_options():
    sources = [*TOP.glob("lib/traefik/*.c"), *TOP.glob("src/ctl/import/traefik/*.c")]
    text = "".join(path.read_text() for path in sources)
    keys = READER.findall(text)
    for table in TABLE.findall(text):
        keys += re.findall(r'\{"([^"]+)"' if "{" in table else r'"([^"]+)"', table)
    return {spelling(key) for key in keys} - {""}


def paths(tree, prefix=""):
    if isinstance(tree, (dict, list)) and tree:
        for key, value in tree.items() if isinstance(tree, dict) else ((None, item) for item in tree):
            yield from paths(value, f"{prefix}.{key}" if key else prefix)
    else:
        yield prefix.lower() + "."


def test_every_accepted_option_is_compared_or_listed(world, tmp_path):
    """An option is compared if it occurs in one of the first 200 seeds, and that seed's import has exit status 0."""
    accepted, listed = accepted_options(), {spelling(key) for key in traefik_options.NOT_COMPARED}
    assert len(accepted) > 200 and not listed - accepted, "the list, or the search of the sources, is out of date"
    missing = accepted - listed
    for site in (Site(seed, world) for seed in range(1, 201)):
        used = " ".join(paths(site.dynamic() | {"entryPoints": site.entry_points}))
        if (found := {key for key in missing if f".{key}." in used}) and run_import(site, tmp_path).returncode == 0:
            missing -= found
    assert not missing, " ".join(sorted(missing))
