"""When a host is a listed problem, what the node keeps of its visitors' exchanges, and what it sends by itself."""

import json
import random

import pytest

from harness import release
from harness.cases.faults import AUTH
from harness.lab import wait_until
from harness.labs.cluster.forward_lab import A, Handler, forward_labs
from harness.labs.sites_lab import APP, APP_TLS, OK, SECOND, THIRD, VISITOR, sites_lab

WEBSITE = ('if ($host != HOST) { return 400; } location = / { %s } location /api { return 400; }'
           ' location /private { return 403; } location /old { return 301 /; } location / { return 404; }')
CANARY = ', { host = "canary-HOST"; servers = ["127.0.0.1:%d"]; health = "off"; }' % APP


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with sites_lab(tmp_path_factory.mktemp("hosts")) as made:
        yield made


@pytest.fixture
def lab(shared_lab):
    shared_lab.next_host()
    return shared_lab


def assert_only_the_canary_is_listed(lab):
    """The node tests the suspected hosts in turn, so the others have been judged once the canary is listed."""
    for source in VISITOR, SECOND:
        assert lab.visit("https://canary-HOST/", source=source, times=5) == 400
    wait_until(lambda: lab.fill("canary-HOST") in str(lab.problems()), 40, "the canary's problem")
    assert [p for p in lab.problems() if not p["subject"].startswith("canary-")] == []
    assert lab.check() == 0


def scan(lab, seed):
    draw = random.Random(seed)
    probes = [["/.env"], ["/wp-login.php", "-d", "a=b"], ["/cgi-bin/.%2e/.%2e/etc/passwd"], ["/api/v1"], ["/private"],
              ["/old"], ["http://HOST/"], ["http://HOST/x", "-H", "X-Forwarded-Proto: https"], ["/%00"],
              ["https://invented.example.test/"], ["https://127.0.0.1/", "-k"], ["/api", "-X", "OPTIONS"]]
    for _ in range(40):
        lab.visit(*draw.choice(probes), "--no-location", source=f"127.0.1.{draw.randint(1, 20)}",
                  times=draw.randint(1, 6))
    for source in VISITOR, SECOND, THIRD:
        lab.open_socket("/private", origin="https://scanner.test", source=source, times=5)
        lab.visit("/api", source=source, times=10)


@pytest.mark.parametrize("root, settings", [
    (OK, {}), (OK, dict(host='"*.example.test"')), (OK, dict(site=AUTH)), ("return 401;", {}), ("return 403;", {}),
    ("return 404;", {}), ("return 302 https://login.example.org/;", {}),
    (OK, dict(server=None, site='redirect = { host = "example.org"; };'))],
    ids=["page", "wildcard", "auth", "own_password", "no_index", "api", "login", "redirect"])
def test_a_healthy_site_with_only_scanners_lists_no_problem(lab, root, settings):
    lab.nginx(WEBSITE % root)
    lab.configure(more=CANARY, **settings)
    scan(lab, seed=1)
    assert_only_the_canary_is_listed(lab)
    assert {request[:2] for request in lab.own_requests()} == {("GET", "/")}


def test_an_api_whose_root_gives_400_lists_no_problem(lab):
    lab.nginx("location /v1 { %s } location / { return 400; }" % OK)
    lab.configure(more=CANARY)
    assert lab.visit("/v1") == 200
    lab.configure(more=CANARY)  # the success is now from before a reload
    for source in VISITOR, SECOND, THIRD:
        assert lab.visit(source=source, times=10) == 400
    assert_only_the_canary_is_listed(lab)
    assert lab.visit("/v1") == 200
    assert "fix:" not in lab.diagnose()


def test_an_optional_file_and_an_expired_session_are_no_findings(lab):
    lab.nginx("location /static/optional { return 404; } location /ws { return 401; } location / { %s }" % OK)
    lab.configure()
    assert [lab.visit(f"/static/{name}", "-e", "https://HOST/", times=2) for name in ("main", "optional")] == [200, 404]
    assert lab.open_socket(times=5) == 401
    assert "no problem found" in lab.diagnose()


def test_a_redirect_that_tests_for_cookies_is_no_loop(lab):
    lab.nginx(WEBSITE % ('if ($cookie_seen = "") { add_header Set-Cookie "seen=1; Secure"; return 302 /; }' + OK))
    lab.configure(more=CANARY)
    for source in VISITOR, SECOND, THIRD:
        assert lab.visit(cookies=False, source=source) == 302
        assert lab.visit("/old", "--no-location", source=source, times=3) == 301
    assert_only_the_canary_is_listed(lab)
    assert "no problem found" in lab.diagnose()


