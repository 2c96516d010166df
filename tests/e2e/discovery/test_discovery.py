"""Services that announce themselves: containers that come and go, told of by a Docker Engine of the test's own."""

import contextlib
import json
import re
import socket
import threading
import time

import pytest

from harness.lab import SANITIZED, SLOW, free_port, wait_until
from harness.labs.discovery_lab import NO_DNS, Discovering, node  # noqa: F401
from harness.peers.docker_mock import Docker, container


@pytest.fixture
def docker(tmp_path):
    return Docker(tmp_path / "docker.sock")


def test_container_is_served_as_long_as_it_is_there(node, docker):
    node.begin()
    assert node.get("a.example") == 404 and node.get("file.example") == "file"
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`) || Host(`b.example`)")
    node.wait("a.example", "web")
    assert node.get("b.example", "/x") == "web" and node.get("file.example") == "file"
    assert "a.example -> docker:web: web 127.0.0.1:" in node.show()
    assert "pattern  a.example (from containers: see" in node.ctl("explain", "a.example").stdout
    assert "route from containers: see" in node.ctl("diagnose", "a.example").stdout
    assert "route at line" in node.ctl("diagnose", "file.example").stdout
    docker.go("web")
    node.wait("a.example", 503)
    assert re.search(r"docker:web/web is added .*by container discovery", node.said())
    wait_until(lambda: "none has the label traefik.enable=true" in node.show(), what="a word on what is needed")


def test_what_comes_together_is_taken_up_together_and_no_change_is_none(node, docker):
    node.begin()
    docker.come("first", node.page("first"), http__routers__r__rule="Host(`first.example`)")
    node.wait("first.example", "first")
    before, port = wait_until(node.reloads, what="the log to tell of it"), node.page("many")
    for i in range(10):
        docker.come(f"c{i}", port, http__routers__r__rule=f"Host(`c{i}.example`)")
    node.wait("c9.example", "many")
    assert {node.get(f"c{i}.example") for i in range(10)} == {"many"}
    wait_until(lambda: node.reloads() > before, what="the log to tell of it")
    assert node.reloads() == before + 1
    asked = len(docker.asked)
    docker.event("container", "start", "unrelated")
    wait_until(lambda: len(docker.asked) > asked, what="another look")
    docker.come("last", port, http__routers__r__rule="Host(`last.example`)")
    node.wait("last.example", "many")
    wait_until(lambda: node.reloads() > before + 1, what="the log to tell of it")
    assert node.reloads() == before + 2


def test_containers_that_change_all_the_time_bring_no_reload_all_the_time(node, docker):
    node.begin()
    port = node.page("web")
    docker.come("web", port, http__routers__r__rule="Host(`a.example`)")
    node.wait("a.example", "web")
    before, start = node.reloads(), time.monotonic()
    while time.monotonic() < start + 6:
        docker.come("web", port, http__routers__r__rule=f"Host(`a{time.monotonic_ns()}.example`)")
        time.sleep(0.1)
    assert 1 <= node.reloads() - before <= (time.monotonic() - start) / 2 + 1


def test_docker_may_be_away(node, tmp_path):
    node.begin()
    assert "docker.sock\": No such file or directory; discovery starts when Docker is available" in node.said()
    assert node.get("file.example") == "file"
    docker = Docker(tmp_path / "docker.sock")
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.wait("a.example", "web")

    docker.end()
    wait_until(lambda: "serving the last known containers" in node.show(), what="Docker to be missed")
    assert node.get("a.example") == "web"
    known = node.folder / "state" / "discovered.conf"
    wait_until(lambda: known.exists() and "a.example" in known.read_text(), what="the disk")
    node.process.kill()
    node.process.wait()
    node.begin()
    assert node.get("a.example") == 503, "a restart keeps the route, but not the address"

    del docker.containers["web"]
    docker.begin()
    node.wait("a.example", 404)


def test_docker_that_comes_back_is_asked_at_once(node, docker):
    """Its containers may have one another's addresses by then, and show what another one's password guards."""
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    node.wait("a.example", "web")
    docker.end()
    docker.containers.clear()
    time.sleep(8)
    docker.begin()
    wait_until(lambda: node.get("a.example") == 503, 4, "the change")


def test_a_route_that_overrides_the_guard_of_a_label_is_reported(node, docker):
    docker.come("vnc", node.page("desktop"), http__routers__r__rule="Host(`vnc.example`)",
                http__routers__r__middlewares="vpn", http__middlewares__vpn__ipallowlist__sourcerange="100.64.0.0/10")
    text, route = node.conf.read_text(), 'routes = ( { host = "vnc.example"; backend = "docker:vnc"; %s },'
    node.conf.write_text(text.replace("routes = (", route % 'allow = ["127.0.0.0/8"];'))
    node.begin()
    node.wait("vnc.example", "desktop")
    [problem] = node.problems("guard_overridden").values()
    assert problem["subject"] == "vnc.example" and "container vnc" in problem["text"]
    assert "make one ready" not in node.said()
    for setting in 'allow = ["100.64.0.0/10"];', "public = true;":
        node.conf.write_text(text.replace("routes = (", route % setting))
        assert node.ctl("reload").returncode == 0 and not node.problems("guard_overridden")


def test_a_published_port_that_bypasses_an_access_rule_is_reported(node, docker):
    def come(name, middleware, *addresses, port=80):
        docker.come(name, 80, **{f"http__routers__{name}__rule": f"Host(`{name}.example`)",
                                 f"http__routers__{name}__middlewares": middleware},
                    http__middlewares__vpn__ipallowlist__sourcerange="100.64.0.0/10")
        docker.containers[name]["Ports"] += [
            {"IP": ip, "PrivatePort": port, "PublicPort": 8000 + len(name), "Type": "tcp"} for ip in addresses]
    node.conf.write_text(node.conf.read_text() + """middleware = ( { name = "zip"; compress = true; },
        { name = "sso"; forward_auth = { url = "http://127.0.0.1:9/"; }; } );""")
    come("all", "vpn", "0.0.0.0", "::")
    come("login", "sso@file", "127.0.0.1", "::")
    come("public", "vpn", "203.0.113.5")
    come("private", "vpn", "127.0.0.1", "::1", "10.0.0.2", "100.64.0.1")
    come("open", "zip@file", "0.0.0.0")
    come("other", "vpn", "0.0.0.0", port=81)
    node.begin()
    node.wait("all.example", 403)
    found = node.problems("container_exposed")
    assert sorted(found) == ["all", "login", "public"] and "published on 203.0.113.5," in found["public"]["text"]
    assert (found["all"]["severity"], found["all"]["text"]) == ("warning", (
        "port 8003 is published on all addresses, so clients can bypass the login or address list; "
        'in Compose, write ports: ["127.0.0.1:8003:80"]'))
    docker.come("all", 80, http__routers__all__rule="Host(`all.example`)", http__routers__all__middlewares="vpn",
                http__middlewares__vpn__ipallowlist__sourcerange="100.64.0.0/10")
    wait_until(lambda: sorted(node.problems("container_exposed")) == ["login", "public"])


def test_labels_harm_nobody_but_who_wrote_them(node, docker):
    port = node.page("good")
    docker.come("a", port, http__routers__r__rule='Host(`a.example"; }; }; evil = { x = "`)')
    docker.come("b", port, http__routers__r__rule="Host(`file.example`)")
    docker.come("c", port, http__routers__r__rule="Host(`c.example`)", http__routers__r__middlewares="auth")
    docker.come("d", port, http__routers__r__rule="(" * 5000)
    docker.come("e", port, http__routers__r__rule="Host(`e.example`)", http__services__e__loadbalancer__server__port="0x50\n")
    docker.come("good", port, http__routers__r__rule="Host(`good.example`) && PathPrefix(`/api`)")
    node.begin()
    node.wait("good.example", "good", "/api/x")
    assert node.get("good.example") == 404 and node.get("c.example") == 503
    assert node.get("file.example") == "file"
    shown = node.show()
    for line in (r"^a: router r: host = .* is invalid",
                 r"^file\.example -> docker:b: overridden by the configuration file",
                 r"^c: traefik\.http\.routers\.r\.middlewares: found \"auth\"; expected a usable middleware",
                 r"^d: traefik\.http\.routers\.r\.rule: found \"\(\(",
                 r"^e: traefik\.http\.services\.e\.loadbalancer\.server\.port: found \"0x50\\x0a\"; expected an integer"):
        assert re.search(line, shown, re.M), (line, shown)
    assert node.ctl("reload").returncode == 0


def test_a_container_that_is_the_listener_itself_is_no_server(node, docker):
    docker.come("loop", node.port, http__routers__r__rule="Host(`loop.example`)")
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    node.wait("a.example", "web")
    assert node.get("loop.example") == 503
    assert 'a server of "docker:loop" is listener "websecure" itself' in node.said()


def test_what_a_passed_over_router_guards_is_open_to_nobody(node, docker):
    docker.come("shop", node.page("shop"), http__routers__app__rule="Host(`shop.example`)",
                http__routers__admin__rule="Host(`shop.example`) && PathPrefix(`/admin`)", http__routers__admin__middlewares="auth",
                http__routers__block__rule="Host(`shop.example`) && PathPrefix(`/metrics`)", http__routers__block__service="noop@internal",
                http__routers__odd__rule="Host(`shop.example`) && Path(`/odd`)", http__routers__odd__middlewares="auth",
                http__routers__mine__rule="Host(`file.example`) || Host(`shop.example`) && PathPrefix(`/mine`)",
                http__routers__mine__middlewares="auth")
    node.conf.write_text(node.conf.read_text().replace("routes = (", """routes = (
        { host = ["shop.example"]; path = "/mine"; respond = { body = "mine"; }; },"""))
    node.begin()
    node.wait("shop.example", "shop")
    assert [node.get("shop.example", path) for path in ("/admin", "/admin/x", "/admin.php", "//admin", "/odd")] == [503] * 5
    assert node.get("shop.example", "/metrics") == 418
    assert node.get("shop.example", "/adm") == "shop" and node.get("file.example") == "file"
    assert node.get("shop.example", "/mine/x") == "mine" and node.get("shop.example", "/mine.php") == 503
    assert re.search(r"^shop\.example/admin\* -> closed: shop: traefik\.http\.routers\.admin\.middlewares: found \"auth\"", node.show(), re.M)


def test_file_in_the_middle_of_being_edited_is_left_alone(node, docker):
    node.begin()
    node.conf.write_text("half of a")
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.wait("a.example", "web")
    node.write(body="edited")
    docker.come("more", node.page("more"), http__routers__r__rule="Host(`b.example`)")
    node.wait("b.example", "more")
    assert node.get("file.example") == "file"
    assert node.ctl("reload").returncode == 0
    assert node.get("file.example") == "edited" and node.get("a.example") == "web"


def test_a_broken_certificate_keeps_no_container_away(node, docker, authority):
    """Nor a folder that cannot be read any more, as that of root where there is a `user`."""
    folder = node.folder / "certs"
    folder.mkdir()
    (folder / "a.pem").write_text("".join((authority.folder / f"aegis-01.{end}").read_text() for end in ("pem", "key")))
    node.conf.write_text(node.conf.read_text().replace("listeners = (", f"""listeners = (
        {{ name = "tls"; mode = "http"; bind = ["127.0.0.1:{free_port()}"]; tls = {{ certificates = ["{folder}"]; }}; routes = (); }},"""))
    node.begin()
    (folder / "b.pem").write_text("no certificate")
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.wait("a.example", "web")
    folder.rename(folder.with_name("gone"))
    docker.go("web")
    node.wait("a.example", 503)
    assert "certs/a.pem: " in node.ctl("show", "certs").stdout


def test_a_name_without_a_certificate_is_warned_of(node, docker, authority):
    """Traefik got one by itself."""
    pem = node.folder / "a.pem"
    pem.write_text("".join((authority.folder / f"aegis-01.{end}").read_text() for end in ("pem", "key")))
    node.conf.write_text(node.conf.read_text().replace("routes = (", f"""tls = {{ certificates = ["{pem}"]; }}; routes = (""", 1))
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    wait_until(lambda: 'no certificate of this listener covers "a.example"' in node.said(), what="the warning")


def test_a_password_file_that_is_gone_keeps_no_container_away(node, docker):
    users = node.folder / "users"
    users.write_text("ann:$2y$05$" + "a" * 53 + "\n")
    node.conf.write_text(node.conf.read_text().replace("routes = (", f"""routes = (
        {{ host = ["kept.example"]; auth = {{ users = "{users}"; }}; respond = {{ status = 200; }}; }},""", 1))
    node.begin()
    users.rename(users.with_name("gone"))
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.wait("a.example", "web")
    assert node.get("kept.example") == 401


def test_a_change_that_was_refused_is_tried_again_with_the_next(node, docker):
    node.begin()
    # With the two added ones, these fill the table of servers.
    servers = ", ".join(f'"127.0.0.2:{port}"' for port in range(1, 4095))
    node.conf.write_text(f'backends = ( {{ name = "big"; health = "off"; servers = [{servers}]; }} );' + node.conf.read_text())
    assert node.ctl("reload").returncode == 0
    for name in ("big/x", "big/y"):
        assert node.ctl("add", "server", name, "127.0.0.3:1").returncode == 0
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    wait_until(lambda: "refused, nothing changed" in node.said(), what="the refusal")
    for name in ("big/x", "big/y"):
        assert node.ctl("del", "server", name).returncode == 0
    time.sleep(3 * SLOW)  # deleted servers leave the table at a later tick, which nothing reports
    docker.come("other", node.page("other"), http__routers__r__rule="Host(`b.example`)")
    wait_until(lambda: node.get("a.example") == "web" and node.get("b.example") == "other", 10, "both")


def test_what_is_meant_for_one_listener_is_not_served_by_another(node, docker):
    public = free_port()
    text = node.conf.read_text().replace("listeners = (", f"""listeners = (
        {{ name = "public"; mode = "http"; bind = ["127.0.0.1:{public}"]; routes = (); }},""")
    node.conf.write_text(text)
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)", http__routers__r__entrypoints="websecure")
    node.begin()
    node.wait("a.example", "web")
    docker.end()
    node.conf.write_text(text.replace('entrypoint = "websecure"', 'entrypoint = "public"'))
    assert node.ctl("reload").returncode == 0
    node.port = public
    assert node.get("a.example") == 404


def test_state_dir_is_not_needed(node, docker):
    (node.folder / "state").write_text("no folder")
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    node.wait("a.example", "web")
    assert node.ctl("reload").returncode == 0 and node.get("a.example") == "web"
    docker.go("web")
    node.wait("a.example", 503)


def test_container_changes_that_cannot_be_applied_are_a_problem(node, docker):
    """Each unanswered request holds a configuration, until the limit refuses the next one."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(60)
        docker.come("slow", server.getsockname()[1], http__routers__r__rule="Host(`slow.example`)")
        node.begin()
        wait_until(lambda: "docker:slow" in node.ctl("show", "stat").stdout, what="the first container")
        for number in range(254):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", node.port)))
            client.sendall(b"GET / HTTP/1.1\r\nHost: slow.example\r\nUser-Agent: visitor\r\n\r\n")
            received = b""
            while b"visitor" not in received:
                with contextlib.suppress(ConnectionResetError):  # a health check
                    received = stack.enter_context(server.accept()[0]).recv(4096)
            assert (node.ctl("reload").returncode == 0) == (number < 253)
        docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
        wait_until(lambda: node.problems("discovery_failed"), what="the problem")
    wait_until(lambda: node.ctl("reload").returncode == 0, what="the requests to end")
    node.wait("a.example", "web")
    assert not node.problems("discovery_failed")


def test_reloads_and_an_upgrade_fail_no_request_to_a_container(node, docker):
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    node.wait("a.example", "web")
    seen, over = set(), threading.Event()

    def ask():
        while not over.is_set():
            seen.add(node.get("a.example"))

    threads = [threading.Thread(target=ask) for _ in range(3)]
    for t in threads:
        t.start()
    try:
        assert node.ctl("reload").returncode == 0
        docker.come("other", node.page("other"), http__routers__r__rule="Host(`b.example`)")
        node.wait("b.example", "other")
        assert "has taken over" in node.ctl("upgrade").stdout
        docker.go("other")
        node.wait("b.example", 503)
        time.sleep(0.1)
    finally:
        over.set()
        for t in threads:
            t.join()
    assert seen == {"web"}


def test_unreachable_engine_is_a_problem(node, tmp_path):
    node.begin()
    problem = wait_until(lambda: node.problems("discovery_failed").get("n"), what="the problem")
    assert "docker.sock: No such file or directory" in str(problem) and problem["severity"] == "critical"
    assert json.loads(node.ctl("show", "discovery", "json").stdout)["state"] == "failed"
    Docker(tmp_path / "docker.sock")
    wait_until(lambda: not node.problems("discovery_failed"), what="the end of the problem")


def test_show_discovery_json_and_closed_routes(node, docker):
    port = node.page("web")
    docker.come("web", port, http__routers__r__rule="Host(`a.example`) && PathPrefix(`/a`)")
    docker.come("bad", port, http__routers__s__rule="Host(`b.example`)", http__routers__s__middlewares="gone")
    node.begin()
    node.wait("a.example", "web", "/a")
    shown = json.loads(node.ctl("show", "discovery", "json").stdout)
    served, closed = shown.pop("routes")
    assert served == {"listener": "websecure", "host": "a.example", "path": "/a", "match": None, "closed": None,
                      "backend": "docker:web", "servers": [{"name": "web", "address": f"127.0.0.1:{port}"}],
                      "overridden": False}
    assert shown == {"socket": str(docker.path), "state": "connected", "error": None, "pending": False,
                     "skipped": [closed["closed"]]}
    assert list(node.problems("route_closed")) == ["b.example"]


@pytest.mark.parametrize("item", [b"{}", b"[]", b"0", b'{"Id":"a","Ports":[' + b"{}," * 50_000 + b"{}]}", None],
                         ids=["objects", "arrays", "numbers", "long-entries", "one-entry"])
def test_huge_list_takes_bounded_memory(node, docker, item):
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)")
    node.begin()
    node.wait("a.example", "web")
    entry = (item or b"{}") + b","
    items = (entry * (42_000_000 // len(entry)))[:-1]
    docker.list_body = b"[%s]" % items if item else b'[{"Ports":[%s]}]' % items
    docker.event("container", "start", "unrelated")
    wait_until(lambda: ("too long" if item else "too large") in node.show(), 120, "the refusal")
    with open(f"/proc/{node.process.pid}/status") as status:
        assert SANITIZED or int(re.search(r"VmHWM:\s+(\d+)", status.read())[1]) < 300_000
    assert not item or node.get("a.example") == "web"


def hosts(router, count):
    return " || ".join(f"Host(`{router}-{i}.example`)" for i in range(count))


OVERSIZED = {
    "labels": {f"http.middlewares.m.headers.customrequestheaders.X-{i}": "v" for i in range(600)},
    "bytes": {f"http.middlewares.m{i}.headers.customrequestheaders.X": "v" * 16000 for i in range(200)},
    "routes": {f"http.routers.r{i}.rule": hosts(i, 64) for i in range(70)},
    "conditions": {f"http.routers.r{i}.rule": f"({hosts(i, 50)}) && Method(`{'G' * 1000}`)" for i in range(40)},
    "services": {f"http.services.s{i}.loadbalancer.server.port": "1" for i in range(500)},
    "middleware": {"http.middlewares.m.headers.customrequestheaders.X": "v" * 4000,
                   **{f"http.routers.r{i}.rule": hosts(i, 1) for i in range(30)},
                   **{f"http.routers.r{i}.middlewares": ",".join("m" * 30) for i in range(30)}},
}


@pytest.mark.parametrize("kind", OVERSIZED)
def test_oversized_labels_close_only_their_container(node, docker, kind):
    docker.come("big", node.page("big"), http__routers__big__rule="Host(`big.example`)", **OVERSIZED[kind])
    docker.come("web", node.page("web"), http__routers__web__rule="PathPrefix(`/`)", http__routers__web__middlewares="h",
                http__middlewares__h__headers__framedeny="true")
    node.begin()
    wait_until(lambda: node.get("any.example") == "web", 60, "the other container")
    assert node.get("big.example") == 503
    assert re.search(r"^big: (needs )?more than", node.show(), re.M)


def test_urls_in_labels_name_containers(node, docker):
    def compose(name, project, service, address):
        entry = container(name, {"com.docker.compose.project": project, "com.docker.compose.service": service})
        entry["NetworkSettings"]["Networks"]["net"]["IPAddress"] = address
        docker.containers[name] = entry

    port = node.page("page")
    compose("one-auth-1", "one", "auth", "127.0.0.1")
    compose("two-auth-1", "two", "auth", "127.0.0.2")  # nothing listens there
    for name, host in (("one", "auth"), ("two", "auth"), ("neither", "auth"), ("named", "ONE-auth-1")):
        docker.come(name, port, **{f"http.routers.{name}.rule": f"Host(`{name}.test`)",
                                   f"http.routers.{name}.middlewares": name,
                                   f"http.middlewares.{name}.forwardauth.address": f"http://{host}:{port}/"})
        docker.containers[name]["Labels"]["com.docker.compose.project"] = name
    docker.come("url", 1, http__routers__url__rule="Host(`url.test`)",
                http__services__url__loadbalancer__server__url=f"http://one-auth-1:{port}")
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    node.begin()
    node.wait("one.test", "page")
    assert [node.get(f"{name}.test") for name in ("named", "url", "two", "neither")] == ["page", "page", 500, 503]
    assert "both one-auth-1 and two-auth-1 have the name auth" in node.show()
    docker.crash("one-auth-1")
    wait_until(lambda: "container one-auth-1 is not running" in str(node.problems("route_closed")), what="the problem")
    assert [node.get(f"{name}.test") for name in ("one", "named", "url")] == [503] * 3


def test_stopped_container_does_not_hide_a_service_of_its_name(node, docker):
    port, project = node.page("page"), {"com.docker.compose.project": "one"}
    docker.containers["one-auth-1"] = container("one-auth-1", project | {"com.docker.compose.service": "auth"})
    docker.containers["one-auth-1"]["NetworkSettings"]["Networks"]["net"]["IPAddress"] = "127.0.0.1"
    docker.containers["auth"] = container("auth", {}) | {"State": "exited"}
    docker.come("web", port, http__routers__r__rule="Host(`a.example`)", http__routers__r__middlewares="m",
                http__middlewares__m__forwardauth__address=f"http://auth:{port}/")
    docker.containers["web"]["Labels"] |= project
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    node.begin()
    node.wait("a.example", "page")


def test_crash_of_a_removed_container_is_reported_after_an_earlier_sighup(node, docker):
    docker.come("web", node.page("web"), http__routers__web__rule="Host(`web.example`)")
    node.begin()
    node.wait("web.example", "web")
    identifier = docker.containers["web"]["Id"]
    docker.event("container", "kill", identifier, name="web", signal="1")
    docker.crash("web")
    with docker.lock:
        del docker.containers["web"]
    docker.event("container", "destroy", identifier, name="web")
    node.wait("web.example", 503)
    wait_until(lambda: node.problems("container_down"), what="the problem")


def test_url_that_names_nothing_is_a_problem(node, docker):
    docker.come("web", node.page("web"), http__routers__r__rule="Host(`a.example`)", http__routers__r__middlewares="m",
                http__middlewares__m__forwardauth__address="http://auth:80/")
    node.conf.write_text(node.conf.read_text() + NO_DNS)
    node.begin()
    wait_until(lambda: "auth:auth:80" in node.problems("backend_down"), 60, "the problem")


def test_crash_outlasts_a_restart_and_ends_with_the_removal(node, docker):
    def has_backend():
        return "docker:web" in node.ctl("show", "backend").stdout

    for name in ("web", "old"):
        docker.come(name, node.page(name), **{f"http.routers.{name}.rule": f"Host(`{name}.example`)"})
    docker.crash("old")  # was never served
    node.begin()
    node.wait("web.example", "web")
    docker.crash("web")
    node.wait("web.example", 503)
    saved = node.folder / "state" / "discovered.conf"
    wait_until(lambda: saved.exists() and saved.read_text().count('mode = "away"') == 2, what="the saved routes")
    node.process.kill()
    node.process.wait()
    node.begin()
    assert list(wait_until(lambda: node.problems("container_down"), what="the problem")) == ["web"] and has_backend()
    docker.go("web")
    wait_until(lambda: not has_backend(), what="the end of the backend")
    assert not node.problems("container_down")
