"""WordPress runs behind nginx and php-fpm on both nodes of a pair, with one database and no health check."""

import collections
import contextlib
import pathlib
import subprocess
import time

import pytest

from harness.lab import SLOW, inside, ip_batch, wait_until
from harness.labs.cluster.forward_lab import A, forward_labs, routes
from harness.peers.moody_server import traffic
from harness.peers.packaged_applications import find
from harness.peers.packaged_servers import MariaDB, server

ROOT = pathlib.Path("/usr/share/wordpress")
PAGES, IMAGE = ["/", "/?p=1", "/?page_id=2"], "/wp-includes/images/w-logo-blue.png"
VISITORS = [f"10.10.10.{number}" for number in range(51, 55)]
TITLE = "A blog in a pair"

SETTINGS = """<?php
define('DB_HOST', 'localhost:{socket}'); define('DB_USER', 'root'); define('DB_PASSWORD', '');
define('WP_HOME', 'https://{host}'); define('WP_SITEURL', WP_HOME);
define('WP_CONTENT_DIR', '{root}/wp-content'); define('WP_DEFAULT_THEME', '{theme}');
define('DISABLE_WP_CRON', true);
// WordPress must not call its update service, nor itself.
$GLOBALS['wp_filter']['pre_http_request'][10][] = ['function' => fn() => new WP_Error(), 'accepted_args' => 0];
"""
INSTALL = f"""
define('WP_INSTALLING', true);
$_SERVER['HTTP_HOST'] = '{A}';
function wp_new_blog_notification() {{}}
require '{ROOT}/wp-load.php';
require '{ROOT}/wp-admin/includes/upgrade.php';
wp_install('{TITLE}', 'admin', 'admin@{A}', false, '', 'secret');
"""
FPM = """
[global]
error_log = {folder}/output.log
[wordpress]
listen = 127.0.0.1:9000
pm = static
pm.max_children = 4
"""
NGINX = """
daemon off; master_process off; user root root; pid pid; error_log stderr crit;
events {{}}
http {{
    access_log off;
    client_body_temp_path .; fastcgi_temp_path .; proxy_temp_path .; scgi_temp_path .; uwsgi_temp_path .;
    server {{
        listen 127.0.0.1:8080; root {root}; index index.php;
        add_header X-Copy {name} always;
        location / {{ try_files $uri $uri/ /index.php?$args; }}
        location ~ \\.php$ {{
            include /etc/nginx/fastcgi.conf; fastcgi_param HTTPS on; fastcgi_param HTTP_HOST $host;
            fastcgi_pass 127.0.0.1:9000;
        }}
    }}
}}
"""

Visit = collections.namedtuple("Visit", "sent path status copy")


class WordPress(contextlib.ExitStack):
    """`php` has each node's running php-fpm, which close() stops."""

    def __init__(self, lab, folder):
        super().__init__()
        self.lab, self.folder, self.php = lab, folder, {}
        # Debian's WordPress reads its settings from /etc. The PID namespace ends the workers with their master.
        self.with_settings = ["unshare", "--mount", "--pid", "--kill-child", "sh", "-c",
                              'mount --bind "$0" /etc/wordpress && exec "$@"', folder / "settings"]

    def install(self, theme):
        for name in ("database", "settings"):
            (self.folder / name).mkdir()
        database = self.enter_context(MariaDB(self.folder / "database").running(self.lab.town.machine("client")))
        assert not database.admin("create database wordpress")
        (self.folder / "settings/config-default.php").write_text(
            SETTINGS.format(socket=database.socket, host=A, root=ROOT, theme=theme))
        with inside(self.lab.town.machine("client")):
            subprocess.run([*self.with_settings, find("php"), "-r", INSTALL], check=True, timeout=60 * SLOW)

    def start(self, node):
        folder = self.folder / f"nginx-{node.name}"
        folder.mkdir()
        (folder / "nginx.conf").write_text(NGINX.format(root=ROOT, name=node.name))
        self.enter_context(server(self.lab.town.machine(node.name), folder, 8080,
                                  find("nginx"), "-e", "stderr", "-p", folder, "-c", "nginx.conf"))
        self.start_php(node)

    def start_php(self, node):
        folder = self.folder / f"php-{node.name}"
        folder.mkdir(exist_ok=True)
        (folder / "fpm.conf").write_text(FPM.format(folder=folder))
        self.php[node] = self.enter_context(contextlib.ExitStack())
        self.php[node].enter_context(server(self.lab.town.machine(node.name), folder, 9000, *self.with_settings,
                                            find("php-fpm"), "-F", "-R", "-y", folder / "fpm.conf"))

    def visit(self, number):
        """The visitors take turns, and every fourth request of each is for the image."""
        turn, visitor = divmod(number, len(VISITORS))
        sent, path = time.monotonic(), [*PAGES, IMAGE][(turn + visitor) % 4]
        reply = self.lab.get(A, path, source=VISITORS[visitor])
        is_wrong = reply.status == 200 and path != IMAGE and TITLE.encode() not in reply.content
        return Visit(sent, path, "another page" if is_wrong else reply.status, reply.headers.get("x-copy"))


@pytest.fixture
def wordpress(towns, authority, tmp_path):
    theme = min(ROOT.glob("wp-content/themes/*/style.css"), default=None)
    if not theme:
        pytest.skip("needs WordPress and a theme: sh contrib/packages servers")
    with forward_labs(towns, authority) as make:
        lab = make("pair", routes=routes(A),
                   applications='{ name = "a"; servers = ["127.0.0.1:8080"]; restart_wait = "60s"; }')
        with inside(lab.town.machine("client")):
            ip_batch(*(f"address add {address}/24 dev eth0" for address in VISITORS))
        with WordPress(lab, tmp_path) as wordpress:
            wordpress.install(theme.parent.name)
            for node in lab.nodes:
                wordpress.start(node)
            lab.start()
            yield wordpress


def test_visitors_leave_a_copy_without_php_and_return(wordpress):
    owner, standby = wordpress.lab.nodes

    def await_served_by(node, seconds):
        wait_until(lambda: [visit[2:] for visit in visits[-16:]] == [(200, node.name)] * 16, seconds,
                   f"{node.name} to serve all visitors")

    # On a busy machine, PHP serves fewer pages than are asked for, and an unbounded queue would end in timeouts.
    with traffic(wordpress.visit, 0.15, at_once=len(VISITORS)) as visits:
        await_served_by(owner, 30)
        wordpress.php[owner].close()
        stopped = time.monotonic()
        await_served_by(standby, 30)
        wordpress.start_php(owner)
        await_served_by(owner, 90)
    failed = [visit for visit in visits if visit.status != 200]
    assert {(visit.status, visit.copy) for visit in failed} == {(502, owner.name)}
    assert IMAGE not in {visit.path for visit in failed}
    assert max(visit.sent for visit in failed) - stopped <= 8 * SLOW
