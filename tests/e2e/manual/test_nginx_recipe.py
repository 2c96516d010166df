"""The manual's recipe for a web server behind aegislb works with Debian's nginx.conf and the packaged user."""

import contextlib
import http.client
import re
from pathlib import Path

import pytest

from harness.lab import wait_until
from harness.labs.cluster.shared_lab import Cluster, Node, web
from harness.labs.installed_lab import TOP

# The machine has no systemd. This restart kills nginx, which leaves its socket, and then runs the recipe's override.
SYSTEMCTL = """systemctl() {
    [ "$*" = 'restart nginx' ] || return 0
    if [ -f /run/nginx.pid ]; then
        kill -s KILL -- "-$(cat /run/nginx.pid)"
        rm /run/nginx.pid
        $(sed -n s/^ExecStopPost=//p /etc/systemd/system/nginx.service.d/static.conf)
    fi
    nginx </dev/null >/dev/null
    until [ -s /run/nginx.pid ]; do sleep 0.1; done
}
"""
FILES = """rm -f /etc/nginx/conf.d/* /etc/nginx/sites-enabled/*
ln -s ../sites-available/default /etc/nginx/sites-enabled
mkdir -p /var/log/nginx /var/lib/nginx /var/www/example/docs /var/www/example/assets
printf index >/var/www/example/docs/index.html
printf 0123456789 >/var/www/example/assets/a.css
"""


def get(node, path, headers=()):
    with contextlib.closing(http.client.HTTPConnection("www.example.org")) as connection:
        connection.sock = node.cluster.connect("www", node.address)
        connection.request("GET", path, headers=dict(headers))
        response = connection.getresponse()
        return response.status, response.read(), response.headers


@pytest.mark.real_root
@pytest.mark.skipif(not Path("/etc/nginx/sites-enabled").exists(), reason="needs Debian's nginx package")
def test_nginx_serves_files_only_through_aegislb(tmp_path):
    section = (TOP / "doc/migration.md").read_text().partition("\n## PHP and other web server features\n")[2]
    recipe = dict(re.findall(r"(?s)```(\w+)\n(.*?)```", section))
    with Cluster(tmp_path, 1) as cluster:
        cluster.nodes.append(node := Node(cluster, "lb-01"))
        cluster.enter_context(node.listen())
        node.install_certificate()
        node.output(FILES + "cat >/etc/nginx/conf.d/static.conf", recipe["nginx"])
        node.output(SYSTEMCTL + recipe["sh"])
        node.output("cat >/etc/aegislb.conf", 'user = "aegislb";\n' + web(recipe["conf"]))
        node.start()

        status, _, headers = get(node, "/docs?a=1")
        assert (status, headers["Location"]) == (301, "/docs/?a=1")
        assert get(node, "/docs/")[:2] == (200, b"index") and get(node, "/missing")[0] == 404
        status, body, headers = get(node, "/assets/a.css", {"Range": "bytes=2-4"})
        assert (status, body, headers["Content-Type"]) == (206, b"234", "text/css")
        assert get(node, "/assets/a.css", {"If-None-Match": headers["ETag"]})[0] == 304

        for user, exit_status in ("aegislb", 0), ("www-data", 1):
            assert node.run(f"setpriv --reuid {user} --regid {user} --clear-groups "
                            "test -w /run/static/nginx.sock").returncode == exit_status

        node.output(SYSTEMCTL + "systemctl restart nginx")
        wait_until(lambda: get(node, "/docs/")[0] == 200, 30, "the restarted nginx")
