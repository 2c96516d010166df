"""Peer configurations for the feature workloads, as edits to the templates in peers.py."""

from dataclasses import replace

from peers import Peer

Edits = dict[str, list[tuple[str, str]]]  # peer name -> (old text, new text)

# The server may speak first, so no peer defers accept.
TCP: Edits = {
    "aegislb": [
        ('"passthrough"', '"tcp"'),
        ('routes = ( {{ sni = ["{name}", "*.{name}"]; backend = "aegis"; }} );', 'default_backend = "aegis";'),
    ],
    "haproxy": [
        (" defer-accept", ""),
        ("tcp-request inspect-delay 5s", ""),
        ("tcp-request content accept if {{ req.ssl_hello_type 1 }}", ""),
        ("use_backend aegis if {{ req.ssl_sni -i {name} }}", "default_backend aegis"),
    ],
    "nginx": [("ssl_preread on;", ""), ("proxy_pass $backend;", "proxy_pass aegis;")],
}
TCP["haproxy-splice"] = TCP["haproxy"]

# Verified TLS 1.3 with AES-128-GCM, on pooled connections.
SERVER_TLS: Edits = {
    "aegislb": [("health  =", 'tls = {{ ca = "{certificate}"; server_name = "{name}"; }}; health =')],
    "haproxy": [(":{server}", ":{server} ssl verify required ca-file {certificate} verifyhost {name} sni str({name})"
                              " ciphersuites TLS_AES_128_GCM_SHA256")],
    "nginx": [("proxy_pass http://aegis;", """proxy_pass https://aegis;
            proxy_ssl_protocols TLSv1.3;
            proxy_ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;
            proxy_ssl_verify on;
            proxy_ssl_trusted_certificate {certificate};
            proxy_ssl_server_name on;
            proxy_ssl_name {name};""")],
}

# An allow list, a rate limit that is never reached, a body limit, a prefix rewrite and header edits.
MIDDLEWARE: Edits = {
    "aegislb": [('backend = "aegis";', """backend = "aegis";
            allow = ["127.0.0.0/8"];
            rate_limit = {{ requests = 1000000; per = "1s"; }};
            max_body = 1048576;
            rewrite = {{ strip_prefix = "/some"; }};
            headers = {{ request_set = ({{ name = "X-Service"; value = "bench"; }});
                         response_set = ({{ name = "X-Frame-Options"; value = "DENY"; }}); }};""")],
    "haproxy": [("\nbackend aegis", """\nbackend aegis
    stick-table type ip size 100k expire 10s store http_req_rate(1s)
    http-request deny unless {{ src 127.0.0.0/8 }}
    http-request track-sc0 src
    http-request deny deny_status 429 if {{ sc_http_req_rate(0) gt 1000000 }}
    http-request deny deny_status 413 if {{ req.hdr_val(content-length) gt 1048576 }}
    http-request replace-path ^/some(/.*) \\1
    http-request set-header X-Forwarded-Prefix /some
    http-request set-header X-Service bench
    http-response set-header X-Frame-Options DENY""")],
    "nginx": [
        ("access_log off;", "access_log off; limit_req_zone $binary_remote_addr zone=clients:1m rate=1000000r/s;"),
        ("location / ", "location /some/ "),
        ("proxy_pass http://aegis;", """proxy_pass http://aegis/;
            allow 127.0.0.0/8;
            deny all;
            limit_req zone=clients burst=1000000 nodelay;
            client_max_body_size 1m;
            proxy_set_header X-Forwarded-Prefix /some;
            proxy_set_header X-Service bench;
            add_header X-Frame-Options DENY;"""),
    ],
}

# The first tier passes TLS through and names the client with the PROXY protocol. The second terminates TLS.
FIRST_TIER: Edits = {
    "aegislb": [("health  =", 'proxy_protocol = "v2"; health =')],
    "haproxy": [(":{server}", ":{server} send-proxy-v2")],
    "nginx": [("ssl_preread on;", "ssl_preread on; proxy_protocol on;")],
    "traefik": [("servers:", "proxyProtocol: {{version: 2}}\n        servers:")],
}
SECOND_TIER: Edits = {
    "aegislb": [("routes =", 'accept_proxy = ["127.0.0.1"]; routes =')],
    "haproxy": [(" defer-accept", " defer-accept accept-proxy")],
    "nginx": [(" deferred", " deferred proxy_protocol"), ("For $remote_addr", "For $proxy_protocol_addr")],
    "traefik": [("    address: 127.0.0.1:{port}\n",
                 "    address: 127.0.0.1:{port}\n    proxyProtocol: {{trustedIPs: [127.0.0.1]}}\n")],
}

# Only nginx has to be told to forward an upgrade.
WEBSOCKET: Edits = {
    "aegislb": [],
    "haproxy": [],
    "nginx": [('Connection "";', "Connection upgrade; proxy_set_header Upgrade $http_upgrade;")],
    "traefik": [],
}

# One buffer holds the whole body of B1.
BUFFERS: Edits = {
    "haproxy": [("maxconn 9000", "maxconn 9000\n    tune.bufsize 32768")],
    "nginx": [("tcp_nodelay on;", "tcp_nodelay on; proxy_buffer_size 32k; proxy_buffers 4 32k; http2_chunk_size 16k;")],
}


def merged(base: Edits, more: Edits) -> Edits:
    """Return both sets of edits, for the peers in `more`."""
    return {name: [*base.get(name, []), *edits] for name, edits in more.items()}


# Each balancer writes its usual access log line to a file, in batches if it can.
BROWSER = merged(BUFFERS, {
    "aegislb": [("{access}", "{folder}/access.log")],
    "haproxy": [("mode http", "mode http\n    option httplog\n    log stderr format raw local0")],
    "nginx": [("access_log off;", "access_log {folder}/access.log combined buffer=64k flush=1s;")],
})


def compression(aegislb: str) -> Edits:
    """Add compression at each program's default level. Debian's HAProxy and nginx have no zstd."""
    return {
        "aegislb": [('backend = "aegis";', 'backend = "aegis"; compress = {{ ' + aegislb + " }};")],
        "haproxy": [("\nbackend aegis", "\nbackend aegis\n    compression algo gzip\n    compression type text/")],
        "nginx": [("proxy_http_version 1.1;", "proxy_http_version 1.1; gzip on; gzip_types text/javascript;")],
    }


FEATURES = {"tcp": TCP, "server_tls": SERVER_TLS, "middleware": MIDDLEWARE, "first_tier": FIRST_TIER,
            "two_tiers": SECOND_TIER, "websocket": WEBSOCKET, "browser": BROWSER,
            "browser_gzip": merged(BROWSER, compression("")),
            "browser_zstd": merged(BROWSER, compression('encodings = ["zstd", "gzip"];'))}


def with_feature(peer: Peer, feature: str) -> Peer:
    return with_edits(peer, FEATURES[feature]) if feature else peer


def with_edits(peer: Peer, edits: Edits) -> Peer:
    template = peer.template
    for old, new in edits[peer.name]:
        if template.count(old) != 1:
            raise ValueError(f"the {peer.name} template must contain {old!r} exactly once")
        template = template.replace(old, new)
    return replace(peer, template=template)
