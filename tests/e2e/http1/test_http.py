"""Listeners of mode "http": real clients, real servers, and clients that mean ill."""

import asyncio
import hashlib
import http.client
import json
import os
import re
import socket
import threading
import time
import urllib.request

import pytest

from harness.cases import smuggling
from harness.lab import BALANCER, SLOW, assert_within, inside, wait_until
from harness.labs.http1_lab import LISTENER, PORT, TWO, Judge, Web, start, url
from harness.wire import read_all, read_exactly

HASTY = LISTENER.replace('request = "20s"; idle = "20s"', 'request = "3s"; idle = "2s"')


def test_curl_gets_what_nginx_serves(site):
    web = Web(site, "aegis-01")
    start(site)
    data = os.urandom(20_000_000)
    (web.files / "data").write_bytes(data)
    (web.files / "text").write_text("hello " * 10_000)
    assert site.curl(url("/whoami")).startswith("aegis-01 10.10.10.50 10.10.10.50 10.10.10.10:8080 ")
    out = site.folder / "out"
    site.curl(url("/files/data"), "-o", str(out))
    assert hashlib.sha256(out.read_bytes()).digest() == hashlib.sha256(data).digest()
    assert site.curl("--compressed", url("/files/text")) == "hello " * 10_000  # chunked: made while it is sent
    assert "200 20000000" in site.curl("-sI", "-w", "%{http_code} %header{content-length}", url("/files/data"))
    assert site.curl("-r", "5-9", url("/files/data"), "-w", "%{http_code}", "-o", "/dev/null") == "206"
    assert site.curl("-o", "/dev/null", "-w", "%{http_code}", url("/files/none")) == "404"


def test_connections_to_the_server_are_used_again(site):
    Web(site, "aegis-01")
    balancer = start(site, workers=1)
    counts = [int(site.curl(url("/whoami")).split()[-1]) for _ in range(5)]
    assert counts == [1, 2, 3, 4, 5]
    for row in "aegis-01", "BACKEND":
        assert (balancer.stat(row, "connect"), balancer.stat(row, "reuse")) == ("1", "4")


def test_requests_take_turns_between_servers(site):
    Web(site, "aegis-01")
    Web(site, "aegis-02")
    start(site, servers=TWO)
    names = [line.split()[0] for line in site.curl(*[url("/whoami")] * 10).splitlines()]
    assert sorted(names) == ["aegis-01"] * 5 + ["aegis-02"] * 5


def test_dying_server_costs_no_request(site):
    Web(site, "aegis-01")
    second = Web(site, "aegis-02")
    balancer = start(site, servers=TWO, health='type = "tcp"; interval = "10s";')
    site.curl(*[url("/whoami")] * 4)
    second.kill()
    assert site.curl(*[url("/whoami")] * 20).count("aegis-01") == 20
    balancer.wait_log(r"aegis/aegis-02 is DOWN")


def test_what_is_ours_is_answered_here(site):
    start(site)
    status = ("-o", "/dev/null", "-w", "%{http_code} %header{location}")
    assert site.curl(*status, url("/old/x?y=1")) == f"301 https://{BALANCER}/old/x?y=1"
    assert site.curl(*status, "-X", "POST", "-d", "a", url("/old/x")) == f"308 https://{BALANCER}/old/x"
    assert site.curl(url("/robots.txt")) == "User-agent: *\n"
    assert site.curl(url("/near")) == "near\n"
    assert site.curl(*status, url("/far")) == "403 "
    assert site.curl(*status, "--path-as-is", url("/near/../far")) == "403 "
    assert site.curl(*status, url("/whoami"), "-H", "Host: a b") == "400 "
    assert site.curl(*status, "--request-target", "/%2e%2e/x", url("/")) == "400 "
    lines = site.balancer.access_log()
    wait_until(lambda: len(site.balancer.access_log()) >= 8, what="eight lines")
    assert "status=403" in " ".join(site.balancer.access_log()) and lines is not None


def test_health_follows_the_servers(site):
    web = Web(site, "aegis-01")
    balancer = start(site, health='type = "tcp"; interval = "100ms"; timeout = "1s"; fall = 2; rise = 1;')
    code = ("-o", "/dev/null", "-w", "%{http_code}", url("/health"))
    balancer.wait_status("aegis-01", "UP")
    assert site.curl(*code) == "200"
    web.kill()
    balancer.wait_status("aegis-01", "DOWN")
    assert site.curl(*code) == "503"


