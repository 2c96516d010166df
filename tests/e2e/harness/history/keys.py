"""The reloadable keys, and the values that a history gives them.

The keys and their types come from the reference, which test_reference.py keeps equal to the parser's key tables.
Booleans, choices, networks, durations and numbers get their values from the type. Any other key needs a row in VALUES.
The values let the observer's main visitor pass most guards and conditions, so that one key seldom hides another.
"""

import re

from harness.labs.cluster.shared_lab import USERS
from harness.reference import ENTRIES, TOP

ROUTE = "listeners.routes"
FRIENDS, GUESTS, STRANGERS, PROXIES = (f"10.{number}.0.0/16" for number in range(20, 24))
SERVICE = "http://127.0.0.1:8002"

_TABLE = (TOP / "doc/operation.md").read_text().split("### Changes that need a restart")[1].split("\n#")[0]
NEED_RESTART = set(re.findall(r"`(.*?)`", "".join(re.findall(r"(?m)^\|[^|]*", _TABLE))))

EXCEPTIONS = {
    "acme": "without the group, the sites do not load",
    "acme.agree_tos": "it has one valid value",
    "acme.directory": "another CA needs an ACME server; see tests/e2e/acme",
    "backends.members": "it needs a cluster with two tiers",
    **{key: "it needs Cloudflare's API, whose default URL no test may reach"
       for key in ENTRIES if key.startswith("dns_failover")},
    "listeners.local_hosts": "it needs two listeners that belong together; see tests/e2e/cluster/test_local_hosts.py",
}
COVERED = [key for key in ENTRIES if key not in NEED_RESTART and key not in EXCEPTIONS]

# These go only with their group. The defaults name outside services, or the test depends on the key.
PINNED = {"acme.dns.api_url", "acme.dns.nameservers", "alerts.targets.url", "alerts.targets.url_file", "dns",
          "dns.nameservers", "discovery.docker.socket", "status", "cluster.peers", "cluster.admin_keys",
          "cluster.tls_keys", "listeners.tls", "listeners.tls.certificates"}


def files(suffix):
    return [f"@files/one.{suffix}", f"@files/two.{suffix}"]


def named(name):
    return [[{"name": name, "value": value}] for value in "12"]


