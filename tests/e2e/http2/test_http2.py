"""HTTP/2: what real clients get, and what ill-meaning ones do not."""

import contextlib
import hashlib
import os
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

from harness.lab import BALANCER, SLOW, wait_until
from harness.labs.http1_lab import ONE, Judge, Web
from harness.labs.http2_lab import heads  # noqa: F401, a fixture
from harness.labs.http2_lab import large_buffers  # noqa: F401, a fixture
from harness.labs.http2_lab import small_buffers  # noqa: F401, a fixture
from harness.labs.http2_lab import start  # noqa: F401, a fixture
from harness.labs.http2_lab import LISTENER, URL, answers, curl
from harness.labs.tls_lab import KeyChanger
from harness.peers import frames
from harness.peers.frames import Client, frame, request


def test_curl_gets_and_sends_over_http2(site, start):
    web = Web(site, "aegis-01")
    start()
    data = os.urandom(20_000_000)
    (web.files / "data").write_bytes(data)
    (web.files / "text").write_text("hello " * 10_000)
    out = site.folder / "out"
    assert curl(site, f"{URL}/files/data", "-o", str(out), "-w", "%{http_version} %{http_code}") == "2 200"
    assert hashlib.sha256(out.read_bytes()).digest() == hashlib.sha256(data).digest()
    assert curl(site, "--compressed", f"{URL}/files/text") == "hello " * 10_000
    assert curl(site, f"{URL}/robots.txt") == "nobody\n"
    head = curl(site, "-I", f"{URL}/files/data").lower()
    assert "content-length: 20000000" in head and "strict-transport-security: max-age=31536000" in head
    assert curl(site, f"{URL}/whoami").split()[1] == "10.10.10.50"
    wait_until(lambda: any("version=2.0" in line for line in site.balancer.access_log()), what="a record")


def test_uploads_arrive_whole_with_and_without_length(site, start):
    sums = []

    def serve(s):
        judge = Judge()
        with s, s.makefile("rb") as f:
            while f.readline():
                fields = judge.take_head(f)
                digest = hashlib.sha256()
                if b"transfer-encoding" in fields:
                    while size := int(f.readline(), 16):
                        digest.update(f.read(size))
                        f.readline()
                    f.readline()
                else:
                    digest.update(f.read(int(fields[b"content-length"])))
                sums.append(digest.hexdigest())
                s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")

    site.start_recorder(port=80, serve=serve)
    start()
    data = os.urandom(5_000_000)
    (site.folder / "up").write_bytes(data)
    assert curl(site, "-T", str(site.folder / "up"), f"{URL}/x") == "ok"
    command = ["curl", "-s", "--http2", "--cacert", site.authority.pem, "--resolve", f"one.example:8443:{BALANCER}", "-T", "-", f"{URL}/x"]
    assert subprocess.run(command, input=data, capture_output=True, check=True).stdout == b"ok"
    assert sums == [hashlib.sha256(data).hexdigest()] * 2


