"""The backend nodes change to a shared configuration, and one command then changes both while a visitor works."""

import contextlib
import re

from deployment.cluster import on_each
from deployment.streams import Receiver, requests_never_fail
from harness.lab import wait_until
from harness.labs.cluster.shared_lab import PASSWORD, USERS

CONF, SHARED, ACCESS_LOG = "/etc/aegislb.conf", "/root/web/web.conf", "/var/log/aegislb/access.log"
WIKI = "https://wiki.aegisagent.ai"
ANCHOR = "# Only reachable from the VPN."
NEW_SITE = '{ host = "wiki.aegisagent.ai"; backend = "dashboard"; auth = { users = "users"; realm = "Staff"; }; },\n'


def split_example(text):
    """Returns the local and the shared part of etc/backend-node.conf. The latter has the listeners and backends."""
    shared = re.search(r"(?ms)^listeners = \(.*^backends = \(.*?^\);\n", text)[0]
    return text.replace(shared, ""), shared


def apply(machine, text):
    """Returns the output and the exit status."""
    machine.write(SHARED, text)
    output, _, status = machine.run(f"aegisctl apply web {SHARED} && echo 0 || echo $?").rstrip().rpartition("\n")
    return output, int(status)


def revisions(deployment):
    """Waits until both nodes are current, and returns the id of the revision that each runs."""
    def own_row(node):
        return next(row for row in node.show("shared")["shared"][0]["nodes"] if row["name"] == node.name)
    wait_until(lambda: all(own_row(node)["state"] == "current" for node in deployment.nodes), 60, "current nodes")
    return [own_row(node)["id"] for node in deployment.nodes]


def await_users(machine, nodes):
    def users():
        return {row["name"] for entry in machine.show("shared")["shared"] for row in entry["nodes"] if row["alive"]}
    wait_until(lambda: users() == {node.name for node in nodes}, 60, "the nodes that use the shared configuration")


def on_both_nodes(deployment, status, *options):
    """Requests the new site until each node has logged a request, and checks every status."""
    marker = f"/wiki-{status}"

    def is_logged_on_both():
        assert deployment.curl(WIKI + marker, *options)[0] == status
        return all(marker.encode() in node.path(ACCESS_LOG).read_bytes() for node in deployment.nodes)
    wait_until(is_logged_on_both, 60, f"{status} from both nodes")


def reload(machine, text):
    machine.write(CONF, text)
    machine.run("systemctl reload aegislb")


def restart(deployment, texts):
    """Setting or removing `shared` needs a restart."""
    for node in deployment.nodes:
        node.write(CONF, texts[node])
    on_each(deployment.nodes, lambda node: node.run("systemctl restart aegislb"))
    deployment.settle()
    deployment.await_service()


@contextlib.contextmanager
def sharing(deployment):
    """Moves the nodes' listeners and backends to the shared configuration `web`, and back. Yields its text.

    The example files have their own `cluster` group, so they need the admin key from cluster.conf."""
    operator, nodes = deployment.balancers[0], deployment.nodes
    originals = {machine: machine.path(CONF).read_text() for machine in (operator, *nodes)}
    admin_keys = re.search(r"admin_keys *=[^;]*;", operator.path("/etc/aegislb/cluster.conf").read_text())[0]
    texts = {machine: text.replace("\ncluster = {", "\ncluster = { " + admin_keys)
             for machine, text in originals.items()}
    shared = split_example(texts[nodes[0]])[1]
    try:
        reload(operator, texts[operator])
        restart(deployment, {node: 'shared = "web";\n' + texts[node] for node in nodes})
        await_users(operator, nodes)
        output, status = apply(operator, shared)
        assert status == 0, output
        on_each(nodes, lambda node: reload(node, 'shared = "web";\n' + split_example(texts[node])[0]))
        yield shared
    finally:
        reload(operator, originals[operator])
        restart(deployment, originals)
        on_each(nodes, lambda node: node.run("rm -f /var/lib/aegislb/shared.*"))


def test_one_command_changes_both_backend_nodes(deployment):
    operator, issued = deployment.balancers[0], deployment.ca.issued()
    assert operator.run("stat -c '%U %a' /etc/aegislb/admin.key") == "root 600\n"
    assert "denied" in operator.run("runuser -u aegislb cat /etc/aegislb/admin.key", check=False)
    seen_in_unit = operator.run(f"nsenter -t {operator.main_pid()} -m cat /etc/aegislb/admin.key", check=False)
    assert operator.path("/etc/aegislb/admin.key").read_text() not in seen_in_unit
    operator.write("/root/web/users", USERS)
    with sharing(deployment) as text:
        receiver = Receiver(deployment)
        assert text.count(ANCHOR) == text.count("127.0.0.1:5055") == 1
        text = text.replace(ANCHOR, NEW_SITE + ANCHOR)

        with requests_never_fail(deployment):
            output, status = apply(operator, text)
            assert status == 0 and "wiki.aegisagent.ai" in output, output
            on_both_nodes(deployment, 401)
            on_both_nodes(deployment, 200, "--user", f"alice:{PASSWORD}")
            active = revisions(deployment)
            assert active[0] == active[1]

            output, status = apply(operator, text.replace("auth = { users", "atuh = { users"))
            assert status == 1 and "atuh" in output and "web.conf" in output, output
            assert revisions(deployment) == active and deployment.curl(WIKI)[0] == 401

            output, status = apply(operator, text.replace("127.0.0.1:5055", "127.0.0.1:5056"))
            assert status == 1 and "api.notebooks.aegisagent.ai stopped working" in output, output
            assert "Rolled back" in output
            assert revisions(deployment) == active
            for node in deployment.nodes:
                assert "127.0.0.1:5055" in node.run("aegisctl explain api.notebooks.aegisagent.ai")
            assert deployment.curl("https://api.notebooks.aegisagent.ai/echo", "--header", "X-API-Key: a")[0] == 200

        receiver.await_events(1)
        receiver.stop()
    assert deployment.ca.issued() == issued
