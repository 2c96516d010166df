"""`compress` remembers bodies that repeat. The client must always get the bytes that the server has sent to it.

AEGISLB_SEEDS=N runs the property test with N seeds."""

import concurrent.futures
import contextlib
import gzip
import http.client
import http.server
import itertools
import os
import pathlib
import random
import threading
import time

import pytest

from harness import actors
from harness.lab import SLOW, wait_until
from harness.labs.endpoints import loopback_namespace

WORDS = [f"word{n} " for n in range(2000)]
TEXT = "".join(random.Random(1).choices(WORDS, k=40_000)).encode()
BEST = 2  # in the ninth byte of a gzip header: the highest level (RFC 1952)


class Daemon(actors.Balancer):
    def write_conf(self, folder, memory="off"):
        self.conf.write_text(f"""node = "lb"; workers = 4; state_dir = "{folder}/state"; log = {{ target = "stderr"; }};
            status = {{ socket = "{self.socket}"; }}; limits = {{ graceful_stop = "1s"; memory = "{memory}"; }};
            listeners = ({{ name = "web"; bind = ["127.0.0.1:8080"]; mode = "http";
                routes = ({{ backend = "app"; compress = {{ encodings = ["zstd", "gzip"]; }}; }}); }});
            backends = ({{ name = "app"; health = "off"; servers = ["127.0.0.1:9001"]; }});""")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        body, headers, cuts = self.server.orders.pop(self.headers["order"])
        self.send_response(200)
        for name, value in [("Content-Type", "text/javascript"), ("Content-Length", len(body)), *headers]:
            self.send_header(name, value)
        self.end_headers()
        sent = 0
        for end, pause in [*cuts, (len(body), 0)]:
            self.wfile.write(body[sent:end])
            sent = end
            time.sleep(pause)

    def log_message(self, *_):
        pass


class Application(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def handle_error(self, *_):
        """Some clients leave early."""


class Lab(actors.Site):
    """The test decides for each request what the application responds."""

    def __init__(self, namespace, folder):
        super().__init__(None, None, folder)
        self.namespace, self.numbers = namespace, itertools.count()
        self.application = Application(("127.0.0.1", 9001), Handler)
        self.application.orders = {}
        threading.Thread(target=self.application.serve_forever, args=[0.05], daemon=True).start()
        self.balancer = Daemon(self)

    def machine(self, name):
        return self.namespace

    def __exit__(self, *_):
        self.application.shutdown()
        self.application.server_close()
        super().__exit__()

    @contextlib.contextmanager
    def request(self, path, body, encoding="gzip", headers=(), cuts=()):
        """The server pauses at each offset of `cuts` for the seconds beside it."""
        order = str(next(self.numbers))
        self.application.orders[order] = body, headers, cuts
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8080, timeout=60 * SLOW)) as client:
            client.request("GET", path, headers={"Accept-Encoding": encoding, "Order": order})
            yield client.getresponse()

    def fetch(self, path, body, encoding="gzip", **how):
        """Returns the compressed body, which must decode to the server's."""
        with self.request(path, body, encoding, **how) as response:
            packed = response.read()
        assert response.headers["content-encoding"] == encoding
        if encoding == "gzip":
            is_same = gzip.decompress(packed) == body
        else:
            is_same = pytest.importorskip("zstandard").ZstdDecompressor().decompressobj().decompress(packed) == body
        assert is_same, f"{path} has other bytes than the server sent"
        return packed

    def gets_copy(self, path, body, **how):
        return self.fetch(path, body, **how)[8] == BEST

    def await_copy(self, path, body):
        wait_until(lambda: self.gets_copy(path, body), 60, f"a copy of {path}")

    def has_thread(self):
        names = pathlib.Path(f"/proc/{self.balancer.pid}/task").glob("*/comm")
        return any(name.read_text() == "compressor\n" for name in names)


@pytest.fixture
def lab(tmp_path):
    with loopback_namespace() as namespace, Lab(namespace, tmp_path) as lab:
        yield lab


def changed(body, at):
    return body[:at] + bytes([body[at] ^ 1]) + body[at:][1:]


def test_all_workers_send_the_copy_and_count_it(lab):
    body = TEXT[:12_000]
    first = lab.fetch("/app.js", body)
    lab.await_copy("/app.js", body)
    sizes = [len(lab.fetch("/app.js", body, headers=[("Cache-Control", "no-cache")])) for _ in range(30)]
    assert max(sizes) < len(first)
    requests = next(lab.numbers)
    wait_until(lambda: lab.balancer.stat("BACKEND", "comp_in", "app") == str(requests * len(body)), what="the count")


