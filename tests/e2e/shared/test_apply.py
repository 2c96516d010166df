"""`aegisctl apply` on a healthy pair is a transaction, as clients see it. The tests share one cluster."""

import contextlib
import http.client
import itertools
import re
import ssl
import time

import pytest

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import CLOSED_PORT, TLS, USERS, VIP, Cluster, site, web
from harness.peers.threaded_server import CallbackServer, tls_context

pytestmark = pytest.mark.real_root
PROTECTED = 'auth = { users = "users"; realm = "Staff"; };'
SECOND_LISTENER = '{ name = "more"; mode = "http"; bind = ["*:8443"]; servers = ["127.0.0.1:8080"]; %s }'
marks = (f"mark-{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("pair"), balancers=2) as cluster:
        cluster.start(2)
        yield cluster


@pytest.fixture
def pair(started):
    """`www` works, whatever else earlier tests have applied."""
    started.settle()
    return started


def state(pair):
    pair.settle()
    return [(node.own()["id"], node.mark(), node.path("/var/lib/aegislb/shared.revision").read_bytes())
            for node in pair.nodes]


def everywhere(pair):
    return pair.traffic(VIP, *(node.address for node in pair.nodes))


def expect_refusal(pair, text, reason, **options):
    before = state(pair)
    with everywhere(pair):
        status, output = pair.nodes[0].apply(text, **options)
    assert status == 1 and re.search(reason, output) and "Activating" not in output, output
    assert state(pair) == before


def test_short_forms_mean_the_same_on_both_nodes(pair):
    pair.must_apply(web(site("shop", '''sticky = true; hsts = "1d"; headers = { response_set = { X-A = "1"; }; };
        paths = ( { path = "/old"; redirect = "/new"; } );'''), mark=next(marks)))
    cookies = set()
    for node in pair.nodes:
        assert pair.get("shop", "/old", node.address)[0] == 301
        with contextlib.closing(http.client.HTTPConnection("shop.example.org")) as connection:
            connection.sock = pair.connect("shop", node.address)
            connection.request("GET", "/")
            headers = connection.getresponse().headers
        assert (headers["X-A"], headers["Strict-Transport-Security"]) == ("1", "max-age=86400")
        cookies.add(headers["Set-Cookie"].split("=")[0])
    assert len(cookies) == 1


def test_one_command_protects_a_new_site_on_both_nodes(pair):
    first, second = pair.nodes
    pair.move_vip(first)
    page = 'error_pages = ( { statuses = [401]; file = "401.html"; } );'
    text = web(site("wiki", PROTECTED + page), mark=next(marks))
    with everywhere(pair):
        output = pair.must_apply(text, files={"users": USERS, "401.html": "Staff only"})
        for node in pair.nodes:  # active as soon as the command has ended
            assert node.get("wiki") == (401, "Staff only")
            assert node.get("wiki", user="alice") == (200, node.name)
    assert re.search(r"(?m)^\+.*wiki\.example\.org", output) and USERS.strip().split(":")[1] not in output
    assert re.findall(r"Activating on (\S+)", output) == ["lb-02", "lb-01"]
    shown = second.view()["revisions"][0]
    assert (shown["number"], shown["by"]) == (pair.settle(), "root@lb-01")

    pair.move_vip(second)
    output = pair.must_apply(text, files={"users": USERS.replace("alice", "bob"), "401.html": "Staff only"})
    assert re.findall(r"Activating on (\S+)", output) == ["lb-01", "lb-02"]
    for node in pair.nodes:
        assert (node.get("wiki", user="alice")[0], node.get("wiki", user="bob")[0]) == (401, 200)
        assert "digest differs" not in node.log()
    pair.must_apply(text, "--yes", files={"users": USERS})  # the other tests use alice


def test_a_revision_can_turn_off_outlier_detection(pair):
    pair.must_apply(web(site("wiki", "outlier_detection = false;"), mark=next(marks)))
    for node in pair.nodes:
        assert node.get("wiki") == (200, node.name) and "digest differs" not in node.log()


def test_a_typo_changes_nothing(pair):
    expect_refusal(pair, web(site("wiki").replace("servers", "sevrers")), r"site\.conf[^:\n]*:3: .*sevrers")


def test_a_port_that_is_in_use_on_one_node_changes_nothing(pair):
    with pair.nodes[1].listen(8443, "0.0.0.0"):
        expect_refusal(pair, web(listeners=SECOND_LISTENER % "", mark=next(marks)), "lb-02: .*8443")
    pair.nodes[0].listen(8443, "0.0.0.0").end()  # the check has left the port free


def test_a_file_that_one_node_lacks_changes_nothing(pair):
    pair.nodes[0].output("cp -a /etc/aegislb/certs /etc/aegislb/more")
    expect_refusal(pair, web(listeners=SECOND_LISTENER % TLS.replace("certs", "more")), "lb-02: .*/etc/aegislb/more")


@pytest.mark.parametrize("line", ['cluster = { peers = ["10.10.10.77"]; };', 'user = "root";', 'state_dir = "/tmp";',
                                  'shared = "other";'], ids=lambda line: line.split()[0])
def test_a_revision_cannot_change_local_keys(pair, line):
    expect_refusal(pair, line + "\n" + web(), rf"lb-02: site\.conf[^:\n]*:1: .*{line.split()[0]}")


def test_the_file_of_a_single_machine_is_applied_as_it_is(pair):
    text = 'user = "aegislb"; group = "aegislb";\n@include "/etc/aegislb/cluster.conf"\n@include "web.inc"\n'
    pair.must_apply(text, files={"web.inc": web(mark="whole file")})
    assert pair.mark() == "whole file"
    assert pair.nodes[1].output("aegisctl export 2>/dev/null") == text


def test_a_private_key_does_not_travel(pair):
    text = web(site("wiki", 'error_pages = ( { statuses = [404]; file = "page"; } );'))
    expect_refusal(pair, text, "private key", files={"page": pair.certificate})


def test_a_dry_run_changes_nothing(pair):
    before = state(pair)
    output = pair.must_apply(web(site("draft"), mark=next(marks)), "--dry-run")
    assert "draft.example.org" in output and state(pair) == before


def test_a_wrong_server_port_rolls_back_by_itself(pair):
    before = state(pair)
    with pair.traffic(VIP, name="mark"), pair.tunnels(*(node.address for node in pair.nodes)):
        status, output = pair.nodes[0].apply(web(site("www", port=CLOSED_PORT), mark=next(marks)))
    assert status == 1 and re.search(r"(?s)www\.example\.org stopped working.*Rolled back", output), output
    assert [node.get("www") for node in pair.nodes] == [(200, node.name) for node in pair.nodes]
    assert state(pair) == before


@pytest.mark.long
def test_a_fault_that_only_the_owner_has_rolls_both_nodes_back(pair):
    before, owner = state(pair), pair.owner()
    other = next(node for node in pair.nodes if node is not owner)
    with other.listen(CLOSED_PORT):
        status, output = pair.nodes[0].apply(web(site("www", port=CLOSED_PORT), mark=next(marks)))
        assert status == 1 and f"{owner}: www.example.org stopped working" in output, output
        assert state(pair) == before
    assert [node.get("www") for node in pair.nodes] == [(200, node.name) for node in pair.nodes]


BROKEN = {
    "wrong address": web(site("www").replace("127.0.0.1", "10.10.10.77")),
    "TLS to a plain server": web(site("www").replace("127.0.0.1", "https://127.0.0.1")),
    "h2c to an HTTP/1 server": web(site("www").replace("127.0.0.1", "h2c://127.0.0.1")),
    "unknown server name": web(site("www").replace("127.0.0.1", "app.invalid")),
    "wrong health check port": web(site("www", f"health = {{ port = {CLOSED_PORT}; }};")),
    "failing auth service": web(site("www", f'forward_auth = {{ url = "http://127.0.0.1:{CLOSED_PORT}/"; }};')),
}


@pytest.mark.long
@pytest.mark.parametrize("mistake", BROKEN)
def test_other_mistakes_that_break_a_host_do_not_last(pair, mistake):
    before = state(pair)
    resolver = 'dns = { nameservers = ["127.0.0.1:5353"]; };\n' * ("name" in mistake)
    status, output = pair.nodes[0].apply(resolver + BROKEN[mistake])
    assert status == 1 and "www.example.org stopped working" in output, output
    assert state(pair) == before
    assert [node.get("www")[0] for node in pair.nodes] == [200, 200]
    time.sleep(1)  # for this long after a failed connect, a node forwards the backend's requests
    assert [node.get("www") for node in pair.nodes] == [(200, node.name) for node in pair.nodes]


@pytest.mark.long
def test_intended_changes_are_not_rolled_back(pair):
    pair.must_apply(web(site("old"), site("closed"), site("private"), site("moved"), site("down", port=CLOSED_PORT)))
    with everywhere(pair):
        pair.must_apply(web(site("closed", PROTECTED), site("private", 'allow = ["192.0.2.0/24"];'),
                            '{ host = "moved.example.org"; redirect = { host = "www.example.org"; }; }',
                            site("down", port=CLOSED_PORT + 1), site("unready", port=CLOSED_PORT)),
                        files={"users": USERS})
    for node in pair.nodes:
        assert [node.get(name)[0] for name in ("old", "closed", "private", "moved")] == [404, 401, 403, 301]


@contextlib.contextmanager
def tls_servers(pair, status, verify=ssl.CERT_REQUIRED):
    """Runs a server on each node. By default, it requires the node's certificate from its clients."""
    context = tls_context(pair.folder / "site.pem", None)
    context.verify_mode = verify
    context.load_verify_locations(pair.folder / "site.pem")
    with contextlib.ExitStack() as stack:
        for node in pair.nodes:
            stack.enter_context(
                CallbackServer(node.machine, "127.0.0.1", CLOSED_PORT, lambda *_: (status, {}, b""), context))
        yield


def apply_tls_behind_a_password(pair, tls, more=""):
    """The password hides the server from the listener test, and no health check covers it."""
    keys = PROTECTED + 'health = "off";' + more
    pair.must_apply(web(site("wiki", keys), mark=next(marks)), files={"users": USERS})
    return pair.nodes[0].apply(web(site("wiki", keys + f"tls = {{ {tls} }};", port=CLOSED_PORT)),
                               files={"users": USERS})


@pytest.mark.long
def test_a_server_certificate_that_the_workers_refuse_rolls_back(pair):
    with tls_servers(pair, 200):
        status, output = apply_tls_behind_a_password(pair, 'server_name = "wiki.example.org";')
    assert status == 1 and "the TLS handshake failed: unknown CA" in output, output


@pytest.mark.long
def test_a_server_that_accepts_the_client_certificate_may_refuse_the_test_request(pair):
    with tls_servers(pair, 400):
        status, output = apply_tls_behind_a_password(
            pair, 'verify = false; certificate = "/etc/aegislb/certs/site.pem";')
        assert status == 0 and pair.nodes[0].get("wiki", user="alice")[0] == 400, output


@pytest.mark.long
def test_a_rewrite_does_not_excuse_a_tls_server_that_refuses_requests(pair):
    with tls_servers(pair, 400, ssl.CERT_NONE):
        status, output = apply_tls_behind_a_password(pair, "verify = false;", 'rewrite = { add_prefix = "/wiki"; };')
    assert status == 1 and "HTTP status 400" in output, output


@pytest.mark.long
def test_an_application_that_stopped_just_before_causes_no_rollback(pair):
    """Its server is still up when the apply begins, and goes down during the trial."""
    first, second = pair.nodes
    stopping = site("stopping", 'health = { interval = "200ms"; fall = 10; };', port=CLOSED_PORT)

    def wait_for_check(result):
        wait_until(lambda: all(re.search(f"stopping.*{result}", node.ask("show stat")) for node in pair.nodes))

    with first.listen(CLOSED_PORT), second.listen(CLOSED_PORT):
        pair.must_apply(web(stopping))
        wait_for_check("L4OK")
    wait_for_check("L4CON")
    pair.must_apply(web(stopping, mark=next(marks)))


def test_edit_and_rollback_keep_the_users_file(pair):
    first, second = pair.nodes
    pair.must_apply(web(site("wiki", PROTECTED), mark="before"), files={"users": USERS})
    number = pair.settle()
    first.output("rm -r /run/site; EDITOR='sed -i s/before/after/' aegisctl edit")
    assert (pair.mark(), second.get("wiki", user="alice")[0]) == ("after", 200)
    first.output("aegisctl rollback web")
    assert (pair.mark(), second.get("wiki", user="alice")[0], pair.settle()) == ("before", 200, number + 2)


def test_only_root_on_the_first_machine_can_apply(pair):
    first, second = pair.nodes
    assert first.output("stat -c '%U %a' /etc/aegislb/admin.key") == "root 600\n"
    assert first.run("setpriv --reuid aegislb --regid aegislb --init-groups cat /etc/aegislb/admin.key").returncode
    before = state(pair)
    status, output = second.apply(web(mark=next(marks)))
    assert status == 1 and "admin.key" in output
    second.output("mkdir -p /run/other && aegisctl cluster init --dir /run/other >/dev/null")
    assert second.apply(web(mark=next(marks)), "--key /run/other/admin.key")[0] == 1
    assert state(pair) == before


@pytest.mark.long
def test_a_second_admin_key_replaces_the_first(pair):
    first, second = pair.nodes
    added = re.search(r"aegisctl cluster admin-key add \S+", second.output("aegisctl cluster admin-key new"))[0]
    first.output(added)
    for node in pair.nodes:
        node.output("aegisctl reload")
    try:
        assert second.apply(web(mark="second key"))[0] == 0
        assert (pair.mark(), first.view()["revisions"][0]["by"]) == ("second key", "root@lb-02")
        pair.must_apply(web(mark="first key"))
        for node in pair.nodes:
            node.output(added.replace(" add ", " remove ") + " && aegisctl reload")
        assert second.apply(web(mark="removed key"))[0] == 1
        assert pair.mark() == "first key"
    finally:
        second.output("rm /etc/aegislb/admin.key")


@pytest.mark.long
def test_the_local_file_merges_and_its_errors_name_it(pair):
    second, text = pair.nodes[1], web(mark=next(marks), https='timeouts = { idle = "70s"; };')
    try:
        second.configure("web", f'sites = ( {site("local")} );\n'
                                'listeners = ( { name = "https"; timeouts = { idle = "9s"; }; } );')
        second.output("aegisctl reload")
        assert (second.get("local"), second.get("www")) == ((200, "lb-02"),) * 2
        expect_refusal(pair, text, r"lb-02: (?=.*/etc/aegislb\.conf:3)(?=.*site\.conf[^:\n]*:5)")
    finally:
        second.configure("web")
        second.output("aegisctl reload")


@pytest.mark.long
def test_history_and_size_have_limits(pair):
    first, second = pair.nodes
    for number in range(12):
        pair.must_apply(web(mark=f"history-{number}"))
    newest = pair.settle()
    for node in pair.nodes:
        wait_until(lambda: [r["number"] for r in node.view()["revisions"]] == list(range(newest, newest - 10, -1)), 30,
                   "ten revisions")
    assert first.run(f"aegisctl rollback web {newest - 10}").returncode == 1
    first.output(f"aegisctl rollback web {newest - 9}")
    assert pair.mark() == "history-2"
    expect_refusal(pair, web() + "# padding\n" * 500_000, "MiB")
