"""The files of a typical HAProxy and keepalived pair."""

HAPROXY = """global
    user haproxy
    group haproxy
    daemon
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
frontend web
    bind *:80
    default_backend app
backend app
    option httpchk GET /
    server app {server} check
"""

KEEPALIVED = """global_defs {{
    router_id LB
}}
vrrp_script chk_haproxy {{
    script "killall -0 haproxy"
    weight 2
}}
vrrp_script maintenance {{
    script "/bin/sh {check}"
    interval 0.2
    timeout 20
    weight -20
}}
vrrp_instance VI_1 {{
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority {priority}
    authentication {{
        auth_type PASS
        auth_pass secret
    }}
    virtual_ipaddress {{
        {vips}
    }}
    track_script {{
        chk_haproxy
        maintenance
    }}
    notify {notify}
}}
"""


def keepalived(priority: int, vips: list[str], check: str, notify: str) -> str:
    return KEEPALIVED.format(priority=priority, vips="\n".join(f"{vip}/24" for vip in vips), check=check, notify=notify)
