"""Folders in a cluster, and the commands for servers on a folder's backend."""

import shutil

import pytest

from harness import release
from harness.actors import AEGISLB
from harness.lab import wait_until
from harness.labs.cluster import shared_lab
from harness.labs.files_lab import MODIFIED, Client, folder_node, folder_nodes, make_folder, route  # noqa: F401
from harness.labs.files_lab import write_tree
from harness.peers.threaded_server import CallbackServer
from harness.town import VIP


@pytest.fixture
def pair(towns):
    """Each node's index.html has the node's name. Only nodes that share a VIP forward to each other."""
    with folder_nodes(towns, 2) as nodes:
        for node in nodes:
            (node.www / "index.html").write_text(node.name)
            node.changes["more"] = f'vips = ( {{ address = "{VIP}/24"; interface = "eth0"; }} );'
        yield nodes


def test_a_missing_folder_is_forwarded_and_a_missing_file_is_not(pair):
    first, second = pair
    (second.www / "extra").write_text("extra")
    first.town.start()
    assert [first.get(), first.get("/extra")] == [first.name, 404]
    shutil.rmtree(first.www)
    wait_until(lambda: first.get() == second.name, 30, "forwarding")
    first.await_problem(str(first.www), "the folder does not exist")
    assert [first.get("/extra"), first.get("/none")] == ["extra", 404]
    with first.download():
        make_folder(first.www, first.name)
        wait_until(lambda: first.get() == first.name, 30, "the node's own folder")
    assert first.get("/extra") == 404


def test_only_the_listed_nodes_need_the_folder(pair):
    first, second = pair
    first.town.start(routes=route(second.www, keys=f'nodes = ["{second.name}"];'))
    wait_until(lambda: first.get() == second.name, 30, "forwarding")
    assert first.helpers() == [] and not [p for p in first.problems().values() if "folder" in p["text"]]


def test_a_member_of_the_latest_release_forwards_to_a_folder(pair):
    old, new = pair
    old.install(release.built_tree())
    old.changes["routes"] = ', { host = "old.example"; respond = { body = "old"; }; }'
    old.town.start()
    visitor = Client(VIP)
    old.town.wait_owner(seconds=60)
    for owner in (new, old):
        if not owner.holds():
            owner.move(VIP, owner.name)
        wait_until(lambda: [visitor.get(), visitor.get(name="old")] == [new.name, "old"], 30, "both sites")
    new.ask(f"set server {next(iter(new.servers()))} state maint")
    wait_until(lambda: visitor.get() in (404, 503), 30, "the end of forwarding")
    assert visitor.get(name="old") == "old"


@pytest.mark.real_root
def test_apply_adds_a_folder_and_rolls_back_a_typo(tmp_path):
    def web(folder):
        return shared_lab.web(f'{{ host = "static.example.org"; files = "{folder}"; }}')

    with shared_lab.Cluster(tmp_path, 2) as cluster:
        shutil.copy(f"{AEGISLB}-files", tmp_path / "bin")
        nodes = cluster.start(2)
        for node in nodes:
            make_folder(node.path("/var/www"), node.name)
        cluster.must_apply(web("/var/www"))
        cluster.settle()
        assert [node.get("static") for node in nodes] == [(200, node.name) for node in nodes]
        status, output = nodes[0].apply(web("/var/wwww"))
        assert status == 1 and "static.example.org" in output, output
        cluster.settle()
        for node in nodes:
            wait_until(lambda: node.get("static") == (200, node.name), 30, "the earlier folder")


def test_a_folder_that_only_redirects_gets_no_test_request(node):
    """The test of a broken application shows when the request would have come."""
    make_folder(node.www / "docs")
    node.install_probe()
    with CallbackServer(node.town.machine(node.name), "127.0.0.1", 0, lambda *_: (400, {}, b"")) as app:
        node.start(routes=route(node.www) + f', {{ host = "app.example"; servers = ["127.0.0.1:{app.port}"]; }}')
        assert [node.get("/docs", name) for name in ["www"] * 30 + ["app"] * 10] == [301] * 30 + [400] * 10
        wait_until(lambda: "host_broken" in node.problems(), 30, "the test of the application")
    assert node.attempt("has_served", 30) == "ok"


def test_commands_change_the_state_of_a_folder_but_not_its_server(node):
    folder = make_folder(node.folder / ("a long name, with spaces" * 8))
    (server,) = node.start(routes=route(folder)).servers()
    assert "folder" in node.ask(f"add server {server}2 127.0.0.1:9")
    assert "folder" in node.ask(f"set server {server} addr 127.0.0.1 port 9")
    for state in ("drain", "maint"):
        assert node.ask(f"set server {server} state {state}").strip() == ""
        wait_until(lambda: node.get() == 503, what=state)
    assert "folder" in node.ask(f"del server {server}")
    node.end()
    assert node.start().get() == 503
    node.upgrade()
    assert node.get() == 503 and "admin maint" in node.ask("show health")
    node.ask(f"set server {server} state ready")
    wait_until(lambda: node.get() == "hello", what="the folder")


def test_a_server_that_was_added_to_a_site_does_not_join_its_folder(node):
    (server,) = node.start(routes=', { host = "www.example"; servers = ["127.0.0.1:9"]; }').servers()
    backend = server.partition("/")[0]
    node.ask(f"add server {backend}/added 127.0.0.1:10")
    node.ask(f"set server {backend}/added state ready")
    assert len(node.servers()) == 2
    node.reload(routes=route(node.www))
    wait_until(lambda: list(node.servers()) == [f"{backend}/files"], what="the folder alone")
    node.end()
    assert list(node.start().servers()) == [f"{backend}/files"] and node.get() == "hello"


def test_copies_with_different_dates_have_the_same_tags(pair):
    tags = []
    for days, node in enumerate(pair):
        write_tree(node.www, {"page.html": "page", "app.js": "script"}, MODIFIED + 86400 * days)
    pair[0].town.start()
    for node in pair:
        with node.request("/page") as page, node.request("/app.js") as script:
            tags.append((page.headers["ETag"], script.headers["ETag"]))
    assert tags[0] == tags[1] and len(set(tags[0]) - {None}) == 2


@pytest.mark.parametrize("path, advice", [("/none", "there is no such file"), ("/absolute", "link is absolute"),
                                          ("/own", "chmod -R o+rX"), ("/empty/", "no index.html")])
def test_diagnose_names_the_real_cause_for_a_path(node, path, advice):
    write_tree(node.www, {"own": "", "empty/": "", "404.html": "lost"})
    (node.www / "own").chmod(0o600)
    (node.www / "absolute").symlink_to(node.www / "index.html")
    assert node.start().get(path) in (403, 404)
    report = node.ask(f"diagnose www.example{path}")
    print(report)
    assert advice in report and "application" not in report
    assert not [p for p in node.problems().values() if p["severity"] != "notice"]


def test_diagnose_names_a_missing_fallback_once(node):
    node.start(routes=f', {{ host = "www.example"; files = {{ root = "{node.www}"; fallback = "/typo.html"; }}; }}')
    assert node.get("/orders") == 404
    wait_until(lambda: "fallback" in node.ask("show failures"), what="the failure")
    assert node.ask("diagnose www.example/orders").count("correct files.fallback") == 1