@pytest.mark.usefixtures("small_buffers")
def test_what_comes_behind_a_change_of_keys_is_read_though_our_answer_to_it_had_to_wait(site, start):
    """A client of HTTP/1.1 over TLS asks for many such answers, and takes none of them at first."""
    got = bytearray()

    def serve(s):
        with s, s.makefile("rb") as f:
            while f.readline() != b"\r\n":
                pass
            s.sendall(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")
            while data := f.read1(100):
                got.extend(data)

    site.start_recorder(port=80, serve=serve)
    start()
    with socket.create_connection((BALANCER, 8443), 10 * SLOW) as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client = KeyChanger(s)
        s.sendall(client.changes(0, text=b"GET / HTTP/1.1\r\nHost: one.example\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n"))
        for _ in range(50):
            s.sendall(client.changes(20, asks=True, text=b"a"))
        s.settimeout(0.1)

        def all_came():
            with contextlib.suppress(TimeoutError):
                s.recv(65536)
            return len(got) == 50

        wait_until(all_came, what="what was sent between the changes")


def test_body_that_came_before_our_window_was_known_waits_for_the_server(site, start):
    """65535 bytes are the window until SETTINGS are acknowledged; the first server is not there."""
    judge = Judge()
    site.start_recorder(port=80, serve=judge.serve)
    start(servers='{ name = "gone"; address = "10.10.10.99:80"; }, ' + ONE)
    with Client(site) as c:
        head = frame(frames.HEADERS, frames.END_HEADERS, 1, request(b"PUT", b"/", b"one.example", (b"content-length", b"65535")))
        c.send(head + b"".join(frame(frames.DATA, i == 3, 1, bytes(16384 - (i == 3))) for i in range(4)))
        kind, _, payload = c.answer(1)
        assert kind == frames.HEADERS and payload[:1] == b"\x88"
    assert judge.lines == [b"PUT / HTTP/1.1\r\n"] and not judge.odd


@pytest.mark.parametrize("path", [b"/robots.txt", b"/early"], ids=["by us", "by a server"])
def test_upload_that_was_answered_is_told_to_stop(site, start, path):
    """RST_STREAM with NO_ERROR behind the answer (RFC 9113 8.1): the client need not send the rest."""
    site.start_recorder(port=80, serve=answers(b"HTTP/1.1 413 Content Too Large\r\nContent-Length: 2\r\n\r\nno"))
    start()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, frames.END_HEADERS, 1, request(b"PUT", path, b"one.example", (b"content-length", b"40000000"))))
        seen = []
        for kind, flags, stream, payload in c.frames():
            if stream == 1 and kind != frames.WINDOW_UPDATE:
                seen.append((kind, flags & frames.END_STREAM))
            if kind == frames.RST_STREAM:
                assert payload == bytes(4)
                break
        assert seen == [(frames.HEADERS, 0), (frames.DATA, 1), (frames.RST_STREAM, 0)]


def test_trailers_behind_an_early_answer_cost_no_connection(site, start):
    """The client has sent them before it heard that nobody wants them."""
    start()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, frames.END_HEADERS, 1, request(b"PUT", b"/robots.txt")))
        assert any(kind == frames.RST_STREAM and stream == 1 for kind, _, stream, _ in c.frames())
        for stream in (3, 5):
            c.send(frame(frames.HEADERS, 5, stream, request(path=b"/robots.txt")))
            assert c.answer(stream)[0] == frames.HEADERS
            c.send(frame(frames.HEADERS, 5, 1, frames.block((b"x", b"y"))))


@pytest.mark.parametrize("who", ["client", "balancer"])
def test_answer_behind_a_good_bye_is_whole_and_logged_as_that(site, start, who):
    may_answer = threading.Event()

    def serve(s):
        with s, s.makefile("rb") as f:
            while f.readline() not in (b"\r\n", b""):
                pass
            assert may_answer.wait(20 * SLOW)
            s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow")

    site.start_recorder(port=80, serve=serve)
    balancer = start(graceful_stop="60s")
    with Client(site) as c:
        came = c.frames()
        c.send(frame(frames.HEADERS, 5, 1, request()) + frame(frames.PING, 0, 0, bytes(8)))
        assert any(kind == frames.PING for kind, *_ in came)
        if who == "client":
            c.send(frame(frames.GOAWAY, 0, 0, bytes(8)) + frame(frames.PING, 0, 0, bytes(8)))
        else:
            balancer.send(signal.SIGTERM)
        assert any(kind == (frames.PING if who == "client" else frames.GOAWAY) for kind, *_ in came)
        may_answer.set()
        assert [payload for kind, _, _, payload in came if kind == frames.DATA] == [b"slow"]
    line = wait_until(lambda: next((line for line in balancer.access_log() if "method=GET" in line), None), what="the record")
    assert "cause=answered" in line


def test_many_streams_at_once(site, start):
    Web(site, "aegis-01")
    start()
    if subprocess.run(["which", "h2load"], capture_output=True).returncode:
        pytest.skip("h2load is not installed")
    run = subprocess.run(["h2load", "-n", "3000", "-c", "10", "-m", "50", "--connect-to", f"{BALANCER}:8443", f"{URL}/whoami"],
                         capture_output=True, text=True, check=True)
    assert "3000 succeeded, 0 failed, 0 errored" in run.stdout, run.stdout


