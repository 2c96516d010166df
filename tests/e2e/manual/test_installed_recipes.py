"""The recipes of doc/recipes.md that need other programs or several machines, with the packaged user and paths.

Every file and command comes from the manual. The hosts end in .test, and have certificates from the internal CA."""

import contextlib
import http.client
import http.server
import ipaddress
import re
import socket
import ssl
from pathlib import Path

import pytest

from harness.lab import SLOW, inside, wait_until
from harness.labs.cluster.shared_lab import VIP, Cluster, Node
from harness.labs.dashboard_lab import chromium
from harness.labs.installed_lab import TOP
from harness.peers.packaged_applications import find
from harness.peers.packaged_servers import MariaDB, listens, program
from harness.peers.threaded_server import ThreadedServer

pytestmark = pytest.mark.real_root
VISITOR, WORDPRESS = "10.10.10.50", Path("/usr/share/wordpress")

# The machine has no systemd. This restart kills nginx, which leaves its socket, and then runs the recipe's override.
SYSTEMCTL = """systemctl() {
    [ "$*" = 'restart nginx' ] || return 0
    if [ -f /run/nginx.pid ]; then
        kill -s KILL -- "-$(cat /run/nginx.pid)"
        rm /run/nginx.pid
        $(sed -n s/^ExecStopPost=//p /etc/systemd/system/nginx.service.d/web.conf)
    fi
    nginx </dev/null >/dev/null
    until [ -s /run/nginx.pid ]; do sleep 0.1; done
}
"""
NGINX_PACKAGE = """rm -f /etc/nginx/conf.d/* /etc/nginx/sites-enabled/*
ln -s ../sites-available/default /etc/nginx/sites-enabled
mkdir -p /var/log/nginx /var/lib/nginx /var/www
"""
# Debian's wp-config.php reads X-Forwarded-Proto, which the one from wordpress.org does not.
WP_CONFIG = """<?php
define('DB_HOST', '10.10.10.50'); define('DB_NAME', 'wordpress');
define('DB_USER', 'app'); define('DB_PASSWORD', 'secret');
$table_prefix = 'wp_';
define('DISABLE_WP_CRON', true);
// WordPress must not call its update service or itself, nor send mail.
$GLOBALS['wp_filter']['pre_http_request'][10][] = ['function' => fn() => new WP_Error(), 'accepted_args' => 0];
function wp_mail() {}
require_once ABSPATH . 'wp-settings.php';
"""
APACHE = """ServerName localhost
Listen 127.0.0.1:8080
User www-data
Group www-data
PidFile /run/apache.pid
ErrorLog /var/apache.log
DocumentRoot /var/dav
DavLockDB /var/dav/.locks
<Location />
    Dav on
</Location>
""" + "".join(f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n"
              for name in ("mpm_prefork", "authz_core", "dav", "dav_fs"))


def section(heading):
    text = re.search(rf"(?s)\n### {heading}\n(.*?)\n##", (TOP / "doc/recipes.md").read_text())[1]
    return re.sub(r"(?m)^acme .*", 'acme = { directory = "internal"; };', text).replace("example.org", "example.test")


def blocks(heading, language):
    return re.findall(rf"(?s)```{language}\n(.*?)```", section(heading))