def test_status_page_is_served_behind_a_route(site):
    start(site)
    assert "<html" in site.curl("-H", "Host: status.example", url("/")).lower()
    assert json.loads(site.curl("-H", "Host: status.example", url("/api/v1/info")))


def test_uploads_of_both_kinds_arrive_whole(site):
    digests = []

    def serve(s):
        with s, s.makefile("rb") as f:
            while line := f.readline():
                digests.append(take_body(f, {k.lower(): v for k, v in heads(f)}))
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")

    site.start_recorder(port=80, serve=serve)
    start(site)
    data = os.urandom(30_000_000)
    (site.folder / "up").write_bytes(data)
    for extra in ((), ("-H", "Transfer-Encoding: chunked"), ("-H", "Expect:")):
        assert site.curl("-T", str(site.folder / "up"), *extra, url("/x")) == "ok"
    assert digests == [hashlib.sha256(data).hexdigest()] * 3


def heads(f):
    while (line := f.readline().strip()):
        name, _, value = line.decode().partition(": ")
        yield name, value


def take_body(f, fields):
    digest = hashlib.sha256()
    if fields.get("transfer-encoding") == "chunked":
        while size := int(f.readline(), 16):
            digest.update(f.read(size))
            f.readline()
        f.readline()
    else:
        digest.update(f.read(int(fields.get("content-length", 0))))
    return digest.hexdigest()


def test_websocket_lives_longer_than_the_idle_limit(site):
    websockets = pytest.importorskip("websockets")
    ready, stop = threading.Event(), []

    def serve():
        async def echo(socket, path=None):
            async for message in socket:
                await socket.send(message)

        async def main():
            with inside(site.machine("aegis-01")):
                server = await websockets.serve(echo, "0.0.0.0", 80)
            stop.append((asyncio.get_running_loop(), asyncio.get_running_loop().create_future()))
            ready.set()
            await stop[0][1]
            server.close()

        asyncio.run(main())

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    assert ready.wait(10 * SLOW)
    start(site, listeners=HASTY)

    async def talk():
        async with websockets.connect(f"ws://{BALANCER}:{PORT}/chat", ping_interval=None) as ws:
            await ws.send("hello")
            assert await ws.recv() == "hello"
            await asyncio.sleep(3)  # idle = 2s is for requests, not for tunnels
            await ws.send("x" * 200_000)
            assert await ws.recv() == "x" * 200_000

    asyncio.run(talk())
    loop, future = stop[0]
    loop.call_soon_threadsafe(future.set_result, None)
    thread.join(10)


def say(data):
    """What comes back for these bytes, until the end of it."""
    with socket.create_connection((BALANCER, PORT), 10 * SLOW) as s:
        s.sendall(data)
        try:
            return read_all(s)
        except ConnectionResetError:
            return b""


def test_nothing_is_smuggled(site):
    judge = Judge()
    site.start_recorder(port=80, serve=judge.serve)
    start(site)
    cases = smuggling.cases()
    assert len(cases) > 300
    answers = {}

    def run(part):
        for case in part:
            answers[case] = say(case)

    threads = [threading.Thread(target=run, args=(cases[i::16],)) for i in range(16)]
    [t.start() for t in threads]
    [t.join() for t in threads]
    several = [case for case in cases if answers[case].count(b"HTTP/1.1 ") > 1]
    assert several == []
    assert [case for case in cases if answers[case].startswith(b"HTTP/1.1 200")] == []
    assert not judge.odd
    assert [line for line in judge.lines if b"/hidden" in line] == []


def test_server_is_told_the_host_of_each_request(site):
    """On one connection, for which what is said of the client is written once."""
    Web(site, "aegis-01")
    start(site)
    hosts = ["a.example", "a.example", "b.example:8080", "a.example"]
    asked = [f"GET /said HTTP/1.1\r\nHost: {host}\r\nX-Forwarded-Host: forged\r\n" for host in hosts]
    said = re.findall("said (.*)", say(("\r\n".join(asked) + "Connection: close\r\n\r\n").encode()).decode())
    values = ["a.example", "a.example", '"b.example:8080"', "a.example"]
    assert said == [f"{host} for=10.10.10.50;host={value};proto=http" for host, value in zip(hosts, values)]