# A key takes the row of its longest suffix. A group's first value also creates the group for a key within it.
VALUES = {
    "log": [{"access": "one.access"}, {"level": "debug"}], "log.target": ["one.log", "two.log"],
    "log.access": ["one.access", "two.access", "off"],
    "limits": [{"connections": 900}, {"memory": "2G"}], "limits.connections": [500, 700], "memory": ["1G", "3G"],
    "status": [{"http": {"bind": ["*:8081"]}}, {}],
    "http": [{"bind": [f"*:{port}"], "allow": [FRIENDS]} for port in (8081, 8082)],
    "http.bind": [["*:8081"], ["*:8082"]], "actions": [{"users": path} for path in files("users")],
    "users": files("users"), "hosts": [["status.example.org"], ["lb.example.org"]],

    "accept_proxy": [[PROXIES], [PROXIES, GUESTS]], "allow": [[FRIENDS], [FRIENDS, GUESTS]],
    "client": [[FRIENDS], [FRIENDS, GUESTS]], "tcp_keepalive": [{"idle": "40s"}, "off"],
    "timeouts": [{"connect": "20s"}, {"idle": "5m"}],
    "listeners.rate_limit": [{"connections": count, "per": "1d"} for count in (5, 9)],
    "rate_limit.connections": [4, 8], "per": ["12h", "1d"], "burst": [11, 13], "requests": [10, 12],
    "sni": [["a.example.org"], ["*.example.org"]], "routes.alpn": [["http/1.1"], ["xmpp-client"]],
    **dict.fromkeys(["backend", "non_tls_backend"], ["web", "db"]),
    "default_backend": ["web", "db", "alt"],  # passthrough cannot use a backend that has gained tls
    "forwarded_headers": [["X-Forwarded-For"], ["X-Real-IP", "Forwarded"]],
    "client_address": ["peer", "header:X-Forwarded-For"], "max_head": ["2k", "16k"], "max_headers": [30, 100],

    "listeners.tls": [{"certificates": [{"certificate": path}], "acme": True} for path in files("pem")],
    "certificates": [[{"certificate": path}] for path in files("pem")], "certificate": files("pem"),
    "key": files("key"), "certificates.host": [["a.example.org"], ["b.example.org"]],
    "tls.acme": [True, ["unknown.example.org"]],
    "ciphers": ["ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-CHACHA20-POLY1305"],
    "tls.alpn": [["http/1.1"], ["h2", "http/1.1"]], "session_tickets": ["local", "off"],
    "ca": files("ca"), "client_ca": files("ca"), "client_crl": files("crl"), "client_header": ["X-Dn", "X-Id"],
    "client_hosts": [[{"host": [f"{name}.example.org"], "client_ca": "@files/one.ca"}] for name in "ab"],
    "client_hosts.host": [["b.example.org"], ["c.example.org"]],

    "email": ["one@example.org", "two@example.org"], "acme.challenge": ["http-01", "tls-alpn-01"],
    "acme.dns": [{"provider": "cloudflare", "token_file": path, "api_url": SERVICE, "nameservers": ["127.0.0.1:5301"]}
                 for path in files("dns")],
    "dns.token_file": files("dns"), "token_file": files("token"),
    "api_url": [f"{SERVICE}/one", f"{SERVICE}/two"], "program": files("sh"),
    "eab": [{"key_id": name, "hmac_key_file": "@files/one.hmac"} for name in "ab"], "key_id": ["one", "two"],
    "hmac_key_file": files("hmac"), "profile": ["classic", "shortlived"], "key_type": ["ec256", "ec384"],
    "import": files("json"),

    "path": ["/api", "/api/x"], "path_prefix": ["/a", "/api"], "path_exact": ["/api/x", "/"],
    "path_regex": ["x$", "^/[ao]"], "host_regex": ["^[a-c]", "org$"],
    "paths": [[{"path": "/other", "public": True}], [{"path": "/other", "deny": [FRIENDS]}]],
    "nodes": [["lb-01"], ["lb-02"]], "weight": [0, 1, 2], "max_body": [10, 1000],
    "split.backend": ["web", "db", "alt"],
    "split": [[{"backend": "web", "weight": weight}, {"backend": "db"}] for weight in (1, 2)],
    "match": [{"method": ["GET", "POST"]}, {"method": ["GET"]}], "match.method": [["GET", "OPTIONS"], ["GET"]],
    "match.host": ["*.example.org", "a.example.org"], "header": named("X-One"), "cookie": named("one"),
    "query": named("one"), "header.prefix": ["1", "2"], "header.regex": ["^1", "^2"],
    "name": ["X-One", "X-Two"], "value": ["1", "2"],
    "up": [[{"backend": "web"}], [{"backend": "db"}]], "up.server": ["s1", "s2", "s3"],
    **dict.fromkeys(["all", "any"], [[{"path": "/api"}, {"method": ["GET"]}], [{"client": [FRIENDS]}]]),
    "not": [[{"path": "/other"}], [{"client": [GUESTS]}]],
    "routes.redirect": [{"host": "one.test"}, {"host": "two.test"}, "https://three.test/a"],
    "hsts": [{"max_age": "50s"}, "70s", True, False], "host": ["one.test", "two.test"],
    "routes.files": [{"root": "@files/one.www"}, "@files/two.www"], "root": files("www"),
    "files.fallback": ["/index.html", "/spare.html"],
    "respond": [{"body": "one"}, {"status": 410}], "respond.status": [201, 410],
    "redirect.status": [302, 308], "redirect_regex.status": [301, 307], "error_pages.status": [200, 410],
    **dict.fromkeys(["respond.type", "error_pages.type"], ["text/css", "application/json"]),
    "body": ["one", "two"], "healthy_if": [["web"], ["db"]],
    "routes.headers": [{"response_remove": ["X-Two"]}, {"request_remove": ["X-Two"]}],
    "request_set": named("X-Two"), "response_set": named("X-Two"), "headers": named("X-One"),
    "template": ["{scheme}", "{host}"], "regex": ["(1|api)", "(.)$"], "replacement": ["/one$1", "/two$1"],
    **dict.fromkeys(["request_remove", "response_remove", "cors.headers", "expose_headers", "copy_headers",
                     "request_headers"], [["X-One"], ["X-Two"]]),
    "auth": [{"users": path} for path in files("users")], "realm": ["one", "two"], "user_header": ["X-User", "X-Who"],
    "entries": [[USERS.strip()], [USERS.strip(), USERS.strip().replace("alice", "bob")]],
    "rate_limit": [{"requests": count, "per": "1d"} for count in (11, 13)],
    "routes.rate_limit.by": ["source", "header:X-Key"], "in_flight.by": ["source", "host"],
    "in_flight": [{"requests": 5}, {"requests": 6}], "auto_ban": [{"failures": 9}, True],
    "statuses": [[418], [401, 403, 418]], "failures": [7, 8],
    "challenge": [{"requests": count, "per": "1d"} for count in (11, 13)],
    "compress": [{"min_length": 10}, True], "encodings": [["gzip"], ["zstd", "gzip"]],
    "types": [["text/*"], ["image/*"]], "min_length": [20, "64k"],
    "rewrite": [{"host": "one.test"}, {"add_prefix": "/two"}], "strip_prefix": [["/api"], ["/other"]],
    "strip_prefix_regex": ["/a[a-z]+", "/o[a-z]+"], "add_prefix": ["/one", "/two"],
    "redirect_regex": [{"regex": "/(other)", "replacement": f"/{name}/$1"} for name in ("one", "two")],
    "cors": [{"origins": ["https://one.test"]}, {"origins": ["https://two.test"]}],
    "origins": [["https://one.test"], ["https://two.test"]], "origin_regex": ["https://on.[.]test", "https://t[.]test"],
    "methods": [["PUT"], ["DELETE"]],
    "forward_auth": [{"url": f"{SERVICE}/{name}", "copy_headers": ["X-Seen"]} for name in ("one", "two")],
    "url": [f"{SERVICE}/one", f"{SERVICE}/two"], "copy_cookies": [["app"], ["other"]],
    "tls": [{"ca": "@files/one.ca", "server_name": "one.test"}, {"verify": False}],
    "server_name": ["one.test", "two.test"], "timeout": ["8s", "9s"],
    "error_pages": [[{"statuses": [403, 418], "body": body}] for body in ("one", "two")], "file": files("html"),
    "error_pages.redirect": ["/one", "/two"],
    **dict.fromkeys(["routes.middleware", "listeners.middleware"], [["m1"], ["m2", "m1"]]),

    "balance": ["roundrobin", "leastconn", "source", "random2", "first"],  # "hash" comes with its key
    "hash_key": ["{path}", "{client_ip}"],
    "source": [["127.0.0.5"], ["127.0.0.6"]], "retry_on": [[418], [502]], "queue": [{"length": 5}, {"timeout": "9s"}],
    "restart_wait": ["20ms", "40ms"],  # the probes of a backend without servers wait this long
    "sticky": [{"cookie": "lb1"}, {"cookie": "lb2"}, True, False], "sticky.cookie": ["lb1", "lb2"],
    "attributes": ["Path=/api", "Path=/; Secure"], "slow_start": ["100ms", "200ms"],
    "servers.health": [{"port": 8001}, {"port": 8000}], "port": [8000, 8001],
    "dns": [{"nameservers": [f"127.0.0.1:{port}"]} for port in (5301, 5302)],
    "nameservers": [["127.0.0.1:5301"], ["127.0.0.1:5302"]], "search": [["one.test"], ["two.test"]],
    "family": ["any", "ipv4"], "dns.timeout": ["2s", "3s"], "min_ttl": ["500ms", "2s"], "max_ttl": ["3s", "4s"],
    "health": [{"interval": "2s"}, {"type": "http", "interval": "2s"}, "off"], "expect": [["2xx"], ["404"]],
    "method": ["POST", "PUT"], "expect_body": ["padding", "absent"], "send": ["one\n", "two\n"],
    "send_hex": ["31 0a", "32 0a"], "expect_reply": ["+PONG", "absent"], "expect_hex": ["2b", "ff"],
    "user": ["one", "two"], "command": ["true", "exit 0"], "health.command": ["true", "false"],
    "interval": ["2s", "3s"], "fall": [1, 2], "rise": [1, 2],

    "redis": [{"address": f"127.0.0.{last}:8004", "timeout": "9s"} for last in (1, 2)],
    "redis.address": ["127.0.0.1:8004", "127.0.0.2:8004"], "password": ["one", "two"], "password_file": files("secret"),

    "peers": [["10.10.10.10", "10.10.10.11"], ["10.10.10.11", "10.10.10.10"]], "tls_keys": files("tls"),
    "admin_keys": [["@admin"], ["@admin", ENTRIES["cluster.admin_keys"].example.split('"')[1]]],
    "public_addresses": [["10.10.10.10"], ["10.10.10.11"]],
    "vips.address": [f"10.10.10.{last}/24" for last in (100, 101, 102, 103)], "interface": ["eth0"],
    "group": ["one", "two"], "prefer": ["lb-01", "lb-02"],
    "track": [[{"command": "true"}], [{"command": "exit 0"}]], "notify": files("sh"),
    "notify_command": ["true", "exit 0"],
    "addresses": [["192.0.2.1"], ["192.0.2.2", "192.0.2.3"]],
    "neighbors": [[{"address": f"10.10.10.{last}", "as": 65000}] for last in (1, 2)],
    **dict.fromkeys(["neighbors.address", "local_address", "router_id"], ["10.10.10.3", "10.10.10.4"]),
    "bfd_interval": ["200ms", "300ms"], "stop_delay": ["100ms", "200ms"],
    "firewall": [{"log": False}, {"synproxy": False}], "ssh_ports": [[22], [2222]],
    "ports": [[{"port": 9100}], [{"port": 9101}]],

    "discovery": [{"docker": {"entrypoint": names, "socket": "@docker/one"}}
                  for names in (["https", "plain"], ["plain"])],
    "discovery.docker": [{"entrypoint": names, "socket": "@docker/one"} for names in (["https", "plain"], ["plain"])],
    "entrypoint": [["https", "plain"], ["plain"]], "default_entrypoint": [["plain"], ["plain", "https"]],
    "insecure_transports": [["one"], ["two"]], "tls_options": [["one"], ["two"]],
    "socket": ["@docker/one", "@docker/two"], "network": ["net", "other"],
    "default_rule": ["Host(`{{ .Name }}.example.org`)", "Host(`{{ .Name }}.example.org`) && PathPrefix(`/api`)"],

    "alerts": [{"targets": [{"type": "webhook", "url": f"{SERVICE}/{name}"}]} for name in ("one", "two")],
    "targets": [[{"type": "webhook", "url": SERVICE}] * count for count in (1, 2, 3)], "url_file": files("url"),
    "chat_id": ["1", "2"], "phone_number_id": ["1", "2"], "to": ["+15555550100", "+15555550101"],
    "targets.template": ["one", "two"], "language": ["de", "fr"], "targets.type": ["webhook", "discord"],
}