def test_what_downgrades_could_smuggle_is_refused(site, start):
    judge = Judge()
    site.start_recorder(port=80, serve=judge.serve)
    start()
    hidden = b" HTTP/1.1\r\nHost: a\r\n\r\nGET /hidden"
    get = (b"GET", b"/", b"one.example")
    cases = [
        request(b"GET", b"/" + hidden), request(b"GET" + hidden), request(b"GET", b"/", b"one.example\r\nX: y"), request(b"GET", b"/a b"),
        request(b"GET", b"/\x00"), request(b"GET", b"/#a"), request(b"GET", b"a"), request(b"GET", b""), request(b""), request(b"G T"),
        request(*get, (b"x", b"y\r\n\r\nGET /hidden HTTP/1.1")), request(*get, (b"x", b"y\nz: a")), request(*get, (b"x", b"y\rz")),
        request(*get, (b"x", b"y\x00z")), request(*get, (b"x: y\r\nz", b"a")), request(*get, (b"x y", b"a")), request(*get, (b"X", b"a")),
        request(*get, (b"", b"a")), request(*get, (b"x:", b"a")), request(*get, (b"transfer-encoding", b"chunked")),
        request(*get, (b"transfer-encoding", b"chunked\r\n")), request(*get, (b"connection", b"close")), request(*get, (b"upgrade", b"h2c")),
        request(*get, (b"keep-alive", b"5")), request(*get, (b"proxy-connection", b"x")), request(*get, (b"te", b"chunked")),
        request(*get, (b"host", b"other.example")), request(*get, (b"host", b"a"), (b"host", b"b")),
        request(*get, (b"host", b"one.example"), (b"host", b"one.example")), request(*get, (b"host", b"one.example"), (b"host", b"b")),
        request(*get, (b"host", b"")), request(*get, (b"host", b"one.example:80")), request(*get, (b"content-length", b"-1")),
        request(*get, (b"content-length", b"5"), (b"content-length", b"6")), request(*get, (b"content-length", b"5")),
        request(*get, (b":path", b"/b")), request(*get, (b"x", b"y"), (b":path", b"/b")), request(*get, (b":other", b"x")),
        request(b"CONNECT", b"/"), request(b"GET", b"/", b"u@one.example"), request(b"GET", b"/", b"one.example:x"),
    ]
    for case in cases:
        with Client(site) as c:
            c.send(frame(frames.HEADERS, frames.END_STREAM | frames.END_HEADERS, 1, case))
            kind, _, payload = c.answer(1) or (None, 0, b"")
            assert kind in (None, frames.RST_STREAM, frames.GOAWAY) or frames.status(payload).startswith("4"), (case, kind, payload)
    assert judge.lines == [] and not judge.odd


def test_cookie_crumbs_are_one_field_again(site, start, heads):
    start()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, 5, 1, request(b"GET", b"/", b"one.example", (b"cookie", b"a=1"), (b"x", b"y"), (b"cookie", b"b=2"))))
        assert c.answer(1)[0] == frames.HEADERS
    assert b"Cookie: a=1; b=2\r\n" in heads[0]


def test_many_crumbs_are_not_too_many_fields(site, start, heads):
    start()
    crumbs = [(b"cookie", b"c%d=1" % i) for i in range(200)]
    with Client(site) as c:
        c.send(frame(frames.HEADERS, 5, 1, request(b"GET", b"/", b"one.example", *crumbs)))
        assert frames.status(c.answer(1)[2]) == "200"
    assert heads[0].count(b"=1;") == 199