@pytest.mark.parametrize("at", [0, 20_000, -1])
def test_a_deploy_that_keeps_the_length_is_seen_at_once_and_remembered(lab, at):
    old = TEXT[:40_000]
    lab.await_copy("/app.js", old)
    lab.await_copy("/app.js", changed(old, at))
    assert not lab.gets_copy("/app.js", old)


def test_personal_changing_and_huge_bodies_are_not_remembered(lab):
    for number in range(8):
        lab.fetch("/cookie", TEXT[:5000], headers=[("Set-Cookie", "a=b")])
        for word in ["private", "max-age=0, No-Store", 'private="set-cookie"']:
            lab.fetch(f"/{len(word)}", TEXT[:5000], headers=[("Cache-Control", word)])
        lab.fetch("/changing", changed(TEXT[:5000], number))
        lab.fetch(f"/new/{number}", TEXT[:5000])
    for _ in range(4):
        lab.fetch("/huge", bytes((8 << 20) + 1))
    assert not lab.has_thread()
    for _ in range(3):
        lab.fetch("/largest", bytes(8 << 20))
    assert lab.has_thread()


def test_a_personal_response_does_not_get_the_copy(lab):
    lab.await_copy("/app.js", TEXT[:5000])
    assert not lab.gets_copy("/app.js", TEXT[:5000], headers=[("Cache-Control", "private")])


@pytest.mark.unsanitized("the sanitizer's own memory exceeds the limit")
def test_the_copies_yield_to_the_memory_limit(lab):
    body = bytes(4 << 20)
    for number in range(8):
        for _ in range(3):
            lab.fetch(f"/{number}", body)
    lab.await_copy("/last", TEXT[:5000])
    assert lab.balancer.resident_bytes() > 8 * len(body)
    lab.balancer.write_conf(lab.balancer.folder, memory="40M")
    assert not lab.balancer.ask("reload").strip()
    wait_until(lambda: not lab.gets_copy("/last", TEXT[:5000]) and lab.balancer.resident_bytes() < 8 * len(body), 30,
               "the memory to be released")


@pytest.mark.unsanitized("a sanitizer keeps freed memory")
def test_the_thread_keeps_no_memory_of_zstd(lab):
    body = TEXT[:100_000] * 10
    lab.fetch("/first", body, "zstd")
    before = lab.balancer.resident_bytes()
    for path in ["/a", "/b"] * 3:
        lab.fetch(path, body, "zstd")
    lab.await_copy("/last", TEXT[:5000])
    assert lab.balancer.resident_bytes() < before + (8 << 20)


def test_a_stalled_response_leaves_the_recording_to_another(lab):
    body = TEXT[:5000]
    for _ in range(2):
        lab.fetch("/app.js", body)
    with lab.request("/app.js", body, cuts=[(1000, 600)]):
        lab.await_copy("/app.js", body)


def visit_at_random(lab, bodies, rng):
    for _ in range(40):
        (path, encoding), body = rng.choice(list(bodies.items()))
        if rng.random() < 0.15:
            body = changed(body, rng.choice([0, -1, rng.randrange(len(body))]))
        offsets = sorted(rng.choice([len(body) - 1, rng.randrange(len(body))]) for _ in range(rng.choice([0, 0, 1, 3])))
        cuts = [(offset, rng.choice([0, 0.001, 0.001, 0.02, 0.04])) for offset in offsets]
        if rng.random() < 0.1:
            with lab.request(path, body, encoding, cuts=cuts) as response:
                response.read(rng.randrange(2))
        else:
            lab.fetch(path, body, encoding, cuts=cuts)


@pytest.mark.parametrize("seed", range(int(os.environ.get("AEGISLB_SEEDS", 2))))
def test_the_client_always_gets_the_servers_bytes(lab, seed):
    """Four clients share each URL, whose body changes for one of them while the others compare or receive it."""
    rng = random.Random(seed)
    for turn in range(2):
        sizes = [1024, 8192, 16_385, 65_536, *(rng.randrange(1024, 100_000) for _ in range(4))]
        bodies = {(f"/{turn}/{number}", rng.choice(["gzip", "zstd"])): TEXT[rng.randrange(1000):][:size]
                  for number, size in enumerate(sizes)}
        for (path, encoding), body in [*bodies.items()] * 3:
            lab.fetch(path, body, encoding)
        lab.await_copy(f"/{turn}/last", TEXT[:5000])  # bodies are compressed in order
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for visitor in [pool.submit(visit_at_random, lab, bodies, random.Random(rng.random())) for _ in range(4)]:
                visitor.result()