_WHATSAPP = {"type": "whatsapp", "token_file": "@files/one.token", "phone_number_id": "1", "to": "+15555550100",
             "template": "one"}
# What a key needs in its group. A tuple lists the values that will do, and ... accepts any value that is set.
NEEDS = {
    "mirror_after": {"mirror": True}, "client_address": {"trusted_proxies": ...},
    "pass_forwarded": {"forwarded_headers": ...}, "exact": {"path": ...}, "hash_key": {"balance": "hash"},
    **dict.fromkeys(["client_auth", "client_crl", "client_header"], {"client_ca": ...}),
    "tls.key": {"certificate": ...}, "program": {"provider": "exec"},
    "dns.token_file": {"provider": "cloudflare", "api_url": ...},
    "api_url": {"provider": "cloudflare", "token_file": ...},
    "regex": {"replacement": ...}, "header.regex": {}, "replacement": {"regex": ...},
    "each": {"regex": ..., "replacement": ...}, "verbatim": {"add_prefix": ...},
    "rate_limit.on_failure": {"store": "redis"}, "forward_auth.tls": {"url": "https://127.0.0.1:8002/tls"},
    "error_pages.backend": {"path": ...}, "error_pages.path": {"backend": ...},
    **{f"health.{key}": {"type": ("http", "https")}
       for key in ("path", "host", "expect", "method", "headers", "expect_body")},
    "health.body": {"type": ("http", "https"), "method": ...}, "health.ca": {"type": "https", "host": ...},
    **dict.fromkeys(["send", "send_hex"], {"type": "tcp"}),
    **dict.fromkeys(["expect_reply", "expect_hex"], {"type": "tcp", "send": ...}),
    "health.user": {"type": "mysql"}, "health.command": {"type": "command"}, "redis.user": {"password": ...},
    "preempt_delay": {"prefer": ...}, "multihop": {"bfd": False},
    "chat_id": {"type": "telegram", "token_file": ...},
    **{f"targets.{key}": {name: value if name == "type" else ... for name, value in _WHATSAPP.items()}
       for key in ("phone_number_id", "to", "template", "language")},
}
# A group has at most one key of each set.
EXCLUSIVE = [set(names.split()) for names in (
    "backend servers split redirect respond files", "path path_prefix", "value template regex prefix", "users entries",
    "body file redirect backend", "url url_file", "password password_file", "send send_hex", "expect_reply expect_hex",
    "notify notify_command", "servers default_backend", "path regex", "status_page body", "status_page status",
    "status_page type", "status_page healthy_if", "healthy_if body", "healthy_if status", "healthy_if type",
    "attributes same_site", "add regex")]