def test_chunks_in_pieces_pass_over_tls(site, start):
    """As some clients write them: the size, its end, the data and its end are records of their own."""
    def serve(s):
        with s, s.makefile("rb") as f:
            while f.readline().strip():
                pass
            while size := int(f.readline(), 16):
                f.read(size + 2)
            s.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

    site.start_recorder(port=80, serve=serve)
    start()
    for size in (100, 8192) * 10:
        with socket.create_connection((BALANCER, 8443), 10 * SLOW) as raw:
            tls = site.authority.trust.wrap_socket(raw, server_hostname="one.example")
            tls.sendall(b"POST / HTTP/1.1\r\nHost: one.example\r\nTransfer-Encoding: chunked\r\n\r\n")
            for _ in range(5):
                for piece in (b"%x" % size, b"\r\n", b"x" * size, b"\r\n"):
                    tls.sendall(piece)
            tls.sendall(b"0\r\n\r\n")
            assert tls.recv(4096).startswith(b"HTTP/1.1 200 ")


def test_expectation_of_an_upload_without_a_length_goes_on(site, start, heads):
    start()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, 4, 1, request(b"POST", b"/", b"one.example", (b"expect", b"100-continue"))))
        wait_until(lambda: heads, what="the head at the server")
    assert b"\r\nexpect: 100-continue\r\n" in heads[0].lower()


def test_host_that_says_the_same_as_authority_is_one_host(site, start, heads):
    start()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, 5, 1, request(b"GET", b"/", b"one.example", (b"host", b"One.example"))))
        kind, _, payload = c.answer(1)
        assert kind == frames.HEADERS and frames.status(payload) == "200"
    assert heads[0].lower().count(b"\r\nhost: ") == 1 and b"\r\nhost: one.example\r\n" in heads[0].lower()


def test_streams_opened_and_reset_at_once_are_too_much(site, start):
    site.start_recorder(port=80)
    start()
    with Client(site) as c:
        for i in range(2000):
            if not c.send(frame(frames.HEADERS, 5, 2 * i + 1, request()) + frame(frames.RST_STREAM, 0, 2 * i + 1, b"\0\0\0\x08")):
                break
        assert c.goaway() == frames.CALM
    assert curl(site, f"{URL}/robots.txt") == "nobody\n"


def test_streams_that_the_client_has_us_reset_are_too_much(site, start):
    """MadeYouReset: the window of an answer grows beyond what one may have, which is an error of the stream."""
    site.start_recorder(port=80)
    start()
    with Client(site) as c:
        window = b"\x7f\xff\xff\xff"
        streams = (frame(frames.HEADERS, 5, 2 * i + 1, request()) + frame(frames.WINDOW_UPDATE, 0, 2 * i + 1, window) for i in range(2000))
        # Newer nghttp2 ends the connection at the first overflow.
        assert c.goaway(c.received_while_sending(b"".join(streams))) in (frames.CALM, frames.FLOW_CONTROL_ERROR)
    assert curl(site, f"{URL}/robots.txt") == "nobody\n"


@pytest.mark.parametrize("flood", [
    frame(frames.PING, 0, 0, b"12345678"), frame(frames.SETTINGS, 0, 0), frame(frames.PRIORITY, 0, 1, b"\0\0\0\0\x10"),
], ids=["ping", "settings", "priority"])
def test_frames_that_ask_for_nothing_are_too_much(site, start, flood):
    start()
    with Client(site) as c:
        assert c.goaway(c.received_while_sending(flood * 2000)) == frames.CALM
    assert curl(site, f"{URL}/robots.txt") == "nobody\n"


def test_a_ping_for_each_answer_is_not_too_much(site, start):
    """gRPC-Go measures the way so."""
    start()
    with Client(site) as c:
        came = c.frames()
        for stream in range(1, 1401, 2):
            c.send(frame(frames.HEADERS, 5, stream, request(path=b"/robots.txt")))
            assert any(kind == frames.DATA and at == stream for kind, _, at, _ in came)
            c.send(frame(frames.PING, 0, 0, b"12345678"))