def test_what_is_no_smuggling_passes(site):
    """The other side of the coin: what looks unusual but is clear."""
    judge = Judge()
    site.start_recorder(port=80, serve=judge.serve)
    start(site)
    last = b"GET /last HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
    for first in (b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: \tChunked \r\n\r\n3;x=\"y z\"\r\nabc\r\n0\r\nX: y\r\n\r\n",
                  b"POST / HTTP/1.1\r\nhOST:a\r\nCONTENT-LENGTH:\t3 \r\n\r\nabc",
                  b"\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n",
                  b"GET http://a/ HTTP/1.1\r\nHost: a\r\n\r\n",
                  b"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n"):
        assert say(first + last).count(b"HTTP/1.1 200 OK") == 2, first
    assert not judge.odd and judge.lines.count(b"GET /last HTTP/1.1\r\n") == 5


def test_slow_clients_hold_nobody_up(site):
    Web(site, "aegis-01")
    start(site, listeners=HASTY)
    slow = [socket.create_connection((BALANCER, PORT), 10 * SLOW) for _ in range(200)]
    for s in slow:
        s.sendall(b"GET / HTTP/1.1\r\nHost: a\r\nX: ")
    assert site.curl(url("/whoami")).startswith("aegis-01")
    for s in slow:
        with s:
            assert read_all(s).startswith(b"HTTP/1.1 408 ")


def test_a_ban_ends_what_the_client_has_open(site):
    balancer = start(site)
    with socket.create_connection((BALANCER, PORT), 10 * SLOW) as s:
        s.sendall(b"GET /robots.txt HTTP/1.1\r\nHost: a\r\n\r\n")
        answer = b""
        while not answer.endswith(b"User-agent: *\n"):
            answer += read_exactly(s, 1)
        balancer.ask("ban 10.10.10.50 for 1h")
        assert read_all(s) == b""


def test_the_answer_to_a_refused_upload_arrives(site):
    """Most clients read no answer before they have sent their whole body."""
    start(site)
    for _ in range(10):
        with inside(site.machine("client")):
            client = http.client.HTTPConnection(BALANCER, PORT, timeout=20 * SLOW)
            client.request("POST", "/far", bytes(8_000_000))
        assert client.getresponse().status == 403
        client.close()


def test_what_a_route_sets_replaces_ours(site):
    start(site)
    head = site.curl("-i", url("/mine")).lower()
    assert re.findall("^date: (.*)$", head, re.M) == ["today"] and "cache-control: private" in head
    assert f"location: http://{BALANCER}:{PORT}/mine" in head, "the same scheme, so the same port"


def test_each_refused_head_has_one_line_in_the_log(site):
    balancer = start(site)
    for head, cause in (b"GET /a HTTP/1.1\r\nno field\r\n\r\n", "request_malformed"), (b"GET /" + b"a" * 66000, "request_too_large"):
        with socket.create_connection((BALANCER, PORT), 10 * SLOW) as s:
            s.sendall(head)
            read_all(s)
        wait_until(lambda: cause in balancer.access_log()[-1:][0] if balancer.access_log() else None, what="the line")  # noqa: B023
    lines = balancer.access_log()
    assert len(lines) == 2 and "method=GET path=/a" in lines[0] and "bytes_in=29" in lines[0]


def test_a_server_that_takes_requests_and_goes_away_is_to_blame(site):
    site.start_recorder(serve=lambda s: (s.recv(100), s.close()))
    balancer = start(site, '{ name = "aegis-01"; address = "10.10.10.103:443"; }')
    assert site.curl("-o", "/dev/null", "-w", "%{http_code}", url()) == "502"
    wait_until(balancer.access_log, what="the line")
    assert "cause=server_reset" in balancer.access_log()[0]
    assert balancer.stat("BACKEND", "econ") == "0" and balancer.stat("BACKEND", "eresp") == "1"


def answering(answer, paths=None):
    """A server that keeps its connections, and answers each request with what answer(path) gives; nothing: it closes."""
    def serve(s):
        with s, s.makefile("rb") as f:
            while line := f.readline():
                path = line.split()[1].decode()
                if paths is not None:
                    paths.append(path)
                while f.readline().strip():
                    pass
                if not (reply := answer(path)):
                    return
                s.sendall(reply)
    return serve


def ok(body, more=b""):
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body + more