# The modes of the listeners that accept a key. The default is "http".
MODES = {
    **dict.fromkeys(["accept_proxy", "tcp_keepalive", "listeners.allow", "listeners.deny", "listeners.rate_limit",
                     "listeners.timeouts", "routes.backend", "routes.balance"], "http passthrough tcp"),
    **dict.fromkeys(["default_backend", "mirror", "mirror_after", "half_close"], "passthrough tcp"),
    "preserve_port": "tcp",
    **dict.fromkeys(["sni", "routes.alpn", "non_tls_backend", "hello", "quic"], "passthrough"),
}


def lookup(table, key, default=None):
    parts = key.split(".")
    return next((table[name] for i in range(len(parts)) if (name := ".".join(parts[i:])) in table), default)


def values_of(key):
    """Returns the values for a key, or None."""
    kind, listed = ENTRIES[key].type, lookup(VALUES, key)
    if kind == "boolean" or kind.startswith("boolean") and not listed:
        return [True, False]
    if listed:
        return listed
    if re.fullmatch(r'(`"[^"]+"`(, | or )?)+', kind):
        return re.findall(r'"(.*?)"', kind)
    if kind == "list of networks":
        return [[STRANGERS], [GUESTS, STRANGERS]]
    if kind.startswith("duration"):
        return ["50s", "70s"]
    if kind.startswith("integer"):
        example = int(re.search(r"= (\d+)", ENTRIES[key].example)[1])
        return [example, example + 1]
    return None