def test_head_without_end_is_cut_off(site, start):
    balancer = start()
    before = balancer.resident_bytes()
    with Client(site) as c:
        c.send(frame(frames.HEADERS, frames.END_STREAM, 1, request()))
        while c.send(frame(frames.CONTINUATION, 0, 1, frames.block((b"x", b"y" * 1000)) * 10)):
            pass
    assert balancer.resident_bytes() < before + (8 << 20)


def references(stream, n):
    """A head of n fields of 4 KB, of a byte each: they name what the table of HPACK has since the first."""
    kept = b"\x40" + frames.integer(1, 7) + b"x" + frames.integer(3900, 7) + b"y" * 3900 if stream == 1 else b""
    return frame(frames.HEADERS, 5, stream, request() + kept + b"\xbe" * n)


def test_head_that_goes_on_in_references_is_not_read_on(site, start):
    """Megabytes of values in each frame, that somebody would have to look at."""
    start()
    with Client(site) as c:
        c.send(references(1, 12_000))
        assert c.answer(1)[0] == frames.RST_STREAM
        assert c.goaway(c.received_while_sending(b"".join(references(2 * i + 1, 12_000) for i in range(1, 1000)))) == frames.CALM


def test_large_head_gets_431(site, start):
    start()
    with Client(site) as c:
        fields = [(b"x%d" % i, b"y" * 30) for i in range(300)]
        c.send(frame(frames.HEADERS, frames.END_STREAM, 1, request()) +
               frame(frames.CONTINUATION, frames.END_HEADERS, 1, frames.block(*fields)))
        kind, _, payload = c.answer(1)
        assert kind == frames.HEADERS and b"431" in payload


def test_client_that_opens_no_window_is_let_go(site, start):
    web = Web(site, "aegis-01")
    (web.files / "data").write_bytes(bytes(1_000_000))
    balancer = start(listeners=LISTENER.format(folder=f"{site.folder}/certs/live").replace('idle = "20s"', 'idle = "1s"'))
    with Client(site, settings=b"\0\x04\0\0\0\0") as c:  # SETTINGS_INITIAL_WINDOW_SIZE = 0
        c.send(frame(frames.HEADERS, 5, 1, request(b"GET", b"/files/data")) + frame(frames.HEADERS, 5, 3, request(b"GET", b"/robots.txt")))
        ended = {stream for kind, _, stream, _ in c.frames() if kind == frames.RST_STREAM}
    assert ended == {1, 3}
    wait_until(lambda: sum("cause=idle_timeout" in line for line in balancer.access_log()) >= 2, what="two records")


def hasty(site):
    """The client has `request` for its handshake and its first request together."""
    return LISTENER.format(folder=f"{site.folder}/certs/live").replace('request = "20s"; idle = "20s"', 'request = "4s"; idle = "1s"')


def test_head_that_never_ends_is_let_go(site, start):
    start(listeners=hasty(site))
    with Client(site) as c:
        c.send(frame(frames.HEADERS, frames.END_STREAM, 1, request()))
        assert c.goaway() == 0


def test_client_that_reads_nothing_is_let_go(site, start):
    """All windows are open, but the socket is full: not even the end of the stream can be said."""
    web = Web(site, "aegis-01")
    (web.files / "data").write_bytes(bytes(30_000_000))
    balancer = start(listeners=hasty(site))
    with Client(site, settings=b"\0\x04\x7f\xff\xff\xff") as c:
        c.send(frame(frames.WINDOW_UPDATE, 0, 0, b"\x7f\0\0\0") + frame(frames.HEADERS, 5, 1, request(b"GET", b"/files/data")))
        wait_until(lambda: any("cause=idle_timeout" in line for line in balancer.access_log()), what="the request's end")
        wait_until(lambda: "CurrConns: 0\n" in balancer.ask("show info"), what="the connection's end")


def put(*body):
    head = request(b"PUT", b"/", b"one.example", (b"content-length", b"5"))
    return frame(frames.HEADERS, frames.END_HEADERS, 1, head) + b"".join(body)