def test_a_wildcard_that_has_never_served_is_a_notice(lab):
    lab.nginx("return 400;")
    lab.configure(host='"*.test"')
    lab.visit(times=40)
    lab.await_problem("host_broken", "notice")


def test_scanners_do_not_hide_a_broken_site(lab):
    lab.nginx('location /.env { return 403; } location /x { return 404; }'
              'location / { if ($host = HOST) { return 400 "Invalid Host"; } %s }' % OK)
    lab.configure()
    for _ in range(2):
        assert [lab.visit(path) for path in ("/", "/x", "/.env") * 5][:3] == [400, 404, 403]
        lab.await_problem("host_broken", "critical")
        assert lab.check() == 2


def test_a_loop_below_a_stripped_prefix_is_listed(lab):
    lab.nginx("return 302 /app/?a=b;")
    lab.configure(site='path = "/app"; rewrite = { strip_prefix = "/app"; };')
    assert lab.visit("/app/") == 302
    assert lab.fill("`diagnose HOST/app`") in lab.await_problem("host_broken", "notice")["text"]


@pytest.mark.parametrize("route, target", [
    ('path = "/api"; rewrite = { strip_prefix = "/api"; };', "/api/admin"), ('path = "/admin/api";', "/admin/api")],
    ids=["rewrite", "inherited"])
def test_a_path_with_the_login_of_another_route_is_not_requested_directly(lab, route, target):
    lab.nginx("location = / { return 302 %s; }" % target)
    other = ', { host = "HOST"; servers = ["127.0.0.1:%d"]; health = "off"; ' % APP
    lab.configure(more=other + route + " }" + other + 'path = "/admin"; %s }' % AUTH)
    assert lab.visit() == 401
    assert "from the application" not in lab.diagnose()
    assert {target for _, target, _ in lab.own_requests()} == {"/"}


@pytest.mark.parametrize("rules", ["if ($host = HOST) { return 400; }" + OK, 'return 400 "Invalid Host";'],
                         ids=["cured", "explained"])
def test_a_site_that_breaks_after_it_has_served(lab, rules):
    lab.nginx(OK)
    lab.configure(site="outlier_detection = false;")  # as after an import
    assert lab.visit() == 200
    lab.nginx(rules)
    assert lab.visit(times=5) == 400
    lab.await_problem("host_broken", "critical")


def test_secrets_are_not_kept_and_no_request_is_replayed(lab):
    lab.nginx('location /pay { return 400 "s3cret"; } location = / { %s } location /out {'
              ' add_header Set-Cookie a=s3cret; return 302 "https://u:s3cret@example.org/in?t=s3cret#s3cret"; }' % OK)
    lab.configure()
    secrets = "-u", "u:s3cret", "-b", "id=s3cret", "-H", "X-Key: s3cret", "-e", "https://HOST/?s3cret", "--no-location"
    assert lab.visit("/pay/" + "s3cret" * 5 + "?card=s3cret", "-d", "s3cret", *secrets, times=6) == 400
    assert lab.visit("/out;jsessionid=s3cret", *secrets) == 302
    report = lab.diagnose()
    assert "POST /pay/*** got 400" in report and "Location: https://example.org/in" in report
    assert "s3cret" not in report + lab.balancer.log()
    assert set(lab.own_requests()) == {("GET", "/", "--")}


SENDS_KEY = 'headers = { request_set = ( { name = "X-Api-Key"; value = "my.s3cret"; } ); };'
QUOTES = {
    "redirect": (f"return 302 http://u:s3cret@b.test/{'s3cret' * 5}#s3cret;", ", to http://***@b.test/***\n"),
    "key-in-redirect": ("return 302 http://b.test/$http_x_api_key;", "Location: http://b.test/***"),
    "error-page": (f'return 400 "bad $http_x_api_key, see http://u:s3cret@b.test/?s3cret or {"s3cret" * 5}";',
                   '("bad ***, see http://***@b.test/?*** or ***")'),
    "link": ("""return 200 '<script src="http://HOST/$http_x_api_key"></script>';""", "refers to http://HOST/***"),
    "header": ("add_header Access-Control-Allow-Origin $http_x_api_key;" + OK, "Access-Control-Allow-Origin: ***"),
}


@pytest.mark.parametrize("rules, quote", QUOTES.values(), ids=QUOTES)
def test_quotes_from_a_response_are_masked(lab, rules, quote):
    lab.nginx(rules)
    lab.configure(site=SENDS_KEY)
    lab.visit("/", "--no-location", "-H", "Origin: https://b.test")
    report = lab.diagnose()
    assert "s3cret" not in report and lab.fill(quote) in report


