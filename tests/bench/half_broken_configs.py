"""The configurations for half-broken servers. A product's `settings` are "default", "leastconn" or "tuned"."""

from pathlib import Path

from half_broken_client import HOST

PORTS = (8001, 8002, 8003, 8004)
SERVERS = [f"127.0.0.1:{port}" for port in PORTS]
BALANCER, VIP = "10.10.10.10", "10.10.10.100"


def aegislb(settings: str) -> str:
    backend = {"default": "", "leastconn": 'balance = "leastconn";', "tuned": """
        balance = "leastconn"; retry_on = [500, 502, 503, 504];
        health = { type = "http"; path = "/health"; interval = "1s"; timeout = "1s"; fall = 2; };"""}[settings]
    timeouts = 'timeouts = { response = "2s"; };' if settings == "tuned" else ""
    servers = ", ".join(f'"{server}"' for server in SERVERS)
    return f"""listeners = ({{ mode = "http"; bind = "*:80"; {timeouts} routes = ({{ backend = "app"; }}); }});
        backends = ({{ name = "app"; servers = [{servers}]; {backend} }});"""


def haproxy(settings: str, servers: list[str] = SERVERS) -> str:
    """HAProxy has no default timeouts. These are from Debian's haproxy.cfg. "httpchk" adds only an HTTP check."""
    backend = {"default": "", "httpchk": "option httpchk GET /", "leastconn": "balance leastconn", "tuned": """
        balance leastconn
        timeout server 2s
        option httpchk GET /health
        option redispatch 1
        retries 2
        retry-on all-retryable-errors
        http-request disable-l7-retry if METH_POST
        default-server inter 1s fall 2 rise 5 observe layer7 error-limit 5 on-error mark-down"""}[settings]
    return f"""global
        maxconn 4000
    defaults
        mode http
        timeout connect 5s
        timeout client 50s
        timeout server 50s
    listen app
        bind :80
        {backend}
""" + "".join(f"        server s{number} {server} check\n" for number, server in enumerate(servers))


def nginx(settings: str) -> str:
    """The free nginx has no active checks. One process keeps all failure counts, as a shared zone would."""
    server, location = ("max_fails=3 fail_timeout=10s", """proxy_read_timeout 2s; proxy_next_upstream_tries 3;
        proxy_next_upstream error timeout http_500 http_502 http_503 http_504;""") if settings == "tuned" else ("", "")
    servers = " ".join(f"server {address} {server};" for address in SERVERS)
    folders = " ".join(f"{name}_temp_path temp;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return f"""daemon off; master_process off; user root root; pid pid; error_log stderr warn;
        events {{ worker_connections 4000; }}
        http {{ access_log off; {folders}
            upstream app {{ {"" if settings == "default" else "least_conn;"} {servers} }}
            server {{ listen 80; location / {{ proxy_pass http://app; {location} }} }} }}"""


def caddy(settings: str) -> str:
    proxy = {"default": "", "leastconn": "lb_policy least_conn", "tuned": """
        lb_policy least_conn
        lb_retries 2
        health_uri /health
        health_interval 1s
        health_timeout 1s
        fail_duration 10s
        max_fails 3
        unhealthy_status 5xx
        transport http {
            response_header_timeout 2s
        }"""}[settings]
    return f"""{{
        admin off
        auto_https off
    }}
    :80 {{
        reverse_proxy {" ".join(SERVERS)} {{
            {proxy}
        }}
    }}"""


def cluster(files: Path, more: str = "") -> str:
    return f'cluster = {{ peers = ["{BALANCER}"]; keys = "{files}/cluster.key"; {more} }};'


def passthrough_balancer(files: Path, balance: str) -> str:
    """Follows etc/balancer.conf, without the VIP and its mirroring."""
    return cluster(files) + f"""
        listeners = ({{ name = "https"; mode = "passthrough"; bind = "*:443";
            timeouts = {{ hello = "5s"; connect = "2s"; idle = "1h"; half_close = "30s"; }};
            routes = ({{ sni = "{HOST}"; backend = "nodes"; balance = "{balance}"; }}); }});
        backends = ({{ name = "nodes"; members = "https"; proxy_protocol = "v2"; retries = 2;
            health = {{ type = "https"; path = "/health"; host = "{HOST}"; expect = ["200-299"];
                       interval = "5s"; timeout = "2s"; fall = 3; rise = 2; }}; }});"""


def terminating_node(files: Path, listener: str = "", vips: str = "") -> str:
    """Follows etc/backend-node.conf, for an application with the default check."""
    return cluster(files, f'tls_keys = "{files}/tls.key"; {vips}') + f"""
        listeners = ({{ name = "https"; mode = "http"; bind = "*:443"; {listener}
            tls = {{ certificates = ["{files}/site.pem"]; session_tickets = "cluster"; }};
            timeouts = {{ request = "10s"; idle = "60s"; response = "10m"; silence = "1h"; tunnel = "1h"; }};
            routes = ({{ host = "{HOST}"; backend = "app"; }},
                      {{ host = "{HOST}"; path = "/health"; respond = {{ healthy_if = ["app"]; }}; }}); }});
        backends = ({{ name = "app"; servers = ({{ name = "local"; address = "{SERVERS[0]}"; }}); }});"""


def backend_node(files: Path) -> str:
    return terminating_node(files, listener='accept_proxy = ["cluster"];')


def pair_node(files: Path) -> str:
    return terminating_node(files, vips=f'vips = ({{ address = "{VIP}/24"; }});')


def two_servers(keys: str) -> str:
    return f'sites = ({{ host = "http://{HOST}"; servers = ["{SERVERS[0]}", "{SERVERS[1]}"]; {keys} }});'


def readme_pair_node(files: Path, keys: str) -> str:
    """Follows the README, with a certificate from a file."""
    return cluster(files, f'tls_keys = "{files}/tls.key"; vips = ({{ address = "{VIP}/24"; }});') + f"""
        listeners = ({{ name = "https"; tls = {{ certificates = ["{files}/site.pem"]; }}; }});
        sites = ({{ host = "{HOST}"; servers = ["{SERVERS[0]}"]; restart_wait = "60s"; {keys} }});"""