@pytest.mark.parametrize("sent, said, cause", [
    (frame(frames.HEADERS, 5, 1, request(b"GET", b"/", b"one.example", *[(b"x%d" % i, b"y") for i in range(1100)])),
     b"too many headers", "request_too_large"),
    (put(frame(frames.DATA, frames.END_STREAM, 1, b"four")), None, "request_malformed"),
    (put(frame(frames.DATA, 0, 1, b"sixsix")), None, "request_malformed"),
], ids=["fields", "short body", "long body"])
def test_refusals_say_why(site, start, sent, said, cause):
    if not said and frames.nghttp2_at_least(67) and not frames.nghttp2_at_least(69):
        pytest.skip("nghttp2 1.67 and 1.68 end the connection over a malformed request")
    site.start_recorder(port=80)
    balancer = start()
    with Client(site) as c:
        c.send(sent)
        kind, payload = next((kind, payload) for kind, _, _, payload in c.frames() if kind in (frames.DATA, frames.RST_STREAM))
        assert said in payload if said else kind == frames.RST_STREAM
        assert f"cause={cause} " in wait_until(balancer.access_log, what="the record")[0]


@pytest.mark.usefixtures("large_buffers")
@pytest.mark.parametrize("gives_window", [True, False], ids=["gives window", "only reads"])
def test_slow_reader_gets_all_and_may_ask_again(site, start, gives_window):
    """The idle timeout passes more than once while the client reads."""
    size = 600_000
    (Web(site, "aegis-01").files / "data").write_bytes(bytes(size))
    start(listeners=LISTENER.format(folder=f"{site.folder}/certs/live").replace('idle = "20s"', 'idle = "3s"'))
    with Client(site, settings=b"\0\x04\x7f\xff\xff\xff") as c:
        c.s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
        c.send(frame(frames.WINDOW_UPDATE, 0, 0, b"\x3f\0\0\0") + frame(frames.HEADERS, 5, 1, request(b"GET", b"/files/data")))
        got, answered = 0, False
        for kind, flags, stream, payload in c.frames():
            if kind == frames.DATA and stream == 1:
                got += len(payload)
                if gives_window and payload:
                    c.send(frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!I", len(payload))))
                time.sleep(len(payload) / 80_000)  # the pace of the reader
                if flags & frames.END_STREAM:
                    c.send(frame(frames.HEADERS, 5, 3, request(b"GET", b"/robots.txt")))
            if stream == 3 and kind == frames.HEADERS:
                answered = True
                break
        assert (got, answered) == (size, True)


def test_pings_are_bytes_too(site, start):
    start(listeners=LISTENER.format(folder=f"{site.folder}/certs/live").replace('idle = "20s"', 'idle = "4s"'))
    with Client(site) as c:
        c.send(frame(frames.HEADERS, 5, 1, request(b"GET", b"/robots.txt")))
        assert c.answer(1)[0] == frames.HEADERS
        for _ in range(14):
            c.send(frame(frames.PING, 0, 0, b"12345678"))
            time.sleep(0.4)  # the pace of the pings
        c.send(frame(frames.HEADERS, 5, 3, request(b"GET", b"/robots.txt")))
        assert c.answer(3)[0] == frames.HEADERS
        assert c.goaway() == 0  # and then nothing for a while


@pytest.mark.parametrize("fields", [
    b"".join(b"X-%d: y\r\n" % i for i in range(1023)), b"".join(b"X-%d: %s\r\n" % (i, b"y" * 1000) for i in range(64)),
], ids=["many", "long"])
def test_answer_that_is_too_much_with_our_own_fields_gets_502(site, start, fields):
    site.start_recorder(port=80, serve=answers(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n" + fields + b"\r\n"))
    start()
    assert curl(site, "-o", "/dev/null", "-w", "%{http_code}", URL) == "502"
    assert curl(site, "--http1.1", "-o", "/dev/null", "-w", "%{http_code}", URL) == "200"


def test_interim_answers_without_end_get_502(site, start):
    site.start_recorder(port=80, serve=answers(b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" * 10_000))
    start()
    for version in ("--http1.1", "--http2"):
        assert curl(site, version, "-o", "/dev/null", "-w", "%{http_code}", URL) == "502"