def test_what_a_server_says_behind_its_answer_is_nobodys(site):
    site.start_recorder(port=80, serve=answering(lambda path: ok(b"x" * 20000, ok(b"of another")) if path == "/long" else ok(b"mine")))
    start(site, workers=1)
    for _ in range(5):
        assert len(site.curl(url("/long"))) == 20000
        assert site.curl(url("/")) == "mine"


def test_a_server_that_wants_another_protocol_says_which(site):
    said = b"Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 0\r\n\r\n"
    site.start_recorder(port=80, serve=answering(lambda path: (b"HTTP/1.1 426 Upgrade Required\r\n" if path == "/ws" else b"HTTP/1.1 200 OK\r\n") + said))
    start(site)
    assert "\nUpgrade: websocket\n" in site.curl("-i", url("/ws"))
    assert "Upgrade" not in site.curl("-i", url("/"))


def test_a_server_may_end_its_lines_with_lf_alone(site):
    """As CGI programs of BusyBox do, and shell scripts."""
    site.start_recorder(port=80, serve=answering(lambda path: b"HTTP/1.1 200 OK\nContent-Type: text/plain\nX: y\nContent-Length: 5\n\nhello"))
    balancer = start(site, health='type = "http"; interval = "100ms"; timeout = "20s";')
    answer = site.curl("-i", url("/"))
    assert "\nX: y\n" in answer and answer.endswith("\n\nhello")
    wait_until(lambda: balancer.stat("aegis-01", "check_status") == "L7OK", what="a check")


def test_a_server_may_fill_up_a_chunks_size_with_blanks(site):
    """As the web servers of small devices do."""
    chunks = b"5   \r\nhello\r\n0   \r\n\r\n"
    site.start_recorder(port=80, serve=answering(lambda path: b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks))
    start(site)
    assert site.curl(url("/")) == "hello"


@pytest.mark.exclusive
def test_an_answer_in_two_pieces_waits_for_no_acknowledgement(site):
    """A server that does not care sends the second piece once the first is acknowledged, which may take 40 ms."""
    def serve(s):
        with s:
            while s.recv(65536):
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n")
                s.sendall(b"body")

    def seconds():
        at = time.monotonic()
        assert urllib.request.urlopen(url(), timeout=10 * SLOW).read() == b"body"
        return time.monotonic() - at

    site.start_recorder(port=80, serve=serve)
    start(site)
    assert_within(sorted(seconds() for _ in range(40))[20], 0.035, "median seconds per request")  # the first dozen does not wait in any case


def test_requests_follow_a_server_to_its_new_address(site):
    for port in 80, 81:
        site.start_recorder(port=port, serve=answering(lambda path, port=port: ok(b"%d" % port)))
    balancer = start(site, workers=1)
    assert site.curl(url("/")) == "80"
    balancer.ask("set server aegis/aegis-01 addr 10.10.10.103 port 81")
    wait_until(lambda: site.curl(url("/")) == "81", what="the new address")


def test_a_request_that_kills_connections_is_not_sent_over_each_that_is_idle(site):
    paths, together = [], threading.Barrier(8)

    def answer(path):
        if path == "/together":
            together.wait(60)
        return None if path == "/dies" else ok(b"")

    site.start_recorder(port=80, serve=answering(answer, paths))
    start(site, workers=1, backend="retries = 1;")
    crowd = [threading.Thread(target=site.curl, args=(url("/together"),)) for _ in range(8)]
    for client in crowd:
        client.start()
    for client in crowd:
        client.join()
    assert site.curl("-o", "/dev/null", "-w", "%{http_code}", "-X", "DELETE", url("/dies")) == "502"
    assert paths.count("/dies") == 3, "one old connection, a new one, and one retry"


def test_haproxys_columns_tell_of_requests(site):
    def answer(_):
        time.sleep(0.1)
        return ok(b"late")

    def frontend(column):
        return int(balancer.stat("FRONTEND", column, "web"))

    site.start_recorder(port=80, serve=answering(answer))
    balancer = start(site)
    assert site.curl(url("/"), url("/")) == "latelate"
    assert site.curl("-o", "/dev/null", "-w", "%{http_code}", url("/far")) == "403"
    wait_until(lambda: frontend("req_rate_max") > 0, what="a rate")
    wait_until(lambda: int(balancer.stat("aegis-01", "rtime")) >= 100, what="the time that the server takes")
    assert (frontend("req_tot"), frontend("dreq")) == (3, 1)
    assert "\nCumReq: 3\n" in balancer.ask("show info")