@pytest.mark.parametrize("port", [APP_TLS, APP], ids=["refusing", "without_tls"])
def test_headers_for_a_tls_server_are_never_sent_without_tls(lab, port):
    lab.nginx('access_log PKI/nginx/seen seen if=$plain; error_page 497 /; set $plain "";'
              "if ($scheme = http) { set $plain 1; } return 400;")
    lab.configure(server=f"https://127.0.0.1:{port}",
                  site=SENDS_KEY.replace("X-Api-Key", "Authorization") + "tls = { verify = false; };")
    lab.visit(times=5)
    assert "tried server" in lab.diagnose()
    assert "s3cret" not in str(lab.own_requests())


def test_site_tests_can_be_turned_off(lab):
    lab.nginx("if ($server_port = %d) { return 403; } access_log PKI/nginx/seen seen if=$https; return 400;" % APP_TLS)
    lab.configure(server=f"https://127.0.0.1:{APP_TLS}", site="site_test = false; tls = { verify = false; };",
                  more=CANARY)
    assert lab.visit(times=10) == 403
    assert lab.visit("https://canary-HOST/", times=5) == 400
    wait_until(lab.problems, 40, "the canary's problem")
    assert lab.own_requests() == []


def test_the_problem_of_a_redirect_loop_is_masked(lab):
    lab.nginx("return 302 /$http_x_api_key;")
    lab.configure(site=SENDS_KEY)
    for source in VISITOR, SECOND:
        lab.visit(source=source)
    problem = str(lab.await_problem("host_broken", "critical"))
    assert "s3cret" not in problem + lab.diagnose() + lab.balancer.log() and "/***" in problem


def test_a_guarded_path_is_not_requested_directly(lab):
    lab.nginx("return 400;")
    lab.configure(site=AUTH)
    assert lab.visit("/purge", "-u", "user:secret") == 400
    lab.diagnose("/purge")
    assert {target for _, target, _ in lab.own_requests()} == {"/"}


def test_a_redirect_to_a_foreign_host_is_not_followed(lab):
    lab.nginx(f"location = / {{ return 302 http://127.0.0.1:{APP}/private; }}")
    lab.configure()
    assert "its own port" in lab.diagnose()
    assert {target for _, target, _ in lab.own_requests()} == {"/"}


def test_invented_hosts_do_not_displace_a_broken_one(lab):
    lab.nginx('if ($host = HOST) { return 400 "Invalid Host"; }' + OK)
    lab.configure(host='["HOST", "*.example.test"]')
    lab.visit(times=5)
    lab.await_problem("host_broken", "critical")
    lab.visit("http://invented[1-600].example.test/", "--no-location")
    assert "GET / got 400" in lab.diagnose() and lab.check() == 2


class RejectsHost(Handler):
    def handle(self):
        status = 400 if f"\nHost: {A}".encode() in self.request.recv(65536) else 200
        self.request.sendall(b"HTTP/1.1 %d -\r\nContent-Length: 8\r\nConnection: close\r\n\r\nbad Host" % status)


@pytest.mark.parametrize("layout, released", [("pair", None), ("tiers", None), ("pair", "lb-01"), ("pair", "lb-02")])
def test_every_node_lists_a_broken_host(towns, authority, layout, released):
    def listed(node):
        return [(p["subject"], p["severity"]) for p in json.loads(node.ask("show problems json"))["problems"]
                if p["kind"] == "host_broken"]

    with forward_labs(towns, authority) as make:
        lab = make(layout)
        if released:
            lab.town.nodes[released].program = str(release.built_tree() / "aegislb")
        for node in lab.nodes:
            lab.start_application(node, A, RejectsHost)
        lab.start()
        assert {lab.get(A).status for _ in range(12)} == {400}
        for node in lab.members:
            wait_until(lambda: listed(node) == [(A, "critical")], 40, f"the problem on {node.name}")
            assert "faults: 0" not in node.ask(f"diagnose --check {A}")
        for node in lab.nodes:
            lab.stop_application(node, A)
            lab.start_application(node, A)
        wait_until(lambda: not any(map(listed, lab.members)), 60, "the problem to end")


def test_a_redirect_by_regex_is_no_refusal(lab):
    lab.nginx(f"location = / {{ return 302 https://old-HOST/home; }} location / {{ {OK} }}")
    lab.configure(more=""", { host = "old-HOST"; respond = { status = 418; };
                              redirect_regex = { regex = "//old-"; replacement = "//"; }; }""")
    assert lab.visit() == 200 and "refuses" not in lab.diagnose()
