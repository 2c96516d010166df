"""HAProxy and nginx as HTTP proxies, for comparisons with aegislb."""

import socket

from harness.lab import BALANCER, Process, wait_until

PORTS = {"ours": 8080, "nginx": 8082, "haproxy": 8083}

NGINX_CONF = """
daemon off; master_process off; user root root; pid {dir}/pid; error_log {dir}/error.log;
events {{ }}
http {{
    access_log off;
    client_body_temp_path {dir}/t1; proxy_temp_path {dir}/t2; fastcgi_temp_path {dir}/t3; uwsgi_temp_path {dir}/t4; scgi_temp_path {dir}/t5;
    server {{ listen 8082; location / {{ proxy_pass http://10.10.10.103:80; proxy_http_version 1.1; proxy_request_buffering off; }} }}
}}
"""
HAPROXY_CFG = """
defaults
    mode http
    timeout client 10s
    timeout server 10s
    timeout connect 10s
frontend web
    bind :8083
    default_backend behind
backend behind
    server one 10.10.10.103:80
"""


def start_other(site, name):
    folder = site.folder / name
    folder.mkdir()
    if name == "nginx":
        (folder / "conf").write_text(NGINX_CONF.format(dir=folder))
        command = ("nginx", "-p", str(folder), "-e", str(folder / "error.log"), "-c", str(folder / "conf"))
    else:
        (folder / "conf").write_text(HAPROXY_CFG)
        command = ("haproxy", "-db", "-f", str(folder / "conf"))
    site.backends[name] = Process(site.machine("balancer"), folder, *command)

    def answers():
        with socket.socket() as s:
            return s.connect_ex((BALANCER, PORTS[name])) == 0

    wait_until(answers, what=name)
