"""A machine lacks files that its configuration names, as a replacement does."""

import shutil

import pytest

from harness.actors import AEGISLB
from harness.lab import inside, wait_until
from harness.labs.cluster.shared_lab import Cluster, Node, site, web
from harness.peers.api_mocks import Api, webhook

pytestmark = pytest.mark.real_root

URL, TOKEN = "/etc/aegislb/hook.url", "/etc/aegislb/hook.token"
ALERTS = f'''alerts = {{ down_for = "1s";
    targets = ( {{ type = "webhook"; url_file = "{URL}"; token_file = "{TOKEN}"; }} ); }};\n'''


def install(node, path, text, owner="aegislb"):
    node.output(f"install -m 600 -o {owner} /dev/stdin {path}", text)


def await_problem(node, kind, *words):
    return wait_until(lambda: all(word in node.problems().get(kind, "") for word in words), 60, f"{kind} with {words}")


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        shutil.copy(f"{AEGISLB}-alert", tmp_path / "bin")
        with inside(cluster.machines.network.machines["client"]):
            cluster.api = cluster.enter_context(Api(webhook, "10.10.10.50"))
        yield cluster


@pytest.fixture
def first(cluster):
    (node,) = cluster.start(1)
    install(node, URL, cluster.api.url)
    install(node, TOKEN, "s3cret")
    return node


def test_a_missing_alert_secret_stops_no_site_and_loads_when_it_appears(cluster, first):
    cluster.must_apply(web() + ALERTS)
    second = cluster.add("lb-02")
    wait_until(lambda: second.mark() == "base", 20, "the sites")
    await_problem(second, "alert_files_missing", URL, TOKEN)
    assert "file_unreadable" not in second.problems()
    assert URL in second.run("aegisctl alert test").stdout
    wait_until(lambda: second.show("alerts")["targets"][0]["sender"] == "lb-01", 30, "the other node to send")

    cluster.must_apply(web(mark="next") + ALERTS)
    assert first.apply(web() + ALERTS.replace("hook.url", "typo.url"))[0] == 1
    assert second.run("aegislb -c -f /etc/aegislb.conf").returncode == 78
    second.output("aegisctl reload")
    for node in first, second:
        node.stop()
    second.start()
    assert second.mark() == "next"

    install(second, URL, "")
    install(second, TOKEN, "s3cret", owner="root")
    await_problem(second, "alert_files_missing", "it is empty", "Permission denied")
    install(second, URL, cluster.api.url)
    second.output(f"chown aegislb {TOKEN}")
    wait_until(lambda: "alert_files_missing" not in second.problems(), 30, "the secrets")
    second.output("aegisctl alert test")
    assert cluster.api.accepted[-1].headers["Authorization"] == "Bearer s3cret"


def test_a_single_machine_starts_without_an_alert_secret(cluster):
    cluster.nodes.append(node := Node(cluster, "lb-01"))
    node.install_certificate()
    node.output("cat >/etc/aegislb.conf; systemctl restart aegislb", 'user = "aegislb";\n' + web() + ALERTS)
    assert node.mark() == "base"
    await_problem(node, "alert_files_missing", URL, TOKEN)
    assert node.run("sed -i s/hook.url/typo.url/ /etc/aegislb.conf; aegisctl reload").returncode == 1
    install(node, URL, cluster.api.url)
    install(node, TOKEN, "s3cret")
    wait_until(lambda: node.run("aegisctl alert test").returncode == 0, 30, "a delivery")


def test_one_problem_lists_all_missing_files(cluster, first):
    files = [f"/etc/aegislb/{name}-of-the-servers-of-the-warehouse-application.pem" for name in ("ca", "cert", "key")]
    for path in files:
        install(first, path, cluster.certificate)
    tls = 'health = "off"; tls = {{ ca = "{}"; certificate = "{}"; key = "{}"; }};'.format(*files)
    cluster.must_apply(web(site("app", tls)) + ALERTS, "--force")
    second = cluster.add("lb-02", start=False)
    second.output("rm /etc/aegislb/certs/*")
    second.start()
    await_problem(second, "shared_behind", "/etc/aegislb/certs", URL, TOKEN, *files)
    await_problem(first, "shared_behind", "6 files")
    second.install_certificate()
    for path in files:
        install(second, path, cluster.certificate)
    assert cluster.mark() == "base"

    for node in first, second:
        node.stop()
    second.output("rm " + " ".join(files))
    second.start()
    await_problem(second, "shared_behind", URL, TOKEN, *files)


def test_a_hot_upgrade_needs_only_the_alert_files_that_are_in_use(cluster):
    cluster.nodes.append(node := Node(cluster, "lb-01"))
    node.install_certificate()
    install(node, other := "/etc/aegislb/other.url", cluster.api.url)
    alerts = ALERTS.replace("} );", f'}}, {{ type = "webhook"; url_file = "{other}"; }} );')
    node.output("cat >/etc/aegislb.conf; systemctl restart aegislb", 'user = "aegislb";\n' + web() + alerts)
    node.output("aegisctl upgrade")
    await_problem(node, "alert_files_missing", URL, TOKEN)
    refused = node.run(f"chown root {other}; aegisctl upgrade 2>&1")
    assert refused.returncode == 1 and other in refused.stdout

    install(node, URL, cluster.api.url)
    install(node, TOKEN, "s3cret")
    wait_until(lambda: "alert_files_missing" not in node.problems(), 30, "the secrets")
    assert node.run(f"chown aegislb {other}; rm {URL}; aegisctl upgrade").returncode == 1
    assert node.mark() == "base"