class Application(http.server.BaseHTTPRequestHandler):
    """Responds with the server's page for the path, or else with the visitor's address."""

    def do_GET(self):
        status, body = self.server.pages.get(self.path) or (200, self.headers["X-Real-IP"] or "")
        self.wfile.write(f"HTTP/1.0 {status} Status\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Machine(Node):
    def serve(self, conf):
        self.output("cat >/etc/aegislb.conf", conf)
        self.start()
        self.expect_site(conf)

    def expect_site(self, conf):
        """Makes get() request the file's site, if it has one."""
        if host := re.search(r'host = "(.*?)"', conf):
            wait_until(lambda: "ACME: valid" in self.ask("show certs"), 60, "the certificate")
            self.host, self.trust = host[1], ssl.create_default_context(cadata=self.ask("show ca"))

    def application(self):
        return self.cluster.enter_context(
            ThreadedServer(("127.0.0.1", 8080), Application, machine=self.machine, pages={}))

    def get(self, path="/", headers=(), method="GET", through=None, port=443):
        with inside(self.machines.network.machines["client"]):
            plain = socket.create_connection(((through or self).address, port), 60 * SLOW)
        with contextlib.closing(http.client.HTTPConnection(self.host)) as connection:
            connection.sock = self.trust.wrap_socket(plain, server_hostname=self.host) if port == 443 else plain
            connection.request(method, path, headers={"Host": self.host, **dict(headers)})
            response = connection.getresponse()
            return response.status, response.read().decode(), response.headers


@pytest.fixture
def boot(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        def boot(name="lb-01"):
            cluster.nodes.append(Machine(cluster, name))
            return cluster.nodes[-1]
        yield boot


def start_nginx(node, edit=str):
    if not Path("/etc/nginx/sites-enabled").exists():
        pytest.skip("needs Debian's nginx package")
    node.output(NGINX_PACKAGE + "cat >/etc/nginx/conf.d/web.conf", edit(*blocks("PHP and WordPress", "nginx")))
    node.output(SYSTEMCTL + blocks("PHP and WordPress", "sh")[0])


def test_only_aegislb_reaches_nginx_which_restarts_after_a_kill(boot):
    start_nginx(node := boot())
    node.output("mkdir -p /var/www/example/docs; printf index >/var/www/example/docs/index.html")
    node.serve(*blocks("PHP and WordPress", "conf"))
    status, _, headers = node.get("/docs?a=1")
    assert (status, headers["Location"]) == (301, "/docs/?a=1")
    for user, exit_status in ("aegislb", 0), ("www-data", 1):
        assert node.run(f"setpriv --reuid {user} --regid {user} --clear-groups "
                        "test -w /run/web/nginx.sock").returncode == exit_status
    node.output(SYSTEMCTL + "systemctl restart nginx")
    wait_until(lambda: node.get("/docs/")[:2] == (200, "index"), 30, "the restarted nginx")


@pytest.mark.long
def test_wordpress_installs_and_logs_in_and_diagnose_names_the_missing_line(boot, tmp_path):
    if not any(WORDPRESS.glob("wp-content/themes/*/style.css")):
        pytest.skip("needs WordPress and a theme: sh contrib/packages servers")
    start_nginx(node := boot())
    client = node.machines.network.machines["client"]
    (tmp_path / "database").mkdir()
    database = node.cluster.enter_context(MariaDB(tmp_path / "database").running(client, "--skip-name-resolve"))
    assert not database.admin("create database wordpress; grant all on wordpress.* to app")
    node.output(f"""cat >/run/wp-config.php; mount -n --bind /run/wp-config.php {WORDPRESS}/wp-config.php
        ln -s {WORDPRESS} /var/www/example; mkdir /run/php; {find("php-fpm")} -D </dev/null >/dev/null 2>&1
        ln -s /run/php/php*-fpm.sock /run/php/php-fpm.sock""", WP_CONFIG)
    node.serve(*blocks("PHP and WordPress", "conf"))
    url = f"https://{node.host}"

    with inside(client), chromium(tmp_path) as browser:
        browser.driver.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
        browser.open(url)
        assert browser.driver.current_url == f"{url}/wp-admin/install.php"
        password = wait_until(lambda: browser.evaluate("document.querySelector('#pass1').value"), 30, "a password")
        for field, text in ("#weblog_title", "Blog"), ("#user_login", "alice"), ("#admin_email", "alice@example.test"):
            browser.type(field, text)
        browser.click("#submit")
        browser.wait("h1", "Success")
        browser.open(f"{url}/wp-login.php?redirect_to={url}/wp-admin/profile.php")
        # The page clears and focuses its fields on a timer, which would disturb typing.
        browser.evaluate("(user_login.value = 'alice', user_pass.value = arguments[0], loginform.submit())", password)
        browser.wait("h1", "Profile")
        assert not [error for error in browser.errors() if "Mixed Content" in error]
    assert database.admin("select option_value from wordpress.wp_options where option_name = 'siteurl'") == url
    assert f'"{VISITOR}"' in database.admin(
        "select meta_value from wordpress.wp_usermeta where meta_key = 'session_tokens'")

    start_nginx(node, lambda text: text.replace("fastcgi_param HTTPS on;", ""))
    wait_until(lambda: node.get("/wp-login.php")[2]["Location"] == f"{url}/wp-login.php", 30, "the redirect loop")
    assert "fastcgi_param HTTPS on" in node.run(f"aegisctl diagnose {node.host}/wp-login.php").stdout
    # This is what an installation without the line leaves. Correcting only the URL would cause the loop above.
    assert not database.admin("update wordpress.wp_options set option_value = replace(option_value, 'https:', 'http:') "
                              "where option_name in ('siteurl', 'home')")
    for path in "/wp-login.php", "/wp-admin/":
        assert "fastcgi_param HTTPS on" in node.run(f"aegisctl diagnose {node.host}{path}").stdout


@pytest.mark.parametrize("cure", ["headers", "ServerName", None])
def test_apache_moves_and_copies_files(boot, cure):
    apache, node = program("apache2", "apache2-bin"), boot()
    conf, = blocks("WebDAV with Apache", "conf")
    name = re.search("`(ServerName .*?)`", section("WebDAV with Apache"))[1] if cure == "ServerName" else ""
    node.output(f"install -d -o www-data /var/dav; cat >/run/apache.conf; {apache} -f /run/apache.conf >/dev/null 2>&1",
                APACHE + f"<VirtualHost *:8080>\n{name}\n</VirtualHost>\n")
    wait_until(lambda: listens(node.machine, 8080), 60, "Apache")
    node.serve(conf if cure == "headers" else re.sub("headers = .*", "", conf))
    assert node.get("/a", method="PUT")[0] == 201
    for method, target in ("COPY", "b"), ("MOVE", "c%20d"):
        assert node.get("/a", {"Destination": f"https://{node.host}/{target}"}, method)[0] == (201 if cure else 502)
    assert node.path("/var/dav/c d").exists() == bool(cure)


def test_the_machine_at_home_sees_the_visitors_of_the_rented_one(boot):
    """A second network on the same link stands in for the VPN."""
    rented, home = boot("lb-01"), boot("lb-02")
    rented.output("ip address add 10.8.0.1/24 dev eth0")
    home.output("ip address add 10.8.0.2/24 dev eth0")
    rented_conf, home_conf = blocks("A rented machine in front of your home", "conf")
    home.application()
    home.serve(home_conf)
    rented.serve(rented_conf)
    for entrance in rented, home:
        assert home.get(through=entrance)[:2] == (200, VISITOR)
        assert home.get("/a", through=entrance, port=80)[2]["Location"] == f"https://{home.host}/a"


def install_refresh(node, reload="aegisctl reload"):
    """Returns a function that publishes two lists on the node's own server, and tells if the script accepts them."""
    script, = blocks("A long address list from a file", "sh")
    script, count = re.subn(r"https://\S+\.com", "http://127.0.0.1:8080", script.replace("aegisctl reload", reload))
    assert count == 2 and "https:" not in script
    node.output("install /dev/stdin /run/refresh", script)
    pages = node.application().pages

    def refresh(v4, v6="2001:db8::/32", status=200):
        pages.update({"/ips-v4": (status, v4), "/ips-v6": (200, v6)})
        return node.run("/run/refresh").returncode == 0
    return refresh


def test_a_list_is_refreshed_and_survives_bad_downloads(boot):
    refresh = install_refresh(node := boot())
    conf, = blocks("A long address list from a file", "conf")
    node.serve(re.sub("(?s)listeners.*", "", conf))
    assert refresh("192.0.2.0/24")
    node.output("cat >/etc/aegislb.conf; aegisctl reload", conf)
    claim = {"CF-Connecting-IP": "203.0.113.7"}
    assert node.get(headers=claim)[1] == VISITOR

    assert refresh(f"# A comment\r\n2001:DB8::/32\r\n{VISITOR}  # a single address\r\n")
    assert node.get(headers=claim)[1] == "203.0.113.7"
    for download in ("192.0.2.0/24", "::1/128", 503), ("<html>", "::1/128"), ("", ""), ("192.0.2.300/24",):
        assert not refresh(*download)
        node.output("aegisctl reload")
        assert node.get(headers=claim)[1] == "203.0.113.7"


def test_a_countrys_list_is_refreshed_in_a_shared_configuration(boot):
    refresh = install_refresh(node := boot(), "aegisctl apply --edited")
    conf, = blocks("A long address list from a file", "conf")
    include = re.search("@include.*", conf)[0]
    shared = re.sub("(?s)listeners.*|user [^\n]*", "", conf).replace("servers", f"allow = [\n{include}\n]; servers")
    node.output(f"aegisctl cluster init --role both --vip {VIP}/24\n"
                "echo '\"192.0.2.0/24\",' >/etc/aegislb/networks.conf")
    node.configure("web")
    node.start()
    assert node.apply(shared)[0] == 0
    node.expect_site(shared)
    assert node.get()[0] == 403
    country = "".join(f"{ipaddress.ip_address('100.64.0.0') + 32 * number}/28\n" for number in range(20_000))
    for _ in "a new list", "the same list":
        assert refresh(f"{country}{VISITOR}/32")
        assert node.get()[0] == 200
