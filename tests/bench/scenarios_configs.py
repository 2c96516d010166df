"""The balancers' configurations for scenarios.py, as edits to the templates. A peer without edits takes no part."""

from features import BUFFERS, Edits, compression, merged

USER, PASSWORD = "visitor", "correct-horse"
HASH = "$2y$10$xIFGch5ecPwSKTCckvPOAeyuwXA1bNAJlTxEiTPgt20Jqwdenl1Bq"  # bcrypt with cost 10
SERVERS = 500
CADDY_PROXY = "reverse_proxy 127.0.0.1:{server}"

# No balancer writes an access log, and nginx streams uploads as the others do.
PROXY = merged(BUFFERS, {
    "aegislb": [],
    "haproxy": [],
    "nginx": [("access_log off;", "access_log off; client_max_body_size 0; client_body_buffer_size 64k;"
                                  " proxy_request_buffering off;")],
    "caddy": [("log {{\n        output file {folder}/access.log\n    }}", "bind 127.0.0.1")],
})

COMPRESS = merged(PROXY, compression('encodings = ["zstd", "gzip"];') | {
    "caddy": [(CADDY_PROXY, f"encode zstd gzip\n    {CADDY_PROXY}")],
})

# The peers send a file that was compressed beforehand.
FILES = merged(PROXY, {
    "aegislb": [('backend = "aegis";', 'files = "{root}"; compress = true;')],
    "nginx": [("proxy_pass http://aegis;", "root {root}; default_type text/javascript; gzip_static on;")],
    "caddy": [(CADDY_PROXY, "root * {root}\n    file_server {{\n        precompressed gzip\n    }}")],
})

LOGIN = merged(PROXY, {
    "aegislb": [('backend = "aegis";', 'backend = "aegis"; auth = {{ users = "{users}"; }};')],
    "haproxy": [("\nbackend aegis", f"\nuserlist users\n    user {USER} password {HASH}\nbackend aegis\n"
                                    "    http-request auth unless {{ http_auth(users) }}")],
    "nginx": [("proxy_http_version 1.1;", "proxy_http_version 1.1; auth_basic bench; auth_basic_user_file {users};")],
    "caddy": [(CADDY_PROXY, f"basicauth {{{{\n        {USER} {HASH}\n    }}}}\n    {CADDY_PROXY}")],
})

AEGISLB_SERVER = '{{ name = "aegis-01"; address = "127.0.0.1:{server}"; }}'
HAPROXY_SERVER = "server aegis-01 127.0.0.1:{server}"
STATISTICS: Edits = {
    "aegislb": [('"{folder}/aegislb.sock";', '"{socket}"; http = {{ bind = ["127.0.0.1:{status_port}"]; }};'),
                (AEGISLB_SERVER, ", ".join(AEGISLB_SERVER.replace("01", str(i + 1)) for i in range(SERVERS)))],
    "haproxy": [("maxconn 9000", "maxconn 9000\n    stats socket {socket}"),
                ("frontend web", "frontend metrics\n    bind 127.0.0.1:{status_port}\n"
                                 "    http-request use-service prometheus-exporter\nfrontend web"),
                (HAPROXY_SERVER, "\n    ".join(HAPROXY_SERVER.replace("01", str(i + 1)) for i in range(SERVERS)))],
}
